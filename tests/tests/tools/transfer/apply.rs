//! Applying a YAML file.

use minikafka_tests::dev::Dev;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::schema_registry::{Standalone, get};
use minikafka_tests::setup;
use serde_json::json;

use super::{Files, ORDER, command, run, values};

const STACK: &str = "topics:
  - name: orders
    partitions: 2
    config: {retention.ms: 86400000, min.cleanable.dirty.ratio: 0.50}
    records: orders.jsonl
schemas:
  - subject: orders-value
    file: order.avsc
";
const SEEDS: &str = "{\"value\":{\"total\":1}}\n{\"value\":{\"total\":2}}\n{\"value\":{\"total\":3}}\n";

fn stack() -> Files {
    Files::new(&[("stack.yaml", STACK), ("order.avsc", ORDER), ("orders.jsonl", SEEDS)])
}

fn totals(bootstrap: &str) -> Vec<i64> {
    values(bootstrap, "orders").iter().map(|value| value["total"].as_i64().unwrap()).collect()
}

fn topics(kafka: &Dev) -> String {
    run(kafka.bootstrap(), &["kafka-topics", "--list"]).unwrap()
}

#[test]
fn dry_run_prints_the_plan_that_the_first_run_carries_out_and_a_second_run_changes_nothing() {
    for mode in [&[][..], &["--zookeeper"]] {
        let (kafka, files) = (Dev::three(mode), stack());
        let apply =
            |more: &[&str]| run(kafka.bootstrap(), &[&["apply", &files.stack()], more].concat()).unwrap();
        let plan = "Register a schema for subject orders-value (AVRO)
Create topic orders with 2 partitions, min.cleanable.dirty.ratio=0.50, retention.ms=86400000
Write 3 records to topic orders, encoded with its schemas\n";

        assert_eq!(apply(&["--dry-run"]), format!("{plan}3 changes planned, none made\n"));
        assert_eq!(topics(&kafka).trim(), "");
        assert_eq!(apply(&[]), format!("{plan}3 changes made\n"));
        assert_eq!(apply(&[]), "Nothing to change\n");
        assert_eq!(totals(kafka.bootstrap()), [1, 3, 2]);

        files.write(
            "stack.yaml",
            &STACK.replace("86400000", "99000000").replace("partitions: 2", "partitions: 3"),
        );
        let changed = apply(&[]);
        assert!(
            changed.contains("from 2 to 3 partitions")
                && changed.contains("99000000 for topic orders (was 86400000)"),
            "{changed}"
        );
        assert_eq!(totals(kafka.bootstrap()), [1, 3, 2]);
    }
}

#[test]
fn file_that_cannot_be_applied_changes_nothing_and_names_its_line() {
    let (kafka, files) = (Dev::start(&[]), stack());
    kafka.put("topics/wide", json!({"partitions": 5}));
    let with = |topic: &str| STACK.replace("schemas:", &format!("  - {topic}\nschemas:"));

    for (name, text, expected) in [
        (
            "stack.yaml",
            with("{name: wide, partitions: 2}"),
            "stack.yaml, line 6: topic wide: it has 5 partitions",
        ),
        ("stack.yaml", with("{name: wide, config: {retention.ms: soon}}"), "stack.yaml, line 6: topic wide"),
        ("stack.yaml", with("{name: new, config: {retention: 1}}"), "stack.yaml, line 6: topic new"),
        ("stack.yaml", with("{name: new, replicas: 3}"), "stack.yaml, line 6: topic new"),
        (
            "stack.yaml",
            format!("{STACK}acls:\n- {{principal: 'User:a', group: g, operations: [read]}}"),
            "line 10: ACLs would have no effect",
        ),
        ("order.avsc", "{".to_owned(), "stack.yaml, line 7: subject orders-value: invalid schema"),
        (
            "orders.jsonl",
            SEEDS.replace('2', "\"two\""),
            "orders.jsonl, line 2: value: it does not fit subject orders-value",
        ),
        (
            "orders.jsonl",
            format!("{SEEDS}{{\"value\":\"text\"}}"),
            "orders.jsonl, line 4: value: it does not fit",
        ),
        (
            "orders.jsonl",
            format!("{SEEDS}{{\"partition\":2}}"),
            "orders.jsonl, line 4: the topic has no partition 2",
        ),
        ("orders.jsonl", format!("{SEEDS}{{\"timestamp\":1}}"), "so the topic would delete it"),
    ] {
        let original = std::fs::read_to_string(files.path(name)).unwrap();
        files.write(name, &text);
        let error = run(kafka.bootstrap(), &["apply", &files.stack()]).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
        assert_eq!(topics(&kafka).trim(), "wide");
        files.write(name, &original);
    }
}

