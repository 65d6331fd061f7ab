//! The state machine of a member in the consumer group protocol (KIP-848), where the coordinator assigns
//! partitions. No IO.
//!
//! ```text
//!   heartbeat ─▶ a new target ─▶ revoke partitions ─▶ heartbeat acknowledges ─▶ fetch the new ones
//! ```
//! Invariants:
//! - A revocation is acknowledged only after the consumer has released the partitions.
//! - A fenced member releases all its partitions before it rejoins.
//! - A heartbeat whose response was lost may have been processed. The next one therefore repeats all fields,
//!   which lets the coordinator accept the previous epoch.
//! - Partitions are identified by topic id, so a recreated topic is a different topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use protocol::ErrorCode;
use uuid::Uuid;

use super::membership::{Credentials, Release};
use super::subscription::Subscription;
use crate::partition::TopicPartition;

/// The epoch of a member that joins.
const JOIN_EPOCH: i32 = 0;
/// The epoch of a member that leaves.
const LEAVE_EPOCH: i32 = -1;
/// The epoch of a static member that leaves, and is expected back.
const STATIC_LEAVE_EPOCH: i32 = -2;

/// A set of partitions, each identified by its topic id and partition index.
pub(super) type Partitions = BTreeSet<(Uuid, i32)>;

/// What the member must do now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum EpochStep {
    /// Send a heartbeat, and call [`EpochMembership::beaten`], [`EpochMembership::rejected`] or
    /// [`EpochMembership::failed`].
    Heartbeat(HeartbeatFields),
    /// Send a heartbeat with this epoch, and call [`EpochMembership::left`].
    Leave(i32),
    /// Resolve these topic ids to names, and call [`EpochMembership::named`].
    Name(BTreeSet<Uuid>),
    /// Tell the consumer to release these partitions. When it has, call [`EpochMembership::released`].
    Release(BTreeSet<TopicPartition>, Release),
    /// Give the consumer its complete new assignment.
    Assign(BTreeSet<TopicPartition>),
    /// Wait until this time, or for a command from the consumer.
    Wait(Option<Instant>),
}

/// The fields of a heartbeat request. `None` means unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HeartbeatFields {
    pub(super) epoch: i32,
    /// Whether this is a full heartbeat, which also includes the fields that never change.
    pub(super) is_full: bool,
    pub(super) subscription: Option<Subscription>,
    /// The partitions that the consumer owns.
    pub(super) partitions: Option<Partitions>,
}

/// The fields of a successful heartbeat response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HeartbeatResult {
    pub(super) epoch: i32,
    pub(super) interval: Duration,
    /// The target assignment, or `None` if it is unchanged.
    pub(super) target: Option<Partitions>,
}

/// The fields that must be sent to the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ChangedFields {
    everything: bool,
    subscription: bool,
    partitions: bool,
}

const NO_CHANGES: ChangedFields = ChangedFields { everything: false, subscription: false, partitions: false };

/// A member's state. The group task performs each [`EpochStep`] from [`EpochMembership::next`], and reports
/// the result.
#[derive(Debug)]
pub(super) struct EpochMembership {
    member_id: String,
    /// The epoch with which the member leaves.
    leaving: i32,
    max_poll_interval: Duration,
    subscription: Subscription,
    /// The member epoch, or [`JOIN_EPOCH`] while not in the group.
    epoch: i32,
    /// The target assignment from the coordinator.
    target: Partitions,
    names: BTreeMap<Uuid, String>,
    /// The partitions that the consumer owns.
    owned: Partitions,
    /// The partitions that the consumer is releasing.
    releasing: Option<Partitions>,
    /// Whether the consumer's assignment or epoch may be out of date.
    needs_reconciliation: bool,
    /// The epoch last passed to the consumer with an assignment.
    consumer_epoch: i32,
    changed: ChangedFields,
    /// When the next heartbeat is due. `None` means immediately.
    heartbeat_at: Option<Instant>,
    /// When to retry resolving unknown topic ids.
    resolve_names_at: Option<Instant>,
    polled_at: Instant,
    /// Whether the member left after a poll timeout, and the application has not polled since.
    is_idle: bool,
    /// Whether the coordinator may have processed a heartbeat from this member since the member last left the
    /// group.
    may_be_known: bool,
}

