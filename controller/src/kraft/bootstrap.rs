//! The first records of an empty metadata log, which `storage format` wrote: feature levels and SCRAM users.
//!
//! Apache Kafka up to 4.3 keeps these records in `bootstrap.checkpoint`. Since 4.4, they are in the metadata
//! log's first snapshot, with offset 0 and epoch 0 (KIP-1170). Older versions may write that snapshot too,
//! but only with control records.

use std::io;
use std::path::Path;

use protocol::records::Record;
use raft::snapshot::{BOOTSTRAP_ID, file_name};
use storage::dirs::CLUSTER_METADATA_DIR;

use crate::kraft::format::BOOTSTRAP_FILE;
use crate::store::kraft::snapshot_file::{self, SnapshotError};

/// Why the bootstrap records cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// A file cannot be read, or is not a snapshot.
    #[error("{file}: {source}")]
    File {
        /// The file, relative to the directory.
        file: String,
        /// Why the file cannot be read.
        source: SnapshotError,
    },
}

/// The records that `storage format` left in `dir`, which is `metadata.log.dir`; `None` if there are none.
///
/// # Errors
/// A file cannot be read, or is not a snapshot.
pub fn read_bootstrap(dir: &Path) -> Result<Option<Vec<Record>>, BootstrapError> {
    let first_snapshot = format!("{CLUSTER_METADATA_DIR}/{}", file_name(BOOTSTRAP_ID));
    for file in [BOOTSTRAP_FILE.to_owned(), first_snapshot] {
        match read(&dir.join(&file)) {
            Ok(records) if records.is_empty() => {}
            Ok(records) => return Ok(Some(records)),
            Err(source) => return Err(BootstrapError::File { file, source }),
        }
    }
    Ok(None)
}

/// The records of a snapshot; none if the file does not exist.
fn read(path: &Path) -> Result<Vec<Record>, SnapshotError> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(snapshot_file::decode(&bytes)?.0),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use protocol::records::FeatureLevelRecord;
    use raft::control;

    use super::*;

    fn level(name: &str, feature_level: i16) -> Record {
        Record::FeatureLevel(FeatureLevelRecord { name: name.to_owned(), feature_level })
    }

    fn snapshot(records: &[Record]) -> Vec<u8> {
        let header = snapshot_file::Header {
            epoch: 0,
            timestamp_ms: 1,
            last_contained_log_timestamp_ms: 1,
            kraft_version: 0,
            voters: None,
        };
        snapshot_file::encode(header, records, 27).unwrap()
    }

    #[test]
    fn bootstrap_checkpoint_takes_precedence_over_the_first_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        assert!(read_bootstrap(dir.path()).unwrap().is_none());
        let log = dir.path().join(CLUSTER_METADATA_DIR);
        fs::create_dir(&log).unwrap();
        let first = log.join("00000000000000000000-0000000000.checkpoint");
        // Apache Kafka 4.1 writes such a snapshot for a dynamic quorum.
        fs::write(&first, control::snapshot_header_batch(0, 1, 1, 1, None)).unwrap();
        assert!(read_bootstrap(dir.path()).is_err(), "a snapshot without a footer");
        fs::write(&first, snapshot(&[])).unwrap();
        assert!(read_bootstrap(dir.path()).unwrap().is_none());
        let records = [level("metadata.version", 25), level("group.version", 1)];
        fs::write(&first, snapshot(&records)).unwrap();
        assert_eq!(read_bootstrap(dir.path()).unwrap().unwrap(), records);
        let older = [level("metadata.version", 20)];
        fs::write(dir.path().join(BOOTSTRAP_FILE), snapshot(&older)).unwrap();
        assert_eq!(read_bootstrap(dir.path()).unwrap().unwrap(), older);
    }
}
