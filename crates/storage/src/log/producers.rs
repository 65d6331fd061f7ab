//! Persists a log's producer state in snapshots and transaction indexes.
//!
//! A snapshot is written when a segment is rolled and when the log is closed. After a clean shutdown, the
//! snapshot at the log end has the complete state. Otherwise, the log loads the newest usable snapshot and
//! replays the batches after it. An unreadable snapshot is deleted, and an older one is used instead.

use std::fs;
use std::path::Path;

use protocol::batch::{HEADER_SIZE, RawBatch};

use super::Log;
use super::api::PendingDeletion;
use super::inventory::remove;
use super::offset_set::OffsetSet;
use crate::config::LogConfig;
use crate::durable;
use crate::error::{ReadError, StorageError};
use crate::names::FileKind;
use crate::producer_state::{ProducerStates, ProducerUpdate};
use crate::segment::{Scrutiny, Segment, mark_file_deleted};
use crate::txn_index::{AbortedTxn, TransactionIndex, TxnIndexError};

/// The state of the producers, and the files that hold it.
#[derive(Debug)]
pub(super) struct Producers {
    pub(super) states: ProducerStates,
    /// Offsets of the snapshot files.
    snapshots: OffsetSet,
    /// Base offsets of the segments that have a transaction index.
    pub(super) txn_indexes: OffsetSet,
}

impl Producers {
    /// Creates an empty state, given the offsets of the existing snapshot and transaction index files.
    pub(super) fn new(
        log_start_offset: i64,
        config: &LogConfig,
        snapshots: Vec<i64>,
        txn_indexes: Vec<i64>,
    ) -> Self {
        Producers {
            states: ProducerStates::new(log_start_offset, config.producer_id_expiration_ms),
            snapshots: OffsetSet::new(snapshots),
            txn_indexes: OffsetSet::new(txn_indexes),
        }
    }

    fn snapshots_from(&self, offset: i64) -> Vec<i64> {
        self.snapshots.at_least(offset).to_vec()
    }
}

impl Log {
    /// Restores the producer state as of the log end.
    ///
    /// Loads the newest snapshot at or below `trusted_to`, and replays the batches after it. Transaction
    /// indexes from `trusted_to` on are rebuilt.
    pub(super) fn restore_producers(&mut self, trusted_to: i64, now_ms: i64) -> Result<(), StorageError> {
        // Delete the snapshots beyond the log end, and the transaction indexes that are not trusted.
        for offset in self.producers.snapshots_from(self.log_end_offset + 1) {
            self.remove_snapshot(offset)?;
        }
        for base_offset in self.producers.txn_indexes.split_off(trusted_to) {
            remove(&self.dir.join(FileKind::TxnIndex.name(base_offset)))?;
        }

        // Load the newest readable snapshot. Skip snapshots at or below the log start offset, because they
        // cover none of the remaining records.
        self.producers.states.clear(self.log_start_offset);
        let usable = self.producers.snapshots.at_most(trusted_to).iter().rev();
        let candidates: Vec<i64> = usable.copied().filter(|offset| *offset > self.log_start_offset).collect();
        for offset in candidates {
            let path = self.dir.join(FileKind::Snapshot.name(offset));
            let bytes = fs::read(&path).map_err(StorageError::of("read", &path))?;
            match self.producers.states.load_snapshot(&bytes, offset, now_ms) {
                Ok(()) => break,
                Err(e) => {
                    tracing::warn!(path = %path.display(), error = %e, "removing a producer snapshot");
                    self.remove_snapshot(offset)?;
                }
            }
        }

        // Replay the batches that the snapshot does not cover.
        let from = self.producers.states.map_end_offset();
        if from < self.log_end_offset {
            self.replay_producers(from, now_ms)?;
        }
        self.producers.states.set_map_end_offset(self.log_end_offset);
        self.producers.states.on_high_watermark(self.high_watermark);
        Ok(())
    }

