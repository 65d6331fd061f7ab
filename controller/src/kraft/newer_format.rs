//! Detects metadata that another release wrote and that this release cannot read. The check runs before any
//! file is changed.
//!
//! This module reports only data that is intact but has an unknown format. If it meets corruption or an IO
//! error, it stops without reporting anything. Those problems are handled later, when the log is opened.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use protocol::batch::control::ControlRecord;
use protocol::features::{KRAFT_VERSION, METADATA_VERSION, MetadataVersion, feature};
use protocol::records::Record;
use raft::batch::Batch;
use raft::quorum_state::{self, QuorumStateError};
use raft::snapshot::{BOOTSTRAP_ID, file_name};
use storage::dirs::{CLUSTER_METADATA_DIR, CleanShutdown, UNKNOWN_REMEDY};

use crate::kraft::format::BOOTSTRAP_FILE;
use crate::store::kraft::log::synced_end::SyncedEnd;
use crate::store::kraft::stored::{StoredEnd, StoredLog};

/// Why this release cannot use the metadata in a directory.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The cluster uses features that this release does not have.
    #[error(
        "the cluster in {dir} has {levels}, which this release does not support. {UNKNOWN_REMEDY}. To move \
         the cluster to this release, run `kafka-features {change} --release-version 4.4` on the newer one. \
         If that is refused, copy the topics to a new cluster"
    )]
    Levels {
        /// `metadata.log.dir`.
        dir: PathBuf,
        /// The features with their levels.
        levels: String,
        /// The word for the error message: `downgrade` or `upgrade`.
        change: &'static str,
    },
    /// The directory was formatted with unsupported feature levels, and has no records yet.
    #[error(
        "{dir} is formatted for {levels}, which this release does not support: format it with --release-version 4.4 \
         or older"
    )]
    Formatted {
        /// `metadata.log.dir`.
        dir: PathBuf,
        /// The features with their levels.
        levels: String,
    },
    /// A file has a record, a batch or a version that this release does not know.
    #[error("{path}: {what}. {UNKNOWN_REMEDY}")]
    Content {
        /// The file, or the folder of the log.
        path: PathBuf,
        /// A description of the record, batch or version that this release does not know.
        what: String,
    },
}

/// Checks that this release can read the metadata in `dir`, which is `metadata.log.dir`. The feature levels
/// from `storage format` are checked only if `is_controller`, because a broker does not use them.
///
/// # Errors
/// This release must not open the directory.
pub fn check_readable(dir: &Path, is_controller: bool) -> Result<(), Unreadable> {
    let directory = dir.join(CLUSTER_METADATA_DIR);
    let Ok(log) = StoredLog::list(&directory) else { return Ok(()) };
    if let Err(error) = log.quorum_state()
        && let Some(QuorumStateError::Version(version)) =
            error.get_ref().and_then(|error| error.downcast_ref())
    {
        let path = directory.join(quorum_state::FILE_NAME);
        return Err(Unreadable::Content { path, what: format!("data_version {version} is not known") });
    }

    let mut found = Found::default();
    found.read_log(&log);

    // Report an unsupported feature level first. It explains any unknown records, and is more useful to the
    // operator.
    if let Some(levels) = found.unsupported_levels() {
        let is_old =
            found.levels.get(METADATA_VERSION).is_some_and(|level| *level < MetadataVersion::MINIMUM.0);
        let change = if is_old { "upgrade" } else { "downgrade" };
        return Err(Unreadable::Levels { dir: dir.to_owned(), levels, change });
    }

    // Check the feature levels from `storage format` too. They matter only to a controller whose log has no
    // metadata yet.
    let is_new = !found.levels.contains_key(METADATA_VERSION);
    let mut first = Found::default();
    first.read_snapshot(&directory.join(file_name(BOOTSTRAP_ID)));
    first.read_snapshot(&dir.join(BOOTSTRAP_FILE));
    if let Some(levels) = first.unsupported_levels().filter(|_| is_new && is_controller) {
        return Err(Unreadable::Formatted { dir: dir.to_owned(), levels });
    }

    found.unknown.or(first.unknown).map_or(Ok(()), Err)
}

/// Whether a controller has written metadata to `dir`, which is `metadata.log.dir`.
pub fn has_metadata(dir: &Path) -> bool {
    let mut found = Found::default();
    if let Ok(log) = StoredLog::list(&dir.join(CLUSTER_METADATA_DIR)) {
        found.read_log(&log);
    }
    found.levels.contains_key(METADATA_VERSION)
}

