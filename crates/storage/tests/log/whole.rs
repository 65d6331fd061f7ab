//! Opening a log detects records that were lost while it was closed, and does not mistake legitimate gaps for a loss.

use std::cell::RefCell;
use std::fs;
use std::hash::RandomState;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use minikafka_storage::compaction::CleanArgs;
use minikafka_storage::leader_epochs::LEADER_EPOCH_FILE;
use minikafka_storage::log::clean;
use minikafka_storage::names::{FileKind, MANIFEST_FILE};
use minikafka_storage::txn_index::TXN_ENTRY_SIZE;
use minikafka_storage::{
    AppendArgs, AppendOrigin, Log, LogConfig, OpenArgs, PendingDeletion, RecoveryReport,
};
use protocol::batch::{BatchBuilder, patch_base_offset, patch_leader_epoch};

use super::{LEADER, NOW, batch, open, read_all, temp_dir};

const DAY: i64 = 86_400_000;

pub(super) fn size() -> usize {
    batch(1, 100, NOW).len()
}

/// Ten batches fill a segment.
pub(super) fn config() -> LogConfig {
    let segment_bytes = 10 * size() as u32;
    LogConfig { segment_bytes, index_interval_bytes: 300, retention_ms: -1, ..LogConfig::default() }
}

pub(super) fn compacted() -> LogConfig {
    LogConfig { cleanup_compact: true, cleanup_delete: false, ..config() }
}

/// Appends the record at `offset` as a follower does.
pub(super) fn follow(log: &mut Log, offset: i64, epoch: i32) {
    let mut bytes = batch(1, 100, NOW + offset);
    patch_base_offset(&mut bytes, offset);
    patch_leader_epoch(&mut bytes, epoch);
    log.append_as_follower(&bytes, NOW).unwrap();
}

