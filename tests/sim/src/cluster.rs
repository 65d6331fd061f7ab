//! One run of a cluster on the [simulated system](crate::os): real nodes, clients that keep a ledger, and an operator.
//!
//! ```text
//!   start ─▶ create topics ─▶ work and faults, together ─▶ faults end ─▶ every node runs, replicas catch up ─▶ audit
//! ```
//!
//! The clients and the operator are tasks on one machine. They use only Kafka's protocol and the files on the disks.

mod audit;
mod client;
mod crash_points;
mod evidence;
mod exits;
mod faults;
mod health;
mod history;
mod nodes;
mod plan;
mod progress;
mod properties;
mod work;
mod world;

use std::net::Ipv4Addr;
use std::time::Duration;

use self::plan::{Mode, Plan};
use self::world::{Phase, World};
use crate::feature::Feature;
use crate::kind::{Kind, Operation};
use crate::options::Options;
use crate::os;
use crate::outcome::{Outcome, Totals};
use crate::random::Random;
use crate::situation::Situation;

/// A thread that keeps its turn for this much real time is in an endless loop.
const LONGEST_TURN: Duration = Duration::from_secs(30);
/// In simulated time.
const LONGEST_RUN: Duration = Duration::from_secs(600);

/// Runs one seed. The simulated threads stay behind, so the process must exit afterwards.
pub(crate) fn run(kind: Kind, seed: u64, options: &Options) -> Outcome {
    os::use_one_processor();
    os::exit_on_broken_pipe();
    let (outcome, bug, prints_changes) = (history::begin(!options.quiet), options.bug, options.files);
    let options = options.clone();

    std::thread::spawn(move || {
        let (plan, mut random) = match kind {
            Kind::CrashPoints(operation) => (crash_points::plan(operation), Random::new(0)),
            _ => {
                let mode = if kind == Kind::ZooKeeper { Mode::ZooKeeper } else { Mode::KRaft };
                let mut random = Random::new(seed ^ (mode as u64) << 63);
                (Plan::new(mode, &options, &mut random), random)
            }
        };
        history::set_plan(plan.to_string());

        let machine = os::Machine::new("operator".to_owned(), Ipv4Addr::new(10, 0, 1, 1), Vec::new());
        let timing = Random::new(random.bits() ^ options.timing);
        os::boot(os::Settings { bug, prints_changes, ..plan.system.clone() }, timing, machine);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let totals = tokio::task::LocalSet::new().block_on(&runtime, async {
            let world = World::create(plan, random);
            tokio::task::spawn_local(limit_time());
            match kind {
                Kind::CrashPoints(operation) => crash_once(world, operation, seed).await,
                _ => work_through_faults(world).await,
            }
        });
        history::end(Ok(totals));
    });

    loop {
        let turns = os::turns();
        match outcome.recv_timeout(LONGEST_TURN) {
            Ok(outcome) => return outcome,
            Err(_) if os::turns() == turns => {
                return Err(history::violation("a thread is in an endless loop"));
            }
            Err(_) => {}
        }
    }
}

async fn limit_time() {
    tokio::time::sleep(LONGEST_RUN).await;
    panic!("a client still gets errors after {LONGEST_RUN:?}");
}

async fn work_through_faults(world: &'static World) -> Totals {
    world.nodes.start_all();
    work::create_topics(world).await;

    // The situations of the first start would be counted for every seed.
    os::take_situations();

    let faults = tokio::task::spawn_local(faults::inject(world));
    tokio::time::sleep(Duration::from_millis(world.plan.work.delay_ms)).await;
    let clients = work::begin(world);
    let outage = faults.await.unwrap();

    world.phase.set(Phase::Recovery);
    if let Some(outage) = outage {
        progress::await_without(world, outage.node, outage.may_be_last_in_sync).await;
        outage.repair(world).await;
    }
    health::await_recovery(world).await;
    clients.finish().await;

    audit::run(world).await;
    if world.plan.has(Feature::FinalRestart) {
        faults::rebuild(world).await;
        audit::run(world).await;
    }
    world.totals()
}

async fn crash_once(world: &'static World, operation: Operation, point: u64) -> Totals {
    let has_crashed = crash_points::crash_during(world, operation, point).await;
    if has_crashed {
        audit::run(world).await;
    }

    // Nobody writes during the compaction, so recovery must find no damage.
    let totals = world.totals();
    assert!(
        operation != Operation::Compaction || !totals.situations.contains(&Situation::Quarantine),
        "recovery has quarantined records after a crash during a compaction"
    );
    Totals { is_past_the_end: !has_crashed, ..totals }
}
