//! Drives the client with random applications: slow, bursting, cancelling, pausing and seeking, with members that come
//! and go, under injected faults. The brokers are in racks, and so are most members.
//!
//! `MINIKAFKA_APPLICATIONS` sets the number of seeds for each test, and `MINIKAFKA_SEED` the first one.

mod consuming;
mod defaults;
mod marking;
mod racks;
mod sharing;
mod transforming;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Client, ClientBuilder, GroupProtocol, Received, Record};
use futures_util::{StreamExt, stream};
use minikafka_tests::dev::Dev;
use minikafka_tests::random::Random;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

const INPUT: &str = "input";
const GROUP: &str = "group";
const PARTITIONS: u64 = 4;
const RECORDS: u64 = 400;
/// How often a run adds or removes a member, or injects a fault.
const DISTURBANCES: usize = 12;
/// The racks of the brokers 1 to 3. Broker 1 is the controller too.
const RACKS: [&str; 3] = ["a", "b", "c"];
const TIME_LIMIT: Duration = Duration::from_secs(120);

/// One seed's cluster.
struct Run {
    seed: u64,
    dev: Dev,
    random: Random,
    /// The settings of the members.
    builder: ClientBuilder,
    /// The longest time between two disturbances.
    max_pause_ms: u64,
}

fn for_each_seed(test: impl AsyncFn(&mut Run)) {
    with_seeds(3, &[], test);
}

/// The default heartbeat interval makes each of these runs last for many seconds.
fn for_each_seed_with_defaults(test: impl AsyncFn(&mut Run)) {
    with_seeds(1, &[], async |run| {
        run.builder = Client::builder().bootstrap_servers(run.dev.bootstrap()).group_id(GROUP);
        run.max_pause_ms = 1000;
        test(run).await;
    });
}

/// Calls `test` for each seed. Odd seeds use a single thread, as `#[tokio::test]` does.
fn with_seeds(default_count: u64, broker_settings: &[String], test: impl AsyncFn(&mut Run)) {
    let number = |name: &str| std::env::var(name).ok().map(|number| number.parse::<u64>().unwrap());
    let first = number("MINIKAFKA_SEED").unwrap_or(0);
    for seed in first..first + number("MINIKAFKA_APPLICATIONS").unwrap_or(default_count) {
        println!("MINIKAFKA_SEED={seed}");
        let mut runtime = match seed % 2 {
            0 => tokio::runtime::Builder::new_multi_thread(),
            _ => tokio::runtime::Builder::new_current_thread(),
        };
        runtime.enable_all().build().unwrap().block_on(test(&mut Run::new(seed, broker_settings)));
    }
}

impl Run {
    fn new(seed: u64, broker_settings: &[String]) -> Self {
        let settings = ["consumer", "share"].map(|kind| {
            [
                format!("group.{kind}.min.heartbeat.interval.ms=50"),
                format!("group.{kind}.heartbeat.interval.ms=50"),
            ]
        });
        let others = ["group.share.delivery.count.limit=10", "group.share.partition.max.record.locks=100"];
        let words = settings
            .iter()
            .flatten()
            .chain(broker_settings)
            .map(String::as_str)
            .chain(others)
            .flat_map(|setting| ["--override", setting]);
        let racks = RACKS.join(",");
        let dev = Dev::three(&Vec::from_iter(words.chain(["--racks", &racks])));
        for name in [INPUT, "output"] {
            dev.put(&format!("topics/{name}"), json!({"partitions": PARTITIONS, "replicas": 3}));
        }

        let mut random = Random::of_round(seed, 0);
        let builder = Client::builder()
            .bootstrap_servers(dev.bootstrap())
            .group_id(GROUP)
            .auto_commit_interval(Duration::from_millis(100))
            .retry_backoff(Duration::from_millis(20))
            .retry_backoff_max(Duration::from_millis(100))
            .fetch_max_wait(Duration::from_millis(50))
            .max_poll_records(random.between(1, 20) as usize);
        let classic = |strategy| {
            builder
                .clone()
                .heartbeat_interval(Duration::from_millis(50))
                .set("partition.assignment.strategy", strategy)
                .unwrap()
        };
        let builder = match seed % 3 {
            0 => classic("range"),
            1 => classic("cooperative-sticky"),
            _ => builder.group_protocol(GroupProtocol::Consumer),
        };
        Self { seed, dev, random, builder, max_pause_ms: 200 }
    }

    /// A client that no fault is aimed at.
    fn observer(&self) -> Client {
        Client::builder().bootstrap_servers(self.dev.bootstrap()).client_id("observer").build().unwrap()
    }

    /// Writes the numbers with overlapping sends into a small buffer, and checks that each has its place in the order.
    async fn produce(&mut self) {
        let builder = self.builder.clone().buffer_memory(self.random.between(500, 5000) as usize);
        let producer = builder.build().unwrap().producer().unwrap();
        self.inject(json!({"api": "Produce"}), json!({"close": true}), "answer");
        self.inject(json!({"api": "Metadata"}), json!({"delay": "20ms"}), "arrival");

        let sends = stream::iter(0..RECORDS).map(async |number| {
            let value = number.to_string();
            let record = Record::to(INPUT).partition((number % PARTITIONS) as i32).value(&value);
            let position = producer.send(record).await.unwrap().await.unwrap();
            assert_eq!(position.offset, Some((number / PARTITIONS) as i64), "the place of record {number}");
        });
        sends.buffered(self.random.between(20, 200) as usize).count().await;
    }

