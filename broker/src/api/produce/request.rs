//! Parses a Produce request. It is parsed completely before anything is appended, so a malformed request
//! writes nothing.
//!
//! Produce is the only API with a hand-written parser. Using the request guard ([`protocol::guard`]) and the
//! generated decoder instead would make a request with a small batch about 10 % slower.

use std::ops::Range;
use std::time::Duration;

use compact_str::CompactString;
use protocol::ErrorCode;
use protocol::guard;
use protocol::request::HeaderView;
use protocol::wire::{Form, Reader};
use smallvec::SmallVec;
use uuid::Uuid;

use super::{BATCHES, FLEXIBLE};
use crate::replica::acks::AckEntry;

/// A Produce request, with the results of its batches.
pub(crate) struct ProduceRequest {
    /// The position of the transactional id in the frame, if there is one.
    id: Option<Range<usize>>,
    pub(crate) acks: i16,
    pub(crate) timeout: Duration,
    pub(crate) topics: Topics,
}

/// The topics of a request. Most requests have one topic with one partition, and need no allocation.
pub(crate) type Topics = SmallVec<TopicResult, 1>;

/// A topic of the request.
pub(crate) struct TopicResult {
    pub(crate) topic: ProducedTopic,
    pub(crate) partitions: SmallVec<PartitionResult, 1>,
}

/// How the request identifies a topic: by name, or by id from version 13 on.
#[derive(Clone, Debug, Hash)]
pub(crate) enum ProducedTopic {
    Name(CompactString),
    Id(Uuid),
}

/// The batch for one partition, and the result of appending it.
pub(crate) struct PartitionResult {
    pub(crate) index: i32,
    /// The position of the batch in the frame.
    pub(crate) records: Option<Range<usize>>,
    pub(crate) error: ErrorCode,
    pub(crate) base_offset: i64,
    pub(crate) log_append_time: i64,
    pub(crate) log_start_offset: i64,
    /// The index and the error message of each rejected record.
    pub(crate) record_errors: Vec<(i32, String)>,
    pub(crate) message: Option<String>,
    /// Set while the batch is waiting to be committed or synced.
    pub(crate) ack: Option<AckEntry>,
}

impl ProduceRequest {
    /// Estimates the memory that the request holds while it waits for its commit.
    pub(crate) fn memory(&self) -> usize {
        /// The future of the response, with its timer.
        const REQUEST_BYTES: usize = 400;
        /// A batch's entry in the queue of its partition.
        const ACK_BYTES: usize = 64;

        let partitions: usize = self.topics.iter().map(|topic| topic.partitions.len()).sum();
        REQUEST_BYTES
            + self.topics.len() * size_of::<TopicResult>()
            + partitions * (size_of::<PartitionResult>() + ACK_BYTES)
    }

    /// Parses a request. Returns `None` if it is malformed, or if the parsed form would need far more memory
    /// than the request's size justifies.
    pub(crate) fn read(header: &HeaderView, frame: &[u8]) -> Option<Self> {
        let version = header.api_version;
        let form = Form { version, flexible: version >= FLEXIBLE };
        let mut fields = Reader::new(frame.get(header.body_start..)?);

        // Returns the range in the frame of the `len` bytes that were just read. Storing ranges avoids
        // copying the bytes.
        let last_read = |fields: Reader<'_>, len: usize| {
            let end = frame.len() - fields.left();
            end - len..end
        };

        let id_len = if version >= BATCHES { fields.nullable_string(form).ok()?.map(str::len) } else { None };
        let id = id_len.map(|len| last_read(fields, len));
        let acks = fields.i16().ok()?;
        let timeout = Duration::from_millis(u64::try_from(fields.i32().ok()?).unwrap_or(0));

        // Limit the allocations in proportion to the size of the request.
        let mut budget = guard::max_decoded(frame.len() - header.body_start);
        let mut topics = Topics::new();
        for _ in 0..fields.count(form).ok()? {
            budget = budget.checked_sub(size_of::<TopicResult>())?;
            let topic = match version {
                13.. => ProducedTopic::Id(fields.uuid().ok()?),
                _ => ProducedTopic::Name(CompactString::from(fields.nullable_string(form).ok()??)),
            };

            let mut partitions = SmallVec::new();
            for _ in 0..fields.count(form).ok()? {
                budget = budget.checked_sub(size_of::<PartitionResult>())?;
                let index = fields.i32().ok()?;
                let records = fields.nullable_bytes(form).ok()?.map(|bytes| last_read(fields, bytes.len()));
                fields.end_struct(form).ok()?;
                partitions.push(PartitionResult { records, ..PartitionResult::new(index) });
            }
            fields.end_struct(form).ok()?;
            topics.push(TopicResult { topic, partitions });
        }

        fields.end_struct(form).ok()?;
        Some(Self { id, acks, timeout, topics })
    }

    pub(super) fn has_transactional_id(&self) -> bool {
        self.id.is_some()
    }

    /// The transactional id in the frame of this request.
    pub(super) fn transactional_id<'a>(&self, frame: &'a [u8]) -> Option<&'a str> {
        std::str::from_utf8(frame.get(self.id.clone()?)?).ok()
    }
}

impl PartitionResult {
    pub(crate) fn new(index: i32) -> Self {
        Self {
            index,
            records: None,
            error: ErrorCode::NONE,
            base_offset: -1,
            log_append_time: -1,
            log_start_offset: -1,
            record_errors: Vec::new(),
            message: None,
            ack: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::versions::ApiKey;

    use super::*;

    #[test]
    fn every_encoding_of_null_means_no_transactional_id() {
        let has_id = |version: i16, id: &[u8]| {
            // The key, the version, the correlation id and a client id of null, with no tags.
            let mut frame = [ApiKey::PRODUCE.to_be_bytes(), version.to_be_bytes()].concat();
            frame.extend([0, 0, 0, 1, 0xff, 0xff]);
            frame.extend((version >= FLEXIBLE).then_some(0));
            frame.extend(id);
            // The acks, the timeout, no topics, no tags.
            frame.extend([0; 6]);
            frame.extend(if version >= FLEXIBLE { &[1, 0][..] } else { &[0; 4] });
            let header = HeaderView::parse(&frame).unwrap();
            ProduceRequest::read(&header, &frame).unwrap().has_transactional_id()
        };
        assert!(has_id(8, &[0, 1, b'a']) && has_id(8, &[0, 0]));
        assert!(has_id(9, &[2, b'a']) && has_id(9, &[1]));
        assert!(!has_id(8, &[0xff, 0xff]) && !has_id(8, &[0x80, 0]));
        assert!(!has_id(9, &[0]) && !has_id(9, &[0x80, 0]));
    }
}
