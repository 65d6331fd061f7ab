//! The registration of a broker: the ephemeral znode `/brokers/ids/N`.
//!
//! The znode of a killed process stays until its session expires. The next process replaces it earlier only if two checks
//! show that the owner is gone: nothing responds at its addresses, and it does not respond to a ping through ZooKeeper. The
//! addresses alone are not enough: `localhost` or a container's name can lead to the new process while the old one runs.
//!
//! The ping rewrites the znode with the same data, which makes its version even. The owner responds with another write,
//! which makes it odd. Brokers of Apache Kafka do not respond, and ignore both writes.

use std::time::Duration;

use metadata::zookeeper::znode::BrokerZnode;
use net::reach::Reach;
use tokio::time::timeout;
use zookeeper::client::{Client, CreateMode, Error, MultiError, Operation, Stat, Watcher};

use crate::liveness::probe::probe_each;

/// How long the owner of a registration has to respond to a ping. Every startup after a kill waits this long.
const PING_TIMEOUT: Duration = Duration::from_millis(300);

/// The registration of this process.
#[derive(Clone, Debug)]
pub(super) struct Registered {
    pub(super) id: i32,
    pub(super) znode: BrokerZnode,
}

/// Why a broker is not registered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistrationError {
    /// Another live process has this id.
    #[error(
        "another broker with the id {id} is running at {address}. Give this one a different broker.id and \
         its own log directories"
    )]
    IdTaken {
        /// The id.
        id: i32,
        /// An address of the other process.
        address: String,
    },
    /// Another broker has registered the same address.
    #[error(
        "Configured end points {address} in advertised listeners are already registered by broker {broker}"
    )]
    AddressTaken {
        /// The address.
        address: String,
        /// The id of the other broker.
        broker: i32,
    },
    /// ZooKeeper does not respond.
    #[error(transparent)]
    ZooKeeper(#[from] Error),
}

/// Checks whether the process that is registered as broker `id` is alive, which is an error. Returns the epoch of its
/// registration if it is dead, and `None` if there is no registration or the process is hung. The caller is not
/// listening yet, so anything that responds at the registered addresses is another process.
pub(super) async fn check_predecessor(
    client: &Client,
    id: i32,
) -> Result<Result<Option<i64>, RegistrationError>, Error> {
    let path = BrokerZnode::path(id);
    let (data, stat) = match client.get_data(&path).await {
        Err(Error::NoNode) => return Ok(Ok(None)),
        found => found?,
    };

    let listeners = BrokerZnode::decode(&data).map(|old| old.listeners).unwrap_or_default();
    let reached = probe_each(&listeners).join_all().await;
    if reached.contains(&Reach::Answering) {
        return Ok(Err(taken(id, &data)));
    }

    // The process is dead only if it also ignores the ping. If every listener timed out, it may just be hung.
    match ping_owner(client, &path, &data, &stat).await {
        Ok(true) => Ok(Err(taken(id, &data))),
        Ok(false) => {
            let is_hung = reached.iter().all(|reach| *reach == Reach::Silent);
            Ok(Ok(if is_hung { None } else { Some(stat.czxid) }))
        }
        Err(Error::NoNode) => Ok(Ok(None)),
        Err(error) => Err(error),
    }
}

/// Pings the owner of a registration, and returns whether it responds in time.
async fn ping_owner(client: &Client, path: &str, data: &[u8], stat: &Stat) -> Result<bool, Error> {
    if !is_ping_pending(stat) {
        match client.set_data(path, data, Some(stat.version)).await {
            // An Apache Kafka broker may protect its znode with an ACL. It would not respond anyway.
            Err(Error::NoAuth) => return Ok(false),
            written => written?,
        };
    }

    let (_, now, watcher) = client.watch_data(path).await?;
    if is_ping_pending(&now) {
        // The next read decides, whether the watch fires or times out.
        let _ = timeout(PING_TIMEOUT, watcher.changed()).await;
    }
    Ok(!is_ping_pending(&client.get_data(path).await?.1))
}

/// Whether a ping is pending. A new registration has the version 1.
fn is_ping_pending(stat: &Stat) -> bool {
    stat.version % 2 == 0
}

fn taken(id: i32, data: &[u8]) -> RegistrationError {
    let first = BrokerZnode::decode(data).ok().and_then(|other| other.listeners.into_iter().next());
    let address = first.map_or("an unknown address".to_owned(), |end| format!("{}:{}", end.host, end.port));
    RegistrationError::IdTaken { id, address }
}

