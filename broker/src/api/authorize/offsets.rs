//! OffsetFetch: Describe on each group and on each topic. Its response has three forms.

use metadata::authorizer::{Access, Checked, Resource, split_off};
use protocol::StrBytes;
use protocol::acl::Operation;
use protocol::messages::*;

use super::{GROUP, TOPIC};
use crate::api::fill::fill;

/// Adds topics without offsets to a response or, from version 8 on, to one of its groups.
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

/// Checks a request. Of all topics of a group, the response has only those that the client may see.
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
        return Checked::Refused(denied);
    }
    let Some(topics) = topics else {
        let access = access.clone();
        return Checked::partly(move |response: &mut OffsetFetchResponse| {
            response.topics.retain(|topic| may_see_topic(&access, &topic.name, topic.partitions.len()));
        });
    };
    let denied = split_off(topics, |t| may_see_topic(access, &t.name, t.partition_indexes.len()));
    Checked::partly(move |response: &mut OffsetFetchResponse| {
        if response.error_code == 0 {
            add_denied!(response, TOPIC, denied);
        }
    })
}

fn of_groups(access: &Access, request: &mut OffsetFetchRequest) -> Checked<OffsetFetchResponse> {
    let denied = split_off(&mut request.groups, |group| may_see(access, &group.group_id));
    // For each group that is left: the topics that the client may not see. `None`: it asks for all topics.
    let hidden: Vec<Option<Vec<_>>> = request
        .groups
        .iter_mut()
        .map(|group| {
            let topics = group.topics.as_mut()?;
            Some(split_off(topics, |t| may_see_topic(access, &t.name, t.partition_indexes.len())))
        })
        .collect();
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
