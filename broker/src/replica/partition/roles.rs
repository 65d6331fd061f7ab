//! Applies a partition's state from the metadata, which makes the replica a leader, a follower or neither.

use metadata::partition::{NO_LEADER, PartitionRegistration};
use net::monotonic_ms;
use protocol::ErrorCode;
use storage::{StorageError, is_shortage};

use super::{Brokers, Partition, PartitionState, Recovery, Role};
use crate::metrics::Flow;
use crate::replica::leader::Leadership;
use crate::replica::loss::Loss;

/// Which of a partition's two epochs a metadata update has changed. If it has changed both the leader epoch
/// and the partition epoch, the value is `Leader`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NewEpoch {
    None,
    Partition,
    Leader,
}

/// The effect of a new registration on the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Applied {
    Unchanged,
    /// This node leads the partition in a new epoch.
    Leads,
    /// This node was elected, but it does not lead yet.
    Recovers,
    /// This node has stopped leading the partition.
    Resigned,
    /// The leader that this node follows has changed, or has a new epoch.
    Follows,
}

impl Applied {
    /// Returns `Some(Some((leader, epoch)))` if the replica must now follow that leader, `Some(None)` if it
    /// must stop fetching, and `None` if nothing changes.
    pub(crate) fn leader_to_follow(self, registration: &PartitionRegistration) -> Option<Option<(i32, i32)>> {
        match self {
            Self::Leads | Self::Recovers => Some(None),
            _ if registration.leader < 0 => Some(None),
            Self::Follows | Self::Resigned => Some(Some((registration.leader, registration.leader_epoch))),
            Self::Unchanged => None,
        }
    }
}

impl Partition {
    /// Applies the partition's state from the metadata, and returns how the replica's role has changed.
    pub(crate) fn apply(&self, registration: &PartitionRegistration) -> Result<Applied, StorageError> {
        let Ok(mut state) = self.lock_unless_offline() else {
            // The lock's holder is hung on a failed disk, so the state cannot be updated. The replica is out
            // of service in any case.
            return Ok(if registration.leader == self.shared.node_id {
                Applied::Unchanged
            } else {
                Applied::Resigned
            });
        };
        let state = &mut *state;

        // Ignore a stale registration. The response to AlterPartition can bring a newer partition epoch
        // before the metadata does.
        if registration.partition_epoch < state.partition_epoch {
            return Ok(Applied::Unchanged);
        }

        let is_new_partition_epoch = registration.partition_epoch > state.partition_epoch;
        state.partition_epoch = registration.partition_epoch;
        state.replicas = Brokers::from(&registration.replicas[..]);

        // Update the ISR metrics and call `joins_isr` now, before `state.isr` is overwritten. Both need the
        // previous ISR to compare the new one with.
        if state.is_leader() && registration.leader == self.shared.node_id {
            let has_shrunk = state.isr.iter().any(|id| !registration.isr.contains(id));
            let has_expanded = registration.isr.iter().any(|id| !state.isr.contains(id));
            self.traffic.add(Flow::IsrShrinks, has_shrunk.into());
            self.traffic.add(Flow::IsrExpands, has_expanded.into());
        }
        let has_caught_up = state.joins_isr(registration, self.shared.node_id);
        state.isr = Brokers::from(&registration.isr[..]);
        state.may_be_elected = registration.may_elect(self.shared.node_id);
        state.set_being_added(registration.adding_replicas.contains(&self.shared.node_id));
        let is_reassigned =
            !registration.adding_replicas.is_empty() || !registration.removing_replicas.is_empty();
        state.is_copy = (state.is_copy || is_reassigned) && !state.isr.contains(&self.shared.node_id);
        state.syncs_epochs = state.replicas.len() > 1 && !self.shared.metadata.has_elr();

        // The new epochs decide below whether the replica changes its role, or only updates its followers.
        let new_epoch = if registration.leader_epoch != state.leader_epoch {
            NewEpoch::Leader
        } else if is_new_partition_epoch {
            NewEpoch::Partition
        } else {
            NewEpoch::None
        };
        state.leader_epoch = registration.leader_epoch;
        state.leader = registration.leader;

        // Once a follower has rejoined the ISR, it has refetched any records that it lost at the end of its
        // log. So its log can be marked as complete again.
        state.has_rejoined = has_caught_up || (state.has_rejoined && state.may_be_elected);
        state.clear_loss_if_rejoined()?;

        let applied = if registration.leader == self.shared.node_id {
            self.lead(state, registration, new_epoch)?
        } else {
            self.follow(state, registration.leader, new_epoch)
        };

        // A smaller ISR may allow the high watermark to advance.
        self.try_commit(state);
        self.debug_check_offsets(state);
        if new_epoch != NewEpoch::None || applied != Applied::Unchanged {
            self.waiters.wake_all();
        }
        Ok(applied)
    }

