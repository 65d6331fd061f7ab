//! Brokers of minikafka and of Apache Kafka in one cluster. Each follows partitions that the other
//! leads, and each dies once.
//!
//! `quorum.rs` has Apache Kafka's controller in a quorum with minikafka. In ZooKeeper mode, every broker here can
//! be the controller.

use minikafka_tests::cluster::{Cluster, Mode, Quorum, Role};
use minikafka_tests::node::Target;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};

/// The node that runs Apache Kafka.
const APACHE: usize = 4;
const ROLES: [Role; 4] = [Role::Controller, Role::Broker, Role::Broker, Role::Broker];
const TARGETS: [Target; 4] = [Target::Ours, Target::Ours, Target::Ours, Target::Apache];

/// The number and size of the records that only a leader gets. Together they exceed `replica.fetch.max.bytes`.
const LOST: usize = 4;
const LOST_BYTES: usize = 300_000;

minikafka_tests::in_both_modes!(
    #[ignore = "needs Apache Kafka as a node"]
    minikafka_and_apache_kafka_replicate_from_each_other,
    #[ignore = "needs Apache Kafka as a node"]
    a_former_leader_truncates_after_a_failover_between_minikafka_and_apache_kafka
);

fn cluster(mode: Mode) -> Cluster {
    let mut cluster = prepared(mode);
    cluster.format();
    cluster.start_all();
    cluster
}

fn prepared(mode: Mode) -> Cluster {
    let extra = [
        // Followers are frozen for a moment and must stay in their ISRs.
        ("broker.session.timeout.ms", "6000"),
        ("broker.heartbeat.interval.ms", "500"),
        ("replica.lag.time.max.ms", "30000"),
        ("auto.leader.rebalance.enable", "false"),
        ("offsets.topic.replication.factor", "3"),
    ];
    Cluster::prepared(&TARGETS, &ROLES, mode, &extra)
}

fn produce_unreplicated(wire: &mut Wire, topic: &str, value: &str) {
    let request = produce_request(topic, 0, batch(&[value])).with_acks(1);
    let answer = wire.call(9, &request).expect("an answer to Produce");
    assert_eq!(answer.responses[0].partition_responses[0].error_code, 0, "{topic}");
}

fn minikafka_and_apache_kafka_replicate_from_each_other(mode: Mode) {
    let mut cluster = cluster(mode);
    cluster.create_assigned(2, "by-ours", &[&[2, 3, APACHE], &[3, APACHE, 2], &[APACHE, 2, 3]]);
    cluster.create_assigned(APACHE, "by-apache", &[&[2, APACHE], &[APACHE, 3], &[APACHE, 2]]);
    let all = [
        ("by-ours", 0),
        ("by-ours", 1),
        ("by-ours", 2),
        ("by-apache", 0),
        ("by-apache", 1),
        ("by-apache", 2),
    ];
    let mut ends = [0; 6];
    let mut write = |cluster: &Cluster, what: &str| {
        for ((topic, partition), end) in all.iter().zip(&mut ends) {
            for n in 0..20 {
                let offset = cluster.produce(topic, *partition, &format!("{what} {n}"));
                assert_eq!(offset, *end, "{topic}-{partition}");
                *end += 1;
            }
        }
    };
    let settled = |cluster: &Cluster| {
        for (topic, partition) in all {
            let wanted = if topic == "by-ours" { 3 } else { 2 };
            let view = cluster.wait_partition(2, topic, partition, |view| view.isr.len() == wanted);
            cluster.wait_identical(&view.isr, topic, partition);
        }
    };
    write(&cluster, "first");
    settled(&cluster);

    // Apache Kafka dies. Its partitions get other leaders, and it takes part again after its return.
    cluster.node_mut(APACHE).kill();
    write(&cluster, "without Apache Kafka");
    cluster.node_mut(APACHE).start();
    settled(&cluster);
    // A broker of minikafka dies. Its partitions get other leaders, also Apache Kafka.
    cluster.node_mut(2).kill();
    let view = cluster.wait_partition(3, "by-apache", 0, |view| view.leader == Some(APACHE));
    assert_eq!(view.isr, [APACHE]);
    write(&cluster, "without one of ours");
    cluster.node_mut(2).start();
    settled(&cluster);
    // Each stops in order and comes back.
    cluster.node_mut(APACHE).restart();
    write(&cluster, "after Apache Kafka's restart");
    cluster.node_mut(3).restart();
    write(&cluster, "after our restart");
    settled(&cluster);
}

fn a_former_leader_truncates_after_a_failover_between_minikafka_and_apache_kafka(mode: Mode) {
    let mut cluster = cluster(mode);
    cluster.create_assigned(2, "ours-first", &[&[2, APACHE]]);
    cluster.create_assigned(2, "apache-first", &[&[APACHE, 3]]);
    for (topic, leader, follower) in [("ours-first", 2, APACHE), ("apache-first", APACHE, 3)] {
        cluster.produce(topic, 0, "kept");
        cluster.wait_partition(leader, topic, 0, |view| view.isr.len() == 2);
        cluster.wait_identical(&[leader, follower], topic, 0);
        cluster.node(follower).freeze();
        let mut wire = cluster.wire(leader);
        // A frozen follower may still receive the answer to its last fetch, which cannot hold all of these records. They are
        // few, because the follower must be back before its session ends.
        let value = "lost".to_owned() + &".".repeat(LOST_BYTES);
        (0..LOST).for_each(|_| produce_unreplicated(&mut wire, topic, &value));
        cluster.node_mut(leader).kill();
        cluster.node(follower).thaw();
        let lost = |log: &[u8]| log.windows(4).filter(|window| window == b"lost").count();
        assert_eq!(lost(&cluster.log_bytes(leader, topic, 0)), LOST);
        cluster.wait_partition(follower, topic, 0, |view| view.leader == Some(follower));
        for n in 0..8 {
            cluster.produce(topic, 0, &format!("new {n}"));
        }
        cluster.node_mut(leader).start();
        cluster.wait_partition(follower, topic, 0, |view| view.isr.len() == 2);
        let log = cluster.wait_identical(&[leader, follower], topic, 0);
        assert!(lost(&log) < LOST, "{topic}: what only the old leader had is still there");
    }
}

