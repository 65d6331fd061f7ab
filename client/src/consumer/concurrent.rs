//! Consumers whose records are processed in other tasks. The rules are in `state/tracking.rs`.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use futures_util::{Stream, stream};
use tokio::sync::Notify;

use super::shared::Shared;
use super::state::{Delivery, Ended, Lease, State, Ticket};
use super::{Consumer, ConsumerHandle, poll_timer};
use crate::error::{Error, Result};
use crate::fairness::Fairness;
use crate::partition::TopicPartition;
use crate::records::Received;

/// A record that counts as processed only after [`PendingRecord::mark_processed`]. It dereferences to
/// [`Received`], and can be moved to any task.
///
/// If you drop it without marking it, it is delivered again, with a warning in the log. So an error or a panic
/// in a worker loses nothing. Its partition first waits for a backoff, which doubles with each
/// [attempt](PendingRecord::attempt) from `retry.backoff.ms` to `retry.backoff.max.ms`. To skip a record that
/// can never succeed, mark it. If it is not marked within `max.poll.interval.ms` of its first delivery, the
/// consumer returns [`Error::Stuck`].
///
/// A rebalance waits until the records of the revoked partitions are marked or dropped. So never hold a
/// record while you wait for another one without a timeout. After `max.poll.interval.ms`, the
/// partitions are handed over anyway, and their new owners repeat the uncommitted records.
#[must_use = "a record that is not marked as processed is delivered again"]
pub struct PendingRecord {
    /// `None` only while the record is being dropped after it was marked.
    record: Option<Received>,
    ticket: Ticket,
    shared: Arc<Shared>,
}

impl PendingRecord {
    fn new(shared: &Arc<Shared>, (ticket, record): (Ticket, Received)) -> Self {
        // A slow record must not keep its whole response in memory.
        let record = if ticket.attempt.count == 1 { record.copied() } else { record };
        Self { record: Some(record), ticket, shared: shared.clone() }
    }

    /// How often this consumer has delivered the record, including this time. The count starts again when the
    /// partition moves to another member.
    pub fn attempt(&self) -> u32 {
        self.ticket.attempt.count
    }

    /// Completes when the consumer no longer owns the record's partition. Another member then gets the record,
    /// so the work on it can stop.
    pub async fn lost(&self) {
        self.ticket.lease.ended.cancelled().await;
    }

    /// Marks the record as processed. Its offset is committed once all earlier records of its partition are
    /// processed too. If the partition has been lost meanwhile, this has no effect.
    pub fn mark_processed(mut self) {
        self.record = None;
    }
}

impl Deref for PendingRecord {
    type Target = Received;

    fn deref(&self) -> &Received {
        self.record.as_ref().expect("the record is present until it is marked")
    }
}

impl Drop for PendingRecord {
    fn drop(&mut self) {
        self.shared.update(|state| match self.record.take() {
            None => state.processed(&self.ticket),
            Some(record) => state.dropped(&self.ticket, record, Instant::now()),
        });
    }
}

impl fmt::Debug for PendingRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Received::fmt(self, f)
    }
}

/// A consumer whose records can be processed in any order, by any number of tasks. Create one with
/// [`Consumer::concurrent`], if a [`Worker`](crate::Worker) does not fit.
///
/// ```no_run
/// # async fn ship(order: &minikafka_client::Received) {}
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// let mut consumer = client.consumer()?;
/// consumer.subscribe(["orders"])?;
/// let mut orders = consumer.concurrent();
///
/// let mut stop = std::pin::pin!(tokio::signal::ctrl_c());
/// loop {
///     let order = tokio::select! {
///         order = orders.recv() => order?,
///         _ = &mut stop => break orders.close().await,
///     };
///     tokio::spawn(async move {
///         ship(&order).await;
///         order.mark_processed();
///     });
/// }
/// # }
/// ```
///
/// # Guarantees
///
/// - **At least once.** A partition's offset is committed only up to its oldest unprocessed record. That
///   happens every `auto.commit.interval.ms`, before the partition is revoked, and in `close`. With
///   `enable.auto.commit=false`, only [`ConsumerHandle::commit`] commits.
/// - **Bounded work.** While `max.poll.records` records or `fetch.max.bytes` are unprocessed, a partition
///   delivers only up to an equal share of that. It also stops `max.poll.records` after its oldest unprocessed
///   record.
/// - **Bounded memory.** Each partition buffers at most two fetch responses, and one decompressed batch. A
///   response has an equal share of `fetch.max.bytes`, or one batch if that is more.
/// - **Independent partitions.** A slow or stopped partition does not stop the others.
#[derive(Debug)]
pub struct ConcurrentConsumer(Consumer);

