//! How a leader expands and shrinks its ISR.
//!
//! Invariant: only the controller changes the ISR. Until it responds to a proposal, the high watermark waits
//! for the members of both the current and the proposed ISR (Kafka's "maximal ISR").

use std::sync::Arc;

use metadata::partition::HANDOVER_PARTITION_EPOCH;
use net::monotonic_ms;
use protocol::ErrorCode;

use super::{Partition, PartitionState, Role};
use crate::replica::leader::FollowerFetch;

/// An ISR change to send to the controller.
pub(crate) struct IsrProposal {
    pub(crate) partition: Arc<Partition>,
    pub(crate) leader_epoch: i32,
    pub(crate) partition_epoch: i32,
    /// The proposed members, as pairs of broker id and broker epoch. An unknown epoch is -1.
    pub(crate) isr: Vec<(i32, i64)>,
}

impl IsrProposal {
    /// Whether this proposal is still valid, because the partition has not changed since it was made.
    pub(crate) fn is_current(&self) -> bool {
        let Some(state) = self.partition.lock_unless_stalled() else { return !self.partition.is_offline() };
        let unchanged =
            state.leader_epoch == self.leader_epoch && state.partition_epoch == self.partition_epoch;
        unchanged && state.is_elected()
    }
}

/// An ISR that the controller has committed.
pub(crate) struct CommittedIsr {
    pub(crate) isr: Vec<i32>,
    pub(crate) partition_epoch: i32,
}

impl PartitionState {
    /// If too few ISR members have disk space to satisfy `min.insync.replicas`, returns one of the followers
    /// that are short of space.
    pub(crate) fn needed_follower_without_space(&self) -> Option<i32> {
        let Role::Leader(leadership) = &self.role else { return None };
        let with_space = || leadership.followers_with_space(&self.isr);
        if with_space().count() + 1 >= self.min_isr() {
            return None;
        }
        self.isr.iter().copied().find(|id| *id != self.leader && with_space().all(|other| other != *id))
    }
}

impl Partition {
    /// Records a follower's fetch, which may advance the high watermark. Returns a proposal if the follower
    /// can join the ISR, or must leave it for lack of space.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if this replica does not lead, the follower is not assigned, or its broker
    /// epoch is stale.
    pub(crate) fn follower_fetched(
        self: &Arc<Self>,
        state: &mut PartitionState,
        fetch: FollowerFetch,
    ) -> Result<Option<IsrProposal>, ErrorCode> {
        let log_start = state.log.log_start_offset();
        let leader_end = state.log.log_end_offset();
        let PartitionState { role, isr, settings, .. } = state;
        let leadership = match role {
            Role::Leader(leadership) => leadership,
            // Nothing is committed during a recovery.
            Role::Recovering(_) => return Ok(None),
            Role::None | Role::Follower => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };

        let now_ms = monotonic_ms();
        let log_start_moved = leadership.log_start_offset(fetch.id) != fetch.log_start_offset;
        if !leadership.fetched(fetch, leader_end, now_ms) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        // Wake the DeleteRecords requests, which wait for the followers' log start offsets to advance.
        if log_start_moved {
            self.waiters.log_start_moved();
        }

        // Make any ISR proposal before advancing the high watermark. If the proposal adds this follower, the
        // high watermark must already wait for it.
        let may_join = |id, epoch| self.may_join_isr(id, epoch);
        let proposed = if !fetch.has_space && isr.contains(&fetch.id) {
            leadership.shrink(isr, leader_end, now_ms, settings.replica_lag_max_ms)
        } else {
            leadership.expand(isr, fetch.id, &(log_start..self.high_watermark()), may_join)
        };
        if self.advance_high_watermark(state) {
            self.waiters.readable(i64::MAX);
        }

        Ok(proposed.map(|isr| self.proposal(state, isr)))
    }

    /// Proposes an ISR without the lagging followers. `None` if there are none.
    pub(crate) fn shrink_isr(self: &Arc<Self>) -> Option<IsrProposal> {
        let mut state = self.lock_unless_stalled()?;
        let state = state.without_activating();
        let leader_end = state.log.log_end_offset();
        let lag_max_ms = state.settings.replica_lag_max_ms;

        let Role::Leader(leadership) = &mut state.role else { return None };
        let isr = leadership.shrink(&state.isr, leader_end, monotonic_ms(), lag_max_ms)?;
        Some(self.proposal(state, isr))
    }

