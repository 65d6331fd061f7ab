//! `minikafka dev`: a cluster for development, which is formatted and started with one command.
//!
//! The cluster listens on every interface and tells clients the host `localhost`, like Kafka's own
//! example configuration. With `--host`, it listens there and tells clients that host. Its controller
//! always takes a free port of the loopback interface. The exit code is 0 after a signal to stop.
//!
//! With several brokers, the process runs one node for each. Each node has its own runtimes, directory and ports, and
//! the nodes talk over the network. Node N keeps its data in `DIR/N`, also if it is the only one. Only the first node
//! is a controller: more controllers would not help, because all nodes die together. So the number of brokers can
//! change from start to start. If one node fails, the others end too.

mod built_in_zookeeper;
mod host;
mod old_quorum;

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc;

use metadata::config::node::NodeConfig;
use page::Page;
use storage::dirs::{DirError, LogDir, MetaProperties};
use tokio_util::sync::CancellationToken;

use self::built_in_zookeeper::BuiltInZooKeeper;
use crate::cli::DevOptions;
use crate::dev_dir::TemporaryDir;
use crate::format;
use crate::log_dirs;
use crate::node::{self, Shared, Siblings};
use crate::properties;
use crate::start::{self, StartError, configure};
use crate::telemetry;

/// Replicas of a partition, if there are enough brokers.
const REPLICAS: u32 = 3;
/// The most nodes that one process can run well.
const BROKERS_MAX: u32 = 100;
/// Keys that need a different value on each of several brokers.
const OWN: [&str; 6] =
    ["broker.id", "controller.quorum.voters", "listeners", "log.dirs", "metadata.log.dir", "node.id"];

/// Runs the command.
pub(crate) fn run(options: &DevOptions) -> ExitCode {
    telemetry::init(&options.log);
    match dev(options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => start::fail(&e),
    }
}

fn dev(options: &DevOptions) -> Result<(), StartError> {
    let given = given(options)?;
    let listeners = given.get("listeners").map(String::as_str);
    let host = host_of(options, listeners)?;
    // The lock of the temporary directory is held until the end of the process.
    let (temporary, _lock) = match options.data {
        Some(_) => (None, None),
        None => {
            let (dir, lock) = TemporaryDir::create(node::random_id).map_err(log_dirs::OpenError::from)?;
            (Some(dir), Some(lock))
        }
    };
    let data =
        options.data.as_deref().or(temporary.as_ref().map(TemporaryDir::path)).unwrap_or(Path::new("."));
    let place = Place { data: data.to_owned(), is_temporary: temporary.is_some() };
    place.check_mode(options.zookeeper.as_deref())?;
    let brokers = place.brokers(options.brokers)?;
    if brokers > 1
        && let Some(why) = conflict(brokers, options.port, &given)
    {
        return Err(StartError::Unsupported(format!("--brokers {brokers}: {why}")));
    }
    // The server must live longer than the nodes.
    let _server;
    let metadata = match options.zookeeper.as_deref() {
        None => {
            if !place.is_temporary && !place.is_of_one_node() {
                old_quorum::migrate(&place.data, &place.nodes())
                    .map_err(|error| StartError::Unsupported(error.to_string()))?;
            }
            let dirs = (1..=brokers).map(|id| place.of_node(id)).collect::<Vec<_>>();
            Metadata::Raft { cluster_id: format::cluster_id(&dirs)?, port: 0 }
        }
        Some("") => {
            let data = (!place.is_temporary).then(|| place.of_zookeeper());
            let server = BuiltInZooKeeper::start(data.as_deref()).map_err(StartError::Unsupported)?;
            let metadata = Metadata::ZooKeeper { connect: server.address().to_owned() };
            _server = server;
            metadata
        }
        Some(connect) => Metadata::ZooKeeper { connect: connect.to_owned() },
    };
    let shared =
        Shared { siblings: None, page: Some(Page::new(&host)), notice: host::notice(&host, listeners) };
    let first = Member { id: 1, brokers, host, port: options.port, metadata };
    if brokers == 1 {
        node_of(options, &place, &first, shared)
    } else {
        cluster(options, &place, first, &shared)
    }
}

