//! Appends records, as leader and as follower.

use protocol::batch::{self, BatchHeader, TimestampType};

use super::Log;
use super::api::{AppendArgs, AppendInfo};
use super::error::AppendError;
use crate::error::StorageError;
use crate::producer_state::{BatchMetadata, Prepared, ProducerArgs};
use crate::scan::{Unknown, has_offsets};

/// A summary of the batches of one append.
#[derive(Debug, Clone, Copy)]
struct Summary {
    first_offset: i64,
    last_offset: i64,
    max_timestamp: i64,
    log_append_time: i64,
    /// Total size of the complete batches.
    bytes: usize,
}

impl Summary {
    /// Extends `summary` with the next batch, or starts a summary with the first one.
    fn add(summary: Option<Summary>, header: &BatchHeader) -> Summary {
        let log_append_time = match header.timestamp_type() {
            TimestampType::LogAppendTime => header.max_timestamp,
            TimestampType::CreateTime => -1,
        };
        Summary {
            first_offset: summary.map_or(header.base_offset, |s| s.first_offset),
            last_offset: header.last_offset(),
            max_timestamp: summary.map_or(-1, |s| s.max_timestamp).max(header.max_timestamp),
            log_append_time,
            bytes: summary.map_or(0, |s| s.bytes) + header.size(),
        }
    }
}

impl Log {
    /// Appends batches that [`crate::validate`] has accepted. Writes their offsets and the leader epoch into
    /// `records`.
    ///
    /// The records are not synced. On error nothing is appended, unless the error comes from updating the
    /// transaction index after an abort marker was written.
    ///
    /// A retry of a batch that is already in the log is not appended again: the result then has `duplicate`
    /// set, and the offsets of the original append.
    pub fn append_as_leader(
        &mut self,
        records: &mut [u8],
        args: AppendArgs,
    ) -> Result<AppendInfo, AppendError> {
        self.check_writable()?;

        // Assign offsets and the leader epoch in place. The CRC covers neither, so it stays valid.
        let mut next_offset = self.log_end_offset;
        let mut summary = None;
        let mut at = 0;
        while at < records.len() {
            let batch = &mut records[at..];
            let mut header =
                BatchHeader::parse_current(batch).map_err(|e| AppendError::Malformed(e.to_string()))?;
            header.base_offset = next_offset;
            if header.size() > batch.len() || !has_offsets(&header) {
                return Err(AppendError::Malformed("truncated or without an offset".into()));
            }

            batch::patch_base_offset(batch, next_offset);
            batch::patch_leader_epoch(batch, args.leader_epoch);
            next_offset = header.next_offset();
            summary = Some(Summary::add(summary, &header));
            at += header.size();
        }
        let summary = summary.ok_or_else(|| AppendError::Malformed("no batch".into()))?;

        // Validate producer epochs and sequence numbers. The producer state only changes after the write has
        // succeeded.
        let producer_args = ProducerArgs { origin: args.origin, guard: args.guard };
        let update = match self.producers.states.prepare(records, producer_args)? {
            Prepared::Update(update) => update,
            Prepared::Duplicate(batch) => return Ok(self.duplicate(batch)),
        };
        self.check_size(summary)?;

        // The epoch checkpoint is written before the records that it describes.
        self.assign_leader_epoch(args.leader_epoch, summary.first_offset)?;
        let info = self.write(records, summary, args.now_ms)?;
        self.commit_producers(update, args.now_ms).map_err(StorageError::lasting)?;
        Ok(info)
    }

    /// Whether appending `records` will probably wait for a sync, which at most its first roll does.
    pub fn append_syncs(&mut self, records: &[u8], now_ms: i64) -> bool {
        if !self.needs_manifest_to_roll() {
            return false;
        }

        // The append itself reports invalid batches and unreadable files.
        let Ok(first) = BatchHeader::parse(records) else { return false };
        let summary = Summary { last_offset: self.log_end_offset, ..Summary::add(None, &first) };
        self.must_roll(records.len(), summary, now_ms).unwrap_or(false)
    }

