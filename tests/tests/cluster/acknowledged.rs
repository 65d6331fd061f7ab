//! Acknowledged records must survive leader changes, logs that are damaged or truncated while their broker is down, and
//! replaced disks.

use std::fs;
use std::path::Path;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::faults::damage::have_recovery_check;
use minikafka_tests::node::Target;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{batch, name, produce_request};
use protocol::ErrorCode;
use protocol::batch::batches;
use protocol::messages::ProduceRequest;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::elect_leaders_request::TopicPartitions;
use protocol::messages::produce_request::PartitionProduceData;
use protocol::messages::{DeleteRecordsRequest, ElectLeadersRequest};

/// A separate controller, which stays alive, and the brokers 2, 3 and 4.
const APART: [Role; 4] = [Role::Controller, Role::Broker, Role::Broker, Role::Broker];

/// A broker that is frozen for a moment stays in its ISRs, and leaderships do not move by themselves.
fn cluster(extra: &[(&str, &str)]) -> Cluster {
    let settings = [
        ("broker.session.timeout.ms", "20000"),
        ("broker.heartbeat.interval.ms", "300"),
        ("replica.lag.time.max.ms", "30000"),
        ("auto.leader.rebalance.enable", "false"),
        ("log.retention.ms", "-1"),
    ];
    Cluster::start(Target::from_env(), &APART, Mode::from_env(), &[&settings, extra].concat())
}

/// Makes the first replica of the partition the leader, if it is in sync.
fn prefer(cluster: &Cluster, asked: usize, topic: &str, partition: i32) {
    let partitions = TopicPartitions::default().with_topic(name(topic)).with_partitions(vec![partition]);
    let request = ElectLeadersRequest::default()
        .with_election_type(0)
        .with_topic_partitions(Some(vec![partitions]))
        .with_timeout_ms(30_000);
    let answer = cluster.admin(asked).call(2, &request).expect("an answer to ElectLeaders");
    assert_eq!(answer.error_code, 0, "{answer:?}");
}

/// One request with a record for each of the partitions 0 and 1.
fn to_both(topic: &str, value: &str) -> ProduceRequest {
    let mut request = produce_request(topic, 0, batch(&[value]));
    let second = PartitionProduceData::default().with_index(1).with_records(Some(batch(&[value])));
    request.topic_data[0].partition_data.push(second);
    request
}

/// While a request waits for another partition, the leadership of its first partition moves away and comes back. By
/// then the record is gone, and another record has its offset.
#[test]
fn a_waiting_produce_fails_if_a_leader_change_truncated_its_record() {
    let cluster = cluster(&[("replica.fetch.max.bytes", "1")]);
    cluster.create_assigned(2, "t", &[&[2, 4], &[3, 2]]);
    for partition in [0, 1] {
        cluster.wait_partition(2, "t", partition, |view| view.isr.len() == 2);
        assert_eq!(cluster.produce("t", partition, "first"), 0);
    }
    // Node 2 must lead both partitions. So node 3 restarts and comes back as a follower.
    let mut cluster = cluster;
    cluster.node_mut(3).restart();
    cluster.wait_partition(2, "t", 1, |view| view.leader == Some(2) && view.isr == [2, 3]);
    cluster.wait_identical(&[2, 3], "t", 1);

    [3, 4].iter().for_each(|id| cluster.node(*id).freeze());
    // A frozen follower still receives the response to its last fetch. The size limit keeps that to one batch.
    let mut wire = cluster.wire(2);
    for (partition, value) in [(0, "asked for"), (1, "asked for")] {
        let request = produce_request("t", partition, batch(&[value])).with_acks(1);
        wire.call(9, &request).expect("an answer to Produce");
    }
    let waiting = wire.send(9, &to_both("t", "lost")).expect("a request that waits");
    wait_for("the append", || cluster.log_bytes(2, "t", 1).windows(4).any(|bytes| bytes == b"lost"));
    // Move the leadership to node 3, which does not have the record, and back.
    prefer(&cluster, 2, "t", 1);
    cluster.wait_partition(2, "t", 1, |view| view.leader == Some(3));
    cluster.node(3).thaw();
    for n in 0..4 {
        cluster.produce("t", 1, &format!("another {n}"));
    }
    cluster.wait_identical(&[2, 3], "t", 1);
    cluster.node_mut(3).stop();
    cluster.wait_partition(2, "t", 1, |view| view.leader == Some(2));
    cluster.produce("t", 1, "the last");
    cluster.node(4).thaw();

    let answer = wire.receive::<ProduceRequest>(9, waiting).expect("an answer to Produce");
    let codes = answer.responses[0].partition_responses.iter().map(|p| ErrorCode(p.error_code));
    let log = cluster.log_bytes(2, "t", 1);
    assert!(!log.windows(4).any(|bytes| bytes == b"lost"), "the test wants the record to be lost");
    assert_eq!(codes.collect::<Vec<_>>(), [ErrorCode::NONE, ErrorCode::NOT_LEADER_OR_FOLLOWER]);
}

