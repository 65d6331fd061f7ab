//! Tests of the shard with a log in memory: Kafka's records, the rules of both versions, random histories
//! with crashes, and a disk that is slow.

mod histories;
mod markers;
mod rules;
mod slow_disk;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI16, AtomicU64};

use protocol::ErrorCode;
use tokio::sync::mpsc;

use super::shard::{Cx, TransactionResponse, TransactionShard};
use super::state::{End, Init, Outcome, Partitions, Producer, State, TransactionVersion};
use super::{Adding, PendingMarkers, TransactionConfig, Transactions};
use crate::runtime::{Appended, Entry, Now, Shard, ShardLog, StoredRecord, Token};

const CONFIG: TransactionConfig = TransactionConfig {
    max_timeout_ms: 900_000,
    abort_interval_ms: 10_000,
    expiry_interval_ms: 3_600_000,
    id_expiration_ms: 7 * 24 * 3_600_000,
    write_timeout_ms: 30_000,
    partitions: 1,
};

/// A log that keeps all records. It can fail, or hold the high watermark.
#[derive(Default)]
struct FakeLog {
    records: RefCell<Vec<Entry>>,
    held_at: Cell<Option<i64>>,
    fails: Cell<Option<ErrorCode>>,
    /// The number of records that fit into a batch.
    most: Cell<Option<usize>>,
}

impl FakeLog {
    fn end(&self) -> i64 {
        self.records.borrow().len() as i64
    }

    fn high_watermark(&self) -> i64 {
        self.held_at.get().unwrap_or(self.end())
    }
}

impl ShardLog for FakeLog {
    fn append(&self, _leader_epoch: i32, entries: &[Entry], _now: Now) -> Result<Appended, ErrorCode> {
        if let Some(error) = self.fails.get() {
            return Err(error);
        }
        if self.most.get().is_some_and(|most| entries.len() > most) {
            return Err(ErrorCode::MESSAGE_TOO_LARGE);
        }
        let base_offset = self.end();
        self.records.borrow_mut().extend_from_slice(entries);
        Ok(Appended { base_offset, end_offset: self.end(), high_watermark: self.high_watermark() })
    }
}

/// A coordinator of one partition, with its clock. Both clocks show the same time.
struct World {
    common: Arc<Transactions>,
    shard: TransactionShard,
    log: FakeLog,
    pending_markers: mpsc::UnboundedReceiver<PendingMarkers>,
    leader_epoch: i32,
    now_ms: i64,
    responses: HashMap<Token, TransactionResponse>,
    tokens: u64,
    next_producer_id: i64,
}

impl World {
    fn new(version: i16) -> Self {
        let (pending_markers, receiver) = mpsc::unbounded_channel();
        let common = Arc::new(Transactions {
            dev_clock: std::sync::OnceLock::new(),
            survivors: std::sync::OnceLock::new(),
            on_loaded_id: std::sync::OnceLock::new(),
            config: CONFIG,
            version: AtomicI16::new(version),
            markers_counter: AtomicU64::new(0),
            pending_markers,
        });
        let mut world = Self {
            shard: TransactionShard::new(&common),
            common,
            log: FakeLog::default(),
            pending_markers: receiver,
            leader_epoch: 0,
            now_ms: 1_000,
            responses: HashMap::new(),
            tokens: 0,
            next_producer_id: 1_000,
        };
        world.load();
        world
    }

    /// Simulates a failover in which only the first `surviving_end` records of the log survive.
    fn fail_over(&mut self, surviving_end: i64) {
        self.log.records.borrow_mut().truncate(usize::try_from(surviving_end).unwrap());
        let mut responses = Vec::new();
        let dead = std::mem::replace(&mut self.shard, TransactionShard::new(&self.common));
        dead.unload(ErrorCode::NOT_COORDINATOR, &mut responses);
        self.responses.extend(responses);
        self.leader_epoch += 1;
        self.load();
    }

    fn load(&mut self) {
        for (offset, entry) in (0..).zip(self.log.records.borrow().iter()) {
            let record =
                StoredRecord { key: &entry.key, value: entry.value.as_deref(), offset, producer_id: None };
            self.shard.replay(record).unwrap();
        }
        let (end, high_watermark) = (self.log.end(), self.log.high_watermark());
        self.run(|shard, cx| shard.loaded(end, high_watermark, cx));
    }

