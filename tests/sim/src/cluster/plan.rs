//! What a seed stands for: the nodes and their settings, the topics, a few features, and a short list of faults.
//!
//! A few features and faults meet each other more often than many do, and a short run costs less. So each plan is small.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::fault::Fault;
use crate::feature::Feature;
use crate::invariants::cluster::records::Policy;
use crate::options::Options;
use crate::os;
use crate::random::Random;

pub(super) const CLUSTER_ID: &str = "c2ltdWxhdGVkLWNsdXN0ZXI";
pub(super) const ZOOKEEPER: i32 = 200;
pub(super) const MOUNTS: [&str; 2] = ["/disk-a", "/disk-b"];
/// No wall clock is ever further from the true time.
pub(super) const MAX_CLOCK_ERROR_MS: u64 = 3_000;
/// The topic that is grown, deleted and created again.
pub(super) const CHANGING_TOPIC: &str = "drafts";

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

/// How the clients of a run behave.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub(super) transactional_producers: usize,
    /// Whether they use version 2 of the transaction protocol (KIP-890), which ZooKeeper mode does not have.
    pub(super) has_transactions_v2: bool,
    /// The longest usual pause between two requests of a client.
    pub(super) pause_ms: u64,
    /// For how long the logs stay empty while the first faults happen.
    pub(super) delay_ms: u64,
}

/// One fault. It makes its own random choices, so they stay the same when other steps are removed.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) number: usize,
    pub(super) fault: Fault,
    pub(super) random: Random,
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
    pub(super) features: BTreeSet<Feature>,
    pub(super) steps: Vec<Step>,
    pub(super) system: os::Settings,
}

/// Each seed takes one value of each property. Times are much shorter than by default, so that a run has many rounds of
/// everything.
const SETTINGS: &[(&str, &[u64])] = &[
    ("group.consumer.session.timeout.ms", &[1_500, 3_500]),
    ("group.initial.rebalance.delay.ms", &[0, 300]),
    ("log.check.interval.ms", &[1_000, 1_000, 604_800_000]),
    ("log.cleaner.backoff.ms", &[200, 1_000]),
    ("log.cleaner.delete.retention.ms", &[1_000, 1_000, 3_000, 86_400_000]),
    ("log.flush.offset.checkpoint.interval.ms", &[500, 3_000, 60_000]),
    ("log.flush.start.offset.checkpoint.interval.ms", &[1_000, 60_000]),
    ("log.index.interval.bytes", &[100, 4_096]),
    ("log.retention.check.interval.ms", &[300, 1_500]),
    ("log.roll.ms", &[700, 3_000, 604_800_000]),
    ("log.segment.delete.delay.ms", &[0, 1_000, 60_000]),
    ("metadata.log.max.record.bytes.between.snapshots", &[500, 2_000, 20_000_000]),
    ("metadata.log.segment.ms", &[1_000, 604_800_000]),
    ("metadata.max.idle.interval.ms", &[0, 0, 500]),
    ("leader.imbalance.check.interval.seconds", &[3, 300]),
    ("replica.fetch.max.bytes", &[500, 1_048_576, 1_048_576]),
    ("replica.high.watermark.checkpoint.interval.ms", &[500, 5_000]),
    ("replica.lag.time.max.ms", &[1_000, 3_000]),
];

/// Kafka's default, which half of the plans have.
const NO_SYNCS: (&str, u64) = ("log.flush.interval.messages", i64::MAX.unsigned_abs());

/// A plan with a slow network leaves out these features, which change leaders or the group on purpose, or need clients
/// that misbehave.
const UNSTEADY_FEATURES: [Feature; 3] = [Feature::Outage, Feature::TopicChanges, Feature::Zombies];
/// It also has Kafka's defaults for these timeouts.
const STEADY_SETTINGS: [(&str, u64); 2] =
    [("group.consumer.session.timeout.ms", 45_000), ("replica.lag.time.max.ms", 30_000)];

