//! Reads, processes and writes in transactions, and recovers from those that fail.
//!
//! ```text
//!   New ─▶ Idle ─poll─▶ Open ─offsets sent─▶ Committing ─▶ Idle
//!                         └──▶ Aborting ◀────────┘
//!                                 └─▶ Idle, with the consumer rewound
//! ```
//! The stage is stored before each wait, so the next call can finish whatever a cancelled call has left.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use protocol::ErrorCode;

use crate::client::Client;
use crate::config::IsolationLevel;
use crate::consumer::{Consumer, ConsumerHandle};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;
use crate::producer::Producer;
use crate::records::Received;
use crate::retry::{closed_without_response, closing_time, random};
use crate::worker::conclude;

/// The least time between two transactions that only commit past markers and aborted records.
const MIN_IDLE_COMMIT_INTERVAL: Duration = Duration::from_millis(100);

/// Processes the records of some topics exactly once: what you write for them, and their offsets, are
/// committed in one transaction. Create one with [`Client::processor`].
///
/// ```no_run
/// use minikafka_client::{Client, Producer, Received, Record, Result};
///
/// async fn bill(orders: &[Received], producer: &Producer) -> Result<()> {
///     for order in orders {
///         let invoice = format!("invoice for order {}", order.offset);
///         drop(producer.send(Record::to("invoices").value(&invoice)).await?);
///     }
///     Ok(())
/// }
///
/// # async fn example() -> Result<()> {
/// let client = Client::builder().bootstrap_servers("localhost:9092").group_id("billing").build()?;
/// client.processor(["orders"])?.run(tokio::signal::ctrl_c(), bill).await
/// # }
/// ```
///
/// Without a `transactional.id`, it uses the group's name with a random suffix. After a crash, its partitions
/// and the readers of its output then wait for `transaction.timeout.ms`. If each instance has an id of its own
/// and keeps it, a restart aborts the old transaction at once.
///
/// Only writes through the given producer are exactly-once: your function can be called again with the same
/// records.
///
/// Inside `tokio::spawn`, pass an `async fn`, or write `async move |…|`. The compiler rejects a closure that
/// borrows there, with "implementation of `Send` is not general enough".
#[derive(Debug)]
pub struct Processor {
    client: Client,
    consumer: Consumer,
    producer: Producer,
    stage: Stage,
    /// The most records for the next transaction.
    batch_limit: usize,
    /// Whether the transactional id is random, so that no other instance can have it.
    has_own_id: bool,
    /// Whether the last `write` has outlasted `transaction.timeout.ms`.
    has_timed_out: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The producer has no producer id yet.
    New,
    Idle,
    Open,
    /// The outcome is unknown until the coordinator responds, so the commit cannot become an abort before
    /// that.
    Committing,
    Aborting,
}

impl Client {
    /// Creates a [`Processor`] that subscribes to these topics. Whatever the configuration says, it reads
    /// with `isolation.level=read_committed`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if `group.id` is not set, and otherwise fails like [`Client::consumer`] and
    /// [`Client::producer`].
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    pub fn processor<T: Into<String>>(&self, topics: impl IntoIterator<Item = T>) -> Result<Processor> {
        let mut config = self.config().clone();
        config.isolation_level = IsolationLevel::ReadCommitted;
        config.enable_auto_commit = false;
        let has_own_id = config.transactional_id.is_empty();
        if has_own_id {
            config.transactional_id = format!("{}-{:08x}{:08x}", config.group_id, random(), random());
        }

        let batch_limit = config.max_poll_records.max(1);
        let client = self.reconfigured(config)?;
        let producer = client.producer()?;
        let mut consumer = client.consumer()?;
        consumer.subscribe(topics)?;
        Ok(Processor {
            client,
            consumer,
            producer,
            stage: Stage::New,
            batch_limit,
            has_own_id,
            has_timed_out: false,
        })
    }
}

impl Processor {
    /// Calls [`Processor::process`] until `shutdown` completes or an error occurs, and closes the processor. A
    /// transaction whose commit has not begun by then is aborted.
    ///
    /// # Errors
    ///
    /// Returns the first error of [`Processor::process`] or [`Processor::close`].
    pub async fn run<E: From<Error>>(
        mut self,
        shutdown: impl Future,
        mut write: impl AsyncFnMut(&[Received], &Producer) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        let work = async {
            let mut shutdown = std::pin::pin!(shutdown.map(drop));
            loop {
                tokio::select! {
                    biased;
                    () = &mut shutdown => return Ok(()),
                    processed = self.process_with(&mut write) => processed?,
                };
            }
        };

        let worked = AssertUnwindSafe(work).catch_unwind().await;
        conclude(worked, self.close().await)
    }

