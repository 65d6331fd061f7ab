//! Share groups (KIP-932) and their start offsets.

use std::collections::BTreeMap;

use futures_util::stream::{self, StreamExt};
use protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use protocol::messages::share_group_describe_response::Member;
use protocol::messages::share_groups::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest, GroupId,
    ShareGroupDescribeRequest,
};

use super::groups::{CONCURRENT_GROUPS, GroupDescription, GroupMember, owned, partitions};
use super::{Admin, Each};
use crate::client::accepted;
use crate::error::Result;
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// A share group's start offset and lag in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareStart {
    /// The group has finished all records before this offset.
    pub offset: i64,
    /// The leader epoch that the broker reports with the offset.
    pub leader_epoch: i32,
    /// The number of records that the group has not finished. `None` before Kafka 4.2.
    pub lag: Option<i64>,
}

impl Admin {
    /// Describes share groups.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let groups = admin.describe_share_groups(&["mailers"]).await.all()?;
    /// println!("{} members", groups[0].1.members.len());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn describe_share_groups(&self, groups: &[&str]) -> Each<String, GroupDescription> {
        let each = stream::iter(owned(groups)).map(|group| async move {
            let described = self.describe_share_group(&group).await;
            (group, described)
        });
        each.buffered(CONCURRENT_GROUPS).collect::<Vec<_>>().await.into_iter().collect()
    }

    async fn describe_share_group(&self, group: &str) -> Result<GroupDescription> {
        let request = ShareGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(group))]);
        let response = self.client.send(Target::Group(group), &request).await?;
        let found = response.body.groups.into_iter().next().unwrap_or_default();
        accepted("ShareGroupDescribe", &response.node, found.error_code, found.error_message.as_deref())?;
        Ok(GroupDescription {
            id: group.to_owned(),
            state: found.group_state.to_string(),
            protocol: "share".to_owned(),
            assignor: found.assignor_name.to_string(),
            coordinator: response.node.id,
            epoch: Some(found.group_epoch),
            target_epoch: Some(found.assignment_epoch),
            members: found.members.into_iter().map(member).collect(),
        })
    }

    /// Returns a share group's start offset in each partition, or `None` where it has not started consuming.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (partition, start) in admin.share_starts("mailers").await? {
    ///     println!("{partition}: {:?}", start.map(|start| start.offset));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator rejects the request, or does not respond in time.
    pub async fn share_starts(&self, group: &str) -> Result<BTreeMap<TopicPartition, Option<ShareStart>>> {
        let all = DescribeShareGroupOffsetsRequestGroup { group_id: group.to_owned(), topics: None };
        let request = DescribeShareGroupOffsetsRequest { groups: vec![all] };
        let response = self.client.send(Target::Group(group), &request).await?;
        let found = response.body.groups.into_iter().next().unwrap_or_default();
        let message = found.error_message.as_deref().map(text);
        accepted("DescribeShareGroupOffsets", &response.node, found.error_code, message.as_deref())?;

        let mut starts = BTreeMap::new();
        for topic in &found.topics {
            // A partition with an error has no valid offset. The Java client leaves it out too.
            for partition in topic.partitions.iter().filter(|partition| partition.error_code == 0) {
                let start = ShareStart {
                    offset: partition.start_offset,
                    leader_epoch: partition.leader_epoch,
                    lag: Some(partition.lag).filter(|lag| *lag >= 0),
                };
                let key = TopicPartition::new(topic.topic_name.clone(), partition.partition_index);
                starts.insert(key, Some(start).filter(|start| start.offset >= 0));
            }
        }
        Ok(starts)
    }

    /// Sets the start offsets of an empty share group.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.alter_share_starts("mailers", &[(("letters", 0).into(), 0)].into()).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator rejects the request, or does not respond in time.
    pub async fn alter_share_starts(
        &self,
        group: &str,
        starts: &BTreeMap<TopicPartition, i64>,
    ) -> Result<Each<TopicPartition, ()>> {
        let topics = by_topic(starts).into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, offset)| {
                AlterShareGroupOffsetsRequestPartition::default()
                    .with_partition_index(index)
                    .with_start_offset(*offset)
            });
            AlterShareGroupOffsetsRequestTopic::default()
                .with_topic_name(topic_name(topic))
                .with_partitions(partitions.collect())
        });
        let request = AlterShareGroupOffsetsRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_topics(topics.collect());

        let response = self.client.send(Target::Group(group), &request).await?;
        let api = "AlterShareGroupOffsets";
        accepted(api, &response.node, response.body.error_code, response.body.error_message.as_deref())?;

        let each = response.body.responses.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let each = each.map(|(topic, p)| {
            let partition = TopicPartition::new(topic.topic_name.to_string(), p.partition_index);
            (partition, accepted(api, &response.node, p.error_code, p.error_message.as_deref()))
        });
        Ok(each.collect())
    }

    /// Deletes the offsets of an empty share group for these topics.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.delete_share_starts("mailers", &["letters"]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator rejects the request, or does not respond in time.
    pub async fn delete_share_starts(&self, group: &str, topics: &[&str]) -> Result<Each<String, ()>> {
        let topics = topics
            .iter()
            .map(|topic| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(topic)));
        let request = DeleteShareGroupOffsetsRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_topics(topics.collect());
        let response = self.client.send(Target::Group(group), &request).await?;
        let name = "DeleteShareGroupOffsets";
        accepted(name, &response.node, response.body.error_code, response.body.error_message.as_deref())?;

        let each = response.body.responses.iter().map(|topic| {
            let done = accepted(name, &response.node, topic.error_code, topic.error_message.as_deref());
            (topic.topic_name.to_string(), done)
        });
        Ok(each.collect())
    }
}

fn member(member: Member) -> GroupMember {
    let topics = member.assignment.topic_partitions.iter();
    GroupMember {
        partitions: partitions(topics.map(|topic| (topic.topic_name.to_string(), topic.partitions.clone()))),
        target: Vec::new(),
        epoch: Some(member.member_epoch),
        is_upgraded: None,
        id: member.member_id.to_string(),
        instance_id: None,
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
    }
}
