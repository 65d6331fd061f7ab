//! The cluster: its nodes, and the state of each feature of the control API.

mod access;
mod changes;
mod clock;
mod disks;
mod events;
mod expect;
mod exploration;
mod faults;
mod first_coordinators;
mod groups;
mod leaders;
mod links;
mod node_state;
mod nodes;
mod port;
mod records;
mod request_log;
pub(crate) mod route;
mod rules;
mod schema_registry;
mod service;
mod settings;
mod slot;
mod snapshots;
mod source;
mod topics;
mod zookeeper_server;

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};

use broker::BrokerService;
use dashboard::Dashboard;
use net::HttpConnection;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Notify, mpsc, watch};

pub use self::access::*;
pub use self::clock::*;
pub use self::disks::*;
pub use self::events::*;
pub use self::expect::*;
#[doc(hidden)]
pub use self::exploration::exchange;
pub use self::groups::*;
pub use self::leaders::*;
pub use self::links::*;
pub use self::node_state::NodeState;
pub use self::nodes::*;
pub use self::records::*;
pub use self::request_log::*;
use self::route::Route;
pub use self::rules::*;
pub(crate) use self::schema_registry::REGISTRY_PATH;
pub use self::settings::{Settings, SettingsChange};
pub use self::slot::{Running, Slot};
pub use self::snapshots::*;
pub use self::topics::*;
pub use self::zookeeper_server::*;
use crate::problem::Problem;

/// Who may modify the cluster through the control API, as set by `--steer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Steer {
    /// Programs on this machine.
    Loopback,
    /// Anyone who can reach a port.
    All,
    /// Nobody.
    Off,
}

/// The configuration of a cluster, which does not change while it runs.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    /// The id and the directory of each node, in the order in which they start.
    pub nodes: Vec<(i32, PathBuf)>,
    /// The host name that the user has configured for the cluster. It is accepted in the Host header of HTTP
    /// requests.
    pub host: String,
    /// The value of `--steer`. `None` if the option is not set.
    pub steer: Option<Steer>,
    /// If set, clients are offered only the API versions of this older Kafka release.
    pub apis: Option<broker::injection::Release>,
    /// The initial settings. They override the defaults and, if the cluster starts from a snapshot, the
    /// settings in that snapshot.
    pub settings: SettingsChange,
    /// Whether the cluster has TLS, SASL or an authorizer.
    pub is_protected: bool,
    /// Whether every client listener requires SASL authentication.
    pub has_only_sasl: bool,
    /// The credentials generated for `--security-protocol`.
    pub access: Access,
    /// The SCRAM mechanism that the client settings name in place of PLAIN. The brokers must have it enabled.
    pub client_mechanism: Option<protocol::scram::ScramMechanism>,
    /// The rack of each node that has one.
    pub racks: std::collections::BTreeMap<i32, String>,
    /// The initial one-way delay between different racks.
    pub rack_delay: std::time::Duration,
    /// The number of voters in KRaft mode. They are the first entries of `nodes`.
    pub controllers: usize,
    /// Whether the metadata is in ZooKeeper.
    pub has_zookeeper: bool,
    /// Whether all data and metadata is deleted when the cluster shuts down. Only such a cluster can be
    /// reset.
    pub is_throw_away: bool,
    /// The limits of the whole process.
    pub capacity: broker::Capacity,
}

/// Runs a node on the calling thread, until [`Slot::stop_signal`] is cancelled or its process is killed. An
/// error describes why the node failed.
pub type Launcher = dyn Fn(&Arc<Slot>) -> Result<(), String> + Send + Sync;

