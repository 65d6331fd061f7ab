//! The task that sends the requests of one share session.
//!
//! The task runs independently of the application, so acknowledgements are sent even if the application is
//! busy or has dropped the consumer. Each broker has its own task, so an unresponsive broker does not delay
//! requests to the others.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::share_groups::share_acknowledge::{AcknowledgePartition, AcknowledgeTopic};
use protocol::messages::share_groups::share_fetch::{
    FetchPartition, FetchTopic, ForgottenTopic, PartitionData,
};
use protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use uuid::Uuid;

use super::acknowledgements::{Acknowledge, Acknowledgements};
use super::locks::Lock;
use super::session::{Fetch, Request, Session, has_moved};
use super::{Event, Fetched, Partition, SharedRecord, acquired, start};
use crate::client::{Client, accepted, timeout_ms};
use crate::config::AcquireMode;
use crate::connections::Connections;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::records::Reading;
use crate::retry::{MAX_SILENCE, SILENCE_INTERVAL};

/// The versions of ShareFetch and ShareAcknowledge that are used.
const VERSIONS: std::ops::RangeInclusive<i16> = 1..=FIRST_VERSION_WITH_RENEWAL;
/// This version also has `share.acquire.mode`.
const FIRST_VERSION_WITH_RENEWAL: i16 = 2;
/// How long acknowledgements are delayed, so that they can be batched together or piggybacked on a
/// ShareFetch.
const ACKNOWLEDGE_LINGER: Duration = Duration::from_millis(100);

/// The result of the acknowledgements for each partition.
type Results = BTreeMap<Partition, Result<()>>;

/// The consumer's handle to the task for one broker. Dropping the handle closes the session.
#[derive(Debug)]
pub(super) struct Leader {
    session: Arc<Mutex<Session>>,
    /// The broker's current address. Each update wakes the task.
    node: watch::Sender<Arc<Node>>,
    task: JoinHandle<Result<()>>,
}

impl Leader {
    pub(super) fn start(
        client: &Client,
        member_id: &str,
        node: &Arc<Node>,
        events: &mpsc::UnboundedSender<Event>,
    ) -> Self {
        let (session, (sender, updates)) = (Arc::<Mutex<Session>>::default(), watch::channel(node.clone()));
        let task = Task {
            client: client.clone(),
            connections: client.new_connections(),
            member_id: member_id.to_owned(),
            node: node.clone(),
            session: session.clone(),
            events: events.clone(),
            is_configured: false,
        };
        Self { session, node: sender, task: net::tasks::spawn(task.run(updates)) }
    }

    /// Asks the task to fetch these partitions. The task reports the result with one [`Event::Fetched`].
    pub(super) fn fetch(&self, node: Arc<Node>, partitions: BTreeSet<Partition>, max_records: usize) {
        let mut session = self.session.lock();
        session.pending_fetch = Some(partitions);
        session.max_records = max_records;
        drop(session);
        self.node.send_replace(node);
    }

    /// Returns whether the application may have this record, because its lock holds.
    pub(super) fn may_start(&self, shared: &SharedRecord, now: Instant) -> bool {
        self.session.lock().locks.start(shared.partition, shared.record.offset, &shared.token, now)
    }

    pub(super) fn acknowledge(&self, partition: Partition, offset: i64, how: Acknowledge) {
        let mut session = self.session.lock();
        let is_first = !session.locks.has_unsent();
        session.locks.acknowledge(partition, offset, how);
        drop(session);
        if is_first {
            // Wake the task only once, because a second wakeup would end its linger early.
            self.node.send_modify(|_| {});
        }
    }

    /// Clears any earlier acknowledgement failure, so that [`Leader::close`] does not return it. The failure
    /// has already been logged.
    pub(super) fn forget_failure(&self) {
        self.session.lock().failure = None;
    }

    /// Lets the task send the remaining acknowledgements and close the session.
    pub(super) fn close(self) -> JoinHandle<Result<()>> {
        self.task
    }
}

struct Task {
    client: Client,
    connections: Connections,
    member_id: String,
    node: Arc<Node>,
    session: Arc<Mutex<Session>>,
    events: mpsc::UnboundedSender<Event>,
    /// Whether this broker knows the group's settings.
    is_configured: bool,
}

impl Task {
    async fn run(mut self, mut updates: watch::Receiver<Arc<Node>>) -> Result<()> {
        loop {
            let is_closing = updates.has_changed().is_err();
            self.node = updates.borrow_and_update().clone();
            self.report_stuck();

            let request = self.session.lock().next(is_closing, Instant::now());
            match request {
                Some(request) => self.exchange(request).await,
                None if is_closing => return self.session.lock().failure.take().map_or(Ok(()), Err),
                None => self.wait(&mut updates).await,
            }
        }
    }

