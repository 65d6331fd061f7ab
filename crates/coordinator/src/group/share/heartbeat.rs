//! ShareGroupHeartbeat: a member joins, stays or leaves.
//!
//! Most heartbeats change nothing, and only extend the session.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::OffsetsRecord;
use protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::assignor::{self, Candidate};
use super::{Change, Member, MemberMetadata, Partitions, ShareGroup, SoftState, View};
use crate::group::ClientContext;
use crate::group::consumer::hash_of_topics;
use crate::group::modern::{LEAVE_EPOCH, MemberTimer, Rejected, TimerUpdate, When};

/// How long to wait for the share coordinator to initialize partitions before asking it again.
const INITIALIZE_RETRY_MS: i64 = 10_000;

/// The response to a heartbeat, and what the share coordinator must do because of it.
#[derive(Clone, Debug, PartialEq)]
pub struct Heartbeat {
    /// The response.
    pub response: ShareGroupHeartbeatResponse,
    /// The partitions whose state the share coordinator must initialize.
    pub initialize: Partitions,
    /// The partitions in `initialize` that were added to a topic that the group already reads. They start at
    /// offset 0, because `share.auto.offset.reset` could skip their first records.
    pub added: Partitions,
    /// The group epoch, which becomes the state epoch of the initialized partitions.
    pub epoch: i32,
}

/// The result of checking the group's topics.
struct TopicCheck {
    epoch: i32,
    soft: SoftState,
    /// The record to write if the check has bumped the group epoch.
    record: Option<OffsetsRecord>,
    /// The partitions whose state the share coordinator has not initialized yet.
    missing: Partitions,
}

impl ShareGroup {
    /// Handles a heartbeat that the caller has validated. If the group does not exist yet, `self` is a new
    /// group and the member epoch is 0.
    pub(crate) fn heartbeat(
        &self,
        request: &ShareGroupHeartbeatRequest,
        client: ClientContext<'_>,
        view: &View<'_>,
    ) -> Result<Change<Heartbeat>, Rejected> {
        let id: &str = &request.member_id;
        let response = ShareGroupHeartbeatResponse::default().with_member_id(Some(request.member_id.clone()));

        if request.member_epoch == LEAVE_EPOCH {
            let member = self.known(id)?;
            let response = response.with_member_epoch(LEAVE_EPOCH);
            let beat = Heartbeat {
                response,
                initialize: Partitions::default(),
                added: Partitions::default(),
                epoch: self.epoch,
            };
            return Ok(self.without((id, member), view, beat));
        }

        // Find or create the member. An epoch of 0 means that it is joining.
        self.check_capacity(id, view)?;
        let new = Member::default();
        let member = match request.member_epoch {
            0 => self.members.get(id).unwrap_or(&new),
            epoch => self.known(id).and_then(|member| member.check_epoch(epoch).map(|()| member))?,
        };

        let metadata = updated_metadata(&member.metadata, request, client);
        let mut records = Vec::new();
        if let Cow::Owned(metadata) = &metadata {
            records.push(self.member_record(id, Some(metadata)));
        }

        // Bump the group epoch if the subscriptions or the topics have changed.
        let TopicCheck { epoch, mut soft, record, missing } = self.check_topics(member, &metadata, view);
        records.extend(record);

        // Compute a new target assignment if the current one is out of date and the assignment interval has
        // passed.
        let assigns = epoch > self.assignment_epoch
            && view.may_assign(soft.assigned_ms, view.settings.assignment_interval_ms, self.members.len());
        let target = if assigns {
            soft.assigned_ms = Some(view.now.monotonic_ms);
            Cow::Owned(self.assign(epoch, (id, &metadata), view, &mut records))
        } else {
            Cow::Borrowed(self.targets.get(id).unwrap_or(&member.assigned))
        };

        // The member takes its target at once, since there is nothing to revoke.
        let reached = if assigns { epoch } else { self.assignment_epoch };
        // Drop the topics that the member does not subscribe to. The target can be older than the
        // subscription, because the assignment interval delays new assignments.
        let is_current = reached == member.epoch && metadata.topics == member.metadata.topics;
        let assigned = if is_current { &member.assigned } else { &metadata.subscribed(&target, view) };
        if reached != member.epoch || *assigned != member.assigned {
            records.push(self.current_record(id, (reached, member.epoch), assigned));
        }

        // Log which partitions are about to be initialized before the share coordinator is asked, so that a
        // new group coordinator can finish the work.
        if !missing.is_empty() {
            records.push(self.states_record(&self.states.begin(&missing, view), view));
        }

        // Send the assignment only if it has changed, the member is joining, or the request has a
        // subscription.
        let sends_assignment = request.member_epoch == 0
            || request.subscribed_topic_names.is_some()
            || *assigned != member.assigned;
        let response = response
            .with_member_epoch(reached)
            .with_heartbeat_interval_ms(view.settings.heartbeat_interval_ms)
            .with_assignment(sends_assignment.then(|| assignment(assigned)));

        let added = self.states.added(&missing);
        let when = When::In(view.settings.session_timeout_ms);
        let timer_updates = vec![TimerUpdate { member: id.into(), timer: MemberTimer::Session, when }];
        Ok(Change {
            records,
            timer_updates,
            soft,
            response: Heartbeat { response, initialize: missing, added, epoch },
        })
    }

