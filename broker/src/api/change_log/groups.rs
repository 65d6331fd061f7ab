//! The changes of groups and their offsets.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::ResponseFuture;
use metadata::authorizer::Completion;
use metadata::change_log::{Quoted, partition};
use protocol::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, LeaveGroupRequest, LeaveGroupResponse, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse,
};

use super::{Intent, Outcome, Part, WHOLE};
use crate::api::call::Client;
use crate::context::Context;

/// After this many commits in a row for one partition, a connection counts as a consumer's.
const LOGGED_COMMITS: u32 = 3;

/// The committed offsets of a group for these partitions, or for all.
fn committed(ctx: &Context, group: &str, topics: Option<&[(&str, Vec<i32>)]>) -> BTreeMap<Part, i64> {
    let topics =
        topics.map(|topics| Vec::from_iter(topics.iter().map(|(name, indexes)| (*name, &indexes[..]))));
    let ResponseFuture::Ready(Some(Ok(fetched))) = ctx.groups.fetch(group, topics.as_deref(), false) else {
        return BTreeMap::new();
    };

    let offsets = fetched.iter().flat_map(|(topic, partitions)| {
        let known = partitions.iter().filter(|fetched| fetched.offset >= 0);
        known.map(|fetched| ((topic.to_string(), fetched.partition), fetched.offset))
    });
    offsets.collect()
}

fn deleted_offset(group: &str, (topic, index): &Part, offset: i64) -> String {
    format!("Deleted the offset {offset} of group {} for {}", Quoted(group), partition(topic, *index))
}

/// A commit from outside the group is how tools reset offsets. Consumers that assign their own partitions
/// commit in the same way, and [`Committers`](crate::metrics::Committers) tells the two apart.
pub(crate) fn offset_commit(
    ctx: &Context,
    client: &Client,
    request: &OffsetCommitRequest,
) -> Option<Completion<OffsetCommitResponse>> {
    if request.generation_id_or_member_epoch >= 0 {
        return None;
    }

    let group = request.group_id.as_str();
    let topics = request.topics.iter().map(|topic| {
        (topic.name.as_str(), Vec::from_iter(topic.partitions.iter().map(|asked| asked.partition_index)))
    });
    let old = committed(ctx, group, Some(&Vec::from_iter(topics)));
    let now_ms = net::monotonic_ms();

    let mut intent = Intent::of(client);
    for topic in &request.topics {
        for asked in &topic.partitions {
            let index = asked.partition_index;
            let to = asked.committed_offset;
            let from = old.get(&(topic.name.to_string(), index)).copied();
            let in_a_row = ctx.metrics.committers.count(client.peer, group, (&topic.name, index), now_ms);
            let is_progress = in_a_row > LOGGED_COMMITS && from.is_none_or(|from| from < to);
            if is_progress || from == Some(to) {
                continue;
            }

            let from = from.map_or("none".to_owned(), |offset| offset.to_string());
            let name = partition(&topic.name, index);
            let change =
                format!("Changed the offset of group {} for {name} from {from} to {to}", Quoted(group));
            let notice =
                if in_a_row == LOGGED_COMMITS { " (its further progress is not logged)" } else { "" };
            intent.add(&topic.name, index, change + notice);
        }
    }

    intent.log_after(|response: &OffsetCommitResponse| {
        let results = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|one| Outcome::of(&topic.name, one.partition_index, one.error_code))
        });
        results.collect()
    })
}

pub(crate) fn offset_delete(
    ctx: &Context,
    client: &Client,
    request: &OffsetDeleteRequest,
) -> Option<Completion<OffsetDeleteResponse>> {
    let topics = request.topics.iter().map(|topic| {
        (topic.name.as_str(), Vec::from_iter(topic.partitions.iter().map(|asked| asked.partition_index)))
    });

    let mut intent = Intent::of(client);
    for (part, offset) in committed(ctx, &request.group_id, Some(&Vec::from_iter(topics))) {
        intent.add(&part.0, part.1, deleted_offset(&request.group_id, &part, offset));
    }

    intent.log_after(|response: &OffsetDeleteResponse| {
        let results = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|one| Outcome::of(&topic.name, one.partition_index, one.error_code))
        });
        results.collect()
    })
}

pub(crate) fn delete_groups(
    ctx: &Context,
    client: &Client,
    request: &DeleteGroupsRequest,
) -> Option<Completion<DeleteGroupsResponse>> {
    let mut intent = Intent::of(client);
    for group in BTreeSet::from_iter(request.groups_names.iter().map(|group| group.as_str())) {
        intent.add(group, WHOLE, format!("Deleted group {}", Quoted(group)));
        for (part, offset) in committed(ctx, group, None) {
            intent.add(group, WHOLE, deleted_offset(group, &part, offset));
        }
    }

    intent.log_after(|response: &DeleteGroupsResponse| {
        response
            .results
            .iter()
            .map(|result| Outcome::of(&result.group_id, WHOLE, result.error_code))
            .collect()
    })
}

/// An admin client names a static member by its instance id alone, or gives this reason.
const REMOVED_BY_ADMIN: &str = "member was removed by an admin";

pub(crate) fn leave_group(
    _ctx: &Context,
    client: &Client,
    request: &LeaveGroupRequest,
) -> Option<Completion<LeaveGroupResponse>> {
    let mut intent = Intent::of(client);
    for member in &request.members {
        // A member id starts with the client id, so one that does not belongs to another client.
        let is_own =
            member.member_id.strip_prefix(&client.client_id).is_some_and(|rest| rest.starts_with('-'));
        let is_static = member.group_instance_id.is_some() && !member.member_id.is_empty();
        if (is_own || is_static) && member.reason.as_deref() != Some(REMOVED_BY_ADMIN) {
            continue;
        }

        let name = member.group_instance_id.as_ref().unwrap_or(&member.member_id);
        intent.add(
            name,
            WHOLE,
            format!("Removed member {} from group {}", Quoted(name), Quoted(&request.group_id)),
        );
    }

    intent.log_after(|response: &LeaveGroupResponse| {
        let results = response.members.iter().map(|member| {
            Outcome::of(
                member.group_instance_id.as_ref().unwrap_or(&member.member_id),
                WHOLE,
                member.error_code,
            )
        });
        results.collect()
    })
}

pub(crate) fn delete_share_group_offsets(
    _ctx: &Context,
    client: &Client,
    request: &DeleteShareGroupOffsetsRequest,
) -> Option<Completion<DeleteShareGroupOffsetsResponse>> {
    let group = Quoted(&request.group_id);
    let mut intent = Intent::of(client);
    for topic in &request.topics {
        let name = &topic.topic_name;
        intent.add(
            name,
            WHOLE,
            format!("Deleted the offsets of share group {group} for topic {}", Quoted(name)),
        );
    }

    intent.log_after(|response: &DeleteShareGroupOffsetsResponse| {
        response
            .responses
            .iter()
            .map(|topic| Outcome::of(&topic.topic_name, WHOLE, topic.error_code))
            .collect()
    })
}
