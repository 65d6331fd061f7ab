//! Starts the controller in KRaft mode: opens the metadata log, starts the threads, and returns a handle. On
//! a node that is only a broker, the same code starts an observer of the metadata log.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metadata::config::listeners::Endpoint;
use metadata::config::node::NodeConfig;
use metadata::config::{BrokerConfig, Layers};
use metadata::tokens::TokenSettings;
use net::client::{ClientLimits, ClientSecurity};
use net::dev::process;
use net::lifeline::{self, Incarnation};
use net::monotonic_ms;
use parking_lot::Mutex;
use protocol::StrBytes;
use protocol::features::{FEATURES, MetadataVersion};
use protocol::messages::controller_registration_request::{Feature, Listener};
use protocol::messages::{AddRaftVoterRequest, ControllerRegistrationRequest};
use protocol::records::Record;
use raft::{Address, Endpoint as RaftEndpoint, ReplicaKey, Voter, VoterSet};
use storage::dirs::ignores_case;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{mpsc, watch};
use uuid::Uuid;

use crate::channel::ActiveController;
use crate::controller::{COMMANDS_MAX, PINGS_MAX, Periods, Setup, run};
use crate::decide::Rules;
use crate::entropy::Entropy;
use crate::handle::{ControllerHandle, EndReporter, Shared};
use crate::kraft::bootstrap::{BootstrapError, read_bootstrap};
use crate::kraft::format::bootstrap_records;
use crate::kraft::raft_peers::RaftPeers;
use crate::kraft::{auto_join, registration};
use crate::reset::ResetEpochs;
use crate::store::LeaderAndEpoch;
use crate::store::kraft::KraftStore;
use crate::store::kraft::driver::drive;
use crate::store::kraft::log::{KraftLog, KraftLogConfig, OpenError};
use crate::store::kraft::quorum::{Quorum, QuorumArgs};

/// The arguments of [`start`].
#[derive(Debug)]
pub struct StartArgs<'a> {
    /// The node's configuration.
    pub node: &'a NodeConfig,
    /// Cluster id, from `meta.properties`.
    pub cluster_id: &'a str,
    /// `directory.id` of `metadata.log.dir`, which this process has locked.
    pub directory_id: Uuid,
    /// False for a temporary directory, where nothing has to be durable.
    pub durable: bool,
    /// Incarnation id that the broker of this process will register with, if there is one.
    pub broker_incarnation_id: Option<Uuid>,
    /// The controller listeners as other nodes reach them: with the real ports, in the order of
    /// `controller.listener.names`.
    pub listeners: &'a [Endpoint],
    /// How this node connects to controllers.
    pub security: ClientSecurity,
    /// The leader epoch and the topic ids that clients may remember from before the cluster was reset.
    pub reset_epochs: ResetEpochs,
    /// Whether a broker that is slow but still connected is spared from being fenced.
    pub leniency: net::dev::Leniency,
}

/// Why a controller does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The metadata log cannot be opened.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// The bootstrap records cannot be read.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The node cannot join the quorum.
    #[error("{0}")]
    Raft(String),
    /// A thread could not be started, or the operating system could not provide a random seed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Opens the metadata log, and starts the Raft node and the controller. Each has its own thread.
