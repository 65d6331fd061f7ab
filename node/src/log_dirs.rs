//! Opens a node's log directories: locks them, then checks them against each other and against the
//! configuration (`MetaPropertiesEnsemble`). The `zookeeper` module does this for a broker in ZooKeeper mode.
//!
//! If a directory cannot be read, the node logs an error and starts without it, like Kafka. At least the
//! metadata log directory must be readable. An unformatted directory fails the startup, because it may be the
//! mount point of an unmounted disk, and starting without that disk would lose its data.

pub(crate) mod zookeeper;

use std::path::Path;

use broker::DiskWait;
use metadata::config::node::NodeConfig;
use storage::dirs::{CLUSTER_METADATA_DIR, DirError, LogDir, MetaProperties, check_versions};
use storage::names::{PartitionDir, TopicPartition};
use uuid::Uuid;

/// The remedy for a directory that is not formatted, while others are.
const ONE_MORE_DIRECTORY: &str = "If its disk is not mounted, mount it. If it is new, run `minikafka storage format` with --ignore-formatted.";

/// The directories of a node. All are formatted for this node, and locked.
pub(crate) struct OpenDirs {
    /// Cluster id of all directories.
    pub(crate) cluster_id: String,
    /// The usable directories of `log.dirs`, in order, with their ids.
    pub(crate) dirs: Vec<(LogDir, Uuid)>,
    /// The metadata log directory, if it is not one of `dirs`.
    pub(crate) separate_metadata_dir: Option<(LogDir, Uuid)>,
    /// False for temporary directories, whose files need not be durable.
    pub(crate) durable: bool,
}

impl OpenDirs {
    /// The absolute paths of the `log.dirs` that could not be opened.
    pub(crate) fn unreadable(&self, config: &NodeConfig) -> Vec<String> {
        let paths = config.log_dirs.iter().map(Path::new);
        paths
            .filter(|path| self.dirs.iter().all(|(dir, _)| dir.path() != *path))
            .map(|path| std::path::absolute(path).as_deref().unwrap_or(path).display().to_string())
            .collect()
    }

    /// The `directory.id` of `metadata.log.dir`.
    pub(crate) fn metadata_dir_id(&self, config: &NodeConfig) -> Uuid {
        let is_metadata_dir = |(dir, _): &&(LogDir, Uuid)| dir.path() == Path::new(&config.metadata_log_dir);
        let mut all = self.separate_metadata_dir.iter().chain(&self.dirs);
        all.find(is_metadata_dir).map(|(_, id)| *id).expect("open() fails without the metadata directory")
    }
}

