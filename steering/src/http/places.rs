//! Limits HTTP connections and concurrent requests, so that one client cannot lock out the others.
//!
//! Invariants: an idle connection is evicted to make room for a new one. One route never uses all connections. A request
//! counts toward the limit until its work is done, even if its sender has disconnected.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::problem::Problem;

/// The method and the path of a route.
pub(super) type RouteName = (&'static str, &'static str);

/// The places of one kind of visitors.
pub(super) struct Places {
    most: usize,
    taken: Mutex<Vec<Weak<Place>>>,
    requests: Mutex<BTreeMap<RouteName, Arc<Semaphore>>>,
}

/// The place of one connection.
pub(super) struct Place {
    places: Arc<Places>,
    /// Since when it waits for its client to send or to read. `None` while the cluster works for it.
    idle_since: Mutex<Option<Instant>>,
    /// Is cancelled when another connection has got the place.
    pub(super) lost: CancellationToken,
}

/// While this lives, a connection keeps its place.
pub(super) struct Busy<'a>(&'a Place);

impl Places {
    pub(super) fn new(most: usize) -> Arc<Self> {
        Arc::new(Self { most, taken: Mutex::default(), requests: Mutex::default() })
    }

    /// A free place, or that of the connection that is idle for the longest time. `None` if all are busy.
    pub(super) fn take(self: &Arc<Self>) -> Option<Arc<Place>> {
        let mut taken = self.taken.lock();
        taken.retain(|place| place.strong_count() > 0);
        if taken.len() >= self.most {
            let idle =
                |(at, place): (usize, &Weak<Place>)| Some(((*place.upgrade()?.idle_since.lock())?, at));
            let (_, at) = taken.iter().enumerate().filter_map(idle).min()?;
            taken.remove(at).upgrade().inspect(|place| place.lost.cancel());
        }
        let idle_since = Mutex::new(Some(Instant::now()));
        let place = Arc::new(Place { places: self.clone(), idle_since, lost: CancellationToken::new() });
        taken.push(Arc::downgrade(&place));
        Some(place)
    }
}

impl Place {
    /// Begins the work for a request. It counts for its route until the permit is dropped.
    pub(super) fn begin(&self, route: RouteName) -> Result<(Busy<'_>, OwnedSemaphorePermit), Problem> {
        let most = self.places.most / 4 * 3;
        let of_route = self
            .places
            .requests
            .lock()
            .entry(route)
            .or_insert_with(|| Arc::new(Semaphore::new(most)))
            .clone();
        let permit = of_route.try_acquire_owned().map_err(|_| {
            let (method, path) = route;
            Problem::new(
                429,
                format!("{most} {method} {path} requests are already in progress; wait for one to finish"),
            )
        })?;
        *self.idle_since.lock() = None;
        Ok((Busy(self), permit))
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        *self.0.idle_since.lock() = Some(Instant::now());
    }
}
