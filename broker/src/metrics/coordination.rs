//! The metrics of transactions and share groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Counts the requests to transaction coordinators that verify whether a partition is in a transaction.
#[derive(Debug, Default)]
pub(crate) struct Verifications {
    completed: AtomicU64,
    rejected: AtomicU64,
    nanoseconds: AtomicU64,
}

impl Verifications {
    /// Records a completed verification.
    pub(crate) fn completed(&self, took: Duration, is_rejected: bool) {
        let nanoseconds = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.completed.fetch_add(1, Ordering::Relaxed);
        self.rejected.fetch_add(u64::from(is_rejected), Ordering::Relaxed);
        self.nanoseconds.fetch_add(nanoseconds, Ordering::Relaxed);
    }

    pub(crate) fn counts(&self) -> VerificationCounts {
        VerificationCounts {
            completed: self.completed.load(Ordering::Relaxed),
            rejected: self.rejected.load(Ordering::Relaxed),
            time: Duration::from_nanos(self.nanoseconds.load(Ordering::Relaxed)),
        }
    }
}

/// The remaining work for transactions whose commit or abort is decided, but cannot be completed yet.
#[derive(Debug, Default)]
pub(crate) struct MarkerBacklog {
    markers: AtomicU64,
    ends: AtomicU64,
}

impl MarkerBacklog {
    /// Sets the number of transaction markers that are waiting for a retry, and the number of transactions
    /// whose final state has not been written to the transaction log yet.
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

/// The counts of transaction verifications since the broker started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VerificationCounts {
    /// The number of completed verifications.
    pub completed: u64,
    /// The number of verifications that returned an error.
    pub rejected: u64,
    /// The total time spent waiting for the responses.
    pub time: Duration,
}

/// The transactions on a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionSnapshot {
    /// The number of producers that have state in this broker's replicas.
    pub producers: usize,
    /// The number of partitions, among those that this broker leads, with an open transaction that should
    /// have timed out long ago.
    pub late: usize,
    /// The number of transaction markers that are waiting for a leader or a retry, and the number of
    /// transactions whose final state has not been written to the transaction log yet.
    pub backlog: (u64, u64),
    /// The verification requests to transaction coordinators.
    pub verifications: VerificationCounts,
}

/// The share groups on a broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareSnapshot {
    /// The number of share sessions, and of partitions in them.
    pub sessions: (usize, usize),
    /// The numbers of records that members have accepted, released, rejected and renewed, in that order.
    pub acknowledged: [u64; 4],
    /// The partitions that share groups read from this broker, sorted by group, topic and partition.
    pub partitions: Vec<SharePartitionSnapshot>,
}

/// The state of one partition for one share group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharePartitionSnapshot {
    /// The group.
    pub group: Arc<str>,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The number of records in the in-flight window. The window runs from the first unfinished record to the
    /// last record that was delivered to a member.
    pub records: i64,
    /// The number of ranges in the in-flight window. A range is a run of consecutive records in the same
    /// state.
    pub ranges: usize,
}
