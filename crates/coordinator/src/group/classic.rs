//! One classic group: the state machine behind JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//!
//! ```text
//!            join                all joined, or timeout            leader's sync is written
//!   Empty ────────► Preparing ─────────────────────► Completing ─────────────────────► Stable
//!     ▲               │   ▲                              │                               │
//!     └───────────────┘   └──────────── join with new metadata, leave, expiry ───────────┘
//!       no members
//! ```
//!
//! The code is pure: events carry the time, and the methods return [`Effect`]s, which the caller must carry
//! out in order. The behaviour is that of Kafka's `GroupMetadataManager` and `ClassicGroup` (4.1), with
//! KIP-345 (static members), KIP-394 (a new member first gets an id), KIP-814 (skip assignment) and KIP-559
//! (protocol type and name).
//!
//! Invariants:
//! - A request that has to wait is parked, and identified by a [`Token`]. It gets exactly one response.
//! - JoinGroup requests are parked only in Preparing, with one exception. When a static member restarts in a
//!   Stable group, its JoinGroup is parked until the record with its new member id is committed.
//! - SyncGroup requests are parked only in Completing.
//! - At least one protocol is supported by all members.
//!
//! One difference from Kafka: if a member leaves during SyncGroup, or repeats a request on another
//! connection, Kafka never responds to its parked request. This code does respond, because later responses on
//! that connection would be stuck behind it.

mod convert;
mod join;
mod session;
mod sync;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::internal_topics::offsets::{GroupMember, GroupMetadataValue};

pub use crate::runtime::Token;

pub use self::join::{JoinMember, JoinRequest, JoinResponse};
pub use self::session::{LeaveRequest, LeaveResult};
pub use self::sync::{SyncRequest, SyncResponse};

use super::name_counts::NameCounts;
use super::{Now, subscription};

/// The protocol type of consumers. The assignments of other types, for example of Kafka Connect, are opaque.
pub const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// How long a new member may wait in the join phase before it is removed. This keeps abandoned joins from
/// accumulating.
const NEW_MEMBER_JOIN_TIMEOUT_MS: i64 = 5 * 60 * 1_000;

/// If only static members remain and none of them has rejoined, the join phase is extended by the rebalance
/// timeout, but at least by this much. Clients may send a rebalance timeout of 0. Without a minimum, the join
/// timer would then fire in a busy loop until their sessions expire.
const MIN_STATIC_WAIT_MS: i64 = 1_000;

/// The states of a classic group. Clients also see "Dead", for a group that does not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// The group has no members. It may still have committed offsets, or have handed out member ids to
    /// clients that have not joined yet.
    #[default]
    Empty,
    /// The group waits for its members to join.
    PreparingRebalance,
    /// The group waits for the leader's assignment, and then for the write of the assignment.
    CompletingRebalance,
    /// The assignment is committed. Every member has received its part, or can fetch it with SyncGroup.
    Stable,
}

impl State {
    /// The name of the state in DescribeGroups and ListGroups responses.
    pub fn name(self) -> &'static str {
        match self {
            State::Empty => "Empty",
            State::PreparingRebalance => "PreparingRebalance",
            State::CompletingRebalance => "CompletingRebalance",
            State::Stable => "Stable",
        }
    }
}

/// A timer of one group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Timer {
    /// The session timeout of a member, or of a client that was given a member id but has not joined yet.
    Session(Arc<str>),
    /// The time limit for all members to send JoinGroup.
    Join,
    /// The time limit for all members to send SyncGroup.
    Sync,
}

/// An action that the caller must carry out for the group. Effects must be carried out in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Send the response to a JoinGroup.
    Join(Token, JoinResponse),
    /// Send the response to a SyncGroup.
    Sync(Token, SyncResponse),
    /// Append the group's record, and report the result to [`ClassicGroup::written`]. A failed append is
    /// reported at once. Otherwise the result is reported when the record is committed, or when the commit
    /// timeout expires.
    Write(GroupMetadataValue, AfterWrite),
    /// Call [`ClassicGroup::expired`] at this time on the monotonic clock, unless the timer is reset or
    /// cancelled first.
    SetTimer(Timer, i64),
    /// Cancel the timer.
    CancelTimer(Timer),
}

