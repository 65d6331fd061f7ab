//! A replica loses part of its log while its broker is down. It must refetch that part, and the other replicas must
//! keep it.

use std::fs;
use std::path::{Path, PathBuf};

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::in_both_modes;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::Wire;
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches, patch_leader_epoch};

const RECORDS: i64 = 12;
/// With this setting, three records fill a segment.
const ROLL: (&str, &str) = ("log.roll.ms", "2500");

type Harm = fn(&Path);

/// The name of a topic, and what happens to the folder of its replica.
const HARMS: [(&str, Harm); 7] = [
    ("cut", |folder| cut(&segment(folder, 3), 1, 0)),
    ("torn", |folder| cut(&segment(folder, 3), 1, 20)),
    ("emptied", |folder| cut(&segment(folder, 3), 0, 0)),
    ("middle", |folder| remove(folder, 3)),
    ("last", |folder| remove(folder, 9)),
    ("epoch", |folder| {
        let mut bytes = fs::read(segment(folder, 9)).expect("the segment is there");
        let last = bytes.len() / 3 * 2;
        patch_leader_epoch(&mut bytes[last..], 256);
        fs::write(segment(folder, 9), bytes).expect("the segment can be written");
    }),
    ("epochs", |folder| {
        fs::write(folder.join("leader-epoch-checkpoint"), "0\n1\n256 0\n").expect("the file can be written");
    }),
];

fn segment(folder: &Path, base_offset: i64) -> PathBuf {
    folder.join(format!("{base_offset:020}.log"))
}

/// Leaves some batches of a segment, and some bytes of the next one.
fn cut(segment: &Path, kept: usize, more: usize) {
    let bytes = fs::read(segment).expect("the segment is there");
    fs::write(segment, &bytes[..bytes.len() / 3 * kept + more]).expect("the segment can be written");
}

fn remove(folder: &Path, base_offset: i64) {
    for kind in ["log", "index", "timeindex"] {
        fs::remove_file(segment(folder, base_offset).with_extension(kind)).expect("the file is there");
    }
}

fn write(wire: &mut Wire, topic: &str) {
    for offset in 0..RECORDS {
        let mut batch = BatchBuilder::new(0);
        batch.push_pair(1_700_000_000_000 + 1_000 * offset, None, Some(b"value"));
        let produced = wire.produce(topic, 0, batch.build().freeze()).expect("an answer to Produce");
        assert_eq!(produced, (ErrorCode::NONE, offset));
    }
}

/// The offsets that a consumer gets. `None` after an error.
fn consume(wire: &mut Wire, topic: &str) -> Option<Vec<i64>> {
    let (mut offsets, mut next) = (Vec::new(), wire.log_start(topic, 0).ok()?);
    loop {
        let (error, _, records) = wire.fetch(topic, 0, next, 1 << 20).expect("an answer to Fetch");
        offsets.extend(batches(&records).flatten().flat_map(|batch| batch.header()).map(|h| h.base_offset));
        match offsets.last() {
            Some(last) if !records.is_empty() => next = last + 1,
            _ => return (error == ErrorCode::NONE).then_some(offsets),
        }
    }
}

/// Harms the logs of broker 2. If it `leads`, it is the last one to stop and the first one to start.
fn harm_a_replica(mode: Mode, leads: bool, end: fn(&mut Node)) {
    let settings = [ROLL, ("auto.leader.rebalance.enable", "false"), ("min.insync.replicas", "1")];
    let mut cluster =
        Cluster::start(Target::Ours, &[Role::Combined, Role::Broker, Role::Broker], mode, &settings);
    let logs = HARMS.map(|(topic, _)| {
        cluster.create_assigned(1, topic, &[&[2, 3]]);
        cluster.wait_partition(2, topic, 0, |view| view.leader == Some(2) && view.isr == [2, 3]);
        write(&mut cluster.wire(2), topic);
        cluster.wait_identical(&[2, 3], topic, 0)
    });
    if leads {
        cluster.node_mut(3).stop();
        HARMS.iter().for_each(|(topic, _)| drop(cluster.wait_partition(1, topic, 0, |view| view.isr == [2])));
    }
    end(cluster.node_mut(2));
    for (topic, harm) in HARMS {
        cluster.wait_partition(1, topic, 0, |view| view.leader != Some(2));
        harm(&cluster.node(2).data().join(format!("{topic}-0")));
    }
    cluster.start_all();
    for ((topic, _), log) in HARMS.iter().zip(logs) {
        wait_for(&format!("the logs of {topic} are whole"), || {
            let view =
                cluster.wait_partition(1, topic, 0, |view| view.isr == [2, 3] && view.leader.is_some());
            let served = view.leader.and_then(|leader| consume(&mut cluster.wire(leader), topic));
            assert!(served.iter().all(|offsets| offsets.len() == RECORDS as usize), "{topic}: {served:?}");
            served.is_some() && [2, 3].iter().all(|id| cluster.log_bytes(*id, topic, 0) == log)
        });
    }
    let said = cluster.node(2).output().text(0);
    assert!(said.contains("middle-0: refetching the records from offset 3"), "{said}");
}

