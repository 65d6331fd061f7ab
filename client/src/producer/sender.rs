//! The task that drains the [`Accumulator`], sends its batches, and reports the results back.
//!
//! It compresses batches without holding the accumulator's lock.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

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
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::accumulator::{Accumulator, Plan, Taken};
use super::delivery::Written;
use super::failures::Failures;
use super::lane::{Batch, BatchResult, Identity};
use super::memory::Memory;
use super::request::{ProduceOptions, VERSIONS, put_produce};
use super::transaction::{self, Transactions};
use crate::client::{Absent, Client};
use crate::config::{Acks, Config};
use crate::connections::Connections;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::retry::random;
use crate::target::Target;

/// The state shared by the producer's clones and the sender.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) accumulator: Mutex<Accumulator>,
    pub(super) memory: Memory,
    pub(super) failures: Arc<Failures>,
    /// Metadata from before this time may lack partitions that the application has added for this producer.
    pub(super) created: Instant,
    /// Wakes the sender.
    pub(super) wake: Notify,
    /// `None` without a `transactional.id`. To hold both locks, lock the accumulator first.
    pub(super) transactions: Option<Mutex<Transactions>>,
    /// Held while partitions are added to the transaction.
    pub(super) adding: tokio::sync::Mutex<()>,
}

/// The state of the connection to a partition leader.
enum Link {
    Opening,
    /// The connection, and the version of Produce to use on it.
    Open(Connection, i16),
    /// Connecting failed, and is not retried before this time.
    Failed(Instant),
}

/// The result of one of the sender's pending operations.
enum Event {
    Response(i32, Vec<Taken>, Result<ProduceResponse>),
    Connected(Arc<Node>, Result<(Connection, i16)>),
    /// The backoff after a failed connection attempt has elapsed.
    ReconnectBackoffElapsed,
    MetadataRefreshed(Result<()>),
    ProducerIdReceived(Result<Identity>),
    /// An attempt to add partitions to the open transaction has finished, successfully or not.
    PartitionsAdded,
}

pub(super) struct Sender {
    shared: Arc<Shared>,
    connections: Arc<Connections>,
    links: HashMap<i32, (Link, Backoff)>,
    events: FuturesUnordered<BoxFuture<'static, Event>>,
    is_refreshing_metadata: bool,
    /// The metadata cache's update count when the accumulator's partitions were last updated.
    metadata_readings: u64,
    is_requesting_producer_id: bool,
    is_adding_partitions: bool,
    /// Cancelled when the last clone of the producer is dropped.
    closed: CancellationToken,
    /// The latest failure to connect, refresh metadata or get a producer id. It is reported as the cause when
    /// a batch expires without an error of its own.
    blocking_error: Option<Error>,
}

impl Sender {
    pub(super) fn new(shared: Arc<Shared>, closed: CancellationToken) -> Self {
        Self {
            connections: Arc::new(shared.client.new_connections()),
            shared,
            links: HashMap::new(),
            events: FuturesUnordered::new(),
            is_refreshing_metadata: false,
            metadata_readings: 0,
            is_requesting_producer_id: false,
            is_adding_partitions: false,
            closed,
            blocking_error: None,
        }
    }

    /// Runs until the producer is dropped and every batch has completed.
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

