//! Where a server listens if its user has named no host to listen on.
//!
//! Every server of the binary then listens on loopback, because most have no authentication by default. There
//! are two exceptions. In our images, a published port needs all interfaces. And a user who advertises a host
//! other than loopback has asked for other machines.

use std::net::IpAddr;

use text::properties::Pairs;

/// The host that means all interfaces.
const ALL: &str = "";
const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
const CHOICE: &str = "Set listeners=PLAINTEXT://:9092 to let other machines connect, or \
                      listeners=PLAINTEXT://localhost:9092 to keep them out";

/// The host of a server that advertises nothing.
pub(crate) fn default_host() -> &'static str {
    if container::health::is_here() { ALL } else { net::LOOPBACK }
}

/// The host of a broker with these properties.
pub(crate) fn default_host_of_broker(properties: &Pairs) -> &'static str {
    if names_another_machine(properties, ADVERTISED) { ALL } else { default_host() }
}

/// Adds `listeners` to the properties of a node, unless they have it. Returns whether the node is on loopback
/// although its user has named no address at all.
///
/// # Errors
///
/// The broker belongs to a cluster on other machines, and its user has not said who may connect. On loopback,
/// it would join that cluster without being reachable.
pub(crate) fn default_for_broker(properties: &mut Pairs) -> Result<bool, String> {
    if properties.contains_key(LISTENERS) || default_host_of_broker(properties) == ALL {
        return Ok(false);
    }

    let is_unaddressed = !has(properties, ADVERTISED);
    let mut peers =
        ["zookeeper.connect", "controller.quorum.voters", "controller.quorum.bootstrap.servers"].into_iter();
    if is_unaddressed && let Some(key) = peers.find(|key| names_another_machine(properties, key)) {
        return Err(format!("listeners is not set, but {key} names a host other than localhost. {CHOICE}"));
    }

    add(properties, LISTENERS, |host| format!("PLAINTEXT://{host}:9092"));
    Ok(is_unaddressed)
}

/// Checks the hosts of the other brokers, for a broker whose user has named no address. ZooKeeper on localhost
/// can be one server of an ensemble.
///
/// # Errors
///
/// The cluster has a broker that may be on another machine.
pub(crate) fn check_other_brokers(hosts: &[String]) -> Result<(), String> {
    match hosts.iter().find(|host| !is_loopback(host)) {
        Some(host) => Err(format!("listeners is not set, but another broker is at {host}. {CHOICE}")),
        None => Ok(()),
    }
}

/// Adds `listeners` to the properties of a Schema Registry, unless they have it.
pub(crate) fn default_for_registry(properties: &mut Pairs) {
    let port: u16 = properties.get("port").and_then(|port| port.parse().ok()).unwrap_or(8081);
    if !has(properties, LISTENERS) {
        add(properties, LISTENERS, |host| format!("http://{host}:{port}"));
    }
}

/// Adds `clientPortAddress` to the properties of a ZooKeeper server, unless they have an address for clients.
pub(crate) fn default_for_zookeeper(properties: &mut Pairs) {
    const KEY: &str = "clientPortAddress";
    let is_in_server_line = properties.iter().any(|(key, value)| {
        key.starts_with("server.") && value.split_once(';').is_some_and(|(_, own)| own.contains(':'))
    });
    if !has(properties, KEY) && !is_in_server_line {
        add(properties, KEY, str::to_owned);
    }
}

fn has(properties: &Pairs, key: &str) -> bool {
    properties.get(key).is_some_and(|value| !value.trim_matches([',', ' ']).is_empty())
}

/// Sets `key` to the default host, and says how to change that. All interfaces are each server's own default.
fn add(properties: &mut Pairs, key: &str, value_for: impl Fn(&str) -> String) {
    let host = default_host();
    if host != ALL {
        tracing::info!(
            target: "minikafka",
            "Only this machine can connect. For other machines and containers, set {key}={}",
            value_for("ADDRESS")
        );
        properties.insert(key.to_owned(), value_for(host));
    }
}

/// Whether a property, which is a list of addresses, has a host that is not loopback. An empty host stands for
/// this machine's name in the network.
fn names_another_machine(properties: &Pairs, key: &str) -> bool {
    // The startup resolves the placeholders again, and then reports a failure.
    let mut resolved = properties.clone();
    if properties.get(key).is_some_and(|list| list.contains("${")) {
        let _ = settings::providers::resolve(&mut resolved);
    }

    let addresses = resolved.get(key).into_iter().flat_map(|list| list.split(','));
    addresses.map(str::trim).filter(|address| !address.is_empty()).map(host_of).any(|host| !is_loopback(host))
}

/// The host in `[NAME://|ID@]HOST[:PORT][/PATH]`.
fn host_of(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    let address = address.split_once('/').map_or(address, |(address, _)| address);
    let address = address.split_once('@').map_or(address, |(_, rest)| rest);
    match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, _)) => host,
        None => address.rsplit_once(':').map_or(address, |(host, _)| host),
    }
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case(net::LOOPBACK)
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listeners(lines: &str) -> Result<Option<String>, String> {
        let mut properties = text::properties::read(lines.as_bytes()).unwrap();
        default_for_broker(&mut properties).map(|_| properties.remove(LISTENERS))
    }

    #[test]
    fn broker_listens_on_loopback_unless_it_advertises_another_host() {
        let loopback = Ok(Some("PLAINTEXT://localhost:9092".to_owned()));
        assert_eq!(listeners("zookeeper.connect=127.0.0.1:2181,[::1]/a/b"), loopback);
        assert_eq!(listeners("controller.quorum.voters=1@LocalHost:9093"), loopback);
        assert_eq!(
            listeners("zookeeper.connect=z\nadvertised.listeners=A://localhost:1, B://[::1]:2,"),
            loopback
        );

        assert_eq!(listeners("process.roles=controller"), loopback);

        assert_eq!(listeners("advertised.listeners=A://localhost:1,B://kafka:2"), Ok(None));
        assert_eq!(listeners("advertised.listeners=A://:1"), Ok(None));
        assert_eq!(listeners("listeners=A://:1"), Ok(Some("A://:1".to_owned())));
    }

    #[test]
    fn broker_of_a_cluster_on_other_machines_must_name_its_listeners() {
        for line in ["zookeeper.connect=z:2181/kafka", "controller.quorum.bootstrap.servers=10.0.0.1:9093"] {
            assert!(listeners(line).unwrap_err().starts_with("listeners is not set"), "{line}");
        }

        check_other_brokers(&["localhost".to_owned(), "::1".to_owned()]).unwrap();
        assert!(check_other_brokers(&["kafka-2".to_owned()]).unwrap_err().contains("kafka-2"));
    }

    #[test]
    fn advertised_host_is_judged_with_its_placeholder_resolved() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "host=localhost").unwrap();
        let lines = format!(
            "config.providers=f\n\
             config.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
             advertised.listeners=A://${{f:{}:host}}:1",
            file.path().display()
        );

        assert_eq!(listeners(&lines), Ok(Some("PLAINTEXT://localhost:9092".to_owned())));
    }
}
