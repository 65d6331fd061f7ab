//! Implements `raft::Log` with `storage::Log`: the files of `__cluster_metadata-0`.
//!
//! Invariants:
//!
//! - [`KraftLog::sync`] makes all flushed records durable. The store calls it only before something that
//!   depends on those records leaves this node, so several flushes can share one sync.
//! - A snapshot gets its final name only when it is complete and durable.
//! - The log starts at 0 or at a snapshot.
//! - The offset up to which the log was synced, called the synced end, is kept in a checkpoint file. If the
//!   log ends below that offset at startup, the loss is always reported: see [`report_lost_records`].

mod repair;
pub(crate) mod synced_end;
#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use metadata::directory::METADATA_TOPIC_ID;
use protocol::batch::BatchHeader;
use protocol::batch::control::ControlRecord;
use raft::log::LogError;
use raft::snapshot::{DELETED_SUFFIX, PARTIAL_SUFFIX, file_name, parse_file_name};
use raft::{OffsetAndEpoch, QuorumState, SnapshotChunk, SnapshotInfo};
use storage::dirs::{CLUSTER_METADATA_DIR, read_partition_metadata, write_partition_metadata};
use storage::{LogConfig, OpenArgs, StorageError, durable};

use self::repair::report_lost_records;
use self::synced_end::SyncedEnd;

/// The metadata log of this node.
#[derive(Debug)]
pub(crate) struct KraftLog {
    dir: PathBuf,
    log: storage::Log,
    snapshots: Vec<SnapshotInfo>,
    partial: Option<(OffsetAndEpoch, File)>,
    /// Whether some flushed records are not synced yet.
    dirty: bool,
    /// The checkpoint file with the offset up to which the log is synced. `None` for a temporary directory,
    /// which is never synced.
    synced_end: Option<SyncedEnd>,
    now_ms: fn() -> i64,
}

/// Why the metadata log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The files cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The directory cannot be used.
    #[error(transparent)]
    Dir(#[from] storage::dirs::DirError),
    /// The log cannot be opened.
    #[error(transparent)]
    Log(#[from] storage::OpenError),
    /// The log or the directory failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// Committed records are missing. The log was not changed.
    #[error(
        "the metadata log cannot be used: {0}. If another controller has the metadata, move this node's __cluster_metadata-0 folder \
         away, and it is fetched again. Otherwise restore the file, or cut it at that byte with `truncate -s`, which \
         discards all later metadata"
    )]
    Damaged(#[source] storage::OpenError),
    /// The leader epoch of the last batch is corrupt. The batch's checksum does not cover that field.
    #[error(
        "the metadata log cannot be used: the batch at offset {offset} in {dir}, or the one before it, has a corrupt leader \
         epoch. Restore the segment, or copy the directory from another controller"
    )]
    Epoch {
        /// The directory of the log.
        dir: PathBuf,
        /// The base offset of the last batch.
        offset: i64,
    },
}

/// The configuration of a metadata log. Sizes are in bytes, times in ms.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KraftLogConfig {
    pub(crate) segment_bytes: u32,
    pub(crate) segment_ms: i64,
    /// False for a temporary directory, which is never synced.
    pub(crate) durable: bool,
    pub(crate) now_ms: fn() -> i64,
}