/// The host of the listener for clients. It is empty for all interfaces.
fn host_of(options: &DevOptions, listeners: Option<&str>) -> Result<String, StartError> {
    let Some(given) = &options.host else { return Ok(String::new()) };
    let host = match listeners {
        // Otherwise the key would win, and the node could listen where the user has ruled it out.
        Some(listeners) => Err(format!("listeners is set too, to {listeners}. Remove one of them")),
        None => host::checked(given),
    };
    host.map_err(|why| StartError::Unsupported(format!("--host {given}: {why}")))
}

/// Where the cluster keeps its metadata.
#[derive(Clone)]
enum Metadata {
    /// In the log of the first node, the only controller.
    Raft {
        cluster_id: String,
        /// The port of the controller; 0 lets the system choose.
        port: u16,
    },
    /// In ZooKeeper. All nodes are candidates for the controller.
    ZooKeeper {
        /// `zookeeper.connect`.
        connect: String,
    },
}

/// Where the data is, if neither the environment nor an override sets another directory.
struct Place {
    data: PathBuf,
    /// True if the directory is deleted at the end.
    is_temporary: bool,
}

impl Place {
    /// The directory of one node.
    fn of_node(&self, id: u32) -> PathBuf {
        if id == 1 && self.is_of_one_node() { self.data.clone() } else { self.data.join(id.to_string()) }
    }

    /// The directory of the first node, and those of all other nodes that have run here.
    fn nodes(&self) -> Vec<PathBuf> {
        let others = (2..=BROKERS_MAX).map(|id| self.data.join(id.to_string()));
        let others = others.filter(|dir| dir.join("meta.properties").exists());
        std::iter::once(self.of_node(1)).chain(others).collect()
    }

    /// The directory of the built-in ZooKeeper server.
    fn of_zookeeper(&self) -> PathBuf {
        self.data.join("zookeeper")
    }

    /// Refuses data from the other mode, or from a cluster with another ZooKeeper. `zookeeper` is the option of the command.
    fn check_mode(&self, zookeeper: Option<&str>) -> Result<(), StartError> {
        let text = std::fs::read(self.of_node(1).join("meta.properties"));
        // What is wrong with the file is said later.
        let Some(known) = text.ok().and_then(|text| MetaProperties::parse(&text).ok()) else { return Ok(()) };
        let remedy = match (known.version, zookeeper) {
            (0, None | Some("")) if !self.of_zookeeper().exists() => {
                "is from a cluster with its own ZooKeeper. Give its address with --zookeeper HOST:PORT/PATH"
            }
            (0, None) => "is from a cluster with ZooKeeper. Add --zookeeper",
            (1.., Some(_)) => "is from a cluster in KRaft mode. Remove --zookeeper",
            _ => return Ok(()),
        };
        Err(StartError::Unsupported(format!("The data in {} {remedy}", self.data.display())))
    }

    /// Whether the directory belongs to a single node, which `start` or Apache Kafka has run.
    fn is_of_one_node(&self) -> bool {
        self.data.join("meta.properties").exists()
    }

    /// Whether any data of the node must survive the process.
    fn is_kept(&self, config: &NodeConfig) -> bool {
        !self.is_temporary
            || format::directories(config).iter().any(|dir| !Path::new(dir).starts_with(&self.data))
    }

    /// How many brokers to start: the wanted number, or as many as the directory has.
    fn brokers(&self, wanted: Option<u32>) -> Result<u32, StartError> {
        let known =
            (1..=BROKERS_MAX).take_while(|id| self.of_node(*id).join("meta.properties").exists()).count();
        let brokers = wanted.unwrap_or((known as u32).max(1));
        let refuse = |why: String| Err(StartError::Unsupported(format!("--brokers {brokers}: {why}")));
        let data = self.data.display();
        if !(1..=BROKERS_MAX).contains(&brokers) {
            return refuse(format!("the number must be between 1 and {BROKERS_MAX}"));
        }
        if brokers > 1 && self.is_of_one_node() {
            return refuse(format!(
                "{data} is the log directory of a single node. To use it for several, move its content to {data}/1"
            ));
        }
        if brokers < known as u32 {
            // A broker that stopped in order has left every ISR, so the brokers before it have all committed records.
            for id in brokers + 1..=known as u32 {
                if was_killed(&self.of_node(id)).map_err(log_dirs::OpenError::from)? {
                    return refuse(format!(
                        "{data} has the data of {known} brokers that were killed. The newest records may be only \
                         on the brokers that you leave out. Start all of them once, with --brokers {known}"
                    ));
                }
            }
            tracing::warn!(
                "{data} has the data of {known} brokers. Partitions without a replica on the first {brokers} \
                 are offline until you start all brokers"
            );
        }
        Ok(brokers)
    }
}

