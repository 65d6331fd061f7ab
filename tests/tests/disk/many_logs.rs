//! A node with so many logs that it opens most of them lazily, after startup.

use std::fs;
use std::os::unix::fs::MetadataExt;

use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;

/// More than a start opens at once.
const PARTITIONS: i32 = 700;

fn write_to_all(node: &Node, offset: i64) {
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    // The node itself opens the logs from the first one on.
    for at in (0..PARTITIONS).rev() {
        assert_eq!(
            wire.produce("t", at, batch(&["x"])).expect("an answer"),
            (ErrorCode::NONE, offset),
            "t-{at}"
        );
    }
}

/// The logs also accept writes, and are checked for lost records.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn opening_logs_lazily_does_not_rewrite_leader_epoch_checkpoints() {
    let mut node = Node::prepared(Target::Ours, &[]);
    node.set_open_files(256);
    node.format();
    node.start();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("t", PARTITIONS).expect("an answer"), ErrorCode::NONE);
    write_to_all(&node, 0);
    node.stop();
    let data = node.data();
    let file = |at: i32, name: &str| data.join(format!("t-{at}/{name}"));
    let epoch_files = || {
        let inode =
            |at| fs::metadata(file(at, "leader-epoch-checkpoint")).expect("the log has a record").ino();
        (0..PARTITIONS).map(inode).collect::<Vec<_>>()
    };
    let before = epoch_files();
    node.start();
    Wire::connect(&node.bootstrap())
        .expect("it listens")
        .log_dirs()
        .expect("an answer, after all logs are open");
    node.stop();
    assert!(epoch_files() == before, "a file was replaced");

    node.start();
    write_to_all(&node, 1);
    node.stop();
    for at in 0..PARTITIONS {
        fs::write(file(at, "00000000000000000000.log"), "").expect("the segment can be emptied");
    }
    let from = node.output().len();
    node.start();
    let mut named = 0;
    let all_named = |line: &str| {
        named += i32::from(line.contains("but it was longer when the node stopped"));
        (named == PARTITIONS).then_some(())
    };
    node.output()
        .wait(from, WAIT_TIMEOUT, all_named)
        .expect("each loss is named, although nobody asks for the log");
}

/// The checkpoints still have the offsets of the deleted topic.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn recreating_a_topic_does_not_rewrite_checkpoints_for_each_partition() {
    const PARTITIONS: i32 = 300;
    Need::Linux.require();
    let mut node = Node::fresh(Target::Ours, &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("t", PARTITIONS).expect("an answer"), ErrorCode::NONE);
    (0..PARTITIONS).for_each(|at| _ = wire.produce("t", at, batch(&["x"])).expect("an answer"));
    node.restart();
    let written = || {
        let io = fs::read_to_string(format!("/proc/{}/io", node.pid())).expect("the node runs");
        io.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse::<i32>().ok()).expect("a count")
    };
    let (mut wire, before) = (Wire::connect(&node.bootstrap()).expect("it listens"), written());
    assert_eq!(wire.delete_topic("t").expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.create_topic("t", PARTITIONS).expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.produce("t", PARTITIONS - 1, batch(&["x"])).expect("an answer"), (ErrorCode::NONE, 0));
    let per_partition = (written() - before) / PARTITIONS;
    assert!(per_partition < 1_000, "{per_partition} bytes");
}
