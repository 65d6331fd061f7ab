//! Rare kinds of damage, and files that change under an open log. The simulation reaches none of these cases.

use std::cell::{Cell, RefCell};
use std::fs;
use std::hash::RandomState;
use std::path::Path;

use minikafka_storage::compaction::{CleanArgs, CleanError};
use minikafka_storage::leader_epochs::LEADER_EPOCH_FILE;
use minikafka_storage::log::clean;
use minikafka_storage::names::{FileKind, MANIFEST_FILE};
use minikafka_storage::{AppendArgs, AppendOrigin, Log, LogConfig, OpenArgs, ReadError};
use protocol::batch::BatchBuilder;

use super::whole::{
    assert_whole, compacted, config, cut, follow, path, remove_segment, size, stopped, with_transactions,
    written,
};
use super::{LEADER, NOW, open, read_all, temp_dir};

/// The key of a marker that aborts a transaction.
const ABORT: [u8; 4] = [0; 4];

fn segments(dir: &Path) -> [Vec<u8>; 4] {
    [0, 10, 20, 30].map(|base_offset| fs::read(path(dir, FileKind::Log, base_offset)).unwrap())
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn names_with(dir: &Path, suffix: &str) -> Vec<String> {
    let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(suffix)).collect()
}

fn transactional(offset: i64) -> BatchBuilder {
    let mut data = BatchBuilder::new(offset).leader_epoch(0).producer(5, 0, 0).transactional(true);
    data.push_pair(NOW, Some(b"key"), Some(b"value"));
    data
}

fn marker(offset: i64, key: &[u8]) -> BatchBuilder {
    let mut marker =
        BatchBuilder::new(offset).leader_epoch(0).producer(5, 0, -1).transactional(true).control();
    marker.push_pair(NOW, Some(key), Some(&[0; 6]));
    marker
}

/// Cleans the whole log. `meanwhile` runs each time before the cleaner takes the lock.
fn clean_with(log: &RefCell<Log>, now_ms: i64, meanwhile: impl Fn(&mut Log)) -> Result<(), CleanError> {
    log.borrow_mut().set_clean_offset(0);
    let cleanable = log.borrow_mut().cleanable(now_ms).unwrap().unwrap();
    let args = CleanArgs {
        now_ms,
        replicated_offset: i64::MAX,
        memory_bytes: 1 << 20,
        load_factor: 0.9,
        hash_seed: RandomState::new(),
        stop: &|_| false,
    };

    let lock = || {
        meanwhile(&mut log.borrow_mut());
        log.borrow_mut()
    };
    clean(lock, &cleanable, args, |old| old.remove().unwrap()).map(drop)
}

#[test]
fn last_segment_with_records_is_kept_although_the_one_before_it_overlaps() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let segments = segments(&dir);
    fs::write(path(&dir, FileKind::Log, 20), segments[2..].concat()).unwrap();

    let (log, _) = open(&dir, &compacted(), stopped(true));

    assert!(fs::read(path(&dir, FileKind::Log, 30)).unwrap() == segments[3]);
    assert!(read_all(&log, 0, 1 << 20) == segments.concat());
}

#[test]
fn gap_is_filled_only_with_its_own_batches_from_an_overlapping_segment() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let segments = segments(&dir);
    fs::write(path(&dir, FileKind::Log, 0), segments.concat()).unwrap();
    remove_segment(&dir, 20);

    let (log, _) = open(&dir, &compacted(), stopped(false));

    assert!(fs::read(path(&dir, FileKind::Log, 20)).unwrap() == segments[2]);
    assert!(read_all(&log, 0, 1 << 20) == segments.concat());
}

#[test]
fn incomplete_segment_below_the_log_start_offset_does_not_truncate_the_log() {
    let temp = temp_dir();
    let dir = written(temp.path());
    fs::remove_file(dir.join(MANIFEST_FILE)).unwrap();
    cut(&path(&dir, FileKind::Log, 10), size() + 30);

    let args = OpenArgs { log_start_offset: 20, recovery_point: 0, ..stopped(false) };
    let (log, _) = open(&dir, &config(), args);

    assert_eq!((log.log_start_offset(), log.log_end_offset()), (20, 40));
}

/// Raft replaces lost entries by itself.
#[test]
fn torn_write_in_the_metadata_log_is_not_recorded_as_missing() {
    let temp = temp_dir();
    let dir = written(temp.path());
    edit(&path(&dir, FileKind::Log, 30), |bytes| bytes[..512].fill(0));

    let args = OpenArgs { durable_end: Some(30), clean_shutdown: false, ..OpenArgs::new_log(NOW) };
    let log = assert_whole(&dir, &config(), args);

    assert_eq!((log.log_end_offset(), names_with(&dir, ".quarantined").len()), (30, 1));
}

#[test]
fn manifest_with_an_unknown_entry_is_ignored() {
    for (entry, missing_from) in [("", Some(12)), ("future 1\n", None)] {
        let temp = temp_dir();
        let dir = written(temp.path());
        let body = format!("0\nsynced 30\nmissing 12 14\n{entry}");
        fs::write(dir.join(MANIFEST_FILE), format!("{body}crc {}\n", crc32c::crc32c(body.as_bytes())))
            .unwrap();

        let (log, report) = open(&dir, &config(), stopped(true));

        assert_eq!((log.log_end_offset(), report.missing_from), (40, missing_from));
    }
}

#[test]
fn unreadable_leader_epoch_checkpoint_is_an_error_and_is_not_rebuilt() {
    let temp = temp_dir();
    let dir = written(temp.path());
    fs::remove_file(dir.join(LEADER_EPOCH_FILE)).unwrap();
    fs::create_dir(dir.join(LEADER_EPOCH_FILE)).unwrap();

    let error = Log::open(&dir, config(), stopped(true)).unwrap_err().to_string();

    assert!(error.contains("read") && error.contains(LEADER_EPOCH_FILE), "{error}");
}

