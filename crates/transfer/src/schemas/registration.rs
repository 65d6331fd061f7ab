//! Plans and carries out the registration of a list of schemas.
//!
//! A declared schema becomes the next version of its subject. One from an export never does so in a subject that
//! the target has, where it would replace a newer schema as the latest. It goes to a subject beside that one.

use std::collections::{BTreeMap, HashMap};

use registry::{Codec, Reference, SchemaId, Schemas, subject_path};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{Schema, config_path, level, parse, resolve};
use crate::record::Writer;

/// The end of the name of such a subject.
const IMPORTED: &str = "-imported";
/// A part of the error for an incompatible schema. Registries use 409 or 40901.
const INCOMPATIBLE: &str = "error code: 409";

/// Where a list of schemas comes from.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    #[default]
    Declaration,
    Export,
}

/// How the target knows a schema.
#[derive(Clone, Copy, Default, Deserialize)]
struct Registered {
    id: i32,
    version: i32,
    /// Only if records name the schema by its GUID.
    #[serde(skip)]
    guid: Uuid,
}

#[derive(Deserialize)]
struct Verdict {
    is_compatible: bool,
    #[serde(default)]
    messages: Vec<String>,
}

/// A list of schemas, and what the target knows of them.
#[derive(Default)]
pub(crate) struct Registration {
    origin: Origin,
    schemas: Vec<Schema>,
    /// For each schema, its subject in the target.
    subjects: Vec<String>,
    registered: Vec<Option<Registered>>,
    /// The latest version of each subject that the target has.
    latest: BTreeMap<String, i32>,
}

/// An error about the schema with this index.
type Failure = (usize, String);

impl Registration {
    /// Checks the schemas, and finds out which of them the target has.
    pub(crate) async fn plan(
        registry: &Schemas,
        schemas: Vec<Schema>,
        origin: Origin,
    ) -> Result<Self, Failure> {
        let subjects = schemas.iter().map(|schema| schema.subject.clone()).collect();
        let mut plan = Self {
            origin,
            subjects,
            registered: vec![None; schemas.len()],
            schemas,
            latest: BTreeMap::new(),
        };
        for index in 0..plan.schemas.len() {
            plan.check(registry, index).await.map_err(|why| plan.failure(index, &why))?;
        }
        Ok(plan)
    }

    fn failure(&self, index: usize, why: &str) -> Failure {
        (index, format!("subject {}: {why}", self.subjects[index]))
    }

    async fn check(&mut self, registry: &Schemas, index: usize) -> Result<(), String> {
        let codec = parse(&self.schemas, index).await?;
        let subject = self.subjects[index].clone();
        let versions = format!("{}/versions", subject_path(&subject));
        let versions: Option<Vec<i32>> = registry.call("GET", &versions, None).await?;
        let latest = versions.into_iter().flatten().max();
        if let Some(latest) = latest {
            self.latest.insert(subject, latest);
            self.look_up(registry, index).await?;
        }

        match self.origin {
            _ if self.registered[index].is_some() => Ok(()),
            Origin::Declaration => self.check_compatibility(registry, index, &codec).await,
            Origin::Export if latest.is_some() => {
                self.subjects[index].push_str(IMPORTED);
                self.look_up(registry, index).await
            }
            Origin::Export => Ok(()),
        }
    }

    /// Notes how the target knows a schema, if it has it in its subject.
    async fn look_up(&mut self, registry: &Schemas, index: usize) -> Result<(), String> {
        let Some(body) = self.request_body(index)? else { return Ok(()) };
        let mut found: Option<Registered> =
            registry.call("POST", &subject_path(&self.subjects[index]), Some(body)).await?;
        if let Some(found) = found.as_mut().filter(|_| self.schemas[index].guid.is_some()) {
            found.guid = registry.guid_of(found.id, &self.subjects[index]).await?;
        }
        self.registered[index] = found;
        Ok(())
    }

    async fn check_compatibility(
        &self,
        registry: &Schemas,
        index: usize,
        codec: &Codec,
    ) -> Result<(), String> {
        let subject = &self.subjects[index];
        let is_new = !self.latest.contains_key(subject);
        let body = self.request_body(index)?;
        if let Some(body) = body.clone().filter(|_| !is_new) {
            let target = format!("/compatibility{}/versions?verbose=true", subject_path(subject));
            if let Some(Verdict { is_compatible: false, messages }) =
                registry.call("POST", &target, Some(body)).await?
            {
                let why = messages.into_iter().next().unwrap_or_default();
                return Err(format!("the schema is not compatible with the registered versions: {why}"));
            }
        }

        // The target can judge neither against a version that it lacks, nor a schema whose references it lacks.
        let previous = match self.missing().rfind(|at| *at < index && self.subjects[*at] == *subject) {
            Some(previous) => parse(&self.schemas, previous).await?,
            None if body.is_none() && !is_new => {
                registry.for_reading(SchemaId::Number(registry.latest(subject).await?), subject).await?
            }
            None => return Ok(()),
        };
        let readable =
            match level(registry, subject).await?.unwrap_or_default().trim_end_matches("_TRANSITIVE") {
                "BACKWARD" => codec.can_read(&previous),
                "FORWARD" => previous.can_read(codec),
                "FULL" => codec.can_read(&previous).and(previous.can_read(codec)),
                _ => Ok(()),
            };
        readable.map_err(|why| format!("the schema is not compatible with the version before it: {why}"))
    }

