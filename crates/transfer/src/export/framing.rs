//! Finds out whether a key or a value names a schema.
//!
//! Any bytes that start with a zero look as if they did, such as a small number. Translating their "id" would
//! corrupt them. So the registry must have the schema under the topic's own subject, or else the bytes must fit it
//! and not stand among longs.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use client::Received;
use registry::{Codec, SchemaId, Schemas, Style, in_context_of, schema_path, split_context, subject_query};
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

/// What the keys or the values so far were like.
#[derive(Clone, Copy, Default)]
struct Seen {
    /// Whether any did not have the size of a long.
    has_other_sizes: bool,
    /// Whether any did not look as if it named a schema.
    has_unframed: bool,
    /// Whether any was taken for plain bytes.
    has_plain: bool,
}

pub(super) struct Framing<'a> {
    cluster: &'a Cluster,
    topic: &'a str,
    decodes: bool,
    has_registry: bool,
    /// For the key and the value. `None` for an id that the registry does not have.
    known: [HashMap<SchemaId, Option<Known>>; 2],
    seen: [Seen; 2],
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
            seen: Default::default(),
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
        let header = record.headers().filter(|header| header.key == SCHEMA_HEADERS[part].as_bytes()).last();
        let header = header.and_then(|header| header.value);
        let named = SchemaId::split(bytes, header).filter(|(id, _)| self.may_be_schema(*id, part, header));

        let seen = &mut self.seen[part];
        seen.has_other_sizes |= bytes.len() != size_of::<i64>();
        seen.has_unframed |= named.is_none();
        let framed = match named {
            Some((id, payload)) => self.framed(part, bytes, id, &payload, header.is_some()).await?,
            None => None,
        };

        self.seen[part].has_plain |= framed.is_none();
        Ok(framed.unwrap_or_else(|| {
            if self.decodes { Datum::readable(Some(bytes)) } else { Datum::Plain(Some(bytes)) }
        }))
    }

    /// Fails if all values look as if they named schemas, and the registry has none of them.
    pub(super) fn check_registry(&self) -> Result<()> {
        let Seen { has_other_sizes, has_unframed, .. } = self.seen[1];
        let is_unknown = has_other_sizes && !has_unframed && self.known[1].values().all(Option::is_none);
        match self.known[1].keys().next().filter(|_| is_unknown) {
            Some(id) => Err(unreadable(
                *id,
                "this Schema Registry does not have it, nor that of any other record".into(),
            )),
            None => Ok(()),
        }
    }

    /// Returns `None` if the bytes do not really use the schema that they seem to name.
    async fn framed<'r>(
        &mut self,
        part: usize,
        bytes: &'r [u8],
        id: SchemaId,
        payload: &[u8],
        has_header: bool,
    ) -> Result<Option<Datum<'r>>> {
        if !self.known[part].contains_key(&id) {
            let known = Box::pin(self.look_up(id, part)).await.map_err(|error| unreadable(id, error))?;
            if self.known[part].len() >= UNKNOWN_IDS {
                self.known[part].retain(|_, known| known.is_some());
            }
            self.known[part].insert(id, known);
        }
        let Some(Some(known)) = self.known[part].get_mut(&id) else { return Ok(None) };

        let is_among_longs = self.seen[part].has_plain && !self.seen[part].has_other_sizes;
        let fits = || known.codec.as_ref().is_some_and(|codec| codec.decode(payload, Style::Console).is_ok());
        if !known.is_of_topic && !has_header && (is_among_longs || !fits()) {
            return Ok(None);
        }
        let number = if let SchemaId::Number(number) = id { Some(number) } else { None };
        if self.decodes {
            return Ok(known
                .codec
                .as_ref()
                .and_then(|codec| Datum::decode(codec, number.unwrap_or(0), payload)));
        }

        if let Some(schema) = known.schema.take() {
            Box::pin(self.describe(schema)).await.map_err(|error| unreadable(id, error))?;
        }
        // A GUID needs no mark, because no bytes equal one by chance.
        Ok(Some(number.map_or(Datum::Plain(Some(bytes)), |number| Datum::Framed(bytes, number))))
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
        let Some(schema) = registry.call::<Schema>("GET", &schema_path(id, &own), None).await? else {
            return Ok(None);
        };

        // All uses of an id are in one context.
        let mut uses = uses(registry, id, &own).await?;
        let context = split_context(uses.first().map_or(&schema.subject, |used| &used.subject)).0.to_owned();
        for used in &mut uses {
            used.subject.replace_range(..split_context(&used.subject).0.len(), "");
        }

        // A subject of the other part is a sign of a false id. Any other may come from another naming strategy.
        let is_of_topic = uses.iter().any(|used| used.subject == own);
        if part == 0 && !uses.is_empty() && uses.iter().all(|used| used.subject.ends_with("-value")) {
            return Ok(None);
        }
        let is_shared = |used: &&Use| !PARTS.iter().any(|part| used.subject.ends_with(&format!("-{part}")));
        let used = uses.iter().find(|used| used.subject == own).or_else(|| uses.iter().find(is_shared));
        let (subject, version) = used.map_or((own.clone(), 0), |used| (used.subject.clone(), used.version));

        let schema = match id {
            SchemaId::Number(id) => Schema { id: Some(id), guid: None, subject, version, context, ..schema },
            SchemaId::Guid(guid) => {
                Schema { id: None, guid: Some(guid.to_string()), subject, version, context, ..schema }
            }
        };
        let codec =
            if self.decodes || !is_of_topic { registry.for_reading(id, &own).await.ok() } else { None };
        Ok(Some(Known { codec, is_of_topic, schema: Some(schema) }))
    }

    /// Queues the lines of a schema and of its references.
    async fn describe(&mut self, schema: Schema) -> Result<()> {
        let registry = self.cluster.schemas()?;
        for mut schema in schema.with_references(registry, &mut self.described).await? {
            // Not every user of a registry may read its settings.
            let subject = in_context_of(&schema.context, &schema.subject);
            schema.compatibility = level(registry, &subject).await.ok().flatten();
            self.new_schemas.push(schema);
        }
        Ok(())
    }
}

async fn uses(registry: &Schemas, id: SchemaId, subject: &str) -> Result<Vec<Use>> {
    let SchemaId::Number(id) = id else { return Ok(Vec::new()) };
    let target = format!("/schemas/ids/{id}/versions?deleted=true&{}", subject_query(subject));
    match registry.call("GET", &target, None).await {
        // Not every registry has this route. The bytes must then fit the schema to count as its data.
        Err(why) if why.ends_with("error code: 404") => Ok(Vec::new()),
        uses => Ok(uses?.unwrap_or_default()),
    }
}

fn unreadable(id: SchemaId, error: Error) -> Error {
    format!("a record seems to use schema {id}: {error}. To copy only the bytes, pass --no-schemas").into()
}
