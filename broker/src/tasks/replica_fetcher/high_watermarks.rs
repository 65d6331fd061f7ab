//! Fetches high watermarks for the consumers that read from this node's followers (KIP-392).
//!
//! ```text
//!   fetcher      ◀── records ──   Fetch: acknowledges them ──▶   stays parked for the next records
//!   this task                     Fetch: asks for no bytes ──▶   returns when they are committed ──▶ consumer
//! ```
//!
//! A fetcher learns a new high watermark only with the next records, or at the end of its long poll. The
//! leader could end that poll as soon as the high watermark moves. But the next record would then have to
//! wait for a new fetch, which costs producers a round trip. So this task requests the high watermark on
//! separate connections, and only while a consumer is waiting for uncommitted records. Its requests run
//! concurrently, so that a partition that commits slowly does not delay the others.
//!
//! This task is only an optimization. If it fails, consumers get their records with the same delay as in
//! Apache Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use net::client::ClientError;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::{FetchRequest, FetchResponse};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use super::Key;
use super::response::is_followed;
use super::session::{FETCH_VERSIONS, FetchSettings, Position};
use crate::clock::millis;
use crate::cluster::peers::Peers;
use crate::context::Context;
use crate::fetch_session::FINAL_EPOCH;
use crate::replica::awaited_commits::Partitions;
use crate::replica::partition::Partition;
use crate::replica::rules::Input;

/// The suffix of the client id in these requests.
pub const HIGH_WATERMARK_CLIENT: &str = "high-watermarks";
/// The maximum number of requests in flight to one leader.
const IN_FLIGHT_MAX: usize = 4;
/// The minimum time between a request that found no newly committed records and its retry, even if
/// `replica.fetch.wait.max.ms` is lower.
const RETRY_MIN_MS: i32 = 100;
/// How long to wait for a response beyond the fetch's maximum wait. The connections are often idle, so a
/// firewall may have dropped them silently.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long this task sends no requests to a leader that has responded with records instead of only a high
/// watermark. Such a leader, for example Apache Kafka, treats the request as an ordinary fetch. Further
/// requests would transfer records twice, because the fetcher receives them too.
const UNSUPPORTED_PAUSE: Duration = Duration::from_secs(60);

/// The partitions in one request. Maps a topic id and partition number to the local replica, and to the fetch
/// position that the request has for it.
type RequestedPartitions = BTreeMap<Key, (Arc<Partition>, Position)>;

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The records of at least one partition are committed.
    Committed,
    Nothing,
    Unsupported,
}

/// Fetches the high watermarks of the partitions that broker `leader` leads. Never returns.
pub(super) async fn run(ctx: Arc<Context>, leader: i32) {
    let peers = Peers::new(
        ctx.config.peer_identity(),
        HIGH_WATERMARK_CLIENT,
        ctx.settings.clone(),
        ctx.metadata.clone(),
    );
    let peers = Arc::new(peers);
    let mut requests: JoinSet<(RequestedPartitions, Outcome)> = JoinSet::new();
    let mut in_flight: BTreeSet<Key> = BTreeSet::new();
    // The partitions whose last request failed or found no newly committed records. They are added to a
    // request for other partitions, because only a few requests may be in flight and each could otherwise
    // occupy one.
    let mut stuck = Partitions::new();

    loop {
        // Wait until a consumer needs a high watermark, or until a request completes. The partitions of a
        // completed request are requested again only if consumers are still waiting for them.
        let mut candidates = tokio::select! {
            awaited = ctx.awaited_commits.take(leader), if requests.len() < IN_FLIGHT_MAX => awaited,
            Some(Ok((requested, outcome))) = requests.join_next() => {
                in_flight.retain(|key| !requested.contains_key(key));
                let partitions = requested.into_iter().map(|(key, (partition, _))| (key, partition));
                let awaited: Partitions = partitions.filter(|(_, partition)| partition.waiters.has_consumers()).collect();
                match outcome {
                    Outcome::Committed => awaited,
                    Outcome::Nothing => {
                        stuck.extend(awaited);
                        Partitions::new()
                    }
                    Outcome::Unsupported => {
                        tokio::time::sleep(UNSUPPORTED_PAUSE).await;
                        awaited
                    }
                }
            }
        };

        // Add the stuck partitions if a request is sent anyway, or if no other request is in flight.
        candidates.retain(|key, _| !in_flight.contains(key));
        if !candidates.is_empty() || requests.is_empty() {
            candidates.append(&mut stuck);
        }

        let requested = positions(candidates, leader);
        if !requested.is_empty() {
            in_flight.extend(requested.keys());
            requests.spawn(fetch_high_watermarks(ctx.clone(), peers.clone(), leader, requested));
        }
    }
}