    /// Deletes the snapshots that earlier shutdowns left behind. The newest snapshot is kept. So are the
    /// snapshots at segment base offsets, because a truncation may need them to restore the producer state.
    pub(super) fn remove_stray_snapshots(&mut self) -> Result<(), StorageError> {
        let newest = self.producers.snapshots.all().last().copied();
        let is_stray = |offset: &i64| {
            Some(*offset) != newest
                && self.segments.binary_search_by_key(offset, Segment::base_offset).is_err()
        };
        let strays: Vec<i64> = self.producers.snapshots.all().iter().copied().filter(is_stray).collect();
        strays.into_iter().try_for_each(|offset| self.remove_snapshot(offset))
    }

    /// Replays the batches from offset `from` on, and adds their aborted transactions to the transaction
    /// indexes.
    fn replay_producers(&mut self, from: i64, now_ms: i64) -> Result<(), StorageError> {
        for at in self.segment_index(from)..self.segments.len() {
            let segment = &self.segments[at];
            let base_offset = segment.base_offset();
            let path = segment.path(FileKind::Log);
            let file = segment.file()?;

            // Find the position to start at. If the batch at `from` is damaged, read the whole segment.
            let start = if from > base_offset {
                match segment.find(from, i64::MAX, Scrutiny::Headers) {
                    Ok(found) => found.map_or(segment.size(), |found| found.position),
                    Err(ReadError::Io(e)) => return Err(e),
                    Err(_) => 0,
                }
            } else {
                0
            };
            let limit = self.offset_limit(at);
            let begin = if start > 0 { None } else { Some(base_offset) };
            let mut walk = segment.walk(&file, start, begin, limit);

            let mut bytes = Vec::new();
            let mut aborted = Vec::new();
            while let Some(batch) = walk.step().map_err(StorageError::of("read", &path))? {
                let header = &batch.header;
                if !header.has_producer_id() || header.last_offset() < from {
                    continue;
                }

                // Read only the header of a data batch. Read a transaction marker in full, because its record
                // says whether it is a commit or an abort.
                bytes.resize(if header.is_control() { header.size() } else { HEADER_SIZE }, 0);
                file.read_at(&mut bytes, batch.position).map_err(StorageError::of("read", &path))?;
                match self.producers.states.replay(&RawBatch { position: 0, bytes: &bytes }, now_ms) {
                    Ok(txn) => aborted.extend(txn),
                    Err(e) => {
                        tracing::warn!(log = %path.display(), error = %e, "skipping a control batch")
                    }
                }
            }

            for txn in aborted {
                self.index_aborted(base_offset, &txn)?;
            }
        }
        Ok(())
    }

    /// Updates the producer state after the leader has written batches to the active segment.
    pub(super) fn commit_producers(
        &mut self,
        update: ProducerUpdate,
        now_ms: i64,
    ) -> Result<(), StorageError> {
        let base_offset = self.active().base_offset();
        for txn in self.producers.states.commit(update, self.log_end_offset, now_ms) {
            self.index_aborted(base_offset, &txn)?;
        }
        Ok(())
    }

    /// Tells a follower's log which of the batches that it appends next are not committed yet.
    pub fn set_leader_high_watermark(&mut self, offset: i64) {
        self.producers.states.set_leader_high_watermark(offset);
    }

    /// Updates the producer state after a follower has written batches to the active segment.
    pub(super) fn follow_producers(&mut self, records: &[u8], now_ms: i64) -> Result<(), StorageError> {
        let base_offset = self.active().base_offset();
        for batch in protocol::batch::batches(records).flatten() {
            if !batch.header().is_ok_and(|header| header.has_producer_id()) {
                continue;
            }
            match self.producers.states.replay(&batch, now_ms) {
                Ok(Some(txn)) => self.index_aborted(base_offset, &txn)?,
                Ok(None) => {}
                Err(e) => {
                    tracing::warn!(log = %self.dir.display(), error = %e, "skipping a control batch")
                }
            }
        }

        self.producers.states.set_map_end_offset(self.log_end_offset);
        Ok(())
    }

