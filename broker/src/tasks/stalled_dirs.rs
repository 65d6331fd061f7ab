//! Handles stalled log directories, so that clients of other directories are not affected.
//!
//! A directory is marked as stalled once its disk has hung for a second. Spare threads then take over the
//! connections of the blocked threads, and no other thread uses the directory. Requests for it wait as
//! futures, without occupying a thread, and fetches omit its partitions. Normal operation resumes when the
//! disk responds again.
//!
//! If the disk hangs for `replica.lag.time.max.ms`, but at least 10 s, the directory goes offline. Background
//! work that is still blocked on it, such as applying metadata, is restarted on another thread.

use std::sync::Arc;
use std::time::{Duration, Instant};

use net::SpareWorkers;
use net::tasks::Tasks;
use tokio::runtime::Handle;

use crate::replica::manager::ReplicaManager;
use crate::replica::stall_detector::{CHECK_INTERVAL, DirHealth, HUNG_AFTER};

/// For this long after a directory stalls, every stall check wakes the requests that wait on the other
/// directories. This is needed because the thread that should have woken them may be blocked on the stalled
/// disk.
const WAKE_OTHERS_FOR: Duration = Duration::from_millis(100);
/// The spare threads keep running until nothing has hung for this long.
const SPARE_WORKER_LINGER: Duration = Duration::from_secs(1);
/// The shortest hang that takes a directory offline, even if `replica.lag.time.max.ms` is shorter.
const MIN_OFFLINE_TIMEOUT: Duration = Duration::from_secs(10);

/// Monitors the directories until `tasks` are cancelled. `data` is the runtime whose threads may hang, so
/// this function must run on a different runtime.
pub(crate) async fn watch(replicas: Arc<ReplicaManager>, data: Handle, tasks: Tasks) {
    let cancelled = tasks.cancelled();
    let stall_detector = replicas.stall_detector();
    let timeout = replicas.lag_max().max(MIN_OFFLINE_TIMEOUT);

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

        // Handle directories that have stalled or recovered. Warn once for each long stall.
        let since = std::mem::replace(&mut last, Instant::now()).elapsed();
        let states = stall_detector.check(since);
        for (dir_index, health) in states.iter().enumerate() {
            match health {
                DirHealth::Responsive => {}
                DirHealth::Recovered => {
                    replicas.dir_recovered(dir_index);
                    if std::mem::take(&mut has_warned[dir_index]) {
                        tracing::info!("{} responds again", replicas.dirs()[dir_index].absolute_path());
                    }
                }
                DirHealth::Stalled(duration) => {
                    if *duration <= WAKE_OTHERS_FOR {
                        replicas.wake_others(dir_index);
                    }
                    if *duration >= HUNG_AFTER && !std::mem::replace(&mut has_warned[dir_index], true) {
                        let path = replicas.dirs()[dir_index].absolute_path();
                        tracing::warn!(
                            "{path} has not responded for several seconds: its partitions are blocked"
                        );
                    }
                }
            }
        }

        // Take a directory offline if it has hung for too long.
        for (dir_index, dir) in replicas.dirs().iter().enumerate() {
            if !dir.is_offline() && stall_detector.hangs_for(dir_index) >= timeout {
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
