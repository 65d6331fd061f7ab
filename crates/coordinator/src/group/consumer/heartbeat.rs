//! ConsumerGroupHeartbeat from a member that joins or is already in the group.
//!
//! Most heartbeats change nothing, and only extend the session.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::internal_topics::offsets::OffsetsRecord;
use protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicName};
use protocol::{ErrorCode, StrBytes};

use super::follow::Sender;
use super::member::{Current, Member, MemberMetadata};
use super::{Change, ConsumerGroup, Partitions, View};
use crate::group::ClientContext;
use crate::group::modern::{Rejected, STATIC_LEAVE_EPOCH};

impl ConsumerGroup {
    /// Handles a heartbeat that the caller has validated. If the group does not exist yet, `self` is a new
    /// group and the member epoch is 0.
    pub(crate) fn heartbeat(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
        client: ClientContext<'_>,
        view: &View<'_>,
    ) -> Result<Change<ConsumerGroupHeartbeatResponse>, Rejected> {
        if request.member_epoch < 0 {
            return self.leave(request, view);
        }

        self.check_capacity(&request.member_id, request.instance_id.as_deref(), view)?;
        let owned = request.topic_partitions.as_ref().map(|topics| {
            let topics =
                topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| (topic.topic_id, *p)));
            topics.collect::<Partitions>()
        });

        // Find or create the member. An epoch of 0 means that it is joining.
        let instance_id = request.instance_id.as_ref().map(|id| id.as_str());
        let (sender, records) = match request.member_epoch {
            0 => self.joining_sender(&request.member_id, instance_id)?,
            _ => (self.existing_sender(&request.member_id, instance_id)?, Vec::new()),
        };
        sender.check_epoch(request.member_epoch, owned.as_ref())?;

        let metadata = updated_metadata(&sender.member.metadata, request, client);
        let mut change = self.update_group_and_member(&sender, &metadata, owned.as_ref(), view, records)?;
        // Record that a background resolution of the patterns is starting. Only this kind of heartbeat starts
        // one. After a classic JoinGroup, the resolution is left to the next ConsumerGroupHeartbeat.
        change.soft.is_looking_up |= !change.look_up.is_empty();

        // Send the assignment only if it has changed, the member is joining, or the request is a full one. A
        // client sends a full request, with all fields set, after an error.
        let current = &change.response;
        let is_full_request = request.rebalance_timeout_ms != -1
            && (request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some())
            && owned.is_some();
        let sends_assignment = request.member_epoch == 0
            || is_full_request
            || current.assigned != sender.member.current.assigned;

        let response = ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(request.member_id.clone()))
            .with_member_epoch(current.epoch)
            .with_heartbeat_interval_ms(view.settings.heartbeat_interval_ms)
            .with_assignment(sends_assignment.then(|| assignment(&current.assigned)));
        Ok(change.map(|_| response))
    }

    /// Rejects a new member if the group is full. A restarted static member is always accepted, although it
    /// has a new member id.
    pub(super) fn check_capacity(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        view: &View<'_>,
    ) -> Result<(), Rejected> {
        if self.members.len() < view.settings.max_size
            || self.members.contains_key(member_id)
            || instance_id.is_some_and(|instance| self.static_members.contains_key(instance))
        {
            return Ok(());
        }
        let message =
            format!("The group has reached its maximum size of {} members.", view.settings.max_size);
        Err(Rejected::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
    }

    /// Finds the sender of a heartbeat with epoch 0. The sender is a new member, a member that was fenced, or
    /// a restarted static member. For a restarted static member, this also returns the records that move it
    /// to its new member id.
    fn joining_sender(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(Sender<'_>, Vec<OffsetsRecord>), Rejected> {
        let old_id = instance_id.and_then(|instance| self.static_members.get(instance));
        let Some((old_id, old)) = old_id.and_then(|id| self.members.get_key_value(id)) else {
            return Ok((self.new_or_known(member_id), Vec::new()));
        };

        // The instance id is in use. Its current member must have left temporarily before another member id
        // can take over, unless that member uses the classic protocol.
        if old.metadata.classic.is_none() && old.current.epoch != STATIC_LEAVE_EPOCH {
            if **old_id == *member_id {
                return Ok((self.new_or_known(member_id), Vec::new()));
            }
            return Err(Rejected::unreleased_instance(old_id, instance_id));
        }
        Ok(self.replace(old_id, old, member_id))
    }

    /// Finds the sender of a heartbeat with a positive epoch.
    fn existing_sender(&self, member_id: &str, instance_id: Option<&str>) -> Result<Sender<'_>, Rejected> {
        let (id, member) = self.known(member_id, instance_id)?;
        Ok(Sender { id: id.clone(), member: Cow::Borrowed(member), replaces: None })
    }

    /// The existing member with this id, or a new one.
    pub(super) fn new_or_known(&self, member_id: &str) -> Sender<'_> {
        match self.members.get_key_value(member_id) {
            Some((id, member)) => Sender { id: id.clone(), member: Cow::Borrowed(member), replaces: None },
            None => Sender { id: member_id.into(), member: Cow::Owned(Member::default()), replaces: None },
        }
    }

    /// Moves a static member to a new member id. It keeps its partitions.
    pub(super) fn replace<'a>(
        &'a self,
        old_id: &'a Arc<str>,
        old: &Member,
        new_id: &str,
    ) -> (Sender<'a>, Vec<OffsetsRecord>) {
        let current = Current { epoch: 0, previous_epoch: 0, ..old.current.clone() };
        let mut records = self.removal(old_id).to_vec();
        records.push(self.member_record(new_id, Some(&old.metadata)));
        records
            .push(self.target_record(new_id, Some(&self.targets.get(old_id).cloned().unwrap_or_default())));
        records.push(self.current_record(new_id, Some(&current)));
        let member = Cow::Owned(Member { metadata: old.metadata.clone(), current });
        (Sender { id: new_id.into(), member, replaces: Some(old_id) }, records)
    }
}