    fn index_aborted(&mut self, base_offset: i64, txn: &AbortedTxn) -> Result<(), StorageError> {
        let path = self.dir.join(FileKind::TxnIndex.name(base_offset));
        let mut index = TransactionIndex::open(path.clone()).map_err(|e| corrupt_index(&path, e))?;
        index.append(txn)?;
        self.producers.txn_indexes.insert(base_offset);
        Ok(())
    }

    /// For read_committed fetches: the aborted transactions that start below `to` and whose marker is at or
    /// above `from`.
    pub fn aborted_transactions(&self, from: i64, to: i64) -> Result<Vec<AbortedTxn>, ReadError> {
        let mut found = Vec::new();
        if self.producers.txn_indexes.all().is_empty() {
            return Ok(found);
        }

        // A transaction is indexed in the segment of its marker, so the search may have to continue beyond
        // `to`.
        let first = self.segments[self.segment_index(from)].base_offset();
        for &base_offset in self.producers.txn_indexes.at_least(first) {
            let path = self.dir.join(FileKind::TxnIndex.name(base_offset));
            let collected =
                TransactionIndex::open(path).and_then(|index| index.collect_aborted(from, to, &mut found));
            match collected {
                Ok(true) => break,
                Ok(false) => {}
                Err(TxnIndexError::Io(e)) => return Err(e.into()),
                Err(TxnIndexError::Corrupt { .. }) => {
                    let end = self.segment_end_offset(self.segment_index(base_offset));
                    return Err(ReadError::Damaged(base_offset..end));
                }
            }
        }
        Ok(found)
    }

    /// Writes a producer snapshot at `offset`, which is the base offset of a new segment or the log end
    /// offset. Does nothing if nothing was appended since the last snapshot. The file is synced later,
    /// together with the segments below `offset`.
    pub(super) fn snapshot_producers(&mut self, offset: i64) -> Result<(), StorageError> {
        self.producers.states.set_map_end_offset(offset);
        if !self.producers.states.needs_snapshot() {
            return Ok(());
        }

        let path = self.dir.join(FileKind::Snapshot.name(offset));
        fs::write(&path, self.producers.states.snapshot()).map_err(StorageError::of("write", path))?;
        self.producers.states.set_snapshot_offset(offset);
        self.producers.snapshots.insert(offset);
        Ok(())
    }

    /// Rolls back the transaction index and the producer state after the log was truncated.
    pub(super) fn truncate_producers(&mut self) -> Result<(), StorageError> {
        let base_offset = self.active().base_offset();
        if self.producers.txn_indexes.contains(base_offset) {
            let path = self.dir.join(FileKind::TxnIndex.name(base_offset));
            let mut index = TransactionIndex::open(path.clone()).map_err(|e| corrupt_index(&path, e))?;
            index.truncate_to(self.log_end_offset).map_err(|e| corrupt_index(&path, e))?;
            if index.is_empty() {
                // The transaction index is now empty, so remove its file. The next startup would otherwise
                // assume that the entries were lost, and rebuild the index.
                remove(&path)?;
                self.forget_txn_index(base_offset);
            }
        }

        self.restore_producers(self.log_end_offset, self.appended_ms)
    }

    /// Takes over the producer state and [`Log::tombstones_from`] of `from`, another log with the same records.
    ///
    /// That state is more complete than what this log could rebuild from its batches. It has the last batches
    /// of each producer, and it includes producers whose records have been deleted.
    pub fn take_producers(&mut self, from: &mut Log) -> Result<(), StorageError> {
        self.set_tombstones_from(from.tombstones_from)?;

        let end = self.log_end_offset;
        if end > self.log_start_offset {
            let path = self.dir.join(FileKind::Snapshot.name(end));
            fs::write(&path, from.producers.states.snapshot()).map_err(StorageError::of("write", path))?;
            self.producers.snapshots.insert(end);
            self.dir_changes += 1;
        }

        std::mem::swap(&mut self.producers.states, &mut from.producers.states);
        self.producers.states.set_snapshot_offset(end);
        self.ages = from.ages.take();
        Ok(())
    }

