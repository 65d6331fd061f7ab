//! The task that drives a [`Fetcher`]: it owns the connection to the leader, and does the IO and the waiting.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use net::client::{ClientError, ClientLimits, Connection};
use net::monotonic_ms;
use net::tasks::run_blocking;
use protocol::ErrorCode;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{BrokerId, FetchResponse, ListOffsetsRequest, TopicName};
use protocol::versions::ApiKey;
use storage::TopicPartition;
use tokio::sync::mpsc;

use super::fetcher::{Action, Fetcher, Input};
use super::oversized;
use super::response::log_leader_error;
use super::session::FETCH_VERSIONS;
use crate::clock::millis;
use crate::cluster::peers::connection_limits;
use crate::context::Context;

/// The versions of ListOffsets that a follower supports.
const LIST_OFFSETS_VERSIONS: std::ops::RangeInclusive<i16> = 4..=10;
/// How long the fetcher delays its next request while the records from the last response are being synced.
const SYNC_WAIT_MS: i64 = 100;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

type FetchResult = Result<FetchResponse, ClientError>;

/// A request in flight, with its response if that has arrived.
struct InFlight {
    future: Pin<Box<dyn Future<Output = FetchResult> + Send>>,
    result: Option<FetchResult>,
}

/// Replicates the partitions that broker `leader` leads. Never returns.
pub(super) async fn run(ctx: Arc<Context>, leader: i32, mut inputs: mpsc::UnboundedReceiver<Input>) {
    let ctx = &*ctx;
    let mut fetcher = Fetcher::new(leader, ctx);
    let mut link: Option<(Connection, i16)> = None;
    let mut in_flight = VecDeque::new();
    ctx.replicas.leader_contacts.record(leader, monotonic_ms());
    loop {
        // Apply all pending commands first, so that one request covers them.
        let now_ms = monotonic_ms();
        while let Ok(command) = inputs.try_recv() {
            fetcher.step(command, now_ms, ctx);
        }

        // Carry out the next action. If there is none, wait for a response, a command or a deadline.
        let input = match (fetcher.poll(now_ms, ctx), &link) {
            (Some(Action::Connect), _) => {
                connect(ctx, leader).await.map(|opened| Input::Connected(link.insert(opened).1))
            }
            (Some(Action::Disconnect), _) => {
                link = None;
                in_flight = VecDeque::new();
                continue;
            }
            (Some(Action::Fetch(request)), Some((connection, version))) => {
                let connection = connection.clone();
                let version = *version;
                let future = Box::pin(async move { connection.request_in(version, &request).await });
                in_flight.push_back(InFlight { future, result: None });
                continue;
            }
            (Some(Action::ListOffsets { name, leader_epoch }), Some((connection, _))) => {
                range(ctx, connection, &name, leader_epoch).await.map(Input::Offsets)
            }
            (Some(Action::Fetch(_) | Action::ListOffsets { .. }), None) => Err(ClientError::Disconnected),
            (Some(Action::PersistLogStarts(log_dirs)), _) => {
                let mut unwritten = run_blocking(|| ctx.replicas.persist_log_starts(&log_dirs));
                unwritten.retain(|at| !ctx.replicas.dirs()[*at].is_offline());
                Ok(Input::LogStartsPersisted(unwritten))
            }
            (Some(Action::AwaitSyncs(syncs)), _) => {
                let _ = tokio::time::timeout(millis(SYNC_WAIT_MS), syncs.completed()).await;
                continue;
            }
            (None, _) => tokio::select! {
                response = front(&mut in_flight) => {
                    in_flight.pop_front();
                    response.inspect(|_| ctx.replicas.leader_contacts.record(leader, monotonic_ms())).map(Input::Fetched)
                }
                Some(command) = inputs.recv() => Ok(command),
                () = sleep(fetcher.next_deadline().map(|at| at - now_ms)) => continue,
            },
        };

        // Any error ends the connection. If the response was too large, find the partition that must be
        // paused.
        let input = input.unwrap_or_else(|error| {
            tracing::debug!("leader {leader}: {error}");
            let oversized = link.as_ref().and_then(|(connection, version)| {
                Some(oversized::partition_in(connection.oversized_response()?, *version))
            });
            oversized.map_or(Input::Disconnected, Input::Oversized)
        });
        fetcher.step(input, monotonic_ms(), ctx);
    }
}

