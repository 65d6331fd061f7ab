//! A client that writes transactions to a compacted topic. Markers and tombstones may go after a moment, so a replica that is away
//! comes back to a log whose leader has cleaned it several times.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use client::{Client, Producer, Record};
use protocol::batch::batches;
use protocol::messages::FetchRequest;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::PartitionData;

use super::directory::{Addresses, Directory};
use super::library::run;
use super::reader::latest;
use crate::node::WAIT_TIMEOUT;
use crate::random::Random;
use crate::verify::history::{Event, History, PartitionId, Value};
use crate::wait::until;
use crate::wire::{Wire, name};

/// The settings of the topic.
pub const SETTINGS: &[(&str, &str)] = &[
    ("cleanup.policy", "compact"),
    ("delete.retention.ms", "20"),
    ("segment.ms", "100"),
    ("min.cleanable.dirty.ratio", "0"),
];
const PROCESS: u32 = 800;
/// How long a transaction stays open. So most faults come in the middle of one.
const OPEN: Duration = Duration::from_millis(40);
/// A transaction that takes longer may have repeated a request. With transactions v1, only a new epoch stops the first one.
const SLOW: Duration = Duration::from_millis(1_500);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The name of the compacted topic beside the topic of a round.
pub fn topic_beside(topic: &str) -> String {
    format!("compacted-{topic}")
}

