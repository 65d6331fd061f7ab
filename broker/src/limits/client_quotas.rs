//! Client quotas: bytes that clients produce and fetch, and the time that their requests take (KIP-13,
//! KIP-124).
//!
//! A throttled client gets its response immediately. The connection is then muted until the client's rate is
//! within the quota again (KIP-219). The rules are in [`metadata::quotas`]. If no quota is set, the cost per
//! request is reading one flag.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use metadata::MetadataImage;
use metadata::quotas::{Quota, Sharers, is_of_clients, quota_of};
use parking_lot::Mutex;
use protocol::throttle::rate::{Rate, Window};
use tokio::time::Instant;

/// Once this many client rates are being tracked, the rates of idle clients are removed. Clients choose their
/// own ids, so without this cleanup the number of rates could grow without limit.
const RATES_BEFORE_CLEANUP: usize = 10_000;

/// The resource that a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuotaKind {
    ProducedBytes,
    FetchedBytes,
    /// The bytes of a ShareFetch response. They count against the fetch quota. The records are sent even if
    /// that quota is exceeded, because the member has already acquired them.
    AcquiredBytes,
    RequestTime,
}

impl QuotaKind {
    const fn key(self) -> &'static str {
        match self {
            Self::ProducedBytes => "producer_byte_rate",
            Self::FetchedBytes | Self::AcquiredBytes => "consumer_byte_rate",
            Self::RequestTime => "request_percentage",
        }
    }
}

/// The client that a quota applies to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuotaClient<'a> {
    pub(crate) user: &'a str,
    pub(crate) client_id: &'a str,
}

/// The throttling state of one connection.
#[derive(Debug, Default)]
pub(crate) struct Muting {
    /// When the connection is unmuted, in milliseconds since the broker started. 0 if it was never muted.
    until_ms: AtomicU64,
    /// Whether a follower fetches on this connection. Its fetches are exempt from client quotas.
    is_follower: AtomicBool,
}

impl Muting {
    /// Marks the connection as a follower's.
    pub(crate) fn follower(&self) {
        self.is_follower.store(true, Ordering::Relaxed);
    }

    /// Whether another broker fetches on this connection.
    pub(crate) fn is_follower(&self) -> bool {
        self.is_follower.load(Ordering::Relaxed)
    }
}

/// The rates of all clients that have quotas.
pub(crate) struct ClientQuotas {
    is_on: AtomicBool,
    window: Window,
    started: Instant,
    rates: Mutex<Rates>,
}

#[derive(Default)]
struct Rates {
    /// The measured rates. The key is the quota's name and the set of clients that share the quota.
    all: HashMap<(&'static str, Sharers), Rate>,
    /// When `all` reaches this size, the rates of idle clients are removed.
    cleanup_threshold: usize,
}

impl ClientQuotas {
    pub(crate) fn new(window: Window) -> Self {
        let rates = Rates { all: HashMap::new(), cleanup_threshold: RATES_BEFORE_CLEANUP };
        Self { is_on: AtomicBool::new(false), window, started: Instant::now(), rates: Mutex::new(rates) }
    }

    /// Whether some client has a quota.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Updates [`ClientQuotas::is_on`] after the quotas have changed.
    pub(crate) fn set(&self, image: &MetadataImage) {
        self.is_on.store(image.quotas.keys().any(is_of_clients), Ordering::Relaxed);
    }

    /// Records `amount` against the client's quota. Returns the throttle time in milliseconds.
    pub(crate) fn record(
        &self,
        image: &MetadataImage,
        limited: QuotaKind,
        client: QuotaClient<'_>,
        amount: f64,
    ) -> u64 {
        let found = quota_of(&image.quotas, limited.key(), client.user, client.client_id);
        let Some(Quota { limit, sharers }) = found else { return 0 };

        // Remove the rates of idle clients. The next cleanup happens when the map has doubled in size, which
        // keeps the amortized cost low if most clients are active.
        let now_ms = self.now_ms();
        let mut rates = self.rates.lock();
        if rates.all.len() >= rates.cleanup_threshold {
            rates.all.retain(|_, rate| !rate.is_idle(now_ms));
            rates.cleanup_threshold = (2 * rates.all.len()).max(RATES_BEFORE_CLEANUP);
        }

        let rate = rates.all.entry((limited.key(), sharers)).or_insert_with(|| Rate::new(self.window));
        let throttle_ms = rate.record(now_ms, amount, limit);
        match limited {
            // For the request time quota, limit the throttle time to the length of one quota sample.
            QuotaKind::RequestTime => throttle_ms.min(self.window.sample_ms()),
            QuotaKind::FetchedBytes if throttle_ms > 0 => {
                // A throttled fetch is sent without its records, so do not count them.
                rate.take_back(amount);
                throttle_ms
            }
            QuotaKind::ProducedBytes | QuotaKind::FetchedBytes | QuotaKind::AcquiredBytes => throttle_ms,
        }
    }

    /// The maximum number of bytes that the client's quota allows in one fetch.
    pub(crate) fn max_fetch_bytes(&self, image: &MetadataImage, client: QuotaClient<'_>) -> usize {
        let quota = quota_of(&image.quotas, QuotaKind::FetchedBytes.key(), client.user, client.client_id);
        quota.map_or(usize::MAX, |quota| (quota.limit * self.window.shortest_ms() as f64 / 1000.0) as usize)
    }

    /// The milliseconds since the broker started, plus 1, because 0 means that a connection was never muted.
    fn now_ms(&self) -> u64 {
        1 + u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX - 1)
    }

    /// When the connection's next request may be handled. `None` if it is not muted.
    pub(crate) fn muted_until(&self, muting: &Muting) -> Option<Instant> {
        let until_ms = muting.until_ms.load(Ordering::Relaxed);
        (until_ms > self.now_ms()).then(|| self.started + Duration::from_millis(until_ms))
    }

    /// Mutes a connection for at least `throttle_ms`.
    pub(crate) fn mute(&self, muting: &Muting, throttle_ms: u64) {
        muting.until_ms.fetch_max(self.now_ms() + throttle_ms, Ordering::Relaxed);
    }
}
