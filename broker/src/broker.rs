//! Starts and stops the components of a broker.
//!
//! - Startup: reserve the ports, open the logs, register, apply the metadata, open the ports, wait to be
//!   unfenced, wait briefly for the groups to load, and serve.
//! - Shutdown: leave the cluster, stop serving, flush and close the logs, and write the clean shutdown
//!   markers.
//!
//! A broker with very many logs may start serving before it has opened most of them
//! (`replica/manager/unopened.rs`).
//!
//! In ZooKeeper mode, the listeners open right after the registration, because the metadata arrives through
//! them. Requests of clients are held back until the broker is ready ([`crate::limits::startup_gate`]).

mod closing;
pub(crate) mod probe;

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use coordinator::group::{GroupCoordinator, OFFSETS_TOPIC};
use coordinator::share::ShareCoordinator;
use coordinator::transaction::{PendingMarkers, TransactionConfig, TransactionCoordinator};
use metadata::MetadataDelta;
use metadata::authorizer::NodeAuthorizer;
use metadata::config::Layers;
use metadata::image::MetadataImage;
use metadata::tokens::{TokenLogins, TokenSettings};
use net::BindError;
use net::tasks::Tasks;
use protocol::throttle::rate::Window;
use protocol::versions::Listener;
use storage::TopicPartition;
use storage::dirs::LogDir;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, timeout};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::closing::{close_logs, remove_shutdown_markers, update_shutdown_markers};
use self::probe::{Probe, Stage};
use crate::cluster::auto_topics::AutoTopics;
use crate::cluster::controller_channel::ControllerChannel;
use crate::cluster::lifecycle::{Lifecycle, RegistrationError};
use crate::cluster::own_settings;
use crate::cluster::peers::Peers;
use crate::cluster::producer_ids::ProducerIds;
use crate::config::{
    BrokerConfig, BrokerSettings, ListenerConfig, SettingsSource, group_config, share_state_config,
    transaction_config,
};
use crate::context::Context;
use crate::dev::Front;
use crate::fetch_session::FetchSessions;
use crate::internal_topic::InternalTopic;
use crate::internal_topic::load::Loader;
use crate::limits::client_quotas::ClientQuotas;
use crate::limits::connections;
use crate::limits::decompression::DecompressionSlots;
use crate::limits::heavy_requests::Heavy;
use crate::limits::memory::MemoryShares;
use crate::limits::startup_gate::Gate;
use crate::metadata_cache::{MetadataCache, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::metadata_source::MetadataSource;
use crate::metadata_source::zookeeper::ZkMetadata;
use crate::replica::awaited_commits::AwaitedCommits;
use crate::replica::dir_state::DirState;
use crate::replica::handover;
use crate::replica::manager::load::{Loaded, load_logs};
use crate::replica::manager::{ReplicaManager, TaskReceivers, channels};
use crate::replica::quota::Throttles;
use crate::server::BrokerService;
use crate::share::{self, Persister, SharePartitions};
use crate::tasks::{
    applier, cleaner, controller_requests, free_space, group_commit, isr_proposals, leader_recovery,
    log_check, log_dir_moves, maintenance, marker_sender, replica_fetcher, stalled_dirs,
};
use crate::verification::TransactionVerifier;

/// How long a stopping broker waits for its tasks to end.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// How long a starting broker waits for the group coordinator to load its groups before it serves clients.
/// Most groups load within this time, so their members see no error. The wait is limited so that a large
/// `__consumer_offsets` log does not delay all other clients.
const GROUP_LOAD_TIMEOUT: Duration = Duration::from_millis(200);

/// How long a broker with many logs waits for metadata at startup. The metadata determines which logs must be
/// opened before the broker registers, and which can be opened later.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);
/// Extends [`METADATA_TIMEOUT`] for each unopened log, by about the time that it would take to open it.
const TIMEOUT_PER_LOG: Duration = Duration::from_micros(200);

/// The reason why a broker failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The port of a listener is not available.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The controller did not accept the broker.
    #[error(transparent)]
    Registration(#[from] RegistrationError),
    /// All log directories have failed.
    #[error("Shutdown broker because all log dirs have failed")]
    NoLogDir,
    /// A log contains a batch that is not corrupt, but has a format that this version cannot read.
    #[error("{0}")]
    UnknownFormat(String),
    /// A partition has logs with different records in two directories. This occurs only in ZooKeeper mode,
    /// where the metadata does not say which of the logs is valid.
    #[error(
        "Duplicate log directories for {name} are found in both {} and {}, and each may have records that the \
         other lacks. Probably one of the directories was missing at an earlier start. Compare the two with \
         kafka-dump-log, and move one of them out of its log directory",
        .paths[0].display(), .paths[1].display()
    )]
    DuplicateLogs {
        /// The partition.
        name: TopicPartition,
        /// The directories of its two logs.
        paths: [PathBuf; 2],
    },
    /// The metadata source closed during the startup, because the node is already stopping.
    #[error("metadata updates stopped before the broker was ready")]
    NoMetadata,
    /// The startup was cancelled.
    #[error("the start was cancelled")]
    Cancelled,
}

