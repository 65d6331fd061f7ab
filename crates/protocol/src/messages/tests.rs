//! Tests the generated messages against bytes that follow Apache Kafka's schemas.

use bytes::BytesMut;
use uuid::Uuid;

use super::offset_commit_request::OffsetCommitRequestTopic;
use super::share_groups::{describe_share_group_offsets, share_fetch};
use super::streams_group_heartbeat::Topology;
use super::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use super::*;
use crate::wire::{Form, Reader, Wire};
use crate::{Decodable, Encodable, guard};

fn encoded(message: &impl Encodable, version: i16) -> Vec<u8> {
    let mut out = BytesMut::new();
    message.encode(&mut out, version).unwrap();
    out.to_vec()
}

#[test]
fn offset_commit_v10_encodes_the_topic_id_instead_of_the_name() {
    let id = Uuid::from_u128(7);
    let request = OffsetCommitRequest::default()
        .with_topics(vec![OffsetCommitRequestTopic::default().with_topic_id(id)]);
    let body = encoded(&request, 10);
    assert_eq!(body, [&[1, 0xff, 0xff, 0xff, 0xff, 1, 0, 2][..], id.as_bytes(), &[1, 0, 0]].concat());
    assert_eq!(guard::decode(10, &body[..]), Ok(request));
}

#[test]
fn unset_field_is_encoded_with_its_schema_default() {
    assert_eq!(encoded(&ApiVersionsRequest::default(), 5), [1, 1, 0, 0xff, 0xff, 0xff, 0xff, 0]);
    for version in [0, 1] {
        let body = encoded(&AddRaftVoterRequest::default(), version);
        assert!(guard::decode::<AddRaftVoterRequest>(version, &body[..]).unwrap().ack_when_committed);
    }
}

#[test]
fn a_field_that_the_struct_omits_is_written_with_its_default() {
    let response = StreamsGroupHeartbeatResponse { task_offset_interval_ms: 7, ..Default::default() };
    let body = encoded(&response, 1);
    // The task offset interval, and then the acceptable recovery lag.
    assert_eq!(body[16..28], [&[0, 0, 0, 7][..], &[0xff; 8]].concat());
    assert_eq!(guard::decode_response::<StreamsGroupHeartbeatRequest>(1, &body[..]), Ok(response));
}

#[test]
fn share_fetch_v2_has_the_acquire_mode_and_renew_flag() {
    let topic = share_fetch::FetchTopic { topic_id: Uuid::from_u128(7), partitions: Vec::new() };
    let request = ShareFetchRequest {
        group_id: Some("g".to_owned()),
        member_id: Some("m".to_owned()),
        share_session_epoch: 1,
        max_bytes: 0,
        share_acquire_mode: 1,
        topics: vec![topic],
        ..ShareFetchRequest::default()
    };
    let new = encoded(&ShareFetchRequest { is_renew_ack: true, ..request.clone() }, 2);
    let before = [&[2, b'g', 2, b'm', 0, 0, 0, 1][..], &[0; 20]].concat();
    let after = [&[2][..], &Uuid::from_u128(7).into_bytes(), &[1, 0, 1, 0]].concat();
    assert_eq!(encoded(&request, 1), [&before[..], &after].concat());
    assert_eq!(new, [&before[..], &[1, 1], &after].concat());
    let read = <ShareFetchRequest as Decodable>::decode(&mut bytes::Bytes::from(new), 2).unwrap();
    assert_eq!((read.share_acquire_mode, read.is_renew_ack), (1, true));
}

#[test]
fn new_share_fields_are_encoded_as_in_kafka_4_2() {
    let request = ShareAcknowledgeRequest { is_renew_ack: true, ..ShareAcknowledgeRequest::default() };
    assert_eq!(encoded(&request, 2), [0, 0, 0, 0, 0, 0, 1, 1, 0]);
    let response =
        ShareAcknowledgeResponse { acquisition_lock_timeout_ms: 5, ..ShareAcknowledgeResponse::default() };
    assert_eq!(encoded(&response, 1), [0, 0, 0, 0, 0, 0, 0, 1, 1, 0]);
    assert_eq!(encoded(&response, 2), [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 5, 1, 1, 0]);
    let described = describe_share_group_offsets::DescribeShareGroupOffsetsResponsePartition {
        lag: 9,
        ..Default::default()
    };
    let topic = describe_share_group_offsets::DescribeShareGroupOffsetsResponseTopic {
        partitions: vec![described],
        ..Default::default()
    };
    let group = describe_share_group_offsets::DescribeShareGroupOffsetsResponseGroup {
        topics: vec![topic],
        ..Default::default()
    };
    let response = DescribeShareGroupOffsetsResponse { throttle_time_ms: 0, groups: vec![group] };
    let (old, new) = (encoded(&response, 0), encoded(&response, 1));
    // Throttle time, group, topic with its id, partition, start offset and leader epoch.
    let at = 4 + 3 + 1 + 16 + 1 + 4 + 8 + 4;
    assert_eq!(new[at..at + 8], [0, 0, 0, 0, 0, 0, 0, 9]);
    assert_eq!([&new[..at], &new[at + 8..]].concat(), old);
}

#[test]
fn write_txn_markers_v2_has_the_transaction_version() {
    let topic = WritableTxnMarkerTopic { name: "t".to_owned(), partition_indexes: vec![3] };
    let marker = WritableTxnMarker {
        producer_id: 7,
        producer_epoch: 1,
        transaction_result: true,
        topics: vec![topic],
        coordinator_epoch: 5,
        transaction_version: 2,
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let encoded = |version| {
        let mut out = BytesMut::new();
        Encodable::encode(&request, &mut out, version).unwrap();
        out
    };
    let (old, new) = (encoded(1), encoded(2));
    let before = [2, 0, 0, 0, 0, 0, 0, 0, 7, 0, 1, 1, 2, 2, b't', 2, 0, 0, 0, 3, 0, 0, 0, 0, 5];
    assert_eq!(&old[..], [&before[..], &[0, 0]].concat());
    assert_eq!(&new[..], [&before[..], &[2, 0, 0]].concat());
    assert_eq!(<WriteTxnMarkersRequest as Decodable>::decode(&mut new.freeze(), 2).unwrap(), request);
}

#[test]
fn decoder_and_guard_agree_on_null_structs() {
    for first in [0xff, 0, 2] {
        let bytes = [first, 0, 0, 0, 0, 1, 0];
        let mut input = Reader::new(&bytes);
        assert_eq!(
            <Option<Topology> as Wire>::take(Form { version: 0, flexible: true }, &mut input).unwrap(),
            None
        );
        assert_eq!(input.left(), bytes.len() - 1);
    }
}
