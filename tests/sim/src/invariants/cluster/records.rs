//! The ledger of all records that clients have sent. Every acknowledgement and every read is checked against it.

use std::collections::{BTreeMap, BTreeSet};

use super::batches;
use super::reading::Reading;

pub(crate) type RecordId = usize;
pub(crate) type TransactionId = usize;

/// Which records a topic may remove by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Policy {
    Keep,
    Expire { after_ms: u64 },
    Compact,
}

/// What the clients know of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionState {
    Open,
    /// The commit was requested. The response tells the outcome, or else the first consumer that gets to the records.
    Committing,
    Committed,
    Aborted,
}

/// A record as its producer has sent it.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    /// In the order of [`Ledger::add_partition`].
    pub(crate) partition: usize,
    pub(crate) key: u64,
    /// The size of the value. `None` for a tombstone.
    pub(crate) value_bytes: Option<usize>,
    /// The producer id and epoch.
    pub(crate) producer: (i64, i16),
    pub(crate) transaction: Option<TransactionId>,
    pub(crate) time_ms: u64,
}

struct Partition {
    name: String,
    policy: Policy,
    written: u64,
    /// The records whose offsets are known, from an acknowledgement or from a consumer.
    by_offset: BTreeMap<i64, RecordId>,
    by_key: BTreeMap<u64, Vec<RecordId>>,
    /// The offsets of each producer's records, in the order of sending.
    by_producer: BTreeMap<(i64, i16), BTreeMap<RecordId, i64>>,
    /// The operator has asked for the removal of the records below this offset.
    deletable_below: i64,
}

#[derive(Default)]
pub(crate) struct Ledger {
    partitions: Vec<Partition>,
    /// Each record, with its offset once that is known.
    writes: Vec<(Write, Option<i64>)>,
    transactions: Vec<TransactionState>,
    producers: BTreeSet<(i64, i16)>,
    acknowledged: u64,
    max_clock_error_ms: u64,
    delete_retention_ms: u64,
    allows_losses: bool,
}

impl Ledger {
    pub(crate) fn new(max_clock_error_ms: u64, delete_retention_ms: u64) -> Self {
        Self { max_clock_error_ms, delete_retention_ms, ..Self::default() }
    }

    pub(crate) fn add_partition(&mut self, name: String, policy: Policy) {
        let (by_offset, by_key, by_producer) = Default::default();
        self.partitions.push(Partition {
            name,
            policy,
            written: 0,
            by_offset,
            by_key,
            by_producer,
            deletable_below: 0,
        });
    }

    fn find(&self, name: &str) -> Option<&Partition> {
        self.partitions.iter().find(|partition| partition.name == name)
    }

    pub(crate) fn is_compacted(&self, name: &str) -> bool {
        self.find(name).is_some_and(|partition| partition.policy == Policy::Compact)
    }

    /// The records below this offset are known to be committed.
    pub(crate) fn committed_end(&self, name: &str) -> i64 {
        self.find(name)
            .and_then(|partition| partition.by_offset.last_key_value())
            .map_or(0, |(offset, _)| offset + 1)
    }

    pub(crate) fn written_count(&self, partition: usize) -> u64 {
        self.partitions[partition].written
    }

    pub(crate) fn acknowledged_count(&self) -> u64 {
        self.acknowledged
    }

    /// All replicas lose power without having synced every write. From now on, the ledger cannot say what they must have.
    pub(crate) fn allow_losses(&mut self) {
        self.allows_losses = true;
    }

    pub(crate) fn is_lossless(&self) -> bool {
        !self.allows_losses
    }

    pub(crate) fn allow_deletion(&mut self, partition: usize, below: i64) {
        let partition = &mut self.partitions[partition];
        partition.deletable_below = partition.deletable_below.max(below);
    }

    /// Whether the operator has asked for the removal of an acknowledged record.
    pub(crate) fn is_deletable(&self, id: RecordId) -> bool {
        let (write, offset) = &self.writes[id];
        offset.is_some_and(|offset| offset < self.partitions[write.partition].deletable_below)
    }

    pub(crate) fn check_new_producer(&mut self, id: i64, epoch: i16) {
        let is_new = self.producers.insert((id, epoch));
        assert!(is_new || self.allows_losses, "two producers have the id {id} and the epoch {epoch}");
    }