#[test]
fn a_follower_refetches_the_records_that_it_lost() {
    harm_a_replica(Mode::KRAFT, false, Node::stop);
}

#[test]
fn a_stopped_leader_that_lost_records_is_replaced_by_an_intact_replica() {
    harm_a_replica(Mode::KRAFT, true, Node::stop);
}

#[test]
fn a_killed_leader_that_lost_records_is_replaced_by_an_intact_replica() {
    harm_a_replica(Mode::KRAFT, true, Node::kill);
}

#[test]
fn a_leader_that_lost_records_is_replaced_by_an_intact_replica_in_zookeeper_mode() {
    harm_a_replica(Mode::ZOOKEEPER, true, Node::stop);
}

#[test]
fn a_damaged_sole_replica_serves_its_remaining_records_and_logs_the_loss_once() {
    let mut node = Node::fresh(Target::Ours, &[ROLL, ("log.retention.ms", "-1")]);
    let connect = |node: &Node| Wire::connect(&node.bootstrap()).expect("the node listens");
    for (topic, _) in HARMS {
        assert_eq!(connect(&node).create_topic(topic, 1).expect("an answer"), ErrorCode::NONE);
        write(&mut connect(&node), topic);
    }
    node.stop();
    HARMS.iter().for_each(|(topic, harm)| harm(&node.data().join(format!("{topic}-0"))));
    for is_first in [true, false] {
        let from = node.spawn();
        node.wait_ready(from);
        let left = HARMS.map(|(topic, _)| consume(&mut connect(&node), topic).map(|offsets| offsets.len()));
        assert_eq!(left, [10, 10, 9, 9, 9, 12, 12].map(Some));
        let said = node.output().text(from);
        for (topic, _) in HARMS {
            let is_about =
                |line: &&str| [" ", "/"].iter().any(|before| line.contains(&format!("{before}{topic}-0")));
            let is_told =
                said.lines().filter(is_about).any(|line| line.contains("ERROR") || line.contains("WARN"));
            assert_eq!(is_told, is_first, "{topic}:\n{said}");
        }
        node.stop();
    }
}