/// Creates the znode, and returns the broker epoch: the czxid.
///
/// The registration with the epoch `ended` belongs to a dead process, and is replaced immediately if it has this
/// broker's addresses. For any other registration, this waits for its session to expire. If that takes more than two
/// session timeouts, its process is alive.
pub(super) async fn register(
    client: &Client,
    own: &Registered,
    ended: Option<i64>,
) -> Result<i64, RegistrationError> {
    let Registered { id, znode } = own;
    check_addresses(client, *id, znode).await?;
    let path = BrokerZnode::path(*id);
    loop {
        if let Some(epoch) = create(client, &path, &znode.encode(), None).await? {
            return Ok(epoch);
        }

        // A registration exists. Find out whose it is.
        let (data, stat, watcher) = match client.watch_data(&path).await {
            Err(Error::NoNode) => continue,
            found => found?,
        };

        if stat.ephemeral_owner == client.session().id {
            // The response to an earlier attempt was lost.
            return Ok(stat.czxid);
        }

        let has_ended = ended == Some(stat.czxid);
        if has_ended && BrokerZnode::decode(&data).is_ok_and(|old| old.listeners == znode.listeners) {
            match client.delete(&path, Some(stat.version)).await {
                Ok(()) | Err(Error::NoNode | Error::BadVersion) => {}
                Err(error) => return Err(error.into()),
            }
            continue;
        }

        tracing::warn!("Another process is registered as broker {id}. Waiting for its session to expire");
        if timeout(2 * client.session().timeout, watcher.changed()).await.is_err() && !has_ended {
            return Err(taken(*id, &data));
        }
    }
}

/// The epoch of the registration and a watch on it, if this session owns it. Also responds to a pending ping.
pub(super) async fn watch_own(client: &Client, id: i32) -> Result<Option<(i64, Watcher)>, Error> {
    let path = BrokerZnode::path(id);
    let (data, stat, watcher) = match client.watch_data(&path).await {
        Err(Error::NoNode) => return Ok(None),
        found => found?,
    };
    if stat.ephemeral_owner != client.session().id {
        return Ok(None);
    }

    if is_ping_pending(&stat) {
        tracing::warn!(
            "Another process has overwritten the registration of broker {id}. Check for a duplicate broker.id"
        );
        client.set_data(&path, &data, Some(stat.version)).await?;
    }
    Ok(Some((stat.czxid, watcher)))
}

/// Atomically replaces this process's registration, and returns the new broker epoch.
pub(super) async fn replace(client: &Client, own: &Registered) -> Result<i64, Error> {
    let path = BrokerZnode::path(own.id);
    let stat = client.exists(&path).await?;
    // If this session owns no registration, a newer one exists or is about to be created.
    let stat = stat.filter(|stat| stat.ephemeral_owner == client.session().id).ok_or(Error::NoNode)?;
    create(client, &path, &own.znode.encode(), Some(stat.version)).await?.ok_or(Error::NodeExists)
}

/// Creates the znode, after deleting the one with version `replaced` if given. Returns its czxid, or `None` if the
/// znode exists.
async fn create(
    client: &Client,
    path: &str,
    data: &[u8],
    replaced: Option<i32>,
) -> Result<Option<i64>, Error> {
    let mut multi = Vec::from_iter(replaced.map(|version| Operation::Delete(path, Some(version))));
    multi.push(Operation::Create(path, b"", CreateMode::Ephemeral));
    // The data is set in a separate operation, because only that operation returns the czxid.
    multi.push(Operation::SetData(path, data, Some(0)));
    match client.multi(&multi).await {
        Ok(stats) => Ok(Some(stats.first().ok_or(Error::Malformed)?.czxid)),
        Err(MultiError { error: Error::NodeExists, .. }) => Ok(None),
        Err(MultiError { error, .. }) => Err(error),
    }
}

/// Fails if another broker has registered one of the same addresses.
async fn check_addresses(client: &Client, id: i32, znode: &BrokerZnode) -> Result<(), RegistrationError> {
    for name in client.get_children("/brokers/ids").await?.0 {
        let Some(broker) = name.parse().ok().filter(|other| *other != id) else { continue };
        let other = match client.get_data(&BrokerZnode::path(broker)).await {
            Err(Error::NoNode) => continue,
            found => BrokerZnode::decode(&found?.0),
        };
        let theirs = other.map(|other| other.listeners).unwrap_or_default();

        let same = znode
            .listeners
            .iter()
            .find(|own| theirs.iter().any(|their| (&their.host, their.port) == (&own.host, own.port)));
        if let Some(same) = same {
            let address = format!("{}:{}", same.host, same.port);
            return Err(RegistrationError::AddressTaken { address, broker });
        }
    }
    Ok(())
}
