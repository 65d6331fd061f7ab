//! A snapshot as a tar file. It contains the manifest and the state of the cluster's clock, followed by a
//! Kafka log directory with one replica of each partition.
//!
//! ```text
//!   minikafka-snapshot.json, clock
//!   __cluster_metadata-0/….checkpoint   or   zookeeper/version-2/snapshot.0
//!   orders-0/00000000000000000000.log …
//!   replication-offset-checkpoint …
//! ```
//!
//! An archive is read into memory, and never extracted to disk. Each entry must be a regular file whose path
//! follows this layout.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use metadata::MetadataImage;
use metadata::config::alter::validate_topic_name;
use metadata::zookeeper::{Tree, Znode, load};
use protocol::batch::{batches, verify_crc};
use storage::TopicPartition;
use storage::dirs::{CLUSTER_METADATA_DIR, Checkpoint};
use storage::names::{FileKind, PartitionDir};
use tar::{Archive, Builder, Header};
use uuid::Uuid;
use zookeeper::Znodes;

use super::layout::checkpoint;
use super::saved_log::{SavedFile, SavedLog, is_file_of_log};
use super::snapshot::{BYTES_MAX, Manifest, Snapshot, VERSION};
use crate::cluster::events::Subscriptions;

const MANIFEST: &str = "minikafka-snapshot.json";
const CLOCK: &str = "clock";
const ZNODES: &str = "zookeeper/version-2/snapshot.0";
/// The maximum size of an archive in bytes: the limit for the logs, plus the same amount for the metadata and
/// the tar headers.
const ARCHIVE_MAX: u64 = 2 * BYTES_MAX;
/// The maximum size in bytes of the manifest, and of the tar headers of one entry. Headers need a limit
/// because the `tar` crate reads them into memory.
const HEADER_MAX: u64 = 1024 * 1024;

type ArchiveError = Box<dyn Error>;

/// Like [`Read::take`], with a limit that can be changed while an [`Archive`] owns the reader.
struct Limited<'a, R>(R, &'a Cell<u64>);

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.0.by_ref().take(self.1.get()).read(buffer)?;
        self.1.set(self.1.get() - read as u64);
        Ok(read)
    }
}

impl Snapshot {
    /// Returns the archive, which is built on the first call. This blocks.
    pub(super) fn tar(&self) -> Result<Bytes, String> {
        self.tar.get_or_init(|| self.pack().map(Bytes::from).map_err(|error| error.to_string())).clone()
    }

