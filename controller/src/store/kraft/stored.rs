//! Read-only access to the files of a metadata log. It avoids opening the log in the normal way, which would
//! repair files and clean up the directory.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use protocol::batch::{BatchError, PREFIX_SIZE, batch_size};
use raft::batch::{Batch, MAX_BATCH_BYTES};
use raft::snapshot::{BOOTSTRAP_ID, file_name, parse_file_name};
use raft::{Log as _, OffsetAndEpoch, QuorumState};
use storage::dirs::CLUSTER_METADATA_DIR;
use storage::durable;
use storage::names::FileKind;

use super::log::{KraftLog, KraftLogConfig};
use super::snapshot_file::{self, SnapshotError};

/// The files in the directory of a metadata log.
#[derive(Debug)]
pub struct StoredLog {
    dir: PathBuf,
    /// Base offsets of the segments, in ascending order.
    segments: Vec<i64>,
    /// The ids of the snapshots, in ascending order. The bootstrap snapshot from `storage format` is left
    /// out.
    snapshots: Vec<OffsetAndEpoch>,
}

/// Why [`StoredLog::each`] stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoredEnd {
    /// The log ended, the next batch is corrupt, or the visitor stopped.
    Done,
    /// The next batch has this magic byte, which this release does not know.
    Format(i8),
}

impl StoredLog {
    /// Lists the files in a directory. A missing directory is an empty log.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn list(dir: &Path) -> io::Result<Self> {
        let mut log = Self { dir: dir.to_owned(), segments: Vec::new(), snapshots: Vec::new() };
        let entries = match fs::read_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(log),
            entries => entries?,
        };

        for entry in entries {
            let name = entry?.file_name();
            let name = name.to_string_lossy();
            if let Some((FileKind::Log, base_offset)) = FileKind::parse(&name) {
                log.segments.push(base_offset);
            }
            log.snapshots.extend(parse_file_name(&name).filter(|id| *id != BOOTSTRAP_ID));
        }

        log.segments.sort_unstable();
        log.snapshots.sort_unstable();
        Ok(log)
    }

    /// The directory of the log.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The newest snapshot that contains only records below `end`.
    pub fn snapshot_before(&self, end: i64) -> Option<OffsetAndEpoch> {
        self.snapshots.iter().copied().rfind(|id| id.offset <= end)
    }

    /// The metadata records of a snapshot.
    ///
    /// # Errors
    /// The file cannot be read or decoded.
    pub fn snapshot_records(
        &self,
        id: OffsetAndEpoch,
    ) -> Result<Vec<protocol::records::Record>, SnapshotError> {
        Ok(snapshot_file::decode(&fs::read(self.dir.join(file_name(id)))?)?.0)
    }

    /// The election state that was written last.
    ///
    /// # Errors
    /// The file cannot be read or parsed.
    pub fn quorum_state(&self) -> io::Result<Option<QuorumState>> {
        super::log::read_quorum_state(&self.dir)
    }

    /// Visits the intact batches from the offset `from` on, in order.
    ///
    /// # Errors
    /// A segment cannot be read.
    pub fn each(
        &self,
        from: i64,
        mut visit: impl FnMut(&Batch<'_>) -> ControlFlow<()>,
    ) -> io::Result<StoredEnd> {
        let first = self.segments.partition_point(|base_offset| *base_offset <= from).saturating_sub(1);
        let mut bytes = Vec::new();
        for base_offset in &self.segments[first..] {
            let mut file = BufReader::new(File::open(self.dir.join(FileKind::Log.name(*base_offset)))?);
            loop {
                // Read only the prefix of the batch, which has its offset and size.
                bytes.clear();
                if file.by_ref().take(PREFIX_SIZE as u64).read_to_end(&mut bytes)? == 0 {
                    break;
                }
                let offset = bytes.first_chunk().map_or(-1, |offset| i64::from_be_bytes(*offset));
                let rest = match batch_size(&bytes) {
                    Ok(Some(size)) if size <= MAX_BATCH_BYTES => size - PREFIX_SIZE,
                    // The magic byte is unknown. Report a newer format only if the batch's offset is
                    // plausible for this segment. Otherwise the bytes are probably garbage from a crash.
                    Err(BatchError::Magic(magic)) if offset.abs_diff(*base_offset) < 1 << 31 && magic > 0 => {
                        return Ok(StoredEnd::Format(magic));
                    }
                    _ => return Ok(StoredEnd::Done),
                };

                if offset < from {
                    file.seek_relative(rest as i64)?;
                    continue;
                }
                file.by_ref().take(rest as u64).read_to_end(&mut bytes)?;
                let batch = raft::batch::batches(&bytes).next().and_then(Result::ok);
                if batch.is_none_or(|batch| visit(&batch).is_break()) {
                    return Ok(StoredEnd::Done);
                }
            }
        }
        Ok(StoredEnd::Done)
    }

    /// Copies the records below `end` to a new metadata log in the empty directory `metadata_log_dir`, and
    /// gives that log the election state `state`. The copy is durable when this returns.
    ///
    /// # Errors
    /// A file cannot be read or written, or records are missing.
    pub fn copy(&self, end: i64, state: &QuorumState, metadata_log_dir: &Path) -> io::Result<()> {
        let dir = metadata_log_dir.join(CLUSTER_METADATA_DIR);
        durable::create_dir_all(&dir)?;

        // Copy the snapshot before opening the new log, so that the new log starts at the snapshot's end
        // offset.
        if let Some(name) = self.snapshot_before(end).map(file_name) {
            let snapshot = fs::read(self.dir.join(&name))?;
            durable::replace(&dir.join(name), &snapshot).map_err(io::Error::other)?;
        }

        let config = KraftLogConfig {
            segment_bytes: 1 << 30,
            segment_ms: i64::MAX,
            durable: true,
            now_ms: net::monotonic_ms,
        };
        let mut log = KraftLog::open(metadata_log_dir, config).map_err(io::Error::other)?;

        // Append the batches between the snapshot and `end`.
        let mut appended = Ok(());
        self.each(log.log_end_offset(), |batch| {
            if batch.next_offset() > end || batch.base_offset() != log.log_end_offset() {
                return ControlFlow::Break(());
            }
            appended = log.append(batch.bytes());
            if appended.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        appended.map_err(io::Error::other)?;

        if log.log_end_offset() != end {
            let dir = self.dir.display();
            let missing = log.log_end_offset();
            return Err(io::Error::other(format!("{dir} lacks the record at offset {missing}")));
        }

        log.write_quorum_state(state)?;
        log.sync().and_then(|()| log.close()).map_err(io::Error::other)
    }
}
