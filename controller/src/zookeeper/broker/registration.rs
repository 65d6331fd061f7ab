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

/// How long the owner of a registration has to respond to a ping. Each start after a kill waits this long.
const PING_TIMEOUT: Duration = Duration::from_millis(300);

/// What this process has registered.
#[derive(Clone, Debug)]
pub(super) struct Registered {
    pub(super) id: i32,
    pub(super) znode: BrokerZnode,
}

/// Why a broker is not registered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistrationError {
    /// Another process with this id lives.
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

/// Finds out whether the process that is registered as broker `id` lives. Returns the epoch of its registration if it has ended,
/// and `None` if there is none or it hangs. The caller does not listen yet, so whoever is at an address is somebody else.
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
    match owner_answers(client, &path, &data, &stat).await {
        Ok(true) => Ok(Err(taken(id, &data))),
        Ok(false) => Ok(Ok(reached.iter().any(|reach| *reach != Reach::Silent).then_some(stat.czxid))),
        Err(Error::NoNode) => Ok(Ok(None)),
        Err(error) => Err(error),
    }
}

async fn owner_answers(client: &Client, path: &str, data: &[u8], stat: &Stat) -> Result<bool, Error> {
    if !is_asked(stat) {
        match client.set_data(path, data, Some(stat.version)).await {
            // A broker of Apache Kafka can protect its znode. It would not respond anyway.
            Err(Error::NoAuth) => return Ok(false),
            written => written?,
        };
    }
    let (_, now, watcher) = client.watch_data(path).await?;
    if is_asked(&now) {
        // The next read decides, whether the watch fires or times out.
        let _ = timeout(PING_TIMEOUT, watcher.changed()).await;
    }
    Ok(!is_asked(&client.get_data(path).await?.1))
}

/// Whether a ping is pending. A new registration has the version 1.
fn is_asked(stat: &Stat) -> bool {
    stat.version % 2 == 0
}

fn taken(id: i32, data: &[u8]) -> RegistrationError {
    let first = BrokerZnode::decode(data).ok().and_then(|other| other.listeners.into_iter().next());
    let address = first.map_or("an unknown address".to_owned(), |end| format!("{}:{}", end.host, end.port));
    RegistrationError::IdTaken { id, address }
}

/// Creates the znode, and returns the broker epoch: the czxid.
///
/// The registration with the epoch `ended` is replaced at once if it has the addresses of this broker. For any other, this waits
/// until its session ends. If that outlasts two timeouts, its process lives.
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
    if is_asked(&stat) {
        tracing::warn!(
            "Another process has overwritten the registration of broker {id}. Check for a duplicate broker.id"
        );
        client.set_data(&path, &data, Some(stat.version)).await?;
    }
    Ok(Some((stat.czxid, watcher)))
}

/// Replaces the registration of this process in one step, and returns the new broker epoch.
pub(super) async fn replace(client: &Client, own: &Registered) -> Result<i64, Error> {
    let path = BrokerZnode::path(own.id);
    let stat = client.exists(&path).await?;
    // Without a registration of this session, there is a newer one, or there will be one soon.
    let stat = stat.filter(|stat| stat.ephemeral_owner == client.session().id).ok_or(Error::NoNode)?;
    create(client, &path, &own.znode.encode(), Some(stat.version)).await?.ok_or(Error::NodeExists)
}

/// Creates the znode, in place of one with the version `replaced`. Returns its czxid, or `None` if the znode exists.
async fn create(
    client: &Client,
    path: &str,
    data: &[u8],
    replaced: Option<i32>,
) -> Result<Option<i64>, Error> {
    let mut multi = Vec::from_iter(replaced.map(|version| Operation::Delete(path, Some(version))));
    multi.push(Operation::Create(path, b"", CreateMode::Ephemeral));
    // This is a separate operation because only its result has the czxid.
    multi.push(Operation::SetData(path, data, Some(0)));
    match client.multi(&multi).await {
        Ok(stats) => Ok(Some(stats.first().ok_or(Error::Malformed)?.czxid)),
        Err(MultiError { error: Error::NodeExists, .. }) => Ok(None),
        Err(MultiError { error, .. }) => Err(error),
    }
}

/// No two brokers may have the same address.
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
