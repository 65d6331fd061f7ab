//! Detects log directories whose disk hangs.
//!
//! A disk may hang instead of failing: a write does not return, and the threads that wait for the writer's
//! lock hang too. To detect this, a thread *enters* a directory when it locks one of its partitions, and is
//! counted until it unlocks the partition. A periodic check looks at the count. If a thread has not left
//! after [`STALLED_AFTER`], the directory is *stalled*. Other threads then avoid it until it responds again.
//!
//! Each directory has two counters, called generations. Threads that enter use one of them, while the check
//! waits for the other to drop to zero and then swaps the two. With a single counter, a hung thread would
//! look the same as a continuous stream of new ones.
//!
//! Long file operations, such as a sync or the creation of a log, are tracked separately. They reveal a hung
//! disk even if no thread is appending to it ([`StallDetector::hangs_for`]), but they never stall a directory:
//! a disk whose syncs take seconds still serves reads and appends from the page cache.
//!
//! A few operations must sync while they hold a partition's lock. Their threads enter an extra directory
//! instead of the real one ([`StallDetector::locked_syncs`]), so a slow sync stalls only that partition.
//!
//! The cost is one addition and one subtraction for each lock of a partition. The task that runs the checks
//! ([`crate::tasks::stalled_dirs`]) sleeps while no directory is in use.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};

use crate::blocking::{run_blocking, serving_threads};
use crate::dev_hooks::faults::Faults;

/// The interval between stall checks.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A directory is stalled if a thread is blocked in it for this long. A thread that is waiting for a CPU
/// looks blocked too, so this is far longer than the delays that a busy machine or a container's CPU limit
/// causes.
const STALLED_AFTER: Duration = Duration::from_secs(1);
const STALLED_AFTER_US: u64 = STALLED_AFTER.as_micros() as u64;
/// A directory that is stalled for this long counts as hung. Until then, its requests wait instead of getting
/// errors.
pub(crate) const HUNG_AFTER: Duration = Duration::from_secs(4);
/// If this many threads are using one log directory at once, the directory is marked as stalled without
/// waiting for the next periodic check. Otherwise all threads of the process could end up hung on its disk.
const MAX_THREADS_PER_DIR: usize = 256;
/// The maximum number of threads that may block in [`StallDetector::responds_soon`] at once. The limit keeps
/// threads free for the healthy directories.
const WAITING_THREADS: usize = 64;
/// A disk that writes at least this fast, which is 2 MB/s, does not hang. Producers with acks=1 can outrun the
/// disk by gigabytes, and a sync reports no progress until it has written all of them.
const SLOWEST_BYTES_PER_US: u64 = 2;
/// The checks pause after this many consecutive checks have found no activity, so that an idle node rarely
/// wakes up.
const QUIET_CHECKS: u32 = 1;

/// A value of `StallDetector::activity`: the periodic stall checks are paused.
const ASLEEP: u8 = 0;
/// A value of `StallDetector::activity`: no thread has started to use a log directory since the last check.
const QUIET: u8 = 1;
/// A value of `StallDetector::activity`: since the last check, a thread has started to use a log directory,
/// or has begun a long file operation.
const BUSY: u8 = 2;

/// The state of one directory.
#[derive(Default)]
struct DirProgress {
    /// `inside` has two counters of the threads that are using the directory. This is the index, 0 or 1, of
    /// the counter to which newly arriving threads add themselves.
    generation: AtomicUsize,
    inside: [AtomicUsize; 2],
    /// How long a thread has been blocked in the directory, in microseconds. 0 if none is.
    blocked_us: AtomicU64,
}

/// The state of a node's directories, by their index in the configuration.
pub(crate) struct StallDetector {
    dirs: Vec<DirProgress>,
    /// The number of stalled directories.
    stalled: AtomicUsize,
    activity: AtomicU8,
    quiet_checks: AtomicU32,
    check_now: Notify,
    /// Notified when a directory has just stalled ([`StallDetector::next_stall`]).
    stalls: Notify,
    /// Signalled when a directory recovers or goes offline.
    changes: watch::Sender<()>,
    /// A clock in microseconds that only the periodic stall checks advance. It therefore excludes time during
    /// which the whole process was frozen.
    awake_us: AtomicU64,
    operations: Mutex<Operations>,
    /// The number of threads that serve connections. See [`serving_threads`].
    serving: usize,
    waiting_threads: Semaphore,
    /// The fault injection hooks. Set only in a node of a `dev` cluster.
    pub(crate) faults: OnceLock<Arc<dyn Faults>>,
}

