//! DeleteShareGroupOffsets (key 92), version 0 (KIP-932): deletes an empty share group's offsets for some topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordinator::group::GroupCoordinator;
use coordinator::share::StateRequest;
use protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, GroupId};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

use super::share_group_heartbeat::{ask_all, is_on};
use crate::context::Context;
use crate::share::SharePartitions;

/// Deletes the states of topics.
pub(crate) fn handle(
    broker: &Context,
    request: DeleteShareGroupOffsetsRequest,
) -> impl Future<Output = DeleteShareGroupOffsetsResponse> + Send + use<> {
    let (is_on, image) = (is_on(broker), broker.metadata.image());
    let (groups, shares) = (broker.groups.clone(), broker.shares.clone());
    async move {
        if !is_on {
            return error_response(ErrorCode::UNSUPPORTED_VERSION);
        }
        if request.group_id.is_empty() {
            return error_response(ErrorCode::INVALID_GROUP_ID);
        }
        let id = |name: &str| image.topics.by_name(name).map(|topic| topic.id);
        let requested: BTreeSet<Uuid> =
            request.topics.iter().filter_map(|topic| id(&topic.topic_name)).collect();
        let done = match delete_states(&groups, &shares, &request.group_id, Some(&requested)).await {
            Ok(done) => done,
            Err(error) => return error_response(error),
        };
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

/// Deletes all states of an empty share group.
pub(crate) async fn forget_group(
    groups: Arc<GroupCoordinator>,
    shares: Arc<SharePartitions>,
    group_id: GroupId,
) -> Result<(), ErrorCode> {
    let done = delete_states(&groups, &shares, &group_id, None).await?;
    done.into_values().find(|error| *error != ErrorCode::NONE).map_or(Ok(()), Err)
}

/// Deletes the states of an empty share group, for some topics or for all. Returns the result for each topic that had one.
async fn delete_states(
    groups: &Arc<GroupCoordinator>,
    shares: &Arc<SharePartitions>,
    group_id: &str,
    topics: Option<&BTreeSet<Uuid>>,
) -> Result<BTreeMap<Uuid, ErrorCode>, ErrorCode> {
    let partitions = groups.delete_share_states(group_id, topics).await?;
    let requests = partitions.iter().map(|partition| (partition, StateRequest::Delete));
    let results = ask_all(shares, &group_id.into(), requests).await;
    let mut done: BTreeMap<Uuid, ErrorCode> = BTreeMap::new();
    for ((topic, _), result) in results {
        let worst = done.entry(topic).or_default();
        *worst = result.err().unwrap_or(*worst);
    }
    let deleted = done.iter().filter(|(_, error)| **error == ErrorCode::NONE).map(|(topic, _)| *topic);
    groups.share_states_deleted(group_id, &deleted.collect()).await?;
    Ok(done)
}

fn error_response(error: ErrorCode) -> DeleteShareGroupOffsetsResponse {
    DeleteShareGroupOffsetsResponse::default()
        .with_error_code(error.code())
        .with_error_message(Some(StrBytes::from_static_str(error.message())))
}