/// Deletes the records of partition 0 below `offset`. The node `leader` leads the partition.
fn delete_records(cluster: &Cluster, leader: usize, topic: &str, offset: i64) {
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(offset);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let answer = cluster.wire(leader).call(2, &request).expect("an answer to DeleteRecords");
    assert_eq!(answer.topics[0].partitions[0].error_code, 0);
}

#[test]
fn deleted_records_do_not_reappear_after_a_crash() {
    let mut cluster = cluster(&[]);
    cluster.create_assigned(2, "t", &[&[2, 3]]);
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 3]);
    (0..4).for_each(|n| assert_eq!(cluster.produce("t", 0, "value"), n));
    delete_records(&cluster, 2, "t", 2);
    [2, 3].iter().for_each(|id| cluster.node_mut(*id).kill());
    for id in [2, 3] {
        let kept = fs::read_to_string(cluster.node(id).data().join("log-start-offset-checkpoint"));
        assert!(kept.is_ok_and(|kept| kept.contains("t 0 2\n")), "node {id} would have them again");
    }
    cluster.start_all();
    let view = cluster.wait_partition(2, "t", 0, |view| view.leader.is_some() && view.isr == [2, 3]);
    let leader = view.leader.expect("a leader");
    assert_eq!(cluster.wire(leader).log_start("t", 0).expect("an answer to ListOffsets"), 2);
}

/// The leader accepts writes as the only member of the ISR and then restarts, so it does not know the high watermark.
/// Its only follower returns with an empty disk, and the leader's log start offset is above 0.
#[test]
fn a_follower_with_an_empty_disk_rejoins_the_isr() {
    let mut cluster = cluster(&[("min.insync.replicas", "2"), ("broker.session.timeout.ms", "2000")]);
    cluster.create_assigned(2, "t", &[&[2, 3]]);
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 3]);
    (0..4).for_each(|n| assert_eq!(cluster.produce("t", 0, "value"), n));
    delete_records(&cluster, 2, "t", 2);

    cluster.node_mut(3).kill();
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2]);
    let request = produce_request("t", 0, batch(&["by the leader alone"])).with_acks(1);
    let answer = cluster.wire(2).call(9, &request).expect("an answer to Produce");
    assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
    cluster.node_mut(2).restart();
    fs::remove_dir_all(cluster.node(3).data()).expect("the data can be removed");
    cluster.format_node(3);
    cluster.start_all();
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 3]);
    assert_eq!(cluster.produce("t", 0, "by both"), 5);
}

/// Writes 30 records, each in its own batch. Returns the log.
fn write_thirty(cluster: &Cluster, topic: &str, replicas: &[usize]) -> Vec<u8> {
    cluster.create_assigned(2, topic, &[replicas]);
    cluster.wait_partition(2, topic, 0, |view| view.isr.len() == replicas.len());
    (0..30).for_each(|n| assert_eq!(cluster.produce(topic, 0, &format!("value {n:02}")), n));
    cluster.wait_identical(replicas, topic, 0)
}

/// Overwrites the records of some batches with zeros, in the only segment of a stopped node. The headers stay, so that
/// recovery finds corrupt batches and not torn writes, wherever the sectors begin.
fn zero(cluster: &Cluster, id: usize, topic: &str, which: &[usize]) {
    let path = cluster.node(id).data().join(format!("{topic}-0/00000000000000000000.log"));
    let mut bytes = fs::read(&path).expect("the segment is there");
    let places = batches(&bytes)
        .flatten()
        .map(|batch| batch.position + protocol::batch::HEADER_SIZE..batch.position + batch.bytes.len());
    let places: Vec<_> = places.collect();
    which.iter().for_each(|n| bytes[places[*n].clone()].fill(0));
    fs::write(&path, bytes).expect("the segment can be written");
    have_recovery_check(&path);
}

