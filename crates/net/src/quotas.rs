//! Limits for the number of connections, in total and per address, and for the rate of new ones.
//!
//! The rules follow Kafka's `ConnectionQuotas`. If a listener or the broker has reached `max.connections`,
//! the accept loop keeps the next connection waiting until another one closes. The inter-broker listener is
//! exempt from the broker-wide limits, but not from its own. If it accepts a connection above the broker-wide
//! limit, the least recently used connection on the other listeners is closed. A connection above
//! `max.connections.per.ip` is closed immediately. If an address exceeds its connection creation rate, the
//! new connection is closed after the throttle time.
//!
//! The brokers of one process also share a limit, because they share its file descriptors.
//!
//! Invariant: every connection is counted until its [`Admission`] is dropped.

mod addresses;

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use protocol::throttle::rate::{Rate, Window};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use addresses::{AddressLimits, AddressRates};

use crate::LogPause;
use crate::dns::resolve;

/// The connections of this process that count toward [`QuotaSettings::shared_connections`].
static SHARED: AtomicUsize = AtomicUsize::new(0);
/// Notified when any connection ends or any settings change.
static CHANGED: Notify = Notify::const_new();

/// The limits of one listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenerQuota {
    /// `listener.name.<name>.max.connections`.
    pub connections: usize,
    /// `listener.name.<name>.max.connection.creation.rate`, per second.
    pub creation_rate: u32,
}

/// The connection quotas for all listeners of a broker or controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaSettings {
    /// `max.connections`, or less if the process's open file limit is too low.
    pub connections: usize,
    /// The process-wide connection limit, shared by all brokers and controllers that set this field.
    pub shared_connections: Option<usize>,
    /// `max.connection.creation.rate`, per second.
    pub creation_rate: u32,
    /// The sampling window of all connection creation rates. A change applies only to rates that are first
    /// tracked afterwards.
    pub window: Window,
    /// `max.connections.per.ip`.
    pub per_ip: usize,
    /// `max.connections.per.ip.overrides`.
    pub per_ip_overrides: HashMap<IpAddr, usize>,
    /// The limits of each listener, by its name. A listener that is missing here has no limits of its own.
    pub listeners: BTreeMap<String, ListenerQuota>,
    /// The listener that is exempt from the broker's limits: the inter-broker listener, unless it is the only
    /// one.
    pub exempt: Option<String>,
}

impl Default for QuotaSettings {
    fn default() -> Self {
        Self {
            connections: usize::MAX,
            shared_connections: None,
            creation_rate: u32::MAX,
            window: Window::default(),
            per_ip: usize::MAX,
            per_ip_overrides: HashMap::new(),
            listeners: BTreeMap::new(),
            exempt: None,
        }
    }
}

/// Why a connection is not served.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("address already has the configured maximum of {0} connections")]
    TooMany(usize),
    /// The address opens connections too fast. The connection is closed after this time.
    #[error("address has exceeded its quota for new connections")]
    TooFast(Duration),
}

/// Enforces the connection quotas on the listeners of one broker or controller.
pub struct ConnectionQuotas {
    state: Mutex<State>,
    started: Instant,
}

struct State {
    settings: QuotaSettings,
    rate: Rate,
    addresses: AddressRates,
    /// Incremented by each call of [`ConnectionQuotas::limit_addresses`].
    limits_generation: u64,
    listeners: HashMap<Arc<str>, Counts>,
    ips: HashMap<IpAddr, usize>,
    connections: HashMap<u64, Entry>,
    next_id: u64,
}

struct Counts {
    rate: Rate,
    count: usize,
}

struct Entry {
    listener: Arc<str>,
    last_active_ms: Arc<AtomicU64>,
    task: Option<AbortHandle>,
}

/// One connection's slot in the quotas. It is released on drop.
pub(crate) struct Admission {
    quotas: Arc<ConnectionQuotas>,
    id: u64,
    ip: IpAddr,
    is_shared: bool,
    last_active_ms: Arc<AtomicU64>,
}

