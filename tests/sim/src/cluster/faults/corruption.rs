//! Damages a synced file of a broker while it is down.
//!
//! No consumer may get a damaged batch. A broker finds one by reading it, or by its background check, which some plans
//! do not reach. If the damage is still there a while later, the operator replaces the disk.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use tokio::time::sleep;

use super::disks;
use crate::cluster::world::{World, name};
use crate::cluster::{health, history};
use crate::invariants::cluster::batches;
use crate::invariants::cluster::refetch::segment_of;
use crate::os;
use crate::os::disk::Disk;
use crate::random::Random;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Damage {
    FlippedBit,
    /// In the fields of a batch that its checksum does not cover: base offset, length, leader epoch and magic.
    FlippedHeaderBit,
    ZeroedSector,
    /// The end is missing. A segment ends between two batches.
    Shortened,
    Missing,
    /// The whole folder of a partition.
    MissingFolder,
}

impl Damage {
    const ALL: [Self; 6] = [
        Self::FlippedBit,
        Self::FlippedHeaderBit,
        Self::ZeroedSector,
        Self::Shortened,
        Self::Missing,
        Self::MissingFolder,
    ];

    fn keeps_size(self) -> bool {
        matches!(self, Self::FlippedBit | Self::FlippedHeaderBit | Self::ZeroedSector)
    }
}

/// Positions in a batch.
const BASE_OFFSET_AT: Range<usize> = 0..8;
const LEADER_EPOCH_AT: Range<usize> = 12..16;
const MAGIC_AT: usize = 16;

pub(super) async fn corrupt(world: &'static World, random: &mut Random, id: i32) {
    let disk = random.index(world.plan.disks);
    if !disks::can_replace(world, id, disk) {
        return;
    }

    if random.one_in(2) {
        world.nodes.stop(id).await;
    } else {
        history::note(format_args!("kills node {id}"));
        os::crash(&world.nodes.plan_crash(&[id], None));
    }

    let damage = random.pick(&Damage::ALL);
    let Some(path) = choose_file(world, id, disk, damage, random) else { return world.nodes.start(id) };
    history::note(format_args!("damages {path} on node {id}: {damage:?}"));
    world.nodes.node(id).refetch.excuse_all();
    let (inode, intact, damaged) = world.nodes.with_disk(id, disk, |disk| {
        let inode = disk.find(&path).unwrap();
        let intact = disk.bytes(inode).to_vec();
        match damage {
            Damage::Missing => disk.remove(&path, false).unwrap(),
            Damage::MissingFolder => disk.remove_folder(path.rsplit_once('/').unwrap().0),
            _ => disk.corrupt(inode, |bytes| apply(damage, bytes, path.ends_with(".log"), random)),
        }
        disk.write_back();
        (inode, intact, disk.bytes(inode).to_vec())
    });

    let may_go_unnoticed = damage.keeps_size();
    world.nodes.node(id).is_corrupt = may_go_unnoticed;
    world.nodes.start(id);
    if !may_go_unnoticed {
        return;
    }

    sleep(Duration::from_secs(3)).await;
    let is_still_damaged = |disk: &mut Disk| {
        let is_unchanged = disk.find(&path) == Ok(inode) && disk.bytes(inode).starts_with(&damaged);
        let wrong_headers = || &unchecked_fields(&damaged) - &unchecked_fields(&intact);
        is_unchanged || (path.ends_with(".log") && has_header(disk, &path, &wrong_headers()))
    };
    if world.nodes.with_disk(id, disk, is_still_damaged) {
        disks::replace(world, id, disk).await;
    }
    health::await_recovery(world).await;
    world.nodes.node(id).is_corrupt = false;
}

/// The base offset and the leader epoch of each batch with a valid checksum. The checksum covers neither.
fn unchecked_fields(segment: &[u8]) -> BTreeSet<(i64, i32)> {
    batches::split(segment)
        .filter_map(batches::decode)
        .map(|batch| (batch.base_offset, batch.leader_epoch))
        .collect()
}

/// Whether the log that had the segment `path` still has one of these headers, which compaction copies to other files.
fn has_header(disk: &Disk, path: &str, headers: &BTreeSet<(i64, i32)>) -> bool {
    let folder = |path| segment_of(path).map(|(folder, _)| folder);
    let files = disk.files();
    let mut segments =
        files.iter().filter(|(other, _)| folder(other).is_some() && folder(other) == folder(path));
    segments.any(|(_, inode)| !unchecked_fields(disk.bytes(*inode)).is_disjoint(headers))
}

