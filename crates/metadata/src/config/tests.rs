//! Compares the tables and the responses with those of a running Kafka 4.4.0.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::alter::{Alteration, Change, Operation, ResourceType};
use super::describe::ConfigEntry;
use super::node::{Mode, NodeConfig};
use super::zookeeper::{ControlledShutdown, ZooKeeperConfig};
use super::*;

const GOLDEN: &str = include_str!("../../testdata/describe-configs-4.4.0.json");
/// The keys of a running Kafka 3.9.2 that 4.1.2 does not have: name, type, default, and whether it is
/// read-only.
const KEYS_OF_3_9: &str = include_str!("../../testdata/zookeeper-keys-3.9.2.json");

/// A topic of a running Kafka 3.9.2 in ZooKeeper mode.
const TOPIC_OF_3_9: &str = include_str!("../../testdata/describe-topic-3.9.2.json");

type Map = BTreeMap<String, String>;

fn map(pairs: &[(&str, &str)]) -> Map {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// The properties of the Kafka node that wrote the expected response, as far as the response shows them.
fn golden_fixed() -> StaticConfig {
    let mut properties = Map::new();
    for entry in resource(4, "1")["configs"].as_array().unwrap() {
        for synonym in entry["synonyms"].as_array().unwrap() {
            if synonym[2] == "STATIC_BROKER_CONFIG" && synonym[1].is_string() {
                properties.insert(text(&synonym[0]), text(&synonym[1]));
            }
        }
    }
    properties.insert("super.users".into(), "User:admin".into());
    properties.insert("allow.everyone.if.no.acl.found".into(), "true".into());
    StaticConfig::new(properties).unwrap()
}

fn text(json: &Json) -> String {
    json.as_str().unwrap().to_owned()
}

fn resource(code: i64, name: &str) -> Json {
    // Groups get a new assignment at once here, and after up to a second there.
    let line = |line: &str| match line.contains(".assignment.interval.ms") {
        true => line.replace("\"1000\"", "\"0\""),
        false => line.to_owned(),
    };
    let all: Vec<Json> = serde_json::from_str(&GOLDEN.lines().map(line).collect::<String>()).unwrap();
    all.into_iter().find(|r| r["resource_type"] == code && r["resource_name"] == name).unwrap()
}

fn source_name(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::DynamicTopic => "DYNAMIC_TOPIC_CONFIG",
        ConfigSource::DynamicBroker => "DYNAMIC_BROKER_CONFIG",
        ConfigSource::DynamicDefault => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        ConfigSource::Static => "STATIC_BROKER_CONFIG",
        ConfigSource::Default => "DEFAULT_CONFIG",
        ConfigSource::DynamicLogger => "DYNAMIC_BROKER_LOGGER_CONFIG",
        ConfigSource::ClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
        ConfigSource::Group => "DYNAMIC_GROUP_CONFIG",
    }
}

fn to_json(entry: &ConfigEntry) -> Json {
    let synonyms: Vec<Json> =
        entry.synonyms.iter().map(|s| serde_json::json!([s.name, s.value, source_name(s.source)])).collect();
    serde_json::json!({
        "name": entry.name,
        "type": entry.kind.map_or("UNKNOWN", Kind::name),
        "value": entry.value,
        "source": source_name(entry.source),
        "default": entry.source == ConfigSource::Default,
        "read_only": entry.read_only,
        "sensitive": entry.is_sensitive,
        "synonyms": synonyms,
    })
}

fn assert_same(entries: &[ConfigEntry], golden: &Json) {
    let golden = golden["configs"].as_array().unwrap();
    let is_of_kafka = |entry: &&ConfigEntry| !broker_keys().any(|key| key.is_own && key.name == entry.name);
    let ours: Vec<Json> = entries.iter().filter(is_of_kafka).map(to_json).collect();
    for (ours, golden) in ours.iter().zip(golden) {
        // The default for syncs differs on purpose.
        let is_syncs = ["flush.messages", "log.flush.interval.messages"].contains(&&*text(&golden["name"]));
        let golden = golden.to_string();
        let expected = if is_syncs { golden.replace("9223372036854775807", "1") } else { golden };
        assert_eq!(ours.to_string(), expected);
    }
    assert_eq!(ours.len(), golden.len());
}

