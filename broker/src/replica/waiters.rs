//! Requests that are waiting for a partition. Follower fetches wait for an append, consumer fetches for the
//! high watermark, and DeleteRecords for the log start offsets of all replicas. Produce requests wait in
//! `acks.rs`.
//!
//! This is Kafka's purgatory (`DelayedOperationPurgatory`) without its timer. A waiting request is a future
//! that registers here and sleeps until its own deadline. An append or a new high watermark wakes it, and
//! it checks the partition again. If no request waits for a partition, an append costs one atomic load.

mod idle;

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};

use net::EarlyResponse;
use parking_lot::Mutex;
use tokio::sync::Notify;

use self::idle::IdleIn;
pub(crate) use self::idle::{IdlePartitions, IdleRegistration};

/// One waiting request. It may wait for many partitions.
#[derive(Default)]
pub(crate) struct Wait {
    notify: Notify,
    /// The number of bytes that must still arrive before the request checks its partitions again.
    missing: AtomicI64,
    /// Whether the response must be sent now, with the available data.
    ended: AtomicBool,
    /// Whether the client has disconnected.
    abandoned: AtomicBool,
    chain: Mutex<WakeChain>,
}

/// The requests that this request must wake when it runs. See [`wake_in_chain`].
#[derive(Default)]
struct WakeChain {
    /// Whether this request has stopped waiting, and so cannot pass a wake-up on.
    has_stopped_waiting: bool,
    waits: Vec<Arc<Wait>>,
}

/// Wakes requests in a chain: each one wakes the next when it runs or stops waiting.
///
/// If two requests were woken at once, the runtime would wake another thread for the second. That costs more
/// than handling the request on the current thread.
pub(crate) fn wake_in_chain(mut waits: Vec<Arc<Wait>>) {
    while let Some(wait) = waits.pop() {
        let mut chain = wait.chain.lock();
        if chain.has_stopped_waiting {
            continue;
        }

        // Wake only this request, and give it the remaining requests to wake when it runs.
        for other in waits {
            push_unique(&mut chain.waits, &other);
        }
        drop(chain);
        wait.notify.notify_one();
        return;
    }
}

/// Adds `wait` to the list if it is not there yet.
fn push_unique(waits: &mut Vec<Arc<Wait>>, wait: &Arc<Wait>) {
    if !waits.iter().any(|listed| Arc::ptr_eq(listed, wait)) {
        waits.push(wait.clone());
    }
}

impl Wait {
    /// Creates the wait state of a fetch that needs `missing` more bytes. With 0, any change wakes it.
    pub(crate) fn for_bytes(missing: i64) -> Arc<Self> {
        Arc::new(Self { missing: AtomicI64::new(missing), ..Self::default() })
    }

    /// Creates the wait state of a DeleteRecords request.
    pub(crate) fn for_log_starts() -> Arc<Self> {
        Arc::new(Self::default())
    }

    /// Sets how many more bytes must become readable before the fetch is woken.
    pub(crate) fn expect(&self, missing: i64) {
        self.missing.store(missing, Ordering::Relaxed);
    }

    /// Waits until the request is woken. It also returns if the request was woken before this call.
    pub(crate) async fn woken(&self) {
        self.notify.notified().await;

        // Release the lock on `chain` before waking the next request. That request may be trying to wake this
        // one at the same time, and the two would deadlock on each other's `chain` lock.
        let waits = mem::take(&mut self.chain.lock().waits);
        wake_in_chain(waits);
    }

    /// Returns a guard that a follower's fetch must hold while it waits. If the fetch ends, dropping the
    /// guard wakes the requests that this fetch was supposed to wake (see [`wake_in_chain`]).
    pub(crate) fn chain_guard(self: &Arc<Self>) -> WakeChainGuard {
        WakeChainGuard(self.clone())
    }

    /// Marks this request as done waiting, and passes on the wake-up to the requests that it was supposed to
    /// wake (see [`wake_in_chain`]).
    fn stop_waiting(&self) {
        let mut chain = self.chain.lock();
        chain.has_stopped_waiting = true;
        let waits = mem::take(&mut chain.waits);
        drop(chain);
        wake_in_chain(waits);
    }

    /// Makes the request respond with the available data.
    pub(crate) fn end(&self) {
        self.ended.store(true, Ordering::Release);
        self.notify.notify_one();
    }

    /// Whether the request must respond with the available data.
    pub(crate) fn is_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    /// Whether the client has disconnected, and so will not read the response.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.abandoned.load(Ordering::Acquire)
    }

    fn arrived(&self, bytes: i64) {
        if self.missing.fetch_sub(bytes.min(i64::from(i32::MAX)), Ordering::Relaxed) <= bytes {
            self.notify.notify_one();
        }
    }
}

/// Waiting requests are woken in a chain (see `wake_in_chain`). Dropping this guard wakes the next one, so
/// the chain continues when this request stops waiting.
pub(crate) struct WakeChainGuard(Arc<Wait>);

impl Drop for WakeChainGuard {
    fn drop(&mut self) {
        self.0.stop_waiting();
    }
}

