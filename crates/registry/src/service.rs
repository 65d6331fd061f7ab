//! Runs requests against the topic: read it to its end, decide, write, and read the write back.
//!
//! A write is conditional on the end of the log that its decision saw. The batch's producer id is made of
//! that offset, so Kafka's idempotence drops every other batch that was decided at the same offset, and the
//! replay skips one that Kafka lets through. That makes retries safe, and also a second instance or a delayed
//! request: there is no leader to elect, and nothing runs between requests.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{ProduceRequest, ProduceResponse, TopicName};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::api::{Decision, Request, Response};
use crate::error::{ApiError, Code};
use crate::limits::SizeLimit;
use crate::record::{Level, from_name};
use crate::replay::{Replay, conditional_batch};
use crate::schema::Style;
use crate::state::State;
use crate::wire::Decoder;
use crate::workers::Workers;

/// How long a request waits for Kafka.
const TIMEOUT: Duration = Duration::from_secs(10);
/// After this time, a request that needs nothing new is answered from memory.
const STALE_AFTER: Duration = Duration::from_millis(500);
/// How long a read waits for a repair. It must cover several large batches, and leave time to respond.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(8);
/// How long loading the topic waits for the controller to set [`SYNC_CONFIG`].
const SYNC_CONFIG_WAIT: Duration = Duration::from_millis(300);
const RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// The config that makes every replica sync the topic's records. Serializers cache ids, so an id that a power
/// loss has erased must not be given to another schema.
pub const SYNC_CONFIG: (&str, &str) = ("flush.messages", "1");

/// The topic of a registry. Only its partition 0 is used.
pub trait Topic: Send + Sync {
    /// The topic's name.
    fn name(&self) -> &str;

    /// The id of its Kafka cluster.
    fn cluster_id(&self) -> BoxFuture<'_, Result<String, TopicError>>;

    /// Returns `None` if the topic does not exist.
    fn describe(&self) -> BoxFuture<'_, Result<Option<TopicDescription>, TopicError>>;

    /// Creates it as a compacted topic with one partition and [`SYNC_CONFIG`], unless it exists.
    fn create(&self) -> BoxFuture<'_, Result<(), TopicError>>;

    /// Adds [`SYNC_CONFIG`] to the topic's other configs.
    fn set_sync_config(&self) -> BoxFuture<'_, Result<(), TopicError>>;

    /// Completes when the topic has as many replicas as were asked for, or when it cannot be given more.
    fn replicate(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Reads without waiting for new records. Returns `None` if the topic with this id is gone, or does not
    /// have the offset.
    fn fetch(&self, id: Uuid, offset: i64) -> BoxFuture<'_, Result<Option<Fetched>, TopicError>>;

    /// Sends the request to the partition's leader. It may fail instead if the log does not end at `end`.
    fn produce(
        &self,
        request: ProduceRequest,
        end: i64,
    ) -> BoxFuture<'_, Result<ProduceResponse, TopicError>>;
}

/// What a registry checks before it uses a topic.
#[derive(Debug)]
#[non_exhaustive]
pub struct TopicDescription {
    id: Uuid,
    partitions: usize,
    cleanup_policy: String,
    start_offset: i64,
    syncs: Syncs,
}

/// Whether a topic has [`SYNC_CONFIG`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syncs {
    /// It has another value.
    No,
    /// It has the value through a broker's default, which may change.
    ByDefault,
    /// The value is set for the topic itself.
    Always,
}

impl Syncs {
    /// Classifies the topic's effective value of the config. `source` is its source in DescribeConfigs.
    pub fn of(value: Option<&str>, source: i8) -> Self {
        const TOPIC_SOURCE: i8 = 1;
        match (value == Some(SYNC_CONFIG.1), source) {
            (false, _) => Self::No,
            (true, TOPIC_SOURCE) => Self::Always,
            (true, _) => Self::ByDefault,
        }
    }
}

/// Batches from the log, and its high watermark.
#[derive(Debug)]
#[non_exhaustive]
pub struct Fetched {
    batches: Bytes,
    pub(crate) high_watermark: i64,
}

/// Why Kafka has not done something.
#[derive(Debug)]
#[non_exhaustive]
pub struct TopicError {
    pub(crate) message: String,
    code: Option<ErrorCode>,
}

