//! The rules of one replica, as a state machine: its role, the ISR, the high watermark, syncs and
//! acknowledgements.
//!
//! ```text
//!   Input ──▶ Replica::step ──▶ Effects ──▶ Partition::step: the log, the queues and the tasks
//!     ▲                                            │
//!     └── a sync has ended, a follower has fetched, the controller has responded
//! ```
//!
//! The code is pure. It sees the log as a few offsets ([`LogView`]), and gets the time from its caller. A sync
//! is an effect, and its completion is an input. [`commit`] says when a write is committed and acknowledged.
//! The scripts in `broker/tests/replication` show each rule at work.

mod commit;
mod damage;
mod doubt;
mod isr;
pub(crate) mod leadership;
mod recovering;
mod roles;
mod syncs;
#[cfg(test)]
mod tests;
mod tombstones;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use metadata::partition::{NO_LEADER, PartitionRegistration};
use protocol::ErrorCode;
use smallvec::SmallVec;

use self::damage::Damage;
use self::leadership::{FollowerFetch, Leadership};
use self::recovering::Recovery;
use self::syncs::SyncState;
use crate::config::TopicSettings;
use crate::replica::loss::Loss;
use crate::replica::recovery::{Comparison, LogEnd};

pub(crate) use commit::{Acks, Awaited};
pub(crate) use doubt::{Contact, Timing};
pub(crate) use isr::{CommittedIsr, IsrChange};
pub(crate) use roles::Applied;
pub(crate) use syncs::{NextSync, expiring_end};
pub(crate) use tombstones::{TOMBSTONES_FROM_TAG, Tombstones};

/// A list of broker ids. Up to four are stored without an allocation.
type Brokers = SmallVec<i32, 4>;

/// The role of a replica.
#[derive(Debug)]
pub(crate) enum Role {
    /// The role is not known yet, or the partition has no leader.
    None,
    Leader(Leadership),
    /// The replica was elected, but does not serve clients until it knows that no other replica has more
    /// records.
    Recovering(Recovery),
    Follower,
}

/// The state of one replica. Only [`Replica::step`] changes it.
pub(crate) struct Replica {
    /// The id of this broker.
    pub(crate) me: i32,
    pub(crate) role: Role,
    pub(crate) leader: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) partition_epoch: i32,
    pub(crate) replicas: Brokers,
    pub(crate) isr: Brokers,
    /// All records below this offset are committed.
    pub(crate) high_watermark: i64,
    /// Whether the controller may elect this replica: it is in the ISR or is an eligible leader replica.
    pub(crate) may_be_elected: bool,
    /// Whether the partition has eligible leader replicas outside its ISR (KIP-966).
    has_eligible_replicas: bool,
    /// Whether a reassignment is adding this replica.
    pub(crate) is_being_added: bool,
    /// Whether a reassignment is still copying the partition to this replica. It is set if the replica is
    /// outside the ISR during a reassignment, and cleared when the replica joins the ISR.
    ///
    /// This differs from `is_being_added` if the reassignment is given a new target before the replica has
    /// caught up. The metadata then lists the replica as an original one instead of one being added, and the
    /// reassignment can complete without it. `is_copy` stays set in that case.
    pub(crate) is_copy: bool,
    /// The records that the log may have lost. Cleared when the replica leads, or has caught up as a
    /// follower.
    pub(crate) loss: Loss,
    /// Whether this follower has caught up and rejoined the ISR after losing records. The flag is reset when
    /// `loss` is cleared.
    pub(crate) has_rejoined: bool,
    damage: Option<Box<Damage>>,
    sync: SyncState,
}

/// What the rules know about the log.
#[derive(Clone, Copy)]
pub(crate) struct LogView<'a> {
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// The records below this offset are on the disk.
    pub(crate) synced: i64,
    /// The first offset of the newest leader epoch that has records. -1 if that is epoch 0, or if there is none.
    pub(crate) epoch_start: i64,
    pub(crate) settings: &'a TopicSettings,
}

/// What the rules know about the cluster.
pub(crate) trait ClusterView {
    /// Whether the replica on this broker may join the ISR. A `broker_epoch` of -1 is unknown.
    fn may_join_isr(&self, broker: i32, broker_epoch: i64) -> bool;

    /// Whether a recovering leader can hand over to the replica on this broker, once that broker is alive.
    fn can_hand_over_to(&self, broker: i32) -> bool;

    /// Whether the controller tracks eligible leader replicas (KIP-966).
    fn has_elr(&self) -> bool;

    fn is_zookeeper_mode(&self) -> bool;

