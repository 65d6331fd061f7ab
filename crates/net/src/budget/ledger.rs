//! The rules for which connection gets memory, and which must release it:
//!
//! 1. A connection that holds at most [`OWN_BYTES`] is not counted, so small requests have a reserve that
//!    other connections cannot use up.
//! 2. A client's own memory counts twice: its *load* is the total usage plus its own. So one client gets at
//!    most half of the limit, two get a third each, and there is always room for another client.
//! 3. A request gets all its memory at once, if the load stays below the *ceiling* for its size. Larger
//!    requests have lower ceilings, so they never block smaller ones, not even those of the same client.
//! 4. One connection at a time may exceed the limit, and its memory is not counted in the load. So a request
//!    of any size is served eventually.
//! 5. A client that holds its fair share or more comes under [`Pressure`] when its load nears the ceiling.

use std::collections::{HashMap, VecDeque};
use std::task::Waker;

/// The bytes that each connection may hold without reserving them.
pub(crate) const OWN_BYTES: usize = 4 * 1024;
/// Each doubling of a request's size lowers its ceiling by `limit / CEILING_STEPS`, down to half the limit.
const CEILING_STEPS: usize = 32;
/// A request may skip the ledger only if it is smaller than the limit divided by this number.
const SMALL_PART: usize = 32;

/// How urgently others need the memory of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pressure {
    None,
    /// The connection should release memory that it does not need.
    Some,
    /// The connection is closed unless it makes steady progress.
    Much,
    /// Another client is waiting for memory, so the connection is closed unless it makes fast progress.
    High,
}

/// The memory of one connection. Only the ledger changes it.
#[derive(Debug)]
pub(super) struct Holding {
    connection: u64,
    client: u64,
    /// The counted bytes: either 0, or more than [`OWN_BYTES`].
    bytes: usize,
    is_beyond: bool,
    is_waiting: bool,
}

impl Holding {
    pub(super) fn new(connection: u64, client: u64) -> Self {
        Self { connection, client, bytes: 0, is_beyond: false, is_waiting: false }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_beyond(&self) -> bool {
        self.is_beyond
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Returns whether [`Ledger::set`] would change anything.
    pub(super) fn differs_from(&self, bytes: usize) -> bool {
        counted(bytes) != self.bytes || self.is_beyond && self.bytes == 0
    }
}

fn counted(bytes: usize) -> usize {
    if bytes > OWN_BYTES { bytes } else { 0 }
}

/// A request that waits for memory.
#[derive(Debug)]
struct Waiter {
    connection: u64,
    client: u64,
    size: usize,
    /// The part of `size` that the connection does not hold yet.
    more: usize,
    waker: Waker,
}

/// The memory of all connections.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    limit: usize,
    /// The sum of `clients`.
    used: usize,
    /// The usage of each client that has any, without the connection that may exceed the limit.
    clients: HashMap<u64, usize>,
    /// The bytes of the connection that may exceed the limit.
    beyond: Option<usize>,
    /// The client that most recently exceeded the limit. Other clients take precedence next time.
    last_beyond: Option<u64>,
    waiters: VecDeque<Waiter>,
    /// The number of waiters of each client that has any.
    waiting_clients: HashMap<u64, usize>,
}

impl Ledger {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }

    pub(super) fn total(&self) -> usize {
        self.used + self.beyond.unwrap_or(0)
    }

    /// Returns the size below which a request may skip the ledger, because it would fit for any client.
    pub(super) fn fast_path_bytes(&self) -> usize {
        if self.used <= self.limit / 5 { (self.limit / SMALL_PART).max(OWN_BYTES + 1) } else { 0 }
    }

    /// Reserves memory for a request in `holding`. Returns false if the request was queued instead.
    pub(super) fn reserve(&mut self, holding: &mut Holding, size: usize, waker: &Waker) -> bool {
        let Holding { connection, client, .. } = *holding;
        let more = size.saturating_sub(holding.bytes);
        let waiter = Waiter { connection, client, size, more, waker: waker.clone() };
        let fits = if holding.is_beyond { more > 0 } else { self.fits(&waiter, 0) };

        // Queue the request even if it fits, because `next_beyond` chooses from the queue.
        let queued = holding.is_waiting.then(|| self.waiters.iter_mut().find(|w| w.connection == connection));
        match queued.flatten() {
            Some(known) => *known = waiter,
            None => {
                self.waiters.push_back(waiter);
                *self.waiting_clients.entry(client).or_default() += 1;
            }
        }
        holding.is_waiting = true;

        if !fits && self.next_beyond().is_none_or(|next| next.connection != connection) {
            return false;
        }
        self.enter(holding, holding.bytes.max(size), holding.is_beyond || !fits);
        self.leave_queue(holding);
        true
    }

