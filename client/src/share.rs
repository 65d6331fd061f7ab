//! The share consumer (KIP-932): the members of a group acquire individual records instead of whole
//! partitions.
//!
//! ```text
//!   recv ◀─ records of one response ◀─ ShareFetch ─▶ leaders
//!              Leader: a task for each broker, which keeps the session and sends the acknowledgements
//!              Membership: a task that keeps the group membership ─▶ coordinator
//! ```
//! The next fetch starts only when the application has taken all records, and asks for no more than it will
//! start soon ([`pace`]). So records do not wait in one member's buffer while others are idle.

mod acknowledgements;
mod acquired;
mod leader;
mod locks;
mod membership;
mod pace;
mod session;
mod start;
mod worker;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use protocol::base64_id;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use uuid::Uuid;

pub use self::acknowledgements::Acknowledge;
use self::leader::Leader;
use self::locks::Token;
use self::pace::Pace;
use crate::client::{Absent, Client};
use crate::config::java_keys::Scope;
use crate::config::{AcquireMode, ConfigError};
use crate::error::{Error, Result};
use crate::fairness::Fairness;
use crate::node::Node;
use crate::records::Received;
use crate::retry::{closed_without_response, closing_time, random};
use crate::target::Target;

/// The most of `fetch.max.wait.ms` that a stopping worker waits for.
const MAX_LAST_FETCH_WAIT: Duration = Duration::from_secs(1);

/// A topic id and a partition index.
type Partition = (Uuid, i32);
/// The member's assignment, or the fatal error that ended its membership.
type Assigned = Result<BTreeSet<Partition>>;

/// A record acquired by a [`ShareConsumer`]. Pass it to [`ShareConsumer::acknowledge`] after processing it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedRecord {
    /// The record.
    pub record: Received,
    /// How many times the record has been delivered, including this delivery.
    pub delivery_count: i16,
    partition: Partition,
    /// The broker that has locked the record.
    leader: i32,
    token: Token,
}

/// A member of a share group (KIP-932), which consumes topics like a queue. Members share partitions, and
/// each record is locked for one member at a time. Create one with [`Client::share_consumer`].
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// let consumer = client.share_consumer(["jobs"])?; // the client has a group.id
/// let print = async |job: &minikafka_client::Received| {
///     println!("{job:?}");
///     Ok(())
/// };
/// consumer.run(tokio::signal::ctrl_c(), print).await
/// # }
/// ```
///
/// In a loop of your own, call [`ShareConsumer::recv`] and [`ShareConsumer::acknowledge`]. Acknowledgements are
/// sent in the background, usually within 100 ms. [`ShareConsumer::close`] waits for them.
///
/// The consumer acquires from each broker only as many records as you have lately started in 200 ms, and releases
/// those that you do not start within a second. It renews a record's acquisition lock until you acknowledge or
/// drop the record, for at most `max.poll.interval.ms`. Once the lock expires, the record is delivered again,
/// possibly to another member. Brokers before Kafka 4.2 hand out whole batches, and renew no locks. After a crash,
/// a member's partitions can wait for its session to time out.
///
/// A share group's start and isolation are settings on the brokers. Unless the group has values of its own, the
/// consumer sets `share.auto.offset.reset=earliest` and `share.isolation.level=read_committed`, if that is what its
/// own `auto.offset.reset` and `isolation.level` say. That needs the permissions DescribeConfigs and AlterConfigs on
/// the group. Without them, a new group gets an error, and one that has started goes on with its settings.
#[derive(Debug)]
pub struct ShareConsumer {
    client: Client,
    member_id: String,
    topics: Vec<String>,
    assigned: watch::Receiver<Assigned>,
    membership_failures: mpsc::Receiver<Error>,
    /// Dropping this sender makes the membership task leave the group.
    stop: watch::Sender<()>,
    membership: JoinHandle<()>,
    leaders: BTreeMap<i32, Leader>,
    /// Brokers with a pending fetch.
    busy: BTreeSet<i32>,
    outbox: mpsc::UnboundedSender<Event>,
    events: mpsc::UnboundedReceiver<Event>,
    ready: VecDeque<SharedRecord>,
    failures: VecDeque<Error>,
    is_refreshing_metadata: bool,
    pace: Pace,
    fairness: Fairness,
}

/// The result of a task.
#[derive(Debug)]
enum Event {
    /// A fetch from this broker has finished.
    Fetched(i32, Fetched),
    /// A broker's response is overdue, so its partitions may have new leaders.
    LeaderIsSilent,
    /// The leaders of the topics were looked up.
    MetadataRefreshed,
    Failed(Error),
}

#[derive(Debug, Default)]
struct Fetched {
    records: Vec<SharedRecord>,
    failures: Vec<Error>,
    /// Whether the whole request failed, which suggests that the broker may be down.
    is_leader_in_doubt: bool,
}