/// A closed log with the offsets 0 to 39 in four segments. Epoch 2 begins at offset 25.
pub(super) fn written(temp: &Path) -> PathBuf {
    let dir = temp.join("t-0");
    let (mut log, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
    (0..40).for_each(|offset| follow(&mut log, offset, if offset < 25 { 0 } else { 2 }));
    log.close().unwrap();
    dir
}

pub(super) fn stopped(clean_shutdown: bool) -> OpenArgs {
    OpenArgs { clean_shutdown, recovery_point: 40, high_watermark: 40, ..OpenArgs::new_log(NOW) }
}

pub(super) fn path(dir: &Path, kind: FileKind, base_offset: i64) -> PathBuf {
    dir.join(kind.name(base_offset))
}

pub(super) fn cut(path: &Path, len: usize) {
    fs::File::options().write(true).open(path).unwrap().set_len(len as u64).unwrap();
}

pub(super) fn remove_segment(dir: &Path, base_offset: i64) {
    for kind in [FileKind::Log, FileKind::Index, FileKind::TimeIndex] {
        fs::remove_file(path(dir, kind, base_offset)).unwrap();
    }
}

fn remove_without_a_trace(dir: &Path, base_offset: i64) {
    remove_segment(dir, base_offset);
    fs::remove_file(path(dir, FileKind::Snapshot, base_offset)).unwrap();
}

#[track_caller]
pub(super) fn assert_whole(dir: &Path, config: &LogConfig, args: OpenArgs) -> Log {
    let (log, report) = open(dir, config, args);
    assert_eq!(report.missing_from, None);
    log
}

#[test]
fn truncated_or_missing_middle_segment_is_reported_until_forget_missing_is_called() {
    type Harm = fn(&Path);
    let harms: [(Harm, i64); 4] = [
        (|dir| cut(&path(dir, FileKind::Log, 10), 6 * size()), 16),
        (|dir| cut(&path(dir, FileKind::Log, 10), 6 * size() + 70), 16),
        (|dir| cut(&path(dir, FileKind::Log, 20), 9 * size()), 29),
        (|dir| fs::remove_file(path(dir, FileKind::Log, 10)).unwrap(), 10),
    ];
    for (harm, first) in harms {
        for (config, is_clean) in [(config(), true), (config(), false), (compacted(), true)] {
            let temp = temp_dir();
            let dir = written(temp.path());
            harm(&dir);
            for _ in 0..2 {
                assert_eq!(open(&dir, &config, stopped(is_clean)).1.missing_from, Some(first));
            }
            let (mut log, _) = open(&dir, &config, stopped(is_clean));
            let left = read_all(&log, log.log_start_offset(), 1 << 20);
            assert_eq!(left.len() / size(), 30 + first as usize % 10, "all other records stay");
            log.forget_missing().unwrap();
            log.close().unwrap();
            let log = assert_whole(&dir, &config, stopped(is_clean));
            assert!(read_all(&log, log.log_start_offset(), 1 << 20) == left);
        }
    }
}

#[test]
fn segment_deleted_with_all_its_files_is_reported_as_missing() {
    // After a crash, the checkpoint may not show yet that the segment was synced.
    for args in [stopped(true), stopped(false), OpenArgs { recovery_point: 0, ..stopped(false) }] {
        let temp = temp_dir();
        let dir = written(temp.path());
        remove_without_a_trace(&dir, 10);
        let (log, report) = open(&dir, &compacted(), args);
        assert_eq!((report.missing_from, log.log_end_offset()), (Some(10), 40));
    }
}

#[test]
fn refetching_missing_records_restores_the_full_log() {
    for (gone, again) in [(0, 0..40), (10, 10..40)] {
        let temp = temp_dir();
        let dir = written(temp.path());
        remove_segment(&dir, gone);
        let (mut log, _) = open(&dir, &config(), stopped(true));
        log.truncate_to(gone).unwrap().remove().unwrap();
        again.for_each(|offset| follow(&mut log, offset, 2));
        log.forget_missing().unwrap();
        log.close().unwrap();
        let log = assert_whole(&dir, &config(), stopped(true));
        assert_eq!((read_all(&log, 0, 1 << 20).len() / size(), log.segment_count()), (40, 4));
    }
}

#[test]
fn records_deleted_by_retention_are_not_reported_as_missing() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let epochs = fs::read(dir.join(LEADER_EPOCH_FILE)).unwrap();
    let mut log = assert_whole(&dir, &config(), stopped(true));
    log.advance_log_start(23);
    drop(log.apply_retention(NOW).unwrap());
    drop(log);
    // The process died before it wrote the leader epochs and the log start.
    fs::write(dir.join(LEADER_EPOCH_FILE), epochs).unwrap();
    for is_clean in [false, false, true] {
        assert_eq!(assert_whole(&dir, &config(), stopped(is_clean)).log_start_offset(), 20);
    }
}

/// The log start offset advances to the first remaining segment.
#[test]
fn deleted_oldest_segments_are_not_reported_as_missing() {
    let harms: [fn(&Path, i64); 3] = [
        remove_segment,
        |dir, base| fs::remove_file(path(dir, FileKind::Log, base)).unwrap(),
        |dir, base| {
            remove_segment(dir, base);
            let _ = fs::remove_file(dir.join(MANIFEST_FILE));
        },
    ];
    for harm in harms {
        for (config, is_clean) in [(config(), true), (config(), false), (compacted(), true)] {
            let temp = temp_dir();
            let dir = written(temp.path());
            [0, 10].into_iter().for_each(|base| harm(&dir, base));
            let log = assert_whole(&dir, &config, stopped(is_clean));
            assert_eq!((log.log_start_offset(), read_all(&log, 20, 1 << 20).len() / size()), (20, 20));
        }
    }
}

#[test]
fn emptied_oldest_segments_are_reported_as_missing() {
    let temp = temp_dir();
    let dir = written(temp.path());
    [0, 10].into_iter().for_each(|base| cut(&path(&dir, FileKind::Log, base), 0));
    assert_eq!(hole(&dir, &config(), 0), Some(0));
}

