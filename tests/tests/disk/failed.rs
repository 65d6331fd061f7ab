//! A broker restarts after one of its disks has failed.

use std::fs;
use std::path::Path;
use std::process::Command;

use minikafka_tests::cluster::{Cluster, Mode, Role, log_bytes};
use minikafka_tests::faults::{HangingDisk, SmallDisk};
use minikafka_tests::in_both_modes;
use minikafka_tests::needs::Need;
use minikafka_tests::node::Target;
use minikafka_tests::wire::batch;
use protocol::ErrorCode;
use protocol::batch::{batches, verify_crc};

fn replicas_stay_offline_until_their_failed_directory_is_removed_from_log_dirs(mode: Mode) {
    let mut cluster = Cluster::prepared(&[Target::Ours; 2], &[Role::Combined, Role::Broker], mode, &[]);
    let healthy = cluster.node(2).data();
    let failing = healthy.with_file_name("failing");
    cluster.node(2).set("log.dirs", Some(&format!("{},{}", healthy.display(), failing.display())));
    cluster.format();
    cluster.start_all();
    for topic in ["kept", "lost"] {
        cluster.create_assigned(1, topic, &[&[1, 2]]);
        cluster.produce(topic, 0, "value");
    }
    assert!(failing.join("lost-0").exists());
    // The second start is sure to have reported the directories to the controller.
    cluster.node_mut(2).restart();
    cluster.wait_partition(1, "lost", 0, |view| view.isr == [1, 2]);

    // Not even root can open the lock file now.
    cluster.node_mut(2).stop();
    fs::remove_file(failing.join(".lock")).unwrap();
    fs::create_dir(failing.join(".lock")).unwrap();
    cluster.start_all();
    cluster.create_assigned(1, "new", &[&[2]]);
    assert_eq!(cluster.produce("new", 0, "value"), 0);
    cluster.wait_partition(1, "kept", 0, |view| view.isr == [1, 2]);
    assert!(!healthy.join("lost-0").exists());
    assert_eq!(
        cluster.wire(2).log_dirs().unwrap()[failing.to_str().unwrap()],
        ErrorCode::KAFKA_STORAGE_ERROR
    );

    cluster.node(2).set("log.dirs", healthy.to_str());
    cluster.node_mut(2).restart();
    cluster.wait_partition(1, "lost", 0, |view| view.isr == [1, 2]);
    assert!(!cluster.wait_identical(&[1, 2], "lost", 0).is_empty());
}

in_both_modes!(replicas_stay_offline_until_their_failed_directory_is_removed_from_log_dirs);

fn sh(dir: &Path, script: &str) {
    assert!(Command::new("sh").args(["-c", script]).current_dir(dir).status().unwrap().success(), "{script}");
}

/// The volume is a sparse image on a file system that fills up, so a write succeeds but its sync fails.
#[test]
#[ignore = "needs loop devices"]
fn recovery_makes_a_batch_durable_after_a_failed_sync() {
    Need::LoopDevices.require();
    Need::Root.require();
    let root = tempfile::tempdir().unwrap();
    let pool = SmallDisk::mount(root.path(), 600).unwrap();
    let _volume = HangingDisk::mount(&root.path().join("volume"));
    // Only the free blocks stay sparse, so that the file system itself can still write.
    sh(root.path(), "fallocate -l 512M volume.img && fstrim volume");

    let logs = root.path().join("volume/logs");
    let mut cluster = Cluster::prepared(
        &[Target::Ours],
        &[Role::Combined],
        Mode::KRAFT,
        &[("log.flush.interval.messages", "1")],
    );
    cluster.node(1).set("metadata.log.dir", cluster.node(1).data().to_str());
    cluster.node(1).set("log.dirs", logs.to_str());
    cluster.node(1).set("replica.high.watermark.checkpoint.interval.ms", Some("3600000"));
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    // The first batch ends with a block. Otherwise the second write starts in an allocated block, and
    // the loop device of Linux 6.18 reports that short write as a success.
    let overhead = batch(&[&"x".repeat(100_000)]).len() - 100_000;
    let value = "x".repeat(25 * 4096 - overhead);
    assert_eq!(cluster.produce("t", 0, &value), 0);
    assert_eq!(log_bytes(&logs, "t", 0).len(), 25 * 4096);

    sh(
        root.path(),
        "sync -f volume && mount -o remount,size=$(df -k --output=used . | tail -n 1 | tr -d ' ')k .",
    );
    let failed = cluster.wire(1).produce("t", 0, batch(&[&value]));
    assert!(!failed.is_ok_and(|(error, _)| error == ErrorCode::NONE));
    cluster.node_mut(1).wait_end();
    pool.resize(600);

    cluster.start_all();
    let log_end = cluster.produce("t", 0, &value) + 1;
    cluster.node_mut(1).stop();
    sh(root.path(), "umount volume && mount -o loop volume.img volume");
    let log = log_bytes(&logs, "t", 0);
    assert_eq!(
        batches(&log).flatten().filter(|batch| verify_crc(batch.bytes).is_ok()).count() as i64,
        log_end
    );
}
