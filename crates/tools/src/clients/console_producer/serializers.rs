//! Turns the key and the value of a line into the bytes that Confluent's serializers would write.

use std::sync::Arc;

use registry::{Codec, EncodeOptions, Format, SchemaId, SchemaText, Schemas, Style};
use tokio::sync::OnceCell;
use uuid::Uuid;

use super::lines::Line;
use crate::clients::schema_properties::{self, Limits, Tool, When};
use crate::clients::subject_strategy::SubjectStrategy;
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};

/// A key or a value.
#[derive(Default)]
pub(super) struct Encoded {
    pub(super) data: Option<Vec<u8>>,
    /// The name and the value of the header that names the schema, if the data does not.
    pub(super) header: Option<(String, Vec<u8>)>,
}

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
    /// Those of the key and of the value.
    limits: [Limits; 2],
}

enum Serializer {
    Plain((&'static str, Convert)),
    WithSchema(Box<WithSchema>),
}

struct WithSchema {
    part: &'static str,
    codec: Arc<Codec>,
    options: EncodeOptions,
    source: Source,
    /// Whether a header names the schema, in place of a prefix.
    uses_header: bool,
    /// The schema is registered with the first line that fits it, so that a mistake does not become a
    /// version.
    registered: OnceCell<Registered>,
}

/// Where the id of the schema comes from.
enum Source {
    Id { id: i32, subject: String },
    Text { subject: String, text: SchemaText, may_register: bool, normalize: bool },
}

struct Registered {
    id: i32,
    /// It is only fetched for a header.
    guid: Option<Uuid>,
    codec: Arc<Codec>,
}

/// A registered schema that replaces the supplied one.
#[derive(Clone, Copy)]
enum Replacement {
    Named(SchemaId),
    Latest,
}

/// The properties for the key or for the value.
struct Settings<'a> {
    properties: &'a Properties,
    part: &'static str,
    format: Format,
    topic: &'a str,
    limits: &'a Limits,
}

fn failed(message: String) -> Exception {
    Exception::new("org.apache.kafka.common.errors.SerializationException", message)
}

impl Serializers {
    pub(super) async fn new(format: Format, topic: &str, properties: &Properties) -> Thrown<Self> {
        schema_properties::warn_about_unknown(properties);
        let schemas = connect::to_registry(properties)?;
        let limits = ["key", "value"].map(|part| Limits::new(Tool::Producer, format, part, properties));
        let key = Settings { properties, part: "key", format, topic, limits: &limits[0] };
        let value = Settings { part: "value", limits: &limits[1], ..key };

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
        Ok(Self { schemas, key, value, limits })
    }

    /// Returns the key and the value. The inner error says why the line does not fit, and the outer one ends
    /// the tool.
    pub(super) async fn serialize(&self, line: &Line<'_>) -> Thrown<Result<[Encoded; 2], String>> {
        self.key.check(&self.limits[0], line.key).map_err(schema_properties::invalid)?;
        self.value.check(&self.limits[1], line.value).map_err(schema_properties::invalid)?;

        let mut encoded = self.encode(line);
        for serializer in [&self.key, &self.value] {
            if let (Serializer::WithSchema(schema), Ok(_)) = (serializer, &encoded)
                && !schema.registered.initialized()
            {
                let registered =
                    schema.registered.get_or_try_init(|| Box::pin(schema.register(&self.schemas))).await;
                registered.map_err(failed)?;
                encoded = self.encode(line);
            }
        }
        Ok(encoded)
    }

    fn encode(&self, line: &Line<'_>) -> Result<[Encoded; 2], String> {
        let key = self.key.encode(line.key).map_err(|why| format!("its key is invalid: {why}"))?;
        Ok([key, self.value.encode(line.value).map_err(|why| format!("its value is invalid: {why}"))?])
    }
}

impl Serializer {
    /// Refuses the properties that would change the bytes for this text.
    fn check(&self, limits: &Limits, text: Option<&[u8]>) -> Result<(), String> {
        match (self, text) {
            (Self::Plain(("StringSerializer", _)), Some(text)) => limits.check_text(text),
            (Self::WithSchema(_), Some(text)) if matches!(text.trim_ascii_start(), [b'{' | b'[', ..]) => {
                limits.check(When::Container)
            }
            _ => Ok(()),
        }
    }

