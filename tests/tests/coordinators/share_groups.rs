//! Share groups with the Java client and with franz-go. Members and brokers are killed with -9 while they work. In the
//! end, every record must have been processed at least once, and the group must have no lag.

mod delivery;

use std::collections::HashSet;
use std::io::{BufRead, BufReader, Write};
use std::ops::Range;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{Client, NewTopic, Record};
use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::dev::Dev;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target, java};
use minikafka_tests::random::Random;
use minikafka_tests::setup;
use minikafka_tests::wait::within;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;
use protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::share_groups::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use protocol::messages::share_groups::share_fetch::{FetchPartition, FetchTopic};
use protocol::messages::{
    AlterConfigsRequest, DeleteGroupsRequest, DeleteRecordsRequest, DescribeShareGroupOffsetsRequest,
    GroupId, ShareFetchRequest, ShareGroupHeartbeatRequest, TopicName,
};
use serde_json::json;
use uuid::Uuid;

const TOPIC: &str = "work";
const GROUP: &str = "workers";
const RECORDS: usize = 20_000;
const PARTITIONS: i32 = 3;
const MEMBERS: usize = 2;
/// How often something is killed in one run.
const KILLS: usize = 4;
/// The time for the rest of the work after the last kill. A record that a killed member has is free when its connection has ended.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// The nodes under test.
enum Nodes {
    One(Box<Node>),
    Three(Cluster),
}

impl Nodes {
    fn three() -> Nodes {
        let extra = [
            ("broker.session.timeout.ms", "3000"),
            ("broker.heartbeat.interval.ms", "300"),
            ("offsets.topic.replication.factor", "3"),
            ("share.coordinator.state.topic.replication.factor", "3"),
            ("share.coordinator.state.topic.min.isr", "2"),
            ("min.insync.replicas", "2"),
            ("default.replication.factor", "3"),
        ];
        Nodes::Three(Cluster::start(Target::from_env(), &[Role::Combined; 3], Mode::KRAFT, &extra))
    }

    fn one() -> Nodes {
        Nodes::One(Box::new(Node::fresh(Target::from_env(), &[])))
    }

    fn addresses(&self) -> Vec<String> {
        match self {
            Nodes::One(node) => vec![node.bootstrap()],
            Nodes::Three(cluster) => {
                cluster.brokers().iter().map(|id| cluster.node(*id).bootstrap()).collect()
            }
        }
    }

    /// Kills a broker, and starts it again.
    fn kill_one(&mut self, random: &mut Random) {
        let node = match self {
            Nodes::One(node) => &mut **node,
            Nodes::Three(cluster) => cluster.node_mut(random.between(1, 4) as usize),
        };
        node.kill();
        node.start();
    }
}

/// A program that takes part in the group. It is started again whenever it ends.
struct Member {
    command: fn() -> Command,
    bootstrap: String,
    processed: Arc<Mutex<HashSet<String>>>,
    child: Child,
}

impl Member {
    fn start(command: fn() -> Command, bootstrap: &str, processed: &Arc<Mutex<HashSet<String>>>) -> Member {
        let child = Self::spawn(command(), bootstrap, processed);
        Member { command, bootstrap: bootstrap.to_owned(), processed: processed.clone(), child }
    }

