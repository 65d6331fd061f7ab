//! Producers and consumers when brokers are gone, topics are deleted and logs are damaged.

use std::os::unix::fs::FileExt;
use std::time::Duration;

use client::{
    Client, ClientBuilder, Consumer, Error, ErrorCode, GroupProtocol, Partitioner, Rebalance,
    RebalanceListener, Record, TopicPartition,
};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::{until_async, within};
use tokio::sync::mpsc;

use super::consumer::{SOON, number, read, send};
use super::{client_of, create, node};

const PROTOCOLS: [GroupProtocol; 2] = [GroupProtocol::Classic, GroupProtocol::Consumer];
const QUICK_HEARTBEATS: [(&str, &str); 2] =
    [("group.consumer.min.heartbeat.interval.ms", "100"), ("group.consumer.heartbeat.interval.ms", "100")];

fn builder(node: &Node, group: &str) -> ClientBuilder {
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).group_id(group);
    builder.set("auto.offset.reset", "earliest").unwrap()
}

fn member(builder: ClientBuilder, protocol: GroupProtocol) -> Consumer {
    let builder = match protocol {
        GroupProtocol::Classic => builder.heartbeat_interval(Duration::from_millis(100)),
        GroupProtocol::Consumer => builder.group_protocol(protocol),
    };
    let mut consumer = builder.build().unwrap().consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    consumer
}

async fn delete(client: &Client) {
    client.admin().delete_topics(&["orders"]).await.unwrap().all().unwrap();
}

#[tokio::test]
async fn round_robin_partitioner_skips_leaderless_partitions() {
    let cluster = tokio::task::spawn_blocking(|| {
        let mut cluster =
            Cluster::start(Target::from_env(), &[Role::Combined, Role::Broker], Mode::KRAFT, &[]);
        cluster.create_assigned(1, "orders", &[&[1], &[2]]);
        cluster.node_mut(2).stop();
        cluster.wait_partition(1, "orders", 1, |view| view.leader.is_none());
        cluster
    });
    let cluster = cluster.await.unwrap();
    let builder = builder(cluster.node(1), "").partitioner(Partitioner::RoundRobin).delivery_timeout(SOON);
    let producer = builder.build().unwrap().producer().unwrap();
    for _ in 0..4 {
        assert_eq!(producer.send(Record::to("orders")).await.unwrap().await.unwrap().partition, 0);
    }
}

struct Revoked(mpsc::UnboundedSender<()>);

impl RebalanceListener for Revoked {
    async fn revoked(&mut self, rebalance: &Rebalance) {
        assert!(rebalance.commit().await.is_err());
        self.0.send(()).unwrap();
    }
}

#[tokio::test]
async fn closing_a_consumer_times_out_when_the_broker_is_down() {
    let mut node = Node::fresh(Target::from_env(), &QUICK_HEARTBEATS);
    let client = client_of(&node);
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..1).await;
    let (mut consumers, (revoked, heard)) = (Vec::new(), mpsc::unbounded_channel());
    for protocol in PROTOCOLS {
        let builder = builder(&node, &format!("{protocol:?}")).request_timeout(Duration::from_secs(1));
        let mut consumer = member(builder.auto_commit_interval(SOON * 10), protocol);
        consumer.listen(Revoked(revoked.clone()));
        read(&mut consumer, 1).await;
        consumers.push(consumer);
    }
    node.kill();
    let closed = futures_util::future::join_all(consumers.into_iter().map(Consumer::close));
    let closed = tokio::time::timeout(Duration::from_secs(5), closed).await.unwrap();
    assert!(closed.iter().all(|closed| matches!(closed, Err(Error::TimedOut { .. }))), "{closed:?}");
    assert_eq!(heard.len(), 2);
}

