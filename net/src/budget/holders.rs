//! Lists connections that hold memory for slow requests, and decides which of them are closed
//! when others need the memory.
//!
//! A connection is listed only after it has waited for its peer or for its turn, so quick ones pay nothing for this. The
//! cost of a connection is the memory that it holds, times the time that its request still needs at its pace. So a
//! large request that is almost complete costs little. A stalled request costs most, even if most of it has arrived.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::time::Instant;

use crate::budget::MemoryBudget;

/// The assumed time for a request that has stalled.
const STALLED: Duration = Duration::from_secs(24 * 60 * 60);
/// A request that will be complete within this time is never closed.
const SOON: Duration = Duration::from_secs(1);

/// Why a request takes long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delay {
    /// The peer sends it slowly.
    Sending,
    /// It is parked, or waits for its turn. Honest clients have such requests all the time.
    Waiting,
    /// It is parked with the overdraft.
    Overdrawn,
}

/// The memory that a request holds, and the time that it still needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Holding {
    pub(crate) bytes: usize,
    pub(crate) left: Duration,
    pub(crate) delay: Delay,
}

impl Holding {
    fn cost(self) -> u128 {
        self.left.as_millis().saturating_mul(self.bytes as u128)
    }
}

/// Measures how fast the bytes of a peer arrive.
#[derive(Debug)]
pub(crate) struct Pace {
    looked: Instant,
    /// Bytes received since `looked`.
    received: usize,
    /// Bytes per second between the last two checks; `None` before the first check.
    rate: Option<f64>,
}

impl Pace {
    pub(crate) fn new() -> Self {
        Self { looked: Instant::now(), received: 0, rate: None }
    }

    /// Starts the measurement. `is_new` tells that the connection waits for another request than last time.
    pub(crate) fn begin(&mut self, now: Instant, is_new: bool) {
        (self.looked, self.received) = (now, 0);
        if is_new {
            self.rate = None;
        }
    }

    pub(crate) fn received(&mut self, bytes: usize) {
        self.received += bytes;
    }

    /// Estimates how long the `missing` bytes will take, from the pace in the last two periods. `None` if the last
    /// check is less than one `period` ago.
    pub(crate) fn look(&mut self, now: Instant, period: Duration, missing: usize) -> Option<Duration> {
        let passed = now.duration_since(self.looked);
        if passed < period {
            return None;
        }
        let recent = self.received as f64 / passed.as_secs_f64();
        let rate = self.rate.map_or(recent, |before| f64::midpoint(before, recent));
        (self.looked, self.received, self.rate) = (now, 0, Some(recent));
        Some(Duration::try_from_secs_f64(missing as f64 / rate).map_or(STALLED, |left| left.min(STALLED)))
    }
}

/// The list of connections with slow requests.
#[derive(Debug, Default)]
pub(crate) struct Holders {
    next: u64,
    listed: BTreeMap<u64, Listed>,
}

#[derive(Debug)]
struct Listed {
    holding: Holding,
    waker: Waker,
    must_close: bool,
}

impl Holders {
    /// Closes the most expensive connections, until `bytes` are on their way back. The memory is for a connection
    /// whose own request takes `own`. Requests that will be complete before that are spared. Waiting
    /// requests are closed only if they hold `bytes` together. Otherwise closing them does not help.
    pub(crate) fn make_room(&mut self, bytes: usize, own: Duration) {
        let mut freed: usize = self.listed.values().filter(|l| l.must_close).map(|l| l.holding.bytes).sum();
        let is_slow = |l: &&mut Listed| !l.must_close && l.holding.left > own.max(SOON);
        let mut slow: Vec<_> = self.listed.values_mut().filter(is_slow).collect();
        let is_waiting = |listed: &Listed| listed.holding.delay == Delay::Waiting;
        if slow.iter().filter(|l| is_waiting(l)).map(|l| l.holding.bytes).sum::<usize>() < bytes {
            slow.retain(|listed| !is_waiting(listed));
        }
        slow.sort_by_key(|listed| std::cmp::Reverse(listed.holding.cost()));
        for listed in slow {
            if freed >= bytes {
                break;
            }
            freed += listed.holding.bytes;
            listed.must_close = true;
            listed.waker.wake_by_ref();
        }
    }
}

