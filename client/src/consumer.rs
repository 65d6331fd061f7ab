//! Reads records from topics, alone or as a member of a group.
//!
//! ```text
//!   recv ◀─ Chunk (one response for one partition) ◀─ fetches ─▶ leaders
//!              Positions: the next offset of each partition
//!              Group: a task that keeps the membership ─▶ coordinator
//! ```
//! Everything that waits runs in tasks of its own. So a call to [`Consumer::recv`] can be dropped at any time, and
//! loses nothing.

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
use self::positions::{Asked, Leader, Mark, NO_EPOCH, Positions, Questions, Wanted};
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

/// Reads records.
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
/// A record counts as done when the next one is asked for. With `enable.auto.commit`, the default, its offset is
/// committed some time later, and before another member can get its partition. So a record may come twice after a crash,
/// but none is left out.
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    connections: Arc<Connections>,
    positions: Positions,
    /// Records that were fetched, in the order in which they came.
    chunks: VecDeque<(Asked, Chunk)>,
    /// The rounds of `positions` for which all chunks are wanted.
    rounds: u64,
    /// By node.
    sessions: HashMap<i32, Session>,
    wants_sessions: bool,
    tasks: JoinSet<Event>,
    is_learning: bool,
    /// The topics that are read were found by a pattern, and not named.
    has_pattern: bool,
    /// Topics of a new subscription that the brokers were not yet asked to create.
    to_create: BTreeSet<String>,
    group: Option<Group>,
    /// The group decides what is read, and not [`Consumer::assign`].
    is_subscribed: bool,
    credentials: Credentials,
    commit_at: Instant,
    /// What the group surely has, to leave out what has not changed. A partition is missing while its commit has no result.
    committed: Offsets,
    /// The number of the newest commit.
    commits: u64,
    automatic_commit: Option<AbortHandle>,
    listener: Option<Listener>,
    /// Changes in which partitions come or go. What the group says next must wait for them.
    changes: usize,
    /// Errors that the caller must get.
    failures: VecDeque<Error>,
}

/// The result of a task.
#[derive(Debug)]
enum Event {
    Fetched(Arc<Node>, Vec<Wanted>, Result<FetchResponse>),
    Committed(Vec<Asked>, Result<BTreeMap<TopicPartition, Committed>>),
    Found(Vec<(Asked, OffsetAt)>, Vec<(TopicPartition, Result<FoundOffset>)>),
    /// The leaders of some topics were looked up. True if one of the topics does not exist.
    Learnt(Result<bool>),
    /// The brokers were asked to create the topics of a subscription.
    Created,
    /// The automatic commit with this number ended.
    Stored(u64, Offsets, Result<()>),
    /// The group has got back the partitions that it takes away.
    Released,
    /// The listener knows of the new partitions.
    Prepared(Rebalance),
}

impl Client {
    /// Makes a consumer with the configuration of this client.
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
    /// The configuration contradicts itself.
    ///
    /// # Panics
    ///
    /// The caller is not in a tokio runtime, and there is a `group.id`.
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
            is_learning: false,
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
            changes: 0,
            failures: VecDeque::new(),
            client,
        })
    }
}

impl Consumer {
    /// Makes this new consumer fetch without sessions. That suits one that lives for a moment: a node has few places for
    /// sessions, and keeps one that nobody has ended for minutes.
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

    /// Reads these topics together with the other members of the group. This replaces an earlier subscription, and what
    /// [`Consumer::assign`] was told.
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
    /// There is no `group.id`, or the group has refused this consumer.
    pub fn subscribe<T: Into<String>>(&mut self, topics: impl IntoIterator<Item = T>) -> Result<()> {
        self.change(Subscription::Topics(topics.into_iter().map(Into::into).collect()))
    }

    /// Like [`Consumer::subscribe`], for all topics whose whole name matches a regular expression. New topics join after
    /// `metadata.max.age.ms`; with `group.protocol=consumer`, the brokers look for them. See also `exclude.internal.topics`.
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
    /// The pattern is not valid. Also the errors of [`Consumer::subscribe`].
    pub fn subscribe_pattern(&mut self, pattern: &str) -> Result<()> {
        self.change(Subscription::Pattern(Pattern::new(pattern)?))
    }

