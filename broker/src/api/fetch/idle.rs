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

/// Later requests of the session leave out those of these partitions that are idle.
pub(super) fn set_aside(ctx: &Context, fetch: &FetchContext, limits: &Limits, quiet: &[Quiet]) {
    let places = quiet.iter().filter_map(|quiet| {
        let request = &quiet.request;
        let partition = ctx.replicas.find(&request.key.0, request.key.1).ok()?;
        let is_redirected = |state: &PartitionState| preferred(ctx, state, request, limits).is_some();
        Some((&request.key, place(&partition, fetch, limits, quiet, is_redirected)?))
    });
    // No partition is locked while the session is.
    fetch.set_idle(places.collect());
}

/// `None` if the partition is not idle. It may have changed since it was read.
pub(crate) fn place<L: ReplicaLog>(
    partition: &Partition<L>,
    fetch: &FetchContext,
    limits: &Limits,
    quiet: &Quiet,
    is_redirected: impl FnOnce(&PartitionState<L>) -> bool,
) -> Option<IdleRegistration> {
    let (request, session) = (&quiet.request, fetch.session.as_ref()?);
    let mut state = partition.try_enter()?;
    let (reader, offsets) = (reader(request, limits), partition.offsets(&state));
    let is_idle = (offsets.high_watermark, offsets.log_start) == quiet.sent_offsets
        && (offsets.bound(limits.bound)..=offsets.log_end).contains(&request.fetch_offset)
        && state.check_reader(&reader).is_ok()
        && state.diverging(&reader) == Ok(None)
        && !is_redirected(&state);
    let state = &mut *state;
    let is_idle = is_idle
        && match (&mut state.role, limits.follower) {
            // Until then, the next response may have another high watermark, or the follower may join the ISR.
            (Role::Leader(leadership), Some(follower)) => {
                offsets.high_watermark == offsets.log_end
                    && state.isr.contains(&follower.id)
                    && leadership.set_idle(
                        follower.id,
                        request.log_start_offset..offsets.log_end,
                        &session.last_fetch_ms,
                    )
            }
            // The first fetch of a follower may make it the preferred replica.
            (Role::Leader(leadership), None) => limits.rack.is_none() || leadership.has_heard(&state.isr),
            _ => true,
        };
    let waits_for = if limits.follower.is_some() { WaitsFor::Appends } else { WaitsFor::Commits };
    let place = is_idle.then(|| partition.waiters.add_idle(&session.idle, request.key.clone(), waits_for))?;
    // These two change without the lock.
    (!partition.is_offline() && !partition.is_deleted()).then_some(place)
}
