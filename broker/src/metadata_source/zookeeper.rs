//! The metadata source in ZooKeeper mode: the controller's control requests, and znodes that are read for
//! this broker.
//!
//! ```text
//!   UpdateMetadata, LeaderAndIsr, StopReplica ──┐
//!                                               ├──▶ ZkState ──▶ one delta per request ──▶ applier
//!   configurations, quotas, ACLs in ZooKeeper ──┘
//! ```
//!
//! Invariant: an older state of a znode never replaces a newer one. To ensure this, a reader holds the lock
//! [`ZkMetadata::read_lock`] from the start of its read until the result is in [`ZkState`].
//!
//! The image is used for responses to clients, while replicas get their roles from LeaderAndIsr and
//! StopReplica. UpdateMetadata changes a replica only in the cases that those two requests do not cover,
//! which [`state`] lists.

mod fencing;
mod rules;
mod settings;
mod state;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use metadata::image::ConfigResource;
use metadata::local::LocalChanges;
use metadata::zookeeper::{Znode, damage};
use metadata::{MetadataDelta, MetadataImage};
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::{
    LeaderAndIsrRequest, LeaderAndIsrResponse, StopReplicaRequest, StopReplicaResponse, UpdateMetadataRequest,
};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::fencing::Stamp;
use self::rules::ZnodeRules;
use self::state::{Logs, ZkState};
use crate::clock;
use crate::metadata_source::{MetadataSource, SourceRules};

pub(crate) use self::fencing::{Arrival, LogState};

/// The maximum number of znodes that a refresh reads in one batch. The refresh holds
/// [`ZkMetadata::read_lock`] during each batch, so other znode changes have to wait for the batch.
const REFRESH_STEP: usize = 500;
/// How long a refresh waits for one batch of reads. After a timeout, the last known state is used.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// The controller that sent the last UpdateMetadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerNode {
    /// The broker id of the controller.
    pub id: i32,
    /// The epoch of the controller.
    pub epoch: i32,
    /// The controller's host on the inter-broker listener.
    pub host: String,
    /// The controller's port on the inter-broker listener.
    pub port: u16,
}

/// Paths with their current znodes. `None` means that the znode does not exist.
pub type Znodes = Vec<(String, Option<Znode>)>;

/// Reads znodes on demand. This is needed because no change notification is written for the configuration of
/// a new topic, so the broker has to read it when it learns of the topic.
pub trait ZnodeReader: Send + Sync + 'static {
    /// Reads these paths, and waits for as long as ZooKeeper takes to respond. There is no timeout, because a
    /// topic that ran without its configuration could lose records.
    fn read(&self, paths: Vec<String>) -> Pin<Box<dyn Future<Output = Znodes> + Send>>;

    /// Sets the data of a znode, and creates it and its parents if they are missing. This is needed only for
    /// the oldest consumers, which store their offsets in ZooKeeper. The default implementation returns
    /// UNSUPPORTED_VERSION.
    fn write(
        &self,
        _path: String,
        _data: String,
    ) -> Pin<Box<dyn Future<Output = Result<(), ErrorCode>> + Send>> {
        Box::pin(std::future::ready(Err(ErrorCode::UNSUPPORTED_VERSION)))
    }
}

/// The broker's metadata from control requests and from ZooKeeper. Cheap to clone.
#[derive(Clone)]
pub struct ZkMetadata {
    shared: Arc<Shared>,
}

struct Shared {
    inter_broker_listener: String,
    znodes: Arc<dyn ZnodeReader>,
    /// The epoch that this broker had when it applied the latest control request. -1 before the first.
    informed_epoch: Arc<AtomicI64>,
    read_lock: Arc<tokio::sync::Mutex<()>>,
    inner: Mutex<Inner>,
    controller: watch::Sender<Option<ControllerNode>>,
    /// Cancelled when the first delta is published.
    begun: CancellationToken,
}

struct Inner {
    state: ZkState,
    changes: mpsc::UnboundedSender<Arc<MetadataDelta>>,
    /// The receiver for `changes`, until [`ZkMetadata::source`] takes it.
    unread: Option<mpsc::UnboundedReceiver<Arc<MetadataDelta>>>,
}

impl ZkMetadata {
    /// Starts with empty metadata. The controller is reached on `inter_broker_listener`.
    pub fn new(node_id: i32, inter_broker_listener: &str, znodes: Arc<dyn ZnodeReader>) -> Self {
        let (changes, unread) = mpsc::unbounded_channel();
        let inner = Inner { state: ZkState::new(node_id), changes, unread: Some(unread) };
        Self {
            shared: Arc::new(Shared {
                inter_broker_listener: inter_broker_listener.to_owned(),
                znodes,
                informed_epoch: Arc::new(AtomicI64::new(-1)),
                read_lock: Arc::default(),
                inner: Mutex::new(inner),
                controller: watch::Sender::new(None),
                begun: CancellationToken::new(),
            }),
        }
    }

