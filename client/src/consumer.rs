//! Reads records from topics, alone or as a member of a group.
//!
//! ```text
//!   application ◀─ chunks ─┐             ┌─ a fetcher for each broker ─▶ leaders
//!                          └── State ────┤
//!                                        └─ the task: membership, commits, lookups ─▶ coordinator
//! ```
//! [`state`] has the rules, and [`shared`] carries out their effects. The application takes one chunk at a
//! time out of the state, and reads its records without a lock. It sends no request itself, which makes
//! [`Consumer::recv`] cancellation safe. The consumers in [`concurrent`] take single records instead.

mod buffer;
mod close;
mod commit;
mod concurrent;
mod epoch_membership;
mod fetcher;
mod group;
mod handle;
mod listener;
mod log_end;
mod membership;
mod offsets;
mod poll_timer;
mod positions;
mod session;
mod shared;
mod starter;
mod state;
mod statistics;
mod subscription;
mod task;
mod transactions;
mod uncommitted;
mod window;
mod worker;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio_util::sync::DropGuard;

use self::buffer::Buffered;
pub use self::concurrent::{ConcurrentConsumer, PartitionStream, PartitionedConsumer, PendingRecord};
pub use self::handle::ConsumerHandle;
use self::listener::Listener;
pub use self::listener::{Rebalance, RebalanceListener};
use self::positions::SeekTarget;
use self::shared::Shared;
use self::starter::Starter;
use self::state::State;
pub use self::statistics::{ConsumerStatistics, PartitionStatistics};
use self::subscription::{Pattern, Subscription};
pub use self::transactions::GroupCredentials;
use crate::admin::OffsetAt;
use crate::client::Client;
use crate::config::ConfigError;
use crate::config::java_keys::Scope;
#[cfg(doc)]
use crate::error::Error;
use crate::error::Result;
use crate::fairness::Fairness;
use crate::partition::TopicPartition;
use crate::records::Received;

/// Reads records from topics. Create one with [`Client::consumer`], then either join a group with
/// [`Consumer::subscribe`] or choose partitions with [`Consumer::assign`].
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// let mut consumer = client.consumer()?; // the client has a group.id
/// consumer.subscribe(["orders"])?;
/// let print = async |order: &minikafka_client::Received| {
///     println!("{order:?}");
///     Ok(())
/// };
/// consumer.run(tokio::signal::ctrl_c(), print).await
/// # }
/// ```
///
/// In a loop of your own, a record from [`Consumer::recv`] or [`Consumer::poll`] counts as processed when you
/// ask for more, or call [`Consumer::commit`]. To process records in other tasks, use [`Consumer::concurrent`] or
/// [`Consumer::by_partition`].
///
/// With `enable.auto.commit`, the default, the offsets of processed records are committed periodically and
/// before a partition is revoked. After a crash, records may be repeated, but none is skipped. If the client has
/// a `transactional.id`, the offsets of `recv` and `poll` are left to its transactions.
///
/// A subscribed consumer must ask for records at least every `max.poll.interval.ms`. Otherwise it leaves the
/// group, and its next commit fails. With auto-commit, its next call returns [`Error::Stuck`] instead.
#[derive(Debug)]
pub struct Consumer {
    shared: Arc<Shared>,
    /// The chunk that is being read. The state learns how far when it gets the chunk back.
    chunk: Option<Buffered>,
    /// A copy of the assignment that can be borrowed, and its version in the state.
    assignment: Vec<TopicPartition>,
    assignment_version: u64,
    /// Whether the state hands out single records that must be marked, instead of chunks.
    requires_marks: bool,
    starter: Arc<Starter>,
    fairness: Fairness,
    _open: DropGuard,
}

