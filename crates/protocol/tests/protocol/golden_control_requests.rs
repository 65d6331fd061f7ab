//! Reads the control requests that brokers of Apache Kafka 3.9.2 sent in ZooKeeper mode, and writes them again.
#![allow(clippy::unwrap_used, reason = "a test may fail")]

use bytes::{Bytes, BytesMut};
use minikafka_protocol::messages::{
    ControlledShutdownRequest, LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest,
};
use minikafka_protocol::request::{RequestHeader, parse_response_header};
use minikafka_protocol::versions::ApiKey;
use minikafka_protocol::{Encodable, Request, guard};
use serde_json::Value;

fn unhex(text: &Value) -> Bytes {
    let text = text.as_str().unwrap();
    hex::decode(text).unwrap().into()
}

fn encoded(message: &impl Encodable, version: i16) -> BytesMut {
    let mut out = BytesMut::new();
    message.encode(&mut out, version).unwrap();
    out
}

/// Both frames must be the same after they are decoded and encoded.
fn compare<Q: Request>(version: i16, request: &Bytes, response: &Bytes) {
    let header = RequestHeader::parse(request).unwrap();
    let body = request.slice(header.body_start..);
    assert_eq!(encoded(&guard::decode::<Q>(version, body.clone()).unwrap(), version), body);
    let (id, start) = parse_response_header(Q::KEY, version, response).unwrap();
    assert_eq!(id, header.correlation_id);
    let body = response.slice(start..);
    assert_eq!(encoded(&guard::decode_response::<Q>(version, body.clone()).unwrap(), version), body);
}

#[test]
fn recorded_control_requests_round_trip() {
    let mut compared = [0; 8];
    for line in include_str!("../../testdata/control_requests.jsonl").lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let (request, response) = (unhex(&line["request"]), unhex(&line["response"]));
        let header = RequestHeader::parse(&request).unwrap();
        let compare = match header.api_key {
            ApiKey::LEADER_AND_ISR => compare::<LeaderAndIsrRequest>,
            ApiKey::STOP_REPLICA => compare::<StopReplicaRequest>,
            ApiKey::UPDATE_METADATA => compare::<UpdateMetadataRequest>,
            ApiKey::CONTROLLED_SHUTDOWN => compare::<ControlledShutdownRequest>,
            other => panic!("key {other}"),
        };
        compare(header.api_version, &request, &response);
        compared[header.api_key as usize] += 1;
    }
    assert!(compared[4..].iter().all(|count| *count >= 2), "{compared:?}");
}

#[test]
fn controlled_shutdown_v0_header_has_no_client_id() {
    let mut frame = BytesMut::new();
    RequestHeader::put(ApiKey::CONTROLLED_SHUTDOWN, 0, 7, Some("1"), &mut frame);
    assert_eq!(frame.len(), 8);
    let header = RequestHeader::parse(&frame).unwrap();
    assert_eq!((header.body_start, header.client_id), (8, None));
}
