//! Consumers whose records are marked as processed, the handle for other tasks, and the processor.

use std::time::Duration;

use client::{Client, ClientBuilder, Consumer, Error, OffsetReset, PendingRecord, Record, TopicPartition};
use minikafka_tests::node::Node;
use minikafka_tests::wait::within;
use tokio::time::timeout;

use super::consumer::SOON;
use super::{create, node};

/// Long enough for a record that is already buffered to be delivered.
const A_MOMENT: Duration = Duration::from_millis(200);

/// A node whose topic `orders` has this many records in each partition, each in a batch of its own.
async fn with_orders(counts: &[usize]) -> (Node, Client) {
    let (node, client) = node();
    create(&client, "orders", counts.len() as i32).await;
    let producer = builder(&node).batch_size(1_usize).build().unwrap().producer().unwrap();
    for (partition, count) in (0..).zip(counts) {
        for _ in 0..*count {
            drop(producer.send(Record::to("orders").partition(partition).value(&[0; 100])).await.unwrap());
        }
    }
    producer.flush().await.unwrap();
    (node, client)
}

fn builder(node: &Node) -> ClientBuilder {
    Client::builder()
        .bootstrap_servers(node.bootstrap())
        .group_id("shipping")
        .auto_offset_reset(OffsetReset::Earliest)
        .heartbeat_interval(Duration::from_millis(50))
}

fn subscribed(builder: ClientBuilder) -> Consumer {
    let mut consumer = builder.build().unwrap().consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    consumer
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(SOON, future).await.expect("it completes")
}

/// The committed offset of partition 0.
async fn committed(client: &Client) -> Option<i64> {
    let committed = client.admin().committed("shipping", None).await.unwrap();
    committed.get(&TopicPartition::new("orders", 0)).map(|committed| committed.offset)
}

#[tokio::test]
async fn commit_stops_at_the_oldest_unprocessed_record_and_close_waits_for_it() {
    let (node, client) = with_orders(&[3]).await;
    let mut orders = subscribed(builder(&node)).concurrent();
    let mut next = async || soon(orders.recv()).await.unwrap();
    let (first, second, third) = (next().await, next().await, next().await);

    first.mark_processed();
    third.mark_processed();
    orders.handle().commit().await.unwrap();
    assert_eq!(committed(&client).await, Some(1));

    let mut closed = std::pin::pin!(orders.close());
    assert!(timeout(A_MOMENT, &mut closed).await.is_err());
    second.mark_processed();
    soon(closed).await.unwrap();
    assert_eq!(committed(&client).await, Some(3));
}

#[tokio::test]
async fn record_of_a_worker_that_panics_is_delivered_again_before_later_ones() {
    let (node, _) = with_orders(&[2]).await;
    let mut orders = subscribed(builder(&node)).concurrent();
    let order = soon(orders.recv()).await.unwrap();

    tokio::spawn(async move { panic!("cannot ship {order:?}") }).await.unwrap_err();

    let mut next = async || soon(orders.recv()).await.unwrap();
    let (again, later) = (next().await, next().await);
    assert_eq!((again.offset, later.offset), (0, 1));
}

#[tokio::test]
async fn stuck_partition_has_bounded_records_and_buffers_and_holds_up_no_other() {
    let (node, _) = with_orders(&[300, 300]).await;
    let limited = builder(&node).max_poll_records(5_usize).max_partition_fetch_bytes(1000);
    let mut orders = subscribed(limited).concurrent();

    let (mut stuck, mut shipped) = (Vec::<PendingRecord>::new(), 0);
    while shipped < 300 || stuck.len() < 5 {
        let order = soon(orders.recv()).await.unwrap();
        if order.partition == 0 {
            stuck.push(order);
        } else {
            order.mark_processed();
            shipped += 1;
        }
    }

    assert!(timeout(A_MOMENT, orders.recv()).await.is_err());
    let statistics = orders.handle().statistics();
    let of_stuck = statistics.partitions[&TopicPartition::new("orders", 0)];
    assert_eq!(
        (stuck.len(), of_stuck.in_progress, of_stuck.lag, statistics.lag()),
        (5, 5, Some(300), Some(300))
    );
    assert!((1..=2000).contains(&of_stuck.buffered_bytes), "{of_stuck:?}");
}

#[tokio::test]
async fn revoked_stream_ends_and_the_next_owner_starts_after_its_record_in_progress() {
    let (node, _) = with_orders(&[3]).await;
    // The range assignor gives the partition to the member whose id sorts first.
    let by_range = |id| builder(&node).client_id(id).set("partition.assignment.strategy", "range").unwrap();
    let mut first = subscribed(by_range("b")).by_partition();
    let mut stream = soon(first.recv()).await.unwrap();
    tokio::spawn(async move { while first.recv().await.is_ok() {} });
    let in_progress = soon(stream.recv()).await.unwrap();

    let mut second = subscribed(by_range("a"));
    let later = soon(async { [stream.recv().await, stream.recv().await, stream.recv().await] }).await;
    assert!(later[2].is_none());
    drop(later);
    assert!(timeout(A_MOMENT, second.recv()).await.is_err(), "the rebalance waits for the record");

    in_progress.mark_processed();
    assert_eq!(soon(second.recv()).await.unwrap().offset, 1);
}

