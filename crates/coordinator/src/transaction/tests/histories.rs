//! Random histories: producers, partitions, markers that arrive late, and coordinators that die at any step.
//! With transactions v2, a marker may also arrive once more, much later.
//!
//! Checked of every transaction, in all of its partitions:
//! - It ends in the same way everywhere, and as the client was told.
//! - It ends, after the faults have ended.
//! - No record of a fenced producer becomes a part of a later transaction.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

const IDS: [&str; 2] = ["a", "b"];
const PARTITIONS: i32 = 3;

/// A log with the records of producers.
#[derive(Default)]
struct Partition {
    /// The epoch and the open transaction of each producer id.
    producers: BTreeMap<i64, (i16, Option<usize>)>,
    /// The highest coordinator epoch of each producer id.
    coordinators: BTreeMap<i64, i32>,
}

/// A client with its transactional id. It sends one request at a time.
struct Client {
    id: &'static str,
    version: i16,
    producer: Option<Producer>,
    /// The number of the open transaction, and its partitions.
    open: Option<usize>,
    added: Vec<i32>,
    sent: Option<(Token, Sent)>,
}

#[derive(Clone, Copy, Debug)]
enum Sent {
    Init,
    Add(i32),
    End(Outcome),
}

/// An order, and the partitions that have not answered yet.
struct Delivery {
    markers: PendingMarkers,
    left: Vec<i32>,
}

struct History {
    world: World,
    clients: Vec<Client>,
    partitions: Vec<Partition>,
    deliveries: Vec<Delivery>,
    /// The markers that have arrived. The network may have copies of them.
    arrived: Vec<(PendingMarkers, i32)>,
    /// What the client was told, and how each partition ended.
    transactions: Vec<(Option<Outcome>, BTreeMap<i32, Outcome>)>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The client with this number begins anew, or continues.
    Client {
        client: usize,
        choice: u8,
        partition: i32,
    },
    /// Another process with the same transactional id takes over.
    Restart(usize),
    CommitLog,
    HoldLog,
    /// A partition gets a marker.
    Marker {
        delivery: usize,
        partition: usize,
    },
    /// A copy of an earlier marker arrives.
    LateMarker(usize),
    /// The coordinator dies. A part of its uncommitted records is lost.
    FailOver {
        lost: i64,
    },
    Sleep(i64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => (0..IDS.len(), any::<u8>(), 0..PARTITIONS)
            .prop_map(|(client, choice, partition)| Step::Client { client, choice, partition }),
        1 => (0..IDS.len()).prop_map(Step::Restart),
        4 => Just(Step::CommitLog),
        2 => Just(Step::HoldLog),
        8 => (0..8usize, 0..8usize).prop_map(|(delivery, partition)| Step::Marker { delivery, partition }),
        2 => any::<usize>().prop_map(Step::LateMarker),
        1 => (0..4i64).prop_map(|lost| Step::FailOver { lost }),
        1 => (1..40_000i64).prop_map(Step::Sleep),
    ]
}

impl History {
    fn new(version: i16) -> Self {
        let client = |id| Client { id, version, producer: None, open: None, added: Vec::new(), sent: None };
        Self {
            world: World::new(version),
            clients: IDS.into_iter().map(client).collect(),
            partitions: (0..PARTITIONS).map(|_| Partition::default()).collect(),
            deliveries: Vec::new(),
            arrived: Vec::new(),
            transactions: Vec::new(),
        }
    }

