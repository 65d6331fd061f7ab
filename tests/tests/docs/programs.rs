//! The Rust examples of the documents. `rust.rs` writes this file: change the documents instead.

pub(crate) const PROGRAMS: &[crate::rust::Program] = &[
    ("docs/clients.md", 0, docs_clients_0::run),
    ("docs/clients.md", 1, docs_clients_1::run),
];

mod docs_clients_0 {
use client as minikafka_client;
pub(super) fn run() -> std::result::Result<(), String> { main().map_err(|e| e.to_string()) }

use minikafka_client::{Client, Record, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let client = Client::builder().bootstrap_servers(crate::rust::bootstrap()).group_id("billing").build()?;
    let producer = client.producer()?;
    let delivery = producer.send(Record::to("orders").key("ada").value("12 EUR")).await?;
    println!("written at offset {:?}", delivery.await?.offset);

    let mut consumer = client.consumer()?;
    consumer.subscribe(["orders"])?;
    let shutdown = tokio::sync::Notify::new(); // a service waits for tokio::signal::ctrl_c() instead
    consumer.run(shutdown.notified(), async |order| {
        println!("read {:?}", order.value);
        shutdown.notify_one();
        Ok(()) // only now does the record count as processed
    }).await
}
}

mod docs_clients_1 {
use client as minikafka_client;
pub(super) fn run() -> std::result::Result<(), String> { main().map_err(|e| e.to_string()) }

use minikafka_client::{Client, NewTopic, Producer, Received, Record, Result};

async fn write_bills(purchases: &[Received], producer: &Producer) -> Result<()> {
    for purchase in purchases {
        let bill = format!("bill for purchase {}", purchase.offset);
        drop(producer.send(Record::to("bills").value(&bill)).await?); // the commit checks the delivery
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let builder = Client::builder().bootstrap_servers(crate::rust::bootstrap());
    let shop = builder.clone().build()?;
    let topics = [NewTopic::new("purchases", 3, 1), NewTopic::new("bills", 3, 1)];
    shop.admin().create_topics(&topics).await?.all()?;
    shop.producer()?.send(Record::to("purchases").value("a book")).await?.await?;

    let billing = builder.group_id("billing").build()?;
    let mut processor = billing.processor(["purchases"])?;
    processor.process(write_bills).await?; // one transaction; a service calls `run` instead
    processor.close().await
}
}