#[test]
fn described_configs_match_those_of_kafka() {
    let fixed = golden_fixed();
    let dynamic = map(&[("log.cleaner.threads", "2")]);
    let cluster = map(&[("message.max.bytes", "1000000"), ("min.insync.replicas", "1")]);
    let layers = Layers { broker: &dynamic, cluster: &cluster, fixed: &fixed };
    assert_same(&describe::broker(&layers, None), &resource(4, "1"));
    assert_same(&describe::cluster_default(&layers, None), &resource(4, ""));
    let bytes = map(&[("segment.bytes", "1048576"), ("index.interval.bytes", "4096")]);
    assert_same(&describe::topic(&bytes, &layers, Some(&[])), &resource(2, "bytes"));
    let compacted =
        map(&[("cleanup.policy", "compact"), ("segment.ms", "1000"), ("min.cleanable.dirty.ratio", "0.01")]);
    let mut entries = describe::topic(&compacted, &layers, None);
    let golden = resource(2, "compacted");
    for entry in golden["configs"].as_array().unwrap() {
        assert!(
            entry["source"] != "DYNAMIC_TOPIC_CONFIG" || compacted.contains_key(&text(&entry["name"])),
            "the golden topic also sets {}",
            entry["name"]
        );
    }
    assert_same(&entries, &golden);
    entries = describe::group(&NoOverrides, &layers, None);
    assert_same(&entries, &resource(32, "g-848"));
    assert_same(&describe::client_metrics(&NoOverrides, &layers, None), &resource(16, "metrics"));
}

/// The properties of a broker in ZooKeeper mode.
fn with_zookeeper(more: &[(&str, &str)]) -> StaticConfig {
    StaticConfig::new(map(&[&[("zookeeper.connect", "a:1")], more].concat())).unwrap()
}

#[test]
fn describes_topics_as_kafka_3_9_does_in_zookeeper_mode() {
    let golden: Json = serde_json::from_str(TOPIC_OF_3_9).unwrap();
    let set = |source: &str| {
        let synonyms =
            golden["configs"].as_array().unwrap().iter().flat_map(|entry| entry["synonyms"].as_array());
        let set = synonyms.flatten().filter(|synonym| synonym[2] == source);
        set.map(|synonym| (text(&synonym[0]), text(&synonym[1]))).collect::<Map>()
    };
    let mut properties = set("STATIC_BROKER_CONFIG");
    properties.insert("zookeeper.connect".into(), "a:1".into());
    let (fixed, cluster) = (StaticConfig::new(properties).unwrap(), set("DYNAMIC_DEFAULT_BROKER_CONFIG"));
    let layers = Layers { cluster: &cluster, ..Layers::of(&fixed) };
    assert_same(&describe::topic(&set("DYNAMIC_TOPIC_CONFIG"), &layers, None), &golden);
}

/// Topics of Apache Kafka 3.9 may have keys and values that Apache Kafka 4 refuses.
#[test]
fn zookeeper_mode_accepts_the_topic_properties_of_kafka_3_9() {
    let (kraft, zookeeper) = (StaticConfig::default(), with_zookeeper(&[]));
    for (name, value) in [
        ("message.format.version", "2.8-IV1"),
        ("message.format.version", "0.10.2.1"),
        ("message.downconversion.enable", "false"),
        ("message.timestamp.difference.max.ms", "1000"),
        ("segment.bytes", "100000"),
    ] {
        let all = map(&[(name, value), ("retention.ms", "60000")]);
        assert_eq!(alter::validate_topic(&all, &Layers::of(&zookeeper)), Ok(()), "{name}={value}");
        assert_eq!(
            alter::validate_topic(&all, &Layers::of(&kraft)).unwrap_err().code(),
            40,
            "{name}={value}"
        );
    }
    for (name, value) in [
        ("message.format.version", "2.9"),
        ("message.format.version", "2.8-IV2"),
        ("segment.bytes", "13"),
        ("internal.segment.bytes", "100"),
    ] {
        let error = alter::validate_topic(&map(&[(name, value)]), &Layers::of(&zookeeper)).unwrap_err();
        assert_eq!(error.code(), 40, "{name}={value}");
    }
    for name in ["remote.log.copy.disable", "remote.log.delete.on.disable"] {
        let validate = |value, fixed| alter::validate_topic(&map(&[(name, value)]), &Layers::of(fixed));
        let error = validate("true", &zookeeper).unwrap_err();
        assert!(error.to_string().ends_with("under Zookeeper's mode."), "{error}");
        assert_eq!((validate("false", &zookeeper), validate("true", &kraft)), (Ok(()), Ok(())));
    }
}

