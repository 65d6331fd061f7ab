//! Members that use the classic protocol in an upgraded consumer group.
//!
//! For such a member, JoinGroup and SyncGroup together do the work of a ConsumerGroupHeartbeat. The member
//! epoch serves as its generation, and the coordinator computes its assignment. A classic member learns of a
//! new assignment when Heartbeat tells it to rejoin.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use metadata::image::TopicsImage;
use protocol::guard::{self, Embedded};
use protocol::internal_topics::offsets::{ClassicMemberMetadata, ClassicProtocol};
use protocol::messages::consumer_protocol_assignment::TopicPartition;
use protocol::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName};
use protocol::{Encodable, ErrorCode};

use super::member::{Member, MemberMetadata};
use super::{Change, ConsumerGroup, Partitions, Subscriptions, View};
use crate::group::classic::{
    CONSUMER_PROTOCOL_TYPE, JoinRequest, JoinResponse, LeaveRequest, LeaveResult, Protocol, SyncRequest,
    SyncResponse,
};
use crate::group::modern::{MemberTimer, Reconciliation, Rejected, STATIC_LEAVE_EPOCH, TimerUpdate, When};

/// The newest supported version of `ConsumerProtocolAssignment`.
const ASSIGNMENT_VERSION: i16 = 3;

impl ConsumerGroup {
    /// JoinGroup.
    pub(crate) fn classic_join(
        &self,
        request: &JoinRequest,
        view: &View<'_>,
    ) -> Result<Change<JoinResponse>, Rejected> {
        let is_unknown = request.member_id.is_empty();
        let member_id = if is_unknown { &request.new_member_id } else { &request.member_id };
        let reject = |message: &str| Rejected::new(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, message);

        if !view.settings.may_upgrade && !view.settings.may_downgrade {
            return Err(reject("The group uses the consumer protocol, and protocol migration is disabled."));
        }
        self.check_capacity(member_id, request.instance_id.as_deref(), view)?;
        if !self.supports(&request.protocol_type, &request.protocols) {
            return Err(reject("The group does not support the protocols of the member."));
        }

        // A new dynamic member must first come back with its member id (KIP-394).
        if is_unknown && request.instance_id.is_none() && request.requires_member_id {
            return Ok(self.unchanged(JoinResponse::error(member_id.clone(), ErrorCode::MEMBER_ID_REQUIRED)));
        }

        let subscription = request.protocols.first().and_then(|(_, metadata)| subscription(metadata));
        let subscription = subscription.ok_or_else(|| reject("The subscription cannot be read."))?;
        let owned = owned(&subscription, view);

        if !is_unknown && request.instance_id.is_some() {
            // Check the instance id first, so that a static member that was replaced gets FENCED_INSTANCE_ID.
            // After any other error, it would join again without a member id, and replace its own successor.
            self.known(member_id, request.instance_id.as_deref())?;
        }

        let was_removed = !is_unknown && !self.members.contains_key(member_id);
        if was_removed && !owned.is_empty() {
            // The member was removed from the group but still claims partitions, which may have new owners by
            // now. UNKNOWN_MEMBER_ID makes it give them up. Apache Kafka instead readmits the member, which
            // then keeps reading those partitions until its next assignment.
            return Err(ErrorCode::UNKNOWN_MEMBER_ID.into());
        }

        // A static member without a member id has restarted, and replaces its previous incarnation.
        let old = request.instance_id.as_ref().and_then(|instance| self.static_members.get(instance));
        let old = old.and_then(|id| self.members.get_key_value(id));
        let (sender, records) = match old {
            Some((old_id, old)) if is_unknown => self.replace(old_id, old, member_id),
            _ => (self.new_or_known(member_id), Vec::new()),
        };

        let metadata = updated_metadata(&sender.member.metadata, request, &subscription);
        let mut change =
            self.update_group_and_member(&sender, &Cow::Owned(metadata), Some(&owned), view, records)?;

        // The member has rejoined, and must now send SyncGroup within its rebalance timeout.
        let timer_update = |timer, when| TimerUpdate { member: member_id.clone(), timer, when };
        change.timer_updates.push(timer_update(MemberTimer::Join, When::Never));
        change.timer_updates.push(timer_update(MemberTimer::Sync, When::In(request.rebalance_timeout_ms)));

        Ok(change.map(|current| JoinResponse {
            error: ErrorCode::NONE,
            generation: current.epoch,
            protocol_type: Some(CONSUMER_PROTOCOL_TYPE.into()),
            protocol: request.protocols.first().map(|(name, _)| name.clone()),
            leader: "".into(),
            skip_assignment: false,
            member_id: member_id.clone(),
            members: Vec::new(),
        }))
    }

