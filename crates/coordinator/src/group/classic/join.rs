//! JoinGroup and the join phase of a rebalance.

use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;

use super::{
    AfterWrite, ClassicGroup, Effect, InitialDelay, MIN_STATIC_WAIT_MS, Member, NEW_MEMBER_JOIN_TIMEOUT_MS,
    Now, Protocol, Settings, State, StaticReplacement, SyncReply, Timer, Token,
};

/// A JoinGroup request.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinRequest {
    /// Empty if the member has no id yet.
    pub member_id: Arc<str>,
    /// A unique id, for a member that has none.
    pub new_member_id: Arc<str>,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// Client id.
    pub client_id: Arc<str>,
    /// The client's host.
    pub client_host: Arc<str>,
    /// The session timeout. The caller has checked it against the broker's limits.
    pub session_timeout_ms: i32,
    /// The rebalance timeout. In version 0 this is the session timeout.
    pub rebalance_timeout_ms: i32,
    /// `consumer`, `connect`, ...
    pub protocol_type: Arc<str>,
    /// The protocols that the member offers, the preferred one first. No name occurs twice.
    pub protocols: Vec<Protocol>,
    /// From version 4, a dynamic member must already have an id (KIP-394).
    pub requires_member_id: bool,
    /// From version 9, the response can tell a leader to skip the assignment (KIP-814).
    pub can_skip_assignment: bool,
}

/// The response to a JoinGroup.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinReply {
    /// Error, or NONE.
    pub error: ErrorCode,
    /// -1 in an error response.
    pub generation: i32,
    /// The protocol type of the group.
    pub protocol_type: Option<Arc<str>>,
    /// The selected protocol.
    pub protocol: Option<Arc<str>>,
    /// The member id of the leader. Empty in an error response.
    pub leader: Arc<str>,
    /// The leader must keep the current assignment.
    pub skip_assignment: bool,
    /// The id of the member that sent the request.
    pub member_id: Arc<str>,
    /// All members. Only the leader gets them.
    pub members: Vec<JoinMember>,
}

/// A member in the response to the leader.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinMember {
    /// Member id.
    pub member_id: Arc<str>,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The member's metadata for the selected protocol.
    pub metadata: Bytes,
}

impl JoinReply {
    /// Creates an error response.
    pub fn error(member_id: Arc<str>, error: ErrorCode) -> Self {
        Self {
            error,
            generation: -1,
            protocol_type: None,
            protocol: None,
            leader: "".into(),
            skip_assignment: false,
            member_id,
            members: Vec::new(),
        }
    }
}

impl ClassicGroup {
    /// Whether a new group would accept a join with these protocols.
    pub(crate) fn accepts_first(protocol_type: &str, protocols: &[Protocol]) -> bool {
        !protocol_type.is_empty() && !protocols.is_empty()
    }

