//! An index of the stray directories that could be restored as replicas. A stray is a log that was set aside
//! because the metadata did not assign it to this broker ([`super::strays`]).

use std::collections::HashMap;
use std::fs;
use std::path::PathBuf;

use metadata::local::LocalPartition;
use storage::dirs::read_partition_metadata;
use storage::leader_epochs::{LEADER_EPOCH_FILE, LeaderEpochs};
use storage::names::FileKind;
use uuid::Uuid;

/// A stray directory that contains records, and so could become a replica's log again.
#[derive(Clone, Debug)]
pub(super) struct Stray {
    pub(super) log_dir: usize,
    pub(super) path: PathBuf,
    topic_id: Uuid,
    partition: i32,
    pub(super) latest_epoch: Option<i32>,
}

impl Stray {
    /// Reads the topic id and the latest leader epoch from the stray directory at `path`. Returns `None` if
    /// the partition directory has no topic id or no records, because it cannot be restored then.
    pub(super) fn read(log_dir: usize, path: PathBuf, partition: i32) -> Option<Self> {
        let topic_id = read_partition_metadata(&path).ok()??;
        let has_records = fs::read_dir(&path).ok()?.flatten().any(|file| {
            let kind = file.file_name().to_str().and_then(FileKind::parse);
            matches!(kind, Some((FileKind::Log, _)))
                && fs::metadata(file.path()).is_ok_and(|file| file.len() > 0)
        });

        let epochs = fs::read_to_string(path.join(LEADER_EPOCH_FILE)).unwrap_or_default();
        let latest = LeaderEpochs::parse(&epochs).ok().and_then(|epochs| epochs.latest());
        let latest_epoch = latest.map(|entry| entry.epoch);
        has_records.then_some(Self { log_dir, path, topic_id, partition, latest_epoch })
    }
}

/// The stray directories, by topic id and partition.
#[derive(Default)]
pub(super) struct Strays(HashMap<(Uuid, i32), Vec<Stray>>);

impl Strays {
    pub(super) fn add(&mut self, stray: Stray) {
        self.0.entry((stray.topic_id, stray.partition)).or_default().push(stray);
    }

    pub(super) fn remove(&mut self, local: &LocalPartition) {
        self.0.remove(&(local.topic_id, local.partition));
    }

    pub(super) fn paths_in(&self, log_dir: usize) -> Vec<PathBuf> {
        self.0
            .values()
            .flatten()
            .filter(|stray| stray.log_dir == log_dir)
            .map(|stray| stray.path.clone())
            .collect()
    }

    pub(super) fn of(&self, local: &LocalPartition) -> Vec<Stray> {
        self.0.get(&(local.topic_id, local.partition)).cloned().unwrap_or_default()
    }
}
