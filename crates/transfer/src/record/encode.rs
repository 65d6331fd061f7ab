//! Turns a record in JSON into its bytes.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use registry::{Codec, EncodeOptions, SchemaId, Schemas, Style, split_context, subject_query};
use serde_json::value::RawValue;

use super::{Content, JsonRecord, PARTS, RecordHeader, SCHEMA_HEADERS};

/// What a JSON string means in a record that a person has typed, if the topic has a subject.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Texts {
    /// Its bytes.
    Literal,
    /// A value for the schema.
    Encoded,
}

/// A field that cannot be used.
#[derive(Debug)]
pub struct Invalid {
    /// Its name.
    pub field: String,
    /// The reason.
    pub why: String,
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.why)
    }
}

fn invalid(field: impl Into<String>, why: impl Into<String>) -> Invalid {
    Invalid { field: field.into(), why: why.into() }
}

/// The schema that JSON is encoded with.
#[derive(Clone)]
pub(crate) struct Writer {
    pub(crate) id: i32,
    pub(crate) codec: Arc<Codec>,
}

/// The fields of a key or a value.
struct Part<'a> {
    json: Option<&'a RawValue>,
    base64: Option<&'a str>,
    schema: Option<i32>,
    message: Option<&'a str>,
}

/// Encodes the records of one topic.
pub struct Encoder<'a> {
    topic: &'a str,
    registry: Option<&'a Schemas>,
    texts: Texts,
    /// For the key and the value. The outer `None` means that the subject was not looked up yet.
    pub(crate) writers: [Option<Option<Writer>>; 2],
    /// The target's id for each of the source's. `None` leaves all ids as they are.
    pub(crate) ids: Option<HashMap<SchemaId, SchemaId>>,
    /// Whether a key, and whether a value, was encoded with the topic's subject.
    pub(crate) has_encoded: [bool; 2],
}

impl<'a> Encoder<'a> {
    /// Without a registry, the topic has no subject.
    pub fn new(topic: &'a str, registry: Option<&'a Schemas>, texts: Texts) -> Self {
        Self {
            topic,
            registry,
            texts,
            writers: [None, None],
            ids: Some(HashMap::new()),
            has_encoded: [false; 2],
        }
    }

    /// Returns the bytes of a record.
    ///
    /// # Errors
    ///
    /// A field is invalid, its schema rejects it, or the registry does not respond.
    pub async fn content(&mut self, record: &JsonRecord) -> Result<Content, Invalid> {
        check(record)?;
        let headers = record.headers.iter().map(header).collect::<Result<_, _>>()?;
        let mut content = Content {
            partition: record.partition,
            timestamp: record.timestamp,
            headers,
            ..Content::default()
        };

        let key = Part {
            json: record.key.as_deref(),
            base64: record.key_base64.as_deref(),
            schema: record.key_schema,
            message: record.key_message.as_deref(),
        };
        let value = Part {
            json: record.value.as_deref(),
            base64: record.value_base64.as_deref(),
            schema: record.value_schema,
            message: record.value_message.as_deref(),
        };
        let is_typed = record.offset.is_none();
        content.key = self.bytes(0, key, is_typed, &mut content).await?;
        content.value = self.bytes(1, value, is_typed, &mut content).await?;
        Ok(content)
    }

    /// The bytes of the key (0) or the value (1). The header that names its schema is updated in `content`.
    async fn bytes(
        &mut self,
        index: usize,
        part: Part<'_>,
        is_typed: bool,
        content: &mut Content,
    ) -> Result<Option<Vec<u8>>, Invalid> {
        let name = PARTS[index];
        let header = content.headers.iter_mut().rfind(|(key, _)| key == SCHEMA_HEADERS[index].as_bytes());
        let mut header = header.and_then(|(_, value)| value.as_mut());
        if let Some(header) = &mut header {
            self.translate_guid(header);
        }

        if let Some(base64) = part.base64 {
            let mut bytes = from_base64(name, base64, part.json.is_some())?;
            if let Some(id) = part.schema {
                let translated = self.translate(header.unwrap_or(&mut bytes), id, name).await;
                translated.map_err(|why| invalid(format!("{name}Schema"), why))?;
            }
            return Ok(Some(bytes));
        }

        let needs_schema = part.schema.is_some() || part.message.is_some();
        let Some(json) = part.json.map(RawValue::get).or(part.schema.map(|_| "null")) else {
            return Ok(None);
        };
        let is_text = json.starts_with('"');

        // A record that was read from a topic says itself what had a schema.
        let writer = match needs_schema || is_typed && (self.texts == Texts::Encoded || !is_text) {
            true => self.writer(index).await.map_err(|why| invalid(name, why))?,
            false => None,
        };

        let subject = || format!("{}-{name}", self.topic);
        let bytes = match writer {
            Some(Writer { id, codec }) => {
                let message = part.message.map(str::to_owned);
                let payload =
                    codec.encode(json, &EncodeOptions { message, ..EncodeOptions::new(Style::Readable) });
                let payload = payload
                    .map_err(|why| invalid(name, format!("it does not fit subject {}: {why}", subject())))?;

                // A deserializer would believe the header rather than the new prefix.
                content.headers.retain(|(key, _)| key != SCHEMA_HEADERS[index].as_bytes());
                self.has_encoded[index] = true;
                SchemaId::join(id, &payload)
            }
            None if needs_schema => {
                return Err(invalid(
                    name,
                    format!("it needs a schema, but there is no subject {}", subject()),
                ));
            }
            None if is_text => serde_json::from_str::<String>(json)
                .map_err(|_| invalid(name, "the text is not valid Unicode"))?
                .into(),
            None => json.into(),
        };
        Ok(Some(bytes))
    }

