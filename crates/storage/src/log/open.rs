//! Opens a log: lists its files, recovers them if necessary, and determines the log start and end offsets.
//!
//! After a clean shutdown, only the batch headers near the end of each segment are read ([`super::holes`]).
//! After a crash, the batches from the recovery point on are also validated in full ([`super::recovery`]). The
//! earlier batches of that segment are synced, so only their headers are read, unless they are in a transaction.
//!
//! The rules are in the table "Recovery" of `docs/how-it-works/08-failures.md`.

use std::ffi::OsString;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::Log;
use super::api::{Kind, OpenArgs, Quarantined, RecoveryReport};
use super::epoch_scan::EpochScan;
use super::epochs::Epochs;
use super::error::OpenError;
use super::holes::{self, End, Gap, GapKind};
use super::inventory::{Inventory, list, logs_named, remove};
use super::manifest::{Entries, Manifest};
use super::missing::AFTER_THE_END;
use super::overlaps;
use super::producers::Producers;
use super::recent::Recent;
use super::recovery::{self, Checked, Damage, LastGap, SyncedStart};
use super::{quarantine, replaced};
use crate::config::LogConfig;
use crate::durable;
use crate::error::StorageError;
use crate::leader_epochs::EpochRun;
use crate::names::{FileKind, MANIFEST_FILE, SKIP_DAMAGE_FILE, missing_offset, quarantine_path};
use crate::scan::{Bounds, is_unknown_format};
use crate::segment::Segment;

/// Recovering a segment of this size takes long enough to deserve a log message.
const LARGE_SEGMENT_BYTES: u64 = 16 << 20;

impl Log {
    /// Opens the log in `dir`, which is created if it is missing. Recovers the log if there was no clean
    /// shutdown.
    pub fn open(
        dir: &Path,
        config: impl Into<Arc<LogConfig>>,
        args: OpenArgs,
    ) -> Result<(Log, RecoveryReport), OpenError> {
        let mut args = args.in_range();
        let created = !dir.is_dir();
        if created {
            crate::durable::create_dir(dir).map_err(StorageError::of("create", dir))?;
        }

        // An older release may have moved segments to a subdirectory while it fetched their records again.
        // Clean that up first.
        let mut names = list(dir)?;
        if replaced::is_interrupted(&names) {
            replaced::recover(dir, &mut args)?;
            names = list(dir)?;
        }

        // List the segments, after completing any interrupted deletion or compaction.
        let mut opening = Opening::new(dir, config.into(), args, &names)?;
        let (args, validates_all) = (opening.args, opening.validates_all);
        let mut inventory = Inventory::take(dir, names)?;
        opening.set_segments(&inventory);
        if !args.clean_shutdown && Kind::of(&args) == Kind::Replica {
            overlaps::fill_gaps(&mut opening.segments, &mut inventory)?;
            opening.set_segments(&inventory);
        }

        let epochs = Epochs::load(dir)?;
        opening.warn_of_missing_start(epochs.as_ref());

        // Find the log end offset. This recovers the segments that may contain torn writes.
        let mut found_epochs = Vec::new();
        let log_end_offset = opening.find_end(&mut found_epochs)?;
        opening.check_end(log_end_offset)?;
        if log_end_offset < args.log_start_offset && !opening.segments.is_empty() {
            opening.wipe(log_end_offset)?;
        }

        // The leader epoch checkpoint, producer snapshots and transaction indexes are trusted only below the
        // first segment that had to be recovered. From that segment on, their contents are derived from the
        // batches.
        let trusted_to = opening.scanned_from.unwrap_or(log_end_offset).min(log_end_offset);
        let epochs = opening.check_epochs(epochs, trusted_to)?;
        let (mut log, report) = opening.into_log(log_end_offset, epochs, &inventory, created)?;
        log.record_truncation(log.log_end_offset)?;
        log.restore_epochs(&found_epochs)?;

        // If records were lost, producer snapshots and transaction indexes may still refer to them. In that
        // case, distrust those files from the active segment on, so that they are rebuilt.
        let trusted_to =
            if report.proved_loss { trusted_to.min(log.active().base_offset()) } else { trusted_to };
        log.open_producers(trusted_to, &inventory, args.now_ms)?;

        // Sync any indexes that were rebuilt for a segment below the recovery point.
        log.flush(log.synced_offset)?;
        if validates_all {
            log.correct_all_epochs()?;
            remove(&dir.join(SKIP_DAMAGE_FILE))?;
        }
        Ok((log, report))
    }
}