/// Apache Kafka opens a data directory of minikafka, which has an extra checkpoint file next to the metadata log. Then
/// minikafka opens it again.
#[test]
#[ignore = "needs Apache Kafka as a node"]
fn a_node_can_switch_to_apache_kafka_and_back() {
    let roles = [Role::Combined, Role::Combined, Role::Combined];
    let mut cluster = Cluster::start(Target::Ours, &roles, Quorum::Static, &[]);
    cluster.create_assigned(1, "shared", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    for p in 0..3 {
        cluster.produce("shared", p, "before");
    }
    for target in [Target::Apache, Target::Ours] {
        let file = cluster.node(3).data().join("__cluster_metadata-0/recovery-point-offset-checkpoint");
        assert!(file.exists(), "{}", file.display());
        cluster.node_mut(3).switch(target);
        cluster.create_assigned(3, &format!("on-{target:?}").to_lowercase(), &[&[3, 1, 2]]);
        for p in 0..3 {
            cluster.produce("shared", p, "on");
            cluster.wait_partition(3, "shared", p, |view| view.isr == [1, 2, 3]);
            cluster.wait_identical(&[1, 2, 3], "shared", p);
        }
        cluster.wait_quorum(3, |state| state.is_caught_up() && state.voters.len() == 3);
    }
}

/// Moves the replicas of a partition. The controller does that, and the leaders must hear of it.
fn reassign(cluster: &Cluster, topic: &str, partition: i32, replicas: &[usize]) {
    let ids = replicas.iter().map(|id| BrokerId(*id as i32)).collect();
    let moved = ReassignablePartition::default().with_partition_index(partition).with_replicas(Some(ids));
    let moved = ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![moved]);
    let request =
        AlterPartitionReassignmentsRequest::default().with_topics(vec![moved]).with_timeout_ms(30_000);
    let answer = cluster.admin(2).call(0, &request).expect("an answer to AlterPartitionReassignments");
    assert_eq!(answer.responses[0].partitions[0].error_code, 0, "{answer:?}");
    let mut wanted = replicas.to_vec();
    wanted.sort_unstable();
    for id in 2..=APACHE {
        cluster.wait_partition(id, topic, partition, |view| view.isr == wanted);
    }
}

/// What a controller does with partitions of both kinds of brokers.
fn administer(cluster: &mut Cluster, topic: &str) {
    let controller = cluster.controller();
    cluster.create_assigned(2, topic, &[&[2, APACHE], &[APACHE, 3], &[3, 2]]);
    let write = |cluster: &Cluster| {
        for partition in 0..3 {
            for n in 0..20 {
                cluster.produce(topic, partition, &n.to_string());
            }
        }
    };
    write(cluster);
    reassign(cluster, topic, 0, &[3, 2]);
    reassign(cluster, topic, 1, &[APACHE, 2, 3]);
    reassign(cluster, topic, 1, &[2, 3]);
    reassign(cluster, topic, 2, &[3, APACHE]);
    reassign(cluster, topic, 2, &[APACHE]);
    write(cluster);
    reassign(cluster, topic, 2, &[APACHE, 2, 3]);
    for id in (2..=APACHE).filter(|id| *id != controller) {
        cluster.node_mut(id).restart();
        write(cluster);
    }
    assert_eq!(cluster.controller(), controller);
    for (partition, replicas) in [(0, &[2, 3][..]), (1, &[2, 3]), (2, &[2, 3, APACHE])] {
        (2..=APACHE).for_each(|id| drop(cluster.wait_partition(id, topic, partition, |v| v.isr == replicas)));
        cluster.wait_identical(replicas, topic, partition);
    }
    assert_eq!(cluster.admin(2).delete_topic(topic).expect("an answer to DeleteTopics"), ErrorCode::NONE);
    for (id, partition) in (2..=APACHE).flat_map(|id| [(id, 0), (id, 1), (id, 2)]) {
        wait_for(&format!("{topic}-{partition} is gone from {id}"), || {
            cluster.partition(id, topic, partition).is_none()
                && !cluster.node(id).data().join(format!("{topic}-{partition}")).exists()
        });
    }
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn minikafka_or_apache_kafka_can_be_the_controller_in_zookeeper_mode() {
    let mut cluster = prepared(Mode::ZOOKEEPER);
    // The first broker becomes the controller.
    cluster.node_mut(APACHE).start();
    cluster.start_all();
    assert_eq!(cluster.controller(), APACHE);
    administer(&mut cluster, "by-apache");
    cluster.node_mut(APACHE).restart();
    assert_ne!(cluster.controller(), APACHE);
    administer(&mut cluster, "by-ours");
}
