//! Builds the input of the `cluster health` check from the metadata and the states of the nodes. That input
//! is an `operations` snapshot, which is unrelated to the snapshots that a reset restores.

use client::{Reassignment, TopicPartition};
use metadata::image::TopicImage;
use operations::snapshot::{Broker, BrokerState, Partition, Quorum, Snapshot, Topic};
use protocol::diagnosis::Depth;

use crate::cluster::Cluster;
use crate::problem::Problem;

pub(super) async fn read(cluster: &Cluster) -> Result<Snapshot, Problem> {
    let mut snapshot = Snapshot::default();
    let image = cluster.newest_metadata()?;
    for topic in image.topics.iter() {
        let configs = cluster.newest_broker()?.topic_configs(&topic.name);
        let min_isr = configs.iter().find(|config| &*config.name == "min.insync.replicas");
        add_topic(
            &mut snapshot,
            topic,
            min_isr.and_then(|config| config.value.as_ref()?.parse().ok()).unwrap_or(1),
        );
    }

    // A broker is live only if it is unfenced and responds to the request for its log directories.
    for node in cluster.view().nodes {
        let mut broker = Broker {
            state: BrokerState::Absent,
            address: node.address,
            rack: node.rack,
            ..Broker::default()
        };
        let is_in_service = image.cluster.broker(node.id).is_some_and(|registered| !registered.fenced);
        let request = Depth::Dirs.request();
        if is_in_service && let Ok(response) = cluster.request_at(node.id, 4, request).await {
            broker.state = BrokerState::Live;
            broker.set_log_dirs(&response);
        }
        snapshot.brokers.insert(node.id, broker);
    }
    snapshot.measure_partitions();

    match cluster.controller() {
        None => snapshot.controller_error = Some("its node is down or cut off".to_owned()),
        Some(_) if cluster.setup.has_zookeeper => {}
        Some(leader) => {
            let voters =
                Vec::from_iter(cluster.slots().iter().take(cluster.setup.controllers).map(|slot| slot.id()));
            let caught_up = voters.iter().copied().filter(|id| snapshot.is_live(*id)).collect();
            snapshot.quorum = Some(Quorum { leader: leader.id(), voters, caught_up, observers: Vec::new() });
        }
    }
    Ok(snapshot)
}

fn add_topic(snapshot: &mut Snapshot, image: &TopicImage, min_isr: usize) {
    let mut topic =
        Topic { is_internal: broker::reads::is_internal(&image.name), min_isr, ..Topic::default() };
    for (index, state) in image.partitions.iter() {
        let (replicas, isr) = (state.replicas.clone(), state.isr.clone());
        let (adding, removing) = (state.adding_replicas.to_vec(), state.removing_replicas.to_vec());
        if !adding.is_empty() || !removing.is_empty() {
            snapshot.moving.insert(
                TopicPartition::new(image.name.as_str(), *index),
                Reassignment::new(replicas.clone(), adding, removing),
            );
        }
        topic.partitions.insert(*index, Partition { leader: state.leader(), replicas, isr, bytes: 0 });
    }
    snapshot.topics.insert(image.name.to_string(), topic);
}