/// Validates a segment without an upper bound on its offsets, as if it were the last one.
fn check_all(segment: &Segment, synced_to: i64) -> Result<Checked, StorageError> {
    let bounds = Bounds { base_offset: segment.base_offset(), limit: i64::MAX };
    recovery::check(&*segment.file()?, bounds, synced_to, SyncedStart::none(bounds))
        .map_err(StorageError::of("read", segment.path(FileKind::Log)))
}

/// The state of a log while it is being opened.
struct Opening {
    dir: Arc<Path>,
    config: Arc<LogConfig>,
    args: OpenArgs,
    report: RecoveryReport,
    segments: Vec<Segment>,
    /// Base offset of the first segment that was recovered to find the log end.
    scanned_from: Option<i64>,
    /// The base offset of the last segment for which compaction left temporary files
    /// ([`Inventory::cleaned_to`]).
    cleaned_to: Option<i64>,
    /// The manifest as it was on disk, if there was a valid one.
    found: Option<Entries>,
    manifest: Arc<Manifest>,
    /// All writes below this offset are known to have reached the disk ([`holes::synced_to`]).
    synced_to: i64,
    /// The end offset and last leader epoch of each segment that looks intact. They are later compared with
    /// the leader epoch checkpoint.
    ends: Vec<End>,
    /// Whether the operator has asked to validate every batch, with [`SKIP_DAMAGE_FILE`].
    validates_all: bool,
}