    fn change(&mut self, subscription: Subscription) -> Result<()> {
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

    /// Tells this listener from now on which partitions the consumer gets and loses in its group. It replaces an earlier one.
    ///
    /// A partition waits for the listener: the consumer does not read a new one before, and other members do not get an
    /// old one before. [`Consumer::close`] tells it too. A consumer that is only dropped tells nobody.
    ///
    /// [`RebalanceListener`] has an example.
    pub fn listen(&mut self, listener: impl RebalanceListener) {
        self.listener = Some(Listener::new(listener));
    }

    /// Reads these partitions, and no others. This ends a subscription. The group, if there is one, only keeps the offsets.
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
            // If the group has refused this consumer, there is nothing to end.
            let _ = group.commands.send(Command::Subscribe(Subscription::none()));
            // The group waits for this, and nobody may ask for records again.
            self.let_go_of_all();
        }
        (self.is_subscribed, self.credentials) = (false, Credentials::none());
        (self.has_pattern, self.to_create) = (false, BTreeSet::new());
        let partitions: Vec<TopicPartition> = partitions.into_iter().map(Into::into).collect();
        partitions.iter().filter(|p| !self.positions.is_assigned(p)).for_each(|p| self.begin_anew(p));
        self.positions.assign(partitions);
    }

    /// Reads nothing more, and leaves the group. The records that were returned count as done.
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

    /// The partitions that this consumer reads at the moment.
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

    /// The offset of the next record that comes from this partition, if it is known.
    ///
    /// [`Consumer::assignment`] has an example.
    pub fn position(&self, partition: impl Into<TopicPartition>) -> Option<i64> {
        let partition = partition.into();
        let reading = self.chunks.front().filter(|(asked, _)| *asked.partition == partition);
        match reading.filter(|(asked, _)| self.positions.is_current(asked)) {
            Some((_, chunk)) => Some(chunk.position()),
            None => self.positions.position(&partition),
        }
    }

    /// Goes on at this offset.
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
    /// The consumer does not read this partition.
    pub fn seek(&mut self, partition: impl Into<TopicPartition>, offset: i64) -> Result<()> {
        let partition = partition.into();
        if self.positions.seek(&partition, Ok(offset)) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
    }

    /// Goes on at this place.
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
    /// The consumer does not read this partition.
    pub fn seek_to(&mut self, partition: impl Into<TopicPartition>, at: OffsetAt) -> Result<()> {
        let partition = partition.into();
        if self.positions.seek(&partition, Err(at)) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
    }

    /// Returns no more records of this partition until [`Consumer::resume`].
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// consumer.pause(("orders", 0))?;
    /// // Other partitions go on, and the group still counts this consumer as alive.
    /// let other = consumer.recv().await?;
    /// consumer.resume(("orders", 0))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The consumer does not read this partition.
    pub fn pause(&mut self, partition: impl Into<TopicPartition>) -> Result<()> {
        let partition = partition.into();
        self.note();
        if self.positions.pause(&partition, true) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
    }

    /// Goes on with a paused partition.
    ///
    /// [`Consumer::pause`] has an example.
    ///
    /// # Errors
    ///
    /// The consumer does not read this partition.
    pub fn resume(&mut self, partition: impl Into<TopicPartition>) -> Result<()> {
        let partition = partition.into();
        self.note();
        if self.positions.pause(&partition, false) { Ok(()) } else { Err(Error::NotAssigned(partition)) }
    }

    /// Waits for the next record. The call can be dropped at any time, for example by `tokio::select!`.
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
    /// Something happened that another attempt does not cure. The consumer can be used further, unless its group refuses
    /// it.
    pub async fn recv(&mut self) -> Result<Received> {
        if let Some(record) = self.next_record()? {
            return Ok(record);
        }
        let pulse = self.group.as_ref().map(|group| group.pulse.clone());
        let _waiting = pulse.as_deref().map(group::Waiting::new);
        loop {
            self.ask();
            self.step_until(self.positions.rested_at()).await;
            if let Some(record) = self.next_record()? {
                return Ok(record);
            }
        }
    }

    /// Returns the records that are there, at most `max.poll.records`. Waits for the first one, but not longer than
    /// `timeout`.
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
    /// The same as those of [`Consumer::recv`].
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

    /// The records as a stream. It never ends.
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

    /// Commits the last offsets if `enable.auto.commit` is set, and leaves the group. A consumer that is only dropped
    /// leaves the group too, but does not commit.
    ///
    /// It waits for brokers at most 30 seconds in all, or `request.timeout.ms` if that is less. A listener is told in any case.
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
    /// The offsets could not be committed.
    pub async fn close(mut self) -> Result<()> {
        let too_late = self.group.as_ref().map(|group| group.pulse.too_late.clone()).unwrap_or_default();
        let limit = closing_time(self.client.config());
        let mut closed = std::pin::pin!(self.close_unless(&too_late));
        if let Ok(closed) = tokio::time::timeout(limit, &mut closed).await {
            return closed;
        }
        too_late.cancel();
        closed.await
    }

    async fn close_unless(&mut self, too_late: &CancellationToken) -> Result<()> {
        let is_automatic = self.group.is_some() && self.client.config().enable_auto_commit;
        let committed =
            if is_automatic { too_late.run_until_cancelled(self.commit()).await } else { Some(Ok(())) };
        while self.changes > 0 {
            self.step().await;
        }
        if self.is_subscribed {
            self.let_go_of_all();
            while self.changes > 0 {
                self.step().await;
            }
        }
        self.end_sessions();
        if let Some(group) = self.group.take() {
            too_late.run_until_cancelled(group.leave()).await;
        }
        committed.unwrap_or_else(|| Err(closed_without_answer(self.client.config())))
    }

    fn let_go_of_all(&mut self) {
        let all = self.positions.assignment().cloned().collect();
        let share = self.share_of(all);
        self.let_go(share, Release::InOrder);
    }

    /// The next record that is here, after what is due.
    fn next_record(&mut self) -> Result<Option<Received>> {
        let is_over = self.keep_up();
        if let Some(error) = self.failures.pop_front() {
            return Err(error);
        }
        if is_over {
            return Err(Error::Closed);
        }
        match self.take() {
            Some(record) => Ok(Some(record)),
            // A record that cannot be read is an error at once.
            None => self.failures.pop_front().map_or(Ok(None), Err),
        }
    }

    /// Does what the group has said, and commits if it is time. True if the group has refused this consumer.
    fn keep_up(&mut self) -> bool {
        let now = Instant::now();
        let mut is_over = false;
        loop {
            let Some(group) = &mut self.group else { return false };
            group.pulse.beat(now);
            if self.changes > 0 {
                break;
            }
            match group.events.try_recv() {
                Ok(event) => self.follow(event),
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

    /// Takes a record out of the chunks. The position of its partition is noted later: see [`Consumer::note`].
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
                // The next call reads the same place again.
                self.positions.seek(&partition, Ok(offset));
                self.failures.push_back(Error::Unreadable { partition, offset, source });
                return None;
            }
            // The next answer is on its way while the caller has the last records of this one.
            self.ask();
        }
    }

    /// Notes how far the caller has read the chunk that is open.
    fn note(&mut self) {
        if let Some((asked, chunk)) = self.chunks.front() {
            self.positions.passed(asked, chunk.reached(), false);
        }
    }

    /// Starts everything that can be asked now.
    fn ask(&mut self) {
        let now = Instant::now();
        let metadata = self.client.metadata();
        let questions = self.positions.ask(now, |partition, nearer| {
            let topic = metadata.topic(&partition.topic, now)?;
            let known = topic.partition(partition.partition)?;
            let leader = metadata.node(known.leader?)?;
            let node = nearer.and_then(|id| metadata.node(id)).unwrap_or(leader);
            Some(Leader { node, epoch: known.leader_epoch, topic: topic.id })
        });
        drop(metadata);
        let Questions { committed, places, records, lost, replaced } = questions;
        if !replaced.is_empty() {
            self.recount();
        }
        for asked in replaced {
            self.committed.remove(&*asked.partition);
            self.reset(&asked, "the topic was deleted and recreated");
        }
        if !committed.is_empty() {
            self.ask_committed(committed);
        }
        if !places.is_empty() {
            let admin = self.client.admin();
            self.tasks.spawn(async move {
                let asked = places.iter().map(|(asked, at)| ((*asked.partition).clone(), *at));
                let found = admin.list_offsets(asked).await;
                Event::Found(places, found.into_iter().collect())
            });
        }
        for (node, wanted) in records.into_values() {
            self.fetch(node, wanted);
        }
        if !lost.is_empty() && !std::mem::replace(&mut self.is_learning, true) {
            self.find_leaders(Vec::from_iter(lost));
        }
        if !self.to_create.is_empty() {
            self.create_topics();
        }
    }

    /// What becomes of a topic that this consumer reads and that does not exist.
    fn absent(&self) -> Absent {
        let is_created = self.client.config().later().allow_auto_create_topics && !self.has_pattern;
        if is_created { Absent::IsCreated } else { Absent::Stays }
    }

    fn find_leaders(&mut self, topics: Vec<String>) {
        let (client, absent) = (self.client.clone(), self.absent());
        self.tasks.spawn(async move {
            let learnt = client.find_leaders(&topics, absent).await;
            let metadata = client.metadata();
            let allowed = learnt.and_then(|()| topics.iter().try_for_each(|topic| metadata.allowed(topic)));
            Event::Learnt(allowed.map(|()| !topics.iter().all(|topic| metadata.has_topic(topic))))
        });
    }

    fn create_topics(&mut self) {
        let (client, topics) = (self.client.clone(), std::mem::take(&mut self.to_create));
        self.tasks.spawn(async move {
            let names: Vec<&str> = topics.iter().map(String::as_str).collect();
            let request = |version| Absent::IsCreated.about(version, &names);
            // The group tells the caller of what another attempt does not cure.
            while client.call_as(Target::Any, request).await.is_err_and(|error| error.is_retriable()) {}
            Event::Created
        });
    }

    /// Tells the group that a topic may have other partitions.
    fn recount(&self) {
        if let Some(group) = self.group.as_ref().filter(|_| self.is_subscribed) {
            // The task of the group has ended if nobody takes this.
            let _ = group.commands.send(Command::Recount);
        }
    }

    fn ask_committed(&mut self, asked: Vec<Asked>) {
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

    /// Waits until something happens, and handles it.
    async fn step(&mut self) {
        self.step_until(None).await;
    }

    /// Like [`Consumer::step`], but not longer than until this time.
    async fn step_until(&mut self, until: Option<Instant>) {
        let later = Instant::now() + Duration::from_secs(1);
        let until = until.map_or(later, |at| at.min(later));
        let news = async {
            match &mut self.group {
                Some(group) if self.changes == 0 => group.events.recv().await,
                _ => std::future::pending().await,
            }
        };
        tokio::select! {
            Some(done) = self.tasks.join_next() => match done {
                Ok(event) => self.handle(event),
                // A newer commit replaces an older one.
                Err(error) if error.is_cancelled() => {}
                // The listener has panicked, and nobody would end the change.
                Err(error) if self.changes > 0 => std::panic::resume_unwind(error.into_panic()),
                Err(error) => tracing::error!("a background task of the consumer stopped: {error}"),
            },
            Some(event) = news => self.follow(event),
            () = tokio::time::sleep_until(until.into()) => {}
        }
    }

    /// Does what the group says.
    fn follow(&mut self, event: GroupEvent) {
        match event {
            // The subscription has ended in the meantime.
            GroupEvent::Assign(..) if !self.is_subscribed => {}
            GroupEvent::Assign(partitions, credentials) => {
                self.credentials = credentials;
                self.read(partitions);
            }
            GroupEvent::Release(mut partitions, release, credentials) => {
                // At the end of a subscription, the consumer has let go already.
                partitions.retain(|partition| self.is_subscribed && self.positions.is_assigned(partition));
                if self.is_subscribed {
                    self.credentials = credentials;
                }
                let share = self.share_of(partitions);
                self.positions.release(share.partitions());
                self.let_go(share, release);
            }
            GroupEvent::Failed(error) => self.failures.push_back(error),
        }
    }

    /// Reads these partitions. If somebody listens, the new ones must wait for him.
    fn read(&mut self, mut partitions: BTreeSet<TopicPartition>) {
        let new: BTreeSet<_> =
            partitions.iter().filter(|p| !self.positions.is_assigned(p)).cloned().collect();
        new.iter().for_each(|partition| self.begin_anew(partition));
        if let Some(listener) = self.listener.clone().filter(|_| !new.is_empty()) {
            partitions.retain(|partition| !new.contains(partition));
            self.changes += 1;
            let rebalance = self.rebalance(new, Offsets::new());
            self.tasks.spawn(async move {
                listener.hear(RebalanceEvent::Assigned, &rebalance).await;
                Event::Prepared(rebalance)
            });
        }
        self.positions.assign(partitions);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Fetched(node, wanted, answer) => self.fetched(&node, wanted, answer),
            Event::Committed(asked, committed) => self.found_committed(asked, committed),
            Event::Found(asked, found) => self.found(asked, found),
            Event::Learnt(learnt) => {
                self.is_learning = false;
                match learnt {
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
            Event::Released => self.changes -= 1,
            Event::Prepared(rebalance) => {
                self.changes -= 1;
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

    /// Puts an error aside for the caller, or tries again after a pause.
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

    /// A new position takes the id that is known of its topic. With the id of a deleted one, the next look at the cluster
    /// would reset it again.
    fn begin_anew(&self, partition: &TopicPartition) {
        self.client.metadata().invalidate(&partition.topic);
    }

    /// Begins where `auto.offset.reset` says.
    fn reset(&mut self, asked: &Asked, why: &str) {
        self.begin_anew(&asked.partition);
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

    fn found(&mut self, asked: Vec<(Asked, OffsetAt)>, found: Vec<(TopicPartition, Result<FoundOffset>)>) {
        let mut found: BTreeMap<_, _> = found.into_iter().collect();
        for (asked, _) in asked {
            match found.remove(&*asked.partition) {
                Some(Ok(FoundOffset { offset: Some(offset), .. })) => {
                    self.positions.found(&asked, Ok(offset))
                }
                // No record is as new as the wanted time. New ones are.
                Some(Ok(_)) => self.positions.found(&asked, Err(OffsetAt::Latest)),
                Some(Err(error)) => self.failed(&asked, error),
                None => self.positions.failed(&asked, Instant::now(), self.client.config().retry_backoff),
            }
        }
    }
}
