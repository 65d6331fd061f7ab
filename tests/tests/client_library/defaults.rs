//! With no setting but the address and the group, no record is lost and no error goes unseen.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{
    Client, ClientBuilder, Consumer, Error, ErrorCode, GroupProtocol, NewTopic, OffsetReset, Producer,
    Received, Record, TopicPartition,
};
use futures_util::{FutureExt, StreamExt};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::{in_time, until_async};

use super::consumer::{SOON, number, read, send};
use super::{client_of, create, node};

pub(super) fn builder(node: &Node) -> ClientBuilder {
    Client::builder().bootstrap_servers(node.bootstrap()).group_id("billing")
}

pub(super) fn member(builder: ClientBuilder) -> Consumer {
    let mut consumer = builder.build().unwrap().consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    consumer
}

/// A node whose topic `orders` has one partition with the numbers below `count`.
pub(super) async fn with_orders(count: i32) -> (Node, Client) {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..count).await;
    (node, client)
}

pub(super) async fn committed(client: &Client) -> Option<i64> {
    let committed = client.admin().committed("billing", None).await.unwrap();
    committed.get(&TopicPartition::new("orders", 0)).map(|committed| committed.offset)
}

pub(super) async fn members(client: &Client) -> usize {
    client.admin().describe_groups(&["billing"]).await.all().unwrap()[0].1.members.len()
}

async fn transactional(builder: ClientBuilder) -> (Client, Producer) {
    let client = builder.transactional_id("billing-1").build().unwrap();
    let producer = client.producer().unwrap();
    producer.init_transactions().await.unwrap();
    (client, producer)
}

async fn commit_up_to(producer: &Producer, consumer: &Consumer, next: i64) -> client::Result<()> {
    producer.begin()?;
    producer.send_offsets([(("orders", 0), next)], &consumer.credentials()).await?;
    producer.commit().await
}

#[tokio::test]
async fn close_and_unsubscribe_leave_the_records_of_the_last_call_uncommitted() {
    let (node, client) = with_orders(10).await;

    let mut consumer = member(builder(&node));
    assert_eq!(read(&mut consumer, 4).await, [0, 1, 2, 3]);
    consumer.close().await.unwrap();
    assert_eq!(committed(&client).await, Some(3));

    let mut consumer = member(builder(&node));
    assert_eq!(consumer.poll(SOON).await.unwrap()[0].offset, 3);
    consumer.unsubscribe();
    consumer.close().await.unwrap();
    assert_eq!(committed(&client).await, Some(3));
}

#[tokio::test]
async fn stream_commits_only_marked_records_and_recv_goes_on_at_the_first_other() {
    let (node, client) = with_orders(5).await;
    let mut consumer = member(builder(&node));

    let mut records: Vec<_> = consumer.stream().take(3).map(Result::unwrap).collect().await;
    let _unfinished = records.remove(1);
    records.into_iter().for_each(client::PendingRecord::mark_processed);
    consumer.commit().await.unwrap();

    assert_eq!(committed(&client).await, Some(1));
    assert_eq!(read(&mut consumer, 4).await, [1, 2, 3, 4]);
}

#[tokio::test]
async fn latest_applies_once_because_its_offset_is_committed_first() {
    let (node, client) = with_orders(5).await;
    let latest = || member(builder(&node).auto_offset_reset(OffsetReset::Latest).enable_auto_commit(false));

    let mut first = latest();
    let position =
        async || first.poll(Duration::from_millis(20)).await.map(|_| first.position(("orders", 0))).unwrap();
    until_async("a position", position, Option::is_some).await;
    drop(first);

    send(&client, "orders", 5..6).await;
    assert_eq!(read(&mut latest(), 1).await, [5]);
}

