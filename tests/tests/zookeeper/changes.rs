//! Once a broker has acknowledged a change, the change is in effect on that broker and is not reverted.

use std::time::Duration;

use minikafka_tests::cluster::{Cluster, text};
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::wire::{Wire, batch, name};
use protocol::ErrorCode;
use protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::delete_acls_request::DeleteAclsFilter;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{
    AlterClientQuotasRequest, AlterPartitionReassignmentsRequest, BrokerId, CreateAclsRequest,
    CreateTopicsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeConfigsRequest,
    IncrementalAlterConfigsRequest,
};

use crate::sessions::{behind_relay, prepared};

const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const READ: i8 = 3;
const ALLOW: i8 = 3;
const LONG_SESSION: (&str, &str) = ("broker.session.timeout.ms", "30000");
const AUTHORIZER: [(&str, &str); 2] =
    [("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"), ("super.users", "User:ANONYMOUS")];

/// Sets a key of a topic.
pub(crate) fn set_config(wire: &mut Wire, topic: &str, key: &str, value: &str) -> ErrorCode {
    let config = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(topic));
    let request =
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
    ErrorCode(wire.call(1, &request).expect("an answer to IncrementalAlterConfigs").responses[0].error_code)
}

fn describe(topics: impl IntoIterator<Item = String>) -> DescribeConfigsRequest {
    let resource = |topic: String| {
        DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(&topic))
            .with_configuration_keys(Some(vec![text("max.message.bytes")]))
    };
    DescribeConfigsRequest::default().with_resources(topics.into_iter().map(resource).collect())
}

fn create_acl(wire: &mut Wire, topic: &str) -> ErrorCode {
    let acl = AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_resource_pattern_type(LITERAL)
        .with_principal(text("User:ann"))
        .with_host(text("*"))
        .with_operation(READ)
        .with_permission_type(ALLOW);
    let request = CreateAclsRequest::default().with_creations(vec![acl]);
    ErrorCode(wire.call(3, &request).expect("an answer to CreateAcls").results[0].error_code)
}

