//! `.txnindex`: the aborted transactions whose markers are in a segment, in the order of the markers.
//!
//! An entry has 34 bytes, big-endian: version (i16, 0), producer id, first offset, offset of the marker, last
//! stable offset after the end of the transaction (i64 each). The file is created with the first entry.
//!
//! Invariants: marker offsets increase. Bytes after the last complete entry come from an interrupted write.
//! They are ignored, and the next entry overwrites them.
//!
//! Source: Kafka's `TransactionIndex`, `AbortedTxn`; KIP-98.

use std::fs::{File, OpenOptions};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use crate::durable;
use crate::error::StorageError;

/// Bytes of an entry.
pub const TXN_ENTRY_SIZE: usize = 34;
const VERSION: i16 = 0;
/// How many entries a search reads at a time.
const ENTRIES_PER_READ: u64 = 256;

/// An aborted transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTxn {
    /// The producer of the transaction.
    pub producer_id: i64,
    /// Offset of its first record in this partition.
    pub first_offset: i64,
    /// Offset of its marker.
    pub last_offset: i64,
    /// The last stable offset right after the abort. No transaction that ends later has records below this
    /// offset.
    pub last_stable_offset: i64,
}

impl AbortedTxn {
    /// Encodes the entry.
    pub fn encode(&self) -> [u8; TXN_ENTRY_SIZE] {
        let mut entry = [0; TXN_ENTRY_SIZE];
        entry[..2].copy_from_slice(&VERSION.to_be_bytes());
        let fields = [self.producer_id, self.first_offset, self.last_offset, self.last_stable_offset];
        for (slot, field) in entry[2..].as_chunks_mut().0.iter_mut().zip(fields) {
            *slot = field.to_be_bytes();
        }
        entry
    }

    /// Decodes an entry; `None` if its version is unknown.
    pub fn decode(entry: &[u8; TXN_ENTRY_SIZE]) -> Option<AbortedTxn> {
        let (version, fields) = entry.split_first_chunk::<2>()?;
        let mut fields = fields.as_chunks::<8>().0.iter().map(|field| i64::from_be_bytes(*field));
        (i16::from_be_bytes(*version) == VERSION).then_some(AbortedTxn {
            producer_id: fields.next()?,
            first_offset: fields.next()?,
            last_offset: fields.next()?,
            last_stable_offset: fields.next()?,
        })
    }
}

/// Why the index cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TxnIndexError {
    /// IO error.
    #[error(transparent)]
    Io(#[from] StorageError),
    /// The content is invalid. The index must be rebuilt from the segment.
    #[error("transaction index {path} is corrupt: {reason}")]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
}

/// The transaction index of one segment.
#[derive(Debug)]
pub struct TransactionIndex {
    path: PathBuf,
    file: Option<File>,
    /// Total size of the complete entries.
    len: u64,
    last_offset: Option<i64>,
}

impl TransactionIndex {
    /// Opens the index. The file need not exist.
    pub fn open(path: PathBuf) -> Result<TransactionIndex, TxnIndexError> {
        let file = match OpenOptions::new().read(true).write(true).open(&path) {
            Ok(file) => Some(file),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => None,
            Err(e) => return Err(StorageError::of("open", &path)(e).into()),
        };

        // Ignore a partial entry at the end.
        let mut index = TransactionIndex { path, file, len: 0, last_offset: None };
        if let Some(file) = &index.file {
            let len = file.metadata().map_err(StorageError::of("read", &index.path))?.len();
            index.len = len - len % TXN_ENTRY_SIZE as u64;
        }

        let count = index.count();
        index.last_offset = index.read(count.saturating_sub(1)..count)?.last().map(|last| last.last_offset);
        Ok(index)
    }

    /// Whether the index has no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether the file exists.
    pub fn exists(&self) -> bool {
        self.file.is_some()
    }

