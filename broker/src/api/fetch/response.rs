//! Encodes Fetch responses. They are written field by field, so that records can go directly from the file to
//! the socket.

use std::fs::File;
use std::io;
use std::sync::Arc;

use net::{FileRange, FileSource, Outbox, SENDFILE_MIN_BYTES};
use protocol::ErrorCode;
use protocol::wire::FieldWriter;
use storage::SegmentFile;

use crate::api::fetch::read::{Owner, ReadResult};
use crate::dev_hooks::results::report_partition;
use crate::fetch_session::NO_SESSION;
use crate::replica::rules::TOMBSTONES_FROM_TAG;
use crate::wire::{LeaderHint, Leaders, TopicKey, begin_response, put_node_endpoints};

/// The first version with compact fields and tagged fields.
const FLEXIBLE: i16 = 12;

/// Records are copied into the response buffer as long as the response stays within this many bytes. Further
/// records are sent with `sendfile`.
///
/// In measurements, copying was 10 to 20 % cheaper than `sendfile` for a typical follower fetch of a few new
/// batches, and 10 % cheaper for a consumer fetch of 16 KiB. For 1 MiB, copying was several times more
/// expensive.
const MAX_COPIED_BYTES: usize = 128 * 1024;

/// The content of a response.
pub(crate) struct FetchResponseData {
    pub(crate) error: ErrorCode,
    pub(crate) session_id: i32,
    /// The throttle time of a consumer that has exceeded its quota.
    pub(crate) throttle_ms: i32,
    pub(crate) results: Vec<ReadResult>,
}

impl FetchResponseData {
    /// Creates a response with a top-level error.
    pub(crate) fn error(error: ErrorCode) -> Self {
        Self { error, session_id: NO_SESSION, throttle_ms: 0, results: Vec::new() }
    }
}

/// Writes the whole response frame.
pub(crate) fn encode(
    leaders: &impl Leaders,
    version: i16,
    correlation_id: i32,
    response: &FetchResponseData,
    out: &mut Outbox,
) {
    let flexible = version >= FLEXIBLE;
    let mark = begin_response(out, correlation_id, flexible);
    let mut w = FieldWriter::new(out.buffer(), flexible);
    w.i32(response.throttle_ms);
    if version >= 7 {
        w.i16(response.error.code());
        w.i32(response.session_id);
    }

    // Consecutive partitions of the same topic share one topic entry. A topic may have several entries.
    let topics = response.results.chunk_by(|a, b| a.key.0 == b.key.0);
    w.array(topics.clone().count());
    let mut hinted_leaders: Vec<i32> = Vec::new();
    for topic in topics {
        let mut w = FieldWriter::new(out.buffer(), flexible);
        match &topic[0].key.0 {
            TopicKey::Name(name) => w.string(name),
            TopicKey::Id(id) => w.uuid(*id),
        }
        w.array(topic.len());
        for result in topic {
            encode_partition(leaders, version, result, out, &mut hinted_leaders);
        }
        FieldWriter::new(out.buffer(), flexible).no_tags();
    }

    let mut w = FieldWriter::new(out.buffer(), flexible);
    let endpoints = if version >= 16 { leaders.node_endpoints(&hinted_leaders) } else { Vec::new() };
    put_node_endpoints(&mut w, &endpoints);
    out.end_frame(mark);
}

