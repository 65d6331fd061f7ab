//! Tests that idle replicas cause no work, and that logs left unopened at startup are still checked later.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::records::{PartitionChangeRecord, PartitionRecord, Record, RemoveTopicRecord};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use storage::AppendOrigin;
use storage::dirs::{Checkpoint, LogDir};

use super::load::OPENED_AT_ONCE;
use super::tests::{apply, id_of_dir, manager, topic};
use super::*;
use crate::replica::partition::tests::settings_source;
use crate::replica::rules::leadership::FollowerFetch;
use crate::replica::rules::{Acks, Input};

fn temp_dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap_or_else(|_| tempfile::tempdir().unwrap())
}

/// A topic in the first directory.
fn wide_topic(id: u128, partitions: usize, replicas: &[i32]) -> Vec<Record> {
    let [name, Record::Partition(first)] = topic(id, 0) else { panic!("a topic and its partition") };
    let directories = vec![id_of_dir(0); replicas.len()];
    let first = PartitionRecord { replicas: replicas.to_vec(), isr: replicas.to_vec(), directories, ..first };
    let partition = |at| Record::Partition(PartitionRecord { partition_id: at as i32, ..first.clone() });
    std::iter::once(name).chain((0..partitions).map(partition)).collect()
}

fn removal(id: u128) -> [Record; 1] {
    [Record::RemoveTopic(RemoveTopicRecord { topic_id: Uuid::from_u128(id) })]
}

fn append(partition: &Partition) -> i64 {
    let mut batch = BatchBuilder::new(0);
    batch.push_pair(0, None, Some(b"v"));
    let mut state = partition.lock();
    partition
        .append_as_leader(&mut state, &mut batch.build(), AppendOrigin::Client, Acks::All, 0)
        .unwrap()
        .info
        .first_offset
}

/// Returns the number of replicas that stay active.
fn settle(replicas: &ReplicaManager) -> usize {
    (0..2).for_each(|_| replicas.find_idle());
    replicas.active().len()
}

/// The inode numbers of the checkpoint files. A write replaces the file, so a changed number reveals it.
fn inodes(replicas: &ReplicaManager) -> [u64; 4] {
    let path = replicas.dirs[0].dir.path();
    Checkpoint::ALL.map(|kind| fs::metadata(path.join(kind.file_name())).unwrap().ino())
}

fn on_disk(replicas: &ReplicaManager, kind: Checkpoint, name: &TopicPartition) -> Option<i64> {
    replicas.dirs[0].dir.read_checkpoint(kind).unwrap().get(name).copied()
}

#[test]
fn checkpoint_writes_skip_idle_replicas() {
    let root = temp_dir();
    let (replicas, _inlets) = manager(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &wide_topic(1, 20, &[1]));
    replicas.write_checkpoints();
    assert_eq!((replicas.active().len(), settle(&replicas)), (20, 0));
    let [hot, idle] = [3, 4].map(|at| replicas.by_name("t1", at).unwrap());
    // Hold the idle replica's lock. A checkpoint write that looked at this replica would block on it.
    let _held = idle.lock();
    let write_all = || Checkpoint::ALL.into_iter().for_each(|kind| replicas.write_checkpoint(kind));
    let before = inodes(&replicas);
    write_all();
    assert_eq!(inodes(&replicas), before);

    (0..2).for_each(|offset| assert_eq!(append(&hot), offset));
    hot.lock().log.advance_log_start(1);
    assert_eq!(replicas.active().len(), 1);
    replicas.write_checkpoint(Checkpoint::HighWatermark);
    assert_eq!(on_disk(&replicas, Checkpoint::HighWatermark, &hot.name), Some(2));
    assert_eq!(on_disk(&replicas, Checkpoint::HighWatermark, &idle.name), Some(0));
    assert_eq!(settle(&replicas), 0);
    assert_eq!(hot.log_start_on_disk(&hot.lock()), 0);
    write_all();
    assert_eq!(on_disk(&replicas, Checkpoint::LogStart, &hot.name), Some(1), "it was idle before the write");
    assert_eq!(hot.log_start_on_disk(&hot.lock()), 1);
    assert_eq!(append(&hot), 2);
}

#[test]
fn leader_does_not_become_idle_until_its_followers_have_caught_up() {
    let root = temp_dir();
    let (replicas, _inlets) = manager(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &wide_topic(1, 1, &[1, 2]));
    let partition = replicas.by_name("t1", 0).unwrap();
    for offset in 0..2 {
        assert_eq!(settle(&replicas), 1, "the follower may have to leave the ISR");
        let fetch = FollowerFetch { id: 2, offset, log_start_offset: 0, broker_epoch: -1, has_space: true };
        partition.notify(Input::FollowerFetched(fetch));
        assert_eq!(settle(&replicas), 0);
        append(&partition);
    }
}

