//! Client quotas: bytes that clients produce and fetch, and the time that their requests take (KIP-13, KIP-124).
//!
//! The response is sent at once. Then the connection is muted until the client's rate is down again (KIP-219). The rules
//! are in [`metadata::quotas`]. Without any quota, a request only reads one flag.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use metadata::MetadataImage;
use metadata::quotas::{Quota, Sharers, is_of_clients, quota_of};
use parking_lot::Mutex;
use protocol::throttle::rate::{Rate, Window};
use tokio::time::Instant;

/// Above this number of rates, idle ones are removed. Clients choose their ids, so there may be many.
const RATES_BEFORE_CLEANUP: usize = 10_000;

/// What is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limited {
    ProducedBytes,
    FetchedBytes,
    /// Bytes of a ShareFetch. They count as fetched bytes, but are sent in any case: the member has acquired them.
    AcquiredBytes,
    RequestTime,
}

impl Limited {
    const fn key(self) -> &'static str {
        match self {
            Self::ProducedBytes => "producer_byte_rate",
            Self::FetchedBytes | Self::AcquiredBytes => "consumer_byte_rate",
            Self::RequestTime => "request_percentage",
        }
    }
}

/// The client that a quota is for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Consumer<'a> {
    pub(crate) user: &'a str,
    pub(crate) client_id: &'a str,
}

/// Until when a throttled connection is muted.
#[derive(Debug, Default)]
pub(crate) struct Muting {
    /// In ms since the start of the broker; 0 if the connection is not muted.
    until_ms: AtomicU64,
    /// Whether another broker fetches on this connection. No quota counts its fetches.
    is_follower: AtomicBool,
}

impl Muting {
    /// Another broker fetches on this connection.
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
    /// By the key of the quota, and those who share it.
    all: HashMap<(&'static str, Sharers), Rate>,
    /// The number of rates at which idle ones are removed next.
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

    /// The quotas have changed.
    pub(crate) fn set(&self, image: &MetadataImage) {
        self.is_on.store(image.quotas.keys().any(is_of_clients), Ordering::Relaxed);
    }

    /// Counts an amount. Returns the throttle time in ms.
    pub(crate) fn record(
        &self,
        image: &MetadataImage,
        limited: Limited,
        client: Consumer<'_>,
        amount: f64,
    ) -> u64 {
        let found = quota_of(&image.quotas, limited.key(), client.user, client.client_id);
        let Some(Quota { limit, sharers }) = found else { return 0 };
        let now_ms = self.now_ms();
        let mut rates = self.rates.lock();
        if rates.all.len() >= rates.cleanup_threshold {
            rates.all.retain(|_, rate| !rate.is_idle(now_ms));
            rates.cleanup_threshold = (2 * rates.all.len()).max(RATES_BEFORE_CLEANUP);
        }
        let rate = rates.all.entry((limited.key(), sharers)).or_insert_with(|| Rate::new(self.window));
        let throttle_ms = rate.record(now_ms, amount, limit);
        match limited {
            // The client has used the time already. So no wait is longer than a sample.
            Limited::RequestTime => throttle_ms.min(self.window.sample_ms()),
            Limited::FetchedBytes if throttle_ms > 0 => {
                // These bytes are not sent.
                rate.take_back(amount);
                throttle_ms
            }
            Limited::ProducedBytes | Limited::FetchedBytes | Limited::AcquiredBytes => throttle_ms,
        }
    }

    /// The most bytes that a client may fetch at once.
    pub(crate) fn most_fetched(&self, image: &MetadataImage, client: Consumer<'_>) -> usize {
        let quota = quota_of(&image.quotas, Limited::FetchedBytes.key(), client.user, client.client_id);
        quota.map_or(usize::MAX, |quota| (quota.limit * self.window.shortest_ms() as f64 / 1000.0) as usize)
    }

    /// Milliseconds since the start. Never 0.
    fn now_ms(&self) -> u64 {
        1 + u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX - 1)
    }

    /// When the next request of a connection may be served. `None`: now.
    pub(crate) fn muted_until(&self, muting: &Muting) -> Option<Instant> {
        let until_ms = muting.until_ms.load(Ordering::Relaxed);
        (until_ms > self.now_ms()).then(|| self.started + Duration::from_millis(until_ms))
    }

    /// Makes the next request of a connection wait.
    pub(crate) fn mute(&self, muting: &Muting, throttle_ms: u64) {
        muting.until_ms.fetch_max(self.now_ms() + throttle_ms, Ordering::Relaxed);
    }
}