#[tokio::test]
async fn handle_of_an_ordinary_consumer_leaves_the_record_in_progress_uncommitted() {
    let (node, client) = with_orders(&[10]).await;
    let mut consumer = subscribed(builder(&node).enable_auto_commit(false).max_poll_records(4_usize));
    let handle = consumer.handle();

    for _ in 0..3 {
        soon(consumer.recv()).await.unwrap();
    }
    handle.commit().await.unwrap();
    assert_eq!((committed(&client).await, handle.statistics().lag()), (Some(2), Some(8)));

    assert_eq!(consumer.poll(SOON).await.unwrap().len(), 4);
    handle.commit().await.unwrap();
    assert_eq!(committed(&client).await, Some(3));

    drop(consumer);
    assert!(matches!(handle.commit().await, Err(Error::Closed)));
}

#[tokio::test]
async fn pause_and_seek_of_a_handle_apply_to_the_records_that_are_already_buffered() {
    let (node, _) = with_orders(&[10]).await;
    let mut consumer = subscribed(builder(&node));
    let handle = consumer.handle();
    assert_eq!(soon(consumer.recv()).await.unwrap().offset, 0);

    handle.pause(("orders", 0)).unwrap();
    assert!(timeout(A_MOMENT, consumer.recv()).await.is_err());
    handle.resume(("orders", 0)).unwrap();
    assert_eq!(soon(consumer.recv()).await.unwrap().offset, 1);

    handle.seek(("orders", 0), 7).unwrap();
    assert_eq!(consumer.position(("orders", 0)), Some(7));
    assert_eq!(soon(consumer.recv()).await.unwrap().offset, 7);
}

#[tokio::test]
async fn statistics_count_the_retries_and_the_throttle_time_of_fetches() {
    let dev = minikafka_tests::dev::Dev::start(&[]);
    dev.put("topics/orders", serde_json::json!({"partitions": 1}));
    for then in
        [serde_json::json!({"error": "NOT_LEADER_OR_FOLLOWER"}), serde_json::json!({"throttle": "70ms"})]
    {
        dev.post("rules", serde_json::json!({"when": {"api": "Fetch"}, "then": then, "times": 1}));
    }
    let mut consumer = subscribed(Client::builder().bootstrap_servers(dev.bootstrap()).group_id("shipping"));

    let counters = async || {
        consumer.poll(Duration::from_millis(20)).await.unwrap();
        let statistics = consumer.handle().statistics();
        (statistics.retries, statistics.throttle_time)
    };
    within(SOON)
        .until_async("both are counted", counters, |counts| *counts == (1, Duration::from_millis(70)))
        .await;
}

#[tokio::test]
async fn handle_commits_before_the_first_receive_and_never_behind_the_application() {
    let (node, client) = with_orders(&[10]).await;
    let mut consumer = builder(&node).enable_auto_commit(false).build().unwrap().consumer().unwrap();
    consumer.assign([("orders", 0)]);
    consumer.seek(("orders", 0), 4).unwrap();

    soon(consumer.handle().commit()).await.unwrap();
    assert_eq!(committed(&client).await, Some(4));

    soon(consumer.recv()).await.unwrap();
    consumer.commit().await.unwrap();
    consumer.handle().commit().await.unwrap();
    assert_eq!(committed(&client).await, Some(5));
}

#[tokio::test]
async fn record_that_is_never_finished_delays_a_cooperative_rebalance_only_for_the_poll_interval() {
    let (node, _) = with_orders(&[1, 1]).await;
    let cooperative = || {
        let builder = builder(&node).max_poll_interval(Duration::from_secs(2));
        subscribed(builder.set("partition.assignment.strategy", "cooperative-sticky").unwrap())
    };
    let mut first = cooperative().concurrent();
    let _stuck = (soon(first.recv()).await.unwrap(), soon(first.recv()).await.unwrap());
    tokio::spawn(async move { while let Err(Error::Stuck { .. }) = first.recv().await {} });

    assert_eq!(soon(cooperative().recv()).await.unwrap().offset, 0);
}

#[tokio::test]
async fn processor_that_fails_after_a_seek_gets_the_same_records_again() {
    let (node, _) = with_orders(&[6]).await;
    let client = builder(&node).transactional_id("shipping-1").max_poll_records(2_usize).build().unwrap();
    let mut processor = client.processor(["orders"]).unwrap();
    let mut processed = 0;
    while processed < 6 {
        processed += soon(processor.process(async |_, _| Ok::<_, Error>(()))).await.unwrap();
    }

    processor.handle().seek(("orders", 0), 1).unwrap();
    for _ in 0..2 {
        let fail = async |orders: &[client::Received], _: &client::Producer| {
            assert_eq!(orders[0].offset, 1);
            Err(Error::Closed)
        };
        soon(processor.process(fail)).await.unwrap_err();
    }
}

#[tokio::test]
async fn transaction_that_never_reached_its_coordinator_can_be_aborted_in_zookeeper_mode() {
    let dev = minikafka_tests::dev::Dev::start(&["--zookeeper"]);
    dev.put("topics/orders", serde_json::json!({"partitions": 1}));
    dev.post("topics/orders/records", serde_json::json!([{"value": "7"}]));
    let failure = serde_json::json!({"error": "GROUP_AUTHORIZATION_FAILED"});
    dev.post("rules", serde_json::json!({"when": {"api": "AddOffsetsToTxn"}, "then": failure, "times": 1}));
    let builder = Client::builder().bootstrap_servers(dev.bootstrap()).group_id("shipping");
    let client =
        builder.transactional_id("shipping-1").auto_offset_reset(OffsetReset::Earliest).build().unwrap();
    let mut processor = client.processor(["orders"]).unwrap();
    let mut process = async || soon(processor.process(async |_, _| Ok::<_, Error>(()))).await;

    assert_eq!(process().await.unwrap_err().code(), Some(client::ErrorCode::GROUP_AUTHORIZATION_FAILED));
    assert_eq!(process().await.unwrap(), 1);
}
