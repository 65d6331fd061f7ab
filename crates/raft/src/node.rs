//! The Raft node: one replica of the metadata log, voter or observer.
//!
//! ```text
//!   Unattached ──timeout──▶ Prospective ──pre-votes──▶ Candidate ──votes──▶ Leader ──▶ Resigned
//!       ▲ │                   │     ▲                     │                              │
//!       │ └──leader found──▶ Follower ──fetch timeout──┘  └── lost: back to Prospective  │
//!       └──── higher epoch, from any state ──────────────────────────────────────────────┘
//! ```
//!
//! The node is a state machine. Its driver passes each [`Input`] to [`Node::step`], and executes the returned
//! [`Effect`]s in order. A record takes this path from the append to its commit:
//!
//! 1. The leader receives an [`Input::Append`]. `handle_append` checks the epoch, and `append_data` appends
//!    and flushes the batch.
//! 2. The leader never pushes records. Each follower keeps a Fetch waiting at the leader, and
//!    `leader_log_grew` calls `complete_delayed_fetches` to respond to those with the new batch.
//! 3. On a follower, `handle_fetch_response` calls `append_fetched`, which appends and flushes the batch.
//!    `poll` runs at the end of every step, and sends the next Fetch.
//! 4. The offset of that Fetch acknowledges the record. On the leader, `handle_fetch` checks that the logs
//!    match (`position`), and `record_fetch` stores the follower's progress.
//! 5. Once a majority of the voters has the record, `update_leader_high_watermark` commits it and emits
//!    [`Effect::HighWatermark`]. The followers learn the new high watermark from their Fetch responses.
//!
//! If the leader fails in between, an election decides whether the record survives:
//!
//! 1. A follower's fetch timeout expires, and `start_pre_vote` polls the voters without changing the epoch.
//!    With a majority, `become_candidate` increments the epoch, and `send_votes` requests the real votes.
//! 2. `decide_vote` rejects a candidate whose log is behind the voter's. The winner therefore has every
//!    committed record.
//! 3. `become_leader` appends a LeaderChange record. Committing it also commits the uncommitted records that
//!    the winner has, and emits [`Effect::Leading`].
//! 4. A follower that has records which the winner lacks gets a diverging epoch in its Fetch response, and
//!    removes those records in `truncate_after`.
//!
//! Invariants:
//! - `epoch` never decreases. `voted` changes at most once per epoch, from `None` to a candidate.
//! - The leader, vote and epoch are persisted (by an effect) before any message reveals them to other nodes.
//! - `high_watermark` never decreases while the node runs, and the log is never truncated below it.
//! - A leader appends data only after the first batch of its epoch is committed.
//! - An observer never runs an election. It is Unattached or Follower, unless it was the leader of the
//!   current epoch: a leader that is removed from the voters leads until its removal is committed, and then
//!   resigns.

mod begin_end;
mod committed;
mod connections;
mod control_log;
mod describe;
mod election;
mod fetch;
mod follower;
mod leader;
mod membership;
mod newcomer;
mod poll;
mod role;
mod snapshots;
mod transitions;
mod upgrade;
mod voter_updates;

pub use describe::{QuorumDescription, ReplicaDescription};

use crate::config::Config;
use crate::effect::{AppendError, Effect, Fault};
use crate::input::Input;
use crate::log::Log;
use crate::message::{CurrentLeader, Request, Response};
use crate::quorum_state::QuorumState;
use crate::replica::{Endpoint, OffsetAndEpoch, ReplicaKey};
use crate::rng::Rng;
use crate::voters::{VoterHistory, VoterSet};
use committed::Committed;
use connections::Connections;
use leader::Leader;
use newcomer::Newcomers;
use protocol::ErrorCode;
use role::{Election, Follower, Resigned, Unattached};

/// The levels of `kraft.version` that this node supports.
pub(crate) const SUPPORTED_KRAFT_VERSIONS: (i16, i16) = (0, 1);

/// A node's Raft role, without the state that belongs to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RoleName {
    /// Knows no leader that it can reach.
    Unattached,
    /// Asks the voters whether it would win an election (KIP-996).
    Prospective,
    /// Has incremented the epoch, and is requesting votes.
    Candidate,
    /// Is the leader of the epoch.
    Leader,
    /// Fetches from the leader.
    Follower,
    /// Was the leader of the epoch and has given it up.
    Resigned,
}

#[derive(Debug)]
enum Role {
    Unattached(Unattached),
    Prospective(Election),
    Candidate(Election),
    Leader(Box<Leader>),
    Follower(Follower),
    Resigned(Resigned),
}

