//! Tests a disk that hangs. Clients of the other log directory must not be affected. Clients of the hanging directory
//! wait until it responds again, and after a timeout the directory goes offline. Most of these tests need root to
//! freeze a file system, or strace to block a system call.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, ScopedJoinHandle, sleep};
use std::time::{Duration, Instant};

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::faults::{HangingDisk, Injection};
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::scrape::get;
use minikafka_tests::wait::{until_value, wait_for};
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{
    AlterReplicaLogDirsRequest, FetchRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest,
};
use protocol::{ErrorCode, StrBytes};
use tempfile::TempDir;

/// The longest pause for clients of the other disk.
const MAX_CLIENT_PAUSE: Duration = Duration::from_secs(2);
/// More clients than the node has threads.
const CLIENTS: usize = 8;

/// A node with two log directories and a topic in each.
struct Disks {
    // Declared first, so that it is dropped first: a node with hanging threads cannot end.
    disk: HangingDisk,
    node: Node,
    hanging: &'static str,
    healthy: &'static str,
    temporary: TempDir,
}

impl Disks {
    fn start(extra: &[(&str, &str)]) -> Disks {
        let temporary = tempfile::Builder::new().prefix("minikafka-test-").tempdir().expect("a directory");
        let root = temporary.path().canonicalize().expect("it is there");
        let (data, other) = (root.join("data"), root.join("other"));
        let disk = HangingDisk::mount(&other);
        let node = Node::at(Target::Ours, &root, extra);
        // A new file system has the folder `lost+found`, which is not a partition.
        let logs = other.join("logs");
        node.set("log.dirs", Some(&format!("{},{}", data.display(), logs.display())));
        node.format();
        let node = node.started();
        let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
        for topic in ["a", "b"] {
            assert_eq!(wire.create_topic(topic, 1).expect("an answer"), ErrorCode::NONE);
        }
        let [hanging, healthy] = if logs.join("a-0").is_dir() { ["a", "b"] } else { ["b", "a"] };
        assert!(logs.join(format!("{hanging}-0")).is_dir(), "each directory got a topic");
        Disks { disk, node, hanging, healthy, temporary }
    }

    fn wire(&self) -> Wire {
        Wire::connect(&self.node.bootstrap()).expect("the node listens")
    }

    /// Creates a topic with this number of partitions. Returns those on the disk that will hang.
    fn spread(&self, topic: &str, partitions: i32) -> Vec<i32> {
        assert_eq!(self.wire().create_topic(topic, partitions).expect("an answer"), ErrorCode::NONE);
        let logs = self.temporary.path().join("other/logs");
        (0..partitions).filter(|partition| logs.join(format!("{topic}-{partition}")).is_dir()).collect()
    }
}

/// Commits an offset without being a member of the group.
fn commit(group: &str, topic: &str) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
    let topic = OffsetCommitRequestTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    OffsetCommitRequest::default()
        .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

/// Calls `work` repeatedly until `stop` is set. Returns the longest time of a call, and the number of calls.
fn longest<'scope>(
    scope: &'scope thread::Scope<'scope, '_>,
    stop: &'scope AtomicBool,
    mut work: impl FnMut() + Send + 'scope,
) -> ScopedJoinHandle<'scope, (Duration, usize)> {
    scope.spawn(move || {
        let (mut longest, mut calls) = (Duration::ZERO, 0);
        while !stop.load(Ordering::Relaxed) {
            let began = Instant::now();
            work();
            longest = longest.max(began.elapsed());
            calls += 1;
            sleep(Duration::from_millis(1));
        }
        (longest, calls)
    })
}

/// The fetch has no wait time. Even so, it must not return an empty response while the disk may only be slow, because
/// that would look as if an acknowledged record were lost.
#[test]
#[ignore = "needs root"]
fn a_fetch_waits_for_a_slow_disk_instead_of_returning_nothing() {
    let it = Disks::start(&[]);
    let (mut producer, mut consumer) = (it.wire(), it.wire());
    assert_eq!(producer.produce(it.hanging, 0, batch(&["value"])).expect("an answer").0, ErrorCode::NONE);
    let began = Instant::now();
    it.disk.hang();
    producer.send(9, &produce_request(it.hanging, 0, batch(&["hangs"]))).expect("the node listens");
    while !consumer.fetch(it.hanging, 0, 0, 1 << 20).expect("an answer to Fetch").2.is_empty() {
        assert!(began.elapsed() < WAIT_TIMEOUT, "the partition is never left out");
    }
    assert!(began.elapsed() > Duration::from_millis(900), "it was left out after {:?}", began.elapsed());
}

