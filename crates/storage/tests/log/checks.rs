//! No read returns a batch that has changed on the disk, and the check of a segment finds it.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use minikafka_storage::dirs::{CheckState, LogDir};
use minikafka_storage::names::{FileKind, SKIP_DAMAGE_FILE};
use minikafka_storage::{Log, LogConfig, OpenArgs, ReadError, TopicPartition};
use protocol::batch::batches;

use super::whole::{config, follow, path, size, stopped, written};
use super::{NOW, append, open, read_all, temp_dir};

/// Flips a bit in the batch of this offset. The same call undoes it.
fn flip(dir: &Path, offset: i64, bit: usize) {
    let file =
        File::options().read(true).write(true).open(path(dir, FileKind::Log, offset / 10 * 10)).unwrap();
    let (mut byte, position) = ([0], (offset as usize % 10 * size() + bit / 8) as u64);
    file.read_exact_at(&mut byte, position).unwrap();
    file.write_all_at(&[byte[0] ^ 1 << (bit % 8)], position).unwrap();
}

/// The batches that a reader gets if it skips the damage that it is told of, and that damage.
fn read_around(log: &Log, max_bytes: usize) -> (Vec<u8>, Vec<Range<i64>>) {
    let (mut bytes, mut damage, mut offset) = (Vec::new(), Vec::new(), 0);
    while offset < log.log_end_offset() {
        match log.read(offset, max_bytes, i64::MAX, true) {
            Ok(slice) => {
                for batch in batches(&slice.read().unwrap()).flatten() {
                    bytes.extend_from_slice(batch.bytes);
                    offset = batch.header().unwrap().next_offset();
                }
            }
            Err(ReadError::Damaged(offsets)) => {
                offset = offsets.end;
                damage.push(offsets);
            }
            Err(error) => panic!("offset {offset}: {error}"),
        }
    }
    (bytes, damage)
}

fn check(log: &Log, offset: i64) -> Vec<Range<i64>> {
    let (mut check, mut damage) = (log.begin_check(offset).unwrap(), Vec::new());
    while !check.is_done() {
        damage.extend(check.step(3 * size() as u64 + 7).unwrap().damage);
    }
    damage
}

#[test]
fn any_flipped_bit_makes_exactly_its_own_batch_unavailable() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let (log, _) = open(&dir, &config(), stopped(true));
    let whole = read_all(&log, 0, 1 << 20);

    // The first, a middle and the last batch of a segment, and the last one of the log.
    for offset in [10, 14, 19, 39] {
        let at = offset as usize * size();
        let others = [&whole[..at], &whole[at + size()..]].concat();
        for bit in (0..64 * 8).chain([size() * 8 - 1]) {
            flip(&dir, offset, bit);

            let (bytes, damage) = read_around(&log, [1, 5 * size() / 2, 1 << 20][bit % 3]);
            assert_eq!(damage, vec![offset..offset + 1; 1], "bit {bit}");
            assert!(bytes == others, "offset {offset}, bit {bit}");
            if bit % 8 == 0 {
                assert!(
                    check(&log, offset).iter().any(|found| found.contains(&offset)),
                    "offset {offset}, bit {bit}"
                );
            }
            flip(&dir, offset, bit);
        }
    }
    assert_eq!([0, 10, 20, 30].map(|offset| check(&log, offset).len()), [0; 4]);
}

#[test]
fn check_finds_a_file_that_was_cut_between_two_batches() {
    let temp = temp_dir();
    let dir = written(temp.path());
    let (log, _) = open(&dir, &config(), stopped(true));

    File::options()
        .write(true)
        .open(path(&dir, FileKind::Log, 10))
        .unwrap()
        .set_len(4 * size() as u64)
        .unwrap();

    assert_eq!(check(&log, 10), vec![14..20; 1]);
    assert_eq!(read_around(&log, 1 << 20).1, vec![14..20; 1]);
}

#[test]
fn only_the_batches_of_the_last_minute_are_read_without_a_check() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
    follow(&mut log, 0, 0);
    flip(&dir, 0, size() * 8 - 1);

    let is_served = |now_ms| log.read_at_time(0, 1 << 20, 1, true, now_ms).is_ok();

    // The second read may have loaded the batch from the disk, so the third is checked too.
    assert_eq!([NOW + 60_000, NOW + 60_001, NOW].map(is_served), [true, false, false]);
}

