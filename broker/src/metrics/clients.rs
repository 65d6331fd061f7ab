//! The traffic and the throttling of each user and client id.
//!
//! Clients choose their ids, so the number of counters is bounded. Once it is reached, a new client id is
//! counted as [`OTHER`] of its user, and beyond a second bound the user is too. No traffic is left out.
//!
//! A connection keeps its counters, so a request takes no lock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use parking_lot::Mutex;
use protocol::versions::ApiKey;

/// The name of the users and client ids that have no counters of their own.
const OTHER: &str = "(other)";
/// The number of counters below which a client id gets its own.
const CLIENTS_MAX: usize = 500;
/// The number of counters below which a user gets its own.
const USERS_MAX: usize = 1_000;
/// Longer names are cut to this many bytes.
const NAME_BYTES: usize = 256;
/// Counters stay for this long after their last connection, so that a monitoring system reads their final values.
const KEPT_MS: i64 = 10 * 60 * 1_000;
/// The shortest time between two searches for unused counters.
const SWEEP_MS: i64 = 10_000;
/// The shortest time between two log lines about the throttling of one client.
const REPORT_MS: i64 = 60_000;

/// The counters of one user and client id.
#[derive(Debug, Default)]
pub(crate) struct ClientCounters {
    requests: AtomicU64,
    produced_bytes: AtomicU64,
    fetched_bytes: AtomicU64,
    throttled_ms: AtomicU64,
    next_report_ms: AtomicI64,
}

/// What one user and client id has done on a broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientCounts {
    /// The name of the principal.
    pub user: String,
    /// `client.id`.
    pub client_id: String,
    /// Requests of all APIs.
    pub requests: u64,
    /// The size of its Produce requests.
    pub produced_bytes: u64,
    /// The size of the responses to its Fetch and ShareFetch requests.
    pub fetched_bytes: u64,
    /// The time for which its quotas have delayed it.
    pub throttled_ms: u64,
}

impl ClientCounters {
    /// Counts a request when it arrives, because the client may disconnect before the response.
    pub(crate) fn received(&self, api_key: i16, bytes: usize) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        if api_key == ApiKey::PRODUCE {
            self.produced_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        }
    }

    /// Counts a response to Fetch or ShareFetch.
    pub(crate) fn fetched(&self, bytes: usize) {
        self.fetched_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Counts a delay, and returns whether it is time to log one.
    pub(crate) fn throttled(&self, throttle_ms: u64, now_ms: i64) -> bool {
        self.throttled_ms.fetch_add(throttle_ms, Ordering::Relaxed);
        let postpone = |next_ms| (next_ms <= now_ms).then_some(now_ms + REPORT_MS);
        self.next_report_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, postpone).is_ok()
    }
}

/// The counters of one broker.
#[derive(Default)]
pub(crate) struct ClientTraffic(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// By user and client id.
    entries: BTreeMap<(String, String), Entry>,
    next_sweep_ms: i64,
}

#[derive(Default)]
struct Entry {
    counters: Arc<ClientCounters>,
    /// When a sweep first found that no connection has the counters.
    unused_since_ms: Option<i64>,
}

impl ClientTraffic {
    /// The counters for a connection of this client.
    pub(crate) fn counters(&self, user: &str, client_id: &str, now_ms: i64) -> Arc<ClientCounters> {
        let cut = |name: &str| name[..name.floor_char_boundary(NAME_BYTES)].to_owned();
        let mut table = self.0.lock();
        table.sweep(now_ms);

        let candidates =
            [((cut(user), cut(client_id)), CLIENTS_MAX), ((cut(user), OTHER.to_owned()), USERS_MAX)];
        let fits = |(key, max): &(_, usize)| table.entries.len() < *max || table.entries.contains_key(key);
        let key = candidates.into_iter().find(fits).map(|(key, _)| key);

        let entry = table.entries.entry(key.unwrap_or((OTHER.to_owned(), OTHER.to_owned()))).or_default();
        entry.unused_since_ms = None;
        entry.counters.clone()
    }

    /// The current values, sorted by user and client id.
    pub(crate) fn counts(&self, now_ms: i64) -> Vec<ClientCounts> {
        let mut table = self.0.lock();
        table.sweep(now_ms);

        let counts = table.entries.iter().map(|((user, client_id), Entry { counters, .. })| ClientCounts {
            user: user.clone(),
            client_id: client_id.clone(),
            requests: counters.requests.load(Ordering::Relaxed),
            produced_bytes: counters.produced_bytes.load(Ordering::Relaxed),
            fetched_bytes: counters.fetched_bytes.load(Ordering::Relaxed),
            throttled_ms: counters.throttled_ms.load(Ordering::Relaxed),
        });
        counts.collect()
    }
}

impl Table {
    fn sweep(&mut self, now_ms: i64) {
        if now_ms < self.next_sweep_ms {
            return;
        }

        self.next_sweep_ms = now_ms + SWEEP_MS;
        self.entries.retain(|_, entry| {
            let is_used = Arc::strong_count(&entry.counters) > 1;
            is_used || now_ms - *entry.unused_since_ms.get_or_insert(now_ms) < KEPT_MS
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_bounded_and_lose_no_traffic() {
        let traffic = ClientTraffic::default();
        for n in 0..3_000 {
            traffic.counters("ann", &format!("random-{n}"), 0).received(ApiKey::PRODUCE, 10);
        }
        traffic.counters("bob", "billing", 0).received(ApiKey::PRODUCE, 7);
        for n in 0..3_000 {
            traffic.counters(&format!("user-{n}"), "", 0).received(ApiKey::PRODUCE, 1);
        }

        let counts = traffic.counts(0);
        let bytes_of =
            |user| counts.iter().filter(|one| one.user == user).map(|one| one.produced_bytes).sum();
        assert_eq!(counts.len(), USERS_MAX + 1);
        assert_eq!((bytes_of("ann"), bytes_of("bob")), (30_000_u64, 7_u64));
        assert_eq!(counts.iter().map(|one| one.produced_bytes).sum::<u64>(), 33_007);
    }

    #[test]
    fn counters_go_some_time_after_their_last_connection() {
        let traffic = ClientTraffic::default();
        let _connected = traffic.counters("ann", "stays", 0);
        drop(traffic.counters("ann", "leaves", 0));

        assert_eq!(traffic.counts(SWEEP_MS).len(), 2);
        assert_eq!(traffic.counts(KEPT_MS).len(), 2);
        let left = Vec::from_iter(traffic.counts(SWEEP_MS + KEPT_MS).into_iter().map(|one| one.client_id));
        assert_eq!(left, ["stays"]);
    }

    #[test]
    fn throttling_of_a_client_is_logged_once_a_minute() {
        let counters = ClientCounters::default();
        assert_eq!(
            [1, 2, REPORT_MS, REPORT_MS + 1].map(|at_ms| counters.throttled(5, at_ms)),
            [true, false, false, true]
        );
    }
}
