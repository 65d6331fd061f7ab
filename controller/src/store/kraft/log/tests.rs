//! Tests of the metadata log with damaged and missing files.

use std::fs;

use protocol::batch::BatchBuilder;
use raft::Log as _;
use storage::names::quarantine_path;

use super::*;
use crate::store::kraft::stored::StoredLog;

/// The size of a batch that [`append`] writes.
const BATCH_SIZE: usize = 74;

fn config() -> KraftLogConfig {
    KraftLogConfig { segment_bytes: 1 << 20, segment_ms: i64::MAX, durable: true, now_ms: || 0 }
}

/// Appends a batch of one record and syncs it. Returns the size of the file.
fn append(log: &mut KraftLog) -> u64 {
    let mut batch = BatchBuilder::new(log.log_end_offset()).leader_epoch(1);
    batch.push_pair(0, None, Some(b"record"));
    log.append(&batch.build()).unwrap();
    log.flush().unwrap();
    log.sync().unwrap();
    log.size()
}

#[test]
fn log_with_a_corrupt_synced_batch_fails_to_open_and_is_left_unchanged() {
    let temporary = tempfile::tempdir().unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    let sizes: Vec<u64> = (0..4).map(|_| append(&mut log)).collect();
    let path = log.dir().join("00000000000000000000.log");
    drop(log);
    let good = fs::read(&path).unwrap();
    let flipped = |at: u64| {
        let mut bytes = good.clone();
        bytes[at as usize] ^= 1;
        bytes
    };
    // Byte 9 of a batch is in its length.
    for bad in [
        flipped(sizes[0] - 1),
        flipped(sizes[3] - 1),
        flipped(sizes[0] + 9),
        flipped(sizes[2] + 9),
        Vec::new(),
    ] {
        fs::write(&path, &bad).unwrap();
        // A second start must refuse the log again.
        for _ in 0..2 {
            let error = KraftLog::open(temporary.path(), config()).unwrap_err();
            assert!(matches!(error, OpenError::Damaged(_)), "{error}");
            assert!(error.to_string().starts_with("the metadata log cannot be used"), "{error}");
            assert_eq!(fs::read(&path).unwrap(), bad);
        }
        fs::write(&path, &good).unwrap();
    }
    // A write that was interrupted and never synced is cut off.
    fs::write(&path, [&good[..], &good[..30]].concat()).unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    assert_eq!(log.log_end_offset(), 4);
    append(&mut log);
}

/// A closed log with six records, two in each segment. Returns the paths of the segments too.
fn three_segments() -> (tempfile::TempDir, [PathBuf; 3]) {
    let temporary = tempfile::tempdir().unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    for _ in 0..3 {
        log.log.roll(0).unwrap();
        append(&mut log);
        append(&mut log);
    }
    log.write_quorum_state(&QuorumState { current_voters: Some(vec![1, 2, 3]), ..QuorumState::default() })
        .unwrap();
    (temporary, [0, 2, 4].map(|base_offset| log.dir().join(format!("{base_offset:020}.log"))))
}

/// The log end after a start, and whether the node is a newcomer. Also checks that the log can grow and be
/// opened again.
fn restart(dir: &Path) -> (i64, bool) {
    let mut log = KraftLog::open(dir, config()).unwrap();
    let end = log.log_end_offset();
    append(&mut log);
    drop(log);
    let log = KraftLog::open(dir, config()).unwrap();
    assert_eq!((log.log_end_offset(), log.last_epoch()), (end + 1, Some(1)));
    (end, log.read_quorum_state().unwrap().unwrap().is_newcomer)
}

/// The loss is recorded in `quorum-state`.
#[test]
fn log_opens_after_losing_its_last_synced_batches() {
    for (intact_bytes, end) in [(None, 4), (Some(0), 4), (Some(BATCH_SIZE), 5)] {
        let (temporary, [.., last]) = three_segments();
        match intact_bytes {
            Some(intact_bytes) => fs::write(&last, &fs::read(&last).unwrap()[..intact_bytes]).unwrap(),
            None => fs::remove_file(&last).unwrap(),
        }
        fs::write(last.with_file_name("leader-epoch-checkpoint"), "0\n2\n1 0\n2 5\n").unwrap();
        assert_eq!(restart(temporary.path()), (end, true), "{intact_bytes:?}");
    }
}

