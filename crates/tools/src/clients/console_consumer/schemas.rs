//! Replaces the key and the value of a record by their JSON.

use std::collections::HashMap;
use std::sync::Arc;

use client::Received;
use parking_lot::Mutex;
use registry::{Codec, EncodeOptions, Feature, Format, SchemaId, Schemas, Style};

use crate::clients::schema_properties::{self, Limits, Tool, When, class_name, flag};
use crate::clients::subject_strategy::SubjectStrategy;
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};

pub(crate) struct SchemaFormat {
    schemas: Schemas,
    /// The key and the value, if they are decoded.
    parts: [Option<Part>; 2],
    style: Style,
    /// What stands before the id of a schema, if ids are printed.
    id_separator: Option<String>,
    /// Whether JSON is checked against its schema.
    validates: bool,
    uses_latest: bool,
    /// The limits of the key and of the headers, if they are printed as strings.
    key_text: Option<Limits>,
    headers_text: Option<Limits>,
}

/// The latest version of a subject.
#[derive(Clone)]
struct Latest {
    subject: String,
    codec: Arc<Codec>,
}

/// How the key or the value is read.
struct Part {
    name: &'static str,
    header: String,
    id_source: IdSource,
    /// What is printed for null, with the column of its id. `None` if ids are not printed.
    null: Option<String>,
    strategy: SubjectStrategy,
    limits: Limits,
    /// For `use.latest.version`, by the topic and the schema of a record. `None` if there is no other version
    /// to convert to.
    latest: Mutex<HashMap<(String, SchemaId), Option<Latest>>>,
}

/// Where the schema of a record is named.
enum IdSource {
    HeaderOrPrefix,
    Prefix,
    /// In the properties, with the indexes of a Protobuf message.
    Configured(SchemaId, Vec<u32>),
}

impl SchemaFormat {
    /// `decodes` says whether the key and the value are decoded.
    pub(super) fn new(format: Format, properties: &Properties, decodes: [bool; 2]) -> Thrown<Self> {
        schema_properties::warn_about_unknown(properties);
        let limits_of = |part: &str| Limits::new(Tool::Consumer, format, part, properties);
        let is_set = |name: &str| flag(properties, name) == Some(true);
        let text = |name: &str, default| properties.get(name).map_or(default, String::as_str);
        let id_separator = is_set("print.schema.ids").then(|| text("schema.id.separator", "\t").to_owned());

        let null = text("null.literal", "null");
        let part = |name: &'static str, null_id: &str| {
            let limits = limits_of(name);
            limits.check(When::Schema).map_err(schema_properties::invalid)?;
            Ok::<_, Exception>(Part {
                name,
                header: format!("__{name}_schema_id"),
                id_source: IdSource::new(properties, name).map_err(schema_properties::invalid)?,
                null: id_separator.as_ref().map(|separator| format!("{null}{separator}{null_id}")),
                strategy: SubjectStrategy::new(properties, name, limits.clone()),
                limits,
                latest: Mutex::default(),
            })
        };
        // Confluent's formatter applies null.literal to the id of a key, but not to that of a value.
        let key = decodes[0].then(|| part("key", null)).transpose()?;
        let value = decodes[1].then(|| part("value", "null")).transpose()?;

