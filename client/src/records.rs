//! Decodes the records of a Fetch response. They point into the response or the decompressed batch, without a
//! copy.
//!
//! With `isolation.level=read_committed`, the response lists the aborted transactions. The records of each
//! are skipped, from the transaction's first offset up to its abort marker.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use protocol::batch::{
    self, BatchHeader, HEADER_SIZE, HeaderRef, Headers, MAGIC, OpenRecordsError, RawBatch, RecordFormatError,
    TimestampType, batch_size, take_record,
};
use protocol::compress::{Codec, DecompressError, max_decompressed};

use crate::partition::TopicPartition;

/// A consumed record, as returned by [`Consumer::recv`](crate::Consumer::recv).
///
/// Its key, value and headers share the memory of the whole response or decompressed batch that they came
/// from. If you keep only a few records for long, copy their bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct Received {
    /// The topic. Where a method expects a topic partition, pass `(&*record.topic, record.partition)`.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The offset of the record in its partition.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// Whether the broker set the timestamp, and not the producer (`message.timestamp.type`).
    pub is_append_time: bool,
    /// The key; `None` is null.
    pub key: Option<Bytes>,
    /// The value; `None` is null.
    pub value: Option<Bytes>,
    headers: usize,
    header_bytes: Bytes,
}

impl Received {
    /// Creates a record for a unit test. Its timestamp is 0, and its key and value are null.
    ///
    /// ```
    /// use minikafka_client::Received;
    ///
    /// let order = Received::new("orders", 0, 7).with_key("ada").with_value("12 EUR").with_header("shop", "berlin");
    /// assert_eq!(order.headers().next().unwrap().value, Some(&b"berlin"[..]));
    /// ```
    pub fn new(topic: &str, partition: i32, offset: i64) -> Self {
        Self {
            topic: topic.into(),
            partition,
            offset,
            timestamp: 0,
            is_append_time: false,
            key: None,
            value: None,
            headers: 0,
            header_bytes: Bytes::new(),
        }
    }

    /// Sets the key.
    #[must_use]
    pub fn with_key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sets the value.
    #[must_use]
    pub fn with_value(self, value: impl Into<Bytes>) -> Self {
        Self { value: Some(value.into()), ..self }
    }

    /// Adds a header.
    #[must_use]
    pub fn with_header(self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        // Headers are kept in their wire format, so encode a record that has only this one.
        let mut encoded = Vec::new();
        let headers = &[(name.as_ref(), Some(value.as_ref()))];
        batch::put_record(0, 0, &batch::RecordData { key: None, value: None, headers }, &mut encoded);
        let record = take_record(&mut &encoded[..]).expect("the record was just encoded");

        let header_bytes = [&self.header_bytes, record.headers.as_bytes()].concat().into();
        Self { headers: self.headers + 1, header_bytes, ..self }
    }

    /// Iterates over the record's headers.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// let order = consumer.recv().await?;
    /// for header in order.headers() {
    ///     println!("{}: {:?}", String::from_utf8_lossy(header.key), header.value);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn headers(&self) -> impl Iterator<Item = HeaderRef<'_>> {
        Headers::again(self.headers, &self.header_bytes)
    }

    /// The bytes of the key, the value and the headers.
    pub(crate) fn size(&self) -> usize {
        self.parts().iter().map(|part| part.len()).sum()
    }

    /// The same record in memory of its own.
    pub(crate) fn copied(self) -> Self {
        let mut all = Bytes::from(self.parts().concat());
        let key = self.key.map(|key| all.split_to(key.len()));
        let value = self.value.map(|value| all.split_to(value.len()));
        Self { key, value, header_bytes: all, ..self }
    }

    fn parts(&self) -> [&[u8]; 3] {
        [
            self.key.as_deref().unwrap_or_default(),
            self.value.as_deref().unwrap_or_default(),
            &self.header_bytes,
        ]
    }
}

impl fmt::Debug for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Received")
            .field("topic", &self.topic)
            .field("partition", &self.partition)
            .field("offset", &self.offset)
            .field("timestamp", &self.timestamp)
            .field("key", &self.key)
            .field("value", &self.value)
            .finish_non_exhaustive()
    }
}

/// Why records cannot be read.
///
/// ```no_run
/// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
/// use minikafka_client::Error;
///
/// match consumer.recv().await {
///     // Skip the record that cannot be read.
///     Err(Error::Unreadable { partition, offset, .. }) => consumer.seek(partition, offset + 1)?,
///     record => println!("{:?}", record?.value),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// A batch is corrupt, or its format is unknown.
    #[error(transparent)]
    Batch(#[from] OpenRecordsError),
    /// A record is corrupt.
    #[error(transparent)]
    Record(#[from] RecordFormatError),
}

impl From<batch::BatchError> for RecordError {
    fn from(error: batch::BatchError) -> Self {
        OpenRecordsError::from(error).into()
    }
}

impl From<DecompressError> for RecordError {
    fn from(error: DecompressError) -> Self {
        OpenRecordsError::from(error).into()
    }
}

/// Options for decoding records.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    /// Whether checksums are verified (`check.crcs`).
    pub(crate) check_crcs: bool,
}

