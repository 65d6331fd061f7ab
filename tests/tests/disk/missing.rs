//! A disk that is missing or empty is never taken for empty topics.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::{Path, PathBuf};

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};

const RECREATE: &str = "recreate.lost.partitions";

/// Leaves a bare mount point at `dir`.
fn unmount(dir: &Path) {
    fs::rename(dir, dir.with_extension("disk")).unwrap();
    fs::create_dir(dir).unwrap();
}

fn mount(dir: &Path) {
    fs::remove_dir_all(dir).unwrap();
    fs::rename(dir.with_extension("disk"), dir).unwrap();
}

fn assert_refused(node: &mut Node) {
    let (code, output) = node.try_start().unwrap_err();
    assert!(code == Some(1) && output.contains("lack t-") && output.contains(RECREATE), "{output}");
}

fn wait_for_line(node: &Node, from: usize, text: &str) {
    node.output().wait(from, WAIT_TIMEOUT, |line| line.contains(text).then_some(())).expect(text);
}

/// A stopped broker in ZooKeeper mode. Each of its two directories has a partition with one record.
fn with_two_dirs() -> (Cluster, [PathBuf; 2]) {
    let mut cluster = Cluster::prepared(&[Target::Ours], &[Role::Combined], Mode::ZOOKEEPER, &[]);
    let dirs = [cluster.node(1).data(), cluster.node(1).data().with_file_name("second")];
    cluster.node(1).set("log.dirs", Some(&format!("{},{}", dirs[0].display(), dirs[1].display())));
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1], &[1]]);
    assert_eq!([0, 1].map(|partition| cluster.produce("t", partition, "a")), [0, 0]);
    cluster.node_mut(1).stop();
    (cluster, dirs)
}

#[test]
fn zookeeper_broker_does_not_start_without_the_only_copy_of_a_partition() {
    let (mut cluster, dirs) = with_two_dirs();

    for dir in &dirs {
        unmount(dir);
        assert_refused(cluster.node_mut(1));
        assert_refused(cluster.node_mut(1));
    }
    dirs.iter().for_each(|dir| mount(dir));

    cluster.start_all();
    assert_eq!([0, 1].map(|partition| cluster.produce("t", partition, "b")), [1, 1]);
}

#[test]
fn mount_point_that_the_broker_has_once_used_is_not_taken_for_its_disk() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined], Mode::ZOOKEEPER, &[]);
    let dir = cluster.node(1).data();
    let mount_point = dir.with_extension("bare");
    cluster.node_mut(1).stop();
    unmount(&dir);
    cluster.start_all();
    cluster.node_mut(1).stop();

    fs::rename(&dir, &mount_point).unwrap();
    fs::rename(dir.with_extension("disk"), &dir).unwrap();
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    cluster.produce("t", 0, "a");
    cluster.node_mut(1).stop();

    unmount(&dir);
    fs::rename(&mount_point, &dir).unwrap();
    assert_refused(cluster.node_mut(1));
}

#[test]
fn partitions_of_a_removed_directory_come_back_empty_only_on_request() {
    let (mut cluster, dirs) = with_two_dirs();
    cluster.node(1).set("log.dirs", Some(&dirs[0].display().to_string()));
    assert_refused(cluster.node_mut(1));

    cluster.node(1).set(RECREATE, Some("true"));
    cluster.start_all();
    cluster.node(1).set(RECREATE, None);
    cluster.node_mut(1).restart();

    let mut offsets = [0, 1].map(|partition| cluster.produce("t", partition, "b"));
    offsets.sort_unstable();
    assert_eq!(offsets, [0, 1]);
}

/// No controller has seen the brokers die, so both are still in the ISR. Broker 1 starts first, and is the
/// controller.
#[test]
fn zookeeper_broker_with_a_new_disk_waits_for_another_in_sync_replica() {
    let mut cluster = Cluster::prepared(&[Target::Ours; 2], &[Role::Combined; 2], Mode::ZOOKEEPER, &[]);
    [1, 2].into_iter().for_each(|id| cluster.node_mut(id).start());
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    cluster.produce("t", 0, "a");
    cluster.node(2).freeze();
    [1, 2].into_iter().for_each(|id| cluster.node_mut(id).kill());
    unmount(&cluster.node(1).data());

    let from = cluster.node_mut(1).spawn();
    wait_for_line(cluster.node(1), from, "Waiting for a broker with another in-sync replica");
    cluster.node_mut(2).start();
    cluster.node(1).wait_ready(from);

    assert_eq!(cluster.produce("t", 0, "b"), 1);
}

/// An image formats an empty volume by itself, and the controller has kept its disk. The follower starts a
/// new log, because its leader still counts as alive, but gets no record.
#[test]
fn partition_stays_offline_if_all_its_brokers_have_new_disks() {
    let roles = [Role::Controller, Role::Broker, Role::Broker];
    let mut cluster = Cluster::start(Target::Ours, &roles, Mode::KRAFT, &[("min.insync.replicas", "2")]);
    cluster.create_assigned(2, "t", &[&[3, 2]]);
    cluster.produce("t", 0, "a");

    cluster.node(3).freeze();
    for id in [2, 3] {
        cluster.node_mut(id).kill();
        unmount(&cluster.node(id).data());
        cluster.format_node(id);
        cluster.node_mut(id).start();
    }
    cluster.create_assigned(2, "later", &[&[2, 3]]);
    cluster.produce("later", 0, "a");
    assert_eq!(cluster.partition(2, "t", 0).unwrap().leader, None);
    assert!(!cluster.node(3).data().join("t-0").exists());

    for id in [2, 3] {
        cluster.node_mut(id).stop();
        mount(&cluster.node(id).data());
    }
    [2, 3].into_iter().for_each(|id| cluster.node_mut(id).start());
    assert_eq!(cluster.produce("t", 0, "b"), 1);
}

/// A move has given its copy the replica's name, and has not yet marked the old log as deleted.
#[test]
fn zookeeper_broker_starts_after_a_crash_at_the_end_of_a_move() {
    let (mut cluster, dirs) = with_two_dirs();
    let [source, target] =
        if dirs[0].join("t-0").exists() { [0, 1] } else { [1, 0] }.map(|at| dirs[at].join("t-0"));
    fs::create_dir(&target).unwrap();
    for file in fs::read_dir(source).unwrap().flatten() {
        fs::copy(file.path(), target.join(file.file_name())).unwrap();
    }
    dirs.iter().for_each(|dir| fs::remove_file(dir.join(".kafka_cleanshutdown")).unwrap());

    cluster.start_all();
    assert_eq!(cluster.produce("t", 0, "b"), 1);
    cluster.node_mut(1).restart();
    assert_eq!(cluster.produce("t", 0, "c"), 2);
}
