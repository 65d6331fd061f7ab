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
use std::sync::Arc;

use metadata::partition::{LeaderRecoveryState, PartitionRegistration};
use net::monotonic_ms;
use storage::{Log, StorageError};

use super::{IsrProposal, Partition, PartitionState, Reader, Role};
use crate::replica::loss::Loss;
use crate::replica::recovery::{
    Comparison, LIVE_REPLICA_TIMEOUT_MS, LogEnd, OwnLog, Peer, RecoveryAction, next_action,
};

/// How long a recovering leader waits for the controller to act before it repeats a request. The request is
/// either an ISR proposal or the report that this replica is lost.
const PROPOSE_AGAIN_MS: i64 = 3_000;

/// The state of a leader during its recovery.
#[derive(Debug)]
pub(crate) struct Recovery {
    began_ms: i64,
    /// For each follower that has fetched, by broker id: where its log ends, and its broker epoch.
    reported: BTreeMap<i32, (LogEnd, i64)>,
    /// The last ISR proposal: the partition epoch in which it was made, and its time in milliseconds.
    proposed: Option<(i32, i64)>,
    /// When this replica was last reported to the controller as lost, in order to hand over the leadership.
    reported_lost_ms: Option<i64>,
    /// Whether the partition's leader recovery state in the metadata is RECOVERING. If so, the controller
    /// must be notified when the recovery ends.
    is_marked_recovering: bool,
    has_warned: bool,
}

/// The next task for a leader in recovery.
pub(crate) enum RecoveryStep {
    /// The replica is not recovering.
    Over,
    Wait,
    /// The replica has just started leading.
    Lead,
    /// Send this ISR to the controller, to end the recovery or to start a handover.
    Propose(IsrProposal),
    /// Report this replica to the controller as lost, so that the controller elects the chosen successor.
    Leave,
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

    fn own<'a>(&self, log: &'a Log, loss: Loss) -> OwnLog<'a> {
        OwnLog {
            log,
            lost_from: loss.first_offset(log.log_end_offset()),
            was_last_in_sync: !self.is_marked_recovering,
        }
    }

    /// Whether the recovery continues after this metadata change. If the metadata marked the leader as
    /// RECOVERING, the recovery ends when the controller clears that state. The caller has checked that this
    /// replica is the only ISR member.
    pub(super) fn continues(&self, registration: &PartitionRegistration) -> bool {
        !self.is_marked_recovering || registration.leader_recovery_state == LeaderRecoveryState::Recovering
    }
}

impl PartitionState {
    /// Whether this registration adds this follower to the ISR because it has caught up.
    ///
    /// The registration may also have a new leader epoch. That happens when the last new replica of a
    /// reassignment joins the ISR, because the same metadata record completes the reassignment.
    pub(super) fn joins_isr(&self, registration: &PartitionRegistration, me: i32) -> bool {
        let is_added = !self.isr.contains(&me) && registration.isr.contains(&me);
        if !self.role.is_follower() || !is_added {
            return false;
        }

        // The controller adds a replica to the ISR in two cases. Either the leader has requested it, and the
        // replica has caught up. Or the controller has elected the replica from outside the ISR, which makes
        // it the leader and the only member.
        if registration.leader != me || registration.isr.len() > 1 {
            return true;
        }

        // This replica is now the leader and the only ISR member. That normally means that it was elected
        // without having caught up. The exception is a new replica that catches up and completes a
        // reassignment while the other replicas are down. The three conditions below identify that case: the
        // replica was being added, it was not electable before, and the election is clean.
        self.is_being_added
            && !self.may_be_elected
            && registration.leader_recovery_state == LeaderRecoveryState::Recovered
    }

    /// Whether this leader should serve `reader` although it is still recovering. The only such reader is a
    /// follower that has the records which the leader has lost, but lacks the leader's newest records. That
    /// follower must fetch the newest records before it can take over the leadership.
    pub(super) fn is_catching_up_to_lead(&self, reader: &Reader) -> bool {
        let Role::Recovering(recovery) = &self.role else { return false };
        let end = LogEnd { epoch: reader.last_fetched_epoch, offset: reader.fetch_offset };
        reader.follower.is_some()
            && end.compare(&recovery.own(&self.log, self.loss)) == Comparison::CanFillHole
    }

