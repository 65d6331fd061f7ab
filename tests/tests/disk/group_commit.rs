//! Tests the syncs of writes: requests share their syncs, and nothing is acknowledged or visible before its sync. The tests
//! count syncs, hold them or let them fail.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use minikafka_tests::cluster::{Cluster, Mode, Role, log_bytes, text};
use minikafka_tests::faults::Injection;
use minikafka_tests::needs::Need;
use minikafka_tests::node::output::Output;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{NO_SYNCS, Node, Target, WAIT_TIMEOUT};
use minikafka_tests::scrape::{Scrape, get};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{
    FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest, WriteTxnMarkersRequest,
};

/// How long a test looks for a response that must not come.
const SILENCE: Duration = Duration::from_millis(100);
/// The resource type of a topic's configuration.
const TOPIC: i8 = 2;

/// A node with two log directories. The topic `t` has a partition in each, with one record.
struct Synced {
    node: Node,
    metrics: String,
}

impl Synced {
    /// With an explicit `flush.messages`.
    fn start(flush_messages: &str) -> Synced {
        Synced::with(&[("log.flush.interval.messages", flush_messages)])
    }

    fn with(settings: &[(&str, &str)]) -> Synced {
        let metrics = format!("127.0.0.1:{}", free_port());
        let node = Node::prepared(Target::Ours, settings);
        let other = node.data().with_file_name("other");
        node.set("log.dirs", Some(&format!("{},{}", node.data().display(), other.display())));
        node.set("metrics.listener", Some(&format!("http://{metrics}")));
        node.set("offsets.topic.num.partitions", Some("1"));
        // The records have old timestamps. A marker must not begin a new segment, whose syncs are not held.
        node.set("log.roll.hours", Some("1000000"));
        node.set("log.retention.ms", Some("-1"));
        node.format();
        let it = Synced { node: node.started(), metrics };
        assert_eq!(it.wire().create_topic("t", 2).expect("a response"), ErrorCode::NONE);
        (0..2).for_each(|partition| assert_eq!(it.produce(partition), (ErrorCode::NONE, 0)));
        assert!(other.join("t-1").is_dir() && it.node.data().join("t-0").is_dir());
        it
    }

    fn wire(&self) -> Wire {
        Wire::connect(&self.node.bootstrap()).expect("the node listens")
    }

    fn produce(&self, partition: i32) -> (ErrorCode, i64) {
        self.wire().produce("t", partition, batch(&["value"])).expect("a response")
    }

    /// The high watermark in the response to a Fetch request, and whether it has records.
    fn fetch(&self, topic: &str, offset: i64) -> (i64, bool) {
        let (_, high_watermark, records) = self.wire().fetch(topic, 0, offset, 1 << 20).expect("a response");
        (high_watermark, !records.is_empty())
    }

    /// Waits until a held sync has lasted for several seconds.
    fn wait_for_slow_disk_warning(&self) {
        let is_warning = |line: &str| line.contains("has not responded for several seconds").then_some(());
        self.node.output().wait(0, WAIT_TIMEOUT, is_warning).expect("a warning");
    }

    fn syncs(&self) -> u64 {
        Scrape::of(&self.metrics).sum("kafka_log_logflushstats_logflushrateandtimems_count") as u64
    }

    /// Sends `each` requests to partition 1 on each connection before it reads a response. Half of them have acks=1.
    fn burst(&self, connections: usize, each: usize) -> Vec<(ErrorCode, i64)> {
        let mut wires: Vec<Wire> = (0..connections).map(|_| self.wire()).collect();
        let send = |n: usize| (n / each, send(&mut wires[n / each], 1, [1, -1][n % 2]));
        let sent: Vec<_> = (0..connections * each).map(send).collect();
        sent.into_iter().map(|(at, id)| wires[at].produced(id).expect("a response")).collect()
    }
}

fn send(wire: &mut Wire, partition: i32, acks: i16) -> i32 {
    wire.send(9, &produce_request("t", partition, batch(&["value"])).with_acks(acks)).expect("it listens")
}

/// The syncs of a partition's first segment hang until this is dropped.
struct HeldSyncs(Child);

