//! Reads the committed records in a range of offsets of each partition.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use client::{Consumer, IsolationLevel, OffsetReset, Received};
use operations::words::list;

use crate::{Cluster, Error, Result};

/// A range that ends with a transaction marker or an aborted record is seen to be complete after this long.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);
/// The most bytes of a Fetch response, which bounds the memory however many partitions there are.
const FETCH_BYTES: i32 = 8 << 20;

/// The ranges, by partition. One that ends at `i64::MAX` is followed for ever.
pub(crate) type Ranges = BTreeMap<i32, Range<i64>>;

pub(crate) struct Scan {
    consumer: Consumer,
    topic: String,
    /// What has not been read yet.
    left: Ranges,
    total: u64,
    done: u64,
    timeout: Duration,
}

impl Scan {
    pub(crate) fn new(cluster: &Cluster, topic: &str, mut ranges: Ranges) -> Result<Self> {
        let client = cluster.client_with(|config| {
            config.group_id.clear();
            config.isolation_level = IsolationLevel::ReadCommitted;
            config.allow_auto_create_topics = false;
            config.fetch_max_bytes = config.fetch_max_bytes.min(FETCH_BYTES);
            // Records that retention deletes during the scan must not go missing in silence.
            config.auto_offset_reset = OffsetReset::None;
        })?;

        ranges.retain(|_, range| !range.is_empty());
        let mut consumer = client.consumer()?;
        consumer.assign(ranges.keys().map(|index| (topic, *index)));
        for (index, range) in &ranges {
            consumer.seek((topic, *index), range.start)?;
        }

        let total = ranges.values().map(|range| range.start.abs_diff(range.end)).fold(0, u64::saturating_add);
        let timeout = client.config().default_api_timeout;
        Ok(Self { consumer, topic: topic.to_owned(), left: ranges, total, done: 0, timeout })
    }

    /// The number of offsets in all ranges.
    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    /// The number of offsets that have been passed.
    pub(crate) fn done(&self) -> u64 {
        self.done
    }

    /// The next records, or `None` at the end of all ranges.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Received>>> {
        let mut progressed = Instant::now();
        while !self.left.is_empty() {
            let done_before = self.done;
            let mut records = self.consumer.poll(POLL_TIMEOUT).await?;
            records.retain(|record| {
                let is_selected =
                    self.left.get(&record.partition).is_some_and(|range| range.contains(&record.offset));
                self.reach(record.partition, record.offset + 1);
                is_selected
            });
            if !records.is_empty() {
                return Ok(Some(records));
            }

            for index in Vec::from_iter(self.left.keys().copied()) {
                if let Some(position) = self.consumer.position((&*self.topic, index)) {
                    self.reach(index, position);
                }
            }
            if self.done > done_before {
                progressed = Instant::now();
            } else if progressed.elapsed() > self.timeout
                && self.left.values().all(|range| range.end < i64::MAX)
            {
                return Err(self.stalled());
            }
        }
        Ok(None)
    }

    fn reach(&mut self, partition: i32, offset: i64) {
        let Some(range) = self.left.get_mut(&partition) else { return };
        let reached = offset.clamp(range.start, range.end);
        self.done = self.done.saturating_add(reached.abs_diff(range.start));
        range.start = reached;

        if range.is_empty() {
            self.left.remove(&partition);
            // This fails only for a partition that is not assigned.
            let _ = self.consumer.pause((&*self.topic, partition));
        }
    }

    fn stalled(&self) -> Error {
        let places = list(
            self.left.iter().map(|(index, range)| format!("partition {index} at offset {}", range.start)),
        );
        let seconds = self.timeout.as_secs();
        Error::transient(format!(
            "no progress for {seconds} s in {places}. A transaction is open there, or the leader is down"
        ))
    }
}
