//! The state machine of a member in the classic group protocol. No IO.
//!
//! ```text
//!   Away ─▶ Joining ─▶ Syncing ─▶ Stable ─▶ Releasing ─▶ Joining ─▶ …
//! ```
//! Invariants:
//! - A member rejoins only after the consumer has released the revoked partitions: all of them with an eager
//!   assignor, or only the reassigned ones with a cooperative assignor.
//! - A member that does not poll for `max.poll.interval.ms` leaves, so that its partitions can be reassigned.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use protocol::ErrorCode;

use super::subscription::{Pattern, Subscription};
use crate::assignor::{Assignment, Assignor, Member, assign};
use crate::partition::TopicPartition;

/// The settings of a member.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) assignors: Vec<Assignor>,
    pub(super) heartbeat_interval: Duration,
    pub(super) max_poll_interval: Duration,
    /// How often the group leader checks for new partitions, and how often a member with a pattern
    /// subscription checks for new topics.
    pub(super) recount_interval: Duration,
}

impl Settings {
    /// How long the leader waits before it checks the partition counts again. The wait is short while a topic
    /// is missing, because applications often start before their topics are created.
    fn recount_after(&self, counts: &BTreeMap<String, i32>) -> Duration {
        let has_missing_topic = counts.values().any(|count| *count == 0);
        if has_missing_topic {
            self.heartbeat_interval.min(self.recount_interval)
        } else {
            self.recount_interval
        }
    }
}

/// The member id and generation, which an offset commit must carry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub(crate) member_id: String,
    pub(crate) generation: i32,
}

impl Credentials {
    /// The credentials of a consumer that is not a group member.
    pub(super) fn none() -> Self {
        Self { member_id: String::new(), generation: -1 }
    }
}

/// What the member must do now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Find out which topics exist, and call [`Membership::listed`].
    List,
    /// Send JoinGroup.
    Join,
    /// Find out how many partitions these topics have, and call [`Membership::counted`].
    Count(BTreeSet<String>),
    /// Send SyncGroup with this assignment, which is empty unless this member is the group leader.
    Sync(Assignment),
    /// Send Heartbeat.
    Heartbeat,
    /// Send LeaveGroup.
    Leave,
    /// Tell the consumer to release these partitions. When it has, call [`Membership::released`].
    Release(BTreeSet<TopicPartition>, Release),
    /// Give the consumer its complete new assignment.
    Assign(BTreeSet<TopicPartition>),
    /// Wait until this time, or for a command from the consumer.
    Wait(Option<Instant>),
}

/// Whether partitions are revoked or lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    /// Revoked: the consumer can still commit their offsets.
    InOrder,
    /// Lost: another member may already own them.
    Lost,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// Not in the group, because there are no subscribed topics or the application is not polling.
    Away,
    Joining,
    /// This member is the group leader, and needs partition counts to compute the assignment.
    Counting(Assignor, Vec<Member>),
    Syncing(Assignment),
    /// The new assignment must be passed to the consumer.
    Assigning,
    Stable,
    /// The consumer must be told to release these partitions.
    Telling(BTreeSet<TopicPartition>, Release),
    /// Waiting for the consumer to release partitions.
    Releasing,
    /// The member left after a poll timeout, and the consumer has yet to release its partitions.
    Abandoned,
    Leaving,
}

/// A member's state. The group task performs each [`Step`] from [`Membership::next`], and reports the result.
#[derive(Debug)]
pub(super) struct Membership {
    settings: Settings,
    topics: BTreeSet<String>,
    /// The subscribed pattern, and when to list the topics next (`None` means immediately).
    pattern: Option<(Pattern, Option<Instant>)>,
    state: State,
    pub(super) credentials: Credentials,
    /// The name of the assignor that the group selected.
    pub(super) protocol: String,
    owned: BTreeSet<TopicPartition>,
    /// The last assignment and its generation, which [`Assignor::Sticky`] needs after the revocation.
    last: Option<(BTreeSet<TopicPartition>, i32)>,
    polled_at: Instant,
    heartbeat_at: Instant,
    /// On the group leader: the partition counts used for the last assignment, and when to check them again.
    /// It covers the topics of all members, with 0 for a missing topic.
    counts: Option<(BTreeMap<String, i32>, Instant)>,
}

impl Membership {
    pub(super) fn new(settings: Settings, now: Instant) -> Self {
        Self {
            settings,
            topics: BTreeSet::new(),
            pattern: None,
            state: State::Away,
            credentials: Credentials::none(),
            protocol: String::new(),
            owned: BTreeSet::new(),
            last: None,
            polled_at: now,
            heartbeat_at: now,
            counts: None,
        }
    }

    pub(super) fn is_joining(&self) -> bool {
        self.state == State::Joining
    }

    /// The subscribed topics.
    pub(super) fn topics(&self) -> &BTreeSet<String> {
        &self.topics
    }

