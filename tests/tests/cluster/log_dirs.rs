//! Tests brokers with several log directories in a cluster. Replicas can move between directories, also if the node is
//! killed meanwhile. If a directory fails, its partitions get other leaders.

use std::fs;
use std::path::PathBuf;

use minikafka_tests::cluster::{Cluster, Mode, text};
use minikafka_tests::faults::Injection;
use minikafka_tests::kafka_tools::Tools;
use minikafka_tests::node::process::proc_path;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::name;
use protocol::ErrorCode;
use protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use protocol::messages::describe_log_dirs_response::DescribeLogDirsPartition;
use protocol::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};
use serde_json::json;

const REASSIGN: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
const LOG_DIRS: &str = "org.apache.kafka.tools.LogDirsCommand";
const DATA: usize = 6 << 20;
const VALUE: usize = 64 << 10;

/// Three nodes with two directories each.
fn cluster() -> Cluster {
    let mut cluster = Cluster::of_three_to_move_in(Mode::from_env());
    for id in 1..=3 {
        let dirs = dirs(&cluster, id).map(|dir| dir.display().to_string()).join(",");
        cluster.node(id).set("log.dirs", Some(&dirs));
    }
    cluster.format();
    cluster.start_all();
    cluster
}

/// The directories of a node. The first one has the metadata log.
fn dirs(cluster: &Cluster, id: usize) -> [PathBuf; 2] {
    let first = cluster.node(id).data();
    let second = first.with_file_name("data-2");
    [first, second]
}

/// The state of partition 0 of the topic in each directory of a node, from DescribeLogDirs.
fn described(cluster: &Cluster, id: usize, topic: &str) -> [Option<DescribeLogDirsPartition>; 2] {
    let request = DescribeLogDirsRequest::default().with_topics(None);
    let answer = cluster.wire(id).call(4, &request).expect("an answer to DescribeLogDirs");
    dirs(cluster, id).map(|dir| {
        let result = answer.results.iter().find(|result| *result.log_dir == *dir.display().to_string());
        let topics = &result.expect("the directory is described").topics;
        topics.iter().find(|t| *t.name == name(topic)).map(|t| t.partitions[0].clone())
    })
}

/// The index of the directory with the replica.
fn home(cluster: &Cluster, id: usize, topic: &str) -> usize {
    let here = |found: &Option<DescribeLogDirsPartition>| found.as_ref().is_some_and(|p| !p.is_future_key);
    described(cluster, id, topic).iter().position(here).expect("the node has the replica")
}

/// Moves partition 0 with AlterReplicaLogDirs. Returns its error.
fn alter(cluster: &Cluster, id: usize, topic: &str, to: usize) -> ErrorCode {
    let topic = AlterReplicaLogDirTopic::default().with_name(name(topic)).with_partitions(vec![0]);
    let path = dirs(cluster, id)[to].display().to_string();
    let dir = AlterReplicaLogDir::default().with_path(text(&path)).with_topics(vec![topic]);
    let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]);
    let answer = cluster.wire(id).call(2, &request).expect("an answer to AlterReplicaLogDirs");
    ErrorCode(answer.results[0].partitions[0].error_code)
}

fn log_of(cluster: &Cluster, id: usize, topic: &str) -> Vec<u8> {
    let folder = dirs(cluster, id)[home(cluster, id, topic)].join(format!("{topic}-0"));
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut segments: Vec<_> = entries.filter(|path| path.extension().is_some_and(|e| e == "log")).collect();
    segments.sort();
    segments.iter().flat_map(|path| fs::read(path).unwrap_or_default()).collect()
}

/// All folders of the topic on a node, in any state.
fn folders(cluster: &Cluster, id: usize, topic: &str) -> Vec<PathBuf> {
    let entries = dirs(cluster, id).into_iter().flat_map(|dir| fs::read_dir(dir).expect("a directory"));
    let paths = entries.flatten().map(|entry| entry.path());
    paths.filter(|path| path.file_name().is_some_and(|n| n.to_string_lossy().starts_with(topic))).collect()
}

