//! Writes an order as Avro, with its schema in the Schema Registry, and reads it back.
//!
//! Start `minikafka dev`, which has a registry, and run `cargo run` in this directory.

use minikafka_client::{Client, Record};
use schema_registry_converter::async_impl::avro::{AvroDecoder, AvroEncoder};
use schema_registry_converter::async_impl::schema_registry::SrSettings;
use schema_registry_converter::avro_common::get_supplied_schema;
use schema_registry_converter::schema_registry_common::SubjectNameStrategy;
use serde::{Deserialize, Serialize};

const TOPIC: &str = "avro-orders";
const SCHEMA: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "customer", "type": "string"},
    {"name": "cents", "type": "long"}
]}"#;

#[derive(Debug, Serialize, Deserialize)]
struct Order {
    customer: String,
    cents: i64,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let servers = args.next().unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let registry = SrSettings::new(args.next().unwrap_or_else(|| format!("http://{servers}/schema-registry")));
    let client = Client::builder().bootstrap_servers(servers).group_id("avro").build()?;

    // The encoder registers the schema, and puts its id in front of the value.
    let schema = get_supplied_schema(&apache_avro::Schema::parse_str(SCHEMA)?);
    let subject = SubjectNameStrategy::TopicNameStrategyWithSchema(TOPIC.to_owned(), false, schema);
    let order = Order { customer: "ada".to_owned(), cents: 1200 };
    let value = AvroEncoder::new(registry.clone()).encode_struct(&order, &subject).await?;
    client.producer()?.send(Record::to(TOPIC).key(&order.customer).value(&value)).await?.await?;

    // The decoder fetches the schema with that id, and caches it.
    let mut consumer = client.consumer()?;
    consumer.subscribe([TOPIC])?;
    let record = consumer.recv().await?;
    let decoded = AvroDecoder::new(registry).decode(record.value.as_deref()).await?;
    println!("read {:?}", apache_avro::from_value::<Order>(&decoded.value)?);
    consumer.commit().await?;
    Ok(consumer.close().await?)
}
