//! Apache Kafka's rules for fetch sessions and leader epochs, listed in `tests/compat/upstream/controller.md`.

use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{FetchRequest, ListOffsetsRequest};

/// Sends the next request of a session, which adds these topics. Returns the partitions' error codes, sorted.
fn fetch(wire: &mut Wire, session: &mut FetchRequest, topics: Vec<FetchTopic>) -> Vec<ErrorCode> {
    session.topics = topics;
    let response = wire.call(17, &*session).expect("a response");
    assert_eq!(response.error_code, 0);
    session.session_id = response.session_id;
    session.session_epoch += 1;
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let mut codes: Vec<_> = partitions.map(|partition| partition.error_code).collect();
    codes.sort_unstable();
    codes.into_iter().map(ErrorCode).collect()
}

#[test]
fn a_fetch_session_reports_inconsistent_topic_id_after_its_topic_is_recreated() {
    const MISSING: ErrorCode = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let mut node = Node::prepared(Target::from_env(), &[]);
    node.format_as(&["--standalone"]);
    node.start();
    let wire = &mut Wire::connect(&node.bootstrap()).expect("the node listens");
    let (_, id) = wire.create_topic_with_id("orders", 2).expect("a response");
    let partition = |index| {
        let partitions = vec![FetchPartition::default().with_partition(index)];
        vec![FetchTopic::default().with_topic_id(id).with_partitions(partitions)]
    };
    let session = &mut FetchRequest::default().with_session_epoch(0);
    for index in 0..2 {
        wait_for("the leader", || wire.log_start("orders", index).is_ok());
        assert_eq!(fetch(wire, session, partition(index)), [ErrorCode::NONE]);
    }

    assert_eq!(wire.delete_topic("orders").expect("a response"), ErrorCode::NONE);
    wait_for("the deletion", || fetch(wire, session, Vec::new()) == [MISSING; 2]);

    assert_eq!(wire.create_topic("orders", 1).expect("a response"), ErrorCode::NONE);
    wait_for("the new leader", || wire.log_start("orders", 0).is_ok());
    assert_eq!(fetch(wire, session, Vec::new()), [MISSING, ErrorCode::INCONSISTENT_TOPIC_ID]);

    let new_session = &mut FetchRequest::default().with_session_epoch(0);
    assert_eq!(fetch(wire, new_session, partition(0)), [ErrorCode::UNKNOWN_TOPIC_ID]);
}

/// Tests of client libraries use -2 to get the error from a new topic, whose epoch is 0.
#[test]
fn list_offsets_checks_every_leader_epoch_except_minus_one() {
    let node = Node::fresh(Target::from_env(), &[]);
    let wire = &mut Wire::connect(&node.bootstrap()).expect("the node listens");
    wire.create_topic("orders", 1).expect("a response");
    wait_for("the leader", || wire.log_start("orders", 0).is_ok());

    let errors = [-2, -1, 0, 1].map(|epoch| {
        let partition = ListOffsetsPartition::default().with_current_leader_epoch(epoch).with_timestamp(-1);
        let topic = ListOffsetsTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        ErrorCode(wire.call(5, &request).expect("a response").topics[0].partitions[0].error_code)
    });

    let none = ErrorCode::NONE;
    assert_eq!(errors, [ErrorCode::FENCED_LEADER_EPOCH, none, none, ErrorCode::UNKNOWN_LEADER_EPOCH]);
}