    /// SyncGroup: returns the member's assignment.
    pub(crate) fn classic_sync(
        &self,
        request: &SyncRequest,
        view: &View<'_>,
    ) -> Result<Change<SyncResponse>, Rejected> {
        let instance_id = request.instance_id.as_deref();
        let (id, member, classic) =
            self.classic_member(&request.member_id, instance_id, request.generation)?;

        // The request names the protocol from the JoinGroup response. If the group was still classic then,
        // that can be any of the member's protocols.
        let mut offered = classic.supported_protocols.iter();
        let protocol = offered.find(|own| request.protocol.as_deref().is_none_or(|name| own.name == name));
        let is_other_type =
            request.protocol_type.as_ref().is_some_and(|name| **name != *CONSUMER_PROTOCOL_TYPE);
        if is_other_type || (request.protocol.is_some() && protocol.is_none()) {
            let message = "The member did not offer this protocol when it joined.";
            return Err(Rejected::new(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, message));
        }

        // A member with an outdated assignment must rejoin. The exception is a member that has partitions to
        // revoke: it needs this response to learn which ones.
        if self.is_behind(member) && member.current.state != Reconciliation::Unrevoked {
            let mut change = self.unchanged(SyncResponse::error(ErrorCode::REBALANCE_IN_PROGRESS));
            change.timer_updates.push(join_timeout(id, member));
            return Ok(change);
        }

        let version = protocol.map_or(0, |protocol| version_of(&protocol.metadata));
        let mut change = self.unchanged(SyncResponse {
            error: ErrorCode::NONE,
            protocol_type: request.protocol_type.clone(),
            protocol: request.protocol.clone(),
            assignment: assignment(&member.current.assigned, version, &view.metadata.topics),
        });

        let timer_update = |timer, when| TimerUpdate { member: id.clone(), timer, when };
        change.timer_updates.push(timer_update(MemberTimer::Sync, When::Never));
        change.timer_updates.push(timer_update(MemberTimer::Session, When::In(classic.session_timeout_ms)));
        Ok(change)
    }

    /// Heartbeat: REBALANCE_IN_PROGRESS if the member must join again.
    pub(crate) fn classic_heartbeat(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
        view: &View<'_>,
    ) -> Result<Change<ErrorCode>, Rejected> {
        let (id, member, classic) = self.classic_member(member_id, instance_id, generation)?;
        let mut change = self.check_topics(view).map(|()| ErrorCode::NONE);
        let session = When::In(classic.session_timeout_ms);
        change.timer_updates.push(TimerUpdate {
            member: id.clone(),
            timer: MemberTimer::Session,
            when: session,
        });

        // The member must rejoin to get a newer assignment, to revoke partitions, or to pick up those that
        // have become free.
        let must_join = self.is_behind(member)
            || match member.current.state {
                Reconciliation::Unrevoked => true,
                Reconciliation::Unreleased => !self.waits_for_others(id, member),
                Reconciliation::Stable | Reconciliation::Unknown => false,
            };
        if must_join {
            change.response = ErrorCode::REBALANCE_IN_PROGRESS;
            change.timer_updates.push(join_timeout(id, member));
        }
        Ok(change)
    }

    /// Bumps the group epoch if the subscribed topics have changed. The classic members of a consumer group
    /// have no leader that would notice, and the group may have no other members.
    fn check_topics(&self, view: &View<'_>) -> Change<()> {
        let mut change = self.unchanged(());
        if self.soft.checked_at.is_some_and(|at| at >= view.topics_changed) {
            return change;
        }

        let hash = Subscriptions::of(self, [], None, &self.matches).hash(view.metadata);
        if hash != self.metadata_hash {
            change.records.push(self.epoch_record(self.epoch + 1, hash));
        }
        if self.has_old_metadata {
            change.records.push(self.old_metadata_tombstone());
        }
        change.soft.checked_at = Some(view.metadata.provenance.last_offset);
        change
    }

    /// Whether a classic member must rejoin to get a newer assignment.
    ///
    /// It must if a newer assignment exists. If a new assignment is due but has not been computed yet,
    /// rejoining would interrupt the member needlessly, because the next ConsumerGroupHeartbeat computes the
    /// assignment anyway. In that case, the member rejoins only if no member is left to send such a
    /// heartbeat.
    fn is_behind(&self, member: &Member) -> bool {
        let can_trigger_assignment =
            |other: &Member| other.metadata.classic.is_none() && other.current.epoch != STATIC_LEAVE_EPOCH;
        member.current.epoch < self.assignment_epoch
            || (member.current.epoch < self.epoch && !self.members.values().any(can_trigger_assignment))
    }

    /// LeaveGroup, with one result for each member.
    pub(crate) fn classic_leave(
        &self,
        requests: Vec<LeaveRequest>,
        view: &View<'_>,
    ) -> Change<Vec<LeaveResult>> {
        let mut leaving: Vec<&Arc<str>> = Vec::new();
        let mut results = Vec::with_capacity(requests.len());
        for LeaveRequest { member_id, instance_id } in requests {
            // An administrator may identify a static member by its instance id alone.
            let by_instance = instance_id.as_ref().and_then(|instance| self.static_members.get(instance));
            let id = by_instance.filter(|_| member_id.is_empty()).unwrap_or(&member_id);
            let error = match self.known(id, instance_id.as_deref()) {
                Ok((id, _)) => {
                    leaving.push(id);
                    ErrorCode::NONE
                }
                Err(rejection) => rejection.error,
            };
            results.push(LeaveResult { member_id, instance_id, error });
        }

        leaving.sort();
        leaving.dedup();
        if leaving.is_empty() { self.unchanged(results) } else { self.without(&leaving, view, results) }
    }

