//! A node with far more partitions and segments than it may have open files.

use std::time::Duration;

use minikafka_tests::node::{Node, Target};
use minikafka_tests::wire::{Wire, batch, name};
use protocol::ErrorCode;
use protocol::messages::FetchRequest;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};

const FILES: u32 = 128;
const PARTITIONS: i32 = 200;
/// Large enough to be sent from the file, and together more than a socket takes.
const RECORD_BYTES: usize = 70_000;

fn record(partition: i32) -> bytes::Bytes {
    batch(&[vec![partition as u8; RECORD_BYTES]])
}

fn fetch_of_all() -> FetchRequest {
    let partition = |p| FetchPartition::default().with_partition(p).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(name("wide"))
        .with_partitions((0..PARTITIONS).map(partition).collect());
    FetchRequest::default().with_max_bytes(50 << 20).with_session_epoch(-1).with_topics(vec![topic])
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn many_partitions_and_slow_readers_do_not_exhaust_file_descriptors() {
    let _alone = crate::alone();
    let mut node = Node::prepared(Target::Ours, &[]);
    node.format();
    node.set_open_files(FILES);
    node.start();
    let connect = |node: &Node| Wire::connect(&node.bootstrap()).expect("a connection");
    let mut wire = connect(&node);
    assert_eq!(wire.create_topic("wide", PARTITIONS).expect("an answer"), ErrorCode::NONE);
    for partition in 0..PARTITIONS {
        assert_eq!(
            wire.produce("wide", partition, record(partition)).expect("an answer"),
            (ErrorCode::NONE, 0)
        );
    }
    for end in [Node::stop, Node::kill] {
        end(&mut node);
        node.start();
        // This response names every file, and waits for its reader.
        let mut slow = connect(&node);
        let asked = slow.send(12, &fetch_of_all()).expect("the node reads");
        assert!(slow.is_answered(Duration::from_secs(30)).expect("it stays connected"));
        let mut wire = connect(&node);
        assert_eq!(wire.create_topic("other", 1).expect("an answer"), ErrorCode::NONE);
        assert_eq!(wire.produce("other", 0, record(0)).expect("an answer"), (ErrorCode::NONE, 0));
        assert_eq!(wire.delete_topic("other").expect("an answer"), ErrorCode::NONE);
        let answer = slow.receive::<FetchRequest>(12, asked).expect("an answer");
        assert_eq!(answer.responses[0].partitions.len(), PARTITIONS as usize);
        for found in &answer.responses[0].partitions {
            let (records, sent) = (found.records.clone().unwrap_or_default(), record(found.partition_index));
            let tail = |bytes: &[u8]| bytes[bytes.len().saturating_sub(RECORD_BYTES)..].to_vec();
            assert!(tail(&records) == tail(&sent), "partition {}", found.partition_index);
        }
    }
    let output = node.output().text(0);
    assert!(!output.contains(" ERROR "), "{output}");
}
