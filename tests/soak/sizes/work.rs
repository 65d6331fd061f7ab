//! The kinds of work whose size is raised. They use raw requests, so that no client hides an error by retrying.

use std::time::{Duration, Instant};

use bytes::Bytes;
use minikafka_tests::cluster::{create_assigned, text};
use minikafka_tests::dev::Dev;
use minikafka_tests::schema_registry::call;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::compress::Codec;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use protocol::messages::{ApiVersionsRequest, GroupId, JoinGroupRequest, SyncGroupRequest};
use serde_json::json;

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// One row of the table.
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    pub(crate) brokers: usize,
    pub(crate) sizes: &'static [usize],
    /// Returns the connections that must stay open while the process is checked.
    pub(crate) work: fn(&Dev, usize) -> Outcome<Vec<Wire>>,
}

const RECORD_MB: &[usize] = &[10, 25, 40, 50, 75, 90, 104];
const EXPANDED_MB: &[usize] = &[10, 20, 40, 60, 100, 160, 250];

pub(crate) const KINDS: &[Kind] = &[
    Kind { name: "One record, MB", brokers: 1, sizes: RECORD_MB, work: record },
    Kind { name: "One record with three replicas, MB", brokers: 3, sizes: RECORD_MB, work: record },
    Kind { name: "Compacted gzip batch, MB expanded", brokers: 1, sizes: EXPANDED_MB, work: compacted },
    Kind { name: "Recompressed gzip batch, MB expanded", brokers: 1, sizes: EXPANDED_MB, work: recompressed },
    Kind {
        name: "Idle connections",
        brokers: 1,
        sizes: &[1000, 3000, 6000, 9000, 12_000, 15_000],
        work: connections,
    },
    Kind { name: "Partitions", brokers: 1, sizes: &[2000, 5000, 10_000, 20_000, 40_000], work: partitions },
    Kind {
        name: "Groups with one member",
        brokers: 1,
        sizes: &[500, 1000, 2000, 4000, 8000, 16_000, 32_000],
        work: groups,
    },
    Kind {
        name: "Protobuf schema, KB",
        brokers: 1,
        sizes: &[100, 200, 300, 400, 600, 800, 950],
        work: schema,
    },
];

pub(crate) const SETTINGS: &[&str] =
    &["--override=message.max.bytes=104857600", "--override=log.cleaner.backoff.ms=100"];

const MB: usize = 1_000_000;
const TOPIC: &str = "work";
const TOPIC_RESOURCE: i8 = 2;
const TIMEOUT: Duration = Duration::from_secs(40);

/// Checks that a new client can create a topic and write to it.
pub(crate) fn still_serves(dev: &Dev) -> Outcome {
    let mut wire = connect(dev)?;
    succeeded(create_assigned(&mut wire, "afterwards", &[&[1]])?)?;
    succeeded(wire.produce("afterwards", 0, batch(&["alive"]))?.0)
}

/// Writes a record to all brokers, and reads it back.
fn record(dev: &Dev, mb: usize) -> Outcome<Vec<Wire>> {
    let replicas: Vec<usize> = (1..=dev.bootstrap().split(',').count()).collect();
    let mut wire = topic(dev, &replicas, &[("min.insync.replicas", &replicas.len().to_string())])?;

    let sent = batch(&[vec![1; mb * MB]]);
    succeeded(wire.produce(TOPIC, 0, sent.clone())?.0)?;
    let (error, _, read) = wire.fetch(TOPIC, 0, 0, 1)?;
    succeeded(error)?;
    if read.len() == sent.len() { Ok(vec![wire]) } else { Err("the record cannot be read".into()) }
}

