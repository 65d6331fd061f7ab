//! The Schema Registry of `dev`, and `minikafka schema-registry`.

mod console;

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::schema_registry::{Standalone, call, get, numbered, register};
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::Wire;
use minikafka_tests::wire::http::exchange;
use protocol::messages::CreateAclsRequest;
use protocol::messages::create_acls_request::AclCreation;
use serde_json::{Value, json};

fn status(url: &str, line: &str) -> Option<u16> {
    call(url, line, &numbered(0)).map(|(status, _)| status)
}

#[test]
fn topic_is_created_by_the_first_registration_and_replicated() {
    for options in [&[][..], &["--zookeeper"]] {
        let kafka = Dev::three(options);
        let url = kafka.schema_registry_url();
        assert_eq!((get(url, "/subjects"), kafka.get("topics")["topics"].clone()), (json!([]), json!([])));

        assert_eq!(register(url, "s", 1), Some(1));
        let topic = kafka.get("topics/_schemas");
        assert_eq!(topic["configs"], json!({"cleanup.policy": "compact", "flush.messages": "1"}));
        assert_eq!(topic["partitions"][0]["isr"].as_array().unwrap().len(), 3);

        let leader = topic["partitions"][0]["leader"].as_i64().unwrap();
        if leader != 1 {
            kafka.put(&format!("nodes/{leader}"), json!({"state": "killed"}));
        }
        assert_eq!(register(url, "s", 2), Some(2));
    }
}

