//! Remembers the records that a partition acknowledged, and checks that they all exist: each once, at its
//! offset, with its content.
//!
//! A value contains its own identity. So a record at a wrong offset or a duplicate is recognized. If a test damages
//! files on purpose, it reports the damaged offsets ([`Ledger::forgive`]). Those records may be missing. But if the
//! broker returns them, they are checked like any others.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use protocol::ErrorCode;
use protocol::batch::{self, BatchHeader, RawBatch};

use crate::wire::Wire;

const FETCH_BYTES: i32 = 1 << 20;
const PROBE_BYTES: i32 = 4096;
const MAX_DECOMPRESSED: usize = 4 << 20;
/// More bytes than one batch of the load has.
const BATCH_BYTES: u64 = 16 * 1024;

/// The value of a record: the life of its producer, its number in that life, and its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value {
    /// Goes up whenever the producer starts anew.
    pub life: u32,
    /// The number in this life, from 0 on.
    pub sequence: i32,
    /// Number of padding bytes.
    pub padding: usize,
}

impl Value {
    /// The text of the record.
    pub fn text(self) -> String {
        format!("{}/{}/{}", self.life, self.sequence, "x".repeat(self.padding))
    }

    fn parse(text: &[u8]) -> Option<Value> {
        let mut parts = std::str::from_utf8(text).ok()?.split('/');
        let (life, sequence) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let padding = parts.next()?;
        padding.bytes().all(|b| b == b'x').then_some(Value { life, sequence, padding: padding.len() })
    }
}

/// The acknowledged records of one partition.
pub struct Ledger {
    topic: String,
    partition: i32,
    acknowledged: BTreeMap<i64, Value>,
    /// Records that were acknowledged and then damaged.
    forgiven: BTreeMap<i64, Value>,
    /// The offsets of damaged batches.
    holes: Vec<Range<i64>>,
    /// Records below this offset were checked. Only a complete check reads them again.
    verified: i64,
    log_start: i64,
}

impl Ledger {
    /// A partition without acknowledged records.
    pub fn new(topic: &str, partition: i32) -> Ledger {
        Ledger {
            topic: topic.to_owned(),
            partition,
            acknowledged: BTreeMap::new(),
            forgiven: BTreeMap::new(),
            holes: Vec::new(),
            verified: 0,
            log_start: 0,
        }
    }

    /// Adds records that were acknowledged, from the offset `base` on.
    pub fn acknowledge(&mut self, base: i64, values: Vec<Value>) {
        for (offset, value) in (base..).zip(values) {
            let before = self.acknowledged.insert(offset, value);
            assert!(before.is_none(), "{self}: offset {offset} was given to {before:?} and to {value:?}");
        }
    }

    /// Number of records that must exist.
    pub fn len(&self) -> usize {
        self.acknowledged.len()
    }

    /// Whether no record must exist.
    pub fn is_empty(&self) -> bool {
        self.acknowledged.is_empty()
    }

    /// Notes that the batch with these offsets was damaged.
    pub fn forgive(&mut self, offsets: Range<i64>) {
        for offset in offsets.clone() {
            if let Some(value) = self.acknowledged.remove(&offset) {
                self.forgiven.insert(offset, value);
            }
        }
        // If this was the last batch and earlier damage has left a gap before it, the log now ends before that gap.
        let last_left = self.acknowledged.last_key_value().map_or(0, |(offset, _)| *offset);
        self.verified = self.verified.min(offsets.start).min(last_left);
        self.holes.push(offsets);
    }

    /// An offset near an acknowledged record, for a read.
    pub fn any_offset(&self, number: u64) -> Option<i64> {
        let (first, last) = (*self.acknowledged.first_key_value()?.0, *self.acknowledged.last_key_value()?.0);
        let wanted = first + (number % (last - first + 1) as u64) as i64;
        self.acknowledged.range(wanted..).next().map(|(offset, _)| *offset)
    }

    /// Compares the records in the log with those acknowledged since the last check, or with all of them if
    /// `whole` is true. Returns the bytes in the log and the log start. Damaged batches are added to the
    /// bytes with an upper limit.
    pub fn verify(&mut self, wire: &mut Wire, whole: bool) -> (u64, i64) {
        let (from, found, bytes) = loop {
            self.note_log_start(wire);
            let from = if whole { self.log_start } else { self.verified.max(self.log_start) };
            if let Some((found, bytes)) = self.read(wire, from, i64::MAX) {
                break (from, found, bytes);
            }
        };
        self.check_order(&found);
        for (offset, value) in self.acknowledged.range(from..) {
            let there = found.get(offset);
            assert_eq!(there, Some(value), "{self}: offset {offset} was acknowledged");
        }
        self.check_places(&found);
        // Records that were not acknowledged yet may come again as a repetition.
        self.verified = self.acknowledged.last_key_value().map_or(0, |(offset, _)| *offset);
        let holes = self.holes.iter().filter(|hole| hole.end > from).count() as u64;
        (bytes + holes * BATCH_BYTES, self.log_start)
    }

