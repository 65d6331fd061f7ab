//! What Apache Kafka 4.2 to 4.4 have added: the highest versions of the APIs, cordons, ranges of hosts and the keys of groups.

use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::messages::*;
use uuid::Uuid;

use super::alter::change;
use super::session::{CONTROLLER, ParitySession, s};
use super::topics::{make, topic_name};

const TOPIC: &str = "newest";
const UNKNOWN: Uuid = Uuid::from_u128(0x4711_4000_8000 << 64);
const BROKER: i8 = 4;
const GROUP: i8 = 32;

pub(super) fn script(session: &mut ParitySession, log_dir: &str) {
    let topic = make(session, TOPIC, 1, &[]);
    addressed_api_versions(session);
    offsets_by_id(session, topic);
    transactional_offsets_by_id(session, topic);
    for (version, timestamp) in [(10, -6), (11, -6), (11, -7), (11, -1)] {
        let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
        let asked = ListOffsetsTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![asked]);
        session.ask(version, &format!("newest {timestamp}"), &request);
    }
    let groups = ["by-id", "no-such-group"].map(|group| GroupId(s(group)));
    session.ask_with(3, "newest", &DeleteGroupsRequest::default().with_groups_names(groups.into()), |r| {
        r.results.sort_by(|a, b| a.group_id.cmp(&b.group_id));
    });
    for controller_id in [1, 7] {
        session.ask(
            0,
            &format!("controller {controller_id}"),
            &UnregisterControllerRequest { controller_id },
        );
    }
    session.ask(0, "without a plug-in", &StreamsGroupTopologyDescriptionUpdateRequest::default());
    group_keys(session);
    cordon(session, log_dir);
}

fn addressed_api_versions(session: &mut ParitySession) {
    let own = session.until(0, &DescribeClusterRequest::default(), |_| true).cluster_id.to_string();
    let cases =
        [("right", Some(&*own), 1), ("other node", Some(&*own), 2), ("other cluster", Some("other"), 1)];
    for (label, cluster, node) in
        cases.into_iter().chain([("only node", None, 1), ("only cluster", Some(&*own), -1)])
    {
        let mut request = ApiVersionsRequest::default()
            .with_client_software_name(s("parity"))
            .with_client_software_version(s("1"));
        request.cluster_id = cluster.map(s);
        request.node_id = node;
        for (lane, who) in [(0, "broker"), (CONTROLLER, "controller")] {
            session.send(lane, 5, &request);
            session.receive::<ApiVersionsRequest>(lane, 5, &format!("{label}, {who}"), |r| {
                r.api_keys.truncate(1);
                r.finalized_features.clear();
                r.finalized_features_epoch = r.finalized_features_epoch.min(0);
                r.supported_features.sort_by(|a, b| a.name.cmp(&b.name));
            });
        }
    }
}

fn offsets_by_id(session: &mut ParitySession, topic: Uuid) {
    for (label, id, partition) in [("known", topic, 0), ("no partition", topic, 5), ("unknown", UNKNOWN, 0)] {
        let offset =
            OffsetCommitRequestPartition::default().with_partition_index(partition).with_committed_offset(7);
        let mut committed = OffsetCommitRequestTopic::default().with_partitions(vec![offset]);
        committed.topic_id = id;
        let request =
            OffsetCommitRequest::default().with_group_id(GroupId(s("by-id"))).with_topics(vec![committed]);
        session.ask(10, label, &request);
        let mut asked = OffsetFetchRequestTopics::default().with_partition_indexes(vec![partition]);
        asked.topic_id = id;
        session.ask(10, label, &fetch(Some(vec![asked])));
    }
    session.ask(10, "all", &fetch(None));
    session.ask(9, "all, committed by id", &fetch(None));
}

fn fetch(topics: Option<Vec<OffsetFetchRequestTopics>>) -> OffsetFetchRequest {
    let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(s("by-id"))).with_topics(topics);
    OffsetFetchRequest::default().with_groups(vec![group])
}

fn transactional_offsets_by_id(session: &mut ParitySession, topic: Uuid) {
    let id = TransactionalId(s("by-id"));
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(id.clone()))
        .with_transaction_timeout_ms(60_000);
    let producer = session.until(5, &init, |r| r.error_code == 0);
    let cases = [
        (6, "known", topic, -1),
        (6, "unknown", UNKNOWN, -1),
        (6, "no group", topic, 3),
        (5, "no group", topic, 3),
    ];
    for (version, label, topic, generation) in cases {
        let mut committed = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]);
        committed.topic_id = topic;
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(id.clone())
            .with_group_id(GroupId(s(label)))
            .with_producer_id(producer.producer_id)
            .with_producer_epoch(producer.producer_epoch)
            .with_generation_id_or_member_epoch(generation)
            .with_topics(vec![committed]);
        session.ask_with(version, &format!("newest {label}"), &request, |r| {
            for answered in &mut r.topics {
                let is_same = std::mem::take(&mut answered.topic_id) == topic;
                answered.name = topic_name(&format!("same id: {is_same}"));
            }
        });
    }
}

fn set(session: &mut ParitySession, kind: i8, name: &str, key: &str, value: &str) {
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![change(
        kind,
        name,
        &[(key, 0, Some(value))],
    )]);
    session.ask(1, &format!("newest {key}={value} for '{name}'"), &request);
}

fn group_keys(session: &mut ParitySession) {
    for (key, values) in [
        ("share.delivery.count.limit", ["3", "11"]),
        ("share.partition.max.record.locks", ["200", "5000"]),
        ("share.renew.acknowledge.enable", ["false", "maybe"]),
        ("consumer.assignment.interval.ms", ["0", "20000"]),
        ("errors.deadletterqueue.topic.name", ["dlq.a", "__a"]),
        ("streams.assignor.name", ["sticky", "other"]),
        ("streams.num.standby.replicas", ["1", "3"]),
    ] {
        values.into_iter().for_each(|value| set(session, GROUP, "newest", key, value));
    }
}

fn cordon(session: &mut ParitySession, log_dir: &str) {
    set(session, BROKER, "", "cordoned.log.dirs", "*");
    set(session, BROKER, "1", "cordoned.log.dirs", "/no/such/directory");
    set(session, BROKER, "1", "cordoned.log.dirs", "*");
    let described = session.until(5, &DescribeLogDirsRequest::default(), |r| r.results[0].is_cordoned);
    assert_eq!(described.results[0].log_dir.as_str(), log_dir);
    let topic = create_topics_request::CreatableTopic::default().with_name(topic_name("cordoned"));
    let placed = topic.clone().with_num_partitions(1).with_replication_factor(1);
    let create = |topic| CreateTopicsRequest::default().with_topics(vec![topic]).with_validate_only(true);
    session.until(7, &create(placed.clone()), |r| r.topics[0].error_code != 0);
    session.ask(7, "cordoned", &create(placed));
    let assignment =
        create_topics_request::CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1)]);
    let assigned =
        topic.with_num_partitions(-1).with_replication_factor(-1).with_assignments(vec![assignment]);
    session.ask(7, "cordoned, assigned", &create(assigned));
}
