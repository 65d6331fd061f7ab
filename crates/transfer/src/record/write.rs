//! Writes a record as one line of JSON.

use std::io::{self, Write};

use base64::engine::general_purpose::STANDARD;
use base64::write::EncoderWriter;
use protocol::batch::HeaderRef;
use registry::{Codec, EncodeOptions, Format, Style};
use serde_json::value::RawValue;

use super::PARTS;

/// Where a record was read.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct Place {
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    /// The state of its transaction, if the reader also sees records that are not committed.
    pub transaction: Option<&'static str>,
}

/// A key or a value.
#[derive(Debug)]
pub enum Datum<'a> {
    /// Bytes without a known schema, or null.
    Plain(Option<&'a [u8]>),
    /// Text that is JSON, shown as such.
    Json(&'a RawValue),
    /// Bytes that name the schema with this id.
    Framed(&'a [u8], i32),
    /// What a schema has made of the bytes.
    Decoded {
        /// The content.
        json: Box<RawValue>,
        /// The schema's id, or 0 if the record names it by its GUID.
        schema: i32,
        /// See [`Codec::other_message`].
        message: Option<String>,
    },
}

impl<'a> Datum<'a> {
    /// Bytes without a schema, for a person or `jq`. An object or an array is not quoted, if its line can hold it unchanged.
    pub fn readable(bytes: Option<&'a [u8]>) -> Self {
        let text = bytes.filter(|bytes| matches!(bytes, [b'{', .., b'}'] | [b'[', .., b']']));
        let json = text.filter(|text| !text.contains(&b'\n') && !text.contains(&b'\r'));
        json.and_then(|json| serde_json::from_slice(json).ok()).map_or(Self::Plain(bytes), Self::Json)
    }

    /// Decodes a payload. Returns `None` if it does not fit the schema, or if an import could not restore it from JSON.
    pub fn decode(codec: &Codec, schema: i32, payload: &[u8]) -> Option<Self> {
        // JSON has line breaks only between its tokens.
        let json = codec.decode(payload, Style::Readable).ok()?.replace(['\r', '\n'], " ");
        let message = codec.other_message(payload);

        // The payload of a JSON schema is its JSON, and base64 would only hide it.
        let options = EncodeOptions { message: message.clone(), ..EncodeOptions::new(Style::Readable) };
        let is_importable = codec.format() == Format::Json || codec.encode(&json, &options).is_ok();
        if !is_importable || codec.has_unknown_fields(payload) {
            return None;
        }
        Some(Self::Decoded { json: RawValue::from_string(json).ok()?, schema, message })
    }
}

/// Writes a record and its line break.
///
/// # Errors
///
/// `out` has failed.
pub fn write<'a>(
    out: &mut impl Write,
    place: Place,
    parts: [Datum<'_>; 2],
    headers: impl Iterator<Item = HeaderRef<'a>>,
) -> io::Result<()> {
    let Place { partition, offset, timestamp, transaction } = place;
    write!(out, r#"{{"partition":{partition},"offset":{offset},"timestamp":{timestamp}"#)?;
    if let Some(state) = transaction {
        write!(out, r#","transaction":"{state}""#)?;
    }

    for (name, datum) in PARTS.into_iter().zip(parts) {
        match datum {
            Datum::Plain(bytes) => write_bytes(out, name, bytes)?,
            Datum::Json(json) => write!(out, r#","{name}":{json}"#)?,
            Datum::Framed(bytes, schema) => {
                write_base64(out, name, bytes)?;
                write!(out, r#","{name}Schema":{schema}"#)?;
            }
            Datum::Decoded { json, schema, message } => {
                write!(out, r#","{name}":{json},"{name}Schema":{schema}"#)?;
                message.map_or(Ok(()), |message| write_text(out, &format!("{name}Message"), &message))?;
            }
        }
    }

    let mut has_headers = false;
    for HeaderRef { key, value } in headers {
        out.write_all(if has_headers { br#",{"key":"# } else { br#","headers":[{"key":"# })?;
        has_headers = true;

        serde_json::to_writer(&mut *out, &String::from_utf8_lossy(key))?;
        if str::from_utf8(key).is_err() {
            write_base64(out, "key", key)?;
        }
        write_bytes(out, "value", value)?;
        out.write_all(b"}")?;
    }
    out.write_all(if has_headers { b"]}\n" } else { b"}\n" })
}

fn write_bytes(out: &mut impl Write, name: &str, bytes: Option<&[u8]>) -> io::Result<()> {
    let Some(bytes) = bytes else { return write!(out, r#","{name}":null"#) };

    // Small numbers are valid UTF-8 by chance, but start with a zero.
    match str::from_utf8(bytes) {
        Ok(text) if !text.starts_with('\0') => write_text(out, name, text),
        _ => write_base64(out, name, bytes),
    }
}

fn write_text(out: &mut impl Write, name: &str, text: &str) -> io::Result<()> {
    write!(out, r#","{name}":"#)?;
    Ok(serde_json::to_writer(out, text)?)
}

fn write_base64(out: &mut impl Write, name: &str, bytes: &[u8]) -> io::Result<()> {
    write!(out, r#","{name}Base64":""#)?;
    let mut encoder = EncoderWriter::new(out, &STANDARD);
    encoder.write_all(bytes)?;
    encoder.finish()?.write_all(b"\"")
}
