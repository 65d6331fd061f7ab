//! Starts, freezes, kills and stops nodes.
//!
//! Invariant: a node starts only after all threads of its previous run have exited, so two runs never write
//! to the same directory.

mod failover;
mod warnings;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use hyper::Method;
use metadata::MetadataImage;
use net::dev::process::Process;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use utoipa::{IntoParams, ToSchema};

use self::failover::reflects;
use super::access::ClientSettings;
use super::node_state::NodeState;
use super::route::{NoParameters, Route};
use super::slot::Slot;
use super::{Cluster, Launcher};
use crate::problem::Problem;

/// How long a call waits for a node to become ready. The node continues to start after the timeout.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a call waits for a node to become ready if too few controllers are up to elect a leader. It is not zero, because another call may be about to start the missing controllers.
const LONE_START_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the threads of a node may take to exit.
const END_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a call waits for the brokers to notice that a node has gone down or come back.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The cluster and its nodes.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterView {
    /// The same in every release, because older test kits accept no other value.
    pub version: &'static str,
    /// `kraft` or `zookeeper`.
    pub mode: &'static str,
    /// The addresses for `bootstrap.servers`.
    pub bootstrap: String,
    /// The value for `schema.registry.url`. It stays reachable while a broker is down.
    pub schema_registry_url: String,
    /// The connection settings for your application's Kafka clients.
    pub client: ClientSettings,
    /// The connection settings for the super user. Without SASL, these equal `client`.
    pub admin: ClientSettings,
    /// The node id of the active controller, if one is known and running.
    pub controller: Option<i32>,
    /// All nodes, including those that are down.
    pub nodes: Vec<NodeView>,
    /// Why no leaders can be elected at present, and whose metadata this API shows while nodes are cut off from each other.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A node.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NodeView {
    /// `node.id`.
    pub id: i32,
    /// The node's current state.
    pub state: NodeState,
    /// The address of the node's first client listener.
    pub address: Option<String>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The reason for the failure, if the node has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// Explains why a change of state did not have its full effect. It appears only in the response to that change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NodeChange {
    state: NodeState,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct NodePath {
    /// The id of the node.
    pub(super) node: i32,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(
            (Method::GET, "/v1/cluster"),
            "Get the nodes, the active controller and the client settings",
            |cluster, _: NoParameters| async move { Ok(cluster.view()) },
        ),
        Route::new((Method::GET, "/v1/nodes/{node}"), "Get a node", |cluster, path: NodePath| async move {
            cluster.node(path.node)
        }),
        Route::with_body(
            (Method::PUT, "/v1/nodes/{node}"),
            "Kill, freeze, stop or start a node",
            |cluster, path: NodePath, change: NodeChange| async move {
                cluster.set_state(path.node, change.state).await
            },
        ),
    ]
}

impl Cluster {
    /// Returns the nodes, the active controller and the client settings.
    pub fn view(&self) -> ClusterView {
        let bootstrap = self.bootstrap();
        let (client, admin) = self.setup.access.settings(&bootstrap, self.setup.client_mechanism);
        ClusterView {
            version: protocol::VERSION,
            mode: if self.setup.has_zookeeper { "zookeeper" } else { "kraft" },
            bootstrap,
            schema_registry_url: self.schema_registry_url(),
            client,
            admin,
            controller: self.controller().map(|slot| slot.id()),
            nodes: self.slots.iter().map(|slot| view(slot)).collect(),
            warnings: self.warnings(),
        }
    }

    /// Returns the node with this id.
    pub fn node(&self, node: i32) -> Result<NodeView, Problem> {
        Ok(view(self.slot(node)?))
    }

    /// The addresses for `bootstrap.servers`, separated by commas.
    pub fn bootstrap(&self) -> String {
        self.slots.iter().flat_map(|slot| slot.life.lock().addresses.clone()).collect::<Vec<_>>().join(",")
    }

    /// The address on which each node has bound the listener with this name.
    pub fn local_addresses(&self, listener: &str) -> Vec<(i32, std::net::SocketAddr)> {
        let address = |slot: &Slot| {
            slot.ports.lock().iter().find(|port| port.name() == listener).map(|port| port.address)
        };
        self.slots.iter().filter_map(|slot| Some((slot.id(), address(slot)?))).collect()
    }