impl EarlyResponse for Wait {
    fn respond_now(&self) {
        self.end();
    }

    fn peer_left(&self) {
        if !self.abandoned.swap(true, Ordering::AcqRel) {
            self.end();
        }
    }

    fn is_ended(&self) -> bool {
        Self::is_ended(self)
    }
}

/// The requests that wait for one partition.
#[derive(Default)]
pub(crate) struct Waiters {
    count: AtomicUsize,
    /// The number of bytes that have become readable since waiting consumers were last woken. See
    /// [`Waiters::readable_soon`].
    deferred_bytes: AtomicI64,
    fetches: Mutex<Vec<Arc<Wait>>>,
    /// Fetches of followers. They read up to the log end.
    follower_fetches: Mutex<Vec<Arc<Wait>>>,
    deletions: Mutex<Vec<Arc<Wait>>>,
    /// The fetch sessions that skip this partition until it changes, and so must be notified of its next
    /// change.
    idle: Mutex<Vec<Arc<IdleIn>>>,
}

/// The event that a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitsFor {
    /// A consumer waits for the high watermark.
    Commits,
    /// A follower waits for an append.
    Appends,
    /// A change of a replica's log start offset. DeleteRecords waits for this on all replicas. A follower's
    /// fetcher waits for it too, in order to report the new offset to the leader.
    LogStarts,
}

impl Waiters {
    /// Registers a request until the guard is dropped.
    pub(crate) fn add(self: &Arc<Self>, wait: &Arc<Wait>, waits_for: WaitsFor) -> WaitRegistration {
        let registration = WaitRegistration { waiters: self.clone(), wait: wait.clone(), waits_for };
        registration.list().lock().push(wait.clone());
        self.count.fetch_add(1, Ordering::SeqCst);
        registration
    }

    /// Whether a consumer is waiting for the high watermark, either in a delayed fetch or in a fetch session
    /// that skips this partition as idle.
    pub(crate) fn has_consumers(&self) -> bool {
        !self.fetches.lock().is_empty() || self.has_idle(WaitsFor::Commits)
    }

    /// Called after an append. Wakes the fetches of followers, and those of consumers if records have become
    /// readable.
    pub(crate) fn appended(&self) {
        self.wake_consumers();
        let mut waits = Vec::new();
        self.list_follower_fetches(&mut waits);
        wake_in_chain(waits);
    }

    /// Like [`Waiters::appended`], but wakes the followers only if `wakes_followers` is set.
    pub(crate) fn wake_after_append(&self, wakes_followers: bool) {
        if wakes_followers { self.appended() } else { self.wake_consumers() }
    }

    /// Adds the waiting fetches of followers to a list, each only once.
    pub(crate) fn list_follower_fetches(&self, waits: &mut Vec<Arc<Wait>>) {
        if self.count.load(Ordering::SeqCst) > 0 {
            self.follower_fetches.lock().iter().for_each(|wait| push_unique(waits, wait));
            self.notify_idle(Some(WaitsFor::Appends), |wait| push_unique(waits, wait));
        }
    }

    /// Records that consumers can read `bytes` more bytes, but does not wake them until
    /// [`Waiters::wake_consumers`] is called.
    ///
    /// The delay matters because the runtime schedules a woken task on the current thread. If this thread
    /// then blocked on a hung disk, the woken fetch would be stuck too.
    pub(crate) fn readable_soon(&self, bytes: i64) {
        if self.count.load(Ordering::SeqCst) > 0 {
            self.deferred_bytes.fetch_add(bytes.min(i64::from(i32::MAX)), Ordering::Relaxed);
        }
    }

    /// Whether a wake-up from [`Waiters::readable_soon`] is pending.
    pub(crate) fn has_deferred_wakeup(&self) -> bool {
        self.deferred_bytes.load(Ordering::Relaxed) > 0
    }

    /// Delivers the wake-up that [`Waiters::readable_soon`] has deferred.
    pub(crate) fn wake_consumers(&self) {
        if self.has_deferred_wakeup() {
            self.readable(self.deferred_bytes.swap(0, Ordering::Relaxed));
        }
    }

    /// Reports that `bytes` more bytes are readable, and wakes the consumer fetches that have now reached
    /// their `min_bytes`. Pass `i64::MAX` if the number of bytes is unknown, which wakes all consumer
    /// fetches.
    pub(crate) fn readable(&self, bytes: i64) {
        if self.count.load(Ordering::SeqCst) > 0 {
            for wait in self.fetches.lock().iter() {
                wait.arrived(bytes);
            }
            self.notify_idle(Some(WaitsFor::Commits), |wait| wait.notify.notify_one());
        }
    }

    /// Wakes the requests that wait for a replica's log start offset to move.
    pub(crate) fn log_start_moved(&self) {
        if self.count.load(Ordering::SeqCst) > 0 {
            self.deletions.lock().iter().for_each(|wait| wait.notify.notify_one());
        }
    }

