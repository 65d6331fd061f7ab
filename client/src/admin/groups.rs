//! Groups and their members.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt};
use protocol::ErrorCode;
use protocol::guard::{self, Embedded};
use protocol::messages::consumer_group_describe_response::{Assignment, Member};
use protocol::messages::describe_groups_response::DescribedGroupMember;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerProtocolAssignment, DeleteGroupsRequest, DescribeGroupsRequest,
    GroupId, LeaveGroupRequest, ListGroupsRequest,
};

use super::{Admin, Each};
use crate::client::accepted;
use crate::error::Result;
use crate::partition::TopicPartition;
use crate::target::Target;
use crate::text::text;

/// The maximum number of groups that one call queries concurrently.
pub(super) const CONCURRENT_GROUPS: usize = 32;

/// A group, as listed by [`Admin::list_groups`].
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct GroupListing {
    /// The id.
    pub id: String,
    /// The protocol of its members, such as `consumer`. Empty for a group that only has offsets.
    pub protocol: String,
    /// The state, such as `Stable`. Empty if the brokers are older than Kafka 2.6.
    pub state: String,
    /// `classic`, `consumer`, `share` or `streams`. Empty if the brokers are older than Kafka 3.8.
    pub kind: String,
}

/// A group with its members.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupDescription {
    /// The id.
    pub id: String,
    /// The state, such as `Stable`.
    pub state: String,
    /// The protocol of its members, such as `consumer`.
    pub protocol: String,
    /// The name of the partition assignor, such as `range`.
    pub assignor: String,
    /// The node that coordinates the group.
    pub coordinator: i32,
    /// The group epoch, which increases when members or subscriptions change. `None` for classic groups.
    pub epoch: Option<i32>,
    /// The epoch of the target assignment. `None` for classic groups.
    pub target_epoch: Option<i32>,
    /// The members.
    pub members: Vec<GroupMember>,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupMember {
    /// The member id, which either the coordinator or the member generated.
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// The member's `client.id`.
    pub client_id: String,
    /// The host that the member connects from.
    pub host: String,
    /// The member's current assignment.
    pub partitions: Vec<TopicPartition>,
    /// The member's target assignment. Empty in classic groups and share groups.
    pub target: Vec<TopicPartition>,
    /// The member epoch. `None` in classic groups.
    pub epoch: Option<i32>,
    /// Whether the member uses the KIP-848 protocol. `None` if the broker does not report it.
    pub is_upgraded: Option<bool>,
}

impl Admin {
    /// Lists the groups of all brokers.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for group in admin.list_groups().await? {
    ///     println!("{} is {}", group.id, group.state);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// A broker does not respond in time, so the list would not be complete.
    pub async fn list_groups(&self) -> Result<Vec<GroupListing>> {
        let nodes = self.describe_cluster().await?.nodes;
        let mut all = Vec::new();
        for groups in join_all(nodes.iter().map(|node| self.list_groups_of(node.id))).await {
            all.extend(groups?);
        }
        all.sort_unstable();
        all.dedup_by(|a, b| a.id == b.id);
        Ok(all)
    }

    /// Lists the groups that one broker coordinates.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// println!("broker 1 coordinates {} groups", admin.list_groups_of(1).await?.len());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The broker does not respond in time.
    pub async fn list_groups_of(&self, broker: i32) -> Result<Vec<GroupListing>> {
        let response = self.client.call_as(Target::Node(broker), |_| ListGroupsRequest::default()).await?;
        accepted("ListGroups", &response.node, response.body.error_code, None)?;

        let listings = response.body.groups.into_iter().map(|group| GroupListing {
            id: group.group_id.to_string(),
            protocol: group.protocol_type.to_string(),
            state: group.group_state.to_string(),
            kind: group.group_type.to_string(),
        });
        Ok(listings.collect())
    }

    /// Removes members from a group, so that their partitions are reassigned before their sessions time out.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let (_, group) = admin.describe_groups(&["billing"]).await.all()?.remove(0);
    /// admin.remove_members("billing", &group.members).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator rejects the request, or does not respond in time.
    pub async fn remove_members(&self, group: &str, members: &[GroupMember]) -> Result<Each<String, ()>> {
        let members = members.iter().map(|member| {
            MemberIdentity::default()
                .with_member_id(text(&member.id))
                .with_group_instance_id(member.instance_id.as_deref().map(text))
        });
        let request =
            LeaveGroupRequest::default().with_group_id(GroupId(text(group))).with_members(members.collect());
        let response = self.client.send(Target::Group(group), &request).await?;
        accepted("LeaveGroup", &response.node, response.body.error_code, None)?;

        let each = response.body.members.iter();
        Ok(each
            .map(|m| (m.member_id.to_string(), accepted("LeaveGroup", &response.node, m.error_code, None)))
            .collect())
    }