/// The loss is recorded in `quorum-state`.
#[test]
fn log_opens_empty_after_losing_all_segments() {
    let (temporary, segments) = three_segments();
    segments.iter().for_each(|segment| fs::remove_file(segment).unwrap());
    assert_eq!(restart(temporary.path()), (0, true));
}

/// The log fails to open, and the error has the position at which to truncate the segment.
#[test]
fn incomplete_synced_batch_requires_manual_truncation() {
    for (intact_bytes, end) in [(5, 4), (70, 4), (BATCH_SIZE + 26, 5)] {
        let (temporary, [.., last]) = three_segments();
        let copy = &fs::read(&last).unwrap()[..intact_bytes];
        fs::write(&last, copy).unwrap();
        let error = KraftLog::open(temporary.path(), config()).unwrap_err();
        let OpenError::Damaged(storage::OpenError::Damaged { path, position, .. }) = error else {
            panic!("{error}");
        };
        assert_eq!(fs::read(&last).unwrap(), copy);
        File::options().write(true).open(path).unwrap().set_len(position).unwrap();
        assert_eq!(restart(temporary.path()), (end, true), "{intact_bytes}");
    }
}

#[test]
fn log_fails_to_open_if_its_last_batch_has_a_corrupt_length_and_corrupt_contents() {
    let (temporary, [.., last]) = three_segments();
    let good = fs::read(&last).unwrap();
    for at in BATCH_SIZE + protocol::batch::PREFIX_SIZE..good.len() {
        let mut bad = good.clone();
        bad[BATCH_SIZE + 9] ^= 1;
        bad[at] ^= 2;
        fs::write(&last, &bad).unwrap();
        assert!(matches!(KraftLog::open(temporary.path(), config()), Err(OpenError::Damaged(_))), "{at}");
        assert_eq!(fs::read(&last).unwrap(), bad);
    }
}

#[test]
fn log_is_truncated_at_an_invalid_unsynced_batch_even_if_valid_segments_follow() {
    let losses: [fn(&mut Vec<u8>); 3] = [Vec::clear, |bytes| bytes[..40].fill(0), |bytes| bytes[16] = 3];
    for lose in losses {
        let (temporary, [_, middle, last]) = three_segments();
        let later = fs::read(&last).unwrap();
        SyncedEnd::open(middle.parent().unwrap(), Some(6), 2).unwrap();
        let mut bytes = fs::read(&middle).unwrap();
        lose(&mut bytes);
        fs::write(&middle, &bytes).unwrap();
        // Invalid bytes can also be committed records that were corrupted.
        assert_eq!(restart(temporary.path()), (2, !bytes.is_empty()));
        assert_eq!(fs::read(quarantine_path(&last, 0)).unwrap(), later);
    }
}

/// The loss is recorded in `quorum-state`.
#[test]
fn corrupt_unsynced_batch_is_moved_to_a_quarantine_file() {
    for has_quorum_state in [true, false] {
        let (temporary, [.., last]) = three_segments();
        SyncedEnd::open(last.parent().unwrap(), Some(6), 1).unwrap();
        if !has_quorum_state {
            fs::remove_file(last.with_file_name(raft::quorum_state::FILE_NAME)).unwrap();
        }
        let mut bytes = fs::read(&last).unwrap();
        bytes[BATCH_SIZE - 2] ^= 1;
        fs::write(&last, &bytes).unwrap();
        assert_eq!(restart(temporary.path()), (4, true));
        assert_eq!(fs::read(quarantine_path(&last, 0)).unwrap(), bytes);
    }
}

#[test]
fn log_fails_to_open_if_its_last_batch_has_a_corrupt_leader_epoch() {
    let (temporary, [.., last]) = three_segments();
    let good = fs::read(&last).unwrap();
    let mut bad = good.clone();
    // Bytes 12 to 15 of a batch are its leader epoch.
    bad[BATCH_SIZE + 14] ^= 1;
    fs::write(&last, &bad).unwrap();
    for _ in 0..2 {
        let error = KraftLog::open(temporary.path(), config()).unwrap_err();
        assert!(matches!(error, OpenError::Epoch { offset: 5, .. }), "{error}");
    }
    fs::write(&last, &good).unwrap();
    assert_eq!(restart(temporary.path()), (6, false));
}

