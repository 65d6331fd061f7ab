//! Offsets of partitions, and offsets that groups have committed.

use std::collections::BTreeMap;

use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use protocol::messages::{
    BrokerId, DeleteRecordsRequest, GroupId, ListOffsetsRequest, OffsetCommitRequest, OffsetDeleteRequest,
    OffsetFetchRequest, OffsetFetchResponse,
};
use protocol::{ErrorCode, StrBytes};

use super::{Admin, Each};
use crate::client::{Answer, accepted, timeout_ms};
use crate::config::IsolationLevel;
use crate::error::Result;
use crate::leaders::Questions;
use crate::partition::{TopicPartition, by_topic, indexes};
use crate::target::Target;
use crate::text::{text, topic_name};

/// The first version of OffsetFetch with `require_stable`.
const WITH_STABLE: i16 = 7;

/// An offset to look up, like Java's `OffsetSpec`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetAt {
    /// The first record.
    Earliest,
    /// The end of the partition.
    Latest,
    /// The first record with this timestamp (ms) or a later one.
    Time(i64),
    /// The record with the largest timestamp.
    MaxTimestamp,
    /// The first record that is on the leader's own disk, if older ones are in remote storage.
    EarliestLocal,
    /// The last record in remote storage.
    LatestTiered,
}

impl OffsetAt {
    fn timestamp(self) -> i64 {
        match self {
            OffsetAt::Latest => -1,
            OffsetAt::Earliest => -2,
            OffsetAt::MaxTimestamp => -3,
            OffsetAt::EarliestLocal => -4,
            OffsetAt::LatestTiered => -5,
            OffsetAt::Time(ms) => ms,
        }
    }
}

/// The result of [`Admin::list_offsets`] for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct FoundOffset {
    /// The offset; `None` if no record matches.
    pub offset: Option<i64>,
    /// The timestamp of the record (ms), for a lookup by timestamp.
    pub timestamp: Option<i64>,
    /// The epoch of the leader that wrote the record, if it is known.
    pub leader_epoch: Option<i32>,
}

/// An offset that a group has committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The offset of the next record that the group reads.
    pub offset: i64,
    /// The leader epoch of the last consumed record, if known.
    pub leader_epoch: Option<i32>,
    /// The metadata string that was committed with the offset.
    pub metadata: String,
}

impl From<i64> for Committed {
    fn from(offset: i64) -> Self {
        Self { offset, leader_epoch: None, metadata: String::new() }
    }
}

