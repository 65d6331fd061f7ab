//! What a `read_committed` consumer gets from one replica, and whether that agrees with the transaction markers.

use std::collections::{BTreeMap, BTreeSet};

use super::batches::{self, Record};

/// The key of a control record that aborts: version 0, type 0.
const ABORT: [u8; 4] = [0; 4];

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
    /// Whether it began at the start of the log, and was too quick to miss a tombstone or a marker.
    pub(crate) is_quick_full_read: bool,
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
            let Some(first) = batch.records.first() else { continue };
            if batch.is_control {
                let aborts = first.key.as_deref() == Some(&ABORT);
                self.end_transaction(producer, aborts, first.offset);
                if aborts {
                    aborting.remove(&producer);
                }
                continue;
            }

            let is_skipped = batch.producer.is_transactional && aborting.contains(&producer);
            if batch.producer.is_transactional {
                self.open.entry(producer).or_insert((first.offset, is_skipped));
            }
            if !is_skipped {
                self.records.extend(batch.records.into_iter().filter(|record| record.offset >= position));
            }
        }
        self.to > before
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

    /// This holds even after records have been lost.
    pub(crate) fn check_markers(&self) {
        if let Some(contradiction) = self.contradiction.as_ref().filter(|_| self.is_quick_full_read) {
            panic!("{contradiction}");
        }
    }
}