#[test]
#[ignore = "needs Java"]
fn a_replica_move_between_log_directories_resumes_after_the_broker_is_killed() {
    let mut cluster = cluster();
    let mut tools = Tools::start();
    cluster.create_assigned(1, "moved", &[&[1, 2]]);
    let value = "x".repeat(VALUE);
    (0..DATA / VALUE).for_each(|n| assert_eq!(cluster.produce("moved", 0, &value), n as i64));
    let from = home(&cluster, 1, "moved");
    let to = 1 - from;

    // Moves the replica like Kafka's tool does, and slowly.
    let bootstrap = cluster.node(2).bootstrap();
    let target = dirs(&cluster, 1)[to].display().to_string();
    let plan = json!({"topic": "moved", "partition": 0, "replicas": [1, 2], "log_dirs": [target, "any"]});
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(file.path(), json!({"version": 1, "partitions": [plan]}).to_string())
        .expect("it can be written");
    let file = file.path().display().to_string();
    let words = ["--bootstrap-server", &bootstrap, "--reassignment-json-file", &file];
    let execute = ["--execute", "--replica-alter-log-dirs-throttle", "1000000"];
    let printed = tools.must(REASSIGN, &[&words[..], &execute].concat(), "");
    assert!(printed.contains("for replica moved-0 with broker 1"), "{printed}");
    let moving = |cluster: &Cluster| described(cluster, 1, "moved")[to].clone();
    wait_for("a copy that has begun", || moving(&cluster).is_some_and(|p| p.partition_size > 0));
    let seen = moving(&cluster).expect("it is there");
    assert!(seen.is_future_key && seen.offset_lag > 0, "{seen:?}");
    let is_future =
        |path: &PathBuf| path.extension().is_some_and(|e| e.to_string_lossy().ends_with("-future"));
    assert!(folders(&cluster, 1, "moved").iter().any(is_future), "{:?}", folders(&cluster, 1, "moved"));
    let printed =
        tools.must(LOG_DIRS, &["--bootstrap-server", &bootstrap, "--describe", "--broker-list", "1"], "");
    assert!(printed.contains("\"isFuture\":true"), "{printed}");
    let printed = tools.must(REASSIGN, &[&words[..], &["--verify", "--preserve-throttles"]].concat(), "");
    assert!(printed.contains("Reassignment of replica moved-0-1 is still in progress."), "{printed}");

    // After a kill during the move, the replica is in its old directory, and the move continues.
    cluster.node_mut(1).kill();
    cluster.produce("moved", 0, "while node 1 is down");
    cluster.start_all();
    assert_eq!(home(&cluster, 1, "moved"), from);
    cluster.produce("moved", 0, "while the move goes on");
    wait_for("the replica in its new directory", || home(&cluster, 1, "moved") == to);
    let printed = tools.must(REASSIGN, &[&words[..], &["--verify"]].concat(), "");
    assert!(printed.contains("Reassignment of replica moved-0-1 completed successfully."), "{printed}");
    cluster.wait_partition(2, "moved", 0, |view| view.isr == [1, 2]);
    cluster.produce("moved", 0, "after the move");
    wait_for("one folder", || folders(&cluster, 1, "moved").len() == 1);
    wait_for("the same log", || log_of(&cluster, 1, "moved") == log_of(&cluster, 2, "moved"));

    // After another kill, the replica is in the new directory and can lead. Then it moves back. The last move is
    // cancelled, so the replica stays.
    cluster.node_mut(1).kill();
    cluster.start_all();
    assert_eq!(home(&cluster, 1, "moved"), to);
    cluster.wait_partition(2, "moved", 0, |view| view.isr == [1, 2]);
    cluster.node_mut(2).stop();
    let end = cluster.produce("moved", 0, "by node 1");
    assert_eq!(alter(&cluster, 1, "moved", from), ErrorCode::NONE);
    wait_for("the leader in its old directory", || home(&cluster, 1, "moved") == from);
    assert_eq!(cluster.produce("moved", 0, "again"), end + 1);
    assert_eq!(alter(&cluster, 1, "moved", to), ErrorCode::NONE);
    assert_eq!(alter(&cluster, 1, "moved", from), ErrorCode::NONE);
    cluster.start_all();
    cluster.wait_partition(1, "moved", 0, |view| view.isr == [1, 2]);
    wait_for("one folder", || folders(&cluster, 1, "moved").len() == 1);
    wait_for("the same log", || log_of(&cluster, 1, "moved") == log_of(&cluster, 2, "moved"));
}

