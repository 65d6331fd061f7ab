//! Consumer groups with the classic and the consumer protocol: assignments, patterns, static members and rebalance
//! listeners.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use client::messages::{GroupId, HeartbeatRequest};
use client::{Client, ClientBuilder, Consumer, GroupProtocol, Rebalance, RebalanceListener, TopicPartition};
use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::until_async;
use tokio::sync::{Mutex, Notify};

use super::consumer::{number, read, send, settle};
use super::{client_of, create};

const PROTOCOLS: [GroupProtocol; 2] = [GroupProtocol::Classic, GroupProtocol::Consumer];

/// A node whose members hear of changes soon.
fn node() -> (Node, Client) {
    let extra = [
        ("group.consumer.min.heartbeat.interval.ms", "100"),
        ("group.consumer.heartbeat.interval.ms", "100"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let node = Node::fresh(Target::from_env(), &extra);
    let client = client_of(&node);
    (node, client)
}

fn builder(node: &Node, protocol: GroupProtocol, group: &str) -> ClientBuilder {
    let builder = Client::builder().bootstrap_servers(node.bootstrap()).group_id(group);
    let builder = builder.group_protocol(protocol).set("auto.offset.reset", "earliest").unwrap();
    match protocol {
        GroupProtocol::Classic => {
            let builder = builder.heartbeat_interval(Duration::from_millis(100));
            builder.set("partition.assignment.strategy", "cooperative-sticky").unwrap()
        }
        GroupProtocol::Consumer => builder,
    }
}

fn member(builder: ClientBuilder, topic: &str) -> Consumer {
    let mut consumer = builder.build().unwrap().consumer().unwrap();
    consumer.subscribe([topic]).unwrap();
    consumer
}

#[tokio::test]
async fn server_side_assignors_rebalance_without_redelivery() {
    let (node, client) = node();
    for assignor in ["", "range"] {
        let topic = format!("orders-{assignor}");
        create(&client, &topic, 4).await;
        send(&client, &topic, 0..100).await;
        let builder = builder(&node, GroupProtocol::Consumer, &topic).group_remote_assignor(assignor);
        let mut first = member(builder.clone(), &topic);
        read(&mut first, 100).await;
        // Neither of them may get a record again.
        let mut second = member(builder, &topic);
        assert_eq!(settle(&mut [&mut first, &mut second], 4).await, [2, 2]);
        let described = client.admin().describe_groups(&[&topic]).await.all().unwrap();
        assert_eq!((described[0].1.members.len(), described[0].1.epoch.is_some()), (2, true));
        send(&client, &topic, 100..200).await;
        let mut numbers = Vec::new();
        let poll_both = async || {
            for member in [&mut first, &mut second] {
                numbers.extend(member.poll(Duration::from_millis(20)).await.unwrap().iter().map(number));
            }
            numbers.len()
        };
        until_async("the members read the new records", poll_both, |count| *count >= 100).await;
        numbers.sort_unstable();
        assert!(numbers.into_iter().eq(100..200));
        first.close().await.unwrap();
        assert_eq!(settle(&mut [&mut second], 4).await, [4]);
        second.close().await.unwrap();
    }
}

#[tokio::test]
async fn commits_succeed_while_the_member_epoch_changes() {
    let (node, client) = node();
    create(&client, "orders", 4).await;
    let builder = builder(&node, GroupProtocol::Consumer, "billing").enable_auto_commit(false);
    let mut first = member(builder.clone(), "orders");
    assert_eq!(settle(&mut [&mut first], 4).await, [4]);
    let mut second = member(builder, "orders");
    let joining = tokio::spawn(async move {
        settle(&mut [&mut second], 2).await;
        second
    });
    let mut offset = 0;
    let commit = async || {
        assert!(first.poll(Duration::from_millis(1)).await.unwrap().is_empty());
        let Some(partition) = first.assignment().next().cloned() else { return (0, joining.is_finished()) };
        offset += 1;
        first.commit_offsets([(&partition, offset)]).await.unwrap();
        let committed = client.admin().committed("billing", None).await.unwrap();
        assert_eq!(committed[&partition].offset, offset);
        (first.assignment().count(), joining.is_finished())
    };
    until_async("the second member joins", commit, |(owned, has_joined)| *owned < 4 && *has_joined).await;
    joining.await.unwrap();
}

#[tokio::test]
async fn commit_succeeds_for_partitions_that_a_cooperative_rebalance_is_about_to_revoke() {
    let (node, client) = node();
    create(&client, "orders", 4).await;
    send(&client, "orders", 0..100).await;
    let builder = builder(&node, GroupProtocol::Classic, "billing").enable_auto_commit(false);
    let mut first = member(builder.clone(), "orders");
    read(&mut first, 100).await;

    // The first member rejoins in the background, while its application is still processing the records.
    let mut second = member(builder, "orders");
    let generation = async || {
        assert!(second.poll(Duration::from_millis(20)).await.unwrap().is_empty());
        second.credentials().generation
    };
    let before = first.credentials().generation;
    until_async("the group has a new generation", generation, |generation| *generation > before).await;

    first.commit().await.unwrap();
    let committed = client.admin().committed("billing", None).await.unwrap();
    assert_eq!(committed.values().map(|committed| committed.offset).sum::<i64>(), 100);
    assert_eq!(settle(&mut [&mut first, &mut second], 4).await, [2, 2]);
}

#[tokio::test]
async fn a_static_member_gets_its_partitions_back_after_a_restart() {
    let (node, client) = node();
    for protocol in PROTOCOLS {
        let group = format!("{protocol:?}");
        create(&client, &group, 4).await;
        let named = |name: &str| member(builder(&node, protocol, &group).group_instance_id(name), &group);
        let (mut first, mut second) = (named("first"), named("second"));
        assert_eq!(settle(&mut [&mut first, &mut second], 4).await, [2, 2]);
        let owned = |consumer: &Consumer| consumer.assignment().cloned().collect::<BTreeSet<_>>();
        let before = [owned(&first), owned(&second)];
        first.close().await.unwrap();
        let mut first = named("first");
        assert_eq!(settle(&mut [&mut first, &mut second], 4).await, [2, 2], "{group}");
        assert_eq!([owned(&first), owned(&second)], before, "{group}");
    }
}

#[tokio::test]
async fn a_restarted_static_leader_notices_new_partitions() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let builder = builder(&node, GroupProtocol::Classic, "billing")
        .partition_assignment_strategy(client::Strategies(vec![client::Assignor::Range]))
        .group_instance_id("leader")
        .metadata_max_age(Duration::from_millis(100));
    let mut leader = member(builder.clone(), "orders");
    assert_eq!(settle(&mut [&mut leader], 1).await, [1]);
    let generation = leader.credentials().generation;
    leader.close().await.unwrap();

    let mut leader = member(builder, "orders");
    assert_eq!(settle(&mut [&mut leader], 1).await, [1]);
    assert_eq!(leader.credentials().generation, generation, "the restart causes no rebalance");

    client.admin().create_partitions("orders", 3, None).await.unwrap();
    assert_eq!(settle(&mut [&mut leader], 3).await, [3]);
}

#[tokio::test]
async fn max_poll_interval_is_enforced_with_both_protocols() {
    let (node, client) = node();
    for protocol in PROTOCOLS {
        let group = format!("{protocol:?}");
        create(&client, &group, 2).await;
        let builder = builder(&node, protocol, &group).max_poll_interval(Duration::from_millis(700));
        let [mut busy, mut idle] = [(); 2].map(|()| member(builder.clone(), &group));
        assert_eq!(settle(&mut [&mut busy, &mut idle], 2).await, [1, 1], "{group}");
        assert_eq!(settle(&mut [&mut busy], 2).await, [2], "{group}");
        assert_eq!(settle(&mut [&mut busy, &mut idle], 2).await, [1, 1], "{group}");
    }
}

#[tokio::test]
async fn a_pattern_subscription_matches_existing_and_new_topics() {
    let (node, client) = node();
    for (protocol, prefix) in PROTOCOLS.into_iter().zip(["old", "new"]) {
        create(&client, &format!("{prefix}-eu"), 1).await;
        create(&client, &format!("{prefix}er"), 1).await;
        let builder = builder(&node, protocol, prefix).metadata_max_age(Duration::from_millis(300));
        let mut consumer = builder.build().unwrap().consumer().unwrap();
        assert!(consumer.subscribe_pattern("(").is_err());
        consumer.subscribe_pattern(&format!("{prefix}-[a-z]+")).unwrap();
        assert_eq!(settle(&mut [&mut consumer], 1).await, [1]);
        create(&client, &format!("{prefix}-us"), 2).await;
        // A broker looks for new topics at most every ten seconds.
        assert_eq!(settle(&mut [&mut consumer], 3).await, [3], "{protocol:?}");
        consumer.subscribe([format!("{prefix}er")]).unwrap();
        settle(&mut [&mut consumer], 1).await;
        assert!(consumer.assignment().eq([&TopicPartition::new(format!("{prefix}er"), 0)]));
    }
}

/// Writes down what it hears.
#[derive(Clone, Default)]
struct Diary {
    lines: Arc<Mutex<Vec<String>>>,
    /// Where to begin in new partitions.
    start: Option<i64>,
    /// `revoked` ends when it hears this.
    permission: Option<Arc<Notify>>,
}

impl Diary {
    async fn write(&self, what: &str, rebalance: &Rebalance) {
        self.lines.lock().await.push(format!("{what} {}", rebalance.partitions().count()));
    }
}

impl RebalanceListener for Diary {
    async fn assigned(&mut self, rebalance: &Rebalance) {
        self.write("assigned", rebalance).await;
        if let Some(start) = self.start {
            rebalance.partitions().for_each(|partition| rebalance.seek(partition, start));
        }
    }

    async fn revoked(&mut self, rebalance: &Rebalance) {
        self.write("revoked", rebalance).await;
        if let Some(permission) = &self.permission {
            permission.notified().await;
        }
        rebalance.commit().await.unwrap();
    }

    async fn lost(&mut self, rebalance: &Rebalance) {
        self.write("lost", rebalance).await;
    }
}

#[tokio::test]
async fn a_rebalance_waits_for_the_revoked_callback() {
    let (node, client) = node();
    for protocol in PROTOCOLS {
        let group = format!("{protocol:?}");
        create(&client, &group, 2).await;
        send(&client, &group, 0..50).await;
        let builder = builder(&node, protocol, &group).enable_auto_commit(false);
        let permission = Arc::new(Notify::new());
        let diary = Diary { permission: Some(permission.clone()), ..Diary::default() };
        let mut first = member(builder.clone(), &group);
        first.listen(diary.clone());
        read(&mut first, 50).await;
        let mut second = member(builder, &group);
        let poll = async || {
            first.poll(Duration::from_millis(10)).await.unwrap();
            diary.lines.lock().await.clone()
        };
        until_async("the listener hears of the revocation", poll, |lines| lines.len() >= 2).await;
        for _ in 0..20 {
            for member in [&mut first, &mut second] {
                assert!(member.poll(Duration::from_millis(10)).await.unwrap().is_empty());
            }
            assert_eq!(second.assignment().count(), 0, "{group}: the listener has not returned");
        }
        permission.notify_one();
        assert_eq!(settle(&mut [&mut first, &mut second], 2).await, [1, 1], "{group}");
        permission.notify_one();
        first.close().await.unwrap();
        assert_eq!(*diary.lines.lock().await, ["assigned 2", "revoked 1", "revoked 1"], "{group}");
        assert_eq!(settle(&mut [&mut second], 2).await, [2], "{group}");
    }
}

#[tokio::test]
async fn a_rebalance_listener_can_seek_and_is_notified_of_lost_partitions() {
    let (node, client) = node();
    for protocol in PROTOCOLS {
        let group = format!("{protocol:?}");
        create(&client, &group, 1).await;
        send(&client, &group, 0..50).await;
        let builder = builder(&node, protocol, &group).max_poll_interval(Duration::from_millis(700));
        let diary = Diary { start: Some(45), ..Diary::default() };
        let mut consumer = member(builder, &group);
        consumer.listen(diary.clone());
        assert!(read(&mut consumer, 5).await.into_iter().eq(45..50), "{group}");
        let state = async || client.admin().describe_groups(&[&group]).await.all().unwrap().remove(0).1.state;
        until_async("the member that does not poll leaves", state, |state| state == "Empty").await;
        assert!(matches!(consumer.recv().await, Err(client::Error::Stuck { offset: 49, .. })), "{group}");
        assert!(read(&mut consumer, 5).await.into_iter().eq(45..50), "{group}");
        assert_eq!(*diary.lines.lock().await, ["assigned 1", "lost 1", "assigned 1"], "{group}");
        consumer.unsubscribe();
        consumer.close().await.unwrap();
        assert_eq!(diary.lines.lock().await.last().unwrap(), "revoked 1", "{group}");
    }
}

#[tokio::test]
async fn a_member_keeps_retrying_join_group_while_the_cluster_is_down() {
    let (mut node, client) = node();
    create(&client, "orders", 1).await;
    send(&client, "orders", 0..1).await;
    node.stop();
    let short = Duration::from_millis(100);
    let builder = builder(&node, GroupProtocol::Classic, "billing").max_poll_interval(10 * short);
    let mut consumer = member(builder.default_api_timeout(10 * short).request_timeout(10 * short), "orders");
    // Longer than all attempts of one JoinGroup.
    assert!(consumer.poll(120 * short).await.unwrap().is_empty());
    node.start();
    assert_eq!(read(&mut consumer, 1).await, [0]);
}

#[tokio::test]
async fn a_member_moves_to_the_new_coordinator_when_the_old_one_hangs() {
    let extra = [
        ("broker.session.timeout.ms", "2000"),
        ("broker.heartbeat.interval.ms", "200"),
        ("offsets.topic.replication.factor", "3"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.min.session.timeout.ms", "1000"),
    ];
    let roles = [Role::Controller, Role::Broker, Role::Broker, Role::Broker];
    let cluster = Cluster::start(Target::from_env(), &roles, Mode::KRAFT, &extra);
    let client = client_of(cluster.node(cluster.brokers()[0]));
    create(&client, "orders", 2).await;
    let request = |_| HeartbeatRequest::default().with_group_id(GroupId(text("billing")));
    let silent = client.call_as(client::Target::Group("billing"), request).await.unwrap().node.id as usize;
    let other = cluster.brokers().into_iter().find(|id| *id != silent).unwrap();
    let member_at = |id| {
        let builder = builder(cluster.node(id), GroupProtocol::Classic, "billing");
        let builder = builder.session_timeout(Duration::from_secs(2)).request_timeout(Duration::from_secs(3));
        member(builder.socket_connection_setup_timeout(Duration::from_secs(1)), "orders")
    };
    let mut first = member_at(silent);
    settle(&mut [&mut first], 2).await;
    cluster.node(silent).freeze();
    // Only the new coordinator can tell the first member of the second.
    assert_eq!(settle(&mut [&mut first, &mut member_at(other)], 2).await, [1, 1]);
}

#[tokio::test]
async fn unsubscribe_releases_partitions_without_another_poll() {
    let (node, client) = node();
    for protocol in PROTOCOLS {
        let group = format!("{protocol:?}");
        create(&client, &group, 1).await;
        send(&client, &group, 0..2).await;
        let mut first = member(builder(&node, protocol, &group), &group);
        assert_eq!(read(&mut first, 2).await, [0, 1]);
        first.unsubscribe();
        let mut second = member(builder(&node, protocol, &group), &group);
        assert_eq!(read(&mut second, 1).await, [1], "{group}");
    }
}