/// A locked log directory with its `directory.id`.
pub struct LockedDir {
    /// The directory.
    pub dir: LogDir,
    /// `directory.id` of its meta.properties.
    pub id: Uuid,
}

/// The listeners of a broker. Their ports are bound, but nothing serves them yet.
pub struct BoundListeners {
    listeners: Vec<net::Listener>,
    front: Option<Arc<dyn Front>>,
}

/// A running broker.
pub struct Broker {
    ctx: Arc<Context>,
    lifecycle: Arc<Lifecycle>,
    /// The listeners and their connections.
    serving: Tasks,
    /// The metadata applier, the heartbeats and the other background tasks.
    background: Tasks,
    /// The checks for stalled log directories, which must run until the logs are closed.
    watching: Tasks,
    probe: Arc<Probe>,
}

impl BoundListeners {
    /// Reserves the port of every listener. If a port is 0, the operating system chooses one, which is
    /// written back to `config`.
    pub async fn bind(config: &mut BrokerConfig) -> Result<Self, BindError> {
        let mut listeners = Vec::new();
        for listener in &config.listeners {
            listeners.push(net::Listener::reserve(&listener.host, listener.port).await?);
        }
        Ok(Self::of(config, listeners, None))
    }

    /// Wraps listeners that are already bound, in the order of `config.listeners`, and writes their ports
    /// back to `config`.
    pub fn of(config: &mut BrokerConfig, bound: Vec<net::Listener>, front: Option<Arc<dyn Front>>) -> Self {
        let mut listeners = Vec::new();
        for (listener, bound) in config.listeners.iter_mut().zip(bound) {
            listener.port = bound.address().port();
            if let Some((_, port)) = listener.advertised.as_mut().filter(|(_, port)| *port == 0) {
                *port = listener.port;
            }
            listeners.push(bound.protected(listener.protection.clone()));
        }
        Self { listeners, front }
    }

    /// Starts listening on the ports. Incoming connections are queued until the listeners are served.
    fn open(&mut self) -> Result<(), BindError> {
        self.listeners.iter_mut().try_for_each(net::Listener::open)
    }
}

/// The parts of the node that a broker needs.
pub struct NodeServices {
    /// The connection to the active controller.
    pub channel: Arc<dyn ControllerChannel>,
    /// The committed metadata.
    pub metadata: Box<dyn MetadataSource>,
    /// In ZooKeeper mode, the cluster state that LeaderAndIsr, UpdateMetadata and StopReplica requests
    /// update. It is also the source of `metadata`. `None` in KRaft mode.
    pub zk_metadata: Option<ZkMetadata>,
    /// The runtime for heartbeats. A stalled data disk cannot block this runtime, so the broker's session
    /// with the controller does not expire.
    pub control: Handle,
    /// Receives the progress of the startup.
    pub probe: Arc<Probe>,
    /// Cancels the startup.
    pub cancel: CancellationToken,
}

/// The opened logs of a broker that is not registered yet.
struct OpenedLogs {
    settings_source: Arc<SettingsSource>,
    metadata: Arc<MetadataCache>,
    replicas: Arc<ReplicaManager>,
    task_receivers: TaskReceivers,
    /// The broker epoch at the last clean shutdown. -1 after a crash.
    previous_epoch: i64,
    backlog: Backlog,
}

/// Metadata that has been read during startup, but not applied yet.
#[derive(Default)]
struct Backlog {
    last: Option<Arc<MetadataDelta>>,
    /// Whether other deltas were read before `last`. Those earlier deltas are not kept, because the image in
    /// `last` already includes their changes.
    has_earlier: bool,
}

impl Backlog {
    fn image(&self) -> Option<&MetadataImage> {
        self.last.as_ref().map(|delta| delta.after())
    }

