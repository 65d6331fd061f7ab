//! Runs a node. It starts its components in this order, and stops them in reverse.
//!
//! ```text
//!   directories locked ─▶ controller ─▶ broker registers, catches up, is unfenced ─▶ "Kafka Server started"
//!   signal ─▶ broker shuts down, flushes, marks its directories clean ─▶ controller ─▶ locks released
//! ```
//!
//! The data runtime, a large tokio runtime, serves the connections and their file IO. Heartbeats, Raft and
//! the controller's event loop have small runtimes of their own. A slow data disk therefore cannot make the
//! broker's session expire, or make the node lose the leadership of the quorum.

pub(crate) mod controller_role;
pub(crate) mod dashboard_feed;
mod stored_config;
pub(crate) mod zookeeper_mode;

use std::io;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use broker::config::{BrokerConfig, ListenerConfig};
use broker::{
    BoundListeners, Broker, ControllerChannel, Front, LockedDir, MetadataSource, NodeServices, Probe,
    ZkMetadata,
};
use container::health::APPLY_VARIABLE;
use controller::{ActiveController, ControllerHandle, StartArgs, ZkBroker};
use dev::{Running, Slot};
use metadata::config::listeners::Endpoint;
use metadata::config::node::{Mode, NodeConfig};
use metadata::config::{BrokerConfig as BrokerSettings, Layers};
use net::dev::Leniency;
use net::tasks::Tasks;
use net::{BindError, Bounds, Listener};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use transfer::apply::Declaration;
use uuid::Uuid;

use self::controller_role::{ControllerLink, ControllerService, LocalMetadata, renew_certificates};
use self::stored_config::reachable_host;
use self::zookeeper_mode::{Joined, Session};
use crate::config::certificate_watcher::CertificateWatcher;
use crate::config::renewal;
use crate::declared;
use crate::listener_security::NodeSecurity;
use crate::listener_security::zookeeper::ZooKeeperClient;
use crate::log_dirs::OpenDirs;
use crate::observe::{ObserveError, Observed, Observer};
use crate::process::limits;
use crate::process::signals::{Signals, Stop};

