//! Tests configurations that change while the node runs. With `MINIKAFKA_TEST_TARGET=apache` it tests Apache Kafka.

use minikafka_tests::compare::parity;
use minikafka_tests::node::{Node, Target};

#[test]
fn every_dynamic_key_can_be_changed_and_changed_back() {
    let mut node = Node::fresh(Target::from_env(), &[]);
    let keys = parity::change_every_key(&node);
    assert!(keys > 30, "only {keys} keys are dynamic");
    node.stop();
}

#[test]
fn dynamic_changes_take_effect_without_a_restart() {
    let quick = [("log.retention.check.interval.ms", "100"), ("log.initial.task.delay.ms", "100")];
    let mut node = Node::fresh(Target::from_env(), &quick);
    parity::see_changes_act(&node);
    node.stop();
}
