//! The properties of Confluent's readers, formatters and serializers, and what the console tools do with each.
//!
//! Invariant: a property that changes the bytes of a record or the output in Confluent's tools takes effect, or
//! the tool fails and names it before it writes or prints that record. Where a property has no effect on the
//! part and the schema at hand, any value is accepted. A property that is not in the table gets a warning.

use registry::{Codec, Feature, Format, SchemaId};

use self::Support::{Honored, NoEffect, Only};
use self::When::{Container, Fallback, Has, Inherits, Schema, Selection, Sends, Subject, Text};
use crate::connect::Properties;
use crate::java::exception::Exception;
use crate::output::screen;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tool {
    Producer,
    Consumer,
}

/// The tools on which a limitation has an effect. `None` stands for all.
struct Scope(Option<Tool>, Option<Format>);

/// The situation in which a property has an effect on a key, a value or the headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum When {
    /// The part is written or read with a schema.
    Schema,
    /// Its schema has a feature.
    Has(Feature),
    /// The text of a schema with a feature is sent to the registry.
    Sends(Feature),
    /// A schema is registered in a subject whose latest version has a feature.
    Inherits(Feature),
    /// A version of the subject may replace the schema.
    Selection,
    /// Its subject is needed.
    Subject,
    /// The registry was asked for an associated subject, and has none.
    Fallback,
    /// It is a JSON object or array.
    Container,
    /// It is a string whose bytes depend on the encoding.
    Text,
}

/// The properties of one part that have an unsupported value.
#[derive(Clone, Default)]
pub(super) struct Limits(Vec<Limit>);

#[derive(Clone)]
struct Limit {
    when: When,
    value: String,
    message: String,
}

enum Support {
    Honored,
    /// It changes neither the bytes nor the output.
    NoEffect,
    /// In the scope and the situation, only these values or classes are accepted. The last field has the
    /// reason.
    Only(Scope, When, &'static [&'static str], &'static str),
}

const ALL: Scope = Scope(None, None);
const PRODUCERS: Scope = Scope(Some(Tool::Producer), None);
const CONSUMERS: Scope = Scope(Some(Tool::Consumer), None);
const AVRO_CONSUMER: Scope = Scope(Some(Tool::Consumer), Some(Format::Avro));
const JSON_PRODUCER: Scope = Scope(Some(Tool::Producer), Some(Format::Json));
const JSON_CONSUMER: Scope = Scope(Some(Tool::Consumer), Some(Format::Json));
const PROTOBUF_PRODUCER: Scope = Scope(Some(Tool::Producer), Some(Format::Protobuf));
const PROTOBUF_CONSUMER: Scope = Scope(Some(Tool::Consumer), Some(Format::Protobuf));

const CONTRACTS: &str = "Data contracts are not available";
const CLASSES: &str = "minikafka loads no Java classes";
const REFERENCES: &str = "References come only from key.refs and value.refs";
const UTF_8: &str = "Text is always UTF-8";

