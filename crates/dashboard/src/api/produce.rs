//! Writes a record from the Produce form, or sends an existing one again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Topic, TopicPartition};
use protocol::batch::RecordRef;
use registry::{Codec, EncodeOptions, SchemaId, Schemas, Style};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use transfer::record::{Content, Partitioner, SAMPLED_OFFSETS, SAMPLED_PARTITIONS, SCHEMA_HEADERS};

use super::changes::ordinary_topic;
use crate::log::{Log, read_blocking, walk};
use crate::problem::Problem;
use crate::source::{Source, Written};
use crate::views::topics::check_partition;

/// A longer key is not used to recognize the partitioner.
const SAMPLED_KEY_BYTES: usize = 64 * 1024;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum Request {
    Produce {
        topic: String,
        partition: Option<i32>,
        /// The default is that of the topic's records.
        partitioner: Option<Partitioner>,
        key: Option<Datum>,
        value: Option<Datum>,
        headers: Vec<(String, String)>,
    },
    Resend {
        topic: String,
        partition: i32,
        offset: i64,
        to: String,
    },
}

/// A key or a value.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Datum {
    Text(String),
    Base64(String),
    Json {
        schema: SchemaChoice,
        text: String,
        #[serde(default)]
        naming: Naming,
    },
}

/// How a record names its schema.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Naming {
    #[default]
    Prefix,
    GuidInHeader,
    IdInHeader,
}

/// The bytes of a key or a value.
struct Encoded {
    data: Vec<u8>,
    /// The value of the header that names its schema.
    header: Option<Vec<u8>>,
}

/// The defaults are the latest version and its first message.
#[derive(Deserialize)]
pub(super) struct SchemaChoice {
    subject: String,
    version: Option<i32>,
    message: Option<String>,
}

/// What the form shows for a schema.
#[derive(Serialize)]
pub(super) struct Example {
    messages: Vec<String>,
    text: String,
}

/// What the newest keys of a topic say about its producers.
#[derive(Serialize)]
pub(super) struct Placement {
    /// `None` if there are no keys, or no partitioner explains them.
    partitioner: Option<Partitioner>,
    /// The others that explain them just as well, but would place other keys differently.
    alternatives: Vec<Partitioner>,
    keys: usize,
    /// How many of the keys are where the partitioner puts them.
    agreeing: usize,
}

impl Request {
    /// Whether a body is meant as such a request, even if it is invalid.
    pub(super) fn is_in(body: &[u8]) -> bool {
        let fields = serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(body);
        fields.is_ok_and(|fields| fields.contains_key("produce") || fields.contains_key("resend"))
    }
}

impl SchemaChoice {
    async fn load(&self, schemas: &Schemas) -> Result<(i32, Arc<Codec>), Problem> {
        let id = schemas.id_of_version(&self.subject, self.version).await.map_err(Problem::conflict)?;
        Ok((id, schemas.for_writing(id, &self.subject).await.map_err(Problem::conflict)?))
    }
}

pub(super) async fn run(shared: Arc<dyn Source>, request: Request) -> Result<Written, Problem> {
    let source = &*shared;
    match request {
        Request::Produce { topic, partition, partitioner, key, value, headers } => {
            let topic = ordinary_topic(source, &topic).await?;
            check_partition(&topic.name, topic.partitions.len(), partition.unwrap_or(0))?;

            let schemas = Schemas::new(shared.clone());
            let parts = [encode(&schemas, "key", key).await?, encode(&schemas, "value", value).await?];
            let mut headers: Vec<(Vec<u8>, _)> =
                headers.into_iter().map(|(name, value)| (name.into(), Some(value.into()))).collect();
            for (name, part) in SCHEMA_HEADERS.into_iter().zip(&parts) {
                let header = part.as_ref().and_then(|part| part.header.clone());
                headers.extend(header.map(|header| (name.into(), Some(header))));
            }

            let [key, value] = parts.map(|part| Some(part?.data));
            let content = Content { partition, timestamp: None, key, value, headers };
            write(source, &topic, partitioner, content).await
        }
        Request::Resend { topic, partition, offset, to } => {
            let target = ordinary_topic(source, &to).await?;
            let content = copy(source, TopicPartition::new(&topic, partition), offset).await?;
            let partition = (to == topic).then_some(partition);
            write(source, &target, None, Content { partition, ..content }).await
        }
    }
}

async fn write(
    source: &dyn Source,
    topic: &Topic,
    partitioner: Option<Partitioner>,
    mut content: Content,
) -> Result<Written, Problem> {
    if content.key.is_none() && is_compacted(source, &topic.name).await {
        return Err(Problem::invalid(
            "key",
            format!("{} is compacted, so each record needs a key", topic.name),
        ));
    }

    if let (None, Some(key)) = (content.partition, &content.key) {
        let partitioner = match partitioner {
            Some(chosen) => chosen,
            None => placement(source, topic).await?.partitioner.unwrap_or_default(),
        };
        content.partition = partitioner.partition(key, topic.partitions.len() as i32);
    }
    source.produce(&topic.name, content).await
}

