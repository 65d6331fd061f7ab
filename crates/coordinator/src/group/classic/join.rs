//! JoinGroup and the join phase of a rebalance.

use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;

use super::{
    AfterWrite, ClassicGroup, Effect, InitialDelay, MIN_STATIC_WAIT_MS, Member, NEW_MEMBER_JOIN_TIMEOUT_MS,
    Now, Protocol, Settings, State, StaticReplacement, SyncResponse, Timer, Token,
};

/// A JoinGroup request.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinRequest {
    /// Empty if the member has no id yet.
    pub member_id: Arc<str>,
    /// A newly generated member id, which is used if `member_id` is empty.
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
    /// Whether a new dynamic member must first fetch a member id, and then join again with it (KIP-394). True
    /// from version 4.
    pub requires_member_id: bool,
    /// Whether the response can tell the leader to skip computing an assignment (KIP-814). True from version
    /// 9.
    pub can_skip_assignment: bool,
}

/// The response to a JoinGroup.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinResponse {
    /// Error, or NONE.
    pub error: ErrorCode,
    /// The generation of the group. -1 in an error response.
    pub generation: i32,
    /// The protocol type of the group.
    pub protocol_type: Option<Arc<str>>,
    /// The selected protocol.
    pub protocol: Option<Arc<str>>,
    /// The member id of the leader. Empty in an error response.
    pub leader: Arc<str>,
    /// Whether the leader must keep the current assignment instead of computing a new one.
    pub skip_assignment: bool,
    /// The id of the member that sent the request.
    pub member_id: Arc<str>,
    /// All members of the group in the response to the leader. Empty for other members.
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

impl JoinResponse {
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

