//! Active and idle replicas, so that periodic tasks do no work for partitions that are not in use.
//!
//! A replica becomes active when its state is accessed mutably. A check runs once per
//! `replica.high.watermark.checkpoint.interval.ms`, and makes the replica idle if it has been unused for a
//! whole interval and no periodic task has work left for it. A replica with a large active segment must be
//! unused for longer. The log of an idle replica closes its files and frees its indexes.
//!
//! Checkpoints, the check for lagging followers and `flush.ms` process only active replicas, and the cleaner
//! processes only compacted ones. Retention and producer expiration depend on the time, so they check every
//! replica, but without touching its files.
//!
//! Invariants of an idle replica:
//! - Its offsets are cached for the checkpoints (`Checkpoints::if_may_become_idle`), so checkpoint writes can
//!   skip the replica. The checkpoint files may not have these offsets until their next write.
//! - If it is the leader, all records are committed and every follower in the ISR has them, so no follower
//!   can be lagging.
//! - No record waits for `flush.ms` or `flush.messages`, under the topic configuration that applied when the
//!   replica became idle. A later change of the configuration does not make the replica active.

use std::sync::{Arc, Weak};

use storage::StorageError;
use tokio::sync::mpsc;

use super::{DirAssignment, FlushRequest, IsrProposal, Partition, PartitionState, ReplicaSet};
use crate::replica::rules::Role;

/// A replica with a large active segment takes longer to become idle: it must stay unused for one extra
/// periodic check per this many bytes of the segment. The reason is that an idle log must reload the
/// segment's indexes on its next use, which is costly for a large segment that receives an occasional record.
const BYTES_PER_IDLE_CHECK: u64 = 32 << 20;

/// Whether a replica is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    /// The replica has been used since the last periodic check.
    Used,
    /// The replica is still active, but has been unused for this many periodic checks.
    Unused(u8),
    Idle,
}

/// The channels from the replicas to the background tasks.
pub(crate) struct ReplicaSenders {
    pub(crate) flushes: mpsc::Sender<FlushRequest>,
    /// The replicas that need a sync for `flush.messages`. A replica is in this queue at most once.
    pub(crate) syncs: mpsc::UnboundedSender<Arc<Partition>>,
    /// ISR changes to send to the controller. A leader has at most one pending for each partition.
    pub(crate) isr_proposals: mpsc::UnboundedSender<IsrProposal>,
    pub(crate) assignments: mpsc::UnboundedSender<DirAssignment>,
}

/// The handles with which a replica adds itself to the active set and to the queues of background tasks.
pub(super) struct TaskHandles {
    active: Arc<ReplicaSet<Partition>>,
    senders: Arc<ReplicaSenders>,
    replica: Weak<Partition>,
}

impl TaskHandles {
    #[cold]
    pub(super) fn activate(&self) {
        self.active.set(&self.replica, true);
    }
}

impl Partition {
    /// Connects a new replica to the background tasks, and adds it to the set `active`.
    pub(crate) fn attach(self: &Arc<Self>, active: &Arc<ReplicaSet<Self>>, senders: &Arc<ReplicaSenders>) {
        let handles = || TaskHandles {
            active: active.clone(),
            senders: senders.clone(),
            replica: Arc::downgrade(self),
        };
        self.handles.get_or_init(handles).activate();
    }

    /// Lets `send` pass this replica to a background task.
    pub(super) fn send(&self, send: impl FnOnce(&ReplicaSenders, Arc<Self>)) {
        if let Some(handles) = self.handles.get()
            && let Some(replica) = handles.replica.upgrade()
        {
            send(&handles.senders, replica);
        }
    }

    /// Runs the periodic check of an active replica, and returns whether it may become idle.
    pub(crate) fn may_become_idle(&self, state: &mut PartitionState) -> bool {
        let checks = match state.activity {
            Activity::Used => 0,
            Activity::Unused(checks) => checks,
            Activity::Idle => return false,
        };
        state.activity = Activity::Unused(checks.saturating_add(1));

        u64::from(checks) > state.log.active_segment_size() / BYTES_PER_IDLE_CHECK && !self.has_work(state)
    }

    fn has_work(&self, state: &PartitionState) -> bool {
        let end = state.log.log_end_offset();
        let waits_for_followers = match &state.role {
            Role::Leader(leadership) => {
                // Check whether any record is uncommitted, or any member of the maximal ISR is behind.
                self.high_watermark() < end
                    || leadership.replicated_end(&state.isr, end, 0, 0, |_, _| false) < end
            }
            Role::Recovering(_) => true,
            Role::Follower | Role::None => false,
        };
        let waits_for_flush = state.settings.log.flush_ms < i64::MAX && state.log.synced_offset() < end;

        waits_for_followers || waits_for_flush || state.needs_sync() || self.unwritten_truncations() > 0
    }

    /// Makes the replica idle. The caller has checked [`Partition::may_become_idle`] and cached its offsets
    /// for the checkpoints.
    ///
    /// # Errors
    /// The last entries of the log's indexes could not be written. The replica stays active.
    pub(crate) fn become_idle(&self, state: &mut PartitionState) -> Result<(), StorageError> {
        state.log.release()?;

        state.activity = Activity::Idle;
        if let Some(TaskHandles { active, replica, .. }) = self.handles.get() {
            active.set(replica, false);
        }
        Ok(())
    }
}

impl PartitionState {
    /// Whether periodic tasks skip the replica.
    pub(crate) fn is_idle(&self) -> bool {
        self.activity == Activity::Idle
    }
}
