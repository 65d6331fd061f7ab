//! Sends records to topics.
//!
//! ```text
//!   send ─▶ Accumulator (a batch for each partition) ─▶ Sender ─▶ leaders
//!                 ▲ results ──────────────────────────────┘
//! ```
//! `send` encodes a record into its batch immediately, and everything after that works on batches.
//! `accumulator.rs` and `lane.rs` decide what to send and when, without IO.

mod accumulator;
mod delivery;
mod failures;
mod lane;
mod memory;
mod owned;
mod request;
mod sender;
#[cfg(test)]
mod tests;
mod transaction;

use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use protocol::ErrorCode;
use protocol::batch::RecordData;
use protocol::compress::Codec;
use tokio::sync::{Notify, SemaphorePermit};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::accumulator::{Accumulator, Addressed, NotTaken, Rules, memory_of};
use self::delivery::Outcome;
pub use self::delivery::{Delivery, Position};
use self::lane::Pace;
use self::memory::Memory;
pub use self::owned::OwnedRecord;
use self::sender::{Sender, Shared};
use self::transaction::Transactions;
use crate::client::Client;
use crate::config::java_keys::Scope;
use crate::config::{Acks, Config, ConfigError};
use crate::error::{Error, Result};
use crate::retry::random;

/// The maximum number of in-flight batches per partition with idempotence. A broker detects duplicates only
/// among a producer's last five batches.
const MAX_IDEMPOTENT_IN_FLIGHT: usize = 5;

/// A record to send. It borrows its topic, key, value and headers, which [`Producer::send`] copies.
/// Bind a computed value to a variable and pass it by reference, or use an [`OwnedRecord`]:
///
/// ```
/// use minikafka_client::Record;
///
/// let total = format!("{} EUR", 3 * 4);
/// let record = Record::to("orders").key("customer-7").value(&total);
/// ```
///
/// To forward a key or value that may be null, set it only if it exists:
///
/// ```
/// # fn example(received: &minikafka_client::Received) -> minikafka_client::Record<'_> {
/// let mut record = minikafka_client::Record::to("invoices");
/// if let Some(key) = &received.key {
///     record = record.key(key);
/// }
/// # record
/// # }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    topic: &'a str,
    partition: Option<i32>,
    timestamp: Option<i64>,
    data: RecordData<'a>,
}

impl<'a> Record<'a> {
    /// Creates a record for this topic, with a null key and a null value.
    pub fn to(topic: &'a str) -> Self {
        Self { topic, partition: None, timestamp: None, data: RecordData::default() }
    }

    /// Sets the key. By default, records with the same key go to the same partition.
    #[must_use]
    pub fn key<K: AsRef<[u8]> + ?Sized>(mut self, key: &'a K) -> Self {
        self.data.key = Some(key.as_ref());
        self
    }

    /// Sets the value. A record with a key but no value is a tombstone, which deletes the key from a
    /// compacted topic.
    #[must_use]
    pub fn value<V: AsRef<[u8]> + ?Sized>(mut self, value: &'a V) -> Self {
        self.data.value = Some(value.as_ref());
        self
    }

    /// Sets the headers, as pairs of a name and an optional value.
    ///
    /// ```
    /// # use minikafka_client::Record;
    /// let headers = [("shop".as_bytes(), Some("berlin".as_bytes()))];
    /// let record = Record::to("orders").value("12 EUR").headers(&headers);
    /// ```
    #[must_use]
    pub fn headers(mut self, headers: &'a [(&'a [u8], Option<&'a [u8]>)]) -> Self {
        self.data.headers = headers;
        self
    }

