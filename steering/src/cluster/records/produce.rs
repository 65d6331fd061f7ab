//! Writes records as a producer with acks=all does: Produce requests, at the leader of each partition.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use metadata::image::TopicImage;
use protocol::batch::{BatchBuilder, RecordData, record_size};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{ProduceRequest, TopicName};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use super::view::RecordHeader;
use crate::cluster::Cluster;
use crate::cluster::route::at_most;
use crate::cluster::topics::asking::{ORDER_TIMEOUT, check_partition, topic_in};
use crate::cluster::topics::check_code;
use crate::problem::Problem;

/// The most records of a request.
const RECORDS_MAX: usize = 100_000;
/// How long a batch waits for the in-sync replicas.
const TIMEOUT_MS: i32 = 5_000;

/// A record to produce. Pass the key and the value either as text or as base64. An omitted key or value is null.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct NewRecord {
    /// The key, as text.
    pub key: Option<String>,
    /// The key, as base64.
    pub key_base64: Option<String>,
    /// The value, as text.
    pub value: Option<String>,
    /// The value, as base64.
    pub value_base64: Option<String>,
    /// The partition. By default, keys are partitioned as in the Java producer, and a request's keyless records are
    /// distributed round-robin.
    pub partition: Option<i32>,
    /// The timestamp in milliseconds since the Unix epoch. Defaults to the current time.
    pub timestamp: Option<i64>,
    /// The headers, in order.
    #[serde(default)]
    pub headers: Vec<RecordHeader>,
}

/// The records to write, at most 100,000.
#[derive(ToSchema)]
pub(super) struct NewRecords(pub(super) Vec<NewRecord>);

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
pub struct RecordPlace {
    /// The partition number.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
}

/// A batch, and the positions of its records in the request.
type Batch = (BatchBuilder, Vec<usize>);

fn bytes<'a>(
    field: &str,
    text: Option<&'a String>,
    base64: Option<&String>,
) -> Result<Option<Cow<'a, [u8]>>, Problem> {
    let refuse = |why: String| Problem::invalid(&format!("{field}Base64"), why);
    match (text, base64) {
        (text, None) => Ok(text.map(|text| text.as_bytes().into())),
        (None, Some(base64)) => Ok(Some(
            STANDARD.decode(base64).map_err(|error| refuse(format!("invalid base64: {error}")))?.into(),
        )),
        (Some(_), Some(_)) => Err(refuse("pass either text or base64, not both".to_owned())),
    }
}

/// Puts records into batches of at most `batch_bytes`, by partition.
struct Batching<'a> {
    topic: &'a TopicImage,
    batch_bytes: usize,
    now_ms: i64,
    /// The number of records without a key so far.
    turns: i32,
    batches: BTreeMap<i32, Vec<Batch>>,
}

impl Batching<'_> {
    fn add(&mut self, position: usize, record: &NewRecord) -> Result<(), Problem> {
        let key = bytes("key", record.key.as_ref(), record.key_base64.as_ref())?;
        let value = bytes("value", record.value.as_ref(), record.value_base64.as_ref())?;
        let headers = record.headers.iter();
        let values =
            headers.clone().map(|h| bytes("headers.value", h.value.as_ref(), h.value_base64.as_ref()));
        let values = values.collect::<Result<Vec<_>, _>>()?;
        let headers: Vec<_> =
            headers.zip(&values).map(|(h, value)| (h.key.as_bytes(), value.as_deref())).collect();
        let timestamp = record.timestamp.unwrap_or(self.now_ms);
        if timestamp < 0 {
            return Err(Problem::invalid("timestamp", "a timestamp cannot be negative"));
        }
        let count = i32::try_from(self.topic.partitions.len()).unwrap_or(i32::MAX).max(1);
        let partition = match (record.partition, &key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => client::partition_for_key(key, count),
            (None, None) => {
                self.turns += 1;
                (self.turns - 1) % count
            }
        };
        check_partition(self.topic, partition)?;
        let data = RecordData { key: key.as_deref(), value: value.as_deref(), headers: &headers };
        let (size, batches) =
            (record_size(i32::MAX, i64::MAX, &data), self.batches.entry(partition).or_default());
        if batches.last().is_none_or(|(batch, _)| batch.size() + size > self.batch_bytes) {
            batches.push(Batch::default());
        }
        if let Some((batch, positions)) = batches.last_mut() {
            batch.push(timestamp, &data);
            positions.push(position);
        }
        Ok(())
    }
}