#[test]
fn lost_records_below_the_log_start_offset_are_not_reported() {
    let temp = temp_dir();
    let dir = written(temp.path());
    remove_segment(&dir, 10);
    assert_eq!(hole(&dir, &config(), 0), Some(10));
    remove_segment(&dir, 0);
    assert_eq!(hole(&dir, &config(), 0), Some(40), "at most the tail is missing");
}

#[test]
fn a_log_can_be_truncated_at_a_batch_with_a_damaged_header() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let mut bytes = fs::read(path(&dir, FileKind::Log, 10)).unwrap();
    bytes[2 * size() + 8..][..4].fill(0xff);
    fs::write(path(&dir, FileKind::Log, 10), bytes).unwrap();
    let mut log = assert_whole(&dir, &config(), stopped(true));
    log.truncate_to(12).unwrap().remove().unwrap();
    assert_eq!((log.log_end_offset(), read_all(&log, 0, 1 << 20).len()), (12, 12 * size()));
}

#[test]
fn gaps_copied_from_the_leader_are_not_reported_as_missing() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &compacted(), OpenArgs::new_log(NOW));
    (0..10).chain(15..40).for_each(|offset| follow(&mut log, offset, 0));
    log.close().unwrap();
    let mut log = assert_whole(&dir, &compacted(), stopped(true));
    log.truncate_to(12).unwrap().remove().unwrap();
    (12..40).for_each(|offset| follow(&mut log, offset, 1));
    log.close().unwrap();
    assert_whole(&dir, &compacted(), stopped(true));
}

#[test]
fn gap_from_an_interrupted_kafka_compaction_is_not_reported_as_missing() {
    for kept in [0..0, 3..4] {
        let temp = temp_dir();
        let dir = written(temp.path());
        let bytes = fs::read(path(&dir, FileKind::Log, 0)).unwrap();
        // Apache Kafka died while it replaced the first two segments.
        fs::write(dir.join(FileKind::Log.name(0) + ".swap"), &bytes[kept.start * size()..kept.end * size()])
            .unwrap();
        fs::rename(path(&dir, FileKind::Log, 10), dir.join(FileKind::Log.name(10) + ".deleted")).unwrap();
        fs::remove_file(dir.join(MANIFEST_FILE)).unwrap();
        for is_clean in [false, true] {
            let log = assert_whole(&dir, &compacted(), stopped(is_clean));
            assert_eq!(read_all(&log, 0, 1 << 20).len() / size(), 20 + kept.len());
        }
    }
}

fn hole(dir: &Path, config: &LogConfig, clean_offset: i64) -> Option<i64> {
    let (_, report) = open(dir, config, OpenArgs { clean_offset, ..stopped(true) });
    report.missing_from
}

/// Cleans everything below the active segment, and joins no segments. Returns the bytes that were written.
fn clean_all(log: &RefCell<Log>) -> u64 {
    log.borrow_mut().set_config(LogConfig { segment_bytes: 1, ..compacted() });
    log.borrow_mut().set_clean_offset(0);
    let cleanable = log.borrow_mut().cleanable(NOW).unwrap().unwrap();
    let args = CleanArgs {
        now_ms: NOW,
        replicated_offset: i64::MAX,
        memory_bytes: 1 << 20,
        load_factor: 0.9,
        hash_seed: RandomState::new(),
        stop: &|_| false,
    };
    let mut doomed = PendingDeletion::default();
    let cleaned = clean(|| log.borrow_mut(), &cleanable, args, |old| doomed.paths.extend(old.paths)).unwrap();
    doomed.remove().unwrap();
    cleaned.bytes_after
}

