//! The clients that overload the broker. The one that leaks connections shares its address with the neighbours.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use bytes::{Bytes, BytesMut};
use minikafka_tests::random::Random;
use minikafka_tests::wire::{Wire, name, produce_request};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, HEADER_SIZE, LENGTH_OVERHEAD, message_set, patch_crc};
use protocol::compress::Codec;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{ApiVersionsRequest, BrokerId, FetchRequest, ListOffsetsRequest};

use super::Round;
use crate::sizes::work::{Outcome, succeeded};

/// The topics for large batches, with their settings.
const TOPICS: [(&str, &[(&str, &str)]); 3] = [
    ("plain", &[]),
    ("recompressed", &[("compression.type", "zstd")]),
    (
        "compacted",
        &[("cleanup.policy", "compact"), ("segment.ms", "5000"), ("min.cleanable.dirty.ratio", "0")],
    ),
];
/// The codecs that old clients can read.
const OLD_CODECS: [Codec; 4] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4];
const TOPIC_RESOURCE: i8 = 2;
const GROUP_RESOURCE: i8 = 32;
const TIMEOUT: Duration = Duration::from_secs(60);

type Work = fn(&mut Wire, &mut Random) -> Outcome;

const WORK: [(&str, Work); 9] = [
    ("Large batches", |wire, random| produce(wire, "plain", large_batch(random, &OLD_CODECS))),
    ("Recompressed batches", |wire, random| produce(wire, "recompressed", large_batch(random, &Codec::ALL))),
    ("Compacted batches", |wire, random| produce(wire, "compacted", large_batch(random, &Codec::ALL))),
    ("Old producer", old_producer),
    ("Old consumer", old_consumer),
    ("Lookups by time", |wire, random| look_up(wire, random, "plain")),
    ("More lookups by time", |wire, random| look_up(wire, random, "plain")),
    ("Lookups in recompressed batches", |wire, random| look_up(wire, random, "recompressed")),
    ("Lookups in compacted batches", |wire, random| look_up(wire, random, "compacted")),
];

/// Creates the topics, and returns the clients.
pub(super) fn start(address: &str, mut random: Random) -> Outcome<Vec<(&'static str, Round)>> {
    let mut admin = Wire::connect(address)?;
    succeeded(admin.create_topic("quiet", 1)?)?;
    succeeded(admin.set_config((GROUP_RESOURCE, "workers"), "share.auto.offset.reset", Some("earliest")))?;
    for (topic, configs) in TOPICS {
        succeeded(admin.create_topic(topic, 1)?)?;
        configs.iter().try_for_each(|(key, value)| {
            succeeded(admin.set_config((TOPIC_RESOURCE, topic), key, Some(value)))
        })?;
    }

    let mut clients =
        vec![("Share consumer", share_consumer(address)?), ("Leak", leak(address.to_owned(), random.fork()))];
    for (name, work) in WORK {
        let (address, mut random) = (address.to_owned(), random.fork());
        let round = move || {
            sleep(Duration::from_millis(random.between(0, 6000)));
            let mut wire = Wire::connect_from(&address, Ipv4Addr::new(127, 0, 0, 2).into())?;
            wire.set_limit(TIMEOUT)?;
            work(&mut wire, &mut random)
        };
        clients.push((name, Box::new(round)));
    }
    Ok(clients)
}

fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64
}

/// A record of up to 70 MiB, of which at least an eighth does not compress.
fn large_batch(random: &mut Random, codecs: &[Codec]) -> Bytes {
    let codec = codecs[random.number() as usize % codecs.len()];
    let mut value = vec![0; random.between(1 << 20, 70 << 20) as usize];
    let noise_bytes = value.len() / [1, 2, 8][random.number() as usize % 3];
    value[..noise_bytes].as_chunks_mut().0.fill_with(|| random.number().to_le_bytes());

    // A raw snappy block, as librdkafka writes it, can only be decompressed as a whole.
    let is_raw = codec == Codec::Snappy && random.number().is_multiple_of(2);
    let mut builder = BatchBuilder::new(0)
        .codec(if is_raw { Codec::None } else { codec }, (codec != Codec::Lz4).then_some(1));
    builder.push_pair(now_ms(), Some(b"small"), Some(b"value")).push_pair(
        now_ms(),
        Some(&[random.number() as u8 % 3]),
        Some(&value),
    );
    if is_raw { as_raw_snappy(&builder.build()) } else { builder.build().freeze() }
}

