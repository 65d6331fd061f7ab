//! What is unknown or denied is shown as that, and a change is made whole or not at all.

use client::{Acl, Client, Operation, PatternType, Permission, ResourceType};
use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::kafka_tools::Tools;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::schema_registry::{call, get};
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId};
use serde_json::{Value, json};

use super::open;
use crate::groups::coordinator;

const AUTHORIZED: [&str; 5] = [
    "--steer=loopback",
    "--override",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--override",
    "allow.everyone.if.no.acl.found=true",
];

fn change(url: &str, request: &Value) -> (u16, String) {
    let (status, body) = call(url, "POST /page/api/changes", request).unwrap();
    (status, body.to_string())
}

fn fill(kafka: &Dev, topic: &str, partitions: i64, records: i64) {
    let records = (0..partitions * records).map(|at| json!({"partition": at % partitions, "value": "x"}));
    kafka.post(&format!("topics/{topic}/records"), records.collect());
}

fn commit(kafka: &Dev, group: &str, offsets: &[(&str, i64, i64)]) {
    let offsets =
        offsets.iter().map(|(topic, index, at)| json!({"topic": topic, "partition": index, "offset": at}));
    kafka.put(&format!("groups/{group}/offsets"), json!({"offsets": Value::from_iter(offsets)}));
}

/// Gives anonymous clients this one operation on a resource, and so takes away all others.
fn allow_only(kafka: &Dev, resource_type: ResourceType, name: &str, operation: Operation) {
    let acl = Acl {
        resource_type,
        name: name.to_owned(),
        pattern: PatternType::Literal,
        principal: "User:ANONYMOUS".to_owned(),
        host: "*".to_owned(),
        operation,
        permission: Permission::Allow,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let created = runtime.block_on(Box::pin(async {
        Client::builder()
            .bootstrap_servers(kafka.bootstrap())
            .build()?
            .admin()
            .create_acls(&[acl])
            .await?
            .all()
    }));
    created.unwrap();
}

#[test]
#[ignore = "needs Java"]
fn lags_on_apache_kafka_are_those_of_its_own_tool() {
    let node = Node::fresh(Target::Apache, &[]);
    let mut tools = Tools::start();
    let mut run = |class: &str, arguments: &str, input: &str| {
        let arguments = format!("--bootstrap-server {} {arguments}", node.bootstrap());
        tools.must(&format!("org.apache.kafka.tools.{class}"), &Vec::from_iter(arguments.split(' ')), input)
    };
    run("TopicCommand", "--create --topic orders --partitions 3", "");
    let keyed = String::from_iter((0..90).map(|key| format!("{key}\tx\n")));
    run("ConsoleProducer", "--topic orders --property parse.key=true", &keyed);

    // The group has a member, which starts at the end and has committed for only two of its partitions.
    let groups = "consumer.group.ConsumerGroupCommand";
    run(groups, "--group billing --reset-offsets --topic orders:0,1 --to-offset 7 --execute", "");
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let client = Client::builder().bootstrap_servers(node.bootstrap()).group_id("billing");
    let mut consumer =
        client.set("enable.auto.commit", "false").unwrap().build().unwrap().consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    runtime.block_on(Box::pin(consumer.recv())).unwrap();

    let described = run(groups, "--group billing --describe", "");
    let rows = described.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    let mut theirs = Vec::from_iter(
        rows.filter(|row| row.first() == Some(&"billing"))
            .map(|row| (row[2].parse::<i64>().ok(), row[3].parse::<i64>().ok(), row[5].parse::<i64>().ok())),
    );
    theirs.sort_unstable();

    let dashboard = Dashboard::start(&node.bootstrap(), &[]);
    let shown = get(&dashboard.url, "/page/api/groups");
    let ours = shown["groups"][0]["offsets"].as_array().unwrap().iter();
    let ours = Vec::from_iter(
        ours.map(|row| (row["partition"].as_i64(), row["committed"].as_i64(), row["lag"].as_i64())),
    );
    assert_eq!(ours, theirs, "{described}");
    assert!(theirs[0].2 > Some(0) && theirs[2] == (Some(2), None, None), "{described}");
}

#[test]
#[ignore = "needs Chromium"]
fn a_consumer_that_has_not_committed_does_not_head_the_largest_lags() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    fill(&kafka, "orders", 2, 500);
    commit(&kafka, "behind", &[("orders", 0, 490), ("orders", 1, 500)]);
    commit(&kafka, "a-new-one", &[("orders", 0, 500)]);

    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId("a-new-one".into()))
        .with_member_id("one".into())
        .with_rebalance_timeout_ms(300_000)
        .with_subscribed_topic_names(Some(vec![name("orders")]))
        .with_topic_partitions(Some(Vec::new()));
    let mut wire = coordinator(&kafka);
    assert_eq!(wire.call(1, &join).unwrap().error_code, 0);

    let browser = open(&kafka, 1, "/overview");
    browser.wait_for("lag ≥ 0");
    browser.wait_until(
        "document.querySelector('#overview [href^=\"#/groups\"]').innerText.startsWith('behind')",
    );
    browser.click("#overview [href$=a-new-one]");
    browser.wait_for("none\t500\t?");
    browser.wait_until(
        "document.querySelector(\"[aria-label='Skip a record of orders-1']\").ariaDisabled == 'true'",
    );
}