    /// Waits for up to `max.poll.records` records, and calls `write` with them inside a transaction. Returns
    /// the number of records once that is committed.
    ///
    /// `write` can drop each [`Delivery`](crate::Delivery), because the commit checks them. It must not
    /// begin, commit or abort a transaction. If a rebalance or an outage fails the transaction, this call
    /// aborts it, rewinds the consumer, logs a warning and tries again.
    ///
    /// If `write` takes longer than `transaction.timeout.ms` or `max.poll.interval.ms`, it gets half as many
    /// records the next time. The number grows again when it is quick.
    ///
    /// # Cancellation safety
    ///
    /// The future can be dropped at any point. The next call, or [`Processor::close`], completes the commit
    /// if it has started, and otherwise aborts and rewinds.
    ///
    /// # Errors
    ///
    /// Returns the error of `write`, or one that a retry would not resolve, such as a denied permission or
    /// an oversized record. The transaction is aborted, and another call gets the same records again. Returns
    /// [`Error::Stuck`] if a single record takes too long.
    ///
    /// After `PRODUCER_FENCED`, the processor leaves its group and every call fails, because another instance
    /// uses this `transactional.id`.
    pub async fn process<E: From<Error>>(
        &mut self,
        mut write: impl AsyncFnMut(&[Received], &Producer) -> std::result::Result<(), E>,
    ) -> std::result::Result<usize, E> {
        self.process_with(&mut write).await
    }

    async fn process_with<E: From<Error>>(
        &mut self,
        write: &mut impl AsyncFnMut(&[Received], &Producer) -> std::result::Result<(), E>,
    ) -> std::result::Result<usize, E> {
        let max_poll_interval = self.client.config().max_poll_interval;
        loop {
            self.finish().await?;
            let Some((records, offsets)) = self.begin().await? else { continue };

            // After `max.poll.interval.ms` the consumer has left its group, so no commit can succeed.
            let began = Instant::now();
            let written = match records.is_empty() {
                true => Some(Ok(())),
                false => tokio::time::timeout(max_poll_interval, write(&records, &self.producer)).await.ok(),
            };
            let took = began.elapsed();
            self.has_timed_out = took >= self.client.config().transaction_timeout;

            let failure = match written {
                Some(Ok(())) => match self.commit(offsets).await {
                    Ok(()) if records.is_empty() => continue,
                    Ok(()) => {
                        self.grow(records.len(), took);
                        return Ok(records.len());
                    }
                    Err(error) => error,
                },
                // A send fails once the transaction has, and `write` has probably only passed that on.
                Some(Err(error)) => match self.producer.transaction_failure().filter(is_transient) {
                    Some(failure) => failure,
                    None => {
                        self.finish().await?;
                        return Err(error);
                    }
                },
                None => stuck(&records[0], max_poll_interval),
            };

            self.finish().await?;
            if !is_transient(&failure) {
                return Err(failure.into());
            }
            self.shrink(&records, took)?;
            self.back_off("the transaction was aborted, and its records are processed again", &failure).await;
        }
    }

    /// The longest time that `write` can take.
    fn time_limit(&self) -> Duration {
        self.client.config().transaction_timeout.min(self.client.config().max_poll_interval)
    }

    /// Doubles the batches if twice the time would still leave half of the limit.
    fn grow(&mut self, count: usize, took: Duration) {
        if count == self.batch_limit && took < self.time_limit() / 4 {
            self.batch_limit = count.saturating_mul(2).min(self.client.config().max_poll_records.max(1));
        }
    }

    /// Halves the batches if the time that these records took is why their transaction has failed.
    fn shrink(&mut self, records: &[Received], took: Duration) -> Result<()> {
        let limit = self.time_limit();
        match records {
            _ if took < limit => {}
            [only] => return Err(stuck(only, limit)),
            _ => self.batch_limit = (records.len() / 2).max(1),
        }
        Ok(())
    }

    /// Returns a handle for statistics, or to pause partitions. Do not commit or seek with it while a
    /// transaction is open.
    pub fn handle(&self) -> ConsumerHandle {
        self.consumer.handle()
    }

    /// Finishes the transaction of a cancelled [`Processor::process`], and leaves the group. It waits for the
    /// transaction for at most 30 seconds, or `request.timeout.ms` if that is less.
    ///
    /// # Errors
    ///
    /// Fails if that transaction cannot be finished. Its coordinator then aborts it after a timeout.
    pub async fn close(mut self) -> Result<()> {
        let finished = match self.stage {
            Stage::New | Stage::Idle => Ok(Ok(())),
            _ => tokio::time::timeout(closing_time(self.client.config()), self.finish()).await,
        };
        let closed = self.consumer.close().await;
        finished.unwrap_or_else(|_| Err(closed_without_response(self.client.config()))).and(closed)
    }

