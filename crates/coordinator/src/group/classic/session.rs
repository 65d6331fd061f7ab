//! Heartbeats, LeaveGroup, timeouts, and the checks for offset commits.

use std::sync::Arc;

use protocol::ErrorCode;

use super::{ClassicGroup, Effect, JoinReply, Now, Settings, State, SyncReply, Timer};

/// One member in a LeaveGroup request.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaveRequest {
    /// Empty if an administrator removes a static member by its instance id alone.
    pub member_id: Arc<str>,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
}

/// The result for one member.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaveResult {
    /// As in the request.
    pub member_id: Arc<str>,
    /// As in the request.
    pub instance_id: Option<Arc<str>>,
    /// Error, or NONE.
    pub error: ErrorCode,
}

impl ClassicGroup {
    /// Heartbeat. Extends the member's session. REBALANCE_IN_PROGRESS tells the member to rejoin.
    pub fn heartbeat(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> ErrorCode {
        if let Err(error) = self.check_member(member_id, instance_id) {
            return error;
        }
        if generation != self.generation {
            return ErrorCode::ILLEGAL_GENERATION;
        }

        self.extend_session(member_id, now, out);
        match self.state {
            State::Empty => ErrorCode::UNKNOWN_MEMBER_ID,
            State::PreparingRebalance => ErrorCode::REBALANCE_IN_PROGRESS,
            State::CompletingRebalance | State::Stable => ErrorCode::NONE,
        }
    }

    fn extend_session(&self, member_id: &str, now: Now, out: &mut Vec<Effect>) {
        if let Some((id, member)) = self.members.get_key_value(member_id) {
            self.restart_session(id, member, now, out);
        }
    }

    /// Removes members. Returns one result per request, in the same order.
    pub fn leave(
        &mut self,
        requests: Vec<LeaveRequest>,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) -> Vec<LeaveResult> {
        let mut results = Vec::with_capacity(requests.len());
        let mut any_removed = false;
        for LeaveRequest { member_id, instance_id } in requests {
            let error = match self.resolve_leaving_member(&member_id, instance_id.as_deref()) {
                Ok(id) => {
                    self.remove(&id, out);
                    out.push(Effect::CancelTimer(Timer::Session(id)));
                    any_removed = true;
                    ErrorCode::NONE
                }
                Err(error) => error,
            };
            results.push(LeaveResult { member_id, instance_id, error });
        }

        if any_removed {
            match self.state {
                State::Stable | State::CompletingRebalance => self.prepare_rebalance(now, settings, out),
                State::PreparingRebalance => self.maybe_complete_join(now, out),
                State::Empty => {}
            }
        }
        results
    }

    /// Finds the id of the member, or the pending id, for a LeaveGroup request.
    fn resolve_leaving_member(
        &self,
        member_id: &Arc<str>,
        instance_id: Option<&str>,
    ) -> Result<Arc<str>, ErrorCode> {
        if member_id.is_empty() {
            let id = instance_id.and_then(|instance| self.static_members.get(instance));
            return id.cloned().ok_or(ErrorCode::UNKNOWN_MEMBER_ID);
        }

        if !self.pending_joins.contains(member_id) {
            self.check_member(member_id, instance_id)?;
        }
        Ok(member_id.clone())
    }

    /// A timer from [`Effect::SetTimer`] has expired.
    pub fn expired(&mut self, timer: Timer, now: Now, settings: &Settings, out: &mut Vec<Effect>) {
        match timer {
            Timer::Session(id) => self.session_expired(&id, now, settings, out),
            Timer::Join => self.join_expired(now, settings, out),
            Timer::Sync => self.sync_expired(now, settings, out),
        }
    }

    fn session_expired(&mut self, id: &Arc<str>, now: Now, settings: &Settings, out: &mut Vec<Effect>) {
        if self.pending_joins.contains(id) {
            self.remove(id, out);
        } else if let Some(member) = self.members.get(id) {
            // A member cannot send heartbeats while its request is parked, so it stays. A new member is the
            // exception: its timer is the join timeout, and its client may be gone.
            if !member.is_new && (member.joining.is_some() || member.syncing.is_some()) {
                return;
            }

            self.remove(id, out);
            if matches!(self.state, State::Stable | State::CompletingRebalance) {
                self.prepare_rebalance(now, settings, out);
                return;
            }
        } else {
            return;
        }

        // The removed member may have been the last one that the join phase waited for.
        if self.state == State::PreparingRebalance && self.all_joined() {
            self.complete_join(now, out);
        }
    }

    fn sync_expired(&mut self, now: Now, settings: &Settings, out: &mut Vec<Effect>) {
        let running = matches!(self.state, State::CompletingRebalance | State::Stable);
        if !running || self.pending_syncs.is_empty() {
            return;
        }

        // Remove the members that never sent SyncGroup, and reassign their partitions.
        for id in std::mem::take(&mut self.pending_syncs) {
            self.remove(&id, out);
            out.push(Effect::CancelTimer(Timer::Session(id)));
        }
        self.prepare_rebalance(now, settings, out);
    }

    /// Checks whether this sender may commit offsets. `generation` is negative for a sender outside of the group.
    pub fn check_commit(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
        transactional: bool,
    ) -> Result<(), ErrorCode> {
        // Clients that assign partitions manually may use an empty group to store offsets.
        if generation < 0 && self.state == State::Empty {
            return Ok(());
        }

        // A sender that claims to be a member must be in the current generation. Any other sender must be
        // transactional, because old TxnOffsetCommit versions carry no member id.
        if generation >= 0 || !member_id.is_empty() || instance_id.is_some() {
            self.check_member(member_id, instance_id)?;
            if generation != self.generation {
                return Err(ErrorCode::ILLEGAL_GENERATION);
            }
        } else if !transactional && self.state != State::Empty {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }

        // The member has the new generation, but not its new assignment yet.
        if !transactional && self.state == State::CompletingRebalance {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        Ok(())
    }

    /// A commit counts as a heartbeat.
    pub fn committed(&self, member_id: &str, now: Now, out: &mut Vec<Effect>) {
        if matches!(self.state, State::Stable | State::PreparingRebalance) {
            self.extend_session(member_id, now, out);
        }
    }

    /// The log has been read. Each member now has one session timeout to send a request.
    pub fn loaded(&mut self, now: Now, settings: &Settings, out: &mut Vec<Effect>) {
        for (id, member) in &self.members {
            self.restart_session(id, member, now, out);
        }

        // If `group.max.size` was lowered, the rebalance removes the surplus members. They can still commit before it.
        if std::mem::take(&mut self.must_rebalance) || self.members.len() > settings.max_size {
            self.prepare_rebalance(now, settings, out);
        }
    }

    /// Leadership is lost. Every parked request gets `error`. The group must not be used after this call.
    pub fn unload(&mut self, error: ErrorCode, out: &mut Vec<Effect>) {
        self.joining = 0;
        for (id, member) in &mut self.members {
            if let Some(token) = member.joining.take() {
                out.push(Effect::Join(token, JoinReply::error(id.clone(), error)));
            }
            if let Some(token) = member.syncing.take() {
                out.push(Effect::Sync(token, SyncReply::error(error)));
            }
        }
    }
}
