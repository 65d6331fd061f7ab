//! Large requests and long responses on a node with little memory, which `memory.limit.bytes` tells it about.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use minikafka_tests::cluster::text;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::process::peak_kib;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use protocol::messages::{
    CreateTopicsRequest, DescribeConfigsRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest,
    OffsetFetchRequest,
};
use protocol::request::RequestHeader;
use protocol::response_parts::GROUP_CONFIG;
use protocol::{Encodable, ErrorCode, Request};

/// How far the peak may exceed a limit. The peak includes freed memory that the allocator still holds.
const SLACK_KIB: u64 = 8 << 10;

fn start(memory_mib: usize) -> Node {
    let memory = (memory_mib << 20).to_string();
    Node::fresh(Target::Ours, &[("memory.limit.bytes", &memory), ("message.max.bytes", "20000000")])
}

fn frame<R: Request + Encodable>(version: i16, request: &R) -> Vec<u8> {
    let mut body = bytes::BytesMut::new();
    RequestHeader::put(R::KEY, version, 1, None, &mut body);
    request.encode(&mut body, version).expect("a valid request");
    [&(body.len() as i32).to_be_bytes(), &body[..]].concat()
}

/// Sends all of a frame but its last byte.
fn begin(node: &Node, frame: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(node.bootstrap()).expect("a connection");
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a valid timeout");
    stream.write_all(&frame[..frame.len() - 1]).expect("the node reads");
    stream
}

fn commit(partitions: i32, metadata_bytes: usize) -> OffsetCommitRequest {
    let metadata = text(&"m".repeat(metadata_bytes));
    let partition = OffsetCommitRequestPartition::default().with_committed_metadata(Some(metadata));
    let partitions = (0..partitions).map(|index| partition.clone().with_partition_index(index));
    let topic =
        OffsetCommitRequestTopic::default().with_name(name("t")).with_partitions(partitions.collect());
    OffsetCommitRequest::default().with_group_id(GroupId(text("g"))).with_topics(vec![topic])
}

/// Its handling would fit into an empty node of 128 MiB, but not beside the node's own memory.
fn barely_too_large_request() -> Vec<u8> {
    frame(5, &commit(210_000, 0))
}

#[test]
fn large_requests_never_wait_for_each_other() {
    let _alone = crate::alone();
    let node = start(128);
    let request = barely_too_large_request();

    let mut streams = [(); 2].map(|()| begin(&node, &request));
    for stream in &mut streams {
        stream.write_all(&request[request.len() - 1..]).expect("the node reads");
    }
    for stream in &mut streams {
        assert_eq!(stream.read(&mut [0]).expect("the node closes the connection"), 0);
    }

    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    assert_eq!(wire.create_topic("t", 1).expect("a response"), ErrorCode::NONE);
    assert_eq!(wire.produce("t", 0, batch(&[vec![1; 10_000_000]])).expect("a response").0, ErrorCode::NONE);
}

#[test]
fn request_stops_waiting_for_memory_when_its_client_disconnects() {
    let _alone = crate::alone();
    let node = start(128);
    let _holds_memory = begin(&node, &frame(9, &produce_request("t", 0, batch(&[vec![1; 40_000_000]]))));

    let mut stream = TcpStream::connect(node.bootstrap()).expect("a connection");
    stream.write_all(&barely_too_large_request()).expect("the node reads");
    drop(stream);

    let has_ended = |line: &str| line.contains("disconnected while its request was waiting").then_some(());
    node.output().wait(0, WAIT_TIMEOUT, has_ended).expect("the connection ends");
}

/// Any group name has a configuration, so the node needs no state for a long response.
fn describe_configs(groups: usize) -> DescribeConfigsRequest {
    let resources = (0..groups).map(|index| {
        DescribeConfigsResource::default()
            .with_resource_type(GROUP_CONFIG)
            .with_resource_name(text(&index.to_string()))
    });
    DescribeConfigsRequest::default()
        .with_resources(resources.collect())
        .with_include_synonyms(true)
        .with_include_documentation(true)
}

