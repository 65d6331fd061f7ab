//! Consumers with `client.rack` under faults that last: none waits while a replica could serve it, and none spins.
//!
//! The timeouts that would end a stall by themselves are longer than the test.

use std::collections::BTreeMap;

use client::{Consumer, NewTopic, Producer};

use super::*;

const TOPIC: &str = "near";
const LEADER: i32 = 2;
/// The broker in the consumer's rack.
const FOLLOWER: i32 = 3;
const NEVER: Duration = Duration::from_secs(3600);
/// With the default backoff, each broker gets at most ten fetches a second that bring no records.
const MAX_FETCHES_PER_SECOND: f64 = 40.0;

#[derive(Debug, Clone, Copy)]
enum Fault {
    Restart,
    OutOfIsr,
    /// It reaches no other node, so it does not learn that it has left the ISR.
    CutOff,
    Frozen,
    /// The state of its link to the clients. It stays in the ISR.
    Unreachable(&'static str),
    Reassigned,
    FetchError,
    FrozenLeader,
}

/// Any three seeds in a row have all faults.
const FAULTS: [[Fault; 3]; 3] = [
    [Fault::Restart, Fault::Unreachable("drop"), Fault::FetchError],
    [Fault::CutOff, Fault::Unreachable("refuse"), Fault::OutOfIsr],
    [Fault::Frozen, Fault::FrozenLeader, Fault::Reassigned],
];

#[test]
fn consumer_with_a_rack_neither_stalls_nor_spins() {
    let settings = [format!("replica.lag.time.max.ms={}", NEVER.as_millis())];
    with_seeds(3, &settings, async |run| {
        let admin = run.observer().admin();
        for (index, fault) in FAULTS[run.seed as usize % FAULTS.len()].into_iter().enumerate() {
            println!("{fault:?}");
            let name = format!("{TOPIC}-{index}");
            let assignment = (0..PARTITIONS as i32).map(|index| (index, vec![LEADER, FOLLOWER, 1])).collect();
            let topic = NewTopic { assignment, ..NewTopic::new(&name, -1, -1) };
            admin.create_topics(&[topic]).await.unwrap().all().unwrap();

            let mut application = Application::new(run, name);
            application.read_from_own_rack(run).await;
            application.survive(run, fault).await;
            application.assert_no_spinning(run);
        }
    });
}

/// Writes records and reads them again, with random timeouts and seeks. Its topic's name is also its `client.id`.
struct Application {
    name: String,
    consumer: Consumer,
    producer: Producer,
    random: Random,
    /// The offset that each partition must return next.
    next: BTreeMap<i32, i64>,
    started_at: Instant,
    /// The writes and seeks, each of which may cause fetches.
    steps: u64,
}

impl Application {
    fn new(run: &mut Run, name: String) -> Self {
        let builder = Client::builder().bootstrap_servers(run.dev.bootstrap());
        let reader = builder.clone().client_id(&name).client_rack(RACKS[FOLLOWER as usize - 1]);
        let reader =
            reader.request_timeout(NEVER).socket_connection_setup_timeout(NEVER).metadata_max_age(NEVER);
        let mut consumer = reader.build().unwrap().consumer().unwrap();
        consumer.assign((0..PARTITIONS as i32).map(|index| (&*name, index)));

        let writer = builder.client_id("observer").request_timeout(Duration::from_secs(2));
        Self {
            name,
            consumer,
            producer: writer.build().unwrap().producer().unwrap(),
            random: run.random.fork(),
            next: BTreeMap::new(),
            started_at: Instant::now(),
            steps: 0,
        }
    }

