//! The changes of a broker's own replicas: deleted records, moves between log directories, and aborted
//! transactions.

use metadata::authorizer::Completion;
use metadata::change_log::{Quoted, partition};
use protocol::messages::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, DeleteRecordsRequest, DeleteRecordsResponse,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use super::{Intent, Outcome};
use crate::api::call::Client;
use crate::context::Context;
use crate::replica::stale_markers::MarkerConnection;

/// The endings of the repartition topics of Kafka Streams, which deletes their records as it reads them.
const PURGED_BY_STREAMS: [&str; 3] =
    ["-repartition", "-subscription-registration-topic", "-subscription-response-topic"];

pub(crate) fn delete_records(
    ctx: &Context,
    client: &Client,
    request: &DeleteRecordsRequest,
) -> Option<Completion<DeleteRecordsResponse>> {
    let mut intent = Intent::of(client);
    let is_purged = |name: &str| PURGED_BY_STREAMS.iter().any(|suffix| name.ends_with(suffix));
    for topic in request.topics.iter().filter(|topic| !is_purged(&topic.name)) {
        for asked in &topic.partitions {
            let index = asked.partition_index;
            let Ok(replica) = ctx.replicas.by_name(&topic.name, index) else { continue };
            let start = replica.lock_unless_hung().map(|state| state.log.log_start_offset());
            let target = if asked.offset < 0 { replica.log_end_offset() } else { asked.offset };
            if start.is_some_and(|start| start >= target) {
                continue;
            }

            let start = start.map_or("unknown".to_owned(), |offset| offset.to_string());
            let end =
                if asked.offset < 0 { "the end".to_owned() } else { format!("offset {}", asked.offset) };

            let name = partition(&topic.name, index);
            intent.add(
                &topic.name,
                index,
                format!("Deleted records of {name} up to {end}: its start was {start}"),
            );
        }
    }

    intent.log_after(|response: &DeleteRecordsResponse| {
        let results = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|result| Outcome {
                ending: format!(", and is now {}", result.low_watermark),
                ..Outcome::of(&topic.name, result.partition_index, result.error_code)
            })
        });
        results.collect()
    })
}

pub(crate) fn alter_replica_log_dirs(
    ctx: &Context,
    client: &Client,
    request: &AlterReplicaLogDirsRequest,
) -> Option<Completion<AlterReplicaLogDirsResponse>> {
    let mut intent = Intent::of(client);
    for (dir, topic) in request.dirs.iter().flat_map(|dir| dir.topics.iter().map(move |topic| (dir, topic))) {
        for index in &topic.partitions {
            let Ok(replica) = ctx.replicas.by_name(&topic.name, *index) else { continue };
            let from = ctx.replicas.dirs()[replica.log_dir()].absolute_path();
            if from == dir.path.as_str() {
                continue;
            }

            let name = partition(&topic.name, *index);
            let change =
                format!("Reassigned {name} from directory {} to {}", Quoted(&from), Quoted(&dir.path));
            intent.add(&topic.name, *index, change);
        }
    }

    intent.log_after(|response: &AlterReplicaLogDirsResponse| {
        let results = response.results.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|one| Outcome::of(&topic.topic_name, one.partition_index, one.error_code))
        });
        results.collect()
    })
}

/// Only markers that a tool writes, as `kafka-transactions abort` does, are administrative.
pub(crate) fn write_txn_markers(
    _ctx: &Context,
    client: &Client,
    request: &WriteTxnMarkersRequest,
) -> Option<Completion<WriteTxnMarkersResponse>> {
    if MarkerConnection::of(&client.client_id, client.connected_ms).is_some() {
        return None;
    }

    let mut intent = Intent::of(client);
    for marker in &request.markers {
        let verb = if marker.transaction_result { "Committed" } else { "Aborted" };
        for topic in &marker.topics {
            for index in &topic.partition_indexes {
                let name = partition(&topic.name, *index);
                let change = format!("{verb} the transaction of producer {} in {name}", marker.producer_id);
                intent.add(&topic.name, *index, change);
            }
        }
    }

    intent.log_after(|response: &WriteTxnMarkersResponse| {
        let results = response.markers.iter().flat_map(|marker| &marker.topics).flat_map(|topic| {
            topic.partitions.iter().map(|one| Outcome::of(&topic.name, one.partition_index, one.error_code))
        });
        results.collect()
    })
}