/// The entries stay until the file's next write, or until a topic with the same name is created.
#[test]
fn checkpoint_entries_of_a_deleted_topic_are_removed_lazily() {
    let root = temp_dir();
    let (replicas, _inlets) = manager(root.path());
    let mut image = MetadataImage::empty();
    apply(&replicas, &mut image, &[topic(1, 0), topic(2, 0)].concat());
    let [first, second] = ["t1", "t2"].map(|name| replicas.by_name(name, 0).unwrap());
    [&first, &second].into_iter().for_each(|partition| assert_eq!(append(partition), 0));
    replicas.write_checkpoints();
    let before = inodes(&replicas);
    apply(&replicas, &mut image, &[removal(1), removal(2)].concat());
    apply(&replicas, &mut image, &topic(3, 0));
    assert_eq!(inodes(&replicas), before);
    apply(&replicas, &mut image, &topic(1, 0));
    assert_eq!(on_disk(&replicas, Checkpoint::HighWatermark, &first.name), None);
    replicas.write_checkpoint(Checkpoint::HighWatermark);
    assert_eq!(on_disk(&replicas, Checkpoint::HighWatermark, &second.name), None);
}

/// The number of logs that stay unopened when a node starts on a directory that [`stopped`] has prepared.
const LEFT: usize = 30;

/// Opens the urgent logs of a node with one directory, as the broker does before it registers.
fn load(root: &Path, image: &MetadataImage) -> (ReplicaManager, TaskReceivers) {
    let dirs = vec![DirState::new(LogDir::open(root).unwrap(), id_of_dir(0))];
    let settings = Arc::new(settings_source());
    let config = settings.default_topic().log;
    let mut loaded = load::load_logs(&dirs, &config, true);
    loaded.open_urgent(&dirs, &config, image, 1);
    let (task_senders, task_receivers) = channels();
    let metadata = Arc::new(MetadataCache::new(1, "", ""));
    (ReplicaManager::new(1, dirs, loaded, metadata, settings, task_senders), task_receivers)
}

fn start(root: &Path, image: &MetadataImage) -> (ReplicaManager, TaskReceivers) {
    let (replicas, task_receivers) = load(root, image);
    replicas.apply(&MetadataDelta::between(MetadataImage::empty(), image.clone()), &replicas.begin_attempt());
    replicas.shared.metadata.publish(Arc::new(image.clone()));
    (replicas, task_receivers)
}

fn stop(replicas: ReplicaManager) {
    replicas.all().iter().for_each(|partition| partition.lock().log.close().unwrap());
    replicas.write_last_checkpoints();
    replicas.dirs[0].dir.write_clean_shutdown(7).unwrap();
}

/// Fills a directory with many logs of topic 1, each with one record, and shuts the node down cleanly.
fn stopped(root: &Path, assigned: &[i32]) -> MetadataImage {
    // A few such tests together exceed the usual soft limit of 1,024 open files, which a node raises too.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(maximum.unwrap_or(10_240)), maximum });

    let mut delta = MetadataDelta::new(MetadataImage::empty());
    delta.replay_all(&wide_topic(1, OPENED_AT_ONCE + LEFT, assigned)).unwrap();
    let (replicas, _inlets) = start(root, delta.after());
    replicas.all().iter().for_each(|partition| assert_eq!(append(partition), 0));
    stop(replicas);
    delta.after().clone()
}

fn unopened(replicas: &ReplicaManager) -> Vec<TopicPartition> {
    let names = (0..OPENED_AT_ONCE + LEFT).map(|at| TopicPartition::new("t1", at as i32));
    names.filter(|name| replicas.hosted_as(name).is_none()).collect()
}

fn first_segment(replicas: &ReplicaManager, name: &TopicPartition) -> PathBuf {
    replicas.dirs[0].dir.partition_path(name).join("00000000000000000000.log")
}

