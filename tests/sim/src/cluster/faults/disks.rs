//! Disks that fill up, fail or stall, and the remedies of `docs/recovery.md`.

use std::sync::atomic::Ordering;

use tokio::time::sleep;

use crate::cluster::history;
use crate::cluster::plan::MOUNTS;
use crate::cluster::properties::RESERVED_BYTES;
use crate::cluster::world::{World, name};
use crate::invariants::cluster::records::Policy;
use crate::invariants::cluster::refetch::segment_of;
use crate::os::disk::Disk;
use crate::random::Random;

/// Applies a fault to a random disk of a node, and waits a while. Returns the disk.
async fn inject(
    world: &World,
    random: &mut Random,
    id: i32,
    what: &str,
    fault: impl FnOnce(&mut Disk),
) -> usize {
    let disk = random.index(world.plan.mounts(id).len());
    history::note(format_args!("lets {} of node {id} {what}", MOUNTS[disk]));
    world.nodes.with_disk(id, disk, fault);

    sleep(random.millis(200..=4_000)).await;
    let blocks = |disk: &mut Disk| disk.is_stalled || disk.sync_delay_ms == Disk::HANGING;
    if random.one_in(4) && !world.nodes.with_disk(id, disk, blocks) {
        world.nodes.stop(id).await;
        world.nodes.start(id);
        sleep(random.millis(200..=2_000)).await;
    }
    disk
}

/// A log directory that has gone offline comes back only with a restart.
pub(super) async fn repair(world: &World, id: i32, disk: usize) {
    history::note(format_args!("repairs {} of node {id}", MOUNTS[disk]));
    world.nodes.with_disk(id, disk, |disk| {
        (disk.capacity, disk.has_failed, disk.failing_sync, disk.is_stalled) =
            (Disk::LARGE, false, None, false);
        disk.sync_delay_ms = 0;
    });
    world.nodes.stop(id).await;
    world.nodes.start(id);
}

pub(super) async fn fill(world: &World, random: &mut Random, id: i32) {
    let room = random.skewed(5_000);
    let disk = inject(world, random, id, "run full", |disk| disk.capacity = disk.used() + room).await;
    if random.one_in(2) {
        remove_oldest_segments(world, random, id).await;
        sleep(random.millis(0..=3_000)).await;
    }
    repair(world, id, disk).await;
}

/// The disk never runs full, so the node must continue without a restart.
pub(super) async fn fill_to_reserve(world: &World, random: &mut Random, id: i32) {
    let disk = inject(world, random, id, "fall below the reserve", shrink_below_reserve).await;
    history::note(format_args!("frees space on {} of node {id}", MOUNTS[disk]));
    world.nodes.with_disk(id, disk, |disk| disk.capacity = Disk::LARGE);
}

pub(super) fn shrink_below_reserve(disk: &mut Disk) {
    disk.capacity = disk.used() + RESERVED_BYTES * 9 / 10;
}

pub(super) async fn fail_sync(world: &World, random: &mut Random, id: i32) {
    // The node writes the unsynced batches again.
    world.nodes.node(id).refetch.excuse_all();
    let after = random.skewed(10);
    let disk = inject(world, random, id, "fail a sync", |disk| disk.failing_sync = Some(after)).await;
    world.nodes.node(id).refetch.excuse_all();
    repair(world, id, disk).await;
}

/// The disk comes back with its data, as after a loose cable.
pub(super) async fn fail(world: &World, random: &mut Random, id: i32) {
    let disk = inject(world, random, id, "fail", |disk| disk.has_failed = true).await;
    repair(world, id, disk).await;
}

/// Either all operations block, or only the syncs do, or the syncs are slow.
pub(super) async fn stall(world: &World, random: &mut Random, id: i32) {
    let disk = match random.pick(&[0, 0, 100, 300, Disk::HANGING]) {
        0 => inject(world, random, id, "stall", |disk| disk.is_stalled = true).await,
        Disk::HANGING => {
            inject(world, random, id, "hang in syncs", |disk| disk.sync_delay_ms = Disk::HANGING).await
        }
        ms => inject(world, random, id, "sync slowly", |disk| disk.sync_delay_ms = ms).await,
    };
    if random.one_in(3) {
        sleep(random.millis(0..=10_000)).await;
        return repair(world, id, disk).await;
    }

    // After a short stall, the node continues without a restart.
    history::note(format_args!("lets {} of node {id} respond again", MOUNTS[disk]));
    world.nodes.with_disk(id, disk, |disk| (disk.is_stalled, disk.sync_delay_ms) = (false, 0));
}

pub(super) async fn run_out_of_descriptors(world: &World, random: &mut Random, id: i32) {
    let disk = inject(world, random, id, "refuse to open files", |disk| disk.refuses_to_open = true).await;
    world.nodes.with_disk(id, disk, |disk| disk.refuses_to_open = false);
    sleep(random.millis(0..=2_000)).await;
    repair(world, id, disk).await;
}

pub(super) fn write_back(world: &World) {
    history::note("lets every kernel write its dirty pages");
    for id in world.plan.nodes() {
        world
            .nodes
            .with_machine(id, |machine| machine.disks.iter_mut().for_each(|(_, disk)| disk.write_back()));
    }
}

pub(super) async fn fail_and_replace(world: &World, random: &mut Random, id: i32) {
    let disk = inject(world, random, id, "fail", |disk| disk.has_failed = true).await;
    if can_replace(world, id, disk) {
        replace(world, id, disk).await;
    } else {
        repair(world, id, disk).await;
    }
}

/// The first disk has the metadata log. A dynamic quorum would need its voter replaced too.
pub(super) fn can_replace(world: &World, id: i32, disk: usize) -> bool {
    disk > 0 || world.plan.initial_controllers(id).is_none()
}

pub(super) async fn replace(world: &World, id: i32, disk: usize) {
    world.nodes.stop(id).await;
    history::note(format_args!("replaces {} of node {id}", MOUNTS[disk]));
    world.nodes.with_disk(id, disk, |disk| *disk = Disk::new());
    world.nodes.node(id).is_formatted.store(false, Ordering::Relaxed);
    world.nodes.start(id);
}

/// Stops a broker, and removes the oldest segments of its partitions without compaction.
pub(super) async fn remove_oldest_segments(world: &World, random: &mut Random, id: i32) {
    world.nodes.stop(id).await;

    for (partition, &own) in world.partitions.iter().enumerate() {
        let is_compacted =
            world.plan.topics.iter().any(|topic| topic.name == own.0 && topic.policy == Policy::Compact);
        for disk in (0..world.plan.mounts(id).len()).filter(|_| !is_compacted) {
            let files = world.nodes.with_disk(id, disk, |disk| disk.files());
            let segments = files
                .iter()
                .filter_map(|(path, _)| segment_of(path))
                .filter(|(folder, _)| *folder == name(own));
            let Some(keep) = random.pick_any(&segments.map(|(_, base)| base).collect::<Vec<_>>()) else {
                continue;
            };

            history::note(format_args!("removes the segments of {} below {keep} on node {id}", name(own)));
            world.ledger.borrow_mut().allow_deletion(partition, keep);
            world.nodes.node(id).refetch.note_removal(&name(own), keep);
            let older = format!("/logs/{}/0", name(own))..format!("/logs/{}/{keep:020}", name(own));
            world.nodes.with_disk(id, disk, |disk| {
                let doomed = files.iter().filter(|(path, _)| older.contains(path));
                doomed.for_each(|(path, _)| disk.remove(path, false).unwrap());
            });
        }
    }
    world.nodes.start(id);
}
