//! A client gets no retriable error after CreateTopics has returned, or when a group joins as soon as the port accepts
//! connections.
//!
//! Apache Kafka does not guarantee this. Against Apache Kafka, these tests print the number of errors and are then
//! skipped.

use std::time::{Duration, Instant};

use bytes::Bytes;
use minikafka_tests::cluster::{Cluster, Mode, Role, create_topic, metadata, partition_view};
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::until;
use minikafka_tests::wire::{Wire, batch, name};
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use protocol::messages::{
    FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest,
    OffsetCommitRequest, SyncGroupRequest,
};
use protocol::{ErrorCode, StrBytes};

/// The number of topics, and of connections for each. A connection sends one produce and one fetch, which makes
/// 10,000 requests in total.
const TOPICS: usize = 1000;
const CONNECTIONS: usize = 5;

/// Asserts that there were no errors. Against Apache Kafka, it prints their number and skips the test.
fn judge(what: &str, unexpected: &[String]) {
    println!("{what}: {} responses had an error", unexpected.len());
    Need::Minikafka.require();
    assert!(unexpected.is_empty(), "{what}: {} times, first {:?}", unexpected.len(), unexpected.first());
}

#[test]
fn produce_and_fetch_succeed_immediately_after_create_topics() {
    let mut node = Node::fresh(Target::from_env(), &[]);
    let topics = if node.target() == Target::Ours { TOPICS } else { TOPICS / 20 };
    let address = node.bootstrap();
    let mut admin = Wire::connect(&address).expect("the node listens");
    let mut unexpected = Vec::new();
    let mut note = |what: &str, error: ErrorCode| {
        if error != ErrorCode::NONE {
            unexpected.push(format!("{what}: {error:?}"));
        }
    };
    for i in 0..topics {
        let topic = format!("fresh-{i}");
        assert_eq!(admin.create_topic(&topic, 1).expect("an answer"), ErrorCode::NONE);
        for j in 0..CONNECTIONS {
            let mut wire = Wire::connect(&address).expect("the node listens");
            let value = format!("{i}/{j}");
            let (error, base) = wire.produce(&topic, 0, batch(&[&value])).expect("an answer to Produce");
            note("Produce", error);
            let (error, _, records) = wire.fetch(&topic, 0, j as i64, 1 << 20).expect("an answer to Fetch");
            note("Fetch", error);
            if error == ErrorCode::NONE && base == j as i64 {
                assert!(records.len() > 61, "{topic}: record {j} was acknowledged and is not there");
            }
        }
    }
    judge("after CreateTopics", &unexpected);
    node.stop();
}

#[test]
fn a_group_can_join_as_soon_as_the_port_accepts_connections() {
    let mut node = Node::prepared(Target::from_env(), &[]);
    node.format();
    let rounds = if node.target() == Target::Ours { 10 } else { 2 };
    let mut unexpected = Vec::new();
    for round in 0..rounds {
        node.spawn();
        let (mut wire, _) =
            Wire::connect_soon(&node.bootstrap(), Duration::from_secs(60)).expect("the port opens");
        for (what, error) in join(&mut wire, round) {
            // The first answer to every new member has this error, as the protocol requires.
            if error != ErrorCode::NONE && error != ErrorCode::MEMBER_ID_REQUIRED {
                unexpected.push(format!("round {round}, {what}: {error:?}"));
            }
        }
        if round % 2 == 0 { node.kill() } else { node.stop() }
    }
    judge("right after the start", &unexpected);
}

/// The error of a request that creates its topic in round 0. The node waits only 100 ms for that, so a later error is retried.
fn once_created(round: i64, mut request: impl FnMut() -> ErrorCode) -> ErrorCode {
    let began = Instant::now();
    until("the topic exists", || {
        let error = request();
        let has_waited = round == 0 && began.elapsed() >= Duration::from_millis(100);
        (!error.is_retriable() || !has_waited).then_some(error)
    })
}

