//! Builds the change record for one partition, including its leader election and eligible leader replicas.
//!
//! Every partition change goes through [`PartitionChange::build`], whatever its cause. It computes the parts
//! of the change in the same order as Kafka's `PartitionChangeBuilder`.
//!
//! While the ISR is smaller than `min.insync.replicas`, the high watermark does not advance. A replica that
//! leaves such an ISR therefore still has every committed record. It becomes an eligible leader replica (ELR,
//! KIP-966), and can be elected when the ISR is empty.

use metadata::partition::{LeaderRecoveryState, NO_LEADER, NO_LEADER_CHANGE, PartitionRegistration};
use protocol::records::{PartitionChangeRecord, Record};
use uuid::Uuid;

use super::View;
use super::topic_rules::{Election, TopicRules};

/// The changes to broker states that are part of the same decision as a partition change. The image does not
/// show them yet, so they are passed separately.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Transition {
    /// A broker that is removed from the ISR and may not lead.
    pub(super) leaving: Option<i32>,
    /// A broker that is being unfenced, and is already treated as active.
    pub(super) arriving: Option<i32>,
    /// A broker that may have lost records in an unclean shutdown. It is removed from both the ISR and the
    /// ELR.
    pub(super) unclean: Option<i32>,
}

/// A change being built.
#[derive(Clone, Debug)]
pub(super) struct PartitionChange<'a> {
    view: View<'a>,
    partition: &'a PartitionRegistration,
    topic_id: Uuid,
    partition_id: i32,
    transition: Transition,
    min_isr: usize,
    elr_enabled: bool,
    pub(super) election: Election,
    /// Whether the leader requested this change, and therefore learns of it from the response.
    pub(super) is_proposal: bool,
    pub(super) isr: Vec<i32>,
    pub(super) replicas: Vec<i32>,
    pub(super) removing: Vec<i32>,
    pub(super) adding: Vec<i32>,
    pub(super) recovery: LeaderRecoveryState,
    elr: Vec<i32>,
    /// If a replica moves to another log directory: its broker id, and the id of the new directory.
    moved: Option<(i32, Uuid)>,
}

impl<'a> PartitionChange<'a> {
    /// Starts from the partition's current state, with [`Election::Online`].
    pub(super) fn new(
        view: View<'a>,
        rules: &TopicRules<'_>,
        partition_id: i32,
        partition: &'a PartitionRegistration,
    ) -> Self {
        let min_isr = rules.values.min_insync_replicas.min(partition.replicas.len());
        Self {
            view,
            partition,
            topic_id: rules.topic.id,
            partition_id,
            transition: Transition::default(),
            min_isr,
            elr_enabled: rules.values.is_elr_enabled,
            election: Election::Online,
            is_proposal: false,
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            removing: partition.removing_replicas.clone(),
            adding: partition.adding_replicas.clone(),
            recovery: partition.leader_recovery_state,
            elr: partition.elr.clone(),
            moved: None,
        }
    }

    /// Applies the broker state changes that belong to the same decision.
    pub(super) fn with_transition(mut self, transition: Transition) -> Self {
        self.transition = transition;
        self.isr.retain(|id| Some(*id) != transition.leaving && Some(*id) != transition.unclean);
        self
    }

    /// Assigns the replica on `broker` to a log directory.
    pub(super) fn with_directory(mut self, broker: i32, directory: Uuid) -> Self {
        self.moved = Some((broker, directory));
        self
    }

    /// The record, or `None` if nothing would change.
    pub(super) fn build(mut self) -> Option<Record> {
        let unchanged = PartitionChangeRecord {
            topic_id: self.topic_id,
            partition_id: self.partition_id,
            ..PartitionChangeRecord::default()
        };
        let mut record = unchanged.clone();

        // Compute the new replicas, ISR and ELR first, because the election depends on them.
        self.complete_reassignment();
        self.remove_unregistered_from_isr();
        self.update_elr();
        self.elect(&mut record);

        // Removing a replica requires a new leader epoch. Setting the leader, even to the current one, bumps
        // it.
        if record.leader == NO_LEADER_CHANGE && !contains_all(&self.replicas, &self.partition.replicas) {
            record.leader = self.partition.leader;
        }

        // Add the fields that have changed to the record. Without eligible leader replicas (ELR), an empty
        // ISR is never written. The last member stays in the ISR instead, so that it can be elected again.
        self.write_elr(&mut record);
        let isr_may_be_written = self.elr_enabled || !self.isr.is_empty();
        if record.isr.is_none() && isr_may_be_written && self.isr != self.partition.isr {
            record.isr = Some(self.isr.clone());
        }
        self.bump_epoch_on_shrink(&mut record);
        self.write_last_known_leader(&mut record);
        self.write_assignment(&mut record);
        if self.recovery != self.partition.leader_recovery_state {
            record.leader_recovery_state = self.recovery.code();
        }
        if record == unchanged {
            return None;
        }

        // In ZooKeeper mode, a broker ignores a partition update without a new leader epoch. Bump the epoch
        // by setting the leader, unless the leader learns of the change in another way.
        if record.leader == NO_LEADER_CHANGE && !self.is_seen_by_leader(&record) {
            record.leader = self.partition.leader;
        }
        Some(Record::PartitionChange(record))
    }