    fn spawn(mut command: Command, bootstrap: &str, processed: &Arc<Mutex<HashSet<String>>>) -> Child {
        command.args([TOPIC, GROUP, bootstrap]);
        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("a Java virtual machine");
        let lines = BufReader::new(child.stdout.take().expect("its output")).lines();
        let processed = processed.clone();
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                processed.lock().expect("no panic").insert(line);
            }
        });
        child
    }

    fn kill(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    fn keep_alive(&mut self) {
        if self.child.try_wait().expect("the state of a child").is_some() {
            self.child = Self::spawn((self.command)(), &self.bootstrap, &self.processed);
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

fn java_member() -> Command {
    let words = java(setup::KAFKA);
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).arg("Sharer");
    command
}

fn go_member() -> Command {
    Command::new(setup::fetched("go/sharer"))
}

/// Lets the group begin at the first record.
fn prepare(address: &str) {
    let mut wire = Wire::connect(address).expect("a connection");
    let config = AlterableConfig::default()
        .with_name(text("share.auto.offset.reset"))
        .with_value(Some(text("earliest")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(32)
        .with_resource_name(text(GROUP))
        .with_configs(vec![config]);
    let answer =
        wire.call(2, &AlterConfigsRequest::default().with_resources(vec![resource])).expect("an answer");
    assert!(answer.responses.iter().all(|result| result.error_code == 0), "{answer:?}");
}

/// Writes the records with these numbers.
async fn fill(client: &Client, numbers: Range<usize>) {
    let producer = client.producer().expect("a producer");
    let mut sent = Vec::with_capacity(numbers.len());
    for number in numbers {
        let partition = (number % PARTITIONS as usize) as i32;
        let value = number.to_string();
        let record = Record::to(TOPIC).value(&value).partition(partition);
        sent.push(producer.send(record).await.expect("a place in a batch"));
    }
    for delivery in sent {
        delivery.await.expect("a written record");
    }
}

/// The sum of the group's start offsets, and its total lag. `None` while no broker responds.
fn progress(addresses: &[String]) -> Option<(i64, i64)> {
    let mut wire = addresses.iter().find_map(|address| Wire::connect(address).ok())?;
    let topic = DescribeShareGroupOffsetsRequestTopic {
        topic_name: TOPIC.to_owned(),
        partitions: (0..PARTITIONS).collect(),
    };
    let group =
        DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.to_owned(), topics: Some(vec![topic]) };
    let answer = wire.call(1, &DescribeShareGroupOffsetsRequest { groups: vec![group] }).ok()?;
    let partitions = answer.groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
    let each = partitions.map(|partition| (partition.start_offset.max(0), partition.lag.max(0)));
    Some(each.fold((0, 0), |(finished, left), (start, lag)| (finished + start, left + lag)))
}

/// Processes all records while members and brokers are killed. Each kill comes when the members have begun with new records.
async fn every_record_is_processed(member: fn() -> Command, mut nodes: Nodes) {
    let addresses = nodes.addresses();
    let bootstrap = addresses.join(",");
    prepare(&addresses[0]);
    let client = Client::builder().bootstrap_servers(&bootstrap).build().expect("a client");
    let topic = NewTopic::new(TOPIC, PARTITIONS, i16::try_from(addresses.len()).expect("few brokers"));
    client.admin().create_topics(&[topic]).await.expect("an answer").all().expect("a new topic");
    let processed = Arc::new(Mutex::new(HashSet::new()));
    let mut members: Vec<Member> =
        (0..MEMBERS).map(|_| Member::start(member, &bootstrap, &processed)).collect();
    let mut random = Random::from_env("share groups");
    let portion = RECORDS / KILLS;
    for round in 0..KILLS {
        fill(&client, round * portion..(round + 1) * portion).await;
        let seen = async || {
            members.iter_mut().for_each(Member::keep_alive);
            processed.lock().expect("no panic").len()
        };
        let wait = within(WAIT_TIMEOUT).every(Duration::from_millis(2));
        wait.until_async(&format!("progress after {round} kills"), seen, |seen| *seen > round * portion)
            .await;
        match round % 2 {
            0 => nodes.kill_one(&mut random),
            _ => members[random.between(0, MEMBERS as u64) as usize].kill(),
        }
    }
    let state = async || {
        members.iter_mut().for_each(Member::keep_alive);
        let seen = processed.lock().expect("no panic").len();
        (seen, progress(&addresses))
    };
    let complete = (RECORDS, Some((RECORDS as i64, 0)));
    let wait = within(WAIT_TIMEOUT).every(Duration::from_millis(100));
    wait.until_async("all records are processed and finished", state, |state| *state == complete).await;
}

#[tokio::test]
#[ignore = "needs Java"]
async fn java_processes_every_record_on_one_node() {
    every_record_is_processed(java_member, Nodes::one()).await;
}

#[tokio::test]
#[ignore = "needs Java"]
async fn java_processes_every_record_on_three_nodes() {
    every_record_is_processed(java_member, Nodes::three()).await;
}

#[tokio::test]
#[ignore = "needs Go"]
async fn franz_go_processes_every_record_on_one_node() {
    every_record_is_processed(go_member, Nodes::one()).await;
}

#[tokio::test]
#[ignore = "needs Go"]
async fn franz_go_processes_every_record_on_three_nodes() {
    every_record_is_processed(go_member, Nodes::three()).await;
}

/// A member asks for an exact number of records, and keeps them beyond the lock duration by renewing their locks.
#[test]
#[ignore = "needs Java"]
fn a_share_consumer_can_limit_records_per_fetch_and_renew_acquisition_locks() {
    // The locks last ten minutes, so only an advance of the clock can expire them, however slow the JVM is.
    let kafka = Dev::start(&[
        "--override=group.share.max.record.lock.duration.ms=600000",
        "--override=group.share.record.lock.duration.ms=600000",
        // The records have old timestamps, so an advance would delete them.
        "--override=log.retention.ms=-1",
    ]);
    let addresses = [kafka.bootstrap().to_owned()];
    prepare(&addresses[0]);
    let mut wire = Wire::connect(&addresses[0]).expect("a connection");
    assert_eq!(wire.create_topic(TOPIC, PARTITIONS).expect("an answer"), ErrorCode::NONE);
    // The other records come after the renewals. The Java client sometimes fetches ahead, and nobody would renew those locks.
    wire.produce(TOPIC, 0, batch(&["a record"; 3])).expect("an answer");
    let words = java(setup::NEW_KAFKA);
    let mut member = Command::new(&words[0]);
    member.args(&words[1..]).arg("ShareLimits");
    member.args([TOPIC, GROUP, &addresses[0], "20", "4"]);
    let mut member = member.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a JVM");
    let mut input = member.stdin.take().expect("its input");
    let mut lines = BufReader::new(member.stdout.take().expect("its output")).lines().map_while(Result::ok);
    for _ in 0..4 {
        assert_eq!(lines.next().as_deref(), Some("renewed"));
        kafka.post("clock/advance", json!({"by": "6m"}));
        writeln!(input).expect("the member is running");
    }
    // The broker must split this batch to obey the limit.
    wire.produce(TOPIC, 0, batch(&["a record"; 17])).expect("an answer");
    assert_eq!(lines.count(), 20);
    assert!(member.wait().expect("its status").success());
    assert_eq!(progress(&addresses), Some((20, 0)));
}

/// Joins the group, or leaves it with the epoch -1. Returns whether the member has partitions.
fn heartbeat(wire: &mut Wire, member: &str, epoch: i32) -> bool {
    let request = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_member_id(text(member))
        .with_member_epoch(epoch)
        .with_subscribed_topic_names(Some(vec![TopicName(text(TOPIC))]));
    let answer = wire.call(1, &request).expect("an answer");
    answer.assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty())
}

/// Opens a session for the first partition. Returns the ranges that the member gets.
fn join_and_fetch(wire: &mut Wire, member: &str, topic_id: Uuid, min_bytes: i32) -> Vec<(i64, i64)> {
    within(WAIT_TIMEOUT).wait_for(&format!("{member} gets a partition"), || heartbeat(wire, member, 0));
    let request = ShareFetchRequest {
        group_id: Some(GROUP.to_owned()),
        member_id: Some(member.to_owned()),
        max_wait_ms: 5_000,
        min_bytes,
        max_records: 10,
        topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()] }],
        ..ShareFetchRequest::default()
    };
    let answer = wire.call(1, &request).expect("an answer");
    let acquired = answer.responses[0].partitions[0].acquired_records.iter();
    // Apache Kafka 4.4 may also return an empty range.
    acquired
        .map(|range| (range.first_offset, range.last_offset))
        .filter(|(first, last)| first <= last)
        .collect()
}

