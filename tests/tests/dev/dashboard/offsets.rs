//! Resetting and deleting the offsets of a group, in `dev` and with `minikafka dashboard`.

use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::schema_registry::call;
use protocol::messages::{GroupId, ShareGroupHeartbeatRequest, TopicName};
use serde_json::{Value, json};

use super::join;
use crate::groups::coordinator;

/// The timestamp of the first record, in the year 2100 so that retention deletes none.
const FIRST_MS: i64 = 4_102_444_800_000;

/// `orders-0` gets ten records, one second apart, and `orders-1` none. `billing` is at offset 4 of the first.
fn fill(kafka: &Dev) {
    let configs = json!({"message.timestamp.after.max.ms": i64::MAX.to_string()});
    kafka.put("topics/orders", json!({"partitions": 2, "configs": configs}));
    kafka.put("topics/refunds", json!({"partitions": 1}));
    let records = (0..10).map(|at| json!({"partition": 0, "timestamp": FIRST_MS + 1000 * at}));
    kafka.post("topics/orders/records", records.collect());
    kafka.post("expect", json!({"that": [{"topic": "orders", "records": 10}], "within": "60s"}));

    let offsets =
        json!([{"topic": "orders", "partition": 0, "offset": 4}, {"topic": "refunds", "offset": 0}]);
    kafka.put("groups/billing/offsets", json!({"offsets": offsets}));
}

fn in_both_sources(test: impl Fn(&Dev, &str)) {
    for is_standalone in [false, true] {
        let kafka = Dev::start(&[]);
        fill(&kafka);
        let dashboard = is_standalone.then(|| Dashboard::start(kafka.bootstrap(), &[]));
        let own = format!("http://{}", kafka.address(1));
        test(&kafka, dashboard.as_ref().map_or(&own, |dashboard| &dashboard.url));
    }
}

fn change(url: &str, request: &Value) -> (u16, Value) {
    call(url, "POST /page/api/changes", request).unwrap()
}

fn reset(group: &str, to: &Value, is_dry_run: bool) -> Value {
    json!({"setOffsets": {"group": group, "topics": ["orders"], "to": to, "dryRun": is_dry_run}})
}

fn deletion(group: &str, topic: &str) -> Value {
    json!({"deleteOffsets": {"group": group, "topic": topic}})
}

/// The committed offsets, in the order of the topics and partitions.
fn committed(kafka: &Dev, group: &str) -> Value {
    let group = kafka.get(&format!("groups/{group}"));
    group["offsets"].as_array().unwrap().iter().map(|row| row["committed"].clone()).collect()
}

#[test]
fn a_reset_commits_what_its_dry_run_shows_and_stays_within_the_log() {
    in_both_sources(|kafka, url| {
        for (to, current, offset, adjustment) in [
            (json!({"offset": 400}), 4, 10, json!("beyondEnd")),
            (json!({"time": FIRST_MS + 2500}), 10, 3, Value::Null),
            (json!({"time": FIRST_MS + 9001}), 3, 10, json!("noLaterRecord")),
            (json!("earliest"), 10, 0, Value::Null),
            (json!("latest"), 0, 10, Value::Null),
        ] {
            let before = committed(kafka, "billing");
            let (_, preview) = change(url, &reset("billing", &to, true));
            let expected = json!({"topic": "orders", "partition": 0, "current": current, "offset": offset,
                "distance": offset - current, "lag": 10 - offset, "adjustment": adjustment});
            assert_eq!(preview[0], expected, "{preview}");
            assert_eq!(committed(kafka, "billing"), before);

            assert_eq!(change(url, &reset("billing", &to, false)).0, 200);
            assert_eq!(committed(kafka, "billing"), json!([offset, 0, 0]));
        }
    });
}