    /// The partitions that the consumer owns.
    pub(super) fn owned(&self) -> &BTreeSet<TopicPartition> {
        &self.owned
    }

    /// The member's last assignment and its generation.
    pub(super) fn last_assignment(&self) -> Option<&(BTreeSet<TopicPartition>, i32)> {
        self.last.as_ref()
    }

    /// Returns whether all configured assignors are cooperative, so that the consumer keeps fetching during a
    /// rebalance.
    fn is_cooperative(&self) -> bool {
        self.settings.assignors.iter().all(|assignor| *assignor == Assignor::CooperativeSticky)
    }

    /// Changes the subscription.
    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        match subscription {
            Subscription::Topics(topics) => {
                self.pattern = None;
                self.set_topics(topics);
            }
            Subscription::Pattern(pattern) => self.pattern = Some((pattern, None)),
        }
    }

    /// Matches the subscribed pattern against the cluster's topics.
    pub(super) fn listed(&mut self, names: Vec<String>) {
        if let Some((pattern, _)) = &self.pattern {
            self.set_topics(names.into_iter().filter(|name| pattern.matches(name)).collect());
        }
    }

    fn set_topics(&mut self, topics: BTreeSet<String>) {
        if self.topics != topics {
            self.topics = topics;
            self.rebalance();
        }
    }

    /// Records the time of the application's last poll.
    pub(super) fn polled(&mut self, at: Instant) {
        self.polled_at = self.polled_at.max(at);
    }

    /// Advances the state machine, and returns the next step.
    pub(super) fn next(&mut self, now: Instant) -> Step {
        let poll_limit = self.polled_at + self.settings.max_poll_interval;
        let is_member = matches!(self.state, State::Stable | State::Releasing);
        if is_member && now >= poll_limit {
            tracing::warn!("the consumer is leaving its group: it has not polled for max.poll.interval.ms");
            self.state = State::Leaving;
        }
        if self.state == State::Away && !self.topics.is_empty() && now < poll_limit {
            self.state = State::Joining;
        }

        // Refresh a pattern's topics, except during a rebalance or after a poll timeout.
        let may_list = matches!(self.state, State::Away | State::Stable) && now < poll_limit;
        if let Some((_, list_at)) = self.pattern.as_mut().filter(|_| may_list)
            && list_at.is_none_or(|at| now >= at)
        {
            *list_at = Some(now + self.settings.recount_interval);
            return Step::List;
        }

        let list_at = self.pattern.as_ref().and_then(|(_, at)| *at).filter(|_| may_list);
        match &self.state {
            State::Away => Step::Wait(list_at),
            State::Abandoned => Step::Wait(None),
            State::Joining => Step::Join,
            State::Counting(_, members) => {
                Step::Count(members.iter().flat_map(|member| member.topics.iter().cloned()).collect())
            }
            State::Syncing(assignment) => Step::Sync(assignment.clone()),
            State::Assigning => {
                self.state = State::Stable;
                Step::Assign(self.owned.clone())
            }
            State::Telling(partitions, release) => {
                let step = Step::Release(partitions.clone(), *release);
                let has_left = self.credentials.member_id.is_empty() && now >= poll_limit;
                self.state = if has_left { State::Abandoned } else { State::Releasing };
                step
            }
            State::Leaving => Step::Leave,
            State::Stable | State::Releasing if now >= self.heartbeat_at => {
                self.heartbeat_at = now + self.settings.heartbeat_interval;
                Step::Heartbeat
            }
            State::Releasing => Step::Wait(Some(self.heartbeat_at.min(poll_limit))),
            State::Stable => match &mut self.counts {
                Some((known, at)) if now >= *at => {
                    *at = now + self.settings.recount_after(known);
                    Step::Count(known.keys().cloned().collect())
                }
                counts => {
                    let recount = counts.as_ref().map_or(poll_limit, |(_, at)| *at);
                    let until = self.heartbeat_at.min(poll_limit).min(recount);
                    Step::Wait(Some(list_at.map_or(until, |at| at.min(until))))
                }
            },
        }
    }

    /// Handles a JoinGroup response. `members` is empty unless this member is the leader. Returns the errors
    /// that rejoining does not resolve.
    pub(super) fn joined(
        &mut self,
        code: ErrorCode,
        credentials: Credentials,
        protocol: &str,
        members: Vec<Member>,
    ) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::NONE => {}
            ErrorCode::MEMBER_ID_REQUIRED => {
                self.credentials.member_id = credentials.member_id;
                return Ok(());
            }
            code => return self.rejected(code),
        }

        self.credentials = credentials;
        protocol.clone_into(&mut self.protocol);
        let known = self.settings.assignors.iter().copied().find(|assignor| assignor.name() == protocol);
        self.counts = None;
        self.state = match known {
            None => return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
            Some(_) if members.is_empty() => State::Syncing(Assignment::new()),
            Some(assignor) => State::Counting(assignor, members),
        };
        Ok(())
    }

    /// Makes the group leader check the partition counts now. Has no effect on other members.
    pub(super) fn recount(&mut self, now: Instant) {
        if let Some((_, at)) = &mut self.counts {
            *at = now;
        }
    }

    /// Handles fetched partition counts. Computes the assignment if one is pending, and otherwise starts a
    /// rebalance if the counts have changed.
    pub(super) fn counted(&mut self, mut counts: BTreeMap<String, i32>, now: Instant) {
        if let State::Counting(assignor, members) = &self.state {
            for topic in members.iter().flat_map(|member| &member.topics) {
                counts.entry(topic.clone()).or_insert(0);
            }
            self.state = State::Syncing(assign(*assignor, members, &counts));
            let recount_at = now + self.settings.recount_after(&counts);
            self.counts = Some((counts, recount_at));
        } else if let Some((known, _)) = &self.counts
            && known.iter().any(|(topic, count)| count != counts.get(topic).unwrap_or(&0))
        {
            self.rebalance();
        }
    }

    /// Handles a SyncGroup response. Returns the errors that rejoining does not resolve.
    pub(super) fn synced(
        &mut self,
        code: ErrorCode,
        assigned: BTreeSet<TopicPartition>,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        if code != ErrorCode::NONE {
            return self.rejected(code);
        }

        self.heartbeat_at = now + self.settings.heartbeat_interval;
        self.last = Some((assigned.clone(), self.credentials.generation));

        let revoked: BTreeSet<_> = self.owned.difference(&assigned).cloned().collect();
        if revoked.is_empty() {
            self.owned = assigned;
            self.state = State::Assigning;
        } else {
            // Release the revoked partitions and rejoin, which lets the group assign them to other members.
            self.owned.retain(|partition| assigned.contains(partition));
            self.state = State::Telling(revoked, Release::InOrder);
        }
        Ok(())
    }

    /// Handles a Heartbeat response. Returns the errors that rejoining does not resolve.
    pub(super) fn beaten(&mut self, code: ErrorCode) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::REBALANCE_IN_PROGRESS => {
                self.rebalance();
                Ok(())
            }
            code => self.rejected(code),
        }
    }

    /// Records a retriable failure of the last step. With a pattern subscription, schedules an immediate
    /// topic listing, because the listing may be the step that failed.
    pub(super) fn failed(&mut self) {
        if let Some((_, list_at)) = &mut self.pattern {
            *list_at = None;
        }
    }

    /// Records that the consumer has released the partitions of [`Step::Release`].
    pub(super) fn released(&mut self) {
        self.state = match self.state {
            State::Releasing if self.topics.is_empty() => State::Leaving,
            State::Releasing => State::Joining,
            // The member rejoins at the next poll.
            State::Abandoned => State::Away,
            _ => return,
        };
    }

    /// Records that the member has left the group. Any partitions that it still owns are lost.
    pub(super) fn left(&mut self) {
        self.credentials = Credentials::none();
        let owned = std::mem::take(&mut self.owned);
        self.state = if owned.is_empty() { State::Away } else { State::Telling(owned, Release::Lost) };
    }

    /// Starts a rebalance. With an eager assignor or no topics left, all partitions are revoked first.
    fn rebalance(&mut self) {
        match self.state {
            State::Telling(..) | State::Releasing | State::Abandoned | State::Leaving => {}
            State::Stable | State::Assigning if !self.is_cooperative() || self.topics.is_empty() => {
                let owned = std::mem::take(&mut self.owned);
                self.state = State::Telling(owned, Release::InOrder);
            }
            // A cooperative member keeps its partitions while it joins.
            _ if self.topics.is_empty() && !self.owned.is_empty() => {
                self.state = State::Telling(std::mem::take(&mut self.owned), Release::InOrder);
            }
            _ if self.topics.is_empty() && !self.credentials.member_id.is_empty() => {
                self.state = State::Leaving
            }
            _ if self.topics.is_empty() => self.state = State::Away,
            _ => self.state = State::Joining,
        }
    }

    /// Handles an error from the coordinator by rejoining, or returns it if that does not help.
    fn rejected(&mut self, code: ErrorCode) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::REBALANCE_IN_PROGRESS => {
                self.state = State::Joining;
                return Ok(());
            }
            ErrorCode::UNKNOWN_MEMBER_ID => self.credentials.member_id.clear(),
            ErrorCode::ILLEGAL_GENERATION => {}
            code => {
                // The assignment for this SyncGroup may be outdated by the time that it is allowed.
                if matches!(self.state, State::Syncing(_)) {
                    self.state = State::Joining;
                }
                return Err(code);
            }
        }

        self.lose_partitions();
        Ok(())
    }

    /// Records that the member is no longer in its generation, and must join again.
    pub(super) fn lose_partitions(&mut self) {
        self.credentials.generation = -1;
        let owned = std::mem::take(&mut self.owned);
        self.state = if owned.is_empty() { State::Joining } else { State::Telling(owned, Release::Lost) };
    }
}

#[cfg(test)]
mod tests;
