//! Writes records like a producer with acks=all, by sending Produce requests to the leader of each partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker::BrokerService;
use futures_util::future::join_all;
use metadata::image::TopicImage;
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{ProduceRequest, TopicName};
use registry::Schemas;
use serde::{Deserialize, Deserializer, Serialize};
use transfer::record::{Content, Encoder, Invalid, JsonRecord, Partitioning, REJECTIONS, Texts};
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::cluster::route::at_most;
use crate::cluster::topics::asking::{check_partition, topic_in};
use crate::cluster::topics::check_code;
use crate::problem::Problem;

/// The maximum number of records in a request.
const RECORDS_MAX: usize = 100_000;
/// How long a batch waits for the in-sync replicas.
const TIMEOUT_MS: i32 = 5_000;
/// How long a new leader may take to learn of its election.
const ELECTION_NOTICE_TIMEOUT: Duration = Duration::from_secs(5);

/// The records to write, at most 100,000.
#[derive(ToSchema)]
pub(super) struct NewRecords(pub(super) Vec<JsonRecord>);

impl<'de> Deserialize<'de> for NewRecords {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        at_most::<RECORDS_MAX, _, _>(deserializer).map(Self)
    }
}

/// The response to `POST /v1/topics/{topic}/records`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Produced {
    /// The partition and offset of each record, in request order.
    pub records: Vec<RecordPlace>,
}

/// The partition and offset of a record.
#[derive(Clone, Copy, Debug, Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordPlace {
    /// The partition number.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The timestamp that replaced the record's own, if the topic has `message.timestamp.type=LogAppendTime`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_append_time: Option<i64>,
}

/// What happened to a record.
#[derive(Clone, Copy)]
enum Outcome {
    Written(RecordPlace),
    NotWritten,
    /// The leader may have appended the record, and it may still be committed.
    Unknown,
}

impl Outcome {
    fn location(&self) -> Option<RecordPlace> {
        match self {
            Self::Written(location) => Some(*location),
            Self::NotWritten | Self::Unknown => None,
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Written(_) => "written",
            Self::NotWritten => "notWritten",
            Self::Unknown => "unknown",
        }
    }
}

/// Adds the outcome of each record to the error of a request.
fn with_outcomes(mut problem: Problem, outcomes: &[Outcome]) -> Problem {
    let locations: Vec<_> = outcomes.iter().map(Outcome::location).collect();
    let names: Vec<_> = outcomes.iter().map(Outcome::name).collect();
    let written = locations.iter().flatten().count();
    let unknown = outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Unknown)).count();
    let not_written = outcomes.len() - written - unknown;
    problem.detail += &format!(" (records: {written} written, {not_written} not written, {unknown} unknown)");
    Problem { context: Some(serde_json::json!({"records": locations, "outcomes": names}).into()), ..problem }
}

/// A batch, and the positions of its records in the request.
type Batch = (BatchBuilder, Vec<usize>);

/// Puts records into batches of at most `batch_bytes`, by partition.
struct Batching<'a> {
    topic: &'a TopicImage,
    batch_bytes: usize,
    now_ms: i64,
    partitioning: Partitioning,
    batches: BTreeMap<i32, Vec<Batch>>,
}

impl Batching<'_> {
    fn add(&mut self, position: usize, record: &Content) -> Result<(), Problem> {
        let partition = self.partitioning.of(record);
        check_partition(self.topic, partition)?;

        // The size is an upper bound, computed with the largest offset and timestamp deltas. A record that
        // exceeds the limit by itself gets its own batch, and the leader decides whether to accept it.
        let batches = self.batches.entry(partition).or_default();
        if batches.last().is_none_or(|(batch, _)| batch.size() + record.size() > self.batch_bytes) {
            batches.push(Batch::default());
        }
        if let Some((batch, positions)) = batches.last_mut() {
            record.with_data(|data| _ = batch.push(record.timestamp.unwrap_or(self.now_ms), data));
            positions.push(position);
        }
        Ok(())
    }
}

impl Cluster {
    /// Encodes records, and [writes](Self::produce) them.
    pub(super) async fn produce_json(
        self: &Arc<Self>,
        topic: &str,
        records: Vec<JsonRecord>,
    ) -> Result<Produced, Problem> {
        let schemas = Schemas::new(self.clone());
        let mut encoder = Encoder::new(topic, Some(&schemas), Texts::Literal);
        let mut contents = Vec::with_capacity(records.len());
        for (position, record) in records.into_iter().enumerate() {
            let invalid = |Invalid { field, why }| Problem::invalid(&format!("[{position}].{field}"), why);
            contents.push(encoder.content(&record).await.map_err(invalid)?);
        }
        self.produce(topic, &contents).await
    }