///
/// # Errors
/// See [`StartError`]. After an error nothing keeps running.
pub fn start(args: StartArgs<'_>) -> Result<ControllerHandle, StartError> {
    let node = args.node;
    let config = BrokerConfig::of(&Layers::of(&node.properties));
    let log = KraftLog::open(Path::new(&node.metadata_log_dir), log_config(&args, &config))?;
    let rules = rules(node, args.cluster_id, &config).with_incarnation(args.broker_incarnation_id);
    let (mut setup, senders) =
        Setup::new(rules.with_floors(&args.reset_epochs), periods(node, &config), entropy()?);
    setup.leniency = args.leniency.clone();
    setup.bootstrap = first_records(node)?;
    setup.registration = registration(node.node_id, args.listeners, setup.entropy.id());

    let raft_config = raft_config(&args, &config, setup.entropy.next_u64());
    let joins = auto_join::request(&raft_config);
    let (leader, leader_receiver) = watch::channel(LeaderAndEpoch::default());
    let (raft, raft_inbox) = mpsc::channel(COMMANDS_MAX);
    let (raft_pings, raft_pinged) = mpsc::channel(PINGS_MAX);
    let [raft_runtime, runtime] = [OwnRuntime::new()?, OwnRuntime::new()?];
    let limits = connection_limits(&config, args.security);
    let (peers, responses) = raft_peers(&raft_config, limits.clone(), &setup, raft_runtime.handle());
    let id = args.broker_incarnation_id.unwrap_or(setup.registration.incarnation_id).as_u128();
    let own = watch::channel(Incarnation { node_id: node.node_id, id }).1;
    runtime.handle().spawn(lifeline::keep_open(own, peers.other_voters(), Arc::new(limits.clone())));
    let quorum = Quorum::start(QuorumArgs {
        config: raft_config,
        log,
        peers,
        leader,
        metrics: Arc::clone(&setup.metrics),
    });
    let quorum = Arc::new(Mutex::new(quorum.map_err(StartError::Raft)?));

    let (mut shared, ended) = Shared::new(node, &config, &setup, senders, limits, leader_receiver);
    shared.listener_name = node.controller_listener_names.first().cloned().unwrap_or_default();
    shared.cluster_right_deletes_topics = true;
    shared.raft = raft;
    shared.pings.push(raft_pings);
    let handle = ControllerHandle::new(shared);
    if node.is_controller {
        keep_registered(&handle, runtime.handle(), &config, setup.registration.clone(), joins);
    }

    let driven = drive(Arc::clone(&quorum), raft_inbox, responses, raft_pinged);
    let decide = move || {
        let result = runtime.run(run(setup, KraftStore::new(Arc::clone(&quorum))));
        result.inspect(|_| quorum.lock().end()).unwrap_or(Ok(()))
    };
    spawn_threads(move || raft_runtime.run(driven).unwrap_or_default(), decide, ended)?;
    Ok(handle)
}

/// The settings that all connections of a controller to other nodes share.
pub(crate) fn connection_limits(config: &BrokerConfig, security: ClientSecurity) -> ClientLimits {
    let initial_ms = config.socket_connection_setup_timeout_ms;
    let max_ms = config.socket_connection_setup_timeout_max_ms;
    ClientLimits { security, ..ClientLimits::with_setup_timeouts(initial_ms, max_ms) }
}

/// The connections to the peers, and the receiver of what they report to the Raft node.
fn raft_peers(
    config: &raft::Config,
    limits: ClientLimits,
    setup: &Setup,
    runtime: Handle,
) -> (RaftPeers, mpsc::Receiver<raft::Input>) {
    let request_timeout = Duration::from_millis(config.request_timeout_ms.unsigned_abs());
    let limits = ClientLimits {
        client_id: format!("raft-client-{}", config.node_id),
        request_timeout,
        waits_while_receiving: true,
        response_bytes: 2 * config.fetch_max_bytes,
        ..limits
    };
    RaftPeers::new(limits, Arc::clone(&setup.metrics.raft_traffic), setup.ended.clone(), config, runtime)
}

/// Starts the task that keeps this controller registered. If auto-join is enabled, `joins` has an
/// AddRaftVoter request for this controller, and a second task sends it.
fn keep_registered(
    handle: &ControllerHandle,
    runtime: Handle,
    config: &BrokerConfig,
    registration: ControllerRegistrationRequest,
    joins: AddRaftVoterRequest,
) {
    let request_timeout = millis(config.quorum_request_timeout_ms);
    let active = || ActiveController::new(handle.clone(), runtime.clone(), request_timeout);
    runtime.spawn(registration::run(handle.clone(), active(), registration));
    if config.quorum_auto_join_enable {
        runtime.spawn(auto_join::run(active(), joins));
    }
}