impl Client {
    /// Creates a consumer that subscribes to these topics, and joins the share group `group.id` in the
    /// background.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if `group.id` is not set or the consumer settings are invalid.
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    pub fn share_consumer<T: Into<String>>(
        &self,
        topics: impl IntoIterator<Item = T>,
    ) -> Result<ShareConsumer> {
        let client = self.for_scope(Scope::Consumer)?;
        if self.config().group_id.is_empty() {
            let reason = "a share consumer needs a group".to_owned();
            return Err(ConfigError::Value { key: "group.id", value: String::new(), reason }.into());
        }

        let topics: Vec<String> = topics.into_iter().map(Into::into).collect();
        let random_u64 = || u64::from(random()) << 32 | u64::from(random());
        let member_id = base64_id(Uuid::from_u64_pair(random_u64(), random_u64()));
        let (assign, assigned) = watch::channel(Ok(BTreeSet::new()));
        let (stop, stopped) = watch::channel(());
        let (failures, membership_failures) = mpsc::channel(1);
        let member = membership::Member {
            failures,
            client: client.clone(),
            id: member_id.clone(),
            topics: topics.clone(),
            assign,
            stopped,
            has_joined: false,
        };

        let (outbox, events) = mpsc::unbounded_channel();
        Ok(ShareConsumer {
            client,
            member_id,
            topics,
            assigned,
            membership_failures,
            stop,
            membership: net::tasks::spawn(member.run()),
            leaders: BTreeMap::new(),
            busy: BTreeSet::new(),
            outbox,
            events,
            ready: VecDeque::new(),
            failures: VecDeque::new(),
            is_refreshing_metadata: false,
            pace: Pace::new(self.config().max_poll_records),
            fairness: Fairness::new(Instant::now()),
        })
    }
}

impl ShareConsumer {
    /// Waits for the next record. It never returns one whose acquisition lock has expired.
    ///
    /// # Cancellation safety
    ///
    /// No record is lost if the future is dropped, so it is safe to use in `tokio::select!`.
    ///
    /// # Errors
    ///
    /// Returns a non-retriable error, such as an authorization failure. After [`Error::Unreadable`], the
    /// consumer rejects the damaged records so that the group skips them. You can keep receiving after any
    /// error, except for the [fatal ones](crate#errors), which every later call repeats.
    pub async fn recv(&mut self) -> Result<SharedRecord> {
        self.receive(1).await
    }

    /// Returns a record that the consumer has already acquired. It neither waits nor fetches.
    pub fn try_recv(&mut self) -> Option<SharedRecord> {
        self.next_ready()
    }

    /// Waits for a record, of which the application can start `room` now. Without room, it waits for an error.
    async fn receive(&mut self, room: usize) -> Result<SharedRecord> {
        if self.fairness.must_yield(Instant::now()) {
            tokio::task::yield_now().await;
        }

        loop {
            if room > 0
                && let Some(record) = self.next_ready()
            {
                return Ok(record);
            }
            if let Some(error) = self.failures.pop_front() {
                return Err(error);
            }

            let assigned = self.assigned.borrow_and_update().clone()?;
            if room > 0 {
                let max_records = match self.client.config().share_acquire_mode {
                    AcquireMode::BatchOptimized => self.client.config().max_poll_records,
                    AcquireMode::RecordLimit => self.pace.wanted(room, Instant::now()),
                };
                self.start_fetches(&assigned, max_records);
            }
            tokio::select! {
                Some(event) = self.events.recv() => self.handle(event),
                Some(error) = self.membership_failures.recv() => return Err(error),
                changed = self.assigned.changed() => if changed.is_err() {
                    return Err(Error::Closed);
                },
            }
        }
    }

    /// The next acquired record that has been delivered before, once the pending fetches have returned. A record
    /// that closing members release again and again would reach its delivery limit without a single attempt.
    async fn next_redelivered(&mut self) -> Option<SharedRecord> {
        let limit = self.client.config().fetch_max_wait.min(MAX_LAST_FETCH_WAIT) * 2;
        loop {
            self.ready.retain(|shared| shared.delivery_count > 1);
            if let Some(shared) = self.next_ready() {
                return Some(shared);
            }
            if self.busy.is_empty() {
                return None;
            }

            let event = timeout(limit, self.events.recv()).await.ok()??;
            self.handle(event);
        }
    }

    /// The next fetched record whose lock still holds.
    fn next_ready(&mut self) -> Option<SharedRecord> {
        let now = Instant::now();
        let may_start = |shared: &SharedRecord| self.leaders[&shared.leader].may_start(shared, now);

        let next = std::iter::from_fn(|| self.ready.pop_front()).find(may_start)?;
        self.pace.started(now);
        Some(next)
    }