    /// Handles a JoinGroup. The response is emitted as an [`Effect`] for `token`, either now or when the join
    /// phase ends.
    pub fn join(
        &mut self,
        request: JoinRequest,
        token: Token,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        let rejection =
            |member_id: &Arc<str>, error| Effect::Join(token, JoinResponse::error(member_id.clone(), error));

        // If the group is full, reject the request and remove the member. The join phase may have been
        // waiting only for this member, so check whether it can end now.
        if !self.has_room_for(&request.member_id, settings) {
            self.remove(&request.member_id, out);
            out.push(rejection(&"".into(), ErrorCode::GROUP_MAX_SIZE_REACHED));
            self.maybe_complete_join(now, out);
            return;
        }
        if !self.supports(&request.protocol_type, &request.protocols) {
            out.push(rejection(&request.member_id, ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
            return;
        }

        if request.member_id.is_empty() {
            self.join_new(request, token, now, settings, out);
            return;
        }

        // A pending member is joining again with the id that it got in the MEMBER_ID_REQUIRED response.
        // Static members skip that step, so an instance id is an error here.
        if self.pending_joins.contains(&request.member_id) {
            if request.instance_id.is_some() {
                out.push(rejection(&request.member_id, ErrorCode::UNKNOWN_SERVER_ERROR));
                return;
            }
            let id = request.member_id.clone();
            self.add_joining(id, request, token, now, settings, out);
            return;
        }

        match self.check_member(&request.member_id, request.instance_id.as_deref()) {
            Ok(()) => self.rejoin(request, token, now, settings, out),
            Err(error) => out.push(rejection(&request.member_id, error)),
        }
    }

    fn has_room_for(&self, member_id: &str, settings: &Settings) -> bool {
        match self.state {
            State::Empty => true,
            // During the join phase, count only the members that have rejoined. If `group.max.size` was
            // lowered, the last members to rejoin are then the ones that are rejected.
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
            // Hand out a member id, and make the client join again with it (KIP-394). Otherwise every retry
            // of a JoinGroup would add another member.
            self.pending_joins.insert(id.clone());
            let deadline = now.monotonic_ms + i64::from(request.session_timeout_ms);
            out.push(Effect::SetTimer(Timer::Session(id.clone()), deadline));
            out.push(Effect::Join(token, JoinResponse::error(id, ErrorCode::MEMBER_ID_REQUIRED)));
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

        out.push(Effect::SetTimer(Timer::Session(id), now.monotonic_ms + NEW_MEMBER_JOIN_TIMEOUT_MS));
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

        // If the member's metadata is unchanged, it may be retrying because it lost the previous response. In
        // that case, send the response again instead of starting a rebalance.
        let unchanged = self.members.get(&id).is_some_and(|member| member.protocols == request.protocols);
        let is_retry = match self.state {
            State::PreparingRebalance => false,
            State::CompletingRebalance => unchanged,
            // The leader always triggers a rebalance. It may have a reason that its metadata does not show,
            // such as new partitions.
            State::Stable => unchanged && !self.is_leader(&id),
            State::Empty => {
                out.push(Effect::Join(token, JoinResponse::error(id, ErrorCode::UNKNOWN_MEMBER_ID)));
                return;
            }
        };
        if is_retry {
            out.push(Effect::Join(token, self.join_response(&id)));
            return;
        }

        self.update(&id, request, token, out);
        self.rebalance_or_complete_join(now, settings, out);
    }

    /// The response for the current generation. Only the leader gets the list of members.
    fn join_response(&self, id: &Arc<str>) -> JoinResponse {
        let members = if self.is_leader(id) { self.join_members() } else { Vec::new() };
        JoinResponse {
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

    /// Updates a member from its JoinGroup, and parks the request. If the member already had a parked
    /// JoinGroup, that older request fails with REBALANCE_IN_PROGRESS.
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
            out.push(Effect::Join(token, JoinResponse::error(id.clone(), ErrorCode::REBALANCE_IN_PROGRESS)));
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
        // Remember the member's old values, so that they can be restored if the write fails.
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
            // Start a new rebalance. In Stable, the selected protocol has changed. In CompletingRebalance,
            // the leader may already be computing an assignment for the old member id, which no member would
            // receive.
            State::Stable | State::CompletingRebalance => self.prepare_rebalance(now, settings, out),
            State::PreparingRebalance | State::Empty => self.maybe_complete_join(now, out),
        }
    }

    /// Gives a static member a new id. Parked requests of the old id get FENCED_INSTANCE_ID.
    fn rename(&mut self, old_id: &str, new_id: &Arc<str>, out: &mut Vec<Effect>) -> Option<&Member> {
        let mut member = self.members.remove(old_id)?;

        if let Some(token) = member.joining.take() {
            self.joining -= 1;
            out.push(Effect::Join(token, JoinResponse::error(old_id.into(), ErrorCode::FENCED_INSTANCE_ID)));
        }
        if let Some(token) = member.syncing.take() {
            out.push(Effect::Sync(token, SyncResponse::error(ErrorCode::FENCED_INSTANCE_ID)));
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
        // If a rebalance has started during the write, do not respond now. The member's JoinGroup stays
        // parked, and gets its response when the join phase ends.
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
                let mut reply = self.join_response(&done.new_member_id);
                reply.skip_assignment = self.is_leader(&done.new_member_id);
                reply
            }
            // An older client cannot be told to skip the assignment, so it must not learn that it is the
            // leader. Respond with the leader's id from before the restart. If this member is the leader,
            // that is its old member id, which it does not recognize as its own.
            Ok(()) => JoinResponse {
                leader: done.old_leader.clone().unwrap_or_default(),
                ..self.join_response(&done.new_member_id)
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
                JoinResponse {
                    generation: self.generation,
                    protocol_type: self.protocol_type.clone(),
                    protocol: self.protocol.clone(),
                    leader: done.old_leader.clone().unwrap_or_default(),
                    ..JoinResponse::error("".into(), error)
                }
            }
        };
        if !done.can_skip_assignment {
            reply.members.clear();
        }

        // Restart the session timer, because the session could not expire while the request was parked.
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
            // The first rebalance of an empty group waits for more members, so that consumers that start at
            // about the same time cause only one rebalance.
            let delay_ms = settings.initial_rebalance_delay_ms;
            let remaining_ms = (self.max_rebalance_timeout_ms() - delay_ms).max(0);
            self.initial_delay = Some(InitialDelay { delay_ms, remaining_ms });
            self.new_member_added = false;
            out.push(Effect::SetTimer(Timer::Join, now.monotonic_ms + delay_ms));
        } else if self.all_joined() {
            self.complete_join(now, out);
        } else {
            out.push(Effect::SetTimer(Timer::Join, now.monotonic_ms + self.max_rebalance_timeout_ms()));
        }
    }

    /// Ends the join phase if all members have joined. The first rebalance of an empty group is the
    /// exception: it waits for more members until the join timer expires.
    pub(super) fn maybe_complete_join(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.state == State::PreparingRebalance && !self.came_from_empty && self.all_joined() {
            self.complete_join(now, out);
        }
    }

    /// Whether the first rebalance is still waiting for more members (`group.initial.rebalance.delay.ms`).
    pub(in crate::group) fn is_in_initial_delay(&self) -> bool {
        self.initial_delay.is_some()
    }

    /// Handles the expiry of the join timer: extends the initial delay, or ends the join phase.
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
            out.push(Effect::SetTimer(Timer::Join, now.monotonic_ms + next_ms));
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
            .map(|(id, _)| id.clone())
            .collect();
        for id in absent {
            self.remove(&id, out);
            out.push(Effect::CancelTimer(Timer::Session(id)));
        }

        if self.members.is_empty() {
            // The group is now empty. A generation is normally written when the leader sends SyncGroup, but
            // there is no leader, so write it now.
            self.generation = self.generation.wrapping_add(1);
            self.protocol = None;
            self.subscribed = self.subscribed_topics();
            self.enter(State::Empty, now);
            out.push(Effect::Write(self.stored(), AfterWrite::Nothing));
        } else if self.elect_leader() {
            self.begin_generation(now, out);
        } else {
            // Only static members are left, and none of them has rejoined. Keep waiting until one of them
            // rejoins or their sessions expire.
            let wait_ms = self.max_rebalance_timeout_ms().max(MIN_STATIC_WAIT_MS);
            out.push(Effect::SetTimer(Timer::Join, now.monotonic_ms + wait_ms));
        }
    }

    /// Makes sure that the leader is a member that has rejoined, and keeps the current leader if possible.
    /// Returns false if no member has rejoined.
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
                out.push(Effect::Join(token, self.join_response(&id)));
            }
            if let Some(member) = self.members.get(&id) {
                self.restart_session(&id, member, now, out);
            }
        }

        // A member that sends no SyncGroup within the rebalance timeout is removed.
        out.push(Effect::SetTimer(Timer::Sync, now.monotonic_ms + self.max_rebalance_timeout_ms()));
    }
}
