//! Rules that cause an incident in the cluster just before a request.

use std::time::{Duration, Instant};

use minikafka_tests::wire::{Wire, batch, produce_request};
use protocol::ErrorCode;
use protocol::batch::{batches, verify_crc};
use serde_json::{Value, json};

use super::{add, hits, produce, send, until, wire, with_orders};
use crate::expect::wait_for;
use crate::groups::{beat, coordinator};
use crate::topics::transaction;

minikafka_tests::dev_in_both_modes!(
    a_leader_loss_drops_writes_acknowledged_with_acks_1_but_not_with_acks_all
);

fn once(api: &str, cause: &str) -> Value {
    json!({"when": {"api": api}, "then": {"cause": cause}, "times": 1})
}

fn a_leader_loss_drops_writes_acknowledged_with_acks_1_but_not_with_acks_all(mode: &[&str]) {
    let kafka = with_orders(mode, 3);
    let leader = || kafka.get("topics/orders/partitions/0")["leader"].as_i64().unwrap();
    produce(&mut wire(&kafka, leader()), "orders");
    for (version, acks, expected) in
        [(7, 1, Some((0, 1))), (9, 1, Some((0, 1))), (7, -1, None), (9, -1, None)]
    {
        add(&kafka, once("Produce", "leaderLoss"));
        let (before, request) = (leader(), produce_request("orders", 0, batch(&["lost"])).with_acks(acks));
        let response = wire(&kafka, before).call(version, &request).ok();
        let partition = response.as_ref().map(|response| &response.responses[0].partition_responses[0]);
        assert_eq!(partition.map(|partition| (partition.error_code, partition.base_offset)), expected);
        assert_ne!(leader(), before);
    }
    assert_eq!(produce(&mut wire(&kafka, leader()), "orders"), (ErrorCode::NONE, 1));
}

#[test]
fn a_rule_moves_the_leader_or_coordinator_before_the_matched_request_is_handled() {
    let kafka = with_orders(&[], 3);
    add(&kafka, once("Produce", "leaderMove"));
    assert_eq!(produce(&mut wire(&kafka, 1), "orders").0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(kafka.get("topics/orders/partitions/1")["leader"], 1);

    kafka.put("groups/consumer", json!({"coordinator": 1}));
    add(&kafka, once("ConsumerGroupHeartbeat", "coordinatorMove"));
    assert_eq!(beat(&mut wire(&kafka, 1), "consumer", 0).0, ErrorCode::NOT_COORDINATOR.code());
}

#[test]
fn a_leader_move_does_not_fail_reads_and_writes_of_the_control_api() {
    let kafka = with_orders(&[], 3);
    let rule = add(&kafka, json!({"when": {"api": "Produce"}, "then": {"cause": "leaderMove"}}));
    std::thread::scope(|scope| {
        let moves = scope.spawn(|| {
            for _ in 0..20 {
                let leader = kafka.get("topics/orders/partitions/0")["leader"].as_i64().unwrap();
                assert_eq!(produce(&mut wire(&kafka, leader), "orders").0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
            }
        });
        for offset in (0..).take_while(|_| !moves.is_finished()) {
            let written = kafka.post("topics/orders/records", json!([{"value": "7", "partition": 0}]));
            assert_eq!(written["records"][0]["offset"], offset);
            let page = kafka.get(&format!("topics/orders/records?partition=0&offset={offset}"));
            assert_eq!(page["records"][0]["offset"], offset, "{page}");
        }
    });
    assert_eq!(hits(&kafka, &rule), 20);
}

#[test]
fn leader_loss_and_coordinator_move_rules_do_not_fire_on_a_single_broker() {
    let kafka = with_orders(&[], 1);
    let rules = [once("Produce", "leaderLoss"), once("ConsumerGroupHeartbeat", "coordinatorMove")]
        .map(|rule| add(&kafka, rule));
    assert_eq!(produce(&mut wire(&kafka, 1), "orders"), (ErrorCode::NONE, 0));
    assert_eq!(beat(&mut coordinator(&kafka), "consumer", 0).0, 0);
    assert_eq!(rules.map(|rule| hits(&kafka, &rule)), [0, 0]);
    for invalid in [once("Fetch", "leaderLoss"), json!({"then": {"cause": "leaderMove"}, "at": "answer"})] {
        assert_eq!(kafka.call("POST", "rules", &invalid).0, 400);
    }
}

#[test]
fn an_injected_bootstrap_outage_ends_once_the_client_contacts_another_broker() {
    let kafka = with_orders(&[], 2);
    add(&kafka, json!({"when": {"node": 1}, "then": {"cause": "bootstrapOutage"}}));
    assert_eq!(wire(&kafka, 1).metadata("orders").unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
    assert_eq!(
        [1, 1, 2, 1].map(|node| wire(&kafka, node).metadata("orders").is_ok()),
        [false, false, true, true]
    );
}

#[test]
fn a_broker_frozen_by_a_rule_resumes_by_itself_and_responds() {
    let kafka = with_orders(&[], 1);
    add(&kafka, once("Produce", "brokerFreeze"));
    let mut wire = wire(&kafka, 1);
    let request = send(&mut wire, 1);
    until(&kafka, "events", |events| events.to_string().contains("frozen"));
    wire.produced(request).unwrap();
    wait_for(&kafka, json!([{"node": 1, "state": "running"}, {"rule": "r1", "hits": 1}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn fencing_and_timeout_rules_abort_a_transaction_before_it_can_commit() {
    let kafka = with_orders(&[], 1);
    for cause in ["producerFencing", "transactionTimeout"] {
        let rule = add(&kafka, once("EndTxn", cause));
        transaction(&kafka, cause, &["7"]).await.commit().await.unwrap_err();
        wait_for(&kafka, json!([{"rule": rule, "hits": 1}, {"topic": "orders", "records": 0}]));
    }
}

#[test]
fn a_first_contact_outage_affects_whichever_broker_a_client_starts_with() {
    let kafka = with_orders(&[], 2);
    kafka.post("snapshots", json!({"name": "orders"}));
    for [first, other] in [[1, 2], [2, 1]] {
        kafka.post("reset", json!({"to": "orders"}));
        add(&kafka, json!({"then": {"cause": "firstContactOutage"}}));
        let served = [first, first, other, first].map(|node| wire(&kafka, node).metadata("orders").is_ok());
        assert_eq!(served, [false, false, true, true]);
    }
}

/// The records are large enough to be sent from their file.
#[test]
fn a_short_fetch_returns_one_record_and_the_rest_after_a_pause() {
    let kafka = with_orders(&[], 1);
    let rule = add(&kafka, once("Fetch", "shortFetch"));
    let mut wire = wire(&kafka, 1);
    let ends = |wire: &mut Wire, offset| -> Vec<_> {
        let (_, _, records) = wire.fetch("orders", 0, offset, 1 << 20).unwrap();
        let checked = batches(&records).map(Result::unwrap).inspect(|batch| verify_crc(batch.bytes).unwrap());
        checked.map(|batch| batch.header().unwrap().next_offset()).collect()
    };
    assert_eq!((ends(&mut wire, 0), hits(&kafka, &rule)), (vec![], 0));

    for _ in 0..2 {
        wire.produce("orders", 0, batch(&[[7; 100_000]; 3])).unwrap();
    }
    let began = Instant::now();
    assert_eq!(ends(&mut wire, 1), [2]);
    assert_eq!(ends(&mut wire, 2), [3, 6]);
    assert!(began.elapsed() >= Duration::from_secs(2));
}
