//! Tests of the replica manager with damaged, duplicate and unusable folders. The simulation reaches none of
//! these cases.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::records::{ConfigRecord, PartitionRecord, Record};
use storage::ReadError;
use storage::dirs::{LogDir, write_partition_metadata};

use super::tests::{apply, id_of_dir, manager, offsets_of_the_replica, topic, with_a_stray};
use super::*;
use crate::replica::partition::tests::settings_source;
use crate::replica::stall_detector::CHECK_INTERVAL;

fn strays(root: &Path) -> Vec<PathBuf> {
    let paths = ["0", "1"].into_iter().flat_map(|dir| fs::read_dir(root.join(dir)).unwrap());
    paths
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.to_string_lossy().ends_with("-stray"))
        .collect()
}

fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}

/// Puts a directory in the place of a file, so that it can be neither read nor unlinked.
fn make_unusable(file: &Path) {
    fs::remove_file(file).unwrap();
    fs::create_dir(file).unwrap();
}

/// Creates the log `t1-0` in the first directory, and stops the manager.
fn create_log(root: &Path) {
    apply(&manager(root).0, &mut MetadataImage::empty(), &topic(1, 0));
}

#[test]
fn empty_second_log_of_a_partition_conflicts_only_if_it_has_no_topic_id() {
    for (second_id, is_conflict) in [(Some(1), false), (None, true), (Some(2), false)] {
        let root = tempfile::tempdir().unwrap();
        create_log(root.path());
        let second = root.path().join("1/t1-0");
        fs::create_dir(&second).unwrap();
        second_id.into_iter().for_each(|id| write_partition_metadata(&second, Uuid::from_u128(id)).unwrap());

        let dirs = [0, 1]
            .map(|at| DirState::new(LogDir::open(&root.path().join(at.to_string())).unwrap(), id_of_dir(at)));
        let mut loaded = load::load_logs(&dirs, &settings_source().default_topic().log, false);

        assert_eq!(loaded.order_duplicates().is_some(), is_conflict, "{second_id:?}");
    }
}

#[test]
fn deleting_a_topic_keeps_the_log_of_another_topic_with_the_same_name() {
    let root = tempfile::tempdir().unwrap();
    create_log(root.path());
    let (replicas, _inlets) = manager(root.path());

    replicas.delete_unclaimed(Uuid::from_u128(2), &TopicPartition::new("t1", 0));
    replicas.mark_strays();

    assert_eq!(strays(root.path()).len(), 1);
}

#[test]
fn corruption_is_reported_to_the_client_and_leaves_the_directory_online() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = manager(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &topic(1, 0));

    let code = replicas.read_failed(&replicas.all()[0], &ReadError::Corrupt { base_offset: 0, position: 0 });

    assert_eq!((code, replicas.has_offline_dir()), (ErrorCode::CORRUPT_MESSAGE, false));
}

#[tokio::test(start_paused = true)]
async fn work_is_taken_over_only_if_a_failed_directory_still_hangs() {
    for is_hung in [true, false] {
        let root = tempfile::tempdir().unwrap();
        let (replicas, _inlets) = manager(root.path());
        let hangs = replicas.hangs();

        let _thread = is_hung.then(|| replicas.stall_detector().enter(1));
        (0..200).for_each(|_| drop(replicas.stall_detector().check(CHECK_INTERVAL)));
        replicas.dir_failed(1, &"it does not respond");

        assert_eq!(tokio::time::timeout(Duration::from_secs(60), hangs).await.is_ok(), is_hung);
    }
}

#[test]
fn directory_goes_offline_if_a_stray_log_cannot_be_renamed() {
    let root = tempfile::tempdir().unwrap();
    create_log(root.path());
    let (replicas, _inlets) = manager(root.path());
    fs::remove_dir_all(root.path().join("0/t1-0")).unwrap();

    replicas.mark_strays();

    assert_eq!(replicas.offline_dirs(), [id_of_dir(0)]);
}

#[test]
fn neither_of_two_stray_logs_of_a_partition_is_restored() {
    let root = tempfile::tempdir().unwrap();
    drop(with_a_stray(root.path()));
    let stray = strays(root.path()).remove(0);
    copy_dir(&stray, &root.path().join("1").join(stray.file_name().unwrap()));

    let (replicas, _inlets) = manager(root.path());
    apply(&replicas, &mut MetadataImage::empty(), &topic(1, 0));

    assert_eq!((offsets_of_the_replica(&replicas), strays(root.path()).len()), (0..0, 2));
}

#[test]
fn stray_log_that_cannot_be_opened_stays_a_stray() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = with_a_stray(root.path());
    let stray = strays(root.path()).remove(0);
    make_unusable(&stray.join("leader-epoch-checkpoint"));

    apply(&replicas, &mut MetadataImage::empty(), &topic(1, 0));

    assert!(replicas.by_name("t1", 0).is_err());
    assert!(stray.exists() && !root.path().join("0/t1-0").exists());
}

#[test]
fn outdated_stray_log_whose_topic_id_cannot_be_removed_does_not_block_its_replica() {
    let root = tempfile::tempdir().unwrap();
    let (replicas, _inlets) = with_a_stray(root.path());
    make_unusable(&strays(root.path())[0].join("partition.metadata"));

    let [created, Record::Partition(alone)] = topic(1, 0) else { unreachable!() };
    let directories = vec![id_of_dir(0), id_of_dir(9)];
    let led_by_2 = PartitionRecord { replicas: vec![1, 2], isr: vec![2], leader: 2, directories, ..alone };
    let compacted = ConfigRecord {
        resource_type: metadata::image::resource_type::TOPIC,
        resource_name: "t1".into(),
        name: "cleanup.policy".into(),
        value: Some("compact".into()),
    };
    apply(&replicas, &mut MetadataImage::empty(), &[created, compacted.into(), led_by_2.into()]);

    assert_eq!(offsets_of_the_replica(&replicas), 0..0);
}

#[test]
fn unparsable_announcement_of_a_restore_counts_as_the_first_restore() {
    let root = tempfile::tempdir().unwrap();
    let signal = root.path().join("0/metadata-restored");
    drop(manager(root.path()));
    fs::write(&signal, "yesterday").unwrap();

    let (replicas, _inlets) = manager(root.path());
    assert_eq!(replicas.used_producer_ids().0, Some(metadata::restore::Restore::FIRST));

    make_unusable(&signal);
    replicas.end_restore();
    assert!(!replicas.has_offline_dir(), "a file that cannot be removed only causes a warning");
}
