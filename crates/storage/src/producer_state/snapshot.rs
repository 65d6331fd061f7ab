//! The content of `.snapshot` files: the state of all producers at one offset.
//!
//! The format is big-endian: version (i16, 1), CRC-32C of the bytes after it (u32), number of entries (i32).
//! Each entry has the producer id (i64), epoch (i16), last sequence (i32), last offset (i64), last offset
//! delta (i32), last timestamp (i64), coordinator epoch (i32) and first offset of the open transaction (i64,
//! -1 for none).
//!
//! minikafka stores the time of the producer's last append in the timestamp field. Both minikafka and Apache
//! Kafka measure producer expiration from that field.
//!
//! Apache Kafka stores only the last batch of each producer, so after a clean restart it rejects a retry of
//! an earlier batch. minikafka writes one entry per retained batch, oldest first. Apache Kafka can still read
//! such a file, because it uses the last entry of each producer.

use bytes::{Buf, BufMut};
use protocol::batch::NO_SEQUENCE;

use super::{BatchMetadata, ProducerEntry, ProducerStates, is_expired};

const VERSION: i16 = 1;
const CRC_END: usize = 6;
const HEADER_BYTES: usize = 10;
const ENTRY_BYTES: usize = 46;

/// What is wrong with a snapshot. The caller removes the file and loads an older one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The version is unknown.
    #[error("snapshot has the unknown version {0}")]
    Version(i16),
    /// The length of the bytes does not match the number of entries.
    #[error("snapshot of {0} bytes does not match its number of producers")]
    Size(usize),
    /// The CRC does not match.
    #[error("snapshot is corrupt (stored crc = {stored}, computed crc = {computed})")]
    Crc {
        /// The stored checksum.
        stored: u32,
        /// The checksum of the bytes.
        computed: u32,
    },
}

/// Reads a snapshot. Returns the entries with their producer ids.
fn decode(bytes: &[u8]) -> Result<Vec<(i64, ProducerEntry)>, SnapshotError> {
    let size = SnapshotError::Size(bytes.len());
    let (header, entries) = bytes.split_first_chunk::<HEADER_BYTES>().ok_or(size)?;
    let [v0, v1, c0, c1, c2, c3, count @ ..] = *header;
    let version = i16::from_be_bytes([v0, v1]);
    if version != VERSION {
        return Err(SnapshotError::Version(version));
    }

    let (entries, rest) = entries.as_chunks::<ENTRY_BYTES>();
    if !rest.is_empty() || usize::try_from(i32::from_be_bytes(count)) != Ok(entries.len()) {
        return Err(size);
    }

    let stored = u32::from_be_bytes([c0, c1, c2, c3]);
    let computed = crc32c::crc32c(&bytes[CRC_END..]);
    if stored != computed {
        return Err(SnapshotError::Crc { stored, computed });
    }

    Ok(entries.iter().map(decode_entry).collect())
}

fn decode_entry(bytes: &[u8; ENTRY_BYTES]) -> (i64, ProducerEntry) {
    let mut fields = &bytes[..];
    let producer_id = fields.get_i64();
    let mut entry = ProducerEntry::empty();
    entry.producer_epoch = fields.get_i16();
    let last_sequence = fields.get_i32();
    let last_offset = fields.get_i64();
    let offset_delta = fields.get_i32();
    entry.last_timestamp = fields.get_i64();
    entry.appended_ms = entry.last_timestamp;
    entry.coordinator_epoch = fields.get_i32();
    entry.current_txn_first_offset = Some(fields.get_i64()).filter(|first| *first >= 0);

    // A producer without a retained batch is stored with a last offset of -1.
    if last_offset >= 0 {
        let timestamp = entry.last_timestamp;
        entry.push(BatchMetadata { last_sequence, last_offset, offset_delta, timestamp });
    }
    (producer_id, entry)
}

fn encode(producers: &[(i64, ProducerEntry)]) -> Vec<u8> {
    let count: usize = producers.iter().map(|(_, entry)| entry.batches().len().max(1)).sum();
    let mut out = Vec::with_capacity(HEADER_BYTES + count * ENTRY_BYTES);
    out.put_i16(VERSION);
    out.put_u32(0);
    out.put_i32(count as i32);

    // Write one entry for each retained batch, and at least one entry for each producer. The first offset of
    // an open transaction is stored only in the producer's last entry.
    for producer in producers {
        let (last, earlier) = match producer.1.batches() {
            [earlier @ .., last] => (Some(last), earlier),
            [] => (None, &[][..]),
        };
        for batch in earlier {
            put_entry(&mut out, producer, Some(batch), None);
        }
        put_entry(&mut out, producer, last, producer.1.current_txn_first_offset);
    }

    // Fill in the CRC, now that the rest is known.
    let crc = crc32c::crc32c(&out[CRC_END..]);
    out[2..CRC_END].copy_from_slice(&crc.to_be_bytes());
    out
}

fn put_entry(
    out: &mut Vec<u8>,
    (producer_id, entry): &(i64, ProducerEntry),
    batch: Option<&BatchMetadata>,
    txn_first_offset: Option<i64>,
) {
    out.put_i64(*producer_id);
    out.put_i16(entry.producer_epoch);
    out.put_i32(batch.map_or(NO_SEQUENCE, |batch| batch.last_sequence));
    out.put_i64(batch.map_or(-1, |batch| batch.last_offset));
    out.put_i32(batch.map_or(0, |batch| batch.offset_delta));
    out.put_i64(entry.appended_ms);
    out.put_i32(entry.coordinator_epoch);
    out.put_i64(txn_first_offset.unwrap_or(-1));
}

impl ProducerStates {
    /// Whether something was appended since the last snapshot.
    pub fn needs_snapshot(&self) -> bool {
        self.map_end_offset > self.snapshot_offset
    }

    /// Encodes the current state as the content of a snapshot file, for the offset
    /// [`ProducerStates::map_end_offset`]. After writing the file, the caller calls
    /// [`ProducerStates::set_snapshot_offset`].
    pub fn snapshot(&self) -> Vec<u8> {
        encode(&self.producers())
    }

    /// Records that a snapshot file exists at `offset`.
    pub fn set_snapshot_offset(&mut self, offset: i64) {
        self.snapshot_offset = offset;
    }

    /// Replaces the whole state with the snapshot taken at `offset`, skipping expired producers. Changes
    /// nothing if the snapshot is invalid.
    pub fn load_snapshot(&mut self, bytes: &[u8], offset: i64, now_ms: i64) -> Result<(), SnapshotError> {
        let producers = decode(bytes)?;
        self.clear(offset);

        // A producer may have several entries, one per batch.
        for (producer_id, entry) in producers {
            if is_expired(&entry, now_ms, self.expiration_ms) {
                continue;
            }
            match self.entries.get_mut(&producer_id) {
                Some(earlier) => earlier.update(&entry),
                None => drop(self.entries.insert(producer_id, Box::new(entry))),
            }
        }

        // Rebuild the index of open transactions.
        for (&producer_id, entry) in &self.entries {
            if let Some(first_offset) = entry.current_txn_first_offset {
                self.transactions.get_or_insert_default().ongoing.insert(first_offset, producer_id);
            }
        }
        Ok(())
    }
}
