//! Reads records from topics, alone or as a member of a group.
//!
//! ```text
//!   recv ◀─ Chunk (one response for one partition) ◀─ fetches ─▶ leaders
//!              Positions: the next offset of each partition
//!              Group: a task that keeps the membership ─▶ coordinator
//! ```
//! All requests for reading run in background tasks, which makes [`Consumer::recv`] cancellation safe.

mod commit;
mod epoch_membership;
mod fetch;
mod group;
mod listener;
mod membership;
mod offsets;
mod positions;
mod session;
mod subscription;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{Stream, stream};
use protocol::ErrorCode;
use protocol::messages::FetchResponse;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

pub use self::commit::GroupCredentials;
use self::group::{Command, Group, GroupEvent};
use self::listener::{Listener, RebalanceEvent};
pub use self::listener::{Rebalance, RebalanceListener};
use self::membership::{Credentials, Release};
use self::offsets::Offsets;
use self::positions::{Asked, Leader, Mark, NO_EPOCH, Positions, Requests, Wanted};
use self::session::Session;
use self::subscription::{Pattern, Subscription};
use crate::admin::{Committed, FoundOffset, OffsetAt};
use crate::client::{Absent, Client};
use crate::config::java_keys::Scope;
use crate::config::{ConfigError, OffsetReset};
use crate::connections::Connections;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::records::{Chunk, Received};
use crate::retry::{closed_without_answer, closing_time};
use crate::target::Target;

/// Reads records from topics. Create one with [`Client::consumer`], then either join a group with
/// [`Consumer::subscribe`] or choose partitions with [`Consumer::assign`].
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// let mut consumer = client.consumer()?; // the client has a group.id
/// consumer.subscribe(["orders"])?;
/// loop {
///     let record = consumer.recv().await?;
///     println!("{}: {:?}", record.offset, record.value);
/// }
/// # }
/// ```
///
/// A record is considered processed when you ask for the next one. With `enable.auto.commit`, the default,
/// the offsets of processed records are committed periodically and before a partition is revoked. This gives
/// at-least-once delivery: after a crash, records may be repeated, but none is skipped.
///
/// A subscribed consumer must call [`Consumer::recv`] or [`Consumer::poll`] at least every
/// `max.poll.interval.ms`, or it leaves the group and loses its partitions.
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    connections: Arc<Connections>,
    positions: Positions,
    /// Fetched records, in order of arrival.
    chunks: VecDeque<(Asked, Chunk)>,
    /// The value of [`Positions::rounds`] when stale chunks were last discarded.
    rounds: u64,
    /// The fetch sessions, by broker id.
    sessions: HashMap<i32, Session>,
    wants_sessions: bool,
    tasks: JoinSet<Event>,
    is_refreshing_metadata: bool,
    /// Whether the subscription is a pattern rather than a list of topics.
    has_pattern: bool,
    /// Newly subscribed topics for which auto-creation has not been requested yet.
    to_create: BTreeSet<String>,
    group: Option<Group>,
    /// Whether the partitions are assigned by the group rather than by [`Consumer::assign`].
    is_subscribed: bool,
    credentials: Credentials,
    commit_at: Instant,
    /// The offsets known to be committed, so that unchanged offsets are not committed again. A partition is
    /// absent while the result of its commit is unknown.
    committed: Offsets,
    /// The serial number of the latest commit.
    commits: u64,
    automatic_commit: Option<AbortHandle>,
    listener: Option<Listener>,
    /// The number of assignments and revocations in progress. Further group events wait for them.
    pending_rebalances: usize,
    /// Errors waiting to be returned to the application.
    failures: VecDeque<Error>,
}