    fn run<R>(&mut self, call: impl FnOnce(&mut TransactionShard, &mut Cx<'_>) -> R) -> R {
        let now = Now { monotonic_ms: self.now_ms, wall_ms: self.now_ms };
        let mut responses = Vec::new();
        let mut cx = Cx { now, leader_epoch: self.leader_epoch, log: &self.log, responses: &mut responses };
        let result = call(&mut self.shard, &mut cx);
        self.shard.advance_to(self.log.high_watermark(), &mut cx);
        self.responses.extend(responses);
        result
    }

    /// Lets time pass. Timers fire at the end of it.
    fn sleep(&mut self, ms: i64) {
        self.now_ms += ms;
        self.run(|_, _| ());
    }

    fn commit_log(&mut self, up_to: Option<i64>) {
        self.log.held_at.set(up_to);
        self.run(|_, _| ());
    }

    fn fresh_id(&mut self) -> i64 {
        self.next_producer_id += 1;
        self.next_producer_id
    }

    /// Sends a request. If it needs a new producer id, sends it again with one.
    fn send(&mut self, request: impl Fn(&mut TransactionShard, Option<i64>, Token, &mut Cx<'_>)) -> Token {
        let mut fresh_id = None;
        loop {
            self.tokens += 1;
            let token = Token(self.tokens);
            self.run(|shard, cx| request(shard, fresh_id, token, cx));
            if self.responses.get(&token) != Some(&TransactionResponse::NeedsProducerId) {
                return token;
            }
            fresh_id = Some(self.fresh_id());
        }
    }

    fn begin_init(&mut self, id: &str, expected: Option<Producer>) -> Token {
        self.send(|shard, fresh_id, token, cx| {
            shard.init(id, Init { timeout_ms: 60_000, expected, fresh_id }, token, cx);
        })
    }

    fn begin_add(&mut self, id: &str, producer: Producer, version: i16, partitions: &[(&str, i32)]) -> Token {
        let partitions = set(partitions);
        self.send(|shard, _, token, cx| {
            let by = Adding { producer, version: TransactionVersion(version), may_wait: true };
            shard.add(id, by, &partitions, token, cx);
        })
    }

    fn begin_end(&mut self, id: &str, producer: Producer, version: i16, outcome: Outcome) -> Token {
        self.send(|shard, fresh_id, token, cx| {
            let version = TransactionVersion(version);
            shard.end(id, End { producer, outcome, version, fresh_id }, token, cx);
        })
    }

    fn answer(&self, token: Token) -> Result<Producer, ErrorCode> {
        match self.responses[&token] {
            TransactionResponse::Done(producer) => Ok(producer),
            TransactionResponse::Rejected(error) => Err(error),
            TransactionResponse::NeedsProducerId => panic!("it was asked again"),
        }
    }

    fn init(&mut self, id: &str, expected: Option<Producer>) -> Result<Producer, ErrorCode> {
        let token = self.begin_init(id, expected);
        self.answer(token)
    }

    fn add(
        &mut self,
        id: &str,
        producer: Producer,
        version: i16,
        partition: i32,
    ) -> Result<Producer, ErrorCode> {
        let token = self.begin_add(id, producer, version, &[("t", partition)]);
        if !self.responses.contains_key(&token) {
            self.sleep(100);
        }
        self.answer(token)
    }

    fn end(
        &mut self,
        id: &str,
        producer: Producer,
        version: i16,
        outcome: Outcome,
    ) -> Result<Producer, ErrorCode> {
        let token = self.begin_end(id, producer, version, outcome);
        self.answer(token)
    }

    /// Completes the transactions whose orders have been given.
    fn write_markers(&mut self) -> Vec<PendingMarkers> {
        let mut written = Vec::new();
        while let Ok(markers) = self.pending_markers.try_recv() {
            self.run(|shard, cx| shard.finish(&markers, cx)).unwrap();
            written.push(markers);
        }
        written
    }

    fn state(&self, id: &str) -> State {
        self.shard.known(id).unwrap().state
    }
}

fn set(partitions: &[(&str, i32)]) -> Partitions {
    let mut set = Partitions::new();
    for (topic, partition) in partitions {
        set.entry((*topic).into()).or_default().insert(*partition);
    }
    set
}