    /// JoinGroup. The response to `token` comes as an effect, now or when the join phase ends.
    pub fn join(
        &mut self,
        request: JoinRequest,
        token: Token,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        let refused =
            |member_id: &Arc<str>, error| Effect::Join(token, JoinReply::error(member_id.clone(), error));

        // A full group also evicts the member, which may be the last one that the join phase waited for.
        if !self.has_room_for(&request.member_id, settings) {
            self.remove(&request.member_id, out);
            out.push(refused(&"".into(), ErrorCode::GROUP_MAX_SIZE_REACHED));
            self.maybe_complete_join(now, out);
            return;
        }
        if !self.supports(&request.protocol_type, &request.protocols) {
            out.push(refused(&request.member_id, ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
            return;
        }

        if request.member_id.is_empty() {
            self.join_new(request, token, now, settings, out);
            return;
        }

        // A pending member returns with the id from MEMBER_ID_REQUIRED. Static members are never pending.
        if self.pending_joins.contains(&request.member_id) {
            if request.instance_id.is_some() {
                out.push(refused(&request.member_id, ErrorCode::UNKNOWN_SERVER_ERROR));
                return;
            }
            let id = request.member_id.clone();
            self.add_joining(id, request, token, now, settings, out);
            return;
        }

        match self.check_member(&request.member_id, request.instance_id.as_deref()) {
            Ok(()) => self.rejoin(request, token, now, settings, out),
            Err(error) => out.push(refused(&request.member_id, error)),
        }
    }

    fn has_room_for(&self, member_id: &str, settings: &Settings) -> bool {
        match self.state {
            State::Empty => true,
            // Counts the members that have joined, not all members. If the
            // limit was lowered, the last members to rejoin are refused.
            State::PreparingRebalance => self.has_joined(member_id) || self.joining < settings.max_size,
            State::CompletingRebalance | State::Stable => {
                self.members.contains_key(member_id) || self.members.len() < settings.max_size
            }
        }
    }

    /// Handles a JoinGroup without a member id.
    fn join_new(
        &mut self,
        request: JoinRequest,
        token: Token,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        let id = request.new_member_id.clone();
        let replaced =
            request.instance_id.as_ref().and_then(|instance| self.static_members.get(instance)).cloned();

        if let Some(old_id) = replaced {
            // A static member has restarted, and takes over from its previous incarnation.
            self.replace_static(old_id, request, token, now, settings, out);
        } else if request.instance_id.is_none() && request.requires_member_id {
            // KIP-394: the client must join again with its id, so that its retries cannot add more members.
            self.pending_joins.insert(id.clone());
            let deadline = now.ticks_ms + i64::from(request.session_timeout_ms);
            out.push(Effect::SetTimer(Timer::Session(id.clone()), deadline));
            out.push(Effect::Join(token, JoinReply::error(id, ErrorCode::MEMBER_ID_REQUIRED)));
        } else {
            self.add_joining(id, request, token, now, settings, out);
        }
    }

    /// Adds a new member and parks its request.
    fn add_joining(
        &mut self,
        id: Arc<str>,
        request: JoinRequest,
        token: Token,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type);
        }

        // Each new member may extend the initial delay. See `join_expired`.
        if self.state == State::PreparingRebalance && self.came_from_empty {
            self.new_member_added = true;
        }

        let member = Member {
            instance_id: request.instance_id,
            client_id: request.client_id,
            client_host: request.client_host,
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols,
            assignment: Bytes::new(),
            joining: Some(token),
            syncing: None,
            is_new: true,
        };
        self.add(id.clone(), member);

        out.push(Effect::SetTimer(Timer::Session(id), now.ticks_ms + NEW_MEMBER_JOIN_TIMEOUT_MS));
        self.rebalance_or_complete_join(now, settings, out);
    }

    /// Handles a JoinGroup from an existing member.
    fn rejoin(
        &mut self,
        request: JoinRequest,
        token: Token,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        let id = request.member_id.clone();

        // A member whose metadata is unchanged may just have lost the response. It gets that again, without a
        // rebalance.
        let unchanged = self.members.get(&id).is_some_and(|member| member.protocols == request.protocols);
        let is_retry = match self.state {
            State::PreparingRebalance => false,
            State::CompletingRebalance => unchanged,
            // The leader always triggers a rebalance. It may have a reason that its metadata does not show,
            // such as new partitions.
            State::Stable => unchanged && !self.is_leader(&id),
            State::Empty => {
                out.push(Effect::Join(token, JoinReply::error(id, ErrorCode::UNKNOWN_MEMBER_ID)));
                return;
            }
        };
        if is_retry {
            out.push(Effect::Join(token, self.join_reply(&id)));
            return;
        }

        self.update(&id, request, token, out);
        self.rebalance_or_complete_join(now, settings, out);
    }

    /// The response for the current generation. Only the leader gets the list of members.
    fn join_reply(&self, id: &Arc<str>) -> JoinReply {
        let members = if self.is_leader(id) { self.join_members() } else { Vec::new() };
        JoinReply {
            error: ErrorCode::NONE,
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            skip_assignment: false,
            member_id: id.clone(),
            members,
        }
    }

