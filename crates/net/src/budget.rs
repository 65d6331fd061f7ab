//! The memory that the requests of all connections share: `queued.max.request.bytes`.
//!
//! The budget is split into two halves, so that parked requests never prevent new requests from being read:
//!
//! - *frames*: bytes that were read and not yet handled. A connection reserves them before it reads a frame.
//! - *kept*: parked requests, and responses that the peer has not read. A connection checks for room before
//!   it handles a request.
//!
//! Both halves follow the rules of [`ledger`]; this file adds only locking and waking. A connection reports
//! its usage when it yields, so most requests touch no shared counter. The unreported memory that is
//! allocated and freed between two yields is bounded, because each thread runs only one connection at a time.
//!
//! For fair sharing, a *client* is a combination of listener, address and principal. A client that holds its
//! fair share or more has to release memory as the budget fills up:
//!
//! - First, its parked fetches complete early, and their connections are paused for 0.2 s.
//! - Next, its other requests must progress steadily and finish within 20 s, or their connections are closed.
//!   The timeout is 5 s if another client is waiting for memory.
//! - One connection at a time may exceed the limit. Its timeout is 20 s, and applies only while another
//!   connection is waiting for memory.
//!
//! These timeouts do not apply to requests that the node itself delays, for example to enforce a quota. The
//! drawback of these rules is that connections of one client can wait for each other if their requests are of
//! the same size.

pub(crate) mod in_use;
mod ledger;

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::Waker;

use parking_lot::Mutex;
use protocol::Principal;

use self::ledger::{Holding, Ledger};
pub(crate) use self::ledger::{OWN_BYTES, Pressure};
use crate::service::ConnectionInfo;

/// The memory budget of all requests in flight.
#[derive(Debug)]
pub struct MemoryBudget {
    frames: Arc<Half>,
    retained: Arc<Half>,
    limit: usize,
    connections: AtomicU64,
    clients: RandomState,
}

#[derive(Debug)]
struct Half {
    ledger: Mutex<Ledger>,
    /// [`Ledger::fast_path_bytes`], readable without the lock.
    fast_path_bytes: AtomicUsize,
}

impl Half {
    fn new(limit: usize) -> Arc<Self> {
        let ledger = Ledger::new(limit);
        Arc::new(Self { fast_path_bytes: ledger.fast_path_bytes().into(), ledger: Mutex::new(ledger) })
    }

    fn change<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = self.ledger.lock();
        let result = change(&mut ledger);
        // Store only on a change, because a write invalidates the cache line for every reader.
        if self.fast_path_bytes.load(Ordering::Relaxed) != ledger.fast_path_bytes() {
            self.fast_path_bytes.store(ledger.fast_path_bytes(), Ordering::Relaxed);
        }
        result
    }
}

impl MemoryBudget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        let (frames, retained) = (Half::new(limit / 2), Half::new(limit / 2));
        Arc::new(Self {
            frames,
            retained,
            limit,
            connections: AtomicU64::new(0),
            clients: RandomState::new(),
        })
    }

    /// Returns the limit in bytes.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Returns the bytes in use. The result can be above the limit, because one connection in each half is
    /// allowed to exceed it.
    pub fn used(&self) -> usize {
        self.frames.ledger.lock().total() + self.retained.ledger.lock().total()
    }

    /// Returns whether parked requests and unread responses use more than a fifth of their half of the
    /// budget.
    pub fn is_much_retained(&self) -> bool {
        self.retained.fast_path_bytes.load(Ordering::Relaxed) == 0
    }

    /// Opens the two accounts of a new connection: one for frames, and one for parked requests and unread
    /// responses.
    pub(crate) fn open(&self, info: &ConnectionInfo) -> (Account, Account) {
        let account = |half| self.account(half, &info.listener, info.peer.ip(), &info.principal);
        (account(&self.frames), account(&self.retained))
    }

    /// Creates an empty reservation for a response to this client.
    pub fn reservation(&self, listener: &str, address: IpAddr, principal: &Principal) -> Reservation {
        Reservation(self.account(&self.retained, listener, address, principal))
    }

    /// Opens an account. Connections with the same listener, address and principal are one client.
    /// `client.id` is ignored, because a client can use any number of ids.
    fn account(&self, half: &Arc<Half>, listener: &str, address: IpAddr, principal: &Principal) -> Account {
        let client = self.clients.hash_one((listener, address, &principal.name));
        let connection = self.connections.fetch_add(1, Ordering::Relaxed);
        Account { half: half.clone(), holding: Holding::new(connection, client) }
    }
}

/// Memory for a large response that a parked request is about to build. It is released on drop, because the
/// connection accounts for the finished response.
pub struct Reservation(Account);

impl Reservation {
    /// Reserves `bytes` if the client's share has room for them. A reservation never exceeds the limit.
    pub fn try_hold(&mut self, bytes: usize) -> bool {
        let Account { half, holding } = &mut self.0;
        half.change(|ledger| ledger.take_if_it_fits(holding, bytes))
    }

    /// Releases the reserved memory.
    pub fn release(&mut self) {
        self.0.set(0);
    }
}

/// One connection's usage of one half of the budget. It is released on drop.
pub(crate) struct Account {
    half: Arc<Half>,
    holding: Holding,
}

impl Account {
    /// Returns whether the connection counts against the budget, because it holds more than [`OWN_BYTES`].
    pub(crate) fn is_counted(&self) -> bool {
        self.holding.bytes() > 0
    }

    /// Returns whether this is the one connection that may exceed the limit.
    pub(crate) fn is_beyond(&self) -> bool {
        self.holding.is_beyond()
    }

    /// Returns whether the connection is queued for memory after [`Account::reserve`] has failed.
    pub(crate) fn is_waiting(&self) -> bool {
        self.holding.is_waiting()
    }

    /// Returns whether so much memory is free that a request of this size may skip the ledger.
    pub(crate) fn has_free_pass(&self, size: usize) -> bool {
        size < self.half.fast_path_bytes.load(Ordering::Relaxed) && !self.is_waiting() && !self.is_beyond()
    }

    /// Tries to reserve memory for a request. If too little is free, returns false and queues the connection,
    /// and `waker` is woken when a retry may succeed.
    pub(crate) fn reserve(&mut self, size: usize, waker: &Waker) -> bool {
        self.half.change(|ledger| ledger.reserve(&mut self.holding, size, waker))
    }

    /// Leaves the queue for memory, so that a connection that cannot use memory now does not block the
    /// waiters behind it.
    pub(crate) fn stop_waiting(&mut self) {
        if self.is_waiting() {
            self.half.change(|ledger| ledger.leave_queue(&mut self.holding));
        }
    }

    /// Sets the connection's usage in this half of the budget to `bytes`, even if that exceeds the limit.
    #[inline]
    pub(crate) fn set(&mut self, bytes: usize) {
        if self.holding.differs_from(bytes) {
            self.half.change(|ledger| ledger.set(&mut self.holding, bytes));
        }
    }

    /// Returns how urgently others need this connection's memory.
    pub(crate) fn pressure(&self) -> Pressure {
        if self.is_counted() { self.half.ledger.lock().pressure(&self.holding) } else { Pressure::None }
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.stop_waiting();
        self.set(0);
    }
}