#[test]
#[ignore = "needs strace"]
fn partitions_in_a_failed_log_directory_get_new_leaders() {
    let mut cluster = cluster();
    // Node 1 has two replicas, one in each directory.
    for topic in ["first", "second"] {
        cluster.create_assigned(1, topic, &[&[1, 2]]);
        assert_eq!(cluster.produce(topic, 0, "before"), 0);
        cluster.wait_partition(1, topic, 0, |view| view.isr == [1, 2]);
    }
    let homes = ["first", "second"].map(|topic| home(&cluster, 1, topic));
    assert_ne!(homes[0], homes[1], "each directory gets one");
    // The second replica moved to the directory without the metadata. The controller knows this only from the move.
    let (moved, kept) = if homes[0] == 0 { ("first", "second") } else { ("second", "first") };
    assert_eq!(alter(&cluster, 1, moved, 1), ErrorCode::NONE);
    wait_for("the move", || home(&cluster, 1, moved) == 1);
    assert_eq!(alter(&cluster, 1, kept, 0), ErrorCode::NONE);
    wait_for("the move", || home(&cluster, 1, kept) == 0);
    let broken = dirs(&cluster, 1)[1].clone();
    let injected =
        Injection::begin(cluster.node(1).pid(), &broken.join(format!("{moved}-0")), "pwrite64", "EIO");
    assert_eq!(cluster.produce(moved, 0, "by the other"), 1);
    let view = cluster.wait_partition(2, moved, 0, |view| view.leader == Some(2));
    assert_eq!(view.isr, [2]);
    drop(injected);
    // The other directory keeps working.
    assert_eq!(cluster.produce(kept, 0, "on"), 1);
    assert_eq!(cluster.partition(1, kept, 0).and_then(|view| view.leader), Some(1));
    let codes = cluster.wire(1).log_dirs().expect("an answer to DescribeLogDirs");
    assert_eq!(codes[&broken.display().to_string()], ErrorCode::KAFKA_STORAGE_ERROR);
    assert_eq!(alter(&cluster, 1, kept, 1), ErrorCode::KAFKA_STORAGE_ERROR);
    // After the repair of the disk, the replica comes back.
    cluster.node_mut(1).restart();
    cluster.wait_partition(2, moved, 0, |view| view.isr == [1, 2]);
    assert_eq!(home(&cluster, 1, moved), 1);
    wait_for("the same log", || log_of(&cluster, 1, moved) == log_of(&cluster, 2, moved));
}

/// A move ends with syncs under the lock of the partition.
#[test]
#[ignore = "needs strace"]
fn describe_log_dirs_lists_a_replica_throughout_its_move_on_a_slow_disk() {
    let cluster = cluster();
    cluster.create_assigned(1, "moved", &[&[1]]);
    assert_eq!(cluster.produce("moved", 0, "before"), 0);
    let _slow = Injection::slow_syncs(cluster.node(1).pid());
    for _ in 0..3 {
        let to = 1 - home(&cluster, 1, "moved");
        assert_eq!(alter(&cluster, 1, "moved", to), ErrorCode::NONE);
        wait_for("the move", || home(&cluster, 1, "moved") == to);
    }
}

/// The bytes that a node has read from files and sockets since its start.
fn bytes_read(cluster: &Cluster, id: usize) -> usize {
    let io = fs::read_to_string(proc_path(cluster.node(id).pid(), "io")).expect("the node runs");
    io.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).expect("the system counts")
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_clean_restart_does_not_reread_the_future_replica() {
    const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
    const COPIED: i64 = 8 << 20;
    let mut cluster = cluster();
    cluster.create_assigned(1, "moved", &[&[1]]);
    let value = "x".repeat(512 << 10);
    (0..40).for_each(|n| assert_eq!(cluster.produce("moved", 0, &value), n));
    let to = 1 - home(&cluster, 1, "moved");
    cluster.node(1).set(RATE, Some("4000000"));
    cluster.node_mut(1).restart();
    assert_eq!(alter(&cluster, 1, "moved", to), ErrorCode::NONE);
    let size =
        |cluster: &Cluster| described(cluster, 1, "moved")[to].as_ref().map_or(0, |p| p.partition_size);
    wait_for("half of a copy", || size(&cluster) >= COPIED);

    cluster.node(1).set(RATE, Some("1000"));
    cluster.node_mut(1).restart();
    let read = bytes_read(&cluster, 1);
    assert!(read < COPIED as usize / 2, "{read} bytes were read before the node served");
    wait_for("the copy that was begun", || size(&cluster) >= COPIED);
    cluster.node(1).set(RATE, None);
    cluster.node_mut(1).restart();
    wait_for("the replica in its new directory", || home(&cluster, 1, "moved") == to);
    assert_eq!(cluster.produce("moved", 0, "after the move"), 40);
}

#[test]
fn a_new_replica_is_created_in_the_log_directory_that_was_requested_earlier() {
    let cluster = cluster();
    for (topic, wanted) in [("first", 0), ("second", 1), ("third", 1), ("fourth", 0)] {
        for id in 1..=3 {
            assert_eq!(alter(&cluster, id, topic, wanted), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }
        cluster.create_assigned(1, topic, &[&[1, 2, 3]]);
        for id in 1..=3 {
            wait_for("the replica", || described(&cluster, id, topic).iter().any(Option::is_some));
            assert_eq!(home(&cluster, id, topic), wanted, "{topic} on {id}");
        }
    }
}
