//! The log cleaner. It compacts the logs of topics with `cleanup.policy` compact, the dirtiest log first.
//!
//! It has `log.cleaner.threads` workers, which sleep while no topic is compacted. Otherwise each worker
//! checks the logs every `log.cleaner.backoff.ms`, and keeps cleaning as long as any log is due. The work
//! runs on blocking threads, and holds a partition's lock only briefly ([`storage::compaction`]).
//!
//! Retention skips a log that is being cleaned. Otherwise it could keep deleting the segments that a long
//! cleaning is about to replace. The worker applies retention itself afterwards.

mod replicated;
mod schedule;
mod space;

use std::collections::HashMap;
use std::hash::RandomState;
use std::sync::Arc;
use std::time::{Duration, Instant};

use net::tasks::Tasks;
use parking_lot::Mutex;
use storage::PendingDeletion;
use storage::compaction::{CleanArgs, CleanError, Cleanable, Cleaned};
use storage::dirs::Checkpoint;
use storage::log::clean;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use self::replicated::{Replicated, View};
use self::schedule::{LogId, Schedule};
use self::space::SpaceGuard;
use crate::blocking::blocking;
use crate::clock;
use crate::clock::millis;
use crate::context::Context;
use crate::limits::memory::MemoryShares;
use crate::metadata_cache::is_internal;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{LockedLog, Partition};
use crate::tasks::retention;

/// The longest single sleep for `log.cleaner.io.max.bytes.per.second`. The worker reads the property again
/// after each sleep.
const MAX_THROTTLE_SLEEP: Duration = Duration::from_millis(100);
/// The shortest sleep for throttling. Shorter pauses accumulate until they reach this.
const MIN_THROTTLE_SLEEP: Duration = Duration::from_millis(2);
/// How long a follower waits for the metadata source to confirm that all replicas are in the ISR. After a
/// timeout, the follower cleans the log but keeps all tombstones and transaction markers.
const ISR_TIMEOUT: Duration = Duration::from_secs(2);

/// After the dirtiest log, a worker cleans up to this many logs of up to this size.
const SMALL_LOGS: usize = 128;
const SMALL_LOG_BYTES: u64 = 1 << 20;

/// Keeps `log.cleaner.threads` workers running until the tasks are cancelled. Returns immediately if
/// `log.cleaner.enable` is false.
pub(crate) async fn run(ctx: Arc<Context>, tasks: Tasks) {
    if !ctx.settings().log_cleaner_enable {
        return;
    }

    let cancel = tasks.cancelled();
    let cleaner = Arc::new(Cleaner::new(ctx.clone(), cancel.clone()));
    loop {
        // The thread count can change with the metadata. Missing workers are started here, and surplus
        // workers exit by themselves.
        let mut configs = ctx.metadata.changed();
        while cleaner.try_add_worker() {
            tasks.spawn(cleaner.clone().work());
        }
        tokio::select! {
            () = cancel.cancelled() => return,
            _ = configs.changed() => {}
        }
    }
}

/// Cleans each log that is due, without waiting for `log.cleaner.backoff.ms`. Internal topics are left to the
/// workers. Returns the logs that this broker leads and from which records were removed. This blocks.
pub(crate) fn clean_due(ctx: Arc<Context>, cancel: CancellationToken) -> Vec<LogId> {
    let mut logs = ctx.replicas.compacted.members();
    logs.retain(|log| {
        ctx.settings().log_cleaner_enable && !log.is_offline() && !is_internal(&log.name.topic)
    });

    let cleaner = Cleaner::new(ctx, cancel);
    logs.retain(|log| cleaner.clean_now(log, Cleanable::is_due).is_some_and(|removed| removed > 0));
    cleaner.ctx.replicas.write_checkpoint(Checkpoint::Cleaner);
    logs.iter().map(|log| id_of(log)).collect()
}

