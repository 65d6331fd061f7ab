//! Committed offsets are deleted with their topic, and are stored in the record version that Apache Kafka uses in the
//! same mode.

use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::in_both_modes;
use minikafka_tests::node::Target;
use minikafka_tests::wait::until;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest};

use crate::group_requests::coordinator;

const OFFSETS: &str = "__consumer_offsets";
const OFFSET: i64 = 0x4711_4712_4713;

fn commit(wire: &mut Wire, topic: &str) {
    commit_for(wire, topic, -1);
}

/// Only old versions of the request have a retention time.
fn commit_for(wire: &mut Wire, topic: &str, retention_ms: i64) {
    let version = if retention_ms < 0 { 8 } else { 4 };
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(OFFSET);
    let topic = OffsetCommitRequestTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_topics(vec![topic])
        .with_retention_time_ms(retention_ms);
    until("a commit", || {
        (wire.call(version, &request).ok()?.topics[0].partitions[0].error_code == 0).then_some(())
    });
}

/// The topics for which the group has offsets.
fn topics(wire: &mut Wire) -> Vec<String> {
    let request = OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(None);
    let fetched = until("offsets", || wire.call(7, &request).ok().filter(|fetched| fetched.error_code == 0));
    fetched.topics.iter().map(|topic| topic.name.to_string()).collect()
}

fn delete(cluster: &Cluster, topic: &str) {
    let is_done = |error| [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION].contains(&error);
    until("a deletion", || is_done(cluster.wire(1).delete_topic(topic).ok()?).then_some(()));
}

fn coordinator_that_missed_a_deletion_removes_only_offsets_with_a_topic_id(mode: Mode) {
    let mut cluster = Cluster::start(Target::from_env(), &[Role::Combined, Role::Broker], mode, &[]);
    cluster.create_assigned(1, OFFSETS, &[&[2]]);
    let mut wire = coordinator(&cluster.node(2).bootstrap());
    for (topic, retention_ms) in [("again", -1), ("timed", 86_400_000), ("gone", -1), ("stays", 86_400_000)] {
        cluster.create_assigned(1, topic, &[&[1]]);
        commit_for(&mut wire, topic, retention_ms);
    }
    cluster.node_mut(2).stop();
    for topic in ["again", "timed", "gone"] {
        delete(&cluster, topic);
    }
    for topic in ["again", "timed"] {
        until("a creation", || {
            (cluster.wire(1).create_topic(topic, 1).ok()? == ErrorCode::NONE).then_some(())
        });
    }
    cluster.start_all();
    let mut wire = coordinator(&cluster.node(2).bootstrap());
    // In ZooKeeper mode the records have no topic id, and a missing znode does not prove a deletion.
    let left: &[&str] =
        if cluster.has_zookeeper() { &["again", "gone", "stays", "timed"] } else { &["stays"] };
    assert_eq!(topics(&mut wire), left);

    // A running coordinator sees the deletion in both modes.
    delete(&cluster, "timed");
    commit(&mut wire, "again");
    let left: &[&str] =
        if cluster.has_zookeeper() { &["again", "gone", "stays"] } else { &["again", "stays"] };
    let is_settled = |wire: &mut Wire| (topics(wire) == left).then_some(());
    until("the deleted topic has no offsets", || is_settled(&mut wire));
    cluster.node_mut(2).restart();
    let mut wire = coordinator(&cluster.node(2).bootstrap());
    until("the same offsets after a restart", || is_settled(&mut wire));
}

fn offset_commit_records_use_the_same_schema_version_as_apache_kafka(mode: Mode) {
    let cluster = Cluster::start(Target::from_env(), &[Role::Combined], mode, &[]);
    cluster.create_assigned(1, OFFSETS, &[&[1]]);
    cluster.create_assigned(1, "t", &[&[1]]);
    commit(&mut coordinator(&cluster.node(1).bootstrap()), "t");
    let log = cluster.log_bytes(1, OFFSETS, 0);
    let value = log.windows(10).find(|bytes| bytes[2..] == OFFSET.to_be_bytes()).expect("the record");
    assert_eq!(value[..2], [0, if cluster.has_zookeeper() { 3 } else { 4 }]);
}

in_both_modes!(
    coordinator_that_missed_a_deletion_removes_only_offsets_with_a_topic_id,
    offset_commit_records_use_the_same_schema_version_as_apache_kafka,
);