    /// Appends an entry. Does nothing if the transaction's marker offset is not above that of the last entry,
    /// because the index then already contains the transaction.
    pub fn append(&mut self, txn: &AbortedTxn) -> Result<(), StorageError> {
        if self.last_offset.is_some_and(|last| last >= txn.last_offset) {
            return Ok(());
        }

        // The file is created with the first entry.
        let file = match &self.file {
            Some(file) => file,
            None => {
                let mut options = OpenOptions::new();
                let options = options.read(true).write(true).create(true).truncate(false);
                let file = options.open(&self.path).map_err(StorageError::of("create", &self.path))?;
                self.file.insert(file)
            }
        };

        file.write_all_at(&txn.encode(), self.len).map_err(StorageError::of("write", &self.path))?;
        self.len += TXN_ENTRY_SIZE as u64;
        self.last_offset = Some(txn.last_offset);
        Ok(())
    }

    /// All entries.
    pub fn entries(&self) -> Result<Vec<AbortedTxn>, TxnIndexError> {
        self.read(0..self.count())
    }

    fn count(&self) -> u64 {
        self.len / TXN_ENTRY_SIZE as u64
    }

    /// Reads the entries with these numbers, counted from 0.
    fn read(&self, numbers: Range<u64>) -> Result<Vec<AbortedTxn>, TxnIndexError> {
        let Some(file) = &self.file else {
            return Ok(Vec::new());
        };
        let mut bytes = vec![0; (numbers.end - numbers.start) as usize * TXN_ENTRY_SIZE];
        let position = numbers.start * TXN_ENTRY_SIZE as u64;
        file.read_exact_at(&mut bytes, position).map_err(StorageError::of("read", &self.path))?;

        let entries = bytes.as_chunks::<TXN_ENTRY_SIZE>().0.iter();
        entries
            .map(|entry| AbortedTxn::decode(entry).ok_or_else(|| self.corrupt("unknown version")))
            .collect()
    }

