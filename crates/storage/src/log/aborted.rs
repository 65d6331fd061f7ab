//! Rebuilds transaction indexes that are missing or truncated.
//!
//! In Kafka's format, only a segment with aborted transactions has a `.txnindex`, and its length is not stored
//! anywhere. A lost index would go unnoticed, and aborted records would be served as committed. So the
//! [manifest](super::manifest) records the size of each segment and of its index.
//!
//! An index is rebuilt from the batches if those sizes do not match, as in a backup taken during compaction, or if it
//! is empty or has an invalid entry. As in Kafka, it is also rebuilt if its segment has no offset index, because
//! operators sometimes delete all indexes or restore only the `.log` files.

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
    /// Loads the producer state when the log is opened. Snapshots and transaction indexes are trusted up to
    /// `trusted_to`.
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

        // Even after a rebuild, load the newest snapshot: unlike the batches, it includes producers whose records have
        // been deleted.
        self.restore_producers(trusted_to, now_ms)?;
        self.remove_stray_snapshots()
    }

    /// Whether the transaction index of `segment` cannot be trusted.
    fn must_rebuild(&self, segment: &Segment, found: &Inventory) -> bool {
        let base_offset = segment.base_offset();
        let size = found.txn_indexes.get(&base_offset).copied();

        // The manifest must list every sealed segment, with the sizes that its files have now.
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

    /// Rebuilds the transaction indexes from the segment with base offset `from` on. Warns about those below
    /// `trusted_to` that were incomplete.
    fn rebuild_txn_indexes(
        &mut self,
        from: i64,
        trusted_to: i64,
        found: &Inventory,
        now_ms: i64,
    ) -> Result<(), StorageError> {
        // The old indexes are deleted first, so make sure that the rebuild is repeated after a crash.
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

        // Fix the other reasons for a rebuild, so that the next startup does not repeat it.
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
