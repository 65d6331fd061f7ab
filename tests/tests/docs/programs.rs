//! The Rust examples of the documents. `rust.rs` writes this file: change the documents instead.

pub(crate) const PROGRAMS: &[crate::rust::Program] = &[
    ("docs/clients.md", 0, docs_clients_0::run),
    ("docs/clients.md", 1, docs_clients_1::run),
];

mod docs_clients_0 {
use client as minikafka_client;
pub(super) fn run() -> std::result::Result<(), String> { main().map_err(|e| e.to_string()) }

use minikafka_client::{Client, OffsetReset, Record, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let client = Client::builder()
        .bootstrap_servers(crate::rust::bootstrap())
        .group_id("billing")
        .auto_offset_reset(OffsetReset::Earliest)
        .build()?;
    let producer = client.producer()?;
    let delivery = producer.send(Record::to("orders").key("ada").value("12 EUR")).await?;
    println!("written at offset {:?}", delivery.await?.offset);

    let mut consumer = client.consumer()?;
    consumer.subscribe(["orders"])?;
    println!("read {:?}", consumer.recv().await?.value);
    consumer.close().await
}
}

mod docs_clients_1 {
use client as minikafka_client;
pub(super) fn run() -> std::result::Result<(), String> { main().map_err(|e| e.to_string()) }

use minikafka_client::{Client, IsolationLevel, NewTopic, OffsetReset, Record, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let client = Client::builder()
        .bootstrap_servers(crate::rust::bootstrap())
        .group_id("billing")
        .transactional_id("billing-1")
        .enable_auto_commit(false)
        .isolation_level(IsolationLevel::ReadCommitted)
        .auto_offset_reset(OffsetReset::Earliest)
        .build()?;
    let topics = [NewTopic::new("purchases", 3, 1), NewTopic::new("bills", 3, 1)];
    client.admin().create_topics(&topics).await?.all()?;

    let producer = client.producer()?;
    producer.init_transactions().await?;
    producer.begin()?;
    producer.send(Record::to("purchases").value("a book")).await?.await?;
    producer.commit().await?;

    let mut consumer = client.consumer()?;
    consumer.subscribe(["purchases"])?;
    let purchase = consumer.recv().await?;

    // The purchase counts as read only if its bill is written.
    producer.begin()?;
    producer.send(Record::to("bills").value("12 EUR")).await?.await?;
    let next = (("purchases", purchase.partition), purchase.offset + 1);
    producer.send_offsets([next], &consumer.credentials()).await?;
    producer.commit().await?; // after abort(), seek the consumer back to purchase.offset
    consumer.close().await
}
}