    fn join_members(&self) -> Vec<JoinMember> {
        self.members
            .iter()
            .map(|(id, member)| JoinMember {
                member_id: id.clone(),
                instance_id: member.instance_id.clone(),
                metadata: member.metadata(self.protocol.as_ref()),
            })
            .collect()
    }

    /// Updates a member from its JoinGroup and parks the request. An earlier parked JoinGroup gets
    /// REBALANCE_IN_PROGRESS.
    fn update(&mut self, id: &Arc<str>, request: JoinRequest, token: Token, out: &mut Vec<Effect>) {
        self.set_protocols_and_timeouts(
            id,
            request.protocols,
            request.rebalance_timeout_ms,
            request.session_timeout_ms,
        );
        let Some(member) = self.members.get_mut(id) else { return };

        let before = member.joining.replace(token);
        self.joining += 1;
        if let Some(token) = before {
            self.joining -= 1;
            out.push(Effect::Join(token, JoinReply::error(id.clone(), ErrorCode::REBALANCE_IN_PROGRESS)));
        }
    }

    fn set_protocols_and_timeouts(
        &mut self,
        id: &str,
        protocols: Vec<Protocol>,
        rebalance_ms: i32,
        session_ms: i32,
    ) {
        self.support.add(protocols.iter().map(|(name, _)| name));
        let Some(member) = self.members.get_mut(id) else { return };
        member.rebalance_timeout_ms = rebalance_ms;
        member.session_timeout_ms = session_ms;
        let before = std::mem::replace(&mut member.protocols, protocols);
        self.support.remove(before.iter().map(|(name, _)| name));
    }

    /// Handles the JoinGroup of a restarted static member, which gets a new member id (KIP-345).
    fn replace_static(
        &mut self,
        old_id: Arc<str>,
        request: JoinRequest,
        token: Token,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        // Remember the old values, so that a failed write can be undone.
        let old_leader = self.leader.clone();
        let new_id = request.new_member_id.clone();
        let can_skip_assignment = request.can_skip_assignment;
        let Some(member) = self.rename(&old_id, &new_id, out) else { return };
        let old_protocols = member.protocols.clone();
        let old_rebalance_timeout_ms = member.rebalance_timeout_ms;
        let old_session_timeout_ms = member.session_timeout_ms;

        self.update(&new_id, request, token, out);
        if let Some(member) = self.members.get(&new_id) {
            self.restart_session(&new_id, member, now, out);
        }

        match self.state {
            // If the protocol stays the same, no rebalance is needed. The response waits until the new member
            // id is durable.
            State::Stable if self.protocol == self.select_protocol() => {
                let undo = StaticReplacement {
                    token,
                    old_member_id: old_id,
                    new_member_id: new_id,
                    old_leader,
                    old_protocols,
                    old_rebalance_timeout_ms,
                    old_session_timeout_ms,
                    can_skip_assignment,
                };
                out.push(Effect::Write(self.stored(), AfterWrite::StaticMember(Box::new(undo))));
            }
            // In Completing, the leader may have received the old member id
            // already. Its assignment for that id would then reach no member.
            State::Stable | State::CompletingRebalance => self.prepare_rebalance(now, settings, out),
            State::PreparingRebalance | State::Empty => self.maybe_complete_join(now, out),
        }
    }

    /// Gives a static member a new id. Parked requests of the old id get FENCED_INSTANCE_ID.
    fn rename(&mut self, old_id: &str, new_id: &Arc<str>, out: &mut Vec<Effect>) -> Option<&Member> {
        let mut member = self.members.remove(old_id)?;

        if let Some(token) = member.joining.take() {
            self.joining -= 1;
            out.push(Effect::Join(token, JoinReply::error(old_id.into(), ErrorCode::FENCED_INSTANCE_ID)));
        }
        if let Some(token) = member.syncing.take() {
            out.push(Effect::Sync(token, SyncReply::error(ErrorCode::FENCED_INSTANCE_ID)));
        }
        out.push(Effect::CancelTimer(Timer::Session(old_id.into())));
        member.is_new = false;

        if self.is_leader(old_id) {
            self.leader = Some(new_id.clone());
        }
        if self.pending_syncs.remove(old_id) {
            self.pending_syncs.insert(new_id.clone());
        }
        if let Some(instance) = &member.instance_id {
            self.static_members.insert(instance.clone(), new_id.clone());
        }
        self.members.insert(new_id.clone(), member);
        self.members.get(new_id)
    }

