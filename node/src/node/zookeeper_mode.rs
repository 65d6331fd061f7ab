//! A node in ZooKeeper mode: how it joins the cluster, and how its broker reaches the controller.
//!
//! ```text
//!   ZooKeeper ─▶ cluster id ─▶ directories ─▶ broker id ─▶ controller (a candidate) ─▶ broker registers
//! ```

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use broker::config::BrokerConfig;
use broker::{
    ControllerCall, ControllerChannel, ControllerNode, ControllerResponse, ControllerUnavailable, Front,
    Origin, ZkMetadata, ZnodeReader,
};
use bytes::Bytes;
use controller::{
    ControllerHandle, EncodedResponse, Ensemble, JoinError, Joining, Known, LeaderAndEpoch, StartError,
    Unavailable, ZkBroker, ZkChannel, ZooKeeperArgs,
};
use dev::Slot;
use metadata::config::node::NodeConfig;
use metadata::config::zookeeper::ZooKeeperConfig;
use metadata::config::{BrokerConfig as BrokerSettings, Layers};
use net::lifeline::EndedProcesses;
use protocol::ErrorCode;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;
use zookeeper::client::SetAcl;

use super::stored_config::{Advertiser, StoredConfig};
use crate::listener_security;
use crate::log_dirs::{self, OpenDirs, OpenError};

/// Why a node does not join a cluster in ZooKeeper.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterError {
    /// ZooKeeper does not respond, or another live process has this broker id.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// The TLS, SASL or ACL settings are invalid.
    #[error("{0}")]
    Security(String),
    /// The directories cannot be used.
    #[error(transparent)]
    Dirs(#[from] OpenError),
    /// The broker has no id, and id generation is disabled.
    #[error("broker.id is not set, and broker.id.generation.enable is false: set one of them")]
    NoId,
}

/// The ZooKeeper session of a node that has not started yet.
pub(crate) struct Session {
    joining: Joining,
    zookeeper: ZooKeeperConfig,
    pub(super) stored: StoredConfig,
    /// How the session's connections are protected.
    pub(super) security: zookeeper::client::Security,
}

impl Session {
    /// The hosts that the running brokers other than `id` advertise.
    pub(crate) fn other_hosts(&self, id: i32) -> Result<Vec<String>, ClusterError> {
        Ok(self.joining.other_hosts(id)?)
    }
}

/// Connects to ZooKeeper, claims the log directories for that cluster, and sets the broker id in `config`.
pub(crate) fn join(
    config: &mut NodeConfig,
    zookeeper: &ZooKeeperConfig,
    java_options: &str,
    random_id: impl Fn() -> Uuid,
) -> Result<(Session, OpenDirs), ClusterError> {
    let millis = |ms: u32| Duration::from_millis(ms.into());
    let security = listener_security::zookeeper::read(&config.properties, java_options, SetAcl::Never);
    let security = security.map_err(ClusterError::Security)?;
    let ensemble = Ensemble {
        security: security.clone(),
        connect: zookeeper.connect.clone(),
        session_timeout: millis(zookeeper.session_timeout_ms),
    };

    let connection_timeout = millis(zookeeper.connection_timeout_ms);
    tracing::info!(
        target: "kafka.zookeeper.ZooKeeperClient",
        "[ZooKeeperClient Kafka server] Waiting for a session with ZooKeeper at {}, for at most {connection_timeout:?}",
        ensemble.connect
    );
    let joining = Joining::connect(ensemble, connection_timeout)?;

    // The random id is used only if the cluster has no id yet.
    let cluster_id = joining.cluster_id(&protocol::base64_id(random_id()))?;

    // Prefer the configured broker id, then the one on disk. Generating an id is the last resort.
    let dirs = log_dirs::zookeeper::open(config, &random_id)?;
    let known = zookeeper.broker_id.or(dirs.broker_id());
    let id = match known {
        Some(id) => id,
        None if zookeeper.generates_broker_id => {
            joining.generate_broker_id(zookeeper.reserved_broker_max_id)?
        }
        None => return Err(ClusterError::NoId),
    };
    config.set_broker_id(id);
    dirs.verify(&cluster_id, id)?;

    // Check for another live broker with this id now. The check probes the registered addresses, so it must
    // run before this node starts listening.
    joining.check_broker_id(id)?;

    // Claim the directories only after this check, so that a refused start is refused again.
    let recreates = BrokerSettings::of(&Layers::of(&config.properties)).recreate_lost_partitions;
    let last = joining.directories(id)?;
    if !recreates && let Some(found) = dirs.replicas_after_a_change(&last) {
        joining.check_logs(id, &found)?;
    }

    // ZooKeeper gets a new id before its directory does, or a crash would make the directory look outdated.
    let ids = dirs.ids_to_store(&last);
    if ids != last {
        joining.set_directories(id, &ids)?;
    }
    let dirs = dirs.claim(&cluster_id, id, random_id)?;

    // Read the dynamic properties early, because the listeners may need the keystores that they name.
    let stored = StoredConfig::find(id, &joining.read(vec![StoredConfig::path(id)])?).unwrap_or_default();
    Ok((Session { joining, zookeeper: zookeeper.clone(), stored, security }, dirs))
}