/// Long operations in progress.
#[derive(Default)]
struct Operations {
    next: u64,
    in_progress: BTreeMap<u64, Operation>,
}

struct Operation {
    dir: usize,
    /// When the operation started or last made progress, as measured by [`StallDetector::awake_us`].
    since: u64,
    /// The number of bytes that it has to write, if known.
    bytes: u64,
}

/// A long operation on the files of a directory. It ends when this is dropped.
pub(crate) struct Work<'a> {
    stall_detector: &'a StallDetector,
    id: u64,
}

impl Work<'_> {
    /// Records progress, which restarts the operation's timeout.
    pub(crate) fn record_progress(&self) {
        let awake_us = self.stall_detector.awake_us.load(Ordering::Relaxed);
        if let Some(Operation { since, .. }) =
            self.stall_detector.operations.lock().in_progress.get_mut(&self.id)
        {
            *since = awake_us;
        }
    }
}

impl Drop for Work<'_> {
    fn drop(&mut self) {
        self.stall_detector.operations.lock().in_progress.remove(&self.id);
    }
}

/// Counts a thread as using a directory until this is dropped.
pub(crate) struct DirGuard<'a> {
    stall_detector: &'a StallDetector,
    progress: &'a DirProgress,
    generation: usize,
}

impl Drop for DirGuard<'_> {
    fn drop(&mut self) {
        let before = self.progress.inside[self.generation].fetch_sub(1, Ordering::SeqCst);
        if before == 1 && self.progress.blocked_us.load(Ordering::Relaxed) > STALLED_AFTER_US {
            // The directory is stalled, and this thread has just brought its counter to zero. It may be the
            // thread that caused the stall, so check right away whether the directory has recovered.
            self.stall_detector.check_now.notify_one();
        }
    }
}

/// The result of a check of one directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DirHealth {
    /// The directory is not stalled, and was not stalled at the previous check.
    Responsive,
    /// The directory was stalled, and responds again.
    Recovered,
    /// The directory has not responded for this long.
    Stalled(Duration),
}

impl StallDetector {
    /// Creates a detector for `dirs` log directories.
    pub(crate) fn new(dirs: usize) -> Self {
        Self {
            dirs: std::iter::repeat_with(DirProgress::default).take(dirs + 1).collect(),
            stalled: AtomicUsize::new(0),
            activity: AtomicU8::new(ASLEEP),
            quiet_checks: AtomicU32::new(0),
            check_now: Notify::new(),
            stalls: Notify::new(),
            changes: watch::Sender::new(()),
            awake_us: AtomicU64::new(0),
            operations: Mutex::default(),
            serving: serving_threads(),
            waiting_threads: Semaphore::new(WAITING_THREADS),
            faults: OnceLock::new(),
        }
    }

    /// The index of the extra directory for partitions that are locked during a sync. It follows the indexes
    /// of the log directories.
    pub(crate) fn locked_syncs(&self) -> usize {
        self.dirs.len() - 1
    }