/// What the group must do once a write has finished. The caller passes it back to [`ClassicGroup::written`]
/// with the result.
#[derive(Clone, Debug, PartialEq)]
pub enum AfterWrite {
    /// Nothing depends on the write.
    Nothing,
    /// The write stores the leader's assignment for a generation.
    Assignment {
        /// The generation of the assignment.
        generation: i32,
        /// The assignment of each member, by member id.
        assignments: HashMap<Arc<str>, Bytes>,
    },
    /// The write stores the new member id of a static member that restarted while the group was Stable.
    StaticMember(Box<StaticReplacement>),
}

/// A restart of a static member whose new member id is being written. It holds what is needed to respond to
/// the JoinGroup, or to restore the old member id if the write fails.
#[derive(Clone, Debug, PartialEq)]
pub struct StaticReplacement {
    token: Token,
    old_member_id: Arc<str>,
    new_member_id: Arc<str>,
    old_leader: Option<Arc<str>>,
    old_protocols: Vec<Protocol>,
    old_rebalance_timeout_ms: i32,
    old_session_timeout_ms: i32,
    can_skip_assignment: bool,
}

/// The name of a protocol (assignor) that a member offers, with the member's metadata for it.
pub type Protocol = (Arc<str>, Bytes);

/// The settings that affect a group's transitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay_ms: i64,
    /// `group.max.size`.
    pub max_size: usize,
}

/// A member of a classic group.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Member {
    pub(super) instance_id: Option<Arc<str>>,
    pub(super) client_id: Arc<str>,
    pub(super) client_host: Arc<str>,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) session_timeout_ms: i32,
    pub(super) protocols: Vec<Protocol>,
    pub(super) assignment: Bytes,
    /// The member's parked JoinGroup request.
    pub(super) joining: Option<Token>,
    /// The member's parked SyncGroup request.
    pub(super) syncing: Option<Token>,
    /// Whether the member has yet to complete its first join. It cannot send heartbeats until then. Unlike
    /// other members, it can time out while its JoinGroup is parked.
    pub(super) is_new: bool,
}

impl Member {
    /// The metadata for `protocol`; empty if the member does not offer it.
    pub(super) fn metadata(&self, protocol: Option<&Arc<str>>) -> Bytes {
        let offered = self.protocols.iter().find(|(name, _)| Some(name) == protocol);
        offered.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }
}

/// The progress of `group.initial.rebalance.delay.ms` in the first rebalance of an empty group.
#[derive(Clone, Copy, Debug, PartialEq)]
struct InitialDelay {
    /// The length of the current delay.
    delay_ms: i64,
    /// How much of the rebalance timeout is left for further extensions of the delay.
    remaining_ms: i64,
}

/// One classic group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClassicGroup {
    pub(super) state: State,
    /// Whether the previous state was Empty.
    came_from_empty: bool,
    pub(super) state_since_ms: Option<i64>,
    pub(super) generation: i32,
    pub(super) protocol_type: Option<Arc<str>>,
    pub(super) protocol: Option<Arc<str>>,
    leader: Option<Arc<str>>,
    pub(super) members: BTreeMap<Arc<str>, Member>,
    /// The current member id of each `group.instance.id`.
    static_members: BTreeMap<Arc<str>, Arc<str>>,
    /// Pending members: ids that were handed out with MEMBER_ID_REQUIRED and have not joined yet.
    pending_joins: BTreeSet<Arc<str>>,
    /// Members of this generation that have not sent SyncGroup.
    pending_syncs: BTreeSet<Arc<str>>,
    /// The number of members with a parked JoinGroup request.
    joining: usize,
    /// The number of members that offer each protocol.
    support: NameCounts,
    /// The topics that the members subscribe to. `None` if they are unknown.
    subscribed: Option<BTreeSet<Arc<str>>>,
    /// Whether the group must rebalance once loaded, because its stored assignment may not cover all
    /// partitions.
    must_rebalance: bool,
    /// Set during the first rebalance of an empty group.
    initial_delay: Option<InitialDelay>,
    /// Whether a member has joined during the current initial delay.
    new_member_added: bool,
    /// The end offset of the record that this group was loaded from. The previous leader may not have
    /// committed it, so it can be truncated until the high watermark reaches this offset.
    pub(super) loaded_end: i64,
}

impl ClassicGroup {
    /// Creates a group without members.
    pub fn new(now: Now) -> Self {
        Self { state_since_ms: Some(now.wall_ms), ..Self::default() }
    }

