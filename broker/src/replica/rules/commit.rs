//! When a write is committed, and when it is acknowledged.
//!
//! A record is **committed** once the high watermark has passed it. Only then do consumers see it. A leader
//! moves its high watermark past a record when all of these hold:
//!
//! 1. The record is on the leader's disk.
//! 2. Every follower in the ISR has fetched beyond the record, which it does only after its own sync. A follower
//!    that is proposed for the ISR, or has caught up and may join it, counts too.
//! 3. The ISR has at least `min.insync.replicas` members (KIP-966).
//!
//! | A write with | is **acknowledged** when |
//! |---|---|
//! | `acks=all` | it is committed. So are the writes of coordinators, and transaction markers |
//! | `acks=1` | it is on the leader's disk |
//! | `acks=1`, at a leader that is handing over or [may have been replaced](super::doubt) | it is committed |
//! | `acks=0` | never. If the disk is far behind, the producer's next request waits for a sync |
//!
//! A leader that no replica could replace has no doubt. A write that must be committed is refused while the ISR
//! is too small. A leader that is [cut off](Replica::is_cut_off) refuses all writes except those with `acks=0`.
//!
//! If `flush.messages` turns syncs off, a record counts as being on the disk once it is appended
//! ([`super::syncs`]). A write that is still waiting when the leadership ends gets NOT_LEADER_OR_FOLLOWER.

use protocol::ErrorCode;

use super::{ClusterView, LogView, Replica, Role, Step};
use crate::config::TopicSettings;

/// The `acks` of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Acks {
    None,
    Leader,
    All,
}

impl Acks {
    /// From the field of a Produce request.
    pub(crate) fn of(acks: i16) -> Option<Self> {
        match acks {
            0 => Some(Self::None),
            1 => Some(Self::Leader),
            -1 => Some(Self::All),
            _ => None,
        }
    }
}

/// What a write must wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// The records below this offset must be on this replica's disk.
    Sync(i64),
    /// The high watermark must reach `offset`. As in Kafka, a request's timeout applies only to replication, so
    /// `times_out` is false if only the leader's own disk is awaited. If that hangs, the stall detector ends the wait.
    Commit { offset: i64, times_out: bool },
}

impl Replica {
    /// Checks that this replica accepts a client's write, and returns the `acks` that apply to it.
    pub(crate) fn admit(
        &self,
        requested: Acks,
        settings: &TopicSettings,
        cluster: &dyn ClusterView,
        now_ms: i64,
    ) -> Result<Acks, ErrorCode> {
        // A producer with acks=0 would not send its records again.
        if requested != Acks::None && self.is_cut_off(cluster, now_ms) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        let waits_for_isr = requested == Acks::Leader && self.is_in_doubt(cluster, now_ms);
        let acks = if waits_for_isr { Acks::All } else { requested };
        self.check_write(acks, settings).map(|()| acks)
    }

    /// Checks that this replica accepts a write with these `acks`.
    pub(crate) fn check_write(&self, acks: Acks, settings: &TopicSettings) -> Result<(), ErrorCode> {
        if !self.is_leader() {
            Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        } else if acks == Acks::All && self.isr.len() < self.required_isr(settings) {
            Err(ErrorCode::NOT_ENOUGH_REPLICAS)
        } else {
            Ok(())
        }
    }

    /// What the write that ends at `end` must wait for. `None` if the write is complete.
    pub(crate) fn awaited(&self, acks: Acks, end: i64, log: &LogView<'_>) -> Option<Awaited> {
        match acks {
            Acks::None => self.sync.backlog_end(log).map(Awaited::Sync),
            Acks::Leader => (self.durable_end(log) < end).then_some(Awaited::Sync(end)),
            Acks::All => (self.high_watermark < end).then(|| {
                let times_out = self.has_successor() || !self.must_sync(log);
                Awaited::Commit { offset: end, times_out }
            }),
        }
    }

    /// Advances a leader's high watermark as far as its disk and its followers allow.
    pub(super) fn advance_high_watermark(&mut self, step: &mut Step<'_>) {
        let Step { log, cluster, now_ms, effects } = step;
        let Role::Leader(leadership) = &self.role else { return };
        if self.high_watermark == log.end || self.isr.len() < self.required_isr(log.settings) {
            return;
        }

        let may_join = |id, epoch| cluster.may_join_isr(id, epoch);
        let lag_max_ms = log.settings.replica_lag_max_ms;
        let replicated = leadership.replicated_end(&self.isr, log.end, *now_ms, lag_max_ms, may_join);

        let committed = replicated.min(self.durable_end(log));
        if committed > self.high_watermark {
            self.high_watermark = committed;
            effects.high_watermark = Some(committed);
        }
    }

    /// Advances a follower's high watermark to the leader's, but not past the end of its own log. It can stay
    /// above that of a newly elected leader, because only a truncation lowers it.
    pub(super) fn follow_high_watermark(&mut self, of_leader: i64, step: &mut Step<'_>) {
        let committed = of_leader.min(step.log.end);
        if committed > self.high_watermark {
            self.high_watermark = committed;
            step.effects.high_watermark = Some(committed);
        }
    }

    /// The offset below which the records count as being on this replica's disk.
    pub(super) fn durable_end(&self, log: &LogView<'_>) -> i64 {
        if self.must_sync(log) { log.synced } else { log.end }
    }

    /// `min.insync.replicas`, but not more than the number of replicas.
    pub(crate) fn required_isr(&self, settings: &TopicSettings) -> usize {
        settings.min_insync_replicas().min(self.replicas.len().max(1))
    }
}
