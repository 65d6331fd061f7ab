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
use coordinator::group::{FetchedOffset, FetchedTopics, GroupCoordinator, wire_text};
use protocol::guard::repeats::{MAX_REPEATS, Repeats};
use protocol::long_response::List;
use protocol::memory::{SMALL_BYTES, Shortage};
use protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use protocol::messages::{OffsetFetchRequest, OffsetFetchResponse, TopicName};
use protocol::{ErrorCode, StrBytes};

/// Returns the committed offsets of groups.
pub(crate) fn handle(
    groups: &GroupCoordinator,
    version: i16,
    mut request: OffsetFetchRequest,
) -> ResponseFuture<Result<OffsetFetchResponse, Shortage>> {
    if version >= 8 {
        return match fetch_many(groups, request) {
            Ok(groups) => groups.map(|groups| Ok(OffsetFetchResponse::default().with_groups(groups))),
            Err(shortage) => ResponseFuture::ready(Err(shortage)),
        };
    }

    // Before version 8, a request has a single group. A null topic list means all of its offsets.
    let requested = request.topics.as_mut().map(|topics| {
        limit_repeats(topics.iter_mut().map(|topic| (topic.name.as_str(), &mut topic.partition_indexes)))
    });
    let fetched = groups.fetch(&request.group_id, requested.as_deref(), request.require_stable);
    fetched.map(move |fetched| match fetched {
        Ok(topics) => {
            let mut described = List::with_capacity(topics.len());
            for topic in topics {
                let bytes = heap_bytes(&topic.1);
                described.push(old_topic(topic), bytes)?;
            }
            Ok(OffsetFetchResponse::default().with_topics(described.into_vec()))
        }
        Err(error) if version >= 2 => Ok(OffsetFetchResponse::default().with_error_code(error.code())),
        Err(error) => Ok(OffsetFetchResponse::default().with_topics(old_errors(&request, error))),
    })
}

/// Returns the requested partitions. Each one costs a copy of its offset's metadata, so repeats beyond the limit
/// are dropped.
fn limit_repeats<'a>(topics: impl Iterator<Item = (&'a str, &'a mut Vec<i32>)>) -> Vec<(&'a str, &'a [i32])> {
    let mut repeats = Repeats::new();
    let mut count = 0;
    let limited = topics.map(|(topic, partitions)| {
        // A small request cannot exceed the limit, so it need not be tracked.
        count += partitions.len();
        if count > MAX_REPEATS {
            partitions.retain(|partition| repeats.allow((topic, *partition)));
        }
        (topic, &partitions[..])
    });
    limited.collect()
}

/// Estimates the memory of a topic's entries in the response.
fn heap_bytes(partitions: &[FetchedOffset]) -> usize {
    partitions.iter().map(|fetched| size_of::<OffsetFetchResponsePartitions>() + fetched.metadata.len()).sum()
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
fn fetch_many(
    groups: &GroupCoordinator,
    request: OffsetFetchRequest,
) -> Result<ResponseFuture<Vec<OffsetFetchResponseGroup>>, Shortage> {
    let mut repeats = Repeats::new();
    let mut fetches = List::with_capacity(request.groups.len());
    for mut group in request.groups {
        // Each result can be large, so limit how often the request may repeat a group.
        let fetched = match repeats.allow(group.group_id.clone()) {
            true => fetch_group(groups, &mut group, request.require_stable),
            false => ResponseFuture::ready(Err(ErrorCode::INVALID_REQUEST)),
        };

        // The size of a result that waits for a commit is unknown, so the memory is measured after each.
        let bytes = match &fetched {
            ResponseFuture::Ready(Some(Ok(topics))) => topics.iter().map(|topic| heap_bytes(&topic.1)).sum(),
            ResponseFuture::Ready(_) => 0,
            ResponseFuture::Later(_) => SMALL_BYTES / 2,
        };
        fetches.push(fetched.map(move |fetched| new_group(fetched).with_group_id(group.group_id)), bytes)?;
    }
    Ok(ResponseFuture::all(fetches.into_vec()))
}

fn fetch_group(
    groups: &GroupCoordinator,
    group: &mut OffsetFetchRequestGroup,
    require_stable: bool,
) -> ResponseFuture<Result<FetchedTopics, ErrorCode>> {
    // A member that identifies itself must have a valid epoch. Admin clients send no member id, and skip this
    // check.
    if let Some(member_id) = &group.member_id
        && let Err(error) = groups.check_fetch(&group.group_id, member_id, group.member_epoch)
    {
        return ResponseFuture::ready(Err(error));
    }

    let requested = group.topics.as_mut().map(|topics| {
        limit_repeats(topics.iter_mut().map(|topic| (topic.name.as_str(), &mut topic.partition_indexes)))
    });
    groups.fetch(&group.group_id, requested.as_deref(), require_stable)
}

fn new_group(fetched: Result<FetchedTopics, ErrorCode>) -> OffsetFetchResponseGroup {
    match fetched {
        Err(error) => OffsetFetchResponseGroup::default().with_error_code(error.code()),
        Ok(topics) => {
            let topics = topics.into_iter().map(|(name, partitions)| {
                OffsetFetchResponseTopics::default()
                    .with_name(TopicName(wire_text(&name)))
                    .with_partitions(partitions.into_iter().map(new_partition).collect())
            });
            OffsetFetchResponseGroup::default().with_topics(topics.collect())
        }
    }
}

fn new_partition(fetched: FetchedOffset) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions::default()
        .with_partition_index(fetched.partition)
        .with_committed_offset(fetched.offset)
        .with_committed_leader_epoch(fetched.leader_epoch)
        .with_metadata(Some(StrBytes::from_string(fetched.metadata.into())))
        .with_error_code(fetched.error.code())
}

fn old_topic((name, partitions): (std::sync::Arc<str>, Vec<FetchedOffset>)) -> OffsetFetchResponseTopic {
    let partitions = partitions.into_iter().map(|fetched| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(fetched.partition)
            .with_committed_offset(fetched.offset)
            .with_committed_leader_epoch(fetched.leader_epoch)
            .with_metadata(Some(StrBytes::from_string(fetched.metadata.into())))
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
