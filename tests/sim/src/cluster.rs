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
mod faults;
mod health;
mod history;
mod nodes;
mod plan;
mod work;
mod world;

use std::net::Ipv4Addr;
use std::time::Duration;

use self::plan::{Mode, Plan};
use self::world::World;
use crate::kind::{Kind, Operation};
use crate::options::Options;
use crate::os;
use crate::outcome::{Outcome, Totals};
use crate::random::Random;

/// A thread that keeps its turn for this much real time is in an endless loop.
const LONGEST_TURN: Duration = Duration::from_secs(30);
/// In simulated time.
const LONGEST_RUN: Duration = Duration::from_secs(600);

/// Runs one seed. The simulated threads stay behind, so the process must exit afterwards.
pub(crate) fn run(kind: Kind, seed: u64, options: &Options) -> Outcome {
    os::use_one_processor();
    let (outcome, bug, prints_changes) = (history::begin(!options.quiet), options.bug, options.files);
    let fault = options.fault;

    std::thread::spawn(move || {
        let (plan, mut random) = match kind {
            Kind::CrashPoints(operation) => (crash_points::plan(operation), Random::new(0)),
            _ => {
                let mut random = Random::new(seed);
                let mode = if kind == Kind::ZooKeeper { Mode::ZooKeeper } else { Mode::KRaft };
                (Plan::new(mode, fault, &mut random), random)
            }
        };
        history::set_plan(plan.to_string());

        let machine = os::Machine::new("operator".to_owned(), Ipv4Addr::new(10, 0, 1, 1), Vec::new());
        os::boot(os::Settings { bug, prints_changes, ..plan.system.clone() }, random.fork(), machine);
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

    let faults = tokio::task::spawn_local(faults::inject(world));
    tokio::time::sleep(Duration::from_millis(world.plan.work.delay_ms)).await;
    let clients = work::begin(world);
    faults.await.unwrap();
    health::await_recovery(world).await;
    clients.finish().await;

    audit::run(world).await;
    if world.random().one_in(2) {
        faults::restart_everything(world).await;
        audit::run(world).await;
    }
    world.totals()
}

async fn crash_once(world: &'static World, operation: Operation, point: u64) -> Totals {
    let has_crashed = crash_points::crash_during(world, operation, point).await;
    if has_crashed {
        audit::run(world).await;
    }
    Totals { is_past_the_end: !has_crashed, ..world.totals() }
}