    /// Records where a follower's log ends, if this replica is recovering.
    pub(crate) fn record_follower_end(&mut self, reader: &Reader, broker_epoch: i64) {
        if let Role::Recovering(recovery) = &mut self.role
            && let Some(follower) = reader.follower
            && reader.current_leader_epoch == self.leader_epoch
        {
            let end = match reader.last_fetched_epoch {
                // The follower reports a leader epoch that does not exist yet, so its log is corrupt. Treat
                // it as empty.
                epoch if epoch > self.leader_epoch => LogEnd { epoch: -1, offset: 0 },
                epoch => LogEnd { epoch, offset: reader.fetch_offset },
            };
            recovery.reported.insert(follower, (end, broker_epoch));
        }
    }
}

impl Partition {
    /// Takes the next step of a recovery.
    ///
    /// # Errors
    /// The disk failed.
    pub(crate) fn recover(self: &Arc<Self>) -> Result<RecoveryStep, StorageError> {
        let Some(mut state) = self.lock_unless_stalled() else {
            return Ok(if self.is_offline() { RecoveryStep::Over } else { RecoveryStep::Wait });
        };
        let state = &mut *state;
        let now_ms = monotonic_ms();
        let Role::Recovering(recovery) = &mut state.role else { return Ok(RecoveryStep::Over) };

        // The second step of a handover: the successor is in the ISR, so this replica can leave it.
        if state.isr.len() > 1 {
            if recovery.reported_lost_ms.is_some_and(|at| now_ms - at < PROPOSE_AGAIN_MS) {
                return Ok(RecoveryStep::Wait);
            }
            recovery.reported_lost_ms = Some(now_ms);
            return Ok(RecoveryStep::Leave);
        }

        // Give the controller time to act on the last proposal.
        if let Some((partition_epoch, proposed_ms)) = recovery.proposed
            && partition_epoch == state.partition_epoch
            && now_ms - proposed_ms < PROPOSE_AGAIN_MS
        {
            return Ok(RecoveryStep::Wait);
        }

        // Compare the followers' logs with this one, and decide whether to wait, lead or hand over.
        let waited_ms = now_ms - recovery.began_ms;
        let own = recovery.own(&state.log, state.loss);
        let peers = self.peers(recovery, &own, &state.replicas);
        let isr = match next_action(&peers, own.missing(), waited_ms) {
            RecoveryAction::Wait => {
                if waited_ms > LIVE_REPLICA_TIMEOUT_MS && !std::mem::replace(&mut recovery.has_warned, true) {
                    tracing::warn!(
                        "{}: this replica has lost all its records, so it serves no clients until another replica is back",
                        self.name
                    );
                }
                return Ok(RecoveryStep::Wait);
            }
            RecoveryAction::Lead => {
                if state.loss.is_known() {
                    tracing::warn!(
                        "{}: becoming leader although records may be missing: no live replica has a more complete log",
                        self.name
                    );
                }
                state.loss = Loss::None;

                // If the metadata does not mark the leader as recovering, start leading right away without
                // notifying the controller.
                if !recovery.is_marked_recovering {
                    self.begin_to_lead(state, now_ms)?;
                    self.try_commit(state);
                    self.waiters.wake_all();
                    return Ok(RecoveryStep::Lead);
                }

                // Propose the unchanged ISR, which notifies the controller that the recovery is over.
                vec![(self.shared.node_id, -1)]
            }
            RecoveryAction::HandOver(id) => {
                // The successor has more records, so this log is known to be incomplete.
                if !state.loss.is_known() {
                    state.loss = Loss::Tail;
                }
                tracing::warn!("{}: broker {id} must lead: it has records that are missing here", self.name);

                // The first step of a handover: add the successor to the ISR.
                let epoch = recovery.reported.get(&id).map_or(-1, |(_, epoch)| *epoch);
                vec![(self.shared.node_id, -1), (id, epoch)]
            }
        };

        recovery.proposed = Some((state.partition_epoch, now_ms));
        Ok(RecoveryStep::Propose(IsrProposal {
            partition: self.clone(),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr,
        }))
    }

