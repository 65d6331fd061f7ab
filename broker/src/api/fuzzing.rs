//! Exposes the hand-written Produce parser and the Produce and Fetch encoders to the fuzz targets, through
//! plain data types.

use std::ops::Range;
use std::sync::Arc;

use net::Outbox;
use protocol::ErrorCode;
use protocol::request::HeaderView;
use storage::LogSlice;
use storage::txn_index::AbortedTxn;
use uuid::Uuid;

use crate::api::fetch::read::ReadResult;
use crate::api::fetch::response::{self, FetchResponseData};
use crate::api::produce;
use crate::api::produce::request::{PartitionResult, ProduceRequest, ProducedTopic, TopicResult, Topics};
use crate::wire::{LeaderHint, Leaders, NodeEndpoint, TopicKey};

/// The content of a Produce request.
#[derive(Debug)]
pub struct ProduceWalk {
    /// The request's `acks` field.
    pub acks: i16,
    /// The topics, in order.
    pub topics: Vec<WalkedTopic>,
}

/// A topic of a Produce request.
#[derive(Debug)]
pub struct WalkedTopic {
    /// Its name, before version 13.
    pub name: Option<String>,
    /// Its id, from version 13.
    pub id: Option<Uuid>,
    /// The index of each partition, and the range of its records in the frame.
    pub partitions: Vec<(i32, Option<Range<usize>>)>,
}

/// Parses a Produce request as the handler does. Returns `None` if it is malformed.
pub fn read_produce(header: &HeaderView, frame: &[u8]) -> Option<ProduceWalk> {
    let request = ProduceRequest::read(header, frame)?;
    let topics = request.topics.into_iter().map(|topic| {
        let (name, id) = match topic.topic {
            ProducedTopic::Name(name) => (Some(String::from(name)), None),
            ProducedTopic::Id(id) => (None, Some(id)),
        };
        let partitions = topic.partitions.into_iter().map(|p| (p.index, p.records)).collect();
        WalkedTopic { name, id, partitions }
    });
    Some(ProduceWalk { acks: request.acks, topics: topics.collect() })
}

/// The leader hints and node endpoints to put in a response.
#[derive(Debug, Clone, Default)]
pub struct Hints {
    /// The leader id and leader epoch to report for any partition.
    pub leader: Option<(i32, i32)>,
    /// The host, port and rack to report for any node.
    pub endpoint: Option<(String, i32, Option<String>)>,
}

impl Leaders for Hints {
    fn leader_of(&self, _name: Option<&str>, _id: Option<Uuid>, _partition: i32) -> Option<LeaderHint> {
        self.leader.map(|(id, epoch)| LeaderHint { id, epoch })
    }

    fn node_endpoints(&self, ids: &[i32]) -> Vec<NodeEndpoint> {
        let Some((host, port, rack)) = &self.endpoint else { return Vec::new() };
        let of =
            |id: &i32| NodeEndpoint { node_id: *id, host: host.clone(), port: *port, rack: rack.clone() };
        ids.first().map(of).into_iter().collect()
    }
}

/// One partition in a response. Fields that the API or its version does not have are not written.
#[derive(Debug, Clone)]
pub struct PartitionResponse {
    /// The topic's name, for versions with names.
    pub topic: String,
    /// The topic's id, for versions with ids.
    pub topic_id: Uuid,
    /// The partition number.
    pub index: i32,
    /// The error code.
    pub error: i16,
    /// The base offset (Produce) or the high watermark (Fetch).
    pub offset: i64,
    /// The log append time (Produce) or the last stable offset (Fetch).
    pub second: i64,
    /// The log start offset.
    pub log_start_offset: i64,
    /// Produce: the index and the error message of each rejected record.
    pub record_errors: Vec<(i32, String)>,
    /// Produce: the error message.
    pub message: Option<String>,
    /// Fetch: the epoch and the end offset where the logs diverge.
    pub diverging: Option<(i32, i64)>,
    /// Fetch: the producer id and the first offset of each aborted transaction.
    pub aborted: Option<Vec<(i64, i64)>>,
    /// Fetch: the records.
    pub records: Option<LogSlice>,
}

/// Encodes a Produce response frame. Each partition gets its own topic entry.
pub fn encode_produce(
    version: i16,
    correlation_id: i32,
    all: &[PartitionResponse],
    hints: &Hints,
) -> Vec<u8> {
    let topics: Topics = all
        .iter()
        .map(|partition| TopicResult {
            topic: match version {
                13.. => ProducedTopic::Id(partition.topic_id),
                _ => ProducedTopic::Name(partition.topic.as_str().into()),
            },
            partitions: smallvec::SmallVec::from([PartitionResult {
                error: ErrorCode(partition.error),
                base_offset: partition.offset,
                log_append_time: partition.second,
                log_start_offset: partition.log_start_offset,
                record_errors: partition.record_errors.clone(),
                message: partition.message.clone(),
                ..PartitionResult::new(partition.index)
            }]),
        })
        .collect();

    let mut out = Outbox::new();
    produce::encode(hints, version, correlation_id, &topics, &mut out);
    std::mem::take(out.buffer())
}

/// Encodes a Fetch response frame. Returns the buffered bytes and the total size. Records that would be sent
/// with `sendfile` count toward the size, but are not among the bytes.
pub fn encode_fetch(
    version: i16,
    correlation_id: i32,
    (error, session_id): (i16, i32),
    all: &[PartitionResponse],
    hints: &Hints,
) -> (Vec<u8>, usize) {
    let results = all.iter().map(|partition| {
        let topic = match version {
            13.. => TopicKey::Id(partition.topic_id),
            _ => TopicKey::Name(Arc::from(partition.topic.as_str())),
        };
        let aborted = |&(producer_id, first_offset): &(i64, i64)| AbortedTxn {
            producer_id,
            first_offset,
            last_offset: first_offset,
            last_stable_offset: first_offset,
        };
        ReadResult {
            key: (topic, partition.index),
            error: ErrorCode(partition.error),
            high_watermark: partition.offset,
            last_stable: partition.second,
            log_start: partition.log_start_offset,
            diverging: partition.diverging,
            to_follower: false,
            is_throttled: false,
            preferred: None,
            aborted: partition.aborted.as_ref().map(|all| all.iter().map(aborted).collect()),
            slice: partition.records.clone(),
            owner: None,
            behind: false,
            is_held_back: false,
            is_stalled: false,
            is_cut_off: false,
            tombstones_from: None,
            cold: None,
        }
    });

    let fetch_response =
        FetchResponseData { error: ErrorCode(error), session_id, throttle_ms: 0, results: results.collect() };
    let mut out = Outbox::new();
    response::encode(hints, version, correlation_id, &fetch_response, &mut out);
    let size = out.len();
    (std::mem::take(out.buffer()), size)
}
