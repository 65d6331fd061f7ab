//! Tests a cluster with many partitions when one broker becomes silent. The active controller must not change.
//!
//! The controllers are real. The test plays the brokers: it registers them, sends heartbeats, and answers connections.
//! `PARTITIONS=200000` is the limit for a cluster in Apache Kafka's documentation.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use minikafka_tests::cluster::{Cluster, Quorum, QuorumState, Role, describe_quorum};
use minikafka_tests::needs::Need;
use minikafka_tests::node::{CLUSTER_ID, LOOPBACK, Target, WAIT_TIMEOUT};
use minikafka_tests::scrape::Scrape;
use minikafka_tests::wait::{until, within};
use minikafka_tests::wire::{Wire, name};
use protocol::features::FEATURES;
use protocol::messages::broker_registration_request::{Feature, Listener};
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::{BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest, CreateTopicsRequest};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

/// The defaults of Apache Kafka.
const SESSION: Duration = Duration::from_secs(9);
const HEARTBEAT: Duration = Duration::from_secs(2);
/// The longest time for fencing after the end of the session.
const GRACE: Duration = Duration::from_secs(2);
/// The number of partitions of each topic.
const PER_TOPIC: usize = 100;
/// Partitions that one request creates. The records of all its topics are in one batch.
const PER_REQUEST: usize = 5_000;

/// Answers every connection, like a living broker.
fn answer(listener: TcpListener) {
    for stream in listener.incoming() {
        let Ok(mut stream) = stream else { return };
        // The other side may have closed the connection.
        let _ = stream.read(&mut [0; 64]).and_then(|_| stream.write_all(b"here"));
    }
}

/// A connection to the active controller.
fn leader(cluster: &Cluster) -> (Wire, QuorumState) {
    until("a controller leads", || {
        (1..=3).find_map(|id| {
            let address = format!("{LOOPBACK}:{}", cluster.node(id).controller_port());
            let mut wire = Wire::connect(&address).expect("the controller listens");
            describe_quorum(&mut wire).map(|state| (wire, state))
        })
    })
}

/// Registers a broker and sends its heartbeats until `is_silent` is set.
fn play(id: i32, cluster: &Cluster, is_silent: Arc<AtomicBool>) {
    let (mut wire, _) = leader(cluster);
    let socket = TcpListener::bind((LOOPBACK.ip(), 0)).expect("a free port");
    let port = socket.local_addr().expect("it is bound").port();
    std::thread::spawn(move || answer(socket));
    let text = StrBytes::from_static_str;
    let listener = Listener::default()
        .with_name(text("PLAINTEXT"))
        .with_host(LOOPBACK.ip().to_string().into())
        .with_port(port);
    let features = FEATURES.iter().map(|feature| {
        Feature::default()
            .with_name(text(feature.name))
            .with_min_supported_version(feature.min)
            .with_max_supported_version(feature.max)
    });
    let request = BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(id))
        .with_cluster_id(text(CLUSTER_ID))
        .with_incarnation_id(Uuid::from_u128(id as u128))
        .with_listeners(vec![listener])
        .with_features(features.collect())
        .with_previous_broker_epoch(-1)
        .with_log_dirs(vec![Uuid::from_u128(1_000 + id as u128)]);
    let registered = wire.call(4, &request).expect("an answer to the registration");
    assert_eq!(ErrorCode(registered.error_code), ErrorCode::NONE);
    let heartbeat = BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(id))
        .with_broker_epoch(registered.broker_epoch)
        .with_current_metadata_offset(i64::MAX);
    let answered = wire.call(1, &heartbeat).expect("an answer to a heartbeat");
    assert!(!answered.is_fenced, "{answered:?}");
    std::thread::spawn(move || {
        while !is_silent.load(Ordering::Relaxed) {
            // The controller may not answer. This test finds that out from its epoch.
            let _ = wire.call(1, &heartbeat);
            std::thread::sleep(HEARTBEAT);
        }
        // The connection of the silent broker stays open.
        std::thread::sleep(WAIT_TIMEOUT);
        drop(wire);
    });
}

fn create(wire: &mut Wire, partitions: usize) {
    let topics = partitions / PER_TOPIC;
    for first in (0..topics).step_by(PER_REQUEST / PER_TOPIC) {
        let of_request = first..topics.min(first + PER_REQUEST / PER_TOPIC);
        let topics = of_request.map(|at| {
            CreatableTopic::default()
                .with_name(name(&format!("topic-{at}")))
                .with_num_partitions(PER_TOPIC as i32)
                .with_replication_factor(3)
        });
        let request = CreateTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(30_000);
        let answer = wire.call(7, &request).expect("an answer to CreateTopics");
        assert!(answer.topics.iter().all(|topic| topic.error_code == 0), "{:?}", answer.topics[0]);
    }
}

#[test]
fn fencing_a_broker_with_many_partitions_causes_no_controller_election() {
    // The test reads the number of fenced brokers from minikafka's metrics listener.
    Need::Minikafka.require();
    let partitions = std::env::var("PARTITIONS").map_or(10_000, |count| count.parse().expect("a number"));
    let metrics = format!("http://{LOOPBACK}:0");
    let extra = [("metrics.listener", metrics.as_str())];
    let cluster = Cluster::start(Target::Ours, &[Role::Controller; 3], Quorum::Static, &extra);
    let silent: Vec<Arc<AtomicBool>> = (0..4).map(|_| Arc::default()).collect();
    (101..).zip(&silent).for_each(|(id, is_silent)| play(id, &cluster, is_silent.clone()));
    let (mut wire, before) = leader(&cluster);
    let began = Instant::now();
    create(&mut wire, partitions);
    println!("{partitions} partitions created in {:?}", began.elapsed());
    let (_, created) = leader(&cluster);
    let metrics = cluster.node(created.leader).output().wait(0, WAIT_TIMEOUT, |line| {
        let (_, rest) = line.split_once("Metrics: http://")?;
        Some(rest.split_once('/')?.0.to_owned())
    });
    let (_, metrics) = metrics.expect("the node says where its metrics are");

    silent[0].store(true, Ordering::Relaxed);
    let fell_silent = Instant::now();
    let fenced = "kafka_controller_kafkacontroller_fencedbrokercount";
    // Each check goes through all partitions, so it does not run often.
    let wait = within(WAIT_TIMEOUT).every(Duration::from_millis(250));
    wait.wait_for("the broker is fenced", || Scrape::of(&metrics).value(fenced, &[]) >= 1.0);
    let took = fell_silent.elapsed();
    println!("fenced after {took:?}");
    let (_, after) = leader(&cluster);
    assert_eq!((after.leader, after.epoch), (before.leader, before.epoch), "the controllers changed");
    assert!(took < SESSION + GRACE, "fenced after {took:?}");
}
