//! What a seed stands for: the nodes and their settings, the topics, the clients, and a subset of the faults.

use std::collections::BTreeMap;
use std::fmt;

use crate::fault::Fault;
use crate::invariants::cluster::records::Policy;
use crate::os;
use crate::random::Random;

pub(super) const CLUSTER_ID: &str = "c2ltdWxhdGVkLWNsdXN0ZXI";
pub(super) const BROKER_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
pub(super) const ZOOKEEPER: i32 = 200;
pub(super) const MOUNTS: [&str; 2] = ["/disk-a", "/disk-b"];
/// No wall clock is ever further from the true time.
pub(super) const MAX_CLOCK_ERROR_MS: u64 = 3_000;

pub(super) type Properties = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    KRaft,
    ZooKeeper,
}

#[derive(Clone, Debug)]
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) partitions: i32,
    pub(super) policy: Policy,
    pub(super) segment_bytes: u64,
}

/// The clients of a run. Every partition also has a consumer.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub(super) has_idempotent_producers: bool,
    pub(super) transactional_producers: usize,
    /// Whether they use version 2 of the transaction protocol (KIP-890), which ZooKeeper mode does not have.
    pub(super) has_transactions_v2: bool,
    pub(super) has_offset_commits: bool,
    /// The longest usual pause between two requests of a client.
    pub(super) pause_ms: u64,
    /// For how long the logs stay empty while the first faults happen.
    pub(super) delay_ms: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) mode: Mode,
    pub(super) brokers: Vec<i32>,
    /// A controller that has the id of a broker shares its process.
    pub(super) controllers: Vec<i32>,
    pub(super) is_quorum_dynamic: bool,
    /// Whether the controller keeps eligible leader replicas (KIP-966).
    pub(super) has_elr: bool,
    /// The number of log directories of each broker. Each is on its own disk.
    pub(super) disks: usize,
    /// The properties that differ from seed to seed.
    pub(super) settings: BTreeMap<&'static str, u64>,
    pub(super) topics: Vec<Topic>,
    pub(super) work: Work,
    pub(super) faults: Vec<Fault>,
    pub(super) system: os::Settings,
}

/// Each seed takes one value of each property. Times are much shorter than by default, so that a run has many rounds of
/// everything.
const SETTINGS: &[(&str, &[u64])] = &[
    ("log.cleaner.backoff.ms", &[200, 1_000]),
    ("log.cleaner.delete.retention.ms", &[1_000, 3_000, 86_400_000]),
    ("log.flush.offset.checkpoint.interval.ms", &[500, 3_000, 60_000]),
    ("log.flush.start.offset.checkpoint.interval.ms", &[1_000, 60_000]),
    ("log.index.interval.bytes", &[100, 4_096]),
    ("log.retention.check.interval.ms", &[500, 3_000]),
    ("log.roll.ms", &[1_000, 5_000, 604_800_000]),
    ("log.segment.delete.delay.ms", &[0, 1_000, 60_000]),
    ("metadata.log.max.record.bytes.between.snapshots", &[2_000, 20_000_000]),
    ("metadata.log.segment.ms", &[3_000, 604_800_000]),
    ("metadata.max.idle.interval.ms", &[0, 0, 500]),
    ("leader.imbalance.check.interval.seconds", &[3, 300]),
    ("replica.fetch.max.bytes", &[500, 1_048_576, 1_048_576]),
    ("replica.high.watermark.checkpoint.interval.ms", &[500, 5_000]),
    ("replica.lag.time.max.ms", &[1_000, 3_000]),
];

