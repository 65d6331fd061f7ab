//! The tests of the kit, in one program because each link takes long.
#![cfg(test)]

mod calls;
mod harness;
mod measure;
mod table;

use std::time::Duration;

use client::{Client, OffsetReset};
use minikafka_kit::Settings;

/// Only a test that fails waits for so long.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

fn client_of(settings: &Settings) -> client::ClientBuilder {
    let builder = Client::builder().group_id("billing").auto_offset_reset(OffsetReset::Earliest);
    settings.java.iter().fold(builder, |builder, (key, value)| builder.set(key, value).unwrap())
}

/// Writes a record into `orders`, and reads it in a group.
async fn round_trip(settings: &Settings) {
    let client = client_of(settings).build().unwrap();
    let producer = client.producer().unwrap();
    producer.send(client::Record::to("orders").value("7")).await.unwrap().await.unwrap();
    let mut consumer = client.consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    let read = tokio::time::timeout(WAIT_TIMEOUT, consumer.recv()).await.unwrap().unwrap();
    assert_eq!(read.value.unwrap(), "7");
    consumer.commit().await.unwrap();
    consumer.close().await.unwrap();
}
