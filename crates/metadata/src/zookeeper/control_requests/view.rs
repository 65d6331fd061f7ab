//! The part of an image that a broker learns from control requests.

use std::sync::Arc;

use uuid::Uuid;

use super::UNKNOWN_BROKER_EPOCH;
use crate::image::{BrokerRegistration, ClusterImage, MetadataImage, Partitions, TopicImage, TopicsImage};
use crate::partition::PartitionRegistration;

/// Returns the part of `image` that `broker` knows from control requests.
pub fn seen_by(image: &MetadataImage, broker: i32) -> MetadataImage {
    let live = image.cluster.brokers.values().filter(|registration| !registration.fenced);
    let epoch = |id: i32, epoch: i64| if id == broker { epoch } else { UNKNOWN_BROKER_EPOCH };
    let brokers =
        live.map(|known| (known.id, Arc::new(with_epoch(known, epoch(known.id, known.epoch))))).collect();

    let mut topics = TopicsImage::default();
    for topic in image.topics.iter() {
        let initialized = topic.partitions.iter().filter(|(_, partition)| partition.partition_epoch >= 0);
        let partitions = initialized.map(|(id, partition)| (*id, Arc::new(client_view(partition))));
        let partitions: Partitions = partitions.collect();
        if !partitions.is_empty() {
            topics.add(TopicImage { partitions, ..TopicImage::clone(topic) });
        }
    }

    let cluster = ClusterImage { brokers, ..ClusterImage::default() };
    MetadataImage { cluster, topics, ..MetadataImage::empty() }
}

fn with_epoch(registration: &BrokerRegistration, epoch: i64) -> BrokerRegistration {
    BrokerRegistration {
        epoch,
        incarnation_id: Uuid::nil(),
        features: Vec::new(),
        in_controlled_shutdown: false,
        ..registration.clone()
    }
}

fn client_view(partition: &PartitionRegistration) -> PartitionRegistration {
    PartitionRegistration {
        adding_replicas: Vec::new(),
        removing_replicas: Vec::new(),
        leader_recovery_state: Default::default(),
        ..partition.clone()
    }
}
