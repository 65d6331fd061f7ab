//! The memory budget that all requests in flight share, on all connections together.
//!
//! Read buffers are charged when they are taken and when they grow. Decoded requests are charged while they
//! are handled. Answers are charged while the peer reads slowly. If the budget is used up, sockets are not
//! read, and TCP stops the senders.
//!
//! - A quarter of the budget is reserved for first buffers, so that large requests never block small ones.
//! - If all requests wait for more memory, one of them may exceed the limit (an overdraft). So requests end one
//!   by one and do not wait for each other forever. There is one overdraft for buffers, and one for decoding.
//!   A request that is parked with it is closed when others need it ([`holders`]).
//! - Answers already exist, so they are charged even above the limit, and are counted separately. Small requests
//!   are read until answers alone take the whole budget. Once answers take half of it, connections whose peers do
//!   not read are soon closed.

pub(crate) mod holders;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use parking_lot::Mutex;

use self::holders::Holders;

/// A request that decodes to at most this size may use the memory that is reserved for first buffers.
const SMALL_BYTES: usize = 64 * 1024;

/// Slow connections are closed until the limit divided by this number is free.
const ROOM_SHARE: usize = 8;

/// What the memory is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The first buffer of a connection that has bytes to read.
    FirstBuffer,
    /// A larger buffer, for a request that does not fit into the current one.
    Growth,
    /// A decoded request.
    Decoding,
}

/// What a task waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lack {
    Memory(Purpose),
    /// A place for a request with much work. It has its own queue: tasks that lack memory take a place for each try,
    /// and would wake each other in a shared one.
    Place,
}

impl Lack {
    /// The index of its queue.
    fn line(self) -> usize {
        match self {
            Self::Place => 0,
            Self::Memory(purpose) => 1 + purpose as usize,
        }
    }
}

/// The memory budget of all requests in flight: `queued.max.request.bytes`.
pub struct MemoryBudget {
    limit: usize,
    used: AtomicUsize,
    /// Bytes of answers that are waiting to be sent.
    answers: AtomicUsize,
    /// Whether the overdraft is taken: the first for [`Purpose::Growth`], the second for [`Purpose::Decoding`].
    overdrafts: [AtomicBool; 2],
    /// Number of waiting tasks. It can be read without the lock.
    waiting: AtomicUsize,
    waiters: Mutex<Waiters>,
    /// Connections that hold memory for slow requests.
    pub(crate) holders: Mutex<Holders>,
}

/// Tasks that wait, with one queue for each [`Lack`]. Free memory that is of no use for one
/// purpose may be enough for another.
#[derive(Default)]
struct Waiters {
    next: u64,
    lines: [BTreeMap<u64, Waker>; 4],
}

impl Waiters {
    fn len(&self) -> usize {
        self.lines.iter().map(BTreeMap::len).sum()
    }
}

impl std::fmt::Debug for MemoryBudget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemoryBudget").field("limit", &self.limit).field("used", &self.used()).finish()
    }
}

