//! Consumers of both isolation levels. They read from leaders and from followers.

use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::FetchRequest;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use tokio::time::Instant;

use crate::cluster::client::{Attempt, Client, check, text, topic_name};
use crate::cluster::history;
use crate::cluster::world::{Partition, World, name, now_ms};
use crate::invariants::cluster::reading::Reading;

/// Within this time, a replica cannot be replaced by one that has lost a record and its tombstone or marker.
const QUICK_READ: Duration = Duration::from_millis(900);

/// The replica ids of requests that come from no replica.
pub(super) const CONSUMER: i32 = -1;
pub(super) const DEBUGGING_REPLICA: i32 = -2;

const MAX_BYTES: i32 = 1 << 20;

pub(super) fn position(index: i32, offset: i64) -> FetchPartition {
    FetchPartition::default()
        .with_partition(index)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(MAX_BYTES)
}

/// A request with `read_committed` that any replica serves at once.
pub(super) fn request(broker: i32) -> FetchRequest {
    FetchRequest::default()
        .with_isolation_level(1)
        .with_min_bytes(1)
        .with_rack_id(text(&format!("rack-{broker}")))
}

/// Completes a request with one partition, and sends it. It names the topic by its id, if that is known.
pub(super) async fn send_fetch(
    client: &mut Client,
    broker: i32,
    request: FetchRequest,
    topic: &str,
    position: FetchPartition,
) -> Attempt<PartitionData> {
    let (version, topic) = match client.world.topic_id(topic) {
        Some(id) => (16, FetchTopic::default().with_topic_id(id)),
        None => (12, FetchTopic::default().with_topic(topic_name(topic))),
    };
    let request = request.with_topics(vec![topic.with_partitions(vec![position])]);

    let mut response = client.call(broker, version, &request).await?;
    check(response.error_code)?;
    Ok(response.responses.remove(0).partitions.remove(0))
}

pub(in crate::cluster) async fn fetch(
    client: &mut Client,
    broker: i32,
    (topic, index): (&str, i32),
    offset: i64,
) -> Attempt<PartitionData> {
    send_fetch(client, broker, request(broker), topic, position(index, offset).with_partition_max_bytes(1))
        .await
}

/// Fails if the broker's replica belongs to an earlier topic of this name.
pub(super) async fn check_topic_id(client: &mut Client, broker: i32, partition: Partition) -> Attempt<()> {
    match check(fetch(client, broker, partition, 0).await?.error_code) {
        Err(ErrorCode::OFFSET_OUT_OF_RANGE) => Ok(()),
        result => result,
    }
}

/// Continues a reading with one request. Returns false at the end of the committed records.
async fn read_on(
    client: &mut Client,
    partition: (&str, i32),
    reading: &mut Reading,
    wait_ms: i32,
) -> Attempt<bool> {
    let broker = reading.broker;
    let request =
        request(broker).with_max_wait_ms(wait_ms).with_isolation_level((!reading.shows_uncommitted).into());
    let max_bytes = client.random.pick(&[1, 700, MAX_BYTES, MAX_BYTES]);
    let position = position(partition.1, reading.to).with_partition_max_bytes(max_bytes);

    let data = send_fetch(client, broker, request, partition.0, position).await?;
    if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE.code() {
        let start = list_offset(client, broker, partition, Boundary::LogStart).await?;
        if start > reading.to {
            reading.skip_to(start);
            return Ok(true);
        }
    }
    add_response(reading, data)
}

/// Returns whether the replica has more records for this reading.
pub(super) fn add_response(reading: &mut Reading, data: PartitionData) -> Attempt<bool> {
    check(data.error_code)?;
    if data.high_watermark < 0 {
        // The replica's disk has not responded in time.
        return Err(ErrorCode::REQUEST_TIMED_OUT);
    }

    let aborted = data.aborted_transactions.unwrap_or_default();
    let aborted: Vec<_> =
        aborted.iter().map(|aborted| (aborted.producer_id.0, aborted.first_offset)).collect();
    let (from, seen) = (reading.to, reading.records.len());
    (reading.last_stable_offset, reading.high_watermark) = (data.last_stable_offset, data.high_watermark);
    if !reading.add(&data.records.unwrap_or_default(), aborted.clone()) {
        return Ok(false);
    }

    let Reading { partition, broker, to, last_stable_offset, high_watermark, .. } = &*reading;
    let ids: Vec<usize> = reading.records[seen..].iter().filter_map(|record| record.id).collect();
    history::response(
        partition,
        format_args!(
            "broker {broker} serves offsets {from}..{to}, LSO {last_stable_offset}, HW {high_watermark}, \
             aborted {aborted:?}, records {ids:?}"
        ),
    );
    reading.check_limits();
    Ok(reading.to < reading.limit())
}

pub(super) fn check_reading(world: &World, reading: &Reading) {
    world.ledger.borrow_mut().check_reading(reading, now_ms());
    if let Some(last) = reading.records.last().and_then(|record| record.id) {
        world.nodes.check_committed(&reading.partition, &[last]);
    }
}

