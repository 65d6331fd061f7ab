//! Compaction together with retention, offline replicas and crashes. It must keep making progress, and must never
//! change the state that a consumer ends up with.

use std::time::{Duration, SystemTime};

use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::in_both_modes;
use minikafka_tests::node::{Target, WAIT_TIMEOUT};
use minikafka_tests::wait::{until_ok, within};
use minikafka_tests::wire::{name, produce_request};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{ListOffsetsRequest, TransactionalId, WriteTxnMarkersRequest};

/// Nearly each batch has a segment of its own and is cleaned at once. The tests play the transaction coordinator.
const EAGER: [(&str, &str); 9] = [
    ("log.cleanup.policy", "compact"),
    ("log.roll.ms", "1"),
    ("log.segment.bytes", "1048576"),
    ("log.segment.delete.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "20"),
    ("log.cleaner.min.cleanable.ratio", "0"),
    ("log.cleaner.delete.retention.ms", "0"),
    ("transaction.partition.verification.enable", "false"),
    ("broker.heartbeat.interval.ms", "300"),
];
const PRODUCER: i64 = 7;
const LOOK_AGAIN: Duration = Duration::from_millis(50);

fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as i64
}

/// Sends a batch to broker 1, which leads every topic. Returns its offset.
fn send(cluster: &Cluster, topic: &str, batch: BatchBuilder, transactional_id: Option<&str>) -> i64 {
    let request = produce_request(topic, 0, batch.build().freeze())
        .with_transactional_id(transactional_id.map(|id| TransactionalId(text(id))));
    let response = cluster.wire(1).call(9, &request).expect("an answer to Produce");
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(ErrorCode(partition.error_code), ErrorCode::NONE);
    partition.base_offset
}

fn put(cluster: &Cluster, topic: &str, key: &str, value: Option<&str>) -> i64 {
    let mut batch = BatchBuilder::new(0);
    batch.push_pair(now_ms(), Some(key.as_bytes()), value.map(str::as_bytes));
    send(cluster, topic, batch, None)
}

fn put_in_transaction(cluster: &Cluster, sequence: i32, key: &str) -> i64 {
    let mut batch = BatchBuilder::new(0).producer(PRODUCER, 0, sequence).transactional(true);
    batch.push_pair(now_ms(), Some(key.as_bytes()), Some(b"value"));
    send(cluster, "t", batch, Some("id"))
}

fn end_transaction(cluster: &Cluster, producer_epoch: i16, commit: bool) {
    let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }];
    let marker = WritableTxnMarker {
        producer_id: PRODUCER,
        producer_epoch,
        transaction_result: commit,
        topics,
        ..Default::default()
    };
    let response = cluster.wire(1).call(1, &WriteTxnMarkersRequest { markers: vec![marker] });
    assert_eq!(
        response.expect("an answer to WriteTxnMarkers").markers[0].topics[0].partitions[0].error_code,
        0
    );
}

/// The offsets of the batches with records in the files of a broker.
fn stored(cluster: &Cluster, id: usize, topic: &str) -> Vec<i64> {
    let bytes = cluster.log_bytes(id, topic, 0);
    let headers = batches(&bytes).map_while(|batch| batch.ok()?.header().ok());
    headers.filter(|header| header.records_count > 0).map(|header| header.base_offset).collect()
}

/// Keeps the cleaner busy until each of these brokers has exactly the `wanted` offsets below `end`.
fn write_until(cluster: &Cluster, brokers: &[usize], end: i64, wanted: &[i64]) {
    for id in brokers {
        within(WAIT_TIMEOUT).every(LOOK_AGAIN).until_ok(&format!("broker {id} has {wanted:?}"), || {
            put(cluster, "t", "filler", Some("value"));
            let mut found = stored(cluster, *id, "t");
            let reaches_end = found.last().is_some_and(|last| *last >= end);
            found.retain(|offset| *offset < end);
            if reaches_end && found == wanted { Ok(()) } else { Err(format!("it has {found:?}")) }
        });
    }
}

