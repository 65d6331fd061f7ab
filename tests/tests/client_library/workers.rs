//! The loop that the library owns, for consumers and share consumers.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use client::{Error, Order, Received, Result};
use futures_util::FutureExt;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::{in_time, until_async};
use serde_json::json;
use tokio::sync::{Barrier, Notify};

use super::consumer::{number, send};
use super::defaults::{builder, committed, member, members, with_orders};
use super::{client_of, create, node};

const FAILURE: Error = Error::Transaction("the handler fails");

#[tokio::test]
async fn failed_or_panicking_handler_ends_the_loop_which_commits_the_earlier_records_and_leaves() {
    let (node, client) = with_orders(10).await;

    let fails = async |order: &Received| if order.offset == 3 { Err(FAILURE) } else { Ok(()) };
    let error = in_time("an error", member(builder(&node)).run(pending::<()>(), fails)).await.unwrap_err();
    assert_eq!(error.to_string(), FAILURE.to_string());
    assert_eq!((committed(&client).await, members(&client).await), (Some(3), 0));

    let panics = async |order: &Received| {
        assert_ne!(order.offset, 5);
        Result::Ok(())
    };
    let run = member(builder(&node).enable_auto_commit(false)).run(pending::<()>(), panics);
    in_time("a panic", AssertUnwindSafe(run).catch_unwind()).await.unwrap_err();
    assert_eq!((committed(&client).await, members(&client).await), (Some(5), 0));
}

#[tokio::test]
async fn failing_record_is_retried_in_place_and_then_skipped() {
    let (node, client) = with_orders(3).await;
    let (calls, done) = (RefCell::new(Vec::new()), Notify::new());
    let handler = async |order: &Received| {
        calls.borrow_mut().push(order.offset);
        if order.offset == 2 {
            done.notify_one();
        }
        if order.offset == 1 { Err(FAILURE) } else { Ok(()) }
    };

    let worker = member(builder(&node)).worker().concurrency(4).retries(2).skip_failed();
    in_time("the end", worker.run(done.notified(), handler)).await.unwrap();

    assert_eq!((calls.take(), committed(&client).await), (vec![0, 1, 1, 1, 2], Some(3)));
}

#[tokio::test]
async fn as_many_handlers_run_together_as_the_concurrency_allows() {
    let (node, client) = node();
    create(&client, "orders", 4).await;
    send(&client, "orders", 0..100).await;

    for (order, concurrency, together) in [(Order::Partition, 16, 4), (Order::Any, 16, 16)] {
        let (all_started, started) = (Barrier::new(together + 1), Cell::new(0));
        let handler = async |_: &Received| {
            started.set(started.get() + 1);
            all_started.wait().await;
            Result::Ok(())
        };
        let shutdown = async {
            until_async("all have started", async || started.get(), |count| *count >= together).await;
            all_started.wait().await;
        };

        let consumer = member(builder(&node).group_id(format!("{order:?}")));
        let run = consumer.worker().concurrency(concurrency).order(order).run(shutdown, handler);
        in_time("the end", run).await.unwrap();
        assert_eq!(started.get(), together);
    }
}

#[tokio::test]
async fn hung_handler_is_an_error_after_the_poll_interval_or_at_shutdown() {
    let (node, client) = with_orders(3).await;
    let second = Duration::from_secs(1);
    let hangs = Notify::new();
    let handler = async |order: &Received| {
        if order.offset == 1 {
            hangs.notify_one();
            pending::<()>().await;
        }
        Ok(())
    };

    let consumer = member(builder(&node).request_timeout(2 * second));
    let result = in_time("an error", consumer.run(hangs.notified(), &handler)).await;
    assert!(matches!(result, Err(Error::Unfinished(1))), "{result:?}");

    let consumer = member(builder(&node).request_timeout(2 * second).max_poll_interval(second));
    let result = in_time("an error", consumer.run(pending::<()>(), &handler)).await;
    assert!(matches!(result, Err(Error::Stuck { offset: 1, .. })), "{result:?}");
    assert_eq!(committed(&client).await, Some(1));
}

#[tokio::test]
async fn handler_of_a_lost_partition_is_cancelled() {
    let dev = Dev::start(&[]);
    dev.put("topics/orders", json!({"partitions": 1}));
    dev.post("topics/orders/records", json!([{"value": "7"}]));
    let (calls, done) = (Cell::new(0), Notify::new());
    let handler = async |_: &Received| {
        if calls.replace(calls.get() + 1) == 0 {
            dev.post(
                "rules",
                json!({"when": {"api": "Heartbeat"}, "then": {"removeMember": true}, "times": 1}),
            );
            pending::<()>().await;
        }
        done.notify_one();
        Result::Ok(())
    };

    let builder = client::Client::builder().bootstrap_servers(dev.bootstrap()).group_id("billing");
    let consumer = member(builder.heartbeat_interval(Duration::from_millis(50)));
    in_time("the second call", consumer.run(done.notified(), handler)).await.unwrap();

    assert_eq!(calls.get(), 2);
}