/// An end of a log, as the timestamp that asks for it.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::cluster) enum Boundary {
    HighWatermark = -1,
    LogStart = -2,
}

/// Only the leader tells the high watermark. Any replica tells its log start offset.
pub(in crate::cluster) async fn list_offset(
    client: &mut Client,
    broker: i32,
    (topic, index): (&str, i32),
    boundary: Boundary,
) -> Attempt<i64> {
    let partition =
        ListOffsetsPartition::default().with_partition_index(index).with_timestamp(boundary as i64);
    let replica = if boundary == Boundary::LogStart { DEBUGGING_REPLICA } else { CONSUMER };
    let request = ListOffsetsRequest::default().with_replica_id(replica.into());
    Ok(send_list_offsets(client, broker, request, topic, partition).await?.offset)
}

pub(in crate::cluster) async fn last_stable_offset(
    client: &mut Client,
    (topic, index): Partition,
) -> Attempt<i64> {
    let leader = client.leader((topic, index)).await?;
    let latest = ListOffsetsPartition::default()
        .with_partition_index(index)
        .with_timestamp(Boundary::HighWatermark as i64);
    let request = ListOffsetsRequest::default().with_replica_id(CONSUMER.into()).with_isolation_level(1);
    Ok(send_list_offsets(client, leader, request, topic, latest).await?.offset)
}

pub(super) async fn send_list_offsets(
    client: &mut Client,
    broker: i32,
    request: ListOffsetsRequest,
    topic: &str,
    partition: ListOffsetsPartition,
) -> Attempt<ListOffsetsPartitionResponse> {
    let topic = ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let mut response = client.call(broker, 7, &request.with_topics(vec![topic])).await?;

    let found = response.topics[0].partitions.remove(0);
    check(found.error_code).map(|()| found)
}

/// Reads all committed records of one replica, and checks them.
pub(in crate::cluster) async fn read_all(
    client: &mut Client,
    broker: i32,
    partition: (&str, i32),
) -> Attempt<Reading> {
    let (mut reading, began) = (Reading::new(name(partition), broker, 0), Instant::now());
    let changes = client.world.nodes.change_count(broker);
    while read_on(client, partition, &mut reading, 0).await? {}

    // A follower copies the leader's delete horizons, so a single cleaning can remove a value together with its
    // tombstone, as in Apache Kafka. A reading that spans it may see only the value.
    let spans_compaction = client.world.nodes.has_compacted(broker, &reading.partition, changes);
    reading.is_quick_full_read = began.elapsed() < QUICK_READ && !spans_compaction;
    reading.check_markers();
    check_reading(client.world, &reading);
    Ok(reading)
}

/// Reads from a few random offsets, which may be in the middle of a batch or a transaction.
pub(in crate::cluster) async fn read_part(
    client: &mut Client,
    broker: i32,
    partition: (&str, i32),
) -> Attempt<()> {
    let end = client.world.ledger.borrow().committed_end(&name(partition));
    let count = if client.world.is_lossless() { 3 } else { 0 };
    for _ in 0..count {
        let from = client.random.within(0..=end.cast_unsigned()).cast_signed();
        let mut reading = Reading::new(name(partition), broker, from);
        read_on(client, partition, &mut reading, 0).await?;
        check_reading(client.world, &reading);
    }
    Ok(())
}

pub(super) async fn any_replica(client: &mut Client, partition: Partition) -> Attempt<i32> {
    let replicas = client.describe(partition).await?.replica_nodes;
    Ok(client.random.pick(&replicas).0)
}

/// Reads new records as they are committed, and changes the replica after an error.
pub(super) async fn follow(mut client: Client, partition: usize) {
    let (world, mut position) = (client.world, 0);
    let (partition, shows_uncommitted) = (world.partitions[partition], client.random.one_in(3));
    while world.is_working() {
        if let Ok(broker) = any_replica(&mut client, partition).await {
            while world.is_working() && !client.random.one_in(30) {
                let mut reading = Reading::new(name(partition), broker, position);
                reading.shows_uncommitted = shows_uncommitted;
                if read_on(&mut client, partition, &mut reading, 500).await.is_err() {
                    break;
                }
                check_reading(world, &reading);
                position = reading.to;
                client.pause().await;
            }
        }
        client.back_off().await;
    }
}

/// Reads a random replica from its start now and then, so that no later repair hides its damage.
pub(super) async fn reread(mut client: Client) {
    while client.world.is_working() {
        tokio::time::sleep(client.random.millis(0..=1_500)).await;
        client.forget();

        let partition = client.random.pick(&client.world.partitions);
        if let Ok(broker) = any_replica(&mut client, partition).await {
            // A replica that cannot be read now is checked by the audit.
            let _ = read_all(&mut client, broker, partition).await;
        }
    }
}
