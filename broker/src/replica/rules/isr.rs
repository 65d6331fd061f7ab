//! How a leader expands and shrinks its ISR.
//!
//! Invariant: only the controller changes the ISR. Until it responds to a proposal, the high watermark waits
//! for the members of both the current and the proposed ISR (Kafka's "maximal ISR").

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use metadata::partition::HANDOVER_PARTITION_EPOCH;

use super::leadership::FollowerFetch;
use super::{Acks, Brokers, Notice, Replica, Role, Step};
use crate::config::TopicSettings;

/// How long a handover waits for all followers, before it goes on with those that have every record.
const HANDOVER_PATIENCE_MS: i64 = 3_000;

/// An ISR to propose to the controller, and the epochs in which it was chosen.
#[derive(Clone, Debug)]
pub(crate) struct IsrChange {
    pub(crate) leader_epoch: i32,
    pub(crate) partition_epoch: i32,
    /// The members, as pairs of broker id and broker epoch. An unknown epoch is -1.
    pub(crate) isr: Vec<(i32, i64)>,
}

/// An ISR that the controller has committed.
pub(crate) struct CommittedIsr {
    pub(crate) isr: Vec<i32>,
    pub(crate) partition_epoch: i32,
}

impl Replica {
    /// If too few ISR members have disk space to satisfy `min.insync.replicas`, returns one of the followers
    /// that are short of space.
    pub(crate) fn needed_follower_without_space(&self, settings: &TopicSettings) -> Option<i32> {
        let Role::Leader(leadership) = &self.role else { return None };
        let with_space = || leadership.followers_with_space(&self.isr);
        if with_space().count() + 1 >= self.required_isr(settings) {
            return None;
        }
        self.isr.iter().copied().find(|id| *id != self.leader && with_space().all(|other| other != *id))
    }

    /// Records a follower's fetch, after which the follower may join the ISR, or must leave it for lack of
    /// space. Rejects the fetch if this replica does not lead, the follower is not assigned, or its broker epoch
    /// is stale.
    pub(super) fn follower_fetched(&mut self, fetch: FollowerFetch, step: &mut Step<'_>) {
        let Step { log, cluster, now_ms, effects } = step;
        let is_member = self.isr.contains(&fetch.id);
        let is_handing_over = !is_member && self.is_handing_over(*cluster);
        let Role::Leader(leadership) = &mut self.role else {
            // Nothing is committed during a recovery, but its followers may fetch.
            effects.is_rejected = !self.is_elected();
            return;
        };

        let has_log_start_moved = leadership.log_start_offset(fetch.id) != fetch.log_start_offset;
        if !leadership.fetched(fetch, log.end, *now_ms) {
            effects.is_rejected = true;
            return;
        }
        effects.wake_deletions = has_log_start_moved;

        // This comes before the high watermark advances, which must already wait for a proposed member.
        let may_join = |id, epoch| cluster.may_join_isr(id, epoch);
        let proposed = if !fetch.has_space && is_member {
            leadership.shrink(&self.isr, log.end, *now_ms, log.settings.replica_lag_max_ms)
        } else {
            // A successor needs every acknowledged record, even if the high watermark is lower.
            let required_end =
                self.high_watermark.max(if is_handing_over { leadership.answered_end } else { 0 });
            leadership.expand(&self.isr, fetch.id, &(log.start..required_end), may_join)
        };
        effects.propose = proposed.map(|isr| self.change_to(isr));
    }

    /// Lets a follower's fetch session skip this partition, if all records are committed and the follower is in
    /// the ISR. Until then, the leader needs its fetches to advance the high watermark or to expand the ISR.
    pub(super) fn follower_idle(
        &mut self,
        id: i32,
        log: Range<i64>,
        last_fetch_ms: &Arc<AtomicI64>,
        step: &Step<'_>,
    ) -> bool {
        let Role::Leader(leadership) = &mut self.role else { return true };
        self.high_watermark == step.log.end
            && self.isr.contains(&id)
            && leadership.set_idle(id, log, last_fetch_ms)
    }

    /// Proposes an ISR without the followers that lag.
    pub(super) fn remove_lagging(&mut self, step: &mut Step<'_>) {
        self.shrink_isr(step);
        step.effects.notice = step.effects.propose.is_some().then_some(Notice::FollowersLag);
    }

