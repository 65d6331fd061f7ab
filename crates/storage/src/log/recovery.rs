//! Validates a segment that may contain incomplete writes, and finds its torn and damaged byte ranges.
//!
//! A torn write is one that did not fully reach the disk. It leaves a file that is too short, or sectors of
//! zeros. If this is found above the recovery point, the log is truncated at the first torn write, as in
//! Kafka. A power loss therefore always leaves a prefix of the log. A corrupt batch whose records contain a
//! sector of zeros looks the same.
//!
//! Any other invalid batch was corrupted after it was written, if it lies below the recovery point or valid
//! batches follow it. Only that batch is removed from the segment ([`super::quarantine`]), so no valid batch
//! is lost. This leaves a gap in the offsets, as compaction does.

use std::io;
use std::ops::Range;

use protocol::batch::{BatchHeader, MAGIC};

use super::epoch_scan::EpochScan;
use crate::scan::{
    BatchScan, Bounds, CUT_OFF, Depth, OLD_FORMAT, SECTOR_BYTES, Search, Step, is_unknown_magic,
};
use crate::segment_file::SegmentFile;

/// The [`Step::Bad`] reason for a batch that seems to have a newer message format.
const LATER_FORMAT: &str = "unknown magic";

/// A range of bytes that is not a valid part of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Damage {
    pub(super) bytes: Range<u64>,
    /// The first offset that may have been lost with these bytes.
    pub(super) first_offset: i64,
    /// The first offset after the damaged range. Equal to `first_offset` if the range extends to the end of
    /// the segment.
    pub(super) next_offset: i64,
    /// Whether a copy of these bytes must be saved if they are truncated as a torn write. This is set if they
    /// may really be a complete batch, which has another message format or a corrupted base offset.
    pub(super) keep: bool,
    /// Whether the range has signs of an incomplete write: the file ends in the middle of the batch, or the
    /// range contains a sector of zeros.
    pub(super) is_unwritten: bool,
}

/// The result of validating a segment.
#[derive(Debug, Default)]
pub(super) struct Checked {
    /// Size of the file in bytes.
    pub(super) file_size: u64,
    /// Sorted by position. The last range may extend to the end of the file.
    pub(super) damage: Vec<Damage>,
    /// The offset after the last good record, or the base offset if there is none.
    pub(super) next_offset: i64,
    /// The first offset of the first gap between two batches, if there is a gap.
    pub(super) first_gap: Option<i64>,
    /// Set if the last batch follows a gap.
    pub(super) last_gap: Option<LastGap>,
    pub(super) epochs: EpochScan,
}

/// A gap in the offsets, and the bytes of the batch after it.
#[derive(Debug, Clone)]
pub(super) struct LastGap {
    pub(super) offsets: Range<i64>,
    pub(super) batch: Range<u64>,
}

impl Checked {
    /// Drops `damage[at]` and everything after it from this result, as if the segment ended there. Returns
    /// `damage[at]`. The file is not changed.
    pub(super) fn cut_before(&mut self, at: usize) -> Damage {
        let torn = self.damage[at].clone();
        self.damage.truncate(at);
        self.file_size = torn.bytes.start;
        self.next_offset = torn.first_offset;
        self.epochs.truncate_to(torn.first_offset);
        self.first_gap.take_if(|gap| *gap >= torn.first_offset);
        torn
    }
}

/// The batches at the start of a segment that are known to be synced, and whose headers are in order.
///
/// The last of them is validated with the rest of the segment, because no following header has confirmed its
/// length and its offsets.
pub(super) struct SyncedStart {
    /// The position of the last batch.
    pub(super) last_position: u64,
    /// The position after the last batch.
    pub(super) end_position: u64,
    /// The result for the batches before the last one.
    checked: Checked,
}

impl SyncedStart {
    /// No batches, so that the whole segment is validated.
    pub(super) fn none(bounds: Bounds) -> Self {
        let checked = Checked { next_offset: bounds.base_offset, ..Checked::default() };
        Self { last_position: 0, end_position: 0, checked }
    }

