//! Removes all group members from a saved log of `__consumer_offsets`, by appending the records that would be
//! written if they left.

use std::collections::BTreeMap;
use std::error::Error;

use bytes::{Bytes, BytesMut};
use protocol::internal_topics::offsets::{GroupMetadataValue, OffsetsRecord};

use super::saved_log::SavedLog;

/// The records to append. Each entry maps a step number and a record key to a value, or to `None` for a
/// tombstone. Sorting by step deletes the current assignments (0) and target assignments (1) before the
/// members (2).
type Leaves = BTreeMap<(u8, Vec<u8>), Option<Bytes>>;

/// Appends the records that remove all members, with this leader epoch. Groups and their offsets are kept.
pub(super) fn remove(log: &mut SavedLog, leader_epoch: i32, now_ms: i64) -> Result<(), Box<dyn Error>> {
    let mut leaves = Leaves::new();
    log.visit_records(|key, value| track_record(&mut leaves, key, value, now_ms))?;
    log.append(leaves.into_iter().map(|((_, key), value)| (key, value)).collect(), leader_epoch, now_ms);
    Ok(())
}

fn track_record(
    leaves: &mut Leaves,
    key: &[u8],
    value: Option<&[u8]>,
    now_ms: i64,
) -> Result<(), Box<dyn Error>> {
    use OffsetsRecord as R;
    // Skip a record that cannot be decoded, as the coordinator does.
    let Ok(record) = R::decode(key, value) else { return Ok(()) };
    let step = match &record {
        R::ConsumerGroupCurrentMember(..)
        | R::ShareGroupCurrentMember(..)
        | R::StreamsGroupCurrentMember(..) => 0,
        R::ConsumerGroupTargetMember(..)
        | R::ShareGroupTargetMember(..)
        | R::StreamsGroupTargetMember(..) => 1,
        R::ConsumerGroupMember(..) | R::ShareGroupMember(..) | R::StreamsGroupMember(..) | R::Group(..) => 2,
        _ => return Ok(()),
    };

    // A later record replaces the entry for an earlier one with the same key. A classic group with members is
    // rewritten as empty. A member or an assignment gets a tombstone, unless it is already deleted.
    let entry_key = (step, key.to_vec());
    match record {
        R::Group(key, Some(group)) if !group.members.is_empty() => {
            let generation = group.generation.saturating_add(1);
            let empty = GroupMetadataValue {
                protocol_type: group.protocol_type,
                generation,
                current_state_timestamp: now_ms,
                ..GroupMetadataValue::default()
            };
            let (record, mut value) = (R::Group(key, Some(empty)), BytesMut::new());
            record.encode_value(record.value_version(), &mut value)?;
            leaves.insert(entry_key, Some(value.freeze()))
        }
        R::Group(..) => leaves.remove(&entry_key),
        _ if value.is_none() => leaves.remove(&entry_key),
        _ => leaves.insert(entry_key, None),
    };
    Ok(())
}