    /// The replicas that could take over. Empty if the cluster does not support a handover.
    fn peers(&self, recovery: &Recovery, own: &OwnLog<'_>, replicas: &[i32]) -> Vec<Peer> {
        let metadata = &self.shared.metadata;
        if !metadata.can_hand_over() {
            return Vec::new();
        }

        // A handover goes through the ISR, so skip replicas that fault injection keeps out of it.
        let others = replicas.iter().filter(|id| **id != self.shared.node_id && !self.is_kept_out(**id));
        let peer = |id: &i32| {
            let reported = recovery.reported.get(id);
            Peer {
                id: *id,
                is_alive: metadata.may_join_isr(*id, reported.map_or(-1, |(_, epoch)| *epoch)),
                reported: reported.map(|(end, _)| (*end, end.compare(own))),
            }
        };
        others.map(peer).collect()
    }
}

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;

    use super::super::tests::{partition, settings_source};
    use super::super::{LeaderOffsets, Repair, Truncation};
    use super::*;
    use crate::metadata_cache::MetadataCache;

    fn registration(replicas: &[i32], isr: &[i32], leader_epoch: i32) -> PartitionRegistration {
        PartitionRegistration {
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            leader: 2,
            leader_epoch,
            partition_epoch: leader_epoch,
            ..PartitionRegistration::default()
        }
    }

    /// The leader may have lost records, and the controller has not removed it from the ISR.
    #[test]
    fn new_leader_starts_recovery_after_an_undetected_crash() {
        let is_needed = |isr: &[i32], loss, is_zookeeper_mode| {
            Recovery::needed(&registration(&[2, 1], isr, 1), loss, is_zookeeper_mode, 0).is_some()
        };
        for is_zookeeper_mode in [false, true] {
            assert!(
                !is_needed(&[2, 1], Loss::None, is_zookeeper_mode)
                    && !is_needed(&[2], Loss::None, is_zookeeper_mode)
            );
            assert!(
                is_needed(&[2], Loss::Possible, is_zookeeper_mode),
                "whatever happened, it stays in the set"
            );
        }
        assert!(is_needed(&[2, 1], Loss::Possible, true), "nobody has noticed its restart");
        assert!(
            !is_needed(&[2, 1], Loss::Possible, false),
            "a controller of KRaft mode notices every restart"
        );
    }

    /// One metadata record adds this replica to the ISR and completes the reassignment. The record also
    /// removes replica 3, so it has a new leader epoch.
    #[test]
    fn new_replica_counts_as_complete_once_its_reassignment_finishes() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        partition.lock().role = Role::None;
        partition.lock().loss = Loss::Tail;
        partition.apply(&registration(&[2, 3, 1], &[2, 3], 1)).unwrap();
        let ended = registration(&[2, 1], &[2, 1], 2);
        partition.apply(&ended).unwrap();
        assert!(!partition.is_electable_despite_loss(&ended));
    }

    /// The replica has never left the ISR, so its membership does not show that it has refetched the lost
    /// records.
    #[test]
    fn new_leader_epoch_does_not_clear_the_data_loss_of_an_isr_member() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        partition.lock().role = Role::None;
        partition.lock().loss = Loss::Tail;
        for leader_epoch in [1, 2] {
            let registration = registration(&[2, 1], &[2, 1], leader_epoch);
            partition.apply(&registration).unwrap();
            assert!(partition.is_electable_despite_loss(&registration));
        }
    }

    /// A compacted log with five records that has lost everything from `lost_from` on, and follows broker 2.
    fn following_after_loss(dir: &std::path::Path, lost_from: i64) -> Arc<Partition> {
        let mut partition = partition(&dir.join("t-0"), i64::MAX);
        let (_, controller) = tokio::sync::watch::channel(None);
        partition.shared.metadata = Arc::new(MetadataCache::new(1, "", "").with_controller(Some(controller)));
        let mut settings = settings_source().default_topic();
        Arc::make_mut(&mut settings.log).cleanup_compact = true;
        partition.set_settings(&Arc::new(settings));
        let mut state = partition.lock();
        for offset in 0..5 {
            let mut batch = BatchBuilder::new(offset).leader_epoch(0);
            batch.push_pair(0, Some(b"key"), Some(b"value"));
            state.log.append_as_follower(&batch.build(), 0).unwrap();
        }
        partition.log_end_offset.store(5, std::sync::atomic::Ordering::Release);
        (state.role, state.loss) = (Role::None, Loss::Hole(lost_from));
        drop(state);
        partition.apply(&registration(&[2, 1], &[2], 1)).unwrap();
        Arc::new(partition)
    }

    fn repair_at_3(partition: &Partition, high_watermark: i64) -> Repair {
        partition.lock().choose_repair(1, 3, LeaderOffsets { high_watermark, log_start: 0 }, &[])
    }

    /// It keeps the records before the damage if the damage starts at the high watermark, or if it has
    /// rejoined the ISR.
    #[test]
    fn follower_refetches_a_damaged_compacted_log_from_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let partition = following_after_loss(dir.path(), 3);
        assert_eq!(repair_at_3(&partition, 4), Repair::Truncate(Truncation::FullyAndStartAt(0)));
        assert_eq!(repair_at_3(&partition, 3), Repair::Truncate(Truncation::To(3)));

        partition.apply(&registration(&[2, 1], &[2, 1], 2)).unwrap();
        assert_eq!(partition.lock().log.log_end_offset(), 5, "the leader has not responded");
        let repair = repair_at_3(&partition, 4);
        partition.repair(&mut partition.lock(), repair).unwrap();
        assert_eq!((partition.log_end_offset(), partition.lock().loss), (3, Loss::None));
    }

    #[test]
    fn follower_with_a_damaged_log_does_not_truncate_until_it_has_left_the_isr() {
        let dir = tempfile::tempdir().unwrap();
        let partition = following_after_loss(dir.path(), 3);
        partition.lock().isr.push(1);
        assert_eq!(repair_at_3(&partition, 5), Repair::Wait);

        partition.repair(&mut partition.lock(), Repair::Wait).unwrap();
        assert_eq!(partition.lock().log.log_end_offset(), 5);
    }

    #[test]
    fn replica_with_a_loss_leads_at_once_if_the_metadata_version_has_no_handover() {
        let dir = tempfile::tempdir().unwrap();
        let mut partition = following_after_loss(dir.path(), 3);
        Arc::get_mut(&mut partition).unwrap().shared.metadata = Arc::new(MetadataCache::new(1, "", ""));

        partition.apply(&PartitionRegistration { leader: 1, ..registration(&[2, 1], &[1], 2) }).unwrap();

        assert!(matches!(partition.recover().unwrap(), RecoveryStep::Lead));
    }

    /// The wait has a timeout, unless the replica has lost all its records.
    #[test]
    fn replica_elected_during_a_log_repair_waits_for_its_followers() {
        for (lost_from, waited_ms, leads) in [(3, 10_000, false), (3, 60_000, true), (0, 60_000, false)] {
            let dir = tempfile::tempdir().unwrap();
            let partition = following_after_loss(dir.path(), lost_from);
            partition.truncate(&mut partition.lock(), Truncation::To(lost_from)).unwrap().remove().unwrap();
            partition.apply(&PartitionRegistration { leader: 1, ..registration(&[2, 1], &[1], 2) }).unwrap();
            match &mut partition.lock().role {
                Role::Recovering(recovery) => recovery.began_ms -= waited_ms,
                _ => panic!("the replica does not recover"),
            }
            let step = partition.recover().unwrap();
            assert_eq!(matches!(step, RecoveryStep::Lead), leads, "from {lost_from}, after {waited_ms} ms");
        }
    }
}
