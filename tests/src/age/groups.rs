//! The groups of a wave. Members that read and leave use the client library, and members that vanish send a single request.

use std::collections::BTreeMap;

use client::{Acknowledge, Client, Target};
use protocol::internal_topics::offsets::Subtopology;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::streams_group_heartbeat::Topology;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, GroupId, JoinGroupRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest,
};

use super::Result;
use super::brokers::Brokers;
use super::calls::call;
use super::topics::{EVENTS, PARTITIONS};
use crate::cluster::text;
use crate::wire::name;

const TIMEOUT_MS: i32 = 15_000;
/// Each reset writes a record per partition. This many make `__share_group_state` long enough to be pruned every few minutes.
const SHARE_RESETS: usize = 25;

pub(super) async fn classic(brokers: &Brokers, group: &str) -> Result {
    let client = read_and_leave(brokers, group, "classic").await?;

    // A static member needs no second request to join.
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_group_instance_id(Some(text(group)))
        .with_session_timeout_ms(TIMEOUT_MS)
        .with_rebalance_timeout_ms(TIMEOUT_MS)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("range"))]);
    call(&client, Target::Group(group), &join).await
}

pub(super) async fn consumer(brokers: &Brokers, group: &str) -> Result {
    let client = read_and_leave(brokers, group, "consumer").await?;

    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_member_id(text(group))
        .with_rebalance_timeout_ms(TIMEOUT_MS)
        .with_subscribed_topic_names(Some(vec![name(EVENTS)]))
        .with_topic_partitions(Some(Vec::new()));
    call(&client, Target::Group(group), &join).await
}

async fn read_and_leave(brokers: &Brokers, group: &str, protocol: &str) -> Result<Client> {
    let properties = [("group.id", group), ("group.protocol", protocol), ("auto.offset.reset", "earliest")];
    let client = brokers.client(group, &properties)?;

    let mut consumer = client.consumer()?;
    consumer.subscribe([EVENTS])?;
    consumer.recv().await?;
    consumer.commit().await?;
    consumer.close().await?;
    Ok(client)
}

pub(super) async fn share(brokers: &Brokers, group: &str) -> Result {
    let client = brokers.client(group, &[("group.id", group)])?;
    let starts: BTreeMap<_, _> = (0..PARTITIONS).map(|partition| ((EVENTS, partition).into(), 0)).collect();
    for _ in 0..SHARE_RESETS {
        client.admin().alter_share_starts(group, &starts).await?.all()?;
    }

    let mut consumer = client.share_consumer([EVENTS])?;
    for outcome in [Acknowledge::Accept, Acknowledge::Release, Acknowledge::Reject] {
        let record = consumer.recv().await?;
        consumer.acknowledge(&record, outcome);
    }
    consumer.close().await?;

    let join = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_member_id(text(group))
        .with_subscribed_topic_names(Some(vec![name(EVENTS)]));
    call(&client, Target::Group(group), &join).await
}

pub(super) async fn streams(brokers: &Brokers, group: &str) -> Result {
    let subtopology =
        Subtopology { subtopology_id: "0".into(), source_topics: vec![EVENTS.into()], ..Default::default() };
    let join = StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: group.into(),
        process_id: Some(group.into()),
        rebalance_timeout_ms: TIMEOUT_MS,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    call(&brokers.client(group, &[])?, Target::Group(group), &join).await
}
