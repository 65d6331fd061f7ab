//! The task that drains the [`Accumulator`], sends its batches, and reports the results back.
//!
//! It compresses batches without holding the accumulator's lock.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt, TryFutureExt};
use net::client::{Backoff, ClientError, Connection};
use parking_lot::Mutex;
use protocol::compress::Codec;
use protocol::guard;
use protocol::messages::produce_response::PartitionProduceResponse;
use protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse, ProducerId};
use protocol::versions::ApiKey;
use protocol::{ErrorCode, StrBytes};
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

use super::accumulator::{Accumulator, Plan, Taken};
use super::delivery::{Outcome, Written};
use super::lane::{Batch, Identity, Verdict};
use super::request::{Terms, VERSIONS, put_produce};
use super::transaction::{self, Transactions};
use crate::client::{Absent, Client};
use crate::config::{Acks, Config};
use crate::connections::Connections;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::retry::random;
use crate::target::Target;

/// The sender sleeps so long if there is nothing to do.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);

/// What producer and sender share.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) accumulator: Mutex<Accumulator>,
    /// Free bytes of `buffer.memory`.
    pub(super) memory: Semaphore,
    /// Wakes the sender.
    pub(super) wake: Notify,
    /// `None` without `transactional.id`. Locked after the accumulator.
    pub(super) transactions: Option<Mutex<Transactions>>,
    /// Held while partitions are added to the transaction.
    pub(super) adding: tokio::sync::Mutex<()>,
}

/// A connection to a node that leads partitions.
enum Link {
    Opening,
    Open(Connection, i16),
    /// Not tried again before this time.
    Failed(Instant),
}

/// What the sender waits for.
enum Event {
    Answered(i32, Vec<Taken>, Result<ProduceResponse>),
    Linked(Arc<Node>, Result<(Connection, i16)>),
    /// The pause after a failed [`Event::Linked`] is over.
    Rested,
    Learnt(Result<()>),
    Identified(Result<Identity>),
    /// Partitions were added to the open transaction.
    Added,
}

pub(super) struct Sender {
    shared: Arc<Shared>,
    connections: Arc<Connections>,
    links: HashMap<i32, (Link, Backoff)>,
    events: FuturesUnordered<BoxFuture<'static, Event>>,
    is_learning: bool,
    /// The readings of the metadata at which the partitions were counted.
    counted: u64,
    is_identifying: bool,
    is_adding: bool,
    /// Cancelled when the last producer is gone.
    closed: CancellationToken,
    /// Why nothing could be sent lately.
    trouble: Option<Error>,
}

impl Sender {
    pub(super) fn new(shared: Arc<Shared>, closed: CancellationToken) -> Self {
        Self {
            connections: Arc::new(Connections::new(shared.client.config(), shared.client.security())),
            shared,
            links: HashMap::new(),
            events: FuturesUnordered::new(),
            is_learning: false,
            counted: 0,
            is_identifying: false,
            is_adding: false,
            closed,
            trouble: None,
        }
    }

    /// Sends until the last producer is gone and everything has a result.
    pub(super) async fn run(mut self) {
        loop {
            self.send().await;
            let (planned, is_idle) = {
                let accumulator = self.shared.accumulator.lock();
                (accumulator.planned(), accumulator.is_idle())
            };
            let is_closed = self.closed.is_cancelled();
            if is_idle && is_closed {
                return;
            }
            let planned = planned.unwrap_or_else(|| Instant::now() + IDLE_SLEEP);
            tokio::select! {
                () = self.shared.wake.notified() => {}
                () = tokio::time::sleep_until(planned.into()) => {}
                () = self.closed.cancelled(), if !is_closed => self.shared.accumulator.lock().skip_linger_count += 1,
                Some(event) = self.events.next() => {
                    self.handle(event);
                    while let Some(Some(event)) = self.events.next().now_or_never() {
                        self.handle(event);
                    }
                }
            }
        }
    }

