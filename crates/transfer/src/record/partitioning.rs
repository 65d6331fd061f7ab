//! Chooses the partition of a record as the other producers of its topic do.
//!
//! Clients hash keys differently. With another hash, the records of a key are no longer in order, and a
//! tombstone does not remove them.

use std::fmt;

use clap::ValueEnum;
use client::KeyHash;
use serde::{Deserialize, Serialize};

use super::Content;

/// The partitioner of a topic is recognized by the keys of this many partitions.
pub const SAMPLED_PARTITIONS: usize = 8;
/// In each of them, this many of the last offsets are read.
pub const SAMPLED_OFFSETS: i64 = 20;

const FNV_OFFSET_BASIS: u32 = 0x811c_9dc5;
const FNV_PRIME: u32 = 0x0100_0193;

/// The default partitioner of a family of clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Partitioner {
    /// Java, KafkaJS, franz-go and kafka-python
    #[default]
    Murmur2,
    /// librdkafka, with confluent-kafka and kcat
    Crc32,
    /// Sarama
    Fnv1a,
}

impl Partitioner {
    /// The partition of a key in a topic with `count` partitions. `None` if the key does not determine it.
    pub fn partition(self, key: &[u8], count: i32) -> Option<i32> {
        match self {
            Self::Murmur2 => KeyHash::Murmur2.partition(key, count),
            Self::Crc32 => KeyHash::Crc32.partition(key, count),
            Self::Fnv1a => {
                let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(FNV_PRIME);
                Some((key.iter().fold(FNV_OFFSET_BASIS, mix).cast_signed() % count.max(1)).abs())
            }
        }
    }

    /// How many of these keys it puts into the partitions in which they were found.
    pub fn agreement(self, found: &[(Vec<u8>, i32)], count: i32) -> usize {
        let agrees = |(key, at): &&(Vec<u8>, i32)| self.partition(key, count).is_none_or(|own| own == *at);
        found.iter().filter(agrees).count()
    }

    /// Those that explain best where these keys were found, with the default first. A few keys may have been
    /// written by hand, so three quarters suffice.
    pub fn fitting(found: &[(Vec<u8>, i32)], count: i32) -> Vec<Self> {
        let all = Self::value_variants().iter().copied();
        let best = all.clone().map(|one| one.agreement(found, count)).max().unwrap_or(0);
        if found.is_empty() || 4 * best < 3 * found.len() {
            return Vec::new();
        }
        all.filter(|one| one.agreement(found, count) == best).collect()
    }
}

impl fmt::Display for Partitioner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

/// Chooses the partitions of a sequence of records. The same sequence always gets the same partitions.
pub struct Partitioning {
    count: i32,
    partitioner: Partitioner,
    next_keyless: i32,
}

impl Partitioning {
    /// For a topic with `count` partitions.
    pub fn new(count: i32) -> Self {
        Self::with(Partitioner::default(), count)
    }

    /// Like [`Self::new`], for the keys of another client than Java's.
    pub fn with(partitioner: Partitioner, count: i32) -> Self {
        Self { count: count.max(1), partitioner, next_keyless: 0 }
    }

    /// The partition of the next record.
    pub fn of(&mut self, record: &Content) -> i32 {
        let by_key = || self.partitioner.partition(record.key.as_ref()?, self.count);
        record.partition.or_else(by_key).unwrap_or_else(|| {
            let partition = self.next_keyless;
            self.next_keyless = (partition + 1) % self.count;
            partition
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_partitioner_is_recognized_by_its_keys() {
        let keys = || (0..40).map(|number| format!("user-{number}").into_bytes());
        for partitioner in Partitioner::value_variants() {
            let placed = keys().map(|key| (key.clone(), partitioner.partition(&key, 6).unwrap()));
            assert_eq!(Partitioner::fitting(&Vec::from_iter(placed), 6), [*partitioner]);
        }
        assert_eq!(Partitioner::fitting(&Vec::from_iter(keys().map(|key| (key, 0))), 6), []);
        assert_eq!(Partitioner::fitting(&[], 6), []);
    }

    #[test]
    fn all_partitioners_that_fit_equally_well_are_named() {
        assert_eq!(Partitioner::fitting(&[(b"key".to_vec(), 0)], 1), Partitioner::value_variants());
    }

    /// The published FNV-1a hash of `foobar` is 0xbf9cf968, which is negative as Sarama's `int32`.
    #[test]
    fn fnv1a_takes_the_magnitude_of_a_negative_hash() {
        assert_eq!(Partitioner::Fnv1a.partition(b"foobar", 1000), Some(1_080_231_576 % 1000));
    }
}
