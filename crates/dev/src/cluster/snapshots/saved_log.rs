//! The files of one log, in memory.
//!
//! Producer state is not saved. After a restore, it would make the broker reject running producers, whose
//! sequence numbers have advanced since the snapshot. Without it, the broker treats them as unknown
//! producers, and accepts whatever sequence number comes first.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use bytes::Bytes;
use protocol::batch::BatchBuilder;
use protocol::compress::{LOG_RATIO, max_decompressed};
use storage::Log;
use storage::dirs::Checkpoint;
use storage::leader_epochs::{LEADER_EPOCH_FILE, LeaderEpochs};
use storage::names::FileKind;
use storage::producer_state::ProducerStates;

const TOPIC_ID_FILE: &str = "partition.metadata";

/// A file. Its modification time is kept, because retention uses it for a segment whose records have no
/// timestamps.
#[derive(Clone, Debug)]
pub(super) struct SavedFile {
    pub(super) bytes: Bytes,
    pub(super) modified: SystemTime,
}

impl SavedFile {
    pub(super) fn new(bytes: impl Into<Bytes>) -> Self {
        Self { bytes: bytes.into(), modified: SystemTime::now() }
    }
}

/// The files of a log, and its offsets in the checkpoint files.
#[derive(Clone, Debug, Default)]
pub(super) struct SavedLog {
    pub(super) files: BTreeMap<String, SavedFile>,
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) cleaned: i64,
}

/// Whether a file with this name belongs in a log's directory.
pub(super) fn is_file_of_log(name: &str) -> bool {
    FileKind::parse(name).is_some() || [LEADER_EPOCH_FILE, TOPIC_ID_FILE].contains(&name)
}

impl SavedLog {
    /// Copies an open log, in the state in which a clean shutdown would leave it.
    pub(super) fn of(log: &mut Log) -> io::Result<Self> {
        log.seal().map_err(io::Error::other)?;
        let (start, end, cleaned) = (log.log_start_offset(), log.log_end_offset(), log.clean_offset());
        let mut saved = Self { start, end, cleaned, ..Self::read(log.dir())? };
        // The file on disk may lack the current leader's epoch, so rebuild it from memory.
        let mut epochs = LeaderEpochs::new();
        log.leader_epochs().iter().for_each(|entry| _ = epochs.assign(entry.epoch, entry.start_offset));
        saved.files.insert(LEADER_EPOCH_FILE.to_owned(), SavedFile::new(epochs.encode()));
        Ok(saved)
    }

    /// Reads the files of a log's directory, except for producer snapshots. The offsets are left at 0.
    fn read(dir: &Path) -> io::Result<Self> {
        let mut saved = Self::default();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_file_of_log(&name) && !name.ends_with(FileKind::Snapshot.suffix()) {
                let (modified, bytes) = (entry.metadata()?.modified()?, fs::read(entry.path())?.into());
                saved.files.insert(name, SavedFile { bytes, modified });
            }
        }
        Ok(saved)
    }

    /// Starts a new segment with an empty producer snapshot. Otherwise a starting node would rebuild the
    /// producer state from the batches.
    pub(super) fn forget_producers(&mut self) {
        for kind in [FileKind::Log, FileKind::Index, FileKind::TimeIndex] {
            self.files.entry(kind.name(self.end)).or_insert_with(|| SavedFile::new(""));
        }
        let no_producers = ProducerStates::new(self.end, i64::MAX).snapshot();
        self.files.insert(FileKind::Snapshot.name(self.end), SavedFile::new(no_producers));
    }

    /// Returns the `.log` files, in offset order.
    pub(super) fn segments(&mut self) -> impl DoubleEndedIterator<Item = &mut SavedFile> {
        self.files.iter_mut().filter(|(name, _)| name.ends_with(FileKind::Log.suffix())).map(|(_, file)| file)
    }

    /// Calls `visit` with the key and the value of each record that is not part of a transaction.
    pub(super) fn visit_records(
        &mut self,
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<(), Box<dyn Error>>,
    ) -> Result<(), Box<dyn Error>> {
        let mut scratch = Vec::new();
        for segment in self.segments() {
            for batch in protocol::batch::batches(&segment.bytes) {
                let batch = batch?;
                if batch.header()?.is_transactional() {
                    continue;
                }
                for record in
                    batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), &mut scratch)?
                {
                    let record = record?;
                    visit(record.key.unwrap_or_default(), record.value)?;
                }
            }
        }
        Ok(())
    }

    /// Appends records, given as key-value pairs, to the last segment.
    pub(super) fn append(&mut self, records: Vec<(Vec<u8>, Option<Bytes>)>, leader_epoch: i32, now_ms: i64) {
        let mut end = self.end;
        if let Some(last) = self.segments().next_back().filter(|_| !records.is_empty()) {
            let mut bytes = last.bytes.to_vec();
            for (key, value) in records {
                let mut batch = BatchBuilder::new(end).leader_epoch(leader_epoch);
                batch.push_pair(now_ms, Some(&key), value.as_deref());
                bytes.extend_from_slice(&batch.build());
                end += 1;
            }
            *last = SavedFile::new(bytes);
        }
        self.end = end;
    }

    /// Whether any batch has a producer id.
    pub(super) fn has_producers(&mut self) -> bool {
        self.segments().any(|segment| {
            let mut batches = protocol::batch::batches(&segment.bytes).map_while(Result::ok);
            batches.any(|batch| batch.header().is_ok_and(|header| header.has_producer_id()))
        })
    }

    /// Returns the log's offset for a checkpoint file. All records count as committed, because every replica
    /// gets them.
    pub(super) fn offset(&self, kind: Checkpoint) -> i64 {
        match kind {
            Checkpoint::RecoveryPoint | Checkpoint::HighWatermark => self.end,
            Checkpoint::LogStart => self.start,
            Checkpoint::Cleaner => self.cleaned,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files.values().map(|file| file.bytes.len() as u64).sum()
    }

    /// Creates the directory `dir`, and writes the files into it.
    pub(super) fn write(&self, dir: &Path) -> io::Result<()> {
        storage::durable::create_dir(dir)?;
        self.files.iter().try_for_each(|(name, saved)| {
            let mut file = File::create(dir.join(name))?;
            file.write_all(&saved.bytes)?;
            file.set_modified(saved.modified)
        })
    }
}