    /// Removes the producers that have no records at or above the log start offset, by deleting all snapshots
    /// and replaying the log. The state of those producers cannot be trusted: records below the log start
    /// offset were not compared with the leader's log, and may never have been committed.
    pub fn forget_producers_below_start(&mut self) -> Result<(), StorageError> {
        let snapshots = self.producers.snapshots_from(i64::MIN);
        if !snapshots.is_empty() {
            snapshots.into_iter().try_for_each(|offset| self.remove_snapshot(offset))?;
            // Without this sync, a power loss could bring the snapshots back.
            durable::sync_dir(&self.dir)?;
        }

        self.restore_producers(self.log_end_offset, self.appended_ms)
    }

    /// Clears the producer state and deletes its snapshots, after the log was emptied.
    pub(super) fn clear_producers(
        &mut self,
        pending_deletion: &mut PendingDeletion,
    ) -> Result<(), StorageError> {
        for offset in self.producers.snapshots_from(i64::MIN) {
            pending_deletion
                .paths
                .extend(mark_file_deleted(&self.dir.join(FileKind::Snapshot.name(offset)))?);
        }
        self.producers.snapshots = OffsetSet::new(Vec::new());
        self.producers.states.clear(self.log_start_offset);
        Ok(())
    }

    /// Deletes the snapshots below the first segment, after retention has deleted older segments.
    pub(super) fn trim_producers(
        &mut self,
        pending_deletion: &mut PendingDeletion,
    ) -> Result<(), StorageError> {
        let first = self.segments[0].base_offset();
        while let Some(&offset) = self.producers.snapshots.all().first().filter(|offset| **offset < first) {
            pending_deletion
                .paths
                .extend(mark_file_deleted(&self.dir.join(FileKind::Snapshot.name(offset)))?);
            self.producers.snapshots.remove(offset);
        }

        let latest = self.producers.snapshots.all().last().copied();
        self.producers.states.on_log_start_offset(self.log_start_offset, latest);
        Ok(())
    }

    /// Records that a segment was deleted together with its transaction index.
    pub(super) fn forget_txn_index(&mut self, base_offset: i64) {
        self.producers.txn_indexes.remove(base_offset);
    }

    /// Updates the sets of known snapshots and transaction indexes after a cleaned segment has replaced the
    /// segments at `base_offsets`.
    pub(super) fn replace_producer_files(&mut self, base_offsets: &[i64], has_txn_index: bool) {
        for (at, base_offset) in base_offsets.iter().enumerate() {
            self.producers.txn_indexes.remove(*base_offset);
            if at > 0 {
                self.producers.snapshots.remove(*base_offset);
            }
        }

        if has_txn_index && let Some(&base_offset) = base_offsets.first() {
            self.producers.txn_indexes.insert(base_offset);
        }
    }

    /// The offsets of the snapshots, up to and including `offset`.
    pub(super) fn snapshots_up_to(&self, offset: i64) -> Vec<i64> {
        self.producers.snapshots.at_most(offset).to_vec()
    }

    pub(super) fn remove_snapshot(&mut self, offset: i64) -> Result<(), StorageError> {
        remove(&self.dir.join(FileKind::Snapshot.name(offset)))?;
        self.producers.snapshots.remove(offset);
        Ok(())
    }

    /// First offset of the earliest transaction that is still open, or whose marker is not yet below the high
    /// watermark. If DeleteRecords has removed that offset, this is the log start offset, as in Kafka.
    pub fn first_unstable_offset(&self) -> Option<i64> {
        self.producers.states.first_unstable_offset().map(|first| first.max(self.log_start_offset))
    }

    /// The producer state, for DescribeProducers and transaction verification.
    pub fn producers(&self) -> &ProducerStates {
        &self.producers.states
    }

    /// The producer state, for starting a verification or expiring producers. Appends update it
    /// automatically.
    pub fn producers_mut(&mut self) -> &mut ProducerStates {
        &mut self.producers.states
    }
}

fn corrupt_index(path: &Path, error: TxnIndexError) -> StorageError {
    match error {
        TxnIndexError::Io(e) => e,
        corrupt => {
            let corrupt = std::io::Error::new(std::io::ErrorKind::InvalidData, corrupt.to_string());
            StorageError::of("read", path)(corrupt)
        }
    }
}