impl ConnectionQuotas {
    /// Creates the quotas, with no connections counted.
    pub fn new(settings: QuotaSettings) -> Arc<Self> {
        let state = State {
            rate: Rate::new(settings.window),
            addresses: AddressRates::new(settings.window),
            settings,
            limits_generation: 0,
            listeners: HashMap::new(),
            ips: HashMap::new(),
            connections: HashMap::new(),
            next_id: 0,
        };
        Arc::new(Self { state: Mutex::new(state), started: Instant::now() })
    }

    /// Changes the limits. If there are too many connections for the new `max.connections`, those with the
    /// longest idle time are closed.
    pub fn set(&self, settings: QuotaSettings) {
        let mut state = self.state.lock();
        state.settings = settings;
        state.close_excess();
        drop(state);
        CHANGED.notify_waiters();
    }

    /// Sets `connection_creation_rate`, in connections per second, for each host. The entry with `None` is
    /// the default. Host names are resolved in the background.
    pub fn limit_addresses(self: &Arc<Self>, limits: Vec<(Option<String>, u32)>) {
        let mut state = self.state.lock();
        state.limits_generation += 1;
        let (generation, this) = (state.limits_generation, self.clone());
        if limits.is_empty() {
            state.addresses.limits = AddressLimits::default();
            return;
        }
        drop(state);

        tokio::spawn(async move {
            let mut found = AddressLimits::default();
            for (host, limit) in limits {
                match host.as_deref().map(|host| resolve(host, 0)) {
                    None => found.of_others = Some(limit),
                    Some(addresses) => {
                        let addresses = addresses.await.unwrap_or_default();
                        found.of.extend(addresses.iter().map(|address| (address.ip().to_canonical(), limit)));
                    }
                }
            }

            let mut state = this.state.lock();
            // Discard the result if the limits changed during the DNS lookups.
            if state.limits_generation == generation {
                state.addresses.limits = found;
            }
        });
    }

    /// Returns the current number of connections.
    pub fn connections(&self) -> usize {
        self.state.lock().connections.len()
    }

    /// Waits for the creation rate throttle and for a free slot on the listener. Then counts the new
    /// connection, or rejects it if its address is over a quota.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        listener: &Arc<str>,
        ip: IpAddr,
    ) -> Result<Admission, Rejection> {
        let ip = ip.to_canonical();
        let throttle_ms = self.state.lock().record(listener, self.now_ms());
        let until = Instant::now() + Duration::from_millis(throttle_ms);
        if throttle_ms > 0 {
            tokio::time::sleep_until(until).await;
        }

        loop {
            // Register before checking, so that a slot released in between is not missed.
            let mut changed = std::pin::pin!(CHANGED.notified());
            changed.as_mut().enable();
            if let Some(admitted) = self.try_admit(listener, ip) {
                return admitted;
            }

            static WARNINGS: LogPause = LogPause::new();
            if WARNINGS.is_over(Instant::now()) {
                tracing::warn!(
                    "New connections to listener {listener} must wait, because {} are open. Raise max.connections, or the \
                     node's limits for memory and open files",
                    self.connections()
                );
            }
            changed.await;
        }
    }

    /// Admits or rejects a new connection. Returns `None` if it must wait for a free slot.
    fn try_admit(self: &Arc<Self>, listener: &Arc<str>, ip: IpAddr) -> Option<Result<Admission, Rejection>> {
        let mut state = self.state.lock();
        if !state.has_room(listener) {
            return None;
        }

        // Apply the per-address limits.
        let throttle_ms = state.addresses.record(ip, self.now_ms());
        if throttle_ms > 0 {
            return Some(Err(Rejection::TooFast(Duration::from_millis(throttle_ms))));
        }
        let max = *state.settings.per_ip_overrides.get(&ip).unwrap_or(&state.settings.per_ip);
        let count = state.ips.get(&ip).copied().unwrap_or(0);
        if count >= max {
            return Some(Err(Rejection::TooMany(max)));
        }

        // Register the connection.
        state.ips.insert(ip, count + 1);
        state.counts(listener).count += 1;
        let id = state.next_id;
        state.next_id += 1;
        let last_active_ms = Arc::new(AtomicU64::new(self.now_ms()));
        let entry = Entry { listener: listener.clone(), last_active_ms: last_active_ms.clone(), task: None };
        state.connections.insert(id, entry);

        let is_shared = state.settings.shared_connections.is_some();
        SHARED.fetch_add(is_shared.into(), Ordering::SeqCst);
        if state.is_exempt(listener) {
            state.close_excess();
        }
        Some(Ok(Admission { quotas: self.clone(), id, ip, is_shared, last_active_ms }))
    }

    /// Returns the milliseconds since these quotas were created.
    fn now_ms(&self) -> u64 {
        Instant::now().duration_since(self.started).as_millis() as u64
    }
}

