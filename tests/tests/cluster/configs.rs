//! Apache Kafka's fixes for configurations, ACLs, quotas and logs, listed in `tests/compat/upstream/controller.md`.

use minikafka_tests::cluster::text;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::acl::{ANY, Operation, PatternType, Permission, ResourceType};
use protocol::batch::{BatchBuilder, batches};
use protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::create_partitions_request::CreatePartitionsTopic;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::delete_acls_request::DeleteAclsFilter;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::update_features_request::FeatureUpdateKey;
use protocol::messages::{
    AlterClientQuotasRequest, AlterReplicaLogDirsRequest, CreateAclsRequest, CreatePartitionsRequest,
    CreateTopicsRequest, DeleteAclsRequest, DeleteRecordsRequest, DescribeConfigsRequest,
    IncrementalAlterConfigsRequest, UpdateFeaturesRequest,
};

const TOPIC: i8 = 2;
const BROKER: (i8, &str) = (4, "1");
const DIRS: [&str; 3] = ["a", "b", "c"];
const COMPACTED: &[(&str, &str)] =
    &[("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];

#[test]
fn config_acl_and_quota_scenarios_behave_as_in_kafka_4_4() {
    let properties = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
        ("log.cleaner.backoff.ms", "3600000"),
        ("log.retention.ms", "-1"),
    ];
    let mut node = Node::prepared(Target::from_env(), &properties);
    node.set("log.dirs", Some(&DIRS.map(|dir| node.data().join(dir).display().to_string()).join(",")));
    node.format_as(&["--standalone", "--release-version", "4.4"]);
    node.start();
    let wire = &mut dynamic_cleaner_settings_and_cordons_survive_a_restart(&mut node);
    compaction_resumes_after_a_move_is_redirected(&node, wire);
    records_can_be_deleted_with_an_empty_cleanup_policy(wire);
    a_value_cannot_grow_beyond_the_limit_of_a_string(wire);
    a_request_for_too_many_partitions_fails_as_a_whole(wire);
    a_quota_must_be_finite(wire);
    an_acl_needs_a_host(wire);
    acls_are_created_once_and_deleted_all_or_nothing(wire);
    enabling_elr_removes_the_minimum_isr_of_single_brokers(wire);
}

fn create(wire: &mut Wire, topic: &str, configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|(key, value)| {
        CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
    });
    let request =
        CreateTopicsRequest::default().with_topics(vec![new_topic(topic, 1).with_configs(configs.collect())]);
    assert_eq!(wire.call(7, &request).expect("a response").topics[0].error_code, 0, "{topic}");
    wait_for("the leader", || wire.log_start(topic, 0).is_ok());
}

fn new_topic(topic: &str, partitions: i32) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(1)
}

/// Writes large records with one key, whose timestamps are a second apart.
fn produce(wire: &mut Wire, topic: &str, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        let mut batch = BatchBuilder::new(0);
        batch.push_pair(1_700_000_000_000 + offset * 1000, Some(b"key"), Some(&vec![0; 600_000]));
        assert_eq!(
            wire.produce(topic, 0, batch.build().freeze()).expect("a response"),
            (ErrorCode::NONE, offset)
        );
    }
}

fn wait_for_compaction(wire: &mut Wire, topic: &str, first_offset: i64) {
    let mut position = 0;
    wait_for("the compaction", || {
        let (_, _, records) = wire.fetch(topic, 0, position, 1).expect("a response");
        let Some(header) = batches(&records).flatten().find_map(|batch| batch.header().ok()) else {
            return false;
        };
        position = if header.records_count == 0 { header.next_offset() } else { header.base_offset };
        position == first_offset
    });
}

