//! The broker's view of the cluster: the newest metadata image that it has applied.
//!
//! Each request works with one snapshot of the image. The metadata applier publishes a new image only after
//! it has updated the replicas, so a client that sees a topic here can produce to it.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use coordinator::group::TopicLookup;
use coordinator::share::ShareTopics;
use metadata::image::{BrokerRegistration, MetadataImage};
use net::dev::Leniency;
use tokio::sync::watch;
use uuid::Uuid;

use crate::metadata_source::zookeeper::ControllerNode;
use crate::metadata_source::{LogRules, SourceRules};
use crate::wire::{LeaderHint, Leaders, NodeEndpoint};

/// The topic of the group coordinator.
pub(crate) const GROUP_METADATA_TOPIC: &str = "__consumer_offsets";
/// The topic of the transaction coordinator.
pub(crate) const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";
/// The topic of the share coordinator.
pub(crate) const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// Whether the topic is internal. Clients may not write to internal topics.
pub(crate) fn is_internal(topic: &str) -> bool {
    [GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC, SHARE_STATE_TOPIC].contains(&topic)
}

/// How long a response may be delayed while this broker applies the metadata change that the response
/// reports.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// The applied image, and the identity of this broker.
pub(crate) struct MetadataCache {
    pub(crate) node_id: i32,
    pub(crate) cluster_id: String,
    inter_broker_listener: String,
    image: ArcSwap<MetadataImage>,
    /// The image that is being applied, or else the one that was applied last.
    next_image: ArcSwap<MetadataImage>,
    applied: watch::Sender<i64>,
    /// The current controller in ZooKeeper mode, where it is one of the brokers. `None` in KRaft mode.
    controller: Option<watch::Receiver<Option<ControllerNode>>>,
    /// The behavior that differs between the two metadata sources: KRaft's metadata log, and the control
    /// requests of ZooKeeper mode.
    pub(crate) rules: Arc<dyn SourceRules>,
    /// The `dev` settings that make this broker wait for slow nodes and for auto-created topics.
    pub(crate) leniency: Leniency,
}

impl MetadataCache {
    /// Creates a cache with an empty image.
    pub(crate) fn new(node_id: i32, cluster_id: &str, inter_broker_listener: &str) -> Self {
        Self {
            node_id,
            cluster_id: cluster_id.to_owned(),
            inter_broker_listener: inter_broker_listener.to_owned(),
            image: ArcSwap::from_pointee(MetadataImage::empty()),
            next_image: ArcSwap::from_pointee(MetadataImage::empty()),
            applied: watch::Sender::new(-1),
            controller: None,
            rules: Arc::new(LogRules),
            leniency: Leniency::default(),
        }
    }

    /// Sets the controller that responses report to clients in ZooKeeper mode.
    pub(crate) fn with_controller(self, controller: Option<watch::Receiver<Option<ControllerNode>>>) -> Self {
        Self { controller, ..self }
    }

    /// Sets the behavior that is specific to the metadata source (KRaft or ZooKeeper).
    pub(crate) fn with_rules(self, rules: Arc<dyn SourceRules>) -> Self {
        Self { rules, ..self }
    }

    /// The current image.
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// Records the image that is about to be applied. Replicas and coordinators act on it before it is
    /// published.
    pub(crate) fn announce(&self, image: Arc<MetadataImage>) {
        self.next_image.store(image);
    }

    /// Whether a partition has been deleted. The caller must know that the partition has existed.
    ///
    /// This checks the image that is being applied as well as the published one. A partition that is just
    /// being created is not in the published image yet, and would otherwise look deleted.
    pub(crate) fn is_deleted(&self, topic: &str, partition: i32) -> bool {
        let lacks = |image: &MetadataImage| {
            image.topics.by_name(topic).is_none_or(|topic| topic.partition(partition).is_none())
        };
        lacks(&self.next_image.load()) && lacks(&self.image.load())
    }

    /// Makes an image visible to request handlers. It must already have been applied to the replicas.
    pub(crate) fn publish(&self, image: Arc<MetadataImage>) {
        let offset = image.provenance.last_offset;
        self.image.store(image);
        self.applied.send_replace(offset);
    }

    /// Subscribes to metadata changes. The receiver's value is the last applied offset.
    pub(crate) fn changed(&self) -> watch::Receiver<i64> {
        self.applied.subscribe()
    }

