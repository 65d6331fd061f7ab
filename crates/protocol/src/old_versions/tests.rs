//! Tests of the translation, with bytes that follow the schemas of Apache Kafka 3.9.2.

use super::*;
use crate::messages::alter_partition_response::{PartitionData, TopicData};
use crate::messages::{
    AlterPartitionRequest, AlterPartitionResponse, DeleteAclsRequest, OffsetCommitRequest,
};
use crate::request::RequestHeader;
use crate::versions::{APIS, is_flexible};
use crate::{Encodable, Request};

const KNOWN: Uuid = Uuid::from_u128(u128::MAX);

fn translated<Q: Request>(version: i16, body: &[u8]) -> Result<(Translation, Q), GuardError> {
    let mut frame = BytesMut::new();
    RequestHeader::put(Q::KEY, version, 0, Some("old"), &mut frame);
    frame.put_slice(body);
    let (translation, frame) = Translation::of_request(&frame, &|name| (name == "t").then_some(KNOWN))?;
    let header = HeaderView::parse(&frame)?;
    let request = guard::decode(header.api_version, &frame[header.body_start..])?;
    Ok((translation, request))
}

#[test]
fn brokers_advertise_client_apis_from_version_0() {
    for listener in [Listener::Broker, Listener::ZooKeeperBroker] {
        for api in APIS.iter().filter(|api| api.key <= ApiKey::DESCRIBE_TOPIC_PARTITIONS) {
            let needs_topic_ids = (ApiKey::LEADER_AND_ISR..=ApiKey::UPDATE_METADATA).contains(&api.key);
            let lowest = advertised(listener, api.key).map_or(0, |range| *range.start());
            assert_eq!(lowest > 0, needs_topic_ids && listener == Listener::ZooKeeperBroker, "{}", api.name);
        }
    }
    for old in APIS.iter().filter(|api| has_old_version(api, 0)) {
        assert_eq!(*range(Listener::ZooKeeperBroker, old.key).unwrap().start(), *old.versions.start());
        assert_eq!(is_flexible(old.key, 0), is_flexible(old.key, *old.versions.start()));
    }
}

#[test]
fn translating_an_old_request_version_adds_new_fields_and_drops_removed_ones() {
    let head = b"\0\x01g\0\0\0\x07\0\x01m\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x03";
    let body = [&head[..], &42i64.to_be_bytes(), &99i64.to_be_bytes(), b"\0\x02hi"].concat();
    let (_, request) = translated::<OffsetCommitRequest>(1, &body).unwrap();
    assert_eq!((request.generation_id_or_member_epoch, request.retention_time_ms), (7, -1));
    let partition = &request.topics[0].partitions[0];
    assert_eq!((partition.partition_index, partition.committed_offset), (3, 42));
    assert_eq!(partition.committed_metadata.as_deref(), Some("hi"));
    for cut in 0..body.len() {
        assert!(translated::<OffsetCommitRequest>(1, &body[..cut]).is_err());
    }
    let (_, request) =
        translated::<DeleteAclsRequest>(0, b"\0\0\0\x01\x02\xff\xff\xff\xff\0\x01*\x04\x03").unwrap();
    let filter = &request.filters[0];
    assert_eq!((filter.pattern_type_filter, filter.operation, filter.permission_type), (3, 4, 3));
    assert!(translated::<DeleteAclsRequest>(0, b"\x7f\xff\xff\xff\x02").is_err());
}

#[test]
fn topic_names_are_translated_to_ids_and_back() {
    let body = [&[0; 12][..], b"\x03\x02t\x01\0\x02u\x01\0\0"].concat();
    let (translation, request) = translated::<AlterPartitionRequest>(0, &body).unwrap();
    assert_eq!(request.topics[0].topic_id, KNOWN);
    let unknown = PartitionData::default().with_error_code(ErrorCode::UNKNOWN_TOPIC_ID.code());
    let topic = TopicData::default().with_topic_id(request.topics[1].topic_id).with_partitions(vec![unknown]);
    let mut response = BytesMut::zeroed(5);
    AlterPartitionResponse::default().with_topics(vec![topic]).encode(&mut response, 2).unwrap();
    let out = translation.response(&response).unwrap();
    assert_eq!(out, [&[0; 11][..], b"\x02\x02u\x02\0\0\0\0\0\x03", &[0; 8], &[1], &[0; 7]].concat());
}
