//! What a consumer reports about itself.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::partition::TopicPartition;

/// A snapshot of a consumer, from [`ConsumerHandle::statistics`](crate::ConsumerHandle::statistics).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerStatistics {
    /// The assigned partitions.
    pub partitions: BTreeMap<TopicPartition, PartitionStatistics>,
    /// How many fetches and offset lookups have failed and were scheduled again, since the consumer was
    /// created. A failed request counts once for each of its partitions.
    pub retries: u64,
    /// The total time for which brokers have throttled the consumer's fetches because of a quota.
    pub throttle_time: Duration,
}

/// The state of one assigned partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionStatistics {
    /// All records before this offset are processed. `None` until the consumer knows where to start.
    pub processed_offset: Option<i64>,
    /// The high watermark. `None` if no broker has confirmed it in the last five seconds.
    pub end_offset: Option<i64>,
    /// The difference between the two offsets, if both are known. It includes open transactions.
    pub lag: Option<i64>,
    /// The size of the fetched responses that the application has not read to their end.
    pub buffered_bytes: usize,
    /// The number of [`PendingRecord`](crate::PendingRecord)s that the application holds.
    pub in_progress: usize,
}

impl ConsumerStatistics {
    /// The lag of all partitions together. `None` while the lag of one of them is unknown, or none is assigned.
    pub fn lag(&self) -> Option<i64> {
        if self.partitions.is_empty() {
            return None;
        }
        self.partitions.values().map(|partition| partition.lag).sum()
    }

    /// The buffered bytes of all partitions together.
    pub fn buffered_bytes(&self) -> usize {
        self.partitions.values().map(|partition| partition.buffered_bytes).sum()
    }
}
