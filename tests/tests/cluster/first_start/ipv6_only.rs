//! Runs some of the cluster tests again, in a network whose only address is ::1. `tests/README.md` has the
//! command for all of them.

use std::process::Command;

use minikafka_tests::needs::Need;
use minikafka_tests::setup;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/ipv6-only.sh");

/// Between them, these use every kind of connection between nodes.
const TESTS: [&str; 3] = [
    "failover::{mode}::a_killed_broker_fails_over_before_its_session_expires",
    "replication::{mode}::a_former_leader_truncates_its_unreplicated_records",
    "ready::{mode}::every_broker_lists_a_new_topic_as_soon_as_create_topics_returns",
];

fn pass_without_ipv4(mode: &str) {
    Need::Root.require();
    let mut command = Command::new(SCRIPT);
    command.arg(std::env::current_exe().expect("this program has a path"));
    command.args(["--include-ignored", "--exact"]).args(TESTS.map(|test| test.replace("{mode}", mode)));
    let output = command.env("MINIKAFKA_BIN", setup::minikafka()).output().expect("the script starts");

    // A test that has been renamed would otherwise be left out in silence.
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(text.contains(&format!("test result: ok. {} passed", TESTS.len())), "{text}");
}

#[test]
#[ignore = "needs root"]
fn a_kraft_cluster_works_without_ipv4() {
    pass_without_ipv4("kraft");
}

#[test]
#[ignore = "needs root"]
fn a_zookeeper_cluster_works_without_ipv4() {
    pass_without_ipv4("zookeeper");
}