    /// Whether a partition may have removed the batches of a producer, and so may refuse its next ones.
    pub(crate) fn may_forget_producers(&self, partition: usize) -> bool {
        let Partition { policy, deletable_below, .. } = &self.partitions[partition];
        self.allows_losses || *policy != Policy::Keep || *deletable_below > 0
    }

    pub(crate) fn begin_transaction(&mut self) -> TransactionId {
        self.transactions.push(TransactionState::Open);
        self.transactions.len() - 1
    }

    pub(crate) fn transaction(&self, transaction: Option<TransactionId>) -> TransactionState {
        transaction.map_or(TransactionState::Committed, |transaction| self.transactions[transaction])
    }

    pub(crate) fn set_transaction(&mut self, transaction: TransactionId, state: TransactionState) {
        use TransactionState::{Aborted, Committed, Committing, Open};

        let before = std::mem::replace(&mut self.transactions[transaction], state);
        let is_possible = before == state
            || matches!((before, state), (Open, Committing | Aborted) | (Committing, Committed | Aborted));
        assert!(
            is_possible || self.allows_losses,
            "transaction {transaction} was {before:?}, and is now {state:?}"
        );
    }

    /// The producer will never ask for a commit, unless it has done so already.
    pub(crate) fn abandon_transaction(&mut self, transaction: TransactionId) {
        if self.transactions[transaction] == TransactionState::Open {
            self.transactions[transaction] = TransactionState::Aborted;
        }
    }

    /// A consumer has seen a part of a transaction. Returns false if the transaction cannot have been committed.
    pub(crate) fn observe_commit(&mut self, transaction: Option<TransactionId>) -> bool {
        if self.transaction(transaction) == TransactionState::Committing {
            self.transactions[transaction.unwrap()] = TransactionState::Committed;
        }
        self.transaction(transaction) == TransactionState::Committed
    }

    pub(crate) fn send(&mut self, write: Write) -> RecordId {
        let partition = &mut self.partitions[write.partition];
        partition.written += 1;
        partition.by_key.entry(write.key).or_default().push(self.writes.len());
        self.writes.push((write, None));
        self.writes.len() - 1
    }

    pub(crate) fn acknowledge(&mut self, records: &[RecordId], base_offset: i64, now_ms: u64) {
        self.acknowledged += records.len() as u64;
        if !self.allows_losses {
            records.iter().zip(base_offset..).for_each(|(id, offset)| self.place(*id, offset, now_ms));
        }
    }

    /// Notes that a record is committed at an offset.
    fn place(&mut self, id: RecordId, offset: i64, now_ms: u64) {
        let (write, known) = self.writes[id].clone();
        let partition = &mut self.partitions[write.partition];
        let earlier = partition.by_offset.insert(offset, id).unwrap_or(id);
        assert!(
            earlier == id,
            "record {earlier} is lost: offset {offset} of {} now has record {id}",
            partition.name
        );

        // A broker forgets a producer with its last record, and cannot recognize a retry then.
        let name = &self.partitions[write.partition].name;
        if let Some(known) = known {
            let is_excused = known == offset || self.may_be_deleted(id, known.min(offset), now_ms);
            return assert!(
                is_excused,
                "record {id} is doubled: it is at the offsets {known} and {offset} of {name}"
            );
        }

        let own = self.partitions[write.partition].by_producer.get(&write.producer);
        let before = own.and_then(|own| own.range(..id).next_back()).filter(|(_, at)| **at > offset);
        let after = own.and_then(|own| own.range(id..).next()).filter(|(_, at)| **at < offset);
        if let Some((&other, &at)) = before.or(after) {
            let is_excused =
                self.may_be_deleted(other, at, now_ms) || self.may_be_deleted(id, offset, now_ms);
            assert!(
                is_excused,
                "records {id} and {other} are reordered: they are at the offsets {offset} and {at} of {name}"
            );
        }

        self.partitions[write.partition].by_producer.entry(write.producer).or_default().insert(id, offset);
        self.writes[id].1 = Some(offset);
    }

    fn may_be_deleted(&self, id: RecordId, offset: i64, now_ms: u64) -> bool {
        let (write, _) = &self.writes[id];
        let partition = &self.partitions[write.partition];
        let has_expired = |after_ms| write.time_ms + after_ms <= now_ms + self.max_clock_error_ms;
        offset < partition.deletable_below
            || matches!(partition.policy, Policy::Expire { after_ms } if has_expired(after_ms))
    }