    /// Returns the slot of the active controller, if it is running. If the running nodes disagree about which node that is, the one that knows the highest controller epoch decides.
    pub(super) fn controller(&self) -> Option<&Arc<Slot>> {
        let known =
            self.slots.iter().filter_map(|slot| Some(slot.running()?.controller.leader().borrow().clone()));
        let id = known.max_by_key(|leader| (leader.epoch, leader.leader_id.is_some()))?.leader_id?;
        self.slot(id).ok().filter(|slot| slot.running().is_some())
    }

    /// Starts all nodes, and waits until they are ready. An error describes why a node has failed.
    pub async fn start(self: &Arc<Self>, launcher: Arc<Launcher>) -> Result<(), String> {
        let _guard = self.lifecycle_lock.lock().await;
        self.launcher.get_or_init(|| launcher);
        self.slots.iter().try_for_each(|slot| self.launch(slot))?;
        let ready = async {
            for slot in &self.slots {
                let _ = slot.state.subscribe().wait_for(|state| *state == NodeState::Running).await;
            }
        };
        tokio::select! {
            why = self.failed() => Err(why),
            () = ready => Ok(()),
        }
    }

    /// Waits until a node fails unexpectedly, meaning that no fault has been injected, and returns the reason.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let failed = failure.wait_for(Option::is_some).await;
        failed.ok().and_then(|why| why.clone()).unwrap_or_default()
    }

    /// Stops or kills all nodes, depending on `state`, and closes their ports.
    ///
    /// The first node goes down last, so it stays in the ISR of all its partitions. They are then available even if the cluster is next started with fewer brokers.
    pub async fn end(&self, state: NodeState) {
        self.observe_test().await;

        // Do not take `lifecycle_lock`, because the call that holds it may be waiting for a node that cannot
        // start.
        self.is_shut_down.store(true, Ordering::SeqCst);
        for slot in &self.slots {
            match state {
                NodeState::Killed => signal_kill(slot),
                _ => thaw(slot),
            }
        }

        for slot in self.slots.iter().rev() {
            if let Err(problem) = self.end_node(slot, state).await {
                tracing::warn!("{problem}");
            }
            let ports = slot.ports.lock().clone();
            for port in ports {
                let _ = port.set_open(false).await;
            }
        }
    }

    /// Kills, freezes, stops or starts a node. If a controller is running, this also waits until the new leaders accept writes. Freezing is the exception: it returns at once, because the failover begins only when the frozen node's session expires.
    pub async fn set_state(self: &Arc<Self>, node: i32, state: NodeState) -> Result<NodeView, Problem> {
        let slot = self.slot(node)?;
        let guard = self.lifecycle_lock.lock().await;
        match (slot.state(), state) {
            (_, NodeState::Starting | NodeState::Failed) => {
                return Err(Problem::invalid("state", "state must be running, frozen, killed or stopped"));
            }
            // The node is already down, but still wait below, because the failover of an earlier call may be
            // in progress.
            (NodeState::Killed, NodeState::Killed)
            | (NodeState::Stopped, NodeState::Killed | NodeState::Stopped) => {}
            (now, requested) if now == requested => return Ok(view(slot)),
            (NodeState::Running, NodeState::Frozen) => {
                self.links.network.record_fault();
                slot.enter(NodeState::Frozen);
                if let Some(process) = process_of(slot) {
                    let _ = spawn_blocking(move || process.freeze()).await;
                }
                return Ok(view(slot));
            }
            (_, NodeState::Frozen) => return Err(Problem::conflict("only a running node can be frozen")),
            // The node has lost a log directory and needs a restart. Its disk fault was cleared while it was
            // frozen, so `set_disk` could not restart it then.
            (NodeState::Frozen, NodeState::Running) if needs_restart_for_disk(slot) => {
                self.end_node(slot, NodeState::Stopped).await?;
                self.start_again(slot).await?;
            }
            (NodeState::Frozen | NodeState::Starting, NodeState::Running) => thaw(slot),
            (_, NodeState::Running) => self.start_again(slot).await?,
            (NodeState::Killed | NodeState::Failed, NodeState::Stopped) => {
                return Err(Problem::conflict("cannot stop a killed or failed node; start it first"));
            }
            (_, NodeState::Killed | NodeState::Stopped) => {
                self.links.network.record_fault();
                self.end_node(slot, state).await?;
                if state == NodeState::Killed {
                    // Set the state even if the node had already failed. If it stayed `failed`, clearing its
                    // disk fault would restart it.
                    slot.enter(state);
                }
                self.end_zookeeper_sessions(node).await;
                self.arrange_ports(slot).await?;
            }
        }

        let ended = view(slot);
        // Release `lifecycle_lock` before waiting. This node may be unable to become ready until another call
        // starts a second node, such as the controller, and that call needs the lock.
        drop(guard);
        if state != NodeState::Running {
            let other_end =
                (ended.state != state).then(|| "the node had already ended in another way".to_owned());
            return Ok(NodeView { warning: self.wait_for_leaders(slot).await?.or(other_end), ..ended });
        }

        self.wait_until_started(slot).await?;
        let mut started = view(slot);
        started.warning = self.wait_for_leaders(slot).await?;

        // `wait_for_leaders` does not wait for a node that has a disk fault. If the disk is merely slow, the
        // node can still serve the partitions that it leads, so wait briefly until it does.
        let own = || self.brokers().filter(|(other, _)| other.id() == node && !has_offline_dir(other));
        self.wait_until(LONE_START_TIMEOUT, || own().all(|(_, broker)| broker.serves_all_it_leads())).await;
        self.catch_up_with_clock().await;
        Ok(started)
    }

    /// Starts a node that is down, without waiting until it is ready.
    pub(super) async fn start_again(self: &Arc<Self>, slot: &Arc<Slot>) -> Result<(), Problem> {
        wait_for_threads(slot).await?;
        self.end_zookeeper_sessions(slot.id()).await;
        slot.enter(NodeState::Starting);
        let started =
            self.arrange_ports(slot).await.and_then(|()| self.launch(slot).map_err(Problem::conflict));
        started.inspect_err(|problem| {
            slot.life.lock().failure = Some(problem.detail.clone());
            slot.enter(NodeState::Failed);
        })
    }

    fn launch(self: &Arc<Self>, slot: &Arc<Slot>) -> Result<(), String> {
        let launcher = self.launcher.get().ok_or("the cluster has not started")?.clone();
        let process = Process::new(self.links.node(slot.id()));

        // Check for a shutdown under the slot's lock, so that `end` either prevents this start or sees the
        // new process.
        let mut life = slot.life.lock();
        if self.is_shut_down.load(Ordering::SeqCst) {
            return Err("the cluster has shut down".to_owned());
        }
        (life.process, life.stop) = (Some(process.clone()), CancellationToken::new());
        (life.watches_stop, life.failure) = (false, None);

        let (cluster, slot, own) = (self.clone(), slot.clone(), process.clone());
        let run = move || {
            let ended = launcher(&slot);
            if !own.is_killed() {
                // The node has exited by itself. Kill any threads and tasks that it has left behind.
                own.kill();
                cluster.node_ended(&slot, ended);
            }
        };
        let name = format!("minikafka-node-{}", process.node());
        process.spawn(&name, run).map(drop).map_err(|error| format!("the node cannot be started: {error}"))
    }

    /// Handles a node that has exited without being killed.
    fn node_ended(self: &Arc<Self>, slot: &Arc<Slot>, ended: Result<(), String>) {
        let running = slot.life.lock().running.take();
        drop(running);
        let Err(why) = ended else { return slot.enter(NodeState::Stopped) };
        slot.life.lock().failure = Some(why.clone());
        slot.enter(NodeState::Failed);

        // If a test has injected a fault, the failure is expected, so only close the node's ports. Any other
        // failure shuts the cluster down.
        if self.links.network.has_faults() {
            tracing::error!("Node {} has failed: {why}", slot.id());
            let (cluster, slot) = (self.clone(), slot.clone());
            self.runtime.spawn(async move {
                let _guard = cluster.lifecycle_lock.lock().await;
                cluster.arrange_ports(&slot).await
            });
        } else {
            self.failure.send_modify(|first| *first = first.take().or(Some(why)));
        }
    }

    /// Stops or kills a node, depending on `state`. Its ports stay open.
    pub(super) async fn end_node(&self, slot: &Arc<Slot>, state: NodeState) -> Result<(), Problem> {
        let watches_stop = slot.life.lock().watches_stop;
        if state == NodeState::Killed || !watches_stop {
            kill_as(slot, state);
        } else {
            thaw(slot);
            slot.life.lock().stop.cancel();
            slot.faults.wake_writers();
            let _ = slot.state.subscribe().wait_for(|state| state.is_down()).await;
        }
        if watches_stop { wait_for_threads(slot).await } else { Ok(()) }
    }

    /// Opens the ports of nodes that are up, and closes the others. `last` is the node whose state has just changed. If all nodes are down, its client ports stay open, so that the control API remains reachable.
    async fn arrange_ports(&self, last: &Slot) -> Result<(), Problem> {
        let are_all_down = self.slots.iter().all(|slot| slot.state().is_down());
        let mut port_states = Vec::new();
        for slot in &self.slots {
            let is_last = are_all_down && slot.id() == last.id();
            for port in slot.ports.lock().iter() {
                port_states.push((is_last && port.http().is_some() || !slot.state().is_down(), port.clone()));
            }
        }

        // Open ports before closing any, so that the control API is reachable at every moment.
        port_states.sort_by_key(|(is_open, _)| !is_open);
        for (is_open, port) in port_states {
            let opened = port.set_open(is_open).await;
            opened.map_err(|error| {
                Problem::conflict(format!("{} cannot be bound again: {error}", port.address))
            })?;
        }
        Ok(())
    }

    /// Waits until a node has left the `starting` state. Fails unless it is then running or frozen.
    pub(super) async fn wait_until_started(&self, slot: &Slot) -> Result<(), Problem> {
        let mut state = slot.state.subscribe();
        let has_come_up = |slot: &Slot| matches!(slot.state(), NodeState::Running | NodeState::Starting);

        // Wait in short intervals, and give up early if too few controllers are up for the node to become
        // ready.
        let mut waited = Duration::ZERO;
        while waited < START_TIMEOUT && (waited.is_zero() || self.could_elect(has_come_up)) {
            let started = state.wait_for(|state| *state != NodeState::Starting);
            if tokio::time::timeout(LONE_START_TIMEOUT, started).await.is_ok() {
                break;
            }
            waited += LONE_START_TIMEOUT;
        }

        let why = match slot.state() {
            NodeState::Running | NodeState::Frozen => return Ok(()),
            NodeState::Failed => {
                format!("the node has failed: {}", slot.life.lock().failure.clone().unwrap_or_default())
            }
            NodeState::Killed | NodeState::Stopped => {
                "another call stopped the node before it was ready".to_owned()
            }
            NodeState::Starting => {
                let needs = match self.could_elect(has_come_up) {
                    true => "a controller that it can reach",
                    false if self.setup.has_zookeeper => "ZooKeeper, which is down",
                    false => "a majority of the controllers. Start their nodes too",
                };
                format!("the node is not ready after {waited:?} and is still starting. It needs {needs}")
            }
        };
        Err(Problem::conflict(why))
    }

    /// Whether a node is running, can reach the controller and has no disk problem. Such a node may still be fenced, but only briefly, because nothing prevents the controller from unfencing it.
    pub(super) fn is_unhindered(&self, slot: &Slot) -> bool {
        let is_linked =
            self.controller().is_none_or(|controller| self.links.are_up(controller.id(), slot.id()));
        slot.state() == NodeState::Running
            && is_linked
            && !slot.faults.may_end_node()
            && !has_offline_dir(slot)
    }

    /// Waits until the metadata of the running brokers lists every node for which [`Self::is_unhindered`] is true.
    pub(super) async fn wait_for_returns(&self) {
        let unhindered = self.slots.iter().filter(|slot| self.is_unhindered(slot));
        join_all(unhindered.map(|slot| self.wait_until_known(slot))).await;
    }

    /// Waits until the metadata of the running brokers reflects whether a node is up or down.
    async fn wait_until_known(&self, slot: &Slot) {
        let mut state = slot.state.subscribe();
        let is_up = !state.borrow().is_down();
        let is_known = |image: &MetadataImage| reflects(image, slot.id(), is_up);

        // Skip the brokers that are disconnected from the controller, because they never receive the change.
        let source_node = self.controller().map_or(slot.id(), |controller| controller.id());
        let reachable = self.brokers().filter(|(other, _)| self.links.are_up(source_node, other.id()));
        let known = join_all(reachable.map(|(_, broker)| broker.wait_for_image(is_known)));
        if self.may_have_controller() {
            tokio::select! {
                _ = tokio::time::timeout(PROPAGATION_TIMEOUT, known) => {}
                // Stop waiting if a later call starts or stops the node again.
                _ = state.wait_for(|state| state.is_down() == is_up) => {}
            }
        }
    }

    /// Waits until the cluster has adjusted to a node's new state. Returns a warning if it cannot.
    async fn wait_for_leaders(&self, slot: &Slot) -> Result<Option<String>, Problem> {
        let began = tokio::time::Instant::now();
        self.wait_until_known(slot).await;
        self.wait_for_failover(began).await
    }

    pub(super) fn may_have_controller(&self) -> bool {
        self.could_elect(|slot| slot.running().is_some())
    }

    /// Whether a controller can be elected. In ZooKeeper mode, ZooKeeper must be up. In KRaft mode, `takes_part` must be true for a majority of the controllers.
    pub(super) fn could_elect(&self, takes_part: impl Fn(&Slot) -> bool) -> bool {
        if self.setup.has_zookeeper {
            return !self.zookeeper.is_down();
        }
        let voters = self.slots.iter().take(self.setup.controllers);
        2 * voters.filter(|slot| takes_part(slot)).count() > self.setup.controllers
    }
}

