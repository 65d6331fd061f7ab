//! Rounds in which machines lose power, or their disks run full or fail: `cargo xtask soak chaos --faults power|disk`.
//!
//! Each round has a new cluster, with a [`LoopDisk`] for each node and for the ZooKeeper server. So rounds are independent, and
//! several processes can run them side by side. The load has plain and idempotent producers, transactions in a compacted and in
//! an uncompacted topic, offset commits, and topics that are created and deleted.
//!
//! In every round, each node must start again without repairs, no metadata may be lost, and every replica must end up equal to its
//! leader. All other rules of the history apply too, unless several brokers lose unsynced records at once.

mod accident;
mod plan;

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use self::plan::{Accident, After, Cut, Durability, METADATA_MACHINE, Outage, Plan};
use super::breaker::Breaker;
use super::producer::{Care, Producer};
use super::reader::{Ends, Reader};
use super::stage::{Stage, second_log_dir};
use super::{AFTERWARDS, AtEnd, COMBINED, LOOK_AGAIN, PARTITIONS, Run, SHOWN};
use super::{acknowledged, compacted, limits, observer, replicas, sole_replicas, successors};
use crate::cluster::{Cluster, Mode, Role};
use crate::faults::power::{LoopDisk, PrivateMounts};
use crate::node::{NO_SYNCS, Node, Target};
use crate::random::Random;
use crate::verify::history::{Event, History, PartitionId, now, violations};

const TOPIC: &str = "records";
/// A topic with transactions that is not compacted, so only its transaction indexes hide the aborted records.
const TRANSACTIONS: &str = "transactions";
const PRODUCERS: [Care; 3] = [Care::Idempotent, Care::Once, Care::LeaderOnly];
const SEPARATE_CONTROLLER: &[Role] = &[Role::Broker, Role::Broker, Role::Broker, Role::Controller];
/// How long the load continues while replicas are out of sync.
const CATCH_UP: Duration = Duration::from_secs(8);
/// The rules that hold even if acknowledged records are lost.
const LOSSY_RULES: [&str; 2] = ["topics stay:", "service returns:"];

/// Checkpoints, metadata snapshots and segment rolls happen several times in each round.
const SETTINGS: &[(&str, &str)] = &[
    ("log.initial.task.delay.ms", "0"),
    ("log.flush.scheduler.interval.ms", "100"),
    ("log.flush.offset.checkpoint.interval.ms", "250"),
    ("replica.high.watermark.checkpoint.interval.ms", "300"),
    ("replica.fetch.backoff.ms", "100"),
    ("replica.lag.time.max.ms", "10000"),
    ("log.roll.ms", "400"),
    ("offsets.topic.num.partitions", "2"),
    ("metadata.log.segment.ms", "700"),
    ("metadata.log.max.record.bytes.between.snapshots", "4096"),
];

/// Added in rounds with an accident. Disks run full between two checkpoints, and paused followers leave the ISR.
const ACCIDENT_SETTINGS: &[(&str, &str)] =
    &[("replica.high.watermark.checkpoint.interval.ms", "1500"), ("replica.lag.time.max.ms", "2000")];

/// What happens to the machines in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Faults {
    /// They lose power, at least once all together.
    Power,
    /// They lose power, and have Kafka's default of `log.flush.interval.messages`.
    Unsynced,
    /// Their disks run full or fail. Some also lose power.
    Disk,
}

impl Faults {
    /// The value of `--faults`.
    pub fn name(self) -> &'static str {
        match self {
            Faults::Power => "power",
            Faults::Unsynced => "unsynced",
            Faults::Disk => "disk",
        }
    }

    /// Whether several brokers lose unsynced records at once in this round.
    pub fn may_lose_records(self, round: u64) -> bool {
        self == Faults::Unsynced && Durability::without_syncs(round) == Durability::Lossy
    }
}

