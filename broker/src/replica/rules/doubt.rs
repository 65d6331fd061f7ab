//! Whether a leader can be sure that it still leads.
//!
//! The controller replaces a leader whose session has expired, and a leader that is cut off does not learn of
//! that. So a leader is *in doubt* from two thirds of a session after its last accepted heartbeat. The margin
//! allows for a shorter session on the controllers, and a false alarm costs only latency ([`super::commit`]).
//!
//! In ZooKeeper mode, heartbeats go to ZooKeeper, so they do not show that the controller can reach the leader. A
//! leader is therefore also in doubt when its ISR proposal has had no response for as long.

use super::{ClusterView, Replica, Role};

/// How long a heartbeat must be unanswered before it shows that the controller is out of reach. The clock alone
/// does not show that, because this process may have been paused.
const UNANSWERED_MS: i64 = 1_000;

/// A broker's contact with the controller, or with ZooKeeper. All times are on the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Contact {
    /// The broker is sure of its leaderships from this time on, until `lost_at_ms`.
    sure_from_ms: i64,
    lost_at_ms: i64,
    /// When the first heartbeat after the last accepted one was sent.
    asked_ms: i64,
    /// How long a follower, or the response to a proposal, may be missing.
    patience_ms: i64,
    /// Whether the broker is handing its leaderships over.
    is_leaving: bool,
}

/// The settings that determine how long a heartbeat vouches for a broker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    pub(crate) session_ms: i64,
    pub(crate) heartbeat_interval_ms: i64,
    /// `replica.fetch.wait.max.ms`, which is the longest time between a follower's fetches.
    pub(crate) fetch_wait_ms: i64,
}

impl Default for Contact {
    /// The contact before the first heartbeat, when the broker serves no clients yet.
    fn default() -> Self {
        Self {
            sure_from_ms: i64::MIN,
            lost_at_ms: i64::MAX,
            asked_ms: i64::MAX,
            patience_ms: i64::MAX,
            is_leaving: false,
        }
    }
}

impl Contact {
    /// The contact after a heartbeat has been sent.
    pub(crate) fn asked(self, now_ms: i64) -> Self {
        Self { asked_ms: self.asked_ms.min(now_ms), ..self }
    }

    /// The contact after the controller has accepted a heartbeat that was sent at `sent_ms`.
    pub(crate) fn renewed(self, sent_ms: i64, timing: Timing, now_ms: i64) -> Self {
        let valid_ms = (timing.session_ms * 2 / 3).max(timing.heartbeat_interval_ms * 3 / 2);

        // The controller accepts the heartbeats of a returning broker at once. The doubt lasts longer, so that the
        // metadata with any new leaders can arrive.
        let sure_from_ms = if self.is_lost(now_ms) { now_ms + valid_ms } else { self.sure_from_ms };
        let patience_ms = valid_ms.max(timing.fetch_wait_ms * 2);
        Self { sure_from_ms, lost_at_ms: sent_ms + valid_ms, asked_ms: i64::MAX, patience_ms, ..self }
    }

    /// The contact of a broker that has begun to shut down.
    pub(crate) fn leaving(self) -> Self {
        Self { is_leaving: true, ..self }
    }

    pub(crate) fn is_lost(self, now_ms: i64) -> bool {
        now_ms >= self.lost_at_ms
    }
}

impl Replica {
    /// Whether the controller could elect another replica in place of this leader, without an unclean election.
    pub(super) fn has_successor(&self) -> bool {
        // The controller may have added a proposed member, although its response has not arrived.
        let has_proposal = matches!(&self.role, Role::Leader(leadership) if leadership.has_pending_isr());
        self.isr.len() > 1 || self.has_eligible_replicas || has_proposal
    }

    /// Whether this leader is handing over, or may have been replaced.
    pub(super) fn is_in_doubt(&self, cluster: &dyn ClusterView, now_ms: i64) -> bool {
        let is_unsure =
            |contact: Contact| contact.is_leaving || now_ms < contact.sure_from_ms || contact.is_lost(now_ms);
        self.has_successor()
            && (is_unsure(cluster.contact())
                || self.is_proposal_overdue(cluster, now_ms)
                || self.is_stepping_aside())
    }

    pub(super) fn is_handing_over(&self, cluster: &dyn ClusterView) -> bool {
        cluster.contact().is_leaving || self.is_stepping_aside()
    }

    fn is_proposal_overdue(&self, cluster: &dyn ClusterView, now_ms: i64) -> bool {
        let Role::Leader(leadership) = &self.role else { return false };
        leadership.has_pending_isr() && now_ms - leadership.proposed_ms > cluster.contact().patience_ms
    }

    /// Whether this leader hears no controller, and misses a follower that it needs. It can neither commit nor
    /// shrink its ISR, so it sends its clients away to look for a new leader.
    pub(crate) fn is_cut_off(&self, cluster: &dyn ClusterView, now_ms: i64) -> bool {
        let Role::Leader(leadership) = &self.role else { return false };
        let is_stuck = |contact: Contact| {
            let is_silent = |heard_ms| now_ms - heard_ms > contact.patience_ms;
            let is_unanswered = contact.is_lost(now_ms) && contact.asked_ms <= now_ms - UNANSWERED_MS;
            (is_unanswered || self.is_proposal_overdue(cluster, now_ms))
                && leadership.all_heard_ms(&self.isr).is_none_or(is_silent)
        };
        self.has_successor() && is_stuck(cluster.contact())
    }
}
