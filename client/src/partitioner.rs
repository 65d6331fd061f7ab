//! Which partition a record goes to.
//!
//! Records with a key go to the partition that Apache Kafka's Java client chooses for the same key, so that
//! producers in both languages can share a topic. Records without a key stick to one partition for
//! `batch.size` bytes (KIP-794).

use std::fmt;
use std::sync::Arc;

/// How the producer chooses a partition for a record that does not specify one.
///
/// ```
/// use std::sync::Arc;
///
/// use minikafka_client::{Client, Partitioner, partition_for_key};
///
/// // Large customers have the first partition for themselves.
/// let chosen = Partitioner::Custom(Arc::new(|_topic, key, _value, partitions| match key {
///     Some(key) if key.starts_with(b"large-") => 0,
///     key => 1 + partition_for_key(key.unwrap_or_default(), partitions - 1),
/// }));
/// let builder = Client::builder().partitioner(chosen);
/// ```
#[derive(Clone, Default)]
pub enum Partitioner {
    /// Hashes the key. Records without a key stick to one partition for `batch.size` bytes (KIP-794).
    #[default]
    Default,
    /// Cycles through the partitions that have a leader, and ignores the key.
    RoundRobin,
    /// Calls a function with the topic, key, value and partition count. The result is taken modulo the count.
    Custom(Arc<Choose>),
}

/// The function of [`Partitioner::Custom`].
pub type Choose = dyn Fn(&str, Option<&[u8]>, Option<&[u8]>, i32) -> i32 + Send + Sync;

impl fmt::Debug for Partitioner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Partitioner::Default => "Default",
            Partitioner::RoundRobin => "RoundRobin",
            Partitioner::Custom(_) => "Custom",
        })
    }
}

/// How [`Partitioner::Default`] hashes keys. All producers of a topic must agree on that, or the records of
/// one key are spread over two partitions.
///
/// ```
/// use minikafka_client::{Client, KeyHash};
///
/// // Take over from a program that uses librdkafka, and keep each key in its partition.
/// let builder = Client::builder().key_hash(KeyHash::Crc32);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum KeyHash {
    /// The Java client's hash, which librdkafka calls `partitioner=murmur2_random`.
    #[default]
    Murmur2,
    /// librdkafka's default, `partitioner=consistent_random`. An empty key is treated like a null key.
    Crc32,
}

impl KeyHash {
    /// The partition for a key. `None` if the key does not determine it.
    pub fn partition(self, key: &[u8], partitions: i32) -> Option<i32> {
        match self {
            Self::Murmur2 => Some(partition_for_key(key, partitions)),
            Self::Crc32 if key.is_empty() => None,
            Self::Crc32 => {
                let mut crc = flate2::Crc::new();
                crc.update(key);
                Some((crc.sum() % partitions.max(1).cast_unsigned()).cast_signed())
            }
        }
    }
}

/// Returns the partition for a key. Apache Kafka's Java client chooses the same partition.
///
/// ```
/// assert_eq!(minikafka_client::partition_for_key(b"order-1", 12), 10);
/// ```
pub fn partition_for_key(key: &[u8], partitions: i32) -> i32 {
    let positive = (murmur2(key) & 0x7fff_ffff).cast_signed();
    positive % partitions.max(1)
}

/// MurmurHash2 with the seed that Apache Kafka uses.
fn murmur2(bytes: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    const SEED: u32 = 0x9747_b28c;
    let mut hash = SEED ^ bytes.len() as u32;
    let (words, rest) = bytes.as_chunks::<4>();
    for word in words {
        let mut word = u32::from_le_bytes(*word).wrapping_mul(M);
        word ^= word >> 24;
        hash = hash.wrapping_mul(M) ^ word.wrapping_mul(M);
    }

    if !rest.is_empty() {
        for (at, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * at);
        }
        hash = hash.wrapping_mul(M);
    }

    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}

/// The partitioner's state for one topic.
#[derive(Debug)]
pub(crate) struct Chooser {
    /// The sticky partition, or the last one that round robin chose.
    current: i32,
    /// The bytes left before the sticky partition changes.
    left: usize,
    /// The partitions that have a leader, in ascending order. Empty if all partitions are leaderless or the
    /// leaders are unknown.
    led: Vec<i32>,
    random: u32,
}

impl Chooser {
    /// Creates the state for a topic. `random` seeds the choice of sticky partitions.
    pub(crate) fn new(random: u32) -> Self {
        Self { current: 0, left: 0, led: Vec::new(), random: random | 1 }
    }

    /// Records which partitions have a leader, so that records without a key avoid the others.
    pub(crate) fn prefer(&mut self, led: Vec<i32>) {
        if !led.is_empty() && !led.contains(&self.current) {
            self.left = 0;
        }
        self.led = led;
    }

