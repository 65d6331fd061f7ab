//! A record as one line of JSON.
//!
//! A key or a value has one of these forms, shown here for the value:
//!
//! | Fields | Bytes |
//! |---|---|
//! | none, or `"value":null` | null |
//! | `"value":"text"` | the text, in UTF-8 |
//! | `"valueBase64":"…"` | exactly these |
//! | `"valueBase64":"…","valueSchema":7` | these, with schema id 7 translated for the target's registry |
//! | `"value":{…},"valueSchema":7` | the JSON, encoded with the latest schema of the topic's subject |
//! | `"value":{…}` | the same if the topic has a subject and the line has no `offset`, and otherwise the JSON as text |
//!
//! [`write()`] writes a line. [`JsonRecord`] reads one, and an [`Encoder`] turns it into bytes.

mod encode;
mod partitioning;
mod write;

use client::ErrorCode;
use protocol::batch::RecordData;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

pub(crate) use self::encode::Writer;
pub use self::encode::{Encoder, Invalid, Texts};
pub use self::partitioning::{Partitioner, Partitioning, SAMPLED_OFFSETS, SAMPLED_PARTITIONS};
pub use self::write::{Datum, Place, write};

/// The errors that prove that a leader has not appended a batch. Any other error, even NOT_LEADER_OR_FOLLOWER,
/// can also be returned after the append.
pub const REJECTIONS: [ErrorCode; 7] = [
    ErrorCode::CORRUPT_MESSAGE,
    ErrorCode::INVALID_RECORD,
    ErrorCode::INVALID_TIMESTAMP,
    ErrorCode::MESSAGE_TOO_LARGE,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::RECORD_LIST_TOO_LARGE,
    ErrorCode::TOPIC_AUTHORIZATION_FAILED,
];

/// The names of a record's two parts.
pub(crate) const PARTS: [&str; 2] = ["key", "value"];
/// The headers that can name the schema of each part, instead of its first bytes.
pub const SCHEMA_HEADERS: [&str; 2] = ["__key_schema_id", "__value_schema_id"];

/// A record to produce. Pass the key and the value either as JSON or as base64. An omitted key or value is null.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[schema(as = NewRecord)]
pub struct JsonRecord {
    /// The key, as text or as other JSON. See `value`.
    #[schema(value_type = Option<serde_json::Value>)]
    pub key: Option<Box<RawValue>>,
    /// The key, as base64.
    pub key_base64: Option<String>,
    /// See `valueSchema`.
    pub key_schema: Option<i32>,
    /// See `valueMessage`.
    pub key_message: Option<String>,
    /// The value, as text. Other JSON is encoded with the topic's subject if it has one, and otherwise written as text.
    #[schema(value_type = Option<serde_json::Value>)]
    pub value: Option<Box<RawValue>>,
    /// The value, as base64.
    pub value_base64: Option<String>,
    /// The id of the value's schema where the record was read. With this field, even a string or null in `value` is encoded.
    pub value_schema: Option<i32>,
    /// The Protobuf message to encode the value as. Defaults to the schema's first.
    pub value_message: Option<String>,
    /// The partition. By default, keys are partitioned as in the Java producer, and keyless records are
    /// distributed round-robin.
    pub partition: Option<i32>,
    /// The timestamp in milliseconds since the Unix epoch, or -1 for none. Defaults to the current time.
    pub timestamp: Option<i64>,
    /// The headers, in order.
    #[serde(default)]
    pub headers: Vec<RecordHeader>,
    /// The offset at which the record was read. It does not decide the new offset.
    pub offset: Option<i64>,
    /// The size that the value had where the record was read. It is ignored.
    pub value_bytes: Option<u64>,
    /// Whether the record was truncated when it was read. Such a record is rejected.
    #[serde(default)]
    pub cut: bool,
    /// The state of the transaction in which the record was read. Anything but `committed` is rejected.
    pub transaction: Option<String>,
}

/// A header of a record.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RecordHeader {
    /// The header key.
    pub key: String,
    /// The exact key as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, if it is valid UTF-8.
    pub value: Option<String>,
    /// The value as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

/// The bytes of a record that is about to be written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct Content {
    pub partition: Option<i32>,
    pub timestamp: Option<i64>,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Content {
    /// The headers, as a batch and a producer take them.
    pub fn header_refs(&self) -> Vec<(&[u8], Option<&[u8]>)> {
        self.headers.iter().map(|(key, value)| (&key[..], value.as_deref())).collect()
    }

    /// Calls `f` with the record as a batch takes it.
    pub fn with_data<T>(&self, f: impl FnOnce(&RecordData<'_>) -> T) -> T {
        f(&RecordData {
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: &self.header_refs(),
        })
    }

    /// The most bytes that the record takes in a batch.
    pub fn size(&self) -> usize {
        self.with_data(|data| protocol::batch::record_size(i32::MAX, i64::MAX, data))
    }
}

#[cfg(test)]
mod tests;
