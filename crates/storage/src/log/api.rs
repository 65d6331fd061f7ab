//! Arguments and results of the operations on a log.

use std::path::PathBuf;
use std::sync::Arc;

use crate::names::MAX_END_OFFSET;
use crate::producer_state::{AppendOrigin, VerificationGuard};
use crate::segment_file::SegmentFile;

/// What the caller knows about a log before its files are read.
#[derive(Debug, Clone, Copy)]
pub struct OpenArgs {
    /// From `log-start-offset-checkpoint`; 0 if the log is not in it.
    pub log_start_offset: i64,
    /// From `recovery-point-offset-checkpoint`; 0 if the log is not in it. After a clean shutdown, this is
    /// the log end offset.
    pub recovery_point: i64,
    /// From `replication-offset-checkpoint`; 0 if the log is not in it. It is clamped to the bounds of the
    /// log.
    pub high_watermark: i64,
    /// Whether the log directory had a clean shutdown marker. If so, segments are not scanned.
    pub clean_shutdown: bool,
    /// Only set for the KRaft metadata log, which has no offset gaps and must not lose records. All offsets
    /// below this one are known to have been synced.
    ///
    /// If one of those offsets is missing, or any batch is damaged, opening the log fails and the files are
    /// left unchanged. A torn write at the end of the log does not count as damage.
    pub durable_end: Option<i64>,
    /// From `cleaner-offset-checkpoint`; 0 if the log is not in it.
    pub clean_offset: i64,
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
}

impl OpenArgs {
    /// The arguments for a log that does not exist yet.
    pub fn new_log(now_ms: i64) -> Self {
        OpenArgs {
            log_start_offset: 0,
            recovery_point: 0,
            high_watermark: 0,
            clean_shutdown: true,
            durable_end: None,
            clean_offset: 0,
            now_ms,
        }
    }

    /// Whether the checkpoints prove that a log which now ends at `log_end` has lost records.
    pub(super) fn proves_loss(&self, log_end: i64) -> bool {
        // Compare with the recovery point only after a clean shutdown, when it equals the old log end offset.
        // After a crash, the log may legitimately have been truncated since the checkpoint was written.
        let previous_end = if self.clean_shutdown { self.recovery_point } else { 0 };
        self.high_watermark.max(previous_end) > log_end
    }

    /// Clamps the offsets to the valid range. They come from text files, which may contain any number.
    pub(super) fn in_range(self) -> Self {
        let in_range = |offset: i64| offset.clamp(0, MAX_END_OFFSET);
        OpenArgs {
            log_start_offset: in_range(self.log_start_offset),
            recovery_point: in_range(self.recovery_point),
            high_watermark: in_range(self.high_watermark),
            ..self
        }
    }
}

/// Whether a log is a partition replica or the KRaft metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Replica,
    /// The KRaft metadata log. Raft compares logs by the epoch of their last record. An empty metadata log
    /// takes that epoch from its snapshot, so it does not need to keep one in its leader epoch checkpoint.
    Metadata,
}

impl Kind {
    pub(super) fn of(args: &OpenArgs) -> Self {
        if args.durable_end.is_some() { Self::Metadata } else { Self::Replica }
    }
}

/// What recovery found and did while a log was opened. All fields are zero or empty for an intact log after a
/// clean shutdown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Number of segments whose batches were read and validated.
    pub scanned_segments: usize,
    /// Number of truncated bytes: a torn write, and everything after it.
    pub torn_bytes: u64,
    /// Damaged ranges that were removed from the segments. Copies of the bytes are kept.
    pub quarantined: Vec<Quarantined>,
    /// The offset at which lost records begin, if this startup or an earlier one found records missing or
    /// damaged. Every startup reports this until [`Log::forget_missing`](super::Log::forget_missing) is
    /// called.
    pub missing_from: Option<i64>,
    /// Base offsets of the segments whose indexes were rebuilt.
    pub rebuilt_indexes: Vec<i64>,
    /// Set if the log ended below its checkpointed start offset and was therefore emptied. The value is the
    /// old log end offset.
    pub wiped_at: Option<i64>,
    /// Number of files that belonged to no segment and were removed.
    pub removed_files: usize,
    /// Whether the log ends below its checkpointed high watermark, or below its end offset at the last clean
    /// shutdown. If so, acknowledged records may have been lost.
    pub proved_loss: bool,
}