#[test]
fn log_left_unopened_at_startup_is_opened_and_checked_on_first_use() {
    let root = temp_dir();
    let image = stopped(root.path(), &[1]);
    stop(start(root.path(), &image).0);
    let (replicas, _inlets) = start(root.path(), &image);
    let names = unopened(&replicas);
    assert_eq!((names.len(), replicas.count()), (LEFT, OPENED_AT_ONCE + LEFT));
    assert_eq!(append(&replicas.by_name("t1", names[0].partition).unwrap()), 1);
    let segment = first_segment(&replicas, &names[1]);
    fs::write(&segment, "").unwrap();
    assert_eq!(replicas.by_id(Uuid::from_u128(1), names[1].partition).unwrap().high_watermark(), 0);
    assert_eq!(unopened(&replicas), names[2..]);
    replicas.write_checkpoints();
    for kind in [Checkpoint::RecoveryPoint, Checkpoint::HighWatermark] {
        assert_eq!(on_disk(&replicas, kind, &names[2]), Some(1));
    }
    replicas.open_unopened(|| true);
    assert!(unopened(&replicas).is_empty() && !replicas.has_unopened());
    assert!(replicas.all().iter().all(|partition| partition.lock().is_leader()));
}

#[test]
fn replicated_log_is_checked_before_the_broker_registers() {
    let root = temp_dir();
    let image = stopped(root.path(), &[1, 2]);
    let dirs = [DirState::new(LogDir::open(root.path()).unwrap(), id_of_dir(0))];
    let config = settings_source().default_topic().log;
    let mut loaded = load::load_logs(&dirs, &config, true);
    assert_eq!(loaded.previous_broker_epoch(), 7);
    let late = loaded.unopened.values().next().unwrap();
    fs::write(late.path.join("00000000000000000000.log"), "").unwrap();
    loaded.open_urgent(&dirs, &config, &image, 1);
    assert_eq!((loaded.unopened.len(), loaded.previous_broker_epoch()), (0, -1));
}

#[test]
fn metadata_changes_apply_to_unopened_logs() {
    let root = temp_dir();
    let mut image = stopped(root.path(), &[1]);
    let (replicas, _inlets) = start(root.path(), &image);
    let names = unopened(&replicas);
    let change = |name: &TopicPartition| PartitionChangeRecord {
        topic_id: Uuid::from_u128(1),
        partition_id: name.partition,
        ..PartitionChangeRecord::default()
    };
    let leaderless = PartitionChangeRecord { leader: -1, ..change(&names[0]) };
    let directories = Some(vec![id_of_dir(0); 2]);
    let shared = PartitionChangeRecord { replicas: Some(vec![1, 2]), directories, ..change(&names[1]) };
    apply(&replicas, &mut image, &[leaderless, shared].map(Record::PartitionChange));
    assert!(replicas.hosted_as(&names[0]).is_none());
    assert!(!replicas.by_name("t1", names[0].partition).unwrap().lock().is_leader());
    assert_eq!(replicas.hosted_as(&names[1]).unwrap().lock().replicas[..], [1, 2]);
    apply(&replicas, &mut image, &removal(1));
    assert_eq!(replicas.count(), 0);
    assert!(!first_segment(&replicas, &names[2]).exists());
}

/// The log is not modified.
#[test]
fn lazily_opened_log_in_an_unknown_format_takes_its_directory_offline() {
    let root = temp_dir();
    let image = stopped(root.path(), &[1]);
    let (replicas, _inlets) = start(root.path(), &image);
    let name = &unopened(&replicas)[0];
    let segment = first_segment(&replicas, name);
    let mut bytes = fs::read(&segment).unwrap();
    bytes[16] = 3;
    fs::write(&segment, &bytes).unwrap();
    assert_eq!(replicas.by_name("t1", name.partition).err(), Some(ErrorCode::KAFKA_STORAGE_ERROR));
    assert!(replicas.dirs[0].is_offline());
    assert_eq!(fs::read(&segment).unwrap(), bytes);

    let other = &unopened(&replicas)[1];
    assert_eq!(replicas.by_name("t1", other.partition).err(), Some(ErrorCode::KAFKA_STORAGE_ERROR));
}

#[test]
fn unopened_log_becomes_a_stray_if_its_topic_is_gone_from_the_first_metadata() {
    let root = temp_dir();
    let image = stopped(root.path(), &[1]);
    let (replicas, _inlets) = load(root.path(), &image);

    apply(&replicas, &mut MetadataImage::empty(), &topic(2, 0));

    let names = fs::read_dir(root.path()).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().ends_with("-stray")).count(), LEFT);
    assert!(!replicas.has_unopened());
}

/// With 100,000 partitions, each byte here costs a tenth of a megabyte.
#[test]
fn partition_struct_stays_within_its_size_budget() {
    assert!(size_of::<Partition>() <= 1160, "{} bytes", size_of::<Partition>());
}
