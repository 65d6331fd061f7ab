//! Writes and reads records without a Kafka client.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::{ErrorKind, Result};
use crate::http::escaped;
use crate::views::Position;

/// A record header's key and value. `None` is a null value.
pub type Header = (String, Option<Vec<u8>>);

/// A record to produce. Strings and bytes convert into a record with only a value.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Cluster::produce`"]
pub struct Record {
    fields: Value,
}

impl Record {
    /// A record whose key and value are null.
    pub fn new() -> Self {
        Self { fields: json!({"headers": []}) }
    }

    /// Sets the key. Keys are partitioned as in the Java producer.
    pub fn key(mut self, key: impl AsRef<[u8]>) -> Self {
        self.fields["keyBase64"] = json!(STANDARD.encode(key));
        self
    }

    /// The value.
    pub fn value(mut self, value: impl AsRef<[u8]>) -> Self {
        self.fields["valueBase64"] = json!(STANDARD.encode(value));
        self
    }

    /// Adds a header.
    pub fn header(mut self, key: &str, value: impl AsRef<[u8]>) -> Self {
        if let Some(headers) = self.fields["headers"].as_array_mut() {
            headers.push(json!({"key": key, "valueBase64": STANDARD.encode(value)}));
        }
        self
    }

    setters! {
        /// Sets the partition explicitly instead of deriving it from the key.
        partition: i32 => "partition";
        /// The timestamp in milliseconds since the Unix epoch. Defaults to the current time.
        timestamp: i64 => "timestamp";
    }
}

impl Default for Record {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: AsRef<[u8]>> From<T> for Record {
    fn from(value: T) -> Self {
        Self::new().value(value)
    }
}

/// A record read from a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredRecord {
    /// The partition number.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The timestamp in milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The key, or `None` if it is null.
    pub key: Option<Vec<u8>>,
    /// The value, or `None` if it is null.
    pub value: Option<Vec<u8>>,
    /// The record's headers, in order.
    pub headers: Vec<Header>,
}

impl StoredRecord {
    /// Returns the key as a string, or `None` if it is null or not valid UTF-8.
    pub fn key_text(&self) -> Option<&str> {
        str::from_utf8(self.key.as_ref()?).ok()
    }

    /// Returns the value as a string, or `None` if it is null or not valid UTF-8.
    pub fn value_text(&self) -> Option<&str> {
        str::from_utf8(self.value.as_ref()?).ok()
    }

    fn read(view: &Value) -> Option<Self> {
        let bytes = |of: &Value, text: &str, base64: &str| match of[base64].as_str() {
            Some(encoded) => STANDARD.decode(encoded).ok().map(Some),
            None => Some(of[text].as_str().map(Vec::from)),
        };
        let header = |of: &Value| Some((of["key"].as_str()?.to_owned(), bytes(of, "value", "valueBase64")?));
        Some(Self {
            partition: view["partition"].as_i64()?.try_into().ok()?,
            offset: view["offset"].as_i64()?,
            timestamp: view["timestamp"].as_i64()?,
            key: bytes(view, "key", "keyBase64")?,
            value: bytes(view, "value", "valueBase64")?,
            headers: view["headers"].as_array()?.iter().map(header).collect::<Option<_>>()?,
        })
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    records: Vec<Value>,
    newer: String,
    has_newer: bool,
    unavailable: Vec<i32>,
}

impl Cluster {
    /// Produces up to about 3 MB of records with `acks=all`, and returns their partitions and offsets.
    pub async fn produce<R: Into<Record>>(
        &self,
        topic: &str,
        records: impl IntoIterator<Item = R>,
    ) -> Result<Vec<Position>> {
        let body = records.into_iter().map(|record| record.into().fields).collect();
        let response = self.api.call("POST", &format!("topics/{}/records", escaped(topic)), body).await?;
        self.api.field(response, "records")
    }

    /// Returns all records of a topic, excluding aborted and open transactions. Partitions are merged by timestamp.
    ///
    /// Fails rather than return an incomplete result if a partition has no leader, or if a key or value exceeds 1 MiB.
    pub async fn records(&self, topic: &str) -> Result<Vec<StoredRecord>> {
        let incomplete = |why: String| self.api.error(ErrorKind::Io, format!("records of {topic}: {why}"));
        let (mut all, mut from) = (Vec::new(), "offset=0".to_owned());
        loop {
            let path = format!("topics/{}/records?{from}&limit=1000&maxBytes=1048576", escaped(topic));
            let page: Page = self.api.get(&path).await?;
            if !page.unavailable.is_empty() {
                return Err(incomplete(format!("the partitions {:?} are unavailable", page.unavailable)));
            }
            for view in &page.records {
                if view["transaction"] == "aborted" || view["transaction"] == "open" {
                    continue;
                }
                let record =
                    StoredRecord::read(view).ok_or_else(|| self.api.unreadable("malformed record"))?;
                if view["cut"] == true {
                    let StoredRecord { partition, offset, .. } = record;
                    return Err(incomplete(format!(
                        "offset {offset} of partition {partition} is too large; read it with a Kafka client"
                    )));
                }
                all.push(record);
            }
            if !page.has_newer {
                return Ok(all);
            }
            from = format!("after={}", escaped(&page.newer));
        }
    }
}
