//! Turns what a form of the dashboard sends into a [`Change`].

mod offsets;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{NewTopic, Topic};
use registry::{SchemaText, Schemas};
use serde::Deserialize;

use self::offsets::{Preview, Reset};
use self::topics::ShownTopic;
use crate::problem::Problem;
use crate::source::{Change, Source};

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
pub(super) async fn ordinary_topic(source: &dyn Source, name: &str) -> Result<Topic, Problem> {
    match source.find_topic(name).await? {
        topic if topic.is_internal || name == registry::TOPIC => {
            Err(Problem::invalid("topic", format!("{name} is an internal topic")))
        }
        topic => Ok(topic),
    }
}
