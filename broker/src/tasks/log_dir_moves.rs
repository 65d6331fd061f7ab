//! Moves replicas between log directories, one after another and within the throttle (KIP-113).
//!
//! The order of the steps is Kafka's (`ReplicaAlterLogDirsThread`, KIP-858). First the broker copies the
//! log. When the copy is complete, the controller stores the new directory. Then the broker replaces the
//! old log by the copy. So the directory that the controller knows always has a complete log.
//!
//! A move that is blocked goes to the back of the queue.
//!
//! A crash leaves either the old log and a partial copy, from which the move resumes, or the new log. A
//! partition is not compacted while it is being moved.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use storage::is_shortage;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::blocking::blocking;
use crate::context::Context;
use crate::replica::manager::moves::{Move, MoveError, Progress};
use crate::replica::partition::DirAssignment;
use crate::tasks::controller_requests;

/// The pause while the throttle is exceeded, the controller cannot be reached, or the log is busy.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The minimum time between two warnings about the same blocked move.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Runs the received moves one at a time, until cancelled.
pub(crate) async fn run(
    ctx: Arc<Context>,
    mut moves: mpsc::UnboundedReceiver<Arc<Move>>,
    cancel: CancellationToken,
) {
    // The queued moves, each with the time of its last warning.
    let mut waiting: VecDeque<(Arc<Move>, Option<Instant>)> = VecDeque::new();
    let work = async {
        loop {
            if waiting.is_empty() {
                let Some(next) = moves.recv().await else { return };
                waiting.push_back((next, None));
            }

            let Some((next, mut reported_at)) = waiting.pop_front() else { continue };
            let Err(reason) = run_move(&ctx, &next).await else { continue };

            // The move is blocked. Queue it behind all others, including new ones, so that it does not hold
            // them up.
            if reported_at.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
                tracing::warn!(
                    "{}: the move to another directory has to wait: {reason}",
                    next.partition.name
                );
                reported_at = Some(Instant::now());
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
            waiting.extend(std::iter::from_fn(|| moves.try_recv().ok()).map(|new| (new, None)));
            waiting.push_back((next, reported_at));
        }
    };
    cancel.run_until_cancelled(work).await;
}

/// Runs a move until it is complete or aborted. If the move is blocked and must be resumed later, returns the
/// reason as an error.
async fn run_move(ctx: &Arc<Context>, moving: &Arc<Move>) -> Result<(), String> {
    while !must_abort(ctx, moving) {
        // Pause the move if the target directory is low on space. Skip this check once the controller has
        // stored the new directory, because only the last records are then left to copy.
        let reserve = &ctx.replicas.dirs()[moving.to].reserve;
        let is_optional = !moving.is_assigned.load(Ordering::Acquire);
        if is_optional && reserve.is_reached() {
            return Err("the free space there is below log.dir.reserved.space".to_owned());
        }

        let rate = ctx.settings().replica_alter_log_dirs_io_max_bytes_per_second;
        if ctx.throttles.log_dirs.is_exceeded(rate, net::monotonic_ms()) {
            tokio::time::sleep(RETRY_BACKOFF).await;
            continue;
        }

        // Copy the next chunk. If the thread hangs in a directory that goes offline, abandon it and abort the
        // move.
        let (replicas, step) = (ctx.replicas.clone(), moving.clone());
        let copy = move || {
            let has_space = !is_optional || replicas.dirs()[step.to].admits_copy(0);
            has_space.then(|| step.copy_piece(replicas.stall_detector()))
        };
        let copied = tokio::select! {
            copied = blocking(copy) => copied.ok_or("that directory is nearly full")?,
            () = hung_and_must_abort(ctx, moving) => break,
        };

        match copied {
            Ok(Progress::Copied(bytes)) => {
                reserve.record_write(bytes);
                ctx.throttles.log_dirs.record(bytes, net::monotonic_ms());
            }
            // Report the new directory before the logs are swapped, and only once the copy is complete.
            Ok(Progress::CaughtUp) if !moving.is_assigned.load(Ordering::Acquire) => {
                assign(ctx, moving).await?;
            }
            // The controller has stored the new directory, so replace the log with the copy.
            Ok(Progress::CaughtUp) => {
                let (ctx, step) = (ctx.clone(), moving.clone());
                let finished = blocking({
                    let ctx = ctx.clone();
                    move || ctx.replicas.finish_move(&step)
                });
                let finished = tokio::select! {
                    finished = finished => finished,
                    () = hung_and_must_abort(&ctx, moving) => break,
                };
                match finished {
                    Ok(Progress::Over) => return Ok(()),
                    Ok(_) => tokio::time::sleep(RETRY_BACKOFF).await,
                    Err(error) => return failed(&ctx, moving, &error),
                }
            }
            Ok(Progress::Over) => return Ok(()),
            Err(error) => return failed(ctx, moving, &error),
        }
    }

    // Abort the move, and delete the copy.
    let (ctx, moving) = (ctx.clone(), moving.clone());
    blocking(move || ctx.replicas.abort_move(&moving)).await;
    Ok(())
}

/// Whether the move cannot complete: it was aborted, the replica was deleted, or one of the two directories
/// has failed.
fn must_abort(ctx: &Context, moving: &Move) -> bool {
    let partition = &moving.partition;
    moving.is_aborted()
        || partition.is_deleted()
        || partition.is_offline()
        || ctx.replicas.dirs()[moving.to].is_offline()
}

/// Completes when the move must be aborted. The condition is checked again whenever a hung directory goes
/// offline.
async fn hung_and_must_abort(ctx: &Context, moving: &Move) {
    while !must_abort(ctx, moving) {
        ctx.replicas.hangs().await;
    }
}

/// Reports the new directory to the controller.
async fn assign(ctx: &Context, moving: &Move) -> Result<(), String> {
    let (topic_id, partition) = (moving.partition.topic_id, moving.partition.name.partition);
    let dir = ctx.replicas.dirs()[moving.to].id;

    // Set `was_reported` before sending, because the controller may store the new directory even if its
    // response is lost. If the move is then aborted, the old directory must be reported again.
    moving.was_reported.store(true, Ordering::Release);
    let result = controller_requests::send_now(ctx, vec![DirAssignment { topic_id, partition, dir }]).await;
    result.map_err(|error| format!("cannot notify the controller: {error}"))?;
    moving.is_assigned.store(true, Ordering::Release);
    Ok(())
}

/// Handles an error by aborting the move. A shortage of file descriptors or memory is returned as an error
/// instead, so that the move is retried.
fn failed(ctx: &Context, moving: &Move, error: &MoveError) -> Result<(), String> {
    if is_shortage(error) {
        ctx.replicas.io_failed(moving.to, error);
        return Err(error.to_string());
    }

    // A read error concerns the source directory. Invalid records and name clashes are not disk failures. Any
    // other error is a failure of the target directory.
    match error {
        MoveError::Read(error) => {
            ctx.replicas.read_failed(&moving.partition, error);
            tracing::error!("{}: the replica cannot be moved: {error}", moving.partition.name);
        }
        MoveError::Append(error) if error.code() != protocol::ErrorCode::KAFKA_STORAGE_ERROR => {
            tracing::error!("{}: the replica cannot be moved: {error}", moving.partition.name);
        }
        MoveError::NameClash(error) => {
            tracing::error!("{}: the replica cannot be moved: {error}", moving.partition.name);
        }
        _ => ctx.replicas.dir_failed(moving.to, error),
    }
    ctx.replicas.abort_move(moving);
    Ok(())
}