    /// Checks the group's topics if they may have changed. The group epoch is bumped when the subscriptions
    /// or the topic metadata change, or when initialized partitions are still unassigned.
    fn check_topics(&self, member: &Member, metadata: &MemberMetadata, view: &View<'_>) -> TopicCheck {
        let mut check =
            TopicCheck { epoch: self.epoch, soft: self.soft, record: None, missing: Partitions::default() };
        let has_changed = member.metadata.topics != metadata.topics;
        let is_retry_due = self
            .soft
            .init_requested_ms
            .is_some_and(|at| view.now.monotonic_ms.saturating_sub(at) >= INITIALIZE_RETRY_MS);

        // The check visits every partition. It finds nothing new if a member only adds topics that the group has.
        let keeps_topics = !has_changed
            || member.metadata.topics.is_empty()
                && metadata.topics.iter().all(|topic| self.topics.contains_key(topic));
        if keeps_topics && self.has_current_hash(view) && !is_retry_due {
            check.epoch += i32::from(has_changed);
            check.record = has_changed.then(|| self.epoch_record(check.epoch, self.metadata_hash));
            return check;
        }

        check.soft.checked_at = Some(view.metadata.provenance.last_offset);
        let topics: BTreeSet<&str> =
            self.topics_without(member).chain(metadata.topics.iter().map(|topic| &**topic)).collect();
        let is_waiting = self.soft.init_requested_ms.is_some() && !is_retry_due;
        check.missing = self.states.missing(&topics, is_waiting, view);
        if !check.missing.is_empty() {
            check.soft.init_requested_ms = Some(view.now.monotonic_ms);
        }

        let hash = hash_of_topics(topics.iter().copied(), view.metadata);
        // Newly initialized partitions need a new assignment. If one is already due, it will include them,
        // and the epoch need not be bumped again.
        let needs_assignment =
            || self.assignment_epoch >= self.epoch && self.is_assignment_stale(&topics, view);
        if has_changed || hash != self.metadata_hash || needs_assignment() {
            check.epoch += 1;
            check.record = Some(self.epoch_record(check.epoch, hash));
        }
        check
    }

    /// Whether none of the group's topics has changed since the last check.
    fn has_current_hash(&self, view: &View<'_>) -> bool {
        self.soft.checked_at.is_some_and(|at| at >= view.topics_changed)
    }

    /// The topics that the other members subscribe to, sorted by name.
    fn topics_without<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a str> {
        let topics = self.topics.iter();
        let remaining =
            topics.filter(|(topic, members)| **members > 1 || !member.metadata.topics.contains(*topic));
        remaining.map(|(topic, _)| &**topic)
    }

    /// Whether the assigned partitions differ from the initialized partitions of the subscribed topics.
    fn is_assignment_stale(&self, topics: &BTreeSet<&str>, view: &View<'_>) -> bool {
        let ids = topics.iter().filter_map(|name| Some(view.metadata.topics.by_name(name)?.id));
        let ids: BTreeSet<_> = ids.collect();
        let readable = self.states.initialized().iter().filter(|(topic, _)| ids.contains(topic));
        let assigned: Partitions = self.targets.values().flat_map(Partitions::iter).collect();
        readable.collect::<Partitions>() != assigned
    }

