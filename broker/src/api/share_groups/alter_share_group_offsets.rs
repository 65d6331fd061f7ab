//! AlterShareGroupOffsets (key 91), version 0 (KIP-932): resets the start offsets of an empty share group.
//!
//! If the group does not exist, it is created, so that its first member starts at these offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use coordinator::group::Partitions;
use coordinator::share::{PartitionState, StateRequest};
use metadata::MetadataImage;
use metadata::change_log::{self, Author, Quoted};
use protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use protocol::messages::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

use super::share_group_heartbeat::{is_enabled, send_all};
use crate::context::Context;

/// Sets new start offsets.
pub(crate) fn handle(
    broker: &Context,
    author: Author,
    request: AlterShareGroupOffsetsRequest,
) -> impl Future<Output = AlterShareGroupOffsetsResponse> + Send + use<> {
    let (is_enabled, image) = (is_enabled(broker), broker.metadata.image());
    let (groups, shares) = (broker.groups.clone(), broker.shares.clone());
    async move {
        if !is_enabled {
            return error_response(ErrorCode::UNSUPPORTED_VERSION);
        }
        if request.group_id.is_empty() {
            return error_response(ErrorCode::INVALID_GROUP_ID);
        }

        // Collect the partitions that exist. The others get UNKNOWN_TOPIC_OR_PARTITION in the response.
        let id = |name: &str| image.topics.by_name(name).map(|topic| topic.id);
        let mut offsets: BTreeMap<(Uuid, i32), i64> = BTreeMap::new();
        for topic in &request.topics {
            let Some(known) = image.topics.by_name(&topic.topic_name) else { continue };
            let partitions = topic.partitions.iter();
            let partitions =
                partitions.filter(|partition| known.partition(partition.partition_index).is_some());
            offsets.extend(partitions.map(|p| ((known.id, p.partition_index), p.start_offset)));
        }

        // Call the group coordinator before the share coordinator. It checks that the group is empty, and
        // provides the epoch for the new state.
        let partitions: Partitions = offsets.keys().copied().collect();
        let state_epoch = match groups.alter_share_offsets(&request.group_id, &partitions).await {
            Ok(epoch) => epoch,
            Err(error) => return error_response(error),
        };

        let group: Arc<str> = request.group_id.as_str().into();
        let summaries = offsets.keys().map(|partition| (*partition, StateRequest::Summary));
        let old = send_all(&shares, &group, summaries).await;

        // To unset a start offset (a negative value in the request), delete the partition's state first. If
        // the state still existed, the share coordinator would take the initialization below for a retry, and
        // ignore it.
        let unset = offsets.iter().filter(|(_, start_offset)| **start_offset < 0);
        let deletions: Vec<_> = unset.map(|(partition, _)| (*partition, StateRequest::Delete)).collect();
        let deleted = send_all(&shares, &group, deletions.into_iter()).await;

        // Initialize the states. If a deletion failed, the old state remains, so report that error for the
        // partition.
        let requests = offsets.iter().map(|(&partition, &start_offset)| {
            (partition, StateRequest::Initialize { state_epoch, start_offset })
        });
        let mut done: BTreeMap<_, _> = send_all(&shares, &group, requests).await.into_iter().collect();
        done.extend(deleted.into_iter().filter(|(_, deleted)| deleted.is_err()));

        // Record the initialized partitions in the group, so that it can assign them to members.
        let initialized: Partitions =
            done.iter().filter(|(_, done)| done.is_ok()).map(|(key, _)| *key).collect();
        let changes = old.into_iter().filter(|(key, _)| done.get(key).is_some_and(Result::is_ok));
        author.log(changes.filter_map(|(key, old)| describe(&image, &group, key, old.ok(), offsets[&key])));
        if let Err(error) = groups.share_states_begun(&group, &initialized, true).await {
            return error_response(error);
        }

        let topics = request.topics.into_iter().map(|topic| {
            let topic_id = id(&topic.topic_name);
            let partitions = topic.partitions.iter().map(|partition| {
                let done = topic_id.and_then(|id| done.get(&(id, partition.partition_index)));
                let error = match done {
                    Some(Ok(_)) => ErrorCode::NONE,
                    Some(Err(error)) => *error,
                    None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                };
                AlterShareGroupOffsetsResponsePartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(error.code())
                    .with_error_message(message(error))
            });
            AlterShareGroupOffsetsResponseTopic::default()
                .with_topic_id(topic_id.unwrap_or_default())
                .with_partitions(partitions.collect())
                .with_topic_name(topic.topic_name)
        });
        AlterShareGroupOffsetsResponse::default().with_responses(topics.collect())
    }
}

/// The sentence for the change log.
fn describe(
    image: &MetadataImage,
    group: &str,
    (topic, index): (Uuid, i32),
    old: Option<PartitionState>,
    new: i64,
) -> Option<String> {
    let offset = |offset: i64| if offset < 0 { "none".to_owned() } else { offset.to_string() };
    let from = old.map_or("unknown".to_owned(), |state| offset(state.start_offset));
    let name = change_log::partition(&image.topics.by_id(topic)?.name, index);
    Some(format!(
        "Changed the offset of share group {} for {name} from {from} to {}",
        Quoted(group),
        offset(new)
    ))
}

fn error_response(error: ErrorCode) -> AlterShareGroupOffsetsResponse {
    AlterShareGroupOffsetsResponse::default().with_error_code(error.code()).with_error_message(message(error))
}

fn message(error: ErrorCode) -> Option<StrBytes> {
    (error != ErrorCode::NONE).then(|| StrBytes::from_static_str(error.message()))
}
