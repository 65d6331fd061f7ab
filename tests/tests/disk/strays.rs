//! A node that starts without its metadata log marks all its logs as stray. They are restored when the metadata is
//! back.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::Target;
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;

const METADATA_LOG: &str = "__cluster_metadata-0";

fn strays(data: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(data).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.to_string_lossy().ends_with("-stray")).collect()
}

/// A stopped node whose topic `t` has two records. It ran once without its metadata, which is back in place.
fn after_a_start_without_metadata(meanwhile: fn(&Cluster)) -> Cluster {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined], Mode::KRAFT, &[]);
    cluster.create_assigned(1, "t", &[&[1]]);
    assert_eq!(["a", "b"].map(|value| cluster.produce("t", 0, value)), [0, 1]);
    cluster.node_mut(1).stop();

    let data = cluster.node(1).data();
    let backup = data.with_extension("backup");
    fs::rename(data.join(METADATA_LOG), &backup).unwrap();
    cluster.start_all();
    assert_eq!(strays(&data).len(), 1);
    meanwhile(&cluster);
    cluster.node_mut(1).stop();

    fs::remove_dir_all(data.join(METADATA_LOG)).unwrap();
    fs::rename(backup, data.join(METADATA_LOG)).unwrap();
    cluster
}

/// A newer topic has the same name. Its log becomes a stray log in turn.
#[test]
fn a_metadata_restore_brings_back_a_stray_log() {
    let mut cluster = after_a_start_without_metadata(|cluster| {
        cluster.create_assigned(1, "t", &[&[1]]);
        assert_eq!(cluster.produce("t", 0, "of another topic id"), 0);
    });

    cluster.start_all();
    assert_eq!(cluster.produce("t", 0, "c"), 2);
    assert_eq!(strays(&cluster.node(1).data()).len(), 1, "the other topic's records are kept");
}

#[test]
fn a_stray_log_is_restored_only_if_the_partitions_current_log_is_empty() {
    for (has_records, next_offset, strays_left) in [(false, 2, 0), (true, 1, 1)] {
        let mut cluster = after_a_start_without_metadata(|_| {});
        let data = cluster.node(1).data();
        let stray = strays(&data).remove(0);

        // The node creates a new log while the stray is out of sight.
        fs::rename(&stray, data.with_extension("hidden")).unwrap();
        cluster.start_all();
        if has_records {
            assert_eq!(cluster.produce("t", 0, "newer"), 0);
        }
        cluster.node_mut(1).stop();
        fs::rename(data.with_extension("hidden"), &stray).unwrap();

        cluster.start_all();
        assert_eq!((cluster.produce("t", 0, "next"), strays(&data).len()), (next_offset, strays_left));
    }
}

#[test]
fn a_deleted_topic_keeps_its_files_for_the_delay_despite_a_restart() {
    const DELAY: &str = "log.segment.delete.delay.ms";
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined], Mode::KRAFT, &[(DELAY, "86400000")]);
    let data = cluster.node(1).data();
    let is_kept = || {
        fs::read_dir(&data).unwrap().any(|entry| entry.unwrap().path().to_string_lossy().ends_with("-delete"))
    };
    cluster.create_assigned(1, "t", &[&[1]]);
    cluster.produce("t", 0, "a");
    cluster.wire(1).delete_topic("t").unwrap();
    wait_for("the rename", is_kept);

    cluster.node_mut(1).restart();
    cluster.node_mut(1).stop();
    assert!(is_kept());

    cluster.node(1).set(DELAY, Some("1"));
    cluster.start_all();
    wait_for("the removal", || !is_kept());
}

#[test]
fn a_topics_own_delay_outlasts_a_restart() {
    let extra = [("log.segment.delete.delay.ms", "86400000")];
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined], Mode::KRAFT, &extra);
    let (data, address) = (cluster.node(1).data(), cluster.node(1).bootstrap());
    let is_kept = |topic: &str| {
        let mut names =
            fs::read_dir(&data).unwrap().map(|entry| entry.unwrap().file_name().display().to_string());
        names.any(|name| name.starts_with(topic) && name.ends_with("-delete"))
    };
    for (topic, config) in [("own", "file.delete.delay.ms=86400001"), ("default", "retention.ms=-1")] {
        let create = ["--bootstrap-server", &address, "--create", "--topic", topic, "--config", config];
        assert!(
            Command::new(setup::minikafka()).arg("kafka-topics").args(create).status().unwrap().success()
        );
        cluster.produce(topic, 0, "a");
        cluster.wire(1).delete_topic(topic).unwrap();
        wait_for("the rename", || is_kept(topic));
    }

    cluster.node(1).set("log.segment.delete.delay.ms", Some("1"));
    cluster.node_mut(1).restart();
    wait_for("the removal", || !is_kept("default"));
    cluster.node_mut(1).stop();
    assert!(is_kept("own"));
}
