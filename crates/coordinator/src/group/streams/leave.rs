//! Members that leave, and static members that rejoin under a new member id.
//!
//! A static member that leaves temporarily keeps its tasks until its session expires.

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::OffsetsRecord;
use protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::heartbeat::{Heartbeat, timer_update};
use super::{Change, Current, Member, StreamsGroup, Tasks};
use crate::group::modern::{MemberTimer, Rejected, STATIC_LEAVE_EPOCH, When};

impl StreamsGroup {
    pub(super) fn leave(
        &self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Change<Heartbeat>, Rejected> {
        let id = request.member_id.as_str();
        let member = self.known(id, request.instance_id.as_deref())?;
        let response = StreamsGroupHeartbeatResponse {
            member_id: id.to_owned(),
            member_epoch: request.member_epoch,
            ..StreamsGroupHeartbeatResponse::default()
        };
        let outcome = Heartbeat { response, missing: Vec::new(), member: None };

        let mut change = match request.member_epoch {
            STATIC_LEAVE_EPOCH => {
                // The member will rejoin with epoch 0, so record its tasks as assigned since epoch 0.
                let assigned_since =
                    member.current.assigned_since.keys().map(|task| (task.clone(), 0)).collect();
                let revoking = Tasks::default();
                let current =
                    Current { epoch: STATIC_LEAVE_EPOCH, revoking, assigned_since, ..member.current.clone() };
                let records = vec![self.current_record(id, Some(&current))];
                let timer_updates = vec![timer_update(id, MemberTimer::Rebalance, When::Never)];
                Change { records, timer_updates, soft: self.soft.clone(), response: outcome }
            }
            _ => self.without(id, outcome),
        };

        change.soft.shutdown_by = self.shutdown_by(request);
        Ok(change)
    }

    /// Removes a member. The others get its tasks with their next heartbeats.
    fn without<T>(&self, member_id: &str, response: T) -> Change<T> {
        let mut records = self.removal(member_id).to_vec();
        records.push(self.epoch_record(self.epoch + 1, self.inputs));
        let mut soft = self.soft.clone();
        if self.members.len() == 1 {
            // An empty group has nothing to assign, and its next member does not wait for the assignment
            // interval.
            records.push(self.assignment_record(self.epoch + 1));
            soft.assigned_ms = None;
        }

        let timers = [MemberTimer::Session, MemberTimer::Rebalance];
        let timer_updates = timers.map(|timer| timer_update(member_id, timer, When::Never)).to_vec();
        Change { records, timer_updates, soft, response }
    }

    /// Removes a member whose session or rebalance timeout has expired. Returns `None` if the member has
    /// already left.
    pub(crate) fn expired(&self, member_id: &str) -> Option<Change<()>> {
        self.members.contains_key(member_id).then(|| self.without(member_id, ()))
    }

    /// Looks up a member. If an instance id is given, it must belong to this member.
    pub(super) fn known(&self, member_id: &str, instance_id: Option<&str>) -> Result<&Member, Rejected> {
        let member = self.members.get(member_id);
        let Some(instance_id) = instance_id else {
            return member.ok_or_else(|| Rejected::unknown_member(member_id, &self.id));
        };
        if let Some(member) =
            member.filter(|member| member.metadata.instance_id.as_deref() == Some(instance_id))
        {
            return Ok(member);
        }

        Err(match self.static_member(instance_id) {
            None => {
                Rejected::new(ErrorCode::UNKNOWN_MEMBER_ID, format!("Instance id {instance_id} is unknown."))
            }
            Some((other, _)) => {
                let message = format!("Member {other} has the instance id {instance_id} now.");
                Rejected::new(ErrorCode::FENCED_INSTANCE_ID, message)
            }
        })
    }

    fn static_member(&self, instance_id: &str) -> Option<(&Arc<str>, &Member)> {
        self.members.iter().find(|(_, member)| member.metadata.instance_id.as_deref() == Some(instance_id))
    }

    /// If the request comes from a restarted static member, returns its old member id. Fails with
    /// UNRELEASED_INSTANCE_ID if the old member has not left yet.
    pub(super) fn replaced_member(
        &self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Option<&Arc<str>>, Rejected> {
        let joins = request.instance_id.as_deref().filter(|_| request.member_epoch == 0);
        let Some((old_id, old)) = joins.and_then(|instance| self.static_member(instance)) else {
            return Ok(None);
        };

        if old.current.epoch == STATIC_LEAVE_EPOCH {
            return Ok(Some(old_id));
        }

        // A member may rejoin under the same member id without having left, for example after it was fenced.
        if **old_id == *request.member_id {
            return Ok(None);
        }
        Err(Rejected::unreleased_instance(old_id, joins))
    }

    /// The records that move a static member to a new member id.
    pub(super) fn replacement(&self, old_id: &str, new_id: &str) -> Vec<OffsetsRecord> {
        let Some(old) = self.members.get(old_id) else { return Vec::new() };
        let current = Current { epoch: 0, previous_epoch: 0, ..old.current.clone() };
        let mut records = self.removal(old_id).to_vec();
        records.push(self.member_record(new_id, Some(&old.metadata)));
        records
            .push(self.target_record(new_id, Some(&self.targets.get(old_id).cloned().unwrap_or_default())));
        records.push(self.current_record(new_id, Some(&current)));
        records
    }
}
