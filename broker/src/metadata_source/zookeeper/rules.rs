//! The [`SourceRules`] of ZooKeeper mode. The broker's metadata can be incomplete or stale: a new controller
//! may name a leader before it has sent all topics, and no heartbeats show whether the broker is still in
//! contact with the controller. So facts that must be certain are read directly from ZooKeeper.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use coordinator::ResponseFuture;
use metadata::image::Gaps;
use metadata::zookeeper::znode::{ConfigZnode, PartitionStateZnode, TopicZnode};
use storage::TopicPartition;

use super::{ZnodeReader, Znodes};
use crate::metadata_source::{Absence, SourceRules};

/// The newest version of the committed offset record that Apache Kafka 3.9 writes. It has no topic id.
const OFFSET_VERSION_OF_3_9: i16 = 3;

pub(super) struct ZnodeRules {
    pub(super) znodes: Arc<dyn ZnodeReader>,
    pub(super) informed_epoch: Arc<AtomicI64>,
}

impl ZnodeRules {
    fn read(&self, paths: impl IntoIterator<Item = String>) -> ResponseFuture<Znodes> {
        ResponseFuture::Later(self.znodes.read(paths.into_iter().collect()))
    }
}

impl SourceRules for ZnodeRules {
    fn offset_version(&self) -> i16 {
        OFFSET_VERSION_OF_3_9
    }

    fn absence(&self) -> Absence {
        Absence::Unconfirmed
    }

    fn lost_topics(&self, names: Vec<String>, gaps: Gaps) -> ResponseFuture<Vec<String>> {
        let paths = names.iter().flat_map(|name| [format!("/config/topics/{name}"), TopicZnode::path(name)]);
        self.read(paths).map(move |znodes| {
            let mut lost = Vec::new();
            for (name, znodes) in names.into_iter().zip(znodes.as_chunks().0) {
                // Deleting a topic removes both its topic znode and its configuration znode. So if only the
                // configuration is left, the topic may have been lost. Count it as lost if this broker also
                // saw it vanish from the metadata, or if the configuration is not empty.
                let [(_, Some(config)), (_, None)] = znodes else { continue };
                if gaps.vanished_topics.contains(&name)
                    || ConfigZnode::decode(&config.data) != Ok(ConfigZnode::default())
                {
                    lost.push(name);
                }
            }
            lost
        })
    }

    // A new registration in ZooKeeper does not show that the controller can reach this broker.
    fn reaches_broker(&self, broker_epoch: i64) -> bool {
        self.informed_epoch.load(Ordering::Acquire) == broker_epoch
    }

    fn confirms_isr(&self, partition: &TopicPartition, replicas: Vec<i32>) -> ResponseFuture<bool> {
        self.read([PartitionStateZnode::path(&partition.topic, partition.partition)]).map(
            move |mut znodes| {
                let state =
                    znodes.pop().and_then(|(_, znode)| PartitionStateZnode::decode(&znode?.data).ok());
                state.is_some_and(|state| replicas.iter().all(|id| state.isr.contains(id)))
            },
        )
    }
}
