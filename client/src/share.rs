//! The share consumer (KIP-932): the members of a group acquire individual records instead of whole partitions.
//!
//! ```text
//!   recv ◀─ records of one response ◀─ ShareFetch ─▶ leaders
//!              Leader: a task for each broker, which keeps the session and sends the acknowledgements
//!              Membership: a task that keeps the group membership ─▶ coordinator
//! ```
//! The next fetch starts only when the application has taken all records, so their acquisition locks do not expire in a buffer.

mod acknowledgements;
mod acquired;
mod leader;
mod locks;
mod membership;
mod session;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::join_all;
use protocol::base64_id;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use uuid::Uuid;

pub use self::acknowledgements::Acknowledge;
use self::leader::Leader;
use crate::client::{Absent, Client};
use crate::config::ConfigError;
use crate::config::java_keys::Scope;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::records::Received;
use crate::retry::{closed_without_answer, closing_time, random};
use crate::target::Target;

/// A partition as share groups name it.
type Partition = (Uuid, i32);
/// What the group lets a member read, or why it has no place for it.
type Assigned = Result<BTreeSet<Partition>>;

/// A record of a share group.
///
/// [`ShareConsumer`] has an example.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedRecord {
    /// The record.
    pub record: Received,
    /// How often the group has given it to a member, this time included.
    pub delivery_count: i16,
    partition: Partition,
    /// The broker that has locked the record.
    leader: i32,
}

/// Reads records that nobody else in the group has at the moment.
///
/// ```no_run
/// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
/// use minikafka_client::Acknowledge;
///
/// let mut consumer = client.share_consumer(["jobs"])?; // the client has a group.id
/// loop {
///     let shared = consumer.recv().await?;
///     println!("{:?}", shared.record.value);
///     consumer.acknowledge(&shared, Acknowledge::Accept);
/// }
/// # }
/// ```
///
/// What is not acknowledged comes again later, perhaps to another member. Acknowledgements are sent in the background, usually
/// within 100 ms, also if the consumer is dropped. Call [`ShareConsumer::close`] to wait for them before the program exits.
#[derive(Debug)]
pub struct ShareConsumer {
    client: Client,
    member_id: String,
    topics: Vec<String>,
    assigned: watch::Receiver<Assigned>,
    /// Ends the membership when it is dropped.
    stop: watch::Sender<()>,
    membership: JoinHandle<()>,
    leaders: BTreeMap<i32, Leader>,
    /// Brokers that have a request.
    busy: BTreeSet<i32>,
    outbox: mpsc::UnboundedSender<Event>,
    events: mpsc::UnboundedReceiver<Event>,
    ready: VecDeque<SharedRecord>,
    failures: VecDeque<Error>,
    is_learning: bool,
}

/// The result of a task.
#[derive(Debug)]
enum Event {
    /// A broker was asked for records.
    Fetched(i32, Fetched),
    /// The leaders of the topics were looked up.
    Learnt,
}

#[derive(Debug, Default)]
struct Fetched {
    records: Vec<SharedRecord>,
    failures: Vec<Error>,
    /// The whole request has failed, so the broker may be gone.
    is_leader_in_doubt: bool,
}

impl Client {
    /// Joins the share group `group.id`, and reads these topics with it.
    ///
    /// [`ShareConsumer`] has an example.
    ///
    /// # Errors
    ///
    /// There is no `group.id`.
    ///
    /// # Panics
    ///
    /// The caller is not in a tokio runtime.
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
        let half = || u64::from(random()) << 32 | u64::from(random());
        let member_id = base64_id(Uuid::from_u64_pair(half(), half()));
        let (assign, assigned) = watch::channel(Ok(BTreeSet::new()));
        let (stop, stopped) = watch::channel(());
        let member = membership::Member {
            client: client.clone(),
            id: member_id.clone(),
            topics: topics.clone(),
            assign,
            stopped,
        };
        let (outbox, events) = mpsc::unbounded_channel();
        Ok(ShareConsumer {
            client,
            member_id,
            topics,
            assigned,
            stop,
            membership: tokio::spawn(member.keep()),
            leaders: BTreeMap::new(),
            busy: BTreeSet::new(),
            outbox,
            events,
            ready: VecDeque::new(),
            failures: VecDeque::new(),
            is_learning: false,
        })
    }
}