impl MemoryBudget {
    /// A budget of `limit` bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            limit,
            used: AtomicUsize::new(0),
            answers: AtomicUsize::new(0),
            overdrafts: [AtomicBool::new(false), AtomicBool::new(false)],
            waiting: AtomicUsize::new(0),
            waiters: Mutex::default(),
            holders: Mutex::default(),
        })
    }

    /// The limit in bytes.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Bytes in use. This can be above the limit, because of an overdraft or of answers that peers do not read.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed) + self.answers.load(Ordering::Relaxed)
    }

    /// Whether large requests must wait.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.used() >= self.limit / 4 * 3
    }

    /// Whether unread answers take too much memory.
    pub(crate) fn is_clogged(&self) -> bool {
        self.answers.load(Ordering::Relaxed) >= self.limit / 2
    }

    /// Closes connections with slow requests, for a connection that has waited for memory. `own` is the time
    /// that its own request will take.
    pub(crate) fn make_room(&self, own: Duration) {
        self.holders.lock().make_room(self.limit / ROOM_SHARE, own);
    }

    /// Takes bytes from the budget; `None` if there are not enough.
    pub fn try_charge(self: &Arc<Self>, bytes: usize, purpose: Purpose) -> Option<Charge> {
        let mut charge = self.empty();
        charge.try_grow(bytes, purpose).then_some(charge)
    }

    /// An empty charge, which can grow later.
    pub(crate) fn empty(self: &Arc<Self>) -> Charge {
        Charge { budget: self.clone(), bytes: 0, overdraft: None, is_answer: false }
    }

    /// Charges the bytes of an answer, even above the limit.
    pub(crate) fn charge_answer(self: &Arc<Self>, bytes: usize) -> Charge {
        self.answers.fetch_add(bytes, Ordering::SeqCst);
        Charge { budget: self.clone(), bytes, overdraft: None, is_answer: true }
    }

    fn try_take(&self, bytes: usize, purpose: Purpose) -> bool {
        let answers = self.answers.load(Ordering::SeqCst);
        let is_small =
            purpose == Purpose::FirstBuffer || purpose == Purpose::Decoding && bytes <= SMALL_BYTES;
        let limit = match is_small {
            true if answers <= self.limit => self.limit,
            true => 0,
            false => (self.limit / 4 * 3).saturating_sub(answers),
        };
        let take = |used: usize| used.checked_add(bytes).filter(|total| *total <= limit || bytes == 0);
        self.used.fetch_update(Ordering::SeqCst, Ordering::Relaxed, take).is_ok()
    }

    fn release(&self, bytes: usize, is_answer: bool) {
        let counter = if is_answer { &self.answers } else { &self.used };
        counter.fetch_sub(bytes, Ordering::SeqCst);
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.wake_some(self.used());
        }
    }

    /// Wakes the connections whose request was [`Busy`](crate::RequestOutcome::Busy).
    pub fn place_is_free(&self) {
        if self.waiting.load(Ordering::SeqCst) > 0 {
            let mut waiters = self.waiters.lock();
            std::mem::take(&mut waiters.lines[Lack::Place.line()]).into_values().for_each(Waker::wake);
            self.waiting.store(waiters.len(), Ordering::SeqCst);
        }
    }

    /// Wakes the first tasks of each queue for memory, as many as may find enough memory.
    #[cold]
    fn wake_some(&self, used: usize) {
        let mut waiters = self.waiters.lock();
        // At least one task of each queue is woken, because it may take the overdraft.
        let count = 1 + self.limit.saturating_sub(used) / SMALL_BYTES;
        for line in &mut waiters.lines[Lack::Place.line() + 1..] {
            for _ in 0..count {
                let Some((_, waker)) = line.pop_first() else { break };
                waker.wake();
            }
        }
        self.waiting.store(waiters.len(), Ordering::SeqCst);
    }
}

/// Bytes that were taken from a budget. They are returned on drop.
pub struct Charge {
    budget: Arc<MemoryBudget>,
    bytes: usize,
    overdraft: Option<usize>,
    is_answer: bool,
}

/// The memory that pending requests keep.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kept {
    pub(crate) bytes: usize,
    /// Whether they have the overdraft. Then they can block other requests, even with few bytes.
    pub(crate) is_overdraft: bool,
}

impl Kept {
    pub(crate) fn and(self, other: Self) -> Self {
        Self { bytes: self.bytes + other.bytes, is_overdraft: self.is_overdraft || other.is_overdraft }
    }
}

impl Charge {
    /// What a pending request keeps with this charge.
    pub fn kept(&self) -> Kept {
        Kept { bytes: self.bytes, is_overdraft: self.overdraft.is_some() }
    }

    /// Takes more bytes. Returns false if there are not enough.
    pub(crate) fn try_grow(&mut self, bytes: usize, purpose: Purpose) -> bool {
        if !self.budget.try_take(bytes, purpose) {
            let which = match purpose {
                Purpose::FirstBuffer => return false,
                Purpose::Growth => 0,
                Purpose::Decoding => 1,
            };
            if self.overdraft != Some(which) {
                if self.overdraft.is_some() || self.budget.overdrafts[which].swap(true, Ordering::SeqCst) {
                    return false;
                }
                self.overdraft = Some(which);
            }
            self.budget.used.fetch_add(bytes, Ordering::SeqCst);
        }
        self.bytes += bytes;
        true
    }