#[test]
fn static_properties_of_kafka_3_9_cannot_be_changed_dynamically() {
    let change = |name, fixed: &StaticConfig| {
        alter::broker_change(-1, "", &map(&[(name, "1")]), &Layers::of(fixed)).map_err(|why| why.to_string())
    };
    for name in [
        "zookeeper.connect",
        "zookeeper.session.timeout.ms",
        "log.message.format.version",
        "reserved.broker.max.id",
        "password.encoder.secret",
    ] {
        let error = Err(format!("Cannot update these configs dynamically: Set({name})"));
        assert_eq!(change(name, &with_zookeeper(&[])), error);
    }
    assert_eq!(change("log.message.timestamp.difference.max.ms", &with_zookeeper(&[])), Ok(()));
}

#[test]
fn zookeeper_mode_applies_the_segment_and_timestamp_limits_of_kafka_3_9() {
    let topic = |own: &[(&str, &str)], fixed: &StaticConfig| TopicConfig::of(&map(own), &Layers::of(fixed));
    let times = |own: &[(&str, &str)], fixed: &StaticConfig| {
        let config = topic(own, fixed);
        (config.message_timestamp_before_max_ms, config.message_timestamp_after_max_ms)
    };
    let fixed = with_zookeeper(&[]);
    assert_eq!(topic(&[("segment.bytes", "100000")], &fixed).segment_bytes, 100_000);
    assert_eq!(times(&[], &fixed), (i64::MAX, i64::MAX));
    let old = ("message.timestamp.difference.max.ms", "1000");
    assert_eq!(times(&[old], &fixed), (1000, 1000));
    assert_eq!(times(&[old, ("message.timestamp.after.max.ms", "5")], &fixed), (1000, 5));
    let fixed =
        with_zookeeper(&[("log.segment.bytes", "2000"), ("log.message.timestamp.difference.max.ms", "7")]);
    assert_eq!((topic(&[], &fixed).segment_bytes, times(&[], &fixed)), (2000, (7, 7)));
    let cluster = map(&[("log.segment.bytes", "3000")]);
    assert_eq!(alter::broker_change(-1, "", &cluster, &Layers::of(&fixed)), Ok(()));
    let layers = Layers { cluster: &cluster, ..Layers::of(&fixed) };
    assert_eq!((TopicConfig::of(&NoOverrides, &layers).segment_bytes, layers.ignored().len()), (3000, 0));
}

#[test]
fn describes_only_the_requested_properties() {
    let fixed = StaticConfig::default();
    let entries = describe::topic(&NoOverrides, &Layers::of(&fixed), Some(&["retention.ms", "nothing"]));
    assert_eq!(entries.len(), 1);
    assert_eq!(entries[0].value.as_deref(), Some("604800000"));
    assert_eq!(entries[0].synonyms.len(), 0, "log.retention.ms is unset, so its synonyms are not shown");
}

#[test]
fn property_definitions_have_valid_defaults_and_fallbacks() {
    let of_zookeeper = zookeeper_keys().chain(changed_zookeeper_keys()).chain(zookeeper_topic_keys());
    let resources = topic_keys().chain(group_keys()).chain(client_metrics_keys());
    for key in broker_keys().chain(resources).chain(of_zookeeper) {
        if let Some(default) = key.default {
            let value = parse(key, default).unwrap_or_else(|e| panic!("{}: {e}", key.name));
            assert_eq!(value.to_string(), default, "{}", key.name);
        }
        for fallback in key.fallbacks {
            assert!(with_zookeeper(&[]).key(fallback.name).is_some(), "{}", fallback.name);
        }
    }
    for fixed in [StaticConfig::default(), with_zookeeper(&[])] {
        assert!(fixed.topic_keys().iter().all(|key| fixed.topic_key(key.name) == Some(*key)));
    }
    assert_eq!(broker_keys().filter(|key| !key.internal && !key.is_own).count(), 350);
    let mut removed: Vec<Json> = serde_json::from_str(KEYS_OF_3_9).unwrap();
    for key in zookeeper_keys() {
        let row = serde_json::json!([key.name, key.kind.name(), key.default, !key.is_dynamic()]);
        assert_eq!(row, removed.remove(0));
    }
    assert!(removed.is_empty());
}

