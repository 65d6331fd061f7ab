//! OffsetFetch (key 9), versions 1-10.
//!
//! A partition without a committed offset has offset -1 and no error, even if the group does not exist.
//!
//! Changes by version:
//! - v2 adds a top-level error code, and a null topic list, which requests all topics.
//! - v5 adds the leader epoch (KIP-320).
//! - v7 can request stable offsets only (KIP-447).
//! - v8 can request several groups (KIP-709).
//! - v9 adds member epochs (KIP-848).
//! - v10 identifies topics by id.

use std::iter::once;

use coordinator::ResponseFuture;
use coordinator::group::{ClientContext, FetchedOffset, FetchedTopics, GroupCoordinator, wire_text};
use protocol::ErrorCode;
use protocol::guard::repeats::Repeats;
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use protocol::messages::{OffsetFetchRequest, OffsetFetchResponse, TopicName};

/// Returns the committed offsets of groups.
pub(crate) fn handle(
    groups: &GroupCoordinator,
    version: i16,
    _client: ClientContext<'_>,
    request: OffsetFetchRequest,
) -> ResponseFuture<OffsetFetchResponse> {
    if version >= 8 {
        return fetch_many(groups, request);
    }

    // Before version 8, a request has a single group. A null topic list means all of its offsets.
    let requested: Option<Vec<(&str, &[i32])>> = request.topics.as_ref().map(|topics| {
        topics.iter().map(|topic| (topic.name.as_str(), topic.partition_indexes.as_slice())).collect()
    });
    let fetched = groups.fetch(&request.group_id, requested.as_deref(), request.require_stable);
    fetched.map(move |fetched| match fetched {
        Ok(topics) => OffsetFetchResponse::default().with_topics(topics.into_iter().map(old_topic).collect()),
        Err(error) if version >= 2 => OffsetFetchResponse::default().with_error_code(error.code()),
        Err(error) => OffsetFetchResponse::default().with_topics(old_errors(&request, error)),
    })
}

/// Returns all error codes in a response: one for each partition, plus the top-level code (before version 8)
/// or one for each group (from version 8).
pub(crate) fn error_codes(response: &OffsetFetchResponse) -> impl Iterator<Item = i16> {
    let old =
        response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    let groups = response.groups.iter().flat_map(|group| {
        let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
        once(group.error_code).chain(partitions.map(|partition| partition.error_code))
    });
    once(response.error_code).chain(old).chain(groups)
}

/// Handles version 8 and later, in which each group has its own result. The groups are read concurrently.
fn fetch_many(groups: &GroupCoordinator, request: OffsetFetchRequest) -> ResponseFuture<OffsetFetchResponse> {
    let mut repeats = Repeats::new();
    let fetches: Vec<ResponseFuture<OffsetFetchResponseGroup>> = request
        .groups
        .into_iter()
        .map(|group| {
            // Each result can be large, so limit how often the request may repeat a group.
            if !repeats.allow(group.group_id.clone()) {
                let rejected = new_group(Err(ErrorCode::INVALID_REQUEST));
                return ResponseFuture::ready(rejected.with_group_id(group.group_id));
            }

            let requested: Option<Vec<(&str, &[i32])>> = group.topics.as_ref().map(|topics| {
                topics.iter().map(|topic| (topic.name.as_str(), topic.partition_indexes.as_slice())).collect()
            });

            // A member that identifies itself must have a valid epoch. Admin clients send no member id, and
            // skip this check.
            if let Some(member_id) = &group.member_id
                && let Err(error) = groups.check_fetch(&group.group_id, member_id, group.member_epoch)
            {
                return ResponseFuture::ready(new_group(Err(error)).with_group_id(group.group_id));
            }

            let fetched = groups.fetch(&group.group_id, requested.as_deref(), request.require_stable);
            fetched.map(move |fetched| new_group(fetched).with_group_id(group.group_id))
        })
        .collect();
    ResponseFuture::all(fetches).map(|groups| OffsetFetchResponse::default().with_groups(groups))
}

fn new_group(fetched: Result<FetchedTopics, ErrorCode>) -> OffsetFetchResponseGroup {
    match fetched {
        Err(error) => OffsetFetchResponseGroup::default().with_error_code(error.code()),
        Ok(topics) => {
            let topics = topics.into_iter().map(|(name, partitions)| {
                OffsetFetchResponseTopics::default()
                    .with_name(TopicName(wire_text(&name)))
                    .with_partitions(partitions.iter().map(new_partition).collect())
            });
            OffsetFetchResponseGroup::default().with_topics(topics.collect())
        }
    }
}

fn new_partition(fetched: &FetchedOffset) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions::default()
        .with_partition_index(fetched.partition)
        .with_committed_offset(fetched.offset)
        .with_committed_leader_epoch(fetched.leader_epoch)
        .with_metadata(Some(wire_text(&fetched.metadata)))
        .with_error_code(fetched.error.code())
}

fn old_topic((name, partitions): (std::sync::Arc<str>, Vec<FetchedOffset>)) -> OffsetFetchResponseTopic {
    let partitions = partitions.iter().map(|fetched| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(fetched.partition)
            .with_committed_offset(fetched.offset)
            .with_committed_leader_epoch(fetched.leader_epoch)
            .with_metadata(Some(wire_text(&fetched.metadata)))
            .with_error_code(fetched.error.code())
    });
    OffsetFetchResponseTopic::default()
        .with_name(TopicName(wire_text(&name)))
        .with_partitions(partitions.collect())
}

/// Reports `error` in every requested partition, because version 1 has no top-level error code.
fn old_errors(request: &OffsetFetchRequest, error: ErrorCode) -> Vec<OffsetFetchResponseTopic> {
    let topics = request.topics.iter().flatten().map(|topic| {
        let partitions = topic.partition_indexes.iter().map(|partition| {
            OffsetFetchResponsePartition::default()
                .with_partition_index(*partition)
                .with_committed_offset(-1)
                .with_committed_leader_epoch(-1)
                .with_metadata(Some(wire_text("")))
                .with_error_code(error.code())
        });
        OffsetFetchResponseTopic::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    topics.collect()
}
