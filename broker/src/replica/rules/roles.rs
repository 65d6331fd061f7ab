//! Applies a partition's state from the metadata, which makes the replica a leader, a follower or neither. A
//! follower also tracks here which records its log lacks.

use metadata::partition::{LeaderRecoveryState, NO_LEADER, PartitionRegistration};
use protocol::ErrorCode;

use super::{Brokers, Leadership, Recovery, Replica, Role, Step};
use crate::replica::loss::Loss;

/// Which of a partition's two epochs a metadata update has changed. If it has changed both the leader epoch
/// and the partition epoch, the value is `Leader`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NewEpoch {
    None,
    Partition,
    Leader,
}

/// How an input has changed the replica's role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Applied {
    #[default]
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

impl Replica {
    pub(super) fn register(&mut self, registration: &PartitionRegistration, step: &mut Step<'_>) {
        // Ignore a stale registration. The response to AlterPartition can bring a newer partition epoch
        // before the metadata does.
        if registration.partition_epoch < self.partition_epoch {
            return;
        }

        // Compare the registration with the previous one, before that is overwritten.
        let has_caught_up = self.joins_isr(registration);
        let new_epoch = if registration.leader_epoch != self.leader_epoch {
            NewEpoch::Leader
        } else if registration.partition_epoch > self.partition_epoch {
            NewEpoch::Partition
        } else {
            NewEpoch::None
        };

        self.leader = registration.leader;
        self.leader_epoch = registration.leader_epoch;
        self.partition_epoch = registration.partition_epoch;
        self.replicas = Brokers::from(&registration.replicas[..]);
        self.isr = Brokers::from(&registration.isr[..]);
        self.may_be_elected = registration.may_elect(self.me);
        self.has_eligible_replicas = !registration.elr.is_empty();
        self.sync.syncs_epochs = self.replicas.len() > 1 && !step.cluster.has_elr();
        self.track_reassignment(registration);

        // Once a follower has rejoined the ISR, it has refetched any records that it lost at the end of its
        // log.
        self.has_rejoined = has_caught_up || (self.has_rejoined && self.may_be_elected);
        self.clear_loss_if_rejoined(step);

        let applied = if registration.leader == self.me {
            self.lead(registration, new_epoch, step)
        } else {
            self.follow(new_epoch, step)
        };
        step.effects.applied = applied;
        step.effects.wake_all = new_epoch != NewEpoch::None || applied != Applied::Unchanged;
    }

    /// Gives up the role and the epochs, so that the next registration is applied even if its epochs are lower.
    pub(super) fn unregister(&mut self, step: &mut Step<'_>) {
        (self.leader, self.leader_epoch, self.partition_epoch) = (NO_LEADER, -1, -1);
        step.effects.applied = self.follow(NewEpoch::Leader, step);
        step.effects.wake_all = true;
    }

    /// Applies a registration that names another broker as the leader, or none.
    fn follow(&mut self, new_epoch: NewEpoch, step: &mut Step<'_>) -> Applied {
        // A replica that was not a follower needs a fetcher even if the leader epoch is unchanged. In
        // ZooKeeper mode, that happens when a stopped replica resumes.
        let was_leader = self.is_leader();
        let needs_fetcher = new_epoch == NewEpoch::Leader || !self.role.is_follower();
        self.role = if self.leader < 0 { Role::None } else { Role::Follower };

        if was_leader {
            // The records of the waiting writes will be truncated if the next leader does not have them.
            step.effects.fail_writes = Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
            Applied::Resigned
        } else if self.role.is_follower() && needs_fetcher {
            Applied::Follows
        } else {
            Applied::Unchanged
        }
    }

    /// Applies a registration that names this broker as the leader.
    fn lead(
        &mut self,
        registration: &PartitionRegistration,
        new_epoch: NewEpoch,
        step: &mut Step<'_>,
    ) -> Applied {
        self.has_rejoined = false;

        match &mut self.role {
            // This replica is handing the leadership over, and has already added its successor to the ISR. It
            // stays in recovery until the successor is elected.
            Role::Recovering(_) if self.isr.len() > 1 => Applied::Unchanged,
            Role::Recovering(recovery)
                if new_epoch != NewEpoch::Leader && recovery.continues(registration) =>
            {
                Applied::Unchanged
            }
            Role::Leader(leadership) if new_epoch != NewEpoch::Leader => {
                if new_epoch == NewEpoch::Partition {
                    leadership.reassigned(&self.replicas, &self.isr, step.now_ms);
                }
                Applied::Unchanged
            }
            // The replica was just elected, or the controller has confirmed the end of its recovery.
            _ => {
                match Recovery::needed(registration, self.loss, step.cluster.is_zookeeper_mode(), step.now_ms)
                {
                    Some(recovery) => {
                        self.role = Role::Recovering(recovery);
                        step.effects.fail_writes = Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                        Applied::Recovers
                    }
                    None => self.begin_to_lead(step),
                }
            }
        }
    }

    /// Starts the current leader epoch at the log end. The leader's log is authoritative, so records that are
    /// missing from it are lost for good.
    pub(super) fn begin_to_lead(&mut self, step: &mut Step<'_>) -> Applied {
        let leadership = Leadership::new(self.me, step.log.end, &self.replicas, &self.isr, step.now_ms);
        self.role = Role::Leader(leadership);
        self.loss = Loss::None;

        step.effects.begin_epoch = true;
        step.effects.forget_missing = true;
        Applied::Leads
    }

    /// Whether this registration adds this follower to the ISR because it has caught up.
    ///
    /// The registration may also have a new leader epoch. That happens when the last new replica of a
    /// reassignment joins the ISR, because the same metadata record completes the reassignment.
    fn joins_isr(&self, registration: &PartitionRegistration) -> bool {
        let me = self.me;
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

    /// Records whether a reassignment is adding this replica, and is still copying to it.
    fn track_reassignment(&mut self, registration: &PartitionRegistration) {
        self.is_being_added = registration.adding_replicas.contains(&self.me);

        let is_reassigned =
            !registration.adding_replicas.is_empty() || !registration.removing_replicas.is_empty();
        self.is_copy = (self.is_copy || is_reassigned) && !self.isr.contains(&self.me);
    }

    /// Makes the replica compare its log with those of the other replicas before it leads.
    pub(super) fn assume_lost_tail(&mut self) {
        if !self.loss.is_known() {
            self.loss = Loss::Tail;
        }
    }

    /// Clamps the high watermark to the truncated log, which may also have lost its hole.
    pub(super) fn truncated(&mut self, is_full: bool, step: &mut Step<'_>) {
        if self.hole().is_some_and(|hole| is_full || hole >= step.log.end) {
            self.lacks_only_tail(step);
        }

        self.high_watermark = self.high_watermark.clamp(step.log.start, step.log.end);
        step.effects.high_watermark = Some(self.high_watermark);
        step.effects.wake_all = true;
    }

    pub(super) fn lacks_only_tail(&mut self, step: &mut Step<'_>) {
        self.loss = Loss::Tail;
        self.clear_loss_if_rejoined(step);
    }

    /// Marks the log as complete again, if the replica has rejoined the ISR and the log has no hole.
    fn clear_loss_if_rejoined(&mut self, step: &mut Step<'_>) {
        if self.has_rejoined && self.hole().is_none() {
            self.loss = Loss::None;
            self.has_rejoined = false;
            step.effects.forget_missing = true;
        }
    }
}
