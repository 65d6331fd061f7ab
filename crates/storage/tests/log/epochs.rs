//! A log's leader epochs agree with its batches, even if the checkpoint file is stale.

use std::fs;

use minikafka_storage::leader_epochs::LEADER_EPOCH_FILE;
use minikafka_storage::{AppendArgs, AppendOrigin, Log, LogConfig, OpenArgs};
use protocol::batch::{patch_base_offset, patch_leader_epoch};

use super::{NOW, batch, open, read_all, temp_dir};

/// Appends two records of a leader with this epoch.
fn follow(log: &mut Log, epoch: i32) {
    let mut bytes = batch(2, 10, NOW);
    patch_base_offset(&mut bytes, log.log_end_offset());
    patch_leader_epoch(&mut bytes, epoch);
    log.append_as_follower(&bytes, NOW).unwrap();
}

fn restarted(mut log: Log) -> Log {
    log.close().unwrap();
    open(log.dir(), &LogConfig::default(), OpenArgs::new_log(NOW)).0
}

fn epochs(log: &Log) -> Vec<(i32, i64)> {
    log.leader_epochs().iter().map(|entry| (entry.epoch, entry.start_offset)).collect()
}

/// If the empty epoch stayed, the next leader would make this replica truncate committed records.
#[test]
fn appending_an_earlier_epoch_drops_an_empty_leader_epoch() {
    for restarts_first in [false, true] {
        let temp = temp_dir();
        let (mut log, _) = open(&temp.path().join("t-0"), &LogConfig::default(), OpenArgs::new_log(NOW));
        follow(&mut log, 0);
        log.assign_leader_epoch(1, 2).unwrap();
        if restarts_first {
            log = restarted(log);
        }
        follow(&mut log, 0);
        assert_eq!(epochs(&restarted(log)), [(0, 0)]);
    }
}

#[test]
fn recovery_corrects_a_stale_epoch_checkpoint_from_the_batches() {
    for old in ["1\n0 0", "2\n0 0\n1 2", "2\n0 0\n1 4", "2\n0 0\n3 7", "2\n0 0\n9 2", "3\n0 0\n2 4\n5 9"] {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        let (mut log, _) = open(&dir, &LogConfig::default(), OpenArgs::new_log(NOW));
        [0, 0, 2, 4, 4].into_iter().for_each(|epoch| follow(&mut log, epoch));
        drop(log);
        fs::write(dir.join(LEADER_EPOCH_FILE), format!("0\n{old}\n")).unwrap();
        let (log, _) =
            open(&dir, &LogConfig::default(), OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) });
        assert_eq!(epochs(&restarted(log)), [(0, 0), (2, 4), (4, 6)], "{old:?}");
    }
}

#[test]
fn a_batch_with_a_damaged_epoch_is_reported_and_left_unchanged() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &LogConfig::default(), OpenArgs::new_log(NOW));
    (0..3).for_each(|_| follow(&mut log, 1));
    let good = read_all(&log, 0, 1 << 20);
    let mut bytes = good.clone();
    patch_leader_epoch(&mut bytes[good.len() / 3..], 257);
    fs::write(dir.join("00000000000000000000.log"), &bytes).unwrap();
    let (log, report) =
        open(&dir, &LogConfig::default(), OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) });
    assert_eq!((epochs(&log), report.missing_from), (vec![(1, 0)], Some(2)));
    assert!(fs::read(dir.join("00000000000000000000.log")).unwrap() == bytes);
    assert!(log.read(2, 1 << 20, i64::MAX, true).is_err());
}

#[test]
fn first_append_writes_a_deferred_leader_epoch_to_the_checkpoint() {
    let temp = temp_dir();
    let (mut log, _) = open(&temp.path().join("t-0"), &LogConfig::default(), OpenArgs::new_log(NOW));
    follow(&mut log, 0);
    let file = log.dir().join(LEADER_EPOCH_FILE);
    log.record_leader_epoch(3, 2);
    log.release().unwrap();
    assert_eq!(epochs(&log), [(0, 0), (3, 2)]);
    assert_eq!(fs::read_to_string(&file).unwrap(), "0\n1\n0 0\n");
    let args = AppendArgs { leader_epoch: 3, now_ms: NOW, origin: AppendOrigin::Client, guard: None };
    log.append_as_leader(&mut batch(1, 10, NOW), args).unwrap();
    assert_eq!(fs::read_to_string(&file).unwrap(), "0\n2\n0 0\n3 2\n");
}
