//! Changes a cluster with Kafka's requests.

use std::collections::{BTreeMap, BTreeSet};

use client::{
    Admin, Alteration, Client, Committed, Config, Each, ErrorCode, Operation, Resource, Result, Target,
    Topic, TopicPartition,
};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{MetadataRequest, TopicName};

use super::groups::is_share_group;
use crate::problem::Problem;
use crate::source::{Change, UNCONFIRMED, account};

/// A change may take longer than a view, but somebody is waiting for it.
pub(super) const TIMEOUTS: [(&str, &str); 4] = [
    ("request.timeout.ms", "15000"),
    ("default.api.timeout.ms", "20000"),
    ("delivery.timeout.ms", "20000"),
    ("max.block.ms", "20000"),
];
/// In DeleteRecords, this stands for the high watermark.
const LOG_END: i64 = -1;
/// The first versions of Metadata with these fields.
const METADATA_WITH_AUTO_CREATION: i16 = 4;
const METADATA_WITH_OPERATIONS: i16 = 8;

/// Each change has its own client, so that it delays no view and leaves no producer running.
pub(super) async fn apply(mut config: Config, change: Change) -> std::result::Result<(), Problem> {
    config.set_all(TIMEOUTS);
    Box::pin(send(&Client::new(config)?.admin(), change)).await
}

fn explain(error: client::Error) -> Problem {
    let is_timeout = matches!(error, client::Error::TimedOut { .. } | client::Error::Connection { .. })
        || matches!(error.code(), Some(ErrorCode::REQUEST_TIMED_OUT | ErrorCode::COORDINATOR_NOT_AVAILABLE));
    match error.code() {
        Some(ErrorCode::NON_EMPTY_GROUP | ErrorCode::UNKNOWN_MEMBER_ID) => {
            Problem::conflict("the group has members; stop its consumers first")
        }
        Some(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC) => {
            Problem::conflict("the group has members that subscribe to the topic; stop its consumers first")
        }
        _ if is_timeout => Problem::new(504, format!("{UNCONFIRMED}: {}", Problem::from(error))),
        _ => error.into(),
    }
}

fn account_for<T>(results: Result<Each<TopicPartition, T>>) -> std::result::Result<(), Problem> {
    let results = results.map_err(explain)?.into_iter();
    account(results.map(|(name, result)| (name, result.map(drop).map_err(explain))))
}

async fn send(admin: &Admin, change: Change) -> std::result::Result<(), Problem> {
    let sent = match change {
        Change::CreateTopic(topic) => admin.create_topics(&[topic]).await.and_then(Each::all).map(drop),
        Change::DeleteTopic(topic) => admin.delete_topics(&[&topic]).await.and_then(Each::all).map(drop),
        Change::SetConfig { topic, name, value } => {
            let alteration = value.map_or(Alteration::Delete, Alteration::Set);
            let altered = admin.alter_configs(&[(Resource::Topic(topic), vec![(name, alteration)])]).await;
            altered.and_then(Each::all).map(drop)
        }
        Change::GrowTopic { topic, partitions } => admin.create_partitions(&topic, partitions, None).await,
        Change::EmptyTopic(topic) => {
            let ends = Vec::from_iter(
                topic.partitions.iter().map(|one| (TopicPartition::new(&topic.name, one.index), LOG_END)),
            );
            return account_for(Ok(admin.delete_records(ends).await));
        }
        Change::SetOffsets { group, offsets } => {
            check_readable(admin, offsets.keys().map(|name| &name.topic).collect()).await?;
            return account_for(set_offsets(admin, &group, offsets).await);
        }
        Change::DeleteOffsets { group, topic } => delete_offsets(admin, &group, &topic).await,
        Change::DeleteGroup(group) => admin.delete_groups(&[&group]).await.all().map(drop),
    };
    sent.map_err(explain)
}

/// A coordinator would commit the offsets of the topics that the login may read, and refuse only the others.
async fn check_readable(admin: &Admin, topics: BTreeSet<&String>) -> std::result::Result<(), Problem> {
    let request = |version| {
        let named = |name: &&String| {
            MetadataRequestTopic::default().with_name(Some(TopicName((*name).clone().into())))
        };
        MetadataRequest::default()
            .with_topics(Some(topics.iter().map(named).collect()))
            .with_allow_auto_topic_creation(version < METADATA_WITH_AUTO_CREATION)
            .with_include_topic_authorized_operations(version >= METADATA_WITH_OPERATIONS)
    };
    let described = admin.client().call_as(Target::Any, request).await?.body.topics;

    // A broker that does not report the operations sends a negative number.
    let read = 1 << Operation::Read.code();
    let denied = described.iter().filter(|topic| (0..).contains(&topic.topic_authorized_operations));
    let denied = denied.filter(|topic| topic.topic_authorized_operations & read == 0);
    let names = Vec::from_iter(denied.filter_map(|topic| Some(topic.name.as_ref()?.as_str()))).join(", ");
    if names.is_empty() {
        return Ok(());
    }
    Err(Problem::new(403, format!("this login lacks the READ permission on {names}, so nothing was changed")))
}

async fn set_offsets(
    admin: &Admin,
    group: &str,
    offsets: BTreeMap<TopicPartition, i64>,
) -> Result<Each<TopicPartition, ()>> {
    if is_share_group(admin, group).await? {
        return admin.alter_share_starts(group, &offsets).await;
    }

    let commit =
        |(partition, offset)| (partition, Committed { offset, leader_epoch: None, metadata: String::new() });
    admin.alter_offsets(group, &offsets.into_iter().map(commit).collect()).await
}

async fn delete_offsets(admin: &Admin, group: &str, topic: &Topic) -> Result<()> {
    if is_share_group(admin, group).await? {
        return admin.delete_share_starts(group, &[&topic.name]).await?.all().map(drop);
    }

    let partitions = topic.partitions.iter().map(|one| TopicPartition::new(&topic.name, one.index));
    admin.delete_offsets(group, &Vec::from_iter(partitions)).await?.all().map(drop)
}