    /// Sets the charge to this many bytes, even above the limit. An overdraft ends when the charge becomes smaller.
    pub(crate) fn set(&mut self, bytes: usize) {
        if bytes > self.bytes {
            self.budget.used.fetch_add(bytes - self.bytes, Ordering::SeqCst);
        } else if bytes < self.bytes || self.overdraft.is_some() {
            if let Some(which) = self.overdraft.take() {
                self.budget.overdrafts[which].store(false, Ordering::SeqCst);
            }
            self.budget.release(self.bytes - bytes, self.is_answer);
        }
        self.bytes = bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// A place in a queue for memory. Dropping it leaves the queue.
pub(crate) struct MemoryWait {
    budget: Arc<MemoryBudget>,
    /// Queue and place. They are kept until the task leaves the queue, even if it was woken.
    place: Option<(usize, u64)>,
}

impl MemoryWait {
    pub(crate) fn new(budget: &Arc<MemoryBudget>) -> Self {
        Self { budget: budget.clone(), place: None }
    }

    /// Joins the queue, to be woken when what the task lacks becomes free.
    ///
    /// Returns true if the task was not in the queue: it is new, or it was woken. It must then
    /// try again before it sleeps.
    pub(crate) fn stand(&mut self, lack: Lack, cx: &Context<'_>) -> bool {
        let line = lack.line();
        if self.place.is_some_and(|(other, _)| other != line) {
            self.leave();
        }
        let mut waiters = self.budget.waiters.lock();
        let (_, ticket) = *self.place.get_or_insert_with(|| {
            waiters.next += 1;
            (line, waiters.next)
        });
        let is_new = waiters.lines[line].insert(ticket, cx.waker().clone()).is_none();
        self.budget.waiting.store(waiters.len(), Ordering::SeqCst);
        is_new
    }

    /// Leaves the queue, if it is in one.
    pub(crate) fn leave(&mut self) {
        let Some((line, ticket)) = self.place.take() else { return };
        let mut waiters = self.budget.waiters.lock();
        let line = &mut waiters.lines[line];
        if line.remove(&ticket).is_none()
            // This task was woken and leaves. The free memory may be enough for the next task too.
            && let Some((_, waker)) = line.pop_first()
        {
            waker.wake();
        }
        self.budget.waiting.store(waiters.len(), Ordering::SeqCst);
    }
}

impl Drop for MemoryWait {
    fn drop(&mut self) {
        self.leave();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_is_kept_for_first_buffers() {
        let budget = MemoryBudget::new(1000);
        let large = budget.try_charge(750, Purpose::Growth).unwrap();
        let small = budget.try_charge(250, Purpose::FirstBuffer).unwrap();
        assert!(budget.try_charge(1, Purpose::FirstBuffer).is_none());
        drop(large);
        assert_eq!(budget.used(), 250);
        drop(small);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn answers_keep_small_requests_out_only_when_they_take_all() {
        let budget = MemoryBudget::new(1000);
        let answer = budget.charge_answer(900);
        assert!(budget.is_clogged() && budget.is_exhausted());
        assert!(budget.try_charge(900, Purpose::FirstBuffer).is_some());
        let more = budget.charge_answer(200);
        assert!(budget.try_charge(1, Purpose::FirstBuffer).is_none());
        drop((answer, more));
        assert!(budget.try_charge(750, Purpose::Growth).is_some());
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn one_at_a_time_goes_over_the_limit() {
        let budget = MemoryBudget::new(1000);
        let full = budget.try_charge(1000, Purpose::FirstBuffer).unwrap();
        let mut first = budget.try_charge(400, Purpose::Growth).unwrap();
        assert!(first.try_grow(400, Purpose::Growth), "the holder of the overdraft keeps it");
        assert!(budget.try_charge(1, Purpose::Growth).is_none());
        let decoding = budget.try_charge(100, Purpose::Decoding).unwrap();
        assert!(budget.try_charge(1, Purpose::Decoding).is_none());
        assert_eq!(budget.used(), 1900);
        drop((first, decoding));
        assert!(budget.try_charge(1, Purpose::Growth).is_some());
        drop(full);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn a_free_place_wakes_nobody_who_lacks_memory() {
        let budget = MemoryBudget::new(1000);
        let cx = Context::from_waker(Waker::noop());
        let mut waits =
            [Lack::Place, Lack::Memory(Purpose::Decoding)].map(|lack| (MemoryWait::new(&budget), lack));
        let mut woken = || waits.each_mut().map(|(wait, lack)| wait.stand(*lack, &cx));
        assert_eq!(woken(), [true, true], "both are new");
        budget.place_is_free();
        assert_eq!(woken(), [true, false]);
        drop(budget.try_charge(1, Purpose::Decoding));
        assert_eq!(woken(), [false, true]);
    }

    #[test]
    fn who_waits_is_counted_until_it_leaves() {
        let budget = MemoryBudget::new(1000);
        let cx = Context::from_waker(Waker::noop());
        let mut one = MemoryWait::new(&budget);
        let mut other = MemoryWait::new(&budget);
        assert!(one.stand(Lack::Memory(Purpose::Growth), &cx));
        assert!(!one.stand(Lack::Memory(Purpose::Growth), &cx));
        assert!(other.stand(Lack::Memory(Purpose::FirstBuffer), &cx));
        assert_eq!(budget.waiting.load(Ordering::SeqCst), 2);
        drop(one);
        assert_eq!(budget.waiting.load(Ordering::SeqCst), 1);
        drop(other);
        assert_eq!(budget.waiting.load(Ordering::SeqCst), 0);
    }
}
