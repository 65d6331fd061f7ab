//! The lock of a partition, which takes hung disks into account.
//!
//! A thread that writes to a hung disk holds the lock, maybe forever. So the methods differ in when they give
//! up:
//!
//! - [`Partition::lock_unless_stalled`] gives up as soon as the directory is stalled.
//! - [`Partition::lock_unless_hung`] gives a stalled directory a few seconds to recover.
//! - [`Partition::lock_unless_offline`] gives up only when the directory goes offline.
//! - [`Partition::lock`] never gives up.

use std::ops::{Deref, DerefMut};
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::MutexGuard;
use protocol::ErrorCode;
use storage::Log;

use super::activity::Activity;
use super::{OnCommit, Partition, PartitionState};
use crate::blocking::lock;
use crate::replica::stall_detector::{DirGuard, Work};

/// The locked state of a partition. Hold the lock only for a short time, because the requests of every client
/// need it.
pub(crate) struct Locked<'a> {
    // Dropped first: the lock must be released before the stall detector sees the thread leave the directory.
    state: MutexGuard<'a, PartitionState>,
    inside: DirGuard<'a>,
    partition: &'a Partition,
    /// Set by [`Locked::expect_syncs`].
    syncs: Option<Work<'a>>,
    // Dropped last, so that the commit callback runs after the lock has been released.
    committed: Committed<'a>,
}

/// When dropped, passes the new high watermark, if any, to the [`Partition::on_commit`] callback. That must
/// happen after the partition's lock has been released, because the callback may make a coordinator append to
/// the same partition.
struct Committed<'a> {
    on_commit: &'a OnceLock<OnCommit>,
    high_watermark: Option<i64>,
}

impl Drop for Committed<'_> {
    fn drop(&mut self) {
        let Some(high_watermark) = self.high_watermark else { return };
        if let Some(on_commit) = self.on_commit.get() {
            on_commit(high_watermark);
        }
        crate::dev_hooks::changes::notify();
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        self.committed.high_watermark = self.state.unreported_commit.take();
        if self.syncs.is_some() {
            self.partition.end_locked_syncs();
        }
    }
}

impl Deref for Locked<'_> {
    type Target = PartitionState;

    fn deref(&self) -> &PartitionState {
        &self.state
    }
}

impl DerefMut for Locked<'_> {
    /// Mutable access marks the replica as active, so the periodic tasks miss no change.
    fn deref_mut(&mut self) -> &mut PartitionState {
        if std::mem::replace(&mut self.state.activity, Activity::Used) == Activity::Idle
            && let Some(handles) = self.partition.handles.get()
        {
            handles.activate();
        }
        &mut self.state
    }
}

impl Locked<'_> {
    /// Returns the mutable state without marking the replica as active, for use by periodic tasks. The caller
    /// must not change the offsets of an idle replica.
    pub(crate) fn without_activating(&mut self) -> &mut PartitionState {
        &mut self.state
    }

    /// Announces that this thread may sync files before it releases the lock. If those syncs are slow, they
    /// stall this partition instead of its whole directory.
    pub(crate) fn expect_syncs(&mut self) {
        let partition = self.partition;
        let stall_detector = &partition.shared.stall_detector;
        self.syncs = Some(stall_detector.work(partition.log_dir()));
        partition.is_locked_for_syncs.store(true, Ordering::Release);
        self.inside = stall_detector.enter(stall_detector.locked_syncs());
    }

    /// Calls [`Locked::expect_syncs`] if appending `records` needs it.
    pub(crate) fn prepare_append(&mut self, records: &[u8], now_ms: i64) {
        if self.state.log.append_syncs(records, now_ms) {
            self.expect_syncs();
        }
    }
}

/// The log of a locked partition.
pub(crate) struct LockedLog<'a>(pub(crate) Locked<'a>);

impl Deref for LockedLog<'_> {
    type Target = Log;

    fn deref(&self) -> &Log {
        &self.0.log
    }
}

impl DerefMut for LockedLog<'_> {
    fn deref_mut(&mut self) -> &mut Log {
        &mut self.0.log
    }
}