/// The result of a task.
#[derive(Debug)]
enum Event {
    Fetched(Arc<Node>, Vec<Wanted>, Result<FetchResponse>),
    Committed(Vec<Asked>, Result<BTreeMap<TopicPartition, Committed>>),
    Found(Vec<(Asked, OffsetAt)>, Vec<(TopicPartition, Result<FoundOffset>)>),
    /// A metadata refresh has finished. The value is true if one of the requested topics does not exist.
    MetadataRefreshed(Result<bool>),
    /// The brokers were asked to create the topics of a subscription.
    Created,
    /// The auto-commit with this serial number has finished.
    Stored(u64, Offsets, Result<()>),
    /// Revoked or lost partitions have been released to the group.
    Released,
    /// The listener's `assigned` callback has returned.
    Prepared(Rebalance),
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
        let client = self.for_scope(Scope::Consumer)?;
        let group = if self.config().group_id.is_empty() { None } else { Some(Group::start(&client)?) };
        Ok(Consumer {
            connections: Arc::new(Connections::new(self.config(), self.security())),
            positions: Positions::default(),
            chunks: VecDeque::new(),
            rounds: 0,
            sessions: HashMap::new(),
            wants_sessions: true,
            tasks: JoinSet::new(),
            is_refreshing_metadata: false,
            has_pattern: false,
            to_create: BTreeSet::new(),
            group,
            is_subscribed: false,
            credentials: Credentials::none(),
            commit_at: Instant::now() + self.config().auto_commit_interval,
            committed: Offsets::new(),
            commits: 0,
            automatic_commit: None,
            listener: None,
            pending_rebalances: 0,
            failures: VecDeque::new(),
            client,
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
    pub fn without_sessions(mut self) -> Self {
        self.wants_sessions = false;
        self
    }

    /// Subscribes to these topics, whose partitions the group divides among its members. This replaces any
    /// earlier subscription or manual assignment. The consumer joins the group in the background.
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
        let Some(group) = &self.group else {
            let reason = "a subscription needs a group".to_owned();
            return Err(ConfigError::Value { key: "group.id", value: String::new(), reason }.into());
        };

        self.has_pattern = matches!(subscription, Subscription::Pattern(_));
        self.to_create = match &subscription {
            Subscription::Topics(topics) if self.absent() == Absent::IsCreated => topics.clone(),
            _ => BTreeSet::new(),
        };

        group.commands.send(Command::Subscribe(subscription)).map_err(|_| Error::Closed)?;
        if !std::mem::replace(&mut self.is_subscribed, true) {
            self.positions.assign([]);
        }
        Ok(())
    }

    /// Sets the [`RebalanceListener`], replacing any earlier one.
    ///
    /// A rebalance waits for the listener: assigned partitions are not fetched, and revoked ones are not
    /// handed over, until its callback returns. [`Consumer::close`] also calls the listener, but dropping the
    /// consumer does not.
    pub fn listen(&mut self, listener: impl RebalanceListener) {
        self.listener = Some(Listener::new(listener));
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
        if let Some(group) = self.group.as_ref().filter(|_| self.is_subscribed) {
            // Sending fails only if the membership has already ended.
            let _ = group.commands.send(Command::Subscribe(Subscription::none()));
            // Release the partitions now, because the group task waits for their release and the application
            // may never poll again.
            self.release_all_partitions();
        }

        (self.is_subscribed, self.credentials) = (false, Credentials::none());
        (self.has_pattern, self.to_create) = (false, BTreeSet::new());
        let partitions: Vec<TopicPartition> = partitions.into_iter().map(Into::into).collect();
        partitions.iter().filter(|p| !self.positions.is_assigned(p)).for_each(|p| self.invalidate_topic(p));
        self.positions.assign(partitions);
    }

    /// Clears the subscription and assignment, and leaves the group. If the consumer was subscribed and
    /// `enable.auto.commit` is set, the offsets of all returned records are committed in the background.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// consumer.subscribe(["orders"])?;
    /// let order = consumer.recv().await?;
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
        self.positions.assignment()
    }

    /// Returns the offset of the next record to read from this partition, or `None` if the partition is not
    /// assigned or its offset has not been looked up yet.
    pub fn position(&self, partition: impl Into<TopicPartition>) -> Option<i64> {
        let partition = partition.into();
        let reading = self.chunks.front().filter(|(asked, _)| *asked.partition == partition);
        match reading.filter(|(asked, _)| self.positions.is_current(asked)) {
            Some((_, chunk)) => Some(chunk.position()),
            None => self.positions.position(&partition),
        }
    }

