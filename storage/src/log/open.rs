//! Opens a log: finds its files, checks them, and finds out where the log starts and ends.
//!
//! After a clean stop, only headers near the end of each segment are read ([`super::holes`]). Otherwise every byte is
//! checked too, beginning with the segment that contains the recovery point ([`super::recovery`]).

use std::ffi::OsString;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::Log;
use super::api::{Kind, OpenArgs, Quarantined, RecoveryReport};
use super::epochs::Epochs;
use super::error::OpenError;
use super::holes::{self, End, Trace, Verdict};
use super::inventory::{Inventory, list, logs_named, remove};
use super::manifest::{Entries, Manifest};
use super::overlaps;
use super::producers::Producers;
use super::recovery::{self, Checked, Damage};
use super::replacement;
use crate::config::LogConfig;
use crate::durable;
use crate::error::StorageError;
use crate::leader_epochs::EpochRun;
use crate::names::{FileKind, MANIFEST_FILE, missing_offset, quarantine_path};
use crate::scan::{Bounds, is_unknown_format};
use crate::segment::Segment;

/// The check of a segment with this many bytes takes long enough for a line in the log.
const LARGE_SEGMENT_BYTES: u64 = 16 << 20;

impl Log {
    /// Opens the log in `dir`, which is created if it is missing. Recovers the log if there was no clean shutdown.
    pub fn open(
        dir: &Path,
        config: impl Into<Arc<LogConfig>>,
        args: OpenArgs,
    ) -> Result<(Log, RecoveryReport), OpenError> {
        Self::open_with(dir, config.into(), args.in_range(), None)
    }

    /// `manifest` is that of the same log if it was open before. A flush may still be writing it.
    pub(super) fn open_with(
        dir: &Path,
        config: Arc<LogConfig>,
        mut args: OpenArgs,
        manifest: Option<Arc<Manifest>>,
    ) -> Result<(Log, RecoveryReport), OpenError> {
        let created = !dir.is_dir();
        if created {
            fs::create_dir(dir).map_err(StorageError::of("create", dir))?;
        }
        let mut names = list(dir)?;
        if replacement::is_interrupted(&names) {
            replacement::recover(dir, &mut args)?;
            names = list(dir)?;
        }
        let mut opening = Opening::new(dir, config, args, &names, manifest)?;
        let epochs = Epochs::load(dir)?;
        let epoch_start = epochs.as_ref().and_then(Epochs::start);
        let mut inventory = Inventory::take(dir, names, epoch_start.filter(|_| !args.clean_shutdown))?;
        opening.set_segments(&inventory);
        if !args.clean_shutdown && Kind::of(&args) == Kind::Replica {
            overlaps::fill_gaps(&mut opening.segments, &mut inventory)?;
            opening.set_segments(&inventory);
        }
        let mut found_epochs = Vec::new();
        // Without the file of leader epochs, an index that has lost its segment still tells where the log began.
        let had_from = if epochs.is_some() { epoch_start } else { inventory.orphans.iter().copied().min() };
        opening.check_start(had_from.filter(|_| !inventory.was_trimming))?;
        let log_end_offset = opening.find_end(&mut found_epochs)?;
        opening.check_end(log_end_offset)?;
        if log_end_offset < args.log_start_offset && !opening.segments.is_empty() {
            opening.wipe(log_end_offset)?;
        }
        let trusted_to = opening.scanned_from.unwrap_or(log_end_offset).min(log_end_offset);
        let epochs = opening.check_epochs(epochs, trusted_to)?;
        let (mut log, report) = opening.into_log(log_end_offset, epochs, &inventory, created)?;
        log.record_truncation(log.log_end_offset)?;
        log.restore_epochs(&found_epochs)?;
        // The files about producers may know of records that are gone.
        let trusted_to =
            if report.proved_loss { trusted_to.min(log.active().base_offset()) } else { trusted_to };
        log.open_producers(trusted_to, &inventory, args.now_ms)?;
        Ok((log, report))
    }
}

/// Checks a segment as if it were the last one.
fn check_all(segment: &Segment, synced_to: i64) -> Result<Checked, StorageError> {
    let bounds = Bounds { base_offset: segment.base_offset(), limit: i64::MAX };
    recovery::check(&*segment.file()?, bounds, synced_to)
        .map_err(StorageError::of("read", segment.path(FileKind::Log)))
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
    /// See [`Inventory::cleaned_to`].
    cleaned_to: Option<i64>,
    /// The manifest as it was found.
    found: Option<Entries>,
    manifest: Arc<Manifest>,
    /// See [`holes::synced_to`].
    synced_to: i64,
    holes: Vec<Range<i64>>,
    /// The ends of the sealed segments that look whole.
    ends: Vec<End>,
}

