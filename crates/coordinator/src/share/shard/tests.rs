//! The rules of the share coordinator, with a log in memory, and the records of Apache Kafka.

use std::cell::{Cell, RefCell};

use uuid::Uuid;

use super::*;
use crate::runtime::{Now, ShardLog};

/// A log that keeps all records. It can hold the high watermark.
#[derive(Default)]
struct FakeLog {
    records: RefCell<Vec<Entry>>,
    held_at: Cell<Option<i64>>,
    begins_at: Cell<i64>,
}

impl FakeLog {
    fn end(&self) -> i64 {
        self.records.borrow().len() as i64
    }
}

impl ShardLog for FakeLog {
    fn append(&self, _leader_epoch: i32, entries: &[Entry], _now: Now) -> Result<Appended, ErrorCode> {
        let base_offset = self.end();
        self.records.borrow_mut().extend_from_slice(entries);
        let high_watermark = self.held_at.get().unwrap_or(self.end());
        Ok(Appended { base_offset, end_offset: self.end(), high_watermark })
    }

    fn delete_before(&self, offset: i64) {
        assert!(offset > self.begins_at.get());
        self.begins_at.set(offset);
    }
}

struct Topics {
    are_deleted: bool,
}

impl ShareTopics for Topics {
    fn has_partition(&self, _: Uuid, _: i32) -> bool {
        !self.are_deleted
    }

    fn is_topic_deleted(&self, _: Uuid) -> bool {
        self.are_deleted
    }
}

fn delete_all_topics(shard: &mut StateShard) {
    let metadata = Arc::new(Topics { are_deleted: true });
    shard.common = Arc::new(ShareStates { config: shard.common.config.clone(), metadata });
}

struct World {
    shard: StateShard,
    log: FakeLog,
    now_ms: i64,
    tokens: u64,
}

fn shard() -> StateShard {
    let config = ShareStateConfig {
        updates_per_snapshot: 3,
        write_timeout_ms: 5_000,
        partitions: 1,
        codec: Codec::None,
    };
    let metadata = Arc::new(Topics { are_deleted: false });
    StateShard::new(&Arc::new(ShareStates { config, metadata }))
}

fn key(partition: i32) -> ShareKey {
    ShareKey { group: "g".into(), topic: Uuid::from_u128(7), partition }
}

fn batch(first_offset: i64, last_offset: i64, delivery_state: i8, delivery_count: i16) -> StateBatch {
    StateBatch { first_offset, last_offset, delivery_state, delivery_count }
}

fn write(leader_epoch: i32, start_offset: i64, batches: &[StateBatch]) -> StateRequest {
    StateRequest::Write { epochs: (1, leader_epoch), start_offset, finished: -1, batches: batches.to_vec() }
}

const BEGIN: StateRequest = StateRequest::Initialize { state_epoch: 1, start_offset: 0 };

impl World {
    fn new() -> Self {
        Self { shard: shard(), log: FakeLog::default(), now_ms: 0, tokens: 0 }
    }

