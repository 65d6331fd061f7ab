//! The registration of a broker: the ephemeral znode `/brokers/ids/N`.
//!
//! The znode of a killed process stays until its session expires. A restarted broker replaces it sooner only
//! if two checks show that the owner is gone: nothing responds at the registered addresses, and the owner
//! does not respond to a ping through ZooKeeper. The first check alone is not enough. An address such as
//! `localhost` or a container's name may lead to the new process's machine while the old process still runs
//! elsewhere.
//!
//! To ping the owner, the new process rewrites the znode with the same data. A registration normally has an
//! odd version, so this write makes the version even. A live owner responds with another write, which makes
//! the version odd again. Apache Kafka brokers ignore these writes, and never respond.

use std::time::Duration;

use crate::liveness::evidence::Evidence;
use metadata::config::listeners::SecurityProtocol;
use metadata::image::Endpoint;
use metadata::zookeeper::znode::BrokerZnode;
use net::probe::{Reach, look_at, look_at_tls};
use tokio::sync::watch;
use tokio::time::timeout;
use zookeeper::client::{Client, CreateMode, Error, MultiError, Operation, Stat, Watcher};

/// How long the owner of a registration has to respond to a ping. A broker that restarts after it was killed
/// always waits this long, because nobody responds.
const PING_TIMEOUT: Duration = Duration::from_millis(300);
/// How long the addresses of a registration have to respond. If they stay silent, its session must expire
/// first.
const PROBE_TIMEOUT: Duration = Duration::from_millis(600);

/// The registration of this process.
#[derive(Clone, Debug)]
pub(super) struct Registered {
    pub(super) id: i32,
    /// It has the addresses from the properties file.
    pub(super) znode: BrokerZnode,
    /// The addresses from the broker's dynamic configuration, if it has valid ones.
    pub(super) stored: watch::Receiver<Option<Vec<Endpoint>>>,
}

impl Registered {
    /// The data to register now. The stored addresses win, unless another broker has one of them.
    async fn current(&self, client: &Client) -> Result<BrokerZnode, Error> {
        let Some(listeners) = self.stored.borrow().clone() else { return Ok(self.znode.clone()) };
        let znode = BrokerZnode { listeners, ..self.znode.clone() };
        match check_addresses(client, self.id, &znode).await {
            Ok(()) => Ok(znode),
            Err(RegistrationError::ZooKeeper(error)) => Err(error),
            Err(taken) => {
                tracing::warn!("Ignoring the advertised.listeners that is stored in ZooKeeper: {taken}");
                Ok(self.znode.clone())
            }
        }
    }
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
        /// The broker id.
        id: i32,
        /// An address of the other process.
        address: String,
    },
    /// Another broker has registered the same address.
    #[error(
        "Configured end points {address} in advertised listeners are already registered by broker {broker}"
    )]
    AddressTaken {
        /// The address that both brokers advertise.
        address: String,
        /// The id of the other broker.
        broker: i32,
    },
    /// ZooKeeper does not respond.
    #[error(transparent)]
    ZooKeeper(#[from] Error),
}

/// Checks on the process that is currently registered as broker `id`. The inner result is:
///
/// - an error if that process is alive;
/// - the broker epoch of its registration if it is dead;
/// - `None` if there is no registration, or if the process may be hung.
///
/// The caller is not listening yet, so anything that responds at the registered addresses is another process.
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
    let reached = futures_util::future::join_all(listeners.iter().map(probe)).await;
    if reached.contains(&Reach::Responding) {
        return Ok(Err(taken(id, &data)));
    }

    // None of the registered listeners has responded, so ping the registration's owner through ZooKeeper. If
    // the owner does not respond to the ping either, it is considered dead. The exception is an owner whose
    // listeners all timed out, because that process may only be hung.
    match ping_owner(client, &path, &data, &stat).await {
        Ok(true) => Ok(Err(taken(id, &data))),
        Ok(false) => {
            let is_hung = reached.iter().all(|reach| *reach == Reach::Silent);
            let evidence = Evidence { has_ignored_ping: !is_hung, ..Evidence::default() };
            Ok(Ok(evidence.has_ended().then_some(stat.czxid)))
        }
        Err(Error::NoNode) => Ok(Ok(None)),
        Err(error) => Err(error),
    }
}