    /// Sets the partition, bypassing the partitioner.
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

/// Sends records to topics in batches. Create one with [`Client::producer`].
///
/// Clones share the same buffer and background task. After the last clone is dropped, the task still sends
/// the buffered records as long as the runtime is alive. Call [`Producer::flush`] before the program exits.
///
/// The records of a partition are written in the order of the calls to [`Producer::send`], even across
/// retries. With `enable.idempotence` and `acks=all`, the defaults, retries do not write duplicates.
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
    /// Creates a producer with this client's configuration.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the producer settings are invalid or conflict, such as a
    /// `transactional.id` without idempotence.
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    pub fn producer(&self) -> Result<Producer> {
        let (client, config) = (self.for_scope(Scope::Producer)?, self.config());
        let id = Some(&config.transactional_id).filter(|id| !id.is_empty());
        let accumulator = Accumulator::new(rules(config)?);
        let shared = Arc::new(Shared {
            failures: accumulator.failures.clone(),
            transactions: id.map(|id| Mutex::new(Transactions::new(id))),
            accumulator: Mutex::new(accumulator),
            memory: Memory::new(config.buffer_memory),
            created: Instant::now(),
            wake: Notify::new(),
            adding: tokio::sync::Mutex::default(),
            client,
        });

        let open = CancellationToken::new();
        net::tasks::spawn(Sender::new(shared.clone(), open.clone()).run());
        Ok(Producer { shared, _open: Arc::new(open.drop_guard()) })
    }
}

/// Validates the producer settings, and extracts those that the accumulator needs.
fn rules(config: &Config) -> Result<Rules> {
    let is_idempotent = config.enable_idempotence && config.acks == Acks::All && config.retries > 0;
    let max_in_flight = config.max_in_flight_requests_per_connection;
    if max_in_flight == 0 || (is_idempotent && max_in_flight > MAX_IDEMPOTENT_IN_FLIGHT) {
        let reason =
            format!("must be at least 1, and at most {MAX_IDEMPOTENT_IN_FLIGHT} with enable.idempotence");
        let key = "max.in.flight.requests.per.connection";
        return Err(ConfigError::Value { key, value: max_in_flight.to_string(), reason }.into());
    }

    if !is_idempotent && !config.transactional_id.is_empty() {
        let reason = "requires enable.idempotence, acks=all and retries above 0".to_owned();
        let value = config.transactional_id.clone();
        return Err(ConfigError::Value { key: "transactional.id", value, reason }.into());
    }

    if !config.compression_type.is_available() {
        let codec = config.compression_type.name();
        let reason = format!("this needs the cargo feature `{codec}` of minikafka-client");
        return Err(ConfigError::Value { key: "compression.type", value: codec.to_owned(), reason }.into());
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
            // Without sequence numbers, a retried batch could be written after its successor.
            in_flight: if is_idempotent { max_in_flight } else { 1 },
            backoff: config.retry_backoff,
            backoff_max: config.retry_backoff_max,
            retries: config.retries,
        },
        delivery_timeout: config.delivery_timeout,
        max_request_size: config.max_request_size,
        // Beyond this limit, the sender would block on one connection and stall all the others.
        max_in_flight: max_in_flight.min(net::client::MAX_QUEUED_REQUESTS),
        is_idempotent,
        partitioner: config.partitioner.clone(),
        key_hash: config.key_hash,
        ignores_keys: config.partitioner_ignore_keys,
    })
}

impl Producer {
    /// Appends a record to a batch, which is sent in the background. Await the returned [`Delivery`] to learn
    /// whether the record was written, and at which offset.
    ///
    /// This call waits only if `buffer.memory` is full, or if it has to fetch the topic's metadata.
    /// Overlapping calls for a topic keep the order in which they were first polled.
    ///
    /// # Cancellation safety
    ///
    /// If the future is dropped before it completes, the record is not sent, unless a later call for the same
    /// topic has completed first, and has taken the record along to keep the order. A metadata lookup
    /// continues, so a later call can succeed at once.
    ///
    /// # Errors
    ///
    /// - [`Error::TooLarge`] if the record exceeds `max.request.size` or `buffer.memory`.
    /// - [`Error::Full`] if the buffer stays full for `max.block.ms`.
    /// - [`Error::Missing`] if the record's partition does not exist.
    /// - [`Error::Transaction`] if a transactional producer has no open transaction, and [`Error::MustAbort`]
    ///   if the transaction has failed.
    ///
    /// It also fails if the topic's metadata cannot be fetched within `max.block.ms`, or if the producer has
    /// been fenced. The waits for memory and for metadata can each take `max.block.ms`.
    pub async fn send(&self, record: Record<'_>) -> Result<Delivery> {
        let size = memory_of(&record.data);
        let permits = self.check_size(size)?;
        let Record { topic, partition, timestamp, data } = record;
        let record = Addressed { topic, partition, timestamp: timestamp.unwrap_or_else(net::wall_ms), data };

        if let Ok(permit) = self.shared.memory.free.try_acquire_many(permits)
            && let Some(delivery) = self.append(&record)?
        {
            // The sender returns the memory when the batch completes.
            permit.forget();
            return Ok(delivery);
        }
        // Boxed, so that the usual send needs only a small future.
        Box::pin(self.send_queued(&record, size)).await
    }