#[test]
fn a_damaged_replica_refetches_its_lost_records() {
    let mut cluster = cluster(&[]);
    let good = write_thirty(&cluster, "t", &[2, 3, 4]);
    cluster.node_mut(2).kill();
    zero(&cluster, 2, "t", &[10, 11, 20]);
    cluster.start_all();
    cluster.wait_partition(3, "t", 0, |view| view.isr == [2, 3, 4]);
    assert!(cluster.log_bytes(2, "t", 0) == good, "what was damaged is not there again");
    prefer(&cluster, 3, "t", 0);
    cluster.wait_partition(3, "t", 0, |view| view.leader == Some(2));
    let (error, high_watermark, records) =
        cluster.wire(2).fetch("t", 0, 0, 1 << 20).expect("an answer to Fetch");
    assert_eq!((error, high_watermark), (ErrorCode::NONE, 30));
    assert_eq!(batches(&records).flatten().count(), 30);
}

/// All replicas are killed at once, and each of them has a corrupt batch.
#[test]
fn every_record_stays_on_some_disk_when_all_replicas_are_damaged() {
    // What is known to be committed decides who leads.
    let mut cluster = cluster(&[("replica.high.watermark.checkpoint.interval.ms", "100")]);
    write_thirty(&cluster, "t", &[2, 3, 4]);
    for id in 2..=4 {
        let checkpoint = cluster.node(id).data().join("replication-offset-checkpoint");
        wait_for("the high watermark is on the disk", || {
            fs::read_to_string(&checkpoint).is_ok_and(|text| text.lines().any(|line| line == "t 0 30"))
        });
    }
    (2..=4).for_each(|id| cluster.node_mut(id).kill());
    (2..=4).for_each(|id| zero(&cluster, id, "t", &[5 * id]));
    cluster.start_all();
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 3, 4]);
    assert_eq!(cluster.produce("t", 0, "goes on"), 30);
    let mut found = Vec::new();
    for id in 2..=4 {
        let folder = cluster.node(id).data().join("t-0");
        let folders = [folder.join("replaced.1.quarantined"), folder];
        let files = folders.iter().flat_map(fs::read_dir).flatten().flatten();
        files.for_each(|file| found.extend(fs::read(file.path()).unwrap_or_default()));
    }
    for n in 0..30 {
        let value = format!("value {n:02}");
        assert!(found.windows(value.len()).any(|bytes| bytes == value.as_bytes()), "{value} is gone");
    }
}

/// Cuts off the end of the only segment in the folder of a replica. Its node must be down.
fn cut(folder: &Path) {
    let file = fs::File::options().write(true).open(folder.join("00000000000000000000.log"));
    file.and_then(|file| file.set_len(500)).expect("the segment can be cut off");
}

/// Kills all brokers at once. Each broker in `harmed` loses records of some topics, and the others still have them. So the
/// broker that was the last leader of a topic may be the one that lost its records.
fn kill_and_harm(mut cluster: Cluster, harmed: &[usize]) {
    let brokers = cluster.brokers();
    let topics: Vec<_> = harmed
        .iter()
        .flat_map(|id| ["damaged", "cut", "gone"].map(|harm| (*id, harm, format!("{harm}-on-{id}"))))
        .collect();
    let logs: Vec<_> = topics.iter().map(|(.., topic)| write_thirty(&cluster, topic, &brokers)).collect();
    brokers.iter().for_each(|id| cluster.node_mut(*id).kill());
    for (id, harm, topic) in &topics {
        let folder = cluster.node(*id).data().join(format!("{topic}-0"));
        match *harm {
            "damaged" => zero(&cluster, *id, topic, &[10, 11, 20]),
            "cut" => cut(&folder),
            _ => fs::remove_dir_all(folder).expect("the folder can be removed"),
        }
    }
    cluster.start_all();
    for ((.., topic), log) in topics.iter().zip(logs) {
        assert!(cluster.wait_identical(&brokers, topic, 0) == log, "{topic}: records are gone");
        // A broker may still show the in-sync set from before the kill. So the leader is asked for again each time.
        wait_for("all records are served", || {
            let view = cluster.wait_partition(brokers[0], topic, 0, |view| view.isr == brokers);
            let Some(leader) = view.leader else { return false };
            let answer = cluster.wire(leader).fetch(topic, 0, 0, 1 << 20);
            let (error, _, records) = answer.expect("an answer to Fetch");
            error == ErrorCode::NONE && batches(&records).flatten().count() == 30
        });

        // The leader may still change. This producer is not idempotent, so its retry can then append the record twice.
        assert!(cluster.produce(topic, 0, "goes on") >= 30);
        assert!(
            cluster.wait_identical(&brokers, topic, 0).starts_with(&log),
            "{topic}: records have changed"
        );
    }
}