impl Sender<'_> {
    /// Checks the member epoch of a heartbeat, and returns FENCED_MEMBER_EPOCH if it is wrong. Two epochs are
    /// accepted besides the current one:
    /// - The previous epoch, if the member owns only partitions that are still assigned to it. It may have
    ///   missed the last response.
    /// - Epoch 0, with which a fenced member rejoins after giving up its partitions (KAFKA-19233).
    fn check_epoch(&self, epoch: i32, owned: Option<&Partitions>) -> Result<(), Rejected> {
        let current = &self.member.current;
        let has_missed_response = epoch == current.previous_epoch
            && epoch < current.epoch
            && owned.is_some_and(|owned| owned.is_subset_of(&current.assigned));
        if epoch == 0 || epoch == current.epoch || has_missed_response {
            return Ok(());
        }
        Err(Rejected::fenced_epoch(epoch, current.epoch))
    }
}

/// Merges the request into the member's metadata. A field that is null in the request keeps its previous
/// value. The result is borrowed if nothing has changed.
fn updated_metadata<'a>(
    known: &'a MemberMetadata,
    request: &ConsumerGroupHeartbeatRequest,
    client: ClientContext<'_>,
) -> Cow<'a, MemberMetadata> {
    let host = client.host();
    let same = |known: &Option<Arc<str>>, sent: &Option<StrBytes>| {
        sent.as_ref().is_none_or(|sent| known.as_deref() == Some(sent.as_str()))
    };
    // A static member that restarts without a rack must not inherit its old one.
    let loses_rack = request.member_epoch == 0 && request.rack_id.is_none() && known.rack_id.is_some();
    let is_same = !loses_rack
        && same(&known.instance_id, &request.instance_id)
        && same(&known.rack_id, &request.rack_id)
        && same(&known.assignor, &request.server_assignor)
        && request.subscribed_topic_regex.as_ref().is_none_or(|pattern| *known.pattern == **pattern)
        && request.subscribed_topic_names.as_ref().is_none_or(|names| has_topics(known, names))
        && (request.rebalance_timeout_ms == -1 || known.rebalance_timeout_ms == request.rebalance_timeout_ms)
        && *known.client_id == *client.client_id
        && *known.client_host == *host
        && known.classic.is_none();
    if is_same {
        return Cow::Borrowed(known);
    }

    let new = |sent: &Option<StrBytes>| sent.as_ref().map(|sent| Arc::from(sent.as_str()));
    Cow::Owned(MemberMetadata {
        instance_id: new(&request.instance_id).or_else(|| known.instance_id.clone()),
        rack_id: new(&request.rack_id).or_else(|| known.rack_id.clone().filter(|_| !loses_rack)),
        client_id: client.client_id.into(),
        client_host: host.into(),
        topics: match &request.subscribed_topic_names {
            Some(names) => names.iter().map(|name| Arc::from(name.as_str())).collect(),
            None => known.topics.clone(),
        },
        pattern: new(&request.subscribed_topic_regex).unwrap_or_else(|| known.pattern.clone()),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => known.rebalance_timeout_ms,
            sent => sent,
        },
        assignor: new(&request.server_assignor).or_else(|| known.assignor.clone()),
        classic: None,
    })
}

fn has_topics(known: &MemberMetadata, names: &[TopicName]) -> bool {
    let sent: BTreeSet<&str> = names.iter().map(|name| name.as_str()).collect();
    sent.into_iter().eq(known.topics.iter().map(|topic| &**topic))
}

fn assignment(partitions: &Partitions) -> Assignment {
    let topics = partitions.topics().map(|(id, partitions)| {
        TopicPartitions::default().with_topic_id(id).with_partitions(partitions.iter().copied().collect())
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