    /// Whether the partition's leader learns of this change even if the leader epoch stays the same.
    fn is_seen_by_leader(&self, record: &PartitionChangeRecord) -> bool {
        let changes_assignment = record.replicas.is_some()
            || record.adding_replicas.is_some()
            || record.removing_replicas.is_some();
        self.view.rules.leaders_see_every_change || (self.is_proposal && !changes_assignment)
    }

    /// Whether `broker` is active or being unfenced, and the replica's log directory is online.
    fn is_acceptable(&self, broker: i32) -> bool {
        let transition = self.transition;
        if transition.leaving == Some(broker) || transition.unclean == Some(broker) {
            return false;
        }

        let cluster = &self.view.image.cluster;
        let Some(registration) = cluster.broker(broker) else { return false };
        let active = transition.arriving == Some(broker) || registration.is_active();
        let directory = self.known_directory(broker);
        active && directory.is_none_or(|directory| registration.has_online_directory(directory))
    }

    /// Whether `broker` can be elected cleanly: it is in the ISR, or in the ELR while the ISR is empty.
    fn is_valid_leader(&self, broker: i32) -> bool {
        let eligible = self.isr.contains(&broker) || (self.isr.is_empty() && self.elr.contains(&broker));
        eligible && self.is_acceptable(broker)
    }

    /// Completes an ongoing reassignment if the target replicas have caught up.
    fn complete_reassignment(&mut self) {
        if self.removing.is_empty() && self.adding.is_empty() {
            return;
        }

        let staying = |list: &[i32]| -> Vec<i32> {
            list.iter().copied().filter(|id| !self.removing.contains(id)).collect()
        };
        let isr = staying(&self.isr);
        let replicas = staying(&self.replicas);

        // Normally, a reassignment completes when all target replicas are in sync. It can complete earlier if
        // that does not shrink the ISR: all added replicas are in sync, and at least as many replicas are
        // added as removed.
        //
        // It never completes early while the leader is recovering from an unclean election. One of the
        // replicas being removed may have more records, and would then have to take over as the leader.
        let is_replaced = !self.view.rules.reassignments_await_all_replicas
            && self.adding.len() >= self.removing.len()
            && contains_all(&isr, &self.adding)
            && self.recovery == LeaderRecoveryState::Recovered;
        let is_caught_up = is_replaced || contains_all(&isr, &replicas);
        if isr.is_empty() || replicas.is_empty() || !is_caught_up {
            return;
        }

        self.isr = isr;
        self.replicas = replicas;
        self.removing.clear();
        self.adding.clear();
    }

    /// Removes unregistered brokers from the ISR of a leaderless partition that is about to get a leader.
    ///
    /// Such brokers have not started since the cluster was migrated from ZooKeeper. They have no session that
    /// could expire, so the controller would never fence them, and the new leader would wait for them.
    fn remove_unregistered_from_isr(&mut self) {
        if self.partition.leader == NO_LEADER && self.isr.iter().any(|id| self.is_acceptable(*id)) {
            let cluster = &self.view.image.cluster;
            self.isr.retain(|id| cluster.broker(*id).is_some());
        }
    }

    /// Computes the new eligible leader replicas (ELR, KIP-966). While the ISR is smaller than
    /// `min.insync.replicas`, replicas that leave it join the ELR. Otherwise the ELR is empty.
    fn update_elr(&mut self) {
        if !self.elr_enabled || self.isr.len() >= self.min_isr {
            self.elr.clear();
            return;
        }

        // The new ELR has the members of the old ELR and the old ISR that are not in the new ISR. A broker
        // that may have lost records in an unclean shutdown is left out.
        let old = std::mem::take(&mut self.elr);
        for id in old.into_iter().chain(self.partition.isr.iter().copied()) {
            if !self.isr.contains(&id) && self.transition.unclean != Some(id) && !self.elr.contains(&id) {
                self.elr.push(id);
            }
        }

        // Drop the replicas that a reassignment has removed, because they delete their logs.
        self.elr.retain(|id| self.replicas.contains(id));
        self.elr.sort_unstable();
    }

    /// Returns the new leader, and whether the election is unclean.
    fn choose_leader(&self) -> (i32, bool) {
        let preferred = match self.election {
            Election::Preferred => self.replicas.first().copied(),
            Election::Chosen(replica) => Some(replica),
            Election::Forced(replica) if self.is_acceptable(replica) => {
                return (replica, !self.isr.contains(&replica));
            }
            Election::Forced(_) | Election::Online | Election::Unclean => None,
        };

        // Try a clean election: the requested replica, then the current leader, then the replicas in
        // assignment order.
        let candidates =
            preferred.into_iter().chain([self.partition.leader]).chain(self.replicas.iter().copied());
        if let Some(leader) = candidates.into_iter().find(|id| self.is_valid_leader(*id)) {
            return (leader, false);
        }

        // If the ISR and the ELR are both empty, elect the last known leader, which is the most likely to
        // have all records. This happens even if unclean elections are disabled.
        if let Some(leader) = self.last_known_leader() {
            return (leader, true);
        }

        // As a last resort, an unclean election takes any live replica.
        let is_unclean = self.election == Election::Unclean;
        if is_unclean && let Some(leader) = self.replicas.iter().copied().find(|id| self.is_acceptable(*id)) {
            return (leader, true);
        }
        (NO_LEADER, false)
    }

