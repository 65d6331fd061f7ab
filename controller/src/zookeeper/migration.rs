//! Reads a cluster's metadata for the migration to KRaft mode, and freezes it in ZooKeeper in the meantime.
//!
//! The nodes are converted one by one. Each reads ZooKeeper at a different time, but all must see the same
//! metadata. The first node therefore freezes the metadata by creating `/controller` as a persistent znode,
//! as a KRaft controller does in Apache Kafka's migration. No broker can then become the controller, so the
//! metadata cannot change, and a broker that is started by mistake serves nothing.
//!
//! Each converted node has a child znode under `/controller`. A rollback removes the node's child znode, and
//! `/controller` itself is deleted only with the last one.

use std::time::{SystemTime, UNIX_EPOCH};

use metadata::zookeeper::migration::{Migrated, to_kraft};
use metadata::zookeeper::znode::{ClusterIdZnode, ControllerZnode, ZnodeError};
use metadata::zookeeper::{Tree, Znode};
use zookeeper::client::{Client, CreateMode, Error};

use crate::kraft::format::FIRST_EPOCH;
use crate::store::zookeeper::session::reader::Reader;
use crate::store::zookeeper::session::survey::Survey;
use crate::store::zookeeper::session::{Ensemble, close};

/// The znode in which Apache Kafka's own migration keeps its progress.
const KAFKAS_MIGRATION: &str = "/migration";
const BROKERS: &str = "/brokers/ids";
const DELETIONS: &str = "/admin/delete_topics";

/// Why a migration, or its rollback, has failed.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// ZooKeeper does not respond, or refuses a request.
    #[error("ZooKeeper at {0}: {1}")]
    Client(String, #[source] Error),
    /// There is no cluster at this path.
    #[error(
        "There is no Kafka cluster in ZooKeeper at {0}. Does the address need a chroot path, such as {0}/kafka?"
    )]
    NoCluster(String),
    /// Brokers are running.
    #[error(
        "The cluster is not stopped: the brokers {0} are registered in ZooKeeper. Stop them. If one was \
         killed, wait until its session has expired (zookeeper.session.timeout.ms)"
    )]
    Running(String),
    /// Apache Kafka is migrating the cluster, or has already done so.
    #[error(
        "Apache Kafka has begun to migrate this cluster to KRaft mode. Finish that migration with Apache Kafka 3.9"
    )]
    Elsewhere,
    /// Another node was converted with different voters, which would split the cluster.
    #[error(
        "Node {0} was converted with the voters {1}. Specify the same voters, or use --no-initial-controllers"
    )]
    OtherQuorum(String, String),
    /// Some znodes cannot be converted.
    #[error("Some znodes cannot be read, and nothing was changed:{}", .0.iter().map(|(path, error)| format!("\n  {path}: {error}")).collect::<String>())]
    Unreadable(Vec<(String, ZnodeError)>),
}

/// The state of a cluster that is being migrated.
#[derive(Clone, Debug)]
pub struct Departure {
    /// The id of the cluster.
    pub cluster_id: String,
    /// When the first node began the migration, in ms since 1970. It is the same for all nodes.
    pub since_ms: i64,
    /// Whether no node has migrated before this one.
    pub is_first: bool,
    /// The metadata.
    pub migrated: Migrated,
}

/// Reads the metadata of a stopped cluster. Also freezes the metadata in ZooKeeper, so that no controller can
/// change it until [`undo`] is called. `node_id` is the node that is being migrated.
///
/// # Errors
/// See [`MigrationError`]. A failed call rolls back its own changes in ZooKeeper.
pub async fn begin(ensemble: &Ensemble, node_id: i32) -> Result<Departure, MigrationError> {
    let session = MigrationSession::new(ensemble).await?;
    let departure = session.depart(node_id).await;
    close(session.client).await;
    departure
}

/// Records in ZooKeeper that a node has been converted to KRaft mode. `voters` has the sorted ids of the new
/// quorum's voters, or is empty if the node does not know them.
///
/// # Errors
/// ZooKeeper does not respond, or another node has other voters.
pub async fn enrol(ensemble: &Ensemble, node_id: i32, voters: &[i32]) -> Result<(), MigrationError> {
    let session = MigrationSession::new(ensemble).await?;
    let enrolled = session.enrol(node_id, voters).await;
    close(session.client).await;
    enrolled
}

