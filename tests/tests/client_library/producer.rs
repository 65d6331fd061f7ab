//! Sending records.

use std::sync::Arc;
use std::time::Duration;

use client::{Client, Codec, Error, ErrorCode, Partitioner, Record, partition_for_key};
use minikafka_tests::wait::within;

use super::{all_records, client_of, create, node};

fn producer(node: &minikafka_tests::node::Node, key: &str, value: &str) -> client::Producer {
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).set(key, value).unwrap();
    builder.build().unwrap().producer().unwrap()
}

#[tokio::test]
async fn every_codec_preserves_keys_values_and_headers() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    for (at, codec) in Codec::ALL.into_iter().enumerate() {
        let producer = producer(&node, "compression.type", codec.name());
        let headers: [(&[u8], Option<&[u8]>); 2] =
            [(b"codec", Some(codec.name().as_bytes())), (b"null", None)];
        let record = Record::to("orders").key("k").value("v").headers(&headers).timestamp(1_700_000_000_000);
        let position = producer.send(record).await.unwrap().await.unwrap();
        assert_eq!((position.partition, position.offset), (0, Some(at as i64)));
    }
    let records = all_records(&client, "orders", 5).await;
    for (record, codec) in records.iter().zip(Codec::ALL) {
        assert_eq!((record.key.as_deref(), record.value.as_deref()), (Some(&b"k"[..]), Some(&b"v"[..])));
        assert_eq!(record.timestamp, 1_700_000_000_000);
        let headers: Vec<_> = record.headers().map(|header| (header.key, header.value)).collect();
        assert_eq!(headers, [(&b"codec"[..], Some(codec.name().as_bytes())), (b"null", None)]);
    }
}

#[tokio::test]
async fn records_are_partitioned_by_key_and_keep_their_order() {
    let (_node, client) = node();
    create(&client, "orders", 3).await;
    let producer = client.producer().unwrap();
    let mut sent = Vec::new();
    for number in 0..3000 {
        let (key, value) = (format!("customer-{}", number % 50), number.to_string());
        sent.push((key.clone(), producer.send(Record::to("orders").key(&key).value(&value)).await.unwrap()));
    }
    producer.flush().await.unwrap();
    for (key, delivery) in sent {
        assert_eq!(delivery.await.unwrap().partition, partition_for_key(key.as_bytes(), 3));
    }
    let mut last = std::collections::HashMap::new();
    for record in all_records(&client, "orders", 3000).await {
        let number: i32 = std::str::from_utf8(record.value.as_ref().unwrap()).unwrap().parse().unwrap();
        assert!(last.insert(record.key.clone(), number).is_none_or(|before| before < number));
    }
}

#[tokio::test]
async fn custom_partitioner_and_explicit_partition_are_respected() {
    let (node, client) = node();
    create(&client, "orders", 4).await;
    let last = Partitioner::Custom(Arc::new(|_, _, _, partitions| partitions - 1));
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).partitioner(last);
    let producer = builder.build().unwrap().producer().unwrap();
    let position = producer.send(Record::to("orders").key("x")).await.unwrap().await.unwrap();
    assert_eq!(position.partition, 3);
    let named = producer.send(Record::to("orders").partition(1)).await.unwrap().await.unwrap();
    assert_eq!((named.partition, named.offset), (1, Some(0)));
    let wrong = producer.send(Record::to("orders").partition(9)).await.unwrap_err();
    assert_eq!(wrong.code(), Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
}

#[tokio::test]
async fn a_metadata_refresh_picks_up_added_partitions() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let producer = producer(&node, "metadata.max.age.ms", "50");
    let send = async || producer.send(Record::to("orders").key("customer-7")).await.unwrap().await.unwrap();
    assert_eq!(send().await.partition, 0);
    client.admin().create_partitions("orders", 5, None).await.unwrap();
    let expected = partition_for_key(b"customer-7", 5);
    assert_ne!(expected, 0);
    let partition = async || send().await.partition;
    within(Duration::from_secs(30))
        .until_async("the key moves to a new partition", partition, |at| *at == expected)
        .await;
}