#[test]
fn segment_lost_from_the_compacted_range_is_reported_as_missing() {
    // The cleaning removes nothing, the start of each segment, its end, or all but one record.
    for replaced in [0..0, 0..3, 7..10, 1..10] {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        let (mut log, _) =
            open(&dir, &LogConfig { segment_bytes: 1 << 20, ..compacted() }, OpenArgs::new_log(NOW));
        for offset in 0..40 {
            let key = if replaced.contains(&(offset % 10)) { -1 } else { offset };
            let mut builder = BatchBuilder::new(offset).leader_epoch(offset as i32 / 8);
            builder.push_pair(NOW, Some(&key.to_be_bytes()), Some(b"value"));
            log.append_as_follower(&builder.build(), NOW).unwrap();
            if offset % 10 == 9 {
                log.roll(NOW).unwrap();
            }
        }
        log.set_high_watermark(40);
        let log = RefCell::new(log);
        clean_all(&log);
        assert_eq!(clean_all(&log), 0, "a second cleaning changes nothing");
        let bytes = read_all(&log.borrow(), 0, 1 << 20);
        let mut counts =
            protocol::batch::batches(&bytes).map(|batch| batch.unwrap().header().unwrap().records_count);
        assert!(counts.all(|count| count > 0), "kafkajs stops for ever at a response without records");
        log.borrow_mut().close().unwrap();
        let (mut follower, _) = open(&temp.path().join("t-1"), &compacted(), OpenArgs::new_log(NOW));
        follower.append_as_follower(&bytes, NOW).unwrap();
        assert_eq!(follower.log_end_offset(), 40);
        let (_, report) = open(&dir, &compacted(), stopped(true));
        assert_eq!(report, RecoveryReport::default());
        assert_eq!(hole(&dir, &compacted(), 0), None, "{replaced:?}");
        remove_without_a_trace(&dir, 10);
        let first_end = if replaced.end == 10 { replaced.start } else { 10 };
        for _ in 0..2 {
            assert_eq!(hole(&dir, &compacted(), 40), Some(first_end), "{replaced:?}");
        }
        let (mut log, _) = open(&dir, &compacted(), stopped(true));
        assert_eq!(log.cleanable(NOW).unwrap(), None, "a cleaning would hide the hole");
        log.forget_missing().unwrap();
        log.close().unwrap();
        assert_eq!(hole(&dir, &compacted(), 40), None);
    }
}

/// Removes the last batch of the first segment, as the cleaner of another program does.
fn clean_with_a_gap(dir: &Path) {
    cut(&path(dir, FileKind::Log, 0), 9 * size());
    [FileKind::Index, FileKind::TimeIndex].iter().for_each(|kind| cut(&path(dir, *kind, 0), 0));
}

#[test]
fn log_without_a_manifest_accepts_existing_gaps_and_detects_new_ones() {
    let harms: [fn(&Path); 2] = [|file| fs::remove_file(file).unwrap(), |file| cut(file, 12)];
    for harm in harms {
        let temp = temp_dir();
        let dir = written(temp.path());
        clean_with_a_gap(&dir);
        harm(&dir.join(MANIFEST_FILE));
        assert_whole(&dir, &compacted(), stopped(true)).close().unwrap();
        remove_without_a_trace(&dir, 20);
        assert_eq!(hole(&dir, &compacted(), 30), Some(20));
    }
}

#[test]
fn stale_manifest_does_not_truncate_the_log() {
    let temp = temp_dir();
    let (mut short, _) = open(&temp.path().join("t-1"), &config(), OpenArgs::new_log(NOW));
    (0..11).for_each(|offset| follow(&mut short, offset, 0));
    let dir = written(temp.path());
    clean_with_a_gap(&dir);
    for is_clean in [true, false] {
        fs::copy(short.dir().join(MANIFEST_FILE), dir.join(MANIFEST_FILE)).unwrap();
        // The second open has lost the cleaner's checkpoint too.
        for (clean_offset, is_clean) in [(30, is_clean), (0, false)] {
            let args = OpenArgs { clean_offset, recovery_point: 0, ..stopped(is_clean) };
            let (log, report) = open(&dir, &compacted(), args);
            assert_eq!((report.missing_from, log.log_end_offset()), (Some(9), 40));
        }
    }
}

