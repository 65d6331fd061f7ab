//! Measures `minikafka dashboard` with 1,000 topics, 10,000 partitions, 200 groups, and a topic of a million records.

use std::time::{Duration, Instant};
use std::{fs, io, thread};

use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::schema_registry::get;
use serde_json::json;

const IDLE_TIME: Duration = Duration::from_secs(10);

/// Prints each figure.
pub fn run() -> io::Result<()> {
    let kafka = filled_cluster();
    let began = Instant::now();
    let dashboard = Dashboard::start(kafka.bootstrap(), &[]);
    get(&dashboard.url, "/actuator/health");
    println!("Ready: {:.0?}", began.elapsed());

    let view = |route: &str| get(&dashboard.url, &format!("/page/api/{route}"));
    let began = Instant::now();
    thread::scope(|scope| {
        ["overview", "topics", "groups"].into_iter().for_each(|route| drop(scope.spawn(move || view(route))))
    });
    println!("The data of the first screen: {:.0?}", began.elapsed());

    let (began, mut cursor) = (Instant::now(), Some(String::new()));
    while let Some(before) = cursor {
        cursor = view(&format!("records?topic=topic-0&search=absent&before={before}"))["page"]["older"]
            .as_str()
            .map(str::to_owned);
    }
    let status = fs::read_to_string(format!("/proc/{}/status", dashboard.child.id()))?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or_default();
    println!("A search of a million records: {:.0?}. Peak resident set: {}", began.elapsed(), peak.trim());

    let next_request = || kafka.get("requests")["next"].as_u64().ok_or(io::ErrorKind::InvalidData);
    let before = next_request()?;
    thread::sleep(IDLE_TIME);
    println!("Requests in {IDLE_TIME:?} without a page: {}", next_request()? - before);
    Ok(())
}

fn filled_cluster() -> Dev {
    let kafka = Dev::three(&[]);
    for number in 0..1000 {
        kafka.put(&format!("topics/topic-{number}"), json!({"partitions": 10, "replicas": 1}));
    }
    for number in 0..200 {
        kafka.put(
            &format!("groups/group-{number}/offsets"),
            json!({"offsets": [{"topic": format!("topic-{number}"), "offset": 0}]}),
        );
    }
    for _ in 0..100 {
        kafka.post("topics/topic-0/records", vec![json!({"value": "x".repeat(200)}); 10_000].into());
    }
    kafka
}
