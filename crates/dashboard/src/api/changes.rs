//! Turns what a form of the dashboard sends into a [`Change`].

mod offsets;
mod topics;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{NewTopic, Topic, TopicPartition};
use protocol::batch::RecordRef;
use registry::{EncodeOptions, SchemaId, SchemaText, Schemas, Style};
use serde::Deserialize;
use transfer::record::Content;

use self::offsets::{Preview, Reset};
use self::topics::ShownTopic;
use crate::log::{read_blocking, walk};
use crate::problem::Problem;
use crate::source::{Change, Source};
use crate::views::topics::check_partition;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) enum Request {
    CreateTopic {
        topic: String,
        partitions: Option<i32>,
        replicas: Option<i16>,
        configs: BTreeMap<String, String>,
    },
    DeleteTopic(ShownTopic),
    SetConfig {
        topic: String,
        name: String,
        value: Option<String>,
    },
    GrowTopic {
        topic: String,
        partitions: i32,
    },
    EmptyTopic(ShownTopic),
    Produce {
        topic: String,
        partition: Option<i32>,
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
    SetOffsets(Reset),
    DeleteOffsets {
        group: String,
        topic: String,
    },
    DeleteGroup {
        group: String,
    },
    Register {
        subject: String,
        schema: SchemaText,
    },
}

/// A key or a value.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Datum {
    Text(String),
    Base64(String),
    /// JSON for the subject's latest version.
    Json {
        subject: String,
        text: String,
    },
}

/// Only the dry run of a reset has a result.
pub(super) async fn run(shared: Arc<dyn Source>, request: Request) -> Result<Option<Vec<Preview>>, Problem> {
    let (source, schemas) = (&*shared, Schemas::new(shared.clone()));
    let change = match request {
        Request::CreateTopic { topic, partitions, replicas, configs } => Change::CreateTopic(NewTopic {
            configs,
            ..NewTopic::new(topic, partitions.unwrap_or(-1), replicas.unwrap_or(-1))
        }),
        Request::DeleteTopic(shown) => {
            Change::DeleteTopic(shown.check(ordinary_topic(source, &shown.topic).await?)?.name)
        }
        Request::SetConfig { topic, name, value } => Change::SetConfig { topic, name, value },
        Request::GrowTopic { topic, partitions } => {
            Change::GrowTopic { topic: ordinary_topic(source, &topic).await?.name, partitions }
        }
        Request::EmptyTopic(shown) => {
            topics::empty(source, shown.check(ordinary_topic(source, &shown.topic).await?)?).await?
        }
        Request::Produce { topic, partition, key, value, headers } => {
            check_partition(
                &topic,
                ordinary_topic(source, &topic).await?.partitions.len(),
                partition.unwrap_or(0),
            )?;
            let (key, value) = (encode(&schemas, "key", key).await?, encode(&schemas, "value", value).await?);
            let headers =
                headers.into_iter().map(|(name, value)| (name.into(), Some(value.into()))).collect();
            Change::Produce { topic, content: Content { partition, timestamp: None, key, value, headers } }
        }
        Request::Resend { topic, partition, offset, to } => Change::Produce {
            content: Content {
                // Its producer may have used another partitioner.
                partition: (to == topic).then_some(partition),
                ..copy(source, TopicPartition::new(topic, partition), offset).await?
            },
            topic: ordinary_topic(source, &to).await?.name,
        },
        Request::SetOffsets(reset) => return offsets::reset(source, reset).await,
        Request::DeleteOffsets { group, topic } => {
            Change::DeleteOffsets { group, topic: source.find_topic(&topic).await? }
        }
        Request::DeleteGroup { group } => Change::DeleteGroup(group),
        Request::Register { subject, schema } => {
            schemas.id_of(&subject, &schema, true, false).await.map_err(Problem::conflict)?;
            return Ok(None);
        }
    };
    source.apply(change).await.map(|()| None)
}

/// Groups, transactions and schemas would lose their state.
async fn ordinary_topic(source: &dyn Source, name: &str) -> Result<Topic, Problem> {
    match source.find_topic(name).await? {
        topic if topic.is_internal || name == registry::TOPIC => {
            Err(Problem::invalid("topic", format!("{name} is an internal topic")))
        }
        topic => Ok(topic),
    }
}

async fn encode(schemas: &Schemas, part: &str, datum: Option<Datum>) -> Result<Option<Vec<u8>>, Problem> {
    let invalid = |why: String| Problem::invalid(part, format!("The {part} is invalid: {why}"));
    Ok(Some(match datum {
        None => return Ok(None),
        Some(Datum::Text(text)) => text.into(),
        Some(Datum::Base64(text)) => STANDARD.decode(text).map_err(|error| invalid(error.to_string()))?,
        Some(Datum::Json { subject, text }) => {
            let id = schemas.latest(&subject).await.map_err(Problem::conflict)?;
            let codec = schemas.for_writing(id).await.map_err(Problem::conflict)?;
            let payload =
                read_blocking(move || codec.encode(&text, &EncodeOptions::new(Style::Readable))).await?;
            SchemaId::join(id, &payload.map_err(invalid)?)
        }
    }))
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