/// A member that has left the group may still have a share session, which keeps the group's state in the leader's
/// memory.
#[test]
fn deleting_a_share_group_clears_its_state_even_if_a_share_session_is_open() {
    // Apache Kafka 4.4 delivers nothing to the new member.
    Need::Minikafka.require();

    let node = Node::fresh(Target::from_env(), &[]);
    prepare(&node.bootstrap());
    let mut wires = [(); 2].map(|()| Wire::connect(&node.bootstrap()).expect("a connection"));
    let (_, topic_id) = wires[0].create_topic_with_id(TOPIC, 1).expect("an answer");
    wires[0].create_by_metadata("__consumer_offsets");
    wires[0].produce(TOPIC, 0, batch(&["a record"; 5])).expect("an answer");
    for (wire, member) in wires.iter_mut().zip(["old", "new"]) {
        assert_eq!(join_and_fetch(wire, member, topic_id, 1), [(0, 4)], "{member}");
        heartbeat(wire, member, -1);
        let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text(GROUP))]);
        assert_eq!(wire.call(2, &request).expect("an answer").results[0].error_code, 0);
    }
}

#[test]
fn a_waiting_fetch_of_a_disconnected_member_acquires_no_records() {
    let node = Node::fresh(Target::Ours, &[]);
    prepare(&node.bootstrap());
    let connect = || Wire::connect(&node.bootstrap()).expect("a connection");
    let mut wire = connect();
    let (_, topic_id) = wire.create_topic_with_id(TOPIC, 1).expect("an answer");
    wire.create_by_metadata("__consumer_offsets");
    let fetch = |member: String, max_wait_ms| ShareFetchRequest {
        group_id: Some(GROUP.to_owned()),
        member_id: Some(member),
        max_wait_ms,
        min_bytes: 1,
        max_records: 10,
        topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()] }],
        ..ShareFetchRequest::default()
    };
    within(WAIT_TIMEOUT).wait_for("the member gets a partition", || heartbeat(&mut wire, "stays", 0));
    for number in 0..8 {
        let mut leaving = connect();
        leaving.send(1, &fetch(format!("leaves-{number}"), 60_000)).expect("the node reads");
        assert!(!leaving.is_answered(Duration::from_millis(30)).expect("it stays connected"));
        if number % 2 == 0 {
            // The end of the connection is behind bytes that the node does not read yet.
            leaving.send(0, &protocol::messages::ApiVersionsRequest::default()).expect("the node reads");
        }
    }
    // The node has seen the ends of the other connections when it answers a new one.
    connect().metadata(TOPIC).expect("an answer");
    wire.produce(TOPIC, 0, batch(&["a record"; 5])).expect("an answer");
    let answer = wire.call(1, &fetch("stays".to_owned(), 5_000)).expect("an answer");
    let acquired = answer.responses[0].partitions[0].acquired_records.iter();
    let acquired: Vec<_> =
        acquired.map(|range| (range.first_offset, range.last_offset, range.delivery_count)).collect();
    assert_eq!(acquired, [(0, 4, 1)]);
}