impl Cluster {
    /// Writes records, and waits until all in-sync replicas have them. If some cannot be written, the `context` of the problem
    /// has the places of the others.
    pub async fn produce(&self, topic: &str, records: &[NewRecord]) -> Result<Produced, Problem> {
        let configs = self.newest_broker()?.topic_configs(topic);
        let topic = topic_in(&*self.newest_metadata()?, topic)?;
        if broker::reads::is_internal(&topic.name) {
            return Err(Problem::invalid("topic", "cannot produce to an internal topic"));
        }
        let limits =
            configs.iter().filter(|config| matches!(&*config.name, "max.message.bytes" | "segment.bytes"));
        let batch_bytes =
            limits.filter_map(|config| config.value.as_ref()?.parse().ok()).fold(256 * 1024, usize::min);
        let mut batching = Batching {
            topic: &topic,
            batch_bytes,
            now_ms: net::wall_ms(),
            turns: 0,
            batches: BTreeMap::new(),
        };
        for (position, record) in records.iter().enumerate() {
            let named = |field: String| format!("[{position}].{field}");
            batching
                .add(position, record)
                .map_err(|wrong| Problem { field: wrong.field.map(named), ..wrong })?;
        }
        let written = batching
            .batches
            .into_iter()
            .map(|(partition, batches)| self.append_all(&topic, partition, batches));
        let (mut places, mut problem) = (vec![None; records.len()], None);
        for (done, failure) in join_all(written).await {
            done.into_iter().for_each(|(position, place)| places[position] = Some(place));
            problem = problem.or(failure);
        }
        match problem {
            None => Ok(Produced { records: places.into_iter().flatten().collect() }),
            Some(problem) => {
                Err(Problem { context: Some(serde_json::json!({"records": places}).into()), ..problem })
            }
        }
    }

    /// Writes the batches of a partition in order, up to the first that fails.
    async fn append_all(
        &self,
        topic: &TopicImage,
        partition: i32,
        batches: Vec<Batch>,
    ) -> (Vec<(usize, RecordPlace)>, Option<Problem>) {
        let mut done = Vec::new();
        for (batch, positions) in batches {
            match self.append_batch(topic, partition, batch).await {
                Ok(base) => done.extend(
                    positions.into_iter().zip((base..).map(|offset| RecordPlace { partition, offset })),
                ),
                Err(problem) => {
                    let detail = format!("partition {partition}: {}", problem.detail);
                    return (done, Some(Problem { detail, ..problem }));
                }
            }
        }
        (done, None)
    }

    /// Returns the offset of the first record.
    async fn append_batch(
        &self,
        topic: &TopicImage,
        partition: i32,
        batch: BatchBuilder,
    ) -> Result<i64, Problem> {
        let leader = topic.partition(partition).and_then(metadata::PartitionRegistration::leader);
        let leader = leader.ok_or_else(|| Problem::conflict("no leader; start a node that is in the ISR"))?;
        let data =
            PartitionProduceData::default().with_index(partition).with_records(Some(batch.build().freeze()));
        let data = TopicProduceData::default()
            .with_name(TopicName(topic.name.clone()))
            .with_partition_data(vec![data]);
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![data]);
        let asked =
            self.ask_node(leader, ORDER_TIMEOUT, |broker| async move { broker.request(9, request).await });
        let response = asked.await?.map_err(Problem::conflict)?;
        let result = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
        let result = result.ok_or_else(|| Problem::conflict("missing from the Produce response"))?;
        let of_record =
            result.record_errors.first().and_then(|error| error.batch_index_error_message.as_ref());
        check_code(result.error_code, of_record.or(result.error_message.as_ref()))
            .map(|()| result.base_offset)
    }
}