impl Role {
    fn name(&self) -> RoleName {
        match self {
            Role::Unattached(_) => RoleName::Unattached,
            Role::Prospective(_) => RoleName::Prospective,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
            Role::Follower(_) => RoleName::Follower,
            Role::Resigned(_) => RoleName::Resigned,
        }
    }

    /// The leader of the current epoch, if known. Returns `own` if this node is the leader or has resigned.
    fn leader_id(&self, own: i32) -> Option<i32> {
        match self {
            Role::Unattached(state) => state.leader_id,
            Role::Prospective(state) => state.leader.as_ref().map(|leader| leader.id),
            Role::Candidate(_) => None,
            Role::Leader(_) | Role::Resigned(_) => Some(own),
            Role::Follower(state) => Some(state.leader.id),
        }
    }

    /// The leader's endpoints, as learned when this node started to follow it. A prospective node keeps them.
    /// Empty in all other roles.
    fn leader_endpoints(&self) -> &[Endpoint] {
        match self {
            Role::Prospective(state) => state.leader.as_ref().map_or(&[], |leader| &leader.endpoints),
            Role::Follower(state) => &state.leader.endpoints,
            Role::Unattached(_) | Role::Candidate(_) | Role::Leader(_) | Role::Resigned(_) => &[],
        }
    }
}

/// One replica of the metadata log.
pub struct Node<L> {
    config: Config,
    log: L,
    rng: Rng,
    now_ms: i64,
    epoch: i32,
    /// The candidate that this node voted for in the current epoch.
    voted: Option<ReplicaKey>,
    role: Role,
    history: VoterHistory,
    high_watermark: Option<i64>,
    /// Whether the log has reached a leader's high watermark since this node started.
    has_caught_up: bool,
    committed: Committed,
    /// The last state written to `quorum-state`.
    persisted: Option<QuorumState>,
    /// The leader and epoch in the last [`Effect::LeaderChanged`].
    announced_leader: (Option<i32>, i32),
    connections: Connections,
    newcomers: Newcomers,
    /// The effects of the current step so far.
    effects: Vec<Effect>,
    /// When to check next for old snapshots and segments.
    clean_deadline: i64,
    /// How often this node has suspected the leader to be dead since its last Fetch response.
    leader_suspicions: u32,
    /// Number of elections lost since this node was last a leader or follower.
    lost_elections: u32,
    /// A graceful shutdown has been requested.
    stopping: bool,
    /// The node has shut down or failed, and ignores all input.
    stopped: bool,
}

/// Why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The log cannot be used.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// The log starts above offset 0, and no snapshot covers the missing records.
    #[error("the log starts at {log_start_offset}, but there is no snapshot at or above it")]
    NoSnapshot {
        /// Start of the log.
        log_start_offset: i64,
    },
}

impl<L: Log> Node<L> {
    /// Starts a replica from its log and its `quorum-state`, which is `None` if the file does not exist.
    ///
    /// Reads the control records of the latest snapshot and of the whole log. The driver must complete the
    /// returned effects before the first step. A sole voter becomes leader immediately.
    pub fn start(
        config: Config,
        log: L,
        quorum_state: Option<QuorumState>,
        now_ms: i64,
    ) -> Result<(Node<L>, Vec<Effect>), StartError> {
        let mut node = Node {
            rng: Rng::new(config.seed),
            now_ms,
            epoch: 0,
            voted: None,
            role: Role::Unattached(Unattached { leader_id: None, election_deadline: i64::MAX }),
            history: VoterHistory::new(config.static_voters.clone()),
            high_watermark: None,
            has_caught_up: false,
            committed: Committed::default(),
            persisted: quorum_state.clone(),
            announced_leader: (None, 0),
            connections: Connections::default(),
            newcomers: Newcomers::default(),
            effects: Vec::new(),
            clean_deadline: now_ms + config.clean_interval_ms,
            leader_suspicions: 0,
            lost_elections: 0,
            stopping: false,
            stopped: false,
            config,
            log,
        };

        // The voter set comes from the log, and must be known before the role can be restored.
        node.recover_log()?;
        node.restore(quorum_state.unwrap_or_default())?;
        node.poll()?;

        let effects = std::mem::take(&mut node.effects);
        Ok((node, effects))
    }

    /// Handles one input, and returns the resulting effects in order. After a fault, all input is ignored.
    ///
    /// `now_ms` should be monotonic. If it goes backwards, the previous value is used instead.
    pub fn step(&mut self, input: Input, now_ms: i64) -> Vec<Effect> {
        if self.stopped {
            return Vec::new();
        }
        self.now_ms = self.now_ms.max(now_ms);
        let before = (self.epoch, self.voted, self.high_watermark);

        // Check the quorum before handling the input. If the process was suspended for too long, there may be
        // a new leader, and a stale message must not extend this node's leadership.
        if self.has_lost_quorum() {
            self.become_resigned();
        }

        let done = self.handle(input).and_then(|()| self.poll());
        if let Err(fault) = done {
            self.stopped = true;
            self.effects.push(Effect::Fault(fault));
        } else {
            self.debug_check_step(before);
        }
        std::mem::take(&mut self.effects)
    }

