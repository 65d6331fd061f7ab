//! Reads, processes and writes in transactions, and recovers from those that fail.
//!
//! ```text
//!   New ─▶ Idle ─poll─▶ Open ─offsets sent─▶ Committing ─▶ Idle
//!                         └──▶ Aborting ◀────────┘
//!                                 └─▶ Rewinding ─▶ Idle
//! ```
//! The stage is stored before each wait, so the next call can finish whatever a cancelled call has left.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use protocol::ErrorCode;

use crate::client::Client;
use crate::config::{ConfigError, IsolationLevel};
use crate::consumer::{Consumer, ConsumerHandle};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;
use crate::producer::Producer;
use crate::records::Received;
use crate::retry::{closed_without_response, closing_time};

/// Processes the records of some topics exactly once: what you write for them, and their offsets, are
/// committed in one transaction. Create one with [`Client::processor`].
///
/// ```no_run
/// use minikafka_client::{Client, Error, OffsetReset, Record};
///
/// # async fn example() -> minikafka_client::Result<()> {
/// let client = Client::builder()
///     .bootstrap_servers("localhost:9092")
///     .group_id("billing")
///     .transactional_id("billing-1")
///     .auto_offset_reset(OffsetReset::Earliest)
///     .build()?;
///
/// let mut processor = client.processor(["orders"])?;
/// loop {
///     processor
///         .process(async |orders, producer| {
///             for order in orders {
///                 let invoice = format!("invoice for order {}", order.offset);
///                 drop(producer.send(Record::to("invoices").value(&invoice)).await?);
///             }
///             Ok::<_, Error>(())
///         })
///         .await?;
/// }
/// # }
/// ```
///
/// Each running instance needs its own `transactional.id`, which it should keep across restarts. A restart
/// then aborts the old transaction at once. With a new id, its partitions wait for `transaction.timeout.ms`.
///
/// A processor reads only committed input, and readers of its output need `isolation.level=read_committed`.
/// Only writes through the given producer are exactly-once: your function can be called again with the same
/// records. To shut down, cancel [`Processor::process`], as in `tokio::select!`, and call
/// [`Processor::close`].
///
/// Inside `tokio::spawn`, write `async move |…|`, and clone what it needs before each call. The compiler
/// rejects a closure that borrows there, with "implementation of `Send` is not general enough".
#[derive(Debug)]
pub struct Processor {
    client: Client,
    consumer: Consumer,
    producer: Producer,
    stage: Stage,
    /// The input of the current transaction.
    input: BTreeMap<TopicPartition, Range<i64>>,
    /// Whether its commit was sent. It can have taken effect even if the last attempt has failed.
    may_be_committed: bool,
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
    Rewinding,
}

impl Client {
    /// Creates a [`Processor`] that subscribes to these topics. Whatever the configuration says, it reads
    /// with `isolation.level=read_committed` and `enable.auto.commit=false`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if `group.id` or `transactional.id` is not set, and otherwise fails like
    /// [`Client::consumer`] and [`Client::producer`].
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    pub fn processor<T: Into<String>>(&self, topics: impl IntoIterator<Item = T>) -> Result<Processor> {
        if self.config().transactional_id.is_empty() {
            let reason = "a processor needs a transactional id".to_owned();
            return Err(ConfigError::Value { key: "transactional.id", value: String::new(), reason }.into());
        }

        let mut config = self.config().clone();
        (config.isolation_level, config.enable_auto_commit) = (IsolationLevel::ReadCommitted, false);
        let client = self.reconfigured(config)?;

        let (mut consumer, producer) = (client.consumer()?, client.producer()?);
        consumer.subscribe(topics)?;
        Ok(Processor {
            client,
            consumer,
            producer,
            stage: Stage::New,
            input: BTreeMap::new(),
            may_be_committed: false,
        })
    }
}

