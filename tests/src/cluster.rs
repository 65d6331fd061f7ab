//! Several nodes that form one cluster: any roles, a static or dynamic quorum or ZooKeeper, with minikafka and Apache
//! Kafka.
//!
//! A test for both modes is a function of the [`Mode`]. [`in_both_modes!`](crate::in_both_modes) makes two tests of it.

use protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::metadata_response::MetadataResponsePartition;
use protocol::messages::{
    BrokerId, CreateTopicsRequest, DescribeQuorumRequest, MetadataRequest, MetadataResponse,
};
use protocol::{ErrorCode, StrBytes};
use tempfile::TempDir;
use uuid::Uuid;

use crate::faults::network::{CLIENTS, Network};
use crate::node::ports::free_port;
use crate::node::{LOOPBACK, Node, Target};
use crate::wait::{until, until_ok, until_value};
use crate::wire::{Wire, batch, name};
use crate::znodes::Znodes;
use crate::zookeeper::{Ensemble, ZooKeeper};

/// The znode under which all clusters keep theirs.
pub const CHROOT: &str = "/kafka";

/// The role of a node. In ZooKeeper mode, every broker can be the controller, and nodes that are only controllers do
/// not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// `process.roles=broker,controller`.
    Combined,
    /// `process.roles=broker`.
    Broker,
    /// `process.roles=controller`.
    Controller,
}

impl Role {
    fn is_broker(self) -> bool {
        self != Role::Controller
    }

    fn is_controller(self) -> bool {
        self != Role::Broker
    }
}

/// How the nodes learn who the voters are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    /// `controller.quorum.voters` on every node.
    Static,
    /// `controller.quorum.bootstrap.servers`. This many of the first controllers are the first voters.
    Dynamic(usize),
}

/// Who keeps the metadata of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A quorum of controllers.
    KRaft(Quorum),
    /// ZooKeeper. Apache Kafka is the last version that can use it.
    ZooKeeper(Ensemble),
}

impl Mode {
    /// KRaft mode, as most tests use it.
    pub const KRAFT: Mode = Mode::KRaft(Quorum::Static);
    /// ZooKeeper mode, as most tests use it.
    pub const ZOOKEEPER: Mode = Mode::ZooKeeper(Ensemble::BuiltIn);

    /// The value of `MINIKAFKA_TEST_MODE`: `kraft` (the default), `zookeeper` for the built-in server, or
    /// `apache-zookeeper` and `apache-zookeeper-3` for servers of Apache ZooKeeper.
    pub fn from_env() -> Mode {
        match std::env::var("MINIKAFKA_TEST_MODE").as_deref() {
            Err(_) | Ok("" | "kraft") => Mode::KRAFT,
            Ok("zookeeper") => Mode::ZOOKEEPER,
            Ok("apache-zookeeper") => Mode::ZooKeeper(Ensemble::Apache(1)),
            Ok("apache-zookeeper-3") => Mode::ZooKeeper(Ensemble::Apache(3)),
            Ok(other) => panic!("MINIKAFKA_TEST_MODE is {other:?}; it can be kraft or zookeeper"),
        }
    }
}

impl From<Quorum> for Mode {
    fn from(quorum: Quorum) -> Mode {
        Mode::KRaft(quorum)
    }
}