    fn contact(&self) -> Contact;
}

/// Something that has happened to a replica. The [`LogView`] already shows any change of the log.
pub(crate) enum Input<'a> {
    /// The metadata has this state for the partition.
    Registration(&'a PartitionRegistration),
    /// The partition is missing from the metadata, and may come back with lower epochs.
    Unregistered,
    /// The replica was deleted, its directory has failed, or the broker stops.
    Resign,
    /// The metadata is from a backup, so its ISR does not prove that the log has all committed records.
    MetadataRestored,
    /// The topic's settings or the live brokers have changed, or retention has deleted records.
    Changed,
    /// The stored bytes of these offsets have changed.
    Damaged(Range<i64>),

    /// The leader has appended a batch.
    Appended {
        acks: Acks,
        bytes: usize,
        is_marker: bool,
        has_rolled: bool,
    },
    /// The leader has rejected a write, because its disk is nearly full.
    OutOfSpace,
    FollowerFetched(FollowerFetch),
    /// A follower's fetch session wants to skip this partition, of which the follower has the offsets `log`.
    FollowerIdle {
        id: i32,
        log: Range<i64>,
        last_fetch_ms: &'a Arc<AtomicI64>,
    },
    /// The controller has committed the change that was proposed in these epochs, or has rejected it (`None`).
    IsrResponse {
        leader_epoch: i32,
        partition_epoch: i32,
        committed: Option<CommittedIsr>,
    },
    /// It is time to look for followers that lag.
    LagCheck,
    /// The leader has wanted to hand over since `began_ms`, when [`Replica::answered_end`] was `end`.
    Handover {
        end: i64,
        began_ms: i64,
    },

    /// A follower has told a recovering leader where its log ends.
    FollowerReported {
        id: i32,
        broker_epoch: i64,
        end: LogEnd,
        comparison: Comparison,
    },
    /// It is time for the next step of a recovery.
    RecoveryCheck,

    /// The follower has appended the records of a response, if it had any. See [`expiring_end`].
    Copied {
        leader_high_watermark: i64,
        expiring_end: Option<i64>,
    },
    /// The follower has removed the end of its log, or all of it.
    Truncated {
        is_full: bool,
    },
    /// The leader lacks the records of this follower's hole too.
    HoleAccepted,
    /// The leader cannot read the batch at this offset.
    LeaderDamaged(i64),

    /// A sync is about to begin, and will cover the whole log.
    SyncBegan,
    /// The sync has ended after this time.
    Synced(Duration),
    /// The sync has failed, and will be repeated unless the directory goes offline.
    SyncFailed(ErrorCode),
}

/// What must be done after an input. Only a proposal allocates.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// The input was not accepted.
    pub(crate) is_rejected: bool,
    pub(crate) applied: Applied,
    /// Begin the current leader epoch in the log.
    pub(crate) begin_epoch: bool,
    /// Delete the log's record of missing offsets.
    pub(crate) forget_missing: bool,

    /// The high watermark has moved here. That completes the writes that wait for [`Awaited::Commit`].
    pub(crate) high_watermark: Option<i64>,
    /// Complete the writes that wait for [`Awaited::Sync`] up to this offset.
    pub(crate) synced_to: Option<i64>,
    /// Fail all waiting writes.
    pub(crate) fail_writes: Option<ErrorCode>,

    /// Queue the log for a sync.
    pub(crate) start_sync: bool,
    /// The appends that the next sync has been waiting for have arrived.
    pub(crate) end_linger: bool,
    pub(crate) next_sync: NextSync,

    pub(crate) wake_followers: bool,
    /// Wake the DeleteRecords requests, because a follower's log start offset has moved.
    pub(crate) wake_deletions: bool,
    /// Make all waiting requests look at the partition again.
    pub(crate) wake_all: bool,

    /// Send this change to the controller.
    pub(crate) propose: Option<IsrChange>,
    /// Report this replica as lost, so that the controller removes it from the ISR and elects any successor.
    pub(crate) report_lost: bool,
    pub(crate) notice: Option<Notice>,
}

/// A decision that the operator should find in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    FollowersLag,
    HandsOverDespiteLag,
    OffersLeadership,
    WaitsForAnyReplica,
    LeadsDespiteLoss,
    HandsOverTo(i32),
    /// The first damaged offset, and the one after the last.
    Damaged(i64, i64),
    NoIntactCopy(i64),
}

/// The arguments and the result of one call of [`Replica::step`].
struct Step<'a> {
    log: LogView<'a>,
    cluster: &'a dyn ClusterView,
    now_ms: i64,
    effects: Effects,
}