impl Drop for HeldSyncs {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn hold_syncs(node: &Node, folder: &str) -> HeldSyncs {
    hold_syncs_of(node, &[node.data().join(folder).join("00000000000000000000.log")])
}

fn hold_syncs_of(node: &Node, paths: &[PathBuf]) -> HeldSyncs {
    Need::Strace.require();
    let mut strace = Command::new("strace");
    strace.args(["-f", "-o", "/dev/null", "--inject=fsync,fdatasync:delay_enter=600s"]);
    strace.args(["-p", &node.pid().to_string()]);
    for path in paths {
        strace.arg("-P").arg(path.canonicalize().expect("it is there"));
    }

    let mut held = HeldSyncs(strace.stderr(Stdio::piped()).spawn().expect("strace starts"));
    let output = Output::default();
    output.follow(held.0.stderr.take().expect("stderr is piped"));
    output.wait(0, WAIT_TIMEOUT, |line| line.contains("attached").then_some(())).expect("strace attaches");
    held
}

#[track_caller]
fn assert_waits(wire: &mut Wire) {
    assert!(!wire.is_answered(SILENCE).expect("the connection stays"), "a response before the sync");
}

#[test]
#[ignore = "needs strace"]
fn concurrent_produce_requests_share_their_syncs() {
    let it = Synced::start("1");
    let _slow = Injection::slow_syncs(it.node.pid());
    for (connections, each) in [(16, 1), (1, 16)] {
        let before = it.syncs();
        assert!(it.burst(connections, each).iter().all(|(error, _)| *error == ErrorCode::NONE));
        let syncs = it.syncs() - before;
        assert!((1..=8).contains(&syncs), "{syncs} syncs for 16 requests on {connections} connections");
    }
}

#[test]
fn a_log_is_synced_when_its_unsynced_records_reach_flush_messages() {
    let it = Synced::start("3");
    let syncs_after = |offset| {
        assert_eq!(it.produce(0), (ErrorCode::NONE, offset));
        it.syncs()
    };
    assert_eq!((1..7).map(syncs_after).collect::<Vec<_>>(), [0, 1, 1, 1, 2, 2]);
    assert_eq!(it.wire().set_config((TOPIC, "t"), "flush.messages", Some("1")), ErrorCode::NONE);
    wait_for("the new setting syncs the last record of both partitions", || it.syncs() == 4);
}

/// Retries of the batch also wait for the sync.
#[test]
#[ignore = "needs strace"]
fn a_batch_is_not_acknowledged_or_visible_before_it_is_synced() {
    let it = Synced::with(&[]);
    let mut records = BatchBuilder::new(0).producer(7, 0, 0);
    records.push_pair(1_700_000_000_000, None, Some(b"value"));
    let request = produce_request("t", 0, records.build().freeze());
    let held = hold_syncs(&it.node, "t-0");
    // The timeout of a request applies only to replication.
    let waiting = [(1, 0), (1, 60_000), (-1, 0), (-1, 60_000)].map(|(acks, timeout_ms)| {
        let mut wire = it.wire();
        let id =
            wire.send(9, &request.clone().with_acks(acks).with_timeout_ms(timeout_ms)).expect("it listens");
        assert_waits(&mut wire);
        (wire, id)
    });
    let is_visible = || !it.wire().fetch("t", 0, 1, 1 << 20).expect("a response").2.is_empty();
    assert!(!is_visible());
    drop(held);
    for (mut wire, id) in waiting {
        assert_eq!(wire.produced(id).expect("a response"), (ErrorCode::NONE, 1));
    }
    wait_for("the record is visible", is_visible);
}

#[test]
#[ignore = "needs strace"]
fn requests_that_wait_for_a_sync_are_completed_before_shutdown() {
    let mut it = Synced::start("1");
    let (mut wire, held) = (it.wire(), hold_syncs(&it.node, "t-0"));
    let ids = [1, -1].map(|acks| send(&mut wire, 0, acks));
    wait_for("both are appended", || log_bytes(&it.node.data(), "t", 0).len() == 3 * batch(&["value"]).len());
    it.node.terminate();
    assert_waits(&mut wire);
    drop(held);
    assert_eq!(ids.map(|id| wire.produced(id).expect("a response")), [1, 2].map(|at| (ErrorCode::NONE, at)));
    assert_eq!(it.node.wait_end(), Some(143));
}

#[test]
#[ignore = "needs strace"]
fn a_transaction_marker_waits_for_its_sync() {
    let it = Synced::with(&[]);
    let topics = vec![WritableTxnMarkerTopic { name: "t".to_owned(), partition_indexes: vec![0] }];
    let markers = vec![WritableTxnMarker { producer_id: 7, topics, ..WritableTxnMarker::default() }];
    let (mut wire, held) = (it.wire(), hold_syncs(&it.node, "t-0"));
    let id = wire.send(1, &WriteTxnMarkersRequest { markers }).expect("it listens");
    assert_waits(&mut wire);
    drop(held);
    let response = wire.receive::<WriteTxnMarkersRequest>(1, id).expect("a response");
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, 0);
}

