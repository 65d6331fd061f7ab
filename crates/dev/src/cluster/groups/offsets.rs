//! Sets the offsets of a group, with the requests that Kafka's admin client uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::BrokerService;
use broker::reads::{GROUPS_TOPIC, RequestError, SeenGroup};
use protocol::ErrorCode;
use protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{
    AlterShareGroupOffsetsRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest, TopicName,
};
use serde::de::{Error, IntoDeserializer, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use super::GroupView;
use crate::cluster::Cluster;
use crate::cluster::changes::Changes;
use crate::cluster::topics::asking::{Logs, WRITE_TIMEOUT, check_partition, topic_in};
use crate::cluster::topics::check_code;
use crate::problem::Problem;

const ENTRIES_MAX: usize = 10_000;

/// The offsets to set. Other partitions keep theirs.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct NewOffsets {
    /// 1 to 10,000 entries. No two may cover the same partition.
    #[serde(deserialize_with = "crate::cluster::route::at_most::<ENTRIES_MAX, _, _>")]
    pub offsets: Vec<NewOffset>,
    /// If true, the members are removed first, and rejoin at the new offsets. Otherwise the group must be empty.
    #[serde(default)]
    pub remove_members: bool,
}

/// The new offset of a partition.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewOffset {
    /// The topic.
    pub topic: String,
    /// The partition. If omitted, all partitions of the topic.
    pub partition: Option<i32>,
    /// The offset of the next record to read.
    pub offset: TargetOffset,
}

/// An offset, `earliest` or `latest`.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub enum TargetOffset {
    /// This offset, even if it is out of range.
    Exact(i64),
    /// One end of the log.
    Named(LogPosition),
}

/// The derived code would first copy any value into memory, at many times its size.
impl<'de> Deserialize<'de> for TargetOffset {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TargetVisitor)
    }
}

struct TargetVisitor;

impl Visitor<'_> for TargetVisitor {
    type Value = TargetOffset;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an integer >= 0, earliest or latest")
    }

    fn visit_i64<E>(self, offset: i64) -> Result<TargetOffset, E> {
        Ok(TargetOffset::Exact(offset))
    }

    fn visit_u64<E: Error>(self, offset: u64) -> Result<TargetOffset, E> {
        offset.try_into().map(TargetOffset::Exact).map_err(E::custom)
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<TargetOffset, E> {
        LogPosition::deserialize(name.into_deserializer()).map(TargetOffset::Named)
    }
}

/// One end of a log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogPosition {
    /// The log start offset.
    Earliest,
    /// The high watermark.
    Latest,
}

/// Offsets by topic and partition.
type Offsets = BTreeMap<String, BTreeMap<i32, i64>>;

impl Cluster {
    /// Sets committed offsets, or the start offsets of a share group. Creates the group if it does not exist.
    pub async fn set_offsets(&self, id: &str, new: &NewOffsets) -> Result<GroupView, Problem> {
        let offsets = self.resolve_offsets(&new.offsets).await?;

        // Retry if a member joins between the removal of the members and the write.
        let mut changes = Changes::within(self, WRITE_TIMEOUT);
        loop {
            let (coordinator, seen) = self.existing_or_new_group(id).await?;
            if !seen.members.is_empty() && !new.remove_members {
                return Err(Problem::conflict(
                    "the group has members; stop its consumers, or set removeMembers",
                ));
            }
            if new.remove_members {
                // Block commits from the members that are about to be removed. After its removal, an aiokafka
                // member commits its old positions without a member id, which would overwrite the new
                // offsets.
                self.refuse_stale_commits(id);
            }

            let write = |broker| write_offsets(broker, id.to_owned(), seen, offsets.clone());
            let error = self.run_on_node(coordinator, WRITE_TIMEOUT, write).await?;
            let error = error.map_err(|error| Problem::conflict(error.to_string()))?;
            let has_new_member = matches!(error, ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::NON_EMPTY_GROUP);
            if !(has_new_member && changes.next().await) {
                check_code(error.code(), None)?;
                break;
            }
        }

        let each = offsets.iter().flat_map(|(topic, offsets)| {
            offsets.iter().map(move |(partition, offset)| format!("{topic}-{partition} to {offset}"))
        });
        let text = format!("The offsets of group {id:.256} were set: {}", Vec::from_iter(each).join(", "));
        self.record_group_event(id, "offsets", &text);
        self.group(id).await
    }

