//! Authorizes the partitions of a fetch. A consumer needs Read on each topic, and a follower needs
//! ClusterAction.
//!
//! Invariant: a partition is added to a fetch session only after it has been authorized.

use std::collections::HashSet;

use metadata::authorizer::{Access, Resource, split_off};
use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::acl::Operation;

use crate::context::Context;
use crate::fetch_session::{FetchContext, NO_SESSION, PartitionRequest, SessionRequest};
use crate::wire::TopicKey;

/// Whether the client is authorized to act as a follower. The replica id in a request proves nothing, because
/// any client can set it.
pub(super) fn may_follow(access: &Access) -> bool {
    access.may_also(Operation::ClusterAction, Resource::CLUSTER)
}

/// Finds or opens the session of a request. Also returns the partitions that the client may not read.
///
/// If the request has a forbidden partition, no session is opened, and an existing session is closed. A
/// client assumes that every partition it has sent is in its session, and would not send the forbidden one
/// again. Without a session, its next request is a full fetch, in which every partition is authorized again.
pub(super) fn session(
    ctx: &Context,
    access: Option<&Access>,
    is_follower: bool,
    mut request: SessionRequest,
) -> Result<(FetchContext, Vec<PartitionRequest>), ErrorCode> {
    let Some(access) = access else {
        return Ok((ctx.sessions.resolve(request, net::monotonic_ms())?, Vec::new()));
    };

    let image = ctx.metadata.image();
    let mut denied = forbidden(&image, access, is_follower, &mut request.partitions);

    // Open a session only if no partition is denied, and at least one partition has passed an ACL check. A
    // consumer's partition with an unknown topic id does not count, because `forbidden` checks no ACL for it.
    let is_authorized = request.partitions.iter().any(|partition| match &partition.key.0 {
        TopicKey::Id(id) => is_follower || image.topics.by_id(*id).is_some(),
        TopicKey::Name(_) => true,
    });
    if !is_authorized || !denied.is_empty() {
        request.make_sessionless();
    }

    let mut fetch = ctx.sessions.resolve(request, net::monotonic_ms())?;
    if fetch.incremental {
        if !denied.is_empty() {
            ctx.sessions.close(std::mem::replace(&mut fetch.session_id, NO_SESSION));
            let denied_keys: HashSet<_> = denied.iter().map(|partition| &partition.key).collect();
            fetch.partitions.retain(|partition| !denied_keys.contains(&partition.key));
        }

        // Also authorize the partitions that are in the session but not in this request. Idle partitions need
        // no check, because they stop being idle when the ACLs change.
        denied.extend(forbidden(&image, access, is_follower, &mut fetch.partitions));
    }
    Ok((fetch, denied))
}

/// Takes the partitions that the client may not read out of `partitions`, and returns them.
pub(super) fn forbidden(
    image: &MetadataImage,
    access: &Access,
    is_follower: bool,
    partitions: &mut Vec<PartitionRequest>,
) -> Vec<PartitionRequest> {
    if !access.is_limited() || partitions.is_empty() {
        return Vec::new();
    }

    if is_follower {
        let may_follow = access.may(Operation::ClusterAction, Resource::CLUSTER);
        return if may_follow { Vec::new() } else { std::mem::take(partitions) };
    }

    // Authorize a topic only once for all its consecutive partitions.
    let topic = |partition: &PartitionRequest| partition.key.0.clone();
    let counts: Vec<(TopicKey, usize)> =
        partitions.chunk_by(|a, b| a.key.0 == b.key.0).map(|of| (topic(&of[0]), of.len())).collect();

    let mut decisions = Vec::with_capacity(partitions.len());
    for (key, count) in counts {
        let name = match &key {
            TopicKey::Name(name) => Some(&**name),
            TopicKey::Id(id) => image.topics.by_id(*id).map(|topic| &*topic.name),
        };
        // An unknown topic id is reported later, by the read.
        let is_allowed =
            name.is_none_or(|name| access.may_each(Operation::Read, Resource::topic(name), count));
        decisions.extend((0..count).map(|_| is_allowed));
    }

    let mut decisions = decisions.into_iter();
    split_off(partitions, |_| decisions.next().unwrap_or(false))
}
