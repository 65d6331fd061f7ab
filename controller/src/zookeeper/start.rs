//! Starts the controller in ZooKeeper mode, where every broker is a candidate in the controller election.
//!
//! ```text
//!   Joining::connect ─▶ cluster id, broker id ─▶ (the node opens its directories) ─▶ Joining::start
//! ```

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use metadata::config::node::NodeConfig;
use metadata::config::zookeeper::ZooKeeperConfig;
use metadata::config::{BrokerConfig, Layers};
use net::client::{ClientLimits, ClientSecurity};
use net::dev::process;
use storage::TopicPartition;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::controller::{Setup, run};
use crate::handle::{ControllerHandle, Shared};
use crate::metrics::Metrics;
use crate::reset::ResetEpochs;
use crate::start::{OwnRuntime, StartError, connection_limits, entropy, periods, rules};
use crate::store::LeaderAndEpoch;
use crate::store::zookeeper::session::Ensemble;
use crate::store::zookeeper::{Settings, ZooKeeperStore};
use crate::zookeeper::broker::{MissingLogs, RegistrationError, Unusable, ZkBroker, Znodes};
use crate::zookeeper::control_requests::{self, Brokers};

/// The maximum size of a response to a control request.
const RESPONSE_BYTES: usize = 100 * 1024 * 1024;

/// The arguments of [`Joining::start`].
#[derive(Debug)]
pub struct ZooKeeperArgs<'a> {
    /// The node's configuration, with its broker id.
    pub node: &'a NodeConfig,
    /// The node's settings for ZooKeeper mode.
    pub zookeeper: &'a ZooKeeperConfig,
    /// The id of the cluster.
    pub cluster_id: &'a str,
    /// The active controller, as named by the last UpdateMetadata.
    pub leader: watch::Receiver<LeaderAndEpoch>,
    /// How this node connects to brokers.
    pub security: ClientSecurity,
    /// The leader epoch and the topic ids that clients may remember from before the cluster was reset.
    pub reset_epochs: ResetEpochs,
    /// Whether a broker that is slow but still connected is spared from being fenced.
    pub leniency: net::dev::Leniency,
}

/// A node that has a ZooKeeper session, but has not started its controller yet. As in KRaft mode
/// ([`crate::start()`]), the controller gets its own runtime, so that client traffic cannot block it.
pub struct Joining {
    runtime: OwnRuntime,
    member: ZkBroker,
}

impl Joining {
    /// Connects to ZooKeeper within the given timeout. This blocks.
    ///
    /// # Errors
    /// No server responds, or a thread cannot be started.
    pub fn connect(ensemble: Ensemble, timeout: Duration) -> Result<Self, JoinError> {
        let runtime =
            process::runtime(Builder::new_multi_thread().worker_threads(1).thread_name("zookeeper"))?;
        let runtime = OwnRuntime::from(runtime);
        let member = runtime.run(ZkBroker::connect(ensemble, timeout)).ok_or(JoinError::Killed)??;
        Ok(Self { runtime, member })
    }

    /// Reads the cluster id. If ZooKeeper has none yet, `proposal` is written first. This blocks until
    /// ZooKeeper responds.
    ///
    /// # Errors
    /// An ACL forbids it, or the node is killed meanwhile.
    pub fn cluster_id(&self, proposal: &str) -> Result<String, JoinError> {
        Ok(self.block_on(self.member.cluster_id(proposal))??)
    }

    /// Generates a unique broker id above `reserved` (`reserved.broker.max.id`). This blocks until ZooKeeper
    /// responds.
    ///
    /// # Errors
    /// An ACL forbids it, or the node is killed meanwhile.
    pub fn generate_broker_id(&self, reserved: i32) -> Result<i32, JoinError> {
        Ok(self.block_on(self.member.next_number())??.saturating_add(reserved))
    }

    /// Checks that no other live process has broker id `id`. The check probes the registered addresses, so it
    /// must run before this node starts listening. This blocks until ZooKeeper responds.
    ///
    /// # Errors
    /// Another process with this id is alive.
    pub fn check_broker_id(&self, id: i32) -> Result<(), JoinError> {
        Ok(self.block_on(self.member.check_predecessor(id))??)
    }

    /// Reads the hosts that the registered brokers other than `id` advertise. This blocks until ZooKeeper
    /// responds.
    ///
    /// # Errors
    /// The node is killed meanwhile.
    pub fn other_hosts(&self, id: i32) -> Result<Vec<String>, JoinError> {
        Ok(self.block_on(self.member.other_endpoints(id))?.into_iter().map(|end| end.host).collect())
    }

    /// Reads the ids of the log directories that broker `id` has last run with. This blocks until ZooKeeper
    /// responds.
    ///
    /// # Errors
    /// An ACL forbids it, or the node is killed meanwhile.
    pub fn directories(&self, id: i32) -> Result<BTreeSet<String>, JoinError> {
        Ok(self.block_on(self.member.directories(id))??)
    }

