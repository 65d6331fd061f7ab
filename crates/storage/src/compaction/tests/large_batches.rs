//! Batches that are large for the free memory.

use super::*;

/// More than the cleaner assumes to be free.
const LARGE: usize = 3 << 20;
const LITTLE_MEMORY: usize = 1 << 20;
const MUCH_MEMORY: usize = usize::MAX;

/// Appends a batch in a segment of its own. Each record is a key and the size of its value.
fn append(
    bench: &Bench,
    builder: impl FnOnce(BatchBuilder) -> BatchBuilder,
    records: &[(&[u8], Option<usize>)],
) {
    let mut log = bench.log.borrow_mut();
    let mut builder = builder(BatchBuilder::new(log.log_end_offset()).leader_epoch(3));
    for (key, size) in records {
        builder.push_pair(NOW, Some(key), size.map(|size| vec![7; size]).as_deref());
    }

    log.append_as_follower(&builder.build(), NOW).unwrap();
    let end = log.log_end_offset();
    log.set_high_watermark(end);
    log.roll(NOW).unwrap();
}

/// Cleans the log, later than any delete horizon so far. Returns the offsets of the records that are left.
fn clean_with(bench: &mut Bench, free_bytes: usize) -> Vec<i64> {
    bench.now += 1_000_000;
    let cleanable = bench.log.borrow_mut().cleanable(bench.now).unwrap().unwrap();
    let args = args(bench.now);
    protocol::memory::with_free_bytes(free_bytes, || {
        clean(|| bench.log.borrow_mut(), &cleanable, args, drop)
    })
    .unwrap();

    let (bytes, mut offsets) = (read_all(&bench.log.borrow()), Vec::new());
    for batch in protocol::batch::batches(&bytes).map(Result::unwrap) {
        protocol::batch::verify_crc(batch.bytes).unwrap();
        let (header, mut scratch) = (batch.header().unwrap(), Vec::new());
        for record in batch.open_records(usize::MAX, &mut scratch).unwrap().map(Result::unwrap) {
            assert_eq!(header.timestamp_of(&record), NOW);
            offsets.push(header.base_offset + i64::from(record.offset_delta));
        }
    }
    offsets
}

#[test]
fn compressed_record_larger_than_the_free_memory_is_compacted() {
    let long_key = vec![1; 100_000];
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4] {
        let mut bench = Bench::new();
        let records: [(&[u8], _); 3] = [(&long_key, Some(1)), (b"large", Some(LARGE)), (b"deleted", Some(1))];
        append(&bench, |batch| batch.codec(codec, None), &records);
        append(&bench, |batch| batch, &[(&long_key, Some(2)), (b"deleted", None)]);

        assert_eq!(clean_with(&mut bench, LITTLE_MEMORY), [1, 3, 4], "{codec:?}");
        assert_eq!(clean_with(&mut bench, LITTLE_MEMORY), [1, 3], "{codec:?}");
    }
}

#[test]
fn tombstone_outlives_the_older_record_in_a_skipped_batch() {
    for codec in [Codec::None, Codec::Zstd] {
        let mut bench = Bench::new();
        append(&bench, |batch| batch.codec(codec, None), &[(b"large", Some(LARGE)), (b"a", Some(1))]);
        append(&bench, |batch| batch, &[(b"b", Some(1)), (b"b", None)]);
        // A follower gets the delete horizon that its leader has set.
        append(&bench, |batch| batch.delete_horizon(NOW), &[(b"a", None)]);

        for _ in 0..3 {
            assert_eq!(clean_with(&mut bench, LITTLE_MEMORY), [0, 1, 3, 4], "{codec:?}");
        }
        let with_more_memory = [(); 3].map(|()| clean_with(&mut bench, MUCH_MEMORY));
        assert_eq!(with_more_memory, [vec![0, 1, 3, 4], vec![0, 3, 4], vec![0]], "{codec:?}");
    }
}

#[test]
fn tombstone_in_a_skipped_batch_outlives_the_older_record() {
    let mut bench = Bench::new();
    append(&bench, |batch| batch, &[(b"a", Some(1))]);
    append(&bench, |batch| batch.delete_horizon(NOW), &[(b"large", Some(LARGE)), (b"a", None)]);

    assert_eq!(clean_with(&mut bench, LITTLE_MEMORY), [0, 1, 2]);
    let with_more_memory = [(); 3].map(|()| clean_with(&mut bench, MUCH_MEMORY));
    assert_eq!(with_more_memory, [vec![0, 1, 2], vec![1, 2], vec![1]]);
}

#[test]
fn overwritten_record_in_a_skipped_batch_is_removed_once_the_batch_fits() {
    let mut bench = Bench::new();
    append(&bench, |batch| batch, &[(b"first", Some(1))]);
    append(&bench, |batch| batch, &[(b"large", Some(LARGE)), (b"a", Some(1))]);
    append(&bench, |batch| batch, &[(b"a", Some(2))]);

    assert_eq!(clean_with(&mut bench, LITTLE_MEMORY), [0, 1, 2, 3]);
    assert!(bench.log.borrow().clean_offset() <= 1, "a restart must clean the skipped batch again");

    let with_more_memory = [(); 2].map(|()| clean_with(&mut bench, MUCH_MEMORY));
    assert_eq!(with_more_memory, [vec![0, 1, 2, 3], vec![0, 1, 3]]);
    assert_eq!(bench.log.borrow().clean_offset(), 4);
}
