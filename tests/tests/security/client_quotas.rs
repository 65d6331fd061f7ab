//! Clients above their quota are throttled for as long as in Apache Kafka 4.1.2. The response is sent immediately, and
//! the next request on the connection is delayed.

use std::time::{Duration, Instant};

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{
    AlterClientQuotasRequest, ApiVersionsRequest, BrokerId, CreateTopicsRequest, FetchRequest,
    MetadataRequest, ShareFetchRequest,
};
use protocol::{ErrorCode, StrBytes};

/// Sets a quota for the user of all connections here.
fn set(wire: &mut Wire, key: &'static str, value: f64) {
    set_for(wire, ("user", "ANONYMOUS"), key, value);
}

fn set_for(wire: &mut Wire, (kind, who): (&'static str, &'static str), key: &'static str, value: f64) {
    let text = StrBytes::from_static_str;
    let entity = EntityData::default().with_entity_type(text(kind)).with_entity_name(Some(text(who)));
    let entry = EntryData::default()
        .with_entity(vec![entity])
        .with_ops(vec![OpData::default().with_key(text(key)).with_value(value)]);
    let answer = wire.call(1, &AlterClientQuotasRequest::default().with_entries(vec![entry]));
    assert_eq!(answer.expect("an answer").entries[0].error_code, 0);
}

fn near(ms: i32, expected: i32) -> bool {
    (ms - expected).abs() <= 250
}

#[test]
fn a_producer_can_burst_ten_seconds_of_its_quota() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    wire.create_topic("t", 1).expect("an answer");
    set(&mut wire, "producer_byte_rate", 10_000.0);
    let request = produce_request("t", 0, batch(&[vec![b'x'; 20_000]]));
    let mut throttled = || wire.call(9, &request).expect("an answer").throttle_time_ms;
    let first: Vec<i32> = (0..4).map(|_| throttled()).collect();
    assert_eq!(first, [0; 4]);
    assert!(near(throttled(), 50));
    assert!(near(throttled(), 2_000));
    let began = Instant::now();
    assert!(near(throttled(), 4_000));
    assert!(began.elapsed() >= Duration::from_millis(1_800), "the connection was not read meanwhile");
}

#[test]
fn fewer_quota_windows_allow_a_smaller_burst() {
    let node = Node::fresh(Target::from_env(), &[("quota.window.num", "3")]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    wire.create_topic("t", 1).expect("an answer");
    set(&mut wire, "producer_byte_rate", 10_000.0);
    let answer = wire.call(9, &produce_request("t", 0, batch(&[vec![0; 30_000]]))).expect("an answer");
    assert!(near(answer.throttle_time_ms, 1000), "{answer:?}");
}

#[test]
fn a_throttled_fetch_returns_no_records() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    wire.create_topic("t", 1).expect("an answer");
    wire.produce("t", 0, batch(&[vec![b'x'; 70_000]])).expect("an answer");
    set(&mut wire, "consumer_byte_rate", 10_000.0);
    let partition = FetchPartition::default().with_partition_max_bytes(60_000);
    let topic = FetchTopic::default().with_topic(name("t")).with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_bytes(60_000)
        .with_min_bytes(1)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    let first = wire.call(12, &request).expect("an answer");
    assert_eq!((first.responses.len(), first.throttle_time_ms), (1, 0));
    let second = wire.call(12, &request).expect("an answer");
    assert!(second.responses.is_empty() && near(second.throttle_time_ms, 4_000), "{second:?}");
}

#[test]
fn the_controller_mutation_quota_limits_partition_creation() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    set(&mut wire, "controller_mutation_rate", 1.0);
    let mut create = |topic: &str, partitions| {
        let topic = CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(partitions)
            .with_replication_factor(1);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(9_000);
        let answer = wire.call(7, &request).expect("an answer");
        (ErrorCode(answer.topics[0].error_code), answer.throttle_time_ms)
    };
    assert_eq!(create("a", 12), (ErrorCode::NONE, 0));
    let (error, throttle_ms) = create("b", 1);
    assert_eq!(error, ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    assert!((500..=1000).contains(&throttle_ms), "{throttle_ms}");
    assert_eq!(create("b", 1).0, ErrorCode::NONE, "after the wait");
}

