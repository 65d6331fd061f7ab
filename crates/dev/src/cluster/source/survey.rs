//! Builds the input of the `cluster health` check from the metadata and the states of the nodes. That input
//! is an `operations` snapshot, which is unrelated to the snapshots that a reset restores.

use client::{Reassignment, TopicPartition};
use metadata::MetadataImage;
use metadata::image::TopicImage;
use operations::snapshot::{Broker, BrokerState, Partition, Quorum, Snapshot, Topic};
use protocol::diagnosis::{Depth, Peer};

use crate::cluster::{Cluster, NodeState, NodeView};
use crate::problem::Problem;

pub(super) async fn read(cluster: &Cluster) -> Result<Snapshot, Problem> {
    let (view_of, image) = cluster.newest_node().map(|(id, broker)| (id, broker.image()))?;
    let mut snapshot = Snapshot { view_of: Some(view_of), ..Snapshot::default() };
    for topic in image.topics.iter() {
        let configs = cluster.newest_broker()?.topic_configs(&topic.name);
        let min_isr = configs.iter().find(|config| &*config.name == "min.insync.replicas");
        add_topic(
            &mut snapshot,
            topic,
            min_isr.and_then(|config| config.value.as_ref()?.parse().ok()).unwrap_or(1),
        );
    }

    for node in cluster.view().nodes {
        let mut broker = Broker {
            state: state_of(cluster, &node, view_of, &image),
            address: node.address,
            rack: node.rack,
            ..Broker::default()
        };
        if broker.state == BrokerState::Live {
            let lacks_zookeeper = cluster.setup.has_zookeeper && !cluster.links.reaches_zookeeper(node.id);
            broker.unreachable_peers.extend(lacks_zookeeper.then_some(Peer::ZooKeeper));
            match cluster.request_at(node.id, 4, Depth::Dirs.request()).await {
                Ok(response) => broker.set_log_dirs(&response),
                Err(problem) => broker.state = BrokerState::Unreachable(problem.detail),
            }
        }
        snapshot.brokers.insert(node.id, broker);
    }
    snapshot.measure_partitions();

    match cluster.controller() {
        None => snapshot.controller_error = Some("its node is down or cut off".to_owned()),
        Some(leader) if !cluster.links.are_up(leader.id(), view_of) => {
            snapshot.controller_error = Some(format!("node {} is cut off", leader.id()));
        }
        Some(_) if !cluster.can_elect() => snapshot.controller_error = Some("none can be elected".to_owned()),
        Some(_) if cluster.setup.has_zookeeper => {}
        Some(leader) => {
            let voters =
                Vec::from_iter(cluster.slots().iter().take(cluster.setup.controllers).map(|slot| slot.id()));
            // A controller needs neither its clients nor its broker.
            let is_running = |id| cluster.slot(id).is_ok_and(|slot| slot.state() == NodeState::Running);
            let follows = |id: &i32| is_running(*id) && cluster.links.are_up(leader.id(), *id);
            let caught_up = voters.iter().copied().filter(follows).collect();
            snapshot.quorum = Some(Quorum { leader: leader.id(), voters, caught_up, observers: Vec::new() });
        }
    }
    Ok(snapshot)
}

/// The state of a node for clients, and for the node `view_of`, whose metadata is `image`.
fn state_of(cluster: &Cluster, node: &NodeView, view_of: i32, image: &MetadataImage) -> BrokerState {
    let is_in_service = image.cluster.broker(node.id).is_some_and(|registered| !registered.fenced);
    match node.state {
        NodeState::Frozen => BrokerState::Unreachable("frozen".to_owned()),
        NodeState::Running if !cluster.links.reaches_clients(node.id) => {
            BrokerState::Unreachable("cut off from clients".to_owned())
        }
        NodeState::Running if is_in_service => BrokerState::Live,
        NodeState::Running if !cluster.links.are_up(node.id, view_of) => {
            BrokerState::Unreachable(format!("cut off from node {view_of}"))
        }
        _ => BrokerState::Absent,
    }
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
