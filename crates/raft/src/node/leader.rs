//! The leader's state and duties: replica progress, the high watermark, check quorum and appends.
//!
//! Invariants: the leader's own log end offset counts towards a majority only after a flush. The leader's
//! high watermark is always above the start of its epoch, because only committing a record of the current
//! epoch proves that earlier records are committed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};
use protocol::batch::control::ControlRecord;

use super::fetch::WaitingFetch;
use super::membership::PendingChange;
use super::newcomer::Newcomers;
use super::voter_updates::MovedVoter;
use super::{Node, Role, SUPPORTED_KRAFT_VERSIONS};
use crate::batch::{self, KeyValue, MAX_BATCH_BYTES};
use crate::control;
use crate::effect::{AppendError, Effect, Fault};
use crate::log::Log;
use crate::message::FetchRequest;
use crate::replica::ReplicaKey;
use crate::voters::{BOOTSTRAP_OFFSET, Voter, VoterSet};

/// An observer that has not fetched for this long is forgotten.
const OBSERVER_SESSION_MS: i64 = 300_000;

#[derive(Debug)]
pub(super) struct Leader {
    pub(super) epoch_start_offset: i64,
    /// `None` until a record of this epoch is committed.
    pub(super) high_watermark: Option<i64>,
    /// All replicas that have fetched in this epoch. Voters are stored under their key from the voter set.
    pub(super) replicas: BTreeMap<ReplicaKey, Progress>,
    /// Voters that have fetched since the check quorum timer was last reset.
    pub(super) fetched_voters: BTreeSet<i32>,
    pub(super) check_quorum_deadline: i64,
    /// The voters that still need a BeginQuorumEpoch request in this round. Each voter is sent one request
    /// per round, whether or not it responds.
    pub(super) begin_pending: BTreeSet<i32>,
    /// When the next round of BeginQuorumEpoch starts.
    pub(super) begin_deadline: i64,
    pub(super) waiting: Vec<WaitingFetch>,
    /// The voter change in progress, if any.
    pub(super) change: Option<PendingChange>,
    /// What each voter reported about itself with UpdateRaftVoter. Only used at `kraft.version` 0, which has
    /// no voter records.
    pub(super) reported_voters: BTreeMap<i32, Voter>,
    /// The voters that have reported another address than the stored one.
    pub(super) moved_voters: BTreeMap<i32, MovedVoter>,
}

/// The progress of a replica, from its Fetch requests.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Progress {
    pub(super) end_offset: i64,
    pub(super) last_fetch_ms: i64,
    /// The leader's log end offset at the time of the replica's last Fetch.
    pub(super) leader_end_offset: i64,
    /// When the replica was last fully caught up, or -1 if never.
    pub(super) last_caught_up_ms: i64,
    /// The high watermark that the replica reported in its last Fetch, or `i64::MAX` if its Fetch version
    /// lacks the field.
    pub(super) high_watermark: i64,
}

impl Leader {
    /// The other voters in descending order of log end offset, so that the best successor comes first.
    pub(super) fn voters_by_progress(&self, voters: &VoterSet, own: i32) -> Vec<ReplicaKey> {
        let mut keys: Vec<ReplicaKey> =
            voters.iter().map(|voter| voter.key).filter(|key| key.id != own).collect();
        keys.sort_by_key(|key| {
            std::cmp::Reverse(self.replicas.get(key).map_or(-1, |progress| progress.end_offset))
        });
        keys
    }
}

