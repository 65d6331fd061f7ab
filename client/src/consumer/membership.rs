//! The state machine of a member in the classic group protocol. No IO.
//!
//! ```text
//!   Away ─▶ Joining ─▶ Syncing ─▶ Stable ─▶ Releasing ─▶ Joining ─▶ …
//! ```
//! Invariants:
//! - A member joins again only after the consumer has released what the rebalance may take away: everything, or with
//!   cooperative strategies only what the group has given to somebody else.
//! - Whoever does not poll for `max.poll.interval.ms` leaves, so that somebody else can read its partitions.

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
    /// How often the leader looks for new partitions, and a member with a pattern for new topics.
    pub(super) recount_interval: Duration,
}

impl Settings {
    /// When the leader counts again. Programs often start before their topic is made, and must not wait minutes for it.
    fn recount_after(&self, counts: &BTreeMap<String, i32>) -> Duration {
        let is_awaited = counts.values().any(|count| *count == 0);
        if is_awaited { self.heartbeat_interval.min(self.recount_interval) } else { self.recount_interval }
    }
}

/// The member's name and its generation. A commit carries both.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub(crate) member_id: String,
    pub(crate) generation: i32,
}

impl Credentials {
    /// Those of nobody, and of a consumer without a group.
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
    /// Send SyncGroup with this assignment. It is empty if another member leads.
    Sync(Assignment),
    /// Send Heartbeat.
    Heartbeat,
    /// Send LeaveGroup.
    Leave,
    /// Tell the consumer that it must stop reading these. Afterwards call [`Membership::released`].
    Release(BTreeSet<TopicPartition>, Release),
    /// Tell the consumer to read these, and no others.
    Assign(BTreeSet<TopicPartition>),
    /// Nothing, until then or until the consumer says something.
    Wait(Option<Instant>),
}

/// How the consumer lets partitions go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    /// It can still commit its offsets.
    InOrder,
    /// Another member may read them already.
    Lost,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// It is in no group: it subscribes to nothing, or does not poll.
    Away,
    Joining,
    /// It leads, and needs to know how many partitions there are.
    Counting(Assignor, Vec<Member>),
    Syncing(Assignment),
    /// The consumer must be told of its partitions.
    Assigning,
    Stable,
    /// The consumer must be told to let go of these.
    Telling(BTreeSet<TopicPartition>, Release),
    /// The consumer is letting go.
    Releasing,
    /// It has left because nobody polls, and the consumer must still let go.
    Abandoned,
    Leaving,
}

/// See the module.
#[derive(Debug)]
pub(super) struct Membership {
    settings: Settings,
    topics: BTreeSet<String>,
    /// A subscription by pattern, and when its topics are looked up; `None` for at once.
    pattern: Option<(Pattern, Option<Instant>)>,
    state: State,
    pub(super) credentials: Credentials,
    /// The strategy of the group.
    pub(super) protocol: String,
    owned: BTreeSet<TopicPartition>,
    /// The last assignment with its generation. [`Assignor::Sticky`] looks at it after the consumer has let go.
    last: Option<(BTreeSet<TopicPartition>, i32)>,
    polled_at: Instant,
    heartbeat_at: Instant,
    /// What the leader counted for the last assignment, for the topics of all members, and when it counts again. A topic
    /// that does not exist has 0.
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

    /// The subscribed topics.
    pub(super) fn topics(&self) -> &BTreeSet<String> {
        &self.topics
    }

    /// What the consumer reads.
    pub(super) fn owned(&self) -> &BTreeSet<TopicPartition> {
        &self.owned
    }

    /// What the group last gave to this member, and in which generation.
    pub(super) fn last_assignment(&self) -> Option<&(BTreeSet<TopicPartition>, i32)> {
        self.last.as_ref()
    }

    /// Whether the consumer goes on reading during a rebalance.
    fn is_cooperative(&self) -> bool {
        self.settings.assignors.iter().all(|assignor| *assignor == Assignor::CooperativeSticky)
    }

