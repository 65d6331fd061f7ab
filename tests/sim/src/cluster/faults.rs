//! The operator, who injects the faults of the plan one after the other. They overlap as far as the manual's promises allow.
//!
//! Those promises are the table "What survives a failure" in `docs/operations.md`. Any number of processes may crash. But only
//! one node at a time may lose data, so such a fault begins in a healthy cluster, and lasts until the cluster has recovered.

mod admin;
mod corruption;
mod crashes;
mod disks;
mod network;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::RwLock;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

pub(super) use self::crashes::restart_everything;
use super::health;
use super::plan::{Plan, ZOOKEEPER};
use super::world::World;
use crate::fault::Fault;

/// For how long new faults begin.
const DURATION: Duration = Duration::from_secs(30);

/// Which other faults may be in progress at the same time.
#[derive(PartialEq)]
enum Overlap {
    WithAll,
    /// Any fault that loses no data.
    WithHarmless,
    /// Only faults that cannot contribute to a loss.
    Exclusive,
}

/// The nodes that a fault keeps to itself.
enum Target {
    None,
    AnyNode,
    /// Any node but ZooKeeper, which copes with bad disks no better than Apache's.
    KafkaNode,
    Broker,
    All,
}

/// `None` if the fault is not possible in this cluster.
fn needs(fault: Fault, plan: &Plan) -> Option<(Overlap, Target)> {
    let is_replicated = plan.replication_factor() > 1;
    // Eligible leader replicas (KIP-966) keep a complete replica electable when the ISR shrinks.
    let shrinks_isr = if plan.has_elr { Overlap::WithAll } else { Overlap::WithHarmless };
    let loses_unsynced = if plan.syncs_every_write() { Overlap::WithHarmless } else { Overlap::Exclusive };

    Some(match fault {
        Fault::Kill | Fault::Restart => (Overlap::WithHarmless, Target::AnyNode),
        Fault::KillAll | Fault::RollingRestart | Fault::PowerLossOfAll => {
            (Overlap::WithHarmless, Target::All)
        }
        Fault::PowerLoss => (loses_unsynced, Target::AnyNode),
        Fault::KillAllAndPowerLossOfOne if is_replicated => (Overlap::Exclusive, Target::All),
        Fault::Freeze => (shrinks_isr, Target::AnyNode),
        Fault::Partition => (shrinks_isr, Target::None),
        Fault::Writeback
        | Fault::ResetConnections
        | Fault::ClockJump
        | Fault::PreferredElection
        | Fault::DeleteRecords => (Overlap::WithAll, Target::None),
        Fault::FullDisk
        | Fault::FailedSync
        | Fault::FailedDisk
        | Fault::StalledDisk
        | Fault::OutOfDescriptors => (Overlap::WithHarmless, Target::KafkaNode),
        Fault::RemoveOldestSegments => (Overlap::WithHarmless, Target::Broker),
        Fault::ReplaceDisk | Fault::Corruption if is_replicated => (Overlap::Exclusive, Target::Broker),
        Fault::Reassignment if is_replicated => (Overlap::WithHarmless, Target::None),
        Fault::MoveReplica if plan.disks > 1 => (Overlap::WithAll, Target::None),
        Fault::KillAllAndPowerLossOfOne
        | Fault::ReplaceDisk
        | Fault::Corruption
        | Fault::Reassignment
        | Fault::MoveReplica => return None,
    })
}

async fn perform(world: &'static World, fault: Fault, nodes: &[i32]) {
    match fault {
        Fault::Kill | Fault::KillAll => crashes::crash(world, nodes, false).await,
        Fault::PowerLoss | Fault::PowerLossOfAll => crashes::crash(world, nodes, true).await,
        Fault::KillAllAndPowerLossOfOne => crashes::kill_all_and_cut_power_of_one(world, nodes).await,
        Fault::Restart | Fault::RollingRestart => crashes::restart(world, nodes).await,
        Fault::Freeze => network::freeze(world, nodes[0]).await,
        Fault::Partition => network::partition(world).await,
        Fault::ResetConnections => network::reset_connections(world),
        Fault::ClockJump => network::set_clock(world),
        Fault::FullDisk => disks::fill(world, nodes[0]).await,
        Fault::FailedSync => disks::fail_sync(world, nodes[0]).await,
        Fault::FailedDisk => disks::fail(world, nodes[0]).await,
        Fault::StalledDisk => disks::stall(world, nodes[0]).await,
        Fault::OutOfDescriptors => disks::run_out_of_descriptors(world, nodes[0]).await,
        Fault::Writeback => disks::write_back(world),
        Fault::RemoveOldestSegments => disks::remove_oldest_segments(world, nodes[0]).await,
        Fault::ReplaceDisk => disks::fail_and_replace(world, nodes[0]).await,
        Fault::Corruption => corruption::corrupt(world, nodes[0]).await,
        Fault::Reassignment => admin::reassign(world).await,
        Fault::MoveReplica => admin::move_replica(world).await,
        Fault::PreferredElection => admin::elect_preferred_leaders(world).await,
        Fault::DeleteRecords => admin::delete_records(world).await,
    }
}

/// Returns when the last fault has ended.
pub(super) async fn inject(world: &'static World) {
    let (mut random, began) = (world.random(), Instant::now());
    let (exclusion, mut in_progress) = (Arc::new(RwLock::new(())), JoinSet::new());
    let longest_pause = random.pick(&[500, 1_500, 3_000]);

    while began.elapsed() < DURATION {
        sleep(random.millis(0..=longest_pause)).await;
        let fault = random.pick(&world.plan.faults);
        let Some((allowed, target)) = needs(fault, world.plan) else { continue };

        let (mut shared, mut exclusive) = (None, None);
        if allowed == Overlap::Exclusive {
            exclusive = Some(exclusion.clone().write_owned().await);
            health::await_recovery(world).await;
        } else if allowed == Overlap::WithHarmless {
            shared = Some(exclusion.clone().read_owned().await);
        }

        let Some(nodes) = choose(world, &target) else { continue };
        nodes.iter().for_each(|id| world.nodes.node(*id).is_busy = true);
        in_progress.spawn_local(async move {
            perform(world, fault, &nodes).await;
            nodes.iter().for_each(|id| world.nodes.node(*id).is_busy = false);
            if exclusive.is_some() {
                health::await_recovery(world).await;
            }
            drop((shared, exclusive));
        });
    }
    in_progress.join_all().await;
}

/// `None` if the nodes are busy with other faults.
fn choose(world: &World, target: &Target) -> Option<Vec<i32>> {
    let mut free = world.plan.nodes();
    free.retain(|id| !world.nodes.node(*id).is_busy);
    match target {
        Target::None => return Some(Vec::new()),
        Target::All => return Some(free).filter(|free| *free == world.plan.nodes()),
        Target::AnyNode => {}
        Target::KafkaNode => free.retain(|id| *id != ZOOKEEPER),
        Target::Broker => free.retain(|id| world.plan.brokers.contains(id)),
    }
    world.random().pick_any(&free).map(|id| vec![id])
}
