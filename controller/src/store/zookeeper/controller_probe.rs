//! Lets a candidate detect a dead controller quickly. ZooKeeper itself deletes `/controller` only when the
//! controller's session expires, which takes 18 s by default.
//!
//! ```text
//!   connected to the controller's broker ─▶ the connection ends ─▶ new ones are refused ─▶ delete /controller
//! ```
//!
//! That is the same [evidence](crate::liveness::probe) as for any other broker. A silent controller keeps its
//! role until its session expires.
//!
//! Deleting the znode of a live controller by mistake is harmless. The new controller epoch fences the old
//! controller, which can then be elected again.
//!
//! If `/controller` names the candidate's own broker id, an earlier process of this broker left it behind.
//! The candidate deletes it once its own broker has registered, which proves that the earlier process is
//! gone.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use metadata::zookeeper::znode::BrokerZnode;
use net::client::{ClientLimits, Connection};
use tokio::sync::watch;
use zookeeper::client::{Client, Error, Stat, Watcher};

use crate::liveness::addresses::{AddressLearner, BrokerProcess, KnownAddresses};
use crate::liveness::probe::all_refuse_connections;
use crate::store::zookeeper::session::{RETRY_BACKOFF, Sessions};

/// The backoff after a failed attempt to connect to the controller.
const UNREACHABLE_BACKOFF: Duration = Duration::from_secs(1);

/// A node that takes part in the controller election.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    /// Opens sessions with ZooKeeper.
    pub(super) sessions: Sessions,
    /// The id of this node's broker.
    pub(super) broker_id: i32,
    /// The broker epoch of this node's broker; -1 until the broker is registered.
    pub(super) broker_epoch: watch::Receiver<i64>,
    /// The listener that a controller uses to reach brokers.
    pub(super) listener: String,
    /// The limits and security settings for those connections.
    pub(super) limits: Arc<ClientLimits>,
    /// Shared with this node's controller, which needs them when it becomes active.
    pub(super) addresses: KnownAddresses,
}

/// Completes when the controller's process looks dead. Never completes if that cannot be determined.
pub(super) async fn until_dead(client: &Client, candidate: &Candidate, controller: Option<i32>) {
    if let Some(controller) = controller {
        let monitored = tokio::select! {
            monitored = monitor(client, candidate, controller) => monitored,
            Err(error) = learn_addresses(client, candidate) => Err(error),
        };
        match monitored {
            Ok(()) => return tracing::info!(controller, "The controller looks dead: its process has ended"),
            Err(error) => {
                tracing::debug!(%error, "Waiting for the current controller's ZooKeeper session to expire")
            }
        }
    }
    std::future::pending().await
}

async fn monitor(client: &Client, candidate: &Candidate, controller: i32) -> Result<(), Error> {
    if controller == candidate.broker_id {
        // This fails only if the sender is gone, in which case the node is shutting down.
        let _ = candidate.broker_epoch.clone().wait_for(|epoch| *epoch >= 0).await;
        return Ok(());
    }

    loop {
        let process = registration(client, controller).await?;
        let backoff = match connect(candidate, &process).await {
            Some(connection) => {
                connection.closed().await;
                RETRY_BACKOFF
            }
            None => UNREACHABLE_BACKOFF,
        };

        // Read the registration again, because the broker may have changed its addresses.
        let latest = client.get_data(&BrokerZnode::path(controller)).await.ok();
        let latest = latest.map(|(data, stat)| decode(controller, &data, &stat));
        if all_refuse_connections(&candidate.addresses.of(&latest.unwrap_or(process))).await {
            return Ok(());
        }
        tokio::time::sleep(backoff).await;
    }
}

/// Reads the registration of a broker. If the broker is not registered yet, this waits for it, because a node
/// can be elected as the controller before its broker registers.
async fn registration(client: &Client, broker: i32) -> Result<BrokerProcess, Error> {
    let path = BrokerZnode::path(broker);
    loop {
        match client.get_data(&path).await {
            Ok((data, stat)) => return Ok(decode(broker, &data, &stat)),
            Err(Error::NoNode) => {}
            Err(error) => return Err(error),
        }
        if let (None, watcher) = client.watch_exists(&path).await? {
            // Wait for the registration to appear. An error can be ignored: if the session has ended, the
            // next read fails.
            let _ = watcher.changed().await;
        }
    }
}

/// Connects to the controller's broker, with the TLS and SASL settings that are used for control requests.
async fn connect(candidate: &Candidate, process: &BrokerProcess) -> Option<Connection> {
    let listener = process.listeners.iter().find(|listener| listener.name == candidate.listener)?;
    Connection::open(&listener.host, listener.port, Arc::clone(&candidate.limits)).await.ok()
}

/// Learns the addresses of all other brokers. ZooKeeper does not store that a broker is fenced, so the next
/// controller needs its own evidence for each one that has died and is still registered.
async fn learn_addresses(client: &Client, candidate: &Candidate) -> Result<Infallible, Error> {
    let mut learner = AddressLearner::default();
    loop {
        match read_registrations(client, candidate.broker_id).await {
            Ok((registered, watchers)) => {
                learner.follow(registered, &candidate.addresses);
                select_all(watchers.into_iter().map(|watcher| Box::pin(watcher.changed()))).await;
            }
            Err(Error::ConnectionLoss | Error::NoNode) => tokio::time::sleep(RETRY_BACKOFF).await,
            Err(error) => return Err(error),
        }
    }
}

/// Reads the registrations except that of `own_id`. At least one watcher is returned, and one fires at any
/// change.
async fn read_registrations(
    client: &Client,
    own_id: i32,
) -> Result<(Vec<BrokerProcess>, Vec<Watcher>), Error> {
    let (names, _, watcher) = client.watch_children("/brokers/ids").await?;
    let (mut registered, mut watchers) = (Vec::new(), vec![watcher]);

    for id in names.iter().filter_map(|name| name.parse().ok()).filter(|id| *id != own_id) {
        match client.watch_data(&BrokerZnode::path(id)).await {
            Ok((data, stat, watcher)) => {
                registered.push(decode(id, &data, &stat));
                watchers.push(watcher);
            }
            Err(Error::NoNode | Error::NoAuth(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok((registered, watchers))
}

fn decode(id: i32, data: &[u8], stat: &Stat) -> BrokerProcess {
    let listeners = BrokerZnode::decode(data).map(|znode| znode.listeners).unwrap_or_default();
    BrokerProcess { id, epoch: stat.czxid, listeners, is_fenced: false }
}