    /// Describes consumer groups, whether they use the classic protocol or KIP-848.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (group, described) in admin.describe_groups(&["billing"]).await.all()? {
    ///     for member in described.members {
    ///         println!("{group}: {} reads {:?}", member.client_id, member.partitions);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn describe_groups(&self, groups: &[&str]) -> Each<String, GroupDescription> {
        let each = stream::iter(owned(groups)).map(|group| async move {
            let described = match self.describe_new_group(&group).await {
                // This is a classic group, or the coordinator does not support KIP-848.
                Err(error) if is_classic(&error) => self.describe_classic_group(&group).await,
                described => described,
            };
            (group, described)
        });
        each.buffered(CONCURRENT_GROUPS).collect::<Vec<_>>().await.into_iter().collect()
    }

    async fn describe_classic_group(&self, group: &str) -> Result<GroupDescription> {
        let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(text(group))]);
        let response = self.client.send(Target::Group(group), &request).await?;
        let found = response.body.groups.into_iter().next().unwrap_or_default();
        accepted("DescribeGroups", &response.node, found.error_code, found.error_message.as_deref())?;
        Ok(GroupDescription {
            id: group.to_owned(),
            state: found.group_state.to_string(),
            protocol: found.protocol_type.to_string(),
            assignor: found.protocol_data.to_string(),
            coordinator: response.node.id,
            epoch: None,
            target_epoch: None,
            members: found.members.into_iter().map(classic_member).collect(),
        })
    }

    async fn describe_new_group(&self, group: &str) -> Result<GroupDescription> {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(group))]);
        let response = self.client.send(Target::Group(group), &request).await?;
        let found = response.body.groups.into_iter().next().unwrap_or_default();
        accepted("ConsumerGroupDescribe", &response.node, found.error_code, found.error_message.as_deref())?;
        Ok(GroupDescription {
            id: group.to_owned(),
            state: found.group_state.to_string(),
            protocol: "consumer".to_owned(),
            assignor: found.assignor_name.to_string(),
            coordinator: response.node.id,
            epoch: Some(found.group_epoch),
            target_epoch: Some(found.assignment_epoch),
            members: found.members.into_iter().map(new_member).collect(),
        })
    }

    /// Deletes empty groups and their committed offsets.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.delete_groups(&["billing"]).await.all()?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn delete_groups(&self, groups: &[&str]) -> Each<String, ()> {
        let each = stream::iter(owned(groups)).map(|group| async move {
            let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text(&group))]);
            let response = self.client.send(Target::Group(&group), &request).await;
            let deleted =
                response.and_then(|response| {
                    response.body.results.iter().try_for_each(|result| {
                        accepted("DeleteGroups", &response.node, result.error_code, None)
                    })
                });
            (group, deleted)
        });
        each.buffered(CONCURRENT_GROUPS).collect::<Vec<_>>().await.into_iter().collect()
    }
}

/// Copies group ids. With borrowed ids, the futures of concurrent calls would not be `Send`.
pub(super) fn owned(groups: &[&str]) -> Vec<String> {
    groups.iter().map(|group| (*group).to_owned()).collect()
}

/// Whether to fall back to DescribeGroups after this error from ConsumerGroupDescribe.
fn is_classic(error: &crate::Error) -> bool {
    let code = error.code();
    code.is_none_or(|code| matches!(code, ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION))
}

fn classic_member(member: DescribedGroupMember) -> GroupMember {
    GroupMember {
        id: member.member_id.to_string(),
        instance_id: member.group_instance_id.map(|id| id.to_string()),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        partitions: assignment(member.member_assignment).unwrap_or_default(),
        target: Vec::new(),
        epoch: None,
        is_upgraded: None,
    }
}

fn new_member(member: Member) -> GroupMember {
    let assigned = |assignment: &Assignment| {
        let topics = assignment.topic_partitions.iter();
        partitions(topics.map(|topic| (topic.topic_name.to_string(), topic.partitions.clone())))
    };
    GroupMember {
        partitions: assigned(&member.assignment),
        target: assigned(&member.target_assignment),
        epoch: Some(member.member_epoch),
        is_upgraded: Some(member.member_type).filter(|kind| *kind >= 0).map(|kind| kind == 1),
        id: member.member_id.to_string(),
        instance_id: member.instance_id.map(|id| id.to_string()),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
    }
}

/// Decodes the assignment of a classic group member. Returns `None` if the bytes are not a valid consumer
/// protocol assignment.
pub(crate) fn assignment(bytes: Bytes) -> Option<Vec<TopicPartition>> {
    let decoded = guard::decode_embedded::<ConsumerProtocolAssignment>(Embedded::ConsumerAssignment, bytes);
    let topics = decoded.ok()?.assigned_partitions.into_iter();
    Some(partitions(topics.map(|t| (t.topic.to_string(), t.partitions))))
}

/// Flattens topics and their partition indexes into a sorted list without duplicates.
pub(super) fn partitions(topics: impl Iterator<Item = (String, Vec<i32>)>) -> Vec<TopicPartition> {
    let mut found = BTreeMap::new();
    for (topic, partitions) in topics {
        found.extend(partitions.into_iter().map(|partition| (TopicPartition::new(&*topic, partition), ())));
    }
    found.into_keys().collect()
}
