//! Turns the batches of the topic into the state.
//!
//! Nothing reads the topic between requests, so it may have been truncated or compacted meanwhile. Therefore
//! a read starts with the last known batch. If that has changed, or if an offset after it is missing, the
//! replay starts again.

use bytes::Bytes;
use protocol::batch::{BatchBuilder, BatchHeader, batches, verify_crc};
use protocol::compress::{LOG_RATIO, max_decompressed};
use uuid::Uuid;

use crate::record::Record;
use crate::state::State;

/// Far above the producer ids that Kafka issues, so that no real producer is affected.
const FIRST_PRODUCER_ID: i64 = 1 << 62;

/// A batch that counts only if it gets this offset. Kafka drops it if it remembers another one that was made
/// for the same offset.
pub(crate) fn conditional_batch(records: &[Record], offset: i64, now_ms: i64) -> Bytes {
    let mut batch = BatchBuilder::default().producer(FIRST_PRODUCER_ID + offset, 0, 0);
    for Record { key, value } in records {
        batch.push_pair(now_ms, Some(key), value.as_deref());
    }
    batch.build().freeze()
}

/// Whether a conditional batch came after the log had changed. Kafka appends it if the log was truncated, or
/// if the write before it was not conditional or is older than `producer.id.expiration.ms`.
fn is_late(header: &BatchHeader) -> bool {
    header.producer_id >= FIRST_PRODUCER_ID && header.base_offset != header.producer_id - FIRST_PRODUCER_ID
}

#[derive(Clone, Default)]
pub(crate) struct Replay {
    pub(crate) state: State,
    /// The topic's id and the next offset. `None` before the topic is found.
    pub(crate) position: Option<(Uuid, i64)>,
    /// The records of the last write, and their offset. Those that have been read back are removed from the
    /// front.
    pub(crate) unconfirmed: (Vec<Record>, i64),
    /// The base offset and the checksum of the last batch.
    last_batch: Option<(i64, u32)>,
    /// Whether the end has been reached since the start.
    is_loaded: bool,
}

impl Replay {
    pub(crate) fn restart(&mut self) {
        (self.state, self.position) = (self.state.restarted(), None);
        (self.last_batch, self.is_loaded) = (None, false);
    }

    /// The offset of the batch that must be read again.
    pub(crate) fn overlap(&self) -> Option<i64> {
        self.last_batch.map(|(offset, _)| offset)
    }

    /// Applies the batches that a fetch at `from` has returned. Returns whether the end of the topic is
    /// reached.
    pub(crate) fn apply(&mut self, bytes: &[u8], from: i64, high_watermark: i64) -> Result<bool, String> {
        let Some((id, start)) = self.position else { return Ok(false) };
        let first = batches(bytes).next().and_then(|batch| batch.ok()?.header().ok());
        let first = first.map(|header| (header.base_offset, header.crc));

        // Without a batch, either a new leader's high watermark lags, or the log is shorter. The next fetch
        // tells.
        if from < start && from >= high_watermark && bytes.is_empty() {
            return Ok(false);
        }
        if from < start && first != self.last_batch {
            self.restart();
            return Ok(false);
        }

        // Compaction can leave nothing between an offset and the end.
        let (next, count) = match batches(bytes).next() {
            Some(_) => self.apply_batches(bytes, start)?,
            None => (start.max(high_watermark), 0),
        };
        if self.is_loaded && count < next - start {
            self.restart();
            return Ok(false);
        }

        self.position = Some((id, next));
        self.is_loaded |= next >= high_watermark;
        Ok(next >= high_watermark)
    }

    /// Applies the records from `next` on. Returns the offset after them, and their number.
    fn apply_batches(&mut self, bytes: &[u8], mut next: i64) -> Result<(i64, i64), String> {
        let (mut scratch, mut count) = (Vec::new(), 0);
        for batch in batches(bytes) {
            let unreadable =
                |error: &dyn std::fmt::Display| format!("the batch at offset {next} is unreadable: {error}");
            let batch = batch.map_err(|error| unreadable(&error))?;
            let header =
                verify_crc(batch.bytes).and_then(|()| batch.header()).map_err(|error| unreadable(&error))?;

            let limit = max_decompressed(batch.bytes.len(), LOG_RATIO);
            let records = protocol::memory::essential(|| batch.open_records(limit, &mut scratch));
            for record in records.map_err(|error| unreadable(&error))? {
                let record = record.map_err(|error| unreadable(&error))?;
                let offset = header.base_offset + i64::from(record.offset_delta);
                count += i64::from(offset >= next);
                if offset < next || header.is_control() {
                    continue;
                }

                let key = record.key.unwrap_or_default();
                if is_late(&header) {
                    self.state.skip(key, record.value);
                } else {
                    self.apply_record(offset, key, record.value, header.timestamp_of(&record));
                }
            }
            next = next.max(header.next_offset());
            self.last_batch = Some((header.base_offset, header.crc));
        }
        Ok((next, count))
    }

    fn apply_record(&mut self, offset: i64, key: &[u8], value: Option<&[u8]>, timestamp: i64) {
        if !self.state.apply(key, value, timestamp) {
            tracing::warn!(
                "Ignoring the record at offset {offset} of the schemas topic, which is not from a registry"
            );
        }

        let (records, expected) = &mut self.unconfirmed;
        if offset == *expected
            && records.first().is_some_and(|own| own.key == key && own.value.as_deref() == value)
        {
            records.remove(0);
            *expected += 1;
        }
    }
}
