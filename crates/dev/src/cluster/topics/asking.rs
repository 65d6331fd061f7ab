//! Runs queries and Kafka requests on the running brokers.
//!
//! Invariant: if a node is frozen or killed during a query, the wait for its response ends immediately.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker::BrokerService;
use broker::reads::LedLog;
use dashboard::log::{Log, Piece, ReadLog, RecordFate};
use futures_util::future::{BoxFuture, join_all};
use metadata::MetadataImage;
use metadata::image::TopicImage;
use protocol::batch::BatchHeader;
use protocol::{Encodable, Request};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::sleep;
use uuid::Uuid;

use crate::cluster::{Cluster, NodeState};
use crate::problem::{Problem, unknown};

/// The timeout for a query to a broker.
pub(in crate::cluster) const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for a request that changes something.
pub(in crate::cluster) const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Logs by topic id and partition. A partition is missing if its leader is not running.
pub(in crate::cluster) type Logs = BTreeMap<(Uuid, i32), Log>;

struct LocalLog(LedLog);

impl ReadLog for LocalLog {
    fn read(&self, offset: i64, max_bytes: usize) -> Option<Piece> {
        let piece = self.0.read(offset, max_bytes)?;
        let (batches, log_start) = (
            if piece.slice.len == 0 { Default::default() } else { piece.slice.read().ok()? },
            piece.log_start,
        );
        let last_stable = piece.first_open_offset();
        let fate = move |batch: &BatchHeader| match () {
            () if piece.is_open(batch) => RecordFate::Open,
            () if piece.is_aborted(batch) => RecordFate::Aborted,
            () => RecordFate::Committed,
        };
        Some(Piece { batches, log_start, last_stable, fate: Box::new(fate) })
    }

    fn offset_at(&self, timestamp: i64) -> Option<i64> {
        self.0.offset_at(timestamp)
    }
}

impl Cluster {
    /// Returns the metadata of [`Self::newest_node`].
    pub(in crate::cluster) fn newest_metadata(&self) -> Result<Arc<MetadataImage>, Problem> {
        Ok(self.newest_broker()?.image())
    }

    /// Returns the broker of [`Self::newest_node`].
    pub(in crate::cluster) fn newest_broker(&self) -> Result<Arc<BrokerService>, Problem> {
        Ok(self.newest_node()?.1)
    }

    /// Returns the id and the broker of the node with the newest metadata. A frozen node is chosen only if none
    /// is running. An isolated one comes next to last, because no client learns what it decides.
    pub(in crate::cluster) fn newest_node(&self) -> Result<(i32, Arc<BrokerService>), Problem> {
        let controller = self.controller().map(|slot| slot.id());
        let known = self.slots.iter().filter_map(|slot| {
            let broker = slot.life.lock().running.as_ref()?.broker.clone();
            // In ZooKeeper mode, the metadata offsets of different brokers cannot be compared, so prefer the
            // broker on the controller's node.
            let offset = if self.setup.has_zookeeper { 0 } else { broker.image().provenance.last_offset };
            let is_running = slot.state() == NodeState::Running;
            let rank = (is_running, !self.is_isolated(slot.id()), offset, controller == Some(slot.id()));
            Some((rank, (slot.id(), broker)))
        });
        let newest = known.max_by_key(|(rank, _)| *rank).map(|(_, node)| node);
        newest.ok_or_else(|| Problem::conflict("all nodes are down; start one"))
    }