    /// Writes records, and waits until all in-sync replicas have them. If some cannot be written, the error's `context`
    /// has the outcome of each record. An error without a `context` means that nothing was written.
    pub async fn produce(&self, topic: &str, records: &[Content]) -> Result<Produced, Problem> {
        // Keep rules from moving the topic's leaders during the write. `prevent` may have to wait for a move
        // in progress, so read the metadata again after it returns.
        let topic_id = topic_in(&*self.newest_metadata()?, topic)?.id;
        let _no_moves = self.leader_moves.prevent([topic_id].into()).await;
        let configs = self.newest_broker()?.topic_configs(topic);
        let topic = topic_in(&*self.newest_metadata()?, topic)?;
        if broker::reads::is_internal(&topic.name) {
            return Err(Problem::invalid("topic", "cannot produce to an internal topic"));
        }

        // Build all batches before sending any, so that an invalid record fails the request before anything
        // is written.
        let limits =
            configs.iter().filter(|config| matches!(&*config.name, "max.message.bytes" | "segment.bytes"));
        let batch_bytes =
            limits.filter_map(|config| config.value.as_ref()?.parse().ok()).fold(256 * 1024, usize::min);
        let mut batching = Batching {
            topic: &topic,
            batch_bytes,
            now_ms: net::wall_ms(),
            partitioning: Partitioning::new(topic.partitions.len().try_into().unwrap_or(i32::MAX)),
            batches: BTreeMap::new(),
        };
        for (position, record) in records.iter().enumerate() {
            let named = |field: String| format!("[{position}].{field}");
            batching
                .add(position, record)
                .map_err(|error| Problem { field: error.field.map(named), ..error })?;
        }

        // Write the partitions concurrently. A failure in one does not stop the others.
        let written = batching
            .batches
            .into_iter()
            .map(|(partition, batches)| self.append_all(&topic, partition, batches));
        let (mut outcomes, mut problem) = (vec![Outcome::NotWritten; records.len()], None);
        for (done, failure) in join_all(written).await {
            done.into_iter().for_each(|(position, outcome)| outcomes[position] = outcome);
            problem = problem.or(failure);
        }
        match problem {
            None => Ok(Produced { records: outcomes.iter().filter_map(Outcome::location).collect() }),
            Some(problem) => Err(with_outcomes(problem, &outcomes)),
        }
    }

    /// Writes the batches of a partition in order, up to the first that fails.
    async fn append_all(
        &self,
        topic: &TopicImage,
        partition: i32,
        batches: Vec<Batch>,
    ) -> (Vec<(usize, Outcome)>, Option<Problem>) {
        let mut done = Vec::new();
        for (batch, positions) in batches {
            match self.append_batch(topic, partition, batch).await {
                Ok(first) => {
                    let locations = (first.offset..).map(|offset| RecordPlace { offset, ..first });
                    done.extend(positions.into_iter().zip(locations.map(Outcome::Written)));
                }
                Err((outcome, problem)) => {
                    done.extend(positions.into_iter().map(|position| (position, outcome)));
                    let detail = format!("partition {partition}: {}", problem.detail);
                    return (done, Some(Problem { detail, ..problem }));
                }
            }
        }
        (done, None)
    }

    /// Waits until a leader has learned of its election. `topic` comes from the node with the newest metadata,
    /// which may be nearer to the controller.
    async fn wait_until_leader_knows(&self, topic: &TopicImage, partition: i32, leader: i32) {
        let epoch = topic.partition(partition).map(|state| state.leader_epoch);
        let is_behind = |broker: &BrokerService| {
            broker.image().topics.partition(topic.id, partition).map(|state| state.leader_epoch) < epoch
                || broker.awaits_leader_role(topic.id, partition)
        };
        let is_learning = || {
            let mut brokers = self.brokers();
            brokers
                .any(|(slot, broker)| slot.id() == leader && is_behind(&broker) && self.is_unhindered(slot))
        };
        self.wait_until(ELECTION_NOTICE_TIMEOUT, || !is_learning()).await;
    }

    /// Sends one batch to the partition's leader. Returns the partition and offset of its first record.
    async fn append_batch(
        &self,
        topic: &TopicImage,
        partition: i32,
        batch: BatchBuilder,
    ) -> Result<RecordPlace, (Outcome, Problem)> {
        let unsent = |why: &str| (Outcome::NotWritten, Problem::conflict(why));
        let leader = topic.partition(partition).and_then(metadata::PartitionRegistration::leader);
        let leader = leader.ok_or_else(|| unsent("no leader; start a node that is in the ISR"))?;
        if !self.brokers().any(|(slot, _)| slot.id() == leader) {
            return Err(unsent(&format!("node {leader} is not running")));
        }
        self.wait_until_leader_knows(topic, partition, leader).await;

        let data =
            PartitionProduceData::default().with_index(partition).with_records(Some(batch.build().freeze()));
        let data = TopicProduceData::default()
            .with_name(TopicName(topic.name.clone()))
            .with_partition_data(vec![data]);
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![data]);

        // Once the request is sent, the outcome of a failure is unknown, unless the error is one of
        // `REJECTIONS`.
        let unknown = |problem| (Outcome::Unknown, problem);
        let response = self.request_at(leader, 9, request).await.map_err(unknown)?;
        let result = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
        let result = result.ok_or_else(|| unknown(Problem::conflict("missing from the Produce response")))?;
        let of_record =
            result.record_errors.first().and_then(|error| error.batch_index_error_message.as_ref());
        check_code(result.error_code, of_record.or(result.error_message.as_ref())).map_err(|problem| {
            let is_rejected = REJECTIONS.contains(&ErrorCode(result.error_code));
            (if is_rejected { Outcome::NotWritten } else { Outcome::Unknown }, problem)
        })?;

        let log_append_time = Some(result.log_append_time_ms).filter(|time| *time >= 0);
        Ok(RecordPlace { partition, offset: result.base_offset, log_append_time })
    }
}
