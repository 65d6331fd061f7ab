//! The request versions that Apache Kafka 3.9 serves and Kafka 4 does not. The codec lacks them, so their bytes are written
//! here. The expected responses are those of Apache Kafka 3.9.2.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use bytes::Bytes;
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::in_both_modes;
use minikafka_tests::node::process::data_kib;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;
use protocol::batch::message_set::to_messages;
use protocol::batch::{BatchBuilder, batches, verify_crc};
use protocol::compress::Codec;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use protocol::messages::{
    AddPartitionsToTxnRequest, AlterClientQuotasRequest, EndTxnRequest, InitProducerIdRequest,
    TransactionalId,
};
use protocol::versions::ApiKey;

in_both_modes!(
    request_versions_that_kafka_4_removed_are_served,
    message_formats_0_and_1_are_converted_on_produce_and_fetch,
    a_down_converted_fetch_skips_transaction_markers
);

/// The bytes of fields: integers and strings.
macro_rules! fields {
    ($($field:expr),* $(,)?) => { [$(Field::bytes($field)),*].concat() };
}

trait Field {
    fn bytes(self) -> Vec<u8>;
}

macro_rules! integers {
    ($($integer:ty),+) => { $(impl Field for $integer {
        fn bytes(self) -> Vec<u8> {
            self.to_be_bytes().to_vec()
        }
    })+ };
}
integers!(i8, i16, i32, i64);

impl Field for &str {
    fn bytes(self) -> Vec<u8> {
        [&(self.len() as i16).to_be_bytes(), self.as_bytes()].concat()
    }
}

impl Field for Vec<u8> {
    fn bytes(self) -> Vec<u8> {
        self
    }
}

/// The lists up to partition 0 of the topic `t`. Requests and responses have them alike.
fn t0() -> Vec<u8> {
    fields![1, "t", 1, 0]
}

fn call(wire: &mut Wire, key: i16, version: i16, body: Vec<u8>) -> Vec<u8> {
    let response = wire.exchange(&fields![key, version, 7, "old", body]).expect("a response");
    assert_eq!(response[..4], fields![7]);
    response[4..].to_vec()
}

/// A broker with the topic `t`, which version 0 of CreateTopics has made.
fn start(mode: Mode) -> (Cluster, Wire) {
    let small = [
        ("offsets.topic.num.partitions", "1"),
        ("offsets.topic.replication.factor", "1"),
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
    ];
    let cluster = Cluster::start(Target::Ours, &[Role::Combined], mode, &small);
    let mut wire = cluster.wire(1);
    let create = fields![1, "t", 1, 1i16, 0, 1, "retention.ms", "-1", 30_000];
    assert_eq!(call(&mut wire, ApiKey::CREATE_TOPICS, 0, create), fields![1, "t", 0i16]);
    (cluster, wire)
}

fn request_versions_that_kafka_4_removed_are_served(mode: Mode) {
    let (cluster, mut wire) = start(mode);
    assert_eq!(wire.produce("t", 0, batch(&["a", "b"])).expect("a response"), (ErrorCode::NONE, 0));
    let mut ask = |key, version, body| call(&mut wire, key, version, body);
    let validate = fields![1, "u", 1, 1i16, 0, 0, 30_000, 1i8];
    assert_eq!(ask(ApiKey::CREATE_TOPICS, 1, validate)[..9], fields![1, "u", 0i16]);
    assert_eq!(ask(ApiKey::DELETE_TOPICS, 0, fields![1, "u", 30_000]), fields![1, "u", 3i16]);

    let soon = i64::MAX;
    for (time, most, offsets) in [
        (-1, 1, fields![1, 2i64]),
        (-1, 9, fields![2, 2i64, 0i64]),
        (-2, 9, fields![1, 0i64]),
        (soon, 1, fields![1, 2i64]),
        (1000, 9, fields![0]),
    ] {
        assert_eq!(ask(ApiKey::LIST_OFFSETS, 0, fields![-1, t0(), time, most]), fields![t0(), 0i16, offsets]);
    }
    let epoch = ask(ApiKey::OFFSET_FOR_LEADER_EPOCH, 0, fields![t0(), 0]);
    assert_eq!(epoch, fields![1, "t", 1, 0i16, 0, 2i64]);
    for (key, value, is_default) in [("retention.ms", "-1", 0i8), ("preallocate", "false", 1)] {
        let described = ask(ApiKey::DESCRIBE_CONFIGS, 0, fields![1, 2i8, "t", 1, key]);
        assert!(
            described.ends_with(&fields![2i8, "t", 1, key, value, 0i8, is_default, 0i8]),
            "{described:?}"
        );
    }

    wait_for("the coordinator takes a commit", || {
        ask(ApiKey::FIND_COORDINATOR, 0, fields!["g"]);
        ask(ApiKey::OFFSET_COMMIT, 1, fields!["g", -1, "", t0(), 1i64, -1i64, "note"]) == fields![t0(), 0i16]
    });
    let [missing, bad_group, code] = if cluster.has_zookeeper() { [3i16, 24, 0] } else { [35; 3] };
    assert_eq!(ask(ApiKey::OFFSET_FETCH, 0, fields!["g", t0()]), fields![t0(), -1i64, "", missing]);
    assert_eq!(ask(ApiKey::OFFSET_COMMIT, 0, fields!["../g", t0(), 2i64, ""]), fields![t0(), bad_group]);
    for offset in [2i64, 3] {
        assert_eq!(ask(ApiKey::OFFSET_COMMIT, 0, fields!["g", t0(), offset, ""]), fields![t0(), code]);
        let offset = if code == 0 { offset } else { -1 };
        assert_eq!(ask(ApiKey::OFFSET_FETCH, 0, fields!["g", t0()]), fields![t0(), offset, "", code]);
    }
    assert_eq!(ask(ApiKey::OFFSET_FETCH, 1, fields!["g", t0()]), fields![t0(), 1i64, "note", 0i16]);
    assert!(wire.exchange(&fields![ApiKey::CREATE_TOPICS, 0i16, 7, "old", i32::MAX]).is_err());
}

