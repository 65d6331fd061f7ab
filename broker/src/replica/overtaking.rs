//! Keeps a producer's batch from overtaking an earlier one that was rejected (KAFKA-15591).
//!
//! A partition accepts any sequence number from a producer that it does not know, because that producer's
//! earlier records may have been deleted. So if the first batch in flight is rejected, for example because the
//! leader has not heard of the topic yet, the second one could be appended. No retry of the first would then
//! ever fit the sequence.
//!
//! The broker therefore remembers the batches that it rejected, for each producer and partition. A batch of
//! an unknown producer is rejected too if it directly follows the last or the furthest one. In a partition
//! that has never had a record, so is the first attempt of a batch that does not start at sequence 0, because
//! its predecessor may have gone to another broker. The error is retriable, and the producer sends its
//! batches again in order.
//!
//! A batch that comes again without its predecessor is accepted, so a false alarm costs one retry. Requiring
//! sequence 0 instead would end a librdkafka producer that outlives a recreated topic.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use protocol::batch::{BatchHeader, increment_sequence};

/// The number of rejections in each of the two generations, which take about 1 MiB together. A rejection
/// matters only until the other batches in flight have arrived.
const GENERATION_SIZE: usize = 28_000;

/// The batches that this broker has rejected, and that their producers will send again.
#[derive(Default)]
pub(crate) struct RejectedBatches {
    /// By the hash of a partition and a producer. The newer generation comes first.
    generations: Mutex<[HashMap<u64, Ends>; 2]>,
    hasher: RandomState,
    was_reset: AtomicBool,
}

/// The sequence numbers that follow a producer's rejected batches.
#[derive(Clone, Copy)]
struct Ends {
    last: i32,
    /// A producer can send a new batch right after a retry of an early one.
    furthest: i32,
}

impl RejectedBatches {
    /// Remembers that a batch for `partition` was rejected.
    #[cold]
    pub(crate) fn record(&self, partition: impl Hash, batch: &BatchHeader) {
        let key = self.key(partition, batch);
        let [newer, older] = &mut *self.generations.lock();
        if newer.len() >= GENERATION_SIZE {
            *older = std::mem::take(newer);
        }

        let last = increment_sequence(batch.last_sequence(), 1);
        let furthest = newer.get(&key).or(older.get(&key)).map_or(last, |ends| ends.furthest.max(last));
        newer.insert(key, Ends { last, furthest });
    }

    /// Whether this batch, whose producer the partition does not know, may be ahead of an earlier one.
    /// `is_new` says that the partition has never had a record.
    #[cold]
    pub(crate) fn is_overtaking(&self, partition: impl Hash, batch: &BatchHeader, is_new: bool) -> bool {
        let key = self.key(partition, batch);
        let after_rejected = self.generations.lock().iter().find_map(|known| known.get(&key).copied());
        match after_rejected {
            Some(Ends { last, furthest }) => [last, furthest].contains(&batch.base_sequence),
            None => is_new && !self.was_reset.load(Ordering::Relaxed),
        }
    }

    /// Records that `dev` has reset the cluster. Running producers then continue their sequences in
    /// partitions that look new.
    pub(crate) fn record_reset(&self) {
        self.was_reset.store(true, Ordering::Relaxed);
    }

    fn key(&self, partition: impl Hash, batch: &BatchHeader) -> u64 {
        self.hasher.hash_one((partition, batch.producer_id, batch.producer_epoch))
    }
}

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;

    use super::*;

    fn batch(producer_id: i64, sequence: i32) -> BatchHeader {
        let mut builder = BatchBuilder::new(0).producer(producer_id, 0, sequence);
        builder.push_pair(0, None, None);
        BatchHeader::parse(&builder.build()).unwrap()
    }

    #[test]
    fn rejection_affects_only_the_next_batch_of_its_producer_and_partition() {
        let rejected = RejectedBatches::default();
        rejected.record("t", &batch(1, 7));

        assert!(rejected.is_overtaking("t", &batch(1, 8), false));
        assert!(!rejected.is_overtaking("t", &batch(1, 7), false));
        assert!(!rejected.is_overtaking("t", &batch(2, 8), false));
        assert!(!rejected.is_overtaking("u", &batch(1, 8), false));
    }

    #[test]
    fn rejected_retry_does_not_let_a_new_batch_pass() {
        let rejected = RejectedBatches::default();
        [0, 1, 0].into_iter().for_each(|sequence| rejected.record("t", &batch(1, sequence)));

        assert!([1, 2].into_iter().all(|sequence| rejected.is_overtaking("t", &batch(1, sequence), false)));
    }

    #[test]
    fn producer_continues_its_sequence_without_a_retry_after_a_reset() {
        let rejected = RejectedBatches::default();
        assert!(rejected.is_overtaking("t", &batch(1, 8), true));

        rejected.record_reset();
        assert!(!rejected.is_overtaking("t", &batch(1, 8), true));
    }

    #[test]
    fn only_recent_rejections_are_remembered() {
        let rejected = RejectedBatches::default();
        let first = batch(1, 0);
        (0..=2 * GENERATION_SIZE).for_each(|partition| rejected.record(partition, &first));

        assert!(!rejected.is_overtaking(GENERATION_SIZE - 1, &batch(1, 1), false));
        assert!(rejected.is_overtaking(GENERATION_SIZE, &batch(1, 1), false));
    }
}