/// A file of a client's partition, or a checkpoint. At least half of the time it is a segment.
fn choose_file(world: &World, id: i32, disk: usize, damage: Damage, random: &mut Random) -> Option<String> {
    let files: Vec<String> = world.nodes.with_disk(id, disk, |disk| {
        let files = disk.files().into_iter().filter(|(_, inode)| !disk.bytes(*inode).is_empty());
        files.map(|(path, _)| path).collect()
    });

    let needs_segment = matches!(damage, Damage::FlippedHeaderBit | Damage::MissingFolder);
    let suffix = if needs_segment || random.one_in(2) { ".log" } else { "" };
    let is_of_partition =
        |path: &str| world.partitions.iter().any(|own| path.starts_with(&format!("/logs/{}/", name(*own))));
    let mut candidates = files.clone();
    candidates.retain(|path| {
        path.ends_with(suffix) && (path.ends_with("-offset-checkpoint") || is_of_partition(path))
    });
    candidates.retain(|path| can_be_noticed(path, damage, &files));
    random.pick_any(&candidates)
}

/// Some damage looks like a valid state, to Apache Kafka too.
fn can_be_noticed(path: &str, damage: Damage, files: &[String]) -> bool {
    if let Some((folder, base_offset)) = segment_of(path) {
        // A log without its oldest segment looks like one whose records have been deleted.
        let is_oldest = !files
            .iter()
            .filter_map(|other| segment_of(other))
            .any(|other| other.0 == folder && other.1 < base_offset);
        return !is_oldest || !matches!(damage, Damage::Shortened | Damage::Missing);
    }

    // A transaction index has no checksum, and the cleaner can pass its damage on. Only its size is recorded.
    if path.ends_with(".txnindex") {
        return matches!(damage, Damage::Shortened | Damage::Missing);
    }

    // Text files have no checksum. Without its topic id, a log takes its directory offline.
    !(path.ends_with("-checkpoint") && damage == Damage::FlippedBit || path.ends_with("partition.metadata"))
}

fn apply(damage: Damage, bytes: &mut Vec<u8>, is_segment: bool, random: &mut Random) {
    let at = random.index(bytes.len());
    match damage {
        Damage::FlippedBit if is_segment => flip_bit(bytes, at, random),
        Damage::FlippedBit => bytes[at] ^= 1 << random.within(0..=7),
        Damage::FlippedHeaderBit => {
            let in_header = start_of_batch(bytes, at) + random.index(MAGIC_AT + 1);
            let at = in_header.min(bytes.len() - 1);
            flip_bit(bytes, at, random);
        }
        Damage::ZeroedSector => bytes.iter_mut().skip(at / 512 * 512).take(512).for_each(|byte| *byte = 0),
        Damage::Shortened if is_segment => bytes.truncate(start_of_batch(bytes, at)),
        Damage::Shortened | Damage::Missing | Damage::MissingFolder => bytes.truncate(at),
    }
}

/// The start of the batch that contains the byte `at`.
fn start_of_batch(segment: &[u8], at: usize) -> usize {
    batches::split(&segment[..at]).map(<[u8]>::len).sum()
}

fn flip_bit(segment: &mut [u8], at: usize, random: &mut Random) {
    let (start, last) = (start_of_batch(segment, at), start_of_batch(segment, segment.len() - 1));
    let in_batch = at - start;

    // The magic 3 stands for a newer message format, with which a broker refuses to start.
    let lowest_bit = u64::from(in_batch == MAGIC_AT);
    let bit = random.within(lowest_bit..=7);

    // A wrong base offset shows only if it conflicts with another batch, and a wrong leader epoch only in the last batch.
    // Where the damage could not show, flip the batch's length or the last batch's epoch instead.
    let is_base_offset = BASE_OFFSET_AT.contains(&in_batch);
    let at = if is_base_offset && (start == last || stays_in_order(segment, at, bit)) {
        start + BASE_OFFSET_AT.end + in_batch % 4
    } else if LEADER_EPOCH_AT.contains(&in_batch) {
        last + in_batch
    } else {
        at
    };
    segment[at.min(segment.len() - 1)] ^= 1 << bit;
}

/// Whether flipping a bit of a base offset would move its batch into a gap that compaction has left.
fn stays_in_order(segment: &[u8], at: usize, bit: u64) -> bool {
    let mut damaged = segment.to_vec();
    damaged[at] ^= 1 << bit;

    let ranges = batches::split(&damaged)
        .filter_map(batches::decode)
        .map(|batch| [batch.base_offset, batch.next_offset]);
    ranges.flatten().is_sorted()
}
