//! How a new high watermark reaches the consumers of a follower, without using up the fetch that replicates.

use std::time::Duration;

use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::node::Target;
use minikafka_tests::wait::{wait_for, within};
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use protocol::messages::{BrokerId, FetchRequest};

const TOPIC: &str = "near";

minikafka_tests::in_both_modes!(
    a_consumer_of_a_follower_gets_a_record_as_soon_as_it_is_committed,
    a_follower_that_has_lost_its_leader_sends_its_consumers_back,
);

/// Broker 1 leads, and no long poll of a follower ends by itself within a consumer's wait.
fn cluster(mode: Mode) -> Cluster {
    let settings = [
        ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
        ("replica.fetch.wait.max.ms", "25000"),
        ("broker.session.timeout.ms", "60000"),
    ];
    let roles = [Role::Combined, Role::Broker, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, mode, &settings);
    (1..=3).for_each(|id| cluster.node(id).set("broker.rack", Some(&format!("rack-{id}"))));
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, TOPIC, &[&[1, 2, 3]]);
    cluster.produce(TOPIC, 0, "first");
    cluster
}

fn consumer_fetch(offset: i64) -> FetchRequest {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1_000);
    let topic = FetchTopic::default().with_topic(name(TOPIC)).with_partitions(vec![partition]);
    FetchRequest::default().with_max_wait_ms(10_000).with_min_bytes(1).with_topics(vec![topic])
}

fn high_watermark(wire: &mut Wire, version: i16, correlation_id: i32) -> i64 {
    let response = wire.receive::<FetchRequest>(version, correlation_id).expect("a response");
    response.responses[0].partitions[0].high_watermark
}

fn a_consumer_of_a_follower_gets_a_record_as_soon_as_it_is_committed(mode: Mode) {
    let cluster = cluster(mode);
    let (mut writer, mut readers) = (cluster.wire(1), [2, 3].map(|id| cluster.wire(id)));

    for offset in 1..100 {
        // Consumers come before the record or after it, and sometimes not at all.
        let mut fetch =
            || readers.each_mut().map(|reader| reader.send(12, &consumer_fetch(offset)).expect("it is sent"));
        let early = (offset % 5 == 0).then(&mut fetch);
        let written = writer.produce(TOPIC, 0, batch(&["value"])).expect("a response");
        assert_eq!(written, (ErrorCode::NONE, offset));
        let late = (offset % 5 == 3).then(&mut fetch);

        for (reader, id) in readers.iter_mut().zip(early.or(late).into_iter().flatten()) {
            assert_eq!(high_watermark(reader, 12, id), offset + 1);
        }
    }
}

/// No controller takes the follower out of the ISR, because broker 1 is frozen within its session.
fn a_follower_that_has_lost_its_leader_sends_its_consumers_back(mode: Mode) {
    let settings = [
        ("replica.lag.time.max.ms", "1500"),
        ("broker.session.timeout.ms", "60000"),
        ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ];
    let cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], mode, &settings);
    cluster.create_assigned(1, TOPIC, &[&[1, 2]]);
    cluster.produce(TOPIC, 0, "first");
    let mut follower = cluster.wire(2);
    let mut read = |offset| {
        let response = follower.call(12, &consumer_fetch(offset).with_max_wait_ms(100)).expect("a response");
        let partition = &response.responses[0].partitions[0];
        (ErrorCode(partition.error_code), partition.high_watermark)
    };
    wait_for("the follower serves the end of the log", || read(1) == (ErrorCode::NONE, 1));

    // In a session, the partition becomes idle.
    let mut in_session = cluster.wire(2);
    let mut request = consumer_fetch(1).with_max_wait_ms(10).with_session_epoch(0);
    let mut is_sent_back = || {
        let response = in_session.call(12, &request).expect("a response");
        request.session_id = response.session_id;
        request.session_epoch += 1;
        request.topics.clear();
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.any(|partition| partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER.0)
    };
    (0..3).for_each(|_| _ = is_sent_back());

    cluster.node(1).freeze();

    wait_for("the follower gives up", || read(1).0 == ErrorCode::NOT_LEADER_OR_FOLLOWER);
    wait_for("the session learns of it", is_sent_back);
    assert_eq!(read(0), (ErrorCode::NONE, 1), "it still serves the records that it has");
}