/// Retention moves the start of the first epoch up to the snapshot, which can be in the middle of a segment.
#[test]
fn log_reopens_after_retention_moves_its_start_offset_into_the_middle_of_a_segment() {
    let (temporary, _) = three_segments();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    let id = OffsetAndEpoch { offset: 3, epoch: 1 };
    log.snapshot_writer(id)(b"a snapshot").unwrap();
    log.adopt_snapshot(id, b"a snapshot", 0).unwrap();
    log.delete_before(id).unwrap();
    log.close().unwrap();
    drop(log);
    assert_eq!(restart(temporary.path()), (6, false));
}

#[test]
fn log_repair_keeps_valid_segments_that_a_snapshot_covers() {
    let (temporary, [first, _, last]) = three_segments();
    fs::write(first.with_file_name(file_name(OffsetAndEpoch { offset: 4, epoch: 1 })), "a snapshot").unwrap();
    File::options().write(true).open(last).unwrap().set_len(BATCH_SIZE as u64).unwrap();
    let log = KraftLog::open(temporary.path(), config()).unwrap();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, 5));
}

#[test]
fn log_with_a_missing_segment_opens_only_if_a_snapshot_covers_that_segment() {
    let (temporary, [first, middle, _]) = three_segments();
    fs::remove_file(&middle).unwrap();
    assert!(matches!(KraftLog::open(temporary.path(), config()), Err(OpenError::Damaged(_))));
    fs::write(middle.with_file_name(file_name(OffsetAndEpoch { offset: 5, epoch: 1 })), "a snapshot")
        .unwrap();
    assert_eq!(restart(temporary.path()), (6, false));
    assert!(quarantine_path(&first, 0).exists());
}

#[test]
fn a_snapshot_of_a_later_epoch_replaces_a_longer_log() {
    let (temporary, [first, ..]) = three_segments();
    fs::write(first.with_file_name(file_name(OffsetAndEpoch { offset: 3, epoch: 2 })), "a snapshot").unwrap();
    for _ in 0..2 {
        let log = KraftLog::open(temporary.path(), config()).unwrap();
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (3, 3));
    }
}

/// A blank file is empty or filled with zeros. A blank `partition.metadata` is rebuilt too.
#[test]
fn blank_checkpoint_files_are_rebuilt_at_startup() {
    for content in [&[][..], &[0; 43]] {
        let (temporary, [first, ..]) = three_segments();
        let names = ["partition.metadata", "leader-epoch-checkpoint", "recovery-point-offset-checkpoint"];
        names.iter().for_each(|name| fs::write(first.with_file_name(name), content).unwrap());
        assert_eq!(restart(temporary.path()), (6, false));
        assert_eq!(read_partition_metadata(first.parent().unwrap()).unwrap(), Some(METADATA_TOPIC_ID));
    }
}

#[test]
fn log_reopens_after_truncation_and_after_a_snapshot_install() {
    let temporary = tempfile::tempdir().unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    for _ in 0..4 {
        append(&mut log);
    }
    log.truncate_to(2).unwrap();
    drop(log);
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    assert_eq!(log.log_end_offset(), 2);
    let id = OffsetAndEpoch { offset: 1, epoch: 1 };
    log.start_snapshot(id).unwrap();
    log.install_snapshot(id).unwrap();
    drop(log);
    assert_eq!(KraftLog::open(temporary.path(), config()).unwrap().log_end_offset(), 1);
}

/// The process may exit after the leader's snapshot is in place, but before the log is restarted at its end.
#[test]
fn log_without_segments_starts_at_the_end_offset_of_its_snapshot() {
    let temporary = tempfile::tempdir().unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    for _ in 0..4 {
        append(&mut log);
    }
    let id = OffsetAndEpoch { offset: 10, epoch: 1 };
    log.snapshot_writer(id)(b"a snapshot").unwrap();
    log.adopt_snapshot(id, b"a snapshot", 0).unwrap();
    let segment = log.dir().join("00000000000000000000.log");
    drop(log);
    fs::remove_file(segment).unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (10, 10));
    append(&mut log);
    drop(log);
    assert_eq!(KraftLog::open(temporary.path(), config()).unwrap().log_end_offset(), 11);
}