/// Whether the batch at `offset` may be a torn write: the node did not shut down cleanly, and the batch had
/// not been synced. Such a batch can contain any bytes, so it does not indicate a newer format.
fn may_be_torn(dir: &Path, offset: i64) -> bool {
    !dir.with_file_name(CleanShutdown::FILE_NAME).exists()
        && matches!(SyncedEnd::read(dir), Ok(Some(end)) if offset >= end)
}

/// The feature levels and unknown formats that the check has found so far.
#[derive(Default)]
struct Found {
    /// The latest level of each feature. Earlier levels do not matter.
    levels: BTreeMap<String, i16>,
    /// The error for the first record or batch with an unknown format.
    unknown: Option<Unreadable>,
}

impl Found {
    /// Reads what a startup replays: the newest snapshot, and the batches after it.
    fn read_log(&mut self, log: &StoredLog) {
        let snapshot = log.snapshot_before(i64::MAX);
        if let Some(id) = snapshot {
            self.read_snapshot(&log.dir().join(file_name(id)));
        }

        let mut next_offset = snapshot.map_or(0, |id| id.offset);
        let end = log.each(next_offset, |batch| {
            next_offset = batch.next_offset();
            self.read_batch(log.dir(), batch);
            ControlFlow::Continue(())
        });

        if let Ok(StoredEnd::Format(magic)) = end
            && !may_be_torn(log.dir(), next_offset)
        {
            self.record_unknown(log.dir(), format!("the batch format {magic} is not known"));
        }
    }

    fn read_snapshot(&mut self, path: &Path) {
        let bytes = std::fs::read(path).unwrap_or_default();
        for batch in raft::batch::batches(&bytes) {
            match batch {
                Ok(batch) => self.read_batch(path, &batch),
                Err(raft::batch::BatchError::Batch(protocol::batch::BatchError::Magic(magic))) => {
                    return self.record_unknown(path, format!("the batch format {magic} is not known"));
                }
                Err(_) => return,
            }
        }
    }

    fn read_batch(&mut self, path: &Path, batch: &Batch<'_>) {
        let Ok(records) = batch.records() else {
            let what = format!("the records of the batch at offset {} cannot be read", batch.base_offset());
            return self.record_unknown(path, what);
        };

        for (offset, (key, value)) in (batch.base_offset()..).zip(records) {
            let read =
                if batch.is_control() { self.read_control(key, value) } else { self.read_record(value) };
            if let Err(what) = read {
                self.record_unknown(path, format!("offset {offset}: {what}"));
            }
        }
    }

    fn read_control(&mut self, key: &[u8], value: &[u8]) -> Result<(), String> {
        match ControlRecord::decode(key, value).map_err(|error| error.to_string())? {
            ControlRecord::Unknown(kind) => return Err(format!("control record type {kind} is not known")),
            ControlRecord::KRaftVersion(record) => {
                self.levels.insert(KRAFT_VERSION.to_owned(), record.kraft_version);
            }
            _ => {}
        }
        Ok(())
    }

    fn read_record(&mut self, value: &[u8]) -> Result<(), String> {
        if let (Record::FeatureLevel(record), _) = Record::decode(value).map_err(|error| error.to_string())? {
            self.levels.insert(record.name, record.feature_level);
        }
        Ok(())
    }

    fn record_unknown(&mut self, path: &Path, what: String) {
        self.unknown.get_or_insert_with(|| Unreadable::Content { path: path.to_owned(), what });
    }