    /// Appends a record behind those that wait for the same topic. `None` if its topic or partition is not
    /// known.
    fn append(&self, record: &Addressed<'_>) -> Result<Option<Delivery>> {
        let (mut accumulator, now) = (self.lock_if_open()?, Instant::now());
        let mut wake = !accumulator.waiting_sends.is_empty()
            && accumulator.append_waiting(record.topic, u64::MAX, now).0;
        let appended = accumulator.append(record, now).ok();
        drop(accumulator);

        wake |= appended.as_ref().is_some_and(|appended| appended.wake);
        if wake {
            self.shared.wake.notify_one();
        }
        Ok(appended.map(|appended| appended.delivery))
    }

    /// Holding this lock keeps the sender and the transaction from ending between the check and an append.
    fn lock_if_open(&self) -> Result<MutexGuard<'_, Accumulator>> {
        let accumulator = self.shared.accumulator.lock();
        if let Some(transactions) = &self.shared.transactions {
            transactions.lock().check_open()?;
        }
        if self.shared.memory.free.is_closed() { Err(Error::Closed) } else { Ok(accumulator) }
    }

    /// Queues a record, and waits until this call or a later one has appended it.
    async fn send_queued(&self, record: &Addressed<'_>, size: usize) -> Result<Delivery> {
        let (number, mut appended) = self.shared.accumulator.lock().waiting_sends.join(record);
        let mut queued = QueuedSend { producer: self, topic: record.topic, number, size, permit: None };
        let result = tokio::select! {
            biased;
            Ok(delivery) = &mut appended => return Ok(delivery),
            result = queued.wait_and_append() => result,
        };

        // Until the turn is given up, a later call can still append the record.
        drop(queued);
        appended.try_recv().map_err(|_| result.err().unwrap_or(Error::Closed))
    }

    /// Sends all buffered records without waiting for `linger.ms`, and waits until each has succeeded or
    /// failed. Dropping the future does not cancel any record.
    ///
    /// # Errors
    ///
    /// Returns the first error since the last flush that its record's [`Delivery`] has not returned, or that of
    /// a record that it has waited for. Other records may have failed too. All clones share one list of errors, so
    /// a task that needs the result of its own records awaits their deliveries.
    pub async fn flush(&self) -> Result<()> {
        let waited = self.wait_for_batches(false).await;
        self.shared.failures.take_first().and(waited)
    }

    /// Awaits `room`, and meanwhile sends batches without waiting for `linger.ms`, as when `buffer.memory` is full.
    ///
    /// Use this if the program limits its pending records. While it waits for one of them, no record arrives that a
    /// batch could linger for.
    ///
    /// ```no_run
    /// # async fn example(producer: minikafka_client::Producer) -> minikafka_client::Result<()> {
    /// use minikafka_client::Record;
    ///
    /// let mut pending = std::collections::VecDeque::new();
    /// for number in 0..1_000_000 {
    ///     pending.push_back(producer.send(Record::to("numbers").value(&number.to_string())).await?);
    ///     if pending.len() == 1000 && let Some(oldest) = pending.pop_front() {
    ///         producer.wait_for_room(oldest).await?;
    ///     }
    /// }
    /// producer.flush().await
    /// # }
    /// ```
    pub async fn wait_for_room<F: Future>(&self, room: F) -> F::Output {
        let (mut room, mut skip_linger) = (std::pin::pin!(room), None);
        std::future::poll_fn(|context| {
            let poll = room.as_mut().poll(context);
            if poll.is_pending() {
                skip_linger.get_or_insert_with(|| SkipLingerGuard::new(&self.shared));
            }
            poll
        })
        .await
    }

    /// Waits for the results of all current batches. With `include_expired`, it also waits for the requests
    /// of batches whose delivery timeout expired in flight. Returns their first unseen error.
    async fn wait_for_batches(&self, include_expired: bool) -> Result<()> {
        let _skip_linger = SkipLingerGuard::new(&self.shared);
        let mut unfinished = self.shared.accumulator.lock().unfinished();
        let mut result = Ok(());
        while let Some(outcome) = unfinished.pop() {
            match outcome.await.map_err(|_| Error::Closed)? {
                Outcome::Split { halves, .. } => unfinished.extend(halves.iter().cloned()),
                Outcome::Late { end, .. } if include_expired => unfinished.push((*end).clone()),
                Outcome::Late { failure, .. } | Outcome::Done(Err(failure)) => {
                    result = failure.unseen().and(result)
                }
                Outcome::Done(Ok(_)) => {}
            }
        }
        result
    }

    /// Checks a record's size against the limits, and returns it as a number of memory permits.
    fn check_size(&self, size: usize) -> Result<u32> {
        let config = self.shared.client.config();
        let limit = config.max_request_size.min(config.buffer_memory);
        u32::try_from(size).ok().filter(|_| size <= limit).ok_or(Error::TooLarge { size, limit })
    }

    async fn wait_for_memory(&self, size: usize) -> Result<SemaphorePermit<'_>> {
        if let Ok(permit) = self.shared.memory.free.try_acquire_many(self.check_size(size)?) {
            return Ok(permit);
        }

        // Lingering batches hold memory, so send them now.
        let _skip_linger = SkipLingerGuard::new(&self.shared);
        let limit = self.shared.client.config().max_block;
        // A task that has used up its budget would otherwise lose its place to later sends.
        let permit =
            tokio::task::coop::unconstrained(self.shared.memory.free.acquire_many(self.check_size(size)?));
        let permit = tokio::time::timeout(limit, permit).await;
        permit.map_err(|_| Error::Full(limit))?.map_err(|_| Error::Closed)
    }
}

