//! The log directories of a broker in ZooKeeper mode. They need no formatting, because the broker writes
//! `meta.properties` (version 0) at startup.
//!
//! The broker gets the cluster id from ZooKeeper, and locks and reads the directories. If it has no broker id
//! yet, it generates one in ZooKeeper. Only then does it claim the directories by writing both ids to them.
//!
//! An empty directory may be new, or the mount point of a disk that is not mounted. So each directory gets an
//! id, and ZooKeeper keeps the ids of the broker's last run. If the directories have other ids, the broker first
//! asks ZooKeeper whether it lacks records that only it had.

use std::collections::{BTreeSet, HashSet};
use std::path::Path;

use metadata::config::node::NodeConfig;
use storage::TopicPartition;
use storage::dirs::{DirError, LogDir, MetaProperties, check_versions};
use uuid::Uuid;

use super::{OpenDirs, OpenError, reject, replicas_in, verify_ids};

/// Stands for a directory that was unreadable when the ids were first stored. No directory has this id.
const UNKNOWN_ID: &str = "unknown";

/// The locked directories of a broker that may not know its id yet.
pub(crate) struct UnclaimedDirs {
    opened: Vec<(LogDir, Option<MetaProperties>)>,
    /// The id of each opened directory.
    ids: Vec<OwnId>,
    /// The number of entries in `log.dirs`, including the unreadable ones.
    configured: usize,
}

/// The id that tells a directory from another one at the same path.
struct OwnId {
    text: String,
    /// Whether the directory has had no id so far.
    is_new: bool,
}

/// Locks and reads the directories of `log.dirs`. A directory that cannot be read is left out.
///
/// # Errors
///
/// A directory is in use by another process or is formatted for KRaft mode, or no directory can be read.
pub(crate) fn open(config: &NodeConfig, random_id: impl Fn() -> Uuid) -> Result<UnclaimedDirs, OpenError> {
    let mut opened = Vec::new();
    let mut failure = None;
    for path in &config.log_dirs {
        match open_one(path) {
            Ok(dir) => opened.push(dir),
            Err(OpenError::Dir(DirError::Io(e))) => {
                tracing::error!("Log directory {path} cannot be read. This broker starts without it: {e}");
                failure = Some(DirError::Io(e));
            }
            Err(e) => return Err(e),
        }
    }
    if let Some(e) = failure.filter(|_| opened.is_empty()) {
        return Err(e.into());
    }

    let ids = opened.iter().map(|(dir, _)| match dir.own_id() {
        Some(text) => OwnId { text, is_new: false },
        None => OwnId { text: protocol::base64_id(random_id()), is_new: true },
    });
    Ok(UnclaimedDirs { ids: ids.collect(), opened, configured: config.log_dirs.len() })
}

fn open_one(path: &str) -> Result<(LogDir, Option<MetaProperties>), OpenError> {
    let _wait = broker::DiskWait::at(path);
    check_versions(Path::new(path))?;
    let dir = LogDir::open(Path::new(path))?;
    let properties = dir.meta_properties()?;
    if properties.as_ref().is_some_and(|properties| properties.version != 0) {
        return reject(format!(
            "Found unexpected version in {path}/meta.properties. ZK-based brokers that are not migrating \
             only support version 0. This directory is formatted for KRaft mode. If `minikafka migrate` has \
             converted it, run `minikafka migrate --undo`, which is possible until the first start in KRaft \
             mode."
        ));
    }
    Ok((dir, properties))
}

impl UnclaimedDirs {
    /// The broker id that an earlier run stored in the directories.
    pub(crate) fn broker_id(&self) -> Option<i32> {
        self.opened.iter().find_map(|(_, properties)| properties.as_ref()?.node_id)
    }

    /// Checks that no directory belongs to another broker or cluster.
    ///
    /// # Errors
    ///
    /// One does.
    pub(crate) fn verify(&self, cluster_id: &str, broker_id: i32) -> Result<(), OpenError> {
        for (dir, properties) in &self.opened {
            let Some(properties) = properties else { continue };
            verify_ids(&dir.path().join("meta.properties"), properties, Some(cluster_id), broker_id)?;
        }
        Ok(())
    }

