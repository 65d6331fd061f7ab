//! A broker whose disk is nearly full: `log.dir.reserved.space`, and repairs without room for a second copy.

use std::fs;
use std::process::Command;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::faults::SmallDisk;
use minikafka_tests::faults::damage::have_recovery_check;
use minikafka_tests::needs::Need;
use minikafka_tests::node::Target;
use minikafka_tests::scrape::Scrape;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{batch, produce_request};
use minikafka_tests::{in_both_modes, setup};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;

const RECORD_BYTES: usize = 100_000;
const METRIC: &str = "minikafka_log_dir_below_reserve";

/// Broker 2 has a disk of 8 MiB.
fn with_a_small_disk(mode: Mode, settings: &[(&str, &str)]) -> (Cluster, SmallDisk) {
    Need::Root.require();
    let mut cluster = Cluster::prepared(&[Target::Ours; 2], &[Role::Combined, Role::Broker], mode, settings);
    let disk = SmallDisk::mount(&cluster.node(2).data(), 8).unwrap();
    cluster.node(2).set("metrics.listener", Some("http://127.0.0.1:0"));
    cluster.format();
    cluster.start_all();
    (cluster, disk)
}

/// Half of the disk is reserved, and deleted records leave it at once.
fn with_a_reserve(mode: Mode) -> (Cluster, SmallDisk) {
    let settings = [
        ("log.dir.reserved.space", "4194304"),
        ("log.segment.bytes", "1048576"),
        ("log.segment.delete.delay.ms", "0"),
        ("log.cleaner.backoff.ms", "100"),
        ("log.initial.task.delay.ms", "0"),
        ("log.retention.check.interval.ms", "100"),
        ("offsets.topic.num.partitions", "1"),
        ("offsets.topic.replication.factor", "2"),
    ];
    with_a_small_disk(mode, &settings)
}

/// Sends a record to the topic `t` with acks=1. Returns the error with its message.
fn send(cluster: &Cluster, leader: usize) -> (ErrorCode, String) {
    let request = produce_request("t", 0, batch(&["x".repeat(RECORD_BYTES)])).with_acks(1);
    let response = cluster.wire(leader).call(9, &request).unwrap();
    let partition = &response.responses[0].partition_responses[0];
    (ErrorCode(partition.error_code), partition.error_message.as_deref().unwrap_or_default().to_owned())
}

fn tool(cluster: &Cluster, words: &str) -> String {
    let mut command = Command::new(setup::minikafka());
    command.args(words.split(' ')).args(["--bootstrap-server", &cluster.node(1).bootstrap()]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn delete_records_below(cluster: &Cluster, offset: i64) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let offsets =
        format!(r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"offset":{offset}}}]}}"#);
    fs::write(&file, offsets).unwrap();
    let printed =
        tool(cluster, &format!("kafka-delete-records --offset-json-file {}", file.path().display()));
    assert!(printed.contains(&format!("low_watermark: {offset}")), "{printed}");
}

fn is_below_reserve(cluster: &Cluster) -> bool {
    let said = cluster.node(2).output().text(0);
    let port: String =
        said.split_once("http://127.0.0.1:").unwrap().1.chars().take_while(char::is_ascii_digit).collect();
    let dir = cluster.node(2).data();
    Scrape::of(&format!("127.0.0.1:{port}")).value(METRIC, &[("logDirectory", dir.to_str().unwrap())]) == 1.0
}

fn wait_for_the_remedy_in_the_log(cluster: &Cluster) {
    wait_for("the remedy", || cluster.node(2).output().text(0).contains("delete records or topics"));
}

