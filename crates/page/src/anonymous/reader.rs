//! Reads ranges of offsets once, for a limited time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use client::{Client, Consumer, Received, TopicPartition};

/// How long a look waits for records that are there already.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A consumer passes markers without returning anything. This is how soon that is noticed.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);

/// A consumer, and the offsets that it is to read.
pub(crate) struct Reader {
    consumer: Consumer,
    ranges: BTreeMap<TopicPartition, Range<i64>>,
}

impl Reader {
    pub(crate) fn new(client: &Client, ranges: BTreeMap<TopicPartition, Range<i64>>) -> client::Result<Self> {
        let mut consumer = client.consumer()?.without_sessions();
        consumer.assign(ranges.keys().cloned());
        for (partition, range) in &ranges {
            consumer.seek(partition, range.start)?;
        }
        Ok(Self { consumer, ranges })
    }

    /// Hands over records until all ranges are read, or the time is up. Some may have come after the end of
    /// their range.
    pub(crate) async fn read(&mut self, mut take: impl FnMut(Vec<Received>)) -> client::Result<()> {
        let began = Instant::now();
        while began.elapsed() < READ_TIMEOUT && !self.ranges.keys().all(|partition| self.has_read(partition))
        {
            take(self.consumer.poll(POLL_TIMEOUT).await?);
        }
        Ok(())
    }

    /// Whether the range of this partition is read to its end.
    pub(crate) fn has_read(&self, partition: &TopicPartition) -> bool {
        let progress = self.consumer.position(partition).zip(self.ranges.get(partition));
        progress.is_some_and(|(position, range)| position >= range.end)
    }
}