    /// Makes the followers' waiting fetches respond at once. Fetches whose session skips this partition as
    /// idle are not affected, because those followers already have its current offsets.
    pub(crate) fn end_follower_fetches(&self) {
        self.follower_fetches.lock().iter().for_each(|wait| wait.end());
    }

    /// Like [`Waiters::wake_all`], but also makes followers' fetches respond at once, even without records.
    pub(crate) fn complete_follower_fetches(&self) {
        self.end_follower_fetches();
        self.notify_idle(Some(WaitsFor::Appends), |wait| wait.end());
        self.wake_all();
    }

    /// Wakes all waiting requests, so that they check the partition again. Called when its leader, an epoch
    /// or its log start offset has changed, or when it was deleted.
    pub(crate) fn wake_all(&self) {
        for list in [&self.fetches, &self.follower_fetches, &self.deletions] {
            list.lock().iter().for_each(|wait| wait.notify.notify_one());
        }
        self.notify_idle(None, |wait| wait.notify.notify_one());
        crate::dev_hooks::changes::notify();
    }
}

/// A request's entry in the waiters of one partition. Dropping it removes the entry.
pub(crate) struct WaitRegistration {
    waiters: Arc<Waiters>,
    wait: Arc<Wait>,
    waits_for: WaitsFor,
}

impl WaitRegistration {
    fn list(&self) -> &Mutex<Vec<Arc<Wait>>> {
        match self.waits_for {
            WaitsFor::Commits => &self.waiters.fetches,
            WaitsFor::Appends => &self.waiters.follower_fetches,
            WaitsFor::LogStarts => &self.waiters.deletions,
        }
    }
}

impl Drop for WaitRegistration {
    fn drop(&mut self) {
        let mut fetches = self.list().lock();
        if let Some(at) = fetches.iter().position(|w| Arc::ptr_eq(w, &self.wait)) {
            fetches.swap_remove(at);
            self.waiters.count.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn is_woken(wait: &Wait) -> bool {
        let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
        std::pin::pin!(wait.woken()).poll(&mut cx).is_ready()
    }
    use std::future::Future;

    #[test]
    fn fetch_wakes_when_min_bytes_are_readable() {
        let waiters = Arc::new(Waiters::default());
        let wait = Wait::for_bytes(100);
        let registration = waiters.add(&wait, WaitsFor::Commits);
        waiters.appended();
        waiters.readable(60);
        assert!(!is_woken(&wait));
        waiters.readable(40);
        assert!(is_woken(&wait));
        drop(registration);
        assert_eq!(waiters.count.load(Ordering::SeqCst), 0);
    }

    #[test]
    fn append_wakes_waiting_follower_fetches_one_after_the_other() {
        let waiters = Arc::new(Waiters::default());
        let waits: Vec<_> = (0..3).map(|_| Wait::for_bytes(0)).collect();
        let entry = |wait| (waiters.add(wait, WaitsFor::Appends), wait.chain_guard());
        let mut places: Vec<_> = waits.iter().map(entry).collect();
        // Two appends happen before any request checks the log.
        waiters.appended();
        waiters.appended();
        assert_eq!([0, 1, 2].map(|i| is_woken(&waits[i])), [false, false, true]);
        assert!(is_woken(&waits[1]) && is_woken(&waits[0]));
        assert_eq!([0, 1, 2].map(|i| is_woken(&waits[i])), [false; 3]);

        // One request ends without having been woken. The others are still woken.
        waiters.appended();
        drop(places.pop());
        assert!(is_woken(&waits[1]) && is_woken(&waits[0]));
        // A request that has ended already is skipped.
        wake_in_chain(vec![waits[0].clone(), waits[2].clone()]);
        assert!(is_woken(&waits[0]));
    }

    /// Follower fetches wake each other in a chain, and two partitions may chain the same fetches in opposite
    /// orders.
    #[test]
    fn two_follower_fetches_that_wake_each_other_do_not_deadlock() {
        let [first, second] = [(); 2].map(|()| Wait::for_bytes(0));
        wake_in_chain(vec![second.clone(), first.clone()]);
        let of_second = second.chain.lock();
        std::thread::scope(|threads| {
            threads.spawn(|| is_woken(&first));
            let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
            let has_let_go = || first.chain.try_lock().is_some_and(|chain| chain.waits.is_empty());
            while !has_let_go() && std::time::Instant::now() < deadline {
                std::thread::yield_now();
            }
            let has_let_go = has_let_go();
            drop(of_second);
            assert!(has_let_go, "it keeps its own lock while it waits for the other one");
        });
        assert!(is_woken(&second));
    }

    #[test]
    fn delete_records_wakes_when_a_log_start_offset_moves() {
        let waiters = Arc::new(Waiters::default());
        let wait = Wait::for_log_starts();
        let entry = waiters.add(&wait, WaitsFor::LogStarts);
        waiters.readable(10);
        assert!(!is_woken(&wait));
        waiters.log_start_moved();
        assert!(is_woken(&wait));
        drop(entry);
        assert_eq!(waiters.count.load(Ordering::SeqCst), 0);
    }
}