fn wait_for_config(wire: &mut Wire, key: &str, value: &str) {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER.0)
        .with_resource_name(text(BROKER.1))
        .with_configuration_keys(Some(vec![text(key)]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    wait_for(&format!("{key}={value}"), || {
        let response = wire.call(4, &request).expect("a response");
        response.results[0].configs.iter().any(|config| config.value.as_deref() == Some(value))
    });
}

fn dynamic_cleaner_settings_and_cordons_survive_a_restart(node: &mut Node) -> Wire {
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    create(&mut wire, "compacted", COMPACTED);
    assert_eq!(wire.set_config(BROKER, "log.cleaner.backoff.ms", Some("50")), ErrorCode::NONE);
    assert_eq!(wire.set_config(BROKER, "cordoned.log.dirs", Some("*")), ErrorCode::NONE);
    node.restart();
    let mut wire = Wire::connect(&node.bootstrap()).expect("the node listens");
    wait_for("the leader", || wire.log_start("compacted", 0).is_ok());
    produce(&mut wire, "compacted", 0..3);
    wait_for_compaction(&mut wire, "compacted", 1);
    let request =
        CreateTopicsRequest::default().with_topics(vec![new_topic("placed", 1)]).with_validate_only(true);
    let place = |wire: &mut Wire| ErrorCode(wire.call(7, &request).expect("a response").topics[0].error_code);
    wait_for("the cordon", || place(&mut wire) == ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(wire.set_config(BROKER, "cordoned.log.dirs", None), ErrorCode::NONE);
    wait_for("the end of the cordon", || place(&mut wire) == ErrorCode::NONE);
    wire
}

fn compaction_resumes_after_a_move_is_redirected(node: &Node, wire: &mut Wire) {
    const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
    assert_eq!(wire.set_config(BROKER, RATE, Some("1")), ErrorCode::NONE);
    create(wire, "moved", COMPACTED);
    produce(wire, "moved", 0..3);
    let mut others = DIRS.map(|dir| node.data().join(dir)).to_vec();
    others.retain(|dir| !dir.join("moved-0").exists());
    for dir in &others {
        let topic = AlterReplicaLogDirTopic::default().with_name(name("moved")).with_partitions(vec![0]);
        let dir = AlterReplicaLogDir::default()
            .with_path(text(&dir.display().to_string()))
            .with_topics(vec![topic]);
        let response = wire.call(2, &AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]));
        assert_eq!(response.expect("a response").results[0].partitions[0].error_code, 0);
    }
    assert_eq!(wire.set_config(BROKER, RATE, None), ErrorCode::NONE);
    wait_for("the end of the move", || others[1].join("moved-0").exists());
    produce(wire, "moved", 3..5);
    wait_for_compaction(wire, "moved", 3);
}

fn records_can_be_deleted_with_an_empty_cleanup_policy(wire: &mut Wire) {
    for (topic, policy, expected) in
        [("kept", "", (ErrorCode::NONE, 1)), ("table", "compact", (ErrorCode::POLICY_VIOLATION, -1))]
    {
        create(wire, topic, &[("cleanup.policy", policy)]);
        produce(wire, topic, 0..2);
        let partition = DeleteRecordsPartition::default().with_offset(1);
        let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
        // A slow disk causes a retriable error.
        wait_for(&format!("{expected:?}"), || {
            let result = &wire.call(2, &request).expect("a response").topics[0].partitions[0];
            (ErrorCode(result.error_code), result.low_watermark) == expected
        });
    }
}

fn a_value_cannot_grow_beyond_the_limit_of_a_string(wire: &mut Wire) {
    const APPEND: i8 = 2;
    create(wire, "throttled", &[]);
    for (broker, expected) in [(1_000_000_001, ErrorCode::NONE), (1_000_000_002, ErrorCode::INVALID_CONFIG)] {
        let replicas: Vec<String> = (0..1200).map(|partition| format!("{partition}:{broker}")).collect();
        let config = AlterableConfig::default()
            .with_name(text("leader.replication.throttled.replicas"))
            .with_config_operation(APPEND)
            .with_value(Some(text(&replicas.join(","))));
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text("throttled"))
            .with_configs(vec![config]);
        let response =
            wire.call(1, &IncrementalAlterConfigsRequest::default().with_resources(vec![resource]));
        assert_eq!(ErrorCode(response.expect("a response").responses[0].error_code), expected);
    }
}

fn a_request_for_too_many_partitions_fails_as_a_whole(wire: &mut Wire) {
    let refused = [ErrorCode::POLICY_VIOLATION.code(); 2];
    let topics = vec![new_topic("small", 2), new_topic("large", i32::MAX)];
    let response = wire.call(7, &CreateTopicsRequest::default().with_topics(topics)).expect("a response");
    assert_eq!(response.topics.iter().map(|topic| topic.error_code).collect::<Vec<_>>(), refused);
    let topics = [("small", 2), ("large", 10_001)].map(|(topic, count)| {
        create(wire, topic, &[]);
        CreatePartitionsTopic::default().with_name(name(topic)).with_count(count).with_assignments(None)
    });
    let request = CreatePartitionsRequest::default().with_topics(topics.into()).with_timeout_ms(30_000);
    let response = wire.call(3, &request).expect("a response");
    assert_eq!(response.results.iter().map(|topic| topic.error_code).collect::<Vec<_>>(), refused);
}

