//! Opens a log: finds its files, checks them, and finds out where the log starts and ends.
//!
//! After a clean stop, only headers near the end of each segment are read ([`super::holes`]). Otherwise every byte is
//! checked too, beginning with the segment that contains the recovery point ([`super::recovery`]).

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::Log;
use super::api::{OnDamage, OpenArgs, Quarantined, RecoveryReport};
use super::epochs::{Epochs, Kind};
use super::error::OpenError;
use super::holes::{self, End, Gap, Gaps};
use super::inventory::{Inventory, remove};
use super::missing;
use super::producers::Producers;
use super::recovery::{self, Checked};
use crate::config::LogConfig;
use crate::durable;
use crate::error::StorageError;
use crate::leader_epochs::EpochRun;
use crate::names::FileKind;
use crate::scan::Bounds;
use crate::segment::Segment;

impl Log {
    /// Opens the log in `dir`, which is created if it is missing. Recovers the log if there was no clean shutdown.
    pub fn open(
        dir: &Path,
        config: impl Into<Arc<LogConfig>>,
        args: OpenArgs,
    ) -> Result<(Log, RecoveryReport), OpenError> {
        Self::open_with(dir, config.into(), args.in_range())
    }

    fn open_with(
        dir: &Path,
        config: Arc<LogConfig>,
        args: OpenArgs,
    ) -> Result<(Log, RecoveryReport), OpenError> {
        let created = !dir.is_dir();
        if created {
            fs::create_dir(dir).map_err(StorageError::of("create", dir))?;
        }
        let dir: Arc<Path> = Arc::from(dir);
        let epochs = Epochs::load(&dir)?;
        let epoch_start = epochs.as_ref().and_then(Epochs::start);
        let inventory = Inventory::take(&dir, epoch_start.filter(|_| !args.clean_shutdown))?;
        let mut opening = Opening::new(dir, config, args, &inventory);
        let mut found_epochs = Vec::new();
        // Without the file of leader epochs, an index that has lost its segment still tells where the log began.
        let had_from = if epochs.is_some() { epoch_start } else { inventory.orphans.iter().copied().min() };
        opening.check_start(had_from.filter(|_| !inventory.was_trimming))?;
        let mut log_end_offset = opening.find_end(&mut found_epochs)?;
        opening.check_end(log_end_offset)?;
        if log_end_offset < args.log_start_offset && !opening.segments.is_empty() {
            opening.wipe(log_end_offset)?;
        }
        let trusted_to = opening.scanned_from.unwrap_or(log_end_offset).min(log_end_offset);
        let epochs = opening.check_epochs(epochs, trusted_to)?;
        let Opening { dir, config, mut report, mut segments, gaps, .. } = opening;
        if segments.is_empty() {
            segments.push(Segment::create(&dir, args.log_start_offset, &config, args.now_ms)?);
            log_end_offset = args.log_start_offset;
        }
        // Most logs of a node with many partitions never get a second segment.
        segments.shrink_to_fit();
        let log_start_offset = args.log_start_offset.max(segments[0].base_offset());
        let Inventory { snapshots, txn_indexes, .. } = inventory;
        let producers = Producers::new(log_start_offset, &config, snapshots, txn_indexes.filled.clone());
        report.proved_loss |= args.proves_loss(log_end_offset);
        let flushed_to = if args.clean_shutdown { log_end_offset } else { args.recovery_point };
        let mut log = Log {
            dir,
            config,
            segments,
            log_start_offset,
            high_watermark: args.high_watermark.clamp(log_start_offset, log_end_offset),
            log_end_offset,
            recovery_point: flushed_to.min(log_end_offset),
            epochs,
            producers,
            poisoned: None,
            dir_changes: u64::from(created),
            dir_synced: 0,
            unsynced_parent: created,
            lacks_records: report.missing_from.is_some(),
            gaps: gaps.boxed(),
            generation: 0,
            clean_offset: 0,
            appended_ms: args.now_ms,
            swapping: None,
            opened_sealed: AtomicBool::new(false),
            idle_end: -1,
            ages: None,
        };
        log.forget_gaps_above(log.active().base_offset() + 1);
        log.restore_epochs(&found_epochs, Kind::of(&args))?;
        // The files about producers may know of records that are gone.
        let trusted_to =
            if report.proved_loss { trusted_to.min(log.active().base_offset()) } else { trusted_to };
        log.open_producers(trusted_to, &txn_indexes, args.now_ms)?;
        Ok((log, report))
    }
}