#[tokio::test]
async fn member_that_is_cut_off_for_a_session_stops_its_work() {
    let node = Node::fresh(Target::from_env(), &[("group.min.session.timeout.ms", "1000")]);
    create(&client_of(&node), "orders", 1).await;
    send(&client_of(&node), "orders", 0..1).await;
    let short =
        builder(&node).session_timeout(Duration::from_secs(1)).heartbeat_interval(Duration::from_millis(50));
    let mut orders = member(short).concurrent();
    let order = in_time("a record", orders.recv()).await.unwrap();

    node.freeze();
    in_time("the loss", order.lost()).await;
    node.thaw();

    assert_eq!(in_time("a record", orders.recv()).await.unwrap().offset, 0);
}

#[tokio::test]
async fn new_share_group_gets_existing_jobs_and_a_slow_one_keeps_its_lock_but_no_other() {
    let settings = [
        ("group.share.min.record.lock.duration.ms", "1000"),
        ("group.share.record.lock.duration.ms", "2000"),
        ("group.share.min.heartbeat.interval.ms", "100"),
        ("group.share.heartbeat.interval.ms", "100"),
    ];
    let node = Node::fresh(Target::from_env(), &settings);
    create(&client_of(&node), "jobs", 1).await;
    send(&client_of(&node), "jobs", 0..50).await;
    let client = builder(&node).build().unwrap();

    let mut slow = client.share_consumer(["jobs"]).unwrap();
    let job = in_time("a job", slow.recv()).await.unwrap();

    // The other member asks for more during two whole locks.
    let (numbers, all_done) = (RefCell::new(Vec::new()), Notify::new());
    let handler = async |job: &Received| {
        numbers.borrow_mut().push(number(job));
        if numbers.borrow().len() == 49 {
            all_done.notify_one();
        }
        Result::Ok(())
    };
    let shutdown = all_done.notified().then(|()| tokio::time::sleep(Duration::from_secs(4)));
    in_time("the others", client.share_consumer(["jobs"]).unwrap().run(shutdown, handler)).await.unwrap();

    assert_eq!(numbers.take(), Vec::from_iter(1..50));
    slow.acknowledge(&job, client::Acknowledge::Accept);
    slow.close().await.unwrap();
}

#[tokio::test]
async fn share_consumer_skips_aborted_records() {
    let (node, client) = with_orders(0).await;
    let producer = builder(&node).transactional_id("shop").build().unwrap().producer().unwrap();
    producer.init_transactions().await.unwrap();
    producer.begin().unwrap();
    producer.send(client::Record::to("orders").value("0")).await.unwrap().await.unwrap();
    producer.abort().await.unwrap();
    send(&client, "orders", 1..2).await;

    let mut consumer = builder(&node).build().unwrap().share_consumer(["orders"]).unwrap();
    assert_eq!(number(&in_time("a job", consumer.recv()).await.unwrap().record), 1);
}

#[tokio::test]
async fn new_share_group_that_cannot_be_configured_gets_an_error_instead_of_skipping_jobs() {
    let dev = Dev::start(&[]);
    dev.put("topics/jobs", json!({"partitions": 1}));
    let denied = json!({"error": "GROUP_AUTHORIZATION_FAILED"});
    dev.post("rules", json!({"when": {"api": "DescribeConfigs"}, "then": denied}));
    let client =
        client::Client::builder().bootstrap_servers(dev.bootstrap()).group_id("workers").build().unwrap();

    let error = in_time("an error", client.share_consumer(["jobs"]).unwrap().recv()).await.unwrap_err();

    assert!(error.to_string().contains("could skip the records that exist"), "{error}");
}

#[tokio::test]
async fn job_that_ends_every_run_does_not_use_up_the_deliveries_of_the_others() {
    let dev = Dev::three(&[
        "--override",
        "group.share.min.heartbeat.interval.ms=50",
        "--override",
        "group.share.heartbeat.interval.ms=50",
    ]);
    dev.put("topics/jobs", json!({"partitions": 3, "replicas": 3}));
    let jobs = (0..30).map(|number| json!({"value": number.to_string(), "partition": number % 3}));
    dev.post("topics/jobs/records", jobs.collect());
    let builder = client::Client::builder().bootstrap_servers(dev.bootstrap()).group_id("workers");
    let client = builder.fetch_max_wait(Duration::from_millis(20)).build().unwrap();

    let (done, all_done) = (RefCell::new(std::collections::BTreeSet::new()), Notify::new());
    let handler = async |job: &Received| {
        if job.partition == 0 {
            return Err(FAILURE);
        }
        done.borrow_mut().insert(number(job));
        if done.borrow().len() == 20 {
            all_done.notify_one();
        }
        Result::Ok(())
    };
    let restarts = async {
        while done.borrow().len() < 20 {
            let _ = client.share_consumer(["jobs"]).unwrap().run(all_done.notified(), &handler).await;
        }
    };
    in_time("all good jobs", restarts).await;
}