#[test]
#[ignore = "needs strace"]
fn offset_commits_of_one_connection_wait_for_a_shared_sync_and_keep_their_order() {
    let it = Synced::with(&[]);
    let commit = |offset| {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default().with_name(name("t")).with_partitions(vec![partition]);
        OffsetCommitRequest::default().with_group_id(GroupId(text("g"))).with_topics(vec![topic])
    };
    let mut wire = it.wire();
    wait_for("the group has a coordinator", || {
        wire.call(3, &FindCoordinatorRequest::default().with_key(text("g"))).expect("a response");
        wire.call(8, &commit(0)).expect("a response").topics[0].partitions[0].error_code == 0
    });
    let appended = || batches(&log_bytes(&it.node.data(), "__consumer_offsets", 0)).count();
    let before = appended();

    let held = hold_syncs(&it.node, "__consumer_offsets-0");
    let ids: Vec<_> = (1..=200).map(|offset| wire.send(8, &commit(offset)).expect("it listens")).collect();
    let fetch = OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(None);
    let fetch_id = wire.send(5, &fetch).expect("it listens");
    wait_for("all commits are appended", || appended() == before + ids.len());
    assert_waits(&mut wire);

    drop(held);
    for id in ids {
        let response = wire.receive::<OffsetCommitRequest>(8, id).expect("a response");
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
    }
    let fetched = wire.receive::<OffsetFetchRequest>(5, fetch_id).expect("a response");
    assert_eq!(fetched.topics[0].partitions[0].committed_offset, 200);
}

#[test]
#[ignore = "needs strace"]
fn a_failed_sync_fails_every_request_that_waited_for_it() {
    let it = Synced::start("1");
    let other = it.node.data().with_file_name("other");
    let _broken = Injection::begin(it.node.pid(), &other, "fsync,fdatasync", "EIO:delay_enter=300ms");
    assert_eq!(it.burst(4, 4), [(ErrorCode::KAFKA_STORAGE_ERROR, -1); 16]);
    assert_eq!(it.produce(0), (ErrorCode::NONE, 1));
}

#[test]
fn kafkas_default_turns_syncs_off_and_the_log_says_so() {
    for (settings, syncs, message) in [
        (&[][..], 2, "are synced to disk before they are acknowledged (log.flush.interval.messages=1)"),
        (&[NO_SYNCS], 0, "a power loss can lose them (log.flush.interval.messages=9223372036854775807)"),
    ] {
        let it = Synced::with(settings);
        assert_eq!(it.syncs(), syncs);
        it.node.output().wait(0, WAIT_TIMEOUT, |line| line.contains(message).then_some(())).expect(message);
    }
}

#[test]
#[ignore = "needs strace"]
fn a_slow_sync_delays_only_the_writers_that_wait_for_it() {
    let it = Synced::with(&[]);
    let mut waiting = it.wire();
    let held = hold_syncs(&it.node, "t-0");
    let waiting_id = send(&mut waiting, 0, -1);
    it.wait_for_slow_disk_warning();

    send(&mut it.wire(), 0, 0);
    wait_for("an append goes on", || log_bytes(&it.node.data(), "t", 0).len() == 3 * batch(&["value"]).len());
    assert_eq!(it.fetch("t", 0), (1, true));
    assert_eq!(get(&it.metrics, "/health/ready").expect("a response").status, 200);

    drop(held);
    assert_eq!(waiting.produced(waiting_id).expect("a response"), (ErrorCode::NONE, 1));
}

