//! Tests when a connection yields, and when it moves to another thread.

use bytes::BytesMut;
use protocol::batch::{BatchBuilder, HEADER_SIZE, LENGTH_OVERHEAD, TimestampType, patch_crc};
use storage::validate::DEFAULT_MAX_DECOMPRESSED_BYTES;
use storage::{AppendOrigin, TopicPartition};

use super::*;

/// A batch with one record, which has no key.
fn batch(codec: Codec, kib: usize) -> BytesMut {
    let mut batch = BatchBuilder::new(0).codec(codec, None);
    batch.push_pair(0, None, Some(&vec![7; kib * 1024]));
    batch.build()
}

fn args(topic_partition: &TopicPartition) -> ValidateArgs<'_> {
    ValidateArgs {
        topic_partition,
        origin: AppendOrigin::Client,
        now_ms: 0,
        max_message_bytes: u32::MAX,
        compression: CompressionType::Producer,
        compacted: false,
        timestamp_type: TimestampType::CreateTime,
        timestamp_before_max_ms: i64::MAX,
        timestamp_after_max_ms: i64::MAX,
        max_decompressed_bytes: DEFAULT_MAX_DECOMPRESSED_BYTES,
        max_decompressed_record_bytes: usize::MAX,
    }
}

/// The budget of a connection that has produced one batch.
fn after(codec: Codec, kib: usize) -> DecompressionBudget {
    let mut budget = DecompressionBudget::default();
    budget
        .validate(&mut batch(codec, kib), &args(&TopicPartition::new("t", 0)), &DecompressionSlots::new(1))
        .unwrap();
    budget
}

#[test]
fn slow_codec_ends_the_turn_sooner() {
    assert!(after(Codec::Gzip, 64).is_spent());
    assert!(after(Codec::Zstd, 64).is_spent());
    assert!(!after(Codec::Lz4, 64).is_spent());
    assert!(!after(Codec::None, 2000).is_spent());
}

#[test]
fn slow_codec_moves_to_another_thread_sooner() {
    assert!(!after(Codec::Gzip, 256).is_heavy());
    assert!(after(Codec::Gzip, 900).is_heavy());
    assert!(!after(Codec::Lz4, 900).is_heavy());
    assert!(after(Codec::Lz4, 2000).is_heavy());
}

#[test]
fn rejected_batch_counts_as_heavy_only_if_it_was_compressed() {
    let partition = TopicPartition::new("t", 0);
    for codec in Codec::ALL {
        let mut budget = DecompressionBudget::default();
        budget
            .validate(
                &mut batch(codec, 900),
                &ValidateArgs { compacted: true, ..args(&partition) },
                &DecompressionSlots::new(1),
            )
            .unwrap_err();
        assert_eq!(budget.is_heavy(), codec != Codec::None, "{codec:?}");
    }
}

#[test]
fn gzip_blocks_without_content_count_as_work() {
    const GZIP_HEADER: usize = 10;
    const EMPTY_BLOCK: [u8; 5] = [0, 0, 0, 0xff, 0xff];
    let small = batch(Codec::Gzip, 1);
    let (start, rest) = small.split_at(HEADER_SIZE + GZIP_HEADER);
    let mut padded = [start, &EMPTY_BLOCK.repeat(50_000), rest].concat();
    let length = (padded.len() - LENGTH_OVERHEAD) as i32;
    padded[8..LENGTH_OVERHEAD].copy_from_slice(&length.to_be_bytes());
    patch_crc(&mut padded);

    let mut budget = DecompressionBudget::default();
    budget.validate(&mut padded, &args(&TopicPartition::new("t", 0)), &DecompressionSlots::new(1)).unwrap();
    assert!(budget.is_heavy());
}

#[test]
fn large_or_slow_recompression_is_known_to_be_heavy_before_it_starts() {
    let is_heavy = |kib, codec, level| {
        expected_work(&batch(Codec::None, kib), CompressionType::Codec { codec, level: Some(level) })
            > INLINE_BYTES
    };

    for (codec, kib, default, slow) in
        [(Codec::Gzip, 16, -1, 9), (Codec::Lz4, 100, 9, 17), (Codec::Zstd, 50, 3, 19)]
    {
        assert!(!is_heavy(kib, codec, default), "{codec:?}");
        assert!(is_heavy(2 * kib, codec, default), "{codec:?}");
        assert!(is_heavy(1, codec, slow), "{codec:?}");
    }
}

#[test]
fn first_large_batch_of_a_connection_waits_for_a_slot_and_a_small_one_does_not() {
    let (slots, partition) = (DecompressionSlots::new(1), TopicPartition::new("t", 0));
    let produce = |kib| {
        DecompressionBudget::default()
            .validate(&mut batch(Codec::Lz4, kib), &args(&partition), &slots)
            .is_ok()
    };

    std::thread::scope(|scope| {
        let large = slots.run(|| {
            assert!(produce(1));
            let large = scope.spawn(|| produce(2000));
            while !slots.freed.notify_one() {
                assert!(!large.is_finished(), "it did not wait");
                std::thread::yield_now();
            }
            large
        });
        assert!(large.join().unwrap());
    });
}
