//! Each check must fail for the wrong behaviour that it is for, and pass for the correct behaviour that is most like it.

mod groups;
mod responses;

use super::batches::{self, Content, Producer};
use super::codec::Codec;
use super::copies::Copies;
use super::reading::Reading;
use super::records::{Expiry, Ledger, Policy, RecordId, TransactionId, TransactionState, Write};
use super::refetch::Refetch;
use super::replicas;
use crate::os::Files;

const NAME: &str = "t-0";
const CONTENT: Content = Content { key: 1, value_bytes: Some(3), timestamp: 0 };
const PRODUCER: Producer = Producer { id: 7, epoch: 0, sequence: 0, is_transactional: false };

fn ledger(policy: Policy) -> Ledger {
    let mut ledger = Ledger::new(Expiry { tombstones_ms: 50, ..Expiry::default() });
    ledger.add_partition(NAME.to_owned(), policy);
    ledger
}

fn send(ledger: &mut Ledger, is_tombstone: bool, transaction: Option<TransactionId>) -> RecordId {
    ledger.send(Write {
        partition: 0,
        content: Content { value_bytes: (!is_tombstone).then_some(3), ..CONTENT },
        producer: (7, 0),
        transaction,
        time_ms: 0,
    })
}

/// A ledger in which each record has been acknowledged at the offset that equals its id. All have the same key.
fn acknowledged(policy: Policy, tombstones: &[bool]) -> Ledger {
    let mut ledger = ledger(policy);
    let ids: Vec<RecordId> =
        tombstones.iter().map(|is_tombstone| send(&mut ledger, *is_tombstone, None)).collect();
    ledger.acknowledge(&ids, 0, 0);
    ledger
}

fn batch(producer: Producer, offset: i64, id: RecordId) -> Vec<u8> {
    let mut batch = batches::encode(producer, Codec::Uncompressed, &[(id, CONTENT)]);
    batch[..8].copy_from_slice(&offset.to_be_bytes());
    batch
}

/// A reading of the whole log up to offset 10, which has found these ids at these offsets.
fn reading(records: &[(i64, RecordId)]) -> Reading {
    let mut reading = Reading::new(NAME.to_owned(), 1, 0);
    reading.add(
        &records.iter().flat_map(|(offset, id)| batch(PRODUCER, *offset, *id)).collect::<Vec<u8>>(),
        Vec::new(),
    );
    (reading.to, reading.is_quick_full_read) = (10, true);
    reading
}

#[test]
#[should_panic(expected = "record 1 is lost: broker 1 skips offset 1")]
fn skipped_record_is_a_loss() {
    acknowledged(Policy::Keep, &[false; 3]).check_reading(&reading(&[(0, 0), (2, 2)]), 0);
}

#[test]
#[should_panic(expected = "record 0 is lost: offset 0 of t-0 now has record 1")]
fn overwritten_record_is_a_loss() {
    let mut ledger = acknowledged(Policy::Keep, &[false]);
    let next = send(&mut ledger, false, None);
    ledger.acknowledge(&[next], 0, 0);
}

#[test]
#[should_panic(expected = "record 0 is doubled")]
fn record_at_two_offsets_is_a_duplicate() {
    acknowledged(Policy::Keep, &[false]).check_reading(&reading(&[(0, 0), (1, 0)]), 0);
}

#[test]
#[should_panic(expected = "records 0 and 1 are reordered")]
fn records_of_one_producer_keep_their_order() {
    let mut ledger = ledger(Policy::Keep);
    let [first, second] = [(); 2].map(|()| send(&mut ledger, false, None));
    ledger.check_reading(&reading(&[(0, second), (1, first)]), 0);
}

fn read_after_retention(now_ms: u64) {
    let mut reading = reading(&[(1, 1)]);
    reading.log_start = 1;
    acknowledged(Policy::Expire { after_ms: 100 }, &[false; 2]).check_reading(&reading, now_ms);
}

#[test]
fn retention_may_remove_an_expired_record() {
    read_after_retention(100);
}

#[test]
#[should_panic(expected = "record 0 is lost")]
fn retention_must_keep_a_record_that_has_not_expired() {
    read_after_retention(99);
}

#[test]
fn compaction_may_remove_all_but_the_last_value_and_a_tombstone_with_its_key() {
    acknowledged(Policy::Compact, &[false, true, false]).check_reading(&reading(&[(2, 2)]), 0);
    acknowledged(Policy::Compact, &[false, true]).check_reading(&reading(&[]), 50);
}

#[test]
#[should_panic(expected = "record 1 is lost")]
fn compaction_must_keep_the_last_value() {
    acknowledged(Policy::Compact, &[false, false]).check_reading(&reading(&[(0, 0)]), 0);
}

#[test]
#[should_panic(expected = "key 1 of t-0 was deleted at offset 1, but broker 1 has its value at offset 0")]
fn deleted_key_must_not_come_back() {
    acknowledged(Policy::Compact, &[false, true]).check_reading(&reading(&[(0, 0)]), 50);
}

#[test]
#[should_panic(expected = "shows record 0 at offset 0 of t-0, which is not committed")]
fn aborted_record_must_not_be_shown() {
    let mut ledger = ledger(Policy::Keep);
    let transaction = ledger.begin_transaction();
    let id = send(&mut ledger, false, Some(transaction));
    ledger.abandon_transaction(transaction);
    ledger.check_reading(&reading(&[(0, id)]), 0);
}

