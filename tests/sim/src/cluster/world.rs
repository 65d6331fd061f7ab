//! What the clients and the operator of a run share.

use std::cell::{Cell, RefCell};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::nodes::Nodes;
use super::plan::{MAX_CLOCK_ERROR_MS, Plan};
use crate::fault::Fault;
use crate::invariants::cluster::offsets::Offsets;
use crate::invariants::cluster::records::Ledger;
use crate::os;
use crate::outcome::Totals;
use crate::random::Random;

/// After the faults have ended, nothing may take longer.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

pub(super) struct World {
    pub(super) plan: &'static Plan,
    pub(super) nodes: &'static Nodes,
    /// The topic and the index of each partition that clients write to.
    pub(super) partitions: Vec<Partition>,
    pub(super) ledger: &'static RefCell<Ledger>,
    pub(super) offsets: RefCell<Offsets>,
    /// False while the clients finish what they have begun.
    pub(super) is_working: Cell<bool>,
    random: RefCell<Random>,
}

pub(super) type Partition = (&'static str, i32);

impl World {
    /// The world lasts as long as its process.
    pub(super) fn create(plan: Plan, random: Random) -> &'static Self {
        // This reads files under a lock that all nodes share. It must not happen in one that can be killed.
        net::process::processors();

        let clock_error_ms = if plan.faults.contains(&Fault::ClockJump) { MAX_CLOCK_ERROR_MS } else { 0 };
        let delete_retention_ms = plan.settings["log.cleaner.delete.retention.ms"];
        let (mut partitions, mut ledger) = (Vec::new(), Ledger::new(clock_error_ms, delete_retention_ms));
        for topic in &plan.topics {
            for index in 0..topic.partitions {
                partitions.push((topic.name, index));
                ledger.add_partition(name((topic.name, index)), topic.policy);
            }
        }

        let (plan, ledger) = (&*Box::leak(Box::new(plan)), &*Box::leak(Box::new(RefCell::new(ledger))));
        Box::leak(Box::new(Self {
            plan,
            nodes: Nodes::create(plan, ledger),
            partitions,
            ledger,
            offsets: RefCell::default(),
            is_working: Cell::new(true),
            random: RefCell::new(random),
        }))
    }

    pub(super) fn random(&self) -> Random {
        self.random.borrow_mut().fork()
    }

    pub(super) fn totals(&self) -> Totals {
        Totals {
            records: self.ledger.borrow().acknowledged_count(),
            crashes: os::crashes(),
            simulated_ms: os::whereabouts().unwrap().0.as_millis() as u64,
            fingerprint: os::fingerprint(),
            is_past_the_end: false,
        }
    }
}

/// As in the name of its folder.
pub(super) fn name((topic, index): Partition) -> String {
    format!("{topic}-{index}")
}

/// The true time. The operator's clock is never wrong.
pub(super) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

pub(super) async fn back_off() {
    tokio::time::sleep(RETRY_BACKOFF).await;
}

/// Repeats an attempt until it succeeds. If it still fails after the recovery timeout, its last error is a violation.
#[track_caller]
pub(super) fn eventually<T>(mut attempt: impl AsyncFnMut() -> Result<T, String>) -> impl Future<Output = T> {
    let (began, caller) = (tokio::time::Instant::now(), std::panic::Location::caller());
    async move {
        loop {
            match attempt().await {
                Ok(result) => return result,
                Err(error) if began.elapsed() > RECOVERY_TIMEOUT => {
                    panic!("the cluster has not recovered after {RECOVERY_TIMEOUT:?}: {error} ({caller})");
                }
                Err(_) => back_off().await,
            }
        }
    }
}
