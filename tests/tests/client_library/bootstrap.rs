//! A client that has reached the cluster once does not depend on its bootstrap broker.

use client::{Client, Record};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::{Target, WAIT_TIMEOUT};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread")]
async fn clients_keep_working_after_the_bootstrap_broker_dies() {
    let mut cluster = Cluster::start(Target::from_env(), &[Role::Combined, Role::Broker], Mode::KRAFT, &[]);
    for topic in ["orders", "__consumer_offsets"] {
        cluster.create_assigned(1, topic, &[&[1]]);
    }
    cluster.produce("orders", 0, "one");
    let bootstrap = cluster.node(2).bootstrap();
    let client = |group: &str, protocol: &str| {
        let builder = Client::builder().bootstrap_servers(&bootstrap).group_id(group);
        builder
            .set("group.protocol", protocol)
            .unwrap()
            .set("auto.offset.reset", "earliest")
            .unwrap()
            .build()
            .unwrap()
    };
    let join = async |client: &Client| {
        let mut consumer = client.consumer().unwrap();
        consumer.subscribe(["orders"]).unwrap();
        timeout(WAIT_TIMEOUT, consumer.recv()).await.unwrap().unwrap();
        consumer
    };
    let mut consumers = vec![join(&client("a", "classic")).await, join(&client("b", "consumer")).await];
    let later = [client("c", "classic"), client("d", "consumer")];
    later[0].admin().list_topics().await.unwrap();
    later[1].admin().describe_cluster().await.unwrap();
    cluster.node_mut(2).kill();

    for client in &later {
        consumers.push(join(client).await);
    }
    for consumer in consumers {
        consumer.close().await.unwrap();
    }
    for (id, group) in later[0].admin().describe_groups(&["a", "b", "c", "d"]).await.all().unwrap() {
        assert!(group.members.is_empty(), "{id}: {group:?}");
    }
    let producer = later[1].producer().unwrap();
    producer.send(Record::to("orders").value("two")).await.unwrap().await.unwrap();
}