/// Older releases filled gaps with empty segments, and recorded lost records in `.missing` files.
#[test]
fn logs_repaired_by_older_releases_can_be_opened() {
    let temp = temp_dir();
    let dir = written(temp.path());
    fs::remove_file(dir.join(MANIFEST_FILE)).unwrap();
    for kind in [FileKind::Log, FileKind::Index, FileKind::TimeIndex] {
        let filler = fs::File::create(path(&dir, kind, 10)).unwrap();
        filler.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(10)).unwrap();
    }
    assert_eq!(read_all(&assert_whole(&dir, &config(), stopped(true)), 0, 1 << 20).len() / size(), 30);
    fs::write(dir.join("00000000000000000033.missing"), []).unwrap();
    for _ in 0..2 {
        assert_eq!(open(&dir, &config(), stopped(true)).1.missing_from, Some(33));
    }
    open(&dir, &config(), stopped(true)).0.forget_missing().unwrap();
    assert_whole(&dir, &config(), stopped(true));
}

fn epochs(log: &Log) -> Vec<(i32, i64)> {
    log.leader_epochs().iter().map(|entry| (entry.epoch, entry.start_offset)).collect()
}

#[test]
fn epoch_checkpoint_that_contradicts_the_batches_is_rebuilt() {
    for wrong in ["0", "1\n0 0", "2\n0 0\n258 25", "2\n1 0\n2 25", "3\n0 0\n2 25\n7 39"] {
        let temp = temp_dir();
        let dir = written(temp.path());
        fs::write(dir.join(LEADER_EPOCH_FILE), format!("0\n{wrong}\n")).unwrap();
        assert_eq!(epochs(&assert_whole(&dir, &config(), stopped(true))), [(0, 0), (2, 25)], "{wrong:?}");
    }
}

#[test]
fn corrupted_leader_epoch_stays_on_disk_until_forget_missing_is_called() {
    for (base_offset, wrong, is_clean) in [(30, 258, true), (30, 258, false), (30, 0, true), (10, 258, true)]
    {
        let temp = temp_dir();
        let dir = written(temp.path());
        let segment = path(&dir, FileKind::Log, base_offset);
        let good = fs::read(&segment).unwrap();
        let mut bytes = good.clone();
        patch_leader_epoch(&mut bytes[9 * size()..], wrong);
        fs::write(&segment, &bytes).unwrap();
        let (mut log, report) = open(&dir, &config(), stopped(is_clean));
        let damaged = log.check_epochs(3, true).unwrap().or(report.missing_from);
        assert_eq!(damaged, (wrong > 3).then_some(base_offset + 9), "followers accept a lower epoch");
        assert_eq!(epochs(&log), [(0, 0), (2, 25)]);
        assert!(fs::read(&segment).unwrap() == bytes);

        log.forget_missing().unwrap();
        assert_eq!(fs::read(&segment).unwrap() == good, damaged.is_some());
    }
}

/// The epoch is kept even though it is higher than the leader epoch in the cluster metadata.
#[test]
fn leader_epoch_shared_by_several_batches_is_not_treated_as_corrupt() {
    let temp = temp_dir();
    let mut log = assert_whole(&written(temp.path()), &config(), stopped(true));
    assert_eq!([2, 1].map(|epoch| log.check_epochs(epoch, false).unwrap()), [None, None]);
    assert_eq!(epochs(&log), [(0, 0), (2, 25)]);
}

