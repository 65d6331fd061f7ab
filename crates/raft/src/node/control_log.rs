//! Reads the quorum's own state from the log: the voter set, `kraft.version`, and the epoch of each offset.

use protocol::batch::control::ControlRecord;

use super::{Node, StartError};
use crate::effect::{Effect, Fault};
use crate::log::Log;
use crate::replica::OffsetAndEpoch;
use crate::snapshot::BOOTSTRAP_ID;
use crate::voters::BOOTSTRAP_OFFSET;
use crate::{batch, control};

/// The chunk size for reading the log and the start of a snapshot.
const READ_BYTES: usize = 1024 * 1024;

impl<L: Log> Node<L> {
    /// Checks that the log and the latest snapshot are consistent, and replays the control records of both.
    pub(super) fn recover_log(&mut self) -> Result<(), StartError> {
        let latest = self.latest_snapshot();
        let log_start_offset = self.log.log_start_offset();
        if log_start_offset > 0 && latest.is_none_or(|id| id.offset < log_start_offset) {
            return Err(StartError::NoSnapshot { log_start_offset });
        }

        if let Some(latest) = latest {
            // If the snapshot is ahead of the whole log, the log restarts at its end.
            if latest.offset > self.log.log_end_offset() {
                self.log.delete_before(latest).map_err(Fault::from)?;
            }
            self.read_snapshot_membership(latest)?;
            self.load_snapshot(latest);
        }

        self.read_log_membership()?;
        Ok(())
    }

    /// Tells the state machine to load a snapshot. Everything in a snapshot is committed.
    pub(super) fn load_snapshot(&mut self, id: OffsetAndEpoch) {
        if id != BOOTSTRAP_ID {
            self.effects.push(Effect::LoadSnapshot(id));
            self.raise_high_watermark(id.offset);
        }
    }

    /// Reads `kraft.version` and the voter set from the first batch of a snapshot.
    pub(super) fn read_snapshot_membership(&mut self, id: OffsetAndEpoch) -> Result<(), Fault> {
        let offset = if id == BOOTSTRAP_ID { BOOTSTRAP_OFFSET } else { id.offset - 1 };
        let Some(chunk) = self.log.read_snapshot(id, 0, READ_BYTES)? else { return Ok(()) };
        let Some(first) = batch::batches(&chunk.bytes).next() else { return Ok(()) };
        let first = first?;

        if first.is_control() {
            for (_, record) in control::decode_batch(&first)? {
                self.apply_control_record(offset, &record);
            }
        }
        Ok(())
    }

    fn read_log_membership(&mut self) -> Result<(), Fault> {
        let mut offset = self.log.log_start_offset();
        while offset < self.log.log_end_offset() {
            let bytes = self.log.read(offset, READ_BYTES)?;
            let next = self.apply_batches(&bytes)?;

            // A read that makes no progress before the log end means that the log is corrupt. Fail instead of
            // looping forever.
            let next = next.filter(|next| *next > offset);
            offset = next.ok_or(batch::BatchError::Gap { expected: offset, found: offset })?;
        }
        Ok(())
    }

    /// Applies the control records in `bytes`. Returns the offset after the last batch, or `None` if there is
    /// no complete batch.
    pub(super) fn apply_batches(&mut self, bytes: &[u8]) -> Result<Option<i64>, Fault> {
        let mut next = None;
        for batch in batch::batches(bytes) {
            let batch = batch?;
            next = Some(batch.next_offset());

            let records = if batch.is_control() { control::decode_batch(&batch)? } else { Vec::new() };
            for (offset, record) in &records {
                self.apply_control_record(*offset, record);
            }
            self.committed.record(&batch, &records, self.history.kraft_version() == 0);
        }
        Ok(next)
    }

    pub(super) fn apply_control_record(&mut self, offset: i64, record: &ControlRecord) {
        match record {
            ControlRecord::KRaftVersion(record) => {
                self.history.add_kraft_version(offset, record.kraft_version)
            }
            ControlRecord::KRaftVoters(record) => self.history.add_voters(offset, control::voter_set(record)),
            ControlRecord::LeaderChange(_)
            | ControlRecord::SnapshotHeader(_)
            | ControlRecord::SnapshotFooter(_)
            | ControlRecord::Abort(_)
            | ControlRecord::Commit(_)
            | ControlRecord::Unknown(_) => {}
        }
    }

    /// The epoch of the record at `offset`, or of the snapshot that contains it.
    pub(super) fn epoch_at(&self, offset: i64) -> i32 {
        // Walk backwards through the epochs until one starts at or below the offset.
        let mut epoch = self.log.last_epoch();
        while let Some(candidate) = epoch {
            let before = self.log.end_offset_for_epoch(candidate - 1);
            if before.is_none_or(|before| before.offset <= offset) && offset >= self.log.log_start_offset() {
                return candidate;
            }
            epoch = before.map(|before| before.epoch);
        }

        // The offset is not in the log, so use the first snapshot that covers it.
        let snapshots = self.log.snapshots();
        snapshots.iter().map(|snapshot| snapshot.id).find(|id| id.offset > offset).map_or(0, |id| id.epoch)
    }
}
