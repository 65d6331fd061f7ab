//! The dynamic properties that a broker in ZooKeeper mode needs before it registers: its keystores and its
//! addresses.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use broker::config::ListenerConfig;
use metadata::config::StaticConfig;
use metadata::config::node::NodeConfig;
use metadata::image::Endpoint;
use metadata::zookeeper::Znode;
use metadata::zookeeper::znode::ConfigZnode;
use tokio::sync::watch;

const ADVERTISED: &str = "advertised.listeners";

/// The properties in `/config/brokers/ID`.
#[derive(Default)]
pub(crate) struct StoredConfig(BTreeMap<String, String>);

impl StoredConfig {
    pub(crate) fn path(id: i32) -> String {
        format!("/config/brokers/{id}")
    }

    /// Extracts the broker's properties from `znodes`. A znode that does not exist gives empty properties.
    /// Returns `None` if `znodes` has no entry for the broker's path, or the znode is corrupt.
    pub(crate) fn find(id: i32, znodes: &[(String, Option<Znode>)]) -> Option<Self> {
        let own = Self::path(id);
        let Some(znode) = &znodes.iter().find(|(path, _)| *path == own)?.1 else {
            return Some(Self::default());
        };
        Some(Self(ConfigZnode::decode(&znode.data).ok()?.0.into_iter().collect()))
    }

    /// Returns `config` with the listeners' keystore and truststore properties from ZooKeeper applied.
    /// `kinds` selects them: `keystore` selects `listener.name.*.ssl.keystore.*`, for example. Returns `None`
    /// if no such property is stored, or the result is invalid.
    pub(crate) fn with_stores(&self, config: &NodeConfig, kinds: &[&str]) -> Option<NodeConfig> {
        let is_store = |name: &str| {
            name.starts_with("listener.name.")
                && kinds.iter().any(|kind| name.contains(&format!(".ssl.{kind}.")))
        };
        let mut stores = self
            .0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .filter(|(name, _)| is_store(name))
            .peekable();
        stores.peek()?;
        NodeConfig::overridden(&config.properties, stores).ok()
    }
}

/// Passes the stored `advertised.listeners` on to the broker's registration.
pub(crate) struct Advertiser {
    pub(crate) node_id: i32,
    pub(crate) fixed: StaticConfig,
    pub(crate) bound: Vec<ListenerConfig>,
    pub(crate) addresses: watch::Sender<Option<Vec<Endpoint>>>,
}

impl Advertiser {
    pub(crate) fn observe(&self, znodes: &[(String, Option<Znode>)]) {
        let Some(StoredConfig(stored)) = StoredConfig::find(self.node_id, znodes) else { return };
        let text = stored.get(ADVERTISED);
        let addresses =
            match text.map(|text| NodeConfig::overridden(&self.fixed, [(ADVERTISED, text.as_str())])) {
                None => None,
                Some(Ok(config)) => Some(self.endpoints(&config)),
                Some(Err(error)) => {
                    return tracing::warn!("Ignoring the {ADVERTISED} that is stored in ZooKeeper: {error}");
                }
            };

        if self.addresses.send_replace(addresses.clone()) != addresses {
            match text {
                Some(text) => tracing::info!(
                    "{ADVERTISED}={text} is stored in ZooKeeper, and overrides the properties file. If no client can connect, \
                     delete it with kafka-configs --zookeeper"
                ),
                None => tracing::info!("{ADVERTISED} has the value from the properties file again"),
            }
        }
    }

    fn endpoints(&self, config: &NodeConfig) -> Vec<Endpoint> {
        let endpoint = |bound: &ListenerConfig| {
            let advertised =
                config.advertised_listeners.iter().find(|advertised| advertised.name == bound.name)?;
            Some(Endpoint {
                name: bound.name.clone(),
                host: reachable_host(&advertised.host),
                port: if advertised.port == 0 { bound.port } else { advertised.port },
                security_protocol: bound.security_protocol,
            })
        };
        self.bound.iter().filter_map(endpoint).collect()
    }
}

/// The host name to advertise for a listener. An empty host means this machine's name.
pub(super) fn reachable_host(host: &str) -> String {
    static MACHINE: LazyLock<String> = LazyLock::new(net::canonical_host_name);
    if host.is_empty() { MACHINE.clone() } else { host.to_owned() }
}