/// A damaged range of a segment that was removed from the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quarantined {
    /// The first offset that may have been lost with the damaged bytes.
    pub first_offset: i64,
    /// The first offset after the damaged bytes.
    pub next_offset: i64,
    /// The file that holds a copy of the damaged bytes.
    pub file: PathBuf,
    /// Number of damaged bytes.
    pub bytes: u64,
}

/// The arguments of an append as leader.
#[derive(Debug, Clone, Copy)]
pub struct AppendArgs {
    /// The leader epoch that is written into each batch.
    pub leader_epoch: i32,
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// Where the batches come from.
    pub origin: AppendOrigin,
    /// The proof that the transaction was verified. See
    /// [`ProducerArgs::guard`](crate::producer_state::ProducerArgs::guard).
    pub guard: Option<VerificationGuard>,
}

/// The result of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendInfo {
    /// Offset of the first record. For a duplicate, the offset from the original append.
    pub first_offset: i64,
    /// Offset of the last record. For a duplicate, the offset from the original append.
    pub last_offset: i64,
    /// Largest timestamp of the batches.
    pub max_timestamp: i64,
    /// The log append time for the Produce response. -1 unless the last batch has the timestamp type
    /// LogAppendTime.
    pub log_append_time: i64,
    /// The log start offset, for the Produce response.
    pub log_start_offset: i64,
    /// The producer's batch was already in the log, so nothing was written.
    pub duplicate: bool,
    /// Base offset of the new segment, if the append rolled the log. The caller should flush everything below
    /// it soon ([`crate::Log::prepare_flush`]).
    pub rolled_at: Option<i64>,
    /// Bytes written.
    pub bytes: usize,
}

/// A range of records in a file. The caller can send or read it without holding the log's lock.
#[derive(Debug, Clone)]
pub struct LogSlice {
    /// The open file.
    pub segment: Arc<SegmentFile>,
    /// The file position of the first byte. This is the start of the batch that contains the requested offset
    /// or, if that offset is in a gap, of the next batch.
    pub position: u64,
    /// The length of the slice in bytes. The slice may end in the middle of a batch. It is empty if there is
    /// no record between the requested offset and the read's upper bound.
    pub len: usize,
    /// All offsets in the slice are below this one. If `max_bytes` ended the slice early, this bound may be
    /// higher than necessary.
    pub upper_offset: i64,
}

impl LogSlice {
    /// Copies the slice into memory. The result is shorter than `len` only if the log was truncated in the
    /// meantime. Fails with a [shortage](crate::is_shortage) if the memory is not free.
    pub fn read(&self) -> std::io::Result<bytes::Bytes> {
        self.segment.read_bytes(self.position, self.len)
    }
}

/// The physical position of an offset. It is used to compute the number of bytes between two offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetPosition {
    /// Base offset of the segment.
    pub segment_base_offset: i64,
    /// Byte position in the segment's `.log` file.
    pub position: u64,
}

/// The result of a lookup by timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampOffset {
    /// The record's timestamp.
    pub timestamp: i64,
    /// The record's offset.
    pub offset: i64,
    /// Leader epoch of the record's batch, -1 if unknown.
    pub leader_epoch: i32,
}

/// Files that were renamed for deletion. The caller removes them after `file.delete.delay.ms`.
#[derive(Debug, Default)]
#[must_use = "the files stay on the disk until `remove` is called"]
pub struct PendingDeletion {
    /// The paths after the rename.
    pub paths: Vec<PathBuf>,
    /// The total size of the `.log` files in `paths`, in bytes.
    pub log_bytes: u64,
}

impl PendingDeletion {
    /// Whether there is nothing to remove.
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Removes the files, ignoring those that do not exist.
    pub fn remove(self) -> std::io::Result<()> {
        for path in self.paths {
            match std::fs::remove_file(&path) {
                Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(e),
                _ => {}
            }
        }
        Ok(())
    }
}
