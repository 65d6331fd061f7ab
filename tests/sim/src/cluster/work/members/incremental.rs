//! The consumer group protocol (KIP-848).

use protocol::ErrorCode;
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId};

use super::errors::Api;
use super::member::{self, Member, REMOVAL_ERRORS};
use crate::cluster::client::{Attempt, Coordinator, check, text, topic_name};
use crate::invariants::cluster::groups::GROUP;
use crate::situation::Situation;

/// The member epochs that leave the group for good, and that keep a static member's assignment.
const LEAVE: i32 = -1;
const LEAVE_FOR_NOW: i32 = -2;

pub(super) async fn poll(member: &mut Member) -> Attempt<()> {
    // An application may take a while to finish with a partition, and commits meanwhile.
    if member.tenures.len() > member.assignment.len() && member.client.random.one_in(3) {
        member.tenures.retain(|tenure| member.assignment.contains(&tenure.partition));
        member.note("revokes the other partitions");
    }

    let before = (member.identity.epoch, member.assignment.clone(), member.tenures.clone());
    let result = member.heartbeat(heartbeat).await;
    match result {
        Err(ErrorCode::FENCED_MEMBER_EPOCH) if member::has_rising_epochs(member.world) => {
            member.prepare_to_join()
        }
        Err(error) if REMOVAL_ERRORS.contains(&error) => member.forget_id(),
        _ => {}
    }

    // Sometimes act as if the response had been lost. The coordinator must accept the previous epoch.
    if result.is_ok() && before.0 > 0 && before.0 != member.identity.epoch && member.client.misbehaves(4) {
        (member.identity.epoch, member.assignment, member.tenures) = before;
        (member.reported, member.last_heartbeat) = (None, None);
        member.lost_heartbeats += 1;
        member.note("has lost the response");
    }
    result
}

fn request(member: &Member, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_member_id(member.identity.member_id.clone())
        .with_instance_id(member.identity.instance_id.clone())
        .with_member_epoch(epoch)
}

/// As in the Java client, only the first heartbeat and the one after an error have the fields that have not changed.
fn heartbeat_request(member: &Member) -> ConsumerGroupHeartbeatRequest {
    let mut owned = member.owned();
    owned.sort_unstable();
    let owned = owned.chunk_by(|one, other| one.0 == other.0).map(|own| {
        TopicPartitions::default()
            .with_topic_id(own[0].0)
            .with_partitions(own.iter().map(|(_, index)| *index).collect())
    });
    let has_changed = member.reported != Some(member.owned());
    let request =
        request(member, member.identity.epoch).with_topic_partitions(has_changed.then(|| owned.collect()));
    if member.reported.is_some() {
        return request;
    }

    let topics = member::subscription(member.world.plan).into_iter().map(topic_name).collect();
    request
        .with_rebalance_timeout_ms(member.rebalance_timeout.as_millis() as i32)
        .with_subscribed_topic_names(Some(topics))
        .with_server_assignor((member.number == 1).then(|| text("range")))
}

async fn heartbeat(member: &mut Member) -> Attempt<()> {
    let (request, is_full) = (heartbeat_request(member), member.reported.take().is_none());
    let coordinator = member.client.coordinator(Coordinator::Group).await?;
    member.client.connect(coordinator).await?;
    let response = member.client.call(coordinator, 1, &request).await;
    let response = response.and_then(|own| Api::ConsumerGroupHeartbeat.check(own.error_code).map(|()| own));
    let response = response.inspect_err(|error| {
        let is_refused = REMOVAL_ERRORS.contains(error) || *error == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
        member.lost_heartbeats += u32::from(!is_refused);
        member.unanswered_heartbeats += u32::from(*error == ErrorCode::NETWORK_EXCEPTION);
        member.has_late_request |= member.identity.epoch == 0 && *error == ErrorCode::NETWORK_EXCEPTION;
    })?;

    // A heartbeat that arrives late can get the only response with a new assignment, as in Apache Kafka. Full
    // heartbeats always get the assignment.
    member.reported = (member.unanswered_heartbeats == 0).then(|| member.owned());
    let Some(assignment) = response.assignment else {
        assert!(!is_full, "{} gets no assignment from {GROUP} for a full heartbeat", member.identity);
        member.assign(response.member_epoch, member.assignment.clone());
        return Ok(());
    };

    let topics = assignment.topic_partitions.iter();
    let mut assigned: Vec<_> =
        topics.flat_map(|own| own.partitions.iter().map(|index| (own.topic_id, *index))).collect();
    assigned.sort_unstable();
    if member.assignment.iter().any(|partition| !assigned.contains(partition)) {
        member.client.observe(Situation::Revocation, coordinator);
    }
    member.assign(response.member_epoch, assigned);
    Ok(())
}

pub(super) async fn leave(member: &mut Member) -> Attempt<()> {
    let epoch = if member.identity.instance_id.is_some() { LEAVE_FOR_NOW } else { LEAVE };
    let (coordinator, request) =
        (member.client.coordinator(Coordinator::Group).await?, request(member, epoch));
    check(member.client.call(coordinator, 1, &request).await?.error_code)
}
