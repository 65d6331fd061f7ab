//! The measured servers: a single process or a cluster of three, with new directories, ready for the first request.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::time::{Duration, Instant};
use std::{fmt, io};

use minikafka_tests::certificates::{Authority, STORE_PASSWORD, shown};
use minikafka_tests::cluster::{Cluster, Layout, Quorum, Role};
use minikafka_tests::dev::Dev;
use minikafka_tests::faults::network::Network;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{NO_SYNCS, Node, Target};
use minikafka_tests::setup::NEW_KAFKA;
use minikafka_tests::wire::Wire;
use tempfile::TempDir;

/// The JVM options of Apache Kafka's own start script.
const KAFKA_JVM: &[&str] = &[
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
];
type Property = (&'static str, &'static str);

/// Both programs delete the files of deleted topics at once.
const PROPERTIES: &[Property] = &[("log.segment.delete.delay.ms", "0")];
/// The properties of the nodes in a cluster. All others have Kafka's defaults.
const CLUSTER_PROPERTIES: &[Property] = &[
    ("log.segment.delete.delay.ms", "0"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
];
/// Each node of a cluster is a broker and a controller.
const CLUSTER: [Role; 3] = [Role::Combined; 3];

const ONLY_RUNNING: &str = "dev is compared only in cells with one node that runs all the time";

/// The longest time until a server accepts connections.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// The kind of server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// minikafka without syncs: a build of this workspace, or the binary in `MINIKAFKA_BIN`.
    Ours,
    /// The same with its default, so it syncs.
    Synced,
    /// Another build of minikafka: the binary in `MINIKAFKA_BEFORE`.
    Before,
    /// The same binary as `minikafka dev`, with the control API and the request log. Only for cells with one running node.
    Dev,
    /// The floor, see [`crate::floor`].
    Floor,
    /// Apache Kafka, from its jars.
    Kafka,
    /// Apache Kafka with `log.flush.interval.messages=1`.
    KafkaSynced,
    /// No server, but the client library that [`crate::clients`] compares with.
    Rdkafka,
}

impl Side {
    /// The program of its nodes.
    pub(crate) fn target(self) -> Target {
        match self {
            Side::Kafka | Side::KafkaSynced => Target::Apache,
            Side::Before => Target::Before,
            Side::Ours | Side::Synced | Side::Dev | Side::Floor | Side::Rdkafka => Target::Ours,
        }
    }

    /// Whether it needs time to compile its code.
    pub(crate) fn is_jvm(self) -> bool {
        matches!(self, Side::Kafka | Side::KafkaSynced)
    }

    /// `common`, and the property that decides whether this side syncs.
    fn properties(self, common: &[Property]) -> Vec<Property> {
        let own = match self {
            Side::Ours | Side::Before | Side::Dev => Some(NO_SYNCS),
            Side::KafkaSynced => Some((NO_SYNCS.0, "1")),
            Side::Synced | Side::Kafka | Side::Floor | Side::Rdkafka => None,
        };
        common.iter().copied().chain(own).collect()
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Side::Ours => "ours",
            Side::Synced => "synced",
            Side::Before => "before",
            Side::Dev => "dev",
            Side::Floor => "floor",
            Side::Kafka => "kafka",
            Side::KafkaSynced => "kafka-synced",
            Side::Rdkafka => "rdkafka",
        })
    }
}

impl FromStr for Side {
    type Err = String;

    fn from_str(text: &str) -> Result<Side, String> {
        match text {
            "before" => Ok(Side::Before),
            "dev" => Ok(Side::Dev),
            "floor" => Ok(Side::Floor),
            "kafka" => Ok(Side::Kafka),
            "kafka-synced" => Ok(Side::KafkaSynced),
            "ours" => Ok(Side::Ours),
            _ => Err("minikafka is compared with floor, kafka, kafka-synced, ours, before or dev".to_owned()),
        }
    }
}

/// A server or a cluster in a temporary directory. Dropping it ends the processes and deletes the files.
pub struct Server {
    /// The kind of server.
    pub side: Side,
    /// Number of topics created so far. It makes the names of new topics unique.
    pub topics: Cell<u32>,
    process: Process,
}

enum Process {
    Node(Box<Node>),
    Cluster(Box<Cluster>),
    Floor(Floors),
    Dev(Dev, TempDir),
}

/// The processes of the floor: one, or several that replicate each other.
struct Floors {
    children: Vec<Child>,
    addresses: Vec<SocketAddr>,
    dir: TempDir,
}

impl Floors {
    fn prepare(nodes: usize) -> io::Result<Floors> {
        let dir = tempfile::Builder::new().prefix("minikafka-bench-").tempdir()?;
        let addresses = (0..nodes).map(|_| SocketAddr::from(([127, 0, 0, 1], free_port()))).collect();
        Ok(Floors { children: Vec::new(), addresses, dir })
    }