#[test]
fn reset_restores_the_subjects_and_keeps_the_ids_that_serializers_have_cached() {
    let kafka = Dev::three(&[]);
    let url = kafka.schema_registry_url();
    register(url, "seeded", 1);
    kafka.post("snapshots", json!({"name": "seeded"}));
    register(url, "later", 2);

    kafka.post("reset", json!({"to": "seeded"}));
    assert_eq!(get(url, "/subjects"), json!(["seeded"]));
    assert!(get(url, "/schemas/ids/2")["schema"].as_str().unwrap().contains(r#""doc":"2""#));
    assert_eq!(register(url, "later", 3), Some(3));

    kafka.post("reset", json!({}));
    assert_eq!(get(url, "/subjects"), json!([]));
    assert_eq!([register(url, "later", 4), register(url, "again", 2)], [Some(4), Some(2)]);
}

#[test]
fn rules_fail_hold_and_lose_requests_of_the_registry() {
    let kafka = Dev::start(&[]);
    let url = kafka.schema_registry_url();
    let add = |api: &str, then: Value, at: &str| {
        kafka.post("rules", json!({"when": {"api": api}, "then": then, "at": at, "times": 1}))["id"].clone()
    };

    add("RegistryRegister", json!({"close": true}), "answer");
    assert_eq!(get(url, "/subjects"), json!([]));
    assert_eq!(register(url, "s", 1), None);
    add("RegistryGetSchema", json!({"error": "429"}), "arrival");
    assert_eq!([(); 2].map(|()| status(url, "GET /schemas/ids/1")), [Some(429), Some(200)]);

    let held = add("Registry*", json!({"hold": true}), "arrival");
    let other_url = url.to_owned();
    let waiting = thread::spawn(move || register(&other_url, "s", 2));
    kafka.post("expect", json!({"that": [{"rule": held, "hits": 1}], "within": "60s"}));
    assert_eq!(get(url, "/subjects/s/versions"), json!([1]));
    kafka.delete("rules");
    assert_eq!(waiting.join().unwrap(), Some(2));

    add("RegistryGetSchema", json!({"cause": "registryOutage"}), "arrival");
    assert_eq!(status(url, "GET /schemas/ids/1"), Some(503));
    wait_for("the outage ends", || status(url, "GET /subjects") == Some(200));

    for (when, then) in [
        (json!({"api": "RegistryRegister"}), json!({"error": "NOT_LEADER_OR_FOLLOWER"})),
        (json!({"api": "RegistryRegister", "topic": "t"}), json!({"close": true})),
        (json!({"api": "RegistryRegister,Produce"}), json!({"close": true})),
        (json!({"api": "Produce"}), json!({"cause": "registryOutage"})),
    ] {
        assert_eq!(kafka.call("POST", "rules", &json!({"when": when, "then": then})).0, 400, "{when}");
    }
}

#[test]
fn registry_is_no_way_around_a_login_and_is_closed_to_web_pages() {
    let secured = Dev::start(&["--security-protocol", "SASL_PLAINTEXT"]);
    let (status, body) = call(secured.schema_registry_url(), "GET /subjects", &Value::Null).unwrap();
    assert!(status == 403 && body["message"].as_str().unwrap().contains("--steer loopback"), "{body}");

    let allowed = Dev::start(&["--security-protocol", "SASL_PLAINTEXT", "--steer", "loopback"]);
    assert_eq!(register(allowed.schema_registry_url(), "s", 1), Some(1));

    let open = Dev::start(&["--steer", "off"]);
    assert_eq!(register(open.schema_registry_url(), "s", 1), Some(1));
    assert_eq!(get(&format!("http://{}", open.bootstrap()), "/subjects"), json!(["s"]));
    let request = "DELETE /schema-registry/subjects/s HTTP/1.1\r\nHost: localhost\r\nOrigin: http://example.test\r\n\
                   Connection: close\r\n\r\n";
    assert_eq!(exchange(open.address(1), request.as_bytes()).unwrap().status, 403);
}

#[test]
fn standalone_registry_logs_in_over_tls_and_names_a_wrong_password() {
    let kafka = Dev::start(&["--security-protocol", "SASL_SSL"]);
    let spawn = |change: fn(&str) -> String| {
        let settings = kafka.ready["admin"]["java"].as_object().unwrap().iter();
        let settings: Vec<_> = settings
            .map(|(key, value)| (format!("kafkastore.{key}"), change(value.as_str().unwrap())))
            .collect();
        Standalone::spawn("unused:1", &Vec::from_iter(settings.iter().map(|(key, value)| (&**key, &**value))))
    };
    let registry = spawn(str::to_owned);
    assert_eq!(register(&registry.url(), "s", 1), Some(1));

    let mut refused = spawn(|value| value.replace("password=\"", "password=\"wrong"));
    assert_eq!(refused.child.wait().unwrap().code(), Some(1));
    refused
        .output
        .wait(0, WAIT_TIMEOUT, |line| line.contains("Authentication failed").then_some(()))
        .unwrap();
}

/// Three instances register at once, and one of them is killed meanwhile.
#[test]
fn acknowledged_schemas_survive_concurrent_instances_and_a_kill() {
    let node = Node::fresh(Target::from_env(), &[]);
    let mut instances =
        Vec::from_iter((0..3).map(|_| Standalone::spawn(&format!("PLAINTEXT://{}", node.bootstrap()), &[])));
    let (urls, next) = (Vec::from_iter(instances.iter().map(Standalone::url)), AtomicUsize::new(0));

    let numbers =
        || std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|number| *number < 90);
    let write = |url: &str| {
        numbers().map_while(|number| Some((register(url, "s", number)?, number))).collect::<Vec<_>>()
    };

    let acknowledged: Vec<(i64, usize)> = thread::scope(|threads| {
        let writers = Vec::from_iter(urls.iter().map(|url| threads.spawn(|| write(url))));

        wait_for("a third is registered", || next.load(Ordering::Relaxed) >= 30);
        instances.pop();
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });

    let restarted = Standalone::spawn(&node.bootstrap(), &[]);
    let stored = get(&restarted.url(), "/schemas");
    let number =
        |one: &Value| serde_json::from_str::<Value>(one["schema"].as_str().unwrap()).unwrap()["doc"].clone();
    let stored: BTreeMap<_, _> =
        stored.as_array().unwrap().iter().map(|one| (one["id"].as_i64().unwrap(), number(one))).collect();
    assert!(acknowledged.len() >= 89, "{acknowledged:?}");
    for (id, number) in acknowledged {
        assert_eq!(stored[&id], number.to_string());
    }
}

/// A blind retry after a long pause could reach a broker that has forgotten a competing write.
#[test]
fn standalone_registry_reads_the_topic_again_before_it_writes_on_a_new_connection() {
    let kafka = Dev::start(&[]);
    let registry = Standalone::spawn(kafka.bootstrap(), &[]);
    let url = registry.url();

    kafka.post("rules", json!({"when": {"api": "Produce"}, "then": {"close": true}, "times": 1}));
    assert_eq!(register(&url, "s", 1), Some(1));

    let log = kafka.get("requests");
    let apis = Vec::from_iter(log["requests"].as_array().unwrap().iter().map(|entry| &entry["api"]));
    let before_writes = apis.windows(2).filter(|pair| pair[1] == "Produce").map(|pair| pair[0]);
    assert_eq!(Vec::from_iter(before_writes), ["Fetch", "Fetch"], "{apis:?}");
}

#[test]
fn standalone_registry_refuses_a_topic_that_could_lose_schemas() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/_schemas", json!({}));

    let mut registry = Standalone::spawn(kafka.bootstrap(), &[]);
    assert_eq!(registry.child.wait().unwrap().code(), Some(1));
    registry
        .output
        .wait(0, WAIT_TIMEOUT, |line| line.contains("cleanup.policy is delete").then_some(()))
        .unwrap();
}

