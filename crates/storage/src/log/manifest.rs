//! The manifest ([`MANIFEST_FILE`]) holds what recovery needs to know about a log beyond Kafka's own files.
//!
//! ```text
//! 0                     version
//! synced 900            the segments below this offset were synced
//! gap 410 420           offsets between two segments that are known to be absent, usually after compaction
//! gap -1 400            the segments below this offset are deleted (written only by earlier releases)
//! segment 420 9000 68   a base offset, with the sizes of its .log and .txnindex
//! missing 650 700       records in this range were lost, and the replica has not caught up since
//! tombstones 400        compaction may have removed tombstones and transaction markers below this offset
//! crc 3735928559        CRC32C of everything above
//! ```
//!
//! The file is created when the log first has something to record. Apache Kafka deletes it when it opens the
//! log. If the file is absent or damaged, recovery behaves like Kafka's: it trusts the transaction indexes,
//! and accepts gaps between synced segments as legitimate.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::Log;
use super::api::Kind;
use crate::durable;
use crate::error::StorageError;
use crate::names::{FileKind, MANIFEST_FILE};
use crate::own_file;

/// A marker value for [`Entries::segments`] that makes the next startup rebuild the segment's transaction
/// index. It describes an empty `.log` file with a one-byte `.txnindex`, so it never matches the sizes of
/// valid files.
pub(super) const MUST_REBUILD: [u64; 2] = [0, 1];

/// The contents of the manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entries {
    pub(super) synced_to: i64,
    /// The offset at which the log starts, if an earlier release crashed while it deleted several segments at
    /// once. Otherwise 0.
    pub(super) deleting_below: i64,
    /// The known offset gaps between segments. The key is the end of a gap, which is the base offset of the
    /// segment after it. The value is the first offset of the gap.
    pub(super) gaps: BTreeMap<i64, i64>,
    /// The sizes of the `.log` and `.txnindex` files, by base offset. The active segment is listed only if it
    /// has a `.txnindex`.
    pub(super) segments: BTreeMap<i64, [u64; 2]>,
    /// The range of offsets in which records were lost, if any. See [`super::missing`].
    pub(super) missing: Option<Range<i64>>,
    /// [`Log::tombstones_from`], from the first compaction on.
    pub(super) tombstones_from: Option<i64>,
}

impl Entries {
    pub(super) fn synced_to(offset: i64) -> Self {
        Self { synced_to: offset, ..Self::default() }
    }

    /// Reads the file. `None` if it is damaged, or of another version.
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = dir.join(MANIFEST_FILE);
        let bytes = fs::read(&path).map_err(StorageError::of("read", &path))?;

        let entries = str::from_utf8(&bytes).ok().and_then(Self::parse);
        if entries.is_none() {
            tracing::warn!("{} cannot be read, and is rebuilt from the log", path.display());
        }
        Ok(entries)
    }

    fn parse(text: &str) -> Option<Self> {
        let lines = own_file::decode(text)?.lines();

        let mut entries = Self::default();
        for line in lines {
            let (name, numbers) = line.split_once(' ')?;
            let numbers: Vec<i64> =
                numbers.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
            match (name, &numbers[..]) {
                ("synced", &[offset]) => entries.synced_to = offset,
                ("gap", &[-1, end]) => entries.deleting_below = end,
                ("gap", &[start, end]) => _ = entries.gaps.insert(end, start),
                ("segment", &[base_offset, log, txn_index]) => {
                    entries.segments.insert(base_offset, [log, txn_index].map(i64::cast_unsigned));
                }
                ("missing", &[start, end]) => entries.missing = Some(start..end),
                ("tombstones", &[offset]) => entries.tombstones_from = Some(offset),
                _ => return None,
            }
        }
        Some(entries)
    }

    fn encode(&self) -> String {
        let mut body = format!("synced {}\n", self.synced_to);
        body.extend((self.deleting_below > 0).then(|| format!("gap -1 {}\n", self.deleting_below)));
        body.extend(self.gaps.iter().map(|(end, start)| format!("gap {start} {end}\n")));
        body.extend(self.segments.iter().map(|(base, [log, txn])| format!("segment {base} {log} {txn}\n")));
        body.extend(self.missing.iter().map(|range| format!("missing {} {}\n", range.start, range.end)));
        body.extend(self.tombstones_from.map(|offset| format!("tombstones {offset}\n")));
        own_file::encode(&body)
    }

    /// Whether `gap` lies entirely within a recorded gap.
    pub(super) fn has_gap(&self, gap: &Range<i64>) -> bool {
        self.gaps.range(gap.end..).any(|(_, start)| *start <= gap.start)
    }

    /// Records a gap, merging it with a gap that ends where this one begins.
    pub(super) fn add_gap(&mut self, gap: &Range<i64>) {
        if !gap.is_empty() {
            let start = self.gaps.get(&gap.start).copied().unwrap_or(gap.start);
            self.gaps.entry(gap.end).and_modify(|known| *known = start.min(*known)).or_insert(start);
        }
    }

    /// Removes the entries for the segments after the one with base offset `active_base`. Called after a
    /// truncation, because new segments may reuse those offsets.
    pub(super) fn forget_after(&mut self, active_base: i64) {
        self.synced_to = self.synced_to.min(active_base);
        self.deleting_below = self.deleting_below.min(active_base);
        self.gaps.retain(|end, _| *end <= active_base);
        self.segments.retain(|base, _| *base <= active_base);
    }
}

