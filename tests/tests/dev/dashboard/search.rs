//! The dashboard's search: it finds what the page shows, and says what it could not cover.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::schema_registry::{call, get};
use serde_json::{Value, json};

use super::open;

/// Registers a record with a string `state` and these further fields, and returns the prefix of its values.
fn register(kafka: &Dev, further: &[Value]) -> Vec<u8> {
    let fields = [&[json!({"name": "state", "type": "string"})], further].concat();
    let schema = json!({"type": "record", "name": "Account", "fields": fields}).to_string();
    let line = "POST /subjects/accounts-value/versions";
    let (_, registered) = call(kafka.schema_registry_url(), line, &json!({"schema": schema})).unwrap();
    [&[0], &(registered["id"].as_i64().unwrap() as i32).to_be_bytes()[..]].concat()
}

/// Writes 300 accounts whose keys are longs that look like schema ids. The oldest five are `CLOSED`, and
/// have an older schema.
fn write_accounts(kafka: &Dev) {
    let closed = [register(kafka, &[]), b"\x0cCLOSED".to_vec()].concat();
    let count = json!({"name": "count", "type": "int", "default": 0});
    let open = [register(kafka, &[count]), b"\x08OPEN\0".to_vec()].concat();

    let record = |number: i64| {
        let key = STANDARD.encode((4_000_000_000 + number * 37_000_001).to_be_bytes());
        json!({"keyBase64": key, "valueBase64": STANDARD.encode(if number < 5 { &closed } else { &open })})
    };
    kafka.put("topics/accounts", json!({}));
    kafka.post("topics/accounts/records", (0..300).map(record).collect());
}

/// Returns the offsets on a page, and how many records it could not decode.
fn found(url: &str, query: &str) -> (Vec<i64>, i64) {
    let page = &get(url, &format!("/page/api/records?topic=accounts&{query}"))["page"];
    let offsets = page["records"].as_array().unwrap().iter().map(|record| record["offset"].as_i64().unwrap());
    (offsets.collect(), page["undecoded"].as_i64().unwrap())
}

#[test]
fn long_keys_are_numbers_and_do_not_keep_values_from_being_decoded() {
    let kafka = Dev::start(&[]);
    write_accounts(&kafka);
    let standalone = Dashboard::start(kafka.bootstrap(), &["--schema-registry", kafka.schema_registry_url()]);

    for url in [&format!("http://{}", kafka.address(1)), &standalone.url] {
        assert_eq!(found(url, "field=state&equals=CLOSED"), (vec![0, 1, 2, 3, 4], 0));
        assert_eq!(found(url, "search=closed&ignoreCase=true&limit=2"), (vec![3, 4], 0));
        assert_eq!(found(url, "key=4037000001"), (vec![1], 0));
        assert_eq!(found(url, "search=int64+4074"), (vec![2], 0));
        assert_eq!(found(url, "search=43+4c+4f&valueAs=hex&offset=4"), (vec![4], 0));
    }
}

#[test]
fn eight_bytes_have_a_schema_only_if_the_topic_has_a_subject_for_them() {
    let kafka = Dev::start(&[]);
    let bytes = [register(&kafka, &[]), b"\x04DE".to_vec()].concat();
    let long = i64::from_be_bytes(bytes.clone().try_into().unwrap());
    kafka.put("topics/accounts", json!({}));
    let encoded = STANDARD.encode(bytes);
    kafka.post("topics/accounts/records", json!([{"keyBase64": encoded, "valueBase64": encoded}]));
    let standalone = Dashboard::start(kafka.bootstrap(), &["--schema-registry", kafka.schema_registry_url()]);

    for url in [&format!("http://{}", kafka.address(1)), &standalone.url] {
        assert_eq!(found(url, &format!("key={long}&field=state&equals=DE")), (vec![0], 0));
    }
}

#[test]
fn search_counts_each_record_that_it_could_not_decode_once() {
    let kafka = Dev::start(&[]);
    write_accounts(&kafka);
    let down = format!("http://127.0.0.1:{}", free_port());

    for options in [&["--schema-registry", &down][..], &[]] {
        let dashboard = Dashboard::start(kafka.bootstrap(), options);
        assert_eq!(found(&dashboard.url, "field=state&equals=CLOSED"), (vec![], 300));
        assert_eq!(found(&dashboard.url, "field=state&equals=CLOSED&offset=100"), (vec![], 200));
        assert_eq!(
            found(&dashboard.url, "limit=3"),
            (vec![297, 298, 299], 3),
            "those read ahead do not count"
        );
        assert_eq!(found(&dashboard.url, "key=4037000001&keyAs=integer"), (vec![1], 1));
    }
}

#[test]
#[ignore = "needs Chromium"]
fn search_is_part_of_the_address_and_the_page_says_what_it_may_have_missed() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/cities", json!({}));
    let records = json!([
        {"key": "m", "value": r#"{"name": "M\u00fcnchen"}"#},
        {"key": "mm", "value": r#"{"name": "Bern"}"#},
        {"key": "m", "value": null},
        {"key": "x", "valueBase64": STANDARD.encode(b"\0\0\0\0\x63unknown schema")},
    ]);
    kafka.post("topics/cities/records", records);

    let browser = open(&kafka, 1, "/topics/cities?search=m%C3%BCnchen");
    browser.wait_for(r#"{"name":"München"}"#);
    browser.wait_for("1 matching record.");
    browser.wait_for("1 record could not be decoded, so the search may have missed");
    browser.wait_for("schema 99 is not in the registry");

    browser.run("document.querySelector('#search').value = ''");
    browser.type_into("#exact-key", "m\n");
    browser.wait_for("2 matching records");
    browser.click("#tombstones");
    browser.wait_for("1 matching record.");
    assert_eq!(browser.run("return location.hash"), "#/topics/cities?key=m&tombstones=on");

    browser.run("history.back()");
    browser.wait_for("2 matching records");
    browser.click("#key-as [value=hex]");
    browser.wait_for("hex 6d");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}