    fn pack(&self) -> io::Result<Vec<u8>> {
        let mut archive = Builder::new(Vec::new());
        let mut add = |path: &str, file: &SavedFile| {
            let mut header = Header::new_gnu();
            header.set_size(file.bytes.len() as u64);
            header.set_mode(0o644);
            header.set_mtime(file.modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
            archive.append_data(&mut header, path, &file.bytes[..])
        };

        // The manifest must come first, because a reader uses it to recognize the archive and its version.
        add(MANIFEST, &SavedFile::new(serde_json::to_vec(&self.manifest)?))?;
        add(CLOCK, &SavedFile::new(self.clock.clone()))?;
        if let Some(znodes) = &self.znodes {
            add(ZNODES, &SavedFile::new(znodes.encode()))?;
        } else {
            let (records, version) =
                (metadata::snapshot::records(&self.image), self.image.features.metadata_version());
            let after = (self.image.next_offset(), self.image.provenance.last_epoch);
            let (name, bytes) =
                controller::kraft::format::encode_snapshot(&records, version, after, self.manifest.time)?;
            add(&format!("{CLUSTER_METADATA_DIR}/{name}"), &SavedFile::new(bytes))?;
        }

        for (dir, log) in &self.logs {
            log.files.iter().try_for_each(|(name, file)| add(&format!("{dir}/{name}"), file))?;
        }
        for kind in Checkpoint::ALL {
            add(kind.file_name(), &SavedFile::new(checkpoint(kind, self.logs.iter())))?;
        }
        archive.into_inner()
    }

    /// Reads an archive that was downloaded from `GET /v1/snapshots/S.tar`.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or is not a valid snapshot archive.
    pub fn read(path: &Path) -> Result<Self, String> {
        let file = File::open(path).map_err(|error| error.to_string())?;
        Self::unpack(BufReader::new(file)).map_err(|error| error.to_string())
    }

    fn unpack(archive: impl Read) -> Result<Self, ArchiveError> {
        let mut files = files_of(archive)?;

        // Take out the files with fixed names.
        let mut take = |path: &str| {
            files
                .remove(path)
                .map(|file| file.bytes)
                .ok_or_else(|| format!("the archive lacks {path} and may be truncated"))
        };
        let manifest: Manifest =
            serde_json::from_slice(&take(MANIFEST)?).map_err(|e| format!("{MANIFEST}: {e}"))?;
        let clock = take(CLOCK)?.to_vec();
        let checkpoints = Checkpoint::ALL.map(|kind| take(kind.file_name()).map(|text| (kind, text)));
        let znodes = take(ZNODES).ok().map(|file| Znodes::decode(file).ok_or(format!("{ZNODES} is damaged")));
        let znodes = znodes.transpose()?;

        // Every remaining file must be the KRaft metadata snapshot or a file of a partition's log.
        let (mut image, mut logs) = (znodes.as_ref().map(topics_of), BTreeMap::<_, SavedLog>::new());
        for (path, file) in files {
            let (dir, name) = path.split_once('/').unwrap_or_default();
            match PartitionDir::parse(dir) {
                _ if dir == CLUSTER_METADATA_DIR && image.is_none() => {
                    let decoded = controller::kraft::format::decode_snapshot(&file.bytes);
                    image = Some(decoded.map_err(|error| format!("{path}: {error}"))?);
                }
                Some(PartitionDir::Current(partition)) if is_file_of_log(name) => {
                    logs.entry(partition).or_default().files.insert(name.to_owned(), file);
                }
                _ => return Err(format!("{path} does not belong in a snapshot").into()),
            }
        }

        // The checkpoint files have an offset for each log, so apply them after all logs have been collected.
        for checkpoint in checkpoints {
            let (kind, text) = checkpoint?;
            set_offsets(&mut logs, kind, &text).ok_or_else(|| format!("{} is damaged", kind.file_name()))?;
        }

        let image = image.ok_or("the archive has no metadata")?;
        check(&manifest, &image, &logs)?;
        for (name, log) in &logs {
            check_records(log).map_err(|why| format!("{name} is damaged: {why}"))?;
        }

        Ok(Self {
            manifest,
            image,
            znodes,
            clock,
            logs,
            subscriptions: Subscriptions::default(),
            tar: OnceLock::new(),
        })
    }
}

/// Reads all files of an archive, by path. Fails unless the first one is the manifest.
fn files_of(archive: impl Read) -> Result<BTreeMap<String, SavedFile>, ArchiveError> {
    let foreign = || format!("this is not a minikafka snapshot: it does not begin with {MANIFEST}");
    let allowed = Cell::new(HEADER_MAX);
    let (mut archive, mut files) = (Archive::new(Limited(archive, &allowed)), BTreeMap::new());
    for entry in archive.entries()? {
        let mut entry = entry.map_err(|error| match files.is_empty() {
            true => foreign(),
            false => format!("the archive is damaged: {error}"),
        })?;
        let path: String = String::from_utf8_lossy(&entry.path_bytes()).chars().take(1000).collect();
        if files.is_empty() && path != MANIFEST {
            return Err(foreign().into());
        }
        if !entry.header().entry_type().is_file() {
            return Err(format!("{path} is not a regular file").into());
        }

        // Check the declared size before reading, and then let the reader consume only this entry and the
        // next headers.
        let (size, limit) = (entry.size(), if path == MANIFEST { HEADER_MAX } else { ARCHIVE_MAX });
        if entry.raw_file_position().saturating_add(size) > limit {
            return Err(
                format!("the archive up to the end of {path} is larger than {} MiB", limit >> 20).into()
            );
        }
        allowed.set(size + HEADER_MAX);
        let (modified, mut bytes) = (Duration::from_secs(entry.header().mtime()?), Vec::new());
        if entry.read_to_end(&mut bytes)? as u64 != size {
            return Err(format!("the archive is truncated at {path}").into());
        }

        // The first file is the manifest. Check its version before reading further, so that an archive in a
        // newer format is not reported as damaged.
        if files.is_empty() {
            check_version(&bytes)?;
        }
        let modified = UNIX_EPOCH.checked_add(modified).unwrap_or(UNIX_EPOCH);
        files.insert(path, SavedFile { bytes: bytes.into(), modified });
    }
    if files.is_empty() { Err(foreign().into()) } else { Ok(files) }
}

fn check_version(manifest: &[u8]) -> Result<(), ArchiveError> {
    #[derive(serde::Deserialize)]
    struct Versioned {
        version: u32,
    }
    match serde_json::from_slice(manifest).map_err(|error| format!("{MANIFEST}: {error}"))? {
        Versioned { version: VERSION } => Ok(()),
        Versioned { version } => Err(format!(
            "the archive has version {version}, but this release reads version {VERSION}. Upgrade minikafka"
        )
        .into()),
    }
}

/// Rejects an invalid cluster id, a topic name that could escape a node's directory, and a log whose
/// partition is not in the metadata.
fn check(
    manifest: &Manifest,
    image: &MetadataImage,
    logs: &BTreeMap<TopicPartition, SavedLog>,
) -> Result<(), ArchiveError> {
    if protocol::parse_base64_id(&manifest.cluster_id).is_none() {
        return Err(format!("{MANIFEST} has no valid cluster id").into());
    }
    image.topics.iter().try_for_each(|topic| validate_topic_name(&topic.name))?;
    let is_known = |name: &TopicPartition| {
        image.topics.by_name(&name.topic).is_some_and(|topic| topic.partition(name.partition).is_some())
    };
    match logs.keys().find(|name| !is_known(name)) {
        Some(name) => Err(format!("the metadata of the archive has no partition {name}").into()),
        None => Ok(()),
    }
}

/// Rejects a log whose records are corrupt or missing. A node would not detect that, because a restored
/// directory has a clean shutdown marker, so the node skips log recovery.
fn check_records(log: &SavedLog) -> Result<(), ArchiveError> {
    let mut end = 0;
    for (name, file) in &log.files {
        match FileKind::parse(name) {
            Some((FileKind::Log, base)) => end = base,
            Some((FileKind::Index, base)) if !log.files.contains_key(&FileKind::Log.name(base)) => {
                return Err(format!("{} is missing", FileKind::Log.name(base)).into());
            }
            _ => continue,
        }
        let mut rest = &file.bytes[..];
        // A preallocated file ends with zeros.
        while rest.iter().any(|byte| *byte != 0) {
            let whole =
                batches(rest).next().ok_or_else(|| format!("{name} ends in the middle of a batch"))?;
            let header = whole.and_then(|batch| verify_crc(batch.bytes).and_then(|()| batch.header()));
            let header = header.map_err(|error| format!("{name}: {error}"))?;
            (end, rest) = (header.last_offset().saturating_add(1), &rest[header.size()..]);
        }
    }
    if end < log.end { Err(format!("it ends at offset {end}, not at {}", log.end).into()) } else { Ok(()) }
}

fn set_offsets(logs: &mut BTreeMap<TopicPartition, SavedLog>, kind: Checkpoint, text: &[u8]) -> Option<()> {
    for line in std::str::from_utf8(text).ok()?.lines().skip(2) {
        let mut fields = line.split(' ');
        let log = logs.get_mut(&TopicPartition::new(fields.next()?, fields.next()?.parse().ok()?))?;
        let offset = fields.next()?.parse().ok()?;
        match kind {
            Checkpoint::RecoveryPoint | Checkpoint::HighWatermark => log.end = offset,
            Checkpoint::LogStart => log.start = offset,
            Checkpoint::Cleaner => log.cleaned = offset,
        }
    }
    Some(())
}

fn topics_of(znodes: &Znodes) -> MetadataImage {
    let mut tree = Tree::default();
    znodes.iter().for_each(|(path, data)| tree.put(path, Znode { data, ..Znode::default() }));
    load::load(&tree, &mut |name| Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes())).image
}