impl Opening {
    fn new(
        dir: &Path,
        config: Arc<LogConfig>,
        mut args: OpenArgs,
        names: &[OsString],
    ) -> Result<Self, StorageError> {
        let found = if names.iter().any(|name| name == MANIFEST_FILE) { Entries::read(dir)? } else { None };
        args.log_start_offset =
            args.log_start_offset.max(found.as_ref().map_or(0, |entries| entries.deleting_below));

        // If the log has no manifest, create one in memory that counts every segment except the last as
        // synced. Apache Kafka's log cleaner may have left gaps between those segments, and a later startup
        // must not mistake such a gap for a lost write.
        let synced_to = logs_named(names, "").last().copied().unwrap_or(0);
        let entries = found.clone().unwrap_or_else(|| Entries::synced_to(synced_to));
        let manifest = Manifest::new(dir, entries, found.is_some());

        // Older releases recorded missing records in marker files. Move those into the manifest.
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
            cleaned_to: None,
            synced_to: holes::synced_to(found.as_ref(), &args).max(args.durable_end.unwrap_or(0)),
            found,
            manifest,
            ends: Vec::new(),
            validates_all: names.iter().any(|name| name == SKIP_DAMAGE_FILE),
        })
    }

    fn set_segments(&mut self, inventory: &Inventory) {
        let existing =
            |(&base, &size)| Segment::existing(&self.dir, base, size, &self.config, self.args.now_ms);
        self.segments = inventory.logs.iter().map(existing).collect();
        self.cleaned_to = inventory.cleaned_to;
        self.report.removed_files = inventory.removed;
    }

    /// Builds the log from the recovered segments. Creates the first segment if there is none.
    fn into_log(
        self,
        mut log_end_offset: i64,
        epochs: Epochs,
        inventory: &Inventory,
        created: bool,
    ) -> Result<(Log, RecoveryReport), StorageError> {
        let Opening { dir, config, args, mut report, mut segments, manifest, .. } = self;
        if segments.is_empty() {
            segments.push(Segment::create(&dir, args.log_start_offset, &config, args.now_ms)?);
            log_end_offset = args.log_start_offset;
        }
        // Free the spare capacity. On a node with many partitions, most logs never get a second segment.
        segments.shrink_to_fit();

        let log_start_offset = args.log_start_offset.max(segments[0].base_offset());
        let txn_indexes = inventory.txn_indexes.keys().copied().collect();
        let producers = Producers::new(log_start_offset, &config, inventory.snapshots.clone(), txn_indexes);

        // Report any lost records, except those below the log start offset.
        report.proved_loss |= args.proves_loss(log_end_offset);
        manifest.update_if_written(|entries| entries.set_log_start(log_start_offset))?;
        report.missing_from =
            manifest.get(|entries| Some(entries.missing.as_ref()?.start.min(log_end_offset)));

        let recovery_point =
            if args.clean_shutdown { log_end_offset } else { args.recovery_point.min(log_end_offset) };
        let trusted_to = self.scanned_from.map_or(recovery_point, |from| from.min(recovery_point));
        let sealed = segments.partition_point(|segment| segment.base_offset() <= trusted_to);
        let sealed_to = segments[sealed.saturating_sub(1)].base_offset();
        // Have the next flush sync the directory if it is new, or if there was no clean shutdown. After a
        // process crash, its entries may still exist only in the page cache.
        let is_dir_unsynced = created || !args.clean_shutdown;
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
            synced_offset: recovery_point,
            unflushed_bytes: 0,
            sealed_to,
            indexes_synced_at: if is_intact { log_end_offset } else { -1 },
            epochs,
            producers,
            poisoned: None,
            dir_changes: u64::from(is_dir_unsynced),
            dir_synced: 0,
            unsynced_parent: is_dir_unsynced,
            lacks_records: report.missing_from.is_some(),
            listed_to: 0,
            had_manifest: self.found.is_some(),
            generation: 0,
            // Unless the log is intact, ignore the cleaner checkpoint and compact from the start. In a backup
            // of a running node, the checkpoint may be newer than the segments, and so mark uncompacted
            // records as clean. The cleaner could then remove a tombstone but keep the older record with the
            // same key.
            clean_offset: if is_intact { args.clean_offset } else { 0 },
            skipped_from: i64::MAX,
            // Another program may have removed tombstones from all that it has compacted.
            tombstones_from: self
                .found
                .as_ref()
                .and_then(|entries| entries.tombstones_from)
                .unwrap_or(args.clean_offset),
            appended_ms: args.now_ms,
            recent: Recent::default(),
            swapping: -1,
            opened_sealed: AtomicBool::new(false),
            idle_end: -1,
            is_retention_blocked: false,
            ages: None,
        };
        Ok((log, report))
    }

    /// Logs a warning if the oldest segments were deleted by something other than the broker. As in Kafka,
    /// the log then starts at its first remaining segment.
    ///
    /// When retention deletes segments, it also removes their epochs from the leader epoch checkpoint. So an
    /// epoch that starts below the first segment shows that segments were deleted in another way.
    fn warn_of_missing_start(&self, epochs: Option<&Epochs>) {
        let (Some(epoch_start), Some(first)) = (epochs.and_then(Epochs::start), self.segments.first()) else {
            return;
        };

        let old_start = epoch_start.max(self.args.log_start_offset);
        if old_start < first.base_offset() && Kind::of(&self.args) == Kind::Replica {
            tracing::warn!(
                log = %self.dir.display(),
                "the oldest segments are missing, so the log start offset moves from {old_start} to {}", first.base_offset()
            );
        }
    }

    /// Checks that each of the first `count` segments ends where the following segment begins. These segments
    /// are below the recovery point, so normally only their last batch headers are read. A segment is
    /// validated in full only if its end is damaged.
    fn check_synced(&mut self, count: usize) -> Result<(), OpenError> {
        for at in 0..count {
            let limit = self.segments[at + 1].base_offset();
            if limit <= self.args.log_start_offset {
                continue;
            }

            let end = holes::end_of(&self.segments[at], Some(limit))?.filter(|end| end.next_offset <= limit);
            self.segments[at].release()?;
            self.ends.extend(end);

            match end.map(|end| end.next_offset..limit) {
                Some(gap) if gap.is_empty() => {}
                Some(gap) => self.check_gap(at, gap)?,
                None => _ = self.recover_segment(at, &mut Vec::new())?,
            }
        }
        Ok(())
    }

    /// Handles a gap in the offsets after the segment at index `at`.
    fn check_gap(&mut self, at: usize, offsets: Range<i64>) -> Result<(), StorageError> {
        let gap = Gap { offsets, is_cleaned: self.cleaned_to >= Some(self.segments[at].base_offset()) };
        let Range { start: first_offset, end: next_offset } = gap.offsets;
        let log = self.dir.display();

        match holes::classify(&gap, self.found.as_ref(), self.synced_to) {
            GapKind::Expected => {}
            GapKind::LostWrite => return self.end_log_with(at, first_offset),
            GapKind::Hole => {
                tracing::error!(%log, first_offset, next_offset, "records are missing: a segment is truncated or missing");
                self.remember_missing(gap.offsets.clone())?;
            }
        }

        self.record_gap(&gap.offsets)
    }

    /// Records a gap that stays in the log, so that the next startup does not report it again.
    fn record_gap(&self, gap: &Range<i64>) -> Result<(), StorageError> {
        self.manifest.update_if_written(|entries| entries.add_gap(gap))
    }

    /// Returns the log's leader epochs. They normally come from the checkpoint, `file`. They are rebuilt from
    /// the batch headers if there is no checkpoint, or if the checkpoint contradicts a batch below
    /// `trusted_to`.
    fn check_epochs(&mut self, file: Option<Epochs>, trusted_to: i64) -> Result<Epochs, StorageError> {
        let kind = Kind::of(&self.args);
        if self.scanned_from.is_none()
            && let Some(active) = self.segments.last()
        {
            self.ends.extend(holes::end_of(active, None)?);
        }

        // Spot-check the leader epoch checkpoint against the last batch of each segment.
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
        let scan = EpochScan::of(&mut self.segments, i32::MAX)?;
        self.report_damaged_epoch(&scan)?;
        Ok(Epochs::rebuilt(&scan, old.is_some()))
    }

    /// Reports batches with a corrupted leader epoch. Their records are valid and stay in the log, but they
    /// are marked as missing so that a follower fetches them again.
    fn report_damaged_epoch(&self, scan: &EpochScan) -> Result<(), StorageError> {
        let Some(damaged) = scan.damaged.clone() else { return Ok(()) };
        tracing::error!(log = %self.dir.display(), offset = damaged.start, "the leader epoch of a batch is damaged");
        self.remember_missing(damaged)
    }

    /// After a crash, the segments that end at or below this offset have synced indexes.
    ///
    /// The log may have rolled at the recovery point after that was checkpointed. Only the manifest tells
    /// whether a flush has followed.
    fn sealed_to(&self) -> i64 {
        let point = self.args.recovery_point;
        self.found.as_ref().map_or(point - 1, |manifest| manifest.synced_to.min(point))
    }

    /// Finds the log end offset, recovering the segments that may contain torn writes. Adds the leader epochs
    /// of the recovered batches to `epochs`.
    fn find_end(&mut self, epochs: &mut Vec<EpochRun>) -> Result<i64, OpenError> {
        let is_contiguous = self.drop_stray_segments()?;
        let Some(active) = self.segments.last_mut() else { return Ok(self.args.log_start_offset) };

        // After a clean shutdown, the last batch headers normally give the end without a scan. Any checkpoint
        // must agree.
        let may_skip_scan = self.args.clean_shutdown && is_contiguous && !self.validates_all;
        let known_end = if may_skip_scan { active.next_offset()? } else { None };
        let known_end = known_end.filter(|end| [0, *end].contains(&self.args.recovery_point));

        // Choose the first segment to recover. After a clean shutdown, it is the last segment. If the last
        // two segments may overlap, recover at least those two.
        let newest = self.segments.len() - 1;
        let first = if self.validates_all {
            0
        } else if self.args.clean_shutdown {
            newest
        } else {
            let point = self.sealed_to();
            self.segments.partition_point(|segment| segment.base_offset() <= point).saturating_sub(1)
        };
        let first = if is_contiguous { first } else { first.min(newest - 1) };

        if Kind::of(&self.args) == Kind::Replica {
            self.check_synced(first)?;
        }
        if let Some(next_offset) = known_end {
            return Ok(next_offset);
        }

        // Recovering a segment can remove the segments after it, so the loop checks the number of segments on
        // each iteration.
        let mut next_offset = self.segments[first].base_offset();
        self.scanned_from = Some(next_offset);
        let mut at = first;
        while at < self.segments.len() {
            next_offset = self.recover_segment(at, epochs)?;
            at += 1;
        }
        Ok(next_offset)
    }

    /// Removes stray `.log` files from the end of the list of segments.
    ///
    /// Kafka trusts the clean shutdown marker and the file names. If a stray file had a base offset below the
    /// real log end, it would hide all records from that offset on, and new records would reuse their
    /// offsets. So the last segment is removed if all of the following hold:
    ///
    /// - It starts below the end of the previous segment.
    /// - It contains no valid batch.
    /// - The previous segment has neither damage nor offset gaps.
    /// - The log is not the metadata log.
    ///
    /// Returns false if the last two segments still overlap, or if the end of the second-to-last segment is
    /// unknown.
    fn drop_stray_segments(&mut self) -> Result<bool, OpenError> {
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

            // The last two segments overlap. Validate both to find out whether the last one is a stray file.
            let path = last.path(FileKind::Log);
            let file = last.file()?;
            let last_checked = check_all(last, self.synced_to)?;
            let before_checked = check_all(before, self.synced_to)?;
            before.release()?;

            let is_stray = last_checked.next_offset == last.base_offset();
            let is_before_intact = before_checked.damage.is_empty() && before_checked.first_gap.is_none();
            if self.args.durable_end.is_some() || !is_stray || !is_before_intact {
                return Ok(false);
            }

            // Quarantine whatever bytes the stray segment has, then remove it.
            tracing::error!(log = %path.display(), "removing a segment without records that begins below the log end");
            if let Some(damage) = last_checked.damage.first() {
                self.remember_missing(damage.first_offset..i64::MAX)?;
                let quarantined = quarantine::remove_damage(&path, &file, &last_checked)?;
                self.report_damage(&path, quarantined);
            }
            self.drop_segments_after(self.segments.len() - 2)?;
        }
    }

    /// Fails if the log ends below [`OpenArgs::durable_end`].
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

    /// Validates a segment, removes its torn and damaged batches, and rebuilds its indexes. Returns the
    /// offset after its last record.
    fn recover_segment(&mut self, at: usize, epochs: &mut Vec<EpochRun>) -> Result<i64, OpenError> {
        let segment = &self.segments[at];
        let base_offset = segment.base_offset();
        let limit = self.segments.get(at + 1).map_or(i64::MAX, Segment::base_offset);
        let path = segment.path(FileKind::Log);
        let file = segment.file()?;

        // Skip the synced batches. After a clean shutdown, a segment is only recovered if it looks damaged,
        // and the metadata log tolerates no damage, so those are validated in full.
        let bounds = Bounds { base_offset, limit };
        let is_trusted =
            !self.args.clean_shutdown && !self.validates_all && Kind::of(&self.args) == Kind::Replica;
        let trusted_to = if is_trusted && self.scanned_from.is_some() { self.args.recovery_point } else { 0 };
        let synced = SyncedStart::find(&file, segment.size(), bounds, trusted_to)
            .map_err(StorageError::of("read", &path))?;

        let unsynced_bytes = segment.size() - synced.end_position;
        if unsynced_bytes >= LARGE_SEGMENT_BYTES {
            tracing::info!("Recovering segment {} ({} MiB)", path.display(), unsynced_bytes >> 20);
        }

        // Make sure that the disk really holds what the scan will read from the page cache.
        if unsynced_bytes > 0 {
            durable::sync_and_verify(&path, synced.end_position)
                .map_err(StorageError::of("verify", &path))?;
        }

        // Validate the batches, and ignore everything from the first torn write on. Any invalid batch before
        // that point counts as corruption.
        let mut checked = recovery::check(&file, bounds, self.synced_to, synced)
            .map_err(StorageError::of("read", &path))?;
        if limit == i64::MAX && Kind::of(&self.args) == Kind::Replica {
            self.judge_last_offset(&mut checked)?;
        }
        let torn = checked.damage.iter().position(|damage| self.is_torn(at, damage));
        let torn = torn.map(|torn| checked.cut_before(torn));
        if self.args.durable_end.is_some() {
            self.reject_damage(at, &checked)?;
        }

        self.report_damaged_epoch(&checked.epochs)?;
        self.report.scanned_segments += 1;
        self.report.rebuilt_indexes.push(base_offset);

        // Record the loss in the manifest before removing the damage, so that a crash cannot hide it.
        if let (Some(first), Some(last)) = (checked.damage.first(), checked.damage.last()) {
            let end = if last.bytes.end == checked.file_size { limit } else { last.next_offset };
            self.remember_missing(first.first_offset..end)?;
        }

        // Truncate the log at a torn write. Otherwise, check that the segment reaches the next one.
        let gap = checked.next_offset..limit;
        if let Some(torn) = torn {
            self.cut_torn(at, &torn)?;
        } else if at + 1 < self.segments.len() && !gap.is_empty() && limit > self.args.log_start_offset {
            let ends_damaged =
                checked.damage.last().is_some_and(|damage| damage.bytes.end == checked.file_size);
            if ends_damaged { self.record_gap(&gap)? } else { self.check_gap(at, gap)? }
        }

        let removed_bytes = self.remove_damage(at, &checked)?;

        // Collect the leader epochs, ignoring any that go backwards.
        let latest = epochs.last().map_or(-1, |run| run.epoch);
        epochs.extend(checked.epochs.runs.drain(..).filter(|run| run.epoch >= latest));

        // Replace the segment with one that has the new size and fresh indexes.
        let size = checked.file_size - removed_bytes;
        let mut segment = Segment::existing(&self.dir, base_offset, size, &self.config, self.args.now_ms);
        segment.recover()?;
        self.segments[at] = segment;
        if at + 1 < self.segments.len() {
            self.segments[at].release()?;
        }
        Ok(checked.next_offset)
    }

    /// Judges the base offset of the log's last batch, which no later batch can contradict. It is suspect if it
    /// follows a gap, and differs from the start of that gap by one bit.
    fn judge_last_offset(&self, checked: &mut Checked) -> Result<(), StorageError> {
        let Some(LastGap { offsets, batch }) = checked.last_gap.clone() else { return Ok(()) };
        let is_explained = checked.damage.last().is_some_and(|damage| damage.bytes.end == batch.start);
        let is_suspect = !is_explained && (offsets.start ^ offsets.end).count_ones() == 1;
        if !is_suspect || checked.next_offset == self.args.recovery_point {
            return Ok(());
        }

        // Without a second witness, the batch stays, and only a follower fetches it again.
        let end_without_gap = checked.next_offset - (offsets.end - offsets.start);
        if end_without_gap != self.args.recovery_point {
            return self.remember_missing(offsets.start..checked.next_offset);
        }

        let (first_offset, next_offset) = (offsets.start, offsets.start);
        checked.damage.push(Damage {
            bytes: batch,
            first_offset,
            next_offset,
            keep: true,
            is_unwritten: false,
        });
        checked.epochs.truncate_to(first_offset);
        checked.next_offset = first_offset;
        Ok(())
    }

    /// Rewrites the segment at index `at` without its damaged batches, and returns the number of removed
    /// bytes. If the disk has no room for the rewrite, the segment stays unchanged.
    fn remove_damage(&mut self, at: usize, checked: &Checked) -> Result<u64, StorageError> {
        let Some(first) = checked.damage.first() else { return Ok(0) };
        let path = self.segments[at].path(FileKind::Log);
        if !quarantine::has_room(&self.dir, checked.file_size) {
            tracing::error!(
                log = %path.display(), first_offset = first.first_offset,
                "a damaged batch stays in its segment, because the disk has no room to rewrite the segment. If there is no \
                 other replica: free some space, create a file named {SKIP_DAMAGE_FILE} beside the segment, and restart \
                 the broker"
            );
            return Ok(0);
        }

        let quarantined = quarantine::remove_damage(&path, &*self.segments[at].file()?, checked)?;
        let removed_bytes = quarantined.iter().map(|range| range.bytes).sum();
        self.report_damage(&path, quarantined);
        Ok(removed_bytes)
    }

    /// Whether damage in the segment at index `at` is a torn write, that is, one that only partly reached the
    /// disk.
    fn is_torn(&self, at: usize, damage: &Damage) -> bool {
        let later = &self.segments[at + 1..];

        // Synced data cannot be torn.
        if damage.first_offset < self.synced_to {
            return false;
        }
        let durable_to = self.synced_to.max(self.args.log_start_offset);
        if later.first().is_some_and(|next| next.base_offset() <= durable_to) {
            return false;
        }

        // Unsynced damage counts as a torn write if no data follows it in the log, or if it has signs of an
        // incomplete write, such as a sector of zeros.
        let is_last =
            damage.bytes.end == self.segments[at].size() && later.iter().all(|next| next.size() == 0);
        is_last || damage.is_unwritten
    }

    /// Prepares to truncate the segment at index `at` at a torn write, and drops the later segments.
    fn cut_torn(&mut self, at: usize, torn: &Damage) -> Result<(), StorageError> {
        let segment = &self.segments[at];
        let rest = torn.bytes.start..segment.size();
        self.report.torn_bytes += rest.end - rest.start;

        // The truncated bytes may contain complete batches, so keep a copy if the disk has room.
        if torn.keep || torn.bytes != rest {
            self.remember_missing(AFTER_THE_END)?;
            if quarantine::has_room(&self.dir, rest.end - rest.start) {
                let copy = quarantine_path(&segment.path(FileKind::Log), rest.start);
                quarantine::write_ranges(&copy, &*segment.file()?, &[rest])?;
                tracing::warn!("The data after an incomplete write is kept in {}", copy.display());
            }
        }

        self.end_log_with(at, torn.first_offset)
    }

    /// Drops the segments after index `at`, so that the log ends at `log_end`. Segments that contain data are
    /// renamed to `*.quarantined` instead of being deleted.
    fn end_log_with(&mut self, at: usize, log_end: i64) -> Result<(), StorageError> {
        let later = &self.segments[at + 1..];
        for segment in later.iter().rev().filter(|segment| segment.size() > 0) {
            let path = segment.path(FileKind::Log);
            self.remember_missing(AFTER_THE_END)?;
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

    /// Fails if the segment at index `at` has missing or damaged records, which the metadata log does not
    /// tolerate. A torn write is allowed, and the caller has already removed it from `checked`.
    fn reject_damage(&self, at: usize, checked: &Checked) -> Result<(), OpenError> {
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

    /// Deletes the segments after index `at`. Then syncs the directory, so that a power loss cannot bring
    /// them back after new records have reused their offsets.
    fn drop_segments_after(&mut self, at: usize) -> Result<(), StorageError> {
        for segment in self.segments.drain(at + 1..).rev() {
            segment.mark_deleted()?.iter().try_for_each(remove)?;
        }
        durable::sync_dir(&self.dir)
    }

    /// Deletes all segments, because the log ends below its start offset and none of its records can be read.
    fn wipe(&mut self, log_end_offset: i64) -> Result<(), StorageError> {
        self.report.wiped_at = Some(log_end_offset);
        self.report.proved_loss = true;
        for segment in self.segments.drain(..) {
            for path in segment.mark_deleted()? {
                remove(&path)?;
                self.report.removed_files += 1;
            }
        }
        Ok(())
    }
}
