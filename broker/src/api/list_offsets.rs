//! ListOffsets (key 2), versions 1-11.
//!
//! Negative timestamps have special meanings:
//!
//! - -1: the latest offset that this client may read up to.
//! - -2: the log start offset.
//! - -3 (v7): the record with the largest timestamp.
//! - -4 (v8): the local log start offset.
//! - -5 (v9) and -6 (v11): the latest tiered offset, and the earliest offset pending upload. Both return no
//!   offset, because there is no tiered storage.
//!
//! Version 2 adds the isolation level, version 4 adds leader epochs, and version 10 adds a timeout.

use std::collections::HashSet;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::list_offsets_request::ListOffsetsPartition;
use protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use storage::log::{TimestampOffset, offset_for_timestamp, offset_of_max_timestamp};
use storage::{ReadError, is_shortage};

use crate::limits::shortage::MemoryWait;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{Locked, LockedLog, Partition, PartitionState, ReadBound};
use crate::replica::rules::Role;
use crate::replica::stall_wait;

pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;
/// The replica id of a consumer that may read from any replica.
pub(super) const DEBUGGING_REPLICA: i32 = -2;

/// Finds offsets by timestamp.
pub(crate) async fn handle(
    replicas: Arc<ReplicaManager>,
    version: i16,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    // Find the partitions that the request lists more than once.
    let mut seen = HashSet::new();
    let mut duplicates = HashSet::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            let key = (topic.name.clone(), partition.partition_index);
            if !seen.insert(key.clone()) {
                duplicates.insert(key);
            }
        }
    }

    // Followers and debugging clients see the whole log. Consumers see only what they could fetch.
    let bound = match (request.replica_id.0, request.isolation_level) {
        (0.., _) | (DEBUGGING_REPLICA, _) => ReadBound::LogEnd,
        (_, 1) => ReadBound::LastStableOffset,
        _ => ReadBound::HighWatermark,
    };
    let lookup = Lookup { replicas, version, bound, any_replica: request.replica_id.0 == DEBUGGING_REPLICA };

    // Look up each partition. A duplicated partition gets a single INVALID_REQUEST entry instead.
    let mut reported = HashSet::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let key = (topic.name.clone(), partition.partition_index);
            let found = if !duplicates.contains(&key) {
                lookup.find(&topic.name.0, partition).await
            } else if reported.insert(key) {
                Err(ErrorCode::INVALID_REQUEST)
            } else {
                continue;
            };
            partitions.push(lookup.partition_response(partition.partition_index, found));
        }
        topics.push(ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions));
    }

    ListOffsetsResponse::default().with_topics(topics)
}

struct Found {
    timestamp: i64,
    offset: i64,
    leader_epoch: i32,
}

impl Found {
    const NOTHING: Self = Self { timestamp: -1, offset: -1, leader_epoch: -1 };
}

/// The reason why a search by timestamp failed.
enum SearchError {
    /// The partition's lock could not be taken, for example because the replica is offline.
    Closed(ErrorCode),
    Read(ReadError),
}

impl From<ReadError> for SearchError {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

struct Lookup {
    replicas: Arc<ReplicaManager>,
    version: i16,
    bound: ReadBound,
    any_replica: bool,
}

impl Lookup {
    fn partition_response(
        &self,
        index: i32,
        found: Result<Found, ErrorCode>,
    ) -> ListOffsetsPartitionResponse {
        let (error, found) = match found {
            Ok(found) => (ErrorCode::NONE, found),
            Err(error) => (error, Found::NOTHING),
        };
        let response = ListOffsetsPartitionResponse::default()
            .with_partition_index(index)
            .with_error_code(error.code())
            .with_timestamp(found.timestamp)
            .with_offset(found.offset);
        if self.version >= 4 { response.with_leader_epoch(found.leader_epoch) } else { response }
    }

    async fn find(&self, topic: &str, request: &ListOffsetsPartition) -> Result<Found, ErrorCode> {
        if request.timestamp < lowest_special(self.version) {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }

        let partition = self.replicas.by_name(topic, request.partition_index)?;
        stall_wait::wait_briefly_for(&self.replicas, &partition).await;

        // These special timestamps need only the replica's offsets, and no search.
        if matches!(
            request.timestamp,
            LATEST | EARLIEST | EARLIEST_LOCAL | LATEST_TIERED | EARLIEST_PENDING_UPLOAD
        ) {
            return self.end_of_log(&partition, request);
        }

        // The search does not hold the partition's lock, so check the leadership both before and after it.
        drop(self.lock_checked(&partition, request)?);
        let found = self.search(&partition, request.timestamp).await?;
        let state = self.lock_checked(&partition, request)?;

        // A record that the client may not read yet counts as not found.
        let offsets = partition.offsets(&state);
        match found {
            Some(found) if found.offset < offsets.bound(self.bound) => Ok(Found {
                timestamp: found.timestamp,
                offset: found.offset,
                leader_epoch: found.leader_epoch,
            }),
            _ => {
                self.check_high_watermark(&state, offsets.high_watermark)?;
                Ok(Found::NOTHING)
            }
        }
    }