    fn push(&mut self, delta: Arc<MetadataDelta>) {
        self.has_earlier = self.last.replace(delta).is_some();
    }

    /// Combines the backlog into a single delta from the empty image.
    fn into_delta(self) -> Option<Arc<MetadataDelta>> {
        let last = self.last?;
        if !self.has_earlier {
            return Some(last);
        }

        Some(Arc::new(MetadataDelta::between(MetadataImage::empty(), last.after().clone())))
    }
}

/// The tasks that the startup has begun so far. They must be stopped if the startup fails or is cancelled.
#[derive(Default)]
struct StartedTasks {
    lifecycle: OnceLock<Arc<Lifecycle>>,
    background: Tasks,
    watching: Tasks,
    serving: Tasks,
}

impl Broker {
    /// Starts a broker, and returns once it serves clients. If the startup fails or is cancelled, the log
    /// directories are left as after a clean shutdown.
    pub async fn start(
        config: BrokerConfig,
        bound: BoundListeners,
        dirs: Vec<LockedDir>,
        mut node: NodeServices,
    ) -> Result<Self, StartError> {
        node.probe.enter(Stage::LoadingLogs);

        // Under `dev`, an injected disk failure stays in effect across a restart, so it must fail the startup
        // too.
        let faults = bound.front.as_ref().map(|front| front.faults());
        if faults.as_ref().is_some_and(|faults| faults.before_read().is_err()) {
            return Err(StartError::NoLogDir);
        }

        let leniency = bound.front.as_ref().map(|front| front.leniency()).unwrap_or_default();
        let opened = open(&config, dirs, leniency, &mut node).await?;
        if let Some(faults) = faults {
            opened.replicas.stall_detector().faults.get_or_init(|| faults);
        }

        // Run the rest of the startup, which can be cancelled at any point. It adds its tasks to `tasks`, so
        // that they can be stopped below.
        let metadata = opened.metadata.clone();
        let replicas = opened.replicas.clone();
        let tasks = StartedTasks::default();
        let cancel = node.cancel.clone();
        let started = tokio::select! {
            started = Box::pin(Self::begin(config, bound, opened, node, &tasks)) => started,
            () = cancel.cancelled() => Err(StartError::Cancelled),
        };

        // Undo a partial startup. If metadata has been applied, the logs may have changed, so close them as
        // in a normal shutdown. If not, the logs are untouched and the clean shutdown markers still exist, so
        // only update the broker epoch in the markers.
        if started.is_err() {
            tasks.serving.stop(STOP_GRACE).await;
            tasks.background.stop(STOP_GRACE).await;
            let epoch = tasks.lifecycle.get().map(|lifecycle| lifecycle.epoch());
            net::tasks::run_blocking(|| match epoch {
                Some(epoch) if metadata.applied_offset() >= 0 => close_logs(&replicas, epoch),
                Some(epoch) => update_shutdown_markers(&replicas, epoch),
                None => {}
            });
            tasks.watching.stop(STOP_GRACE).await;
        }

        started
    }

