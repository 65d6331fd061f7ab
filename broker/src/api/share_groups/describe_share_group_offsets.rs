//! DescribeShareGroupOffsets (key 90), versions 0-1 (KIP-932): the start offsets of share groups.
//!
//! v1 adds the lag (KIP-1226), which requires the end offset from each partition's leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordinator::group::GroupCoordinator;
use coordinator::share::{PartitionState, StateRequest};
use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::long_response::List;
use protocol::memory::Shortage;
use protocol::messages::share_groups::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, TopicName};
use tokio::task::JoinSet;
use uuid::Uuid;

use super::share_group_heartbeat::{is_enabled, send_all};
use crate::api::call::Client;
use crate::context::Context;
use crate::replica::manager::ReplicaManager;
use crate::share::{EndOffsets, SharePartitions, TopicPartition};

/// The value reported for an unknown lag. It is also the start offset of a partition that the group has not
/// read yet.
const UNKNOWN: i64 = -1;

/// The broker components that are needed to build the response.
struct Sources {
    groups: Arc<GroupCoordinator>,
    shares: Arc<SharePartitions>,
    replicas: Arc<ReplicaManager>,
    image: Arc<MetadataImage>,
    has_lag: bool,
}

/// Returns the start offsets of share groups.
pub(crate) fn handle(
    broker: &Context,
    client: &Client,
    request: DescribeShareGroupOffsetsRequest,
) -> impl Future<Output = Result<DescribeShareGroupOffsetsResponse, Shortage>> + Send + use<> {
    let is_enabled = is_enabled(broker);
    let sources = Sources {
        groups: broker.groups.clone(),
        shares: broker.shares.clone(),
        replicas: broker.replicas.clone(),
        image: broker.metadata.image(),
        has_lag: client.version >= 1,
    };

    // The response has no top-level error code, so every error is reported per group, even if share groups
    // are disabled.
    async move {
        let mut described = List::with_capacity(request.groups.len());
        for group in request.groups {
            let id = group.group_id.clone();
            let result = match is_enabled {
                true => sources.describe(group).await,
                false => Err(ErrorCode::UNSUPPORTED_VERSION),
            };
            let result = result.unwrap_or_else(|error| DescribeShareGroupOffsetsResponseGroup {
                error_code: error.code(),
                error_message: Some(error.message().to_owned()),
                ..Default::default()
            });

            let heap_bytes = result.topics.iter().map(|topic| {
                size_of_val(topic) + topic.topic_name.len() + size_of_val(topic.partitions.as_slice())
            });
            let heap_bytes = heap_bytes.sum();
            described.push(DescribeShareGroupOffsetsResponseGroup { group_id: id, ..result }, heap_bytes)?;
        }
        Ok(DescribeShareGroupOffsetsResponse { throttle_time_ms: 0, groups: described.into_vec() })
    }
}

