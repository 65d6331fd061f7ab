//! ListOffsets (key 2), version 0. It knows no timestamps of records, only segments.
//!
//! The response has the first offsets of the segments that were last written before a time, the newest first. The high
//! watermark counts as a segment of this moment. -1 means any time, and -2 the oldest segment.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use metadata::authorizer::{Access, Resource};
use net::{Kept, Outbox, RequestOutcome};
use protocol::acl::Operation;
use protocol::guard::repeats::Repeats;
use protocol::response_parts::{Part, Scope};
use protocol::{ErrorCode, guard};

use crate::api::Request;
use crate::api::list_offsets::{DEBUGGING_REPLICA, EARLIEST, LATEST};
use crate::clock;
use crate::connection_state::Refusal;
use crate::hooks::results;
use crate::metrics::error_codes;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::stall_wait;
use crate::wire::{FieldReader, FieldWriter, TopicKey, begin_response};

#[derive(Clone, Copy)]
struct Asked {
    index: i32,
    timestamp: i64,
    max_offsets: usize,
}

type Topics = Vec<(String, Vec<Asked>)>;
type Found = Result<Vec<i64>, ErrorCode>;

/// Handles the request. It needs Describe on each topic.
pub(crate) fn answer(request: Request<'_>, _: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = request;
    let Some((replica_id, topics, memory)) = read(&frame[header.body_start..]) else {
        return RequestOutcome::Close("undecodable ListOffsets v0 request".to_owned());
    };
    connection.kept = Kept::bytes(memory);
    let (replicas, access) = (ctx.replicas.clone(), ctx.access(connection, header.api_key));
    let correlation_id = header.correlation_id;
    let refusal = connection.refusal.clone();
    RequestOutcome::Exclusive(Box::pin(async move {
        let mut found =
            find_all(&replicas, &access, refusal.as_deref(), replica_id, &topics).await.into_iter();
        let mut out = Outbox::new();
        let mark = begin_response(&mut out, correlation_id, false);
        let mut w = FieldWriter::new(out.buffer(), false);
        w.array(topics.len());
        for (name, partitions) in &topics {
            w.string(name);
            w.array(partitions.len());
            for (asked, found) in partitions.iter().zip(found.by_ref()) {
                let error = found.as_ref().err().copied().unwrap_or(ErrorCode::NONE);
                error_codes::note(error);
                w.i32(asked.index);
                w.i16(error.code());
                let offsets = found.unwrap_or_default();
                let scope = Scope { topic: Some(name), partition: Some(asked.index), ..Scope::default() };
                results::note_part(Part { scope, topic_id: None, error, offset: offsets.first().copied() });
                w.array(offsets.len());
                offsets.into_iter().for_each(|offset| w.i64(offset));
            }
        }
        out.end_frame(mark);
        Some(out)
    }))
}

/// The replica id, the topics, and their memory. `None` if the request is malformed, or too large for its length.
fn read(body: &[u8]) -> Option<(i32, Topics, usize)> {
    let mut fields = FieldReader::new(body, 0, false);
    let (replica_id, mut topics) = (fields.i32()?, Topics::new());
    let limit = guard::max_decoded(body.len());
    let mut spare = limit;
    for _ in 0..fields.array()? {
        let (name, mut partitions) = (fields.string()??, Vec::new());
        spare = spare.checked_sub(size_of::<(String, Vec<Asked>)>() + name.len())?;
        for _ in 0..fields.array()? {
            spare = spare.checked_sub(size_of::<(Asked, Found)>())?;
            let (index, timestamp) = (fields.i32()?, fields.i64()?);
            partitions.push(Asked {
                index,
                timestamp,
                max_offsets: usize::try_from(fields.i32()?).unwrap_or(0),
            });
        }
        topics.push((name.to_owned(), partitions));
    }
    Some((replica_id, topics, limit - spare))
}

async fn find_all(
    replicas: &ReplicaManager,
    access: &Access,
    refusal: Option<&Refusal>,
    replica_id: i32,
    topics: &Topics,
) -> Vec<Found> {
    let (mut found, mut repeats) = (Vec::new(), Repeats::new());
    for (name, partitions) in topics {
        let may_see = access.may_each(Operation::Describe, Resource::topic(name), partitions.len());
        let key = TopicKey::Name(name.as_str().into());
        for asked in partitions {
            if let Some(refusal) = refusal.filter(|refusal| refusal.hits(&key, asked.index)) {
                found.push(Err(refusal.code));
                continue;
            }
            found.push(match replicas.by_name(name, asked.index) {
                _ if !may_see => Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
                _ if asked.timestamp < EARLIEST => Err(ErrorCode::UNSUPPORTED_VERSION),
                Err(error) => Err(error),
                Ok(_) if !repeats.allow((name, asked.index)) => Err(ErrorCode::INVALID_REQUEST),
                Ok(partition) => find(replicas, &partition, replica_id, *asked).await,
            });
        }
    }
    found
}

async fn find(replicas: &ReplicaManager, partition: &Arc<Partition>, replica_id: i32, asked: Asked) -> Found {
    stall_wait::wait_briefly_for_dir(replicas, partition.log_dir()).await;
    let (segments, log_end, high_watermark) = {
        let state = partition.try_enter().filter(|_| !partition.is_offline());
        let state = state.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        if !state.is_leader() && replica_id != DEBUGGING_REPLICA {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let (starts, log_end) = (state.log.segment_starts(), state.log.log_end_offset());
        let segments: Vec<_> = match asked.timestamp {
            EARLIEST => starts.take(1).collect(),
            LATEST => starts.rev().take(asked.max_offsets).collect(),
            _ => starts.rev().collect(),
        };
        (segments, log_end, partition.offsets(&state).high_watermark)
    };
    let search = move || offsets_before(&segments, log_end, asked);
    let mut offsets = match asked.timestamp {
        EARLIEST | LATEST => search(),
        _ => replicas.read_aside(partition.log_dir(), search).await.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?,
    };
    if replica_id == -1 {
        offsets.iter_mut().for_each(|offset| *offset = high_watermark.min(*offset));
        offsets.dedup();
    }
    Ok(offsets)
}

/// `segments` has the newest first. Only a search by time looks at their files.
fn offsets_before(segments: &[(i64, PathBuf)], log_end: i64, asked: Asked) -> Vec<i64> {
    let is_old = |path: &PathBuf| {
        let written = path.metadata().and_then(|file| file.modified()).ok();
        let written = written.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        written.is_some_and(|time| i64::try_from(time.as_millis()).is_ok_and(|ms| ms <= asked.timestamp))
    };
    let has_end = (asked.timestamp == LATEST || asked.timestamp >= clock::now_ms())
        && segments.first().is_some_and(|(start, _)| *start < log_end);
    let takes_all = has_end || matches!(asked.timestamp, EARLIEST | LATEST);
    let older = segments.iter().skip_while(|(_, path)| !takes_all && !is_old(path)).map(|(start, _)| *start);
    has_end.then_some(log_end).into_iter().chain(older).take(asked.max_offsets).collect()
}
