//! Carries out the dashboard's changes with the methods of the control API.

use std::collections::BTreeMap;

use client::{NewTopic, Topic, TopicPartition};
use dashboard::source::{Change, account};
use protocol::ErrorCode;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::{
    DeleteRecordsRequest, DeleteShareGroupOffsetsRequest, GroupId, OffsetDeleteRequest, TopicName,
};

use crate::cluster::topics::check_code;
use crate::cluster::{Cluster, NewOffset, NewOffsets, TargetOffset, TopicWish};
use crate::problem::Problem;

/// In DeleteRecords, this stands for the high watermark.
const LOG_END: i64 = -1;
const DELETE_TIMEOUT_MS: i32 = 5_000;

pub(super) async fn apply(cluster: &Cluster, change: Change) -> Result<(), Problem> {
    match change {
        Change::CreateTopic(NewTopic { name, partitions, replication_factor, configs, .. }) => {
            if cluster.newest_metadata()?.topics.by_name(&name).is_some() {
                return Err(Problem::conflict(format!("Topic {name} already exists")));
            }
            let (partitions, replicas) = (
                (partitions != -1).then_some(partitions),
                (replication_factor != -1).then_some(replication_factor),
            );
            cluster
                .set_topic(&name, &TopicWish { partitions, replicas, configs: Some(configs) })
                .await
                .map(drop)
        }
        Change::DeleteTopic(topic) => cluster.delete_topic(&topic).await.map(drop),
        Change::SetConfig { topic, name, value } => {
            // `set_topic` replaces all overrides, so start from the existing ones.
            let mut configs = cluster.topic(&topic).await?.configs.unwrap_or_default();
            configs.insert(name, value);
            let configs =
                BTreeMap::from_iter(configs.into_iter().filter_map(|(name, value)| Some((name, value?))));
            cluster
                .set_topic(&topic, &TopicWish { configs: Some(configs), ..TopicWish::default() })
                .await
                .map(drop)
        }
        Change::GrowTopic { topic, partitions } => cluster
            .set_topic(&topic, &TopicWish { partitions: Some(partitions), ..TopicWish::default() })
            .await
            .map(drop),
        Change::EmptyTopic(topic) => empty(cluster, topic).await,
        Change::SetOffsets { group, offsets } => {
            let offsets = offsets.into_iter().map(|(name, offset)| NewOffset {
                topic: name.topic,
                partition: Some(name.partition),
                offset: TargetOffset::Exact(offset),
            });
            cluster
                .set_offsets(&group, &NewOffsets { offsets: offsets.collect(), remove_members: true })
                .await
                .map(drop)
        }
        Change::DeleteOffsets { group, topic } => delete_offsets(cluster, &group, &topic).await,
        Change::DeleteGroup(group) => cluster.delete_group(&group).await.map(drop),
    }
}

async fn empty(cluster: &Cluster, topic: Topic) -> Result<(), Problem> {
    let mut by_leader: BTreeMap<i32, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for partition in topic.partitions {
        let leader = partition
            .leader
            .ok_or_else(|| Problem::conflict(format!("partition {} has no leader", partition.index)))?;
        by_leader.entry(leader).or_default().push(
            DeleteRecordsPartition::default().with_partition_index(partition.index).with_offset(LOG_END),
        );
    }

    let mut results = Vec::new();
    for (leader, partitions) in by_leader {
        let name = |index| TopicPartition::new(&topic.name, index);
        let asked = Vec::from_iter(partitions.iter().map(|partition| name(partition.partition_index)));
        let own = DeleteRecordsTopic::default()
            .with_name(TopicName(topic.name.clone().into()))
            .with_partitions(partitions);
        let request =
            DeleteRecordsRequest::default().with_topics(vec![own]).with_timeout_ms(DELETE_TIMEOUT_MS);

        match cluster.request_at(leader, 2, request).await {
            Ok(response) => {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                results.extend(
                    partitions.map(|one| (name(one.partition_index), check_code(one.error_code, None))),
                );
            }
            Err(problem) => results.extend(asked.into_iter().map(|name| (name, Err(problem.clone())))),
        }
    }
    account(results)
}

async fn delete_offsets(cluster: &Cluster, id: &str, topic: &Topic) -> Result<(), Problem> {
    let group = cluster.group_state(id).await?;
    let (group_id, name) = (GroupId(id.to_owned().into()), TopicName(topic.name.clone().into()));

    let codes: Vec<i16> = if group.kind == "share" {
        let own = DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(name);
        let request =
            DeleteShareGroupOffsetsRequest::default().with_group_id(group_id).with_topics(vec![own]);
        let response = cluster.request_at(group.coordinator, 0, request).await?;
        response.responses.iter().map(|topic| topic.error_code).chain([response.error_code]).collect()
    } else {
        let partitions = topic
            .partitions
            .iter()
            .map(|one| OffsetDeleteRequestPartition::default().with_partition_index(one.index));
        let own = OffsetDeleteRequestTopic::default().with_name(name).with_partitions(partitions.collect());
        let request = OffsetDeleteRequest::default().with_group_id(group_id).with_topics(vec![own]);
        let response = cluster.request_at(group.coordinator, 0, request).await?;
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| partition.error_code).chain([response.error_code]).collect()
    };

    for code in codes {
        if matches!(ErrorCode(code), ErrorCode::NON_EMPTY_GROUP | ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC) {
            return Err(Problem::conflict("the group has members; stop its consumers first"));
        }
        check_code(code, None)?;
    }

    // Otherwise the group would still have a lag in the topic, counted from the start of the log.
    cluster.forget_former_topic(id, &topic.name);
    let text = format!("The offsets of group {id:.256} for {} were deleted", topic.name);
    cluster.record_group_event(id, "offsets", &text);
    Ok(())
}