/// Writes a large batch, and waits until compaction has removed its first record.
fn compacted(dev: &Dev, mb: usize) -> Outcome<Vec<Wire>> {
    let configs = [("cleanup.policy", "compact"), ("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")];
    let mut wire = topic(dev, &[1], &configs)?;
    succeeded(wire.produce(TOPIC, 0, expanding_batch(mb))?.0)?;

    let began = Instant::now();
    for second in 1.. {
        // The timestamp rolls the segment.
        let mut newer = BatchBuilder::new(0);
        newer.push_pair(second * 1000, Some(b"replaced"), Some(b"new"));
        succeeded(wire.produce(TOPIC, 0, newer.build().freeze())?.0)?;

        let first = protocol::batch::BatchHeader::parse(&wire.fetch(TOPIC, 0, 0, 1)?.2)?;
        if (first.base_offset, first.records_count) == (0, 1) {
            break;
        }
        if began.elapsed() > TIMEOUT {
            return Err("the batch is not compacted".into());
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(vec![wire])
}

fn recompressed(dev: &Dev, mb: usize) -> Outcome<Vec<Wire>> {
    let mut wire = topic(dev, &[1], &[("compression.type", "lz4")])?;
    succeeded(wire.produce(TOPIC, 0, expanding_batch(mb))?.0)?;
    Ok(vec![wire])
}

/// Each client gets one response, and then stays connected unless the broker closes the connection.
fn connections(dev: &Dev, count: usize) -> Outcome<Vec<Wire>> {
    let served = |_| {
        let mut wire = connect(dev)?;
        succeeded(ErrorCode(wire.call(0, &ApiVersionsRequest::default())?.error_code))?;
        Ok(wire)
    };
    (0..count).map(served).collect()
}

/// Creates the partitions, and writes to each.
fn partitions(dev: &Dev, count: usize) -> Outcome<Vec<Wire>> {
    const PER_TOPIC: i32 = 1000;

    let mut wire = connect(dev)?;
    for number in 0..count / PER_TOPIC as usize {
        let name = format!("{TOPIC}-{number}");
        succeeded(wire.create_topic(&name, PER_TOPIC)?)?;
        for partition in 0..PER_TOPIC {
            succeeded(wire.produce(&name, partition, batch(&["x"]))?.0)?;
        }
    }
    Ok(vec![wire])
}

/// Each member has a subscription and an assignment of 500 bytes.
fn groups(dev: &Dev, count: usize) -> Outcome<Vec<Wire>> {
    let mut wires = (0..10).map(|_| connect(dev)).collect::<Outcome<Vec<_>>>()?;
    wires[0].create_by_metadata("__consumer_offsets");

    let bytes = Bytes::from(vec![0; 500]);
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(bytes.clone());
    for number in 0..count {
        let (wire, group) = (&mut wires[number % 10], GroupId(text(&format!("group-{number}"))));
        let join = JoinGroupRequest::default()
            .with_group_id(group.clone())
            .with_session_timeout_ms(600_000)
            .with_rebalance_timeout_ms(600_000)
            .with_protocol_type(text("sizes"))
            .with_protocols(vec![protocol.clone()]);
        let joined = wire.call(3, &join)?;
        succeeded(ErrorCode(joined.error_code))?;

        let assignment = SyncGroupRequestAssignment::default()
            .with_member_id(joined.member_id.clone())
            .with_assignment(bytes.clone());
        let sync = SyncGroupRequest::default()
            .with_group_id(group)
            .with_generation_id(joined.generation_id)
            .with_member_id(joined.member_id)
            .with_assignments(vec![assignment]);
        succeeded(ErrorCode(wire.call(2, &sync)?.error_code))?;
    }
    Ok(wires)
}

/// Registers a generated file, and then a compatible second version of it.
fn schema(dev: &Dev, kb: usize) -> Outcome<Vec<Wire>> {
    let fields: String = (1..=20).map(|n| format!("  string field_{n} = {n};\n")).collect();
    let message = |number: usize| format!("message Table{number} {{\n{fields}}}\n");

    let mut file = "syntax = \"proto3\";\n".to_owned();
    file.extend((1..=kb * 1000 / message(1000).len()).map(message));
    for version in [file.clone(), file + &message(0)] {
        let body = json!({"schemaType": "PROTOBUF", "schema": version});
        match call(dev.schema_registry_url(), "POST /subjects/large/versions", &body) {
            Some((200, _)) => {}
            other => return Err(format!("the registry responds with {other:?}").into()),
        }
    }
    Ok(Vec::new())
}

/// A gzip batch with a small record, and with a large one that shrinks to about a twentieth.
fn expanding_batch(mb: usize) -> Bytes {
    let (mut value, mut random) = (vec![0; mb * MB], 1_u64);
    for block in value.as_chunks_mut::<4000>().0 {
        for word in block[..160].as_chunks_mut::<4>().0 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            word.copy_from_slice(&random.to_be_bytes()[..4]);
        }
    }

    let mut builder = BatchBuilder::new(0).codec(Codec::Gzip, Some(1));
    builder.push_pair(0, Some(b"replaced"), Some(b"old")).push_pair(0, Some(b"large"), Some(&value));
    builder.build().freeze()
}

/// Creates [`TOPIC`], and returns a connection to its leader.
fn topic(dev: &Dev, replicas: &[usize], configs: &[(&str, &str)]) -> Outcome<Wire> {
    let mut wire = connect(dev)?;
    succeeded(create_assigned(&mut wire, TOPIC, &[replicas])?)?;
    for (key, value) in configs {
        succeeded(wire.set_config((TOPIC_RESOURCE, TOPIC), key, Some(value)))?;
    }
    Ok(wire)
}

fn connect(dev: &Dev) -> Outcome<Wire> {
    Ok(Wire::connect_within(dev.address(1), TIMEOUT, TIMEOUT)?)
}

pub(crate) fn succeeded(error: ErrorCode) -> Outcome {
    if error == ErrorCode::NONE { Ok(()) } else { Err(format!("the broker responds with {error:?}").into()) }
}
