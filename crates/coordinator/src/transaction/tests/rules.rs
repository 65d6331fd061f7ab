//! The rules for requests, timeouts and expiry, and the records of Apache Kafka.

use protocol::compress::{LOG_RATIO, max_decompressed};

use super::*;

use Outcome::{Abort, Commit};

/// The keys and values in a log of Apache Kafka 4.1.2.
fn records(log: &[u8]) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
    let mut all = Vec::new();
    for batch in protocol::batch::batches(log) {
        let (batch, mut scratch) = (batch.unwrap(), Vec::new());
        for record in
            batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), &mut scratch).unwrap()
        {
            let record = record.unwrap();
            all.push((record.key.unwrap().to_vec(), record.value.map(<[u8]>::to_vec)));
        }
    }
    all
}

/// The same requests at the same times lead to the same bytes.
#[test]
fn transaction_records_match_those_of_apache_kafka_byte_for_byte() {
    const START: i64 = 1_795_258_000_000;
    let mut world = World::new(2);
    let at = |world: &mut World, ms: i64| world.now_ms = START + ms;
    let init = |world: &mut World, id: &str, timeout_ms, fresh_id| {
        world.run(|shard, cx| {
            shard.init(id, Init { timeout_ms, expected: None, fresh_id: Some(fresh_id) }, Token(0), cx);
        });
        world.answer(Token(0)).unwrap()
    };
    at(&mut world, 479_927);
    let mut producer = init(&mut world, "tx-a", 600_000, 1);
    type Transaction<'a> = (&'a [(i64, &'a str, i32)], i64, Outcome, i64);
    let transactions: [Transaction<'_>; 3] = [
        (&[(480_290, "txn", 0), (480_503, "txn", 1)], 480_567, Commit, 480_650),
        (&[(481_312, "txn", 0)], 481_352, Abort, 481_371),
        (&[(481_468, "txn", 0), (482_301, "__consumer_offsets", 2)], 484_025, Commit, 484_026),
    ];
    for (partitions, ended, outcome, completed) in transactions {
        for (added, topic, partition) in partitions {
            at(&mut world, *added);
            let token = world.begin_add("tx-a", producer, 2, &[(topic, *partition)]);
            world.answer(token).unwrap();
        }
        at(&mut world, ended);
        producer = world.end("tx-a", producer, 2, outcome).unwrap();
        at(&mut world, completed);
        world.write_markers();
    }
    at(&mut world, 530_873);
    init(&mut world, "tx-fenced", 30_000, 4);

    let ours: Vec<_> = world
        .log
        .records
        .borrow()
        .iter()
        .map(|entry| (entry.key.to_vec(), entry.value.as_deref().map(<[u8]>::to_vec)))
        .collect();
    assert_eq!(ours, records(include_bytes!("../../../testdata/transaction_state/0.log")));
}

#[test]
fn open_transaction_written_by_apache_kafka_is_loaded_and_times_out() {
    let mut world = World::new(2);
    for (key, value) in records(include_bytes!("../../../testdata/transaction_state/1.log")) {
        world.log.records.borrow_mut().push(Entry { key: key.into(), value: value.map(Into::into) });
    }
    world.now_ms = 1_795_258_484_324;
    world.fail_over(2);
    let open = world.shard.known("tx-open").unwrap();
    assert_eq!((open.producer, open.state), (Producer { id: 2, epoch: 0 }, State::Ongoing));
    assert!(open.has("txn", 1) && !open.has("txn", 0));
    world.sleep(890_000);
    assert_eq!(world.state("tx-open"), State::Ongoing);
    world.sleep(20_000);
    assert_eq!(world.state("tx-open"), State::PrepareAbort, "its time-out of 15 minutes is over");
}

#[test]
fn commit_with_transactions_v1_does_not_bump_the_producer_epoch() {
    let mut world = World::new(0);
    let producer = world.init("a", None).unwrap();
    assert_eq!(producer, Producer { id: 1_001, epoch: 0 });
    assert_eq!(world.end("a", producer, 0, Commit), Err(ErrorCode::INVALID_TXN_STATE));
    world.add("a", producer, 0, 1).unwrap();
    world.add("a", producer, 0, 1).unwrap();
    assert_eq!(world.log.end(), 2, "a known partition needs no record");
    assert_eq!(world.end("a", producer, 0, Commit), Ok(producer));
    assert_eq!(world.end("a", producer, 0, Commit), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(world.end("a", producer, 0, Abort), Err(ErrorCode::INVALID_TXN_STATE));
    assert_eq!(world.add("a", producer, 0, 1), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(world.init("a", None), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    let written = world.write_markers();
    assert_eq!((written[0].producer, written[0].outcome), (producer, Commit));
    assert_eq!(world.state("a"), State::CompleteCommit);
    assert_eq!(world.end("a", producer, 0, Commit), Ok(producer), "a repeated request");
    assert_eq!(world.end("a", producer, 0, Abort), Err(ErrorCode::INVALID_TXN_STATE));
    let other = Producer { epoch: 1, ..producer };
    assert_eq!(world.end("a", other, 0, Commit), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(
        world.add("a", Producer { id: 5, epoch: 0 }, 0, 1),
        Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING)
    );
    assert_eq!(world.add("b", producer, 0, 1), Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
}

/// The table of KIP-890: the state, whether the client repeats its last request or begins a new one, and the
/// result.
#[test]
fn transactions_v2_distinguish_retries_from_new_requests() {
    const FENCED: Result<(), ErrorCode> = Err(ErrorCode::PRODUCER_FENCED);
    const INVALID: Result<(), ErrorCode> = Err(ErrorCode::INVALID_TXN_STATE);
    let table = [
        (None, [FENCED, Ok(()), FENCED, INVALID]),
        (Some(Abort), [Ok(()), Ok(()), FENCED, INVALID]),
        (Some(Commit), [INVALID, Ok(()), Ok(()), INVALID]),
    ];
    for (before, results) in table {
        for ((outcome, is_repeat), expected) in
            [(Abort, true), (Abort, false), (Commit, true), (Commit, false)].into_iter().zip(results)
        {
            let mut world = World::new(2);
            let mut producer = world.init("a", None).unwrap();
            producer = world.init("a", Some(producer)).unwrap();
            if let Some(before) = before {
                world.add("a", producer, 2, 1).unwrap();
                producer = world.end("a", producer, 2, before).unwrap();
                world.write_markers();
            }
            let sent = Producer { epoch: producer.epoch - i16::from(is_repeat), ..producer };
            let result = world.end("a", sent, 2, outcome);
            assert_eq!(result.map(drop), expected, "{before:?} {outcome:?} {is_repeat}");
            if let Ok(next) = result {
                assert_eq!(next.epoch, producer.epoch + i16::from(!is_repeat));
            }
        }
    }
}

#[test]
fn abort_fails_with_concurrent_transactions_until_the_previous_commit_completes() {
    const WAIT: Result<Producer, ErrorCode> = Err(ErrorCode::CONCURRENT_TRANSACTIONS);
    let mut world = World::new(2);
    let first = world.init("a", None).unwrap();
    world.add("a", first, 2, 1).unwrap();
    let next = world.end("a", first, 2, Commit).unwrap();
    assert_eq!(world.end("a", next, 2, Abort), WAIT, "the markers are missing");
    assert_eq!(world.end("a", first, 2, Commit), WAIT, "the response was lost");
    world.write_markers();
    assert_eq!(world.end("a", next, 2, Abort), Ok(Producer { epoch: next.epoch + 1, ..next }));
}

#[test]
fn a_new_producer_fences_the_old_one() {
    for version in [0, 2] {
        let mut world = World::new(version);
        let old = world.init("a", None).unwrap();
        world.add("a", old, version, 1).unwrap();
        assert_eq!(world.init("a", None), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
        assert_eq!(world.end("a", old, 0, Commit), Err(ErrorCode::PRODUCER_FENCED));
        let written = world.write_markers();
        assert_eq!((written[0].producer.epoch, written[0].outcome), (1, Abort));
        assert_eq!(world.init("a", None), Ok(Producer { epoch: 2, ..old }));
        assert_eq!(world.init("a", Some(old)), Err(ErrorCode::PRODUCER_FENCED));
        assert_eq!(world.add("a", old, version, 1), Err(ErrorCode::PRODUCER_FENCED));
    }
}

#[test]
fn producer_can_bump_its_own_epoch_after_an_error() {
    let mut world = World::new(2);
    let first = world.init("a", None).unwrap();
    let second = world.init("a", Some(first)).unwrap();
    assert_eq!(second, Producer { epoch: 1, ..first });
    assert_eq!(world.init("a", Some(first)), Ok(second), "the response was lost");
    let third = world.init("a", None).unwrap();
    assert_eq!(third.epoch, 2);
    assert_eq!(world.init("a", Some(second)), Err(ErrorCode::PRODUCER_FENCED));
}

#[test]
fn producer_is_given_a_new_id_when_its_epochs_are_exhausted() {
    let mut world = World::new(2);
    let mut producer = world.init("a", None).unwrap();
    while producer.epoch < i16::MAX - 1 {
        producer = world.init("a", Some(producer)).unwrap();
    }
    let last = producer;
    world.add("a", last, 2, 1).unwrap();
    let next = world.end("a", last, 2, Commit).unwrap();
    assert_eq!(next, Producer { id: 1_002, epoch: 0 });
    assert_eq!(world.end("a", last, 2, Commit), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(world.add("a", next, 2, 1), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    // The next coordinator knows the new id from the record.
    world.fail_over(world.log.end());
    let written = world.write_markers();
    assert_eq!(written.last().unwrap().producer, Producer { epoch: i16::MAX, ..last });
    assert_eq!(world.end("a", last, 2, Commit), Ok(next), "a repeated request");
    world.add("a", next, 2, 1).unwrap();
    assert_eq!(world.add("a", last, 2, 1), Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING));

    // Without an end in version 2, the next InitProducerId changes the id.
    let mut producer = world.init("b", None).unwrap();
    while producer.epoch < i16::MAX - 1 {
        producer = world.init("b", None).unwrap();
    }
    world.add("b", producer, 0, 1).unwrap();
    assert_eq!(world.init("b", None), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(world.write_markers()[0].producer, Producer { epoch: i16::MAX, ..producer });
    let new = world.init("b", None).unwrap();
    assert!(new.id > producer.id && new.epoch == 0);
}

/// With the highest epoch, the next timeout could not fence the producer, and it would commit half a
/// transaction.
#[test]
fn producer_is_given_a_new_id_after_a_transaction_timeout_in_its_last_epoch() {
    for aborts in [true, false] {
        let mut world = World::new(2);
        let mut last = world.init("a", None).unwrap();
        while last.epoch < i16::MAX - 1 {
            last = world.init("a", None).unwrap();
        }
        world.add("a", last, 2, 1).unwrap();
        world.sleep(70_000);
        world.write_markers();
        let go_on = |world: &mut World| match aborts {
            true => world.end("a", last, 2, Abort),
            false => world.init("a", Some(last)),
        };
        let next = go_on(&mut world).unwrap();
        assert!(next.id > last.id && next.epoch == 0, "{next:?}");
        assert_eq!(go_on(&mut world), Ok(next), "the response was lost");
        world.add("a", next, 2, 1).unwrap();
    }
}

#[test]
fn timed_out_transaction_is_aborted() {
    let mut world = World::new(2);
    assert_eq!(world.shard.next_timer_ms(), None, "an idle shard has no timer");
    let producer = world.init("a", None).unwrap();
    world.add("a", producer, 2, 1).unwrap();
    world.sleep(60_000);
    assert_eq!(world.state("a"), State::Ongoing);
    world.sleep(10_000);
    assert_eq!(world.state("a"), State::PrepareAbort);
    world.write_markers();
    assert_eq!(world.end("a", producer, 2, Commit), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(world.add("a", producer, 2, 1), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(world.init("a", Some(producer)), Ok(Producer { epoch: 1, ..producer }));
}

#[test]
fn unused_transactional_ids_expire() {
    let mut world = World::new(2);
    let producer = world.init("used", None).unwrap();
    world.init("unused", None).unwrap();
    world.sleep(4 * 24 * 3_600_000);
    world.add("used", producer, 2, 1).unwrap();
    world.end("used", producer, 2, Commit).unwrap();
    world.write_markers();
    world.sleep(4 * 24 * 3_600_000);
    assert_eq!(world.shard.known("unused"), Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
    assert_eq!(world.state("used"), State::CompleteCommit);
    world.fail_over(world.log.end());
    assert!(world.shard.known("unused").is_err() && world.shard.known("used").is_ok());
}

#[test]
fn transactional_id_tombstones_are_split_to_fit_the_maximum_batch_size() {
    let mut world = World::new(2);
    world.log.most.set(Some(3));
    for id in 0..20 {
        world.init(&id.to_string(), None).unwrap();
    }
    world.sleep(8 * 24 * 3_600_000);
    assert_eq!((world.shard.all().unwrap().count(), world.log.end()), (0, 40));
}

#[test]
fn state_change_takes_effect_only_once_it_is_committed() {
    let mut world = World::new(2);
    let producer = world.init("a", None).unwrap();
    world.add("a", producer, 2, 1).unwrap();
    world.log.held_at.set(Some(2));
    let ended = world.begin_end("a", producer, 2, Commit);
    assert!(!world.responses.contains_key(&ended) && world.write_markers().is_empty());
    assert_eq!(world.end("a", producer, 2, Abort), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    world.sleep(30_000);
    assert_eq!(world.answer(ended), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    world.commit_log(None);
    assert_eq!(world.write_markers().len(), 1, "the decision stands");
    assert_eq!(world.end("a", producer, 2, Commit), Ok(Producer { epoch: 1, ..producer }));

    // A new coordinator does not act on a decision that it could still lose.
    let next = Producer { epoch: 1, ..producer };
    world.add("a", next, 2, 1).unwrap();
    world.end("a", next, 2, Commit).unwrap();
    world.write_markers();
    let end = world.log.end();
    world.log.held_at.set(Some(end - 2));
    world.fail_over(end - 1);
    assert_eq!(world.init("a", None), Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    assert!(world.write_markers().is_empty());
    world.commit_log(None);
    assert_eq!(world.write_markers().len(), 1);
    assert_eq!(world.state("a"), State::CompleteCommit);
}

/// Otherwise a client would wait for 20 ms after each transaction.
#[test]
fn add_partitions_is_held_until_the_previous_transaction_completes() {
    let mut world = World::new(2);
    let producer = world.init("a", None).unwrap();
    world.add("a", producer, 2, 1).unwrap();
    let next = world.end("a", producer, 2, Commit).unwrap();
    let held = [1, 2].map(|partition| world.begin_add("a", next, 2, &[("t", partition)]));
    assert!(held.iter().all(|token| !world.responses.contains_key(token)));
    world.write_markers();
    assert!(held.iter().all(|token| world.answer(*token) == Ok(next)));
    let open = world.shard.known("a").unwrap();
    assert!(open.state == State::Ongoing && open.has("t", 1) && open.has("t", 2));

    let next = world.end("a", next, 2, Commit).unwrap();
    let held = world.begin_add("a", next, 2, &[("t", 1)]);
    world.fail_over(world.log.end());
    assert_eq!(world.answer(held), Err(ErrorCode::NOT_COORDINATOR));
}

#[test]
fn a_failed_write_changes_nothing() {
    let mut world = World::new(2);
    world.log.fails.set(Some(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(world.init("a", None), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    assert!(world.shard.known("a").is_err());
    world.log.fails.set(None);
    let producer = world.init("a", None).unwrap();
    world.add("a", producer, 2, 1).unwrap();
    world.log.fails.set(Some(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(world.end("a", producer, 2, Commit), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    world.log.fails.set(None);
    assert_eq!(world.end("a", producer, 2, Commit).unwrap().epoch, 1);
    let markers = world.pending_markers.try_recv().unwrap();
    world.log.fails.set(Some(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert!(world.run(|shard, cx| shard.finish(&markers, cx)).is_err(), "the sender tries again");
    world.log.fails.set(None);
    assert_eq!(world.run(|shard, cx| shard.finish(&markers, cx)), Ok(()));
    assert_eq!(world.state("a"), State::CompleteCommit);
    assert_eq!(world.run(|shard, cx| shard.finish(&markers, cx)), Ok(()), "an outdated order");
}

#[test]
fn fenced_producer_on_v2_does_not_learn_the_epoch_of_a_successor_on_v1() {
    let mut world = World::new(2);
    let fenced = world.init("a", None).unwrap();
    let successor = world.init("a", None).unwrap();
    world.add("a", successor, 0, 1).unwrap();
    world.end("a", successor, 0, Abort).unwrap();
    world.write_markers();

    assert_eq!(world.end("a", fenced, 2, Abort), Err(ErrorCode::PRODUCER_FENCED));
}

#[test]
fn replaced_coordinator_gives_a_commit_no_fatal_error() {
    let mut world = World::new(2);
    let producer = world.init("a", None).unwrap();

    // The followers have turned to the new coordinator, which has the open transaction.
    world.commit_log(Some(world.log.end()));
    let commit = world.begin_end("a", producer, 2, Commit);
    world.sleep(60_000);
    assert_eq!(world.answer(commit), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
}