    /// Chooses the partition for a record without a key. Switches partitions after `stay` bytes.
    pub(crate) fn sticky(&mut self, partitions: i32, size: usize, stay: usize) -> i32 {
        if self.left == 0 || self.current >= partitions {
            // xorshift32
            self.random ^= self.random << 13;
            self.random ^= self.random >> 17;
            self.random ^= self.random << 5;
            let number = self.random >> 1;
            let led = self.led.get(number as usize % self.led.len().max(1)).copied();
            self.current =
                led.filter(|led| *led < partitions).unwrap_or(number.cast_signed() % partitions.max(1));
            self.left = stay;
        }
        self.left = self.left.saturating_sub(size);
        self.current
    }

    /// The next partition in round-robin order. Skips leaderless partitions, unless all are leaderless.
    pub(crate) fn next(&mut self, partitions: i32) -> i32 {
        let after = self.led.partition_point(|led| *led <= self.current);
        let led = self.led.get(after).or(self.led.first()).copied().filter(|led| *led < partitions);
        self.current = led.unwrap_or((self.current + 1) % partitions.max(1));
        self.current
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_matches_the_java_client() {
        // From UtilsTest of Apache Kafka.
        let cases: [(&[u8], i32); 7] = [
            (b"21", -973_932_308),
            (b"foobar", -790_332_482),
            (b"a-little-bit-long-string", -985_981_536),
            (b"a-little-bit-longer-string", -1_486_304_829),
            (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            (b"abc", 479_470_107),
            (b"", 275_646_681),
        ];
        for (key, hash) in cases {
            assert_eq!(murmur2(key).cast_signed(), hash, "{key:?}");
        }
    }

    /// `testdata/java-partitions.txt` has the choices of `BuiltInPartitioner` of Apache Kafka 4.1.2: for each
    /// key, the number of partitions, the chosen one, and the key. The last line has a checksum of 100,000
    /// choices.
    #[test]
    fn random_keys_map_to_the_same_partitions_as_in_the_java_client() {
        let mut seed = 42u64;
        let mut random = || {
            seed ^= seed << 13;
            seed ^= seed >> 7;
            seed ^= seed << 17;
            seed
        };
        let golden: Vec<&str> = include_str!("../testdata/java-partitions.txt").lines().collect();
        let mut all = 0i32;
        for at in 0..100_000 {
            let key: Vec<u8> = (0..random() % 40).map(|_| (random() >> 32) as u8).collect();
            let partitions = 1 + at % 100;
            let chosen = partition_for_key(&key, partitions);
            all = all.wrapping_mul(31).wrapping_add(chosen);
            if let Some(line) = golden.get(at as usize).filter(|line| !line.starts_with("all")) {
                let hex: String = key.iter().map(|byte| format!("{byte:02x}")).collect();
                assert_eq!(format!("{partitions} {chosen} {hex}"), *line);
            }
        }
        assert_eq!(Some(&&*format!("all {all}")), golden.last());
    }

    #[test]
    fn sticky_partitioner_spreads_evenly_and_switches_rarely() {
        let mut chooser = Chooser::new(7);
        let mut counts = [0; 4];
        let mut changes = 0;
        let mut last = -1;
        for _ in 0..40_000 {
            let chosen = chooser.sticky(4, 100, 10_000);
            changes += usize::from(chosen != last);
            (last, counts[chosen as usize]) = (chosen, counts[chosen as usize] + 1);
        }
        assert!(changes <= 400, "{changes}");
        assert!(counts.iter().all(|count| (7_000..13_000).contains(count)), "{counts:?}");
    }

    #[test]
    fn round_robin_visits_every_partition() {
        let mut chooser = Chooser::new(7);
        let mut round: Vec<i32> = (0..5).map(|_| chooser.next(5)).collect();
        round.sort_unstable();
        assert_eq!(round, [0, 1, 2, 3, 4]);
    }

    #[test]
    fn round_robin_skips_partitions_without_a_leader() {
        let mut chooser = Chooser::new(7);
        chooser.prefer(vec![0, 2, 3]);
        assert_eq!([(); 6].map(|()| chooser.next(5)), [2, 3, 0, 2, 3, 0]);
        chooser.prefer(Vec::new());
        assert_eq!([(); 5].map(|()| chooser.next(5)), [1, 2, 3, 4, 0]);
    }

    #[test]
    fn records_without_a_key_avoid_partitions_without_a_leader() {
        let mut chooser = Chooser::new(7);
        let gone = chooser.sticky(3, 1, 10_000);
        chooser.prefer((0..3).filter(|partition| *partition != gone).collect());
        assert!((0..1000).all(|_| chooser.sticky(3, 100, 1000) != gone));
    }
}
