//! The newest records of a topic as JSON, and those after them as they arrive.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Client, OffsetAt, Received, TopicPartition};
use serde::Serialize;

/// The number of records that a first look shows, and the most that one answer has.
const NEWEST: i64 = 25;
const MOST: usize = 500;
/// How long a browser waits for new records at most.
const NEWS_WAIT: Duration = Duration::from_secs(20);
/// How long the first look waits for the old records.
const FIRST_WAIT: Duration = Duration::from_millis(200);
/// Longer texts are cut off.
const TEXT_BYTES: usize = 4096;

#[derive(Serialize)]
pub(crate) struct RecordsView {
    records: Vec<RecordView>,
    /// Where the next look begins: the offset of each partition.
    next: BTreeMap<i32, i64>,
}

#[derive(Serialize)]
struct RecordView {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    headers: Vec<(String, Option<String>)>,
}

/// Reads a topic. Without `from`, returns its newest records at once. With the offsets of an earlier answer, waits for new
/// records for a while.
pub(crate) async fn look(
    client: Client,
    topic: String,
    from: Option<BTreeMap<i32, i64>>,
) -> client::Result<RecordsView> {
    let (from, wait) = match from {
        Some(from) => (from, NEWS_WAIT),
        None => (newest(&client, &topic).await?, Duration::ZERO),
    };
    let mut consumer = client.consumer()?.without_sessions();
    consumer.assign(from.keys().map(|partition| TopicPartition::new(&topic, *partition)));
    for (partition, offset) in &from {
        consumer.seek((topic.as_str(), *partition), *offset)?;
    }
    let mut records: Vec<Received> = consumer.poll(wait.max(FIRST_WAIT)).await?;
    records.truncate(MOST);
    let mut next = from;
    for record in &records {
        next.insert(record.partition, record.offset + 1);
    }
    records.sort_by_key(|record| (record.timestamp, record.partition, record.offset));
    Ok(RecordsView { records: records.iter().map(record_view).collect(), next })
}

/// The offset from which each partition has few records.
async fn newest(client: &Client, topic: &str) -> client::Result<BTreeMap<i32, i64>> {
    let (admin, found) = (client.admin(), client.topic(topic).await?);
    let places = |at: OffsetAt| -> Vec<_> {
        let partitions = found.partitions.iter();
        partitions.map(|partition| (TopicPartition::new(topic, partition.index), at)).collect()
    };
    let each = (NEWEST / found.partitions.len().max(1) as i64).max(1);
    let (starts, ends) = futures_util::join!(
        admin.list_offsets(places(OffsetAt::Earliest)),
        admin.list_offsets(places(OffsetAt::Latest))
    );
    let starts: BTreeMap<i32, i64> =
        starts.all()?.into_iter().filter_map(|(p, found)| Some((p.partition, found.offset?))).collect();
    let ends = ends.all()?.into_iter().filter_map(|(p, found)| Some((p.partition, found.offset?)));
    Ok(ends.map(|(p, end)| (p, (end - each).max(starts.get(&p).copied().unwrap_or(0)))).collect())
}

fn record_view(record: &Received) -> RecordView {
    let headers = record
        .headers()
        .map(|header| (String::from_utf8_lossy(header.key).into_owned(), header.value.map(text)));
    RecordView {
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.as_deref().map(text),
        value: record.value.as_deref().map(text),
        headers: headers.collect(),
    }
}

fn text(bytes: &[u8]) -> String {
    let shown = &bytes[..bytes.len().min(TEXT_BYTES)];
    let mut text = String::from_utf8_lossy(shown).into_owned();
    if shown.len() < bytes.len() {
        text.push_str(&format!("… ({} bytes)", bytes.len()));
    }
    text
}