#[test]
fn seeds_are_completed_after_a_partial_run_but_never_follow_other_records() {
    let (kafka, files) = (Dev::start(&[]), stack());
    let apply = || run(kafka.bootstrap(), &["apply", &files.stack()]);
    let rule = kafka.post("rules", json!({"when": {"api": "Produce", "topic": "orders*", "partition": 1}, "then": {"error": "INVALID_RECORD"}}));
    assert!(apply().unwrap_err().contains("another run will continue it"));

    kafka.delete(&format!("rules/{}", rule["id"].as_str().unwrap()));
    apply().unwrap();
    assert_eq!(totals(kafka.bootstrap()), [1, 3, 2]);

    kafka.post("topics/orders/records", json!([{"partition": 1, "value": {"total": 9}}]));
    files.write("orders.jsonl", &SEEDS.repeat(3));
    assert!(apply().unwrap_err().contains("it has 3 of the 9 records"));
    assert_eq!(totals(kafka.bootstrap()), [1, 3, 2, 9]);

    files.write("orders.jsonl", "{\"value\":{\"total\":7}}");
    assert!(apply().unwrap().contains("Not applied: topic orders has other records"));
}

#[test]
fn seeds_are_continued_after_a_new_version_of_their_schema_and_going_back_to_the_old_one_is_reported() {
    let (kafka, files) = (Dev::start(&[]), stack());
    let apply = || run(kafka.bootstrap(), &["apply", &files.stack()]).unwrap();
    apply();

    files.write("order.avsc", &ORDER.replace("}]", r#"},{"name":"note","type":"string","default":""}]"#));
    files.write("orders.jsonl", &format!("{SEEDS}{{\"value\":{{\"total\":4}}}}"));
    assert!(apply().contains("Write 1 record to topic orders"));
    assert_eq!(totals(kafka.bootstrap()), [1, 3, 2, 4]);

    files.write("order.avsc", ORDER);
    assert!(apply().contains("orders-value has the schema as version 1, and its latest stays 2"));
}

#[test]
fn server_starts_although_a_topic_has_outgrown_its_file_and_never_shortens_its_retention() {
    let files = Files::new(&[("stack.yaml", "topics: [{name: t, partitions: 3}]")]);
    let data = files.path("data").display().to_string();
    let start = || Dev::start(&["--data", &data, "--apply", &files.stack()]);
    drop(start());

    files.write("stack.yaml", "topics: [{name: t, partitions: 1, replicas: 2}, {name: u}]");
    assert_eq!(topics(&start()).split_whitespace().collect::<Vec<_>>(), ["t", "u"]);

    files.write("stack.yaml", "topics: [{name: t, config: {retention.ms: 9, segment.ms: 99999}}]");
    let kafka = start();
    let plan = run(kafka.bootstrap(), &["apply", &files.stack(), "--dry-run"]).unwrap();
    assert!(
        plan.starts_with("Set retention.ms=9 for topic t") && plan.contains("1 change planned"),
        "{plan}"
    );
}

#[test]
fn runs_at_the_same_time_write_each_seed_once() {
    let kafka = Dev::start(&[]);
    let seeds: String = (0..3000).map(|n| format!("{{\"value\":\"{n:0300}\"}}\n")).collect();
    let files = Files::new(&[("stack.yaml", "topics: [{name: t, records: t.jsonl}]"), ("t.jsonl", &seeds)]);
    kafka.put("topics/t", json!({"partitions": 1}));

    // All runs have seen an empty topic before any of them writes.
    let rule = kafka.post("rules", json!({"when": {"api": "Produce"}, "then": {"hold": true}}));
    let runs = [(); 3].map(|()| command(kafka.bootstrap(), &["apply", &files.stack()]).spawn().unwrap());
    kafka.post("expect", json!({"that": [{"rule": rule["id"], "hits": 3}], "within": "60s"}));
    kafka.delete(&format!("rules/{}", rule["id"].as_str().unwrap()));

    runs.into_iter().for_each(|run| assert!(run.wait_with_output().unwrap().status.success()));
    assert_eq!(values(kafka.bootstrap(), "t"), Vec::from_iter((0..3000).map(|n| json!(format!("{n:0300}")))));
}

#[test]
fn declared_user_can_do_what_its_acls_allow_and_nothing_else() {
    let files = Files::new(&[("t.jsonl", "{\"value\":\"a\"}"), ("password", "s3cret")]);
    let password = format!("${{directory:{}:password}}", files.path("").display());
    files.write(
        "stack.yaml",
        &format!(
            "topics: [{{name: billing.a, records: t.jsonl}}, {{name: other}}]
users: [{{name: billing, password: '{password}'}}]
acls: [{{principal: 'User:billing', topic: billing., prefix: true, operations: [read, describe_configs]}}]"
        ),
    );
    let kafka = Dev::start(&[
        "--security-protocol=SASL_PLAINTEXT",
        "--sasl-mechanism=SCRAM-SHA-512",
        "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--apply",
        &files.stack(),
    ]);

    files.write("client", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=billing password=s3cret;");
    let config = files.path("client").display().to_string();
    let export = |topic| run(kafka.bootstrap(), &["export", "--topic", topic, "--command-config", &config]);
    assert!(export("billing.a").unwrap().contains(r#""value":"a""#));
    assert!(export("other").unwrap_err().to_lowercase().contains("authoriz"));
}

#[test]
fn dev_is_ready_with_the_applied_state_and_a_reset_returns_to_it() {
    for mode in [&[][..], &["--zookeeper"]] {
        let files = stack();
        let kafka = Dev::three(&[mode, &["--apply", &files.stack()]].concat());
        assert_eq!(kafka.get("requests?api=Produce")["requests"], json!([]));
        assert_eq!(totals(kafka.bootstrap()), [1, 3, 2]);

        kafka.post("topics/orders/records", json!([{"value": {"total": 9}}]));
        kafka.post("reset", json!({}));
        assert_eq!(totals(kafka.bootstrap()), [1, 3, 2]);
        assert_eq!(get(kafka.schema_registry_url(), "/subjects"), json!(["orders-value"]));
    }
}

#[test]
fn dev_with_a_bad_file_exits_without_becoming_ready() {
    let files = Files::new(&[("stack.yaml", "topics:\n- {name: a, replicas: 2}")]);
    let mut dev = dying_with_the_test(setup::minikafka());
    let output = dev
        .args(["dev", "--port", "0", "--ready-json"])
        .env("MINIKAFKA_APPLY", files.stack())
        .output()
        .unwrap();

    assert!(!output.status.success() && output.stdout.is_empty());
    assert!(String::from_utf8_lossy(&output.stderr).contains("stack.yaml, line 2: topic a"));
}

#[test]
fn broker_applies_its_variable_although_its_advertised_address_works_only_from_outside() {
    let files = Files::new(&[
        ("stack.yaml", "topics: [{name: t, records: t.jsonl}]"),
        ("t.jsonl", "{\"value\":\"seed\"}"),
    ]);
    let mut node = Node::prepared(Target::Ours, &[("advertised.listeners", "PLAINTEXT://127.0.0.1:1")]);
    node.format();
    node.set_launcher(vec!["env", format!("MINIKAFKA_APPLY={}", files.stack()).leak()].leak());
    node.start();

    let has_ended = |line: &str| line.contains("2 changes made").then_some(());
    assert!(node.output().wait(0, WAIT_TIMEOUT, has_ended).is_ok());
    assert!(minikafka_tests::cluster::log_bytes(&node.data(), "t", 0).ends_with(b"seed\0"));
}

#[test]
fn registry_applies_its_variable_before_it_listens() {
    let (node, files) = (Node::fresh(Target::Ours, &[]), stack());
    let registry = Standalone::spawn(&node.bootstrap(), &[("MINIKAFKA_APPLY", &files.stack())]);
    let url = registry.url();

    assert_eq!(get(&url, "/subjects"), json!(["orders-value"]));
    let export =
        run(&node.bootstrap(), &["export", "--topic", "orders", "--decode", "--schema-registry", &url]);
    assert_eq!(export.unwrap().lines().count(), 3);
    let error = run(&node.bootstrap(), &["export", "--topic", "orders"]).unwrap_err();
    assert!(error.contains("--schema-registry") && error.contains("--no-schemas"), "{error}");
}

#[test]
fn registry_of_dev_outlives_the_first_broker() {
    let files = stack();
    let kafka = Dev::three(&["--controllers", "3", "--apply", &files.stack()]);
    kafka.put("nodes/1", json!({"state": "killed"}));
    assert_eq!(get(kafka.schema_registry_url(), "/subjects"), json!(["orders-value"]));
}