impl TopicDescription {
    /// `cleanup_policy` is the value of `cleanup.policy`.
    pub fn new(id: Uuid, partitions: usize, cleanup_policy: String, start_offset: i64, syncs: Syncs) -> Self {
        Self { id, partitions, cleanup_policy, start_offset, syncs }
    }
}

impl Fetched {
    /// The last batch may be incomplete.
    pub fn new(batches: Bytes, high_watermark: i64) -> Self {
        Self { batches, high_watermark }
    }
}

impl TopicError {
    /// An error is retried, unless its code says that this is futile.
    pub fn new(message: impl ToString, code: Option<ErrorCode>) -> Self {
        Self { message: message.to_string(), code }
    }

    pub(crate) fn permanent(message: impl ToString) -> Self {
        Self::new(message, Some(ErrorCode::INVALID_CONFIG))
    }

    pub(crate) fn is_retriable(&self) -> bool {
        // Brokers that are still starting do not count for the replication factor.
        self.code.is_none_or(|code| code.is_retriable() || code == ErrorCode::INVALID_REPLICATION_FACTOR)
    }

    fn to_api(&self, topic: &str) -> ApiError {
        match self.code {
            Some(ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE) => Code::SchemaTooLarge
                .because(format!("The change is larger than max.message.bytes of the topic {topic}")),
            _ => Code::Store.because(format!("Cannot use the topic {topic}: {}", self.message)),
        }
    }
}

/// A Schema Registry.
pub struct Registry {
    topic: Box<dyn Topic>,
    /// The value of `schema.registry.group.id`.
    pub(crate) cluster_id: String,
    workers: Workers,
    /// Locked by the request that is changing something, before `replay`.
    writing: tokio::sync::Mutex<()>,
    /// Locked by the request that is reading the topic.
    replay: tokio::sync::Mutex<Replay>,
    /// The state when the end of the topic was last reached, or `None` if the topic must be read from its
    /// start.
    loaded: Mutex<Option<State>>,
}

/// How far a request has got.
#[derive(Default)]
struct Progress {
    has_caught_up: bool,
    last_error: Option<TopicError>,
}

/// The right to use the topic. See [`Registry::suspend`].
pub struct Suspended<'a> {
    _writing: tokio::sync::MutexGuard<'a, ()>,
    _replay: tokio::sync::MutexGuard<'a, Replay>,
}

impl Registry {
    /// A registry that does nothing until its first request.
    pub fn new(topic: impl Topic + 'static) -> Self {
        Self {
            topic: Box::new(topic),
            cluster_id: "schema-registry".to_owned(),
            workers: Workers::new(),
            writing: tokio::sync::Mutex::default(),
            replay: tokio::sync::Mutex::default(),
            loaded: Mutex::default(),
        }
    }

    /// Accepts schemas as large as fit in this memory.
    #[must_use]
    pub fn within_memory(self, memory: usize) -> Self {
        self.with_size_limit(SizeLimit::Memory(memory))
    }

    pub(crate) fn with_size_limit(mut self, limit: SizeLimit) -> Self {
        self.workers.size_limit = limit;
        self
    }

    /// Sets the compatibility level that applies unless one is stored. Returns `None` if there is no such
    /// level.
    pub(crate) fn with_default_level(mut self, name: &str) -> Option<Self> {
        self.replay.get_mut().state.default_level = from_name::<Level>(name)?;
        Some(self)
    }

    /// Adds replicas to the topic as brokers appear, until it has as many as were asked for.
    pub async fn replicate(&self) {
        self.topic.replicate().await;
    }

    /// Creates the topic if necessary, and reads it to its end.
    ///
    /// # Errors
    ///
    /// Kafka is not available, or the topic cannot be used. The second value tells whether another attempt
    /// may succeed.
    pub async fn load(&self) -> Result<(), (String, bool)> {
        let loaded = async {
            let replay = self.snapshot().await?;
            if replay.position.is_none() {
                self.topic.create().await?;
            }
            let _ = timeout(REPAIR_TIMEOUT, self.repair(replay.clone())).await;
            Ok(replay)
        };
        let replay = loaded
            .await
            .map_err(|error: TopicError| (error.to_api(self.topic.name()).message, error.is_retriable()))?;

        replay.state.check_supported().map_err(|why| (why, false))
    }

