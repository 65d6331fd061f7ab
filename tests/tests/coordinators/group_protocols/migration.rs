//! Groups with members of both the classic and the consumer protocol.

use bytes::{BufMut, Bytes, BytesMut};
use minikafka_tests::cluster::text;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, DescribeGroupsRequest, HeartbeatRequest,
    JoinGroupRequest, JoinGroupResponse, SyncGroupRequest,
};
use protocol::{Encodable, ErrorCode};

use super::consumer::{Member, describe};
use super::{Group, LONG_INTERVAL, Scenario};

pub(super) const SCENARIOS: &[Scenario] = &[
    a_classic_member_replaces_a_static_member_of_a_full_group,
    a_group_of_the_maximum_classic_size_is_downgraded,
    a_downgrade_with_a_stale_assignment_rebalances,
    a_classic_member_does_not_inherit_a_pattern,
    a_classic_member_rejoins_only_for_a_new_assignment,
    user_data_in_an_assignment_prevents_the_upgrade,
    a_malformed_subscription_is_not_taken_for_an_empty_one,
];

fn embedded(message: &impl Encodable) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    message.encode(&mut bytes, 0).expect("a valid message");
    bytes.freeze()
}

/// The first JoinGroup of a static member.
pub(super) fn join(group: &mut Group, instance: &str, topic: &str) -> JoinGroupResponse {
    let subscription = ConsumerProtocolSubscription::default().with_topics(vec![text(topic)]);
    join_with(group, instance, embedded(&subscription))
}

fn join_with(group: &mut Group, instance: &str, subscription: Bytes) -> JoinGroupResponse {
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(subscription);
    let request = JoinGroupRequest::default()
        .with_group_id(group.group_id())
        .with_group_instance_id(Some(text(instance)))
        .with_session_timeout_ms(60_000)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    group.wire.call(9, &request).expect("a response")
}

/// SyncGroup with an assignment that has only user data.
fn sync(group: &mut Group, joined: &JoinGroupResponse, user_data: Option<Bytes>) -> ErrorCode {
    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(embedded(&ConsumerProtocolAssignment::default().with_user_data(user_data)));
    let request = SyncGroupRequest::default()
        .with_group_id(group.group_id())
        .with_member_id(joined.member_id.clone())
        .with_generation_id(joined.generation_id)
        .with_assignments(vec![assignment]);
    ErrorCode(group.wire.call(3, &request).expect("a response").error_code)
}

fn heartbeat(group: &mut Group, joined: &JoinGroupResponse) -> ErrorCode {
    let request = HeartbeatRequest::default()
        .with_group_id(group.group_id())
        .with_member_id(joined.member_id.clone())
        .with_generation_id(joined.generation_id);
    ErrorCode(group.wire.call(4, &request).expect("a response").error_code)
}

fn a_classic_member_replaces_a_static_member_of_a_full_group(group: &mut Group) {
    let topic = group.topic("t", 3);
    let [mut a, ..] = ["a", "b", "c"].map(|id| Member::join(group, id, &[&topic]));
    a.restart(group);
    assert_eq!(ErrorCode(join(group, "d", &topic).error_code), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(ErrorCode(join(group, "a", &topic).error_code), ErrorCode::NONE);
}

fn a_group_of_the_maximum_classic_size_is_downgraded(group: &mut Group) {
    let topic = group.topic("t", 1);
    Member::join(group, "a", &[&topic]).restart(group);
    let joined = join(group, "a", &topic);
    assert_eq!(ErrorCode(joined.error_code), ErrorCode::NONE);
    assert_eq!(heartbeat(group, &joined), ErrorCode::NONE);
    assert_eq!(ErrorCode(describe(group).error_code), ErrorCode::GROUP_ID_NOT_FOUND);
}

fn a_downgrade_with_a_stale_assignment_rebalances(group: &mut Group) {
    let (t, u) = (group.topic("t", 1), group.topic("u", 1));
    group.configure("consumer.assignment.interval.ms", LONG_INTERVAL);
    Member::join(group, "a", &[&t]).restart(group);
    assert_eq!(ErrorCode(join(group, "a", &u).error_code), ErrorCode::NONE);
    let request = DescribeGroupsRequest::default().with_groups(vec![group.group_id()]);
    let state = group.wire.call(5, &request).expect("a response").groups.remove(0).group_state;
    assert!(["PreparingRebalance", "CompletingRebalance"].contains(&state.as_str()), "{state}");
}

fn a_classic_member_does_not_inherit_a_pattern(group: &mut Group) {
    let (t, u) = (group.topic("t", 1), group.topic("u", 1));
    Member::join_by_pattern(group, "a", &t).restart(group);
    Member::join(group, "b", &[]);
    join(group, "a", &u);
    let targets =
        describe(group).members.into_iter().flat_map(|member| member.target_assignment.topic_partitions);
    assert_eq!(targets.map(|topic| topic.topic_name.to_string()).collect::<Vec<_>>(), [u]);
}

fn a_classic_member_rejoins_only_for_a_new_assignment(group: &mut Group) {
    let topic = group.topic("t", 2);
    group.configure("consumer.assignment.interval.ms", LONG_INTERVAL);
    let mut a = Member::join(group, "a", &[&topic]);
    let joined = join(group, "b", &topic);
    assert_eq!((sync(group, &joined, None), heartbeat(group, &joined)), (ErrorCode::NONE, ErrorCode::NONE));
    group.configure("consumer.assignment.interval.ms", "0");
    a.beat(group);
    assert_eq!(heartbeat(group, &joined), ErrorCode::REBALANCE_IN_PROGRESS);
}

fn user_data_in_an_assignment_prevents_the_upgrade(group: &mut Group) {
    let topic = group.topic("t", 1);
    let joined = join(group, "a", &topic);
    assert_eq!(sync(group, &joined, Some("sticky".into())), ErrorCode::NONE);
    let refused = Member::new(group, "b", &[&topic]).send(group);
    assert_eq!(ErrorCode(refused.error_code), ErrorCode::GROUP_ID_NOT_FOUND);
}

fn a_malformed_subscription_is_not_taken_for_an_empty_one(group: &mut Group) {
    let topic = group.topic("t", 1);
    let null_topics = Bytes::from_static(&[0, 1, 0xff, 0xff, 0xff, 0xff]);
    let joined = join_with(group, "a", null_topics);
    assert_eq!(sync(group, &joined, None), ErrorCode::NONE);
    assert_eq!(group.delete_offset(&topic), ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC);
    let refused = Member::new(group, "b", &[&topic]).send(group);
    assert_eq!(ErrorCode(refused.error_code), ErrorCode::GROUP_ID_NOT_FOUND);
}
