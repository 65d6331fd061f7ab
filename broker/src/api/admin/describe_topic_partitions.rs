//! DescribeTopicPartitions (key 75), version 0 (KIP-966): topic metadata in pages, with eligible leader
//! replicas.

use metadata::authorizer::{Access, Resource, split_off};
use metadata::image::{MetadataImage, TopicImage};
use protocol::acl::Operation;
use protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use protocol::messages::{
    BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicName,
};
use protocol::{ErrorCode, StrBytes};

use crate::api::metadata::NO_AUTHORIZED_OPERATIONS;
use crate::cluster::auto_topics;
use crate::metadata_cache::is_internal;

/// Returns one page with at most `max_partitions` partitions.
pub(crate) fn handle(
    image: &MetadataImage,
    max_partitions: i32,
    access: &Access,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    if let Some(error_response) = reject_invalid_cursor(request) {
        return error_response;
    }

    // An empty list means all topics. The cursor holds a topic name, so every page must use the same order.
    let mut names: Vec<StrBytes> = if request.topics.is_empty() {
        image.topics.iter().map(|t| t.name.clone()).collect()
    } else {
        request.topics.iter().map(|t| t.name.0.clone()).collect()
    };
    names.sort();
    names.dedup();

    // Remove the topics that the client may not describe. If the client did not name the topics, `may_also`
    // logs the denials only at TRACE level.
    let is_all = request.topics.is_empty();
    let forbidden = split_off(&mut names, |name| match is_all {
        true => access.may_also(Operation::Describe, Resource::topic(name)),
        false => access.may(Operation::Describe, Resource::topic(name)),
    });

    // Fill the page, starting at the cursor. The page size is at least one partition, so that the client
    // always makes progress.
    let (from_topic, from_partition) = match &request.cursor {
        Some(cursor) => (Some(cursor.topic_name.0.clone()), cursor.partition_index.max(0)),
        None => (None, 0),
    };
    let mut left = request.response_partition_limit.clamp(1, max_partitions.max(1));
    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names {
        if from_topic.as_ref().is_some_and(|from| name < *from) {
            continue;
        }

        // If the previous topic filled the page exactly, the next page starts with this topic.
        let first = if Some(&name) == from_topic.as_ref() { from_partition } else { 0 };
        if left == 0 {
            response.next_cursor =
                Some(Cursor::default().with_topic_name(TopicName(name)).with_partition_index(first));
            break;
        }

        // A missing topic gets an error, and does not count toward the limit.
        let Some(topic) = image.topics.by_name(&name) else {
            response.topics.push(missing(access, name));
            continue;
        };

        // If the topic does not fit, the next page starts at its first omitted partition.
        let (page, next) = describe(image, topic, first, &mut left);
        let page = page.with_topic_authorized_operations(access.operations(Resource::topic(&topic.name)));
        response.topics.push(page);
        if let Some(next) = next {
            response.next_cursor =
                Some(Cursor::default().with_topic_name(TopicName(name)).with_partition_index(next));
            break;
        }
    }

    // Report unauthorized topics only if the client named them. Otherwise the errors would reveal their
    // names.
    if !is_all {
        response.topics.extend(forbidden.into_iter().map(|name| {
            DescribeTopicPartitionsResponseTopic::default()
                .with_error_code(ErrorCode::TOPIC_AUTHORIZATION_FAILED.code())
                .with_name(Some(TopicName(name)))
                .with_topic_authorized_operations(NO_AUTHORIZED_OPERATIONS)
        }));
    }
    response
}

/// Returns an error response if the cursor's topic is not in the request, or its partition is negative.
fn reject_invalid_cursor(
    request: &DescribeTopicPartitionsRequest,
) -> Option<DescribeTopicPartitionsResponse> {
    let cursor = request.cursor.as_ref()?;
    let is_requested =
        request.topics.is_empty() || request.topics.iter().any(|t| t.name == cursor.topic_name);
    if is_requested && cursor.partition_index >= 0 {
        return None;
    }
    let rejected = request.topics.iter().map(|topic| {
        DescribeTopicPartitionsResponseTopic::default()
            .with_error_code(ErrorCode::INVALID_REQUEST.code())
            .with_name(Some(topic.name.clone()))
            .with_topic_authorized_operations(NO_AUTHORIZED_OPERATIONS)
    });
    Some(DescribeTopicPartitionsResponse::default().with_topics(rejected.collect()))
}

fn missing(access: &Access, name: StrBytes) -> DescribeTopicPartitionsResponseTopic {
    let error = if auto_topics::is_valid_name(&name) {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    } else {
        ErrorCode::INVALID_TOPIC_EXCEPTION
    };
    DescribeTopicPartitionsResponseTopic::default()
        .with_error_code(error.code())
        .with_is_internal(is_internal(&name))
        .with_topic_authorized_operations(access.operations(Resource::topic(&name)))
        .with_name(Some(TopicName(name)))
}

/// Describes a topic's partitions, starting at `first`, and subtracts their number from `left`. If the page
/// fills up, also returns the first partition that did not fit.
fn describe(
    image: &MetadataImage,
    topic: &TopicImage,
    first: i32,
    left: &mut i32,
) -> (DescribeTopicPartitionsResponseTopic, Option<i32>) {
    let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
    let mut partitions = Vec::new();
    let mut next = None;
    for (index, p) in topic.partitions.range(first..) {
        if *left == 0 {
            next = Some(*index);
            break;
        }
        *left -= 1;

        // Do not send clients to a leader that is fenced or not registered.
        let live = image.cluster.broker(p.leader).is_some_and(|b| !b.fenced);
        let error = if live { ErrorCode::NONE } else { ErrorCode::LEADER_NOT_AVAILABLE };
        partitions.push(
            DescribeTopicPartitionsResponsePartition::default()
                .with_error_code(error.code())
                .with_partition_index(*index)
                .with_leader_id(BrokerId(if live { p.leader } else { -1 }))
                .with_leader_epoch(p.leader_epoch)
                .with_replica_nodes(ids(&p.replicas))
                .with_isr_nodes(ids(&p.isr))
                .with_eligible_leader_replicas(Some(ids(&p.elr)))
                .with_last_known_elr(Some(ids(&p.last_known_elr)))
                .with_offline_replicas(ids(&image.cluster.offline_replicas(p))),
        );
    }

    let page = DescribeTopicPartitionsResponseTopic::default()
        .with_name(Some(TopicName(topic.name.clone())))
        .with_topic_id(topic.id)
        .with_is_internal(is_internal(&topic.name))
        .with_partitions(partitions);
    (page, next)
}
