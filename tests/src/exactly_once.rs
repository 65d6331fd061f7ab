//! Programs that copy or count records in transactions. The program is killed with -9 again and again, and so are the
//! brokers. In the end, every record must count exactly once.
//!
//! A program gets four words: the topic to read, the topic to write, the id of its group and its transactions, and the
//! bootstrap addresses. `APPLICATION_STATE` names a directory for its files. A run that needs a login
//! puts `client.properties` there, which `Copier.java` reads. When it fails, it may end: it is started again.
//!
//! A kill proves something only if it meets work. So the source grows during the whole run, and each kill waits until the
//! program has committed something since the one before.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{Client, IsolationLevel, NewTopic, OffsetAt, Record, TopicPartition};
use protocol::messages::MetadataRequest;
use tempfile::TempDir;

use crate::cluster::{Cluster, Mode, Role};
use crate::node::{Node, Target};
use crate::random::Random;
use crate::wait::within;

pub mod applications;

/// The number of different words.
const WORDS: usize = 10;
/// The topic that programs read.
const SOURCE: &str = "source";
/// The topic that most programs write.
const TARGET: &str = "target";

const PARTITIONS: i32 = 3;
/// The time for the next progress after a kill. An abandoned transaction ends after 10 s, or after 60 s with Flink.
const WAIT_TIMEOUT: Duration = Duration::from_secs(150);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The size of a run.
#[derive(Clone, Copy)]
pub struct Extent {
    /// The number of records in the source. Each has its own text, which begins with a word.
    records: usize,
    /// How often something is killed: the program and a broker in turn.
    kills: usize,
}

impl Extent {
    /// For every run of the tests.
    pub const SHORT: Extent = Extent { records: 20_000, kills: 4 };
    /// For `cargo xtask applications`.
    pub const LONG: Extent = Extent { records: 100_000, kills: 20 };
}

/// A streams group removes a killed member sooner than by default.
const STREAMS_GROUPS: [(&str, &str); 5] = [
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.min.session.timeout.ms", "6000"),
    ("group.streams.session.timeout.ms", "6000"),
    ("group.streams.min.heartbeat.interval.ms", "1000"),
    ("group.streams.heartbeat.interval.ms", "1000"),
];

/// The nodes under test.
pub enum Nodes {
    /// One node.
    One(Box<Node>),
    /// A cluster.
    Three(Cluster),
}

impl Nodes {
    /// Starts three nodes.
    pub fn three(mode: Mode) -> Nodes {
        Nodes::three_of(Target::from_env(), crate::setup::KAFKA, mode)
    }

    /// Starts three nodes of this program. `version` is that of Apache Kafka in KRaft mode.
    pub fn three_of(target: Target, version: &'static str, mode: Mode) -> Nodes {
        let extra = [
            ("broker.session.timeout.ms", "3000"),
            ("broker.heartbeat.interval.ms", "300"),
            ("offsets.topic.replication.factor", "3"),
            ("transaction.state.log.replication.factor", "3"),
            ("transaction.state.log.min.isr", "2"),
            ("min.insync.replicas", "2"),
            ("default.replication.factor", "3"),
        ];
        let extra = [&extra[..], &STREAMS_GROUPS].concat();
        let mut cluster = Cluster::prepared(&[target; 3], &[Role::Combined; 3], mode, &extra);
        if !cluster.has_zookeeper() {
            (1..=3).for_each(|id| cluster.node_mut(id).set_apache_version(version));
        }
        cluster.format();
        cluster.start_all();
        Nodes::Three(cluster)
    }

    /// Starts one node.
    pub fn one() -> Nodes {
        Nodes::One(Box::new(Node::fresh(Target::from_env(), &STREAMS_GROUPS)))
    }

    fn bootstrap(&self) -> String {
        match self {
            Nodes::One(node) => node.bootstrap(),
            Nodes::Three(cluster) => {
                let each = cluster.brokers().into_iter().map(|id| cluster.node(id).bootstrap());
                each.collect::<Vec<_>>().join(",")
            }
        }
    }

    fn replicas(&self) -> i16 {
        match self {
            Nodes::One(_) => 1,
            Nodes::Three(_) => 3,
        }
    }

    /// Kills a broker, and starts it again.
    fn kill_one(&mut self, random: &mut Random) {
        let node = match self {
            Nodes::One(node) => &mut **node,
            Nodes::Three(cluster) => cluster.node_mut(random.between(1, 4) as usize),
        };
        node.kill();
        node.start();
    }
}

