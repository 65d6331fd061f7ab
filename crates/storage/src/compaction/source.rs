//! Reads the batches of a segment that is being cleaned.

use std::io;
use std::path::Path;
use std::time::SystemTime;

use protocol::batch::{BatchHeader, RawBatch};

use super::CleanError;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step, is_unknown_format};
use crate::segment_file::SegmentFile;

/// A sealed segment as it was when the cleaning was prepared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Source {
    pub(crate) base_offset: i64,
    /// Base offset of the segment after it.
    pub(crate) next_base_offset: i64,
    pub(crate) size: u64,
}

/// The bytes of a batch.
pub(super) enum Stored<'a> {
    /// They are in memory, and their CRC is valid.
    Loaded(RawBatch<'a>),
    /// Their CRC is valid, but they do not fit in memory.
    OnDisk { file: &'a SegmentFile, position: u64 },
}

impl<'a> Stored<'a> {
    pub(super) fn loaded(&self) -> Option<&RawBatch<'a>> {
        match self {
            Self::Loaded(batch) => Some(batch),
            Self::OnDisk { .. } => None,
        }
    }

    /// Fills `buffer` with the bytes of the batch from `at` on.
    pub(super) fn read(&self, at: usize, buffer: &mut [u8]) -> io::Result<()> {
        match self {
            Self::Loaded(batch) => buffer.copy_from_slice(&batch.bytes[at..at + buffer.len()]),
            Self::OnDisk { file, position } => {
                if file.read_at(buffer, position + at as u64)? < buffer.len() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
        }
        Ok(())
    }
}

impl Source {
    /// Whether all offsets of this segment can be indexed relative to `base_offset`.
    pub(super) fn is_in_reach(&self, base_offset: i64) -> bool {
        self.size == 0 || self.next_base_offset - 1 - base_offset <= i64::from(i32::MAX)
    }

    pub(super) fn modified(&self, dir: &Path) -> Option<SystemTime> {
        std::fs::metadata(dir.join(FileKind::Log.name(self.base_offset))).and_then(|m| m.modified()).ok()
    }

    /// Passes each batch of the segment to `visit`, after checking its CRC. Stops early if `visit`
    /// returns false. Returns true if all batches were visited.
    pub(super) fn walk(
        &self,
        dir: &Path,
        stop: &dyn Fn(usize) -> bool,
        mut visit: impl FnMut(&BatchHeader, &Stored<'_>) -> Result<bool, String>,
    ) -> Result<bool, CleanError> {
        let path = dir.join(FileKind::Log.name(self.base_offset));
        let file = match SegmentFile::open(&path, self.base_offset, false) {
            Ok(file) => file,
            // The segment was deleted or replaced since the cleaning was prepared.
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Err(CleanError::Stale),
            Err(e) => return Err(StorageError::of("open", path)(e).into()),
        };

        let mut scan = BatchScan::new(&file, 0, self.size, Depth::Loaded);
        let mut next_offset = self.base_offset;
        let mut read = 0;
        loop {
            if stop(read) {
                return Err(CleanError::Stopped);
            }

            // Only valid batches may be copied, because a rewrite would give damaged data a fresh CRC.
            let corrupt = |position: u64, reason: String| CleanError::Corrupt {
                base_offset: self.base_offset,
                position,
                reason,
            };
            let step = match scan.step() {
                Err(e) if is_unknown_format(&e) => return Err(corrupt(scan.position(), e.to_string())),
                step => step.map_err(StorageError::of("read", &path))?,
            };
            let position = scan.position();
            let header = match step {
                Step::End => return Ok(true),
                Step::Bad(reason) => return Err(corrupt(position, reason.into())),
                Step::Batch(header) => header,
            };
            if header.base_offset < next_offset || header.last_offset() >= self.next_base_offset {
                return Err(corrupt(position, format!("offset {} is out of order", header.base_offset)));
            }
            next_offset = header.next_offset();

            // Pass the header as it is stored, instead of the one that the scan returned. The two differ for
            // a compressed wrapper message of format 0 or 1, whose offset deltas are relative to the stored
            // header.
            read = header.size();
            let visited = match scan.batch_bytes() {
                [] => visit(&header, &Stored::OnDisk { file: &file, position }),
                bytes => {
                    let batch = RawBatch { position: 0, bytes };
                    batch
                        .header()
                        .map_err(|e| e.to_string())
                        .and_then(|header| visit(&header, &Stored::Loaded(batch)))
                }
            };
            match visited {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(reason) => return Err(corrupt(position, reason)),
            }
        }
    }
}