/// A cluster of nodes in this process.
pub struct Cluster {
    pub(crate) setup: Setup,
    pub(crate) dashboard: Arc<Dashboard>,
    /// The runtime that accepts connections. It belongs to no node. Spawn only light work on it, because
    /// anything slow would delay new connections.
    runtime: Handle,
    slots: Vec<Arc<Slot>>,
    http_handler: Arc<port::HttpQueue>,
    launcher: OnceLock<Arc<Launcher>>,
    /// Set when the cluster shuts down. No node may start after that.
    is_shut_down: AtomicBool,
    /// Set until the file of `--apply` has been applied.
    pub(crate) is_preparing: AtomicBool,
    /// Serializes the calls that start or stop nodes, and other calls during which no node may start or stop,
    /// such as taking a snapshot.
    lifecycle_lock: Mutex<()>,
    /// Notified whenever something has happened that a test may wait for.
    changed: Arc<Notify>,
    /// The error of a node that has failed. Setting it shuts the cluster down. It is not set if the node
    /// fails after a test has injected a fault.
    failure: watch::Sender<Option<String>>,
    scram: ScramUsers,
    has_explained_localhost: AtomicBool,
    rules: rules::Rules,
    schemas: schema_registry::SchemaRegistry,
    request_log: Arc<broker::request_log::RequestLog>,
    events: events::Events,
    links: links::Links,
    first_coordinators: first_coordinators::FirstCoordinators,
    partition_locks: leaders::PartitionLocks,
    leader_moves: leaders::MoveLocks,
    zookeeper: zookeeper_server::BuiltInServer,
    clock: clock::Clock,
    snapshots: snapshots::Snapshots,
    exploration: OnceLock<exploration::Exploration>,
}

impl Cluster {
    pub(crate) fn new(setup: Setup, runtime: Handle, connections: mpsc::Sender<HttpConnection>) -> Arc<Self> {
        let changed = Arc::new(Notify::new());
        let cluster = Arc::new_cyclic(|cluster: &Weak<Self>| Self {
            slots: setup.nodes.iter().map(|(id, dir)| Slot::new(*id, dir.clone(), cluster.clone())).collect(),
            http_handler: port::HttpQueue::new(connections, &setup),
            dashboard: Dashboard::new(&setup.host),
            schemas: schema_registry::SchemaRegistry::new(cluster.clone(), setup.capacity.memory_bytes),
            setup,
            runtime,
            launcher: OnceLock::new(),
            is_shut_down: AtomicBool::new(false),
            is_preparing: AtomicBool::new(false),
            lifecycle_lock: Mutex::default(),
            changed: changed.clone(),
            failure: watch::Sender::default(),
            scram: ScramUsers::default(),
            has_explained_localhost: AtomicBool::new(false),
            rules: rules::Rules::default(),
            request_log: broker::request_log::RequestLog::new(changed),
            events: events::Events::default(),
            links: links::Links::default(),
            first_coordinators: first_coordinators::FirstCoordinators::default(),
            partition_locks: leaders::PartitionLocks::default(),
            leader_moves: leaders::MoveLocks::default(),
            zookeeper: zookeeper_server::BuiltInServer::default(),
            clock: clock::Clock::default(),
            snapshots: snapshots::Snapshots::default(),
            exploration: OnceLock::new(),
        });
        cluster.restore_settings(Settings::default().with(cluster.setup.settings));
        cluster.add_racks();
        cluster
    }

    /// Returns the slots of the nodes, in the order of [`Setup::nodes`].
    pub fn slots(&self) -> &[Arc<Slot>] {
        &self.slots
    }

    fn slot(&self, node: i32) -> Result<&Arc<Slot>, Problem> {
        self.slots.iter().find(|slot| slot.id() == node).ok_or_else(|| {
            let known: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
            Problem::not_found("node", format!("there is no node {node}; the nodes are {known:?}"))
        })
    }

    /// Returns the brokers that are neither frozen nor down. Do not hold on to them: a killed node's
    /// directory stays locked as long as a reference to its broker exists.
    fn brokers(&self) -> impl Iterator<Item = (&Arc<Slot>, Arc<BrokerService>)> {
        self.slots.iter().filter_map(|slot| Some((slot, slot.running()?.broker)))
    }
}

/// Returns all routes. The first route that matches a request handles it.
pub(crate) fn routes() -> Vec<Route> {
    let areas = [
        nodes::routes(),
        rules::routes(),
        request_log::routes(),
        events::routes(),
        expect::routes(),
        topics::routes(),
        records::routes(),
        groups::routes(),
        leaders::routes(),
        links::routes(),
        disks::routes(),
        zookeeper_server::routes(),
        clock::routes(),
        settings::routes(),
        snapshots::routes(),
        exploration::routes(),
    ];
    areas.into_iter().flatten().collect()
}