/// Makes tests in the modules `kraft` and `zookeeper` of these functions, which take the `Mode`.
#[macro_export]
macro_rules! in_both_modes {
    ($($(#[$attribute:meta])* $test:ident),+ $(,)?) => {
        mod kraft {
            $(#[test] $(#[$attribute])* fn $test() { super::$test($crate::cluster::Mode::KRAFT); })+
        }
        mod zookeeper {
            $(#[test] $(#[$attribute])* fn $test() { super::$test($crate::cluster::Mode::ZOOKEEPER); })+
        }
    };
}

/// What a cluster consists of.
#[derive(Clone, Copy, Debug)]
pub struct Layout<'a> {
    /// The program of each node.
    pub targets: &'a [Target],
    /// The role of each node.
    pub roles: &'a [Role],
    /// Who keeps the metadata.
    pub mode: Mode,
}

/// A cluster in one temporary directory. The node ids are 1, 2, ... in the order of the roles.
pub struct Cluster {
    /// The nodes, in the order of their ids.
    pub nodes: Vec<Node>,
    /// The servers of a cluster in ZooKeeper mode. They end after the nodes.
    zookeeper: Option<ZooKeeper>,
    roles: Vec<Role>,
    /// The value of `--initial-controllers` for a dynamic quorum.
    initial: Option<String>,
    _dir: TempDir,
}

impl Cluster {
    /// Formats and starts nodes with these roles. Returns when all are ready.
    pub fn start(target: Target, roles: &[Role], mode: impl Into<Mode>, extra: &[(&str, &str)]) -> Cluster {
        let mut cluster = Cluster::prepared(&vec![target; roles.len()], roles, mode, extra);
        cluster.format();
        cluster.start_all();
        cluster
    }

    /// Nodes that are neither formatted nor started. Each has its own target.
    pub fn prepared(
        targets: &[Target],
        roles: &[Role],
        mode: impl Into<Mode>,
        extra: &[(&str, &str)],
    ) -> Cluster {
        let ports: Vec<u16> = (0..roles.len() * 2).map(|_| free_port()).collect();
        let port = |at: usize| (ports[2 * at], ports[2 * at + 1]);
        let members: Vec<_> =
            (0..roles.len()).map(|at| (LOOPBACK.to_string(), port(at).0, port(at).1)).collect();
        Cluster::at(&members, Layout { targets, roles, mode: mode.into() }, extra, |kind| {
            ZooKeeper::start_at(&LOOPBACK.to_string(), kind)
        })
    }

    /// Three nodes for tests that move replicas. They are neither formatted nor started. Leaders are not moved
    /// automatically, a dead node is noticed within seconds, and unused replicas are deleted at once.
    pub fn of_three_to_move_in(mode: Mode) -> Cluster {
        let extra = [
            ("broker.session.timeout.ms", "6000"),
            ("broker.heartbeat.interval.ms", "500"),
            ("auto.leader.rebalance.enable", "false"),
            ("log.segment.delete.delay.ms", "0"),
        ];
        Cluster::prepared(&[Target::from_env(); 3], &[Role::Combined; 3], mode, &extra)
    }

    /// Nodes that are neither formatted nor started. Each has its own address in the network. If the network has more
    /// nodes, ZooKeeper runs on those. Otherwise it is where the clients are. Either way, this thread must be there.
    pub fn in_network(network: &Network, layout: Layout<'_>, extra: &[(&str, &str)]) -> Cluster {
        let members: Vec<_> = (1..=layout.roles.len()).map(|id| (Network::address(id), 9092, 9093)).collect();
        let first_spare = members.len() + 1;
        let mut cluster =
            Cluster::at(&members, layout, extra, |kind| match network.ids().contains(&first_spare) {
                true => ZooKeeper::start_in(network, first_spare, kind),
                false => ZooKeeper::start_at(&Network::address(CLIENTS), kind),
            });
        for (id, node) in (1..).zip(&mut cluster.nodes) {
            node.set_place(Network::address(id), network.namespace(id));
        }
        cluster
    }

    /// Nodes with these hosts, client ports and controller ports.
    fn at(
        members: &[(String, u16, u16)],
        layout: Layout<'_>,
        extra: &[(&str, &str)],
        start_zookeeper: impl FnOnce(Ensemble) -> ZooKeeper,
    ) -> Cluster {
        let Layout { targets, roles, mode } = layout;
        let dir = tempfile::Builder::new().prefix("minikafka-cluster-").tempdir();
        let dir = dir.expect("a temporary directory");
        let mut cluster =
            Cluster { nodes: Vec::new(), zookeeper: None, roles: roles.to_vec(), initial: None, _dir: dir };
        let common = match mode {
            Mode::KRaft(quorum) => cluster.quorum_lines(members, quorum),
            Mode::ZooKeeper(ensemble) => {
                let servers = cluster.zookeeper.insert(start_zookeeper(ensemble));
                format!("zookeeper.connect={}{CHROOT}\n", servers.address())
            }
        };
        for (id, ((role, target), (host, port, controller_port))) in
            (1..).zip(roles.iter().zip(targets).zip(members))
        {
            let dir = cluster._dir.path().join(id.to_string());
            let own = match mode {
                Mode::KRaft(_) => kraft_lines(id, *role, host, *port, *controller_port),
                Mode::ZooKeeper(_) => zookeeper_lines(id, host, *port, extra),
            };
            let mut text = format!("{own}{common}{COMMON}log.dirs={}\n", dir.join("data").display());
            for (key, value) in extra {
                text.push_str(&format!("{key}={value}\n"));
            }
            let mut node = Node::member(*target, &dir, &text, *port, *controller_port);
            if cluster.zookeeper.is_some() {
                node.use_zookeeper(cluster.znodes(), id);
            }
            cluster.nodes.push(node);
        }
        cluster
    }

    /// The properties that tell all nodes who the voters are.
    fn quorum_lines(&mut self, members: &[(String, u16, u16)], quorum: Quorum) -> String {
        let controller = |at: usize| format!("{}:{}", members[at].0, members[at].2);
        let controllers = || (0..members.len()).filter(|at| self.roles[*at].is_controller());
        let list = |entry: &dyn Fn(usize) -> String| controllers().map(entry).collect::<Vec<_>>().join(",");
        match quorum {
            Quorum::Static => {
                let voters = list(&|at| format!("{}@{}", at + 1, controller(at)));
                format!("controller.quorum.voters={voters}\n")
            }
            Quorum::Dynamic(voters) => {
                let initial = controllers().take(voters).map(|at| {
                    let directory = protocol::base64_id(Uuid::from_u128(
                        0x4d4b_5445_5354_4000_8000_0000_0000_0000 + at as u128,
                    ));
                    format!("{}@{}:{directory}", at + 1, controller(at))
                });
                let (initial, servers) = (initial.collect::<Vec<_>>().join(","), list(&controller));
                self.initial = Some(initial);
                format!("controller.quorum.bootstrap.servers={servers}\n")
            }
        }
    }

    /// Formats every node. In ZooKeeper mode, the nodes do that themselves.
    pub fn format(&self) {
        (1..=self.nodes.len()).for_each(|id| self.format_node(id));
    }

    /// Formats those directories of a node that are not formatted. If the node is one of the first voters,
    /// it is formatted as a voter.
    pub fn format_node(&self, id: usize) {
        if self.zookeeper.is_some() {
            return;
        }
        let is_first =
            |initial: &&String| initial.split(',').any(|voter| voter.starts_with(&format!("{id}@")));
        match &self.initial {
            Some(initial) if is_first(&initial) => {
                self.node(id).format_as(&["--ignore-formatted", "--initial-controllers", initial]);
            }
            Some(_) if self.roles[id - 1].is_controller() => {
                self.node(id).format_as(&["--ignore-formatted", "--no-initial-controllers"]);
            }
            _ => self.node(id).format_as(&["--ignore-formatted"]),
        }
    }

    /// Starts all nodes that are not running. Returns when they are ready.
    pub fn start_all(&mut self) {
        let has_controllers = self.zookeeper.is_none();
        let exists = |role: &Role| has_controllers || role.is_broker();
        let idle = self.nodes.iter_mut().zip(&self.roles);
        let idle = idle.filter(|(node, role)| !node.is_running() && exists(role));
        let started: Vec<_> = idle.map(|(node, _)| (node.spawn(), &*node)).collect();
        started.into_iter().for_each(|(from, node)| node.wait_ready(from));
    }

    /// The node with this id.
    pub fn node(&self, id: usize) -> &Node {
        &self.nodes[id - 1]
    }

    /// The node with this id, to start or stop it.
    pub fn node_mut(&mut self, id: usize) -> &mut Node {
        &mut self.nodes[id - 1]
    }

    /// Ids of the running brokers.
    pub fn brokers(&self) -> Vec<usize> {
        let runs = |id: &usize| self.roles[*id - 1].is_broker() && self.node(*id).is_running();
        (1..=self.nodes.len()).filter(runs).collect()
    }

    /// Opens a connection to a broker.
    pub fn wire(&self, id: usize) -> Wire {
        Wire::connect(&self.node(id).bootstrap()).expect("the broker listens")
    }

    /// Opens a connection to a broker that takes the requests of an administrator: to `asked`, or in ZooKeeper mode to
    /// the active controller.
    pub fn admin(&self, asked: usize) -> Wire {
        self.wire(if self.zookeeper.is_some() { self.controller() } else { asked })
    }

    /// How many of `brokers` must be asked until one does what an administrator wants. In ZooKeeper mode, only the
    /// controller does.
    pub fn administrators(&self, brokers: usize) -> usize {
        if self.has_zookeeper() { brokers } else { 1 }
    }

    /// Whether the cluster is in ZooKeeper mode.
    pub fn has_zookeeper(&self) -> bool {
        self.zookeeper.is_some()
    }

    /// The ZooKeeper servers of the cluster.
    pub fn zookeeper(&mut self) -> &mut ZooKeeper {
        self.zookeeper.as_mut().expect("the cluster is in ZooKeeper mode")
    }

    /// A client for the cluster's znodes.
    pub fn znodes(&self) -> Znodes {
        self.zookeeper.as_ref().expect("the cluster is in ZooKeeper mode").znodes(CHROOT)
    }

    /// The active controller.
    pub fn controller(&self) -> usize {
        if self.zookeeper.is_none() {
            return self.quorum(self.brokers()[0]).leader;
        }
        self.znodes().wait("/controller", |znode| {
            let data: serde_json::Value = serde_json::from_str(znode?.data.as_ref()?).ok()?;
            Some(data["brokerid"].as_u64()? as usize)
        })
    }

    /// Creates a topic with a request to the broker `asked`. `replicas` has the replicas of each partition,
    /// the preferred leader first.
    pub fn create_assigned(&self, asked: usize, topic: &str, replicas: &[&[usize]]) {
        let error = create_assigned(&mut self.admin(asked), topic, replicas);
        assert_eq!(error.expect("an answer to CreateTopics"), ErrorCode::NONE, "{topic} by {asked}");
    }

    /// Produces a batch of one record with acks=all to the leader, which may change meanwhile. Returns the offset.
    pub fn produce(&self, topic: &str, partition: i32, value: &str) -> i64 {
        until_ok(&format!("{topic}-{partition} is writable"), || {
            let asked = self.brokers()[0];
            let view = self.wait_partition(asked, topic, partition, |view| view.leader.is_some());
            let leader = view.leader.expect("waited for");
            // After a leader was killed, the metadata names it for a while.
            if self.brokers().contains(&leader)
                && let Ok((error, offset)) = self.wire(leader).produce(topic, partition, batch(&[value]))
            {
                if error == ErrorCode::NONE {
                    return Ok(offset);
                }
                assert!(error.is_retriable(), "{topic}-{partition}: {error:?}");
            }
            Err(format!("{view:?}"))
        })
    }

    /// The state of the quorum. The broker forwards the request.
    pub fn quorum(&self, broker: usize) -> QuorumState {
        until("the quorum has a leader", || describe_quorum(&mut self.wire(broker)))
    }

    /// Waits until the quorum has the wanted state. Returns the state.
    pub fn wait_quorum(&self, broker: usize, is_so: impl Fn(&QuorumState) -> bool) -> QuorumState {
        until_value("the quorum has the expected state", || self.quorum(broker), is_so)
    }
}

/// The state of a partition in the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionView {
    /// Id of the leader; `None` if there is none.
    pub leader: Option<usize>,
    /// The leader epoch.
    pub epoch: i32,
    /// Ids of the in-sync replicas, sorted.
    pub isr: Vec<usize>,
}

impl Cluster {
    /// The partition in the metadata of `broker`; `None` if the broker does not know it.
    pub fn partition(&self, broker: usize, topic: &str, index: i32) -> Option<PartitionView> {
        partition_view(&mut self.wire(broker), topic, index)
    }

    /// Waits until the partition has the wanted state in the metadata of `broker`. Returns that state.
    pub fn wait_partition(
        &self,
        broker: usize,
        topic: &str,
        index: i32,
        is_so: impl Fn(&PartitionView) -> bool,
    ) -> PartitionView {
        until_ok(&format!("{topic}-{index} has the expected state"), || {
            match self.partition(broker, topic, index) {
                Some(view) if is_so(&view) => Ok(view),
                view => Err(format!("{view:?}")),
            }
        })
    }

    /// Waits until the partition's log has the same bytes on these brokers. Returns the bytes.
    pub fn wait_identical(&self, brokers: &[usize], topic: &str, index: i32) -> Vec<u8> {
        until_ok(&format!("{topic}-{index} is identical on {brokers:?}"), || {
            let logs: Vec<_> = brokers.iter().map(|id| self.log_bytes(*id, topic, index)).collect();
            if logs.iter().all(|log| *log == logs[0]) {
                return Ok(logs.into_iter().next().unwrap_or_default());
            }
            let sizes: Vec<_> = logs.iter().map(Vec::len).collect();
            Err(format!("sizes {sizes:?}"))
        })
    }

    /// All segments of the partition's log on one node, joined together.
    pub fn log_bytes(&self, id: usize, topic: &str, index: i32) -> Vec<u8> {
        log_bytes(&self.node(id).data(), topic, index)
    }
}

/// The bytes of all segments of a partition in this log directory.
pub fn log_bytes(data: &std::path::Path, topic: &str, index: i32) -> Vec<u8> {
    let dir = data.join(format!("{topic}-{index}"));
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut segments: Vec<_> = entries.filter(|path| path.extension().is_some_and(|e| e == "log")).collect();
    segments.sort();
    segments.iter().flat_map(|path| std::fs::read(path).unwrap_or_default()).collect()
}

/// The partition in the metadata of the connected broker; `None` if the broker does not know it or does not answer.
pub fn partition_view(wire: &mut Wire, topic: &str, index: i32) -> Option<PartitionView> {
    let answer = metadata(wire, topic).ok()?;
    let found = answer.topics.first()?.partitions.iter().find(|p| p.partition_index == index)?;
    Some(view(found))
}

/// The state of the quorum, from its leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumState {
    /// The active controller.
    pub leader: usize,
    /// The epoch of the leader.
    pub epoch: i32,
    /// Offset below which records are committed.
    pub high_watermark: i64,
    /// Id and log end offset of each voter.
    pub voters: Vec<(usize, i64)>,
    /// Id and log end offset of each observer.
    pub observers: Vec<(usize, i64)>,
}

impl QuorumState {
    /// Whether every voter has all committed records.
    pub fn is_caught_up(&self) -> bool {
        self.voters.iter().all(|(_, end)| *end >= self.high_watermark)
    }

    /// Ids of the voters.
    pub fn voter_ids(&self) -> Vec<usize> {
        self.voters.iter().map(|(id, _)| *id).collect()
    }
}

/// Sends DescribeQuorum to any node. `None` if there is no leader.
pub fn describe_quorum(wire: &mut Wire) -> Option<QuorumState> {
    let partition = PartitionData::default().with_partition_index(0);
    let topic =
        TopicData::default().with_topic_name(name("__cluster_metadata")).with_partitions(vec![partition]);
    let answer = wire.call(2, &DescribeQuorumRequest::default().with_topics(vec![topic])).ok()?;
    let partition = answer.topics.first()?.partitions.first()?;
    if partition.error_code != 0 || partition.leader_id.0 < 0 || partition.high_watermark < 0 {
        return None;
    }
    let states = |states: &[protocol::messages::describe_quorum_response::ReplicaState]| {
        states.iter().map(|state| (state.replica_id.0 as usize, state.log_end_offset)).collect()
    };
    Some(QuorumState {
        leader: partition.leader_id.0 as usize,
        epoch: partition.leader_epoch,
        high_watermark: partition.high_watermark,
        voters: states(&partition.current_voters),
        observers: states(&partition.observers),
    })
}

/// Creates a topic. Returns the topic's error.
pub fn create_topic(
    wire: &mut Wire,
    topic: &str,
    partitions: i32,
    replication: i16,
) -> std::io::Result<ErrorCode> {
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(replication);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    Ok(ErrorCode(wire.call(7, &request)?.topics[0].error_code))
}

/// Creates a topic with these replicas for each partition, the preferred leader first. Returns the topic's error.
pub fn create_assigned(wire: &mut Wire, topic: &str, replicas: &[&[usize]]) -> std::io::Result<ErrorCode> {
    let assigned = (0..).zip(replicas).map(|(index, replicas)| {
        CreatableReplicaAssignment::default()
            .with_partition_index(index)
            .with_broker_ids(replicas.iter().map(|id| BrokerId(*id as i32)).collect())
    });
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assigned.collect());
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    Ok(ErrorCode(wire.call(7, &request)?.topics[0].error_code))
}