    /// Registers the broker, catches up with the metadata, and starts serving.
    async fn begin(
        config: BrokerConfig,
        mut bound: BoundListeners,
        opened: OpenedLogs,
        mut node: NodeServices,
        tasks: &StartedTasks,
    ) -> Result<Self, StartError> {
        let OpenedLogs { settings_source, metadata, replicas, task_receivers, previous_epoch, backlog } =
            opened;

        // If the metadata was restored from a backup, register as if the last shutdown had been unclean.
        let previous_epoch = if replicas.is_metadata_restored { -1 } else { previous_epoch };
        let probe = node.probe.clone();

        // The stall checks run on the control runtime, which a hung data disk cannot block.
        let watching = tasks.watching.clone();
        watching.spawn_on(
            stalled_dirs::watch(replicas.clone(), Handle::current(), watching.clone()),
            &node.control,
        );

        // Register with the controller. No metadata has been applied yet, so only the static configuration is
        // used.
        let settings = settings_source.broker(&MetadataImage::empty());
        probe.enter(Stage::Registering);
        let registering = Lifecycle::register(
            &config,
            &settings,
            node.channel.clone(),
            metadata.clone(),
            replicas.clone(),
            previous_epoch,
        );
        let lifecycle = tokio::select! {
            registered = registering => registered?,
            never = crate::cluster::lifecycle::report_waiting(config.node_id) => match never {},
        };
        let lifecycle = tasks.lifecycle.get_or_init(|| Arc::new(lifecycle)).clone();

        // Build the state that the handlers and the background tasks share.
        let (ctx, pending_markers) = context(config, settings_source, metadata, replicas, &node, &lifecycle);
        let ctx = Arc::new(ctx);
        probe.attach(&ctx);
        if let Some(clock) = bound.front.as_ref().and_then(|front| front.clock()) {
            clock.attach(&ctx);
        }

        let background = tasks.background.clone();
        let serving = tasks.serving.clone();
        background.spawn(marker_sender::run(ctx.clone(), pending_markers, background.cancelled()));

        // Catch up with the metadata. Then set aside the logs of partitions that are not assigned to this
        // broker: their directories are renamed as strays, which stay on disk but are not served.
        let listeners = if ctx.zk_metadata.is_some() {
            // The metadata arrives in control requests, so the listeners must open first. The logs of deleted
            // topics stay until the controller sends StopReplica for them.
            bound.open()?;
            serve(&ctx, Some(bound), &serving);
            catch_up(&ctx, &mut *node.metadata, backlog, 0).await?;
            net::tasks::run_blocking(|| ctx.replicas.mark_moved_as_strays(&ctx.metadata.image()));
            None
        } else {
            catch_up(&ctx, &mut *node.metadata, backlog, lifecycle.registered_at()).await?;
            net::tasks::run_blocking(|| ctx.replicas.mark_strays());

            // Open the ports now. The next heartbeat unfences this broker, and other nodes may learn of that
            // and connect before this broker has seen the change.
            bound.open()?;
            Some(bound)
        };
        ctx.replicas.resume_deletions(&ctx.metadata.image());
        apply_minimum_isr(&ctx).await;

        tracing::info!("{}", ctx.settings_source.describe_syncs(&ctx.metadata.image()));

        // Start the background tasks. They include the heartbeats, which get this broker unfenced.
        start_background(&ctx, &lifecycle, &background, node.metadata, task_receivers, &node.control);
        probe.enter(Stage::Unfencing);
        lifecycle.unfenced().await;
        if ctx.replicas.is_metadata_restored {
            net::tasks::run_blocking(|| ctx.replicas.end_restore());
        }

        // In the background, skip the producer ids that the logs already use, so that they are not allocated
        // again.
        let skip = ctx.producer_ids.clone().skip_used(ctx.metadata.image().next_producer_id);
        let cancelled = background.cancelled();
        background.spawn(async move { cancelled.run_until_cancelled(skip).await.unwrap_or(()) });

        // Give the coordinators a moment to load, and then let clients in.
        ctx.loader.idle(GROUP_LOAD_TIMEOUT).await;
        ctx.gate.open();
        serve(&ctx, listeners, &serving);
        background.spawn(maintenance::open_logs(ctx.replicas.clone(), background.cancelled()));

        probe.enter(Stage::Running);
        Ok(Self { ctx, lifecycle, serving, background, watching, probe })
    }

    /// The listeners, with the ports that they are bound to.
    pub fn listeners(&self) -> &[ListenerConfig] {
        &self.ctx.config.listeners
    }

    /// The service that handles this broker's requests.
    pub fn service(&self) -> Arc<BrokerService> {
        Arc::new(BrokerService { ctx: self.ctx.clone() })
    }

    /// Waits until this broker has applied the metadata up to `offset`.
    pub async fn wait_for_metadata(&self, offset: i64) {
        self.ctx.metadata.wait_for(offset).await;
    }

    /// Completes when all log directories have failed, and the node must shut down.
    pub async fn failed(&self) {
        let mut failures = self.ctx.replicas.dir_failures();
        // The sender lives as long as `self`.
        let _ = failures.wait_for(|_| self.ctx.replicas.dirs().iter().all(DirState::is_offline)).await;

        // Under `dev`, an injected disk failure can be configured to keep the node alive. In that case, move
        // the leaderships to other brokers, and never return.
        if self.ctx.replicas.stall_detector().faults.get().is_some_and(|faults| faults.spares_node()) {
            self.hand_over().await;
            std::future::pending::<()>().await;
        }
    }

