//! What `dev` finds in requests and responses, and how it refuses them.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::future::poll_fn;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use minikafka_broker::injection::{self, Partitions, Subject};
use minikafka_broker::{BrokerService, ConnectionState};
use net::{ConnectionInfo, ConnectionSetup, Outbox, RequestOutcome, Service};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::*;
use protocol::old_versions::{Translation, advertised, is_old};
use protocol::request::{HeaderView, RequestHeader, parse_response_header};
use protocol::versions::{ApiKey, Listener, is_flexible};
use protocol::{Decodable, ErrorCode, Principal, Request, guard};

use crate::support::{self, TestBroker, topic_name};

/// No handler gives this error, and no old version translates it.
const CODE: ErrorCode = ErrorCode::REASSIGNMENT_IN_PROGRESS;

/// A connection without a socket.
struct Dev {
    broker: Arc<BrokerService>,
    connection: ConnectionState,
}

impl Dev {
    fn of(broker: Arc<BrokerService>) -> Self {
        let (peer, principal) = (([127, 0, 0, 1], 1).into(), Arc::new(Principal::user("test")));
        let handshake = net::tcp::Handshake::Plain;
        let info = ConnectionInfo { listener: "PLAINTEXT".into(), peer, local: peer, handshake, principal };
        Self { connection: broker.open(&info), broker }
    }

