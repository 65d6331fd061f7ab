//! Writes an order as JSON with serde, and reads it back.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example json`.

use minikafka_client::{Client, OwnedRecord, Received};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
struct Order {
    customer: String,
    cents: u64,
}

fn encode(order: &Order) -> serde_json::Result<OwnedRecord> {
    Ok(OwnedRecord::to("json-orders").key(order.customer.clone()).value(serde_json::to_vec(order)?))
}

fn decode(record: &Received) -> serde_json::Result<Order> {
    serde_json::from_slice(record.value.as_deref().unwrap_or_default())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let client = Client::builder().bootstrap_servers(servers).group_id("json").build()?;

    let order = Order { customer: "ada".to_owned(), cents: 1200 };
    client.producer()?.send_owned(&encode(&order)?).await?.await?;

    let mut consumer = client.consumer()?;
    consumer.subscribe(["json-orders"])?;
    println!("read {:?}", decode(&consumer.recv().await?)?);
    consumer.commit().await?;
    Ok(consumer.close().await?)
}
