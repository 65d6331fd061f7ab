//! Sends records to topics.
//!
//! ```text
//!   send ─▶ Accumulator (a batch for each partition) ─▶ Sender ─▶ leaders
//!                 ▲ results ──────────────────────────────┘
//! ```
//! A record is encoded into its batch at once. After that, only batches are handled. What is sent when, and in which
//! order, is decided without IO in `accumulator.rs` and `lane.rs`.

mod accumulator;
mod delivery;
mod lane;
mod request;
mod sender;
#[cfg(test)]
mod tests;
mod transaction;

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::batch::RecordData;
use protocol::compress::Codec;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::accumulator::{Accumulator, Addressed, Appended, NotTaken, Rules, memory_of};
use self::delivery::Outcome;
pub use self::delivery::{Delivery, Position};
use self::lane::Pace;
use self::sender::{Sender, Shared};
use self::transaction::Transactions;
use crate::client::Client;
use crate::config::java_keys::Scope;
use crate::config::{Acks, Config, ConfigError};
use crate::error::{Error, Result};
use crate::retry::random;

/// Idempotent batches of one partition that may be on their way. The broker remembers the last five.
const MAX_IDEMPOTENT_IN_FLIGHT: usize = 5;

/// A record to be written. It refers to the bytes of the caller.
///
/// ```
/// use minikafka_client::Record;
///
/// let record = Record::to("orders").key("customer-7").value(r#"{"total": 12}"#);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    topic: &'a str,
    partition: Option<i32>,
    timestamp: Option<i64>,
    data: RecordData<'a>,
}

impl<'a> Record<'a> {
    /// Begins a record for this topic, without a key and without a value.
    pub fn to(topic: &'a str) -> Self {
        Self { topic, partition: None, timestamp: None, data: RecordData::default() }
    }

    /// Sets the key. Records with the same key go to the same partition.
    #[must_use]
    pub fn key<K: AsRef<[u8]> + ?Sized>(mut self, key: &'a K) -> Self {
        self.data.key = Some(key.as_ref());
        self
    }

    /// Sets the value. A record with a key and without a value deletes the key from a compacted topic.
    #[must_use]
    pub fn value<V: AsRef<[u8]> + ?Sized>(mut self, value: &'a V) -> Self {
        self.data.value = Some(value.as_ref());
        self
    }

    /// Sets the headers: names with their values.
    ///
    /// ```
    /// # use minikafka_client::Record;
    /// let record = Record::to("orders").value("12 EUR").headers(&[(b"shop", Some(b"berlin"))]);
    /// ```
    #[must_use]
    pub fn headers(mut self, headers: &'a [(&'a [u8], Option<&'a [u8]>)]) -> Self {
        self.data.headers = headers;
        self
    }

    /// Chooses the partition.
    #[must_use]
    pub fn partition(mut self, partition: i32) -> Self {
        self.partition = Some(partition);
        self
    }

    /// Sets the timestamp in milliseconds since 1970. The default is the current time.
    #[must_use]
    pub fn timestamp(mut self, ms: i64) -> Self {
        self.timestamp = Some(ms);
        self
    }
}

/// Sends records. Its clones share their batches. When the last one is dropped, it still sends what it has.
///
/// The records of a partition are written in the order of the calls to [`Producer::send`], whatever fails on the way.
/// With `enable.idempotence` and `acks=all`, the defaults, each is written once.
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// use minikafka_client::Record;
///
/// let producer = client.producer()?;
/// let sent = producer.send(Record::to("orders").key("customer-7").value("12 EUR")).await?;
/// println!("written at offset {:?}", sent.await?.offset);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Producer {
    shared: Arc<Shared>,
    _open: Arc<DropGuard>,
}

impl Client {
    /// Makes a producer with the configuration of this client.
    ///
    /// # Errors
    ///
    /// The configuration contradicts itself.
    ///
    /// # Panics
    ///
    /// The caller is not in a tokio runtime.
    pub fn producer(&self) -> Result<Producer> {
        let (client, config) = (self.for_scope(Scope::Producer)?, self.config());
        let id = Some(&config.transactional_id).filter(|id| !id.is_empty());
        let shared = Arc::new(Shared {
            transactions: id.map(|id| Mutex::new(Transactions::new(id))),
            accumulator: Mutex::new(Accumulator::new(rules(config)?)),
            memory: Semaphore::new(config.buffer_memory.min(Semaphore::MAX_PERMITS)),
            wake: Notify::new(),
            adding: tokio::sync::Mutex::default(),
            client,
        });
        let open = CancellationToken::new();
        tokio::spawn(Sender::new(shared.clone(), open.clone()).run());
        Ok(Producer { shared, _open: Arc::new(open.drop_guard()) })
    }
}