impl Replica {
    /// A replica on broker `me` that has no role yet.
    pub(crate) fn new(me: i32, high_watermark: i64, loss: Loss) -> Self {
        Self {
            me,
            role: Role::None,
            leader: NO_LEADER,
            leader_epoch: -1,
            partition_epoch: -1,
            replicas: Brokers::new(),
            isr: Brokers::new(),
            high_watermark,
            may_be_elected: false,
            has_eligible_replicas: false,
            is_being_added: false,
            is_copy: false,
            loss,
            has_rejoined: false,
            damage: None,
            sync: SyncState::default(),
        }
    }

    /// Processes an input, and returns what must be done.
    pub(crate) fn step(
        &mut self,
        input: Input<'_>,
        log: LogView<'_>,
        cluster: &dyn ClusterView,
        now_ms: i64,
    ) -> Effects {
        let mut step = Step { log, cluster, now_ms, effects: Effects::default() };
        self.handle(input, &mut step);
        if let (Some(_), Role::Leader(leadership)) = (&step.effects.propose, &mut self.role) {
            leadership.proposed_ms = now_ms;
        }

        // These follow from the state, so they hold after every input.
        self.request_sync(&mut step);
        self.advance_high_watermark(&mut step);
        if self.damage.is_some() {
            self.heal(&mut step);
        }
        step.effects
    }

    fn handle(&mut self, input: Input<'_>, step: &mut Step<'_>) {
        match input {
            Input::Registration(registration) => self.register(registration, step),
            Input::Unregistered => self.unregister(step),
            Input::Resign => self.role = Role::None,
            Input::MetadataRestored => self.assume_lost_tail(),
            Input::Changed => {}
            Input::Damaged(offsets) => self.record_damage(offsets, step),

            Input::Appended { acks, bytes, is_marker, has_rolled } => {
                self.appended(acks, is_marker, step);
                self.count_append(bytes, has_rolled, step);
            }
            Input::OutOfSpace => self.offer_leadership(step),
            Input::FollowerFetched(fetch) => self.follower_fetched(fetch, step),
            Input::FollowerIdle { id, log, last_fetch_ms } => {
                step.effects.is_rejected = !self.follower_idle(id, log, last_fetch_ms, step);
            }
            Input::IsrResponse { leader_epoch, partition_epoch, committed } => {
                self.isr_response((leader_epoch, partition_epoch), committed, step);
            }
            Input::LagCheck => self.remove_lagging(step),
            Input::Handover { end, began_ms } => self.hand_over(end, began_ms, step),

            Input::FollowerReported { id, broker_epoch, end, comparison } => {
                self.follower_reported(id, broker_epoch, (end, comparison));
            }
            Input::RecoveryCheck => self.recover(step),

            Input::Copied { leader_high_watermark, expiring_end } => {
                self.sync.expires_before(expiring_end);
                self.follow_high_watermark(leader_high_watermark, step);
            }
            Input::Truncated { is_full } => self.truncated(is_full, step),
            Input::HoleAccepted => self.lacks_only_tail(step),
            Input::LeaderDamaged(offset) => self.leader_is_damaged(offset, step),

            Input::SyncBegan => self.begin_sync(step),
            Input::Synced(took) => self.end_sync(took, step),
            Input::SyncFailed(error) => step.effects.fail_writes = Some(error),
        }
    }

    /// Whether this node leads the partition.
    pub(crate) fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Whether this node leads the partition, or will lead it after its recovery.
    pub(crate) fn is_elected(&self) -> bool {
        matches!(self.role, Role::Leader(_) | Role::Recovering(_))
    }

    /// The first offset that is missing or damaged, if the log has records after it.
    pub(crate) fn hole(&self) -> Option<i64> {
        match self.loss {
            Loss::Hole(offset) => Some(offset),
            _ => None,
        }
    }

    /// Checks the leader epoch that a client has sent. An epoch of -1 skips the check (KIP-320).
    pub(crate) fn check_epoch(&self, current_leader_epoch: i32) -> Result<(), ErrorCode> {
        if current_leader_epoch == -1 || current_leader_epoch == self.leader_epoch {
            Ok(())
        } else if current_leader_epoch < self.leader_epoch {
            Err(ErrorCode::FENCED_LEADER_EPOCH)
        } else {
            Err(ErrorCode::UNKNOWN_LEADER_EPOCH)
        }
    }
}

impl Role {
    pub(crate) fn is_follower(&self) -> bool {
        matches!(self, Self::Follower)
    }
}
