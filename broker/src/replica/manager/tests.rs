//! Tests of the replica manager with directories that do not respond, or that ignore letter case.

use std::path::{Path, PathBuf};

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use protocol::records::{PartitionRecord, Record, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord};
use storage::dirs::{Checkpoint, LogDir};

use super::*;
use crate::replica::partition::tests::settings_source;
use crate::replica::rules::Acks;
use crate::replica::stall_detector::CHECK_INTERVAL;

/// A manager with two empty directories on node 1.
pub(super) fn manager(root: &Path) -> (ReplicaManager, TaskReceivers) {
    let dir = |at: u128| DirState::new(LogDir::open(&root.join(at.to_string())).unwrap(), id_of_dir(at));
    let dirs = vec![dir(0), dir(1)];
    let settings = Arc::new(settings_source());
    let loaded = load::load_logs(&dirs, &settings.default_topic().log, false);
    let (task_senders, task_receivers) = channels();
    let metadata = Arc::new(MetadataCache::new(1, "", ""));
    (ReplicaManager::new(1, dirs, loaded, metadata, settings, task_senders), task_receivers)
}

pub(super) fn id_of_dir(at: u128) -> Uuid {
    Uuid::from_u128(1000 + at)
}

/// A topic with one partition in one of the directories.
pub(super) fn topic(id: u128, log_dir: u128) -> [Record; 2] {
    let topic_id = Uuid::from_u128(id);
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id,
        replicas: vec![1],
        isr: vec![1],
        leader: 1,
        leader_epoch: 0,
        partition_epoch: 0,
        directories: vec![id_of_dir(log_dir)],
        ..PartitionRecord::default()
    };
    let name = format!("t{id}").as_str().into();
    [Record::Topic(TopicRecord { name, topic_id }), Record::Partition(partition)]
}

pub(super) fn apply(replicas: &ReplicaManager, image: &mut MetadataImage, records: &[Record]) {
    let mut delta = MetadataDelta::new(image.clone());
    delta.replay_all(records).unwrap();
    replicas.apply(&delta, &replicas.begin_attempt());
    *image = delta.after().clone();
}

#[test]
fn follower_of_a_changed_partition_reports_a_loss_only_if_the_partition_is_older_than_the_process() {
    let registration = [Record::RegisterBroker(RegisterBrokerRecord { broker_id: 1, ..Default::default() })];
    let [topic, Record::Partition(created)] = topic(1, 0) else { unreachable!() };
    let (replicas, isr, directories) = (vec![2, 1], vec![2, 1], vec![id_of_dir(7), id_of_dir(0)]);
    let changed = PartitionRecord { replicas, isr, directories, leader: 2, partition_epoch: 1, ..created };
    let creation = [topic, Record::Partition(changed)];

    let reports_loss = |deltas: &[&[Record]]| {
        let root = tempfile::tempdir().unwrap();
        let (replicas, mut receivers) = manager(root.path());
        let mut image = MetadataImage::empty();
        deltas.iter().for_each(|records| apply(&replicas, &mut image, records));
        receivers.assignments.try_recv().is_ok_and(|report| report.dir == metadata::directory::LOST)
    };

    assert!(!reports_loss(&[&registration, &creation]));
    assert!(reports_loss(&[&[&creation[..], &registration].concat()]));
}

#[test]
fn checkpoints_skip_a_stalled_directory() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = manager(root.path());
    let _hangs = replicas.stall_detector().enter(1);
    (0..60).for_each(|_| drop(replicas.stall_detector().check(CHECK_INTERVAL)));
    replicas.write_checkpoints();
    for kind in Checkpoint::ALL {
        let has_checkpoint = |at: &str| root.path().join(at).join(kind.file_name()).exists();
        assert!(has_checkpoint("0") && !has_checkpoint("1"));
    }
}

