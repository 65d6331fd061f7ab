//! Converts between JSON and the keys and values of Confluent's serializers.
//!
//! They start with a zero byte and the schema's id. Alternatively, a header has that prefix, or a one and the
//! schema's GUID.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use uuid::Uuid;

use crate::limits::Budget;
use crate::schema::varint::{read_zigzag, write_zigzag};
use crate::schema::{EncodeOptions, Feature, Format, Parsed, Style};
use crate::state::State;

/// A larger key or value is only decoded for the console. Its parsed form could be a hundred times as large.
const RECORD_BYTES: usize = 256 * 1024;

/// How a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// By its id.
    Number(i32),
    /// By its GUID.
    Guid(Uuid),
}

/// A parsed schema, for converting records.
pub struct Codec {
    parsed: Parsed,
    /// The features of its data contract, which `parsed` does not know.
    contract: Vec<Feature>,
    /// Its memory, as a fraction of that of the largest schema.
    share: f64,
}

/// Parsed schemas, which together are about as large as the largest one.
pub(crate) struct Codecs<K> {
    known: HashMap<K, Result<Arc<Codec>, String>>,
    share: f64,
}

/// Decodes records with the schemas that a registry had at one moment.
pub struct Decoder {
    state: State,
    style: Style,
    codecs: Codecs<SchemaId>,
    /// For parsing all schemas together.
    budget: Budget,
}

/// A key or a value that names a known schema.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decoded {
    /// The schema's id.
    pub id: i32,
    /// `AVRO`, `PROTOBUF` or `JSON`. It is empty if the schema cannot be loaded.
    pub format: &'static str,
    /// The full name of the Protobuf message.
    pub message: Option<String>,
    /// See [`Codec::has_unknown_fields`].
    pub has_unknown_fields: bool,
    /// The content as JSON, or why it cannot be decoded.
    pub json: Result<String, String>,
}

impl Decoded {
    /// The result where there is no registry to ask.
    pub fn without_registry(data: &[u8], header: Option<&[u8]>, why: &str) -> Option<Self> {
        let (id, _) = SchemaId::split(data, header)?;
        Some(Self {
            id: id.number(),
            format: "",
            message: None,
            has_unknown_fields: false,
            json: Err(why.to_owned()),
        })
    }
}

impl SchemaId {
    /// The id, or 0 for a GUID.
    pub(crate) fn number(self) -> i32 {
        if let Self::Number(id) = self { id } else { 0 }
    }

    /// Splits a key or a value into its schema and its payload. `header` is the value of `__key_schema_id` or
    /// `__value_schema_id`, if the record has it.
    pub fn split<'a>(data: &'a [u8], header: Option<&'a [u8]>) -> Option<(Self, Cow<'a, [u8]>)> {
        let (id, rest) = match header.unwrap_or(data).split_first()? {
            (0, rest) => {
                rest.split_first_chunk().map(|(id, rest)| (Self::Number(i32::from_be_bytes(*id)), rest))?
            }
            (1, rest) => {
                rest.split_first_chunk().map(|(guid, rest)| (Self::Guid(Uuid::from_bytes(*guid)), rest))?
            }
            _ => return None,
        };

        // The message indexes of Protobuf are in the header too.
        Some((id, if header.is_some() { [rest, data].concat().into() } else { rest.into() }))
    }

    /// The reverse of [`Self::split`], without a header.
    pub fn join(id: i32, payload: &[u8]) -> Vec<u8> {
        [&[0], &id.to_be_bytes()[..], payload].concat()
    }
}

impl std::fmt::Display for SchemaId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

impl Codec {
    /// `budget` is the one that the schema was parsed with.
    pub(crate) fn new(parsed: Parsed, contract: Vec<Feature>, budget: &Budget) -> Arc<Self> {
        // Each Protobuf schema has its own copy of the built-in files.
        let overhead = if parsed.format() == Format::Protobuf { 0.02 } else { 0.0 };
        Arc::new(Self { parsed, contract, share: overhead + budget.take_share() })
    }

    /// The language of the schema.
    pub fn format(&self) -> Format {
        self.parsed.format()
    }

