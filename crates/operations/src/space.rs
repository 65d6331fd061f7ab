//! The one measure of free space, for the health check, the planner, the running moves and the dashboard.
//!
//! The *room* of a disk is its free space, less the reserve and a margin. Kafka's protocol has no identity
//! for a disk, so two log directories count as one disk unless their numbers prove otherwise.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use client::TopicPartition;

use crate::snapshot::{Broker, LogDir, Space};
use crate::words::{list, size};

/// The margin is this percentage of a disk, up to [`MARGIN_MAX`]. It takes the writes that arrive during a
/// move.
const MARGIN_PERCENT: u64 = 5;
const MARGIN_MAX: u64 = 512 << 20;
/// The largest batch that a topic takes by default.
const BATCH_BYTES: u64 = 1 << 20;
/// What the folder and the small files of an empty replica take.
const REPLICA_BYTES: u64 = 32 << 10;
/// Brokers measure a shared disk at different moments, so their free space may differ by this percentage of
/// it.
const DRIFT_PERCENT: u64 = 2;

impl Space {
    /// The bytes that moves may add.
    pub fn room(self) -> u64 {
        let margin = (self.total / 100 * MARGIN_PERCENT).min(MARGIN_MAX);
        self.usable.saturating_sub(self.reserved).saturating_sub(margin)
    }

    /// Whether the next write may already be refused, or fail.
    pub(crate) fn is_full(self) -> bool {
        self.usable.saturating_sub(self.reserved) < BATCH_BYTES
    }
}

/// Log directories that may be on one disk.
#[derive(Clone, Debug)]
pub struct Disk<'a> {
    /// Each directory with the id of its broker.
    pub dirs: Vec<(i32, &'a LogDir)>,
    /// The numbers of the directory with the least room.
    pub space: Space,
}

impl Disk<'_> {
    /// The brokers that have a directory here.
    pub fn brokers(&self) -> BTreeSet<i32> {
        self.dirs.iter().map(|(id, _)| *id).collect()
    }
}

/// Groups the directories whose size is known into disks. If `are_separate`, each has its own.
pub fn disks(brokers: &BTreeMap<i32, Broker>, are_separate: bool) -> Vec<Disk<'_>> {
    let dirs = brokers.iter().flat_map(|(id, broker)| broker.log_dirs.iter().map(|dir| (*id, dir)));
    let measured = dirs.filter_map(|(id, dir)| Some((id, dir, dir.space?, dir.logs.values().sum::<u64>())));

    let mut groups: Vec<Vec<(i32, &LogDir, Space, u64)>> = Vec::new();
    for new @ (_, _, space, stored) in measured {
        let is_joined = |group: &mut Vec<(i32, &LogDir, Space, u64)>| {
            !are_separate
                && group
                    .iter()
                    .any(|(_, _, other, other_stored)| may_be_one((space, stored), (*other, *other_stored)))
        };
        let joined = groups.extract_if(.., is_joined).flatten().chain([new]).collect();
        groups.push(joined);
    }

    let disk = |group: Vec<(i32, _, Space, u64)>| {
        let space = group.iter().map(|(_, _, space, _)| *space).min_by_key(|space| space.room())?;
        Some(Disk { dirs: group.into_iter().map(|(id, dir, ..)| (id, dir)).collect(), space })
    };
    groups.into_iter().filter_map(disk).collect()
}

/// Whether two directories may be on one disk. Each comes with the size of its logs.
///
/// Different capacities prove nothing, because the datasets of a ZFS pool report them and still share the
/// free space.
fn may_be_one((a, a_stored): (Space, u64), (b, b_stored): (Space, u64)) -> bool {
    let drift = a.total.min(b.total) / 100 * DRIFT_PERCENT;
    let used = a.total.saturating_sub(a.usable.min(b.usable)) + drift;

    // If one directory's logs are larger than the used space, the file system compresses them.
    let holds_only_one = a.total == b.total && a_stored.max(b_stored) <= used && a_stored + b_stored > used;
    a.usable.abs_diff(b.usable) <= drift && !holds_only_one
}