    fn config(&self) -> &Config {
        self.shared.client.config()
    }

    /// Sends everything that can be sent now.
    async fn send(&mut self) {
        // Others share the client. If they keep its metadata fresh, the sender itself never asks.
        let readings = self.shared.client.metadata().readings();
        if std::mem::replace(&mut self.counted, readings) != readings {
            self.shared.count_partitions();
        }
        loop {
            let now = Instant::now();
            self.abandon();
            let (plan, missing) = self.plan(now);
            if !missing.is_empty() {
                self.add(missing);
            }
            let again = plan.again && !plan.requests.is_empty();
            for taken in plan.expired {
                self.shared.memory.add_permits(taken.batch.reserved);
                let last = taken.batch.last_error.clone().or_else(|| self.trouble.clone());
                let nowhere = || self.shared.client.metadata().no_leader(&taken.topic, taken.partition);
                let last = Arc::new(last.unwrap_or_else(nowhere));
                let error = Error::TimedOut { after: self.config().delivery_timeout, last };
                if let Some(transactions) = &self.shared.transactions {
                    transactions.lock().fail(&error);
                }
                taken.batch.finish(Outcome::Done(Err(error)));
            }
            if plan.needs_identity {
                self.identify();
            }
            if !plan.lost.is_empty() {
                self.learn(plan.lost);
            }
            for (node, batches) in plan.requests {
                self.request(node, batches).await;
            }
            if !again {
                return;
            }
        }
    }

    /// After the transaction has failed, the batches that wait are not sent any more.
    fn abandon(&self) {
        let Some(transactions) = &self.shared.transactions else { return };
        let mut accumulator = self.shared.accumulator.lock();
        let Some(failure) = transactions.lock().failure() else { return };
        let abandoned = accumulator.abandon();
        drop(accumulator);
        self.finish(abandoned, &failure);
    }

    fn finish(&self, abandoned: Vec<Batch>, failure: &Error) {
        for batch in abandoned {
            self.shared.memory.add_permits(batch.reserved);
            batch.finish(Outcome::Done(Err(failure.clone())));
        }
    }

    /// Adds partitions to the open transaction.
    fn add(&mut self, partitions: Vec<TopicPartition>) {
        if std::mem::replace(&mut self.is_adding, true) {
            return;
        }
        let shared = self.shared.clone();
        self.events.push(Box::pin(async move {
            let _adding = shared.adding.lock().await;
            if let Some(transactions) = &shared.transactions
                && let Err(error) =
                    transaction::add_partitions(&shared.client, transactions, partitions).await
            {
                transactions.lock().fail(&error);
            }
            Event::Added
        }));
    }

    /// Asks the accumulator. Opens connections to the nodes that lead. Also returns the partitions that the open transaction
    /// does not have yet.
    fn plan(&mut self, now: Instant) -> (Plan, Vec<TopicPartition>) {
        let mut missing = Vec::new();
        let mut wanted: HashMap<i32, Arc<Node>> = HashMap::new();
        let metadata = self.shared.client.metadata();
        let (links, transactions) = (&self.links, self.shared.transactions.as_ref());
        let plan = self.shared.accumulator.lock().plan(now, |topic, partition| {
            let (node, _) = metadata.leader(topic, partition, now)?;
            let is_open = match links.get(&node.id) {
                Some((Link::Open(connection, _), _)) => connection.is_open(),
                Some((Link::Opening, _)) => return Some(None),
                Some((Link::Failed(until), _)) if *until > now => return Some(None),
                _ => false,
            };
            if !is_open {
                wanted.insert(node.id, node.clone());
                return Some(None);
            }
            if transactions.is_some_and(|transactions| !transactions.lock().admits(topic, partition)) {
                missing.push(TopicPartition::new(topic, partition));
                return Some(None);
            }
            Some(Some(node.id))
        });
        drop(metadata);
        for node in wanted.into_values() {
            self.open(node);
        }
        (plan, missing)
    }