    fn data(&self) -> Vec<PathBuf> {
        (0..self.addresses.len()).map(|node| self.dir.path().join(node.to_string())).collect()
    }

    /// The floor is this same program with the command `floor`.
    fn spawn(&mut self) -> io::Result<()> {
        for (node, data) in self.data().into_iter().enumerate() {
            let mut command = Command::new("setpriv");
            command.args(["--pdeathsig", "KILL", "--"]).arg(std::env::current_exe()?);
            command.args(["floor", "--node", &node.to_string(), "--data"]).arg(data);
            command.args(self.addresses.iter().map(|address| address.port().to_string()));
            self.children.push(command.stdin(Stdio::null()).spawn()?);
        }
        Ok(())
    }

    fn kill(&mut self) {
        for mut child in self.children.drain(..) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Server {
    /// Prepares a new directory, and formats it if necessary. Does not start the process.
    pub fn prepare(side: Side) -> io::Result<Server> {
        let process = if side == Side::Dev {
            return Err(io::Error::other(ONLY_RUNNING));
        } else if side == Side::Floor {
            Process::Floor(Floors::prepare(1)?)
        } else {
            let mut node = Node::prepared(side.target(), &side.properties(PROPERTIES));
            node.set_apache_version(NEW_KAFKA);
            node.set_jvm_options(KAFKA_JVM);
            node.format();
            Process::Node(Box::new(node))
        };
        Ok(Server { side, topics: Cell::new(0), process })
    }

    /// Starts a cluster of three nodes.
    pub fn cluster(side: Side) -> io::Result<Server> {
        Server::cluster_with(side, |_| Vec::new())
    }

    /// Like [`Server::cluster`], with more properties for each node. The nodes are counted from 0.
    pub fn cluster_with(
        side: Side,
        own: impl Fn(usize) -> Vec<(&'static str, String)>,
    ) -> io::Result<Server> {
        if side == Side::Dev {
            return Err(io::Error::other(ONLY_RUNNING));
        }
        if side == Side::Floor {
            let process = Process::Floor(Floors::prepare(CLUSTER.len())?);
            let mut server = Server { side, topics: Cell::new(0), process };
            server.spawn()?;
            for address in server.addresses() {
                Wire::connect_soon(&address.to_string(), START_TIMEOUT)?;
            }
            return Ok(server);
        }
        let targets = [side.target(); CLUSTER.len()];
        let quorum = Quorum::Dynamic(CLUSTER.len());
        Ok(Server::started(
            side,
            Cluster::prepared(&targets, &CLUSTER, quorum, &side.properties(CLUSTER_PROPERTIES)),
            own,
        ))
    }

    /// Like [`Server::cluster_with`], on the nodes of a network. Only threads that have entered it can connect.
    pub fn cluster_in(
        network: &Network,
        side: Side,
        own: impl Fn(usize) -> Vec<(&'static str, String)>,
    ) -> Server {
        let mode = Quorum::Dynamic(CLUSTER.len()).into();
        let layout = Layout { targets: &[side.target(); CLUSTER.len()], roles: &CLUSTER, mode };
        Server::started(side, Cluster::in_network(network, layout, &side.properties(CLUSTER_PROPERTIES)), own)
    }

    fn started(
        side: Side,
        mut cluster: Cluster,
        own: impl Fn(usize) -> Vec<(&'static str, String)>,
    ) -> Server {
        for (at, node) in cluster.nodes.iter_mut().enumerate() {
            node.set_apache_version(NEW_KAFKA);
            node.set_jvm_options(KAFKA_JVM);
            own(at).iter().for_each(|(key, value)| node.set(key, Some(value)));
        }
        cluster.format();
        cluster.start_all();
        Server { side, topics: Cell::new(0), process: Process::Cluster(Box::new(cluster)) }
    }

    /// Prepares a server, starts it, and waits until it serves requests.
    pub fn start(side: Side) -> io::Result<Server> {
        if side == Side::Dev {
            let dir = tempfile::Builder::new().prefix("minikafka-bench-").tempdir()?;
            // The other side has no metrics either. They cost more than the request log.
            let mut words = vec![format!("--data={}", dir.path().display()), "--metrics=off".to_owned()];
            words.extend(
                side.properties(PROPERTIES).iter().map(|(key, value)| format!("--override={key}={value}")),
            );
            let kafka = Dev::start(&words.iter().map(String::as_str).collect::<Vec<_>>());
            return Ok(Server { side, topics: Cell::new(0), process: Process::Dev(kafka, dir) });
        }
        let mut server = Server::prepare(side)?;
        match &mut server.process {
            Process::Dev(..) => {}
            Process::Node(node) => node.start(),
            Process::Cluster(cluster) => cluster.start_all(),
            Process::Floor(_) => {
                server.spawn()?;
                server.accepting()?;
            }
        }
        Ok(server)
    }

    /// Starts minikafka under another program, such as valgrind.
    pub fn under(launcher: &'static [&'static str]) -> io::Result<Server> {
        let mut server = Server::prepare(Side::Ours)?;
        if let Process::Node(node) = &mut server.process {
            node.set_launcher(launcher);
            node.start();
        }
        Ok(server)
    }

    /// Starts a server that has a second listener, with TLS. Returns it with the address of this listener.
    pub fn with_tls(side: Side, authority: &Authority) -> io::Result<(Server, SocketAddr)> {
        let mut server = Server::prepare(side)?;
        let Process::Node(node) = &mut server.process else {
            return Err(io::Error::other("the floor has no TLS"));
        };
        let protected = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let clients = format!("PLAINTEXT://{},TLS://{protected}", node.bootstrap());
        let identity = authority.issue("broker");
        for (key, value) in [
            ("listeners", format!("{clients},CONTROLLER://127.0.0.1:{}", node.controller_port())),
            ("advertised.listeners", clients),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL".to_owned()),
            ("inter.broker.listener.name", "PLAINTEXT".to_owned()),
            ("ssl.keystore.location", shown(&identity.store)),
            ("ssl.keystore.password", STORE_PASSWORD.to_owned()),
        ] {
            node.set(key, Some(&value));
        }
        node.start();
        Ok((server, protected))
    }

    /// Starts the process and returns at once.
    pub fn spawn(&mut self) -> io::Result<()> {
        match &mut self.process {
            Process::Node(node) => {
                node.spawn();
            }
            Process::Cluster(cluster) => cluster.nodes.iter_mut().for_each(|node| {
                node.spawn();
            }),
            Process::Floor(floors) => floors.spawn()?,
            Process::Dev(..) => return Err(io::Error::other(ONLY_RUNNING)),
        }
        Ok(())
    }

    /// Connects as soon as the server accepts. Returns the connection and the time.
    pub fn accepting(&self) -> io::Result<(Wire, Instant)> {
        Wire::connect_soon(&self.address().to_string(), START_TIMEOUT)
    }

    /// Stops the server in order.
    pub fn stop(&mut self) {
        match &mut self.process {
            Process::Node(node) => node.stop(),
            Process::Cluster(cluster) => cluster.nodes.iter_mut().for_each(Node::stop),
            Process::Floor(_) | Process::Dev(..) => self.kill(),
        }
    }

    /// Kills the server.
    pub fn kill(&mut self) {
        match &mut self.process {
            Process::Node(node) => node.kill(),
            Process::Cluster(cluster) => cluster.nodes.iter_mut().for_each(Node::kill),
            Process::Floor(floors) => floors.kill(),
            Process::Dev(kafka, _) => drop(kafka.child.kill()),
        }
    }

    /// Kills one node of a cluster. They are counted from 0.
    pub fn kill_node(&mut self, node: usize) {
        if let Process::Cluster(cluster) = &mut self.process {
            cluster.nodes[node].kill();
        }
    }

    /// Stops one node of a cluster in order, and starts it again. They are counted from 0.
    pub fn restart_node(&mut self, node: usize) {
        if let Process::Cluster(cluster) = &mut self.process {
            cluster.nodes[node].restart();
        }
    }

    /// The nodes of the server; none for the floor and for `dev`.
    fn nodes(&self) -> &[Node] {
        match &self.process {
            Process::Node(node) => std::slice::from_ref(node),
            Process::Cluster(cluster) => &cluster.nodes,
            Process::Floor(_) | Process::Dev(..) => &[],
        }
    }

    /// The addresses of the nodes, in the order in which they lead the partitions of [`crate::topic`].
    pub fn addresses(&self) -> Vec<SocketAddr> {
        let address = |text: &str| text.parse().expect("a bootstrap address is one of a socket");
        match &self.process {
            Process::Floor(floors) => floors.addresses.clone(),
            Process::Dev(kafka, _) => vec![address(kafka.bootstrap())],
            _ => self.nodes().iter().map(|node| address(&node.bootstrap())).collect(),
        }
    }

    /// The address of the first node, which leads partition 0 of every topic.
    pub fn address(&self) -> SocketAddr {
        self.addresses()[0]
    }

    /// The ids of the running processes.
    pub fn pids(&self) -> Vec<u32> {
        match &self.process {
            Process::Floor(floors) => floors.children.iter().map(Child::id).collect(),
            Process::Dev(kafka, _) => vec![kafka.child.id()],
            _ => self.nodes().iter().map(Node::pid).collect(),
        }
    }

    /// The id of the first running process.
    pub fn pid(&self) -> u32 {
        self.pids()[0]
    }

    /// The log directories.
    pub fn data(&self) -> Vec<PathBuf> {
        match &self.process {
            Process::Floor(floors) => floors.data(),
            Process::Dev(_, dir) => vec![dir.path().to_owned()],
            _ => self.nodes().iter().map(Node::data).collect(),
        }
    }

    /// A connection for requests before and after the rounds.
    pub fn wire(&self) -> io::Result<Wire> {
        Wire::connect(&self.address().to_string())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
