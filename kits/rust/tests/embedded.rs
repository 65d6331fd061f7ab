//! Clusters in the process of a test. This program has one test, because it counts the threads and files of its process.

#![cfg(target_os = "linux")]
// The helpers are plain functions, in which clippy does not see a test.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use minikafka::steering::{NewRecord, NodeState, PartitionWish, RequestFilter, RequestView, TopicWish};
use minikafka::{Builder, Cluster};
use serde_json::{from_value, json};

/// The names of the threads, and what the descriptors refer to.
fn held() -> [Vec<String>; 2] {
    let entries = |dir| fs::read_dir(dir).unwrap().flatten().map(|entry| entry.path());
    let threads = entries("/proc/self/task").filter_map(|task| fs::read_to_string(task.join("comm")).ok());
    let files = entries("/proc/self/fd").filter_map(|file| fs::read_link(file).ok());
    [threads.collect(), files.map(|file| file.display().to_string()).collect()]
}

async fn with_faults(builder: Builder) -> Cluster {
    let cluster = builder.brokers(3).start().await.unwrap();
    cluster.set_topic("orders", &TopicWish::default()).await.unwrap();
    cluster.reset(None).await.unwrap();
    cluster.set_topic("orders", &TopicWish::default()).await.unwrap();
    let written = cluster.produce("orders", &[NewRecord::default()]).await.unwrap();
    assert_eq!(written.records[0].offset, 0);
    cluster.set_partition("orders", 0, PartitionWish { leader: None, isr: Some(None) }).await.unwrap();
    let filter = RequestFilter { client: Some("nobody".to_owned()), ..RequestFilter::default() };
    let logged: Vec<RequestView> = cluster.requests(&filter).unwrap().requests;
    assert!(logged.is_empty());
    cluster.add_rule(from_value(json!({"then": {"hold": true}, "between": true})).unwrap()).await.unwrap();
    cluster.set_link(3, from_value(json!({"nodes": "drop"})).unwrap()).await.unwrap();
    cluster.set_state(2, NodeState::Frozen).await.unwrap();
    cluster
}

/// The runtime ends with the work, or its idle threads would be counted.
fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

#[test]
fn clusters_dropped_with_active_faults_leak_nothing() {
    // The client of ZooKeeper starts one thread for the whole process.
    drop(run(Cluster::builder().zookeeper().start()).unwrap());
    let before = held();
    let (one, other) = run(async {
        tokio::join!(with_faults(Cluster::builder()), with_faults(Cluster::builder().zookeeper()))
    });
    let dirs = [&one, &other].map(|cluster| cluster.slots()[0].dir().parent().unwrap().to_owned());
    let steered = [&one, &other].map(|cluster| Arc::downgrade(cluster));
    drop((one, other));
    assert!(!dirs.iter().any(|dir| dir.exists()));
    let began = Instant::now();
    loop {
        let (now, users) = (held(), steered.each_ref().map(std::sync::Weak::strong_count));
        if users == [0, 0] && now.iter().zip(&before).all(|(now, before)| now.len() <= before.len()) {
            return;
        }
        assert!(began.elapsed() < Duration::from_secs(20), "{users:?} users, {now:?}; before: {before:?}");
        std::thread::sleep(Duration::from_millis(10));
    }
}
