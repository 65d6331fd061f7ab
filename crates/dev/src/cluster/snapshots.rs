//! Takes snapshots, and resets the cluster to one while clients stay connected.
//!
//! ```text
//!   take:   pause clients ─▶ copy the metadata and each leader's log into memory ─▶ resume clients
//!   reset:  pause clients ─▶ detach their connections ─▶ kill the nodes ─▶ write each replica's files, with higher epochs
//!           ─▶ start the nodes and attach the connections ─▶ resume clients ─▶ members get an error, rejoin and fetch
//! ```
//!
//! Invariants: a snapshot's name is never used as a file path. A reset deletes only temporary directories,
//! which `dev` would delete at exit anyway.

mod archive;
mod fetches;
mod heard;
mod layout;
mod members;
mod pause;
mod positions;
mod reset;
mod saved_log;
mod snapshot;
mod stored_members;
mod stored_transactions;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use hyper::Method;
use net::RequestOutcome;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use utoipa::{IntoParams, ToSchema};
use zookeeper::Znodes;

pub use self::snapshot::Snapshot;
use self::snapshot::{BYTES_MAX, CaptureError};
use super::Cluster;
use super::route::{NoParameters, Route, parse_query};
use crate::problem::{Problem, unknown};

/// The maximum number of snapshots in a cluster.
const SNAPSHOTS_MAX: usize = 64;
/// The maximum length of a name, in characters.
const NAME_MAX: usize = 128;
/// How long a snapshot waits for open transactions to end, and for partitions to have leaders.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long clients run between two attempts to take a snapshot.
const CAPTURE_BACKOFF: Duration = Duration::from_millis(20);
/// The timeout for reading the logs.
const COPY_TIMEOUT: Duration = Duration::from_secs(20);

/// A snapshot.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SnapshotView {
    /// The snapshot name.
    pub name: String,
    /// The creation time in milliseconds since the Unix epoch.
    pub time: i64,
    /// The number of topics, including internal topics.
    pub topics: usize,
    /// The total size of the logs in bytes, counting one replica per partition.
    pub bytes: u64,
}