#[test]
fn a_share_session_cannot_accumulate_unknown_partitions() {
    let node = Node::fresh(Target::Ours, &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    let errors = [0, 1, 2].map(|epoch| {
        let partitions =
            (0..600).map(|partition_index| FetchPartition { partition_index, ..Default::default() });
        let topic =
            FetchTopic { topic_id: Uuid::from_u128(100 + epoch as u128), partitions: partitions.collect() };
        let request = ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some("greedy".to_owned()),
            share_session_epoch: epoch,
            topics: vec![topic],
            ..ShareFetchRequest::default()
        };
        ErrorCode(wire.call(1, &request).expect("an answer").error_code)
    });
    assert_eq!(
        errors,
        [ErrorCode::NONE, ErrorCode::SHARE_SESSION_NOT_FOUND, ErrorCode::SHARE_SESSION_NOT_FOUND]
    );
}

#[test]
fn deleted_records_do_not_count_as_lag() {
    let node = Node::fresh(Target::from_env(), &[]);
    let addresses = [node.bootstrap()];
    prepare(&addresses[0]);
    let mut wire = Wire::connect(&addresses[0]).expect("a connection");
    let (_, topic_id) = wire.create_topic_with_id(TOPIC, 1).expect("an answer");
    wire.create_by_metadata("__consumer_offsets");
    wire.produce(TOPIC, 0, batch(&["a record"; 5])).expect("an answer");
    assert_eq!(join_and_fetch(&mut wire, "member", topic_id, 1), [(0, 4)]);
    wire.produce(TOPIC, 0, batch(&["a record"; 5])).expect("an answer");
    let all = DeleteRecordsPartition::default().with_offset(10);
    let topic = DeleteRecordsTopic::default().with_name(TopicName(text(TOPIC))).with_partitions(vec![all]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    wire.call(2, &request).expect("an answer");
    assert_eq!(join_and_fetch(&mut wire, "member", topic_id, 0), []);
    within(WAIT_TIMEOUT).until_value("no lag", || progress(&addresses), |done| *done == Some((10, 0)));
}

#[test]
fn share_fetch_with_an_unknown_acquire_mode_is_rejected() {
    let node = Node::fresh(Target::Ours, &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    let mut error = |share_acquire_mode| {
        let request = ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some("m".to_owned()),
            share_acquire_mode,
            ..ShareFetchRequest::default()
        };
        ErrorCode(wire.call(2, &request).expect("an answer").error_code)
    };
    assert_eq!([error(1), error(2)], [ErrorCode::NONE, ErrorCode::INVALID_REQUEST]);
}