/// Waits for some more cleanings on a broker.
fn clean_several_times(cluster: &Cluster, id: usize) {
    for _ in 0..4 {
        let output = cluster.node(id).output();
        let from = output.len();
        until_ok(&format!("broker {id} compacts"), || {
            let logged = output.wait(from, LOOK_AGAIN, |line| line.contains("compacted a log").then_some(()));
            logged.inspect_err(|_| {
                put(cluster, "t", "filler", Some("value"));
            })
        });
    }
}

fn markers_and_tombstones_are_kept_while_a_replica_is_offline(mode: Mode) {
    let mut cluster =
        Cluster::start(Target::Ours, &[Role::Combined, Role::Broker, Role::Broker], mode, &EAGER);
    cluster.create_assigned(1, "t", &[&[1, 2, 3]]);
    assert_eq!(
        [put(&cluster, "t", "deleted", Some("value")), put_in_transaction(&cluster, 0, "aborted")],
        [0, 1]
    );
    cluster.node_mut(3).stop();
    end_transaction(&cluster, 0, false);
    assert_eq!([put(&cluster, "t", "deleted", None), put_in_transaction(&cluster, 1, "committed")], [3, 4]);
    end_transaction(&cluster, 0, true);
    // The follower keeps them too: it may be the leader when broker 3 comes back.
    for id in [1, 2] {
        clean_several_times(&cluster, id);
    }
    write_until(&cluster, &[1, 2], 6, &[2, 3, 4, 5]);
    cluster.node_mut(3).start();
    write_until(&cluster, &[1, 2, 3], 6, &[4, 5]);
}

#[test]
fn a_replica_with_a_corrupt_tombstone_does_not_keep_the_deleted_value() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], Mode::KRAFT, &EAGER);
    cluster.node_mut(2).set("log.cleaner.enable", Some("false"));
    cluster.node_mut(2).restart();
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    assert_eq!([put(&cluster, "t", "deleted", Some("value")), put(&cluster, "t", "deleted", None)], [0, 1]);
    write_until(&cluster, &[1], 2, &[]);
    cluster.node_mut(2).stop();

    // The tombstone is the second batch of the log. Without checkpoints, the next start checks every batch.
    let data = cluster.node(2).data();
    let log = cluster.log_bytes(2, "t", 0);
    let tombstone = batches(&log).flatten().nth(1).expect("the batch of the tombstone");
    let own_segment = data.join(format!("t-0/{:020}.log", 1));
    let (segment, position) = match own_segment.exists() {
        true => (own_segment, 0),
        false => (data.join(format!("t-0/{:020}.log", 0)), tombstone.position),
    };
    let mut bytes = std::fs::read(&segment).expect("the segment is there");
    bytes[position + tombstone.bytes.len() - 1] ^= 1;
    std::fs::write(segment, bytes).expect("the segment can be written");
    for file in [".kafka_cleanshutdown", "recovery-point-offset-checkpoint"] {
        std::fs::remove_file(data.join(file)).expect("the file is there");
    }

    cluster.node_mut(2).start();
    write_until(&cluster, &[2], 2, &[]);
}

fn a_replica_from_a_backup_does_not_keep_a_deleted_value(mode: Mode) {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], mode, &EAGER);
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    put(&cluster, "t", "deleted", Some("value"));
    cluster.node_mut(2).stop();
    let (data, backup) = (cluster.node(2).data(), cluster.node(2).data().with_file_name("backup"));
    assert!(std::process::Command::new("cp").arg("-R").args([&data, &backup]).status().unwrap().success());

    cluster.node_mut(2).start();
    assert_eq!(put(&cluster, "t", "deleted", None), 1);
    write_until(&cluster, &[1], 2, &[]);
    cluster.node_mut(2).stop();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&backup, &data).unwrap();

    cluster.node_mut(2).start();
    write_until(&cluster, &[2], 2, &[]);
}

