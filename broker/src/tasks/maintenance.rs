//! Background work: syncs of finished segments, checkpoints, retention, and the removal of deleted files.
//!
//! A single task does this for the whole node. File operations run on blocking threads, so a slow disk delays
//! neither requests nor other tasks.
//!
//! Most jobs cover only the active replicas, which were used recently or have work pending. The checks for
//! retention and producer expiration cover every replica, because records and producers also expire in idle
//! logs. For an idle log, only the first such check reads files.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use storage::dirs::{Checkpoint, remove_dir};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tokio_util::sync::CancellationToken;

use crate::blocking::blocking;
use crate::clock::{self, millis};
use crate::context::Context;
use crate::replica::manager::{Removal, ReplicaManager};
use crate::replica::partition::{FlushRequest, Partition};
use crate::tasks::retention;

/// How long the maintenance task waits for one blocking job before it starts the next.
const JOB_WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between two checks of `flush.ms`.
const FLUSH_CHECK: Duration = Duration::from_millis(100);
/// The pause after a log could not be opened, because too many files were open.
const OPEN_RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Files and directories that are waiting to be removed, ordered by their removal time.
#[derive(Default)]
struct PendingRemovals {
    heap: BinaryHeap<Reverse<(Instant, Vec<PathBuf>)>>,
}

impl PendingRemovals {
    fn add(&mut self, paths: Vec<PathBuf>, delay_ms: i64) {
        if !paths.is_empty() {
            let delay = Duration::from_millis(u64::try_from(delay_ms).unwrap_or(0));
            self.heap.push(Reverse((Instant::now() + delay, paths)));
        }
    }

    fn next(&self) -> Option<Instant> {
        self.heap.peek().map(|Reverse((at, _))| *at)
    }

    fn take_due(&mut self) -> Vec<PathBuf> {
        let mut due = Vec::new();
        while self.next().is_some_and(|at| at <= Instant::now()) {
            if let Some(Reverse((_, paths))) = self.heap.pop() {
                due.extend(paths);
            }
        }
        due
    }
}

/// Runs the maintenance task until cancelled. `removed` delivers the files and directories to delete, each
/// with the time to wait first (`file.delete.delay.ms`).
pub(crate) async fn run(
    ctx: Arc<Context>,
    mut flushes: mpsc::Receiver<FlushRequest>,
    mut removed: mpsc::UnboundedReceiver<Removal>,
    cancel: CancellationToken,
) {
    let settings = ctx.settings();
    let mut high_watermarks = every(settings.replica_high_watermark_checkpoint_interval_ms);
    let mut recovery_points = every(i64::from(settings.log_flush_offset_checkpoint_interval_ms));
    let mut log_starts = every(i64::from(settings.log_flush_start_offset_checkpoint_interval_ms));
    let first_check = Instant::now() + millis(settings.log_initial_task_delay_ms);
    let mut retention_checks = interval_at(first_check, millis(settings.log_retention_check_interval_ms));
    retention_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut producers = every(i64::from(settings.producer_id_expiration_check_interval_ms));
    let mut pending_removals = PendingRemovals::default();

    // Run one job at a time. The timers delay missed ticks, so a slow job does not cause a burst of checks.
    loop {
        let replicas = ctx.replicas.clone();
        let next_removal = pending_removals.next();
        tokio::select! {
            () = cancel.cancelled() => return,
            Some(FlushRequest { partition, up_to }) = flushes.recv() => {
                run_with_timeout(move || _ = partition.flush(&*replicas, up_to)).await;
            }
            Some(removal) = removed.recv() => match removal {
                Removal::After(path, delay_ms) => pending_removals.add(vec![path], delay_ms),
                Removal::AllNow(done) => {
                    let all = std::mem::take(&mut pending_removals).heap.into_iter().flat_map(|Reverse((_, paths))| paths);
                    run_with_timeout(move || all.for_each(|path| remove(&path))).await;
                    let _ = done.send(());
                }
            },
            _ = high_watermarks.tick() => {
                run_with_timeout(move || {
                    replicas.write_checkpoint(Checkpoint::HighWatermark);
                    // Recovery points advance with every sync, and a crash costs time for each record after
                    // the checkpointed ones.
                    replicas.write_checkpoint(Checkpoint::RecoveryPoint);
                    replicas.active().iter().for_each(|partition| partition.flush_unsealed());
                    replicas.find_idle();
                })
                .await;
            }
            _ = recovery_points.tick() => {
                run_with_timeout(move || replicas.write_checkpoint(Checkpoint::RecoveryPoint)).await;
            }
            _ = log_starts.tick() => {
                run_with_timeout(move || replicas.write_checkpoint(Checkpoint::LogStart)).await;
            }
            _ = retention_checks.tick() => {
                run_with_timeout(move || retention::apply_to_all(&replicas)).await;
            }
            _ = producers.tick() => {
                ctx.sessions.expire(settings.connections_max_idle_ms, net::monotonic_ms());
                run_with_timeout(move || forget_producers(&replicas)).await;
            }
            () = until(next_removal) => {
                let due = pending_removals.take_due();
                run_with_timeout(move || due.iter().for_each(remove)).await;
            }
        }
    }
}

