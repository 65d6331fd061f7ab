//! Runs a range of rounds, as the environment asks, and continues after a failed one.
//!
//! - `MINIKAFKA_CHAOS_FIRST`, `MINIKAFKA_CHAOS_ROUNDS`: the first round, and the end of the range.
//! - `MINIKAFKA_CHAOS_SETTINGS`: additional settings of the nodes. With
//!   `min.insync.replicas=1,unclean.leader.election.enable=true` records are lost, and the rules find them.
//! - `MINIKAFKA_CHAOS_PATIENCE`: how many seconds the recovery may take, for a machine that has much other work.
//! - `MINIKAFKA_CHAOS_BESIDE_APACHE`: the second broker is Apache Kafka, in rounds with process faults.
//! - `MINIKAFKA_SEED`: the seed. Together with the number of a round, it decides what the round does.

use std::time::Instant;

use super::machines::{self, Faults};
use super::{APART, COMBINED, Run};
use crate::cluster::{Layout, Mode};
use crate::needs::Need;
use crate::node::Target;

/// The default seed. With it, a round does the same on every machine.
const SEED: u64 = 1;
/// The most rounds on one cluster.
const ROUNDS_EACH: u64 = 10;

/// The kind of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Mostly process and network faults, on a cluster that lives for several rounds.
    Process,
    /// Faults on a new cluster with loop devices.
    Machines(Faults),
}

impl Kind {
    /// The kind of a round in the mix of all faults. No round of the mix may lose acknowledged records.
    pub fn in_mix(round: u64) -> Kind {
        match round % ROUNDS_EACH {
            _ if is_beside_apache() || !Need::Root.is_met() || !Need::LoopDevices.is_met() => Kind::Process,
            0..=2 => Kind::Process,
            4 => Kind::Machines(Faults::Power),
            5 if !Faults::Unsynced.may_lose_records(round) => Kind::Machines(Faults::Unsynced),
            _ => Kind::Machines(Faults::Disk),
        }
    }
}

/// Runs the rounds that the environment asks for, or else `few`. Panics at the end if any failed.
pub fn run(mode: Mode, few: &[u64], kind: impl Fn(u64) -> Kind) {
    let seed = number("MINIKAFKA_SEED").unwrap_or(SEED);
    let more = std::env::var("MINIKAFKA_CHAOS_SETTINGS").unwrap_or_default();
    let more: Vec<(&str, &str)> = more.split(',').filter_map(|pair| pair.split_once('=')).collect();
    let (first, end) = (number("MINIKAFKA_CHAOS_FIRST").unwrap_or(0), number("MINIKAFKA_CHAOS_ROUNDS"));
    let rounds = end.map_or_else(|| few.to_vec(), |end| (first..end).collect());

    let shares_cluster = |a: &u64, b: &u64| {
        let are_close = end.is_none() || a / ROUNDS_EACH == b / ROUNDS_EACH;
        are_close && [kind(*a), kind(*b)] == [Kind::Process; 2]
    };
    let (started, mut failed) = (Instant::now(), Vec::new());
    for chunk in rounds.chunk_by(shares_cluster) {
        let has_passed = match kind(chunk[0]) {
            Kind::Process => on_one_cluster(mode, seed, chunk, &more),
            Kind::Machines(faults) => on_machines(faults, mode, seed, chunk[0], &more),
        };
        if !has_passed {
            failed.push(chunk);
        }
    }

    assert!(failed.is_empty(), "these rounds failed, grouped by cluster: {failed:?}");
    println!("{} rounds passed in {:.1?}", rounds.len(), started.elapsed());
}

/// The number of the first round decides the roles of the nodes. In ZooKeeper mode, there are no separate controllers.
fn on_one_cluster(mode: Mode, seed: u64, rounds: &[u64], more: &[(&str, &str)]) -> bool {
    let is_apart = matches!(mode, Mode::KRaft(_)) && rounds[0] / ROUNDS_EACH % 3 == 2;
    let roles = if is_apart { APART } else { COMBINED };
    let (mut targets, mut more) = (vec![Target::Ours; roles.len()], more.to_vec());
    if is_beside_apache() {
        targets[1] = Target::Apache;
        // One large fetch would fill the index, and a follower of Apache Kafka gives up its partition then.
        more.push(("log.index.size.max.bytes", "1048576"));
    }

    let play = || {
        let mut run = Run::start(seed, Layout { targets: &targets, roles, mode }, &more);
        for round in rounds {
            run.round(*round);
        }
        run.finish();
    };
    // A separate thread, because it stays in the network that the run creates.
    match std::thread::scope(|scope| scope.spawn(play).join()) {
        Ok(()) => true,
        Err(why) if why.is::<Need>() => std::panic::resume_unwind(why),
        Err(_) => {
            println!("one of the rounds {rounds:?} FAILED");
            false
        }
    }
}

fn on_machines(faults: Faults, mode: Mode, seed: u64, round: u64, more: &[(&str, &str)]) -> bool {
    let started = Instant::now();
    let outcome = machines::round(faults, mode, seed, round, more);

    match &outcome {
        Ok(batches) => println!("round {round} passed: {batches} batches in {:.1?}", started.elapsed()),
        Err(kept) => println!(
            "round {round} FAILED: logs and data are in {}\nreplay: MINIKAFKA_SEED={seed} cargo xtask soak chaos \
             --faults {} --mode {} --first-round {round} --rounds {}",
            kept.display(),
            faults.name(),
            if mode == Mode::KRAFT { "kraft" } else { "zookeeper" },
            round + 1
        ),
    }
    outcome.is_ok()
}

fn is_beside_apache() -> bool {
    std::env::var_os("MINIKAFKA_CHAOS_BESIDE_APACHE").is_some()
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}