impl Client {
    /// Creates a consumer with this client's configuration.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// let mut consumer = client.consumer()?;
    /// consumer.subscribe(["orders"])?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the consumer settings are invalid or conflict.
    ///
    /// # Panics
    ///
    /// Panics if `group.id` is set and this is called outside a Tokio runtime.
    pub fn consumer(&self) -> Result<Consumer> {
        let shared = Arc::new(Shared::new(self.for_scope(Scope::Consumer)?));
        let has_group = !self.config().group_id.is_empty();
        if has_group {
            self.config().check_group()?;
        }

        if !self.config().transactional_id.is_empty() {
            self.inputs().add(shared.clone());
        }

        Ok(Consumer {
            chunk: None,
            assignment: Vec::new(),
            assignment_version: 0,
            requires_marks: false,
            starter: Arc::new(Starter::new(has_group.then(Handle::current))),
            fairness: Fairness::new(Instant::now()),
            _open: shared.closed.clone().drop_guard(),
            shared,
        })
    }
}

impl Consumer {
    /// Disables incremental fetch sessions. Call this before the first fetch.
    ///
    /// It suits short-lived consumers: a broker's session cache is limited, and a session that is not closed
    /// occupies a slot for minutes.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// let mut consumer = client.consumer()?.without_sessions();
    /// consumer.assign([("orders", 0)]);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn without_sessions(self) -> Self {
        self.shared.disable_sessions();
        self
    }

    /// Subscribes to these topics, whose partitions the group divides among its members. This replaces any
    /// earlier subscription or manual assignment. The consumer joins the group in the background, and returns
    /// no more records of the topics that are left out.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// consumer.subscribe(["orders", "payments"])?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if `group.id` is not set, or [`Error::Closed`] if a fatal error has ended
    /// the group membership.
    pub fn subscribe<T: Into<String>>(&mut self, topics: impl IntoIterator<Item = T>) -> Result<()> {
        self.set_subscription(Subscription::Topics(topics.into_iter().map(Into::into).collect()))
    }

    /// Like [`Consumer::subscribe`], for all topics whose whole name matches a regular expression.
    ///
    /// New topics are discovered every `metadata.max.age.ms`, or by the coordinator with
    /// `group.protocol=consumer`. See also `exclude.internal.topics`.
    ///
    /// ```no_run
    /// # fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// consumer.subscribe_pattern("orders-(eu|us)-.*")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the pattern is invalid, and otherwise fails like [`Consumer::subscribe`].
    pub fn subscribe_pattern(&mut self, pattern: &str) -> Result<()> {
        self.set_subscription(Subscription::Pattern(Pattern::new(pattern)?))
    }

    fn set_subscription(&mut self, subscription: Subscription) -> Result<()> {
        if self.shared.client.config().group_id.is_empty() {
            let reason = "a subscription needs a group".to_owned();
            return Err(ConfigError::Value { key: "group.id", value: String::new(), reason }.into());
        }
        self.start();
        self.update(|state| state.subscribe(subscription))
    }

    /// Sets the [`RebalanceListener`], replacing any earlier one.
    ///
    /// A rebalance waits for the listener: assigned partitions are not fetched, and revoked ones are not
    /// handed over, until its callback returns. [`Consumer::close`] also calls the listener, but dropping the
    /// consumer does not.
    pub fn listen(&mut self, listener: impl RebalanceListener) {
        *self.starter.listener.lock() = Some(Listener::new(listener));
        self.update(State::listen);
    }

    /// Assigns partitions manually, replacing the current assignment and ending any subscription. If
    /// `group.id` is set, the group is used only to store offsets.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// use minikafka_client::OffsetAt;
    ///
    /// consumer.assign([("orders", 0)]);
    /// consumer.seek_to(("orders", 0), OffsetAt::Earliest)?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn assign<P: Into<TopicPartition>>(&mut self, partitions: impl IntoIterator<Item = P>) {
        let partitions = partitions.into_iter().map(Into::into).collect();
        self.update(|state| state.assign(partitions));
    }

    /// Clears the subscription and assignment, and leaves the group. If the consumer was subscribed and
    /// `enable.auto.commit` is set, the offsets of the processed records are committed in the background.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// consumer.subscribe(["orders"])?;
    /// consumer.unsubscribe();
    /// # Ok(())
    /// # }
    /// ```
    pub fn unsubscribe(&mut self) {
        self.assign::<TopicPartition>([]);
    }

    /// Returns the partitions currently assigned to this consumer.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// for partition in consumer.assignment() {
    ///     println!("{partition}: {:?}", consumer.position(partition));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.assignment.iter()
    }

    /// Returns the offset of the next record to read from this partition, or `None` if the partition is not
    /// assigned or its offset has not been looked up yet.
    pub fn position(&self, partition: impl Into<TopicPartition>) -> Option<i64> {
        let partition = partition.into();
        let chunk = self.chunk.as_ref().filter(|buffered| *buffered.requested.partition == partition);
        self.shared.update(|state| match chunk.filter(|buffered| state.is_current(buffered)) {
            Some(buffered) => Some(buffered.chunk.position()),
            None => state.position(&partition),
        })
    }

    /// Sets the offset of the next record to read from a partition, and discards its prefetched records.
    ///
    /// If the consumer is used with transactions, and the offset is that of an uncommitted record of an
    /// earlier assignment, it goes no further back than what the group has committed since, because another
    /// member may have processed that record.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// let order = consumer.recv().await?;
    /// // The same record comes again.
    /// consumer.seek((&*order.topic, order.partition), order.offset)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`] if the partition is not assigned to this consumer.
    pub fn seek(&mut self, partition: impl Into<TopicPartition>, offset: i64) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.seek(partition, SeekTarget::Offset(offset)))
    }

    /// Seeks to the beginning or end of a partition, or to a timestamp. The offset is looked up during a
    /// later [`Consumer::recv`]. If all records are older than the timestamp, the consumer seeks to the end.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// use minikafka_client::OffsetAt;
    ///
    /// // The orders since the first of January 2026.
    /// consumer.seek_to(("orders", 0), OffsetAt::Time(1_767_225_600_000))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`] if the partition is not assigned to this consumer.
    pub fn seek_to(&mut self, partition: impl Into<TopicPartition>, at: OffsetAt) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.seek(partition, SeekTarget::Lookup(at)))
    }

    /// Stops fetching and returning a partition's records until [`Consumer::resume`]. It stays assigned, and
    /// keeps the records that were already fetched. If a rebalance takes it away and returns it, it is still paused.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// consumer.pause(("orders", 0))?;
    /// // Other partitions are still fetched, and the consumer stays in its group.
    /// let other = consumer.recv().await?;
    /// consumer.resume(("orders", 0))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`] if the partition is not assigned to this consumer.
    pub fn pause(&mut self, partition: impl Into<TopicPartition>) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.pause(partition, true))
    }

    /// Resumes a partition after [`Consumer::pause`], from the first record that has not been returned. This
    /// does nothing if the partition is not paused.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`] if the partition is neither paused nor assigned to this consumer.
    pub fn resume(&mut self, partition: impl Into<TopicPartition>) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.pause(partition, false))
    }

    /// Waits for the next record. The records returned before count as processed from now on, so they can be
    /// auto-committed, and their partitions can be revoked.
    ///
    /// # Cancellation safety
    ///
    /// No record is lost if the future is dropped, so it is safe to use in `tokio::select!`.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// use std::time::Duration;
    ///
    /// let mut tick = tokio::time::interval(Duration::from_secs(1));
    /// loop {
    ///     tokio::select! {
    ///         record = consumer.recv() => println!("{:?}", record?.value),
    ///         _ = tick.tick() => println!("still here"),
    ///     }
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns errors that the consumer cannot resolve by retrying, such as an authorization failure, or a
    /// missing offset with `auto.offset.reset=none`. [`Error::Unreadable`] repeats until you seek past the
    /// damaged records. [`Error::Gap`] reports once that unread records were deleted.
    ///
    /// Unreachable brokers and missing topics are retried indefinitely, without an error. To check both at
    /// startup, call [`Client::topic`].
    ///
    /// The consumer remains usable, unless the error is [fatal](crate#errors). In that case, later calls
    /// return [`Error::Closed`].
    pub async fn recv(&mut self) -> Result<Received> {
        self.process_in_order();
        if self.begin_poll() {
            tokio::task::yield_now().await;
        }
        self.next().await
    }

    /// Waits up to `timeout` for a record, then returns the available records, at most `max.poll.records`.
    /// Returns an empty vector on timeout. Like [`Consumer::recv`], this is cancellation safe.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// let records = consumer.poll(std::time::Duration::from_secs(1)).await?;
    /// println!("{} records", records.len());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Consumer::recv`].
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<Received>> {
        self.poll_up_to(self.shared.client.config().max_poll_records, timeout).await
    }

    pub(crate) async fn poll_up_to(&mut self, count: usize, timeout: Duration) -> Result<Vec<Received>> {
        self.process_in_order();
        if self.begin_poll() {
            tokio::task::yield_now().await;
        }

        let Ok(first) = tokio::time::timeout(timeout, self.next()).await else { return Ok(Vec::new()) };
        let first = first?;
        let more = std::iter::from_fn(|| self.next_buffered()).take(count.saturating_sub(1));
        Ok([first].into_iter().chain(more).collect())
    }

    /// Ends the marking that a [`Consumer::stream`] has begun.
    fn process_in_order(&mut self) {
        if std::mem::take(&mut self.requires_marks) {
            self.update(State::process_in_order);
        }
    }

    fn start(&self) {
        self.starter.start(&self.shared);
    }

    /// Gives the chunk back, so that the state has the exact position, and then changes the state.
    fn update<T>(&mut self, change: impl FnOnce(&mut State) -> T) -> T {
        self.shared.update_with_progress(|state| {
            if let Some(buffered) = self.chunk.take() {
                state.put_back(buffered);
            }

            let result = change(state);
            if self.assignment_version != state.assignment_version {
                self.assignment = state.assignment().cloned().collect();
                self.assignment_version = state.assignment_version;
            }
            result
        })
    }

    /// Records a poll. Returns whether the caller should let other tasks run first.
    fn begin_poll(&mut self) -> bool {
        let now = Instant::now();
        self.shared.poll_timer.record_poll(now);
        self.fairness.must_yield(now)
    }

    async fn next(&mut self) -> Result<Received> {
        if let Some(record) = self.try_next()? {
            return Ok(record);
        }

        self.fairness.waited();
        let shared = self.shared.clone();
        let _waiting = poll_timer::Waiting::new(&shared.poll_timer);
        loop {
            self.start();
            shared.changed().await;
            if let Some(record) = self.try_next()? {
                return Ok(record);
            }
        }
    }

    fn try_next(&mut self) -> Result<Option<Received>> {
        if let Some(buffered) = self.chunk.as_mut().filter(|_| !self.shared.needs_attention()) {
            self.shared.processed_up_to(buffered.chunk.position());
            if let Some(record) = buffered.next() {
                return Ok(Some(record));
            }
        }

        loop {
            self.shared.attend();
            self.chunk = self.update(State::between_records)?;
            let Some(buffered) = &mut self.chunk else { return Ok(None) };
            if let Some(record) = buffered.next() {
                return Ok(Some(record));
            }
        }
    }

    /// A further record for the same call. The earlier ones are not processed yet, so nothing is committed or
    /// revoked.
    fn next_buffered(&mut self) -> Option<Received> {
        loop {
            if let Some(record) = self.chunk.as_mut()?.next() {
                return Some(record);
            }
            self.chunk = self.update(State::next_chunk);
        }
    }
}
