//! Runs the syncs that `flush.messages` requires. The rules are in `replica/partition/syncing.rs`.
//!
//! A partition has a task only while its log needs syncs. The task runs one sync at a time, on a blocking
//! thread. Different partitions sync concurrently.

use std::sync::Arc;
use std::time::{Duration, Instant};

use net::tasks::Tasks;
use protocol::ErrorCode;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use crate::blocking::blocking;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{NextSync, Partition};
use crate::tasks::maintenance;

/// The maximum number of concurrent syncs in one log directory, so that a hung disk cannot occupy all
/// blocking threads.
const SYNCS_PER_DIR: usize = 32;
/// The backoff after a sync has failed for a temporary reason, such as too many open files.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Starts a task for each partition that requests a sync, until `tasks` are cancelled.
pub(crate) async fn run(
    replicas: Arc<ReplicaManager>,
    mut requests: mpsc::UnboundedReceiver<Arc<Partition>>,
    tasks: Tasks,
) {
    let permits: Arc<[_]> = replicas.dirs().iter().map(|_| Semaphore::new(SYNCS_PER_DIR)).collect();
    let cancel = tasks.cancelled();
    while let Some(Some(partition)) = cancel.run_until_cancelled(requests.recv()).await {
        tasks.spawn(sync_while_needed(replicas.clone(), partition, permits.clone(), cancel.clone()));
    }
}

/// Waits until the records that are currently waiting for a sync have been synced.
pub(crate) async fn wait_for_syncs(replicas: &ReplicaManager) {
    let mut ack = None;
    let wait = |partition: &Arc<Partition>| {
        let state = partition.lock_unless_stalled()?;
        partition.await_sync(&state, state.log.log_end_offset(), &mut ack)
    };
    let _registrations: Vec<_> =
        replicas.all().iter().filter(|it| !it.is_offline()).filter_map(wait).collect();
    if let Some(ack) = ack {
        ack.completed().await;
    }
}

/// Syncs one partition's log repeatedly, until no more syncs are needed.
async fn sync_while_needed(
    replicas: Arc<ReplicaManager>,
    partition: Arc<Partition>,
    permits: Arc<[Semaphore]>,
    cancel: CancellationToken,
) {
    while let Some(permit) = cancel.run_until_cancelled(permits[partition.log_dir()].acquire()).await {
        if partition.is_offline() || partition.is_deleted() {
            return;
        }

        let (replicas, synced) = (replicas.clone(), partition.clone());
        let next = blocking(move || sync(&replicas, &synced)).await;
        drop(permit);

        // The next sync may be delayed briefly (`Linger`), so that it covers more appends. The permit has
        // been released, so other partitions can sync meanwhile.
        match next {
            Ok(NextSync::None) => return,
            Ok(NextSync::Now) => {}
            Ok(NextSync::Linger(enough_appends, limit)) => {
                _ = tokio::time::timeout(limit, enough_appends).await
            }
            Err(error) => {
                partition.fail_acks(error);
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

fn sync(replicas: &ReplicaManager, partition: &Partition) -> Result<NextSync, ErrorCode> {
    let (appends, began) = (partition.begin_sync(), Instant::now());
    if appends.is_some() {
        maintenance::sync_log(replicas, partition, i64::MAX, |dir| replicas.stall_detector().sync(dir))?;
    }
    Ok(partition.end_sync(appends.unwrap_or(0), began.elapsed()))
}
