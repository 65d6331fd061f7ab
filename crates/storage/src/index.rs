//! The sparse indexes of a segment: offsets to file positions (`.index`) and timestamps to offsets
//! (`.timeindex`).
//!
//!   file:    │ block 0 │ block 1 │ … │ tail, as far as it is written │
//!   memory:  │ first   │ first   │ … │ tail: all entries             │   and a block for each reader
//!
//! A 1 GB segment has 250,000 index entries, so most of them stay on disk. The entries are divided into
//! blocks of a fixed size. Memory holds the first entry of each full block, a few recently read blocks, and
//! the tail, which is the entries after the full blocks. New entries are written one block at a time.
//!
//! The file only has to be complete when its segment is synced, because recovery rebuilds the indexes of
//! unsynced segments.
//!
//! Invariants:
//!
//! - Entries are strictly increasing.
//! - All full blocks are in the file. After [`Index::write`], the file holds all entries and nothing else.
//! - The tail is empty only if the whole index is empty.
//!
//! The contents of the file are never trusted. If they are invalid, [`Index::load`] returns `None`, or a
//! lookup fails. Callers also check each entry against the batch that it points to.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::names::FilePath;

/// Entries per block. An idle index keeps one block in memory, so 1,000 partitions cost a few megabytes.
const BLOCK_ENTRIES: usize = 128;
/// A segment caches lookup state for up to this many readers at different positions. For each of them, one
/// block of the offset index (1 KiB) stays in memory.
pub(crate) const MAX_TRACKED_READERS: usize = 128;

/// An entry of fixed size.
pub(crate) trait Entry: Copy + PartialEq + std::fmt::Debug {
    /// Size of an encoded entry in bytes.
    const SIZE: usize;
    /// How many recently used blocks an index caches.
    const CACHED_BLOCKS: usize;
    /// Appends the entry to `out`.
    fn encode(&self, out: &mut Vec<u8>);
    /// Reads an entry from exactly [`Entry::SIZE`] bytes.
    fn decode(bytes: &[u8]) -> Self;
    /// Whether this entry is valid after the entry `previous`. If `previous` is `None`, whether it is valid
    /// as the first entry.
    fn follows(&self, previous: Option<&Self>) -> bool;
}

/// An entry of the offset index. `relative` is the last offset of an append minus the base offset of the
/// segment; `position` is the byte in the `.log` file where this append begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OffsetEntry {
    pub(crate) relative: u32,
    pub(crate) position: u32,
}

/// An entry of the time index: no record up to the relative offset `relative` has a larger timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeEntry {
    pub(crate) timestamp: i64,
    pub(crate) relative: u32,
}

/// Copies the N bytes at `at`. The slice must be long enough.
fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut array = [0; N];
    array.copy_from_slice(&bytes[at..at + N]);
    array
}

impl Entry for OffsetEntry {
    const SIZE: usize = 8;
    const CACHED_BLOCKS: usize = MAX_TRACKED_READERS;

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.relative.to_be_bytes());
        out.extend_from_slice(&self.position.to_be_bytes());
    }

    fn decode(bytes: &[u8]) -> Self {
        OffsetEntry {
            relative: u32::from_be_bytes(array(bytes, 0)),
            position: u32::from_be_bytes(array(bytes, 4)),
        }
    }

    fn follows(&self, previous: Option<&Self>) -> bool {
        let in_range =
            self.relative <= i32::MAX as u32 && self.position > 0 && self.position <= i32::MAX as u32;
        in_range && previous.is_none_or(|p| p.relative < self.relative && p.position < self.position)
    }
}

impl Entry for TimeEntry {
    const SIZE: usize = 12;
    // Lookups by timestamp are rare, so a small cache is enough.
    const CACHED_BLOCKS: usize = 4;

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.timestamp.to_be_bytes());
        out.extend_from_slice(&self.relative.to_be_bytes());
    }

    fn decode(bytes: &[u8]) -> Self {
        TimeEntry {
            timestamp: i64::from_be_bytes(array(bytes, 0)),
            relative: u32::from_be_bytes(array(bytes, 8)),
        }
    }

    fn follows(&self, previous: Option<&Self>) -> bool {
        let in_range = self.relative <= i32::MAX as u32 && self.timestamp >= 0;
        in_range && previous.is_none_or(|p| p.timestamp < self.timestamp && p.relative <= self.relative)
    }
}

