//! Work that no tool starts. Each job has a new `dev` cluster, and is timed by the clock or by the broker's CPU time.

use std::io;
use std::time::{Duration, Instant};

use minikafka_tests::cluster::text;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::schema_registry::{get, register};
use minikafka_tests::wire::{Wire, batch, name};
use protocol::batch::BatchBuilder;
use protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId, ShareGroupHeartbeatRequest};
use serde_json::json;

use super::stage::{SCHEMA, Size, add_topics_and_groups};
use crate::usage;

type Work = fn(Size) -> io::Result<Duration>;

pub(super) const WORK: &[(&str, Work)] = &[
    ("CPU to start a consumer group", |size| join(size, join_consumer_group)),
    ("CPU to start a share group", |size| join(size, join_share_group)),
    ("CPU to compact many partitions", compact),
    ("register and list schemas", schemas),
    ("first screen of the dashboard", dashboard),
    ("write through the control API", write),
    ("reset to a snapshot", reset),
    ("start with a declared file", declared),
];

const TOPIC: &str = "work";

fn timed(work: impl FnOnce()) -> Duration {
    let began = Instant::now();
    work();
    began.elapsed()
}

fn cpu_time(dev: &Dev, work: impl FnOnce() -> io::Result<()>) -> io::Result<Duration> {
    let before = usage::since_start(dev.child.id());
    work()?;
    Ok(usage::since_start(dev.child.id()).saturating_sub(before))
}

/// Two members and four partitions for each of `size.topics`.
fn join(size: Size, join: fn(&mut Wire, &str) -> io::Result<i16>) -> io::Result<Duration> {
    let dev = Dev::start(&["--override=group.share.max.size=1000"]);
    let mut wire = Wire::connect(dev.bootstrap())?;
    wire.create_topic(TOPIC, 4 * size.topics as i32)?;
    ["__consumer_offsets", "__share_group_state"]
        .into_iter()
        .for_each(|topic| wire.create_by_metadata(topic));

    cpu_time(&dev, || {
        (0..2 * size.topics).try_for_each(|number| match join(&mut wire, &format!("member-{number}"))? {
            0 => Ok(()),
            error => Err(io::Error::other(format!("a join has failed with error {error}"))),
        })
    })
}

fn join_consumer_group(wire: &mut Wire, member: &str) -> io::Result<i16> {
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("group")))
        .with_member_id(text(member))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![name(TOPIC)]))
        .with_topic_partitions(Some(Vec::new()));
    Ok(wire.call(1, &request)?.error_code)
}

fn join_share_group(wire: &mut Wire, member: &str) -> io::Result<i16> {
    let request = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("group")))
        .with_member_id(text(member))
        .with_subscribed_topic_names(Some(vec![name(TOPIC)]));
    Ok(wire.call(1, &request)?.error_code)
}

/// The background cleaner removes the first record of four partitions for each of `size.topics`.
fn compact(size: Size) -> io::Result<Duration> {
    const TOPIC_RESOURCE: i8 = 2;

    let dev = Dev::start(&["--override=log.cleaner.backoff.ms=100", "--override=log.roll.ms=1000"]);
    let (mut wire, partitions) = (Wire::connect(dev.bootstrap())?, 4 * size.topics as i32);
    wire.create_topic(TOPIC, partitions)?;
    for partition in 0..partitions {
        let mut old = BatchBuilder::new(0);
        old.push_pair(0, Some(b"key"), Some(b"old")).push_pair(0, Some(b"key"), Some(b"new"));
        wire.produce(TOPIC, partition, old.build().freeze())?;
        // Its timestamp rolls the segment.
        wire.produce(TOPIC, partition, batch(&["next"]))?;
    }

    cpu_time(&dev, || {
        wire.set_config((TOPIC_RESOURCE, TOPIC), "cleanup.policy", Some("compact"));
        for partition in 0..partitions {
            let mut records = || {
                wire.fetch(TOPIC, partition, 0, 1)
                    .map(|(_, _, bytes)| protocol::batch::BatchHeader::parse(&bytes))
            };
            while records()?.is_ok_and(|first| first.records_count > 1) {
                std::thread::sleep(Duration::from_millis(100));
            }
        }
        Ok(())
    })
}

fn schemas(size: Size) -> io::Result<Duration> {
    let dev = Dev::start(&[]);
    let (url, began) = (dev.schema_registry_url(), Instant::now());
    for number in 0..size.topics {
        register(url, &format!("subject-{number}"), number).ok_or(io::ErrorKind::InvalidData)?;
    }
    get(url, "/schemas");
    Ok(began.elapsed())
}

fn dashboard(size: Size) -> io::Result<Duration> {
    let dev = Dev::start(&[]);
    add_topics_and_groups(&dev, size);

    let dashboard = Dashboard::start(dev.bootstrap(), &[]);
    let load = |view| drop(get(&dashboard.url, &format!("/page/api/{view}")));
    Ok(timed(|| ["overview", "topics", "groups"].into_iter().for_each(load)))
}

fn write(size: Size) -> io::Result<Duration> {
    const PER_REQUEST: usize = 2_000;

    let dev = Dev::start(&[]);
    dev.put(&format!("topics/{TOPIC}"), json!({"partitions": size.partitions}));
    let records: Vec<_> =
        (0..PER_REQUEST).map(|key| json!({"key": key.to_string(), "value": "x".repeat(key % 300)})).collect();
    let post = |_| drop(dev.post(&format!("topics/{TOPIC}/records"), records.clone().into()));
    Ok(timed(|| (0..size.records / PER_REQUEST).for_each(post)))
}

fn reset(size: Size) -> io::Result<Duration> {
    let dev = Dev::start(&[]);
    add_topics_and_groups(&dev, size);
    dev.post("snapshots", json!({"name": "filled"}));
    Ok(timed(|| drop(dev.post("reset", json!({"to": "filled"})))))
}

/// A fifth of `size.topics`, with 100 seed records each. Every fifth of those topics has a schema.
fn declared(size: Size) -> io::Result<Duration> {
    let folder = tempfile::tempdir()?;
    let names = || (0..size.topics / 5).map(|number| format!("topic-{number}"));
    let topics = names().map(|name| json!({"name": name, "partitions": 3, "records": "seeds.jsonl"}));
    let schemas =
        names().step_by(5).map(|name| json!({"subject": format!("{name}-value"), "file": "order.avsc"}));
    let seeds = (0..100)
        .map(|id| format!("{}\n", json!({"key": id.to_string(), "value": {"id": id, "note": "tea"}})));

    let file = folder.path().join("stack.json");
    std::fs::write(
        &file,
        json!({"topics": Vec::from_iter(topics), "schemas": Vec::from_iter(schemas)}).to_string(),
    )?;
    std::fs::write(folder.path().join("seeds.jsonl"), String::from_iter(seeds))?;
    std::fs::write(folder.path().join("order.avsc"), SCHEMA)?;

    let began = Instant::now();
    let _dev = Dev::start(&["--apply", &file.display().to_string()]);
    Ok(began.elapsed())
}
