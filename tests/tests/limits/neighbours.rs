//! Tests a small producer next to clients that cause much load. It must be served about as fast as alone.
//!
//! With `MINIKAFKA_JUDGE_TIMES`, the same test also runs with Apache Kafka. The p99 of a request must then be at most
//! twice that of Apache Kafka, or 50 ms.

use std::io::Write;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use minikafka_tests::needs::Need;
use minikafka_tests::neighbour::{Beside, Seen};
use minikafka_tests::node::process::raise_open_files;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wire::{Wire, name, produce_request};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::compress::Codec;
use protocol::messages::FetchRequest;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};

use crate::alone;

/// Requests up to this time are always fast enough.
const FAST: Duration = Duration::from_millis(50);
/// Requests above this time are too slow on any machine.
const SLOW: Duration = Duration::from_millis(150);

fn is_judged() -> bool {
    std::env::var_os("MINIKAFKA_JUDGE_TIMES").is_some()
}

/// Tells the other clients to end, also if the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Measures a small producer with records of this size while `neighbour` runs.
fn measure(target: Target, bytes: usize, neighbour: impl Fn(&str, &AtomicBool) + Sync) -> Seen {
    // Ours is the least that is allowed with the largest frames. Apache Kafka's must hold those that come at the same time.
    let budget = if target == Target::Ours { "104857600" } else { "268435456" };
    let node = Node::fresh(target, &[("queued.max.request.bytes", budget)]);
    let seconds = if is_judged() { 8 } else { 2 };
    let (address, stop) = (node.bootstrap(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _stop = Stop(&stop);
        scope.spawn(|| neighbour(&address, &stop));
        std::thread::sleep(Duration::from_secs(seconds) / 4);
        let beside = Beside::start_with(&node, bytes);
        std::thread::sleep(Duration::from_secs(seconds));
        beside.finish()
    })
}

fn judge(what: &str, bytes: usize, neighbour: impl Fn(&str, &AtomicBool) + Sync) {
    let _alone = alone();
    let ours = measure(Target::Ours, bytes, &neighbour);
    println!("{what}: {ours:?}");
    assert!(ours.p99 <= SLOW, "{what}: {ours:?}");
    if is_judged() {
        let theirs = measure(Target::Apache, bytes, &neighbour);
        println!("{what}, Apache Kafka: {theirs:?}");
        assert!(ours.p99 <= FAST.max(theirs.p99 * 2), "{what}: {ours:?}, Apache Kafka {theirs:?}");
    }
}

/// 15 MB of records, compressed to a few KB.
fn dense() -> Bytes {
    let mut batch = BatchBuilder::new(0).codec(Codec::Zstd, None);
    for _ in 0..150 {
        batch.push_pair(0, None, Some(&[b'v'; 100_000]));
    }
    batch.build().freeze()
}

#[test]
fn highly_compressed_batches_do_not_slow_down_other_producers() {
    const IN_FLIGHT: usize = 20;
    let request = produce_request("dense", 0, dense());
    judge("4 producers of 15 MB in a few KB", 20, |address, stop| {
        let created = Wire::connect(address).and_then(|mut wire| wire.create_topic("dense", 1));
        assert_eq!(created.ok(), Some(ErrorCode::NONE));
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let mut wire = Wire::connect(address).expect("the node accepts connections");
                    let mut sent = std::collections::VecDeque::new();
                    while !stop.load(Ordering::Relaxed) {
                        while sent.len() < IN_FLIGHT {
                            sent.push_back(wire.send(9, &request).expect("the node reads"));
                        }
                        let answered = sent.pop_front().map(|id| wire.produced(id).expect("an answer").0);
                        assert_eq!(answered, Some(ErrorCode::NONE));
                    }
                });
            }
        });
    });
}

/// Sends most of a 100 MiB frame, and then the rest so slowly that it would take hours. Starts again when
/// the connection is closed.
fn send_slowly(address: &str, stop: &AtomicBool) {
    const FRAME: usize = 104_857_600;
    let piece = vec![0; 1 << 20];
    while !stop.load(Ordering::Relaxed) {
        let mut stream = TcpStream::connect(address).expect("the node accepts connections");
        stream.set_write_timeout(Some(Duration::from_secs(1))).expect("a timeout can be set");
        let mut left = FRAME - (4 << 20);
        let mut sent = stream.write_all(&(FRAME as i32).to_be_bytes());
        while left > 0 && sent.is_ok() && !stop.load(Ordering::Relaxed) {
            sent = stream.write_all(&piece[..left.min(piece.len())]);
            left = left.saturating_sub(piece.len());
        }
        while sent.is_ok() && !stop.load(Ordering::Relaxed) {
            sent = stream.write_all(&[0; 500]);
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

#[test]
fn slowly_sent_large_frames_do_not_slow_down_other_producers() {
    judge("2 clients that send 100 MiB slowly", 100_000, |address, stop| {
        std::thread::scope(|scope| {
            (0..2).for_each(|_| drop(scope.spawn(|| send_slowly(address, stop))));
        });
    });
}

#[test]
#[ignore = "needs open files"]
fn many_waiting_fetches_do_not_slow_down_other_producers() {
    Need::OpenFiles.require();
    raise_open_files();
    judge("2,000 parked fetches", 100_000, |address, stop| {
        let connect = || Wire::connect(address).expect("the node accepts connections");
        assert_eq!(connect().create_topic("empty", 1).ok(), Some(ErrorCode::NONE));
        let partitions = vec![FetchPartition::default().with_partition_max_bytes(1 << 20)];
        let fetch = FetchRequest::default()
            .with_max_wait_ms(600_000)
            .with_min_bytes(1 << 20)
            .with_session_epoch(-1)
            .with_rack_id("r".repeat(30_000).into())
            .with_topics(vec![FetchTopic::default().with_topic(name("empty")).with_partitions(partitions)]);
        let mut parked: Vec<Wire> = (0..2_000).map(|_| connect()).collect();
        parked.iter_mut().for_each(|wire| drop(wire.send(11, &fetch)));
        while !stop.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(10));
        }
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn idle_connections_leave_file_descriptors_for_partitions() {
    const PARTITIONS: i32 = 100;
    let _alone = alone();
    let mut node = Node::prepared(Target::Ours, &[]);
    node.format();
    node.set_open_files(256);
    let node = node.started();
    let idle: Vec<Wire> = (0..170).map_while(|_| Wire::connect(&node.bootstrap()).ok()).collect();
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node accepts connections");
    assert_eq!(wire.create_topic("many", PARTITIONS).ok(), Some(ErrorCode::NONE));
    for partition in 0..PARTITIONS {
        let produced = wire.produce("many", partition, minikafka_tests::wire::batch(&["x"]));
        assert_eq!(produced.expect("an answer").0, ErrorCode::NONE, "partition {partition}");
    }
    drop(idle);
}
