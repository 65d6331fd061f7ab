//! The plan of a round with power loss or a disk accident. It depends only on the seed and the number of the round.

use crate::faults::power::FileSystem;
use crate::random::Random;

/// The machine of the ZooKeeper server or of a separate controller. The brokers are machines 1 to 3.
pub(super) const METADATA_MACHINE: usize = 4;

/// What a round may expect of acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Durability {
    /// The default: nothing is lost, whichever machines lose power.
    Synced,
    /// Syncs are off. One machine at a time loses power, so replication keeps everything.
    Replicated,
    /// Syncs are off, and several brokers lose records at once. The replicas must still end up equal.
    Lossy,
}

impl Durability {
    /// The durability of a round without syncs. Any four consecutive rounds have both on each file system.
    pub(super) fn without_syncs(round: u64) -> Durability {
        [Durability::Replicated, Durability::Lossy][(round / 2 % 2) as usize]
    }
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

/// The only log directory of some brokers runs out of space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FullDisks {
    pub(super) brokers: Vec<usize>,
    /// Whether the first broker is hit before the others, which leaves its replicas stale.
    pub(super) is_staggered: bool,
    /// `log.dir.reserved.space`.
    pub(super) reserve: Option<&'static str>,
    /// Whether it comes to ENOSPC. Otherwise the free space only falls below the reserve.
    pub(super) runs_full: bool,
    /// Whether the stopped brokers are started once before space is freed, as a supervisor would do.
    pub(super) restarts_while_full: bool,
    /// Hits the stopped brokers before space is freed.
    pub(super) power_loss: Option<Cut>,
    /// The brokers on which the operator removes the oldest segments.
    pub(super) trimmed: Vec<usize>,
}

impl FullDisks {
    /// All disks run full, and only the stale replicas keep their oldest segments.
    fn with_stale_replica(brokers: Vec<usize>) -> FullDisks {
        FullDisks {
            trimmed: brokers[1..].to_vec(),
            brokers,
            is_staggered: true,
            reserve: None,
            runs_full: true,
            restarts_while_full: false,
            power_loss: None,
        }
    }

    fn any(mut brokers: Vec<usize>, has_reserve: bool, random: &mut Random) -> FullDisks {
        brokers.truncate(pick(&[1, 2, 3], random));
        FullDisks {
            trimmed: brokers.iter().copied().filter(|_| random.between(0, 3) > 0).collect(),
            brokers,
            is_staggered: random.between(0, 2) == 0,
            reserve: has_reserve.then(|| pick(&["5%", "33554432"], random)),
            runs_full: !has_reserve || random.between(0, 3) == 0,
            restarts_while_full: random.between(0, 3) == 0,
            power_loss: (random.between(0, 4) == 0)
                .then_some(Cut::Power { written_back_percent: 0, commits_journal: false }),
        }
    }

    /// The brokers that are hit at the same moment, in order.
    pub(super) fn groups(&self) -> impl Iterator<Item = &[usize]> {
        let (first, others) = self.brokers.split_at(usize::from(self.is_staggered));
        [first, others].into_iter().filter(|group| !group.is_empty())
    }
}

/// How a log directory fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DirectoryFault {
    /// The file system is shut down, and loses what was not synced.
    IoErrors,
    /// The same, but it is mounted read-only when the broker restarts.
    ReadOnly,
    /// ENOSPC.
    Full,
}

/// What the operator does about a failed log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    /// Brings it back with its files.
    Repair,
    /// Mounts and formats an empty disk.
    Replace,
    /// Removes it from `log.dirs`.
    Remove,
}

/// One log directory of two fails. The other one has the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FailedDirectory {
    pub(super) broker: usize,
    pub(super) fault: DirectoryFault,
    pub(super) remedy: Remedy,
}

/// A disk fault that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Accident {
    Full(FullDisks),
    Failed(FailedDirectory),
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
    /// Happens under load, before the outages.
    pub(super) accident: Option<Accident>,
    pub(super) under_load: Vec<Outage>,
}

impl Plan {
    /// Whether every write is synced, and no disk has an accident.
    pub(super) fn loses_only_power(&self) -> bool {
        self.durability == Durability::Synced && self.accident.is_none()
    }

    /// Rounds alternate between the file systems.
    pub(super) fn with_power_loss(
        round: u64,
        durability: Durability,
        has_zookeeper: bool,
        random: &mut Random,
    ) -> Plan {
        let file_system = [FileSystem::Ext4, FileSystem::Xfs][(round % 2) as usize];
        let machines = if random.between(0, 4) == 0 || has_zookeeper { METADATA_MACHINE } else { 3 };
        let at_first_start =
            round.is_multiple_of(5).then(|| soon_after_start((1..=machines).collect(), random));
        let mut under_load = Vec::new();
        for _ in 0..random.between(1, 3) {
            let count = match durability {
                Durability::Synced if under_load.is_empty() => machines,
                Durability::Synced => pick(&[1, 2, machines], random),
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
        Plan {
            file_system,
            durability,
            machines,
            flushes_periodically,
            at_first_start,
            accident: None,
            under_load,
        }
    }

    /// Any fourteen consecutive rounds cover every combination of file system and kind of accident.
    pub(super) fn with_accident(round: u64, has_zookeeper: bool, random: &mut Random) -> Plan {
        let file_system = [FileSystem::Ext4, FileSystem::Xfs][(round % 2) as usize];
        let machines = if random.between(0, 2) == 0 || has_zookeeper { METADATA_MACHINE } else { 3 };
        let mut brokers = vec![1, 2, 3];
        brokers.rotate_left(pick(&[0, 1, 2], random));

        let accident = match round % 7 {
            0 => Accident::Full(FullDisks::with_stale_replica(brokers)),
            1 | 4 => Accident::Failed(FailedDirectory {
                broker: brokers[0],
                fault: pick(
                    &[DirectoryFault::IoErrors, DirectoryFault::ReadOnly, DirectoryFault::Full],
                    random,
                ),
                remedy: pick(&[Remedy::Repair, Remedy::Replace, Remedy::Remove], random),
            }),
            2 | 5 => Accident::Full(FullDisks::any(brokers, true, random)),
            _ => Accident::Full(FullDisks::any(brokers, false, random)),
        };
        let (hit, loses_power) = match &accident {
            Accident::Full(full) => (full.brokers.clone(), full.power_loss.is_some()),
            Accident::Failed(failed) => (vec![failed.broker], false),
        };

        // Replication alone protects acknowledged records only if a single broker loses power.
        let outage = (random.between(0, 4) == 0).then(|| soon_after_start(hit.clone(), random));
        let must_sync = hit.len() > 1 && (loses_power || outage.is_some());
        let syncs = must_sync || round.is_multiple_of(3);
        Plan {
            file_system,
            durability: if syncs { Durability::Synced } else { Durability::Replicated },
            machines,
            flushes_periodically: random.between(0, 3) == 0,
            at_first_start: None,
            accident: Some(accident),
            under_load: outage.into_iter().collect(),
        }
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
