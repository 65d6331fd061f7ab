//! Moves the leaders of one topic, and checks that no other leader moves, including the active controller.

use std::collections::BTreeMap;

use client::{Client, Election, Target, TopicPartition};
use protocol::messages::MetadataRequest;

use super::calls::retry;
use super::topics::{ELECTED, PARTITIONS, SHORT_LIVED};
use super::{Deployment, Result};

/// The epoch shows a leader that has left and returned between two checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Leader {
    id: i32,
    epoch: i32,
}

/// The expected leader of each partition, by its name.
#[derive(Default)]
pub(super) struct Leaders(BTreeMap<String, Leader>);

impl Leaders {
    /// Moves each partition of [`ELECTED`] to the next broker.
    pub(super) async fn rotate(&mut self, client: &Client, wave: usize) -> Result {
        let replica = |partition: i32, rank: i32| (wave as i32 + partition + rank) % 3 + 1;
        let replicas = |partition| (0..3).map(|rank| replica(partition, rank)).collect();
        let assignment: BTreeMap<TopicPartition, _> = (0..PARTITIONS)
            .map(|partition| ((ELECTED, partition).into(), Some(replicas(partition))))
            .collect();
        client.admin().alter_reassignments(&assignment).await?.all()?;

        // The metadata decides, because an election reports an error for a leader that is already in place.
        let partitions: Vec<_> = assignment.into_keys().collect();
        retry(async || {
            client.admin().elect_leaders(Election::Preferred, Some(&partitions)).await?;
            let current = partition_leaders(client).await?;
            for partition in 0..PARTITIONS {
                let name = format!("{ELECTED}-{partition}");
                let elected = current.get(&name).filter(|leader| leader.id == replica(partition, 0));
                self.0.insert(name, *elected.ok_or("a preferred replica was not elected")?);
            }
            Ok(())
        })
        .await
    }

    pub(super) async fn check(&mut self, client: &Client, deployment: Deployment) -> Result {
        let mut current = partition_leaders(client).await?;
        current.insert("the cluster".to_owned(), controller(client, deployment).await?);

        for (name, leader) in current {
            let expected = *self.0.entry(name.clone()).or_insert(leader);
            if leader != expected {
                return Err(
                    format!("the leader of {name} moved unasked, from {expected:?} to {leader:?}").into()
                );
            }
        }
        Ok(())
    }
}

/// Always asks the same broker, whose view cannot go backwards.
async fn partition_leaders(client: &Client) -> Result<BTreeMap<String, Leader>> {
    let response = client.call(Target::Node(1), &MetadataRequest::default().with_topics(None)).await?;

    let mut leaders = BTreeMap::new();
    for topic in response.topics {
        let Some(name) = topic.name.filter(|name| !name.starts_with(SHORT_LIVED)) else { continue };
        for partition in topic.partitions {
            let leader = Leader { id: partition.leader_id.0, epoch: partition.leader_epoch };
            leaders.insert(format!("{}-{}", name.as_str(), partition.partition_index), leader);
        }
    }
    Ok(leaders)
}

async fn controller(client: &Client, deployment: Deployment) -> Result<Leader> {
    if deployment == Deployment::ZooKeeper {
        // Clients are not told the controller's epoch.
        let response = client.call(Target::Node(1), &MetadataRequest::default()).await?;
        return Ok(Leader { id: response.controller_id.0, epoch: 0 });
    }

    let quorum = client.admin().describe_quorum().await?;
    Ok(Leader { id: quorum.leader, epoch: quorum.leader_epoch })
}