    /// Rebuilds a group from its record in the log. Call [`ClassicGroup::loaded`] when the whole log has been
    /// read.
    pub fn from_stored(stored: GroupMetadataValue) -> Self {
        let mut group = Self::new(Now::default());
        group.state = if stored.members.is_empty() { State::Empty } else { State::Stable };
        group.state_since_ms =
            (stored.current_state_timestamp != -1).then_some(stored.current_state_timestamp);
        group.generation = stored.generation;
        group.protocol_type = Some(stored.protocol_type).filter(|name| !name.is_empty()).map(Arc::from);
        group.protocol = stored.protocol.map(Arc::from);

        // A record with members but no leader comes from the downgrade of a consumer group, and asks for a
        // rebalance. See `stored_converted`.
        group.must_rebalance = stored.leader.is_none() && !stored.members.is_empty();
        group.leader = stored.leader.map(Arc::from);

        // The record has each member's metadata for the selected protocol only.
        let offered = group.protocol.clone().unwrap_or_default();
        for member in stored.members {
            let rebalance_timeout_ms = match member.rebalance_timeout {
                // Records of version 0 have no rebalance timeout.
                -1 => member.session_timeout,
                timeout => timeout,
            };
            let loaded = Member {
                instance_id: member.group_instance_id.map(Arc::from),
                client_id: member.client_id.into(),
                client_host: member.client_host.into(),
                rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout,
                protocols: vec![(offered.clone(), member.subscription)],
                assignment: member.assignment,
                ..Member::default()
            };
            group.add(member.member_id.into(), loaded);
        }

        group.subscribed = group.subscribed_topics();
        group
    }

    /// The record for the current state of the group.
    pub fn stored(&self) -> GroupMetadataValue {
        self.stored_with(|_, member| member.assignment.clone())
    }

    fn stored_with(&self, assignment: impl Fn(&Arc<str>, &Member) -> Bytes) -> GroupMetadataValue {
        let members = self.members.iter().map(|(id, member)| GroupMember {
            member_id: id.to_string(),
            group_instance_id: member.instance_id.as_deref().map(str::to_owned),
            client_id: member.client_id.to_string(),
            client_host: member.client_host.to_string(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.metadata(self.protocol.as_ref()),
            assignment: assignment(id, member),
        });

        GroupMetadataValue {
            protocol_type: self.protocol_type.as_deref().unwrap_or_default().to_owned(),
            generation: self.generation,
            protocol: self.protocol.as_deref().map(str::to_owned),
            leader: self.leader.as_deref().map(str::to_owned),
            current_state_timestamp: self.state_since_ms.unwrap_or(-1),
            members: members.collect(),
        }
    }

    /// The current state.
    pub fn state(&self) -> State {
        self.state
    }

    /// Whether any member id was handed out with MEMBER_ID_REQUIRED, and its client has not joined yet.
    pub(super) fn has_pending_members(&self) -> bool {
        !self.pending_joins.is_empty()
    }

    /// Whether this id belongs to a member, or to a pending member that has not joined yet.
    pub(super) fn knows(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id) || self.pending_joins.contains(member_id)
    }

    /// Whether this is the leader's SyncGroup with the assignment that the group is waiting for.
    pub(super) fn expects_assignments_from(&self, request: &SyncRequest) -> bool {
        self.state == State::CompletingRebalance
            && request.generation == self.generation
            && self.is_leader(&request.member_id)
    }

    /// Whether the group subscribes to `topic`. If the members are consumers but their subscriptions cannot
    /// be parsed, the group is assumed to subscribe to every topic.
    pub(super) fn is_subscribed_to(&self, topic: &str) -> bool {
        match &self.subscribed {
            Some(topics) => topics.contains(topic),
            None => self.is_consumer_type(),
        }
    }

