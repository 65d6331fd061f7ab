//! How a record is printed: the properties and the output of Apache Kafka's `DefaultMessageFormatter`.

use std::ops::RangeInclusive;

use client::Received;
use registry::Format;
use serde_json::Value;
use uuid::Uuid;

use super::schemas::SchemaFormat;
use crate::connect::Properties;
use crate::java::exception::{Exception, Thrown};
use crate::java::numbers::{double, float};
use crate::record_decoder::Decoder;

/// The class of Confluent's formatter for a format. Here, each of them prints records of all three formats.
pub(crate) fn class_for(format: Format) -> &'static str {
    match format {
        Format::Avro => "AvroMessageFormatter",
        Format::Json => "JsonSchemaMessageFormatter",
        Format::Protobuf => "ProtobufMessageFormatter",
    }
}

/// The formatter, by the name of its class in Apache Kafka.
pub(crate) enum Formatter {
    /// Prints the parts that the properties name.
    Default(Parts),
    /// The same, with JSON for keys and values that have a schema.
    WithSchemas(Parts, Box<SchemaFormat>),
    /// Prints the records of an internal topic that have these types.
    Internal(Decoder, RangeInclusive<i16>),
    /// Prints committed offsets as Apache Kafka 2 and 3 did.
    OldOffsets,
    /// Prints nothing.
    Nothing,
}

/// What is printed of a record, and between its parts.
#[derive(Debug)]
pub(crate) struct Parts {
    columns: Vec<Column>,
    key_separator: String,
    line_separator: String,
    headers_separator: String,
    null: String,
    /// Kafka's formatter passes the text for null to the deserializer, and Confluent's prints it.
    deserializes_null: bool,
    key: Deserializer,
    value: Deserializer,
    headers: Deserializer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Column {
    Timestamp,
    Partition,
    Offset,
    Delivery,
    Epoch,
    Headers,
    Key,
    Value,
}

/// The columns in the order in which they are printed, with their properties.
const COLUMNS: [(Column, &str); 8] = [
    (Column::Timestamp, "print.timestamp"),
    (Column::Partition, "print.partition"),
    (Column::Offset, "print.offset"),
    (Column::Delivery, "print.delivery"),
    (Column::Epoch, "print.epoch"),
    (Column::Headers, "print.headers"),
    (Column::Key, "print.key"),
    (Column::Value, "print.value"),
];

impl Formatter {
    /// Finds the formatter with the name of this class.
    pub(crate) fn new(class: &str, properties: &Properties) -> Thrown<Self> {
        match class.rsplit('.').next().unwrap_or_default() {
            "DefaultMessageFormatter" | "LoggingMessageFormatter" => {
                Ok(Formatter::Default(Parts::new(properties)?))
            }
            "AvroMessageFormatter" => Self::with_schemas(Format::Avro, properties),
            "JsonSchemaMessageFormatter" => Self::with_schemas(Format::Json, properties),
            "ProtobufMessageFormatter" => Self::with_schemas(Format::Protobuf, properties),
            "NoOpMessageFormatter" => Ok(Formatter::Nothing),
            "OffsetsMessageFormatter" => Ok(Formatter::Internal(Decoder::Offsets, 0..=1)),
            "GroupMetadataManager$OffsetsMessageFormatter" => Ok(Formatter::OldOffsets),
            "GroupMetadataMessageFormatter" => Ok(Formatter::Internal(Decoder::Offsets, 2..=2)),
            "ShareGroupMessageFormatter" => Ok(Formatter::Internal(Decoder::Offsets, 10..=15)),
            "ShareGroupStateMessageFormatter" => Ok(Formatter::Internal(Decoder::ShareState, 0..=1)),
            "TransactionLogMessageFormatter" => Ok(Formatter::Internal(Decoder::Transactions, 0..=0)),
            // The message is the name of the class, as in Java.
            _ => Err(Exception::new("java.lang.ClassNotFoundException", class)),
        }
    }

    fn with_schemas(format: Format, properties: &Properties) -> Thrown<Self> {
        let mut plain = properties.clone();
        plain.retain(|key, class| key != "value.deserializer" && !class.starts_with("io.confluent."));
        let parts = Parts { deserializes_null: false, ..Parts::new(&plain)? };

        let with_key = parts.columns.contains(&Column::Key) && !plain.contains_key("key.deserializer");
        let decodes = [with_key, parts.columns.contains(&Column::Value)];
        Ok(Formatter::WithSchemas(parts, Box::new(SchemaFormat::new(format, properties, decodes)?)))
    }