impl Opening {
    fn new(
        dir: &Path,
        config: Arc<LogConfig>,
        args: OpenArgs,
        names: &[OsString],
        manifest: Option<Arc<Manifest>>,
    ) -> Result<Self, StorageError> {
        let found = if names.iter().any(|name| name == MANIFEST_FILE) { Entries::read(dir)? } else { None };
        let manifest = manifest.unwrap_or_else(|| {
            // Any gap among these segments may be the work of another program's cleaner, so none may count as a lost write.
            let synced_to = logs_named(names, "").last().copied().unwrap_or(0);
            let entries = found.clone().unwrap_or_else(|| Entries::synced_to(synced_to));
            Manifest::new(dir, entries, found.is_some())
        });
        for (name, offset) in names.iter().filter_map(|name| Some((name, missing_offset(name)?))) {
            manifest.update(|entries| entries.add_missing(&(offset..i64::MAX)))?;
            remove(&dir.join(name))?;
        }
        Ok(Opening {
            dir: Arc::from(dir),
            config,
            args,
            report: RecoveryReport::default(),
            segments: Vec::new(),
            scanned_from: None,
            orphans: Vec::new(),
            cleaned_to: None,
            synced_to: holes::synced_to(found.as_ref(), &args).max(args.durable_end.unwrap_or(0)),
            found,
            manifest,
            holes: Vec::new(),
            ends: Vec::new(),
        })
    }

    fn set_segments(&mut self, inventory: &Inventory) {
        let existing =
            |(&base, &size)| Segment::existing(&self.dir, base, size, &self.config, self.args.now_ms);
        self.segments = inventory.logs.iter().map(existing).collect();
        self.cleaned_to = inventory.cleaned_to;
        self.orphans.clone_from(&inventory.orphans);
        self.report.removed_files = inventory.removed;
    }