/// A waiting send's place in its topic's queue. Dropping it withdraws the record, unless it has been
/// appended.
struct QueuedSend<'a> {
    producer: &'a Producer,
    topic: &'a str,
    number: u64,
    size: usize,
    permit: Option<SemaphorePermit<'a>>,
}

impl QueuedSend<'_> {
    async fn wait_and_append(&mut self) -> Result<()> {
        self.permit = Some(self.producer.wait_for_memory(self.size).await?);
        let (Shared { client, accumulator, created, .. }, topic) = (&*self.producer.shared, self.topic);

        // If the accumulator does not know the topic or partition, try the cache, and then the cluster.
        let mut taken = self.append()?;
        let cached = taken.is_err().then(|| client.metadata().read_since(topic, *created, Instant::now()));
        if let Some(cached) = cached.flatten() {
            accumulator.lock().learn(topic, &cached.partitions, random());
            taken = self.append()?;
        }
        if taken.is_err() {
            let fresh = client.topic_to_write(topic).await?;
            accumulator.lock().learn(topic, &fresh.partitions, random());
            taken = self.append()?;
        }

        let what = match taken {
            Ok(()) => return Ok(()),
            Err(NotTaken::UnknownTopic) => format!("topic {topic} has no partitions"),
            Err(NotTaken::UnknownPartition(partitions)) => {
                format!("topic {topic} has {partitions} partitions, so the record's partition does not exist")
            }
        };
        Err(Error::missing(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, what))
    }

    fn append(&self) -> Result<std::result::Result<(), NotTaken>> {
        let (wake, taken) =
            self.producer.lock_if_open()?.append_waiting(self.topic, self.number, Instant::now());
        if wake {
            self.producer.shared.wake.notify_one();
        }
        Ok(taken)
    }
}

impl Drop for QueuedSend<'_> {
    fn drop(&mut self) {
        let Shared { accumulator, memory, .. } = &*self.producer.shared;
        if !accumulator.lock().waiting_sends.leave(self.topic, self.number) {
            // The sender returns the memory when the batch completes.
            self.permit.take().map_or_else(|| memory.take(self.size), SemaphorePermit::forget);
        }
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