/// Wraps the records of an uncompressed batch in a snappy block that has one literal.
fn as_raw_snappy(plain: &[u8]) -> Bytes {
    const LONG_LITERAL: u8 = 63 << 2;
    const AT_LENGTH: usize = 8;
    const AT_CODEC: usize = 22;

    let (header, records) = plain.split_at(HEADER_SIZE);
    let mut batch = BytesMut::from(header);
    batch.extend((0..5).map(|at| (records.len() >> (7 * at)) as u8 & 0x7f | if at < 4 { 0x80 } else { 0 }));
    batch.extend([LONG_LITERAL].into_iter().chain((records.len() as u32 - 1).to_le_bytes()));
    batch.extend_from_slice(records);

    let length = (batch.len() - LENGTH_OVERHEAD) as u32;
    batch[AT_LENGTH..LENGTH_OVERHEAD].copy_from_slice(&length.to_be_bytes());
    batch[AT_CODEC] |= Codec::Snappy.id();
    patch_crc(&mut batch);
    batch.freeze()
}

fn produce(wire: &mut Wire, topic: &str, batch: Bytes) -> Outcome {
    succeeded(wire.produce(topic, 0, batch)?.0)
}

/// Produce v2 has the body of v3 without the transactional id, and the same response.
fn old_producer(wire: &mut Wire, random: &mut Random) -> Outcome {
    let set = message_set::to_messages(&large_batch(random, &OLD_CODECS), 1, 0, 0)?.bytes;
    let body = encode(3, &produce_request("plain", 0, set.freeze()))?;
    let response = exchange(wire, (0, 2), &body[2..])?;

    // The error follows the correlation id, the one topic and the partition's index.
    let error = response
        .get(4 + 4 + 2 + "plain".len() + 4 + 4..)
        .and_then(<[u8]>::first_chunk)
        .ok_or("a short response")?;
    succeeded(ErrorCode(i16::from_be_bytes(*error)))
}

/// Fetch v3 has the body of v4 without the isolation level.
fn old_consumer(wire: &mut Wire, random: &mut Random) -> Outcome {
    let offset = offset_at(wire, "plain", now_ms() - random.between(0, 20_000) as i64)?;
    let mut body = encode(4, &fetch("plain", offset.max(0), 100))?.to_vec();
    body.remove(16);

    let response = exchange(wire, (1, 3), &body)?;
    if response.len() > 100 { Ok(()) } else { Err("the response has no messages".into()) }
}

fn encode(version: i16, request: &impl protocol::Encodable) -> Outcome<BytesMut> {
    let mut body = BytesMut::new();
    request.encode(&mut body, version)?;
    Ok(body)
}

fn exchange(wire: &mut Wire, (key, version): (i16, i16), body: &[u8]) -> Outcome<Vec<u8>> {
    let correlation_and_client_id = [0; 6];
    Ok(wire.exchange(
        &[&key.to_be_bytes(), &version.to_be_bytes(), &correlation_and_client_id[..], body].concat(),
    )?)
}

fn fetch(topic: &str, offset: i64, max_wait_ms: i32) -> FetchRequest {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(name(topic)).with_partitions(vec![partition]);
    FetchRequest::default().with_max_wait_ms(max_wait_ms).with_min_bytes(1).with_topics(vec![topic])
}

fn look_up(wire: &mut Wire, random: &mut Random, topic: &str) -> Outcome {
    (0..5).try_for_each(|_| offset_at(wire, topic, now_ms() - random.between(0, 60_000) as i64).map(drop))
}

fn offset_at(wire: &mut Wire, topic: &str, timestamp: i64) -> Outcome<i64> {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let response =
        wire.call(5, &ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]))?;

    let found = &response.topics[0].partitions[0];
    succeeded(ErrorCode(found.error_code)).map(|()| found.offset)
}

fn share_consumer(address: &str) -> Outcome<Round> {
    let runtime = tokio::runtime::Runtime::new()?;
    let client = runtime.block_on(async {
        client::Client::builder().bootstrap_servers(address).group_id("workers").build()
    })?;
    let mut consumer = runtime.block_on(async { client.share_consumer(["plain"]) })?;

    // Its connections are open before the leak begins.
    runtime.block_on(async { drop(tokio::time::timeout(Duration::from_secs(3), consumer.recv()).await) });
    Ok(Box::new(move || {
        let received = runtime.block_on(async { tokio::time::timeout(TIMEOUT, consumer.recv()).await });
        received??;
        Ok(())
    }))
}

/// Opens connections that wait for records or stay idle. Like an application that restarts, it sometimes closes all.
fn leak(address: String, mut random: Random) -> Round {
    let mut leaked = Vec::new();
    Box::new(move || {
        sleep(Duration::from_millis(20));
        if leaked.len() >= 5000 {
            leaked.clear();
        }

        let mut wire = Wire::connect(&address)?;
        match random.number() % 8 {
            0 => wire.send(0, &ApiVersionsRequest::default())?,
            _ => wire.send(11, &fetch("quiet", 0, 300_000))?,
        };
        leaked.push(wire);
        Ok(())
    })
}