    /// Responds to a static member's JoinGroup once the write of its new id has committed or failed.
    pub(super) fn static_member_written(
        &mut self,
        done: StaticReplacement,
        outcome: Result<(), ErrorCode>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        // If a rebalance has begun since then, the member waits in it like any other member that has joined.
        let is_still_parked =
            self.members.get(&done.new_member_id).is_some_and(|member| member.joining == Some(done.token));
        if self.state != State::Stable || !is_still_parked {
            return;
        }

        if let Some(member) = self.members.get_mut(&done.new_member_id) {
            member.joining = None;
            self.joining -= 1;
        }

        let mut reply = match outcome {
            Ok(()) if done.can_skip_assignment => {
                let mut reply = self.join_reply(&done.new_member_id);
                reply.skip_assignment = self.is_leader(&done.new_member_id);
                reply
            }
            // An older client cannot skip the assignment, so it must not believe that it is the leader. It
            // gets the previous leader id, which may be its own old id.
            Ok(()) => JoinReply {
                leader: done.old_leader.clone().unwrap_or_default(),
                ..self.join_reply(&done.new_member_id)
            },
            Err(error) => {
                // Undo the replacement, so that memory matches the log.
                self.set_protocols_and_timeouts(
                    &done.new_member_id,
                    done.old_protocols.clone(),
                    done.old_rebalance_timeout_ms,
                    done.old_session_timeout_ms,
                );
                self.rename(&done.new_member_id, &done.old_member_id, out);
                JoinReply {
                    generation: self.generation,
                    protocol_type: self.protocol_type.clone(),
                    protocol: self.protocol.clone(),
                    leader: done.old_leader.clone().unwrap_or_default(),
                    ..JoinReply::error("".into(), error)
                }
            }
        };
        if !done.can_skip_assignment {
            reply.members.clear();
        }

        // The session was suspended while the request was parked.
        let id = if outcome.is_ok() { &done.new_member_id } else { &done.old_member_id };
        if let Some(member) = self.members.get(id) {
            self.restart_session(id, member, now, out);
        }
        out.push(Effect::Join(done.token, reply));
    }

    pub(super) fn rebalance_or_complete_join(
        &mut self,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        if self.state == State::PreparingRebalance {
            self.maybe_complete_join(now, out);
        } else {
            self.prepare_rebalance(now, settings, out);
        }
    }

    /// Starts the join phase of a rebalance.
    pub(in crate::group) fn prepare_rebalance(
        &mut self,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        // Abandon the sync phase of the previous rebalance.
        if self.state == State::CompletingRebalance {
            self.reset_assignments(ErrorCode::REBALANCE_IN_PROGRESS, now, out);
        }
        self.pending_syncs.clear();
        out.push(Effect::CancelTimer(Timer::Sync));

        self.enter(State::PreparingRebalance, now);
        if self.came_from_empty {
            // The first rebalance waits for more members, so that consumers that start together cause only
            // one.
            let delay_ms = settings.initial_rebalance_delay_ms;
            let remaining_ms = (self.max_rebalance_timeout_ms() - delay_ms).max(0);
            self.initial_delay = Some(InitialDelay { delay_ms, remaining_ms });
            self.new_member_added = false;
            out.push(Effect::SetTimer(Timer::Join, now.ticks_ms + delay_ms));
        } else if self.all_joined() {
            self.complete_join(now, out);
        } else {
            out.push(Effect::SetTimer(Timer::Join, now.ticks_ms + self.max_rebalance_timeout_ms()));
        }
    }

    /// Ends the join phase if all members have joined. The first rebalance of a group ends only by its timer.
    pub(super) fn maybe_complete_join(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.state == State::PreparingRebalance && !self.came_from_empty && self.all_joined() {
            self.complete_join(now, out);
        }
    }

