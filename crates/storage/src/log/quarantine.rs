//! Quarantines data: before data that may exist on no other replica is removed from a log, a copy is kept in
//! a file or subdirectory named `*.quarantined`.

use std::fs;
use std::io::{self, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use super::Log;
use super::api::Quarantined;
use super::flush::sync_files;
use super::inventory::{list, remove};
use super::recovery::Checked;
use crate::dirs::VolumeSpace;
use crate::durable;
use crate::error::StorageError;
use crate::names::{FileKind, parse_quarantine_name, quarantine_path};
use crate::segment::Segment;
use crate::segment_file::SegmentFile;

/// Size of the copy buffer.
const COPY_CHUNK: usize = 1 << 20;

impl Log {
    /// Copies the segments with records at or above `offset` to a subdirectory, before the log is truncated
    /// there.
    pub fn quarantine_from(&mut self, offset: i64) -> Result<(), StorageError> {
        if offset >= self.log_end_offset {
            return Ok(());
        }

        let subdir = self.dir.join(unused_dir_name(&self.dir));
        durable::create_dir_all(&subdir).map_err(StorageError::of("create", &subdir))?;

        for (at, segment) in self.segments[self.segment_index(offset)..].iter().enumerate() {
            let from = segment.path(FileKind::Log);
            let to = subdir.join(FileKind::Log.name(segment.base_offset()));

            // Copy the first segment, because the truncation will modify its file. The later segments will
            // only be deleted, so a hard link is enough for them.
            if at == 0 || fs::hard_link(&from, &to).is_err() {
                fs::copy(&from, &to).map_err(StorageError::of("copy", &from))?;
            }
            sync_files(&[to])?;
        }

        tracing::warn!("The records from offset {offset} on are kept in {}", subdir.display());
        durable::sync_dir(&subdir)
    }

    /// Like [`Log::quarantine_from`], but skips the copy if it would take too much disk space. This is meant
    /// for records that will be fetched again from the leader.
    ///
    /// `quarantined_bytes` is the total size of the copies made so far. No copy is made if it would raise
    /// that total above a tenth of the free disk space.
    pub fn quarantine_if_small(
        &mut self,
        offset: i64,
        quarantined_bytes: &AtomicU64,
    ) -> Result<(), StorageError> {
        let bytes: u64 = self.segments[self.segment_index(offset)..].iter().map(Segment::size).sum();
        let limit = VolumeSpace::of(&self.dir).map_or(0, |space| space.usable / 10);
        let add = |so_far: u64| Some(so_far + bytes).filter(|total| *total <= limit);
        match quarantined_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, add) {
            Ok(_) => self.quarantine_from(offset),
            Err(_) => Ok(()),
        }
    }

    /// Deletes the quarantined files whose data came from beyond the current log end. This frees disk space
    /// for the leader's records, which replace that data.
    pub fn remove_quarantined_tail(&mut self) -> Result<(), StorageError> {
        let end = (self.active().base_offset(), self.active().size());
        for name in list(&self.dir)? {
            if parse_quarantine_name(&name).is_some_and(|origin| origin >= end) {
                let path = self.dir.join(name);
                tracing::info!("Deleting {}, because the leader's records replace it", path.display());
                remove(&path)?;
            }
        }
        Ok(())
    }
}

/// Whether a copy of this size would leave at least a tenth of the free space. Recovery must not fill the
/// disk.
pub(super) fn has_room(dir: &Path, bytes: u64) -> bool {
    VolumeSpace::of(dir).is_none_or(|space| bytes <= space.usable / 10 * 9)
}

/// An unused name for a quarantine subdirectory. Such subdirectories are never deleted automatically.
pub(super) fn unused_dir_name(dir: &Path) -> String {
    let mut names = (1..u32::MAX).map(|number| format!("replaced.{number}.quarantined"));
    names.find(|name| !dir.join(name).exists()).unwrap_or_default()
}

/// Copies the damaged bytes to files beside the segment, and rewrites the `.log` file without them.
///
/// The `.log` file is replaced atomically as the last step. After a crash before that, the next startup finds
/// the same damage and repeats the work.
pub(super) fn remove_damage(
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

    // Everything between the damaged ranges is kept.
    let mut good = Vec::new();
    let mut from = 0;
    for damage in &checked.damage {
        good.push(from..damage.bytes.start);
        from = damage.bytes.end;
    }
    good.push(from..checked.file_size);

    // Replace the segment atomically.
    let temporary = path.with_extension("log.tmp");
    write_ranges(&temporary, file, &good)?;
    fs::rename(&temporary, path).map_err(StorageError::of("rename", &temporary))?;
    if let Some(dir) = path.parent() {
        durable::sync_dir(dir)?;
    }
    Ok(quarantined)
}

/// Copies byte ranges of a segment to a new file, and syncs it.
pub(super) fn write_ranges(to: &Path, from: &SegmentFile, ranges: &[Range<u64>]) -> Result<(), StorageError> {
    let mut out = durable::create(to).map_err(StorageError::of("create", to))?;
    let longest = ranges.iter().map(|range| range.end - range.start).max().unwrap_or(0);
    let mut buffer = vec![0; longest.min(COPY_CHUNK as u64) as usize];

    for range in ranges {
        let mut at = range.start;
        while at < range.end {
            let read_len = (buffer.len() as u64).min(range.end - at) as usize;
            let n = from.read_at(&mut buffer[..read_len], at).map_err(StorageError::of("read", to))?;
            if n == 0 {
                return Err(StorageError::of("read", to)(io::ErrorKind::UnexpectedEof.into()));
            }
            out.write_all(&buffer[..n]).map_err(StorageError::of("write", to))?;
            at += n as u64;
        }
    }

    durable::sync_all(&out, to).map_err(StorageError::of("sync", to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_fails_if_the_segment_is_truncated_under_it() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("0.log");
        fs::write(&path, [1; 10]).unwrap();
        let file = SegmentFile::open(&path, 0, false).unwrap();

        assert!(write_ranges(&temp.path().join("copy"), &file, &[0..5, 5..10]).is_ok());
        assert!(write_ranges(&temp.path().join("copy"), &file, &[0..5, 5..11]).is_err());
    }
}
