//! Changes a cluster with Kafka's requests.

use std::collections::BTreeMap;

use client::{
    Admin, Alteration, Client, Committed, Config, ErrorCode, Resource, Result, Topic, TopicPartition,
};

use super::groups::is_share_group;

use crate::problem::Problem;
use crate::source::Change;

/// A change may take longer than a view, but somebody is waiting for it.
pub(super) const TIMEOUTS: [(&str, &str); 4] = [
    ("request.timeout.ms", "15000"),
    ("default.api.timeout.ms", "20000"),
    ("delivery.timeout.ms", "20000"),
    ("max.block.ms", "20000"),
];
/// In DeleteRecords, this stands for the high watermark.
const LOG_END: i64 = -1;

/// Each change has its own client, so that it delays no view and leaves no producer running.
pub(super) async fn apply(mut config: Config, change: Change) -> std::result::Result<(), Problem> {
    config.set_all(TIMEOUTS);
    Box::pin(send(&Client::new(config)?.admin(), change)).await.map_err(|error| match error.code() {
        Some(ErrorCode::NON_EMPTY_GROUP | ErrorCode::UNKNOWN_MEMBER_ID) => {
            Problem::conflict("the group has members; stop its consumers first")
        }
        Some(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC) => {
            Problem::conflict("the group has members that subscribe to the topic; stop its consumers first")
        }
        _ => error.into(),
    })
}

async fn send(admin: &Admin, change: Change) -> Result<()> {
    match change {
        Change::CreateTopic(topic) => admin.create_topics(&[topic]).await?.all().map(drop),
        Change::DeleteTopic(topic) => admin.delete_topics(&[&topic]).await?.all().map(drop),
        Change::SetConfig { topic, name, value } => {
            let alteration = value.map_or(Alteration::Delete, Alteration::Set);
            admin.alter_configs(&[(Resource::Topic(topic), vec![(name, alteration)])]).await?.all().map(drop)
        }
        Change::GrowTopic { topic, partitions } => admin.create_partitions(&topic, partitions, None).await,
        Change::EmptyTopic(topic) => {
            let ends = Vec::from_iter(
                topic.partitions.iter().map(|one| (TopicPartition::new(&topic.name, one.index), LOG_END)),
            );
            admin.delete_records(ends).await.all().map(drop)
        }
        Change::SetOffsets { group, offsets } => set_offsets(admin, &group, offsets).await,
        Change::DeleteOffsets { group, topic } => delete_offsets(admin, &group, &topic).await,
        Change::DeleteGroup(group) => admin.delete_groups(&[&group]).await.all().map(drop),
    }
}

async fn set_offsets(admin: &Admin, group: &str, offsets: BTreeMap<TopicPartition, i64>) -> Result<()> {
    if is_share_group(admin, group).await? {
        return admin.alter_share_starts(group, &offsets).await?.all().map(drop);
    }

    let commit =
        |(partition, offset)| (partition, Committed { offset, leader_epoch: None, metadata: String::new() });
    admin.alter_offsets(group, &offsets.into_iter().map(commit).collect()).await?.all().map(drop)
}

async fn delete_offsets(admin: &Admin, group: &str, topic: &Topic) -> Result<()> {
    if is_share_group(admin, group).await? {
        return admin.delete_share_starts(group, &[&topic.name]).await?.all().map(drop);
    }

    let partitions = topic.partitions.iter().map(|one| TopicPartition::new(&topic.name, one.index));
    admin.delete_offsets(group, &Vec::from_iter(partitions)).await?.all().map(drop)
}
