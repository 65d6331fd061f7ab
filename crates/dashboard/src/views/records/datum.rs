//! Turns the bytes of a key, a value or a header into the text that the dashboard shows.
//!
//! Invariant: the scripts show only text that comes from here, and a search compares the same text.

use std::borrow::Cow;
use std::fmt::Write;

use registry::{Decoded, SchemaId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::json_text;

/// The most bytes of a key or value that can be shown.
pub(super) const SHOWN_BYTES_MAX: usize = 1024 * 1024;
/// The most bytes of indented JSON.
const EXPANDED_BYTES_MAX: usize = 4 * SHOWN_BYTES_MAX;
/// The bytes in each line of a hex dump.
const HEX_WIDTH: usize = 16;

/// How the user wants bytes to be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Decoder {
    /// The first that fits of: the registry, JSON, text, an integer of 4 or 8 bytes, hex.
    #[default]
    Auto,
    Text,
    Json,
    /// Big-endian and signed, with 2, 4 or 8 bytes, like Kafka's serializers.
    Integer,
    /// Big-endian, with 4 or 8 bytes.
    Float,
    /// 16 bytes, or the text that Kafka's `UUIDSerializer` writes.
    Uuid,
    Registry,
    Hex,
}

/// What bytes were read as.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Form {
    Text,
    Json,
    Int16,
    Int32,
    Int64,
    Float,
    Double,
    Uuid,
    Hex,
}

impl Form {
    /// The word that stands before the text, unless the text speaks for itself.
    pub(super) fn label(self) -> Option<&'static str> {
        Some(match self {
            Self::Text | Self::Json | Self::Uuid => return None,
            Self::Int16 => "int16",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Float => "float",
            Self::Double => "double",
            Self::Hex => "hex",
        })
    }
}

/// Decoded bytes.
pub(super) struct Datum<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) form: Form,
    /// The content in one line, if its form allows that.
    pub(super) text: Cow<'a, str>,
    /// The id and the format of the schema that the bytes name, if it was found.
    pub(super) schema: Option<(i32, &'static str)>,
    /// The Protobuf message that they name.
    pub(super) message: Option<String>,
    /// The schema's id, if a header has it instead of the bytes.
    pub(super) in_header: Option<SchemaId>,
    /// Whether the bytes have Protobuf fields that the text lacks.
    pub(super) has_unknown_fields: bool,
    /// Why the bytes are not shown in the form that they should have.
    pub(super) error: Option<String>,
}

/// The Schema Registry, as seen by the keys or the values of one topic.
pub(super) trait Registry {
    /// Whether the topic has a subject for them, under the default name.
    fn has_subject(&self) -> Result<bool, String>;

    /// Returns `None` if the registry does not have the schema.
    fn decode(&self, bytes: &[u8], header: Option<&[u8]>) -> Option<Decoded>;
}

impl<'a> Datum<'a> {
    /// `header` is the one that may name the schema.
    pub(super) fn decode(
        bytes: &'a [u8],
        header: Option<&[u8]>,
        decoder: Decoder,
        registry: &impl Registry,
    ) -> Self {
        let (read, expected) = match decoder {
            Decoder::Auto | Decoder::Registry => {
                return Self::from_registry(bytes, header, decoder, registry);
            }
            Decoder::Hex => return Self::new(bytes, hex(bytes)),
            Decoder::Text => (text(bytes), "valid UTF-8"),
            Decoder::Json => (json(bytes), "JSON"),
            Decoder::Integer => (integer(bytes), "an integer of 2, 4 or 8 bytes"),
            Decoder::Float => (float(bytes), "a floating-point number of 4 or 8 bytes"),
            Decoder::Uuid => (uuid(bytes), "a UUID"),
        };
        read.map_or_else(
            || Self::failed(bytes, format!("it is not {expected}")),
            |read| Self::new(bytes, read),
        )
    }