    /// Looks up a member, and checks that it uses the classic protocol and has this generation.
    fn classic_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<(&Arc<str>, &Member, &ClassicMemberMetadata), Rejected> {
        let (id, member) = self.known(member_id, instance_id)?;
        let Some(classic) = &member.metadata.classic else {
            let message = "The member does not use the classic protocol.";
            return Err(Rejected::new(ErrorCode::UNKNOWN_MEMBER_ID, message));
        };

        if member.current.epoch != generation {
            return Err(Rejected::new(
                ErrorCode::ILLEGAL_GENERATION,
                "The member's generation does not match.",
            ));
        }
        Ok((id, member, classic))
    }

    /// Whether a joining member is compatible with the group: it must offer at least one protocol that all
    /// classic members support.
    pub(super) fn supports(&self, protocol_type: &str, protocols: &[Protocol]) -> bool {
        let classic = || self.members.values().filter_map(|member| member.metadata.classic.as_ref());
        let by_all = |(name, _): &Protocol| {
            classic().all(|member| member.supported_protocols.iter().any(|offered| *offered.name == **name))
        };
        protocol_type == CONSUMER_PROTOCOL_TYPE && protocols.iter().any(by_all)
    }

    /// Whether other members still own partitions from this member's target assignment.
    fn waits_for_others(&self, id: &Arc<str>, member: &Member) -> bool {
        let mut missing = self.targets.get(id).into_iter().flat_map(Partitions::iter);
        missing.any(|(topic, partition)| {
            !member.current.assigned.contains(topic, partition)
                && self.owners.contains_key(&(topic, partition))
        })
    }
}

/// Starts the timer that removes the member unless it rejoins within its rebalance timeout.
fn join_timeout(id: &Arc<str>, member: &Member) -> TimerUpdate {
    let when = When::InUnlessSet(member.metadata.rebalance_timeout_ms);
    TimerUpdate { member: id.clone(), timer: MemberTimer::Join, when }
}

/// The member's metadata after a JoinGroup.
fn updated_metadata(
    known: &MemberMetadata,
    request: &JoinRequest,
    subscription: &ConsumerProtocolSubscription,
) -> MemberMetadata {
    let rack_id = subscription.rack_id.as_ref().filter(|rack| !rack.is_empty());
    MemberMetadata {
        instance_id: request.instance_id.clone().or_else(|| known.instance_id.clone()),
        rack_id: rack_id.map(|rack| Arc::from(rack.as_str())),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topics: subscription.topics.iter().map(|topic| Arc::from(topic.as_str())).collect(),
        pattern: "".into(),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        assignor: known.assignor.clone(),
        classic: Some(classic_metadata(request.session_timeout_ms, &request.protocols)),
    }
}

/// The metadata that is stored for a classic member, so that the group can be downgraded again.
pub(super) fn classic_metadata(session_timeout_ms: i32, protocols: &[Protocol]) -> ClassicMemberMetadata {
    let protocols = protocols
        .iter()
        .map(|(name, metadata)| ClassicProtocol { name: name.to_string(), metadata: metadata.clone() });
    ClassicMemberMetadata { session_timeout_ms, supported_protocols: protocols.collect() }
}

/// Decodes the subscription in a JoinGroup's protocol metadata. `None` if it is malformed.
pub(super) fn subscription(metadata: &Bytes) -> Option<ConsumerProtocolSubscription> {
    guard::decode_embedded(Embedded::ConsumerSubscription, metadata.clone()).ok()
}

/// The partitions that a joining consumer reports as owned.
pub(super) fn owned(subscription: &ConsumerProtocolSubscription, view: &View<'_>) -> Partitions {
    let owned = subscription.owned_partitions.iter().filter_map(|topic| {
        let id = view.metadata.topics.by_name(&topic.topic)?.id;
        Some(topic.partitions.iter().map(move |partition| (id, *partition)))
    });
    owned.flatten().collect()
}

/// Reads the version from the first two bytes of a subscription, and clamps it to the supported range.
pub(super) fn version_of(metadata: &[u8]) -> i16 {
    metadata.first_chunk().map_or(0, |version| i16::from_be_bytes(*version)).clamp(0, ASSIGNMENT_VERSION)
}

/// Encodes partitions as a classic consumer's assignment.
pub(super) fn assignment(partitions: &Partitions, version: i16, topics: &TopicsImage) -> Bytes {
    let topics = partitions.topics().filter_map(|(id, partitions)| {
        let name = TopicName(topics.by_id(id)?.name.clone());
        Some(TopicPartition::default().with_topic(name).with_partitions(partitions.iter().copied().collect()))
    });
    let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(topics.collect());

    let mut out = BytesMut::new();
    out.put_i16(version);
    match assignment.encode(&mut out, version) {
        Ok(()) => out.freeze(),
        // Encoding fails only if a string is too long, which cannot happen with a topic name.
        Err(_) => Bytes::new(),
    }
}