    fn inject(&mut self, mut when: Value, then: Value, at: &str) {
        when["client"] = client::Config::default().client_id.into();
        self.dev
            .post("rules", json!({"when": when, "then": then, "at": at, "times": self.random.between(1, 3)}));
    }

    /// Restarts a broker, or cuts it off from the other nodes.
    fn disturb_broker(&mut self) {
        let node = format!("nodes/{}", self.random.between(2, 4));
        if self.random.between(0, 2) == 0 {
            self.dev.put(&format!("{node}/link"), json!({"nodes": "drop"}));
        } else {
            self.dev.put(&node, json!({"state": "killed"}));
            self.dev.put(&node, json!({"state": "running"}));
        }
    }

    /// Runs members while they and the cluster are disturbed, and then until the work `is_done`. Each fault has the APIs
    /// of a rule and its action.
    async fn run_members<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        faults: &[(&str, Value)],
        member: impl Fn(ClientBuilder, Random, CancellationToken) -> F,
        is_done: impl AsyncFn() -> bool,
    ) {
        let (mut members, mut running) = (JoinSet::new(), Vec::new());
        let broker_step = self.random.between(2, DISTURBANCES as u64) as usize;
        for step in 0..=DISTURBANCES {
            if step == broker_step {
                self.disturb_broker();
            }
            match self.random.between(0, 4) {
                choice if choice == 0 || running.len() < 2 || step == DISTURBANCES => {
                    let stop = CancellationToken::new();
                    let rack = RACKS.get(self.random.between(0, 4) as usize).copied().unwrap_or_default();
                    members.spawn(member(
                        self.builder.clone().client_rack(rack),
                        self.random.fork(),
                        stop.clone(),
                    ));
                    running.push(stop.drop_guard());
                }
                1 => drop(running.swap_remove(self.random.between(0, running.len() as u64) as usize)),
                _ => {
                    let (api, then) = &faults[self.random.between(0, faults.len() as u64) as usize];
                    let is_late = then.get("cause").is_none()
                        && then.get("error").is_none()
                        && self.random.between(0, 2) == 0;
                    self.inject(
                        json!({"api": api}),
                        then.clone(),
                        if is_late { "answer" } else { "arrival" },
                    );
                }
            }
            sleep(Duration::from_millis(self.random.between(0, self.max_pause_ms))).await;
        }

        for node in [2, 3] {
            self.dev.put(&format!("nodes/{node}/link"), json!({"nodes": "up"}));
        }

        let deadline = Instant::now() + TIME_LIMIT;
        while !is_done().await {
            assert!(Instant::now() < deadline, "the members do not finish their work");
            if let Ok(Some(ended)) = timeout(Duration::from_millis(50), members.join_next()).await {
                ended.unwrap();
            }
        }
        drop(running);
        timeout(TIME_LIMIT, members.join_all()).await.expect("the members close");
    }
}

/// The faults that every kind of member must survive. `heartbeat` and `fetch` are the names of its APIs.
fn common_faults(heartbeat: &'static str, fetch: &'static str) -> Vec<(&'static str, Value)> {
    vec![
        (heartbeat, json!({"error": "GROUP_AUTHORIZATION_FAILED"})),
        (heartbeat, json!({"close": true})),
        (heartbeat, json!({"cause": "coordinatorMove"})),
        (heartbeat, json!({"removeMember": true})),
        (fetch, json!({"close": true})),
        (fetch, json!({"delay": "100ms"})),
        ("Metadata,FindCoordinator", json!({"close": true})),
    ]
}

fn consumer_faults() -> Vec<(&'static str, Value)> {
    let mut faults = common_faults("Heartbeat,ConsumerGroupHeartbeat", "Fetch");
    faults.extend([
        ("Fetch", json!({"cause": "leaderMove"})),
        ("Fetch", json!({"throttle": "100ms"})),
        ("OffsetCommit,OffsetFetch", json!({"close": true})),
        ("OffsetCommit,SyncGroup", json!({"delay": "200ms"})),
    ]);
    faults
}

/// Processes a record: usually in a few milliseconds, and now and then for long.
async fn work(random: &mut Random) {
    let ms = if random.between(0, 100) == 0 {
        random.between(50, 400)
    } else {
        random.between(0, 16).saturating_sub(4)
    };
    if ms > 0 {
        sleep(Duration::from_millis(ms)).await;
    }
}

fn number(record: &Received) -> u64 {
    std::str::from_utf8(record.value.as_ref().unwrap()).unwrap().parse().unwrap()
}

/// The numbers that have been processed.
type Processed = Arc<std::sync::Mutex<BTreeSet<u64>>>;
