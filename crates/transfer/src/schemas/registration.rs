//! Plans and carries out the registration of a list of schemas.

use std::collections::{BTreeSet, HashMap};

use registry::{Reference, Schemas, subject_path};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Schema, config_path, level, parse, resolve};
use crate::record::Writer;

/// Where the target has a schema.
#[derive(Clone, Copy, Deserialize)]
struct Registered {
    id: i32,
    version: i32,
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
    schemas: Vec<Schema>,
    registered: Vec<Option<Registered>>,
    /// The subjects that the target does not have.
    new_subjects: BTreeSet<String>,
}

/// An error about the schema with this index.
type Failure = (usize, String);

impl Registration {
    /// Checks the schemas, and finds out which of them the target has.
    pub(crate) async fn plan(registry: &Schemas, schemas: Vec<Schema>) -> Result<Self, Failure> {
        let mut plan = Self { registered: vec![None; schemas.len()], schemas, new_subjects: BTreeSet::new() };
        for index in 0..plan.schemas.len() {
            plan.check(registry, index).await.map_err(|why| plan.failure(index, &why))?;
        }
        Ok(plan)
    }

    fn failure(&self, index: usize, why: &str) -> Failure {
        (index, format!("subject {}: {why}", self.schemas[index].subject))
    }

    async fn check(&mut self, registry: &Schemas, index: usize) -> Result<(), String> {
        let codec = parse(&self.schemas, index).await?;
        let Schema { subject, compatibility, .. } = &self.schemas[index];
        let path = subject_path(subject);

        // The target cannot compare two versions of which it has neither.
        let previous = self.missing().rfind(|at| *at < index && self.schemas[*at].subject == *subject);
        if let Some(previous) = previous.filter(|_| compatibility.is_none()) {
            let level = level(registry, subject).await?.unwrap_or_default();
            if level.starts_with("BACKWARD") || level.starts_with("FULL") {
                let readable = codec.can_read(&*parse(&self.schemas, previous).await?);
                readable
                    .map_err(|why| format!("the schema is not compatible with the one before it: {why}"))?;
            }
        }

        if registry.call::<Value>("GET", &format!("{path}/versions"), None).await?.is_none() {
            self.new_subjects.insert(subject.clone());
            return Ok(());
        }

        // The target cannot judge a schema whose references it does not have yet.
        let Some(body) = self.request_body(index)? else { return Ok(()) };
        self.registered[index] = registry.call("POST", &path, Some(body.clone())).await?;
        if self.registered[index].is_none() {
            let verdict = registry
                .call("POST", &format!("/compatibility{path}/versions?verbose=true"), Some(body))
                .await?;
            if let Some(Verdict { is_compatible: false, messages }) = verdict {
                let why = messages.into_iter().next().unwrap_or_default();
                return Err(format!("the schema is not compatible with the registered versions: {why}"));
            }
        }
        Ok(())
    }

    /// The schema with the target's versions in its references, if the target has them all.
    fn request_body(&self, index: usize) -> Result<Option<Value>, String> {
        let Schema { schema, schema_type, references, metadata, rule_set, .. } = &self.schemas[index];
        let mut translated = Vec::new();
        for reference in references {
            let Some(used) = self.registered[resolve(&self.schemas, index, reference)?] else {
                return Ok(None);
            };
            translated.push(Reference { version: used.version, ..reference.clone() });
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
            let Schema { subject, schema_type, .. } = &self.schemas[index];
            let what = if self.new_subjects.contains(subject) { "a schema" } else { "a new version" };
            format!("Register {what} for subject {subject} ({schema_type})")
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
        let Schema { subject, compatibility, .. } = &self.schemas[index];
        let path = subject_path(subject);
        let body = self.request_body(index)?.ok_or("its references are not registered")?;

        // The source has accepted these versions, at a level that may have been different then.
        let is_copy = compatibility.is_some() && self.new_subjects.contains(subject);
        let has_earlier = self
            .schemas
            .iter()
            .zip(&self.registered)
            .any(|(other, at)| other.subject == *subject && at.is_some());
        let set_level = async |level: &str| {
            registry.call::<Value>("PUT", &config_path(subject), Some(json!({"compatibility": level}))).await
        };
        let target = format!("{path}/versions");
        let mut added = registry.call::<Value>("POST", &target, Some(body.clone())).await;
        if added.is_err() && is_copy && has_earlier {
            set_level("NONE").await?;
            added = registry.call("POST", &target, Some(body.clone())).await;
        }
        if is_copy && level(registry, subject).await? != *compatibility {
            set_level(compatibility.as_deref().unwrap_or_default()).await?;
        }
        added?;

        let found = registry.call("POST", &path, Some(body)).await?;
        self.registered[index] =
            Some(found.ok_or("the registry does not find the schema that it has just accepted")?);
        Ok(())
    }

    /// The target's id for each of the source's. An id is 0 until its schema is registered.
    pub(crate) fn ids(&self) -> HashMap<i32, i32> {
        let pairs = self.schemas.iter().zip(&self.registered);
        pairs.filter_map(|(schema, at)| Some((schema.id?, at.map_or(0, |at| at.id)))).collect()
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