    /// Performs a controlled shutdown: moves the leaderships to other brokers while this one still serves
    /// clients.
    ///
    /// Returns false without a handover if `controlled.shutdown.enable` is off, or if no other broker is
    /// alive. In the second case the partitions would be left without a leader, which clients handle worse
    /// than a closed connection.
    pub async fn hand_over(&self) -> bool {
        self.probe.enter(Stage::Stopping);

        // In ZooKeeper mode, ignore `controlled.shutdown.enable` here, because the controller channel checks
        // it.
        let image = self.ctx.metadata.image();
        let is_alone = MetadataCache::alive(&image).all(|broker| broker.id == self.ctx.config.node_id);
        let is_enabled = self.ctx.zk_metadata.is_some() || self.ctx.settings().controlled_shutdown_enable;
        if is_alone {
            return false;
        }

        handover::prepare(&self.ctx.replicas).await;
        if !is_enabled {
            return false;
        }

        if !self.lifecycle.is_leaving() {
            self.lifecycle.shut_down().await;
        }
        true
    }

    /// Stops the broker cleanly. After this, the directories can be opened without recovery.
    pub async fn stop(self) {
        let has_left = self.hand_over().await || self.lifecycle.is_leaving();

        // Let producers that are waiting for an fsync get their responses, so that they need not retry.
        let _ = timeout(STOP_GRACE, group_commit::wait_for_syncs(&self.ctx.replicas)).await;
        let running = self.serving.stop(STOP_GRACE).await;
        if running > 0 {
            tracing::warn!("{running} connections did not close in time");
        }

        // If there was no controlled shutdown above, the controller does not know yet that this broker is
        // leaving. Notify it now that the connections are closed.
        if !has_left {
            self.lifecycle.shut_down().await;
        }

        // Stop everything that could write to a log before the logs are closed.
        self.ctx.loader.stop(STOP_GRACE).await;
        self.background.stop(STOP_GRACE).await;
        let epoch = self.lifecycle.epoch();
        net::tasks::run_blocking(|| close_logs(&self.ctx.replicas, epoch));
        self.watching.stop(STOP_GRACE).await;
    }
}

/// Reads metadata, without applying it, until the image contains the partition of every unopened log or the
/// timeout expires.
async fn look_ahead(loaded: &Loaded, source: &mut dyn MetadataSource) -> Backlog {
    let mut backlog = Backlog::default();

    // One timeout covers all metadata reads together. A separate timeout for each read would never expire in
    // a busy cluster, where new metadata keeps arriving. Metadata that is already committed arrives at once,
    // so reading it uses very little of the time.
    let logs = u32::try_from(loaded.unopened.len()).unwrap_or(u32::MAX);
    let mut remaining = METADATA_TIMEOUT + TIMEOUT_PER_LOG * logs;
    while !backlog.image().is_some_and(|image| loaded.is_known_to(image)) {
        let began = Instant::now();
        let Ok(Some(delta)) = tokio::time::timeout(remaining, source.next()).await else { break };
        remaining = remaining.saturating_sub(began.elapsed());
        backlog.push(delta);
    }
    backlog
}

/// Opens the logs that must be checked before the broker registers.
async fn open(
    config: &BrokerConfig,
    dirs: Vec<LockedDir>,
    leniency: net::dev::Leniency,
    node: &mut NodeServices,
) -> Result<OpenedLogs, StartError> {
    let zk_metadata = node.zk_metadata.as_ref();
    let dirs: Vec<_> = net::tasks::run_blocking(|| {
        let reserved_space = config.log_dirs.reserved_space;
        dirs.into_iter()
            .map(|locked| DirState::new(locked.dir, locked.id).with_reserve(reserved_space))
            .collect()
    });

    let settings_source = Arc::new(SettingsSource::new(config));
    let log_config = settings_source.default_topic().log;
    let mut loaded = net::tasks::run_blocking(|| load_logs(&dirs, &log_config, zk_metadata.is_none()));

    // If there are very many logs, `load_logs` leaves some unopened. Some of those must still be opened
    // before the broker registers, such as the logs of replicated partitions. Read the metadata to find them,
    // and open them.
    let mut backlog = Backlog::default();
    if !loaded.unopened.is_empty() && loaded.unknown_format.is_none() {
        let reading = node.cancel.run_until_cancelled(look_ahead(&loaded, &mut *node.metadata));
        backlog = reading.await.ok_or(StartError::Cancelled)?;
        let image = backlog.image().cloned().unwrap_or_else(MetadataImage::empty);
        net::tasks::run_blocking(|| loaded.open_urgent(&dirs, &log_config, &image, config.node_id));
    }

    // Fail the startup if the logs cannot be used.
    if let Some(error) = loaded.unknown_format {
        return Err(StartError::UnknownFormat(error));
    }
    if dirs.iter().all(DirState::is_offline) {
        return Err(StartError::NoLogDir);
    }
    // A ZooKeeper controller does not assign directories, so it cannot settle a conflict between two logs.
    if let Some(conflict) = loaded.order_duplicates().filter(|_| zk_metadata.is_some()) {
        return Err(StartError::DuplicateLogs { name: conflict.name, paths: conflict.paths });
    }

    let mut metadata = MetadataCache::new(config.node_id, &config.cluster_id, &config.inter_broker_listener);
    metadata.leniency = leniency;
    let metadata = Arc::new(
        metadata.with_controller(zk_metadata.map(ZkMetadata::controller)).with_rules(node.metadata.rules()),
    );

    let (task_senders, task_receivers) = channels();
    let previous_epoch = loaded.previous_broker_epoch();
    let mut replicas = ReplicaManager::new(
        config.node_id,
        dirs,
        loaded,
        metadata.clone(),
        settings_source.clone(),
        task_senders,
    );
    replicas.unreadable_dirs.clone_from(&config.log_dirs.unreadable);
    let replicas = Arc::new(replicas);
    Ok(OpenedLogs { settings_source, metadata, replicas, task_receivers, previous_epoch, backlog })
}

