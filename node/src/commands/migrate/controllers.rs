//! Checks whether the new KRaft quorum is already running.

use std::sync::Arc;
use std::time::Duration;

use metadata::config::node::NodeConfig;
use net::client::{ClientLimits, Connection};
use protocol::versions::ApiKey;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long a controller may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The address of a controller that runs, if any. The node of `config` does not run.
pub(super) async fn running(config: &NodeConfig) -> Option<String> {
    let others = config.voters.iter().filter(|voter| voter.id != config.node_id);
    let voters = others.map(|voter| (voter.host.clone(), voter.port));
    let mut probes: JoinSet<Option<String>> = voters
        .chain(config.bootstrap_servers.iter().cloned())
        .map(|(host, port)| is_controller(host, port))
        .collect();
    while let Some(result) = probes.join_next().await {
        if let Ok(Some(address)) = result {
            return Some(address);
        }
    }
    None
}

/// The address, if a controller of KRaft mode listens there. A broker in ZooKeeper mode may have the same port.
async fn is_controller(host: String, port: u16) -> Option<String> {
    let limits = ClientLimits { connect_timeout: RESPONSE_TIMEOUT, ..ClientLimits::default() };
    timeout(RESPONSE_TIMEOUT, net::tcp::connect(&host, port)).await.ok()?.ok()?;
    // A listener with TLS gives no answer, so it may be a controller.
    let opened = Connection::open(&host, port, Arc::new(limits)).await;
    let is_broker = opened.is_ok_and(|peer| peer.versions().best(ApiKey::VOTE, 0..=i16::MAX).is_none());
    (!is_broker).then(|| format!("{host}:{port}"))
}
