//! Ships orders in concurrent tasks, until Ctrl-C. Every order is shipped at least once, even after a crash.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example workers`. Write some records to the topic `orders`.

use std::time::Duration;

use minikafka_client::{Client, OffsetReset, Received, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let builder = Client::builder().bootstrap_servers(servers).group_id("shipping");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?.consumer()?;
    consumer.subscribe(["orders"])?;

    let mut orders = consumer.concurrent();
    let mut stop = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let order = tokio::select! {
            _ = &mut stop => break orders.close().await,
            order = orders.recv() => order?,
        };
        tokio::spawn(async move {
            ship(&order).await;
            order.mark_processed();
        });
    }
}

async fn ship(order: &Received) {
    // Some orders take longer, so they finish out of order.
    tokio::time::sleep(Duration::from_millis(order.offset.unsigned_abs() % 7 * 10)).await;
    println!("shipped {}", String::from_utf8_lossy(order.value.as_deref().unwrap_or_default()));
}