    /// Returns the source for [`crate::NodeServices`]. Only the source from the first call receives changes.
    pub fn source(&self) -> Box<dyn MetadataSource> {
        let Shared { znodes, informed_epoch, inner, .. } = &*self.shared;
        let rules = Arc::new(ZnodeRules { znodes: znodes.clone(), informed_epoch: informed_epoch.clone() });
        Box::new(Source { changes: inner.lock().unread.take(), rules })
    }

    /// The reader of znodes.
    pub(crate) fn znodes(&self) -> Arc<dyn ZnodeReader> {
        self.shared.znodes.clone()
    }

    /// Returns the lock that must be held from the start of a ZooKeeper read until its result has been passed
    /// to [`ZkMetadata::observe`].
    pub fn read_lock(&self) -> Arc<tokio::sync::Mutex<()>> {
        Arc::clone(&self.shared.read_lock)
    }

    /// Applies new or changed znodes with configurations, quotas, SCRAM credentials and ACLs. The first call
    /// must include all such znodes, and the broker does not start before that call. Returns the metadata
    /// offset of the change.
    pub fn observe(&self, znodes: &[(String, Option<Znode>)]) -> i64 {
        let mut inner = self.shared.inner.lock();
        let delta = inner.state.observe(znodes);
        self.shared.publish(&inner, delta);
        inner.state.offset()
    }

    /// Reads the configurations of these resources again, because another broker may have changed them and
    /// the change notification may not have arrived yet. Returns the newest metadata offset. If ZooKeeper
    /// times out, the last known configurations stay in place.
    pub(crate) async fn refresh(&self, resources: impl Iterator<Item = ConfigResource>) -> i64 {
        let paths = self.shared.inner.lock().state.config_paths(resources);
        self.reread(&paths).await;
        self.shared.inner.lock().state.offset()
    }

    /// Whether both the topic's znode and its configuration znode are gone, as after a deletion. Returns
    /// false if ZooKeeper times out.
    pub(crate) async fn is_deleted(&self, topic: &str) -> bool {
        let read = self
            .shared
            .znodes
            .read(vec![format!("/brokers/topics/{topic}"), format!("/config/topics/{topic}")]);
        tokio::time::timeout(REFRESH_TIMEOUT, read)
            .await
            .is_ok_and(|znodes| znodes.iter().all(|(_, znode)| znode.is_none()))
    }

    /// Whether ZooKeeper responds to a read in time.
    pub(crate) async fn responds(&self) -> bool {
        tokio::time::timeout(REFRESH_TIMEOUT, self.shared.znodes.read(vec!["/cluster/id".to_owned()]))
            .await
            .is_ok()
    }

    /// Polls the znodes that are missing or unreadable, so that a correction takes effect. Runs until it is
    /// cancelled.
    pub(crate) async fn await_corrections(self, cancel: CancellationToken) {
        let poll = async {
            loop {
                tokio::time::sleep(damage::REREAD_INTERVAL).await;
                let paths = self.shared.inner.lock().state.damaged_znodes();
                self.reread(&paths).await;
            }
        };
        cancel.run_until_cancelled(poll).await;
    }

    async fn reread(&self, paths: &[String]) {
        for step in paths.chunks(REFRESH_STEP) {
            let read = async {
                let _read_guard = self.shared.read_lock.lock().await;
                self.observe(&self.shared.znodes.read(step.to_vec()).await);
            };
            if tokio::time::timeout(REFRESH_TIMEOUT, read).await.is_err() {
                break;
            }
        }
    }

    /// The newest metadata that this broker has received. The applier may not have applied it yet.
    pub fn image(&self) -> MetadataImage {
        self.shared.inner.lock().state.image().clone()
    }

    /// The metadata read from ZooKeeper. It is available before the first UpdateMetadata.
    pub(crate) fn observed(&self) -> Option<MetadataImage> {
        self.shared.inner.lock().state.observed()
    }

    /// Prefetches the configurations of the topics that are new, so that their logs are created with the
    /// right configuration.
    pub(crate) async fn read_configs(&self, topics: impl Iterator<Item = (&str, Uuid)>) {
        let paths = self.shared.inner.lock().state.unread_configs(topics);
        if !paths.is_empty() {
            let _read_guard = self.shared.read_lock.lock().await;
            let znodes = self.shared.znodes.read(paths).await;
            self.shared.inner.lock().state.store_prefetched_configs(znodes);
        }
    }

    /// The controller that sent the last UpdateMetadata.
    pub fn controller(&self) -> watch::Receiver<Option<ControllerNode>> {
        self.shared.controller.subscribe()
    }

    /// Completes when the first delta is published. LeaderAndIsr and StopReplica must wait for that.
    pub(crate) async fn begun(&self) {
        self.shared.begun.cancelled().await;
    }

    /// Applies UpdateMetadata: the live brokers and the changed partitions. Returns the metadata offset of
    /// the change, so that the caller can wait until the broker has applied it.
    pub(crate) fn update_metadata(
        &self,
        arrival: Arrival,
        request: &UpdateMetadataRequest,
    ) -> Result<i64, ErrorCode> {
        fencing::check_partitions(request)?;
        let inner = self.apply_control_request(Stamp::from(request), arrival, |state| {
            self.shared.controller.send_if_modified(|known| {
                let controller = controller_in(request, &self.shared.inter_broker_listener);
                let is_new = *known != controller;
                *known = controller;
                is_new
            });
            (state.update_metadata(request), ())
        });
        inner.map(|(offset, ())| offset)
    }

