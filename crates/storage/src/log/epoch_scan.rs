//! Collects the leader epochs from the headers of batches.
//!
//! A batch's leader epoch can be corrupted unnoticed, because the CRC does not cover it. However, epochs
//! never decrease within a log. So an epoch that is out of order is ignored, and its batch is treated as part
//! of the preceding epoch.

use std::ops::Range;

use protocol::batch::BatchHeader;

use crate::error::StorageError;
use crate::leader_epochs::EpochRun;
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step};
use crate::segment::Segment;

/// The epochs of the batches that were added so far.
#[derive(Debug, Default)]
pub(super) struct EpochScan {
    /// In increasing order of epochs and offsets.
    pub(super) runs: Vec<EpochRun>,
    /// An offset range that covers all batches whose epoch was corrupted to a value that is too high. A
    /// follower would reject these batches.
    pub(super) damaged: Option<Range<i64>>,
    last_base_offset: i64,
}

impl EpochScan {
    /// Collects the epochs from all batch headers in `segments`. A batch with an epoch above `max_epoch`
    /// counts as damaged.
    pub(super) fn of(segments: &mut [Segment], max_epoch: i32) -> Result<Self, StorageError> {
        let mut epochs = Self::default();
        for segment in segments {
            let file = segment.file()?;
            let mut scan = BatchScan::new(&file, 0, segment.size(), Depth::Header);
            while let Step::Batch(header) = scan.step().map_err(segment.failed("read", FileKind::Log))? {
                epochs.add(&header, max_epoch);
            }
            segment.release()?;
        }
        Ok(epochs)
    }

    /// Adds the next batch.
    pub(super) fn add(&mut self, header: &BatchHeader, max_epoch: i32) {
        let epoch = header.partition_leader_epoch;
        let offsets = header.base_offset..header.next_offset();
        if epoch > max_epoch {
            return self.add_damaged(offsets);
        }

        // Detect a previous batch whose epoch was corrupted upwards, as with the 9 in the epochs 2, 2, 9, 2.
        // The previous batch is considered damaged if all of the following hold:
        // - It is the only batch with its epoch.
        // - The current batch has a lower epoch.
        // - The current batch's epoch is not lower than the epoch that came before the previous batch.
        let previous = std::mem::replace(&mut self.last_base_offset, header.base_offset);
        if let [before @ .., last] = &self.runs[..]
            && last.offsets.start == previous
            && (before.last().map_or(0, |run| run.epoch)..last.epoch).contains(&epoch)
        {
            self.add_damaged(last.offsets.clone());
            self.runs.pop();
        }

        // Extend the current run or start a new one. Lower and negative epochs are ignored.
        match self.runs.last_mut() {
            Some(run) if run.epoch == epoch => run.offsets.end = offsets.end,
            Some(run) if run.epoch > epoch => {}
            _ if epoch < 0 => {}
            _ => self.runs.push(EpochRun { epoch, offsets }),
        }
    }

    fn add_damaged(&mut self, offsets: Range<i64>) {
        let damaged = self.damaged.get_or_insert(offsets.clone());
        *damaged = damaged.start.min(offsets.start)..damaged.end.max(offsets.end);
    }

    /// Forgets the epochs of the batches at or above the offset `end`.
    pub(super) fn truncate_to(&mut self, end: i64) {
        self.damaged.take_if(|damaged| damaged.start >= end);
        self.runs.retain_mut(|run| {
            run.offsets.end = run.offsets.end.min(end);
            !run.offsets.is_empty()
        });
    }
}
