//! The offsets that a consumer commits to its group coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{GroupId, OffsetCommitRequest};
use protocol::{ErrorCode, StrBytes};

use super::membership::Credentials;
use super::positions::OffsetAndEpoch;
use crate::client::{Absent, Client};
use crate::error::{Error, Result};
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// How old the metadata may be that a commit is checked against.
const TOPIC_ID_MAX_AGE: Duration = Duration::from_secs(1);

/// The offset of the next record to read, by partition. Its leader epoch lets the partition's next owner
/// detect log truncation (KIP-320).
pub(super) type Offsets = BTreeMap<TopicPartition, OffsetAndEpoch>;

/// Adds leader epochs to the application's offsets. The epoch is known only for an offset that equals the
/// partition's current position.
pub(super) fn with_epochs<P: Into<TopicPartition>>(
    offsets: impl IntoIterator<Item = (P, i64)>,
    position: impl Fn(&TopicPartition) -> Option<OffsetAndEpoch>,
) -> Offsets {
    let positions = offsets.into_iter().map(|(partition, offset)| {
        let partition = partition.into();
        let at = position(&partition).map_or(offset.into(), |at| at.with_offset(offset));
        (partition, at)
    });
    positions.collect()
}

/// The partitions whose topic has been deleted and recreated since their offset was read. A commit names only
/// the topic, so it would make the group skip records of the new one.
pub(super) async fn recreated(client: &Client, offsets: &Offsets) -> BTreeSet<TopicPartition> {
    let with_ids = || offsets.iter().filter(|(_, at)| !at.topic.is_nil());
    let now = Instant::now();
    let since = now.checked_sub(TOPIC_ID_MAX_AGE).unwrap_or(now);

    let mut topics = Vec::from_iter(with_ids().map(|(partition, _)| partition.topic.as_str()));
    topics.dedup();
    topics.retain(|topic| client.metadata().read_since(topic, since, now).is_none());
    if !topics.is_empty() {
        // The coordinator may be reachable although this broker is not.
        let _ = tokio::time::timeout(TOPIC_ID_MAX_AGE, client.learn(&topics, Absent::Stays)).await;
    }

    let metadata = client.metadata();
    let id = |topic| metadata.last_known(topic, now).map(|(topic, _)| topic.id).filter(|id| !id.is_nil());
    let recreated =
        with_ids().filter(|(partition, at)| id(&partition.topic).is_some_and(|id| id != at.topic));
    recreated.map(|(partition, _)| partition.clone()).collect()
}

/// Commits offsets, except those of recreated topics.
pub(super) async fn store(client: &Client, credentials: &Credentials, offsets: &Offsets) -> Result<()> {
    let recreated = recreated(client, offsets).await;
    for partition in &recreated {
        tracing::warn!(
            "{partition}: its offset is not committed, because the topic was deleted and recreated"
        );
    }
    if offsets.len() == recreated.len() {
        return Ok(());
    }

    let config = client.config();
    let offsets = offsets.iter().filter(|(partition, _)| !recreated.contains(partition));
    let topics = by_topic(offsets).into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter().map(|(index, at)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(index)
                .with_committed_offset(at.offset)
                .with_committed_leader_epoch(at.epoch)
                .with_committed_metadata(Some(StrBytes::default()))
        });
        OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions.collect())
    });

    let instance = Some(&config.group_instance_id).filter(|id| !id.is_empty() && credentials.generation >= 0);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(&config.group_id)))
        .with_generation_id_or_member_epoch(credentials.generation)
        .with_member_id(text(&credentials.member_id))
        .with_group_instance_id(instance.map(|id| text(id)))
        .with_topics(topics.collect());
    client.call_checked(Target::Group(&config.group_id), &request).await.map(drop)
}

/// Whether a commit failed because of a rebalance, and may succeed with the new generation or member epoch.
pub(super) fn is_outdated(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION | ErrorCode::STALE_MEMBER_EPOCH
        )
    )
}
