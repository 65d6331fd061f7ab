//! The rules of the producer against a model of brokers that lose requests, lose responses, refuse, and
//! forget.

use std::collections::{HashSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::FutureExt;
use proptest::prelude::*;
use protocol::ErrorCode;
use protocol::batch::{BatchHeader, RecordData, batches, increment_sequence};
use protocol::compress::Codec;

use super::accumulator::{Accumulator, Addressed, Rules, Taken};
use super::delivery::{Delivery, Written};
use super::lane::{BatchResult, Identity, Pace};
use crate::error::Error;
use crate::partitioner::Partitioner;

const NODE: i32 = 1;
const TIMEOUT: Duration = Duration::from_secs(10);

fn rules(is_idempotent: bool, retries: u32) -> Rules {
    Rules {
        pace: Pace {
            batch_size: 200,
            linger: Duration::from_millis(5),
            in_flight: if is_idempotent { 5 } else { 1 },
            backoff: Duration::from_millis(10),
            backoff_max: Duration::from_millis(40),
            retries,
        },
        delivery_timeout: TIMEOUT,
        max_request_size: 1000,
        max_in_flight: 5,
        is_idempotent,
        partitioner: Partitioner::RoundRobin,
        key_hash: crate::KeyHash::Murmur2,
        ignores_keys: false,
    }
}

/// The log of one partition, with the checks of a broker.
#[derive(Default)]
struct Partition {
    log: Vec<u64>,
    /// The size of the largest batch; 0 for any size.
    limit: usize,
    /// Batches that were too large.
    rejections: usize,
    producer: Option<(i64, i16)>,
    next: i32,
    /// First numbers and offsets of the last batches.
    last: VecDeque<(i32, i64)>,
}

impl Partition {
    fn append(&mut self, batch: &[u8]) -> BatchResult {
        let header = BatchHeader::parse(batch).unwrap();
        protocol::batch::verify_crc(batch).unwrap();
        if self.limit > 0 && batch.len() > self.limit {
            self.rejections += 1;
            return BatchResult::TooLarge(rejection(ErrorCode::MESSAGE_TOO_LARGE));
        }
        if header.has_producer_id() {
            let producer = (header.producer_id, header.producer_epoch);
            if self.producer.is_some_and(|known| known.0 == producer.0 && known.1 > producer.1) {
                return BatchResult::OutOfOrder(rejection(ErrorCode::INVALID_PRODUCER_EPOCH));
            }
            if self.producer != Some(producer) {
                // A broker that knows nothing of the producer takes any number.
                let expected = if self.producer.is_some() { 0 } else { header.base_sequence };
                (self.next, self.last) = (expected, VecDeque::new());
            }
            if let Some((_, offset)) = self.last.iter().find(|(first, _)| *first == header.base_sequence) {
                return BatchResult::Written(Written { base_offset: Some(*offset), append_time: None });
            }
            if header.base_sequence != self.next {
                return BatchResult::OutOfOrder(rejection(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
            }
            self.producer = Some(producer);
            self.next = increment_sequence(self.next, header.records_count);
            self.last.push_back((header.base_sequence, self.log.len() as i64));
            if self.last.len() > 5 {
                self.last.pop_front();
            }
        }
        let offset = self.log.len() as i64;
        for batch in batches(batch) {
            for record in batch.unwrap().records().unwrap() {
                let value = record.unwrap().value.unwrap();
                self.log.push(u64::from_be_bytes(value[..8].try_into().unwrap()));
            }
        }
        BatchResult::Written(Written { base_offset: Some(offset), append_time: None })
    }
}

fn rejection(code: ErrorCode) -> Error {
    Error::missing(code, "the model says so")
}

/// What happens to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Fine,
    /// It does not arrive.
    Lost,
    /// It is written, and the response is lost.
    Unanswered,
    /// The node refuses it for the moment.
    NotLeader,
    /// One of its batches is refused for good.
    Invalid,
}

fn fates() -> impl Strategy<Value = Fate> {
    prop_oneof![
        6 => Just(Fate::Fine),
        1 => Just(Fate::Lost),
        1 => Just(Fate::Unanswered),
        1 => Just(Fate::NotLeader),
        1 => Just(Fate::Invalid),
    ]
}

struct World {
    accumulator: Accumulator,
    partitions: Vec<Partition>,
    on_the_way: VecDeque<Vec<(Taken, Bytes)>>,
    now: Instant,
    ids: i64,
    reserved: usize,
}

impl World {
    fn new(is_idempotent: bool, partitions: usize) -> Self {
        Self::with(rules(is_idempotent, u32::MAX), partitions)
    }

    fn with(rules: Rules, partitions: usize) -> Self {
        let mut accumulator = Accumulator::new(rules);
        accumulator.know("orders", partitions, 1);
        let partitions = (0..partitions).map(|_| Partition::default()).collect();
        Self {
            accumulator,
            partitions,
            on_the_way: VecDeque::new(),
            now: Instant::now(),
            ids: 0,
            reserved: 0,
        }
    }

    fn append(&mut self, record: u64) -> Delivery {
        let value = record.to_be_bytes();
        let data = RecordData { value: Some(&value), ..RecordData::default() };
        self.reserved += super::accumulator::memory_of(&data);
        let addressed = Addressed { topic: "orders", partition: None, timestamp: 0, data };
        self.accumulator.append(&addressed, self.now).unwrap().delivery
    }

    fn send(&mut self) {
        loop {
            let plan = self.accumulator.plan(self.now, |_, _| Some(Some(NODE)));
            for taken in plan.expired {
                self.reserved -= taken.batch.reserved;
                taken.batch.finish(Err(rejection(ErrorCode::REQUEST_TIMED_OUT)), &self.accumulator.failures);
            }
            if plan.needs_identity {
                self.ids += 1;
                self.accumulator.identify(Identity { id: self.ids, epoch: 0 });
                continue;
            }
            let again = plan.again && !plan.requests.is_empty();
            for taken in plan.requests.into_values() {
                let sealed = taken.into_iter().map(|mut taken| {
                    let bytes = taken.batch.seal(Codec::None, None, false);
                    (taken, bytes)
                });
                self.on_the_way.push_back(sealed.collect());
            }
            if !again {
                return;
            }
        }
    }

    fn answer(&mut self, fate: Fate) {
        let Some(request) = self.on_the_way.pop_front() else { return };
        self.accumulator.on_response(NODE);
        for (at, (taken, bytes)) in request.into_iter().enumerate() {
            let partition = &mut self.partitions[taken.partition as usize];
            let batch_result = match fate {
                Fate::Fine => partition.append(&bytes),
                Fate::Invalid if at > 0 => partition.append(&bytes),
                Fate::Invalid => BatchResult::Rejected(rejection(ErrorCode::INVALID_RECORD)),
                Fate::Lost => BatchResult::Again(rejection(ErrorCode::NETWORK_EXCEPTION)),
                Fate::NotLeader => BatchResult::Again(rejection(ErrorCode::NOT_LEADER_OR_FOLLOWER)),
                Fate::Unanswered => {
                    partition.append(&bytes);
                    BatchResult::Again(rejection(ErrorCode::NETWORK_EXCEPTION))
                }
            };
            let batch_result = self.accumulator.explain(&taken, batch_result);
            self.reserved -= self.accumulator.complete_batch(taken, batch_result, self.now);
        }
    }
}

#[derive(Debug, Clone)]
enum Step {
    Append(usize),
    Pass(u64),
    Answer(Fate),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        3 => (1..20usize).prop_map(Step::Append),
        3 => (0..20u64).prop_map(Step::Pass),
        1 => (1000..6000u64).prop_map(Step::Pass),
        4 => fates().prop_map(Step::Answer),
    ];
    proptest::collection::vec(step, 1..120)
}

/// Runs the steps, and then until everything has a result. Returns the records that were acknowledged with
/// their partition and offset.
fn run(world: &mut World, steps: Vec<Step>) -> Vec<(u64, usize, i64)> {
    let mut deliveries = Vec::new();
    let mut next = 0;
    for step in steps {
        match step {
            Step::Append(records) => {
                for _ in 0..records {
                    deliveries.push((next, world.append(next)));
                    next += 1;
                }
            }
            Step::Pass(ms) => world.now += Duration::from_millis(ms),
            Step::Answer(fate) => world.answer(fate),
        }
        world.send();
    }
    for _ in 0..1000 {
        world.now += Duration::from_millis(20);
        world.send();
        world.answer(Fate::Fine);
    }
    assert!(world.accumulator.is_idle(), "everything has a result");
    assert_eq!(world.reserved, 0, "all memory is free");
    assert!(world.accumulator.unfinished().is_empty());
    let results = deliveries.into_iter().map(|(record, delivery)| (record, delivery.now_or_never().unwrap()));
    let written = results.filter_map(|(record, result)| Some((record, result.ok()?)));
    written
        .map(|(record, position)| (record, position.partition as usize, position.offset.unwrap()))
        .collect()
}

/// The halves of later batches must not push a batch without a response out of the five that the broker
/// remembers.
#[test]
fn batch_is_written_once_even_if_its_retry_is_also_lost() {
    use Fate::{Fine, Invalid, Lost, Unanswered};
    use Step::{Answer, Append, Pass};
    let mut steps = vec![Append(19), Pass(1000), Answer(Lost)];
    steps.extend([11, 16, 10, 17, 11].map(Append));
    for (step, fates) in [
        (Pass(1000), &[Fine, Fine, Fine, Invalid, Fine][..]),
        (Append(13), &[Fine, Unanswered, Fine, Fine]),
        (Append(6), &[Fine; 5]),
        (Pass(1000), &[Fine, Fine, Lost]),
    ] {
        steps.push(step);
        steps.extend(fates.iter().copied().map(Answer));
    }
    let mut world = World::new(true, 3);
    world.partitions.iter_mut().for_each(|partition| partition.limit = 151);
    run(&mut world, steps);
    for Partition { log, .. } in &world.partitions {
        assert!(!log.is_empty() && log.is_sorted_by(|a, b| a < b), "{log:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn idempotent_producer_writes_each_record_once_and_in_order_despite_failures(
        steps in steps(),
        partitions in 1..4usize,
        limit in prop_oneof![Just(0), 80..200usize],
        retries in prop_oneof![Just(u32::MAX), 1..3u32],
    ) {
        let mut world = World::with(rules(true, retries), partitions);
        world.partitions.iter_mut().for_each(|partition| partition.limit = limit);
        let acknowledged = run(&mut world, steps);
        for partition in &world.partitions {
            prop_assert!(partition.log.is_sorted(), "{:?}", partition.log);
            let once: HashSet<_> = partition.log.iter().collect();
            prop_assert_eq!(once.len(), partition.log.len(), "{:?}", partition.log);
        }
        for (record, partition, offset) in acknowledged {
            prop_assert_eq!(world.partitions[partition].log.get(offset as usize), Some(&record));
        }
    }

    #[test]
    fn without_idempotence_retries_may_duplicate_but_keep_the_order(steps in steps()) {
        let mut world = World::new(false, 2);
        let acknowledged = run(&mut world, steps);
        for partition in &world.partitions {
            // The first copies are in order, and a copy of a whole batch follows it at once.
            let mut seen = HashSet::new();
            let firsts: Vec<u64> = partition.log.iter().copied().filter(|record| seen.insert(*record)).collect();
            prop_assert!(firsts.is_sorted(), "{firsts:?}");
        }
        for (record, partition, offset) in acknowledged {
            prop_assert_eq!(world.partitions[partition].log.get(offset as usize), Some(&record));
        }
    }
}

proptest! {
    #[test]
    fn oversized_batches_are_split_without_reordering_their_records(
        steps in steps(),
        limit in 80..200usize,
        is_idempotent: bool
    ) {
        let steps = steps.into_iter().map(|step| match step {
            Step::Answer(_) => Step::Answer(Fate::Fine),
            step => step,
        });
        let mut world = World::new(is_idempotent, 2);
        world.partitions.iter_mut().for_each(|partition| partition.limit = limit);
        let acknowledged = run(&mut world, steps.collect());
        for partition in &world.partitions {
            prop_assert!(partition.log.is_sorted(), "{:?}", partition.log);
        }
        let written: usize = world.partitions.iter().map(|partition| partition.log.len()).sum();
        prop_assert_eq!(acknowledged.len(), written);
        for (record, partition, offset) in acknowledged {
            prop_assert_eq!(world.partitions[partition].log.get(offset as usize), Some(&record));
        }
    }
}

#[test]
fn batches_stay_below_the_size_limit_after_message_too_large() {
    let mut world = World::new(true, 1);
    world.partitions[0].limit = 100;
    let rejections = [(); 2].map(|()| {
        (0..8).for_each(|record| drop(world.append(record)));
        while !world.accumulator.is_idle() {
            world.now += Duration::from_millis(5);
            world.send();
            while !world.on_the_way.is_empty() {
                world.answer(Fate::Fine);
            }
        }
        std::mem::take(&mut world.partitions[0].rejections)
    });
    assert_eq!((rejections, world.partitions[0].log.len()), ([3, 0], 16));
}

#[test]
fn batch_is_retried_up_to_the_limit_with_exponential_backoff() {
    for (retries, expected) in [(0, &[5][..]), (4, &[5, 15, 35, 75, 115])] {
        let mut world = World::with(rules(false, retries), 1);
        let (delivery, mut sent_at) = (world.append(7), Vec::new());
        for ms in 1..500 {
            world.now += Duration::from_millis(1);
            world.send();
            sent_at.extend(world.on_the_way.front().map(|_| ms));
            world.answer(Fate::Unanswered);
        }
        assert_eq!(sent_at, expected);
        let error = delivery.now_or_never().unwrap().unwrap_err();
        assert_eq!((error.code(), world.reserved), (Some(ErrorCode::NETWORK_EXCEPTION), 0));
    }
}

#[test]
fn records_with_the_same_key_spread_over_all_partitions_if_keys_are_ignored() {
    let rules = Rules { partitioner: Partitioner::Default, ignores_keys: true, ..rules(false, 0) };
    let mut world = World::with(rules, 4);
    let data = RecordData { key: Some(b"same"), ..RecordData::default() };
    let record = Addressed { topic: "orders", partition: None, timestamp: 0, data };
    let mut send = |_| world.accumulator.append(&record, world.now).unwrap().delivery.position.partition;
    assert_eq!((0..500).map(&mut send).collect::<HashSet<_>>().len(), 4);
}

#[test]
fn batch_is_sent_when_linger_ms_expires_or_it_is_full() {
    let mut world = World::new(false, 1);
    let _first = world.append(0);
    world.send();
    assert!(world.on_the_way.is_empty());
    assert_eq!(world.accumulator.planned(), Some(world.now + Duration::from_millis(5)));
    for record in 1..20 {
        drop(world.append(record));
    }
    world.send();
    assert_eq!(world.on_the_way.len(), 1, "a full batch does not wait");
}
