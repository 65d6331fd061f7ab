//! Writes an invoice for each order, until Ctrl-C. Every order gets exactly one, even after a crash.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example invoices`. Write some records to the topic `orders`.

use minikafka_client::{Client, Producer, Received, Record, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let client = Client::builder().bootstrap_servers(servers).group_id("billing").build()?;
    client.processor(["orders"])?.run(tokio::signal::ctrl_c(), bill).await
}

async fn bill(orders: &[Received], producer: &Producer) -> Result<()> {
    for order in orders.iter().filter_map(|order| order.value.as_ref()) {
        drop(producer.send(Record::to("invoices").value(order)).await?);
    }
    Ok(())
}
