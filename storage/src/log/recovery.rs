//! Checks a segment that may have incomplete writes: which bytes are good, torn or damaged.
//!
//! A write that never reached the disk leaves a file that ends early, or zeros. Above the recovery point, the log ends at the
//! first such place, as in Kafka. So a power loss always leaves a prefix of the log.
//!
//! Any other bad batch that is followed by good ones, or that lies below the recovery point, was complete once and has changed
//! since. Its bytes are copied to a `.quarantined` file and removed from the segment. This leaves a gap in the offsets, as
//! compaction does. So damaged bytes are never served, and no good batch is lost.

use std::fs::{self, File};
use std::io;
use std::io::Write;
use std::ops::Range;
use std::path::Path;

use protocol::batch::{BatchHeader, HEADER_SIZE, patch_leader_epoch};

use super::api::Quarantined;
use crate::durable;
use crate::error::StorageError;
use crate::leader_epochs::EpochRun;
use crate::names::quarantine_path;
use crate::scan::{BatchScan, Bounds, CUT_OFF, Depth, OLD_FORMAT, Search, Step, is_unknown_magic};
use crate::segment_file::SegmentFile;

/// Bytes that are copied in one step.
const COPY_CHUNK: usize = 1 << 20;
/// The kernel writes a file back in pages of at least this size, in any order.
const PAGE_BYTES: u64 = 4096;
/// The reason for a batch that looks like one of a later format.
const LATER_FORMAT: &str = "unknown magic";

/// A range of bytes that is not a valid part of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Damage {
    pub(super) bytes: Range<u64>,
    /// First offset that may be missing.
    pub(super) first_offset: i64,
    /// First offset after the range; equal to `first_offset` at the end of a segment.
    pub(super) next_offset: i64,
    /// Keep a copy even if the range is cut off as a torn write. It may be a whole batch: of another format, or with a
    /// wrong offset.
    pub(super) keep: bool,
    /// The file ends within the batch, or a part of the batch is zeros.
    pub(super) is_unwritten: bool,
}

/// The result of a check.
#[derive(Debug, Default)]
pub(super) struct Checked {
    /// Bytes of the file.
    pub(super) file_size: u64,
    /// In order; the last one may reach the end of the file.
    pub(super) damage: Vec<Damage>,
    /// The offset after the last good record, or the base offset if there is none.
    pub(super) next_offset: i64,
    /// The first offset that is missing between two batches.
    pub(super) first_gap: Option<i64>,
    /// The batches of each leader epoch that is higher than those before.
    pub(super) epochs: Vec<EpochRun>,
    pub(super) wrong_epochs: Vec<WrongEpoch>,
    /// The base offset and the position of the last good batch.
    last_batch: (i64, u64),
}

/// A batch whose epoch is above those of both its neighbours. No follower would accept it.
#[derive(Debug)]
pub(super) struct WrongEpoch {
    pub(super) base_offset: i64,
    position: u64,
    /// The epoch of the next batch.
    next_epoch: i32,
}

impl WrongEpoch {
    /// Gives the batch the epoch of the next one.
    pub(super) fn correct(&self, file: &SegmentFile) -> io::Result<()> {
        write_epoch(file, self.position, self.next_epoch)
    }
}

/// Replaces the leader epoch of the batch at `position`. No checksum covers it.
pub(super) fn write_epoch(file: &SegmentFile, position: u64, epoch: i32) -> io::Result<()> {
    let mut header = [0; HEADER_SIZE];
    file.read_at(&mut header, position)?;
    // The old formats have their checksum in the place of the epoch.
    if BatchHeader::parse_current(&header).is_err() {
        return Ok(());
    }
    patch_leader_epoch(&mut header, epoch);
    file.write_at(&header, position)?;
    file.sync_data()
}

impl Checked {
    /// Ends the segment before the damage with this index. Returns that damage.
    pub(super) fn cut_before(&mut self, at: usize) -> Damage {
        let torn = self.damage[at].clone();
        self.damage.truncate(at);
        self.file_size = torn.bytes.start;
        self.next_offset = torn.first_offset;
        self.forget_epochs_from(torn.first_offset);
        self.wrong_epochs.retain(|wrong| wrong.base_offset < torn.first_offset);
        self.first_gap.take_if(|gap| *gap >= torn.first_offset);
        torn
    }

    fn forget_epochs_from(&mut self, end: i64) {
        self.epochs.retain_mut(|run| {
            run.offsets.end = run.offsets.end.min(end);
            !run.offsets.is_empty()
        });
    }
}

