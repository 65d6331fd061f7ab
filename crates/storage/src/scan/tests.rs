//! Tests logs with messages of formats 0 and 1, and with batches that this version cannot read.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use protocol::batch::{BatchBuilder, batches, patch_crc};

use super::*;
use crate::{Log, LogConfig, OpenArgs};

/// Written by Apache Kafka. The offsets 0 to 19 have format 0, and 20 to 44 have format 1. In each format,
/// the first five are plain, and each further five are a wrapper. The last wrapper has 40, 42 and 44. Offset
/// 45 has format 0 again.
const OLD: &[u8] = include_bytes!("../../../protocol/testdata/old-formats.log");
/// The timestamps of format 1 are this time and a second for each offset, except in the last wrapper.
const START: i64 = 1_500_000_000_000;

fn config() -> LogConfig {
    LogConfig { index_interval_bytes: 100, ..LogConfig::default() }
}

fn args(clean_shutdown: bool) -> OpenArgs {
    OpenArgs { clean_shutdown, ..OpenArgs::new_log(START) }
}

/// A folder with only a first segment.
fn make_dir(bytes: &[u8]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("00000000000000000000.log"), bytes).unwrap();
    dir
}

fn read(log: &Log, offset: i64) -> Vec<u8> {
    log.read(offset, 1 << 20, i64::MAX, true).unwrap().read().unwrap().into()
}

/// The position of the message that has `offset`, or the next one.
fn position_of(offset: i64) -> usize {
    batches(OLD).flatten().find(|batch| batch.header().unwrap().last_offset() >= offset).unwrap().position
}

#[test]
fn old_format_messages_are_found_by_offset_and_by_timestamp() {
    let dir = make_dir(OLD);
    for clean_shutdown in [false, true] {
        let (mut log, report) = Log::open(dir.path(), config(), args(clean_shutdown)).unwrap();
        assert_eq!((report.torn_bytes, report.quarantined, log.log_end_offset()), (0, Vec::new(), 46));
        assert_eq!(report.scanned_segments, usize::from(!clean_shutdown));
        for offset in 0..46 {
            assert_eq!(read(&log, offset), OLD[position_of(offset)..], "{offset}");
        }
        let found =
            |time| log.offset_for_timestamp(time).unwrap().map(|found| (found.offset, found.timestamp));
        for offset in 20..40 {
            assert_eq!(found(START + offset * 1000 - 1), Some((offset, START + offset * 1000)));
        }
        assert_eq!([found(START + 45_000), found(START + 50_001)], [Some((40, START + 50_000)), None]);
        log.close().unwrap();
    }
}

/// Such a message is appended and truncated as a whole.
#[test]
fn follower_never_splits_a_compressed_old_format_message() {
    let dir = tempfile::tempdir().unwrap();
    let small = LogConfig { segment_bytes: 300, ..config() };
    let (mut log, _) = Log::open(dir.path(), small, args(false)).unwrap();
    log.append_as_follower(OLD, START).unwrap();
    assert!(read(&log, 10).starts_with(&OLD[position_of(10)..position_of(15)]));
    assert!(
        dir.path().join("00000000000000000010.log").exists(),
        "the name is the first offset of a wrapper"
    );
    for (offset, end) in [(42, 40), (27, 25), (7, 5)] {
        log.truncate_to(offset).unwrap().remove().unwrap();
        assert_eq!(log.log_end_offset(), end);
    }
    log.append_as_follower(&OLD[position_of(5)..], START).unwrap();
    assert!(log.append_as_follower(&OLD[position_of(40)..], START).is_err());
    assert_eq!((log.log_end_offset(), log.size()), (46, OLD.len() as u64));
}

#[test]
fn recovery_removes_only_the_damaged_old_format_message() {
    for (first, next) in [(2, 3), (4, 5), (10, 15), (23, 24), (35, 40), (40, 45)] {
        let mut bytes = OLD.to_vec();
        bytes[position_of(next) - 1] ^= 1;
        let dir = make_dir(&bytes);
        let (log, report) = Log::open(dir.path(), config(), args(false)).unwrap();
        let gaps: Vec<_> = report.quarantined.iter().map(|gap| (gap.first_offset, gap.next_offset)).collect();
        assert_eq!(gaps, [(first, next)]);
        assert_eq!(read(&log, 0), [&OLD[..position_of(first)], &OLD[position_of(next)..]].concat());
    }
}

#[test]
fn torn_old_format_message_is_truncated() {
    for intact_bytes in 1..position_of(45) - position_of(40) {
        let dir = make_dir(&OLD[..position_of(40) + intact_bytes]);
        let (log, report) = Log::open(dir.path(), config(), args(false)).unwrap();
        assert_eq!((report.torn_bytes, log.log_end_offset()), (intact_bytes as u64, 40));
    }
}