/// The names of a row are separated by spaces. `PART` stands for `key` or `value`, and a final `*` for any
/// text. The first row that matches counts.
const PROPERTIES: &[(&str, Support)] = &[
    // The lines of the input and the output.
    ("parse.key parse.headers key.separator headers.delimiter headers.separator", Honored),
    ("headers.key.separator ignore.error null.marker null.literal line.separator", Honored),
    ("print.timestamp print.partition print.offset print.delivery print.epoch print.headers", Honored),
    ("print.key print.value print.schema.ids schema.id.separator preserve.json.field.name", Honored),
    ("key.serializer key.deserializer headers.deserializer", Honored),
    ("topic value.serializer value.deserializer", NoEffect),
    (
        "key.serializer.serializer.encoding key.serializer.key.serializer.encoding",
        Only(PRODUCERS, Text, &["UTF-8", "UTF8"], UTF_8),
    ),
    (
        "key.deserializer.deserializer.encoding key.deserializer.key.deserializer.encoding",
        Only(CONSUMERS, Text, &["UTF-8", "UTF8"], UTF_8),
    ),
    (
        "headers.deserializer.deserializer.encoding headers.deserializer.value.deserializer.encoding",
        Only(CONSUMERS, Text, &["UTF-8", "UTF8"], UTF_8),
    ),
    // The choice of the schema.
    ("PART.schema PART.schema.file PART.schema.id PART.schema.full.name PART.refs", Honored),
    ("auto.register auto.register.schemas normalize.schemas use.message.indexes", Honored),
    ("use.schema.id use.schema.guid id.compatibility.strict", Honored),
    ("use.latest.version latest.compatibility.strict subject.name.strategy.kafka.cluster.id", Honored),
    (
        "PART.subject.name.strategy",
        Only(
            ALL,
            Subject,
            &["TopicNameStrategy", "RecordNameStrategy", "TopicRecordNameStrategy", "AssociatedNameStrategy"],
            CLASSES,
        ),
    ),
    (
        "subject.name.strategy.fallback.type",
        Only(ALL, Fallback, &["TOPIC", "RECORD", "TOPIC_RECORD", "NONE"], "There is no such type"),
    ),
    ("context.name.strategy", Only(ALL, Schema, &["NullContextNameStrategy"], CLASSES)),
    // Where a record names its schema.
    (
        "PART.schema.id.serializer",
        Only(PRODUCERS, Schema, &["PrefixSchemaIdSerializer", "HeaderSchemaIdSerializer"], CLASSES),
    ),
    (
        "PART.schema.id.deserializer",
        Only(
            CONSUMERS,
            Schema,
            &["DualSchemaIdDeserializer", "PrefixSchemaIdDeserializer", "ConfigSchemaIdDeserializer"],
            CLASSES,
        ),
    ),
    // Data contracts. The producers refuse a schema with a rule set, whatever the properties are.
    ("use.latest.with.metadata", Only(ALL, Selection, &[], CONTRACTS)),
    ("rule.executors rule.actions", Only(CONSUMERS, Has(Feature::RuleSet), &[], CONTRACTS)),
    ("PART.metadata PART.rule.set", Only(PRODUCERS, Schema, &[], CONTRACTS)),
    ("propagate.schema.tags", Only(PRODUCERS, Inherits(Feature::InlineTags), &["false"], CONTRACTS)),
    ("validation.rules.execution", Only(PRODUCERS, Has(Feature::InlineRules), &["DISABLED"], CONTRACTS)),
    ("rule.* validation.rules.* execution.environment json.validate.before.domain.rules", NoEffect),
    // Avro. Bytes after the value are always an error.
    (
        "avro.use.logical.type.converters",
        Only(
            AVRO_CONSUMER,
            Has(Feature::LogicalType),
            &["false"],
            "Logical types are printed as they are stored",
        ),
    ),
    (
        "schema.reflection specific.avro.reader",
        Only(AVRO_CONSUMER, Has(Feature::NamedType), &["false"], CLASSES),
    ),
    ("specific.avro.PART.type avro.reflection.allow.null avro.remove.java.properties", NoEffect),
    ("avro.fail.on.trailing.data", NoEffect),
    // Protobuf.
    (
        "schema.format",
        Only(
            PROTOBUF_PRODUCER,
            Sends(Feature::Extension),
            &["default", "serialized"],
            "The schema is registered as it is",
        ),
    ),
    ("skip.known.types", Only(PROTOBUF_PRODUCER, Sends(Feature::BuiltInImport), &["true"], REFERENCES)),
    (
        "reference.subject.name.strategy",
        Only(
            PROTOBUF_PRODUCER,
            Sends(Feature::ReferencedImport),
            &["DefaultReferenceSubjectNameStrategy"],
            REFERENCES,
        ),
    ),
    ("derive.type", Only(PROTOBUF_CONSUMER, Schema, &["false"], CLASSES)),
    ("specific.protobuf.PART.type", Only(PROTOBUF_CONSUMER, Schema, &["Object"], CLASSES)),
    ("reference.lookup.only", NoEffect),
    // JSON Schema. Most of its properties only concern the conversion of Java objects.
    ("json.fail.invalid.schema", Honored),
    ("json.indent.output", Only(JSON_PRODUCER, Container, &["false"], "JSON is written without whitespace")),
    ("json.PART.type", Only(JSON_CONSUMER, Schema, &["Object", "JsonNode"], CLASSES)),
    ("json.fail.unknown.properties json.write.dates.iso8601 json.oneof.for.nullables", NoEffect),
    ("json.schema.spec.version json.schema.scan.packages json.default.property.inclusion", NoEffect),
    ("json.envelope.detection json.type.allowed.packages type.property", NoEffect),
    // The connection. The registry's client refuses the logins that it does not support.
    ("schema.registry.* basic.auth.* bearer.auth.* ssl.* sasl.*", Honored),
    ("max.retries retries.wait.ms retries.max.wait.ms", Honored),
    ("http.* proxy.* request.header.* retries.* url.randomize use.apache.http.client", NoEffect),
    ("max.schemas.per.subject latest.cache.* missing.* subject.name.strategy.cache.*", NoEffect),
];