/// The records of one partition in one Fetch response.
#[derive(Debug)]
pub(crate) struct Chunk {
    pub(crate) partition: Arc<TopicPartition>,
    topic: Arc<str>,
    reading: Reading,
    /// The batches that have not been decoded yet.
    batches: Bytes,
    /// The offset of the next record to return. A batch may begin before this offset.
    next: i64,
    /// The leader epoch of the last batch that was opened.
    epoch: Option<i32>,
    open: Option<OpenBatch>,
    /// The first offset and producer id of each aborted transaction that has not been reached yet.
    aborted: BTreeSet<(i64, i64)>,
    /// The producers that are inside an aborted transaction at the current position.
    aborting: BTreeSet<i64>,
}

#[derive(Debug)]
struct OpenBatch {
    header: BatchHeader,
    left: i32,
    records: Bytes,
}

impl Chunk {
    pub(crate) fn new(
        partition: Arc<TopicPartition>,
        topic: Arc<str>,
        from: i64,
        batches: Bytes,
        aborted: BTreeSet<(i64, i64)>,
        reading: Reading,
    ) -> Self {
        let aborting = BTreeSet::new();
        Self { partition, topic, reading, batches, next: from, epoch: None, open: None, aborted, aborting }
    }

    /// Returns the offset of the next record. Once all records have been read, this is the next fetch offset.
    pub(crate) fn position(&self) -> i64 {
        self.next
    }

    /// Returns [`Chunk::position`] and the leader epoch of the last batch opened. The epoch is `None` if no
    /// batch of this chunk has been opened yet.
    pub(crate) fn reached(&self) -> (i64, Option<i32>) {
        (self.next, self.epoch)
    }

    /// What [`Chunk::reached`] will return once all records have been read.
    pub(crate) fn end(&self) -> (i64, Option<i32>) {
        let headers = batch::batches(&self.batches).filter_map(|batch| batch.ok()?.header().ok());
        let last = headers.last().filter(|last| last.next_offset() > self.next);
        last.map_or(self.reached(), |last| (last.next_offset(), Some(last.partition_leader_epoch)))
    }

    /// Returns the next record, or `None` at the end of the chunk. An error discards the rest of the chunk.
    pub(crate) fn next(&mut self) -> Result<Option<Received>, RecordError> {
        let next = self.step();
        if next.is_err() {
            (self.open, self.batches) = (None, Bytes::new());
        }
        next
    }

    fn step(&mut self) -> Result<Option<Received>, RecordError> {
        loop {
            let Some(open) = &mut self.open else {
                if !self.open_batch()? {
                    return Ok(None);
                }
                continue;
            };
            if open.left <= 0 {
                self.next = self.next.max(open.header.next_offset());
                self.open = None;
                continue;
            }

            open.left -= 1;
            let mut rest: &[u8] = &open.records;
            let record = take_record(&mut rest)?;
            let offset = open.header.base_offset.saturating_add(i64::from(record.offset_delta));
            let size = record.size;
            if offset < self.next {
                open.records.advance(size);
                continue;
            }

            let received = Received {
                topic: self.topic.clone(),
                partition: self.partition.partition,
                offset,
                timestamp: open.header.timestamp_of(&record),
                is_append_time: open.header.timestamp_type() == TimestampType::LogAppendTime,
                key: record.key.map(|key| open.records.slice_ref(key)),
                value: record.value.map(|value| open.records.slice_ref(value)),
                headers: record.headers.len(),
                header_bytes: match record.headers.as_bytes() {
                    [] => Bytes::new(),
                    headers => open.records.slice_ref(headers),
                },
            };

            open.records.advance(size);
            self.next = offset.saturating_add(1);
            return Ok(Some(received));
        }
    }

    /// Opens or skips the next batch. Returns false if no complete batch is left.
    fn open_batch(&mut self) -> Result<bool, RecordError> {
        let Some(size) = batch_size(&self.batches)?.filter(|size| *size <= self.batches.len()) else {
            return Ok(false);
        };
        let bytes = self.batches.split_to(size);
        let header = BatchHeader::parse(&bytes)?;
        if header.next_offset() <= self.next {
            return Ok(true);
        }

        if self.reading.check_crcs {
            batch::verify_crc(&bytes)?;
        }
        let (left, records) = if header.magic == MAGIC && header.codec() == Some(Codec::None) {
            (header.records_count, bytes.slice(HEADER_SIZE..))
        } else {
            // Apache Kafka accepts any compression ratio, so only the absolute limit applies.
            let (batch, mut opened) = (RawBatch { position: 0, bytes: &bytes }, Vec::new());
            let left = batch.open_records(max_decompressed(size, usize::MAX), &mut opened)?.left();
            (left, opened.into())
        };

        self.epoch = Some(header.partition_leader_epoch);
        if self.is_hidden(&header, &records) {
            self.next = header.next_offset();
            return Ok(true);
        }
        self.open = Some(OpenBatch { header, left, records });
        Ok(true)
    }