    fn open(&mut self, node: Arc<Node>) {
        let config = self.shared.client.config();
        let backoff = || Backoff::new(config.reconnect_backoff, config.reconnect_backoff_max);
        self.links.entry(node.id).or_insert_with(|| (Link::Opening, backoff())).0 = Link::Opening;
        let connections = self.connections.clone();
        self.events.push(Box::pin(async move {
            let opened = connections.to(&node).await.and_then(|connection| {
                let version = connection.versions().best(ApiKey::PRODUCE, VERSIONS);
                let error =
                    || Error::connection(&node, ClientError::UnsupportedVersion { key: ApiKey::PRODUCE });
                version.map(|version| (connection, version)).ok_or_else(error)
            });
            Event::Linked(node, opened)
        }));
    }

    fn learn(&mut self, topics: Vec<Arc<str>>) {
        if std::mem::replace(&mut self.is_learning, true) {
            return;
        }
        let client = self.shared.client.clone();
        // As in Java, a topic that was deleted comes back like a new one.
        let learnt = async move { client.find_leaders(&topics, Absent::IsCreated).await };
        self.events.push(Box::pin(learnt.map(Event::Learnt)));
    }

    fn identify(&mut self) {
        if std::mem::replace(&mut self.is_identifying, true) {
            return;
        }
        let (client, pause) = (self.shared.client.clone(), self.config().retry_backoff);
        self.events.push(Box::pin(async move {
            let identity = identity(&client).await;
            if identity.is_err() {
                tokio::time::sleep(pause).await;
            }
            Event::Identified(identity)
        }));
    }

    /// Sends one request. The order of the calls is the order on the connection.
    async fn request(&mut self, node: i32, mut batches: Vec<Taken>) {
        let (codec, level) = (self.config().compression_type, self.config().compression_level());
        let (transactional_id, max) = self.shared.transactions.as_ref().map_or((None, i16::MAX), |known| {
            let transactions = known.lock();
            (Some(transactions.id()), transactions.produce_version())
        });
        let (acks, timeout) = (self.config().acks, self.config().request_timeout);
        let seal = |taken: &mut Taken| taken.batch.seal(codec, level, transactional_id.is_some());
        let bytes: Vec<_> = batches.iter_mut().map(seal).collect();
        let Some((Link::Open(connection, version), _)) = self.links.get(&node) else {
            return self.fail(node, batches, ClientError::Disconnected);
        };
        let (connection, version) = (connection.clone(), max.min(*version));
        if codec == Codec::Zstd && version < 7 {
            return self.fail(node, batches, ClientError::UnsupportedVersion { key: ApiKey::PRODUCE });
        }
        let mut request = connection.outgoing(ApiKey::PRODUCE, version);
        let terms = Terms { transactional_id, acks, timeout };
        put_produce(&mut request, version, &terms, &by_topic(&batches, bytes));
        let node_named = self.node(node);
        let answer = match acks {
            Acks::None => {
                let told = connection.tell(request).await;
                told.map(|sent| sent.map_ok(|()| ProduceResponse::default()).boxed())
            }
            _ => {
                let begun = connection.begin(request).await;
                begun.map(|answer| answer.map(move |answer| decode(&connection, version, answer?)).boxed())
            }
        };
        match answer {
            Err(error) => self.fail(node, batches, error),
            Ok(answer) => {
                let shared = self.shared.clone();
                self.events.push(Box::pin(async move {
                    let answer = shared.watch(&node_named, &mut batches, answer).await;
                    Event::Answered(
                        node,
                        batches,
                        answer.map_err(|error| Error::connection(&node_named, error)),
                    )
                }));
            }
        }
    }

    fn fail(&mut self, node: i32, batches: Vec<Taken>, error: ClientError) {
        let error = Error::connection(&self.node(node), error);
        self.handle(Event::Answered(node, batches, Err(error)));
    }