impl EpochMembership {
    /// Creates a member that has not joined yet. `is_static` means that it has a `group.instance.id`.
    pub(super) fn new(member_id: String, is_static: bool, max_poll_interval: Duration, now: Instant) -> Self {
        Self {
            member_id,
            leaving: if is_static { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH },
            max_poll_interval,
            subscription: Subscription::none(),
            epoch: JOIN_EPOCH,
            target: Partitions::new(),
            names: BTreeMap::new(),
            owned: Partitions::new(),
            releasing: None,
            needs_reconciliation: false,
            consumer_epoch: JOIN_EPOCH,
            changed: NO_CHANGES,
            heartbeat_at: None,
            resolve_names_at: None,
            polled_at: now,
            is_idle: false,
            may_be_known: false,
        }
    }

    /// The member id and epoch.
    pub(super) fn credentials(&self) -> Credentials {
        let generation = if self.epoch == JOIN_EPOCH { -1 } else { self.epoch };
        Credentials { member_id: self.member_id.clone(), generation }
    }

    /// Returns the epoch for the heartbeat that leaves the group on close. Returns `None` if the coordinator
    /// cannot know this member, so that no such heartbeat is needed.
    pub(super) fn leaving(&self) -> Option<i32> {
        self.may_be_known.then_some(self.leaving)
    }

