//! An application with an idempotent producer and a group consumer keeps working across many resets.
//!
//! `MINIKAFKA_RESETS` sets the number of resets. The tests print how long they took.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use client::{Client, Record};
use minikafka_tests::dev::Dev;
use minikafka_tests::needs::Need;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::node::{WAIT_TIMEOUT, java};
use minikafka_tests::setup;
use serde_json::json;

use super::{end, partitions, wire};

minikafka_tests::dev_in_both_modes!(
    the_rust_client_keeps_working_across_cluster_resets,
    #[ignore = "needs Python"]
    librdkafka_keeps_working_across_cluster_resets
);

/// A reset waits for the next heartbeat of each member.
const CLASSIC: &str = "heartbeat.interval.ms=50";
const NEWER: &str = "group.protocol=consumer";

/// An application that produces what it is given. It says "sent VALUE", and "got VALUE" when it has consumed and committed that.
struct Resident {
    send: Box<dyn FnMut(&str)>,
    says: Receiver<String>,
    child: Option<Child>,
}

impl Resident {
    fn of_program(command: &mut Command) -> Self {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (mut input, output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
        let (say, says) = mpsc::channel();
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| say.send(line)));
        let send = move |value: &str| input.write_all(format!("{value}\n").as_bytes()).unwrap();
        Self { send: Box::new(send), says, child: Some(child) }
    }

    fn of_our_client(bootstrap: &str, setting: &str) -> Self {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let own =
            [("bootstrap.servers", bootstrap), ("group.id", "billing"), ("auto.offset.reset", "earliest")];
        let mut settings =
            own.into_iter().chain([("enable.auto.commit", "false")]).chain(setting.split_once('='));
        let builder = settings.try_fold(Client::builder(), |builder, (key, value)| builder.set(key, value));
        let client = runtime.block_on(async { builder.unwrap().build().unwrap() });
        let (producer, mut consumer) =
            runtime.block_on(async { (client.producer().unwrap(), client.consumer().unwrap()) });
        let (say, says) = mpsc::channel();
        let tell = say.clone();
        runtime.spawn(async move {
            consumer.subscribe(["orders"]).unwrap();
            loop {
                let value = consumer.recv().await.unwrap().value.unwrap();
                consumer.commit().await.unwrap();
                tell.send(format!("got {}", String::from_utf8_lossy(&value))).unwrap();
            }
        });
        let send = move |value: &str| {
            runtime
                .block_on(async { producer.send(Record::to("orders").key(value).value(value)).await?.await })
                .unwrap();
            say.send(format!("sent {value}")).unwrap();
        };
        Self { send: Box::new(send), says, child: None }
    }

    /// Produces a value, and expects to hear of nothing else. Returns the time until it was consumed and committed.
    fn pass(&mut self, value: &str) -> Duration {
        let began = Instant::now();
        (self.send)(value);
        let mut said = [(); 2]
            .map(|()| self.says.recv_timeout(2 * WAIT_TIMEOUT).unwrap_or_else(|error| error.to_string()));
        said.sort();
        assert_eq!(said, [format!("got {value}"), format!("sent {value}")]);
        began.elapsed()
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = (child.kill(), child.wait());
        }
    }
}

fn outlives_resets(mode: &[&str], start: impl FnOnce(&str) -> Resident) {
    let keys = [
        "num.partitions=3",
        "offsets.topic.num.partitions=3",
        "group.consumer.min.heartbeat.interval.ms=50",
        "group.consumer.heartbeat.interval.ms=50",
    ];
    let kafka = Dev::three(&[mode, &keys.map(|key| ["--override", key]).concat()].concat());
    let mut wires = [1, 2, 3].map(|node| wire(&kafka, node));
    wires[0].create_by_metadata("orders");
    let mut resident = start(kafka.bootstrap());
    // One partition, at least, has neither a record nor an offset in the snapshot.
    resident.pass("warm-1");
    resident.pass("warm-2");
    kafka.post("snapshots", json!({"name": "warm"}));
    resident.pass("after the snapshot");
    let resets: i64 = std::env::var("MINIKAFKA_RESETS").map_or(7, |resets| resets.parse().unwrap());
    let (mut took, mut firsts) = (Vec::<Duration>::new(), Vec::<Duration>::new());
    for test in 0..resets {
        let began = Instant::now();
        kafka.post("reset", json!({"to": "warm"}));
        took.push(began.elapsed());
        // So the last position of the consumer is beyond the end in some tests, and below it in others.
        let records = 1 + test * 3 % 7;
        let times: Vec<_> = (0..records).map(|record| resident.pass(&format!("{test}-{record}"))).collect();
        firsts.push(times[0]);
        let leaders = (0_i32..).zip(partitions(&mut wires[0], "orders"));
        let ends = leaders.map(|(index, (leader, ..))| end(&mut wires[leader as usize - 1], index));
        let ends: Vec<i64> = ends.collect();
        assert_eq!(ends.iter().sum::<i64>(), 2 + records, "test {test}: {ends:?}");
    }
    let [took, firsts] = [took, firsts].map(|mut times| {
        times.sort();
        [50, 99, 100].map(|percent| times[(times.len() * percent).div_ceil(100) - 1])
    });
    eprintln!("{resets} resets, p50, p99 and most: a reset {took:.1?}, the first record {firsts:.1?}");
}