    /// Whether a record with the same key may come after this one.
    fn may_be_superseded(&self, id: RecordId, offset: i64) -> bool {
        let (write, _) = &self.writes[id];
        let same_key =
            self.partitions[write.partition].by_key[&write.key].iter().map(|other| &self.writes[*other]);
        let mut possible =
            same_key.filter(|(other, _)| self.transaction(other.transaction) != TransactionState::Aborted);
        possible.any(|(_, at)| at.is_none_or(|at| at > offset))
    }

    /// Checks that a reading has only committed records, and all that it must have. Internal topics are not checked.
    pub(crate) fn check_reading(&mut self, reading: &Reading, now_ms: u64) {
        let Reading { partition: name, broker, .. } = reading;
        let Some(partition) = self.partitions.iter().position(|partition| partition.name == *name) else {
            return;
        };

        for record in &reading.records {
            let offset = record.offset;
            let sent = record
                .id
                .filter(|id| self.writes.get(*id).is_some_and(|(write, _)| write.partition == partition));
            let Some(id) = sent else {
                panic!("broker {broker} serves a record in {name} that nobody has sent: {record:?}")
            };
            let Write { key, value_bytes, .. } = self.writes[id].0;
            let is_unchanged =
                (&record.key, &record.value) == (&Some(batches::key(key)), &value_bytes.map(batches::value));
            assert!(is_unchanged, "broker {broker} has changed record {id} of {name}: {record:?}");

            if !self.allows_losses {
                self.place(id, offset, now_ms);
                let is_committed = self.observe_commit(self.writes[id].0.transaction);
                assert!(
                    is_committed,
                    "broker {broker} shows record {id} at offset {offset} of {name}, which is not committed"
                );
            }
        }

        if !self.allows_losses {
            let seen: BTreeSet<i64> = reading.records.iter().map(|record| record.offset).collect();
            let known = self.partitions[partition].by_offset.range(reading.from..reading.to);
            let missing: Vec<_> = known
                .filter(|(offset, _)| !seen.contains(offset))
                .map(|(offset, id)| (*id, *offset))
                .collect();
            missing.into_iter().for_each(|(id, offset)| self.check_missing(reading, id, offset, now_ms));
        }
    }

    fn check_missing(&mut self, reading: &Reading, id: RecordId, offset: i64, now_ms: u64) {
        let (Reading { partition: name, broker, .. }, write) = (reading, self.writes[id].0.clone());
        let is_compacted = self.partitions[write.partition].policy == Policy::Compact;
        let state = self.transaction(write.transaction);

        // If a consumer skips one record of a transaction whose outcome is unknown, it must skip all.
        if state != TransactionState::Committed {
            let may_be_removed = is_compacted || offset < reading.log_start;
            if state == TransactionState::Committing && !may_be_removed {
                self.set_transaction(write.transaction.unwrap(), TransactionState::Aborted);
            }
            return;
        }
        if (offset < reading.log_start && self.may_be_deleted(id, offset, now_ms))
            || (is_compacted && self.may_be_superseded(id, offset))
        {
            return;
        }

        // One broker sets the time at which a tombstone expires, and another may remove it.
        let has_expired = write.time_ms + self.delete_retention_ms <= now_ms + 2 * self.max_clock_error_ms;
        assert!(
            is_compacted && write.value_bytes.is_none() && has_expired,
            "record {id} is lost: broker {broker} skips offset {offset} of {name}"
        );

        let key = batches::key(write.key);
        let last = reading.records.iter().rfind(|record| record.key.as_ref() == Some(&key));
        if let Some(value) = last.filter(|last| reading.is_quick_full_read && last.value.is_some()) {
            panic!(
                "key {} of {name} was deleted at offset {offset}, but broker {broker} has its value at offset {}",
                write.key, value.offset
            );
        }
    }

    /// Checks a reading of a replica that has caught up.
    pub(crate) fn check_end(&self, reading: &Reading) {
        let (Reading { partition: name, broker, to, .. }, end) =
            (reading, self.committed_end(&reading.partition));
        assert!(
            self.allows_losses || *to >= end,
            "records are lost: {name} ends at {to} on broker {broker}, and not at {end}"
        );
    }
}