/// Rolls the active segment and cleans the log, whatever its dirty ratio is. Returns the same as
/// [`Cleaner::clean_now`]. This blocks.
pub(crate) fn roll_and_clean(
    ctx: Arc<Context>,
    cancel: CancellationToken,
    partition: &Arc<Partition>,
) -> Option<u64> {
    let cleaner = Cleaner::new(ctx, cancel);

    // Check that the log can be cleaned before rolling it, because a log that is being moved or recovered
    // must not be rolled either.
    cleaner.wait_for_cleanable(partition)?;
    let rolled = partition.lock_unless_offline().ok()?.log.roll(clock::now_ms());
    if let Err(error) = rolled {
        cleaner.ctx.replicas.storage_failed(partition, &error);
        return None;
    }

    // Clean the log even if it has no dirty records, because its clean part may have expired tombstones.
    let removed = cleaner.clean_now(partition, |log| {
        log.cleanable_bytes > 0
            || (log.clean_bytes > 0 && log.first_dirty_offset <= log.first_uncleanable_offset)
    });
    cleaner.ctx.replicas.write_checkpoint(Checkpoint::Cleaner);
    removed
}

struct Cleaner {
    ctx: Arc<Context>,
    cancel: CancellationToken,
    state: Mutex<State>,
    pace: Mutex<Pace>,
}

#[derive(Default)]
struct State {
    workers: usize,
    schedule: Schedule,
    /// Tracks the fully replicated offset of each compacted log.
    replicated: HashMap<LogId, Replicated>,
}

/// A log that a worker has claimed for cleaning.
struct Claim {
    partition: Arc<Partition>,
    /// See [`CleanArgs::replicated_offset`].
    replicated_offset: i64,
}

impl Cleaner {
    fn new(ctx: Arc<Context>, cancel: CancellationToken) -> Self {
        let pace = Mutex::new(Pace { debt: 0.0, at: Instant::now() });
        Self { ctx, cancel, state: Mutex::default(), pace }
    }

    fn threads(&self) -> usize {
        usize::try_from(self.ctx.settings().log_cleaner_threads).unwrap_or(1).max(1)
    }

    /// Increments the worker count if it is too low. If this returns true, the caller must start a worker.
    fn try_add_worker(&self) -> bool {
        let mut state = self.state.lock();
        let too_few = state.workers < self.threads();
        state.workers += usize::from(too_few);
        too_few
    }

    /// Decrements the worker count if it is too high. If this returns true, the calling worker must exit.
    fn try_remove_worker(&self) -> bool {
        let mut state = self.state.lock();
        let too_many = state.workers > self.threads();
        state.workers -= usize::from(too_many);
        too_many
    }

    async fn work(self: Arc<Self>) {
        let ctx = &self.ctx;
        while !self.try_remove_worker() {
            let due = async {
                ctx.replicas.compacted.wait_for_member().await;
                tokio::time::sleep(millis(ctx.settings().log_cleaner_backoff_ms)).await;
            };
            if self.cancel.run_until_cancelled(due).await.is_none() {
                return;
            }

            // Clean until no log is due. If a hung directory goes offline, the cleaning thread may be blocked
            // on that directory. So stop waiting for the thread, and continue with the next log.
            let mut cleaned = true;
            while cleaned && !self.cancel.is_cancelled() {
                let cleaner = self.clone();
                let hangs = ctx.replicas.hangs();
                cleaned = tokio::select! {
                    cleaned = blocking(move || cleaner.clean_next()) => cleaned,
                    () = hangs => true,
                };
            }
        }
    }

    /// Cleans the dirtiest log, and then small ones that are due. Returns false if no log needs it now.
    ///
    /// Finding the dirtiest log and writing the checkpoint visit all logs, and so cost more than cleaning a small
    /// one.
    fn clean_next(&self) -> bool {
        let (dirtiest, small) = self.claim_dirtiest();
        let Some(dirtiest) = dirtiest else { return false };

        let small =
            small.into_iter().take_while(|_| !self.cancel.is_cancelled()).filter_map(|log| self.claim(log));
        for (claim, cleanable) in [dirtiest].into_iter().chain(small) {
            self.clean_claimed(&claim, &cleanable);
            self.state.lock().schedule.release(id_of(&claim.partition));
        }
        self.ctx.replicas.write_checkpoint(Checkpoint::Cleaner);
        true
    }

    /// Like [`cleanable`], but waits for a slow directory instead of skipping it.
    fn wait_for_cleanable(&self, partition: &Partition) -> Option<(Cleanable, View)> {
        while partition.is_stalled() && !partition.is_offline() && !self.cancel.is_cancelled() {
            std::thread::sleep(crate::replica::stall_detector::CHECK_INTERVAL);
        }
        cleanable(&self.ctx, partition)
    }