/// A consumer that returns a [`PartitionStream`] for each partition that it is assigned. Create one with
/// [`Consumer::by_partition`]. One task for each stream processes the partitions in parallel, and each of
/// them in order.
///
/// ```no_run
/// # async fn book(payment: &minikafka_client::Received) {}
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// let mut consumer = client.consumer()?;
/// consumer.subscribe(["payments"])?;
/// let mut partitions = consumer.by_partition();
///
/// let mut stop = std::pin::pin!(tokio::signal::ctrl_c());
/// loop {
///     let mut partition = tokio::select! {
///         partition = partitions.recv() => partition?,
///         _ = &mut stop => break partitions.close().await,
///     };
///     tokio::spawn(async move {
///         while let Some(payment) = partition.recv().await {
///             book(&payment).await;
///             payment.mark_processed();
///         }
///     });
/// }
/// # }
/// ```
///
/// It has the [guarantees](ConcurrentConsumer#guarantees) of a [`ConcurrentConsumer`].
#[derive(Debug)]
pub struct PartitionedConsumer(Consumer);

/// The records of one partition, for as long as it is assigned to its [`PartitionedConsumer`].
///
/// If you drop the stream earlier, for example because its task has failed, the consumer returns a new one
/// after `retry.backoff.ms`. That stream begins with the records that were dropped.
#[derive(Debug)]
pub struct PartitionStream {
    lease: Arc<Lease>,
    wake: Arc<Notify>,
    shared: Arc<Shared>,
    fairness: Fairness,
}

impl Consumer {
    /// Converts this consumer into one whose records you [mark as processed](PendingRecord::mark_processed),
    /// in any order and from any task. Subscribe or assign partitions first. The records that it has already
    /// returned count as processed.
    #[must_use]
    pub fn concurrent(mut self) -> ConcurrentConsumer {
        self.require_marks(Delivery::Merged);
        ConcurrentConsumer(self)
    }

    /// Like [`Consumer::concurrent`], but with a separate stream of records for each partition.
    #[must_use]
    pub fn by_partition(mut self) -> PartitionedConsumer {
        self.require_marks(Delivery::ByPartition);
        PartitionedConsumer(self)
    }

    /// Returns a stream of records that you [mark as processed](PendingRecord::mark_processed), like
    /// [`ConcurrentConsumer::stream`]. A later [`Consumer::recv`] or [`Consumer::poll`] goes on at the oldest
    /// record that is not marked.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// use futures_util::TryStreamExt;
    ///
    /// let mut records = std::pin::pin!(consumer.stream());
    /// while let Some(record) = records.try_next().await? {
    ///     println!("{record:?}");
    ///     record.mark_processed();
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn stream(&mut self) -> impl Stream<Item = Result<PendingRecord>> + Send + '_ {
        self.require_marks(Delivery::Merged);
        stream::unfold(self, |consumer| async move {
            let next = consumer.next_pending().await;
            (!matches!(next, Err(Error::Closed))).then_some((next, consumer))
        })
    }

    pub(super) fn require_marks(&mut self, delivery: Delivery) {
        self.update(|state| state.require_marks(delivery));
        self.requires_marks = true;
    }

    pub(super) async fn next_pending(&mut self) -> Result<PendingRecord> {
        let taken = self.next_tracked(|state| state.take_any(Instant::now())).await?;
        Ok(PendingRecord::new(&self.shared, taken))
    }

    /// Applies rebalances, commits and errors until `take` returns something.
    pub(super) async fn next_tracked<T>(&mut self, take: impl Fn(&mut State) -> Option<T>) -> Result<T> {
        if self.begin_poll() {
            tokio::task::yield_now().await;
        }

        loop {
            self.start();
            if let Some(next) = self.shared.update(|state| state.between_records().map(|_| take(state)))? {
                return Ok(next);
            }

            self.fairness.waited();
            let _waiting = poll_timer::Waiting::new(&self.shared.poll_timer);
            self.shared.changed().await;
        }
    }
}

