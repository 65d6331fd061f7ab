//! Sends the commit and abort markers of transactions to the leaders of their partitions (WriteTxnMarkers).
//! Markers for partitions that this broker leads are written directly, without a network request.
//!
//! There is usually one request in flight to each broker. Markers that are added in the meantime go into the
//! next request, so many transactions share few requests. The leader responds once all markers of a request
//! are committed. If one slow partition delays the response, the next request is sent without waiting for it.
//!
//! Source: Kafka's `TransactionMarkerChannelManager`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use coordinator::transaction::PendingMarkers;
use coordinator::transaction::markers::{Markers, Piece, Route};
use net::client::{ClientError, Connection};
use protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::api::transactions::write_txn_markers;
use crate::clock::millis;
use crate::cluster::peers::connection_limits;
use crate::context::Context;
use crate::replica::stale_markers;

/// The versions of WriteTxnMarkers that this broker sends. Apache Kafka supports version 2 from release 4.2.
const VERSIONS: std::ops::RangeInclusive<i16> = 1..=2;
/// The backoff before a marker is sent again, or before writing a transaction's completion record is retried.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// If a request takes longer than this, the next request to the same broker is sent without waiting for it.
const SLOW_REQUEST_AFTER: Duration = Duration::from_millis(100);
/// The maximum number of requests in flight to each broker.
const MAX_IN_FLIGHT: usize = 8;

/// The connections to one broker.
#[derive(Default)]
struct ConnectionPool {
    idle: Vec<Connection>,
    in_progress: usize,
    /// When the last request was sent.
    sent: Option<Instant>,
    /// Increases when a request fails. Its markers are then retried on new connections ([`stale_markers`]).
    generation: i64,
}

impl ConnectionPool {
    /// The clock makes a generation later than those of this broker's earlier processes.
    fn abandon_connections(&mut self, wall_ms: i64) {
        self.idle.clear();
        self.generation = wall_ms.max(self.generation + 1);
    }

    fn may_send(&self) -> bool {
        match self.in_progress {
            0 => true,
            some => some < MAX_IN_FLIGHT && self.sent.is_none_or(|sent| sent.elapsed() >= SLOW_REQUEST_AFTER),
        }
    }
}

/// The result of one WriteTxnMarkers request. A successful result includes the connection, so that it can be
/// reused.
struct CompletedRequest {
    broker: i32,
    generation: i64,
    pieces: Vec<Piece>,
    response: Result<(Option<Connection>, WriteTxnMarkersResponse), ClientError>,
}

/// Writes the markers of the received transactions, until cancelled.
pub(crate) async fn run(
    ctx: Arc<Context>,
    mut transactions_rx: mpsc::UnboundedReceiver<PendingMarkers>,
    cancel: CancellationToken,
) {
    let mut sender = Sender {
        ctx,
        markers: Markers::default(),
        pools: HashMap::new(),
        requests: JoinSet::new(),
        unwritten: Vec::new(),
    };

    // Wait until the broker is ready, because routing a marker requires knowing which partitions exist.
    tokio::select! {
        () = cancel.cancelled() => return,
        () = sender.ctx.gate.opened() => {}
    }

    let mut retry_timer = tokio::time::interval(RETRY_BACKOFF);
    retry_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        sender.send();

        // Wait for new transactions, a response or the next retry. Take all queued transactions at once, so
        // that they share requests.
        tokio::select! {
            () = cancel.cancelled() => return,
            Some(transaction) = transactions_rx.recv() => {
                sender.add(transaction);
                while let Ok(transaction) = transactions_rx.try_recv() {
                    sender.add(transaction);
                }
            }
            Some(completed) = sender.requests.join_next() => {
                if let Ok(completed) = completed {
                    sender.handle_response(completed);
                }
            }
            _ = retry_timer.tick(), if sender.has_work() => sender.try_again(),
        }

        sender.complete();
        sender.ctx.metrics.marker_backlog.set(sender.markers.waiting(), sender.unwritten.len());
    }
}

struct Sender {
    ctx: Arc<Context>,
    markers: Markers,
    pools: HashMap<i32, ConnectionPool>,
    requests: JoinSet<CompletedRequest>,
    /// Transactions whose markers are all written, but whose completion record is not in the log yet.
    unwritten: Vec<PendingMarkers>,
}

impl Sender {
    fn add(&mut self, transaction: PendingMarkers) {
        self.markers.add(transaction, &|topic, partition| route(&self.ctx, topic, partition));
    }

    /// Whether anything is waiting to be sent or written: markers that need a retry or are queued behind a
    /// slow request, or completion records that need a retry.
    fn has_work(&self) -> bool {
        self.markers.are_waiting() || !self.unwritten.is_empty()
    }

