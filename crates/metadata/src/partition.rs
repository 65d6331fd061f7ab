//! The state of one partition, and the rules for its two epochs.
//!
//! - `partition_epoch` starts at 0 and is incremented by every change to the partition.
//! - `leader_epoch` starts at 0 and is incremented by every `PartitionChangeRecord` that sets the leader,
//!   even if the leader stays the same.
//! - If the leader is [`NO_LEADER`], the partition is offline.

use protocol::records::{PartitionChangeRecord, PartitionRecord};
use uuid::Uuid;

use crate::directory;

/// The value of `leader` if the partition has no leader.
pub const NO_LEADER: i32 = -1;
/// The `leader` value with which a `PartitionChangeRecord` leaves the leader and leader epoch unchanged.
pub const NO_LEADER_CHANGE: i32 = -2;
/// A sentinel partition epoch that a leader sends in AlterPartition to offer its leadership to a replica in
/// the request's ISR. An Apache Kafka controller rejects this epoch as stale and changes nothing.
pub const HANDOVER_PARTITION_EPOCH: i32 = -2;
/// The value with which a `PartitionChangeRecord` leaves the leader recovery state unchanged.
const NO_RECOVERY_CHANGE: i8 = -1;

/// Whether the leader was elected from outside the ISR and must still recover (KIP-704).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum LeaderRecoveryState {
    /// The election was clean, or the leader has finished recovering.
    #[default]
    Recovered,
    /// The leader was elected from outside the ISR. The ISR cannot grow until the leader has recovered.
    Recovering,
}

impl LeaderRecoveryState {
    /// The code in records and requests.
    pub fn code(self) -> i8 {
        match self {
            Self::Recovered => 0,
            Self::Recovering => 1,
        }
    }

    /// The state with this code; `None` if Kafka does not define the code.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(Self::Recovered),
            1 => Some(Self::Recovering),
            _ => None,
        }
    }
}

/// The record does not describe a valid partition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartitionError {
    /// The record has directories, but not one for each replica.
    #[error("{directories} directories for {replicas} replicas")]
    DirectoriesMismatch {
        /// The number of directories in the record.
        directories: usize,
        /// The number of replicas of the partition.
        replicas: usize,
    },
    /// Kafka does not define this recovery state.
    #[error("unknown leader recovery state {0}")]
    UnknownRecoveryState(i8),
}

/// The state of one partition in the metadata (Kafka's `PartitionRegistration`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PartitionRegistration {
    /// The replicas. The preferred leader comes first.
    pub replicas: Vec<i32>,
    /// The log directory of each replica, in the order of `replicas`.
    pub directories: Vec<Uuid>,
    /// The in-sync replicas. They have all committed records.
    pub isr: Vec<i32>,
    /// Replicas that the current reassignment will remove.
    pub removing_replicas: Vec<i32>,
    /// Replicas that the current reassignment adds.
    pub adding_replicas: Vec<i32>,
    /// The eligible leader replicas (ELR): replicas outside the ISR that can be elected without data loss
    /// (KIP-966).
    pub elr: Vec<i32>,
    /// The last leader, if the ISR is empty (KIP-966).
    pub last_known_elr: Vec<i32>,
    /// The leader, or [`NO_LEADER`].
    pub leader: i32,
    /// Whether the leader must still recover from an unclean election.
    pub leader_recovery_state: LeaderRecoveryState,
    /// The leader epoch, incremented by every `PartitionChangeRecord` that sets the leader.
    pub leader_epoch: i32,
    /// The partition epoch, incremented by every change to the partition.
    pub partition_epoch: i32,
}

impl PartitionRegistration {
    /// Creates the state from a `PartitionRecord`, which describes the partition in full.
    ///
    /// # Errors
    /// The record is invalid, see [`PartitionError`]. No controller writes such a record.
    pub fn from_record(record: &PartitionRecord) -> Result<Self, PartitionError> {
        Ok(Self {
            directories: directories_for(&record.directories, record.replicas.len())?,
            replicas: record.replicas.clone(),
            isr: record.isr.clone(),
            removing_replicas: record.removing_replicas.clone(),
            adding_replicas: record.adding_replicas.clone(),
            elr: record.eligible_leader_replicas.clone().unwrap_or_default(),
            last_known_elr: record.last_known_elr.clone().unwrap_or_default(),
            leader: record.leader,
            leader_recovery_state: recovery_state(record.leader_recovery_state)?,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
        })
    }

    /// Returns whether `broker` is in the ISR or the ELR, and can therefore be elected cleanly.
    pub fn may_elect(&self, broker: i32) -> bool {
        self.isr.contains(&broker) || self.elr.contains(&broker)
    }

