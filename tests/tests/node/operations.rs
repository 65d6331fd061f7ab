//! The repairs of `docs/recovery.md` that need a damaged cluster: older metadata, a lost disk, a hanging transaction.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use minikafka_tests::cluster::{Cluster, Mode, Role, metadata, text};
use minikafka_tests::node::Target;
use minikafka_tests::wait::{until, wait_for};
use minikafka_tests::wire::{batch, name, produce_request};
use minikafka_tests::{in_both_modes, setup};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::share_groups::share_fetch::{FetchPartition, FetchTopic};
use protocol::messages::{
    BrokerId, GroupId, InitProducerIdRequest, ListOffsetsRequest, ShareFetchRequest,
    ShareGroupHeartbeatRequest, TransactionalId,
};
use tempfile::TempDir;

const METADATA_LOG: &str = "__cluster_metadata-0";
const BROKERS: [usize; 3] = [1, 2, 3];
const CONTROLLER: usize = 4;

fn three_brokers(mode: Mode) -> Cluster {
    let roles = [Role::Broker, Role::Broker, Role::Broker, Role::Controller];
    let settings = [
        ("min.insync.replicas", "2"),
        ("auto.leader.rebalance.enable", "false"),
        ("broker.heartbeat.interval.ms", "200"),
    ];
    Cluster::start(Target::Ours, &roles, mode, &settings)
}

fn now_ms() -> i64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap()
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-R").arg(from.join(".")).arg(to).status().unwrap().success());
}

fn back_up(dir: &Path) -> TempDir {
    let backup = tempfile::tempdir().unwrap();
    copy(dir, backup.path());
    backup
}

fn restore(backup: &TempDir, dir: &Path) {
    fs::remove_dir_all(dir).unwrap();
    copy(backup.path(), dir);
}

fn metadata_dir(cluster: &mut Cluster) -> PathBuf {
    match cluster.has_zookeeper() {
        true => cluster.zookeeper().data(),
        false => cluster.node(CONTROLLER).data().join(METADATA_LOG),
    }
}

/// Stops all nodes, and replaces the metadata.
fn restore_metadata(cluster: &mut Cluster, backup: &TempDir) {
    cluster.nodes.iter_mut().filter(|node| node.is_running()).for_each(|node| node.stop());
    let dir = metadata_dir(cluster);
    if cluster.has_zookeeper() {
        cluster.zookeeper().kill_all();
        restore(backup, &dir);
        cluster.zookeeper().start_all();
    } else {
        restore(backup, &dir);
        for id in BROKERS {
            fs::remove_dir_all(cluster.node(id).data().join(METADATA_LOG)).unwrap();
        }
    }
}

fn announce_restore(cluster: &Cluster) -> [PathBuf; 3] {
    let signals = BROKERS.map(|id| cluster.node(id).data().join("metadata-restored"));
    signals.iter().for_each(|signal| fs::write(signal, "").unwrap());
    signals
}

/// Checks that the topic takes a write with acks=all, and that every replica begins with the earlier log.
fn assert_continues(cluster: &Cluster, topic: &str, replicas: &[usize], before: &[u8]) {
    cluster.produce(topic, 0, "after the restore");
    cluster.wait_partition(1, topic, 0, |view| view.isr == replicas);
    let after = cluster.wait_identical(replicas, topic, 0);
    assert!(after.len() > before.len() && after.starts_with(before), "{topic} has lost or changed records");
}

