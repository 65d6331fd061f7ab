//! Unrelated requests are not delayed by a controller that hangs, a follower that hangs, or a large offsets topic that
//! is being loaded.

use std::time::{Duration, Instant};

use minikafka_tests::cluster::{Cluster, Quorum, Role, create_assigned, create_topic, text};
use minikafka_tests::node::Target;
use minikafka_tests::wait::{until_value, within};
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest, MetadataRequest,
    OffsetCommitRequest, OffsetFetchRequest, ProducerId,
};

/// Much longer than an immediate answer, and much shorter than every time limit.
const AT_ONCE: Duration = Duration::from_secs(2);
/// The longest text of a committed offset.
const LONGEST_TEXT: usize = 4096;

/// Starts a cluster in which only the `extra` settings can cause waits. Brokers are never fenced, and followers stay in
/// sync however long they hang.
fn start(brokers: usize, extra: &[(&str, &str)]) -> Cluster {
    let mut roles = vec![Role::Controller];
    roles.resize(1 + brokers, Role::Broker);
    let patient = [
        ("broker.session.timeout.ms", "60000"),
        ("replica.lag.time.max.ms", "60000"),
        ("offsets.topic.num.partitions", "1"),
    ];
    Cluster::start(Target::from_env(), &roles, Quorum::Static, &[&patient, extra].concat())
}

