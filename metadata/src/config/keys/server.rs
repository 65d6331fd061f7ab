//! Keys of the process itself: roles, quorum, metadata log, listeners, and limits for the network and for requests.
//!
//! Names, types and defaults are those of Apache Kafka 4.4. Keys are sorted by name.

use super::super::def::{Check, ConfigDef, boolean, int, list, long, string};
use super::THREADS;

pub(super) const KEYS: &[ConfigDef] = &[
    string("advertised.listeners").shown_as_list().does(
        "The addresses that clients and other nodes connect to, one for each listener. If not set: those of \
         listeners.",
    ),
    int("background.threads").or("10").at_least(1).cluster_wide().idle(THREADS),
    int("broker.heartbeat.interval.ms")
        .or("2000")
        .does("How often the broker sends a heartbeat to the controller."),
    int("broker.id").or("-1").does("The older name of node.id."),
    string("broker.rack").does(
        "The rack of the broker. Replicas are spread over racks, and consumers can read from their own rack.",
    ),
    int("broker.session.timeout.ms")
        .or("9000")
        .does("A broker that sends no heartbeat for this time is fenced and loses its leaderships."),
    list("config.providers").newer().or("").cluster_wide().does_at_start("The providers of values for placeholders, such as ${env:NAME}."),
    long("connections.max.idle.ms")
        .or("600000")
        .does("A connection without a request for this time is closed. A negative value means never."),
    boolean("controlled.shutdown.enable").or("true").does(
        "Whether a broker moves its leaderships before it closes its connections. If not, a broker in KRaft mode does so right after.",
    ),
    string("controller.listener.names").shown_as_list()
        .does("The names of the controller's listeners. Brokers connect to the first one."),
    int("controller.quorum.append.linger.ms").or("25").at_least(0),
    boolean("controller.quorum.auto.join.enable").newer().or("false").does("Whether a controller adds itself to the voters of a dynamic quorum."),
    list("controller.quorum.bootstrap.servers")
        .or("")
        .check(Check::BootstrapServers)
        .does("Controllers, as host:port, that a node asks for the members of the quorum."),
    int("controller.quorum.election.backoff.max.ms")
        .or("1000")
        .at_least(0)
        .does("The longest pause before a new election of the active controller."),
    int("controller.quorum.election.timeout.ms")
        .or("1000")
        .at_least(0)
        .does("How long a controller waits for votes before it begins a new election."),
    int("controller.quorum.fetch.max.bytes").newer().or("1048576").at_least(1),
    int("controller.quorum.fetch.snapshot.max.bytes").newer().or("1048576").at_least(1),
    int("controller.quorum.fetch.timeout.ms")
        .or("2000")
        .at_least(0)
        .does("A node that gets no answer from the active controller for this time looks for a new one."),
    int("controller.quorum.request.timeout.ms")
        .or("2000")
        .at_least(0)
        .does("Time limit for a request between controllers."),
    int("controller.quorum.retry.backoff.ms")
        .or("20")
        .at_least(0)
        .does("Pause before a failed request between controllers is repeated."),
    list("controller.quorum.voters")
        .or("")
        .check(Check::Voters)
        .does("The controllers of a static quorum, as id@host:port."),
    int("controller.socket.timeout.ms")
        .or("30000")
        .does("Time limit for a request between the controller and a broker in ZooKeeper mode."),
    string("early.start.listeners").shown_as_list(),
    int("initial.broker.registration.timeout.ms")
        .or("60000")
        .does("A starting broker stops if no controller accepts its registration within this time."),
    string("inter.broker.listener.name").does("The listener for connections between brokers."),
    string("listener.security.protocol.map")
        .or("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT")
        .per_broker()
        .does_at_start("The protocol of each listener, as NAME:PROTOCOL."),
    string("listeners").shown_as_list()
        .or("PLAINTEXT://:9092")
        .per_broker()
        .does_at_start("The addresses where the node listens, as NAME://host:port. Without a host: all addresses."),
    int("max.connection.creation.rate")
        .or("2147483647")
        .at_least(0)
        .at_least_while_running(1)
        .cluster_wide()
        .does("The maximum number of new connections per second. Further ones wait."),
    int("max.connections")
        .or("2147483647")
        .at_least(0)
        .at_least_while_running(1)
        .cluster_wide()
        .does("The maximum number of connections, for all listeners together."),
    int("max.connections.per.ip")
        .or("2147483647")
        .at_least(0)
        .cluster_wide()
        .does("The maximum number of connections from one address."),
    string("max.connections.per.ip.overrides")
        .or("")
        .check(Check::PerIpOverrides)
        .cluster_wide()
        .does("Different limits for some addresses, as host:count."),
    int("max.incremental.fetch.session.cache.slots").or("1000").at_least(0).does(
        "The maximum number of fetch sessions. With a session, a consumer need not list all partitions in every fetch.",
    ),
    int("max.request.partition.size.limit")
        .or("2000")
        .at_least(1)
        .does("The maximum number of partitions in one response to DescribeTopicPartitions."),
    string("metadata.log.dir").does("The directory for the metadata log. If not set: the first of log.dirs."),
    long("metadata.log.max.record.bytes.between.snapshots")
        .or("20971520")
        .at_least(1)
        .does("The node writes a new snapshot after this many bytes of new metadata."),
    long("metadata.log.max.snapshot.interval.ms")
        .or("3600000")
        .at_least(0)
        .does("The node writes a new snapshot after this time if there is new metadata. 0 means never."),
    int("metadata.log.segment.bytes")
        .or("1073741824")
        .at_least(8_388_608)
        .does("The size at which the metadata log begins a new segment."),
    long("metadata.log.segment.ms").or("604800000").does("The age at which the metadata log begins a new segment."),
    int("metadata.max.idle.interval.ms")
        .or("500")
        .at_least(0)
        .does("How often an idle controller writes an empty record. 0 means never."),
    long("metadata.max.retention.bytes")
        .or("104857600")
        .does("Maximum size of the metadata log with its snapshots. The oldest ones are deleted."),
    long("metadata.max.retention.ms")
        .or("604800000")
        .does("The age at which metadata segments and snapshots are deleted."),
    int("node.id").at_least(0).does("The id of the node. It must be unique in the cluster."),
    int("num.io.threads").or("8").at_least(1).cluster_wide().idle(THREADS),
    int("num.network.threads").or("3").at_least(1).cluster_wide().idle(THREADS),
    list("process.roles")
        .list_of(&["broker", "controller"])
        .does("The roles of the node: broker, controller, or both."),
    long("queued.max.request.bytes")
        .or("-1")
        .does("Memory for requests in progress. -1 means a quarter of the memory that the process may use."),
    int("queued.max.requests").or("500").at_least(1),
    int("request.timeout.ms")
        .or("30000")
        .does("Time limit for a request of the broker to the controller."),
    long("socket.connection.setup.timeout.max.ms").or("30000"),
    long("socket.connection.setup.timeout.ms").or("10000"),
    int("socket.listen.backlog.size").or("50").at_least(1),
    int("socket.receive.buffer.bytes").or("102400"),
    int("socket.request.max.bytes").or("104857600").at_least(1).does("The maximum size of a request."),
    int("socket.send.buffer.bytes").or("102400"),
    boolean("unstable.api.versions.enable").or("false").internal(),
    boolean("unstable.feature.versions.enable").or("false").internal(),
];