/// Snapshots, sorted by name.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SnapshotList {
    /// The snapshots.
    pub snapshots: Vec<SnapshotView>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewSnapshot {
    /// The snapshot name, which must not end in `.tar`. An existing snapshot with this name is replaced.
    #[schema(min_length = 1, max_length = 128)]
    name: String,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
struct SnapshotPath {
    /// The name of the snapshot.
    name: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Reset {
    /// The snapshot to restore. If omitted, the cluster returns to its initial state.
    to: Option<String>,
}

#[derive(Default)]
pub(super) struct Snapshots {
    named: Mutex<BTreeMap<String, Arc<Snapshot>>>,
    /// The cluster's state when it became ready. It is set only if the cluster can be reset.
    first: OnceLock<Arc<Snapshot>>,
    pause: pause::Pause,
    pub(super) heard: heard::SeenEpochs,
    members: members::Members,
    pub(super) positions: positions::Positions,
}

pub(super) fn routes() -> Vec<Route> {
    // `Route::new` generates a JSON route, so replace its content type and its handler to return the archive.
    // This route must come before `/v1/snapshots/{name}`, which also matches a path that ends in `.tar`.
    let mut tar = Route::new(
        (Method::GET, "/v1/snapshots/{name}.tar"),
        "Download a snapshot as a tar file for `dev --from`",
        |cluster, path: SnapshotPath| async move { cluster.snapshot(&path.name) },
    );
    tar.response = ("application/x-tar", None);
    tar.call = Box::new(|cluster, query, _| {
        let SnapshotPath { name } = parse_query(query)?;
        Ok(async move { cluster.snapshot_tar(&name).await }.boxed())
    });

    let (all, one) = ("/v1/snapshots", "/v1/snapshots/{name}");
    vec![
        Route::new((Method::GET, all), "List snapshots", |cluster, _: NoParameters| async move {
            Ok(cluster.snapshots())
        }),
        Route::with_body(
            (Method::POST, all),
            "Take a snapshot",
            |cluster, _: NoParameters, new: NewSnapshot| async move { cluster.take_snapshot(&new.name).await },
        ),
        Route::new((Method::DELETE, all), "Delete all snapshots", |cluster, _: NoParameters| async move {
            Ok(cluster.delete_snapshots())
        }),
        tar,
        Route::new((Method::GET, one), "Get a snapshot", |cluster, path: SnapshotPath| async move {
            cluster.snapshot(&path.name)
        }),
        Route::new((Method::DELETE, one), "Delete a snapshot", |cluster, path: SnapshotPath| async move {
            cluster.delete_snapshot(&path.name)
        }),
        Route::with_body(
            (Method::POST, "/v1/reset"),
            "Reset the cluster to a snapshot or its initial state while clients keep running",
            |cluster, _: NoParameters, reset: Reset| async move { cluster.reset(reset.to.as_deref()).await },
        ),
    ]
}

impl Snapshots {
    /// Delays a client's request while a snapshot is being taken or restored.
    pub(super) fn hold(&self, frame: &[u8]) -> Option<RequestOutcome> {
        self.pause.hold(frame)
    }

    /// Tracks the group member that has sent a request, if any. Returns whether the request must be rejected
    /// because the member has been removed from its group, usually by a reset.
    pub(super) fn is_from_former_member(&self, peer: SocketAddr, frame: &[u8]) -> bool {
        self.members.hear(peer, frame)
    }

    fn find(&self, field: &str, name: &str) -> Result<Arc<Snapshot>, Problem> {
        let named = self.named.lock();
        named
            .get(name)
            .cloned()
            .ok_or_else(|| Problem::not_found(field, unknown(name, "not a known snapshot", named.keys())))
    }
}

impl Cluster {
    /// Call this before removing the members of a group. Some consumers react to their removal by committing their
    /// old positions without a member id, and such commits are then rejected.
    pub fn refuse_stale_commits(&self, group: &str) {
        self.snapshots.members.mark_stale(group);
    }

    /// Returns all snapshots.
    pub fn snapshots(&self) -> SnapshotList {
        list(&self.snapshots.named.lock())
    }

    /// Returns the snapshot with this name.
    pub fn snapshot(&self, name: &str) -> Result<SnapshotView, Problem> {
        Ok(view(name, &*self.snapshots.find("name", name)?))
    }

    /// Deletes a snapshot, and returns its description.
    pub fn delete_snapshot(&self, name: &str) -> Result<SnapshotView, Problem> {
        self.snapshot(name).inspect(|_| drop(self.snapshots.named.lock().remove(name)))
    }

    /// Deletes all snapshots, and returns their descriptions.
    pub fn delete_snapshots(&self) -> SnapshotList {
        list(&std::mem::take(&mut self.snapshots.named.lock()))
    }

    /// Returns a snapshot as a tar archive for `dev --from`.
    pub async fn snapshot_tar(&self, name: &str) -> Result<Bytes, Problem> {
        let snapshot = self.snapshots.find("name", name)?;
        let packed =
            spawn_blocking(move || snapshot.tar()).await.unwrap_or_else(|error| Err(error.to_string()));
        packed.map_err(|why| Problem::conflict(format!("cannot create the snapshot archive: {why}")))
    }

    /// Takes a snapshot, replacing any existing one with this name. Client requests are paused in the meantime.
    pub async fn take_snapshot(&self, name: &str) -> Result<SnapshotView, Problem> {
        if !(1..=NAME_MAX).contains(&name.chars().count()) || name.ends_with(".tar") {
            let detail = format!("the name must have 1 to {NAME_MAX} characters and must not end in .tar");
            return Err(Problem::invalid("name", detail));
        }

        // The limits on number and size apply to all snapshots together, except the one that is being
        // replaced.
        let _guard = self.lifecycle_lock.lock().await;
        let others: Vec<u64> = self
            .snapshots()
            .snapshots
            .iter()
            .filter(|other| other.name != name)
            .map(|other| other.bytes)
            .collect();
        if others.len() >= SNAPSHOTS_MAX {
            return Err(Problem::conflict(format!(
                "the limit of {SNAPSHOTS_MAX} snapshots is reached. Delete one"
            )));
        }
        let limit = (self.setup.capacity.memory_bytes as u64 / 4).clamp(BYTES_MAX / 8, BYTES_MAX);
        let (room, deadline) = (limit.saturating_sub(others.iter().sum()), Instant::now() + CAPTURE_TIMEOUT);

        // Resume the clients between attempts, so that they can finish their open transactions.
        let snapshot = loop {
            let paused = self.snapshots.pause.begin();
            match self.capture(room).await {
                Ok(snapshot) => {
                    break Arc::new(Snapshot {
                        subscriptions: self.events.subscriptions.lock().clone(),
                        ..snapshot
                    });
                }
                Err(CaptureError::Retriable(_)) if Instant::now() < deadline => drop(paused),
                Err(error) => return Err(error.into()),
            }
            sleep(CAPTURE_BACKOFF).await;
        };

        self.snapshots.named.lock().insert(name.to_owned(), snapshot.clone());
        self.changed.notify_waiters();
        Ok(view(name, &snapshot))
    }

    /// Captures the current state of the cluster. Fails if its logs have more than `room` bytes.
    async fn capture(&self, room: u64) -> Result<Snapshot, CaptureError> {
        let brokers: BTreeMap<_, _> = self.brokers().map(|(slot, broker)| (slot.id(), broker)).collect();
        if brokers.is_empty() {
            return Err(CaptureError::Fatal("no node is running. Start one first".to_owned()));
        }
        let (nodes, clock) = (self.slots.iter().map(|slot| slot.id()).collect(), self.saved_clock());
        let znodes = self.znodes().await.map_err(|problem| CaptureError::Fatal(problem.detail))?;
        let is_empty = brokers.values().all(|broker| broker.image().topics.is_empty());

        // The snapshot needs the newest metadata. In ZooKeeper mode, the metadata offsets of different
        // brokers cannot be compared, so only the broker on the active controller's node is known to be up to
        // date.
        if self.setup.has_zookeeper && !is_empty && self.controller().is_none() {
            return Err(CaptureError::Retriable(
                "there is no active controller. Start its node, or wait for an election".to_owned(),
            ));
        }

        let newest = self.newest_broker().map_err(|problem| CaptureError::Fatal(problem.detail))?;
        let settings = self.settings();
        let take = move || Snapshot::of(&brokers, &newest, nodes, znodes, (clock, settings), room);
        if is_empty {
            // There are no logs to read, so avoid starting a blocking thread. This is the case when a new
            // cluster starts.
            return take();
        }
        match timeout(COPY_TIMEOUT, spawn_blocking(take)).await {
            Ok(Ok(taken)) => taken,
            _ => Err(CaptureError::Fatal(format!(
                "the logs were not read within {COPY_TIMEOUT:?}. Clear any disk faults"
            ))),
        }
    }

    /// Returns the current contents of ZooKeeper, or `None` in KRaft mode.
    async fn znodes(&self) -> Result<Option<Znodes>, Problem> {
        if !self.setup.has_zookeeper {
            return Ok(None);
        }
        let saved = self.saved_zookeeper().await.and_then(|file| Znodes::decode(file.into()));
        saved.map(Some).ok_or_else(|| {
            Problem::conflict(
                "snapshots do not support an external ZooKeeper. Use --zookeeper without an address",
            )
        })
    }
}

fn view(name: &str, snapshot: &Snapshot) -> SnapshotView {
    let (time, topics) = (snapshot.manifest.time, snapshot.image.topics.len());
    SnapshotView { name: name.to_owned(), time, topics, bytes: snapshot.bytes() }
}

fn list(named: &BTreeMap<String, Arc<Snapshot>>) -> SnapshotList {
    SnapshotList { snapshots: named.iter().map(|(name, snapshot)| view(name, snapshot)).collect() }
}
