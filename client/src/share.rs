//! Reads records together with others, one record at a time instead of whole partitions (KIP-932).
//!
//! ```text
//!   recv ◀─ records of one answer ◀─ ShareFetch ─▶ leaders
//!              Session: what each leader knows of this consumer
//!              Membership: a task that keeps the place in the group ─▶ coordinator
//! ```
//! New records are only asked for when the caller has those that are here. So each has its whole time for its work.

mod acknowledgements;
mod acquired;
mod membership;
mod session;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use protocol::messages::share_groups::share_acknowledge::{AcknowledgePartition, AcknowledgeTopic};
use protocol::messages::share_groups::share_fetch::{
    FetchPartition, FetchTopic, ForgottenTopic, PartitionData,
};
use protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse};
use protocol::{ErrorCode, base64_id};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use uuid::Uuid;

pub use self::acknowledgements::Acknowledge;
use self::acknowledgements::Acknowledgements;
use self::session::{LAST, Session};
use crate::client::{Absent, Client, accepted, timeout_ms};
use crate::config::ConfigError;
use crate::config::java_keys::Scope;
use crate::connections::Connections;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::records::{Reading, Received};
use crate::retry::{closed_without_answer, closing_time, random};
use crate::target::{Target, is_elsewhere};

/// The versions of ShareFetch and ShareAcknowledge that are used.
const VERSIONS: std::ops::RangeInclusive<i16> = 1..=1;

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
/// What is not acknowledged comes again later, perhaps to another member. Acknowledgements travel with the next request for
/// records, or with [`ShareConsumer::close`].
#[derive(Debug)]
pub struct ShareConsumer {
    client: Client,
    connections: Arc<Connections>,
    member_id: String,
    topics: Vec<String>,
    assigned: watch::Receiver<Assigned>,
    /// Ends the membership when it is dropped.
    stop: watch::Sender<()>,
    membership: JoinHandle<()>,
    sessions: BTreeMap<i32, Session>,
    /// Brokers that have a request.
    busy: BTreeSet<i32>,
    tasks: JoinSet<Event>,
    ready: VecDeque<SharedRecord>,
    done: BTreeMap<Partition, Acknowledgements>,
    failures: VecDeque<Error>,
    is_learning: bool,
}