#[test]
fn config_precedence_is_topic_then_broker_then_cluster_default_then_static() {
    let fixed =
        StaticConfig::new(map(&[("log.retention.hours", "2"), ("log.roll.jitter.hours", "1")])).unwrap();
    let none = NoOverrides;
    let cluster = map(&[("log.retention.ms", "5000"), ("log.segment.bytes", "nonsense")]);
    let broker = map(&[("log.retention.ms", "-7")]);
    let own = map(&[("retention.ms", "77")]);
    let retention =
        |overrides: &dyn Overrides, layers: &Layers<'_>| TopicConfig::of(overrides, layers).retention_ms;
    assert_eq!(retention(&none, &Layers::of(&fixed)), 7_200_000);
    let layers = Layers { broker: &none, cluster: &cluster, fixed: &fixed };
    assert_eq!(retention(&none, &layers), 5000);
    let layers = Layers { broker: &broker, ..layers };
    assert_eq!(retention(&none, &layers), -1);
    assert_eq!(retention(&own, &layers), 77);
    let topic = TopicConfig::of(&none, &layers);
    assert_eq!(topic.segment_bytes, 1 << 30, "a wrong dynamic value is as if absent");
    assert_eq!(topic.segment_jitter_ms, 3_600_000);
    assert_eq!(topic.flush_ms, i64::MAX);
    assert!(topic.cleanup_policy.delete && !topic.cleanup_policy.compact);
}

#[test]
fn invalid_values_are_rejected_with_kafkas_error_messages() {
    let message = |key: &'static ConfigDef, text| parse(key, text).unwrap_err().to_string();
    let broker = |name| broker_key(name).unwrap();
    let topic = |name| topic_key(name).unwrap();
    for (key, text, expected) in [
        (
            broker("num.io.threads"),
            "many",
            "Invalid value many for configuration num.io.threads: Not a number of type INT",
        ),
        (
            topic("retention.ms"),
            "-2",
            "Invalid value -2 for configuration retention.ms: Value must be at least -1",
        ),
        (
            topic("cleanup.policy"),
            "delete, shred",
            "Invalid value shred for configuration cleanup.policy: String must be one of: compact, delete",
        ),
        (
            topic("compression.type"),
            "rar",
            "Invalid value rar for configuration compression.type: String must be one of: uncompressed, \
             zstd, lz4, snappy, gzip, producer",
        ),
        (
            topic("preallocate"),
            "yes",
            "Invalid value yes for configuration preallocate: Expected value to be either true or false",
        ),
        (
            topic("min.cleanable.dirty.ratio"),
            "1.5",
            "Invalid value 1.5 for configuration min.cleanable.dirty.ratio: Value must be no more than 1",
        ),
        (
            topic("compression.gzip.level"),
            "0",
            "Invalid value 0 for configuration compression.gzip.level: Value must be between 1 and 9 or \
             equal to -1",
        ),
    ] {
        assert_eq!(message(key, text), expected);
    }
    assert_eq!(parse(broker("num.io.threads"), " +8 ").unwrap(), Value::Integer(8));
    assert_eq!(parse(topic("cleanup.policy"), " compact , delete ").unwrap().to_string(), "compact,delete");
}

#[test]
fn altering_configs_omits_unchanged_values_and_rejects_invalid_operations() {
    let current = map(&[("cleanup.policy", "delete"), ("retention.ms", "5")]);
    let set = |name, operation, value| Alteration { name, operation, value };
    let changes = alter::incremental(
        ResourceType::Topic,
        &current,
        &[
            set("cleanup.policy", Operation::Append, Some("compact,delete")),
            set("retention.ms", Operation::Set, Some("5")),
            set("segment.ms", Operation::Delete, None),
            set("leader.replication.throttled.replicas", Operation::Append, Some("0:1")),
        ],
    );
    let expected = [
        Change { name: "cleanup.policy".into(), value: Some("delete,compact".into()) },
        Change { name: "leader.replication.throttled.replicas".into(), value: Some("0:1".into()) },
    ];
    assert_eq!(changes.unwrap(), expected);
    let wrong = alter::incremental(
        ResourceType::Topic,
        &current,
        &[set("retention.ms", Operation::Append, Some("1"))],
    );
    assert_eq!(
        wrong.unwrap_err().to_string(),
        "Can't APPEND to key retention.ms because its type is not LIST."
    );
    let changes = alter::legacy(ResourceType::Topic, &current, &[("retention.ms", "6")]);
    assert_eq!(alter::merged(&current, &changes), map(&[("retention.ms", "6")]));
    let twice = [set("a", Operation::Delete, None), set("a", Operation::Set, None)];
    assert_eq!(alter::check_form(&twice).unwrap_err().code(), 42);
    assert_eq!(alter::check_form(&twice[1..]).unwrap_err().to_string(), "Null value not supported for : a");
}