/// The manifest of an open log. Flushes and the cleaner write it without holding the log's lock.
#[derive(Debug)]
pub(super) struct Manifest {
    path: PathBuf,
    entries: Mutex<Entries>,
    /// Whether the file exists and matches `entries`.
    is_written: AtomicBool,
    /// Set by [`Log::detach`] when the log is deleted, after which writes fail. Each write holds this lock,
    /// so that `detach` waits for a write that is in progress.
    is_detached: Mutex<bool>,
}

impl Manifest {
    pub(super) fn new(dir: &Path, entries: Entries, is_written: bool) -> Arc<Self> {
        let path = dir.join(MANIFEST_FILE);
        Arc::new(Self {
            path,
            entries: Mutex::new(entries),
            is_written: AtomicBool::new(is_written),
            is_detached: Mutex::new(false),
        })
    }

    pub(super) fn is_written(&self) -> bool {
        self.is_written.load(Ordering::Acquire)
    }

    pub(super) fn get<T>(&self, read: impl FnOnce(&Entries) -> T) -> T {
        read(&self.entries.lock())
    }

    /// Changes the entries and syncs the file. On error, the entries are unchanged.
    pub(super) fn update(&self, change: impl FnOnce(&mut Entries)) -> Result<(), StorageError> {
        let is_detached = self.is_detached.lock();
        if *is_detached {
            return Err(StorageError::of("write", &self.path)(io::Error::other("the log was deleted")));
        }

        // Apply the change to a copy, and replace the entries in memory only after the copy has been written.
        let mut entries = self.entries.lock();
        let mut changed = entries.clone();
        change(&mut changed);
        if changed != *entries || !self.is_written() {
            durable::replace(&self.path, changed.encode().as_bytes())?;
            *entries = changed;
            self.is_written.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Like [`Manifest::update`], but if there is no file yet, changes only the entries in memory.
    pub(super) fn update_if_written(&self, change: impl FnOnce(&mut Entries)) -> Result<(), StorageError> {
        if self.is_written() {
            return self.update(change);
        }
        change(&mut self.entries.lock());
        Ok(())
    }
}

/// A list of a log's segments below some offset, with their sizes. It is used to update the manifest without
/// holding the log's lock.
#[derive(Debug)]
pub(super) struct Listing {
    manifest: Arc<Manifest>,
    end: i64,
    active_base: i64,
    /// The sizes of all `.log` files, by base offset.
    logs: BTreeMap<i64, u64>,
    txn_indexes: Vec<i64>,
}

impl Listing {
    /// Writes the manifest. The segments below `synced_to` are synced.
    pub(super) fn write(&self, synced_to: i64) -> Result<(), StorageError> {
        self.manifest.update(|entries| self.apply(entries, synced_to))
    }

    fn apply(&self, entries: &mut Entries, synced_to: i64) {
        entries.synced_to = entries.synced_to.max(synced_to);

        // Forget each recorded gap whose following segment has been deleted. Gaps that end beyond `self.end`
        // are left alone, because this listing does not cover their segments.
        entries.gaps.retain(|end, _| *end > self.end || self.logs.contains_key(end));

        // Replace the recorded sizes of all listed segments.
        entries.segments.retain(|base_offset, _| *base_offset >= self.end);
        for (&base_offset, &size) in self.logs.range(..self.end) {
            if self.txn_indexes.binary_search(&base_offset).is_ok() {
                let index =
                    fs::metadata(self.manifest.path.with_file_name(FileKind::TxnIndex.name(base_offset)));
                entries.segments.insert(base_offset, index.map_or(MUST_REBUILD, |index| [size, index.len()]));
            } else if base_offset < self.active_base {
                entries.segments.insert(base_offset, [size, 0]);
            }
        }
    }
}

impl Log {
    /// Returns the manifest, creating it on first use. On a node with many partitions, most logs never need
    /// one.
    pub(super) fn manifest(&mut self) -> Arc<Manifest> {
        self.manifest.get_or_insert_with(|| Manifest::new(&self.dir, Entries::default(), false)).clone()
    }

    /// Lists the segments below `end`. `None` for a metadata log, which has neither gaps nor transactions.
    pub(super) fn listing(&mut self, end: i64) -> Option<Listing> {
        (self.kind == Kind::Replica).then(|| Listing {
            manifest: self.manifest(),
            end,
            active_base: self.active().base_offset(),
            logs: self.segments.iter().map(|segment| (segment.base_offset(), segment.size())).collect(),
            txn_indexes: self.producers.txn_indexes.at_most(end - 1).to_vec(),
        })
    }

    /// Updates the manifest before a new segment is rolled. `gap` is the range of offsets between the log end
    /// and the new segment, and is usually empty.
    ///
    /// The manifest is written and synced if there is a gap to record, or if
    /// [`Log::needs_manifest_to_roll`] says so. Otherwise the next flush writes it.
    pub(super) fn record_roll(&mut self, gap: &Range<i64>) -> Result<(), StorageError> {
        if self.kind == Kind::Metadata || gap.is_empty() && !self.needs_manifest_to_roll() {
            return Ok(());
        }
        self.manifest().update(|entries| entries.add_gap(gap))
    }

    /// Whether the log has unsynced records but no manifest. If those records were lost after a roll,
    /// recovery could not tell that gap from one that Apache Kafka's log cleaner has left.
    pub(super) fn needs_manifest_to_roll(&self) -> bool {
        let is_written = self.manifest.as_ref().is_some_and(|manifest| manifest.is_written());
        self.kind == Kind::Replica && !is_written && self.synced_offset < self.log_end_offset
    }

    /// Stops flushes and cleanings that are still running from changing this log's files.
    ///
    /// This must be called before the directory of a deleted log is renamed. A new log may then be created at
    /// the same path, and those jobs would otherwise modify the new log's files.
    pub fn detach(&mut self) {
        self.generation += 1;
        *self.manifest().is_detached.lock() = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_round_trips_and_rejects_any_corruption() {
        let mut entries = Entries { synced_to: 900, missing: Some(650..700), ..Entries::default() };
        entries.add_gap(&(410..420));
        entries.segments.insert(420, [9000, 68]);
        entries.tombstones_from = Some(400);
        let text = entries.encode();
        assert!(text.starts_with(
            "0\nsynced 900\ngap 410 420\nsegment 420 9000 68\nmissing 650 700\ntombstones 400\n"
        ));
        assert_eq!(Entries::parse(&text), Some(entries));
        for at in 0..text.len() - 1 {
            assert_eq!(Entries::parse(&text[..at]), None, "cut at {at}");
            assert_eq!(Entries::parse(&format!("{}x{}", &text[..at], &text[at..])), None, "changed at {at}");
        }
    }

    #[test]
    fn has_gap_is_true_only_for_ranges_fully_covered_by_recorded_gaps() {
        let mut entries = Entries::default();
        [10..20, 20..30, 35..40].iter().for_each(|gap| entries.add_gap(gap));
        let expected = [10..30, 12..15, 35..40, 9..20, 10..40, 40..41].map(|gap| entries.has_gap(&gap));
        assert_eq!(expected, [true, true, true, false, false, false]);
    }
}
