//! Replays recorded requests of Apache Kafka's own client. The responses must have the same shape as those of Apache
//! Kafka 4.4.0.

use minikafka_tests::compare::parity;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;

#[test]
fn responses_to_recorded_requests_have_the_same_shape_as_in_kafka() {
    let node = Node::as_recorded(Target::Ours, minikafka_tests::setup::KAFKA, &[]);
    let lines = std::fs::read_to_string(setup::root().join("tests/testdata/wire-4.4.0.jsonl"))
        .expect("the recorded requests are there");
    let replayed = parity::replay(&node, &lines);
    assert!(!replayed.is_empty(), "no request was replayed");
    let different: Vec<_> = replayed.iter().filter(|r| r.expected != r.actual).collect();
    assert!(different.is_empty(), "{} of {}: {different:#?}", different.len(), replayed.len());
}
