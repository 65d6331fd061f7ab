//! Streams groups (KIP-1071), with their topologies and task assignments.

use futures_util::stream::{self, StreamExt};
use protocol::internal_topics::offsets::{StreamsTopicInfo, TaskIds};
use protocol::messages::StreamsGroupDescribeRequest;
use protocol::messages::streams_group_describe::{Assignment, DescribedSubtopology, Member};

use super::groups::{CONCURRENT_GROUPS, owned};
use super::{Admin, Each};
use crate::client::accepted;
use crate::error::Result;
use crate::target::Target;
use crate::text::text;

/// A streams group with its members.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsGroupDescription {
    /// The id, which is the `application.id`.
    pub id: String,
    /// The state, such as `Stable`.
    pub state: String,
    /// The node that coordinates the group.
    pub coordinator: i32,
    /// The group epoch, which increases when the members or their topics change.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub target_epoch: i32,
    /// The epoch of the topology.
    pub topology_epoch: i32,
    /// The subtopologies of the group's topology.
    pub subtopologies: Vec<StreamsSubtopology>,
    /// The members.
    pub members: Vec<StreamsGroupMember>,
}

/// A subtopology of a Kafka Streams topology.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsSubtopology {
    /// The subtopology id.
    pub id: String,
    /// The source topics, excluding repartition topics.
    pub sources: Vec<String>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<String>,
    /// The changelog topics of its state stores.
    pub changelogs: Vec<String>,
}

/// A member of a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsGroupMember {
    /// The id that the member chose.
    pub id: String,
    /// The process that the member belongs to.
    pub process_id: String,
    /// The member's `client.id`.
    pub client_id: String,
    /// The member epoch.
    pub epoch: i32,
    /// Whether the member uses the classic protocol.
    pub is_classic: bool,
    /// The member's current assignment.
    pub tasks: StreamsTasks,
    /// The member's target assignment.
    pub target: StreamsTasks,
}

/// A task assignment. Each entry is a subtopology id with its partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsTasks {
    /// The tasks that the member runs.
    pub active: Vec<(String, Vec<i32>)>,
    /// The tasks whose state the member replicates.
    pub standby: Vec<(String, Vec<i32>)>,
    /// The tasks whose state the member is restoring before it takes them over.
    pub warmup: Vec<(String, Vec<i32>)>,
}

impl Admin {
    /// Describes streams groups.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (application, group) in admin.describe_streams_groups(&["totals"]).await.all()? {
    ///     for member in group.members {
    ///         println!("{application}: {} runs {:?}", member.client_id, member.tasks.active);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn describe_streams_groups(&self, groups: &[&str]) -> Each<String, StreamsGroupDescription> {
        let each = stream::iter(owned(groups)).map(|group| async move {
            let described = self.describe_streams_group(&group).await;
            (group, described)
        });
        each.buffered(CONCURRENT_GROUPS).collect::<Vec<_>>().await.into_iter().collect()
    }

    async fn describe_streams_group(&self, group: &str) -> Result<StreamsGroupDescription> {
        let request = StreamsGroupDescribeRequest { group_ids: vec![group.to_owned()], ..Default::default() };
        let response = self.client.send(Target::Group(group), &request).await?;
        let found = response.body.groups.into_iter().next().unwrap_or_default();
        let message = found.error_message.as_deref().map(text);
        accepted("StreamsGroupDescribe", &response.node, found.error_code, message.as_deref())?;

        let topology = found.topology.unwrap_or_default();
        Ok(StreamsGroupDescription {
            id: group.to_owned(),
            state: found.group_state,
            coordinator: response.node.id,
            epoch: found.group_epoch,
            target_epoch: found.assignment_epoch,
            topology_epoch: topology.epoch,
            subtopologies: topology.subtopologies.into_iter().flatten().map(subtopology).collect(),
            members: found.members.into_iter().map(member).collect(),
        })
    }
}

fn subtopology(part: DescribedSubtopology) -> StreamsSubtopology {
    let names = |topics: Vec<StreamsTopicInfo>| topics.into_iter().map(|topic| topic.name).collect();
    StreamsSubtopology {
        id: part.subtopology_id,
        sources: part.source_topics,
        repartition_sources: names(part.repartition_source_topics),
        changelogs: names(part.state_changelog_topics),
    }
}

fn member(member: Member) -> StreamsGroupMember {
    StreamsGroupMember {
        id: member.member_id,
        process_id: member.process_id,
        client_id: member.client_id,
        epoch: member.member_epoch,
        is_classic: member.is_classic,
        tasks: tasks(member.assignment),
        target: tasks(member.target_assignment),
    }
}

fn tasks(assignment: Assignment) -> StreamsTasks {
    let ids =
        |tasks: Vec<TaskIds>| tasks.into_iter().map(|task| (task.subtopology_id, task.partitions)).collect();
    StreamsTasks {
        active: ids(assignment.active_tasks),
        standby: ids(assignment.standby_tasks),
        warmup: ids(assignment.warmup_tasks),
    }
}