    fn take(&mut self, step: Step) {
        self.world.now_ms += 1;
        match step {
            Step::Client { client, choice, partition } => self.client(client, choice, partition),
            Step::Restart(client) => {
                let client = &mut self.clients[client];
                (client.producer, client.open, client.sent) = (None, None, None);
                client.added.clear();
            }
            Step::CommitLog => self.world.commit_log(None),
            Step::HoldLog => self.world.log.held_at.set(Some(self.world.log.high_watermark())),
            Step::Marker { delivery, partition } => self.marker(delivery, partition),
            Step::LateMarker(number) if !self.arrived.is_empty() => {
                let (markers, partition) = self.arrived[number % self.arrived.len()].clone();
                // Without an epoch per transaction (v1), a late marker is known to be unsafe.
                if markers.version >= TransactionVersion::V2 {
                    self.end(&markers, partition);
                }
            }
            Step::LateMarker(_) => {}
            Step::FailOver { lost } => {
                let surviving_end = (self.world.log.end() - lost).max(self.world.log.high_watermark());
                self.world.fail_over(surviving_end);
            }
            Step::Sleep(ms) => self.world.sleep(ms),
        }
        while let Ok(markers) = self.world.pending_markers.try_recv() {
            let left = markers.partitions.values().flatten().copied().collect();
            self.deliveries.push(Delivery { markers, left });
        }
        self.finish();
    }

    fn client(&mut self, number: usize, choice: u8, partition: i32) {
        let client = &mut self.clients[number];
        let (id, version) = (client.id, client.version);
        if let Some((token, sent)) = client.sent {
            if let Some(response) = self.world.responses.remove(&token) {
                client.sent = None;
                self.handle_response(number, sent, response);
            }
            return;
        }
        let Some(producer) = client.producer else {
            client.sent = Some((self.world.begin_init(id, None), Sent::Init));
            return;
        };
        let sent = match choice % 4 {
            0 | 1 => Sent::Add(partition),
            2 => Sent::End(Outcome::Commit),
            _ => Sent::End(Outcome::Abort),
        };
        let sent = match sent {
            Sent::Add(partition) if client.added.contains(&partition) => {
                return self.produce(number, partition);
            }
            // A client ends only what it has begun.
            Sent::End(_) if client.open.is_none() => return,
            sent => sent,
        };
        let token = match sent {
            Sent::Add(partition) => self.world.begin_add(id, producer, version, &[("t", partition)]),
            Sent::End(outcome) => self.world.begin_end(id, producer, version, outcome),
            Sent::Init => return,
        };
        client.sent = Some((token, sent));
    }

    fn handle_response(&mut self, number: usize, sent: Sent, response: TransactionResponse) {
        let client = &mut self.clients[number];
        let response = match response {
            TransactionResponse::Done(producer) => Ok(producer),
            TransactionResponse::Rejected(error) => Err(error),
            TransactionResponse::NeedsProducerId => unreachable!(),
        };
        match (sent, response) {
            (Sent::Init, Ok(producer)) => client.producer = Some(producer),
            (Sent::Add(partition), Ok(_)) => {
                if client.open.is_none() {
                    client.open = Some(self.transactions.len());
                    self.transactions.push((None, BTreeMap::new()));
                }
                client.added.push(partition);
                self.produce(number, partition);
            }
            (Sent::End(outcome), Ok(next)) => {
                client.producer = Some(next);
                client.added.clear();
                if let Some(open) = client.open.take() {
                    self.transactions[open].0 = Some(outcome);
                }
            }
            (Sent::Init | Sent::Add(_), Err(error)) if error.is_retriable() => {}
            (Sent::End(outcome), Err(error)) if error.is_retriable() => {
                // The client repeats it until it knows the result.
                let producer = client.producer.expect("it has ended a transaction");
                let (id, version) = (client.id, client.version);
                let token = self.world.begin_end(id, producer, version, outcome);
                self.clients[number].sent = Some((token, Sent::End(outcome)));
            }
            // The producer is fenced, and begins anew.
            (_, Err(_)) => {
                (client.producer, client.open) = (None, None);
                client.added.clear();
            }
        }
    }