    /// Asserts the invariants in debug builds. The arguments are the values from before the step.
    fn debug_check_step(&self, (epoch, voted, high_watermark): (i32, Option<ReplicaKey>, Option<i64>)) {
        debug_assert!(self.epoch >= epoch, "the epoch went back from {epoch} to {}", self.epoch);
        debug_assert!(
            self.epoch > epoch || voted.is_none() || self.voted == voted,
            "two votes in epoch {epoch}"
        );
        debug_assert!(self.high_watermark >= high_watermark, "the high watermark went back");
        debug_assert!(
            self.high_watermark <= Some(self.log.log_end_offset()),
            "committed records are missing"
        );
    }

    /// The time when the next [`Input::Tick`] is due, on the clock of `now_ms`; `None` if no timer is set.
    pub fn next_deadline(&self) -> Option<i64> {
        if self.stopped {
            return None;
        }
        let deadline =
            self.role_deadline().min(self.connections.next_deadline(self.now_ms)).min(self.clean_deadline);
        (deadline != i64::MAX).then_some(deadline)
    }

    /// The log, for reading committed records and snapshots.
    pub fn log(&self) -> &L {
        &self.log
    }

    /// The log, so that the state machine can write snapshots. Only the node appends and truncates.
    pub fn log_mut(&mut self) -> &mut L {
        &mut self.log
    }

    /// The configuration that the node was started with.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The current epoch.
    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    /// The candidate that this node voted for in the current epoch. A leader has voted for itself.
    pub fn voted_id(&self) -> Option<i32> {
        let own_vote = self.leader_id().filter(|_| self.role() == RoleName::Leader);
        self.voted.map(|key| key.id).or(own_vote)
    }

    /// The leader of the current epoch, if known. A leader that has resigned still returns its own id (see
    /// [`Node::role`]).
    pub fn leader_id(&self) -> Option<i32> {
        self.role.leader_id(self.config.node_id)
    }

    /// The id of the leader and its endpoint on the quorum's listener. `None` if the leader is unknown, or if
    /// it is this node and has resigned.
    pub fn leader(&self) -> Option<(i32, Option<&Endpoint>)> {
        let leads = matches!(self.role, Role::Leader(_));
        let id = self.leader_id().filter(|id| leads || *id != self.config.node_id)?;
        let endpoints = self.endpoints_of_leader(id);
        Some((id, endpoints.iter().find(|endpoint| endpoint.name == self.config.listener_name)))
    }

    /// The node's current role.
    pub fn role(&self) -> RoleName {
        self.role.name()
    }

    /// The offset below which records are committed, if it is known.
    pub fn high_watermark(&self) -> Option<i64> {
        self.high_watermark
    }

    /// Whether this node has had all committed records at some time since it started. Knowing the leader does
    /// not show that, because the leader is remembered across restarts.
    pub fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    /// The current voters: the last set in the log, whether it is committed or not.
    pub fn voters(&self) -> &VoterSet {
        self.history.voters()
    }

    /// The current level of `kraft.version`.
    pub fn kraft_version(&self) -> i16 {
        self.history.kraft_version()
    }

    /// The voters and the level of `kraft.version` for a snapshot with the end offset `end_offset`.
    pub fn membership_before(&self, end_offset: i64) -> (i16, Option<&VoterSet>) {
        (self.history.kraft_version_before(end_offset), self.history.voters_before(end_offset))
    }

    /// The epoch of the last record before `end_offset`. It is part of the id of a snapshot that ends there.
    pub fn epoch_before(&self, end_offset: i64) -> i32 {
        self.epoch_at(end_offset - 1)
    }

    /// Whether this node is a voter: it has the controller role, and its key is in the current voter set.
    pub fn is_voter(&self) -> bool {
        self.config.can_be_voter && self.voters().contains(&self.config.replica_key())
    }

