//! Single accidents that the random applications do not meet.

use std::time::Duration;

use client::{Client, Error, ErrorCode, OffsetReset, Record};
use futures_util::{FutureExt, StreamExt};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use serde_json::json;
use tokio::time::timeout;

use crate::{create, node};

async fn fill(client: &Client, partition: i32, count: usize, size: usize) {
    let (producer, value) = (client.producer().unwrap(), vec![b'x'; size]);
    for _ in 0..count {
        drop(producer.send(Record::to("t").partition(partition).value(&value)).await.unwrap());
    }
    producer.flush().await.unwrap();
}

#[test]
fn a_client_survives_the_runtime_that_made_its_connections() {
    let (_node, client) = node();
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime().block_on(create(&client, "t", 1));

    for offset in 0..3 {
        let send = async { client.producer()?.send(Record::to("t")).await?.await };
        assert_eq!(runtime().block_on(send).unwrap().offset, Some(offset));
    }
}

#[test]
fn a_consumer_with_a_manual_assignment_goes_on_in_another_runtime() {
    let (node, client) = node();
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime().block_on(create(&client, "t", 1));
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).group_id("g");
    let reader = builder.auto_offset_reset(OffsetReset::Earliest).build().unwrap();
    let mut consumer = runtime().block_on(async { reader.consumer().unwrap() });
    consumer.assign([("t", 0)]);

    for offset in 0..3 {
        runtime().block_on(async {
            fill(&client, 0, 1, 1).await;
            assert_eq!(timeout(WAIT_TIMEOUT, consumer.recv()).await.unwrap().unwrap().offset, offset);
            consumer.commit().await.unwrap();
        });
    }
}

#[test]
fn a_producer_whose_runtime_has_ended_fails_instead_of_hanging() {
    let (_node, client) = node();
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (producer, queued) = runtime().block_on(async {
        create(&client, "t", 1).await;
        let producer = client.producer().unwrap();
        let queued = producer.send(Record::to("t")).await.unwrap();
        (producer, queued)
    });

    runtime().block_on(async {
        assert!(matches!(timeout(WAIT_TIMEOUT, queued).await.unwrap(), Err(Error::Closed)));
        assert!(matches!(producer.send(Record::to("t")).await, Err(Error::Closed)));
    });
}

#[tokio::test]
async fn a_send_that_is_not_polled_keeps_its_place_and_blocks_no_other() {
    let (_node, client) = node();
    create(&client, "t", 1).await;
    let producer = client.producer().unwrap();
    let mut first = std::pin::pin!(producer.send(Record::to("t")));
    assert!(first.as_mut().now_or_never().is_none());
    assert!(producer.send(Record::to("t")).now_or_never().is_none(), "this one is cancelled");

    let second = timeout(WAIT_TIMEOUT, producer.send(Record::to("t"))).await.unwrap().unwrap();

    assert_eq!(second.await.unwrap().offset, Some(1));
    assert_eq!(first.await.unwrap().await.unwrap().offset, Some(0));
}

#[tokio::test]
async fn a_send_that_gives_up_does_not_cancel_the_metadata_lookup() {
    let dev = Dev::start(&[]);
    dev.put("topics/t", json!({}));
    dev.post("rules", json!({"when": {"api": "Metadata"}, "then": {"delay": "300ms"}}));
    let client = Client::builder().bootstrap_servers(dev.bootstrap()).max_block(Duration::from_millis(50));
    let producer = client.build().unwrap().producer().unwrap();

    assert!(producer.send(Record::to("t")).await.is_err());
    let retries = async { while producer.send(Record::to("t")).await.is_err() {} };
    timeout(WAIT_TIMEOUT, retries).await.unwrap();
}

#[tokio::test]
async fn a_lookup_does_not_wait_for_a_frozen_broker() {
    let dev = Dev::three(&[]);
    dev.put("topics/t", json!({"partitions": 3, "replicas": 1}));
    let hour = Duration::from_secs(3600);
    let builder =
        Client::builder().bootstrap_servers(dev.address(2)).request_timeout(hour).default_api_timeout(hour);
    let client = builder.build().unwrap();
    client.admin().describe_cluster().await.unwrap();

    dev.put("nodes/2", json!({"state": "frozen"}));

    assert_eq!(timeout(WAIT_TIMEOUT, client.topic("t")).await.unwrap().unwrap().partitions.len(), 3);
}

#[tokio::test]
async fn a_throttled_producer_waits_instead_of_timing_out() {
    let (node, client) = node();
    create(&client, "t", 1).await;
    let entity = [("client-id".to_owned(), Some("slow".to_owned()))].into();
    client.admin().alter_quotas(&entity, &[("producer_byte_rate", Some(10_000.0))]).await.unwrap();
    let builder = Client::builder()
        .bootstrap_servers(node.bootstrap())
        .client_id("slow")
        .request_timeout(Duration::from_secs(3));
    let producer = builder.set("retries", "0").unwrap().build().unwrap().producer().unwrap();

    // The first record exceeds the quota of the ten seconds that the broker measures, by five seconds.
    for size in [150_000, 1] {
        producer.send(Record::to("t").value(&vec![b'x'; size])).await.unwrap().await.unwrap();
    }
}

#[tokio::test]
async fn partitions_take_turns_without_a_fetch_session() {
    let node = Node::fresh(Target::from_env(), &[("max.incremental.fetch.session.cache.slots", "0")]);
    let builder =
        Client::builder().bootstrap_servers(node.bootstrap()).auto_offset_reset(OffsetReset::Earliest);
    let client = builder.fetch_max_bytes(1).build().unwrap();
    create(&client, "t", 3).await;
    for partition in 0..3 {
        fill(&client, partition, 20, 20_000).await;
    }

    let mut consumer = client.consumer().unwrap();
    consumer.assign([("t", 0), ("t", 1), ("t", 2)]);
    let partitions: Vec<i32> =
        consumer.stream().take(6).map(|record| record.unwrap().partition).collect().await;

    assert_eq!(partitions, [0, 1, 2, 0, 1, 2]);
}

#[tokio::test]
async fn the_stream_of_a_fenced_member_ends_after_the_error() {
    let (node, client) = node();
    create(&client, "t", 1).await;
    fill(&client, 0, 1, 1).await;
    let builder =
        Client::builder().bootstrap_servers(node.bootstrap()).group_id("g").group_instance_id("pod-0");
    let builder =
        builder.auto_offset_reset(OffsetReset::Earliest).heartbeat_interval(Duration::from_millis(100));
    let [mut first, mut second] = [(); 2].map(|()| builder.clone().build().unwrap().consumer().unwrap());
    first.subscribe(["t"]).unwrap();
    first.recv().await.unwrap();

    second.subscribe(["t"]).unwrap();

    let errors = first.stream().map(|record| record.unwrap_err().code()).collect::<Vec<_>>();
    assert_eq!(timeout(WAIT_TIMEOUT, errors).await.unwrap(), [Some(ErrorCode::FENCED_INSTANCE_ID)]);
    assert!(matches!(first.recv().await, Err(Error::Closed)));
}