#[test]
fn hung_log_dir_move_stalls_only_the_target_directory() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = manager(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &topic(1, 0));
    let partition = replicas.by_id(Uuid::from_u128(1), 0).unwrap();
    let mut state = partition.lock_unless_offline().unwrap();
    partition.write_elsewhere(&mut state, 1, |_| {
        (0..60).for_each(|_| drop(replicas.stall_detector().check(CHECK_INTERVAL)));
        assert!(!replicas.stall_detector().is_stalled(0) && replicas.stall_detector().is_stalled(1));
        assert!(partition.lock_unless_stalled().is_none());
        replicas.dir_failed(1, &"it does not respond");
        assert!(partition.is_offline(), "its lock is not free before the directory responds");
    });
    (0..60).for_each(|_| drop(replicas.stall_detector().check(CHECK_INTERVAL)));
    assert!(replicas.stall_detector().is_stalled(0), "the thread is back in its own directory");
}

/// Like [`manager`], but the second directory treats `t1-0` and `T1-0` as the same folder. Symbolic links
/// simulate this, unless the file system really ignores case, as on macOS.
fn manager_that_ignores_case(root: &Path) -> (ReplicaManager, TaskReceivers) {
    let dir = root.join("1");
    drop(LogDir::open(&dir).unwrap());
    if !storage::dirs::ignores_case(&dir) {
        std::os::unix::fs::symlink(".lock", dir.join(".LOCK")).unwrap();
        std::os::unix::fs::symlink("t1-0", dir.join("T1-0")).unwrap();
    }
    manager(root)
}

/// The records that create the topic `T1` with id 2. Its name differs from `t1` only in case.
fn namesake(log_dir: u128) -> [Record; 2] {
    let [_, partition] = topic(2, log_dir);
    [Record::Topic(TopicRecord { name: "T1".into(), topic_id: Uuid::from_u128(2) }), partition]
}

fn owner_of(dir: PathBuf) -> Option<u128> {
    storage::dirs::read_partition_metadata(&dir).unwrap().map(|id| id.as_u128())
}

/// `T1` is created and deleted next to `t1`, in a directory that ignores letter case.
#[test]
fn topic_name_clash_leaves_the_existing_folder_untouched() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = manager_that_ignores_case(root.path());
    let mut image = MetadataImage::empty();
    apply(&replicas, &mut image, &topic(1, 1));
    apply(&replicas, &mut image, &namesake(1));
    assert!(replicas.by_name("T1", 0).is_err());
    assert!(replicas.unavailable.lock().contains(Uuid::from_u128(2), 0));
    apply(&replicas, &mut image, &[Record::RemoveTopic(RemoveTopicRecord { topic_id: Uuid::from_u128(2) })]);
    assert!(!replicas.by_name("t1", 0).unwrap().is_offline());
    assert_eq!(owner_of(root.path().join("1/t1-0")), Some(1));
}

#[test]
fn replica_is_created_once_the_topic_with_a_clashing_name_is_deleted() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = manager_that_ignores_case(root.path());
    let mut image = MetadataImage::empty();
    apply(&replicas, &mut image, &topic(1, 1));
    apply(&replicas, &mut image, &namesake(1));
    assert!(!replicas.needs_retry(), "the clash lasts");
    apply(&replicas, &mut image, &[Record::RemoveTopic(RemoveTopicRecord { topic_id: Uuid::from_u128(1) })]);
    assert!(replicas.needs_retry());
    // The folder `t1-0` is gone, so also remove the symbolic link that simulated its other spelling.
    let _ = std::fs::remove_file(root.path().join("1/T1-0"));
    // The broker then applies all metadata again.
    apply(&replicas, &mut MetadataImage::empty(), &namesake(1));
    assert!(replicas.by_name("T1", 0).is_ok() && !replicas.needs_retry());
}

#[test]
fn log_dir_move_does_not_overwrite_a_folder_whose_name_differs_only_in_case() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = manager_that_ignores_case(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &[topic(1, 1), namesake(0)].concat());
    let partition = replicas.by_name("T1", 0).unwrap();
    replicas.begin_move(&partition, 1).unwrap();
    let ended = replicas.finish_move(&replicas.move_of(&partition).unwrap());
    assert!(matches!(ended, Err(moves::MoveError::NameClash(_))), "{ended:?}");
    assert_eq!(["1/t1-0", "0/T1-0"].map(|dir| owner_of(root.path().join(dir))), [Some(1), Some(2)]);
}