/// A log with plain records, then twelve transactions of which every second one aborts, then plain records again. The
/// producer of the transactions has expired.
pub(super) fn with_transactions(temp: &Path) -> Log {
    let (mut log, _) = open(&temp.join("t-0"), &config(), OpenArgs::new_log(NOW));
    (0..12).for_each(|offset| follow(&mut log, offset, 0));
    for sequence in 0..12 {
        let mut data = BatchBuilder::new(0).producer(9, 0, sequence).transactional(true);
        data.push_pair(NOW, None, Some(&[0; 100]));
        log.append_as_leader(&mut data.build(), LEADER).unwrap();
        let mut marker = BatchBuilder::new(0).producer(9, 0, -1).transactional(true).control();
        marker.push_pair(NOW, Some(&[0, 0, 0, sequence as u8 % 2]), Some(&[0; 6]));
        let args = AppendArgs { origin: AppendOrigin::Coordinator, ..LEADER };
        log.append_as_leader(&mut marker.build(), args).unwrap();
    }
    log.producers_mut().remove_expired(NOW + 2 * DAY);
    (36..40).for_each(|offset| follow(&mut log, offset, 0));
    log.close().unwrap();
    log
}

fn txn_indexes(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|path| path.extension() == Some("txnindex".as_ref())).collect()
}

#[test]
fn missing_or_truncated_transaction_index_is_rebuilt() {
    let harms: [fn(&Path); 5] = [
        |index| fs::write(index, vec![0; fs::read(index).unwrap().len()]).unwrap(),
        |index| fs::remove_file(index).unwrap(),
        |index| cut(index, 0),
        |index| cut(index, TXN_ENTRY_SIZE),
        |index| cut(index, TXN_ENTRY_SIZE + 5),
    ];
    for (harm, count) in harms.into_iter().flat_map(|harm| [(harm, 1), (harm, usize::MAX)]) {
        let temp = temp_dir();
        let log = with_transactions(temp.path());
        let aborted = log.aborted_transactions(0, 40).unwrap();
        assert_eq!(aborted.len(), 6);
        let mut indexes = txn_indexes(log.dir());
        indexes.sort_by_key(|index| std::cmp::Reverse(fs::metadata(index).unwrap().len()));
        indexes.iter().take(count).for_each(|index| harm(index));
        let log = assert_whole(log.dir(), &config(), stopped(true));
        assert_eq!(log.aborted_transactions(0, 40).unwrap(), aborted);
        assert_eq!(log.producers().len(), 0, "the producer stays expired");
    }
}

#[test]
fn intact_transaction_indexes_are_not_rebuilt() {
    for has_kafkas_files in [false, true] {
        let temp = temp_dir();
        let dir = with_transactions(temp.path()).dir().to_owned();
        if has_kafkas_files {
            fs::remove_file(dir.join(MANIFEST_FILE)).unwrap();
        }
        // A second name keeps the old file, if the open replaces it.
        let indexes = txn_indexes(&dir);
        indexes.iter().for_each(|index| fs::hard_link(index, index.with_extension("link")).unwrap());
        assert_eq!(
            assert_whole(&dir, &config(), stopped(true)).aborted_transactions(0, 40).unwrap().len(),
            6
        );
        let names = |index: &PathBuf| std::os::unix::fs::MetadataExt::nlink(&fs::metadata(index).unwrap());
        assert!(indexes.iter().all(|index| names(index) == 2));
    }
}

#[test]
fn empty_transaction_index_is_rebuilt_even_if_there_is_no_manifest() {
    let temp = temp_dir();
    let dir = with_transactions(temp.path()).dir().to_owned();
    fs::remove_file(dir.join(MANIFEST_FILE)).unwrap();
    txn_indexes(&dir).iter().for_each(|index| cut(index, 0));
    assert_eq!(assert_whole(&dir, &config(), stopped(true)).aborted_transactions(0, 40).unwrap().len(), 6);
}

