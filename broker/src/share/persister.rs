//! The persister of KIP-932: sends requests to a partition's share coordinator, on this broker or another.
//!
//! A request is retried if the coordinator moves or does not respond. This is safe because the updates are
//! idempotent.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use coordinator::share::{PartitionState, ShareCoordinator, ShareKey, StateRequest};
use protocol::ErrorCode;
use protocol::messages::TopicName;
use tokio::time::Instant;

use crate::cluster::auto_topics::AutoTopics;
use crate::cluster::peers::Peers;
use crate::metadata_cache::{MetadataCache, SHARE_STATE_TOPIC};

mod remote;

/// How long requests are retried. After that the client gets the error, and retries by itself.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(15);
/// The initial and the maximum retry backoff.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

/// Sends requests to the share coordinator of any share partition.
pub(crate) struct Persister {
    metadata: Arc<MetadataCache>,
    auto_topics: Arc<AutoTopics>,
    /// The coordinator in this broker.
    coordinator: Arc<ShareCoordinator>,
    peers: Peers,
}

/// Maps a topic name and a partition index to the high watermark of that partition.
pub(crate) type EndOffsets = HashMap<(TopicName, i32), i64>;

impl Persister {
    pub(crate) fn new(
        peers: Peers,
        metadata: Arc<MetadataCache>,
        auto_topics: Arc<AutoTopics>,
        coordinator: Arc<ShareCoordinator>,
    ) -> Self {
        Self { metadata, auto_topics, coordinator, peers }
    }

    /// Sends a request to the coordinator of a share partition. Retries for up to [`COORDINATOR_TIMEOUT`]
    /// while the coordinator is unavailable.
    pub(crate) async fn send(
        &self,
        key: &ShareKey,
        request: &StateRequest,
    ) -> Result<PartitionState, ErrorCode> {
        let (deadline, mut backoff) = (Instant::now() + COORDINATOR_TIMEOUT, RETRY_BACKOFF.0);
        loop {
            let response = self.send_once(key, request).await;
            let is_retriable = matches!(
                response,
                Err(ErrorCode::NOT_COORDINATOR
                    | ErrorCode::COORDINATOR_NOT_AVAILABLE
                    | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
                    | ErrorCode::NETWORK_EXCEPTION)
            );
            if !is_retriable || Instant::now() + backoff > deadline {
                return response;
            }

            tokio::time::sleep(backoff).await;
            backoff = (2 * backoff).min(RETRY_BACKOFF.1);
        }
    }

    async fn send_once(&self, key: &ShareKey, request: &StateRequest) -> Result<PartitionState, ErrorCode> {
        match self.leader(key).await? {
            broker if broker == self.peers.node_id => self.coordinator.handle(key, request).await,
            broker => {
                let response = async {
                    let peer = self.peers.acquire(broker).await?;
                    let response = remote::send(&peer.connection, key, request).await?;
                    peer.release();
                    Ok(response)
                };
                self.peers.while_alive(broker, response).await.unwrap_or_else(|error| {
                    tracing::debug!("the share coordinator on broker {broker} is not responding: {error}");
                    Err(ErrorCode::NETWORK_EXCEPTION)
                })
            }
        }
    }

    /// Returns the broker that coordinates a share partition. Creates the share state topic if it does not
    /// exist yet.
    async fn leader(&self, key: &ShareKey) -> Result<i32, ErrorCode> {
        if self.metadata.image().topics.by_name(SHARE_STATE_TOPIC).is_none() {
            self.auto_topics.create(None, &[SHARE_STATE_TOPIC.to_owned()]).await;
        }
        self.peers
            .coordinator(SHARE_STATE_TOPIC, &key.coordinator_key())
            .ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Fetches the end offsets of partitions from their leader. Returns no offsets if the leader does not
    /// respond.
    pub(crate) async fn ends(&self, broker: i32, partitions: &[(TopicName, i32)]) -> EndOffsets {
        let response = async {
            let peer = self.peers.acquire(broker).await?;
            let ends = remote::ends(&peer.connection, partitions).await?;
            peer.release();
            Ok(ends)
        };
        self.peers.while_alive(broker, response).await.unwrap_or_else(|error| {
            tracing::debug!("cannot get end offsets from broker {broker}: {error}");
            EndOffsets::new()
        })
    }
}