impl KraftLog {
    /// Opens the log in `metadata_log_dir`, which must be locked by this process.
    pub(crate) fn open(metadata_log_dir: &Path, config: KraftLogConfig) -> Result<Self, OpenError> {
        let dir = metadata_log_dir.join(CLUSTER_METADATA_DIR);
        let existed = dir.is_dir();
        durable::create_dir_all(&dir)?;
        let log_config = LogConfig {
            segment_bytes: config.segment_bytes,
            segment_ms: config.segment_ms,
            retention_ms: -1,
            retention_bytes: -1,
            max_message_bytes: raft::batch::MAX_BATCH_BYTES as u32,
            ..LogConfig::default()
        };

        // Work out how far the log must reach: up to the offset that was last synced.
        let now_ms = (config.now_ms)();
        let snapshots = find_snapshots(&dir)?;
        let stored_end = SyncedEnd::read(&dir)?;
        let snapshot_end = snapshots.last().map_or(0, |newest| newest.id.offset);
        // If the newest snapshot covers all synced records, the log need not contain them. The node may have
        // stopped after it stored the snapshot, but before it restarted the log at the snapshot's end offset.
        let required_end = stored_end.filter(|end| *end > snapshot_end).unwrap_or(0);

        // Open the log. The directory's clean shutdown marker does not cover this log, so it is always
        // validated.
        let args = OpenArgs { clean_shutdown: !existed, ..OpenArgs::new_log(now_ms) };
        let open =
            |end| storage::Log::open(&dir, log_config.clone(), OpenArgs { durable_end: Some(end), ..args });
        let mut result = open(required_end);

        // If the log does not open, try to repair it. That requires the checkpoint file that records how far
        // the log was synced. A directory written by Apache Kafka has no such file. Any of its records may
        // have been synced, so it is not safe to remove any.
        if let (Err(_), Some(stored_end)) = (&result, stored_end)
            && let Some(end) = repair::repair(&dir, snapshot_end, stored_end)?
        {
            result = open(end);
        }
        let (log, report) = result.map_err(|error| match error {
            storage::OpenError::Damaged { .. } => OpenError::Damaged(error),
            error => OpenError::Log(error),
        })?;
        if report.torn_bytes > 0 {
            tracing::warn!(
                bytes = report.torn_bytes,
                "Removed an incomplete write from the end of the metadata log"
            );
        }
        check_last_epoch(&log)?;

        // If the log ends below the offset that was synced, it has lost records that this node may have
        // acknowledged.
        let end = log.log_end_offset().max(snapshot_end);
        if end < required_end {
            let cause = format!(
                "ends at offset {end}, but was synced up to offset {required_end}. This is expected in a copy of a running \
                 node; otherwise the disk has lost data"
            );
            report_lost_records(&dir, &cause)?;
        }

        // Open the checkpoint file that records how far the log is synced. Do not advance it to the log end
        // offset yet, because the newest records may not be durable. The log is opened with `dirty` set, so
        // the first sync makes them durable.
        let synced_end = config.durable.then(|| SyncedEnd::open(&dir, stored_end, end)).transpose()?;

        // Write `partition.metadata` if it is missing, which syncs the directory. Otherwise sync the
        // directory explicitly, because a killed process may have renamed a snapshot or `quorum-state`
        // without syncing it.
        match read_partition_metadata(&dir)? {
            None => write_partition_metadata(&dir, METADATA_TOPIC_ID)?,
            Some(_) => durable::sync_dir(&dir)?,
        }

        let now_ms = config.now_ms;
        let mut opened = Self { dir, log, snapshots, partial: None, dirty: true, synced_end, now_ms };
        opened.skip_to_snapshot()?;
        Ok(opened)
    }

    /// Discards the log and restarts it at the newest snapshot, if that snapshot has a later offset or epoch
    /// than the log. That is the case if the node stopped right after it fetched the snapshot from the
    /// leader. This corresponds to Kafka's `truncateToLatestSnapshot`.
    fn skip_to_snapshot(&mut self) -> Result<(), OpenError> {
        let Some(id) = self.snapshots.last().map(|newest| newest.id) else { return Ok(()) };
        if id.offset > self.log.log_end_offset()
            || raft::Log::last_epoch(self).is_some_and(|epoch| epoch < id.epoch)
        {
            self.lower_synced_end(id.offset)?;
            self.log.truncate_fully_and_start_at(id.offset)?.remove()?;
        }
        Ok(())
    }

    /// The directory of the log.
    #[cfg(test)]
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Lowers the checkpoint of the synced offset to `offset`. This must be called before the log is
    /// truncated there.
    fn lower_synced_end(&mut self, offset: i64) -> io::Result<()> {
        self.synced_end.as_mut().map_or(Ok(()), |synced_end| synced_end.lower(offset))
    }

    fn partial_path(&self, id: OffsetAndEpoch) -> PathBuf {
        self.dir.join(format!("{:020}-{:010}{PARTIAL_SUFFIX}", id.offset, id.epoch))
    }