    /// Returns the state after applying `change`. This is the only place where the epochs are incremented.
    ///
    /// # Errors
    /// The record is invalid, see [`PartitionError`]. No controller writes such a record.
    pub fn merge(&self, change: &PartitionChangeRecord) -> Result<Self, PartitionError> {
        let replicas = change.replicas.clone().unwrap_or_else(|| self.replicas.clone());
        let directories = match &change.directories {
            Some(directories) => directories_for(directories, replicas.len())?,
            None => directories_for(&self.directories, replicas.len())?,
        };

        let leader_changes = change.leader != NO_LEADER_CHANGE;
        let leader_recovery_state = match change.leader_recovery_state {
            NO_RECOVERY_CHANGE => self.leader_recovery_state,
            code => recovery_state(code)?,
        };

        let or = |new: &Option<Vec<i32>>, old: &Vec<i32>| new.as_ref().unwrap_or(old).clone();
        Ok(Self {
            replicas,
            directories,
            isr: or(&change.isr, &self.isr),
            removing_replicas: or(&change.removing_replicas, &self.removing_replicas),
            adding_replicas: or(&change.adding_replicas, &self.adding_replicas),
            elr: or(&change.eligible_leader_replicas, &self.elr),
            last_known_elr: or(&change.last_known_elr, &self.last_known_elr),
            leader: if leader_changes { change.leader } else { self.leader },
            leader_recovery_state,
            leader_epoch: self.leader_epoch.wrapping_add(i32::from(leader_changes)),
            partition_epoch: self.partition_epoch.wrapping_add(1),
        })
    }

    /// Converts the state to a `PartitionRecord`. Fields that record version `version` lacks are left out.
    pub fn to_record(&self, topic_id: Uuid, partition_id: i32, version: i16) -> PartitionRecord {
        let some = |list: &Vec<i32>| (version >= 2 && !list.is_empty()).then(|| list.clone());
        PartitionRecord {
            partition_id,
            topic_id,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            removing_replicas: self.removing_replicas.clone(),
            adding_replicas: self.adding_replicas.clone(),
            leader: self.leader,
            leader_recovery_state: self.leader_recovery_state.code(),
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            directories: if version >= 1 { self.directories.clone() } else { Vec::new() },
            eligible_leader_replicas: some(&self.elr),
            last_known_elr: some(&self.last_known_elr),
        }
    }

    /// The leader, if there is one.
    pub fn leader(&self) -> Option<i32> {
        (self.leader != NO_LEADER).then_some(self.leader)
    }

    /// Whether the first replica is the leader.
    pub fn has_preferred_leader(&self) -> bool {
        self.replicas.first() == Some(&self.leader)
    }

    /// Whether a reassignment is adding or removing replicas.
    pub fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// The log directory of the replica on `broker`; `None` if the broker has no replica.
    pub fn directory(&self, broker: i32) -> Option<Uuid> {
        let index = self.replicas.iter().position(|replica| *replica == broker)?;
        self.directories.get(index).copied()
    }
}

/// Returns one directory for each replica. If none is given, or all are `MIGRATING`, each replica gets
/// `MIGRATING`.
fn directories_for(directories: &[Uuid], replicas: usize) -> Result<Vec<Uuid>, PartitionError> {
    if directories.iter().all(|id| *id == directory::MIGRATING) {
        return Ok(vec![directory::MIGRATING; replicas]);
    }
    if directories.len() != replicas {
        return Err(PartitionError::DirectoriesMismatch { directories: directories.len(), replicas });
    }
    Ok(directories.to_vec())
}

fn recovery_state(code: i8) -> Result<LeaderRecoveryState, PartitionError> {
    LeaderRecoveryState::from_code(code).ok_or(PartitionError::UnknownRecoveryState(code))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change() -> PartitionChangeRecord {
        PartitionChangeRecord::default()
    }

    fn partition() -> PartitionRegistration {
        PartitionRegistration {
            replicas: vec![1, 2, 3],
            directories: vec![directory::UNASSIGNED; 3],
            isr: vec![1, 2, 3],
            leader: 1,
            ..Default::default()
        }
    }

    #[test]
    fn isr_change_bumps_only_the_partition_epoch() {
        let after = partition().merge(&PartitionChangeRecord { isr: Some(vec![1, 2]), ..change() }).unwrap();
        assert_eq!((after.leader_epoch, after.partition_epoch), (0, 1));
        assert_eq!(after.isr, [1, 2]);
    }

    #[test]
    fn partition_change_that_sets_the_same_leader_bumps_the_leader_epoch() {
        let after = partition().merge(&PartitionChangeRecord { leader: 1, ..change() }).unwrap();
        assert_eq!((after.leader, after.leader_epoch, after.partition_epoch), (1, 1, 1));
    }

    #[test]
    fn invalid_recovery_state_or_directory_count_is_rejected() {
        let bad = PartitionChangeRecord { leader_recovery_state: 9, ..change() };
        assert_eq!(partition().merge(&bad), Err(PartitionError::UnknownRecoveryState(9)));
        let bad = PartitionChangeRecord { directories: Some(vec![directory::LOST]), ..change() };
        assert!(matches!(partition().merge(&bad), Err(PartitionError::DirectoriesMismatch { .. })));
    }

    #[test]
    fn partition_round_trips_through_its_record() {
        let state = PartitionRegistration { elr: vec![3], isr: vec![1, 2], ..partition() };
        let record = state.to_record(Uuid::from_u64_pair(5, 5), 0, 2);
        assert_eq!(PartitionRegistration::from_record(&record), Ok(state));
    }
}
