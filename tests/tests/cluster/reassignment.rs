//! Tests moves of replicas between brokers. The data moves too, at most at the rate of the throttles, and the old
//! broker deletes it from its disk. Also tests that a deletion of records waits for all replicas.

use std::time::Duration;

use minikafka_tests::cluster::{Cluster, Mode, text};
use minikafka_tests::wait::{until_accepted, until_value, wait_for};
use minikafka_tests::wire::{Wire, batch, name};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::create_partitions_request::CreatePartitionsTopic;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreatePartitionsRequest, DeleteRecordsRequest,
    IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest,
};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// The rate of throttled moves in bytes per second, and the number of bytes to move.
const RATE: usize = 1 << 20;
const DATA: usize = 6 << 20;

minikafka_tests::in_both_modes!(
    a_reassignment_copies_the_log_and_deletes_the_old_replica,
    a_reassignment_obeys_the_replication_throttle,
    delete_records_waits_for_all_live_replicas,
);

fn cluster(mode: Mode) -> Cluster {
    let mut cluster = Cluster::of_three_to_move_in(mode);
    cluster.format();
    cluster.start_all();
    cluster
}

/// Produces to the leader with acks=all, and retries while the broker does not know that it leads. Returns the offset.
fn produce(wire: &mut Wire, topic: &str, partition: i32, value: &str) -> i64 {
    until_accepted(&format!("Produce to {topic}-{partition}"), || {
        wire.produce(topic, partition, batch(&[value])).expect("an answer to Produce")
    })
}

/// Fills partition 0 with [`DATA`] bytes.
fn fill(cluster: &Cluster, leader: usize, topic: &str) {
    let value = "x".repeat(64 << 10);
    let mut wire = cluster.wire(leader);
    for _ in 0..DATA / value.len() {
        produce(&mut wire, topic, 0, &value);
    }
}

/// Moves the replicas of partition 0 with AlterPartitionReassignments. `None` cancels the move.
fn reassign(cluster: &Cluster, topic: &str, replicas: Option<&[usize]>) {
    let replicas = replicas.map(|ids| ids.iter().map(|id| BrokerId(*id as i32)).collect());
    let partition = ReassignablePartition::default().with_partition_index(0).with_replicas(replicas);
    let topic = ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request =
        AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let answer = cluster.admin(1).call(0, &request).expect("an answer to AlterPartitionReassignments");
    let answered = &answer.responses[0].partitions[0];
    assert_eq!((answer.error_code, answered.error_code), (0, 0), "{:?}", answered.error_message);
}

/// The topics with moving replicas: the added and the removed replicas of each.
fn moves(cluster: &Cluster) -> Vec<(String, Vec<i32>, Vec<i32>)> {
    let request = ListPartitionReassignmentsRequest::default().with_topics(None).with_timeout_ms(30_000);
    let answer = cluster.admin(1).call(0, &request).expect("an answer to ListPartitionReassignments");
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
    let topics = answer.topics.iter();
    topics
        .map(|t| {
            let p = &t.partitions[0];
            (t.name.to_string(), ids(&p.adding_replicas), ids(&p.removing_replicas))
        })
        .collect()
}