#[test]
#[ignore = "needs strace"]
fn a_sync_that_hangs_fails_only_its_own_directory() {
    let it = Synced::with(&[("replica.lag.time.max.ms", "10000")]);
    let mut wire = it.wire();
    let _held = hold_syncs(&it.node, "t-0");

    let id = wire.send(9, &produce_request("t", 0, batch(&["value"])).with_timeout_ms(600_000));
    let response = wire.produced(id.expect("it listens")).expect("a response");

    assert_eq!(response, (ErrorCode::KAFKA_STORAGE_ERROR, -1));
    assert_eq!(it.produce(1), (ErrorCode::NONE, 1));
}

#[test]
#[ignore = "needs strace"]
fn retention_does_not_block_a_partition_while_it_syncs() {
    let it = Synced::with(&[("log.retention.check.interval.ms", "50"), ("log.initial.task.delay.ms", "0")]);
    let mut wire = it.wire();
    assert_eq!(wire.set_config((TOPIC, "t"), "internal.segment.bytes", Some("100")), ErrorCode::NONE);
    let mut end = 0;
    wait_for("the log has several segments", || {
        end = it.produce(0).1 + 1;
        it.node.data().join(format!("t-0/{:020}.log", end - 1)).exists()
    });

    let _held = hold_syncs_of(&it.node, &[it.node.data().join("t-0")]);
    assert_eq!(wire.set_config((TOPIC, "t"), "retention.bytes", Some("1")), ErrorCode::NONE);
    it.wait_for_slow_disk_warning();

    assert_eq!(it.fetch("t", end - 1), (end, true));
}

#[test]
#[ignore = "needs strace"]
fn a_synced_log_rolls_without_waiting_for_the_disk() {
    let node = Node::prepared(Target::Ours, &[("replica.high.watermark.checkpoint.interval.ms", "50")]);
    node.format();
    let it = Synced { node: node.started(), metrics: String::new() };
    let mut wire = it.wire();
    assert_eq!(wire.create_topic("t", 1).expect("a response"), ErrorCode::NONE);
    assert_eq!(wire.produce("t", 0, batch(&["value"])).expect("a response"), (ErrorCode::NONE, 0));
    let checkpoint = it.node.data().join("recovery-point-offset-checkpoint");
    wait_for("the log end is checkpointed", || {
        std::fs::read_to_string(&checkpoint).is_ok_and(|text| text.contains("t 0 1"))
    });

    // A much later timestamp rolls the segment.
    let mut records = BatchBuilder::new(0);
    records.push_pair(1_750_000_000_000, None, Some(b"value"));
    let _held = hold_syncs(&it.node, "t-0");
    wire.send(9, &produce_request("t", 0, records.build().freeze()).with_acks(0)).expect("it listens");

    wait_for("the log rolls", || it.node.data().join("t-0/00000000000000000001.log").exists());
}

#[test]
#[ignore = "needs strace"]
fn writes_after_a_roll_do_not_wait_for_the_indexes() {
    let it = Synced::with(&[]);
    let mut wire = it.wire();
    let _held = hold_syncs_of(&it.node, &[it.node.data().join("t-0/00000000000000000000.index")]);
    assert_eq!(wire.set_config((TOPIC, "t"), "internal.segment.bytes", Some("100")), ErrorCode::NONE);

    (1..10).for_each(|offset| assert_eq!(it.produce(0), (ErrorCode::NONE, offset)));
    assert!(it.node.data().join("t-0/00000000000000000009.log").exists());
}

#[test]
#[ignore = "needs strace"]
fn producer_with_acks_0_is_slowed_down_while_the_disk_is_behind() {
    let it = Synced::with(&[]);
    let large = batch(&[vec![b'x'; 1_000_000]]);
    let request = produce_request("t", 0, large.clone()).with_acks(0);
    let segment = it.node.data().join("t-0/00000000000000000000.log");
    let appended = || segment.metadata().expect("it exists").len() as usize / large.len();
    let (mut wire, held) = (it.wire(), hold_syncs(&it.node, "t-0"));

    // The producer disconnects as soon as it has sent everything.
    let producer = std::thread::spawn(move || (0..40).try_for_each(|_| wire.send(9, &request).map(drop)));
    it.wait_for_slow_disk_warning();
    wait_for("the backlog exceeds 32 MiB", || appended() >= 34);
    assert_eq!(appended(), 34);

    drop(held);
    producer.join().expect("it ends").expect("it sends");
    wait_for("all records are appended", || appended() == 40);
}