const TO_DIE: [(&str, &str); 3] =
    [("min.insync.replicas", "2"), ("auto.leader.rebalance.enable", "false"), ("log.retention.ms", "-1")];

#[test]
fn a_last_known_leader_that_lost_records_does_not_truncate_the_other_replicas() {
    let roles = [Role::Combined; 3];
    kill_and_harm(Cluster::start(Target::from_env(), &roles, Mode::from_env(), &TO_DIE), &[1, 2, 3]);
}

/// Without eligible leader replicas, the last member stays in the ISR even if it has lost records.
#[test]
fn the_last_isr_member_that_lost_records_does_not_truncate_the_other_replicas() {
    let roles = [Role::Combined; 3];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, Mode::from_env(), &TO_DIE);
    let without = ["--feature", "eligible.leader.replicas.version=0"];
    (1..=3).for_each(|id| cluster.node(id).format_as(&without));
    cluster.start_all();
    kill_and_harm(cluster, &[1, 2, 3]);
}

/// Here the controller and one of the brokers are Apache Kafka.
#[test]
#[ignore = "needs Apache Kafka as a node"]
fn a_leader_that_lost_records_resigns_in_a_cluster_with_apache_kafka() {
    let targets = [Target::Apache, Target::Ours, Target::Ours, Target::Apache];
    let mut cluster = Cluster::prepared(&targets, &APART, Mode::from_env(), &TO_DIE);
    cluster.format();
    cluster.start_all();
    kill_and_harm(cluster, &[2, 3]);
}

/// In ZooKeeper mode, the last member also stays in the ISR. It leaves the ISR when it registers again.
#[test]
fn the_last_isr_member_that_lost_records_resigns_in_zookeeper_mode() {
    let roles = [Role::Combined; 3];
    kill_and_harm(Cluster::start(Target::Ours, &roles, Mode::ZOOKEEPER, &TO_DIE), &[1, 2, 3]);
}

/// Three brokers with 30 records. Node 2 was the last leader when they died. Also returns the log.
fn died_after_the_others() -> (Cluster, Vec<u8>) {
    let mut cluster = cluster(&[("min.insync.replicas", "2"), ("broker.session.timeout.ms", "2000")]);
    let good = write_thirty(&cluster, "t", &[2, 3, 4]);
    [3, 4].iter().for_each(|id| cluster.node_mut(*id).kill());
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2]);
    cluster.node_mut(2).kill();
    (cluster, good)
}

/// Log recovery removes the damaged batches, and the broker is killed again before it can contact the other replicas.
#[test]
fn damaged_batches_removed_by_recovery_are_refetched_even_after_a_second_crash() {
    let (mut cluster, good) = died_after_the_others();
    zero(&cluster, 2, "t", &[10, 11, 20]);
    cluster.node_mut(2).start();
    let folder = cluster.node(2).data().join("t-0");
    let is_marked = || remembers_a_loss(&folder);
    wait_for("the damage is removed", is_marked);
    cluster.node_mut(2).kill();
    cluster.start_all();
    cluster.wait_partition(3, "t", 0, |view| view.isr == [2, 3, 4]);
    assert!(cluster.wait_identical(&[2, 3, 4], "t", 0) == good, "records are gone");
    wait_for("the loss is settled", || !is_marked());
}