    fn encode(&self, bytes: Option<&[u8]>) -> Result<Encoded, String> {
        let Some(bytes) = bytes else { return Ok(Encoded::default()) };
        let text = str::from_utf8(bytes).map_err(|_| "it is not UTF-8")?;

        match self {
            Self::Plain((name, convert)) => {
                let data = convert(text).ok_or_else(|| format!("{name} cannot convert it"))?;
                Ok(Encoded { data: Some(data), header: None })
            }
            Self::WithSchema(schema) => schema.encode(text),
        }
    }
}

impl WithSchema {
    /// Until the schema is registered, this only checks the text.
    fn encode(&self, text: &str) -> Result<Encoded, String> {
        let Some(Registered { id, guid, codec }) = self.registered.get() else {
            return self.codec.encode(text, &self.options).map(|_| Encoded::default());
        };
        let payload = codec.encode(text, &self.options)?;

        // Avro's null is a tombstone, if the schema allows it.
        if codec.format() == Format::Avro && text.trim() == "null" {
            return Ok(Encoded::default());
        }
        let Some(guid) = guid else {
            return Ok(Encoded { data: Some(SchemaId::join(*id, &payload)), header: None });
        };
        let (header, data) = codec.with_header(*guid, &payload);
        Ok(Encoded { data: Some(data), header: Some((format!("__{}_schema_id", self.part), header)) })
    }

    async fn register(&self, schemas: &Schemas) -> Result<Registered, String> {
        let (id, codec) = match &self.source {
            Source::Id { id, .. } => (*id, self.codec.clone()),
            Source::Text { subject, text, may_register, normalize } => {
                let in_subject = |why| format!("Subject {subject}: {why}");
                let id = schemas.id_of(subject, text, *may_register, *normalize).await.map_err(in_subject)?;
                // The stored text may number its nested messages differently, and a new version inherits the
                // rules of its subject.
                (id, schemas.for_writing(id, subject).await.map_err(in_subject)?)
            }
        };

        let (Source::Id { subject, .. } | Source::Text { subject, .. }) = &self.source;
        let guid = if self.uses_header { Some(schemas.guid_of(id, subject).await) } else { None };
        let guid = guid.transpose().map_err(|why| format!("{}.schema.id.serializer: {why}", self.part))?;
        Ok(Registered { id, guid, codec })
    }
}

impl Replacement {
    /// The property that asks for it.
    fn property(self) -> &'static str {
        match self {
            Self::Named(SchemaId::Number(_)) => "use.schema.id",
            Self::Named(SchemaId::Guid(_)) => "use.schema.guid",
            Self::Latest => "use.latest.version",
        }
    }
}

