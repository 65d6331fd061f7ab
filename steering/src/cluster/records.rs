//! Writes records into a topic, and shows those that it has.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::route::Route;

/// A record to write. A key or value that is left out is null. Each is given as text or as base64, not as both.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct NewRecord {
    /// The key, as text.
    pub key: Option<String>,
    /// The key, as base64.
    pub key_base64: Option<String>,
    /// The value, as text.
    pub value: Option<String>,
    /// The value, as base64.
    pub value_base64: Option<String>,
    /// Without it, the key decides as in Java's producer. Records without a key go to the partitions in turn.
    pub partition: Option<i32>,
    /// Milliseconds since 1970. Without it, now.
    pub timestamp: Option<i64>,
    /// The headers, in order.
    #[serde(default)]
    pub headers: Vec<RecordHeader>,
}

/// A header of a record.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RecordHeader {
    /// Its name.
    pub key: String,
    /// Its value, if that is text.
    pub value: Option<String>,
    /// Its value, if that is no text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

/// The answer of `POST /v1/topics/{topic}/records`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Produced {
    /// Where each record is, in the order of the request.
    pub records: Vec<RecordPlace>,
}

/// Where a record is.
#[derive(Clone, Copy, Debug, Default, Serialize, ToSchema)]
pub struct RecordPlace {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
}

/// Which records to show. Without `before`, `after`, `offset` and `time`, the newest. At most one of these four is given.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RecordQuery {
    /// The name of the topic.
    pub topic: String,
    /// Only this partition.
    pub partition: Option<i32>,
    /// The most records: 1 to 1,000, and 100 if it is left out.
    pub limit: Option<usize>,
    /// The newest records before this cursor, which is `older` of an answer.
    pub before: Option<String>,
    /// The oldest records after this cursor, which is `newer` of an answer.
    pub after: Option<String>,
    /// The oldest records from this offset on, in each partition.
    pub offset: Option<i64>,
    /// The oldest records from this time on, in milliseconds since 1970.
    pub time: Option<i64>,
    /// Only records with this text in their key, value or headers. Case matters.
    pub search: Option<String>,
    /// Keys, values and headers are cut after so many bytes: at most 1,048,576, and 16,384 if it is left out.
    pub max_bytes: Option<usize>,
}

/// The answer of `GET /v1/topics/{topic}/records`.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordPage {
    /// Oldest first: each partition by offset, and the partitions merged by timestamp.
    pub records: Vec<RecordView>,
    /// The cursor for `before`. Null if nothing is older.
    pub older: Option<String>,
    /// The cursor for `after`. It also serves to ask later for what has come since.
    pub newer: String,
    /// Whether the log goes on after `newer`.
    pub has_newer: bool,
    /// Whether a limit of work or size ended the page before it had `limit` records. The cursor goes on from there.
    pub stopped_early: bool,
    /// The partitions that are missing here, because their leader does not run or their log cannot be read.
    pub unavailable: Vec<i32>,
}

/// A record. Bytes that are UTF-8 come as text, and others as base64. If both fields are null or missing, it is Kafka's null.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordView {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Milliseconds since 1970, or -1.
    pub timestamp: i64,
    /// The key, if it is text.
    pub key: Option<String>,
    /// The key, if it is no text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, if it is text.
    pub value: Option<String>,
    /// The value, if it is no text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The size of the whole value.
    pub value_bytes: usize,
    /// Its headers.
    pub headers: Vec<RecordHeader>,
    /// Whether a part of its key, value or headers is left out.
    pub cut: bool,
    /// What has become of its transaction. Missing if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction: Option<RecordFate>,
}

/// What has become of the transaction of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RecordFate {
    /// It is committed.
    Committed,
    /// It is aborted.
    Aborted,
    /// It has not ended.
    Open,
}

pub(super) fn routes() -> Vec<Route> {
    Vec::new()
}