/// The bootstrap records for an empty log. These are the ones that `storage format` wrote, or the default
/// feature levels if it wrote none.
fn first_records(node: &NodeConfig) -> Result<Vec<Record>, StartError> {
    let written = read_bootstrap(Path::new(&node.metadata_log_dir))?;
    Ok(written.unwrap_or_else(|| bootstrap_records(MetadataVersion::DEFAULT, &BTreeMap::new(), [])))
}

/// Runs the Raft node and the controller, each on its own thread. The Raft node ends soon after the
/// controller.
fn spawn_threads(
    raft: impl FnOnce() + Send + 'static,
    controller: impl FnOnce() -> Result<(), String> + Send + 'static,
    ended: EndReporter,
) -> std::io::Result<()> {
    let raft = process::thread("raft", raft)?;
    process::thread("controller", move || {
        let result = controller();
        // Join the Raft thread before calling `ended.report`. That call tells the handles that the controller
        // has stopped, and from then on nothing may write to the metadata directory.
        let result = result.and(raft.join().map_err(|_| "the Raft thread panicked".to_owned()));
        if let Err(reason) = &result {
            tracing::error!(reason, "The controller failed");
        }
        ended.report(result);
    })?;
    Ok(())
}

/// An async runtime that is not shared with the broker, so that a slow data disk or a busy broker cannot make
/// this node lose its controller leadership.
pub(crate) struct OwnRuntime(Option<Runtime>);

impl OwnRuntime {
    fn new() -> std::io::Result<Self> {
        process::runtime(&mut tokio::runtime::Builder::new_current_thread()).map(Self::from)
    }

    pub(crate) fn handle(&self) -> Handle {
        self.0.as_ref().expect("kept until dropped").handle().clone()
    }

    /// Runs the main future of a thread. `None` if the node is killed.
    pub(crate) fn run<F: Future>(&self, work: F) -> Option<F::Output> {
        process::block_on(self.0.as_ref().expect("kept until dropped"), work)
    }
}

impl From<Runtime> for OwnRuntime {
    fn from(runtime: Runtime) -> Self {
        Self(Some(runtime))
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        // Shut down without waiting. If the startup fails, this is dropped inside another runtime, where
        // blocking is not allowed.
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

fn log_config(args: &StartArgs<'_>, config: &BrokerConfig) -> KraftLogConfig {
    KraftLogConfig {
        segment_bytes: u32::try_from(config.metadata_log_segment_bytes).unwrap_or(1 << 30),
        segment_ms: config.metadata_log_segment_ms,
        durable: args.durable,
        now_ms: monotonic_ms,
    }
}

pub(crate) fn entropy() -> Result<Entropy, StartError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|error| std::io::Error::other(error.to_string()))?;
    Ok(Entropy::from_seed(seed))
}

