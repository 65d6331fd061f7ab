//! Registered brokers and controllers.

use std::sync::Arc;

use imbl::OrdMap;
use protocol::records::RegisterControllerRecord;
use uuid::Uuid;

use crate::directory;
use crate::partition::PartitionRegistration;

/// One listener of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The name of the listener, in upper case.
    pub name: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
    /// PLAINTEXT 0, SSL 1, SASL_PLAINTEXT 2, SASL_SSL 3.
    pub security_protocol: i16,
}

/// The range of levels that a node supports for one feature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureRange {
    /// Feature name.
    pub name: String,
    /// Lowest supported level.
    pub min: i16,
    /// Highest supported level.
    pub max: i16,
}

/// The registration of a broker (Kafka's `BrokerRegistration`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerRegistration {
    /// Broker id.
    pub id: i32,
    /// The broker epoch: the offset of the registration record or, in ZooKeeper mode, the czxid of the
    /// broker's znode.
    pub epoch: i64,
    /// A random id of the broker's process.
    pub incarnation_id: Uuid,
    /// The listeners, in the order of the registration.
    pub listeners: Vec<Endpoint>,
    /// The supported feature levels, sorted by name.
    pub features: Vec<FeatureRange>,
    /// The rack, if one is configured.
    pub rack: Option<String>,
    /// Whether the broker is fenced. A fenced broker cannot be elected leader or join an ISR.
    pub fenced: bool,
    /// Whether the broker is in controlled shutdown, during which leadership moves to other brokers.
    pub in_controlled_shutdown: bool,
    /// Whether the broker runs in ZooKeeper mode during a migration.
    pub is_migrating_zk_broker: bool,
    /// The ids of the broker's online log directories, sorted. Empty if the broker registered none.
    pub directories: Vec<Uuid>,
    /// The directories that get no new replicas, sorted. `None` until the broker has reported them.
    pub cordoned_directories: Option<Vec<Uuid>>,
}

impl BrokerRegistration {
    /// Whether the broker may lead partitions and join an ISR.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// The listener with this name.
    pub fn listener(&self, name: &str) -> Option<&Endpoint> {
        self.listeners.iter().find(|listener| listener.name == name)
    }

    /// Whether this broker can serve a replica in `directory`.
    pub fn has_online_directory(&self, directory: Uuid) -> bool {
        directory::is_online(directory, &self.directories)
    }

    /// Whether the broker has a directory that may get new replicas.
    pub fn has_uncordoned_directory(&self) -> bool {
        let cordoned = self.cordoned_directories.as_deref().unwrap_or_default();
        self.directories.is_empty() || self.directories.iter().any(|directory| !cordoned.contains(directory))
    }

    /// Returns the directory to assign to a new replica. If the broker registered exactly one directory, the
    /// result is that directory. With several, the result is [`directory::UNASSIGNED`], which lets the broker
    /// choose. With none, the result is [`directory::MIGRATING`].
    pub fn default_directory(&self) -> Uuid {
        match self.directories.as_slice() {
            [] => directory::MIGRATING,
            [only] => *only,
            _ => directory::UNASSIGNED,
        }
    }
}

/// The registered brokers and controllers, by id.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterImage {
    /// All registered brokers, including fenced ones.
    pub brokers: OrdMap<i32, Arc<BrokerRegistration>>,
    /// The registered controllers (KIP-919). Their features are sorted by name.
    pub controllers: OrdMap<i32, Arc<RegisterControllerRecord>>,
}

impl ClusterImage {
    /// The broker with this id, even if it is fenced.
    pub fn broker(&self, id: i32) -> Option<&BrokerRegistration> {
        self.brokers.get(&id).map(AsRef::as_ref)
    }

    /// The replicas of a partition that are offline: their broker is fenced or unknown, or
    /// their directory has failed.
    pub fn offline_replicas(&self, partition: &PartitionRegistration) -> Vec<i32> {
        let is_offline = |id: &&i32| match self.broker(**id) {
            Some(broker) => {
                let directory = partition.directory(**id);
                broker.fenced || directory.is_some_and(|directory| !broker.has_online_directory(directory))
            }
            None => true,
        };
        partition.replicas.iter().filter(is_offline).copied().collect()
    }

    /// Whether the broker is registered, not fenced and not shutting down.
    pub fn is_active(&self, id: i32) -> bool {
        self.broker(id).is_some_and(BrokerRegistration::is_active)
    }
}
