//! The channels from the manager to the background tasks.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use super::ReplicaManager;
use super::moves::Move;
use crate::replica::followed_leader::FollowRequest;
use crate::replica::partition::{DirAssignment, FlushRequest, IsrProposal, Partition, ReplicaSenders};

/// The maximum number of flush requests that are queued for the background task. Further requests are
/// dropped, which is safe because a later flush of the same log covers their data.
const FLUSH_QUEUE: usize = 1024;

/// A request to remove deleted files.
pub(crate) enum Removal {
    /// Remove this file or directory after the given number of milliseconds.
    After(PathBuf, i64),
    /// Remove everything that is scheduled, and signal when that is done.
    AllNow(oneshot::Sender<()>),
}

/// The channels from the manager to the background tasks.
pub(crate) struct TaskSenders {
    /// The files and partition directories to remove, each with the delay before its removal.
    pub(crate) removed: mpsc::UnboundedSender<Removal>,
    pub(crate) of_replicas: Arc<ReplicaSenders>,
    /// Newly elected leaders that must compare their logs with their followers' before they serve clients.
    pub(crate) recoveries: mpsc::UnboundedSender<Arc<Partition>>,
    /// Notifies the replica fetchers of the leader that each replica must follow.
    pub(crate) follow_requests: mpsc::UnboundedSender<FollowRequest>,
    /// Replicas that move to another directory.
    pub(crate) moves: mpsc::UnboundedSender<Arc<Move>>,
}

/// The receiving ends of [`TaskSenders`].
pub(crate) struct TaskReceivers {
    pub(crate) removed: mpsc::UnboundedReceiver<Removal>,
    pub(crate) assignments: mpsc::UnboundedReceiver<DirAssignment>,
    pub(crate) flushes: mpsc::Receiver<FlushRequest>,
    pub(crate) syncs: mpsc::UnboundedReceiver<Arc<Partition>>,
    pub(crate) isr_proposals: mpsc::UnboundedReceiver<IsrProposal>,
    pub(crate) recoveries: mpsc::UnboundedReceiver<Arc<Partition>>,
    pub(crate) follow_requests: mpsc::UnboundedReceiver<FollowRequest>,
    pub(crate) moves: mpsc::UnboundedReceiver<Arc<Move>>,
}

/// The channels between the manager and the background tasks.
pub(crate) fn channels() -> (TaskSenders, TaskReceivers) {
    let (removed, removed_in) = mpsc::unbounded_channel();
    let (assignments, assignments_in) = mpsc::unbounded_channel();
    let (flushes, flushes_in) = mpsc::channel(FLUSH_QUEUE);
    let (syncs, syncs_in) = mpsc::unbounded_channel();
    let (isr_proposals, proposals_in) = mpsc::unbounded_channel();
    let (recoveries, recoveries_in) = mpsc::unbounded_channel();
    let (follow_requests, follow_receiver) = mpsc::unbounded_channel();
    let (moves, moves_in) = mpsc::unbounded_channel();
    let task_receivers = TaskReceivers {
        removed: removed_in,
        assignments: assignments_in,
        flushes: flushes_in,
        syncs: syncs_in,
        isr_proposals: proposals_in,
        recoveries: recoveries_in,
        follow_requests: follow_receiver,
        moves: moves_in,
    };
    (
        TaskSenders {
            removed,
            of_replicas: Arc::new(ReplicaSenders { flushes, syncs, isr_proposals, assignments }),
            recoveries,
            follow_requests,
            moves,
        },
        task_receivers,
    )
}

impl ReplicaManager {
    /// Schedules the removal of a file or directory after `delay_ms`.
    pub(crate) fn remove_later(&self, path: PathBuf, delay_ms: i64) {
        // The receiver is dropped only at shutdown. The next start removes the path.
        let _ = self.task_senders.removed.send(Removal::After(path, delay_ms));
    }

    /// Removes all files and directories that are scheduled for removal, without waiting for their delays.
    pub(crate) async fn remove_now(&self) {
        let (done, is_done) = oneshot::channel();
        let _ = self.task_senders.removed.send(Removal::AllNow(done));
        let _ = is_done.await;
    }
}