impl Plan {
    pub(super) fn new(mode: Mode, options: &Options, random: &mut Random) -> Self {
        let brokers: Vec<i32> = (1..=random.pick(&[1, 3, 3, 3, 3, 3, 4, 4])).collect();
        let controllers = match (mode, random.within(0..=5)) {
            (Mode::ZooKeeper, _) => Vec::new(),
            (Mode::KRaft, 0) => vec![101, 102, 103],
            (Mode::KRaft, 1 | 2) => vec![101],
            (Mode::KRaft, _) => brokers.iter().copied().take(3).collect(),
        };

        let mut settings: BTreeMap<_, _> =
            SETTINGS.iter().map(|(key, values)| (*key, random.pick(values))).collect();
        let (syncs, flush_ms) =
            random.pick(&[(false, None), (true, None), (true, None), (false, Some(1_000))]);
        settings.extend((!syncs).then_some(NO_SYNCS));
        settings.extend(flush_ms.map(|ms| ("log.flush.interval.ms", ms)));

        let work = Work {
            transactional_producers: random.pick(&[1, 2]),
            has_transactions_v2: mode == Mode::KRaft && !random.one_in(4),
            pause_ms: random.pick(&[200, 400, 700]),
            delay_ms: if random.one_in(10) { 3_000 } else { 0 },
        };
        let system = os::Settings {
            processors: random.pick(&[1, 1, 2]),
            preemption: random.pick(&[0, 20, 200]),
            pause_us: random.pick(&[100, 5_000, 50_000]),
            packet_us: random.pick(&[200, 3_000, 30_000]),
            sync_us: random.pick(&[500, 10_000, 60_000]),
            ..os::Settings::default()
        };

        let mut features = features(mode, &options.with, random);
        let (topics, mut steps) =
            (topics(&features, random), steps(options.fault, brokers.len() > 3, &features, random));
        let disks =
            if steps.iter().any(|step| step.fault == Fault::MoveReplica) || random.one_in(3) { 2 } else { 1 };
        let (is_quorum_dynamic, has_elr) = (random.one_in(4), mode == Mode::KRaft && !random.one_in(4));

        if features.contains(&Feature::SlowNetwork) {
            features.retain(|feature| !UNSTEADY_FEATURES.contains(feature));
            settings.extend(STEADY_SETTINGS);
            steps.clear();
        }

        // Shrinking comes last, so that it changes no other choice.
        features.retain(|feature| options.without.iter().all(|part| part != feature.name()));
        steps.retain(|step| !options.without.contains(&step.number.to_string()));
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
            features,
            steps,
            system,
        }
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    pub(super) fn has_fault(&self, faults: &[Fault]) -> bool {
        self.steps.iter().any(|step| faults.contains(&step.fault))
    }

    pub(super) fn has_members(&self) -> bool {
        has_members(&self.features)
    }

    pub(super) fn max_clock_error_ms(&self) -> u64 {
        if self.has_fault(&[Fault::ClockJump]) { MAX_CLOCK_ERROR_MS } else { 0 }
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
        !self.settings.contains_key(NO_SYNCS.0)
    }

    pub(super) fn mounts(&self, id: i32) -> &'static [&'static str] {
        &MOUNTS[..if self.brokers.contains(&id) { self.disks } else { 1 }]
    }
}

fn has_members(features: &BTreeSet<Feature>) -> bool {
    features.contains(&Feature::ClassicMembers) || features.contains(&Feature::ConsumerMembers)
}

/// The percentage of plans that draw a feature.
fn share(feature: Feature) -> u64 {
    match feature {
        Feature::Producers | Feature::Transactions | Feature::Zombies => 50,
        Feature::Lookups | Feature::StaticMembers | Feature::ConsumerMembers => 35,
        Feature::OffsetCommits | Feature::Outage | Feature::FinalRestart => 30,
        Feature::Compression | Feature::ClassicMembers | Feature::TopicChanges | Feature::LeaderAcks => 25,
        Feature::OldRecords | Feature::ConfigChanges | Feature::FetchSessions | Feature::WeekPasses => 15,
        Feature::Reserve | Feature::ProducerExpiry => 10,
        Feature::UncleanElections | Feature::SlowNetwork => 5,
    }
}

