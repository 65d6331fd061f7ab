//! The table of topics and the page of a broker, in `dev` and in `minikafka dashboard`.

use client::{
    Acl, Admin, Alteration, Client, NewTopic, Operation, PatternType, Permission, Resource, ResourceType,
};
use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::schema_registry::{call, get};
use minikafka_tests::wire::{Wire, batch};
use serde_json::{Value, json};

use super::{open, transact};

fn administer(kafka: &Dev, work: impl AsyncFnOnce(Admin) -> client::Result<()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let done = runtime.block_on(Box::pin(async {
        work(Client::builder().bootstrap_servers(kafka.bootstrap()).build()?.admin()).await
    }));
    done.unwrap();
}

fn set(kafka: &Dev, broker: Option<i32>, name: &str, value: &str) {
    let change = (Resource::Broker(broker), vec![(name.to_owned(), Alteration::Set(value.to_owned()))]);
    administer(kafka, async |admin| admin.alter_configs(&[change]).await?.all().map(drop));
}

/// The addresses of the dashboard of `dev`, and of the standalone one.
fn urls(kafka: &Dev, dashboard: &Dashboard) -> [String; 2] {
    [format!("http://{}", kafka.address(1)), dashboard.url.clone()]
}

/// Reads a route until its response satisfies `is_ready`, because a change reaches a broker with a delay.
fn read_when(url: &str, route: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    loop {
        let view = get(url, &format!("/page/api/{route}"));
        if is_ready(&view) {
            return view;
        }
        assert!(std::time::Instant::now() < deadline, "{route}: {view}");
    }
}

fn property<'a>(broker: &'a Value, name: &str) -> &'a Value {
    let mut rows = broker["configs"]["rows"].as_array().into_iter().flatten();
    rows.find(|row| row["name"] == name).unwrap_or(&Value::Null)
}