fn a_leader_low_on_disk_space_rejects_only_produce_until_space_is_freed(mode: Mode) {
    let (cluster, _disk) = with_a_reserve(mode);
    cluster.create_assigned(1, "t", &[&[2]]);
    cluster.produce("t", 0, "first");
    assert!(!is_below_reserve(&cluster));

    let accepted = (0..100).filter(|_| send(&cluster, 2).0 == ErrorCode::NONE).count();
    assert!((35..50).contains(&accepted), "{accepted} records fit into 4 MiB");
    wait_for_the_remedy_in_the_log(&cluster);
    let (error, message) = send(&cluster, 2);
    assert!(
        error == ErrorCode::KAFKA_STORAGE_ERROR && message.contains("log.dir.reserved.space"),
        "{error}: {message}"
    );
    assert!(is_below_reserve(&cluster));

    // The second run starts at the offset that the first one has committed.
    let consume = "kafka-console-consumer --topic t --group g --from-beginning --max-messages 1";
    assert_eq!(tool(&cluster, consume), "first\n");
    assert_eq!(tool(&cluster, consume).len(), RECORD_BYTES + 1);

    delete_records_below(&cluster, 30);
    assert_eq!(cluster.produce("t", 0, "resumed"), 1 + accepted as i64);
}

/// Broker 2 leads one partition and follows another. Neither may wait for `replica.lag.time.max.ms`.
fn a_broker_low_on_disk_space_steps_aside_until_it_has_room(mode: Mode) {
    let settings = [("log.dir.reserved.space", "4194304"), ("replica.lag.time.max.ms", "3600000")];
    let (cluster, _disk) = with_a_small_disk(mode, &settings);
    cluster.create_assigned(1, "t", &[&[2, 1], &[1, 2]]);
    let write = |value| [0, 1].map(|partition| cluster.produce("t", partition, value));
    assert_eq!(write("first"), [0, 0]);

    let stray = cluster.node(2).data().join("old-0.1234-stray");
    fs::create_dir(&stray).unwrap();
    fs::write(stray.join("ballast"), vec![1; 5 << 20]).unwrap();
    wait_for("the log names the stray folder", || {
        cluster.node(2).output().text(0).contains("old-0.1234-stray")
    });
    assert_eq!(cluster.partition(1, "t", 1).unwrap().isr.len(), 2, "it has every record so far");
    assert_eq!(write("second"), [1, 1]);
    for partition in [0, 1] {
        cluster.wait_partition(1, "t", partition, |view| view.isr == [1]);
    }

    fs::remove_dir_all(stray).unwrap();
    for partition in [0, 1] {
        cluster.wait_partition(1, "t", partition, |view| view.isr.len() == 2);
        assert!(cluster.wait_identical(&[1, 2], "t", partition).ends_with(b"second\0"));
    }
}

fn a_follower_low_on_disk_space_pauses_replication_but_still_deletes_records(mode: Mode) {
    let (cluster, _disk) = with_a_reserve(mode);
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    cluster.produce("t", 0, "first");

    (0..60).for_each(|_| assert_eq!(send(&cluster, 1).0, ErrorCode::NONE));
    wait_for_the_remedy_in_the_log(&cluster);
    delete_records_below(&cluster, 1);
    assert!(cluster.log_bytes(2, "t", 0).len() < 55 * RECORD_BYTES);

    delete_records_below(&cluster, 35);
    cluster.produce("t", 0, "resumed");
    wait_for("the follower catches up", || cluster.log_bytes(2, "t", 0).ends_with(b"resumed\0"));
}

fn a_corrupt_batch_is_repaired_on_a_disk_too_small_for_two_copies_of_the_log(mode: Mode) {
    let (mut cluster, _disk) = with_a_small_disk(mode, &[]);
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    (0..60).for_each(|_| _ = cluster.produce("t", 0, &"x".repeat(RECORD_BYTES)));
    let whole = cluster.wait_identical(&[1, 2], "t", 0);

    // A record, the length of a batch, and a page that was never written.
    let second_batch = whole.len() / 60;
    for (position, length) in [(second_batch + 500, 1), (second_batch + 8, 4), (40 * 4096, 4096)] {
        cluster.node_mut(2).kill();
        let mut damaged = whole.clone();
        damaged[position..][..length].fill(0);
        let segment = cluster.node(2).data().join("t-0/00000000000000000000.log");
        fs::write(&segment, damaged).unwrap();
        have_recovery_check(&segment);

        cluster.start_all();
        wait_for("the log is whole", || cluster.log_bytes(2, "t", 0) == whole);
        cluster.wait_partition(1, "t", 0, |view| view.isr == [1, 2]);
    }
}

