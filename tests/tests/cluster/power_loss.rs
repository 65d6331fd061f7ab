//! Nodes and the ZooKeeper server lose power under load. The environment variables are those of [`soak`]. This file
//! also tests copies of running nodes, whose files have different ages, as they do after a power loss.

use std::fs;

use minikafka_tests::chaos::machines::Faults;
use minikafka_tests::chaos::soak::{self, Kind};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::wait_for;

minikafka_tests::in_both_modes!(
    #[ignore = "needs loop devices"]
    power_loss_of_all_nodes_loses_nothing_by_default,
    #[ignore = "needs loop devices"]
    power_loss_without_syncs_violates_no_invariant
);

/// The short form is one round, which also loses power at the first start.
fn power_loss_of_all_nodes_loses_nothing_by_default(mode: Mode) {
    soak::run(mode, &[0], |_| Kind::Machines(Faults::Power));
}

/// In the short form, one machine loses power, and then several.
fn power_loss_without_syncs_violates_no_invariant(mode: Mode) {
    soak::run(mode, &[1, 2], |_| Kind::Machines(Faults::Unsynced));
}

/// Each segment is copied before a topic is created, and all other files after it.
#[test]
fn controllers_start_from_metadata_logs_that_were_copied_while_they_ran() {
    for (nodes, restored) in [(1, 1), (3, 1), (3, 3)] {
        let mut cluster = Cluster::start(
            Target::Ours,
            &vec![Role::Combined; nodes],
            Mode::KRAFT,
            &[("broker.session.timeout.ms", "3000")],
        );
        let has = |cluster: &Cluster, topic| (1..=nodes).all(|id| cluster.partition(id, topic, 0).is_some());
        let create = |topic| {
            cluster.create_assigned(1, topic, &[&[1]]);
            wait_for("all nodes have the topic", || has(&cluster, topic));
        };
        create("before");
        let copies: Vec<_> =
            (1..=restored).map(|id| cluster.log_bytes(id, "__cluster_metadata", 0)).collect();
        create("after");
        cluster.nodes.iter_mut().for_each(|node| node.kill());
        for (node, copy) in cluster.nodes.iter().zip(copies) {
            fs::write(node.data().join("__cluster_metadata-0/00000000000000000000.log"), copy).unwrap();
        }
        cluster.start_all();
        assert!(cluster.node(1).output().text(0).contains("but was synced up to offset"));
        assert_eq!((has(&cluster, "before"), has(&cluster, "after")), (true, restored < nodes));
    }
}

#[test]
fn dev_finishes_formatting_partly_formatted_log_directories() {
    let node = Node::prepared(Target::Ours, &[]);
    let dirs = format!("{0}/a,{0}/b", node.data().display());
    node.set("log.dirs", Some(&dirs));
    node.format_as(&["--no-initial-controllers"]);
    fs::remove_file(node.data().join("b/meta.properties")).unwrap();

    let temporary = node.data().display().to_string();
    let dev = Dev::spawn(&["--override", &format!("log.dirs={dirs}")], &[("TMPDIR", &temporary)]);
    dev.wait_for_brokers();
}
