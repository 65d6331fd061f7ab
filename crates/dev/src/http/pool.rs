//! Limits HTTP connections and concurrent requests, so that one client cannot lock out the others.
//!
//! Invariants: if the pool is full, an idle connection is evicted to make room for a new one. The requests of
//! one route never occupy all connections. A request counts toward its route's limit until its work is done,
//! even if its client has disconnected.
//!
//! A client that has disconnected looks the same as one that has only closed its sending side and still
//! expects a response. Such half-closed connections are served, but are evicted when a limit is reached.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};

use net::HttpConnection;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::memory::Memory;
use crate::problem::Problem;

/// The method and the path of a route.
pub(super) type RouteName = (&'static str, &'static str);

/// The connections of local clients, or those of remote ones.
pub(super) struct Pool {
    most: usize,
    memory: Memory,
    taken: Mutex<Vec<Weak<PoolEntry>>>,
    requests: Mutex<BTreeMap<RouteName, Arc<Semaphore>>>,
}

/// One connection in a pool.
pub(super) struct PoolEntry {
    pool: Arc<Pool>,
    pub(super) connection: Mutex<HttpConnection>,
    /// Whether the last read emptied the socket.
    pub(super) is_drained: AtomicBool,
    /// When the connection was opened or last got a response, and the route of the request in progress, if
    /// any.
    activity: Mutex<(Instant, Option<RouteName>)>,
    /// Cancelled to close the connection, because it is evicted or because a rule closes it.
    pub(super) lost: CancellationToken,
}

/// A guard that marks a connection as busy until the guard is dropped.
pub(super) struct Busy<'a>(&'a PoolEntry);

impl Pool {
    pub(super) fn new(most: usize, memory: Memory) -> Arc<Self> {
        Arc::new(Self { most, memory, taken: Mutex::default(), requests: Mutex::default() })
    }

    /// Adds a connection. If the pool is full, evicts the connection that has been idle for longest, or
    /// returns `None` if all are busy.
    pub(super) fn take(self: &Arc<Self>, connection: HttpConnection) -> Option<Arc<PoolEntry>> {
        let mut taken = self.taken.lock();
        taken.retain(|entry| entry.strong_count() > 0);
        if taken.len() >= self.most {
            let idle = |(at, entry): (usize, &Weak<PoolEntry>)| Some((entry.upgrade()?.idle_since()?, at));
            let (_, at) = taken.iter().enumerate().filter_map(idle).min()?;
            taken.remove(at).upgrade().inspect(|entry| entry.lost.cancel());
        }
        let entry = Arc::new(PoolEntry {
            pool: self.clone(),
            connection: Mutex::new(connection),
            is_drained: AtomicBool::new(false),
            activity: Mutex::new((Instant::now(), None)),
            lost: CancellationToken::new(),
        });
        taken.push(Arc::downgrade(&entry));
        Some(entry)
    }

    /// Closes the half-closed connections that have a request in progress on this route. Their clients may be
    /// gone.
    fn evict_half_closed(&self, route: RouteName) {
        for entry in self.taken.lock().iter().filter_map(Weak::upgrade) {
            if entry.activity.lock().1 == Some(route) && entry.connection.lock().has_peer_closed() {
                entry.lost.cancel();
            }
        }
    }
}

impl PoolEntry {
    pub(super) fn memory(&self) -> &Memory {
        &self.pool.memory
    }

    /// Returns when the connection was opened or last got a response, if it may be evicted. Returns `None` if
    /// it has a request in progress, unless the client has closed its side.
    fn idle_since(&self) -> Option<Instant> {
        let (since, route) = *self.activity.lock();
        (route.is_none() || self.connection.lock().has_peer_closed()).then_some(since)
    }

    /// Starts a request, or fails with 429 if its route is at the limit. The request counts toward that limit
    /// until the permit is dropped.
    pub(super) async fn begin(&self, route: RouteName) -> Result<(Busy<'_>, OwnedSemaphorePermit), Problem> {
        let most = self.pool.most / 4 * 3;
        let of_route =
            self.pool.requests.lock().entry(route).or_insert_with(|| Arc::new(Semaphore::new(most))).clone();
        if of_route.available_permits() == 0 {
            self.pool.evict_half_closed(route);
            // The evicted tasks run on this thread, so yielding lets them return their permits.
            tokio::task::yield_now().await;
        }
        let permit = of_route.try_acquire_owned().map_err(|_| {
            let (method, path) = route;
            Problem::new(
                429,
                format!("{most} {method} {path} requests are already in progress; wait for one to finish"),
            )
        })?;
        self.activity.lock().1 = Some(route);
        Ok((Busy(self), permit))
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        *self.0.activity.lock() = (Instant::now(), None);
    }
}