#[test]
fn topic_names_may_differ_only_in_case_on_a_case_sensitive_file_system() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = manager(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &[topic(1, 0), namesake(0)].concat());
    let working = ["t1", "T1"].iter().filter(|name| replicas.by_name(name, 0).is_ok()).count();
    assert_eq!(working, if replicas.dirs[0].naming.is_some() { 1 } else { 2 });
}

/// Writes a log with the offsets 0 to 2 and the log start offset 2. Then restarts the manager without
/// metadata, which turns the log into a stray, and returns the restarted manager.
pub(super) fn with_a_stray(root: &Path) -> (ReplicaManager, TaskReceivers) {
    let (replicas, inlets) = manager(root);
    apply(&replicas, &mut MetadataImage::empty(), &topic(1, 0));
    let partition = replicas.all().remove(0);
    for _ in 0..3 {
        let mut batch = protocol::batch::BatchBuilder::new(0);
        batch.push_pair(0, Some(b"key"), Some(b"value"));
        partition
            .append_as_leader(
                &mut partition.lock(),
                &mut batch.build(),
                storage::AppendOrigin::Client,
                Acks::All,
                0,
            )
            .unwrap();
    }
    partition.lock().log.advance_log_start(2);
    replicas.write_checkpoints();
    drop((replicas, inlets));

    let (replicas, inlets) = manager(root);
    replicas.mark_strays();
    replicas.write_checkpoints();
    (replicas, inlets)
}

pub(super) fn offsets_of_the_replica(replicas: &ReplicaManager) -> std::ops::Range<i64> {
    let partition = replicas.all().remove(0);
    let state = partition.lock();
    state.log.log_start_offset()..state.log.log_end_offset()
}

#[test]
fn restored_stray_log_keeps_its_log_start_offset() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = with_a_stray(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &topic(1, 0));
    assert_eq!(offsets_of_the_replica(&replicas), 2..3);
}

/// The stray log is outdated because another broker has led the partition since.
#[test]
fn outdated_stray_log_of_a_compacted_topic_is_never_restored() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, inlets) = with_a_stray(root.path());
    let [created, Record::Partition(alone)] = topic(1, 0) else { unreachable!() };
    let directories = vec![id_of_dir(0), id_of_dir(9)];
    let led_by_2 = PartitionRecord { replicas: vec![1, 2], isr: vec![2], leader: 2, directories, ..alone };
    let compacted = protocol::records::ConfigRecord {
        resource_type: metadata::image::resource_type::TOPIC,
        resource_name: "t1".into(),
        name: "cleanup.policy".into(),
        value: Some("compact".into()),
    };
    apply(
        &replicas,
        &mut MetadataImage::empty(),
        &[created, Record::Config(compacted), Record::Partition(led_by_2)],
    );
    assert_eq!(offsets_of_the_replica(&replicas), 0..0);
    drop((replicas, inlets));

    let (replicas, _inlets) = manager(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &topic(1, 0));
    assert_eq!(offsets_of_the_replica(&replicas), 0..0);
}

#[test]
fn stray_log_is_restored_for_a_follower_unless_a_reassignment_adds_it() {
    for (adding_replicas, offsets) in [(vec![], 2..3), (vec![1], 0..0)] {
        let root = tempfile::tempdir().unwrap();
        let (replicas, _inlets) = with_a_stray(root.path());
        let [created, Record::Partition(alone)] = topic(1, 0) else { unreachable!() };
        let directories = vec![id_of_dir(0), id_of_dir(9)];
        let led_by_2 = PartitionRecord {
            replicas: vec![1, 2],
            isr: vec![2],
            leader: 2,
            directories,
            adding_replicas,
            ..alone
        };

        apply(&replicas, &mut MetadataImage::empty(), &[created, led_by_2.into()]);
        assert_eq!(offsets_of_the_replica(&replicas), offsets);
    }
}