    /// Runs `work` on the runtime of a node.
    pub(in crate::cluster) async fn run_on_node<T, F>(
        &self,
        node: i32,
        timeout: Duration,
        work: impl FnOnce(Arc<BrokerService>) -> F,
    ) -> Result<T, Problem>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (sender, result) = oneshot::channel();
        let running = || self.slot(node).ok()?.running().map(|node| (node.runtime, node.broker));
        let (runtime, broker) = running().ok_or_else(|| not_running(node))?;
        let work = work(broker);
        let work = Box::pin(async move { drop(sender.send(work.await)) });
        Box::pin(self.run_on(node, runtime, timeout, work)).await?;
        result.await.map_err(|_| not_running(node))
    }

    /// Sends a Kafka request to a node, without a connection and without authorization.
    pub(in crate::cluster) async fn request_at<Q>(
        &self,
        node: i32,
        version: i16,
        request: Q,
    ) -> Result<Q::Response, Problem>
    where
        Q: Request<Response: Send> + Encodable + Send + 'static,
    {
        let send = async move |broker: Arc<BrokerService>| broker.request(version, request).await;
        self.run_on_node(node, WRITE_TIMEOUT, send)
            .await?
            .map_err(|error| Problem::conflict(error.to_string()))
    }

    async fn run_on(
        &self,
        node: i32,
        runtime: Handle,
        timeout: Duration,
        work: BoxFuture<'static, ()>,
    ) -> Result<(), Problem> {
        let mut task = runtime.spawn(work);
        let mut state = self.slot(node)?.state.subscribe();
        let result = tokio::select! {
            biased;
            done = &mut task => done.map_err(|_| not_running(node)),
            _ = state.wait_for(|state| *state != NodeState::Running) => Err(not_running(node)),
            () = sleep(timeout) => Err(Problem::conflict(format!(
                "node {node} has not responded within {timeout:?}; it may be waiting for a frozen or disconnected node"
            ))),
        };
        task.abort();
        result
    }

    /// Returns the logs of all partitions of these topics, from their leaders.
    pub(in crate::cluster) async fn logs_of(&self, topics: &[Arc<TopicImage>]) -> Logs {
        let mut partitions = Vec::new();
        for topic in topics {
            partitions.extend(topic.partitions.iter().map(|(index, _)| (topic.id, *index)));
        }
        self.partition_logs(&partitions).await
    }

    /// Returns the logs of these partitions, from their current leaders.
    pub(in crate::cluster) async fn partition_logs(&self, partitions: &[(Uuid, i32)]) -> Logs {
        let topics = partitions.iter().map(|(topic, _)| *topic).collect();
        let _no_moves = self.leader_moves.prevent(topics).await;
        let Ok(image) = self.newest_metadata() else { return Logs::new() };

        let mut by_leader: BTreeMap<i32, Vec<(Uuid, i32)>> = BTreeMap::new();
        for &(topic, index) in partitions {
            if let Some(partition) = image.topics.partition(topic, index) {
                by_leader.entry(partition.leader).or_default().push((topic, index));
            }
        }

        // Query the leaders concurrently. If a query fails, its partitions are left out.
        let queries = by_leader.into_iter().map(|(leader, partitions)| {
            self.run_on_node(leader, QUERY_TIMEOUT, |broker| async move {
                let logs = broker.led_logs(&partitions).await;
                partitions
                    .into_iter()
                    .zip(logs)
                    .filter_map(|(key, log)| Some((key, log?)))
                    .map(|(key, log)| {
                        (key, Log { start: log.start, end: log.end, reader: Arc::new(LocalLog(log)) })
                    })
                    .collect::<Vec<_>>()
            })
        });
        join_all(queries).await.into_iter().flatten().flatten().collect()
    }
}

fn not_running(node: i32) -> Problem {
    Problem::conflict(format!("node {node} is not running"))
}

/// Looks up a topic by name, or fails with 404.
pub(in crate::cluster) fn topic_in(image: &MetadataImage, name: &str) -> Result<Arc<TopicImage>, Problem> {
    image.topics.by_name(name).cloned().ok_or_else(|| {
        let known = image.topics.iter().map(|topic| topic.name.as_str());
        Problem::not_found("topic", unknown(name, "not a known topic", known))
    })
}

/// Rejects a partition that the topic does not have.
pub(in crate::cluster) fn check_partition(topic: &TopicImage, partition: i32) -> Result<(), Problem> {
    dashboard::views::topics::check_partition(&topic.name, topic.partitions.len(), partition)
}
