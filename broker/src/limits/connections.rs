//! Derives the limits for connections and request memory from the configuration.

use std::collections::HashMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use metadata::config::connections::parse_per_ip_overrides;
use metadata::config::{BrokerConfig as BrokerSettings, Layers};
use net::{Bounds, ConnectionLimits, ConnectionQuotas, ListenerQuota, MemoryBudget, QuotaSettings};
use protocol::throttle::rate::Window;

use super::memory::MemoryShares;

/// The limits of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// The memory of the node. `limits::memory` divides it among requests, group members and other uses.
    pub memory_bytes: usize,
    /// The file descriptors for the connections of all nodes in the process.
    pub files: usize,
}

impl Default for Capacity {
    fn default() -> Self {
        Self { memory_bytes: 1 << 30, files: usize::MAX }
    }
}

/// The memory that the requests of all listeners share: `queued.max.request.bytes`.
pub fn memory_budget(layers: &Layers<'_>, capacity: Capacity) -> Arc<MemoryBudget> {
    MemoryBudget::new(MemoryShares::new(capacity.memory_bytes, layers).request_bytes)
}

/// The connection and memory limits for the named `listeners`. If one of them is the inter-broker listener,
/// `exempt` is its name, because the broker-wide connection limits do not apply to it.
pub fn bounds(
    layers: &Layers<'_>,
    listeners: &[String],
    exempt: Option<&str>,
    capacity: Capacity,
    memory: Arc<MemoryBudget>,
) -> Arc<Bounds> {
    let settings = BrokerSettings::of(layers);
    let limits = ConnectionLimits {
        request_bytes: usize::try_from(settings.socket_request_max_bytes).unwrap_or(0),
        idle: u64::try_from(settings.connections_max_idle_ms).map_or(Duration::MAX, Duration::from_millis),
        ..ConnectionLimits::default()
    };
    let quotas = ConnectionQuotas::of_process(connection_quotas(layers, listeners, exempt, capacity));
    Arc::new(Bounds { limits, quotas, memory })
}

/// The limits that can change at run time. This function may look up host names.
pub(crate) fn connection_quotas(
    layers: &Layers<'_>,
    listeners: &[String],
    exempt: Option<&str>,
    capacity: Capacity,
) -> QuotaSettings {
    layers.ignored().iter().for_each(|why| tracing::warn!("Ignoring a configuration value: {why}"));
    let settings = BrokerSettings::of(layers);
    let count = |n: i64| usize::try_from(n).unwrap_or(0);
    let rate = |n: i64| u32::try_from(n).unwrap_or(0);

    let own = |listener: &String| {
        let integer = |key| layers.listener_integer(listener, key);
        ListenerQuota {
            connections: count(integer("max.connections")),
            creation_rate: rate(integer("max.connection.creation.rate")),
        }
    };

    QuotaSettings {
        connections: count(settings.max_connections.into()),
        files: capacity.files,
        creation_rate: rate(settings.max_connection_creation_rate.into()),
        window: Window::new(settings.quota_window_num, settings.quota_window_size_seconds),
        per_ip: count(settings.max_connections_per_ip.into()),
        per_ip_overrides: per_ip_overrides(&settings.max_connections_per_ip_overrides),
        listeners: listeners.iter().map(|listener| (listener.clone(), own(listener))).collect(),
        // The exempt listener makes room for its connections by closing those of other listeners. So if the
        // inter-broker listener is the only one, the broker-wide limits apply to it too.
        exempt: exempt.filter(|_| listeners.len() > 1).map(str::to_owned),
    }
}

/// Parses `max.connections.per.ip.overrides`. A host that cannot be resolved is skipped with a warning.
fn per_ip_overrides(text: &str) -> HashMap<IpAddr, usize> {
    let mut overrides = HashMap::new();
    // The value was validated with the configuration, so parsing does not fail.
    for (host, count) in parse_per_ip_overrides(text).unwrap_or_default() {
        let count = usize::try_from(count).unwrap_or(0);
        let found: Vec<IpAddr> = match host.parse() {
            Ok(ip) => vec![ip],
            Err(_) => (host.as_str(), 0)
                .to_socket_addrs()
                .map(|all| all.map(|a| a.ip()).collect())
                .unwrap_or_default(),
        };
        if found.is_empty() {
            tracing::warn!("max.connections.per.ip.overrides: {host} cannot be resolved");
        }
        overrides.extend(found.into_iter().map(|ip| (ip.to_canonical(), count)));
    }
    overrides
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_connection_limits_default_to_the_broker_wide_limits() {
        let properties = [
            ("max.connections", "100"),
            ("listener.name.external.max.connections", "20"),
            ("listener.name.external.max.connection.creation.rate", "5"),
            ("max.connections.per.ip", "3"),
            ("max.connections.per.ip.overrides", "127.0.0.1:7,::1:8"),
        ];
        let properties = properties.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let fixed = metadata::config::StaticConfig::new(properties).unwrap();
        let names = ["INTERNAL".to_owned(), "EXTERNAL".to_owned()];
        let capacity = Capacity { files: 50, ..Capacity::default() };
        let quotas = connection_quotas(&Layers::of(&fixed), &names, Some("INTERNAL"), capacity);
        assert_eq!((quotas.connections, quotas.files), (100, 50));
        assert_eq!((quotas.creation_rate, quotas.per_ip), (i32::MAX as u32, 3));
        let own = |name: &str| quotas.listeners[name];
        assert_eq!(own("EXTERNAL"), ListenerQuota { connections: 20, creation_rate: 5 });
        assert_eq!(own("INTERNAL"), ListenerQuota { connections: 100, creation_rate: i32::MAX as u32 });
        assert_eq!(quotas.exempt.as_deref(), Some("INTERNAL"));
        let of = |ip: &str| quotas.per_ip_overrides[&ip.parse::<IpAddr>().unwrap()];
        assert_eq!((of("127.0.0.1"), of("::1")), (7, 8));
        // Invalid values that were stored without a check.
        let cluster = std::collections::BTreeMap::from([
            ("max.connections", "0"),
            ("listener.name.external.max.connection.creation.rate", "0"),
        ]);
        let stored = Layers { cluster: &cluster, ..Layers::of(&fixed) };
        assert_eq!(connection_quotas(&stored, &names, Some("INTERNAL"), capacity), quotas);
        let alone = connection_quotas(&Layers::of(&fixed), &names[..1], Some("INTERNAL"), capacity);
        assert_eq!(alone.exempt, None);
    }
}