#[tokio::test]
async fn consumer_behind_retention_reports_the_gap_once_and_goes_on_at_the_oldest_record() {
    for reset in [OffsetReset::Earliest, OffsetReset::Latest] {
        let (node, client) = with_orders(10).await;
        let start = BTreeMap::from([(("orders", 0).into(), 2.into())]);
        client.admin().alter_offsets("billing", &start).await.unwrap().all().unwrap();
        client.admin().delete_records([(("orders", 0).into(), 4)]).await.all().unwrap();

        let mut first = member(builder(&node).auto_offset_reset(reset));
        let error = in_time("the gap", first.recv()).await.unwrap_err();
        assert_eq!(error.to_string(), "records were deleted before they were read: orders-0 from 2 to 3");
        assert_eq!(read(&mut first, 1).await, [4]);
        drop(first);

        assert_eq!(read(&mut member(builder(&node)), 1).await, [4]);
    }
}

#[tokio::test]
async fn latest_is_looked_up_although_the_partition_is_paused() {
    let (node, _) = with_orders(5).await;
    let mut consumer =
        builder(&node).auto_offset_reset(OffsetReset::Latest).build().unwrap().consumer().unwrap();
    consumer.assign([("orders", 0)]);
    consumer.pause(("orders", 0)).unwrap();

    let position = async || {
        consumer.poll(Duration::from_millis(20)).await.map(|_| consumer.position(("orders", 0))).unwrap()
    };
    until_async("the end", position, |position| *position == Some(5)).await;
}

#[tokio::test]
async fn close_returns_a_gap_that_no_other_call_has_returned() {
    let (node, client) = with_orders(10).await;
    client.admin().delete_records([(("orders", 0).into(), 4)]).await.all().unwrap();
    let mut consumer = builder(&node).build().unwrap().consumer().unwrap();
    consumer.assign([("orders", 0)]);
    consumer.seek(("orders", 0), 1).unwrap();

    assert!(consumer.recv().now_or_never().is_none());
    let _ = consumer.recv().now_or_never();
    until_async("the commit", async || committed(&client).await, |offset| *offset == Some(4)).await;

    assert!(matches!(consumer.close().await, Err(Error::Gap(gaps)) if gaps[0].1 == (1..4)));
}

#[tokio::test]
async fn offset_of_a_deleted_topic_is_not_committed_for_its_successor() {
    for is_transactional in [false, true] {
        let (node, client) = with_orders(10).await;
        let (_, producer) = transactional(builder(&node)).await;
        let own = builder(&node).build().unwrap();
        let mut consumer = own.consumer().unwrap();
        consumer.assign([("orders", 0)]);
        read(&mut consumer, 5).await;

        client.admin().delete_topics(&["orders"]).await.unwrap().all().unwrap();
        create(&client, "orders", 1).await;
        let new_id = client_of(&node).topic("orders").await.unwrap().id;
        // The check may use metadata that is a second old.
        let is_known = async || own.topic("orders").await.is_ok_and(|topic| topic.id == new_id);
        until_async("the new topic is known", is_known, |is_known| *is_known).await;

        match is_transactional {
            true => {
                assert!(matches!(commit_up_to(&producer, &consumer, 5).await, Err(Error::NotAssigned(_))))
            }
            false => consumer.commit().await.unwrap(),
        }
        assert_eq!(committed(&client).await, None);
    }
}

#[tokio::test]
async fn flush_returns_the_error_of_a_dropped_delivery_but_not_one_that_was_seen() {
    let (_node, client) = node();
    let compacted = NewTopic::new("prices", 1, 1).config("cleanup.policy", "compact");
    client.admin().create_topics(&[compacted]).await.unwrap().all().unwrap();
    let producer = client.producer().unwrap();
    let without_key = async || producer.send(Record::to("prices").value("12 EUR")).await.unwrap();

    drop(without_key().await);
    assert_eq!(producer.flush().await.unwrap_err().code(), Some(ErrorCode::INVALID_RECORD));

    without_key().await.await.unwrap_err();
    producer.flush().await.unwrap();
}

