//! Online migration between the classic and the consumer protocol (`group.consumer.migration.policy`).
//!
//! A classic group is upgraded when the first member with the consumer protocol joins. A consumer group is
//! downgraded when the last such member leaves. All members keep their partitions.
//!
//! A downgraded group must rebalance, unless the only change is that a static member has switched protocols.
//! Until that rebalance completes:
//! - The group stores the partitions that its members currently own, not their target assignments. If it is
//!   upgraded again right away, no partition gets a second owner.
//! - The group's record names no leader. This makes a new coordinator restart the rebalance, so that no
//!   partition is left unassigned.
//!
//! A cooperative member keeps reading its partitions during a rebalance, although the classic group may
//! already have cleared its assignment. An upgrade therefore also lets each member keep the partitions that
//! it reported as owned in its JoinGroup, unless they were reassigned. Apache Kafka 4.1 ignores the reported
//! partitions, and can give one of them a second owner.
//!
//! An upgrade can happen while partitions are unassigned: during a rebalance, or before the leader has
//! noticed new partitions. If the joining member is a restarted static member, its join does not trigger a
//! new assignment. The upgrade therefore triggers one itself. In Apache Kafka 4.1, these partitions stay
//! unassigned.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::guard::{self, Embedded};
use protocol::internal_topics::offsets::OffsetsRecord;
use protocol::messages::ConsumerProtocolAssignment;
use uuid::Uuid;

use super::classic_members::{assignment, classic_metadata, owned, subscription, version_of};
use super::leave::stop_timers;
use super::member::{Current, MemberMetadata};
use super::view::State as GroupState;
use super::{Change, ConsumerGroup, Partitions, Subscriptions, View};
use crate::group::classic::{ClassicGroup, JoinRequest, Member, Protocol, State};
use crate::group::modern::{MemberTimer, ModernGroup, Reconciliation, Rejected, TimerUpdate, When};

/// A consumer group that was just created or upgraded.
pub(crate) struct Upgrade {
    pub(crate) group: ConsumerGroup,
    /// The records that create the group.
    pub(crate) records: Vec<OffsetsRecord>,
    /// The members' session timers.
    pub(crate) timer_updates: Vec<TimerUpdate>,
}

impl ConsumerGroup {
    /// A group without members. As in Apache Kafka, it starts with an empty assignment at epoch 1, so the
    /// first member that subscribes to a topic gets epoch 2.
    pub(crate) fn empty(id: Arc<str>) -> Upgrade {
        let group = Self { epoch: 1, assignment_epoch: 1, ..Self::new(id) };
        let records = vec![group.epoch_record(1, group.metadata_hash), group.assignment_record(1)];
        Upgrade { group, records, timer_updates: Vec::new() }
    }

    /// Upgrades a classic group that has members.
    pub(crate) fn from_classic(
        id: Arc<str>,
        classic: &ClassicGroup,
        view: &View<'_>,
    ) -> Result<Upgrade, Rejected> {
        let reject = |reason: &str| {
            let message = format!("The classic group {id} cannot change to the consumer protocol: {reason}.");
            Err(Rejected::new(ErrorCode::GROUP_ID_NOT_FOUND, message))
        };

        if !view.settings.may_upgrade {
            return reject("group.consumer.migration.policy does not allow it");
        }
        if !classic.is_consumer_type() {
            return reject("its members are not consumers");
        }
        if classic.members.len() > view.settings.max_size {
            return reject("it has too many members");
        }

        // Convert each member. If any member cannot be converted, the upgrade is refused.
        let mut members: Vec<(&Arc<str>, MemberMetadata, Partitions)> = Vec::new();
        let mut claims: Vec<Claim> = Vec::new();
        for (member_id, member) in &classic.members {
            // During a rebalance, no protocol may be selected yet, or a joining member may not offer it.
            let selected = member.protocols.iter().find(|(name, _)| Some(name) == classic.protocol.as_ref());
            let offered = selected.or(member.protocols.first());
            let Some(subscription) = offered.and_then(|(_, metadata)| subscription(metadata)) else {
                return reject("the subscription of a member cannot be read");
            };
            let Some(assigned) = assigned(&member.assignment, view) else {
                return reject("its assignor stores custom user data, which would be lost");
            };

            claims.push(Claim {
                member: members.len(),
                generation: subscription.generation_id,
                partitions: owned(&subscription, view),
            });
            let metadata = MemberMetadata {
                instance_id: member.instance_id.clone(),
                rack_id: subscription
                    .rack_id
                    .filter(|rack| !rack.is_empty())
                    .map(|rack| rack.as_str().into()),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                topics: subscription.topics.iter().map(|topic| Arc::from(topic.as_str())).collect(),
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                classic: Some(classic_metadata(member.session_timeout_ms, &member.protocols)),
                ..MemberMetadata::default()
            };
            members.push((member_id, metadata, assigned));
        }

        keep_claimed(&mut members, claims);
        Ok(Self::with_members(id, classic, &members, view))
    }