#[test]
fn the_request_percentage_quota_throttles_requests() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    // A thousandth of one thread, so 10 ms in ten seconds.
    set(&mut wire, "request_percentage", 0.1);
    let mut asked = || wire.call(9, &MetadataRequest::default()).expect("an answer").throttle_time_ms;
    let throttle_ms = (0..100_000).map(|_| asked()).find(|ms| *ms > 0);
    assert!(throttle_ms.is_some_and(|ms| ms <= 1_000), "{throttle_ms:?}");
}

#[test]
fn the_connection_rate_quota_allows_a_burst_of_ten_seconds() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    set_for(&mut wire, ("ip", "127.0.0.1"), "connection_creation_rate", 2.0);
    let is_served = || {
        let began = Instant::now();
        let mut other = Wire::connect(&node.bootstrap()).expect("a connection");
        other.call(3, &ApiVersionsRequest::default()).map_err(|_| began.elapsed())
    };
    let served: Vec<_> = (0..200).map(|_| is_served()).take_while(Result::is_ok).collect();
    // The quota may begin some connections later.
    assert!((20..200).contains(&served.len()), "{}", served.len());
    assert!(wire.call(9, &MetadataRequest::default()).is_ok(), "an open connection goes on");
    let closed = (0..200).find_map(|_| is_served().err());
    assert!(closed.is_some_and(|after| after >= Duration::from_millis(50)), "{closed:?}");
}

#[test]
fn throttled_connections_do_not_hold_request_memory() {
    let node = Node::fresh(
        Target::from_env(),
        &[("queued.max.request.bytes", "33554432"), ("socket.request.max.bytes", "2097152")],
    );
    let connect = || Wire::connect(&node.bootstrap()).expect("a connection");
    let mut wire = connect();
    wire.create_topic("t", 1).expect("an answer");
    set(&mut wire, "producer_byte_rate", 1_000.0);
    let large = produce_request("t", 0, batch(&[vec![b'x'; 1_000_000]]));
    // Each connection is muted for many minutes by its first request. Together, the second ones are larger than the
    // memory. If they were read, the first request of a later connection would get no answer.
    for _ in 0..64 {
        let (mut wire, large) = (connect(), large.clone());
        assert!(wire.call(9, &large).expect("an answer").throttle_time_ms > 0);
        // The thread keeps the connection until the node ends.
        std::thread::spawn(move || wire.call(9, &large).is_ok());
    }
}

/// A request that opens a session with the first partitions of `t`.
fn opening_fetch(partitions: i32) -> FetchRequest {
    let partition = |index| FetchPartition::default().with_partition(index).with_partition_max_bytes(60_000);
    let topic =
        FetchTopic::default().with_topic(name("t")).with_partitions((0..partitions).map(partition).collect());
    FetchRequest::default().with_replica_id(BrokerId(-1)).with_session_epoch(0).with_topics(vec![topic])
}

/// With two replicas the Produce response has to wait, and the waiting Fetch before it keeps the connection from
/// reaching that response.
#[test]
fn produced_bytes_count_toward_the_quota_before_the_response_is_sent() {
    let cluster = Cluster::start(Target::from_env(), &[Role::Combined, Role::Broker], Mode::KRAFT, &[]);
    let connect = || Wire::connect(&cluster.nodes[0].bootstrap()).expect("a connection");
    let mut wire = connect();
    set(&mut wire, "producer_byte_rate", 10_000.0);
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1), BrokerId(2)]);
    let topic = CreatableTopic::default().with_name(name("t")).with_assignments(vec![replicas]);
    let topic = topic.with_num_partitions(-1).with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    assert_eq!(wire.call(7, &request).expect("an answer").topics[0].error_code, 0);
    let fetch = |min_bytes| opening_fetch(1).with_min_bytes(min_bytes).with_max_wait_ms(60_000);

    let mut leaving = connect();
    leaving.send(12, &fetch(i32::MAX)).expect("sent");
    leaving.send(9, &produce_request("t", 0, batch(&[vec![b'x'; 500_000]])).with_acks(-1)).expect("sent");
    wire.call(12, &fetch(1)).expect("the records are there");
    let answer = wire.call(9, &produce_request("t", 0, batch(&["small"]))).expect("an answer");
    assert!(answer.throttle_time_ms > 10_000, "{answer:?}");
}