#[tokio::test]
async fn abort_rewinds_to_the_last_commit_whether_or_not_it_had_sent_offsets() {
    let (node, observer) = with_orders(10).await;
    let (client, producer) = transactional(builder(&node)).await;
    let mut consumer = client.consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    read(&mut consumer, 2).await;
    commit_up_to(&producer, &consumer, 2).await.unwrap();

    for sends_offsets in [false, true] {
        assert_eq!(read(&mut consumer, 3).await, [2, 3, 4]);
        producer.begin().unwrap();
        if sends_offsets {
            producer.send_offsets([(("orders", 0), 5)], &consumer.credentials()).await.unwrap();
        }
        producer.abort().await.unwrap();
    }

    assert_eq!(read(&mut consumer, 3).await, [2, 3, 4]);
    consumer.close().await.unwrap();
    assert_eq!(committed(&observer).await, Some(2));
}

/// A consumer of `orders` without a group, and a producer of the same client.
async fn without_group(node: &Node) -> (Consumer, Producer) {
    let (client, producer) = transactional(Client::builder().bootstrap_servers(node.bootstrap())).await;
    let mut consumer = client.consumer().unwrap();
    consumer.assign([("orders", 0)]);
    (consumer, producer)
}

#[tokio::test]
async fn abort_rewinds_a_consumer_without_a_group_to_the_last_commit() {
    let (node, _) = with_orders(10).await;
    let (mut consumer, producer) = without_group(&node).await;

    for expected in [[0, 1], [2, 3], [4, 5]] {
        for is_committed in [false, false, true] {
            assert_eq!(read(&mut consumer, 2).await, expected);
            producer.begin().unwrap();
            if is_committed { producer.commit().await } else { producer.abort().await }.unwrap();
        }
    }
}

#[tokio::test]
async fn abort_skips_no_record_that_a_consumer_without_a_group_has_kept_over_a_commit() {
    let (node, _) = with_orders(10).await;
    let (mut consumer, producer) = without_group(&node).await;

    // Only the application knows which of the records each transaction had.
    read(&mut consumer, 2).await;
    producer.begin().unwrap();
    producer.commit().await.unwrap();
    producer.begin().unwrap();
    producer.abort().await.unwrap();
    assert_eq!(read(&mut consumer, 3).await, [0, 1, 2]);

    // With offsets, it tells.
    producer.begin().unwrap();
    producer.send_offsets([(("orders", 0), 1)], &client::GroupCredentials::new("billing")).await.unwrap();
    producer.commit().await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, [3]);
    producer.begin().unwrap();
    producer.abort().await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, [1]);
}

#[tokio::test]
async fn transaction_cannot_pass_over_the_input_of_an_aborted_one_even_from_another_client() {
    let (node, _) = with_orders(10).await;
    let mut consumer = builder(&node).build().unwrap().consumer().unwrap();
    let (_, producer) = transactional(builder(&node)).await;
    consumer.assign([("orders", 0)]);

    read(&mut consumer, 1).await;
    producer.begin().unwrap();
    producer.abort().await.unwrap();

    read(&mut consumer, 1).await;
    // As an auto-commit would, before the consumer knows of any transaction.
    consumer.handle().commit().await.unwrap();
    assert!(matches!(commit_up_to(&producer, &consumer, 2).await, Err(Error::Transaction(_))));
    producer.abort().await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, [0]);
    commit_up_to(&producer, &consumer, 1).await.unwrap();
}

#[tokio::test]
async fn new_producer_that_ends_an_open_transaction_rewinds_its_input() {
    let (node, _) = with_orders(10).await;
    let (client, old) = transactional(builder(&node)).await;
    let mut consumer = client.consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    read(&mut consumer, 2).await;
    old.begin().unwrap();

    client.producer().unwrap().init_transactions().await.unwrap();

    assert_eq!(read(&mut consumer, 1).await, [0]);
}

#[test]
fn member_leaves_its_group_although_its_runtime_ends() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for protocol in [GroupProtocol::Classic, GroupProtocol::Consumer] {
        let (node, _) = runtime().block_on(with_orders(1));

        runtime().block_on(async { read(&mut member(builder(&node).group_protocol(protocol)), 1).await });

        assert_eq!(runtime().block_on(members(&client_of(&node))), 0);
    }
}