impl State {
    fn counts(&mut self, listener: &Arc<str>) -> &mut Counts {
        let window = self.settings.window;
        self.listeners.entry(listener.clone()).or_insert_with(|| Counts { rate: Rate::new(window), count: 0 })
    }

    fn is_exempt(&self, listener: &str) -> bool {
        self.settings.exempt.as_deref() == Some(listener)
    }

    /// Records a new connection in the creation rates. Returns its throttle time in milliseconds.
    fn record(&mut self, listener: &Arc<str>, now_ms: u64) -> u64 {
        let own = self.settings.listeners.get(&**listener).map_or(u32::MAX, |quota| quota.creation_rate);
        let mut throttle_ms = self.counts(listener).rate.record(now_ms, 1.0, own.max(1).into());
        if !self.is_exempt(listener) {
            let limit = self.settings.creation_rate.max(1);
            throttle_ms = throttle_ms.max(self.rate.record(now_ms, 1.0, limit.into()));
        }
        throttle_ms.min(self.settings.window.sample_ms())
    }

    fn has_room(&mut self, listener: &Arc<str>) -> bool {
        let own = self.settings.listeners.get(&**listener).map_or(usize::MAX, |quota| quota.connections);
        self.counts(listener).count < own
            && (self.is_exempt(listener) || self.connections.len() < self.limit())
    }

    /// Returns the connection limit of this broker or controller. This is the smaller of its own limit, and
    /// the process-wide limit minus the connections of the other brokers and controllers.
    fn limit(&self) -> usize {
        let others = SHARED.load(Ordering::SeqCst).saturating_sub(self.connections.len());
        let left = self.settings.shared_connections.map_or(usize::MAX, |all| all.saturating_sub(others));
        left.min(self.settings.connections)
    }

    fn excess(&self) -> usize {
        self.connections.len().saturating_sub(self.limit())
    }

    /// Closes the least recently used connections of non-exempt listeners, as many as exceed the limit.
    fn close_excess(&mut self) {
        let excess = self.excess();
        if excess == 0 {
            return;
        }

        let exempt = self.settings.exempt.as_deref();
        let mut idle: Vec<_> = self
            .connections
            .values()
            .filter(|entry| exempt != Some(&*entry.listener))
            .filter_map(|entry| {
                // Skip connections whose task has not started yet, or has already finished.
                let task = entry.task.as_ref().filter(|task| !task.is_finished())?;
                Some((entry.last_active_ms.load(Ordering::Relaxed), task))
            })
            .collect();

        idle.sort_by_key(|(last_active_ms, _)| *last_active_ms);
        idle.iter().take(excess).for_each(|(_, task)| task.abort());
    }
}

impl Admission {
    /// Stores the abort handle of the task that serves connection `id`. [`State::close_excess`] closes the
    /// connection by aborting that task.
    pub(crate) fn served_by(quotas: &ConnectionQuotas, id: u64, task: AbortHandle) {
        if let Some(entry) = quotas.state.lock().connections.get_mut(&id) {
            entry.task = Some(task);
        }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Records that the connection was used just now.
    pub(crate) fn touch(&self, now: Instant) {
        let ms = now.duration_since(self.quotas.started).as_millis() as u64;
        self.last_active_ms.store(ms, Ordering::Relaxed);
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        let mut state = self.quotas.state.lock();
        if let Some(entry) = state.connections.remove(&self.id) {
            state.counts(&entry.listener).count -= 1;
        }
        SHARED.fetch_sub(self.is_shared.into(), Ordering::SeqCst);
        match state.ips.get_mut(&self.ip) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(state.ips.remove(&self.ip)),
        }

        drop(state);
        CHANGED.notify_waiters();
    }
}
