//! Applies subscriptions, assignments and revocations.
//!
//! A *tenure* is a period in which the member has been in its group without a break. Everything that it has
//! received in an earlier tenure is void at once, whether or not the application has heard of that yet.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Command, Effect, Job, Processing, State};
use crate::client::Absent;
use crate::consumer::membership::{Credentials, Release};
use crate::consumer::offsets::Offsets;
use crate::consumer::positions::SeekTarget;
use crate::consumer::subscription::Subscription;
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

/// A decision of the group.
#[derive(Debug)]
pub(in crate::consumer) enum GroupEvent {
    /// The complete new assignment.
    Assign(BTreeSet<TopicPartition>),
    Release(BTreeSet<TopicPartition>, Release),
}

/// Selects a callback of the listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::consumer) enum RebalanceEvent {
    Assigned,
    Revoked,
    Lost,
}

/// The part of a rebalance that may take long: a last commit, and the listener.
#[derive(Debug)]
pub(in crate::consumer) struct Callback {
    pub(in crate::consumer) event: RebalanceEvent,
    pub(in crate::consumer) partitions: BTreeSet<TopicPartition>,
    pub(in crate::consumer) positions: Offsets,
    /// The offsets to commit before the listener is called.
    pub(in crate::consumer) to_commit: Offsets,
    pub(in crate::consumer) tenure: u64,
    /// Whether the group waits for this release.
    pub(in crate::consumer) is_awaited: bool,
}

#[derive(Debug, Default)]
pub(super) struct Member {
    /// The number of times that the member has left or lost its group.
    pub(super) tenure: u64,
    /// The member id and generation, while it is in the group.
    pub(super) credentials: Option<Credentials>,
    /// The tenure of the consumer's assignment.
    pub(super) assigned_in: u64,
    /// The latest credentials of that tenure.
    last_credentials: Option<Credentials>,
    /// The events that wait for the application, each with its tenure.
    events: VecDeque<(u64, GroupEvent)>,
    /// The number of callbacks in progress. Further events wait for them.
    callbacks: usize,
    has_listener: bool,
    /// Whether a fatal error has ended the membership.
    pub(super) has_ended: bool,
}

impl State {
    pub(in crate::consumer) fn listen(&mut self) {
        self.member.has_listener = true;
    }

    pub(in crate::consumer) fn subscribe(&mut self, subscription: Subscription) -> Result<()> {
        if self.member.has_ended {
            return Err(Error::Closed);
        }

        if self.subscription.replace(subscription.clone()).is_none() {
            self.set_assignment([]);
        }
        self.positions.restrict_to(|topic| subscription.includes(topic));
        self.to_create = match &subscription {
            Subscription::Topics(topics) if self.absent() == Absent::IsCreated => topics.clone(),
            _ => BTreeSet::new(),
        };

        self.needs_plan = true;
        self.effects.push(Effect::SendCommand(Command::Subscribe(subscription)));
        Ok(())
    }

    /// Replaces the subscription or assignment with a manual assignment.
    pub(in crate::consumer) fn assign(&mut self, partitions: Vec<TopicPartition>) {
        if self.subscription.is_some() {
            self.release_all();
            self.effects.push(Effect::SendCommand(Command::Subscribe(Subscription::none())));
        }

        self.subscription = None;
        self.is_reading = false;
        self.to_create.clear();
        if !partitions.is_empty() {
            // The application now answers for the ownership of its partitions, and commits without a
            // generation.
            self.uncommitted.forget_earlier();
        }
        partitions.iter().filter(|p| !self.positions.is_assigned(p)).for_each(|p| self.invalidate_topic(p));
        self.set_assignment(partitions);
    }

    fn set_assignment(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        self.positions.assign(partitions);
        self.positions.restrict_to(|topic| self.subscription.as_ref().is_none_or(|all| all.includes(topic)));
        self.commits.retain(|partition| self.positions.is_assigned(partition));
        self.uncommitted.retain(|partition| self.positions.is_assigned(partition));
        self.follow_assignment();
        self.assignment_version += 1;
        self.needs_plan = true;
    }