    /// Whether the schema has a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.contract.contains(&feature) || feature.is_in(&self.parsed)
    }

    /// Returns the JSON for a payload.
    ///
    /// # Errors
    ///
    /// The payload does not fit the schema, or is too large.
    pub fn decode(&self, payload: &[u8], style: Style) -> Result<String, String> {
        if !style.is_console() && payload.len() > RECORD_BYTES {
            return Err(format!("it is larger than {RECORD_BYTES} bytes"));
        }
        self.parsed.decode(payload, style)
    }

    /// Returns the payload for JSON.
    ///
    /// # Errors
    ///
    /// The value does not fit the schema. The message names the field.
    pub fn encode(&self, json: &str, options: &EncodeOptions) -> Result<Vec<u8>, String> {
        self.parsed.encode(json, options)
    }

    /// Whether a Protobuf payload has fields that the schema does not declare, and that its JSON therefore lacks.
    pub fn has_unknown_fields(&self, payload: &[u8]) -> bool {
        matches!(&self.parsed, Parsed::Protobuf(schema) if schema.has_unknown_fields(payload))
    }

    /// Turns a payload into the value of the header that names its schema, and the data that remains.
    pub fn with_header(&self, guid: Uuid, payload: &[u8]) -> (Vec<u8>, Vec<u8>) {
        self.with_id_in_header(SchemaId::Guid(guid), payload)
    }

    /// Like [`Self::with_header`], for either kind of id.
    pub fn with_id_in_header(&self, id: SchemaId, payload: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let mut data = payload;
        if self.format() == Format::Protobuf {
            let count = read_zigzag(&mut data).unwrap_or(0);
            let _ = (0..count).try_for_each(|_| read_zigzag(&mut data).map(drop));
        }

        let indexes = &payload[..payload.len() - data.len()];
        let header = match id {
            SchemaId::Number(id) => SchemaId::join(id, indexes),
            SchemaId::Guid(guid) => [&[1], &guid.as_bytes()[..], indexes].concat(),
        };
        (header, data.to_vec())
    }

    /// The payload for data that names neither its schema nor its Protobuf message.
    pub fn with_indexes(&self, indexes: &[u32], data: &[u8]) -> Vec<u8> {
        let mut payload = Vec::new();
        if self.format() == Format::Protobuf {
            write_zigzag(&mut payload, indexes.len() as i64);
            indexes.iter().for_each(|index| write_zigzag(&mut payload, (*index).into()));
        }
        payload.extend(data);
        payload
    }

    /// Checks that this schema is backward compatible with `writer`.
    ///
    /// # Errors
    ///
    /// It is not. The message names the field.
    pub fn can_read(&self, writer: &Self) -> Result<(), String> {
        self.parsed.can_read(&writer.parsed, &Budget::new()).map_err(|mismatch| mismatch.to_string())
    }

    /// A value in [`Style::Readable`] that a user can edit.
    pub fn example(&self) -> String {
        self.parsed.example()
    }

    /// Like [`Self::example`], for one of [`Self::messages`].
    pub fn example_of(&self, message: &str) -> Option<String> {
        let Parsed::Protobuf(schema) = &self.parsed else { return None };
        Some(schema.example_of(message)?.compact(str::to_owned))
    }

    /// The full names of the messages of a Protobuf schema, each before those that are nested in it.
    pub fn messages(&self) -> Vec<String> {
        let Parsed::Protobuf(schema) = &self.parsed else { return Vec::new() };
        schema.message_names()
    }

    /// The full name of the Protobuf message of a payload.
    pub fn message_of(&self, mut payload: &[u8]) -> Option<String> {
        let Parsed::Protobuf(schema) = &self.parsed else { return None };
        Some(schema.take_message(&mut payload).ok()?.full_name().to_owned())
    }

    /// The Protobuf message of a payload, unless it is the first one of its file, which [`Self::encode`] assumes.
    pub fn other_message(&self, mut payload: &[u8]) -> Option<String> {
        let Parsed::Protobuf(schema) = &self.parsed else { return None };
        let message = schema.take_message(&mut payload).ok()?;
        let is_first =
            schema.message(&EncodeOptions::new(Style::Readable)).is_ok_and(|first| first == message);
        (!is_first).then(|| message.full_name().to_owned())
    }

    /// The name that a subject name strategy uses.
    pub fn record_name(&self, options: &EncodeOptions) -> Option<String> {
        self.parsed.record_name(options)
    }
}

impl<K> Default for Codecs<K> {
    fn default() -> Self {
        Self { known: HashMap::new(), share: 0.0 }
    }
}

impl<K: Eq + Hash> Codecs<K> {
    /// The share of an entry itself, so that there are at most a thousand.
    const ENTRY_SHARE: f64 = 0.001;

    pub(crate) fn get(&self, id: &K) -> Option<Result<Arc<Codec>, String>> {
        self.known.get(id).cloned()
    }

    pub(crate) fn keep(&mut self, id: K, codec: Result<Arc<Codec>, String>) -> Result<Arc<Codec>, String> {
        let share = Self::ENTRY_SHARE + codec.as_ref().map_or(0.0, |codec| codec.share);
        // A key and a value always fit.
        if self.share + share > 1.0 && self.known.len() > 1 {
            *self = Self::default();
        }

        self.share += share;
        self.known.insert(id, codec.clone());
        codec
    }
}

impl Decoder {
    pub(crate) fn new(state: State, style: Style) -> Self {
        Self { state, style, codecs: Codecs::default(), budget: Budget::new() }
    }

    /// Decodes a key or a value. See [`SchemaId::split`] for `header`.
    pub fn decode(&mut self, data: &[u8], header: Option<&[u8]>) -> Option<Decoded> {
        let (id, payload) = SchemaId::split(data, header)?;
        let schema = match id {
            SchemaId::Number(id) => self.state.schema(id)?,
            SchemaId::Guid(guid) => self.state.with_guid(guid).next()?,
        };

        let codec = self.codecs.get(&id).unwrap_or_else(|| {
            let parsed = self.state.parse(&schema.content, &self.budget);
            self.codecs.keep(id, parsed.map(|parsed| Codec::new(parsed, Vec::new(), &self.budget)))
        });
        let message = codec.as_ref().ok().and_then(|codec| codec.message_of(&payload));
        let has_unknown_fields = codec.as_ref().is_ok_and(|codec| codec.has_unknown_fields(&payload));
        let json = codec.and_then(|codec| codec.decode(&payload, self.style));
        Some(Decoded {
            id: schema.id,
            format: schema.content.format.name(),
            message,
            has_unknown_fields,
            json,
        })
    }
}
