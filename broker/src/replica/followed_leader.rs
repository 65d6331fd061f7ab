//! The leader that a replica follows, and the offset where its log diverges from the leader's log.

use std::sync::Arc;

use crate::replica::partition::Partition;

/// A message to the replica fetchers that names the leader which a replica must follow from now on.
pub(crate) struct FollowRequest {
    pub(crate) partition: Arc<Partition>,
    /// The leader's broker id and the leader epoch. `None` if the replica follows no leader.
    pub(crate) leader: Option<(i32, i32)>,
}

/// The offset to which a follower must truncate, given that `epoch` ends at `end_offset` in the leader's log.
///
/// `log_end` is the follower's log end offset. `own` is the result of looking `epoch` up in the follower's
/// log: the largest epoch there that is not above `epoch`, and the offset at which it ends.
pub(crate) fn divergence_offset(own: Option<(i32, i64)>, log_end: i64, epoch: i32, end_offset: i64) -> i64 {
    let diverges_at = match own {
        Some((own, end)) if own == epoch => end.min(end_offset),
        // The follower's log does not have `epoch`, so truncate to the end of its preceding epoch. The next
        // fetch then compares that epoch with the leader's log.
        Some((_, end)) => end,
        None => end_offset,
    };
    diverges_at.min(log_end)
}
