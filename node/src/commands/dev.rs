//! `minikafka dev`: a cluster for development, which is formatted and started with one command.
//!
//! By default, the cluster listens on the loopback interface and advertises `localhost`. With `--host`, it
//! listens on that host and advertises it. Controller listeners always use free ports on the loopback
//! interface. After a shutdown signal, the exit code is 0.
//!
//! The process runs one node for each broker. Each node has its own runtimes, directory and ports, and the
//! nodes communicate over the network. The Nth node stores its data in `DIR/N`, regardless of its id. Only
//! the first node, or the first three, are controllers, so the number of brokers can change between runs.
//!
//! This module builds each node's configuration. The `dev` crate, which implements the control API, owns
//! the nodes' ports and threads.

mod applied;
mod built_in_zookeeper;
mod command;
pub(crate) mod dir;
mod host;
mod old_quorum;
mod racks;
mod security;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use broker::RACK_AWARE_SELECTOR;
use dev::{Access, NodeState, SettingsChange, Setup, Slot, Snapshot, Steer};
use metadata::config::listeners::SecurityProtocol;
use metadata::config::node::NodeConfig;
use metadata::config::{BrokerConfig, Layers, StaticConfig};
use storage::dirs::{DirError, LogDir, MetaProperties};
use tokio::runtime::{Builder, Runtime};

use self::applied::Applied;
use self::built_in_zookeeper::BuiltInZooKeeper;
pub(crate) use self::command::run;
use self::dir::TemporaryDir;
use crate::commands::format;
use crate::commands::start::{self, StartError, configure};
use crate::config::listening;
use crate::log_dirs;
use crate::node::{self, NodeError};
use crate::process::limits;

/// The default replication factor, if there are enough brokers.
const REPLICAS: u32 = 3;
/// The most nodes that one process can run well.
const BROKERS_MAX: u32 = 100;
/// The default of `reserved.broker.max.id`. In ZooKeeper mode, higher ids are reserved for generated ones.
const RESERVED_ID_MAX: i32 = 1000;
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
/// Kafka's default for [`PROTOCOL_MAP`], plus an entry for the controller listener.
const PROTOCOLS: &str =
    "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT";
/// Properties that need a different value on each broker.
const PER_NODE_PROPERTIES: [&str; 6] =
    ["broker.id", "controller.quorum.voters", "listeners", "log.dirs", "metadata.log.dir", "node.id"];

/// The requested cluster, from the command's options or from an embedded cluster's builder.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) host: Option<String>,
    pub(crate) port: u16,
    pub(crate) data: Option<PathBuf>,
    pub(crate) from: Option<PathBuf>,
    pub(crate) apply: Option<PathBuf>,
    pub(crate) brokers: Option<u32>,
    pub(crate) first_broker_id: Option<i32>,
    pub(crate) controllers: Option<u32>,
    pub(crate) racks: Vec<String>,
    pub(crate) rack_delay: Duration,
    pub(crate) apis: Option<broker::injection::Release>,
    pub(crate) settings: SettingsChange,
    pub(crate) zookeeper: Option<String>,
    pub(crate) metrics: Option<String>,
    pub(crate) steer: Option<Steer>,
    pub(crate) security_protocol: SecurityProtocol,
    pub(crate) sasl_mechanism: Option<String>,
    /// Whether the cluster runs inside another program, such as a test, which handles its own signals.
    pub(crate) is_embedded: bool,
    /// The properties that the user has set. They apply to all nodes.
    pub(crate) properties: BTreeMap<String, String>,
}

impl Default for Plan {
    fn default() -> Self {
        let (host, data, brokers, zookeeper, metrics, steer) = Default::default();
        let (racks, apis, properties, from) = Default::default();
        Self {
            host,
            port: 0,
            data,
            from,
            apply: None,
            brokers,
            first_broker_id: None,
            controllers: None,
            racks,
            rack_delay: Duration::ZERO,
            apis,
            settings: SettingsChange::default(),
            zookeeper,
            metrics,
            steer,
            security_protocol: SecurityProtocol::Plaintext,
            sasl_mechanism: None,
            is_embedded: false,
            properties,
        }
    }
}

/// A cluster and the resources that its nodes use. Dropping it stops the nodes first, and then releases the
/// resources in field order.
pub(crate) struct DevCluster {
    nodes: Arc<dev::Cluster>,
    /// The first node. Its controller ports are 0 here, because they are not bound until
    /// [`DevCluster::start`].
    first: Member,
    plan: Arc<Plan>,
    data_dir: Arc<DataDir>,
    /// The snapshot of `--from`.
    from: Option<Snapshot>,
    /// The file of `--apply`.
    applied: Option<Applied>,
    /// A notice to log before the bootstrap address.
    notice: Option<&'static str>,
    /// Whether the nodes shut down cleanly on drop. Otherwise they are killed, which is faster.
    stops_cleanly: bool,
    /// False if the cluster is a single node with only the controller role.
    has_broker: bool,
    runtime: Runtime,
    _ports: Runtime,
    _zookeeper: Option<BuiltInZooKeeper>,
    _temporary: Option<(TemporaryDir, LogDir)>,
}