/// One member goes through all steps of a group. Returns the name and the error of each request.
fn join(wire: &mut Wire, round: i64) -> Vec<(&'static str, ErrorCode)> {
    let text = StrBytes::from_static_str;
    let group = GroupId(text("early"));
    let mut errors = Vec::new();
    let find = FindCoordinatorRequest::default().with_key_type(0).with_coordinator_keys(vec![text("early")]);
    let error = once_created(round, || {
        ErrorCode(wire.call(4, &find).expect("an answer to FindCoordinator").coordinators[0].error_code)
    });
    errors.push(("FindCoordinator", error));

    let range = JoinGroupRequestProtocol::default()
        .with_name(text("range"))
        .with_metadata(Bytes::from_static(b"\0\0"));
    let mut request = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![range]);
    let mut joined = wire.call(9, &request).expect("an answer to JoinGroup");
    errors.push(("JoinGroup", ErrorCode(joined.error_code)));
    request.member_id = joined.member_id.clone();
    joined = wire.call(9, &request).expect("an answer to JoinGroup");
    errors.push(("JoinGroup with the id", ErrorCode(joined.error_code)));

    let (generation, member) = (joined.generation_id, joined.member_id);
    let all = SyncGroupRequestAssignment::default()
        .with_member_id(member.clone())
        .with_assignment(Bytes::from_static(b"\0\0"));
    let sync = SyncGroupRequest::default()
        .with_group_id(group.clone())
        .with_generation_id(generation)
        .with_member_id(member.clone())
        .with_protocol_type(Some(text("consumer")))
        .with_protocol_name(Some(text("range")))
        .with_assignments(vec![all]);
    let synced = wire.call(5, &sync).expect("an answer to SyncGroup");
    errors.push(("SyncGroup", ErrorCode(synced.error_code)));
    let beat = HeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_generation_id(generation)
        .with_member_id(member.clone());
    let beaten = wire.call(4, &beat).expect("an answer to Heartbeat");
    errors.push(("Heartbeat", ErrorCode(beaten.error_code)));

    let error = once_created(round, || {
        let topic = wire.metadata("early").expect("an answer to Metadata");
        topic.into_iter().find(|error| *error != ErrorCode::NONE).unwrap_or(ErrorCode::NONE)
    });
    errors.push(("Metadata", error));
    let partition = OffsetCommitRequestPartition::default()
        .with_committed_offset(round)
        .with_committed_metadata(Some(text("")));
    let topic = OffsetCommitRequestTopic::default().with_name(name("early")).with_partitions(vec![partition]);
    let commit = OffsetCommitRequest::default()
        .with_group_id(group.clone())
        .with_generation_id_or_member_epoch(generation)
        .with_member_id(member.clone())
        .with_topics(vec![topic]);
    let committed = wire.call(8, &commit).expect("an answer to OffsetCommit");
    errors.push(("OffsetCommit", ErrorCode(committed.topics[0].partitions[0].error_code)));
    use protocol::messages::leave_group_request::MemberIdentity;
    let leaving = MemberIdentity::default().with_member_id(member);
    let leave = LeaveGroupRequest::default().with_group_id(group).with_members(vec![leaving]);
    let left = wire.call(4, &leave).expect("an answer to LeaveGroup");
    errors.push(("LeaveGroup", ErrorCode(left.error_code)));
    errors
}

// After one broker has acknowledged a new topic, clients can use it through any broker.
minikafka_tests::in_both_modes!(every_broker_lists_a_new_topic_as_soon_as_create_topics_returns);

fn every_broker_lists_a_new_topic_as_soon_as_create_topics_returns(mode: Mode) {
    // Apache Kafka propagates a new topic to the other brokers after it has responded.
    Need::Minikafka.require();
    let cluster = Cluster::start(Target::Ours, &[Role::Combined; 3], mode, &[]);
    let mut wires: Vec<Wire> = (1..=3).map(|id| cluster.wire(id)).collect();
    for round in 0..60 {
        let topic = format!("created-{round}");
        let error = create_topic(&mut cluster.admin(round % 3 + 1), &topic, 3, 3);
        assert_eq!(error.expect("an answer to CreateTopics"), ErrorCode::NONE);
        for (asked, wire) in wires.iter_mut().enumerate() {
            let answer = metadata(wire, &topic).expect("an answer to Metadata");
            let found = &answer.topics[0];
            let errors = found.partitions.iter().map(|partition| partition.error_code);
            assert_eq!(found.error_code, 0, "{topic}, asked of broker {}", asked + 1);
            assert_eq!(errors.collect::<Vec<_>>(), [0, 0, 0], "{topic}, asked of broker {}", asked + 1);
        }
        for partition in 0..3 {
            let view = partition_view(&mut wires[0], &topic, partition).expect("it is there");
            let leader = view.leader.expect("it has a leader");
            let produced = wires[leader - 1].produce(&topic, partition, batch(&["x"])).expect("an answer");
            assert_eq!(produced.0, ErrorCode::NONE, "{topic}-{partition} at its leader {leader}");
        }
    }
}
