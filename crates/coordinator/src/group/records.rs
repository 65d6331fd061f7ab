//! Converts between the state of the coordinator and the records in `__consumer_offsets`.

use bytes::BytesMut;
use protocol::ErrorCode;
use protocol::internal_topics::offsets::{
    GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue, OffsetsRecord,
};

use crate::runtime::Entry;

use super::offsets::CommittedOffset;

/// The first version of the OffsetCommit record's value that includes the topic id.
pub(super) const VERSION_WITH_TOPIC_ID: i16 = 4;

/// Adds the records for a committed offset to `entries`, using value versions up to `newest`.
///
/// No record version has both an expiry timestamp and a topic id, so an offset with both is written as two
/// records. The first carries the topic id. The second carries the expiry timestamp. Being the later record,
/// it takes effect and survives compaction.
pub(super) fn offset(
    (group, topic, partition): (&str, &str, i32),
    committed: &CommittedOffset,
    newest: i16,
    entries: &mut Vec<Entry>,
) -> Result<(), ErrorCode> {
    let mut add = |expire_ms: Option<i64>| {
        let value = OffsetCommitValue {
            offset: committed.offset,
            leader_epoch: committed.leader_epoch,
            metadata: committed.metadata.to_string(),
            commit_timestamp: committed.commit_ms,
            expire_timestamp: expire_ms.unwrap_or(-1),
            topic_id: committed.topic_id,
        };
        let record = OffsetsRecord::OffsetCommit(offset_key(group, topic, partition), Some(value));
        entry_in(record.value_version().min(newest), &record).map(|entry| entries.push(entry))
    };

    if committed.expire_ms.is_some() && newest >= VERSION_WITH_TOPIC_ID && !committed.topic_id.is_nil() {
        add(None)?;
    }
    add(committed.expire_ms)
}

/// The tombstone of a committed offset.
pub(super) fn offset_tombstone(group: &str, topic: &str, partition: i32) -> Result<Entry, ErrorCode> {
    entry(&OffsetsRecord::OffsetCommit(offset_key(group, topic, partition), None))
}

/// The record of a group with its members and their assignments.
pub(super) fn group(group: &str, value: GroupMetadataValue) -> Result<Entry, ErrorCode> {
    entry(&OffsetsRecord::Group(GroupMetadataKey { group: group.to_owned() }, Some(value)))
}

/// The tombstone of a group.
pub(super) fn group_tombstone(group: &str) -> Result<Entry, ErrorCode> {
    entry(&OffsetsRecord::Group(GroupMetadataKey { group: group.to_owned() }, None))
}

/// Decodes a committed offset. `before` is the partition's previous offset. If the commit was written as two
/// records (see [`offset`]), `before` comes from the first of them.
pub(super) fn read_offset(
    value: OffsetCommitValue,
    record_offset: i64,
    before: Option<&CommittedOffset>,
) -> CommittedOffset {
    // If the previous record is the first half of this commit, it supplies the topic id.
    let first = before.filter(|before| {
        value.topic_id.is_nil()
            && (before.record_offset + 1, before.offset, before.commit_ms)
                == (record_offset, value.offset, value.commit_timestamp)
    });

    CommittedOffset {
        offset: value.offset,
        leader_epoch: value.leader_epoch,
        metadata: value.metadata.into(),
        commit_ms: value.commit_timestamp,
        expire_ms: (value.expire_timestamp != -1).then_some(value.expire_timestamp),
        record_offset,
        topic_id: first.map_or(value.topic_id, |first| first.topic_id),
    }
}

fn offset_key(group: &str, topic: &str, partition: i32) -> OffsetCommitKey {
    OffsetCommitKey { group: group.to_owned(), topic: topic.to_owned(), partition }
}

/// Encodes a record. Fails with INVALID_REQUEST if a string is too long for the record format, which can
/// happen because newer request versions allow longer strings.
pub(super) fn entry(record: &OffsetsRecord) -> Result<Entry, ErrorCode> {
    entry_in(record.value_version(), record)
}

fn entry_in(version: i16, record: &OffsetsRecord) -> Result<Entry, ErrorCode> {
    let mut key = BytesMut::new();
    let mut value = BytesMut::new();
    let encoded = record.encode_key(&mut key).and_then(|()| record.encode_value(version, &mut value));
    encoded.map_err(|_| ErrorCode::INVALID_REQUEST)?;
    Ok(Entry { key: key.freeze(), value: (!record.is_tombstone()).then(|| value.freeze()) })
}