    /// Looks up the leaders again for the markers that have failed, and retries the unwritten completion
    /// records.
    fn try_again(&mut self) {
        let ctx = &self.ctx;
        let route = |topic: &str, partition| route(ctx, topic, partition);
        self.markers.try_again(&route, |transaction| ctx.transactions.renew(transaction));
        self.unwritten.retain(|transaction| ctx.transactions.finish(transaction).is_err());
    }

    /// Sends a request to each broker that has markers to write.
    fn send(&mut self) {
        let brokers: Vec<i32> = self.markers.brokers().collect();
        for broker in brokers {
            let first = || ConnectionPool { generation: net::wall_ms(), ..ConnectionPool::default() };
            let pool = self.pools.entry(broker).or_insert_with(first);
            if !pool.may_send() {
                continue;
            }

            (pool.in_progress, pool.sent) = (pool.in_progress + 1, Some(Instant::now()));
            let connection = pool.idle.pop();
            let generation = pool.generation;
            let pieces = self.markers.take(broker);
            let (ctx, request) = (self.ctx.clone(), self.markers.request(&pieces));
            self.requests.spawn(async move {
                let response = write_markers(&ctx, broker, generation, connection, request).await;
                CompletedRequest { broker, generation, pieces, response }
            });
        }
    }

    fn handle_response(&mut self, completed: CompletedRequest) {
        let pool = self.pools.entry(completed.broker).or_default();
        pool.in_progress = pool.in_progress.saturating_sub(1);
        let response = match completed.response {
            Ok((connection, response)) => {
                pool.idle.extend(connection.filter(|_| completed.generation == pool.generation));
                Some(response)
            }
            Err(error) => {
                tracing::debug!("cannot write transaction markers to broker {}: {error}", completed.broker);
                pool.abandon_connections(net::wall_ms());
                None
            }
        };

        self.markers.on_response(completed.pieces, response.as_ref());
    }

    /// Writes the completion record of each transaction whose markers are all written.
    fn complete(&mut self) {
        for transaction in self.markers.complete() {
            if let Err(error) = self.ctx.transactions.finish(&transaction) {
                // Only the first failure is logged, because the retries may continue for a long time.
                tracing::warn!(
                    id = &*transaction.id,
                    error = error.name(),
                    "cannot complete a transaction now"
                );
                self.unwritten.push(transaction);
            }
        }
    }
}

/// Finds the broker that must write the marker for a partition.
fn route(ctx: &Context, topic: &str, partition: i32) -> Route {
    let image = ctx.metadata.image();
    let Some(partition) = image.topics.by_name(topic).and_then(|topic| topic.partition(partition)) else {
        return if ctx.metadata.is_deleted(topic, partition) { Route::Deleted } else { Route::Nowhere };
    };
    match image.cluster.broker(partition.leader).filter(|broker| !broker.fenced) {
        Some(leader) => Route::Leader(leader.id),
        None => Route::Nowhere,
    }
}

/// Sends one WriteTxnMarkers request, or handles it locally if `broker` is this broker.
async fn write_markers(
    ctx: &Context,
    broker: i32,
    generation: i64,
    connection: Option<Connection>,
    request: WriteTxnMarkersRequest,
) -> Result<(Option<Connection>, WriteTxnMarkersResponse), ClientError> {
    if broker == ctx.config.node_id {
        let limit = millis(ctx.settings().request_timeout_ms.into());
        let written =
            write_txn_markers::handle(ctx.replicas.clone(), ctx.groups.clone(), None, limit, request);
        return Ok((None, written.await));
    }

    let exchange = async {
        let connection = match connection.filter(Connection::is_open) {
            Some(connection) => connection,
            None => connect(ctx, broker, generation).await?,
        };
        let (_, response) = connection.request(VERSIONS, |_| request).await?;
        Ok((Some(connection), response))
    };

    // Stop waiting if the broker leaves the cluster, so that the markers can go to the new leaders.
    tokio::select! {
        exchange = exchange => exchange,
        () = ctx.metadata.wait_until_fenced(broker) => Err(ClientError::Disconnected),
    }
}

async fn connect(ctx: &Context, broker: i32, generation: i64) -> Result<Connection, ClientError> {
    let image = ctx.metadata.image();
    let registration = image.cluster.broker(broker);
    let endpoint = registration.and_then(|broker| broker.listener(&ctx.config.inter_broker_listener));
    let endpoint = endpoint.ok_or(ClientError::Disconnected)?;
    let client_id = stale_markers::client_id(ctx.config.node_id, generation);
    let limits = connection_limits(client_id, &ctx.config.to_brokers, &ctx.settings());
    Connection::open_to_peer(format!("Broker {broker}"), &endpoint.host, endpoint.port, Arc::new(limits))
        .await
}
