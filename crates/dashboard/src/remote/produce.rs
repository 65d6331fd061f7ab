//! Writes one record with a producer.

use client::{Client, Config, Record};
use transfer::record::Content;

use super::changes::TIMEOUTS;
use crate::problem::Problem;
use crate::source::Written;

/// Each record has its own client, so that it delays no view and leaves no producer running.
pub(super) async fn send(mut config: Config, topic: &str, content: Content) -> Result<Written, Problem> {
    let headers = content.header_refs();
    let record = Record::to(topic).headers(&headers);
    let record = content.partition.into_iter().fold(record, Record::partition);
    let record = content.key.iter().fold(record, Record::key);
    let record = content.value.iter().fold(record, Record::value);

    config.set_all(TIMEOUTS);
    let producer = Client::new(config)?.producer()?;
    let delivered = producer.send(record).await?.await?;
    Ok(Written { partition: delivered.partition, offset: delivered.offset })
}
