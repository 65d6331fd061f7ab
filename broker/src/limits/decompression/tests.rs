//! Tests when a connection yields, and when it moves to another thread.

use protocol::batch::{BatchBuilder, TimestampType};
use storage::validate::{CompressionType, DEFAULT_MAX_DECOMPRESSED_BYTES};
use storage::{AppendOrigin, TopicPartition};

use super::*;

/// The budget of a connection that has produced one batch.
fn after(codec: Codec, kib: usize) -> DecompressionBudget {
    let mut batch = BatchBuilder::new(0).codec(codec, None);
    batch.push_pair(0, None, Some(&vec![7; kib * 1024]));
    let args = ValidateArgs {
        topic_partition: &TopicPartition::new("t", 0),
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
    };

    let mut budget = DecompressionBudget::default();
    budget.validate(&mut batch.build(), &args).unwrap();
    budget
}

#[test]
fn slow_codec_ends_the_turn_sooner() {
    assert!(after(Codec::Gzip, 256).is_spent());
    assert!(after(Codec::Zstd, 256).is_spent());
    assert!(!after(Codec::Lz4, 256).is_spent());
    assert!(!after(Codec::None, 2000).is_spent());
}

#[test]
fn slow_codec_moves_to_another_thread_sooner() {
    assert!(!after(Codec::Gzip, 256).is_heavy());
    assert!(after(Codec::Gzip, 900).is_heavy());
    assert!(!after(Codec::Lz4, 900).is_heavy());
    assert!(after(Codec::Lz4, 2000).is_heavy());
}