impl Partition {
    /// Locks the partition, waiting without a timeout.
    pub(crate) fn lock(&self) -> Locked<'_> {
        self.lock_soon().unwrap_or_else(|| {
            let stall_detector = &self.shared.stall_detector;
            let dir = self.watched_dir();
            let inside = stall_detector.enter(dir);
            self.locked(stall_detector.hand_over(dir, || self.state.lock()), inside)
        })
    }

    /// Locks the partition. Returns an error if the thread that holds the lock hangs in a directory that has
    /// failed.
    pub(crate) fn lock_unless_offline(&self) -> Result<Locked<'_>, ErrorCode> {
        self.lock_while(|| !self.is_offline()).ok_or(ErrorCode::KAFKA_STORAGE_ERROR)
    }

    /// Locks the partition. `None` if its directory is stalled, or becomes stalled during the wait.
    pub(crate) fn lock_unless_stalled(&self) -> Option<Locked<'_>> {
        if self.is_stalled() { None } else { self.lock_while(|| !self.is_stalled()) }
    }

    /// Like [`Partition::lock_unless_stalled`], but blocks for a few seconds to let a stalled directory
    /// recover, so that a disk that is merely slow causes no error. This is for requests that cannot wait
    /// asynchronously.
    pub(crate) fn lock_unless_hung(&self) -> Option<Locked<'_>> {
        loop {
            if let Some(state) = self.lock_unless_stalled() {
                return Some(state);
            }
            if !self.responds_soon() {
                return None;
            }
        }
    }

    /// Whether the directory responds. Blocks for a limited time, in case it is merely slow.
    pub(crate) fn responds_soon(&self) -> bool {
        self.shared.stall_detector.responds_soon(self.watched_dir())
    }

    /// Whether the directory is stalled.
    pub(crate) fn is_stalled(&self) -> bool {
        self.shared.stall_detector.is_stalled(self.watched_dir())
    }

    /// How long the directory has been stalled.
    pub(crate) fn stalled_for(&self) -> Duration {
        self.shared.stall_detector.stalled_for(self.watched_dir())
    }

    /// The directory that the stall detector blames if the thread that holds the partition's lock hangs.
    fn watched_dir(&self) -> usize {
        if self.is_locked_for_syncs.load(Ordering::Acquire) {
            self.shared.stall_detector.locked_syncs()
        } else {
            self.written_dir()
        }
    }

    /// Ends [`Locked::expect_syncs`]. Wakes the requests that have found this partition stalled, because the
    /// stall may go on for other partitions.
    #[cold]
    fn end_locked_syncs(&self) {
        let was_stalled = self.is_stalled();
        self.is_locked_for_syncs.store(false, Ordering::Release);
        if was_stalled {
            self.shared.stall_detector.changed();
            self.waiters.wake_all();
        }
    }

    /// The index of the directory that the thread holding the partition's lock writes to.
    pub(crate) fn written_dir(&self) -> usize {
        self.written_dir.load(Ordering::Acquire)
    }

    /// Runs `write`, which writes to the directory `dir` instead of the replica's own, as during a move.
    ///
    /// While `write` runs, the stall detector treats the caller, and all threads that wait for this
    /// partition's lock, as users of `dir`. So a hang is blamed on `dir`, and not on the replica's own
    /// directory.
    pub(crate) fn write_elsewhere<'a, T>(
        &'a self,
        state: &mut Locked<'a>,
        dir: usize,
        write: impl FnOnce(&mut PartitionState) -> T,
    ) -> T {
        self.written_dir.store(dir, Ordering::Release);
        state.inside = self.shared.stall_detector.enter(dir);
        let written = write(state);

        let back = self.log_dir();
        self.written_dir.store(back, Ordering::Release);
        state.inside = self.shared.stall_detector.enter(back);
        written
    }

    fn locked<'a>(&'a self, state: MutexGuard<'a, PartitionState>, inside: DirGuard<'a>) -> Locked<'a> {
        let committed = Committed { on_commit: &self.on_commit, high_watermark: None };
        Locked { state, inside, partition: self, syncs: None, committed }
    }

    /// Takes the lock if it becomes free within a short time.
    ///
    /// The thread registers with the stall detector only once it has the lock. If threads registered while
    /// waiting, ordinary lock contention would look as if a disk were blocking all worker threads. Every
    /// append would then take the precaution against hung disks, and move its worker's connections to another
    /// thread.
    fn lock_soon(&self) -> Option<Locked<'_>> {
        let state = lock::soon(&self.state)?;
        Some(self.locked(state, self.shared.stall_detector.enter(self.watched_dir())))
    }

    /// Waits for the lock as long as `may_wait` returns true.
    fn lock_while(&self, may_wait: impl Fn() -> bool) -> Option<Locked<'_>> {
        let stall_detector = &self.shared.stall_detector;
        loop {
            if let Some(locked) = self.lock_soon() {
                return Some(locked);
            }

            // The wait may be long. Register with the stall detector, and let another thread take over this
            // worker's connections.
            let dir = self.watched_dir();
            let inside = stall_detector.enter(dir);
            // Stop waiting if the lock's holder starts writing to another directory, as during a move. The
            // next iteration of the loop registers this thread as waiting for that directory.
            let is_here = || may_wait() && self.watched_dir() == dir;
            match stall_detector.hand_over(dir, || lock::late(&self.state, is_here)) {
                Some(state) => return Some(self.locked(state, inside)),
                None if !may_wait() => return None,
                None => {}
            }
        }
    }
}
