//! Checks how much memory a log keeps, however large its files are.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use minikafka_storage::{AppendArgs, AppendOrigin, Log, LogConfig, OpenArgs};
use protocol::batch::BatchBuilder;

/// An allocator that counts the bytes that the current thread holds.
struct Counting;

thread_local! {
    static HELD: Cell<isize> = const { Cell::new(0) };
}

// SAFETY: every call goes unchanged to the system's allocator. The counting only touches an integer of the thread.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        HELD.set(HELD.get() + layout.size() as isize);
        // SAFETY: the caller keeps the same promises.
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        HELD.set(HELD.get() - layout.size() as isize);
        // SAFETY: the caller keeps the same promises.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

const NOW: i64 = 1_700_000_000_000;
/// As many index entries as a segment of 1 GB has.
const ENTRIES: i64 = 250_000;

/// Once the log is idle, the limit is 5 KiB.
#[test]
fn full_segment_uses_at_most_100_kib_of_heap() {
    let temp = tempfile::tempdir_in("/dev/shm").unwrap_or_else(|_| tempfile::tempdir().unwrap());
    let config = LogConfig { index_interval_bytes: 1, ..LogConfig::default() };
    let args = AppendArgs { leader_epoch: 0, now_ms: NOW, origin: AppendOrigin::Client, guard: None };
    let before = HELD.get();
    let held = || (HELD.get() - before) / 1024;
    let (mut log, _) = Log::open(&temp.path().join("t-0"), config, OpenArgs::new_log(NOW)).unwrap();
    let append = |log: &mut Log, i| {
        let mut batch = BatchBuilder::new(0);
        batch.push_pair(NOW + i, None, Some(b"v"));
        log.append_as_leader(&mut batch.build(), args).unwrap();
    };
    (0..=ENTRIES).for_each(|i| append(&mut log, i));
    assert_eq!(log.segment_count(), 1);
    assert!(held() <= 100, "{} KiB for a full segment", held());
    let read_some = |log: &Log| {
        for offset in (0..=ENTRIES).step_by(9_999) {
            let slice = log.read(offset, 1, i64::MAX, true).unwrap();
            assert_eq!(slice.read().unwrap()[..8], offset.to_be_bytes());
            assert_eq!(log.offset_for_timestamp(NOW + offset).unwrap().unwrap().offset, offset);
        }
    };
    read_some(&log);
    assert!(held() <= 100, "{} KiB for one that was read", held());
    log.release_idle().unwrap();
    log.release_idle().unwrap();
    assert!(held() <= 5, "{} KiB for an idle one", held());
    append(&mut log, ENTRIES + 1);
    read_some(&log);
}

/// The log has released its files and indexes.
#[test]
fn idle_log_uses_at_most_1200_bytes_of_memory() {
    let temp = tempfile::tempdir_in("/dev/shm").unwrap_or_else(|_| tempfile::tempdir().unwrap());
    let args = AppendArgs { leader_epoch: 0, now_ms: NOW, origin: AppendOrigin::Client, guard: None };
    let config = LogConfig { index_interval_bytes: 1, ..LogConfig::default() };
    let held_by = |name: &str, records: i64| {
        let (mut log, _) =
            Log::open(&temp.path().join(name), config.clone(), OpenArgs::new_log(NOW)).unwrap();
        for i in 0..records {
            let mut batch = BatchBuilder::new(0);
            batch.push_pair(NOW + i, None, Some(b"v"));
            log.append_as_leader(&mut batch.build(), args).unwrap();
        }
        (0..records).step_by(300).for_each(|offset| drop(log.read(offset, 1, i64::MAX, true).unwrap()));
        log.flush(records).unwrap();
        log.release().unwrap();
        let with_log = HELD.get();
        drop(log);
        with_log - HELD.get() + size_of::<Log>() as isize
    };
    for (name, records) in [("t-0", 0), ("t-1", 1), ("t-2", 30_000)] {
        let held = held_by(name, records);
        assert!(held <= 1200, "{held} bytes after {records} records");
    }
}
