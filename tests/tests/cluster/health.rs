//! `minikafka cluster health`. Each verdict of `--without` is checked by stopping the nodes.

mod findings;
mod space;
mod verdicts;

use std::process::Command;
use std::time::Duration;

use minikafka_tests::cluster::{Cluster, Mode, Role, create_topic};
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{LOOPBACK, Target};
use minikafka_tests::setup;
use minikafka_tests::wait::until;
use minikafka_tests::wire::batch;
use protocol::ErrorCode;
use serde_json::Value;

minikafka_tests::in_both_modes!(a_broker_may_stop_only_if_writes_would_continue);

pub(crate) fn command(servers: &str, words: &str) -> Command {
    let mut command = Command::new(setup::minikafka());
    command.arg("cluster").args(words.split(' ')).args(["--json", "--bootstrap-server", servers]);
    command
}

pub(crate) fn servers(cluster: &Cluster) -> String {
    cluster.brokers().iter().map(|id| cluster.node(*id).bootstrap()).collect::<Vec<_>>().join(",")
}

/// Runs `minikafka cluster`, checks its exit code, and returns its JSON.
#[track_caller]
pub(crate) fn expect(code: i32, cluster: &Cluster, words: &str) -> Value {
    let output = command(&servers(cluster), words).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{words}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn has(result: &Value, kind: &str) -> bool {
    result["findings"].as_array().unwrap().iter().any(|finding| finding["kind"] == kind)
}

fn a_broker_may_stop_only_if_writes_would_continue(mode: Mode) {
    let roles = [Role::Combined, Role::Broker, Role::Broker, Role::Broker];
    let mut cluster = Cluster::start(Target::from_env(), &roles, mode, &[("min.insync.replicas", "2")]);
    cluster.create_assigned(1, "t", &[&[1, 2, 3]]);
    cluster.create_assigned(1, "alone", &[&[4]]);
    expect(0, &cluster, "health --wait 1m");
    assert!(has(&expect(1, &cluster, "health --without 2,3"), "would-be-under-min-isr"));

    expect(0, &cluster, "health --without 3");
    cluster.node_mut(3).stop();
    cluster.produce("t", 0, "two are left");
    assert!(has(&expect(1, &cluster, "health"), "under-replicated"));

    // The other problems do not concern broker 4, and waiting cannot save its topic.
    assert!(has(&expect(0, &cluster, "health --without 4 --wait 1m"), "no-spare-replica"));
    cluster.node_mut(4).stop();
    cluster.produce("t", 0, "still two");
    cluster.wait_partition(1, "alone", 0, |view| view.leader.is_none());

    assert!(has(&expect(1, &cluster, "health --without 2"), "would-be-under-min-isr"));
    cluster.node_mut(2).stop();
    cluster.wait_partition(1, "t", 0, |view| view.isr == [1]);
    assert_eq!(
        cluster.wire(1).produce("t", 0, batch(&["refused"])).unwrap().0,
        ErrorCode::NOT_ENOUGH_REPLICAS
    );
}

#[test]
fn a_controller_may_stop_only_if_the_quorum_would_survive() {
    let roles = [Role::Broker, Role::Controller, Role::Controller, Role::Controller];
    let mut cluster = Cluster::start(Target::from_env(), &roles, Mode::KRAFT, &[]);
    let leader = cluster.controller();
    let [first, second] = (2..=4).filter(|id| *id != leader).collect::<Vec<_>>()[..] else { unreachable!() };

    expect(0, &cluster, &format!("health --without {first} --wait 1m"));
    cluster.node_mut(first).kill();
    // The leader has heard from the dead voter only a moment ago.
    assert!(has(&expect(1, &cluster, &format!("health --without {second}")), "would-lose-quorum"));
    assert_eq!(create_topic(&mut cluster.wire(1), "t", 1, 1).unwrap(), ErrorCode::NONE);

    cluster.node_mut(second).kill();
    let mut wire = cluster.wire(1);
    wire.set_limit(Duration::from_secs(2)).unwrap();
    assert_ne!(create_topic(&mut wire, "u", 1, 1).ok(), Some(ErrorCode::NONE));
    until("no controller", || has(&expect(1, &cluster, "health"), "no-controller").then_some(()));
}

#[test]
fn health_is_unknown_without_a_broker() {
    let output = command(&format!("{LOOPBACK}:{}", free_port()), "health").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(has(&serde_json::from_slice(&output.stdout).unwrap(), "no-response"));
}
