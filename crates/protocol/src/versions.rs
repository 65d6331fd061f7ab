//! The versions of each API on each listener: those of Apache Kafka 4.4, and in ZooKeeper mode those of 3.9.
//!
//! Traps:
//! - Listeners also serve the older versions of Kafka 3.9 ([`crate::old_versions`]).
//! - The response to ApiVersions always has header version 0. If the version of the request is unknown, the
//!   response has version 0 and lists only ApiVersions (KIP-35, KIP-511).
//! - The keys 4 to 7 exist only in ZooKeeper mode, up to Kafka 3.9. Older versions than here have no topic
//!   ids. A cluster with `inter.broker.protocol.version` 3.0 or later does not send them.
//! - In ZooKeeper mode, the controller has no listener of its own. Its APIs are on the listeners of its
//!   broker.
//! - Features whose lowest level is 0 are left out of the response below version 4 (KIP-584).

use std::ops::RangeInclusive;

pub use crate::schema::{APIS, Api, ApiKey, Listener};

/// The API with this key.
pub fn api(key: i16) -> Option<&'static Api> {
    APIS.get(usize::try_from(key).ok()?)
}

/// The versions of an API on a listener, without the old ones; `None` if the listener does not have the API.
pub fn range(listener: Listener, key: i16) -> Option<RangeInclusive<i16>> {
    let api = api(key)?;
    match listener {
        Listener::Broker => api.is_on_brokers.then(|| api.versions.clone()),
        Listener::Controller => api.is_on_controllers.then(|| api.versions.clone()),
        Listener::ZooKeeperBroker => {
            let lowest = match key {
                ApiKey::LEADER_AND_ISR => 5,
                ApiKey::STOP_REPLICA => 3,
                ApiKey::UPDATE_METADATA => 7,
                _ => *api.versions.start(),
            };
            Some(lowest..=api.highest_with_zookeeper).filter(|range| !range.is_empty())
        }
    }
}

/// Whether a listener accepts requests of this API and version, which is not an old one.
pub fn is_taken(listener: Listener, key: i16, version: i16) -> bool {
    range(listener, key).is_some_and(|range| range.contains(&version))
}

/// Whether this version of the API is flexible. Unknown versions follow the same rule.
pub fn is_flexible(key: i16, version: i16) -> bool {
    api(key).is_some_and(|api| version >= api.first_flexible)
}

/// The version of the request header: 0 has no client id, 1 has one, and 2 has tagged fields too.
pub(crate) fn request_header_version(key: i16, version: i16) -> i16 {
    if is_flexible(key, version) { 2 } else { i16::from((key, version) != (ApiKey::CONTROLLED_SHUTDOWN, 0)) }
}

/// The version of the response header. Version 0 has only the correlation id; version 1 has tagged fields
/// too.
pub fn response_header_version(key: i16, version: i16) -> i16 {
    i16::from(key != ApiKey::API_VERSIONS && is_flexible(key, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_table_is_indexed_by_api_key() {
        assert!(APIS.iter().zip(0..).all(|(api, key)| api.key == key));
    }
}