    /// Reserves memory in `holding` if it fits, without queueing. The size is capped at a quarter of the
    /// limit, which always fits if no other memory is in use.
    pub(super) fn take_if_it_fits(&mut self, holding: &mut Holding, size: usize) -> bool {
        let (Holding { connection, client, .. }, size) = (&*holding, size.min(self.limit / 4));
        let more = size.saturating_sub(holding.bytes);
        let waiter =
            Waiter { connection: *connection, client: *client, size, more, waker: Waker::noop().clone() };
        let fits = self.fits(&waiter, 0);
        if fits {
            self.enter(holding, holding.bytes.max(size), false);
        }
        fits
    }

    /// Records a connection's usage even if it does not fit: that memory is already allocated.
    pub(super) fn set(&mut self, holding: &mut Holding, bytes: usize) {
        let (before, bytes) = (holding.bytes, counted(bytes));
        let is_huge = bytes > self.limit / 4;
        let is_beyond = match holding.is_beyond {
            true => is_huge || bytes >= before.max(1),
            false => is_huge && self.beyond.is_none(),
        };

        let is_release = bytes < before || is_beyond != holding.is_beyond;
        self.enter(holding, bytes, is_beyond);
        if is_release {
            self.wake();
        }
    }

    pub(super) fn pressure(&self, holding: &Holding) -> Pressure {
        if holding.is_beyond {
            let others = self.waiters.len() - usize::from(holding.is_waiting);
            return if others > 0 { Pressure::Much } else { Pressure::Some };
        }

        let (own, ceiling) = (self.held_by(holding.client), self.ceiling(holding.bytes));
        let waits_other_client = self.waiting_clients.keys().any(|client| *client != holding.client);
        match self.used + own {
            _ if own.saturating_mul(self.clients.len()) < self.used => Pressure::None,
            load if load > ceiling - self.limit / 8 && waits_other_client => Pressure::High,
            load if load > ceiling - self.limit / 8 => Pressure::Much,
            load if load > ceiling / 2 => Pressure::Some,
            _ => Pressure::None,
        }
    }

    fn held_by(&self, client: u64) -> usize {
        self.clients.get(&client).copied().unwrap_or(0)
    }

    fn ceiling(&self, size: usize) -> usize {
        let doublings = (size / OWN_BYTES).max(1).ilog2() as usize;
        self.limit - self.limit / CEILING_STEPS * doublings.min(CEILING_STEPS / 2)
    }

    /// Returns whether there is room for a request after `promised` bytes go to earlier waiters, which are
    /// assumed to belong to the same client.
    fn fits(&self, waiter: &Waiter, promised: usize) -> bool {
        if waiter.size <= OWN_BYTES {
            // A small request can have a large response, so it must also leave room for other clients.
            return self.used <= self.limit && self.held_by(waiter.client) <= self.limit / 8 * 5;
        }
        // The new bytes count twice: in the total usage, and in the client's own (rule 2).
        let more = waiter.more.saturating_add(promised).saturating_mul(2);
        (self.used + self.held_by(waiter.client)).saturating_add(more) <= self.ceiling(waiter.size)
    }

    /// Returns the waiter that may exceed the limit next.
    fn next_beyond(&self) -> Option<&Waiter> {
        let first = self.waiters.front().filter(|_| self.beyond.is_none())?;
        self.waiters.iter().find(|waiter| Some(waiter.client) != self.last_beyond).or(Some(first))
    }

    /// Wakes the waiters whose requests now fit, and the waiter that may exceed the limit next.
    fn wake(&self) {
        let mut promised = 0;
        for waiter in &self.waiters {
            if self.fits(waiter, promised) {
                promised += waiter.more;
                waiter.waker.wake_by_ref();
            }
        }
        self.next_beyond().inspect(|next| next.waker.wake_by_ref());
    }

    pub(super) fn leave_queue(&mut self, holding: &mut Holding) {
        if std::mem::take(&mut holding.is_waiting)
            && let Some(at) = self.waiters.iter().rposition(|w| w.connection == holding.connection)
        {
            self.waiters.remove(at);
            if let Some(count @ 2..) = self.waiting_clients.remove(&holding.client) {
                self.waiting_clients.insert(holding.client, count - 1);
            }
            // Another waiter may be first in line to exceed the limit.
            self.next_beyond().inspect(|next| next.waker.wake_by_ref());
        }
    }

    /// Sets a connection's usage and whether the connection may exceed the limit, and updates the totals.
    fn enter(&mut self, holding: &mut Holding, bytes: usize, is_beyond: bool) {
        let bytes = counted(bytes);
        if is_beyond {
            (self.beyond, self.last_beyond) = (Some(bytes), Some(holding.client));
        } else if holding.is_beyond {
            self.beyond = None;
        }

        let before = if holding.is_beyond { 0 } else { holding.bytes };
        let after = if is_beyond { 0 } else { bytes };
        self.used = self.used - before + after;
        match self.held_by(holding.client) - before + after {
            0 => self.clients.remove(&holding.client),
            held => self.clients.insert(holding.client, held),
        };
        (holding.bytes, holding.is_beyond) = (bytes, is_beyond);
    }
}

#[cfg(test)]
mod tests;
