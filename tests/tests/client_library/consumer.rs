//! Reading records, alone and in groups.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{Client, ClientBuilder, Consumer, Error, ErrorCode, NewTopic, OffsetAt, Record, TopicPartition};
use futures_util::TryStreamExt;
use minikafka_tests::node::{Node, WAIT_TIMEOUT};
use minikafka_tests::wait::{in_time, until_async, within};

use super::{create, node};

pub(super) const SOON: Duration = Duration::from_secs(30);

fn builder(node: &Node, group: &str) -> ClientBuilder {
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).group_id(group);
    builder.set("auto.offset.reset", "earliest").unwrap().heartbeat_interval(Duration::from_millis(100))
}

fn member(node: &Node, strategy: &str, topic: &str) -> Consumer {
    let builder = builder(node, "billing").set("partition.assignment.strategy", strategy).unwrap();
    let mut consumer = builder.build().unwrap().consumer().unwrap();
    consumer.subscribe([topic]).unwrap();
    consumer
}

pub(super) async fn send(client: &Client, topic: &str, numbers: std::ops::Range<i32>) {
    let producer = client.producer().unwrap();
    for number in numbers {
        drop(
            producer
                .send(Record::to(topic).key(&number.to_string()).value(&number.to_string()))
                .await
                .unwrap(),
        );
    }
    producer.flush().await.unwrap();
}

pub(super) fn number(record: &client::Received) -> i32 {
    std::str::from_utf8(record.value.as_ref().unwrap()).unwrap().parse().unwrap()
}

/// Reads this many records.
pub(super) async fn read(consumer: &mut Consumer, count: usize) -> Vec<i32> {
    let mut numbers = Vec::new();
    while numbers.len() < count {
        let record = tokio::time::timeout(SOON, consumer.recv()).await.expect("a record comes").unwrap();
        numbers.push(number(&record));
    }
    numbers
}

/// Lets all members poll until each has a share, and returns the sizes.
pub(super) async fn settle(members: &mut [&mut Consumer], partitions: usize) -> Vec<usize> {
    // Tests spawn this future. With `until_async`, the compiler cannot prove that it is `Send`.
    let deadline = tokio::time::Instant::now() + SOON;
    loop {
        for member in members.iter_mut() {
            assert!(member.poll(Duration::from_millis(20)).await.unwrap().is_empty());
        }
        let sizes: Vec<usize> = members.iter().map(|member| member.assignment().count()).collect();
        let read: BTreeSet<&TopicPartition> = members.iter().flat_map(|member| member.assignment()).collect();
        if sizes.iter().sum::<usize>() == partitions && read.len() == partitions && !sizes.contains(&0) {
            return sizes;
        }
        assert!(tokio::time::Instant::now() < deadline, "{sizes:?}");
    }
}

#[tokio::test]
async fn a_consumer_can_seek_pause_and_resume() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..100).await;
    let mut consumer = builder(&node, "").build().unwrap().consumer().unwrap();
    consumer.assign([("orders", 0)]);
    assert_eq!(read(&mut consumer, 10).await, (0..10).collect::<Vec<_>>());
    assert_eq!(consumer.position(("orders", 0)), Some(10));
    consumer.seek(("orders", 0), 95).unwrap();
    assert_eq!(read(&mut consumer, 5).await, (95..100).collect::<Vec<_>>());
    consumer.seek_to(("orders", 0), OffsetAt::Earliest).unwrap();
    consumer.pause(("orders", 0)).unwrap();
    assert!(consumer.poll(Duration::from_millis(200)).await.unwrap().is_empty());
    consumer.resume(("orders", 0)).unwrap();
    let polled = consumer.poll(SOON).await.unwrap();
    assert_eq!(number(&polled[0]), 0);
    assert!(consumer.seek(("orders", 7), 0).is_err());

    consumer.seek(("orders", 0), 98).unwrap();
    let rest: Vec<_> = {
        let mut records = std::pin::pin!(consumer.stream());
        vec![
            in_time("a record", records.try_next()).await.unwrap().unwrap(),
            in_time("a record", records.try_next()).await.unwrap().unwrap(),
        ]
    };
    assert_eq!(rest.iter().map(|record| number(record)).collect::<Vec<_>>(), [98, 99]);
}