        let as_text = |part: &str| {
            let class = properties.get(&format!("{part}.deserializer")).map(|class| class_name(class));
            (is_set(&format!("print.{part}")) && class == Some("StringDeserializer")).then(|| limits_of(part))
        };
        Ok(Self {
            schemas: connect::to_registry(properties)?,
            parts: [key, value],
            style: if is_set("preserve.json.field.name") {
                Style::ConsoleWithFieldNames
            } else {
                Style::Console
            },
            id_separator,
            validates: is_set("json.fail.invalid.schema"),
            uses_latest: is_set("use.latest.version"),
            key_text: as_text("key"),
            headers_text: as_text("headers"),
        })
    }

    pub(super) async fn decode(&self, record: &Received) -> Thrown<Received> {
        self.check_texts(record).map_err(schema_properties::invalid)?;

        let mut decoded = record.clone();
        for (part, data) in self.parts.iter().zip([&mut decoded.key, &mut decoded.value]) {
            let Some(part) = part else { continue };
            let failed = |why: String| {
                let Received { topic, partition, offset, .. } = record;
                let message = format!(
                    "Cannot decode the {} at offset {offset} of {topic}-{partition}: {why}",
                    part.name
                );
                Exception::new("org.apache.kafka.common.errors.SerializationException", message)
            };

            let text = match data {
                Some(data) => Some(self.json(record, part, data).await.map_err(failed)?),
                None => part.null.clone(),
            };
            *data = text.map(Into::into);
        }
        Ok(decoded)
    }

    fn check_texts(&self, record: &Received) -> Result<(), String> {
        if let (Some(limits), Some(key)) = (&self.key_text, &record.key) {
            limits.check_text(key)?;
        }
        let Some(limits) = &self.headers_text else { return Ok(()) };
        record.headers().filter_map(|header| header.value).try_for_each(|value| limits.check_text(value))
    }

    async fn json(&self, record: &Received, part: &Part, data: &[u8]) -> Result<String, String> {
        let header = record.headers().filter(|header| header.key == part.header.as_bytes()).last();
        // It only selects the context of the id. The strategy may need the schema to name the real subject.
        let subject = format!("{}-{}", record.topic, part.name);
        let named = match &part.id_source {
            IdSource::HeaderOrPrefix => SchemaId::split(data, header.and_then(|header| header.value)),
            IdSource::Prefix => SchemaId::split(data, None),
            IdSource::Configured(id, indexes) => {
                Some((*id, self.schemas.for_reading(*id, &subject).await?.with_indexes(indexes, data).into()))
            }
        };
        let (id, payload) = named.ok_or_else(|| part.without_schema())?;

        let codec = self.schemas.for_reading(id, &subject).await?;
        part.limits.check_schema(&codec)?;
        // Without rules, JSON is printed as it was written, whichever version is selected.
        if codec.format() != Format::Json || codec.has(Feature::RuleSet) {
            part.limits.check(When::Selection)?;
        }

        let mut json = codec.decode(&payload, self.style)?;
        match codec.format() {
            Format::Json if self.validates => drop(codec.encode(&json, &EncodeOptions::new(self.style))?),
            Format::Avro | Format::Protobuf if self.uses_latest => {
                let latest = self.latest(part, &record.topic, id, &codec).await;
                if let Some(latest) = latest.map_err(|why| format!("use.latest.version: {why}"))? {
                    part.limits.check_schema(&latest.codec)?;
                    latest.require_same(id, &payload, self.style, &json)?;
                }
            }
            _ => {}
        }

        json.extend(self.id_separator.as_ref().map(|separator| format!("{separator}{id}")));
        Ok(json)
    }

    /// The version to which Confluent's formatter would convert the records of a schema.
    async fn latest(
        &self,
        part: &Part,
        topic: &str,
        id: SchemaId,
        codec: &Codec,
    ) -> Result<Option<Latest>, String> {
        let key = (topic.to_owned(), id);
        if let Some(known) = part.latest.lock().get(&key) {
            return Ok(known.clone());
        }

        let record_name = codec.record_name(&EncodeOptions::new(self.style));
        let subject = part.strategy.subject(&self.schemas, topic, record_name).await?;
        let latest = match self.schemas.latest(&subject).await.map(SchemaId::Number) {
            Ok(latest) if latest == id => None,
            Ok(latest) => Some(Latest { codec: self.schemas.for_reading(latest, &subject).await?, subject }),
            // A mirrored topic may have no subject of its own.
            Err(_) if self.schemas.has_subject(&subject).await == Ok(false) => None,
            Err(why) => return Err(why),
        };

        part.latest.lock().insert(key, latest.clone());
        Ok(latest)
    }
}

impl Latest {
    /// A conversion changes nothing if this version reads the same JSON from the payload. That holds for
    /// every record if the canonical forms of the schemas are equal.
    fn require_same(&self, id: SchemaId, payload: &[u8], style: Style, json: &str) -> Result<(), String> {
        if self.codec.decode(payload, style).is_ok_and(|converted| converted == json) {
            return Ok(());
        }
        Err(format!(
            "use.latest.version: converting from schema {id} to the latest version of {} is not supported. Remove the property to print the record as it was written",
            self.subject
        ))
    }
}

impl Part {
    fn without_schema(&self) -> String {
        let remedy = match self.name {
            "key" => {
                "For a text, add --key-deserializer org.apache.kafka.common.serialization.StringDeserializer"
            }
            _ => "Use kafka-console-consumer, or --skip-message-on-error",
        };
        // Users search for the first three words.
        format!("Unknown magic byte! It was not written with a Schema Registry. {remedy}")
    }
}

impl IdSource {
    fn new(properties: &Properties, part: &str) -> Result<Self, String> {
        let name = format!("{part}.schema.id.deserializer");
        match properties.get(&name).map(|class| class_name(class)) {
            Some("PrefixSchemaIdDeserializer") => Ok(Self::Prefix),
            Some("ConfigSchemaIdDeserializer") => {
                let id = schema_properties::named_schema(properties)?;
                let id = id.ok_or_else(|| format!("{name} needs use.schema.id or use.schema.guid"))?;

                let indexes = properties.get("use.message.indexes").map_or("0", String::as_str);
                let parsed = indexes.split(',').map(|index| index.trim().parse()).collect::<Result<_, _>>();
                let parsed =
                    parsed.map_err(|_| format!("use.message.indexes={indexes} is not a list of indexes"))?;
                Ok(Self::Configured(id, parsed))
            }
            _ => Ok(Self::HeaderOrPrefix),
        }
    }
}