#[test]
#[ignore = "needs Chromium"]
fn a_group_that_is_denied_or_unreachable_is_not_called_empty_or_absent() {
    let kafka = Dev::start(&AUTHORIZED);
    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    let browser = Browser::open(&format!("{}/#/topics", dashboard.url), (1200, 900));
    browser.wait_for("No topics yet, as far as this login can see.");

    kafka.put("topics/orders", json!({}));
    commit(&kafka, "billing", &[("orders", 0, 0)]);
    browser.click("#views [href$=groups]");
    browser.wait_for("lag 0");
    browser.wait_for("Lags cover only the topics that this login can see.");
    allow_only(&kafka, ResourceType::Group, "billing", Operation::DescribeConfigs);
    browser.wait_for("this login lacks the DESCRIBE permission on the group");
    assert!(!browser.text().contains("no committed offsets"));

    kafka.put("nodes/1", json!({"state": "killed"}));
    browser.wait_for("The groups are unknown.");
}

#[test]
fn groups_may_be_missing_while_their_coordinator_is_down() {
    let kafka = Dev::three(&["--override", "offsets.topic.replication.factor=1"]);
    kafka.put("topics/orders", json!({}));
    commit(&kafka, "billing", &[("orders", 0, 0)]);
    let coordinator = kafka.get("groups/billing")["coordinator"].as_i64().unwrap();
    let address = kafka.address(coordinator % 3 + 1);
    kafka.put(&format!("nodes/{coordinator}"), json!({"state": "killed"}));

    let dashboard = Dashboard::start(address, &[]);
    for url in [&format!("http://{address}"), &dashboard.url] {
        let groups = || call(url, "GET /page/api/groups", &Value::Null).unwrap().1;
        let shown = until_value("the groups are listed", groups, |shown| shown["groups"].is_array());
        assert!(shown["gap"].is_string(), "{shown}");
    }
}

#[test]
fn a_reset_changes_nothing_if_the_login_may_read_only_some_of_its_topics() {
    let kafka = Dev::start(&AUTHORIZED);
    for topic in ["open", "secret"] {
        kafka.put(&format!("topics/{topic}"), json!({}));
        fill(&kafka, topic, 1, 5);
    }
    commit(&kafka, "billing", &[("open", 0, 5), ("secret", 0, 5)]);
    allow_only(&kafka, ResourceType::Topic, "secret", Operation::Describe);

    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    let reset = json!({"setOffsets": {"group": "billing", "topics": ["open", "secret"], "to": "earliest"}});
    let expected = "this login lacks the READ permission on secret, so nothing was changed";
    let (status, why) = change(&dashboard.url, &reset);
    assert!(status == 403 && why.contains(expected), "{why}");
    assert_eq!(kafka.get("groups/billing")["lag"], 0);
}