/// Writes transactions until it has to stop. Returns when all their markers are written.
pub fn transact(brokers: &Addresses, topic: &str, history: &History, mut random: Random, stop: &AtomicBool) {
    let addresses: Vec<&str> = brokers.iter().map(|(_, address)| address.as_str()).collect();
    let builder = || Client::builder().bootstrap_servers(addresses.join(",")).transactional_id(topic);
    run(async {
        let (mut number, mut stopped) = (0, None);
        loop {
            let client = builder().set("request.timeout.ms", "2000").expect("a known key").build();
            let producer = client.and_then(|client| client.producer()).expect("a producer");
            let is_last = stop.load(Ordering::Relaxed);
            // This waits for the end of the transaction before.
            let is_ready =
                matches!(tokio::time::timeout(2 * SLOW, producer.init_transactions()).await, Ok(Ok(())));
            if is_last && is_ready {
                return;
            }
            let is_late =
                is_last && stopped.get_or_insert_with(Instant::now).elapsed() > super::limits().recovered;
            assert!(!is_late, "the last transaction of {topic} does not end");
            let mut goes_on = is_ready;
            while goes_on && !stop.load(Ordering::Relaxed) {
                number += 1;
                let (writes, commits) = (writes(number, &mut random), random.between(0, 3) > 0);
                let ended = tokio::time::timeout(SLOW, transaction(&producer, topic, &writes, commits)).await;
                goes_on = matches!(ended, Ok(Ok(())));
                let is_committed = (goes_on || !commits).then_some(commits);
                history.add(Event::Transacted { writes, is_committed });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
}

/// A key that is new, one that is written again and again, and the tombstone of a recent key.
fn writes(number: u32, random: &mut Random) -> Vec<(String, Option<Value>)> {
    let value = Some(Value { process: PROCESS, life: 0, number });
    let recent = u64::from(number).saturating_sub(random.between(1, 12));
    vec![(number.to_string(), value), ("often".to_owned(), value), (recent.to_string(), None)]
}

async fn transaction(
    producer: &Producer,
    topic: &str,
    writes: &[(String, Option<Value>)],
    commits: bool,
) -> client::Result<()> {
    producer.begin()?;
    let mut deliveries = Vec::new();
    for (key, value) in writes {
        let (record, text) = (Record::to(topic).partition(0).key(key), value.map(|value| value.text(0)));
        let record = if let Some(text) = &text { record.value(text) } else { record };
        deliveries.push(producer.send(record).await?);
    }
    for delivery in deliveries {
        delivery.await?;
    }
    tokio::time::sleep(OPEN).await;
    if commits { producer.commit().await } else { producer.abort().await }
}

/// Notes what a reader of committed records makes of each replica.
pub fn read_tables(brokers: &Addresses, topic: &str, history: &History) {
    let (place, deadline) = (PartitionId::new(topic, 0), Instant::now() + WAIT_TIMEOUT);
    let mut directory = Directory::new(brokers, topic, Random::new(0));
    let end = until(&format!("{topic} has an end"), || {
        directory.refresh();
        let ask = |leader: super::directory::Leader| {
            directory
                .connect(leader.node, WAIT_TIMEOUT)
                .and_then(|mut wire| latest(&mut wire, &place, leader.epoch, 0))
                .ok()
        };
        directory.leader(0).and_then(ask)
    });
    for (node, address) in brokers {
        let read = || Wire::connect(address).and_then(|mut wire| read_table(&mut wire, topic, end)).ok();
        // A tombstone can go while a reader is on its way to it. The next read does not see its key either.
        let (mut before, mut table) = (None, read());
        while (table.is_none() || table != before) && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
            before = std::mem::replace(&mut table, read());
        }
        history.add(Event::Tabled { node: *node, table });
    }
}

/// The last committed value of each key below `end`. An error if the replica does not serve that far.
fn read_table(wire: &mut Wire, topic: &str, end: i64) -> io::Result<BTreeMap<String, Value>> {
    let (mut table, mut position) = (BTreeMap::new(), 0);
    while position < end {
        let data = fetch_committed(wire, &PartitionId::new(topic, 0), position)?;
        let next = visit_committed(&data, |_, key, value| {
            let key = String::from_utf8_lossy(key?).into_owned();
            match value {
                Some(text) => table.insert(key, Value::parse(text)?),
                None => table.remove(&key),
            };
            Some(())
        });
        position = next.ok_or_else(|| io::Error::other("no records"))?;
    }
    Ok(table)
}

/// Fetches from a leader or a follower with `read_committed`.
pub(super) fn fetch_committed(
    wire: &mut Wire,
    place: &PartitionId,
    position: i64,
) -> io::Result<PartitionData> {
    let partition = FetchPartition::default()
        .with_partition(place.partition)
        .with_fetch_offset(position)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(name(&place.topic)).with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_isolation_level(1)
        .with_topics(vec![topic]);
    match wire.call(12, &request)?.responses.pop().and_then(|mut topic| topic.partitions.pop()) {
        Some(data) if data.error_code == 0 => Ok(data),
        data => Err(io::Error::other(format!(
            "error {:?} at offset {position}",
            data.map(|data| data.error_code)
        ))),
    }
}

/// Visits the offset, key and value of each committed record, filtered as the Java client does. Returns the next position.
pub(super) fn visit_committed(
    data: &PartitionData,
    mut visit: impl FnMut(i64, Option<&[u8]>, Option<&[u8]>) -> Option<()>,
) -> Option<i64> {
    let mut coming: Vec<_> = data.aborted_transactions.iter().flatten().collect();
    coming.sort_by_key(|txn| std::cmp::Reverse(txn.first_offset));
    let (mut aborting, mut next) = (Vec::new(), None);
    for batch in batches(data.records.as_deref()?).flatten() {
        let (header, mut scratch) = (batch.header().ok()?, Vec::new());
        while let Some(txn) = coming.pop_if(|txn| txn.first_offset <= header.last_offset()) {
            aborting.push(txn.producer_id.0);
        }
        for record in batch.open_records(1 << 20, &mut scratch).ok()? {
            let record = record.ok()?;
            if header.is_control() {
                let key = record.key?;
                // The key of a marker is its version and its type. Type 0 aborts.
                aborting.retain(|id| *id != header.producer_id || !key.ends_with(&[0, 0]));
            } else if !aborting.contains(&header.producer_id) {
                visit(header.base_offset + i64::from(record.offset_delta), record.key, record.value)?;
            }
        }
        next = Some(header.next_offset());
    }
    next
}
