//! Opens this node's ZooKeeper sessions, and checks that they reach the right cluster.
//!
//! A ZooKeeper client gives up when no server responds for longer than the session timeout. Its session may
//! still be alive, because only ZooKeeper can expire a session, and sessions survive an outage of the whole
//! ensemble. The next client therefore tries to resume the same session first.
//!
//! Invariant: once this node knows its cluster id, it rejects a ZooKeeper that has a different cluster id or
//! none. Otherwise, if ZooKeeper lost its data, the controller would conclude that all topics were deleted.
//!
//! A node has two sessions, one for its broker and one for the controller election, and both are opened here.
//! They share the highest zxid that this node has seen, and reject a server that is behind it.

pub(crate) mod reader;
pub(crate) mod survey;
#[cfg(test)]
mod tests;
pub(crate) mod watcher;
pub(crate) mod writer;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::try_join_all;
use metadata::zookeeper::znode::ClusterIdZnode;
use net::LogPause;
use parking_lot::Mutex;
use tokio::time::Instant;
use zookeeper::client::{Client, CreateMode, Error, Security, Servers, Session};

/// The parent znodes that every broker creates at startup.
const PARENT_PATHS: [&str; 13] = [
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

/// The other znodes that Apache Kafka creates at startup. They are needed only with `zookeeper.set.acl`:
/// everyone can create a znode under the root, and would then own the ACLs or tokens below it.
const RESERVED: [&str; 5] = [
    "/latest_producer_id_block",
    "/kafka-acl-changes",
    "/kafka-acl-extended-changes",
    "/delegation_token/tokens",
    "/delegation_token/token_changes",
];
/// Each of these has a child for each of the [`RESOURCE_TYPES`], which are reserved too.
const ACL_PARENT_PATHS: [&str; 2] = ["/kafka-acl", "/kafka-acl-extended/prefixed"];
const RESOURCE_TYPES: [&str; 6] = ["Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User"];

/// The pause before a retry.
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The backoff after this node has rejected a new ZooKeeper session, for example because ZooKeeper has the
/// wrong cluster id.
pub(crate) const REJECTION_BACKOFF: Duration = Duration::from_secs(1);
/// How long a shutdown waits for ZooKeeper to close the session. If ZooKeeper does not respond in time, this
/// node's ephemeral znodes stay until the session expires.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How this node reaches ZooKeeper.
#[derive(Clone, Debug)]
pub struct Ensemble {
    /// `zookeeper.connect`: addresses, and perhaps a chroot.
    pub connect: String,
    /// `zookeeper.session.timeout.ms`.
    pub session_timeout: Duration,
    /// TLS, the login and the ACLs of new znodes.
    pub security: Security,
}

impl Ensemble {
    /// An ensemble that needs neither TLS nor a login.
    #[cfg(test)]
    pub(crate) fn open(connect: String, session_timeout: Duration) -> Self {
        Self { connect, session_timeout, security: Security::default() }
    }

    pub(crate) fn servers(&self) -> Arc<Servers> {
        Servers::new(&self.connect, self.session_timeout, self.security.clone())
    }
}

/// Opens this node's ZooKeeper sessions. Clones share the expected cluster id, and what is known about the
/// ZooKeeper servers.
#[derive(Clone, Debug)]
pub(crate) struct Sessions {
    pub(crate) ensemble: Ensemble,
    servers: Arc<Servers>,
    cluster_id: Arc<OnceLock<String>>,
    /// Why the last attempt that a server responded to has failed.
    last_rejection: Arc<Mutex<Option<String>>>,
    warned: Arc<LogPause>,
}

/// Why there is no session that this node can use.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoSession {
    #[error(transparent)]
    Client(#[from] Error),
    #[error("{0} cannot be created: {1}")]
    ParentPath(String, Error),
    #[error(
        "it has {found}, but this broker belongs to the cluster {expected}. ZooKeeper has lost its data, or \
         is a different ensemble. The broker keeps serving its records, but the metadata cannot change \
         until that data is restored"
    )]
    OtherCluster { expected: String, found: String },
}

