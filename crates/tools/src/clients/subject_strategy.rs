//! Finds the subject for the key or the value of a topic, as Confluent's subject name strategies do.

use registry::Schemas;

use super::schema_properties::{Limits, When, class_name};
use crate::connect::Properties;

pub(super) struct SubjectStrategy {
    /// `key` or `value`.
    part: &'static str,
    /// The cluster id under which the registry is asked for an associated subject first, if it is asked.
    associations_of: Option<String>,
    /// `None` if only an association counts.
    naming: Option<Naming>,
    limits: Limits,
}

#[derive(Clone, Copy)]
enum Naming {
    Topic,
    Record,
    TopicAndRecord,
}

impl SubjectStrategy {
    pub(super) fn new(properties: &Properties, part: &'static str, limits: Limits) -> Self {
        let class = properties.get(&format!("{part}.subject.name.strategy")).map(|class| class_name(class));
        let option =
            |name: &str| properties.get(&format!("subject.name.strategy.{name}")).map(|text| text.trim());
        let cluster_id = option("kafka.cluster.id");
        let fallback = option("fallback.type");

        // Associations are the default of recent serializers, so their options alone select them.
        let uses_associations = match class {
            Some(class) => class == "AssociatedNameStrategy",
            None => cluster_id.or(fallback).is_some(),
        };
        let fallback = fallback.map(str::to_uppercase);
        let naming = match if uses_associations { fallback.as_deref() } else { class } {
            Some("RecordNameStrategy" | "RECORD") => Some(Naming::Record),
            Some("TopicRecordNameStrategy" | "TOPIC_RECORD") => Some(Naming::TopicAndRecord),
            Some("NONE") => None,
            _ => Some(Naming::Topic),
        };
        let associations_of = uses_associations.then(|| cluster_id.unwrap_or("-").to_owned());
        Self { part, associations_of, naming, limits }
    }

    pub(super) async fn subject(
        &self,
        schemas: &Schemas,
        topic: &str,
        record_name: Option<String>,
    ) -> Result<String, String> {
        let part = self.part;
        self.limits.check(When::Subject)?;
        if let Some(cluster_id) = &self.associations_of {
            if let Some(subject) = schemas.associated_subject(cluster_id, topic, part).await? {
                return Ok(subject);
            }
            self.limits.check(When::Fallback)?;
        }

        let record_name =
            record_name.ok_or("the subject name strategy needs a schema with a name or a title");
        match self.naming {
            Some(Naming::Topic) => Ok(format!("{topic}-{part}")),
            Some(Naming::Record) => Ok(record_name?),
            Some(Naming::TopicAndRecord) => Ok(format!("{topic}-{}", record_name?)),
            None => Err(format!("no subject is associated with the {part} of {topic}")),
        }
    }
}