    /// Replaces the schema id at the start of `framed`.
    async fn translate(&mut self, framed: &mut [u8], id: i32, part: &str) -> Result<(), String> {
        let prefix = framed.get_mut(..5).filter(|prefix| *prefix == SchemaId::join(id, &[]));
        let prefix = prefix.ok_or_else(|| format!("the bytes do not start with schema id {id}"))?;
        let Some(ids) = &mut self.ids else { return Ok(()) };
        if let Some(SchemaId::Number(target)) = ids.get(&SchemaId::Number(id)) {
            prefix.copy_from_slice(&SchemaId::join(*target, &[]));
            return Ok(());
        }

        // Without a line for its schema, the record must be from this registry.
        let subject = format!("{}-{part}", self.topic);
        let subjects: Option<Vec<String>> = match self.registry {
            Some(registry) => {
                let target = format!("/schemas/ids/{id}/subjects?{}", subject_query(&subject));
                Box::pin(registry.call("GET", &target, None)).await?
            }
            None => None,
        };
        if !subjects.is_some_and(|subjects| subjects.iter().any(|one| split_context(one).1 == subject)) {
            return Err(format!(
                "no earlier line has schema {id}, nor has subject {subject}. Remove this field to write the bytes as they are"
            ));
        }
        ids.insert(SchemaId::Number(id), SchemaId::Number(id));
        Ok(())
    }

    /// Replaces the GUID in the header that names a schema, if the file has that schema.
    fn translate_guid(&self, header: &mut [u8]) {
        let source = SchemaId::split(header, None).map(|(id, _)| id);
        if let Some(SchemaId::Guid(target)) = source.and_then(|source| self.ids.as_ref()?.get(&source)) {
            header[1..][..target.as_bytes().len()].copy_from_slice(target.as_bytes());
        }
    }

    /// The latest schema of the topic's subject.
    async fn writer(&mut self, index: usize) -> Result<Option<Writer>, String> {
        if self.writers[index].is_none()
            && let Some(registry) = self.registry
        {
            let subject = format!("{}-{}", self.topic, PARTS[index]);
            self.writers[index] = Some(Box::pin(latest(registry, &subject)).await?);
        }
        Ok(self.writers[index].clone().flatten())
    }
}

async fn latest(registry: &Schemas, name: &str) -> Result<Option<Writer>, String> {
    let subjects = registry.subjects_named(name).await?;
    let subject = match &subjects[..] {
        [] => return Ok(None),
        [subject] => subject,
        several => {
            return Err(format!(
                "its subject can be {}. Add /contexts/NAME to the registry's URL",
                several.join(" or ")
            ));
        }
    };

    let id = registry.latest(subject).await?;
    Ok(Some(Writer { id, codec: registry.for_writing(id, subject).await? }))
}

/// Checks the fields that need no schema.
fn check(record: &JsonRecord) -> Result<(), Invalid> {
    if record.cut {
        return Err(invalid("cut", "the record is truncated. Get the whole one with `minikafka export`"));
    }
    if record.transaction.as_deref().is_some_and(|state| state != "committed") {
        return Err(invalid(
            "transaction",
            "it is not committed. Remove the record, or this field to write it anyway",
        ));
    }
    if record.timestamp.is_some_and(|timestamp| timestamp < -1) {
        return Err(invalid("timestamp", "a timestamp cannot be negative"));
    }
    if record.partition.is_some_and(i32::is_negative) {
        return Err(invalid("partition", "a partition cannot be negative"));
    }
    Ok(())
}

fn header(header: &RecordHeader) -> Result<(Vec<u8>, Option<Vec<u8>>), Invalid> {
    let key = match &header.key_base64 {
        Some(base64) => from_base64("headers.key", base64, false)?,
        None => header.key.clone().into(),
    };
    let value = match &header.value_base64 {
        Some(base64) => Some(from_base64("headers.value", base64, header.value.is_some())?),
        None => header.value.clone().map(Vec::from),
    };
    Ok((key, value))
}

fn from_base64(name: &str, base64: &str, has_text: bool) -> Result<Vec<u8>, Invalid> {
    let invalid = |why: String| invalid(format!("{name}Base64"), why);
    if has_text {
        return Err(invalid("pass either text or base64, not both".to_owned()));
    }
    STANDARD.decode(base64).map_err(|error| invalid(format!("invalid base64: {error}")))
}