#[test]
#[ignore = "needs root"]
fn an_offset_commit_waits_for_a_slow_disk_before_it_fails() {
    let it = Disks::start(&[]);
    let coordinator = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("group-0"));
    let find = || it.wire().call(3, &coordinator).expect("an answer to FindCoordinator").error_code;
    until_value("the group has a coordinator", find, |error| *error == 0);
    let commits = |wire: &mut Wire, n: usize| {
        let answer = wire.call(8, &commit(&format!("group-{}", n % CLIENTS), it.healthy));
        answer.expect("an answer to OffsetCommit").topics[0].partitions[0].error_code == 0
    };
    // Each group has two clients. If its offsets are on the slow disk, one may hang, and the other waits for it.
    let mut wires: Vec<Wire> = (0..2 * CLIENTS).map(|_| it.wire()).collect();
    for (n, wire) in wires.iter_mut().enumerate() {
        wait_for("the group is loaded", || commits(wire, n));
    }
    let (began, refused_after) = (Instant::now(), OnceLock::new());
    it.disk.hang();
    thread::scope(|scope| {
        for (n, wire) in wires.iter_mut().enumerate() {
            let (commits, refused_after, disk) = (&commits, &refused_after, &it.disk);
            scope.spawn(move || {
                while refused_after.get().is_none() && began.elapsed() < WAIT_TIMEOUT && commits(wire, n) {}
                refused_after.get_or_init(|| {
                    disk.go_on();
                    began.elapsed()
                });
            });
        }
    });
    let refused_after = refused_after.get().expect("each client has ended");
    assert!(
        (Duration::from_millis(900)..WAIT_TIMEOUT).contains(refused_after),
        "refused after {refused_after:?}"
    );
}

#[test]
#[ignore = "needs root"]
fn a_hung_disk_does_not_delay_clients_of_partitions_on_other_disks() {
    let it = Disks::start(&[]);
    let coordinator = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("group-0"));
    let find = || it.wire().call(3, &coordinator).expect("an answer to FindCoordinator").error_code;
    until_value("the group has a coordinator", find, |error| *error == 0);
    let partitions = it.spread("many", 2 * CLIENTS as i32);
    let stop = AtomicBool::new(false);
    let acknowledged = thread::scope(|scope| {
        let write = |topic: &'static str, partition: i32| {
            let mut wire = it.wire();
            longest(scope, &stop, move || {
                let produced =
                    wire.produce(topic, partition, batch(&["value"])).expect("an answer to Produce");
                assert_eq!(produced.0, ErrorCode::NONE);
            })
        };
        // Some writers wait for each other, and some hang independently.
        let writers: Vec<_> = (0..CLIENTS).map(|_| write(it.hanging, 0)).collect();
        partitions.iter().for_each(|partition| drop(write("many", *partition)));
        // Half of the groups have their offsets on the hanging disk.
        for n in 0..CLIENTS {
            let (mut wire, group) = (it.wire(), format!("group-{n}"));
            longest(scope, &stop, move || drop(wire.call(8, &commit(&group, it.healthy))));
        }
        let (mut producer, mut consumer, mut next) = (it.wire(), it.wire(), 0);
        let others = [
            longest(scope, &stop, move || {
                let produced =
                    producer.produce(it.healthy, 0, batch(&["value"])).expect("an answer to Produce");
                assert_eq!(produced.0, ErrorCode::NONE);
                let fetched = consumer.fetch(it.healthy, 0, next, 1).expect("an answer to Fetch");
                assert_eq!((fetched.0, fetched.2.is_empty()), (ErrorCode::NONE, false));
                next += 1;
            }),
            // New connections must work too.
            longest(scope, &stop, || {
                let (error, leader, _) = it.wire().partition(it.hanging, 0).expect("an answer to Metadata");
                assert_eq!((error, leader), (ErrorCode::NONE, 1));
            }),
        ];
        sleep(Duration::from_millis(500));
        it.disk.hang();
        sleep(Duration::from_secs(3));
        it.disk.go_on();
        sleep(Duration::from_millis(500));
        stop.store(true, Ordering::Relaxed);
        for other in others {
            let (longest, calls) = other.join().expect("it was served");
            println!("the longest of {calls} calls took {longest:?}");
            assert!(longest < MAX_CLIENT_PAUSE, "a client of the other disk waited for {longest:?}");
        }
        let writers = writers.into_iter().map(|writer| writer.join().expect("nothing was refused"));
        writers
            .map(|(longest, calls)| {
                assert!(longest > Duration::from_secs(2), "the disk did hang");
                calls
            })
            .sum::<usize>()
    });
    let mut wire = it.wire();
    let (error, base) = wire.produce(it.hanging, 0, batch(&["last"])).expect("an answer to Produce");
    assert_eq!((error, base), (ErrorCode::NONE, acknowledged as i64), "each batch is there once");
}

