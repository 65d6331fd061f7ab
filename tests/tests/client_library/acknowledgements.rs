//! The acknowledgements of a share consumer reach the broker despite rebalances, errors and slow brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use client::Acknowledge::Accept;
use client::{Client, ErrorCode, ShareConsumer, SharedRecord};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::wait::wait_for;
use serde_json::json;
use tokio::time::timeout;

/// A group whose only member holds all records of a topic: three in each of two partitions.
struct Scene {
    kafka: Dev,
    client: Client,
    /// Sorted by partition and offset.
    records: Vec<SharedRecord>,
}

async fn receive(consumer: &mut ShareConsumer) -> SharedRecord {
    timeout(WAIT_TIMEOUT, consumer.recv()).await.unwrap().unwrap()
}

impl Scene {
    /// With two brokers, each leads one partition.
    async fn new(brokers: &str, settings: &[(&str, &str)]) -> (Self, ShareConsumer) {
        let beats = ["group.share.min.heartbeat.interval.ms=50", "group.share.heartbeat.interval.ms=50"];
        let kafka = Dev::start(&["--brokers", brokers, "--override", beats[0], "--override", beats[1]]);
        kafka.put("topics/jobs", json!({"partitions": 2}));
        kafka.post("topics/jobs/records", json!([0, 0, 0, 1, 1, 1].map(|index| json!({"partition": index}))));
        let builder = Client::builder().bootstrap_servers(kafka.bootstrap()).group_id("workers");
        let client = settings
            .iter()
            .fold(builder, |builder, (key, value)| builder.set(key, value).unwrap())
            .build()
            .unwrap();
        let starts = BTreeMap::from([0, 1].map(|index| (("jobs", index).into(), 0)));
        client.admin().alter_share_starts("workers", &starts).await.unwrap().all().unwrap();
        let (mut consumer, mut records) = (client.share_consumer(["jobs"]).unwrap(), Vec::new());
        for _ in 0..6 {
            records.push(receive(&mut consumer).await);
        }
        records.sort_by_key(|shared| (shared.record.partition, shared.record.offset));
        (Self { kafka, client, records }, consumer)
    }

    fn accept_all(&self, consumer: &mut ShareConsumer) {
        self.records.iter().for_each(|record| consumer.acknowledge(record, Accept));
    }

    fn wait_for_lag(&self, lag: i64) {
        wait_for(&format!("a lag of {lag}"), || self.kafka.get("groups/workers")["lag"] == lag);
    }
}

/// Lets the consumer ask for records when there are none.
async fn poll(consumer: &mut ShareConsumer) {
    timeout(Duration::from_millis(200), consumer.recv()).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledgements_are_sent_after_their_partition_is_revoked() {
    for brokers in ["1", "2"] {
        let (scene, mut consumer) = Scene::new(brokers, &[("fetch.max.wait.ms", "20")]).await;
        let _other = scene.client.share_consumer(["jobs"]).unwrap();
        let is_shared = async || {
            let groups = scene.client.admin().describe_share_groups(&["workers"]).await.all().unwrap();
            groups[0].1.members.iter().all(|member| member.partitions.len() == 1)
        };
        timeout(WAIT_TIMEOUT, async { while !is_shared().await {} }).await.unwrap();
        poll(&mut consumer).await;
        scene.accept_all(&mut consumer);
        poll(&mut consumer).await;
        scene.wait_for_lag(0);
        consumer.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledgements_are_sent_without_another_poll() {
    let (scene, mut consumer) = Scene::new("1", &[("fetch.max.wait.ms", "600000")]).await;
    consumer.acknowledge(&scene.records[0], Accept);
    scene.wait_for_lag(5);
    poll(&mut consumer).await;
    scene.accept_all(&mut consumer);
    drop(consumer);
    scene.wait_for_lag(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_acknowledgement_does_not_fail_the_others() {
    let (scene, mut consumer) = Scene::new("1", &[]).await;
    consumer.acknowledge(&scene.records[1], Accept);
    scene.wait_for_lag(5);
    scene.accept_all(&mut consumer);
    assert_eq!(consumer.close().await.unwrap_err().code(), Some(ErrorCode::INVALID_RECORD_STATE));
    scene.wait_for_lag(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledgements_are_retried_after_share_session_errors() {
    let (scene, mut consumer) = Scene::new("1", &[]).await;
    for (api, error) in
        [("ShareAcknowledge", "INVALID_SHARE_SESSION_EPOCH"), ("ShareFetch", "SHARE_SESSION_LIMIT_REACHED")]
    {
        scene.kafka.post("rules", json!({"when": {"api": api}, "then": {"error": error}, "times": 2}));
    }
    scene.accept_all(&mut consumer);
    consumer.close().await.unwrap();
    scene.wait_for_lag(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn close_fails_if_acknowledgements_are_lost_with_the_connection() {
    let (scene, mut consumer) = Scene::new("1", &[]).await;
    scene.kafka.post("rules", json!({"when": {"api": "ShareAcknowledge"}, "then": {"close": true}}));
    scene.accept_all(&mut consumer);
    consumer.close().await.unwrap_err();
    assert_eq!(receive(&mut scene.client.share_consumer(["jobs"]).unwrap()).await.delivery_count, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hung_broker_does_not_delay_acknowledgements_to_other_brokers() {
    let (scene, mut consumer) = Scene::new("2", &[]).await;
    // A ShareFetch that the consumer has asked for, but not sent yet, carries acknowledgements too.
    for api in ["ShareAcknowledge", "ShareFetch"] {
        scene.kafka.post("rules", json!({"when": {"api": api, "node": 1}, "then": {"hold": true}}));
    }
    scene.accept_all(&mut consumer);
    let closed = tokio::spawn(consumer.close());
    scene.wait_for_lag(3);
    scene.kafka.delete("rules");
    closed.await.unwrap().unwrap();
    scene.wait_for_lag(0);
}

#[tokio::test]
async fn silent_leader_does_not_keep_a_share_consumer_from_the_new_one() {
    let kafka = Dev::three(&[]);
    kafka.put("topics/jobs", json!({"partitions": 1, "replicas": 3}));
    kafka.put("topics/jobs/partitions/0", json!({"leader": 3}));
    kafka.post("topics/jobs/records", json!([{"partition": 0}]));
    let rule = kafka.post("rules", json!({"when": {"api": "ShareFetch", "node": 3}, "then": {"hold": true}}));

    let builder = Client::builder().bootstrap_servers(kafka.bootstrap()).group_id("workers");
    let client = builder.request_timeout(Duration::from_secs(3600)).build().unwrap();
    let mut consumer = client.share_consumer(["jobs"]).unwrap();
    let moved = tokio::task::spawn_blocking(move || {
        let is_held = json!({"rule": rule["id"], "hits": {"atLeast": 1}});
        kafka.post("expect", json!({"that": [is_held], "within": "60s"}));
        kafka.put("topics/jobs/partitions/0", json!({"leader": 2}));
        kafka
    });

    assert_eq!(receive(&mut consumer).await.record.offset, 0);
    moved.await.unwrap();
}
