//! Follower fetches skip idle partitions without missing changes to them, and followers learn of a new high watermark
//! immediately.

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::Target;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::scrape::Scrape;
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{batch, name};
use protocol::ErrorCode;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{DeleteRecordsRequest, FetchRequest};

const ALL: &[usize] = &[1, 2, 3];
const IDLE: usize = 20;

#[test]
fn follower_fetches_skip_idle_partitions_until_they_change() {
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    let metrics = format!("127.0.0.1:{}", free_port());
    cluster.node(1).set("metrics.listener", Some(&format!("http://{metrics}")));
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "idle", &[ALL; IDLE]);
    cluster.create_assigned(1, "hot", &[ALL]);
    let reads = || {
        Scrape::of(&metrics)
            .find("kafka_server_brokertopicmetrics_totalfetchrequests_total", &[("topic", "idle")])
    };
    let come_to_rest = || {
        let around_writes = || {
            let before = reads();
            (0..10).for_each(|_| _ = cluster.produce("hot", 0, "value"));
            (before, reads())
        };
        until_value("the followers skip the idle partitions", around_writes, |(before, after)| {
            before.is_some() && before == after
        });
    };
    come_to_rest();
    for partition in 0..IDLE as i32 {
        assert_eq!(cluster.produce("idle", partition, "value"), 0);
    }
    come_to_rest();
    // The response waits until both followers have told their new log start.
    let partition = DeleteRecordsPartition::default().with_partition_index(7).with_offset(1);
    let topic = DeleteRecordsTopic::default().with_name(name("idle")).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(20_000);
    let deleted = &cluster.wire(1).call(2, &request).expect("an answer").topics[0].partitions[0];
    assert_eq!((ErrorCode(deleted.error_code), deleted.low_watermark), (ErrorCode::NONE, 1));
    assert_eq!(cluster.partition(1, "idle", 7).expect("a partition").isr, ALL);
}

/// Otherwise, a consumer would see a record only when the follower's long poll times out.
#[test]
fn a_follower_that_serves_consumers_learns_the_high_watermark_immediately() {
    let settings = [
        ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
        ("replica.fetch.wait.max.ms", "25000"),
    ];
    let cluster = Cluster::start(Target::Ours, &[Role::Combined; 3], Mode::KRAFT, &settings);
    cluster.create_assigned(1, "near", &[ALL]);
    let (mut writer, mut readers) = (cluster.wire(1), [2, 3].map(|id| cluster.wire(id)));
    cluster.produce("near", 0, "first");
    for offset in 1..100 {
        let written = writer.produce("near", 0, batch(&["value"])).expect("an answer");
        assert_eq!(written, (ErrorCode::NONE, offset));
        // In between, the records come so fast that the high watermark waits for the next one.
        if offset % 10 < 3 {
            let partition =
                FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1_000);
            let topic = FetchTopic::default().with_topic(name("near")).with_partitions(vec![partition]);
            let request =
                FetchRequest::default().with_max_wait_ms(10_000).with_min_bytes(1).with_topics(vec![topic]);
            for reader in &mut readers {
                let response = reader.call(12, &request).expect("an answer");
                assert_eq!(response.responses[0].partitions[0].high_watermark, offset + 1);
            }
        }
    }
}
