//! Formatting: writes the files that assign directories to one node of one cluster, like `storage format` of
//! Kafka.
//!
//! ```text
//!   every log directory     meta.properties, bootstrap.checkpoint
//!   metadata.log.dir        __cluster_metadata-0/00000000000000000000-0000000000.checkpoint (dynamic quorum)
//!                           __cluster_metadata-0/…NNN-0000000001.checkpoint (metadata from ZooKeeper)
//! ```
//! meta.properties is written last: a directory that has this file counts as formatted.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use metadata::{MetadataDelta, MetadataImage};
use protocol::features::{FEATURES, KRAFT_VERSION, METADATA_VERSION, MetadataVersion};
use protocol::records::{FeatureLevelRecord, Record};
use raft::{OffsetAndEpoch, VoterSet};
use storage::dirs::{CLUSTER_METADATA_DIR, MetaProperties};
use storage::{StorageError, durable};
use uuid::Uuid;

use crate::store::kraft::snapshot_file::{self, Header, SnapshotError};

/// Name of the file with the first records of an empty log.
pub const BOOTSTRAP_FILE: &str = "bootstrap.checkpoint";

/// The Raft epoch of the snapshot that holds imported metadata, for example after a migration from ZooKeeper.
pub const FIRST_EPOCH: i32 = 1;

/// What to format.
#[derive(Clone, Debug)]
pub struct FormatArgs<'a> {
    /// Cluster id.
    pub cluster_id: &'a str,
    /// `node.id`.
    pub node_id: i32,
    /// The directories to format, each with its new `directory.id`. The caller leaves out directories
    /// that are formatted already.
    pub log_dirs: &'a [(PathBuf, Uuid)],
    /// `metadata.log.dir`.
    pub metadata_log_dir: &'a Path,
    /// The records of `bootstrap.checkpoint`: see [`bootstrap_records`].
    pub bootstrap: &'a [Record],
    /// The initial voters of a dynamic quorum, which are written to the first snapshot. With `None`, that
    /// snapshot is not written.
    pub voters: Option<&'a VoterSet>,
    /// Now, in ms since 1970.
    pub now_ms: i64,
    /// Whether the files are made durable. Not needed for a directory that does not outlive the process.
    pub sync: bool,
}

/// Builds the records of `bootstrap.checkpoint`. The level of `metadata.version` comes first. The other
/// enabled features follow, sorted by name, and the records in `more` (SCRAM credentials) come last.
///
/// A feature that is not in `levels` gets its default level for `version`. `kraft.version` is never among the
/// records.
pub fn bootstrap_records(
    version: MetadataVersion,
    levels: &BTreeMap<String, i16>,
    more: impl IntoIterator<Item = Record>,
) -> Vec<Record> {
    let record = |name: &str, feature_level| {
        Record::FeatureLevel(FeatureLevelRecord { name: name.to_owned(), feature_level })
    };

    let mut others: Vec<_> = FEATURES
        .iter()
        .filter(|feature| feature.name != METADATA_VERSION && feature.name != KRAFT_VERSION)
        .map(|feature| {
            let level = levels.get(feature.name).copied();
            (feature.name, level.unwrap_or_else(|| feature.default_level(version)))
        })
        .filter(|(_, level)| *level > 0)
        .collect();
    others.sort_unstable();

    let mut records = vec![record(METADATA_VERSION, version.0)];
    records.extend(others.into_iter().map(|(name, level)| record(name, level)));
    records.extend(more);
    records
}