#[test]
fn an_outdated_preview_commits_nothing() {
    in_both_sources(|kafka, url| {
        let confirm = |current: i64, offset: i64| {
            let to = json!({"previewed": [{"current": null, "offset": 0}, {"current": current, "offset": offset}]});
            let partitions = json!([["orders", 1], ["orders", 0]]);
            let (status, why) =
                change(url, &json!({"setOffsets": {"group": "billing", "partitions": partitions, "to": to}}));
            (status, why.to_string())
        };
        let assert_refused =
            |(status, why): (u16, String), cause| assert!(status == 409 && why.contains(cause), "{why}");

        assert_refused(confirm(3, 2), "for orders-0, the group's offset has changed");
        assert_eq!(change(url, &json!({"emptyTopic": {"topic": "orders"}})).0, 200);
        assert_refused(confirm(4, 2), "for orders-0, the new offset is no longer in the log");
        assert_eq!(committed(kafka, "billing"), json!([4, 0]));

        assert_eq!(confirm(4, 10).0, 200);
        assert_eq!(committed(kafka, "billing"), json!([10, 0, 0]));
        kafka.delete("groups/billing");
        assert_refused(confirm(10, 10), "the group or its offset no longer exists");
        assert_eq!(kafka.get("groups")["groups"], json!([]));
    });
}

#[test]
fn a_reset_gives_a_new_group_its_first_offsets() {
    in_both_sources(|kafka, url| {
        assert_eq!(change(url, &reset("shipping", &json!("latest"), false)).0, 200);
        assert_eq!(committed(kafka, "shipping"), json!([10, 0]));
    });
}

#[test]
fn an_invalid_reset_commits_nothing() {
    in_both_sources(|kafka, url| {
        for (partitions, to, status) in [
            (json!([]), json!("latest"), 400),
            (json!([["orders", 0]]), json!({"offset": -1}), 400),
            (json!([["orders", 0]]), json!({"time": -1}), 400),
            (json!([["orders", 0]]), json!({"previewed": []}), 400),
            (json!([["orders", 0], ["orders", 0]]), json!("latest"), 400),
            (json!([["orders", 0], ["orders", 2]]), json!("latest"), 404),
            (json!([["orders", 0], ["unknown", 0]]), json!("latest"), 404),
        ] {
            let request = json!({"setOffsets": {"group": "billing", "partitions": partitions, "to": to}});
            assert_eq!(change(url, &request).0, status, "{request}");
        }
        assert_eq!(committed(kafka, "billing"), json!([4, 0]));
    });
}

#[test]
fn one_unavailable_partition_fails_the_whole_reset() {
    let kafka = Dev::three(&[]);
    kafka.put("topics/orders", json!({"partitions": 3, "replicas": 1}));
    let group = kafka.put("groups/billing/offsets", json!({"offsets": [{"topic": "orders", "offset": 5}]}));
    let other = group["coordinator"].as_i64().unwrap() % 3 + 1;
    kafka.put(&format!("nodes/{other}"), json!({"state": "killed"}));

    let address = kafka.address(group["coordinator"].as_i64().unwrap());
    let dashboard = Dashboard::start(address, &[]);
    for url in [&format!("http://{address}"), &dashboard.url] {
        let (status, why) = change(url, &reset("billing", &json!({"offset": 0}), false));
        assert!(status == 409 && why.to_string().contains("is unavailable"), "{why}");
    }
    let (_, groups) = call(&format!("http://{address}"), "GET /page/api/groups", &Value::Null).unwrap();
    let offsets = groups["groups"][0]["offsets"].as_array().unwrap();
    assert_eq!(Vec::from_iter(offsets.iter().map(|row| row["committed"].as_i64())), [Some(5); 3]);
}

#[test]
fn deleting_the_offsets_of_a_topic_keeps_the_others() {
    in_both_sources(|kafka, url| {
        assert_eq!(change(url, &deletion("billing", "orders")).0, 200);
        assert_eq!(committed(kafka, "billing"), json!([0]));
    });
}