/// The parts of a running node that are specific to ZooKeeper mode.
pub(crate) struct Joined {
    pub(crate) handle: ControllerHandle,
    pub(crate) member: ZkBroker,
    pub(crate) channel: Arc<dyn ControllerChannel>,
    pub(crate) zk_metadata: ZkMetadata,
}

/// Starts the controller as an election candidate, and starts following the dynamic configuration in
/// ZooKeeper.
pub(crate) async fn start(
    Session { joining, zookeeper, .. }: Session,
    config: &NodeConfig,
    broker: &BrokerConfig,
    slot: Option<&Arc<Slot>>,
) -> Result<Joined, StartError> {
    let (leader_sender, leader) = watch::channel(LeaderAndEpoch::default());
    let (handle, member, control) = joining.start(&ZooKeeperArgs {
        node: config,
        zookeeper: &zookeeper,
        cluster_id: &broker.cluster_id,
        leader,
        security: broker.to_brokers.clone(),
        reset_epochs: slot.map(|slot| slot.reset_epochs()).unwrap_or_default(),
        leniency: slot.map(|slot| slot.leniency()).unwrap_or_default(),
    })?;

    let znodes = Arc::new(Znodes { member: member.clone(), control: control.clone() });
    let zk_metadata = ZkMetadata::new(config.node_id, &config.inter_broker_listener_name, znodes);

    // Pass znode changes to the broker. `ZkMetadata` owns `ZkBroker`, which owns the `observe` callback
    // below, so the callback may hold only a weak reference to `ZkMetadata`. A reference cycle would keep
    // them, and the runtime, alive after the node stops.
    let known = Arc::new(zk_metadata.clone());
    let (follower, weak_metadata, update_lock) =
        (member.clone(), Arc::downgrade(&known), zk_metadata.read_lock());
    let advertiser = Advertiser {
        node_id: config.node_id,
        fixed: config.properties.clone(),
        bound: broker.listeners.clone(),
        addresses: member.stored_addresses(),
    };
    let following = control.spawn(async move {
        let observe = move |znodes: Vec<_>| {
            advertiser.observe(&znodes);
            weak_metadata.upgrade().map_or(-1, |zk_metadata| zk_metadata.observe(&znodes))
        };
        follower.follow(Arc::new(observe), update_lock).await
    });
    following.await.map_err(std::io::Error::other)?.map_err(std::io::Error::other)?;

    // The broker learns of the active controller from UpdateMetadata, and passes that on to the local
    // controller.
    control.spawn(follow_controller(zk_metadata.controller(), leader_sender));

    // Create the channel for the broker's requests to the active controller.
    let settings = BrokerSettings::of(&Layers::of(&config.properties));
    let millis = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let timeout = millis(settings.request_timeout_ms);
    let known: Known = Arc::new(move || known.image());
    let channel = ZkChannel::new((member.clone(), known), handle.clone(), control, timeout);
    let channel = Arc::new(MemberLink { channel, timeout, ended: handle.ended_processes().clone() });
    Ok(Joined { handle, member, channel, zk_metadata })
}