#[test]
fn requests_that_need_a_hung_controller_do_not_delay_produce() {
    let cluster = start(1, &[]);
    let mut wire = cluster.wire(2);
    assert_eq!(create_topic(&mut wire, "known", 1, 1).expect("an answer"), ErrorCode::NONE);
    cluster.node(1).freeze();
    let began = Instant::now();
    let unknown = MetadataRequestTopic::default().with_name(Some(name("unknown")));
    let unknown =
        MetadataRequest::default().with_topics(Some(vec![unknown])).with_allow_auto_topic_creation(true);
    let group = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("group")]);
    let id = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    for _ in 0..3 {
        let asked = wire.send(12, &unknown).expect("sent");
        let found = wire.send(4, &group).expect("sent");
        let given = wire.send(4, &id).expect("sent");
        let produced = wire.send(9, &produce_request("known", 0, batch(&["value"]))).expect("sent");
        let asked = wire.receive::<MetadataRequest>(12, asked).expect("an answer to Metadata");
        assert_eq!(ErrorCode(asked.topics[0].error_code), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let found = wire.receive::<FindCoordinatorRequest>(4, found).expect("an answer to FindCoordinator");
        assert_eq!(ErrorCode(found.coordinators[0].error_code), ErrorCode::COORDINATOR_NOT_AVAILABLE);
        let given = wire.receive::<InitProducerIdRequest>(4, given).expect("an answer to InitProducerId");
        assert_eq!(ErrorCode(given.error_code), ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        assert_eq!(wire.produced(produced).expect("an answer to Produce").0, ErrorCode::NONE);
    }
    assert!(began.elapsed() < AT_ONCE, "a producer waited for {:?}", began.elapsed());
    cluster.node(1).thaw();
    // No client asks for these topics again.
    for topic in ["unknown", "__consumer_offsets"] {
        cluster.wait_partition(2, topic, 0, |view| view.leader.is_some());
    }
}

#[test]
fn offset_fetch_responds_while_a_follower_hangs() {
    let cluster = start(2, &[("offsets.topic.replication.factor", "2")]);
    let mut wire = cluster.wire(2);
    assert_eq!(create_topic(&mut wire, "topic", 1, 1).expect("an answer"), ErrorCode::NONE);
    let (leader, follower) = coordinator(&cluster);
    let mut wire = cluster.wire(leader);
    assert_eq!(
        wire.call(8, &commit("calm", &[(5, "")])).map(|a| code(&a)).expect("an answer"),
        ErrorCode::NONE
    );
    cluster.node(follower).freeze();
    let mut writer = cluster.wire(leader);
    let written = writer.send(8, &commit("busy", &[(7, "")])).expect("sent");
    let began = Instant::now();
    for is_stable in [false, true] {
        assert_eq!(fetched(&mut wire, "calm", is_stable), (ErrorCode::NONE, 5));
    }
    assert_eq!(fetched(&mut wire, "busy", false), (ErrorCode::NONE, -1), "what may be lost is not shown");
    let groups = DescribeGroupsRequest::default().with_groups(vec![GroupId(text("calm"))]);
    let described = wire.call(5, &groups).expect("an answer to DescribeGroups");
    assert_eq!(described.groups[0].group_state.as_str(), "Empty");
    assert!(began.elapsed() < AT_ONCE, "a reader waited for {:?}", began.elapsed());

    // The client that commits gets its answer after an unknown time. After that, readers do not wait for the commit.
    let answer = writer.receive::<OffsetCommitRequest>(8, written).expect("an answer to OffsetCommit");
    // By now the follower may have left the ISR.
    let offset = match code(&answer) {
        ErrorCode::NONE => 7,
        error => {
            assert_eq!(error, ErrorCode::COORDINATOR_NOT_AVAILABLE);
            -1
        }
    };
    let began = Instant::now();
    assert_eq!(fetched(&mut wire, "busy", true), (ErrorCode::NONE, offset));
    assert!(began.elapsed() < AT_ONCE, "a reader waited for {:?}", began.elapsed());
    cluster.node(follower).thaw();
    let fetch = || fetched(&mut wire, "busy", true);
    within(Duration::from_secs(30))
        .until_value("the offset is committed", fetch, |found| *found == (ErrorCode::NONE, 7));
}

/// Loading 60 MB of offsets takes longer than all other steps of a failover.
#[test]
fn a_new_leader_accepts_writes_while_its_group_coordinator_is_still_loading() {
    let mut cluster =
        start(2, &[("offsets.topic.replication.factor", "2"), ("broker.session.timeout.ms", "3000")]);
    let (leader, heir) = coordinator(&cluster);
    let mut wire = cluster.wire(leader);
    assert_eq!(create_assigned(&mut wire, "topic", &[&[leader, heir]]).expect("an answer"), ErrorCode::NONE);
    let note = "x".repeat(LONGEST_TEXT);
    let many: Vec<_> = (0..200).map(|offset| (offset, note.as_str())).collect();
    for _ in 0..75 {
        assert_eq!(wire.call(8, &commit("g", &many)).map(|a| code(&a)).expect("an answer"), ErrorCode::NONE);
    }
    let killed = Instant::now();
    cluster.node_mut(leader).kill();
    cluster.wait_partition(heir, "topic", 0, |view| view.leader == Some(heir));
    let mut wire = cluster.wire(heir);
    let produced = wire.produce("topic", 0, batch(&["value"])).expect("an answer to Produce");
    assert_eq!(produced.0, ErrorCode::NONE);
    println!("writable {:?} after the leader was killed", killed.elapsed());
    assert_eq!(fetched(&mut wire, "g", true).0, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    let fetch = || fetched(&mut wire, "g", true);
    let found =
        until_value("the group is loaded", fetch, |found| found.0 != ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    assert_eq!(found, (ErrorCode::NONE, 199));
}

/// Creates the topic for the groups' offsets. Returns its leader, and the other broker, which follows.
fn coordinator(cluster: &Cluster) -> (usize, usize) {
    let group = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("group")]);
    cluster.wire(2).call(4, &group).expect("an answer to FindCoordinator");
    let view = cluster
        .wait_partition(2, "__consumer_offsets", 0, |view| view.leader.is_some() && view.isr.len() == 2);
    let leader = view.leader.expect("waited for");
    cluster.wait_partition(leader, "__consumer_offsets", 0, |view| view.isr.len() == 2);
    (leader, 5 - leader)
}

/// Commits offsets for partition 0 of `topic`, each with a text. The last one counts.
fn commit(group: &str, offsets: &[(i64, &str)]) -> OffsetCommitRequest {
    let partition = |(offset, note): &(i64, &str)| {
        OffsetCommitRequestPartition::default()
            .with_committed_offset(*offset)
            .with_committed_metadata(Some(text(note)))
    };
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("topic"))
        .with_partitions(offsets.iter().map(partition).collect());
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

fn code(answer: &protocol::messages::OffsetCommitResponse) -> ErrorCode {
    ErrorCode(answer.topics[0].partitions[0].error_code)
}

/// Reads a committed offset with OffsetFetch. Returns the error of the group, and its offset for
/// partition 0 of `topic`.
fn fetched(wire: &mut Wire, group: &str, is_stable: bool) -> (ErrorCode, i64) {
    let topic = OffsetFetchRequestTopic::default().with_name(name("topic")).with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(Some(vec![topic]))
        .with_require_stable(is_stable);
    let answer = wire.call(7, &request).expect("an answer to OffsetFetch");
    let offset = answer.topics.first().map_or(-1, |topic| topic.partitions[0].committed_offset);
    (ErrorCode(answer.error_code), offset)
}