/// Checks a segment as if it were the last one.
fn check_all(segment: &Segment) -> Result<Checked, StorageError> {
    let bounds = Bounds { base_offset: segment.base_offset(), limit: i64::MAX };
    recovery::check(&*segment.file()?, bounds).map_err(StorageError::of("read", segment.path(FileKind::Log)))
}

/// The state of a log while it is opened.
struct Opening {
    dir: Arc<Path>,
    config: Arc<LogConfig>,
    args: OpenArgs,
    report: RecoveryReport,
    segments: Vec<Segment>,
    /// Base offset of the first segment that was checked.
    scanned_from: Option<i64>,
    /// See [`Inventory::orphans`].
    orphans: Vec<i64>,
    /// See [`Inventory::snapshots`].
    snapshots: Vec<i64>,
    gaps: Gaps,
    /// The ends of the sealed segments that look whole.
    ends: Vec<End>,
}

impl Opening {
    fn new(dir: Arc<Path>, config: Arc<LogConfig>, args: OpenArgs, inventory: &Inventory) -> Self {
        let existing = |(&base, &size)| Segment::existing(&dir, base, size, &config, args.now_ms);
        let segments = inventory.logs.iter().map(existing).collect();
        let (removed_files, missing_from) = (inventory.removed, inventory.missing_from);
        let report = RecoveryReport { removed_files, missing_from, ..RecoveryReport::default() };
        let (orphans, gaps, ends) = (inventory.orphans.clone(), Gaps::default(), Vec::new());
        let snapshots = inventory.snapshots.clone();
        Opening { dir, config, args, report, segments, scanned_from: None, orphans, snapshots, gaps, ends }
    }

    /// Looks for segments that are missing before the first one. The log had the records from `had_from` on: whoever deletes
    /// segments also moves the first leader epoch up, Apache Kafka too.
    fn check_start(&mut self, had_from: Option<i64>) -> Result<(), StorageError> {
        let (Some(had_from), Some(first)) = (had_from, self.segments.first()) else { return Ok(()) };
        let lost = had_from.max(self.args.log_start_offset)..first.base_offset();
        if lost.is_empty() || Kind::of(&self.args) == Kind::Metadata {
            return Ok(());
        }
        self.report_hole(lost)
    }

    /// Compares the end of each sealed segment with the base of the next one. A segment below `checked_from` whose end is
    /// damaged or cut is recovered here. Returns the log end if the log now ends with such a segment.
    fn check_sealed(&mut self, checked_from: usize) -> Result<Option<i64>, OpenError> {
        for at in 0..self.segments.len() - 1 {
            let (base_offset, limit) = (self.segments[at].base_offset(), self.segments[at + 1].base_offset());
            if limit <= self.args.log_start_offset {
                continue;
            }
            let end = holes::end_of(&self.segments[at])?.filter(|end| end.next_offset <= limit);
            self.segments[at].release()?;
            self.ends.extend(end);
            let mut is_cut = false;
            if let Some(gap) = end.map(|end| end.next_offset..limit).filter(|gap| !gap.is_empty()) {
                is_cut = holes::is_indexed(&self.segments[at], &gap)?;
                if is_cut || self.orphans.iter().any(|orphan| gap.contains(orphan)) {
                    self.report_hole(gap.start.max(self.args.log_start_offset)..limit)?;
                    self.gaps.holes.push(gap);
                } else {
                    let gap = Gap::after(&self.segments[at], gap, &self.dir, &self.snapshots);
                    self.gaps.unexplained.push(gap);
                }
            } else if end.is_some() {
                self.gaps.without_gap.push(base_offset);
            }
            if at < checked_from && (end.is_none() || is_cut) {
                let next_offset = self.recover_segment(at, &mut Vec::new())?;
                if at + 1 == self.segments.len() {
                    self.scanned_from = Some(base_offset);
                    return Ok(Some(next_offset));
                }
            }
        }
        Ok(None)
    }

