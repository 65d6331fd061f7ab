//! Running sums over the parked requests of a connection, and the limit for its parked writes.
//!
//! Only the writes that are parked together can share a sync. librdkafka sends a request for each partition, so
//! with hundreds of partitions it needs thousands of parked requests to get several batches into each sync.

use crate::service::RetainedMemory;

/// A connection stops reading when its parked writes have appended this much. That keeps a producer from
/// getting far ahead of the disk or the followers.
const MAX_WRITTEN_BYTES: usize = 32 << 20;
const MAX_WRITES: usize = 4096;

#[derive(Default)]
pub(super) struct Totals {
    memory: usize,
    writes: usize,
    written_bytes: usize,
}

impl Totals {
    pub(super) fn add(&mut self, request: &RetainedMemory) {
        self.memory += request.bytes;
        self.writes += usize::from(request.written_bytes > 0);
        self.written_bytes += request.written_bytes;
    }

    pub(super) fn remove(&mut self, request: &RetainedMemory) {
        self.memory -= request.bytes;
        self.writes -= usize::from(request.written_bytes > 0);
        self.written_bytes -= request.written_bytes;
    }

    /// The memory that the requests hold.
    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    /// The number of writes that wait for their commit.
    pub(super) fn writes(&self) -> usize {
        self.writes
    }

    pub(super) fn has_room_for_writes(&self) -> bool {
        self.writes < MAX_WRITES && self.written_bytes < MAX_WRITTEN_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parked_writes_are_limited_by_their_number_and_by_their_size() {
        for (written_bytes, expected) in [(100, 4096), (1 << 20, 32), (100 << 20, 1)] {
            let write = RetainedMemory { written_bytes, ..RetainedMemory::bytes(500) };
            let mut totals = Totals::default();
            while totals.has_room_for_writes() {
                totals.add(&write);
            }
            assert_eq!((totals.writes(), totals.memory()), (expected, expected * 500));

            totals.remove(&write);
            assert!(totals.has_room_for_writes());
        }
    }
}