    /// Reads the batch headers up to the offset `recovery_point`, or up to the first one that is unusual.
    pub(super) fn find(
        file: &SegmentFile,
        size: u64,
        bounds: Bounds,
        recovery_point: i64,
    ) -> io::Result<Self> {
        let mut start = Self::none(bounds);
        let mut scan = BatchScan::new(file, 0, size, Depth::Header);
        let mut last: Option<BatchHeader> = None;
        let mut next_offset = bounds.base_offset;

        while next_offset < recovery_point
            && let Step::Batch(header) = scan.step()?
        {
            let is_known = header.magic == MAGIC && header.codec().is_some();
            let is_next = header.base_offset == next_offset && bounds.hold(&header);
            if !is_known || !is_next || header.next_offset() > recovery_point {
                break;
            }

            // The state of transactions is rebuilt from their batches and markers, so those are validated in full.
            let is_in_transaction = header.is_control() || header.is_transactional();
            if is_in_transaction && !matches!(scan.check_last()?, Step::Batch(_)) {
                break;
            }

            next_offset = header.next_offset();
            start.last_position = scan.position();
            start.end_position = scan.next_position();
            if let Some(confirmed) = last.replace(header) {
                add_batch(&mut start.checked, &confirmed);
            }
        }
        Ok(start)
    }
}

/// Reads and validates every byte of a segment after its synced start. Writes at or above the offset
/// `synced_to` may be incomplete.
pub(super) fn check(
    file: &SegmentFile,
    bounds: Bounds,
    synced_to: i64,
    start: SyncedStart,
) -> io::Result<Checked> {
    let file_size = file.len()?;
    let mut checked = Checked { file_size, ..start.checked };
    let mut scan = BatchScan::new(file, start.last_position, file_size, Depth::Checked);
    let mut search = Search::new(file, file_size, bounds);

    loop {
        // In unsynced data, an unknown magic is treated as a torn write and not as a newer format.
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

        // Detect that the previous batch's base offset was corrupted to a higher value, which the CRC cannot
        // reveal. For example, the base offsets 10, 75, 12 show a gap before the second batch, and the third
        // batch starts inside that gap. In that case, record the previous batch as damaged, and accept the
        // current one.
        if let Some(header) = &header
            && header.base_offset < checked.next_offset
            && let Some(LastGap { offsets: Range { start: before, .. }, batch: bytes }) =
                checked.last_gap.take()
            && header.base_offset >= before
        {
            checked.epochs.truncate_to(before);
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
                let offsets = checked.next_offset..header.base_offset;
                checked.last_gap =
                    (!offsets.is_empty()).then(|| LastGap { offsets, batch: position..scan.next_position() });
                add_batch(&mut checked, &header);
            }
            _ => {
                // Everything up to the next valid batch, or to the end of the file, is damage.
                checked.last_gap = None;
                let found = search.next_good(position + 1, checked.next_offset)?;
                let (end, next_offset) = found.unwrap_or((file_size, checked.next_offset));
                let first_offset = checked.next_offset;

                // Look for signs that the write never reached the disk.
                let is_unwritten =
                    is_cut_off && found.is_none() || has_unwritten_sector(file, position..end, first_offset)?;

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

/// Whether the file range `bytes`, which should begin with the batch at `offset`, touches a sector of zeros.
/// If the range starts in the middle of a sector, only the rest of that sector has to be zeros.
fn has_unwritten_sector(file: &SegmentFile, bytes: Range<u64>, offset: i64) -> io::Result<bool> {
    // A valid batch also starts with a few zeros, the high bytes of its base offset.
    let leading_zeros = offset.leading_zeros() as usize / 8;

    let mut sector = [0; SECTOR_BYTES as usize];
    for index in bytes.start / SECTOR_BYTES..bytes.end.div_ceil(SECTOR_BYTES) {
        let (start, end) = (bytes.start.max(index * SECTOR_BYTES), (index + 1) * SECTOR_BYTES);
        let filled = file.read_at(&mut sector[..(end - start) as usize], start)?;
        if filled > leading_zeros && sector[..filled].iter().all(|byte| *byte == 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Adds a valid batch to the result.
fn add_batch(checked: &mut Checked, header: &BatchHeader) {
    if header.base_offset > checked.next_offset {
        checked.first_gap.get_or_insert(checked.next_offset);
    }
    checked.next_offset = header.last_offset() + 1;
    checked.epochs.add(header, i32::MAX);
}