#[tokio::test]
async fn a_producer_auto_creates_a_deleted_topic_again() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let producer = builder(&node, "").delivery_timeout(SOON).build().unwrap().producer().unwrap();
    let write =
        async || producer.send(Record::to("orders").partition(0)).await.unwrap().await.unwrap().offset;
    assert_eq!(write().await, Some(0));
    delete(&client).await;
    // The broker hears of the deletion a moment after the controller.
    within(SOON).until_async("the topic starts again", write, |offset| *offset == Some(0)).await;
}

#[tokio::test]
async fn a_group_reads_all_partitions_of_a_recreated_topic() {
    let node = Node::fresh(Target::from_env(), &QUICK_HEARTBEATS);
    let client = client_of(&node);
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..5).await;
    let quiet = |protocol| builder(&node, &format!("{protocol:?}")).enable_auto_commit(false);
    let mut consumers = PROTOCOLS.map(|protocol| member(quiet(protocol), protocol));
    for consumer in &mut consumers {
        read(consumer, 5).await;
    }
    delete(&client).await;
    create(&client, "orders", 3).await;
    send(&client_of(&node), "orders", 100..130).await;
    for consumer in &mut consumers {
        // Without commits, a rebalance repeats records.
        let mut missing: Vec<i32> = (100..130).collect();
        let receive = async || {
            let found = read(consumer, 1).await[0];
            missing.retain(|number| *number != found);
            missing.clone()
        };
        until_async("no record is missing", receive, Vec::is_empty).await;
    }
}

#[tokio::test]
async fn commits_include_the_leader_epoch() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..3).await;
    let epoch = client.topic("orders").await.unwrap().partitions[0].leader_epoch;
    let committed = async || {
        let all = client.admin().committed("billing", None).await.unwrap();
        let one = &all[&TopicPartition::new("orders", 0)];
        (one.offset, one.leader_epoch)
    };
    let mut consumer = member(builder(&node, "billing"), GroupProtocol::Classic);
    read(&mut consumer, 1).await;
    consumer.commit_offsets([(("orders", 0), 1)]).await.unwrap();
    assert_eq!(committed().await, (1, Some(epoch)));
    read(&mut consumer, 1).await;
    consumer.commit().await.unwrap();
    consumer.close().await.unwrap();
    assert_eq!(committed().await, (2, Some(epoch)));
    let mut next = member(builder(&node, "billing"), GroupProtocol::Classic);
    assert_eq!(read(&mut next, 1).await, [2]);
}

#[tokio::test]
async fn records_before_a_corrupt_batch_are_delivered_before_the_error() {
    let (node, client) = node();
    let topic = client::NewTopic::new("orders", 1, 1).config("segment.ms", "5500");
    client.admin().create_topics(&[topic]).await.unwrap().all().unwrap();
    let producer = client.producer().unwrap();
    for number in 0..18 {
        let value = number.to_string();
        let record = Record::to("orders").value(&value).timestamp(1_700_000_000_000 + 1000 * number);
        producer.send(record).await.unwrap().await.unwrap();
    }
    let segment = node.data().join("orders-0/00000000000000000006.log");
    let segment = std::fs::File::options().write(true).open(segment).unwrap();
    // The last batch of the segment has 70 bytes. Its length stands behind its offset.
    segment.write_all_at(&1000i32.to_be_bytes(), segment.metadata().unwrap().len() - 70 + 8).unwrap();
    let mut consumer = client.consumer().unwrap();
    consumer.assign([("orders", 0)]);
    consumer.seek(("orders", 0), 0).unwrap();
    let mut numbers = Vec::new();
    let error = loop {
        match tokio::time::timeout(SOON, consumer.recv()).await.unwrap() {
            Ok(record) => numbers.push(number(&record)),
            Err(error) => break error,
        }
    };
    assert_eq!((numbers, error.code()), ((0..11).collect(), Some(ErrorCode::CORRUPT_MESSAGE)));
    assert!(error.to_string().ends_with("orders-0 is corrupt at offset 11"), "{error}");
    consumer.seek(("orders", 0), 12).unwrap();
    assert_eq!(read(&mut consumer, 1).await, [12]);
}