    /// Builds the result for a retry of `batch`, which is already in the log. As in Kafka, the log append
    /// time is set to the original batch's timestamp, even if the topic uses CreateTime.
    fn duplicate(&self, batch: BatchMetadata) -> AppendInfo {
        AppendInfo {
            first_offset: batch.first_offset(),
            last_offset: batch.last_offset,
            max_timestamp: batch.timestamp,
            log_append_time: batch.timestamp,
            log_start_offset: self.log_start_offset,
            duplicate: true,
            rolled_at: None,
            bytes: 0,
        }
    }

    /// Appends batches that already have their offsets, without changing them. They come from the partition's
    /// leader, or from Raft for the metadata log.
    ///
    /// Verifies the CRCs, and that the offsets increase from the log end offset. A partial batch at the end
    /// is ignored. The first offset may be above the log end offset if the leader's log has a gap there. If
    /// the batches span several segments, some of them may be in the log even after an error.
    pub fn append_as_follower(&mut self, records: &[u8], now_ms: i64) -> Result<AppendInfo, AppendError> {
        self.check_writable()?;

        // Validate all batches before writing any, so that an invalid batch leaves the log unchanged.
        let mut expected = self.log_end_offset;
        let mut whole: Option<Summary> = None;
        for batch in batch::batches(records) {
            let batch = batch.map_err(|e| AppendError::Malformed(e.to_string()))?;
            batch::verify_crc(batch.bytes).map_err(|e| AppendError::Malformed(e.to_string()))?;
            let header = batch.exact_header().map_err(|e| AppendError::Malformed(e.to_string()))?;
            if let Some(unknown) = Unknown::within(&header, &batch) {
                // Reject a batch that this version cannot read. If it were stored, the log would fail to open
                // at the next startup.
                return Err(AppendError::Malformed(format!(
                    "it has {unknown}, which this version does not know"
                )));
            }
            if header.base_offset < expected || !has_offsets(&header) {
                return Err(AppendError::OffsetOrder { expected, found: header.base_offset });
            }

            expected = header.next_offset();
            whole = Some(Summary::add(whole, &header));
        }
        let Some(whole) = whole else { return Err(AppendError::Malformed("no complete batch".into())) };

        // Drop any leader epoch that starts at the log end, because the fetched records may belong to an
        // earlier epoch. Such an empty epoch exists if this replica was the leader but wrote nothing.
        self.truncate_epochs_from(self.log_end_offset)?;
        let mut latest_epoch = self.latest_epoch().unwrap_or(-1);

        // Write the batches in parts that each fit into one segment. Usually there is only one part.
        let mut part: Option<Summary> = None;
        let mut part_start = 0;
        let mut rolled_at = None;
        for batch in batch::batches(&records[..whole.bytes]).flatten() {
            let Ok(header) = batch.exact_header() else { continue };
            let grown = Summary::add(part, &header);
            if let Some(full) = part
                && self.must_split(&full, &grown)
            {
                let info = self.write_follower(&records[part_start..batch.position], full, now_ms)?;
                rolled_at = rolled_at.or(info.rolled_at);
                part_start = batch.position;
                part = None;
            }

            // A follower learns where each leader epoch starts from the batch headers.
            if header.partition_leader_epoch > latest_epoch {
                latest_epoch = header.partition_leader_epoch;
                self.assign_leader_epoch(latest_epoch, header.base_offset)?;
            }
            part = Some(Summary::add(part, &header));
        }

        let Some(rest) = part else { return Err(AppendError::Malformed("no complete batch".into())) };
        let last = self.write_follower(&records[part_start..whole.bytes], rest, now_ms)?;
        Ok(AppendInfo {
            first_offset: whole.first_offset,
            max_timestamp: whole.max_timestamp,
            rolled_at: rolled_at.or(last.rolled_at),
            bytes: whole.bytes,
            ..last
        })
    }

