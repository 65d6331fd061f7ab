//! A bit changes in a stored batch. No consumer gets that batch, and the replica copies it again without a restart.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Command;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::Target;
use minikafka_tests::wait::{until, wait_for};
use minikafka_tests::wire::batch;
use minikafka_tests::{in_both_modes, setup};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches};

const RECORDS: i64 = 6;

in_both_modes!(
    a_leader_with_a_damaged_batch_hands_over_and_copies_it_again,
    the_background_check_repairs_a_follower_that_nobody_reads,
    a_batch_that_is_damaged_on_all_replicas_leaves_the_partition_in_service
);

/// Broker 2 leads a topic that has each record in a segment of its own.
fn replicated(mode: Mode, replicas: &[usize], check_interval_ms: &str) -> Cluster {
    let settings = [
        ("log.roll.ms", "1"),
        ("log.retention.ms", "-1"),
        ("log.check.interval.ms", check_interval_ms),
        ("auto.leader.rebalance.enable", "false"),
    ];
    let cluster =
        Cluster::start(Target::Ours, &[Role::Combined, Role::Broker, Role::Broker], mode, &settings);
    cluster.create_assigned(1, "t", &[replicas]);
    cluster.wait_partition(2, "t", 0, |view| view.leader == Some(2) && view.isr == replicas);

    for offset in 0..RECORDS {
        let mut batch = BatchBuilder::new(0);
        batch.push_pair(1_700_000_000_000 + 1_000 * offset, None, Some(b"12 EUR"));
        assert_eq!(
            cluster.wire(2).produce("t", 0, batch.build().freeze()).unwrap(),
            (ErrorCode::NONE, offset)
        );
    }
    cluster
}

/// Makes the value at offset 3 "92 EUR".
fn damage(cluster: &Cluster, id: usize) {
    let path = cluster.node(id).data().join(format!("t-0/{:020}.log", 3));
    let position = fs::metadata(&path).unwrap().len() - 7;
    File::options().write(true).open(path).unwrap().write_all_at(b"9", position).unwrap();
}

/// The error and the records of a fetch from the leader.
fn fetch(cluster: &Cluster, offset: i64) -> (ErrorCode, Vec<u8>) {
    let leader = cluster.wait_partition(1, "t", 0, |view| view.leader.is_some()).leader.unwrap();
    let (error, _, records) = cluster.wire(leader).fetch("t", 0, offset, 1 << 20).unwrap();
    (error, records.to_vec())
}

fn health(cluster: &Cluster) -> String {
    let mut command = Command::new(setup::minikafka());
    command.args(["cluster", "health", "--bootstrap-server", &cluster.node(1).bootstrap()]);
    String::from_utf8(command.output().unwrap().stdout).unwrap()
}

fn wait_until_repaired(cluster: &Cluster, id: usize, intact: &[u8]) {
    wait_for("the replica is repaired", || cluster.log_bytes(id, "t", 0) == intact);
    cluster.wait_partition(1, "t", 0, |view| view.isr.len() == 2);

    let said = cluster.node(id).output().text(0);
    assert_eq!(said.matches("t-0: the records at offsets 3 to 3 are damaged").count(), 1, "{said}");
}

fn a_leader_with_a_damaged_batch_hands_over_and_copies_it_again(mode: Mode) {
    let cluster = replicated(mode, &[2, 3], "0");
    let intact = cluster.wait_identical(&[2, 3], "t", 0);
    damage(&cluster, 2);

    let records = until("the batch is served", || {
        let (error, records) = fetch(&cluster, 3);
        assert_ne!(error, ErrorCode::CORRUPT_MESSAGE);
        Some(records).filter(|records| !records.is_empty())
    });

    assert_eq!(records, batches(&intact).nth(3).unwrap().unwrap().bytes);
    wait_until_repaired(&cluster, 2, &intact);
}

fn the_background_check_repairs_a_follower_that_nobody_reads(mode: Mode) {
    let cluster = replicated(mode, &[2, 3], "200");
    let intact = cluster.wait_identical(&[2, 3], "t", 0);

    damage(&cluster, 3);

    wait_until_repaired(&cluster, 3, &intact);
}

fn a_batch_that_is_damaged_on_all_replicas_leaves_the_partition_in_service(mode: Mode) {
    let cluster = replicated(mode, &[2, 3], "0");
    cluster.wait_identical(&[2, 3], "t", 0);
    [2, 3].into_iter().for_each(|id| damage(&cluster, id));

    wait_for("both replicas have given up", || {
        assert_ne!(fetch(&cluster, 3).0, ErrorCode::NONE);
        [2, 3].iter().all(|id| cluster.node(*id).output().text(0).contains("damaged on the leader too"))
    });

    cluster.wait_partition(1, "t", 0, |view| view.isr.len() == 2);
    assert_eq!(
        [2, 3, 4].map(|offset| fetch(&cluster, offset).0 == ErrorCode::CORRUPT_MESSAGE),
        [false, true, false]
    );
    assert_eq!(cluster.produce("t", 0, "more"), RECORDS);
}

#[test]
fn damage_in_the_only_replica_is_reported_until_the_operator_skips_it() {
    let mut cluster = replicated(Mode::KRAFT, &[2], "0");
    let finding = "t-0 at offsets 3 to 3 on broker 2";
    damage(&cluster, 2);
    assert_eq!(fetch(&cluster, 3).0, ErrorCode::CORRUPT_MESSAGE);
    assert_eq!(cluster.wire(2).produce("t", 0, batch(&["more"])).unwrap().0, ErrorCode::NONE);

    cluster.node_mut(2).restart();
    wait_for("health names the damage", || health(&cluster).contains(finding));
    fs::write(cluster.node(2).data().join("t-0/skip-damage"), "").unwrap();
    cluster.node_mut(2).restart();

    let first =
        until("the next batch is served", || batches(&fetch(&cluster, 3).1).next()?.ok()?.header().ok());
    assert_eq!(first.base_offset, 4);
    assert!(!health(&cluster).contains(finding));
}