    fn handle(&mut self, input: Input) -> Result<(), Fault> {
        match input {
            Input::Tick => Ok(()),
            Input::Request { id, listener, request } => self.handle_request(id, listener, request),
            Input::Response { id, result } => self.handle_response(id, result),
            Input::Receiving { id } => {
                self.handle_receiving(id);
                Ok(())
            }
            Input::Append { id, epoch, batches } => self.handle_append(id, epoch, batches),
            Input::UpgradeKRaftVersion { id, epoch, level, validate_only } => {
                self.handle_upgrade(id, epoch, level, validate_only)
            }
            Input::SnapshotWritten(id) => {
                self.history.trim_before(id.offset - 1);
                Ok(())
            }
            Input::Resign { epoch } => {
                if epoch == self.epoch && matches!(self.role, Role::Leader(_)) {
                    self.become_resigned();
                }
                Ok(())
            }
            Input::Shutdown => {
                self.shut_down();
                Ok(())
            }
        }
    }

    fn handle_request(&mut self, id: u64, listener: String, request: Request) -> Result<(), Fault> {
        let response = match request {
            Request::Vote(request) => Response::Vote(self.handle_vote(&listener, &request)),
            Request::BeginQuorumEpoch(request) => {
                Response::BeginQuorumEpoch(self.handle_begin_quorum_epoch(&listener, request))
            }
            Request::EndQuorumEpoch(request) => {
                Response::EndQuorumEpoch(self.handle_end_quorum_epoch(&listener, request))
            }
            Request::Fetch(request) => return self.handle_fetch(id, listener, request),
            Request::FetchSnapshot(request) => {
                Response::FetchSnapshot(self.handle_fetch_snapshot(&listener, &request)?)
            }
            Request::AddVoter(request) => return self.handle_add_voter(id, request),
            Request::RemoveVoter(request) => return self.handle_remove_voter(id, &request),
            Request::UpdateVoter(request) => return self.handle_update_voter(id, &listener, request),
            Request::KRaftVersions => {
                let (min, max) = SUPPORTED_KRAFT_VERSIONS;
                Response::KRaftVersions { min, max }
            }
        };

        self.effects.push(Effect::Reply { id, response });
        Ok(())
    }

    fn handle_append(&mut self, id: u64, epoch: i32, batches: Vec<Vec<bytes::Bytes>>) -> Result<(), Fault> {
        // A leader accepts data only once it has committed a record of its own epoch.
        let is_leading = matches!(&self.role, Role::Leader(leader) if leader.high_watermark.is_some());
        let result = if epoch == self.epoch && is_leading {
            self.append_data(batches)?
        } else {
            Err(AppendError::Fenced)
        };

        self.effects.push(Effect::Appended { id, result });
        self.leader_log_grew()
    }

    /// The leader information for a response, with the leader's endpoint on `listener`.
    fn current_leader(&self, listener: &str) -> CurrentLeader {
        let id = self.leader_id();
        let endpoint = id.and_then(|id| {
            let endpoints = self.endpoints_of_leader(id);
            endpoints.iter().find(|endpoint| endpoint.name == listener).cloned()
        });
        CurrentLeader { id, epoch: self.epoch, endpoint }
    }

    fn endpoints_of_leader(&self, id: i32) -> &[Endpoint] {
        if id == self.config.node_id {
            return &self.config.listeners;
        }
        match self.role.leader_endpoints() {
            [] => self.voters().get(id).map_or(&[], |voter| &voter.endpoints),
            endpoints => endpoints,
        }
    }

    fn is_other_cluster(&self, cluster_id: Option<&str>) -> bool {
        cluster_id.is_some_and(|id| id != self.config.cluster_id)
    }

    /// Returns an error unless this node is the leader of `epoch`.
    fn leader_only(&self, epoch: i32) -> Result<(), ErrorCode> {
        if epoch < self.epoch {
            Err(ErrorCode::FENCED_LEADER_EPOCH)
        } else if epoch > self.epoch {
            Err(ErrorCode::UNKNOWN_LEADER_EPOCH)
        } else if self.stopping {
            Err(ErrorCode::BROKER_NOT_AVAILABLE)
        } else if !matches!(self.role, Role::Leader(_)) {
            Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        } else {
            Ok(())
        }
    }

    /// The epoch of the last record. Falls back to the epoch of the latest snapshot if the log is empty, and
    /// then to 0.
    fn last_epoch(&self) -> i32 {
        self.log.last_epoch().unwrap_or_else(|| self.latest_snapshot().map_or(0, |id| id.epoch))
    }

    fn latest_snapshot(&self) -> Option<OffsetAndEpoch> {
        self.log.snapshots().last().map(|snapshot| snapshot.id)
    }

    /// Raises the high watermark, and reports the new value to the state machine.
    fn raise_high_watermark(&mut self, offset: i64) {
        if self.high_watermark.is_none_or(|known| known < offset) {
            self.high_watermark = Some(offset);
            self.effects.push(Effect::HighWatermark(offset));
        }
    }
}
