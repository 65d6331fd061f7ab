//! The ZooKeeper client: a session that survives lost connections, reads and watches.
//!
//! The client gives a session up by itself when no server answers for longer than the session lasts. ZooKeeper decides:
//! the sessions of an ensemble that was away live on. So the next client asks for the same session first.
//!
//! Invariant: once the id of the cluster is known, nobody gets a session with a ZooKeeper that has another one, or none. To a
//! controller, an emptied ZooKeeper would look as if all topics were deleted.
//!
//! Both sessions of a node, the broker's and the controller candidate's, are opened here. A server is rejected if it is
//! behind the highest zxid that this node has seen.

mod handshake;
pub(crate) mod reader;
mod relay;
mod servers;
pub(crate) mod survey;
#[cfg(test)]
mod tests;
pub(crate) mod watcher;
pub(crate) mod writer;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use metadata::zookeeper::znode::ClusterIdZnode;
use net::LogPause;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use zookeeper_client::{Acls, Client, CreateMode, CreateOptions, Error, SessionInfo, StateWatcher};

use self::relay::Relay;
use self::servers::Servers;

pub(crate) const PERSISTENT: CreateOptions<'static> = CreateMode::Persistent.with_acls(Acls::anyone_all());
pub(crate) const SEQUENTIAL: CreateOptions<'static> =
    CreateMode::PersistentSequential.with_acls(Acls::anyone_all());
pub(crate) const EPHEMERAL: CreateOptions<'static> = CreateMode::Ephemeral.with_acls(Acls::anyone_all());

/// The folders that every broker creates at its start. `/latest_producer_id_block` is missing: Apache Kafka cannot read it
/// while it is empty, and this client cannot write null.
#[cfg_attr(not(feature = "simulation"), expect(unreachable_pub, reason = "the simulation begins with them"))]
pub const FOLDERS: [&str; 13] = [
    "/consumers",
    "/brokers/ids",
    "/brokers/topics",
    "/brokers/seqid",
    "/config/changes",
    "/config/topics",
    "/config/clients",
    "/config/users",
    "/config/brokers",
    "/config/ips",
    "/admin/delete_topics",
    "/isr_change_notification",
    "/log_dir_event_notification",
];

/// The pause before a retry.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);
/// How long to wait after a session that was of no use.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);
/// How long a stop waits for the end of the session. Without it, others wait for the session to expire.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How this node reaches ZooKeeper.
#[derive(Clone, Debug)]
pub struct Ensemble {
    /// `zookeeper.connect`: addresses, and perhaps a chroot.
    pub connect: String,
    /// `zookeeper.session.timeout.ms`.
    pub session_timeout: Duration,
}

/// Opens the sessions of this node. Clones share what is known of the servers and of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Sessions {
    pub(crate) ensemble: Ensemble,
    servers: Arc<Servers>,
    /// Empty, or a path.
    chroot: String,
    cluster_id: Arc<OnceLock<String>>,
    warned: Arc<LogPause>,
}

/// Why there is no session that this node can use.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoSession {
    #[error(transparent)]
    Client(#[from] Error),
    #[error("{0} cannot be created: {1}")]
    Folder(String, Error),
    #[error("cannot open a port on the loopback interface: {0}")]
    Relay(#[from] std::io::Error),
    #[error(
        "it has {found}, but this broker belongs to the cluster {expected}. ZooKeeper has lost its data, or \
         is a different ensemble. The broker keeps serving its records, but the metadata cannot change \
         until that data is restored"
    )]
    OtherCluster { expected: String, found: String },
}

impl Sessions {
    pub(crate) fn new(ensemble: Ensemble) -> Self {
        let connect = ensemble.connect.as_str();
        let (servers, chroot) = connect.split_at(connect.find('/').unwrap_or(connect.len()));
        Self {
            servers: Arc::new(Servers::new(servers, ensemble.session_timeout)),
            chroot: chroot.trim_end_matches('/').to_owned(),
            cluster_id: Arc::default(),
            warned: Arc::default(),
            ensemble,
        }
    }

    /// All later sessions must find this id of the cluster. Returns the id of the first call.
    pub(crate) fn belong_to(&self, cluster_id: String) -> &str {
        self.cluster_id.get_or_init(|| cluster_id)
    }