in_both_modes!(
    #[ignore = "needs root"]
    a_leader_low_on_disk_space_rejects_only_produce_until_space_is_freed,
    #[ignore = "needs root"]
    a_follower_low_on_disk_space_pauses_replication_but_still_deletes_records,
    #[ignore = "needs root"]
    a_broker_low_on_disk_space_steps_aside_until_it_has_room,
    #[ignore = "needs root"]
    a_corrupt_batch_is_repaired_on_a_disk_too_small_for_two_copies_of_the_log,
);

#[test]
#[ignore = "needs root"]
fn deleting_all_records_frees_the_active_segment() {
    let (cluster, _disk) = with_a_reserve(Mode::KRAFT);
    // The preallocation of such a segment would not fit.
    tool(
        &cluster,
        "kafka-topics --create --topic t --replica-assignment 2 --config segment.bytes=1000000000 --config preallocate=true",
    );
    let accepted = (0..100).filter(|_| send(&cluster, 2).0 == ErrorCode::NONE).count() as i64;
    wait_for_the_remedy_in_the_log(&cluster);

    delete_records_below(&cluster, accepted);
    assert_eq!(cluster.produce("t", 0, "resumed"), accepted);
}

#[test]
#[ignore = "needs root"]
fn compaction_frees_space_even_if_most_of_the_reserved_disk_space_is_used() {
    let (cluster, _disk) = with_a_reserve(Mode::KRAFT);
    cluster.create_assigned(1, "t", &[&[2]]);
    for _ in 0..35 {
        let mut update = BatchBuilder::new(0);
        update.push_pair(-1, Some(b"key"), Some(&vec![0; RECORD_BYTES]));
        assert_eq!(cluster.wire(2).produce("t", 0, update.build().freeze()).unwrap().0, ErrorCode::NONE);
    }
    fs::write(cluster.node(2).data().join("ballast"), vec![0; 3 << 20]).unwrap();
    wait_for_the_remedy_in_the_log(&cluster);

    tool(&cluster, "kafka-configs --alter --topic t --add-config cleanup.policy=compact");
    wait_for("the compaction", || cluster.log_bytes(2, "t", 0).len() < 10 * RECORD_BYTES);
}

#[test]
#[ignore = "needs root"]
fn a_write_is_refused_before_it_is_appended_if_a_needed_follower_has_no_room() {
    let (cluster, _disk) = with_a_reserve(Mode::KRAFT);
    tool(&cluster, "kafka-topics --create --topic t --replica-assignment 1:2 --config min.insync.replicas=2");
    cluster.create_assigned(1, "spare", &[&[1, 2]]);
    ["t", "spare"].iter().for_each(|topic| _ = cluster.produce(topic, 0, "first"));

    fs::write(cluster.node(2).data().join("ballast"), vec![1; 5 << 20]).unwrap();
    wait_for("the follower refuses a record", || {
        cluster.produce("spare", 0, "more");
        cluster.partition(1, "spare", 0).unwrap().isr == [1]
    });
    assert_eq!(
        cluster.wire(1).produce("t", 0, batch(&["refused"])).unwrap().0,
        ErrorCode::KAFKA_STORAGE_ERROR
    );
    assert!(cluster.log_bytes(1, "t", 0).ends_with(b"first\0"));
    assert_eq!(cluster.partition(1, "t", 0).unwrap().isr.len(), 2);
}

#[test]
fn the_alert_rules_use_the_metric_for_reserved_disk_space() {
    assert!(fs::read_to_string(setup::root().join("docker/monitoring/alerts.yml")).unwrap().contains(METRIC));
}