#[test]
fn a_broker_names_the_source_of_each_value_and_hides_sensitive_ones() {
    let kafka =
        Dev::start(&["--override", "message.max.bytes=3000000", "--override", "ssl.key.password=hunter2"]);
    set(&kafka, None, "log.retention.bytes", "7000000");
    set(&kafka, None, "message.max.bytes", "2000000");
    set(&kafka, Some(1), "message.max.bytes", "1000000");

    let dashboard = Dashboard::start(kafka.bootstrap(), &["--read-only"]);
    for url in urls(&kafka, &dashboard) {
        let broker =
            read_when(&url, "broker?id=1", |view| property(view, "message.max.bytes")["value"] == "1000000");
        let sources = ["message.max.bytes", "log.retention.bytes", "ssl.key.password", "compression.type"]
            .map(|name| property(&broker, name)["source"].clone());
        assert_eq!(sources, ["broker", "cluster", "static", "default"]);

        let overridden = property(&broker, "message.max.bytes")["overrides"].as_array().unwrap();
        assert_eq!(
            Value::from_iter(overridden.iter().map(|layer| json!([layer["source"], layer["value"]]))),
            json!([["cluster", "2000000"], ["static", "3000000"], ["default", "1048588"]])
        );
        assert_eq!(property(&broker, "ssl.key.password")["isSensitive"], true);
        assert!(!broker.to_string().contains("hunter2"));
        assert!(broker["disks"]["rows"][0]["path"].is_string(), "{}", broker["disks"]);

        assert_eq!(call(&url, "GET /page/api/broker?id=first", &Value::Null).unwrap().0, 400);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn a_broker_of_dev_lists_the_traffic_of_its_clients() {
    let kafka = Dev::start(&[]);
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    wire.create_topic("t", 1).unwrap();
    wire.produce("t", 0, batch(&[vec![b'x'; 3_000]])).unwrap();

    let browser = open(&kafka, 1, "/brokers/1");
    browser.wait_for("ANONYMOUS\twire\t2\t3.0 KiB\t0 B\tno");
}

#[test]
fn a_broker_that_is_down_leaves_only_its_own_sizes_unknown() {
    let kafka = Dev::three(&[]);
    for (topic, replicas) in [("fragile", 1), ("safe", 3)] {
        kafka.put(&format!("topics/{topic}"), json!({"partitions": 3, "replicas": replicas}));
        kafka.post(&format!("topics/{topic}/records"), json!([{"value": "x".repeat(1000)}]));
    }
    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    let size = |sizes: &Value, topic: &str| sizes["bytes"][topic].as_i64();
    for url in urls(&kafka, &dashboard) {
        // Replicas do not add to the size.
        let sizes = read_when(&url, "sizes", |sizes| size(sizes, "safe").is_some_and(|bytes| bytes > 1000));
        assert_eq!(size(&sizes, "safe"), size(&sizes, "fragile"));
    }

    kafka.put("nodes/3", json!({"state": "killed"}));
    for url in urls(&kafka, &dashboard) {
        let sizes = read_when(&url, "sizes", |sizes| size(sizes, "safe").is_some());
        assert_eq!(size(&sizes, "fragile"), None);
        let broker = get(&url, "/page/api/broker?id=3");
        assert!(broker["disks"]["error"].is_string() && broker["configs"]["error"].is_string(), "{broker}");
    }
}

#[test]
fn acls_and_the_password_apply_to_sizes_and_brokers() {
    let kafka = Dev::start(&[
        "--override",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--override",
        "allow.everyone.if.no.acl.found=true",
    ]);
    transact(&kafka, &["order"]);
    // With an ACL for somebody else, a resource is closed to anonymous clients.
    let reserve = |resource_type, name: &str| {
        let acl = Acl {
            resource_type,
            name: name.to_owned(),
            pattern: PatternType::Literal,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: Operation::All,
            permission: Permission::Allow,
        };
        administer(&kafka, async |admin| admin.create_acls(&[acl]).await?.all().map(drop));
    };
    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    for url in urls(&kafka, &dashboard) {
        assert!(get(&url, "/page/api/sizes")["bytes"]["orders"].as_i64() > Some(0));
    }

    reserve(ResourceType::Topic, "orders");
    for url in urls(&kafka, &dashboard) {
        let sizes = read_when(&url, "sizes", |sizes| !sizes.to_string().contains("orders"));
        assert_eq!(sizes["error"], Value::Null);
    }

    reserve(ResourceType::Cluster, "kafka-cluster");
    let lacks =
        |permission| json!({"error": format!("this login lacks the {permission} permission on the cluster")});
    for url in urls(&kafka, &dashboard) {
        let broker = read_when(&url, "broker?id=1", |view| {
            view["disks"]["rows"].is_null() && view["configs"]["rows"].is_null()
        });
        assert_eq!(
            broker,
            json!({"id": 1, "disks": lacks("DESCRIBE"), "replicas": [], "configs": lacks("DESCRIBE_CONFIGS")})
        );
        assert_eq!(get(&url, "/page/api/sizes")["bytes"], json!({}));
    }

    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "secret\n").unwrap();
    let locked =
        Dashboard::start(kafka.bootstrap(), &[&format!("--password-file={}", password.path().display())]);
    for route in ["sizes", "broker?id=1"] {
        assert_eq!(call(&locked.url, &format!("GET /page/api/{route}"), &Value::Null).unwrap().0, 401);
    }
}

fn wait_for_first_row(browser: &Browser, topic: &str) {
    browser.wait_until(&format!("document.querySelector('#topic-table tbody a')?.innerText == '{topic}'"));
}

#[test]
#[ignore = "needs Chromium"]
fn the_table_sorts_all_topics_and_is_found_as_it_was_left() {
    let kafka = Dev::start(&[]);
    let name = |number: usize| format!("{}{number}", "a-long-name.".repeat(15));
    let topics = Vec::from_iter((0..600).map(|number| NewTopic::new(name(number), 1, 1)));
    for some in topics.chunks(100) {
        administer(&kafka, async |admin| admin.create_topics(some).await?.all().map(drop));
    }
    kafka.put("topics/wide", json!({"partitions": 5}));
    kafka.put("topics/large", json!({}));
    kafka.post("topics/large/records", json!([{"value": "x".repeat(5000)}]));
    kafka.post(&format!("topics/{}/records", name(599)), json!([{"value": "first"}, {"value": "second"}]));

    let browser = open(&kafka, 1, "");
    browser.wait_for("602 topics");
    for (column, topic) in
        [("partitions", "wide"), ("bytes", "large"), ("records", &name(599)), ("name", &name(0))]
    {
        browser.click(&format!("#topic-table [data-key={column}] button"));
        wait_for_first_row(&browser, topic);
    }
    assert!(browser.run("return document.querySelectorAll('#topic-table a').length").as_i64() < Some(200));

    let last = "#topic-table a[href$='.599']";
    browser.wait_until(&format!("(scrollTo(0, 1e7), document.querySelector(\"{last}\") != null)"));
    browser.click(last);
    browser.wait_for("second");
    browser.click("#to-topics");
    browser.wait_until(&format!("scrollY > 0 && document.querySelector(\"{last}\")?.offsetParent != null"));

    browser.type_into("#topic-filter", "LONG .59");
    browser.wait_for("11 of 602 topics");
    wait_for_first_row(&browser, &name(59));
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn dev_shows_the_first_record_without_a_click_and_stays_there() {
    let kafka = Dev::start(&[]);
    let browser = open(&kafka, 1, "");
    browser.wait_for("No topics yet.");
    transact(&kafka, &["my first record"]);
    browser.wait_for("my first record");

    kafka.put("topics/another", json!({}));
    browser.wait_for("another");
    assert!(browser.text().contains("my first record"));
}

#[test]
#[ignore = "needs Chromium"]
fn lists_of_brokers_link_to_the_page_of_each() {
    let kafka = Dev::three(&[]);
    kafka.put("topics/orders", json!({"partitions": 1, "replicas": 3}));
    set(&kafka, Some(2), "message.max.bytes", "1000000");
    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    let browser = Browser::open(&format!("{}/#/topics/orders/partitions", dashboard.url), (1200, 900));

    browser.click("#topic-part [href='#/brokers/2']");
    browser.wait_for("online");
    browser.type_into("#broker-filter", "this broker");
    for text in ["message.max.bytes", "overrides 1048588 (default)"] {
        browser.wait_for(text);
    }
    browser.wait_until("document.querySelectorAll('#broker-configs tbody tr').length == 1");

    kafka.put("nodes/3", json!({"state": "killed"}));
    browser.click("#health");
    browser.click("#overview [href='#/brokers/3']");
    browser.wait_for("This broker is down.");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}