    /// Applies LeaderAndIsr. Returns the response, and the metadata offset of the change, so that the caller
    /// can wait until the broker has applied it.
    pub(crate) fn leader_and_isr(
        &self,
        arrival: Arrival,
        request: &LeaderAndIsrRequest,
        logs: Logs<'_>,
    ) -> Result<(i64, LeaderAndIsrResponse), ErrorCode> {
        self.apply_control_request(Stamp::from(request), arrival, |state| state.leader_and_isr(request, logs))
    }

    /// Applies StopReplica. Returns the response, and the metadata offset of the change, so that the caller
    /// can wait until the broker has applied it.
    pub(crate) fn stop_replica(
        &self,
        arrival: Arrival,
        request: &StopReplicaRequest,
        logs: Logs<'_>,
    ) -> Result<(i64, StopReplicaResponse), ErrorCode> {
        self.apply_control_request(Stamp::from(request), arrival, |state| state.stop_replica(request, logs))
    }

    /// The roles of all local replicas.
    pub(crate) fn roles(&self) -> LocalChanges {
        self.shared.inner.lock().state.roles()
    }

    /// Applies a control request, unless its controller epoch, broker epoch or connection is stale.
    fn apply_control_request<T>(
        &self,
        stamp: Stamp,
        arrival: Arrival,
        apply: impl FnOnce(&mut ZkState) -> (Option<MetadataDelta>, T),
    ) -> Result<(i64, T), ErrorCode> {
        let mut inner = self.shared.inner.lock();
        inner.state.admit(stamp, arrival)?;
        self.shared.informed_epoch.store(arrival.own_epoch, Ordering::Release);
        let (delta, result) = apply(&mut inner.state);
        self.shared.publish(&inner, delta);
        Ok((inner.state.offset(), result))
    }
}

impl Shared {
    /// Publishes a delta. The caller holds the lock on `inner`, which keeps the deltas in order.
    fn publish(&self, inner: &Inner, delta: Option<MetadataDelta>) {
        let Some(mut delta) = delta else { return };
        let provenance = delta.after().provenance;
        delta.set_provenance(provenance.last_offset, provenance.last_epoch, clock::now_ms());
        // The receiver is dropped only when the node stops.
        let _ = inner.changes.send(Arc::new(delta));
        self.begun.cancel();
    }
}

/// Returns the controller that sent the request, if the request includes its address on `listener`.
fn controller_in(request: &UpdateMetadataRequest, listener: &str) -> Option<ControllerNode> {
    let broker = request.live_brokers.iter().find(|broker| broker.id == request.controller_id)?;
    let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.listener == listener)?;
    Some(ControllerNode {
        id: request.controller_id,
        epoch: request.controller_epoch,
        host: endpoint.host.clone(),
        port: u16::try_from(endpoint.port).ok()?,
    })
}

struct Source {
    changes: Option<mpsc::UnboundedReceiver<Arc<MetadataDelta>>>,
    rules: Arc<ZnodeRules>,
}

impl MetadataSource for Source {
    fn rules(&self) -> Arc<dyn SourceRules> {
        self.rules.clone()
    }

    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<Arc<MetadataDelta>>> + Send + '_>> {
        Box::pin(async {
            match &mut self.changes {
                Some(changes) => changes.recv().await,
                None => None,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use metadata::zookeeper::znode::ConfigZnode;

    use super::*;

    /// Reads at once, and hands the result over when it is cancelled.
    struct Slow(CancellationToken);

    impl ZnodeReader for Slow {
        fn read(&self, _: Vec<String>) -> Pin<Box<dyn Future<Output = Znodes> + Send>> {
            let released = self.0.clone().cancelled_owned();
            Box::pin(async move {
                released.await;
                retention("old")
            })
        }
    }

    fn retention(value: &str) -> Znodes {
        let data = ConfigZnode(vec![("log.retention.ms".to_owned(), value.to_owned())]).encode();
        vec![("/config/brokers/1".to_owned(), Some(Znode { data, ..Znode::default() }))]
    }

    #[tokio::test(start_paused = true)]
    async fn slow_config_refresh_does_not_overwrite_a_later_change() {
        let release = CancellationToken::new();
        let inner = ZkMetadata::new(1, "PLAINTEXT", Arc::new(Slow(release.clone())));
        let mut refresh = Box::pin(inner.refresh([ConfigResource::broker(1)].into_iter()));
        assert!(refresh.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        release.cancel();
        let change = async {
            let _read_guard = inner.read_lock().lock_owned().await;
            inner.observe(&retention("new"));
        };
        tokio::join!(biased; change, refresh);
        assert_eq!(inner.image().configs.value(&ConfigResource::broker(1), "log.retention.ms"), Some("new"));
    }
}