impl Admin {
    /// Looks up offsets. With `isolation.level=read_committed`, the default, the latest offset is the last
    /// stable offset.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::OffsetAt;
    ///
    /// let ends = admin.list_offsets([(("orders", 0).into(), OffsetAt::Latest)]).await.all()?;
    /// println!("{:?}", ends[0].1.offset);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_offsets(
        &self,
        positions: impl IntoIterator<Item = (TopicPartition, OffsetAt)>,
    ) -> Each<TopicPartition, FoundOffset> {
        self.list_offsets_as(self.client.config().isolation_level, positions).await
    }

    pub(crate) async fn list_offsets_as(
        &self,
        isolation: IsolationLevel,
        positions: impl IntoIterator<Item = (TopicPartition, OffsetAt)>,
    ) -> Each<TopicPartition, FoundOffset> {
        let questions = positions.into_iter().map(|(partition, at)| (partition, at.timestamp())).collect();
        let request = |questions: &Questions| {
            let topics = by_topic(questions).into_iter().map(|(topic, partitions)| {
                let partitions = partitions.into_iter().map(|(partition, timestamp)| {
                    ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(*timestamp)
                });
                ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(partitions.collect())
            });
            ListOffsetsRequest::default()
                .with_replica_id(BrokerId(-1))
                .with_isolation_level(isolation as i8)
                .with_topics(topics.collect())
        };

        let found = self.client.send_to_leaders(questions, request, |response| {
            let topics = response.topics.into_iter();
            let parts = topics.flat_map(|t| t.partitions.into_iter().map(move |p| (t.name.to_string(), p)));
            let parts = parts.map(|(topic, p)| {
                let found = FoundOffset {
                    offset: Some(p.offset).filter(|offset| *offset >= 0),
                    timestamp: Some(p.timestamp).filter(|timestamp| *timestamp >= 0),
                    leader_epoch: Some(p.leader_epoch).filter(|epoch| *epoch >= 0),
                };
                (TopicPartition::new(topic, p.partition_index), ErrorCode(p.error_code), found)
            });
            parts.collect()
        });
        found.await.into_iter().collect()
    }

    /// Deletes the records before these offsets, where -1 means the high watermark. Returns each partition's
    /// new log start offset.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let firsts = admin.delete_records([(("orders", 0).into(), 100)]).await.all()?;
    /// assert!(firsts[0].1 >= 100);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn delete_records(
        &self,
        before: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> Each<TopicPartition, i64> {
        let timeout = timeout_ms(self.client.config().request_timeout);
        let request = |questions: &Questions| {
            let topics = by_topic(questions).into_iter().map(|(topic, partitions)| {
                let partitions = partitions.into_iter().map(|(partition, offset)| {
                    DeleteRecordsPartition::default().with_partition_index(partition).with_offset(*offset)
                });
                DeleteRecordsTopic::default()
                    .with_name(topic_name(topic))
                    .with_partitions(partitions.collect())
            });
            DeleteRecordsRequest::default().with_topics(topics.collect()).with_timeout_ms(timeout)
        };

        let deleted = self.client.send_to_leaders(before.into_iter().collect(), request, |response| {
            let topics = response.topics.into_iter();
            let parts = topics.flat_map(|t| t.partitions.into_iter().map(move |p| (t.name.to_string(), p)));
            let parts = parts.map(|(topic, p)| {
                (TopicPartition::new(topic, p.partition_index), ErrorCode(p.error_code), p.low_watermark)
            });
            parts.collect()
        });
        deleted.await.into_iter().collect()
    }

    /// Returns a group's committed offsets for the given partitions, or for all with `None`.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (partition, committed) in admin.committed("billing", None).await? {
    ///     println!("{partition}: {}", committed.offset);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator rejects the request, or does not respond in time.
    pub async fn committed(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, Committed>> {
        self.fetch_offsets(group, partitions, false).await
    }

    /// Like [`Admin::committed`], but fails with a retriable error while a transaction has pending offsets. A
    /// consumer that resumed from the older offsets would process records twice.
    pub(crate) async fn stable_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Committed>> {
        self.fetch_offsets(group, Some(partitions), true).await
    }

    async fn fetch_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
        require_stable: bool,
    ) -> Result<BTreeMap<TopicPartition, Committed>> {
        let topics = partitions.map(indexes);
        let request = |version| {
            let request = fetch_request(version, group, topics.as_deref());
            request.with_require_stable(require_stable && version >= WITH_STABLE)
        };
        let response = self.client.call_as(Target::Group(group), request).await?;
        committed(response)
    }

    /// Sets the offsets of a group that has no members.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// // The group reads everything again.
    /// let start = [(("orders", 0).into(), 0.into())];
    /// admin.alter_offsets("billing", &start.into()).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator does not respond in time.
    pub async fn alter_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, Committed>,
    ) -> Result<Each<TopicPartition, ()>> {
        let topics = by_topic(offsets).into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(partition, committed)| {
                OffsetCommitRequestPartition::default()
                    .with_partition_index(partition)
                    .with_committed_offset(committed.offset)
                    .with_committed_leader_epoch(committed.leader_epoch.unwrap_or(-1))
                    .with_committed_metadata(Some(text(&committed.metadata)))
            });
            OffsetCommitRequestTopic::default()
                .with_name(topic_name(topic))
                .with_partitions(partitions.collect())
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics.collect());
        let response = self.client.send(Target::Group(group), &request).await?;

        let each = response.body.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let each = each.map(|(topic, p)| {
            let partition = TopicPartition::new(topic.name.to_string(), p.partition_index);
            (partition, accepted("OffsetCommit", &response.node, p.error_code, None))
        });
        Ok(each.collect())
    }

    /// Deletes offsets of a group.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.delete_offsets("billing", &[("orders", 0).into()]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator rejects the request, or does not respond in time.
    pub async fn delete_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<Each<TopicPartition, ()>> {
        let topics = indexes(partitions).into_iter().map(|(topic, partitions)| {
            let partition = |index| OffsetDeleteRequestPartition::default().with_partition_index(index);
            OffsetDeleteRequestTopic::default()
                .with_name(topic_name(topic))
                .with_partitions(partitions.into_iter().map(partition).collect())
        });
        let request =
            OffsetDeleteRequest::default().with_group_id(GroupId(text(group))).with_topics(topics.collect());
        let response = self.client.send(Target::Group(group), &request).await?;
        accepted("OffsetDelete", &response.node, response.body.error_code, None)?;

        let each = response.body.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let each = each.map(|(topic, p)| {
            let partition = TopicPartition::new(topic.name.to_string(), p.partition_index);
            (partition, accepted("OffsetDelete", &response.node, p.error_code, None))
        });
        Ok(each.collect())
    }
}

