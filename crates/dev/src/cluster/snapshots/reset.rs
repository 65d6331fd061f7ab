//! Replaces the nodes behind the listeners with new nodes that have the data of a snapshot.
//!
//! Invariants: no client is served from the start of the pause until every node is ready again. A directory
//! is written only after all threads of its node have ended.

use std::collections::HashSet;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker::BrokerService;
use broker::request_log::Query;
use broker::selector::Selector;
use futures_util::future::{LocalBoxFuture, join_all};
use net::dev::{Backlog, Recalled};
use protocol::versions::ApiKey;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::positions::{self, Restored};
use super::snapshot::{BYTES_MAX, Snapshot};
use crate::cluster::node_state::NodeState;
use crate::cluster::nodes::{ClusterView, signal_kill, thaw, wait_for_threads};
use crate::cluster::{Cluster, Launcher};
use crate::problem::Problem;

/// How long parked requests may take to complete. After that, their connections are closed.
const RECALL_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for parked requests before the leaders resign, which forces the remaining ones to
/// complete.
const RESIGN_AFTER: Duration = Duration::from_millis(200);
/// How long the requests in flight may take to finish. A fault can keep them from ever finishing.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a node that was frozen gets to catch up on its requests before clients are paused.
const CATCH_UP_TIME: Duration = Duration::from_millis(20);
/// The APIs whose requests wait for other clients, so they may not finish on their own.
const WAITING_APIS: [i16; 4] = [ApiKey::FETCH, ApiKey::SHARE_FETCH, ApiKey::JOIN_GROUP, ApiKey::SYNC_GROUP];
/// How long the brokers may take to learn of each other and to take up their leaderships.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// The detached client connections, grouped by listener. Each listener's backlog hands them to the new node.
type Connections = Vec<(Arc<Backlog>, Vec<Recalled>)>;

impl Cluster {
    /// Clears all injected faults, and restores the clock of a snapshot. All nodes must be down.
    fn reset_areas(&self, clock: &[u8]) -> Result<(), Problem> {
        self.delete_rules();
        self.reset_links();
        self.reset_disks();
        self.reset_leaders();
        self.first_coordinators.reset();
        self.restore_clock(clock)
    }

    /// Like [`Cluster::start`], but first loads the snapshot `from`, if there is one, and afterwards runs
    /// `prepare`. Saves the resulting state for later resets.
    pub async fn start_from(
        self: &Arc<Self>,
        mut from: Option<Snapshot>,
        launcher: Arc<Launcher>,
        prepare: Option<LocalBoxFuture<'_, Result<(), String>>>,
    ) -> Result<(), String> {
        self.is_preparing.store(prepare.is_some(), Ordering::Relaxed);
        if let Some(snapshot) = &mut from {
            snapshot
                .resume(net::wall_ms())
                .map_err(|error| format!("--from: cannot read its clock: {error}"))?;

            // Settings from the command line of `dev` override those in the snapshot.
            snapshot.manifest.settings = snapshot.manifest.settings.with(self.setup.settings);
            let nodes: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
            let restored = match &snapshot.manifest.nodes {
                _ if !self.setup.is_throw_away => Err(Problem::conflict(HAS_PERSISTENT_DATA)),
                own if *own != nodes => Err(Problem::conflict(format!(
                    "the snapshot has nodes {own:?}, but the cluster has {nodes:?}"
                ))),
                _ => self.restore(snapshot).await,
            };
            restored.map_err(|problem| format!("--from: {problem}"))?;
        }

        self.start(launcher).await?;
        self.snapshots.heard.all_started();
        if from.is_some() {
            self.wait_until_all_serve().await.map_err(|problem| problem.detail)?;
        }

        // Tests must not see the requests of the preparation.
        if let Some(prepare) = prepare {
            self.mute_events(true);
            prepare.await?;
            self.reset_request_log();
            self.mute_events(false);
            from = None;
        }

        // Save the initial state, which a reset restores by default. The cluster is still usable if this
        // fails.
        if self.setup.is_throw_away {
            let first = match from {
                Some(snapshot) => Ok(snapshot),
                None => self.capture(BYTES_MAX).await.map_err(Problem::from),
            };
            match first {
                Ok(first) => drop(self.snapshots.first.set(Arc::new(first))),
                Err(problem) => tracing::warn!("The cluster cannot be reset to its start: {problem}"),
            }
        }
        self.is_preparing.store(false, Ordering::Relaxed);
        Box::pin(self.join_exploration()).await
    }