    fn finish_snapshot(&self, id: OffsetAndEpoch, partial: &Path) -> io::Result<()> {
        fs::rename(partial, self.dir.join(file_name(id)))?;

        durable::sync_dir(&self.dir).map_err(|error| error.source)
    }

    fn add_snapshot(&mut self, info: SnapshotInfo) {
        self.snapshots.retain(|known| known.id != info.id);
        self.snapshots.push(info);
        self.snapshots.sort_by_key(|known| known.id);
    }

    fn drop_snapshots_before(&mut self, id: OffsetAndEpoch) -> io::Result<()> {
        let (old, retained) = self.snapshots.iter().copied().partition(|known| known.id < id);
        self.snapshots = retained;
        let old: Vec<SnapshotInfo> = old;
        old.iter().try_for_each(|known| fs::remove_file(self.dir.join(file_name(known.id))))
    }
}

/// Rejects a log whose last batch has a corrupt leader epoch, which the checksum does not cover.
///
/// Every epoch starts with a control batch, so a data batch with a higher epoch than the batch before it must
/// be corrupt. An epoch that is too high could let this node win an election without having the newest
/// records. Only the last batch is checked, because the storage layer ignores such an epoch in earlier
/// batches.
fn check_last_epoch(log: &storage::Log) -> Result<(), OpenError> {
    let header_before = |end: i64| -> io::Result<Option<BatchHeader>> {
        if end <= log.log_start_offset() {
            return Ok(None);
        }
        let bytes = log.read(end - 1, 1, end, true).map_err(io::Error::other)?.read()?;
        Ok(BatchHeader::parse_current(&bytes).ok())
    };

    if let Some(last) = header_before(log.log_end_offset())?.filter(|last| !last.is_control())
        && let Some(previous) = header_before(last.base_offset)?
        && previous.partition_leader_epoch < last.partition_leader_epoch
    {
        return Err(OpenError::Epoch { dir: log.dir().to_owned(), offset: last.base_offset });
    }
    Ok(())
}

/// The complete snapshots in `dir`, by ascending id. Deletes snapshots that were never finished.
fn find_snapshots(dir: &Path) -> io::Result<Vec<SnapshotInfo>> {
    let mut snapshots = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let Some(name) = name.to_str() else { continue };
        if name.ends_with(PARTIAL_SUFFIX) || name.ends_with(DELETED_SUFFIX) {
            fs::remove_file(entry.path())?;
        } else if let Some(id) = parse_file_name(name) {
            let last_contained_log_timestamp_ms = header_timestamp(&entry.path()).map_err(|error| {
                let remedy =
                    "If the log still starts at offset 0 or at an earlier snapshot, move this file away";
                io::Error::new(error.kind(), format!("cannot read the snapshot {name}: {error}. {remedy}"))
            })?;
            snapshots.push(SnapshotInfo {
                id,
                size: entry.metadata()?.len(),
                last_contained_log_timestamp_ms,
            });
        }
    }

    snapshots.sort_by_key(|snapshot| snapshot.id);
    Ok(snapshots)
}

/// `LastContainedLogTimestamp` in the header of a snapshot, if the first batch can be read.
fn header_timestamp(path: &Path) -> io::Result<Option<i64>> {
    const HEADER_MAX_BYTES: u64 = 64 * 1024;
    let mut start = Vec::new();
    File::open(path)?.take(HEADER_MAX_BYTES).read_to_end(&mut start)?;

    let first = raft::batch::batches(&start).next().and_then(Result::ok);
    let records = first.and_then(|batch| raft::control::decode_batch(&batch).ok()).unwrap_or_default();
    Ok(records.into_iter().find_map(|(_, record)| match record {
        ControlRecord::SnapshotHeader(header) => Some(header.last_contained_log_timestamp),
        _ => None,
    }))
}