fn rules(config: &Config) -> Result<Rules> {
    let is_idempotent = config.enable_idempotence && config.acks == Acks::All && config.later().retries > 0;
    let max_in_flight = config.max_in_flight_requests_per_connection;
    if max_in_flight == 0 || (is_idempotent && max_in_flight > MAX_IDEMPOTENT_IN_FLIGHT) {
        let reason = format!("must be between 1 and {MAX_IDEMPOTENT_IN_FLIGHT} with enable.idempotence");
        let key = "max.in.flight.requests.per.connection";
        return Err(ConfigError::Value { key, value: max_in_flight.to_string(), reason }.into());
    }
    if !is_idempotent && !config.transactional_id.is_empty() {
        let reason = "requires enable.idempotence, acks=all and retries above 0".to_owned();
        let value = config.transactional_id.clone();
        return Err(ConfigError::Value { key: "transactional.id", value, reason }.into());
    }
    let (key, level, levels) = match config.compression_type {
        Codec::Zstd => ("compression.zstd.level", config.compression_zstd_level, -131_072..=22),
        _ => ("compression.gzip.level", config.compression_gzip_level, 1..=9),
    };
    if config.compression_level().is_some() && !levels.contains(&level) {
        let reason = format!("must be between {} and {}", levels.start(), levels.end());
        return Err(ConfigError::Value { key, value: level.to_string(), reason }.into());
    }
    Ok(Rules {
        pace: Pace {
            batch_size: config.batch_size,
            linger: config.linger,
            // Without numbers, a batch that comes again would come after its successor.
            in_flight: if is_idempotent { max_in_flight } else { 1 },
            backoff: config.retry_backoff,
            backoff_max: config.retry_backoff_max,
            retries: config.later().retries,
        },
        delivery_timeout: config.delivery_timeout,
        max_request_size: config.max_request_size,
        // With more, the sender would wait for one connection, and stand still for all others.
        max_in_flight: max_in_flight.min(net::client::MAX_QUEUED_REQUESTS),
        is_idempotent,
        partitioner: config.partitioner.clone(),
        ignores_keys: config.later().partitioner_ignore_keys,
    })
}

impl Producer {
    /// Puts a record into a batch. Waits while `buffer.memory` is full, or until the topic is known. Await the result
    /// to learn whether the record was written, and where.
    ///
    /// # Errors
    ///
    /// The record is too large, its partition does not exist, or there is no topic or no place for it within
    /// `max.block.ms`.
    pub async fn send(&self, record: Record<'_>) -> Result<Delivery> {
        let size = memory_of(&record.data);
        let permit = match self.shared.memory.try_acquire_many(self.bytes(size)?) {
            Ok(permit) => permit,
            Err(_) => self.wait_for_memory(size).await?,
        };
        let timestamp = record.timestamp.unwrap_or_else(net::wall_ms);
        let Record { topic, partition, data, .. } = record;
        let addressed = Addressed { topic, partition, timestamp, data };
        let mut appended = self.append(&addressed)?;
        if appended.is_err() {
            self.learn(topic).await?;
            appended = self.append(&addressed)?;
        }
        match appended {
            Ok(appended) => {
                permit.forget();
                if appended.wake {
                    self.shared.wake.notify_one();
                }
                Ok(appended.delivery)
            }
            Err(NotTaken::UnknownTopic) => Err(Error::missing(
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                format!("topic {topic} has no partitions"),
            )),
            Err(NotTaken::UnknownPartition(partitions)) => {
                let what = format!(
                    "topic {topic} has {partitions} partitions, so the record's partition does not exist"
                );
                Err(Error::missing(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, what))
            }
        }
    }

    fn append(&self, record: &Addressed<'_>) -> Result<std::result::Result<Appended, NotTaken>> {
        let mut accumulator = self.shared.accumulator.lock();
        if let Some(transactions) = &self.shared.transactions {
            transactions.lock().check_open()?;
        }
        Ok(accumulator.append(record, Instant::now()))
    }

    /// Sends all records so far without waiting for more, and waits until each has a result.
    pub async fn flush(&self) {
        self.wait_for_batches(false).await;
    }

    /// With `until_gone`, this also waits for requests whose records have had their time.
    async fn wait_for_batches(&self, until_gone: bool) {
        let _skip_linger = SkipLingerGuard::new(&self.shared);
        let mut unfinished = self.shared.accumulator.lock().unfinished();
        while let Some(outcome) = unfinished.pop() {
            // Who sent the record gets its result.
            match outcome.await {
                Ok(Outcome::Split { halves, .. }) => unfinished.extend(halves.iter().cloned()),
                Ok(Outcome::Late { end, .. }) if until_gone => unfinished.push((*end).clone()),
                _ => {}
            }
        }
    }

    /// Checks the size of a record.
    fn bytes(&self, size: usize) -> Result<u32> {
        let config = self.shared.client.config();
        let limit = config.max_request_size.min(config.buffer_memory);
        u32::try_from(size).ok().filter(|_| size <= limit).ok_or(Error::TooLarge { size, limit })
    }

    async fn wait_for_memory(&self, size: usize) -> Result<SemaphorePermit<'_>> {
        let _skip_linger = SkipLingerGuard::new(&self.shared);
        let limit = self.shared.client.config().max_block;
        let permit = tokio::time::timeout(limit, self.shared.memory.acquire_many(self.bytes(size)?)).await;
        permit.map_err(|_| Error::Full(limit))?.map_err(|_| Error::Closed)
    }

    /// Asks for the partitions of a topic. The cluster may create it.
    async fn learn(&self, topic: &str) -> Result<()> {
        let found = self.shared.client.topic_to_write(topic).await?;
        self.shared.accumulator.lock().learn(topic, &found.partitions, random());
        Ok(())
    }
}

/// While this guard exists, batches are sent without waiting for `linger.ms`.
struct SkipLingerGuard<'a>(&'a Shared);

impl<'a> SkipLingerGuard<'a> {
    fn new(shared: &'a Shared) -> Self {
        shared.accumulator.lock().skip_linger_count += 1;
        shared.wake.notify_one();
        Self(shared)
    }
}

impl Drop for SkipLingerGuard<'_> {
    fn drop(&mut self) {
        self.0.accumulator.lock().skip_linger_count -= 1;
    }
}