    fn into_log(
        self,
        mut log_end_offset: i64,
        epochs: Epochs,
        inventory: &Inventory,
        created: bool,
    ) -> Result<(Log, RecoveryReport), StorageError> {
        let Opening { dir, config, args, mut report, mut segments, manifest, holes, .. } = self;
        if segments.is_empty() {
            segments.push(Segment::create(&dir, args.log_start_offset, &config, args.now_ms)?);
            log_end_offset = args.log_start_offset;
        }
        // Most logs of a node with many partitions never get a second segment.
        segments.shrink_to_fit();
        let log_start_offset = args.log_start_offset.max(segments[0].base_offset());
        let txn_indexes = inventory.txn_indexes.keys().copied().collect();
        let producers = Producers::new(log_start_offset, &config, inventory.snapshots.clone(), txn_indexes);
        report.proved_loss |= args.proves_loss(log_end_offset);
        report.missing_from =
            manifest.get(|entries| Some(entries.missing.as_ref()?.start.min(log_end_offset)));
        let recovery_point =
            if args.clean_shutdown { log_end_offset } else { args.recovery_point.min(log_end_offset) };
        // After a crash of the process, the folder may still be only in the page cache.
        let is_folder_unsynced = created || !args.clean_shutdown;
        let is_intact = args.clean_shutdown && report == RecoveryReport::default();
        let log = Log {
            dir,
            kind: Kind::of(&args),
            config,
            manifest: (manifest.is_written() || segments.len() > 1).then_some(manifest),
            segments,
            log_start_offset,
            high_watermark: args.high_watermark.clamp(log_start_offset, log_end_offset),
            log_end_offset,
            recovery_point,
            flushing_to: recovery_point,
            indexes_synced_at: if is_intact { log_end_offset } else { -1 },
            epochs,
            producers,
            poisoned: None,
            dir_changes: u64::from(is_folder_unsynced),
            dir_synced: 0,
            unsynced_parent: is_folder_unsynced,
            lacks_records: report.missing_from.is_some(),
            holes: holes.into(),
            listed_to: 0,
            had_manifest: self.found.is_some(),
            is_replacing: false,
            generation: 0,
            // In a copy of a running node, the checkpoint may be newer than the segments. The cleaner would then remove a
            // tombstone and leave the value that it deletes.
            clean_offset: if is_intact { args.clean_offset } else { 0 },
            appended_ms: args.now_ms,
            swapping: None,
            opened_sealed: AtomicBool::new(false),
            idle_end: -1,
            is_retention_blocked: false,
            ages: None,
        };
        Ok((log, report))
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

    /// Compares the end of each of the first `count` segments with the base of the next one. They are below the recovery
    /// point, so one is read in full only if its end is damaged or cut.
    fn check_synced(&mut self, count: usize) -> Result<(), OpenError> {
        for at in 0..count {
            let limit = self.segments[at + 1].base_offset();
            if limit <= self.args.log_start_offset {
                continue;
            }
            let end = holes::end_of(&self.segments[at])?.filter(|end| end.next_offset <= limit);
            self.segments[at].release()?;
            self.ends.extend(end);
            match end.map(|end| end.next_offset..limit) {
                Some(gap) if gap.is_empty() => {}
                Some(gap) if !holes::is_indexed(&self.segments[at], &gap)? => self.check_gap(at, gap)?,
                _ => _ = self.recover_segment(at, &mut Vec::new())?,
            }
        }
        Ok(())
    }

    /// Acts on the gap after the segment at `at`, whose indexes are still as they were found.
    fn check_gap(&mut self, at: usize, gap: Range<i64>) -> Result<(), StorageError> {
        let trace = if self.orphans.iter().any(|orphan| gap.contains(orphan)) {
            Trace::Orphan
        } else if holes::is_indexed(&self.segments[at], &gap)? {
            Trace::Indexed
        } else if self.cleaned_to >= Some(self.segments[at].base_offset()) {
            Trace::Cleaning
        } else {
            Trace::None
        };
        let lost = gap.start.max(self.args.log_start_offset)..gap.end;
        match holes::judge(&gap, trace, self.found.as_ref(), &self.args) {
            Verdict::Expected => return self.manifest.update_if_written(|entries| entries.add_gap(&gap)),
            Verdict::LostWrite => return self.end_log_with(at, gap.start),
            Verdict::Hole => self.report_hole(lost)?,
            Verdict::SuspectedHole => _ = self.report.suspected_hole.get_or_insert(lost),
        }
        self.keep_hole(gap)
    }

    /// The records after the hole stay. A later open must not take it for a lost write either.
    fn keep_hole(&mut self, hole: Range<i64>) -> Result<(), StorageError> {
        self.manifest.update_if_written(|entries| entries.synced_to = entries.synced_to.max(hole.end))?;
        self.holes.push(hole);
        Ok(())
    }

    fn report_hole(&mut self, hole: Range<i64>) -> Result<(), StorageError> {
        self.remember_missing(hole.clone())?;
        let (first_offset, next_offset) = (hole.start, hole.end);
        tracing::error!(log = %self.dir.display(), first_offset, next_offset, "records are missing: a segment is truncated or missing");
        self.report.holes.push(hole);
        Ok(())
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
            tracing::warn!(log = %self.dir.display(), "the leader epoch checkpoint does not match the batches, rebuilding it");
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
        if Kind::of(&self.args) == Kind::Replica {
            self.check_synced(first)?;
        }
        if let Some(next_offset) = known_end {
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
            let next_offset = match before.next_offset() {
                Err(error) if is_unknown_format(&error) && last.base_offset() > self.synced_to => None,
                found => found?,
            };
            before.release()?;
            match next_offset {
                Some(next_offset) if next_offset > last.base_offset() => {}
                found => return Ok(found.is_some()),
            }
            let (path, file) = (last.path(FileKind::Log), last.file()?);
            let beside = check_all(last, self.synced_to)?;
            let whole = check_all(before, self.synced_to)?;
            before.release()?;
            let is_false = beside.next_offset == last.base_offset();
            let is_sound = whole.damage.is_empty() && whole.first_gap.is_none();
            if self.args.durable_end.is_some() || !is_false || !is_sound {
                return Ok(false);
            }
            tracing::error!(log = %path.display(), "removing a segment without records that begins below the log end");
            if let Some(damage) = beside.damage.first() {
                self.remember_missing(damage.first_offset..i64::MAX)?;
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
        if segment.size() >= LARGE_SEGMENT_BYTES {
            tracing::info!("Recovering segment {} ({} MiB)", path.display(), segment.size() >> 20);
        }
        let mut checked = recovery::check(&file, Bounds { base_offset, limit }, self.synced_to)
            .map_err(StorageError::of("read", &path))?;
        let torn = checked.damage.iter().position(|damage| self.is_torn(at, damage));
        let torn = torn.map(|torn| checked.cut_before(torn));
        if self.args.durable_end.is_some() {
            self.refuse_damage(at, &checked)?;
        } else {
            for wrong in &checked.wrong_epochs {
                // The records are good, so the only copy keeps them. A follower fetches them again.
                tracing::error!(log = %path.display(), offset = wrong.base_offset, "the leader epoch of a batch is damaged");
                self.remember_missing(wrong.base_offset..i64::MAX)?;
                wrong.correct(&file).map_err(StorageError::of("write", &path))?;
            }
        }
        self.report.scanned_segments += 1;
        self.report.rebuilt_indexes.push(base_offset);
        let mut size = checked.file_size;
        let gap = checked.next_offset..limit;
        if let Some(torn) = torn {
            self.cut_torn(at, &torn)?;
        } else if at + 1 < self.segments.len() && !gap.is_empty() && limit > self.args.log_start_offset {
            let ends_damaged = checked.damage.last().is_some_and(|damage| damage.bytes.end == size);
            if ends_damaged { self.keep_hole(gap)? } else { self.check_gap(at, gap)? }
        }
        if let Some(first) = checked.damage.first() {
            self.remember_missing(first.first_offset..limit)?;
            let quarantined = recovery::quarantine(&path, &file, &checked)?;
            size -= quarantined.iter().map(|q| q.bytes).sum::<u64>();
            self.report_damage(&path, quarantined);
        }
        let latest = epochs.last().map_or(-1, |run| run.epoch);
        epochs.extend(checked.epochs.drain(..).filter(|run| run.epoch >= latest));
        let mut segment = Segment::existing(&self.dir, base_offset, size, &self.config, self.args.now_ms);
        segment.recover()?;
        self.segments[at] = segment;
        if at + 1 < self.segments.len() {
            self.segments[at].release()?;
        }
        Ok(checked.next_offset)
    }

    /// Whether damage in the segment at `at` is a write that did not reach the disk completely.
    fn is_torn(&self, at: usize, damage: &Damage) -> bool {
        let later = &self.segments[at + 1..];
        let is_last =
            damage.bytes.end == self.segments[at].size() && later.iter().all(|next| next.size() == 0);
        let is_settled =
            |next: &Segment| next.base_offset() <= self.synced_to.max(self.args.log_start_offset);
        damage.first_offset >= self.synced_to
            && !later.first().is_some_and(is_settled)
            && (is_last || damage.is_unwritten)
    }

    /// Prepares the cut of the segment at `at` before a torn write. Bytes that may be whole batches are copied.
    fn cut_torn(&mut self, at: usize, torn: &Damage) -> Result<(), StorageError> {
        let segment = &self.segments[at];
        let rest = torn.bytes.start..segment.size();
        self.report.torn_bytes += rest.end - rest.start;
        if torn.keep || torn.bytes != rest {
            self.remember_missing(torn.first_offset..i64::MAX)?;
            let copy = quarantine_path(&segment.path(FileKind::Log), rest.start);
            recovery::write_ranges(&copy, &*segment.file()?, &[rest])?;
            tracing::warn!("The data after an incomplete write is kept in {}", copy.display());
        }
        self.end_log_with(at, torn.first_offset)
    }

    /// Takes the segments after `at` out of the log, which ends at `log_end`. Those with data are renamed, and not removed.
    fn end_log_with(&mut self, at: usize, log_end: i64) -> Result<(), StorageError> {
        let later = &self.segments[at + 1..];
        for segment in later.iter().rev().filter(|segment| segment.size() > 0) {
            let path = segment.path(FileKind::Log);
            self.remember_missing(log_end..i64::MAX)?;
            let copy = quarantine_path(&path, 0);
            fs::rename(&path, &copy).map_err(StorageError::of("rename", &path))?;
            tracing::warn!("The data after an incomplete write is kept in {}", copy.display());
            self.report.torn_bytes += segment.size();
        }
        tracing::warn!(
            log = %self.dir.display(), bytes = self.report.torn_bytes, segments = later.len(),
            "truncating an incomplete write: the log now ends at offset {log_end}"
        );
        if later.is_empty() { Ok(()) } else { self.drop_segments_after(at) }
    }

    /// Refuses a log that must not lose anything, if records are missing or damaged. A torn
    /// write is not in `checked` any more.
    fn refuse_damage(&self, at: usize, checked: &Checked) -> Result<(), OpenError> {
        let limit = self.segments.get(at + 1).map(Segment::base_offset);
        let is_short = limit.is_some_and(|limit| checked.next_offset < limit);
        let first = checked.damage.first();
        if checked.first_gap.is_some() || is_short || first.is_some() {
            return Err(OpenError::Damaged {
                path: self.segments[at].path(FileKind::Log),
                position: first.map_or(checked.file_size, |damage| damage.bytes.start),
                first_offset: first.map_or(checked.next_offset, |damage| damage.first_offset),
            });
        }
        Ok(())
    }

    fn remember_missing(&self, lost: Range<i64>) -> Result<(), StorageError> {
        if Kind::of(&self.args) == Kind::Metadata {
            return Ok(());
        }
        self.manifest.update(|entries| entries.add_missing(&lost))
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

    /// Removes the files of the segments after `at`. They must not come back once new records have their offsets.
    fn drop_segments_after(&mut self, at: usize) -> Result<(), StorageError> {
        for segment in self.segments.drain(at + 1..).rev() {
            segment.doom()?.iter().try_for_each(remove)?;
        }
        durable::sync_dir(&self.dir)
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
