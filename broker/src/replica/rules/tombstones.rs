//! When a follower of a compacted log must copy the whole log again.
//!
//! A follower that misses a tombstone or a transaction marker keeps a deleted or aborted record for ever. A leader
//! keeps both while it knows that a replica lacks them. It cannot know that about a replica that was restored from
//! a backup, repaired, or moved away and back. Apache Kafka's leaders never keep them.
//!
//! So a follower starts again if the leader has removed records after the follower's log, unless one of these
//! shows that no tombstone was among them:
//!
//! - The follower began with an empty log, and the leader has kept its tombstones since.
//! - The leader says that it has all tombstones from there on.
//! - The follower's log is so recent that no later tombstone can have expired.

use protocol::batch::batches;

use super::{LogView, Replica};

/// The tagged field of a partition in a Fetch response, with which a minikafka leader tells a follower from which
/// offset on it has every tombstone and marker.
pub(crate) const TOMBSTONES_FROM_TAG: u32 = 20_000;

impl Replica {
    /// Whether appending the leader's `records` could skip a tombstone. `age_ms` is the age of the newest timestamp
    /// in this log, which is needed only rarely.
    pub(crate) fn may_miss_tombstone(
        &self,
        records: &[u8],
        tombstones_from: Option<i64>,
        log: &LogView<'_>,
        age_ms: impl FnOnce() -> Option<i64>,
    ) -> bool {
        let config = &log.settings.log;
        let is_new = self.is_new_copy || log.start == log.end;
        let is_vouched_for = tombstones_from.is_some_and(|from| from <= log.end);
        if !config.cleanup_compact || is_new || is_vouched_for || !has_gap(records, log.end) {
            return false;
        }

        // A missed tombstone was written after this log's records, whose timestamps may have been in the future.
        let margin_ms = log.settings.topic.message_timestamp_after_max_ms;
        age_ms().is_none_or(|age_ms| age_ms.saturating_add(margin_ms) >= config.delete_retention_ms)
    }
}

/// Whether the batches lack a record for any offset from `next_offset` on.
fn has_gap(records: &[u8], mut next_offset: i64) -> bool {
    let mut headers = batches(records).flatten().filter_map(|batch| batch.exact_header().ok());
    headers.any(|header| {
        let expected = std::mem::replace(&mut next_offset, header.next_offset());
        header.base_offset > expected || header.records_count <= header.last_offset_delta
    })
}