    /// Adds the aborted transactions that overlap the offsets `from..to` to `found`. These have their marker
    /// at or above `from`, and their first offset below `to`. Returns true if the search is complete, so that
    /// later segments need not be searched.
    ///
    /// Every read_committed fetch calls this while holding the log's lock, so only the entries near `from`
    /// are read.
    pub fn collect_aborted(
        &self,
        from: i64,
        to: i64,
        found: &mut Vec<AbortedTxn>,
    ) -> Result<bool, TxnIndexError> {
        let count = self.count();
        for start in (self.near(from)?..count).step_by(ENTRIES_PER_READ as usize) {
            for txn in self.read(start..count.min(start + ENTRIES_PER_READ))? {
                if txn.last_offset >= from && txn.first_offset < to {
                    found.push(txn);
                }

                // Stop once the last stable offset has reached `to`. All transactions that started below `to`
                // had ended by then, so no later entry can match.
                if txn.last_stable_offset >= to {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Returns the index of the entry at which to start scanning for the first marker at or above `offset`.
    /// The binary search stops early, so the result may be up to [`ENTRIES_PER_READ`] entries before that
    /// marker.
    fn near(&self, offset: i64) -> Result<u64, TxnIndexError> {
        let mut low = 0;
        let mut high = self.count();
        while high - low > ENTRIES_PER_READ {
            let middle = low + (high - low) / 2;
            if self.read(middle..middle + 1)?.iter().all(|txn| txn.last_offset < offset) {
                low = middle;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    /// Removes the entries whose marker is at or above `offset`.
    pub fn truncate_to(&mut self, offset: i64) -> Result<(), TxnIndexError> {
        let entries = self.entries()?;
        let keep = entries.partition_point(|txn| txn.last_offset < offset);
        if keep < entries.len() {
            self.cut((keep * TXN_ENTRY_SIZE) as u64)?;
            self.last_offset = keep.checked_sub(1).map(|at| entries[at].last_offset);
        }
        Ok(())
    }

    /// Removes all entries.
    pub fn reset(&mut self) -> Result<(), StorageError> {
        self.last_offset = None;
        self.cut(0)
    }

    /// Checks that the marker offset of each entry is at or above `base_offset`, the base offset of the
    /// segment. A marker can never have offset 0, so a zero-filled entry is rejected even in the first
    /// segment.
    pub fn sanity_check(&self, base_offset: i64) -> Result<(), TxnIndexError> {
        match self.entries()?.iter().find(|txn| txn.last_offset < base_offset.max(1)) {
            None => Ok(()),
            Some(txn) => {
                Err(self.corrupt(&format!("{txn:?} ends below the segment's base offset {base_offset}")))
            }
        }
    }

    /// Syncs the file if it exists.
    pub fn flush(&self) -> Result<(), StorageError> {
        match &self.file {
            Some(file) => durable::sync_all(file, &self.path).map_err(StorageError::of("sync", &self.path)),
            None => Ok(()),
        }
    }

    fn cut(&mut self, len: u64) -> Result<(), StorageError> {
        if let Some(file) = &self.file {
            file.set_len(len).map_err(StorageError::of("truncate", &self.path))?;
        }
        self.len = len;
        Ok(())
    }

    fn corrupt(&self, reason: &str) -> TxnIndexError {
        TxnIndexError::Corrupt { path: self.path.clone(), reason: reason.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn txn(producer_id: i64, first_offset: i64, last_offset: i64, last_stable_offset: i64) -> AbortedTxn {
        AbortedTxn { producer_id, first_offset, last_offset, last_stable_offset }
    }

    #[test]
    fn entry_encoding_matches_kafka() {
        let golden = include_bytes!("../testdata/txn/txn-0-3.txnindex");
        let expected = txn(1, 4, 6, 7);
        assert_eq!(AbortedTxn::decode(golden), Some(expected));
        assert_eq!(&expected.encode(), golden);
        let mut newer = *golden;
        newer[1] = 1;
        assert_eq!(AbortedTxn::decode(&newer), None);
    }

    #[test]
    fn appends_and_searches_do_not_read_the_whole_index() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("00000000000000000000.txnindex");
        let txns: Vec<_> = (0..3_000).map(|at| txn(at, at * 2, at * 2 + 1, at * 2 + 2)).collect();
        let mut bytes: Vec<u8> = txns.iter().flat_map(AbortedTxn::encode).collect();
        // Whoever reads the first entry fails.
        bytes[1] = 1;
        std::fs::write(&path, bytes).unwrap();
        let mut index = TransactionIndex::open(path).unwrap();
        for (first, end) in [(1_000, 1_001), (1_500, 2_400), (2_999, 3_000)] {
            let mut found = Vec::new();
            assert!(index.collect_aborted(first as i64 * 2, end as i64 * 2, &mut found).unwrap());
            assert_eq!(found, txns[first..end]);
        }
        index.append(&txns[2_999]).unwrap();
        assert_eq!(index.count(), 3_000);
    }

    #[test]
    fn entries_can_be_collected_truncated_and_reopened_after_a_torn_write() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("00000000000000000000.txnindex");
        let mut index = TransactionIndex::open(path.clone()).unwrap();
        assert!(index.is_empty() && !path.exists());
        let txns = [txn(0, 0, 10, 11), txn(1, 5, 15, 13), txn(2, 18, 35, 25), txn(3, 32, 50, 40)];
        for txn in &txns {
            index.append(txn).unwrap();
        }
        let collect = |index: &TransactionIndex, from, to| {
            let mut found = Vec::new();
            let complete = index.collect_aborted(from, to, &mut found).unwrap();
            (found.iter().map(|txn| txn.producer_id).collect::<Vec<_>>(), complete)
        };
        assert_eq!(collect(&index, 0, 100), (vec![0, 1, 2, 3], false));
        assert_eq!(collect(&index, 0, 32), (vec![0, 1, 2], true));
        assert_eq!(collect(&index, 16, 26), (vec![2], true));
        assert_eq!(collect(&index, 51, 100), (vec![], false));
        index.sanity_check(10).unwrap();
        assert!(matches!(index.sanity_check(11), Err(TxnIndexError::Corrupt { .. })));
        index.truncate_to(51).unwrap();
        index.truncate_to(35).unwrap();
        assert_eq!(index.entries().unwrap(), txns[..2]);
        index.append(&txns[2]).unwrap();
        index.append(&txns[1]).unwrap();
        index.flush().unwrap();
        drop(index);
        // An entry that was written only in part is ignored, and the next append overwrites it.
        let torn = std::fs::read(&path).unwrap();
        std::fs::write(&path, [&torn[..], &[0; 20]].concat()).unwrap();
        let mut index = TransactionIndex::open(path.clone()).unwrap();
        index.append(&txns[3]).unwrap();
        assert_eq!(index.entries().unwrap(), txns);
        index.reset().unwrap();
        assert!(TransactionIndex::open(path).unwrap().is_empty());
    }
}
