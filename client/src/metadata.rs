//! The metadata cache: brokers, the controller and partition leaders.
//!
//! [`Metadata`] does no IO. It is updated from responses, invalidated after errors, and reports what must be
//! refreshed.
//!
//! Invariant: of two responses about a partition, the one with the higher leader epoch wins, regardless of
//! their order.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::ErrorCode;
use protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use protocol::messages::{BrokerId, DescribeClusterResponse, MetadataResponse};
use uuid::Uuid;

use crate::error::Error;
use crate::node::Node;

/// A topic and its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// The name.
    pub name: String,
    /// The id. It is zero if the brokers are older than Kafka 2.8.
    pub id: Uuid,
    /// Whether it is an internal topic, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// The partitions, ordered by their index.
    pub partitions: Vec<Partition>,
}

/// The leader and replicas of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    /// The index of the partition in its topic.
    pub index: i32,
    /// The leader's node id; `None` if there is currently no leader.
    pub leader: Option<i32>,
    /// The leader epoch; -1 if the brokers do not report it.
    pub leader_epoch: i32,
    /// All nodes with a replica. The first one is the preferred leader.
    pub replicas: Vec<i32>,
    /// The in-sync replicas (ISR).
    pub isr: Vec<i32>,
    /// The offline replicas.
    pub offline: Vec<i32>,
}

/// The cached metadata of the cluster.
#[derive(Debug)]
pub(crate) struct Metadata {
    max_age: Duration,
    nodes: BTreeMap<i32, Arc<Node>>,
    controller: Option<i32>,
    /// When the nodes were last refreshed; `None` if they must be refreshed.
    read_at: Option<Instant>,
    topics: HashMap<String, Known>,
    /// The topics that this client is not authorized to describe.
    forbidden: HashSet<String>,
    /// The number of Metadata responses applied so far.
    readings: u64,
}

#[derive(Debug)]
struct Known {
    topic: Arc<Topic>,
    read_at: Option<Instant>,
}

impl Metadata {
    pub(crate) fn new(max_age: Duration) -> Self {
        Self {
            max_age,
            nodes: BTreeMap::new(),
            controller: None,
            read_at: None,
            topics: HashMap::new(),
            forbidden: HashSet::new(),
            readings: 0,
        }
    }

    /// A counter that increases with every Metadata response, so that callers can detect updates.
    pub(crate) fn readings(&self) -> u64 {
        self.readings
    }

    /// Applies a Metadata response.
    pub(crate) fn learn(&mut self, response: &MetadataResponse, now: Instant) {
        let nodes = response.brokers.iter();
        let nodes = nodes.map(|b| node(b.node_id, &b.host, b.port, b.rack.as_deref()));
        self.learn_nodes(nodes.collect(), response.controller_id, now);
        self.readings += 1;

        for found in &response.topics {
            let Some(name) = &found.name else { continue };
            if found.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED.code() {
                self.forbidden.insert(name.to_string());
            } else {
                self.forbidden.remove(name.as_str());
            }
            if found.error_code != ErrorCode::NONE.code() {
                self.topics.remove(name.as_str());
                continue;
            }

            let mut topic = topic(found);
            if let Some(known) = self.topics.get(name.as_str()) {
                keep_newer_leaders(&known.topic, &mut topic);
            }
            self.topics.insert(name.to_string(), Known { topic: Arc::new(topic), read_at: Some(now) });
        }
    }

    /// Applies a DescribeCluster response, which controllers serve instead of Metadata.
    pub(crate) fn learn_cluster(&mut self, response: &DescribeClusterResponse, now: Instant) {
        let nodes = response.brokers.iter();
        let nodes = nodes.map(|b| node(b.broker_id, &b.host, b.port, b.rack.as_deref()));
        self.learn_nodes(nodes.collect(), response.controller_id, now);
    }

    fn learn_nodes(&mut self, nodes: Vec<Node>, controller: BrokerId, now: Instant) {
        self.nodes = nodes.into_iter().map(|node| (node.id, Arc::new(node))).collect();
        self.controller = known(controller);
        self.read_at = Some(now);
    }