fn millis(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// The settings for decisions in KRaft mode. They do not include the incarnation id of a broker in the same
/// process.
pub(crate) fn rules(node: &NodeConfig, cluster_id: &str, config: &BrokerConfig) -> Rules {
    Rules {
        node_id: node.node_id,
        cluster_id: cluster_id.to_owned(),
        quorum: vec![node.node_id],
        kraft_version: 0,
        num_partitions: config.num_partitions,
        default_replication_factor: i16::try_from(config.default_replication_factor).unwrap_or(1),
        delete_topic_enable: config.delete_topic_enable,
        session_timeout_ms: config.broker_session_timeout_ms.into(),
        accepts_4_1_upgrades: config.feature_accept_outdated_upgrades,
        has_authorizer: node.authorizer.is_some(),
        tokens: TokenSettings::of(&node.properties),
        fixed: Arc::new(node.properties.clone()),
        dirs_ignore_case: node.is_broker && node.log_dirs.iter().any(|dir| ignores_case(Path::new(dir))),
        ..Rules::default()
    }
}

/// The intervals of the periodic work.
///
/// Kafka writes two NoOp records per second by default, which let observers see how far behind they are.
/// minikafka writes them only if `metadata.max.idle.interval.ms` is set explicitly, because they would be the
/// only work of an idle node.
pub(crate) fn periods(node: &NodeConfig, config: &BrokerConfig) -> Periods {
    let positive = |ms: i64| (ms > 0).then_some(ms);
    let idle = node.properties.original("metadata.max.idle.interval.ms");
    let rebalance =
        config.auto_leader_rebalance_enable.then_some(config.leader_imbalance_check_interval_seconds);
    Periods {
        rebalance_ms: rebalance.map(|seconds| seconds.saturating_mul(1_000)),
        idle_ms: idle.and_then(|_| positive(config.metadata_max_idle_interval_ms.into())),
        snapshot_ms: positive(config.metadata_log_max_snapshot_interval_ms),
        snapshot_bytes: u64::try_from(config.metadata_log_max_record_bytes_between_snapshots)
            .unwrap_or(u64::MAX),
    }
}

fn raft_config(args: &StartArgs<'_>, config: &BrokerConfig, seed: u64) -> raft::Config {
    let listener_name = args.node.controller_listener_names.first().cloned().unwrap_or_default();
    let listeners = args.listeners.iter().map(|listener| RaftEndpoint {
        name: listener.name.clone(),
        host: listener.host.clone(),
        port: listener.port,
    });
    let voters = args.node.voters.iter().map(|voter| Voter {
        key: ReplicaKey { id: voter.id, directory_id: None },
        endpoints: vec![RaftEndpoint {
            name: listener_name.clone(),
            host: voter.host.clone(),
            port: voter.port,
        }],
        min_kraft_version: 0,
        max_kraft_version: 0,
    });
    let servers = args.node.bootstrap_servers.iter();
    raft::Config {
        static_voters: VoterSet::new(voters),
        bootstrap_servers: servers.map(|(host, port)| Address { host: host.clone(), port: *port }).collect(),
        listeners: listeners.collect(),
        listener_name: listener_name.clone(),
        can_be_voter: args.node.is_controller,
        election_timeout_ms: config.quorum_election_timeout_ms.into(),
        fetch_timeout_ms: config.quorum_fetch_timeout_ms.into(),
        election_backoff_max_ms: config.quorum_election_backoff_max_ms.into(),
        request_timeout_ms: config.quorum_request_timeout_ms.into(),
        retry_backoff_ms: config.quorum_retry_backoff_ms.into(),
        fetch_request_bytes: config.quorum_fetch_max_bytes,
        snapshot_request_bytes: config.quorum_fetch_snapshot_max_bytes,
        retention_bytes: config.metadata_max_retention_bytes,
        retention_ms: config.metadata_max_retention_ms,
        ..raft::Config::new(args.node.node_id, args.directory_id, args.cluster_id, seed)
    }
}

fn registration(node_id: i32, listeners: &[Endpoint], incarnation_id: Uuid) -> ControllerRegistrationRequest {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let listeners = listeners.iter().map(|listener| {
        Listener::default()
            .with_name(text(&listener.name))
            .with_host(text(&listener.host))
            .with_port(listener.port)
            .with_security_protocol(listener.protocol.code())
    });
    let features = FEATURES.iter().map(|feature| {
        Feature::default()
            .with_name(text(feature.name))
            .with_min_supported_version(feature.min)
            .with_max_supported_version(feature.max)
    });
    ControllerRegistrationRequest::default()
        .with_controller_id(node_id)
        .with_incarnation_id(incarnation_id)
        .with_listeners(listeners.collect())
        .with_features(features.collect())
}
