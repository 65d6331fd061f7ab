//! Heartbeats, LeaveGroup, timeouts, and the checks for offset commits.

use std::sync::Arc;

use protocol::ErrorCode;

use super::{ClassicGroup, Effect, JoinResponse, Now, Settings, State, SyncResponse, Timer};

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
    /// The member id from the request.
    pub member_id: Arc<str>,
    /// The instance id from the request.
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

    /// Handles a LeaveGroup. Returns one result for each entry of `requests`, in the same order.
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

    /// Finds the member, or pending member, that an entry of a LeaveGroup request refers to.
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
            // Keep a member whose request is parked, because it cannot send heartbeats while it waits. A new
            // member is removed anyway: its timer is set to `NEW_MEMBER_JOIN_TIMEOUT_MS`, and after that long
            // its client may be gone.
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

        // The join phase may have been waiting only for the removed member.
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

    /// Checks whether this sender may commit offsets. `generation` is negative for a sender outside of the
    /// group.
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

        // A sender that claims to be a member must be in the current generation. A sender that does not
        // identify itself is accepted only in a transaction, because old versions of TxnOffsetCommit carry no
        // member id.
        if generation >= 0 || !member_id.is_empty() || instance_id.is_some() {
            self.check_member(member_id, instance_id)?;
            if generation != self.generation {
                return Err(ErrorCode::ILLEGAL_GENERATION);
            }
        } else if !transactional && self.state != State::Empty {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }

        // Reject the commit while the member knows the new generation, but has not received its new
        // assignment.
        if !transactional && self.state == State::CompletingRebalance {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        Ok(())
    }

    /// Extends a member's session after an offset commit, which counts as a heartbeat.
    pub fn committed(&self, member_id: &str, now: Now, out: &mut Vec<Effect>) {
        if matches!(self.state, State::Stable | State::PreparingRebalance) {
            self.extend_session(member_id, now, out);
        }
    }

    /// Starts the timers once the log has been read. Each member now has one session timeout to send a
    /// request.
    pub fn loaded(&mut self, now: Now, settings: &Settings, out: &mut Vec<Effect>) {
        for (id, member) in &self.members {
            self.restart_session(id, member, now, out);
        }

        // Rebalance if the group was just downgraded, or if `group.max.size` was lowered below its size. In
        // the second case, the rebalance removes the surplus members, which can still commit their offsets
        // until then.
        if std::mem::take(&mut self.must_rebalance) || self.members.len() > settings.max_size {
            self.prepare_rebalance(now, settings, out);
        }
    }

    /// Fails every parked request with `error`, for example when this broker loses the leadership. The group
    /// must not be used after this call.
    pub fn unload(&mut self, error: ErrorCode, out: &mut Vec<Effect>) {
        self.joining = 0;
        for (id, member) in &mut self.members {
            if let Some(token) = member.joining.take() {
                out.push(Effect::Join(token, JoinResponse::error(id.clone(), error)));
            }
            if let Some(token) = member.syncing.take() {
                out.push(Effect::Sync(token, SyncResponse::error(error)));
            }
        }
    }
}