#[cfg(test)]
mod tests {
    use metadata::{MetadataDelta, PartitionRegistration};
    use protocol::features::{METADATA_VERSION, MetadataVersion};
    use protocol::records::{FeatureLevelRecord, Record, TopicRecord};
    use tar::EntryType;

    use super::*;

    fn archive_with(topic: &str) -> Vec<u8> {
        let (topic_id, feature_level) = (Uuid::from_u128(7 << 64), MetadataVersion::LATEST_PRODUCTION.0);
        let partition =
            PartitionRegistration { replicas: vec![1], isr: vec![1], leader: 1, ..Default::default() };
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        let records = [
            Record::FeatureLevel(FeatureLevelRecord { name: METADATA_VERSION.to_owned(), feature_level }),
            Record::Topic(TopicRecord { name: topic.to_owned(), topic_id }),
            Record::Partition(partition.to_record(topic_id, 0, 0)),
        ];
        delta.replay_all(&records).unwrap();
        let files =
            BTreeMap::from([("00000000000000000003.log".to_owned(), SavedFile::new([0; 7].to_vec()))]);
        let log = (TopicPartition::new("orders", 0), SavedLog { files, start: 1, end: 3, cleaned: 2 });
        let manifest = Manifest {
            version: VERSION,
            time: 5,
            cluster_id: protocol::base64_id(topic_id),
            nodes: vec![1],
            settings: Default::default(),
        };
        let (image, logs) = (delta.after().clone(), BTreeMap::from([log]));
        Snapshot {
            manifest,
            image,
            znodes: None,
            clock: vec![9],
            logs,
            subscriptions: Subscriptions::default(),
            tar: OnceLock::new(),
        }
        .pack()
        .unwrap()
    }