            let sleep = async {
                match planned {
                    Some(planned) => tokio::time::sleep_until(planned.into()).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = self.shared.wake.notified() => {}
                () = sleep => {}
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
        // Other users of the client may refresh its metadata, so check for updates on every pass.
        let readings = self.shared.client.metadata().readings();
        if std::mem::replace(&mut self.metadata_readings, readings) != readings {
            self.shared.update_partitions();
        }

        loop {
            let now = Instant::now();
            self.abandon();
            let (plan, missing) = self.plan(now);
            if !missing.is_empty() {
                self.add_to_transaction(missing);
            }

            let again = plan.again && !plan.requests.is_empty();
            for taken in plan.expired {
                self.shared.memory.give_back(taken.batch.reserved);
                let last = taken.batch.last_error.clone().or_else(|| self.blocking_error.clone());
                let leader_error = || self.shared.client.metadata().no_leader(&taken.topic, taken.partition);
                let last = Arc::new(last.unwrap_or_else(leader_error));
                let error = Error::TimedOut { after: self.config().delivery_timeout, last };
                if let Some(transactions) = &self.shared.transactions {
                    transactions.lock().fail(&error);
                }
                taken.batch.finish(Err(error), &self.shared.failures);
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

    /// Fails the queued batches if the transaction has failed.
    fn abandon(&self) {
        let Some(transactions) = &self.shared.transactions else { return };
        let mut accumulator = self.shared.accumulator.lock();
        let Some(failure) = transactions.lock().failure() else { return };
        let abandoned = accumulator.abandon();
        drop(accumulator);
        self.finish(abandoned, &failure);
    }

    /// Fails these batches, and frees their memory.
    fn finish(&self, abandoned: Vec<Batch>, failure: &Error) {
        for batch in abandoned {
            self.shared.memory.give_back(batch.reserved);
            batch.finish(Err(failure.clone()), &self.shared.failures);
        }
    }

    /// Adds partitions to the open transaction.
    fn add_to_transaction(&mut self, partitions: Vec<TopicPartition>) {
        if std::mem::replace(&mut self.is_adding_partitions, true) {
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
            Event::PartitionsAdded
        }));
    }

    /// Takes the ready batches from the accumulator, and starts connecting to their leaders where needed.
    /// Also returns the partitions that must be added to the transaction first.
    fn plan(&mut self, now: Instant) -> (Plan, Vec<TopicPartition>) {
        let mut missing = Vec::new();
        let mut to_connect: HashMap<i32, Arc<Node>> = HashMap::new();
        let metadata = self.shared.client.metadata();
        let (links, transactions) = (&self.links, self.shared.transactions.as_ref());
        let acks = self.shared.client.config().acks;
        let mut stale: Vec<Arc<str>> = Vec::new();
        let mut plan = self.shared.accumulator.lock().plan(now, |topic, partition| {
            let (known, is_stale) = metadata.last_known(topic, now)?;
            if is_stale && stale.last().is_none_or(|last| **last != *topic) {
                stale.push(topic.into());
            }
            // Without acknowledgments, a batch for a former leader would be lost instead of retried.
            if is_stale && acks == Acks::None {
                return Some(None);
            }

            let node = metadata.node(known.partition(partition)?.leader?)?;
            let is_open = match links.get(&node.id) {
                Some((Link::Open(connection, _), _)) => connection.is_open(),
                Some((Link::Opening, _)) => return Some(None),
                Some((Link::Failed(until), _)) if *until > now => return Some(None),
                _ => false,
            };
            if !is_open {
                to_connect.insert(node.id, node.clone());
                return Some(None);
            }

            if transactions.is_some_and(|transactions| !transactions.lock().admits(topic, partition)) {
                missing.push(TopicPartition::new(topic, partition));
                return Some(None);
            }
            Some(Some(node.id))
        });
        drop(metadata);

        plan.lost.extend(stale);
        for node in to_connect.into_values() {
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
            Event::Connected(node, opened)
        }));
    }

    /// Starts a metadata refresh for these topics, unless one is running.
    fn learn(&mut self, topics: Vec<Arc<str>>) {
        if std::mem::replace(&mut self.is_refreshing_metadata, true) {
            return;
        }
        let client = self.shared.client.clone();
        // As in the Java client, a deleted topic is auto-created again.
        let refreshed = async move { client.find_leaders(&topics, Absent::IsCreated).await };
        self.events.push(Box::pin(refreshed.map(Event::MetadataRefreshed)));
    }

    /// Starts an InitProducerId request, unless one is running.
    fn identify(&mut self) {
        if std::mem::replace(&mut self.is_requesting_producer_id, true) {
            return;
        }
        let (client, pause) = (self.shared.client.clone(), self.config().retry_backoff);
        self.events.push(Box::pin(async move {
            let identity = identity(&client).await;
            if identity.is_err() {
                tokio::time::sleep(pause).await;
            }
            Event::ProducerIdReceived(identity)
        }));
    }

    /// Sends one Produce request. Requests go out on the connection in the order of the calls.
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
        let options = ProduceOptions { transactional_id, acks, timeout };
        put_produce(&mut request, version, &options, &by_topic(&batches, bytes));
        let broker = self.node(node);
        let response = match acks {
            Acks::None => {
                let queued = connection.send_one_way(request).await;
                queued.map(|sent| sent.map_ok(|()| ProduceResponse::default()).boxed())
            }
            _ => {
                let begun = connection.begin(request).await;
                begun.map(|response| {
                    response.map(move |response| decode(&connection, version, response?)).boxed()
                })
            }
        };

