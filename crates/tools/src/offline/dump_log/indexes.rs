//! The indexes of a log: from offsets to positions, from timestamps to offsets, and the transactions that
//! were aborted.
//!
//! An index of the active segment can end with zeros, which are no entries.

use storage::txn_index::{AbortedTxn, TXN_ENTRY_SIZE};

use super::{base_offset, max_timestamp, read};
use crate::args::jopt::Options;
use crate::java::exception::{Exception, Thrown};
use crate::offline::batch_file::{BatchFile, Found};
use crate::output::screen;

/// Runs `--index-sanity-check` on a file.
fn sanity_check(file: &str, check: fn(&str, i64, &[u8]) -> Result<(), String>) -> Thrown<String> {
    let path = std::path::absolute(file).map_or_else(|_| file.to_owned(), |path| path.display().to_string());
    check(&path, base_offset(file)?, &read(file)?)
        .map_err(|why| Exception::new("org.apache.kafka.storage.internals.log.CorruptIndexException", why))?;

    screen::out(format!("{file} passed sanity check."));
    Ok(String::new())
}

/// The last entry that is not padding.
fn last_entry<const SIZE: usize>(entries: &[[u8; SIZE]]) -> Option<&[u8; SIZE]> {
    entries.iter().rfind(|entry| **entry != [0; SIZE])
}

/// Like Kafka, this checks only the last entry and the file size. `--verify-index-only` checks every entry.
fn check_offset_index(path: &str, base: i64, bytes: &[u8]) -> Result<(), String> {
    let (entries, rest) = bytes.as_chunks::<8>();
    if let Some(&[a, b, c, d, ..]) = last_entry(entries) {
        let last = base.saturating_add(i32::from_be_bytes([a, b, c, d]).into());
        if last < base {
            return Err(format!(
                "Corrupt index found, index file {path} has non-zero size but the last offset is {last} which is less \
                 than the base offset {base}"
            ));
        }
    }

    if !rest.is_empty() {
        let size = bytes.len();
        return Err(format!(
            "Index file {path} is corrupt, found {size} bytes which is neither positive nor a multiple of 8"
        ));
    }
    Ok(())
}

/// Like Kafka, this checks only the first and the last entry, and the file size.
fn check_time_index(path: &str, base: i64, bytes: &[u8]) -> Result<(), String> {
    let (entries, rest) = bytes.as_chunks::<12>();
    if let (Some(&[first_time @ .., _, _, _, _]), Some(&[last_time @ .., a, b, c, d])) =
        (entries.first(), last_entry(entries))
    {
        let corrupt =
            format!("Corrupt time index found, time index file ({path}) has non-zero size but the last");
        let [first_time, last_time] = [first_time, last_time].map(i64::from_be_bytes);
        if last_time < first_time {
            return Err(format!(
                "{corrupt} timestamp is {last_time} which is less than the first timestamp {first_time}"
            ));
        }

        let last = base.saturating_add(i32::from_be_bytes([a, b, c, d]).into());
        if last < base {
            return Err(format!("{corrupt} offset is {last} which is less than the first offset {base}"));
        }
    }

    if !rest.is_empty() {
        let size = bytes.len();
        return Err(format!(
            "Time index file {path} is corrupt, found {size} bytes which is neither positive nor a multiple of 12"
        ));
    }
    Ok(())
}

/// The offset and the position of each entry of an `.index` file.
fn offset_entries(file: &str) -> Thrown<Vec<(i64, usize)>> {
    let base = base_offset(file)?;
    let bytes = read(file)?;
    let entries = bytes.as_chunks::<8>().0.iter().map(|entry| {
        let (offset, position) = entry.split_at(4);
        let number = |bytes: &[u8]| u32::from_be_bytes(bytes.try_into().unwrap_or_default());
        (base + i64::from(number(offset)), number(position) as usize)
    });
    Ok(entries
        .enumerate()
        .take_while(|(at, (offset, _))| *at == 0 || *offset != base)
        .map(|(_, e)| e)
        .collect())
}

/// The log beside an index.
fn log_of(file: &str) -> Thrown<BatchFile> {
    BatchFile::open(&format!("{}.log", file.rsplit_once('.').map_or(file, |(name, _)| name)), u64::MAX)
}

/// The first batch from this position on whose last offset is at least `offset`.
fn find(log: &mut BatchFile, position: usize, offset: i64) -> Option<Found> {
    log.seek(position as u64);
    std::iter::from_fn(|| log.next_batch().ok().flatten()).find(|found| found.header.last_offset() >= offset)
}