/// Whether the directory has replicas and its broker did not stop in order.
fn was_killed(dir: &Path) -> Result<bool, DirError> {
    let dir = LogDir::open(dir)?;
    Ok(dir.clean_shutdown()?.is_none() && !dir.partition_dirs()?.is_empty())
}

/// One of the nodes, and the values that differ between them.
#[derive(Clone)]
struct Member {
    id: u32,
    /// Number of brokers in the cluster.
    brokers: u32,
    /// Host of the listener for clients, as `listeners` has it.
    host: String,
    /// Port of the listener for clients.
    port: u16,
    metadata: Metadata,
}

/// Runs one node until it is told to stop.
fn node_of(options: &DevOptions, place: &Place, member: &Member, shared: Shared) -> Result<(), StartError> {
    let data = place.of_node(member.id).display().to_string();
    let mut properties = properties_of(member, &data, given(options)?);
    let own = crate::start::prepare(&mut properties, options.metrics.as_deref())?;
    let mut config = configure(properties)?;
    keep_whole(&mut config, &data);
    let durable = place.is_kept(&config);
    if let Metadata::Raft { cluster_id, .. } = &member.metadata {
        format::if_new(&config, cluster_id, durable)?;
    }
    let (mut dirs, cluster) = start::join(&mut config)?;
    dirs.durable = durable;
    node::run(config, dirs, cluster, &own, shared)?;
    Ok(())
}

/// The properties from the environment and the overrides.
fn given(options: &DevOptions) -> Result<BTreeMap<String, String>, StartError> {
    Ok(properties::load(None, properties::process_environment(), &options.overrides)?)
}

/// Why several brokers cannot start with this first port and these properties. The properties apply to all brokers.
fn conflict(brokers: u32, port: u16, given: &BTreeMap<String, String>) -> Option<String> {
    if port != 0 && u32::from(port) + brokers - 1 > u32::from(u16::MAX) {
        return Some(format!("each broker needs a port, and there are not enough after --port {port}"));
    }
    if let Some(key) = OWN.iter().find(|key| given.contains_key(**key)) {
        return Some(format!(
            "{key} is set for all brokers, but each needs a different value. Remove it, and use --port and --data"
        ));
    }
    let advertised = given.get("advertised.listeners")?;
    // With port 0, each broker advertises its own port.
    let is_shared = !advertised.split(',').all(|address| address.trim().ends_with(":0"));
    is_shared.then(|| {
        format!(
            "advertised.listeners gives all brokers the address {advertised}. With port 0, each advertises its own port"
        )
    })
}

/// Undoes the splitting of `log.dirs` at commas: the data directory is a single one, even if its name has a comma.
fn keep_whole(config: &mut NodeConfig, data: &str) {
    if config.properties.original("log.dirs") == Some(data) {
        config.log_dirs = vec![data.to_owned()];
        if config.properties.original("metadata.log.dir").is_none() {
            config.metadata_log_dir = data.to_owned();
        }
    }
}

