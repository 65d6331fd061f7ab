//! The metrics of transactions and share groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The questions to transaction coordinators whether a partition belongs to a transaction.
#[derive(Debug, Default)]
pub(crate) struct Verifications {
    answered: AtomicU64,
    refused: AtomicU64,
    nanoseconds: AtomicU64,
}

impl Verifications {
    /// A question has its response.
    pub(crate) fn answered(&self, took: Duration, is_refused: bool) {
        let nanoseconds = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.answered.fetch_add(1, Ordering::Relaxed);
        self.refused.fetch_add(u64::from(is_refused), Ordering::Relaxed);
        self.nanoseconds.fetch_add(nanoseconds, Ordering::Relaxed);
    }

    pub(crate) fn counts(&self) -> VerificationCounts {
        VerificationCounts {
            answered: self.answered.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
            time: Duration::from_nanos(self.nanoseconds.load(Ordering::Relaxed)),
        }
    }
}

/// The transactions that are decided, but cannot end now.
#[derive(Debug, Default)]
pub(crate) struct MarkerBacklog {
    markers: AtomicU64,
    ends: AtomicU64,
}

impl MarkerBacklog {
    /// Notes how many markers wait for another attempt, and how many ends of transactions are not in the log.
    pub(crate) fn set(&self, markers: usize, ends: usize) {
        self.markers.store(markers as u64, Ordering::Relaxed);
        self.ends.store(ends as u64, Ordering::Relaxed);
    }

    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.markers.load(Ordering::Relaxed), self.ends.load(Ordering::Relaxed))
    }
}

/// The number of records that members of share groups have accepted, released, rejected and renewed.
#[derive(Debug, Default)]
pub(crate) struct Acknowledged(pub(crate) [AtomicU64; 4]);

impl Acknowledged {
    pub(crate) fn counts(&self) -> [u64; 4] {
        self.0.each_ref().map(|count| count.load(Ordering::Relaxed))
    }
}

/// The verifications of transactions since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VerificationCounts {
    /// Questions that were answered.
    pub answered: u64,
    /// Questions with an error as answer.
    pub refused: u64,
    /// The time until the responses, in total.
    pub time: Duration,
}

/// The transactions on a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionSnapshot {
    /// The producers that the replicas on this broker know.
    pub producers: usize,
    /// Partitions that this broker leads, with a transaction that should have ended long ago.
    pub late: usize,
    /// Markers that wait for a leader or for another attempt, and ends of transactions that are not in the log yet.
    pub backlog: (u64, u64),
    /// The questions to coordinators.
    pub verifications: VerificationCounts,
}

/// The share groups on a broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareSnapshot {
    /// The number of share sessions, and of partitions in them.
    pub sessions: (usize, usize),
    /// Records that members have accepted, released, rejected and renewed.
    pub acknowledged: [u64; 4],
    /// The partitions that groups read here, sorted by group, topic and partition.
    pub partitions: Vec<SharePartitionSnapshot>,
}

/// A partition, as one share group reads it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharePartitionSnapshot {
    /// The group.
    pub group: Arc<str>,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Records from the first unfinished one to the last one that a member has had.
    pub records: i64,
    /// Ranges of records in the same state.
    pub ranges: usize,
}