impl Limits {
    /// `part` is `key`, `value` or `headers`. A property that names none of them concerns all.
    pub(super) fn new(tool: Tool, format: Format, part: &str, properties: &Properties) -> Self {
        let concerns_part = |name: &str| {
            let named = name.split('.').find(|word| ["key", "value", "headers"].contains(word));
            named.is_none_or(|named| named == part)
        };
        let of_part = properties.iter().filter(|(name, _)| concerns_part(name));
        Self(of_part.filter_map(|(name, value)| limit(tool, format, name, value)).collect())
    }

    /// Refuses the properties that have an effect in one situation.
    pub(super) fn check(&self, when: When) -> Result<(), String> {
        self.refuse(|limit| limit.when == when)
    }

    /// Refuses the properties that have an effect on the records of a schema.
    pub(super) fn check_schema(&self, codec: &Codec) -> Result<(), String> {
        self.refuse(|limit| matches!(limit.when, Has(feature) if codec.has(feature)))
    }

    /// Refuses the properties that change what the registry gets for a schema.
    pub(super) fn check_sent(&self, codec: &Codec) -> Result<(), String> {
        self.refuse(|limit| matches!(limit.when, Sends(feature) if codec.has(feature)))
    }

    /// Whether [`Self::check_inherited`] can fail, and so is worth the requests for the latest version.
    pub(super) fn depends_on_latest(&self) -> bool {
        self.0.iter().any(|limit| matches!(limit.when, Inherits(_)))
    }

    /// Refuses the properties that copy something from the latest version into a new one.
    pub(super) fn check_inherited(&self, latest: &Codec) -> Result<(), String> {
        self.refuse(|limit| matches!(limit.when, Inherits(feature) if latest.has(feature)))
    }

    /// Refuses an encoding in which a string is not the same as in UTF-8.
    pub(super) fn check_text(&self, text: &[u8]) -> Result<(), String> {
        self.refuse(|limit| limit.when == Text && !(text.is_ascii() && extends_ascii(&limit.value)))
    }

    fn refuse(&self, has_effect: impl Fn(&Limit) -> bool) -> Result<(), String> {
        self.0.iter().find(|limit| has_effect(limit)).map_or(Ok(()), |limit| Err(limit.message.clone()))
    }
}

fn extends_ascii(encoding: &str) -> bool {
    let name = encoding.trim().to_ascii_lowercase().replace(['-', '_'], "");
    ["ascii", "usascii", "iso8859", "latin", "windows125", "cp125"]
        .iter()
        .any(|start| name.starts_with(start))
}

pub(super) fn warn_about_unknown(properties: &Properties) {
    let unknown =
        Vec::from_iter(properties.keys().map(String::as_str).filter(|name| support(name).is_none()));
    if !unknown.is_empty() {
        warn(format!("These properties are unknown here, and have no effect: {}", unknown.join(", ")));
    }
}

fn support(name: &str) -> Option<&'static Support> {
    let matches = |pattern: &str| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => ["key", "value"].iter().any(|part| pattern.replace("PART", part) == name),
    };
    PROPERTIES.iter().find(|(patterns, _)| patterns.split(' ').any(matches)).map(|(_, support)| support)
}

