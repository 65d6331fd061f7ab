//! The task that fetches from one broker. It keeps the connection and the fetch session, and lives as long as
//! its consumer.
//!
//! After each response it changes the state itself, which usually orders the next fetch at once. So records
//! reach the application without a detour through another task.

use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use net::client::Connection;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::{BrokerId, FetchRequest, FetchResponse};
use protocol::{ErrorCode, StrBytes};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::positions::{FetchJob, FetchTarget, NO_EPOCH};
use super::session::{Changes, Session};
use super::shared::Shared;
use crate::client::timeout_ms;
use crate::connections::Connections;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::{TopicPartition, by_topic};
use crate::retry::{MAX_SILENCE, SILENCE_INTERVAL};
use crate::text::{text, topic_name};

/// The versions of Fetch that identify topics by name.
const VERSIONS: RangeInclusive<i16> = 4..=12;
/// Version 13 identifies topics by id, which keeps a recreated topic from being read at the old one's offset.
const VERSIONS_WITH_IDS: RangeInclusive<i16> = 4..=FIRST_VERSION_WITH_IDS;
const FIRST_VERSION_WITH_IDS: i16 = 13;
/// The first version with `last_fetched_epoch`.
const FIRST_VERSION_WITH_LAST_EPOCH: i16 = 12;
/// The session epoch that closes a session, or fetches without one.
const FINAL_EPOCH: i32 = -1;

pub(super) struct Fetcher {
    shared: Arc<Shared>,
    /// Cancelled when the responses must no longer reach the state.
    ended: CancellationToken,
    connections: Connections,
    connection: Option<(Arc<Node>, Connection)>,
    session: Session,
    rack: StrBytes,
    /// The throttle time of the latest response, which delays the next request.
    throttle_time: Duration,
    /// The last partition that has returned records. A broker fills its response in the order of the request,
    /// so the next request starts after this one (KIP-74).
    last_served: Option<Arc<TopicPartition>>,
    /// The latest response, in the order of the wanted partitions.
    parts: Vec<Option<PartitionData>>,
}

impl Fetcher {
    pub(super) fn new(shared: Arc<Shared>, ended: CancellationToken) -> Self {
        Self {
            ended,
            throttle_time: Duration::ZERO,
            connections: shared.client.new_connections().waiting_while_receiving(),
            connection: None,
            session: Session::default(),
            rack: text(&shared.client.config().client_rack),
            last_served: None,
            parts: Vec::new(),
            shared,
        }
    }

    pub(super) async fn run(mut self, mut requests: mpsc::UnboundedReceiver<FetchJob>) {
        let ended = self.ended.clone();
        let work = async {
            while let Some((node, targets)) = requests.recv().await {
                let fetched = self.fetch(&node, &targets).await;
                let (parts, now) = (fetched.map(|()| &mut self.parts[..]), Instant::now());
                self.shared.update(|state| {
                    if !ended.is_cancelled() {
                        state.fetched(&node, targets, parts, now);
                    }
                });
            }
        };
        ended.run_until_cancelled(work).await;

        if let Some((id, (_, connection))) = self.session.id().zip(self.connection) {
            let request = FetchRequest::default()
                .with_replica_id(BrokerId(-1))
                .with_session_id(id)
                .with_session_epoch(FINAL_EPOCH);
            // A failure is harmless, because the broker can evict an idle session.
            let _ = connection.request(VERSIONS, |_| request).await;
        }
    }

    /// Sends one request, and puts the response into `parts`.
    async fn fetch(&mut self, node: &Arc<Node>, targets: &[FetchTarget]) -> Result<()> {
        self.parts.clear();
        self.parts.resize_with(targets.len(), || None);

        let is_incremental = self.session.is_incremental();
        let response = self.exchange(node, targets).await.inspect_err(|_| self.session.failed())?;
        self.throttle_time = Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or_default());
        if !self.throttle_time.is_zero() {
            self.shared.update(|state| state.throttled(node, self.throttle_time));
        }

        match ErrorCode(response.error_code) {
            ErrorCode::NONE => self.session.on_response(response.session_id),
            // The session was evicted or is out of sync. The next request starts a new one at once. If that one
            // fails too, it needs a backoff.
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND | ErrorCode::INVALID_FETCH_SESSION_EPOCH
                if is_incremental =>
            {
                self.session.is_gone()
            }
            code => {
                self.session.failed();
                return Err(Error::Refused { api: "Fetch", node: node.clone(), code, message: None });
            }
        }

