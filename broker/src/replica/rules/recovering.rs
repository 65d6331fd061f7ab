//! A replica that was elected, but must first find out which replica has the most records.
//!
//! During this recovery the replica serves no clients. It starts leading when the metadata shows that the
//! recovery has ended.
//!
//! If another replica has more records, this one hands the leadership over in two steps. First it adds the
//! other replica to the ISR. Then it leaves the ISR itself, by briefly reporting its own log directory as
//! lost. ZooKeeper mode has no such report. There the broker registers again instead, which makes the
//! controller remove it from all ISRs.
//!
//! Invariant: this replica does not decide to lead while a live follower is known to have more records and
//! could take over ([`Comparison::HasMore`]). There are two exceptions: the cluster does not support a
//! handover, or fault injection keeps that follower out of the ISR.

use std::collections::BTreeMap;

use metadata::partition::{LeaderRecoveryState, PartitionRegistration};

use super::{IsrChange, Notice, Replica, Role, Step};
use crate::replica::loss::Loss;
use crate::replica::recovery::{
    Comparison, LIVE_REPLICA_TIMEOUT_MS, LogEnd, MissingRecords, Peer, RecoveryAction, next_action,
};

/// How long a recovering leader waits for the controller to act before it repeats a request. The request is
/// either an ISR proposal or the report that this replica is lost.
pub(super) const PROPOSE_AGAIN_MS: i64 = 3_000;

/// The state of a leader during its recovery.
#[derive(Debug)]
pub(crate) struct Recovery {
    began_ms: i64,
    /// For each follower that has fetched, by broker id: its broker epoch, and how far its log reaches.
    reported: BTreeMap<i32, (i64, (LogEnd, Comparison))>,
    /// The last ISR proposal: the partition epoch in which it was made, and its time in milliseconds.
    proposed: Option<(i32, i64)>,
    /// When this replica was last reported to the controller as lost, in order to hand over the leadership.
    reported_lost_ms: Option<i64>,
    /// Whether the partition's leader recovery state in the metadata is RECOVERING. If so, the controller
    /// must be notified when the recovery ends.
    pub(crate) is_marked_recovering: bool,
    has_warned: bool,
}

impl Recovery {
    /// Starts a recovery if a newly elected leader needs one, and otherwise returns `None`.
    pub(super) fn needed(
        registration: &PartitionRegistration,
        loss: Loss,
        is_zookeeper_mode: bool,
        now_ms: i64,
    ) -> Option<Self> {
        // A sole replica has no other log to compare with.
        if registration.replicas.len() <= 1 {
            return None;
        }

        // A recovery is needed if the metadata says so. It is also needed if this replica may have lost
        // records without the controller knowing, which can happen in two ways:
        // - The replica is the only ISR member. Without eligible leader replicas (KIP-966), the last member
        //   stays in the ISR even after a crash.
        // - The cluster is in ZooKeeper mode, where a newly elected Apache Kafka controller does not notice
        //   that a broker has restarted.
        let is_marked_recovering = registration.leader_recovery_state == LeaderRecoveryState::Recovering;
        let has_unnoticed_loss = loss != Loss::None && (is_zookeeper_mode || registration.isr.len() == 1);
        if !is_marked_recovering && !has_unnoticed_loss {
            return None;
        }

        Some(Self {
            began_ms: now_ms,
            reported: BTreeMap::new(),
            proposed: None,
            reported_lost_ms: None,
            is_marked_recovering,
            has_warned: false,
        })
    }

    /// Whether the recovery continues after this metadata change. If the metadata marked the leader as
    /// RECOVERING, the recovery ends when the controller clears that state. The caller has checked that this
    /// replica is the only ISR member.
    pub(super) fn continues(&self, registration: &PartitionRegistration) -> bool {
        !self.is_marked_recovering || registration.leader_recovery_state == LeaderRecoveryState::Recovering
    }
}

impl Replica {
    pub(super) fn follower_reported(&mut self, id: i32, broker_epoch: i64, log: (LogEnd, Comparison)) {
        if let Role::Recovering(recovery) = &mut self.role {
            recovery.reported.insert(id, (broker_epoch, log));
        }
    }

    /// Takes the next step of a recovery.
    pub(super) fn recover(&mut self, step: &mut Step<'_>) {
        let Step { log, cluster, now_ms, effects } = step;
        let now_ms = *now_ms;
        let Role::Recovering(recovery) = &mut self.role else { return };

        // The second step of a handover: the successor is in the ISR, so this replica can leave it.
        if self.isr.len() > 1 {
            if recovery.reported_lost_ms.is_none_or(|at| now_ms - at >= PROPOSE_AGAIN_MS) {
                recovery.reported_lost_ms = Some(now_ms);
                effects.report_lost = true;
            }
            return;
        }

        // Give the controller time to act on the last proposal.
        if let Some((partition_epoch, proposed_ms)) = recovery.proposed
            && partition_epoch == self.partition_epoch
            && now_ms - proposed_ms < PROPOSE_AGAIN_MS
        {
            return;
        }

        // Compare the followers' logs with this one, and decide whether to wait, lead or hand over.
        let broker_epoch = |id: i32| recovery.reported.get(&id).map_or(-1, |(epoch, _)| *epoch);
        let peer = |&id: &i32| Peer {
            id,
            is_alive: cluster.may_join_isr(id, broker_epoch(id)),
            reported: recovery.reported.get(&id).map(|(_, log)| *log),
        };
        let others = self.replicas.iter().filter(|id| **id != self.me && cluster.can_hand_over_to(**id));
        let peers: Vec<Peer> = others.map(peer).collect();
        let waited_ms = now_ms - recovery.began_ms;
        let missing = MissingRecords::of(self.loss, log.start..log.end);

        let mut isr = vec![(self.me, -1)];
        match next_action(&peers, missing, waited_ms) {
            RecoveryAction::Wait => {
                if waited_ms > LIVE_REPLICA_TIMEOUT_MS && !std::mem::replace(&mut recovery.has_warned, true) {
                    effects.notice = Some(Notice::WaitsForAnyReplica);
                }
                return;
            }
            RecoveryAction::Lead => {
                effects.notice = self.loss.is_known().then_some(Notice::LeadsDespiteLoss);
                self.loss = Loss::None;

                // If the metadata marks the leader as recovering, proposing the unchanged ISR tells the
                // controller that the recovery is over. Otherwise the replica leads right away.
                if !recovery.is_marked_recovering {
                    effects.wake_all = true;
                    step.effects.applied = self.begin_to_lead(step);
                    return;
                }
            }
            // The first step of a handover: add the successor to the ISR. It has more records, so this log is
            // known to be incomplete.
            RecoveryAction::HandOver(id) => {
                isr.push((id, broker_epoch(id)));
                self.loss = if self.loss.is_known() { self.loss } else { Loss::Tail };
                effects.notice = Some(Notice::HandsOverTo(id));
            }
        }

        recovery.proposed = Some((self.partition_epoch, now_ms));
        effects.propose =
            Some(IsrChange { leader_epoch: self.leader_epoch, partition_epoch: self.partition_epoch, isr });
    }
}