    /// The partition accepts records of the newest epoch only.
    fn produce(&mut self, number: usize, partition: i32) {
        let client = &self.clients[number];
        let (Some(producer), Some(open)) = (client.producer, client.open) else { return };
        // As in KIP-890, the leader asks the coordinator before the first record of a transaction.
        let known = self
            .world
            .shard
            .known(client.id)
            .and_then(|current| current.verify(producer).map(|()| current.has("t", partition)));
        if known != Ok(true) {
            return;
        }
        let log = &mut self.partitions[partition as usize].producers;
        let entry = log.entry(producer.id).or_insert((producer.epoch, None));
        if producer.epoch >= entry.0 {
            assert!(entry.1.is_none_or(|before| before == open), "a transaction continues an earlier one");
            *entry = (producer.epoch, Some(open));
        }
    }

    fn marker(&mut self, delivery: usize, partition: usize) {
        let count = self.deliveries.len().max(1);
        let Some(Delivery { markers, left }) = self.deliveries.get_mut(delivery % count) else { return };
        if left.is_empty() {
            return;
        }
        let partition = left.remove(partition % left.len());
        let markers = markers.clone();
        self.end(&markers, partition);
        self.arrived.push((markers, partition));
    }

    /// A partition gets a marker, and checks it as the log does.
    fn end(&mut self, markers: &PendingMarkers, partition: i32) {
        let log = &mut self.partitions[partition as usize];
        let coordinator = log.coordinators.entry(markers.producer.id).or_insert(markers.coordinator_epoch);
        if *coordinator > markers.coordinator_epoch {
            return;
        }
        let (epoch, open) =
            log.producers.entry(markers.producer.id).or_insert((markers.producer.epoch, None));
        let is_of_next = markers.version >= TransactionVersion::V2 && *epoch == markers.producer.epoch;
        if *epoch > markers.producer.epoch || (is_of_next && open.is_some()) {
            return;
        }
        *coordinator = markers.coordinator_epoch;
        *epoch = markers.producer.epoch;
        if let Some(open) = open.take() {
            self.transactions[open].1.insert(partition, markers.outcome);
        }
    }

    /// Completes the orders whose partitions have all answered.
    fn finish(&mut self) {
        let world = &mut self.world;
        self.deliveries.retain(|delivery| {
            !delivery.left.is_empty() || world.run(|shard, cx| shard.finish(&delivery.markers, cx)).is_err()
        });
    }

    /// All faults have ended.
    fn converge(&mut self) {
        self.take(Step::CommitLog);
        for _ in 0..8 {
            self.take(Step::Sleep(70_000));
            while !self.deliveries.is_empty() {
                self.take(Step::Marker { delivery: 0, partition: 0 });
            }
        }
    }

    fn check(&self) {
        for (number, (reported, ended)) in self.transactions.iter().enumerate() {
            let mut outcomes = ended.values();
            let first = outcomes.next();
            assert!(
                outcomes.all(|outcome| Some(outcome) == first),
                "transaction {number} is torn: {ended:?}"
            );
            if let (Some(reported), Some(first)) = (reported, first) {
                assert_eq!(
                    reported, first,
                    "transaction {number} ended in another way than the client was told"
                );
            }
        }
    }
}

/// Runs a history, then checks that all transactions end once the faults stop.
fn run_history(version: i16, steps: Vec<Step>) -> Result<(), TestCaseError> {
    let mut history = History::new(version);
    for step in steps {
        history.take(step);
        history.check();
    }
    history.converge();
    history.check();
    for id in IDS {
        let state = history.world.shard.known(id).map(|known| known.state);
        let is_open = matches!(state, Ok(State::Ongoing | State::PrepareAbort | State::PrepareCommit));
        prop_assert!(!is_open, "{:?}", state);
    }
    let open = |log: &Partition| log.producers.values().any(|(_, open)| open.is_some());
    prop_assert!(!history.partitions.iter().any(open), "a transaction hangs");
    Ok(())
}

fn histories() -> impl Strategy<Value = (i16, Vec<Step>)> {
    (prop_oneof![Just(0i16), Just(2)], prop::collection::vec(step(), 1..200))
}

proptest! {
    // `PROPTEST_CASES=2000` makes more than 10,000 transactions.
    #[test]
    fn every_transaction_has_the_same_outcome_in_all_partitions((version, steps) in histories()) {
        run_history(version, steps)?;
    }
}