    fn call(&mut self, call: impl FnOnce(&mut StateShard, &mut Cx<'_>)) -> Vec<(Token, StateResponse)> {
        let mut responses = Vec::new();
        let now = Now { monotonic_ms: self.now_ms, wall_ms: self.now_ms };
        call(&mut self.shard, &mut Cx { now, leader_epoch: 0, log: &self.log, responses: &mut responses });
        responses
    }

    /// The response to a request. `None` if it is not there yet.
    fn send(&mut self, key: &ShareKey, request: &StateRequest) -> Option<Result<PartitionState, ErrorCode>> {
        self.tokens += 1;
        let token = Token(self.tokens);
        self.call(|shard, cx| shard.handle(key, request, token, cx))
            .pop()
            .map(|(_, StateResponse(response))| response)
    }

    fn state(&mut self, key: &ShareKey) -> PartitionState {
        self.send(key, &StateRequest::Summary).unwrap().unwrap()
    }

    /// Another broker reads the log.
    fn fail_over(&mut self) {
        self.shard = shard();
        let begin = self.log.begins_at.get();
        for (offset, Entry { key, value }) in
            self.log.records.borrow().iter().enumerate().skip(begin as usize)
        {
            let record =
                StoredRecord { key, value: value.as_deref(), offset: offset as i64, producer_id: None };
            self.shard.replay(record).unwrap();
        }
        let end = self.log.end();
        self.call(|shard, cx| shard.loaded(end, end, cx));
    }
}

#[test]
fn state_is_restored_from_snapshots_and_updates() {
    let (mut world, key) = (World::new(), key(0));
    assert_eq!(world.send(&key, &write(0, 0, &[])), Some(Err(ErrorCode::INVALID_REQUEST)));
    world.send(&key, &BEGIN).unwrap().unwrap();
    for count in 1..=6 {
        let (first, last) = (10 * i64::from(count), 10 * i64::from(count) + 4);
        world.send(&key, &write(2, -1, &[batch(first, last, 2, 1)])).unwrap().unwrap();
    }
    world.send(&key, &write(2, 32, &[batch(40, 41, 0, 2)])).unwrap().unwrap();
    let state = world.state(&key);
    assert_eq!((state.start_offset, state.leader_epoch, state.batches[0]), (35, 2, batch(40, 41, 0, 2)));
    assert_eq!(state.batches[1], batch(42, 44, 2, 1));
    let snapshots = world.log.records.borrow().iter().filter(|record| record.key[1] == 0).count();
    assert_eq!(snapshots, 2);
    world.fail_over();
    assert_eq!(world.state(&key), state);
    world.send(&key, &StateRequest::Delete).unwrap().unwrap();
    assert_eq!(world.state(&key).start_offset, -1);
}

#[test]
fn delivery_complete_count_stays_correct_after_reordered_writes_and_a_failover() {
    let (mut world, key) = (World::new(), key(0));
    let begun = StateRequest::Initialize { state_epoch: 1, start_offset: -1 };
    world.send(&key, &begun).unwrap().unwrap();
    assert_eq!(world.state(&key).finished, -1);
    let write_request = |start_offset, finished, batches: &[StateBatch]| StateRequest::Write {
        epochs: (1, 0),
        start_offset,
        finished,
        batches: batches.to_vec(),
    };
    let seen = |world: &mut World| {
        let state = world.state(&key);
        (state.start_offset, state.finished)
    };
    world.send(&key, &write_request(10, 0, &[])).unwrap().unwrap();
    assert_eq!(seen(&mut world), (10, 0));
    // The leader knows of a marker at 25, for which there is no batch.
    world.send(&key, &write_request(10, 6, &[batch(20, 24, 2, 1)])).unwrap().unwrap();
    assert_eq!(seen(&mut world), (10, 6));
    // The start offset moves past records that were already counted.
    world.send(&key, &write_request(10, 16, &[batch(10, 19, 2, 1)])).unwrap().unwrap();
    assert_eq!(seen(&mut world), (25, 1));
    // A request that arrives out of order changes nothing.
    world.send(&key, &write_request(10, 6, &[])).unwrap().unwrap();
    assert_eq!(seen(&mut world), (25, 1));
    // A leader before Kafka 4.2 does not send the count.
    world.send(&key, &write_request(26, -1, &[batch(30, 31, 4, 1)])).unwrap().unwrap();
    assert_eq!(seen(&mut world), (26, 2));
    world.fail_over();
    assert_eq!(seen(&mut world), (26, 2));
}

#[test]
fn stale_leader_and_state_epochs_are_fenced() {
    let (mut world, key) = (World::new(), key(0));
    world.send(&key, &BEGIN).unwrap().unwrap();
    let read = |leader_epoch| StateRequest::Read { leader_epoch };
    world.send(&key, &read(5)).unwrap().unwrap();
    assert_eq!(world.send(&key, &read(4)), Some(Err(ErrorCode::FENCED_LEADER_EPOCH)));
    assert_eq!(world.send(&key, &write(4, 0, &[])), Some(Err(ErrorCode::FENCED_LEADER_EPOCH)));
    let next = StateRequest::Initialize { state_epoch: 2, start_offset: 9 };
    world.send(&key, &next).unwrap().unwrap();
    assert_eq!(world.send(&key, &write(5, 0, &[])), Some(Err(ErrorCode::FENCED_STATE_EPOCH)));
    assert_eq!(world.send(&key, &BEGIN), Some(Err(ErrorCode::FENCED_STATE_EPOCH)));
    assert_eq!(world.send(&key, &read(5)).unwrap().unwrap().start_offset, 9);
}

#[test]
fn repeated_initialization_without_a_start_offset_changes_nothing() {
    let (mut world, key) = (World::new(), key(0));
    let begin = |state_epoch| StateRequest::Initialize { state_epoch, start_offset: -1 };
    world.send(&key, &begin(1)).unwrap().unwrap();
    world.send(&key, &write(0, 2, &[batch(3, 3, 2, 1)])).unwrap().unwrap();
    let state = world.state(&key);
    assert_eq!(state.start_offset, 2);
    for state_epoch in [1, 2] {
        world.send(&key, &begin(state_epoch)).unwrap().unwrap();
        assert_eq!(world.state(&key), state);
    }
    world.send(&key, &StateRequest::Delete).unwrap().unwrap();
    world.send(&key, &begin(3)).unwrap().unwrap();
    assert_eq!((world.state(&key).state_epoch, world.state(&key).start_offset), (3, -1));
}

#[test]
fn responses_wait_for_the_high_watermark() {
    let (mut world, key) = (World::new(), key(0));
    world.log.held_at.set(Some(0));
    assert_eq!(world.send(&key, &BEGIN), None);
    assert_eq!(world.send(&key, &StateRequest::Read { leader_epoch: 0 }), None);
    assert_eq!(world.call(|shard, cx| shard.advance_to(1, cx)).len(), 2);
    assert_eq!(world.send(&key, &write(0, 1, &[])), None);
    world.now_ms += 5_000;
    let late = world.call(|shard, cx| shard.advance_to(1, cx));
    assert_eq!(late[0].1, StateResponse(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)));
}