/// Records that a node has been converted back to ZooKeeper mode, and returns the nodes that are still in
/// KRaft mode. Once there are none, the metadata is unfrozen, and brokers can run in ZooKeeper mode again.
///
/// # Errors
/// ZooKeeper does not respond, or there is no such cluster.
pub async fn undo(ensemble: &Ensemble, node_id: i32) -> Result<Vec<String>, MigrationError> {
    let session = MigrationSession::new(ensemble).await?;
    let undone = session.roll_back(node_id).await;
    close(session.client).await;
    undone
}

/// The id of the cluster in ZooKeeper.
///
/// # Errors
/// ZooKeeper does not respond, or there is no cluster.
pub async fn cluster_id(ensemble: &Ensemble) -> Result<String, MigrationError> {
    let MigrationSession { client, cluster_id, .. } = MigrationSession::new(ensemble).await?;
    close(client).await;
    Ok(cluster_id)
}

/// A short-lived ZooKeeper session for one migration command. Unlike a broker's session, it does not create
/// missing parent znodes.
struct MigrationSession {
    client: Client,
    connect: String,
    cluster_id: String,
}

impl MigrationSession {
    async fn new(ensemble: &Ensemble) -> Result<Self, MigrationError> {
        let connect = ensemble.connect.clone();
        let failed = |error| MigrationError::Client(connect.clone(), error);
        let client = Client::open_without_retries(ensemble.servers()).await.map_err(failed)?;

        match client.get_data(ClusterIdZnode::PATH).await {
            Ok((data, _)) => {
                let ClusterIdZnode(cluster_id) = ClusterIdZnode::decode(&data).map_err(|error| {
                    MigrationError::Unreadable(vec![(ClusterIdZnode::PATH.to_owned(), error)])
                })?;
                Ok(Self { client, connect, cluster_id })
            }
            Err(Error::NoNode) => Err(MigrationError::NoCluster(connect)),
            Err(error) => Err(failed(error)),
        }
    }

    fn failed(&self, error: Error) -> MigrationError {
        MigrationError::Client(self.connect.clone(), error)
    }

    async fn depart(&self, node_id: i32) -> Result<Departure, MigrationError> {
        self.require_stopped().await?;
        let (since_ms, is_first) = self.freeze(node_id).await?;

        // Read the metadata. If the read fails, undo the freeze, but only if this call has made it. A freeze
        // from an earlier call must stay, because other nodes may depend on it.
        let migrated = self.read().await;
        if migrated.is_err() && is_first {
            self.roll_back(node_id).await?;
        }
        Ok(Departure { cluster_id: self.cluster_id.clone(), since_ms, is_first, migrated: migrated? })
    }

    async fn read(&self) -> Result<Migrated, MigrationError> {
        // Check again that no broker is running, because one may have started just before the metadata was
        // frozen.
        self.require_stopped().await?;

        let failed = |error| self.failed(error);
        let (mut tree, _) =
            Reader::new(self.client.clone()).survey(Survey::of_everything()).await.map_err(failed)?;
        self.add_deletions(&mut tree).await.map_err(failed)?;
        to_kraft(&tree).map_err(MigrationError::Unreadable)
    }

    async fn add_deletions(&self, tree: &mut Tree) -> Result<(), Error> {
        for name in self.children(DELETIONS).await? {
            tree.put(format!("{DELETIONS}/{name}"), Znode::default());
        }
        Ok(())
    }

    async fn children(&self, parent: &str) -> Result<Vec<String>, Error> {
        match self.client.get_children(parent).await {
            Err(Error::NoNode) => Ok(Vec::new()),
            response => Ok(response?.0),
        }
    }

    /// Fails if any broker is registered.
    async fn require_stopped(&self) -> Result<(), MigrationError> {
        let mut brokers = self.children(BROKERS).await.map_err(|error| self.failed(error))?;
        brokers.sort();
        if brokers.is_empty() { Ok(()) } else { Err(MigrationError::Running(brokers.join(", "))) }
    }