    /// A good archive with one more entry.
    fn with_entry(path: &str, kind: EntryType, size: u64) -> Vec<u8> {
        let (mut bytes, mut header) = (archive_with("orders"), Header::new_gnu());
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(kind);
        header.set_size(size);
        header.set_mtime(0);
        header.set_cksum();
        bytes.truncate(bytes.len() - 1024);
        [&bytes, &header.as_bytes()[..]].concat()
    }

    fn unpack_error(archive: &[u8]) -> String {
        Snapshot::unpack(archive).err().expect("it is refused").to_string()
    }

    #[test]
    fn snapshot_round_trips_through_an_archive() {
        let read = Snapshot::unpack(&archive_with("orders")[..]).unwrap();
        let log = &read.logs[&TopicPartition::new("orders", 0)];
        assert_eq!((log.start, log.end, log.cleaned, log.bytes()), (1, 3, 2, 7));
        assert_eq!((read.clock, read.image.topics.len()), (vec![9], 1));
    }

    #[test]
    fn archive_accepts_only_regular_files_with_expected_paths() {
        for path in
            ["../x", "/etc/x", "orders-0/../../x", "../orders-0/00000000000000000000.log", "orders-0/x"]
        {
            assert_eq!(
                unpack_error(&with_entry(path, EntryType::Regular, 0)),
                format!("{path} does not belong in a snapshot")
            );
        }
        for kind in [EntryType::Symlink, EntryType::Link, EntryType::Directory, EntryType::Fifo] {
            assert!(
                unpack_error(&with_entry("orders-0/00000000000000000003.log", kind, 0))
                    .contains("not a regular file")
            );
        }
        let other = with_entry("other-0/00000000000000000000.log", EntryType::Regular, 0);
        assert!(unpack_error(&other).contains("no partition other-0"));
        assert!(unpack_error(&archive_with("../up")).contains("Topic name is invalid"));
    }

    #[test]
    fn an_oversized_entry_is_refused_before_it_is_read() {
        for kind in [EntryType::Regular, EntryType::GNULongName, EntryType::XHeader] {
            let (start, mut rest) = (with_entry("x", kind, ARCHIVE_MAX), io::repeat(1).take(ARCHIVE_MAX));
            assert!(Snapshot::unpack(start.as_slice().chain(&mut rest)).is_err());
            assert!(rest.limit() >= ARCHIVE_MAX - HEADER_MAX, "{kind:?}");
        }
    }

    #[test]
    fn archive_that_is_truncated_or_not_a_snapshot_is_rejected() {
        let whole = archive_with("orders");
        for foreign in [&b""[..], &[7; 4096], &whole[1024..]] {
            assert!(unpack_error(foreign).contains("not a minikafka snapshot"));
        }
        for cut in (256..whole.len() - 1536).step_by(256) {
            assert!(Snapshot::unpack(&whole[..cut]).is_err(), "{cut}");
        }
        let huge = with_entry("orders-0/00000000000000000003.log", EntryType::Regular, 1 << 50);
        assert!(unpack_error(&huge).contains("larger than 512 MiB"));
        assert!(check_version(br#"{"version":2}"#).unwrap_err().to_string().contains("version 2"));
    }
}