/// The result of a task.
#[derive(Debug)]
enum Event {
    Fetched(Arc<Node>, BTreeSet<Partition>, Result<ShareFetchResponse>),
    /// The leaders of the topics were looked up.
    Learnt,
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
        Ok(ShareConsumer {
            client,
            connections: Arc::new(Connections::new(self.config(), self.security())),
            member_id,
            topics,
            assigned,
            stop,
            membership: tokio::spawn(member.keep()),
            sessions: BTreeMap::new(),
            busy: BTreeSet::new(),
            tasks: JoinSet::new(),
            ready: VecDeque::new(),
            done: BTreeMap::new(),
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
                Some(event) = self.tasks.join_next() => match event {
                    Ok(event) => self.handle(event),
                    Err(error) => tracing::error!("a background task of the share consumer stopped: {error}"),
                },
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
        self.done.entry(shared.partition).or_default().add(shared.record.offset, how);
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
    pub async fn close(mut self) -> Result<()> {
        let deadline = tokio::time::Instant::now() + closing_time(self.client.config());
        let ended = tokio::time::timeout_at(deadline, self.end_sessions()).await;
        drop(self.stop);
        // The membership ends by itself, and a panic there is no error of this call.
        let _ = tokio::time::timeout_at(deadline, self.membership).await;
        ended.unwrap_or_else(|_| Err(closed_without_answer(self.client.config())))
    }

    async fn end_sessions(&mut self) -> Result<()> {
        // A request that waits for records would hold the session.
        while !self.busy.is_empty() {
            match self.tasks.join_next().await {
                Some(Ok(event)) => self.handle(event),
                Some(Err(_)) => {}
                None => break,
            }
        }
        let mut first_error = Ok(());
        for (id, session) in std::mem::take(&mut self.sessions) {
            if session.is_open() {
                first_error = first_error.and(self.end_session(id, &session).await);
            }
        }
        first_error
    }

    async fn end_session(&mut self, id: i32, session: &Session) -> Result<()> {
        let Some(node) = self.client.metadata().node(id) else { return Ok(()) };
        let done = self.take_done(session.partitions());
        let topics = by_id(done.iter().map(|(partition, done)| (*partition, done))).into_iter();
        let topics = topics.map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, done)| AcknowledgePartition {
                partition_index: index,
                acknowledgement_batches: done.batches(),
            });
            AcknowledgeTopic { topic_id: topic, partitions: partitions.collect() }
        });
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.client.config().group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: LAST,
            topics: topics.collect(),
            ..ShareAcknowledgeRequest::default()
        };
        let connection = self.connections.to(&node).await?;
        let answer = connection.request(VERSIONS, |_| request).await;
        let (_, answer) = answer.map_err(|error| Error::connection(&node, error))?;
        accepted("ShareAcknowledge", &node, answer.error_code, answer.error_message.as_deref())?;
        let mut partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| {
            accepted("ShareAcknowledge", &node, partition.error_code, partition.error_message.as_deref())
        })
    }

    /// The acknowledgements for these partitions, which the caller sends.
    fn take_done(&mut self, partitions: &BTreeSet<Partition>) -> BTreeMap<Partition, Acknowledgements> {
        let (taken, kept) =
            std::mem::take(&mut self.done).into_iter().partition(|(key, _)| partitions.contains(key));
        self.done = kept;
        taken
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
        for (id, (node, partitions)) in leaders {
            if self.busy.insert(id) {
                self.fetch(node, partitions);
            }
        }
        if is_lost && !std::mem::replace(&mut self.is_learning, true) {
            let (client, topics) = (self.client.clone(), self.topics.clone());
            self.tasks.spawn(async move {
                if let Err(error) = client.find_leaders(&topics, Absent::Stays).await {
                    tracing::debug!("refreshing partition leaders: {error}");
                }
                Event::Learnt
            });
        }
    }

    fn fetch(&mut self, node: Arc<Node>, wanted: BTreeSet<Partition>) {
        let session = self.sessions.entry(node.id).or_default();
        let (epoch, added, forgotten) = (session.epoch(), session.added(&wanted), session.forgotten(&wanted));
        // A new session cannot take acknowledgements.
        let done = if session.is_open() { self.take_done(&wanted) } else { BTreeMap::new() };
        let config = self.client.config();
        let told: BTreeSet<Partition> = added.into_iter().chain(done.keys().copied()).collect();
        let topics = by_id(told.iter().map(|partition| (*partition, done.get(partition)))).into_iter();
        let topics = topics.map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, done)| FetchPartition {
                partition_index: index,
                acknowledgement_batches: done.map(Acknowledgements::batches).unwrap_or_default(),
            });
            FetchTopic { topic_id: topic, partitions: partitions.collect() }
        });
        let forgotten = by_id(forgotten.into_iter().map(|partition| (partition, ()))).into_iter();
        let forgotten = forgotten.map(|(topic, partitions)| {
            let indexes = partitions.into_iter().map(|(index, ())| index);
            ForgottenTopic { topic_id: topic, partitions: indexes.collect() }
        });
        let count = i32::try_from(config.max_poll_records).unwrap_or(i32::MAX);
        let request = ShareFetchRequest {
            group_id: Some(config.group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: epoch,
            max_wait_ms: timeout_ms(config.fetch_max_wait),
            min_bytes: config.fetch_min_bytes,
            max_bytes: config.fetch_max_bytes,
            max_records: count,
            batch_size: count,
            topics: topics.collect(),
            forgotten_topics_data: forgotten.collect(),
            ..ShareFetchRequest::default()
        };
        let (connections, pause) = (self.connections.clone(), config.retry_backoff);
        self.tasks.spawn(async move {
            let answer = async {
                let connection = connections.to(&node).await?;
                let answer = connection.request(VERSIONS, |_| request).await;
                answer.map(|(_, answer)| answer).map_err(|error| Error::connection(&node, error))
            };
            let answer = answer.await;
            // The cluster names a dead leader for seconds, and would be asked without end.
            if !answer.as_ref().is_ok_and(|answer| answer.error_code == 0) {
                tokio::time::sleep(pause).await;
            }
            Event::Fetched(node, wanted, answer)
        });
    }

    fn handle(&mut self, event: Event) {
        let (node, wanted, answer) = match event {
            Event::Learnt => {
                self.is_learning = false;
                return;
            }
            Event::Fetched(node, wanted, answer) => (node, wanted, answer),
        };
        self.busy.remove(&node.id);
        let answer = answer.and_then(|answer| {
            accepted("ShareFetch", &node, answer.error_code, answer.error_message.as_deref())?;
            Ok(answer)
        });
        let session = self.sessions.entry(node.id).or_default();
        match answer {
            Ok(answer) => {
                session.answered(wanted);
                for topic in answer.responses {
                    for part in topic.partitions {
                        self.fetched(&node, (topic.topic_id, part.partition_index), part);
                    }
                }
            }
            Err(error) => {
                session.lost();
                let is_known = matches!(
                    error.code(),
                    Some(ErrorCode::SHARE_SESSION_NOT_FOUND | ErrorCode::INVALID_SHARE_SESSION_EPOCH)
                );
                if !is_known {
                    self.topics.iter().for_each(|topic| self.client.doubt(Target::Leader(topic, 0)));
                    if !error.is_retriable() {
                        self.failures.push_back(error);
                    }
                }
            }
        }
    }

    /// Takes the records of a partition that this member was given.
    fn fetched(&mut self, node: &Arc<Node>, partition: Partition, part: PartitionData) {
        // The records are ours now, even if it is time to read the topic's leaders again.
        let Some(name) = self.client.metadata().name_of(partition.0) else { return };
        if part.acknowledge_error_code != 0 {
            let code = ErrorCode(part.acknowledge_error_code);
            tracing::warn!("{name}-{}: records will be redelivered: {}", partition.1, code.message());
        }
        match ErrorCode(part.error_code) {
            ErrorCode::NONE => {}
            code if is_elsewhere(code) || code == ErrorCode::UNKNOWN_TOPIC_ID => {
                self.client.metadata().doubt(&name);
                return;
            }
            code => {
                let refused = accepted("ShareFetch", node, code.0, part.error_message.as_deref());
                self.failures.extend(refused.err());
                return;
            }
        }
        let place = Arc::new(TopicPartition::new(name, partition.1));
        let reading = Reading { check_crcs: self.client.config().check_crcs };
        let done = self.done.entry(partition).or_default();
        let records = part.records.unwrap_or_default();
        let (found, failures) = acquired::read(&place, &records, &part.acquired_records, reading, done);
        if done.is_empty() {
            self.done.remove(&partition);
        }
        let shared = |(record, delivery_count)| SharedRecord { record, delivery_count, partition };
        self.ready.extend(found.into_iter().map(shared));
        self.failures.extend(failures);
    }
}

/// Groups partitions by topic, in the form of the requests.
fn by_id<T>(partitions: impl IntoIterator<Item = (Partition, T)>) -> Vec<(Uuid, Vec<(i32, T)>)> {
    let mut topics: Vec<(Uuid, Vec<(i32, T)>)> = Vec::new();
    for ((topic, index), value) in partitions {
        match topics.last_mut() {
            Some((last, partitions)) if *last == topic => partitions.push((index, value)),
            _ => topics.push((topic, vec![(index, value)])),
        }
    }
    topics
}
