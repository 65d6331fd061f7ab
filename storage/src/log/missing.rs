//! Remembers across restarts that the log lacks records which other replicas may have.
//!
//! Recovery removes damage from the log. After that, nothing in the log shows the loss, and the node can die again before it
//! has asked the other replicas. So the [manifest](super::manifest) gets the range of the lost offsets before the damage is
//! removed, and keeps it until the replica leads or is in sync.

use std::ops::Range;

use super::Log;
use super::manifest::Entries;
use crate::error::StorageError;

/// The range if records are missing only after the log end, wherever that is by now.
const AFTER_THE_END: Range<i64> = Range { start: i64::MAX, end: 0 };

impl Entries {
    /// Extends the missing range so that it covers `lost`.
    pub(super) fn add_missing(&mut self, lost: &Range<i64>) {
        let known = self.missing.take().unwrap_or(AFTER_THE_END);
        self.missing = Some(known.start.min(lost.start)..known.end.max(lost.end));
    }

    /// Notes that the log has no hole from `offset` on.
    pub(super) fn set_whole_from(&mut self, offset: i64) {
        if self.missing.as_ref().is_some_and(|missing| missing.start >= offset) {
            self.missing = Some(AFTER_THE_END);
        }
    }
}

impl Log {
    /// Remembers that records are missing from `first_offset` on, until [`Log::forget_missing`].
    pub fn remember_missing(&mut self, first_offset: i64) -> Result<(), StorageError> {
        let lost = if first_offset < self.log_end_offset { first_offset..i64::MAX } else { AFTER_THE_END };
        self.lacks_records = true;
        self.manifest().update(|entries| entries.add_missing(&lost))
    }

    /// A log without a manifest is opened as if compaction explained its gaps. Once the log has the settings of its topic, this
    /// turns them into holes unless the topic is compacted. Returns the first one.
    pub fn find_holes_without_manifest(&mut self) -> Result<Option<Range<i64>>, StorageError> {
        let is_explained = self.had_manifest || self.config.cleanup_compact;
        let Some(manifest) = self.manifest.clone().filter(|_| !is_explained) else { return Ok(None) };
        // Data format 3 marks an accepted loss with an empty segment.
        let is_hole =
            |end: i64| end > self.clean_offset && self.segments[self.segment_index(end - 1)].size() > 0;
        let mut found = Vec::new();
        manifest.update_if_written(|entries| {
            found.extend(entries.gaps.extract_if(.., |end, _| is_hole(*end)).map(|(end, start)| start..end));
        })?;
        self.holes = [&found, &self.holes[..]].concat().into();
        Ok(found.first().map(|hole| hole.start.max(self.log_start_offset)..hole.end))
    }

    /// Whether records are missing inside the log, but only below `offset`.
    pub fn lacks_only_below(&self, offset: i64) -> bool {
        let missing = self.manifest.as_ref().and_then(|file| file.get(|entries| entries.missing.clone()));
        let lost = missing.iter().chain(&self.holes).filter(|range| !range.is_empty());
        lost.map(|range| range.end).max().is_some_and(|end| end <= offset)
    }

    /// Settles the loss: the log has the records again, or no replica has them. The holes that are left become ordinary gaps.
    pub fn forget_missing(&mut self) -> Result<(), StorageError> {
        if self.lacks_records || !self.holes.is_empty() {
            self.manifest().update(|entries| {
                entries.missing = None;
                self.holes.iter().for_each(|hole| entries.add_gap(hole));
            })?;
            self.lacks_records = false;
            self.holes = Box::default();
        }
        Ok(())
    }

    /// Updates the manifest after the log has become shorter. It has no hole from `whole_from` on.
    pub(super) fn record_truncation(&mut self, whole_from: i64) -> Result<(), StorageError> {
        let active_base = self.active().base_offset();
        let is_left = |hole: &&Range<i64>| hole.end <= active_base && hole.start < whole_from;
        self.holes = self.holes.iter().filter(is_left).cloned().collect();
        self.listed_to = self.listed_to.min(active_base);
        let Some(manifest) = self.manifest.as_ref().filter(|_| !self.is_replacing) else { return Ok(()) };
        manifest.update_if_written(|entries| {
            entries.forget_after(active_base);
            entries.set_whole_from(whole_from);
        })
    }
}
