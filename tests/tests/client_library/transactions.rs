//! Transactions of the producer.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{
    Client, ErrorCode, GroupCredentials, IsolationLevel, OffsetAt, Producer, Record, Result, TopicPartition,
};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::{in_time, within};

use super::create;

fn client(node: &Node, transactional_id: &str) -> Client {
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).transactional_id(transactional_id);
    builder.isolation_level(IsolationLevel::ReadCommitted).build().unwrap()
}

async fn producer(node: &Node, transactional_id: &str) -> Producer {
    let producer = client(node, transactional_id).producer().unwrap();
    producer.init_transactions().await.unwrap();
    producer
}

async fn send(producer: &Producer, topic: &str, value: &str) -> Result<()> {
    producer.send(Record::to(topic).value(value)).await?.await.map(drop)
}

/// Where a reader of committed records finds the end of the partition.
async fn end(client: &Client, topic: &str) -> i64 {
    let found = client.admin().list_offsets([((topic, 0).into(), OffsetAt::Latest)]).await.all().unwrap();
    found[0].1.offset.unwrap()
}

/// Waits until a question has this answer. The coordinator tells the partitions of the end of a transaction after it has
/// told the producer.
async fn soon<T: PartialEq + std::fmt::Debug>(wanted: T, ask: impl AsyncFn() -> T) {
    within(Duration::from_secs(30))
        .until_async(&format!("{wanted:?}"), ask, |answer| *answer == wanted)
        .await;
}

/// All committed values of a topic with one partition.
async fn committed(client: &Client, topic: &str) -> Vec<String> {
    let end = end(client, topic).await;
    let mut consumer = client.consumer().unwrap();
    consumer.assign([(topic, 0)]);
    consumer.seek((topic, 0), 0).unwrap();
    let mut values = Vec::new();
    in_time(&format!("{topic} is read up to {end}"), async {
        while consumer.position((topic, 0)).is_none_or(|at| at < end) {
            let records = consumer.poll(Duration::from_millis(200)).await.unwrap();
            values.extend(records.into_iter().map(|r| String::from_utf8(r.value.unwrap().to_vec()).unwrap()));
        }
    })
    .await;
    values
}

#[tokio::test]
async fn a_transaction_commits_or_aborts_all_its_records() {
    let node = Node::fresh(Target::from_env(), &[]);
    let reader = client(&node, "");
    create(&reader, "a", 1).await;
    create(&reader, "b", 1).await;
    let producer = producer(&node, "t").await;
    assert!(send(&producer, "a", "outside").await.is_err());
    for round in 0..3 {
        producer.begin().unwrap();
        for topic in ["a", "b"] {
            send(&producer, topic, &format!("kept {round}")).await.unwrap();
        }
        // The records are there, and nobody reads them yet.
        soon(round, async || committed(&reader, "a").await.len()).await;
        producer.commit().await.unwrap();
        producer.begin().unwrap();
        send(&producer, "a", "dropped").await.unwrap();
        let waiting = producer.send(Record::to("b").value("dropped too")).await.unwrap();
        producer.abort().await.unwrap();
        // It was perhaps sent before the abort.
        let _ = waiting.await;
    }
    for topic in ["a", "b"] {
        let kept = ["kept 0", "kept 1", "kept 2"].map(str::to_owned).to_vec();
        soon(kept, async || committed(&reader, topic).await).await;
    }
}

#[tokio::test]
async fn a_new_producer_fences_the_old_one() {
    let node = Node::fresh(Target::from_env(), &[]);
    let reader = client(&node, "");
    create(&reader, "a", 1).await;
    let old = producer(&node, "t").await;
    old.begin().unwrap();
    send(&old, "a", "old").await.unwrap();
    let new = producer(&node, "t").await;
    let refused = old.commit().await.unwrap_err();
    let fenced = [ErrorCode::PRODUCER_FENCED, ErrorCode::INVALID_PRODUCER_EPOCH];
    assert!(refused.code().is_some_and(|code| fenced.contains(&code)), "{refused:?}");
    new.begin().unwrap();
    send(&new, "a", "new").await.unwrap();
    new.commit().await.unwrap();
    soon(vec!["new".to_owned()], async || committed(&reader, "a").await).await;
}

