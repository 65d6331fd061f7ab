//! What a log knows to be synced, and what a restart after a crash makes of that.

use std::fs;
use std::path::Path;

use minikafka_storage::names::FileKind;
use minikafka_storage::{Log, LogConfig, OpenArgs, PendingDeletion};

use super::whole::{config, cut, follow, path, size};
use super::{NOW, batch, open, read_all, temp_dir};

/// A log with one record in each batch. Ten of them fill a segment.
fn synced(dir: &Path, records: i64) -> Log {
    let (mut log, _) = open(dir, &config(), OpenArgs::new_log(NOW));
    (0..records).for_each(|offset| follow(&mut log, offset, 0));
    log.flush(records).unwrap();
    log
}

fn crashed(recovery_point: i64) -> OpenArgs {
    OpenArgs { clean_shutdown: false, recovery_point, ..OpenArgs::new_log(NOW) }
}

fn flip_bit(segment: &Path, position: usize) {
    let mut bytes = fs::read(segment).unwrap();
    bytes[position] ^= 1;
    fs::write(segment, bytes).unwrap();
}

#[test]
fn recovery_point_stays_in_a_rolled_segment_until_its_indexes_are_synced() {
    let temp = temp_dir();
    let mut log = synced(&temp.path().join("t-0"), 10);
    assert!(!log.append_syncs(&batch(1, 100, NOW), NOW));

    follow(&mut log, 10, 0);
    assert_eq!((log.synced_offset(), log.recovery_point()), (10, 9));
    log.flush(10).unwrap();
    assert_eq!((log.synced_offset(), log.recovery_point()), (10, 10));
}

#[test]
fn records_and_indexes_are_synced_separately_and_eight_segments_at_a_time() {
    let temp = temp_dir();
    let mut log = synced(&temp.path().join("t-0"), 5);
    (5..105).for_each(|offset| follow(&mut log, offset, 0));
    let mut run = |is_seal: bool| {
        let job = if is_seal { log.prepare_seal() } else { log.prepare_sync(i64::MAX) }.unwrap()?;
        let result = job.run();
        log.complete_flush(job, result).unwrap();
        Some((log.synced_offset(), log.recovery_point(), log.unsealed_segments()))
    };

    assert_eq!(run(true), None, "no finished segment has synced records");
    assert_eq!([false; 3].map(&mut run), [Some((80, 9, 10)), Some((105, 9, 10)), None]);
    assert_eq!([true; 3].map(&mut run), [Some((105, 89, 2)), Some((105, 105, 0)), None]);
}

#[test]
fn indexes_of_a_segment_that_ends_at_the_recovery_point_are_trusted_only_after_a_flush() {
    // The first roll happens without a manifest, and the second with one.
    for (end, is_flushed) in [(10, false), (10, true), (20, false), (20, true)] {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        let mut log = synced(&dir, end);
        follow(&mut log, end, 0);
        if is_flushed {
            log.flush(end).unwrap();
        }
        drop(log);

        let (log, report) = open(&dir, &config(), crashed(end));
        assert_eq!(report.rebuilt_indexes.contains(&(end - 10)), !is_flushed, "{end}");
        assert_eq!(log.recovery_point(), end);
    }
}

#[test]
fn recovery_validates_records_only_from_the_last_synced_batch_on() {
    for (damaged, is_found) in [(0, false), (4, false), (5, true), (6, true)] {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        drop(synced(&dir, 9));
        flip_bit(&path(&dir, FileKind::Log, 0), (damaged + 1) * size() - 10);

        let (log, report) = open(&dir, &config(), crashed(6));
        assert_eq!((log.log_end_offset(), report.quarantined.len()), (9, usize::from(is_found)), "{damaged}");
    }
}

#[test]
fn damaged_header_below_the_recovery_point_costs_only_its_batch() {
    // The last bytes of the base offset, of the length and of the last offset delta.
    for field in [7, 11, 26] {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        drop(synced(&dir, 9));
        flip_bit(&path(&dir, FileKind::Log, 0), 3 * size() + field);

        let (log, report) = open(&dir, &config(), crashed(9));
        assert_eq!((log.log_end_offset(), report.missing_from), (9, Some(3)), "{field}");
        assert_eq!(read_all(&log, 0, 1 << 20).len(), 8 * size());
    }
}

#[test]
fn indexes_of_synced_records_are_rebuilt_after_a_crash() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    synced(&dir, 9).close().unwrap();
    let indexes = [FileKind::Index, FileKind::TimeIndex].map(|kind| path(&dir, kind, 0));
    let whole = indexes.each_ref().map(|index| fs::read(index).unwrap());
    indexes.iter().for_each(|index| cut(index, 0));

    open(&dir, &config(), crashed(9));
    assert_eq!(indexes.map(|index| fs::read(index).unwrap()), whole);
}

#[test]
fn expired_segments_are_deleted_one_at_a_time_from_the_oldest() {
    let temp = temp_dir();
    let mut log = synced(&temp.path().join("t-0"), 40);
    log.set_high_watermark(40);
    log.set_config(LogConfig { retention_bytes: 1, ..config() });
    let expired = log.find_expired(NOW).unwrap().unwrap();

    // The log start offset never shows more than the files do.
    assert_eq!(log.log_start_offset(), 0);
    for (start, has_more) in [(10, true), (20, true), (30, false)] {
        assert_eq!(log.delete_expired(&expired, &mut PendingDeletion::default()).unwrap(), has_more);
        assert_eq!((log.log_start_offset(), log.first_segment_base_offset()), (start, start));
    }
}

#[test]
fn truncation_during_the_sync_of_retention_cancels_the_deletion() {
    let temp = temp_dir();
    let mut log = synced(&temp.path().join("t-0"), 20);
    log.set_high_watermark(20);
    log.advance_log_start(10);
    let expired = log.find_expired(NOW).unwrap().unwrap();

    log.truncate_fully_and_start_at(0).unwrap().remove().unwrap();
    (0..20).for_each(|offset| follow(&mut log, offset, 1));
    log.delete_expired(&expired, &mut PendingDeletion::default()).unwrap();
    assert_eq!(read_all(&log, 0, 1 << 20).len(), 20 * size());
}