    /// The schema with the target's versions in its references, if the target has them all.
    fn request_body(&self, index: usize) -> Result<Option<Value>, String> {
        let Schema { schema, schema_type, references, metadata, rule_set, .. } = &self.schemas[index];
        let mut translated = Vec::new();
        for reference in references {
            let used = resolve(&self.schemas, index, reference)?;
            let Some(Registered { version, .. }) = self.registered[used] else { return Ok(None) };
            translated.push(Reference {
                name: reference.name.clone(),
                subject: self.subjects[used].clone(),
                version,
            });
        }

        let mut body = json!({"schema": schema, "schemaType": schema_type, "references": translated});
        for (key, value) in [("metadata", metadata), ("ruleSet", rule_set)] {
            if !value.is_null() {
                body[key] = value.clone();
            }
        }
        Ok(Some(body))
    }

    fn missing(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.schemas.len()).filter(|index| self.registered[*index].is_none())
    }

    /// A line for each change.
    pub(crate) fn steps(&self) -> impl Iterator<Item = String> {
        self.missing().map(|index| {
            let subject = &self.subjects[index];
            let is_first = !self.latest.contains_key(subject) || self.origin == Origin::Export;
            let what = if is_first { "a schema" } else { "a new version" };
            format!("Register {what} for subject {subject} ({})", self.schemas[index].schema_type)
        })
    }

    /// A line for each subject whose last declared schema is one of its earlier versions.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        // A schema with an id was fetched for a reference.
        let declared = self.schemas.iter().zip(&self.registered).filter(|(schema, _)| schema.id.is_none());
        let last = BTreeMap::from_iter(declared.map(|(schema, registered)| (&schema.subject, *registered)));
        last.into_iter().filter_map(|(subject, registered)| {
            let version = registered?.version;
            let latest = self.latest.get(subject).filter(|latest| **latest > version)?;
            Some(format!(
                "subject {subject} has the schema as version {version}, and its latest stays {latest}"
            ))
        })
    }

    /// Registers the missing schemas.
    pub(crate) async fn execute(&mut self, registry: &Schemas) -> Result<(), String> {
        for index in self.order() {
            self.register(registry, index).await.map_err(|why| self.failure(index, &why).1)?;
        }
        Ok(())
    }

    /// The missing schemas, each after its references and after the earlier versions of its subject. Records can use
    /// an old version later than a new one, which must still become the latest.
    fn order(&self) -> Vec<usize> {
        let mut left = Vec::from_iter(self.missing());
        left.sort_by_key(|index| self.schemas[*index].version);

        let mut order = Vec::new();
        while let Some(&first) = left.first() {
            let is_ready = |at: &usize| {
                let schema = &self.schemas[left[*at]];
                let is_used =
                    |other: &usize| schema.references.iter().any(|used| self.schemas[*other].is(used));
                !left.iter().any(is_used)
                    && left[..*at].iter().all(|other| self.schemas[*other].subject != schema.subject)
            };
            let next = (0..left.len()).find(is_ready).map_or(first, |at| left[at]);
            left.retain(|index| *index != next);
            order.push(next);
        }
        order
    }

    async fn register(&mut self, registry: &Schemas, index: usize) -> Result<(), String> {
        let subject = &self.subjects[index];
        let body = self.request_body(index)?.ok_or("its references are not registered")?;
        let target = format!("{}/versions", subject_path(subject));
        let add = || registry.call::<Value>("POST", &target, Some(body.clone()));
        let set_level = async |level: &str| {
            registry.call::<Value>("PUT", &config_path(subject), Some(json!({"compatibility": level}))).await
        };

        // The subjects of an export's schemas are its own. The source has accepted their versions, at a level that may
        // have been different then.
        let mut added = add().await;
        if self.origin == Origin::Export {
            let before = level(registry, subject).await.ok().flatten();
            let is_incompatible = added.as_ref().is_err_and(|why| why.contains(INCOMPATIBLE));
            if is_incompatible {
                set_level("NONE").await?;
                added = add().await;
            }

            let wanted = self.schemas[index].compatibility.as_ref().or(before.as_ref());
            if let Some(wanted) = wanted
                .filter(|wanted| is_incompatible || before.as_ref().is_some_and(|before| before != *wanted))
            {
                set_level(wanted).await?;
            }
        }
        added?;

        self.look_up(registry, index).await?;
        self.registered[index]
            .map(drop)
            .ok_or_else(|| "the registry does not find the schema that it has just accepted".to_owned())
    }

    /// The target's id or GUID for each of the source's. It is 0 until its schema is registered.
    pub(crate) fn ids(&self) -> HashMap<SchemaId, SchemaId> {
        let mut ids = HashMap::new();
        for (schema, registered) in self.schemas.iter().zip(&self.registered) {
            let Registered { id, guid, .. } = registered.unwrap_or_default();
            ids.extend(schema.names().map(|name| match name {
                SchemaId::Number(_) => (name, SchemaId::Number(id)),
                SchemaId::Guid(_) => (name, SchemaId::Guid(guid)),
            }));
        }
        ids
    }

    /// The last schema of a subject in the list.
    pub(crate) async fn writer(&self, subject: &str) -> Result<Option<Writer>, String> {
        let Some(index) = self.schemas.iter().rposition(|schema| schema.subject == subject) else {
            return Ok(None);
        };
        let id = self.registered[index].map_or(0, |at| at.id);
        Ok(Some(Writer { id, codec: parse(&self.schemas, index).await? }))
    }
}
