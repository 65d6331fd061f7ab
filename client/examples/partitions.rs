//! Books payments with one task for each partition, until Ctrl-C. The payments of a key stay in order.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example partitions`. Write some records to the topic `payments`.

use minikafka_client::{Client, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let builder = Client::builder().bootstrap_servers(servers).group_id("ledger");
    let mut consumer = builder.build()?.consumer()?;
    consumer.subscribe(["payments"])?;

    let mut partitions = consumer.by_partition();
    let mut stop = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let mut partition = tokio::select! {
            _ = &mut stop => break partitions.close().await,
            partition = partitions.recv() => partition?,
        };
        tokio::spawn(async move {
            while let Some(payment) = partition.recv().await {
                println!("booked {}", String::from_utf8_lossy(payment.value.as_deref().unwrap_or_default()));
                payment.mark_processed();
            }
        });
    }
}