    /// Waits for records, and begins their transaction. Returns them with the offsets to commit. There may be
    /// offsets without records, because markers and aborted records move the positions too.
    async fn begin(&mut self) -> Result<Option<(Vec<Received>, BTreeMap<TopicPartition, i64>)>> {
        let interval = self.client.config().auto_commit_interval.max(MIN_IDLE_COMMIT_INTERVAL);
        let records = self.consumer.poll_up_to(self.batch_limit, interval).await?;

        // A reset or a seek may have replaced a position already.
        let mut offsets = self.consumer.unsent_positions();
        for run in records.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic) {
            let last = &run[run.len() - 1];
            let next = offsets.entry(TopicPartition::new(&*last.topic, last.partition)).or_default();
            *next = (last.offset + 1).max(*next);
        }
        if offsets.is_empty() {
            return Ok(None);
        }

        self.producer.begin()?;
        self.stage = Stage::Open;
        Ok(Some((records, offsets)))
    }

    async fn commit(&mut self, offsets: BTreeMap<TopicPartition, i64>) -> Result<()> {
        self.producer.send_offsets(offsets, &self.consumer.credentials()).await?;
        self.stage = Stage::Committing;
        self.finish_commit().await
    }

    async fn finish_commit(&mut self) -> Result<()> {
        let committed =
            self.until_resolved("cannot commit the transaction yet", || self.producer.commit()).await;
        self.stage = if committed.is_ok() { Stage::Idle } else { Stage::Aborting };
        committed
    }

    /// Does whatever is needed before a new transaction can begin.
    async fn finish(&mut self) -> Result<()> {
        while self.stage != Stage::Idle {
            let finished = match self.stage {
                Stage::Committing => {
                    // After a failure, the abort follows.
                    let _ = self.finish_commit().await;
                    continue;
                }
                Stage::New => {
                    self.until_resolved("cannot get a producer id yet", || self.producer.init_transactions())
                        .await
                }
                _ => self.until_resolved("cannot abort the transaction yet", || self.producer.abort()).await,
            };

            match finished {
                Ok(()) => self.stage = Stage::Idle,
                Err(error) if error.code() == Some(ErrorCode::PRODUCER_FENCED) => self.fenced(error)?,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Starts again with a new producer if the cause is a timeout, which fences a producer before
    /// `transaction.version` 2. Otherwise leaves the group, so that other members get the partitions.
    fn fenced(&mut self, error: Error) -> Result<()> {
        if self.stage == Stage::New || !(self.has_own_id || self.has_timed_out) {
            self.consumer.unsubscribe();
            return Err(error);
        }

        self.producer = self.client.producer()?;
        self.stage = Stage::New;
        Ok(())
    }

    /// Repeats a call for as long as it fails with a retriable error.
    async fn until_resolved<T, F>(&self, problem: &str, call: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        loop {
            match call().await {
                Err(error) if error.is_retriable() => self.back_off(problem, &error).await,
                result => return result,
            }
        }
    }

    async fn back_off(&self, problem: &str, error: &Error) {
        tracing::warn!("{problem}: {error}");
        tokio::time::sleep(self.client.config().retry_backoff).await;
    }
}

fn stuck(record: &Received, limit: Duration) -> Error {
    Error::Stuck {
        partition: TopicPartition::new(&*record.topic, record.partition),
        offset: record.offset,
        limit,
    }
}

/// Whether a new transaction can succeed after one has failed with this error.
fn is_transient(error: &Error) -> bool {
    const CODES: [ErrorCode; 13] = [
        // The group has rebalanced.
        ErrorCode::ILLEGAL_GENERATION,
        ErrorCode::UNKNOWN_MEMBER_ID,
        ErrorCode::REBALANCE_IN_PROGRESS,
        ErrorCode::STALE_MEMBER_EPOCH,
        ErrorCode::FENCED_MEMBER_EPOCH,
        // The transaction has timed out, or a broker has lost its state. The abort gets a new epoch.
        ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::INVALID_TXN_STATE,
        ErrorCode::TRANSACTION_ABORTABLE,
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode::UNKNOWN_PRODUCER_ID,
        ErrorCode::CONCURRENT_TRANSACTIONS,
        // The transactional id has expired. The abort gets a new producer id.
        ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        // The abort fails if another instance is the cause.
        ErrorCode::PRODUCER_FENCED,
    ];
    match error {
        Error::MustAbort(cause) => is_transient(cause),
        Error::NotAssigned(_) | Error::Stuck { .. } => true,
        error => error.is_retriable() || error.code().is_some_and(|code| CODES.contains(&code)),
    }
}
