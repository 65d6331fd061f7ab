//! Turns the key and the value of a line into the bytes that Confluent's serializers would write.

use std::fs::File;
use std::sync::Arc;

use registry::{Codec, EncodeOptions, Format, SchemaId, SchemaText, Schemas, Style};
use tokio::sync::OnceCell;

use super::lines::Line;
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};

/// A key and a value.
type Encoded = [Option<Vec<u8>>; 2];
type Convert = fn(&str) -> Option<Vec<u8>>;

/// The serializers for a key without a schema.
const PLAIN: [(&str, Convert); 4] = [
    ("StringSerializer", |text| Some(text.into())),
    ("ShortSerializer", |text| Some(text.trim().parse::<i16>().ok()?.to_be_bytes().into())),
    ("IntegerSerializer", |text| Some(text.trim().parse::<i32>().ok()?.to_be_bytes().into())),
    ("LongSerializer", |text| Some(text.trim().parse::<i64>().ok()?.to_be_bytes().into())),
];

pub(super) struct Serializers {
    schemas: Schemas,
    key: Serializer,
    value: Serializer,
}

enum Serializer {
    Plain((&'static str, Convert)),
    WithSchema(Box<WithSchema>),
}

struct WithSchema {
    codec: Arc<Codec>,
    options: EncodeOptions,
    subject: String,
    text: SchemaText,
    may_register: bool,
    normalize: bool,
    /// The schema is registered with the first line that fits it, so that a mistake does not become a
    /// version.
    registered: OnceCell<(i32, Arc<Codec>)>,
}

/// The properties for the key or for the value.
struct Settings<'a> {
    properties: &'a Properties,
    part: &'static str,
    format: Format,
    topic: &'a str,
}

fn failed(message: String) -> Exception {
    Exception::new("org.apache.kafka.common.errors.SerializationException", message)
}

impl Serializers {
    pub(super) async fn new(format: Format, topic: &str, properties: &Properties) -> Thrown<Self> {
        let schemas = connect::to_registry(properties)?;
        let [key, value] = ["key", "value"].map(|part| Settings { properties, part, format, topic });

        let key = match key.get("serializer").filter(|class| !class.starts_with("io.confluent.")) {
            _ if key.flag("parse.key") != Some(true) => Serializer::Plain(PLAIN[0]),
            Some(class) => {
                let plain = PLAIN.into_iter().find(|(name, _)| class.trim().rsplit('.').next() == Some(name));
                Serializer::Plain(
                    plain.ok_or_else(|| Exception::new("java.lang.ClassNotFoundException", class))?,
                )
            }
            None => key.serializer(&schemas).await.map_err(|why| failed(format!("key.schema: {why}")))?,
        };
        let value = value.serializer(&schemas).await.map_err(|why| failed(format!("value.schema: {why}")))?;
        Ok(Self { schemas, key, value })
    }

    /// Returns the key and the value. The inner error says why the line does not fit, and the outer one ends
    /// the tool.
    pub(super) async fn serialize(&self, line: &Line<'_>) -> Thrown<Result<Encoded, String>> {
        let mut encoded = self.encode(line);
        for serializer in [&self.key, &self.value] {
            if let (Serializer::WithSchema(schema), Ok(_)) = (serializer, &encoded)
                && !schema.registered.initialized()
            {
                let registered =
                    schema.registered.get_or_try_init(|| Box::pin(schema.register(&self.schemas))).await;
                registered.map_err(|why| failed(format!("Subject {}: {why}", schema.subject)))?;
                encoded = self.encode(line);
            }
        }
        Ok(encoded)
    }

