//! Producers, transactions and leader epochs through restarts and crashes.

use std::fs;

use bytes::BytesMut;
use minikafka_storage::names::FileKind;
use minikafka_storage::{AppendArgs, AppendError, AppendOrigin, LogConfig, OpenArgs};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;

use super::{LEADER, NOW, append, open};

const CRASH: OpenArgs = OpenArgs {
    log_start_offset: 0,
    recovery_point: 0,
    high_watermark: 0,
    clean_shutdown: false,
    durable_end: None,
    clean_offset: 0,
    now_ms: NOW,
};

fn small() -> LogConfig {
    LogConfig { segment_bytes: 600, ..LogConfig::default() }
}

fn sequenced(sequence: i32, transactional: bool) -> BytesMut {
    let mut builder = BatchBuilder::new(0).producer(9, 0, sequence).transactional(transactional);
    for i in 0..2 {
        builder.push_pair(NOW + i, Some(b"k"), Some(b"v"));
    }
    builder.build()
}

fn marker(commit: bool) -> BytesMut {
    let mut builder = BatchBuilder::new(0).producer(9, 0, -1).transactional(true).control();
    let key = [0, 0, 0, u8::from(commit)];
    builder.push_pair(NOW, Some(&key), Some(&[0; 6]));
    builder.build()
}

#[test]
fn duplicate_append_returns_the_original_offsets_before_and_after_a_crash() {
    let temp = super::temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &small(), OpenArgs::new_log(NOW));
    for i in 0..20 {
        let info = log.append_as_leader(&mut sequenced(i * 2, false), LEADER).unwrap();
        assert_eq!((info.first_offset, info.duplicate), (i64::from(i) * 2, false));
    }
    let again = |log: &mut minikafka_storage::Log, batches: std::ops::Range<i32>| {
        for i in batches {
            let info = log.append_as_leader(&mut sequenced(i * 2, false), LEADER).unwrap();
            assert!(info.duplicate, "batch {i}");
            assert_eq!(
                (info.first_offset, info.last_offset, info.bytes),
                (i64::from(i) * 2, i64::from(i) * 2 + 1, 0)
            );
        }
        let error = log.append_as_leader(&mut sequenced(44, false), LEADER).unwrap_err();
        assert_eq!(error.code(), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, "{error}");
        assert_eq!(log.log_end_offset(), 40);
    };
    again(&mut log, 15..20);
    assert!(matches!(log.append_as_leader(&mut sequenced(28, false), LEADER), Err(AppendError::Producer(_))));
    drop(log);
    let (mut log, _) = open(&dir, &small(), CRASH);
    again(&mut log, 15..20);
    // After a power failure, a snapshot that was not synced may contain garbage.
    for entry in fs::read_dir(&dir).unwrap() {
        let path = entry.unwrap().path();
        if path.extension() == Some("snapshot".as_ref()) {
            fs::write(path, [0; 30]).unwrap();
        }
    }
    drop(log);
    let (mut log, _) = open(&dir, &small(), CRASH);
    again(&mut log, 15..20);
    log.set_high_watermark(40);
    log.close().unwrap();
    let (mut log, _) = open(&dir, &small(), OpenArgs { high_watermark: 40, ..OpenArgs::new_log(NOW) });
    again(&mut log, 19..20);
    assert_eq!(log.append_as_leader(&mut sequenced(40, false), LEADER).unwrap().first_offset, 40);
    log.truncate_to(38).unwrap().remove().unwrap();
    assert_eq!(log.append_as_leader(&mut sequenced(38, false), LEADER).unwrap().first_offset, 38);
}

