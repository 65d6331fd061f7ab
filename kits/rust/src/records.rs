//! Writes and reads records without a Kafka client.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::{ErrorKind, Result};
use crate::http::escaped;
use crate::views::Position;

/// The name of a header, and its value. `None` is null.
pub type Header = (String, Option<Vec<u8>>);

/// A record to write. Text and bytes convert into one that has only a value.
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

    /// The key. It goes to the partition that Java's producer would choose.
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
        /// The partition, whatever the key.
        partition: i32 => "partition";
        /// Milliseconds since 1970. Without it, now.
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

/// A record in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredRecord {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// `None` is null.
    pub key: Option<Vec<u8>>,
    /// `None` is null.
    pub value: Option<Vec<u8>>,
    /// In their order.
    pub headers: Vec<Header>,
}

impl StoredRecord {
    /// The key, unless it is null or no UTF-8.
    pub fn key_text(&self) -> Option<&str> {
        str::from_utf8(self.key.as_ref()?).ok()
    }

    /// The value, unless it is null or no UTF-8.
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
    /// Writes records with `acks=all`, and returns where they are. One call takes about 3 MB.
    pub async fn produce<R: Into<Record>>(
        &self,
        topic: &str,
        records: impl IntoIterator<Item = R>,
    ) -> Result<Vec<Position>> {
        let body = records.into_iter().map(|record| record.into().fields).collect();
        let answer = self.api.call("POST", &format!("topics/{}/records", escaped(topic)), body).await?;
        self.api.field(answer, "records")
    }

    /// All records of a topic, without those of aborted and open transactions. The partitions are merged by timestamp.
    ///
    /// It fails rather than return a part: if a partition has no leader, or a key or value has more than 1 MiB.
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
                let record = StoredRecord::read(view).ok_or_else(|| self.api.unreadable("a record"))?;
                if view["cut"] == true {
                    let StoredRecord { partition, offset, .. } = record;
                    return Err(incomplete(format!(
                        "offset {offset} of partition {partition} is too large to be shown"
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