    /// Builds the upgraded group and its records. The classic generation becomes the group epoch.
    fn with_members(
        id: Arc<str>,
        classic: &ClassicGroup,
        members: &[(&Arc<str>, MemberMetadata, Partitions)],
        view: &View<'_>,
    ) -> Upgrade {
        let mut group = Self::new(id);
        let epoch = classic.generation;

        let matches = std::collections::BTreeMap::new();
        let subscriptions = Subscriptions::new(members.iter().map(|(_, metadata, _)| metadata), &matches);
        let targets = targets(members, view);
        let assigned: usize = targets.iter().map(|target| target.iter().count()).sum();
        let has_surplus = members.iter().zip(&targets).any(|((_, _, owned), target)| owned != target);
        let is_complete = classic.state() == State::Stable
            && !has_surplus
            && assigned == subscriptions.partitions(view.metadata);
        // If partitions may be unassigned, or a member must give some up, store a metadata hash of 0. It
        // differs from the real hash, which forces a new assignment even if the joining member changes
        // nothing else.
        let hash = if is_complete { subscriptions.hash(view.metadata) } else { 0 };

        let mut records: Vec<OffsetsRecord> = Vec::with_capacity(3 * members.len() + 2);
        records.extend(members.iter().map(|(id, metadata, _)| group.member_record(id, Some(metadata))));
        records.push(group.epoch_record(epoch, hash));
        records.extend(
            members.iter().zip(&targets).map(|((id, _, _), target)| group.target_record(id, Some(target))),
        );
        records.push(group.assignment_record(epoch));

        let mut timer_updates = Vec::with_capacity(members.len());
        for (id, metadata, assigned) in members {
            let current = Current {
                epoch,
                previous_epoch: epoch,
                state: Reconciliation::Stable,
                assigned: assigned.clone(),
                ..Current::default()
            };
            records.push(group.current_record(id, Some(&current)));
            let when = When::In(metadata.session_timeout_ms(view.settings));
            timer_updates.push(TimerUpdate { member: (*id).clone(), timer: MemberTimer::Session, when });
        }

        for record in &records {
            group.apply(record.clone());
        }
        Upgrade { group, records, timer_updates }
    }

    /// Downgrades the group to a classic group, without the members in `gone`. If `leader` is `None`, the
    /// classic group starts with a rebalance.
    ///
    /// Returns `None` if a downgrade is not possible: no member remains, a remaining member uses the consumer
    /// protocol, the migration policy forbids it, or the group exceeds `group.max.size`.
    pub(super) fn to_classic(
        &self,
        gone: &[&Arc<str>],
        leader: Option<&Arc<str>>,
        view: &View<'_>,
    ) -> Option<Change<()>> {
        let rest = self.members.iter().filter(|(id, _)| !gone.contains(id));
        let members: Option<Vec<_>> = rest
            .map(|(id, member)| {
                let classic = member.metadata.classic.as_ref()?;
                let protocols = classic.supported_protocols.iter();
                let protocols =
                    protocols.map(|own| Protocol::from((own.name.as_str().into(), own.metadata.clone())));
                let converted = Member {
                    instance_id: member.metadata.instance_id.clone(),
                    client_id: member.metadata.client_id.clone(),
                    client_host: member.metadata.client_host.clone(),
                    rebalance_timeout_ms: member.metadata.rebalance_timeout_ms,
                    session_timeout_ms: classic.session_timeout_ms,
                    protocols: protocols.collect(),
                    ..Member::default()
                };
                Some((id.clone(), converted))
            })
            .collect();

        let settings = view.settings;
        let members = members?;
        if members.is_empty() || !settings.may_downgrade || members.len() > settings.classic_max_size {
            return None;
        }

        // Store the partitions that the members currently own, not their target assignments. If the group is
        // upgraded again before they rejoin, the joining member must not get partitions that they still read.
        let assigned = |member_id: &str, metadata: &Bytes| {
            let held = self.members.get(member_id).map(|member| member.current.held().collect());
            assignment(&held.unwrap_or_default(), version_of(metadata), &view.metadata.topics)
        };

        let classic =
            Some(Box::new(ClassicGroup::converted(self.epoch, leader, members, assigned, view.now)));
        let timer_updates = self.members.keys().flat_map(stop_timers).collect();
        Some(Change { records: self.tombstone_records(), timer_updates, classic, ..self.unchanged(()) })
    }