    /// Whether the first rebalance is still waiting for more members (`group.initial.rebalance.delay.ms`).
    pub(in crate::group) fn is_in_initial_delay(&self) -> bool {
        self.initial_delay.is_some()
    }

    /// The join timer has expired.
    pub(super) fn join_expired(&mut self, now: Now, settings: &Settings, out: &mut Vec<Effect>) {
        if self.state != State::PreparingRebalance {
            return;
        }

        // Extend the initial delay while new members keep arriving, up to the rebalance timeout.
        if let Some(InitialDelay { delay_ms, remaining_ms }) = self.initial_delay
            && remaining_ms > 0
            && self.new_member_added
        {
            self.new_member_added = false;
            let next_ms = settings.initial_rebalance_delay_ms.min(remaining_ms);
            self.initial_delay =
                Some(InitialDelay { delay_ms: next_ms, remaining_ms: (remaining_ms - delay_ms).max(0) });
            out.push(Effect::SetTimer(Timer::Join, now.ticks_ms + next_ms));
            return;
        }

        self.complete_join(now, out);
    }

    /// Ends the join phase with the members that have joined so far.
    pub(super) fn complete_join(&mut self, now: Now, out: &mut Vec<Effect>) {
        out.push(Effect::CancelTimer(Timer::Join));
        self.initial_delay = None;

        // Remove the dynamic members that have not rejoined. Static members stay until their sessions expire.
        let absent: Vec<Arc<str>> = self
            .members
            .iter()
            .filter(|(_, member)| member.joining.is_none() && member.instance_id.is_none())
            .filter(|_| !planted::is(planted::Bug::AbsentMemberKept))
            .map(|(id, _)| id.clone())
            .collect();
        for id in absent {
            self.remove(&id, out);
            out.push(Effect::CancelTimer(Timer::Session(id)));
        }

        if self.members.is_empty() {
            // No SyncGroup will follow to write this generation, so write it now.
            self.generation = self.generation.wrapping_add(1);
            self.protocol = None;
            self.subscribed = self.subscribed_topics();
            self.enter(State::Empty, now);
            out.push(Effect::Write(self.stored(), AfterWrite::Nothing));
        } else if self.elect_leader() {
            self.begin_generation(now, out);
        } else {
            // Only static members are left, and none of them has joined.
            // The group waits until one joins or the sessions end.
            let wait_ms = self.max_rebalance_timeout_ms().max(MIN_STATIC_WAIT_MS);
            out.push(Effect::SetTimer(Timer::Join, now.ticks_ms + wait_ms));
        }
    }

    /// Keeps the leader if it has joined. Otherwise selects a member that has joined. Returns false if there is none.
    fn elect_leader(&mut self) -> bool {
        if self.leader.as_ref().is_some_and(|leader| self.has_joined(leader)) {
            return true;
        }

        let Some(next) = self.members.keys().find(|id| self.has_joined(id)).cloned() else { return false };
        self.leader = Some(next);
        true
    }

    /// Whether a member has a parked JoinGroup request.
    fn has_joined(&self, id: &str) -> bool {
        self.members.get(id).is_some_and(|member| member.joining.is_some())
    }

    /// Starts the next generation and its sync phase.
    fn begin_generation(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.generation = self.generation.wrapping_add(1);
        self.protocol = self.select_protocol();
        self.subscribed = self.subscribed_topics();
        self.enter(State::CompletingRebalance, now);

        self.pending_syncs = self.members.keys().cloned().collect();

        // Respond to every parked JoinGroup, and restart all sessions.
        self.joining = 0;
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let Some(member) = self.members.get_mut(&id) else { continue };
            member.is_new = false;
            let token = member.joining.take();
            if let Some(token) = token {
                out.push(Effect::Join(token, self.join_reply(&id)));
            }
            if let Some(member) = self.members.get(&id) {
                self.restart_session(&id, member, now, out);
            }
        }

        // A member that sends no SyncGroup within the rebalance timeout is removed.
        out.push(Effect::SetTimer(Timer::Sync, now.ticks_ms + self.max_rebalance_timeout_ms()));
    }
}