#[tokio::test]
async fn cancelling_recv_loses_no_records() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let mut consumer = builder(&node, "").build().unwrap().consumer().unwrap();
    consumer.assign([("orders", 0)]);
    let sending = tokio::spawn(async move { send(&client, "orders", 0..2000).await });
    let mut numbers = Vec::new();
    let receive = async || {
        if let Ok(record) = tokio::time::timeout(Duration::from_micros(300), consumer.recv()).await {
            numbers.push(number(&record.unwrap()));
        }
        numbers.len()
    };
    within(WAIT_TIMEOUT)
        .every(Duration::ZERO)
        .until_async("all records arrive", receive, |count| *count >= 2000)
        .await;
    sending.await.unwrap();
    assert!(numbers.into_iter().eq(0..2000));
}

#[tokio::test]
async fn a_new_member_resumes_at_the_committed_offset() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..100).await;
    let mut first = member(&node, "range", "orders");
    assert_eq!(read(&mut first, 30).await, (0..30).collect::<Vec<_>>());
    first.commit().await.unwrap();
    first.close().await.unwrap();
    let mut second = member(&node, "range", "orders");
    assert_eq!(read(&mut second, 20).await, (30..50).collect::<Vec<_>>());
    second.commit().await.unwrap();
    assert_eq!(client.admin().committed("billing", None).await.unwrap()[&("orders", 0).into()].offset, 50);
    let described = client.admin().describe_groups(&["billing"]).await.all().unwrap();
    assert_eq!(described[0].1.members[0].partitions, [("orders", 0).into()]);
    drop(second);
    let mut third = member(&node, "range", "orders");
    assert_eq!(read(&mut third, 50).await, (50..100).collect::<Vec<_>>());
}

#[tokio::test]
async fn every_assignment_strategy_spreads_partitions_evenly() {
    let (node, client) = node();
    for strategy in ["range", "roundrobin", "sticky", "cooperative-sticky"] {
        create(&client, strategy, 4).await;
        let mut first = member(&node, strategy, strategy);
        assert_eq!(settle(&mut [&mut first], 4).await, [4]);
        let mut second = member(&node, strategy, strategy);
        assert_eq!(settle(&mut [&mut first, &mut second], 4).await, [2, 2], "{strategy}");
        send(&client, strategy, 0..100).await;
        let mut numbers = Vec::new();
        let poll = async || {
            for member in [&mut first, &mut second] {
                numbers.extend(member.poll(Duration::from_millis(20)).await.unwrap().iter().map(number));
            }
            numbers.len()
        };
        until_async("all records arrive", poll, |count| *count >= 100).await;
        numbers.sort_unstable();
        assert!(numbers.into_iter().eq(0..100), "{strategy}");
        second.close().await.unwrap();
        assert_eq!(settle(&mut [&mut first], 4).await, [4], "{strategy}");
        first.close().await.unwrap();
    }
}

#[tokio::test]
async fn a_rebalance_does_not_redeliver_consumed_records() {
    let (node, client) = node();
    for strategy in ["range", "cooperative-sticky"] {
        create(&client, strategy, 4).await;
        send(&client, strategy, 0..100).await;
        let mut first = member(&node, strategy, strategy);
        read(&mut first, 100).await;
        // Neither of them may get a record again.
        let mut second = member(&node, strategy, strategy);
        assert_eq!(settle(&mut [&mut first, &mut second], 4).await, [2, 2], "{strategy}");
        first.close().await.unwrap();
        assert_eq!(settle(&mut [&mut second], 4).await, [4], "{strategy}");
        second.close().await.unwrap();
    }
}

#[tokio::test]
async fn manual_commits_succeed_during_a_cooperative_rebalance() {
    let (node, client) = node();
    create(&client, "orders", 4).await;
    let builder = builder(&node, "billing").enable_auto_commit(false);
    let builder = builder.set("partition.assignment.strategy", "cooperative-sticky").unwrap();
    let client = builder.build().unwrap();
    let mut first = client.consumer().unwrap();
    first.subscribe(["orders"]).unwrap();
    assert_eq!(settle(&mut [&mut first], 4).await, [4]);
    let mut second = client.consumer().unwrap();
    second.subscribe(["orders"]).unwrap();
    let joining = tokio::spawn(async move {
        settle(&mut [&mut second], 2).await;
        second
    });
    let mut offset = 0;
    in_time("the rebalance ends", async {
        while first.assignment().count() == 4 || !joining.is_finished() {
            assert!(first.poll(Duration::from_millis(1)).await.unwrap().is_empty());
            let Some(partition) = first.assignment().next().cloned() else { continue };
            offset += 1;
            first.commit_offsets([(&partition, offset)]).await.unwrap();
            let committed = client.admin().committed("billing", None).await.unwrap();
            assert_eq!(committed[&partition].offset, offset);
        }
    })
    .await;
    let second = joining.await.unwrap();
    let taken = second.assignment().next().unwrap();
    let refused = first.commit_offsets([(taken, 7)]).await.unwrap_err();
    assert!(matches!(refused, Error::NotAssigned(_)), "{refused}");
}