    /// Accepts, releases or rejects a record that this consumer received.
    ///
    /// The acknowledgement is sent in the background. If it fails, for example because the acquisition lock
    /// has expired, a warning is logged and the record may be redelivered.
    pub fn acknowledge(&mut self, shared: &SharedRecord, how: Acknowledge) {
        match self.leaders.get(&shared.leader) {
            Some(leader) => leader.acknowledge(shared.partition, shared.record.offset, how),
            None => tracing::warn!("a record must be acknowledged by the share consumer that received it"),
        }
    }

    /// Sends the pending acknowledgements, and leaves the group. Unacknowledged records are released to other
    /// members immediately, and this delivery counts towards their delivery limit.
    ///
    /// Waits for brokers for at most 30 seconds, or `request.timeout.ms` if that is less.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// use minikafka_client::Acknowledge;
    ///
    /// let mut consumer = client.share_consumer(["jobs"])?;
    /// let job = consumer.recv().await?;
    /// consumer.acknowledge(&job, Acknowledge::Release);
    /// consumer.close().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if a broker rejects the acknowledgements or does not respond in time. The affected records may
    /// be redelivered.
    pub async fn close(self) -> Result<()> {
        let limit = closing_time(self.client.config());
        let (sessions_open, mut sessions_closed) = watch::channel(());
        let sessions = async {
            let results = timeout(limit, join_all(self.leaders.into_values().map(Leader::close))).await;
            drop(sessions_open);
            results
        };
        let leave = async {
            // Wait for the acknowledgements to be sent before leaving the group. Wait at most half the
            // timeout, so that there is still time to leave if a broker hangs.
            let _ = timeout(limit / 2, sessions_closed.changed()).await;
            drop(self.stop);
            self.membership.await
        };

        // If leaving the group fails, the coordinator removes the member after its session timeout.
        let (results, _) = tokio::join!(sessions, timeout(limit, leave));
        let results = results.map_err(|_| closed_without_response(self.client.config()))?;
        results.into_iter().try_for_each(|result| result.unwrap_or(Err(Error::Closed)))
    }

    /// The last known leader of a partition, and whether the metadata must be refreshed.
    fn leader(&self, (id, index): Partition) -> Option<(Arc<Node>, bool)> {
        let (metadata, now) = (self.client.metadata(), Instant::now());
        let mut known = self.topics.iter().filter_map(|name| metadata.last_known(name, now));
        let (topic, is_stale) = known.find(|(topic, _)| topic.id == id)?;
        Some((metadata.node(topic.partition(index)?.leader?)?, is_stale))
    }

    /// Starts a fetch from each leader that has none pending, and refreshes the metadata if a leader is
    /// unknown.
    fn start_fetches(&mut self, assigned: &BTreeSet<Partition>, max_records: usize) {
        let mut leaders: BTreeMap<i32, (Arc<Node>, BTreeSet<Partition>)> = BTreeMap::new();
        let mut has_unknown_leader = false;
        for (topic, index) in assigned {
            match self.leader((*topic, *index)) {
                Some((node, is_stale)) => {
                    has_unknown_leader |= is_stale;
                    leaders
                        .entry(node.id)
                        .or_insert_with(|| (node, BTreeSet::new()))
                        .1
                        .insert((*topic, *index));
                }
                None => has_unknown_leader = true,
            }
        }

        self.leaders.values().for_each(Leader::forget_failure);
        for (id, (node, partitions)) in leaders {
            if self.busy.insert(id) {
                let start = || Leader::start(&self.client, &self.member_id, &node, &self.outbox);
                self.leaders.entry(id).or_insert_with(start).fetch(node, partitions, max_records);
            }
        }

        if has_unknown_leader && !std::mem::replace(&mut self.is_refreshing_metadata, true) {
            let (client, topics, outbox) = (self.client.clone(), self.topics.clone(), self.outbox.clone());
            net::tasks::spawn(async move {
                if let Err(error) = client.find_leaders(&topics, Absent::Stays).await {
                    tracing::debug!("refreshing partition leaders: {error}");
                }
                // Sending fails only if the consumer was dropped.
                let _ = outbox.send(Event::MetadataRefreshed);
            });
        }
    }

    fn doubt_leaders(&self) {
        self.topics.iter().for_each(|topic| self.client.invalidate(Target::Leader(topic, 0)));
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::MetadataRefreshed => self.is_refreshing_metadata = false,
            Event::LeaderIsSilent => self.doubt_leaders(),
            Event::Failed(error) => self.failures.push_back(error),
            Event::Fetched(leader, Fetched { records, failures, is_leader_in_doubt }) => {
                self.busy.remove(&leader);
                if is_leader_in_doubt {
                    self.doubt_leaders();
                }
                self.ready.extend(records);
                self.failures.extend(failures.into_iter().filter(|error| !error.is_retriable()));
            }
        }
    }
}