    /// Whether a follower must write the next batch separately from the batches collected in `part`. `grown`
    /// is `part` plus that batch.
    ///
    /// Batches that are written together must fit into one segment, and their offsets must fit into the
    /// index's 32-bit relative offsets.
    fn must_split(&self, part: &Summary, grown: &Summary) -> bool {
        grown.bytes > self.config.segment_bytes as usize
            || grown.last_offset - part.first_offset > i64::from(i32::MAX)
    }

    /// A batch that is larger than `segment.bytes` gets a segment of its own. The leader has accepted it
    /// under an earlier value, so refusing it would keep this replica out of sync for good (KAFKA-17375).
    fn write_follower(
        &mut self,
        records: &[u8],
        summary: Summary,
        now_ms: i64,
    ) -> Result<AppendInfo, AppendError> {
        let info = self.write(records, summary, now_ms)?;
        self.follow_producers(records, now_ms).map_err(StorageError::lasting)?;
        Ok(info)
    }

    fn check_size(&self, summary: Summary) -> Result<(), AppendError> {
        let limit = self.config.segment_bytes;
        if summary.bytes > limit as usize {
            return Err(AppendError::TooLarge { size: summary.bytes, limit });
        }
        Ok(())
    }

    fn check_writable(&self) -> Result<(), AppendError> {
        match &self.poisoned {
            Some(reason) => Err(AppendError::Poisoned(reason.to_string())),
            None => Ok(()),
        }
    }

    /// Writes the batches at the end of the log, after rolling a new segment if necessary.
    fn write(&mut self, records: &[u8], summary: Summary, now_ms: i64) -> Result<AppendInfo, StorageError> {
        let mut rolled_at = None;
        if self.must_roll(records.len(), summary, now_ms)? {
            self.roll_at(summary.first_offset, now_ms)?;
            rolled_at = Some(summary.first_offset);
        }

        // No page is evicted within the millisecond of its last write, so a busy log rarely asks.
        if now_ms != self.appended_ms && self.active().is_end_cold() {
            self.recent.reloading(self.log_end_offset);
        }

        let Log { segments, config, .. } = self;
        let active = segments.last_mut().expect("a log has a segment from open to close");
        active.append(config, records, summary.max_timestamp)?;
        self.recent.appending(self.log_end_offset, now_ms);
        self.log_end_offset = summary.last_offset + 1;
        self.unflushed_bytes += records.len() as u64;
        self.appended_ms = now_ms;
        self.debug_check();

        Ok(AppendInfo {
            first_offset: summary.first_offset,
            last_offset: summary.last_offset,
            max_timestamp: summary.max_timestamp,
            log_append_time: summary.log_append_time,
            log_start_offset: self.log_start_offset,
            duplicate: false,
            rolled_at,
            bytes: records.len(),
        })
    }

    fn must_roll(
        &mut self,
        bytes: usize,
        mut summary: Summary,
        mut now_ms: i64,
    ) -> Result<bool, StorageError> {
        // If a test has advanced the clock, the active segment is older than its timestamps say. On a
        // follower, the incoming records may have aged too. `segment.ms` applies to the difference in age
        // between the two, so add that difference to the times of this append.
        if self.ages.is_some() {
            let between = self
                .older_by(self.active().base_offset())
                .saturating_sub(self.older_by(summary.first_offset));
            now_ms = now_ms.saturating_add(between);
            if summary.max_timestamp >= 0 {
                summary.max_timestamp = summary.max_timestamp.saturating_add(between);
            }
        }

        let Log { segments, config, .. } = self;
        let active = segments.last_mut().expect("a log has a segment from open to close");
        active.should_roll(config, bytes, summary.last_offset, summary.max_timestamp, now_ms)
    }
}