#[test]
fn a_share_group_is_changed_only_without_members() {
    in_both_sources(|kafka, url| {
        let mut wire = coordinator(kafka);
        let heartbeat = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId("queue".into()))
            .with_member_id("one".into());
        let joining = heartbeat.clone().with_subscribed_topic_names(Some(vec![TopicName("orders".into())]));
        assert_eq!(wire.call(1, &joining).unwrap().error_code, 0);
        let (status, why) = change(url, &deletion("queue", "orders"));
        assert!(status == 409 && why.to_string().contains("stop its consumers"), "{why}");

        assert_eq!(wire.call(1, &heartbeat.with_member_epoch(-1)).unwrap().error_code, 0);
        assert_eq!(change(url, &reset("queue", &json!({"offset": 400}), false)), (200, Value::Null));
        assert_eq!(committed(kafka, "queue"), json!([10, 0]));
        assert_eq!(change(url, &deletion("queue", "orders")), (200, Value::Null));
        assert_eq!(committed(kafka, "queue"), json!([]));
    });
}

#[test]
fn read_only_mode_and_a_running_group_refuse_changes_of_offsets() {
    let kafka = Dev::start(&[]);
    fill(&kafka);
    let mut wire = coordinator(&kafka);
    join(&mut wire);

    for (options, expected) in [(&["--read-only"][..], 403), (&[], 409)] {
        let dashboard = Dashboard::start(kafka.bootstrap(), options);
        for request in [reset("billing", &json!("latest"), false), deletion("billing", "orders")] {
            let (status, why) = change(&dashboard.url, &request);
            assert_eq!(status, expected, "{request}: {why}");
        }
    }
    assert_eq!(committed(&kafka, "billing")[0], 4);
}

#[test]
#[ignore = "needs Chromium"]
fn the_dialog_previews_a_reset_before_it_commits() {
    in_both_sources(|kafka, url| {
        let browser = Browser::open(&format!("{url}/#/groups/billing"), (1200, 900));
        browser.click("[aria-label='Reset topic orders']");
        browser.wait_for("4 records will be repeated and 0 skipped, not counting 1 partition");
        browser.click("#offsets-to [value=time]");
        browser.run(&format!(
            "const input = document.querySelector('#offsets-time'), time = new Date({FIRST_MS} + 7000);
             input.valueAsNumber = time - time.getTimezoneOffset() * 60000;
             input.oninput()"
        ));
        browser.wait_for("orders-0\t4\t7\t3 skipped");

        browser.click("#offsets-to [value=offset]");
        browser.type_into("#offsets-offset", "400");
        browser.wait_for("orders-0\t4\t10\t6 skipped");
        browser.wait_for("Clamped to the end");
        assert_eq!(committed(kafka, "billing"), json!([4, 0]));

        // The group reads on, so the first confirmation only brings a new preview.
        kafka.put(
            "groups/billing/offsets",
            json!({"offsets": [{"topic": "orders", "partition": 0, "offset": 8}]}),
        );
        browser.click("#offsets-submit:enabled");
        browser.wait_for("The preview is outdated");
        browser.wait_for("orders-0\t8\t10\t2 skipped");
        assert_eq!(committed(kafka, "billing"), json!([8, 0]));
        browser.click("#offsets-submit:enabled");
        browser.wait_until("!document.querySelector('dialog[open]')");
        assert_eq!(committed(kafka, "billing"), json!([10, 0, 0]));

        // A commit beyond the end leaves the total of the other partitions.
        let offsets =
            json!([{"topic": "orders", "partition": 0, "offset": 3}, {"topic": "refunds", "offset": 5}]);
        assert_eq!(kafka.put("groups/billing/offsets", json!({"offsets": offsets}))["lag"], Value::Null);
        browser.wait_for("lag ≥ 7");
        browser.click("[aria-label='Delete offsets for refunds']");
        browser.click("#delete-dialog [type=submit]");
        browser.wait_for("lag 7");
        assert_eq!(browser.complaints(), [Value::Null; 0]);
    });
}
