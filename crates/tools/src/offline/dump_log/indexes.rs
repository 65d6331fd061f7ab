//! The indexes of a log: from offsets to positions, from timestamps to offsets, and the transactions that were aborted.
//!
//! An index of the active segment can end with zeros, which are no entries.

use protocol::batch::{RawBatch, batches};
use storage::txn_index::{AbortedTxn, TXN_ENTRY_SIZE};

use super::{base_offset, max_timestamp, read};
use crate::args::jopt::Options;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;

/// What the options say about indexes. Returns whether the entries are wanted.
fn begins(file: &str, entries: usize, options: &Options) -> bool {
    if entries == 0 && file.ends_with(".index") {
        screen::out(format!("{file} is empty."));
        return false;
    }
    if options.has("index-sanity-check") {
        screen::out(format!("{file} passed sanity check."));
        return false;
    }
    true
}

/// The offset and the position of each entry of an `.index` file.
fn offset_entries(file: &str) -> Thrown<Vec<(i64, usize)>> {
    let (base, bytes) = (base_offset(file)?, read(file)?);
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
fn log_of(file: &str) -> Thrown<Vec<u8>> {
    read(&format!("{}.log", file.rsplit_once('.').map_or(file, |(name, _)| name)))
}

/// The batches from this position on.
fn batches_from(log: &[u8], position: usize) -> impl Iterator<Item = RawBatch<'_>> {
    batches(log.get(position..).unwrap_or_default()).map_while(Result::ok)
}

/// Prints an `.index` file. Returns where it does not fit its log.
pub(super) fn offsets(file: &str, options: &Options) -> Thrown<String> {
    let (entries, log) = (offset_entries(file)?, log_of(file)?);
    if !begins(file, entries.len(), options) {
        return Ok(String::new());
    }
    let mut complaints = String::new();
    for (offset, position) in entries {
        let last =
            batches_from(&log, position).next().and_then(|batch| Some(batch.header().ok()?.last_offset()));
        if last != Some(offset) {
            let last = last.unwrap_or(-1);
            complaints.push_str(&format!("  Index offset: {offset}, log offset: {last}\n"));
        }
        if !options.has("verify-index-only") {
            screen::out(format!("offset: {offset} position: {position}"));
        }
    }
    Ok(if complaints.is_empty() { complaints } else { format!("Mismatches in :{file}\n{complaints}") })
}

/// Prints a `.timeindex` file. Returns where it does not fit its log.
pub(super) fn times(file: &str, options: &Options) -> Thrown<String> {
    let (base, bytes, log) = (base_offset(file)?, read(file)?, log_of(file)?);
    let positions = offset_entries(&file.replace(".timeindex", ".index"))?;
    let entries = bytes.as_chunks::<12>().0;
    if !begins(file, entries.len(), options) {
        return Ok(String::new());
    }
    let (mut unknown, mut different, mut unordered) = (String::new(), String::new(), String::new());
    let mut before = -1;
    for (at, entry) in entries.iter().enumerate() {
        let (time, offset) = entry.split_at(8);
        let time = i64::from_be_bytes(time.try_into().unwrap_or_default());
        let offset = base + i64::from(u32::from_be_bytes(offset.try_into().unwrap_or_default()));
        if at > 0 && offset == base {
            break;
        }
        let position = positions
            .iter()
            .rev()
            .find(|(indexed, _)| *indexed <= offset)
            .map_or(0, |(_, position)| *position);
        let last = |batch: &RawBatch<'_>| batch.header().map_or(-1, |header| header.last_offset());
        match batches_from(&log, position).find(|batch| last(batch) >= offset) {
            Some(batch) if last(&batch) == offset => {
                let max = max_timestamp(&batch)?;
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
