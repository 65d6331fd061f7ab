//! ListOffsets (key 2), version 0, which uses the modification times of segments instead of record
//! timestamps.
//!
//! The response lists the base offsets of the segments that were last modified before the requested time,
//! newest first. The high watermark is treated as one more segment, modified just now. The timestamp -1
//! matches all segments, and -2 only the oldest.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use metadata::authorizer::{Access, Resource};
use net::{Outbox, RequestOutcome, RetainedMemory};
use protocol::acl::Operation;
use protocol::guard::repeats::Repeats;
use protocol::old_versions::list_offsets_v0::{
    ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use protocol::response_parts::{Part, Scope};
use protocol::{Encodable, ErrorCode, guard};

use crate::api::Request;
use crate::api::list_offsets::{DEBUGGING_REPLICA, EARLIEST, LATEST};
use crate::clock;
use crate::connection_state::InjectedError;
use crate::dev_hooks::results;
use crate::metrics::error_codes;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::stall_wait;
use crate::wire::{TopicKey, begin_response};

#[derive(Clone, Copy)]
struct Query {
    timestamp: i64,
    max_offsets: usize,
}

type Found = Result<Vec<i64>, ErrorCode>;

/// Handles a version 0 request. The client needs the Describe permission on each topic.
pub(crate) fn handle_request(request: Request<'_>, _: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = request;
    let body = &frame[header.body_start..];
    let decoded = guard::check(header.api_key, 0, body).and_then(|checked| {
        connection.retained = RetainedMemory::bytes(checked.decoded_bytes);
        guard::decode_checked(0, body)
    });
    let Ok(request) = decoded else {
        return RequestOutcome::Close("undecodable ListOffsets v0 request".to_owned());
    };

    let (replicas, access) = (ctx.replicas.clone(), ctx.access(connection, header.api_key));
    let correlation_id = header.correlation_id;
    let injected_error = connection.injected_error.clone();
    RequestOutcome::Exclusive(Box::pin(async move {
        let response = find_all(&replicas, &access, injected_error.as_deref(), request).await;

        // Report each partition's result to the metrics, the request log and the fault injection rules.
        for topic in &response.topics {
            for found in &topic.partitions {
                let error = ErrorCode(found.error_code);
                let scope = Scope {
                    topic: Some(&topic.name),
                    partition: Some(found.partition_index),
                    ..Scope::default()
                };
                let offset = found.old_style_offsets.first().copied();
                error_codes::record(error);
                results::report_part(Part { scope, topic_id: None, error, offset });
            }
        }

        let mut out = Outbox::new();
        let mark = begin_response(&mut out, correlation_id, false);
        Encodable::encode(&response, out.buffer(), 0).ok()?;
        out.end_frame(mark);
        Some(out)
    }))
}

async fn find_all(
    replicas: &ReplicaManager,
    access: &Access,
    injected_error: Option<&InjectedError>,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let mut response = ListOffsetsResponse::default();
    let mut repeats = Repeats::new();
    for topic in &request.topics {
        let name = &topic.name;
        let may_see = access.may_each(Operation::Describe, Resource::topic(name), topic.partitions.len());
        let key = TopicKey::Name(name.as_str().into());
        let mut partitions = Vec::new();
        for requested in &topic.partitions {
            let index = requested.partition_index;
            let max_offsets = usize::try_from(requested.max_num_offsets).unwrap_or(0);
            let query = Query { timestamp: requested.timestamp, max_offsets };

            // Authorization errors take precedence over lookup errors, so that the response does not reveal
            // whether a topic exists. The request may repeat a partition only a limited number of times,
            // because each entry can return a long list of offsets.
            let found = match (injected_error, replicas.by_name(name, index)) {
                (Some(injected_error), _) if injected_error.affects(&key, index) => Err(injected_error.code),
                _ if !may_see => Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
                _ if query.timestamp < EARLIEST => Err(ErrorCode::UNSUPPORTED_VERSION),
                (_, Err(error)) => Err(error),
                _ if !repeats.allow((name, index)) => Err(ErrorCode::INVALID_REQUEST),
                (_, Ok(partition)) => find(replicas, &partition, request.replica_id, query).await,
            };

            partitions.push(ListOffsetsPartitionResponse {
                partition_index: index,
                error_code: found.as_ref().err().map_or(0, |error| error.code()),
                old_style_offsets: found.unwrap_or_default(),
            });
        }
        response.topics.push(ListOffsetsTopicResponse { name: name.clone(), partitions });
    }
    response
}

async fn find(replicas: &ReplicaManager, partition: &Arc<Partition>, replica_id: i32, query: Query) -> Found {
    stall_wait::wait_briefly_for(replicas, partition).await;

    // While holding the partition's lock, only collect the candidate segments. Their files are examined
    // below, without the lock.
    let (segments, log_end, high_watermark) = {
        let state = partition.lock_unless_hung().filter(|_| !partition.is_offline());
        let state = state.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        if !state.is_leader() && replica_id != DEBUGGING_REPLICA {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let (starts, log_end) = (state.log.segment_starts(), state.log.log_end_offset());
        let segments: Vec<_> = match query.timestamp {
            EARLIEST => starts.take(1).collect(),
            LATEST => starts.rev().take(query.max_offsets).collect(),
            _ => starts.rev().collect(),
        };
        (segments, log_end, partition.offsets(&state).high_watermark)
    };

    // A search by time reads the files' modification times, so it runs on a blocking thread.
    let search = move || offsets_before(&segments, log_end, query);
    let mut offsets = match query.timestamp {
        EARLIEST | LATEST => search(),
        _ => {
            replicas.read_blocking(partition.log_dir(), search).await.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?
        }
    };

    // A consumer must not get offsets beyond the high watermark.
    if replica_id == -1 {
        offsets.iter_mut().for_each(|offset| *offset = high_watermark.min(*offset));
        offsets.dedup();
    }
    Ok(offsets)
}

/// The offsets that match a query. `segments` must be sorted newest first. Only a search by time accesses the
/// segment files.
fn offsets_before(segments: &[(i64, PathBuf)], log_end: i64, query: Query) -> Vec<i64> {
    let is_old = |path: &PathBuf| {
        let written = path.metadata().and_then(|file| file.modified()).ok();
        let written = written.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        written.is_some_and(|time| i64::try_from(time.as_millis()).is_ok_and(|ms| ms <= query.timestamp))
    };

    // The log end offset counts as a segment that was modified just now, unless the newest segment is empty
    // and already starts there.
    let has_end = (query.timestamp == LATEST || query.timestamp >= clock::now_ms())
        && segments.first().is_some_and(|(start, _)| *start < log_end);
    let takes_all = has_end || matches!(query.timestamp, EARLIEST | LATEST);
    let older = segments.iter().skip_while(|(_, path)| !takes_all && !is_old(path)).map(|(start, _)| *start);
    has_end.then_some(log_end).into_iter().chain(older).take(query.max_offsets).collect()
}