    /// Cleans a log if `needs_cleaning` returns true, in as many passes as the size of the offset map
    /// requires. Returns the number of removed records (always 0 on a follower), or `None` if the log cannot
    /// be cleaned.
    fn clean_now(&self, partition: &Arc<Partition>, needs_cleaning: fn(&Cleanable) -> bool) -> Option<u64> {
        let mut removed = 0;
        loop {
            let (cleanable, view) = self.wait_for_cleanable(partition)?;
            if !needs_cleaning(&cleanable) {
                return Some(removed);
            }

            let claim =
                Claim { partition: partition.clone(), replicated_offset: Replicated::default().update(view) };
            let cleaned = self.clean_claimed(&claim, &cleanable)?;
            removed += if view.is_leader { cleaned.records_removed } else { 0 };
            if cleaned.end_offset >= cleanable.first_uncleanable_offset {
                return Some(removed);
            }
        }
    }

    /// Syncs the log, cleans it, and applies retention. Returns `None` if the cleaning has failed or was
    /// stopped.
    fn clean_claimed(&self, claim: &Claim, cleanable: &Cleanable) -> Option<Cleaned> {
        let (replicas, partition) = (&self.ctx.replicas, &claim.partition);

        // Sync first, because a record must be durable before the older record with the same key is removed.
        // The marker that ends the record's transaction must be durable too, and can be anywhere below the
        // high watermark.
        let up_to = cleanable.first_uncleanable_offset.max(partition.high_watermark());
        while partition.flush(&**replicas, up_to) && !self.cancel.is_cancelled() {}
        let cleaned =
            if partition.lock_unless_offline().is_ok_and(|state| state.log.recovery_point() >= up_to) {
                self.clean(claim, cleanable)
            } else {
                Err(CleanError::Stale)
            };
        let cleaned = cleaned.inspect_err(|error| self.failed(partition, error)).ok();

        // The periodic retention check has skipped this log during the cleaning.
        retention::apply_to(replicas, partition);
        cleaned
    }

    /// Updates the replicated offset of every compacted log, and claims the next log to clean. Also returns some
    /// small logs that are due.
    fn claim_dirtiest(&self) -> (Option<(Claim, Cleanable)>, Vec<Arc<Partition>>) {
        let mut state = self.state.lock();
        let mut before = std::mem::take(&mut state.replicated);
        let (mut logs, mut small) = (Vec::new(), Vec::new());
        for partition in self.ctx.replicas.compacted.members().into_iter().filter(|p| !p.is_offline()) {
            let Some((cleanable, view)) = cleanable(&self.ctx, &partition) else { continue };
            let is_small = cleanable.clean_bytes + cleanable.cleanable_bytes <= SMALL_LOG_BYTES;
            if is_small && cleanable.is_due() && small.len() < SMALL_LOGS {
                small.push(partition.clone());
            }

            let id = id_of(&partition);
            let mut replicated = before.remove(&id).unwrap_or_default();
            logs.push((id, Claim { partition, replicated_offset: replicated.update(view) }, cleanable));
            state.replicated.insert(id, replicated);
        }
        (state.schedule.take(logs, Instant::now()), small)
    }

    /// Claims one log, if it is still due.
    fn claim(&self, partition: Arc<Partition>) -> Option<(Claim, Cleanable)> {
        let mut state = self.state.lock();
        let (cleanable, view) = cleanable(&self.ctx, &partition).filter(|_| !partition.is_offline())?;

        let id = id_of(&partition);
        let claim =
            Claim { partition, replicated_offset: state.replicated.entry(id).or_default().update(view) };
        (cleanable.is_due() && state.schedule.take_also(id, Instant::now())).then_some((claim, cleanable))
    }