    fn report_hole(&mut self, hole: Range<i64>) -> Result<(), StorageError> {
        self.remember_missing(hole.start)?;
        let (first_offset, next_offset) = (hole.start, hole.end);
        tracing::error!(log = %self.dir.display(), first_offset, next_offset, "records are missing: a segment is cut or gone");
        self.report.holes.push(hole);
        // The open goes on to remove what proves the loss.
        durable::sync_dir(&self.dir)
    }

    /// Returns the epochs of the file, or those of the batches if there is no file or it contradicts them below `trusted_to`.
    fn check_epochs(&mut self, file: Option<Epochs>, trusted_to: i64) -> Result<Epochs, StorageError> {
        let kind = Kind::of(&self.args);
        if let Some(active) = self.segments.last().filter(|_| self.scanned_from.is_none()) {
            self.ends.extend(holes::end_of(active)?);
        }
        let is_trusted =
            |end: &&End| end.next_offset > self.args.log_start_offset && end.next_offset <= trusted_to;
        let is_wrong = |file: &Epochs| self.ends.iter().filter(is_trusted).any(|end| file.contradicts(end));
        let old = match file {
            Some(file) if kind == Kind::Metadata || !is_wrong(&file) => return Ok(file),
            old => old,
        };
        if old.is_some() {
            tracing::warn!(log = %self.dir.display(), "the file of leader epochs contradicts the batches, and is rebuilt");
        }
        let (epochs, doubtful_from) = Epochs::rebuild(&self.segments, old.as_ref(), kind)?;
        self.report.doubtful_from = doubtful_from;
        self.segments.iter_mut().rev().skip(1).try_for_each(Segment::release)?;
        Ok(epochs)
    }

    /// Finds the log end. Checks the segments that may have incomplete or damaged writes.
    fn find_end(&mut self, epochs: &mut Vec<EpochRun>) -> Result<i64, OpenError> {
        let joined = self.drop_false_ends()?;
        let Some(active) = self.segments.last_mut() else { return Ok(self.args.log_start_offset) };
        let known_end = if self.args.clean_shutdown && joined { active.next_offset()? } else { None };
        let newest = self.segments.len() - 1;
        let first = if self.args.clean_shutdown {
            newest
        } else {
            let point = self.args.recovery_point;
            self.segments.partition_point(|segment| segment.base_offset() <= point).saturating_sub(1)
        };
        let first = if joined { first } else { first.min(newest - 1) };
        let cut_at = if Kind::of(&self.args) == Kind::Replica { self.check_sealed(first)? } else { None };
        if let Some(next_offset) = cut_at.or(known_end) {
            return Ok(next_offset);
        }
        let mut next_offset = self.segments[first].base_offset();
        self.scanned_from = Some(next_offset);
        let mut at = first;
        while at < self.segments.len() {
            next_offset = self.recover_segment(at, epochs)?;
            at += 1;
        }
        Ok(next_offset)
    }