impl ConcurrentConsumer {
    /// Waits for the next record. As with [`Consumer::recv`], call this at least every
    /// `max.poll.interval.ms`. It is cancellation safe.
    ///
    /// # Errors
    ///
    /// Fails like [`Consumer::recv`]. To skip an unreadable record, use [`ConsumerHandle::seek`].
    pub async fn recv(&mut self) -> Result<PendingRecord> {
        self.0.next_pending().await
    }

    /// Returns a stream of the results of [`ConcurrentConsumer::recv`], which ends only after a
    /// [fatal](crate#errors) error. It is safe with concurrent combinators.
    ///
    /// ```no_run
    /// # async fn ship(order: &minikafka_client::Received) -> minikafka_client::Result<()> { Ok(()) }
    /// # async fn example(mut orders: minikafka_client::ConcurrentConsumer) -> minikafka_client::Result<()> {
    /// use futures_util::TryStreamExt;
    ///
    /// let shipping = orders.stream().try_for_each_concurrent(16, |order| async move {
    ///     ship(&order).await?;
    ///     order.mark_processed();
    ///     Ok(())
    /// });
    /// shipping.await
    /// # }
    /// ```
    pub fn stream(&mut self) -> impl Stream<Item = Result<PendingRecord>> + Send + '_ {
        self.0.stream()
    }

    /// Like [`Consumer::handle`].
    pub fn handle(&self) -> ConsumerHandle {
        self.0.handle()
    }

    /// Waits for the records in progress, commits the processed ones, and leaves the group.
    ///
    /// It waits for those records for at most 30 seconds, or `request.timeout.ms` if that is less. If your
    /// tasks can take longer, join them first. Dropping the consumer leaves the group without a commit.
    ///
    /// # Errors
    ///
    /// Fails like [`Consumer::close`].
    pub async fn close(self) -> Result<()> {
        self.0.close().await
    }
}

impl PartitionedConsumer {
    /// Waits until a partition needs a stream. It is cancellation safe.
    ///
    /// **Keep calling this while the streams are read.** Rebalances and auto-commits happen during this call,
    /// and it returns the errors of all partitions.
    ///
    /// # Errors
    ///
    /// Fails like [`Consumer::recv`]. To skip an unreadable record, use [`ConsumerHandle::seek`].
    pub async fn recv(&mut self) -> Result<PartitionStream> {
        let (lease, wake) = self.0.next_tracked(State::open_stream).await?;
        Ok(PartitionStream {
            lease,
            wake,
            shared: self.0.shared.clone(),
            fairness: Fairness::new(Instant::now()),
        })
    }

    /// Like [`Consumer::handle`].
    pub fn handle(&self) -> ConsumerHandle {
        self.0.handle()
    }

    /// Ends all streams, and then closes like [`ConcurrentConsumer::close`].
    ///
    /// # Errors
    ///
    /// Fails like [`Consumer::close`].
    pub async fn close(self) -> Result<()> {
        self.0.close().await
    }
}

impl PartitionStream {
    /// The partition that this stream reads.
    pub fn partition(&self) -> &TopicPartition {
        &self.lease.partition
    }

    /// Waits for the partition's next record. Returns `None` once the partition is revoked or lost, or the
    /// consumer is closed. It is cancellation safe.
    ///
    /// If the partition is assigned again, the consumer returns a new stream. After a revocation, that waits
    /// until this stream's records are marked or dropped. After a loss, it does not.
    pub async fn recv(&mut self) -> Option<PendingRecord> {
        if self.fairness.must_yield(Instant::now()) {
            tokio::task::yield_now().await;
        }

        loop {
            match self.shared.update(|state| state.take(&self.lease, Instant::now())) {
                Ok(Some(taken)) => return Some(PendingRecord::new(&self.shared, taken)),
                Ok(None) => self.wake.notified().await,
                Err(Ended) => return None,
            }
            self.fairness.waited();
        }
    }

    /// Returns the results of [`PartitionStream::recv`] as a [`Stream`].
    pub fn stream(&mut self) -> impl Stream<Item = PendingRecord> + Send + '_ {
        stream::unfold(self, |partition| async move { Some((partition.recv().await?, partition)) })
    }
}

impl Drop for PartitionStream {
    fn drop(&mut self) {
        self.shared.update(|state| state.stream_dropped(&self.lease, Instant::now()));
    }
}