        match response {
            Err(error) => self.fail(node, batches, error),
            Ok(response) => {
                let shared = self.shared.clone();
                self.events.push(Box::pin(async move {
                    let response = shared.await_response(&broker, &mut batches, response).await;
                    Event::Response(
                        node,
                        batches,
                        response.map_err(|error| Error::connection(&broker, error)),
                    )
                }));
            }
        }
    }

    /// Fails a request that could not be sent. That is an event like a response, so that a new plan follows
    /// it.
    fn fail(&mut self, node: i32, batches: Vec<Taken>, error: ClientError) {
        let error = Error::connection(&self.node(node), error);
        self.events.push(Box::pin(std::future::ready(Event::Response(node, batches, Err(error)))));
    }

    fn node(&self, id: i32) -> Arc<Node> {
        let unknown = || Arc::new(Node { id, host: String::new(), port: 0, rack: None });
        self.shared.client.metadata().node(id).unwrap_or_else(unknown)
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Response(node, batches, response) => self.handle_response(node, batches, response),
            Event::Connected(node, Ok((connection, version))) => {
                if let Some((link, backoff)) = self.links.get_mut(&node.id) {
                    backoff.reset();
                    *link = Link::Open(connection, version);
                }
            }
            Event::Connected(node, Err(error)) => {
                self.blocking_error = Some(error);
                if let Some((link, backoff)) = self.links.get_mut(&node.id) {
                    let pause = backoff.pause(random());
                    *link = Link::Failed(Instant::now() + pause);
                    self.events.push(Box::pin(async move {
                        tokio::time::sleep(pause).await;
                        Event::ReconnectBackoffElapsed
                    }));
                }
            }
            // The unreachable broker's partitions may have new leaders by now.
            Event::ReconnectBackoffElapsed => self.shared.invalidate_leaders(),
            Event::MetadataRefreshed(refreshed) => {
                self.is_refreshing_metadata = false;
                self.blocking_error = refreshed.err();
            }
            Event::PartitionsAdded => self.is_adding_partitions = false,
            Event::ProducerIdReceived(identity) => {
                self.is_requesting_producer_id = false;
                match identity {
                    Ok(identity) => self.shared.accumulator.lock().identify(identity),
                    Err(error) if error.is_retriable() => self.blocking_error = Some(error),
                    // Fail the records now, instead of letting them wait for `delivery.timeout.ms`.
                    Err(error) => {
                        let abandoned = self.shared.accumulator.lock().abandon();
                        self.finish(abandoned, &error);
                    }
                }
            }
        }
    }

    /// Completes or requeues each batch of a Produce request.
    fn handle_response(&mut self, node: i32, batches: Vec<Taken>, response: Result<ProduceResponse>) {
        let (broker, now, mut moved, mut free) = (self.node(node), Instant::now(), Vec::new(), 0);
        if let Err(error) = &response {
            self.shared.client.health().request_failed(error, now);
        }

        let mut accumulator = self.shared.accumulator.lock();
        accumulator.on_response(node);
        for taken in batches {
            let batch_result = match &response {
                Ok(_) if self.config().acks == Acks::None => BatchResult::Written(Written::default()),
                Ok(response) => classify_response(&broker, part(response, &taken)),
                Err(error) if error.is_retriable() => BatchResult::Again(error.clone()),
                Err(error) => BatchResult::Rejected(error.clone()),
            };
            let batch_result = accumulator.explain(&taken, batch_result);
            let batch_result = match &self.shared.transactions {
                Some(transactions) => transactions.lock().judge(batch_result),
                None => batch_result,
            };

            if !matches!(batch_result, BatchResult::Written(_) | BatchResult::TooLarge(_)) {
                moved.push((taken.topic.clone(), taken.partition));
            }
            free += accumulator.complete_batch(taken, batch_result, now);
        }
        drop(accumulator);

        self.shared.memory.give_back(free);
        moved
            .iter()
            .for_each(|(topic, partition)| self.shared.client.invalidate(Target::Leader(topic, *partition)));
    }
}

/// If the sender's runtime ends, records fail instead of waiting forever.
impl Drop for Sender {
    fn drop(&mut self) {
        self.shared.memory.free.close();
        let abandoned = self.shared.accumulator.lock().abandon();
        self.finish(abandoned, &Error::Closed);
    }
}

impl Shared {
    /// Waits for a response. Meanwhile, reports a timeout for each batch whose `delivery.timeout.ms` expires.
    async fn await_response<T>(
        &self,
        node: &Arc<Node>,
        batches: &mut [Taken],
        mut response: BoxFuture<'_, T>,
    ) -> T {
        let after = self.client.config().delivery_timeout;
        batches.sort_unstable_by_key(|taken| taken.batch.created);

        for taken in batches {
            let end = taken.batch.created + after;
            if let Ok(response) = tokio::time::timeout_at(end.into(), &mut response).await {
                return response;
            }

            let error =
                Error::TimedOut { after, last: Arc::new(Error::connection(node, ClientError::TimedOut)) };
            if let Some(transactions) = &self.transactions {
                transactions.lock().fail(&error);
            }
            taken.batch.give_up(error, &self.failures);
        }

        response.await
    }