    fn node(&self, id: i32) -> Arc<Node> {
        let unknown = || Arc::new(Node { id, host: String::new(), port: 0, rack: None });
        self.shared.client.metadata().node(id).unwrap_or_else(unknown)
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Answered(node, batches, answer) => self.answered(node, batches, answer),
            Event::Linked(node, Ok((connection, version))) => {
                if let Some((link, backoff)) = self.links.get_mut(&node.id) {
                    backoff.reset();
                    *link = Link::Open(connection, version);
                }
            }
            Event::Linked(node, Err(error)) => {
                self.trouble = Some(error);
                if let Some((link, backoff)) = self.links.get_mut(&node.id) {
                    let pause = backoff.pause(random());
                    *link = Link::Failed(Instant::now() + pause);
                    self.events.push(Box::pin(async move {
                        tokio::time::sleep(pause).await;
                        Event::Rested
                    }));
                }
            }
            // Another node may lead its partitions now.
            Event::Rested => self.shared.doubt_leaders(),
            Event::Learnt(learnt) => {
                self.is_learning = false;
                self.trouble = learnt.err();
            }
            Event::Added => self.is_adding = false,
            Event::Identified(identity) => {
                self.is_identifying = false;
                match identity {
                    Ok(identity) => self.shared.accumulator.lock().identify(identity),
                    Err(error) if error.is_retriable() => self.trouble = Some(error),
                    // The records would wait in vain for all of `delivery.timeout.ms`.
                    Err(error) => {
                        let abandoned = self.shared.accumulator.lock().abandon();
                        self.finish(abandoned, &error);
                    }
                }
            }
        }
    }

    fn answered(&mut self, node: i32, batches: Vec<Taken>, answer: Result<ProduceResponse>) {
        let (named, now, mut moved, mut free) = (self.node(node), Instant::now(), Vec::new(), 0);
        let mut accumulator = self.shared.accumulator.lock();
        accumulator.answered(node);
        for taken in batches {
            let verdict = match &answer {
                Ok(_) if self.config().acks == Acks::None => Verdict::Written(Written::default()),
                Ok(answer) => verdict(&named, part(answer, &taken)),
                Err(error) if error.is_retriable() => Verdict::Again(error.clone()),
                Err(error) => Verdict::Refused(error.clone()),
            };
            let verdict = accumulator.explain(&taken, verdict);
            let verdict = match &self.shared.transactions {
                Some(transactions) => transactions.lock().judge(verdict),
                None => verdict,
            };
            if !matches!(verdict, Verdict::Written(_) | Verdict::TooLarge(_)) {
                moved.push((taken.topic.clone(), taken.partition));
            }
            free += accumulator.settle(taken, verdict, now);
        }
        drop(accumulator);
        self.shared.memory.add_permits(free);
        moved
            .iter()
            .for_each(|(topic, partition)| self.shared.client.invalidate(Target::Leader(topic, *partition)));
    }
}

impl Shared {
    /// Waits for a response. Batches whose time ends before it comes get their result without it.
    async fn watch<T>(&self, node: &Arc<Node>, batches: &mut [Taken], mut answer: BoxFuture<'_, T>) -> T {
        let (config, now) = (self.client.config(), Instant::now());
        let after = config.delivery_timeout;
        // Most batches have more time than the request, and need no timer.
        let is_short = |taken: &&mut Taken| taken.batch.created + after < now + config.request_timeout;
        let mut short: Vec<&mut Taken> = batches.iter_mut().filter(is_short).collect();
        short.sort_unstable_by_key(|taken| taken.batch.created);
        for taken in short {
            let end = taken.batch.created + after;
            if let Ok(answer) = tokio::time::timeout_at(end.into(), &mut answer).await {
                return answer;
            }
            let error =
                Error::TimedOut { after, last: Arc::new(Error::connection(node, ClientError::TimedOut)) };
            if let Some(transactions) = &self.transactions {
                transactions.lock().fail(&error);
            }
            taken.batch.give_up(error);
        }
        answer.await
    }

