//! The request metrics of each API, like Kafka's `RequestMetrics`: the number of requests per version, their
//! durations, and how many are parked.
//!
//! Each worker thread has its own shard of counters, so that workers do not compete for a cache
//! line. A reader adds the shards up. If there are more threads than shards, they share shards.

use std::cell::Cell;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use protocol::versions;

use crate::blocking::serving_threads;

/// The upper bounds of the buckets for request times, in ms. An additional bucket counts longer times.
pub const BUCKETS_MS: [f64; 17] = [
    0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1_000.0, 2_500.0, 5_000.0,
    10_000.0,
];
/// The upper limits of the buckets, in ns.
const BUCKETS_NS: [u64; BUCKETS_MS.len()] = bucket_ns();
/// The number of versions that are counted separately. No API has more.
const VERSIONS: usize = 24;
/// An exclusive upper bound for all API keys.
const KEYS: usize = 128;
/// The largest number of shards. Additional workers share shards.
const SHARDS_MAX: usize = 16;

const fn bucket_ns() -> [u64; BUCKETS_MS.len()] {
    let mut ns = [0; BUCKETS_MS.len()];
    let mut at = 0;
    while at < ns.len() {
        ns[at] = (BUCKETS_MS[at] * 1_000_000.0) as u64;
        at += 1;
    }
    ns
}

/// The counters of one API in one shard.
#[derive(Default)]
struct ApiCounters {
    versions: [AtomicU64; VERSIONS],
    buckets: [AtomicU64; BUCKETS_NS.len() + 1],
    /// The time spent working, in ns.
    local_ns: AtomicU64,
    /// The time spent waiting for records, other group members or the controller, in ns.
    remote_ns: AtomicU64,
    /// The number of sent responses. `sent_ns` is the total time spent sending them, in ns.
    sent: AtomicU64,
    sent_ns: AtomicU64,
    succeeded: AtomicU64,
    /// The number of parked requests. A single shard's value can be negative, because a request may be parked
    /// and completed on different threads.
    waiting: AtomicI64,
}

#[repr(align(128))]
struct Shard(Vec<ApiCounters>);

/// The request counters of a broker.
pub(super) struct Requests {
    shards: Vec<Shard>,
    /// Maps an API key to the index of that API's counters within a shard. Unknown keys map to
    /// [`NOT_SERVED`].
    api_indexes: [u8; KEYS],
}

const NOT_SERVED: u8 = u8::MAX;

/// The counters of one API.
#[derive(Clone, Debug, PartialEq)]
pub struct ApiSnapshot {
    /// The key of the API.
    pub key: i16,
    /// The name of the API, such as `Produce`.
    pub name: &'static str,
    /// Each API version that was used, with its number of requests.
    pub versions: Vec<(i16, u64)>,
    /// A histogram of request durations, from the start of the handling until the response is ready. The
    /// buckets are [`BUCKETS_MS`] and one for longer times. They are not cumulative.
    pub times: [u64; BUCKETS_MS.len() + 1],
    /// The total time spent processing the requests.
    pub local: Duration,
    /// The total time that the requests spent waiting, for example for records or for the controller.
    pub remote: Duration,
    /// The number of sent responses.
    pub sent: u64,
    /// The total time for sending, until the socket has taken the last byte. If
    /// several responses are sent together, each of them counts the whole time.
    pub sending: Duration,
    /// The number of error code fields with NONE in responses.
    pub succeeded: u64,
    /// The number of requests that are parked now.
    pub waiting: u64,
}

thread_local! {
    static SHARD: Cell<usize> = const { Cell::new(usize::MAX) };
}

/// The number of this thread. It selects the thread's shard.
fn shard_of_thread() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    SHARD.with(|shard| {
        if shard.get() == usize::MAX {
            shard.set(NEXT.fetch_add(1, Ordering::Relaxed));
        }
        shard.get()
    })
}

impl Requests {
    /// Creates the counters. If `is_watched` is false, there are no shards, so nothing is counted and no
    /// memory is used.
    pub(super) fn new(is_watched: bool) -> Self {
        let shards = if is_watched { serving_threads().next_power_of_two().min(SHARDS_MAX) } else { 0 };
        let shard = |_| Shard(versions::APIS.iter().map(|_| ApiCounters::default()).collect());
        let mut api_indexes = [NOT_SERVED; KEYS];
        for (index, api) in versions::APIS.iter().enumerate() {
            if let (Ok(key), Ok(index)) = (usize::try_from(api.key), u8::try_from(index)) {
                api_indexes[key] = index;
            }
        }
        Self { shards: (0..shards).map(shard).collect(), api_indexes }
    }

    /// The counters of an API in the shard of this thread.
    fn of(&self, api_key: i16) -> Option<&ApiCounters> {
        let index = *self.api_indexes.get(usize::try_from(api_key).ok()?)?;
        // The number of shards is a power of two, so the mask computes the remainder.
        let shard = self.shards.get(shard_of_thread() & self.shards.len().wrapping_sub(1))?;
        shard.0.get(usize::from(index))
    }

