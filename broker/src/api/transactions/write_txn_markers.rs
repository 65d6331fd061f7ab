//! WriteTxnMarkers (key 27), versions 1 and 2: a transaction coordinator ends transactions in partitions that
//! this broker leads.
//!
//! Each partition gets a control batch, and the response is sent when all batches are committed, as with
//! acks=all. In `__consumer_offsets`, the group coordinator writes the marker, and makes the transaction's
//! offsets visible.
//!
//! The log rejects markers from a replaced coordinator (TRANSACTION_COORDINATOR_FENCED), and markers with an
//! old producer epoch (INVALID_PRODUCER_EPOCH). With version 2, it also rejects a duplicate marker that
//! arrives while the producer's next transaction is open.
//!
//! The log recognizes such a duplicate by its epoch (KIP-1228). With transactions v2, a valid marker has a
//! higher producer epoch than the records of the open transaction. A duplicate of the previous transaction's
//! marker has the same epoch as those records. With v1, its [connection](crate::replica::stale_markers) gives a
//! duplicate away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use coordinator::group::{GroupCoordinator, OFFSETS_TOPIC};
use coordinator::{ResponseFuture, TransactionMarker};
use protocol::ErrorCode;
use protocol::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
};
use protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use storage::AppendOrigin;
use storage::validate::{ValidateArgs, validate};
use tokio::time::{Instant, timeout_at};

use crate::api::call::Client;
use crate::clock;
use crate::context::Context;
use crate::replica::acks::{AckEntry, PendingAck};
use crate::replica::manager::ReplicaManager;
use crate::replica::own_append::append_for_all;
use crate::replica::rules::Role;
use crate::replica::stale_markers::MarkerConnection;

/// Fails if the request's connection is too old to be trusted with one of its markers. Closing it makes the
/// coordinator send those that it still needs on a new one.
pub(crate) fn check_connection(
    ctx: &Context,
    client: &Client,
    request: &WriteTxnMarkersRequest,
) -> Result<(), String> {
    let Some(connection) = connection_of(ctx, client) else { return Ok(()) };
    ctx.replicas.marker_connections.is_superseded(connection);

    let markers = request.markers.iter().filter(|marker| !to_marker(marker).has_own_epoch);
    let mut topics = markers.flat_map(|marker| &marker.topics);
    let has_stale = topics.any(|topic| {
        topic.partition_indexes.iter().any(|index| is_stale(&ctx.replicas, connection, &topic.name, *index))
    });
    match has_stale {
        true => {
            Err("its transaction markers may be outdated, so the coordinator must send them again".to_owned())
        }
        false => Ok(()),
    }
}

pub(crate) fn handle_request(
    ctx: &Context,
    client: Client,
    request: WriteTxnMarkersRequest,
) -> impl Future<Output = WriteTxnMarkersResponse> + use<> {
    let limit = clock::millis(ctx.settings().request_timeout_ms.into());
    handle(ctx.replicas.clone(), ctx.groups.clone(), connection_of(ctx, &client), limit, request)
}

fn connection_of(ctx: &Context, client: &Client) -> Option<MarkerConnection> {
    let connection = MarkerConnection::of(&client.client_id, client.connected_ms)?;
    ctx.metadata.image().cluster.broker(connection.coordinator).map(|_| connection)
}

/// Whether a marker for this partition may have been written already, through another connection.
fn is_stale(replicas: &ReplicaManager, connection: MarkerConnection, topic: &str, index: i32) -> bool {
    let Ok(partition) = replicas.by_name(topic, index) else { return false };
    let follows_another_leader = partition.lock_unless_offline().is_ok_and(|state| {
        matches!(&state.role, Role::Leader(own) if own.epoch_start_offset > 0 && connection.predates(own.began_ms))
    });
    follows_another_leader || replicas.marker_connections.is_superseded(connection)
}