/// A login may write without being allowed to read the configuration. The leader decides then.
async fn is_compacted(source: &dyn Source, topic: &str) -> bool {
    let configs = source.configs(topic).await.unwrap_or_default();
    let policy = configs.into_iter().find(|entry| entry.name == "cleanup.policy");
    policy.and_then(|entry| entry.value).is_some_and(|policy| policy.contains("compact"))
}

pub(super) async fn placement(source: &dyn Source, topic: &Topic) -> Result<Placement, Problem> {
    let logs = source.logs(std::slice::from_ref(topic)).await;
    let filled = logs.into_iter().filter(|(_, log)| log.end > log.start).take(SAMPLED_PARTITIONS);
    let count = topic.partitions.len() as i32;

    read_blocking(move || {
        let found = filled
            .flat_map(|(name, log)| newest_keys(&log).into_iter().map(move |key| (key, name.partition)));
        let found = Vec::from_iter(found);
        let mut fitting = Partitioner::fitting(&found, count).into_iter();
        let partitioner = fitting.next();
        let alternatives = if count > 1 { fitting.collect() } else { Vec::new() };
        let agreeing = partitioner.map_or(0, |partitioner| partitioner.agreement(&found, count));
        Placement { partitioner, alternatives, keys: found.len(), agreeing }
    })
    .await
}

/// Each key counts once, because one that repeats says nothing more about the hash.
fn newest_keys(log: &Log) -> BTreeSet<Vec<u8>> {
    let first = log.start.max(log.end - SAMPLED_OFFSETS);
    let mut keys = BTreeSet::new();
    walk(log, first..log.end, |batch| {
        batch.each_record(|offset, record| {
            let is_sampled = |key: &&[u8]| offset >= first && key.len() <= SAMPLED_KEY_BYTES;
            keys.extend(record.key.filter(is_sampled).map(Vec::from));
        })?;
        Some(ControlFlow::Continue(()))
    });
    keys
}

pub(super) async fn example(schemas: &Schemas, choice: SchemaChoice) -> Result<Example, Problem> {
    let (_, codec) = choice.load(schemas).await?;
    let of_message = choice.message.and_then(|message| codec.example_of(&message));
    Ok(Example { messages: codec.messages(), text: of_message.unwrap_or_else(|| codec.example()) })
}

async fn encode(schemas: &Schemas, part: &str, datum: Option<Datum>) -> Result<Option<Encoded>, Problem> {
    let invalid = |why: String| Problem::invalid(part, format!("The {part} is invalid: {why}"));
    let data = match datum {
        None => return Ok(None),
        Some(Datum::Text(text)) => text.into(),
        Some(Datum::Base64(text)) => STANDARD.decode(text).map_err(|error| invalid(error.to_string()))?,
        Some(Datum::Json { schema, text, naming }) => {
            let (id, codec) = schema.load(schemas).await?;
            let options = EncodeOptions { message: schema.message, ..EncodeOptions::new(Style::Readable) };
            let encoder = codec.clone();
            let payload = read_blocking(move || encoder.encode(&text, &options)).await?.map_err(invalid)?;

            let in_header = match naming {
                Naming::Prefix => {
                    return Ok(Some(Encoded { data: SchemaId::join(id, &payload), header: None }));
                }
                Naming::IdInHeader => SchemaId::Number(id),
                Naming::GuidInHeader => {
                    SchemaId::Guid(schemas.guid_of(id, &schema.subject).await.map_err(Problem::conflict)?)
                }
            };
            let (header, data) = codec.with_id_in_header(in_header, &payload);
            return Ok(Some(Encoded { data, header: Some(header) }));
        }
    };
    Ok(Some(Encoded { data, header: None }))
}

/// The record's own bytes. The page may have only a decoded or truncated form.
async fn copy(source: &dyn Source, name: TopicPartition, offset: i64) -> Result<Content, Problem> {
    let mut topic = source.find_topic(&name.topic).await?;
    topic.partitions.retain(|partition| partition.index == name.partition);
    let missing =
        Problem::conflict(format!("offset {offset} of {name} cannot be read; it may have been deleted"));
    let log = source.logs(&[topic]).await.remove(&name).ok_or_else(|| missing.clone())?;

    read_blocking(move || {
        let mut found = None;
        walk(&log, offset..offset.saturating_add(1), |batch| {
            batch.records_while(|at, record| {
                found = (at == offset).then(|| content(record));
                at < offset
            })?;
            Some(ControlFlow::Break(()))
        });
        found.ok_or(missing)
    })
    .await?
}

fn content(record: &RecordRef<'_>) -> Content {
    let headers = record.headers.map(|header| (header.key.into(), header.value.map(Vec::from)));
    Content {
        key: record.key.map(Vec::from),
        value: record.value.map(Vec::from),
        headers: headers.collect(),
        ..Content::default()
    }
}