#[tokio::test]
async fn member_with_the_default_assignor_joins_a_group_that_prefers_range() {
    let (node, client) = node();
    create(&client, "orders", 2).await;
    let quick = || builder(&node).heartbeat_interval(Duration::from_millis(50));
    let mut old = member(quick().set("partition.assignment.strategy", "range,cooperative-sticky").unwrap());
    super::consumer::settle(&mut [&mut old], 2).await;

    assert_eq!(super::consumer::settle(&mut [&mut old, &mut member(quick())], 2).await, [1, 1]);
}

#[tokio::test]
async fn lag_is_unknown_without_an_assignment_and_follows_a_partition_that_stays_paused_across_assignments() {
    let (node, client) = with_orders(1).await;
    let mut consumer = member(builder(&node));
    let handle = consumer.handle();
    assert_eq!(handle.statistics().lag(), None);

    read(&mut consumer, 1).await;
    consumer.commit().await.unwrap();
    consumer.pause(("orders", 0)).unwrap();
    consumer.unsubscribe();
    consumer.assign([("orders", 0)]);
    consumer.seek(("orders", 0), 1).unwrap();
    send(&client, "orders", 1..101).await;

    let lag = async || {
        assert!(consumer.poll(Duration::from_millis(20)).await.unwrap().is_empty());
        handle.statistics().lag()
    };
    until_async("the true lag", lag, |lag| *lag == Some(100)).await;
    consumer.resume(("orders", 0)).unwrap();
    assert_eq!(read(&mut consumer, 1).await, [1]);
}

#[tokio::test]
async fn seek_skips_a_record_that_keeps_failing() {
    let (node, _) = with_orders(3).await;
    let mut orders = member(builder(&node)).concurrent();
    for attempt in 1..=3 {
        let order = in_time("a record", orders.recv()).await.unwrap();
        assert_eq!((order.offset, order.attempt()), (0, attempt));
    }

    orders.handle().seek(("orders", 0), 1).unwrap();
    let order = in_time("a record", orders.recv()).await.unwrap();
    assert_eq!((order.offset, order.attempt()), (1, 1));
}

#[tokio::test]
async fn records_in_progress_are_limited_across_partitions_by_number_and_by_size() {
    let (node, client) = node();
    create(&client, "orders", 4).await;
    send(&client, "orders", 100..300).await;

    // Each record has six bytes. Beyond the limit, a partition delivers only up to its share.
    for (key, limit) in [("max.poll.records", "10"), ("fetch.max.bytes", "60")] {
        let mut orders = member(builder(&node).group_id(key).set(key, limit).unwrap()).concurrent();
        let mut held = Vec::new();
        while held.len() < 10 {
            held.push(in_time("a record", orders.recv()).await.unwrap());
        }
        while let Ok(order) = tokio::time::timeout(Duration::from_millis(200), orders.recv()).await {
            held.push(order.unwrap());
        }
        assert!(held.len() <= 20, "{key}: {}", held.len());

        let rest = 200 - held.len();
        held.into_iter().for_each(client::PendingRecord::mark_processed);
        in_time(
            "the rest",
            orders.stream().take(rest).for_each(async |order| order.unwrap().mark_processed()),
        )
        .await;
    }
}

#[tokio::test]
async fn partition_gets_its_share_of_the_limit_although_another_has_used_all_of_it() {
    let (node, client) = node();
    create(&client, "orders", 2).await;
    let producer = client.producer().unwrap();
    let mut orders = member(builder(&node).max_poll_records(10_usize)).concurrent();

    let mut held = Vec::new();
    for (partition, count) in [(0, 10), (1, 5)] {
        for _ in 0..count {
            drop(producer.send(Record::to("orders").partition(partition)).await.unwrap());
            held.push(in_time("a record", orders.recv()).await.unwrap());
        }
    }
    assert_eq!(held.iter().filter(|order| order.partition == 1).count(), 5);
}

async fn ignore(_: &[Received], _: &Producer) -> client::Result<()> {
    Ok(())
}

