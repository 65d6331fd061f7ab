//! OffsetCommit (key 8) and OffsetFetch (key 9), version 0. These versions store offsets in ZooKeeper,
//! separately from the offsets that the group coordinator manages.
//!
//! Any broker serves these requests. An offset is stored as a decimal number in
//! `/consumers/GROUP/offsets/TOPIC/PARTITION`, and its metadata is discarded. In KRaft mode each partition
//! gets UNSUPPORTED_VERSION, as in Apache Kafka 3.9.

use std::future::Future;
use std::sync::Arc;

use metadata::MetadataImage;
use protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use protocol::messages::offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use protocol::{ErrorCode, StrBytes};
use tokio::time::{Instant, timeout_at};

use crate::clock;
use crate::context::Context;
use crate::metadata_source::zookeeper::ZnodeReader;

/// Reads and writes the offsets in ZooKeeper on behalf of one request.
pub(crate) struct Store {
    /// `None` in KRaft mode.
    znodes: Option<Arc<dyn ZnodeReader>>,
    image: Arc<MetadataImage>,
    metadata_max: usize,
    deadline: Instant,
}

impl Store {
    pub(crate) fn of(ctx: &Context) -> Self {
        Self {
            znodes: ctx.zk_metadata.as_ref().map(|zk_metadata| zk_metadata.znodes()),
            image: ctx.metadata.image(),
            metadata_max: ctx.groups.config().offset_metadata_max,
            deadline: Instant::now() + clock::millis(ctx.settings().request_timeout_ms.into()),
        }
    }

    /// Commits the offsets one at a time. The broker's own requests share this ZooKeeper session, and must
    /// not be queued behind a large number of writes.
    pub(crate) async fn commit(self, request: OffsetCommitRequest) -> OffsetCommitResponse {
        let mut topics = Vec::new();
        for topic in request.topics {
            let mut partitions = Vec::new();
            for partition in topic.partitions {
                let index = partition.partition_index;
                let written = async {
                    let (znodes, path) = self.znode_path(&request.group_id, &topic.name, index)?;
                    let metadata = partition.committed_metadata.as_deref().unwrap_or_default();
                    if metadata.encode_utf16().count() > self.metadata_max {
                        return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
                    }
                    self.before_deadline(|| znodes.write(path, partition.committed_offset.to_string()))
                        .await?
                };
                let code = written.await.err().unwrap_or(ErrorCode::NONE).code();
                partitions.push(
                    OffsetCommitResponsePartition::default()
                        .with_partition_index(index)
                        .with_error_code(code),
                );
            }
            topics
                .push(OffsetCommitResponseTopic::default().with_name(topic.name).with_partitions(partitions));
        }
        OffsetCommitResponse::default().with_topics(topics)
    }

    /// Fetches offsets. Unlike in later versions, a partition without a committed offset gets
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub(crate) async fn fetch(self, request: OffsetFetchRequest) -> OffsetFetchResponse {
        let mut topics = Vec::new();
        for topic in request.topics.into_iter().flatten() {
            let mut partitions = Vec::new();
            for index in topic.partition_indexes {
                let offset = self.offset(&request.group_id, &topic.name, index).await;
                partitions.push(
                    OffsetFetchResponsePartition::default()
                        .with_partition_index(index)
                        .with_committed_offset(offset.unwrap_or(-1))
                        .with_metadata(Some(StrBytes::default()))
                        .with_error_code(offset.err().unwrap_or(ErrorCode::NONE).code()),
                );
            }
            topics
                .push(OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions));
        }
        OffsetFetchResponse::default().with_topics(topics)
    }

    async fn offset(&self, group: &str, topic: &str, index: i32) -> Result<i64, ErrorCode> {
        let (znodes, path) = self.znode_path(group, topic, index)?;
        let znode =
            self.before_deadline(|| znodes.read(vec![path])).await?.pop().and_then(|(_, znode)| znode);
        let data = znode.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?.data;
        str::from_utf8(&data).ok().and_then(|text| text.parse().ok()).ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)
    }

    fn znode_path(
        &self,
        group: &str,
        topic: &str,
        index: i32,
    ) -> Result<(&dyn ZnodeReader, String), ErrorCode> {
        let znodes = self.znodes.as_deref().ok_or(ErrorCode::UNSUPPORTED_VERSION)?;
        let partition = self.image.topics.by_name(topic).and_then(|topic| topic.partition(index));
        partition.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        if !is_znode_name(group) {
            return Err(ErrorCode::INVALID_GROUP_ID);
        }
        Ok((znodes, format!("/consumers/{group}/offsets/{topic}/{index}")))
    }

    async fn before_deadline<F: Future>(
        &self,
        operation: impl FnOnce() -> F,
    ) -> Result<F::Output, ErrorCode> {
        if Instant::now() >= self.deadline {
            return Err(ErrorCode::REQUEST_TIMED_OUT);
        }
        timeout_at(self.deadline, operation()).await.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)
    }
}

/// Whether `name` is valid as a single component of a znode path. A group id with a slash could otherwise
/// reach another group's offsets.
fn is_znode_name(name: &str) -> bool {
    let is_allowed = |c: char| !c.is_control() && !matches!(c, '/' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..);
    !matches!(name, "" | "." | "..") && name.chars().all(is_allowed)
}