#[test]
fn other_replicas_take_over_when_the_last_leader_loses_its_disk() {
    let (mut cluster, good) = died_after_the_others();
    fs::remove_dir_all(cluster.node(2).data()).expect("the data can be removed");
    cluster.format_node(2);
    cluster.start_all();
    cluster.wait_partition(3, "t", 0, |view| view.isr == [2, 3, 4]);
    assert!(cluster.wait_identical(&[2, 3, 4], "t", 0) == good, "records are gone");
    assert_eq!(cluster.produce("t", 0, "goes on"), 30);
}

/// An unclean election may choose any live replica. If two replicas are behind, the one with the longer log ends up as
/// the leader.
#[test]
fn after_an_unclean_election_the_replica_with_the_longest_log_becomes_the_leader() {
    let cluster = cluster(&[
        ("unclean.leader.election.enable", "true"),
        ("broker.session.timeout.ms", "2000"),
        ("replica.lag.time.max.ms", "2000"),
    ]);
    cluster.create_assigned(2, "t", &[&[2, 3, 4]]);
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 3, 4]);
    let write = |offsets: std::ops::Range<i64>| {
        offsets.for_each(|offset| assert_eq!(cluster.produce("t", 0, "value"), offset));
    };
    write(0..10);
    cluster.node(3).freeze();
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 4]);
    write(10..20);
    cluster.node(4).freeze();
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2]);
    write(20..30);
    let mut cluster = cluster;
    cluster.node_mut(2).kill();
    cluster.node(3).thaw();
    cluster.wait_partition(3, "t", 0, |view| view.leader == Some(3));
    cluster.node(4).thaw();
    cluster.wait_partition(3, "t", 0, |view| view.leader == Some(4) && view.isr == [3, 4]);
    assert_eq!(cluster.produce("t", 0, "goes on"), 20);
}

/// Both replicas shut down cleanly. The log of one is then truncated or deleted, and that replica starts first.
#[test]
fn a_replica_that_lost_records_while_it_was_down_does_not_lead() {
    let mut cluster = cluster(&[("min.insync.replicas", "2")]);
    type Lose = fn(&Path);
    let lose: [(&str, Lose); 2] =
        [("cut", cut), ("gone", |folder| fs::remove_dir_all(folder).expect("the folder can be removed"))];
    for (topic, lose) in lose {
        let good = write_thirty(&cluster, topic, &[2, 3]);
        cluster.node_mut(3).stop();
        cluster.wait_partition(2, topic, 0, |view| view.isr == [2]);
        cluster.node_mut(2).stop();
        lose(&cluster.node(2).data().join(format!("{topic}-0")));
        cluster.node_mut(2).start();
        cluster.start_all();
        cluster.wait_partition(2, topic, 0, |view| view.isr == [2, 3]);
        assert!(cluster.log_bytes(3, topic, 0) == good, "{topic}: the good copy was cut off");
        assert!(cluster.log_bytes(2, topic, 0) == good, "{topic}: what was lost is not there again");
    }
}

/// The only broker of a topic is down while the topic is deleted.
#[test]
fn a_recreated_topic_does_not_inherit_the_old_log_start_offset() {
    let mut cluster = cluster(&[("replica.high.watermark.checkpoint.interval.ms", "600000")]);
    write_thirty(&cluster, "t", &[2]);
    delete_records(&cluster, 2, "t", 20);
    cluster.node_mut(2).stop();
    assert_eq!(cluster.admin(3).delete_topic("t").expect("an answer to DeleteTopics"), ErrorCode::NONE);
    cluster.node_mut(2).start();
    write_thirty(&cluster, "t", &[2]);
    cluster.node_mut(2).kill();
    let synced = fs::read_to_string(cluster.node(2).data().join("recovery-point-offset-checkpoint"));
    assert!(synced.is_ok_and(|synced| !synced.contains("t 0 30")), "the new records are not checkpointed");
    cluster.node_mut(2).start();
    assert_eq!(cluster.produce("t", 0, "goes on"), 30);
    assert_eq!(cluster.wire(2).log_start("t", 0).expect("an answer to ListOffsets"), 0);
}