    /// Computes the target assignment, adds records for the targets that change, and returns the sender's
    /// target.
    fn assign(
        &self,
        epoch: i32,
        sender: (&str, &MemberMetadata),
        view: &View<'_>,
        records: &mut Vec<OffsetsRecord>,
    ) -> Partitions {
        let others = self.members.iter().filter(|(id, _)| ***id != *sender.0);
        let others = others.map(|(id, member)| (&**id, &member.metadata));
        let candidates = others.chain([sender]).map(|(id, metadata)| {
            let topics =
                metadata.topics.iter().filter_map(|name| Some(view.metadata.topics.by_name(name)?.id));
            Candidate { id, topics: topics.collect(), before: self.targets.get(id) }
        });
        let candidates: Vec<_> = candidates.collect();
        let assigned = assignor::assign(&candidates, self.states.initialized());

        let mut all: HashMap<&str, Partitions> = HashMap::with_capacity(assigned.len());
        for (candidate, partitions) in candidates.iter().zip(assigned) {
            if candidate.before != Some(&partitions) {
                records.push(self.target_record(candidate.id, Some(&partitions)));
            }
            all.insert(candidate.id, partitions);
        }
        records.push(self.assignment_record(epoch));
        all.remove(sender.0).unwrap_or_default()
    }

    fn check_capacity(&self, member_id: &str, view: &View<'_>) -> Result<(), Rejected> {
        if self.members.len() < view.settings.max_size || self.members.contains_key(member_id) {
            return Ok(());
        }
        let max = view.settings.max_size;
        let message = format!("The share group has reached its maximum capacity of {max} members.");
        Err(Rejected::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
    }

    fn known(&self, member_id: &str) -> Result<&Member, Rejected> {
        self.members.get(member_id).ok_or_else(|| Rejected::unknown_member(member_id, &self.id))
    }

    /// Removes a member. The others get its partitions with their next heartbeats.
    fn without<T>(&self, (member_id, member): (&str, &Member), view: &View<'_>, response: T) -> Change<T> {
        let mut records = self.removal(member_id).to_vec();

        // Recompute the hash of the subscribed topics, unless the removal cannot have changed it.
        let stays =
            |topic: &Arc<str>| view.metadata.topics.by_name(topic).is_none() || self.topics.is_shared(topic);
        let hash = if self.has_current_hash(view) && member.metadata.topics.iter().all(stays) {
            self.metadata_hash
        } else {
            hash_of_topics(self.topics_without(member), view.metadata)
        };
        records.push(self.epoch_record(self.epoch + 1, hash));

        let mut soft = self.soft;
        if self.members.len() == 1 {
            // An empty group has nothing left to assign, and its next member need not wait for the assignment
            // interval.
            records.push(self.assignment_record(self.epoch + 1));
            soft.assigned_ms = None;
        }

        let timer_updates =
            vec![TimerUpdate { member: member_id.into(), timer: MemberTimer::Session, when: When::Never }];
        Change { records, timer_updates, soft, response }
    }

    /// Removes a member whose session has expired. Returns `None` if the member has already left.
    pub(crate) fn expired(&self, member_id: &str, view: &View<'_>) -> Option<Change<()>> {
        self.members.get(member_id).map(|member| self.without((member_id, member), view, ()))
    }
}

impl MemberMetadata {
    /// Filters `partitions` down to the topics that the member subscribes to.
    fn subscribed(&self, partitions: &Partitions, view: &View<'_>) -> Partitions {
        let topics = &view.metadata.topics;
        partitions.split(|id, _| topics.by_id(id).is_some_and(|topic| self.topics.contains(&*topic.name))).0
    }
}

impl Member {
    /// Fences a member whose epoch is wrong. The previous epoch is accepted, because the member may have
    /// missed the last response.
    fn check_epoch(&self, epoch: i32) -> Result<(), Rejected> {
        if epoch == self.epoch || epoch == self.previous_epoch {
            return Ok(());
        }
        Err(Rejected::fenced_epoch(epoch, self.epoch))
    }
}

/// Merges the request into the member's metadata. A field that is null in the request keeps its previous
/// value. The result is borrowed if nothing has changed.
fn updated_metadata<'a>(
    known: &'a MemberMetadata,
    request: &ShareGroupHeartbeatRequest,
    client: ClientContext<'_>,
) -> Cow<'a, MemberMetadata> {
    let new = MemberMetadata {
        rack_id: request.rack_id.as_deref().map(Arc::from).or_else(|| known.rack_id.clone()),
        client_id: client.client_id.into(),
        client_host: client.host().into(),
        topics: match &request.subscribed_topic_names {
            Some(names) => names.iter().map(|name| Arc::from(name.as_str())).collect(),
            None => known.topics.clone(),
        },
    };
    if new == *known { Cow::Borrowed(known) } else { Cow::Owned(new) }
}

fn assignment(partitions: &Partitions) -> Assignment {
    let topics = partitions.topics().map(|(id, partitions)| {
        TopicPartitions::default().with_topic_id(id).with_partitions(partitions.iter().copied().collect())
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
