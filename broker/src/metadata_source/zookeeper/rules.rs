//! The [`SourceRules`] of ZooKeeper mode. The broker's metadata can be incomplete or stale: a new controller may name a
//! leader before it has sent all topics, and there are no heartbeats. So what must be certain is read from ZooKeeper.

use std::sync::Arc;

use coordinator::Reply;
use metadata::zookeeper::znode::{PartitionStateZnode, TopicZnode};
use protocol::internal_topics::offsets::OFFSETS_TOPIC;
use storage::TopicPartition;

use super::{ZnodeReader, Znodes};
use crate::metadata_source::{Absence, SourceRules};

/// The newest version of an offset's value that Apache Kafka 3.9 writes. It has no topic id.
const OFFSET_VERSION_OF_3_9: i16 = 3;

pub(super) struct ZnodeRules(pub(super) Arc<dyn ZnodeReader>);

impl ZnodeRules {
    fn read(&self, paths: impl IntoIterator<Item = String>) -> Reply<Znodes> {
        Reply::Later(self.0.read(paths.into_iter().collect()))
    }
}

impl SourceRules for ZnodeRules {
    fn offset_version(&self) -> i16 {
        OFFSET_VERSION_OF_3_9
    }

    fn absence(&self) -> Absence {
        Absence::Unconfirmed
    }

    fn deleted(&self, names: Vec<Arc<str>>) -> Reply<Vec<Arc<str>>> {
        // The deletion marker is removed after the topic's znode, so it must be read first.
        let paths =
            names.iter().flat_map(|name| [format!("/admin/delete_topics/{name}"), TopicZnode::path(name)]);
        self.read(paths.chain([TopicZnode::path(OFFSETS_TOPIC)])).map(|mut znodes| {
            // Without the offsets topic, ZooKeeper has lost its data. That does not mean that topics were deleted.
            if znodes.pop().is_none_or(|(_, offsets_topic)| offsets_topic.is_none()) {
                return Vec::new();
            }
            let found = names.into_iter().zip(znodes.as_chunks().0);
            let deleted = found.filter(|(_, [(_, order), (_, topic)])| order.is_some() || topic.is_none());
            deleted.map(|(name, _)| name).collect()
        })
    }

    fn confirms_isr(&self, partition: &TopicPartition, replicas: Vec<i32>) -> Reply<bool> {
        self.read([PartitionStateZnode::path(&partition.topic, partition.partition)]).map(
            move |mut znodes| {
                let state =
                    znodes.pop().and_then(|(_, znode)| PartitionStateZnode::decode(&znode?.data).ok());
                state.is_some_and(|state| replicas.iter().all(|id| state.isr.contains(id)))
            },
        )
    }
}
