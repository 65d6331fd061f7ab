//! Finds the partition to pause when a fetch response does not fit in memory.
//!
//! A leader exceeds the follower's size limit only for the first batch of a response. So an oversized batch
//! is always the first one, and the beginning of the response is enough to identify its partition.

use protocol::wire::{DecodeError, Form, Reader};

use super::Key;

/// Returns the first partition whose records extend beyond `beginning`. `beginning` is a prefix of the
/// response, starting with its header.
pub(super) fn partition_in(beginning: &[u8], version: i16) -> Option<Key> {
    read(Reader::new(beginning), Form { version, flexible: true }).ok().flatten()
}

fn read(mut fields: Reader<'_>, form: Form) -> Result<Option<Key>, DecodeError> {
    // Do not validate lengths against the remaining bytes, because most of the response is missing.
    let length = |fields: &mut Reader<'_>| Ok::<_, DecodeError>(fields.uvarint()?.saturating_sub(1) as usize);

    let _correlation_id = fields.i32()?;
    fields.end_struct(form)?;
    let (_throttle_time, _error, _session) = (fields.i32()?, fields.i16()?, fields.i32()?);

    for _ in 0..length(&mut fields)? {
        let topic_id = fields.uuid()?;
        for _ in 0..length(&mut fields)? {
            let (index, _error) = (fields.i32()?, fields.i16()?);
            let (_high_watermark, _last_stable, _log_start) = (fields.i64()?, fields.i64()?, fields.i64()?);
            for _ in 0..length(&mut fields)? {
                let (_producer_id, _first_offset) = (fields.i64()?, fields.i64()?);
                fields.end_struct(form)?;
            }
            let _preferred_replica = fields.i32()?;

            let records = length(&mut fields)?;
            if fields.bytes(records).is_err() {
                return Ok(Some((topic_id, index)));
            }
            fields.end_struct(form)?;
        }
        fields.end_struct(form)?;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use protocol::Encodable;
    use protocol::messages::FetchResponse;
    use protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use uuid::Uuid;

    use super::*;
    use crate::tasks::replica_fetcher::session::FETCH_VERSIONS;

    #[test]
    fn the_partition_whose_records_are_cut_off_is_found() {
        let topic = |id: u128, sizes: [usize; 2]| {
            let partition = |(index, size)| {
                PartitionData::default().with_partition_index(index).with_records(Some(vec![0; size].into()))
            };
            let partitions = (0..).zip(sizes).map(partition).collect();
            FetchableTopicResponse::default().with_topic_id(Uuid::from_u128(id)).with_partitions(partitions)
        };
        let response = FetchResponse::default().with_responses(vec![topic(1, [0, 70]), topic(2, [0, 9000])]);

        for version in FETCH_VERSIONS {
            let mut bytes = BytesMut::zeroed(5);
            response.encode(&mut bytes, version).unwrap();
            assert_eq!(partition_in(&bytes[..1000], version), Some((Uuid::from_u128(2), 1)));
            assert_eq!(partition_in(&bytes[..40], version), None);
        }
    }
}
