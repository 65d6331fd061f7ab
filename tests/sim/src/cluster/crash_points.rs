//! Crashes a node at one chosen file operation of a short procedure.
//!
//! All runs of a procedure are identical up to their crash. So the points 0, 1, 2, … visit every one of its file operations,
//! each with every kind of crash, until a run finishes the procedure without a crash.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::client::Client;
use super::faults::{Direction, set_links};
use super::plan::{MOUNTS, Mode, Plan, Topic, Work};
use super::work::producer::Session;
use super::work::{self, admin};
use super::world::{World, eventually};
use super::{health, history};
use crate::feature::Feature;
use crate::invariants::cluster::records::Policy;
use crate::kind::Operation;
use crate::os::disk::PowerLoss;
use crate::os::{self, FileCall, Tripwire};

#[derive(Clone, Copy, Debug)]
enum Crash {
    Kill,
    PowerLoss(PowerLoss),
    /// Recovery sees names that the killed process has not synced. The power fails after it has made this many syncs.
    KillThenPowerLoss(u64),
}

const CRASHES: [Crash; 9] = [
    Crash::Kill,
    Crash::PowerLoss(PowerLoss::NothingSurvives),
    Crash::PowerLoss(PowerLoss::NamesSurvive),
    Crash::PowerLoss(PowerLoss::AnythingMaySurvive),
    Crash::PowerLoss(PowerLoss::RemovalsSurvive),
    Crash::PowerLoss(PowerLoss::LastNameSurvives),
    Crash::KillThenPowerLoss(0),
    Crash::KillThenPowerLoss(1),
    Crash::KillThenPowerLoss(u64::MAX),
];

/// The last five look for old data that is removed too early, and the first start has no old data.
fn crashes(operation: Operation) -> &'static [Crash] {
    if operation == Operation::FirstStart { &CRASHES[..4] } else { &CRASHES }
}

/// A single node that syncs every write, so that no other replica can hide a loss. Only truncation needs more nodes.
pub(super) fn plan(operation: Operation) -> Plan {
    let is_replicated = operation == Operation::Truncation;
    let (name, policy) = if operation == Operation::Compaction {
        ("accounts", Policy::Compact)
    } else {
        ("orders", Policy::Keep)
    };
    let mut settings = BTreeMap::from([
        ("log.cleaner.backoff.ms", 5_000),
        ("log.cleaner.delete.retention.ms", 86_400_000),
        ("log.segment.delete.delay.ms", 0),
        ("metadata.max.idle.interval.ms", 0),
        ("replica.high.watermark.checkpoint.interval.ms", 60_000),
    ]);
    if operation == Operation::Compaction {
        // Only segments that are not full are merged.
        settings.insert("log.roll.ms", 150);
    }
    if operation == Operation::Snapshot {
        settings.extend([
            ("metadata.log.max.record.bytes.between.snapshots", 1_000),
            ("metadata.log.segment.ms", 500),
        ]);
    }

    Plan {
        mode: Mode::KRaft,
        brokers: if is_replicated { vec![1, 2, 3] } else { vec![1] },
        controllers: if is_replicated { vec![101] } else { vec![1] },
        is_quorum_dynamic: false,
        has_elr: true,
        disks: if matches!(operation, Operation::Move | Operation::FirstStart) { 2 } else { 1 },
        settings,
        topics: vec![Topic { name, partitions: 2, policy, segment_bytes: 1_000 }],
        work: Work { transactional_producers: 1, has_transactions_v2: true, pause_ms: 100, delay_ms: 0 },
        features: [Feature::Producers, Feature::Transactions, Feature::OffsetCommits].into(),
        steps: Vec::new(),
        system: os::Settings { processors: 1, packet_us: 200, sync_us: 500, ..Default::default() },
    }
}

/// Returns false if the operation has fewer crash points.
pub(super) async fn crash_during(world: &'static World, operation: Operation, point: u64) -> bool {
    let victim = prepare(world, operation).await;

    // The part of a path that belongs to the operation, and the change that shows that it has been carried out.
    let (path, evidence) = match operation {
        Operation::SegmentRoll => ("orders-0", (FileCall::Create, ".log")),
        Operation::Truncation => ("orders-0", (FileCall::Truncate, ".log")),
        Operation::Compaction => ("accounts-0", (FileCall::Rename, ".log")),
        Operation::Snapshot => ("__cluster_metadata", (FileCall::Remove, "")),
        Operation::Move => ("", (FileCall::Rename, "-delete")),
        Operation::FirstStart => ("", (FileCall::Create, ".log")),
    };
    let kinds = crashes(operation);
    let kind = kinds[point as usize % kinds.len()];
    let power_loss = if let Crash::PowerLoss(survivors) = kind { Some(survivors) } else { None };
    let crash = os::Crash { machines: vec![world.nodes.machine(victim)], power_loss };
    let tripwire = Tripwire { calls: FileCall::ALL.to_vec(), path, after: point / kinds.len() as u64, crash };
    world.nodes.with_machine(victim, |machine| machine.tripwire = Some(tripwire));
    let earlier_changes = world.nodes.with_machine(victim, |machine| machine.changes.len());

    if let Crash::KillThenPowerLoss(syncs) = kind {
        tokio::task::spawn_local(cut_power_during_recovery(world, victim, path, syncs));
    }

    // The supervisor restarts the victim, and the clients retry.
    let is_over = || {
        world.nodes.with_machine(victim, |machine| {
            let is_evidence = |change: &os::Change| {
                change.call == evidence.0 && change.path.contains(path) && change.path.ends_with(evidence.1)
            };
            machine.tripped_at.is_some() || machine.changes[earlier_changes..].iter().any(is_evidence)
        })
    };
    trigger(world, operation, victim, &is_over).await;
    eventually(async || if is_over() { Ok(()) } else { Err(format!("{operation:?} does not happen")) }).await;
    sleep(Duration::from_secs(1)).await;

    let (unfired, tripped_at) =
        world.nodes.with_machine(victim, |machine| (machine.tripwire.take(), machine.tripped_at.take()));
    let moment = match (tripped_at, unfired) {
        (Some(at), _) => format!("at {:?} of {}", at.call, at.path),
        (None, Some(Tripwire { after: 0, crash, .. })) => {
            os::crash(&crash);
            "after the operation".to_owned()
        }
        (None, _) => return false,
    };
    history::note(format_args!("has crashed node {victim} {moment} ({kind:?})"));

    if operation == Operation::FirstStart {
        work::create_topics(world).await;
    }
    true
}