/// Publishes the controller that the last UpdateMetadata named.
async fn follow_controller(
    mut zk_metadata: watch::Receiver<Option<ControllerNode>>,
    leader: watch::Sender<LeaderAndEpoch>,
) {
    loop {
        let known = zk_metadata.borrow_and_update().clone();
        leader.send_replace(known.map_or_else(LeaderAndEpoch::default, |node| LeaderAndEpoch {
            leader_id: Some(node.id),
            epoch: node.epoch,
            address: Some(controller::Address { host: node.host, port: node.port }),
        }));
        if zk_metadata.changed().await.is_err() {
            return;
        }
    }
}

/// Gives the broker access to znodes, to read configurations and to store the offsets of legacy consumers.
struct Znodes {
    member: ZkBroker,
    control: Handle,
}

impl ZnodeReader for Znodes {
    fn read(&self, paths: Vec<String>) -> Pin<Box<dyn Future<Output = broker::Znodes> + Send>> {
        let member = self.member.clone();
        let read = AbortOnDropHandle::new(self.control.spawn(async move { member.read(paths).await }));
        // The task is cancelled only when the node stops, so an empty result is harmless.
        Box::pin(async move { read.await.unwrap_or_default() })
    }

    fn write(
        &self,
        path: String,
        data: String,
    ) -> Pin<Box<dyn Future<Output = Result<(), ErrorCode>> + Send>> {
        let member = self.member.clone();
        let write = AbortOnDropHandle::new(self.control.spawn(async move {
            let written = member.write(&path, data.as_bytes()).await;
            written.inspect_err(|error| tracing::debug!(%error, "cannot write {path} in ZooKeeper")).is_ok()
        }));
        Box::pin(
            async move { write.await.unwrap_or(false).then_some(()).ok_or(ErrorCode::UNKNOWN_SERVER_ERROR) },
        )
    }
}

/// The broker's channel to the active controller in ZooKeeper mode.
struct MemberLink {
    channel: ZkChannel,
    /// How long a request waits for a response from a controller.
    timeout: Duration,
    ended: EndedProcesses,
}

impl ControllerChannel for MemberLink {
    fn call(&self, origin: Origin, request: Bytes) -> ControllerCall {
        let (channel, timeout) = (self.channel.clone(), self.timeout);
        Box::pin(async move {
            to_controller_response(match origin {
                Origin::Broker => channel.call(request, timeout).await,
                Origin::Client(client) => channel.forward(request, client, timeout).await,
                Origin::BrokerFor(client) => channel.forward_to_controller(request, client, timeout).await,
            })
        })
    }

    fn call_local(&self, request: Bytes) -> ControllerCall {
        let (channel, timeout) = (self.channel.clone(), self.timeout);
        Box::pin(async move { to_controller_response(channel.call_local(request, timeout).await) })
    }

    fn connection_lost(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.channel.connection_lost())
    }

    fn ended_processes(&self) -> Option<&EndedProcesses> {
        Some(&self.ended)
    }

    fn registered_epoch(&self) -> Option<i64> {
        Some(self.channel.broker_epoch())
    }

    fn session_timeout_ms(&self) -> Option<i64> {
        self.channel.session_timeout_ms()
    }
}

fn to_controller_response(
    result: Result<EncodedResponse, Unavailable>,
) -> Result<ControllerResponse, ControllerUnavailable> {
    let EncodedResponse { bytes, committed_offset, .. } = result.map_err(|_| ControllerUnavailable)?;
    Ok(ControllerResponse { response: bytes, committed_offset })
}