    /// Counts this thread as using a directory until the guard is dropped.
    pub(crate) fn enter(&self, dir: usize) -> DirGuard<'_> {
        let progress = &self.dirs[dir];
        let generation = progress.generation.load(Ordering::Relaxed);
        progress.inside[generation].fetch_add(1, Ordering::SeqCst);
        self.record_activity();
        DirGuard { stall_detector: self, progress, generation }
    }

    /// Runs `work`, which writes to a directory that the caller has entered.
    ///
    /// If all other worker threads of the runtime are using log directories too, this worker first passes its
    /// connections to another thread. That way, hung disks can never block all workers.
    pub(crate) fn write_inside<T>(&self, dir: usize, work: impl FnOnce() -> T) -> T {
        // The sum is the number of threads that are using any log directory. Each thread adds itself in
        // `enter` before it reads the sum, so if two threads get here at once, at least one counts both.
        if self.dirs.iter().map(DirProgress::inside).sum::<usize>() < self.serving {
            work()
        } else {
            self.hand_over(dir, work)
        }
    }

    /// Passes this worker thread's connections to another thread, and then runs `work`, which may hang. The
    /// caller has already entered the directory `dir`.
    pub(crate) fn hand_over<T>(&self, dir: usize, work: impl FnOnce() -> T) -> T {
        let progress = &self.dirs[dir];

        // If too many threads are inside the directory, mark it as stalled now. Waiting for the next check
        // would let more threads pile up.
        if progress.is_crowded()
            && progress.blocked_us.fetch_max(STALLED_AFTER_US + 1, Ordering::Relaxed) <= STALLED_AFTER_US
        {
            // Count the directory as stalled right away. The next check recomputes this count from scratch.
            self.stalled.fetch_add(1, Ordering::Relaxed);
        }

        run_blocking(work)
    }

    /// Records activity, and resumes the checks if they are paused.
    fn record_activity(&self) {
        if self.activity.load(Ordering::SeqCst) != BUSY
            && self.activity.swap(BUSY, Ordering::SeqCst) == ASLEEP
        {
            self.check_now.notify_one();
        }
    }

    /// Begins a long operation on the files of a directory. It ends when the guard is dropped.
    pub(crate) fn work(&self, dir: usize) -> Work<'_> {
        self.work_of_size(dir, 0)
    }

    /// Like [`StallDetector::work`], for an operation that writes this many bytes to the disk.
    pub(crate) fn work_of_size(&self, dir: usize, bytes: u64) -> Work<'_> {
        let mut operations = self.operations.lock();
        let id = operations.next;
        operations.next += 1;
        operations
            .in_progress
            .insert(id, Operation { dir, since: self.awake_us.load(Ordering::Relaxed), bytes });
        drop(operations);

        self.record_activity();
        Work { stall_detector: self, id }
    }

    /// How long a directory has been unresponsive. This is the longer of two times: how long a thread has
    /// been blocked in it, and how long any of its long file operations has made no progress.
    pub(crate) fn hangs_for(&self, dir: usize) -> Duration {
        let awake_us = self.awake_us.load(Ordering::Relaxed);
        let operations = self.operations.lock();
        let here = || operations.in_progress.values().filter(|operation| operation.dir == dir);
        let longest_us = here().map(|operation| awake_us.saturating_sub(operation.since)).max().unwrap_or(0);

        // The operations share the disk, so each may have to wait for the bytes of all.
        let writing_us = here().map(|operation| operation.bytes).sum::<u64>() / SLOWEST_BYTES_PER_US;
        Duration::from_micros(longest_us.saturating_sub(writing_us)).max(self.dirs[dir].blocked_for())
    }

    /// Whether any directory is stalled.
    pub(crate) fn any_stalled(&self) -> bool {
        self.stalled.load(Ordering::Relaxed) > 0
    }

    /// Whether a directory is stalled. A thread that enters it now may hang.
    pub(crate) fn is_stalled(&self, dir: usize) -> bool {
        self.any_stalled() && !self.stalled_for(dir).is_zero()
    }

    /// Whether a directory is still stalled after the given timeout. This blocks the thread.
    pub(crate) fn hangs(&self, dir: usize, timeout: Duration) -> bool {
        let began = Instant::now();
        while self.is_stalled(dir) && began.elapsed() < timeout {
            std::thread::sleep(CHECK_INTERVAL);
        }
        self.is_stalled(dir)
    }

    /// Returns whether a directory responds. If it is stalled, this blocks until it recovers or has been
    /// stalled for [`HUNG_AFTER`]. A short stall may only mean that the disk is slow, or that a thread is
    /// waiting for a CPU.
    pub(crate) fn responds_soon(&self, dir: usize) -> bool {
        if !self.is_stalled(dir) {
            return true;
        }

        let Some(remaining) = HUNG_AFTER.checked_sub(self.stalled_for(dir)) else { return false };
        let permit = self.waiting_threads.try_acquire();
        permit.is_ok() && !run_blocking(|| self.hangs(dir, remaining))
    }

    /// How long a directory has been stalled.
    pub(crate) fn stalled_for(&self, dir: usize) -> Duration {
        self.dirs[dir].blocked_for().saturating_sub(STALLED_AFTER)
    }

    /// Waits until `is_over` returns true. It is called again whenever a directory recovers or goes offline.
    pub(crate) async fn wait_until(&self, is_over: impl Fn() -> bool) {
        let mut changes = self.changes.subscribe();
        while !is_over() {
            // The sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Wakes all tasks that wait for a directory, so that they check it again.
    pub(crate) fn changed(&self) {
        self.changes.send_replace(());
    }

    /// Reports that a directory has just stalled.
    pub(crate) fn announce_stall(&self) {
        self.stalls.notify_one();
    }

    /// Waits for [`StallDetector::announce_stall`]. Only one task may do that.
    pub(crate) async fn next_stall(&self) {
        self.stalls.notified().await;
    }

    /// Waits until the next check is due.
    pub(crate) async fn next_check(&self) {
        if self.pause_if_idle() {
            self.check_now.notified().await;
        }

        tokio::select! {
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
            () = self.check_now.notified(), if self.any_stalled() => {}
        }
    }

    /// Pauses the checks if no directory is in use. Returns whether they are paused.
    fn pause_if_idle(&self) -> bool {
        if self.activity.load(Ordering::SeqCst) == ASLEEP {
            return true;
        }

        let is_empty =
            |progress: &DirProgress| progress.inside.iter().all(|inside| inside.load(Ordering::SeqCst) == 0);
        let is_idle = self.dirs.iter().all(is_empty) && self.operations.lock().in_progress.is_empty();
        if self.quiet_checks.load(Ordering::Relaxed) < QUIET_CHECKS || !is_idle || self.any_stalled() {
            return false;
        }

        // Pause the stall checks, unless a thread has started to use a directory since `is_idle` was
        // computed. In that case `activity` is not `QUIET` any more, so the compare-and-swap fails.
        self.activity.compare_exchange(QUIET, ASLEEP, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }

    /// Checks every directory, and last [`StallDetector::locked_syncs`]. `since` is the time since the last
    /// check.
    pub(crate) fn check(&self, since: Duration) -> Vec<DirHealth> {
        match self.activity.swap(QUIET, Ordering::SeqCst) {
            BUSY => self.quiet_checks.store(0, Ordering::Relaxed),
            _ => drop(self.quiet_checks.fetch_add(1, Ordering::Relaxed)),
        }

        // Cap the elapsed time, so that a freeze of the whole process is not blamed on the disk.
        let us = u64::try_from(since.min(2 * CHECK_INTERVAL).as_micros()).unwrap_or(0).max(1);
        self.awake_us.fetch_add(us, Ordering::Relaxed);

        let states: Vec<DirHealth> = self.dirs.iter().map(|progress| progress.check(us)).collect();

        let stalled = states.iter().filter(|health| matches!(health, DirHealth::Stalled(_))).count();
        self.stalled.store(stalled, Ordering::Relaxed);
        states
    }
}

impl DirProgress {
    /// The number of threads that are using the directory now.
    fn inside(&self) -> usize {
        self.inside.iter().map(|inside| inside.load(Ordering::SeqCst)).sum()
    }

    fn blocked_for(&self) -> Duration {
        Duration::from_micros(self.blocked_us.load(Ordering::Relaxed))
    }

    fn is_crowded(&self) -> bool {
        self.inside() >= MAX_THREADS_PER_DIR
    }

    fn check(&self, us: u64) -> DirHealth {
        // The threads that use the directory are counted in two counters: new threads add themselves to the
        // current one, while the older one drains. Swap the two once the older counter is zero. If it is not
        // zero, a thread that arrived before the previous check is still there, and so has been blocked for
        // at least a whole check interval.
        let generation = self.generation.load(Ordering::Relaxed);
        let before = 1 - generation;
        let have_left = self.inside[before].load(Ordering::SeqCst) == 0;
        if have_left {
            self.generation.store(before, Ordering::Relaxed);
        }

        // Too many threads inside mark the directory as stalled at once. Otherwise the directory
        // counts as responsive if all threads in the older counter have left.
        if self.is_crowded() {
            self.blocked_us.fetch_max(STALLED_AFTER_US, Ordering::Relaxed);
        } else if have_left {
            let was_stalled = self.blocked_us.swap(0, Ordering::Relaxed) > STALLED_AFTER_US;
            return if was_stalled { DirHealth::Recovered } else { DirHealth::Responsive };
        }

        // The directory is still blocked. It counts as stalled once that has lasted for `STALLED_AFTER`.
        self.blocked_us.fetch_add(us, Ordering::Relaxed);
        match self.blocked_for().saturating_sub(STALLED_AFTER) {
            Duration::ZERO => DirHealth::Responsive,
            stalled_for => DirHealth::Stalled(stalled_for),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one check, and returns the results of the log directories.
    fn check(stall_detector: &StallDetector) -> Vec<DirHealth> {
        stall_detector.check(CHECK_INTERVAL)[..stall_detector.locked_syncs()].to_vec()
    }

    /// Runs the checks of one second, none of which may find a stall or a recovery.
    fn pass_a_quiet_second(stall_detector: &StallDetector) {
        for _ in 0..=50 {
            assert_eq!(check(stall_detector), [DirHealth::Responsive; 2]);
            assert!(!stall_detector.any_stalled());
        }
    }

    #[test]
    fn threads_that_wait_up_to_a_second_for_a_cpu_stall_nothing() {
        let stall_detector = StallDetector::new(2);
        for _ in 0..3 {
            let _waits = stall_detector.enter(1);
            pass_a_quiet_second(&stall_detector);
        }
    }

    #[test]
    fn directory_is_stalled_if_a_thread_is_blocked_in_it_for_more_than_a_second() {
        let stall_detector = StallDetector::new(2);
        let stays = stall_detector.enter(1);
        pass_a_quiet_second(&stall_detector);
        assert_eq!(check(&stall_detector), [DirHealth::Responsive, DirHealth::Stalled(CHECK_INTERVAL)]);
        assert!(stall_detector.is_stalled(1) && !stall_detector.is_stalled(0));

        drop(stall_detector.enter(1));
        assert_eq!(stall_detector.check(CHECK_INTERVAL)[1], DirHealth::Stalled(2 * CHECK_INTERVAL));

        drop(stays);
        assert_eq!(check(&stall_detector), [DirHealth::Responsive, DirHealth::Recovered]);
        assert!(!stall_detector.any_stalled());
    }

    #[test]
    fn directory_is_not_stalled_by_a_steady_flow_of_short_overlapping_operations() {
        let stall_detector = StallDetector::new(1);
        let mut inside = stall_detector.enter(0);
        for _ in 0..100 {
            assert_eq!(check(&stall_detector), [DirHealth::Responsive]);
            inside = std::mem::replace(&mut inside, stall_detector.enter(0));
            drop(std::mem::replace(&mut inside, stall_detector.enter(0)));
        }
        drop(inside);
    }

    #[test]
    fn directory_is_stalled_immediately_if_too_many_threads_are_in_it() {
        let stall_detector = StallDetector::new(2);
        let mut crowd: Vec<_> = (1..MAX_THREADS_PER_DIR).map(|_| stall_detector.enter(1)).collect();
        stall_detector.hand_over(1, || ());
        assert!(!stall_detector.any_stalled());
        crowd.push(stall_detector.enter(1));
        stall_detector.hand_over(1, || ());
        assert!(stall_detector.is_stalled(1) && !stall_detector.is_stalled(0));
        assert!(
            matches!(stall_detector.check(CHECK_INTERVAL)[1], DirHealth::Stalled(_)),
            "the threads are still inside"
        );
        drop(crowd);
        assert_eq!(check(&stall_detector), [DirHealth::Responsive, DirHealth::Recovered]);
    }

    #[test]
    fn long_file_operation_is_timed_but_does_not_mark_its_directory_as_stalled() {
        let stall_detector = StallDetector::new(2);
        let work = stall_detector.work(1);
        for states in 1..5 {
            assert_eq!(
                check(&stall_detector),
                [DirHealth::Responsive, DirHealth::Responsive],
                "a long operation does not stall the directory"
            );
            assert_eq!(
                [0, 1].map(|at| stall_detector.hangs_for(at)),
                [Duration::ZERO, CHECK_INTERVAL * states]
            );
        }
        stall_detector.check(Duration::from_secs(100));
        assert_eq!(stall_detector.hangs_for(1), CHECK_INTERVAL * 6, "the process was frozen");
        work.record_progress();
        assert_eq!(stall_detector.hangs_for(1), Duration::ZERO);
        stall_detector.check(CHECK_INTERVAL);
        assert_eq!(stall_detector.hangs_for(1), CHECK_INTERVAL);
        drop(work);
        assert_eq!(stall_detector.hangs_for(1), Duration::ZERO);
    }

    #[test]
    fn time_for_writing_the_bytes_of_all_syncs_is_not_a_hang() {
        let stall_detector = StallDetector::new(1);
        let _small = stall_detector.work(0);
        let _large = stall_detector.work_of_size(0, 2_000_000);
        (0..60).for_each(|_| drop(stall_detector.check(CHECK_INTERVAL)));
        assert_eq!(stall_detector.hangs_for(0), Duration::from_millis(200));
    }

    #[test]
    fn stall_checks_pause_while_no_directory_is_in_use() {
        let stall_detector = StallDetector::new(1);
        assert!(stall_detector.pause_if_idle());
        let stays = stall_detector.enter(0);
        let look_on = || {
            stall_detector.check(CHECK_INTERVAL);
            !stall_detector.pause_if_idle()
        };
        assert!((0..3 * QUIET_CHECKS).all(|_| look_on()), "a thread is inside");
        drop(stays);
        assert!((0..2 * QUIET_CHECKS).any(|_| !look_on()));
        drop(stall_detector.enter(0));
        assert!(!stall_detector.pause_if_idle());
    }

    #[tokio::test]
    async fn single_threaded_runtime_can_wait_inside_a_directory() {
        assert_eq!(StallDetector::new(1).hand_over(0, || 7), 7);
    }
}