fn logs_with_later_epochs_than_the_restored_metadata_keep_their_records(mode: Mode) {
    let mut cluster = three_brokers(mode);
    cluster.create_assigned(1, "t", &[&BROKERS]);
    cluster.create_assigned(1, "alone", &[&[2]]);
    cluster.produce("t", 0, "before the backup");
    let backup = back_up(&metadata_dir(&mut cluster));
    cluster.create_assigned(1, "newer", &[&[2]]);
    // The leader in the backup misses everything from here on.
    cluster.node_mut(1).stop();
    for id in [2, 3].repeat(4) {
        cluster.node_mut(id).restart();
        cluster.wait_partition(id, "t", 0, |view| view.isr == [2, 3]);
    }
    // Nobody announces this restore, so it takes two batches to tell a later epoch from damage.
    let [shared, alone, newer] = ["t", "alone", "newer"].map(|topic| {
        cluster.produce(topic, 0, "after the backup");
        cluster.produce(topic, 0, "after the backup");
        cluster.log_bytes(2, topic, 0)
    });
    let epoch = cluster.partition(2, "t", 0).unwrap().epoch;
    restore_metadata(&mut cluster, &backup);
    cluster.start_all();

    cluster.wait_partition(1, "t", 0, |view| view.epoch > epoch);
    assert_continues(&cluster, "t", &BROKERS, &shared);
    assert_continues(&cluster, "alone", &[2], &alone);
    cluster.create_assigned(1, "newer", &[&[2]]);
    assert_eq!(cluster.produce("newer", 0, "another topic"), 0);
    cluster.node_mut(2).stop();
    let mut folders = fs::read_dir(cluster.node(2).data()).unwrap().map(|entry| entry.unwrap().path());
    let stray = folders.find(|path| path.to_string_lossy().ends_with("-stray")).expect("a stray folder");
    let new = cluster.node(2).data().join("newer-0");
    fs::copy(new.join("partition.metadata"), stray.join("partition.metadata")).unwrap();
    fs::remove_dir_all(&new).unwrap();
    fs::rename(stray, new).unwrap();
    cluster.start_all();
    assert_continues(&cluster, "newer", &[2], &newer);
}

fn a_stale_replica_in_the_isr_of_restored_metadata_does_not_truncate_the_others(mode: Mode) {
    let mut cluster = three_brokers(mode);
    let topics = [("led", [1, 2, 3]), ("followed", [2, 1, 3])].map(|(topic, replicas)| {
        cluster.create_assigned(1, topic, &[&replicas]);
        cluster.produce(topic, 0, "before the backup");
        topic
    });
    let backup = back_up(&metadata_dir(&mut cluster));
    cluster.node_mut(1).stop();
    let logs = topics.map(|topic| {
        cluster.produce(topic, 0, "after the backup");
        cluster.log_bytes(2, topic, 0)
    });
    restore_metadata(&mut cluster, &backup);
    let signals = announce_restore(&cluster);
    if cluster.has_zookeeper() {
        // The broker that registers last stays in the ISR.
        [2, 3].into_iter().for_each(|id| cluster.node_mut(id).start());
    }
    cluster.start_all();
    for (topic, before) in topics.iter().zip(logs) {
        assert_continues(&cluster, topic, &BROKERS, &before);
    }
    wait_for("the removal of the files", || !signals.iter().any(|signal| signal.exists()));
    cluster.create_assigned(1, "new", &[&BROKERS, &BROKERS]);
    assert_continues(&cluster, "new", &BROKERS, &[]);
}

/// Returns the offset of the first batch of a new producer, which has its id from `broker`.
fn first_write(cluster: &Cluster, broker: usize, topic: &str, leader: usize) -> i64 {
    let id = until("an id", || cluster.wire(broker).init_producer_id().ok().filter(|id| id.error_code == 0));
    let mut batch = BatchBuilder::new(0).producer(id.producer_id.0, 0, 0);
    batch.push_pair(now_ms(), None, Some(b"v"));
    let batch = batch.build().freeze();
    let write = || cluster.wire(leader).produce(topic, 0, batch.clone()).ok();
    until("a write", || write().filter(|(error, _)| *error == ErrorCode::NONE)).1
}

fn producer_ids_are_not_reused_after_a_restore(mode: Mode) {
    let mut cluster = three_brokers(mode);
    cluster.create_assigned(1, "t", &[&[1]]);
    let backup = back_up(&metadata_dir(&mut cluster));
    assert_eq!(BROKERS.map(|broker| first_write(&cluster, broker, "t", 1)), [0, 1, 2]);
    restore_metadata(&mut cluster, &backup);
    cluster.start_all();
    cluster.produce("t", 0, "without a producer id");
    assert_eq!(BROKERS.map(|broker| first_write(&cluster, broker, "t", 1)), [4, 5, 6]);
}