    fn last_known_leader(&self) -> Option<i32> {
        match self.partition.last_known_elr.as_slice() {
            [leader] if self.elr_enabled && self.isr.is_empty() && self.elr.is_empty() => {
                Some(*leader).filter(|id| self.is_acceptable(*id))
            }
            _ => None,
        }
    }

    fn elect(&mut self, record: &mut PartitionChangeRecord) {
        let (leader, unclean) = self.choose_leader();
        if leader == self.partition.leader {
            return;
        }

        record.leader = leader;
        if self.elr.contains(&leader) {
            // A leader from the ELR has all committed records, and starts a new ISR.
            self.isr = vec![leader];
            self.elr.retain(|id| *id != leader);
        } else if unclean {
            // A leader from an unclean election must recover before other replicas may join its ISR.
            record.isr = Some(vec![leader]);
            if self.partition.leader_recovery_state != LeaderRecoveryState::Recovering {
                record.leader_recovery_state = LeaderRecoveryState::Recovering.code();
            }
        }
    }

    fn write_elr(&mut self, record: &mut PartitionChangeRecord) {
        // Clear the ELR after an unclean election, because its members may diverge from the new leader. The
        // record has an ISR at this point only if `elect` has made such an election.
        if record.isr.is_some() {
            self.elr.clear();
        }
        if self.elr != self.partition.elr {
            record.eligible_leader_replicas = Some(self.elr.clone());
        }
    }

    /// Bumps the leader epoch when the ISR shrinks, which older metadata versions require.
    fn bump_epoch_on_shrink(&self, record: &mut PartitionChangeRecord) {
        let needed = !self.view.image.features.metadata_version().is_leader_epoch_kept_on_isr_shrink();
        let shrinks = record.isr.as_ref().is_some_and(|isr| !contains_all(isr, &self.partition.isr));
        if needed && shrinks && record.leader == NO_LEADER_CHANGE {
            record.leader = self.partition.leader;
        }
    }

    /// Stores the last leader in `last_known_elr` when the ISR becomes empty, and clears that field once the
    /// partition has a leader again.
    ///
    /// The partition may already be leaderless when its ISR becomes empty. That happens if the only ISR
    /// member could not lead because it was shutting down. In that case this member is stored, since it has
    /// all committed records. (Kafka stores -1, and then never elects a leader.)
    fn write_last_known_leader(&self, record: &mut PartitionChangeRecord) {
        if !self.elr_enabled {
            return;
        }

        let known = &self.partition.last_known_elr;
        let isr_becomes_empty = record.isr.as_ref().is_some_and(Vec::is_empty);
        let has_leader =
            record.leader >= 0 || (self.partition.leader != NO_LEADER && record.leader != NO_LEADER);
        let leader = Some(self.partition.leader).filter(|leader| *leader != NO_LEADER);
        let last = leader.or(self.partition.isr.first().copied());

        if isr_becomes_empty && let Some(last) = last {
            if known.as_slice() != [last] {
                record.last_known_elr = Some(vec![last]);
            }
        } else if has_leader && !known.is_empty() {
            record.last_known_elr = Some(Vec::new());
        }
    }

    fn write_assignment(&self, record: &mut PartitionChangeRecord) {
        let partition = self.partition;
        if !self.replicas.is_empty() {
            if self.view.image.features.metadata_version().is_directory_assignment_supported() {
                let directories: Vec<_> = self.replicas.iter().map(|id| self.directory(*id)).collect();
                if directories != partition.directories {
                    record.directories = Some(directories);
                }
            }
            if self.replicas != partition.replicas {
                record.replicas = Some(self.replicas.clone());
            }
        }

        if self.removing != partition.removing_replicas {
            record.removing_replicas = Some(self.removing.clone());
        }
        if self.adding != partition.adding_replicas {
            record.adding_replicas = Some(self.adding.clone());
        }
    }

    fn directory(&self, broker: i32) -> Uuid {
        let default = || default_directory(self.view, broker);
        self.known_directory(broker).unwrap_or_else(default)
    }

    fn known_directory(&self, broker: i32) -> Option<Uuid> {
        match self.moved {
            Some((id, directory)) if id == broker => Some(directory),
            _ => self.partition.directory(broker),
        }
    }
}

/// The directory of a new replica on `broker`.
pub(super) fn default_directory(view: View<'_>, broker: i32) -> Uuid {
    let registration = view.image.cluster.broker(broker);
    registration.map_or(metadata::directory::MIGRATING, |broker| broker.default_directory())
}

fn contains_all(list: &[i32], members: &[i32]) -> bool {
    members.iter().all(|member| list.contains(member))
}
