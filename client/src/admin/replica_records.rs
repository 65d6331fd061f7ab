//! Fetches raw batches from one replica, whether or not it is the leader.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{BrokerId, FetchRequest};

use super::{Admin, Each};
use crate::client::{accepted, timeout_ms};
use crate::error::Result;
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::topic_name;

/// The last version of Fetch that identifies topics by name.
const WITH_NAMES: i16 = 12;

/// The record batches fetched from one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaRecords {
    /// This replica's high watermark.
    pub high_watermark: i64,
    /// The raw batches. The last one may be truncated.
    pub batches: Bytes,
}

impl Admin {
    /// Fetches from the replicas on one broker, whether they are leaders or followers.
    ///
    /// Reads up to `max_bytes` per partition, starting at the offsets in `from`. If there are no records, the
    /// broker waits up to `max_wait`.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use std::time::Duration;
    ///
    /// let from = [(("orders", 0).into(), 0)].into();
    /// let found = admin.read_replicas(1, &from, 1024 * 1024, Duration::ZERO).await?.all()?;
    /// println!("{} bytes", found[0].1.batches.len());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The broker does not respond in time.
    pub async fn read_replicas(
        &self,
        broker: i32,
        from: &BTreeMap<TopicPartition, i64>,
        max_bytes: i32,
        max_wait: Duration,
    ) -> Result<Each<TopicPartition, ReplicaRecords>> {
        let topics = by_topic(from).into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, offset)| {
                FetchPartition::default()
                    .with_partition(index)
                    .with_fetch_offset(*offset)
                    .with_partition_max_bytes(max_bytes)
            });
            FetchTopic::default().with_topic(topic_name(topic)).with_partitions(partitions.collect())
        });
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(timeout_ms(max_wait))
            .with_min_bytes(1)
            .with_max_bytes(i32::MAX)
            .with_session_epoch(-1)
            .with_topics(topics.collect());

        let response = self.client.call_up_to(Target::Node(broker), WITH_NAMES, &request).await?;
        accepted("Fetch", &response.node, response.body.error_code, None)?;

        let found = response.body.responses.into_iter().flat_map(|topic| {
            let name = topic.topic.to_string();
            topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
        });
        let found = found.map(|(topic, partition)| {
            let records =
                accepted("Fetch", &response.node, partition.error_code, None).map(|()| ReplicaRecords {
                    high_watermark: partition.high_watermark,
                    batches: partition.records.unwrap_or_default(),
                });
            (TopicPartition::new(topic, partition.partition_index), records)
        });
        Ok(found.collect())
    }
}