/// The same backup is restored twice, and broker 1 has no log from which it could detect that.
fn producer_ids_on_an_offline_broker_are_not_reused_after_a_restore(mode: Mode) {
    let mut cluster = three_brokers(mode);
    cluster.create_assigned(1, "t", &[&[3]]);
    let backup = back_up(&metadata_dir(&mut cluster));
    assert_eq!(first_write(&cluster, 1, "t", 3), 0);
    for number in [1, 2] {
        restore_metadata(&mut cluster, &backup);
        for signal in announce_restore(&cluster) {
            fs::write(signal, format!("{number}\n")).unwrap();
        }
        start_without_broker_3(&mut cluster);
        let id = until("an id", || cluster.wire(1).init_producer_id().ok().filter(|id| id.error_code == 0));
        assert_eq!(id.producer_id.0 / 1_000_000_000_000, number);
        cluster.start_all();
        assert_eq!(first_write(&cluster, 1, "t", 3), number);
        cluster.wait_partition(3, "t", 0, |view| i64::from(view.epoch) / 1_000_000 == number);
    }
}

fn start_without_broker_3(cluster: &mut Cluster) {
    if !cluster.has_zookeeper() {
        cluster.node_mut(CONTROLLER).start();
    }
    [1, 2].into_iter().for_each(|id| cluster.node_mut(id).start());
}

fn a_broker_that_starts_late_after_a_restore_does_not_overwrite_newer_records(mode: Mode) {
    let roles = [Role::Broker, Role::Broker, Role::Broker, Role::Controller];
    let settings = [("broker.heartbeat.interval.ms", "200"), ("unclean.leader.election.enable", "true")];
    let mut cluster = Cluster::start(Target::Ours, &roles, mode, &settings);
    let topics = ["t", "empty", "moved"];
    for topic in topics {
        cluster.create_assigned(1, topic, &[&BROKERS]);
    }
    cluster.produce("t", 0, "before the backup");
    let backup = back_up(&metadata_dir(&mut cluster));
    [1, 2].into_iter().for_each(|id| cluster.node_mut(id).stop());
    for _ in 0..4 {
        cluster.node_mut(3).restart();
        for topic in topics {
            cluster.produce(topic, 0, "only on broker 3");
        }
    }
    restore_metadata(&mut cluster, &backup);
    // As after a reassignment since the backup.
    [1, 2].into_iter().for_each(|id| fs::remove_dir_all(cluster.node(id).data().join("moved-0")).unwrap());
    let only_copy = cluster.log_bytes(3, "t", 0);
    announce_restore(&cluster);
    start_without_broker_3(&mut cluster);
    cluster.create_assigned(1, "new", &[&[1]]);
    cluster.wait_partition(1, "new", 0, |view| view.epoch >= 1_000_000);
    // The leaders wait 30 seconds for broker 3.
    assert_eq!(topics.map(|topic| cluster.produce(topic, 0, "while broker 3 is absent")), [1, 0, 0]);
    let logs = topics.map(|topic| cluster.wait_identical(&[1, 2], topic, 0));

    cluster.start_all();
    for (topic, before) in topics.iter().zip(logs) {
        assert_continues(&cluster, topic, &BROKERS, &before);
    }
    wait_for("the warning", || cluster.node(3).output().text(0).contains("t-0: discarding offsets 1 to 4"));
    let kept = cluster.node(3).data().join("t-0/replaced.1.quarantined/00000000000000000000.log");
    assert_eq!(fs::read(kept).unwrap(), only_copy);
}

in_both_modes!(
    a_broker_that_starts_late_after_a_restore_does_not_overwrite_newer_records,
    producer_ids_on_an_offline_broker_are_not_reused_after_a_restore,
    logs_with_later_epochs_than_the_restored_metadata_keep_their_records,
    a_stale_replica_in_the_isr_of_restored_metadata_does_not_truncate_the_others,
    producer_ids_are_not_reused_after_a_restore,
);

/// One of the producer ids appears only in the logs of a broker that starts later.
#[test]
fn a_metadata_restore_does_not_cause_producer_ids_to_be_reused() {
    let mut cluster = three_brokers(Mode::KRAFT);
    cluster.create_assigned(1, "one", &[&[1]]);
    cluster.create_assigned(1, "two", &[&[2]]);
    let backup = back_up(&metadata_dir(&mut cluster));
    assert_eq!([first_write(&cluster, 1, "one", 1), first_write(&cluster, 2, "two", 2)], [0, 0]);
    restore_metadata(&mut cluster, &backup);
    announce_restore(&cluster);
    [CONTROLLER, 1].into_iter().for_each(|id| cluster.node_mut(id).start());
    cluster.produce("one", 0, "without a producer id");
    cluster.start_all();
    cluster.produce("two", 0, "without a producer id");
    assert_eq!([2, 1].map(|broker| first_write(&cluster, broker, "two", 2)), [2, 3]);
}

