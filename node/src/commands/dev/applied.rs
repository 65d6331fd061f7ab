//! `dev --apply`: applies a file with the brokers' own credentials, so that it works with any listener.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metadata::config::node::NodeConfig;
use net::client::ClientSecurity;
use transfer::apply::Declaration;

use crate::declared;
use crate::listener_security::NodeSecurity;

/// All brokers are running by then, but a client may ask one that has not heard of the others yet.
const TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Applied {
    file: Declaration,
    listener: String,
    security: ClientSecurity,
}

impl Applied {
    /// Reads the file before any node starts.
    pub(super) fn read(path: &Path, config: &NodeConfig) -> Result<Self, String> {
        let file = Declaration::read(path).map_err(|error| declared::printable(&error.to_string()))?;
        let security =
            NodeSecurity::read(config, &std::env::var("KAFKA_OPTS").unwrap_or_default())?.to_brokers;
        Ok(Self { file, listener: config.inter_broker_listener_name.clone(), security })
    }

    pub(super) async fn apply(&self, cluster: &Arc<dev::Cluster>) -> Result<(), String> {
        let local = cluster.local_addresses(&self.listener).into_iter();
        let local = local.map(|(id, address)| (id, (address.ip().to_string(), address.port())));
        let client = declared::broker_client(self.security.clone(), local.collect(), None)?;
        declared::apply(&self.file, &client, Some(cluster.clone()), TIMEOUT).await
    }
}
