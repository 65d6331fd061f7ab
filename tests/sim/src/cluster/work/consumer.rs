//! Consumers with `read_committed`. They read from leaders and from followers.

use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::FetchRequest;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use tokio::time::Instant;

use crate::cluster::client::{Attempt, Client, check, text, topic_name};
use crate::cluster::world::{Partition, name, now_ms};
use crate::invariants::cluster::reading::Reading;

/// The cleaner cannot remove a record and then its tombstone or marker within this time.
const QUICK_READ: Duration = Duration::from_millis(900);

/// The replica ids of requests that come from no replica.
const CONSUMER: i32 = -1;
const DEBUGGING_REPLICA: i32 = -2;

/// Sends one fetch request. `wait_ms` is how long the broker may wait for records.
pub(in crate::cluster) async fn fetch(
    client: &mut Client,
    broker: i32,
    (topic, index): (&str, i32),
    offset: i64,
    wait_ms: i32,
) -> Attempt<PartitionData> {
    let partition = FetchPartition::default()
        .with_partition(index)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1 << 20);
    let request = FetchRequest::default()
        .with_isolation_level(1)
        .with_max_wait_ms(wait_ms)
        .with_min_bytes(1)
        .with_rack_id(text(&format!("rack-{broker}")))
        .with_topics(vec![
            FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]),
        ]);

    let mut response = client.call(broker, 12, &request).await?;
    check(response.error_code)?;
    Ok(response.responses.remove(0).partitions.remove(0))
}

/// Continues a reading with one request. Returns false at the end of the committed records.
async fn read_on(
    client: &mut Client,
    partition: (&str, i32),
    reading: &mut Reading,
    wait_ms: i32,
) -> Attempt<bool> {
    let (nodes, broker) = (client.world.nodes, reading.broker);
    let was_corrupt = nodes.node(broker).is_corrupt;
    let data = fetch(client, broker, partition, reading.to, wait_ms).await?;
    if was_corrupt || nodes.node(broker).is_corrupt {
        return Err(ErrorCode::CORRUPT_MESSAGE);
    }

    if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE.code() {
        let start = list_offset(client, broker, partition, Boundary::LogStart).await?;
        if start > reading.to {
            reading.skip_to(start);
            return Ok(true);
        }
    }
    check(data.error_code)?;
    if data.high_watermark < 0 {
        // The replica's disk has not responded in time.
        return Err(ErrorCode::REQUEST_TIMED_OUT);
    }

    let aborted = data.aborted_transactions.unwrap_or_default();
    let aborted = aborted.iter().map(|aborted| (aborted.producer_id.0, aborted.first_offset)).collect();
    let has_advanced = reading.add(&data.records.unwrap_or_default(), aborted);
    (reading.last_stable_offset, reading.high_watermark) = (data.last_stable_offset, data.high_watermark);
    Ok(has_advanced && reading.to < data.last_stable_offset)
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
    let topic = ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let replica = if boundary == Boundary::LogStart { DEBUGGING_REPLICA } else { CONSUMER };
    let request = ListOffsetsRequest::default().with_replica_id(replica.into()).with_topics(vec![topic]);
    let response = client.call(broker, 7, &request).await?;

    let found = &response.topics[0].partitions[0];
    check(found.error_code).map(|()| found.offset)
}

/// Reads all committed records of one replica, and checks them.
pub(in crate::cluster) async fn read_all(
    client: &mut Client,
    broker: i32,
    partition: (&str, i32),
) -> Attempt<Reading> {
    let (mut reading, began) =
        (Reading::new(format!("{}-{}", partition.0, partition.1), broker, 0), Instant::now());
    while read_on(client, partition, &mut reading, 0).await? {}

    reading.is_quick_full_read = began.elapsed() < QUICK_READ;
    reading.check_markers();
    client.world.ledger.borrow_mut().check_reading(&reading, now_ms());
    Ok(reading)
}

async fn any_replica(client: &mut Client, partition: Partition) -> Attempt<i32> {
    let replicas = client.describe(partition).await?.replica_nodes;
    Ok(client.random.pick(&replicas).0)
}

/// Reads new records as they are committed, and changes the replica after an error.
pub(super) async fn follow(mut client: Client, partition: usize) {
    let (world, mut position) = (client.world, 0);
    let partition = world.partitions[partition];
    while world.is_working.get() {
        if let Ok(broker) = any_replica(&mut client, partition).await {
            while world.is_working.get() && !client.random.one_in(30) {
                let mut reading = Reading::new(name(partition), broker, position);
                if read_on(&mut client, partition, &mut reading, 500).await.is_err() {
                    break;
                }
                world.ledger.borrow_mut().check_reading(&reading, now_ms());
                position = reading.to;
                client.pause().await;
            }
        }
        client.back_off().await;
    }
}

/// Reads a random replica from its start now and then, so that no later repair hides its damage.
pub(super) async fn reread(mut client: Client) {
    while client.world.is_working.get() {
        tokio::time::sleep(client.random.millis(0..=2_000)).await;
        client.forget();

        let partition = client.random.pick(&client.world.partitions);
        if let Ok(broker) = any_replica(&mut client, partition).await {
            // A replica that cannot be read now is checked by the audit.
            let _ = read_all(&mut client, broker, partition).await;
        }
    }
}