#[test]
fn the_producer_id_of_an_idle_transactional_id_is_not_reused_after_a_restore() {
    let init = |cluster: &Cluster, id| {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(id))))
            .with_transaction_timeout_ms(60_000);
        until("an id", || cluster.wire(1).call(4, &request).ok().filter(|id| id.error_code == 0)).producer_id
    };
    let mut cluster = three_brokers(Mode::KRAFT);
    cluster.create_assigned(1, "__transaction_state", &[&[1]]);
    let backup = back_up(&metadata_dir(&mut cluster));
    let old = init(&cluster, "old");
    restore_metadata(&mut cluster, &backup);
    announce_restore(&cluster);
    cluster.start_all();
    assert_eq!(init(&cluster, "old"), old);
    assert_ne!(init(&cluster, "new"), old);
}

/// The restore is not announced, and no record has the later leader epochs. Only the share coordinator knows them.
#[test]
fn a_share_partition_does_not_stay_fenced_after_a_restore() {
    let mut cluster = three_brokers(Mode::KRAFT);
    for topic in ["__consumer_offsets", "__share_group_state"] {
        cluster.create_assigned(1, topic, &[&[1]]);
    }
    cluster.create_assigned(1, "t", &[&[2, 3]]);
    cluster.produce("t", 0, "before the backup");
    let backup = back_up(&metadata_dir(&mut cluster));
    for id in [2, 3].repeat(4) {
        cluster.node_mut(id).restart();
        cluster.wait_partition(id, "t", 0, |view| view.isr == [2, 3]);
    }
    let join = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text("m"))
        .with_subscribed_topic_names(Some(vec![name("t")]));
    until("an assignment", || cluster.wire(1).call(1, &join).ok()?.assignment?.topic_partitions.pop());
    let topic_id = metadata(&mut cluster.wire(1), "t").unwrap().topics[0].topic_id;
    let request = ShareFetchRequest {
        group_id: Some("g".to_owned()),
        member_id: Some("m".to_owned()),
        max_wait_ms: 500,
        min_bytes: 1,
        max_records: 10,
        topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()] }],
        ..ShareFetchRequest::default()
    };
    let fetch = |cluster: &Cluster| {
        [2, 3].into_iter().find_map(|id| {
            let mut topic = cluster.wire(id).call(1, &request).ok()?.responses.pop()?;
            topic.partitions.pop().filter(|partition| partition.error_code == 0)
        })
    };
    until("a fetch", || fetch(&cluster));
    let before = cluster.log_bytes(2, "t", 0);
    restore_metadata(&mut cluster, &backup);
    cluster.start_all();
    assert_continues(&cluster, "t", &[2, 3], &before);
    assert_eq!(until("the new record", || fetch(&cluster)?.acquired_records.pop()).first_offset, 1);
    assert_continues(&cluster, "t", &[2, 3], &before);
}

/// The corrupt epoch is in the log of a follower that has fallen behind.
#[test]
fn a_corrupt_leader_epoch_is_not_mistaken_for_a_metadata_restore() {
    let mut cluster = three_brokers(Mode::KRAFT);
    cluster.create_assigned(1, "t", &[&BROKERS]);
    cluster.produce("t", 0, "whole");
    let last = cluster.wait_identical(&BROKERS, "t", 0).len();
    cluster.produce("t", 0, "damaged");
    let mut log = cluster.wait_identical(&BROKERS, "t", 0);
    cluster.node_mut(3).stop();
    cluster.produce("t", 0, "only on the others");
    let before = cluster.log_bytes(1, "t", 0);
    let dir = cluster.node(3).data().join("t-0");
    protocol::batch::patch_leader_epoch(&mut log[last..], 256);
    fs::write(dir.join("00000000000000000000.log"), log).unwrap();
    // A start that ends before it gets the metadata leaves this file.
    fs::write(dir.join("leader-epoch-checkpoint"), "0\n2\n0 0\n256 1\n").unwrap();
    cluster.start_all();
    assert_continues(&cluster, "t", &BROKERS, &before);
}

