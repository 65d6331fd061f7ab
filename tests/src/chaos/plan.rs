//! The plan of a round: which faults happen, when, and for how long. The seed of the round decides all of it.

use crate::random::Random;

/// The node that a fault hits. It is chosen when the fault happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// The leader of the first partition.
    Leader,
    /// A broker that follows the leader of the first partition.
    Follower,
    /// The active controller.
    Controller,
    /// The node with this number, modulo the number of nodes.
    Any(u64),
}

/// The kinds of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One node is killed with kill -9.
    Kill,
    /// Two nodes are killed at the same moment: the chosen one and the next broker.
    KillTwo,
    /// All nodes are killed.
    KillAll,
    /// A majority of the controllers is killed.
    KillQuorum,
    /// The node stops cleanly.
    Stop,
    /// The node is frozen with SIGSTOP.
    Freeze,
    /// Two nodes are frozen at the same moment.
    FreezeTwo,
    /// No message passes between the node and the next one.
    CutPair,
    /// No message from the node reaches the other nodes.
    CutOut,
    /// No message from the other nodes reaches the node.
    CutIn,
    /// No message passes between the node and any other node.
    CutOff,
    /// No message passes between the node and any other node or client.
    CutAway,
    /// The file system of the log directory is full.
    FillData,
    /// The file system of the metadata log is full.
    FillMetadata,
    /// The node is killed, and its log directory is empty when it starts again.
    Wipe,
    /// The node is killed, and parts of its logs are cut, removed or changed before it starts again.
    KillAndDamage,
    /// The same after a clean stop.
    StopAndDamage,
    /// All ZooKeeper servers are killed. In ZooKeeper mode, this replaces the faults of a quorum.
    LoseZooKeeper,
}

impl Kind {
    /// Whether the fault needs a separate network.
    pub fn is_cut(self) -> bool {
        matches!(self, Kind::CutPair | Kind::CutOut | Kind::CutIn | Kind::CutOff | Kind::CutAway)
    }

    /// Whether the fault needs small disks.
    pub fn is_full(self) -> bool {
        matches!(self, Kind::FillData | Kind::FillMetadata)
    }
}

/// One fault in the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// Time since the last step, or since the start of the load.
    pub after_ms: u64,
    /// The kind of fault.
    pub kind: Kind,
    /// The node that it hits.
    pub who: Who,
    /// How long the fault lasts.
    pub lasts_ms: u64,
    /// Whether earlier faults are repaired first.
    pub mend_before: bool,
}

/// The kinds of faults with their weights. The second of two faults can only be a kind that may meet any other.
const WEIGHTS: &[(Kind, u64)] = &[
    (Kind::Kill, 18),
    (Kind::Freeze, 16),
    (Kind::KillTwo, 7),
    (Kind::KillAll, 3),
    (Kind::KillQuorum, 4),
    (Kind::Stop, 6),
    (Kind::FreezeTwo, 6),
    (Kind::CutPair, 7),
    (Kind::CutOut, 7),
    (Kind::CutIn, 7),
    (Kind::CutOff, 7),
    (Kind::CutAway, 5),
    (Kind::FillData, 6),
    (Kind::FillMetadata, 4),
    (Kind::Wipe, 6),
];

/// One round in this many damages logs.
const DAMAGE_EVERY: u64 = 7;

/// Plans the steps of a round.
pub fn plan(random: &mut Random) -> Vec<Step> {
    let steps = faults(random);
    if random.between(0, DAMAGE_EVERY) > 0 || steps[0].kind == Kind::Wipe {
        return steps;
    }
    // The other nodes must have all records, so no other fault may happen. The logs need time for some segments.
    let step = step(random, &[(Kind::KillAndDamage, 1), (Kind::StopAndDamage, 1)]);
    vec![Step { after_ms: step.after_ms + 1_200, lasts_ms: step.lasts_ms.max(1_000), ..step }]
}

fn faults(random: &mut Random) -> Vec<Step> {
    let first = step(random, WEIGHTS);
    // When a node loses its disk, the other nodes must have all records, so no other fault may happen.
    if first.kind == Kind::Wipe || random.between(0, 3) == 0 {
        return vec![first];
    }
    let light: Vec<(Kind, u64)> =
        WEIGHTS.iter().copied().filter(|(kind, _)| !kind.is_full() && *kind != Kind::Wipe).collect();
    let mut second = step(random, &light);
    second.after_ms = random.between(0, 900);
    second.mend_before = first.kind.is_full() || random.between(0, 2) == 0;
    vec![first, second]
}

fn step(random: &mut Random, weights: &[(Kind, u64)]) -> Step {
    let total: u64 = weights.iter().map(|(_, weight)| weight).sum();
    let mut at = random.between(0, total);
    let chosen = weights.iter().find(|(_, weight)| {
        let is_it = at < *weight;
        at = at.saturating_sub(*weight);
        is_it
    });
    let kind = chosen.map_or(Kind::Kill, |(kind, _)| *kind);
    let who = match random.between(0, 6) {
        0..=2 => Who::Leader,
        3 => Who::Controller,
        4 => Who::Follower,
        _ => Who::Any(random.between(0, 60)),
    };
    // Some faults last longer than any session or fetch timeout of the cluster.
    let lasts_ms =
        if random.between(0, 12) == 0 { random.between(4_000, 8_000) } else { random.between(300, 2_600) };
    Step { after_ms: random.between(100, 800), kind, who, lasts_ms, mend_before: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_cover_every_fault_kind_and_are_reproducible_from_their_seed() {
        let plans: Vec<_> = (0..400).map(|seed| plan(&mut Random::new(seed))).collect();
        for kind in WEIGHTS.iter().map(|(kind, _)| *kind).chain([Kind::KillAndDamage, Kind::StopAndDamage]) {
            assert!(plans.iter().flatten().any(|step| step.kind == kind), "{kind:?}");
        }
        assert_eq!(plans[7], plan(&mut Random::new(7)));
        assert!(plans.iter().all(|steps| steps.len() == 1 || steps.iter().all(|s| s.kind != Kind::Wipe)));
    }
}
