//! The user data of Apache Kafka's `StickyAssignor`, in which a member reports its previous assignment.
//!
//! The encoding lists the name and partitions of each topic, followed by the generation. Arrays have an int32
//! length prefix, and strings have an int16 length prefix.

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::partition::{TopicPartition, by_topic};

/// Encodes an assignment and its generation.
pub(super) fn encode((partitions, generation): &(BTreeSet<TopicPartition>, i32)) -> Bytes {
    let topics = by_topic(partitions.iter().map(|partition| (partition, ())));
    let mut out = BytesMut::new();
    out.put_i32(topics.len() as i32);
    for (topic, partitions) in topics {
        out.put_i16(topic.len() as i16);
        out.put_slice(topic.as_bytes());
        out.put_i32(partitions.len() as i32);
        partitions.iter().for_each(|(index, ())| out.put_i32(*index));
    }
    out.put_i32(*generation);
    out.freeze()
}

/// Decodes a member's user data, or returns `None` if it is malformed. Old clients omit the generation.
pub(super) fn decode(mut data: &[u8]) -> Option<(Vec<TopicPartition>, i32)> {
    let mut partitions = Vec::new();
    for _ in 0..data.try_get_i32().ok()? {
        let length = usize::try_from(data.try_get_i16().ok()?).ok()?;
        let (name, rest) = data.split_at_checked(length)?;
        let name = std::str::from_utf8(name).ok()?;
        data = rest;
        for _ in 0..data.try_get_i32().ok()? {
            partitions.push(TopicPartition::new(name, data.try_get_i32().ok()?));
        }
    }
    Some((partitions, data.try_get_i32().unwrap_or(-1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_data_encoding_matches_the_java_client() {
        let partitions = [("a", 0), ("a", 2), ("bc", 1)].map(TopicPartition::from);
        let bytes = encode(&(partitions.clone().into(), 7));
        let java: &[u8] = &[
            0, 0, 0, 2, 0, 1, b'a', 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 2, 0, 2, b'b', b'c', 0, 0, 0, 1, 0, 0,
            0, 1, 0, 0, 0, 7,
        ];
        assert_eq!(bytes, java);
        assert_eq!(decode(&bytes), Some((partitions.to_vec(), 7)));
        assert_eq!(decode(&bytes[..bytes.len() - 4]).unwrap().1, -1);
        assert_eq!(decode(&bytes[..20]), None);
    }
}