#[test]
#[ignore = "needs root"]
fn a_disk_that_hangs_beyond_the_timeout_goes_offline() {
    // The configured time is too short. The minimum of 10 s applies.
    let mut it = Disks::start(&[("replica.lag.time.max.ms", "1000")]);
    let mut wire = it.wire();
    it.disk.hang();
    // One topic for each directory, because the broker does not know yet that one hangs.
    for topic in ["c", "d"] {
        assert_eq!(wire.create_topic(topic, 1).expect("an answer"), ErrorCode::NONE);
    }
    let state = || wire.partition(it.hanging, 0).expect("an answer to Metadata");
    until_value("the partition is offline", state, |(_, leader, offline)| {
        (*leader, offline.len()) == (-1, 1)
    });
    let mut write = |topic: &str| wire.produce(topic, 0, batch(&["value"])).expect("an answer to Produce").0;
    assert_eq!(write(it.hanging), ErrorCode::KAFKA_STORAGE_ERROR);
    assert_eq!(write(it.healthy), ErrorCode::NONE);
    // Both new topics are in the other directory.
    for topic in ["c", "d"] {
        until_value(&format!("{topic} is writable"), || write(topic), |error| *error == ErrorCode::NONE);
    }
    it.disk.go_on();
    it.node.restart();
    let mut wire = it.wire();
    for topic in [it.hanging, it.healthy, "c", "d"] {
        let produced = wire.produce(topic, 0, batch(&["value"])).expect("an answer to Produce");
        assert_eq!(produced.0, ErrorCode::NONE, "{topic}");
    }
}

#[test]
#[ignore = "needs strace"]
fn a_disk_whose_reads_hang_goes_offline() {
    let temporary = tempfile::Builder::new().prefix("minikafka-test-").tempdir().expect("a directory");
    let root = temporary.path().canonicalize().expect("it is there");
    let node = Node::at(Target::Ours, &root, &[("replica.lag.time.max.ms", "1000")]);
    let dirs = ["data", "other"].map(|dir| root.join(dir));
    node.set("log.dirs", Some(&format!("{},{}", dirs[0].display(), dirs[1].display())));
    node.format();
    let mut node = node.started();
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    for topic in ["a", "b"] {
        assert_eq!(wire.create_topic(topic, 1).expect("an answer"), ErrorCode::NONE);
        let produced = wire.produce(topic, 0, batch(&["value"])).expect("an answer to Produce");
        assert_eq!(produced.0, ErrorCode::NONE);
    }
    let [hanging, healthy] = if dirs[1].join("a-0").is_dir() { ["a", "b"] } else { ["b", "a"] };
    // Without a restart, the node knows that the new records are in memory.
    node.restart();
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    let injection = Injection::hang_reads(node.pid(), &dirs[1].join(format!("{hanging}-0")));
    let (error, ..) = wire.fetch(hanging, 0, 0, 1 << 20).expect("an answer to Fetch");
    assert_eq!(error, ErrorCode::KAFKA_STORAGE_ERROR);
    let mut write = |topic: &str| wire.produce(topic, 0, batch(&["value"])).expect("an answer to Produce").0;
    assert_eq!(write(hanging), ErrorCode::KAFKA_STORAGE_ERROR);
    assert_eq!(write(healthy), ErrorCode::NONE);
    drop(injection);
}