    /// Stops leading or following and resets the leader and partition epochs, so that the next partition
    /// state is applied even if its epochs are lower.
    pub(crate) fn forget_epochs(&self) {
        let Ok(mut state) = self.lock_unless_offline() else { return };
        self.follow(&mut state, NO_LEADER, NewEpoch::Leader);
        (state.leader, state.leader_epoch, state.partition_epoch) = (NO_LEADER, -1, -1);
        self.waiters.wake_all();
    }

    /// Marks the log as possibly lacking its last records, because the ISR in the metadata cannot be trusted.
    /// The replica then compares its log with those of the other replicas before it leads.
    pub(crate) fn assume_lost_tail(&self) {
        if let Ok(mut state) = self.lock_unless_offline()
            && !state.loss.is_known()
        {
            state.loss = Loss::Tail;
        }
    }

    /// Applies a registration that names another broker as the leader, or none.
    fn follow(&self, state: &mut PartitionState, leader: i32, new_epoch: NewEpoch) -> Applied {
        let was_leader = state.is_leader();
        if was_leader {
            // Fail the Produce requests that wait for a commit. Their records will be truncated if the next
            // leader does not have them.
            self.fail_acks(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        // A replica that was not a follower needs a fetcher even if the leader epoch is unchanged. In
        // ZooKeeper mode, that happens when a stopped replica resumes.
        let needs_fetcher = new_epoch == NewEpoch::Leader || !state.role.is_follower();
        state.role = if leader < 0 { Role::None } else { Role::Follower };

        if was_leader {
            Applied::Resigned
        } else if state.role.is_follower() && needs_fetcher {
            Applied::Follows
        } else {
            Applied::Unchanged
        }
    }

    /// Applies a registration that names this broker as the leader.
    fn lead(
        &self,
        state: &mut PartitionState,
        registration: &PartitionRegistration,
        new_epoch: NewEpoch,
    ) -> Result<Applied, StorageError> {
        let now_ms = monotonic_ms();
        state.has_rejoined = false;

        match &mut state.role {
            // This replica is handing the leadership over, and has already added its successor to the ISR. It
            // stays in recovery until the successor is elected.
            Role::Recovering(_) if state.isr.len() > 1 => Ok(Applied::Unchanged),
            Role::Recovering(recovery)
                if new_epoch != NewEpoch::Leader && recovery.continues(registration) =>
            {
                Ok(Applied::Unchanged)
            }
            Role::Leader(leadership) if new_epoch != NewEpoch::Leader => {
                if new_epoch == NewEpoch::Partition {
                    leadership.reassigned(&state.replicas, &state.isr, now_ms);
                }
                Ok(Applied::Unchanged)
            }
            // The replica was just elected, or the controller has confirmed the end of its recovery.
            _ => {
                let is_zookeeper_mode = self.shared.metadata.is_zookeeper_mode();
                if let Some(recovery) = Recovery::needed(registration, state.loss, is_zookeeper_mode, now_ms)
                {
                    self.fail_acks(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                    state.role = Role::Recovering(recovery);
                    return Ok(Applied::Recovers);
                }

                self.begin_to_lead(state, now_ms)?;
                Ok(Applied::Leads)
            }
        }
    }

    /// Starts the current leader epoch at the log end, and takes the leader role.
    pub(super) fn begin_to_lead(&self, state: &mut PartitionState, now_ms: i64) -> Result<(), StorageError> {
        let start = state.log.log_end_offset();
        if state.replicas.len() == 1 {
            // With a single replica, record the epoch only in memory, and write it to disk with the next
            // append. An epoch without records matters only when several replicas compare their logs after a
            // crash.
            state.log.record_leader_epoch(state.leader_epoch, start);
        } else if let Err(error) = state.log.assign_leader_epoch(state.leader_epoch, start)
            && !is_shortage(&error)
        {
            // Only a disk failure is fatal. After a shortage of file descriptors or memory, the next append
            // retries the write.
            return Err(error);
        }

        // The leader's log is authoritative, so records that are missing from it are lost for good. Stop
        // tracking them.
        state.log.forget_missing()?;
        let leadership = Leadership::new(self.shared.node_id, start, &state.replicas, &state.isr, now_ms);
        state.role = Role::Leader(leadership);
        state.loss = Loss::None;
        Ok(())
    }
}
