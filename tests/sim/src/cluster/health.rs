//! Waits until the cluster has recovered, as a careful operator does before the next step.

use std::time::Duration;

use protocol::messages::MetadataResponse;

use super::client::{Client, check};
use super::history;
use super::plan::{Mode, Plan};
use super::work::consumer::{Boundary, fetch, list_offset};
use super::world::{World, back_off, eventually};
use crate::os;

/// A partition whose replicas are all in sync.
#[derive(Debug, PartialEq)]
pub(super) struct InSync {
    pub(super) topic: String,
    pub(super) index: i32,
    pub(super) leader: i32,
    pub(super) replicas: Vec<i32>,
}

/// Waits until every node runs and every replica is in sync. Returns all partitions, those of internal topics too.
pub(super) async fn await_recovery(world: &'static World) -> Vec<InSync> {
    // A delay can outlast its fault, and shrink an ISR that still looks complete.
    tokio::time::sleep(os::remaining_delay()).await;

    let mut client = Client::new(world);
    let partitions = eventually(async || {
        // A broker that has just started may not have reported its losses yet.
        let first = look(&mut client).await?;
        tokio::time::sleep(Duration::from_millis(300)).await;
        let second = look(&mut client).await?;
        if first == second { Ok(second) } else { Err("the leaders keep changing".to_owned()) }
    })
    .await;

    history::note("finds every replica in sync");
    for id in world.plan.nodes() {
        world.nodes.check_writes(id);
        world.nodes.node(id).refetch.recovered();
    }
    partitions
}

async fn look(client: &mut Client) -> Result<Vec<InSync>, String> {
    let world = client.world;
    if let Some(id) = world.plan.nodes().into_iter().find(|id| world.nodes.process(*id).is_none()) {
        return Err(format!("node {id} does not start"));
    }

    let mut views = Vec::new();
    for &broker in &world.plan.brokers {
        let metadata =
            client.metadata_of(broker).await.map_err(|_| format!("broker {broker} does not respond"))?;
        views.push(
            in_sync(world, &metadata).map_err(|problem| format!("broker {broker} says that {problem}"))?,
        );
    }
    views.dedup();
    let Ok([view]) = <[_; 1]>::try_from(views) else {
        return Err("the brokers disagree about the metadata".to_owned());
    };

    check_replicas(client, &view).await?;
    Ok(view)
}

fn in_sync(world: &World, metadata: &MetadataResponse) -> Result<Vec<InSync>, String> {
    if metadata.brokers.len() < world.plan.brokers.len() {
        return Err("a broker is missing".to_owned());
    }

    let mut partitions = Vec::new();
    for (topic, partition) in
        metadata.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |own| (topic, own)))
    {
        let (topic, index) = (topic.name.as_ref().unwrap().to_string(), partition.partition_index);
        let [replicas, isr] = [&partition.replica_nodes, &partition.isr_nodes]
            .map(|ids| ids.iter().map(|id| id.0).collect::<Vec<_>>());
        let leader = partition.leader_id.0;
        if leader < 0 || isr.len() != replicas.len() || !is_replica_count_valid(world.plan, replicas.len()) {
            return Err(format!(
                "{topic}-{index} has the leader {leader}, the replicas {replicas:?} and the ISR {isr:?}"
            ));
        }
        partitions.push(InSync { topic, index, leader, replicas });
    }

    partitions.sort_by(|one, other| (&one.topic, one.index).cmp(&(&other.topic, other.index)));
    match world
        .partitions
        .iter()
        .find(|own| !partitions.iter().any(|found| (&*found.topic, found.index) == **own))
    {
        Some((topic, index)) => Err(format!("{topic}-{index} does not exist")),
        None => Ok(partitions),
    }
}

/// The ISR may be out of date, so this asks each replica whether it has the leader's committed records.
async fn check_replicas(client: &mut Client, partitions: &[InSync]) -> Result<(), String> {
    for InSync { topic, index, leader, replicas } in partitions {
        let end = list_offset(client, *leader, (topic, *index), Boundary::HighWatermark).await;
        let end = end.map_err(|error| format!("the leader of {topic}-{index} returns {error:?}"))?;

        for &replica in replicas {
            // A follower hears of the high watermark a little later than the leader.
            let mut data = fetch(client, replica, (topic, *index), end).await;
            if data.as_ref().is_ok_and(|data| data.high_watermark < end) {
                back_off().await;
                data = fetch(client, replica, (topic, *index), end).await;
            }
            match data.and_then(|data| check(data.error_code).map(|()| data.high_watermark)) {
                Ok(high_watermark) if high_watermark >= end => {}
                found => {
                    return Err(format!(
                        "{topic}-{index} ends at {end}, but broker {replica} returns {found:?}"
                    ));
                }
            }
        }
    }
    Ok(())
}

/// In KRaft mode, as in Apache Kafka, cancelling a redirected reassignment keeps the replicas of the first target.
fn is_replica_count_valid(plan: &Plan, count: usize) -> bool {
    count == plan.replication_factor() || (plan.mode == Mode::KRaft && count > plan.replication_factor())
}