#[tokio::test]
async fn subscribe_and_assign_replace_each_other() {
    let (node, client) = node();
    create(&client, "orders", 2).await;
    send(&client, "orders", 0..20).await;
    let mut consumer = member(&node, "range", "orders");
    read(&mut consumer, 20).await;
    consumer.assign([("orders", 1)]);
    consumer.seek(("orders", 1), 0).unwrap();
    read(&mut consumer, 1).await;
    // The group learns of it, and does not take the partition away.
    let state = async || {
        consumer.poll(Duration::from_millis(10)).await.unwrap();
        client.admin().describe_groups(&["billing"]).await.all().unwrap()[0].1.state.clone()
    };
    within(SOON).until_async("the group is empty", state, |state| state == "Empty").await;
    assert_eq!(consumer.assignment().collect::<Vec<_>>(), [&("orders", 1).into()]);
    consumer.subscribe(["orders"]).unwrap();
    let assigned = async || {
        consumer.poll(Duration::from_millis(10)).await.unwrap();
        consumer.assignment().count()
    };
    within(SOON).until_async("both partitions are assigned", assigned, |count| *count == 2).await;
}

#[tokio::test]
async fn a_member_that_exceeds_max_poll_interval_loses_its_partitions_until_it_polls() {
    let (node, client) = node();
    create(&client, "orders", 2).await;
    let builder = builder(&node, "billing").max_poll_interval(Duration::from_millis(700));
    let client = builder.build().unwrap();
    let [mut busy, mut idle] = [(); 2].map(|()| client.consumer().unwrap());
    busy.subscribe(["orders"]).unwrap();
    idle.subscribe(["orders"]).unwrap();
    assert_eq!(settle(&mut [&mut busy, &mut idle], 2).await, [1, 1]);
    assert_eq!(settle(&mut [&mut busy], 2).await, [2]);
    assert_eq!(settle(&mut [&mut busy, &mut idle], 2).await, [1, 1]);
}

#[tokio::test]
async fn position_beyond_the_end_goes_to_the_oldest_record_unless_resets_are_off() {
    let (node, client) = node();
    client.admin().create_topics(&[NewTopic::new("orders", 1, 1)]).await.unwrap().all().unwrap();
    send(&client, "orders", 0..10).await;
    let read_with = |reset: &str| {
        let builder = builder(&node, "").set("auto.offset.reset", reset).unwrap();
        let mut consumer = builder.build().unwrap().consumer().unwrap();
        consumer.assign([("orders", 0)]);
        consumer.seek(("orders", 0), 1000).unwrap();
        consumer
    };
    assert_eq!(read(&mut read_with("earliest"), 1).await, [0]);
    let error = tokio::time::timeout(SOON, read_with("none").recv()).await.unwrap().unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::OFFSET_OUT_OF_RANGE));
    assert_eq!(read(&mut read_with("latest"), 1).await, [0]);
}

#[tokio::test]
async fn assigning_an_unknown_partition_refreshes_the_metadata() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let reader = builder(&node, "").build().unwrap();
    reader.topic("orders").await.unwrap();
    client.admin().create_partitions("orders", 2, None).await.unwrap();
    let writer = || builder(&node, "").build().unwrap();
    crate::admin::until(async || writer().topic("orders").await.unwrap().partitions.len() == 2).await;
    let record = Record::to("orders").partition(1).value("7");
    writer().producer().unwrap().send(record).await.unwrap().await.unwrap();
    let mut consumer = reader.consumer().unwrap();
    consumer.assign([("orders", 1)]);
    consumer.seek(("orders", 1), 0).unwrap();
    assert_eq!(read(&mut consumer, 1).await, [7]);
}
