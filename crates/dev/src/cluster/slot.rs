//! The state of a node that survives its restarts: its ports, directory and injected faults.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use broker::{BrokerService, ClusterClock, Front};
use controller::ControllerHandle;
use metadata::MetadataDelta;
use net::dev::process::Process;
use net::tasks::Tasks;
use net::{BindError, Bounds, Listener};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::faults::NodeFaults;
use super::node_state::NodeState;
use super::port::{HttpHandoff, Port};
use super::service::FaultInjectingService;

/// A node that is ready for clients.
#[derive(Clone)]
pub struct Running {
    /// Its broker.
    pub broker: Arc<BrokerService>,
    /// Its controller, which only observes the metadata if the node is not a voter.
    pub controller: ControllerHandle,
    /// The runtime of its broker. Spawn work for the broker here, so that it is dropped when the node is
    /// killed.
    pub runtime: Handle,
    /// The advertised address of each listener for clients.
    pub addresses: Vec<String>,
    /// `broker.rack`.
    pub rack: Option<String>,
}

/// The state of one run of a node, from its start until it stops or is killed.
#[derive(Default)]
pub(super) struct RunState {
    pub(super) process: Option<Arc<Process>>,
    pub(super) stop: CancellationToken,
    /// Whether the node reacts to `stop`. This is false while the node waits for ZooKeeper at startup, so it
    /// can then only be killed.
    pub(super) watches_stop: bool,
    pub(super) running: Option<Running>,
    /// Why the node has failed.
    pub(super) failure: Option<String>,
    /// `addresses` and `rack` keep their values while the node is down.
    pub(super) addresses: Vec<String>,
    pub(super) rack: Option<String>,
}

/// The state of one node that survives its restarts.
pub struct Slot {
    id: i32,
    dir: PathBuf,
    cluster: Weak<Cluster>,
    pub(super) state: watch::Sender<NodeState>,
    pub(super) life: Mutex<RunState>,
    pub(super) ports: Mutex<Vec<Arc<Port>>>,
    pub(super) faults: Arc<NodeFaults>,
}

impl Slot {
    pub(super) fn new(id: i32, dir: PathBuf, cluster: Weak<Cluster>) -> Arc<Self> {
        let state = watch::Sender::new(NodeState::Starting);
        let (life, ports, faults) = Default::default();
        Arc::new(Self { id, dir, cluster, state, life, ports, faults })
    }

    /// `node.id`.
    pub fn id(&self) -> i32 {
        self.id
    }

    /// The directory of the node, unless the user has set `log.dirs`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The number of nodes in the cluster.
    pub fn cluster_size(&self) -> usize {
        self.cluster.upgrade().map_or(1, |cluster| cluster.slots.len())
    }

    /// The state of the node.
    pub fn state(&self) -> NodeState {
        *self.state.borrow()
    }

    /// The node, if its state is `running`.
    pub(super) fn running(&self) -> Option<Running> {
        (self.state() == NodeState::Running).then(|| self.life.lock().running.clone()).flatten()
    }

    /// Returns the token that is cancelled to request a graceful shutdown. Once the node has called this, the
    /// cluster relies on it to react to the token.
    pub fn stop_signal(&self) -> CancellationToken {
        let mut life = self.life.lock();
        life.watches_stop = true;
        life.stop.clone()
    }

    /// Returns the listener with this name or port, and binds its port on the first call. The port stays
    /// bound across restarts, so even with port 0 the node keeps its port number. With `for_clients`, the
    /// port also serves HTTP.
    ///
    /// # Errors
    ///
    /// The port cannot be bound.
    pub async fn listener(
        &self,
        name: &str,
        (host, port): (&str, u16),
        for_clients: bool,
    ) -> Result<Listener, BindError> {
        // Reuse the port of an earlier run.
        let is_it = |known: &&Arc<Port>| known.name() == name || known.address.port() == port;
        let known = self
            .ports
            .lock()
            .iter()
            .find(is_it)
            .filter(|known| known.http().is_some() == for_clients)
            .cloned();
        if let Some(known) = known {
            return Ok(known.listener());
        }

        let failed = |source| BindError { host: host.to_owned(), port, source };
        let cluster = self.cluster.upgrade().ok_or_else(|| failed(std::io::ErrorKind::Interrupted.into()))?;
        let setup = &cluster.setup;
        let peeks_first = setup.is_protected;
        let faults = self.faults.clone();
        let has_http_clients =
            if setup.is_protected { Arc::default() } else { cluster.http_handler.has_http_clients.clone() };
        let http = for_clients.then(|| HttpHandoff {
            http_handler: cluster.http_handler.clone(),
            peeks_first,
            faults,
            has_http_clients,
        });

        // The socket outlives the node, so it belongs to the cluster's runtime.
        let host = host.to_owned();
        let binding = cluster.runtime.spawn(async move { Listener::bind(&host, port).await });
        let listener = binding.await.map_err(|error| failed(error.into()))??;
        let node = (cluster.links.node(self.id), self.state.subscribe());
        let bound = Port::new(name, listener, http, node, &cluster.runtime);
        self.ports.lock().push(bound.clone());
        Ok(bound.listener())
    }

    /// Reports a metadata change. The node calls this before it applies the change.
    pub fn hear(&self, delta: &MetadataDelta) {
        if let Some(cluster) = self.cluster.upgrade() {
            cluster.snapshots.heard.record(delta);
            cluster.first_coordinators.record(delta);
            cluster.hear(self.id, delta);
        }
    }

    /// Returns the epochs and topic ids that clients may remember from before the last reset.
    pub fn reset_epochs(&self) -> controller::ResetEpochs {
        self.cluster.upgrade().map(|cluster| cluster.snapshots.heard.reset_epochs()).unwrap_or_default()
    }

    /// Marks the node as ready for clients, unless it has been killed in the meantime.
    pub fn ready(&self, running: Running) {
        let mut life = self.life.lock();
        if Process::current().is_some_and(|process| process.is_killed()) {
            return;
        }
        (life.addresses, life.rack) = (running.addresses.clone(), running.rack.clone());
        life.running = Some(running);
        drop(life);
        self.enter(NodeState::Running);
    }

    pub(super) fn enter(&self, state: NodeState) {
        self.faults.wake_writers();
        match self.cluster.upgrade() {
            Some(cluster) => cluster.enter_state(self, state),
            None => self.state.send_modify(|current| *current = state),
        }
    }
}

impl Front for Slot {
    fn faults(&self) -> Arc<dyn broker::Faults> {
        self.faults.of_run(self.life.lock().stop.clone())
    }

    fn serve(
        &self,
        listener: Listener,
        name: Arc<str>,
        broker: Arc<BrokerService>,
        bounds: Arc<Bounds>,
        tasks: &Tasks,
    ) {
        let Some(cluster) = self.cluster.upgrade() else { return };
        cluster.observe_groups(self.id, &broker);
        let service = Arc::new(FaultInjectingService { cluster, node: self.id, broker });
        tasks.spawn(listener.serve(name, service, bounds, tasks.clone()));
    }

    fn leniency(&self) -> net::dev::Leniency {
        self.cluster.upgrade().map(|cluster| cluster.links.network.leniency()).unwrap_or_default()
    }

    fn clock(&self) -> Option<Arc<ClusterClock>> {
        Some(self.cluster.upgrade()?.clock.of_brokers.clone())
    }
}
