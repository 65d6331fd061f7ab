//! Apache Kafka's fixes for Fetch, ListOffsets and retention, listed in `tests/compat/upstream/controller.md`.

use std::time::{SystemTime, UNIX_EPOCH};

use minikafka_tests::cluster::describe_quorum;
use minikafka_tests::node::{LOOPBACK, Node, Target};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, batch, name};
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest};
use uuid::Uuid;

#[test]
fn fetch_and_retention_scenarios_behave_as_in_kafka_4_4() {
    let properties = [
        ("log.initial.task.delay.ms", "0"),
        ("log.retention.ms", "3600000"),
        ("log.retention.check.interval.ms", "200"),
        ("metadata.max.idle.interval.ms", "0"),
    ];
    let mut node = Node::prepared(Target::from_env(), &properties);
    node.format_as(&["--standalone"]);
    node.start();
    let wire = &mut Wire::connect(&node.bootstrap()).expect("the node listens");
    wire.create_by_metadata("log");
    wait_for("the leader", || wire.log_start("log", 0).is_ok());
    a_future_timestamp_that_blocks_retention_is_logged(&node, wire);
    special_timestamps_need_their_version(wire);
    a_failed_fetch_has_empty_records(wire);
    a_metadata_fetch_with_an_old_high_watermark_does_not_wait(&node, wire);
}

fn a_future_timestamp_that_blocks_retention_is_logged(node: &Node, wire: &mut Wire) {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_millis() as i64;
    let mut future = BatchBuilder::new(0);
    future.push_pair(now_ms + 3_000_000, None, Some(b"early"));
    for records in [future.build().freeze(), batch(&["on time"])] {
        assert_eq!(wire.produce("log", 0, records).expect("a response").0, ErrorCode::NONE);
    }
    wait_for("the warning", || {
        node.output().text(0).lines().any(|line| line.contains("future timestamp") && line.contains("log-0"))
    });
}

fn special_timestamps_need_their_version(wire: &mut Wire) {
    let mut list = |timestamp, version| {
        let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
        let topic = ListOffsetsTopic::default().with_name(name("log")).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
        let found = &wire.call(version, &request).expect("a response").topics[0].partitions[0];
        (ErrorCode(found.error_code), found.offset)
    };
    let unsupported = (ErrorCode::UNSUPPORTED_VERSION, -1);
    for (timestamp, version, offset) in [(-3, 7, 0), (-4, 8, 0), (-5, 9, -1), (-6, 11, -1)] {
        assert_eq!(list(timestamp, version - 1), unsupported, "{timestamp}");
        assert_eq!(list(timestamp, version), (ErrorCode::NONE, offset), "{timestamp}");
    }
    assert_eq!(list(-7, 11), unsupported);
}

fn a_failed_fetch_has_empty_records(wire: &mut Wire) {
    for (topic, error) in
        [("log", ErrorCode::OFFSET_OUT_OF_RANGE), ("absent", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)]
    {
        let partition = FetchPartition::default().with_fetch_offset(99).with_partition_max_bytes(1000);
        let topic = FetchTopic::default().with_topic(name(topic)).with_partitions(vec![partition]);
        let request = FetchRequest::default().with_topics(vec![topic]);
        for version in [4, 12] {
            let found = &wire.call(version, &request).expect("a response").responses[0].partitions[0];
            assert_eq!((ErrorCode(found.error_code), found.records.as_deref()), (error, Some(&[][..])));
        }
    }
}

fn a_metadata_fetch_with_an_old_high_watermark_does_not_wait(node: &Node, wire: &mut Wire) {
    let quorum = describe_quorum(wire).expect("the quorum has a leader");
    let partition = FetchPartition::default()
        .with_current_leader_epoch(quorum.epoch)
        .with_last_fetched_epoch(quorum.epoch)
        .with_fetch_offset(quorum.high_watermark)
        .with_high_watermark(quorum.high_watermark - 1);
    let topic = FetchTopic::default().with_topic_id(Uuid::from_u128(1)).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_max_wait_ms(3_600_000).with_topics(vec![topic]);
    let address = format!("{LOOPBACK}:{}", node.controller_port());
    let response = Wire::connect(&address).expect("the controller listens").call(18, &request);
    assert!(response.expect("a response").responses[0].partitions[0].high_watermark >= quorum.high_watermark);
}