/// An index file, and the part of it that is in memory.
#[derive(Debug)]
pub(crate) struct Index<E> {
    path: FilePath,
    /// `None` until the first block is full, which takes half a megabyte of records by default.
    blocks: Option<Box<Blocks<E>>>,
    /// The entries after the full blocks.
    tail: Vec<E>,
    /// How many entries of `tail` are in the file.
    written: usize,
    /// Whether the file may have extra bytes after the last entry, which the next write truncates. This
    /// happens if Kafka preallocated the file, or if entries were removed in memory only.
    slack: bool,
}

/// The in-memory state for the full blocks of an index.
#[derive(Debug)]
struct Blocks<E> {
    /// The first entry of each block.
    firsts: Vec<E>,
    /// A cache of recently used blocks, as (block number, entries). A sequential reader looks up the same
    /// block many times before it moves on to the next block.
    seen: Vec<(usize, Vec<E>)>,
}

pub(crate) type OffsetIndex = Index<OffsetEntry>;
pub(crate) type TimeIndex = Index<TimeEntry>;

impl<E: Entry> Index<E> {
    fn empty(path: FilePath) -> Self {
        Index { path, blocks: None, tail: Vec::new(), written: 0, slack: false }
    }

    /// The first entry of each full block.
    fn firsts(&self) -> &[E] {
        self.blocks.as_ref().map_or(&[], |blocks| &blocks.firsts)
    }

    fn blocks_mut(&mut self) -> &mut Blocks<E> {
        self.blocks.get_or_insert_with(|| Box::new(Blocks { firsts: Vec::new(), seen: Vec::new() }))
    }

    /// An empty index with an empty file.
    pub(crate) fn create(path: impl Into<FilePath>) -> io::Result<Self> {
        let index = Index::empty(path.into());
        File::create(index.path())?;
        Ok(index)
    }

    /// Reads the file; `None` if it is missing or its content is not an index.
    ///
    /// Trailing zeros are allowed, because Kafka preallocates index files.
    pub(crate) fn load(path: impl Into<FilePath>) -> io::Result<Option<Self>> {
        let mut index = Index::empty(path.into());
        let bytes = match fs::read(index.path()) {
            Ok(bytes) => bytes,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e),
        };

        // Take entries for as long as they increase. Whatever follows must be zeros.
        for chunk in bytes.chunks_exact(E::SIZE) {
            let entry = E::decode(chunk);
            if !entry.follows(index.last()) {
                break;
            }
            index.add(entry);
            index.written = index.tail.len();
        }