    /// The last metadata offset that was applied.
    pub(crate) fn applied_offset(&self) -> i64 {
        *self.applied.borrow()
    }

    /// Waits until this broker has applied the metadata up to `offset`, so that a client can use a change as
    /// soon as it gets the response. The wait has a timeout, because the change is already committed, and the
    /// client should get its response even if a disk hangs or the metadata does not arrive.
    pub(crate) async fn wait_for(&self, offset: i64) {
        let mut applied = self.applied.subscribe();
        let reached = applied.wait_for(|applied| *applied >= offset);
        if tokio::time::timeout(APPLY_TIMEOUT, reached).await.is_err() {
            let limit = APPLY_TIMEOUT.as_secs();
            tracing::warn!(
                "metadata offset {offset} is committed, but this broker has not applied it after {limit} s"
            );
        }
    }

    /// Waits until `condition` is true for the applied image.
    pub(crate) async fn wait_until(&self, condition: impl Fn(&MetadataImage) -> bool) {
        // The sender lives as long as `self`, so the wait cannot fail.
        let _ = self.applied.subscribe().wait_for(|_| condition(&self.image.load())).await;
    }

    /// Waits until the controller has fenced or unregistered a broker.
    ///
    /// A dead broker may keep its connections open, for example if its process is frozen, so a request to it
    /// may never complete. A caller should therefore stop waiting for the response when this returns, and
    /// retry with the broker that has taken over.
    pub(crate) async fn wait_until_fenced(&self, id: i32) {
        self.wait_until(|image| image.cluster.broker(id).is_none_or(|broker| broker.fenced)).await;
    }

    /// Waits until this broker has applied everything up to `offset`, however long that takes.
    pub(crate) async fn wait_until_applied(&self, offset: i64) {
        // The sender lives as long as `self`, so the wait cannot fail.
        let _ = self.applied.subscribe().wait_for(|applied| *applied >= offset).await;
    }

    /// The controller id to put in a response, or -1 if there is none. In KRaft mode any live broker will do,
    /// because all brokers forward requests to the controller (KIP-590). This broker reports itself if it is
    /// live.
    pub(crate) fn controller_id(&self, image: &MetadataImage) -> i32 {
        if let Some(controller) = &self.controller {
            return controller.borrow().as_ref().map_or(-1, |controller| controller.id);
        }
        let own_id = image.cluster.broker(self.node_id).filter(|b| !b.fenced).map(|b| b.id);
        own_id.or_else(|| Self::alive(image).map(|b| b.id).next()).unwrap_or(-1)
    }

    /// Whether a replica on broker `id` may join an ISR. The broker must be registered with this epoch,
    /// unfenced and not shutting down (KIP-841, KIP-903). The epochs are not compared if either is unknown
    /// (-1).
    pub(crate) fn may_join_isr(&self, id: i32, epoch: i64) -> bool {
        let image = self.image.load();
        image.cluster.broker(id).is_some_and(|broker| {
            broker.is_active() && ([epoch, broker.epoch].contains(&-1) || broker.epoch == epoch)
        })
    }

    /// Whether a leader that has lost records can hand its leadership to another replica.
    ///
    /// In KRaft mode, the leader steps down by reporting the replica's log directory as lost. That requires a
    /// metadata version that supports directory assignment. In ZooKeeper mode it is always possible, because
    /// the leader steps down by registering its broker again.
    pub(crate) fn can_hand_over(&self) -> bool {
        let version = self.image.load().features.metadata_version();
        self.is_zookeeper_mode() || version.is_directory_assignment_supported()
    }

    /// Whether the controller tracks eligible leader replicas (KIP-966). Only then does the controller remove
    /// the last member of an ISR after a crash.
    pub(crate) fn has_elr(&self) -> bool {
        self.image.load().features.level(protocol::features::ELR_VERSION) > 0
    }

    /// Whether this broker gets its metadata from control requests, as in ZooKeeper mode.
    pub(crate) fn is_zookeeper_mode(&self) -> bool {
        self.controller.is_some()
    }

    /// Whether broker `id` serves clients and is in this rack.
    pub(crate) fn is_in_rack(&self, id: i32, rack: &str) -> bool {
        let image = self.image.load();
        image.cluster.broker(id).is_some_and(|broker| !broker.fenced && broker.rack.as_deref() == Some(rack))
    }

    /// The brokers that clients may use: all that are not fenced.
    pub(crate) fn alive(image: &MetadataImage) -> impl Iterator<Item = &Arc<BrokerRegistration>> {
        image.cluster.brokers.values().filter(|broker| !broker.fenced)
    }