/// How long connections to the controller may take to close at shutdown, before they are aborted.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// Why a node failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeError {
    /// A thread or a signal handler could not be created.
    #[error("the runtime cannot be started: {0}")]
    Runtime(#[from] io::Error),
    /// The metrics listener does not start.
    #[error(transparent)]
    Observe(#[from] ObserveError),
    /// The TLS or SASL configuration of a listener is invalid.
    #[error("{0}")]
    Security(String),
    /// A port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The metadata log cannot be opened.
    #[error(transparent)]
    Controller(#[from] controller::StartError),
    /// The controller failed while it ran.
    #[error("the controller failed: {0}")]
    ControllerFailed(String),
    /// The broker does not start.
    #[error(transparent)]
    Broker(#[from] broker::StartError),
    /// Every log directory failed.
    #[error("Shutdown broker because all log dirs have failed")]
    NoLogDir,
    #[error("{APPLY_VARIABLE}: {0}")]
    Apply(String),
}

/// The cluster that a node belongs to.
pub(crate) enum Cluster {
    /// The cluster keeps its metadata in a Raft quorum.
    KRaft,
    /// The cluster keeps its metadata in ZooKeeper, and this node has a ZooKeeper session.
    ZooKeeper(Box<Session>),
}

/// The source of a request to shut down cleanly.
enum StopSignal {
    /// The node runs in its own process, and is stopped by a signal.
    Signals(Signals),
    /// The node shares its process with others, as in a `dev` cluster.
    Token(CancellationToken),
}

impl StopSignal {
    async fn next(&mut self) -> Stop {
        match self {
            Self::Signals(signals) => {
                let stop = signals.next().await;
                log_signal(stop);
                stop
            }
            Self::Token(stop) => {
                stop.cancelled().await;
                Stop::Terminate
            }
        }
    }
}

/// A random id like those of Kafka: version 4, and without a leading `-` in its base64 form.
pub(crate) fn random_id() -> Uuid {
    loop {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).expect("the system has random bytes");
        let id = uuid::Builder::from_random_bytes(bytes).into_uuid();
        if !protocol::base64_id(id).starts_with('-') {
            return id;
        }
    }
}

/// Runs a node until a stop is requested, and then shuts it down cleanly. Under `dev`, `slot` holds the
/// node's state that survives restarts: it provides the ports, and connects the node to the control API.
/// Without a `stop` token, the node waits for a signal.
///
/// # Errors
///
/// The node does not start, or fails while it runs.
pub(crate) fn run(
    config: NodeConfig,
    dirs: OpenDirs,
    cluster: Cluster,
    watcher: CertificateWatcher,
    slot: Option<&Arc<Slot>>,
    stop: Option<CancellationToken>,
    declaration: Option<Declaration>,
) -> Result<Stop, NodeError> {
    let control = runtime("minikafka-control", 1)?;
    let data = runtime("minikafka-data", broker::serving_threads())?;

    let settings = BrokerSettings::of(&Layers::of(&config.properties));
    let metrics = crate::observe::parse_listeners(&settings.metrics_listener.unwrap_or_default())?;
    let probe = Probe::new(!metrics.is_empty());
    let observer = if metrics.is_empty() {
        None
    } else {
        let observed =
            Observed::new(probe.clone(), config.is_broker, data.handle().clone(), control.handle().clone());
        Some(Observer::start(&metrics, observed.with_voters(&config))?)
    };

    let context =
        NodeContext { control: control.handle(), probe, observer, watcher, slot, stop, declaration };
    let stop = net::dev::process::block_on(&data, serve(&config, dirs, cluster, context))
        .unwrap_or(Ok(Stop::Terminate));

    data.shutdown_background();
    control.shutdown_background();
    stop
}

fn runtime(name: &str, threads: usize) -> io::Result<Runtime> {
    net::dev::process::runtime(Builder::new_multi_thread().thread_name(name).worker_threads(threads))
}

/// The process resources that a node uses, besides its configuration and its data.
struct NodeContext<'a> {
    /// The runtime for Raft, the controller and heartbeats.
    control: &'a Handle,
    probe: Arc<Probe>,
    observer: Option<Observer>,
    watcher: CertificateWatcher,
    slot: Option<&'a Arc<Slot>>,
    stop: Option<CancellationToken>,
    /// The file to apply once the broker is running.
    declaration: Option<Declaration>,
}

/// A node's controller, and the broker's connections to the active controller and the metadata.
struct ControllerParts {
    handle: ControllerHandle,
    channel: Arc<dyn ControllerChannel>,
    metadata: Box<dyn MetadataSource>,
    /// The tasks that serve the controller's listeners. Empty in ZooKeeper mode.
    tasks: Tasks,
    /// The broker's registration in ZooKeeper, and the metadata from the controller's requests, such as
    /// UpdateMetadata. `None` in KRaft mode.
    member: Option<(ZkBroker, ZkMetadata)>,
}

/// Starts the controller and the broker, waits for a reason to stop, and shuts them down.
async fn serve(
    config: &NodeConfig,
    dirs: OpenDirs,
    cluster: Cluster,
    context: NodeContext<'_>,
) -> Result<Stop, NodeError> {
    let NodeContext { control, probe, observer, watcher, slot, stop, declaration } = context;
    let mut stops = match stop {
        Some(stop) => StopSignal::Token(stop),
        None => StopSignal::Signals(Signals::new()?),
    };

    let mut security = read_security(config, &cluster)?;
    security.zookeeper = cluster.security();
    let memory_limit = limits::configured_memory(&config.properties);
    let capacity = match slot {
        Some(slot) => limits::shared_capacity(memory_limit, slot.cluster_size()),
        None => limits::capacity(memory_limit),
    };
    let mut broker_config = broker_config(config, &dirs, &security, capacity);
    watch_certificates(watcher, &security);
    let bound = bind_broker(&mut broker_config, slot).await?;

    let controller = match cluster {
        Cluster::KRaft => {
            control_with_raft(config, &dirs, &mut broker_config, &security, control, slot).await?
        }
        Cluster::ZooKeeper(cluster) => control_with_zookeeper(config, &broker_config, *cluster, slot).await?,
    };
    let ControllerParts { handle, channel, mut metadata, tasks: controller_tasks, member } = controller;
    if let Some(slot) = slot {
        metadata = dashboard_feed::notify_slot(slot.clone(), metadata);
    }
    let (member, zk_metadata) = member.unzip();
    observer.iter().for_each(|observer| observer.set_controller(handle.clone(), config, &security));

    // The broker takes over the log directories and their locks. On a node without a broker, `locked_dirs`
    // keeps the directories locked until the shutdown.
    let OpenDirs { dirs, separate_metadata_dir, .. } = dirs;
    let mut ended = handle.ended();
    let mut broker = None;
    let mut locked_dirs = Vec::new();
    if config.is_broker {
        let locked = dirs.into_iter().map(|(dir, id)| LockedDir { dir, id }).collect();
        let control = control.clone();
        let cancel = CancellationToken::new();
        let context = NodeServices { channel, metadata, zk_metadata, control, probe, cancel: cancel.clone() };

        // Box the large startup future, so that its memory is freed after the startup. Inline, it would
        // enlarge this function's future for as long as the node runs.
        let starting = Box::pin(Broker::start(broker_config, bound, locked, context));
        match start_broker(starting, cancel, &mut stops, &mut ended).await? {
            ControlFlow::Continue(started) => broker = Some(started),
            ControlFlow::Break(stop) => {
                return stop_controller(&handle, member.as_ref()).await.and(stop);
            }
        }
    } else {
        drop(metadata);
        locked_dirs = dirs;
    }
    announce(config, broker.as_ref(), observer.as_ref(), &handle, slot);

    // Run until a signal or a fatal error.
    let stop = tokio::select! {
        stop = stops.next() => Ok(stop),
        failed = ended.wait_for(Option::is_some) => Err(controller_failure(failed.ok().as_deref())),
        () = dirs_failed(broker.as_ref()) => Err(NodeError::NoLogDir),
        Err(why) = Box::pin(apply(declaration, config, broker.as_ref(), &security)) => Err(NodeError::Apply(why)),
    };

    if let Some(broker) = broker {
        // In ZooKeeper mode, move the leaderships away and stop the controller before the broker closes its
        // connections. Other nodes would take closed connections as a sign that this node has died, and would
        // take over its roles.
        if member.is_some() && broker.hand_over().await {
            // The result can be ignored here, because the second `stop_controller` call below returns the
            // same error.
            let _ = stop_controller(&handle, member.as_ref()).await;
        }
        broker.stop().await;
    }

    // The controller's listeners close last, because a quorum leader must still respond to its followers
    // while it hands over its leadership.
    let controller_stopped = stop_controller(&handle, member.as_ref()).await;
    controller_tasks.stop(STOP_GRACE).await;

    drop((locked_dirs, separate_metadata_dir));
    controller_stopped.and(stop)
}

/// Applies the file of a container. A controller may have the variable too, and leaves the file to the brokers.
async fn apply(
    declaration: Option<Declaration>,
    config: &NodeConfig,
    broker: Option<&Broker>,
    security: &NodeSecurity,
) -> Result<(), String> {
    let Some(file) = declaration else { return Ok(()) };
    let listeners = broker.map(Broker::listeners).unwrap_or_default();
    if let Some(listener) =
        listeners.iter().find(|listener| *listener.name == config.inter_broker_listener_name)
    {
        let local = [(config.node_id, (listener.host.clone(), listener.port))].into();
        let client =
            declared::broker_client(security.to_brokers.clone(), local, listener.advertised.clone())?;
        declared::apply(&file, &client, None, declared::CONTAINER_TIMEOUT).await?;
    }
    declared::finish()
}

impl Cluster {
    /// How the connections to ZooKeeper are protected.
    fn security(&self) -> zookeeper::client::Security {
        match self {
            Self::KRaft => Default::default(),
            Self::ZooKeeper(session) => session.security.clone(),
        }
    }
}

fn watch_certificates(watcher: CertificateWatcher, security: &NodeSecurity) {
    let mut users = renewal::of_node(&security.stores);
    if security.zookeeper.has_tls() {
        users.push(Box::new(ZooKeeperClient(security.zookeeper.clone())));
    }
    watcher.start(users);
}

/// Reads the TLS and SASL settings. In ZooKeeper mode, keystores and truststores that are configured
/// dynamically take precedence, because the ones that the properties file names may have been deleted since.
fn read_security(config: &NodeConfig, cluster: &Cluster) -> Result<NodeSecurity, NodeError> {
    let java_options = std::env::var("KAFKA_OPTS").unwrap_or_default();
    net::tls::java_options::warnings().iter().for_each(|warning| tracing::warn!("{warning}"));

    let read = |kinds: &[&str]| {
        let overridden = match cluster {
            Cluster::ZooKeeper(session) => session.stored.with_stores(config, kinds),
            _ => None,
        };
        overridden.map(|config| NodeSecurity::read(&config, &java_options))
    };
    match read(&["keystore", "key", "truststore"]) {
        Some(Ok(security)) => return Ok(security),
        Some(Err(error)) => {
            tracing::warn!("Cannot use all keystores and truststores that are set in ZooKeeper: {error}")
        }
        None => {}
    }

    // Fall back to the keystore from the properties file, which is harmless. Keep any truststore that is set
    // in ZooKeeper, because the one from the properties file could still trust a CA that has since been
    // removed.
    read(&["truststore"])
        .unwrap_or_else(|| NodeSecurity::read(config, &java_options))
        .map_err(NodeError::Security)
}

/// Stops the controller. In ZooKeeper mode, the broker's registration ends first.
async fn stop_controller(handle: &ControllerHandle, member: Option<&ZkBroker>) -> Result<(), NodeError> {
    if let Some(member) = member {
        member.close().await;
    }
    handle.stop().await.map_err(|error| NodeError::ControllerFailed(error.to_string()))
}

/// Starts the controller in ZooKeeper mode.
async fn control_with_zookeeper(
    config: &NodeConfig,
    broker_config: &BrokerConfig,
    session: Session,
    slot: Option<&Arc<Slot>>,
) -> Result<ControllerParts, NodeError> {
    let Joined { handle, member, channel, zk_metadata } =
        zookeeper_mode::start(session, config, broker_config, slot).await?;

    let metadata = zk_metadata.source();
    Ok(ControllerParts {
        handle,
        channel,
        metadata,
        tasks: Tasks::new(),
        member: Some((member, zk_metadata)),
    })
}

/// Starts the Raft node, and the controller if the node has this role.
async fn control_with_raft(
    config: &NodeConfig,
    dirs: &OpenDirs,
    broker_config: &mut BrokerConfig,
    security: &NodeSecurity,
    control: &Handle,
    slot: Option<&Arc<Slot>>,
) -> Result<ControllerParts, NodeError> {
    // The controller listeners have their own limits, so that nodes can reach the controller even if clients
    // have reached the broker's `max.connections`.
    let names: Vec<String> = config.controller_listeners().map(|listener| listener.name.clone()).collect();
    let capacity = broker_config.capacity;
    let memory = broker_config.memory.clone();
    let controller_bounds = broker::bounds(&Layers::of(&config.properties), &names, None, capacity, memory);

    let (controller_listeners, endpoints) = bind_controller(config, security, control, slot).await?;

    let incarnation_id = random_id();
    broker_config.incarnation_id = incarnation_id;
    let leniency = slot.map(|slot| slot.leniency()).unwrap_or_default();
    let wait = broker::DiskWait::at(&config.metadata_log_dir);
    let handle = controller::start(StartArgs {
        node: config,
        cluster_id: &dirs.cluster_id,
        directory_id: dirs.metadata_dir_id(config),
        durable: dirs.durable,
        broker_incarnation_id: config.is_broker.then_some(incarnation_id),
        listeners: &endpoints,
        security: security.to_controllers.clone(),
        leniency: leniency.clone(),
        reset_epochs: slot.map(|slot| slot.reset_epochs()).unwrap_or_default(),
    })?;
    drop(wait);

    let tasks = serve_controller(&handle, controller_listeners, &controller_bounds, control);
    for stores in broker_config.stores.iter().filter(|stores| stores.is_controller_listener) {
        let fixed = broker_config.properties.clone();
        let deltas = handle.subscribe();
        tasks.spawn_on(
            renew_certificates(stores.clone(), config.node_id, fixed, deltas, tasks.clone()),
            control,
        );
    }

    let settings = BrokerSettings::of(&Layers::of(&config.properties));
    let channel = Arc::new(controller_link(&handle, &settings, control, leniency));

    let metadata = Box::new(LocalMetadata(handle.subscribe()));
    Ok(ControllerParts { handle, channel, metadata, tasks, member: None })
}

/// Waits until the broker has started. If a signal arrives or the controller fails first, cancels the startup
/// and returns `Break`. The broker has closed its log directories cleanly by then.
async fn start_broker(
    mut starting: Pin<Box<impl Future<Output = Result<Broker, broker::StartError>>>>,
    cancel: CancellationToken,
    stops: &mut StopSignal,
    ended: &mut watch::Receiver<Option<Result<(), controller::ControllerError>>>,
) -> Result<ControlFlow<Result<Stop, NodeError>, Broker>, NodeError> {
    let stop = tokio::select! {
        started = &mut starting => return Ok(ControlFlow::Continue(started?)),
        stop = stops.next() => Ok(stop),
        failed = ended.wait_for(Option::is_some) => Err(controller_failure(failed.ok().as_deref())),
    };

    // The startup may still succeed before it sees the cancellation.
    cancel.cancel();
    if let Ok(broker) = starting.await {
        broker.stop().await;
    }
    Ok(ControlFlow::Break(stop))
}

/// Completes when every log directory of the broker has failed.
async fn dirs_failed(broker: Option<&Broker>) {
    match broker {
        Some(broker) => broker.failed().await,
        None => std::future::pending().await,
    }
}

fn controller_link(
    handle: &ControllerHandle,
    settings: &BrokerSettings,
    control: &Handle,
    leniency: Leniency,
) -> ControllerLink {
    let millis = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let forward_timeout = millis(settings.request_timeout_ms);
    ControllerLink {
        active: ActiveController::new(handle.clone(), control.clone(), forward_timeout),
        own_timeout: millis(settings.broker_session_timeout_ms),
        forward_timeout,
        leniency,
    }
}

pub(crate) fn log_signal(stop: Stop) {
    tracing::info!(
        target: "org.apache.kafka.common.utils.LoggingSignalHandler",
        "Terminating process due to signal {}",
        stop.name()
    );
}

fn controller_failure(ended: Option<&Option<Result<(), controller::ControllerError>>>) -> NodeError {
    let reason = match ended {
        Some(Some(Err(reason))) => reason.to_string(),
        _ => "it stopped unexpectedly".to_owned(),
    };
    NodeError::ControllerFailed(reason)
}

fn broker_config(
    config: &NodeConfig,
    dirs: &OpenDirs,
    security: &NodeSecurity,
    capacity: broker::Capacity,
) -> BrokerConfig {
    let settings = BrokerSettings::of(&Layers::of(&config.properties));
    let listeners = config
        .broker_listeners()
        .map(|listener| {
            let advertised = config.advertised_listeners.iter().find(|a| a.name == listener.name);
            ListenerConfig {
                name: listener.name.clone(),
                host: listener.host.clone(),
                port: listener.port,
                advertised: advertised.map(|a| (reachable_host(&a.host), a.port)),
                advertises_reached: settings.advertise_reached_address
                    && advertised.is_some_and(|a| a.host.is_empty()),
                security_protocol: listener.protocol.code(),
                protection: security.of_listener(&listener.name),
            }
        })
        .collect();

    let mut log_dirs = broker::config::LogDirOptions::default();
    log_dirs.unreadable = dirs.unreadable(config);
    log_dirs.reserved_space = settings.log_dir_reserved_space;

    BrokerConfig {
        log_dirs,
        waits_for_auto_created_topics: settings.auto_create_topics_wait_enable,
        node_id: config.node_id,
        cluster_id: dirs.cluster_id.clone(),
        incarnation_id: Uuid::nil(),
        memory: broker::memory_budget(&Layers::of(&config.properties), capacity),
        capacity,
        rack: settings.broker_rack,
        listeners,
        inter_broker_listener: config.inter_broker_listener_name.clone(),
        authorizer: config.authorizer.clone(),
        to_brokers: security.to_brokers.clone(),
        stores: security.stores.clone(),
        source_tls: security.source_tls(),
        properties: Arc::new(config.properties.clone()),
    }
}

async fn bind_broker(
    config: &mut BrokerConfig,
    slot: Option<&Arc<Slot>>,
) -> Result<BoundListeners, BindError> {
    let Some(slot) = slot else { return BoundListeners::bind(config).await };
    let mut bound = Vec::new();
    for listener in &config.listeners {
        bound.push(slot.listener(&listener.name, (&listener.host, listener.port), true).await?);
    }
    Ok(BoundListeners::of(config, bound, Some(slot.clone())))
}

/// Binds the controller listeners. Returns them with their advertised addresses.
async fn bind_controller(
    config: &NodeConfig,
    security: &NodeSecurity,
    control: &Handle,
    slot: Option<&Arc<Slot>>,
) -> Result<(Vec<(String, Listener)>, Vec<Endpoint>), NodeError> {
    let mut listeners = Vec::new();
    let mut endpoints = config.advertised_controller_listeners.clone();
    for endpoint in config.controller_listeners() {
        // Bind on the control runtime, which will serve the connections.
        let host = endpoint.host.clone();
        let port = endpoint.port;
        let bound = match slot {
            Some(slot) => slot.listener(&endpoint.name, (&host, port), false).await?,
            None => control
                .spawn(async move { Listener::bind(&host, port).await })
                .await
                .map_err(io::Error::other)??,
        };

        for advertised in endpoints.iter_mut().filter(|a| a.name == endpoint.name && a.port == 0) {
            advertised.port = bound.address().port();
        }
        listeners.push((endpoint.name.clone(), bound.protected(security.of_listener(&endpoint.name))));
    }

    endpoints.iter_mut().for_each(|e| e.host = reachable_host(&e.host));
    Ok((listeners, endpoints))
}

fn serve_controller(
    handle: &ControllerHandle,
    listeners: Vec<(String, Listener)>,
    bounds: &Arc<Bounds>,
    control: &Handle,
) -> Tasks {
    let tasks = Tasks::new();
    let service = Arc::new(ControllerService { handle: handle.clone() });
    for (name, listener) in listeners {
        let serving = listener.serve(name.into(), service.clone(), bounds.clone(), tasks.clone());
        tasks.spawn_on(serving, control);
    }
    tasks
}

/// Logs the startup lines that tools such as Testcontainers wait for, and then the bootstrap address. Under
/// `dev`, the address is passed to `slot` instead, so that one line can be logged for the whole cluster.
fn announce(
    config: &NodeConfig,
    broker: Option<&Broker>,
    observer: Option<&Observer>,
    controller: &ControllerHandle,
    slot: Option<&Arc<Slot>>,
) {
    let node_id = config.node_id;
    let listeners = broker.map(Broker::listeners);
    if listeners.is_some() && config.mode == Mode::KRaft {
        tracing::info!(
            target: "kafka.server.BrokerLifecycleManager",
            "[BrokerLifecycleManager id={node_id}] The broker has been unfenced. Transitioning from RECOVERY to RUNNING."
        );
    }
    if listeners.is_some() {
        tracing::info!(target: "kafka.server.KafkaServer", "[KafkaServer id={node_id}] started");
    }
    let settings = BrokerSettings::of(&Layers::of(&config.properties));
    if config.mode == Mode::KRaft {
        tracing::info!(
            target: "kafka.server.KafkaRaftServer",
            "[KafkaRaftServer nodeId={node_id}] Kafka Server started"
        );
    } else if settings.auto_leader_rebalance_enable && slot.is_none() {
        // Delay this line by five seconds, like Kafka. Testcontainers for Rust relies on the delay to change
        // the advertised address in the meantime.
        let seconds = settings.leader_imbalance_check_interval_seconds;
        net::tasks::spawn(async move {
            tokio::time::sleep(Duration::from_secs(5)).await;
            tracing::info!(
                target: "kafka.controller.KafkaController",
                "[Controller id={node_id}] Checking need to trigger auto leader balancing every {seconds} s, while active"
            );
        });
    }

    if let Some(address) = observer.and_then(Observer::address) {
        tracing::info!(target: "minikafka", "Metrics: http://{address}/metrics, health: http://{address}/health/ready");
    }

    let address = |(host, port): &(String, u16)| {
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    };
    let addresses: Vec<String> =
        listeners.into_iter().flatten().filter_map(|l| l.advertised.as_ref()).map(address).collect();
    match (broker, slot) {
        (Some(broker), Some(slot)) => {
            let rack = config.properties.value("broker.rack").map(|rack| rack.to_string());
            let controller = controller.clone();
            let runtime = Handle::current();
            slot.ready(Running { broker: broker.service(), controller, runtime, addresses, rack });
        }
        (Some(_), None) => log_bootstrap_address(&addresses.join(",")),
        (None, _) => {}
    }
}

/// Logs the addresses of the cluster, separated by commas.
pub(crate) fn log_bootstrap_address(addresses: &str) {
    tracing::info!(target: "minikafka", "Bootstrap address: {addresses}");
}
