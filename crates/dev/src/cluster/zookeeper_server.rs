//! Stops and starts the built-in server of `dev --zookeeper`, and expires a node's sessions.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use hyper::Method;
use metadata::MetadataImage;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zookeeper::Control;

use super::Cluster;
use super::route::{NoParameters, Route};
use crate::problem::Problem;

/// How long a call waits for the cluster to notice that a session has expired.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the built-in ZooKeeper server is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ZooKeeperState {
    /// The server is running.
    Up,
    /// The server's port is closed. Its data and sessions are preserved until it is up again.
    Down,
}

/// The built-in ZooKeeper server.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ZooKeeperView {
    /// The server's state.
    pub state: ZooKeeperState,
    /// The value for `zookeeper.connect`.
    pub address: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ZooKeeperChange {
    state: ZooKeeperState,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SessionExpiry {
    /// The node whose ZooKeeper sessions to expire.
    node: i32,
}

#[derive(Default)]
pub(super) struct BuiltInServer {
    server: OnceLock<(Control, SocketAddr)>,
    is_down: AtomicBool,
}

impl BuiltInServer {
    pub(super) fn port(&self) -> Option<u16> {
        self.server.get().map(|(_, address)| address.port())
    }

    pub(super) fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
    }

    fn get(&self) -> Result<&(Control, SocketAddr), Problem> {
        self.server.get().ok_or_else(|| {
            Problem::conflict(
                "the cluster has no built-in ZooKeeper. Start it with --zookeeper, without an address",
            )
        })
    }
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(
            (Method::GET, "/v1/zookeeper"),
            "Get the state and address of the built-in ZooKeeper server",
            |cluster, _: NoParameters| async move { cluster.zookeeper() },
        ),
        Route::with_body(
            (Method::PUT, "/v1/zookeeper"),
            "Take the built-in ZooKeeper server down, or bring it up",
            |cluster, _: NoParameters, change: ZooKeeperChange| async move {
                cluster.set_zookeeper(change.state).await
            },
        ),
        Route::with_body(
            (Method::POST, "/v1/zookeeper/expire"),
            "Expire a node's sessions on the built-in ZooKeeper server",
            |cluster, _: NoParameters, expiry: SessionExpiry| async move {
                cluster.expire_zookeeper_sessions(expiry.node).await
            },
        ),
    ]
}

impl Cluster {
    /// Registers the built-in server with the cluster. Call it before the nodes start.
    pub fn adopt_zookeeper(&self, server: &zookeeper::Service) {
        self.zookeeper.server.get_or_init(|| (server.control(), server.address()));
    }

    /// Returns the state and the address of the built-in server.
    pub fn zookeeper(&self) -> Result<ZooKeeperView, Problem> {
        let state = if self.zookeeper.is_down() { ZooKeeperState::Down } else { ZooKeeperState::Up };
        Ok(ZooKeeperView { state, address: self.zookeeper.get()?.1.to_string() })
    }

    /// Takes the built-in server down, or brings it up. The nodes reconnect on their own.
    pub async fn set_zookeeper(&self, state: ZooKeeperState) -> Result<ZooKeeperView, Problem> {
        let _guard = self.lifecycle_lock.lock().await;
        self.switch_zookeeper(state).await?;
        self.note_event(if state == ZooKeeperState::Down { "ZooKeeper is down" } else { "ZooKeeper is up" });
        self.zookeeper()
    }

    async fn switch_zookeeper(&self, state: ZooKeeperState) -> Result<(), Problem> {
        let is_down = state == ZooKeeperState::Down;
        let switched = self.zookeeper.get()?.0.set_up(!is_down).await;
        switched.map_err(|error| Problem::conflict(format!("cannot start or stop ZooKeeper: {error}")))?;
        if is_down {
            self.links.network.record_fault();
        }
        self.zookeeper.is_down.store(is_down, Ordering::Relaxed);
        self.changed.notify_waiters();
        Ok(())
    }