    /// Returns a lookup for partition leaders and their addresses on `listener`.
    pub(crate) fn leaders<'a>(&'a self, listener: &'a str) -> impl Leaders {
        ListenerLeaders { image: &self.image, listener }
    }

    /// The addresses at which this broker reaches other brokers.
    pub(crate) fn inter_broker_endpoints(&self, ids: &[i32]) -> Vec<NodeEndpoint> {
        self.leaders(&self.inter_broker_listener).node_endpoints(ids)
    }
}

struct ListenerLeaders<'a> {
    image: &'a ArcSwap<MetadataImage>,
    listener: &'a str,
}

impl Leaders for ListenerLeaders<'_> {
    fn leader_of(&self, name: Option<&str>, id: Option<Uuid>, partition: i32) -> Option<LeaderHint> {
        let image = self.image.load();
        let topic = match (name, id) {
            (Some(name), _) => image.topics.by_name(name)?,
            (None, Some(id)) => image.topics.by_id(id)?,
            (None, None) => return None,
        };
        let registration = topic.partition(partition)?;
        (registration.leader >= 0)
            .then_some(LeaderHint { id: registration.leader, epoch: registration.leader_epoch })
    }

    fn node_endpoints(&self, ids: &[i32]) -> Vec<NodeEndpoint> {
        let image = self.image.load();
        let mut ids = ids.to_vec();
        ids.sort_unstable();
        ids.dedup();
        ids.iter()
            .filter_map(|id| {
                let broker = image.cluster.broker(*id)?;
                let endpoint = broker.listener(self.listener)?;
                Some(NodeEndpoint {
                    node_id: *id,
                    host: endpoint.host.clone(),
                    port: i32::from(endpoint.port),
                    rack: broker.rack.clone(),
                })
            })
            .collect()
    }
}

impl ShareTopics for MetadataCache {
    fn has_partition(&self, topic: Uuid, partition: i32) -> bool {
        self.image().topics.by_id(topic).is_some_and(|topic| topic.partition(partition).is_some())
    }

    /// Returns false until the first metadata has arrived, because the empty image would make every topic
    /// look deleted.
    fn is_topic_deleted(&self, id: Uuid) -> bool {
        let image = self.next_image.load();
        image.provenance.last_offset >= 0 && image.topics.by_id(id).is_none()
    }
}

impl TopicLookup for MetadataCache {
    fn partition_count(&self, topic: &str) -> Option<i32> {
        self.image().topics.by_name(topic).and_then(|t| i32::try_from(t.partitions.len()).ok())
    }

    fn metadata(&self) -> Arc<MetadataImage> {
        self.image()
    }

    fn rules(&self) -> Arc<dyn SourceRules> {
        self.rules.clone()
    }
}

#[cfg(test)]
mod tests {
    use metadata::delta::MetadataDelta;
    use protocol::records::{PartitionRecord, Record, TopicRecord};

    use super::*;

    #[test]
    fn partition_that_is_being_created_is_not_reported_as_deleted() {
        let topic_id = Uuid::from_u128(1);
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id,
            replicas: vec![1],
            isr: vec![1],
            leader: 1,
            directories: vec![Uuid::from_u128(1000)],
            ..PartitionRecord::default()
        };
        let records =
            [Record::Topic(TopicRecord { name: "t".into(), topic_id }), Record::Partition(partition)];
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        delta.replay_all(&records).unwrap();
        let (with, without) = (Arc::new(delta.after().clone()), Arc::new(MetadataImage::empty()));
        let cache = MetadataCache::new(1, "", "");
        cache.announce(with.clone());
        assert!(!cache.is_deleted("t", 0) && cache.is_deleted("t", 1));
        cache.publish(with);
        cache.announce(without.clone());
        cache.publish(without);
        assert!(cache.is_deleted("t", 0));
    }

    #[test]
    fn no_topic_is_reported_as_deleted_before_metadata_arrives() {
        let cache = MetadataCache::new(1, "cluster", "PLAINTEXT");
        assert!(!cache.is_topic_deleted(Uuid::from_u128(7)));
        let mut image = MetadataImage::empty();
        image.provenance.last_offset = 1;
        cache.announce(Arc::new(image));
        assert!(cache.is_topic_deleted(Uuid::from_u128(7)));
    }
}
