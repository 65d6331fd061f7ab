//! The names of the properties that only minikafka has.

use std::collections::BTreeMap;

/// `off`, or a list of `http://host:port` and `unix:/path`. An empty host means every address, and port 0 a
/// free port.
pub const METRICS_LISTENER: &str = "metrics.listener";

/// The property that enables reloading of certificates.
pub const CERTIFICATE_RELOAD: &str = "certificate.reload.interval.ms";

/// The key for clients that come to a node without an advertised host.
pub const ADVERTISE_REACHED: &str = "advertise.reached.address";

/// The key that keeps setup scripts for Kafka 4.1 working at newer feature levels.
pub const ACCEPT_UPGRADES: &str = "feature.accept.outdated.upgrades";

/// The free space that ordinary topics must leave in each log directory.
pub const RESERVED_SPACE: &str = "log.dir.reserved.space";

/// The memory of the process, for platforms that hide its limit.
pub const MEMORY_LIMIT: &str = "memory.limit.bytes";

/// Whether the response that auto-creates a topic waits for it.
pub const AUTO_CREATE_WAIT: &str = "auto.create.topics.wait.enable";

/// The keys, with their defaults and what they do.
pub const KEYS: [(&str, &str, &str); 7] = [
    (
        ADVERTISE_REACHED,
        "false",
        "Whether a listener without an advertised host advertises the address that the client connected to, \
         instead of the host name. Enabled in the container image.",
    ),
    (
        AUTO_CREATE_WAIT,
        "true",
        "Whether a request that auto-creates a topic gets its response when the topic is ready. If false, the first \
         response has a retriable error, as in Apache Kafka.",
    ),
    (
        CERTIFICATE_RELOAD,
        "0",
        "How often to check the keystore and truststore files, including those read by config providers, \
         and reload them if they have changed. Disabled if 0.",
    ),
    (
        ACCEPT_UPGRADES,
        "false",
        "Whether a request to upgrade to metadata.version 4.1 or share.version 1 succeeds without effect \
         if the level is already higher. Apache Kafka rejects it. Enabled in dev without --data.",
    ),
    (
        RESERVED_SPACE,
        "0",
        "The free space to reserve in each log directory, in bytes or as a percentage of the volume, such as 5%. \
         Below it, only internal topics take records, and producers get a retriable error. Disabled if 0.",
    ),
    (
        MEMORY_LIMIT,
        "",
        "The memory that the process may use, which all brokers of dev share. If unset, it is the container's limit, or else \
         the machine's memory.",
    ),
    (
        METRICS_LISTENER,
        "",
        "Comma-separated addresses that serve /metrics and /health: http://host:port or unix:/path. Disabled if unset.",
    ),
];

/// Sets the keys as a container needs them: health has a socket, whatever else the user has set.
pub fn set_for_container(properties: &mut BTreeMap<String, String>, health: &str) {
    properties.entry(ADVERTISE_REACHED.to_owned()).or_insert_with(|| "true".to_owned());
    let listeners = properties.entry(METRICS_LISTENER.to_owned()).or_default();
    *listeners = match listeners.trim() {
        "" | "off" => health.to_owned(),
        others if others.contains(health) => others.to_owned(),
        others => format!("{others},{health}"),
    };
}
