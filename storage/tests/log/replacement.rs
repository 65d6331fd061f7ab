//! Records that are fetched again stay on the disk until their replacement is synced.

use std::fs;
use std::path::Path;

use minikafka_storage::names::FileKind;
use minikafka_storage::{Log, OpenArgs};

use super::whole::{assert_whole, config, follow, path, remove_segment, size, stopped, written};
use super::{NOW, open, read_all, temp_dir};

fn content(log: &Log) -> Vec<u8> {
    read_all(log, log.log_start_offset(), 1 << 20)
}

/// A log that has lost the segment at `gone`, and has fetched the records below `fetched_to` again. Also returns what it had.
fn replacing(temp: &Path, gone: i64, fetched_to: i64) -> (Log, Vec<u8>) {
    let dir = written(temp);
    remove_segment(&dir, gone);
    let (mut log, _) = open(&dir, &config(), stopped(true));
    let old = content(&log);
    log.begin_replacement(gone).unwrap().remove().unwrap();
    assert!(log.log_end_offset() <= gone);
    (log.log_end_offset()..fetched_to)
        .for_each(|offset| follow(&mut log, offset, if offset < 25 { 0 } else { 2 }));
    (log, old)
}

#[test]
fn the_old_records_come_back_if_the_leader_or_the_node_fails() {
    for (gone, fetched_to) in [(0, 0), (10, 0), (10, 15), (20, 0), (20, 35)] {
        for is_crash in [false, true] {
            let temp = temp_dir();
            let (mut log, old) = replacing(temp.path(), gone, fetched_to);
            let crashed = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) };
            if !is_crash {
                log.cancel_replacement().unwrap();
                assert!(content(&log) == old, "{gone} {fetched_to}");
            }
            let (log, report) = open(log.dir(), &config(), crashed);
            assert!(content(&log) == old, "{gone} {fetched_to}");
            assert_eq!(report.missing_from.or(report.suspected_hole.map(|hole| hole.start)), Some(gone));
            assert_eq!((log.log_end_offset(), log.latest_epoch()), (40, Some(2)));
        }
    }
}

#[test]
fn the_old_records_go_once_the_new_ones_are_synced() {
    for (gone, is_finished) in [(0, true), (20, true), (20, false)] {
        let temp = temp_dir();
        let (mut log, _) = replacing(temp.path(), gone, 40);
        if is_finished {
            drop(log.finish_replacement(true).unwrap());
            assert_eq!(log.recovery_point(), 40);
            log.forget_missing().unwrap();
        }
        let log = assert_whole(log.dir(), &config(), stopped(false));
        assert_eq!(content(&log).len(), 40 * size());
        assert!(fs::read_dir(log.dir()).unwrap().all(|entry| entry.unwrap().path().is_file()));
    }
}

#[test]
fn a_crash_while_the_segments_move_loses_none() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let moving = dir.join("replaced.moving");
    fs::create_dir(&moving).unwrap();
    for (kind, base_offset) in [(FileKind::Log, 30), (FileKind::Index, 30), (FileKind::Log, 20)] {
        fs::rename(path(&dir, kind, base_offset), path(&moving, kind, base_offset)).unwrap();
    }
    assert_eq!(content(&assert_whole(&dir, &config(), stopped(false))).len(), 40 * size());
}

#[test]
fn old_records_that_may_not_be_replaced_are_quarantined() {
    for is_crash in [false, true] {
        let temp = temp_dir();
        let (mut log, _) = replacing(temp.path(), 20, 45);
        if !is_crash {
            log.finish_replacement(false).unwrap().remove().unwrap();
        }
        let log = assert_whole(log.dir(), &config(), OpenArgs { recovery_point: 0, ..stopped(false) });
        assert_eq!(content(&log).len(), 45 * size());
        let kept = path(&log.dir().join("replaced.1.quarantined"), FileKind::Log, 30);
        assert_eq!(fs::read(kept).unwrap().len(), 10 * size());
    }
}
