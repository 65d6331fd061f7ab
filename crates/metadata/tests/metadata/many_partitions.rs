//! What keeps an image with many partitions small, and its sums right.

use std::collections::BTreeSet;
use std::sync::Arc;

use minikafka_metadata::loader::{LoadError, Loader};
use minikafka_metadata::{MetadataDelta, MetadataImage, snapshot};
use protocol::records::{
    ClientQuotaRecord, PartitionChangeRecord, PartitionRecord, QuotaEntity, Record, RemoveTopicRecord,
    TopicRecord,
};
use uuid::Uuid;

fn topic(id: u128, partitions: i32) -> Vec<Record> {
    let topic_id = Uuid::from_u128(id);
    let partition = |partition_id: i32| {
        let replicas = vec![partition_id % 3, (partition_id + 1) % 3];
        let (leader, isr) = (replicas[0], replicas.clone());
        PartitionRecord { topic_id, partition_id, replicas, isr, leader, ..Default::default() }.into()
    };
    let topic = TopicRecord { name: format!("t{id}"), topic_id };
    std::iter::once(topic.into()).chain((0..partitions).map(partition)).collect()
}

fn change(topic: u128, partition_id: i32, leader: i32) -> PartitionChangeRecord {
    PartitionChangeRecord { topic_id: Uuid::from_u128(topic), partition_id, leader, ..Default::default() }
}

fn states_in_memory(image: &MetadataImage) -> usize {
    let states = image.topics.iter().flat_map(|topic| topic.partitions.values());
    states.map(Arc::as_ptr).collect::<BTreeSet<_>>().len()
}

#[test]
fn partitions_with_equal_state_share_one_allocation() {
    let mut delta = MetadataDelta::new(MetadataImage::empty());
    delta.replay_all(&[topic(1, 900), topic(2, 3)].concat()).unwrap();
    assert_eq!(states_in_memory(delta.after()), 3);
    let changes: Vec<Record> = (0..900).map(|id| change(1, id, -1).into()).collect();
    delta.replay_all(&changes).unwrap();
    assert_eq!(states_in_memory(delta.after()), 6);
}

#[test]
fn partition_counts_stay_correct_after_partition_changes_and_topic_deletion() {
    let mut delta = MetadataDelta::new(MetadataImage::empty());
    let moved = PartitionChangeRecord {
        replicas: Some(vec![1, 2, 7]),
        adding_replicas: Some(vec![7]),
        isr: Some(vec![2]),
        ..change(1, 1, 2)
    };
    let removed = RemoveTopicRecord { topic_id: Uuid::from_u128(2) };
    let changes = vec![change(1, 0, -1).into(), moved.into(), change(2, 0, -1).into(), removed.into()];
    delta.replay_all(&[topic(1, 3), topic(2, 5), topic(1, 3).split_off(3), changes].concat()).unwrap();
    let counts = delta.after().topics.counts();
    assert_eq!((counts.all, counts.leaderless, counts.imbalanced), (3, 1, 2));
    let sums =
        [0, 1, 2, 7].map(|id| counts.of(id)).map(|of| (of.replicas, of.in_sync, of.leads, of.reassigning));
    assert_eq!(sums, [(2, 2, 0, 0), (2, 1, 0, 0), (2, 2, 2, 1), (1, 0, 0, 0)]);
    assert!(counts.brokers_in_sync().eq([0, 1, 2]));
    let mut loaded = MetadataDelta::new(MetadataImage::empty());
    loaded.replay_all(&snapshot::records(delta.after())).unwrap();
    assert_eq!(loaded.after().topics.counts(), counts);
}

#[test]
fn replay_error_reports_the_offset_of_the_invalid_record() {
    let mut records = topic(1, 3);
    records.extend([change(1, 0, 1), change(1, 9, 1), change(1, 1, 1)].map(Record::from));
    let error = Loader::new(MetadataImage::empty()).replay_batch(100, 1, 0, &records).unwrap_err();
    assert!(matches!(error, LoadError::Replay { offset: 105, .. }), "{error}");
}

/// Two images share most nodes of their maps. A comparison must not pass over the entry after such a node.
#[test]
fn comparing_images_detects_one_changed_quota_among_many() {
    let quota = |at: u8, value| -> Record {
        let entity =
            vec![QuotaEntity { entity_type: "ip".into(), entity_name: Some(format!("10.0.0.{at}")) }];
        ClientQuotaRecord { entity, key: "connection_creation_rate".into(), value, remove: false }.into()
    };
    let after = |image: &MetadataImage, records: &[Record]| {
        let mut delta = MetadataDelta::new(image.clone());
        delta.replay_all(records).unwrap();
        delta.after().clone()
    };
    let image = after(&MetadataImage::empty(), &(0..200).map(|at| quota(at, 1.0)).collect::<Vec<_>>());
    for at in 0..200 {
        let changed = after(&image, &[quota(at, 2.0)]);
        assert!(MetadataDelta::between(image.clone(), changed).changes.quotas, "{at}");
    }
}