#[test]
fn log_is_pruned_without_losing_state() {
    let mut world = World::new();
    world.send(&key(1), &BEGIN).unwrap().unwrap();
    world.send(&key(0), &BEGIN).unwrap().unwrap();
    for offset in 0..30_000 {
        world.send(&key(0), &write(0, offset, &[batch(offset, offset, 2, 1)])).unwrap().unwrap();
    }
    assert!(world.log.end() - world.log.begins_at.get() <= SPARE_RECORDS + 10);
    let states = [key(0), key(1)].map(|key| world.state(&key));
    world.fail_over();
    assert_eq!([key(0), key(1)].map(|key| world.state(&key)), states);
}

#[test]
fn snapshot_is_not_pruned_until_its_replacement_is_committed() {
    let mut world = World::new();
    world.send(&key(1), &BEGIN).unwrap().unwrap();
    world.send(&key(0), &BEGIN).unwrap().unwrap();
    while world.log.end() < SPARE_RECORDS {
        world.send(&key(0), &write(0, 0, &[])).unwrap().unwrap();
    }
    world.log.held_at.set(Some(SPARE_RECORDS));
    for _ in 0..10 {
        assert_eq!(world.send(&key(0), &write(0, 0, &[])), None);
    }
    // Another leader did not get these records.
    world.log.records.borrow_mut().truncate(SPARE_RECORDS as usize);
    world.fail_over();
    assert_eq!(world.state(&key(1)).start_offset, 0);
}

/// The `__share_group_state` of Apache Kafka 4.1.2.
#[test]
fn loads_states_written_by_apache_kafka() {
    let log = include_bytes!("../../../testdata/share_group_state/1.log");
    let mut shard = shard();
    let mut offset = 0;
    for batch in protocol::batch::batches(log) {
        for record in batch.unwrap().records().unwrap() {
            let record = record.unwrap();
            let (key, value) = (record.key.unwrap(), record.value);
            let decoded = ShareStateRecord::decode(key, value).unwrap().unwrap();
            let (same_key, same_value) = decoded.encode().unwrap();
            assert_eq!((&same_key[..], same_value.as_deref()), (key, value));
            shard.replay(StoredRecord { key, value, offset, producer_id: None }).unwrap();
            offset += 1;
        }
    }
    let entries: Vec<_> = shard.entries.into_iter().collect();
    let [(key, entry)] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!(key.coordinator_key(), "g-share:EzeCT5tKRzCwhIGGmBQ7Xg:0");
    assert_eq!((entry.state.start_offset, entry.state.state_epoch), (11, 1));
    assert_eq!(entry.state.batches, []);
}

#[test]
fn a_new_coordinator_drops_the_states_of_deleted_topics() {
    let mut world = World::new();
    world.send(&key(0), &BEGIN).unwrap().unwrap();
    world.fail_over();
    world.call(|shard, cx| shard.drop_deleted_topics(cx).unwrap());
    assert_eq!(world.shard.entries.len(), 1, "no topic is deleted");
    world.fail_over();
    delete_all_topics(&mut world.shard);
    world.call(|shard, cx| shard.drop_deleted_topics(cx).unwrap());
    world.fail_over();
    assert!(world.shard.entries.is_empty() && world.shard.by_topic.is_empty());
}

#[test]
fn topic_deletion_does_not_scan_the_share_states_of_other_topics() {
    let mut world = World::new();
    world.call(|shard, cx| shard.drop_deleted_topics(cx).unwrap());
    let other = ShareKey { topic: Uuid::from_u128(4711), ..key(0) };
    for key in [&key(0), &key(1), &other] {
        world.send(key, &BEGIN).unwrap().unwrap();
    }
    // All topics are deleted, so every state that the shard visits is removed.
    delete_all_topics(&mut world.shard);
    world.shard.record_deleted(&DeletedTopics { names: Vec::new(), ids: vec![key(0).topic] });
    world.call(|shard, cx| shard.drop_deleted_topics(cx).unwrap());
    assert!(world.shard.entries.keys().eq([&other]));
}

#[test]
fn delayed_initialization_does_not_undo_the_progress_of_its_epoch() {
    let (mut world, key) = (World::new(), key(0));
    let begin = |state_epoch, start_offset| StateRequest::Initialize { state_epoch, start_offset };
    let mut start_after = |requests: &[StateRequest]| {
        for request in requests {
            world.send(&key, request).unwrap().unwrap();
        }
        world.fail_over();
        world.state(&key).start_offset
    };

    assert_eq!(start_after(&[begin(1, 0), begin(1, 2)]), 2, "Kafka 4.4 alters offsets twice in one epoch");
    for offset in 3..10 {
        assert_eq!(start_after(&[write(0, offset, &[]), begin(1, 2)]), offset);
    }
    assert_eq!(start_after(&[begin(2, 1), begin(2, 0)]), 0);
}
