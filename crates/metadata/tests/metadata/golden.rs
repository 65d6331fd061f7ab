//! Replays metadata logs of Apache Kafka, and compares the images with the snapshots that
//! Kafka wrote at the same offsets.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::{Path, PathBuf};

use minikafka_metadata::image::{ConfigResource, MetadataImage};
use minikafka_metadata::loader::Loader;
use minikafka_metadata::{MetadataDelta, snapshot};
use protocol::batch::batches;
use protocol::records::Record;

const LOGS: [&str; 4] = [
    "4.1.2-kraft-clean",
    "4.1.2-kraft-dynamic-metadata-node1",
    "4.1.2-kraft-static-metadata-node1",
    "3.9.2-kraft-static-metadata-node1",
];

fn dir(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name)
}

/// Reads the offset, the epoch and the record of every data record. For control records there is no record.
fn read(file: &Path) -> Vec<(i64, i32, Option<Record>)> {
    let bytes = fs::read(file).unwrap();
    let mut found = Vec::new();
    for batch in batches(&bytes) {
        let batch = batch.unwrap();
        let header = batch.header().unwrap();
        for record in batch.records().unwrap() {
            let record = record.unwrap();
            let offset = header.base_offset + i64::from(record.offset_delta);
            let value = (!header.is_control()).then(|| Record::decode(record.value.unwrap()).unwrap().0);
            found.push((offset, header.partition_leader_epoch, value));
        }
    }
    found
}

/// The image from the log in `dir`, with the records below the offset `end`.
fn image_of_log(dir: &Path, end: i64) -> MetadataImage {
    let mut loader = Loader::new(MetadataImage::empty());
    for (offset, epoch, record) in read(&dir.join("00000000000000000000.log")) {
        if offset >= end {
            break;
        }
        match record {
            Some(record) => loader.replay(offset, epoch, 0, &record).unwrap(),
            None => loader.skip(offset, epoch, 0),
        }
    }
    let published = loader.publish();
    published.last().unwrap().after().clone()
}

fn image_of_snapshot(file: &Path) -> MetadataImage {
    let mut delta = MetadataDelta::new(MetadataImage::empty());
    let records: Vec<Record> = read(file).into_iter().filter_map(|(_, _, record)| record).collect();
    delta.replay_all(&records).unwrap();
    delta.after().clone()
}

#[test]
fn kafkas_snapshots_and_logs_load_to_the_same_image() {
    let mut compared = 0;
    for name in LOGS {
        let dir = dir(name);
        for entry in fs::read_dir(&dir).unwrap() {
            let path = entry.unwrap().path();
            let file = path.file_name().unwrap().to_str().unwrap().to_owned();
            let Some((end, _)) = file.strip_suffix(".checkpoint").and_then(|id| id.split_once('-')) else {
                continue;
            };
            let end: i64 = end.parse().unwrap();
            if end == 0 {
                continue;
            }
            let (log, snapshot) = (image_of_log(&dir, end), image_of_snapshot(&path));
            assert_eq!(log.features, snapshot.features, "{name} {file}");
            assert_eq!(log.cluster, snapshot.cluster, "{name} {file}");
            assert_eq!(log.topics, snapshot.topics, "{name} {file}");
            assert_eq!(log.configs, snapshot.configs, "{name} {file}");
            assert!(log.same_metadata(&snapshot), "{name} {file}");
            compared += 1;
        }
    }
    assert!(compared >= 15, "{compared}");
}

#[test]
fn images_of_kafkas_logs_round_trip_through_snapshot_records() {
    for name in LOGS {
        let image = image_of_log(&dir(name), i64::MAX);
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        delta.replay_all(&snapshot::records(&image)).unwrap();
        assert!(delta.after().same_metadata(&image), "{name}");
    }
}

#[test]
fn metadata_log_of_a_cleanly_stopped_kafka_node_loads_with_the_expected_contents() {
    let image = image_of_log(&dir("4.1.2-kraft-clean"), i64::MAX);
    assert_eq!(image.features.metadata_version().0, 27);
    let names: Vec<&str> = image.topics.iter().map(|topic| topic.name.as_str()).collect();
    for name in ["plain", "codecs", "bytes", "times", "compacted", "deleted", "txn", "appendtime", "empty"] {
        assert!(names.contains(&name), "{name} in {names:?}");
    }
    assert!(!names.contains(&"short-lived"));
    let codecs = image.topics.by_name("codecs").unwrap();
    assert_eq!(codecs.partitions.len(), 4);
    assert_eq!(protocol::base64_id(codecs.id), "Q5bWTzs1SaizhEuFAaotxQ");
    let partition = codecs.partition(0).unwrap();
    // The node was stopped cleanly. The partition has no leader, and its only replica is eligible to lead.
    assert_eq!(
        (partition.leader, partition.isr.as_slice(), partition.elr.as_slice()),
        (-1, &[][..], &[1][..])
    );
    let bytes = ConfigResource::topic("bytes");
    assert_eq!(image.configs.value(&bytes, "segment.bytes"), Some("1048576"));
    assert_eq!(image.configs.value(&ConfigResource::cluster_default(), "min.insync.replicas"), Some("1"));
    assert!(image.cluster.broker(1).unwrap().fenced);
    assert!(image.next_producer_id >= 1000);
}