/// Creates a runtime with one worker thread.
fn own_thread(name: &str) -> Result<Runtime, NodeError> {
    Ok(Builder::new_multi_thread().worker_threads(1).thread_name(name).enable_all().build()?)
}

impl DevCluster {
    /// Validates the plan and prepares the data directory, without starting any node.
    pub(crate) fn new(mut plan: Plan) -> Result<Self, StartError> {
        // The snapshot and the security options modify the plan, so they come before the checks that read it.
        let from = read_snapshot(&mut plan)?;
        let listeners = plan.properties.get("listeners").map(String::as_str);
        let host = host_of(&plan, listeners)?;
        let notice = host::notice(&host, listeners);
        let (protocol, scram) = security::choose(plan.security_protocol, plan.sasl_mechanism.as_deref())
            .map_err(|why| StartError::Unsupported(format!("--sasl-mechanism: {why}")))?;
        let access = security::protect(protocol, scram, &host, &mut plan.properties)
            .map_err(|why| StartError::Unsupported(format!("--security-protocol: {why}")))?;

        // Without `--data`, use a temporary directory. An embedded cluster has no signal handler that could
        // delete the directory, so a helper process deletes it if the test is killed.
        let temporary = plan.data.is_none().then(|| TemporaryDir::create(node::random_id));
        let mut temporary = temporary.transpose().map_err(log_dirs::OpenError::from)?;
        if let Some((dir, _)) = temporary.as_mut().filter(|_| plan.is_embedded) {
            dir.remove_after_a_kill();
        }
        let data =
            plan.data.as_deref().or(temporary.as_ref().map(|(dir, _)| dir.path())).unwrap_or(Path::new("."));
        let data_dir = DataDir { data: data.to_owned(), is_temporary: temporary.is_some() };

        // Reject options that contradict each other or the data of an earlier run.
        data_dir.check_mode(plan.zookeeper.as_deref())?;
        let brokers = data_dir.brokers(plan.brokers)?;
        if brokers > 1
            && let Some(why) = conflict(brokers, plan.port, &plan.properties)
        {
            return Err(StartError::Unsupported(format!("--brokers {brokers}: {why}")));
        }
        let controllers = data_dir.controllers(&plan, brokers)?;
        racks::check_delay(&plan.racks, plan.rack_delay).map_err(StartError::Unsupported)?;
        let stored = from.as_ref().map_or_else(|| data_dir.first_id(), Snapshot::first_broker_id);
        let first_id = first_id(&plan, stored, brokers).map_err(StartError::Unsupported)?;

        // Build the first node's configuration now, so that an invalid property fails before any node starts.
        let (metadata, zookeeper) = metadata_of(&plan, &data_dir, brokers, controllers, first_id)?;
        let first = Member {
            number: 1,
            first_id,
            brokers,
            host,
            port: plan.port,
            racks: plan.racks.clone(),
            rack_delay: plan.rack_delay,
            metadata,
        };
        let (setup, config) = setup(&plan, &data_dir, &first, access)?;

        let applied = plan.apply.as_deref().map(|path| Applied::read(path, &config)).transpose();
        let applied = applied.map_err(StartError::Unsupported)?;

        // These runtimes belong to no node, so the control API stays reachable while a node is frozen or
        // down.
        let runtime = own_thread("minikafka-dev")?;
        let ports = own_thread("minikafka-ports")?;
        let setup = Setup {
            racks: racks::of_nodes(setup.nodes.iter().map(|(id, _)| *id), &plan.racks, &plan.properties),
            client_mechanism: scram,
            ..setup
        };
        let nodes = dev::cluster(setup, ports.handle(), runtime.handle());
        zookeeper.iter().for_each(|server| server.join(&nodes));

        // Shut down cleanly only if some state outlives the process, on disk or in an external ZooKeeper.
        Ok(Self {
            nodes,
            has_broker: config.is_broker,
            stops_cleanly: data_dir.is_durable(&config) || plan.zookeeper.is_some() && zookeeper.is_none(),
            first,
            plan: Arc::new(plan),
            data_dir: Arc::new(data_dir),
            from,
            applied,
            notice,
            runtime,
            _ports: ports,
            _zookeeper: zookeeper,
            _temporary: temporary,
        })
    }

    pub(crate) fn nodes(&self) -> &Arc<dev::Cluster> {
        &self.nodes
    }

    pub(crate) fn has_one_controller(&self) -> bool {
        self.first.controllers() == 1
    }

    pub(crate) fn block_on<F: Future>(&self, work: F) -> F::Output {
        self.runtime.block_on(work)
    }