#[test]
fn topic_group_and_broker_config_changes_are_validated() {
    let fixed = golden_fixed();
    let layers = Layers::of(&fixed);
    let topic = |pairs| alter::validate(ResourceType::Topic, "t", &map(pairs), &layers);
    assert_eq!(topic(&[("segment.ms", "1")]), Ok(()));
    assert_eq!(
        topic(&[("no.such.config", "1")]).unwrap_err().to_string(),
        "Unknown topic config name: no.such.config"
    );
    assert_eq!(topic(&[("segment.bytes", "1000")]).unwrap_err().code(), 40);
    assert!(topic(&[("min.compaction.lag.ms", "5"), ("max.compaction.lag.ms", "4")]).is_err());
    assert_eq!(alter::validate_topic_name("a/b").unwrap_err().code(), 17);
    let group = |pairs| alter::validate(ResourceType::Group, "g", &map(pairs), &layers);
    assert_eq!(group(&[("consumer.session.timeout.ms", "46000")]), Ok(()));
    assert_eq!(
        group(&[("consumer.session.timeout.ms", "46")]).unwrap_err().to_string(),
        "consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive."
    );
    let broker = |name, pairs| alter::broker_change(1, name, &map(pairs), &layers);
    assert_eq!(broker("", &[("message.max.bytes", "9")]), Ok(()));
    assert_eq!(broker("2", &[]).unwrap_err().code(), 42);
    assert_eq!(
        broker("1", &[("node.id", "7")]).unwrap_err().to_string(),
        "Cannot update these configs dynamically: [node.id]"
    );
    assert!(broker("", &[("listeners", "PLAINTEXT://:1")]).is_err(), "only for one broker");
    let listeners = fixed.original("listeners").unwrap();
    let own = |name: &str, pairs: &[(&str, &str)]| alter::broker_change(1, name, &map(pairs), &layers);
    assert_eq!(own("1", &[("listeners", listeners)]), Ok(()), "that is where it listens");
    let error = own("1", &[("listeners", &format!("{listeners},EXTRA://:1"))]).unwrap_err();
    assert!(error.to_string().contains("restart the node"), "{error}");
    assert_eq!(broker("1", &[("num.replica.fetchers", "2"), ("metric.reporters", "")]), Ok(()));
    for (name, base) in [
        ("max.connections", "max.connections"),
        ("max.connection.creation.rate", "max.connection.creation.rate"),
        ("listener.name.plaintext.max.connections", "max.connections"),
        ("listener.name.plaintext.max.connection.creation.rate", "max.connection.creation.rate"),
    ] {
        let error = own("1", &[(name, "0")]).unwrap_err();
        let why = format!(
            "Invalid value org.apache.kafka.common.config.ConfigException: Invalid {base} 0 for configuration Invalid \
             dynamic configuration"
        );
        assert_eq!((error.code(), error.to_string()), (42, why), "{name}");
        assert_eq!(own("1", &[(name, "1")]), Ok(()), "{name}");
        let stored = map(&[(name, "0")]);
        let layers = Layers { broker: &stored, ..layers };
        assert_eq!(layers.ignored().len(), 1);
        let all = map(&[(name, "0"), ("message.max.bytes", "9")]);
        assert_eq!(alter::broker_change(1, "1", &all, &layers), Ok(()), "it is stored and ignored");
    }
    for (name, value) in [
        ("listener.name.plaintext.max.connections.per.ip", "5"),
        ("listener.name.plaintext.message.max.bytes", "9"),
    ] {
        let error = own("", &[(name, value)]).unwrap_err();
        let why = "Cannot update these configs at default cluster level, broker id must be specified";
        assert_eq!((error.code(), error.to_string()), (42, format!("{why}: [{name}]")));
    }
    assert_eq!(broker("", &[("listener.name.plaintext.max.connections", "5")]), Ok(()));
    assert_eq!(broker("", &[("log.cleaner.dedupe.buffer.size", "1048576")]).unwrap_err().code(), 42);
    assert_eq!(broker("", &[("log.cleaner.dedupe.buffer.size", "1048577")]), Ok(()));
    assert_eq!(broker("", &[("max.connections.per.ip.overrides", "127.0.0.1=8")]).unwrap_err().code(), 42);
    let set = map(&[("num.io.threads", "16")]);
    let layers = Layers { cluster: &set, ..layers };
    let all = map(&[("num.io.threads", "16"), ("message.max.bytes", "9")]);
    assert_eq!(alter::broker_change(1, "", &all, &layers), Ok(()), "what another node has set may stay");
    assert!(broker("1", &[("ssl.keystore.password", "x")]).is_err(), "only with a listener");
    assert_eq!(broker("1", &[("log.retention.ms", "0")]).unwrap_err().code(), 42);
}