/// Reads the election state from the directory of a log.
pub(super) fn read_quorum_state(dir: &Path) -> io::Result<Option<QuorumState>> {
    match fs::read_to_string(dir.join(raft::quorum_state::FILE_NAME)) {
        Ok(text) if text.trim().is_empty() => Ok(None),
        Ok(text) => QuorumState::decode(&text).map(Some).map_err(io::Error::other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> LogError {
    LogError(Box::new(error))
}

impl raft::Log for KraftLog {
    fn log_start_offset(&self) -> i64 {
        self.log.log_start_offset()
    }

    fn log_end_offset(&self) -> i64 {
        self.log.log_end_offset()
    }

    fn last_epoch(&self) -> Option<i32> {
        let is_empty = self.log.log_start_offset() == self.log.log_end_offset();
        self.log.latest_epoch().filter(|_| !is_empty)
    }

    fn end_offset_for_epoch(&self, epoch: i32) -> Option<OffsetAndEpoch> {
        self.last_epoch()?;
        let (epoch, offset) = self.log.end_offset_for_epoch(epoch)?;
        Some(OffsetAndEpoch { offset, epoch })
    }

    fn append(&mut self, batches: &[u8]) -> Result<(), LogError> {
        self.log.append_as_follower(batches, (self.now_ms)()).map_err(failed)?;
        Ok(())
    }

    fn flush(&mut self) -> Result<(), LogError> {
        self.dirty = true;
        Ok(())
    }

    fn truncate_to(&mut self, end_offset: i64) -> Result<(), LogError> {
        // Lower the checkpoint of the synced offset before truncating. In the other order, a crash in between
        // would look like a loss of synced records.
        self.lower_synced_end(end_offset)?;
        self.log.truncate_to(end_offset).map_err(failed)?.remove()?;
        self.dirty = true;
        self.sync().map_err(failed)
    }

    fn read(&self, offset: i64, max_bytes: usize) -> Result<Bytes, LogError> {
        let end = self.log.log_end_offset();
        if offset >= end {
            return Ok(Bytes::new());
        }
        let slice = self.log.read(offset, max_bytes, end, true).map_err(failed)?;
        Ok(protocol::memory::essential(|| slice.read())?)
    }

    fn size(&self) -> u64 {
        self.log.size()
    }

    fn snapshots(&self) -> Vec<SnapshotInfo> {
        self.snapshots.clone()
    }

    fn read_snapshot(
        &self,
        id: OffsetAndEpoch,
        position: u64,
        max_bytes: usize,
    ) -> Result<Option<SnapshotChunk>, LogError> {
        let Some(known) = self.snapshots.iter().find(|known| known.id == id) else { return Ok(None) };
        let mut file = File::open(self.dir.join(file_name(id)))?;
        file.seek(SeekFrom::Start(position))?;
        let mut bytes = Vec::new();
        file.take(max_bytes as u64).read_to_end(&mut bytes)?;
        Ok(Some(SnapshotChunk { total_size: known.size, bytes: bytes.into() }))
    }

    fn start_snapshot(&mut self, id: OffsetAndEpoch) -> Result<(), LogError> {
        if let Some((old, _)) = self.partial.take() {
            fs::remove_file(self.partial_path(old))?;
        }
        let options = durable::create(self.partial_path(id));
        self.partial = Some((id, options?));
        Ok(())
    }

    fn append_snapshot(&mut self, id: OffsetAndEpoch, position: u64, bytes: &[u8]) -> Result<(), LogError> {
        match &mut self.partial {
            Some((partial, file)) if *partial == id => {
                file.seek(SeekFrom::Start(position))?;
                Ok(file.write_all(bytes)?)
            }
            _ => Err(io::Error::other(format!("no snapshot {} is being written", file_name(id))).into()),
        }
    }

    fn install_snapshot(&mut self, id: OffsetAndEpoch) -> Result<(), LogError> {
        let Some((_, file)) = self.partial.take().filter(|(partial, _)| *partial == id) else {
            return Err(io::Error::other(format!("no snapshot {} is being written", file_name(id))).into());
        };

        // Make the snapshot durable before it gets its final name.
        durable::sync_all(&file, &self.dir)?;
        let size = file.metadata()?.len();
        drop(file);
        self.finish_snapshot(id, &self.partial_path(id))?;

        let path = self.dir.join(file_name(id));
        let last_contained_log_timestamp_ms = header_timestamp(&path)?;
        self.add_snapshot(SnapshotInfo { id, size, last_contained_log_timestamp_ms });

        // The new snapshot is durable now, so it is safe to discard the log and the older snapshots.
        self.lower_synced_end(id.offset)?;
        self.log.truncate_fully_and_start_at(id.offset).map_err(failed)?.remove()?;
        Ok(self.drop_snapshots_before(id)?)
    }

    fn delete_before(&mut self, id: OffsetAndEpoch) -> Result<(), LogError> {
        // The log start offset cannot pass the high watermark, so raise the high watermark first. That is
        // safe, because a snapshot contains only committed records.
        self.log.set_high_watermark(id.offset);
        self.log.advance_log_start(id.offset);
        self.log.truncate_epochs_to(id.offset).map_err(failed)?;
        self.log.apply_retention((self.now_ms)()).map_err(failed)?.remove()?;
        Ok(self.drop_snapshots_before(id)?)
    }
}

/// The operations that the store needs besides those of `raft::Log`.
impl KraftLog {
    /// The election state that was written last.
    ///
    /// # Errors
    /// The file cannot be read or parsed.
    pub(super) fn read_quorum_state(&self) -> io::Result<Option<QuorumState>> {
        read_quorum_state(&self.dir)
    }

    /// Replaces the election state. It is durable when this returns.
    ///
    /// # Errors
    /// The write failed. The log must not be used any more.
    pub(super) fn write_quorum_state(&mut self, state: &QuorumState) -> io::Result<()> {
        let path = self.dir.join(raft::quorum_state::FILE_NAME);
        if self.synced_end.is_some() {
            durable::replace(&path, state.encode().as_bytes()).map_err(|error| error.source)
        } else {
            // A temporary directory needs no atomic replacement, so overwrite the file in place. Set its
            // length only afterwards. If the file were truncated first, ext4 would start writing it to disk,
            // and the next change would have to wait for that write.
            let mut file = durable::options().create(true).truncate(false).open(path)?;
            let text = state.encode();
            file.write_all(text.as_bytes())?;
            file.set_len(text.len() as u64)
        }
    }

    /// Makes all flushed records durable.
    ///
    /// # Errors
    /// The sync failed. The log must not be used any more.
    pub(super) fn sync(&mut self) -> Result<(), StorageError> {
        if std::mem::take(&mut self.dirty)
            && let Some(synced_end) = &mut self.synced_end
        {
            // Sync the records before raising the checkpoint of the synced offset, so that the checkpoint is
            // never too high.
            let end = self.log.log_end_offset();
            self.log.flush(end)?;
            synced_end.set(end).map_err(StorageError::of("write", &self.dir))?;
        }
        Ok(())
    }

    /// Flushes the log and closes it.
    ///
    /// # Errors
    /// Records that were not durable may be lost.
    pub(super) fn close(&mut self) -> Result<(), StorageError> {
        self.log.close()
    }

    /// Returns a function that writes a snapshot file durably. The function does not borrow the log, so the
    /// log stays usable during the write. The snapshot is not used until [`KraftLog::adopt_snapshot`] is
    /// called.
    pub(super) fn snapshot_writer(&self, id: OffsetAndEpoch) -> impl FnOnce(&[u8]) -> io::Result<()> + use<> {
        let partial = self.partial_path(id);
        move |bytes| {
            let mut file = durable::create(&partial)?;
            file.write_all(bytes)?;
            durable::sync_all(&file, &partial)
        }
    }

    /// Starts using the snapshot `id`, after the function from [`KraftLog::snapshot_writer`] has written
    /// `bytes` to its file.
    ///
    /// # Errors
    /// The snapshot does not exist. The log is unchanged.
    pub(super) fn adopt_snapshot(
        &mut self,
        id: OffsetAndEpoch,
        bytes: &[u8],
        last_contained_log_timestamp_ms: i64,
    ) -> io::Result<()> {
        self.finish_snapshot(id, &self.partial_path(id))?;
        self.add_snapshot(SnapshotInfo {
            id,
            size: bytes.len() as u64,
            last_contained_log_timestamp_ms: Some(last_contained_log_timestamp_ms),
        });
        Ok(())
    }
}