    /// The features whose levels this release does not support, formatted for an error message.
    fn unsupported_levels(&self) -> Option<String> {
        let is_unsupported = |(name, level): &(&String, &i16)| {
            feature(name).map_or(**level > 0, |feature| !(feature.min..=feature.max).contains(*level))
        };
        let unsupported = self.levels.iter().filter(is_unsupported);
        let named: Vec<String> = unsupported.map(|(name, level)| format!("{name} {level}")).collect();
        (!named.is_empty()).then(|| named.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use bytes::Bytes;
    use protocol::records::FeatureLevelRecord;
    use raft::{batch, control};

    use super::*;
    use crate::store::kraft::snapshot_file::encode_records;

    const LOG: &str = "__cluster_metadata-0/00000000000000000000.log";
    const SNAPSHOT: &str = "__cluster_metadata-0/00000000000000000009-0000000001.checkpoint";

    fn value(offset: i64, value: &[u8]) -> Vec<u8> {
        batch::encode(offset, 1, 0, false, &[(None, Bytes::copy_from_slice(value))]).to_vec()
    }

    fn level(offset: i64, name: &str, feature_level: i16) -> Vec<u8> {
        let record = Record::FeatureLevel(FeatureLevelRecord { name: name.to_owned(), feature_level });
        value(offset, &encode_records([record], 27).unwrap()[0])
    }

    /// The error message for a directory with these files; empty if it is readable.
    fn error_message(is_controller: bool, files: &[(&str, &[u8])]) -> String {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(CLUSTER_METADATA_DIR)).unwrap();
        files.iter().for_each(|(name, bytes)| fs::write(dir.path().join(name), bytes).unwrap());
        check_readable(dir.path(), is_controller).err().map(|error| error.to_string()).unwrap_or_default()
    }

    /// This applies to both logs and snapshots.
    #[test]
    fn error_names_the_unknown_feature_level_or_format() {
        let control = |key: &'static [u8], value: &'static [u8]| {
            batch::encode(1, 1, 0, true, &[(Some(Bytes::from_static(key)), Bytes::from_static(value))])
                .to_vec()
        };
        let mut newer_format = value(1, b"");
        newer_format[16] = 3;
        for (batch, named) in [
            (level(1, "metadata.version", 34), "metadata.version 34"),
            (level(1, "metadata.version", 5), "kafka-features upgrade"),
            (level(1, "share.version", 3), "share.version 3"),
            (level(1, "streams.version", 2), "streams.version 2"),
            (control::encode_batch(1, 1, 0, &[control::kraft_version(2)]).to_vec(), "kraft.version 2"),
            (value(1, &[1, 99, 0, 0, 0, 0, 1, 0]), "offset 1: metadata record key 99"),
            (value(1, &[1, 0, 5]), "has no version 5"),
            (value(1, &[2, 0, 0]), "frame version 2"),
            (control(&[0, 0, 0, 9], &[0, 0]), "control record type 9"),
            (control(&[0, 0, 0, 3], &[0, 7]), "has no version 7"),
            (newer_format, "batch format 3"),
        ] {
            let bytes = [level(0, "metadata.version", 27), batch].concat();
            for file in [LOG, SNAPSHOT] {
                let error_message = error_message(false, &[(file, &bytes)]);
                assert!(
                    error_message.contains(named) && error_message.contains(UNKNOWN_REMEDY),
                    "{named}: {error_message}"
                );
            }
        }
        let state = error_message(false, &[("__cluster_metadata-0/quorum-state", br#"{"data_version":2}"#)]);
        assert!(state.contains("quorum-state: data_version 2"), "{state}");
    }

    /// An unknown magic byte indicates a newer format only if the batch was synced, or the shutdown was
    /// clean.
    #[test]
    fn torn_write_is_not_reported_as_a_newer_format() {
        const END: &str = "__cluster_metadata-0/recovery-point-offset-checkpoint";
        let mut second = value(1, b"");
        second[16] = 3;
        let log = (LOG, &[level(0, "metadata.version", 27), second].concat()[..]);
        let [unsynced, synced] = [1, 2].map(|end| format!("0\n1\n__cluster_metadata 0 {end}\n").into_bytes());
        assert_eq!(error_message(true, &[log, (END, &unsynced)]), "");
        assert!(error_message(true, &[log, (END, &synced)]).contains("batch format 3"));
        assert!(
            error_message(true, &[log, (END, &unsynced), (CleanShutdown::FILE_NAME, b"")])
                .contains("batch format 3")
        );
    }

    #[test]
    fn unsupported_feature_level_is_accepted_if_a_later_record_downgrades_it() {
        let raised = [level(0, "metadata.version", 34), level(1, "streams.version", 2)].concat();
        let lowered = [level(9, "metadata.version", 27), level(10, "streams.version", 0)].concat();
        assert_eq!(
            error_message(true, &[(LOG, &[&raised[..], &lowered].concat()), (BOOTSTRAP_FILE, &raised)]),
            ""
        );
        assert_eq!(error_message(true, &[(SNAPSHOT, &raised), (LOG, &lowered)]), "");
        assert!(
            error_message(true, &[(BOOTSTRAP_FILE, &raised)]).contains("formatted for metadata.version 34")
        );
        assert_eq!(
            error_message(false, &[(BOOTSTRAP_FILE, &raised)]),
            "",
            "a broker gets its levels from the cluster"
        );
    }

    #[test]
    fn corruption_is_not_reported_as_a_newer_format() {
        let mut flipped = value(0, &[1, 99, 0]);
        flipped[30] ^= 1;
        for bytes in [&flipped[..], &flipped[..40], &[0; 100], &[0x55; 100]] {
            assert_eq!(error_message(true, &[(LOG, bytes), ("__cluster_metadata-0/quorum-state", b"{")]), "");
        }
    }
}
