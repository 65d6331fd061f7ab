//! Rebuilds transaction indexes that are missing or truncated.
//!
//! In Kafka's format, a segment has a `.txnindex` file only if it contains aborted transactions, and the
//! length of that file is not stored anywhere. A lost index would therefore go unnoticed, and aborted records
//! would be served as committed. To detect this, the [manifest](super::manifest) records the size of each
//! segment and of its transaction index.
//!
//! A transaction index is rebuilt from the batches in these cases:
//!
//! - The file sizes differ from those in the manifest, for example in a backup that was taken during
//!   compaction.
//! - The index is empty or has an invalid entry.
//! - The segment has no offset index. Operators sometimes delete all indexes or restore only the `.log`
//!   files. Kafka rebuilds the transaction index in this case too.

use std::fs;

use super::Log;
use super::flush::sync_files;
use super::inventory::Inventory;
use super::manifest::{Entries, MUST_REBUILD};
use crate::durable;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::segment::Segment;
use crate::txn_index::{TXN_ENTRY_SIZE, TransactionIndex};

impl Log {
    /// Loads the producer state when the log is opened. Producer snapshots and transaction indexes are only
    /// used up to the offset `trusted_to`. Beyond it, the state is rebuilt from the batches.
    pub(super) fn open_producers(
        &mut self,
        trusted_to: i64,
        found: &Inventory,
        now_ms: i64,
    ) -> Result<(), StorageError> {
        let mut trusted = self.segments.iter().take_while(|segment| segment.base_offset() < trusted_to);
        if let Some(from) =
            trusted.find(|segment| self.must_rebuild(segment, found)).map(Segment::base_offset)
        {
            self.rebuild_txn_indexes(from, trusted_to, found, now_ms)?;
        }

        // Load the newest snapshot, even if the rebuild above has just replayed the batches. Only the
        // snapshot includes the producers whose records have been deleted.
        self.restore_producers(trusted_to, now_ms)?;
        self.remove_stray_snapshots()
    }

    /// Whether the transaction index of `segment` cannot be trusted.
    fn must_rebuild(&self, segment: &Segment, found: &Inventory) -> bool {
        let base_offset = segment.base_offset();
        let size = found.txn_indexes.get(&base_offset).copied();

        // If there is a manifest, distrust the index when the recorded file sizes differ from the actual
        // ones, or when a sealed segment is not listed at all.
        let differs = |entries: &Entries| match entries.segments.get(&base_offset) {
            Some(recorded) => *recorded != [segment.size(), size.unwrap_or(0)],
            None => base_offset < self.active().base_offset(),
        };
        if self.had_manifest && self.manifest.as_ref().is_some_and(|manifest| manifest.get(differs)) {
            return true;
        }

        // An existing index must consist of at least one entry, and all its entries must be valid.
        if let Some(size) = size
            && (size == 0 || !size.is_multiple_of(TXN_ENTRY_SIZE as u64) || is_corrupt(segment))
        {
            return true;
        }

        found.without_index.contains(&base_offset)
    }

    /// Rebuilds the transaction indexes of all segments from the base offset `from` on. Logs a warning for
    /// each index below `trusted_to` that turns out to have been missing or truncated.
    fn rebuild_txn_indexes(
        &mut self,
        from: i64,
        trusted_to: i64,
        found: &Inventory,
        now_ms: i64,
    ) -> Result<(), StorageError> {
        // The rebuild starts by deleting the old transaction indexes. Before that, mark the first segment as
        // `MUST_REBUILD` in the manifest, so that the next startup repeats an interrupted rebuild.
        self.manifest().update(|entries| _ = entries.segments.insert(from, MUST_REBUILD))?;
        self.restore_producers(from, now_ms)?;

        for base_offset in self.producers.txn_indexes.at_least(from) {
            let path = self.dir.join(FileKind::TxnIndex.name(*base_offset));
            let size = fs::metadata(&path).map_err(StorageError::of("stat", &path))?.len();
            if Some(&size) > found.txn_indexes.get(base_offset) && *base_offset < trusted_to {
                tracing::warn!("{} was missing or truncated, and was rebuilt", path.display());
            }

            // No later flush covers these segments, so sync the index now.
            sync_files(&[path])?;
        }
        durable::sync_dir(&self.dir)?;

        // Write any missing offset indexes, and record the new file sizes in the manifest. Otherwise, the
        // next startup would rebuild the transaction indexes again.
        let first = self.segment_index(from);
        self.segments[first..].iter_mut().try_for_each(Segment::write_missing_indexes)?;
        self.listing(i64::MAX).map_or(Ok(()), |listing| listing.write(0))?;

        let active = self.segments.len() - 1;
        self.segments[..active].iter_mut().try_for_each(Segment::release)
    }
}

fn is_corrupt(segment: &Segment) -> bool {
    let index = TransactionIndex::open(segment.path(FileKind::TxnIndex));
    index.and_then(|index| index.sanity_check(segment.base_offset())).is_err()
}