#[test]
fn partitions_omitted_from_a_fetch_response_use_no_quota() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    wire.create_topic("t", 50).expect("an answer");
    set(&mut wire, "consumer_byte_rate", 10_000.0);
    let session = wire.call(12, &opening_fetch(50)).expect("an answer").session_id;
    for epoch in 1..100 {
        let request = opening_fetch(0).with_session_id(session).with_session_epoch(epoch);
        let answer = wire.call(12, &request).expect("an answer");
        assert_eq!((answer.error_code, answer.throttle_time_ms), (0, 0), "{epoch}");
    }
}

#[test]
fn a_throttled_fetch_opens_no_session() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    wire.create_topic("t", 1).expect("an answer");
    wire.produce("t", 0, batch(&[vec![b'x'; 50_000]])).expect("an answer");
    set(&mut wire, "consumer_byte_rate", 1_000.0);
    let answer = wire.call(12, &opening_fetch(1)).expect("an answer");
    assert!(answer.throttle_time_ms > 0 && answer.session_id == 0, "{answer:?}");
}

#[test]
fn share_fetch_responses_count_toward_the_consumer_quota() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    set(&mut wire, "consumer_byte_rate", 1.0);
    // Even the refusal of this request is larger than the allowance of ten seconds.
    assert!(wire.call(1, &ShareFetchRequest::default()).expect("an answer").throttle_time_ms > 0);
}

#[test]
fn the_mutation_quota_counts_only_partitions_that_are_created() {
    let node = Node::fresh(Target::from_env(), &[("num.partitions", "20")]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    set(&mut wire, "controller_mutation_rate", 1.0);
    let mut create = |topic: &str, partitions, replicas| {
        let topic = CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(partitions)
            .with_replication_factor(replicas);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(9_000);
        ErrorCode(wire.call(7, &request).expect("an answer").topics[0].error_code)
    };
    assert_eq!(create("a", 5_000, 3), ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(create("a", -1, 1), ErrorCode::NONE);
    assert_eq!(create("a", 1, 1), ErrorCode::TOPIC_ALREADY_EXISTS);
    assert_eq!(create("b", 1, 1), ErrorCode::THROTTLING_QUOTA_EXCEEDED);
}

#[test]
fn auto_creation_counts_toward_the_mutation_quota_of_the_client() {
    let node = Node::fresh(Target::from_env(), &[("num.partitions", "20")]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    set_for(&mut wire, ("client-id", "wire"), "controller_mutation_rate", 1.0);
    wire.create_by_metadata("a");
    assert_eq!(wire.create_topic("b", 1).expect("an answer"), ErrorCode::THROTTLING_QUOTA_EXCEEDED);
}

/// Without an authorizer, any client may fetch as a follower.
#[test]
fn a_follower_fetch_does_not_exempt_later_requests_from_quotas() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    wire.create_topic("t", 1).expect("an answer");
    set(&mut wire, "producer_byte_rate", 1_000.0);
    wire.call(12, &FetchRequest::default().with_replica_id(BrokerId(7))).expect("an answer");
    let answer = wire.call(9, &produce_request("t", 0, batch(&[vec![0; 50_000]]))).expect("an answer");
    assert!(answer.throttle_time_ms > 0);
}
