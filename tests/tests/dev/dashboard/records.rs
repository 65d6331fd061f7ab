//! The list of records says what consumers get, and depends on the registry only for decoding.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Client, Record};
use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::schema_registry::{call, get, register};
use serde_json::{Value, json};

use super::open;

#[test]
#[ignore = "needs Chromium"]
fn records_behind_an_open_transaction_are_marked_until_it_ends() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({}));
    kafka.post("topics/orders/records", json!([{"value": "before"}]));

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let begun: client::Result<_> = runtime.block_on(Box::pin(async {
        let client = Client::builder().bootstrap_servers(kafka.bootstrap()).transactional_id("till");
        let producer = client.build()?.producer()?;
        producer.init_transactions().await?;
        producer.begin()?;
        producer.send(Record::to("orders").value("open")).await?.await?;
        Ok(producer)
    }));
    let producer = begun.unwrap();
    kafka.post("topics/orders/records", json!([{"value": "behind"}]));

    let standalone = Dashboard::start(kafka.bootstrap(), &[]);
    let page = get(&standalone.url, "/page/api/records?topic=orders&offset=0");
    let held = page["page"]["records"].as_array().unwrap().iter().map(|record| record["held"].clone());
    assert_eq!(Value::from_iter(held), json!([false, false, true]));

    let browser = open(&kafka, 1, "orders");
    browser.wait_for("An open transaction holds 1 record back from read_committed consumers.");
    browser
        .wait_until("document.querySelector(\".record[data-key^='0:2:']\").innerText.includes('held back')");
    runtime.block_on(producer.commit()).unwrap();
    browser.wait_until("!document.body.innerText.includes('held back')");
}

#[test]
#[ignore = "needs Chromium"]
fn hanging_registry_costs_only_the_decoding() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({}));
    kafka.post("topics/orders/records", json!([{"key": "order-1", "valueBase64": "AAAAAAEIbWlsawI="}]));
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let registry_url = format!("http://{}", hanging.local_addr().unwrap());
    let dashboard = Dashboard::start(kafka.bootstrap(), &["--schema-registry", &registry_url]);

    let browser = Browser::open(&format!("{}/#orders", dashboard.url), (1200, 900));
    assert!(browser.wait_for("order-1") < Duration::from_secs(10));
    browser.wait_for("cannot reach the Schema Registry");

    std::thread::scope(|scope| {
        let ask_registry = || call(&dashboard.url, "GET /page/api/registry?path=/subjects", &Value::Null);
        let waiting = Vec::from_iter((0..12).map(|_| scope.spawn(ask_registry)));

        // Other visitors are served for as long as those wait.
        while !waiting.iter().any(|visitor| visitor.is_finished()) {
            let began = Instant::now();
            get(&dashboard.url, "/page/api/records?topic=orders");
            assert!(began.elapsed() < Duration::from_secs(6));
        }
        for visitor in waiting {
            let (_, reason) = visitor.join().unwrap().unwrap();
            assert!(reason.to_string().contains("Schema Registry"), "{reason}");
        }
    });
}

#[test]
fn download_has_long_and_binary_values_whole() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/files", json!({"configs": {"max.message.bytes": "3000000"}}));
    let long = "x".repeat(1_200_000);
    let binary = STANDARD.encode([0xff, 0, 1]);
    kafka.post("topics/files/records", json!([{"value": long}, {"valueBase64": binary}, {"key": "gone"}]));

    let url = format!("http://{}", kafka.address(1));
    let page = get(&url, "/page/api/records?topic=files&offset=0&download=true");
    let line = |at: usize| page["page"]["records"][at]["line"].as_str().unwrap().parse::<Value>().unwrap();
    assert!(line(0)["value"] == long);
    assert_eq!((line(1).get("value"), &line(1)["valueBase64"]), (None, &json!(binary)));
    assert_eq!(line(2).get("value"), Some(&Value::Null));
}

#[test]
#[ignore = "needs Chromium"]
fn address_holds_the_page_and_the_field_filter() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({}));
    let order = |id| json!({"name": format!("Cust {id}"), "total": f64::from(id), "items": [{"sku": format!("s{id}")}]});
    kafka.post("topics/orders/records", (0..60).map(|id| json!({"value": order(id)})).collect());

    let browser = open(&kafka, 1, "/topics/orders");
    browser.wait_for("50 records on this page");
    browser.click("#older");
    browser.wait_for("10 records on this page");
    browser.run("window.isOld = true; location.reload()");
    browser.wait_until("!window.isOld && document.body.innerText.includes('10 records on this page')");
    browser.run("history.back()");
    browser.wait_for("50 records on this page");

    for (filter, text) in [
        ("name=%22Cust 7%22", "Cust 7\""),
        ("total=5", "Cust 5\""),
        ("items[0].sku=s3", "Cust 3\""),
        ("sku=s3", "A field's path begins at the top"),
    ] {
        browser.run(&format!("location.hash = '/topics/orders?where={filter}'"));
        browser.wait_for(text);
    }
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn link_to_a_missing_schema_version_shows_no_other_one() {
    let kafka = Dev::start(&[]);
    register(kafka.schema_registry_url(), "orders-value", 1).unwrap();

    let browser = open(&kafka, 1, "/schemas/orders-value/9");
    browser.wait_for("Subject orders-value has no version 9.");
    browser.click("#subject a");
    browser.wait_for("id 1 · BACKWARD");
}