/// When and why a tool cannot run with a property. An empty value is the same as none.
fn limit(tool: Tool, format: Format, name: &str, value: &str) -> Option<Limit> {
    let Only(Scope(of_tool, of_format), when, accepted, reason) = support(name)? else { return None };
    let applies = of_tool.is_none_or(|only| only == tool) && of_format.is_none_or(|only| only == format);

    // Only the names of classes, which have both cases, are case-sensitive.
    let given = class_name(value);
    let is_accepted = |known: &&str| {
        let is_class = known.contains(char::is_lowercase) && known.contains(char::is_uppercase);
        if is_class { *known == given } else { known.eq_ignore_ascii_case(given) }
    };
    if !applies || value.trim().is_empty() || accepted.iter().any(is_accepted) {
        return None;
    }

    let message = match accepted {
        [] => format!("{name} is not supported. {reason}"),
        _ => format!("{name}={value} is not supported. {reason}. Use {}", accepted.join(" or ")),
    };
    Some(Limit { when: *when, value: value.to_owned(), message })
}

/// The name of a class without its package.
pub(super) fn class_name(class: &str) -> &str {
    class.trim().rsplit('.').next().unwrap_or_default()
}

pub(super) fn flag(properties: &Properties, name: &str) -> Option<bool> {
    properties.get(name).map(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// The schema that `use.schema.id` or else `use.schema.guid` names. A negative id names none.
pub(super) fn named_schema(properties: &Properties) -> Result<Option<SchemaId>, String> {
    let get = |name: &str| properties.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    if let Some(id) = get("use.schema.id") {
        let id: i32 = id.parse().map_err(|_| format!("use.schema.id={id} is not a number"))?;
        if id >= 0 {
            return Ok(Some(SchemaId::Number(id)));
        }
    }

    let Some(guid) = get("use.schema.guid") else { return Ok(None) };
    let guid = guid.parse().map_err(|_| format!("use.schema.guid={guid} is not a GUID"))?;
    Ok(Some(SchemaId::Guid(guid)))
}

pub(super) fn invalid(message: String) -> Exception {
    Exception::new("org.apache.kafka.common.config.ConfigException", message)
}

pub(super) fn warn(message: String) {
    screen::log("WARN", message, "io.confluent.kafka.serializers.AbstractKafkaSchemaSerDeConfig");
}

#[cfg(test)]
mod tests {
    use super::Tool::{Consumer, Producer};
    use super::*;

    #[test]
    fn value_that_would_change_the_result_is_refused_by_name() {
        for (tool, format, name, value) in [
            (Producer, Format::Avro, "use.latest.with.metadata", "major=2"),
            (Producer, Format::Avro, "key.schema.id.serializer", "com.example.Own"),
            (Producer, Format::Avro, "value.rule.set", "{}"),
            (Producer, Format::Json, "json.indent.output", "TRUE"),
            (Producer, Format::Protobuf, "skip.known.types", "false"),
            (Consumer, Format::Avro, "avro.use.logical.type.converters", "true"),
            (Consumer, Format::Json, "context.name.strategy", "com.example.Own"),
            (Consumer, Format::Json, "rule.executors", "encrypt"),
        ] {
            assert!(
                limit(tool, format, name, value).is_some_and(|limit| limit.message.starts_with(name)),
                "{name}"
            );
        }
    }

    #[test]
    fn default_value_and_property_of_another_tool_are_accepted() {
        for (tool, format, name, value) in [
            (Producer, Format::Json, "json.indent.output", " False"),
            (Producer, Format::Avro, "json.indent.output", "true"),
            (Producer, Format::Avro, "specific.avro.reader", "true"),
            (Producer, Format::Avro, "rule.executors", ""),
            (Consumer, Format::Avro, "value.schema.id.serializer", "com.example.Own"),
            (Consumer, Format::Json, "json.value.type", "java.lang.Object"),
        ] {
            assert!(support(name).is_some());
            assert!(limit(tool, format, name, value).is_none(), "{name}");
        }
        assert!(support("print.schema.id").is_none());
    }
}