fn transaction_coordinator(
    config: TransactionConfig,
    metadata: &MetadataCache,
    replicas: &Arc<ReplicaManager>,
) -> (Arc<TransactionCoordinator>, mpsc::UnboundedReceiver<PendingMarkers>) {
    let log = Arc::new(InternalTopic::new(TRANSACTION_STATE_TOPIC, replicas.clone(), &metadata.leniency));
    let (transactions, pending_markers) = TransactionCoordinator::new(config, log);
    if replicas.is_metadata_restored {
        // The metadata comes from a backup, so the controller may allocate producer ids that are already in
        // use. To prevent their reuse, record each producer id that the transaction coordinator loads. The
        // ids in the partitions' logs are not enough, because such a producer may have no records there.
        let replicas = replicas.clone();
        transactions.on_loaded_id(move |id| replicas.record_producer_id(id));
    }
    (transactions, pending_markers)
}

/// Builds the state that all handlers and tasks share. Also returns the queue of transaction markers to send.
fn context(
    config: BrokerConfig,
    settings_source: Arc<SettingsSource>,
    metadata: Arc<MetadataCache>,
    replicas: Arc<ReplicaManager>,
    node: &NodeServices,
    lifecycle: &Arc<Lifecycle>,
) -> (Context, mpsc::UnboundedReceiver<PendingMarkers>) {
    let controller = node.channel.clone();
    let settings = settings_source.broker(&MetadataImage::empty());
    let bounds = settings_source.with_layers(&MetadataImage::empty(), |layers| {
        let exempt = Some(&*config.inter_broker_listener);
        connections::bounds(layers, &config.listener_names(), exempt, config.capacity, config.memory.clone())
    });

    let memory_shares = MemoryShares::new(config.capacity.memory_bytes, &Layers::of(&config.properties));
    tracing::info!("{memory_shares}");

    let log = Arc::new(InternalTopic::new(OFFSETS_TOPIC, replicas.clone(), &metadata.leniency));
    let quota_window = Window::new(settings.quota_window_num, settings.quota_window_size_seconds);
    let group_config = group_config(&settings, memory_shares.member_bytes);
    let groups = GroupCoordinator::new(group_config, log, metadata.clone());
    groups.limit_settings_by(&config.properties);
    let (transactions, pending_markers) =
        transaction_coordinator(transaction_config(&settings), &metadata, &replicas);

    let session_slots = usize::try_from(settings.max_incremental_fetch_session_cache_slots).unwrap_or(0);
    let sessions = FetchSessions::new(session_slots, memory_shares.session_partitions);

    let throttles = Throttles::new(&settings);
    let settings = Arc::new(ArcSwap::from_pointee(settings));
    let auto_topics = AutoTopics::new(&config, settings.clone(), controller.clone(), metadata.clone());
    let producer_ids =
        ProducerIds::new(config.node_id, lifecycle.clone(), controller.clone(), replicas.used_producer_ids());
    let peers = Peers::new(config.peer_identity(), "transactions", settings.clone(), metadata.clone());
    let verifier = TransactionVerifier::new(peers, settings.clone(), transactions.clone());
    let auto_topics = Arc::new(auto_topics);
    let (share_states, shares) =
        shares(&config, &settings_source, &settings, &metadata, &replicas, &auto_topics);

    let ctx = Context {
        verifier: Arc::new(verifier),
        sessions,
        awaited_commits: AwaitedCommits::default(),
        throttles,
        settings,
        heavy: Heavy::new(1),
        memory_shares,
        decompressors: Heavy::new(memory_shares.decompressions),
        decompressions: DecompressionSlots::new(memory_shares.decompressions),
        converters: Heavy::new(memory_shares.decompressions),
        bounds,
        producer_ids: Arc::new(producer_ids),
        auto_topics,
        lifecycle: lifecycle.clone(),
        metrics: node.probe.metrics().clone(),
        tokens: TokenSettings::of(&config.properties).map(TokenLogins::new),
        client_quotas: ClientQuotas::new(quota_window),
        authorizer: config.authorizer.clone().map(NodeAuthorizer::new),
        config,
        settings_source,
        metadata,
        zk_metadata: node.zk_metadata.clone(),
        listeners: if node.zk_metadata.is_some() { Listener::ZooKeeperBroker } else { Listener::Broker },
        gate: Gate::default(),
        replicas,
        groups,
        transactions,
        share_states,
        shares,
        loader: Loader::new(),
        controller,
    };
    (ctx, pending_markers)
}

