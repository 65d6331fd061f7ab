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

use minikafka_client::{Client, NewTopic, OffsetReset, Producer, Received, Record, Result};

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

    let billing = builder.group_id("billing").transactional_id("billing-1").auto_offset_reset(OffsetReset::Earliest).build()?;
    let mut processor = billing.processor(["purchases"])?;
    processor.process(write_bills).await?; // one transaction; a service calls this in a loop
    processor.close().await
}
}
