//! The simulation: runs the code of the cluster with one seed. The seed decides what the network,
//! the disks and the clocks do.
//!
//! - [`Kind::Quorum`]: Raft nodes alone.
//! - [`Kind::Cluster`]: controllers, brokers and clients.
//! - [`Kind::ZooKeeper`]: the same, with the metadata in ZooKeeper.
//!
//! A run depends only on its seed. It starts with an empty cluster, goes through failures, and then the cluster must
//! recover. The invariants are checked after every event; each has its own file in `invariants`. To replay a seed that
//! breaks an invariant, run it again.

// A failed `unwrap` ends the run, which then reports the place.
#![allow(clippy::unwrap_used)]

mod cluster;
mod invariants;
mod network;
mod quorum;
mod report;

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

pub use planted::Bug;
pub use report::{Options, main};

/// The kind of simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Raft nodes alone.
    Quorum,
    /// Controllers, brokers and clients.
    Cluster,
    /// The same, with the metadata in ZooKeeper.
    ZooKeeper,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Kind; 3] = [Kind::Quorum, Kind::Cluster, Kind::ZooKeeper];

    /// Whether such runs can find a planted bug.
    fn can_find(self, bug: Bug) -> bool {
        let is_of_zookeeper = matches!(
            bug,
            Bug::ControllerEpochUnchecked | Bug::StaleControllerObeyed | Bug::ControlRequestForgotten
        );
        is_of_zookeeper == (self == Kind::ZooKeeper)
    }

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Quorum => "quorum",
            Kind::Cluster => "cluster",
            Kind::ZooKeeper => "zookeeper",
        }
    }
}

/// The result of a run without a violation. The same seed always gives the same result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunResult {
    /// Number of committed or acknowledged items.
    pub committed: u64,
    /// Time at the end of the run, in simulated ms.
    pub time_ms: i64,
}

/// The invariant that a run broke.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// File and line of the failed check. The file has the name of the invariant.
    pub place: String,
    /// The message of the failed check.
    pub message: String,
}

thread_local! {
    static LAST_PANIC: RefCell<Option<Violation>> = const { RefCell::new(None) };
}

/// Runs one seed. With `trace`, prints every event to standard error.
///
/// # Errors
/// An invariant was broken.
pub fn run(kind: Kind, seed: u64, bug: Option<Bug>, trace: bool) -> Result<RunResult, Violation> {
    static QUIET: Once = Once::new();
    QUIET.call_once(|| {
        let loud = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let place = info.location().map(|at| format!("{}:{}", at.file(), at.line())).unwrap_or_default();
            let message = info.payload_as_str().unwrap_or_default().to_owned();
            if IS_RUNNING.get() {
                LAST_PANIC.set(Some(Violation { place, message }));
            } else {
                loud(info);
            }
        }));
    });
    planted::plant(bug);
    IS_RUNNING.set(true);
    let ended = panic::catch_unwind(AssertUnwindSafe(|| match kind {
        Kind::Quorum => {
            let (committed, time_ms) = quorum::run(seed, trace);
            RunResult { committed: committed.unsigned_abs(), time_ms }
        }
        Kind::Cluster | Kind::ZooKeeper => {
            let mode = if kind == Kind::Cluster { cluster::Mode::KRaft } else { cluster::Mode::ZooKeeper };
            let (committed, time_ms) = cluster::run(mode, seed, trace);
            RunResult { committed, time_ms }
        }
    }));
    IS_RUNNING.set(false);
    planted::plant(None);
    ended.map_err(|_| LAST_PANIC.take().expect("the hook has seen it"))
}

thread_local! {
    static IS_RUNNING: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(kind: Kind, seeds: std::ops::Range<u64>) {
        for seed in seeds {
            let ended = run(kind, seed, None, false);
            assert!(ended.is_ok(), "cargo xtask sim --only {} --seed {seed}: {ended:?}", kind.name());
        }
    }

    #[test]
    fn simulated_raft_quorums_keep_every_invariant() {
        runs(Kind::Quorum, 0..80);
        // An observer hears of an epoch from a candidate that then loses its disk.
        runs(Kind::Quorum, 50_032_531..50_032_532);
    }

    #[test]
    fn simulated_kraft_clusters_keep_every_invariant() {
        runs(Kind::Cluster, 0..25);
    }

    #[test]
    fn simulated_zookeeper_mode_clusters_keep_every_invariant() {
        runs(Kind::ZooKeeper, 0..25);
        // A member of the ISR is killed while it repairs its log.
        runs(Kind::ZooKeeper, 4922..4923);
    }

    /// These seeds once broke an invariant. They test the same situations only until a change of the code
    /// leads to other random choices.
    #[test]
    fn regression_seeds_keep_every_invariant() {
        // The situations are a late registration of a dead process, a commit between two changes of the ISR that one
        // event applies, a broker that shuts down while it is alone in an ISR without a leader, and a follower with a
        // batch that was never committed, where its leader has deleted another batch. The next ones are replicas
        // that lack records after all brokers died together: they stopped again before they had heard from others.
        // In the last ones, a complete replica gives way to one with uncommitted records of a later epoch, a disk is
        // damaged after its broker has stopped in order, and a consumer reads where damage was removed. At last, a request to
        // a controller arrives after a newer one, a replica without records gives way to an old one, a wall clock jumps back
        // during the recovery of a leader, an empty log moves to another directory, and a start finds an epoch without records.
        // Then, a broker whose log is gone dies again while it asks the others, a heartbeat arrives between two steps of
        // a fencing, and a follower begins within a batch while its leader commits nothing.
        for seed in [
            1655, 1767, 17026, 4579, 1980, 12607, 12631, 20369, 2005034, 3001151, 5002100, 10022116,
            10038836, 10113834, 10114402, 40012928, 83934, 20117, 98468,
        ] {
            runs(Kind::Cluster, seed..seed + 1);
        }
    }

    /// Tests only the bugs that show quickly. `cargo xtask sim --bugs` tests all of them.
    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only a debug build has planted bugs")]
    fn simulation_detects_deliberately_planted_bugs() {
        use Bug::{AckAtAppend, HighWatermarkPastIsr, MinorityCommits, NoDivergingEpoch, UncommittedRead};
        for bug in [AckAtAppend, HighWatermarkPastIsr, MinorityCommits, NoDivergingEpoch, UncommittedRead] {
            let found = (0..20).find_map(|seed| run(Kind::Cluster, seed, Some(bug), false).err());
            assert!(found.is_some(), "{} was not found", bug.name());
        }
    }

    #[test]
    fn same_seed_reproduces_the_same_run() {
        for kind in Kind::ALL {
            assert_eq!(run(kind, 7, None, false), run(kind, 7, None, false));
        }
    }
}
