//! The fetched records that the application has not received yet. No IO.

use std::collections::VecDeque;
use std::ops::Range;

use super::positions::{Positions, RequestedPartition};
use crate::records::{Chunk, Received, RecordError};

/// One partition's records from one response.
#[derive(Debug)]
pub(super) struct Buffered {
    pub(super) requested: RequestedPartition,
    pub(super) chunk: Chunk,
    /// The offsets that were returned since the state last saw this chunk.
    pub(super) returned: Option<Range<i64>>,
    /// Set when there are no more records, with the error if the next one cannot be read.
    pub(super) end: Option<Result<(), RecordError>>,
}

impl Buffered {
    pub(super) fn new(requested: RequestedPartition, chunk: Chunk) -> Self {
        Self { requested, chunk, returned: None, end: None }
    }

    pub(super) fn next(&mut self) -> Option<Received> {
        match self.chunk.next() {
            Ok(Some(record)) => {
                self.returned.get_or_insert(record.offset..record.offset).end = self.chunk.position();
                Some(record)
            }
            end => {
                self.end.get_or_insert(end.map(drop));
                None
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Buffer {
    /// In order of arrival.
    ready: VecDeque<Buffered>,
    /// The chunks of paused partitions, which are kept so that a short pause costs no fetch.
    held: Vec<Buffered>,
    /// The value of [`Positions::version`] when the chunks were last sorted into the two.
    version: u64,
}

impl Buffer {
    pub(super) fn push(&mut self, buffered: Buffered, positions: &Positions) {
        self.sort(positions);
        if positions.is_held(&buffered.requested.partition) {
            self.held.push(buffered)
        } else {
            self.ready.push_back(buffered)
        }
    }

    /// Undoes [`Buffer::pop`]. Another task may have paused the partition since.
    pub(super) fn put_back(&mut self, buffered: Buffered, positions: &Positions) {
        self.sort(positions);
        if positions.is_held(&buffered.requested.partition) {
            self.held.insert(0, buffered)
        } else {
            self.ready.push_front(buffered)
        }
    }

    /// Removes all chunks, and keeps those of each partition in order.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Buffered> + use<> {
        std::mem::take(&mut self.ready).into_iter().chain(std::mem::take(&mut self.held))
    }

    pub(super) fn pop(&mut self, positions: &Positions) -> Option<Buffered> {
        self.sort(positions);
        self.ready.pop_front()
    }

    /// Discards stale chunks, and follows pauses. All chunks of a partition stay together, and in order.
    fn sort(&mut self, positions: &Positions) {
        if std::mem::replace(&mut self.version, positions.version()) == self.version {
            return;
        }

        for buffered in self.take_all().filter(|buffered| positions.is_current(&buffered.requested)) {
            if positions.is_held(&buffered.requested.partition) {
                self.held.push(buffered)
            } else {
                self.ready.push_back(buffered)
            }
        }
    }
}
