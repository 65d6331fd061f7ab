//! The cluster of the ladder, and how the cost of an operation on it is measured.
//!
//! The first node leads every partition that the ladder creates, and coordinates the group and the transactions that are
//! measured. So the things share their node, and their fetches between the nodes, with the operations.

use std::fmt::Debug;
use std::io;
use std::time::{Duration, Instant};

use minikafka_tests::cluster::text;
use minikafka_tests::node::ports::free_ports;
use minikafka_tests::wire::{Wire, name};
use protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use protocol::messages::{BrokerId, CreateTopicsRequest, FindCoordinatorRequest};
use protocol::{Decodable, Encodable, ErrorCode, Request};

use crate::report::median;
use crate::server::{Server, Side};
use crate::usage::Span;

/// The topic of the operations. It has one partition.
pub(super) const TOPIC: &str = "measured";
/// The key types of FindCoordinator.
pub(super) const GROUP: i8 = 0;
pub(super) const TRANSACTION: i8 = 1;

const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "3"),
    // Members stay without heartbeats.
    ("group.consumer.session.timeout.ms", "3600000"),
    ("group.consumer.max.session.timeout.ms", "3600000"),
    // A batch that is more than an hour younger than its segment begins a new one.
    ("log.roll.ms", "3600000"),
    // Clients are no super users, who would pass without a look at the ACLs.
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
    // Until the ACLs are loaded, only super users pass. So the controllers log in as one.
    ("super.users", "User:node"),
    ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
    ("sasl.mechanism.controller.protocol", "PLAIN"),
    ("sasl.enabled.mechanisms", "PLAIN"),
    (
        "listener.name.controller.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"node\" password=\"bench\" user_node=\"bench\";",
    ),
];
/// The longest wait for an answer or a state.
const STAGE_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause before a request is repeated.
const RETRY_BACKOFF: Duration = Duration::from_millis(20);
/// So many requests are sent before the first answer is read.
const AT_ONCE: usize = 100;
/// The time in which idle use is measured: that of one fetch of an idle follower.
const WINDOW: Duration = Duration::from_millis(500);
/// A cluster that uses less than this part of a processor has no work left.
const QUIET: f64 = 0.02;
/// The cost of an operation is the median of this many parts of its time.
const PARTS: u32 = 3;

/// A running cluster with the things that were added to it.
pub struct Stage {
    pub(super) cluster: Server,
    /// A connection to the first node.
    pub(super) wire: Wire,
    /// The address of the first node's metrics.
    pub(super) metrics: String,
    /// The topics in a consumer's fetch session, with their numbers of partitions.
    pub(super) subscribed: Vec<(String, usize)>,
    /// Connections that only stay open.
    pub(super) held: Vec<Wire>,
    pub(super) meter: Meter,
}

/// Measures operations.
#[derive(Clone, Copy)]
pub(super) struct Meter {
    time: Duration,
    /// The processors that the nodes use while they are idle.
    idle: f64,
}

impl Stage {
    /// Starts the cluster. Each operation will be repeated for `time`.
    pub fn start(time: Duration) -> io::Result<Stage> {
        let metrics = free_ports::<3>().map(|port| format!("127.0.0.1:{port}"));
        let cluster = Server::cluster_with(Side::Ours, |node| {
            let common = PROPERTIES.iter().map(|(key, value)| (*key, (*value).to_owned()));
            common.chain([("metrics.listener", format!("http://{}", metrics[node]))]).collect()
        })?;
        let mut wire = cluster.wire()?;
        wire.set_limit(STAGE_TIMEOUT)?;
        let ([metrics, ..], meter) = (metrics, Meter { time, idle: 0.0 });
        let mut stage = Stage { cluster, wire, metrics, subscribed: Vec::new(), held: Vec::new(), meter };
        stage.subscribe(vec![(TOPIC.to_owned(), 1)])?;
        // This creates the topics of the coordinators.
        stage.key_at_first_node(GROUP)?;
        stage.key_at_first_node(TRANSACTION)?;
        Ok(stage)
    }

    /// Waits until the use of the nodes falls no more. Returns the processors that they then use.
    pub fn settle(&mut self) -> f64 {
        let mut before = f64::INFINITY;
        loop {
            let span = Span::begin(self.cluster.pids());
            std::thread::sleep(WINDOW);
            let now = span.end(WINDOW).0.cpu.as_secs_f64() / WINDOW.as_secs_f64();
            if now < QUIET || now > 0.8 * before {
                self.meter.idle = now.min(before);
                return self.meter.idle;
            }
            before = now;
        }
    }

    /// Creates topics and adds them to the fetch session. Returns when every node has opened the last partition.
    pub(super) fn subscribe(&mut self, topics: Vec<(String, usize)>) -> io::Result<()> {
        create(&mut self.wire, &topics)?;
        if let Some((topic, partitions)) = topics.last() {
            let batch = minikafka_tests::wire::batch(&["first"]);
            until(|| ready(self.wire.produce(topic, *partitions as i32 - 1, batch.clone())?.0.0))?;
        }
        self.subscribed.extend(topics);
        Ok(())
    }