#[test]
fn a_partition_that_cannot_commit_does_not_delay_the_consumers_of_another() {
    let cluster = cluster(Mode::KRAFT);
    cluster.create_assigned(1, "healthy", &[&[1, 2]]);
    cluster.node(3).freeze();
    cluster.wire(1).call(9, &produce_request(TOPIC, 0, batch(&["stuck"])).with_acks(1)).expect("a response");
    cluster.wait_identical(&[1, 2], TOPIC, 0);
    let (mut stuck_reader, mut reader) = (cluster.wire(2), cluster.wire(2));
    stuck_reader.send(12, &consumer_fetch(1).with_max_wait_ms(60_000)).expect("it is sent");

    for offset in 0..5 {
        cluster.produce("healthy", 0, "value");
        let mut fetch = consumer_fetch(offset);
        fetch.topics[0].topic = name("healthy");
        let id = reader.send(12, &fetch).expect("it is sent");
        assert_eq!(high_watermark(&mut reader, 12, id), offset + 1);
    }
}

/// Otherwise, a consumer that stops at the end of the log could miss an acknowledged record.
#[test]
fn a_follower_learns_the_high_watermark_when_a_consumer_is_sent_to_it() {
    let cluster = cluster(Mode::KRAFT);
    let (mut leader, mut follower) = (cluster.wire(1), cluster.wire(2));
    let mut redirect = || {
        let response = leader.call(12, &consumer_fetch(0).with_rack_id(text("rack-2"))).expect("a response");
        assert_eq!(response.responses[0].partitions[0].preferred_read_replica, BrokerId(2));
    };
    cluster.produce(TOPIC, 0, "second");

    // This consumer always finds a record, so it never waits at the follower.
    within(Duration::from_secs(10)).wait_for("the follower has the high watermark", || {
        redirect();
        let id = follower.send(12, &consumer_fetch(0)).expect("it is sent");
        high_watermark(&mut follower, 12, id) == 2
    });
}

/// The test plays broker 3.
#[test]
fn a_fetch_for_the_high_watermark_acknowledges_nothing_and_returns_no_records() {
    let cluster = cluster(Mode::KRAFT);
    let mut wire = cluster.wire(1);
    let topic_id = wire.all_topics().expect("the topics")[TOPIC];
    cluster.node(3).freeze();
    wire.call(9, &produce_request(TOPIC, 0, batch(&["second"])).with_acks(1)).expect("a response");
    cluster.wait_identical(&[1, 2], TOPIC, 0);

    let request = |offset, max_wait_ms| {
        let partition = FetchPartition::default().with_fetch_offset(offset);
        let topic = FetchTopic::default().with_topic_id(topic_id).with_partitions(vec![partition]);
        let replica = ReplicaState::default().with_replica_id(BrokerId(3));
        FetchRequest::default()
            .with_replica_state(replica)
            .with_max_bytes(0)
            .with_session_epoch(-1)
            .with_max_wait_ms(max_wait_ms)
            .with_topics(vec![topic])
    };
    for offset in [2, 1] {
        let response = wire.call(18, &request(offset, 100)).expect("a response");
        let partition = &response.responses[0].partitions[0];
        assert_eq!((partition.high_watermark, partition.records.as_deref()), (1, Some(&[][..])));
    }

    let waiting = wire.send(18, &request(2, 60_000)).expect("it is sent");
    cluster.node(3).thaw();
    assert_eq!(high_watermark(&mut wire, 18, waiting), 2);
}