    /// Whether to skip a batch, because it is a control batch or its transaction was aborted.
    fn is_hidden(&mut self, header: &BatchHeader, records: &[u8]) -> bool {
        while let Some((first, producer)) = self.aborted.first().copied()
            && first <= header.last_offset()
        {
            self.aborted.pop_first();
            self.aborting.insert(producer);
        }
        if !header.is_control() {
            return header.is_transactional() && self.aborting.contains(&header.producer_id);
        }

        let mut records = records;
        let marker = take_record(&mut records).ok().and_then(|record| record.key);
        // The key holds a 16-bit version and a 16-bit type. Type 0 is an abort marker.
        if marker.is_some_and(|key| key.get(2..4) == Some(&[0, 0])) {
            self.aborting.remove(&header.producer_id);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;

    use super::*;

    fn chunk(batches: Vec<BatchBuilder>, from: i64, aborted: &[(i64, i64)]) -> Chunk {
        let bytes: Vec<u8> = batches.into_iter().flat_map(|batch| batch.build().to_vec()).collect();
        let partition = Arc::new(TopicPartition::new("orders", 0));
        let aborted = aborted.iter().copied().collect();
        Chunk::new(partition, "orders".into(), from, bytes.into(), aborted, Reading { check_crcs: true })
    }

    fn batch(base: i64, values: &[&str]) -> BatchBuilder {
        let mut batch = BatchBuilder::new(base);
        for value in values {
            batch.push_pair(7, Some(b"k"), Some(value.as_bytes()));
        }
        batch
    }

    fn offsets(chunk: &mut Chunk) -> Vec<i64> {
        std::iter::from_fn(|| chunk.next().unwrap()).map(|record| record.offset).collect()
    }

    #[test]
    fn reading_starts_mid_batch_and_stops_before_a_truncated_batch() {
        for codec in Codec::ALL {
            let batches =
                vec![batch(0, &["a"]), batch(1, &["b", "c", "d"]).codec(codec, None), batch(4, &["e"])];
            let mut chunk = chunk(batches, 2, &[]);
            chunk.batches.truncate(chunk.batches.len() - 1);
            let first = chunk.next().unwrap().unwrap();
            assert_eq!((first.offset, first.timestamp, first.value), (2, 7, Some("c".into())));
            assert_eq!(offsets(&mut chunk), [3]);
            assert_eq!(chunk.position(), 4);
        }
    }

    #[test]
    fn message_formats_older_than_kafka_0_11_are_decoded() {
        let mut chunk = chunk(Vec::new(), 7, &[]);
        chunk.batches = Bytes::from_static(include_bytes!("../../crates/protocol/testdata/old-formats.log"));
        let first = chunk.next().unwrap().unwrap();
        assert_eq!((first.offset, first.timestamp, first.value), (7, -1, Some("v7".into())));
        assert_eq!(offsets(&mut chunk), (8..40).chain([40, 42, 44, 45]).collect::<Vec<_>>());
    }

    #[test]
    fn aborted_records_and_transaction_markers_are_skipped() {
        let of = |base, producer| batch(base, &["x", "y"]).producer(producer, 0, 0).transactional(true);
        let marker = |base, producer, kind: u8| {
            let mut marker = BatchBuilder::new(base).producer(producer, 0, -1).transactional(true).control();
            marker.push_pair(7, Some(&[0, 0, 0, kind]), Some(&[0; 6]));
            marker
        };
        let batches = vec![
            of(0, 1),
            of(2, 2),
            marker(4, 1, 0),
            of(5, 1),
            marker(7, 2, 1),
            marker(8, 1, 1),
            batch(9, &["z"]),
        ];
        let mut chunk = chunk(batches, 0, &[(0, 1)]);
        assert_eq!(offsets(&mut chunk), [2, 3, 5, 6, 9]);
        assert_eq!(chunk.position(), 10);
    }

    #[test]
    fn corrupt_batch_is_reported_only_once() {
        let mut chunk = chunk(vec![batch(0, &["a", "b"])], 0, &[]);
        let mut bytes = chunk.batches.to_vec();
        *bytes.last_mut().unwrap() ^= 1;
        chunk.batches = bytes.into();
        assert!(matches!(chunk.next(), Err(RecordError::Batch(_))));
        assert_eq!(chunk.next(), Ok(None));
    }

    #[test]
    fn reading_a_record_at_the_maximum_offset_does_not_overflow() {
        let mut chunk = chunk(vec![batch(0, &["a"])], -1, &[]);
        chunk.open_batch().unwrap();
        chunk.open.as_mut().unwrap().header.base_offset = i64::MAX;
        assert_eq!(offsets(&mut chunk), [i64::MAX]);
    }
}