/// Runs all nodes of a cluster, each in its own thread, until they are told to stop or one fails.
fn cluster(
    options: &DevOptions,
    place: &Place,
    mut first: Member,
    shared: &Shared,
) -> Result<(), StartError> {
    let brokers = first.brokers;
    if let Metadata::Raft { port, .. } = &mut first.metadata {
        *port = free_port().map_err(node::NodeError::from)?;
    }
    let (ready, addresses) = mpsc::channel();
    let mut siblings =
        Siblings { ended: CancellationToken::new(), ready, next_left: CancellationToken::new() };
    std::thread::scope(|scope| {
        let mut nodes = Vec::new();
        // Is cancelled when the node that starts next has left.
        let mut left = CancellationToken::new();
        for id in 1..=brokers {
            // These guards end the other nodes when this node ends, for whatever reason.
            let ends = (siblings.ended.clone().drop_guard(), left.drop_guard());
            left = CancellationToken::new();
            siblings.next_left = left.clone();
            let shared = Shared { siblings: Some(siblings.clone()), ..shared.clone() };
            let port = if options.port == 0 { 0 } else { options.port + (id - 1) as u16 };
            let member = Member { id, port, ..first.clone() };
            let options = of_member(id, options);
            let thread = std::thread::Builder::new().name(format!("minikafka-node-{id}"));
            let run = move || {
                let _ends = ends;
                node_of(&options, place, &member, shared)
            };
            nodes.push(thread.spawn_scoped(scope, run).map_err(node::NodeError::from)?);
        }
        // No node comes after the last one, so it need not wait.
        left.cancel();
        drop(siblings);
        announce(&addresses, brokers, shared);
        let ended =
            nodes.into_iter().map(|node| node.join().unwrap_or_else(|e| std::panic::resume_unwind(e)));
        ended.fold(Ok(()), Result::and)
    })
}

/// Logs the addresses of all brokers when all are ready.
fn announce(addresses: &mpsc::Receiver<(i32, String)>, brokers: u32, shared: &Shared) {
    let mut ready: Vec<(i32, String)> = addresses.iter().take(brokers as usize).collect();
    if ready.len() == brokers as usize {
        ready.sort();
        let addresses: Vec<String> = ready.into_iter().map(|(_, address)| address).collect();
        node::tell_addresses(&addresses.join(","), shared);
    }
}

/// Ports that Linux does not give to outgoing connections. So none of these takes the port before the controller listens.
const SERVER_PORTS: std::ops::Range<u16> = 20_000..32_768;

/// A free port. The search begins at another place in each process.
fn free_port() -> std::io::Result<u16> {
    let width = SERVER_PORTS.len();
    let first = std::process::id() as usize * 7;
    let mut ports = (first..first + width).map(|at| SERVER_PORTS.start + (at % width) as u16);
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    ports.find(is_free).ok_or_else(|| std::io::ErrorKind::AddrInUse.into())
}

/// The options for one of several nodes. Only the first node uses a fixed address for metrics.
fn of_member(id: u32, options: &DevOptions) -> DevOptions {
    let metrics = options.metrics.clone().filter(|metrics| id == 1 || metrics == "off");
    DevOptions { metrics, ..options.clone() }
}

/// The properties of a node: those that the user has given, and defaults for the others.
fn properties_of(member: &Member, data: &str, given: BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut properties = defaults(member, data, &given);
    properties.extend(given);
    if let (1, Metadata::Raft { port, .. }) = (member.id, &member.metadata) {
        let controllers = properties.get("controller.listener.names").cloned().unwrap_or_default();
        if let Some(listeners) = properties.get_mut("listeners") {
            add_controller(listeners, &controllers, *port);
        }
    }
    properties
}

/// Adds a listener for the controller, unless one of the listeners has a name of `controllers`.
fn add_controller(listeners: &mut String, controllers: &str, port: u16) {
    let names = |text: &str| -> Vec<String> {
        text.split(',').map(|item| item.split("://").next().unwrap_or(item).trim().to_uppercase()).collect()
    };
    let (controllers, known) = (names(controllers), names(listeners));
    if !controllers.iter().any(|name| known.contains(name)) {
        listeners.push_str(&format!(",{}://127.0.0.1:{port}", controllers[0]));
    }
}

