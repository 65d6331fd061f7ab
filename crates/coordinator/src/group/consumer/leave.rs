//! Removes members that leave the group or time out.

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::member::{Current, Member};
use super::{Change, ConsumerGroup, Partitions, Settings, Subscriptions, View};
use crate::group::modern::{MemberTimer, Reconciliation, Rejected, STATIC_LEAVE_EPOCH, TimerUpdate, When};

impl ConsumerGroup {
    /// A heartbeat with epoch -1 (the member leaves) or -2 (a static member leaves temporarily).
    pub(super) fn leave(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
        view: &View<'_>,
    ) -> Result<Change<ConsumerGroupHeartbeatResponse>, Rejected> {
        let (id, member) = self.known(&request.member_id, request.instance_id.as_deref())?;
        let response = ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(request.member_id.clone()))
            .with_member_epoch(request.member_epoch);
        if request.member_epoch != STATIC_LEAVE_EPOCH || request.instance_id.is_none() {
            return Ok(self.without(&[id], view, response));
        }

        // The static member keeps its partitions until its session expires.
        let away =
            Current { epoch: STATIC_LEAVE_EPOCH, revoking: Partitions::default(), ..member.current.clone() };
        // The member will rejoin with epoch 0, so record its partitions as assigned since epoch 0.
        let away = away.with_assignment_epochs(&Current::default(), 0);
        Ok(Change { records: vec![self.current_record(id, Some(&away))], ..self.unchanged(response) })
    }

    /// Looks up a member. If an instance id is given, it must belong to this member.
    pub(super) fn known(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(&Arc<str>, &Member), Rejected> {
        let unknown = || Rejected::unknown_member(member_id, &self.id);
        if let Some(instance) = instance_id {
            let id = self.static_members.get(instance).ok_or_else(unknown)?;
            if **id != *member_id {
                let message = format!("The instance id {instance} belongs to member {id} now.");
                return Err(Rejected::new(ErrorCode::FENCED_INSTANCE_ID, message));
            }
        }
        self.members.get_key_value(member_id).ok_or_else(unknown)
    }

    /// Removes members, which frees their partitions at once. The group is downgraded if only classic members
    /// remain.
    pub(crate) fn without<T>(&self, gone: &[&Arc<str>], view: &View<'_>, response: T) -> Change<T> {
        if let Some(change) = self.to_classic(gone, None, view) {
            return change.map(|()| response);
        }

        let mut records: Vec<_> = gone.iter().flat_map(|id| self.removal(id)).collect();
        let mut soft = self.soft;

        // Recompute the hash of the subscribed topics, unless the removal cannot have changed it.
        let hash = if matches!(gone, [id] if self.keeps_hash_without(id, view)) {
            self.metadata_hash
        } else {
            let subscriptions = Subscriptions::of(self, gone.iter().copied(), None, &self.matches);
            let unused = self.matches.keys().filter(|pattern| !subscriptions.has_pattern(pattern));
            records.extend(unused.map(|pattern| self.pattern_record(pattern, None)));
            // Mark the topics as checked, unless the group still has a partition metadata record from Kafka
            // before 4.1. In that case, the next heartbeat must repeat the check, because that check deletes
            // the record.
            if !self.has_old_metadata {
                soft.checked_at = Some(view.metadata.provenance.last_offset);
            }
            subscriptions.hash(view.metadata)
        };

        records.push(self.epoch_record(self.epoch + 1, hash));
        if gone.len() == self.members.len() {
            // An empty group has nothing to assign, and its next member does not wait for the assignment
            // interval.
            records.push(self.assignment_record(self.epoch + 1));
            soft.assigned_ms = None;
        }

        Change {
            records,
            soft,
            timer_updates: gone.iter().flat_map(|id| stop_timers(id)).collect(),
            ..self.unchanged(response)
        }
    }

    /// Whether the metadata hash is up to date, and removing this member cannot change it. To be fast in
    /// large groups, this looks only at the member's own subscription.
    fn keeps_hash_without(&self, member_id: &str, view: &View<'_>) -> bool {
        let Some(Member { metadata, .. }) = self.members.get(member_id) else { return false };
        let stays =
            |topic: &Arc<str>| view.metadata.topics.by_name(topic).is_none() || self.topics.is_shared(topic);
        self.soft.checked_at.is_some_and(|at| at >= view.topics_changed)
            && self.members.len() > 1
            && metadata.pattern().is_none_or(|pattern| self.patterns.is_shared(pattern))
            && metadata.topics.iter().all(stays)
    }

    /// Removes a member whose timer has expired. Returns `None` if the member is already gone, or if the
    /// timer does not apply to its current state.
    pub(crate) fn expired(&self, member_id: &str, timer: MemberTimer, view: &View<'_>) -> Option<Change<()>> {
        let (id, member) = self.members.get_key_value(member_id)?;
        let must_remove = match timer {
            MemberTimer::Session | MemberTimer::Join | MemberTimer::Sync => true,
            MemberTimer::Rebalance => {
                member.current.state == Reconciliation::Unrevoked
                    && member.current.epoch != STATIC_LEAVE_EPOCH
            }
        };
        must_remove.then(|| self.without(&[id], view, ()))
    }

    /// The timers to start after the group is loaded from the log. Each member has one session timeout to
    /// send a heartbeat.
    pub(crate) fn loaded(&self, settings: &Settings) -> Vec<TimerUpdate> {
        let mut timer_updates = Vec::with_capacity(self.members.len());
        for (id, member) in &self.members {
            let timer_update = |timer, ms| TimerUpdate { member: id.clone(), timer, when: When::In(ms) };
            timer_updates
                .push(timer_update(MemberTimer::Session, member.metadata.session_timeout_ms(settings)));
            if member.current.state == Reconciliation::Unrevoked {
                timer_updates
                    .push(timer_update(MemberTimer::Rebalance, member.metadata.rebalance_timeout_ms));
            }
        }
        timer_updates
    }
}

pub(super) fn stop_timers(member: &Arc<str>) -> [TimerUpdate; 4] {
    let timers = [MemberTimer::Session, MemberTimer::Rebalance, MemberTimer::Join, MemberTimer::Sync];
    timers.map(|timer| TimerUpdate { member: member.clone(), timer, when: When::Never })
}