    /// Waits until a renewal or release is due, or the consumer has something to send or is closing.
    async fn wait(&self, updates: &mut watch::Receiver<Arc<Node>>) {
        let timer = self.session.lock().locks.next_timer();
        let limit = timer.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));

        let is_updated = tokio::time::timeout(limit, updates.changed()).await.is_ok();
        if is_updated && self.session.lock().pending_fetch.is_none() {
            let _ = tokio::time::timeout(ACKNOWLEDGE_LINGER, updates.changed()).await;
        }
    }

    fn report_stuck(&self) {
        let limit = self.client.config().max_poll_interval;
        let stuck = self.session.lock().locks.stop_renewing(limit, Instant::now());

        if let Some(((topic, index), offset)) = stuck.first().copied() {
            let partition =
                TopicPartition::new(self.client.metadata().name_of(topic).unwrap_or_default(), index);
            let _ = self.events.send(Event::Failed(Error::Stuck { partition, offset, limit }));
        }
    }

    /// Sends one request, updates the session with the result, and passes any fetched records to the
    /// consumer.
    async fn exchange(&mut self, request: Request) {
        let is_awaited = request.fetch.as_ref().is_some_and(|fetch| fetch.max_wait.is_some());
        let mut fetched = Fetched::default();
        let patience = self.client.config().fetch_max_wait + MAX_SILENCE;
        let events = self.events.clone();
        let response = async {
            match &request.fetch {
                Some(fetch) => self.fetch(&request, fetch, &mut fetched).await,
                None => self.acknowledge(&request).await,
            }
        };
        let response = reporting_silence(&events, patience, response).await;

        let backs_off = match response {
            Ok(results) => {
                let missing =
                    || accepted("ShareAcknowledge", &self.node, ErrorCode::INVALID_RECORD_STATE.0, None);
                let result = |partition: &Partition| results.get(partition).cloned().unwrap_or_else(missing);
                let retries = self.session.lock().succeeded(request, result, Instant::now());
                retries || (fetched.records.is_empty() && !fetched.failures.is_empty())
            }
            Err(error) => {
                self.client.health().request_failed(&error, Instant::now());
                self.session.lock().failed(request, &error, Instant::now());
                fetched.is_leader_in_doubt = true;
                fetched.failures.push(error);
                true
            }
        };

        if backs_off {
            // Metadata can list a dead leader for seconds, so retrying immediately would be a busy loop.
            tokio::time::sleep(self.client.config().retry_backoff).await;
        }
        if is_awaited {
            // If the consumer is gone, closing the session releases the records.
            let _ = self.events.send(Event::Fetched(self.node.id, fetched));
        }
    }

    async fn acknowledge(&self, request: &Request) -> Result<Results> {
        let topics = by_id(request.acknowledgements.keys(), |key| AcknowledgePartition {
            partition_index: key.1,
            acknowledgement_batches: request.acknowledgements[key].1.batches(),
        });
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.client.config().group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: request.epoch,
            is_renew_ack: request.is_renewal,
            topics: topics.map(|(topic_id, partitions)| AcknowledgeTopic { topic_id, partitions }).collect(),
        };

        let response = self.connections.to(&self.node).await?.request(VERSIONS, |_| request).await;
        let (_, response) = response.map_err(|error| Error::connection(&self.node, error))?;
        let check = |code, message: Option<String>| {
            accepted("ShareAcknowledge", &self.node, code, message.as_deref())
        };
        check(response.error_code, response.error_message)?;

        let mut results = Results::new();
        for topic in response.responses {
            for part in topic.partitions {
                results.insert(
                    (topic.topic_id, part.partition_index),
                    check(part.error_code, part.error_message),
                );
            }
        }
        Ok(results)
    }

    async fn fetch(&mut self, request: &Request, fetch: &Fetch, fetched: &mut Fetched) -> Result<Results> {
        if !self.is_configured {
            start::configure(&self.client, &self.node).await?;
            self.is_configured = true;
        }

        let request = self.fetch_request(request, fetch);
        let response = self.connections.to(&self.node).await?.request(VERSIONS, |_| request).await;
        let (version, response) = response.map_err(|error| Error::connection(&self.node, error))?;
        accepted("ShareFetch", &self.node, response.error_code, response.error_message.as_deref())?;

        let acquired_at = Instant::now();
        let duration =
            Duration::from_millis(response.acquisition_lock_timeout_ms.try_into().unwrap_or_default());
        let is_renewable = version >= FIRST_VERSION_WITH_RENEWAL && !self.client.config().is_like_java;
        let lock = Lock { acquired_at, expiry: acquired_at + duration, is_renewable, duration };

        let mut results = Results::new();
        for topic in response.responses {
            for part in topic.partitions {
                let partition = (topic.topic_id, part.partition_index);
                let message = part.acknowledge_error_message.as_deref();
                results.insert(
                    partition,
                    accepted("ShareFetch", &self.node, part.acknowledge_error_code, message),
                );
                self.receive(partition, part, lock, fetched);
            }
        }
        Ok(results)
    }

    fn fetch_request(&self, request: &Request, fetch: &Fetch) -> ShareFetchRequest {
        let config = self.client.config();
        let named: BTreeSet<_> = fetch.added.iter().chain(request.acknowledgements.keys()).collect();
        let topics = by_id(named, |key| FetchPartition {
            partition_index: key.1,
            acknowledgement_batches: request
                .acknowledgements
                .get(key)
                .map(|(_, found)| found.batches())
                .unwrap_or_default(),
        });
        let forgotten = by_id(&fetch.forgotten, |key| key.1);
        let count = i32::try_from(fetch.max_records).unwrap_or(i32::MAX);

        ShareFetchRequest {
            group_id: Some(config.group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: request.epoch,
            max_wait_ms: timeout_ms(config.fetch_max_wait.min(fetch.max_wait.unwrap_or_default())),
            min_bytes: config.fetch_min_bytes,
            // Unlike a Fetch, a ShareFetch for zero bytes does not return the first batch.
            max_bytes: config.fetch_max_bytes.max(1),
            max_records: count,
            batch_size: count,
            share_acquire_mode: config.share_acquire_mode as i8,
            topics: topics.map(|(topic_id, partitions)| FetchTopic { topic_id, partitions }).collect(),
            forgotten_topics_data: forgotten
                .map(|(topic_id, partitions)| ForgottenTopic { topic_id, partitions })
                .collect(),
            ..ShareFetchRequest::default()
        }
    }

    /// Decodes the records that this member acquired from a partition, tracks their acquisition locks, and
    /// adds the records to `fetched`.
    fn receive(&self, partition: Partition, part: PartitionData, lock: Lock, fetched: &mut Fetched) {
        // Look up the topic name even in stale metadata, because the records have already been acquired.
        let Some(name) = self.client.metadata().name_of(partition.0) else { return };
        if let Err(error) = accepted("ShareFetch", &self.node, part.error_code, part.error_message.as_deref())
        {
            if has_moved(ErrorCode(part.error_code)) {
                self.client.metadata().invalidate(&name);
                self.session.lock().locks.lose(|lost| *lost == partition);
            }
            return fetched.failures.push(error);
        }

        let topic_partition = Arc::new(TopicPartition::new(name, partition.1));
        let reading = Reading { check_crcs: self.client.config().check_crcs };
        let (records, mut skipped) = (part.records.unwrap_or_default(), Acknowledgements::default());
        let (found, failures) =
            acquired::read(&topic_partition, &records, &part.acquired_records, reading, &mut skipped);

        let is_limited = self.client.config().share_acquire_mode == AcquireMode::RecordLimit;
        let locks = &mut self.session.lock().locks;
        for (record, delivery_count) in found {
            // The first record is the next to start, however slow the application is.
            let may_release = is_limited && delivery_count == 1 && !fetched.records.is_empty();
            let token = locks.acquired(partition, record.offset, lock, may_release);
            fetched.records.push(SharedRecord {
                record,
                delivery_count,
                partition,
                leader: self.node.id,
                token,
            });
        }
        locks.queue(partition, lock.expiry, skipped);
        fetched.failures.extend(failures);
    }
}

/// Waits for a response. While that is overdue, the consumer looks for new leaders instead of waiting for
/// `request.timeout.ms`.
async fn reporting_silence<T>(
    events: &mpsc::UnboundedSender<Event>,
    mut patience: Duration,
    response: impl Future<Output = T>,
) -> T {
    let mut response = pin!(response);
    loop {
        if let Ok(response) = tokio::time::timeout(patience, &mut response).await {
            return response;
        }
        let _ = events.send(Event::LeaderIsSilent);
        patience = SILENCE_INTERVAL;
    }
}

/// Groups partitions by topic id, as ShareFetch and ShareAcknowledge requests require.
fn by_id<'a, T>(
    partitions: impl IntoIterator<Item = &'a Partition>,
    entry: impl Fn(&Partition) -> T,
) -> impl Iterator<Item = (Uuid, Vec<T>)> {
    let mut topics: BTreeMap<Uuid, Vec<T>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(partition.0).or_default().push(entry(partition));
    }
    topics.into_iter()
}