    fn encode(&self, line: &Line<'_>) -> Result<Encoded, String> {
        let key = self.key.encode(line.key).map_err(|why| format!("its key is invalid: {why}"))?;
        Ok([key, self.value.encode(line.value).map_err(|why| format!("its value is invalid: {why}"))?])
    }
}

impl Serializer {
    fn encode(&self, bytes: Option<&[u8]>) -> Result<Option<Vec<u8>>, String> {
        let Some(bytes) = bytes else { return Ok(None) };
        let text = str::from_utf8(bytes).map_err(|_| "it is not UTF-8")?;

        match self {
            Self::Plain((name, convert)) => {
                convert(text).map(Some).ok_or_else(|| format!("{name} cannot convert it"))
            }
            Self::WithSchema(schema) => {
                // Avro's null is a tombstone, if the schema allows it.
                let is_null = schema.codec.format() == Format::Avro && text.trim() == "null";
                let (id, codec) =
                    schema.registered.get().map_or((0, &schema.codec), |(id, codec)| (*id, codec));
                Ok(Some(SchemaId::join(id, &codec.encode(text, &schema.options)?)).filter(|_| !is_null))
            }
        }
    }
}

impl WithSchema {
    async fn register(&self, schemas: &Schemas) -> Result<(i32, Arc<Codec>), String> {
        let id = schemas.id_of(&self.subject, &self.text, self.may_register, self.normalize).await?;
        // The stored text may number its nested messages differently, and a new version inherits the rules of
        // its subject.
        Ok((id, schemas.for_writing(id).await?))
    }
}

impl Settings<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.properties.get(&format!("{}.{key}", self.part)).map(String::as_str)
    }

    fn flag(&self, key: &str) -> Option<bool> {
        self.properties.get(key).map(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    async fn serializer(&self, schemas: &Schemas) -> Result<Serializer, String> {
        if let Some(key) = ["rule.set", "metadata"].into_iter().find(|key| self.get(key).is_some()) {
            return Err(format!("{}.{key} is set, and data contracts are not supported", self.part));
        }
        let options = EncodeOptions {
            style: Style::Console,
            message: self.get("schema.full.name").map(str::to_owned),
            validates: self.flag("json.fail.invalid.schema") != Some(false),
        };
        let may_register = self.flag("auto.register").or(self.flag("auto.register.schemas")) != Some(false);

        let text = self.text()?;
        let supplied = match &text {
            Some(text) => Some(schemas.parse(text.clone()).await?),
            None => None,
        };
        let subject = self.subject(supplied.as_ref().and_then(|codec| codec.record_name(&options)));

        let uses_latest =
            self.flag("use.latest.version") == Some(true) && (!may_register || supplied.is_none());
        let id = match self.get("schema.id") {
            Some(id) => Some(id.trim().parse().map_err(|_| format!("the id {id} is not a number"))?),
            None if uses_latest => Some(schemas.latest(&subject.clone()?).await?),
            None => None,
        };
        let (codec, subject) = match (id, supplied) {
            (Some(id), _) => (schemas.for_writing(id).await?, String::new()),
            (None, Some(supplied)) => (supplied, subject?),
            (None, None) => {
                return Err(format!(
                    "set it with --property, or {0}.schema.file or {0}.schema.id",
                    self.part
                ));
            }
        };
        if codec.format() != self.format {
            return Err(format!("the registered schema is {}, not {}", codec.format(), self.format));
        }

        let (text, registered, normalize) = (
            text.unwrap_or_default(),
            OnceCell::new_with(id.map(|id| (id, codec.clone()))),
            self.flag("normalize.schemas") == Some(true),
        );
        Ok(Serializer::WithSchema(Box::new(WithSchema {
            codec,
            options,
            subject,
            text,
            may_register,
            normalize,
            registered,
        })))
    }

    fn text(&self) -> Result<Option<SchemaText>, String> {
        let schema = match (self.get("schema"), self.get("schema.file")) {
            (Some(text), _) => text.to_owned(),
            (None, Some(path)) => {
                File::open(path)
                    .and_then(text::Text::read)
                    .map_err(|error| format!("{path}: {error}"))?
                    .content
            }
            (None, None) => return Ok(None),
        };
        let text = SchemaText::new(self.format, schema, self.get("refs").unwrap_or("[]"));
        text.map(Some).map_err(|why| format!("{}.refs: {why}", self.part))
    }

    fn subject(&self, record_name: Option<String>) -> Result<String, String> {
        let strategy = self.get("subject.name.strategy").and_then(|class| class.trim().rsplit('.').next());
        let record_name =
            record_name.ok_or("the subject name strategy needs a schema with a name or a title");
        match strategy {
            None | Some("TopicNameStrategy") => Ok(format!("{}-{}", self.topic, self.part)),
            Some("RecordNameStrategy") => Ok(record_name?),
            Some("TopicRecordNameStrategy") => Ok(format!("{}-{}", self.topic, record_name?)),
            Some(other) => Err(format!("the subject name strategy {other} is not supported")),
        }
    }
}