    /// Called after an append. Proposes an ISR without the followers that have no disk space for the new
    /// records, so that these followers cannot be elected while they lack the records.
    pub(crate) fn shrink_isr_for_space(self: &Arc<Self>, state: &mut PartitionState) -> Option<IsrProposal> {
        let Role::Leader(leadership) = &mut state.role else { return None };
        if !leadership.has_member_out_of_space(&state.isr) {
            return None;
        }

        let lag_max_ms = state.settings.replica_lag_max_ms;
        let isr = leadership.shrink(&state.isr, state.log.log_end_offset(), monotonic_ms(), lag_max_ms)?;
        Some(self.proposal(state, isr))
    }

    /// Returns a proposal to elect a follower in place of this leader, which is short of disk space. Returns
    /// `None` if this replica should keep leading for now.
    pub(crate) fn handover(self: &Arc<Self>, state: &mut PartitionState) -> Option<IsrProposal> {
        // Wait until all records are committed. Otherwise the producers that are waiting for a commit would
        // get an error, and would send their records a second time.
        let (leader_end, min_isr) = (state.log.log_end_offset(), state.min_isr());
        if self.high_watermark() < leader_end {
            return None;
        }

        let Role::Leader(leadership) = &mut state.role else { return None };
        let successors = leadership.successors(&state.isr, leader_end, min_isr, monotonic_ms())?;
        tracing::info!("{}: offering the leadership to {successors:?}, which have free space", self.name);
        Some(IsrProposal { partition_epoch: HANDOVER_PARTITION_EPOCH, ..self.proposal(state, successors) })
    }

    fn proposal(self: &Arc<Self>, state: &PartitionState, isr: Vec<i32>) -> IsrProposal {
        let epoch = |id: i32| match &state.role {
            Role::Leader(leadership) => leadership.broker_epoch(id),
            _ => -1,
        };

        IsrProposal {
            partition: self.clone(),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: isr.into_iter().map(|id| (id, epoch(id))).collect(),
        }
    }

    /// Handles the controller's response to an ISR change that was proposed in the given leader epoch and
    /// partition epoch. `committed` is the new ISR, or `None` if the controller rejected the change.
    pub(crate) fn handle_isr_response(
        &self,
        leader_epoch: i32,
        partition_epoch: i32,
        committed: Option<CommittedIsr>,
    ) {
        let Ok(mut state) = self.lock_unless_offline() else { return };
        let state = &mut *state;
        let Role::Leader(leadership) = &mut state.role else { return };

        // Ignore the response if newer metadata has arrived first and cancelled this proposal. A newer
        // proposal may be pending by now, and must not be cleared.
        let is_stale = state.partition_epoch != partition_epoch;
        if state.leader_epoch != leader_epoch || is_stale {
            return;
        }

        // Adopt a committed ISR without waiting for the metadata. After a rejection, allow the next proposal.
        match committed {
            Some(committed) if committed.partition_epoch < state.partition_epoch => {}
            Some(committed) => {
                leadership.clear_pending_isr();
                state.isr = super::Brokers::from(&committed.isr[..]);
                state.partition_epoch = committed.partition_epoch;

                // A smaller ISR may allow the high watermark to advance.
                self.try_commit(state);
                self.waiters.wake_all();
            }
            None => leadership.clear_pending_isr(),
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata::partition::PartitionRegistration;

    use super::super::tests::partition;
    use super::*;

    /// Proposes to remove the follower from the ISR, as if it had been silent for ever.
    fn propose(partition: &Partition) -> Option<Vec<i32>> {
        let Role::Leader(leadership) = &mut partition.lock().role else {
            panic!("the replica does not lead")
        };
        leadership.shrink(&[1, 2], 100, i64::MAX / 2, 1)
    }

    #[test]
    fn response_to_an_old_isr_proposal_does_not_cancel_a_newer_proposal() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        let registration = PartitionRegistration {
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader: 1,
            leader_epoch: 1,
            partition_epoch: 5,
            ..PartitionRegistration::default()
        };
        partition.apply(&registration).unwrap();
        assert_eq!(propose(&partition), Some(vec![1]));

        partition.handle_isr_response(1, 4, None);
        assert_eq!(propose(&partition), None, "the first proposal is still pending");

        partition.handle_isr_response(1, 5, None);
        assert_eq!(propose(&partition), Some(vec![1]));
    }
}