    /// Runs one compaction pass over a claimed log.
    fn clean(&self, claim: &Claim, cleanable: &Cleanable) -> Result<Cleaned, CleanError> {
        let (replicas, partition) = (&self.ctx.replicas, &claim.partition);
        let settings = self.ctx.settings();
        let memory_bytes = self.ctx.settings_source.with_layers(&self.ctx.metadata.image(), |layers| {
            MemoryShares::new(self.ctx.config.capacity.memory_bytes, layers).cleaner_bytes as u64
        });

        // A replicated offset of 0 keeps all tombstones and transaction markers.
        let replicated_offset = if self.is_isr_confirmed(claim) { claim.replicated_offset } else { 0 };

        // Keep retention and directory moves from changing the files, and let the stall detector monitor the
        // work.
        let _files = partition.files.lock();
        let work = replicas.stall_detector().work(partition.log_dir());
        // This is called after every batch, and during pauses.
        let must_stop = || {
            work.record_progress();
            self.cancel.is_cancelled() || partition.is_deleted() || is_moving(replicas, partition)
        };

        let space = SpaceGuard::new(&replicas.dirs()[partition.log_dir()], &partition.name);
        let args = CleanArgs {
            now_ms: clock::now_ms(),
            replicated_offset,
            memory_bytes: memory_bytes / self.threads() as u64,
            load_factor: settings.log_cleaner_io_buffer_load_factor,
            hash_seed: RandomState::new(),
            stop: &|bytes| self.throttle(bytes, &must_stop) || must_stop() || space.is_exhausted(bytes),
        };
        // Replacing several segments with one needs a sync under the lock.
        let lock = || {
            let mut state = partition.lock();
            state.expect_syncs();
            LockedLog(state)
        };

        // If the directory has reserved space, delete replaced segments without delay, so that they do not
        // use up the reserve.
        let has_reserve = replicas.reserve_of(partition).is_enabled();
        let delay_ms = if has_reserve { 0 } else { partition.settings().log.file_delete_delay_ms };
        let remove = |old: PendingDeletion| {
            old.paths.into_iter().for_each(|path| replicas.remove_later(path, delay_ms))
        };
        let began = Instant::now();
        let cleaned = clean(lock, cleanable, args, remove)?;

        tracing::info!(
            partition = %partition.name, from = cleanable.first_dirty_offset, to = cleaned.end_offset,
            bytes_before = cleaned.bytes_before, bytes_after = cleaned.bytes_after,
            replicated_to = replicated_offset, "compacted a log"
        );
        if let Some(offset) = cleaned.skipped_offset {
            tracing::warn!(
                partition = %partition.name,
                "Compaction has skipped the batch at offset {offset}, and keeps the tombstones from there on. The batch needs \
                 more memory than the node has free, or exceeds the limit for decompression"
            );
        }

        self.ctx.metrics.cleaning.cleaned(began, (cleaned.bytes_before, cleaned.bytes_after));
        self.state.lock().schedule.succeeded(id_of(partition));
        crate::dev_hooks::changes::notify();
        Ok(cleaned)
    }

    /// Whether the claim's replicated offset can be trusted. A follower knows the ISR only from its metadata,
    /// which may be stale, so the metadata source must confirm that all replicas are in sync.
    fn is_isr_confirmed(&self, claim: &Claim) -> bool {
        if claim.replicated_offset == 0 {
            return true;
        }

        let Some(state) = claim.partition.lock_unless_stalled() else { return false };
        let (is_leader, replicas) = (state.is_leader(), state.replicas.clone());
        drop(state);
        is_leader || {
            let confirmed = self.ctx.metadata.rules.confirms_isr(&claim.partition.name, replicas.to_vec());
            Handle::current().block_on(async { timeout(ISR_TIMEOUT, confirmed).await }).unwrap_or(false)
        }
    }

    /// Handles a failed cleaning. The log is retried after a backoff, unless it has invalid records.
    fn failed(&self, partition: &Partition, error: &CleanError) {
        let backoff = millis(self.ctx.settings().log_cleaner_backoff_ms);
        let pause = self.state.lock().schedule.failed(id_of(partition), backoff, Instant::now());

        match error {
            // The cleaning goes on after the repair.
            CleanError::Corrupt { base_offset, .. }
                if self.ctx.replicas.check_suspect(partition, *base_offset).is_some() =>
            {
                return;
            }
            CleanError::Corrupt { .. } => {
                tracing::error!(
                    partition = %partition.name, "compaction of the partition is disabled until the next restart: {error}"
                );
                self.state.lock().schedule.give_up(id_of(partition));
                self.ctx.metrics.cleaning.gave_up();
                return;
            }
            // Report an IO error as a storage failure, unless the disk is full. After a full disk, the
            // cleaning is only retried.
            CleanError::Io(error) if !error.is_disk_full() => {
                self.ctx.replicas.storage_failed(partition, error);
            }
            CleanError::Io(_) | CleanError::Stale => {}
            CleanError::Stopped => return,
        }

        if !partition.is_deleted() && !partition.is_offline() {
            tracing::warn!(partition = %partition.name, "compaction failed, retrying in {pause:?}: {error}");
        }
    }