    /// Records the membership's present credentials. A negative generation means that it is not in the group.
    pub(in crate::consumer) fn identify(&mut self, credentials: Credentials) {
        let member = &mut self.member;
        if credentials.generation < 0 {
            return self.expel();
        }

        if member.credentials.is_none() {
            let group = &self.client.config().group_id;
            tracing::info!(
                group,
                member = credentials.member_id,
                generation = credentials.generation,
                "joined the group"
            );
        }
        if member.assigned_in == member.tenure {
            member.last_credentials = Some(credentials.clone());
        }
        member.credentials = Some(credentials);
    }

    /// Ends the tenure, because the member has lost its group or is about to leave it.
    pub(in crate::consumer) fn expel(&mut self) {
        if self.member.credentials.take().is_some() {
            self.member.tenure += 1;
            self.effects.push(Effect::Wake);
        }

        if let Processing::Marked(tracking) = &self.processing
            && self.is_expelled()
        {
            tracking.end_leases();
        }
    }

    /// Ends the consumer for good.
    pub(in crate::consumer) fn end(&mut self) {
        self.expel();
        self.member.has_ended = true;
        self.follow_assignment();
        self.effects.push(Effect::Wake);
    }

    /// Whether other members may already own the assigned partitions.
    pub(super) fn is_expelled(&self) -> bool {
        self.subscription.is_some() && self.member.assigned_in != self.member.tenure
    }

    /// The credentials for a transaction. After a loss they stay the old ones, which the coordinator rejects.
    pub(in crate::consumer) fn credentials(&self) -> Credentials {
        let is_member = self.subscription.is_some() || self.uncommitted.has_earlier();
        self.member.last_credentials.clone().filter(|_| is_member).unwrap_or_else(Credentials::none)
    }

    pub(in crate::consumer) fn hear(&mut self, event: GroupEvent) {
        self.member.events.push_back((self.member.tenure, event));
        self.offer_group_events();
    }

    /// Without a subscription no record depends on the events, and the application may never receive again.
    fn offer_group_events(&mut self) {
        if self.subscription.is_none() {
            self.apply_group_events();
        }
        self.effects.push(Effect::Wake);
    }

    pub(super) fn apply_group_events(&mut self) {
        while self.member.callbacks == 0
            && !self.must_wait_for_records()
            && let Some((tenure, event)) = self.member.events.pop_front()
        {
            let is_subscribed = self.subscription.is_some();
            match event {
                GroupEvent::Assign(partitions) if is_subscribed && tenure == self.member.tenure => {
                    self.apply_assignment(partitions)
                }
                GroupEvent::Assign(_) => {}
                GroupEvent::Release(mut partitions, release) => {
                    // If the subscription has ended, `assign` has already released the partitions.
                    partitions.retain(|partition| is_subscribed && self.positions.is_assigned(partition));
                    let remaining: Vec<_> =
                        self.assignment().filter(|p| !partitions.contains(p)).cloned().collect();
                    self.release(partitions, release, true);
                    self.set_assignment(remaining);
                }
            }
        }
    }

    /// Whether the next event revokes partitions whose records are still in progress in other tasks. Also
    /// stops delivering their records.
    fn must_wait_for_records(&mut self) -> bool {
        let is_member = self.subscription.is_some() && !self.is_expelled();
        match (&mut self.processing, self.member.events.front()) {
            (Processing::Marked(tracking), Some((_, GroupEvent::Release(partitions, Release::InOrder))))
                if is_member =>
            {
                tracking.drain(partitions, &mut self.effects) > 0
            }
            _ => false,
        }
    }

    /// Sets the assignment. If there is a listener, new partitions are added only after its callback returns.
    fn apply_assignment(&mut self, mut partitions: BTreeSet<TopicPartition>) {
        let member = &mut self.member;
        member.assigned_in = member.tenure;
        member.last_credentials.clone_from(&member.credentials);

        let new: BTreeSet<_> =
            partitions.iter().filter(|p| !self.positions.is_assigned(p)).cloned().collect();
        new.iter().for_each(|partition| self.invalidate_topic(partition));
        self.log_change("assigned", &new);

        if self.member.has_listener && !new.is_empty() {
            partitions.retain(|partition| !new.contains(partition));
            self.call_back(RebalanceEvent::Assigned, new, [Offsets::new(), Offsets::new()], false);
        }
        self.set_assignment(partitions);
    }

