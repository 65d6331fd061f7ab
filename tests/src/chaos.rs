//! Runs rounds of faults on a cluster of real processes under load, and checks what its clients saw.
//!
//! ```text
//!   plan (by the seed)  ->  breaker: kill, freeze, cut, fill, wipe, damage, mend
//!   our library, librdkafka, raw clients, a maker of topics, an observer  ->  history  ->  rules
//!   beside them: transactions in a compacted topic, a topic that is replaced, a share group
//! ```
//!
//! A round has its own topic. It starts the load, causes one or two faults, repairs them, waits for the recovery,
//! ends the load, and reads all replicas completely. The cluster lives for several rounds, and the data of all rounds
//! is read again at its end.
//!
//! The plan of a round depends only on the seed and the number of the round. The timing inside the processes does not,
//! so a failed round fails often when it is repeated, but not always.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use protocol::messages::CreateTopicsRequest;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::{ErrorCode, batch};

use crate::cluster::{Cluster, Layout, PartitionView, Role, log_bytes, partition_view, text};
use crate::faults::network::Network;
use crate::node::WAIT_TIMEOUT;
use crate::random::Random;
use crate::setup;
use crate::verify::history::{Chain, Event, History, Limits, PartitionId, now, violations};
use crate::wait::until_ok;
use crate::wire::{Wire, name};

pub mod breaker;
pub mod compacted;
pub mod dev;
pub mod directory;
pub mod foreign;
pub mod library;
pub mod machines;
pub mod observer;
pub mod plan;
pub mod producer;
pub mod reader;
mod replicas;
pub mod sharers;
pub mod soak;
mod sole_replicas;
pub mod stage;
pub mod successors;

use breaker::Breaker;
use dev::DevStage;
use directory::Addresses;
use foreign::Foreign;
use library::Work;
use plan::{Step, plan};
use producer::{Care, Producer};
use reader::{Ends, Reader, latest, read_whole};
use sharers::Sharers;
use stage::Stage;

/// Three nodes, each both controller and broker.
pub const COMBINED: &[Role] = &[Role::Combined; 3];
/// Three controllers and three separate brokers.
pub const APART: &[Role] =
    &[Role::Controller, Role::Controller, Role::Controller, Role::Broker, Role::Broker, Role::Broker];

const PARTITIONS: i32 = 4;
/// How long the recovery may take.
const RECOVERY_TIMEOUT_S: u64 = 60;
/// The partition and the kind of each raw producer.
const PRODUCERS: &[(i32, Care)] = &[
    (0, Care::Idempotent),
    (2, Care::Idempotent),
    (0, Care::Once),
    (3, Care::Once),
    (1, Care::LeaderOnly),
    (3, Care::LeaderOnly),
];
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// How long the load continues after everything works again.
const AFTERWARDS: Duration = Duration::from_millis(200);
/// The first process number of the complete reads at the end. Each replica of a partition has its own number.
const WHOLE: u32 = 1_000_000;
const PROBE: u32 = 900;
/// The most violations that are printed.
const SHOWN: usize = 12;

/// Settings of all nodes: short sessions and small files. So rounds are short, and logs get new segments often.
const SETTINGS: &[(&str, &str)] = &[
    ("broker.session.timeout.ms", "1500"),
    ("broker.heartbeat.interval.ms", "200"),
    ("replica.lag.time.max.ms", "1500"),
    ("controller.quorum.fetch.timeout.ms", "800"),
    ("controller.quorum.election.timeout.ms", "400"),
    ("controller.quorum.election.backoff.max.ms", "200"),
    ("min.insync.replicas", "2"),
    ("default.replication.factor", "3"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "2"),
    ("group.share.min.record.lock.duration.ms", "2000"),
    ("group.share.record.lock.duration.ms", "2000"),
    ("log.cleaner.backoff.ms", "100"),
    ("log.segment.bytes", "1048576"),
    ("log.index.interval.bytes", "256"),
    ("log.index.size.max.bytes", "2048"),
    ("log.retention.ms", "-1"),
    ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ("log.segment.delete.delay.ms", "1000"),
];

/// Runs rounds on one cluster. At the end it checks the data of all rounds again.
pub struct Run<S: ?Sized = dyn Stage> {
    seed: u64,
    // Started by the first round, and dropped before the nodes end. Otherwise this client reports errors about their end.
    foreign: Option<Foreign>,
    stage: Box<S>,
    /// The options of `cargo xtask soak chaos` that choose this kind of cluster.
    options: &'static str,
    brokers: Addresses,
    /// Number, topic and history of each round so far.
    rounds: Vec<(u64, String, History)>,
}