#[test]
fn producer_snapshots_from_earlier_shutdowns_are_deleted_at_startup() {
    let temp = super::temp_dir();
    let dir = temp.path().join("t-0");
    let snapshots = || {
        let names =
            fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut offsets: Vec<i64> =
            names.filter_map(|name| Some(name.strip_suffix(".snapshot")?.parse().unwrap())).collect();
        offsets.sort_unstable();
        offsets
    };
    for stop in 1..=5 {
        let (mut log, _) = open(&dir, &LogConfig::default(), OpenArgs::new_log(NOW));
        log.append_as_leader(&mut sequenced((stop - 1) * 2, false), LEADER).unwrap();
        log.close().unwrap();
        let last = i64::from(stop) * 2;
        assert_eq!(snapshots(), [last - 2, last][usize::from(stop == 1)..], "as many as Kafka keeps");
    }
    // Snapshots at the base of a segment stay.
    let (mut log, _) = open(&dir, &LogConfig::default(), OpenArgs::new_log(NOW));
    for sequence in [10, 12] {
        log.roll(NOW).unwrap();
        log.append_as_leader(&mut sequenced(sequence, false), LEADER).unwrap();
    }
    log.close().unwrap();
    drop(log);
    let (mut log, _) = open(&dir, &LogConfig::default(), OpenArgs::new_log(NOW));
    assert_eq!(snapshots(), [10, 12, 14]);
    assert_eq!(log.append_as_leader(&mut sequenced(14, false), LEADER).unwrap().first_offset, 14);
}

#[test]
fn last_stable_offset_and_aborted_transactions_survive_recovery_and_truncation() {
    let temp = super::temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &small(), OpenArgs::new_log(NOW));
    let coordinator = AppendArgs { origin: AppendOrigin::Coordinator, ..LEADER };
    append(&mut log, 1, 10);
    let mut sequence = 0;
    for round in 0..6 {
        let first = log.log_end_offset();
        log.append_as_leader(&mut sequenced(sequence, true), LEADER).unwrap();
        sequence += 2;
        assert_eq!(log.first_unstable_offset(), Some(first));
        log.append_as_leader(&mut marker(round % 2 == 0), coordinator).unwrap();
        assert_eq!(log.first_unstable_offset(), Some(first), "the marker is not replicated yet");
        log.set_high_watermark(log.log_end_offset());
        assert_eq!((log.first_unstable_offset(), log.last_stable_offset()), (None, log.high_watermark()));
    }
    log.append_as_leader(&mut sequenced(sequence, true), LEADER).unwrap();
    let end = log.log_end_offset();
    let expected: Vec<_> = [(4, 6), (10, 12), (16, 18)].into();
    let listed = |log: &minikafka_storage::Log, from, to| {
        let found = log.aborted_transactions(from, to).unwrap();
        found.iter().map(|txn| (txn.first_offset, txn.last_offset)).collect::<Vec<_>>()
    };
    assert_eq!(listed(&log, 0, end), expected);
    assert_eq!(listed(&log, 7, end), expected[1..]);
    assert_eq!(listed(&log, 0, 10), expected[..1]);
    drop(log);
    // A recovery rebuilds the index, even if it was damaged.
    for entry in fs::read_dir(&dir).unwrap() {
        let path = entry.unwrap().path();
        if path.extension() == Some("txnindex".as_ref()) {
            fs::write(path, [7; 40]).unwrap();
        }
    }
    let (mut log, _) = open(&dir, &small(), OpenArgs { high_watermark: end, ..CRASH });
    assert_eq!(listed(&log, 0, end), expected);
    assert_eq!(log.last_stable_offset(), 19, "one is still open");
    log.truncate_to(11).unwrap().remove().unwrap();
    assert_eq!(listed(&log, 0, end), expected[..1]);
    assert_eq!(log.last_stable_offset(), 10);
}

#[test]
fn last_stable_offset_is_never_below_the_log_start() {
    let temp = super::temp_dir();
    let (mut log, _) = open(&temp.path().join("t-0"), &small(), OpenArgs::new_log(NOW));
    for sequence in [0, 2] {
        log.append_as_leader(&mut sequenced(sequence, true), LEADER).unwrap();
    }
    log.set_high_watermark(4);
    assert_eq!(log.last_stable_offset(), 0);

    log.advance_log_start(3);

    assert_eq!(log.last_stable_offset(), 3);
}

