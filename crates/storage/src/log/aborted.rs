//! Rebuilds transaction indexes that are missing or cut.
//!
//! In Kafka only a segment with aborted transactions has a `.txnindex`, and nothing says how long it is. A lost one looks like
//! none, and aborted records would be served as committed. So the [manifest](super::manifest) has the sizes of each segment and
//! its index. An index is rebuilt from the batches if these differ, as in a copy that was made during a compaction, or if it is
//! empty or has an invalid entry. As in Kafka, it is also rebuilt if its segment has no offset index: people remove all indexes,
//! or restore only the `.log` files.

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
    /// Finds the producers when the log is opened. The files about them are trusted up to `trusted_to`.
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
        // The newest snapshot knows more than the batches: the producers whose records are deleted.
        self.restore_producers(trusted_to, now_ms)?;
        self.remove_stray_snapshots()
    }

    fn must_rebuild(&self, segment: &Segment, found: &Inventory) -> bool {
        let base_offset = segment.base_offset();
        let size = found.txn_indexes.get(&base_offset).copied();
        let differs = |entries: &Entries| match entries.segments.get(&base_offset) {
            Some(recorded) => *recorded != [segment.size(), size.unwrap_or(0)],
            None => base_offset < self.active().base_offset(),
        };
        self.had_manifest && self.manifest.as_ref().is_some_and(|manifest| manifest.get(differs))
            || size.is_some_and(|size| {
                size == 0 || !size.is_multiple_of(TXN_ENTRY_SIZE as u64) || is_corrupt(segment)
            })
            || found.without_index.contains(&base_offset)
    }

    /// Builds the indexes from the segment at `from` on. Those below `trusted_to` should have been whole.
    fn rebuild_txn_indexes(
        &mut self,
        from: i64,
        trusted_to: i64,
        found: &Inventory,
        now_ms: i64,
    ) -> Result<(), StorageError> {
        // The old indexes are removed first, so a crash must lead here again.
        self.manifest().update(|entries| _ = entries.segments.insert(from, MUST_REBUILD))?;
        self.restore_producers(from, now_ms)?;
        for base_offset in self.producers.txn_indexes.at_least(from) {
            let path = self.dir.join(FileKind::TxnIndex.name(*base_offset));
            let size = fs::metadata(&path).map_err(StorageError::of("stat", &path))?.len();
            if Some(&size) > found.txn_indexes.get(base_offset) && *base_offset < trusted_to {
                tracing::warn!("{} was missing or truncated, and was rebuilt", path.display());
            }
            // No later flush comes to these segments.
            sync_files(&[path])?;
        }
        durable::sync_dir(&self.dir)?;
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
