//! What holds whatever happens to the topic or to other instances.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use minikafka_registry::Syncs;
use serde_json::{Value, json};

use crate::log::Log;
use crate::{call, register_fixed, send};

#[tokio::test(start_paused = true)]
async fn id_of_a_deleted_schema_is_not_reused_after_compaction_and_a_restart() {
    let log = Log::default();
    let registry = log.registry();
    assert_eq!(register_fixed(&registry, "s", 1).await["id"], 1);
    call(&registry, "DELETE /subjects/s").await;
    call(&registry, "DELETE /subjects/s?permanent=true").await;

    log.0.lock().compact();
    let registry = log.registry();
    assert_eq!(register_fixed(&registry, "s", 2).await["id"], 2);
    assert_eq!(call(&registry, "GET /subjects?deleted=true").await, json!(["s"]));
}

#[tokio::test(start_paused = true)]
async fn change_needs_a_controller_only_if_the_topic_does_not_sync() {
    let log = Log::default();
    register_fixed(&log.registry(), "s", 1).await;

    log.0.lock().syncs = Some(Syncs::ByDefault);
    assert_eq!(register_fixed(&log.registry(), "t", 2).await["id"], 2);

    log.0.lock().syncs = Some(Syncs::No);
    assert_eq!(register_fixed(&log.registry(), "u", 3).await["error_code"], 50002);
    assert_eq!(call(&log.registry(), "GET /subjects").await, json!(["s", "t"]));
}

