//! Scenarios for the fixes in Apache Kafka's group coordinator that `tests/compat/upstream/groups.md` lists.
//!
//! They share one node, so that a run with `MINIKAFKA_TEST_TARGET=apache` starts few JVMs. Each has its own group and topics.

mod consumer;
mod migration;
mod streams;

use std::thread;

use minikafka_tests::cluster::text;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::{until, wait_for};
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::{GroupId, OffsetCommitRequest, OffsetDeleteRequest};

use crate::group_requests::coordinator;

/// The resource types of configurations.
const BROKER: i8 = 4;
const GROUP: i8 = 32;
/// An assignment interval that outlasts a scenario.
const LONG_INTERVAL: &str = "600000";
const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.num.partitions", "1"),
    ("group.max.size", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.consumer.max.size", "3"),
    ("group.consumer.assignment.interval.ms", "0"),
    ("group.consumer.max.assignment.interval.ms", LONG_INTERVAL),
    ("group.streams.max.size", "3"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.max.assignment.interval.ms", LONG_INTERVAL),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

type Scenario = fn(&mut Group);

/// The group of one scenario, and a connection to its coordinator.
struct Group {
    id: String,
    wire: Wire,
}

impl Group {
    fn new(node: &Node, id: &str) -> Self {
        Self { id: id.to_owned(), wire: coordinator(&node.bootstrap()) }
    }

    fn group_id(&self) -> GroupId {
        GroupId(text(&self.id))
    }

    /// Creates a topic, and returns its full name once the broker serves it.
    fn topic(&mut self, suffix: &str, partitions: i32) -> String {
        let topic = format!("{}-{suffix}", self.id);
        self.create(&topic, partitions);
        self.await_metadata(suffix);
        topic
    }

    fn configure(&mut self, key: &str, value: &str) {
        assert_eq!(self.wire.set_config((GROUP, &self.id), key, Some(value)), ErrorCode::NONE);
        self.await_metadata(&format!("{key}-{value}"));
    }

    /// Apache Kafka applies metadata after it has responded, but in order. So earlier changes are applied once a new topic is.
    fn await_metadata(&mut self, label: &str) {
        self.create(&format!("after-{}-{label}", self.id), 1);
    }

    fn create(&mut self, topic: &str, partitions: i32) {
        assert_eq!(self.wire.create_topic(topic, partitions).expect("a response"), ErrorCode::NONE);
        wait_for("the topic", || self.wire.all_topics().expect("a response").contains_key(topic));
    }

    /// Deletes the offset of partition 0.
    fn delete_offset(&mut self, topic: &str) -> ErrorCode {
        let topic = OffsetDeleteRequestTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![OffsetDeleteRequestPartition::default()]);
        let request = OffsetDeleteRequest::default().with_group_id(self.group_id()).with_topics(vec![topic]);
        ErrorCode(self.wire.call(0, &request).expect("a response").topics[0].partitions[0].error_code)
    }

    /// Commits an offset for partition 0.
    fn commit(&mut self, member: &str, epoch: i32, topic: &str) -> ErrorCode {
        let topic = OffsetCommitRequestTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![OffsetCommitRequestPartition::default()]);
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group_id())
            .with_member_id(text(member))
            .with_generation_id_or_member_epoch(epoch)
            .with_topics(vec![topic]);
        ErrorCode(self.wire.call(9, &request).expect("a response").topics[0].partitions[0].error_code)
    }
}

#[test]
fn group_scenarios_behave_as_in_kafka_4_4() {
    let node = Node::fresh(Target::from_env(), PROPERTIES);
    let scenarios = [consumer::SCENARIOS, migration::SCENARIOS, streams::SCENARIOS].concat();
    let results = scenarios.into_iter().enumerate().map(|(number, scenario)| {
        let mut group = Group::new(&node, &format!("g{number}"));
        // On its own thread, a scenario that fails does not hide the next ones.
        thread::spawn(move || scenario(&mut group)).join()
    });
    assert_eq!(results.filter(Result::is_err).count(), 0, "scenarios have failed");
}

#[test]
fn stricter_broker_properties_apply_to_existing_groups() {
    let mut node = Node::fresh(Target::from_env(), PROPERTIES);
    let mut group = Group::new(&node, "g");
    let topic = group.topic("t", 1);
    group.configure("consumer.heartbeat.interval.ms", "15000");
    assert_eq!(
        group.wire.set_config((BROKER, ""), "group.consumer.assignment.interval.ms", Some(LONG_INTERVAL)),
        ErrorCode::NONE
    );
    let mut member = consumer::Member::new(&group, "a", &[&topic]);
    assert_eq!(member.send(&mut group).heartbeat_interval_ms, 15_000);

    node.set("group.consumer.max.heartbeat.interval.ms", Some("8000"));
    node.set("group.consumer.migration.policy", Some("disabled"));
    node.set("group.consumer.max.assignment.interval.ms", Some("0"));
    node.restart();
    let mut group = Group::new(&node, "g");
    let response =
        until("the group", || Some(member.send(&mut group)).filter(|response| response.error_code == 0));
    consumer::Member::join(&mut group, "b", &[&topic]);
    consumer::Member::join(&mut group, "c", &[&topic]).leave(&mut group);
    member.beat(&mut group);
    let joined = migration::join(&mut group, "classic", &topic);
    assert_eq!(
        (response.heartbeat_interval_ms, ErrorCode(joined.error_code)),
        (8_000, ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
    );
    let described = consumer::describe(&mut group);
    assert_eq!(described.assignment_epoch, described.group_epoch, "the assignment interval is limited to 0");
}