    /// Locks a partition, and checks the client's leader epoch and this replica's role.
    fn lock_checked<'a>(
        &self,
        partition: &'a Partition,
        request: &ListOffsetsPartition,
    ) -> Result<Locked<'a>, ErrorCode> {
        let state = partition.lock_unless_hung().filter(|_| !partition.is_offline());
        let state = state.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        state.check_epoch(request.current_leader_epoch)?;
        if !state.is_leader() && !self.any_replica {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        Ok(state)
    }

    fn end_of_log(&self, partition: &Partition, request: &ListOffsetsPartition) -> Result<Found, ErrorCode> {
        let state = self.lock_checked(partition, request)?;
        let offsets = partition.offsets(&state);
        match request.timestamp {
            LATEST => {
                self.check_high_watermark(&state, offsets.high_watermark)?;
                let leader_epoch = state.log.latest_epoch().unwrap_or(-1);
                Ok(Found { timestamp: -1, offset: offsets.bound(self.bound), leader_epoch })
            }
            LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Ok(Found::NOTHING),
            _ => {
                let leader_epoch = state.log.epoch_for_offset(offsets.log_start).unwrap_or(-1);
                Ok(Found { timestamp: -1, offset: offsets.log_start, leader_epoch })
            }
        }
    }

    /// Searches by timestamp on a blocking thread. The search may read a whole segment, so it
    /// does not hold the partition's lock throughout, and appends can continue.
    async fn search(
        &self,
        partition: &Arc<Partition>,
        timestamp: i64,
    ) -> Result<Option<TimestampOffset>, ErrorCode> {
        let mut wait = MemoryWait::default();
        loop {
            let searched = partition.clone();
            let found = self.replicas.read_blocking(partition.log_dir(), move || {
                let lock = || searched.lock_unless_offline().map(LockedLog).map_err(SearchError::Closed);
                match timestamp {
                    MAX_TIMESTAMP => offset_of_max_timestamp(lock),
                    _ => offset_for_timestamp(lock, timestamp),
                }
            });

            return match found.await.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)? {
                Ok(found) => Ok(found),
                Err(SearchError::Closed(error)) => Err(error),
                Err(SearchError::Read(error))
                    if is_shortage(&error) && wait.pause("look up a time in", &partition.name).await =>
                {
                    continue;
                }
                Err(SearchError::Read(error)) => Err(self.search_failed(partition, error).await),
            };
        }
    }

    /// A search also fails for records that it cannot decode, so a check of the segment must tell what is damaged.
    async fn search_failed(&self, partition: &Arc<Partition>, error: ReadError) -> ErrorCode {
        let suspect = match &error {
            ReadError::Damaged(offsets) => offsets.start,
            ReadError::Corrupt { base_offset, .. } => *base_offset,
            _ => return self.replicas.read_failed(partition, &error),
        };

        let (replicas, checked) = (self.replicas.clone(), partition.clone());
        let check = move || replicas.check_suspect(&checked, suspect);
        let code = self.replicas.read_blocking(partition.log_dir(), check).await.flatten();
        code.unwrap_or(ErrorCode::CORRUPT_MESSAGE)
    }

    fn check_high_watermark(&self, state: &PartitionState, high_watermark: i64) -> Result<(), ErrorCode> {
        match knows_end(state, self.bound, high_watermark) {
            true => Ok(()),
            false if self.version >= 5 => Err(ErrorCode::OFFSET_NOT_AVAILABLE),
            false => Err(ErrorCode::LEADER_NOT_AVAILABLE),
        }
    }
}

/// Whether this broker knows the last offset that a reader with this `bound` may read up to.
///
/// A new leader does not know the true high watermark until its followers have caught up (KIP-207), so until
/// then it must not report the end to consumers. A follower's request is exempt, because the leader may be
/// waiting for that same follower to catch up.
fn knows_end(state: &PartitionState, bound: ReadBound, high_watermark: i64) -> bool {
    let waits = bound != ReadBound::LogEnd;
    match &state.role {
        Role::Leader(leadership) => !waits || high_watermark >= leadership.epoch_start_offset,
        _ => true,
    }
}

/// The lowest special timestamp that this request version supports.
fn lowest_special(version: i16) -> i64 {
    match version {
        11.. => EARLIEST_PENDING_UPLOAD,
        9.. => LATEST_TIERED,
        8 => EARLIEST_LOCAL,
        7 => MAX_TIMESTAMP,
        _ => EARLIEST,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::partition::tests::partition;

    #[test]
    fn new_leader_tells_its_log_end_to_a_follower_before_it_knows_the_high_watermark() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        let state = partition.lock();

        assert!(knows_end(&state, ReadBound::LogEnd, -1));
        assert!(!knows_end(&state, ReadBound::HighWatermark, -1));
        assert!(knows_end(&state, ReadBound::HighWatermark, 0));
    }
}