#[tokio::test]
async fn a_broker_restart_does_not_lose_duplicate_or_reorder_records() {
    let (mut node, client) = node();
    create(&client, "orders", 1).await;
    let producer = client.producer().unwrap();
    let sending = tokio::spawn(async move {
        for number in 0..20_000u32 {
            drop(producer.send(Record::to("orders").value(&number.to_be_bytes())).await.unwrap());
            if number % 1000 == 0 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        producer.flush().await.unwrap();
    });
    tokio::time::sleep(Duration::from_millis(50)).await;
    let node = tokio::task::spawn_blocking(move || {
        node.stop();
        node.start();
        node
    });
    let node = node.await.unwrap();
    sending.await.unwrap();
    let records = all_records(&client_of(&node), "orders", 20_000).await;
    let numbers: Vec<u32> =
        records.iter().map(|r| u32::from_be_bytes(r.value.as_deref().unwrap().try_into().unwrap())).collect();
    assert!(numbers.iter().copied().eq(0..20_000), "{} records", numbers.len());
}

/// A full buffer blocks `send`, and an oversized record fails.
#[tokio::test]
async fn the_producer_enforces_buffer_and_record_size_limits() {
    let (node, client) = node();
    let small = client::NewTopic::new("small", 1, 1).config("max.message.bytes", "1000");
    client.admin().create_topics(&[small]).await.unwrap().all().unwrap();
    let producer = producer(&node, "buffer.memory", "20000");
    let value = vec![7; 900];
    for _ in 0..200 {
        drop(producer.send(Record::to("small").value(&value[..500])).await.unwrap());
    }
    producer.flush().await.unwrap();
    let too_large =
        producer.send(Record::to("small").value(&vec![0; 2000])).await.unwrap().await.unwrap_err();
    assert_eq!(too_large.code(), Some(ErrorCode::MESSAGE_TOO_LARGE));
    let never = producer.send(Record::to("small").value(&vec![0; 30_000])).await.unwrap_err();
    assert!(matches!(never, Error::TooLarge { .. }), "{never}");
    let next = producer.send(Record::to("small").value("fits")).await.unwrap().await.unwrap();
    assert!(next.offset.is_some(), "the producer goes on after a refusal");
}

#[tokio::test]
async fn a_batch_that_is_too_large_is_split() {
    let (node, client) = node();
    let small = client::NewTopic::new("small", 1, 1).config("max.message.bytes", "1000");
    client.admin().create_topics(&[small]).await.unwrap().all().unwrap();
    for (round, transactional_id) in ["", "t"].into_iter().enumerate() {
        let producer = producer(&node, "transactional.id", transactional_id);
        if !transactional_id.is_empty() {
            producer.init_transactions().await.unwrap();
            producer.begin().unwrap();
        }
        let mut sent = Vec::new();
        for number in 0..500u32 {
            let mut value = vec![7; 100];
            value[..4].copy_from_slice(&number.to_be_bytes());
            sent.push(producer.send(Record::to("small").value(&value)).await.unwrap());
        }
        producer.flush().await.unwrap();
        if !transactional_id.is_empty() {
            producer.commit().await.unwrap();
        }
        let mut last = -1;
        for delivery in sent {
            let offset = delivery.await.unwrap().offset.unwrap();
            assert!(offset > last, "round {round}: {offset} after {last}");
            last = offset;
        }
    }
    let numbers = all_records(&client, "small", 1000).await.into_iter();
    let numbers = numbers.map(|r| u32::from_be_bytes(*r.value.unwrap().first_chunk().unwrap()));
    assert!(numbers.eq((0..500).chain(0..500)));
}

#[tokio::test]
async fn records_are_written_with_every_acks_setting() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    for (acks, offset) in [("all", Some(0)), ("1", Some(1)), ("0", None)] {
        let producer = producer(&node, "acks", acks);
        let position = producer.send(Record::to("orders").value(acks)).await.unwrap().await.unwrap();
        assert_eq!(position.offset, offset, "acks={acks}");
    }
    assert_eq!(all_records(&client, "orders", 3).await.len(), 3);
}

#[tokio::test]
async fn producers_of_one_client_share_metadata_about_added_partitions() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).partitioner(Partitioner::RoundRobin);
    let shared = builder.build().unwrap();
    let producer = shared.producer().unwrap();
    producer.send(Record::to("orders")).await.unwrap().await.unwrap();
    client.admin().create_partitions("orders", 2, None).await.unwrap();
    shared.producer().unwrap().send(Record::to("orders").partition(1)).await.unwrap().await.unwrap();
    let mut partitions = Vec::new();
    for _ in 0..4 {
        partitions.push(producer.send(Record::to("orders")).await.unwrap().await.unwrap().partition);
    }
    assert!(partitions.contains(&1), "{partitions:?}");
}

#[tokio::test]
async fn all_batches_arrive_with_acks_0() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let (producer, value) = (producer(&node, "acks", "0"), vec![7u8; 10_000]);
    for _ in 0..300 {
        drop(producer.send(Record::to("orders").value(&value)).await.unwrap());
    }
    tokio::time::timeout(Duration::from_secs(30), producer.flush()).await.unwrap().unwrap();
    assert_eq!(all_records(&client, "orders", 300).await.len(), 300);
}

/// Sends this many large records to a node that has stopped, and counts those that fail. Each must have a result soon.
async fn failures_with_a_frozen_node(settings: &[(&str, &str)], count: usize) -> usize {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let builder = Client::builder().bootstrap_servers(node.bootstrap());
    let builder = settings.iter().fold(builder, |builder, (key, value)| builder.set(key, value).unwrap());
    let producer = builder.delivery_timeout(Duration::from_secs(2)).build().unwrap().producer().unwrap();
    producer.send(Record::to("orders")).await.unwrap().await.unwrap();
    node.freeze();
    let (value, mut sent) = (vec![7u8; 100_000], Vec::new());
    for _ in 0..count {
        sent.push(producer.send(Record::to("orders").value(&value)).await.unwrap());
    }
    let results = tokio::time::timeout(Duration::from_secs(20), futures_util::future::join_all(sent)).await;
    node.thaw();
    results.unwrap().iter().filter(|result| matches!(result, Err(Error::TimedOut { .. }))).count()
}

#[tokio::test]
async fn delivery_timeout_applies_with_acks_0() {
    assert!(failures_with_a_frozen_node(&[("acks", "0"), ("request.timeout.ms", "1000")], 300).await > 0);
}

#[tokio::test]
async fn delivery_timeout_applies_to_batches_in_flight() {
    assert_eq!(failures_with_a_frozen_node(&[("request.timeout.ms", "60000")], 8).await, 8);
}