    /// Decodes bytes that have no schema.
    pub(super) fn plain(bytes: &'a [u8]) -> Self {
        // Avro and Protobuf are often valid UTF-8, but have control characters.
        let is_readable =
            |text: &str| !text.chars().any(|c| c.is_control() && !matches!(c, '\t' | '\n' | '\r'));
        let may_be_json = matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'[' | b'"'));
        let as_json = || may_be_json.then(|| json(bytes)).flatten();
        let as_text = || text(bytes).filter(|(_, text)| is_readable(text));
        let read =
            as_json().or_else(as_text).or_else(|| integer(bytes).filter(|(form, _)| *form != Form::Int16));
        Self::new(bytes, read.unwrap_or_else(|| hex(bytes)))
    }

    fn new(bytes: &'a [u8], (form, text): Read<'a>) -> Self {
        Self {
            bytes,
            form,
            text,
            schema: None,
            message: None,
            in_header: None,
            has_unknown_fields: false,
            error: None,
        }
    }

    fn failed(bytes: &'a [u8], why: String) -> Self {
        Self { error: Some(why), ..Self::plain(bytes) }
    }

    fn from_registry(
        bytes: &'a [u8],
        header: Option<&[u8]>,
        decoder: Decoder,
        registry: &impl Registry,
    ) -> Self {
        let id = SchemaId::split(bytes, header).map(|(id, _)| id);
        let Some(id) = id.filter(|id| !matches!(id, SchemaId::Number(..=0))) else {
            return match decoder {
                Decoder::Auto => Self::plain(bytes),
                _ => Self::failed(bytes, "it has no schema id".to_owned()),
            };
        };

        // A long of Kafka's `LongSerializer` looks like a schema id and three bytes, and may even fit that
        // schema. Only the topic's subjects tell them apart.
        if decoder == Decoder::Auto && header.is_none() && bytes.len() == size_of::<i64>() {
            match registry.has_subject() {
                Ok(true) => {}
                Ok(false) => return Self::plain(bytes),
                Err(why) => return Self::failed(bytes, format!("it may have schema {id}: {why}")),
            }
        }

        let in_header = header.map(|_| id);
        match registry.decode(bytes, header) {
            Some(Decoded { id, format, message, has_unknown_fields, json: Ok(json), .. }) => {
                let text = json_text::compact(&json).into_owned().into();
                Self {
                    schema: Some((id, format)),
                    message,
                    in_header,
                    has_unknown_fields,
                    ..Self::new(bytes, (Form::Json, text))
                }
            }
            Some(Decoded { format: "", json: Err(why), .. }) => {
                Self::failed(bytes, format!("schema {id} cannot be loaded: {why}"))
            }
            Some(Decoded { id, format, json: Err(why), .. }) => Self {
                schema: Some((id, format)),
                in_header,
                ..Self::failed(bytes, format!("it does not fit its schema: {why}"))
            },
            None => Self::failed(bytes, format!("schema {id} is not in the registry")),
        }
    }

    /// The content in several lines, for an opened record. `None` if that is the same as `text`. It ends
    /// soon after `max_bytes` of the content.
    pub(super) fn expanded(&self, max_bytes: usize) -> Option<String> {
        match self.form {
            Form::Json if self.text.starts_with(['{', '[']) => {
                let json = &self.text[..self.text.floor_char_boundary(max_bytes)];
                json_text::indented(json, EXPANDED_BYTES_MAX)
            }
            Form::Hex => {
                Some(hex_dump(&self.bytes[..self.bytes.len().min(max_bytes.next_multiple_of(HEX_WIDTH))]))
            }
            _ => None,
        }
    }
}

type Read<'a> = (Form, Cow<'a, str>);

fn text(bytes: &[u8]) -> Option<Read<'_>> {
    Some((Form::Text, str::from_utf8(bytes).ok()?.into()))
}

fn json(bytes: &[u8]) -> Option<Read<'_>> {
    let text = str::from_utf8(bytes).ok()?;
    serde_json::from_str::<serde::de::IgnoredAny>(text).ok()?;
    Some((Form::Json, json_text::compact(text)))
}

fn integer(bytes: &[u8]) -> Option<Read<'static>> {
    let (form, number) = match *bytes {
        [a, b] => (Form::Int16, i16::from_be_bytes([a, b]).into()),
        [a, b, c, d] => (Form::Int32, i32::from_be_bytes([a, b, c, d]).into()),
        _ => (Form::Int64, i64::from_be_bytes(bytes.try_into().ok()?)),
    };
    Some((form, number.to_string().into()))
}

fn float(bytes: &[u8]) -> Option<Read<'static>> {
    Some(match *bytes {
        [a, b, c, d] => (Form::Float, format!("{:?}", f32::from_be_bytes([a, b, c, d])).into()),
        _ => (Form::Double, format!("{:?}", f64::from_be_bytes(bytes.try_into().ok()?)).into()),
    })
}