/// Writes the markers, and waits up to `limit` for them to be committed. `connection` is `None` if they cannot
/// have been overtaken by a retry.
pub(crate) async fn handle(
    replicas: Arc<ReplicaManager>,
    groups: Arc<GroupCoordinator>,
    connection: Option<MarkerConnection>,
    limit: Duration,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let deadline = Instant::now() + limit;

    // Append all markers before waiting for any, so that they replicate concurrently.
    let mut writer = MarkerWriter { replicas, groups, connection, ack: None };
    let mut written = Vec::new();
    for marker in &request.markers {
        let decided = to_marker(marker);
        for topic in &marker.topics {
            for index in &topic.partition_indexes {
                let outcome = writer.write(decided, &topic.name, *index);
                written.push((marker.producer_id, &topic.name, *index, outcome));
            }
        }
    }

    // One wait covers the markers of all partitions outside `__consumer_offsets`.
    if let Some(ack) = writer.ack {
        // A marker that is not committed by the deadline gets REQUEST_TIMED_OUT below.
        let _ = timeout_at(deadline, ack.completed()).await;
    }

    // Collect the results. The group coordinator's writes are awaited here, with the same deadline.
    let mut results = ResponseBuilder::default();
    for (producer, topic, index, outcome) in written {
        let code = match outcome {
            Written::Rejected(error) => error,
            Written::Committed => ErrorCode::NONE,
            Written::Waits(pending) => pending.result().unwrap_or(ErrorCode::REQUEST_TIMED_OUT),
            Written::InGroup(reply) => match timeout_at(deadline, reply).await {
                Ok(ended) => ended.err().map_or(ErrorCode::NONE, from_group_error),
                Err(_) => ErrorCode::REQUEST_TIMED_OUT,
            },
        };
        results.add(producer, topic, index, code);
    }
    results.response()
}

fn to_marker(marker: &WritableTxnMarker) -> TransactionMarker {
    TransactionMarker {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        coordinator_epoch: marker.coordinator_epoch,
        is_commit: marker.transaction_result,
        has_own_epoch: marker.transaction_version >= 2,
    }
}

/// Maps the group coordinator's own errors to NOT_LEADER_OR_FOLLOWER, which makes the transaction coordinator
/// retry. The transaction coordinator does not expect the original errors in this response.
fn from_group_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::NOT_COORDINATOR => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        error => error,
    }
}

/// The state of one marker in one partition.
enum Written {
    Rejected(ErrorCode),
    Committed,
    /// The marker is appended, and is waiting for the followers.
    Waits(AckEntry),
    /// The group coordinator is writing the marker.
    InGroup(ResponseFuture<Result<(), ErrorCode>>),
}

struct MarkerWriter {
    replicas: Arc<ReplicaManager>,
    groups: Arc<GroupCoordinator>,
    connection: Option<MarkerConnection>,
    /// Collects the results of the markers that wait for replication. `None` until there is such a marker.
    ack: Option<Arc<PendingAck>>,
}

impl MarkerWriter {
    fn write(&mut self, marker: TransactionMarker, topic: &str, index: i32) -> Written {
        // Check again, because an earlier marker of the request may have waited for a disk.
        let connection = self.connection.filter(|_| !marker.has_own_epoch);
        if connection.is_some_and(|connection| is_stale(&self.replicas, connection, topic, index)) {
            return Written::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        if topic == OFFSETS_TOPIC {
            return Written::InGroup(self.groups.end_transaction(index, marker));
        }
        match self.append(marker, topic, index) {
            Ok(Some(pending)) => Written::Waits(pending),
            Ok(None) => Written::Committed,
            Err(error) => Written::Rejected(error),
        }
    }

    fn append(
        &mut self,
        marker: TransactionMarker,
        topic: &str,
        index: i32,
    ) -> Result<Option<AckEntry>, ErrorCode> {
        // As in Kafka, this is the error for every partition that is not on this broker.
        let partition =
            self.replicas.by_name(topic, index).map_err(|_| ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;

        let now_ms = clock::now_ms();
        let mut batch = marker.batch(now_ms);
        let settings = partition.settings();
        let args = settings.validate_args(&partition.name, now_ms);
        validate(&mut batch, &ValidateArgs { origin: AppendOrigin::Coordinator, ..args })
            .map_err(|error| error.code())?;
        append_for_all(&self.replicas, &partition, &mut batch, marker.origin(), now_ms, &mut self.ack)
    }
}

/// The partitions' results, keyed by producer id and then by topic name. The results of several markers for
/// the same producer are merged, because the transaction coordinator reads only one entry per producer.
#[derive(Default)]
struct ResponseBuilder(BTreeMap<i64, BTreeMap<String, Vec<WritableTxnMarkerPartitionResult>>>);

impl ResponseBuilder {
    fn add(&mut self, producer_id: i64, topic: &str, index: i32, code: ErrorCode) {
        let result = WritableTxnMarkerPartitionResult { partition_index: index, error_code: code.code() };
        self.0.entry(producer_id).or_default().entry(topic.to_owned()).or_default().push(result);
    }

    fn response(self) -> WriteTxnMarkersResponse {
        let topic = |(name, partitions)| WritableTxnMarkerTopicResult { name, partitions };
        let markers = self.0.into_iter().map(|(producer_id, topics)| WritableTxnMarkerResult {
            producer_id,
            topics: topics.into_iter().map(topic).collect(),
        });
        WriteTxnMarkersResponse { markers: markers.collect() }
    }
}
