//! The response to a ShareFetch. It is written field by field, so that the records go directly from the file
//! to the socket.

use std::collections::BTreeMap;

use net::Outbox;
use protocol::ErrorCode;
use protocol::wire::FieldWriter;
use uuid::Uuid;

use crate::api::fetch::read::ReadResult;
use crate::api::fetch::response::encode_records;
use crate::dev_hooks::results::report_partition;
use crate::metrics::error_codes;
use crate::share::{AcknowledgeError, AcquiredRange, TopicPartition};
use crate::wire::{LeaderHint, Leaders, TopicKey, begin_response};

/// The result of a fetch for one partition.
pub(super) struct PartitionResult {
    pub(super) read: ReadResult,
    pub(super) acquired: Vec<AcquiredRange>,
}

impl PartitionResult {
    /// Creates a result with an error code and no records.
    pub(super) fn failed((topic, partition): TopicPartition, error: ErrorCode) -> Self {
        Self { read: ReadResult::failed((TopicKey::Id(topic), partition), error), acquired: Vec::new() }
    }

    /// Replaces a read with an error, after its segment file could not be read.
    pub(super) fn failed_read(read: ReadResult, error: ErrorCode) -> Self {
        Self { read: ReadResult::failed(read.key, error), acquired: Vec::new() }
    }

    /// Returns the number of acquired offsets.
    pub(super) fn records(&self) -> i64 {
        self.acquired.iter().map(|range| range.last - range.first + 1).sum()
    }

    /// Whether this result has records or an error, so that the response should be sent without further
    /// waiting.
    pub(super) fn has_records_or_error(&self) -> bool {
        !self.acquired.is_empty() || self.read.error != ErrorCode::NONE
    }

    fn key(&self) -> Option<TopicPartition> {
        match self.read.key {
            (TopicKey::Id(topic), partition) => Some((topic, partition)),
            (TopicKey::Name(_), _) => None,
        }
    }
}

/// Writes a response that has only a top-level error.
pub(super) fn encode_error(correlation_id: i32, error: ErrorCode, out: &mut Outbox) {
    error_codes::record(error);
    let mark = begin_response(out, correlation_id, true);

    // The fields are: throttle time, error code, error message, lock timeout, topics and node endpoints.
    let mut w = FieldWriter::new(out.buffer(), true);
    w.i32(0);
    w.i16(error.code());
    w.nullable_string(None);
    w.i32(0);
    w.array(0);
    w.array(0);
    w.no_tags();
    out.end_frame(mark);
}

/// Writes the whole response frame. `head` is the correlation id and the acquisition lock timeout in ms.
pub(super) fn encode(
    leaders: &impl Leaders,
    head: (i32, i32),
    found: &[PartitionResult],
    acknowledged: &[(TopicPartition, AcknowledgeError)],
    out: &mut Outbox,
) {
    // Merge the fetch results with the acknowledgement results. A partition may have either or both.
    let mut topics: BTreeMap<Uuid, BTreeMap<i32, (Option<&PartitionResult>, AcknowledgeError)>> =
        BTreeMap::new();
    for found in found {
        let Some((topic, partition)) = found.key() else { continue };
        topics.entry(topic).or_default().entry(partition).or_default().0 = Some(found);
    }
    for ((topic, partition), error) in acknowledged {
        topics.entry(*topic).or_default().entry(*partition).or_default().1 = *error;
    }

    // The top-level fields are: throttle time, error code, error message, lock timeout and the number of
    // topics.
    let mark = begin_response(out, head.0, true);
    let mut w = FieldWriter::new(out.buffer(), true);
    w.i32(0);
    w.i16(0);
    w.nullable_string(None);
    w.i32(head.1);
    w.array(topics.len());

    let mut named = Vec::new();
    for (topic, partitions) in topics {
        let mut w = FieldWriter::new(out.buffer(), true);
        w.uuid(topic);
        w.array(partitions.len());
        for (partition, (found, acknowledged)) in partitions {
            // If the leader has moved, name the new one, so that the client needs no Metadata request.
            let leader = found
                .filter(|found| found.read.error == ErrorCode::NOT_LEADER_OR_FOLLOWER)
                .and_then(|_| leaders.leader_of(None, Some(topic), partition));
            named.extend(leader.map(|leader| leader.id));

            // Report the partition's result to the request log and the fault injection rules.
            let first = found.and_then(|found| found.acquired.first()).map(|range| range.first);
            report_partition(&(TopicKey::Id(topic), partition), acknowledged.code, first);
            encode_partition(partition, found, acknowledged, leader, out);
        }
        FieldWriter::new(out.buffer(), true).no_tags();
    }

    // Add the addresses of the leaders that were named above.
    let mut w = FieldWriter::new(out.buffer(), true);
    let endpoints = leaders.node_endpoints(&named);
    w.array(endpoints.len());
    for endpoint in endpoints {
        w.i32(endpoint.node_id);
        w.string(&endpoint.host);
        w.i32(endpoint.port);
        w.nullable_string(endpoint.rack.as_deref());
        w.no_tags();
    }
    w.no_tags();
    out.end_frame(mark);
}

fn encode_partition(
    partition: i32,
    found: Option<&PartitionResult>,
    acknowledged: AcknowledgeError,
    leader: Option<LeaderHint>,
    out: &mut Outbox,
) {
    // The fetch and the acknowledgements have separate errors, because either can fail without the other.
    let error = found.map_or(ErrorCode::NONE, |found| found.read.error);
    let message = |error: ErrorCode| (error != ErrorCode::NONE).then(|| error.message());
    let mut w = FieldWriter::new(out.buffer(), true);
    w.i32(partition);
    w.i16(error.code());
    w.nullable_string(message(error));
    w.i16(acknowledged.code.code());
    w.nullable_string(acknowledged.message);
    w.i32(leader.map_or(-1, |leader| leader.id));
    w.i32(leader.map_or(-1, |leader| leader.epoch));
    w.no_tags();

    // If the file cannot be read, report no acquired records. They stay locked, and are delivered again when
    // the lock expires.
    let written = match found {
        Some(found) => encode_records(&found.read, out, true),
        None => {
            FieldWriter::new(out.buffer(), true).bytes_length(0);
            Ok(())
        }
    };
    let acquired = found.map(|found| &found.acquired[..]).filter(|_| written.is_ok()).unwrap_or_default();

    let mut w = FieldWriter::new(out.buffer(), true);
    w.array(acquired.len());
    for AcquiredRange { first, last, deliveries } in acquired {
        w.i64(*first);
        w.i64(*last);
        w.i16(*deliveries);
        w.no_tags();
    }
    w.no_tags();
}