/// Clients should go to another node until the disk responds again.
#[test]
#[ignore = "needs root"]
fn a_node_whose_disk_hangs_is_not_ready() {
    let port = free_port();
    let it = Disks::start(&[("metrics.listener", &format!("http://127.0.0.1:{port}"))]);
    let ready = |status: u16, word: &str| {
        let ask = || get(&format!("127.0.0.1:{port}"), "/health/ready").expect("an answer");
        until_value(&format!("{status} with {word}"), ask, |answer| {
            answer.status == status && answer.body.contains(word)
        });
    };
    ready(200, "\"ready\"");
    it.disk.hang();
    let mut wire = it.wire();
    let sent = wire.send(9, &produce_request(it.hanging, 0, batch(&["value"]))).expect("the node listens");
    ready(503, "other/logs does not respond");
    it.disk.go_on();
    ready(200, "\"ready\"");
    assert_eq!(wire.produced(sent).expect("an answer to Produce").0, ErrorCode::NONE);
}

/// The blocked thread may be the one that should wake the waiting fetches.
#[test]
#[ignore = "needs root"]
fn a_write_to_a_hung_disk_does_not_delay_a_fetch_from_a_healthy_disk() {
    let it = Disks::start(&[]);
    let (mut producer, mut consumer) = (it.wire(), it.wire());
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(name(it.healthy)).with_partitions(vec![partition]);
    let fetch = FetchRequest::default()
        .with_max_wait_ms(20_000)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    let fetched = consumer.send(12, &fetch).expect("the node listens");
    assert!(!consumer.is_answered(Duration::from_millis(300)).expect("the connection stays"), "it waits");
    it.disk.hang();
    let mut both = produce_request(it.healthy, 0, batch(&["value"]));
    both.topic_data.extend(produce_request(it.hanging, 0, batch(&["value"])).topic_data);
    let began = Instant::now();
    producer.send(9, &both).expect("the node listens");
    consumer.receive::<FetchRequest>(12, fetched).expect("an answer to Fetch");
    let waited = began.elapsed();
    it.disk.go_on();
    assert!(waited < MAX_CLIENT_PAUSE, "the consumer waited for {waited:?}");
}

#[test]
#[ignore = "needs root"]
fn a_disk_that_hangs_at_startup_is_logged() {
    let mut it = Disks::start(&[]);
    it.node.stop();
    it.disk.hang();
    let from = it.node.spawn();
    let names_it = |line: &str| (line.contains("has waited") && line.contains("other/logs")).then_some(());
    let warned = it.node.output().wait(from, WAIT_TIMEOUT, names_it);
    it.disk.go_on();
    warned.expect("a warning names the directory");
    it.node.wait_ready(from);
}

/// Broker 1 follows in both of its directories, and nobody writes.
#[test]
#[ignore = "needs root"]
fn an_idle_hung_disk_does_not_delay_failover_on_the_other_disk() {
    let settings = [("replica.lag.time.max.ms", "600000"), ("auto.leader.rebalance.enable", "false")];
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Combined, Role::Broker], Mode::KRAFT, &settings);
    let data = cluster.node(1).data();
    // Declared after the cluster, so that it is dropped first.
    let disk = HangingDisk::mount(&data.with_file_name("other"));
    let logs = data.with_file_name("other").join("logs");
    cluster.node(1).set("log.dirs", Some(&format!("{},{}", data.display(), logs.display())));
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[2, 1][..]; 4]);
    cluster.create_assigned(1, "old", &[&[1][..]; 2]);
    (0..4).for_each(|at| drop(cluster.wait_partition(1, "t", at, |view| view.isr == [1, 2])));
    let (hanging, healthy): (Vec<i32>, Vec<i32>) =
        (0..4).partition(|at| logs.join(format!("t-{at}")).is_dir());
    let has_old = || (0..2).any(|at| logs.join(format!("old-{at}")).is_dir());
    assert!(hanging.len() == 2 && has_old());
    disk.hang();
    cluster.node_mut(2).kill();
    healthy.iter().for_each(|at| assert_eq!(cluster.produce("t", *at, "value"), 0));
    assert_eq!(cluster.admin(1).delete_topic("old").expect("an answer"), ErrorCode::NONE);
    cluster.create_assigned(1, "new", &[&[1][..]; 4]);
    (0..4).for_each(|at| assert_eq!(cluster.produce("new", at, "value"), 0));
    disk.go_on();
    hanging.iter().for_each(|at| assert_eq!(cluster.produce("t", *at, "value"), 0));
    assert!(!has_old(), "the deletion has waited for the disk");
}