fn encode_partition(
    leaders: &impl Leaders,
    version: i16,
    result: &ReadResult,
    out: &mut Outbox,
    hinted_leaders: &mut Vec<i32>,
) {
    let flexible = version >= FLEXIBLE;
    let mut w = FieldWriter::new(out.buffer(), flexible);
    w.i32(result.key.1);
    let error_at = w.position();
    w.i16(result.error.code());
    w.i64(result.high_watermark);
    w.i64(result.last_stable);
    if version >= 5 {
        w.i64(result.log_start);
    }

    match &result.aborted {
        None => w.null_array(),
        Some(aborted) => {
            w.array(aborted.len());
            for transaction in aborted {
                w.i64(transaction.producer_id);
                w.i64(transaction.first_offset);
                w.no_tags();
            }
        }
    }
    if version >= 11 {
        w.i32(result.preferred.unwrap_or(-1));
    }

    // If the records cannot be read, patch the error code that was written above.
    if let Err(error) = encode_records(result, out, flexible) {
        report_partition(&result.key, error, None);
        out.buffer()[error_at..error_at + 2].copy_from_slice(&error.code().to_be_bytes());
    }

    let mut w = FieldWriter::new(out.buffer(), flexible);
    if !flexible {
        return;
    }

    // The tagged fields: the diverging epoch, the current leader, and minikafka's own.
    let leader = leader_hint(leaders, version, result);
    if let Some(leader) = leader {
        hinted_leaders.push(leader.id);
    }
    let tags = [result.diverging.is_some(), leader.is_some(), result.tombstones_from.is_some()];
    w.tags(tags.into_iter().map(u32::from).sum());
    if let Some((epoch, end_offset)) = result.diverging {
        w.tag(0, |w| {
            w.i32(epoch);
            w.i64(end_offset);
            w.no_tags();
        });
    }
    if let Some(leader) = leader {
        w.tag(1, |w| {
            w.i32(leader.id);
            w.i32(leader.epoch);
            w.no_tags();
        });
    }
    if let Some(offset) = result.tombstones_from {
        w.tag(TOMBSTONES_FROM_TAG, |w| w.i64(offset));
    }
}

/// The current leader, if the client has sent its request to the wrong broker or with a stale epoch
/// (KIP-951).
fn leader_hint(leaders: &impl Leaders, version: i16, result: &ReadResult) -> Option<LeaderHint> {
    let wrong_leader =
        matches!(result.error, ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH);
    if version < 16 || !wrong_leader {
        return None;
    }
    match &result.key.0 {
        TopicKey::Name(name) => leaders.leader_of(Some(name), None, result.key.1),
        TopicKey::Id(id) => leaders.leader_of(None, Some(*id), result.key.1),
    }
}

/// Writes the records field, which is empty after an error. A failed read takes the log directory offline.
pub(crate) fn encode_records(result: &ReadResult, out: &mut Outbox, flexible: bool) -> Result<(), ErrorCode> {
    let Some(slice) = &result.slice else {
        FieldWriter::new(out.buffer(), flexible).bytes_length(0);
        return Ok(());
    };

    let is_copied = slice.len < SENDFILE_MIN_BYTES || out.len() + slice.len <= MAX_COPIED_BYTES;
    if !is_copied {
        FieldWriter::new(out.buffer(), flexible).bytes_length(slice.len);
        let file = Arc::new(Source { segment: slice.segment.clone(), owner: result.owner.clone() });
        out.push_file(FileRange { file, position: slice.position, len: slice.len });
        return Ok(());
    }

    // For a small slice, copying costs less than `sendfile`.
    let buffer = out.buffer();
    let field = buffer.len();
    FieldWriter::new(buffer, flexible).bytes_length(slice.len);
    let start = buffer.len();
    // Leave room for the following fields, so that writing them does not reallocate and copy the records.
    buffer.reserve(slice.len + super::PARTITION_BYTES);
    buffer.resize(start + slice.len, 0);
    let read = slice.segment.read_at(&mut buffer[start..], slice.position);
    let n = *read.as_ref().unwrap_or(&0);

    // If the read was short or failed, correct the length prefix. The prefix may be a varint whose size
    // changes, so the records are written again after it.
    if n < slice.len {
        let found = buffer[start..start + n].to_vec();
        buffer.truncate(field);
        FieldWriter::new(buffer, flexible).bytes_length(n);
        buffer.extend_from_slice(&found);
    }

    match (read, &result.owner) {
        (Ok(_), _) => Ok(()),
        (Err(error), Some(owner)) => Err(owner.failed(error)),
        (Err(_), None) => Err(ErrorCode::KAFKA_STORAGE_ERROR),
    }
}

/// A segment file from which records are sent.
struct Source {
    segment: Arc<SegmentFile>,
    owner: Option<Owner>,
}

impl FileSource for Source {
    fn with_file(&self, read: &mut dyn FnMut(&File) -> io::Result<usize>) -> io::Result<usize> {
        self.segment.with_file(read)
    }

    fn failed(&self, error: &io::Error) {
        if let Some(owner) = &self.owner {
            owner.failed(
                error.raw_os_error().map_or_else(|| error.kind().into(), io::Error::from_raw_os_error),
            );
        }
    }
}