#[test]
fn retention_uses_the_modification_time_for_a_segment_without_timestamps() {
    let dir = make_dir(&OLD[..position_of(20)]);
    let file = fs::File::options().write(true).open(dir.path().join("00000000000000000000.log")).unwrap();
    file.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_millis(START as u64)).unwrap();
    let config = LogConfig { cleanup_delete: true, retention_ms: 1000, ..config() };
    let (mut log, _) = Log::open(dir.path(), config, args(false)).unwrap();
    log.set_high_watermark(20);
    for (now_ms, start) in [(START + 1000, 0), (START + 1001, 20)] {
        log.apply_retention(now_ms).unwrap().remove().unwrap();
        assert_eq!(log.log_start_offset(), start);
    }
}

fn batch(offset: i64) -> Vec<u8> {
    BatchBuilder::new(offset).push_pair(START, None, Some(b"value")).clone().build().to_vec()
}

/// Batches at offset 1, each with the name of what is unknown about it.
fn unknown_batches() -> [(Vec<u8>, &'static str); 3] {
    let (mut later, mut packed) = (batch(1), batch(1));
    later[16] = 3;
    packed[22] = 6;
    patch_crc(&mut packed);
    let mut control = BatchBuilder::new(1).producer(7, 0, -1).transactional(true).control();
    control.push_pair(START, Some(&[0, 0, 0, 99]), Some(&[0; 6]));
    [
        (later, "message format 3"),
        (packed, "codec 6"),
        (control.build().to_vec(), "control record of type 99"),
    ]
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

#[test]
fn log_with_a_batch_of_an_unknown_format_fails_to_open_and_stays_unchanged() {
    for (unknown, name) in unknown_batches() {
        for (clean_shutdown, after) in [(false, vec![]), (false, batch(2)), (true, vec![]), (true, batch(2))]
        {
            let dir = make_dir(&[batch(0), unknown.clone(), after].concat());
            fs::write(dir.path().join("00000000000000000000.index"), []).unwrap();
            let before = files(dir.path());
            let synced = OpenArgs { recovery_point: 2, ..args(clean_shutdown) };
            let error = Log::open(dir.path(), config(), synced).unwrap_err();
            assert!(is_unknown_format(&error) && error.to_string().contains(name), "{error}");
            assert_eq!(files(dir.path()), before);
        }
    }
}

#[test]
fn unsynced_batch_with_an_unknown_magic_is_truncated_as_a_torn_write() {
    let [(later, _), (packed, _), _] = unknown_batches();
    let dir = make_dir(&[batch(0), later.clone()].concat());
    let (log, report) = Log::open(dir.path(), config(), args(false)).unwrap();
    assert_eq!((log.log_end_offset(), report.torn_bytes), (1, later.len() as u64));
    assert!(files(dir.path()).values().any(|copy| *copy == later), "its bytes are kept");
    let dir = make_dir(&[batch(0), packed].concat());
    let error = Log::open(dir.path(), config(), args(false)).unwrap_err();
    assert!(is_unknown_format(&error), "the checksum shows that a batch with an unknown codec is whole");
}

#[test]
fn follower_rejects_batches_of_an_unknown_format() {
    for (unknown, _) in unknown_batches() {
        let dir = make_dir(&batch(0));
        let (mut log, _) = Log::open(dir.path(), config(), args(false)).unwrap();
        assert!(log.append_as_follower(&unknown, START).is_err());
        assert_eq!(log.log_end_offset(), 1);
    }
}

#[test]
fn batch_with_an_unknown_codec_and_a_wrong_crc_is_removed_as_corrupt() {
    let mut damaged = batch(1);
    damaged[22] = 6;
    let dir = make_dir(&[batch(0), damaged, batch(2)].concat());
    let (log, report) = Log::open(dir.path(), config(), args(false)).unwrap();
    assert_eq!((report.quarantined.len(), log.log_end_offset()), (1, 3));
}

/// The batch's CRC is still valid, but the batch must not be mistaken for a newer message format.
#[test]
fn flipped_magic_bit_is_treated_as_corruption() {
    for (magic, has_checksum, is_damage) in
        [(6, true, true), (10, true, true), (6, false, false), (3, true, false), (4, true, false)]
    {
        let mut odd = batch(1);
        odd[16] = magic;
        odd[17] ^= u8::from(!has_checksum);
        let dir = make_dir(&[batch(0), odd, batch(2)].concat());
        let opened = Log::open(dir.path(), config(), OpenArgs { recovery_point: 3, ..args(false) });
        let found = opened.map(|(log, report)| (report.missing_from, log.log_end_offset()));
        let expected = if is_damage { Ok((Some(1), 3)) } else { Err(true) };
        assert_eq!(found.map_err(|error| is_unknown_format(&error)), expected, "magic {magic}");
    }
}