    /// Records a completed request, including one that needs no response.
    pub(super) fn finished(&self, api_key: i16, version: i16, local: Duration, remote: Duration) {
        let Some(counters) = self.of(api_key) else { return };
        let ns = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let (local, remote) = (ns(local), ns(remote));

        // An ApiVersions request may have any version. Count out-of-range versions as 0.
        let version = usize::try_from(version).ok().filter(|v| *v < VERSIONS).unwrap_or(0);
        counters.versions[version].fetch_add(1, Ordering::Relaxed);
        let bucket = BUCKETS_NS.partition_point(|bound| *bound < local.saturating_add(remote));
        counters.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        counters.local_ns.fetch_add(local, Ordering::Relaxed);
        if remote > 0 {
            counters.remote_ns.fetch_add(remote, Ordering::Relaxed);
        }
    }

    /// Records the time that sending a response took.
    pub(super) fn sent(&self, api_key: i16, took: Duration) {
        if let Some(counters) = self.of(api_key) {
            counters.sent.fetch_add(1, Ordering::Relaxed);
            counters.sent_ns.fetch_add(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
        }
    }

    /// Counts `count` error code fields that contain NONE.
    pub(super) fn succeeded(&self, api_key: i16, count: u64) {
        if let Some(counters) = self.of(api_key) {
            counters.succeeded.fetch_add(count, Ordering::Relaxed);
        }
    }

    /// Adds `change` to the number of parked requests: 1 when a request is parked, and -1 when it completes.
    pub(super) fn wait(&self, api_key: i16, change: i64) {
        if let Some(counters) = self.of(api_key) {
            counters.waiting.fetch_add(change, Ordering::Relaxed);
        }
    }

    /// The number of parked requests of an API.
    pub(super) fn waiting(&self, api_key: i16) -> u64 {
        let index = usize::try_from(api_key).ok().and_then(|key| self.api_indexes.get(key));
        let index = usize::from(index.copied().unwrap_or(NOT_SERVED));
        let of = |shard: &Shard| shard.0.get(index).map_or(0, |c| c.waiting.load(Ordering::Relaxed));
        u64::try_from(self.shards.iter().map(of).sum::<i64>()).unwrap_or(0)
    }

    /// The counters of every API that has received a request.
    pub(super) fn snapshot(&self) -> Vec<ApiSnapshot> {
        let mut all: Vec<ApiSnapshot> =
            versions::APIS.iter().enumerate().filter_map(|(index, api)| self.api(index, api.key)).collect();
        all.sort_unstable_by_key(|api| api.key);
        all
    }

    fn api(&self, index: usize, key: i16) -> Option<ApiSnapshot> {
        let sum = |of: &dyn Fn(&ApiCounters) -> &AtomicU64| -> u64 {
            self.shards.iter().map(|shard| of(&shard.0[index]).load(Ordering::Relaxed)).sum()
        };
        let versions = (0..VERSIONS).map(|version| (version as i16, sum(&|c| &c.versions[version])));
        let versions: Vec<_> = versions.filter(|(_, count)| *count > 0).collect();
        let waiting = self.waiting(key);
        if versions.is_empty() && waiting == 0 {
            return None;
        }
        Some(ApiSnapshot {
            key,
            name: versions::api(key).map_or("Unknown", |api| api.name),
            versions,
            times: std::array::from_fn(|at| sum(&|c| &c.buckets[at])),
            local: Duration::from_nanos(sum(&|c| &c.local_ns)),
            remote: Duration::from_nanos(sum(&|c| &c.remote_ns)),
            sent: sum(&|c| &c.sent),
            sending: Duration::from_nanos(sum(&|c| &c.sent_ns)),
            succeeded: sum(&|c| &c.succeeded),
            waiting,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_sums_the_counters_of_all_threads() {
        let requests = Requests::new(true);
        std::thread::scope(|scope| {
            for _ in 0..40 {
                scope.spawn(|| {
                    requests.finished(0, 9, Duration::from_micros(60), Duration::ZERO);
                    requests.finished(1, 12, Duration::from_micros(10), Duration::from_millis(2));
                    requests.wait(1, 1);
                });
            }
        });
        std::thread::scope(|scope| drop(scope.spawn(|| (0..15).for_each(|_| requests.wait(1, -1)))));
        requests.finished(18, 99, Duration::from_secs(100), Duration::ZERO);
        requests.finished(999, 0, Duration::ZERO, Duration::ZERO);
        requests.sent(0, Duration::from_micros(5));
        requests.sent(0, Duration::from_micros(7));
        let snapshot = requests.snapshot();
        let [produce, fetch, versions] = &snapshot[..] else { panic!("{snapshot:?}") };
        assert_eq!((produce.name, &produce.versions[..]), ("Produce", &[(9, 40)][..]));
        assert_eq!(produce.times[1], 40, "60 us is between 0.05 and 0.1 ms");
        assert_eq!((produce.local, produce.remote), (Duration::from_micros(2400), Duration::ZERO));
        assert_eq!((produce.sent, produce.sending), (2, Duration::from_micros(12)));
        assert_eq!((fetch.waiting, fetch.remote), (25, Duration::from_millis(80)));
        assert_eq!(requests.waiting(1), 25);
        assert_eq!(versions.versions, [(0, 1)]);
        assert_eq!(versions.times[BUCKETS_MS.len()], 1, "longer than the last bound");
    }
}
