//! Checks whether the new KRaft quorum is already running.

use std::sync::Arc;
use std::time::Duration;

use metadata::config::node::NodeConfig;
use net::client::{ClientLimits, Connection};
use protocol::versions::ApiKey;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long a controller may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the address of a running controller, if any. The local node is not probed, because it is known to
/// be stopped.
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

/// Returns the address if a KRaft controller may be listening on it. An open port is not enough, because a
/// broker in ZooKeeper mode may use the same port.
async fn is_controller(host: String, port: u16) -> Option<String> {
    let limits = ClientLimits { connect_timeout: RESPONSE_TIMEOUT, ..ClientLimits::default() };
    timeout(RESPONSE_TIMEOUT, net::tcp::connect(&host, port)).await.ok()?.ok()?;

    // Rule out a controller only if the peer responds and lacks the Vote API. A failed request proves
    // nothing, because a TLS listener does not respond to this plaintext request.
    let opened = Connection::open(&host, port, Arc::new(limits)).await;
    let is_broker = opened.is_ok_and(|peer| peer.versions().best(ApiKey::VOTE, 0..=i16::MAX).is_none());
    (!is_broker).then(|| format!("{host}:{port}"))
}