    /// Appends a record to the output. A share group counts how often it was delivered.
    pub(crate) async fn write(
        &self,
        record: &Received,
        delivery_count: Option<i16>,
        output: &mut Vec<u8>,
    ) -> Thrown<()> {
        match self {
            Formatter::Default(parts) => parts.write(record, delivery_count, output),
            Formatter::WithSchemas(parts, schemas) => {
                parts.write(&schemas.decode(record).await?, delivery_count, output)
            }
            Formatter::Internal(decoder, types) => {
                let message = record
                    .key
                    .as_deref()
                    .and_then(|key| decoder.message(types, key, record.value.as_deref()));
                // As in Apache Kafka, nothing separates two records.
                output.extend(message.unwrap_or_default().into_bytes());
                Ok(())
            }
            Formatter::OldOffsets => {
                output.extend(old_offset_line(record).unwrap_or_default().into_bytes());
                Ok(())
            }
            Formatter::Nothing => Ok(()),
        }
    }
}

/// `[group,topic,partition]::OffsetAndMetadata(…)`. `None`: the record is no offset.
fn old_offset_line(record: &Received) -> Option<String> {
    let json = Decoder::Offsets.message(&(0..=1), record.key.as_deref()?, record.value.as_deref())?;
    let json: Value = serde_json::from_str(&json).ok()?;
    let key = &json["key"]["data"];
    let value = &json["value"]["data"];
    let key = format!("[{},{},{}]", key["group"].as_str()?, key["topic"].as_str()?, key["partition"]);
    if value.is_null() {
        return Some(format!("{key}::NULL\n"));
    }
    let set = |field: &str| value[field].as_i64().filter(|number| *number >= 0);
    Some(format!(
        "{key}::OffsetAndMetadata(offset={}, leaderEpoch={}, metadata={}, commitTimestamp={}, expireTimestamp={})\n",
        value["offset"],
        set("leaderEpoch").map_or_else(|| "Optional.empty".to_owned(), |epoch| format!("Optional[{epoch}]")),
        value["metadata"].as_str()?,
        value["commitTimestamp"],
        set("expireTimestamp").map_or_else(|| "None".to_owned(), |time| format!("Some({time})")),
    ))
}

impl Parts {
    fn new(properties: &Properties) -> Thrown<Self> {
        let is_set = |key: &str, default: bool| {
            properties.get(key).map_or(default, |value| value.trim().eq_ignore_ascii_case("true"))
        };
        let text =
            |key: &str, default: &str| properties.get(key).cloned().unwrap_or_else(|| default.to_owned());
        let columns = COLUMNS.iter().filter(|(column, key)| is_set(key, *column == Column::Value));
        let decoder =
            |key: &str| properties.get(key).map_or(Ok(Deserializer::Bytes), |class| Deserializer::new(class));
        Ok(Self {
            columns: columns.map(|(column, _)| *column).collect(),
            key_separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null: text("null.literal", "null"),
            deserializes_null: true,
            key: decoder("key.deserializer")?,
            value: decoder("value.deserializer")?,
            headers: decoder("headers.deserializer")?,
        })
    }

    fn write(&self, record: &Received, delivery_count: Option<i16>, output: &mut Vec<u8>) -> Thrown<()> {
        let or_absent =
            |count: Option<i16>| count.map_or_else(|| "NOT_PRESENT".to_owned(), |count| count.to_string());

        for (at, column) in self.columns.iter().enumerate() {
            if at > 0 {
                output.extend(self.key_separator.as_bytes());
            }

            match column {
                Column::Timestamp => {
                    let kind = if record.is_append_time { "LogAppendTime" } else { "CreateTime" };
                    let time = if record.timestamp < 0 {
                        "NO_TIMESTAMP".to_owned()
                    } else {
                        format!("{kind}:{}", record.timestamp)
                    };
                    output.extend(time.into_bytes());
                }
                Column::Partition => output.extend(format!("Partition:{}", record.partition).into_bytes()),
                Column::Offset => output.extend(format!("Offset:{}", record.offset).into_bytes()),
                Column::Delivery => {
                    output.extend(format!("Delivery:{}", or_absent(delivery_count)).into_bytes());
                }
                // Apache Kafka's tool does not know it either.
                Column::Epoch => output.extend(b"Epoch:NOT_PRESENT"),
                Column::Headers => self.write_headers(record, output)?,
                Column::Key => self.write_part(self.key, record.key.as_deref(), output)?,
                Column::Value => self.write_part(self.value, record.value.as_deref(), output)?,
            }
        }

        if !self.columns.is_empty() {
            output.extend(self.line_separator.as_bytes());
        }
        Ok(())
    }