/// Runs one of Kafka's tools against node 1, and returns its output.
fn tool(cluster: &Cluster, tool: &str, options: &str) -> String {
    let mut command = Command::new(setup::minikafka());
    command.args([tool, "--bootstrap-server", &cluster.node(1).bootstrap()]).args(options.split(' '));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_partition_that_lost_all_its_disks_needs_a_manual_unclean_election() {
    let roles = [Role::Broker, Role::Broker, Role::Controller];
    let settings = [("unclean.leader.election.enable", "true")];
    let mut cluster = Cluster::start(Target::Ours, &roles, Mode::KRAFT, &settings);
    cluster.create_assigned(1, "t", &[&[1]]);
    cluster.create_assigned(1, "both", &[&[1, 2]]);
    assert_eq!(["t", "both"].map(|topic| cluster.produce(topic, 0, "lost")), [0, 0]);
    for id in [2, 1] {
        cluster.node_mut(id).stop();
        fs::remove_dir_all(cluster.node(id).data()).unwrap();
        cluster.format_node(id);
    }
    cluster.start_all();
    let advice = "kafka-leader-election --election-type unclean";
    wait_for("the advice in the log", || cluster.node(1).output().text(0).contains(advice));
    assert_ne!(cluster.wire(1).produce("t", 0, batch(&["refused"])).unwrap().0, ErrorCode::NONE);
    tool(&cluster, "kafka-leader-election", "--election-type unclean --all-topic-partitions");
    assert_eq!(["t", "both"].map(|topic| cluster.produce(topic, 0, "new")), [0, 0]);
    cluster.wait_partition(1, "both", 0, |view| view.isr == [1, 2]);
    cluster.node_mut(1).restart();
    assert_eq!(cluster.produce("t", 0, "after a restart"), 1);
}

/// The partition keeps a record of a transaction, and the coordinator loses the end of its log, as in a power loss.
#[test]
fn a_transaction_that_its_coordinator_has_lost_can_be_found_and_aborted() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined], Mode::KRAFT, &[]);
    cluster.create_assigned(1, "__transaction_state", &[&[1]]);
    cluster.create_assigned(1, "t", &[&[1]]);
    let id = Some(TransactionalId(text("tx")));
    let init = InitProducerIdRequest::default()
        .with_transactional_id(id.clone())
        .with_transaction_timeout_ms(60_000);
    let producer = until("an id", || cluster.wire(1).call(4, &init).ok().filter(|id| id.error_code == 0));
    let states = cluster.node(1).data().join("__transaction_state-0");
    let backup = back_up(&states);
    let mut open =
        BatchBuilder::new(0).producer(producer.producer_id.0, producer.producer_epoch, 0).transactional(true);
    open.push_pair(now_ms() - 120_000, None, Some(b"open"));
    let request = produce_request("t", 0, open.build().freeze()).with_transactional_id(id);
    assert_eq!(cluster.wire(1).call(12, &request).unwrap().responses[0].partition_responses[0].error_code, 0);
    cluster.node_mut(1).kill();
    restore(&backup, &states);
    cluster.start_all();
    assert_eq!(cluster.produce("t", 0, "behind the transaction"), 1);

    let latest = ListOffsetsPartition::default().with_timestamp(-1);
    let topic = ListOffsetsTopic::default().with_name(name("t")).with_partitions(vec![latest]);
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(1)
        .with_topics(vec![topic]);
    let last_stable = || cluster.wire(1).call(7, &request).unwrap().topics[0].partitions[0].offset;
    assert_eq!(last_stable(), 0);
    let found =
        tool(&cluster, "kafka-transactions", "find-hanging --broker-id 1 --max-transaction-timeout 1");
    let rows: Vec<Vec<_>> = found.lines().map(|row| row.split_whitespace().collect()).collect();
    assert_eq!((rows.len(), rows[0][5]), (2, "StartOffset"), "{found}");
    let abort =
        format!("abort --topic {} --partition {} --start-offset {}", rows[1][0], rows[1][1], rows[1][5]);
    tool(&cluster, "kafka-transactions", &abort);
    assert_eq!(last_stable(), 3);
}