        let used = index.len() * E::SIZE;
        if bytes[used..].iter().any(|&byte| byte != 0) {
            return Ok(None);
        }
        index.slack = bytes.len() > used;
        Ok(Some(index))
    }

    /// Reads only the last entry of an index file.
    ///
    /// Returns `Some(None)` if the file is empty. Returns `None` if the file is missing or does not end with
    /// a valid entry, for example because it still has preallocated space.
    pub(crate) fn last_on_disk(path: &Path) -> io::Result<Option<Option<E>>> {
        let file = match File::open(path) {
            Ok(file) => file,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e),
        };

        let len = file.metadata()?.len();
        if len == 0 {
            return Ok(Some(None));
        }
        if len % E::SIZE as u64 != 0 {
            return Ok(None);
        }

        let mut bytes = [0; 16];
        let bytes = &mut bytes[..E::SIZE];
        file.read_exact_at(bytes, len - E::SIZE as u64)?;
        let entry = E::decode(bytes);
        Ok(entry.follows(None).then_some(Some(entry)))
    }

    /// Number of entries, in the file and in memory.
    pub(crate) fn len(&self) -> usize {
        self.firsts().len() * BLOCK_ENTRIES + self.tail.len()
    }

    /// The last entry.
    pub(crate) fn last(&self) -> Option<&E> {
        self.tail.last()
    }

    /// Adds an entry, and writes the tail once it fills a block. An entry that does not increase
    /// ([`Entry::follows`]) is ignored.
    pub(crate) fn push(&mut self, entry: E) -> io::Result<()> {
        if entry.follows(self.last()) {
            self.add(entry);
        }
        if self.tail.len() >= BLOCK_ENTRIES { self.write() } else { Ok(()) }
    }

    /// Adds an entry to the tail. Before that, any full blocks that have been written are removed from the
    /// tail, and only their first entries stay in memory.
    fn add(&mut self, entry: E) {
        while self.written >= BLOCK_ENTRIES {
            let first = self.tail[0];
            self.blocks_mut().firsts.push(first);
            self.tail.drain(..BLOCK_ENTRIES);
            self.written -= BLOCK_ENTRIES;
        }

        // Allocate room for just one entry at first. The time index of a small segment only ever has one
        // entry, which is added when the segment is sealed.
        self.tail.reserve_exact(usize::from(self.tail.is_empty()));
        self.tail.push(entry);
    }

    /// Writes the entries that are not in the file yet. After an error, the next call retries them.
    pub(crate) fn write(&mut self) -> io::Result<()> {
        if self.written == self.tail.len() && !self.slack {
            return Ok(());
        }

        let mut bytes = Vec::with_capacity((self.tail.len() - self.written) * E::SIZE);
        for entry in &self.tail[self.written..] {
            entry.encode(&mut bytes);
        }
        let file = File::options().write(true).create(true).truncate(false).open(self.path())?;
        let written = self.firsts().len() * BLOCK_ENTRIES + self.written;
        file.write_all_at(&bytes, (written * E::SIZE) as u64)?;

        if self.slack {
            file.set_len((self.len() * E::SIZE) as u64)?;
            self.slack = false;
        }
        self.written = self.tail.len();
        Ok(())
    }

    /// Removes the first entry for which `keep` is false, and all entries after it.
    pub(crate) fn truncate_where(&mut self, keep: impl Fn(&E) -> bool) -> io::Result<()> {
        // If the whole tail is removed, the last block with a remaining entry becomes the new tail.
        if !self.firsts().is_empty() && !self.tail.first().is_some_and(&keep) {
            let last = self.firsts().partition_point(&keep).saturating_sub(1);
            let Ok(block) = self.block(last) else {
                // The block is unreadable. Delete the index, so that it is rebuilt from the log on next use.
                return fs::remove_file(self.path());
            };
            self.tail = block.to_vec();
            self.written = BLOCK_ENTRIES;
            let blocks = self.blocks_mut();
            blocks.firsts.truncate(last);
            blocks.seen.clear();
            self.slack = true;
        }

        let end = self.tail.partition_point(keep);
        self.tail.truncate(end);
        if self.written > end {
            self.written = end;
            self.slack = true;
        }
        self.write()
    }

    /// The last entry for which `below` is true. `below` must be true for the first entries
    /// and false for all later ones.
    pub(crate) fn floor(&mut self, below: impl Fn(&E) -> bool) -> io::Result<Option<E>> {
        if let Some(entry) = self.tail[..self.tail.partition_point(&below)].last() {
            return Ok(Some(*entry));
        }

        // The wanted entry is not among the newest entries (`tail`), so find the block that holds it.
        let Some(last) = self.firsts().partition_point(&below).checked_sub(1) else { return Ok(None) };
        let block = self.block(last)?;
        Ok(block[..block.partition_point(below)].last().copied())
    }

    /// The first entry for which `below` is false.
    pub(crate) fn ceiling(&mut self, below: impl Fn(&E) -> bool) -> io::Result<Option<E>> {
        let next = self.firsts().partition_point(&below);
        if let Some(last) = next.checked_sub(1) {
            let block = self.block(last)?;
            if let Some(entry) = block.get(block.partition_point(&below)) {
                return Ok(Some(*entry));
            }
        }

        // That block has no matching entry. The result is the first entry of the next block or, after the
        // last block, an entry in `tail`.
        Ok(self.firsts().get(next).or_else(|| self.tail.get(self.tail.partition_point(below))).copied())
    }

    /// The entries of a full block, from the cache or from the file.
    fn block(&mut self, number: usize) -> io::Result<&[E]> {
        if let Some(at) = self.blocks_mut().seen.iter().position(|(seen, _)| *seen == number) {
            return Ok(&self.blocks_mut().seen[at].1);
        }

        let entries = self.read_block(number)?;
        let seen = &mut self.blocks_mut().seen;

        // Make room in the cache. If the preceding block is cached, evict it, since its reader has probably
        // just moved on to this block. Otherwise, evict the oldest block if the cache is full.
        let before = seen.iter().position(|(seen, _)| seen + 1 == number);
        if let Some(at) = before.or((seen.len() == E::CACHED_BLOCKS).then_some(0)) {
            seen.remove(at);
        }
        seen.push((number, entries));
        Ok(&seen[seen.len() - 1].1)
    }

    /// Reads a full block from the file. Fails unless its entries increase and its first entry equals the
    /// copy in memory.
    fn read_block(&self, number: usize) -> io::Result<Vec<E>> {
        let mut bytes = vec![0; BLOCK_ENTRIES * E::SIZE];
        File::open(self.path())?.read_exact_at(&mut bytes, (number * BLOCK_ENTRIES * E::SIZE) as u64)?;
        let entries: Vec<E> = bytes.chunks_exact(E::SIZE).map(E::decode).collect();

        let increases = entries.windows(2).all(|pair| pair[1].follows(Some(&pair[0])));
        if !increases || entries.first() != self.firsts().get(number) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the index file differs from what was written",
            ));
        }
        Ok(entries)
    }

    /// The file's path.
    pub(crate) fn path(&self) -> PathBuf {
        self.path.to_path_buf()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Readers at different positions must not evict each other's blocks.
    #[test]
    fn block_cache_keeps_one_block_per_reader() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = OffsetIndex::create(dir.path().join("0.index")).unwrap();
        for n in 1..=(BLOCK_ENTRIES * (2 * MAX_TRACKED_READERS + 1)) as u32 {
            index.push(OffsetEntry { relative: n, position: n }).unwrap();
        }
        for step in 0..3 {
            for reader in 0..MAX_TRACKED_READERS {
                let number = reader * 2 + step % 2;
                assert_eq!(index.block(number).unwrap()[0].relative, (number * BLOCK_ENTRIES + 1) as u32);
                assert!(index.blocks_mut().seen.len() <= MAX_TRACKED_READERS);
            }
        }
        index.block(0).unwrap();
        index.block(1).unwrap();
        assert!(
            index.blocks_mut().seen.iter().all(|(number, _)| *number != 0),
            "the reader of block 0 has moved on"
        );
    }

    #[test]
    fn entries_round_trip_and_trailing_zeros_are_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.index");
        let mut index = OffsetIndex::create(path.clone()).unwrap();
        for i in 1..=600 {
            index.push(OffsetEntry { relative: i * 3, position: i * 5000 }).unwrap();
        }
        assert_eq!(fs::metadata(&path).unwrap().len(), 512 * 8, "written in groups");
        index.write().unwrap();
        let mut bytes = fs::read(&path).unwrap();
        assert_eq!(&bytes[..8], &[0, 0, 0, 3, 0, 0, 19, 136]);
        assert_eq!(OffsetIndex::last_on_disk(&path).unwrap().flatten().unwrap().relative, 1800);
        bytes.resize(8192, 0);
        fs::write(&path, &bytes).unwrap();
        assert!(OffsetIndex::last_on_disk(&path).unwrap().is_none(), "not cut to size: must be loaded");
        let mut index = OffsetIndex::load(path.clone()).unwrap().unwrap();
        assert_eq!(index.len(), 600);
        assert_eq!(index.floor(|e| e.relative <= 7).unwrap().unwrap().relative, 6);
        assert!(index.floor(|e| e.relative <= 2).unwrap().is_none());
        assert_eq!(index.ceiling(|e| e.position < 5001).unwrap().unwrap().position, 10_000);
        index.truncate_where(|e| e.relative < 10).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().len(), 3 * 8);
    }

    #[test]
    fn lookups_and_truncation_work_across_block_boundaries() {
        let dir = tempfile::tempdir().unwrap();
        for count in [0, 1, 127, 128, 129, 256, 300_u32] {
            let path = dir.path().join(format!("{count}.index"));
            let mut made = OffsetIndex::create(path.clone()).unwrap();
            for i in 1..=count {
                made.push(OffsetEntry { relative: i * 2, position: i }).unwrap();
            }
            made.write().unwrap();
            let relative = |entry: io::Result<Option<OffsetEntry>>| entry.unwrap().map(|e| e.relative);
            for mut index in [OffsetIndex::load(path.clone()).unwrap().unwrap(), made] {
                assert_eq!(index.len(), count as usize);
                assert!(
                    index.tail.len() <= BLOCK_ENTRIES
                        && index.last().map_or(0, |last| last.relative) == count * 2
                );
                for i in 0..=count {
                    let at_or_below = Some(i * 2).filter(|at| *at > 0);
                    assert_eq!(relative(index.floor(|e| e.relative < i * 2 + 1)), at_or_below);
                    let above = Some(i * 2 + 2).filter(|at| *at <= count * 2);
                    assert_eq!(relative(index.ceiling(|e| e.relative < i * 2 + 1)), above);
                }
            }
            for end in [0, 1, 127, 128, 129, 255, 256, 257].into_iter().filter(|end| *end < count) {
                let mut index = OffsetIndex::load(path.clone()).unwrap().unwrap();
                let whole = fs::read(&path).unwrap();
                index.truncate_where(|e| e.relative <= end * 2).unwrap();
                assert_eq!(fs::read(&path).unwrap(), whole[..end as usize * 8]);
                assert_eq!(
                    (index.len(), index.last().map_or(0, |last| last.relative)),
                    (end as usize, end * 2)
                );
                index.push(OffsetEntry { relative: 10_000, position: 10_000 }).unwrap();
                index.write().unwrap();
                assert_eq!(OffsetIndex::load(path.clone()).unwrap().unwrap().len(), end as usize + 1);
                fs::write(&path, whole).unwrap();
            }
        }
    }

    #[test]
    fn lookup_fails_if_a_block_changed_on_disk() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.index");
        let mut index = OffsetIndex::create(path.clone()).unwrap();
        for i in 1..=200 {
            index.push(OffsetEntry { relative: i, position: i }).unwrap();
        }
        let good = fs::read(&path).unwrap();
        for bad in [vec![0; good.len()], good[8..].to_vec()] {
            fs::write(&path, bad).unwrap();
            assert!(index.floor(|e| e.relative < 50).is_err());
        }
        fs::write(&path, good).unwrap();
        assert_eq!(index.floor(|e| e.relative < 50).unwrap().unwrap().relative, 49);
    }

    #[test]
    fn missing_or_malformed_index_is_not_loaded() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.timeindex");
        assert!(TimeIndex::load(path.clone()).unwrap().is_none(), "missing");
        let mut index = TimeIndex::create(path.clone()).unwrap();
        index.push(TimeEntry { timestamp: 1000, relative: 5 }).unwrap();
        index.push(TimeEntry { timestamp: 1000, relative: 9 }).unwrap();
        index.push(TimeEntry { timestamp: 1001, relative: 9 }).unwrap();
        index.write().unwrap();
        let good = fs::read(&path).unwrap();
        assert_eq!(good.len(), 24, "an entry whose timestamp does not grow is left out");
        let mut swapped = good[12..].to_vec();
        swapped.extend_from_slice(&good[..12]);
        for bad in [&swapped[..], &good[1..], &[7; 13]] {
            fs::write(&path, bad).unwrap();
            assert!(TimeIndex::load(path.clone()).unwrap().is_none());
        }
    }
}
