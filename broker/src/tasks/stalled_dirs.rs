//! Handles stalled log directories, so that clients of other directories are not affected.
//!
//! A directory is marked as stalled once a read or an append has hung for a second. Spare threads then take
//! over the connections of the blocked threads, and no other thread uses the directory. Requests for it wait
//! as futures, without occupying a thread, and fetches omit its partitions. Normal operation resumes when the
//! disk responds again. A slow sync delays only the requests that wait for it.
//!
//! If the disk hangs for `replica.lag.time.max.ms`, but at least 10 s, the directory goes offline. Background
//! work that is still blocked on it, such as applying metadata, is restarted on another thread.

use std::sync::Arc;
use std::time::{Duration, Instant};

use net::SpareWorkers;
use net::tasks::Tasks;
use tokio::runtime::Handle;

use crate::replica::manager::ReplicaManager;
use crate::replica::stall_detector::{CHECK_INTERVAL, DirHealth};

/// For this long after a directory stalls, every stall check wakes the requests that wait on the other
/// directories. This is needed because the thread that should have woken them may be blocked on the stalled
/// disk.
const WAKE_OTHERS_FOR: Duration = Duration::from_millis(100);
/// A directory that has not responded for this long is reported in the log.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// The spare threads keep running until nothing has hung for this long.
const SPARE_WORKER_LINGER: Duration = Duration::from_secs(1);

/// Monitors the directories until `tasks` are cancelled. `data` is the runtime whose threads may hang, so
/// this function must run on a different runtime.
pub(crate) async fn watch(replicas: Arc<ReplicaManager>, data: Handle, tasks: Tasks) {
    let cancelled = tasks.cancelled();
    let stall_detector = replicas.stall_detector();
    let timeout = replicas.hang_timeout();

    let mut has_warned = vec![false; replicas.dirs().len()];
    let mut spares = SpareWorkers::of(data);
    spares.rest();
    let mut last = Instant::now();
    let mut last_hang = last;

    loop {
        // `spares` tests for hung workers by spawning a probe task on the data runtime. While that probe has
        // not run, the workers may be hung, so check at a fixed interval. Once it has run, let the stall
        // detector schedule the next check.
        tokio::select! {
            () = cancelled.cancelled() => return,
            () = tokio::time::sleep(CHECK_INTERVAL), if spares.may_be_missed() => {}
            () = stall_detector.next_check(), if !spares.may_be_missed() => {}
        }

        // Handle directories that have stalled or recovered.
        let since = std::mem::replace(&mut last, Instant::now()).elapsed();
        for (dir_index, health) in stall_detector.check(since).into_iter().enumerate() {
            match health {
                DirHealth::Recovered => replicas.dir_recovered(dir_index),
                DirHealth::Stalled(duration) if duration <= WAKE_OTHERS_FOR => {
                    replicas.wake_others(dir_index);
                    stall_detector.announce_stall();
                }
                DirHealth::Stalled(_) | DirHealth::Responsive => {}
            }
        }

        // Warn once for each long hang, and take a directory offline if it has hung for too long.
        for (dir_index, dir) in replicas.dirs().iter().enumerate().filter(|(_, dir)| !dir.is_offline()) {
            let hangs_for = stall_detector.hangs_for(dir_index);
            let is_hung = hangs_for >= WARN_AFTER;
            match (std::mem::replace(&mut has_warned[dir_index], is_hung), is_hung) {
                (false, true) => tracing::warn!(
                    "{} has not responded for several seconds: requests that need the disk are waiting",
                    dir.absolute_path()
                ),
                (true, false) => tracing::info!("{} responds again", dir.absolute_path()),
                _ => {}
            }

            if hangs_for >= timeout {
                replicas.fail_hung_dir(dir_index, timeout);
            }
        }

        // Let the spare threads handle requests while any worker or directory is hung.
        if spares.workers_hang() || stall_detector.any_stalled() {
            tracing::debug!(
                dir = stall_detector.any_stalled(),
                "spare threads are taking over request handling"
            );
            spares.serve();
            last_hang = last;
        } else if last.duration_since(last_hang) >= SPARE_WORKER_LINGER {
            spares.rest();
        }
    }
}
