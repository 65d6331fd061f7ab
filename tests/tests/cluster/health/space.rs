//! `balance`, `drain` and reassignments on small disks.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use client::{Admin, Client};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::faults::{SmallDisk, space};
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Target, WAIT_TIMEOUT};
use minikafka_tests::wait::wait_for;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::{command, expect, has, servers};

minikafka_tests::in_both_modes!(
    #[ignore = "needs root"]
    a_copy_is_planned_for_one_disk_and_goes_to_it,
    #[ignore = "needs root"]
    a_copy_never_fills_a_shared_disk_and_a_second_disk_helps_if_something_else_does,
    #[ignore = "needs root"]
    a_move_that_runs_out_of_room_is_cancelled,
    a_move_without_progress_ends_the_command,
);

const MIB: u64 = 1 << 20;

fn prepared(mode: Mode, brokers: usize, extra: &[(&str, &str)]) -> Cluster {
    let roles: Vec<Role> = [Role::Combined].into_iter().chain(vec![Role::Broker; brokers - 1]).collect();
    Cluster::prepared(&vec![Target::from_env(); brokers], &roles, mode, extra)
}

/// Mounts a disk of 100 MiB beside the directory of node 1.
fn mount(cluster: &Cluster, name: &str) -> (PathBuf, SmallDisk) {
    Need::Root.require();
    let path = cluster.node(1).data().with_file_name(name);
    let disk = SmallDisk::mount(&path, 100).unwrap();
    (path, disk)
}

fn place(cluster: &Cluster, id: usize, disks: &[&Path]) {
    let dirs: Vec<String> = disks.iter().map(|disk| format!("{}/{id}", disk.display())).collect();
    cluster.node(id).set("log.dirs", Some(&dirs.join(",")));
}

/// Starts the cluster, and writes 20 MiB to a topic on broker 1.
fn start_with_archive(cluster: &mut Cluster) {
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "archive", &[&[1]]);
    let value = "x".repeat(512 << 10);
    (0..40).for_each(|offset| assert_eq!(cluster.produce("archive", 0, &value), offset));
}

fn admin(cluster: &Cluster) -> Admin {
    Client::builder().bootstrap_servers(servers(cluster)).build().unwrap().admin()
}

fn error(result: &Value) -> &str {
    result["error"].as_str().unwrap()
}

fn a_copy_is_planned_for_one_disk_and_goes_to_it(mode: Mode) {
    let mut cluster = prepared(mode, 2, &[]);
    let [(first, _first), (second, _second)] = ["first", "second"].map(|name| mount(&cluster, name));
    place(&cluster, 2, &[&first, &second]);
    start_with_archive(&mut cluster);

    space::fill(&first, 16 * MIB);
    space::fill(&second, 22 * MIB);
    assert!(
        error(&expect(1, &cluster, "drain 1 --execute"))
            .starts_with("Broker 2 has too little space for archive-0")
    );

    space::free(&second);
    expect(0, &cluster, "drain 1 --execute");
    assert!(second.join("2/archive-0").exists());
}

/// The recovery follows "A disk is full" in docs/recovery.md.
fn a_copy_never_fills_a_shared_disk_and_a_second_disk_helps_if_something_else_does(mode: Mode) {
    let mut cluster = prepared(mode, 3, &[]);
    let (disk, _mounted) = mount(&cluster, "shared");
    (1..=3).for_each(|id| place(&cluster, id, &[&disk]));
    start_with_archive(&mut cluster);
    cluster.create_assigned(1, "orders", &[&[2, 3, 1]]);
    space::fill(&disk, 20 * MIB);
    assert!(
        error(&expect(1, &cluster, "balance --topic archive --replicas 2 --execute"))
            .contains("share that disk")
    );

    // Kafka's own tool checks nothing. A redirected reassignment no longer lists broker 2 as new.
    let (runtime, admin) = (Runtime::new().unwrap(), admin(&cluster));
    let reassign = |replicas| {
        let moves = [(("archive", 0).into(), replicas)].into();
        runtime.block_on(admin.alter_reassignments(&moves)).unwrap().all().unwrap();
    };
    reassign(Some(vec![1, 2]));
    wait_for("the copy", || disk.join("2/archive-0").exists());
    reassign(Some(vec![1, 2, 3]));
    for id in [2, 3] {
        let is_paused = |line: &str| line.contains("the copy for a reassignment is paused").then_some(());
        cluster.node(id).output().wait(0, WAIT_TIMEOUT, is_paused).unwrap();
    }
    assert_eq!(cluster.produce("orders", 0, "still writable"), 0);

    space::fill(&disk, 0);
    (1..=3).for_each(|id| cluster.node_mut(id).kill());
    for id in [2, 3] {
        let (full, spare) = (disk.join(id.to_string()), cluster.node(id).data());
        cluster.node(id).set("log.dirs", Some(&format!("{},{}", full.display(), spare.display())));
        if mode == Mode::KRAFT {
            cluster.node(id).format_as(&["--ignore-formatted"]);
        }
        fs::create_dir_all(&spare).unwrap();
        assert!(Command::new("mv").arg(full.join("archive-0")).arg(spare).status().unwrap().success());
    }
    cluster.start_all();

    cluster.wait_partition(1, "archive", 0, |view| view.isr == [1, 2, 3]);
    assert_eq!(cluster.produce("archive", 0, "after the repair"), 40);
    assert_eq!(cluster.produce("orders", 0, "after the repair"), 1);
    expect(0, &cluster, "health --wait 1m");
}

fn a_move_that_runs_out_of_room_is_cancelled(mode: Mode) {
    let mut cluster = prepared(mode, 2, &[]);
    let (disk, _mounted) = mount(&cluster, "small");
    place(&cluster, 2, &[&disk]);
    start_with_archive(&mut cluster);

    let mut drain = command(&servers(&cluster), "drain 1 --throttle 10K --execute --timeout 2m");
    let drain = drain.stdout(Stdio::piped()).spawn().unwrap();
    wait_for("the copy", || disk.join("2/archive-0").exists());
    space::fill(&disk, 10 * MIB);

    let output = drain.wait_with_output().unwrap();
    let result = serde_json::from_slice(&output.stdout).unwrap();
    assert!(
        output.status.code() == Some(2) && error(&result).starts_with("Broker 2 has too little space"),
        "{result}"
    );
    assert!(Runtime::new().unwrap().block_on(admin(&cluster).list_reassignments(None)).unwrap().is_empty());
    assert!(!has(&expect(0, &cluster, "health --wait 1m"), "leftover-throttle"));
}

fn a_move_without_progress_ends_the_command(mode: Mode) {
    let mut cluster = prepared(mode, 2, &[]);
    start_with_archive(&mut cluster);

    let words =
        "balance --topic archive --replicas 2 --throttle 10K --execute --stall-timeout 20s --timeout 2m";
    let balance = command(&servers(&cluster), words).stdout(Stdio::piped()).spawn().unwrap();
    wait_for("the copy", || cluster.node(2).data().join("archive-0").exists());
    cluster.node_mut(2).stop();

    let output = balance.wait_with_output().unwrap();
    let result = serde_json::from_slice(&output.stdout).unwrap();
    assert!(
        error(&result).starts_with("No progress for 20s: the move of archive-0 needs broker 2"),
        "{result}"
    );
    assert_eq!(output.status.code(), Some(2));
}