    /// Topics may have got new partitions, and partitions may have lost or found a leader.
    fn count_partitions(&self) {
        let topics: Vec<Arc<str>> = self.accumulator.lock().topics().cloned().collect();
        let metadata = self.client.metadata();
        for name in topics {
            if let Some(topic) = metadata.topic(&name, Instant::now()) {
                self.accumulator.lock().learn(&name, &topic.partitions, random());
            }
        }
    }

    /// After a node could not be reached, others may lead its partitions.
    fn doubt_leaders(&self) {
        let topics: Vec<Arc<str>> = self.accumulator.lock().topics().cloned().collect();
        let mut metadata = self.client.metadata();
        topics.iter().for_each(|topic| metadata.invalidate(topic));
    }
}

fn decode(
    connection: &Connection,
    version: i16,
    answer: bytes::Bytes,
) -> std::result::Result<ProduceResponse, ClientError> {
    guard::decode_response::<ProduceRequest>(version, answer).map_err(|error| {
        connection.close();
        ClientError::Malformed { key: ApiKey::PRODUCE, reason: error.to_string() }
    })
}

/// Groups the bytes of batches by topic. Batches of one topic are neighbours.
fn by_topic(batches: &[Taken], bytes: Vec<bytes::Bytes>) -> Vec<(&str, Vec<(i32, bytes::Bytes)>)> {
    let mut topics: Vec<(&str, Vec<(i32, bytes::Bytes)>)> = Vec::new();
    for (taken, bytes) in batches.iter().zip(bytes) {
        match topics.last_mut() {
            Some((topic, partitions)) if *topic == &*taken.topic => partitions.push((taken.partition, bytes)),
            _ => topics.push((&taken.topic, vec![(taken.partition, bytes)])),
        }
    }
    topics
}

fn part<'a>(answer: &'a ProduceResponse, taken: &Taken) -> Option<&'a PartitionProduceResponse> {
    let topics = answer.responses.iter().filter(|topic| topic.name.as_str() == &*taken.topic);
    let mut parts = topics.flat_map(|topic| &topic.partition_responses);
    parts.find(|part| part.index == taken.partition)
}

/// What the part of a response means for a batch.
fn verdict(node: &Arc<Node>, part: Option<&PartitionProduceResponse>) -> Verdict {
    let Some(part) = part else {
        let reason = "a partition is missing from the response".to_owned();
        let error = Error::connection(node, ClientError::Malformed { key: ApiKey::PRODUCE, reason });
        return Verdict::Refused(error);
    };
    let known = |value: i64| Some(value).filter(|value| *value >= 0);
    let refused = |code| Error::Refused {
        api: "Produce",
        node: node.clone(),
        code,
        message: part.error_message.as_ref().map(StrBytes::to_string),
    };
    match ErrorCode(part.error_code) {
        ErrorCode::NONE => Verdict::Written(Written {
            base_offset: known(part.base_offset),
            append_time: known(part.log_append_time_ms),
        }),
        // The broker has forgotten the offset of this copy.
        ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Verdict::Written(Written::default()),
        code @ ErrorCode::MESSAGE_TOO_LARGE => Verdict::TooLarge(refused(code)),
        code @ (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        | ErrorCode::UNKNOWN_PRODUCER_ID
        | ErrorCode::INVALID_PRODUCER_EPOCH) => Verdict::OutOfOrder(refused(code)),
        code if code.is_retriable() => Verdict::Again(refused(code)),
        code => Verdict::Refused(refused(code)),
    }
}

/// Asks any broker for the id of an idempotent producer.
async fn identity(client: &Client) -> Result<Identity> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(i32::MAX)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let answer = client.call_checked(Target::Any, &request).await?;
    Ok(Identity { id: answer.producer_id.0, epoch: answer.producer_epoch })
}