        for topic in response.responses {
            let Some(name) = name_of(targets, topic.topic_id, &topic.topic) else { continue };
            for part in topic.partitions {
                let found = targets.binary_search_by_key(
                    &(name, part.partition_index),
                    |FetchTarget { requested, .. }| {
                        (&requested.partition.topic, requested.partition.partition)
                    },
                );
                let Ok(at) = found else { continue };
                if part.records.as_ref().is_some_and(|records| !records.is_empty()) {
                    self.last_served = Some(targets[at].requested.partition.clone());
                }
                self.parts[at] = Some(part);
            }
        }
        Ok(())
    }

    async fn exchange(&mut self, node: &Arc<Node>, targets: &[FetchTarget]) -> Result<FetchResponse> {
        let open = self.connection.take().filter(|(to, connection)| to == node && connection.is_open());
        let open = match open {
            Some(open) => open,
            None => (node.clone(), self.reporting_silence(node, targets, self.connections.to(node)).await?),
        };
        self.connection = Some(open);

        let mut changes = self.session.next(targets);
        let served = changes
            .updated
            .partition_point(|at| Some(&targets[*at].requested.partition) <= self.last_served.as_ref());
        changes.updated.rotate_left(served);

        let Some((_, connection)) = &self.connection else { return Err(Error::Closed) };
        let versions = if changes.has_ids { VERSIONS_WITH_IDS } else { VERSIONS };
        let response = connection.request(versions, |version| self.request(targets, &changes, version));
        let response = self.reporting_silence(node, targets, response).await;
        let response = response.map(|(_, response)| response).map_err(|error| Error::connection(node, error));
        response.inspect_err(|error| self.shared.client.health().request_failed(error, Instant::now()))
    }

    /// Waits for a step of a fetch, and tells the state for as long as the broker sends nothing. Otherwise a frozen
    /// or unreachable broker would hold its partitions for `request.timeout.ms`.
    async fn reporting_silence<T>(
        &self,
        node: &Node,
        targets: &[FetchTarget],
        step: impl Future<Output = T>,
    ) -> T {
        let receiving = async || match &self.connection {
            Some((_, connection)) => connection.receiving().await,
            None => std::future::pending().await,
        };

        let mut step = pin!(step);
        let mut patience = self.shared.client.config().fetch_max_wait + self.throttle_time + MAX_SILENCE;
        loop {
            tokio::select! {
                biased;
                result = &mut step => return result,
                () = receiving() => patience = MAX_SILENCE,
                () = tokio::time::sleep(patience) => {
                    patience = SILENCE_INTERVAL;
                    self.shared.update(|state| {
                        if !self.ended.is_cancelled() {
                            state.broker_is_silent(node, targets, Instant::now());
                        }
                    });
                }
            }
        }
    }

    fn request(&self, targets: &[FetchTarget], changes: &Changes, version: i16) -> FetchRequest {
        let config = self.shared.client.config();
        let name = |topic: &str| topic_name(if version < FIRST_VERSION_WITH_IDS { topic } else { "" });
        let partition = |at: &usize| {
            let FetchTarget { requested, leader_epoch, offset, last_epoch, max_bytes, .. } = &targets[*at];
            let max_bytes =
                config.max_partition_fetch_bytes.min(i32::try_from(*max_bytes).unwrap_or(i32::MAX));
            FetchPartition::default()
                .with_partition(requested.partition.partition)
                .with_current_leader_epoch(*leader_epoch)
                .with_fetch_offset(*offset)
                .with_last_fetched_epoch(if version < FIRST_VERSION_WITH_LAST_EPOCH {
                    NO_EPOCH
                } else {
                    *last_epoch
                })
                .with_partition_max_bytes(max_bytes)
        };
        let topic_of = |at: &usize| &targets[*at].requested.partition.topic;
        let topics = changes.updated.chunk_by(|a, b| topic_of(a) == topic_of(b)).map(|run| {
            FetchTopic::default()
                .with_topic(name(topic_of(&run[0])))
                .with_topic_id(targets[run[0]].topic)
                .with_partitions(run.iter().map(partition).collect())
        });

        let forgotten = by_topic(changes.forgotten.iter().map(|(partition, id)| (&**partition, *id)));
        let forgotten = forgotten.into_iter().map(|(topic, partitions)| {
            ForgottenTopic::default()
                .with_topic_id(partitions.first().map(|(_, id)| *id).unwrap_or_default())
                .with_topic(name(topic))
                .with_partitions(partitions.into_iter().map(|(index, _)| index).collect())
        });

        let max_wait = targets.first().and_then(|target| target.max_wait).unwrap_or(config.fetch_max_wait);
        let has_rack = targets.first().is_some_and(|target| target.has_rack);
        FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(timeout_ms(max_wait.min(config.fetch_max_wait)))
            .with_min_bytes(config.fetch_min_bytes)
            .with_max_bytes(config.fetch_max_bytes)
            .with_isolation_level(config.isolation_level as i8)
            .with_session_id(changes.id)
            .with_session_epoch(if self.shared.wants_sessions() { changes.epoch } else { FINAL_EPOCH })
            .with_rack_id(if has_rack { self.rack.clone() } else { StrBytes::default() })
            .with_topics(topics.collect())
            .with_forgotten_topics_data(forgotten.collect())
    }
}

/// The name of a response's topic. From version 13 on, the response has only its id.
fn name_of<'a>(targets: &'a [FetchTarget], id: Uuid, name: &str) -> Option<&'a String> {
    let is_meant = |target: &&FetchTarget| {
        if id.is_nil() { target.requested.partition.topic == name } else { target.topic == id }
    };
    targets.iter().find(is_meant).map(|target| &target.requested.partition.topic)
}
