//! `minikafka dashboard`, and the scenarios that must work there as in `dev`.

use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::schema_registry::{call, get};
use minikafka_tests::wire::http::exchange;
use serde_json::{Value, json};

use super::transact;

const DELETION: &str = r#"{"deleteTopic": {"topic": "orders"}}"#;

#[test]
fn both_sources_give_the_same_views() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    transact(&kafka, &["first", "regretted", "second", "regretted"]);
    let records =
        (0..300).map(|id| json!({"value": json!({"id": id % 100, "padding": "x".repeat(2000)}).to_string()}));
    kafka.post("topics/orders/records", records.collect());
    kafka.put("groups/billing/offsets", json!({"offsets": [{"topic": "orders", "offset": 1}]}));
    kafka.post("expect", json!({"that": [{"topic": "orders", "records": 302}], "within": "60s"}));

    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    let view = |route: &str| {
        let [own, remote] = [&format!("http://{}", kafka.address(1)), &dashboard.url]
            .map(|url| get(url, &format!("/page/api/{route}")));
        assert_eq!(own, remote, "{route}");
        remote
    };
    for route in [
        "topic?topic=orders",
        "groups",
        "acls",
        "records?topic=orders&limit=7",
        "records?topic=orders&time=0&limit=9",
    ] {
        view(route);
    }

    let column = |route, name: &str| {
        Value::from_iter(
            view(route)["page"]["records"].as_array().unwrap().iter().map(|record| record[name].clone()),
        )
    };
    assert_eq!(
        column("records?topic=orders&partition=0&offset=2&limit=3", "transaction"),
        json!(["aborted", "committed", "aborted"])
    );
    assert_eq!(column("records?topic=orders&field=id&equals=7", "offset"), json!([3, 53, 103]));
}

#[test]
fn only_its_own_page_with_the_password_may_change_the_cluster() {
    let (kafka, password) = (Dev::start(&[]), tempfile::NamedTempFile::new().unwrap());
    kafka.put("topics/orders", json!({}));
    std::fs::write(&password, "secret\n").unwrap();

    let with_password = format!("--password-file={}", password.path().display());
    let (own, typed) = ("Host: localhost", "Content-Type: application/json");
    for (options, headers, status) in [
        (&["--read-only"][..], &[own, typed][..], 403),
        (&[], &[own, typed, "Origin: http://localhost:1"], 403),
        (&[], &[own, typed, "Sec-Fetch-Site: cross-site"], 403),
        (&[], &["Host: rebound.example", typed], 403),
        (&[], &[own, "Content-Type: text/plain"], 400),
        (&[&with_password], &[own, typed], 401),
        (&[&with_password], &[own, typed, "Authorization: Basic YWRtaW46"], 401),
        (&[&with_password], &[own, typed, "Authorization: Basic YWRtaW46c2VjcmV0"], 200),
    ] {
        let dashboard = Dashboard::start(kafka.bootstrap(), options);
        let (headers, length) = (headers.join("\r\n"), DELETION.len());
        let request = format!(
            "POST /page/api/changes HTTP/1.1\r\n{headers}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{DELETION}"
        );
        assert_eq!(
            exchange(&dashboard.url["http://".len()..], request.as_bytes()).unwrap().status,
            status,
            "{headers}"
        );
    }
}

#[test]
fn dev_refuses_changes_through_the_dashboard_as_through_the_control_api() {
    for options in [["--steer", "off"], ["--security-protocol", "SASL_PLAINTEXT"]] {
        let kafka = Dev::start(&options);
        let url = format!("http://{}", kafka.address(1));
        assert_eq!(call(&url, "POST /page/api/changes", &DELETION.parse().unwrap()).unwrap().0, 403);
    }
}

#[test]
fn it_starts_before_the_brokers_and_names_the_address_that_it_cannot_reach() {
    let address = format!("127.0.0.1:{}", free_port());
    let dashboard = Dashboard::start(&address, &[]);
    assert_eq!(get(&dashboard.url, "/actuator/health")["status"], "UP");

    let (status, reason) = call(&dashboard.url, "GET /page/api/overview", &Value::Null).unwrap();
    assert!(status == 502 && reason.as_str().unwrap().contains(&address), "{reason}");
}