    /// Goes on with `session`, or begins a new one if that has expired. Tries for ever.
    pub(crate) async fn connect(&self, session: &mut Option<SessionInfo>) -> Client {
        loop {
            match self.open(session.clone()).await {
                Ok(client) => {
                    tracing::info!(
                        target: "kafka.zookeeper.ZooKeeperClient",
                        "[ZooKeeperClient Kafka server] Connected. Session 0x{:x}",
                        client.session_id().0
                    );
                    *session = Some(client.session().clone());
                    return client;
                }
                Err(NoSession::Client(Error::SessionExpired)) if session.is_some() => {
                    tracing::info!("The session with ZooKeeper has expired");
                    *session = None;
                }
                // The log has the name of each server that has failed.
                Err(NoSession::Client(Error::NoHosts | Error::Timeout)) => tokio::time::sleep(PAUSE).await,
                Err(error) => {
                    if self.warned.is_over(Instant::now()) {
                        tracing::error!("ZooKeeper at {} cannot be used: {error}", self.ensemble.connect);
                    }
                    tokio::time::sleep(REFUSAL_PAUSE).await;
                }
            }
        }
    }

    async fn open(&self, session: Option<SessionInfo>) -> Result<Client, NoSession> {
        let relay = Relay::start(Arc::clone(&self.servers)).await?;
        let is_new = session.is_none();
        let mut connector =
            Client::connector().with_session_timeout(self.ensemble.session_timeout).with_fail_eagerly();
        if let Some(session) = session {
            connector = connector.with_session(session);
        }
        let mut client = connector.connect(&relay.address().to_string()).await?;
        let (relay, states) = (Arc::new(relay), client.state_watcher());
        let kept = Arc::clone(&relay);
        tokio::spawn(async move {
            end_of(states).await;
            drop(kept);
        });
        if is_new {
            self.prepare(&client, &self.chroot).await?;
        }
        relay.confirm();
        if !self.chroot.is_empty() {
            let invalid = |_| Error::BadArguments(&"the chroot is not a valid path");
            client = client.chroot(self.chroot.clone()).map_err(invalid)?;
        }
        Ok(client)
    }

    /// Creates the folders again that were deleted during a session, if ZooKeeper still has the id of this cluster.
    pub(crate) async fn restore_folders(&self, client: &Client) -> Result<(), NoSession> {
        self.prepare(client, "").await
    }

    /// `chroot` is the path of the cluster as `client` sees it.
    async fn prepare(&self, client: &Client, chroot: &str) -> Result<(), NoSession> {
        self.check_cluster(client, chroot).await?;
        create_folders(client, chroot).await
    }

    async fn check_cluster(&self, client: &Client, chroot: &str) -> Result<(), NoSession> {
        let Some(expected) = self.cluster_id.get() else { return Ok(()) };
        let found = match client.get_data(&format!("{chroot}{}", ClusterIdZnode::PATH)).await {
            Ok((data, _)) => match ClusterIdZnode::decode(&data) {
                Ok(ClusterIdZnode(id)) if id == *expected => return Ok(()),
                Ok(ClusterIdZnode(id)) => format!("the cluster id {id}"),
                Err(error) => format!("a cluster id that cannot be read ({error})"),
            },
            Err(Error::NoNode) => "no cluster id".to_owned(),
            Err(error) => return Err(error.into()),
        };
        Err(NoSession::OtherCluster { expected: expected.clone(), found })
    }
}

/// Creates what is missing of the chroot and the folders. ZooKeeper checks the permission to create a znode before it looks
/// whether there is one, and `mkdir` goes up only as far as parents are missing.
async fn create_folders(client: &Client, chroot: &str) -> Result<(), NoSession> {
    // One after the other, they would take more than 30 round trips.
    let creations = FOLDERS.map(|folder| {
        AbortOnDropHandle::new(tokio::spawn(create_folder(client.clone(), format!("{chroot}{folder}"))))
    });
    for creation in creations {
        // A task has no result only when the runtime ends.
        creation.await.unwrap_or(Err(Error::ClientClosed.into()))?;
    }
    Ok(())
}

async fn create_folder(client: Client, path: String) -> Result<(), NoSession> {
    if client.check_stat(&path).await?.is_none() {
        client.mkdir(&path, &PERSISTENT).await.map_err(|error| NoSession::Folder(path, error))?;
    }
    Ok(())
}

/// Completes when a client has closed its session, or has given it up.
async fn end_of(mut states: StateWatcher) {
    while !states.state().is_terminated() {
        states.changed().await;
    }
}

/// Ends the session, so that its ephemeral znodes go at once.
pub(crate) async fn close(client: Client) {
    let states = client.state_watcher();
    drop(client);
    if tokio::time::timeout(CLOSE_TIMEOUT, end_of(states)).await.is_err() {
        tracing::warn!("ZooKeeper is not responding. The session will expire after its timeout");
    }
}

/// Creates a znode if it does not exist.
pub(crate) async fn create(client: &Client, path: &str, data: &[u8]) -> Result<(), Error> {
    match client.create(path, data, &PERSISTENT).await {
        Ok(_) | Err(Error::NodeExists) => Ok(()),
        Err(error) => Err(error),
    }
}
