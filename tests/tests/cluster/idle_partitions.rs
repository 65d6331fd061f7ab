//! Follower fetches skip idle partitions without missing changes to them, and followers learn of a new high watermark
//! immediately.

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{LOOPBACK, Target};
use minikafka_tests::scrape::Scrape;
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::name;
use protocol::ErrorCode;
use protocol::messages::DeleteRecordsRequest;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

const ALL: &[usize] = &[1, 2, 3];
const IDLE: usize = 20;

#[test]
fn follower_fetches_skip_idle_partitions_until_they_change() {
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    let metrics = format!("{LOOPBACK}:{}", free_port());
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