impl Sources {
    /// Describes the requested partitions or, if the topic list is null, all partitions that the group reads.
    async fn describe(
        &self,
        group: DescribeShareGroupOffsetsRequestGroup,
    ) -> Result<DescribeShareGroupOffsetsResponseGroup, ErrorCode> {
        // Share state is keyed by topic id, so set aside the names of unknown topics, which have no id.
        let topics = &self.image.topics;
        let (selected, unknown): (BTreeSet<TopicPartition>, Vec<_>) = match group.topics {
            None => (self.groups.share_partitions(&group.group_id)?.iter().collect(), Vec::new()),
            Some(requested) => {
                let (known, unknown): (Vec<_>, Vec<_>) =
                    requested.into_iter().partition(|topic| topics.by_name(&topic.topic_name).is_some());
                let of = |topic: DescribeShareGroupOffsetsRequestTopic| {
                    let id = topics.by_name(&topic.topic_name).map(|topic| topic.id).unwrap_or_default();
                    topic.partitions.into_iter().map(move |partition| (id, partition))
                };
                (known.into_iter().flat_map(of).collect(), unknown)
            }
        };

        // Request only summaries from the share coordinator. A full read is meant for the partition's leader,
        // and could fence the current leader.
        let id: Arc<str> = group.group_id.into();
        let requests = selected.into_iter().map(|partition| (partition, StateRequest::Summary));
        let states = send_all(&self.shares, &id, requests).await;
        let ends = match self.has_lag {
            true => self.ends(&states).await,
            false => EndOffsets::new(),
        };

        // `states` is sorted, so the partitions of a topic are adjacent. If a state could not be read, its
        // start offset is reported as unknown, without an error.
        let mut described: Vec<DescribeShareGroupOffsetsResponseTopic> =
            unknown.into_iter().map(unknown_topic).collect();
        for ((topic_id, partition), state) in states {
            let Some(topic) = topics.by_id(topic_id) else { continue };
            let unknown = PartitionState { start_offset: UNKNOWN, finished: -1, ..PartitionState::default() };
            let state = state.unwrap_or(unknown);
            let end = ends.get(&(TopicName(topic.name.clone()), partition)).copied();
            let result = DescribeShareGroupOffsetsResponsePartition {
                partition_index: partition,
                start_offset: state.start_offset,
                leader_epoch: state.leader_epoch,
                lag: end.map_or(UNKNOWN, |end| lag(end, &state)),
                ..Default::default()
            };

            match described.last_mut().filter(|topic| topic.topic_id == topic_id) {
                Some(topic) => topic.partitions.push(result),
                None => described.push(DescribeShareGroupOffsetsResponseTopic {
                    topic_name: topic.name.to_string(),
                    topic_id,
                    partitions: vec![result],
                }),
            }
        }
        Ok(DescribeShareGroupOffsetsResponseGroup { topics: described, ..Default::default() })
    }

    /// Looks up the high watermark of each partition that the group has started to read. Failed lookups are
    /// omitted.
    async fn ends(&self, states: &[(TopicPartition, Result<PartitionState, ErrorCode>)]) -> EndOffsets {
        // Read the offsets of partitions that this broker leads, and group the other partitions by leader.
        let mut ends = EndOffsets::new();
        let mut elsewhere: BTreeMap<i32, Vec<(TopicName, i32)>> = BTreeMap::new();
        for ((topic_id, index), state) in states {
            // The lag cannot be computed without a start offset and a count of finished (accepted or
            // archived) records.
            let has_begun = state.as_ref().is_ok_and(|state| state.start_offset >= 0 && state.finished >= 0);
            let topic = self.image.topics.by_id(*topic_id).filter(|_| has_begun);
            let Some((topic, partition)) = topic.and_then(|topic| Some((topic, topic.partition(*index)?)))
            else {
                continue;
            };

            let key = (TopicName(topic.name.clone()), *index);
            match self.local_end(*topic_id, *index) {
                Some(end) => drop(ends.insert(key, end)),
                None => elsewhere.entry(partition.leader).or_default().push(key),
            }
        }

        // Send one ListOffsets request to each leader, concurrently.
        let mut lookups = JoinSet::new();
        for (leader, partitions) in elsewhere {
            let shares = self.shares.clone();
            lookups.spawn(async move { shares.persister().ends(leader, &partitions).await });
        }
        ends.extend(lookups.join_all().await.into_iter().flatten());
        ends
    }

    /// Returns a partition's high watermark, or `None` if this broker does not lead the partition.
    fn local_end(&self, topic: Uuid, partition: i32) -> Option<i64> {
        let partition = self.replicas.by_id(topic, partition).ok()?;
        let is_leader = partition.lock_unless_hung().is_some_and(|state| state.is_leader());
        is_leader.then(|| partition.high_watermark())
    }
}

/// Returns the number of records below `end` that the group has not yet accepted or archived.
fn lag(end: i64, state: &PartitionState) -> i64 {
    (end - state.start_offset - i64::from(state.finished)).max(0)
}

fn unknown_topic(topic: DescribeShareGroupOffsetsRequestTopic) -> DescribeShareGroupOffsetsResponseTopic {
    let partition = |index| DescribeShareGroupOffsetsResponsePartition {
        partition_index: index,
        start_offset: UNKNOWN,
        ..Default::default()
    };
    DescribeShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name,
        topic_id: Uuid::nil(),
        partitions: topic.partitions.into_iter().map(partition).collect(),
    }
}