/// Writes the files.
///
/// # Errors
/// A file cannot be written. The files written so far stay, but a directory without `meta.properties`
/// does not count as formatted.
pub fn format(args: &FormatArgs<'_>) -> Result<(), StorageError> {
    if args.voters.is_some() {
        let (path, bytes) = snapshot(args, raft::snapshot::BOOTSTRAP_ID, &[], MetadataVersion(0))?;
        write(args, &path, &bytes)?;
    }

    // Write the bootstrap records to every directory before any of them is marked as formatted.
    let header = Header {
        epoch: 0,
        timestamp_ms: args.now_ms,
        last_contained_log_timestamp_ms: 0,
        kraft_version: 0,
        voters: None,
    };
    let bootstrap = snapshot_file::encode(header, args.bootstrap, MetadataVersion::LATEST_PRODUCTION.0)
        .map_err(io::Error::other)
        .map_err(StorageError::of("encode", BOOTSTRAP_FILE))?;
    for (dir, _) in args.log_dirs {
        durable::create_dir_all(dir).map_err(StorageError::of("create", dir))?;
        write(args, &dir.join(BOOTSTRAP_FILE), &bootstrap)?;
    }

    for (dir, directory_id) in args.log_dirs {
        let properties = MetaProperties {
            version: 1,
            cluster_id: Some(args.cluster_id.to_owned()),
            node_id: Some(args.node_id),
            directory_id: Some(*directory_id),
            other: BTreeMap::new(),
        };
        write(args, &dir.join("meta.properties"), properties.to_text().as_bytes())?;
    }
    Ok(())
}

/// Formats a controller with imported metadata. Its log starts after a snapshot that contains `records`.
///
/// The snapshot does not depend on the directories, so all controllers that are formatted with the same
/// metadata start with the same snapshot, and need not fetch it. A controller that was formatted without it
/// has a shorter log, and cannot be elected.
///
/// # Errors
/// See [`format()`].
pub fn format_with_metadata(
    args: &FormatArgs<'_>,
    records: &[Record],
    version: MetadataVersion,
) -> Result<(), StorageError> {
    let id = OffsetAndEpoch { offset: records.len() as i64, epoch: FIRST_EPOCH };
    let (path, bytes) = snapshot(args, id, records, version)?;
    write(args, &path, &bytes)?;
    format(&FormatArgs { voters: None, ..args.clone() })
}

/// Encodes a snapshot for a static quorum, and returns its file name and its bytes. The snapshot's end offset
/// and epoch are at least `offset` and `epoch`.
///
/// # Errors
/// A record cannot be encoded at `version`.
pub fn encode_snapshot(
    records: &[Record],
    version: MetadataVersion,
    (offset, epoch): (i64, i32),
    now_ms: i64,
) -> io::Result<(String, Vec<u8>)> {
    let id = OffsetAndEpoch { offset: offset.max(records.len() as i64), epoch: epoch.max(FIRST_EPOCH) };
    let header = Header {
        epoch: id.epoch,
        timestamp_ms: now_ms,
        last_contained_log_timestamp_ms: now_ms,
        kraft_version: 0,
        voters: None,
    };
    let bytes = snapshot_file::encode(header, records, version.0).map_err(io::Error::other)?;
    Ok((raft::snapshot::file_name(id), bytes))
}

/// The metadata in a snapshot file.
///
/// # Errors
/// The snapshot is incomplete, or its records cannot be replayed.
pub fn decode_snapshot(bytes: &[u8]) -> Result<MetadataImage, SnapshotError> {
    let mut delta = MetadataDelta::new(MetadataImage::empty());
    snapshot_file::decode_each(bytes, |records| Ok(delta.replay_all(&records)?))?;
    Ok(delta.after().clone())
}

/// Encodes a snapshot, and returns its path and its bytes without writing it. Also creates the directory of
/// the metadata log.
fn snapshot(
    args: &FormatArgs<'_>,
    id: OffsetAndEpoch,
    records: &[Record],
    version: MetadataVersion,
) -> Result<(PathBuf, Vec<u8>), StorageError> {
    let dir = args.metadata_log_dir.join(CLUSTER_METADATA_DIR);
    durable::create_dir_all(&dir).map_err(StorageError::of("create", &dir))?;

    let header = Header {
        epoch: id.epoch,
        timestamp_ms: args.now_ms,
        last_contained_log_timestamp_ms: args.now_ms,
        kraft_version: i16::from(args.voters.is_some()),
        voters: args.voters,
    };
    let path = dir.join(raft::snapshot::file_name(id));
    let bytes = snapshot_file::encode(header, records, version.0).map_err(io::Error::other);
    Ok((path.clone(), bytes.map_err(StorageError::of("encode", path))?))
}

fn write(args: &FormatArgs<'_>, path: &Path, bytes: &[u8]) -> Result<(), StorageError> {
    if args.sync {
        durable::replace(path, bytes)
    } else {
        fs::write(path, bytes).map_err(StorageError::of("write", path))
    }
}