#[test]
fn standalone_registry_refuses_changes_while_the_broker_could_accept_a_delayed_write() {
    let node = Node::fresh(Target::from_env(), &[("producer.id.expiration.ms", "60000")]);
    let registry = Standalone::spawn(&node.bootstrap(), &[]);
    let url = registry.url();

    let (status, error) = call(&url, "POST /subjects/s/versions", &numbered(1)).unwrap();
    let message = error["message"].as_str().unwrap();
    assert_eq!(status, 500);
    assert!(message.contains("Raise producer.id.expiration.ms above 1200000"), "{message}");
    registry.output.wait(0, WAIT_TIMEOUT, |line| line.contains("Refusing changes").then_some(())).unwrap();
    assert_eq!(get(&url, "/subjects"), json!([]));
}

#[test]
fn standalone_registry_warns_if_it_may_not_read_the_configs_of_the_broker() {
    let kafka = Dev::start(&[
        "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--override=allow.everyone.if.no.acl.found=true",
    ]);
    let on_cluster = |operation, permission| {
        AclCreation::default()
            .with_resource_type(4)
            .with_resource_name("kafka-cluster".into())
            .with_resource_pattern_type(3)
            .with_principal("User:*".into())
            .with_host("*".into())
            .with_operation(operation)
            .with_permission_type(permission)
    };
    let (all, describe_configs, deny, allow) = (2, 10, 2, 3);
    let acls = vec![on_cluster(all, allow), on_cluster(describe_configs, deny)];
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    let created = wire.call(2, &CreateAclsRequest::default().with_creations(acls)).unwrap();
    assert!(created.results.iter().all(|result| result.error_code == 0));

    let registry = Standalone::spawn(kafka.bootstrap(), &[]);
    assert_eq!(register(&registry.url(), "s", 1), Some(1));
    registry
        .output
        .wait(0, WAIT_TIMEOUT, |line| line.contains("Allow DescribeConfigs").then_some(()))
        .unwrap();
}