/// Prints an `.index` file. Returns where it does not fit its log.
pub(super) fn offsets(file: &str, options: &Options) -> Thrown<String> {
    let entries = offset_entries(file)?;
    let mut log = log_of(file)?;
    if entries.is_empty() {
        screen::out(format!("{file} is empty."));
        return Ok(String::new());
    }
    if options.has("index-sanity-check") {
        return sanity_check(file, check_offset_index);
    }

    let mut complaints = String::new();
    for (offset, position) in entries {
        let last = find(&mut log, position, i64::MIN).map(|found| found.header.last_offset());
        if last != Some(offset) {
            let last = last.unwrap_or(-1);
            complaints.push_str(&format!("  Index offset: {offset}, log offset: {last}\n"));
        }
        if !options.has("verify-index-only") {
            screen::out(format!("offset: {offset} position: {position}"));
        }
    }
    if complaints.is_empty() {
        return Ok(complaints);
    }

    screen::mark_failed();
    Ok(format!("Mismatches in :{file}\n{complaints}"))
}

/// Prints a `.timeindex` file. Returns where it does not fit its log.
pub(super) fn times(file: &str, options: &Options) -> Thrown<String> {
    let base = base_offset(file)?;
    let bytes = read(file)?;
    let mut log = log_of(file)?;
    let positions = offset_entries(&file.replace(".timeindex", ".index"))?;
    let entries = bytes.as_chunks::<12>().0;
    if options.has("index-sanity-check") {
        return sanity_check(file, check_time_index);
    }

    let mut unknown = String::new();
    let mut different = String::new();
    let mut unordered = String::new();
    let mut before = -1;
    for (at, entry) in entries.iter().enumerate() {
        let (time, offset) = entry.split_at(8);
        let time = i64::from_be_bytes(time.try_into().unwrap_or_default());
        let offset = base + i64::from(u32::from_be_bytes(offset.try_into().unwrap_or_default()));
        if at > 0 && offset == base {
            break;
        }
        let indexed = &positions[..positions.partition_point(|(indexed, _)| *indexed <= offset)];
        let position = indexed.last().map_or(0, |(_, position)| *position);
        let last = |found: &Found| found.header.last_offset();
        match find(&mut log, position, offset) {
            Some(found) if last(&found) == offset => {
                let max = max_timestamp(&log.load(&found)?)?;
                if max != time {
                    different.push_str(&format!("  Index timestamp: {time}, log timestamp: {max}\n"));
                }
                if before >= time {
                    unordered.push_str(&format!(
                        "  Index timestamp: {time}, Previously indexed timestamp: {before}\n"
                    ));
                }
            }
            found => {
                let found = found.as_ref().map_or(-1, last);
                unknown.push_str(&format!("Indexed offset: {offset}, found log offset: {found}\n"));
            }
        }
        if !options.has("verify-index-only") {
            screen::out(format!("timestamp: {time} offset: {offset}"));
        }
        before = time;
    }
    let parts = [
        (format!("Found timestamp mismatch in :{file}\n"), different),
        (format!("Found out of order timestamp in :{file}\n"), unordered),
        ("The following indexed offsets are not found in the log.\n".to_owned(), unknown),
    ];
    Ok(parts
        .into_iter()
        .filter(|(_, lines)| !lines.is_empty())
        .map(|(title, lines)| title + &lines)
        .collect())
}

/// Prints a `.txnindex` file.
pub(super) fn transactions(file: &str) -> Thrown<()> {
    for entry in read(file)?.as_chunks::<TXN_ENTRY_SIZE>().0 {
        let unknown = || {
            Exception::new("org.apache.kafka.common.KafkaException", format!("{file} has an unknown version"))
        };
        let txn = AbortedTxn::decode(entry).ok_or_else(unknown)?;
        screen::out(format!(
            "version: 0 producerId: {} firstOffset: {} lastOffset: {} lastStableOffset: {}",
            txn.producer_id, txn.first_offset, txn.last_offset, txn.last_stable_offset
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset_index(offsets: &[i32]) -> Vec<u8> {
        offsets.iter().flat_map(|offset| [offset.to_be_bytes(), [0; 4]]).flatten().collect()
    }

    fn time_index(entries: &[(i64, i32)]) -> Vec<u8> {
        entries
            .iter()
            .flat_map(|(time, offset)| [&time.to_be_bytes()[..], &offset.to_be_bytes()].concat())
            .collect()
    }

    #[test]
    fn sanity_check_rejects_the_corrupt_indexes_that_kafka_rejects() {
        for (result, expected) in [
            (
                check_offset_index("f", 10, &offset_index(&[1, -3])),
                "last offset is 7 which is less than the base",
            ),
            (check_offset_index("f", 10, &[1; 9]), "found 9 bytes"),
            (check_time_index("f", 10, &time_index(&[(5, 1), (4, 2)])), "last timestamp is 4"),
            (check_time_index("f", 30, &time_index(&[(5, 1), (6, -2)])), "last offset is 28"),
            (check_time_index("f", 10, &[1; 13]), "found 13 bytes"),
        ] {
            assert!(result.as_ref().is_err_and(|why| why.contains(expected)), "{result:?}");
        }
    }

    #[test]
    fn sanity_check_accepts_the_zero_padding_of_an_active_segment() {
        assert_eq!(check_offset_index("f", 10, &offset_index(&[1, 0, 0])), Ok(()));
        assert_eq!(check_time_index("f", 10, &time_index(&[(5, 1), (0, 0)])), Ok(()));
    }
}