/// Opens and checks, in the background, the logs that were left closed at startup. Requests may open some of
/// them first.
pub(crate) async fn open_logs(replicas: Arc<ReplicaManager>, cancel: CancellationToken) {
    while replicas.has_unopened() && !cancel.is_cancelled() {
        let (thread_replicas, stop) = (replicas.clone(), cancel.clone());
        let open = async {
            blocking(move || thread_replicas.open_unopened(|| !stop.is_cancelled())).await;
            if replicas.has_unopened() {
                tokio::time::sleep(OPEN_RETRY_BACKOFF).await;
            }
        };
        cancel.run_until_cancelled(open).await;
    }
}

/// Flushes the logs of topics that set `flush.ms`. This is a separate task because it checks the logs often.
/// It sleeps while no topic sets the property.
pub(crate) async fn flush_by_time(ctx: Arc<Context>, cancel: CancellationToken) {
    let due = || async {
        ctx.replicas.flushed_by_time.wait_for_member().await;
        tokio::time::sleep(FLUSH_CHECK).await;
    };
    while cancel.run_until_cancelled(due()).await.is_some() {
        let mut timed = ctx.replicas.active();
        timed.retain(|partition| partition.settings().log.flush_ms < i64::MAX);
        if !timed.is_empty() {
            let replicas = ctx.replicas.clone();
            run_with_timeout(move || timed.iter().for_each(|p| flush_if_due(&replicas, p))).await;
        }
    }
}

fn every(period_ms: i64) -> tokio::time::Interval {
    let period = millis(period_ms);
    let mut interval = interval_at(Instant::now() + period, period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    interval
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Runs file operations on a blocking thread, and waits for at most [`JOB_WAIT_TIMEOUT`]. The timeout keeps
/// one hung directory from blocking maintenance in the others.
async fn run_with_timeout(work: impl FnOnce() + Send + 'static) {
    // After the timeout, the work continues in the background.
    let _ = tokio::time::timeout(JOB_WAIT_TIMEOUT, blocking(work)).await;
}

fn flush_if_due(replicas: &ReplicaManager, partition: &Arc<Partition>) {
    let up_to = {
        let Some(state) = partition.lock_unless_stalled() else { return };
        let log_end = state.log.log_end_offset();
        let due = net::monotonic_ms().saturating_sub(state.flushed_at_ms) >= state.settings.log.flush_ms;
        (due && state.log.synced_offset() < log_end).then_some(log_end)
    };
    if let Some(up_to) = up_to {
        partition.flush(replicas, up_to);
    }
}

/// Removes the state of producers that have been idle for `producer.id.expiration.ms`.
fn forget_producers(replicas: &ReplicaManager) {
    for partition in replicas.all().iter().filter(|p| !p.is_offline()) {
        let Some(mut state) = partition.lock_unless_stalled() else { continue };
        state.without_activating().log.expire_producers(clock::now_ms());
    }
}

fn remove(path: &PathBuf) {
    let removed = if path.is_dir() {
        remove_dir(path).map_err(|e| e.to_string())
    } else {
        match std::fs::remove_file(path) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(format!("{}: {e}", path.display())),
            _ => Ok(()),
        }
    };
    if let Err(e) = removed {
        tracing::warn!("{e}");
    }
}