impl<L: Log> Node<L> {
    /// Starts the epoch after winning the election. The first batch is in the log before any other node hears
    /// of the new leader.
    pub(super) fn become_leader(&mut self) -> Result<(), Fault> {
        let Role::Candidate(election) = &self.role else { return Ok(()) };
        let granting: Vec<i32> =
            election.votes.iter().filter(|(_, vote)| **vote == Some(true)).map(|(id, _)| *id).collect();
        let others: BTreeSet<i32> = self.voters().ids().filter(|id| *id != self.config.node_id).collect();
        let epoch_start_offset = self.log.log_end_offset();

        self.lost_elections = 0;
        self.newcomers = Newcomers::default();
        self.set_role(Role::Leader(Box::new(Leader {
            epoch_start_offset,
            high_watermark: None,
            replicas: BTreeMap::new(),
            fetched_voters: BTreeSet::new(),
            check_quorum_deadline: self.now_ms + self.check_quorum_ms(),
            begin_pending: others,
            begin_deadline: self.now_ms + self.config.fetch_timeout_ms / 2,
            waiting: Vec::new(),
            change: None,
            reported_voters: BTreeMap::new(),
            moved_voters: BTreeMap::new(),
        })));

        // Every epoch starts with a LeaderChange record. Committing it also commits all earlier records.
        let voters: Vec<i32> = self.voters().ids().collect();
        let mut records = vec![control::leader_change(self.config.node_id, &voters, &granting)];
        records.extend(self.membership_at_election());
        self.append_control(&records)?;
        self.leader_log_grew()
    }

    /// The `kraft.version` and voters records that a new leader must write, if any. They are needed if the
    /// voter set exists only in the bootstrap snapshot, which is not replicated, or if this node's entry is
    /// outdated.
    fn membership_at_election(&self) -> Vec<ControlRecord> {
        let level = self.kraft_version();
        let own = self.config.replica_key();
        let Some(entry) = self.voters().get(own.id).filter(|voter| level > 0 && voter.is(&own)) else {
            return Vec::new();
        };

        let current = self.own_voter();
        if self.history.voters_offset() != Some(BOOTSTRAP_OFFSET) && *entry == current {
            return Vec::new();
        }
        vec![control::kraft_version(level), control::voters(&self.voters().with(current))]
    }

    /// This node's up-to-date entry for the voter set.
    pub(super) fn own_voter(&self) -> Voter {
        let (min_kraft_version, max_kraft_version) = SUPPORTED_KRAFT_VERSIONS;
        Voter {
            key: self.config.replica_key(),
            endpoints: self.config.listeners.clone(),
            min_kraft_version,
            max_kraft_version,
        }
    }

    /// How long a leader may go without fetches from a majority before it resigns.
    pub(super) fn check_quorum_ms(&self) -> i64 {
        self.config.fetch_timeout_ms * 3 / 2
    }

    /// Appends and flushes one control batch, and returns its last offset.
    pub(super) fn append_control(&mut self, records: &[ControlRecord]) -> Result<i64, Fault> {
        let base_offset = self.log.log_end_offset();
        let batch = control::encode_batch(base_offset, self.epoch, self.now_ms, records);
        self.log.append(&batch)?;
        self.log.flush()?;

        // Membership changes take effect when they are appended, not when they are committed.
        for (offset, record) in (base_offset..).zip(records) {
            self.apply_control_record(offset, record);
        }
        Ok(base_offset + records.len() as i64 - 1)
    }

    /// Appends data batches, all or none, and flushes once. Returns the offset of the last record.
    pub(super) fn append_data(
        &mut self,
        batches: Vec<Vec<Bytes>>,
    ) -> Result<Result<i64, AppendError>, Fault> {
        // Encode all batches first, so that an oversized one leaves the log unchanged.
        let mut offset = self.log.log_end_offset();
        let mut bytes = BytesMut::new();
        for values in batches.into_iter().filter(|values| !values.is_empty()) {
            let records: Vec<KeyValue> = values.into_iter().map(|value| (None, value)).collect();
            let batch = batch::encode(offset, self.epoch, self.now_ms, false, &records);
            if batch.len() > MAX_BATCH_BYTES {
                return Ok(Err(AppendError::TooLarge));
            }
            offset += records.len() as i64;
            bytes.unsplit(batch);
        }

        if !bytes.is_empty() {
            self.log.append(&bytes)?;
            self.log.flush()?;
        }
        Ok(Ok(offset - 1))
    }

    /// Called after an append. Recomputes the high watermark, and sends the new records to waiting fetches.
    pub(super) fn leader_log_grew(&mut self) -> Result<(), Fault> {
        self.update_leader_high_watermark()?;
        self.complete_delayed_fetches()
    }