/// Reads and checks every byte of a segment. Writes may be incomplete from the offset `synced_to` on.
pub(super) fn check(file: &SegmentFile, bounds: Bounds, synced_to: i64) -> io::Result<Checked> {
    let file_size = file.len()?;
    let mut checked = Checked { file_size, next_offset: bounds.base_offset, ..Checked::default() };
    let mut scan = BatchScan::new(file, 0, file_size, Depth::Checked);
    let mut search = Search::new(file, file_size, bounds);
    // The previous batch, if there is a gap before it: its bytes, and the first offset of the gap.
    let mut leap: Option<(Range<u64>, i64)> = None;
    loop {
        let step = match scan.step() {
            Err(error) if checked.next_offset >= synced_to && is_unknown_magic(&error) => {
                Step::Bad(LATER_FORMAT)
            }
            step => step?,
        };
        let keep = matches!(step, Step::Bad(OLD_FORMAT | LATER_FORMAT));
        let is_cut_off = matches!(step, Step::Bad(CUT_OFF));
        let header = match step {
            Step::End => return Ok(checked),
            Step::Batch(header) if bounds.hold(&header) => Some(header),
            Step::Batch(_) | Step::Bad(_) => None,
        };
        let position = scan.position();
        if let Some(header) = &header
            && header.base_offset < checked.next_offset
            && let Some((bytes, before)) = leap.take()
            && header.base_offset >= before
        {
            // This batch fits before the previous one. A checksum does not cover the offset, so the offset of the
            // previous batch is wrong, and this batch is good.
            checked.forget_epochs_from(before);
            checked.damage.push(Damage {
                bytes,
                first_offset: before,
                next_offset: header.base_offset,
                keep: true,
                is_unwritten: false,
            });
            checked.next_offset = before;
        }
        match header {
            Some(header) if header.base_offset >= checked.next_offset => {
                leap = (header.base_offset > checked.next_offset)
                    .then(|| (position..scan.next_position(), checked.next_offset));
                note(&mut checked, &header, position);
            }
            _ => {
                leap = None;
                let found = search.next_good(position + 1, checked.next_offset)?;
                let (end, next_offset) = found.unwrap_or((file_size, checked.next_offset));
                let first_offset = checked.next_offset;
                // The last page of a file is shorter.
                let pages_end = if found.is_some() { end } else { end.next_multiple_of(PAGE_BYTES) };
                let is_unwritten =
                    is_cut_off && found.is_none() || has_unwritten_page(file, position..pages_end)?;
                checked.damage.push(Damage {
                    bytes: position..end,
                    first_offset,
                    next_offset,
                    keep,
                    is_unwritten,
                });
                scan.seek(end);
            }
        }
    }
}

/// Whether `bytes` has a page of zeros. Of the first page, an earlier part may have been written.
fn has_unwritten_page(file: &SegmentFile, bytes: Range<u64>) -> io::Result<bool> {
    let mut page = [0; PAGE_BYTES as usize];
    for end in ((bytes.start + 1).next_multiple_of(PAGE_BYTES)..=bytes.end).step_by(PAGE_BYTES as usize) {
        let start = bytes.start.max(end - PAGE_BYTES);
        let filled = file.read_at(&mut page[..(end - start) as usize], start)?;
        // A good batch begins with a few zeros too: the upper bytes of its offset.
        if filled >= size_of::<i64>() && page[..filled].iter().all(|byte| *byte == 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn note(checked: &mut Checked, header: &BatchHeader, position: u64) {
    if header.base_offset > checked.next_offset {
        checked.first_gap.get_or_insert(checked.next_offset);
    }
    checked.next_offset = header.last_offset() + 1;
    let epoch = header.partition_leader_epoch;
    let (previous, position) = std::mem::replace(&mut checked.last_batch, (header.base_offset, position));
    // No checksum covers the epoch. If it falls, this batch or the previous one is damaged.
    if let [before @ .., last] = &checked.epochs[..]
        && last.offsets.start == previous
        && (before.last().map_or(0, |run| run.epoch)..last.epoch).contains(&epoch)
    {
        checked.epochs.pop();
        checked.wrong_epochs.push(WrongEpoch { base_offset: previous, position, next_epoch: epoch });
    }
    match checked.epochs.last_mut() {
        Some(run) if run.epoch == epoch => run.offsets.end = checked.next_offset,
        Some(run) if run.epoch > epoch => {}
        _ if epoch < 0 => {}
        _ => checked.epochs.push(EpochRun { epoch, offsets: header.base_offset..checked.next_offset }),
    }
}

/// Copies the damaged bytes to files beside the segment, and rewrites the `.log` file without them.
///
/// After a crash in between, the old file is still there and the next open does the same again.
pub(super) fn quarantine(
    path: &Path,
    file: &SegmentFile,
    checked: &Checked,
) -> Result<Vec<Quarantined>, StorageError> {
    let mut quarantined = Vec::with_capacity(checked.damage.len());
    for damage in &checked.damage {
        let to = quarantine_path(path, damage.bytes.start);
        write_ranges(&to, file, std::slice::from_ref(&damage.bytes))?;
        quarantined.push(Quarantined {
            first_offset: damage.first_offset,
            next_offset: damage.next_offset,
            file: to,
            bytes: damage.bytes.end - damage.bytes.start,
        });
    }
    let mut good = Vec::new();
    let mut from = 0;
    for damage in &checked.damage {
        good.push(from..damage.bytes.start);
        from = damage.bytes.end;
    }
    good.push(from..checked.file_size);
    let temporary = path.with_extension("log.tmp");
    write_ranges(&temporary, file, &good)?;
    fs::rename(&temporary, path).map_err(StorageError::of("rename", &temporary))?;
    if let Some(dir) = path.parent() {
        durable::sync_dir(dir)?;
    }
    Ok(quarantined)
}

/// Copies parts of a segment to a new file, and syncs that.
pub(super) fn write_ranges(to: &Path, from: &SegmentFile, ranges: &[Range<u64>]) -> Result<(), StorageError> {
    let mut out = File::create(to).map_err(StorageError::of("create", to))?;
    let longest = ranges.iter().map(|range| range.end - range.start).max().unwrap_or(0);
    let mut buffer = vec![0; longest.min(COPY_CHUNK as u64) as usize];
    for range in ranges {
        let mut at = range.start;
        while at < range.end {
            let wanted = (buffer.len() as u64).min(range.end - at) as usize;
            let n = from.read_at(&mut buffer[..wanted], at).map_err(StorageError::of("read", to))?;
            if n == 0 {
                return Err(StorageError::of("read", to)(io::ErrorKind::UnexpectedEof.into()));
            }
            out.write_all(&buffer[..n]).map_err(StorageError::of("write", to))?;
            at += n as u64;
        }
    }
    durable::sync_all(&out, to).map_err(StorageError::of("sync", to))
}