    /// Sets the offset of the next record to read from a partition, and discards its prefetched records.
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
        if self.positions.seek(&partition, Ok(offset)) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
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
        if self.positions.seek(&partition, Err(at)) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
    }

    /// Stops fetching and returning a partition's records until [`Consumer::resume`]. It stays assigned.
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
        self.sync_position();
        if self.positions.pause(&partition, true) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
    }

    /// Resumes a partition after [`Consumer::pause`], from the first record that has not been returned.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`] if the partition is not assigned to this consumer.
    pub fn resume(&mut self, partition: impl Into<TopicPartition>) -> Result<()> {
        let partition = partition.into();
        self.sync_position();
        if self.positions.pause(&partition, false) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
    }

    /// Waits for the next record. This also drives rebalances and auto-commits.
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
    /// damaged records.
    ///
    /// Unreachable brokers and missing topics are retried indefinitely, without an error. To check both at
    /// startup, call [`Client::topic`].
    ///
    /// The consumer remains usable, unless the error ended its group membership. In that case, later calls
    /// return [`Error::Closed`].
    pub async fn recv(&mut self) -> Result<Received> {
        if let Some(record) = self.next_record()? {
            return Ok(record);
        }

        let pulse = self.group.as_ref().map(|group| group.pulse.clone());
        let _waiting = pulse.as_deref().map(group::Waiting::new);
        loop {
            self.ask();
            self.step_until(self.positions.next_retry_at()).await;
            if let Some(record) = self.next_record()? {
                return Ok(record);
            }
        }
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
        let Ok(first) = tokio::time::timeout(timeout, self.recv()).await else { return Ok(Vec::new()) };
        let mut records = vec![first?];
        while records.len() < self.client.config().max_poll_records
            && self.failures.is_empty()
            && let Some(record) = self.take()
        {
            records.push(record);
        }
        Ok(records)
    }

    /// Returns a stream of the results of [`Consumer::recv`]. It never ends, even after an error.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// use futures_util::TryStreamExt;
    ///
    /// let mut records = std::pin::pin!(consumer.stream());
    /// while let Some(record) = records.try_next().await? {
    ///     println!("{record:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn stream(&mut self) -> impl Stream<Item = Result<Received>> + Send + '_ {
        stream::unfold(self, |consumer| async move { Some((consumer.recv().await, consumer)) })
    }

    /// Commits the offsets of all returned records if `enable.auto.commit` is set, and leaves the group.
    /// Dropping a consumer also leaves the group, but does not commit.
    ///
    /// Waits for brokers for at most 30 seconds in total, or `request.timeout.ms` if that is less. The
    /// rebalance listener runs to completion even after that timeout.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// let last = consumer.recv().await?;
    /// consumer.close().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the final commit is rejected or times out.
    pub async fn close(mut self) -> Result<()> {
        let close_timed_out =
            self.group.as_ref().map(|group| group.pulse.close_timed_out.clone()).unwrap_or_default();
        let limit = closing_time(self.client.config());
        let mut closed = std::pin::pin!(self.close_unless(&close_timed_out));
        if let Ok(closed) = tokio::time::timeout(limit, &mut closed).await {
            return closed;
        }

        // Stop waiting for brokers, but let the listener finish.
        close_timed_out.cancel();
        closed.await
    }

    async fn close_unless(&mut self, close_timed_out: &CancellationToken) -> Result<()> {
        let is_automatic = self.group.is_some() && self.client.config().enable_auto_commit;
        let committed = if is_automatic {
            close_timed_out.run_until_cancelled(self.commit()).await
        } else {
            Some(Ok(()))
        };

        // Finish any rebalance in progress, then revoke the remaining partitions.
        while self.pending_rebalances > 0 {
            self.step().await;
        }
        if self.is_subscribed {
            self.release_all_partitions();
            while self.pending_rebalances > 0 {
                self.step().await;
            }
        }

        self.end_sessions();
        if let Some(group) = self.group.take() {
            close_timed_out.run_until_cancelled(group.leave()).await;
        }
        committed.unwrap_or_else(|| Err(closed_without_answer(self.client.config())))
    }

    fn release_all_partitions(&mut self) {
        let all = self.positions.assignment().cloned().collect();
        let rebalance = self.rebalance_with_positions(all);
        self.release_partitions(rebalance, Release::InOrder);
    }

    /// Handles group events and auto-commit, then returns the next pending error or buffered record.
    fn next_record(&mut self) -> Result<Option<Received>> {
        let is_over = self.poll_group();
        if let Some(error) = self.failures.pop_front() {
            return Err(error);
        }
        if is_over {
            return Err(Error::Closed);
        }
        match self.take() {
            Some(record) => Ok(Some(record)),
            // `take` may just have found an unreadable record.
            None => self.failures.pop_front().map_or(Ok(None), Err),
        }
    }

    /// Handles pending group events, and starts an auto-commit if one is due. Returns true if the group task
    /// has ended.
    fn poll_group(&mut self) -> bool {
        let now = Instant::now();
        let mut is_over = false;
        loop {
            let Some(group) = &mut self.group else { return false };
            group.pulse.beat(now);
            if self.pending_rebalances > 0 {
                break;
            }
            match group.events.try_recv() {
                Ok(event) => self.handle_group_event(event),
                Err(end) => {
                    is_over = end == TryRecvError::Disconnected;
                    break;
                }
            }
        }

        if self.client.config().enable_auto_commit && now >= self.commit_at {
            self.commit_at = now + self.client.config().auto_commit_interval;
            self.commit_automatically();
        }
        is_over
    }

    /// Takes the next buffered record. Its partition's position is updated only at the end of the chunk, or
    /// by [`Consumer::sync_position`].
    fn take(&mut self) -> Option<Received> {
        if self.rounds != self.positions.rounds() {
            self.chunks.retain(|(asked, _)| self.positions.is_current(asked));
            self.rounds = self.positions.rounds();
        }

        loop {
            let (_, chunk) = self.chunks.front_mut()?;
            let next = chunk.next();
            if let Ok(Some(record)) = next {
                return Some(record);
            }

            let (asked, chunk) = self.chunks.pop_front()?;
            self.positions.passed(&asked, chunk.reached(), true);
            if let Err(source) = next {
                let (partition, offset) = ((*asked.partition).clone(), chunk.position());
                // Stay at the unreadable record, so that only the application can decide to skip it.
                self.positions.seek(&partition, Ok(offset));
                self.failures.push_back(Error::Unreadable { partition, offset, source });
                return None;
            }
            // Prefetch while the application processes the remaining chunks.
            self.ask();
        }
    }

    /// Updates the position of the partly consumed chunk's partition.
    fn sync_position(&mut self) {
        if let Some((asked, chunk)) = self.chunks.front() {
            self.positions.passed(asked, chunk.reached(), false);
        }
    }

    /// Starts all offset lookups, fetches and metadata requests that are due.
    fn ask(&mut self) {
        let now = Instant::now();
        let metadata = self.client.metadata();
        let requests = self.positions.ask(now, |partition, preferred_replica| {
            let topic = metadata.topic(&partition.topic, now)?;
            let known = topic.partition(partition.partition)?;
            let leader = metadata.node(known.leader?)?;
            let node = preferred_replica.and_then(|id| metadata.node(id)).unwrap_or(leader);
            Some(Leader { node, epoch: known.leader_epoch, topic: topic.id })
        });
        drop(metadata);
        let Requests { committed, list_offsets, records, lost, replaced } = requests;

        // The offsets of a deleted topic mean nothing in a new one with the same name.
        if !replaced.is_empty() {
            self.recount();
        }
        for asked in replaced {
            self.committed.remove(&*asked.partition);
            self.reset(&asked, "the topic was deleted and recreated");
        }

        if !committed.is_empty() {
            self.fetch_committed_offsets(committed);
        }
        if !list_offsets.is_empty() {
            let admin = self.client.admin();
            self.tasks.spawn(async move {
                let asked = list_offsets.iter().map(|(asked, at)| ((*asked.partition).clone(), *at));
                let found = admin.list_offsets(asked).await;
                Event::Found(list_offsets, found.into_iter().collect())
            });
        }

        for (node, wanted) in records.into_values() {
            self.fetch(node, wanted);
        }

        if !lost.is_empty() && !std::mem::replace(&mut self.is_refreshing_metadata, true) {
            self.find_leaders(Vec::from_iter(lost));
        }
        if !self.to_create.is_empty() {
            self.create_topics();
        }
    }

    /// Whether metadata requests should auto-create missing topics.
    fn absent(&self) -> Absent {
        let is_created = self.client.config().later().allow_auto_create_topics && !self.has_pattern;
        if is_created { Absent::IsCreated } else { Absent::Stays }
    }

    fn find_leaders(&mut self, topics: Vec<String>) {
        let (client, absent) = (self.client.clone(), self.absent());
        self.tasks.spawn(async move {
            let refreshed = client.find_leaders(&topics, absent).await;
            let metadata = client.metadata();
            let allowed =
                refreshed.and_then(|()| topics.iter().try_for_each(|topic| metadata.allowed(topic)));
            Event::MetadataRefreshed(allowed.map(|()| !topics.iter().all(|topic| metadata.has_topic(topic))))
        });
    }

    fn create_topics(&mut self) {
        let (client, topics) = (self.client.clone(), std::mem::take(&mut self.to_create));
        self.tasks.spawn(async move {
            let names: Vec<&str> = topics.iter().map(String::as_str).collect();
            let request = |version| Absent::IsCreated.about(version, &names);
            // Non-retriable errors are left for the group task to report.
            while client.call_as(Target::Any, request).await.is_err_and(|error| error.is_retriable()) {}
            Event::Created
        });
    }

    /// Tells the group task that a topic's partition count may have changed.
    fn recount(&self) {
        if let Some(group) = self.group.as_ref().filter(|_| self.is_subscribed) {
            // Sending fails only if the group task has ended.
            let _ = group.commands.send(Command::Recount);
        }
    }

    fn fetch_committed_offsets(&mut self, asked: Vec<Asked>) {
        let client = self.client.clone();
        self.tasks.spawn(async move {
            let group = &client.config().group_id;
            let partitions: Vec<_> = asked.iter().map(|asked| (*asked.partition).clone()).collect();
            let committed = match &**group {
                "" => Ok(BTreeMap::new()),
                group => client.admin().stable_offsets(group, &partitions).await,
            };
            Event::Committed(asked, committed)
        });
    }

    /// Waits up to a second for a task result or a group event, and handles it.
    async fn step(&mut self) {
        self.step_until(None).await;
    }

    /// Like [`Consumer::step`], but returns by `until` at the latest.
    async fn step_until(&mut self, until: Option<Instant>) {
        let later = Instant::now() + Duration::from_secs(1);
        let until = until.map_or(later, |at| at.min(later));
        let group_event = async {
            match &mut self.group {
                Some(group) if self.pending_rebalances == 0 => group.events.recv().await,
                _ => std::future::pending().await,
            }
        };

        tokio::select! {
            Some(done) = self.tasks.join_next() => match done {
                Ok(event) => self.handle(event),
                // An auto-commit was cancelled in favor of a newer commit.
                Err(error) if error.is_cancelled() => {}
                // Propagate the listener's panic, because the rebalance would otherwise never finish.
                Err(error) if self.pending_rebalances > 0 => std::panic::resume_unwind(error.into_panic()),
                Err(error) => tracing::error!("a background task of the consumer stopped: {error}"),
            },
            Some(event) = group_event => self.handle_group_event(event),
            () = tokio::time::sleep_until(until.into()) => {}
        }
    }

    /// Applies an assignment, a revocation or an error from the group task.
    fn handle_group_event(&mut self, event: GroupEvent) {
        match event {
            // Ignore these events if the subscription has ended since they were sent.
            GroupEvent::Assign(..) | GroupEvent::Credentials(_) if !self.is_subscribed => {}
            GroupEvent::Credentials(credentials) => self.credentials = credentials,
            GroupEvent::Assign(partitions, credentials) => {
                self.credentials = credentials;
                self.apply_assignment(partitions);
            }
            GroupEvent::Release(mut partitions, release, credentials) => {
                // If the subscription has ended, `assign` has already released the partitions.
                partitions.retain(|partition| self.is_subscribed && self.positions.is_assigned(partition));
                if self.is_subscribed {
                    self.credentials = credentials;
                }
                let rebalance = self.rebalance_with_positions(partitions);
                self.positions.release(rebalance.partitions());
                self.release_partitions(rebalance, release);
            }
            GroupEvent::Failed(error) => self.failures.push_back(error),
        }
    }

    /// Sets the assignment. If there is a listener, new partitions are added only after its callback returns.
    fn apply_assignment(&mut self, mut partitions: BTreeSet<TopicPartition>) {
        let new: BTreeSet<_> =
            partitions.iter().filter(|p| !self.positions.is_assigned(p)).cloned().collect();
        new.iter().for_each(|partition| self.invalidate_topic(partition));

        if let Some(listener) = self.listener.clone().filter(|_| !new.is_empty()) {
            partitions.retain(|partition| !new.contains(partition));
            self.pending_rebalances += 1;
            let rebalance = self.rebalance(new, Offsets::new());
            self.tasks.spawn(async move {
                listener.notify(RebalanceEvent::Assigned, &rebalance).await;
                Event::Prepared(rebalance)
            });
        }

        self.positions.assign(partitions);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Fetched(node, wanted, response) => self.fetched(&node, wanted, response),
            Event::Committed(asked, committed) => self.found_committed(asked, committed),
            Event::Found(asked, found) => self.found(asked, found),
            Event::MetadataRefreshed(refreshed) => {
                self.is_refreshing_metadata = false;
                match refreshed {
                    Ok(true) => self.recount(),
                    Ok(false) => {}
                    Err(error) if error.is_retriable() => {
                        tracing::debug!("refreshing partition leaders: {error}")
                    }
                    Err(error) => self.failures.push_back(error),
                }
            }
            Event::Created => self.recount(),
            // A later commit may have replaced these offsets.
            Event::Stored(number, _, Ok(())) if number != self.commits => {}
            Event::Stored(_, offsets, Ok(())) => self.committed.extend(offsets),
            Event::Stored(_, _, Err(error)) => tracing::warn!("offsets were not committed: {error}"),
            Event::Released => self.pending_rebalances -= 1,
            Event::Prepared(rebalance) => {
                self.pending_rebalances -= 1;
                if self.is_subscribed {
                    let (new, starts) = rebalance.into_starts();
                    let all: Vec<_> = self.positions.assignment().cloned().chain(new).collect();
                    self.positions.assign(all);
                    for (partition, offset) in starts {
                        self.positions.seek(&partition, Ok(offset));
                    }
                }
            }
        }
    }

    /// Schedules a retry after a backoff. A non-retriable error is also queued for the application.
    fn failed(&mut self, asked: &Asked, error: Error) {
        let pause = if error.is_retriable() {
            tracing::debug!("{}: {error}", asked.partition);
            self.client.config().retry_backoff
        } else {
            self.failures.push_back(error);
            self.client.config().retry_backoff_max
        };
        self.positions.failed(asked, Instant::now(), pause);
    }

    fn found_committed(&mut self, asked: Vec<Asked>, committed: Result<BTreeMap<TopicPartition, Committed>>) {
        for asked in asked {
            match &committed {
                Ok(committed) => match committed.get(&*asked.partition) {
                    Some(committed) => {
                        let epoch = committed.leader_epoch.unwrap_or(NO_EPOCH);
                        let mark = Mark { offset: committed.offset, epoch };
                        self.committed.insert((*asked.partition).clone(), mark);
                        self.positions.resume(&asked, mark);
                    }
                    None => self.reset(&asked, "the group has no committed offset"),
                },
                Err(error) => self.failed(&asked, error.clone()),
            }
        }
    }

    /// Invalidates the topic's metadata, so that a new position gets the current topic id. With the old id of
    /// a recreated topic, the next refresh would reset the position again.
    fn invalidate_topic(&self, partition: &TopicPartition) {
        self.client.metadata().invalidate(&partition.topic);
    }

    /// Resets a partition's position according to `auto.offset.reset`.
    fn reset(&mut self, asked: &Asked, why: &str) {
        self.invalidate_topic(&asked.partition);
        match self.client.config().auto_offset_reset {
            OffsetReset::Earliest => self.positions.found(asked, Err(OffsetAt::Earliest)),
            OffsetReset::Latest => self.positions.found(asked, Err(OffsetAt::Latest)),
            OffsetReset::None => {
                let what = format!("{}: {why}, and auto.offset.reset is none", asked.partition);
                self.failures.push_back(Error::missing(ErrorCode::OFFSET_OUT_OF_RANGE, what));
                self.positions.failed(asked, Instant::now(), self.client.config().retry_backoff_max);
            }
        }
    }

    /// Applies the results of ListOffsets.
    fn found(&mut self, asked: Vec<(Asked, OffsetAt)>, found: Vec<(TopicPartition, Result<FoundOffset>)>) {
        let mut found: BTreeMap<_, _> = found.into_iter().collect();
        for (asked, _) in asked {
            match found.remove(&*asked.partition) {
                Some(Ok(FoundOffset { offset: Some(offset), .. })) => {
                    self.positions.found(&asked, Ok(offset))
                }
                // All records are older than the timestamp, so start at the end.
                Some(Ok(_)) => self.positions.found(&asked, Err(OffsetAt::Latest)),
                Some(Err(error)) => self.failed(&asked, error),
                None => self.positions.failed(&asked, Instant::now(), self.client.config().retry_backoff),
            }
        }
    }
}