    async fn resolve_offsets(&self, entries: &[NewOffset]) -> Result<Offsets, Problem> {
        if entries.is_empty() {
            return Err(Problem::invalid("offsets", "must contain at least one entry"));
        }
        let (image, mut offsets, mut logs) = (self.newest_metadata()?, Offsets::new(), Logs::new());
        for (at, entry) in entries.iter().enumerate() {
            let field = |name: &str| format!("offsets[{at}].{name}");
            let in_entry =
                |problem: Problem| Problem { field: problem.field.as_deref().map(field), ..problem };
            let topic = topic_in(&image, &entry.topic).map_err(in_entry)?;
            let partitions = match entry.partition {
                Some(index) => check_partition(&topic, index).map(|()| vec![index]).map_err(in_entry)?,
                None => topic.partitions.keys().copied().collect(),
            };

            // Look up the logs of each topic only once, at its first entry.
            let of_topic = offsets.entry(entry.topic.clone()).or_default();
            if of_topic.is_empty() {
                logs.extend(self.logs_of(std::slice::from_ref(&topic)).await);
            }

            for index in partitions {
                let name = format!("{}-{index}", entry.topic);
                let offset = match (entry.offset, logs.get(&(topic.id, index))) {
                    (TargetOffset::Exact(..0), _) => {
                        return Err(Problem::invalid(&field("offset"), "must not be negative"));
                    }
                    (TargetOffset::Exact(offset), _) => offset,
                    (TargetOffset::Named(LogPosition::Earliest), Some(log)) => log.start,
                    (TargetOffset::Named(LogPosition::Latest), Some(log)) => log.end,
                    (_, None) => {
                        return Err(Problem::conflict(format!("the leader of {name} is not running")));
                    }
                };
                if of_topic.insert(index, offset).is_some() {
                    return Err(Problem::invalid(&field("partition"), format!("{name} is given twice")));
                }
            }
        }
        Ok(offsets)
    }

    /// Returns the node id of a group's coordinator, and the group's state. If the group does not exist, the returned state is that of an empty group.
    async fn existing_or_new_group(&self, id: &str) -> Result<(i32, SeenGroup), Problem> {
        let mut changes = Changes::within(self, WRITE_TIMEOUT);
        loop {
            let seen = self.query_coordinator(GROUPS_TOPIC, id, |broker, id| async move {
                Ok(Some(broker.seen_group(&id).await?.unwrap_or_default()))
            });
            if let Some(seen) = seen.await? {
                return Ok(seen);
            }

            // The offsets topic does not exist yet. A FindCoordinator request creates it.
            let node = self.brokers().next().map(|(slot, _)| slot.id());
            let node = node.ok_or_else(|| Problem::conflict("no node is running; start one"))?;
            let request = FindCoordinatorRequest::default().with_key(id.to_owned().into());
            self.request_at(node, 3, request).await?;
            if !changes.next().await {
                return Err(Problem::conflict(format!(
                    "{GROUPS_TOPIC} could not be created; start all nodes"
                )));
            }
        }
    }
}

/// Removes the members, and writes the offsets. Returns the first error.
async fn write_offsets(
    broker: Arc<BrokerService>,
    id: String,
    seen: SeenGroup,
    offsets: Offsets,
) -> Result<ErrorCode, RequestError> {
    let members: Vec<String> = seen.members.into_iter().map(|member| member.id).collect();
    if let Err(error) = broker.expire_members(&id, &members).await {
        return Ok(error);
    }

    let codes: Vec<i16> = if seen.kind == "share" {
        let response = broker.request(0, share_request(id, offsets)).await?;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| partition.error_code).chain([response.error_code]).collect()
    } else {
        let response = broker.request(9, commit_request(id, offsets)).await?;
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| partition.error_code).collect()
    };
    Ok(codes.into_iter().map(ErrorCode).find(|error| error.is_error()).unwrap_or_default())
}

fn commit_request(group: String, offsets: Offsets) -> OffsetCommitRequest {
    let partition = |(index, offset)| {
        OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(offset)
    };
    let topics = offsets.into_iter().map(|(topic, offsets)| {
        OffsetCommitRequestTopic::default()
            .with_name(TopicName(topic.into()))
            .with_partitions(offsets.into_iter().map(partition).collect())
    });
    OffsetCommitRequest::default().with_group_id(GroupId(group.into())).with_topics(topics.collect())
}

fn share_request(group: String, offsets: Offsets) -> AlterShareGroupOffsetsRequest {
    let partition = |(index, offset)| {
        AlterShareGroupOffsetsRequestPartition::default()
            .with_partition_index(index)
            .with_start_offset(offset)
    };
    let topics = offsets.into_iter().map(|(topic, offsets)| {
        AlterShareGroupOffsetsRequestTopic::default()
            .with_topic_name(TopicName(topic.into()))
            .with_partitions(offsets.into_iter().map(partition).collect())
    });
    AlterShareGroupOffsetsRequest::default()
        .with_group_id(GroupId(group.into()))
        .with_topics(topics.collect())
}