/// Asks for the metadata of one topic, without creating it.
pub fn metadata(wire: &mut Wire, topic: &str) -> std::io::Result<MetadataResponse> {
    let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
    let request =
        MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
    wire.call(12, &request)
}

/// The partitions of the only topic in an answer, sorted by index.
pub fn views(answer: &MetadataResponse) -> Vec<PartitionView> {
    let mut partitions: Vec<_> = answer.topics.iter().flat_map(|topic| &topic.partitions).collect();
    partitions.sort_unstable_by_key(|partition| partition.partition_index);
    partitions.into_iter().map(view).collect()
}

fn view(partition: &MetadataResponsePartition) -> PartitionView {
    let mut isr: Vec<usize> = partition.isr_nodes.iter().map(|id| id.0 as usize).collect();
    isr.sort_unstable();
    PartitionView { leader: usize::try_from(partition.leader_id.0).ok(), epoch: partition.leader_epoch, isr }
}

/// Converts a string for a request.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Properties of every node: small internal topics, and no records that go because of their old timestamps.
const COMMON: &str = "num.partitions=3
log.retention.ms=-1
offsets.topic.num.partitions=4
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=2
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.num.partitions=2
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
";

/// The own properties of a node in KRaft mode.
fn kraft_lines(id: usize, role: Role, host: &str, port: u16, controller_port: u16) -> String {
    let (roles, listeners) = match role {
        Role::Combined => {
            ("broker,controller", format!("PLAINTEXT://{host}:{port},CONTROLLER://{host}:{controller_port}"))
        }
        Role::Broker => ("broker", format!("PLAINTEXT://{host}:{port}")),
        Role::Controller => ("controller", format!("CONTROLLER://{host}:{controller_port}")),
    };
    format!(
        "process.roles={roles}\n\
         node.id={id}\n\
         controller.listener.names=CONTROLLER\n\
         listeners={listeners}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n"
    )
}

/// The own properties of a node in ZooKeeper mode. Its session is as long as that of a broker in KRaft mode.
fn zookeeper_lines(id: usize, host: &str, port: u16, extra: &[(&str, &str)]) -> String {
    let session = extra.iter().rfind(|(key, _)| *key == "broker.session.timeout.ms");
    let session = session.map_or("9000", |(_, value)| value);
    format!(
        "broker.id={id}\nlisteners=PLAINTEXT://{host}:{port}\nzookeeper.session.timeout.ms={session}\n\
         zookeeper.connection.timeout.ms=60000\n"
    )
}
