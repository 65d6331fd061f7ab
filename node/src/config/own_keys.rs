//! The properties that only minikafka has. They are removed from the properties before Kafka's are parsed.

use std::collections::BTreeMap;

use broker::config::ReservedSpace;
use settings::own_keys::{
    ACCEPT_UPGRADES, ADVERTISE_REACHED, AUTO_CREATE_WAIT, MEMORY_LIMIT, METRICS_LISTENER, RESERVED_SPACE,
};

use super::certificate_watcher::CertificateWatcher;
use crate::observe::{self, MetricsListener, ObserveError};
use crate::process::limits::MIN_MEMORY_BYTES;

/// The values of minikafka's own properties.
#[derive(Default)]
pub(crate) struct OwnProperties {
    /// The addresses for metrics and health.
    pub(crate) metrics: Vec<MetricsListener>,
    /// Whether a listener without an advertised host advertises the address that the client connected to.
    pub(crate) advertises_reached: bool,
    /// The value of [`ACCEPT_UPGRADES`], if it is set.
    pub(crate) accepts_4_1_upgrades: Option<bool>,
    /// The value of [`RESERVED_SPACE`].
    pub(crate) reserved_space: ReservedSpace,
    /// The value of [`MEMORY_LIMIT`], if it is set.
    pub(crate) memory_limit: Option<usize>,
    /// The value of [`AUTO_CREATE_WAIT`], if it is set.
    pub(crate) waits_for_auto_created_topics: Option<bool>,
    /// Present if certificates are reloaded when their files change.
    pub(crate) certificate_watcher: Option<CertificateWatcher>,
}

impl OwnProperties {
    /// Removes the remaining minikafka-specific properties from `properties`, and combines them with the
    /// values that the caller has already parsed. `metrics` is the value of `--metrics`, which overrides
    /// [`METRICS_LISTENER`].
    ///
    /// # Errors
    ///
    /// An address is not valid.
    pub(crate) fn take(
        properties: &mut BTreeMap<String, String>,
        metrics: Option<&str>,
        certificate_watcher: Option<CertificateWatcher>,
        reserved_space: ReservedSpace,
        memory_limit: Option<usize>,
        waits_for_auto_created_topics: Option<bool>,
    ) -> Result<Self, ObserveError> {
        let listeners = properties.remove(METRICS_LISTENER);
        let mut flag =
            |key: &str| properties.remove(key).map(|value| value.trim().eq_ignore_ascii_case("true"));
        Ok(Self {
            metrics: observe::parse_listeners(metrics.or(listeners.as_deref()).unwrap_or_default())?,
            advertises_reached: flag(ADVERTISE_REACHED).unwrap_or(false),
            accepts_4_1_upgrades: flag(ACCEPT_UPGRADES),
            reserved_space,
            memory_limit,
            waits_for_auto_created_topics,
            certificate_watcher,
        })
    }
}

/// Removes [`RESERVED_SPACE`] from the properties, and parses it.
pub(crate) fn take_reserved_space(
    properties: &mut BTreeMap<String, String>,
) -> Result<ReservedSpace, String> {
    let value = properties.remove(RESERVED_SPACE).unwrap_or_default();
    value
        .parse()
        .map_err(|reason| format!("Invalid value {value} for configuration {RESERVED_SPACE}: {reason}"))
}

/// Removes [`MEMORY_LIMIT`] from the properties, and parses it.
pub(crate) fn take_memory_limit(properties: &mut BTreeMap<String, String>) -> Result<Option<usize>, String> {
    let value = properties.remove(MEMORY_LIMIT).unwrap_or_default();
    match value.trim().parse() {
        Ok(bytes @ MIN_MEMORY_BYTES..) => Ok(Some(bytes)),
        _ if value.trim().is_empty() => Ok(None),
        _ => Err(format!(
            "Invalid value {value} for configuration {MEMORY_LIMIT}: expected a number of bytes of at least {MIN_MEMORY_BYTES}"
        )),
    }
}

/// Removes [`AUTO_CREATE_WAIT`] from the properties, and parses it.
pub(crate) fn take_auto_create_wait(
    properties: &mut BTreeMap<String, String>,
) -> Result<Option<bool>, String> {
    let parse = |value: String| {
        value.trim().to_ascii_lowercase().parse().map_err(|_| {
            format!("Invalid value {value} for configuration {AUTO_CREATE_WAIT}: expected true or false")
        })
    };
    properties.remove(AUTO_CREATE_WAIT).map(parse).transpose()
}
