//! What the dashboard says while nodes are down, frozen or cut off, and after a read or a request has ended.

use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::schema_registry::get;
use minikafka_tests::wait;
use minikafka_tests::wire::{batch, name, produce_request};
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::{AlterPartitionReassignmentsRequest, ApiVersionsRequest, BrokerId};
use serde_json::{Value, json};

use super::{fetch, fetch_on, open, wait_in};
use crate::rules::{add, create, wire};

const NO_ELECTIONS: &str = "No leaders can be elected";
/// The resource types of the configuration APIs.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

fn wait_until_gone(browser: &Browser, text: &str) {
    browser.wait_until(&format!("!document.body.innerText.includes({})", json!(text)));
}

fn page_api(kafka: &Dev, route: &str) -> Value {
    get(&format!("http://{}", kafka.address(1)), &format!("/page/api/{route}"))
}

#[test]
#[ignore = "needs Chromium"]
fn isolated_controller_is_unreachable_and_its_view_is_not_shown() {
    let kafka = Dev::three(&["--racks", "a,b,c"]);
    kafka.put("topics/orders", json!({"partitions": 3, "replicas": 3}));
    kafka.put("racks/a", json!({"link": "drop"}));
    wait::wait_for("the controller fences the others", || {
        let events = kafka.get("events").to_string();
        events.contains("Broker 2 was fenced") && events.contains("Broker 3 was fenced")
    });

    // The page is opened afterwards, so it has seen no response to the change.
    let browser = open(&kafka, 2, "/overview");
    browser.wait_for("2 of 3 brokers running");
    browser.wait_for("broker 1 (cut off from clients)");
    browser.wait_for("No leaders can be elected without the only controller: node 1 is cut off.");
    browser.wait_for("as node 3 sees them. It is cut off from node 1");
    wait_in(&browser, ".node[data-key='2']", &["leads 1 partition"]);
    wait_in(&browser, ".node[data-key='1']", &["1 partition waiting for it"]);
    assert!(!browser.text().contains("Brokers that are down"));
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn killed_controller_is_the_reason_that_its_partitions_keep_their_leader() {
    let kafka = Dev::three(&[]);
    create(&kafka, "orders", 3);
    kafka.put("nodes/1", json!({"state": "killed"}));

    let browser = open(&kafka, 2, "/overview");
    browser.wait_for("No leaders can be elected without the only controller: node 1 is down.");
    browser.wait_for("Offline partitions: orders-0, orders-1");
    browser.wait_for("Brokers that are down: broker 1");
    wait_in(&browser, ".node[data-key='1']", &["killed", "2 partitions waiting for it"]);

    browser.click("[aria-label='Run node 1']");
    wait_until_gone(&browser, NO_ELECTIONS);
}

#[test]
fn cluster_that_cannot_elect_leaders_is_not_healthy() {
    for (mode, cut_off, cause) in [
        (&["--controllers", "3"][..], &[1, 2][..], "node 1 is cut off, node 2 is cut off"),
        (&["--zookeeper"], &[1, 2, 3], "the nodes are cut off from ZooKeeper"),
    ] {
        let kafka = Dev::three(mode);
        for id in cut_off {
            kafka.put(&format!("nodes/{id}/link"), json!({"nodes": "drop"}));
        }

        let warnings = kafka.get("cluster")["warnings"].to_string();
        assert!(warnings.contains(NO_ELECTIONS) && warnings.contains(cause), "{warnings}");
        assert_eq!(page_api(&kafka, "overview")["ok"], false);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn warning_about_elections_ends_when_a_majority_is_back() {
    let kafka = Dev::three(&["--racks", "a,b,c", "--controllers", "3"]);
    let browser = open(&kafka, 3, "/racks");
    browser.click("[aria-label='Cut off rack a']");
    browser.click("[aria-label='Cut off rack b']");
    browser.wait_for(NO_ELECTIONS);

    browser.click("[aria-label='Reconnect rack a']");
    wait_until_gone(&browser, NO_ELECTIONS);
    wait_in(&browser, ".rack.cut", &["Rack b"]);
}

#[test]
#[ignore = "needs Chromium"]
fn state_of_brokers_is_unknown_when_none_responds() {
    for is_standalone in [false, true] {
        let kafka = Dev::start(&[]);
        let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
        let url = if is_standalone { dashboard.url.clone() } else { format!("http://{}", kafka.address(1)) };
        let browser = Browser::open(&format!("{url}/#/overview"), (1200, 900));
        browser.wait_for("1 of 1 broker running");

        kafka.put("nodes/1", json!({"state": "killed"}));
        browser.wait_for("The state of 1 broker is unknown");
        wait_in(&browser, "#overview tr", &["Broker 1", "unknown"]);
        browser.click("#views [href$=brokers]");
        wait_in(&browser, "#brokers", &["Broker 1", "unknown"]);
        assert_eq!(browser.run("return document.querySelectorAll('#brokers .tag.good').length"), 0);
    }
}

#[test]
fn data_of_a_broker_counts_only_what_it_has_copied() {
    let kafka = Dev::three(&[]);
    create(&kafka, "orders", 1);
    let mut leader = wire(&kafka, 1);
    for _ in 0..20 {
        leader.produce("orders", 0, batch(&["x".repeat(500_000)])).unwrap();
    }

    leader.set_config((TOPIC, "orders"), "follower.replication.throttled.replicas", Some("*"));
    wire(&kafka, 2).set_config((BROKER, "2"), "follower.replication.throttled.rate", Some("1"));
    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1), BrokerId(2)]));
    let topic = ReassignableTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
    leader.call(0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])).unwrap();

    let overview = wait::until_value(
        "the replica is being copied",
        || page_api(&kafka, "overview"),
        |overview| overview["moves"] != json!([]),
    );
    let bytes = |at: usize| overview["brokers"][at]["bytes"].as_u64().unwrap();
    assert!(bytes(0) >= 10_000_000 && bytes(1) < bytes(0), "{overview}");
}