    /// Returns all known nodes, ordered by id.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.values()
    }

    /// Whether the cached list of nodes is fresh.
    pub(crate) fn has_nodes(&self, now: Instant) -> bool {
        self.is_recent(self.read_at, now)
    }

    /// The node with this id.
    pub(crate) fn node(&self, id: i32) -> Option<Arc<Node>> {
        self.nodes.get(&id).cloned()
    }

    /// The node that accepts controller requests; `None` if it is unknown or stale.
    pub(crate) fn controller(&self, now: Instant) -> Option<Arc<Node>> {
        self.node(self.controller.filter(|_| self.is_recent(self.read_at, now))?)
    }

    /// A cached topic; `None` if it is missing or stale.
    pub(crate) fn topic(&self, name: &str, now: Instant) -> Option<Arc<Topic>> {
        let known = self.topics.get(name).filter(|known| self.is_recent(known.read_at, now));
        known.map(|known| known.topic.clone())
    }

    /// A topic as it was last known, and whether it must be refreshed. One unreachable leader makes its whole
    /// topic stale, and the other partitions must go on meanwhile.
    pub(crate) fn last_known(&self, name: &str, now: Instant) -> Option<(&Topic, bool)> {
        self.topics.get(name).map(|known| (&*known.topic, !self.is_recent(known.read_at, now)))
    }

    /// A topic that was read at or after `since`, and is not stale.
    pub(crate) fn read_since(&self, name: &str, since: Instant, now: Instant) -> Option<Arc<Topic>> {
        self.topic(name, now).filter(|_| self.topics[name].read_at >= Some(since))
    }

    /// Returns whether the topic existed at its last metadata refresh.
    pub(crate) fn has_topic(&self, name: &str) -> bool {
        self.topics.contains_key(name)
    }

    /// The name of the topic with this id. Stale entries are used too, because names never change.
    pub(crate) fn name_of(&self, id: Uuid) -> Option<String> {
        self.topics.values().find(|known| known.topic.id == id).map(|known| known.topic.name.clone())
    }

    /// The leader of a partition and its epoch; `None` if it is unknown or stale.
    pub(crate) fn leader(&self, topic: &str, partition: i32, now: Instant) -> Option<(Arc<Node>, i32)> {
        let topic = self.topic(topic, now)?;
        let partition = topic.partition(partition)?;
        Some((self.node(partition.leader?)?, partition.leader_epoch))
    }

    /// Fails if the client is not authorized to describe this topic.
    pub(crate) fn allowed(&self, topic: &str) -> Result<(), Error> {
        if self.forbidden.contains(topic) {
            let code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            return Err(Error::missing(code, code.message()));
        }
        Ok(())
    }

    /// The error for a partition that still has no leader after a refresh.
    pub(crate) fn no_leader(&self, topic: &str, partition: i32) -> Error {
        let unknown = |what| Error::missing(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, what);
        match self.topics.get(topic).map(|known| known.topic.partition(partition)) {
            None => {
                self.allowed(topic).err().unwrap_or_else(|| unknown(format!("topic {topic} does not exist")))
            }
            Some(None) => unknown(format!("topic {topic} has no partition {partition}")),
            Some(Some(_)) => {
                let what = format!("partition {topic}-{partition} has no leader");
                Error::missing(ErrorCode::LEADER_NOT_AVAILABLE, what)
            }
        }
    }

    /// Marks the controller and the list of nodes as stale.
    pub(crate) fn invalidate_controller(&mut self) {
        self.read_at = None;
    }

    /// Marks the metadata of this topic as stale.
    pub(crate) fn invalidate(&mut self, topic: &str) {
        if let Some(known) = self.topics.get_mut(topic) {
            known.read_at = None;
        }
    }

    fn is_recent(&self, read_at: Option<Instant>, now: Instant) -> bool {
        read_at.is_some_and(|read_at| now.saturating_duration_since(read_at) < self.max_age)
    }
}

impl Topic {
    /// The partition with this index.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// let orders = client.topic("orders").await?;
    /// println!("{:?}", orders.partition(0).and_then(|partition| partition.leader));
    /// # Ok(())
    /// # }
    /// ```
    pub fn partition(&self, index: i32) -> Option<&Partition> {
        let at = self.partitions.binary_search_by_key(&index, |partition| partition.index).ok()?;
        Some(&self.partitions[at])
    }
}

/// Keeps cached partitions that have a higher leader epoch, because a lagging broker reports old leaders.
fn keep_newer_leaders(known: &Topic, new: &mut Topic) {
    if known.id != new.id {
        return;
    }
    for partition in &mut new.partitions {
        match known.partition(partition.index) {
            Some(old) if old.leader_epoch > partition.leader_epoch => partition.clone_from(old),
            _ => {}
        }
    }
}

/// Converts a topic entry of a Metadata response into a [`Topic`].
pub(crate) fn topic(found: &MetadataResponseTopic) -> Topic {
    let mut partitions: Vec<Partition> = found.partitions.iter().map(partition).collect();
    partitions.sort_unstable_by_key(|partition| partition.index);
    Topic {
        name: found.name.as_ref().map(|name| name.to_string()).unwrap_or_default(),
        id: found.topic_id,
        is_internal: found.is_internal,
        partitions,
    }
}