/// A client beside the topic of a round. It runs until the flag is set.
type Beside = Box<dyn FnOnce(&AtomicBool) + Send>;

impl Run {
    /// Starts a cluster with these additional settings. From now on, this thread and its clients are inside the network
    /// of the cluster.
    pub fn start(seed: u64, layout: Layout<'_>, more: &[(&str, &str)]) -> Run {
        let (settings, roles) = (&[SETTINGS, more].concat(), layout.roles);
        let network = Network::new(roles.len());
        let cluster = match &network {
            Some(network) => {
                network.enter();
                Cluster::in_network(network, layout, settings)
            }
            None => Cluster::prepared(layout.targets, roles, layout.mode, settings),
        };
        let started = Instant::now();
        let mut breaker = Breaker::new(cluster, roles, network);
        breaker.cluster.format();
        breaker.cluster.start_all();
        println!("{} nodes after {:?}", roles.len(), started.elapsed());
        Self::on(Box::new(breaker), seed, " --faults process")
    }

    /// Starts `minikafka dev` with the options of a mode. The control API causes its faults.
    pub fn in_dev(seed: u64, mode: &[&str]) -> Run {
        Self::on(Box::new(DevStage::start(mode, SETTINGS)), seed, " --faults dev")
    }
}

impl<S: Stage + ?Sized> Run<S> {
    fn on(stage: Box<S>, seed: u64, options: &'static str) -> Self {
        let brokers = stage.addresses();
        Run { seed, foreign: None, stage, options, brokers, rounds: Vec::new() }
    }

    fn foreign(&mut self) -> &mut Foreign {
        self.foreign.get_or_insert_with(|| Foreign::start(&self.brokers))
    }

    /// Runs one round. A failure panics with the violations and the command to repeat the round.
    pub fn round(&mut self, round: u64) {
        let (mut random, started) = (Random::of_round(self.seed, round), Instant::now());
        let steps = plan(&mut random);
        println!("round {round}: {}", in_words(&steps));
        let (topic, history) = (format!("chaos-{round}"), History::default());
        self.create(&topic, &history);
        let recovered = self.under_load(round, &topic, &history, &steps, &mut random);
        self.look(&topic, &history, 0);
        let took = started.elapsed();
        self.judge(round, &topic, &history, &[]);
        let sum = acknowledged(&history.events());
        println!("    {sum} batches acknowledged, recovered after {recovered:?}, done after {took:?}");
        self.rounds.push((round, topic, history));
    }

    /// Checks the data of all rounds once more, and stops the nodes cleanly.
    pub fn finish(mut self) {
        for (round, topic, history) in std::mem::take(&mut self.rounds) {
            self.look(&topic, &history, 1);
            self.judge(round, &topic, &history, &[]);
        }
        let started = Instant::now();
        self.stage.stop_all();
        println!("stopped after {:?}", started.elapsed());
    }

    /// Creates a topic with three replicas.
    fn create_topic(&self, topic: &str, partitions: i32, settings: &[(&str, &str)]) {
        self.create_with_replicas(topic, partitions, 3, settings);
    }

