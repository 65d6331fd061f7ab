//! Limits for the number of connections, in total and per address, and for the rate of new ones.
//!
//! The rules follow Kafka's `ConnectionQuotas`. If a listener or the broker has reached `max.connections`,
//! the accept loop keeps the next connection waiting until another one closes. The inter-broker listener is
//! exempt from the broker-wide limits, but not from its own. If it accepts a connection above the broker-wide
//! limit, the least recently used connection on the other listeners is closed. A connection above
//! `max.connections.per.ip` is closed immediately. If an address exceeds its connection creation rate, the
//! new connection is closed after the throttle time.
//!
//! If the process is short of file descriptors or memory, a new connection replaces the longest idle one
//! ([`shortage`]).
//!
//! Invariant: every connection is counted until its [`Admission`] is dropped.

mod addresses;
mod shortage;

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use protocol::throttle::rate::{Rate, Window};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use addresses::{AddressLimits, AddressRates};
use shortage::{Activity, RETRY_BACKOFF, Shortage};

use crate::dns::resolve;
use crate::{LogPause, ProcessMemory};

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
    /// `max.connections`.
    pub connections: usize,
    /// The file descriptors that connections may use.
    pub files: usize,
    /// The memory of the process.
    pub memory: ProcessMemory,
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
            files: usize::MAX,
            memory: ProcessMemory::default(),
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
    activity: Arc<Activity>,
    task: Option<AbortHandle>,
}

/// One connection's slot in the quotas. It is released on drop.
pub(crate) struct Admission {
    quotas: Arc<ConnectionQuotas>,
    id: u64,
    ip: IpAddr,
    is_shared: bool,
    activity: Arc<Activity>,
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
        let quotas = Arc::new(Self { state: Mutex::new(state), started: Instant::now() });
        shortage::register(&quotas);
        quotas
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

        let mut is_memory_freed = false;
        loop {
            // Register before checking, so that a slot released in between is not missed.
            let mut changed = std::pin::pin!(CHANGED.notified());
            changed.as_mut().enable();
            let shortage = match self.try_admit(listener, ip, is_memory_freed) {
                Ok(admitted) => return admitted,
                Err(shortage) => shortage,
            };

            // A closed connection frees its memory for the new one, although the process does not get any
            // smaller.
            let has_closed = shortage.is_some_and(|shortage| self.close_longest_idle(shortage));
            if has_closed && shortage == Some(Shortage::Memory) {
                is_memory_freed = true;
                continue;
            }

            static WARNINGS: LogPause = LogPause::new();
            if !has_closed && WARNINGS.is_over(Instant::now()) {
                let (open, remedy) =
                    (self.connections(), shortage.map_or("max.connections", Shortage::remedy));
                tracing::warn!(
                    "New connections to listener {listener} must wait, because {open} are open. Raise {remedy}"
                );
            }
            match shortage {
                // Nothing announces that a connection has become idle.
                Some(_) => drop(tokio::time::timeout(RETRY_BACKOFF, changed).await),
                None => changed.await,
            }
        }
    }

    /// Admits or rejects a new connection. If it must wait, the error is what the process lacks, or `None` at
    /// `max.connections`.
    fn try_admit(
        self: &Arc<Self>,
        listener: &Arc<str>,
        ip: IpAddr,
        is_memory_freed: bool,
    ) -> Result<Result<Admission, Rejection>, Option<Shortage>> {
        let mut state = self.state.lock();
        if !state.has_room(listener) {
            return Err(None);
        }
        let shortage =
            state.shortage().filter(|shortage| !(is_memory_freed && *shortage == Shortage::Memory));
        if shortage.is_some() && !state.is_exempt(listener) {
            return Err(shortage);
        }

        // Apply the per-address limits.
        let throttle_ms = state.addresses.record(ip, self.now_ms());
        if throttle_ms > 0 {
            return Ok(Err(Rejection::TooFast(Duration::from_millis(throttle_ms))));
        }
        let max = *state.settings.per_ip_overrides.get(&ip).unwrap_or(&state.settings.per_ip);
        let count = state.ips.get(&ip).copied().unwrap_or(0);
        if count >= max {
            return Ok(Err(Rejection::TooMany(max)));
        }

        // Register the connection.
        state.ips.insert(ip, count + 1);
        state.counts(listener).count += 1;
        let id = state.next_id;
        state.next_id += 1;
        let activity = Arc::new(Activity::new(self.now_ms()));
        let entry = Entry { listener: listener.clone(), activity: activity.clone(), task: None };
        state.connections.insert(id, entry);

        let is_shared = state.settings.shared_connections.is_some();
        SHARED.fetch_add(is_shared.into(), Ordering::SeqCst);
        if state.is_exempt(listener) {
            state.close_excess();
        }
        Ok(Ok(Admission { quotas: self.clone(), id, ip, is_shared, activity }))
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

    /// Returns how many connections exceed `max.connections` or the file descriptors.
    fn excess(&self) -> usize {
        let limit = self.settings.connections.min(self.settings.files).min(self.shared_files());
        self.connections.len().saturating_sub(limit)
    }

    /// Returns the process-wide limit minus the connections of the other brokers and controllers.
    fn shared_files(&self) -> usize {
        let others = SHARED.load(Ordering::SeqCst).saturating_sub(self.connections.len());
        self.settings.shared_connections.map_or(usize::MAX, |all| all.saturating_sub(others))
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
                Some((entry.activity.last_active_ms(), task))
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

    /// Records when the connection was last used, and whether it now waits for its next request.
    pub(crate) fn touch(&self, last_active: Instant, is_idle: bool) {
        self.activity.set(last_active.duration_since(self.quotas.started).as_millis() as u64, is_idle);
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