    /// Starts the nodes and waits until all are ready. Returns a node's error message if it fails to start.
    pub(crate) async fn start(&self) -> Result<(), String> {
        if !self.has_broker {
            return Err("process.roles: the control API requires a node with the broker role".to_owned());
        }

        let (mut first, slots) = (self.first.clone(), self.nodes.slots());
        // Each node must know the ports of the controllers before any of them starts.
        if let (2.., Metadata::Raft { ports, .. }) = (first.brokers, &mut first.metadata) {
            let loopback = net::loopback_address().to_string();
            for (slot, port) in slots.iter().zip(ports) {
                let bound = slot.listener("CONTROLLER", (&loopback, 0), false).await;
                *port = bound.map_err(|error| error.to_string())?.address().port();
            }
        }

        if first.brokers > 1 {
            self.nodes.open_registry_port(first.host.trim_matches(['[', ']'])).await?;
        }

        // The control API keeps this closure, and also calls it to restart a node.
        let (plan, data_dir) = (self.plan.clone(), self.data_dir.clone());
        let launch = move |slot: &Arc<Slot>| {
            // Derive the node's position from its id. A single node is always first, because `node.id` may
            // have given it any id.
            let index = if first.brokers == 1 { 0 } else { slot.id().abs_diff(first.first_id) };
            let port = if plan.port == 0 { 0 } else { plan.port + index as u16 };
            run_node(&plan, &data_dir, &Member { number: index + 1, port, ..first.clone() }, Some(slot))
                .map_err(|e| e.to_string())
        };
        let prepare = self.applied.as_ref().map(|applied| Box::pin(applied.apply(&self.nodes)) as _);
        self.nodes.start_from(self.from.clone(), Arc::new(launch), prepare).await
    }

    fn stop_cleanly(&mut self) {
        self.stops_cleanly = true;
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        self.block_on(self.nodes.end(if self.stops_cleanly {
            NodeState::Stopped
        } else {
            NodeState::Killed
        }));
    }
}

/// Reads the snapshot of `--from`, and takes the plan's mode and default number of brokers from it.
fn read_snapshot(plan: &mut Plan) -> Result<Option<Snapshot>, StartError> {
    let Some(path) = &plan.from else { return Ok(None) };
    let reject = |why: &str| StartError::Unsupported(format!("--from {}: {why}", path.display()));
    let snapshot = Snapshot::read(path).map_err(|why| reject(&why))?;
    if snapshot.has_zookeeper() {
        plan.zookeeper.get_or_insert_default();
    } else if plan.zookeeper.is_some() {
        return Err(reject("the snapshot is from a cluster in KRaft mode. Remove --zookeeper"));
    }
    plan.brokers.get_or_insert(u32::try_from(snapshot.brokers()).unwrap_or(u32::MAX));
    Ok(Some(snapshot))
}

/// Returns the id of the first broker. `stored` is its id in the snapshot or the data directory.
fn first_id(plan: &Plan, stored: Option<i32>, brokers: u32) -> Result<i32, String> {
    let id = plan.first_broker_id.or(stored).unwrap_or(1);
    let highest = i32::MAX - (brokers - 1).cast_signed();
    let property = ["node.id", "broker.id"].into_iter().find(|key| plan.properties.contains_key(*key));
    let why = match (property, stored) {
        (Some(_), _) if plan.first_broker_id.is_none() => return Ok(1),
        (Some(key), _) => format!("{key} is also set. Remove one of them"),
        _ if !(0..=highest).contains(&id) => format!("the id must be between 0 and {highest}"),
        (_, Some(stored)) if stored != id => {
            format!("the data is from a cluster whose first broker has id {stored}. Remove the option")
        }
        _ => return Ok(id),
    };
    Err(format!("--first-broker-id {id}: {why}"))
}

/// Determines where the metadata is stored. For `--zookeeper` without an address, also starts and returns
/// the built-in server.
fn metadata_of(
    plan: &Plan,
    data_dir: &DataDir,
    brokers: u32,
    controllers: u32,
    first_id: i32,
) -> Result<(Metadata, Option<BuiltInZooKeeper>), StartError> {
    match plan.zookeeper.as_deref() {
        None => {
            // If the data is from a cluster with three voters, convert it first. The first node is about to
            // become the only voter, but its metadata log may lack committed records.
            if controllers == 1 && !data_dir.is_temporary && !data_dir.is_single_node_dir() {
                old_quorum::migrate(&data_dir.data, &data_dir.nodes(), first_id)
                    .map_err(|error| StartError::Unsupported(error.to_string()))?;
            }

            let dirs = (1..=brokers).map(|number| data_dir.of_node(number)).collect::<Vec<_>>();
            let ports = vec![0; controllers as usize];
            Ok((Metadata::Raft { cluster_id: format::cluster_id(&dirs)?, ports }, None))
        }
        Some("") => {
            let data = (!data_dir.is_temporary).then(|| data_dir.of_zookeeper());
            let server = BuiltInZooKeeper::start(data.as_deref()).map_err(StartError::Unsupported)?;
            Ok((
                Metadata::ZooKeeper { connect: server.address().to_owned(), is_built_in: true },
                Some(server),
            ))
        }
        Some(connect) => Ok((Metadata::ZooKeeper { connect: connect.to_owned(), is_built_in: false }, None)),
    }
}

