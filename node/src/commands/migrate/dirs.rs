//! A node's directories during the conversion between ZooKeeper mode and KRaft mode.
//!
//! The version of `meta.properties` determines the mode: 0 for ZooKeeper and 1 for KRaft. A node starts only
//! if all its directories have the same version. An interrupted conversion can leave a mix of versions, and
//! the node then cannot start in either mode until the command is run again.

use std::fs;
use std::path::Path;

use metadata::config::node::NodeConfig;
use storage::StorageError;
use storage::dirs::{CLUSTER_METADATA_DIR, DirError, LogDir, MetaProperties, remove_dir};

use crate::commands::format::directories;
use crate::log_dirs::{OpenError, reject, verify_ids};

/// The directories of a stopped node. Those that have a `meta.properties` are locked.
pub(super) struct Dirs<'a>(Vec<(&'a str, Option<(LogDir, MetaProperties)>)>);

impl<'a> Dirs<'a> {
    /// Locks the directories.
    ///
    /// # Errors
    ///
    /// A directory is in use or cannot be read, or it has a metadata log.
    pub(super) fn open(config: &'a NodeConfig) -> Result<Self, OpenError> {
        let mut all = Vec::new();
        for path in directories(config) {
            if !Path::new(path).exists() {
                all.push((path, None));
                continue;
            }
            let dir = LogDir::open(Path::new(path))?;
            if has_started(Path::new(path)).map_err(DirError::from)? {
                return reject(format!(
                    "{path} has a metadata log. The node has started in KRaft mode, and its records may \
                     have changed since then: neither `migrate` nor `migrate --undo` is possible now."
                ));
            }
            let properties = dir.meta_properties()?;
            all.push((path, properties.map(|properties| (dir, properties))));
        }
        Ok(Self(all))
    }

    /// Checks that the directories belong to this cluster, and to the node `node_id` if that is known.
    pub(super) fn verify(&self, cluster_id: &str, node_id: Option<i32>) -> Result<(), OpenError> {
        for (path, found) in &self.0 {
            let Some((_, properties)) = found else { continue };
            if let Some(read) = properties.cluster_id.as_ref().filter(|read| *read != cluster_id) {
                return reject(format!(
                    "{path} belongs to the cluster {read}, but --zookeeper points to the cluster \
                     {cluster_id}. Check the chroot path."
                ));
            }
            let node_id = node_id.or(properties.node_id).unwrap_or(-1);
            verify_ids(&Path::new(path).join("meta.properties"), properties, Some(cluster_id), node_id)?;
        }
        Ok(())
    }

    /// All paths.
    pub(super) fn paths(&self) -> Vec<&'a str> {
        self.0.iter().map(|(path, _)| *path).collect()
    }

    /// Whether a broker has used the directory.
    pub(super) fn is_known(&self, path: &str) -> bool {
        self.0.iter().any(|(known, found)| *known == path && found.is_some())
    }

    /// The directories in `log.dirs` that a broker has used.
    pub(super) fn logs<'b>(&'b self, config: &'b NodeConfig) -> impl Iterator<Item = &'b LogDir> {
        let is_of_logs = |path: &str| config.log_dirs.iter().any(|of_logs| of_logs == path);
        self.0
            .iter()
            .filter(move |(path, _)| is_of_logs(path))
            .filter_map(|(_, found)| Some(&found.as_ref()?.0))
    }

    /// Removes the metadata log directory that an earlier or interrupted conversion has left.
    ///
    /// # Errors
    ///
    /// A file cannot be removed.
    pub(super) fn remove_metadata(&self) -> Result<(), StorageError> {
        self.paths().iter().try_for_each(|path| remove_dir(&Path::new(path).join(CLUSTER_METADATA_DIR)))
    }

    /// Converts the directories to ZooKeeper mode. Returns the paths of those that were in KRaft mode.
    ///
    /// # Errors
    ///
    /// A file cannot be written or removed.
    pub(super) fn convert_back(self) -> Result<Vec<&'a str>, DirError> {
        self.remove_metadata()?;
        let mut converted = Vec::new();
        for (path, found) in self.0 {
            let Some((dir, properties)) = found.filter(|(_, properties)| properties.version != 0) else {
                continue;
            };
            remove_file(&Path::new(path).join(controller::kraft::format::BOOTSTRAP_FILE))?;
            dir.write_meta_properties(&MetaProperties { version: 0, directory_id: None, ..properties })?;
            converted.push(path);
        }
        Ok(converted)
    }
}

/// Whether the node has started in KRaft mode. Until then, the metadata log directory contains at most the
/// snapshot that was migrated from ZooKeeper.
fn has_started(path: &Path) -> Result<bool, StorageError> {
    let metadata_dir = path.join(CLUSTER_METADATA_DIR);
    if !metadata_dir.exists() {
        return Ok(false);
    }
    let entries = fs::read_dir(&metadata_dir).map_err(StorageError::of("list", &metadata_dir))?;
    // Ignore snapshots, and hidden files such as the `.DS_Store` that the macOS Finder creates.
    let is_of_log = |name: &str| !name.contains(".checkpoint") && !name.starts_with('.');
    Ok(entries.flatten().any(|entry| is_of_log(&entry.file_name().to_string_lossy())))
}

fn remove_file(path: &Path) -> Result<(), StorageError> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(StorageError::of("remove", path)(e)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use metadata::config::StaticConfig;

    use super::*;

    #[test]
    fn cluster_id_mismatch_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("meta.properties"), "version=0\nbroker.id=1\ncluster.id=own\n").unwrap();
        let path = dir.path().display().to_string();
        let keys = [("zookeeper.connect", "z:1"), ("log.dirs", &path)];
        let keys: BTreeMap<_, _> =
            keys.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let config = NodeConfig::new(StaticConfig::new(keys).unwrap()).unwrap();
        let dirs = Dirs::open(&config).unwrap();
        assert!(dirs.verify("own", Some(1)).is_ok());
        let refused = dirs.verify("other", Some(1)).unwrap_err().to_string();
        assert!(refused.contains("cluster own") && refused.contains("--zookeeper"), "{refused}");
    }
}
