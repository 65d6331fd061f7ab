//! Lets requests wait for a stalled log directory without blocking a thread.

use crate::replica::manager::ReplicaManager;
use crate::replica::stall_detector::HUNG_AFTER;

/// Like [`wait_briefly_for_dir`], for the directory of a partition.
pub(crate) async fn wait_briefly(replicas: &ReplicaManager, topic: &str, index: i32) {
    if replicas.stall_detector().any_stalled()
        && let Ok(partition) = replicas.by_name(topic, index)
    {
        wait_briefly_for_dir(replicas, partition.log_dir()).await;
    }
}

/// Waits until a stalled directory recovers, goes offline, or has been stalled for [`HUNG_AFTER`].
pub(crate) async fn wait_briefly_for_dir(replicas: &ReplicaManager, log_dir: usize) {
    let stall_detector = replicas.stall_detector();
    let dir = &replicas.dirs()[log_dir];
    let is_over = || dir.is_offline() || !stall_detector.is_stalled(log_dir);

    if !is_over()
        && let Some(remaining) = HUNG_AFTER.checked_sub(stall_detector.stalled_for(log_dir))
    {
        // If the directory does not respond by then, the request continues without it.
        let _ = tokio::time::timeout(remaining, stall_detector.wait_until(is_over)).await;
    }
}
