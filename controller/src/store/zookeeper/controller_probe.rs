//! A candidate probes the controller's process. ZooKeeper deletes `/controller` only when the session of a dead process
//! ends, which takes 18 s by default.
//!
//! ```text
//!   connected to the controller's broker ─▶ the connection ends, or is silent ─▶ a probe fails ─▶ delete /controller
//! ```
//!
//! The candidate does so only if it was connected. An address that it never reached says nothing about the process. If the
//! process lives all the same, no harm is done: the epoch fences it, and it can be elected again.
//!
//! If `/controller` names the candidate's own broker, an earlier process has left it. That process is gone when the broker is
//! registered again.

use std::sync::Arc;
use std::time::Duration;

use metadata::image::Endpoint;
use metadata::zookeeper::znode::BrokerZnode;
use net::client::{ClientLimits, Connection};
use protocol::versions::ApiKey;
use tokio::sync::watch;
use zookeeper::client::{Client, Error};

use crate::liveness::probe::{ProbeResult, probe_all};
use crate::store::zookeeper::session::{RETRY_BACKOFF, Sessions};

/// The pause before the next attempt to reach a controller that was never reached.
const UNREACHABLE_BACKOFF: Duration = Duration::from_secs(1);
/// How often a candidate sends ApiVersions to the controller's broker, and the timeout of that request.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// A node that stands for election.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    /// Opens sessions with ZooKeeper.
    pub(super) sessions: Sessions,
    /// The id of its broker.
    pub(super) broker_id: i32,
    /// The epoch of its broker; -1 until it is registered.
    pub(super) broker_epoch: watch::Receiver<i64>,
    /// The listener by which a controller reaches brokers.
    pub(super) listener: String,
    /// The limits and the security of such connections.
    pub(super) limits: Arc<ClientLimits>,
}

/// Completes when the process of this controller looks dead. If that cannot be found out, this never completes.
pub(super) async fn until_dead(client: &Client, candidate: &Candidate, controller: Option<i32>) {
    if let Some(controller) = controller {
        match watch_over(client, candidate, controller).await {
            Ok(()) => return tracing::info!(controller, "The controller looks dead: its process has ended"),
            Err(error) => {
                tracing::debug!(%error, "Waiting for the current controller's ZooKeeper session to expire")
            }
        }
    }
    std::future::pending().await
}

async fn watch_over(client: &Client, candidate: &Candidate, controller: i32) -> Result<(), Error> {
    loop {
        if controller == candidate.broker_id {
            // The node ends if the other end is gone.
            let _ = candidate.broker_epoch.clone().wait_for(|epoch| *epoch >= 0).await;
            break;
        }
        let listeners = listeners(client, controller).await?;
        let Some(connection) = connect(candidate, &listeners).await else {
            tokio::time::sleep(UNREACHABLE_BACKOFF).await;
            continue;
        };
        end_of(&connection).await;
        if probe_all(&listeners).await != ProbeResult::Alive {
            break;
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
    Ok(())
}

/// Completes when the connection ends, or when the broker does not respond on it any more.
async fn end_of(connection: &Connection) {
    loop {
        tokio::select! {
            () = connection.closed() => return,
            () = tokio::time::sleep(PROBE_INTERVAL) => {}
        }
        let request = connection.call(ApiKey::API_VERSIONS, 0, &[]);
        if !matches!(tokio::time::timeout(PROBE_INTERVAL, request).await, Ok(Ok(_))) {
            return;
        }
    }
}

/// The listeners of a broker. Waits for its registration, because a controller may be elected before that.
async fn listeners(client: &Client, broker: i32) -> Result<Vec<Endpoint>, Error> {
    let path = BrokerZnode::path(broker);
    loop {
        match client.get_data(&path).await {
            Ok((data, _)) => {
                return Ok(BrokerZnode::decode(&data).map(|znode| znode.listeners).unwrap_or_default());
            }
            Err(Error::NoNode) => {}
            Err(error) => return Err(error),
        }
        if let (None, watcher) = client.watch_exists(&path).await? {
            // A session that has ended fails the next read.
            let _ = watcher.changed().await;
        }
    }
}

/// A connection like those of a controller, with their TLS and their login.
async fn connect(candidate: &Candidate, listeners: &[Endpoint]) -> Option<Connection> {
    let listener = listeners.iter().find(|listener| listener.name == candidate.listener)?;
    Connection::open(&listener.host, listener.port, Arc::clone(&candidate.limits)).await.ok()
}