    fn write_part(
        &self,
        deserializer: Deserializer,
        bytes: Option<&[u8]>,
        output: &mut Vec<u8>,
    ) -> Thrown<()> {
        let deserializer =
            if bytes.is_some() || self.deserializes_null { deserializer } else { Deserializer::Bytes };
        deserializer.write(bytes.unwrap_or(self.null.as_bytes()), output)
    }

    fn write_headers(&self, record: &Received, output: &mut Vec<u8>) -> Thrown<()> {
        let mut is_first = true;
        for header in record.headers() {
            if !is_first {
                output.extend(self.headers_separator.as_bytes());
            }
            is_first = false;
            output.extend(header.key);
            output.push(b':');
            self.write_part(self.headers, header.value, output)?;
        }
        if is_first {
            output.extend(b"NO_HEADERS");
        }
        Ok(())
    }
}

/// How bytes become a text, by the name of the deserializer in Apache Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deserializer {
    /// As they are, which is also how a string looks.
    Bytes,
    /// What is not printable becomes `\xNN`.
    Escaped,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Boolean,
    Uuid,
}

impl Deserializer {
    fn new(class: &str) -> Thrown<Self> {
        match class.strip_prefix("org.apache.kafka.common.serialization.").unwrap_or(class) {
            "StringDeserializer" => Ok(Deserializer::Bytes),
            "BytesDeserializer" => Ok(Deserializer::Escaped),
            "ShortDeserializer" => Ok(Deserializer::Short),
            "IntegerDeserializer" => Ok(Deserializer::Integer),
            "LongDeserializer" => Ok(Deserializer::Long),
            "FloatDeserializer" => Ok(Deserializer::Float),
            "DoubleDeserializer" => Ok(Deserializer::Double),
            "BooleanDeserializer" => Ok(Deserializer::Boolean),
            "UUIDDeserializer" => Ok(Deserializer::Uuid),
            _ => Err(Exception::new("java.lang.ClassNotFoundException", class)),
        }
    }

    fn write(self, bytes: &[u8], output: &mut Vec<u8>) -> Thrown<()> {
        let text = match self {
            Deserializer::Bytes => {
                output.extend(bytes);
                return Ok(());
            }
            Deserializer::Escaped => {
                let escape = |&byte: &u8| match byte {
                    b' '..=b'~' if byte != b'\\' => char::from(byte).to_string(),
                    _ => format!("\\x{byte:02X}"),
                };
                Some(bytes.iter().map(escape).collect())
            }
            Deserializer::Short => bytes.try_into().ok().map(|bytes| i16::from_be_bytes(bytes).to_string()),
            Deserializer::Integer => bytes.try_into().ok().map(|bytes| i32::from_be_bytes(bytes).to_string()),
            Deserializer::Long => bytes.try_into().ok().map(|bytes| i64::from_be_bytes(bytes).to_string()),
            Deserializer::Float => bytes.try_into().ok().map(|bytes| float(f32::from_be_bytes(bytes))),
            Deserializer::Double => bytes.try_into().ok().map(|bytes| double(f64::from_be_bytes(bytes))),
            Deserializer::Boolean => matches!(bytes, [0 | 1]).then(|| (bytes == [1]).to_string()),
            Deserializer::Uuid => std::str::from_utf8(bytes)
                .ok()
                .and_then(|text| Uuid::parse_str(text).ok())
                .map(|id| id.to_string()),
        };

        let failed = || {
            let message =
                format!("{} bytes are not a valid value for the {self:?} deserializer", bytes.len());
            Exception::new("org.apache.kafka.common.errors.SerializationException", message)
        };
        output.extend(text.ok_or_else(failed)?.into_bytes());
        Ok(())
    }
}