#[test]
#[ignore = "needs Chromium"]
fn reads_end_when_a_partition_is_given_up_or_its_topic_is_deleted() {
    let kafka = Dev::three(&["--racks", "a,b,c"]);
    create(&kafka, "orders", 1);
    wire(&kafka, 1).produce("orders", 0, batch(&["an order"])).unwrap();
    let mut consumer = wire(&kafka, 1);
    let browser = open(&kafka, 1, "/racks");
    fetch_on(&mut consumer, "billing", "a", &[0, 1]);
    wait_in(&browser, ".readers > li", &["billing", "leader of 2 partitions"]);

    // This is what a broker sees of a member that has handed a partition to a second one.
    wait::wait_for("the page shows one partition", || {
        fetch_on(&mut consumer, "billing", "a", &[0]);
        browser.text().contains("leader of 1 partition")
    });

    kafka.delete("topics/orders");
    wait_in(&browser, ".readers > li", &["billing", "It fetches nothing."]);
}

#[test]
#[ignore = "needs Chromium"]
fn consumer_can_be_placed_and_does_not_read_from_a_node_that_is_cut_off() {
    let kafka = Dev::three(&["--racks", "a,b,c"]);
    create(&kafka, "orders", 1);
    wire(&kafka, 1).produce("orders", 0, batch(&["an order"])).unwrap();
    let browser = open(&kafka, 2, "/racks");
    let _consumer = fetch(&kafka, 1, "billing", "");
    browser.wait_for("Place them in a rack");

    browser.click("[aria-label='Place billing in rack a']");
    wait_in(&browser, ".readers > li", &["billing", "own rack"]);
    assert_eq!(kafka.get("racks")["racks"][0]["clients"], json!(["billing"]));

    browser.click("[aria-label='Cut off node 1']");
    wait_in(&browser, ".readers .source", &["cut off", "Node 1"]);
    assert!(!browser.text().contains("own rack"));
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn produce_without_a_response_counts_as_an_error() {
    let kafka = Dev::three(&[]);
    create(&kafka, "orders", 1);
    let request = produce_request("orders", 0, batch(&["an order"]));
    let browser = open(&kafka, 2, "/requests");
    browser.click("#only-faults");

    // A broker closes the connection after a Produce request that ends too early.
    let mut truncated = wire(&kafka, 1);
    assert!(truncated.exchange(&[0, 0, 0, 9, 0, 0, 0, 1, 0, 0, 0, 0xff]).is_err());
    wait_in(&browser, "#request-list tr", &["Produce", "connection closed"]);

    let mut producer = wire(&kafka, 1);
    kafka.put("nodes/1", json!({"state": "frozen"}));
    producer.send(9, &request).unwrap();
    browser.wait_for("Node 1 is frozen. Requests to it fail or time out");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn request_log_keeps_and_explains_a_failure_and_has_its_filter_in_the_address() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2, "configs": {"cleanup.policy": "compact"}}));
    let mut producer = wire(&kafka, 1);
    producer.call(9, &produce_request("orders", 1, batch(&["without a key"]))).unwrap();
    for _ in 0..10_000 {
        producer.call(0, &ApiVersionsRequest::default()).unwrap();
    }

    let browser = open(&kafka, 1, "/requests?filter=produce");
    wait_in(&browser, "#request-list tr", &["INVALID_RECORD", "Failed: orders-1.", "without key"]);
    browser.click("#only-faults");
    browser.wait_until("location.hash == '#/requests?filter=produce&faults=true'");

    browser.run("getSelection().selectAllChildren(document.querySelector('#request-list .why'))");
    browser.wait_for("paused while text is selected");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
fn events_have_no_json() {
    let kafka = Dev::three(&["--racks", "a,b,c"]);
    add(&kafka, json!({"when": {"api": "Produce"}, "then": {"error": "NOT_ENOUGH_REPLICAS"}}));
    kafka.put("settings", json!({"waitForSlowNodes": false}));
    kafka.put("racks/a", json!({"clients": ["billing"]}));
    kafka.put("racks/a/links/b", json!({"delay": "1ms"}));
    kafka.put("nodes/2/disk", json!({"latency": "1ms"}));
    kafka.put("nodes/2/link", json!({"to": {"3": "drop"}}));
    kafka.put("racks/c", json!({"link": "refuse"}));

    for event in kafka.get("events")["events"].as_array().unwrap() {
        assert!(!event["text"].as_str().unwrap().contains(['{', '[', '"']), "{event}");
    }
}