    /// Records a fetch from a replica. `fetch` is `None` if the request proves only that the replica is
    /// alive, and says nothing about how much of the log it has.
    pub(super) fn record_fetch(
        &mut self,
        replica: ReplicaKey,
        fetch: Option<&FetchRequest>,
    ) -> Result<(), Fault> {
        let now = self.now_ms;
        let leader_end = self.log.log_end_offset();
        let own = self.config.node_id;
        if replica.id < 0 || replica.id == own {
            return Ok(());
        }

        let voter = self.voters().get(replica.id).filter(|voter| voter.is(&replica)).map(|voter| voter.key);
        let voters = self.voters().len();
        let own_is_voter = self.is_voter();
        let check_quorum_ms = self.check_quorum_ms();
        let Role::Leader(leader) = &mut self.role else { return Ok(()) };

        // Reset the check quorum timer once a majority has fetched. The leader counts itself, unless it has
        // been removed from the voters.
        if voter.is_some() {
            leader.fetched_voters.insert(replica.id);
            let needed = voters / 2 + usize::from(!own_is_voter);
            if leader.fetched_voters.len() >= needed {
                leader.fetched_voters.clear();
                leader.check_quorum_deadline = now + check_quorum_ms;
            }
        }

        // A fetch offset acknowledges all records below it.
        let Some(FetchRequest { fetch_offset, high_watermark, .. }) = fetch else { return Ok(()) };
        let fetch_offset = *fetch_offset;
        let progress = leader.replicas.entry(voter.unwrap_or(replica)).or_insert(Progress {
            last_caught_up_ms: -1,
            high_watermark: -1,
            ..Progress::default()
        });
        if fetch_offset >= leader_end {
            progress.last_caught_up_ms = now;
        } else if fetch_offset >= progress.leader_end_offset && progress.last_fetch_ms > 0 {
            // The replica now has everything that the leader had at the previous Fetch.
            progress.last_caught_up_ms = progress.last_caught_up_ms.max(progress.last_fetch_ms);
        }
        progress.end_offset = fetch_offset;
        progress.last_fetch_ms = now;
        progress.leader_end_offset = leader_end;
        progress.high_watermark = *high_watermark;

        self.update_leader_high_watermark()
    }

    /// Raises the high watermark to the offset that a majority of the voters has reached.
    fn update_leader_high_watermark(&mut self) -> Result<(), Fault> {
        let Role::Leader(leader) = &self.role else { return Ok(()) };
        let own = self.config.replica_key();

        // Sorted in descending order, the middle offset is the highest that a majority has reached.
        let mut offsets: Vec<i64> = self
            .voters()
            .iter()
            .map(|voter| {
                if voter.is(&own) {
                    self.log.log_end_offset()
                } else {
                    leader.replicas.get(&voter.key).map_or(-1, |progress| progress.end_offset)
                }
            })
            .collect();
        offsets.sort_unstable_by(|a, b| b.cmp(a));
        let Some(&offset) = offsets.get(offsets.len() / 2) else { return Ok(()) };

        // A record of an earlier epoch can still be overwritten even if a majority has it (Raft paper,
        // section 5.4.2). It is committed only together with a record of this epoch.
        let is_of_epoch = offset > leader.epoch_start_offset;
        if !is_of_epoch || leader.high_watermark.is_some_and(|old| old >= offset) {
            return Ok(());
        }

        // The first commit of the epoch tells the state machine that it may start making decisions.
        let first = leader.high_watermark.is_none();
        if let Role::Leader(leader) = &mut self.role {
            leader.high_watermark = Some(offset);
        }
        self.has_caught_up = true;
        self.raise_high_watermark(offset);
        if first {
            self.effects.push(Effect::Leading { epoch: self.epoch });
        }

        self.finish_change()?;
        self.complete_delayed_fetches()
    }

    /// Whether the leader has not heard from a majority for too long. A sole voter needs no other node.
    pub(super) fn has_lost_quorum(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let alone = self.voters().is_only(&self.config.replica_key());
        !alone && leader.check_quorum_deadline <= self.now_ms
    }

    pub(super) fn forget_silent_observers(&mut self) {
        let voters = self.history.voters();
        let now = self.now_ms;
        if let Role::Leader(leader) = &mut self.role {
            leader.replicas.retain(|key, progress| {
                voters.contains(key) || now - progress.last_fetch_ms < OBSERVER_SESSION_MS
            });
        }
    }
}