/// The error, and the format, codec and offset of each record.
fn fetch(wire: &mut Wire, version: i16, offset: i64, max_bytes: i32) -> (i16, Vec<(i8, Codec, i64)>) {
    let limit = if version >= 3 { fields![max_bytes] } else { Vec::new() };
    let response = call(wire, ApiKey::FETCH, version, fields![-1, 50, 1, limit, t0(), offset, max_bytes]);
    let partition =
        response[if version >= 1 { 4 } else { 0 }..].strip_prefix(&t0()[..]).expect("one partition");
    let (mut records, mut scratch) = (Vec::new(), Vec::new());
    for message in batches(&partition[14..]).map(|message| message.expect("a message")) {
        verify_crc(message.bytes).expect("the right checksum");
        let header = message.header().expect("a header");
        for record in message.open_records(1 << 20, &mut scratch).expect("records") {
            let record = record.expect("a record");
            assert_eq!(record.value, Some(&b"value"[..]));
            let offset = header.base_offset + i64::from(record.offset_delta);
            records.push((header.magic, header.codec().expect("a codec"), offset));
        }
    }
    (i16::from_be_bytes([partition[0], partition[1]]), records)
}

fn two_records(mut builder: BatchBuilder) -> Bytes {
    builder.push_pair(1000, None, Some(b"value")).push_pair(2000, None, Some(b"value"));
    builder.build().freeze()
}

fn message_formats_0_and_1_are_converted_on_produce_and_fetch(mode: Mode) {
    let (_cluster, mut wire) = start(mode);
    let mut codecs = Vec::new();
    for version in 0..=2 {
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4] {
            let batch = two_records(BatchBuilder::new(0).codec(codec, None));
            let set = to_messages(&batch, i8::from(version == 2), 0, 0).expect("messages").bytes.to_vec();
            let response = call(
                &mut wire,
                ApiKey::PRODUCE,
                version,
                fields![-1i16, 30_000, t0(), set.len() as i32, set],
            );
            let rest = [Vec::new(), fields![0], fields![-1i64, 0]][version as usize].clone();
            assert_eq!(response, fields![t0(), 0i16, codecs.len() as i64, rest]);
            codecs.extend([codec; 2]);
        }
    }
    let (_, _, stored) = wire.fetch("t", 0, 0, 1 << 20).expect("a response");
    assert!(batches(&stored).all(|batch| batch.is_ok_and(|batch| batch.magic() == 2)));
    let zstd = two_records(BatchBuilder::new(0).codec(Codec::Zstd, None));
    assert_eq!(wire.produce("t", 0, zstd).expect("a response"), (ErrorCode::NONE, 24));
    for version in 0..=3 {
        let magic = i8::from(version >= 2);
        let all: Vec<_> = codecs.iter().zip(0..).map(|(codec, offset)| (magic, *codec, offset)).collect();
        assert_eq!(fetch(&mut wire, version, 3, 1 << 20), (0, all[3..].to_vec()));
        assert_eq!(fetch(&mut wire, version, 0, 1), (0, all[..2].to_vec()), "at least one batch");
        assert_eq!(fetch(&mut wire, version, 24, 1 << 20).0, ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.code());
        assert_eq!(fetch(&mut wire, version, 99, 1 << 20).0, ErrorCode::OFFSET_OUT_OF_RANGE.code());
    }
}

