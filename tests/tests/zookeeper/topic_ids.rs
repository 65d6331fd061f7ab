//! Tools from before Kafka 2.8 drop `topic_id` from a topic's znode when they add partitions. The topic keeps its records.

use minikafka_tests::cluster::{Cluster, text};
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{batch, name};
use protocol::ErrorCode;
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::{GroupId, OffsetFetchRequest};

use crate::sessions::{behind_relay, prepared, wait_for_line};

const PATH: &str = "/brokers/topics/t";
const SETTINGS: [(&str, &str); 3] = [
    ("broker.session.timeout.ms", "3000"),
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.replication.factor", "1"),
];

/// Starts broker 1, and creates a topic with one record.
fn start(cluster: &mut Cluster) {
    cluster.node_mut(1).start();
    cluster.create_assigned(1, "t", &[&[1]]);
    assert_eq!(cluster.produce("t", 0, "first"), 0);
}

fn topic_id(cluster: &Cluster) -> serde_json::Value {
    cluster.znodes().json(PATH).expect("the topic exists")["topic_id"].clone()
}

fn add_partition_without_id(cluster: &mut Cluster) {
    let address = format!("{}/kafka", cluster.zookeeper().address());
    let data = r#"{"version":1,"partitions":{"0":[1],"1":[1]}}"#;
    run_ours("zookeeper-shell", &[&address, "set", PATH, data], "");
}

fn assert_records_are_kept(cluster: &Cluster) {
    assert_eq!(cluster.produce("t", 1, "first"), 0);
    assert_eq!(cluster.produce("t", 0, "second"), 1);
}

#[test]
fn the_controller_restores_a_topic_id_that_an_old_tool_removed_from_the_znode() {
    let mut cluster = prepared(1, &[]);
    start(&mut cluster);
    let id = topic_id(&cluster);
    add_partition_without_id(&mut cluster);
    assert_records_are_kept(&cluster);
    assert_eq!(topic_id(&cluster), id);
}

/// The id is removed from the topic's znode while the controller is disconnected from ZooKeeper.
#[test]
fn a_reelected_controller_restores_a_missing_topic_id() {
    let mut cluster = prepared(1, &SETTINGS);
    let relay = behind_relay(&mut cluster, 1);
    start(&mut cluster);
    let id = topic_id(&cluster);
    relay.cut();
    cluster.znodes().wait("/controller", |znode| znode.is_none().then_some(()));
    add_partition_without_id(&mut cluster);
    relay.mend();
    assert_records_are_kept(&cluster);
    assert_eq!(topic_id(&cluster), id);
}

/// The logs adopt the new topic id.
#[test]
fn logs_survive_if_the_topic_znode_loses_its_id_while_the_broker_is_down() {
    let mut cluster = prepared(1, &[]);
    start(&mut cluster);
    cluster.node_mut(1).stop();
    add_partition_without_id(&mut cluster);
    cluster.node_mut(1).start();
    assert_records_are_kept(&cluster);
    let stored = std::fs::read_to_string(cluster.node(1).data().join("t-0/partition.metadata"));
    assert!(stored.expect("the log has an id").contains(topic_id(&cluster).as_str().expect("an id")));
}

#[test]
fn a_topic_that_is_recreated_without_an_id_is_empty() {
    let mut cluster = prepared(1, &[]);
    start(&mut cluster);
    cluster.node_mut(1).stop();
    for below in ["/partitions/0/state", "/partitions/0", "/partitions", ""] {
        assert!(cluster.znodes().delete(&format!("{PATH}{below}")));
    }
    cluster.znodes().create(PATH, r#"{"version":1,"partitions":{"0":[1]}}"#);
    cluster.node_mut(1).start();
    assert_eq!(cluster.produce("t", 0, "first"), 0);
}

/// The broker serves the topic again only after a restart.
#[test]
fn a_running_broker_loses_no_data_when_a_topic_id_changes() {
    let mut cluster = prepared(2, &SETTINGS);
    let relay = behind_relay(&mut cluster, 1);
    start(&mut cluster);
    let reset = format!(
        "--bootstrap-server {} --group g --topic t --reset-offsets --to-latest --execute",
        cluster.node(1).bootstrap()
    );
    run_ours("kafka-consumer-groups", &Vec::from_iter(reset.split(' ')), "");
    relay.cut();
    cluster.znodes().wait("/controller", |znode| znode.is_none().then_some(()));
    add_partition_without_id(&mut cluster);
    cluster.node_mut(2).start();
    relay.mend();
    wait_for_line(cluster.node(1), "Restart this broker to serve them again");
    assert_ne!(cluster.wire(1).produce("t", 0, batch(&["x"])).expect("an answer").0, ErrorCode::NONE);
    assert_eq!(committed_offset(&cluster), 1);
    cluster.node_mut(1).restart();
    assert_records_are_kept(&cluster);
    assert_eq!(committed_offset(&cluster), 1);
}

/// The offset of group `g`, as soon as broker 1 has loaded it.
fn committed_offset(cluster: &Cluster) -> i64 {
    let topic = OffsetFetchRequestTopic::default().with_name(name("t")).with_partition_indexes(vec![0]);
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(Some(vec![topic]));
    let mut wire = cluster.wire(1);
    let fetch = || wire.call(5, &request).expect("an answer");
    let response = until_value("OffsetFetch", fetch, |response| response.error_code == 0);
    response.topics[0].partitions[0].committed_offset
}
