//! Decides which partitions of a fetch session are idle: the client has all their records and their current offsets.
//!
//! Requests skip an idle partition until the client names it or the partition notifies the session of a change. All
//! partitions are checked again when the ACLs change or a different kind of reader uses the session. A follower counts
//! as caught up on an idle partition as of the latest fetch in its session.
//!
//! Invariant: any change to a partition's offsets, role or ISR must notify its `waiters`.

use crate::api::fetch::read::{Limits, preferred, reader};
use crate::context::Context;
use crate::fetch_session::{FetchContext, Quiet};
use crate::replica::log::ReplicaLog;
use crate::replica::partition::{Partition, PartitionState, Role};
use crate::replica::waiters::{IdleRegistration, WaitsFor};

/// Marks those of the unchanged partitions that are idle, so that later requests of the session skip them.
pub(super) fn mark_idle(ctx: &Context, fetch: &FetchContext, limits: &Limits, quiet: &[Quiet]) {
    let places = quiet.iter().filter_map(|quiet| {
        let request = &quiet.request;
        let partition = ctx.replicas.find(&request.key.0, request.key.1).ok()?;
        let is_redirected = |state: &PartitionState| preferred(ctx, state, request, limits).is_some();
        Some((&request.key, place(&partition, fetch, limits, quiet, is_redirected)?))
    });

    // Collect first, because no partition may be locked while the session is locked.
    fetch.set_idle(places.collect());
}

/// Registers a partition as idle in the session. Returns `None` if it is not idle, for example because it has
/// changed since it was read.
pub(crate) fn place<L: ReplicaLog>(
    partition: &Partition<L>,
    fetch: &FetchContext,
    limits: &Limits,
    quiet: &Quiet,
    is_redirected: impl FnOnce(&PartitionState<L>) -> bool,
) -> Option<IdleRegistration> {
    let request = &quiet.request;
    let session = fetch.session.as_ref()?;
    let mut state = partition.try_enter()?;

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

    let is_idle = match (&mut state.role, limits.follower) {
        // A follower's fetches still matter while the high watermark can move or the follower can join the ISR.
        (Role::Leader(leadership), Some(follower)) => {
            let follower_log = request.log_start_offset..offsets.log_end;
            offsets.high_watermark == offsets.log_end
                && state.isr.contains(&follower.id)
                && leadership.set_idle(follower.id, follower_log, &session.last_fetch_ms)
        }
        // A follower's first fetch may make it the preferred read replica of this consumer.
        (Role::Leader(leadership), None) => limits.rack.is_none() || leadership.have_all_fetched(&state.isr),
        _ => true,
    };
    if !is_idle {
        return None;
    }

    let waits_for = if limits.follower.is_some() { WaitsFor::Appends } else { WaitsFor::Commits };
    let registration = partition.waiters.add_idle(&session.idle, request.key.clone(), waits_for);

    // These flags change without the lock, so they must be checked after registering.
    if partition.is_offline() || partition.is_deleted() {
        return None;
    }
    Some(registration)
}