fn submit(browser: &Browser, dialog: &str) {
    browser.click(&format!("#{dialog}-dialog [type=submit]"));
    browser.wait_until("!document.querySelector('dialog[open]')");
}

fn fill(browser: &Browser, id: &str, text: &str) {
    browser.run(&format!("document.getElementById('{id}').value = {}", json!(text)));
}

fn register_and_compare_schemas(browser: &Browser) {
    browser.click("#views [href$=schemas]");
    for (button, id) in [("#new-schema", "int"), ("#new-version", "long")] {
        let fields = json!([{"name": "id", "type": id}, {"name": "day", "type": {"type": "int", "logicalType": "date"}}]);
        browser.click(button);
        fill(browser, "schema-subject", "orders-value");
        fill(
            browser,
            "schema-text",
            &json!({"type": "record", "name": "Order", "fields": fields}).to_string(),
        );
        submit(browser, "schema");
    }
    browser.click("[aria-label='Compare with'] a");
    browser.wait_until("[...document.querySelectorAll('del, ins')].map(line => line.innerText.split('\"')[3]).join() == 'int,long'");
}

fn produce_and_find_records(browser: &Browser) {
    browser.click("#produce");
    browser.wait_until("document.querySelector('#new-value').value.includes('1970-01-01')");
    submit(browser, "record");
    browser.click("#produce");
    fill(browser, "new-value", r#"{"id": 7, "day": "2026-05-01"}"#);
    submit(browser, "record");

    browser.click(".record[data-key^='0:1:'] button");
    browser.wait_for("orders-value v2");
    browser.click(".resend");
    submit(browser, "resend");
    browser.wait_for("3 records, newest first");
    browser.type_into("#where", "day=2026-05-01\n");
    browser.wait_for("2 matching records");

    browser.run("URL.createObjectURL = file => (file.text().then(text => (window.saved = text)), 'data:,')");
    browser.run("HTMLAnchorElement.prototype.dispatchEvent = () => {}");
    browser.click("#download");
    browser.wait_until(
        "window.saved?.trim().split('\\n').map(line => JSON.parse(line).value.id).join() == '7,7'",
    );
}

fn change_the_topic(browser: &Browser) {
    browser.click("#empty-topic");
    submit(browser, "delete");
    browser.wait_for("No records here.");

    browser.click("#topic-tabs [href$=partitions]");
    browser.click("#grow-topic");
    submit(browser, "grow");
    browser.wait_until("document.querySelectorAll('#topic-part tbody tr').length == 2");

    browser.click("#topic-tabs [href$=configuration]");
    browser.click("[aria-label='Edit retention.ms']");
    fill(browser, "config-value", "12345678");
    submit(browser, "config");
    browser.wait_for("retention.ms\t12345678");
}

#[test]
#[ignore = "needs Chromium"]
fn the_same_scenario_passes_in_dev_and_on_its_own_in_both_modes() {
    for (options, is_standalone) in [(&[][..], false), (&[], true), (&["--zookeeper"], true)] {
        let kafka = Dev::three(options);
        let dashboard =
            Dashboard::start(kafka.bootstrap(), &["--schema-registry", kafka.schema_registry_url()]);
        let url = if is_standalone { &dashboard.url } else { &format!("http://{}", kafka.address(1)) };
        let browser = Browser::open(&format!("{url}/#/overview"), (1200, 900));
        browser.wait_for("3 of 3 brokers running");
        browser.wait_for("Healthy");

        register_and_compare_schemas(&browser);
        browser.click("#views [href$=topics]");
        browser.click("#new-topic");
        fill(&browser, "new-name", "orders");
        fill(&browser, "new-partitions", "1");
        submit(&browser, "topic");
        produce_and_find_records(&browser);
        change_the_topic(&browser);

        browser.click("#views [href$=acls]");
        browser.wait_for("no authorizer");
        browser.click("#health");
        kafka.put("nodes/3", json!({"state": "killed"}));
        browser.wait_for("Brokers that are down: broker 3");
        assert_eq!(browser.complaints(), [Value::Null; 0]);
    }
}
