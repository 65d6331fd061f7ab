//! The topics of the soak.

use client::{Client, NewTopic};

use super::Result;
use super::calls::retry;

/// The topic with small records, which the groups read.
pub(super) const EVENTS: &str = "events";
/// The topic whose leaders move.
pub(super) const ELECTED: &str = "elected";
/// The prefix of the topics that live for one wave.
pub(super) const SHORT_LIVED: &str = "short-lived";
pub(super) const LARGE: &str = "large";
pub(super) const COMPACTED: &str = "compacted";
/// The number of partitions of each permanent topic.
pub(super) const PARTITIONS: i32 = 6;

/// Creates the permanent topics.
pub(super) async fn create(operator: &Client) -> Result {
    // Retention by size keeps the last wave's records, however slow a busy machine makes the waves.
    let topic = |name| NewTopic::new(name, PARTITIONS, 3);
    let topics = [
        topic(EVENTS).config("retention.bytes", "256"),
        topic(ELECTED).config("retention.ms", "30000"),
        topic(LARGE).config("retention.bytes", "1").config("segment.ms", "5000"),
        topic(COMPACTED).config("cleanup.policy", "compact"),
    ];

    // The controller may not know all three brokers yet.
    for topic in topics.chunks(1) {
        retry(async || Ok(operator.admin().create_topics(topic).await?.all()?)).await?;
    }
    Ok(())
}