/// The properties of every node.
const COMMON: &[(&str, &str)] = &[
    ("auto.create.topics.enable", "false"),
    ("broker.heartbeat.interval.ms", "300"),
    ("broker.session.timeout.ms", "1500"),
    ("controller.quorum.election.backoff.max.ms", "300"),
    ("controller.quorum.election.timeout.ms", "400"),
    ("controller.quorum.fetch.timeout.ms", "1000"),
    ("controller.quorum.request.timeout.ms", "1000"),
    ("log.cleaner.min.cleanable.ratio", "0.05"),
    ("log.initial.task.delay.ms", "0"),
    ("metadata.max.retention.bytes", "1000"),
    ("offsets.commit.timeout.ms", "1500"),
    ("offsets.topic.num.partitions", "1"),
    ("replica.fetch.backoff.ms", "100"),
    ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ("replica.socket.timeout.ms", "2000"),
    ("request.timeout.ms", "2000"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000"),
    ("transaction.state.log.num.partitions", "1"),
];

impl Plan {
    /// `favoured` makes up half of the faults, whatever the seed has enabled.
    pub(super) fn new(mode: Mode, favoured: Option<Fault>, random: &mut Random) -> Self {
        let brokers: Vec<i32> = (1..=random.pick(&[1, 3, 3, 3, 3, 4])).collect();
        let controllers = match (mode, random.within(0..=5)) {
            (Mode::ZooKeeper, _) => Vec::new(),
            (Mode::KRaft, 0) => vec![101, 102, 103],
            (Mode::KRaft, 1 | 2) => vec![101],
            (Mode::KRaft, _) => brokers.iter().copied().take(3).collect(),
        };

        let mut settings: BTreeMap<_, _> =
            SETTINGS.iter().map(|(key, values)| (*key, random.pick(values))).collect();
        settings.extend(random.pick(&[
            None,
            None,
            Some(("log.flush.interval.messages", 1)),
            Some(("log.flush.interval.ms", 1_000)),
        ]));

        let transactional_producers = random.pick(&[0, 1, 1, 2]);
        let work = Work {
            has_idempotent_producers: transactional_producers == 0 || !random.one_in(3),
            transactional_producers,
            has_transactions_v2: mode == Mode::KRaft && !random.one_in(3),
            has_offset_commits: random.one_in(2),
            pause_ms: random.pick(&[100, 300, 600]),
            delay_ms: random.pick(&[0, 0, 0, 5_000]),
        };
        let system = os::Settings {
            processors: random.pick(&[1, 2]),
            preemption: random.pick(&[0, 20, 200]),
            pause_us: random.pick(&[100, 5_000, 50_000]),
            packet_us: random.pick(&[200, 3_000, 30_000]),
            sync_us: random.pick(&[500, 10_000, 60_000]),
            ..os::Settings::default()
        };

        let (is_quorum_dynamic, disks, topics) = (random.one_in(4), random.pick(&[1, 2]), topics(random));
        let (faults, has_elr) = (faults(favoured, random), mode == Mode::KRaft && !random.one_in(4));
        Self {
            mode,
            brokers,
            controllers,
            is_quorum_dynamic,
            has_elr,
            disks,
            settings,
            topics,
            work,
            faults,
            system,
        }
    }

    /// The ids of all machines that run a server.
    pub(super) fn nodes(&self) -> Vec<i32> {
        let mut nodes = self.brokers.clone();
        nodes.extend(self.controllers.iter().filter(|id| !self.brokers.contains(id)));
        nodes.extend((self.mode == Mode::ZooKeeper).then_some(ZOOKEEPER));
        nodes
    }

    pub(super) fn replication_factor(&self) -> usize {
        self.brokers.len().min(3)
    }

    pub(super) fn min_isr(&self) -> usize {
        self.replication_factor().min(2)
    }

    /// Whether a record is on the disks of its replicas before it is acknowledged.
    pub(super) fn syncs_every_write(&self) -> bool {
        self.settings.contains_key("log.flush.interval.messages")
    }

    pub(super) fn mounts(&self, id: i32) -> &'static [&'static str] {
        &MOUNTS[..if self.brokers.contains(&id) { self.disks } else { 1 }]
    }

    pub(super) fn properties(&self, id: i32) -> Properties {
        let mut properties = Properties::new();
        let mut set =
            |key: &str, value: &dyn ToString| drop(properties.insert(key.to_owned(), value.to_string()));
        if id == ZOOKEEPER {
            set("dataDir", &format!("{}/zookeeper", MOUNTS[0]));
            set("clientPortAddress", &host(id));
            set("clientPort", &2181);
            set("tickTime", &200);
            set("snapCount", &100);
            return properties;
        }

        COMMON.iter().for_each(|(key, value)| set(key, value));
        self.settings.iter().for_each(|(key, value)| set(key, value));
        set("log.dirs", &join(self.mounts(id), |mount| format!("{mount}/logs")));
        set("broker.rack", &format!("rack-{id}"));

        let (replicas, min_isr) = (self.replication_factor(), self.min_isr());
        set("offsets.topic.replication.factor", &replicas);
        set("transaction.state.log.replication.factor", &replicas);
        set("transaction.state.log.min.isr", &min_isr);
        set("min.insync.replicas", &min_isr);

        let roles = [
            ("broker", "PLAINTEXT", BROKER_PORT, &self.brokers),
            ("controller", "CONTROLLER", CONTROLLER_PORT, &self.controllers),
        ];
        let roles: Vec<_> = roles.into_iter().filter(|(.., members)| members.contains(&id)).collect();
        set("listeners", &join(&roles, |(_, name, port, _)| format!("{name}://{}:{port}", host(id))));
        if self.mode == Mode::ZooKeeper {
            set("broker.id", &id);
            set("zookeeper.connect", &format!("{}:2181", host(ZOOKEEPER)));
            set("zookeeper.session.timeout.ms", &1_500);
            return properties;
        }

        set("node.id", &id);
        set("process.roles", &join(&roles, |(role, ..)| (*role).to_owned()));
        set("controller.listener.names", &"CONTROLLER");
        if self.is_quorum_dynamic {
            set(
                "controller.quorum.bootstrap.servers",
                &join(&self.controllers, |id| controller_address(*id)),
            );
        } else {
            set(
                "controller.quorum.voters",
                &join(&self.controllers, |id| format!("{id}@{}", controller_address(*id))),
            );
        }
        properties
    }

    /// The option `--initial-controllers` for formatting a node.
    pub(super) fn initial_controllers(&self, id: i32) -> Option<String> {
        let voter = |id: &i32| {
            let directory = protocol::base64_id(uuid::Uuid::from_u64_pair(1, id.unsigned_abs().into()));
            format!("{id}@{}:{directory}", controller_address(*id))
        };
        (self.is_quorum_dynamic && self.controllers.contains(&id)).then(|| join(&self.controllers, voter))
    }
}