/// A named pipe replaces the first file that a new leader writes. So the directory looks healthy, and then the leader
/// change blocks.
#[test]
fn a_disk_that_hangs_during_a_leader_change_does_not_delay_the_other_disk() {
    let settings = [("replica.lag.time.max.ms", "600000"), ("auto.leader.rebalance.enable", "false")];
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Combined, Role::Broker], Mode::KRAFT, &settings);
    let data = cluster.node(1).data();
    let other = data.with_file_name("other");
    cluster.node(1).set("log.dirs", Some(&format!("{},{}", data.display(), other.display())));
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[2, 1][..]; 4]);
    (0..4).for_each(|at| drop(cluster.wait_partition(1, "t", at, |view| view.isr == [1, 2])));
    let (hanging, healthy): (Vec<i32>, Vec<i32>) =
        (0..4).partition(|at| other.join(format!("t-{at}")).is_dir());
    assert_eq!(hanging.len(), 2);
    let pipe = other.join(format!("t-{}/leader-epoch-checkpoint.tmp", hanging[0]));
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
    cluster.node_mut(2).kill();
    healthy.iter().for_each(|at| assert_eq!(cluster.produce("t", *at, "value"), 0));
    cluster.create_assigned(1, "new", &[&[1][..]; 2]);
    (0..2).for_each(|at| assert_eq!(cluster.produce("new", at, "value"), 0));
    // The writer goes on to rename the file, which must be a plain one by then.
    let aside = data.with_file_name("pipe");
    fs::rename(&pipe, &aside).expect("the pipe is there");
    fs::write(&pipe, "0\n0\n").expect("the file can be written");
    assert!(!fs::read(&aside).expect("the node writes into the pipe").is_empty());
    hanging.iter().for_each(|at| assert_eq!(cluster.produce("t", *at, "value"), 0));
}

/// A node with two directories, neither of which is ever given up. Returns the second one too.
fn with_two_dirs(root: &Path) -> (Node, PathBuf) {
    let root = root.canonicalize().expect("it is there");
    let node = Node::at(Target::Ours, &root, &[("replica.lag.time.max.ms", "600000")]);
    let dirs = ["data", "other"].map(|dir| root.join(dir));
    node.set("log.dirs", Some(&format!("{},{}", dirs[0].display(), dirs[1].display())));
    node.format();
    (node.started(), root.join("other"))
}

/// Writes one record as soon as the node leads the partition. Returns its offset.
fn write(wire: &mut Wire, topic: &str, partition: i32) -> i64 {
    let mut produced = (ErrorCode::NONE, -1);
    wait_for(&format!("{topic}-{partition} takes a record"), || {
        produced = wire.produce(topic, partition, batch(&["value"])).expect("an answer to Produce");
        produced.0 == ErrorCode::NONE
    });
    produced.1
}

#[test]
#[ignore = "needs strace"]
fn a_disk_that_hangs_during_log_creation_does_not_delay_the_other_disk() {
    let temporary = tempfile::Builder::new().prefix("minikafka-test-").tempdir().expect("a directory");
    let (node, other) = with_two_dirs(temporary.path());
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    let injection = Injection::hang_naming(node.pid(), &other.join("t-1"));
    assert_eq!(wire.create_topic("t", 2).expect("an answer"), ErrorCode::NONE);
    assert_eq!(write(&mut wire, "t", 0), 0);
    assert_eq!(wire.create_topic("later", 2).expect("an answer"), ErrorCode::NONE);
    (0..2).for_each(|at| assert_eq!(write(&mut wire, "later", at), 0));
    let refused = wire.produce("t", 1, batch(&["value"])).expect("an answer to Produce").0;
    assert_eq!(refused, ErrorCode::NOT_LEADER_OR_FOLLOWER, "it gets no second log");
    drop(injection);
    assert_eq!(write(&mut wire, "t", 1), 0);
    assert!(other.join("t-1").is_dir());

    // The thread that hangs creates a log that nobody wants any more.
    let injection = Injection::hang_naming(node.pid(), &other.join("gone-0"));
    assert_eq!(wire.create_topic("gone", 1).expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.delete_topic("gone").expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.create_topic("last", 1).expect("an answer"), ErrorCode::NONE);
    assert_eq!(write(&mut wire, "last", 0), 0);
    drop(injection);
    let folders = || fs::read_dir(&other).expect("it can be listed").flatten().map(|entry| entry.file_name());
    let is_deleted = |name: &str| name.starts_with("gone-0.") && name.ends_with("-delete");
    wait_for("its folder is deleted", || folders().any(|name| is_deleted(&name.to_string_lossy())));
}