fn librdkafka(bootstrap: &str, settings: &str) -> Resident {
    let mut python = dying_with_the_test(setup::fetched("python/bin/python"));
    Resident::of_program(
        python.arg(setup::client("python/resident.py")).arg(bootstrap).args(settings.split(' ')),
    )
}

fn java_client(bootstrap: &str, setting: &str) -> Resident {
    let words = java(setup::KAFKA);
    let mut java = dying_with_the_test(&words[0]);
    Resident::of_program(
        java.args(&words[1..]).arg(setup::client("java/Resident.java")).args([bootstrap, setting]),
    )
}

fn franz_go(bootstrap: &str) -> Resident {
    Need::Go.require();
    let program =
        std::env::var_os("MINIKAFKA_GO_RESIDENT").map_or_else(|| setup::fetched("go/resident"), Into::into);
    Resident::of_program(dying_with_the_test(program).args([bootstrap, "50ms"]))
}

fn the_rust_client_keeps_working_across_cluster_resets(mode: &[&str]) {
    outlives_resets(mode, |bootstrap| Resident::of_our_client(bootstrap, CLASSIC));
}

fn librdkafka_keeps_working_across_cluster_resets(mode: &[&str]) {
    outlives_resets(mode, |bootstrap| librdkafka(bootstrap, CLASSIC));
}

#[test]
fn the_rust_client_keeps_working_across_cluster_resets_with_the_consumer_protocol() {
    outlives_resets(&[], |bootstrap| Resident::of_our_client(bootstrap, NEWER));
}

#[test]
#[ignore = "needs Python"]
fn a_member_with_auto_offset_reset_latest_misses_no_record_after_a_cluster_reset() {
    let kafka = Dev::three(&[]);
    kafka.put("topics/orders", json!({"partitions": 3}));
    let mut resident = librdkafka(kafka.bootstrap(), &format!("{CLASSIC} auto.offset.reset=latest"));
    // librdkafka goes on fetching a partition that it loses while it looks for the offset.
    let fetches = [0, 1, 2]
        .map(|index| json!({"requests": {"api": "Fetch", "partition": index}, "count": {"atLeast": 1}}));
    kafka.post("expect", json!({"that": fetches, "within": "30s"}));
    kafka.post("snapshots", json!({"name": "warm"}));
    for test in 0..4 {
        kafka.post("reset", json!({"to": "warm"}));
        resident.pass(&test.to_string());
    }
}

#[test]
#[ignore = "needs Java"]
fn java_keeps_working_across_cluster_resets() {
    outlives_resets(&[], |bootstrap| java_client(bootstrap, CLASSIC));
}

#[test]
#[ignore = "needs Go"]
fn franz_go_keeps_working_across_cluster_resets() {
    outlives_resets(&[], franz_go);
}

/// Covers the KIP-848 consumer protocol and ZooKeeper mode.
#[test]
#[ignore = "the other tests have each client, each mode and each protocol"]
fn third_party_clients_survive_cluster_resets_with_kip_848_or_zookeeper() {
    outlives_resets(&[], |bootstrap| librdkafka(bootstrap, NEWER));
    outlives_resets(&[], |bootstrap| java_client(bootstrap, NEWER));
    outlives_resets(&["--zookeeper"], |bootstrap| java_client(bootstrap, CLASSIC));
    outlives_resets(&["--zookeeper"], franz_go);
}