#[tokio::test]
async fn offsets_are_committed_and_aborted_with_their_transaction() {
    let node = Node::fresh(Target::from_env(), &[]);
    let reader = client(&node, "");
    create(&reader, "a", 1).await;
    let producer = producer(&node, "t").await;
    let mut group = GroupCredentials::new("g");
    let offset = async || {
        let committed = reader.admin().committed("g", None).await.unwrap();
        committed.get(&TopicPartition::new("a", 0)).map(|found| found.offset)
    };
    producer.begin().unwrap();
    producer.send_offsets([(("a", 0), 5)], &group).await.unwrap();
    assert_eq!(offset().await, None);
    producer.commit().await.unwrap();
    soon(Some(5), offset).await;
    producer.begin().unwrap();
    producer.send_offsets([(("a", 0), 9)], &group).await.unwrap();
    producer.abort().await.unwrap();
    assert_eq!(offset().await, Some(5));
    (group.generation, group.member_id) = (7, "nobody".into());
    producer.begin().unwrap();
    assert!(producer.send_offsets([(("a", 0), 9)], &group).await.is_err());
    assert!(producer.commit().await.is_err(), "a part of the transaction has failed");
    producer.abort().await.unwrap();
}

#[tokio::test]
async fn a_consumer_waits_for_offsets_that_are_pending_in_a_transaction() {
    let node = Node::fresh(Target::from_env(), &[]);
    let reader = Client::builder().bootstrap_servers(node.bootstrap()).group_id("g");
    let reader = reader.set("auto.offset.reset", "earliest").unwrap().build().unwrap();
    create(&reader, "a", 1).await;
    let producer = producer(&node, "t").await;
    producer.begin().unwrap();
    for number in 0..10 {
        send(&producer, "a", &number.to_string()).await.unwrap();
    }
    producer.commit().await.unwrap();
    producer.begin().unwrap();
    let mut consumer = reader.consumer().unwrap();
    producer.send_offsets([(("a", 0), 5)], &consumer.credentials()).await.unwrap();
    consumer.assign([("a", 0)]);
    assert!(consumer.poll(Duration::from_millis(500)).await.unwrap().is_empty());
    producer.commit().await.unwrap();
    let first = tokio::time::timeout(Duration::from_secs(30), consumer.recv()).await.unwrap().unwrap();
    assert_eq!(first.offset, 5);
}

#[tokio::test]
async fn a_transaction_can_span_many_partitions_and_batches() {
    let node = Node::fresh(Target::from_env(), &[]);
    let reader = client(&node, "");
    create(&reader, "many", 20).await;
    let producer = producer(&node, "t").await;
    for round in 0..5 {
        producer.begin().unwrap();
        for number in 0..2_000 {
            let value = format!("{round}-{number}");
            drop(producer.send(Record::to("many").partition(number % 20).value(&value)).await.unwrap());
        }
        producer.commit().await.unwrap();
    }
    let records = super::all_records(&reader, "many", 10_000).await;
    let values: BTreeSet<_> = records.into_iter().filter_map(|record| record.value).collect();
    assert_eq!(values.len(), 10_000);
}

#[tokio::test]
async fn an_abort_waits_for_a_pending_add_partitions_to_txn_request() {
    let node = Node::fresh(Target::from_env(), &[]);
    let admin = client(&node, "").admin();
    admin.update_features(&[("transaction.version", 1)], client::FeatureChange::SafeDowngrade).await.unwrap();
    soon(1, async || admin.describe_features().await.unwrap()["transaction.version"].level).await;
    create(admin.client(), "orders", 1).await;
    let producer = producer(&node, "billing").await;
    producer.begin().unwrap();
    send(&producer, "orders", "first").await.unwrap();
    producer.commit().await.unwrap();
    node.freeze();
    producer.begin().unwrap();
    let moment = Duration::from_millis(300);
    assert!(tokio::time::timeout(moment, send(&producer, "orders", "second")).await.is_err());
    assert!(tokio::time::timeout(moment, producer.abort()).await.is_err());
    node.thaw();
    producer.abort().await.unwrap();
    assert_ne!(admin.describe_transaction("billing").await.unwrap().listing.state, "Ongoing");
}