/// Why a node cannot use its directories.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    /// A directory is in use, or a required directory cannot be read.
    #[error(transparent)]
    Dir(#[from] DirError),
    /// The metadata was written by an incompatible release.
    #[error(transparent)]
    Unreadable(#[from] controller::Unreadable),
    /// A directory is not formatted, or it is formatted for another node.
    #[error("{0}")]
    Mismatch(String),
}

/// Opens and checks the directories of `config`. The only data that it writes is a missing `directory.id`,
/// which it takes from `random_id`.
///
/// # Errors
///
/// A directory is in use by another process, or does not belong to this node, or has files of another
/// release.
pub(crate) fn open(config: &NodeConfig, random_id: impl Fn() -> Uuid) -> Result<OpenDirs, OpenError> {
    let mut paths: Vec<&String> = config.log_dirs.iter().collect();
    if !paths.contains(&&config.metadata_log_dir) {
        paths.push(&config.metadata_log_dir);
    }

    // If no directory is formatted, the node is probably new, so explain how to format it. This check does
    // not create missing directories.
    let is_formatted = |path: &&String| {
        let _wait = DiskWait::at(path);
        Path::new(path).join("meta.properties").exists()
    };
    if !paths.iter().any(is_formatted) {
        let paths = paths.iter().map(|path| path.as_str()).collect::<Vec<_>>().join(", ");
        return reject(format!(
            "No readable meta.properties files found. Not formatted: {paths}. If the disk is not mounted, \
             mount it. For a new node, run `minikafka storage format --config FILE --cluster-id ID` first. \
             All nodes of a cluster need the same id, and `minikafka storage random-uuid` generates one. \
             A tutorial that starts ZooKeeper needs the files of `minikafka layout --zookeeper DIR`."
        ));
    }

    // Run the read-only checks before locking, which creates files, so that a rejected directory stays
    // untouched.
    for path in &paths {
        check_formatted(path, config)?;
        check_versions(Path::new(path))?;
    }
    controller::check_readable(Path::new(&config.metadata_log_dir), config.is_controller)?;
    check_migration(config)?;

    // Lock the directories. An IO error is fatal only for the metadata log directory.
    let mut opened: Vec<(&String, LogDir, MetaProperties)> = Vec::new();
    for path in paths {
        match open_formatted(path) {
            Ok((dir, properties)) => opened.push((path, dir, properties)),
            Err(OpenError::Dir(DirError::Io(e))) if *path != config.metadata_log_dir => {
                tracing::error!("Log directory {path} cannot be read. This node starts without it: {e}");
            }
            Err(e) => return Err(e),
        }
    }

    // Assign missing directory ids only after verifying that all directories belong to this node.
    let cluster_id = verify(config, &opened)?;
    let mut all = OpenDirs { cluster_id, dirs: Vec::new(), separate_metadata_dir: None, durable: true };
    for (path, dir, mut properties) in opened {
        let id = match properties.directory_id {
            Some(id) => id,
            None => {
                let id = random_id();
                properties.directory_id = Some(id);
                dir.write_meta_properties(&properties)?;
                id
            }
        };
        if config.log_dirs.contains(path) {
            all.dirs.push((dir, id));
        } else {
            all.separate_metadata_dir = Some((dir, id));
        }
    }
    Ok(all)
}

/// Rejects a controller that is configured for a live migration from ZooKeeper and has no metadata yet. Only
/// Apache Kafka's controller can copy the metadata during a live migration. A minikafka controller would
/// start an empty cluster with the same cluster id.
fn check_migration(config: &NodeConfig) -> Result<(), OpenError> {
    const KEY: &str = "zookeeper.metadata.migration.enable";
    let is_enabled =
        config.properties.original(KEY).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    if !config.is_controller || !is_enabled {
        return Ok(());
    }

    if !controller::has_metadata(Path::new(&config.metadata_log_dir)) {
        return reject(format!(
            "{KEY}=true, but this controller cannot copy the metadata from ZooKeeper, and would start an empty cluster. \
             Use Apache Kafka 3.9 as the controller until the migration is finalized, or run `minikafka migrate`. To join \
             a cluster that is already migrated, remove the property."
        ));
    }
    tracing::warn!(
        "This controller does not write to ZooKeeper, so it cannot serve brokers that are still in ZooKeeper mode"
    );
    Ok(())
}

/// Rejects a directory without `meta.properties` before anything is written to it. An unreadable directory
/// passes, and fails later when it is opened.
fn check_formatted(path: &str, config: &NodeConfig) -> Result<(), OpenError> {
    let _wait = DiskWait::at(path);
    match Path::new(path).join("meta.properties").try_exists() {
        Ok(false) if *path == config.metadata_log_dir => {
            reject(format!("Metadata log directory {path} is not formatted. {ONE_MORE_DIRECTORY}"))
        }
        Ok(false) => Err(not_formatted(path)),
        Ok(true) | Err(_) => Ok(()),
    }
}

fn not_formatted(path: &str) -> OpenError {
    OpenError::Mismatch(format!(
        "No `meta.properties` found in {path} (have you run `kafka-storage.sh` to format the directory?) \
         {ONE_MORE_DIRECTORY}"
    ))
}

fn open_formatted(path: &str) -> Result<(LogDir, MetaProperties), OpenError> {
    let _wait = DiskWait::at(path);
    let dir = LogDir::open(Path::new(path))?;
    let properties = dir.meta_properties()?.ok_or_else(|| not_formatted(path))?;
    Ok((dir, properties))
}

/// The replicas that have a directory in `dir`.
pub(crate) fn replicas_in(dir: &LogDir) -> Result<Vec<TopicPartition>, DirError> {
    let replicas = dir.partition_dirs()?.into_iter().filter_map(|(_, kind)| match kind {
        PartitionDir::Current(partition) => Some(partition),
        _ => None,
    });
    Ok(replicas.collect())
}

pub(crate) fn reject<T>(message: String) -> Result<T, OpenError> {
    Err(OpenError::Mismatch(message))
}

/// Checks that a directory belongs to this node. `file` is its `meta.properties`. `cluster_id` is `None` if
/// the cluster is not known yet.
pub(crate) fn verify_ids(
    file: &Path,
    properties: &MetaProperties,
    cluster_id: Option<&str>,
    node_id: i32,
) -> Result<(), OpenError> {
    let file = file.display();
    if let (Some(expected), Some(read)) = (cluster_id, &properties.cluster_id)
        && expected != read
    {
        // Only ZooKeeper mode writes version 0.
        let advice = if properties.version == 0 {
            "Usually ZooKeeper has lost its data, for example because its dataDir or dataLogDir was not on a volume, or \
             zookeeper.connect names another ensemble or chroot. Correct zookeeper.connect, or restore ZooKeeper's data. \
             To start a new cluster without the old records instead, empty the log directories."
        } else {
            "The directory was formatted for another cluster. Check log.dirs and the mounted volumes. To use the \
             directory without its old records, empty it and format it with this cluster's id."
        };
        return reject(format!(
            "Invalid cluster.id in: {file}. Expected {expected}, but read {read}. {advice}"
        ));
    }

    if let Some(stored) = properties.node_id
        && stored != node_id
    {
        return reject(format!(
            "Stored node id {stored} doesn't match previous node id {node_id} in {file}. If you moved your data, make \
             sure your configured node id matches. If you intend to create a new node, you should remove all data in \
             your data directories."
        ));
    }
    Ok(())
}

/// Checks the properties like `MetaPropertiesEnsemble.verify`. Returns the cluster id.
fn verify(config: &NodeConfig, opened: &[(&String, LogDir, MetaProperties)]) -> Result<String, OpenError> {
    let mut cluster_id: Option<&String> = None;
    let mut ids: Vec<Uuid> = Vec::new();
    for (path, _, properties) in opened {
        // Version 0 without a directory id means ZooKeeper mode. Apache Kafka's migration adds a directory
        // id but keeps version 0, to allow a rollback.
        if properties.version == 0 && properties.directory_id.is_none() {
            return reject(format!(
                "Found unexpected version in {path}/meta.properties. This node runs in KRaft mode, but the \
                 directory belongs to a broker in ZooKeeper mode. Use `minikafka migrate` to convert the \
                 cluster to KRaft mode."
            ));
        }

        // All directories must have the same cluster id and node id, and distinct directory ids.
        let file = Path::new(path).join("meta.properties");
        verify_ids(&file, properties, cluster_id.map(String::as_str), config.node_id)?;
        cluster_id = cluster_id.or(properties.cluster_id.as_ref());
        if let Some(id) = properties.directory_id {
            if ids.contains(&id) {
                let id = protocol::base64_id(id);
                return reject(format!("Found duplicate directory.id {id} in {path}/meta.properties."));
            }
            ids.push(id);
        }

        // A metadata log in another directory suggests that `metadata.log.dir` was changed without moving the
        // log.
        if **path != config.metadata_log_dir && Path::new(path).join(CLUSTER_METADATA_DIR).exists() {
            return reject(format!(
                "Found unexpected metadata location in data directory `{path}/{CLUSTER_METADATA_DIR}` (the \
                 configured metadata directory is {}).",
                config.metadata_log_dir
            ));
        }
    }

    match cluster_id {
        Some(id) => Ok(id.clone()),
        None => reject("No readable meta.properties files found.".to_owned()),
    }
}
