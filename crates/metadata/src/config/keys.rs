//! Defines the tables of configuration keys, and looks up keys by name.

mod broker;
mod resources;
mod security;
mod topic;
mod zookeeper;

use std::sync::LazyLock;

use super::def::{ConfigDef, Effect};

pub use self::broker::BrokerConfig;
pub use self::topic::TopicConfig;

/// The values of `compression.type`, in Kafka's order.
const COMPRESSION_TYPES: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
/// The values allowed in the `cleanup.policy` list.
const CLEANUP_POLICIES: &[&str] = &["compact", "delete"];
/// The values of `message.timestamp.type`.
const TIMESTAMP_TYPES: &[&str] = &["CreateTime", "LogAppendTime"];
/// The values of `security.inter.broker.protocol`.
const SECURITY_PROTOCOLS: &[&str] = &["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// This constant and the following ones tell the user why changing a key has no effect.
const THREADS: &str = "the number of threads depends on the number of CPUs";
const CLASSES: &str = "this node does not run on a JVM and loads no classes";
const JVM: &str = "it only configures the JVM's security providers";
const KERBEROS: &str = "Kerberos is not supported";
const TOKENS_ON_DEMAND: &str = "this node refreshes tokens on demand";
const BUFFERS: &str = "the coordinators keep no buffers between writes";
const TIERED_STORAGE: &str = "tiered storage is not supported yet";

const _: () = {
    assert_documented(broker::KEYS);
    assert_documented(security::KEYS);
    assert_documented(zookeeper::KEYS);
    assert_documented(zookeeper::CHANGED);
};

const fn assert_documented(keys: &[ConfigDef]) {
    let mut key = 0;
    while key < keys.len() {
        let (Effect::Acts(text) | Effect::ActsAtStart(text) | Effect::Idle(text) | Effect::Lacking(text)) =
            keys[key].effect;
        let is_documented = !text.is_empty() || !keys[key].is_dynamic();
        assert!(is_documented, "a key that can be changed at run time needs a text");
        key += 1;
    }
}

type Table = foldhash::HashMap<&'static str, &'static ConfigDef>;

static BROKER: LazyLock<Table> = LazyLock::new(|| broker_keys().map(|key| (key.name, key)).collect());

/// The broker keys of ZooKeeper mode. A later definition replaces an earlier one of the same name.
static BROKER_WITH_ZOOKEEPER: LazyLock<Table> = LazyLock::new(|| {
    let keys = broker_keys().chain(zookeeper::KEYS).chain(zookeeper::CHANGED);
    keys.map(|key| (key.name, key)).collect()
});

static TOPIC: LazyLock<Vec<&'static ConfigDef>> = LazyLock::new(|| topic::KEYS.iter().collect());

/// The topic keys of ZooKeeper mode. Keys marked `internal` or `newer` are left out, because Apache Kafka 3.9
/// does not have them.
static TOPIC_WITH_ZOOKEEPER: LazyLock<Vec<&'static ConfigDef>> = LazyLock::new(|| {
    let is_same =
        |key: &&ConfigDef| !key.internal && !key.newer && find(zookeeper::TOPIC, key.name).is_none();
    let mut keys: Vec<_> = topic::KEYS.iter().filter(is_same).chain(zookeeper::TOPIC).collect();
    keys.sort_by_key(|key| key.name);
    keys
});

/// All static broker keys, including internal ones, ordered by area.
pub fn broker_keys() -> impl Iterator<Item = &'static ConfigDef> {
    broker::KEYS.iter().chain(security::KEYS)
}

/// The broker keys that can only be set dynamically (replication quotas).
pub fn dynamic_only_keys() -> impl Iterator<Item = &'static ConfigDef> {
    broker::DYNAMIC_ONLY.iter()
}

/// The broker keys that Apache Kafka 4 removed, sorted by name. They apply only in ZooKeeper mode.
pub fn zookeeper_keys() -> impl Iterator<Item = &'static ConfigDef> {
    zookeeper::KEYS.iter()
}

/// Returns the broker keys that are defined differently in ZooKeeper mode, sorted by name.
pub fn changed_zookeeper_keys() -> impl Iterator<Item = &'static ConfigDef> {
    zookeeper::CHANGED.iter()
}

/// The topic keys that exist only in ZooKeeper mode, or have different rules there, sorted by name.
pub fn zookeeper_topic_keys() -> impl Iterator<Item = &'static ConfigDef> {
    zookeeper::TOPIC.iter()
}

/// Looks up a broker key by its exact name, in the table for ZooKeeper mode or for KRaft mode.
pub(super) fn broker_key_of(is_zookeeper_mode: bool, name: &str) -> Option<&'static ConfigDef> {
    let table = if is_zookeeper_mode { &BROKER_WITH_ZOOKEEPER } else { &BROKER };
    table.get(name).copied()
}

/// Looks up a broker key that has another default if the node's data is temporary.
pub(super) fn key_with_temporary_data(name: &str) -> Option<&'static ConfigDef> {
    find(broker::WITH_TEMPORARY_DATA, name)
}

/// Returns the topic keys for ZooKeeper mode or for KRaft mode, sorted by name.
pub(super) fn topic_keys_of(is_zookeeper_mode: bool) -> &'static [&'static ConfigDef] {
    if is_zookeeper_mode { &TOPIC_WITH_ZOOKEEPER } else { &TOPIC }
}

/// All topic keys of KRaft mode, sorted by name.
pub fn topic_keys() -> impl Iterator<Item = &'static ConfigDef> {
    topic::KEYS.iter()
}

/// All group keys, sorted by name.
pub fn group_keys() -> impl Iterator<Item = &'static ConfigDef> {
    resources::GROUP.iter()
}

/// All client-metrics keys, sorted by name.
pub fn client_metrics_keys() -> impl Iterator<Item = &'static ConfigDef> {
    resources::CLIENT_METRICS.iter()
}

/// Looks up a broker key by its exact name. For dynamic-only keys, use [`dynamic_only_key`].
pub fn broker_key(name: &str) -> Option<&'static ConfigDef> {
    BROKER.get(name).copied()
}

/// Looks up a dynamic-only broker key (a replication quota) by its exact name.
pub fn dynamic_only_key(name: &str) -> Option<&'static ConfigDef> {
    find(broker::DYNAMIC_ONLY, name)
}

/// The ZooKeeper-only broker key with exactly this name.
pub(super) fn zookeeper_key(name: &str) -> Option<&'static ConfigDef> {
    find(zookeeper::KEYS, name)
}

/// Looks up a topic property by its exact name, and returns its definition in KRaft mode.
pub fn topic_key(name: &str) -> Option<&'static ConfigDef> {
    find(topic::KEYS, name)
}

/// The group key with exactly this name.
pub fn group_key(name: &str) -> Option<&'static ConfigDef> {
    find(resources::GROUP, name)
}

/// The client-metrics key with exactly this name.
pub fn client_metrics_key(name: &str) -> Option<&'static ConfigDef> {
    find(resources::CLIENT_METRICS, name)
}

fn find(table: &'static [ConfigDef], name: &str) -> Option<&'static ConfigDef> {
    table.iter().find(|key| key.name == name)
}