fn partition(found: &MetadataResponsePartition) -> Partition {
    Partition {
        index: found.partition_index,
        leader: known(found.leader_id),
        leader_epoch: found.leader_epoch,
        replicas: ids(&found.replica_nodes),
        isr: ids(&found.isr_nodes),
        offline: ids(&found.offline_replicas),
    }
}

/// Unwraps broker ids.
pub(crate) fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|broker| broker.0).collect()
}

fn known(broker: BrokerId) -> Option<i32> {
    (broker.0 >= 0).then_some(broker.0)
}

/// Builds a [`Node`] from the fields of a response. An out-of-range port becomes 0, so connecting to the node
/// fails.
pub(crate) fn node(id: BrokerId, host: &str, port: i32, rack: Option<&str>) -> Node {
    let port = u16::try_from(port).unwrap_or(0);
    Node { id: id.0, host: host.to_owned(), port, rack: rack.map(str::to_owned) }
}

#[cfg(test)]
mod tests {
    use protocol::StrBytes;
    use protocol::messages::TopicName;
    use protocol::messages::metadata_response::MetadataResponseBroker;

    use super::*;

    const AGE: Duration = Duration::from_secs(300);

    fn answer(leader: i32, epoch: i32) -> MetadataResponse {
        let broker = |id| MetadataResponseBroker::default().with_node_id(BrokerId(id)).with_port(9092);
        let partition = MetadataResponsePartition::default()
            .with_leader_id(BrokerId(leader))
            .with_leader_epoch(epoch)
            .with_replica_nodes(vec![BrokerId(1), BrokerId(2)]);
        let topic = MetadataResponseTopic::default()
            .with_name(Some(TopicName(StrBytes::from_static_str("orders"))))
            .with_partitions(vec![partition]);
        MetadataResponse::default()
            .with_brokers(vec![broker(1), broker(2)])
            .with_controller_id(BrokerId(2))
            .with_topics(vec![topic])
    }

    fn leader(metadata: &Metadata, now: Instant) -> Option<i32> {
        metadata.leader("orders", 0, now).map(|(node, _)| node.id)
    }

    #[test]
    fn older_leader_epoch_does_not_replace_a_newer_one() {
        let now = Instant::now();
        let mut metadata = Metadata::new(AGE);
        assert_eq!(leader(&metadata, now), None);
        metadata.learn(&answer(2, 5), now);
        metadata.learn(&answer(1, 4), now);
        assert_eq!(leader(&metadata, now), Some(2));
        metadata.learn(&answer(1, 6), now);
        assert_eq!(leader(&metadata, now), Some(1));
    }

    #[test]
    fn expired_or_invalidated_metadata_is_not_used() {
        let now = Instant::now();
        let mut metadata = Metadata::new(AGE);
        metadata.learn(&answer(1, 0), now);
        assert_eq!(leader(&metadata, now + AGE), None);
        assert_eq!(metadata.controller(now).unwrap().id, 2);
        metadata.invalidate("orders");
        metadata.invalidate_controller();
        assert_eq!((leader(&metadata, now), metadata.controller(now)), (None, None));
    }

    #[test]
    fn deleted_topic_is_removed_from_the_metadata_cache() {
        let now = Instant::now();
        let mut metadata = Metadata::new(AGE);
        metadata.learn(&answer(1, 0), now);
        let mut deleted = answer(1, 0);
        deleted.topics[0].error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.code();
        metadata.learn(&deleted, now);
        assert_eq!(metadata.topic("orders", now), None);
    }

    #[test]
    fn invalidated_topic_can_still_be_found_by_id() {
        let mut metadata = Metadata::new(AGE);
        let mut found = answer(1, 0);
        found.topics[0].topic_id = Uuid::from_u128(7);
        metadata.learn(&found, Instant::now());
        metadata.invalidate("orders");
        assert_eq!(metadata.name_of(Uuid::from_u128(7)).as_deref(), Some("orders"));
    }

    #[test]
    fn unauthorized_topic_causes_a_non_retriable_authorization_error() {
        let mut metadata = Metadata::new(AGE);
        let mut rejected = answer(1, 0);
        rejected.topics[0].error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED.code();
        metadata.learn(&rejected, Instant::now());
        let error = metadata.no_leader("orders", 0);
        assert!(error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) && !error.is_retriable());
        metadata.learn(&answer(1, 0), Instant::now());
        assert!(metadata.allowed("orders").is_ok());
    }
}
