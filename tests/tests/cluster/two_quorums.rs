//! A static quorum grows from one voter to three. If the new voters start first, they form a second quorum, which the
//! nodes must detect.

use std::fs;

use minikafka_tests::cluster::{Cluster, Mode, Role, create_topic};
use minikafka_tests::node::{LOOPBACK, Target, WAIT_TIMEOUT};
use minikafka_tests::wait::wait_for;
use protocol::ErrorCode;

const VOTERS: &str = "controller.quorum.voters";

/// Node 1 has been the only voter, has the topic `t`, and is stopped. All three nodes are configured as voters.
fn grown(restarts: usize) -> Cluster {
    let quick = [("controller.quorum.election.timeout.ms", "300")];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &quick);
    let voter = |id: usize| format!("{id}@{LOOPBACK}:{}", cluster.node(id).controller_port());
    let voters = [1, 2, 3].map(voter);
    cluster.node(1).set(VOTERS, Some(&voters[0]));
    cluster.format();
    cluster.node_mut(1).start();
    assert_eq!(create_topic(&mut cluster.wire(1), "t", 1, 1).expect("an answer"), ErrorCode::NONE);
    (0..restarts).for_each(|_| cluster.node_mut(1).restart());
    cluster.node_mut(1).stop();
    cluster.node(1).set(VOTERS, Some(&voters.join(",")));
    cluster
}

fn start(cluster: &mut Cluster, ids: &[usize]) {
    let from: Vec<usize> = ids.iter().map(|id| cluster.node_mut(*id).spawn()).collect();
    ids.iter().zip(from).for_each(|(id, from)| cluster.node(*id).wait_ready(from));
}

/// Waits until the node has ended because of the other quorum.
fn ends(cluster: &mut Cluster, id: usize, from: usize) {
    let says_why = |line: &str| (line.contains("lacks") && line.contains("Two quorums")).then_some(());
    cluster.node(id).output().wait(from, WAIT_TIMEOUT, says_why).expect("it says why");
    assert_eq!(cluster.node_mut(id).wait_end(), Some(1));
}

/// The new quorum is in the same epoch as the old voter, or in a later one.
///
/// The metadata log of the original voter stays intact.
#[test]
fn the_original_voter_exits_if_new_voters_formed_a_second_quorum() {
    for new_restarts in 0..2 {
        let mut cluster = grown(0);
        let before = cluster.log_bytes(1, "__cluster_metadata", 0);
        start(&mut cluster, &[2, 3]);
        for _ in 0..new_restarts {
            [2, 3].into_iter().for_each(|id| cluster.node_mut(id).kill());
            start(&mut cluster, &[2, 3]);
        }
        // Starting it again does not help.
        for _ in 0..2 {
            let from = cluster.node_mut(1).spawn();
            ends(&mut cluster, 1, from);
            assert!(cluster.log_bytes(1, "__cluster_metadata", 0) == before);
        }
        // The remedy that the message gives.
        for id in [2, 3] {
            cluster.node_mut(id).kill();
            fs::remove_dir_all(cluster.node(id).data()).expect("the directory can be removed");
            cluster.format_node(id);
        }
        let from = cluster.node_mut(1).spawn();
        let listens = |line: &str| line.contains("The quorum has ").then_some(());
        cluster.node(1).output().wait(from, WAIT_TIMEOUT, listens).expect("it runs");
        start(&mut cluster, &[2, 3]);
        cluster.wait_partition(3, "t", 0, |view| view.leader == Some(1));
    }
}

/// The old voter has the higher epoch and forces an election. The nodes that lose it exit.
#[test]
fn a_node_exits_instead_of_following_the_leader_of_a_diverged_quorum() {
    let mut cluster = grown(4);
    let before = cluster.log_bytes(1, "__cluster_metadata", 0);
    start(&mut cluster, &[2, 3]);
    cluster.node_mut(1).spawn();
    let has_ended = |cluster: &Cluster, id: usize| {
        let says_why = |line: &str| line.contains("leads the quorum").then_some(());
        cluster.node(id).output().wait(0, WAIT_TIMEOUT / 1000, says_why).is_ok()
    };
    wait_for("a node exits", || (1..=3).any(|id| has_ended(&cluster, id)));
    assert!(cluster.log_bytes(1, "__cluster_metadata", 0).starts_with(&before));
}

