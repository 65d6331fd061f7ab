//! Authorization of OffsetFetch, which requires Describe on each group and on each topic. A group's error
//! goes in each partition in version 1, at the top level in versions 2 to 7, and in the group's entry from
//! version 8.

use metadata::authorizer::{Access, Checked, Resource, split_off};
use protocol::StrBytes;
use protocol::acl::Operation;
use protocol::messages::*;

use super::{GROUP, TOPIC};
use crate::api::fill::fill;

/// Adds the denied topics to `$to`, with an error instead of offsets. `$to` is the response or, from version
/// 8, one group's entry in it.
macro_rules! add_denied {
    ($to:ident, $code:ident, $topics:expr) => {{
        fill!($to, $code, topics[t in $topics] {
            name = t.name.clone();
            partitions[p in &t.partition_indexes] {
                partition_index = *p; committed_offset = -1; metadata = Some(StrBytes::default()); code;
            };
        };);
    }};
}

/// Authorizes an OffsetFetch. A request for all of a group's topics gets only those that the client may
/// describe.
pub(crate) fn offset_fetch(
    access: &Access,
    version: i16,
    request: &mut OffsetFetchRequest,
) -> Checked<OffsetFetchResponse> {
    if version >= 8 { of_groups(access, request) } else { of_one_group(access, version, request) }
}

fn may_see(access: &Access, group_id: &GroupId) -> bool {
    access.may(Operation::Describe, Resource::group(group_id))
}

fn may_see_topic(access: &Access, name: &TopicName, partitions: usize) -> bool {
    access.may_each(Operation::Describe, Resource::topic(name), partitions)
}

fn of_one_group(
    access: &Access,
    version: i16,
    request: &mut OffsetFetchRequest,
) -> Checked<OffsetFetchResponse> {
    let topics = request.topics.as_mut();
    if !may_see(access, &request.group_id) {
        let mut denied = OffsetFetchResponse::default();
        // Version 1 has an error code only in each partition.
        if version == 1 {
            add_denied!(denied, GROUP, topics.into_iter().flatten());
        } else {
            denied.error_code = GROUP;
        }
        return Checked::Rejected(denied);
    }

    // A null list means all topics. Drop unauthorized ones silently, because an error would reveal their
    // names.
    let Some(topics) = topics else {
        let access = access.clone();
        return Checked::partly(move |response: &mut OffsetFetchResponse| {
            response.topics.retain(|topic| may_see_topic(&access, &topic.name, topic.partitions.len()));
        });
    };

    // An unauthorized topic that the client named gets an error, unless the whole request has failed.
    let denied = split_off(topics, |t| may_see_topic(access, &t.name, t.partition_indexes.len()));
    Checked::partly(move |response: &mut OffsetFetchResponse| {
        if response.error_code == 0 {
            add_denied!(response, TOPIC, denied);
        }
    })
}

fn of_groups(access: &Access, request: &mut OffsetFetchRequest) -> Checked<OffsetFetchResponse> {
    let denied = split_off(&mut request.groups, |group| may_see(access, &group.group_id));

    // Remove the unauthorized topics from each remaining group. `None` means that all topics were requested.
    let hidden: Vec<Option<Vec<_>>> = request
        .groups
        .iter_mut()
        .map(|group| {
            let topics = group.topics.as_mut()?;
            Some(split_off(topics, |t| may_see_topic(access, &t.name, t.partition_indexes.len())))
        })
        .collect();

    // The response has the groups in request order. Unauthorized topics get an error only if the client named
    // them.
    let access = access.clone();
    Checked::partly(move |response: &mut OffsetFetchResponse| {
        for (group, hidden) in response.groups.iter_mut().zip(hidden) {
            match hidden {
                None => group.topics.retain(|t| may_see_topic(&access, &t.name, t.partitions.len())),
                Some(hidden) if group.error_code == 0 => add_denied!(group, TOPIC, hidden),
                Some(_) => {}
            }
        }
        fill!(response, GROUP, groups[g in denied] { group_id = g.group_id; code; };);
    })
}