    /// Lets the caller replace the topic's log. Requests wait until the result is dropped, and then read the
    /// new log from its start. The ids that were issued so far still resolve, and are not issued again.
    pub async fn suspend(&self) -> Suspended<'_> {
        let writing = self.writing.lock().await;
        let mut replay = self.replay.lock().await;

        // Another instance may have issued ids.
        let _ = timeout(STALE_AFTER, self.catch_up(&mut replay)).await;
        replay.restart();
        *self.loaded.lock() = None;
        Suspended { _writing: writing, _replay: replay }
    }

    /// A decoder with the current schemas, or with the last known ones if Kafka is not available.
    pub async fn decoder(&self, style: Style) -> Decoder {
        let _ = timeout(STALE_AFTER, async { self.catch_up(&mut *self.replay.lock().await).await }).await;
        Decoder::new(self.loaded.lock().clone().unwrap_or_default(), style)
    }

    /// Handles a request.
    pub async fn respond(&self, request: Request) -> Response {
        let (request, progress) = (Arc::new(request), Mutex::<Progress>::default());
        let mut exchange = pin!(timeout(TIMEOUT, self.exchange(&request, &progress)));

        // An id that is unknown in memory may exist all the same, so only a success is taken from there.
        let from_memory = async {
            sleep(STALE_AFTER).await;
            let state = self.loaded.lock().clone().filter(|_| !progress.lock().has_caught_up)?;
            let Decision { records, response } = self.workers.decide(state, &request).await;
            (records.is_empty() && response.status == 200).then_some(response)
        };
        let exchanged = tokio::select! {
            exchanged = &mut exchange => exchanged,
            Some(response) = from_memory => return response,
        };

        let topic = self.topic.name();
        let error = match (exchanged, progress.lock().last_error.take()) {
            (Ok(Ok(response)), _) => return response,
            (Ok(Err(error)), _) => error.to_api(topic),
            (Err(_), Some(TopicError { message, .. })) => Code::Timeout
                .because(format!("The topic {topic} was not available for {TIMEOUT:?}: {message}")),
            (Err(_), None) => Code::Timeout.because(format!(
                "The topic {topic} was not available for {TIMEOUT:?}, or the registry is overloaded"
            )),
        };
        error.into()
    }

    async fn exchange(
        &self,
        request: &Arc<Request>,
        progress: &Mutex<Progress>,
    ) -> Result<Response, TopicError> {
        if request.is_cluster_id_request() {
            return Ok(Response::with_cluster_ids(&self.topic.cluster_id().await?, &self.cluster_id));
        }

        let replay = loop {
            match self.snapshot().await {
                Ok(replay) => break replay,
                Err(error) => back_off(error, progress).await?,
            }
        };
        progress.lock().has_caught_up = true;

        // A read does not depend on the repair, and the next request tries again.
        let _ = timeout(REPAIR_TIMEOUT, self.repair(replay.clone())).await;

        // Decided without the lock first, so that an expensive check or refusal does not keep the writers
        // waiting.
        let Decision { records, response } = self.workers.decide(replay.state, request).await;
        if records.is_empty() {
            return Ok(response);
        }

        let (_writing, mut written) = (self.writing.lock().await, None);
        loop {
            match self.attempt(request, &mut written).await {
                Ok(Some(response)) => return Ok(response),
                Ok(None) => {}
                Err(error) => back_off(error, progress).await?,
            }
        }
    }

    /// The replay at the end of the topic.
    async fn snapshot(&self) -> Result<Replay, TopicError> {
        let replay = &mut *self.replay.lock().await;
        self.catch_up(replay).await.map(|()| replay.clone())
    }

    /// Makes one step at the end of the topic. `written` is the response that is due if the last write turns
    /// out to be in the log.
    async fn attempt(
        &self,
        request: &Arc<Request>,
        written: &mut Option<(Response, i64)>,
    ) -> Result<Option<Response>, TopicError> {
        let replay = self.snapshot().await?;
        if let Some((response, _)) = written.clone().filter(|_| replay.unconfirmed.0.is_empty()) {
            return Ok(Some(response));
        }

        if !replay.state.repairs().is_empty() {
            return self.repair(replay).await.map(|()| None);
        }

        let Replay { state, position, .. } = replay;
        let Decision { records, response } = self.workers.decide(state, request).await;
        if records.is_empty() {
            return Ok(Some(response));
        }
        let Some((id, end)) = position else {
            self.topic.create().await?;
            let is_created = self.snapshot().await?.position.is_some();
            return is_created
                .then_some(None)
                .ok_or_else(|| TopicError::new("it is still being created", None));
        };

        // Another instance has written first, and its batch is not replicated yet.
        if written.as_ref().is_some_and(|(_, offset)| *offset == end) {
            sleep(RETRY_BACKOFF).await;
        }

        let batch = conditional_batch(&records, end, net::wall_ms());
        let mut replay = self.replay.lock().await;
        if replay.position != position {
            return Ok(None);
        }
        (replay.unconfirmed, *written) = ((records, end), Some((response, end)));
        drop(replay);
        self.append(batch, id, end).await.map(|()| None)
    }

    /// Writes all records that late writes have overwritten. Its first batch may roll the segment, so the
    /// others cannot wait.
    async fn repair(&self, mut replay: Replay) -> Result<(), TopicError> {
        while let (Some((id, end)), records @ [_, ..]) = (replay.position, &*replay.state.repairs()) {
            self.append(conditional_batch(records, end, net::wall_ms()), id, end).await?;

            // Another instance may have written first, and its batch needs time to replicate.
            sleep(RETRY_BACKOFF).await;
            replay = self.snapshot().await?;
        }
        Ok(())
    }

    /// Succeeds also if the batch was dropped in favour of another one.
    async fn append(&self, batch: Bytes, topic_id: Uuid, end: i64) -> Result<(), TopicError> {
        // The topic may have been changed since it was loaded.
        if let Some(description) = self.topic.describe().await? {
            check(&description)?;
            if description.syncs == Syncs::No {
                self.topic.set_sync_config().await?;
            }
        }

        let topic = TopicProduceData::default()
            .with_name(TopicName(self.topic.name().to_owned().into()))
            .with_topic_id(topic_id)
            .with_partition_data(vec![PartitionProduceData::default().with_records(Some(batch))]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT.as_millis() as i32);

        let response = self.topic.produce(request.with_topic_data(vec![topic]), end).await?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        match ErrorCode(partitions.next().map_or(0, |partition| partition.error_code)) {
            ErrorCode::NONE
            | ErrorCode::DUPLICATE_SEQUENCE_NUMBER
            | ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => Ok(()),
            code => Err(TopicError::new(code.message(), Some(code))),
        }
    }

    async fn catch_up(&self, replay: &mut Replay) -> Result<(), TopicError> {
        let mut overlap = replay.overlap();
        loop {
            let (id, next) = match replay.position {
                Some(position) => position,
                None => match self.topic.describe().await? {
                    Some(description) => {
                        check(&description)?;
                        if description.syncs != Syncs::Always {
                            // Reads must not depend on this. A change tries again if it needs to.
                            let _ =
                                tokio::time::timeout(SYNC_CONFIG_WAIT, self.topic.set_sync_config()).await;
                        }
                        *replay.position.insert((description.id, description.start_offset))
                    }
                    None => break,
                },
            };

            let from = overlap.take().unwrap_or(next);
            let Some(Fetched { batches, high_watermark }) = self.topic.fetch(id, from).await? else {
                tracing::warn!(
                    "The topic {} was deleted or truncated, so schemas may be lost",
                    self.topic.name()
                );
                replay.restart();
                return Err(TopicError::new("it was deleted or truncated", None));
            };
            if replay.apply(&batches, from, high_watermark).map_err(TopicError::permanent)? {
                break;
            }
        }

        *self.loaded.lock() = Some(replay.state.clone());
        Ok(())
    }
}

/// Waits for the next attempt, or returns an error that another attempt cannot cure.
async fn back_off(error: TopicError, progress: &Mutex<Progress>) -> Result<(), TopicError> {
    if !error.is_retriable() {
        return Err(error);
    }

    progress.lock().last_error = Some(error);
    sleep(RETRY_BACKOFF).await;
    Ok(())
}

/// Refuses a topic that could lose schemas.
fn check(topic: &TopicDescription) -> Result<(), TopicError> {
    match (topic.partitions, topic.cleanup_policy.trim()) {
        (1, "compact") => Ok(()),
        (1, policy) => Err(TopicError::permanent(format!(
            "its cleanup.policy is {policy}, so schemas could be deleted. Set it to compact"
        ))),
        (partitions, _) => {
            Err(TopicError::permanent(format!("it has {partitions} partitions, but must have one")))
        }
    }
}