/// The share coordinator, and the share partitions that this broker leads.
fn shares(
    config: &BrokerConfig,
    settings_source: &Arc<SettingsSource>,
    settings: &Arc<ArcSwap<BrokerSettings>>,
    metadata: &Arc<MetadataCache>,
    replicas: &Arc<ReplicaManager>,
    auto_topics: &Arc<AutoTopics>,
) -> (Arc<ShareCoordinator>, Arc<SharePartitions>) {
    let log = Arc::new(InternalTopic::new(SHARE_STATE_TOPIC, replicas.clone(), &metadata.leniency));
    let current = settings.load();
    let states = ShareCoordinator::new(share_state_config(&current), log, metadata.clone());

    let peers = || Peers::new(config.peer_identity(), "share-states", settings.clone(), metadata.clone());
    let dependencies = share::Dependencies {
        dead_letter_queues: share::DeadLetterQueues::new(
            peers(),
            (settings.clone(), settings_source.clone()),
            metadata.clone(),
            auto_topics.clone(),
            replicas.clone(),
        ),
        persister: Persister::new(peers(), metadata.clone(), auto_topics.clone(), states.clone()),
        replicas: replicas.clone(),
        metadata: metadata.clone(),
        settings: settings_source.clone(),
        max_sessions: usize::try_from(current.group_share_max_share_sessions).unwrap_or(0),
    };
    (states, SharePartitions::new(dependencies))
}

/// Applies all metadata up to `offset` as a single delta. In KRaft mode, `offset` is that of this broker's
/// registration.
///
/// The deltas are not applied one by one, because intermediate states may contradict the logs on this broker.
/// For example, replaying an old leader epoch would make a replica discard the later epochs of its log.
async fn catch_up(
    ctx: &Arc<Context>,
    source: &mut dyn MetadataSource,
    mut backlog: Backlog,
    offset: i64,
) -> Result<(), StartError> {
    applier::propagate_settings(ctx);

    let mut reached = backlog.image().map_or(-1, |image| image.provenance.last_offset);
    while reached < offset {
        let delta = source.next().await.ok_or(StartError::NoMetadata)?;
        reached = delta.after().provenance.last_offset;
        backlog.push(delta);
    }

    apply_backlog(ctx, backlog);
    Ok(())
}

/// Makes the `min.insync.replicas` of this broker's file hold. After a failure, the next start tries again.
async fn apply_minimum_isr(ctx: &Context) {
    let online = ctx.replicas.dirs().iter().filter(|dir| !dir.is_offline());
    let online = Vec::from_iter(online.map(|online| online.dir.path()));
    let image = ctx.metadata.image();
    let stored = own_settings::store_minimum_isr(
        &*ctx.controller,
        &ctx.config.properties,
        &image,
        &online,
        ctx.replicas.has_run_before,
    );
    if let Err(why) = stored.await {
        tracing::warn!(
            "Cannot make this broker's min.insync.replicas the cluster's default: {why}. Set it with kafka-configs"
        );
    }
}