/// The place of a connection in the list. Dropping it leaves the list.
pub(crate) struct HolderPlace {
    budget: Arc<MemoryBudget>,
    id: u64,
    left: Duration,
}

impl HolderPlace {
    /// Takes a place, or updates the one that is there.
    pub(crate) fn set(place: &mut Option<Self>, budget: &Arc<MemoryBudget>, holding: Holding) {
        match place {
            Some(place) => place.update(holding),
            None => *place = Some(Self::new(budget, holding)),
        }
    }

    fn new(budget: &Arc<MemoryBudget>, holding: Holding) -> Self {
        let mut holders = budget.holders.lock();
        let id = holders.next;
        holders.next += 1;
        holders.listed.insert(id, Listed { holding, waker: Waker::noop().clone(), must_close: false });
        Self { budget: budget.clone(), id, left: holding.left }
    }

    /// The time that the request still needs.
    pub(crate) fn left(&self) -> Duration {
        self.left
    }

    fn update(&mut self, holding: Holding) {
        self.left = holding.left;
        if let Some(listed) = self.budget.holders.lock().listed.get_mut(&self.id) {
            listed.holding = holding;
        }
    }

    /// Whether the connection must close, because others need its memory. The task is woken when this becomes true.
    pub(crate) fn must_close(&self, cx: &Context<'_>) -> bool {
        self.budget.holders.lock().listed.get_mut(&self.id).is_some_and(|listed| {
            listed.waker.clone_from(cx.waker());
            listed.must_close
        })
    }
}

impl Drop for HolderPlace {
    fn drop(&mut self) {
        self.budget.holders.lock().listed.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn the_slowest_and_largest_go_first_and_no_more_than_needed() {
        let budget = MemoryBudget::new(1000);
        let cx = Context::from_waker(Waker::noop());
        let list = |bytes, seconds| {
            HolderPlace::new(&budget, Holding { bytes, left: SECOND * seconds, delay: Delay::Sending })
        };
        let places = [list(400, 1), list(10, 600), list(300, 100), list(200, 100), list(100, 20)];
        let gone = || places.iter().map(|place| place.must_close(&cx)).collect::<Vec<_>>();
        budget.holders.lock().make_room(300, Duration::ZERO);
        assert_eq!(gone(), [false, false, true, false, false]);
        budget.holders.lock().make_room(300, Duration::ZERO);
        assert_eq!(gone(), [false, false, true, false, false], "its memory is on the way");
        budget.holders.lock().make_room(1000, SECOND * 50);
        assert_eq!(gone(), [false, true, true, true, false], "a request that is complete earlier is spared");
        budget.holders.lock().make_room(1000, Duration::ZERO);
        assert_eq!(gone(), [false, true, true, true, true], "an almost complete request is spared");
    }

    #[test]
    fn waiting_requests_go_only_if_they_have_the_memory() {
        let budget = MemoryBudget::new(1000);
        let cx = Context::from_waker(Waker::noop());
        let list = |bytes, delay| HolderPlace::new(&budget, Holding { bytes, left: SECOND * 60, delay });
        let (small, sender) = (list(10, Delay::Waiting), list(5, Delay::Sending));
        budget.holders.lock().make_room(300, Duration::ZERO);
        assert_eq!([&small, &sender].map(|place| place.must_close(&cx)), [false, true]);
        let large = list(300, Delay::Waiting);
        budget.holders.lock().make_room(300, Duration::ZERO);
        assert_eq!([&small, &large].map(|place| place.must_close(&cx)), [false, true]);
    }

    #[test]
    fn a_stalled_request_takes_for_ever_however_much_of_it_came() {
        let began = Instant::now();
        let mut pace = Pace::new();
        pace.begin(began, true);
        pace.received(90_000);
        let look = |pace: &mut Pace, second| pace.look(began + SECOND * second, SECOND, 10_000);
        assert_eq!(look(&mut pace, 0), None, "too early to say");
        assert_eq!(look(&mut pace, 1), Some(SECOND / 9));
        assert!(look(&mut pace, 2) < Some(SECOND), "it may go on");
        assert_eq!(look(&mut pace, 3), Some(STALLED));
        pace.begin(began + SECOND * 100, true);
        assert_eq!(look(&mut pace, 101), Some(STALLED));
    }
}