    /// The replicas in the directories, unless these are the directories with the ids of the `last` run.
    ///
    /// In the same directories, a replica without a log is new: the last run ended before it created the log.
    /// The result is also `None` while a directory is unreadable, because the broker then keeps every replica
    /// that it does not find offline.
    pub(crate) fn replicas_after_a_change(&self, last: &BTreeSet<String>) -> Option<HashSet<TopicPartition>> {
        let is_claimed = self.opened.iter().all(|(_, properties)| properties.is_some());
        // Without stored ids, a broker's only directory is known by its `meta.properties`.
        let is_same = if last.is_empty() { self.configured == 1 } else { self.ids_to_store(last) == *last };
        if self.has_unreadable() || (is_claimed && is_same) {
            return None;
        }

        // A directory that has missed the last run lacks the records of that run. One without an id may come
        // from Apache Kafka, or the operator has filled it.
        let is_current = |id: &OwnId| id.is_new || last.is_empty() || last.contains(&id.text);
        let current = self.opened.iter().zip(&self.ids).filter(|(_, id)| is_current(id));

        // A directory that cannot be listed shows no replicas, which is the safe side.
        Some(current.flat_map(|((dir, _), _)| replicas_in(dir).unwrap_or_default()).collect())
    }

    /// The ids that the next run must find. An unreadable directory still holds its replicas, so it stays.
    pub(crate) fn ids_to_store(&self, last: &BTreeSet<String>) -> BTreeSet<String> {
        if self.has_unreadable() && !last.is_empty() {
            let new = self.ids.iter().filter(|id| id.is_new).map(|id| &id.text);
            return last.iter().chain(new).cloned().collect();
        }

        let opened = self.ids.iter().map(|id| id.text.clone());
        opened.chain(self.has_unreadable().then(|| UNKNOWN_ID.to_owned())).collect()
    }

    fn has_unreadable(&self) -> bool {
        self.opened.len() < self.configured
    }