    /// Resets the cluster to a snapshot, or with `None` to its state when it became ready. Afterwards, all
    /// nodes are running without faults. Clients keep their connections, and connected group members have
    /// rejoined and are fetching.
    pub async fn reset(self: &Arc<Self>, to: Option<&str>) -> Result<ClusterView, Problem> {
        if !self.setup.is_throw_away {
            return Err(Problem::conflict(HAS_PERSISTENT_DATA));
        }
        let guard = self.lifecycle_lock.lock().await;
        let snapshot = match to {
            Some(name) => self.snapshots.find("to", name)?,
            None => self
                .snapshots
                .first
                .get()
                .cloned()
                .ok_or(Problem::conflict("the cluster is not ready yet"))?,
        };

        self.observe_test().await;

        // Mute the events during the reset, so that the next test sees neither the events of the previous
        // test nor the restart of the nodes.
        self.mute_events(true);
        self.events.subscriptions.lock().clone_from(&snapshot.subscriptions);

        // Let the requests that rules or frozen nodes have blocked finish before the pause. Otherwise the
        // pause would hold them, and they would reach the new nodes.
        let had_rules = !self.delete_rules().rules.is_empty();
        let was_frozen = self.thaw_nodes().await;
        let is_stuck = (had_rules || was_frozen) && !self.drain_requests().await;

        // Pause the clients, and wait for their requests in flight. Skip that wait if the one above has timed
        // out.
        let registry = self.schemas.registry.suspend().await;
        let (paused, began) = (self.snapshots.pause.begin(), Instant::now());
        if !is_stuck {
            self.drain_requests().await;
        }

        // Detach the connections, and replace the nodes. An error is returned only after the cleanup below.
        let fetched = positions::fetched(&self.request_log);
        let connections = self.recall_clients().await;
        let peers: HashSet<_> = connections.iter().flat_map(|(_, all)| all).map(|one| one.peer).collect();
        let replaced = self.replace_nodes(&snapshot, connections).await;
        self.snapshots.heard.all_started();

        // Remember the members and the fetch positions from before the reset, so that outdated heartbeats and
        // commits can be recognized. Connections with TLS or SASL are closed by a reset, so there is no
        // telling which of their clients are alive, and all are assumed to be.
        self.snapshots
            .members
            .remove_all(|peer| peers.contains(&peer) || self.setup.is_protected, began.elapsed());
        self.reset_request_log();
        let leader_epoch = self.snapshots.heard.reset_epochs().leader_epoch;
        let has_closed_connections = self.setup.is_protected;
        self.snapshots.positions.reset(Restored {
            snapshot,
            leader_epoch,
            peers,
            has_closed_connections,
            fetched,
        });

        self.mute_events(false);
        if replaced.is_ok() {
            let text = format!("The cluster was reset to {}", to.unwrap_or("its start"));
            // The failure reports of the test kits show the log from this line on.
            tracing::info!("{}", text.escape_debug());
            self.note_event(text);
        }

        // Resume the clients before waiting for them to rejoin.
        drop((paused, registry, guard));
        self.changed.notify_waiters();
        replaced?;
        let groups = self.wait_for_members().await;
        self.wait_for_fetches(&groups).await;
        self.resume_test().await?;
        Ok(self.view())
    }

    /// Thaws the frozen nodes, and gives them time to read the requests that have arrived and to notice
    /// closed connections. Returns whether any node was frozen.
    async fn thaw_nodes(&self) -> bool {
        let frozen = self.slots.iter().filter(|slot| slot.state() == NodeState::Frozen);
        let caught_up = frozen.map(|slot| {
            thaw(slot);
            // Sleep on the node's own runtime. It polls its sockets before it fires a timer, so the node has
            // seen its pending input by the time the sleep ends.
            self.run_on_node(slot.id(), READY_TIMEOUT, |_| async { sleep(CATCH_UP_TIME).await })
        });
        !join_all(caught_up).await.is_empty()
    }

    /// Waits for the responses to the requests in flight, which their clients would otherwise retry after the
    /// reset. Returns whether all have finished.
    async fn drain_requests(&self) -> bool {
        let apis = broker::injection::apis().map(|(key, _)| key).filter(|key| !WAITING_APIS.contains(key));
        let selector = Selector { apis: Some(apis.collect()), ..Selector::default() };
        let (requests, _) = self.request_log.find(&Query { selector, ..Query::default() });
        let in_flight = requests.iter().filter(|request| request.ending.is_none() && request.from.is_none());
        let in_flight: Vec<u64> = in_flight.map(|request| request.seq).collect();
        self.wait_until(DRAIN_TIMEOUT, || !self.request_log.has_waiting(&in_flight)).await
    }

    async fn resign(&self, roles: fn(&BrokerService)) {
        let resigned = self.brokers().map(|(_, broker)| spawn_blocking(move || roles(&broker)));
        let _ = timeout(RECALL_TIMEOUT, join_all(resigned)).await;
    }

