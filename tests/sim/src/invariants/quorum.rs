//! The invariants of Raft nodes, from the simulation of KIP-595 and the TLA+ models of KIP-853 and KIP-996.

mod committed;
mod epochs;
mod high_watermark;
mod log_matching;
pub(crate) mod membership;
mod one_leader;
mod roles;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};

use raft::memory_log::MemoryLog;
use raft::{Log, Node, QuorumState, RoleName};

/// The expensive checks run only once per this many events.
const SLOW_CHECK_INTERVAL: u64 = 50;

/// What the checks remember from earlier events.
#[derive(Default)]
pub(crate) struct Observed {
    /// Whether the set of voters can change.
    pub(crate) dynamic: bool,
    events: u64,
    /// For each offset at which a committed batch ends, a hash of the records up to there. All nodes must
    /// agree on it.
    chain: BTreeMap<i64, u64>,
    /// The leader of each epoch, as any node has ever recorded it on disk or in memory.
    leaders: BTreeMap<i32, i32>,
    persisted_epochs: BTreeMap<i32, i32>,
    high_watermarks: BTreeMap<i32, i64>,
    /// The latest epoch in which a leader has reported a high watermark, and the value that it reported.
    leader_high_watermark: (i32, i64),
    /// Nodes whose disk was replaced.
    replaced: BTreeSet<i32>,
}

impl Observed {
    pub(crate) fn new(dynamic: bool) -> Observed {
        Observed { dynamic, ..Observed::default() }
    }

    /// The offset after the last committed record.
    pub(crate) fn committed_end(&self) -> i64 {
        self.chain.last_key_value().map_or(0, |(offset, _)| *offset)
    }

    pub(crate) fn committed(&mut self, id: i32, offset: i64, chain: u64) {
        committed::note(&mut self.chain, id, offset, chain);
    }

    pub(crate) fn persisted(&mut self, id: i32, state: &QuorumState) {
        epochs::note(&mut self.persisted_epochs, id, state);
        one_leader::note(&mut self.leaders, state.leader_epoch, state.leader_id);
    }

    /// Forgets a node's in-memory state when its process restarts.
    pub(crate) fn started(&mut self, id: i32) {
        self.high_watermarks.remove(&id);
    }

    /// Forgets what a node has written when its disk is replaced.
    pub(crate) fn disk_replaced(&mut self, id: i32) {
        self.persisted_epochs.remove(&id);
        self.replaced.insert(id);
    }

    /// Runs the checks. Call this after every event.
    pub(crate) fn check(&mut self, views: &[View<'_>]) {
        self.events += 1;
        epochs::check(views);
        one_leader::check(&mut self.leaders, views);
        high_watermark::check(self, views);
        roles::check(views);

        if self.events.is_multiple_of(SLOW_CHECK_INTERVAL) {
            self.check_seldom(views);
        }
    }

    /// Runs the slow checks. Call this also at the end of a run.
    pub(crate) fn check_seldom(&self, views: &[View<'_>]) {
        snapshots::check(views);
        log_matching::check(views);
    }

    /// Whether the slow checks are due after this event.
    pub(crate) fn is_seldom(&self) -> bool {
        self.events.is_multiple_of(SLOW_CHECK_INTERVAL)
    }
}

/// A node and its disk, as the checks see them.
pub(crate) struct View<'a> {
    pub(crate) id: i32,
    pub(crate) can_be_voter: bool,
    pub(crate) durable_epoch: i32,
    pub(crate) log: &'a MemoryLog,
    /// `None` while the process is down.
    pub(crate) up: Option<UpView>,
}

/// A running node.
pub(crate) struct UpView {
    role: RoleName,
    epoch: i32,
    leader_id: Option<i32>,
    high_watermark: Option<i64>,
    /// The high watermark that a leader reports in DescribeQuorum; -1 if it reports none.
    reported_high_watermark: i64,
    voters: Vec<i32>,
}

impl UpView {
    pub(crate) fn of<L: Log>(node: &Node<L>) -> UpView {
        let leads = node.role() == RoleName::Leader;
        let quorum = if leads { node.describe_quorum() } else { None };
        UpView {
            role: node.role(),
            epoch: node.epoch(),
            leader_id: node.leader_id(),
            high_watermark: node.high_watermark(),
            reported_high_watermark: quorum.map_or(-1, |quorum| quorum.high_watermark),
            voters: if leads { node.voters().ids().collect() } else { Vec::new() },
        }
    }
}
