//! Behavior of share groups that Apache Kafka corrected between 4.0 and 4.4 (`tests/compat/upstream/share.md`).
#![allow(clippy::unwrap_used, reason = "a test")]

mod member;

use std::time::Duration;

use minikafka_tests::cluster::text;
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::{until, wait_for};
use minikafka_tests::wire::name;
use protocol::messages::create_partitions_request::CreatePartitionsTopic;
use protocol::messages::read_share_group_state_request::{PartitionData, ReadStateData};
use protocol::messages::share_groups::share_fetch::ForgottenTopic;
use protocol::messages::{
    CreatePartitionsRequest, FindCoordinatorRequest, GroupId, ReadShareGroupStateRequest, ShareFetchRequest,
    ShareGroupDescribeRequest,
};
use protocol::{ErrorCode, base64_id};

use self::member::{Group, Member};

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const MAX_SESSIONS: usize = 30;

fn start_node() -> Node {
    let limit = MAX_SESSIONS.to_string();
    let settings = [
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("group.share.assignment.interval.ms", "0"),
        ("group.share.max.assignment.interval.ms", "600000"),
        ("group.share.max.size", &limit),
        ("group.share.max.share.sessions", &limit),
    ];
    let node = Node::fresh(Target::from_env(), &settings);
    Group::new(&node, "first", 1).wire().create_by_metadata("__consumer_offsets");
    node
}

/// The scenarios share a node, because Apache Kafka takes long to start.
#[test]
fn share_groups_behave_as_in_kafka_4_4() {
    let mut node = start_node();
    let scenarios = [
        an_added_partition_is_read_from_its_start,
        partitions_are_shared_evenly,
        each_topic_is_shared_among_its_subscribers,
        a_delayed_assignment_follows_the_subscription,
        a_member_can_rejoin_with_epoch_0,
        ids_and_epochs_are_validated,
        a_partition_can_be_acknowledged_and_forgotten_at_once,
        a_fetch_for_nothing_returns_at_once_without_records,
        the_record_lock_limit_holds_within_a_batch,
        a_disconnected_member_releases_only_its_own_records,
        a_final_delivery_does_not_hold_back_other_partitions,
        lag_is_known_after_a_reset,
    ];
    std::thread::scope(|scope| {
        for scenario in scenarios {
            let node = &node;
            scope.spawn(move || scenario(node));
        }
    });
    a_restart_resumes_within_a_batch_and_applies_new_bounds(&mut node);
    a_fetch_over_the_session_limit_waits(&node);
}

fn an_added_partition_is_read_from_its_start(node: &Node) {
    let group = Group::new(node, "grows", 1);
    group.set("share.auto.offset.reset", "latest");
    group.produce(0, 3);
    let mut member = group.join("a");
    let topic =
        CreatePartitionsTopic::default().with_name(name(group.id)).with_count(2).with_assignments(None);
    member
        .wire
        .call(3, &CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000))
        .unwrap();
    group.produce(1, 10);
    wait_for("the new partition", || member.heartbeat(&[group.id]) == 2);
    assert_eq!(member.fetch(&[0, 1], 100), [(1, 0, 9, 1)]);
}

fn partitions_are_shared_evenly(node: &Node) {
    let group = Group::new(node, "even", 4);
    let check = |members: &mut Vec<Member<'_>>| {
        let counts: Vec<_> = members.iter_mut().map(|member| member.heartbeat(&[group.id])).collect();
        assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
        let readers = [0, 1, 2, 3].map(|index| {
            members.iter().filter(|member| member.assigned.contains(&(group.topic, index))).count()
        });
        assert!(!readers.contains(&0), "{readers:?}");

        // Apache Kafka sometimes gives one partition fewer members than the others.
        if Target::from_env() == Target::Ours {
            assert_eq!(readers, [members.len().div_ceil(4); 4], "{} members", members.len());
        }
    };
    let mut members = Vec::new();
    for number in 0..8 {
        members.push(group.join(&format!("member-{}", number * 4)));
        check(&mut members);
    }
    while members.len() > 1 {
        let mut leaving = members.remove(0);
        leaving.epoch = -1;
        leaving.heartbeat(&[]);
        check(&mut members);
    }
}

fn each_topic_is_shared_among_its_subscribers(node: &Node) {
    let (group, other) = (Group::new(node, "mixed", 4), Group::new(node, "mixed-other", 6));
    let mut both = group.member("both");
    wait_for("both topics", || both.heartbeat(&[group.id, other.id]) == 10);
    let one = group.join("one");
    assert_eq!((one.assigned.len(), both.heartbeat(&[group.id, other.id])), (2, 8));
    assert!(one.assigned.is_disjoint(&both.assigned));
}