#[test]
fn configs_are_described_as_far_as_the_encoded_response_fits() {
    let _alone = crate::alone();
    let node = start(32);

    for address in [node.bootstrap(), format!("127.0.0.1:{}", node.controller_port())] {
        let connect = || Wire::connect(&address).expect("a connection");
        let refused = connect().call(4, &describe_configs(10_000));
        assert_eq!(refused.err().map(|error| error.kind()), Some(ErrorKind::UnexpectedEof));

        let results = connect().call(4, &describe_configs(1_000)).expect("a response").results;
        assert_eq!(results.iter().filter(|result| !result.configs.is_empty()).count(), 1_000);
    }
    assert!(peak_kib(node.pid()) < (32 << 10) + SLACK_KIB, "{} KiB", peak_kib(node.pid()));
}

#[test]
fn topics_are_not_created_if_their_response_cannot_fit() {
    let _alone = crate::alone();
    let node = start(32);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");

    let topic = CreatableTopic::default().with_num_partitions(1).with_replication_factor(1);
    let topics = (0..4000).map(|index| topic.clone().with_name(name(&index.to_string())));
    let request = CreateTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(30_000);
    let results = wire.call(7, &request).expect("a response").topics;
    assert_eq!(
        results.iter().filter(|result| result.error_code == ErrorCode::POLICY_VIOLATION.code()).count(),
        4000
    );

    assert_eq!(wire.create_topic("0", 1).expect("a response"), ErrorCode::NONE);
}

/// Starts a broker of 64 MiB in which the group `g` has 400 kB of committed offsets.
fn start_with_offsets() -> (Dev, Wire) {
    let dev = Dev::start(&[&format!("--override=memory.limit.bytes={}", 64 << 20)]);
    let mut wire = Wire::connect(dev.address(1)).expect("a connection");
    assert_eq!(wire.create_topic("t", 100).expect("a response"), ErrorCode::NONE);

    let find = FindCoordinatorRequest::default().with_key(text("g"));
    assert_eq!(wire.call(2, &find).expect("a response").error_code, 0);
    let committed = wire.call(5, &commit(100, 4000)).expect("a response");
    assert!(committed.topics[0].partitions.iter().all(|partition| partition.error_code == 0));
    (dev, wire)
}

fn fetch_offsets(times: usize) -> OffsetFetchRequest {
    let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(text("g"))).with_topics(None);
    OffsetFetchRequest::default().with_groups(vec![group; times])
}

#[test]
fn long_responses_take_turns_with_the_memory() {
    let _alone = crate::alone();
    let (dev, _) = start_with_offsets();

    // A request waits for at most 20 s, which a loaded machine can exceed. A client then reconnects.
    let attempt = || Wire::connect(dev.address(1)).expect("a connection").call(8, &fetch_offsets(30));
    let fetch = || attempt().or_else(|_| attempt());
    std::thread::scope(|scope| {
        for client in [(); 6].map(|()| scope.spawn(fetch)) {
            let groups = client.join().expect("no panic").expect("a response").groups;
            assert_eq!(groups.iter().map(|group| group.topics[0].partitions.len()).sum::<usize>(), 3000);
        }
    });
    assert!(peak_kib(dev.child.id()) < (64 << 10) + SLACK_KIB, "{} KiB", peak_kib(dev.child.id()));
}

#[test]
fn repeated_names_cannot_exhaust_the_memory() {
    let _alone = crate::alone();
    let (dev, mut wire) = start_with_offsets();

    let topic =
        OffsetFetchRequestTopic::default().with_name(name("t")).with_partition_indexes(vec![0; 30_000]);
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(Some(vec![topic]));
    assert_eq!(wire.call(7, &request).expect("a response").topics[0].partitions.len(), 101);

    assert_eq!(
        wire.call(8, &fetch_offsets(100)).err().map(|error| error.kind()),
        Some(ErrorKind::UnexpectedEof)
    );
    let has_remedy = |line: &str| line.contains("Give the node more memory").then_some(());
    dev.output.wait(0, WAIT_TIMEOUT, has_remedy).expect("a warning");
    assert!(peak_kib(dev.child.id()) < (64 << 10) + SLACK_KIB, "{} KiB", peak_kib(dev.child.id()));
}
