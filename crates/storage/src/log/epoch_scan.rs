//! Collects the leader epochs from the headers of batches.
//!
//! The CRC does not cover a batch's leader epoch, but epochs never decrease within a log. An out-of-order epoch is
//! therefore ignored, and its batch is treated as part of the preceding epoch.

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
    /// A range that covers all batches whose epoch is too high. A follower would reject them.
    pub(super) damaged: Option<Range<i64>>,
    last_base_offset: i64,
}

impl EpochScan {
    /// Reads all headers of a log in which no epoch can be above `max_epoch`.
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

        // The epoch has gone down. The previous batch is the corrupted one if it is the only batch of its epoch, and
        // this batch is consistent with the run before it.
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

    /// Forgets the batches from `end` on.
    pub(super) fn truncate_to(&mut self, end: i64) {
        self.damaged.take_if(|damaged| damaged.start >= end);
        self.runs.retain_mut(|run| {
            run.offsets.end = run.offsets.end.min(end);
            !run.offsets.is_empty()
        });
    }
}
