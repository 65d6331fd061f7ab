//! Ships 16 orders at a time, until Ctrl-C. Every order is shipped at least once, even after a crash.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example workers`. Write some records to the topic `orders`.

use minikafka_client::{Client, Order, Received, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let client = Client::builder().bootstrap_servers(servers).group_id("shipping").build()?;
    let mut consumer = client.consumer()?;
    consumer.subscribe(["orders"])?;
    consumer.worker().concurrency(16).order(Order::Any).run(tokio::signal::ctrl_c(), ship).await
}

async fn ship(order: &Received) -> Result<()> {
    println!("shipped {}", String::from_utf8_lossy(order.value.as_deref().unwrap_or_default()));
    Ok(())
}
