//! Decides which partitions of a fetch session are idle. A partition is idle if the client already has all
//! its records and knows its current offsets.
//!
//! Requests skip an idle partition until the client lists it in a request, or until the partition notifies
//! the session of a change. All partitions are read again if the ACLs change, or if the session is used by a
//! different kind of reader, for example one with another isolation level.
//!
//! Although an idle partition is not read, every fetch in a follower's session counts as proof that the
//! follower is still caught up on that partition.
//!
//! Invariant: any change to a partition's offsets, role or ISR must notify its `waiters`.

use crate::api::fetch::read::{Limits, preferred, reader};
use crate::context::Context;
use crate::fetch_session::{FetchContext, UnchangedPartition};
use crate::replica::partition::{Partition, PartitionState};
use crate::replica::rules::{Input, Role};
use crate::replica::waiters::{IdleRegistration, WaitsFor};

/// Marks partitions as idle, so that later requests of the session skip them. `quiet` lists the partitions
/// that had nothing new in this fetch. Each is checked again under its lock before it is marked.
pub(super) fn mark_idle(ctx: &Context, fetch: &FetchContext, limits: &Limits, quiet: &[UnchangedPartition]) {
    // No partition notifies its waiters when its leader is cut off.
    if limits.follower.is_none() && ctx.replicas.has_lost_contact() {
        return;
    }

    let registrations = quiet.iter().filter_map(|quiet| {
        let request = &quiet.request;
        let partition = ctx.replicas.find(&request.key.0, request.key.1).ok()?;
        let is_redirected = |state: &PartitionState| preferred(ctx, state, request, limits).is_some();
        Some((&request.key, register(&partition, fetch, limits, quiet, is_redirected)?))
    });

    // Collect first, because no partition may be locked while the session is locked.
    fetch.set_idle(registrations.collect());
}

/// Registers a partition as idle in the session. Returns `None` if it is not idle, for example because it has
/// changed since it was read.
pub(crate) fn register(
    partition: &Partition,
    fetch: &FetchContext,
    limits: &Limits,
    quiet: &UnchangedPartition,
    is_redirected: impl FnOnce(&PartitionState) -> bool,
) -> Option<IdleRegistration> {
    let request = &quiet.request;
    let session = fetch.session.as_ref()?;
    let mut state = partition.lock_unless_stalled()?;

    // Reading again must yield nothing new: the same offsets, and no records, error or redirect.
    let reader = reader(request, limits);
    let offsets = partition.offsets(&state);
    let is_unchanged = (offsets.high_watermark, offsets.log_start) == quiet.sent_offsets
        && (offsets.bound(limits.bound)..=offsets.log_end).contains(&request.fetch_offset)
        && state.check_reader(&reader).is_ok()
        && state.diverging(&reader) == Ok(None)
        && !is_redirected(&state);
    let state = &mut *state;
    if !is_unchanged {
        return None;
    }

    let is_idle = match (&state.role, limits.follower) {
        (Role::Leader(_), Some(follower)) => {
            let log = request.log_start_offset..offsets.log_end;
            let input = Input::FollowerIdle { id: follower.id, log, last_fetch_ms: &session.last_fetch_ms };
            !partition.step(state, input).is_rejected
        }
        // For a consumer with a rack, the partition is idle only once every ISR member has fetched from this
        // leader. Until then, the consumer's preferred read replica may change, because a follower's first
        // fetch can make that follower eligible.
        (Role::Leader(leadership), None) => limits.rack.is_none() || leadership.have_all_fetched(&state.isr),
        _ => true,
    };
    if !is_idle {
        return None;
    }

    let waits_for = if limits.follower.is_some() { WaitsFor::Appends } else { WaitsFor::Commits };
    let registration = partition.waiters.add_idle(&session.idle, request.key.clone(), waits_for);

    // Check whether the replica is offline or deleted only after registering for notifications. Both changes
    // can happen without the partition's lock, so if the check came first, the session could miss a change
    // between the check and the registration.
    if partition.is_offline() || partition.is_deleted() {
        return None;
    }
    Some(registration)
}
