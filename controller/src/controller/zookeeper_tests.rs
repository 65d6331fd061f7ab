//! Tests of the loop with ZooKeeper as its store.

use std::collections::BTreeMap;
use std::time::Duration;

use ::zookeeper::{Config, Service};
use metadata::image::Endpoint;
use metadata::zookeeper::znode::{
    Assignment, BrokerZnode, PartitionStateZnode, ReassignPartitionsZnode, TopicPartition, TopicZnode,
};
use protocol::messages::DeleteTopicsRequest;
use zookeeper::client::{Client, CreateMode};

use super::tests::{Bench, ask, bench};
use super::*;
use crate::store::zookeeper::session::{Ensemble, Sessions};
use crate::store::zookeeper::{Links, Settings, ZooKeeperStore};

async fn server() -> Service {
    let keys = [("clientPortAddress", "127.0.0.1"), ("clientPort", "0"), ("tickTime", "100")];
    let keys = keys.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Service::start(Config::new(BTreeMap::from(keys)).unwrap()).await.unwrap()
}

/// A broker without anything but its registration. It is gone when the client is dropped.
async fn broker(address: &str, id: i32) -> Client {
    let listener =
        Endpoint { name: "PLAINTEXT".into(), host: "localhost".into(), port: 9092, security_protocol: 0 };
    let znode = BrokerZnode {
        listeners: vec![listener],
        features: Vec::new(),
        rack: None,
        jmx_port: -1,
        timestamp_ms: 0,
    };
    let client = Client::connect(address).await.unwrap();
    let mode = CreateMode::Ephemeral;
    client.create(&BrokerZnode::path(id), &znode.encode(), mode).await.unwrap();
    client
}

/// Waits until `found` accepts the data at `path`; `None` stands for a znode that does not exist.
async fn wait_until(client: &Client, path: &str, mut found: impl FnMut(Option<&[u8]>) -> bool) {
    let waiting = async {
        loop {
            let (_, watcher) = client.watch_exists(path).await.unwrap();
            let data = client.get_data(path).await.ok().map(|(data, _)| data);
            if found(data.as_deref()) {
                return;
            }
            watcher.changed().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), waiting).await.unwrap_or_else(|_| panic!("{path}"));
}

/// Waits until partition 0 of the topic `t` has this leader, leader epoch and ISR.
async fn wait_for_leader(client: &Client, leader: i32, leader_epoch: i32, isr: &[i32]) {
    wait_until(client, &PartitionStateZnode::path("t", 0), |data| {
        let state = data.map(|data| PartitionStateZnode::decode(data).unwrap());
        state.is_some_and(|s| s.leader == leader && s.leader_epoch == leader_epoch && s.isr == isr)
    })
    .await;
}

#[tokio::test]
async fn controller_acts_on_znodes_written_by_brokers_and_tools() {
    let server = server().await;
    let connect = server.address().to_string();
    let Bench { mut setup, commands, stop, .. } = bench();
    setup.rules.session_timeout_ms = i64::MAX / 4;
    setup.rules.leaders_see_every_change = false;
    setup.rules.new_targets_replace_old_ones = true;
    setup.rules.replicas_on_absent_brokers = true;
    setup.rules.reassignments_await_all_replicas = true;
    let ensemble = Ensemble::open(connect.clone(), Duration::from_secs(1));
    let (settings, Links { deletions: replicas, .. }) =
        Settings::new(Sessions::new(ensemble), 9, tokio::sync::watch::channel(-1).1, Default::default());
    let store = ZooKeeperStore::start(settings, Entropy::from_seed([1; 32]));
    let running = async { run(setup, store).await.unwrap() };
    let requests = async {
        while ask(&commands, DeleteTopicsRequest::default().into()).await.is_rejected {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let tool = Client::connect(&connect).await.unwrap();
        let first = broker(&connect, 1).await;
        let second = broker(&connect, 2).await;
        let partitions =
            BTreeMap::from([(0, Assignment { replicas: vec![1, 2, 3], ..Assignment::default() })]);
        let topic = TopicZnode { topic_id: None, partitions };
        tool.create(&TopicZnode::path("t"), &topic.encode(), CreateMode::Persistent).await.unwrap();
        // Broker 3 does not exist.
        wait_for_leader(&tool, 1, 0, &[1, 2]).await;
        drop(first);
        wait_for_leader(&tool, 2, 1, &[2]).await;

        // The unknown topic is dropped from the plan, and the move waits for broker 4.
        let [partition, unknown] =
            ["t", "x"].map(|topic| TopicPartition { topic: topic.into(), partition: 0 });
        let waiting = ReassignPartitionsZnode(vec![(partition.clone(), vec![2, 4])]);
        let znode = ReassignPartitionsZnode([vec![(unknown, vec![2])], waiting.0.clone()].concat()).encode();
        tool.create(ReassignPartitionsZnode::PATH, &znode, CreateMode::Persistent).await.unwrap();
        wait_until(&tool, ReassignPartitionsZnode::PATH, |data| data == Some(&waiting.encode())).await;
        tool.delete(ReassignPartitionsZnode::PATH, None).await.unwrap();

        // A new plan keeps a replica that the first one would have removed.
        let keeping = ReassignPartitionsZnode(vec![(partition.clone(), vec![1, 2, 3, 4])]).encode();
        tool.create(ReassignPartitionsZnode::PATH, &keeping, CreateMode::Persistent).await.unwrap();
        wait_until(&tool, &TopicZnode::path("t"), |data| {
            let expected =
                Assignment { replicas: vec![1, 2, 3, 4], adding: vec![4], ..Assignment::default() };
            data.is_some_and(|data| TopicZnode::decode(data).unwrap().partitions[&0] == expected)
        })
        .await;
        tool.delete(ReassignPartitionsZnode::PATH, None).await.unwrap();

        let znode = ReassignPartitionsZnode(vec![(partition, vec![2])]).encode();
        tool.create(ReassignPartitionsZnode::PATH, &znode, CreateMode::Persistent).await.unwrap();
        wait_until(&tool, ReassignPartitionsZnode::PATH, |data| data.is_none()).await;
        wait_until(&tool, &TopicZnode::path("t"), |data| {
            let topic = data.map(|data| TopicZnode::decode(data).unwrap());
            topic.is_some_and(|topic| {
                topic.partitions[&0] == Assignment { replicas: vec![2], ..Assignment::default() }
            })
        })
        .await;

        tool.create("/admin/delete_topics/t", b"", CreateMode::Persistent).await.unwrap();
        tool.create("/admin/delete_topics/unknown", b"", CreateMode::Persistent).await.unwrap();
        wait_until(&tool, "/admin/delete_topics/unknown", |data| data.is_none()).await;
        while replicas.of(2).is_empty() {
            tokio::task::yield_now().await;
        }
        wait_until(&tool, "/admin/delete_topics/t", |data| data.is_some()).await;
        replicas.of(2).iter().for_each(|topic| replicas.confirm(topic, 2));
        wait_until(&tool, "/admin/delete_topics/t", |data| data.is_none()).await;
        wait_until(&tool, &TopicZnode::path("t"), |data| data.is_none()).await;
        drop(second);
        stop.send(()).unwrap();
    };
    tokio::join!(running, requests);
}