#[test]
fn a_topic_is_emptied_only_if_all_its_partitions_can_be() {
    let kafka = Dev::three(&[]);
    let id = kafka.put("topics/orders", json!({"partitions": 3, "replicas": 1}))["id"].clone();
    kafka.put("topics/users", json!({"configs": {"cleanup.policy": "compact"}}));
    fill(&kafka, "orders", 3, 5);
    kafka.put("nodes/3", json!({"state": "killed"}));

    let dashboard = Dashboard::start(kafka.address(1), &[]);
    for url in [&format!("http://{}", kafka.address(1)), &dashboard.url] {
        for (request, cause) in [
            (json!({"emptyTopic": {"topic": "orders", "id": id}}), "no leader responds for orders-"),
            (json!({"emptyTopic": {"topic": "users"}}), "a compacted topic cannot be emptied"),
            (json!({"deleteTopic": {"topic": "users", "id": id}}), "has been created again"),
        ] {
            let (status, why) = change(url, &request);
            assert!(status == 409 && why.contains(cause), "{request}: {why}");
        }
    }
    kafka.put("nodes/3", json!({"state": "running"}));
    kafka.post("expect", json!({"that": [{"topic": "orders", "records": 15}], "within": "60s"}));
}

#[test]
fn a_change_that_times_out_is_not_called_a_failure() {
    let kafka = Dev::three(&["--override", "replica.lag.time.max.ms=300000"]);
    let topic = kafka.put("topics/orders", json!({"partitions": 1, "replicas": 3}));
    fill(&kafka, "orders", 1, 5);
    let leader = topic["partitions"][0]["leader"].as_i64().unwrap();
    kafka.put(&format!("nodes/{}/disk", leader % 3 + 1), json!({"latency": "20s"}));
    let mut request = produce_request("orders", 0, batch(&["keeps the follower busy"]));
    request.acks = 1;
    Wire::connect(kafka.address(leader)).unwrap().call(9, &request).unwrap();

    let (_, why) =
        change(&format!("http://{}", kafka.address(leader)), &json!({"emptyTopic": {"topic": "orders"}}));
    assert!(why.contains("may have happened"), "{why}");
    assert_eq!(kafka.get("topics/orders")["partitions"][0]["start"], 5);
}

#[test]
#[ignore = "needs Chromium"]
fn a_dialog_that_has_sent_its_change_is_busy_and_cannot_be_cancelled() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({}));
    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    let browser = Browser::open(&format!("{}/#/topics/orders", dashboard.url), (1200, 900));
    browser.click("#delete-topic");

    kafka.post("rules", json!({"when": {"api": "DeleteTopics"}, "then": {"delay": "5s"}}));
    browser.click("#delete-dialog [type=submit]");
    browser.wait_for("Waiting for the cluster…");
    browser.type_into("#delete-dialog [type=submit]", "\u{e00c}\u{e00c}");
    assert_eq!(browser.run("return document.querySelector('dialog[open] [type=button]').disabled"), true);
    browser.wait_for("No topics yet");
}

#[test]
#[ignore = "needs Chromium"]
fn a_long_table_starts_with_its_worst_row_and_sorts_and_filters_all_rows() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 600}));
    kafka.post("topics/orders/records", json!([{"partition": 577, "value": "x".repeat(5000)}]));
    kafka.put("groups/billing/offsets", json!({"offsets": [{"topic": "orders", "offset": 0}]}));

    let browser = open(&kafka, 1, "/groups/billing");
    let wait_for_first = |table: &str, key: &str| {
        browser.wait_until(&format!("document.querySelector('{table} tbody tr')?.dataset.key == '{key}'"));
    };
    wait_for_first(".lags", "orders-577");
    for first in ["orders-0", "orders-599"] {
        browser.click(".lags th:nth-child(2) button");
        wait_for_first(".lags", first);
    }
    browser.type_into(".lags input", "55");
    browser.wait_for("1 of 600 rows");
    wait_for_first(".lags", "orders-55");

    // A disk lists its partitions, and a partition has its size.
    browser.click("#views [href$=brokers]");
    browser.wait_until(
        "document.querySelector('.brief tbody')?.innerText.match(/orders-\\d+/)[0] == 'orders-577'",
    );
    browser.click(".brief [href*=orders]");
    browser.click("#topic-part th:nth-child(8) button");
    wait_for_first("#topic-part", "577");
    browser.wait_for("5.0 KiB");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}