#[tokio::test]
async fn processor_commits_past_markers_and_aborted_records() {
    let (node, client) = with_orders(1).await;
    let mut processor =
        builder(&node).auto_commit_interval(Duration::ZERO).build().unwrap().processor(["orders"]).unwrap();
    assert_eq!(in_time("a transaction", processor.process(ignore)).await.unwrap(), 1);

    let (_, upstream) = transactional(builder(&node)).await;
    upstream.begin().unwrap();
    upstream.send(Record::to("orders")).await.unwrap().await.unwrap();
    upstream.abort().await.unwrap();

    let caught_up = until_async("no lag", async || committed(&client).await, |offset| *offset == Some(3));
    let never_called = async |_: &[Received], _: &Producer| Err(Error::Closed);
    processor.run(caught_up, never_called).await.unwrap();
}

#[tokio::test]
async fn processor_halves_a_batch_that_takes_too_long_and_fails_for_a_single_record() {
    let (node, client) = with_orders(4).await;
    let impatient = builder(&node).max_poll_interval(Duration::from_secs(1));
    let processor = impatient.build().unwrap().processor(["orders"]).unwrap();

    let write = async |orders: &[Received], _: &Producer| {
        if orders.iter().any(|order| number(order) == 2) {
            std::future::pending::<()>().await;
        }
        Ok(())
    };
    let result = in_time("an error", processor.run(std::future::pending::<()>(), write)).await;

    assert!(matches!(result, Err(Error::Stuck { offset: 2, .. })), "{result:?}");
    until_async("the others", async || committed(&client).await, |offset| *offset == Some(2)).await;
}

#[tokio::test]
async fn processor_goes_on_after_a_timeout_that_has_fenced_it() {
    let node = Node::fresh(
        Target::from_env(),
        &[("transaction.abort.timed.out.transaction.cleanup.interval.ms", "100")],
    );
    let (client, admin) = (client_of(&node), client_of(&node).admin());
    admin.update_features(&[("transaction.version", 1)], client::FeatureChange::SafeDowngrade).await.unwrap();
    let level = async || admin.describe_features().await.unwrap()["transaction.version"].level;
    until_async("the downgrade", level, |level| *level == 1).await;
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..2).await;
    let impatient = builder(&node).transactional_id("billing-1").transaction_timeout(Duration::from_secs(2));
    let mut processor = impatient.build().unwrap().processor(["orders"]).unwrap();

    let write = async |orders: &[Received], producer: &Producer| {
        producer.send(Record::to("invoices")).await?.await?;
        let state = async || admin.describe_transaction("billing-1").await.unwrap().listing.state;
        until_async("the timeout", state, |state| orders.len() == 1 || state == "CompleteAbort").await;
        client::Result::Ok(())
    };

    assert_eq!(in_time("a transaction", processor.process(write)).await.unwrap(), 1);
}

#[tokio::test]
async fn processor_goes_on_after_its_transactional_id_has_expired() {
    let expiry = [
        ("transactional.id.expiration.ms", "1000"),
        ("transaction.remove.expired.transaction.cleanup.interval.ms", "100"),
    ];
    let node = Node::fresh(Target::from_env(), &expiry);
    let client = client_of(&node);
    create(&client, "orders", 1).await;
    let mut processor =
        builder(&node).transactional_id("billing-1").build().unwrap().processor(["orders"]).unwrap();

    for number in 0..2 {
        let is_known = async || client.admin().describe_transaction("billing-1").await.is_ok();
        until_async("the expiry", is_known, |is_known| !is_known).await;
        send(&client, "orders", number..number + 1).await;
        assert_eq!(in_time("a transaction", processor.process(ignore)).await.unwrap(), 1);
    }
}

#[tokio::test]
async fn fenced_processor_leaves_its_group() {
    let (node, client) = with_orders(1).await;
    let mut processor =
        builder(&node).transactional_id("billing-1").build().unwrap().processor(["orders"]).unwrap();
    in_time("a transaction", processor.process(ignore)).await.unwrap();

    let _successor = transactional(builder(&node)).await;
    send(&client, "orders", 1..2).await;
    let error = in_time("an error", processor.process(ignore)).await.unwrap_err();

    assert_eq!(error.code(), Some(ErrorCode::PRODUCER_FENCED));
    until_async("an empty group", async || members(&client).await, |count| *count == 0).await;
}
