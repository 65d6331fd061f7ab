//! SyncGroup: the group writes the leader's assignment, then sends it to all members.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;

use super::{AfterWrite, ClassicGroup, Effect, Now, Settings, State, Timer, Token};

/// A SyncGroup request.
#[derive(Clone, Debug, PartialEq)]
pub struct SyncRequest {
    /// Member id.
    pub member_id: Arc<str>,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The generation from the response to JoinGroup.
    pub generation: i32,
    /// The protocol type that the member expects. Sent from version 5.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol name that the member expects. Sent from version 5.
    pub protocol: Option<Arc<str>>,
    /// The assignments by member id. Only the leader sends them.
    pub assignments: HashMap<Arc<str>, Bytes>,
}

/// The response to a SyncGroup.
#[derive(Clone, Debug, PartialEq)]
pub struct SyncResponse {
    /// Error, or NONE.
    pub error: ErrorCode,
    /// The protocol type of the group. `None` in an error response.
    pub protocol_type: Option<Arc<str>>,
    /// The selected protocol. `None` in an error response.
    pub protocol: Option<Arc<str>>,
    /// The member's assignment. Empty in an error response.
    pub assignment: Bytes,
}

impl SyncResponse {
    /// Creates an error response.
    pub fn error(error: ErrorCode) -> Self {
        Self { error, protocol_type: None, protocol: None, assignment: Bytes::new() }
    }
}

impl ClassicGroup {
    /// Handles a SyncGroup. The response is emitted as an [`Effect`] for `token`, either now or when the
    /// leader's assignment is committed.
    pub fn sync(&mut self, request: SyncRequest, token: Token, now: Now, out: &mut Vec<Effect>) {
        if let Err(error) = self.check_sync(&request) {
            out.push(Effect::Sync(token, SyncResponse::error(error)));
            return;
        }

        let Some(member) = self.members.get_mut(&request.member_id) else { return };
        let session_deadline = now.monotonic_ms + i64::from(member.session_timeout_ms);

        match self.state {
            State::CompletingRebalance => {
                // Park the request until the assignment is committed. A retry replaces the earlier request.
                if let Some(before) = member.syncing.replace(token) {
                    out.push(Effect::Sync(before, SyncResponse::error(ErrorCode::REBALANCE_IN_PROGRESS)));
                }
                self.sync_arrived(&request.member_id, out);

                // The leader's request carries the assignment, so write it. A member that the leader omitted
                // gets an empty assignment.
                if self.is_leader(&request.member_id) {
                    let assignments = request.assignments;
                    let record = self.stored_with(|id, _| assignments.get(id).cloned().unwrap_or_default());
                    let generation = self.generation;
                    out.push(Effect::Write(record, AfterWrite::Assignment { generation, assignments }));
                }
            }
            State::Stable => {
                // The assignment is already committed.
                let assignment = member.assignment.clone();
                out.push(Effect::SetTimer(Timer::Session(request.member_id.clone()), session_deadline));
                self.sync_arrived(&request.member_id, out);
                out.push(Effect::Sync(token, self.synced(assignment)));
            }
            State::PreparingRebalance | State::Empty => {
                out.push(Effect::Sync(token, SyncResponse::error(ErrorCode::REBALANCE_IN_PROGRESS)));
            }
        }
    }

    fn check_sync(&self, request: &SyncRequest) -> Result<(), ErrorCode> {
        if self.state == State::Empty {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }

        self.check_member(&request.member_id, request.instance_id.as_deref())?;
        if request.generation != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }

        let differs = |theirs: &Option<Arc<str>>, ours: &Option<Arc<str>>| {
            theirs.is_some() && ours.is_some() && theirs != ours
        };
        if differs(&request.protocol_type, &self.protocol_type) {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        if !differs(&request.protocol, &self.protocol) {
            return Ok(());
        }

        // A member that joined just before a downgrade was told its own preferred protocol, which the group
        // may not have selected. It must join again, whereas INCONSISTENT_GROUP_PROTOCOL would end it.
        let offered = self.members.get(&request.member_id).into_iter().flat_map(|member| &member.protocols);
        let is_offered = offered.map(|(name, _)| name).any(|name| Some(name) == request.protocol.as_ref());
        match self.state {
            State::PreparingRebalance => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            State::Stable if is_offered => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        }
    }

    fn sync_arrived(&mut self, member_id: &str, out: &mut Vec<Effect>) {
        self.pending_syncs.remove(member_id);
        if self.pending_syncs.is_empty() {
            out.push(Effect::CancelTimer(Timer::Sync));
        }
    }

    fn synced(&self, assignment: Bytes) -> SyncResponse {
        SyncResponse {
            error: ErrorCode::NONE,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment,
        }
    }

    /// Handles the result of an [`Effect::Write`]. If the write failed, `outcome` holds the error code to
    /// send to clients.
    pub fn written(
        &mut self,
        after: AfterWrite,
        outcome: Result<(), ErrorCode>,
        now: Now,
        settings: &Settings,
        out: &mut Vec<Effect>,
    ) {
        match after {
            AfterWrite::Nothing => {}
            AfterWrite::StaticMember(done) => self.static_member_written(*done, outcome, now, out),
            AfterWrite::Assignment { generation, assignments } => {
                // Ignore an outdated assignment. While its record was being written, a new rebalance may have
                // started, or even reached the next generation.
                if self.state != State::CompletingRebalance || self.generation != generation {
                    return;
                }

                match outcome {
                    Ok(()) => {
                        for (id, member) in &mut self.members {
                            member.assignment = assignments.get(id).cloned().unwrap_or_default();
                        }
                        self.respond_to_syncs(ErrorCode::NONE, now, out);
                        self.enter(State::Stable, now);
                    }
                    Err(error) => {
                        // The write failed and the assignment may be lost, so discard it and rebalance.
                        self.reset_assignments(error, now, out);
                        self.prepare_rebalance(now, settings, out);
                    }
                }
            }
        }
    }

    /// Removes every assignment. Parked SyncGroup requests get `error`.
    pub(super) fn reset_assignments(&mut self, error: ErrorCode, now: Now, out: &mut Vec<Effect>) {
        for member in self.members.values_mut() {
            member.assignment = Bytes::new();
        }
        self.respond_to_syncs(error, now, out);
    }

    fn respond_to_syncs(&mut self, error: ErrorCode, now: Now, out: &mut Vec<Effect>) {
        let protocol_type = self.protocol_type.clone();
        let protocol = self.protocol.clone();
        for (id, member) in &mut self.members {
            let Some(token) = member.syncing.take() else { continue };
            let reply = match error {
                ErrorCode::NONE => SyncResponse {
                    error,
                    protocol_type: protocol_type.clone(),
                    protocol: protocol.clone(),
                    assignment: member.assignment.clone(),
                },
                error => SyncResponse::error(error),
            };
            out.push(Effect::Sync(token, reply));

            // Restart the session timer, because the session could not expire while the request was parked.
            let deadline = now.monotonic_ms + i64::from(member.session_timeout_ms);
            out.push(Effect::SetTimer(Timer::Session(id.clone()), deadline));
        }
    }
}