    /// Sleeps until `bytes` more bytes fit within `log.cleaner.io.max.bytes.per.second`. Returns true if the
    /// cleaning must stop.
    fn throttle(&self, bytes: usize, must_stop: &dyn Fn() -> bool) -> bool {
        let mut moved = bytes;
        loop {
            let rate = self.ctx.settings().log_cleaner_io_max_bytes_per_second;
            let pause = self.pace.lock().pause(moved, rate, Instant::now());
            if pause < MIN_THROTTLE_SLEEP {
                return false;
            }
            if must_stop() {
                return true;
            }
            std::thread::sleep(pause.min(MAX_THROTTLE_SLEEP));
            moved = 0;
        }
    }
}

/// The rate limiter that all workers share.
struct Pace {
    /// The number of bytes that had been read or written beyond the allowed rate, at the time `at`.
    debt: f64,
    at: Instant,
}

impl Pace {
    /// Adds `bytes` to the debt. Returns how long the workers must pause.
    fn pause(&mut self, bytes: usize, rate: f64, now: Instant) -> Duration {
        let rate = rate.max(1.0);
        let paid = now.duration_since(self.at).as_secs_f64() * rate;
        self.debt = (self.debt - paid).max(0.0) + bytes as f64;
        self.at = now;
        Duration::try_from_secs_f64(self.debt / rate).unwrap_or(Duration::MAX)
    }
}

fn id_of(partition: &Partition) -> LogId {
    (partition.topic_id, partition.name.partition)
}

/// Whether the replica is moving to another directory. Its files must not change until the move has ended.
fn is_moving(replicas: &ReplicaManager, partition: &Partition) -> bool {
    replicas.move_of(partition).is_some()
}

/// Returns the part of the log that can be cleaned, and the replica's view of the replication state. Returns
/// `None` if the log is not compacted, is being moved, is damaged, or is unavailable.
fn cleanable(ctx: &Context, partition: &Partition) -> Option<(Cleanable, View)> {
    let replicas = &ctx.replicas;
    if is_moving(replicas, partition) {
        return None;
    }

    // Read the cleanable range and the replication state under the same partition lock. This periodic check
    // must not mark an idle replica as active.
    let mut state =
        partition.lock_unless_stalled().filter(|state| state.damaged_offsets().next().is_none())?;
    let found = state.without_activating().log.cleanable(clock::now_ms()).transpose()?;
    let view = View {
        is_leader: state.is_leader(),
        is_all_in_sync: !state.replicas.is_empty() && state.replicas.iter().all(|id| state.isr.contains(id)),
        partition_epoch: state.partition_epoch,
        high_watermark: partition.high_watermark(),
        heartbeats: ctx.lifecycle.accepted_heartbeats(),
        at: Instant::now(),
    };
    drop(state);

    match found {
        Ok(cleanable) => Some((cleanable, view)),
        Err(error) => {
            replicas.storage_failed(partition, &error);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleaner_pauses_to_stay_within_its_io_rate() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut pace = Pace { debt: 0.0, at: start };
        assert_eq!(pace.pause(1000, 1000.0, at(0)), Duration::from_secs(1));
        assert_eq!(pace.pause(0, 1000.0, at(400)), Duration::from_millis(600));
        assert_eq!(
            pace.pause(0, 10_000.0, at(410)),
            Duration::from_millis(50),
            "the new rate applies at once"
        );
        assert_eq!(
            pace.pause(500, 1000.0, at(9000)),
            Duration::from_millis(500),
            "idle time is not saved up"
        );
        assert_eq!(pace.pause(usize::MAX, f64::MAX, at(9000)), Duration::ZERO);
    }
}