fn a_delayed_assignment_follows_the_subscription(node: &Node) {
    let (group, other) = (Group::new(node, "delayed", 1), Group::new(node, "delayed-other", 1));
    let epochs = || {
        let request = ShareGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(group.id))]);
        let described = group.wire().call(1, &request).unwrap().groups.remove(0);
        (described.group_epoch, described.assignment_epoch)
    };
    let mut member = group.join("a");
    let epoch = member.epoch;
    group.set("share.assignment.interval.ms", "600000");
    assert_eq!(member.heartbeat(&[other.id]), 0, "the old topic is revoked at once");
    wait_for("the state of the new topic", || tool(node, "--describe --group delayed").contains(other.id));
    assert_eq!(member.heartbeat(&[other.id]), 0);
    assert_eq!(epochs(), (epoch + 1, epoch));
    member.epoch = -1;
    member.heartbeat(&[]);
    assert_eq!(epochs(), (epoch + 2, epoch + 2));
    assert_eq!(group.member("b").heartbeat(&[other.id]), 1, "the first member does not wait");
}

fn a_member_can_rejoin_with_epoch_0(node: &Node) {
    let group = Group::new(node, "rejoins", 2);
    let mut member = group.member("a");
    assert_eq!((member.heartbeat(&["missing"]), member.epoch), (0, 2));
    group.join("a");
    assert_eq!(group.member("a").heartbeat(&[group.id]), 2);
}

fn ids_and_epochs_are_validated(node: &Node) {
    let group = Group::new(node, "validated", 1);
    let mut wire = group.join("a").wire;
    let key = text(&format!("team:billing:{}:0", base64_id(group.topic)));
    let request = FindCoordinatorRequest::default().with_key_type(2).with_coordinator_keys(vec![key]);
    assert_eq!(wire.call(6, &request).unwrap().coordinators[0].error_code, 0);
    for (length, error) in [(36, ErrorCode::NONE), (37, ErrorCode::INVALID_REQUEST)] {
        let request = group.member(&"m".repeat(length)).request(&[0], 1);
        assert_eq!(ErrorCode(wire.call(2, &request).unwrap().error_code), error);
    }
    let partitions = vec![PartitionData::default().with_leader_epoch(-1)];
    let topic = ReadStateData::default().with_topic_id(group.topic).with_partitions(partitions);
    let request =
        ReadShareGroupStateRequest::default().with_group_id(text(group.id)).with_topics(vec![topic]);
    assert_eq!(
        ErrorCode(wire.call(0, &request).unwrap().results[0].partitions[0].error_code),
        ErrorCode::INVALID_REQUEST
    );
}

fn a_partition_can_be_acknowledged_and_forgotten_at_once(node: &Node) {
    let group = Group::new(node, "forgets", 2);
    let mut member = group.join("a");
    group.produce(0, 2);
    assert_eq!(member.fetch(&[0, 1], 1), [(0, 0, 0, 1)]);
    let mut request = member.acknowledgement(0, 0, ACCEPT);
    request.forgotten_topics_data.push(ForgottenTopic { topic_id: group.topic, partitions: vec![0] });
    member.send(&request);
    group.produce(1, 1);
    assert_eq!(member.fetch(&[], 10), [(1, 0, 0, 1)]);
}

fn a_fetch_for_nothing_returns_at_once_without_records(node: &Node) {
    let group = Group::new(node, "nothing", 1);
    let mut member = group.join("a");
    group.produce(0, 2);
    assert_eq!(member.fetch(&[0], 1), [(0, 0, 0, 1)]);

    for (max_records, max_bytes) in [(1, 0), (0, i32::MAX), (-1, i32::MAX)] {
        let request = member.request(&[], max_records);
        assert_eq!(member.send(&ShareFetchRequest { max_bytes, max_wait_ms: 600_000, ..request }), []);
    }

    assert_eq!(member.fetch(&[0], 1), [(0, 1, 1, 1)]);
}

fn the_record_lock_limit_holds_within_a_batch(node: &Node) {
    let group = Group::new(node, "limited", 1);
    group.set("share.partition.max.record.locks", "100");
    let mut member = group.join("a");
    (0..30).for_each(|_| group.produce(0, 7));
    assert_eq!(member.fetch(&[0], 500), [(0, 0, 99, 1)]);
    member.acknowledge(10, 19, RELEASE);
    assert_eq!(member.fetch(&[0], 10), [(0, 10, 19, 2)]);
    // The acknowledgement makes room for the fetch that carries it.
    let request = ShareFetchRequest {
        max_records: 5,
        batch_size: 5,
        max_wait_ms: 600_000,
        ..member.acknowledgement(0, 99, ACCEPT)
    };
    assert_eq!(member.send(&request), [(0, 100, 104, 1)]);
}

