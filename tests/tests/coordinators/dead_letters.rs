//! Dead-letter queues of share groups (KIP-1191).

use client::{Acknowledge, Client, ShareConsumer};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::Wire;
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches};

const GROUP: (i8, &str) = (32, "workers");
const QUEUE: &str = "dlq.work";

/// A controller and two brokers. The group has its state on broker 2, which also has the records.
fn cluster(queue_on: Option<usize>) -> Cluster {
    let extra = [
        ("offsets.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("errors.deadletterqueue.auto.create.topics.enable", "true"),
    ];
    let roles = [Role::Controller, Role::Broker, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, Mode::KRAFT, &extra);
    (1..=3).for_each(|id| cluster.node(id).format_as(&["--release-version", "4.4"]));
    cluster.start_all();
    for internal in ["__consumer_offsets", "__share_group_state"] {
        cluster.create_assigned(2, internal, &[&[2]]);
    }
    cluster.create_assigned(2, "work", &[&[2]]);
    let mut wire = cluster.wire(2);
    if let Some(broker) = queue_on {
        cluster.create_assigned(2, QUEUE, &[&[broker]]);
        assert_eq!(
            wire.set_config((2, QUEUE), "errors.deadletterqueue.group.enable", Some("true")),
            ErrorCode::NONE
        );
    }
    for (key, value) in [
        ("share.auto.offset.reset", "earliest"),
        ("share.delivery.count.limit", "2"),
        ("errors.deadletterqueue.topic.name", QUEUE),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ] {
        assert_eq!(wire.set_config(GROUP, key, Some(value)), ErrorCode::NONE, "{key}");
    }
    cluster
}

fn member(cluster: &Cluster) -> ShareConsumer {
    let client = Client::builder().bootstrap_servers(cluster.node(2).bootstrap()).group_id(GROUP.1).build();
    client.expect("a client").share_consumer(["work"]).expect("a member")
}

/// A member does with each record what its value says, until it has had so many deliveries.
async fn work(cluster: &Cluster, values: &[&str], deliveries: usize) {
    for value in values {
        cluster.produce("work", 0, value);
    }
    let mut member = member(cluster);
    for _ in 0..deliveries {
        let shared = tokio::time::timeout(WAIT_TIMEOUT, member.recv())
            .await
            .expect("a record in time")
            .expect("a record");
        let how = match shared.record.value.as_deref() {
            Some(b"reject") => Acknowledge::Reject,
            Some(b"release") => Acknowledge::Release,
            _ => Acknowledge::Accept,
        };
        member.acknowledge(&shared, how);
    }
    member.close().await.expect("the member leaves");
}

/// The value and the headers of each letter, once there are `count`.
fn letters(cluster: &Cluster, count: usize) -> Vec<String> {
    let read = || {
        let leader =
            cluster.wait_partition(2, QUEUE, 0, |view| view.leader.is_some()).leader.expect("waited for");
        let (_, _, bytes) = cluster.wire(leader).fetch(QUEUE, 0, 0, 1 << 20).expect("an answer to Fetch");
        let mut letters = Vec::new();
        for batch in batches(&bytes) {
            for record in batch.expect("a batch").open_records(1 << 20, &mut Vec::new()).expect("its records")
            {
                let record = record.expect("a record");
                let texts = record.value.into_iter().chain(record.headers.filter_map(|header| header.value));
                letters.push(texts.map(String::from_utf8_lossy).collect::<Vec<_>>().join("|"));
            }
        }
        letters
    };
    until_value(&format!("{count} dead-letter records arrive"), read, |letters| letters.len() >= count)
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_are_rejected_or_over_the_delivery_limit_reach_the_dead_letter_topic() {
    for queue_on in [Some(2), Some(3), None] {
        let cluster = cluster(queue_on);
        work(&cluster, &["accept", "reject", "release"], 4).await;
        let expected = [
            "reject|work|0|1|workers|1|Offset rejected by client.",
            "release|work|0|2|workers|2|Offset delivery count exceeded the threshold.",
        ];
        assert_eq!(letters(&cluster, 2), expected, "{queue_on:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_dead_letter_record_survives_a_broker_crash() {
    let mut cluster = cluster(Some(3));
    cluster.node_mut(3).stop();
    work(&cluster, &["reject"], 1).await;
    cluster.node_mut(2).kill();
    cluster.node_mut(2).start();
    cluster.node_mut(3).start();
    // The rejected record is not delivered again.
    work(&cluster, &["accept"], 1).await;
    assert_eq!(letters(&cluster, 1), ["reject|work|0|0|workers|1|Offset rejected by client."]);
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letter_records_are_not_written_to_a_topic_that_has_not_enabled_them() {
    let cluster = cluster(Some(2));
    assert_eq!(
        cluster.wire(2).set_config((2, QUEUE), "errors.deadletterqueue.group.enable", None),
        ErrorCode::NONE
    );
    work(&cluster, &["reject"], 1).await;
    let says_why = |line: &str| line.contains("needs errors.deadletterqueue.group.enable=true").then_some(());
    cluster.node(2).output().wait(0, WAIT_TIMEOUT, says_why).expect("a warning");
    assert!(letters(&cluster, 0).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_topic_that_cannot_be_created_does_not_block_the_group() {
    let cluster = cluster(None);
    cluster.create_assigned(2, "dlq_work", &[&[2]]);
    work(&cluster, &["reject"], 1).await;
    let says_why = |line: &str| line.contains("cannot be created: INVALID_TOPIC_EXCEPTION").then_some(());
    cluster.node(2).output().wait(0, WAIT_TIMEOUT, says_why).expect("a warning");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_the_dead_letter_topic_refuses_does_not_fail_the_others() {
    let cluster = cluster(Some(2));
    assert_eq!(cluster.wire(2).set_config((2, QUEUE), "cleanup.policy", Some("compact")), ErrorCode::NONE);
    let mut batch = BatchBuilder::new(0);
    for key in [Some(&b"a"[..]), None, Some(b"c")] {
        batch.push_pair(0, key, Some(b"reject"));
    }
    let produced = cluster.wire(2).produce("work", 0, batch.build().freeze()).expect("a response");
    assert_eq!(produced.0, ErrorCode::NONE);
    work(&cluster, &[], 3).await;
    let expected =
        [0, 2].map(|offset| format!("reject|work|0|{offset}|workers|1|Offset rejected by client."));
    assert_eq!(letters(&cluster, 2), expected);
}

#[test]
fn a_dead_letter_topic_cannot_be_configured_while_the_feature_is_off() {
    let node = Node::fresh(Target::Ours, &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(
        wire.set_config(GROUP, "errors.deadletterqueue.topic.name", Some(QUEUE)),
        ErrorCode::INVALID_CONFIG
    );
    assert_eq!(wire.set_config(GROUP, "streams.num.warmup.replicas", Some("1")), ErrorCode::NONE);
}

#[test]
fn dead_letter_topic_needs_a_valid_name() {
    let node = Node::prepared(Target::Ours, &[]);
    node.format_as(&["--standalone", "--release-version", "4.4"]);
    let node = node.started();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    let mut set = |name| wire.set_config(GROUP, "errors.deadletterqueue.topic.name", Some(name));
    assert_eq!(
        [set("dlq.a b"), set(QUEUE), set("")],
        [ErrorCode::INVALID_CONFIG, ErrorCode::NONE, ErrorCode::NONE]
    );
}