    /// Whether the group's protocol type is `consumer`, as opposed to `connect`, for example.
    pub(super) fn is_consumer_type(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER_PROTOCOL_TYPE)
    }

    /// Whether the subscribed topics are known.
    pub(super) fn knows_subscription(&self) -> bool {
        self.subscribed.is_some()
    }

    fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    fn enter(&mut self, state: State, now: Now) {
        self.came_from_empty = self.state == State::Empty;
        self.state = state;
        self.state_since_ms = Some(now.wall_ms);
    }

    fn add(&mut self, id: Arc<str>, member: Member) {
        if let Some(instance) = &member.instance_id {
            self.static_members.insert(instance.clone(), id.clone());
        }
        self.support.add(member.protocols.iter().map(|(name, _)| name));
        self.joining += usize::from(member.joining.is_some());

        // The first member becomes the leader.
        if self.leader.is_none() {
            self.leader = Some(id.clone());
        }

        self.pending_joins.remove(&id);
        self.members.insert(id, member);
    }

    /// Removes a member or a pending member. Its parked requests fail with UNKNOWN_MEMBER_ID.
    fn remove(&mut self, id: &str, out: &mut Vec<Effect>) {
        self.pending_joins.remove(id);
        self.pending_syncs.remove(id);
        let Some((key, mut member)) = self.members.remove_entry(id) else { return };
        self.support.remove(member.protocols.iter().map(|(name, _)| name));

        if let Some(token) = member.joining.take() {
            self.joining -= 1;
            out.push(Effect::Join(token, JoinResponse::error("".into(), ErrorCode::UNKNOWN_MEMBER_ID)));
        }
        if let Some(token) = member.syncing.take() {
            out.push(Effect::Sync(token, SyncResponse::error(ErrorCode::UNKNOWN_MEMBER_ID)));
        }

        if let Some(instance) = &member.instance_id {
            self.static_members.remove(instance);
        }
        if self.is_leader(&key) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    fn max_rebalance_timeout_ms(&self) -> i64 {
        self.members.values().map(|member| i64::from(member.rebalance_timeout_ms)).max().unwrap_or(0).max(0)
    }

    fn all_joined(&self) -> bool {
        self.members.len() == self.joining && self.pending_joins.is_empty()
    }

    /// Checks that `member_id` belongs to the group, or else returns UNKNOWN_MEMBER_ID. If `instance_id` now
    /// belongs to a different member id, returns FENCED_INSTANCE_ID.
    fn check_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance) = instance_id {
            match self.static_members.get(instance) {
                None => return Err(ErrorCode::UNKNOWN_MEMBER_ID),
                Some(current) if &**current != member_id => return Err(ErrorCode::FENCED_INSTANCE_ID),
                Some(_) => {}
            }
        }

        if self.members.contains_key(member_id) { Ok(()) } else { Err(ErrorCode::UNKNOWN_MEMBER_ID) }
    }

    /// Whether a member with these protocols can join the group.
    fn supports(&self, protocol_type: &str, protocols: &[Protocol]) -> bool {
        if self.state == State::Empty {
            return Self::accepts_first(protocol_type, protocols);
        }

        // The member must offer a protocol that all current members support.
        self.protocol_type.as_deref() == Some(protocol_type)
            && protocols
                .iter()
                .any(|(name, _)| self.support.get(name).copied().unwrap_or(0) == self.members.len())
    }

    /// Selects the group's protocol by a vote. Among the protocols that all members support, each member
    /// votes for the one that it lists first. In a tie, the first name in alphabetical order wins.
    fn select_protocol(&self) -> Option<Arc<str>> {
        let all = self.members.len();
        let mut votes: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
        for member in self.members.values() {
            let vote = member.protocols.iter().find(|(name, _)| self.support.get(name) == Some(&all));
            if let Some((name, _)) = vote {
                *votes.entry(name).or_insert(0) += 1;
            }
        }

        let most = votes.values().copied().max()?;
        votes.into_iter().find(|(_, count)| *count == most).map(|(name, _)| name.clone())
    }

    /// All topics that any member subscribes to. `None` if the members are not consumers, or if a
    /// subscription cannot be parsed.
    fn subscribed_topics(&self) -> Option<BTreeSet<Arc<str>>> {
        if !self.is_consumer_type() {
            return None;
        }
        if self.members.is_empty() {
            return Some(BTreeSet::new());
        }
        let protocol = self.protocol.as_ref()?;

        let mut all = BTreeSet::new();
        for member in self.members.values() {
            all.append(&mut subscription::topics(&member.metadata(Some(protocol)))?);
        }
        Some(all)
    }

    /// Restarts the session timer of a member.
    fn restart_session(&self, id: &Arc<str>, member: &Member, now: Now, out: &mut Vec<Effect>) {
        let deadline = now.monotonic_ms + i64::from(member.session_timeout_ms);
        out.push(Effect::SetTimer(Timer::Session(id.clone()), deadline));
    }
}