/// Builds an OffsetFetch request for one group. From version 8 on, the group is wrapped in a list.
pub(crate) fn fetch_request(
    version: i16,
    group: &str,
    topics: Option<&[(&str, Vec<i32>)]>,
) -> OffsetFetchRequest {
    let group = GroupId(text(group));
    if version < 8 {
        let topic = |(topic, partitions): &(&str, Vec<i32>)| {
            OffsetFetchRequestTopic::default()
                .with_name(topic_name(topic))
                .with_partition_indexes(partitions.clone())
        };
        let topics = topics.map(|topics| topics.iter().map(topic).collect());
        return OffsetFetchRequest::default().with_group_id(group).with_topics(topics);
    }

    let topic = |(topic, partitions): &(&str, Vec<i32>)| {
        OffsetFetchRequestTopics::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(partitions.clone())
    };
    let topics = topics.map(|topics| topics.iter().map(topic).collect());
    let group = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(topics);
    OffsetFetchRequest::default().with_groups(vec![group])
}

/// Extracts the committed offsets from the response to a [`fetch_request`]. Partitions without a committed
/// offset are omitted.
pub(crate) fn committed(
    response: Answer<OffsetFetchResponse>,
) -> Result<BTreeMap<TopicPartition, Committed>> {
    const API: &str = "OffsetFetch";
    let (mut found, node) = (BTreeMap::new(), response.node);
    let mut add =
        |topic: &str, index: i32, code: i16, offset: i64, epoch: i32, metadata: Option<StrBytes>| {
            accepted(API, &node, code, None)?;
            if offset >= 0 {
                let leader_epoch = Some(epoch).filter(|epoch| *epoch >= 0);
                let metadata = metadata.map(|metadata| metadata.to_string()).unwrap_or_default();
                found.insert(TopicPartition::new(topic, index), Committed { offset, leader_epoch, metadata });
            }
            Result::Ok(())
        };

    accepted(API, &node, response.body.error_code, None)?;
    for topic in response.body.topics {
        for p in topic.partitions {
            let (offset, epoch) = (p.committed_offset, p.committed_leader_epoch);
            add(&topic.name, p.partition_index, p.error_code, offset, epoch, p.metadata)?;
        }
    }

    for group in response.body.groups {
        accepted(API, &node, group.error_code, None)?;
        for topic in group.topics {
            for p in topic.partitions {
                let (offset, epoch) = (p.committed_offset, p.committed_leader_epoch);
                add(&topic.name, p.partition_index, p.error_code, offset, epoch, p.metadata)?;
            }
        }
    }
    Ok(found)
}