#[test]
fn flush_after_a_failed_emptying_of_the_log_does_not_panic() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let mut log = assert_whole(&dir, &config(), stopped(true));
    follow(&mut log, 40, 2);
    fs::create_dir(path(&dir, FileKind::Log, 50)).unwrap();

    assert!(log.truncate_fully_and_start_at(50).is_err());

    drop(log.flush(41));
    assert_eq!((log.segment_count(), log.unsealed_segments()), (1, 0));
}

#[test]
fn leader_epoch_above_the_metadata_is_dropped_if_no_batch_has_it() {
    let temp = temp_dir();
    let mut log = assert_whole(&written(temp.path()), &config(), stopped(true));
    log.assign_leader_epoch(7, 40).unwrap();

    assert_eq!(log.check_epochs(3, false).unwrap(), None);
    assert_eq!(log.latest_epoch(), Some(2));
}

#[test]
fn control_batch_that_cannot_be_parsed_ends_no_transaction() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
    for batch in [transactional(0), marker(1, &[0]), marker(2, &ABORT)] {
        log.append_as_follower(&batch.build(), NOW).unwrap();
    }
    let aborted = log.aborted_transactions(0, 3).unwrap();
    assert_eq!(Vec::from_iter(aborted.iter().map(|txn| (txn.first_offset, txn.last_offset))), [(0, 2)]);

    drop(log);
    let log = assert_whole(&dir, &config(), OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) });
    assert_eq!(log.aborted_transactions(0, 3).unwrap(), aborted);
}

/// Otherwise consumers would get aborted records, and the cleaner would keep them as committed ones.
#[test]
fn transaction_index_that_is_corrupted_while_the_log_is_open_fails_reads_and_cleanings() {
    let temp = temp_dir();
    let dir = with_transactions(temp.path()).dir().to_owned();
    let log = RefCell::new(assert_whole(&dir, &compacted(), stopped(true)));
    names_with(&dir, ".txnindex").iter().for_each(|name| edit(&dir.join(name), |bytes| bytes.fill(0xff)));

    assert!(matches!(log.borrow().aborted_transactions(0, 40), Err(ReadError::Damaged(_))));
    assert!(matches!(clean_with(&log, NOW, |_| {}), Err(CleanError::Corrupt { .. })));
}

#[test]
fn abort_marker_is_not_acknowledged_if_the_transaction_index_is_corrupt() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
    log.append_as_leader(&mut transactional(0).build(), LEADER).unwrap();
    fs::write(path(&dir, FileKind::TxnIndex, 0), [0xff; 100]).unwrap();

    let args = AppendArgs { origin: AppendOrigin::Coordinator, ..LEADER };
    let error = log.append_as_leader(&mut marker(0, &ABORT).build(), args).unwrap_err().to_string();

    assert!(error.contains(".txnindex"), "{error}");
}

#[test]
fn batch_with_an_unknown_compression_type_is_served_although_the_next_batch_is_damaged() {
    let temp = temp_dir();
    let dir = written(temp.path());
    edit(&path(&dir, FileKind::Log, 0), |bytes| {
        // The checksum in the bytes 17 to 20 covers the rest of the batch. Byte 22 has the compression type.
        bytes[22] |= 7;
        let checksum = crc32c::crc32c(&bytes[21..size()]);
        bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        bytes[size()..][..61].fill(0);
    });

    let log = assert_whole(&dir, &config(), stopped(true));

    assert_eq!(log.read(0, 1 << 20, i64::MAX, true).unwrap().len, size());
}

#[test]
fn log_that_is_deleted_at_any_step_of_a_cleaning_keeps_no_swap_files() {
    for step in 0.. {
        let temp = temp_dir();
        let dir = written(temp.path());
        let (log, steps) = (RefCell::new(assert_whole(&dir, &compacted(), stopped(true))), Cell::new(0));

        let cleaned = clean_with(&log, NOW, |log| {
            if steps.replace(steps.get() + 1) == step {
                log.detach();
            }
        });

        assert_eq!(names_with(&dir, ".swap"), [""; 0], "step {step}");
        if steps.get() <= step {
            return assert!(cleaned.is_ok() && step > 3, "step {step}: {cleaned:?}");
        }
    }
}

#[test]
fn cleaner_removes_a_marker_although_the_producer_snapshots_have_vanished() {
    let temp = temp_dir();
    let (dir, config) = (temp.path().join("t-0"), LogConfig { delete_retention_ms: 0, ..compacted() });
    let (mut log, _) = open(&dir, &config, OpenArgs::new_log(NOW));
    log.append_as_follower(&transactional(0).build(), NOW).unwrap();
    log.roll(NOW).unwrap();
    log.append_as_follower(&marker(1, &ABORT).build(), NOW).unwrap();
    (2..20).for_each(|offset| follow(&mut log, offset, 0));
    log.set_high_watermark(20);
    log.producers_mut().remove_expired(i64::MAX / 2);
    names_with(&dir, ".snapshot").iter().for_each(|name| fs::remove_file(dir.join(name)).unwrap());

    // Segments that are not joined keep their snapshots.
    log.set_config(LogConfig { segment_bytes: 1, ..config });

    // The first cleaning removes the record, the second sets the marker's delete horizon, and the third removes it.
    let log = RefCell::new(log);
    (1..=3).for_each(|round| clean_with(&log, NOW + round, |_| {}).unwrap());

    let rest = read_all(&log.borrow(), 0, 1 << 20);
    assert!(protocol::batch::batches(&rest).all(|batch| !batch.unwrap().header().unwrap().is_control()));
}
