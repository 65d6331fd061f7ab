//! Tests of the group APIs on a real coordinator, with recorded requests and responses of Apache Kafka.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::{Bytes, BytesMut};
use coordinator::group::{
    ClientContext, CommitRequest, GroupConfig, GroupCoordinator, PartitionCommit, TopicLookup,
};
use coordinator::{Appended, ResponseFuture, TopicLog};
use metadata::MetadataImage;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, GroupId, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
    SyncGroupRequest,
};
use protocol::{Decodable, Encodable, ErrorCode, StrBytes};
use tokio_util::sync::CancellationToken;

use super::*;

const CLIENT: ClientContext<'static> = ClientContext {
    client_id: "g-classic-client",
    peer: SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 50_000),
    principal: "ANONYMOUS",
};

/// A log that commits everything at once, and a cluster in which every topic has four partitions.
struct Fake;

impl TopicLog for Fake {
    fn append(&self, _: i32, _: i32, _: BytesMut) -> Result<Appended, ErrorCode> {
        static END: AtomicI64 = AtomicI64::new(1_000);
        let base_offset = END.fetch_add(1_000, Ordering::Relaxed);
        let end_offset = base_offset + 1_000;
        Ok(Appended { base_offset, end_offset, high_watermark: end_offset })
    }

    fn is_stalled(&self, _: i32) -> bool {
        false
    }
}

impl TopicLookup for Fake {
    fn partition_count(&self, topic: &str) -> Option<i32> {
        (topic != "missing").then_some(4)
    }

    fn metadata(&self) -> Arc<MetadataImage> {
        Arc::new(MetadataImage::empty())
    }
}

fn coordinator() -> Arc<GroupCoordinator> {
    let config = GroupConfig { offsets_partitions: 4, ..GroupConfig::default() };
    let groups = GroupCoordinator::new(config, Arc::new(Fake), Arc::new(Fake));
    tokio::spawn(groups.clone().run(CancellationToken::new()));
    for partition in 0..4 {
        groups.finish_load(groups.begin_load(partition, 0).unwrap(), 0);
    }
    groups
}

/// The `__consumer_offsets` from a directory of Apache Kafka 4.1.2.
fn golden(coordinator: &GroupCoordinator) {
    let logs: [&[u8]; 4] = [
        include_bytes!("../../../../crates/coordinator/testdata/consumer_offsets/0.log"),
        include_bytes!("../../../../crates/coordinator/testdata/consumer_offsets/1.log"),
        include_bytes!("../../../../crates/coordinator/testdata/consumer_offsets/2.log"),
        include_bytes!("../../../../crates/coordinator/testdata/consumer_offsets/3.log"),
    ];
    for (partition, log) in (0..).zip(logs) {
        coordinator.resign(partition, None);
        let mut load = coordinator.begin_load(partition, 1).unwrap();
        load.batches(log).unwrap();
        let end = load.records().cast_signed();
        coordinator.finish_load(load, end);
    }
}

/// Requests of a Java client 4.1.2, and the responses of Apache Kafka: key, version, and both frames in hex.
fn wire() -> Vec<(i16, i16, Bytes, Bytes)> {
    let text = include_str!("../../../testdata/group-requests.txt");
    let bytes = |hex: &str| -> Bytes { hex::decode(hex).unwrap().into() };
    let line = |line: &str| {
        let fields: Vec<&str> = line.split(' ').collect();
        (fields[0].parse().unwrap(), fields[1].parse().unwrap(), bytes(fields[2]), bytes(fields[3]))
    };
    text.lines().map(line).collect()
}

/// The `nth` request with this key in `wire`.
fn sent<R: Decodable>(key: i16, nth: usize) -> (i16, R, Bytes) {
    let (_, version, request, response) = wire().into_iter().filter(|line| line.0 == key).nth(nth).unwrap();
    let header = protocol::request::RequestHeader::parse(&request).unwrap();
    let request = R::decode(&mut request.slice(header.body_start..), version).unwrap();
    // The correlation id, and the tags of a flexible header.
    let header_size = 4 + protocol::versions::response_header_version(key, version) as usize;
    (version, request, response.slice(header_size..))
}

fn encoded(version: i16, response: &impl Encodable) -> Bytes {
    let mut out = BytesMut::new();
    response.encode(&mut out, version).unwrap();
    out.freeze()
}

fn replace(bytes: &Bytes, from: &str, to: &str) -> Bytes {
    assert_eq!(from.len(), to.len());
    let mut bytes = bytes.to_vec();
    while let Some(at) = bytes.windows(from.len()).position(|window| window == from.as_bytes()) {
        bytes[at..at + from.len()].copy_from_slice(to.as_bytes());
    }
    bytes.into()
}