/// The cluster resource has no ACL, so everything is allowed on it. Apache Kafka 3.9 does not extend that to topics.
#[test]
fn deleting_a_topic_is_authorized_only_by_the_acls_of_the_topic() {
    let mut cluster = prepared(1, &[AUTHORIZER[0], ("allow.everyone.if.no.acl.found", "true")]);
    cluster.start_all();
    cluster.create_assigned(1, "of-ann", &[&[1]]);
    cluster.create_assigned(1, "of-all", &[&[1]]);
    let mut wire = cluster.wire(1);
    assert_eq!(create_acl(&mut wire, "of-ann"), ErrorCode::NONE);
    assert_eq!(wire.delete_topic("of-ann").expect("an answer"), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(wire.delete_topic("of-all").expect("an answer"), ErrorCode::NONE);
}

#[test]
fn describe_configs_does_not_revert_a_concurrent_change() {
    let mut cluster = prepared(1, &[]);
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    let many = describe(std::iter::once("t".to_owned()).chain((0..3_000).map(|n| format!("other-{n}"))));
    let (mut tool, mut wire) = (cluster.wire(1), cluster.wire(1));
    for round in 0..6 {
        let asked = tool.send(4, &many).expect("the request is sent");
        // The change comes at another moment of the reads in each round.
        tool.is_answered(Duration::from_millis(5 << round)).expect("the connection lives");
        let (limit, expected) = [("100", ErrorCode::MESSAGE_TOO_LARGE), ("9000", ErrorCode::NONE)][round % 2];
        assert_eq!(set_config(&mut wire, "t", "max.message.bytes", limit), ErrorCode::NONE);
        tool.receive::<DescribeConfigsRequest>(4, asked).expect("an answer to DescribeConfigs");
        let (error, _) = wire.produce("t", 0, batch(&["x".repeat(500)])).expect("an answer to Produce");
        assert_eq!(error, expected, "round {round}");
    }
}

#[test]
fn acl_changes_are_in_effect_when_the_response_arrives() {
    let mut cluster = prepared(2, &AUTHORIZER);
    cluster.start_all();
    let all = DescribeAclsRequest::default()
        .with_resource_type_filter(TOPIC)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(LITERAL)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(READ)
        .with_permission_type(ALLOW);
    for broker in 1..=2 {
        let mut wire = cluster.wire(broker);
        for topic in (0..10).map(|number| format!("t-{broker}-{number}")) {
            let request = all.clone().with_resource_name_filter(Some(text(&topic)));
            let shown = |wire: &mut Wire| wire.call(3, &request).expect("an answer").resources.len();
            assert_eq!(create_acl(&mut wire, &topic), ErrorCode::NONE);
            assert_eq!(shown(&mut wire), 1, "{topic} after its creation");
            let filter = DeleteAclsFilter::default()
                .with_resource_type_filter(TOPIC)
                .with_resource_name_filter(Some(text(&topic)))
                .with_pattern_type_filter(LITERAL)
                .with_principal_filter(None)
                .with_host_filter(None)
                .with_operation(READ)
                .with_permission_type(ALLOW);
            wire.call(3, &DeleteAclsRequest::default().with_filters(vec![filter])).expect("an answer");
            assert_eq!(shown(&mut wire), 0, "{topic} after its deletion");
        }
    }
}

#[test]
fn requests_time_out_instead_of_hanging_while_zookeeper_is_down() {
    let mut cluster = prepared(1, &[&AUTHORIZER[..], &[("request.timeout.ms", "3000")]].concat());
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    assert_eq!(set_config(&mut cluster.wire(1), "t", "max.message.bytes", "777"), ErrorCode::NONE);
    cluster.zookeeper().kill_all();
    let quota = EntryData::default()
        .with_entity(vec![EntityData::default().with_entity_type(text("user")).with_entity_name(None)])
        .with_ops(vec![OpData::default().with_key(text("producer_byte_rate")).with_value(1e6)]);
    let quota = AlterClientQuotasRequest::default().with_entries(vec![quota]);
    let changes: [&(dyn Fn(&mut Wire) -> ErrorCode + Sync); 4] = [
        &|wire| set_config(wire, "t", "max.message.bytes", "888"),
        &|wire| create_acl(wire, "t"),
        &|wire| match wire.create_topic("u", 1).expect("an answer to CreateTopics") {
            // A controller resigns at once if it loses the connection in the middle of a write.
            ErrorCode::NOT_CONTROLLER => ErrorCode::REQUEST_TIMED_OUT,
            other => other,
        },
        &|wire| {
            ErrorCode(wire.call(1, &quota).expect("an answer to AlterClientQuotas").entries[0].error_code)
        },
    ];
    std::thread::scope(|scope| {
        for change in changes {
            let mut wire = cluster.wire(1);
            scope.spawn(move || assert_eq!(change(&mut wire), ErrorCode::REQUEST_TIMED_OUT));
        }
        let described = cluster.wire(1).call(4, &describe(["t".to_owned()])).expect("an answer");
        assert_eq!(described.results[0].configs[0].value.as_deref(), Some("777"));
    });
}

#[test]
fn a_change_that_zookeeper_rejects_is_not_retried() {
    let mut cluster = prepared(1, &[]);
    cluster.start_all();
    let set_quota = |kind: &str, name: &str| {
        let entity = EntityData::default().with_entity_type(text(kind)).with_entity_name(Some(text(name)));
        let rate = OpData::default().with_key(text("producer_byte_rate")).with_value(1e6);
        let quota = EntryData::default().with_entity(vec![entity]).with_ops(vec![rate]);
        let request = AlterClientQuotasRequest::default().with_entries(vec![quota]);
        ErrorCode(cluster.wire(1).call(1, &request).expect("an answer").entries[0].error_code)
    };
    assert_eq!(set_quota("client-id", ".."), ErrorCode::INVALID_REQUEST);
    assert_eq!(set_quota("user", "."), ErrorCode::INVALID_REQUEST);
    assert_eq!(set_quota("client-id", "a"), ErrorCode::NONE);
    cluster.znodes().make_read_only("/config/clients");
    assert_eq!(set_quota("client-id", "b"), ErrorCode::UNKNOWN_SERVER_ERROR);
}

/// Sends CreateTopics to broker 1, which must not answer within `silence`. Then `mend` lets the creation go on.
fn create_slowly(cluster: &Cluster, topic: &str, silence: Duration, mend: impl FnOnce()) {
    let topic =
        CreatableTopic::default().with_name(name(topic)).with_num_partitions(1).with_replication_factor(1);
    let mut wire = cluster.wire(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let asked = wire.send(7, &request).expect("the request is sent");
    assert!(!wire.is_answered(silence).expect("the connection lives"), "a broker does not know the topic");
    mend();
    wire.set_limit(WAIT_TIMEOUT).expect("the connection lives");
    assert_eq!(wire.receive::<CreateTopicsRequest>(7, asked).expect("an answer").topics[0].error_code, 0);
}

/// A broker reads a new topic's configuration before it serves the topic. It does so on the node's first ZooKeeper
/// session, which the test cuts.
#[test]
fn create_topics_responds_only_when_the_broker_can_serve_the_new_topic() {
    let mut cluster = prepared(1, &[LONG_SESSION]);
    let relay = behind_relay(&mut cluster, 1);
    cluster.start_all();
    relay.cut_first();
    create_slowly(&cluster, "t", Duration::from_millis(2_500), || relay.mend());
    assert_eq!(cluster.wire(1).produce("t", 0, batch(&["x"])).expect("an answer"), (ErrorCode::NONE, 0));
}

#[test]
fn create_topics_resumes_waiting_for_a_broker_that_has_caught_up() {
    let mut cluster = prepared(2, &[LONG_SESSION]);
    let relay = behind_relay(&mut cluster, 2);
    (1..=2).for_each(|id| cluster.node_mut(id).start());
    relay.cut();
    cluster.create_assigned(1, "slow", &[&[2]]);
    relay.mend();
    cluster.produce("slow", 0, "x");
    // The controller hears that the broker has caught up, before the broker hears of this topic.
    cluster.create_assigned(1, "between", &[&[2]]);
    cluster.produce("between", 0, "x");
    relay.cut();
    create_slowly(&cluster, "next", Duration::from_millis(500), || relay.mend());
}

#[test]
fn a_leaderless_partition_allows_reassignment_and_unclean_election() {
    let mut cluster = prepared(2, &[]);
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[2, 1]]);
    cluster.node_mut(1).stop();
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2]);
    cluster.node_mut(2).stop();
    cluster.node_mut(1).start();
    cluster.wait_partition(1, "t", 0, |view| view.leader.is_none());
    let reassign = |replicas: [i32; 2]| {
        let partition = ReassignablePartition::default().with_replicas(Some(replicas.map(BrokerId).to_vec()));
        let topic = ReassignableTopic::default().with_name(name("t")).with_partitions(vec![partition]);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        ErrorCode(cluster.wire(1).call(0, &request).expect("an answer").responses[0].partitions[0].error_code)
    };
    assert_eq!(reassign([1, 3]), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert_eq!(reassign([1, 2]), ErrorCode::NONE);
    let enabled = set_config(&mut cluster.wire(1), "t", "unclean.leader.election.enable", "true");
    assert_eq!(enabled, ErrorCode::NONE);
    cluster.wait_partition(1, "t", 0, |view| view.leader == Some(1));
}
