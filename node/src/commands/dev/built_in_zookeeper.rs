//! The ZooKeeper server inside `minikafka dev --zookeeper`. It starts before the nodes, and stops after them.

use std::collections::BTreeMap;
use std::path::Path;

use tokio::runtime::{Builder, Runtime};
use zookeeper::{Config, Service};

/// The maximum session timeout. It exceeds the timeout that a broker requests with Kafka's defaults.
const MAX_SESSION_MS: &str = "60000";

/// Defaults for the brokers. A short session timeout makes a hung or disconnected broker lose its roles
/// quickly. A pause of the whole process does not have that effect, because the server then extends all
/// sessions. The connection timeout would follow the session timeout, so it is set to Kafka's usual 18
/// seconds.
pub(super) const BROKER_DEFAULTS: [(&str, &str); 2] =
    [("zookeeper.session.timeout.ms", "3000"), ("zookeeper.connection.timeout.ms", "18000")];

/// A running server.
pub(super) struct BuiltInZooKeeper {
    /// `None` only during drop.
    running: Option<(Runtime, Service)>,
    address: String,
}

impl BuiltInZooKeeper {
    /// Starts the server on a free port of the loopback interface. Its data is in `data`, or else in memory.
    pub(super) fn start(data: Option<&Path>) -> Result<Self, String> {
        let text = |text: &str| text.to_owned();
        let mut properties = BTreeMap::from([
            (text("clientPortAddress"), net::loopback_address().to_string()),
            (text("clientPort"), text("0")),
            (text("tickTime"), text("100")),
            (text("maxSessionTimeout"), text(MAX_SESSION_MS)),
            (text("maxClientCnxns"), text("0")),
        ]);
        properties.extend(data.map(|data| (text("dataDir"), data.display().to_string())));

        // Discard the sessions that an earlier run has stored, because their brokers are gone. They ran in
        // the same process as the earlier server, which must have ended if this server can lock the data
        // directory.
        let config = Config::new(properties).map_err(|error| error.to_string())?.without_stored_sessions();

        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).thread_name("zookeeper-server").enable_all().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        let service = runtime.block_on(Service::start(config)).map_err(|error| error.to_string())?;
        let address = service.address().to_string();
        Ok(Self { running: Some((runtime, service)), address })
    }

    /// Registers the server with the control API, so that tests can inject faults into it.
    pub(super) fn join(&self, cluster: &dev::Cluster) {
        self.running.iter().for_each(|(_, service)| cluster.adopt_zookeeper(service));
    }

    /// The value for `zookeeper.connect`.
    pub(super) fn address(&self) -> &str {
        &self.address
    }
}

impl Drop for BuiltInZooKeeper {
    fn drop(&mut self) {
        if let Some((runtime, service)) = self.running.take() {
            runtime.block_on(service.stop());
        }
    }
}