    /// Removes last segments that cannot belong to this log. Returns whether the last segment begins at or above the
    /// end of the segment before it; false also if that end is unknown.
    ///
    /// Kafka trusts the clean-shutdown mark and the names of files. A `.log` file that does not belong to this log
    /// would then hide all records from its base offset on, and new records would get offsets that are already used.
    /// So a last segment without any good batch is removed, if the segment before it has no damage and no gap.
    fn drop_false_ends(&mut self) -> Result<bool, OpenError> {
        loop {
            let [.., before, last] = &mut self.segments[..] else { return Ok(true) };
            let next_offset = before.next_offset()?;
            before.release()?;
            match next_offset {
                Some(next_offset) if next_offset > last.base_offset() => {}
                found => return Ok(found.is_some()),
            }
            let (path, file) = (last.path(FileKind::Log), last.file()?);
            let beside = check_all(last)?;
            let whole = check_all(before)?;
            before.release()?;
            let is_false = beside.next_offset == last.base_offset();
            let is_sound = whole.damage.is_empty() && !whole.has_gap;
            if self.args.durable_end.is_some() || !is_false || !is_sound {
                return Ok(false);
            }
            tracing::error!(log = %path.display(), "removing a segment without records that begins below the log end");
            if let Some(damage) = beside.damage.first() {
                self.remember_missing(damage.first_offset)?;
                let quarantined = recovery::quarantine(&path, &file, &beside)?;
                self.report_damage(&path, quarantined);
            }
            self.drop_segments_after(self.segments.len() - 2)?;
        }
    }

    /// Refuses a log that was longer before ([`OpenArgs::durable_end`]).
    fn check_end(&self, log_end_offset: i64) -> Result<(), OpenError> {
        match self.args.durable_end {
            Some(durable_end) if log_end_offset < durable_end => Err(OpenError::Damaged {
                path: self.segments.last().map_or(self.dir.to_path_buf(), |s| s.path(FileKind::Log)),
                position: self.segments.last().map_or(0, Segment::size),
                first_offset: log_end_offset,
                durable_end,
            }),
            _ => Ok(()),
        }
    }

    /// Checks a segment, removes what is bad and writes its indexes. Returns the offset after its last record.
    fn recover_segment(&mut self, at: usize, epochs: &mut Vec<EpochRun>) -> Result<i64, OpenError> {
        let segment = &self.segments[at];
        let base_offset = segment.base_offset();
        let limit = self.segments.get(at + 1).map_or(i64::MAX, Segment::base_offset);
        let path = segment.path(FileKind::Log);
        let file = segment.file()?;
        let mut checked =
            recovery::check(&file, Bounds { base_offset, limit }).map_err(StorageError::of("read", &path))?;
        if let Some(durable_end) = self.args.durable_end {
            self.refuse_damage(at, &checked, durable_end)?;
        }
        let kind = Kind::of(&self.args);
        for wrong in checked.wrong_epochs.iter().filter(|_| kind == Kind::Replica) {
            // The records are good, so the only copy keeps them. A follower fetches them again.
            tracing::error!(log = %path.display(), offset = wrong.base_offset, "the leader epoch of a batch is damaged");
            self.remember_missing(wrong.base_offset)?;
            wrong.correct(&file).map_err(StorageError::of("write", &path))?;
        }
        self.report.scanned_segments += 1;
        self.report.rebuilt_indexes.push(base_offset);
        let mut size = checked.file_size;
        if !checked.damage.is_empty() {
            match checked.bad_end() {
                Some(end) if self.is_torn(at, &checked) => {
                    tracing::warn!(log = %path.display(), position = end, "cutting off an incomplete write");
                    self.report.torn_bytes += size - end;
                    size = end;
                    self.drop_segments_after(at)?;
                }
                _ if self.args.on_damage == OnDamage::Leave => {
                    let first_offset = checked.damage[0].first_offset;
                    return Err(OpenError::Left { path, first_offset });
                }
                _ => {
                    let first_offset = checked.damage[0].first_offset;
                    self.remember_missing(first_offset)?;
                    if self.args.on_damage == OnDamage::CutOff {
                        checked.cut_off();
                        self.set_aside_after(at)?;
                    }
                    let quarantined = recovery::quarantine(&path, &file, &checked)?;
                    size -= quarantined.iter().map(|q| q.bytes).sum::<u64>();
                    self.report_damage(&path, quarantined);
                }
            }
        }
        let latest = epochs.last().map_or(-1, |run| run.epoch);
        epochs.extend(checked.epochs.drain(..).filter(|run| run.epoch >= latest));
        let mut segment = Segment::existing(&self.dir, base_offset, size, &self.config, self.args.now_ms);
        segment.recover()?;
        self.segments[at] = segment;
        if at + 1 < self.segments.len() {
            self.segments[at].release()?;
            if !checked.damage.is_empty() && checked.next_offset < limit {
                self.gaps.holes.push(checked.next_offset..limit);
            }
        }
        Ok(checked.next_offset)
    }