/// All requests of one consumer, in order. The responses must have the same bytes as those of Apache Kafka.
#[tokio::test(start_paused = true)]
async fn consumer_responses_match_apache_kafka() {
    const THEIRS: &str = "g-classic-client-0822efe9-36ee-4cc1-bf2c-79fecaa6aabf";
    let groups = coordinator();
    let (version, request, expected) = sent::<JoinGroupRequest>(11, 0);
    let response = join_group::handle(&groups, version, CLIENT, request).await;
    let ours = response.member_id.to_string();
    let id = StrBytes::from_string(ours.clone());
    assert_eq!(encoded(version, &response), replace(&expected, THEIRS, &ours));

    let (version, mut request, expected) = sent::<JoinGroupRequest>(11, 1);
    request.member_id = id.clone();
    let response = join_group::handle(&groups, version, CLIENT, request).await;
    assert_eq!(encoded(version, &response), replace(&expected, THEIRS, &ours));

    let (version, mut request, expected) = sent::<SyncGroupRequest>(14, 0);
    request.member_id = id.clone();
    request.assignments[0].member_id = id.clone();
    let response = sync_group::handle(&groups, version, CLIENT, request).await;
    assert_eq!(encoded(version, &response), expected);

    let (version, request, expected) = sent::<OffsetFetchRequest>(9, 0);
    let response = offset_fetch::handle(&groups, version, request).await.unwrap();
    assert_eq!(encoded(version, &response), expected);

    let (version, mut request, expected) = sent::<HeartbeatRequest>(12, 0);
    request.member_id = id.clone();
    let response = heartbeat::handle(&groups, version, CLIENT, request).await;
    assert_eq!(encoded(version, &response), expected);

    let (version, mut request, expected) = sent::<OffsetCommitRequest>(8, 0);
    request.member_id = id.clone();
    let response = offset_commit::handle(&groups, version, request).await;
    assert_eq!(encoded(version, &response), expected);

    let (version, mut request, expected) = sent::<LeaveGroupRequest>(13, 0);
    request.members[0].member_id = id.clone();
    let response = leave_group::handle(&groups, version, CLIENT, request).await;
    assert_eq!(encoded(version, &response), replace(&expected, THEIRS, &ours));
}

#[tokio::test(start_paused = true)]
async fn admin_responses_match_apache_kafka() {
    let groups = coordinator();
    golden(&groups);
    let (version, request, expected) = sent::<OffsetCommitRequest>(8, 1);
    let response = offset_commit::handle(&groups, version, request).await;
    assert_eq!(encoded(version, &response), expected);
    let (version, request, expected) = sent::<OffsetDeleteRequest>(47, 0);
    let response = offset_delete::handle(&groups, version, CLIENT, request).await;
    assert_eq!(encoded(version, &response), expected);
    let (version, request, expected) = sent::<DeleteGroupsRequest>(42, 0);
    let response = delete_groups::handle(groups.clone(), request, async |_| Ok(())).await;
    assert_eq!(encoded(version, &response), expected);

    // In these two responses, Apache Kafka uses the order of a hash table.
    let (version, request, mut expected) = sent::<DescribeGroupsRequest>(15, 0);
    let mut response = describe_groups::handle(&groups, version, request).unwrap();
    let mut theirs = protocol::messages::DescribeGroupsResponse::decode(&mut expected, version).unwrap();
    response.groups.sort_by_key(|group| group.group_id.to_string());
    theirs.groups.sort_by_key(|group| group.group_id.to_string());
    assert_eq!(response, theirs);
    let (version, request, mut expected) = sent::<ListGroupsRequest>(16, 0);
    let response = list_groups::handle(&groups, version, &request).unwrap();
    let mut theirs = protocol::messages::ListGroupsResponse::decode(&mut expected, version).unwrap();
    theirs.groups.sort_by_key(|group| group.group_id.to_string());
    assert_eq!(response, theirs);
}

