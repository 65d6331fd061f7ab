//! Cuts a Fetch response down to its first record, as if the others had been produced later.
//!
//! The consumer's positions advance only by what it receives, so its next fetch gets the rest.

use std::collections::BTreeMap;

use broker::BrokerService;
use broker::injection::{Partitions, Subject};
use bytes::Bytes;
use metadata::MetadataImage;
use net::Outbox;
use protocol::batch::{BatchBuilder, MAGIC, RawBatch, TimestampType, batches};
use protocol::compress::{LOG_RATIO, max_decompressed};
use protocol::messages::FetchRequest;
use protocol::request::parse_response_header;
use protocol::versions::ApiKey;
use protocol::{Encodable, guard};

/// The offset from which a request fetches each partition.
#[derive(Default)]
pub(super) struct Positions(BTreeMap<(String, i32), i64>);

impl Positions {
    pub(super) fn of(broker: &BrokerService, frame: &[u8]) -> Self {
        let (mut positions, mut partition) = (BTreeMap::new(), None);
        broker.subjects(frame, &mut |subject| match subject {
            Subject::Partition(topic, index) => partition = Some((topic.to_owned(), index)),
            Subject::Offset(offset) => {
                if let Some(partition) = partition.take() {
                    positions.entry(partition).or_insert(offset);
                }
            }
            _ => {}
        });
        Self(positions)
    }

    /// Returns a copy of `response` in which the selected partitions together have only one record. Returns
    /// `None` if they have no records, or if the version is too old for the codec.
    pub(super) fn shorten(
        &self,
        response: &Outbox,
        version: i16,
        is_selected: Partitions<'_>,
        image: &MetadataImage,
    ) -> Option<Vec<u8>> {
        let frame = Bytes::from(response.to_vec().ok()?).split_off(size_of::<i32>().min(response.len()));
        let (_, start) = parse_response_header(ApiKey::FETCH, version, &frame).ok()?;
        let mut body = guard::decode_response::<FetchRequest>(version, frame.slice(start..)).ok()?;

        // Keep one record in total: the first record at or after the fetch offset, in the first selected
        // partition that has one. Remove all records from the selected partitions that follow that partition.
        let mut has_record = false;
        for topic in &mut body.responses {
            let name = image.topics.by_id(topic.topic_id).map_or(&*topic.topic, |known| &known.name);
            for partition in topic.partitions.iter_mut().filter(|p| is_selected(name, p.partition_index)) {
                let from = self.0.get(&(name.to_string(), partition.partition_index)).copied().unwrap_or(0);
                let records = partition.records.take().filter(|_| !has_record).unwrap_or_default();
                let truncated = up_to_first_record(&records, from);
                has_record |= truncated.is_some();
                partition.records = Some(truncated.map_or(records, Bytes::from));
            }
        }
        if !has_record {
            return None;
        }

        let mut shortened = frame[..start].to_vec();
        body.encode(&mut shortened, version).ok()?;
        Some([&i32::try_from(shortened.len()).ok()?.to_be_bytes()[..], &shortened].concat())
    }
}

/// Finds the first record whose offset is at least `from`, and removes everything after it. That record gets
/// a batch of its own. Earlier batches, such as transaction markers, are kept.
fn up_to_first_record(records: &[u8], from: i64) -> Option<Vec<u8>> {
    batches(records).map_while(Result::ok).find_map(|batch| {
        let single = first_record(&batch, from)?;
        Some([&records[..batch.position], &single.build()[..]].concat())
    })
}

fn first_record(batch: &RawBatch<'_>, from: i64) -> Option<BatchBuilder> {
    let header = batch.header().ok().filter(|header| header.magic == MAGIC && !header.is_control())?;
    let mut unpacked = Vec::new();
    let records = batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), &mut unpacked).ok()?;
    let offset = |delta: i32| header.base_offset + i64::from(delta);
    let record = records.map_while(Result::ok).find(|record| offset(record.offset_delta) >= from)?;

    let mut single = BatchBuilder::new(header.base_offset)
        .leader_epoch(header.partition_leader_epoch)
        .producer(header.producer_id, header.producer_epoch, header.base_sequence)
        .transactional(header.is_transactional());
    if header.timestamp_type() == TimestampType::LogAppendTime {
        single = single.append_time(header.max_timestamp);
    }
    single.push_copy_at(offset(record.offset_delta), header.timestamp_of(&record), &record);
    Some(single)
}

#[cfg(test)]
mod tests {
    use protocol::compress::Codec;

    use super::*;

    #[test]
    fn a_compressed_batch_is_cut_to_the_first_record_at_the_fetch_offset() {
        let mut batch = BatchBuilder::new(10).codec(Codec::Lz4, None);
        for (timestamp, value) in [(100, b"a"), (200, b"b"), (300, b"c")] {
            batch.push_pair(timestamp, None, Some(value));
        }
        let records = batch.build();

        let retained = up_to_first_record(&records, 11).unwrap();
        let [Ok(batch)] = &batches(&retained).collect::<Vec<_>>()[..] else { panic!("expected one batch") };
        let (header, record) = (batch.header().unwrap(), batch.records().unwrap().next().unwrap().unwrap());
        assert_eq!((header.records_count, header.next_offset()), (1, 12));
        assert_eq!((record.value, header.timestamp_of(&record)), (Some(&b"b"[..]), 200));
        assert!(up_to_first_record(&records, 13).is_none());
    }
}
