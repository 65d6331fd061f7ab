//! The producer and the group consumer of our client library, as an application uses them. They hide leaders, epochs and high
//! watermarks, so the rules about these need the raw clients of `producer` and `reader`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use client::{Client, Rebalance, RebalanceListener, Record};
use tokio::task::JoinSet;

use super::directory::Addresses;
use super::reader::Ends;
use crate::verify::history::{BatchOutcome, Event, History, PartitionId, Value, now};

const PRODUCER: u32 = 700;
const CONSUMER: u32 = 701;
/// The time between two records.
const RECORD_INTERVAL: Duration = Duration::from_millis(5);
/// How long the consumer may take to reach the end. It may have to wait for the end of its own earlier session.
const CATCH_UP: Duration = Duration::from_secs(60);

/// What the producer and the consumer work on.
#[derive(Clone, Copy)]
pub struct Work<'a> {
    /// The bootstrap addresses.
    pub brokers: &'a Addresses,
    /// The topic, and the name of the group.
    pub topic: &'a str,
    /// The number of its partitions.
    pub partitions: i32,
    /// Gets all events.
    pub history: &'a History,
}

/// Counts the assignments of the consumer.
struct Generation(Arc<AtomicU32>);

impl RebalanceListener for Generation {
    async fn assigned(&mut self, _: &Rebalance) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    async fn revoked(&mut self, _: &Rebalance) {}
}

impl Work<'_> {
    /// Writes to all partitions in turn until it has to stop. Returns when every record has a result.
    pub fn produce(self, stop: &AtomicBool) {
        run(async {
            let producer = self.client("classic").producer().expect("a producer");
            let mut results = JoinSet::new();
            for (number, partition) in (0..).zip((0..self.partitions).cycle()) {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                let value = Value { process: PRODUCER, life: 0, number };
                let (place, text) = (PartitionId::new(self.topic, partition), value.text(100));
                self.history.add(Event::Sent { at: now(), place, values: vec![value], idempotent: true });
                let sent = producer.send(Record::to(self.topic).partition(partition).value(&text)).await;
                let history = self.history.clone();
                results.spawn(async move {
                    // After an error, the record may exist or not.
                    let Ok(delivery) = sent else { return };
                    let Ok(position) = delivery.await else { return };
                    let outcome = BatchOutcome::Acknowledged { offset: position.offset, leader: None };
                    history.add(Event::Answered { at: now(), first: value, outcome });
                });
                tokio::time::sleep(RECORD_INTERVAL).await;
            }
            results.join_all().await;
        });
    }

    /// Reads in a group of this `group.protocol` with automatic commits, until the end offsets are known and reached.
    ///
    /// # Panics
    /// If the consumer leaves out a record, also between two assignments, or does not reach the ends.
    pub fn consume(self, protocol: &str, ends: &Ends) {
        run(async {
            let mut consumer = self.client(protocol).consumer().expect("a consumer");
            let generation = Arc::new(AtomicU32::new(0));
            consumer.listen(Generation(Arc::clone(&generation)));
            consumer.subscribe([self.topic]).expect("a subscription");
            let mut reached: BTreeMap<i32, i64> = (0..self.partitions).map(|index| (index, 0)).collect();
            let (mut deadline, mut last_error) = (None, None);
            loop {
                let began = now();
                let records = consumer.poll(Duration::from_millis(50)).await;
                for record in records.map_err(|e| last_error = Some(e)).unwrap_or_default() {
                    let next = reached.entry(record.partition).or_default();
                    assert!(
                        record.offset <= *next,
                        "the library has left out offset {next} before {record:?}"
                    );
                    *next = (record.offset + 1).max(*next);
                    self.history.add(Event::Polled {
                        began,
                        at: now(),
                        process: CONSUMER,
                        generation: generation.load(Ordering::Relaxed),
                        source: None,
                        place: PartitionId::new(self.topic, record.partition),
                        position: None,
                        high_watermark: None,
                        records: vec![(record.offset, record.value.as_deref().and_then(Value::parse))],
                        epochs: Vec::new(),
                    });
                }
                let Some(ends) = ends.lock().expect("nobody panicked").clone() else { continue };
                if ends.iter().all(|(partition, end)| reached[partition] >= *end) {
                    return;
                }
                let is_late = Instant::now() > *deadline.get_or_insert_with(|| Instant::now() + CATCH_UP);
                assert!(!is_late, "the library has read up to {reached:?} of {ends:?}: {last_error:?}");
            }
        });
    }

    fn client(&self, protocol: &str) -> Client {
        let addresses: Vec<&str> = self.brokers.iter().map(|(_, address)| address.as_str()).collect();
        let group = format!("library-{}", self.topic);
        let mut builder = Client::builder().bootstrap_servers(addresses.join(",")).group_id(group);
        let settings = [
            ("group.protocol", protocol),
            ("auto.offset.reset", "earliest"),
            ("auto.commit.interval.ms", "200"),
            ("compression.type", "snappy"),
            // A broker that is frozen or cut off keeps its connections.
            ("request.timeout.ms", "2000"),
        ];
        for (key, value) in settings {
            builder = builder.set(key, value).expect("a known key");
        }
        builder.build().expect("a client")
    }
}

/// The runtime has no thread of its own, so its sockets are in the network namespace of this thread.
pub(super) fn run(work: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(work);
}