    /// Downgrades the group after its last member with the consumer protocol has restarted as the classic
    /// member `member`. If the group is stable, no rebalance is needed, and `member` becomes the leader.
    pub(crate) fn led_by(&self, member: &Arc<str>, view: &View<'_>) -> Option<Change<()>> {
        self.to_classic(&[], (self.state() == GroupState::Stable).then_some(member), view)
    }

    /// Whether this JoinGroup replaces the last member that uses the consumer protocol. That happens when a
    /// static member restarts with the classic protocol.
    ///
    /// A restarted member sends no member id. A request that has one comes from an older process that was
    /// itself replaced, and that process must not take its place back.
    pub(crate) fn is_last_replaced_by(&self, request: &JoinRequest) -> bool {
        let Some(id) = request.instance_id.as_ref().and_then(|instance| self.static_members.get(instance))
        else {
            return false;
        };

        let is_last =
            self.members.iter().all(|(other, member)| (other == id) == member.metadata.classic.is_none());
        is_last && request.member_id.is_empty()
    }
}

/// Computes the target assignments that an upgraded group starts with.
///
/// Each member keeps its assigned partitions, except those that do not exist, belong to a topic that it does
/// not subscribe to, or were already given to another member. The server-side assignors rely on these
/// conditions. The classic leader's assignment may violate them, because the leader may have had stale
/// metadata or a custom assignor.
fn targets(members: &[(&Arc<str>, MemberMetadata, Partitions)], view: &View<'_>) -> Vec<Partitions> {
    let mut taken: HashSet<(Uuid, i32)> = HashSet::new();
    let mut targets: Vec<Partitions> = Vec::with_capacity(members.len());
    for (_, metadata, assigned) in members {
        let retained = assigned.iter().filter(|&(id, partition)| {
            let is_subscribed = view.metadata.topics.by_id(id).is_some_and(|topic| {
                topic.partition(partition).is_some() && metadata.topics.contains(topic.name.as_str())
            });
            is_subscribed && taken.insert((id, partition))
        });
        targets.push(retained.collect());
    }
    targets
}

/// The partitions that a member reported as owned when it joined.
struct Claim {
    /// The index of the member in the list of members.
    member: usize,
    /// The generation in which the member was assigned these partitions.
    generation: i32,
    partitions: Partitions,
}

/// Lets members keep the partitions that they report as owned, unless those are assigned to another member.
/// If two members claim a partition, the claim from the newer generation wins. A member that missed a
/// generation may claim partitions that have moved since.
fn keep_claimed(members: &mut [(&Arc<str>, MemberMetadata, Partitions)], mut claims: Vec<Claim>) {
    let mut taken: HashSet<(Uuid, i32)> =
        members.iter().flat_map(|(_, _, assigned)| assigned.iter()).collect();
    claims.sort_by_key(|claim| Reverse(claim.generation));
    for claim in claims {
        let Some((_, _, assigned)) = members.get_mut(claim.member) else { continue };
        for (topic, partition) in claim.partitions.iter().filter(|partition| taken.insert(*partition)) {
            assigned.insert(topic, partition);
        }
    }
}

/// Decodes the partitions in a classic assignment. `None` if it is malformed or has user data.
fn assigned(assignment: &Bytes, view: &View<'_>) -> Option<Partitions> {
    if assignment.is_empty() {
        return Some(Partitions::default());
    }
    let assignment: ConsumerProtocolAssignment =
        guard::decode_embedded(Embedded::ConsumerAssignment, assignment.clone()).ok()?;
    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
        return None;
    }

    let topics = assignment.assigned_partitions.iter().filter_map(|topic| {
        let id = view.metadata.topics.by_name(&topic.topic)?.id;
        Some(topic.partitions.iter().map(move |partition| (id, *partition)))
    });
    Some(topics.flatten().collect())
}