impl Sessions {
    pub(crate) fn new(ensemble: Ensemble) -> Self {
        Self {
            servers: ensemble.servers(),
            last_rejection: Arc::default(),
            cluster_id: Arc::default(),
            warned: Arc::default(),
            ensemble,
        }
    }

    /// Sets the cluster id that all later sessions must find in ZooKeeper. Only the first call has an effect.
    /// Returns the id from that first call.
    pub(crate) fn belong_to(&self, cluster_id: String) -> &str {
        self.cluster_id.get_or_init(|| cluster_id)
    }

    /// Resumes `session`, or starts a new one if it has expired. Retries forever.
    pub(crate) async fn connect(&self, session: &mut Option<Session>) -> Client {
        loop {
            match self.open(session.as_ref()).await {
                Ok(client) => {
                    tracing::info!(
                        target: "kafka.zookeeper.ZooKeeperClient",
                        "[ZooKeeperClient Kafka server] Connected. Session 0x{:x}",
                        client.session().id
                    );
                    *session = Some(client.session().clone());
                    return client;
                }
                Err(NoSession::Client(Error::SessionExpired)) if session.is_some() => {
                    tracing::warn!(
                        "The session with ZooKeeper has expired, because ZooKeeper has not heard from this node within \
                         zookeeper.session.timeout.ms"
                    );
                    *session = None;
                }
                // The client has already logged each server that failed.
                Err(NoSession::Client(Error::NoHosts)) => tokio::time::sleep(RETRY_BACKOFF).await,
                Err(error) => {
                    if self.warned.is_over(Instant::now()) {
                        tracing::error!("ZooKeeper at {} cannot be used: {error}", self.ensemble.connect);
                    }
                    *self.last_rejection.lock() = Some(error.to_string());
                    tokio::time::sleep(REJECTION_BACKOFF).await;
                }
            }
        }
    }

    pub(crate) fn last_rejection(&self) -> Option<String> {
        self.last_rejection.lock().clone()
    }

    async fn open(&self, session: Option<&Session>) -> Result<Client, NoSession> {
        let client = Client::open(Arc::clone(&self.servers), session).await?;
        if session.is_none() {
            self.create_parents(&client).await?;
        }
        client.share_zxids();
        Ok(client)
    }

    /// Creates the chroot and the [`PARENT_PATHS`] where missing. Fails without creating anything if
    /// ZooKeeper has the wrong cluster id.
    pub(crate) async fn create_parents(&self, client: &Client) -> Result<(), NoSession> {
        self.check_cluster(client).await?;

        let mut paths = Vec::from(PARENT_PATHS.map(str::to_owned));
        if self.ensemble.security.always_sets_acl() {
            paths.extend(RESERVED.map(str::to_owned));
            paths.extend(
                ACL_PARENT_PATHS
                    .iter()
                    .flat_map(|parent| RESOURCE_TYPES.map(|name| format!("{parent}/{name}"))),
            );
        }

        // Create them concurrently. In sequence, they would take more than 30 round trips.
        let creations = try_join_all(paths.iter().map(|path| self.create_parent(client, path)));
        creations.await.map(drop)
    }

    async fn create_parent(&self, client: &Client, path: &str) -> Result<(), NoSession> {
        let failed = |error| NoSession::ParentPath(format!("{}{path}", self.servers.chroot()), error);
        client.create_all(path).await.map_err(failed)
    }

    async fn check_cluster(&self, client: &Client) -> Result<(), NoSession> {
        let Some(expected) = self.cluster_id.get() else { return Ok(()) };

        let found = match client.get_data(ClusterIdZnode::PATH).await {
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

/// Closes the session, so that its ephemeral znodes are deleted immediately.
pub(crate) async fn close(client: Client) {
    if tokio::time::timeout(CLOSE_TIMEOUT, client.close()).await.is_err() {
        tracing::warn!("ZooKeeper is not responding. The session will expire after its timeout");
    }
}

/// Creates a znode if it does not exist.
pub(crate) async fn create(client: &Client, path: &str, data: &[u8]) -> Result<(), Error> {
    match client.create(path, data, CreateMode::Persistent).await {
        Ok(_) | Err(Error::NodeExists) => Ok(()),
        Err(error) => Err(error),
    }
}
