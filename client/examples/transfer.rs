//! Reads payments, and writes a debit and a credit for each. Both records and the consumer's offset are
//! committed in one transaction, so each payment is booked exactly once.
//!
//! Run `cargo run --release` in the root of the repository to start a broker, and then
//! `cargo run -p minikafka-client --example transfer`.

use minikafka_client::{Client, NewTopic, Producer, Received, Record, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let client =
        Client::builder().bootstrap_servers(servers).group_id("bank").transactional_id("bank-1").build()?;

    let topics = ["payments", "debits", "credits"].map(|name| NewTopic::new(name, 1, 1));
    for (topic, created) in client.admin().create_topics(&topics).await? {
        println!("{topic}: {}", created.map_or_else(|error| error.to_string(), |_| "created".to_owned()));
    }

    let producer = client.producer()?;
    producer.init_transactions().await?;
    producer.begin()?;
    for payment in ["ada bob 12", "bob eve 30", "eve ada 5"] {
        drop(producer.send(Record::to("payments").value(payment)).await?);
    }
    producer.commit().await?;

    let mut processor = client.processor(["payments"])?;
    let mut booked = 0;
    while booked < 3 {
        booked += processor.process(book).await?;
        println!("{booked} payments are booked");
    }
    processor.close().await
}

async fn book(payments: &[Received], producer: &Producer) -> Result<()> {
    for payment in payments {
        let text = String::from_utf8_lossy(payment.value.as_deref().unwrap_or_default()).into_owned();
        let mut words = text.split(' ');
        let [Some(from), Some(to), Some(euros)] = [(); 3].map(|()| words.next()) else { continue };
        // There is no need to await each delivery: the commit fails if any record does.
        drop(producer.send(Record::to("debits").key(from).value(euros)).await?);
        drop(producer.send(Record::to("credits").key(to).value(euros)).await?);
    }
    Ok(())
}
