//! After a power loss, the recovered log is always a prefix of what was written, whichever unsynced writes were lost.

use std::fs;
use std::path::Path;

use minikafka_storage::names::{FileKind, MANIFEST_FILE};
use minikafka_storage::{LogConfig, OpenArgs};

use super::whole::{
    assert_whole, compacted, config, cut, follow, path, remove_segment, size, stopped, written,
};
use super::{NOW, open, read_all, temp_dir};

/// The size of the file has reached the disk, but only three batches have.
fn zero_the_rest(segment: &Path) {
    let mut bytes = fs::read(segment).unwrap();
    bytes[3 * size()..].fill(0);
    fs::write(segment, bytes).unwrap();
}

#[test]
fn recovery_truncates_the_log_at_the_first_write_that_did_not_reach_the_disk() {
    type Harm = fn(&Path);
    let harms: [(Harm, usize); 4] = [
        (|segment| cut(segment, 0), 0),
        (|segment| cut(segment, 4 * size()), 4),
        (|segment| cut(segment, 4 * size() + 70), 4),
        (zero_the_rest, 3),
    ];
    for (harm, left) in harms {
        for (config, base_offset) in [(config(), 0), (compacted(), 0), (compacted(), 10), (config(), 30)] {
            let temp = temp_dir();
            let dir = temp.path().join("t-0");
            let (mut log, _) = open(&dir, &config, OpenArgs::new_log(NOW));
            (0..40).for_each(|offset| follow(&mut log, offset, 0));
            let all = read_all(&log, 0, 1 << 20);
            harm(&path(&dir, FileKind::Log, base_offset));
            [FileKind::Index, FileKind::TimeIndex]
                .iter()
                .for_each(|kind| cut(&path(&dir, *kind, base_offset), 0));
            let crashed = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) };
            let (mut log, report) = open(&dir, &config, crashed);
            assert!(base_offset == 30 || report.missing_from == Some(log.log_end_offset()));
            assert_eq!(log.log_end_offset(), base_offset + left as i64);
            let copy = fs::read(dir.join(FileKind::Log.name(30) + ".0.quarantined"));
            assert!(base_offset == 30 || copy.unwrap() == all[30 * size()..], "the later segments are kept");
            log.remove_quarantined_tail().unwrap();
            assert!(!dir.join(FileKind::Log.name(30) + ".0.quarantined").exists());
            (log.log_end_offset()..40).for_each(|offset| follow(&mut log, offset, 0));
            log.forget_missing().unwrap();
            assert!(read_all(&assert_whole(&dir, &config, crashed), 0, 1 << 20) == all);
        }
    }
}

#[test]
fn recovery_distinguishes_a_gap_copied_from_the_leader_from_a_lost_write() {
    let temp = temp_dir();
    let dir = temp.path().join("t-0");
    let (mut log, _) = open(&dir, &compacted(), OpenArgs::new_log(NOW));
    (0..10).chain(15..30).for_each(|offset| follow(&mut log, offset, 0));
    let crashed = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) };
    assert_eq!(assert_whole(&dir, &compacted(), crashed).log_end_offset(), 30);
    cut(&path(&dir, FileKind::Log, 0), 9 * size());
    assert_eq!(open(&dir, &compacted(), crashed).0.log_end_offset(), 9);
}

#[test]
fn recovery_truncates_at_a_sector_of_zeros_only_above_the_recovery_point() {
    for (recovery_point, log_end) in [(0, 4096 / size() as i64), (100, 100)] {
        let temp = temp_dir();
        let dir = temp.path().join("t-0");
        let (mut log, _) = open(&dir, &LogConfig::default(), OpenArgs::new_log(NOW));
        (0..100).for_each(|offset| follow(&mut log, offset, 0));
        let mut bytes = fs::read(path(&dir, FileKind::Log, 0)).unwrap();
        bytes[4096..4608].fill(0);
        fs::write(path(&dir, FileKind::Log, 0), bytes).unwrap();
        let crashed = OpenArgs { clean_shutdown: false, recovery_point, ..OpenArgs::new_log(NOW) };
        assert_eq!(open(&dir, &LogConfig::default(), crashed).0.log_end_offset(), log_end);
    }
}

/// The disk has an older version of one sector, which ends before some batch. The later sectors have been written.
#[test]
fn recovery_recognizes_a_torn_sector_wherever_the_batch_begins() {
    let temp = temp_dir();
    let (mut log, _) = open(&temp.path().join("t-0"), &LogConfig::default(), OpenArgs::new_log(NOW));
    (0..400).for_each(|offset| follow(&mut log, offset, 0));
    let whole = read_all(&log, 0, 1 << 20);

    for offset in 1..390 {
        let mut torn = whole.clone();
        let start = offset * size();
        torn[start..(start + 1).next_multiple_of(512)].fill(0);
        let dir = temp.path().join(format!("torn-{offset}"));
        fs::create_dir(&dir).unwrap();
        fs::write(path(&dir, FileKind::Log, 0), &torn).unwrap();

        let _unsynced = minikafka_storage::durable::ThrowAway::at(&dir);
        let crashed = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(NOW) };
        let log_end = open(&dir, &LogConfig::default(), crashed).0.log_end_offset();
        assert_eq!(log_end, if torn == whole { 400 } else { offset as i64 }, "the batch at byte {start}");
    }
}

/// Earlier releases deleted several segments at once, after they had announced that in the manifest. Here, only the
/// deletion of the second has reached the disk.
#[test]
fn segment_that_survives_an_announced_deletion_is_not_served_and_is_no_sign_of_damage() {
    let temp = temp_dir();
    let dir = written(temp.path());
    remove_segment(&dir, 10);
    let manifest = "0\nsynced 30\ngap -1 20\n";
    let crc = crc32c::crc32c(manifest.as_bytes());
    fs::write(dir.join(MANIFEST_FILE), format!("{manifest}crc {crc}\n")).unwrap();

    let (log, report) = open(&dir, &config(), stopped(false));
    assert_eq!((log.log_start_offset(), log.log_end_offset(), report.missing_from), (20, 40, None));
}
