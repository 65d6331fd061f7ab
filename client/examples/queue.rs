//! Does jobs from a share group, until Ctrl-C. Any number of these programs can share one partition.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example queue`. Write some records to the topic `jobs`.

use minikafka_client::{Client, Received, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let client = Client::builder().bootstrap_servers(servers).group_id("workers").build()?;
    client.share_consumer(["jobs"])?.run(tokio::signal::ctrl_c(), work).await
}

async fn work(job: &Received) -> Result<()> {
    println!("done {}", String::from_utf8_lossy(job.value.as_deref().unwrap_or_default()));
    Ok(())
}
