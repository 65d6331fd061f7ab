//! The state machine of a member in the consumer group protocol (KIP-848), where the coordinator assigns partitions. No IO.
//!
//! ```text
//!   heartbeat ─▶ a new target ─▶ revoke partitions ─▶ heartbeat acknowledges ─▶ fetch the new ones
//! ```
//! Invariants:
//! - The coordinator hears that a partition is free only after the consumer has released it.
//! - After the coordinator has fenced a member, the consumer releases everything before the member joins again.
//! - A heartbeat without a response may have been handled. So the next one repeats all fields, and the coordinator accepts
//!   the epoch before the current one.
//! - Partitions are known by the ids of their topics. So a new topic with an old name is another one.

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

/// Partitions by the ids of their topics.
pub(super) type Partitions = BTreeSet<(Uuid, i32)>;

/// What the member must do now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum EpochStep {
    /// Send a heartbeat, and call [`EpochMembership::beaten`], [`EpochMembership::refused`] or
    /// [`EpochMembership::failed`].
    Heartbeat(HeartbeatFields),
    /// Send a heartbeat with this epoch, and call [`EpochMembership::left`].
    Leave(i32),
    /// Find the names of these topics, and call [`EpochMembership::named`].
    Name(BTreeSet<Uuid>),
    /// Tell the consumer that it must stop reading these. Afterwards call [`EpochMembership::released`].
    Release(BTreeSet<TopicPartition>, Release),
    /// Tell the consumer to read these, and no others.
    Assign(BTreeSet<TopicPartition>),
    /// Nothing, until then or until the consumer says something.
    Wait(Option<Instant>),
}

/// The fields of a heartbeat. What is `None` has not changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HeartbeatFields {
    pub(super) epoch: i32,
    /// Also send the fields that never change.
    pub(super) is_full: bool,
    pub(super) subscription: Option<Subscription>,
    /// What the consumer reads.
    pub(super) partitions: Option<Partitions>,
}

/// What the coordinator answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HeartbeatResult {
    pub(super) epoch: i32,
    pub(super) interval: Duration,
    /// What the member should read; `None` if that has not changed.
    pub(super) target: Option<Partitions>,
}

/// What the coordinator does not know yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ChangedFields {
    everything: bool,
    subscription: bool,
    partitions: bool,
}

const NOTHING_NEW: ChangedFields =
    ChangedFields { everything: false, subscription: false, partitions: false };

/// See the module.
#[derive(Debug)]
pub(super) struct EpochMembership {
    member_id: String,
    /// The epoch with which the member leaves.
    leaving: i32,
    max_poll_interval: Duration,
    subscription: Subscription,
    /// [`JOIN_EPOCH`] if the coordinator does not count it as a member.
    epoch: i32,
    /// What the coordinator wants it to read.
    target: Partitions,
    names: BTreeMap<Uuid, String>,
    /// What the consumer reads.
    owned: Partitions,
    /// What the consumer is letting go of.
    releasing: Option<Partitions>,
    /// The consumer may not know the target or the epoch.
    is_unsettled: bool,
    /// The epoch that the consumer knows.
    told_epoch: i32,
    news: ChangedFields,
    /// The next heartbeat; `None` for at once.
    heartbeat_at: Option<Instant>,
    /// When names that were not found are looked up again.
    name_at: Option<Instant>,
    polled_at: Instant,
    /// It has left because nobody polls.
    is_idle: bool,
    /// The coordinator may have handled a heartbeat of this member since it last left.
    may_be_known: bool,
}