/// Opens a connection to the leader. Also returns the Fetch version to use.
async fn connect(ctx: &Context, leader: i32) -> Result<(Connection, i16), ClientError> {
    let image = ctx.metadata.image();
    let listener = &ctx.config.inter_broker_listener;
    let broker = image.cluster.broker(leader);
    let endpoint = broker.and_then(|broker| broker.listener(listener)).ok_or(ClientError::Disconnected)?;

    let (client_id, settings) = (format!("broker-{}-fetcher-0", ctx.config.node_id), ctx.settings());
    let limits = ClientLimits {
        request_timeout: millis(i64::from(settings.replica_socket_timeout_ms)),
        waits_while_receiving: true,
        // The leader sends at least one batch, however large it is.
        response_bytes: i32::MAX as usize,
        claims_memory: true,
        ..connection_limits(client_id, &ctx.config.to_brokers, &settings)
    };
    let peer = format!("The partition leader, broker {leader},");
    let connection = Connection::open_to_peer(peer, &endpoint.host, endpoint.port, Arc::new(limits)).await?;

    let version = connection.versions().best(ApiKey::FETCH, FETCH_VERSIONS);
    Ok((connection, version.ok_or(ClientError::UnsupportedVersion { key: ApiKey::FETCH })?))
}

/// Requests the leader's earliest and latest offsets. Returns `None` if the leader responds with an error.
async fn range(
    ctx: &Context,
    connection: &Connection,
    name: &TopicPartition,
    leader_epoch: i32,
) -> Result<Option<(i64, i64)>, ClientError> {
    let mut offsets = [None; 2];
    for (offset, timestamp) in offsets.iter_mut().zip([LATEST, EARLIEST]) {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(name.partition)
            .with_current_leader_epoch(leader_epoch)
            .with_timestamp(timestamp);
        let topic = TopicName(protocol::StrBytes::from_string(name.topic.to_string()));
        let topic = ListOffsetsTopic::default().with_name(topic).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default()
            .with_replica_id(BrokerId(ctx.config.node_id))
            .with_topics(vec![topic]);

        let (_, response) = connection.request(LIST_OFFSETS_VERSIONS, |_| request).await?;
        let found = response.topics.iter().flat_map(|topic| &topic.partitions).next();
        *offset =
            found.filter(|found| succeeded(name, "ListOffsets", found.error_code)).map(|found| found.offset);
    }

    let [latest, earliest] = offsets;
    Ok(earliest.zip(latest))
}

/// Whether the leader responded without an error. Logs the error otherwise.
fn succeeded(name: &TopicPartition, request: &str, error_code: i16) -> bool {
    if error_code != 0 {
        log_leader_error(name, request, ErrorCode(error_code));
    }
    error_code == 0
}

/// Waits for the response to the oldest request. The later requests are polled too, so that they get sent.
/// Never completes if no request is in flight.
async fn front(in_flight: &mut VecDeque<InFlight>) -> FetchResult {
    poll_fn(|cx| {
        for request in in_flight.iter_mut().filter(|request| request.result.is_none()) {
            if let Poll::Ready(result) = request.future.as_mut().poll(cx) {
                request.result = Some(result);
            }
        }

        let first = in_flight.front_mut().and_then(|first| first.result.take());
        first.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

async fn sleep(pause_ms: Option<i64>) {
    match pause_ms {
        Some(pause_ms) => tokio::time::sleep(millis(pause_ms)).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn second_request_is_sent_while_the_first_is_in_flight() {
        let (overtaken, waits) = tokio::sync::oneshot::channel();
        let request = |future| InFlight { future, result: None };
        let first = request(Box::pin(async { waits.await.map_err(|_| ClientError::Disconnected) }));
        let second = request(Box::pin(async {
            overtaken.send(FetchResponse::default().with_session_id(1)).expect("the first waits");
            Ok(FetchResponse::default().with_session_id(2))
        }));
        let mut in_flight = VecDeque::from([first, second]);
        for session_id in 1..=2 {
            let result = front(&mut in_flight).await;
            in_flight.pop_front();
            assert_eq!(result.expect("both are answered").session_id, session_id);
        }
    }
}