#[test]
fn truncation_at_a_damaged_batch_ends_after_the_batch_before_it() {
    for bit in 0..64 * 8 {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        let (mut log, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
        (0..8).for_each(|offset| follow(&mut log, offset, 0));
        flip(&dir, 7, bit);

        log.truncate_to(7).unwrap().remove().unwrap();

        assert_eq!((log.log_end_offset(), log.size()), (7, 7 * size() as u64), "bit {bit}");
    }
}

#[test]
fn damaged_timestamp_does_not_make_retention_delete_a_segment() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
    follow(&mut log, 0, 0);
    log.close().unwrap();
    // The largest timestamp is in the bytes 35 to 42. This takes 35 years from it.
    flip(&dir, 0, 37 * 8);

    let config = LogConfig { retention_ms: 1_000, ..config() };
    let (mut log, _) = open(&dir, &config, OpenArgs { recovery_point: 1, ..stopped(true) });

    assert!(log.apply_retention(NOW + 1).unwrap().is_empty());
}

#[test]
fn batch_with_a_shortened_offset_range_is_noticed_at_startup() {
    for has_rolled in [false, true] {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        let (mut log, _) = open(&dir, &config(), OpenArgs::new_log(NOW));
        append(&mut log, 2, 100);
        has_rolled.then(|| log.roll(NOW).unwrap());
        log.close().unwrap();
        // The last offset delta is in the bytes 23 to 26.
        flip(&dir, 0, 26 * 8);

        let (_, report) = open(&dir, &config(), OpenArgs { recovery_point: 2, ..stopped(true) });

        assert_eq!(report.missing_from, Some(0));
    }
}

#[test]
fn damaged_batch_is_removed_at_startup_only_on_request() {
    let temp = temp_dir();
    let dir = written(temp.path());
    flip(&dir, 14, size() * 8 - 1);
    assert_eq!(read_around(&open(&dir, &config(), stopped(true)).0, 1 << 20).1.len(), 1);

    fs::write(dir.join(SKIP_DAMAGE_FILE), "").unwrap();
    let (log, report) = open(&dir, &config(), stopped(true));

    let (bytes, damage) = read_around(&log, 1 << 20);
    assert_eq!((bytes.len(), damage.len(), report.missing_from), (39 * size(), 0, Some(14)));
    assert!(!dir.join(SKIP_DAMAGE_FILE).exists());
}

#[test]
fn damaged_leader_epoch_is_corrected_on_request() {
    // Offset 27 has epoch 2, in the bytes 12 to 15. It becomes 3, 0 or negative.
    for bit in [15 * 8, 15 * 8 + 1, 12 * 8 + 7] {
        let temp = temp_dir();
        let dir = written(temp.path());
        let whole = read_all(&open(&dir, &config(), stopped(true)).0, 0, 1 << 20);
        flip(&dir, 27, bit);

        fs::write(dir.join(SKIP_DAMAGE_FILE), "").unwrap();
        let (log, _) = open(&dir, &config(), stopped(true));

        assert!(read_all(&log, 0, 1 << 20) == whole, "bit {bit}");
    }
}

#[test]
fn raised_base_offset_of_the_last_batch_does_not_move_the_log_end() {
    for (clean_shutdown, recovery_point) in [(true, 40), (false, 40), (false, 35)] {
        let temp = temp_dir();
        let dir = written(temp.path());
        flip(&dir, 39, 6 * 8);

        let (log, report) = open(&dir, &config(), OpenArgs { recovery_point, ..stopped(clean_shutdown) });

        // Without a checkpoint that proves the damage, the batch stays until it is fetched again.
        let end = if recovery_point == 40 { 39 } else { 40 + 256 };
        assert_eq!((log.log_end_offset(), report.missing_from), (end, Some(39)));
    }
}

#[test]
fn last_batch_is_kept_if_damage_explains_the_gap_before_it() {
    let temp = temp_dir();
    let dir = written(temp.path());
    flip(&dir, 38, size() * 8 - 1);

    let (log, _) = open(&dir, &config(), OpenArgs { recovery_point: 39, ..stopped(false) });

    assert_eq!((log.log_end_offset(), log.size()), (40, 39 * size() as u64));
}

#[test]
fn state_of_the_check_survives_a_restart() {
    let temp = temp_dir();
    let dir = LogDir::open(temp.path()).unwrap();
    let place = |offset| (TopicPartition::new("a-b", 3), offset);
    let state = CheckState { began_ms: NOW, next: Some(place(7)), damaged: vec![place(1), place(2)] };
    assert_eq!(dir.check_state(), CheckState::default());

    dir.write_check_state(&state).unwrap();

    assert_eq!(dir.check_state(), state);
}