/// Returns the cluster's description for the control API, and the first node's configuration.
fn setup(
    plan: &Plan,
    data_dir: &DataDir,
    first: &Member,
    access: Access,
) -> Result<(Setup, NodeConfig), StartError> {
    let data = data_dir.of_node(1).display().to_string();
    let mut properties = properties_of(first, &data, plan.properties.clone());
    start::prepare(&mut properties, plan.metrics.as_deref())?;
    let mut config = NodeConfig::new(StaticConfig::new(properties)?)?;
    keep_data_dir_unsplit(&mut config, &data);

    if !config.is_broker && first.brokers > 1 {
        return Err(StartError::Unsupported(
            "process.roles: with --brokers, every node must be a broker".to_owned(),
        ));
    }

    let id_of = |number| if first.brokers == 1 { config.node_id } else { first.id_of(number) };
    let is_plain = config.broker_listeners().all(|listener| listener.protocol == SecurityProtocol::Plaintext);
    let is_throw_away = !data_dir.is_durable(&config) && plan.zookeeper.as_deref().is_none_or(str::is_empty);

    // If the authorizer denies the brokers' requests to each other, the cluster never becomes ready. Reject
    // this only for a new cluster, because existing data may contain ACLs that allow the brokers.
    if is_plain
        && first.brokers > 1
        && is_throw_away
        && plan.from.is_none()
        && security::denies_anonymous(&plan.properties)
    {
        return Err(StartError::Unsupported(format!(
            "authorizer.class.name: {}",
            security::ANONYMOUS_DENIED
        )));
    }

    let waits = BrokerConfig::of(&Layers::of(&config.properties)).auto_create_topics_wait_enable;
    let setup = Setup {
        nodes: (1..=first.brokers).map(|number| (id_of(number), data_dir.of_node(number))).collect(),
        host: first.host.clone(),
        steer: plan.steer,
        rack_delay: plan.rack_delay,
        apis: plan.apis,
        settings: SettingsChange {
            wait_for_auto_created_topics: plan.settings.wait_for_auto_created_topics.or(Some(waits)),
            ..plan.settings
        },
        access,
        is_protected: !is_plain || config.authorizer.is_some(),
        has_only_sasl: config.broker_listeners().all(|listener| {
            matches!(listener.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
        }),
        controllers: first.controllers(),
        has_zookeeper: plan.zookeeper.is_some(),
        is_throw_away,
        capacity: limits::capacity(limits::configured_memory(&config.properties)),
        ..Setup::default()
    };
    Ok((setup, config))
}

/// Returns the host of the client listener, which is empty for all interfaces.
fn host_of(plan: &Plan, listeners: Option<&str>) -> Result<String, StartError> {
    let Some(requested) = &plan.host else {
        return Ok(listening::default_host_of_broker(&plan.properties).to_owned());
    };
    let host = match listeners {
        // Reject the combination: `listeners` would override `--host`, so the node could listen on an
        // interface that the user meant to exclude.
        Some(listeners) => Err(format!("listeners is also set, to {listeners}. Remove one of them")),
        None => host::checked(requested),
    };
    host.map_err(|why| StartError::Unsupported(format!("--host {requested}: {why}")))
}

/// Where the cluster keeps its metadata.
#[derive(Clone)]
enum Metadata {
    /// In the log of the controllers, which are the first nodes.
    Raft {
        cluster_id: String,
        /// The port of each controller; 0 lets the system choose.
        ports: Vec<u16>,
    },
    /// In ZooKeeper. Any node can become the controller.
    ZooKeeper {
        /// `zookeeper.connect`.
        connect: String,
        is_built_in: bool,
    },
}

/// The cluster's data directory. The nodes keep their logs in it, unless the user sets `log.dirs` or
/// `metadata.log.dir`.
struct DataDir {
    data: PathBuf,
    /// Whether the directory is deleted on exit.
    is_temporary: bool,
}

impl DataDir {
    /// The directory of the node with this [`Member::number`].
    fn of_node(&self, number: u32) -> PathBuf {
        if number == 1 && self.is_single_node_dir() {
            self.data.clone()
        } else {
            self.data.join(number.to_string())
        }
    }

    /// The `meta.properties` of a node. If the file is damaged, the node reports that when it starts.
    fn meta_properties(&self, number: u32) -> Option<MetaProperties> {
        MetaProperties::parse(&std::fs::read(self.of_node(number).join("meta.properties")).ok()?).ok()
    }

    /// Returns the first node's id in earlier runs. If that node's directory was deleted, the id is derived
    /// from another node's id.
    fn first_id(&self) -> Option<i32> {
        let implied_by = |index: u32| self.meta_properties(index + 1)?.node_id?.checked_sub_unsigned(index);
        if self.is_temporary { None } else { (0..BROKERS_MAX).find_map(implied_by) }
    }

    /// The directory of the first node, and those of all other nodes that have run here.
    fn nodes(&self) -> Vec<PathBuf> {
        let others = (2..=BROKERS_MAX).map(|number| self.data.join(number.to_string()));
        let others = others.filter(|dir| dir.join("meta.properties").exists());
        std::iter::once(self.of_node(1)).chain(others).collect()
    }

    /// The directory of the built-in ZooKeeper server.
    fn of_zookeeper(&self) -> PathBuf {
        self.data.join("zookeeper")
    }

    /// Rejects existing data from KRaft mode if ZooKeeper mode is requested, and vice versa. Also rejects
    /// data from an external ZooKeeper if no address is given. `zookeeper` is the value of `--zookeeper`.
    fn check_mode(&self, zookeeper: Option<&str>) -> Result<(), StartError> {
        let Some(stored) = self.meta_properties(1) else { return Ok(()) };

        // `meta.properties` has version 0 in ZooKeeper mode, and version 1 in KRaft mode.
        let remedy = match (stored.version, zookeeper) {
            (0, None | Some("")) if !self.of_zookeeper().exists() => {
                "is from a cluster with an external ZooKeeper. Pass its address with --zookeeper HOST:PORT/PATH"
            }
            (0, None) => "is from a cluster with ZooKeeper. Add --zookeeper",
            (1.., Some(_)) => "is from a cluster in KRaft mode. Remove --zookeeper",
            _ => return Ok(()),
        };
        Err(StartError::Unsupported(format!("The data in {} {remedy}", self.data.display())))
    }

    /// Returns the number of controllers: the requested one, or else the number found in the data directory.
    fn controllers(&self, plan: &Plan, brokers: u32) -> Result<u32, StartError> {
        let first = self.of_node(1);
        let has_metadata = || first.join(storage::dirs::CLUSTER_METADATA_DIR).join("quorum-state").exists();
        let is_of_three =
            || !self.is_single_node_dir() && old_quorum::has_three_voters(&self.data, &self.nodes());
        let controllers = plan.controllers.unwrap_or_else(|| if is_of_three() { 3 } else { 1 });

        let why = match controllers {
            1 => return Ok(1),
            3 if plan.controllers.is_none() && brokers < 3 => {
                return Err(StartError::Unsupported(format!(
                    "The data in {} is from a cluster with three controllers. Pass --brokers 3, or --controllers 1 \
                     to make the first node the only controller for good",
                    self.data.display()
                )));
            }
            3 if plan.zookeeper.is_some() => {
                "cannot be used with --zookeeper, where any broker can become the controller".to_owned()
            }
            3 if brokers < 3 => {
                "every controller is also a broker, so three brokers are required. Add --brokers 3".to_owned()
            }
            // Growing from one voter to three could lose the metadata: the two new voters have empty logs,
            // but form a majority that can elect a leader without the first node.
            3 if has_metadata() && old_quorum::is_only_voter(&first) => {
                format!("the data in {} is from a cluster with one controller", self.data.display())
            }
            3 => return Ok(3),
            _ => "the number must be 1 or 3".to_owned(),
        };
        Err(StartError::Unsupported(format!("--controllers {controllers}: {why}")))
    }

    /// Whether the data directory is itself the log directory of one node, as used by `start` or Apache
    /// Kafka.
    fn is_single_node_dir(&self) -> bool {
        self.data.join("meta.properties").exists()
    }

    /// Whether any data of the node must survive the process.
    fn is_durable(&self, config: &NodeConfig) -> bool {
        !self.is_temporary
            || format::directories(config).iter().any(|dir| !Path::new(dir).starts_with(&self.data))
    }

    /// Returns the number of brokers to start: `requested`, or else the number found in the data directory.
    fn brokers(&self, requested: Option<u32>) -> Result<u32, StartError> {
        let existing = (1..=BROKERS_MAX)
            .take_while(|number| self.of_node(*number).join("meta.properties").exists())
            .count();
        let brokers = requested.unwrap_or((existing as u32).max(1));

        let reject = |why: String| Err(StartError::Unsupported(format!("--brokers {brokers}: {why}")));
        let data = self.data.display();
        if !(1..=BROKERS_MAX).contains(&brokers) {
            return reject(format!("the number must be between 1 and {BROKERS_MAX}"));
        }
        if brokers > 1 && self.is_single_node_dir() {
            return reject(format!(
                "{data} is the log directory of a single node. To use it with several brokers, move its \
                 contents to {data}/1"
            ));
        }

        if brokers < existing as u32 {
            // Leaving out a broker is safe only if it shut down cleanly. It has then left every ISR, so the
            // remaining brokers have all committed records.
            for number in brokers + 1..=existing as u32 {
                if was_killed(&self.of_node(number)).map_err(log_dirs::OpenError::from)? {
                    return reject(format!(
                        "{data} has the data of {existing} brokers that were killed. The newest records may be only \
                         on the brokers that you leave out. Start all of them once, with --brokers {existing}"
                    ));
                }
            }
            tracing::warn!(
                "{data} has the data of {existing} brokers. Partitions without a replica on the first {brokers} \
                 are offline until you start all brokers"
            );
        }
        Ok(brokers)
    }
}

/// Whether the directory contains replicas and its broker did not shut down cleanly.
fn was_killed(dir: &Path) -> Result<bool, DirError> {
    let dir = LogDir::open(dir)?;
    Ok(dir.clean_shutdown()?.is_none() && !dir.partition_dirs()?.is_empty())
}

/// The values from which one node's default properties are built.
#[derive(Clone)]
struct Member {
    /// The node's position in the cluster, starting at 1.
    number: u32,
    /// The id of the first node.
    first_id: i32,
    /// Number of brokers in the cluster.
    brokers: u32,
    /// Host of the client listener, in the format of `listeners`.
    host: String,
    /// Port of the client listener.
    port: u16,
    /// The racks of all brokers.
    racks: Vec<String>,
    /// The one-way delay between racks.
    rack_delay: Duration,
    metadata: Metadata,
}

impl Member {
    /// The number of nodes that have the controller role from the start.
    fn controllers(&self) -> usize {
        match &self.metadata {
            Metadata::Raft { ports, .. } => ports.len(),
            Metadata::ZooKeeper { .. } => 1,
        }
    }

    /// The id of the node at position `number`. In a single-node cluster, `node.id` can override this id.
    fn id_of(&self, number: u32) -> i32 {
        self.first_id + (number - 1).cast_signed()
    }
}

/// Configures one node, formats its directories if they are new, and runs it until it is stopped.
fn run_node(
    plan: &Plan,
    data_dir: &DataDir,
    member: &Member,
    slot: Option<&Arc<Slot>>,
) -> Result<(), StartError> {
    let data = data_dir.of_node(member.number).display().to_string();
    let mut properties = properties_of(member, &data, plan.properties.clone());
    // An external ZooKeeper remembers the topics of earlier runs, whose temporary records were meant to go.
    if data_dir.is_temporary && matches!(member.metadata, Metadata::ZooKeeper { is_built_in: false, .. }) {
        properties.entry("recreate.lost.partitions".to_owned()).or_insert_with(|| "true".to_owned());
    }

    // Only one node can bind the address of `--metrics`, so it goes to the first node, and the others keep
    // their default. `--metrics off` applies to all nodes.
    let metrics = plan.metrics.as_deref().filter(|metrics| member.number == 1 || *metrics == "off");
    let watcher = start::prepare(&mut properties, metrics)?;
    let mut config = configure(properties)?;
    keep_data_dir_unsplit(&mut config, &data);
    let durable = data_dir.is_durable(&config);
    if !durable {
        config.properties.set_data_temporary();
    }

    // ZooKeeper mode needs no formatting, because the broker writes `meta.properties` when it joins.
    if let Metadata::Raft { cluster_id, .. } = &member.metadata {
        format::if_new(&config, cluster_id, durable)?;
    }

    // The built-in ZooKeeper has neither TLS nor logins, so the user's options for those are not meant for it.
    let java_options = match member.metadata {
        Metadata::ZooKeeper { is_built_in: true, .. } => String::new(),
        _ => start::java_options(),
    };
    let (mut dirs, cluster) = start::join(&mut config, &java_options)?;
    dirs.durable = durable;
    node::run(config, dirs, cluster, watcher, slot, slot.map(|slot| slot.stop_signal()), None)?;
    Ok(())
}

/// Checks whether several brokers can use consecutive ports from `port` and share `user_properties`. Returns
/// the reason if they cannot.
fn conflict(brokers: u32, port: u16, user_properties: &BTreeMap<String, String>) -> Option<String> {
    if port != 0 && u32::from(port) + brokers - 1 > u32::from(u16::MAX) {
        return Some(format!("each broker needs a port, and there are not enough after --port {port}"));
    }
    if let Some(key) = PER_NODE_PROPERTIES.iter().find(|key| user_properties.contains_key(**key)) {
        return Some(format!(
            "{key} is set for all brokers, but each needs a different value. Remove it, and use --first-broker-id, \
             --port and --data"
        ));
    }

    let advertised = user_properties.get("advertised.listeners")?;
    // With port 0, each broker advertises its own port.
    let is_shared = !advertised.split(',').all(|address| address.trim().ends_with(":0"));
    is_shared.then(|| {
        format!(
            "advertised.listeners would give all brokers the same address, {advertised}. Use port 0 so that \
             each advertises its own port"
        )
    })
}

/// Keeps the data directory as one log directory even if its path contains a comma, at which the parser of
/// `log.dirs` has split it.
fn keep_data_dir_unsplit(config: &mut NodeConfig, data: &str) {
    if config.properties.original("log.dirs") == Some(data) {
        config.log_dirs = vec![data.to_owned()];
        if config.properties.original("metadata.log.dir").is_none() {
            config.metadata_log_dir = data.to_owned();
        }
    }
}

/// Returns a node's properties: the user's values, and defaults for the rest.
fn properties_of(
    member: &Member,
    data: &str,
    user_properties: BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let mut properties = defaults(member, data, &user_properties);
    properties.extend(user_properties);
    if let Metadata::Raft { ports, .. } = &member.metadata
        && let Some(port) = ports.get(member.number as usize - 1)
    {
        add_controller(&mut properties, *port);
    }
    properties
}

/// Adds a controller listener unless `listeners` has one. It uses PLAINTEXT unless the protocol map has an
/// entry for it.
fn add_controller(properties: &mut BTreeMap<String, String>, port: u16) {
    let names = |key: &str| -> Vec<String> {
        let items = properties.get(key).map_or("", String::as_str).split(',');
        items.map(|item| item.split(':').next().unwrap_or(item).trim().to_uppercase()).collect()
    };
    let [controllers, known, mapped] = ["controller.listener.names", "listeners", PROTOCOL_MAP].map(names);
    if controllers.iter().any(|name| known.contains(name)) {
        return;
    }
    let mut append = |key: &str, item: String| properties.entry(key.to_owned()).or_default().push_str(&item);
    append("listeners", format!(",{}://{}", controllers[0], host::loopback(port)));
    if !mapped.contains(&controllers[0]) {
        append(PROTOCOL_MAP, format!(",{}:PLAINTEXT", controllers[0]));
    }
}

/// Returns defaults that make a node start and fail over quickly. Some depend on the user's properties.
fn defaults(
    member: &Member,
    data: &str,
    user_properties: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let owned = str::to_owned;
    let Member { number, brokers, host, port, racks, metadata, .. } = member;
    let listeners = format!("PLAINTEXT://{host}:{port}");
    let replicas = (*brokers).min(REPLICAS).to_string();
    let mut properties = vec![
        ("advertised.listeners", host::advertised(user_properties.get("listeners").unwrap_or(&listeners))),
        ("listeners", listeners),
        ("log.dirs", owned(data)),
        ("default.replication.factor", replicas.clone()),
        ("offsets.topic.replication.factor", replicas.clone()),
        ("transaction.state.log.replication.factor", replicas.clone()),
        ("share.coordinator.state.topic.replication.factor", replicas),
        // All nodes share one process, so requiring a second replica adds no safety. Also, the next run may
        // have fewer brokers.
        ("transaction.state.log.min.isr", owned("1")),
        ("share.coordinator.state.topic.min.isr", owned("1")),
        ("group.initial.rebalance.delay.ms", owned("0")),
        ("group.streams.initial.rebalance.delay.ms", owned("0")),
        ("metrics.listener", format!("http://{}", host::loopback(0))),
    ];

    // Set the node's id, and how it finds the cluster. The user can set the id only for a single node,
    // because `conflict` rejects `node.id` and `broker.id` if there are several brokers.
    let configured_id = user_properties.get("node.id").or_else(|| user_properties.get("broker.id"));
    let id_of =
        |number| configured_id.map_or_else(|| member.id_of(number).to_string(), |id| owned(id.trim()));
    match metadata {
        Metadata::Raft { ports, .. } => properties.extend([
            (
                "process.roles",
                owned(if *number as usize <= ports.len() { "broker,controller" } else { "broker" }),
            ),
            ("controller.listener.names", owned("CONTROLLER")),
            ("controller.quorum.voters", voters(ports, id_of)),
            (PROTOCOL_MAP, owned(PROTOCOLS)),
            ("node.id", id_of(*number)),
        ]),
        Metadata::ZooKeeper { connect, .. } => {
            properties.extend([("zookeeper.connect", connect.clone()), ("broker.id", id_of(*number))]);
            // While id generation is enabled, ids above this limit are reserved for it. Disable it to use
            // such ids.
            if member.id_of(*brokers) > RESERVED_ID_MAX {
                properties.push(("broker.id.generation.enable", owned("false")));
            }
        }
    }

    // Assign the racks round-robin. The selector lets consumers fetch from a replica in their own rack.
    if let Some(rack) = racks.iter().cycle().nth(*number as usize - 1) {
        properties
            .extend([("broker.rack", rack.clone()), ("replica.selector.class", owned(RACK_AWARE_SELECTOR))]);
    }

    if *brokers > 1 {
        // Use one partition per broker. With Kafka's default of 50 partitions and three replicas, the first
        // group or transaction would create 150 logs. An existing topic keeps its partition count.
        for key in ["offsets.topic.num.partitions", "transaction.state.log.num.partitions"] {
            properties.push((key, brokers.to_string()));
        }

        // Shorten the timeouts, so that the other brokers quickly detect a broker that hangs.
        properties.push(("replica.lag.time.max.ms", owned("1000")));
        if let Metadata::ZooKeeper { is_built_in: true, .. } = metadata {
            properties.extend(built_in_zookeeper::BROKER_DEFAULTS.map(|(key, value)| (key, owned(value))));
        }
        if let Metadata::Raft { .. } = metadata {
            properties.extend([
                ("broker.session.timeout.ms", owned("1000")),
                ("broker.heartbeat.interval.ms", owned("200")),
                ("controller.quorum.fetch.timeout.ms", owned("700")),
            ]);
        }
    }

    let mut properties = properties.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    racks::lengthen_timeouts(&mut properties, member.rack_delay);
    properties
}

/// The defaults of the first node in a cluster of this size, for the table in `docs/configuration.md`.
#[cfg(test)]
pub(crate) fn defaults_of(brokers: u32, has_zookeeper: bool) -> BTreeMap<String, String> {
    let metadata = if has_zookeeper {
        Metadata::ZooKeeper { connect: String::new(), is_built_in: true }
    } else {
        Metadata::Raft { cluster_id: String::new(), ports: vec![0] }
    };
    let member = Member {
        number: 1,
        first_id: 1,
        brokers,
        host: String::new(),
        port: 0,
        racks: Vec::new(),
        rack_delay: Duration::ZERO,
        metadata,
    };
    defaults(&member, "", &BTreeMap::new())
}

/// Returns the value of `controller.quorum.voters`. The controllers are the first nodes.
fn voters(ports: &[u16], id: impl Fn(u32) -> String) -> String {
    (1..)
        .zip(ports)
        .map(|(number, port)| format!("{}@{}", id(number), host::loopback(*port)))
        .collect::<Vec<_>>()
        .join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raft() -> Metadata {
        Metadata::Raft { cluster_id: String::new(), ports: vec![0] }
    }

    #[test]
    fn advertised_listeners_default_to_the_listeners() {
        let member = Member {
            number: 1,
            first_id: 1,
            brokers: 1,
            host: String::new(),
            port: 9092,
            racks: Vec::new(),
            rack_delay: Duration::ZERO,
            metadata: raft(),
        };
        let told = |listeners: Option<&str>| {
            let properties = listeners.map(|listeners| ("listeners".to_owned(), listeners.to_owned()));
            defaults(&member, "data", &properties.into_iter().collect())["advertised.listeners"].clone()
        };
        assert_eq!(told(None), "PLAINTEXT://localhost:9092");
        assert_eq!(told(Some("A://127.0.0.1:1,B://0.0.0.0:2")), "A://127.0.0.1:1,B://localhost:2");
        assert_eq!(told(Some("A://:1,B://[::]:2")), "A://localhost:1,B://localhost:2");
    }

    #[test]
    fn overriding_the_node_id_or_listeners_keeps_the_controller_listener() {
        let member = Member {
            number: 1,
            first_id: 1,
            brokers: 1,
            host: String::new(),
            port: 9092,
            racks: Vec::new(),
            rack_delay: Duration::ZERO,
            metadata: raft(),
        };
        let listeners = |key: &str, value: &str| {
            let properties = BTreeMap::from([(key.to_owned(), value.to_owned())]);
            let config = configure(properties_of(&member, "data", properties)).unwrap();
            config.listeners.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
        };
        let both = "PLAINTEXT://:9092,CONTROLLER://127.0.0.1:0";
        assert_eq!(listeners("num.partitions", "3"), both);
        assert_eq!(listeners("node.id", "5"), both);
        assert_eq!(listeners("broker.id", "5"), both);
        assert_eq!(listeners(PROTOCOL_MAP, "PLAINTEXT:PLAINTEXT"), both);
        let own = "PLAINTEXT://127.0.0.1:1,SSL://127.0.0.1:2";
        assert_eq!(listeners("listeners", own), format!("{own},CONTROLLER://127.0.0.1:0"));
        let own = "PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2";
        assert_eq!(listeners("listeners", own), own);
    }

    /// The id can conflict with the existing data or with the `broker.id` property, or it can be out of
    /// range.
    #[test]
    fn conflicting_first_broker_id_is_rejected() {
        let plan = |first_broker_id| Plan { first_broker_id, ..Plan::default() };
        assert_eq!(first_id(&plan(None), None, 3), Ok(1));
        assert_eq!(first_id(&plan(None), Some(0), 3), Ok(0));
        assert_eq!(first_id(&plan(Some(0)), Some(0), 3), Ok(0));
        assert!(first_id(&plan(Some(0)), Some(1), 3).unwrap_err().contains("has id 1"));
        assert_eq!(first_id(&plan(Some(i32::MAX - 2)), None, 3), Ok(i32::MAX - 2));
        for id in [-1, i32::MAX - 1] {
            assert!(first_id(&plan(Some(id)), None, 3).unwrap_err().contains("between 0 and"));
        }
        let with_property = |id| Plan { properties: [("broker.id".into(), "5".into())].into(), ..plan(id) };
        assert!(first_id(&with_property(None), Some(5), 1).is_ok());
        assert!(first_id(&with_property(Some(0)), None, 1).unwrap_err().contains("broker.id is also set"));
    }

    #[test]
    fn several_brokers_cannot_share_an_address_or_directory() {
        let with = |port, key: &str, value: &str| {
            conflict(3, port, &BTreeMap::from([(key.to_owned(), value.to_owned())])).unwrap_or_default()
        };
        assert_eq!(with(65533, "num.partitions", "3"), "");
        assert!(with(65534, "num.partitions", "3").contains("--port 65534"));
        for key in PER_NODE_PROPERTIES {
            assert!(with(0, key, "x").starts_with(key));
        }
        assert!(with(0, "advertised.listeners", "A://h:0,B://h:1").starts_with("advertised.listeners"));
        assert_eq!(with(0, "advertised.listeners", "A://h:0, B://h:0"), "");
    }
}