    /// Reads once at `offset`, which uses the indexes, and compares the record.
    pub fn probe(&self, wire: &mut Wire, offset: i64) {
        let Some((found, _)) = self.read(wire, offset, offset + 1) else { return };
        assert_eq!(found.get(&offset), self.acknowledged.get(&offset), "{self}: a read at offset {offset}");
        self.check_places(&found);
    }

    /// Retention deletes the oldest records, so those need not exist.
    fn note_log_start(&mut self, wire: &mut Wire) {
        let log_start = wire.log_start(&self.topic, self.partition).expect("an answer to ListOffsets");
        assert!(log_start >= self.log_start, "{self}: the log start went back to {log_start}");
        self.log_start = log_start;
        self.acknowledged = self.acknowledged.split_off(&log_start);
    }

    /// The records from `from` on, up to the batch before `to`, with their size in bytes. `None` if retention
    /// deleted some of them meanwhile.
    fn read(&self, wire: &mut Wire, from: i64, to: i64) -> Option<(BTreeMap<i64, Value>, u64)> {
        let (mut found, mut read, mut next) = (BTreeMap::new(), 0, from);
        let mut end = to;
        let max_bytes = if to == i64::MAX { FETCH_BYTES } else { PROBE_BYTES };
        while next < end {
            let (error, high_watermark, bytes) =
                wire.fetch(&self.topic, self.partition, next, max_bytes).expect("a fetch");
            if error == ErrorCode::CORRUPT_MESSAGE {
                next = self.after_hole(next, "CORRUPT_MESSAGE");
                continue;
            }
            if error == ErrorCode::OFFSET_OUT_OF_RANGE
                && wire.log_start(&self.topic, self.partition).expect("an answer to ListOffsets") > next
            {
                return None;
            }
            assert_eq!(error, ErrorCode::NONE, "{self}: fetch at {next}");
            end = end.min(high_watermark);
            let before = next;
            let mut rest = &bytes[..];
            while let Ok(Some(size)) = batch::batch_size(rest)
                && size <= rest.len()
            {
                let Some(header) = good_batch(&rest[..size], &mut found) else { break };
                assert!(
                    header.base_offset <= next || self.is_damaged(next..header.base_offset),
                    "{self}: nothing between {next} and {}",
                    header.base_offset
                );
                next = next.max(header.next_offset());
                read += size as u64;
                rest = &rest[size..];
            }
            if next == before && next < end {
                next = self.after_hole(next, "no good batch");
            }
        }
        Some((found, read))
    }

    fn after_hole(&self, offset: i64, what: &str) -> i64 {
        let end = self.holes.iter().filter(|hole| hole.contains(&offset)).map(|hole| hole.end).max();
        end.unwrap_or_else(|| panic!("{self}: {what} at {offset}, where nothing was damaged"))
    }

    fn is_damaged(&self, offsets: Range<i64>) -> bool {
        self.holes.iter().any(|hole| hole.start < offsets.end && offsets.start < hole.end)
    }

    /// Checks the order of each producer: its records must follow each other without a gap or a repetition.
    fn check_order(&self, found: &BTreeMap<i64, Value>) {
        for ((offset, value), (after, next)) in found.iter().zip(found.iter().skip(1)) {
            let what = format!("{self}: {value:?} at {offset}, {next:?} at {after}");
            assert!((next.life, next.sequence) > (value.life, value.sequence), "{what}");
            let follows = match next.life == value.life {
                true => next.sequence == value.sequence + 1,
                false => next.sequence == 0,
            };
            let whole = follows && *after == offset + 1;
            assert!(whole || self.is_damaged(*offset..after + 1), "{what}");
        }
    }

    /// Checks that no record is at a wrong offset, damaged or not.
    fn check_places(&self, found: &BTreeMap<i64, Value>) {
        let known: HashMap<&Value, i64> =
            self.forgiven.iter().map(|(offset, value)| (value, *offset)).collect();
        for (offset, value) in found {
            let own = known.get(value).copied().unwrap_or(*offset);
            assert_eq!(own, *offset, "{self}: {value:?} is given out at a wrong offset");
        }
    }
}

impl std::fmt::Display for Ledger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Adds the records of a batch if a client would accept it: its checksum is right, and all records can be decoded.
fn good_batch(bytes: &[u8], found: &mut BTreeMap<i64, Value>) -> Option<BatchHeader> {
    batch::verify_crc(bytes).ok()?;
    let raw = RawBatch { position: 0, bytes };
    let header = raw.header().ok()?;
    let mut scratch = Vec::new();
    for record in raw.open_records(MAX_DECOMPRESSED, &mut scratch).ok()? {
        let record = record.ok()?;
        let value = Value::parse(record.value?).expect("a batch with the right checksum holds what was sent");
        found.insert(header.base_offset + i64::from(record.offset_delta), value);
    }
    Some(header)
}