    /// Releases the whole assignment of a subscription that ends.
    pub(in crate::consumer) fn release_all(&mut self) {
        if self.subscription.is_some() {
            self.release(self.assignment().cloned().collect(), Release::InOrder, false);
        }
    }

    /// Starts the auto-commit of these partitions unless they are lost, and then the listener.
    fn release(&mut self, partitions: BTreeSet<TopicPartition>, release: Release, is_awaited: bool) {
        let is_lost = release == Release::Lost || self.is_expelled();
        self.log_change(if is_lost { "lost" } else { "revoked" }, &partitions);

        let positions: Offsets =
            partitions.iter().filter_map(|p| Some((p.clone(), self.processed_offset(p)?))).collect();
        let is_automatic = self.has_auto_commit() && !is_lost;
        let to_commit =
            if is_automatic { self.commits.without_committed(&positions) } else { Offsets::new() };
        partitions.iter().for_each(|partition| self.uncommitted.releasing(partition, is_lost));

        let event = if is_lost { RebalanceEvent::Lost } else { RebalanceEvent::Revoked };
        self.call_back(event, partitions, [positions, to_commit], is_awaited);
    }

    fn call_back(
        &mut self,
        event: RebalanceEvent,
        partitions: BTreeSet<TopicPartition>,
        [positions, to_commit]: [Offsets; 2],
        is_awaited: bool,
    ) {
        let tenure = self.member.assigned_in;
        self.member.callbacks += 1;
        let callback = Callback { event, partitions, positions, to_commit, tenure, is_awaited };
        self.effects.push(Effect::Run(Job::Rebalance(callback)));
    }

    /// Records that the listener has prepared new partitions, and has chosen `starts` for some of them.
    pub(in crate::consumer) fn prepared(
        &mut self,
        new: BTreeSet<TopicPartition>,
        starts: BTreeMap<TopicPartition, i64>,
    ) {
        if self.subscription.is_some() {
            let all: BTreeSet<_> = self.assignment().chain(&new).cloned().collect();
            self.set_assignment(all);
            for (partition, offset) in starts.into_iter().filter(|(partition, _)| new.contains(partition)) {
                self.positions.seek(&partition, SeekTarget::Offset(offset));
            }
        } else {
            // The subscription has ended meanwhile, and the listener must undo what it has prepared.
            self.call_back(RebalanceEvent::Revoked, new, [Offsets::new(), Offsets::new()], false);
        }

        self.member.callbacks -= 1;
        self.offer_group_events();
    }

    /// Records that the last commit and the listener have finished with these partitions.
    pub(in crate::consumer) fn released(&mut self, partitions: &BTreeSet<TopicPartition>, is_awaited: bool) {
        for partition in partitions {
            self.uncommitted.released(partition);
            self.commits.released(partition);
        }
        if is_awaited {
            self.effects.push(Effect::SendCommand(Command::Released));
        }

        self.member.callbacks -= 1;
        self.offer_group_events();
    }

    /// Records that the consumer's task has ended, and with it all callbacks.
    pub(in crate::consumer) fn task_ended(&mut self) {
        (self.member.callbacks, self.subscription) = (0, None);
        self.member.events.clear();
        self.end();
    }

    /// Records that the runtime of the consumer's task has ended. Returns whether a new task can take over,
    /// which is not possible for a member of a group.
    pub(in crate::consumer) fn runtime_ended(&mut self) -> bool {
        if self.subscription.is_some() || self.is_rebalancing() || self.member.has_ended {
            return false;
        }

        self.expel();
        self.positions.forget_requests();
        self.is_refreshing_metadata = false;
        self.checks.is_finding_ends = false;
        self.needs_plan = true;
        true
    }

    /// Whether a callback is in progress.
    pub(in crate::consumer) fn is_rebalancing(&self) -> bool {
        self.member.callbacks > 0
    }

    fn log_change(&self, what: &str, partitions: &BTreeSet<TopicPartition>) {
        if !partitions.is_empty() {
            let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            tracing::info!(group = self.client.config().group_id, "partitions {what}: {}", names.join(", "));
        }
    }
}