pub(super) fn host(id: i32) -> String {
    format!("10.0.0.{id}")
}

fn controller_address(id: i32) -> String {
    format!("{}:{CONTROLLER_PORT}", host(id))
}

fn join<T>(items: &[T], text: impl Fn(&T) -> String) -> String {
    items.iter().map(text).collect::<Vec<_>>().join(",")
}

/// The first topic has two partitions, and the others have one.
fn topics(random: &mut Random) -> Vec<Topic> {
    let mut all = [
        ("orders", Policy::Keep),
        ("accounts", Policy::Compact),
        ("clicks", Policy::Expire { after_ms: 6_000 }),
    ];
    random.shuffle(&mut all[..2]);
    if random.one_in(5) {
        all.rotate_right(1);
    }

    let count = random.pick(&[1, 2, 2, 3]);
    let topic = |(at, (name, policy))| Topic {
        name,
        partitions: if at == 0 { 2 } else { 1 },
        policy,
        segment_bytes: random.pick(&[1_500, 5_000, 20_000]),
    };
    all.into_iter().take(count).enumerate().map(topic).collect()
}

/// A few faults meet each other more often than many do, so most seeds have few.
fn faults(favoured: Option<Fault>, random: &mut Random) -> Vec<Fault> {
    let mut faults = Fault::ALL.to_vec();
    random.shuffle(&mut faults);
    faults.truncate(random.pick(&[2, 3, 5, 8, 12]));
    faults.push(random.pick(&[Fault::Kill, Fault::PowerLoss]));
    faults.extend(random.pick(&[None, Some(Fault::Writeback)]));
    if let Some(favoured) = favoured {
        faults.resize(2 * faults.len(), favoured);
    }
    faults
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { mode, brokers, controllers, disks, has_elr, .. } = self;
        writeln!(
            f,
            "cluster:  {mode:?} mode, brokers {brokers:?}, controllers {controllers:?}, log directories: {disks}, ELR: {has_elr}"
        )?;
        writeln!(
            f,
            "topics:   {}",
            join(&self.topics, |topic| format!("{} ({:?})", topic.name, topic.policy))
        )?;
        writeln!(f, "clients:  {:?}", self.work)?;
        let settings: Vec<String> =
            self.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
        write!(f, "settings: {}", settings.join(" "))
    }
}
