//! The metrics of a broker: requests by API, traffic by client, connections by listener, bytes and messages by partition.
//!
//! This module only counts. Names, rates and formatting are added by the users of [`crate::Probe`]. Requests
//! are *watched* (counted and timed) only if the metrics can be scraped or request logging is on. An
//! unwatched request costs one extra branch. A watched request costs two clock reads, and relaxed atomic
//! additions to the worker thread's own set of counters.
//!
//! Bytes and messages are counted under the partition's lock. A scrape takes its snapshot on a separate
//! thread, so it works even while the workers are blocked.

mod cleaning;
mod clients;
mod committers;
mod coordination;
pub(crate) mod error_codes;
mod racks;
mod requests;
mod traffic;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

pub(crate) use self::cleaning::Cleaning;
pub use self::cleaning::CleaningCounts;
pub use self::clients::ClientCounts;
pub(crate) use self::clients::{ClientCounters, ClientTraffic};
pub(crate) use self::committers::Committers;
pub(crate) use self::coordination::{Acknowledged, MarkerBacklog, Verifications};
pub use self::coordination::{
    SharePartitionSnapshot, ShareSnapshot, TransactionSnapshot, VerificationCounts,
};
pub use self::racks::{Locality, RackBytes};
pub(crate) use self::racks::{RackTraffic, Recipient};
pub use self::requests::{ApiSnapshot, BUCKETS_MS};
pub(crate) use self::traffic::Traffic;
pub use self::traffic::{Flow, FlowCounts};

/// The counters of one broker.
pub(crate) struct Metrics {
    /// Whether requests are counted and timed. If the request log is on, they are also logged.
    is_watched: bool,
    requests: requests::Requests,
    /// The number of errors in responses, by API key and error code. Errors are rare, so one lock is enough.
    errors: Mutex<BTreeMap<(i16, i16), u64>>,
    connections: Mutex<BTreeMap<Arc<str>, Arc<Connections>>>,
    pub(crate) cleaning: Cleaning,
    pub(crate) marker_backlog: MarkerBacklog,
    pub(crate) racks: RackTraffic,
    pub(crate) clients: ClientTraffic,
    pub(crate) committers: Committers,
}

/// The connections of one listener since the start.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    opened: AtomicU64,
    closed: AtomicU64,
}

/// An open connection. It counts as closed when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct OpenConnection(Arc<Connections>);

/// The number of connections of one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionCounts {
    /// The name of the listener.
    pub listener: Arc<str>,
    /// Connections that were accepted since the start.
    pub opened: u64,
    /// Accepted connections that have ended.
    pub closed: u64,
}

impl Metrics {
    /// Creates zeroed counters. `is_watched` enables the request metrics.
    pub(crate) fn new(is_watched: bool) -> Self {
        Self {
            is_watched,
            requests: requests::Requests::new(is_watched),
            errors: Mutex::default(),
            connections: Mutex::default(),
            cleaning: Cleaning::default(),
            marker_backlog: MarkerBacklog::default(),
            racks: RackTraffic::default(),
            clients: ClientTraffic::default(),
            committers: Committers::default(),
        }
    }

    /// Whether requests are counted and timed.
    pub(crate) fn is_watched(&self) -> bool {
        self.is_watched
    }

    /// Records that responses for these APIs were sent together, and how long that took.
    pub(crate) fn sent(&self, api_keys: &[i16], took: Duration) {
        api_keys.iter().for_each(|api_key| self.requests.sent(*api_key, took));
    }

    /// Counts the error codes of one response. As in Kafka, NONE is counted too.
    pub(crate) fn count_codes(&self, api_key: i16, tally: &error_codes::Tally) {
        if tally.none > 0 {
            self.requests.succeeded(api_key, tally.none);
        }
        if !tally.errors.is_empty() {
            let mut errors = self.errors.lock();
            for (code, count) in &tally.errors {
                *errors.entry((api_key, *code)).or_default() += count;
            }
        }
    }

    /// Records a completed request. `local` is the time spent working, and `remote` the time spent waiting.
    pub(crate) fn finished(&self, api_key: i16, version: i16, local: Duration, remote: Duration) {
        self.requests.finished(api_key, version, local, remote);
    }

    /// Adds `change` to the number of parked requests of an API. It is negative when requests complete.
    pub(crate) fn wait(&self, api_key: i16, change: i64) {
        self.requests.wait(api_key, change);
    }

    /// The number of parked requests of one API, such as fetches that wait for records.
    pub(crate) fn waiting(&self, api_key: i16) -> u64 {
        self.requests.waiting(api_key)
    }

    /// Every API that clients have used.
    pub(crate) fn apis(&self) -> Vec<ApiSnapshot> {
        self.requests.snapshot()
    }

    /// Returns the error counts as (API key, error code, count).
    pub(crate) fn errors(&self) -> Vec<(i16, i16, u64)> {
        self.errors.lock().iter().map(|((key, code), count)| (*key, *code, *count)).collect()
    }

    /// Counts a new connection. Dropping the result counts it as closed.
    pub(crate) fn connected(&self, listener: &Arc<str>) -> OpenConnection {
        let mut all = self.connections.lock();
        let connections = all.entry(listener.clone()).or_default().clone();
        connections.opened.fetch_add(1, Ordering::Relaxed);
        OpenConnection(connections)
    }

    /// Connections by listener. Listeners that never had a connection are absent.
    pub(crate) fn connections(&self) -> Vec<ConnectionCounts> {
        let all = self.connections.lock();
        let counts = all.iter().map(|(listener, connections)| {
            // Read `closed` first, so that it never exceeds `opened`.
            let closed = connections.closed.load(Ordering::Acquire);
            let opened = connections.opened.load(Ordering::Acquire);
            ConnectionCounts { listener: listener.clone(), opened, closed }
        });
        counts.collect()
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.closed.fetch_add(1, Ordering::Release);
    }
}