    /// The node that coordinates each key, counted from 0.
    fn coordinators(&mut self, key_type: i8, keys: &[String]) -> io::Result<Vec<usize>> {
        let keys = keys.iter().map(|key| text(key)).collect();
        let request = FindCoordinatorRequest::default().with_key_type(key_type).with_coordinator_keys(keys);
        until(|| {
            let found = self.wire.call(4, &request)?.coordinators;
            let node = |code, id: BrokerId| Ok(ready(code)?.map(|()| id.0 as usize - 1));
            found.iter().map(|found| node(found.error_code, found.node_id)).collect()
        })
    }

    /// The id of a group or of a transactional producer that the first node coordinates.
    pub(super) fn key_at_first_node(&mut self, key_type: i8) -> io::Result<String> {
        let mut keys: Vec<String> = (0..10).map(|n| format!("measured-{n}")).collect();
        let at = until(|| Ok(self.coordinators(key_type, &keys)?.iter().position(|node| *node == 0)))?;
        Ok(keys.swap_remove(at))
    }

    /// Sends each request to the coordinator of its key, like [`call_all`]. The answers are in no order.
    pub(super) fn call_coordinators<R: Request + Encodable>(
        &mut self,
        key_type: i8,
        version: i16,
        requests: Vec<(String, R)>,
        error: impl Fn(&R::Response) -> i16,
    ) -> io::Result<Vec<R::Response>>
    where
        R::Response: Decodable,
    {
        let (keys, requests): (Vec<_>, Vec<_>) = requests.into_iter().unzip();
        let nodes = self.coordinators(key_type, &keys)?;
        let mut answers = Vec::new();
        for (at, address) in self.cluster.addresses().iter().enumerate() {
            let own =
                requests.iter().zip(&nodes).filter(|(_, node)| **node == at).map(|(request, _)| request);
            answers.extend(call_all(&mut Wire::connect(&address.to_string())?, version, own, &error)?);
        }
        Ok(answers)
    }
}

impl Meter {
    /// Repeats an operation. Returns the processor time of these processes for one, in seconds, without their idle use.
    pub(super) fn repeat(
        self,
        pids: &[u32],
        mut operation: impl FnMut() -> io::Result<()>,
    ) -> io::Result<f64> {
        operation()?;
        let mut costs = Vec::new();
        for _ in 0..PARTS {
            let (span, began, mut count) = (Span::begin(pids.to_vec()), Instant::now(), 0);
            while count == 0 || began.elapsed() < self.time / PARTS {
                operation()?;
                count += 1;
            }
            let wall = began.elapsed();
            let used = span.end(wall).0.cpu.as_secs_f64() - self.idle * wall.as_secs_f64();
            // The idle use varies, and may seem larger than the whole use.
            costs.push((used / f64::from(count)).max(1e-6));
        }
        Ok(median(costs))
    }
}

/// Creates topics with these numbers of partitions. All nodes have replicas, and the first one leads.
pub(super) fn create(wire: &mut Wire, topics: &[(String, usize)]) -> io::Result<()> {
    let replicas = |index| {
        let brokers = (1..=3).map(BrokerId).collect();
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(brokers)
    };
    let topic = |(topic, partitions): &(String, usize)| {
        CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments((0..*partitions as i32).map(replicas).collect())
    };
    let request = CreateTopicsRequest::default()
        .with_topics(topics.iter().map(topic).collect())
        .with_timeout_ms(STAGE_TIMEOUT.as_millis() as i32);
    wire.call(7, &request)?.topics.iter().try_for_each(|topic| good(topic.error_code))
}

/// Sends requests, many at once, and repeats those with a retriable error. The answers are in no order.
pub(super) fn call_all<'a, R: Request + Encodable + 'a>(
    wire: &mut Wire,
    version: i16,
    requests: impl IntoIterator<Item = &'a R>,
    error: impl Fn(&R::Response) -> i16,
) -> io::Result<Vec<R::Response>>
where
    R::Response: Decodable,
{
    let (mut left, mut answers): (Vec<&R>, _) = (requests.into_iter().collect(), Vec::new());
    until(|| {
        for some in std::mem::take(&mut left).chunks(AT_ONCE) {
            let ids: Vec<i32> = some.iter().map(|one| wire.send(version, *one)).collect::<io::Result<_>>()?;
            for (request, id) in some.iter().zip(ids) {
                let answer = wire.receive::<R>(version, id)?;
                match ready(error(&answer))? {
                    Some(()) => answers.push(answer),
                    None => left.push(*request),
                }
            }
        }
        Ok(left.is_empty().then_some(()))
    })?;
    Ok(answers)
}

/// Asks until there is an answer.
pub(super) fn until<T>(mut ask: impl FnMut() -> io::Result<Option<T>>) -> io::Result<T> {
    let deadline = Instant::now() + STAGE_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(answer) = ask()? {
            return Ok(answer);
        }
        std::thread::sleep(RETRY_BACKOFF);
    }
    Err(failure("the cluster is not ready after", STAGE_TIMEOUT))
}

/// `None` for a retriable error code.
pub(super) fn ready(code: i16) -> io::Result<Option<()>> {
    if ErrorCode(code).is_retriable() { Ok(None) } else { good(code).map(Some) }
}

/// Fails for every error code.
pub(super) fn good(code: i16) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(failure("a response has the error", ErrorCode(code))) }
}

pub(super) fn failure(what: &str, value: impl Debug) -> io::Error {
    io::Error::other(format!("{what} {value:?}"))
}
