//! The dashboard in a real browser.

mod offsets;
mod produce;
mod racks;
mod records;
mod search;
mod standalone;
mod topics_and_brokers;
mod unknown_and_partial;

use client::{Client, Record};
use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::schema_registry;
use minikafka_tests::wire::Wire;
use protocol::StrBytes;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::{GroupId, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest};
use serde_json::{Value, json};

use crate::expect::wait_for;
use crate::groups::coordinator;

fn open(kafka: &Dev, node: i64, place: &str) -> Browser {
    Browser::open(&format!("http://{}/#{place}", kafka.address(node)), (1200, 900))
}

/// Writes each value to partition 0 of `orders`, in a transaction of its own. That of "regretted" is aborted.
fn transact(kafka: &Dev, values: &[&str]) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let written: client::Result<()> = runtime.block_on(Box::pin(async {
        let client = Client::builder().bootstrap_servers(kafka.bootstrap()).client_id("till");
        let producer = client.transactional_id("till").build()?.producer()?;
        producer.init_transactions().await?;
        for value in values {
            producer.begin()?;
            producer.send(Record::to("orders").partition(0).value(value)).await?.await?;
            if *value == "regretted" { producer.abort().await? } else { producer.commit().await? }
        }
        Ok(())
    }));
    written.unwrap();
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_can_browse_and_produce_records() {
    let kafka = Dev::start(&[]);
    let browser = open(&kafka, 1, "");
    browser.click("#new-topic");
    browser.type_into("#new-configs", "retention.ms=soon");
    browser.type_into("#new-name", "orders\n");
    browser.wait_until("document.querySelector('[role=alert]').innerText.includes('soon')");
    browser.run("document.querySelector('#new-configs').value = 'retention.ms=-1'");
    browser.type_into("#new-name", "\n");
    browser.wait_for("No records here.");
    assert_eq!(kafka.get("topics/orders")["configs"], json!({"retention.ms": "-1"}));

    // What is typed into a form outlives the refreshes that show other records.
    browser.click("#produce");
    browser.type_into("#new-value", r#"{"id":12345678901234567890,"#);
    let mut records: Vec<Value> =
        (0..60).map(|number| json!({"value": format!("order {number}.")})).collect();
    records.push(json!({"key": "<b>key</b>", "valueBase64": "AP8Q"}));
    kafka.post("topics/orders/records", records.into());
    transact(&kafka, &["regretted"]);
    for text in ["<b>key</b>", "00 ff 10", "50 records on this page, 1 aborted"] {
        browser.wait_for(text);
    }
    assert_eq!(browser.run("return document.activeElement.id"), "new-value");
    browser.type_into("#new-value", r#""tags":[]}"#);
    browser.click("#record-dialog [type=submit]");
    browser.click(".record[data-key^='0:63:'] button");
    browser.wait_for("{\n  \"id\": 12345678901234567890,\n  \"tags\": []\n}");

    // So do the focus and a selection.
    browser.run("getSelection().selectAllChildren(document.querySelector('.json-literal'))");
    kafka.post("topics/orders/records", json!([{"value": "the latest"}]));
    browser.wait_for("the latest");
    let kept = browser.run("return [getSelection().toString(), document.activeElement.ariaExpanded]");
    assert_eq!(kept, json!(["12345678901234567890", "true"]));

    browser.click("#older");
    browser.wait_for("order 0.");
    browser.type_into("#search", "order 5\n");
    browser.wait_for("11 matching records");
    browser.click("#from [value=offset]");
    browser.type_into("#offset", "58\n");
    browser.wait_for("2 matching records on this page, oldest first");

    browser.click("#topic-tabs a:last-child");
    browser.wait_for("retention.ms\t-1");
    browser.click("#views [href$=requests]");
    browser.wait_for("till\tEndTxn");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

/// Joins the empty group `billing` and makes it stable. Returns the member id.
fn join(wire: &mut Wire) -> StrBytes {
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId("billing".into()))
        .with_session_timeout_ms(600_000)
        .with_protocol_type("consumer".into())
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name("range".into())]);
    let joined = wire.call(0, &join).unwrap();
    let sync = SyncGroupRequest::default()
        .with_group_id(join.group_id)
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id);
    assert_eq!(wire.call(0, &sync).unwrap().error_code, 0);
    sync.member_id
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_can_find_and_skip_a_record_that_blocks_a_consumer() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    // Each record is followed by a marker, so they have the offsets 0, 2, 4 and 6.
    transact(&kafka, &["fine", "poison", "regretted", "more poison"]);
    kafka.put(
        "groups/billing/offsets",
        json!({"offsets": [{"topic": "orders", "partition": 0, "offset": 2}]}),
    );
    let mut wire = coordinator(&kafka);
    let mut member = join(&mut wire);
    let browser = open(&kafka, 1, "/groups/billing");
    browser.wait_until("document.querySelector('#group .tag.good')?.innerText == 'Stable'");
    for _ in 0..3 {
        let leaving =
            MemberIdentity::default().with_member_id(member).with_reason(Some("<b>slow</b>".into()));
        let leave = LeaveGroupRequest::default().with_group_id(GroupId("billing".into()));
        wire.call(5, &leave.with_members(vec![leaving])).unwrap();
        member = join(&mut wire);
    }
    for text in ["unstable", "3 leaves and 4 rebalances", "it asked to leave, saying \"<b>slow</b>\""] {
        browser.wait_for(text);
    }
    browser.wait_until("document.querySelector('#group .tag.warn')?.innerText == 'Stable'");
    browser.click("#group [data-key=delete]");
    browser.click("#delete-dialog [type=submit]");
    browser.wait_for("stop its consumers first");
    browser.click("#delete-dialog [type=button]");

    browser.click("#group .number a");
    browser.wait_for("Partition 0 · offset 2 ·");
    browser.click("#views [href$=groups]");
    let submit = |committed: i64| {
        browser.click("#offsets-dialog[open] [type=submit]:enabled");
        wait_for(&kafka, json!([{"group": "billing", "committed": committed, "members": 0}]));
        browser.wait_until(&format!("document.querySelector('.lags td.number').innerText == {committed}"));
    };
    for committed in [3, 7] {
        browser.click("[aria-label='Skip a record of orders-0']");
        submit(committed);
    }
    browser.click("#group [data-key=reset]");
    submit(0);
    browser.click("[aria-label='Reset orders-0']");
    browser.click("#offsets-to [value=offset]");
    browser.type_into("#offsets-offset", "10");
    browser.wait_for("Clamped to the end");
    submit(8);
    kafka.put(
        "groups/billing/offsets",
        json!({"offsets": [{"topic": "orders", "partition": 0, "offset": 10}]}),
    );
    browser.wait_for("2 beyond the end");
    browser.click("#group [data-key=delete]");
    browser.click("#delete-dialog [type=submit]");
    browser.wait_for("No groups yet.");

    browser.click("#views [href$=requests]");
    browser.click("#request-list [href$='0:6']");
    browser.wait_for("Partition 0 · offset 6 ·");
    browser.click("#delete-topic");
    browser.click("#delete-dialog [type=submit]");
    browser.wait_for("No topics yet.");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_injects_node_faults_and_shows_leader_changes() {
    let kafka = Dev::three(&[]);
    kafka.put("topics/orders", json!({"partitions": 3, "replicas": 3}));
    let browser = open(&kafka, 2, "orders");
    let leads = |node, count| {
        format!("document.querySelectorAll(\".node[data-key='{node}'] .leader\").length == {count}")
    };
    let press = |label: &str| browser.click(&format!("[aria-label='{label}'][aria-disabled=false]"));
    browser.wait_until(&leads(3, 1));
    press("Freeze node 3");
    browser.wait_for("frozen");
    press("Kill node 3");
    browser.wait_until(&leads(3, 0));
    browser.wait_until("document.querySelectorAll('.node .leader').length == 3");
    press("Run node 3");
    press("Cut off node 3");
    browser.wait_for("Cut off from clients and nodes");
    assert_eq!(kafka.get("nodes/3/link")["clients"], "drop");
    press("Reconnect node 3");

    press("Kill node 2");
    browser.wait_for("This dashboard was loaded from node 2, which is down.");
    browser.click("#notices a");
    browser
        .wait_until(&format!("location.host.endsWith(':{}')", kafka.address(1).rsplit(':').next().unwrap()));
    browser.click("#views [href$=events]");
    browser.wait_for("Node 3 was killed");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_is_read_only_without_access_to_the_control_api() {
    let kafka = Dev::start(&[
        "--override",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--override",
        "allow.everyone.if.no.acl.found=true",
    ]);
    transact(&kafka, &["the <i>first</i>", "the second"]);
    let browser = open(&kafka, 1, "");
    for text in ["Enable it with --steer loopback", "the <i>first</i>"] {
        browser.wait_for(text);
    }
    browser.click("#to-topics");
    browser.wait_for("orders\t1\t1\t2\t");
    assert!(!browser.text().contains("Kill"));
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_decodes_and_searches_records_with_their_schemas() {
    let (kafka, topic) = (Dev::start(&[]), "orders-from-the-web-shop");
    let fields = json!([{"name": "article", "type": "string"}, {"name": "count", "type": "int"}]);
    let schema =
        json!({"type": "record", "name": "Order", "doc": "<b>doc</b>", "fields": fields}).to_string();
    schema_registry::call(
        kafka.schema_registry_url(),
        "POST /subjects/%3Ci%3E%2Forders/versions",
        &json!({"schema": schema}),
    );

    // The values are ("<b>tea</b>", 4711), ("milk", 1), and one that ends early. The key is the number 258.
    kafka.put(&format!("topics/{topic}"), json!({}));
    let values = ["AAAAAAEUPGI+dGVhPC9iPs5J", "AAAAAAEIbWlsawI=", "AAAAAAEI"];
    kafka.post(
        &format!("topics/{topic}/records"),
        values.map(|value| json!({"keyBase64": "AAAAAAAAAQI=", "valueBase64": value})).into(),
    );
    kafka.put("groups/billing/offsets", json!({"offsets": [{"topic": topic, "offset": 1}]}));

    let browser = open(&kafka, 1, "");
    for text in [r#"{"article":"<b>tea</b>","count":4711}"#, "int64 258"] {
        browser.wait_for(text);
    }
    browser.wait_until(
        "[...document.querySelectorAll('.replicas > a')].every(name => name.scrollWidth <= name.clientWidth)",
    );
    browser.click(".record[data-key^='0:2:'] button");
    browser.wait_for("it does not fit its schema: the record ends too early");
    browser.type_into("#search", "4711\n");
    browser.wait_for("1 matching record");

    browser.click("#topic-tabs [href$=consumers]");
    browser.click("#topic-part [href$=billing]");
    browser.wait_until("/last commit \\d+ seconds? ago/.test(document.body.innerText)");
    browser.click("#views [href$=schemas]");
    for text in ["<i>/orders", "id 1 · BACKWARD", r#""doc": "<b>doc</b>""#] {
        browser.wait_for(text);
    }
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}