fn a_restarted_replica_of_a_compacted_topic_fetches_only_the_records_it_missed(mode: Mode) {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], mode, &EAGER);
    cluster.node_mut(2).set("log.cleaner.enable", Some("false"));
    cluster.node_mut(2).restart();
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    put(&cluster, "t", "key", Some("first"));
    cluster.wait_identical(&[1, 2], "t", 0);

    cluster.node_mut(2).stop();
    assert_eq!(["second", "third"].map(|value| put(&cluster, "t", "key", Some(value))), [1, 2]);
    write_until(&cluster, &[1], 3, &[2]);

    // A new copy would not have offset 0.
    cluster.node_mut(2).start();
    write_until(&cluster, &[2], 3, &[0, 2]);
}

in_both_modes!(
    markers_and_tombstones_are_kept_while_a_replica_is_offline,
    a_replica_from_a_backup_does_not_keep_a_deleted_value,
    a_restarted_replica_of_a_compacted_topic_fetches_only_the_records_it_missed
);

#[test]
fn recovery_does_not_reopen_a_transaction_whose_marker_was_compacted() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined], Mode::KRAFT, &EAGER);
    cluster.create_assigned(1, "t", &[&[1]]);
    put_in_transaction(&cluster, 0, "aborted");
    // These two never share a segment. The transaction is open where the second one begins.
    let large = "v".repeat(600_000);
    put(&cluster, "t", "first", Some(&large));
    let second = put(&cluster, "t", "second", Some(&large));
    // With a new epoch, nothing of the producer's last batch is kept.
    end_transaction(&cluster, 1, false);
    write_until(&cluster, &[1], 4, &[1, 2]);
    cluster.node_mut(1).kill();
    // The checkpoint is written only periodically, so it may be this old.
    let checkpoint = cluster.node(1).data().join("recovery-point-offset-checkpoint");
    std::fs::write(checkpoint, format!("0\n1\nt 0 {second}\n")).expect("the checkpoint is written");
    cluster.node_mut(1).start();
    cluster.wait_partition(1, "t", 0, |partition| partition.leader == Some(1));
    let last = put(&cluster, "t", "last", Some("value"));
    let latest = ListOffsetsPartition::default().with_timestamp(-1);
    let topic = ListOffsetsTopic::default().with_name(name("t")).with_partitions(vec![latest]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_isolation_level(1)
        .with_topics(vec![topic]);
    let response = cluster.wire(1).call(7, &request).expect("an answer to ListOffsets");
    assert_eq!(response.topics[0].partitions[0].offset, last + 1, "the last stable offset");
}

/// Cleaning `windows` takes a second, and retention would delete one of its segments several times per second.
#[test]
fn retention_does_not_starve_compaction() {
    let slow = [
        ("log.cleanup.policy", "compact,delete"),
        ("log.retention.bytes", "50000"),
        ("log.retention.check.interval.ms", "50"),
        ("log.initial.task.delay.ms", "0"),
        ("log.cleaner.io.max.bytes.per.second", "100000"),
    ];
    let cluster =
        Cluster::start(Target::Ours, &[Role::Combined], Mode::KRAFT, &[&EAGER[1..], &slow].concat());
    cluster.create_assigned(1, "windows", &[&[1]]);
    cluster.create_assigned(1, "other", &[&[1]]);
    let (output, value) = (cluster.node(1).output(), "v".repeat(10_000));
    let (mut from, mut key) = (None, 0);
    within(WAIT_TIMEOUT).every(4 * LOOK_AGAIN).until_ok("both logs are compacted twice", || {
        // No key comes twice, so only retention makes this log shorter.
        put(&cluster, "windows", &key.to_string(), Some(&value));
        key += 1;
        put(&cluster, "other", "key", Some("value"));
        if from.is_none() && cluster.wire(1).log_start("windows", 0).expect("an answer to ListOffsets") > 0 {
            from = Some(output.len());
        }
        let lines = from.map_or_else(String::new, |from| output.text(from));
        let compacted =
            |log| lines.lines().filter(|line| line.contains("compacted a log") && line.contains(log)).count();
        let cleanings = ["windows-0", "other-0"].map(compacted);
        if cleanings.iter().all(|count| *count >= 2) {
            return Ok(());
        }
        Err(format!("{cleanings:?}:\n{}", output.tail()))
    });
}
