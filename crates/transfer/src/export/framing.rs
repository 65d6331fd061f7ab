//! Finds out whether a key or a value names a schema.
//!
//! Any bytes that start with a zero look as if they did, such as a small number. Translating their "id" would
//! corrupt them. So the registry must have the schema under the topic's own subject, or else the bytes must fit it
//! and not have the size of a long.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use client::Received;
use registry::{Codec, SchemaId, Schemas, Style};
use serde::Deserialize;

use crate::record::{Datum, PARTS, SCHEMA_HEADERS};
use crate::schemas::{Schema, level};
use crate::{Cluster, Error, Result};

/// The most ids that are remembered as unknown.
const UNKNOWN_IDS: usize = 10_000;

/// A subject and a version that have a schema.
#[derive(Deserialize)]
struct Use {
    subject: String,
    version: i32,
}

/// A schema that the registry has.
struct Known {
    codec: Option<Arc<Codec>>,
    is_of_topic: bool,
    /// `None` once its line is written.
    schema: Option<Schema>,
}

pub(super) struct Framing<'a> {
    cluster: &'a Cluster,
    topic: &'a str,
    decodes: bool,
    has_registry: bool,
    /// For the key and the value. `None` for an id that the registry does not have.
    known: [HashMap<SchemaId, Option<Known>>; 2],
    /// The subjects and versions that have a line.
    described: BTreeSet<(String, i32)>,
    new_schemas: Vec<Schema>,
}

impl<'a> Framing<'a> {
    pub(super) async fn new(cluster: &'a Cluster, topic: &'a str, decodes: bool) -> Result<Self> {
        let has_registry = cluster.known_schemas().await?.is_some();
        Ok(Self {
            cluster,
            topic,
            decodes,
            has_registry,
            known: Default::default(),
            described: BTreeSet::new(),
            new_schemas: Vec::new(),
        })
    }

    /// The schemas whose lines must precede the last record.
    pub(super) fn take_new_schemas(&mut self) -> impl Iterator<Item = Schema> {
        self.new_schemas.drain(..)
    }

    /// The key (0) or the value (1) of a record.
    pub(super) async fn datum<'r>(&mut self, part: usize, record: &'r Received) -> Result<Datum<'r>> {
        let Some(bytes) = [&record.key, &record.value][part].as_deref() else {
            return Ok(Datum::Plain(None));
        };
        let plain = Ok(if self.decodes { Datum::readable(Some(bytes)) } else { Datum::Plain(Some(bytes)) });
        let header = record.headers().filter(|header| header.key == SCHEMA_HEADERS[part].as_bytes()).last();
        let header = header.and_then(|header| header.value);
        let Some((id, payload)) =
            SchemaId::split(bytes, header).filter(|(id, _)| self.may_be_schema(*id, part, header))
        else {
            return plain;
        };

        if !self.known[part].contains_key(&id) {
            let known = Box::pin(self.look_up(id, part)).await.map_err(|error| unreadable(id, error))?;
            if self.known[part].len() >= UNKNOWN_IDS {
                self.known[part].retain(|_, known| known.is_some());
            }
            self.known[part].insert(id, known);
        }
        let Some(Some(known)) = self.known[part].get_mut(&id) else { return plain };

        let fits =
            || known.codec.as_ref().is_some_and(|codec| codec.decode(&payload, Style::Console).is_ok());
        if !known.is_of_topic && header.is_none() && (bytes.len() == size_of::<i64>() || !fits()) {
            return plain;
        }
        let number = if let SchemaId::Number(number) = id { Some(number) } else { None };
        if self.decodes {
            let decoded =
                known.codec.as_ref().and_then(|codec| Datum::decode(codec, number.unwrap_or(0), &payload));
            return decoded.map_or(plain, Ok);
        }

        if let Some(schema) = known.schema.take() {
            Box::pin(self.describe(schema)).await.map_err(|error| unreadable(id, error))?;
        }
        // A GUID is derived from its schema, so it is the same in every registry.
        Ok(number.map_or(Datum::Plain(Some(bytes)), |number| Datum::Framed(bytes, number)))
    }

    /// Without a sign of a registry, a key that starts with a zero is more likely a number.
    fn may_be_schema(&self, id: SchemaId, part: usize, header: Option<&[u8]>) -> bool {
        let is_plausible = match id {
            SchemaId::Number(number) => number > 0,
            SchemaId::Guid(_) => header.is_some(),
        };
        is_plausible
            && !self.cluster.ignores_schemas()
            && (self.has_registry || part == 1 || header.is_some())
    }

    async fn look_up(&self, id: SchemaId, part: usize) -> Result<Option<Known>> {
        let registry = self.cluster.schemas()?;
        let own = format!("{}-{}", self.topic, PARTS[part]);
        let (path, uses) = match id {
            SchemaId::Number(_) => (format!("/schemas/ids/{id}"), uses(registry, id).await?),
            SchemaId::Guid(_) => (format!("/schemas/guids/{id}"), Vec::new()),
        };
        let Some(schema) = registry.call::<Schema>("GET", &path, None).await? else { return Ok(None) };

        // A subject of the other part is a sign of a false id. Any other may come from another naming strategy.
        let is_of_topic = uses.iter().any(|used| used.subject == own);
        if part == 0 && !uses.is_empty() && uses.iter().all(|used| used.subject.ends_with("-value")) {
            return Ok(None);
        }
        let is_shared = |used: &&Use| !PARTS.iter().any(|part| used.subject.ends_with(&format!("-{part}")));
        let used = uses.iter().find(|used| used.subject == own).or_else(|| uses.iter().find(is_shared));
        let (subject, version) = used.map_or((own, 0), |used| (used.subject.clone(), used.version));

        let number = if let SchemaId::Number(number) = id { Some(number) } else { None };
        let schema = Schema { id: number, subject, version, ..schema };
        let codec = if self.decodes || !is_of_topic { registry.for_reading(id).await.ok() } else { None };
        Ok(Some(Known { codec, is_of_topic, schema: Some(schema) }))
    }

    /// Queues the lines of a schema and of its references.
    async fn describe(&mut self, schema: Schema) -> Result<()> {
        let registry = self.cluster.schemas()?;
        for mut schema in schema.with_references(registry, &mut self.described).await? {
            // Not every user of a registry may read its settings.
            schema.compatibility = level(registry, &schema.subject).await.ok().flatten();
            self.new_schemas.push(schema);
        }
        Ok(())
    }
}

async fn uses(registry: &Schemas, id: SchemaId) -> Result<Vec<Use>> {
    let uses = registry.call("GET", &format!("/schemas/ids/{id}/versions?deleted=true"), None).await?;
    Ok(uses.unwrap_or_default())
}

fn unreadable(id: SchemaId, error: Error) -> Error {
    format!("the record seems to use schema {id}: {error}. To copy only the bytes, pass --no-schemas").into()
}