fn features(mode: Mode, wanted: &[Feature], random: &mut Random) -> BTreeSet<Feature> {
    let drawn = Feature::ALL.iter().copied().filter(|feature| random.within(1..=100) <= share(*feature));
    let mut features: BTreeSet<Feature> = drawn.chain(wanted.iter().copied()).collect();
    features.extend(wanted.contains(&Feature::Zombies).then_some(Feature::Transactions));
    features.extend(wanted.contains(&Feature::StaticMembers).then_some(Feature::ClassicMembers));
    if mode == Mode::ZooKeeper {
        features.remove(&Feature::ConsumerMembers);
    }

    let has_members = has_members(&features);
    if !has_members {
        features.remove(&Feature::StaticMembers);
    }
    if !features.contains(&Feature::Transactions) {
        features.remove(&Feature::Zombies);
        features.extend((!has_members).then_some(Feature::Producers));
    }
    features
}

/// Groups commit to the first topic, so it has several partitions in a plan with members.
fn topics(features: &BTreeSet<Feature>, random: &mut Random) -> Vec<Topic> {
    let mut all = vec![("orders", Policy::Keep), ("accounts", Policy::Compact)];
    random.shuffle(&mut all);
    all.insert(
        random.pick(&[0, 1, 2, 2, 2]),
        ("clicks", Policy::Expire { after_ms: random.pick(&[1_000, 4_000]) }),
    );

    // Compaction cannot be undone when an unclean election truncates the log, in Apache Kafka either.
    all.retain(|(_, policy)| *policy != Policy::Compact || !features.contains(&Feature::UncleanElections));
    all.truncate(random.pick(&[1, 2]));

    let topic = |(at, (name, policy))| Topic {
        name,
        partitions: if at == 0 { random.pick(&[1, 2]) + i32::from(has_members(features)) } else { 1 },
        policy,
        segment_bytes: random.pick(&[700, 700, 2_000, 20_000]),
    };
    all.into_iter().enumerate().map(topic).collect()
}

/// `favoured` makes up half of the faults, whatever the seed has drawn.
fn steps(
    favoured: Option<Fault>,
    has_spare_broker: bool,
    features: &BTreeSet<Feature>,
    random: &mut Random,
) -> Vec<Step> {
    let mut faults = Fault::ALL.to_vec();
    faults.retain(|fault| *fault != Fault::LowDisk);
    random.shuffle(&mut faults);
    faults.truncate(random.pick(&[1, 2, 3, 5]));

    // Most bugs need a leader that changes, or a message that comes late.
    faults.push(random.pick(&[Fault::Kill, Fault::Kill, Fault::PowerLoss, Fault::Restart]));
    faults.push(random.pick(&[Fault::Failovers, Fault::LeaderMoves]));
    faults.push(random.pick(&[Fault::Partition, Fault::FlakyNetwork, Fault::FlakyNetwork, Fault::Freeze]));
    faults.extend(random.one_in(3).then_some(Fault::DeleteRecords));
    if has_spare_broker {
        faults.extend([Fault::Reassignment; 2]);
    }
    if features.contains(&Feature::Reserve) {
        faults.extend([Fault::LowDisk; 2]);
    }
    if let Some(favoured) = favoured {
        faults.resize(2 * faults.len(), favoured);
    }

    let count = random.pick(&[3, 5, 7, 10]);
    (1..=count).map(|number| Step { number, fault: random.pick(&faults), random: random.fork() }).collect()
}

fn words<T>(items: impl IntoIterator<Item = T>, word: impl Fn(T) -> String) -> String {
    items.into_iter().map(word).collect::<Vec<_>>().join(" ")
}

/// Shrinking reads the lines with the features and the steps.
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
            words(&self.topics, |topic| format!("{} ({:?})", topic.name, topic.policy))
        )?;
        writeln!(f, "clients:  {:?}", self.work)?;
        writeln!(f, "settings: {}", words(&self.settings, |(key, value)| format!("{key}={value}")))?;
        writeln!(f, "features: {}", words(&self.features, |feature| feature.name().to_owned()))?;
        write!(f, "steps:    {}", words(&self.steps, |step| format!("{}:{}", step.number, step.fault.name())))
    }
}