    /// Freezes the metadata by creating a persistent `/controller`, unless that already exists. Returns the
    /// creation time of the znode, and whether this call has created it.
    async fn freeze(&self, node_id: i32) -> Result<(i64, bool), MigrationError> {
        if let Some(frozen) = self.frozen().await? {
            return Ok((frozen.timestamp_ms, false));
        }

        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let timestamp_ms = i64::try_from(now.as_millis()).unwrap_or(0);
        let frozen = ControllerZnode { broker_id: node_id, timestamp_ms, kraft_epoch: FIRST_EPOCH };
        match self.client.create(ControllerZnode::PATH, &frozen.encode(), CreateMode::Persistent).await {
            Ok(_) => Ok((timestamp_ms, true)),
            Err(Error::NodeExists) => Err(MigrationError::Running("that have just started".to_owned())),
            Err(error) => Err(self.failed(error)),
        }
    }

    /// The persistent `/controller` from an earlier migration step, if there is one.
    async fn frozen(&self) -> Result<Option<ControllerZnode>, MigrationError> {
        let failed = |error| self.failed(error);
        if self.client.exists(KAFKAS_MIGRATION).await.map_err(failed)?.is_some() {
            return Err(MigrationError::Elsewhere);
        }

        let (data, stat) = match self.client.get_data(ControllerZnode::PATH).await {
            Err(Error::NoNode) => return Ok(None),
            response => response.map_err(failed)?,
        };
        let controller = ControllerZnode::decode(&data)
            .map_err(|error| MigrationError::Unreadable(vec![(ControllerZnode::PATH.to_owned(), error)]))?;
        match stat.ephemeral_owner {
            0 => Ok(Some(controller)),
            _ => Err(MigrationError::Running(controller.broker_id.to_string())),
        }
    }

    async fn enrol(&self, node_id: i32, voters: &[i32]) -> Result<(), MigrationError> {
        let failed = |error| self.failed(error);
        // Check that this node's voter list matches those of the nodes that were converted before. A node
        // that does not know the voters has an empty list, which is not compared.
        let own = if voters.is_empty() { String::new() } else { format!("{voters:?}") };
        for other in self.children(ControllerZnode::PATH).await.map_err(failed)? {
            let (data, _) = self.client.get_data(&converted(&other)).await.map_err(failed)?;
            let theirs = String::from_utf8_lossy(&data).into_owned();
            if !own.is_empty() && !theirs.is_empty() && own != theirs && other != node_id.to_string() {
                return Err(MigrationError::OtherQuorum(other, theirs));
            }
        }

        let path = converted(node_id);
        self.delete(&path).await?;
        self.client.create(&path, own.as_bytes(), CreateMode::Persistent).await.map(drop).map_err(failed)
    }

    async fn roll_back(&self, node_id: i32) -> Result<Vec<String>, MigrationError> {
        match self.frozen().await {
            Ok(Some(_)) => {}
            // The metadata is not frozen, so there is nothing to roll back. The brokers may already be
            // running again.
            Ok(None) | Err(MigrationError::Running(_)) => return Ok(Vec::new()),
            Err(error) => return Err(error),
        }

        self.delete(&converted(node_id)).await?;
        let others = self.children(ControllerZnode::PATH).await.map_err(|error| self.failed(error))?;
        if others.is_empty() {
            self.delete(ControllerZnode::PATH).await?;
        }
        Ok(others)
    }

    async fn delete(&self, path: &str) -> Result<(), MigrationError> {
        match self.client.delete(path, None).await {
            Ok(()) | Err(Error::NoNode) => Ok(()),
            Err(error) => Err(self.failed(error)),
        }
    }
}

