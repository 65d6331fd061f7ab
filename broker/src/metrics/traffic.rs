//! Bytes, messages and requests of one partition (`BrokerTopicMetrics`), and other counters of the partition.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The kinds of counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// Bytes of appended batches.
    BytesIn,
    /// Bytes of batches that were sent to consumers.
    BytesOut,
    /// Bytes of batches that were rejected because they are too large.
    BytesRejected,
    /// Appended records.
    MessagesIn,
    /// Produce requests, counted once for each partition that they write to.
    ProduceRequests,
    /// Failed Produce requests, counted once for each partition that fails. As in Kafka, errors that are
    /// expected in normal operation are not counted.
    ProduceFailures,
    /// How often a Fetch request has read the partition. A parked fetch reads it several times.
    FetchRequests,
    /// How often a read for a Fetch request has failed. Errors that are expected in normal operation are not
    /// counted.
    FetchFailures,
    /// Syncs of the log.
    Flushes,
    /// The time of all syncs, in nanoseconds.
    FlushNanoseconds,
    /// How often the ISR lost members while this replica was the leader.
    IsrShrinks,
    /// How often the ISR got new members while this replica was the leader.
    IsrExpands,
    /// Bytes of batches that were copied from the leader.
    ReplicationBytesIn,
    /// Bytes of batches that were sent to followers.
    ReplicationBytesOut,
}

const FLOWS: usize = 14;

/// The counters of one partition.
#[derive(Debug, Default)]
pub(crate) struct Traffic([AtomicU64; FLOWS]);

/// The values of [`Traffic`] at one time, or the sum for several partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowCounts([u64; FLOWS]);

impl Traffic {
    /// Adds to a counter.
    pub(crate) fn add(&self, flow: Flow, n: u64) {
        self.0[flow as usize].fetch_add(n, Ordering::Relaxed);
    }

    /// Adds to a counter that is only ever changed under one lock. The caller holds that lock, so no atomic
    /// addition is needed.
    pub(crate) fn add_locked(&self, flow: Flow, n: u64) {
        let counter = &self.0[flow as usize];
        counter.store(counter.load(Ordering::Relaxed).wrapping_add(n), Ordering::Relaxed);
    }

    /// Records a sync of the log that began at `began` and has just ended.
    pub(crate) fn flushed(&self, began: Instant) {
        self.add(Flow::Flushes, 1);
        self.add(Flow::FlushNanoseconds, u64::try_from(began.elapsed().as_nanos()).unwrap_or(0));
    }

    /// Adds all values from another set of counters.
    pub(crate) fn take_over(&self, counts: FlowCounts) {
        for (counter, n) in self.0.iter().zip(counts.0) {
            counter.fetch_add(n, Ordering::Relaxed);
        }
    }

    /// All counters.
    pub(crate) fn counts(&self) -> FlowCounts {
        FlowCounts(std::array::from_fn(|at| self.0[at].load(Ordering::Relaxed)))
    }
}

impl FlowCounts {
    /// One counter.
    pub fn get(&self, flow: Flow) -> u64 {
        self.0[flow as usize]
    }

    /// Adds all of `other`.
    pub fn add(&mut self, other: &Self) {
        for (sum, n) in self.0.iter_mut().zip(other.0) {
            *sum += n;
        }
    }
}