/// The program. It is started again whenever it ends.
struct Program {
    command: fn() -> Command,
    words: [String; 4],
    state: TempDir,
    child: Child,
}

impl Program {
    fn start(command: fn() -> Command, words: [String; 4], properties: &[(&str, String)]) -> Program {
        let state = tempfile::tempdir().expect("a temporary directory");
        if !properties.is_empty() {
            let lines = Vec::from_iter(properties.iter().map(|(key, value)| format!("{key}={value}\n")));
            std::fs::write(state.path().join("client.properties"), lines.concat())
                .expect("a file can be written");
        }

        let child = Self::spawn(command, &words, state.path());
        Program { command, words, state, child }
    }

    fn spawn(command: fn() -> Command, words: &[String; 4], state: &Path) -> Child {
        let mut command = command();
        command.env("APPLICATION_STATE", state);
        let child = command.args(words).stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        child.unwrap_or_else(|e| panic!("{command:?} cannot be started: {e}"))
    }

    fn kill(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    fn keep_alive(&mut self) {
        if self.child.try_wait().expect("the state of a child").is_some() {
            self.child = Self::spawn(self.command, &self.words, self.state.path());
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A program under test.
#[derive(Clone, Copy)]
pub struct Application {
    /// Its name in messages, and its id.
    pub name: &'static str,
    /// Its command, without the four words.
    pub command: fn() -> Command,
    /// The topic that it writes.
    pub target: &'static str,
}

impl Application {
    /// A program that writes to the usual topic.
    pub const fn new(name: &'static str, command: fn() -> Command) -> Application {
        Application { name, command, target: TARGET }
    }
}

/// The task that fills the source. It returns the number of its records.
pub struct Writer {
    stop: Arc<AtomicBool>,
    task: tokio::task::JoinHandle<usize>,
}

/// A program that works on the source, with its cluster.
pub struct Run {
    name: &'static str,
    extent: Extent,
    nodes: Nodes,
    program: Program,
    target: &'static str,
    /// Sees only committed records.
    client: Client,
    /// Sees all records.
    all: Client,
    random: Random,
}

impl Run {
    /// Creates the topics, and starts the program.
    pub async fn start(application: Application, nodes: Nodes, extent: Extent) -> Run {
        Run::start_with(application, nodes, extent, &[]).await
    }

    /// Like [`Run::start`], with more properties for the program's clients.
    pub async fn start_with(
        application: Application,
        nodes: Nodes,
        extent: Extent,
        properties: &[(&str, String)],
    ) -> Run {
        let Application { name, command, target } = application;
        let of = |isolation| {
            let builder = Client::builder().bootstrap_servers(nodes.bootstrap()).isolation_level(isolation);
            builder.build().expect("a client")
        };
        let (client, all) = (of(IsolationLevel::ReadCommitted), of(IsolationLevel::ReadUncommitted));
        let topics = [SOURCE, target].map(|topic| NewTopic::new(topic, PARTITIONS, nodes.replicas()));
        client.admin().create_topics(&topics).await.expect("an answer").all().expect("new topics");
        let random = Random::from_env(name);
        let words = [SOURCE.to_owned(), target.to_owned(), name.to_owned(), nodes.bootstrap()];
        Run {
            name,
            extent,
            nodes,
            program: Program::start(command, words, properties),
            target,
            client,
            all,
            random,
        }
    }

    /// Writes the records of the source, and kills the program and the brokers in turn while the program works on them.
    pub async fn disturb(&mut self) {
        let Extent { records, kills } = self.extent;
        let mut source = (0..records).map(|number| format!("w{} {number}", number % WORDS));
        let portion = records / kills / 2;
        for round in 0..kills {
            let before = ends(&self.all, self.target).await;
            write(&self.client, source.by_ref().take(portion)).await;
            self.keep_alive_until("a commit", async |run| run.has_committed_after(&before).await).await;
            write(&self.client, source.by_ref().take(portion)).await;
            // Not a wait for a state: the kill meets another step of the work each time.
            tokio::time::sleep(Duration::from_millis(self.random.between(0, 40))).await;
            if round % 2 == 0 { self.program.kill() } else { self.nodes.kill_one(&mut self.random) }
        }
        write(&self.client, source).await;
    }

    /// Replaces three nodes by each of these programs in turn, one node after the other, while records are written and copied.
    /// Neither the writer nor the program may see an error. Needs a runtime with several threads.
    pub async fn replace_nodes(&mut self, programs: &[Target]) {
        let writer = self.start_writer().await;
        for (program, id) in programs.iter().flat_map(|program| (1..=3).map(move |id| (*program, id))) {
            self.cluster().node_mut(id).switch(program);
            self.wait_for_progress().await;
        }
        self.stop_writer(writer).await;
    }

    /// The nodes, if there are three.
    pub fn cluster(&mut self) -> &mut Cluster {
        let Nodes::Three(cluster) = &mut self.nodes else { panic!("one node cannot be replaced under load") };
        cluster
    }

    /// Writes to the source in the background, and waits until the program copies it.
    pub async fn start_writer(&mut self) -> Writer {
        let (client, stop) = (self.client.clone(), Arc::new(AtomicBool::new(false)));
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let mut written = 0;
            while !stopped.load(Ordering::Relaxed) {
                write(&client, (written..written + 30).map(|number| format!("w{} {number}", number % WORDS)))
                    .await;
                written += 30;
                // Not a wait for a state: it leaves the processors to the nodes.
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            written
        });
        self.wait_for_progress().await;
        Writer { stop, task }
    }

    /// Ends the source.
    pub async fn stop_writer(&mut self, writer: Writer) {
        writer.stop.store(true, Ordering::Relaxed);
        self.extent.records = writer.task.await.expect("the writer has seen no error");
    }

    /// Waits until all replicas are in sync, and the program has committed something. It must not end.
    pub async fn wait_for_progress(&mut self) {
        let (before, what) = (ends(&self.all, self.target).await, format!("{}: progress", self.name));
        let has_progressed = async || {
            if self.has_committed_after(&before).await && self.is_in_sync() {
                return true;
            }
            assert_eq!(
                self.program.child.try_wait().expect("its state"),
                None,
                "the program has seen an error"
            );
            false
        };
        within(WAIT_TIMEOUT)
            .every(2 * POLL_INTERVAL)
            .until_async(&what, has_progressed, |is_so| *is_so)
            .await;
    }

    fn is_in_sync(&self) -> bool {
        let Nodes::Three(cluster) = &self.nodes else { return true };
        (1..=3).all(|id| {
            let all = cluster.wire(id).call(9, &MetadataRequest::default().with_topics(None));
            all.is_ok_and(|all| {
                all.topics
                    .iter()
                    .flat_map(|topic| &topic.partitions)
                    .all(|p| p.isr_nodes.len() == p.replica_nodes.len())
            })
        })
    }

    /// Whether the target has a committed record from these offsets on.
    async fn has_committed_after(&self, offsets: &BTreeMap<TopicPartition, i64>) -> bool {
        !read(&self.client, self.target, offsets).await.is_empty()
    }

    /// Waits until the group of the program has read everything, and all transactions have ended.
    pub async fn finish(&mut self) {
        let group = self.program.words[2].clone();
        self.keep_alive_until("the work is complete", async |run| {
            is_done(&run.client, &group).await && !run.has_open_transactions().await
        })
        .await;
    }

    /// Like [`Run::finish`], for a program without a group: writes one more record to each partition, and waits until the
    /// program has copied them.
    pub async fn finish_without_group(&mut self) {
        let last = |partition| format!("last of {partition}");
        write(&self.client, (0..PARTITIONS).map(last)).await;
        self.keep_alive_until("the last records are copied", async |run| {
            let copied: Vec<String> = run.written().await.into_iter().map(|(_, value)| value).collect();
            let is_done = (0..PARTITIONS).all(|partition| copied.contains(&last(partition)));
            is_done && !run.has_open_transactions().await
        })
        .await;
    }

    async fn keep_alive_until(&mut self, what: &str, is_so: impl AsyncFn(&Self) -> bool) {
        let what = format!("{}: {what}", self.name);
        let check = async || {
            let is_reached = is_so(self).await;
            if !is_reached {
                self.program.keep_alive();
            }
            is_reached
        };
        within(WAIT_TIMEOUT).every(POLL_INTERVAL).until_async(&what, check, |is_reached| *is_reached).await;
    }

    async fn has_open_transactions(&self) -> bool {
        ends(&self.client, self.target).await != ends(&self.all, self.target).await
    }

    /// The keys and values that the program has written and committed.
    pub async fn written(&self) -> Vec<(String, String)> {
        read(&self.client, self.target, &BTreeMap::new()).await
    }

    /// Checks that the target has every record of the source exactly once.
    pub async fn assert_copied_once(&self) {
        let mut copied: BTreeMap<String, u32> = BTreeMap::new();
        let values = self.written().await.into_iter().map(|(_, value)| value);
        values
            .filter(|value| !value.starts_with("last"))
            .for_each(|value| *copied.entry(value).or_default() += 1);
        let odd: Vec<_> = copied.iter().filter(|(_, times)| **times != 1).take(5).collect();
        assert!(
            odd.is_empty() && copied.len() == self.extent.records,
            "{}: {} records, {odd:?}",
            self.name,
            copied.len()
        );
    }
}

/// Copies all records while the copier and the brokers are killed.
pub async fn copies_exactly_once(copier: Application, nodes: Nodes, extent: Extent) {
    let mut run = Run::start(copier, nodes, extent).await;
    run.disturb().await;
    run.finish().await;
    run.assert_copied_once().await;
}

/// Counts words while the program and the brokers are killed. Kafka Streams keeps the counts in topics of its own.
pub async fn counts_exactly_once(counter: Application, nodes: Nodes, extent: Extent) {
    let mut run = Run::start(counter, nodes, extent).await;
    run.disturb().await;
    let each = extent.records / WORDS;
    let expected: BTreeMap<String, String> =
        (0..WORDS).map(|word| (format!("w{word}"), each.to_string())).collect();
    let counts = async || {
        run.finish().await;
        // The last count of a word is the newest.
        let counts: BTreeMap<String, String> = run.written().await.into_iter().collect();
        let is_too_much = |count: &String| count.parse::<usize>().is_ok_and(|count| count > each);
        assert!(!counts.values().any(is_too_much), "{counts:?}");
        if counts != expected {
            run.program.keep_alive();
        }
        counts
    };
    // The last `finish` may need a whole timeout of its own.
    let wait = within(2 * WAIT_TIMEOUT).every(POLL_INTERVAL);
    wait.until_async("every word is counted", counts, |counts| *counts == expected).await;
}

/// Writes records to the partitions of the source in turn.
async fn write(client: &Client, values: impl Iterator<Item = String>) {
    let producer = client.producer().expect("a producer");
    let mut sent = Vec::new();
    for (partition, value) in (0..PARTITIONS).cycle().zip(values) {
        let record = Record::to(SOURCE).value(&value).partition(partition);
        sent.push(producer.send(record).await.expect("a place in a batch"));
    }
    for delivery in sent {
        delivery.await.expect("a written record");
    }
}

async fn ends(client: &Client, topic: &str) -> BTreeMap<TopicPartition, i64> {
    let places = (0..PARTITIONS).map(|partition| ((topic, partition).into(), OffsetAt::Latest));
    let found = client.admin().list_offsets(places).await.all().expect("the ends of the partitions");
    found.into_iter().map(|(partition, found)| (partition, found.offset.unwrap_or(0))).collect()
}

/// Whether the group has committed the end of the source.
async fn is_done(client: &Client, group: &str) -> bool {
    let ends = ends(client, SOURCE).await;
    // While the coordinator moves, there is no answer.
    let Ok(committed) = client.admin().committed(group, None).await else { return false };
    ends.iter().all(|(partition, end)| committed.get(partition).is_some_and(|found| found.offset == *end))
}

/// The keys and values in the committed part of a topic. A partition without an offset in `from` is read from its start.
async fn read(client: &Client, topic: &str, from: &BTreeMap<TopicPartition, i64>) -> Vec<(String, String)> {
    let ends = ends(client, topic).await;
    let mut consumer = client.consumer().expect("a consumer");
    consumer.assign(ends.keys());
    for partition in ends.keys() {
        consumer.seek(partition, from.get(partition).copied().unwrap_or(0)).expect("an assigned partition");
    }
    let text = |bytes: Option<bytes::Bytes>| String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
    let mut records = Vec::new();
    let reading = async {
        while ends.iter().any(|(partition, end)| consumer.position(partition).is_none_or(|at| at < *end)) {
            let more = consumer.poll(Duration::from_millis(200)).await.expect("records");
            records.extend(more.into_iter().map(|record| (text(record.key), text(record.value))));
        }
    };
    tokio::time::timeout(WAIT_TIMEOUT, reading).await.expect("the topic is read to its end");
    records
}