    /// Starts the fault, and reads while it lasts.
    async fn survive(&mut self, run: &Run, fault: Fault) {
        let node = |id: i32, state| run.dev.put(&format!("nodes/{id}"), json!({"state": state}));
        let link = |to: &str, state| run.dev.put(&format!("nodes/{FOLLOWER}/link"), json!({to: state}));

        match fault {
            Fault::Restart => {
                node(FOLLOWER, "killed");
                self.write_and_read().await;
                node(FOLLOWER, "running");
                self.read_from_own_rack(run).await;
            }
            Fault::CutOff | Fault::Unreachable(_) => {
                let (to, state) = if let Fault::Unreachable(state) = fault {
                    ("clients", state)
                } else {
                    ("nodes", "drop")
                };
                link(to, state);
                self.write_and_read().await;
                link(to, "up");
            }
            Fault::Frozen => {
                node(FOLLOWER, "frozen");
                self.write_and_read().await;
                node(FOLLOWER, "running");
            }
            Fault::FrozenLeader => {
                // The follower becomes the leader, so the consumer's fetch waits at the broker that freezes.
                self.change_partitions(run, json!({"leader": FOLLOWER}));
                self.write_and_read().await;
                node(FOLLOWER, "frozen");
                self.write_and_read().await;
                node(FOLLOWER, "running");
            }
            Fault::OutOfIsr => {
                self.change_partitions(run, json!({"leader": LEADER, "isr": [LEADER, 1]}));
                self.write_and_read().await;
            }
            Fault::Reassigned => {
                let partitions = self.consumer.assignment().map(|name| (name.clone(), Some(vec![LEADER, 1])));
                let admin = run.observer().admin();
                admin.alter_reassignments(&partitions.collect()).await.unwrap().all().unwrap();
                self.write_and_read().await;
            }
            Fault::FetchError => {
                let errors =
                    ["OFFSET_OUT_OF_RANGE", "CORRUPT_MESSAGE", "KAFKA_STORAGE_ERROR", "UNKNOWN_SERVER_ERROR"];
                let error = errors[self.random.between(0, errors.len() as u64) as usize];
                let when = json!({"api": "Fetch", "client": self.name, "node": FOLLOWER});
                run.dev.post("rules", json!({"when": when, "then": {"error": error}}));
                self.write_and_read().await;
            }
        }

        // The fetch that was waiting at the follower may have brought the earlier records.
        self.write_and_read().await;
        let in_sync = json!({"topic": INPUT, "isr": [1, 2, 3]});
        run.dev.post("expect", json!({"that": [in_sync], "within": "60s"}));
    }

    fn change_partitions(&self, run: &Run, change: Value) {
        for index in 0..PARTITIONS {
            run.dev.put(&format!("topics/{}/partitions/{index}", self.name), change.clone());
        }
    }

    async fn read_from_own_rack(&mut self, run: &Run) {
        let condition = json!({"that": [{"client": self.name, "topic": self.name, "readsOwnRack": true}]});
        let deadline = Instant::now() + TIME_LIMIT;
        self.write_and_read().await;
        while run.dev.call("POST", "expect", &condition).0 != 200 {
            assert!(Instant::now() < deadline, "the consumer does not read from its rack");
            self.poll(Duration::from_millis(100)).await;
        }
    }

    /// Writes a record to each partition, and reads up to those records.
    async fn write_and_read(&mut self) {
        let mut ends = BTreeMap::new();
        for partition in 0..PARTITIONS as i32 {
            let delivery = self.producer.send(Record::to(&self.name).partition(partition).value("0")).await;
            ends.insert(partition, delivery.unwrap().await.unwrap().offset.unwrap() + 1);
            self.steps += 1;
        }

        let deadline = Instant::now() + TIME_LIMIT;
        while self.next != ends {
            assert!(Instant::now() < deadline, "the consumer stalls at {:?} of {ends:?}", self.next);
            let limit = Duration::from_millis(self.random.between(0, 30));
            self.poll(limit).await;

            let partition = self.random.between(0, 100 * PARTITIONS) as i32;
            if let Some(next) = self.next.get_mut(&partition) {
                *next = 0;
                self.consumer.seek((&*self.name, partition), 0).unwrap();
                self.steps += 1;
            }
        }
    }

    async fn poll(&mut self, limit: Duration) {
        for record in self.consumer.poll(limit).await.unwrap() {
            let next = self.next.entry(record.partition).or_default();
            assert_eq!(record.offset, *next, "{record:?}");
            *next += 1;
        }
    }

    fn assert_no_spinning(&self, run: &Run) {
        let of_time = MAX_FETCHES_PER_SECOND * self.started_at.elapsed().as_secs_f64();
        let count = json!({"atMost": of_time as u64 + 3 * self.steps});
        let fetches = json!({"requests": {"api": "Fetch", "client": self.name}, "count": count});
        run.dev.post("expect", json!({"that": [fetches]}));
    }
}
