//! Checks and prepares a broker's replica directories for the migration. No in-sync replica's directory may
//! be missing. Each directory also needs its topic id, because Apache Kafka in KRaft mode treats a log
//! without one as a stray log, which belongs to no topic.

use std::collections::BTreeSet;
use std::path::PathBuf;

use metadata::image::MetadataImage;
use metadata::zookeeper::migration::derived_topic_id;
use storage::dirs::{
    DirError, LogDir, read_partition_metadata, remove_partition_metadata, write_partition_metadata,
};
use storage::names::{PartitionDir, TopicPartition};

use crate::log_dirs::replicas_in;

/// The maximum number of partitions listed in a message.
const MAX_PARTITIONS_IN_MESSAGE: usize = 5;

/// Returns the partitions that have `broker` in their ISR according to ZooKeeper, but no directory in `dirs`.
///
/// A replica outside the ISR may lack a directory, because other replicas have its records.
///
/// # Errors
///
/// A log directory cannot be read, or contains a subdirectory that is not Kafka's.
pub(super) fn missing<'a>(
    image: &MetadataImage,
    broker: i32,
    dirs: impl IntoIterator<Item = &'a LogDir>,
) -> Result<Vec<TopicPartition>, DirError> {
    let mut found = BTreeSet::new();
    for dir in dirs {
        found.extend(replicas_in(dir)?);
    }

    let mut missing = Vec::new();
    for topic in image.topics.iter() {
        for (id, partition) in &topic.partitions {
            // At partition epoch 0, no controller has initialized the partition. It never had a leader, so a
            // missing directory loses no records.
            let has_begun = partition.partition_epoch > 0;
            let name = TopicPartition::new(&topic.name, *id);
            if has_begun && partition.isr.contains(&broker) && !found.contains(&name) {
                missing.push(name);
            }
        }
    }
    missing.sort();
    Ok(missing)
}

/// Writes the topic id into each replica directory that lacks one.
///
/// # Errors
///
/// A file cannot be read or written.
pub(super) fn write_missing_ids<'a>(
    image: &MetadataImage,
    dirs: impl IntoIterator<Item = &'a LogDir>,
) -> Result<(), DirError> {
    for dir in dirs {
        for (path, partition) in replicas(dir)? {
            let Some(topic) = image.topics.by_name(&partition.topic) else { continue };
            if read_partition_metadata(&path)?.is_none() {
                write_partition_metadata(&path, topic.id)?;
            }
        }
    }
    Ok(())
}

/// Removes the topic ids that the migration derived from topic names, because ZooKeeper mode may later assign
/// different ids to those topics.
///
/// # Errors
///
/// A file cannot be read or removed.
pub(super) fn remove_derived_ids<'a>(dirs: impl IntoIterator<Item = &'a LogDir>) -> Result<(), DirError> {
    for dir in dirs {
        for (path, partition) in replicas(dir)? {
            if read_partition_metadata(&path)? == Some(derived_topic_id(&partition.topic)) {
                remove_partition_metadata(&path)?;
            }
        }
    }
    Ok(())
}

/// Returns the directories of current replicas, and of future replicas that are moving between log
/// directories.
fn replicas(dir: &LogDir) -> Result<Vec<(PathBuf, TopicPartition)>, DirError> {
    let dirs = dir.partition_dirs()?.into_iter();
    let replicas = dirs.filter_map(|(path, kind)| match kind {
        PartitionDir::Current(partition) | PartitionDir::Future(partition) => Some((path, partition)),
        PartitionDir::Deleted | PartitionDir::Stray(_) => None,
    });
    Ok(replicas.collect())
}

/// Lists the first few partitions, followed by the number of remaining ones.
pub(super) fn summarize(partitions: &[TopicPartition]) -> String {
    let named: Vec<String> =
        partitions.iter().take(MAX_PARTITIONS_IN_MESSAGE).map(ToString::to_string).collect();
    let more = partitions.len() - named.len();
    let more = if more == 0 { String::new() } else { format!(" and {more} more") };
    named.join(", ") + &more
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use metadata::partition::LeaderRecoveryState;
    use metadata::zookeeper::migration::to_kraft;
    use metadata::zookeeper::znode::{Assignment, PartitionStateZnode, TopicZnode};
    use metadata::zookeeper::{Tree, Znode};

    use super::*;

    /// A topic without an id. Its partitions are on the brokers 1 and 2, and have these in-sync sets.
    fn image(in_sync: &[Option<&[i32]>]) -> MetadataImage {
        let mut tree = Tree::default();
        let assignment = Assignment { replicas: vec![1, 2], ..Assignment::default() };
        let partitions: BTreeMap<_, _> = (0..).zip(in_sync).map(|(id, _)| (id, assignment.clone())).collect();
        let topic = TopicZnode { topic_id: None, partitions };
        tree.put("/brokers/topics/t", Znode { data: topic.encode(), ..Znode::default() });
        for (id, isr) in in_sync.iter().enumerate() {
            let Some(isr) = isr else { continue };
            let state = PartitionStateZnode {
                leader: isr[0],
                leader_epoch: 0,
                controller_epoch: 1,
                isr: isr.to_vec(),
                leader_recovery_state: LeaderRecoveryState::Recovered,
            };
            let path = format!("/brokers/topics/t/partitions/{id}/state");
            tree.put(path, Znode { data: state.encode(), ..Znode::default() });
        }
        to_kraft(&tree).unwrap().image
    }

    #[test]
    fn replicas_in_an_omitted_log_directory_are_reported_missing() {
        let parent = tempfile::tempdir().unwrap();
        let [a, b] = ["a", "b"].map(|name| LogDir::open(&parent.path().join(name)).unwrap());
        fs::create_dir(a.path().join("t-0")).unwrap();
        fs::create_dir(b.path().join("t-1")).unwrap();
        // Partition 2 is on the other broker, and nobody has begun with partition 3.
        let image = image(&[Some(&[1, 2]), Some(&[1]), Some(&[2]), None]);
        assert_eq!(missing(&image, 1, [&a, &b]).unwrap(), []);
        let lost = missing(&image, 1, [&a]).unwrap();
        assert_eq!(summarize(&lost), "t-1");
        assert_eq!(missing(&image, 3, []).unwrap(), []);
        let many: Vec<_> = (0..7).map(|id| TopicPartition::new("t", id)).collect();
        assert_eq!(summarize(&many), "t-0, t-1, t-2, t-3, t-4 and 2 more");
    }

    #[test]
    fn migration_writes_missing_topic_ids_and_undo_removes_them() {
        let parent = tempfile::tempdir().unwrap();
        let dir = LogDir::open(parent.path()).unwrap();
        let ids = || {
            ["t-0", "t-1", "gone-0"].map(|name| read_partition_metadata(&parent.path().join(name)).unwrap())
        };
        ["t-0", "t-1", "gone-0"].iter().for_each(|name| fs::create_dir(parent.path().join(name)).unwrap());
        let known = uuid::Uuid::from_u128(7 << 70);
        write_partition_metadata(&parent.path().join("t-1"), known).unwrap();
        let image = image(&[Some(&[1]), Some(&[1])]);
        let id = image.topics.by_name("t").unwrap().id;
        write_missing_ids(&image, [&dir]).unwrap();
        assert_eq!(ids(), [Some(id), Some(known), None]);
        remove_derived_ids([&dir]).unwrap();
        assert_eq!(ids(), [None, Some(known), None]);
    }
}