#[test]
#[should_panic(expected = "record 1 is lost")]
fn transaction_without_a_known_outcome_is_still_atomic() {
    let mut ledger = ledger(Policy::Keep);
    let transaction = ledger.begin_transaction();
    let ids = [(); 2].map(|()| send(&mut ledger, false, Some(transaction)));
    ledger.acknowledge(&ids, 0, 0);
    ledger.set_transaction(transaction, TransactionState::Committing);
    ledger.check_reading(&reading(&[(0, 0)]), 0);
}

#[test]
fn compacted_replicas_may_differ_in_obsolete_records() {
    replicas::check_equal(&reading(&[(0, 0), (1, 1)]), &reading(&[(1, 1)]), true);
}

#[test]
#[should_panic(expected = "the replicas of t-0 differ at offset 0")]
fn other_replicas_must_not_differ() {
    replicas::check_equal(&reading(&[(0, 0), (1, 1)]), &reading(&[(1, 1)]), false);
}

#[test]
#[should_panic(expected = "broker 1 has fetched offset 0 of t-0 again")]
fn replica_may_fetch_again_only_from_the_first_batch_that_it_has_lost() {
    let path = "/logs/t-0/00000000000000000000.log";
    let log = |offsets: &[i64]| {
        Files::from([(path.to_owned(), offsets.iter().flat_map(|at| batch(PRODUCER, *at, 0)).collect())])
    };
    let mut refetch = Refetch::default();
    refetch.restart(Some(&log(&[0, 1, 2])), &log(&[0, 2]), &acknowledged(Policy::Keep, &[false; 3]));

    refetch.check_write(1, path, &log(&[1, 2])[path]);
    refetch.check_write(1, path, &log(&[0])[path]);
}

#[test]
#[should_panic(expected = "record 1 is lost")]
fn compaction_must_keep_a_tombstone_until_it_expires() {
    acknowledged(Policy::Compact, &[false, true]).check_reading(&reading(&[]), 49);
}

#[test]
#[should_panic(expected = "broker 1 has changed record 0")]
fn record_must_keep_its_key_and_value() {
    acknowledged(Policy::Keep, &[true]).check_reading(&reading(&[(0, 0)]), 0);
}

#[test]
#[should_panic(expected = "record 0 of t-0 counts as committed, but only the brokers {1} have written it")]
fn only_appends_to_segments_on_different_brokers_count_as_copies() {
    let mut copies = Copies::default();
    for (broker, path) in [(1, "/a/t-0/0.log"), (1, "/b/t-0/0.log"), (2, "/a/t-0/0.log.cleaned")] {
        copies.note_write(broker, 0, path, &batch(PRODUCER, 0, 0));
    }
    copies.check_committed(0, NAME, 2);
}

#[test]
#[should_panic(expected = "broker 1 is in the ISR of t-0, but it ends at offset 1, and not at 2")]
fn member_of_the_isr_must_have_the_committed_records() {
    let mut copies = Copies::default();
    copies.note_write(1, 0, "/a/t-0/0.log", &batch(PRODUCER, 0, 0));
    copies.check_in_sync(1, NAME, 1);
    copies.check_in_sync(1, NAME, 2);
}

#[test]
fn every_codec_decodes_what_it_has_encoded() {
    for codec in Codec::ALL {
        let records = [(4, Content { timestamp: 9, ..CONTENT }), (5, CONTENT)];
        let batch = batches::decode(&batches::encode(PRODUCER, codec, &records)).unwrap();
        let decoded: Vec<_> = batch.records.iter().map(|record| (record.id, record.timestamp)).collect();
        assert_eq!((batch.codec, decoded), (codec, vec![(Some(4), 9), (Some(5), 0)]));
    }
}

#[test]
#[should_panic(expected = "shows record 1 of a deleted topic")]
fn new_topic_may_have_only_those_records_of_its_predecessor_that_can_have_arrived_late() {
    let mut ledger = acknowledged(Policy::Keep, &[false; 2]);
    ledger.doubt(&[0]);
    ledger.add_partition(NAME.to_owned(), Policy::Keep);
    ledger.check_reading(&reading(&[(0, 0), (1, 1)]), 0);
}

#[test]
#[should_panic(expected = "record 0 is lost")]
fn value_that_was_never_committed_supersedes_nothing() {
    let (mut ledger, mut reading) = (acknowledged(Policy::Compact, &[false]), reading(&[]));
    send(&mut ledger, false, None);
    reading.is_final = true;
    ledger.check_reading(&reading, 0);
}

#[test]
#[should_panic(expected = "the transaction at offset 3 of t-0 has no marker")]
fn marker_must_outlast_its_transaction() {
    let mut reading = Reading::new(NAME.to_owned(), 1, 0);
    reading.add(&batch(Producer { is_transactional: true, ..PRODUCER }, 3, 0), Vec::new());
    reading.is_final = true;
    reading.check_all_ended();
}

#[test]
#[should_panic(expected = "the epoch and sequence Some((0, 1)) for producer 7")]
fn producer_state_must_match_the_log_unless_a_marker_has_raised_the_epoch() {
    for state in [(0, 0), (1, -1), (0, 1)] {
        replicas::check_producers(&reading(&[(0, 0)]), &[(7, state)].into(), &ledger(Policy::Keep));
    }
}

#[test]
#[should_panic(expected = "has acknowledged record 0 of t-0 before its sync")]
fn sync_does_not_cover_a_write_that_came_after_its_beginning() {
    let mut copies = Copies::default();
    copies.note_write(1, 5, "/a/t-0/0.log", &batch(PRODUCER, 0, 0));
    copies.note_sync(1, 5, "/a/t-0/0.log");
    copies.check_on_leaders_disk(0, "t-0", 1);
}