/// The path of the znode that marks a node as converted to KRaft mode.
fn converted(node_id: impl std::fmt::Display) -> String {
    format!("{}/{node_id}", ControllerZnode::PATH)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use ::zookeeper::{Config, Service};
    use metadata::zookeeper::znode::{Assignment, TopicZnode};
    use uuid::Uuid;

    use super::*;

    /// A server in memory with a cluster that has one topic.
    async fn cluster() -> (Service, Ensemble, Client) {
        let keys = [("clientPortAddress", "127.0.0.1"), ("clientPort", "0")];
        let keys = keys.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let server = Service::start(Config::new(BTreeMap::from(keys)).unwrap()).await.unwrap();
        let connect = format!("{}/kafka", server.address());
        let tool = Client::connect(&connect).await.unwrap();
        let partitions = BTreeMap::from([(0, Assignment { replicas: vec![1], ..Assignment::default() })]);
        let topic = TopicZnode { topic_id: Some(Uuid::from_u128(1 << 70)), partitions };
        for (path, data) in [
            (ClusterIdZnode::PATH, ClusterIdZnode("cluster".to_owned()).encode()),
            ("/brokers/topics/t", topic.encode()),
        ] {
            tool.create_all(path.rsplit_once('/').unwrap().0).await.unwrap();
            tool.create(path, &data, CreateMode::Persistent).await.unwrap();
        }
        tool.create_all(BROKERS).await.unwrap();
        let ensemble = Ensemble::open(connect, Duration::from_secs(5));
        (server, ensemble, tool)
    }

    #[tokio::test]
    async fn migration_freezes_the_zookeeper_metadata_until_the_last_node_is_rolled_back() {
        let (_server, ensemble, tool) = cluster().await;
        let first = begin(&ensemble, 1).await.unwrap();
        assert_eq!((first.cluster_id.as_str(), first.is_first), ("cluster", true));
        let (_, controller) = tool.get_data(ControllerZnode::PATH).await.unwrap();
        assert_eq!(controller.ephemeral_owner, 0, "nobody else can be the controller");
        let second = begin(&ensemble, 2).await.unwrap();
        assert!(!second.is_first);
        assert_eq!((second.since_ms, second.migrated.records()), (first.since_ms, first.migrated.records()));
        enrol(&ensemble, 2, &[]).await.unwrap();
        enrol(&ensemble, 1, &[1]).await.unwrap();
        assert!(
            matches!(enrol(&ensemble, 2, &[2]).await, Err(MigrationError::OtherQuorum(node, _)) if node == "1")
        );
        assert_eq!(undo(&ensemble, 1).await.unwrap(), ["2"]);
        assert!(!begin(&ensemble, 1).await.unwrap().is_first, "node 2 has the metadata already");
        for _ in 0..2 {
            undo(&ensemble, 2).await.unwrap();
            assert_eq!(tool.exists(ControllerZnode::PATH).await.unwrap(), None);
        }
    }

    #[tokio::test]
    async fn failed_migration_leaves_zookeeper_unchanged() {
        let (server, ensemble, tool) = cluster().await;
        let begin_error = async || begin(&ensemble, 1).await.unwrap_err();
        let ephemeral = CreateMode::Ephemeral;
        tool.create("/brokers/ids/7", b"", ephemeral).await.unwrap();
        assert!(matches!(begin_error().await, MigrationError::Running(brokers) if brokers == "7"));
        assert_eq!(tool.exists(ControllerZnode::PATH).await.unwrap(), None);
        tool.delete("/brokers/ids/7", None).await.unwrap();

        let controller = ControllerZnode { broker_id: 8, timestamp_ms: 1, kraft_epoch: -1 };
        tool.create(ControllerZnode::PATH, &controller.encode(), ephemeral).await.unwrap();
        assert!(matches!(begin_error().await, MigrationError::Running(brokers) if brokers == "8"));
        undo(&ensemble, 1).await.unwrap();
        tool.delete(ControllerZnode::PATH, None).await.unwrap();

        tool.create("/brokers/topics/bad", b"{", CreateMode::Persistent).await.unwrap();
        assert!(matches!(begin_error().await, MigrationError::Unreadable(znodes) if znodes.len() == 1));
        assert_eq!(tool.exists(ControllerZnode::PATH).await.unwrap(), None, "it was taken back");
        tool.create(KAFKAS_MIGRATION, b"{}", CreateMode::Persistent).await.unwrap();
        assert!(matches!(begin_error().await, MigrationError::Elsewhere));

        let elsewhere = Ensemble { connect: format!("{}/other", server.address()), ..ensemble.clone() };
        assert!(matches!(begin(&elsewhere, 1).await, Err(MigrationError::NoCluster(_))));
        let root = Client::connect(&server.address().to_string()).await.unwrap();
        assert_eq!(root.exists("/other").await.unwrap(), None);
    }
}