    /// Whether a bad end is a torn write: no data follows it, and it is not below the offset that was synced.
    fn is_torn(&self, at: usize, checked: &Checked) -> bool {
        let followed = self.segments[at + 1..].iter().any(|segment| segment.size() > 0);
        let synced = checked.next_offset < self.args.recovery_point || self.args.clean_shutdown;
        let keep = checked.damage.iter().any(|damage| damage.keep);
        !followed && !synced && !keep
    }

    /// Refuses a log that must not lose anything, if records are missing or damaged. An incomplete
    /// write at the end is allowed.
    fn refuse_damage(&self, at: usize, checked: &Checked, durable_end: i64) -> Result<(), OpenError> {
        let limit = self.segments.get(at + 1).map(Segment::base_offset);
        let is_short = limit.is_some_and(|limit| checked.next_offset < limit);
        let torn = self.is_torn(at, checked) && checked.bad_end().is_some();
        let first = checked.damage.first();
        if checked.has_gap || is_short || first.is_some() && (!torn || checked.next_offset < durable_end) {
            return Err(OpenError::Damaged {
                path: self.segments[at].path(FileKind::Log),
                position: first.map_or(checked.file_size, |damage| damage.bytes.start),
                first_offset: first.map_or(checked.next_offset, |damage| damage.first_offset),
                durable_end,
            });
        }
        Ok(())
    }

    fn remember_missing(&mut self, first_offset: i64) -> Result<(), StorageError> {
        let known = self.report.missing_from.get_or_insert(first_offset);
        *known = first_offset.min(*known);
        missing::remember(&self.dir, first_offset)
    }

    fn report_damage(&mut self, path: &Path, quarantined: Vec<Quarantined>) {
        for q in &quarantined {
            tracing::error!(
                log = %path.display(), first_offset = q.first_offset, next_offset = q.next_offset, bytes = q.bytes,
                copy = %q.file.display(), "removed damaged bytes from the log"
            );
        }
        self.report.quarantined.extend(quarantined);
    }

    /// Renames the segments after a damaged one to keep their bytes. The last segment is renamed first, so that a
    /// crash at any moment leaves no gap in the log.
    fn set_aside_after(&mut self, at: usize) -> Result<(), StorageError> {
        while self.segments.len() > at + 1
            && let Some(segment) = self.segments.pop()
        {
            let path = segment.path(FileKind::Log);
            let to = recovery::quarantine_path(&path, 0);
            fs::rename(&path, &to).map_err(StorageError::of("rename", &path))?;
            for path in segment.doom()? {
                remove(&path)?;
            }
            let (first_offset, next_offset) = (segment.base_offset(), segment.base_offset());
            let aside = Quarantined { first_offset, next_offset, file: to, bytes: segment.size() };
            self.report_damage(&path, vec![aside]);
        }
        Ok(())
    }

    /// Removes the segments after `at`. After a torn segment they are empty: they were begun, but none of their data
    /// reached the disk. If a segment does not belong to the log, its bytes were copied before.
    fn drop_segments_after(&mut self, at: usize) -> Result<(), StorageError> {
        for segment in self.segments.drain(at + 1..) {
            for path in segment.doom()? {
                remove(&path)?;
            }
        }
        Ok(())
    }

    /// Removes all segments: the log ends below its start, so none of its records counts.
    fn wipe(&mut self, log_end_offset: i64) -> Result<(), StorageError> {
        self.report.wiped_at = Some(log_end_offset);
        self.report.proved_loss = true;
        for segment in self.segments.drain(..) {
            for path in segment.doom()? {
                remove(&path)?;
                self.report.removed_files += 1;
            }
        }
        Ok(())
    }
}