fn a_quota_must_be_finite(wire: &mut Wire) {
    for key in ["consumer_byte_rate", "request_percentage"] {
        for (value, expected) in [
            (f64::NAN, ErrorCode::INVALID_REQUEST),
            (f64::INFINITY, ErrorCode::INVALID_REQUEST),
            (50.0, ErrorCode::NONE),
        ] {
            let user =
                EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("ann")));
            let op = OpData::default().with_key(text(key)).with_value(value);
            let entry = EntryData::default().with_entity(vec![user]).with_ops(vec![op]);
            let response = wire.call(1, &AlterClientQuotasRequest::default().with_entries(vec![entry]));
            assert_eq!(
                ErrorCode(response.expect("a response").entries[0].error_code),
                expected,
                "{key}={value}"
            );
        }
    }
}

/// Lets a user read topics that are named by these numbers. Returns the first error.
fn allow(wire: &mut Wire, host: &str, topics: impl IntoIterator<Item = u32>) -> Option<ErrorCode> {
    let acl = AclCreation::default()
        .with_resource_type(ResourceType::Topic.code())
        .with_resource_pattern_type(PatternType::Literal.code())
        .with_principal(text("User:ann"))
        .with_host(text(host))
        .with_operation(Operation::Read.code())
        .with_permission_type(Permission::Allow.code());
    let acls = topics.into_iter().map(|topic| acl.clone().with_resource_name(text(&topic.to_string())));
    let response =
        wire.call(3, &CreateAclsRequest::default().with_creations(acls.collect())).expect("a response");
    response.results.iter().map(|result| ErrorCode(result.error_code)).find(|error| *error != ErrorCode::NONE)
}

fn an_acl_needs_a_host(wire: &mut Wire) {
    assert_eq!(allow(wire, "", [0]), Some(ErrorCode::INVALID_REQUEST));
}

fn acls_are_created_once_and_deleted_all_or_nothing(wire: &mut Wire) {
    assert_eq!(allow(wire, "*", [0, 0]), None);
    // Apache Kafka does not always respond to a single request that creates them all.
    for first in (1..=10_000).step_by(500) {
        assert_eq!(allow(wire, "*", first..first + 500), None);
    }
    let mut delete = |topic: Option<&str>| {
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(topic.map(text))
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let response =
            wire.call(3, &DeleteAclsRequest::default().with_filters(vec![filter])).expect("a response");
        (ErrorCode(response.filter_results[0].error_code), response.filter_results[0].matching_acls.len())
    };
    assert_eq!(delete(None), (ErrorCode::INVALID_REQUEST, 0));
    assert_eq!(delete(Some("0")), (ErrorCode::NONE, 1));
    assert_eq!(delete(None), (ErrorCode::NONE, 10_000));
}

fn enabling_elr_removes_the_minimum_isr_of_single_brokers(wire: &mut Wire) {
    const KEY: &str = "min.insync.replicas";
    const UPGRADE: i8 = 1;
    const SAFE_DOWNGRADE: i8 = 2;
    let set_level = |wire: &mut Wire, level, kind| {
        let update = FeatureUpdateKey::default()
            .with_feature(text("eligible.leader.replicas.version"))
            .with_max_version_level(level)
            .with_upgrade_type(kind);
        let response = wire.call(1, &UpdateFeaturesRequest::default().with_feature_updates(vec![update]));
        assert_eq!(response.expect("a response").error_code, 0);
    };
    set_level(wire, 0, SAFE_DOWNGRADE);
    assert_eq!(wire.set_config(BROKER, KEY, Some("2")), ErrorCode::NONE);
    wait_for_config(wire, KEY, "2");
    set_level(wire, 1, UPGRADE);
    wait_for_config(wire, KEY, "1");
    assert_eq!(wire.set_config(BROKER, KEY, Some("2")), ErrorCode::INVALID_CONFIG);
}
