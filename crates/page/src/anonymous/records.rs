//! The newest records of a topic as JSON, and those after them as they arrive.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use client::{Client, OffsetAt, Received, TopicPartition};
use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::reader::Reader;

/// The number of records that a first look shows.
const INITIAL_RECORDS: usize = 25;
/// The offsets that it reads of each partition. All of the newest records may lie in one, each followed by a
/// marker.
const INITIAL_OFFSETS: i64 = 2 * INITIAL_RECORDS as i64;
/// An answer is full with this many records. A visitor who is further behind goes on with the newest ones.
const MAX_RECORDS: usize = 500;
/// How long a browser waits for new records at most.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(20);
/// How often it checks meanwhile. A waiting request keeps no consumer, which would hold connections and
/// buffers.
const LONG_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Longer texts are cut off. The headers of a record share this limit.
const TEXT_BYTES: usize = 4096;
/// More headers of a record are only counted.
const MAX_HEADERS: usize = 20;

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

/// Reads a topic. Without `from`, returns its newest records at once. With the offsets of an earlier answer,
/// waits for new records for a while.
pub(crate) async fn look(
    client: &Client,
    permits: &Semaphore,
    topic: &str,
    from: Option<BTreeMap<i32, i64>>,
) -> client::Result<RecordsView> {
    let (most, wait) =
        if from.is_none() { (INITIAL_RECORDS, Duration::ZERO) } else { (MAX_RECORDS, LONG_POLL_TIMEOUT) };
    let (mut next, deadline) = (from.unwrap_or_default(), Instant::now() + wait);
    loop {
        let permit = permits.acquire().await;
        let records = read(client, topic, &mut next, most).await?;
        drop(permit);
        if !records.is_empty() || Instant::now() >= deadline {
            return Ok(RecordsView { records, next });
        }
        sleep(LONG_POLL_INTERVAL).await;
    }
}

/// Returns the newest `most` records from `next` on, and advances it.
async fn read(
    client: &Client,
    topic: &str,
    next: &mut BTreeMap<i32, i64>,
    most: usize,
) -> client::Result<Vec<RecordView>> {
    let ranges = ranges(client, topic).await?;
    let moved = beginnings(&ranges, next);
    next.extend(moved);
    let to_read = next.iter().map(|(partition, at)| {
        (TopicPartition::new(topic, *partition), *at..ranges.get(partition).map_or(*at, |range| range.end))
    });
    let mut reader = Reader::new(client, to_read.collect())?;
    let mut records: Vec<RecordView> = Vec::new();
    let keep = |more: Vec<Received>| {
        next.extend(more.iter().map(|record| (record.partition, record.offset + 1)));
        // A received record would keep its whole fetch response in memory.
        records.extend(more.iter().map(record_view));
        records.sort_by_key(|record| (record.timestamp, record.partition, record.offset));
        records.drain(..records.len().saturating_sub(most));
    };
    reader.read(keep).await?;
    Ok(records)
}

/// The offsets that each partition has.
type Ranges = BTreeMap<i32, Range<i64>>;

/// Asks for the partitions that the topic has now. Those that do not answer are left out.
async fn ranges(client: &Client, topic: &str) -> client::Result<Ranges> {
    let (admin, names) = (client.admin(), [topic]);
    let found = admin.describe_topics(&names).await?.all()?;
    let queries = |at: OffsetAt| -> Vec<_> {
        let partitions = found.iter().flat_map(|(_, found)| &found.partitions);
        let led = partitions.filter(|partition| partition.leader.is_some());
        led.map(|partition| (TopicPartition::new(topic, partition.index), at)).collect()
    };
    let (starts, ends) = futures_util::join!(
        admin.list_offsets(queries(OffsetAt::Earliest)),
        admin.list_offsets(queries(OffsetAt::Latest))
    );
    let starts: BTreeMap<i32, i64> =
        starts.into_iter().filter_map(|(p, found)| Some((p.partition, found.ok()?.offset?))).collect();
    let ranges = ends.into_iter().filter_map(|(p, found)| {
        let (start, end) = (*starts.get(&p.partition)?, found.ok()?.offset?);
        Some((p.partition, start..end))
    });
    Ok(ranges.collect())
}

/// Where a look begins in each partition: where the visitor is, or at the newest records if that is far
/// behind or nowhere.
fn beginnings(ranges: &Ranges, from: &BTreeMap<i32, i64>) -> BTreeMap<i32, i64> {
    let known = |partition: &i32, range: &Range<i64>| {
        from.get(partition).copied().filter(|at| (range.start..=range.end).contains(at))
    };
    let behind = ranges.iter().filter_map(|(partition, range)| Some(range.end - known(partition, range)?));
    let is_late = behind.fold(0, i64::saturating_add) > MAX_RECORDS as i64;
    let beginnings = ranges.iter().map(|(partition, range)| {
        let newest = (range.end - INITIAL_OFFSETS).max(range.start);
        let at = known(partition, range).unwrap_or(newest);
        (*partition, if is_late { at.max(newest) } else { at })
    });
    beginnings.collect()
}

fn record_view(record: &Received) -> RecordView {
    let share = TEXT_BYTES / record.headers().take(MAX_HEADERS).count().max(1);
    let headers = record
        .headers()
        .map(|header| (text(header.key, share), header.value.map(|value| text(value, share))));
    RecordView {
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.as_deref().map(|bytes| text(bytes, TEXT_BYTES)),
        value: record.value.as_deref().map(|bytes| text(bytes, TEXT_BYTES)),
        headers: few(headers),
    }
}

fn few(mut headers: impl Iterator<Item = (String, Option<String>)>) -> Vec<(String, Option<String>)> {
    let mut few: Vec<_> = headers.by_ref().take(MAX_HEADERS).collect();
    let more = headers.count();
    if more > 0 {
        few.push(("…".to_owned(), Some(format!("{more} more"))));
    }
    few
}

fn text(bytes: &[u8], limit: usize) -> String {
    let shown = &bytes[..bytes.len().min(limit)];
    let mut text = String::from_utf8_lossy(shown).into_owned();
    if shown.len() < bytes.len() {
        text.push_str(&format!("… ({} bytes)", bytes.len()));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(ends: &[i64], from: &[i64]) -> Vec<i64> {
        let ranges: Ranges = (0..).zip(ends.iter().map(|end| 0..*end)).collect();
        let from: BTreeMap<i32, i64> = (0..).zip(from.iter().copied()).collect();
        beginnings(&ranges, &from).into_values().collect()
    }

    #[test]
    fn first_request_starts_at_the_latest_records_of_each_partition() {
        assert_eq!(begin(&[100], &[]), [50]);
        assert_eq!(begin(&[10; 30], &[]), [0; 30]);
    }

    #[test]
    fn headers_beyond_the_limit_are_shown_as_a_count() {
        let shown = few((0..50_000).map(|_| ("name".to_owned(), None)));
        assert_eq!(shown[MAX_HEADERS..], [("…".to_owned(), Some("49980 more".to_owned()))]);
    }

    #[test]
    fn polling_resumes_at_its_offsets_unless_they_are_far_behind_or_invalid() {
        assert_eq!(begin(&[400, 7], &[3, 7]), [3, 7]);
        assert_eq!(begin(&[300_000, 7], &[3, 7]), [299_950, 7]);
        assert_eq!(begin(&[5, 1], &[5]), [5, 0], "a new partition");
        assert_eq!(begin(&[1], &[50]), [0], "a new topic with the same name");
    }
}
