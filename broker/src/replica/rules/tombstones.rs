//! When a follower of a compacted log must copy the whole log again.
//!
//! A follower that misses a tombstone or a transaction marker keeps a deleted or aborted record for ever. A leader
//! keeps both while it knows that a replica lacks them. It cannot know that about a replica that was restored from
//! a backup, repaired, or moved away and back.
//!
//! So each log knows from which offset on it has all of them ([`storage::Log::tombstones_from`]), and a leader
//! tells its followers. A follower starts again if that offset is beyond both its log end and its own such offset.
//! An empty log takes over the leader's offset, because the records that earlier tombstones have deleted are gone.

use protocol::batch::batches;

use super::LogView;

/// The tagged field of a partition in a Fetch response, in which a leader sends its offset.
pub(crate) const TOMBSTONES_FROM_TAG: u32 = 20_000;

/// What a follower does before it appends a leader's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tombstones {
    /// It has missed none.
    Complete,
    /// It empties its log if that has records, and takes over this offset.
    StartAgain(i64),
}

impl Tombstones {
    /// Compares the offsets of the follower and its leader.
    pub(crate) fn compare(own: i64, of_leader: i64, log: &LogView<'_>) -> Self {
        let must_start = if log.start == log.end { of_leader != own } else { of_leader > own.max(log.end) };
        if must_start { Self::StartAgain(of_leader) } else { Self::Complete }
    }

    /// For a leader that sends no offset, as Apache Kafka does. Any record that it has removed may have been a
    /// tombstone, unless this log is too recent for that. `age_ms` is the age of the log's newest timestamp.
    pub(crate) fn estimate(
        own: i64,
        (records, high_watermark): (&[u8], i64),
        log: &LogView<'_>,
        age_ms: impl FnOnce() -> Option<i64>,
    ) -> Self {
        let config = &log.settings.log;
        if !config.cleanup_compact {
            return Self::Complete;
        }
        if log.start == log.end {
            return Self::compare(own, own.max(high_watermark), log);
        }

        // A missed tombstone was written after this log's records, whose timestamps may have been in the future.
        let margin_ms = log.settings.topic.message_timestamp_after_max_ms;
        let is_old =
            || age_ms().is_none_or(|age_ms| age_ms.saturating_add(margin_ms) >= config.delete_retention_ms);
        match end_of_gaps(records, log.end).filter(|end| *end > own) {
            Some(end) if is_old() => Self::StartAgain(end.max(high_watermark)),
            _ => Self::Complete,
        }
    }
}

/// An offset after all those from `next_offset` on for which the batches have no record.
fn end_of_gaps(records: &[u8], mut next_offset: i64) -> Option<i64> {
    let headers = batches(records).flatten().filter_map(|batch| batch.exact_header().ok());
    let ends = headers.filter_map(|header| {
        let expected = std::mem::replace(&mut next_offset, header.next_offset());
        let after_gap = (header.base_offset > expected).then_some(header.base_offset);
        (header.records_count <= header.last_offset_delta).then_some(next_offset).or(after_gap)
    });
    ends.max()
}
