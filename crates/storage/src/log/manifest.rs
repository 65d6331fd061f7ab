//! The manifest ([`MANIFEST_FILE`]): what recovery needs to know about a log, and Kafka's own files do not say.
//!
//! ```text
//! 0                     version
//! synced 900            the segments below this offset were synced
//! gap 410 420           offsets between two segments that are known to be absent, usually after compaction
//! segment 420 9000 68   a base offset, with the sizes of its .log and .txnindex
//! missing 650 700       records in this range were lost, and the replica has not caught up since
//! crc 3735928559        CRC32C of everything above
//! ```
//!
//! A log gets the file when it first has something to record, and loses it when another program opens the log. Without the
//! file, or with a damaged one, recovery accepts the transaction indexes and the synced gaps that it finds, as Kafka does.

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

const VERSION: &str = "0";
/// No segment has these sizes, so the next open rebuilds its transaction index.
pub(super) const MUST_REBUILD: [u64; 2] = [0, 1];

/// The lines of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entries {
    pub(super) synced_to: i64,
    /// The start of each gap, by its end: the base offset of the segment after it.
    pub(super) gaps: BTreeMap<i64, i64>,
    /// The sizes of `.log` and `.txnindex`, by base offset. The active segment is here only if it has the latter.
    pub(super) segments: BTreeMap<i64, [u64; 2]>,
    /// See [`super::missing`].
    pub(super) missing: Option<Range<i64>>,
}

impl Entries {
    pub(super) fn synced_to(offset: i64) -> Self {
        Self { synced_to: offset, ..Self::default() }
    }

    /// Reads the file. `None` if it is absent, damaged, or of another version.
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = dir.join(MANIFEST_FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(StorageError::of("read", &path))?,
        };
        let entries = str::from_utf8(&bytes).ok().and_then(Self::parse);
        if entries.is_none() {
            tracing::warn!("{} cannot be read, and is rebuilt from the log", path.display());
        }
        Ok(entries)
    }

    fn parse(text: &str) -> Option<Self> {
        let (body, crc) = text.rsplit_once("crc ")?;
        let mut lines = body.lines();
        if crc.trim_end().parse() != Ok(crc32c::crc32c(body.as_bytes())) || lines.next()? != VERSION {
            return None;
        }
        let mut entries = Self::default();
        for line in lines {
            let (name, numbers) = line.split_once(' ')?;
            let numbers: Vec<i64> =
                numbers.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
            match (name, &numbers[..]) {
                ("synced", &[offset]) => entries.synced_to = offset,
                ("gap", &[start, end]) => _ = entries.gaps.insert(end, start),
                ("segment", &[base_offset, log, txn_index]) => {
                    entries.segments.insert(base_offset, [log, txn_index].map(i64::cast_unsigned));
                }
                ("missing", &[start, end]) => entries.missing = Some(start..end),
                _ => return None,
            }
        }
        Some(entries)
    }

    fn encode(&self) -> String {
        let mut body = format!("{VERSION}\nsynced {}\n", self.synced_to);
        body.extend(self.gaps.iter().map(|(end, start)| format!("gap {start} {end}\n")));
        body.extend(self.segments.iter().map(|(base, [log, txn])| format!("segment {base} {log} {txn}\n")));
        body.extend(self.missing.iter().map(|range| format!("missing {} {}\n", range.start, range.end)));
        format!("{body}crc {}\n", crc32c::crc32c(body.as_bytes()))
    }

    /// Whether these offsets are known to be absent.
    pub(super) fn has_gap(&self, gap: &Range<i64>) -> bool {
        self.gaps.range(gap.end..).any(|(_, start)| *start <= gap.start)
    }

    /// Records a gap, together with one that ends where it begins.
    pub(super) fn add_gap(&mut self, gap: &Range<i64>) {
        if !gap.is_empty() {
            let start = self.gaps.get(&gap.start).copied().unwrap_or(gap.start);
            self.gaps.entry(gap.end).and_modify(|known| *known = start.min(*known)).or_insert(start);
        }
    }

    /// Forgets the segments after the one at `active_base`. Other records may come to their offsets.
    pub(super) fn forget_after(&mut self, active_base: i64) {
        self.synced_to = self.synced_to.min(active_base);
        self.gaps.retain(|end, _| *end <= active_base);
        self.segments.retain(|base, _| *base <= active_base);
    }
}

/// The manifest of an open log. Flushes and the cleaner write it without the lock of the log.
#[derive(Debug)]
pub(super) struct Manifest {
    path: PathBuf,
    entries: Mutex<Entries>,
    /// Whether the file has `entries`.
    is_written: AtomicBool,
    /// See [`Log::detach`]. Locked during each write.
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

    /// Changes the entries, and syncs the file. After an error they are unchanged.
    pub(super) fn update(&self, change: impl FnOnce(&mut Entries)) -> Result<(), StorageError> {
        let is_detached = self.is_detached.lock();
        if *is_detached {
            return Err(StorageError::of("write", &self.path)(io::Error::other("the log was deleted")));
        }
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

    /// Like [`Manifest::update`], but creates no file. A later update does that.
    pub(super) fn update_if_written(&self, change: impl FnOnce(&mut Entries)) -> Result<(), StorageError> {
        if self.is_written() {
            return self.update(change);
        }
        change(&mut self.entries.lock());
        Ok(())
    }
}

/// The segments of a log below an offset, to be recorded in its manifest.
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
        entries.gaps.retain(|end, _| *end > self.end || self.logs.contains_key(end));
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
    /// Most logs of a node with many partitions never need a manifest, so it is created here.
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

    /// Prepares for a new segment after `gap`, which is usually empty. Only a manifest lets recovery tell a lost write from
    /// a gap that Kafka's cleaner has left, so the first roll waits for the file.
    pub(super) fn record_roll(&mut self, gap: &Range<i64>) -> Result<(), StorageError> {
        if self.kind == Kind::Metadata || gap.is_empty() && self.manifest().is_written() {
            return Ok(());
        }
        self.manifest().update(|entries| entries.add_gap(gap))
    }

    /// Must precede the rename of a deleted log's folder. A new log may get the same path, and a flush or a cleaning that
    /// is still running must not change its files.
    pub fn detach(&mut self) {
        self.generation += 1;
        *self.manifest().is_detached.lock() = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_it_was_written_or_not_at_all() {
        let mut entries = Entries { synced_to: 900, missing: Some(650..700), ..Entries::default() };
        entries.add_gap(&(410..420));
        entries.segments.insert(420, [9000, 68]);
        let text = entries.encode();
        assert!(text.starts_with("0\nsynced 900\ngap 410 420\nsegment 420 9000 68\nmissing 650 700\ncrc "));
        assert_eq!(Entries::parse(&text), Some(entries));
        for at in 0..text.len() - 1 {
            assert_eq!(Entries::parse(&text[..at]), None, "cut at {at}");
            assert_eq!(Entries::parse(&format!("{}x{}", &text[..at], &text[at..])), None, "changed at {at}");
        }
    }

    #[test]
    fn a_gap_is_expected_only_within_a_recorded_one() {
        let mut entries = Entries::default();
        [10..20, 20..30, 35..40].iter().for_each(|gap| entries.add_gap(gap));
        let expected = [10..30, 12..15, 35..40, 9..20, 10..40, 40..41].map(|gap| entries.has_gap(&gap));
        assert_eq!(expected, [true, true, true, false, false, false]);
    }
}