impl EpochMembership {
    /// A member that is in no group yet. With `is_static`, it has a `group.instance.id`.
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
            is_unsettled: false,
            told_epoch: JOIN_EPOCH,
            news: NOTHING_NEW,
            heartbeat_at: None,
            name_at: None,
            polled_at: now,
            is_idle: false,
            may_be_known: false,
        }
    }

    /// The member's name and its epoch.
    pub(super) fn credentials(&self) -> Credentials {
        let generation = if self.epoch == JOIN_EPOCH { -1 } else { self.epoch };
        Credentials { member_id: self.member_id.clone(), generation }
    }

    /// The epoch with which the member leaves at the end; `None` if no coordinator knows it.
    pub(super) fn leaving(&self) -> Option<i32> {
        self.may_be_known.then_some(self.leaving)
    }

    /// Changes the subscription.
    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        if self.subscription != subscription {
            self.subscription = subscription;
            // Without a subscription the member leaves, which says enough.
            if !self.subscription.is_empty() {
                self.news.subscription = true;
                self.heartbeat_at = None;
            }
        }
    }

    /// Notes when the consumer has asked for records.
    pub(super) fn polled(&mut self, at: Instant) {
        if at > self.polled_at {
            self.polled_at = at;
            self.is_idle = false;
        }
    }

    /// What to do now.
    pub(super) fn next(&mut self, now: Instant) -> EpochStep {
        let poll_limit = self.polled_at + self.max_poll_interval;
        let is_member = self.epoch != JOIN_EPOCH;
        if is_member && now >= poll_limit {
            tracing::warn!("the consumer is leaving its group: it has not polled for max.poll.interval.ms");
            self.is_idle = true;
            return EpochStep::Leave(self.leaving);
        }
        let is_wanted = !self.is_idle && !self.subscription.is_empty();
        let may_read = is_member && is_wanted;
        if self.releasing.is_none() {
            if !may_read && !self.owned.is_empty() {
                // Others may read the partitions of somebody who is no member.
                let owned = std::mem::take(&mut self.owned);
                return self.release(owned, if is_member { Release::InOrder } else { Release::Lost });
            }
            if is_member && !is_wanted {
                return EpochStep::Leave(self.leaving);
            }
            if is_member && let Some(step) = self.reconcile(now) {
                return step;
            }
        }
        if !is_member && (!is_wanted || self.releasing.is_some()) {
            return EpochStep::Wait(None);
        }
        // The coordinator waits to hear of partitions. Only after a failure, it must not hear too often.
        let is_urgent = self.tells_partitions() && !self.news.everything;
        match self.heartbeat_at.filter(|_| !is_urgent) {
            Some(at) if now < at => {
                let limit = if is_member { at.min(poll_limit) } else { at };
                EpochStep::Wait(Some(self.name_at.map_or(limit, |name_at| limit.min(name_at))))
            }
            _ => {
                self.may_be_known = true;
                EpochStep::Heartbeat(self.beat())
            }
        }
    }

    /// The next step towards the target, if one is possible.
    fn reconcile(&mut self, now: Instant) -> Option<EpochStep> {
        if !self.is_unsettled && self.name_at.is_none_or(|at| now < at) {
            return None;
        }
        let (known, unknown): (Partitions, Partitions) =
            self.target.iter().partition(|(topic, _)| self.names.contains_key(topic));
        let taken: Partitions = self.owned.difference(&known).copied().collect();
        if !taken.is_empty() {
            self.owned.retain(|partition| known.contains(partition));
            return Some(self.release(taken, Release::InOrder));
        }
        if !unknown.is_empty() && self.name_at.is_none_or(|at| now >= at) {
            return Some(EpochStep::Name(unknown.into_iter().map(|(topic, _)| topic).collect()));
        }
        self.is_unsettled = false;
        if self.owned == known && self.told_epoch == self.epoch {
            return None;
        }
        (self.owned, self.told_epoch) = (known, self.epoch);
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
        self.news.everything || self.epoch == JOIN_EPOCH
    }

    /// The fields that the coordinator does not know yet.
    fn beat(&self) -> HeartbeatFields {
        let is_full = self.is_full();
        let held = || self.owned.iter().chain(self.releasing.iter().flatten()).copied().collect();
        HeartbeatFields {
            epoch: self.epoch,
            is_full,
            subscription: (is_full || self.news.subscription).then(|| self.subscription.clone()),
            partitions: (is_full || self.tells_partitions()).then(held),
        }
    }

    /// Whether the next heartbeat says what the consumer reads. While it is letting go, nothing has changed yet.
    fn tells_partitions(&self) -> bool {
        self.news.partitions && self.releasing.is_none()
    }

    /// The coordinator has accepted the last heartbeat.
    pub(super) fn beaten(&mut self, answer: HeartbeatResult, now: Instant) {
        let told_partitions = self.is_full() || self.tells_partitions();
        self.news = ChangedFields { partitions: self.news.partitions && !told_partitions, ..NOTHING_NEW };
        self.heartbeat_at = Some(now + answer.interval);
        self.is_unsettled |= self.epoch != answer.epoch || answer.target.is_some();
        self.epoch = answer.epoch;
        if let Some(target) = answer.target {
            self.target = target;
            // Even if nothing changes: the coordinator waits for it.
            self.news.partitions = true;
            self.name_at = None;
        }
    }

    /// The coordinator has refused the last heartbeat. The error is final.
    pub(super) fn refused(&mut self, code: ErrorCode) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID => {
                self.left();
                Ok(())
            }
            code => Err(code),
        }
    }

    /// The last heartbeat has no response, or not from the coordinator.
    pub(super) fn failed(&mut self, again_at: Instant) {
        self.news.everything = true;
        self.heartbeat_at = Some(again_at);
    }

    /// Notes the names of topics. What is still missing is looked up again later.
    pub(super) fn named(&mut self, names: impl IntoIterator<Item = (Uuid, String)>, again_at: Instant) {
        self.names.extend(names);
        let (target, owned) = (&self.target, &self.owned);
        self.names.retain(|topic, _| target.iter().chain(owned).any(|(used, _)| used == topic));
        let is_complete = self.target.iter().all(|(topic, _)| self.names.contains_key(topic));
        self.name_at = (!is_complete).then_some(again_at);
        self.is_unsettled = true;
    }

    /// The consumer has let go of what it was told to.
    pub(super) fn released(&mut self) {
        if self.releasing.take().is_some() {
            self.is_unsettled = true;
            self.news.partitions = true;
        }
    }

    /// The member has left, or the coordinator does not know it any more.
    pub(super) fn left(&mut self) {
        (self.epoch, self.told_epoch) = (JOIN_EPOCH, JOIN_EPOCH);
        self.target.clear();
        self.may_be_known = false;
        (self.heartbeat_at, self.name_at) = (None, None);
    }
}

#[cfg(test)]
mod tests;