/// Runs one round, with `more` settings for the nodes. Returns the number of acknowledged batches.
///
/// # Errors
/// The round failed. The directory has the history, the output of the nodes, and their data after each outage and at the end.
pub fn round(
    faults: Faults,
    mode: Mode,
    seed: u64,
    number: u64,
    more: &[(&str, &str)],
) -> Result<usize, PathBuf> {
    let has_zookeeper = matches!(mode, Mode::ZooKeeper(_));
    let mut random = Random::of_round(seed, number);
    let plan = match faults {
        Faults::Power => Plan::with_power_loss(number, Durability::Synced, has_zookeeper, &mut random),
        Faults::Unsynced => {
            Plan::with_power_loss(number, Durability::without_syncs(number), has_zookeeper, &mut random)
        }
        Faults::Disk => Plan::with_accident(number, has_zookeeper, &mut random),
    };
    println!("round {number}: {:?}, {:?}, {} machines", plan.file_system, plan.durability, plan.machines);
    plan.accident.iter().for_each(|accident| println!("    {accident:?}"));
    let name = format!("{}-{number}", faults.name());

    // A separate thread, because it stays in the mount namespace of the round.
    let outcome = thread::scope(|scope| {
        let thread = scope.spawn(|| {
            let mut round = Round::prepare(mode, seed, &plan, more, random);
            catch_unwind(AssertUnwindSafe(|| round.play(&plan))).map_err(|_| round.keep(&name))
        });
        thread.join()
    });
    outcome.unwrap_or_else(|why| std::panic::resume_unwind(why))
}

struct Round {
    /// The disk of each machine, and then that of a second log directory.
    /// They are unmounted before the cluster deletes their mount points.
    disks: Vec<LoopDisk>,
    run: Run<Breaker>,
    mounts: PrivateMounts,
    history: History,
    /// The history of [`TRANSACTIONS`]. A history holds the transactions of only one topic.
    transactions: History,
    random: Random,
    outages: usize,
}

impl Round {
    fn prepare(mode: Mode, seed: u64, plan: &Plan, more: &[(&str, &str)], random: Random) -> Round {
        let mounts = PrivateMounts::enter();
        let mut settings = [super::SETTINGS, SETTINGS].concat();
        settings.extend((plan.durability != Durability::Synced).then_some(NO_SYNCS));
        settings.extend(plan.flushes_periodically.then_some(("log.flush.interval.ms", "150")));
        if plan.accident.is_some() {
            settings.extend(ACCIDENT_SETTINGS);
        }
        if let Some(Accident::Full(full)) = &plan.accident {
            settings.extend(full.reserve.map(|reserve| ("log.dir.reserved.space", reserve)));
        }
        settings.extend(more);

        let is_separate = plan.machines == METADATA_MACHINE && matches!(mode, Mode::KRaft(_));
        let roles = if is_separate { SEPARATE_CONTROLLER } else { COMBINED };
        let mut cluster = Cluster::prepared(&vec![Target::Ours; roles.len()], roles, mode, &settings);
        let mut disks: Vec<_> =
            cluster.nodes.iter().map(|node| mounts.disk(plan.file_system, &node.data())).collect();
        if cluster.has_zookeeper() {
            cluster.zookeeper().kill_all();
            disks.push(mounts.disk(plan.file_system, &cluster.zookeeper().data()));
        }
        if let Some(Accident::Failed(failed)) = &plan.accident {
            let node = cluster.node(failed.broker);
            let second = second_log_dir(&node.data());
            disks.push(mounts.disk(plan.file_system, &second));
            node.set("log.dirs", Some(&format!("{},{}", node.data().display(), second.display())));
        }

        cluster.format();
        let run = Run::on(Box::new(Breaker::of_processes(cluster, roles)), seed, "");
        Round {
            disks,
            run,
            mounts,
            history: History::default(),
            transactions: History::default(),
            random,
            outages: 0,
        }
    }

    /// Panics at a violation.
    fn play(&mut self, plan: &Plan) -> usize {
        self.run.stage.mend(&self.history);
        plan.at_first_start.iter().for_each(|outage| self.cause(outage));
        self.wait_for(After::Ready);
        self.run.create(TOPIC, &self.history);
        self.run.create_topic(&compacted::topic_beside(TOPIC), 1, compacted::SETTINGS);
        self.run.create_topic(TRANSACTIONS, 1, &[("segment.ms", "250")]);
        if plan.loses_only_power() {
            self.run.create_with_replicas(sole_replicas::TOPIC, PARTITIONS, 1, &[("retention.ms", "-1")]);
        }
        self.under_load(plan);

        let history = self.history.clone();
        self.eventually("the replicas differ", limits().visible, |stage| replicas::compare(stage, &history));
        let is_lossy = plan.durability == Durability::Lossy;
        if is_lossy {
            observer::list_topics(&self.run.brokers, &self.history);
        } else {
            self.run.look(TOPIC, &self.history, 0);
            compacted::read_tables(&self.run.brokers, TRANSACTIONS, &self.transactions);
        }
        self.run.stage.note_ends(&self.history);
        let events = self.history.events();
        let mut found = violations(&events, limits());
        let of_transactions = violations(&self.transactions.events(), limits());
        found.extend(of_transactions.iter().map(|what| format!("{what} (topic {TRANSACTIONS})")));
        found.retain(|what| !is_lossy || LOSSY_RULES.iter().any(|rule| what.starts_with(rule)));
        assert!(
            found.is_empty(),
            "{} violations\n{}",
            found.len(),
            found[..found.len().min(SHOWN)].join("\n")
        );
        acknowledged(&events)
    }

