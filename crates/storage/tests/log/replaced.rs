//! Logs with the `replaced*` subdirectories of data format 4 can be opened.

use std::fs;
use std::path::{Path, PathBuf};

use minikafka_storage::leader_epochs::LEADER_EPOCH_FILE;
use minikafka_storage::names::FileKind;
use minikafka_storage::{Log, OpenArgs};

use super::whole::{assert_whole, config, follow, path, size, stopped, written};
use super::{NOW, open, read_all, temp_dir};

fn content(log: &Log) -> Vec<u8> {
    read_all(log, log.log_start_offset(), 1 << 20)
}

/// A log that was refetching the offsets 20 to 39, and got as far as `fetched_to`. Also returns what it had before.
fn refetching(temp: &Path, subfolder: &str, fetched_to: i64) -> (PathBuf, Vec<u8>) {
    let dir = written(temp);
    let (mut log, _) = open(&dir, &config(), stopped(true));
    let old = content(&log);

    fs::create_dir(dir.join(subfolder)).unwrap();
    for name in [FileKind::Log.name(20), FileKind::Log.name(30), LEADER_EPOCH_FILE.to_owned()] {
        fs::copy(dir.join(&name), dir.join(subfolder).join(&name)).unwrap();
    }
    log.truncate_to(20).unwrap().remove().unwrap();
    log.roll(NOW).unwrap();
    (20..fetched_to).for_each(|offset| follow(&mut log, offset, if offset < 25 { 0 } else { 2 }));
    (dir, old)
}

#[test]
fn unfinished_refetch_restores_the_old_segments() {
    for fetched_to in [20, 23, 35] {
        let temp = temp_dir();
        let (dir, old) = refetching(temp.path(), "replaced", fetched_to);
        let log = assert_whole(&dir, &config(), OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) });
        assert!(content(&log) == old, "{fetched_to}");
        assert_eq!((log.log_end_offset(), log.latest_epoch()), (40, Some(2)));
    }
}

#[test]
fn finished_and_synced_refetch_deletes_the_old_segments() {
    for subfolder in ["replaced", "replaced.done"] {
        let temp = temp_dir();
        let (dir, old) = refetching(temp.path(), subfolder, 40);
        assert!(content(&assert_whole(&dir, &config(), stopped(false))) == old);
        assert!(fs::read_dir(dir).unwrap().all(|entry| entry.unwrap().path().is_file()));
    }
}

#[test]
fn segments_left_in_replaced_moving_directory_are_restored_on_open() {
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
fn finished_but_unsynced_refetch_quarantines_the_old_segments() {
    let temp = temp_dir();
    let (dir, _) = refetching(temp.path(), "replaced", 45);
    let log = assert_whole(&dir, &config(), OpenArgs { recovery_point: 0, ..stopped(false) });
    assert_eq!(content(&log).len(), 45 * size());
    let kept = path(&dir.join("replaced.1.quarantined"), FileKind::Log, 30);
    assert_eq!(fs::read(kept).unwrap().len(), 10 * size());
}
