//! The Rust client library against a real node: minikafka, or Apache Kafka with `MINIKAFKA_TEST_TARGET=apache`.
#![allow(clippy::unwrap_used, reason = "a test")]

mod acknowledgements;
mod admin;
mod bootstrap;
mod configs_and_tokens;
mod consumer;
mod defaults;
mod edge_cases;
mod examples;
mod fetching;
mod groups;
mod life_cycle;
mod marking;
mod producer;
mod random_applications;
mod settings;
mod transactions;
mod workers;

use std::time::Duration;

use client::{Client, NewTopic, OffsetAt, Received};
use minikafka_tests::node::{Node, Target};

/// A fresh node and a client of it.
fn node() -> (Node, Client) {
    let node = Node::fresh(Target::from_env(), &[]);
    let client = client_of(&node);
    (node, client)
}

fn client_of(node: &Node) -> Client {
    Client::builder().bootstrap_servers(node.bootstrap()).build().unwrap()
}

async fn create(client: &Client, topic: &str, partitions: i32) {
    let created = client.admin().create_topics(&[NewTopic::new(topic, partitions, 1)]).await.unwrap();
    created.all().unwrap();
}

/// The first `count` records of a topic, each partition in its order.
async fn all_records(client: &Client, topic: &str, count: usize) -> Vec<Received> {
    let mut consumer = client.consumer().unwrap();
    let partitions = client.topic(topic).await.unwrap().partitions.len() as i32;
    consumer.assign((0..partitions).map(|partition| (topic, partition)));
    for partition in 0..partitions {
        consumer.seek_to((topic, partition), OffsetAt::Earliest).unwrap();
    }
    let mut records = Vec::new();
    while records.len() < count {
        let more = consumer.poll(Duration::from_secs(30)).await.unwrap();
        assert!(!more.is_empty(), "{} of {count} records", records.len());
        records.extend(more);
    }
    records
}