    fn under_load(&mut self, plan: &Plan) {
        let (stop, watched, ends) = (&AtomicBool::new(false), &AtomicBool::new(false), &Ends::default());
        let (brokers, nodes) = (&self.run.brokers.clone(), self.run.stage.nodes());
        let (history, transactions) = (&self.history.clone(), &self.transactions.clone());
        let compacted = &compacted::topic_beside(TOPIC);
        thread::scope(|scope| {
            let _end = AtEnd { flags: [stop, watched], ends };
            let [a, b, c, d, e, f] = [(); 6].map(|()| self.random.fork());
            let mut writers = vec![
                scope.spawn(|| compacted::transact(brokers, compacted, history, a, stop)),
                scope.spawn(|| compacted::transact(brokers, TRANSACTIONS, transactions, b, stop)),
                scope.spawn(|| successors::commit_offsets(brokers, TOPIC, history, c, stop)),
                scope.spawn(|| observer::make_topics(brokers, "made", history, d, stop)),
            ];
            for (partition, care) in (0..).zip(PRODUCERS) {
                let (place, random) = (PartitionId::new(TOPIC, partition), self.random.fork());
                let mut producer = Producer::new(partition as u32 + 1, place, care, brokers, history, random);
                writers.push(scope.spawn(move || producer.run(stop)));
            }
            let to_sole_replicas =
                plan.loses_only_power().then(|| scope.spawn(|| sole_replicas::produce(brokers, f, stop)));
            scope.spawn(|| Reader::new(50, TOPIC, 0..PARTITIONS, false, brokers, history, e).run(ends));
            scope.spawn(|| observer::watch(&nodes, TOPIC, history, watched));

            // The internal topics are created on first use, which needs all brokers.
            self.eventually("the load does not start", limits().recovered, |_| {
                let has_commit = history.contains(|event| matches!(event, Event::Committed { .. }));
                ensure(has_commit && transactions.contains(|_| true), "no transaction or no offset commit")
            });
            self.cause_all(plan);
            thread::sleep(AFTERWARDS);
            stop.store(true, Ordering::Relaxed);
            history.add(Event::Healed { at: now() });
            self.wait_for(After::InSync);
            self.run.recover(TOPIC, history, &mut self.random);
            writers.into_iter().for_each(|writer| writer.join().expect("a client does not fail"));
            if let Some(writer) = to_sole_replicas {
                sole_replicas::assert_kept(
                    brokers,
                    self.random.fork(),
                    &writer.join().expect("it does not fail"),
                );
            }
        });
    }

    fn cause_all(&mut self, plan: &Plan) {
        match &plan.accident {
            Some(Accident::Full(full)) => self.run_out_of_space(full),
            Some(Accident::Failed(failed)) => self.fail_directory(failed),
            None => {}
        }

        let outages = &plan.under_load;
        for (index, outage) in outages.iter().enumerate() {
            if index > 0 && outage.after == After::InSync && !self.catches_up() {
                println!(
                    "    the replicas lag behind, so the load ends after {index} of {} outages",
                    outages.len()
                );
                return;
            }
            self.cause(outage);
        }
        self.catches_up();
    }

    /// Whether all replicas get in sync under load. A fetch returns at most one segment of a partition, so on a busy machine
    /// the leader can roll faster than a follower fetches.
    fn catches_up(&mut self) -> bool {
        self.wait_for(After::Ready);
        let started = Instant::now();
        while replicas::leaders_in_sync(&*self.run.stage).is_err() {
            if started.elapsed() > CATCH_UP {
                return false;
            }
            thread::sleep(LOOK_AGAIN.max(started.elapsed() / 10));
        }
        true
    }

