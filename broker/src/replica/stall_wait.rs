//! Lets requests wait for a stalled log directory without blocking a thread.

use std::time::Duration;

use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::stall_detector::HUNG_AFTER;

/// Like [`wait_briefly_for`], for a partition's name.
pub(crate) async fn wait_briefly(replicas: &ReplicaManager, topic: &str, index: i32) {
    if replicas.stall_detector().any_stalled()
        && let Ok(partition) = replicas.by_name(topic, index)
    {
        wait_briefly_for(replicas, &partition).await;
    }
}

/// Waits until a stalled partition recovers, goes offline, or has been stalled for [`HUNG_AFTER`].
pub(crate) async fn wait_briefly_for(replicas: &ReplicaManager, partition: &Partition) {
    let is_over = || partition.is_offline() || !partition.is_stalled();
    wait_until(replicas, partition.stalled_for(), is_over).await;
}

/// Like [`wait_briefly_for`], for a log directory.
pub(crate) async fn wait_briefly_for_dir(replicas: &ReplicaManager, log_dir: usize) {
    let stall_detector = replicas.stall_detector();
    let is_over = || replicas.dirs()[log_dir].is_offline() || !stall_detector.is_stalled(log_dir);
    wait_until(replicas, stall_detector.stalled_for(log_dir), is_over).await;
}

async fn wait_until(replicas: &ReplicaManager, stalled_for: Duration, is_over: impl Fn() -> bool) {
    if !is_over()
        && let Some(remaining) = HUNG_AFTER.checked_sub(stalled_for)
    {
        // If the disk does not respond by then, the request continues without it.
        let _ = tokio::time::timeout(remaining, replicas.stall_detector().wait_until(is_over)).await;
    }
}