impl Processor {
    /// Waits for up to `max.poll.records` records, and calls `write` with them inside a transaction. Returns
    /// the number of records once that is committed.
    ///
    /// `write` can drop each [`Delivery`](crate::Delivery), because the commit checks them. It must not
    /// begin, commit or abort a transaction. If a rebalance or an outage fails the transaction, this call
    /// aborts it, rewinds the consumer, logs a warning and tries again.
    ///
    /// The same happens if `write` takes longer than `transaction.timeout.ms`, so a `write` that is always
    /// that slow never commits. Raise the timeout, or lower `max.poll.records`.
    ///
    /// # Cancellation safety
    ///
    /// The future can be dropped at any point. The next call, or [`Processor::close`], completes the commit
    /// if it has started, and otherwise aborts and rewinds.
    ///
    /// # Errors
    ///
    /// Returns the error of `write`, or one that a retry would not resolve, such as a denied permission or
    /// an oversized record. The transaction is aborted, and another call gets the same records again. After
    /// `PRODUCER_FENCED`, every call fails, because another instance uses this `transactional.id`.
    pub async fn process<E: From<Error>>(
        &mut self,
        mut write: impl AsyncFnMut(&[Received], &Producer) -> std::result::Result<(), E>,
    ) -> std::result::Result<usize, E> {
        loop {
            self.finish().await?;
            let records = self.begin().await?;

            let failure = match write(&records, &self.producer).await {
                Ok(()) => match self.commit().await {
                    Ok(()) => return Ok(records.len()),
                    Err(error) => error,
                },
                // A send fails once the transaction has, and `write` has probably only passed that on.
                Err(error) => match self.producer.transaction_failure().filter(is_transient) {
                    Some(failure) => failure,
                    None => {
                        return self.finish().await.map_or_else(|fatal| Err(fatal.into()), |()| Err(error));
                    }
                },
            };

            self.finish().await?;
            if !is_transient(&failure) {
                return Err(failure.into());
            }
            self.back_off("the transaction was aborted, and its records are processed again", &failure).await;
        }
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
            Stage::New | Stage::Idle | Stage::Rewinding => Ok(Ok(())),
            _ => tokio::time::timeout(closing_time(self.client.config()), self.finish()).await,
        };
        let closed = self.consumer.close().await;
        finished.unwrap_or_else(|_| Err(closed_without_response(self.client.config()))).and(closed)
    }

    /// Waits for records, and begins their transaction.
    async fn begin(&mut self) -> Result<Vec<Received>> {
        let records = self.consumer.poll(Duration::MAX).await?;

        self.input.clear();
        self.may_be_committed = false;
        for run in records.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic) {
            let (first, last) = (&run[0], &run[run.len() - 1]);
            let partition = TopicPartition::new(&*first.topic, first.partition);
            self.input.entry(partition).or_insert(first.offset..first.offset).end = last.offset + 1;
        }

        // The records have left the consumer, so they must be rewound even if no transaction begins.
        self.stage = Stage::Rewinding;
        self.producer.begin()?;
        self.stage = Stage::Open;
        Ok(records)
    }

    async fn commit(&mut self) -> Result<()> {
        if self.stage == Stage::Open {
            let offsets: Vec<_> =
                self.input.iter().map(|(partition, input)| (partition.clone(), input.end)).collect();
            self.producer.send_offsets(offsets, &self.consumer.credentials()).await?;
            (self.stage, self.may_be_committed) = (Stage::Committing, true);
        }

        let committed =
            self.until_resolved("cannot commit the transaction yet", || self.producer.commit()).await;
        self.stage = if committed.is_ok() { Stage::Idle } else { Stage::Aborting };
        committed
    }

    /// Does whatever is needed before a new transaction can begin.
    async fn finish(&mut self) -> Result<()> {
        loop {
            self.stage = match self.stage {
                Stage::Idle => return Ok(()),
                Stage::New => {
                    self.until_resolved("cannot get a producer id yet", || self.producer.init_transactions())
                        .await?;
                    Stage::Idle
                }
                Stage::Committing => self.commit().await.map_or(Stage::Aborting, |()| Stage::Idle),
                Stage::Open | Stage::Aborting => {
                    self.until_resolved("cannot abort the transaction yet", || self.producer.abort()).await?;
                    Stage::Rewinding
                }
                Stage::Rewinding => {
                    self.rewind().await?;
                    Stage::Idle
                }
            };
        }
    }

    /// Seeks back to the input of the transaction, unless it turns out to be committed.
    async fn rewind(&mut self) -> Result<()> {
        if self.may_be_committed {
            let (admin, group) = (self.client.admin(), &self.client.config().group_id);
            let partitions: Vec<TopicPartition> = self.input.keys().cloned().collect();
            let lookup = || admin.stable_offsets(group, &partitions);
            let committed = self.until_resolved("cannot read the committed offsets yet", lookup).await?;
            self.input
                .retain(|partition, input| committed.get(partition).is_none_or(|at| at.offset != input.end));
        }

        for (partition, input) in std::mem::take(&mut self.input) {
            // This fails only for a partition that is no longer assigned, whose new owner reads the records.
            let _ = self.consumer.seek(partition, input.start);
        }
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

/// Whether a new transaction can succeed after one has failed with this error.
fn is_transient(error: &Error) -> bool {
    const CODES: [ErrorCode; 11] = [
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
    ];
    match error {
        Error::MustAbort(cause) => is_transient(cause),
        Error::NotAssigned(_) => true,
        error => error.is_retriable() || error.code().is_some_and(|code| CODES.contains(&code)),
    }
}