#[test]
fn recovery_logs_its_progress_and_truncations() {
    let mut node = Node::fresh(Target::Ours, &[ROLL, ("log.retention.ms", "-1")]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    assert_eq!(wire.create_topic("t", 1).expect("a response"), ErrorCode::NONE);
    write(&mut wire, "t");
    node.kill();
    cut(&segment(&node.data().join("t-0"), 9), 1, 20);
    let from = node.spawn();
    node.wait_ready(from);
    let said = node.output().text(from);
    for line in ["Recovering 1 logs after an unclean shutdown", "ends at offset 10", "Recovered 1 of 1 logs"]
    {
        assert!(said.contains(line), "{line}:\n{said}");
    }
}

#[test]
fn an_empty_leader_does_not_truncate_a_replica_that_lacks_one_segment() {
    let mut cluster = Cluster::start(
        Target::Ours,
        &[Role::Combined, Role::Broker, Role::Broker],
        Mode::KRAFT,
        &[ROLL, ("log.retention.ms", "-1")],
    );
    let topics = [("first", 0), ("middle", 3)];
    for (topic, _) in topics {
        cluster.create_assigned(1, topic, &[&[2, 3]]);
        write(&mut cluster.wire(2), topic);
    }
    cluster.node_mut(3).stop();
    cluster.node_mut(2).stop();
    for (topic, gone) in topics {
        fs::remove_dir_all(cluster.node(2).data().join(format!("{topic}-0"))).expect("the folder is there");
        remove(&cluster.node(3).data().join(format!("{topic}-0")), gone);
    }
    cluster.start_all();
    for (topic, gone) in topics {
        let left: Vec<i64> = (0..gone).chain(gone + 3..RECORDS).collect();
        wait_for("broker 3 serves what it has", || {
            consume(&mut cluster.wire(3), topic).as_ref() == Some(&left)
        });
        assert_eq!(batches(&cluster.wait_identical(&[2, 3], topic, 0)).count(), left.len());
    }
}

#[test]
fn deleting_a_segment_file_of_a_running_broker_fails_only_reads_of_that_segment() {
    let settings = [
        ROLL,
        ("log.retention.ms", "-1"),
        ("log.initial.task.delay.ms", "0"),
        ("log.retention.check.interval.ms", "50"),
    ];
    let mut node = Node::fresh(Target::Ours, &settings);
    let mut wire = Wire::connect(&node.bootstrap()).unwrap();
    wire.create_topic("t", 1).unwrap();
    write(&mut wire, "t");
    node.restart();

    remove(&node.data().join("t-0"), 0);
    let mut wire = Wire::connect(&node.bootstrap()).unwrap();
    let errors = [0, 3].map(|offset| wire.fetch("t", 0, offset, 1 << 20).unwrap().0);
    assert_eq!(errors, [ErrorCode::KAFKA_STORAGE_ERROR, ErrorCode::NONE]);

    assert_eq!(wire.set_config((2, "t"), "retention.ms", Some("1000")), ErrorCode::NONE);
    // If retention waits long for a busy disk, ListOffsets returns a retriable error meanwhile.
    wait_for("retention passes the missing segment", || wire.log_start("t", 0).ok() == Some(RECORDS));
}

#[test]
fn a_partition_directory_can_be_a_symlink() {
    let mut node = Node::fresh(Target::Ours, &[ROLL, ("log.retention.ms", "-1")]);
    let mut wire = Wire::connect(&node.bootstrap()).unwrap();
    wire.create_topic("t", 1).unwrap();
    write(&mut wire, "t");
    node.stop();

    let elsewhere = node.data().with_file_name("elsewhere");
    fs::rename(node.data().join("t-0"), &elsewhere).unwrap();
    std::os::unix::fs::symlink(elsewhere, node.data().join("t-0")).unwrap();
    node.start();
    assert_eq!(consume(&mut Wire::connect(&node.bootstrap()).unwrap(), "t"), Some((0..RECORDS).collect()));
}

/// Broker 2 leads a topic with twelve records, and broker 3 follows.
fn two_replicas(mode: Mode) -> Cluster {
    let settings =
        [ROLL, ("log.retention.ms", "-1"), ("replica.high.watermark.checkpoint.interval.ms", "3600000")];
    let cluster =
        Cluster::start(Target::Ours, &[Role::Combined, Role::Broker, Role::Broker], mode, &settings);
    cluster.create_assigned(1, "t", &[&[2, 3]]);
    cluster.wait_partition(2, "t", 0, |view| view.leader == Some(2) && view.isr == [2, 3]);
    write(&mut cluster.wire(2), "t");
    cluster
}

fn a_stale_replica_catches_up_before_it_replaces_a_leader_with_a_missing_segment(mode: Mode) {
    let mut cluster = two_replicas(mode);
    cluster.node_mut(3).stop();
    cluster.node_mut(2).restart();
    assert_eq!(cluster.produce("t", 0, "newest"), RECORDS);
    let whole = cluster.log_bytes(2, "t", 0);
    cluster.node_mut(2).kill();
    remove(&cluster.node(2).data().join("t-0"), 3);

    cluster.start_all();
    wait_for("both logs are whole", || [2, 3].iter().all(|id| cluster.log_bytes(*id, "t", 0) == whole));
    assert_eq!(cluster.produce("t", 0, "next"), RECORDS + 1);
}

fn a_follower_whose_oldest_segment_was_removed_warns_once_and_does_not_refetch_it(mode: Mode) {
    let mut cluster = two_replicas(mode);
    cluster.node_mut(3).stop();
    remove(&cluster.node(3).data().join("t-0"), 0);
    let left = cluster.log_bytes(3, "t", 0);

    for _ in 0..2 {
        cluster.wait_partition(1, "t", 0, |view| view.isr == [2]);
        cluster.start_all();
        cluster.wait_partition(1, "t", 0, |view| view.isr == [2, 3]);
        cluster.node_mut(3).stop();
    }
    assert!(cluster.log_bytes(3, "t", 0) == left);
    let said = cluster.node(3).output().text(0);
    assert_eq!(said.matches("the log start offset moves from 0 to 3").count(), 1, "{said}");
}

fn a_follower_keeps_its_log_if_the_leader_is_missing_the_same_segment(mode: Mode) {
    let mut cluster = two_replicas(mode);
    for id in [3, 2] {
        cluster.node_mut(id).stop();
        remove(&cluster.node(id).data().join("t-0"), 3);
    }

    cluster.start_all();
    assert_eq!(cluster.produce("t", 0, "next"), RECORDS);
    assert_eq!(batches(&cluster.wait_identical(&[2, 3], "t", 0)).count(), 10);
    let said = cluster.node(3).output().text(0);
    assert!(!said.contains("refetching"), "{said}");
}

in_both_modes!(
    a_stale_replica_catches_up_before_it_replaces_a_leader_with_a_missing_segment,
    a_follower_whose_oldest_segment_was_removed_warns_once_and_does_not_refetch_it,
    a_follower_keeps_its_log_if_the_leader_is_missing_the_same_segment,
);