fn view(slot: &Slot) -> NodeView {
    let (state, life) = (slot.state(), slot.life.lock());
    let (address, rack) = (life.addresses.first().cloned(), life.rack.clone());
    NodeView { id: slot.id(), state, address, rack, failure: life.failure.clone(), warning: None }
}

fn process_of(slot: &Slot) -> Option<Arc<Process>> {
    slot.life.lock().process.clone()
}

/// Whether the node has lost a log directory, although its disk is now neither full nor failing.
fn needs_restart_for_disk(slot: &Slot) -> bool {
    let disk = *slot.faults.disk.lock();
    !disk.is_full && !disk.is_failing && (disk.has_injected_error || has_offline_dir(slot))
}

fn has_offline_dir(slot: &Slot) -> bool {
    let running = slot.life.lock().running.clone();
    running.is_some_and(|running| running.broker.has_offline_dir())
}

pub(super) fn thaw(slot: &Slot) {
    if slot.state() == NodeState::Frozen {
        process_of(slot).inspect(|process| process.thaw());
        slot.enter(NodeState::Running);
    }
}

/// Kills a node unless it is already down, without waiting for its threads to exit.
pub(super) fn signal_kill(slot: &Slot) {
    kill_as(slot, NodeState::Killed);
}

/// Kills a node, and sets its state to `state`. The state can be `Stopped`, because a node that is early in its startup has nothing to close, so killing it is as good as a graceful stop.
fn kill_as(slot: &Slot, state: NodeState) {
    if !slot.state().is_down() {
        process_of(slot).inspect(|process| process.kill());
        let running = slot.life.lock().running.take();
        drop(running);
        slot.enter(state);
    }
}

pub(super) async fn wait_for_threads(slot: &Slot) -> Result<(), Problem> {
    let Some(process) = process_of(slot) else { return Ok(()) };
    match spawn_blocking(move || process.wait_for_end(END_TIMEOUT)).await {
        Ok(true) => Ok(()),
        _ => Err(Problem::conflict(format!(
            "a thread of node {} has not exited: it may be waiting for a disk",
            slot.id()
        ))),
    }
}