/// The partitions that still follow `leader` and have uncommitted records, with their positions.
fn positions(partitions: Partitions, leader: i32) -> RequestedPartitions {
    let with_position = |(key, partition): (Key, Arc<Partition>)| {
        let state = partition.lock_unless_stalled()?;
        let position = Position::of(&state, partition.log_start_on_disk(&state), false);
        let is_served = state.role.is_follower() && state.leader == leader && state.hole().is_none();
        drop(state);

        let needs_update =
            is_served && partition.high_watermark() < position.offset && !partition.is_deleted();
        needs_update.then_some((key, (partition, position)))
    };
    partitions.into_iter().filter_map(with_position).collect()
}

/// Sends one request, and applies its response.
async fn fetch_high_watermarks(
    ctx: Arc<Context>,
    peers: Arc<Peers>,
    leader: i32,
    requested: RequestedPartitions,
) -> (RequestedPartitions, Outcome) {
    let settings = FetchSettings::new(ctx.config.node_id, ctx.lifecycle.epoch(), &ctx.settings());
    let max_wait = millis(settings.max_wait_ms.max(RETRY_MIN_MS).into());
    let retry_at = Instant::now() + max_wait;

    let exchange = async {
        let peer = peers.acquire(leader).await?;
        let connection = peer.connection.with_timeout(max_wait + RESPONSE_TIMEOUT);
        let (_, response) =
            connection.request(FETCH_VERSIONS, |version| request(&settings, version, &requested)).await?;
        peer.release();
        Ok::<_, ClientError>(response)
    };
    let outcome = match peers.while_alive(leader, exchange).await {
        Ok(response) => apply(&requested, &response),
        Err(error) => {
            tracing::debug!("high watermarks of leader {leader}: {error}");
            Outcome::Nothing
        }
    };

    // An error may return immediately, so wait before the retry.
    if outcome == Outcome::Nothing {
        sleep_until(retry_at).await;
    }
    (requested, outcome)
}

fn request(settings: &FetchSettings, version: i16, requested: &RequestedPartitions) -> FetchRequest {
    let mut topics: BTreeMap<Uuid, Vec<FetchPartition>> = BTreeMap::new();
    for ((topic, index), (_, position)) in requested {
        topics.entry(*topic).or_default().push(position.in_request(*index, 0));
    }

    let topic = |(id, partitions)| FetchTopic::default().with_topic_id(id).with_partitions(partitions);
    let mut request = FetchRequest::default()
        .with_max_wait_ms(settings.max_wait_ms)
        .with_max_bytes(0)
        .with_session_epoch(FINAL_EPOCH)
        .with_topics(topics.into_iter().map(topic).collect());
    settings.identify(&mut request, version);
    request
}

fn apply(requested: &RequestedPartitions, response: &FetchResponse) -> Outcome {
    let (mut is_committed, mut has_records) = (false, false);
    for topic in &response.responses {
        for data in &topic.partitions {
            has_records |= data.records.as_ref().is_some_and(|records| !records.is_empty());
            if let Some((partition, position)) = requested.get(&(topic.topic_id, data.partition_index)) {
                is_committed |= follow_high_watermark(partition, position, data);
            }
        }
    }

    match (has_records, is_committed) {
        (true, _) => Outcome::Unsupported,
        (false, true) => Outcome::Committed,
        (false, false) => Outcome::Nothing,
    }
}

/// Applies the leader's high watermark, and returns whether it has reached `position`. Errors and diverging
/// logs are ignored here, because the fetcher receives and handles them too.
fn follow_high_watermark(partition: &Partition, position: &Position, data: &PartitionData) -> bool {
    if data.error_code != 0 || data.diverging_epoch.epoch >= 0 {
        return false;
    }
    let Some(mut state) = partition.lock_unless_stalled() else { return false };
    if !is_followed(&state, position.leader_epoch) || state.hole().is_some() {
        return false;
    }

    // Cap the high watermark at the requested offset. The leader has checked for divergence only below that
    // offset.
    let leader_high_watermark = data.high_watermark.min(position.offset);
    partition.step(&mut state, Input::Copied { leader_high_watermark, expiring_end: None });
    data.high_watermark >= position.offset
}
