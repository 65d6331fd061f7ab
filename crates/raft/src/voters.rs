//! Voter sets, and their history in the log.
//!
//! Invariant: the current set is the last one in the log, whether it is committed or not (KIP-853). If the
//! log has none, the static set applies.

use std::collections::BTreeMap;
use std::fmt;

use crate::replica::{Endpoint, ReplicaKey};

/// The offset of a voter set that comes from the bootstrap snapshot `0-0` and not from a record in the log.
pub const BOOTSTRAP_OFFSET: i64 = -1;

/// A voter, with its endpoints and the versions that it supports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    /// The id and the directory. A static voter has no directory.
    pub key: ReplicaKey,
    /// The controller listeners.
    pub endpoints: Vec<Endpoint>,
    /// The lowest supported `kraft.version`.
    pub min_kraft_version: i16,
    /// The highest supported `kraft.version`.
    pub max_kraft_version: i16,
}

impl Voter {
    /// Whether `key` refers to this voter. If the voter has no directory id, only the node id must match.
    pub fn is(&self, key: &ReplicaKey) -> bool {
        self.key.id == key.id
            && (self.key.directory_id.is_none() || self.key.directory_id == key.directory_id)
    }
}

/// A set of voters, at most one per node id.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VoterSet(BTreeMap<i32, Voter>);

impl VoterSet {
    /// Creates a set from `voters`. If two have the same id, the later one wins.
    pub fn new(voters: impl IntoIterator<Item = Voter>) -> VoterSet {
        VoterSet(voters.into_iter().map(|voter| (voter.key.id, voter)).collect())
    }

    /// Number of voters.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is no voter.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of votes needed to win an election.
    pub fn majority(&self) -> usize {
        self.0.len() / 2 + 1
    }

    /// The voters in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = &Voter> {
        self.0.values()
    }

    /// The ids in ascending order.
    pub fn ids(&self) -> impl Iterator<Item = i32> + '_ {
        self.0.keys().copied()
    }

    /// The voter with this node id.
    pub fn get(&self, id: i32) -> Option<&Voter> {
        self.0.get(&id)
    }

    /// Whether `key` is a voter (see [`Voter::is`]).
    pub fn contains(&self, key: &ReplicaKey) -> bool {
        self.0.get(&key.id).is_some_and(|voter| voter.is(key))
    }

    /// Whether `key` is the only voter.
    pub fn is_only(&self, key: &ReplicaKey) -> bool {
        self.0.len() == 1 && self.contains(key)
    }

    /// This set with `voter` added. A voter with the same id is replaced.
    pub fn with(&self, voter: Voter) -> VoterSet {
        let mut voters = self.0.clone();
        voters.insert(voter.key.id, voter);
        VoterSet(voters)
    }

    /// This set without the voter with this id.
    pub fn without(&self, id: i32) -> VoterSet {
        let mut voters = self.0.clone();
        voters.remove(&id);
        VoterSet(voters)
    }
}

/// Formats the keys as in Apache Kafka's messages.
impl fmt::Display for VoterSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<String> = self.iter().map(|voter| voter.key.to_string()).collect();
        write!(f, "[{}]", keys.join(", "))
    }
}

/// The voters and the level of `kraft.version` at each offset of the log.
#[derive(Debug, Clone)]
pub(crate) struct VoterHistory {
    static_voters: VoterSet,
    sets: BTreeMap<i64, VoterSet>,
    kraft_versions: BTreeMap<i64, i16>,
}

impl VoterHistory {
    pub(crate) fn new(static_voters: VoterSet) -> VoterHistory {
        VoterHistory { static_voters, sets: BTreeMap::new(), kraft_versions: BTreeMap::new() }
    }

    /// The current set: the last one, whether it is committed or not.
    pub(crate) fn voters(&self) -> &VoterSet {
        self.sets.last_key_value().map_or(&self.static_voters, |(_, set)| set)
    }

    /// The offset of the record with the current set; `None` for static voters.
    pub(crate) fn voters_offset(&self) -> Option<i64> {
        self.sets.last_key_value().map(|(offset, _)| *offset)
    }

    /// The current level of `kraft.version`.
    pub(crate) fn kraft_version(&self) -> i16 {
        self.kraft_versions.last_key_value().map_or(0, |(_, version)| *version)
    }

    /// The voter set for a snapshot with the end offset `end_offset`; `None` if only static voters are known.
    pub(crate) fn voters_before(&self, end_offset: i64) -> Option<&VoterSet> {
        self.sets.range(..end_offset).next_back().map(|(_, set)| set)
    }

    /// The level of `kraft.version` right before `end_offset`.
    pub(crate) fn kraft_version_before(&self, end_offset: i64) -> i16 {
        self.kraft_versions.range(..end_offset).next_back().map_or(0, |(_, version)| *version)
    }

    pub(crate) fn add_voters(&mut self, offset: i64, voters: VoterSet) {
        self.sets.insert(offset, voters);
    }

    pub(crate) fn add_kraft_version(&mut self, offset: i64, version: i16) {
        self.kraft_versions.insert(offset, version);
    }

    /// Forgets all entries at or after `end_offset`.
    pub(crate) fn truncate_to(&mut self, end_offset: i64) {
        self.sets.split_off(&end_offset.max(0));
        self.kraft_versions.split_off(&end_offset.max(0));
    }

    /// Drops the entries that are superseded at `start_offset`.
    pub(crate) fn trim_before(&mut self, start_offset: i64) {
        fn trim<V>(map: &mut BTreeMap<i64, V>, start: i64) {
            if let Some(keep) = map.range(..=start).next_back().map(|(offset, _)| *offset) {
                *map = map.split_off(&keep);
            }
        }
        trim(&mut self.sets, start_offset);
        trim(&mut self.kraft_versions, start_offset);
    }

    /// Forgets everything, because a snapshot replaces the log.
    pub(crate) fn clear(&mut self) {
        self.sets.clear();
        self.kraft_versions.clear();
    }
}
