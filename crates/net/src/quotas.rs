//! Limits for the number of connections, in total and per address, and for the rate of new ones.
//!
//! The rules follow Kafka's `ConnectionQuotas`. If a listener or the broker has reached `max.connections`,
//! the accept loop keeps the next connection waiting until another one closes. The inter-broker listener is
//! exempt from the broker-wide limits, but not from its own. If it accepts a connection above the broker-wide
//! limit, the least recently used connection on the other listeners is closed. A connection above
//! `max.connections.per.ip` is closed immediately. If an address exceeds its connection creation rate, the
//! new connection is closed after the throttle time.
//!
//! The file descriptors and the memory of the process limit the connections too ([`slots`]).
//!
//! Invariant: every connection is counted until its [`Admission`] is dropped.

mod activity;
mod addresses;
mod slots;

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::Mutex;
use protocol::throttle::rate::{Rate, Window};
use tokio::sync::Notify;
use tokio::time::Instant;

use activity::Activity;
use addresses::{AddressLimits, AddressRates};
use slots::Slots;

use crate::LogPause;
use crate::dns::resolve;

/// How often a waiting connection looks for an idle one, because nothing announces that.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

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
    /// `max.connections`.
    pub connections: usize,
    /// The file descriptors that connections may use, together with those of the quotas that share their slots.
    pub files: usize,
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
            files: usize::MAX,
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
    slots: Arc<Mutex<Slots>>,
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
}

struct Counts {
    rate: Rate,
    count: usize,
}

struct Entry {
    listener: Arc<str>,
    activity: Arc<Activity>,
}

/// One connection's slot in the quotas. It is released on drop.
pub(crate) struct Admission {
    quotas: Arc<ConnectionQuotas>,
    id: u64,
    ip: IpAddr,
    is_data: bool,
    activity: Arc<Activity>,
}

impl ConnectionQuotas {
    /// Creates the quotas, with no connections counted.
    pub fn new(settings: QuotaSettings) -> Arc<Self> {
        Self::with_slots(settings, Arc::default())
    }

    /// Creates quotas that share the file descriptors and the memory with all others that were created this way.
    pub fn of_process(settings: QuotaSettings) -> Arc<Self> {
        static SLOTS: LazyLock<Arc<Mutex<Slots>>> = LazyLock::new(Arc::default);
        Self::with_slots(settings, SLOTS.clone())
    }

    fn with_slots(settings: QuotaSettings, slots: Arc<Mutex<Slots>>) -> Arc<Self> {
        let state = State {
            rate: Rate::new(settings.window),
            addresses: AddressRates::new(settings.window),
            settings,
            limits_generation: 0,
            listeners: HashMap::new(),
            ips: HashMap::new(),
            connections: HashMap::new(),
        };
        Arc::new(Self { state: Mutex::new(state), slots, started: Instant::now() })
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
            let remedy = match self.try_admit(listener, ip) {
                Ok(admitted) => return admitted,
                Err(remedy) => remedy,
            };

            static WARNINGS: LogPause = LogPause::new();
            if WARNINGS.is_over(Instant::now()) {
                let open = self.connections();
                tracing::warn!(
                    "New connections to listener {listener} must wait, because {open} are open. Raise {remedy}"
                );
            }
            let _ = tokio::time::timeout(RETRY_BACKOFF, changed).await;
        }
    }

    /// Admits or rejects a new connection. If it must wait, the error names the limit.
    fn try_admit(
        self: &Arc<Self>,
        listener: &Arc<str>,
        ip: IpAddr,
    ) -> Result<Result<Admission, Rejection>, &'static str> {
        let mut state = self.state.lock();
        if !state.has_room(listener) {
            return Err("max.connections");
        }

        let max = *state.settings.per_ip_overrides.get(&ip).unwrap_or(&state.settings.per_ip);
        let count = state.ips.get(&ip).copied().unwrap_or(0);
        if count >= max {
            return Ok(Err(Rejection::TooMany(max)));
        }

        // Take one of the process's slots.
        let (now, files) = (Instant::now(), state.settings.files);
        let activity = Arc::new(Activity::new(now));
        let mut slots = self.slots.lock();
        let id = slots.enter(ip, &activity, files, now).ok_or_else(|| slots.remedy(files))?;

        // The rate comes last, because a connection that waits must be recorded only once.
        let throttle_ms = state.addresses.record(ip, self.now_ms());
        if throttle_ms > 0 {
            slots.leave(id, None);
            return Ok(Err(Rejection::TooFast(Duration::from_millis(throttle_ms))));
        }
        drop(slots);

        // Register the connection.
        state.ips.insert(ip, count + 1);
        state.counts(listener).count += 1;
        state.connections.insert(id, Entry { listener: listener.clone(), activity: activity.clone() });
        if state.is_exempt(listener) {
            state.close_excess();
        }
        Ok(Ok(Admission { quotas: self.clone(), id, ip, is_data: false, activity }))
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
            && (self.is_exempt(listener) || self.connections.len() < self.settings.connections)
    }

    /// Closes the least recently used connections of non-exempt listeners, as many as exceed `max.connections`.
    fn close_excess(&mut self) {
        let excess = self.connections.len().saturating_sub(self.settings.connections);
        if excess == 0 {
            return;
        }

        let exempt = self.settings.exempt.as_deref();
        let others = self.connections.values().filter(|entry| exempt != Some(&*entry.listener));
        let mut served: Vec<_> =
            others.map(|entry| &entry.activity).filter(|activity| activity.is_served()).collect();

        served.sort_by_cached_key(|activity| activity.last_active());
        served.iter().take(excess).for_each(|activity| activity.close());
    }
}

impl Admission {
    /// The handle through which the quotas close the connection.
    pub(crate) fn activity(&self) -> Arc<Activity> {
        self.activity.clone()
    }

    /// Records when the connection was last used, and whether it now waits for its next request.
    pub(crate) fn touch(&self, last_active: Instant, is_idle: bool) {
        self.activity.set(last_active, is_idle);
    }

    /// Whether the connection may go on with this request. See [`slots`].
    #[inline]
    pub(crate) fn allows(&mut self, frame: &[u8]) -> bool {
        self.is_data || !slots::is_data(frame) || self.become_data(frame)
    }

    #[cold]
    fn become_data(&mut self, frame: &[u8]) -> bool {
        let files = self.quotas.state.lock().settings.files;
        let has_share_left = self.quotas.slots.lock().has_share_left(self.ip, files);
        if has_share_left || slots::is_from_node(frame) {
            self.is_data = self.quotas.slots.lock().make_data(self.id, self.ip);
            return self.is_data;
        }

        static WARNINGS: LogPause = LogPause::new();
        if WARNINGS.is_over(Instant::now()) {
            let remedy = self.quotas.slots.lock().remedy(files);
            tracing::warn!(
                "Refusing further producers and consumers from {}, because connections are running short. If it does not \
                 leak clients, raise {remedy}",
                self.ip
            );
        }
        false
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        let mut state = self.quotas.state.lock();
        if let Some(entry) = state.connections.remove(&self.id) {
            state.counts(&entry.listener).count -= 1;
        }
        self.quotas.slots.lock().leave(self.id, self.is_data.then_some(self.ip));
        match state.ips.get_mut(&self.ip) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(state.ips.remove(&self.ip)),
        }

        drop(state);
        CHANGED.notify_waiters();
    }
}