/// Removes `*.deleted` files, as Apache Kafka and earlier releases do when they open a log.
fn tidy_like_kafka(dir: &Path) {
    let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    files
        .filter(|file| file.extension() == Some("deleted".as_ref()))
        .for_each(|file| fs::remove_file(file).unwrap());
}

#[test]
fn compaction_gap_does_not_truncate_a_log_with_a_stale_manifest() {
    for leftover in
        [None, Some(FileKind::Log.name(10) + ".cleaned"), Some(FileKind::Log.name(0) + ".deleted")]
    {
        let temp = temp_dir();
        let (mut short, _) = open(&temp.path().join("t-1"), &config(), OpenArgs::new_log(NOW));
        (0..11).for_each(|offset| follow(&mut short, offset, 0));
        let dir = written(temp.path());
        clean_with_a_gap(&dir);
        fs::copy(short.dir().join(MANIFEST_FILE), dir.join(MANIFEST_FILE)).unwrap();
        match leftover {
            Some(name) => fs::write(dir.join(name), []).unwrap(),
            None => tidy_like_kafka(&dir),
        }
        for _ in 0..2 {
            let (log, _) = open(&dir, &compacted(), OpenArgs { recovery_point: 0, ..stopped(false) });
            assert_eq!(log.log_end_offset(), 40);
        }
    }
}

#[test]
fn without_a_manifest_only_an_unsynced_gap_is_reported_as_missing() {
    for (recovery_point, hole) in [(0, Some(10)), (40, None)] {
        let temp = temp_dir();
        let dir = written(temp.path());
        remove_without_a_trace(&dir, 10);
        fs::remove_file(dir.join(MANIFEST_FILE)).unwrap();
        let (log, report) = open(&dir, &config(), OpenArgs { recovery_point, ..stopped(false) });
        assert_eq!((report.missing_from, log.log_end_offset()), (hole, 40));
    }
}

/// The segments were copied before a cleaning, and the manifest after it. The cleaning removed the transaction indexes.
#[test]
fn transaction_indexes_are_rebuilt_in_a_backup_taken_during_compaction() {
    let [original, copy] = [temp_dir(), temp_dir()];
    let log = RefCell::new(with_transactions(original.path()));
    log.borrow_mut().set_high_watermark(40);
    clean_all(&log);
    let dir = with_transactions(copy.path()).dir().to_owned();
    fs::copy(log.borrow().dir().join(MANIFEST_FILE), dir.join(MANIFEST_FILE)).unwrap();
    txn_indexes(&dir).iter().for_each(|index| fs::remove_file(index).unwrap());
    assert_eq!(assert_whole(&dir, &config(), stopped(false)).aborted_transactions(0, 40).unwrap().len(), 6);
}

/// The second segment was copied before a cleaning merged the first three, and the first one afterwards.
#[test]
fn backup_with_overlapping_segments_loses_no_records() {
    for recovery_point in [0, 40] {
        let temp = temp_dir();
        let dir = written(temp.path());
        let segments = [0, 10, 20, 30].map(|base| fs::read(path(&dir, FileKind::Log, base)).unwrap());
        fs::write(path(&dir, FileKind::Log, 0), segments[..3].concat()).unwrap();
        remove_segment(&dir, 20);
        for _ in 0..2 {
            let (log, _) = open(&dir, &compacted(), OpenArgs { recovery_point, ..stopped(false) });
            assert!(read_all(&log, 0, 1 << 20) == segments.concat());
        }
    }
}

#[test]
fn late_flush_of_a_deleted_log_does_not_touch_a_new_log_with_the_same_name() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut old, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
    (0..25).for_each(|offset| follow(&mut old, offset, 0));
    let flush = old.prepare_flush(25).unwrap().unwrap();
    old.detach();
    fs::rename(&dir, temp.path().join("t-0.delete")).unwrap();
    let _new = open(&dir, &config(), OpenArgs::new_log(NOW));
    assert!(flush.run().is_err());
    assert!(!dir.join(MANIFEST_FILE).exists());
}