    /// Writes the cluster id, the broker id and the directory's own id to each [verified](Self::verify)
    /// directory. ZooKeeper mode stores no `directory.id`, so `random_id` provides temporary ones, which are
    /// kept only in memory.
    ///
    /// # Errors
    ///
    /// A write fails.
    pub(crate) fn claim(
        self,
        cluster_id: &str,
        broker_id: i32,
        random_id: impl Fn() -> Uuid,
    ) -> Result<OpenDirs, OpenError> {
        // A directory that has filled up or become read-only must not fail the startup. Without an id, it only
        // causes another check.
        for ((dir, _), id) in self.opened.iter().zip(&self.ids).filter(|(_, id)| id.is_new) {
            if let Err(error) = dir.write_own_id(&id.text) {
                tracing::warn!("{error}");
            }
        }

        let mut dirs = Vec::new();
        for (dir, stored) in self.opened {
            let properties = MetaProperties {
                cluster_id: Some(cluster_id.to_owned()),
                node_id: Some(broker_id),
                ..stored.clone().unwrap_or_default()
            };
            if stored.as_ref() != Some(&properties) {
                dir.write_meta_properties(&properties)?;
            }
            dirs.push((dir, properties.directory_id.unwrap_or_else(&random_id)));
        }
        Ok(OpenDirs { cluster_id: cluster_id.to_owned(), dirs, separate_metadata_dir: None, durable: true })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use metadata::config::StaticConfig;

    use super::*;

    fn config(dirs: &[&Path]) -> NodeConfig {
        let dirs: Vec<String> = dirs.iter().map(|dir| dir.display().to_string()).collect();
        let properties = [("zookeeper.connect", "z:1".to_owned()), ("log.dirs", dirs.join(","))];
        let properties: BTreeMap<_, _> =
            properties.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        NodeConfig::new(StaticConfig::new(properties).unwrap()).unwrap()
    }

    fn open(config: &NodeConfig) -> Result<UnclaimedDirs, OpenError> {
        super::open(config, crate::node::random_id)
    }

    /// Starts a broker on `dirs`. Returns the number of replicas that it offers for the check, if it needs one.
    fn start(dirs: &[&Path], last: &mut BTreeSet<String>) -> Option<usize> {
        let dirs = open(&config(dirs)).unwrap();
        let found = dirs.replicas_after_a_change(last);
        *last = dirs.ids_to_store(last);
        dirs.claim("cluster", 1, Uuid::max).unwrap();
        found.map(|found| found.len())
    }

    fn claim(config: &NodeConfig, cluster_id: &str, broker_id: i32) -> Result<OpenDirs, OpenError> {
        let dirs = open(config)?;
        dirs.verify(cluster_id, broker_id)?;
        dirs.claim(cluster_id, broker_id, Uuid::max)
    }

    #[test]
    fn new_emptied_or_removed_directory_is_a_change() {
        let parent = tempfile::tempdir().unwrap();
        let (a, b) = (parent.path().join("a"), parent.path().join("b"));
        let mut last = BTreeSet::new();
        let mut has_changed = |dirs: &[&Path]| start(dirs, &mut last).is_some();

        assert!(has_changed(&[&a]) && !has_changed(&[&a]));
        assert!(has_changed(&[&a, &b]) && !has_changed(&[&a, &b]));
        fs::remove_dir_all(&b).unwrap();
        assert!(has_changed(&[&a, &b]));
        assert!(has_changed(&[&a]) && !has_changed(&[&a]));
    }

    #[test]
    fn logs_of_a_directory_that_has_missed_a_run_do_not_count() {
        let parent = tempfile::tempdir().unwrap();
        let (a, b) = (parent.path().join("a"), parent.path().join("b"));
        fs::create_dir_all(a.join("t-0")).unwrap();
        let mut last = BTreeSet::new();

        assert_eq!(start(&[&a], &mut last), Some(1));
        assert_eq!(start(&[&b], &mut last), Some(0));
        assert_eq!(start(&[&a], &mut last), Some(0));
    }

    #[test]
    fn directory_that_was_unreadable_is_missed_when_it_is_removed() {
        let parent = tempfile::tempdir().unwrap();
        let [a, b, c] = ["a", "b", "c"].map(|name| parent.path().join(name));
        let mut last = BTreeSet::new();
        start(&[&a, &b, &c], &mut last);
        fs::remove_dir_all(&c).unwrap();
        fs::write(&c, "").unwrap();

        for mut last in [last, BTreeSet::new()] {
            assert_eq!(start(&[&a, &b, &c], &mut last), None);
            assert_eq!(start(&[&a, &b], &mut last), Some(0));
        }
    }

    #[test]
    fn broker_id_is_stored_and_checked_at_the_next_startup() {
        let parent = tempfile::tempdir().unwrap();
        let (a, b) = (parent.path().join("a"), parent.path().join("b"));
        let first = config(&[&a]);
        assert_eq!(open(&first).unwrap().broker_id(), None);
        assert_eq!(claim(&first, "cluster", 1001).unwrap().dirs.len(), 1);
        let text = fs::read_to_string(a.join("meta.properties")).unwrap();
        assert_eq!(text, "#\ncluster.id=cluster\nbroker.id=1001\nversion=0\n");

        let both = config(&[&b, &a]);
        assert_eq!(open(&both).unwrap().broker_id(), Some(1001));
        let refused = |cluster_id, broker_id| claim(&both, cluster_id, broker_id).err().unwrap().to_string();
        let file = a.join("meta.properties").display().to_string();
        let why = format!(
            "Invalid cluster.id in: {file}. Expected other, but read cluster. Usually ZooKeeper has lost"
        );
        assert!(refused("other", 1001).starts_with(&why));
        let why = format!("Stored node id 1001 doesn't match previous node id 1 in {file}.");
        assert!(refused("cluster", 1).starts_with(&why));
        assert!(!b.join("meta.properties").exists(), "nothing was written");
        let _held = claim(&both, "cluster", 1001).unwrap();
        assert_eq!(fs::read_to_string(b.join("meta.properties")).unwrap(), text);
        assert!(matches!(open(&first), Err(OpenError::Dir(DirError::Locked(_)))));
    }

    #[test]
    fn zookeeper_mode_rejects_a_kraft_log_directory_and_leaves_it_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let text = "version=1\ncluster.id=cluster\nnode.id=1\n";
        fs::write(dir.path().join("meta.properties"), text).unwrap();
        let refused = open(&config(&[dir.path()])).err().unwrap().to_string();
        assert!(refused.contains("ZK-based brokers") && refused.contains("migrate --undo"), "{refused}");
        assert_eq!(fs::read_to_string(dir.path().join("meta.properties")).unwrap(), text);
    }
}
