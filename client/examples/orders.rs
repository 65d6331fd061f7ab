//! An order stream: a shop writes orders, and billing adds up what each customer owes.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example orders`.

use std::collections::BTreeMap;

use minikafka_client::{Client, NewTopic, Record, Result};

const ORDERS: [(&str, u32); 4] = [("ada", 12), ("bob", 30), ("ada", 8), ("eve", 5)];

#[tokio::main]
async fn main() -> Result<()> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let client = Client::builder().bootstrap_servers(servers).group_id("billing").build()?;
    for (topic, created) in client.admin().create_topics(&[NewTopic::new("orders", 3, 1)]).await? {
        println!("{topic}: {}", created.map_or_else(|error| error.to_string(), |_| "created".to_owned()));
    }

    let producer = client.producer()?;
    for (customer, euros) in ORDERS {
        let order = producer.send(Record::to("orders").key(customer).value(&euros.to_be_bytes())).await?;
        println!("{customer} orders for {euros} EUR: offset {:?}", order.await?.offset);
    }

    let mut consumer = client.consumer()?;
    consumer.subscribe(["orders"])?;
    let mut owed: BTreeMap<String, u32> = BTreeMap::new();
    for _ in ORDERS {
        let order = consumer.recv().await?;
        let (Some(customer), Some(euros)) = (order.key, order.value) else { continue };
        let euros = euros.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes));
        *owed.entry(String::from_utf8_lossy(&customer).into_owned()).or_default() += euros;
    }
    println!("owed: {owed:?}");
    consumer.commit().await?;
    consumer.close().await
}
