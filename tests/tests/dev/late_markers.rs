//! A transaction marker is held up between two brokers, is sent again, and then arrives.

use client::Record;
use minikafka_tests::dev::Dev;
use serde_json::json;

use crate::rules::until;
use crate::topics::{column, transaction};

/// `between` runs while the first marker is held, before its retry. It gets a follower of the partition.
async fn aborted_record_stays_aborted(between: fn(&Dev, i64)) {
    // The API versions of Kafka 3.9 make the producer use transaction protocol v1.
    let one_coordinator = "transaction.state.log.num.partitions=1";
    let kafka = Dev::three(&[
        "--apis",
        "3.9.0",
        "--override",
        one_coordinator,
        "--override",
        "request.timeout.ms=1500",
    ]);
    transaction(&kafka, "warm-up", &[]).await;
    let coordinator = kafka.get("topics/__transaction_state")["partitions"][0]["leader"].as_i64().unwrap();
    let [leader, other] = [coordinator % 3 + 1, (coordinator + 1) % 3 + 1];
    kafka.put("topics/orders", json!({"partitions": 1, "replicas": 3}));
    kafka.put("topics/orders/partitions/0", json!({"leader": leader}));

    let hold = json!({"when": {"api": "WriteTxnMarkers"}, "between": true, "then": {"hold": true}, "serveAbandoned": true, "times": 1});
    let rule = format!("rules/{}", kafka.post("rules", hold)["id"].as_str().unwrap());
    let producer = transaction(&kafka, "shop", &["committed"]).await;
    producer.commit().await.unwrap();
    until(&kafka, &rule, |rule| rule["hits"] == 1);
    between(&kafka, other);
    producer.begin().unwrap();
    producer.send(Record::to("orders").value("aborted")).await.unwrap().await.unwrap();
    kafka.put("topics/orders/partitions/0", json!({"leader": leader}));

    kafka.delete(&rule);
    let refusal = |line: &str| line.contains("markers may be outdated").then_some(());
    kafka.output.wait(0, minikafka_tests::node::WAIT_TIMEOUT, refusal).expect("the late marker is refused");
    // The abort returns after its markers are written, because the producer then bumps its epoch.
    producer.abort().await.unwrap();

    let records = kafka.get("topics/orders/records")["records"].take();
    let mut outcomes: Vec<_> =
        column(&records, "value").into_iter().zip(column(&records, "transaction")).collect();
    outcomes.sort_by_key(|(value, _)| value.to_string());
    assert_eq!(json!(outcomes), json!([["aborted", "aborted"], ["committed", "committed"]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn late_marker_does_not_commit_the_next_transaction() {
    aborted_record_stays_aborted(|_, _| {}).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn late_marker_does_not_commit_the_next_transaction_after_the_leadership_has_returned() {
    aborted_record_stays_aborted(|kafka, other| {
        drop(kafka.put("topics/orders/partitions/0", json!({"leader": other})))
    })
    .await;
}