    /// Completes the parked requests of clients, and detaches their connections from the nodes.
    async fn recall_clients(&self) -> Connections {
        self.resign(BrokerService::resign_as_coordinator).await;
        let ports = self.slots.iter().flat_map(|slot| slot.ports.lock().clone());
        let backlogs: Vec<_> =
            ports.filter(|port| port.http().is_some()).filter_map(|port| port.listener().backlog()).collect();
        let mut recall = pin!(join_all(backlogs.iter().map(|backlog| backlog.recall(RECALL_TIMEOUT))));

        // `recall` completes parked fetches without an error. Making the leaders resign also completes them,
        // but with NOT_LEADER_OR_FOLLOWER, so do that only if `recall` takes too long. After that error,
        // kafkajs would join its group once for each broker, and the surplus members would block the group
        // until their sessions expire.
        let recalled = match timeout(RESIGN_AFTER, &mut recall).await {
            Ok(recalled) => recalled,
            Err(_) => tokio::join!(recall, self.resign(BrokerService::resign_as_leader)).0,
        };
        backlogs.iter().cloned().zip(recalled).collect()
    }

    async fn replace_nodes(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        connections: Connections,
    ) -> Result<(), Problem> {
        self.slots.iter().for_each(|slot| signal_kill(slot));
        for slot in &self.slots {
            wait_for_threads(slot)
                .await
                .map_err(|problem| Problem::conflict(format!("{problem}. Reset again")))?;
        }

        // Drop the connections that are waiting in the backlogs, because the old nodes may have opened them.
        // Connections that arrive from now on wait for the new nodes.
        for slot in &self.slots {
            let ports = slot.ports.lock().clone();
            ports.iter().filter_map(|port| port.listener().backlog()).for_each(|backlog| backlog.clear());
            slot.enter(NodeState::Starting);
        }

        // Restore the data, and start the nodes. If a step fails, mark the remaining nodes as killed, so that
        // they do not stay in the `starting` state.
        let mut started = self.restore(snapshot).await;
        if started.is_ok() {
            connections.into_iter().for_each(|(backlog, recalled)| backlog.resume(recalled));
        }
        for slot in &self.slots {
            match started {
                Ok(()) => started = self.start_again(slot).await,
                Err(_) => slot.enter(NodeState::Killed),
            }
        }
        started?;

        for slot in &self.slots {
            self.wait_until_started(slot).await?;
        }
        self.wait_until_all_serve().await
    }

    /// Waits until all brokers know of each other, and have taken up their leaderships.
    async fn wait_until_all_serve(&self) -> Result<(), Problem> {
        if self.wait_until(READY_TIMEOUT, || self.do_all_serve()).await {
            return Ok(());
        }
        Err(Problem::conflict("the brokers did not become ready in time. Reset again"))
    }

    fn do_all_serve(&self) -> bool {
        self.brokers().all(|(_, broker)| {
            let image = broker.image();
            self.slots.iter().all(|slot| broker::is_in_metadata(&image, slot.id()))
                && broker.serves_all_it_leads()
        })
    }

    /// Restores the log directories, ZooKeeper, the clock and the settings from a snapshot, and clears all
    /// faults. No node may be running.
    async fn restore(&self, snapshot: &Snapshot) -> Result<(), Problem> {
        let failed = |error: io::Error| Problem::conflict(format!("the files cannot be written: {error}"));
        self.reset_areas(&snapshot.clock)?;
        self.restore_settings(snapshot.manifest.settings);

        let (mut snapshot, znodes) = (snapshot.clone(), self.znodes().await?);
        snapshot
            .keep_transactions_topic(&self.snapshots.heard.transactions(), znodes.as_ref())
            .map_err(failed)?;
        let snapshot = Arc::new(snapshot);

        // Clients ignore metadata whose epochs have gone backwards, so continue above the highest values ever
        // used.
        let highest = self.snapshots.heard.bump_epochs(&snapshot.image, self.slots.len());
        let metadata = match snapshot.znodes.clone().zip(znodes) {
            Some((saved, now)) => {
                self.restore_zookeeper(&snapshot.renew_znodes(saved, &now, highest).encode()).await?;
                None
            }
            None => Some(Arc::new(snapshot.metadata_file(highest).map_err(failed)?)),
        };

        let written = self.slots.iter().map(|slot| {
            let (node, dir) = (slot.id(), slot.dir().to_owned());
            let (snapshot, metadata) = (snapshot.clone(), metadata.clone());
            spawn_blocking(move || snapshot.write_node(node, &dir, metadata.as_deref()))
        });
        join_all(written).await.into_iter().try_for_each(|written| written?).map_err(failed)
    }
}

const HAS_PERSISTENT_DATA: &str = "this would destroy the cluster's persistent data. Start it without --data, log.dirs or an external \
                    ZooKeeper; to copy the data, take a snapshot and load it with --from";