/// Values that five test libraries send. Some of them leave a comma at the end.
#[test]
fn listener_lists_may_have_spaces_and_trailing_commas() {
    let config = |advertised: &str| {
        let properties = map(&[
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER,"),
            ("listeners", "PLAINTEXT://0.0.0.0:9092, BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094,"),
            ("advertised.listeners", advertised),
            ("listener.security.protocol.map", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"),
            ("inter.broker.listener.name", "BROKER"),
            ("controller.quorum.voters", "1@localhost:9094"),
            ("log.dirs", "/a,/b,"),
        ]);
        StaticConfig::new(properties).and_then(NodeConfig::new)
    };
    let good = config("PLAINTEXT://localhost:32768,BROKER://c0ffee:9093,").unwrap();
    assert_eq!(good.log_dirs, ["/a", "/b"]);
    assert_eq!(good.controller_listener_names, ["CONTROLLER"]);
    let names: Vec<&str> = good.advertised_listeners.iter().map(|e| &*e.name).collect();
    assert_eq!(names, ["PLAINTEXT", "BROKER"]);
    let controller = &good.advertised_controller_listeners[0];
    assert_eq!((&*controller.host, controller.port), ("", 9094), "reached by the machine's name");
    assert_eq!(config("BROKER://c0ffee:9093").unwrap().advertised_listeners.len(), 1);
    assert!(config("BROKER://c0ffee:9093,CONTROLLER://0.0.0.0:9094").is_err(), "nobody can reach that");
}

#[test]
fn kraft_node_configuration_is_validated() {
    let good = [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("controller.listener.names", "CONTROLLER"),
        ("listeners", "PLAINTEXT://127.0.0.1:29800,CONTROLLER://127.0.0.1:29801"),
        ("controller.quorum.voters", "1@127.0.0.1:29801"),
        ("log.dirs", "good"),
    ];
    let node = |change: &[(&str, &str)], without: &str| {
        let mut properties = map(&good);
        properties.extend(map(change));
        properties.remove(without);
        StaticConfig::new(properties).and_then(NodeConfig::new)
    };
    let config = node(&[], "").unwrap();
    assert!(config.is_broker && config.is_controller);
    assert_eq!(config.broker_listeners().count(), 1);
    assert_eq!(config.controller_listeners().next().unwrap().to_string(), "CONTROLLER://127.0.0.1:29801");
    assert_eq!(config.advertised_listeners[0].port, 29800);
    assert_eq!(config.metadata_log_dir, "good");
    let message = |change: &[(&str, &str)], without: &str| node(change, without).unwrap_err().to_string();
    for (change, without, expected) in [
        (
            &[][..],
            "process.roles",
            "Missing required configuration \"process.roles\" which has no default value. Set it for KRaft mode, \
             or zookeeper.connect for ZooKeeper mode.",
        ),
        (&[], "node.id", "Missing required configuration \"node.id\" which has no default value."),
        (
            &[("controller.quorum.voters", "5@127.0.0.1:29801")],
            "",
            "If process.roles contains the 'controller' role, the node id 1 must be included in the set of \
             voters controller.quorum.voters=Set(5)",
        ),
        (
            &[("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT")],
            "controller.listener.names",
            "controller.listener.names must contain at least one value appearing in the 'listeners' \
             configuration when running the KRaft controller role",
        ),
        (
            &[("advertised.listeners", "PLAINTEXT://0.0.0.0:29800")],
            "",
            "advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable IP address.",
        ),
    ] {
        assert_eq!(message(change, without), expected);
    }
    for (key, value) in [
        ("broker.id", "2"),
        ("listeners", "PLAINTEXT://:1,CONTROLLER://:1"),
        ("listeners", "PLAINTEXT:1"),
        ("listeners", "PLAINTEXT://:1,X://:2,CONTROLLER://:3"),
        ("process.roles", "broker,broker"),
        ("process.roles", "zookeeper"),
        ("inter.broker.listener.name", "INTERNAL"),
        ("controller.quorum.voters", "1@:9"),
        ("controller.quorum.voters", ""),
        ("log.retention.ms", "0"),
        ("log.cleaner.dedupe.buffer.size", "1000000"),
        ("log.cleaner.threads", "128"),
        ("replica.socket.timeout.ms", "499"),
        ("controller.quorum.election.timeout.ms", "-1"),
        ("max.connections.per.ip.overrides", "127.0.0.1=8"),
        ("max.connections.per.ip.overrides", "127.0.0.1:8;127.0.0.2:9"),
        ("max.connections.per.ip.overrides", "127.0.0.1:8,127.0.0.2"),
        ("max.connections.per.ip.overrides", "127.0.0.1:many"),
    ] {
        assert!(node(&[(key, value)], "").is_err(), "{key}={value}");
    }
    assert!(node(&[("max.connections.per.ip.overrides", "127.0.0.1:8, ::1 : 9,a-host:0,")], "").is_ok());
    let config = node(&[("broker.id", "1"), ("zookeeper.connect", "z:1")], "node.id").unwrap();
    assert_eq!((config.node_id, config.warnings.len()), (1, 1));
}

#[test]
fn zookeeper_mode_configuration_is_validated() {
    let node = |change: &[(&str, &str)]| {
        let mut properties = map(&[("zookeeper.connect", "a:1,b/kafka"), ("log.dirs", "/data")]);
        properties.extend(map(change));
        StaticConfig::new(properties).and_then(NodeConfig::new)
    };
    let of = |config: &NodeConfig| match &config.mode {
        Mode::ZooKeeper(zookeeper) => zookeeper.clone(),
        Mode::KRaft => panic!("{config:?}"),
    };
    let mut config = node(&[]).unwrap();
    let expected = ZooKeeperConfig {
        connect: "a:1,b/kafka".to_owned(),
        session_timeout_ms: 18_000,
        connection_timeout_ms: 18_000,
        broker_id: None,
        generates_broker_id: true,
        reserved_broker_max_id: 1000,
        inter_broker_protocol_version: protocol::features::MetadataVersion(21),
        control_listener_name: "PLAINTEXT".to_owned(),
        controller_socket_timeout_ms: 30_000,
        controlled_shutdown: Some(ControlledShutdown { max_retries: 3, retry_backoff_ms: 5000 }),
    };
    assert_eq!(of(&config), expected);
    assert!(config.is_broker && !config.is_controller && config.warnings.is_empty());
    assert_eq!((config.node_id, &*config.metadata_log_dir), (-1, "/data"));
    config.set_broker_id(1001);
    assert_eq!(config.node_id, 1001);

    let config =
        node(&[("node.id", "7"), ("zookeeper.session.timeout.ms", "6000"), ("some.key", "x")]).unwrap();
    assert_eq!(
        (config.node_id, of(&config).broker_id, of(&config).connection_timeout_ms),
        (7, Some(7), 6000)
    );
    assert_eq!(config.properties.unknown().collect::<Vec<_>>(), ["some.key"]);
    assert_eq!(config.properties.unused().count(), 0);
    let both = node(&[
        ("process.roles", "broker"),
        ("node.id", "1"),
        ("controller.quorum.voters", "2@c:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("zookeeper.session.timeout.ms", "6000"),
    ]);
    let both = both.unwrap();
    assert_eq!((&both.mode, both.warnings.len()), (&Mode::KRaft, 1));
    assert_eq!(both.properties.unused().collect::<Vec<_>>(), ["zookeeper.session.timeout.ms"]);
    assert_eq!(both.properties.unknown().count(), 0);

    let listeners = [
        ("listeners", "A://:1,B://:2"),
        ("listener.security.protocol.map", "A:PLAINTEXT,B:PLAINTEXT"),
        ("inter.broker.listener.name", "A"),
    ];
    let control = |name| node(&[&listeners[..], &[("control.plane.listener.name", name)]].concat());
    assert_eq!(of(&control("b").unwrap()).control_listener_name, "B");
    let error_of = |config: Result<NodeConfig, ConfigError>| config.unwrap_err().to_string();
    assert_eq!(
        error_of(control("A")),
        "control.plane.listener.name, when defined, should have a different value from the inter broker listener \
         name. Currently they both have the value A"
    );
    assert!(error_of(control("C")).contains("must be a listener name defined in advertised.listeners"));
    for (change, expected) in [
        (
            &[("broker.id", "1001")][..],
            "broker.id must be greater than or equal to -1 and not greater than reserved.broker.max.id",
        ),
        (&[("broker.id.generation.enable", "false")], "broker.id must be greater than or equal to 0"),
        (
            &[("inter.broker.protocol.version", "2.8")],
            "Invalid value 2.8 for configuration inter.broker.protocol.version: Version must be one of 3.0 to 3.9 in \
             ZooKeeper mode. Remove the property if no broker is older than 3.0",
        ),
        (
            &[("controller.listener.names", "CONTROLLER")],
            "controller.listener.names must be empty when not running in KRaft mode: [CONTROLLER]",
        ),
    ] {
        assert_eq!(error_of(node(change)), expected);
    }
    assert!(node(&[("broker.id", "1001"), ("broker.id.generation.enable", "false")]).is_ok());
}

#[test]
fn zookeeper_connect_is_normalized_and_validated() {
    let connect = |text: &str| {
        let properties = map(&[("zookeeper.connect", text)]);
        match StaticConfig::new(properties).and_then(NodeConfig::new).map(|config| config.mode) {
            Ok(Mode::ZooKeeper(zookeeper)) => zookeeper.connect,
            other => panic!("{text}: {other:?}"),
        }
    };
    for (text, read) in [
        ("localhost", "localhost"),
        (" a:1, b:2 ,", "a:1,b:2"),
        ("a:1,b:2/kafka/one", "a:1,b:2/kafka/one"),
        ("a:1/", "a:1"),
        ("a:1/kafka/", "a:1/kafka"),
        ("[::1]:2181,[fe80::1%eth0]", "[::1]:2181,[fe80::1%eth0]"),
    ] {
        assert_eq!(connect(text), read);
    }
    for text in
        ["", "/kafka", ":2181", "a:b", "a:0", "a:99999", "a b:1", "a:1//kafka", "a:1/x/../y", "zk://a:1"]
    {
        let properties = map(&[("zookeeper.connect", text)]);
        assert!(StaticConfig::new(properties).and_then(NodeConfig::new).is_err(), "{text}");
    }
}

#[test]
fn stored_value_of_a_read_only_key_is_reported_as_ignored_and_not_described() {
    let (fixed, stored) = (StaticConfig::default(), map(&[("advertised.listeners", "PLAINTEXT://old:9092")]));
    let layers = Layers { broker: &stored, ..Layers::of(&fixed) };

    assert_eq!(layers.value("advertised.listeners"), None);
    assert_eq!(layers.synonyms("advertised.listeners"), []);
    assert_eq!(layers.ignored(), ["advertised.listeners: it can only be set in the properties file"]);
}

#[test]
fn invalid_stored_value_does_not_hide_the_cluster_default() {
    let (fixed, cluster) = (StaticConfig::default(), map(&[("log.roll.ms", "5000")]));
    for key in ["log.roll.ms", "log.roll.hours"] {
        let stored = map(&[(key, "soon")]);
        let layers = Layers { broker: &stored, cluster: &cluster, ..Layers::of(&fixed) };
        assert_eq!(TopicConfig::of(&NoOverrides, &layers).segment_ms, 5000, "{key}");
    }
}

#[test]
fn own_properties_are_typed_and_read_only_like_any_other() {
    for (name, value) in [
        ("advertise.reached.address", "yes"),
        ("log.dir.reserved.space", "5 GB"),
        ("memory.limit.bytes", "1"),
    ] {
        let error = StaticConfig::new([(name.to_owned(), value.to_owned())].into()).unwrap_err();
        assert!(error.to_string().contains(name), "{error}");
    }
    assert!(broker_keys().filter(|key| key.is_own).all(|key| !key.is_dynamic()));
}

#[test]
fn a_stored_value_of_an_own_property_blocks_no_other_change() {
    let stored = ("log.dir.reserved.space", "5GB");
    let (fixed, old) = (golden_fixed(), map(&[stored]));
    let layers = Layers { broker: &old, cluster: &old, fixed: &fixed };

    assert_eq!(alter::broker_change(1, "", &map(&[stored, ("log.retention.ms", "1")]), &layers), Ok(()));
    assert!(alter::broker_change(1, "", &map(&[(stored.0, "1")]), &layers).is_err());
}