    /// Updates the accumulator from the cached metadata, which may have new partitions or leaders.
    fn update_partitions(&self) {
        let topics: Vec<Arc<str>> = self.accumulator.lock().topics().cloned().collect();
        let metadata = self.client.metadata();
        for name in topics {
            if let Some(topic) = metadata.topic(&name, Instant::now()) {
                self.accumulator.lock().learn(&name, &topic.partitions, random());
            }
        }
    }

    /// Marks the metadata of all the producer's topics as stale.
    fn invalidate_leaders(&self) {
        let topics: Vec<Arc<str>> = self.accumulator.lock().topics().cloned().collect();
        let mut metadata = self.client.metadata();
        topics.iter().for_each(|topic| metadata.invalidate(topic));
    }
}

fn decode(
    connection: &Connection,
    version: i16,
    response: bytes::Bytes,
) -> std::result::Result<ProduceResponse, ClientError> {
    guard::decode_response::<ProduceRequest>(version, response).map_err(|error| {
        connection.close();
        ClientError::Malformed { key: ApiKey::PRODUCE, reason: error.to_string() }
    })
}

/// Groups consecutive batches of the same topic.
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

fn part<'a>(response: &'a ProduceResponse, taken: &Taken) -> Option<&'a PartitionProduceResponse> {
    let topics = response.responses.iter().filter(|topic| topic.name.as_str() == &*taken.topic);
    let mut parts = topics.flat_map(|topic| &topic.partition_responses);
    parts.find(|part| part.index == taken.partition)
}

/// Classifies a partition's response to a batch.
fn classify_response(node: &Arc<Node>, part: Option<&PartitionProduceResponse>) -> BatchResult {
    let Some(part) = part else {
        let reason = "a partition is missing from the response".to_owned();
        let error = Error::connection(node, ClientError::Malformed { key: ApiKey::PRODUCE, reason });
        return BatchResult::Rejected(error);
    };

    let known = |value: i64| Some(value).filter(|value| *value >= 0);
    let rejection = |code| Error::Refused {
        api: "Produce",
        node: node.clone(),
        code,
        message: part.error_message.as_ref().map(StrBytes::to_string),
    };
    match ErrorCode(part.error_code) {
        ErrorCode::NONE => BatchResult::Written(Written {
            base_offset: known(part.base_offset),
            append_time: known(part.log_append_time_ms),
        }),
        // An earlier attempt was written, but the broker no longer knows its offset.
        ErrorCode::DUPLICATE_SEQUENCE_NUMBER => BatchResult::Written(Written::default()),
        code @ ErrorCode::MESSAGE_TOO_LARGE => BatchResult::TooLarge(rejection(code)),
        code @ (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        | ErrorCode::UNKNOWN_PRODUCER_ID
        | ErrorCode::INVALID_PRODUCER_EPOCH) => BatchResult::OutOfOrder(rejection(code)),
        code if code.is_retriable() => BatchResult::Again(rejection(code)),
        code => BatchResult::Rejected(rejection(code)),
    }
}

/// Requests a producer id and epoch for an idempotent producer from any broker.
async fn identity(client: &Client) -> Result<Identity> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(i32::MAX)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let response = client.call_checked(Target::Any, &request).await?;
    Ok(Identity { id: response.producer_id.0, epoch: response.producer_epoch })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol::batch::RecordData;

    use super::*;
    use crate::producer::accumulator::Addressed;

    #[tokio::test]
    async fn request_that_cannot_be_sent_wakes_the_sender() {
        let builder = Client::builder().bootstrap_servers("localhost:1").enable_idempotence(false);
        let shared = builder.build().unwrap().producer().unwrap().shared;
        let (mut sender, now) = (Sender::new(shared.clone(), CancellationToken::new()), Instant::now());
        let record = Addressed { topic: "t", partition: Some(0), timestamp: 0, data: RecordData::default() };
        let mut plan = {
            let mut accumulator = shared.accumulator.lock();
            accumulator.know("t", 1, 0);
            drop(accumulator.append(&record, now).unwrap());
            accumulator.plan(now + Duration::from_secs(1), |_, _| Some(Some(1)))
        };

        sender.request(1, plan.requests.remove(&1).unwrap()).await;

        assert!(matches!(sender.events.next().await, Some(Event::Response(1, _, Err(_)))));
    }
}