#[test]
fn unparsable_recovery_point_checkpoint_is_rewritten() {
    let temporary = tempfile::tempdir().unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    append(&mut log);
    let path = log.dir().join("recovery-point-offset-checkpoint");
    let text = fs::read_to_string(&path).unwrap();
    assert_eq!(text, "0\n1\n__cluster_metadata 0 00000000000000000001\n");
    drop(log);
    fs::write(&path, "7".repeat(100)).unwrap();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    append(&mut log);
    assert_eq!(fs::read_to_string(&path).unwrap(), text.replace("00001\n", "00002\n"));
}

#[test]
fn log_without_its_first_segment_and_without_a_snapshot_is_not_repaired() {
    let (temporary, [first, middle, _]) = three_segments();
    fs::remove_file(first).unwrap();
    fs::write(&middle, "damaged").unwrap();

    assert!(matches!(KraftLog::open(temporary.path(), config()), Err(OpenError::Damaged(_))));
    assert_eq!(fs::read(middle).unwrap(), b"damaged");
}

#[test]
fn log_is_truncated_at_an_unsynced_batch_with_a_corrupt_base_offset() {
    let (temporary, [.., last]) = three_segments();
    SyncedEnd::open(last.parent().unwrap(), Some(6), 1).unwrap();
    let mut bytes = fs::read(&last).unwrap();
    bytes[BATCH_SIZE + 6] ^= 1;
    fs::write(&last, &bytes).unwrap();

    assert_eq!(restart(temporary.path()), (5, true));
}

/// A file that is taken for missing would let the node vote twice, or skip the check of its log end.
#[test]
fn unreadable_file_is_an_error_and_does_not_count_as_missing() {
    let snapshot = file_name(OffsetAndEpoch { offset: 4, epoch: 1 });
    for name in [raft::quorum_state::FILE_NAME, "recovery-point-offset-checkpoint", &snapshot] {
        let (temporary, [first, ..]) = three_segments();
        let _ = fs::remove_file(first.with_file_name(name));
        fs::create_dir(first.with_file_name(name)).unwrap();

        let opened = KraftLog::open(temporary.path(), config());

        assert!(!opened.is_ok_and(|log| log.read_quorum_state().is_ok()), "{name}");
    }
}

#[test]
fn download_of_a_snapshot_replaces_an_unfinished_one() {
    let (temporary, _) = three_segments();
    let mut log = KraftLog::open(temporary.path(), config()).unwrap();
    let [old, new] = [10, 20].map(|offset| OffsetAndEpoch { offset, epoch: 1 });

    log.start_snapshot(old).unwrap();
    log.start_snapshot(new).unwrap();

    assert!(!log.partial_path(old).exists() && log.partial_path(new).exists());
    assert!(log.append_snapshot(old, 0, b"late").is_err() && log.install_snapshot(old).is_err());
    assert_eq!(log.log_end_offset(), 6);
}

#[test]
fn snapshot_that_begins_with_its_footer_is_rejected() {
    let (temporary, [first, ..]) = three_segments();
    let (id, footer) =
        (OffsetAndEpoch { offset: 4, epoch: 1 }, raft::control::snapshot_footer_batch(0, 1, 0));
    fs::write(first.with_file_name(file_name(id)), footer).unwrap();

    let error = StoredLog::list(first.parent().unwrap()).unwrap().snapshot_records(id).unwrap_err();
    assert_eq!(error.to_string(), "the snapshot has no header");
    assert_eq!(
        KraftLog::open(temporary.path(), config()).unwrap().snapshots[0].last_contained_log_timestamp_ms,
        None
    );
}

#[test]
fn copy_of_a_log_has_its_snapshot_and_ends_at_the_requested_offset() {
    let (_temporary, [first, ..]) = three_segments();
    let snapshot = file_name(OffsetAndEpoch { offset: 3, epoch: 1 });
    fs::write(first.with_file_name(&snapshot), "a snapshot").unwrap();
    let stored = StoredLog::list(first.parent().unwrap()).unwrap();
    let [copy, too_long] = [(); 2].map(|()| tempfile::tempdir().unwrap());

    stored.copy(5, &QuorumState::default(), copy.path()).unwrap();
    let log = KraftLog::open(copy.path(), config()).unwrap();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (3, 5));
    assert_eq!(fs::read(log.dir().join(snapshot)).unwrap(), b"a snapshot");

    let error = stored.copy(7, &QuorumState::default(), too_long.path()).unwrap_err();
    assert!(error.to_string().ends_with("lacks the record at offset 6"), "{error}");
}