#[test]
fn aborted_transactions_are_rebuilt_from_the_log_after_all_index_files_are_deleted() {
    let temp = super::temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &small(), OpenArgs::new_log(NOW));
    let coordinator = AppendArgs { origin: AppendOrigin::Coordinator, ..LEADER };
    for round in 0..10 {
        log.append_as_leader(&mut sequenced(round * 2, true), LEADER).unwrap();
        log.append_as_leader(&mut marker(round % 2 == 0), coordinator).unwrap();
    }
    let end = log.log_end_offset();
    log.set_high_watermark(end);
    let aborted = log.aborted_transactions(0, end).unwrap();
    assert_eq!(aborted.len(), 5);
    log.close().unwrap();
    drop(log);
    for entry in fs::read_dir(&dir).unwrap() {
        let path = entry.unwrap().path();
        if path.to_string_lossy().ends_with("index") {
            fs::remove_file(path).unwrap();
        }
    }
    let (log, _) = open(&dir, &small(), OpenArgs { high_watermark: end, ..OpenArgs::new_log(NOW) });
    assert_eq!(log.aborted_transactions(0, end).unwrap(), aborted);
    assert!(dir.join(FileKind::Index.name(0)).exists(), "the next start would read the whole log again");
}

#[test]
fn damaged_epoch_checkpoint_is_rebuilt_from_the_batches() {
    let temp = super::temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &small(), OpenArgs::new_log(NOW));
    for leader_epoch in [0, 0, 2, 5, 5, 9] {
        let mut builder = BatchBuilder::new(0);
        builder.push_pair(NOW, None, Some(&[1; 100]));
        log.append_as_leader(&mut builder.build(), AppendArgs { leader_epoch, ..LEADER }).unwrap();
    }
    log.set_high_watermark(6);
    log.close().unwrap();
    let epochs = log.leader_epochs().to_vec();
    assert_eq!(
        epochs.iter().map(|e| (e.epoch, e.start_offset)).collect::<Vec<_>>(),
        [(0, 0), (2, 2), (5, 3), (9, 5)]
    );
    let path = dir.join("leader-epoch-checkpoint");
    for damaged in ["", "0\n7\n0 0\n", "\u{0}\u{0}\u{0}"] {
        fs::write(&path, damaged).unwrap();
        let (log, _) = open(&dir, &small(), OpenArgs { high_watermark: 6, ..OpenArgs::new_log(NOW) });
        assert_eq!(log.leader_epochs(), epochs);
        assert_eq!(log.end_offset_for_epoch(3), Some((2, 3)));
    }
    fs::remove_file(&path).unwrap();
    let (log, _) = open(&dir, &small(), OpenArgs { high_watermark: 6, ..OpenArgs::new_log(NOW) });
    assert_eq!(log.leader_epochs(), epochs, "a missing one as well");
    fs::remove_file(&path).unwrap();
    let (log, _) = open(&dir, &small(), OpenArgs { high_watermark: 6, ..CRASH });
    assert_eq!(log.leader_epochs(), epochs, "a recovery finds them too");
    assert!(dir.join(FileKind::Log.name(0)).exists());
}

#[test]
fn active_producer_with_old_timestamps_does_not_expire() {
    const DAY: i64 = 86_400_000;
    let temp = super::temp_dir();
    let dir = temp.path().join("t-0");
    let old = |sequence| {
        let mut builder = BatchBuilder::new(0).producer(9, 0, sequence);
        builder.push_pair(NOW - 400 * DAY, None, Some(b"v"));
        builder.build()
    };
    let known =
        |log: &mut minikafka_storage::Log| log.append_as_leader(&mut old(1), LEADER).unwrap().duplicate;
    let (mut log, _) = open(&dir, &small(), OpenArgs::new_log(NOW));
    for sequence in 0..2 {
        log.append_as_leader(&mut old(sequence), LEADER).unwrap();
    }
    log.producers_mut().remove_expired(NOW + DAY - 1);
    assert!(known(&mut log), "a day has not passed");
    log.close().unwrap();
    let (mut log, _) =
        open(&dir, &small(), OpenArgs { high_watermark: 2, ..OpenArgs::new_log(NOW + DAY - 1) });
    assert!(known(&mut log), "after a clean stop");
    log.producers_mut().remove_expired(NOW + 2 * DAY);
    assert_eq!(log.producers().len(), 0);
}