/// The sum of a broker's disks, including those that it may share. `None` if their size is unknown.
pub fn of_broker(disks: &[Disk<'_>], id: i32) -> Option<BrokerSpace> {
    let own: Vec<&Disk<'_>> = disks.iter().filter(|disk| disk.brokers().contains(&id)).collect();
    let sum = |part: fn(Space) -> u64| own.iter().map(|disk| part(disk.space)).fold(0, u64::saturating_add);
    (!own.is_empty()).then(|| BrokerSpace {
        total: sum(|space| space.total),
        usable: sum(|space| space.usable),
        room: sum(Space::room),
        sharers: own.iter().flat_map(|disk| disk.brokers()).filter(|other| *other != id).collect(),
    })
}

/// The result of [`of_broker`], in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerSpace {
    /// The capacity.
    pub total: u64,
    /// The free space.
    pub usable: u64,
    /// What moves may add.
    pub room: u64,
    /// The other brokers that may use the same disks.
    pub sharers: BTreeSet<i32>,
}

/// A copy that does not fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortage {
    broker: i32,
    partition: TopicPartition,
    needed: u64,
    /// The most that is left on one of the broker's disks.
    left: u64,
    /// The brokers of the directories that may share that disk, if there are several.
    sharers: Option<BTreeSet<i32>>,
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { broker, partition, needed, left, sharers } = self;
        write!(
            f,
            "Broker {broker} has too little space for {partition}. It needs {} on one disk, but only {} is left after \
             the other copies, the reserve and a margin",
            size(*needed),
            size(*left)
        )?;
        match sharers {
            Some(ids) => write!(
                f,
                ". Log directories of these brokers seem to share that disk: {}. If they do not, add --separate-disks",
                list(ids)
            ),
            None => {
                write!(f, ". Make room there, or choose another broker for it with kafka-reassign-partitions")
            }
        }
    }
}

/// Divides the room of the disks among copies.
pub(crate) struct Allotment<'a> {
    disks: Vec<Disk<'a>>,
    /// The room that is left on each disk.
    left: Vec<u64>,
    /// The number of copies that each directory has received.
    received: BTreeMap<(i32, &'a str), usize>,
}

impl<'a> Allotment<'a> {
    pub(crate) fn new(disks: Vec<Disk<'a>>) -> Self {
        let left = disks.iter().map(|disk| disk.space.room()).collect();
        Self { disks, left, received: BTreeMap::new() }
    }

    /// Allots space for a replica of this size, less what has been copied. It goes into the directory that
    /// already has the copy, or else into `planned`, or else into the one with the fewest replicas among
    /// those where it fits.
    ///
    /// Returns that directory if the broker must be told, because it has several disks and would choose by
    /// count alone.
    pub(crate) fn take(
        &mut self,
        broker: i32,
        partition: &TopicPartition,
        bytes: u64,
        planned: Option<&str>,
    ) -> Result<Option<&'a str>, Shortage> {
        let dirs = self.disks.iter().enumerate().flat_map(|(at, disk)| {
            disk.dirs.iter().filter(|(id, _)| *id == broker).map(move |(_, dir)| (at, *dir))
        });
        let mut dirs: Vec<(usize, &LogDir)> = dirs.collect();
        let has_several_disks = dirs.iter().any(|(at, _)| *at != dirs[0].0);

        // Narrow the choice by the first of these preferences that any directory meets.
        let preferences: [&dyn Fn(&LogDir) -> bool; 3] =
            [&|dir| dir.logs.contains_key(partition), &|dir| Some(&*dir.path) == planned, &|dir| {
                !dir.is_cordoned
            }];
        if let Some(preference) =
            preferences.iter().find(|preference| dirs.iter().any(|(_, dir)| preference(dir)))
        {
            dirs.retain(|(_, dir)| preference(dir));
        }
        let Some(&(roomiest, first)) = dirs.iter().max_by_key(|(at, _)| self.left[*at]) else {
            return Ok(None);
        };
        let needed =
            first.logs.get(partition).map_or(bytes + REPLICA_BYTES, |copied| bytes.saturating_sub(*copied));

        let fits = |(at, _): &&(usize, &LogDir)| needed <= self.left[*at];
        let replicas = |dir: &LogDir| dir.logs.len() + self.received.get(&(broker, &dir.path)).unwrap_or(&0);
        let Some(&(at, dir)) = dirs.iter().filter(fits).min_by_key(|(_, dir)| replicas(dir)) else {
            let (left, disk) = (self.left[roomiest], &self.disks[roomiest]);
            let sharers = (disk.dirs.len() > 1).then(|| disk.brokers());
            return Err(Shortage { broker, partition: partition.clone(), needed, left, sharers });
        };

        self.left[at] -= needed;
        *self.received.entry((broker, &dir.path)).or_default() += 1;
        Ok(has_several_disks.then_some(&dir.path))
    }
}