/// A TLS listener is probed with TLS, because it would count a plaintext request as a failed authentication.
pub(super) async fn probe(Endpoint { host, port, security_protocol, .. }: &Endpoint) -> Reach {
    let with_tls = [SecurityProtocol::Ssl, SecurityProtocol::SaslSsl].map(SecurityProtocol::code);
    match with_tls.contains(security_protocol) {
        true => look_at_tls(host, *port, PROBE_TIMEOUT).await,
        false => look_at(host, *port, PROBE_TIMEOUT).await,
    }
}

/// Pings the owner of a registration, and returns whether it responds in time.
async fn ping_owner(client: &Client, path: &str, data: &[u8], stat: &Stat) -> Result<bool, Error> {
    if !is_ping_pending(stat) {
        match client.set_data(path, data, Some(stat.version)).await {
            // An Apache Kafka broker may protect its znode with an ACL. Such a broker never responds to
            // pings, so treat this as no response.
            Err(Error::NoAuth(_)) => return Ok(false),
            written => written?,
        };
    }

    let (_, now, watcher) = client.watch_data(path).await?;
    if is_ping_pending(&now) {
        // Wait until the znode changes or the time is up. In both cases, the read below shows whether the
        // owner has responded.
        let _ = timeout(PING_TIMEOUT, watcher.changed()).await;
    }
    Ok(!is_ping_pending(&client.get_data(path).await?.1))
}

/// Whether the registration's owner has a ping to respond to, which an even znode version indicates. A new
/// registration has version 1.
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
/// If a registration with this broker id already exists, there are two cases:
///
/// - It has the epoch `ended`, so its process is known to be dead, and it has the same addresses as this
///   broker. It is then replaced immediately.
/// - Otherwise this waits for its session to expire. If that takes more than two session timeouts, and the
///   process is not known to be dead, the broker id counts as taken.
pub(super) async fn register(
    client: &Client,
    own: &Registered,
    ended: Option<i64>,
) -> Result<i64, RegistrationError> {
    let (id, znode) = (&own.id, &own.current(client).await?);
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
            // This session owns the registration, so an earlier attempt has succeeded, and only its response
            // was lost.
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

/// Returns the broker epoch of the registration and a watch on its znode, or `None` if this session does not
/// own it. If another process has pinged the registration to see whether this one is alive, this also
/// responds to the ping. If the advertised addresses have changed, it writes them.
pub(super) async fn watch_own(client: &Client, own: &Registered) -> Result<Option<(i64, Watcher)>, Error> {
    let id = own.id;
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
        // This write fires the watch, so the addresses are compared next.
        return Ok(Some((stat.czxid, watcher)));
    }

    // Writing in place keeps the broker epoch, and writing twice keeps the version odd.
    let expected = own.current(client).await?.encode();
    if expected != data {
        let writes = [
            Operation::SetData(&path, &expected, Some(stat.version)),
            Operation::SetData(&path, &expected, None),
        ];
        client.multi(&writes).await.map_err(|failed| failed.error)?;
    }
    Ok(Some((stat.czxid, watcher)))
}

/// Atomically replaces this process's registration, and returns the new broker epoch.
pub(super) async fn replace(client: &Client, own: &Registered) -> Result<i64, Error> {
    let path = BrokerZnode::path(own.id);
    let stat = client.exists(&path).await?;
    // Fail if this session does not own the registration. There is then nothing to replace, because a newer
    // registration exists or is about to be created.
    let stat = stat.filter(|stat| stat.ephemeral_owner == client.session().id).ok_or(Error::NoNode)?;
    create(client, &path, &own.current(client).await?.encode(), Some(stat.version))
        .await?
        .ok_or(Error::NodeExists)
}

/// Creates the registration znode, and returns its czxid. Returns `None` if the znode already exists. If
/// `replaced` is given, the existing znode with that version is deleted in the same multi.
async fn create(
    client: &Client,
    path: &str,
    data: &[u8],
    replaced: Option<i32>,
) -> Result<Option<i64>, Error> {
    let mut multi = Vec::from_iter(replaced.map(|version| Operation::Delete(path, Some(version))));
    multi.push(Operation::Create(path, b"", CreateMode::Ephemeral));
    // Create the znode empty, and set its data in a second operation. Only SetData returns the znode's stat,
    // which has the czxid.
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
