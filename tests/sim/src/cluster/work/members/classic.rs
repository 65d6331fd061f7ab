//! The classic group protocol, with eager rebalancing.

use bytes::{Buf, BufMut, Bytes};
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use protocol::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
};
use protocol::{Encodable, ErrorCode, Request};

use super::errors::Api;
use super::member::{self, Member, REMOVAL_ERRORS};
use crate::cluster::client::{Attempt, Coordinator, check, send, text};
use crate::invariants::cluster::groups::GROUP;

const PROTOCOL_TYPE: &str = "consumer";
const ASSIGNOR: &str = "rotating";

pub(super) async fn poll(member: &mut Member) -> Attempt<()> {
    let is_joining = member.identity.epoch == 0;
    let result = if is_joining { rebalance(member).await } else { member.heartbeat(heartbeat).await };
    if let Some(error) = result.err().filter(|_| is_joining) {
        member.note(format_args!("joins: {error:?}"));
    }

    match result {
        // An application may take a while to finish with its partitions, and commits meanwhile.
        Err(ErrorCode::REBALANCE_IN_PROGRESS) if member.client.random.one_in(2) => return Ok(()),
        Err(ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION) => member.prepare_to_join(),
        Err(error) if REMOVAL_ERRORS.contains(&error) => member.forget_id(),
        _ => {}
    }
    result
}

async fn heartbeat(member: &mut Member) -> Attempt<()> {
    let request = HeartbeatRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_member_id(member.identity.member_id.clone())
        .with_group_instance_id(member.identity.instance_id.clone())
        .with_generation_id(member.identity.epoch);
    let coordinator = member.client.coordinator(Coordinator::Group).await?;
    Api::Heartbeat.check(member.client.call(coordinator, 4, &request).await?.error_code)
}

async fn rebalance(member: &mut Member) -> Attempt<()> {
    let joined = match join(member).await {
        Err(ErrorCode::MEMBER_ID_REQUIRED) => join(member).await?,
        result => result?,
    };
    let generation = joined.generation_id;
    member.note(format_args!("joins generation {generation}, which {} leads", joined.leader));

    // The others are left waiting for a leader that has crashed here.
    if member.client.misbehaves(20) {
        member.forget_id();
        return Ok(());
    }

    let is_leader = joined.leader == joined.member_id && !joined.skip_assignment;
    let request = SyncGroupRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_member_id(joined.member_id.clone())
        .with_group_instance_id(member.identity.instance_id.clone())
        .with_generation_id(generation)
        .with_protocol_type(Some(text(PROTOCOL_TYPE)))
        .with_protocol_name(Some(text(ASSIGNOR)))
        .with_assignments(if is_leader { assign(member, &joined) } else { Vec::new() });
    let response = call_and_wait(member, 5, &request).await?;
    Api::SyncGroup.check(response.error_code)?;

    let (world, partitions) = (member.world, decode_assignment(&response.assignment));
    if member::has_rising_epochs(world) {
        world.group.borrow().check_sync(generation, member.identity.name(), &partitions);
    }
    let topic_id = world.topic_id(world.plan.topics[0].name).unwrap();
    member.assign(generation, partitions.into_iter().map(|index| (topic_id, index)).collect());
    Ok(())
}

async fn join(member: &mut Member) -> Attempt<JoinGroupResponse> {
    let subscription = encode(member.world.plan.topics[0].name, None);
    let request = JoinGroupRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_member_id(member.identity.member_id.clone())
        .with_group_instance_id(member.identity.instance_id.clone())
        .with_session_timeout_ms(member.session_timeout.as_millis() as i32)
        .with_rebalance_timeout_ms(member.rebalance_timeout.as_millis() as i32)
        .with_protocol_type(text(PROTOCOL_TYPE))
        .with_protocols(vec![
            JoinGroupRequestProtocol::default().with_name(text(ASSIGNOR)).with_metadata(subscription),
        ]);

    let response = call_and_wait(member, 9, &request).await;
    let response =
        response.inspect_err(|error| member.has_late_request |= *error == ErrorCode::NETWORK_EXCEPTION)?;
    let result = Api::JoinGroup.check(response.error_code);
    if matches!(result, Ok(()) | Err(ErrorCode::MEMBER_ID_REQUIRED)) {
        member.identity.member_id = response.member_id.clone();
    }
    result.map(|()| response)
}

/// The response may take until another member's session has expired.
async fn call_and_wait<Q: Request + Encodable>(
    member: &mut Member,
    version: i16,
    request: &Q,
) -> Attempt<Q::Response> {
    let coordinator = member.client.coordinator(Coordinator::Group).await?;
    let connection = member.client.connect(coordinator).await?;
    send(&connection.with_timeout(2 * member.session_timeout), version, request).await
}

/// Moves the partitions in every generation, so that an old assignment is a wrong one.
fn assign(member: &Member, joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    let (topic, count) = (&member.world.plan.topics[0], joined.members.len() as i32);
    let mut assignments = Vec::new();
    for (other, place) in joined.members.iter().zip(0..) {
        let own: Vec<i32> =
            (0..topic.partitions).filter(|index| (index + joined.generation_id) % count == place).collect();
        let assignment = SyncGroupRequestAssignment::default().with_member_id(other.member_id.clone());
        assignments.push(assignment.with_assignment(encode(topic.name, Some(&own))));

        let name = other.group_instance_id.as_ref().unwrap_or(&other.member_id);
        member.world.group.borrow_mut().propose(joined.generation_id, name.to_string(), own);
    }
    assignments
}

pub(super) async fn leave(member: &mut Member) -> Attempt<()> {
    let leaving = MemberIdentity::default()
        .with_member_id(member.identity.member_id.clone())
        .with_group_instance_id(member.identity.instance_id.clone());
    let request =
        LeaveGroupRequest::default().with_group_id(GroupId(text(GROUP))).with_members(vec![leaving]);
    let coordinator = member.client.coordinator(Coordinator::Group).await?;
    check(member.client.call(coordinator, 5, &request).await?.error_code)
}

/// Version 0 of a subscription to one topic, or of an assignment if there are partitions. Neither has user data.
fn encode(topic: &str, partitions: Option<&[i32]>) -> Bytes {
    let mut bytes = Vec::new();
    bytes.put_i16(0);
    bytes.put_i32(1);
    bytes.put_i16(topic.len() as i16);
    bytes.put_slice(topic.as_bytes());
    if let Some(partitions) = partitions {
        bytes.put_i32(partitions.len() as i32);
        partitions.iter().for_each(|index| bytes.put_i32(*index));
    }
    bytes.put_i32(-1);
    bytes.into()
}

fn decode_assignment(bytes: &[u8]) -> Vec<i32> {
    let Some(mut topics) = bytes.get(2..) else { return Vec::new() };
    let mut partitions = Vec::new();
    for _ in 0..topics.get_i32() {
        let name_length = topics.get_u16();
        topics.advance(name_length.into());
        partitions.extend((0..topics.get_i32()).map(|_| topics.get_i32()));
    }
    partitions
}