fn apply_backlog(ctx: &Arc<Context>, backlog: Backlog) {
    let Some(delta) = backlog.into_delta() else { return };
    net::tasks::run_blocking(|| {
        // Applying metadata is the first thing that can modify the logs, so remove the clean shutdown markers
        // now.
        remove_shutdown_markers(&ctx.replicas);
        applier::apply(ctx, &delta);
    });
}

fn start_background(
    ctx: &Arc<Context>,
    lifecycle: &Arc<Lifecycle>,
    background: &Tasks,
    mut source: Box<dyn MetadataSource>,
    task_receivers: TaskReceivers,
    control: &Handle,
) {
    // The metadata applier. If it could not create some logs, it periodically tries to create them again.
    let cancelled = background.cancelled();
    let applier_ctx = ctx.clone();
    background.spawn(async move {
        let mut retry = tokio::time::interval(LOG_CREATION_RETRY_INTERVAL);
        retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let delta = tokio::select! {
                () = cancelled.cancelled() => return,
                delta = source.next() => delta,
                _ = retry.tick(), if applier_ctx.replicas.needs_retry() => Some(applier::full_delta(&applier_ctx)),
            };
            let Some(delta) = delta else { return };
            applier::apply_on_blocking_thread(&applier_ctx, &delta).await;
        }
    });

    // Log maintenance and log directories.
    let cancelled = background.cancelled();
    background.spawn(maintenance::run(
        ctx.clone(),
        task_receivers.flushes,
        task_receivers.removed,
        cancelled,
    ));
    background.spawn(controller_requests::run(
        ctx.clone(),
        task_receivers.assignments,
        background.cancelled(),
    ));
    background.spawn(log_dir_moves::run(ctx.clone(), task_receivers.moves, background.cancelled()));

    if let Some(zk_metadata) = ctx.zk_metadata.clone() {
        background.spawn(zk_metadata.await_corrections(background.cancelled()));
    }

    // Replication.
    background.spawn(controller_requests::run(
        ctx.clone(),
        task_receivers.isr_proposals,
        background.cancelled(),
    ));
    background.spawn(replica_fetcher::run(ctx.clone(), task_receivers.follow_requests, background.clone()));
    background.spawn(leader_recovery::run(ctx.clone(), task_receivers.recoveries, background.cancelled()));
    background.spawn(isr_proposals::watch_lag(ctx.clone(), background.cancelled()));

    // Compaction, fsyncs, free space and the check for damage.
    background.spawn(cleaner::run(ctx.clone(), background.clone()));
    let syncs =
        group_commit::run(ctx.replicas.clone(), task_receivers.syncs, Handle::current(), background.clone());
    background.spawn_on(syncs, control);
    for log_dir in 0..ctx.replicas.dirs().len() {
        background.spawn(free_space::run(ctx.replicas.clone(), log_dir, background.cancelled()));
        background.spawn(log_check::run(ctx.clone(), log_dir, background.cancelled()));
    }
    background.spawn(maintenance::flush_by_time(ctx.clone(), background.cancelled()));

    // Heartbeats run on the control runtime, so that a stalled data disk cannot make the broker's session
    // expire.
    let lifecycle = lifecycle.clone();
    let cancelled = background.cancelled();
    background.spawn_on(async move { lifecycle.keep_alive(cancelled).await }, control);

    // The coordinators and share partitions.
    background.spawn(ctx.groups.clone().run(background.cancelled()));
    background.spawn(ctx.transactions.clone().run(background.cancelled()));
    background.spawn(ctx.share_states.clone().run(background.cancelled()));
    background.spawn(ctx.shares.clone().run(background.cancelled()));
}

/// Starts serving the bound listeners. Does nothing if `bound` is `None`, which means that they are already
/// being served.
fn serve(ctx: &Arc<Context>, bound: Option<BoundListeners>, serving: &Tasks) {
    let Some(BoundListeners { listeners, front }) = bound else { return };
    let service = Arc::new(BrokerService { ctx: ctx.clone() });
    for (listener, config) in listeners.into_iter().zip(&ctx.config.listeners) {
        let name = config.name.as_str().into();
        let service = service.clone();
        let bounds = ctx.bounds.clone();
        match &front {
            Some(front) => front.serve(listener, name, service, bounds, serving),
            None => drop(serving.spawn(listener.serve(name, service, bounds, serving.clone()))),
        }
    }
}

/// How often the broker retries creating logs after it has run out of file descriptors.
const LOG_CREATION_RETRY_INTERVAL: Duration = Duration::from_secs(1);