/// A broker has only a copy of the metadata. But if it accepted the new, empty log, it would drop its replicas.
#[test]
fn a_broker_exits_if_its_controller_has_lost_the_metadata_log() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Controller, Role::Broker], Mode::KRAFT, &[]);
    assert_eq!(create_topic(&mut cluster.wire(2), "t", 1, 1).expect("an answer"), ErrorCode::NONE);
    [2, 1].into_iter().for_each(|id| cluster.node_mut(id).stop());
    fs::remove_dir_all(cluster.node(1).data()).expect("the directory can be removed");
    cluster.format_node(1);
    cluster.node_mut(1).start();
    let from = cluster.node_mut(2).spawn();
    ends(&mut cluster, 2, from);
    assert!(cluster.node(2).data().join("t-0").exists());
}

/// Waits until the node `id` has logged an error about the quorum that the node `other` leads.
fn names_the_other(cluster: &Cluster, id: usize, other: usize, epoch: i32) {
    let port = cluster.node(other).controller_port();
    let text = format!(":{port} reports node {other} as leader in epoch {epoch}, which conflicts");
    let says_so =
        |line: &str| [&text, "ERROR", "Two quorums"].iter().all(|part| line.contains(part)).then_some(());
    cluster.node(id).output().wait(0, WAIT_TIMEOUT, says_so).expect("it logs an error");
}

/// Node 1 is still configured as the only voter. Neither leader follows the other, so their logs are never compared.
#[test]
fn a_quorum_leader_logs_an_error_if_another_node_leads_the_same_epoch() {
    let timers =
        [("controller.quorum.election.timeout.ms", "300"), ("controller.quorum.fetch.timeout.ms", "4000")];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &timers);
    cluster.node(1).set(VOTERS, Some(&format!("1@{LOOPBACK}:{}", cluster.node(1).controller_port())));
    cluster.format();
    start(&mut cluster, &[2, 3]);
    let state = |id: usize| cluster.node(id).data().join("__cluster_metadata-0/quorum-state");
    let text = fs::read_to_string(state(2)).expect("node 2 has a leader");
    let mut quorum: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
    let number = |key: &str| quorum[key].as_i64().expect("it is a number");
    let (leader, epoch) = (number("leaderId") as usize, number("leaderEpoch") as i32);
    // The election may have taken several epochs. A sole voter leads the one after that in its file.
    quorum["leaderEpoch"] = (epoch - 1).into();
    quorum["leaderId"] = (-1).into();
    quorum["votedId"] = (-1).into();
    fs::create_dir_all(cluster.node(1).data().join("__cluster_metadata-0")).expect("it can be created");
    fs::write(state(1), quorum.to_string()).expect("it can be written");
    cluster.node_mut(1).start();
    names_the_other(&cluster, leader, 1, epoch);
    for id in [1, leader] {
        assert_eq!(create_topic(&mut cluster.wire(id), "t", 1, 1).expect("an answer"), ErrorCode::NONE);
    }
}

/// The leader rejects every Fetch with a later epoch, so the logs are never compared.
#[test]
fn a_broker_logs_an_error_if_the_quorum_leader_has_an_older_epoch() {
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Controller, Role::Broker], Mode::KRAFT, &[]);
    cluster.format();
    cluster.node_mut(1).start();
    cluster.node_mut(1).restart();
    cluster.node_mut(2).start();
    [2, 1].into_iter().for_each(|id| cluster.node_mut(id).stop());
    let before = cluster.log_bytes(2, "__cluster_metadata", 0);
    fs::remove_dir_all(cluster.node(1).data()).expect("the directory can be removed");
    cluster.format_node(1);
    cluster.node_mut(1).start();
    cluster.node_mut(2).spawn();
    names_the_other(&cluster, 2, 1, 1);
    assert!(cluster.log_bytes(2, "__cluster_metadata", 0) == before);
}