    /// Changes the subscription.
    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        match subscription {
            Subscription::Topics(topics) => {
                self.pattern = None;
                self.read(topics);
            }
            Subscription::Pattern(pattern) => self.pattern = Some((pattern, None)),
        }
    }

    /// Notes which topics exist.
    pub(super) fn listed(&mut self, names: Vec<String>) {
        if let Some((pattern, _)) = &self.pattern {
            self.read(names.into_iter().filter(|name| pattern.matches(name)).collect());
        }
    }

    fn read(&mut self, topics: BTreeSet<String>) {
        if self.topics != topics {
            self.topics = topics;
            self.rebalance();
        }
    }

    /// Notes when the consumer has asked for records.
    pub(super) fn polled(&mut self, at: Instant) {
        self.polled_at = self.polled_at.max(at);
    }

    /// What to do now.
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
        // Who has left because nobody polls does not look for topics either.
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

    /// Notes the response to JoinGroup. `members` is empty if another member leads. The error is final.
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
            code => return self.refused(code),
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

    /// If this member has shared the partitions out, it counts them again now.
    pub(super) fn recount(&mut self, now: Instant) {
        if let Some((_, at)) = &mut self.counts {
            *at = now;
        }
    }

    /// Notes how many partitions the topics have.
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

    /// Notes the response to SyncGroup. The error is final.
    pub(super) fn synced(
        &mut self,
        code: ErrorCode,
        assigned: BTreeSet<TopicPartition>,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        if code != ErrorCode::NONE {
            return self.refused(code);
        }
        self.heartbeat_at = now + self.settings.heartbeat_interval;
        self.last = Some((assigned.clone(), self.credentials.generation));
        let taken: BTreeSet<_> = self.owned.difference(&assigned).cloned().collect();
        if taken.is_empty() {
            self.owned = assigned;
            self.state = State::Assigning;
        } else {
            // Others wait for these partitions. Joining again tells the group that they are free.
            self.owned.retain(|partition| assigned.contains(partition));
            self.state = State::Telling(taken, Release::InOrder);
        }
        Ok(())
    }

    /// Notes the response to Heartbeat. The error is final.
    pub(super) fn beaten(&mut self, code: ErrorCode) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::REBALANCE_IN_PROGRESS => {
                self.rebalance();
                Ok(())
            }
            code => self.refused(code),
        }
    }

    /// The last step has no response. It comes again.
    pub(super) fn failed(&mut self) {
        if let Some((_, list_at)) = &mut self.pattern {
            *list_at = None;
        }
    }

    /// The consumer has let go of what it was told to.
    pub(super) fn released(&mut self) {
        self.state = match self.state {
            State::Releasing if self.topics.is_empty() => State::Leaving,
            State::Releasing => State::Joining,
            // Joins again when somebody polls.
            State::Abandoned => State::Away,
            _ => return,
        };
    }

    /// The member has left.
    pub(super) fn left(&mut self) {
        self.credentials = Credentials::none();
        let owned = std::mem::take(&mut self.owned);
        self.state = if owned.is_empty() { State::Away } else { State::Telling(owned, Release::Lost) };
    }

    /// Begins to join again.
    fn rebalance(&mut self) {
        match self.state {
            State::Telling(..) | State::Releasing | State::Abandoned | State::Leaving => {}
            State::Stable | State::Assigning if !self.is_cooperative() || self.topics.is_empty() => {
                let owned = std::mem::take(&mut self.owned);
                self.state = State::Telling(owned, Release::InOrder);
            }
            _ if self.topics.is_empty() => self.state = State::Away,
            _ => self.state = State::Joining,
        }
    }

    /// The coordinator does not accept this member as it is.
    fn refused(&mut self, code: ErrorCode) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::REBALANCE_IN_PROGRESS => {
                self.state = State::Joining;
                return Ok(());
            }
            ErrorCode::UNKNOWN_MEMBER_ID => self.credentials.member_id.clear(),
            ErrorCode::ILLEGAL_GENERATION => {}
            code => return Err(code),
        }
        self.credentials.generation = -1;
        let owned = std::mem::take(&mut self.owned);
        self.state = if owned.is_empty() { State::Joining } else { State::Telling(owned, Release::Lost) };
        Ok(())
    }
}

#[cfg(test)]
mod tests;
