//! Logs with message formats 0 and 1 must be served. A log with an unknown, newer format must be left untouched.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::in_both_modes;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{Wire, batch, name};
use protocol::ErrorCode;
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::{FindCoordinatorRequest, GroupId, OffsetFetchRequest};

/// Written by Apache Kafka 3.9.2: both formats, plain and with gzip, snappy and lz4. The record at offset n has the key
/// `k{n % 7}` and the value `v{n}`. There are none at 41 and 43, and 42 is a tombstone. The last one is 45.
const OLD: &[u8] = include_bytes!("../../../crates/protocol/testdata/old-formats.log");
/// A wrapper of format 1 with gzip, as Apache Kafka 3.9.2 writes it. The group `g` commits the offsets 11 and then 12 for
/// partition 0 of `t`.
const OLD_COMMITS: &[u8] = include_bytes!("../../testdata/old-format-offsets.log");

fn first_segment(node: &Node, partition: &str) -> PathBuf {
    node.data().join(partition).join("00000000000000000000.log")
}

fn wire(node: &Node) -> Wire {
    Wire::connect(&node.bootstrap()).expect("the node listens")
}

/// A stopped node with an empty topic `t`.
fn stopped(extra: &[(&str, &str)]) -> Node {
    let mut node = Node::fresh(Target::from_env(), extra);
    assert_eq!(wire(&node).create_topic("t", 1).expect("an answer"), ErrorCode::NONE);
    node.stop();
    node
}

fn kcat(node: &Node, from: &str) -> Vec<String> {
    let words = [
        "-b",
        &node.bootstrap(),
        "-C",
        "-t",
        "t",
        "-o",
        from,
        "-e",
        "-q",
        "-X",
        "check.crcs=true",
        "-f",
        "%o %k %s\\n",
    ];
    let output = Command::new("timeout").args(["60", "kcat"]).args(words).output().expect("kcat runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

fn lines(offsets: impl IntoIterator<Item = i64>) -> Vec<String> {
    let line = |n| if n == 42 { "42 k0 ".to_owned() } else { format!("{n} k{} v{n}", n % 7) };
    offsets.into_iter().map(line).collect()
}

#[test]
#[ignore = "needs kcat"]
fn kcat_reads_old_message_formats_before_and_after_compaction() {
    Need::Kcat.require();
    let mut node = stopped(&[("log.cleaner.backoff.ms", "20")]);
    fs::write(first_segment(&node, "t-0"), OLD).expect("the segment is written");
    node.start();
    let from = |first| lines((first..40).chain([40, 42, 44, 45]));
    assert_eq!(kcat(&node, "beginning"), from(0));
    assert_eq!(kcat(&node, "17"), from(17));
    assert_eq!(kcat(&node, "s@1500000032000"), from(32));
    node.stop();
    fs::write(node.data().join("t-0/00000000000000000046.log"), []).expect("the segment is written");
    node.set("log.cleanup.policy", Some("compact"));
    node.start();
    let is_compacted = |line: &str| line.contains("compacted a log").then_some(());
    node.output().wait(0, WAIT_TIMEOUT, is_compacted).expect("the log is compacted");
    assert_eq!(kcat(&node, "beginning"), lines([34, 36, 39, 40, 42, 44, 45]));
}

fn a_follower_replicates_old_message_formats_unchanged(mode: Mode) {
    let mut cluster = Cluster::start(Target::from_env(), &[Role::Combined, Role::Broker], mode, &[]);
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    cluster.node_mut(2).stop();
    cluster.node_mut(1).stop();
    fs::write(first_segment(cluster.node(1), "t-0"), OLD).expect("the segment is written");
    cluster.start_all();
    cluster.wait_partition(1, "t", 0, |partition| partition.isr == [1, 2]);
    assert_eq!(cluster.produce("t", 0, "new"), 46);
    assert!(cluster.wait_identical(&[1, 2], "t", 0).starts_with(OLD));
    cluster.node_mut(2).kill();
    cluster.node_mut(2).start();
    assert_eq!(cluster.produce("t", 0, "newer"), 47);
    assert!(cluster.wait_identical(&[1, 2], "t", 0).starts_with(OLD));
}

in_both_modes!(a_follower_replicates_old_message_formats_unchanged);

/// The offset of the group `g`, as soon as it has a coordinator.
fn committed(node: &Node) -> i64 {
    let topic = OffsetFetchRequestTopic::default().with_name(name("t")).with_partition_indexes(vec![0]);
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(Some(vec![topic]));
    let mut wire = wire(node);
    let fetch = || {
        wire.call(3, &FindCoordinatorRequest::default().with_key(text("g")))
            .expect("an answer to FindCoordinator");
        wire.call(7, &request).expect("an answer to OffsetFetch")
    };
    let response = until_value("OffsetFetch", fetch, |response| response.error_code == 0);
    response.topics[0].partitions[0].committed_offset
}

#[test]
fn committed_offsets_in_old_message_formats_are_loaded() {
    let mut node = stopped(&[("offsets.topic.num.partitions", "1")]).started();
    assert_eq!(committed(&node), -1);
    node.stop();
    fs::write(first_segment(&node, "__consumer_offsets-0"), OLD_COMMITS).expect("the segment is written");
    node.start();
    assert_eq!(committed(&node), 12);
}

fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = fs::read_dir(dir).expect("a folder").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> = paths.map(|path| (path.clone(), fs::read(path).expect("a file"))).collect();
    files.sort();
    files
}

#[test]
fn an_unknown_message_format_fails_startup_and_changes_no_file() {
    let mut node = stopped(&[]);
    // With a second directory, the node could start without the first one.
    let other = tempfile::tempdir().expect("a directory");
    node.set("log.dirs", Some(&format!("{},{}", node.data().display(), other.path().display())));
    node.format_as(&["--ignore-formatted", "--standalone"]);
    let mut later = batch(&["value"]).to_vec();
    later[16] = 3;
    let segment = first_segment(&node, "t-0");
    fs::write(&segment, later).expect("the segment is written");
    let before = files(&node.data().join("t-0"));
    let (code, output) = node.try_start().expect_err("it must not start");
    let named = [&*segment.to_string_lossy(), "message format 3", "Run the version"]
        .map(|part| output.contains(part));
    assert_eq!((code, named), (Some(1), [true; 3]), "{output}");
    assert_eq!(files(&node.data().join("t-0")), before);
}
