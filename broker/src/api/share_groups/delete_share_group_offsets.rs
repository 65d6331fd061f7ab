//! DeleteShareGroupOffsets (key 92), version 0 (KIP-932): deletes an empty share group's offsets for some
//! topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordinator::group::GroupCoordinator;
use coordinator::share::StateRequest;
use protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, GroupId};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

use super::share_group_heartbeat::{is_enabled, send_all};
use crate::context::Context;
use crate::share::SharePartitions;

/// Deletes the group's share state for the requested topics.
pub(crate) fn handle(
    broker: &Context,
    request: DeleteShareGroupOffsetsRequest,
) -> impl Future<Output = DeleteShareGroupOffsetsResponse> + Send + use<> {
    let (is_enabled, image) = (is_enabled(broker), broker.metadata.image());
    let (groups, shares) = (broker.groups.clone(), broker.shares.clone());
    async move {
        if !is_enabled {
            return error_response(ErrorCode::UNSUPPORTED_VERSION);
        }
        if request.group_id.is_empty() {
            return error_response(ErrorCode::INVALID_GROUP_ID);
        }

        // Share state is keyed by topic id, so unknown topic names are skipped here.
        let id = |name: &str| image.topics.by_name(name).map(|topic| topic.id);
        let requested: BTreeSet<Uuid> =
            request.topics.iter().filter_map(|topic| id(&topic.topic_name)).collect();
        let done = match delete_states(&groups, &shares, &request.group_id, Some(&requested)).await {
            Ok(done) => done,
            Err(error) => return error_response(error),
        };

        // An unknown topic and a topic without state get the same error code. Only the message distinguishes
        // them.
        let topics = request.topics.into_iter().map(|topic| {
            let topic_id = id(&topic.topic_name);
            let error = topic_id.and_then(|id| done.get(&id)).copied();
            let message = match error {
                Some(ErrorCode::NONE) => None,
                Some(error) => Some(error.message()),
                None if topic_id.is_some() => Some("There is no offset information to delete."),
                None => Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.message()),
            };
            DeleteShareGroupOffsetsResponseTopic::default()
                .with_topic_name(topic.topic_name)
                .with_topic_id(topic_id.unwrap_or_default())
                .with_error_code(error.unwrap_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).code())
                .with_error_message(message.map(StrBytes::from_static_str))
        });
        DeleteShareGroupOffsetsResponse::default().with_responses(topics.collect())
    }
}

/// Deletes all share state of an empty group, before DeleteGroups deletes the group. Fails if any topic
/// fails.
pub(crate) async fn delete_group_state(
    groups: Arc<GroupCoordinator>,
    shares: Arc<SharePartitions>,
    group_id: GroupId,
) -> Result<(), ErrorCode> {
    let done = delete_states(&groups, &shares, &group_id, None).await?;
    done.into_values().find(|error| *error != ErrorCode::NONE).map_or(Ok(()), Err)
}

/// Deletes an empty group's share state for `topics`, or for all topics if that is `None`. Returns a result
/// for each topic that had state.
async fn delete_states(
    groups: &Arc<GroupCoordinator>,
    shares: &Arc<SharePartitions>,
    group_id: &str,
    topics: Option<&BTreeSet<Uuid>>,
) -> Result<BTreeMap<Uuid, ErrorCode>, ErrorCode> {
    // Call the group coordinator before the share coordinator. It checks that the group is empty, and knows
    // which partitions have state.
    let partitions = groups.delete_share_states(group_id, topics).await?;
    let requests = partitions.iter().map(|partition| (partition, StateRequest::Delete));
    let results = send_all(shares, &group_id.into(), requests).await;

    // A topic fails if any of its partitions fails.
    let mut done: BTreeMap<Uuid, ErrorCode> = BTreeMap::new();
    for ((topic, _), result) in results {
        let worst = done.entry(topic).or_default();
        *worst = result.err().unwrap_or(*worst);
    }

    // Remove only the fully deleted topics from the group, so that a retry still finds the others.
    let deleted = done.iter().filter(|(_, error)| **error == ErrorCode::NONE).map(|(topic, _)| *topic);
    groups.share_states_deleted(group_id, &deleted.collect()).await?;
    Ok(done)
}

fn error_response(error: ErrorCode) -> DeleteShareGroupOffsetsResponse {
    DeleteShareGroupOffsetsResponse::default()
        .with_error_code(error.code())
        .with_error_message(Some(StrBytes::from_static_str(error.message())))
}
