//! Clusters in the process of a test. This program has one test, because it counts the threads and files of its process.

#![cfg(target_os = "linux")]
// The helpers are plain functions, in which clippy does not see a test.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::time::{Duration, Instant};

use minikafka_kit::{Builder, Cluster};
use serde_json::json;

/// The names of the threads, and what the descriptors refer to.
fn held() -> [Vec<String>; 2] {
    let entries = |dir| fs::read_dir(dir).unwrap().flatten().map(|entry| entry.path());
    let threads = entries("/proc/self/task").filter_map(|task| fs::read_to_string(task.join("comm")).ok());
    let files = entries("/proc/self/fd").filter_map(|file| fs::read_link(file).ok());
    [threads.collect(), files.map(|file| file.display().to_string()).collect()]
}

async fn with_faults(builder: Builder) -> Cluster {
    let cluster = builder.brokers(3).start().await.unwrap();
    cluster.call("PUT", "topics/orders", json!({})).await.unwrap();
    cluster.reset().await.unwrap();
    cluster.call("PUT", "topics/orders", json!({})).await.unwrap();
    cluster.call("POST", "topics/orders/records", json!([{}])).await.unwrap();

    cluster.call("POST", "rules", json!({"then": {"hold": true}, "between": true})).await.unwrap();
    cluster.node(3).cut_off().await.unwrap();
    cluster.node(2).freeze().await.unwrap();
    cluster
}

/// The runtime ends with the work, or its idle threads would be counted.
fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

#[test]
fn clusters_dropped_with_active_faults_leak_nothing() {
    // The client of ZooKeeper starts one thread for the whole process.
    run(async { drop(Cluster::builder().zookeeper().start().await.unwrap()) });
    let before = held();
    run(async {
        let clusters =
            tokio::join!(with_faults(Cluster::builder()), with_faults(Cluster::builder().zookeeper()));
        drop(clusters);
    });

    let began = Instant::now();
    loop {
        let now = held();
        if now.iter().zip(&before).all(|(now, before)| now.len() <= before.len()) {
            return;
        }
        assert!(began.elapsed() < Duration::from_secs(20), "{now:?}; before: {before:?}");
        std::thread::sleep(Duration::from_millis(10));
    }
}