/// Every version of every response can be encoded, with members, errors and unknown groups in it.
#[tokio::test(start_paused = true)]
async fn every_version_can_be_encoded() {
    let groups = coordinator();
    let commit = CommitRequest {
        member_id: "",
        instance_id: None,
        generation: -1,
        unknown_group: ErrorCode::GROUP_ID_NOT_FOUND,
        retention_ms: None,
        transaction: None,
        offsets: vec![PartitionCommit {
            topic: "t",
            partition: 0,
            offset: 5,
            leader_epoch: -1,
            metadata: "",
        }],
    };
    groups.commit("simple", commit).await.unwrap();
    for version in 0..=9 {
        let (_, mut request, _) = sent::<JoinGroupRequest>(11, 0);
        request.group_id.0 = StrBytes::from_string(format!("join-{version}"));
        request.group_instance_id = (version >= 5).then(|| "instance".into());
        let response = join_group::handle(&groups, version, CLIENT, request).await;
        let expected = if version == 4 { ErrorCode::MEMBER_ID_REQUIRED } else { ErrorCode::NONE };
        assert_eq!(response.error_code, expected.code(), "{version}");
        encoded(version, &response);
        let (_, mut refused, _) = sent::<JoinGroupRequest>(11, 0);
        refused.session_timeout_ms = 1;
        let response = join_group::handle(&groups, version, CLIENT, refused).await;
        assert_eq!(response.error_code, ErrorCode::INVALID_SESSION_TIMEOUT.code());
        encoded(version, &response);
        if version <= 5 {
            let leave = LeaveGroupRequest::default().with_group_id("join-9".to_owned().into_group());
            encoded(version, &leave_group::handle(&groups, version, CLIENT, leave).await);
            let sync = SyncGroupRequest::default().with_group_id("join-9".to_owned().into_group());
            encoded(version, &sync_group::handle(&groups, version, CLIENT, sync).await);
            let list = list_groups::handle(&groups, version, &ListGroupsRequest::default()).unwrap();
            assert!(!list.groups.is_empty());
            encoded(version, &list);
        }
        if version <= 6 {
            let names = ["join-9", "simple", "none"].map(|name| name.to_owned().into_group());
            let describe = DescribeGroupsRequest::default()
                .with_groups(names.to_vec())
                .with_include_authorized_operations(true);
            let response = describe_groups::handle(&groups, version, describe).unwrap();
            assert_eq!(response.groups[2].group_state.as_str(), "Dead");
            assert_eq!(response.groups[2].error_code, if version >= 6 { 69 } else { 0 });
            encoded(version, &response);
        }
        fetches(&groups, version).await;
    }
}

async fn fetches(groups: &GroupCoordinator, version: i16) {
    if version < 1 {
        return;
    }
    let (_, new, _) = sent::<OffsetFetchRequest>(9, 0);
    let topic = protocol::messages::offset_fetch_request::OffsetFetchRequestTopic::default()
        .with_name(protocol::messages::TopicName("t".into()))
        .with_partition_indexes(vec![0]);
    let old = OffsetFetchRequest::default()
        .with_group_id("simple".to_owned().into_group())
        .with_topics((version == 1 || version > 4).then(|| vec![topic]));
    let request = if version >= 8 { new } else { old };
    let response = offset_fetch::handle(groups, version, request).await.unwrap();
    if version < 8 {
        assert_eq!(response.topics[0].partitions[0].committed_offset, 5);
    }
    encoded(version, &response);
}

trait IntoGroup {
    fn into_group(self) -> protocol::messages::GroupId;
}

impl IntoGroup for String {
    fn into_group(self) -> protocol::messages::GroupId {
        protocol::messages::GroupId(StrBytes::from_string(self))
    }
}

#[tokio::test]
async fn members_with_large_metadata_are_refused_when_memory_is_short() {
    let config = GroupConfig { member_bytes: 170_000, ..GroupConfig::default() };
    let groups = GroupCoordinator::new(config, Arc::new(Fake), Arc::new(Fake));
    for partition in 0..50 {
        let load = groups.begin_load(partition, 0).expect("it leads the partition now");
        groups.finish_load(load, 0);
    }
    let join = |group: usize| {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(StrBytes::from_static_str("range"))
            .with_metadata(vec![0; 30_000].into());
        let request = JoinGroupRequest::default()
            .with_group_id(GroupId(StrBytes::from_string(group.to_string())))
            .with_session_timeout_ms(10_000)
            .with_protocol_type(StrBytes::from_static_str("consumer"))
            .with_protocols(vec![protocol]);
        let client = ClientContext { client_id: "client", ..CLIENT };
        join_group::handle(&groups, 3, client, request)
    };
    let waiting: Vec<_> = (0..3).map(join).collect();
    assert!(
        waiting.iter().all(|reply| matches!(reply, ResponseFuture::Later(_))),
        "the members wait for others"
    );
    let ResponseFuture::Ready(Some(refused)) = join(3) else { panic!("there is no memory for this member") };
    assert_eq!(refused.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE.code());
    (0..50).for_each(|partition| groups.resign(partition, None));
    assert!(
        matches!(join(3), ResponseFuture::Ready(Some(response)) if response.error_code != refused.error_code)
    );
}
