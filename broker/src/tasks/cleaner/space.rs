//! Stops a cleaning before it fills a log directory that has a reserve (`log.dir.reserved.space`).
//!
//! A cleaning writes a copy of each segment before the old one is deleted. It may use the reserve for this,
//! because it frees space in the end. But committed offsets and metadata need room too. So the cleaning may
//! use only three quarters of the reserved space that was free when it started.

use std::cell::Cell;

use storage::TopicPartition;

use crate::replica::dir_state::DirState;

/// The free space is measured again after the cleaning has read or written this many bytes.
const MEASURE_EVERY_BYTES: usize = 1 << 20;

/// Watches the free space during one cleaning.
pub(super) struct SpaceGuard<'a> {
    dir: &'a DirState,
    partition: &'a TopicPartition,
    min_free_bytes: u64,
    unmeasured_bytes: Cell<usize>,
}

impl<'a> SpaceGuard<'a> {
    pub(super) fn new(dir: &'a DirState, partition: &'a TopicPartition) -> Self {
        let reserve_left = dir.update_reserve().map_or(0, |space| dir.reserve.bytes(space).min(space.usable));
        Self { dir, partition, min_free_bytes: reserve_left / 4, unmeasured_bytes: Cell::new(0) }
    }

    /// Counts bytes that the cleaning has read or written. Returns true if it must stop.
    pub(super) fn is_exhausted(&self, bytes: usize) -> bool {
        let unmeasured_bytes = self.unmeasured_bytes.take() + bytes;
        if unmeasured_bytes < MEASURE_EVERY_BYTES {
            self.unmeasured_bytes.set(unmeasured_bytes);
            return false;
        }

        let Some(space) = self.dir.update_reserve() else { return false };
        let is_exhausted = space.usable < self.min_free_bytes;
        if is_exhausted {
            tracing::warn!(
                "{}: postponing compaction, because {} has no room for the copy of a segment",
                self.partition,
                self.dir.absolute_path()
            );
        }
        is_exhausted
    }
}