fn a_disconnected_member_releases_only_its_own_records(node: &Node) {
    let group = Group::new(node, "disconnects", 1);
    group.set("share.record.lock.duration.ms", "60000");
    let (mut stays, mut leaves) = (group.join("a"), group.join("b"));
    group.produce(0, 6);
    assert_eq!(stays.fetch(&[0], 3), [(0, 0, 2, 1)]);
    assert_eq!(leaves.fetch(&[0], 3), [(0, 3, 5, 1)]);
    drop(leaves);
    assert_eq!(stays.fetch(&[0], 10), [(0, 3, 5, 2)]);
}

fn a_final_delivery_does_not_hold_back_other_partitions(node: &Node) {
    let group = Group::new(node, "final", 2);
    group.set("share.delivery.count.limit", "3");
    let mut member = group.join("a");
    group.produce(1, 1);
    assert_eq!(member.fetch(&[0, 1], 10), [(1, 0, 0, 1)]);
    group.produce(0, 2);
    for delivery in [1, 2] {
        assert_eq!(member.fetch(&[], 10), [(0, 0, 1, delivery)]);
        member.acknowledge(0, 1, RELEASE);
    }
    group.produce(1, 2);
    assert_eq!(member.fetch(&[], 10), [(0, 0, 0, 3), (1, 1, 2, 1)]);
}

#[test]
fn a_waiting_share_fetch_returns_when_the_broker_stops_leading_the_partition() {
    // A single node loses a leadership only with the topic, and Apache Kafka 4.4 keeps the fetch waiting in that case.
    Need::Minikafka.require();
    let node = start_node();
    let group = Group::new(&node, "deleted", 1);
    let mut member = group.join("a");
    group.produce(0, 1);
    member.fetch(&[0], 1);
    let request = ShareFetchRequest { max_wait_ms: 600_000, ..member.request(&[], 1) };
    let id = member.wire.send(2, &request).unwrap();
    assert!(!member.wire.is_answered(Duration::from_millis(100)).unwrap());
    group.wire().delete_topic(group.id).unwrap();
    member.wire.receive::<ShareFetchRequest>(2, id).expect("a response before the maximum wait");
}

/// The output of `kafka-share-groups`, with single spaces between the words.
fn tool(node: &Node, arguments: &str) -> String {
    let line = format!("--bootstrap-server {} {arguments}", node.bootstrap());
    let output = run_ours("kafka-share-groups", &Vec::from_iter(line.split(' ')), "").text;
    Vec::from_iter(output.split_whitespace()).join(" ")
}

fn lag_is_known_after_a_reset(node: &Node) {
    let group = Group::new(node, "lags", 1);
    group.produce(0, 10);
    let described = || tool(node, "--describe --group lags");
    tool(node, "--reset-offsets --group lags --topic lags --to-offset 3 --execute");
    assert_eq!(described(), "GROUP TOPIC PARTITION START-OFFSET LAG lags lags 0 3 7");
    let mut member = group.join("a");
    assert_eq!(member.fetch(&[0], 10), [(0, 3, 9, 1)]);
    member.acknowledge(5, 6, ACCEPT);
    assert_eq!(described(), "GROUP TOPIC PARTITION START-OFFSET LAG lags lags 0 3 5");
}

fn a_fetch_over_the_session_limit_waits(node: &Node) {
    let (group, mut members) = (Group::new(node, "crowded", 1), Vec::new());
    let open = |id: &str, max_wait_ms| {
        let mut member = group.member(id);
        let request = ShareFetchRequest { max_wait_ms, ..member.request(&[], 1) };
        (member.wire.send(2, &request).unwrap(), member.wire)
    };
    for number in 0..=MAX_SESSIONS {
        let expected =
            if number < MAX_SESSIONS { ErrorCode::NONE } else { ErrorCode::SHARE_SESSION_LIMIT_REACHED };
        members.push(until(expected.name(), || {
            let (id, mut wire) = open(&number.to_string(), 1);
            (wire.receive::<ShareFetchRequest>(2, id).unwrap().error_code == expected.code()).then_some(wire)
        }));
    }
    assert!(!open("late", 600_000).1.is_answered(Duration::from_millis(200)).unwrap());
}

fn a_restart_resumes_within_a_batch_and_applies_new_bounds(node: &mut Node) {
    let group = Group::new(node, "restarts", 1);
    group.set("share.record.lock.duration.ms", "60000");
    let mut member = group.join("a");
    group.produce(0, 100);
    assert_eq!(member.fetch(&[0], 10), [(0, 0, 9, 1)]);
    member.acknowledge(0, 2, ACCEPT);
    member.acknowledge(5, 9, ACCEPT);
    node.kill();
    node.set("group.share.max.record.lock.duration.ms", Some("40000"));
    node.start();
    let mut member = group.join("b");
    for (first, last) in [(3, 4), (10, 11), (12, 13)] {
        assert_eq!(member.fetch(&[0], 2), [(0, first, last, 1)]);
        member.acknowledge(first, last, ACCEPT);
    }
    let request = member.request(&[], 1);
    assert_eq!(member.wire.call(2, &request).unwrap().acquisition_lock_timeout_ms, 40_000);
}