    /// The response with its size field, and its first error. `None` if the connection is closed.
    async fn exchange(
        &mut self,
        frame: &mut [u8],
        refusal: Option<(ErrorCode, Option<Partitions<'_>>)>,
    ) -> Option<(Vec<u8>, ErrorCode)> {
        let mut out = Outbox::new();
        let (outcome, mut error) = injection::with_first_error(|| match refusal {
            Some((code, only)) => self.broker.inject_error(&mut self.connection, frame, &mut out, code, only),
            None => self.broker.call(&mut self.connection, frame, &mut out),
        });
        match outcome {
            RequestOutcome::Responded => {}
            RequestOutcome::Pending(mut response) | RequestOutcome::Exclusive(mut response) => {
                let poll = poll_fn(|cx| {
                    let polled;
                    (polled, error) = injection::with_first_error(|| response.as_mut().poll(cx));
                    polled
                });
                out = poll.await?;
            }
            RequestOutcome::Close(reason) => {
                eprintln!("closed: {reason}");
                return None;
            }
            _ => panic!("no response"),
        }
        Some((out.buffer().clone(), error))
    }

    /// With `fails`, the partition with that index is refused.
    async fn call<R: Request>(&mut self, version: i16, request: &R, fails: Option<i32>) -> R::Response {
        let only = |topic: &str, index| topic == "t" && Some(index) == fails;
        let refusal = fails.map(|_| (CODE, Some(&only as Partitions<'_>)));
        let (response, error) = self.exchange(&mut frame(version, request), refusal).await.unwrap();
        assert_eq!(error, fails.map_or(ErrorCode::NONE, |_| CODE));
        R::Response::decode(&mut body(R::KEY, version, &response), version).unwrap()
    }

    fn subjects(&self, frame: &[u8]) -> Vec<String> {
        let mut found = Vec::new();
        self.broker.subjects(frame, &mut |subject| {
            found.push(match subject {
                Subject::Topic(name) => name.to_owned(),
                Subject::Partition(name, index) => format!("{name}-{index}"),
                Subject::Group(id) => format!("group {id}"),
                Subject::Offset(_) | Subject::Transaction(_) | Subject::Member(_) => return,
            });
        });
        found.sort();
        found.dedup();
        found
    }
}

fn frame<R: Request>(version: i16, request: &R) -> BytesMut {
    let mut frame = BytesMut::new();
    RequestHeader::put(R::KEY, version, 7, None, &mut frame);
    request.encode(&mut frame, version).unwrap();
    frame
}

fn body(key: i16, version: i16, response: &[u8]) -> Bytes {
    let (correlation_id, start) = parse_response_header(key, version, &response[4..]).unwrap();
    assert_eq!(correlation_id, 7);
    Bytes::copy_from_slice(&response[4 + start..])
}

/// A request with one element in each list and one byte in each string. All other bytes are 0, and some follow its end.
///
/// A byte is a length if a change of it makes the request a little longer for the guard. So this needs no table.
fn request_with_one_of_each(listener: Listener, key: i16, version: i16) -> Vec<u8> {
    let mut frame = BytesMut::new();
    RequestHeader::put(key, version, 7, None, &mut frame);
    let (start, mut frame) = (frame.len(), frame.to_vec());
    match (key, version) {
        // These are not translated. They lack the transactional id, or have one more field at the end.
        (ApiKey::PRODUCE, ..3) => frame.extend(&request_with_one_of_each(listener, key, 3)[start + 3..]),
        (ApiKey::LIST_OFFSETS, 0) => frame.extend(&request_with_one_of_each(listener, key, 1)[start..]),
        _ => {
            let check = |frame: &[u8]| {
                let translated =
                    is_old(listener, key, version).then(|| Translation::of_request(frame, &|_| None));
                let translated = translated.transpose().ok()?;
                let frame = translated.as_ref().map_or(frame, |(_, frame)| frame);
                guard::check(key, HeaderView::parse(frame).ok()?.api_version, &frame[start..]).ok()
            };
            frame.resize(start + 400, 0);
            let mut before = check(&frame).unwrap();
            // A compact length counts from 1. Before a struct that may be null, 1 says that it is there.
            let values: &[u8] = if is_flexible(key, version) { &[2, 1] } else { &[1] };
            for (at, value) in
                (start..start + 300).flat_map(|at| values.iter().map(move |value| (at, *value)))
            {
                let old = std::mem::replace(&mut frame[at], value);
                // Tagged fields would take much memory.
                let is_length = |now: &guard::Checked| {
                    now.body_len > before.body_len
                        && now.body_len < before.body_len + 100
                        && now.decoded_bytes < before.decoded_bytes + 500
                };
                match check(&frame).filter(is_length) {
                    Some(now) => before = now,
                    None => frame[at] = old,
                }
            }
        }
    }
    if key == ApiKey::PRODUCE {
        // The acks, behind the transactional id.
        frame[start + [1, 4, 3][usize::from(version >= 3) + usize::from(version >= 9)]] = 1;
    }
    frame
}

macro_rules! printers {
    ($($key:ident => $request:ident,)+) => {
        /// The fields of a response as text. `None` if it cannot be decoded to its end.
        fn print(key: i16, version: i16, body: Bytes) -> Option<String> {
            let is_whole = guard::check_response(key, version, &body).ok()?.body_len == body.len();
            let text = match key {
                $(ApiKey::$key => {
                    format!("{:?}", guard::decode_response::<$request>(version, body).ok()?)
                })+
                _ => return None,
            };
            is_whole.then_some(text)
        }
    };
}

protocol::each_request!(printers);

/// Refuses each version of each API that a broker offers.
pub(crate) async fn refuse_everything(broker: Arc<BrokerService>, listener: Listener) {
    let (mut dev, mut wrong) = (Dev::of(broker), Vec::new());
    for (key, name) in injection::apis() {
        for version in advertised(listener, key).into_iter().flatten() {
            let mut frame = request_with_one_of_each(listener, key, version);
            let Some((response, error)) = dev.exchange(&mut frame, Some((CODE, None))).await else {
                wrong.push(format!("{name} v{version} closes the connection"));
                continue;
            };
            let body = body(key, version, &response);
            let is_shown = match is_old(listener, key, version) {
                // The codec lacks these versions.
                true => body.windows(2).any(|bytes| bytes == CODE.code().to_be_bytes()),
                false => print(key, version, body)
                    .is_some_and(|text| text.contains(&format!("error_code: {}", CODE.code()))),
            };
            if !is_shown || error != CODE {
                wrong.push(format!("{name} v{version} has {error}: {response:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_can_be_injected_into_every_version_of_every_api() {
    let broker = TestBroker::start().await;
    refuse_everything(broker.service(), Listener::Broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_and_groups_are_extracted_from_every_request_version() {
    let broker = TestBroker::start().await;
    let dev = Dev::of(broker.service());
    for (key, versions, wanted) in [
        (ApiKey::PRODUCE, 0..=12, &["\0-0"][..]),
        (ApiKey::FETCH, 0..=12, &["\0-0"]),
        (ApiKey::LIST_OFFSETS, 0..=10, &["\0-0"]),
        (ApiKey::METADATA, 0..=13, &["\0"]),
        (ApiKey::CREATE_TOPICS, 0..=7, &["\0"]),
        (ApiKey::OFFSET_COMMIT, 0..=9, &["\0-0", "group \0"]),
        (ApiKey::OFFSET_FETCH, 0..=9, &["\0-0", "group \0"]),
        (ApiKey::FIND_COORDINATOR, 0..=6, &["group \0"]),
    ] {
        for version in versions {
            let frame = request_with_one_of_each(Listener::Broker, key, version);
            assert_eq!(dev.subjects(&frame), wanted, "key {key} version {version}");
            for len in 0..80 {
                assert!(dev.subjects(&frame[..len]).iter().all(|found| wanted.contains(&found.as_str())));
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn injected_error_for_one_partition_does_not_affect_the_other() {
    let broker = TestBroker::start().await;
    broker.create_topic("t", 2).await;
    let mut dev = Dev::of(broker.service());
    for version in [3, 13] {
        let mut request = support::produce(version, &broker, "t", 1, support::batch(1, &[b"a"]));
        let partitions = &mut request.topic_data[0].partition_data;
        partitions.push(partitions[0].clone().with_index(1));
        assert_eq!(dev.subjects(&frame(version, &request)), ["t-0", "t-1"]);
        let response = dev.call(version, &request, Some(1)).await;
        let codes: Vec<_> = response.responses[0].partition_responses.iter().map(|p| p.error_code).collect();
        assert_eq!(codes, [0, CODE.code()]);
        let mut unanswered = frame(version, &request.with_acks(0));
        assert_eq!(dev.exchange(&mut unanswered, Some((CODE, None))).await, None);
    }
    let latest = |index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(-1);
    let topic =
        ListOffsetsTopic::default().with_name(topic_name("t")).with_partitions(vec![latest(0), latest(1)]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    let failed = CODE.code();
    for (fails, wanted) in [(None, [(0, 0, 2), (1, 0, 0)]), (Some(1), [(0, 0, 2), (1, failed, -1)])] {
        let partitions = dev.call(7, &request, fails).await.topics.remove(0).partitions;
        let found: Vec<_> = partitions.iter().map(|p| (p.partition_index, p.error_code, p.offset)).collect();
        assert_eq!(found, wanted);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn injected_errors_reach_the_idle_partitions_of_a_fetch_session() {
    let broker = TestBroker::start().await;
    broker.create_topic("t", 2).await;
    let mut dev = Dev::of(broker.service());
    for version in [7, 12, 13, 18] {
        let mut first = support::fetch(version, &broker, "t", 0).with_session_epoch(0).with_max_wait_ms(0);
        let partitions = &mut first.topics[0].partitions;
        partitions.push(partitions[0].clone().with_partition(1));
        assert_eq!(dev.subjects(&frame(version, &first)), ["t-0", "t-1"]);
        let id = dev.call(version, &first, None).await.session_id;
        let next =
            |epoch| first.clone().with_topics(Vec::new()).with_session_id(id).with_session_epoch(epoch);
        assert_eq!(dev.subjects(&frame(version, &next(1))), ["t-0", "t-1"]);
        // The first response without the error has the partition again.
        let steps = [(None, None), (Some(1), Some((1, CODE.code()))), (None, Some((1, 0))), (None, None)];
        for (epoch, (fails, wanted)) in (1..).zip(steps) {
            let request = next(epoch).with_max_wait_ms(fails.map_or(0, |_| 600_000));
            let response = dev.call(version, &request, fails).await;
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            let found: Vec<_> = partitions.map(|p| (p.partition_index, p.error_code)).collect();
            assert_eq!((found, response.session_id), (Vec::from_iter(wanted), id));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fault_injection_can_override_throttle_time_and_api_versions() {
    let broker = TestBroker::start().await;
    let mut dev = Dev::of(broker.service());
    for (version, has_field) in [(2, false), (3, true), (12, true)] {
        let (mut response, _) =
            dev.exchange(&mut frame(version, &MetadataRequest::default()), None).await.unwrap();
        assert_eq!(injection::set_throttle(ApiKey::METADATA, version, &mut response, 250), has_field);
        let response = MetadataResponse::decode(&mut body(ApiKey::METADATA, version, &response), version);
        assert_eq!(response.unwrap().throttle_time_ms, if has_field { 250 } else { 0 });
    }
    dev.connection.offer_apis_of("2.8".parse().ok());
    let apis = dev.call(2, &ApiVersionsRequest::default(), None).await.api_keys;
    let highest = |key| apis.iter().find(|api| api.api_key == key).map(|api| api.max_version);
    let keys = [ApiKey::PRODUCE, ApiKey::FETCH, ApiKey::CONSUMER_GROUP_HEARTBEAT];
    assert_eq!(keys.map(highest), [Some(9), Some(12), None]);
}