fn a_down_converted_fetch_skips_transaction_markers(mode: Mode) {
    let (_cluster, mut wire) = start(mode);
    let id = TransactionalId(minikafka_tests::cluster::text("x"));
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(id.clone()))
        .with_transaction_timeout_ms(60_000);
    let mut producer = Default::default();
    wait_for("a producer id", || {
        call(&mut wire, ApiKey::FIND_COORDINATOR, 1, fields!["x", 1i8]);
        let response = wire.call(0, &init).expect("a response");
        producer = (response.producer_id, response.producer_epoch);
        response.error_code == 0
    });
    let topic = AddPartitionsToTxnTopic::default()
        .with_name(minikafka_tests::wire::name("t"))
        .with_partitions(vec![0]);
    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(id.clone())
        .with_v3_and_below_producer_id(producer.0)
        .with_v3_and_below_producer_epoch(producer.1)
        .with_v3_and_below_topics(vec![topic]);
    wire.call(0, &add).expect("a response");
    let end = EndTxnRequest::default()
        .with_transactional_id(id)
        .with_producer_id(producer.0)
        .with_producer_epoch(producer.1);
    assert_eq!(wire.call(0, &end).expect("a response").error_code, 0);
    wait_for("the marker", || wire.fetch("t", 0, 0, 1).expect("a response").1 == 1);

    let began = Instant::now();
    assert_eq!(fetch(&mut wire, 2, 0, 1), (0, Vec::new()));
    assert!(began.elapsed() >= Duration::from_millis(50), "a marker is no reason to respond");
    assert_eq!(wire.produce("t", 0, two_records(BatchBuilder::new(0))).expect("a response").1, 1);
    assert_eq!(fetch(&mut wire, 2, 0, 1), (0, vec![(1, Codec::None, 1), (1, Codec::None, 2)]));
}

/// A node with the topic `t`.
fn node(partitions: i32, extra: &[(&str, &str)]) -> (Node, Wire) {
    let node = Node::fresh(Target::Ours, extra);
    let mut wire = Wire::connect(&node.bootstrap()).expect("a connection");
    assert_eq!(wire.create_topic("t", partitions).expect("a response"), ErrorCode::NONE);
    (node, wire)
}

/// Sends a request on a new connection, and does not read the response.
fn send(node: &Node, key: i16, version: i16, body: Vec<u8>) -> TcpStream {
    let (mut stream, frame) =
        (TcpStream::connect(node.bootstrap()).expect("a connection"), fields![key, version, 7, "old", body]);
    stream.write_all(&fields![frame.len() as i32, frame]).expect("a request");
    stream
}

/// A batch that is compressed to a thousandth.
fn dense(bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(0).codec(Codec::Gzip, None);
    builder.push_pair(1000, None, Some(&vec![0; bytes]));
    builder.build().freeze()
}

/// The index of a partition and its records, as version 2 of Produce has them.
fn produced(partition: i32, batch: &[u8]) -> Vec<u8> {
    let set = to_messages(batch, 1, 0, 0).expect("messages").bytes.to_vec();
    fields![partition, set.len() as i32, set]
}

#[test]
fn fetch_v4_can_read_a_zstd_topic_and_v3_cannot() {
    let (_node, mut wire) = node(1, &[("compression.type", "zstd")]);
    wire.produce("t", 0, batch(&["a"])).expect("a response");
    let response = call(&mut wire, ApiKey::FETCH, 4, fields![-1, 0, 1, 1000, 0i8, t0(), 0i64, 1000]);
    assert!(response.starts_with(&fields![0, t0(), 0i16, 1i64]), "{response:?}");
    assert_eq!(fetch(&mut wire, 3, 0, 1000).0, ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.code());
}