impl Settings<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.properties.get(&format!("{}.{key}", self.part)).map(String::as_str)
    }

    fn flag(&self, key: &str) -> Option<bool> {
        schema_properties::flag(self.properties, key)
    }

    fn options(&self) -> EncodeOptions {
        EncodeOptions {
            style: Style::Console,
            message: self.get("schema.full.name").map(str::to_owned),
            validates: self.flag("json.fail.invalid.schema") != Some(false),
        }
    }

    fn may_register(&self) -> bool {
        self.flag("auto.register").or(self.flag("auto.register.schemas")) != Some(false)
    }

    async fn serializer(&self, schemas: &Schemas) -> Result<Serializer, String> {
        self.limits.check(When::Schema)?;
        let supplied = self.supplied(schemas).await?;
        let (source, codec) = match (self.replacement(supplied.is_some())?, supplied) {
            (Some(replacement), supplied) => {
                let replaced =
                    self.replace(schemas, replacement, supplied.as_ref().map(|(_, codec)| &**codec));
                replaced.await.map_err(|why| format!("{}: {why}", replacement.property()))?
            }
            (None, Some(supplied)) => supplied,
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
        self.check(schemas, &source, &codec).await?;

        let id_serializer = self.get("schema.id.serializer").map(schema_properties::class_name);
        Ok(Serializer::WithSchema(Box::new(WithSchema {
            part: self.part,
            codec,
            options: self.options(),
            source,
            uses_header: id_serializer == Some("HeaderSchemaIdSerializer"),
            registered: OnceCell::new(),
        })))
    }

    /// Refuses the properties that would have an effect with the schema, before it is registered.
    async fn check(&self, schemas: &Schemas, source: &Source, codec: &Codec) -> Result<(), String> {
        self.limits.check_schema(codec)?;
        let Source::Text { subject, may_register, .. } = source else { return Ok(()) };
        self.limits.check_sent(codec)?;

        if *may_register && self.limits.depends_on_latest() && schemas.has_subject(subject).await? {
            let latest =
                schemas.for_reading(SchemaId::Number(schemas.latest(subject).await?), subject).await?;
            self.limits.check_inherited(&latest)?;
        }
        Ok(())
    }

    /// The schema that is given by its id or its text.
    async fn supplied(&self, schemas: &Schemas) -> Result<Option<(Source, Arc<Codec>)>, String> {
        if let Some(id) = self.get("schema.id") {
            let id = id.trim().parse().map_err(|_| format!("the id {id} is not a number"))?;
            let subject = self.topic_subject();
            let codec = schemas.for_writing(id, &subject).await?;
            return Ok(Some((Source::Id { id, subject }, codec)));
        }
        let Some(text) = self.text()? else { return Ok(None) };

        let codec = schemas.parse(text.clone()).await?;
        let source = Source::Text {
            subject: self.subject(schemas, Some(&codec)).await?,
            text,
            may_register: self.may_register(),
            normalize: self.flag("normalize.schemas") == Some(true),
        };
        Ok(Some((source, codec)))
    }

    /// As in Confluent's serializers, registering a supplied schema takes precedence.
    fn replacement(&self, has_schema: bool) -> Result<Option<Replacement>, String> {
        let latest = (self.flag("use.latest.version") == Some(true)).then_some(Replacement::Latest);
        let named = schema_properties::named_schema(self.properties)?.map(Replacement::Named);
        let registers = has_schema && self.may_register();
        if !registers && named.is_none() {
            self.limits.check(When::Selection)?;
        }

        let wanted = named.or(latest);
        if let Some(wanted) = wanted.filter(|_| registers) {
            schema_properties::warn(format!(
                "{} has no effect without auto.register=false",
                wanted.property()
            ));
            return Ok(None);
        }
        Ok(wanted)
    }

    async fn replace(
        &self,
        schemas: &Schemas,
        replacement: Replacement,
        supplied: Option<&Codec>,
    ) -> Result<(Source, Arc<Codec>), String> {
        let subject = match replacement {
            Replacement::Named(SchemaId::Number(_)) => self.topic_subject(),
            _ => self.subject(schemas, supplied).await?,
        };
        let id = match replacement {
            Replacement::Named(SchemaId::Number(id)) => id,
            Replacement::Named(SchemaId::Guid(guid)) => schemas.id_of_guid(&subject, guid).await?,
            Replacement::Latest => schemas.latest(&subject).await?,
        };
        let codec = schemas.for_writing(id, &subject).await?;

        if let Some(Err(why)) = supplied.map(|supplied| codec.can_read(supplied)) {
            let is_latest = matches!(replacement, Replacement::Latest);
            let check = if is_latest { "latest.compatibility.strict" } else { "id.compatibility.strict" };
            let message = format!(
                "Schema {id} is not backward compatible with the supplied one: {why}. {check}=false turns this check off"
            );
            if self.flag(check) != Some(false) {
                return Err(message);
            }
        }
        Ok((Source::Id { id, subject }, codec))
    }

    fn text(&self) -> Result<Option<SchemaText>, String> {
        let schema = match (self.get("schema"), self.get("schema.file")) {
            (Some(text), _) => text.to_owned(),
            (None, Some(path)) => text::read(path).map_err(|error| format!("{path}: {error}"))?,
            (None, None) => return Ok(None),
        };
        let text = SchemaText::new(self.format, schema, self.get("refs").unwrap_or("[]"));
        text.map(Some).map_err(|why| format!("{}.refs: {why}", self.part))
    }

    /// The subject that selects the context of an id. The strategy may need the schema to name the real one.
    fn topic_subject(&self) -> String {
        format!("{}-{}", self.topic, self.part)
    }

    async fn subject(&self, schemas: &Schemas, codec: Option<&Codec>) -> Result<String, String> {
        let record_name = codec.and_then(|codec| codec.record_name(&self.options()));
        let strategy = SubjectStrategy::new(self.properties, self.part, self.limits.clone());
        strategy.subject(schemas, self.topic, record_name).await
    }
}