#[test]
fn recovery_keeps_only_the_last_expired_producers_and_only_until_the_next_check() {
    const PRODUCERS: i64 = 10_000;
    let temp = super::temp_dir();
    let (dir, config) = (temp.path().join("t-0"), minikafka_storage::LogConfig::default());
    let first_batch = |producer| {
        let mut builder = BatchBuilder::new(0).producer(producer, 0, 0);
        builder.push_pair(NOW, None, Some(b"v"));
        builder.build()
    };
    let (mut log, _) = open(&dir, &config, OpenArgs::new_log(NOW));
    for producer in 0..PRODUCERS {
        log.append_as_leader(&mut first_batch(producer), LEADER).unwrap();
    }
    drop(log);

    let now_ms = NOW + config.producer_id_expiration_ms;
    let (mut log, _) = open(&dir, &config, OpenArgs { now_ms, ..CRASH });
    assert!(log.producers().len() <= 2_000, "{} producers", log.producers().len());
    assert!(log.append_as_leader(&mut first_batch(PRODUCERS - 1_000), LEADER).unwrap().duplicate);

    log.expire_producers(now_ms);
    assert_eq!(log.producers().len(), 0);
}

/// Records of a follower below the log start of its new leader may never have been committed.
#[test]
fn producers_removed_below_the_log_start_stay_removed_after_a_crash() {
    let temp = super::temp_dir();
    let dir = temp.path().join("t-0");
    let of = |producer_id, sequence| {
        let mut builder = BatchBuilder::new(0).producer(producer_id, 0, sequence);
        builder.push_pair(NOW, None, Some(&[0; 100]));
        builder.build()
    };
    let (mut log, _) = open(&dir, &small(), OpenArgs::new_log(NOW));
    for offset in 0..20 {
        let (producer_id, sequence) = if offset < 10 { (1, offset) } else { (2, offset - 10) };
        log.append_as_leader(&mut of(producer_id, sequence), LEADER).unwrap();
    }
    let snapshots = |dir: &std::path::Path| {
        let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().ends_with(".snapshot")).count()
    };
    assert!(snapshots(&dir) > 3);
    log.set_high_watermark(20);
    log.advance_log_start(12);
    log.forget_producers_below_start().unwrap();
    assert_eq!(snapshots(&dir), 0);
    drop(log);
    let crashed = OpenArgs { log_start_offset: 12, high_watermark: 20, recovery_point: 20, ..CRASH };
    let (mut log, _) = open(&dir, &small(), crashed);
    let info = log.append_as_leader(&mut of(2, 9), LEADER).unwrap();
    assert_eq!((info.duplicate, info.first_offset), (true, 19), "its record is there");
    let info = log.append_as_leader(&mut of(1, 9), LEADER).unwrap();
    assert_eq!((info.duplicate, info.first_offset), (false, 20));
}

/// If they stayed in the index, consumers would treat later transactions at the same offsets as aborted.
#[test]
fn aborted_transactions_are_dropped_when_their_records_are_lost() {
    for clean_shutdown in [false, true] {
        let temp = super::temp_dir();
        let dir = temp.path().join("t-0");
        let (mut log, _) = open(&dir, &LogConfig::default(), OpenArgs::new_log(NOW));
        log.append_as_leader(&mut sequenced(0, true), LEADER).unwrap();
        log.append_as_leader(&mut marker(false), AppendArgs { origin: AppendOrigin::Coordinator, ..LEADER })
            .unwrap();
        drop(log);
        fs::write(dir.join(FileKind::Log.name(0)), "").unwrap();
        let (log, _) =
            open(&dir, &LogConfig::default(), OpenArgs { clean_shutdown, ..OpenArgs::new_log(NOW) });
        assert!(log.aborted_transactions(0, 3).unwrap().is_empty());
    }
}