#[tokio::test(start_paused = true)]
async fn concurrent_instances_never_share_an_id_or_a_version() {
    let log = Log::default();
    let instances = [log.registry(), log.registry(), log.registry()];
    send(&instances[0], "PUT /config", &json!({"compatibility": "NONE"})).await;

    let responses = join_all((0..30).map(|size| register_fixed(&instances[size % 3], "s", size))).await;
    for field in ["id", "version"] {
        assert_eq!(
            BTreeSet::from_iter(responses.iter().map(|one| one[field].as_u64())),
            (1..=30).map(Some).collect()
        );
    }
    for response in responses {
        assert_eq!(
            call(&log.registry(), &format!("GET /schemas/ids/{}", response["id"])).await["schema"],
            response["schema"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn delayed_write_of_a_dead_instance_cannot_replace_an_acknowledged_one() {
    let log = Log::default();
    log.0.lock().delayed = Some(Vec::new());
    assert_eq!(register_fixed(&log.registry(), "s", 1).await["error_code"], 50002);

    let delayed = log.0.lock().delayed.take().unwrap();
    let acknowledged = register_fixed(&log.registry(), "s", 2).await;
    log.0.lock().append(&delayed[0]);
    assert_eq!(call(&log.registry(), "GET /schemas/ids/1").await["schema"], acknowledged["schema"]);
}

/// Everything that a new instance serves about the subject `s`, without the timestamps.
async fn everything(log: &Log) -> String {
    let (registry, mut responses) = (log.registry(), Vec::new());
    for path in ["config/s", "mode/s", "subjects/s/versions", "subjects/s/versions?deleted=true"] {
        responses.push(call(&registry, &format!("GET /{path}")).await);
    }
    for id in 1..=3 {
        responses.push(call(&registry, &format!("GET /schemas/ids/{id}/schema")).await);
    }
    format!("{responses:?}")
}

#[tokio::test(start_paused = true)]
async fn write_that_outlasts_its_producer_id_changes_nothing_even_after_compaction() {
    let schema = |name: &str| json!({"schema": format!("\"{name}\"")});
    let changes = [
        ("POST /subjects/s/versions", schema("long")),
        ("POST /subjects/s/versions", schema("double")),
        ("PUT /config/s", json!({"compatibility": "NONE"})),
        ("PUT /config/s", json!({"compatibility": "FULL"})),
        ("PUT /mode/s", json!({"mode": "READONLY"})),
        ("DELETE /subjects/s", json!(null)),
        ("DELETE /subjects/s/versions/2", json!(null)),
        ("DELETE /subjects/s/versions/1?permanent=true", json!(null)),
    ];

    for (late, acknowledged) in changes.iter().flat_map(|one| changes.iter().map(move |other| (one, other))) {
        let log = Log::default();
        register_fixed(&log.registry(), "s", 1).await;
        call(&log.registry(), "DELETE /subjects/s").await;
        send(&log.registry(), "POST /subjects/s/versions", &schema("int")).await;

        log.0.lock().delayed = Some(Vec::new());
        assert_eq!(send(&log.registry(), late.0, &late.1).await.1["error_code"], 50002, "{late:?}");
        let delayed = log.0.lock().delayed.take().unwrap();
        assert_eq!(send(&log.registry(), acknowledged.0, &acknowledged.1).await.0, 200);
        let expected = everything(&log).await;

        log.0.lock().producers.clear();
        log.0.lock().append(&delayed[0]);
        assert_eq!(everything(&log).await, expected, "{late:?} after {acknowledged:?}");

        log.0.lock().compact();
        assert_eq!(everything(&log).await, expected, "{late:?} after {acknowledged:?}, compacted");
    }
}

/// A log in which a late write of the subject `late` has the id of the subject `s`. Returns the response for `s`.
async fn with_late_write(log: &Log, late: &str) -> Value {
    log.0.lock().delayed = Some(Vec::new());
    register_fixed(&log.registry(), late, 1).await;
    let delayed = log.0.lock().delayed.take().unwrap();

    let acknowledged = register_fixed(&log.registry(), "s", 2).await;
    log.0.lock().producers.clear();
    log.0.lock().append(&delayed[0]);
    acknowledged
}

#[tokio::test(start_paused = true)]
async fn id_of_a_late_write_is_not_issued_again() {
    let log = Log::default();
    with_late_write(&log, "s").await;

    log.0.lock().compact();
    assert_eq!(register_fixed(&log.registry(), "t", 3).await["id"], 2);
}

#[tokio::test(start_paused = true)]
async fn one_read_completes_a_repair_of_several_batches() {
    let log = Log::default();
    log.0.lock().delayed = Some(Vec::new());
    register_fixed(&log.registry(), "s", 1).await;
    let delayed = log.0.lock().delayed.take().unwrap();

    for subject in ["a", "s"] {
        let large = json!({"type": "fixed", "name": "F", "size": 1, "doc": subject.repeat(300_000)});
        let route = format!("POST /subjects/{subject}/versions");
        assert_eq!(send(&log.registry(), &route, &json!({"schema": large.to_string()})).await.0, 200);
    }
    log.0.lock().producers.clear();
    log.0.lock().append(&delayed[0]);

    call(&log.registry(), "GET /subjects").await;
    log.0.lock().compact();
    assert_eq!(call(&log.registry(), "GET /subjects/s/versions/1").await["id"], 2);
}

#[tokio::test(start_paused = true)]
async fn write_that_arrives_after_a_truncation_changes_nothing() {
    let log = Log::default();
    register_fixed(&log.registry(), "a", 1).await;
    register_fixed(&log.registry(), "b", 2).await;
    log.0.lock().delayed = Some(Vec::new());
    register_fixed(&log.registry(), "s", 3).await;
    let delayed = std::mem::take(&mut *log.0.lock()).delayed.unwrap();

    let acknowledged = register_fixed(&log.registry(), "s", 4).await;
    log.0.lock().append(&delayed[0]);
    assert_eq!(call(&log.registry(), "GET /subjects/s/versions/1").await["schema"], acknowledged["schema"]);
}

#[tokio::test(start_paused = true)]
async fn id_keeps_its_meaning_in_a_copy_of_a_repaired_topic() {
    let (log, copy) = (Log::default(), Log::default());
    let acknowledged = with_late_write(&log, "z").await;
    log.registry().load().await.unwrap();

    for (_, key, value) in &log.0.lock().records {
        copy.0.lock().push(key, value.as_deref());
    }
    assert_eq!(call(&copy.registry(), "GET /schemas/ids/1").await["schema"], acknowledged["schema"]);
}

#[tokio::test(start_paused = true)]
async fn deletion_whose_acknowledgement_is_lost_still_succeeds() {
    let log = Log::default();
    let registry = log.registry();
    register_fixed(&registry, "s", 1).await;

    log.0.lock().loses_response = true;
    assert_eq!(call(&registry, "DELETE /subjects/s").await, json!([1]));
    assert_eq!(log.0.lock().records.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn known_schemas_are_served_while_kafka_is_down_and_others_are_not_called_unknown() {
    let log = Log::default();
    let registry = log.registry();
    register_fixed(&registry, "s", 1).await;

    log.0.lock().is_down = true;
    let began = tokio::time::Instant::now();
    assert_eq!(call(&registry, "GET /schemas/ids/1").await["subject"], "s");
    assert_eq!(register_fixed(&registry, "s", 1).await["id"], 1);
    assert!(began.elapsed() < Duration::from_secs(2));
    assert_eq!(call(&registry, "GET /schemas/ids/2").await["error_code"], 50002);
}

#[tokio::test(start_paused = true)]
async fn replacing_the_log_keeps_issued_ids() {
    let log = Log::default();
    let registry = log.registry();
    let first = register_fixed(&registry, "s", 1).await;

    let suspended = registry.suspend().await;
    *log.0.lock() = Default::default();
    drop(suspended);
    assert_eq!(call(&registry, "GET /subjects").await, json!([]));
    assert_eq!(call(&registry, "GET /schemas/ids/1").await["schema"], first["schema"]);
    assert_eq!(register_fixed(&registry, "s", 2).await["id"], 2);
    assert_eq!(register_fixed(&registry, "t", 1).await["id"], 1);
}

#[tokio::test(start_paused = true)]
async fn deleted_schema_with_an_older_spelling_of_its_key_does_not_return_after_compaction() {
    let log = Log::default();
    let value = json!({"subject": "s", "version": 1, "id": 1, "schema": "\"int\""}).to_string();
    log.0.lock().push(r#"{"subject":"s","version":1,"magic":0,"keytype":"SCHEMA"}"#, Some(&value));
    call(&log.registry(), "DELETE /subjects/s/versions/1").await;
    assert_eq!(call(&log.registry(), "DELETE /subjects/s/versions/1?permanent=true").await, 1);

    log.0.lock().compact();
    assert_eq!(call(&log.registry(), "GET /subjects?deleted=true").await, json!([]));
}

#[tokio::test(start_paused = true)]
async fn topic_with_a_data_contract_is_refused_until_that_record_is_removed() {
    let (log, key) = (Log::default(), r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#);
    let value =
        json!({"subject": "s", "version": 1, "id": 7, "schema": "\"int\"", "ruleSet": {"domainRules": [{}]}});
    log.0.lock().push("not from a registry", Some("is ignored"));
    log.0.lock().push(key, Some(&value.to_string()));

    let registry = log.registry();
    assert!(call(&registry, "GET /subjects").await["message"].as_str().unwrap().contains("it has ruleSet"));
    log.0.lock().push(key, None);
    assert_eq!(register_fixed(&registry, "s", 1).await["id"], 8);
}

#[tokio::test(start_paused = true)]
async fn topic_that_is_not_compacted_is_refused() {
    let log = Log::default();
    log.0.lock().cleanup_policy = Some("compact,delete");
    let message = register_fixed(&log.registry(), "s", 1).await["message"].to_string();
    assert!(message.contains("cleanup.policy is compact,delete"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn changes_are_refused_for_as_long_as_the_topic_is_no_longer_compacted() {
    let log = Log::default();
    let registry = log.registry();
    register_fixed(&registry, "s", 1).await;

    log.0.lock().cleanup_policy = Some("delete");
    let message = register_fixed(&registry, "t", 2).await["message"].to_string();
    assert!(message.contains("cleanup.policy is delete"), "{message}");

    log.0.lock().cleanup_policy = None;
    assert_eq!(register_fixed(&registry, "t", 2).await["id"], 2);
}

#[tokio::test(start_paused = true)]
async fn id_with_a_reference_keeps_its_meaning_when_the_log_is_replaced() {
    let log = Log::default();
    let registry = log.registry();
    let references = json!([{"name": "F", "subject": "inner", "version": 1}]);
    let outer = json!({"schema": r#"{"type":"array","items":"F"}"#, "references": references});
    let inner = register_fixed(&registry, "inner", 1).await;
    assert_eq!(send(&registry, "POST /subjects/outer/versions", &outer).await.1["id"], 2);

    for size in [2, 3] {
        let suspended = registry.suspend().await;
        *log.0.lock() = Default::default();
        drop(suspended);
        register_fixed(&registry, "inner", size).await;
        let registered = send(&registry, "POST /subjects/outer/versions", &outer).await.1;
        assert_eq!(registered["id"], 2 * size);
        let by_guid = format!("GET /schemas/guids/{}", registered["guid"].as_str().unwrap());
        assert_eq!(call(&registry, &by_guid).await["references"], references);

        let reference = &call(&registry, "GET /schemas/ids/2").await["references"][0];
        let path = format!(
            "GET /subjects/{}/versions/{}",
            reference["subject"].as_str().unwrap(),
            reference["version"]
        );
        assert_eq!(call(&registry, &path).await["schema"], inner["schema"]);
        assert_eq!(send(&registry, &path.replace("GET", "DELETE"), &json!(null)).await.0, 404);
        assert_eq!(call(&registry, "GET /subjects").await, json!(["inner", "outer"]));
    }
}

#[tokio::test(start_paused = true)]
async fn idle_instance_notices_a_log_that_was_truncated_and_has_grown_again() {
    let log = Log::default();
    let idle = log.registry();
    register_fixed(&idle, "lost", 1).await;

    *log.0.lock() = Default::default();
    register_fixed(&log.registry(), "new", 2).await;
    assert_eq!(call(&idle, "GET /subjects").await, json!(["new"]));
}

#[tokio::test(start_paused = true)]
async fn idle_instance_notices_a_deletion_whose_tombstone_is_gone() {
    let log = Log::default();
    let idle = log.registry();
    send(&idle, "PUT /config", &json!({"compatibility": "NONE"})).await;
    register_fixed(&idle, "s", 1).await;

    call(&log.registry(), "DELETE /config").await;
    log.0.lock().compact();
    assert_eq!(call(&idle, "GET /config").await["compatibilityLevel"], "BACKWARD");
}

#[tokio::test(start_paused = true)]
async fn write_that_keeps_failing_does_not_delay_a_read() {
    let log = Log::default();
    let registry = log.registry();
    log.0.lock().delayed = Some(Vec::new());

    let read = async {
        while log.0.lock().delayed.as_ref().unwrap().is_empty() {
            tokio::task::yield_now().await;
        }
        tokio::time::timeout(Duration::from_millis(100), call(&registry, "GET /subjects/other/versions"))
            .await
    };
    let (_, read) = tokio::join!(register_fixed(&registry, "s", 1), read);
    assert_eq!(read.unwrap()["error_code"], 40401);
}
