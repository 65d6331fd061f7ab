//! The offsets that a consumer commits to its group coordinator.

use std::collections::BTreeMap;

use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{GroupId, OffsetCommitRequest};
use protocol::{ErrorCode, StrBytes};

use super::membership::Credentials;
use super::positions::Mark;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// Offsets by partition. Each is that of the next record to read. With its epoch, the next member notices a log that
/// was cut off in the meantime (KIP-320).
pub(super) type Offsets = BTreeMap<TopicPartition, Mark>;

/// Offsets that a program names. The epoch is only known of one that is the position of its partition.
pub(super) fn with_epochs<P: Into<TopicPartition>>(
    offsets: impl IntoIterator<Item = (P, i64)>,
    position: impl Fn(&TopicPartition) -> Option<Mark>,
) -> Offsets {
    let marks = offsets.into_iter().map(|(partition, offset)| {
        let partition = partition.into();
        let mark = position(&partition).filter(|mark| mark.offset == offset);
        (partition, mark.unwrap_or(offset.into()))
    });
    marks.collect()
}

/// Commits offsets.
pub(super) async fn store(client: &Client, who: &Credentials, offsets: &Offsets) -> Result<()> {
    if offsets.is_empty() {
        return Ok(());
    }
    let config = client.config();
    let topics = by_topic(offsets).into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter().map(|(index, mark)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(index)
                .with_committed_offset(mark.offset)
                .with_committed_leader_epoch(mark.epoch)
                .with_committed_metadata(Some(StrBytes::default()))
        });
        OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions.collect())
    });
    let instance = Some(&config.group_instance_id).filter(|id| !id.is_empty() && who.generation >= 0);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(&config.group_id)))
        .with_generation_id_or_member_epoch(who.generation)
        .with_member_id(text(&who.member_id))
        .with_group_instance_id(instance.map(|id| text(id)))
        .with_topics(topics.collect());
    client.call_checked(Target::Group(&config.group_id), &request).await.map(drop)
}

/// Whether the group has a new generation, or the member a new epoch. With that, a commit can succeed.
pub(super) fn is_outdated(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION | ErrorCode::STALE_MEMBER_EPOCH
        )
    )
}