/// After an unclean election, the old leader truncates its log below its log start.
#[test]
fn a_lowered_log_start_offset_is_checkpointed_before_new_records_are_appended() {
    let mut cluster =
        cluster(&[("unclean.leader.election.enable", "true"), ("broker.session.timeout.ms", "2000")]);
    write_thirty(&cluster, "t", &[2, 3]);
    cluster.node_mut(3).stop();
    (30..40).for_each(|n| assert_eq!(cluster.produce("t", 0, "by the leader alone"), n));
    delete_records(&cluster, 2, "t", 38);
    cluster.node_mut(2).kill();
    cluster.node_mut(3).start();
    assert_eq!(cluster.produce("t", 0, "new"), 30);
    cluster.node_mut(2).start();
    wait_for("the new record is copied", || {
        cluster.log_bytes(2, "t", 0).windows(3).any(|bytes| bytes == b"new")
    });
    let kept = fs::read_to_string(cluster.node(2).data().join("log-start-offset-checkpoint"));
    assert!(kept.is_ok_and(|kept| !kept.contains("t 0 38")), "a crash would delete the new record");
}

/// The high watermark checkpoint is the only evidence of the loss, and the broker overwrites it soon after startup.
#[test]
fn a_lost_log_tail_is_refetched_even_after_a_second_crash() {
    let (mut cluster, good) = died_after_the_others();
    let data = cluster.node(2).data();
    fs::write(data.join("replication-offset-checkpoint"), "0\n1\nt 0 30\n")
        .expect("the checkpoint can be written");
    fs::write(data.join("t-0/00000000000000000000.log"), "").expect("the segment can be emptied");
    cluster.node_mut(2).start();
    cluster.node_mut(2).kill();
    assert!(remembers_a_loss(&data.join("t-0")));
    cluster.start_all();
    cluster.wait_partition(3, "t", 0, |view| view.isr == [2, 3, 4]);
    assert!(cluster.wait_identical(&[2, 3, 4], "t", 0) == good, "records are gone");
}

/// One log has a batch with a wrong leader epoch. In the other, a segment has lost its tail although the next segment
/// exists.
#[test]
fn a_follower_refetches_a_log_with_a_corrupt_leader_epoch_or_an_offset_gap() {
    // Below a checkpointed recovery point, a gap in a log without a manifest counts as legitimate.
    let mut cluster = cluster(&[("replica.high.watermark.checkpoint.interval.ms", "600000")]);
    let [epoch, hole] = ["epoch", "hole"].map(|topic| write_thirty(&cluster, topic, &[2, 3]));
    cluster.node_mut(3).kill();
    let write = |topic: &str, base: usize, bytes: &[u8]| {
        let path = cluster.node(3).data().join(format!("{topic}-0/{base:020}.log"));
        fs::write(path, bytes).expect("the segment can be written");
    };
    let (size, mut changed) = (epoch.len() / 30, epoch.clone());
    protocol::batch::patch_leader_epoch(&mut changed[10 * size..], 256);
    write("epoch", 0, &changed);
    write("hole", 0, &hole[..10 * size]);
    write("hole", 20, &hole[20 * size..]);
    cluster.node_mut(3).start();
    assert!(
        cluster.wait_identical(&[2, 3], "epoch", 0) == epoch
            && cluster.wait_identical(&[2, 3], "hole", 0) == hole
    );
}

/// Compaction also leaves gaps, so a gap does not prove that another replica has a better log.
///
/// The other replica has no gap, but its log is shorter.
#[test]
fn an_offset_gap_alone_does_not_make_a_leader_resign() {
    let mut cluster = cluster(&[("replica.high.watermark.checkpoint.interval.ms", "600000")]);
    let size = write_thirty(&cluster, "t", &[2, 3]).len() / 30;
    cluster.node_mut(3).stop();
    assert_eq!(cluster.produce("t", 0, "by the leader alone"), 30);
    cluster.node_mut(2).kill();
    let log = cluster.log_bytes(2, "t", 0);
    for (base, bytes) in [(0, &log[..10 * size]), (20, &log[20 * size..])] {
        fs::write(cluster.node(2).data().join(format!("t-0/{base:020}.log")), bytes)
            .expect("the segment can be written");
    }
    cluster.start_all();
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 3]);
    assert_eq!(cluster.produce("t", 0, "goes on"), 31);
}

/// Whether the manifest in the folder of a replica says that records are missing.
fn remembers_a_loss(folder: &std::path::Path) -> bool {
    std::fs::read_to_string(folder.join("minikafka-manifest.may-be.deleted"))
        .is_ok_and(|text| text.contains("\nmissing "))
}
