//! The plan of a round with power loss. It depends only on the seed and the number of the round.

use crate::faults::power::FileSystem;
use crate::random::Random;

/// The machine of the ZooKeeper server or of a separate controller. The brokers are machines 1 to 3.
pub(super) const METADATA_MACHINE: usize = 4;

/// What a round may expect of acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Durability {
    /// `log.flush.interval.messages=1`: nothing is lost, whichever machines lose power.
    Synced,
    /// One machine at a time loses power, so replication keeps everything.
    Replicated,
    /// Several brokers lose unsynced records at once. The replicas must still end up equal.
    Lossy,
}

/// How the processes end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    /// `kill -9`. The next start reads unsynced data from the page cache, which a later power loss can still take away.
    Kill,
    /// Power loss, after the kernel has written back some of the files.
    Power { written_back_percent: u64, commits_journal: bool },
}

/// The state of the cluster that an outage waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum After {
    /// The processes were spawned, and are probably recovering their logs.
    Spawned,
    /// The nodes are ready, and are probably truncating or catching up.
    Ready,
    /// All replicas are in sync.
    InSync,
}

/// Some machines go down together, and start again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Outage {
    pub(super) after: After,
    pub(super) delay_ms: u64,
    pub(super) machines: Vec<usize>,
    pub(super) cut: Cut,
    pub(super) lasts_ms: u64,
}

/// The cluster of a round, and its outages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) file_system: FileSystem,
    pub(super) durability: Durability,
    /// 3, or 4 with the [`METADATA_MACHINE`].
    pub(super) machines: usize,
    /// Whether `log.flush.interval.ms` is set, which moves recovery points into the active segments.
    pub(super) flushes_periodically: bool,
    /// An outage of all machines during or right after their first start.
    pub(super) at_first_start: Option<Outage>,
    pub(super) under_load: Vec<Outage>,
}

impl Plan {
    /// Any six consecutive rounds cover every combination of file system and durability.
    pub(super) fn new(round: u64, has_zookeeper: bool, random: &mut Random) -> Plan {
        let file_system = [FileSystem::Ext4, FileSystem::Xfs][(round % 2) as usize];
        let durability =
            [Durability::Synced, Durability::Replicated, Durability::Lossy][(round % 3) as usize];
        let machines = if random.between(0, 4) == 0 || has_zookeeper { METADATA_MACHINE } else { 3 };
        let at_first_start =
            round.is_multiple_of(5).then(|| soon_after_start((1..=machines).collect(), random));
        let mut under_load = Vec::new();
        for _ in 0..random.between(1, 3) {
            let count = match durability {
                Durability::Synced => pick(&[1, 2, machines, machines], random),
                Durability::Replicated => 1,
                Durability::Lossy => pick(&[2, 3, machines], random),
            };
            let first = random.between(0, machines as u64) as usize;
            let hit: Vec<usize> = (first..first + count).map(|at| at % machines + 1).collect();
            let again = (random.between(0, 2) == 0).then(|| soon_after_start(hit.clone(), random));
            let cut =
                if again.is_some() && random.between(0, 3) == 0 { Cut::Kill } else { power_loss(random) };
            let (delay_ms, lasts_ms) = (random.between(300, 1_000), pick(&[0, 0, 200, 600], random));
            under_load.push(Outage { after: After::InSync, delay_ms, machines: hit, cut, lasts_ms });
            under_load.extend(again);
        }
        let flushes_periodically = random.between(0, 3) == 0;
        Plan { file_system, durability, machines, flushes_periodically, at_first_start, under_load }
    }
}

fn soon_after_start(machines: Vec<usize>, random: &mut Random) -> Outage {
    let (after, longest_ms) = pick(&[(After::Spawned, 80), (After::Ready, 20), (After::Ready, 400)], random);
    Outage { after, delay_ms: random.between(0, longest_ms), machines, cut: power_loss(random), lasts_ms: 0 }
}

fn power_loss(random: &mut Random) -> Cut {
    Cut::Power { written_back_percent: pick(&[0, 20, 60], random), commits_journal: random.between(0, 3) > 0 }
}

fn pick<T: Copy>(choices: &[T], random: &mut Random) -> T {
    choices[random.between(0, choices.len() as u64) as usize]
}