    /// Expires the sessions of a node, so that it loses its registration and its roles. A running node then registers again. If the server is up, this also waits until the controller and the brokers have noticed.
    pub async fn expire_zookeeper_sessions(&self, node: i32) -> Result<ZooKeeperView, Problem> {
        self.zookeeper.get()?;
        self.slot(node)?;
        let before = self.known_to_controller().filter(|(_, image)| epoch_of(image, node).is_some());
        self.links.network.record_fault();
        self.end_zookeeper_sessions(node).await;
        if let Some((controller, before)) = before.filter(|_| !self.zookeeper.is_down()) {
            // Ignore a timeout, because a controller that is disconnected never notices the expiry.
            let _ =
                tokio::time::timeout(PROPAGATION_TIMEOUT, self.wait_until_noticed(node, controller, &before))
                    .await;
        }
        self.zookeeper()
    }

    /// Waits until the controller and the brokers have noticed that `node` has lost its registration. `before` is the
    /// controller's metadata from before the expiry.
    async fn wait_until_noticed(&self, node: i32, controller: i32, before: &MetadataImage) {
        let has_ended = |now: &MetadataImage| epoch_of(now, node) != epoch_of(before, node);
        self.wait_until(PROPAGATION_TIMEOUT, || {
            self.known_to_controller().is_some_and(|(_, now)| has_ended(&now))
        })
        .await;
        // If the node was the controller, do not wait for partition changes. The node may register again
        // before the next controller takes over, and then no partition changes.
        if node != controller {
            let reachable = self.brokers().filter(|(slot, _)| self.links.are_up(controller, slot.id()));
            join_all(reachable.map(|(_, broker)| broker.wait_for_image(|now| has_left(node, before, now))))
                .await;
        }
    }

    /// Returns the node id of the active controller, and its metadata.
    fn known_to_controller(&self) -> Option<(i32, Arc<MetadataImage>)> {
        let slot = self.controller()?;
        Some((slot.id(), slot.running()?.controller.image()))
    }

    /// Ends a node's sessions on the built-in server. Otherwise a killed node could not restart until its old sessions had timed out.
    pub(super) async fn end_zookeeper_sessions(&self, node: i32) {
        if let Ok((control, _)) = self.zookeeper.get() {
            control.end_sessions(self.links.node(node)).await;
            self.changed.notify_waiters();
        }
    }

    /// The persistent znodes, as ZooKeeper's own snapshot file. `None` without the built-in server.
    pub async fn saved_zookeeper(&self) -> Option<Vec<u8>> {
        self.zookeeper.get().ok()?.0.save().await.ok()
    }

    /// Replaces all znodes, ends all sessions, and brings the server up. All nodes must be down. The zxid never decreases.
    pub async fn restore_zookeeper(&self, snapshot: &[u8]) -> Result<(), Problem> {
        let restored = self.zookeeper.get()?.0.restore(snapshot).await;
        restored.map_err(|error| Problem::conflict(format!("the znodes cannot be restored: {error}")))?;
        self.switch_zookeeper(ZooKeeperState::Up).await
    }
}

/// Returns the epoch of a broker, if it is registered and not fenced.
fn epoch_of(image: &MetadataImage, node: i32) -> Option<i64> {
    image.cluster.broker(node).filter(|broker| !broker.fenced).map(|broker| broker.epoch)
}

/// Whether the loss of `node` has been applied to every partition that, in `before`, had a leader and had `node` in
/// its ISR. This looks for a higher epoch rather than a smaller ISR, because the node may already have rejoined.
fn has_left(node: i32, before: &MetadataImage, now: &MetadataImage) -> bool {
    before.topics.iter().all(|topic| {
        let mut own = topic.partitions.iter().filter(|(_, old)| old.leader >= 0 && old.isr.contains(&node));
        own.all(|(index, old)| {
            let new = now.topics.partition(topic.id, *index);
            new.is_none_or(|new| {
                new.leader_epoch > old.leader_epoch || new.partition_epoch > old.partition_epoch
            })
        })
    })
}