    /// Changes the subscription.
    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        if self.subscription != subscription {
            self.subscription = subscription;
            // An empty subscription is not sent, because the member leaves instead.
            if !self.subscription.is_empty() {
                self.changed.subscription = true;
                self.heartbeat_at = None;
            }
        }
    }

    /// Records the time of the application's last poll.
    pub(super) fn polled(&mut self, at: Instant) {
        if at > self.polled_at {
            self.polled_at = at;
            self.is_idle = false;
        }
    }

    /// Advances the state machine, and returns the next step.
    pub(super) fn next(&mut self, now: Instant) -> EpochStep {
        let poll_limit = self.polled_at + self.max_poll_interval;
        let is_member = self.epoch != JOIN_EPOCH;
        if is_member && now >= poll_limit {
            tracing::warn!("the consumer is leaving its group: it has not polled for max.poll.interval.ms");
            self.is_idle = true;
            return EpochStep::Leave(self.leaving);
        }

        let wants_membership = !self.is_idle && !self.subscription.is_empty();
        let may_read = is_member && wants_membership;
        if self.releasing.is_none() {
            if !may_read && !self.owned.is_empty() {
                // Once the member is out of the group, its partitions may already have new owners.
                let owned = std::mem::take(&mut self.owned);
                return self.release(owned, if is_member { Release::InOrder } else { Release::Lost });
            }
            if is_member && !wants_membership {
                return EpochStep::Leave(self.leaving);
            }
            if is_member && let Some(step) = self.reconcile(now) {
                return step;
            }
        }
        if !is_member && (!wants_membership || self.releasing.is_some()) {
            return EpochStep::Wait(None);
        }

        // Acknowledge an assignment immediately, because the coordinator is waiting. After a failed
        // heartbeat, respect the backoff instead.
        let is_urgent = self.reports_partitions() && !self.changed.everything;
        match self.heartbeat_at.filter(|_| !is_urgent) {
            Some(at) if now < at => {
                let limit = if is_member { at.min(poll_limit) } else { at };
                EpochStep::Wait(Some(self.resolve_names_at.map_or(limit, |at| limit.min(at))))
            }
            _ => {
                self.may_be_known = true;
                EpochStep::Heartbeat(self.heartbeat_fields())
            }
        }
    }

    /// Returns the next step in reconciling the owned partitions with the target assignment, or `None` if
    /// there is nothing to do now.
    fn reconcile(&mut self, now: Instant) -> Option<EpochStep> {
        if !self.needs_reconciliation && self.resolve_names_at.is_none_or(|at| now < at) {
            return None;
        }

        // Revoke first, then resolve unknown topic ids, then assign.
        let (known, unknown): (Partitions, Partitions) =
            self.target.iter().partition(|(topic, _)| self.names.contains_key(topic));
        let revoked: Partitions = self.owned.difference(&known).copied().collect();
        if !revoked.is_empty() {
            self.owned.retain(|partition| known.contains(partition));
            return Some(self.release(revoked, Release::InOrder));
        }

        if !unknown.is_empty() && self.resolve_names_at.is_none_or(|at| now >= at) {
            return Some(EpochStep::Name(unknown.into_iter().map(|(topic, _)| topic).collect()));
        }

        self.needs_reconciliation = false;
        if self.owned == known && self.consumer_epoch == self.epoch {
            return None;
        }
        (self.owned, self.consumer_epoch) = (known, self.epoch);
        Some(EpochStep::Assign(self.names_of(&self.owned)))
    }

    fn release(&mut self, partitions: Partitions, release: Release) -> EpochStep {
        let step = EpochStep::Release(self.names_of(&partitions), release);
        self.releasing = Some(partitions);
        step
    }

    fn names_of(&self, partitions: &Partitions) -> BTreeSet<TopicPartition> {
        let name = |(topic, index): &(Uuid, i32)| Some(TopicPartition::new(self.names.get(topic)?, *index));
        partitions.iter().filter_map(name).collect()
    }

    /// Whether the next heartbeat has all fields.
    fn is_full(&self) -> bool {
        self.changed.everything || self.epoch == JOIN_EPOCH
    }

    /// Builds the fields of the next heartbeat: all of them for a full heartbeat, and otherwise only the
    /// changed ones.
    fn heartbeat_fields(&self) -> HeartbeatFields {
        let is_full = self.is_full();
        let held = || self.owned.iter().chain(self.releasing.iter().flatten()).copied().collect();
        HeartbeatFields {
            epoch: self.epoch,
            is_full,
            subscription: (is_full || self.changed.subscription).then(|| self.subscription.clone()),
            partitions: (is_full || self.reports_partitions()).then(held),
        }
    }

    /// Returns whether the next heartbeat must report a change in the owned partitions. The report is delayed
    /// until any revocation in progress has finished.
    fn reports_partitions(&self) -> bool {
        self.changed.partitions && self.releasing.is_none()
    }

    /// Handles a successful heartbeat response.
    pub(super) fn beaten(&mut self, response: HeartbeatResult, now: Instant) {
        let reported_partitions = self.is_full() || self.reports_partitions();
        self.changed =
            ChangedFields { partitions: self.changed.partitions && !reported_partitions, ..NO_CHANGES };

        self.heartbeat_at = Some(now + response.interval);
        self.needs_reconciliation |= self.epoch != response.epoch || response.target.is_some();
        self.epoch = response.epoch;
        if let Some(target) = response.target {
            self.target = target;
            // The coordinator expects an acknowledgement even if the owned partitions stay the same.
            self.changed.partitions = true;
            self.resolve_names_at = None;
        }
    }

    /// Handles a heartbeat error. A fenced or unknown member rejoins, and any other error is returned.
    pub(super) fn rejected(&mut self, code: ErrorCode) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID => {
                self.left();
                Ok(())
            }
            code => Err(code),
        }
    }

    /// Schedules a full heartbeat after a retriable failure.
    pub(super) fn failed(&mut self, again_at: Instant) {
        self.changed.everything = true;
        self.heartbeat_at = Some(again_at);
    }

    /// Records resolved topic names. Ids that are still unknown are retried at `again_at`.
    pub(super) fn named(&mut self, names: impl IntoIterator<Item = (Uuid, String)>, again_at: Instant) {
        self.names.extend(names);
        let (target, owned) = (&self.target, &self.owned);
        self.names.retain(|topic, _| target.iter().chain(owned).any(|(used, _)| used == topic));
        let is_complete = self.target.iter().all(|(topic, _)| self.names.contains_key(topic));
        self.resolve_names_at = (!is_complete).then_some(again_at);
        self.needs_reconciliation = true;
    }

    /// Records that the consumer has released the partitions of [`EpochStep::Release`].
    pub(super) fn released(&mut self) {
        if self.releasing.take().is_some() {
            self.needs_reconciliation = true;
            self.changed.partitions = true;
        }
    }

    /// Records that the member has left the group or was fenced.
    pub(super) fn left(&mut self) {
        (self.epoch, self.consumer_epoch) = (JOIN_EPOCH, JOIN_EPOCH);
        self.target.clear();
        self.may_be_known = false;
        (self.heartbeat_at, self.resolve_names_at) = (None, None);
    }
}

#[cfg(test)]
mod tests;