impl ShareConsumer {
    /// Waits for the next record. The call can be dropped at any time, for example by `tokio::select!`.
    ///
    /// [`ShareConsumer`] has an example.
    ///
    /// # Errors
    ///
    /// Something happened that another attempt does not cure. After [`Error::Unreadable`], the group goes on without the
    /// damaged batch.
    pub async fn recv(&mut self) -> Result<SharedRecord> {
        loop {
            if let Some(record) = self.ready.pop_front() {
                return Ok(record);
            }
            if let Some(error) = self.failures.pop_front() {
                return Err(error);
            }
            let assigned = self.assigned.borrow_and_update().clone()?;
            self.ask(&assigned);
            tokio::select! {
                Some(event) = self.events.recv() => self.handle(event),
                changed = self.assigned.changed() => if changed.is_err() {
                    return Err(Error::Closed);
                },
            }
        }
    }

    /// Says what became of a record.
    ///
    /// [`ShareConsumer`] has an example.
    pub fn acknowledge(&mut self, shared: &SharedRecord, how: Acknowledge) {
        match self.leaders.get(&shared.leader) {
            Some(leader) => leader.acknowledge(shared.partition, shared.record.offset, how),
            None => tracing::warn!("a record must be acknowledged by the share consumer that received it"),
        }
    }

    /// Sends the last acknowledgements, and leaves the group. Others can get the rest of the records at once, and each of these
    /// has used up one delivery. It waits for brokers at most 30 seconds, or `request.timeout.ms` if that is less.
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
    /// A leader does not take the acknowledgements. Then the records come again.
    pub async fn close(self) -> Result<()> {
        let limit = closing_time(self.client.config());
        let (sessions_open, mut sessions_closed) = watch::channel(());
        let sessions = async {
            let results = timeout(limit, join_all(self.leaders.into_values().map(Leader::close))).await;
            drop(sessions_open);
            results
        };
        let leave = async {
            // The group has the acknowledgements before the member leaves, unless a leader hangs.
            let _ = timeout(limit / 2, sessions_closed.changed()).await;
            drop(self.stop);
            self.membership.await
        };
        // If leaving fails, the member's session times out.
        let (results, _) = tokio::join!(sessions, timeout(limit, leave));
        let results = results.map_err(|_| closed_without_answer(self.client.config()))?;
        results.into_iter().try_for_each(|result| result.unwrap_or(Err(Error::Closed)))
    }

    /// The name of a topic, if its metadata is known.
    fn name(&self, topic: Uuid) -> Option<&String> {
        let (metadata, now) = (self.client.metadata(), Instant::now());
        self.topics.iter().find(|name| metadata.topic(name, now).is_some_and(|known| known.id == topic))
    }

    /// Asks each leader for records that has no request.
    fn ask(&mut self, assigned: &BTreeSet<Partition>) {
        let mut leaders: BTreeMap<i32, (Arc<Node>, BTreeSet<Partition>)> = BTreeMap::new();
        let mut is_lost = false;
        for (topic, index) in assigned {
            let leader = self
                .name(*topic)
                .and_then(|name| self.client.metadata().leader(name, *index, Instant::now()));
            match leader {
                Some((node, _)) => {
                    leaders
                        .entry(node.id)
                        .or_insert_with(|| (node, BTreeSet::new()))
                        .1
                        .insert((*topic, *index));
                }
                None => is_lost = true,
            }
        }
        self.leaders.values().for_each(Leader::forget_failure);
        for (id, (node, partitions)) in leaders {
            if self.busy.insert(id) {
                let start = || Leader::start(&self.client, &self.member_id, &node, &self.outbox);
                self.leaders.entry(id).or_insert_with(start).fetch(node, partitions);
            }
        }
        if is_lost && !std::mem::replace(&mut self.is_learning, true) {
            let (client, topics, outbox) = (self.client.clone(), self.topics.clone(), self.outbox.clone());
            tokio::spawn(async move {
                if let Err(error) = client.find_leaders(&topics, Absent::Stays).await {
                    tracing::debug!("refreshing partition leaders: {error}");
                }
                // The consumer may be gone.
                let _ = outbox.send(Event::Learnt);
            });
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Learnt => self.is_learning = false,
            Event::Fetched(leader, Fetched { records, failures, is_leader_in_doubt }) => {
                self.busy.remove(&leader);
                if is_leader_in_doubt {
                    self.topics.iter().for_each(|topic| self.client.invalidate(Target::Leader(topic, 0)));
                }
                self.ready.extend(records);
                self.failures.extend(failures.into_iter().filter(|error| !error.is_retriable()));
            }
        }
    }
}
