//! How a consumer fetches: fetch sessions with many partitions, and fetching from a follower in the same rack.

use std::time::Duration;

use client::{Client, NewTopic, Record};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::Target;

use super::consumer::{SOON, read, send};
use super::{client_of, create, node};

#[tokio::test]
async fn fetch_sessions_handle_pauses_seeks_and_a_broker_restart() {
    let (mut node, client) = node();
    create(&client, "orders", 20).await;
    let mut consumer = client.consumer().unwrap();
    consumer.assign((0..20).map(|partition| ("orders", partition)));
    (0..20).for_each(|partition| consumer.seek(("orders", partition), 0).unwrap());
    send(&client, "orders", 0..100).await;
    let mut numbers = read(&mut consumer, 100).await;
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(0..100));

    // Only one partition goes on.
    let producer = client.producer().unwrap();
    let write = async |partition, value: &str| {
        let record = Record::to("orders").partition(partition).value(value);
        producer.send(record).await.unwrap().await.unwrap().offset.unwrap()
    };
    (1..20).for_each(|partition| consumer.pause(("orders", partition)).unwrap());
    for partition in 0..20 {
        write(partition, &(100 + partition).to_string()).await;
    }
    assert_eq!(read(&mut consumer, 1).await, [100]);
    assert!(consumer.poll(Duration::from_millis(300)).await.unwrap().is_empty());
    (1..20).for_each(|partition| consumer.resume(("orders", partition)).unwrap());
    let mut numbers = read(&mut consumer, 19).await;
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(101..120));

    let offset = write(7, "777").await;
    assert_eq!(read(&mut consumer, 1).await, [777]);
    consumer.seek(("orders", 7), offset).unwrap();
    assert_eq!(read(&mut consumer, 1).await, [777]);

    // The new process does not know the session.
    let node = tokio::task::spawn_blocking(move || {
        node.restart();
        node
    });
    let node = node.await.unwrap();
    send(&client_of(&node), "orders", 200..300).await;
    let mut numbers = read(&mut consumer, 100).await;
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(200..300));
}

/// Three brokers in three racks. A broker that stands still keeps its partitions.
fn racks() -> Cluster {
    let extra = [
        ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
        ("broker.session.timeout.ms", "90000"),
    ];
    let mut cluster = Cluster::prepared(&[Target::from_env(); 3], &[Role::Combined; 3], Mode::KRAFT, &extra);
    (1..=3).for_each(|id| cluster.node(id).set("broker.rack", Some(&format!("rack-{id}"))));
    cluster.format();
    cluster.start_all();
    cluster
}

#[tokio::test]
async fn a_consumer_reads_from_the_replica_in_its_rack() {
    let cluster = tokio::task::spawn_blocking(racks).await.unwrap();
    let builder = Client::builder().bootstrap_servers(cluster.node(1).bootstrap());
    let client = builder.build().unwrap();
    client.admin().create_topics(&[NewTopic::new("orders", 1, 3)]).await.unwrap().all().unwrap();
    send(&client, "orders", 0..100).await;
    let topic = client.topic("orders").await.unwrap();
    let leader = topic.partitions[0].leader.unwrap();
    let near = leader % 3 + 1;
    let builder = Client::builder().bootstrap_servers(cluster.node(near as usize).bootstrap());
    let mut consumer = builder.client_rack(format!("rack-{near}")).build().unwrap().consumer().unwrap();
    consumer.assign([("orders", 0)]);
    consumer.seek(("orders", 0), 0).unwrap();
    assert!(read(&mut consumer, 100).await.into_iter().eq(0..100));

    cluster.node(leader as usize).freeze();
    consumer.seek(("orders", 0), 0).unwrap();
    let again = tokio::time::timeout(SOON, read(&mut consumer, 100)).await;
    cluster.node(leader as usize).thaw();
    assert!(again.expect("the leader is not needed").into_iter().eq(0..100));
}

#[tokio::test]
async fn a_leaderless_partition_does_not_block_the_others() {
    let cluster = tokio::task::spawn_blocking(|| {
        let mut cluster = racks();
        cluster.create_assigned(1, "orders", &[&[1], &[2], &[3]]);
        cluster.produce("orders", 0, "7");
        cluster.produce("orders", 1, "7");
        cluster.node_mut(3).stop();
        for broker in [1, 2] {
            cluster.wait_partition(broker, "orders", 2, |view| view.leader.is_none());
        }
        cluster
    });
    let cluster = cluster.await.unwrap();
    let mut consumer = client_of(cluster.node(1)).consumer().unwrap();
    consumer.assign((0..3).map(|partition| ("orders", partition)));
    (0..3).for_each(|partition| consumer.seek(("orders", partition), 0).unwrap());
    assert_eq!(read(&mut consumer, 2).await, [7, 7]);
}

#[tokio::test]
async fn a_recreated_topic_is_read_without_duplicates() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let reader = client_of(&node);
    reader.topic("orders").await.unwrap();
    client.admin().delete_topics(&["orders"]).await.unwrap().all().unwrap();
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..3).await;
    let mut consumer = reader.consumer().unwrap();
    consumer.assign([("orders", 0)]);
    consumer.seek(("orders", 0), 0).unwrap();
    assert_eq!(read(&mut consumer, 3).await, [0, 1, 2]);
    // Otherwise the next look at the cluster resets the position.
    assert_eq!(reader.topic("orders").await.unwrap().id, client.topic("orders").await.unwrap().id);
}
