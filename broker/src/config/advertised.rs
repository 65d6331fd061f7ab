//! Validates a dynamic change of `advertised.listeners`, which ZooKeeper mode allows. After a valid change,
//! the node updates the broker's registration.

use metadata::MetadataImage;
use metadata::config::listeners::Endpoint;
use metadata::config::node::NodeConfig;
use metadata::config::{Overrides, StaticConfig};
use metadata::image::ConfigResource;

const KEY: &str = "advertised.listeners";

/// Returns the new advertised listeners, or `None` if `advertised.listeners` does not change. `values` is the
/// broker's new dynamic configuration.
pub(crate) fn changed(
    before: &MetadataImage,
    node_id: i32,
    fixed: &StaticConfig,
    values: &dyn Overrides,
) -> Option<Vec<Endpoint>> {
    if Overrides::get(&before.configs.of(&ConfigResource::broker(node_id)), KEY) == values.get(KEY) {
        return None;
    }
    Some(NodeConfig::overridden(fixed, values.get(KEY).map(|value| (KEY, value))).ok()?.advertised_listeners)
}

/// Fails if another broker advertises one of the addresses.
pub(crate) fn check(image: &MetadataImage, node_id: i32, addresses: &[Endpoint]) -> Result<(), String> {
    for other in image.cluster.brokers.values().filter(|broker| broker.id != node_id) {
        let is_taken = |own: &&Endpoint| {
            other.listeners.iter().any(|their| (&their.host, their.port) == (&own.host, own.port))
        };
        if let Some(Endpoint { host, port, .. }) = addresses.iter().find(is_taken) {
            return Err(format!("{KEY}: {host}:{port} is already registered by broker {}", other.id));
        }
    }
    Ok(())
}

/// Whether the broker's registration has exactly these addresses. An empty host or port 0 matches any value,
/// because the node fills those in.
pub(crate) fn are_registered(image: &MetadataImage, node_id: i32, addresses: &[Endpoint]) -> bool {
    let Some(broker) = image.cluster.broker(node_id) else { return false };
    let is_registered = |address: &Endpoint| {
        broker.listener(&address.name).is_some_and(|known| {
            ["", &known.host].contains(&&*address.host) && [0, known.port].contains(&address.port)
        })
    };
    broker.listeners.len() == addresses.len() && addresses.iter().all(is_registered)
}