    /// Stores the ids of the log directories that broker `id` runs with. This blocks until ZooKeeper responds.
    ///
    /// # Errors
    /// An ACL forbids it, or the node is killed meanwhile.
    pub fn set_directories(&self, id: i32, ids: &BTreeSet<String>) -> Result<(), JoinError> {
        Ok(self.block_on(self.member.set_directories(id, ids))??)
    }

    /// Checks that broker `id`, whose disks have the logs in `found`, would serve no partition as empty. This
    /// blocks until the brokers with the other in-sync replicas run.
    ///
    /// # Errors
    /// The broker lacks the only in-sync replica of a partition.
    pub fn check_logs(&self, id: i32, found: &HashSet<TopicPartition>) -> Result<(), JoinError> {
        Ok(self.block_on(self.member.check_logs(id, found))??)
    }

    /// Reads znodes. This blocks until ZooKeeper responds.
    ///
    /// # Errors
    /// The node is killed meanwhile.
    pub fn read(&self, paths: Vec<String>) -> Result<Znodes, JoinError> {
        self.block_on(self.member.read(paths))
    }

    fn block_on<F: Future>(&self, request: F) -> Result<F::Output, JoinError> {
        self.runtime.run(request).ok_or(JoinError::Killed)
    }

    /// Starts the controller on a thread of its own.
    ///
    /// # Errors
    /// A thread could not be started, or the operating system could not provide a random seed.
    pub fn start(self, args: &ZooKeeperArgs<'_>) -> Result<(ControllerHandle, ZkBroker, Handle), StartError> {
        let Self { runtime, member } = self;
        let config = BrokerConfig::of(&Layers::of(&args.node.properties));
        let node = args.node;
        let node_id = node.node_id;

        let rules = rules(node, args.cluster_id, &config).in_zookeeper_mode().with_floors(&args.reset_epochs);
        let (mut setup, senders) = Setup::new(rules, periods(node, &config), entropy()?);
        setup.leniency = args.leniency.clone();
        setup.metrics = Arc::new(Metrics::with_session(member.health()));
        let limits = connection_limits(&config, args.security.clone());
        let (shared, ended) =
            Shared::new(node, &config, &setup, senders, limits.clone(), args.leader.clone());

        // Set up the ZooKeeper store and the senders of control requests. They share state through `links`.
        let (settings, links) =
            Settings::new(member.sessions(), node_id, member.epoch(), setup.ended.clone());
        let listener = args.zookeeper.control_listener_name.clone();
        let limits = Arc::new(control_limits(args, limits));
        runtime.handle().spawn(member.clone().keep_lifelines(node_id, listener.clone(), Arc::clone(&limits)));
        let brokers = Brokers {
            node_id,
            listener,
            limits,
            own_applied_offset: member.applied_offset(),
            publisher: Arc::clone(&shared.publisher),
            commands: shared.commands.clone(),
            connections: Arc::clone(&shared.brokers),
            links,
            leaving: Arc::clone(&shared.leaving),
        };

        let control = runtime.handle();
        let broker_epoch = member.epoch();
        let entropy = entropy()?;
        let work = async move {
            let _senders = AbortOnDropHandle::new(net::tasks::spawn(control_requests::run(brokers)));
            setup.rules.reset_epochs.wait_for_all_brokers(broker_epoch).await;
            run(setup, ZooKeeperStore::start(settings, entropy)).await
        };

        process::thread("controller", move || {
            let result = runtime
                .run(work)
                .unwrap_or(Ok(()))
                .inspect_err(|reason| tracing::error!(reason, "The controller failed"));
            ended.report(result);
        })?;
        Ok((ControllerHandle::new(shared), member, control))
    }
}

/// The limits of the connections to brokers.
fn control_limits(args: &ZooKeeperArgs<'_>, limits: ClientLimits) -> ClientLimits {
    let timeout = Duration::from_millis(args.zookeeper.controller_socket_timeout_ms.into());
    ClientLimits {
        client_id: args.node.node_id.to_string(),
        request_timeout: timeout,
        response_bytes: RESPONSE_BYTES,
        ..limits
    }
}

/// Why a node cannot join a cluster in ZooKeeper.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// No server responds, or ZooKeeper rejects this node.
    #[error(transparent)]
    Unusable(#[from] Unusable),
    /// Another live process has this broker id.
    #[error(transparent)]
    Registration(#[from] RegistrationError),
    /// The broker lacks the only in-sync replica of some partitions.
    #[error(
        "The log directories lack {0}, or have missed this broker's last run, and no other replica is in sync. If a \
         disk is not mounted, mount it. If log.dirs has changed, correct it. If the records are gone, start once with --override \
         recreate.lost.partitions=true, or in a container with KAFKA_RECREATE_LOST_PARTITIONS=true. Each partition \
         then continues with the records that are left"
    )]
    MissingLogs(#[from] MissingLogs),
    /// A test has killed the node.
    #[error("the node was killed while it waited for ZooKeeper")]
    Killed,
    /// A thread cannot be started.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}