    /// Takes the machines down, and spawns their processes again.
    fn cause(&mut self, outage: &Outage) {
        self.wait_for(outage.after);
        thread::sleep(Duration::from_millis(outage.delay_ms));
        println!("    {outage:?}");
        self.assert_alive();
        self.history.add(Event::Faulted { at: now(), what: format!("{outage:?}"), down: 0 });

        self.take_down(&outage.machines, outage.cut);
        thread::sleep(Duration::from_millis(outage.lasts_ms));
        self.run.stage.mend(&self.history);
    }

    fn take_down(&mut self, machines: &[usize], cut: Cut) {
        let cluster = &mut self.run.stage.cluster;
        let nodes: Vec<usize> = machines.iter().copied().filter(|id| *id <= cluster.nodes.len()).collect();
        // The nodes are killed only after the cut, because closing a file can write it back.
        nodes.iter().map(|id| cluster.node(*id)).filter(|node| node.is_running()).for_each(Node::freeze);
        if nodes.len() < machines.len() {
            cluster.zookeeper().kill_all();
        }

        // The disks of a machine are mounted side by side.
        let homes: Vec<_> = machines.iter().map(|id| self.disks[id - 1].path().parent()).collect();
        let disks = self.disks.iter().filter(|disk| homes.contains(&disk.path().parent()));
        if let Cut::Power { written_back_percent, commits_journal } = cut {
            for disk in disks.clone() {
                disk.write_back(written_back_percent, &mut self.random);
                if commits_journal {
                    disk.commit_journal();
                }
                disk.cut_power();
            }
        }
        nodes.iter().for_each(|id| cluster.node_mut(*id).kill());
        if cut != Cut::Kill {
            disks.for_each(LoopDisk::restore_power);
        }

        self.outages += 1;
        machines.iter().for_each(|id| self.save_disk(*id, &format!("after-outage-{}", self.outages)));
    }

    fn wait_for(&mut self, state: After) {
        if state != After::Spawned {
            self.eventually("a node is not ready", limits().recovered, |stage| {
                stage.starting().map_or(Ok(()), |id| Err(io::Error::other(format!("node {id}"))))
            });
        }
        if state == After::InSync {
            self.eventually("not in sync", limits().recovered, |stage| {
                replicas::leaders_in_sync(stage).map(drop)
            });
        }
    }

    /// Repeats a check until it succeeds. Panics after `limit`, or as soon as a node has exited.
    fn eventually(&mut self, failure: &str, limit: Duration, check: impl Fn(&Breaker) -> io::Result<()>) {
        let started = Instant::now();
        while let Err(why) = check(&self.run.stage) {
            self.assert_alive();
            assert!(started.elapsed() < limit, "{failure}: {why}");
            thread::sleep(LOOK_AGAIN.max(started.elapsed() / 10));
        }
    }

    fn assert_alive(&mut self) {
        let deaths = History::default();
        self.run.stage.note_ends(&deaths);
        if let Some(Event::Died { node, why, .. }) = deaths.events().first() {
            panic!("node {node} failed: {why}");
        }
    }

    fn saved_disks(&self) -> PathBuf {
        self.mounts.scratch().join("disks")
    }

    fn save_disk(&self, machine: usize, when: &str) {
        copy(self.disks[machine - 1].path(), &self.saved_disks().join(format!("{machine}-{when}")));
    }

    fn keep(&mut self, name: &str) -> PathBuf {
        self.run.stage.cluster.nodes.iter_mut().for_each(|node| node.kill());
        (1..=self.disks.len()).for_each(|machine| self.save_disk(machine, "at-end"));
        let dir = self.run.keep(name, &self.history);
        copy(&self.saved_disks(), &dir.join("disks"));
        dir
    }
}

/// The result of a check for [`Round::eventually`], with the state to report if it fails.
fn ensure(holds: bool, state: impl Debug) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::Error::other(format!("{state:?}"))) }
}

/// Replaces `to` with a copy of a directory. The copy is only for diagnosis, so a failure is ignored.
fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    let _ = fs::create_dir_all(to).and_then(|()| Command::new("cp").arg("-aT").arg(from).arg(to).status());
}