fn configure(cluster: &Cluster, kind: i8, of: &str, configs: &[(&str, &str)]) {
    let set = configs.iter().map(|(key, value)| {
        AlterableConfig::default().with_name(text(key)).with_config_operation(0).with_value(Some(text(value)))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(of))
        .with_configs(set.collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let answer = cluster.wire(1).call(1, &request).expect("an answer to IncrementalAlterConfigs");
    assert_eq!(answer.responses[0].error_code, 0, "{of}: {:?}", answer.responses[0].error_message);
}

/// Waits until the node has deleted all files of the replica.
fn wait_gone(cluster: &Cluster, id: usize, topic: &str) {
    let is_left = || {
        let entries = std::fs::read_dir(cluster.node(id).data()).expect("the directory can be listed");
        let mut names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
        names.any(|name| name.starts_with(&format!("{topic}-0")))
    };
    wait_for(&format!("{topic} still lies on node {id}"), || !is_left());
}

fn a_reassignment_copies_the_log_and_deletes_the_old_replica(mode: Mode) {
    let cluster = cluster(mode);
    cluster.create_assigned(1, "moved", &[&[1, 2]]);
    fill(&cluster, 1, "moved");
    // One replica is added, and one is removed with its data. Then the leader is removed.
    reassign(&cluster, "moved", Some(&[1, 3]));
    cluster.wait_partition(1, "moved", 0, |view| view.isr == [1, 3]);
    wait_for("the move's end", || moves(&cluster).is_empty());
    let log = cluster.wait_identical(&[1, 3], "moved", 0);
    assert!(log.len() > DATA);
    wait_gone(&cluster, 2, "moved");
    reassign(&cluster, "moved", Some(&[2, 3]));
    cluster.wait_partition(1, "moved", 0, |view| view.isr == [2, 3]);
    wait_gone(&cluster, 1, "moved");
    let leader =
        cluster.wait_partition(1, "moved", 0, |view| view.leader.is_some()).leader.expect("waited for");
    let end = produce(&mut cluster.wire(leader), "moved", 0, "after the moves");
    assert_eq!(end, (DATA / (64 << 10)) as i64);
    assert!(cluster.wait_identical(&[2, 3], "moved", 0).starts_with(&log));
    // Moves the partition back to a broker that had it before. It becomes the only replica.
    reassign(&cluster, "moved", Some(&[1]));
    cluster.wait_partition(1, "moved", 0, |view| view.isr == [1] && view.leader == Some(1));
    (2..=3).for_each(|id| wait_gone(&cluster, id, "moved"));
    assert_eq!(produce(&mut cluster.wire(1), "moved", 0, "alone"), end + 1);

    // New partitions can be used at once, and their replicas fetch the data.
    let grown =
        CreatePartitionsTopic::default().with_name(name("moved")).with_count(4).with_assignments(None);
    let request = CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(30_000);
    let answer = cluster.admin(2).call(3, &request).expect("an answer to CreatePartitions");
    assert_eq!(answer.results[0].error_code, 0);
    for index in 1..4 {
        let view = cluster.wait_partition(2, "moved", index, |view| view.leader.is_some());
        let mut wire = cluster.wire(view.leader.expect("waited for"));
        assert_eq!(produce(&mut wire, "moved", index, "first"), 0);
    }
}

fn a_reassignment_obeys_the_replication_throttle(mode: Mode) {
    let cluster = cluster(mode);
    let topics = [
        ("by-leader", "leader.replication.throttled.replicas", "0:1"),
        ("by-follower", "follower.replication.throttled.replicas", "0:3"),
        ("free", "retention.ms", "-1"),
    ];
    for (topic, key, value) in topics {
        cluster.create_assigned(1, topic, &[&[1, 2]]);
        fill(&cluster, 1, topic);
        configure(&cluster, TOPIC, topic, &[(key, value)]);
    }
    let rate = RATE.to_string();
    configure(
        &cluster,
        BROKER,
        "",
        &[("leader.replication.throttled.rate", &rate), ("follower.replication.throttled.rate", &rate)],
    );
    let moved = |topic: &str| {
        reassign(&cluster, topic, Some(&[1, 2, 3]));
        wait_for(topic, || cluster.partition(1, topic, 0).is_some_and(|view| view.isr == [1, 2, 3]))
    };
    let times = topics.map(|(topic, ..)| moved(topic));
    println!("moves of {DATA} bytes at {RATE} bytes/s by leader and follower, and unthrottled: {times:?}");
    // One answer may exceed the rate, and the rate applies to at least one second.
    let least = Duration::from_secs(((DATA - (2 << 20)) / RATE) as u64);
    assert!(times[0] >= least && times[1] >= least, "{times:?}, not {least:?}");
    assert!(times[2] < times[0] && times[2] < times[1], "{times:?}");
    topics.iter().for_each(|(topic, ..)| drop(cluster.wait_identical(&[1, 2, 3], topic, 0)));

    // In-sync replicas are never throttled. So acks=all works even with a rate of almost zero.
    let names = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
    names.iter().for_each(|key| configure(&cluster, TOPIC, "by-leader", &[(key, "*")]));
    let rates = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
    rates.iter().for_each(|key| configure(&cluster, BROKER, "", &[(key, "1")]));
    fill(&cluster, 1, "by-leader");
    // A move that makes no progress is visible and can be cancelled.
    names.iter().for_each(|key| configure(&cluster, TOPIC, "free", &[(key, "*")]));
    reassign(&cluster, "free", Some(&[1]));
    wait_gone(&cluster, 3, "free");
    reassign(&cluster, "free", Some(&[1, 3]));
    assert_eq!(moves(&cluster), [("free".to_owned(), vec![3], vec![])]);
    fill(&cluster, 1, "free");
    assert_eq!(moves(&cluster).len(), 1, "6 MiB at 1 byte/s");
    reassign(&cluster, "free", None);
    assert!(moves(&cluster).is_empty());
    wait_gone(&cluster, 3, "free");
    cluster.wait_partition(1, "free", 0, |view| view.isr == [1]);
}

/// In ZooKeeper mode, a replica cannot be moved to a stopped broker.
#[test]
fn a_compacted_replica_that_is_moved_away_and_back_does_not_revive_a_deleted_key() {
    let mut cluster = Cluster::of_three_to_move_in(Mode::KRAFT);
    cluster.node(1).set("log.cleaner.backoff.ms", Some("100"));
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "users", &[&[1, 2]]);
    let quickly = [("segment.ms", "50"), ("delete.retention.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    configure(&cluster, TOPIC, "users", &[&[("cleanup.policy", "compact")], &quickly[..]].concat());
    let put = |cluster: &Cluster, key: &str, value: Option<&str>| {
        let mut batch = BatchBuilder::new(0);
        batch.push_pair(
            std::time::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as i64,
            Some(key.as_bytes()),
            value.map(str::as_bytes),
        );
        let batch = bytes::Bytes::from(batch.build());
        until_accepted("a write", || cluster.wire(1).produce("users", 0, batch.clone()).expect("a response"));
    };
    let has_key = |log: &[u8]| log.windows(4).any(|bytes| bytes == b"gone");
    put(&cluster, "gone", Some("old value"));

    cluster.node_mut(2).stop();
    reassign(&cluster, "users", Some(&[1]));
    put(&cluster, "gone", None);
    wait_for("the removal of the tombstone", || {
        put(&cluster, "other", Some("value"));
        // The files could be read in the middle of a swap, when they seem to lack the tombstone.
        let (error, _, first) = cluster.wire(1).fetch("users", 0, 0, 1 << 20).expect("a response");
        error == ErrorCode::NONE && first.windows(5).any(|bytes| bytes == b"other") && !has_key(&first)
    });
    reassign(&cluster, "users", Some(&[1, 2]));
    assert!(has_key(&cluster.log_bytes(2, "users", 0)));
    cluster.node_mut(2).start();

    cluster.wait_partition(1, "users", 0, |view| view.isr.contains(&2));
    assert!(!has_key(&cluster.log_bytes(2, "users", 0)));
}

/// Deletes records of partition 0 with DeleteRecords. Returns the error and the low watermark.
fn delete_records(wire: &mut Wire, topic: &str, offset: i64, timeout_ms: i32) -> (ErrorCode, i64) {
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(offset);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms);
    let delete = || {
        let answer = wire.call(2, &request).expect("an answer to DeleteRecords");
        let answered = &answer.topics[0].partitions[0];
        (ErrorCode(answered.error_code), answered.low_watermark)
    };
    // A disk that is slow at this moment causes a retriable error.
    until_value("DeleteRecords", delete, |(error, _)| *error != ErrorCode::KAFKA_STORAGE_ERROR)
}

fn delete_records_waits_for_all_live_replicas(mode: Mode) {
    let cluster = cluster(mode);
    cluster.create_assigned(1, "short", &[&[1, 2, 3]]);
    let mut wire = cluster.wire(1);
    (0..10).for_each(|n| assert_eq!(produce(&mut wire, "short", 0, &n.to_string()), n));
    assert_eq!(delete_records(&mut wire, "short", 4, 30_000), (ErrorCode::NONE, 4));
    // A living replica that does not follow delays the answer. A dead replica does not.
    cluster.node(3).freeze();
    assert_eq!(delete_records(&mut wire, "short", 6, 300), (ErrorCode::REQUEST_TIMED_OUT, 4));
    assert_eq!(delete_records(&mut wire, "short", 7, 60_000), (ErrorCode::NONE, 7));
    // In ZooKeeper mode, the ISR shrinks only after the broker is gone. Do not take the old one for its return.
    cluster.wait_partition(1, "short", 0, |view| view.isr == [1, 2]);
    cluster.node(3).thaw();
    cluster.wait_partition(1, "short", 0, |view| view.isr == [1, 2, 3]);
    assert_eq!(delete_records(&mut wire, "short", -1, 30_000), (ErrorCode::NONE, 10));
    // A log may start in the middle of a batch. A new replica then gets the whole batch and the log start.
    cluster.create_assigned(1, "cut", &[&[1, 2]]);
    let values: Vec<String> = (0..10).map(|n| n.to_string()).collect();
    let (error, _) = wire.produce("cut", 0, batch(&values)).expect("an answer to Produce");
    assert_eq!(error, ErrorCode::NONE);
    assert_eq!(delete_records(&mut wire, "cut", 5, 30_000), (ErrorCode::NONE, 5));
    reassign(&cluster, "cut", Some(&[1, 3]));
    cluster.wait_partition(1, "cut", 0, |view| view.isr == [1, 3]);
    cluster.wait_identical(&[1, 3], "cut", 0);
    assert_eq!(delete_records(&mut wire, "cut", 6, 30_000), (ErrorCode::NONE, 6));
    assert_eq!(delete_records(&mut wire, "short", 11, 30_000).0, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(delete_records(&mut cluster.wire(2), "short", 1, 30_000).0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}