    /// The offset below which this leader's producers may have gone on without waiting for a commit.
    pub(crate) fn answered_end(&self) -> Option<i64> {
        let Role::Leader(leadership) = &self.role else { return None };
        Some(leadership.answered_end)
    }

    /// Rejects a handover while the controller could elect a follower that lacks records below `end`.
    pub(super) fn hand_over(&mut self, end: i64, began_ms: i64, step: &mut Step<'_>) {
        let is_cut_off = self.is_cut_off(step.cluster, step.now_ms);
        let Role::Leader(leadership) = &mut self.role else { return };
        let behind = leadership.members_behind(&self.isr, end);
        if self.high_watermark >= end || behind.is_empty() {
            return;
        }

        // A follower that takes longer than this leaves the ISR anyway, if a controller can remove it.
        let waited_ms = step.now_ms - began_ms;
        if is_cut_off || waited_ms > step.log.settings.replica_lag_max_ms {
            step.effects.notice = Some(Notice::HandsOverDespiteLag);
            return;
        }
        step.effects.is_rejected = true;

        // Slow followers are removed once another one has everything. Until then, the partition needs them.
        let remaining: Vec<i32> = self.isr.iter().copied().filter(|id| !behind.contains(id)).collect();
        if waited_ms >= HANDOVER_PATIENCE_MS && (2..self.isr.len()).contains(&remaining.len()) {
            step.effects.propose = leadership.propose(remaining).map(|isr| self.change_to(isr));
            step.effects.notice = step.effects.propose.is_some().then_some(Notice::FollowersLag);
        }
    }

    /// Records an append. Proposes an ISR without the followers that have no disk space for the new records, so
    /// that these followers cannot be elected while they lack the records.
    pub(super) fn appended(&mut self, acks: Acks, is_marker: bool, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        leadership.appended((!is_marker).then_some(step.log.end));
        if acks != Acks::All {
            leadership.answered_end = step.log.end;
        }

        if leadership.has_member_out_of_space(&self.isr) {
            self.shrink_isr(step);
        }
    }

    fn shrink_isr(&mut self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let lag_max_ms = step.log.settings.replica_lag_max_ms;
        let remaining = leadership.shrink(&self.isr, step.log.end, step.now_ms, lag_max_ms);
        step.effects.propose = remaining.map(|isr| self.change_to(isr));
    }

    /// Proposes to elect a follower in place of this leader, which is short of disk space.
    pub(super) fn offer_leadership(&mut self, step: &mut Step<'_>) {
        // Wait until all records are committed. Otherwise the producers that are waiting for a commit would
        // get an error, and would send their records a second time.
        if self.high_watermark < step.log.end {
            return;
        }

        let min_isr = self.required_isr(step.log.settings);
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(isr) = leadership.successors(&self.isr, step.log.end, min_isr, step.now_ms) else { return };
        step.effects.propose =
            Some(IsrChange { partition_epoch: HANDOVER_PARTITION_EPOCH, ..self.change_to(isr) });
        step.effects.notice = Some(Notice::OffersLeadership);
    }

    fn change_to(&self, isr: Vec<i32>) -> IsrChange {
        let broker_epoch = |id: i32| match &self.role {
            Role::Leader(leadership) => leadership.broker_epoch(id),
            _ => -1,
        };

        let isr = isr.into_iter().map(|id| (id, broker_epoch(id))).collect();
        IsrChange { leader_epoch: self.leader_epoch, partition_epoch: self.partition_epoch, isr }
    }

    pub(super) fn isr_response(
        &mut self,
        (leader_epoch, partition_epoch): (i32, i32),
        committed: Option<CommittedIsr>,
        step: &mut Step<'_>,
    ) {
        let Role::Leader(leadership) = &mut self.role else { return };

        // Ignore the response if newer metadata has arrived first and cancelled this proposal. A newer
        // proposal may be pending by now, and must not be cleared.
        let is_stale = self.partition_epoch != partition_epoch;
        if self.leader_epoch != leader_epoch || is_stale {
            return;
        }

        // Adopt a committed ISR without waiting for the metadata. After a rejection, allow the next proposal.
        match committed {
            Some(committed) if committed.partition_epoch < self.partition_epoch => {}
            Some(committed) => {
                leadership.clear_pending_isr();
                self.isr = Brokers::from(&committed.isr[..]);
                self.partition_epoch = committed.partition_epoch;
                step.effects.wake_all = true;
            }
            None => leadership.clear_pending_isr(),
        }
    }
}