/// Waits until the victim has been killed, and starts it again. Cuts its power after some syncs, or else once it runs.
async fn cut_power_during_recovery(world: &World, victim: i32, path: &'static str, syncs: u64) {
    while world.nodes.process(victim).is_some() {
        sleep(Duration::from_millis(5)).await;
    }

    let power_loss = Some(PowerLoss::RemovalsSurvive);
    let crash = os::Crash { machines: vec![world.nodes.machine(victim)], power_loss };
    let tripwire = Tripwire { calls: vec![FileCall::Sync], path, after: syncs, crash };
    world.nodes.with_machine(victim, |machine| machine.tripwire = Some(tripwire));
    world.nodes.start(victim);

    sleep(Duration::from_millis(400)).await;
    if let Some(unfired) = world.nodes.with_machine(victim, |machine| machine.tripwire.take()) {
        os::crash(&unfired.crash);
    }
}

/// Fills the logs with some of every kind of work. Returns the node that will crash.
async fn prepare(world: &'static World, operation: Operation) -> i32 {
    if operation == Operation::FirstStart {
        return 1;
    }

    world.nodes.start_all();
    work::create_topics(world).await;
    let clients = work::begin(world);
    sleep(Duration::from_secs(1)).await;
    clients.finish().await;

    let leader = Client::new(world).leader(world.partitions[0]).await.unwrap();
    if operation == Operation::Truncation {
        diverge(world, leader).await;
    }
    leader
}

/// Isolates a leader, lets it append several segments that nobody fetches, and waits for the next leader.
async fn diverge(world: &'static World, leader: i32) {
    let mut client = Client::new(world);
    let mut session = Session::begin(&mut client, None).await;
    let first = session.batch(&mut client, 0, None);
    session.deliver(&mut client, 0, vec![first]).await.unwrap();

    set_links(world, leader, &world.plan.nodes(), Direction::Both, false);
    let batches = (0..20).map(|_| session.batch(&mut client, 0, None)).collect();
    let abandoned =
        tokio::time::timeout(Duration::from_millis(300), session.deliver(&mut client, 0, batches)).await;
    assert!(abandoned.is_err(), "an isolated leader has acknowledged records");

    eventually(async || {
        client.forget();
        client
            .leader(world.partitions[0])
            .await
            .ok()
            .filter(|new| *new != leader)
            .ok_or("no new leader".to_owned())
    })
    .await;
}

async fn trigger(world: &'static World, operation: Operation, victim: i32, is_over: &dyn Fn() -> bool) {
    let mut client = Client::new(world);
    match operation {
        Operation::FirstStart => world.nodes.start_all(),
        Operation::Truncation => set_links(world, victim, &world.plan.nodes(), Direction::Both, true),
        // The cleaner comes by itself.
        Operation::Compaction => {}
        Operation::SegmentRoll => {
            let mut session = Session::begin(&mut client, None).await;
            // Go on after the roll, so that the new segment has acknowledged records.
            let mut remaining = 3;
            while remaining > 0 {
                let batch = session.batch(&mut client, 0, None);
                session.deliver(&mut client, 0, vec![batch]).await.unwrap();
                remaining -= i32::from(is_over());
            }
        }
        Operation::Move => {
            let files = world.nodes.with_machine(victim, |machine| machine.files());
            let is_on_first =
                files.keys().any(|path| path.starts_with(MOUNTS[0]) && path.contains("orders-0"));
            // The request fails if the node crashes before it responds.
            let _ = admin::move_replica(
                &mut client,
                victim,
                world.partitions[0],
                MOUNTS[usize::from(is_on_first)],
            )
            .await;
        }
        Operation::Snapshot => {
            let mut created = Vec::new();
            while !is_over() && created.len() < 8 {
                let name = &*format!("topic-{}", created.len()).leak();
                admin::create_topic(
                    &mut client,
                    &Topic { name, partitions: 1, policy: Policy::Keep, segment_bytes: 1_500 },
                )
                .await;
                created.push(name);
                sleep(Duration::from_millis(200)).await;
            }

            sleep(Duration::from_secs(1)).await;
            let partitions = health::await_recovery(world).await;
            let lost =
                created.iter().find(|name| partitions.iter().all(|partition| partition.topic != **name));
            assert!(lost.is_none(), "the topic {lost:?} is lost");
        }
    }
}