/// Defaults for a node that starts and reacts fast. Some of them depend on what the user has given.
fn defaults(member: &Member, data: &str, given: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let own = str::to_owned;
    let Member { id, brokers, host, port, metadata } = member;
    let listeners = format!("PLAINTEXT://{host}:{port}");
    let replicas = (*brokers).min(REPLICAS).to_string();
    let mut properties = vec![
        ("advertised.listeners", host::advertised(given.get("listeners").unwrap_or(&listeners))),
        ("listeners", listeners),
        ("log.dirs", own(data)),
        ("default.replication.factor", replicas.clone()),
        ("offsets.topic.replication.factor", replicas.clone()),
        ("transaction.state.log.replication.factor", replicas.clone()),
        ("share.coordinator.state.topic.replication.factor", replicas),
        // All nodes die together, so a second replica protects nothing. The next start may have fewer brokers.
        ("transaction.state.log.min.isr", own("1")),
        ("share.coordinator.state.topic.min.isr", own("1")),
        ("group.initial.rebalance.delay.ms", own("0")),
        ("group.streams.initial.rebalance.delay.ms", own("0")),
        ("metrics.listener", own("http://127.0.0.1:0")),
    ];
    // Only a single node can have another id than its number.
    let node_id = given.get("node.id").or_else(|| given.get("broker.id"));
    let node_id = node_id.map_or(id.to_string(), |id| id.trim().to_owned());
    match metadata {
        Metadata::Raft { port, .. } => properties.extend([
            ("process.roles", own(if *id == 1 { "broker,controller" } else { "broker" })),
            ("controller.listener.names", own("CONTROLLER")),
            // The first node is the controller.
            (
                "controller.quorum.voters",
                format!("{}@127.0.0.1:{port}", if *id == 1 { node_id.as_str() } else { "1" }),
            ),
            ("listener.security.protocol.map", own("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT")),
            ("node.id", node_id),
        ]),
        Metadata::ZooKeeper { connect } => {
            properties.extend([("zookeeper.connect", connect.clone()), ("broker.id", node_id)])
        }
    }
    if *brokers > 1 {
        // If one broker hangs, the others notice it within about a second.
        properties.push(("replica.lag.time.max.ms", own("1000")));
        if let Metadata::Raft { .. } = metadata {
            properties.extend([
                ("broker.session.timeout.ms", own("1000")),
                ("broker.heartbeat.interval.ms", own("200")),
                ("controller.quorum.fetch.timeout.ms", own("700")),
            ]);
        }
    }
    properties.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raft() -> Metadata {
        Metadata::Raft { cluster_id: String::new(), port: 0 }
    }

    #[test]
    fn clients_are_told_where_the_node_listens() {
        let member = Member { id: 1, brokers: 1, host: String::new(), port: 9092, metadata: raft() };
        let told = |listeners: Option<&str>| {
            let given = listeners.map(|listeners| ("listeners".to_owned(), listeners.to_owned()));
            defaults(&member, "data", &given.into_iter().collect())["advertised.listeners"].clone()
        };
        assert_eq!(told(None), "PLAINTEXT://localhost:9092");
        assert_eq!(told(Some("A://127.0.0.1:1,B://0.0.0.0:2")), "A://127.0.0.1:1,B://localhost:2");
        assert_eq!(told(Some("A://:1,B://[::]:2")), "A://localhost:1,B://localhost:2");
    }

    #[test]
    fn a_node_with_its_own_id_or_listeners_keeps_its_controller() {
        let member = Member { id: 1, brokers: 1, host: String::new(), port: 9092, metadata: raft() };
        let listeners = |key: &str, value: &str| {
            let given = BTreeMap::from([(key.to_owned(), value.to_owned())]);
            let config = configure(properties_of(&member, "data", given)).unwrap();
            config.listeners.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
        };
        let both = "PLAINTEXT://:9092,CONTROLLER://127.0.0.1:0";
        assert_eq!(listeners("num.partitions", "3"), both);
        assert_eq!(listeners("node.id", "5"), both);
        assert_eq!(listeners("broker.id", "5"), both);
        let own = "PLAINTEXT://127.0.0.1:1";
        assert_eq!(listeners("listeners", own), format!("{own},CONTROLLER://127.0.0.1:0"));
        let own = "PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2";
        assert_eq!(listeners("listeners", own), own);
    }

    #[test]
    fn several_brokers_share_no_address_and_no_directory() {
        let with = |port, key: &str, value: &str| {
            conflict(3, port, &BTreeMap::from([(key.to_owned(), value.to_owned())])).unwrap_or_default()
        };
        assert_eq!(with(65533, "num.partitions", "3"), "");
        assert!(with(65534, "num.partitions", "3").contains("--port 65534"));
        for key in OWN {
            assert!(with(0, key, "x").starts_with(key));
        }
        assert!(with(0, "advertised.listeners", "A://h:0,B://h:1").starts_with("advertised.listeners"));
        assert_eq!(with(0, "advertised.listeners", "A://h:0, B://h:0"), "");
    }
}