/// The first roll of a log with unsynced records syncs its manifest, and holds the partition's lock meanwhile.
#[test]
#[ignore = "needs strace"]
fn a_slow_sync_under_a_partitions_lock_does_not_stall_its_directory() {
    let node = Node::prepared(Target::Ours, &[NO_SYNCS]);
    node.format();
    let it = Synced { node: node.started(), metrics: String::new() };
    let mut wire = it.wire();
    for topic in ["t", "other"] {
        assert_eq!(wire.create_topic(topic, 1).expect("a response"), ErrorCode::NONE);
        assert_eq!(wire.produce(topic, 0, batch(&["value"])).expect("a response"), (ErrorCode::NONE, 0));
    }

    // A much later timestamp rolls the segment.
    let mut records = BatchBuilder::new(0);
    records.push_pair(1_750_000_000_000, None, Some(b"value"));
    let held = hold_syncs_of(&it.node, &[it.node.data().join("t-0")]);
    let id = wire.send(9, &produce_request("t", 0, records.build().freeze())).expect("it listens");
    it.wait_for_slow_disk_warning();

    assert_eq!(it.fetch("other", 0), (1, true));
    drop(held);
    assert_eq!(wire.produced(id).expect("a response"), (ErrorCode::NONE, 1));
}

#[test]
#[ignore = "needs strace"]
fn pipelined_requests_to_100_partitions_all_sync_at_once() {
    let it = Synced::with(&[]);
    let mut wire = it.wire();
    assert_eq!(wire.create_topic("wide", 100).expect("a response"), ErrorCode::NONE);
    let dirs = [it.node.data(), it.node.data().with_file_name("other")];
    let segment = |partition| {
        let mut paths = dirs.iter().map(|dir| dir.join(format!("wide-{partition}/00000000000000000000.log")));
        paths.find(|path| path.exists()).expect("the log is there")
    };

    // Only the last partition's sync can end.
    let held = hold_syncs_of(&it.node, &(0..99).map(segment).collect::<Vec<_>>());
    let before = it.syncs();
    let send = |partition| wire.send(9, &produce_request("wide", partition, batch(&["value"])));
    let ids: Vec<_> = (0..100).map(send).map(|id| id.expect("it listens")).collect();
    wait_for("the last partition is synced", || it.syncs() > before);

    drop(held);
    assert!(ids.into_iter().all(|id| wire.produced(id).expect("a response") == (ErrorCode::NONE, 0)));
}

#[test]
fn a_sole_replica_serves_all_its_records_immediately_after_a_crash_restart() {
    let mut it = Synced::with(&[]);
    it.node.kill();
    it.node.start();
    assert_eq!(it.wire().fetch("t", 0, 0, 1 << 20).expect("a response").1, 1);
}

#[test]
#[ignore = "needs strace"]
fn acks_all_waits_for_the_syncs_of_leader_and_follower() {
    let settings = [("replica.lag.time.max.ms", "600000")];
    let cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], Mode::from_env(), &settings);
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    cluster.wait_partition(1, "t", 0, |view| view.isr == [1, 2]);
    assert_eq!(cluster.produce("t", 0, "value"), 0);
    let copied = || log_bytes(&cluster.node(2).data(), "t", 0).len();
    for (node, offset) in [(1, 1), (2, 2)] {
        let (mut wire, before, held) = (cluster.wire(1), copied(), hold_syncs(cluster.node(node), "t-0"));
        let id = send(&mut wire, 0, -1);
        wait_for("the follower has the record", || copied() > before);
        // Longer than a fetch of the follower waits for a sync.
        (0..3).for_each(|_| assert_waits(&mut wire));
        drop(held);
        assert_eq!(wire.produced(id).expect("a response"), (ErrorCode::NONE, offset));
    }
}