#[test]
fn existing_topic_gets_flush_messages_and_keeps_its_other_configs() {
    for is_standalone in [false, true] {
        let kafka = Dev::start(&[]);
        let configs = json!({"cleanup.policy": "compact", "flush.messages": "10000", "segment.ms": "5000"});
        kafka.put("topics/_schemas", json!({"configs": configs}));

        let standalone = is_standalone.then(|| Standalone::spawn(kafka.bootstrap(), &[]));
        let url = standalone.as_ref().map_or(kafka.schema_registry_url().to_owned(), Standalone::url);
        assert_eq!(register(&url, "s", 1), Some(1));

        let expected = json!({"cleanup.policy": "compact", "flush.messages": "1", "segment.ms": "5000"});
        assert_eq!(kafka.get("topics/_schemas")["configs"], expected);
    }
}

#[test]
fn registry_that_may_not_alter_its_topic_takes_changes_only_if_the_broker_syncs() {
    for (flush_messages, expected) in [(1, 200), (10_000, 500)] {
        let kafka = Dev::start(&[
            "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "--override=allow.everyone.if.no.acl.found=true",
            "--steer=loopback",
            &format!("--override=log.flush.interval.messages={flush_messages}"),
        ]);
        kafka.put("topics/_schemas", json!({"configs": {"cleanup.policy": "compact"}}));

        let (topic, read, write, describe_configs, allow) = (2, 3, 4, 10, 3);
        let acls = [read, write, describe_configs].map(|operation| {
            AclCreation::default()
                .with_resource_type(topic)
                .with_resource_name("_schemas".into())
                .with_resource_pattern_type(3)
                .with_principal("User:*".into())
                .with_host("*".into())
                .with_operation(operation)
                .with_permission_type(allow)
        });
        let mut wire = Wire::connect(kafka.address(1)).unwrap();
        let created = wire.call(2, &CreateAclsRequest::default().with_creations(acls.into())).unwrap();
        assert!(created.results.iter().all(|result| result.error_code == 0));

        let registry = Standalone::spawn(kafka.bootstrap(), &[]);
        assert_eq!(status(&registry.url(), "POST /subjects/s/versions"), Some(expected));
        assert_eq!(status(&registry.url(), "GET /subjects"), Some(200));
    }
}

/// Each client registers the same three schemas in its own way, and must read the records of all.
#[test]
#[ignore = "needs Python"]
fn serializers_of_three_languages_exchange_records_in_all_formats() {
    let clients: [fn() -> Command; 3] = [
        || {
            let mut command = Command::new(setup::fetched("python/bin/python"));
            command.arg(setup::client("python/registry.py"));
            command
        },
        || {
            let mut command = Command::new("node");
            command
                .env("NODE_PATH", setup::fetched("node/node_modules"))
                .arg(setup::client("kafkajs/registry.js"));
            command
        },
        || Command::new(setup::fetched("go/registry")),
    ];
    let kafka = Dev::start(&[]);
    let run = |client: fn() -> Command, action: &str, records: &str| {
        let output = client()
            .args([action, kafka.schema_registry_url()])
            .args(records.split_whitespace())
            .output()
            .unwrap();
        assert!(output.status.success(), "{:?}: {}", client(), String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };

    let order = json!({"id": 7, "sizes": {"teapot": 2}});
    for records in clients.map(|writer| run(writer, "write", "")) {
        for reader in clients {
            let read: Value = serde_json::from_str(&run(reader, "read", &records)).unwrap();
            assert_eq!(read, json!([order, order, order]), "{:?} reads {records}", reader());
        }
    }
}

#[test]
fn topic_gains_replicas_when_brokers_start_after_the_registry() {
    let roles = [Role::Combined, Role::Broker, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, Mode::KRAFT, &[]);
    cluster.format();
    cluster.node_mut(1).start();
    let registry = Standalone::spawn(&cluster.node(1).bootstrap(), &[]);
    assert_eq!(register(&registry.url(), "s", 1), Some(1));

    (2..=3).for_each(|id| cluster.node_mut(id).start());

    cluster.wait_partition(1, "_schemas", 0, |view| view.isr.len() == 3);
}