#[test]
#[ignore = "needs strace"]
fn a_disk_that_hangs_during_log_deletion_does_not_delay_the_other_disk() {
    let temporary = tempfile::Builder::new().prefix("minikafka-test-").tempdir().expect("a directory");
    let (mut node, other) = with_two_dirs(temporary.path());
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    assert_eq!(wire.create_topic("t", 4).expect("an answer"), ErrorCode::NONE);
    (0..4).for_each(|at| assert_eq!(write(&mut wire, "t", at), 0));
    let injection = Injection::hang_naming(node.pid(), &other.join("t-1"));
    assert_eq!(wire.delete_topic("t").expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.create_topic("t", 2).expect("an answer"), ErrorCode::NONE);
    assert_eq!(write(&mut wire, "t", 0), 0);
    assert!(other.join("t-1").is_dir() && other.join("t-3").is_dir(), "the deletion hangs");
    drop(injection);
    assert_eq!(write(&mut wire, "t", 1), 0);
    assert!(!other.join("t-3").exists());
    // The late deletion has left the new logs alone.
    node.restart();
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    (0..2).for_each(|at| assert_eq!(write(&mut wire, "t", at), 1));
}

#[test]
#[ignore = "needs strace"]
fn a_replica_move_waits_for_a_pending_deletion_in_the_target_directory() {
    let temporary = tempfile::Builder::new().prefix("minikafka-test-").tempdir().expect("a directory");
    let (node, other) = with_two_dirs(temporary.path());
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    assert_eq!(wire.create_topic("t", 4).expect("an answer"), ErrorCode::NONE);
    let injection = Injection::hang_naming(node.pid(), &other.join("t-1"));
    assert_eq!(wire.delete_topic("t").expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.create_topic("t", 4).expect("an answer"), ErrorCode::NONE);
    assert_eq!(write(&mut wire, "t", 3), 0);
    let left = temporary.path().join("data/t-3");
    assert!(left.is_dir() && other.join("t-3").is_dir(), "the deletion hangs");
    let topic = AlterReplicaLogDirTopic::default().with_name(name("t")).with_partitions(vec![3]);
    let to =
        AlterReplicaLogDir::default().with_path(other.display().to_string().into()).with_topics(vec![topic]);
    wire.call(2, &AlterReplicaLogDirsRequest::default().with_dirs(vec![to])).expect("an answer");
    // A move that did not wait would have failed by then.
    let end = Instant::now() + Duration::from_secs(1);
    wait_for("a second has passed", || {
        assert!(wire.log_dirs().expect("an answer").values().all(|error| *error == ErrorCode::NONE));
        Instant::now() > end
    });
    drop(injection);
    wait_for("the replica has moved", || !left.exists());
    assert_eq!(write(&mut wire, "t", 3), 1);
}

/// The blocked writer holds the lock of its partition.
#[test]
#[ignore = "needs root"]
fn deleting_a_topic_during_a_hung_write_does_not_delay_the_other_disk() {
    let it = Disks::start(&[("replica.lag.time.max.ms", "600000")]);
    let (mut producer, mut wire) = (it.wire(), it.wire());
    assert_eq!(write(&mut producer, it.hanging, 0), 0);
    it.disk.hang();
    producer.send(9, &produce_request(it.hanging, 0, batch(&["value"]))).expect("the node listens");
    assert!(!producer.is_answered(Duration::from_millis(200)).expect("the connection stays"), "it hangs");
    assert_eq!(wire.delete_topic(it.hanging).expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.create_topic("new", 1).expect("an answer"), ErrorCode::NONE);
    assert_eq!(write(&mut wire, "new", 0), 0);
    it.disk.go_on();
    let folder = it.temporary.path().join(format!("other/logs/{}-0", it.hanging));
    wait_for("the folder is deleted", || !folder.exists());
}