#[test]
fn fetch_v0_does_not_starve_a_partition_with_a_large_batch() {
    let (_node, mut wire) = node(2, &[]);
    wire.produce("t", 0, batch(&["small"])).expect("a response");
    wire.produce("t", 1, batch(&[[b'x'; 5000]])).expect("a response");
    let mut responses = (0..50).map(|_| {
        call(&mut wire, ApiKey::FETCH, 0, fields![-1, 0, 1, 1, "t", 2, 0, 0i64, 1000, 1, 0i64, 1000])
    });
    let response = responses.find(|response| response.ends_with(&[b'x'; 5000])).expect("the large batch");
    assert!(response.starts_with(&fields![1, "t", 2, 0, 0i16, 1i64, 31]), "the order of the request");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn unread_down_converted_responses_stay_within_the_memory_limit() {
    let budget = [("queued.max.request.bytes", "33554432"), ("socket.request.max.bytes", "2000000")];
    let (node, mut wire) = node(1, &budget);
    for _ in 0..8 {
        wire.produce("t", 0, batch(&[vec![b'x'; 1_000_000]])).expect("a response");
    }
    let before = data_kib(node.pid());
    // They all wait, and then want their 8 MB at the same time.
    let body = fields![-1, 500, i32::MAX, t0(), 0i64, i32::MAX];
    let streams: Vec<_> = (0..60).map(|_| send(&node, ApiKey::FETCH, 2, body.clone())).collect();
    for stream in &streams {
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
        // The node may have closed it.
        let _ = stream.peek(&mut [0]);
        let grown = data_kib(node.pid()).saturating_sub(before) / 1024;
        assert!(grown < 120, "{grown} MiB");
    }
}

#[test]
fn large_format_conversions_do_not_block_small_ones() {
    let (node, mut wire) = node(9, &[]);
    let (heavy, rounds) = (produced(0, &dense(15_000_000)), 200);
    let _streams = [1, 2, 3, 4, 5, 6, 7, 8].map(|partition: i32| {
        let first = produced(partition, &batch(&["begun"]));
        let rest = fields![partition, heavy[4..].to_vec()].repeat(rounds as usize);
        send(&node, ApiKey::PRODUCE, 2, fields![1i16, 30_000, 1, "t", rounds + 1, first, rest])
    });
    let end = |wire: &mut Wire, partition| wire.fetch("t", partition, 0, 1).expect("a response").1;
    wait_for("all places are taken", || (1..9).all(|partition| end(&mut wire, partition) > 0));
    let light = produced(0, &two_records(BatchBuilder::new(0).codec(Codec::Gzip, None)));
    let response = call(&mut wire, ApiKey::PRODUCE, 2, fields![-1i16, 30_000, 1, "t", 1, light]);
    assert_eq!(response, fields![t0(), 0i16, 0i64, -1i64, 0]);
    assert_eq!(fetch(&mut wire, 2, 0, 1000), (0, vec![(1, Codec::Gzip, 0), (1, Codec::Gzip, 1)]));
    assert!((1..9).all(|partition| end(&mut wire, partition) < rounds.into()), "no place was freed");
}

#[test]
fn an_oversized_message_in_an_old_format_is_rejected_before_decompression() {
    let (_node, mut wire) = node(1, &[("message.max.bytes", "100")]);
    let mut records = produced(0, &dense(200_000));
    // To unpack it, the broker would first check it.
    *records.last_mut().expect("a message") ^= 1;
    let response = call(&mut wire, ApiKey::PRODUCE, 2, fields![1i16, 30_000, 1, "t", 1, records]);
    assert!(response.starts_with(&fields![t0(), ErrorCode::MESSAGE_TOO_LARGE.code()]), "{response:?}");
}

#[test]
fn quotas_throttle_a_consumer_that_uses_fetch_v0() {
    // A quota allows ten seconds of its rate at once: 10 bytes, or 5 ms.
    for (key, value, unpacked) in
        [("consumer_byte_rate", 1.0, 1000), ("request_percentage", 0.05, 15_000_000)]
    {
        let (_node, mut wire) = node(1, &[]);
        wire.produce("t", 0, dense(unpacked)).expect("a response");
        let text = minikafka_tests::cluster::text;
        let entity =
            EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text("old")));
        let op = OpData::default().with_key(text(key)).with_value(value);
        let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![op]);
        wire.call(1, &AlterClientQuotasRequest::default().with_entries(vec![entry])).expect("a response");
        let is_held_back = (0..3).any(|_| {
            call(&mut wire, ApiKey::FETCH, 0, fields![-1, 0, 1, t0(), 0i64, 1000]);
            let request = minikafka_tests::wire::produce_request("t", 0, batch(&["a"]));
            let sent = wire.send(3, &request).expect("a request");
            let is_answered = wire.is_answered(Duration::from_millis(300)).expect("a connection");
            is_answered
                .then(|| wire.receive::<protocol::messages::ProduceRequest>(3, sent).expect("a response"))
                .is_none()
        });
        assert!(is_held_back, "{key}");
    }
}
