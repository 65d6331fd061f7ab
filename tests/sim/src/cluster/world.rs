//! What the clients and the operator of a run share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;
use uuid::Uuid;

use super::history;
use super::nodes::Nodes;
use super::plan::Plan;
use super::properties::PRODUCER_EXPIRY_MS;
use crate::feature::Feature;
use crate::invariants::cluster::configs::Configs;
use crate::invariants::cluster::groups::Group;
use crate::invariants::cluster::leaders::Leaders;
use crate::invariants::cluster::lookups::HighWatermarks;
use crate::invariants::cluster::offsets::Offsets;
use crate::invariants::cluster::records::{Expiry, Ledger, Policy};
use crate::os;
use crate::outcome::Totals;
use crate::random::Random;

/// A record's timestamp is up to this much before the time at which it is sent, so timestamps are not in order.
pub(super) const TIMESTAMP_JITTER_MS: u64 = 200;
/// Longer than the default retention of records and of offsets.
pub(super) const EIGHT_DAYS: Duration = Duration::from_secs(8 * 24 * 3_600);

/// After the faults have ended, nothing may take longer.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Phase {
    /// Clients crash and stall too.
    Faults,
    /// No new fault begins, and clients behave well.
    Recovery,
    /// Clients finish what they have begun. Group members stay, but no longer commit.
    Finishing,
    /// All group members leave, as when their application is deployed again.
    Redeployment,
    Over,
}

pub(super) struct World {
    pub(super) plan: &'static Plan,
    pub(super) nodes: &'static Nodes,
    pub(super) phase: Cell<Phase>,
    /// Clients begin no work before this time.
    pub(super) idle_until: Cell<Instant>,
    /// The partitions of the plan's topics, which exist for the whole run.
    pub(super) partitions: Vec<Partition>,
    /// Those and the partitions of the changing topic, in the order of the ledger.
    numbered: RefCell<Vec<Partition>>,
    /// The latest id and partition count of each topic.
    pub(super) topics: RefCell<BTreeMap<&'static str, (Uuid, i32)>>,

    pub(super) ledger: &'static RefCell<Ledger>,
    pub(super) offsets: RefCell<Offsets>,
    pub(super) group: RefCell<Group>,
    pub(super) leaders: RefCell<Leaders>,
    pub(super) configs: RefCell<Configs>,
    pub(super) high_watermarks: RefCell<HighWatermarks>,
    /// For each partition, the offset below which a deletion of records has been acknowledged, and the crashes until then.
    pub(super) deleted_below: RefCell<BTreeMap<String, (i64, u64)>>,
    random: RefCell<Random>,
}

pub(super) type Partition = (&'static str, i32);

impl World {
    /// The world lasts as long as its process.
    pub(super) fn create(plan: Plan, random: Random) -> &'static Self {
        // This reads files under a lock that all nodes share. It must not happen in one that can be killed.
        net::dev::process::processors();

        let mut ledger = Ledger::new(Expiry {
            max_clock_error_ms: plan.max_clock_error_ms(),
            tombstones_ms: plan.settings["log.cleaner.delete.retention.ms"],
            producers_ms: plan
                .has(Feature::ProducerExpiry)
                .then_some(PRODUCER_EXPIRY_MS - TIMESTAMP_JITTER_MS),
        });
        if plan.has(Feature::UncleanElections) {
            ledger.allow_losses();
        }

        let mut partitions = Vec::new();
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
            phase: Cell::new(Phase::Faults),
            idle_until: Cell::new(Instant::now()),
            numbered: RefCell::new(partitions.clone()),
            partitions,
            topics: RefCell::default(),
            ledger,
            offsets: RefCell::default(),
            group: RefCell::default(),
            leaders: RefCell::default(),
            configs: RefCell::default(),
            high_watermarks: RefCell::default(),
            deleted_below: RefCell::default(),
            random: RefCell::new(random),
        }))
    }

    pub(super) fn has_faults(&self) -> bool {
        self.phase.get() == Phase::Faults
    }

    pub(super) fn is_working(&self) -> bool {
        self.phase.get() < Phase::Finishing
    }

    pub(super) fn is_lossless(&self) -> bool {
        self.ledger.borrow().is_lossless()
    }

    /// Returns the number of the new partition.
    pub(super) fn add_partition(&self, partition: Partition, policy: Policy) -> usize {
        self.ledger.borrow_mut().add_partition(name(partition), policy);
        self.numbered.borrow_mut().push(partition);
        self.numbered.borrow().len() - 1
    }

    pub(super) fn partition(&self, number: usize) -> Partition {
        self.numbered.borrow()[number]
    }

    pub(super) fn topic_id(&self, topic: &str) -> Option<Uuid> {
        self.topics.borrow().get(topic).map(|(id, _)| *id)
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
            situations: os::take_situations(),
        }
    }
}

/// As in the name of its folder.
pub(super) fn name((topic, index): (&str, i32)) -> String {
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
    let (began, caller) = (Instant::now(), std::panic::Location::caller());
    async move {
        loop {
            match attempt().await {
                Ok(result) => return result,
                Err(error) if began.elapsed() > RECOVERY_TIMEOUT => {
                    history::fail(
                        &format!("the cluster has not recovered after {RECOVERY_TIMEOUT:?}: {error}"),
                        caller,
                    );
                }
                Err(_) => back_off().await,
            }
        }
    }
}