    fn create_with_replicas(&self, topic: &str, partitions: i32, replicas: i16, settings: &[(&str, &str)]) {
        let config = |(key, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        };
        let wanted = CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(partitions)
            .with_replication_factor(replicas)
            .with_configs(settings.iter().map(config).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(30_000);
        // In ZooKeeper mode, only the controller creates topics.
        let mut brokers = self.brokers.iter().cycle();
        until_ok(&format!("{topic} is created"), || {
            let (_, address) = brokers.next().expect("there are brokers");
            let answer = Wire::connect(address).and_then(|mut wire| wire.call(7, &request));
            match answer.map(|answer| ErrorCode(answer.topics[0].error_code)) {
                Ok(ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }

    /// Whether the clients beside the topic of a round run. Apache Kafka does not keep their rules.
    fn is_all_ours(&self) -> bool {
        !self.brokers.iter().any(|(id, _)| self.stage.is_apache(*id))
    }

    fn create(&mut self, topic: &str, history: &History) {
        self.create_topic(topic, PARTITIONS, &[("segment.ms", "400")]);
        for partition in 0..PARTITIONS {
            let broker = self.brokers[0].0;
            let place = PartitionId::new(topic, partition);
            let view =
                until_ok(&format!("{topic}-{partition} is in sync"), || match self.view(broker, &place) {
                    Some(view) if view.isr.len() == 3 => Ok(view),
                    view => Err(format!("{view:?}")),
                });
            let leader = view.leader.unwrap_or_default();
            history.add(Event::Led { at: now(), observer: broker, place, epoch: view.epoch, leader });
        }
    }

    /// Runs the load, the faults and the repair, and ends the load. Returns how long the recovery took.
    fn under_load(
        &mut self,
        round: u64,
        topic: &str,
        history: &History,
        steps: &[Step],
        random: &mut Random,
    ) -> Duration {
        let (writing_ends, watching_ends, ends) =
            (AtomicBool::new(false), AtomicBool::new(false), Ends::default());
        let brokers = &self.brokers.clone();
        let nodes = self.stage.nodes();
        self.foreign().begin(topic, PARTITIONS);
        // ZooKeeper mode has only classic groups.
        let is_classic = round.is_multiple_of(2) || self.stage.has_zookeeper();
        let protocol = if is_classic { "classic" } else { "consumer" };
        let mut recovered = Duration::ZERO;
        let beside = self.clients_beside(topic, history, random);
        std::thread::scope(|scope| {
            let (stop, watched, ends) = (&writing_ends, &watching_ends, &ends);
            // The flags must also be set if this thread panics. Otherwise the other threads never end.
            let _end = AtEnd { flags: [stop, watched], ends };
            let work = Work { brokers, topic, partitions: PARTITIONS, history };
            let mut writers = vec![scope.spawn(move || work.produce(stop))];
            scope.spawn(move || work.consume(protocol, ends));
            for (process, (partition, care)) in (1..).zip(PRODUCERS) {
                let (place, random) = (PartitionId::new(topic, *partition), random.fork());
                let mut producer = Producer::new(process, place, *care, brokers, history, random);
                writers.push(scope.spawn(move || producer.run(stop)));
            }
            for (process, anywhere) in [(50, false), (51, false), (60, true)] {
                let own = (0..PARTITIONS).filter(move |p| anywhere || p % 2 == process as i32 % 2);
                let mut reader = Reader::new(process, topic, own, anywhere, brokers, history, random.fork());
                scope.spawn(move || reader.run(ends));
            }
            let (maker, prefix) = (random.fork(), format!("made-{topic}"));
            writers.push(scope.spawn(move || observer::make_topics(brokers, &prefix, history, maker, stop)));
            writers.extend(beside.into_iter().map(|client| scope.spawn(move || client(stop))));
            scope.spawn(|| observer::watch(&nodes, topic, history, watched));

            self.break_and_mend(steps, topic, history);
            recovered = self.recover(topic, history, random);
            // If the recovery failed, there is no point in waiting for the rest.
            if recovered >= limits().recovered {
                self.judge(round, topic, history, &["service returns"]);
            }
            std::thread::sleep(AFTERWARDS);
            stop.store(true, Ordering::Relaxed);
            writers.into_iter().for_each(|writer| writer.join().expect("a client does not fail"));
            self.foreign().flush();
            let reached = self.ends(topic);
            *ends.lock().expect("nobody panicked") = Some(reached.clone());
            let reached: Vec<i64> = reached.into_values().collect();
            let behind = self.foreign().finish(topic, &reached, history);
            assert_eq!(behind, "", "librdkafka's consumer does not reach the ends of {topic}");
        });
        recovered
    }

    /// Creates the topics beside that of a round, and returns their clients.
    fn clients_beside(&self, topic: &str, history: &History, random: &mut Random) -> Vec<Beside> {
        let mut clients: Vec<Beside> = Vec::new();
        let mut add = |topic: String, client: fn(&Addresses, &str, &History, Random, &AtomicBool)| {
            let (brokers, history, random) = (self.brokers.clone(), history.clone(), random.fork());
            clients.push(Box::new(move |stop| client(&brokers, &topic, &history, random, stop)));
        };
        if self.is_all_ours() {
            self.create_topic(&compacted::topic_beside(topic), 1, compacted::SETTINGS);
            add(compacted::topic_beside(topic), compacted::transact);
            let replace = match self.stage.has_zookeeper() {
                true => successors::replace_topic::<true>,
                false => successors::replace_topic::<false>,
            };
            add(format!("replaced-{topic}"), replace);
        }
        // ZooKeeper mode has no share groups.
        if self.is_all_ours() && !self.stage.has_zookeeper() {
            let shared = format!("shared-{topic}");
            self.create_topic(&shared, 1, &[]);
            add(shared, |brokers, topic, history, random, stop| {
                Sharers::new(brokers, topic, history, random).run(stop)
            });
        }
        clients
    }

    fn break_and_mend(&mut self, steps: &[Step], topic: &str, history: &History) {
        for (index, step) in steps.iter().enumerate() {
            std::thread::sleep(Duration::from_millis(step.after_ms));
            if step.mend_before {
                self.stage.repair(history);
                std::thread::sleep(Duration::from_millis(step.after_ms));
            }
            println!("    {} for {} ms", self.stage.cause(step, topic, history), step.lasts_ms);
            let is_last = index + 1 == steps.len();
            let waits = if is_last || steps[index + 1].mend_before { step.lasts_ms } else { 0 };
            std::thread::sleep(Duration::from_millis(waits));
        }
        self.stage.repair(history);
        history.add(Event::Healed { at: now() });
    }

    /// Waits until every partition accepts writes and has all its replicas in sync. If a partition does not recover,
    /// its event is missing in the history.
    fn recover(&mut self, topic: &str, history: &History, random: &mut Random) -> Duration {
        let started = Instant::now();
        let mut missing: Vec<PartitionId> =
            (0..PARTITIONS).map(|partition| PartitionId::new(topic, partition)).collect();
        let mut probes: BTreeMap<i32, Producer> = BTreeMap::new();
        for place in &missing {
            let process = PROBE + place.partition as u32;
            let probe =
                Producer::new(process, place.clone(), Care::Once, &self.brokers, history, random.fork());
            probes.insert(place.partition, probe);
        }
        while !missing.is_empty() && started.elapsed() < limits().recovered {
            missing.retain(|place| {
                let probe = probes.get_mut(&place.partition).expect("one for each");
                let is_back = self.is_in_sync(place) && probe.try_once();
                if is_back {
                    history.add(Event::Writable { at: now(), place: place.clone() });
                }
                !is_back
            });
            std::thread::sleep(LOOK_AGAIN);
        }
        let recovered = started.elapsed();
        self.stage.check_nodes(history);
        recovered
    }

    fn connect(&self, broker: usize, limit: Duration) -> Option<Wire> {
        let (_, address) = self.brokers.iter().find(|(id, _)| *id == broker)?;
        Wire::connect_within(address, limit, limit).ok()
    }

    /// A partition in the metadata of a broker.
    fn view(&self, broker: usize, place: &PartitionId) -> Option<PartitionView> {
        partition_view(&mut self.connect(broker, Duration::from_millis(500))?, &place.topic, place.partition)
    }

    /// Whether all brokers report all replicas as in sync.
    fn is_in_sync(&self, place: &PartitionId) -> bool {
        let is_full = |view: PartitionView| view.leader.is_some() && view.isr.len() == 3;
        self.brokers.iter().all(|(broker, _)| self.view(*broker, place).is_some_and(is_full))
    }

    /// The end offsets of the partitions, from their leaders.
    fn ends(&self, topic: &str) -> BTreeMap<i32, i64> {
        let end = |partition| {
            until_ok(&format!("{topic}-{partition} has an end"), || {
                let view = self.view(self.brokers[0].0, &PartitionId::new(topic, partition));
                let leader = view.and_then(|view| Some((view.leader?, view.epoch)));
                let asked = leader.and_then(|(leader, epoch)| {
                    let mut wire = self.connect(leader, WAIT_TIMEOUT)?;
                    latest(&mut wire, &PartitionId::new(topic, partition), epoch, 0).ok()
                });
                asked.map(|end| (partition, end)).ok_or_else(|| format!("leader and epoch {leader:?}"))
            })
        };
        (0..PARTITIONS).map(end).collect()
    }

    /// Reads every replica, and the topic list of every broker.
    fn look(&mut self, topic: &str, history: &History, time: u32) {
        let ends = self.ends(topic);
        for (partition, end) in &ends {
            let place = PartitionId::new(topic, *partition);
            for broker in &self.brokers {
                let process = WHOLE + time * 1000 + *partition as u32 * 10 + broker.0 as u32;
                read_whole(process, &place, broker, *end, history);
            }
            self.copy(&place, history);
        }
        if self.is_all_ours() {
            compacted::read_tables(&self.brokers, &compacted::topic_beside(topic), history);
        }
        observer::list_topics(&self.brokers, history);
    }

    /// Notes the content of the replicas on the disks. First waits until they are equal, or until the time is over.
    fn copy(&self, place: &PartitionId, history: &History) {
        let deadline = Instant::now() + Duration::from_secs(20);
        let start = history.common_start(place);
        let copies = || -> Vec<(usize, Chain)> {
            let chain =
                |id| chain(&log_bytes(&self.stage.log_dir(id, place), &place.topic, place.partition), start);
            self.brokers.iter().map(|(id, _)| (*id, chain(*id))).collect()
        };
        let mut found = copies();
        while found.iter().any(|(_, chain)| *chain != found[0].1) && Instant::now() < deadline {
            std::thread::sleep(LOOK_AGAIN);
            found = copies();
        }
        for (node, chain) in found {
            history.add(Event::Copied { place: place.clone(), node, chain });
        }
    }

    /// Checks all rules, or only the rules in `only`.
    fn judge(&mut self, round: u64, topic: &str, history: &History, only: &[&str]) {
        let mut events = history.events();
        for event in &mut events {
            if let Event::Polled { source: Some(node), high_watermark, .. } = event
                && self.stage.is_apache(*node)
            {
                // Apache Kafka reads the records after the high watermark that it tells.
                *high_watermark = None;
            }
        }
        let mut found = violations(&events, limits());
        found.retain(|what| only.is_empty() || only.iter().any(|rule| what.starts_with(rule)));
        if found.is_empty() {
            return;
        }
        let path = self.keep(topic, history);
        let shown = found.iter().take(SHOWN).map(String::as_str).collect::<Vec<_>>().join("\n");
        let mode = if self.stage.has_zookeeper() { " --mode zookeeper" } else { "" };
        panic!(
            "round {round}: {} violations\n{shown}\nhistory and output of the nodes: {}\n\
             replay: MINIKAFKA_SEED={} cargo xtask soak chaos --rounds {} --first-round {round}{mode}{}",
            found.len(),
            path.display(),
            self.seed,
            round + 1,
            self.options,
        );
    }

    /// Saves the history and the output of the nodes.
    fn keep(&self, name: &str, history: &History) -> PathBuf {
        let mode = if self.stage.has_zookeeper() { "zookeeper" } else { "kraft" };
        let dir = setup::target().join(format!("chaos/{mode}-{name}"));
        fs::create_dir_all(&dir).expect("a directory for the history");
        let file = fs::File::create(dir.join("history")).expect("a file for the history");
        history.write(&mut std::io::BufWriter::new(file)).expect("the history can be written");
        for (id, output) in (1..).zip(self.stage.outputs()) {
            let path = dir.join(format!("node-{id}.log"));
            fs::write(path, output).expect("the output can be written");
        }
        dir
    }
}

/// Ends the clients when it is dropped, also after a panic.
struct AtEnd<'a> {
    flags: [&'a AtomicBool; 2],
    ends: &'a Ends,
}

impl Drop for AtEnd<'_> {
    fn drop(&mut self) {
        self.flags.iter().for_each(|flag| flag.store(true, Ordering::Relaxed));
        if let Ok(mut ends) = self.ends.lock() {
            ends.get_or_insert_with(|| (0..PARTITIONS).map(|partition| (partition, 0)).collect());
        }
    }
}

/// The limits of the rules. A machine with much other work needs more patience.
fn limits() -> Limits {
    let patience = std::env::var("MINIKAFKA_CHAOS_PATIENCE").ok().and_then(|seconds| seconds.parse().ok());
    let recovered = Duration::from_secs(patience.unwrap_or(RECOVERY_TIMEOUT_S));
    Limits { visible: recovered / 4, recovered }
}

fn in_words(steps: &[Step]) -> String {
    let words = |step: &Step| {
        let mended = if step.mend_before { " once the first is mended" } else { "" };
        format!("{:?} of {:?}{mended}", step.kind, step.who)
    };
    steps.iter().map(words).collect::<Vec<_>>().join(", ")
}

fn acknowledged(events: &[Event]) -> usize {
    let is_acknowledged = |event: &&Event| {
        matches!(
            event,
            Event::Answered { outcome: crate::verify::history::BatchOutcome::Acknowledged { .. }, .. }
        )
    };
    events.iter().filter(is_acknowledged).count()
}

/// Base offset, last offset, leader epoch and checksum of each batch from offset `start` on.
fn chain(log: &[u8], start: i64) -> Chain {
    let (mut chain, mut rest) = (Chain::new(), log);
    while let Ok(Some(size)) = batch::batch_size(rest)
        && size <= rest.len()
    {
        let raw = batch::RawBatch { position: 0, bytes: &rest[..size] };
        let Ok(header) = raw.header() else { break };
        chain.push((header.base_offset, header.next_offset() - 1, header.partition_leader_epoch, header.crc));
        rest = &rest[size..];
    }
    chain.retain(|(_, last, ..)| *last >= start);
    chain
}