fn uuid(bytes: &[u8]) -> Option<Read<'static>> {
    let uuid = Uuid::from_slice(bytes).or_else(|_| Uuid::try_parse_ascii(bytes)).ok()?;
    Some((Form::Uuid, uuid.to_string().into()))
}

fn hex(bytes: &[u8]) -> Read<'static> {
    let mut text = String::new();
    write_hex(&mut text, &bytes[..bytes.len().min(SHOWN_BYTES_MAX)]);
    (Form::Hex, text.into())
}

fn write_hex(text: &mut String, bytes: &[u8]) {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    for (at, byte) in bytes.iter().enumerate() {
        text.extend((at > 0).then_some(' '));
        text.extend([digit(byte >> 4), digit(byte & 15)]);
    }
}

/// Returns lines of hex digits, each followed by its printable characters.
fn hex_dump(bytes: &[u8]) -> String {
    let mut dump = String::new();
    for line in bytes.chunks(HEX_WIDTH) {
        dump.extend((!dump.is_empty()).then_some('\n'));
        write_hex(&mut dump, line);
        let _ = write!(dump, "{:1$}", "", 2 + 3 * (HEX_WIDTH - line.len()));
        dump.extend(line.iter().map(|byte| if (32..127).contains(byte) { char::from(*byte) } else { '·' }));
    }
    dump
}

/// A registry without schemas, for a topic that has no subject.
#[cfg(test)]
pub(super) struct EmptyRegistry;

#[cfg(test)]
impl Registry for EmptyRegistry {
    fn has_subject(&self) -> Result<bool, String> {
        Ok(false)
    }

    fn decode(&self, _: &[u8], _: Option<&[u8]>) -> Option<Decoded> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8], decoder: Decoder) -> (Form, String, Option<String>) {
        let datum = Datum::decode(bytes, None, decoder, &EmptyRegistry);
        (datum.form, datum.text.into_owned(), datum.error)
    }

    #[test]
    fn each_decoder_reads_what_kafkas_serializer_writes() {
        let id = "123e4567-e89b-12d3-a456-426614174000";
        for (bytes, decoder, form, text) in [
            (&4711_i64.to_be_bytes()[..], Decoder::Auto, Form::Int64, "4711"),
            (&(-7_i32).to_be_bytes(), Decoder::Auto, Form::Int32, "-7"),
            (b"AB", Decoder::Integer, Form::Int16, "16706"),
            (&1.5_f32.to_be_bytes(), Decoder::Float, Form::Float, "1.5"),
            (&(-0.1_f64).to_be_bytes(), Decoder::Float, Form::Double, "-0.1"),
            (id.as_bytes(), Decoder::Uuid, Form::Uuid, id),
            (Uuid::parse_str(id).unwrap().as_bytes(), Decoder::Uuid, Form::Uuid, id),
            (br#"{"city": "M\u00fcnchen"}"#, Decoder::Auto, Form::Json, r#"{"city":"München"}"#),
            (br#"{"a": 1}"#, Decoder::Text, Form::Text, r#"{"a": 1}"#),
            (b"[\"\x7f\"]", Decoder::Auto, Form::Json, "[\"\x7f\"]"),
            (b"{broken", Decoder::Auto, Form::Text, "{broken"),
            (b"hi", Decoder::Hex, Form::Hex, "68 69"),
        ] {
            assert_eq!(read(bytes, decoder), (form, text.to_owned(), None));
        }
    }

    #[test]
    fn bytes_that_do_not_fit_the_decoder_are_shown_with_the_reason() {
        for decoder in [Decoder::Json, Decoder::Integer, Decoder::Float, Decoder::Uuid, Decoder::Registry] {
            let (form, text, error) = read(b"plain", decoder);
            assert_eq!((form, &*text, error.is_some()), (Form::Text, "plain", true), "{decoder:?}");
        }
    }

    #[test]
    fn unknown_schema_id_is_an_error_unless_the_bytes_can_be_a_long() {
        assert_eq!(
            read(&4_000_000_000_i64.to_be_bytes(), Decoder::Auto),
            (Form::Int64, "4000000000".into(), None)
        );
        let (_, _, error) = read(b"\0\0\0\0\x07payload", Decoder::Auto);
        assert_eq!(error.as_deref(), Some("schema 7 is not in the registry"));
    }
}
