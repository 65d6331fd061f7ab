//! What a consumer gets from one replica, and whether that agrees with the transaction markers.

use std::collections::{BTreeMap, BTreeSet};

use super::batches::{self, ABORT, Record};
use super::codec::Codec;

/// The committed records of a replica from one offset up to another.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    pub(crate) partition: String,
    pub(crate) broker: i32,
    pub(crate) from: i64,
    pub(crate) to: i64,
    pub(crate) records: Vec<Record>,
    /// The log start offset, if the reading had to skip to it.
    pub(crate) log_start: i64,
    pub(crate) last_stable_offset: i64,
    pub(crate) high_watermark: i64,
    /// Whether it began at the start of the log, and no tombstone or marker can have been removed meanwhile.
    pub(crate) is_quick_full_read: bool,
    /// Whether the replica has caught up, and nobody writes any more.
    pub(crate) is_final: bool,
    /// Whether the isolation level is `read_uncommitted`.
    pub(crate) shows_uncommitted: bool,
    /// The epoch and the last sequence number of each producer's last batch of data, which may be empty.
    pub(crate) sequences: BTreeMap<i64, (i16, i32)>,
    /// The codec of the last batch of data.
    pub(crate) last_codec: Option<Codec>,
    /// For each producer, the first offset of its open transaction, and whether the consumer has skipped it.
    open: BTreeMap<i64, (i64, bool)>,
    contradiction: Option<String>,
}

impl Reading {
    pub(crate) fn new(partition: String, broker: i32, from: i64) -> Self {
        Self { partition, broker, from, to: from, ..Self::default() }
    }

    /// Adds the batches of a fetch response, and skips aborted ones as Kafka's consumer does. `aborted` has the producer id
    /// and the first offset of each aborted transaction. Returns whether the reading has advanced.
    pub(crate) fn add(&mut self, bytes: &[u8], mut aborted: Vec<(i64, i64)>) -> bool {
        let (before, mut aborting) = (self.to, BTreeSet::new());
        for batch in batches::split(bytes) {
            let Some(batch) = batches::decode(batch) else {
                panic!(
                    "broker {} serves a corrupt batch after offset {} of {}",
                    self.broker, self.to, self.partition
                );
            };
            assert!(
                batch.next_offset > self.to,
                "broker {} serves offset {} of {} after offset {}",
                self.broker,
                batch.base_offset,
                self.partition,
                self.to - 1
            );

            let (producer, position) =
                (batch.producer.id, std::mem::replace(&mut self.to, batch.next_offset));
            aborting.extend(
                aborted.extract_if(.., |(_, first)| *first < batch.next_offset).map(|(producer, _)| producer),
            );
            if !batch.is_control {
                let last_sequence =
                    batch.producer.sequence + (batch.next_offset - batch.base_offset - 1) as i32;
                self.sequences.insert(producer, (batch.producer.epoch, last_sequence));
            }

            let Some(first) = batch.records.first() else { continue };
            if batch.is_control {
                let aborts = first.key.as_deref() == Some(&ABORT);
                self.end_transaction(producer, aborts, first.offset);
                if aborts {
                    aborting.remove(&producer);
                }
                continue;
            }

            self.last_codec = Some(batch.codec);

            let is_skipped = batch.producer.is_transactional && aborting.contains(&producer);
            if batch.producer.is_transactional && !self.shows_uncommitted {
                self.open.entry(producer).or_insert((first.offset, is_skipped));
            }
            if !is_skipped {
                self.records.extend(batch.records.into_iter().filter(|record| record.offset >= position));
            }
        }
        self.to > before
    }

    /// The offset up to which this consumer may read.
    pub(crate) fn limit(&self) -> i64 {
        if self.shows_uncommitted { self.high_watermark } else { self.last_stable_offset }
    }

    /// Checks the offsets of a response that has just advanced the reading.
    pub(crate) fn check_limits(&self) {
        let Self { broker, partition, to, last_stable_offset, high_watermark, .. } = self;
        assert!(
            *to <= self.limit() && last_stable_offset <= high_watermark,
            "broker {broker} serves {partition} up to offset {to}, with the last stable offset {last_stable_offset} \
             and the high watermark {high_watermark}"
        );
    }

    /// Continues at the log start offset. The deleted records may have had the markers of the open transactions.
    pub(crate) fn skip_to(&mut self, log_start: i64) {
        (self.to, self.log_start) = (log_start, log_start);
        self.open.clear();
    }

    fn end_transaction(&mut self, producer: i64, aborts: bool, marker: i64) {
        if let Some((first, was_skipped)) = self.open.remove(&producer)
            && was_skipped != aborts
        {
            let (treatment, outcome) = if aborts { ("shows", "aborts") } else { ("hides", "commits") };
            let Self { broker, partition, .. } = self;
            self.contradiction.get_or_insert(format!(
                "broker {broker} {treatment} offset {first} of {partition}, although the marker at {marker} {outcome} it"
            ));
        }
    }

    /// A marker must outlast the records of its transaction. Otherwise it hangs on a replica that copies this log.
    pub(crate) fn check_all_ended(&self) {
        let Self { broker, partition, .. } = self;
        if let Some((first, _)) = self.open.values().next().filter(|_| self.is_final) {
            panic!("the transaction at offset {first} of {partition} has no marker on broker {broker}");
        }
    }

    /// This holds even after records have been lost.
    pub(crate) fn check_markers(&self) {
        if let Some(contradiction) = self.contradiction.as_ref().filter(|_| self.is_quick_full_read) {
            panic!("{contradiction}");
        }
    }
}
