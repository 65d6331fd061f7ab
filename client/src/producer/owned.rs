//! A record that owns its contents.

use bytes::Bytes;

use super::{Delivery, Producer, Record};
use crate::error::Result;

/// Like [`Record`], but it owns its contents, so it can be returned from a function or sent through a
/// channel. Send it with [`Producer::send_owned`].
///
/// ```no_run
/// # async fn example(producer: minikafka_client::Producer) -> minikafka_client::Result<()> {
/// use minikafka_client::OwnedRecord;
///
/// let (sender, mut receiver) = tokio::sync::mpsc::channel(100);
/// tokio::spawn(async move { sender.send(OwnedRecord::to("orders").value(format!("{} EUR", 12))).await });
///
/// while let Some(record) = receiver.recv().await {
///     producer.send_owned(&record).await?.await?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OwnedRecord {
    /// The topic.
    pub topic: String,
    /// The partition. `None` leaves the choice to the partitioner.
    pub partition: Option<i32>,
    /// Milliseconds since 1970. `None` is the time of the send.
    pub timestamp: Option<i64>,
    /// The key; `None` is null.
    pub key: Option<Bytes>,
    /// The value; `None` is null.
    pub value: Option<Bytes>,
    /// The name and the nullable value of each header.
    pub headers: Vec<(Bytes, Option<Bytes>)>,
}

impl OwnedRecord {
    /// Creates a record for this topic, with a null key and a null value.
    pub fn to(topic: impl Into<String>) -> Self {
        Self {
            topic: topic.into(),
            partition: None,
            timestamp: None,
            key: None,
            value: None,
            headers: Vec::new(),
        }
    }

    /// Sets the key.
    #[must_use]
    pub fn key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sets the value.
    #[must_use]
    pub fn value(self, value: impl Into<Bytes>) -> Self {
        Self { value: Some(value.into()), ..self }
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.headers.push((name.into(), Some(value.into())));
        self
    }
}

impl Producer {
    /// Like [`Producer::send`], for an [`OwnedRecord`].
    ///
    /// # Errors
    ///
    /// Fails like [`Producer::send`].
    pub async fn send_owned(&self, record: &OwnedRecord) -> Result<Delivery> {
        let OwnedRecord { topic, partition, timestamp, key, value, headers } = record;
        let headers: Vec<_> = headers.iter().map(|(name, value)| (&**name, value.as_deref())).collect();
        let data =
            protocol::batch::RecordData { key: key.as_deref(), value: value.as_deref(), headers: &headers };
        self.send(Record { topic, partition: *partition, timestamp: *timestamp, data }).await
    }
}
