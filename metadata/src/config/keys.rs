//! The tables of all keys, one file for each area, and the lookup by name.

mod coordinators;
mod log;
mod replication;
mod resources;
mod security;
mod server;
mod topic;
mod zookeeper;

use std::sync::LazyLock;

use super::def::{ConfigDef, Effect};

/// The values of `compression.type`, in Kafka's order.
const COMPRESSION_TYPES: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
/// The members of `cleanup.policy`.
const CLEANUP_POLICIES: &[&str] = &["compact", "delete"];
/// The values of `message.timestamp.type`.
const TIMESTAMP_TYPES: &[&str] = &["CreateTime", "LogAppendTime"];
/// The values of `security.inter.broker.protocol`.
const SECURITY_PROTOCOLS: &[&str] = &["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Reasons why a change of a key has no effect.
const THREADS: &str = "the number of threads depends on the number of CPUs";
const CLASSES: &str = "this node does not run on a JVM and loads no classes";
const JVM: &str = "it only configures the JVM's security providers";
const KERBEROS: &str = "Kerberos is not supported";
const TOKENS_ON_DEMAND: &str = "this node refreshes tokens on demand";
const BUFFERS: &str = "the coordinators keep no buffers between writes";
const TIERED_STORAGE: &str = "tiered storage is not supported yet";

const BROKER_TABLES: &[&[ConfigDef]] =
    &[server::KEYS, log::KEYS, replication::KEYS, coordinators::KEYS, security::KEYS];

const _: () = {
    let mut table = 0;
    while table < BROKER_TABLES.len() {
        assert_told(BROKER_TABLES[table]);
        table += 1;
    }
    assert_told(zookeeper::KEYS);
    assert_told(zookeeper::CHANGED);
};

const fn assert_told(keys: &[ConfigDef]) {
    let mut key = 0;
    while key < keys.len() {
        let (Effect::Acts(told) | Effect::ActsAtStart(told) | Effect::Idle(told) | Effect::Lacking(told)) =
            keys[key].effect;
        let is_told = !told.is_empty() || !keys[key].is_dynamic();
        assert!(is_told, "a key that can be changed at run time needs a text");
        key += 1;
    }
}

/// Whether a key is marked as used. The compiler evaluates this, and refuses a typed field for any other key.
pub(super) const fn is_honoured(name: &str) -> bool {
    let tables = [
        server::KEYS,
        log::KEYS,
        replication::KEYS,
        replication::DYNAMIC_ONLY,
        coordinators::KEYS,
        security::KEYS,
        topic::KEYS,
    ];
    let mut table = 0;
    while table < tables.len() {
        let mut key = 0;
        while key < tables[table].len() {
            if is_same(tables[table][key].name, name) && tables[table][key].is_honoured() {
                return true;
            }
            key += 1;
        }
        table += 1;
    }
    false
}

const fn is_same(a: &str, b: &str) -> bool {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    if a.len() != b.len() {
        return false;
    }
    let mut at = 0;
    while at < a.len() {
        if a[at] != b[at] {
            return false;
        }
        at += 1;
    }
    true
}

type Table = foldhash::HashMap<&'static str, &'static ConfigDef>;

static BROKER: LazyLock<Table> = LazyLock::new(|| broker_keys().map(|key| (key.name, key)).collect());

/// The broker keys of ZooKeeper mode. Of two keys with one name, the later one counts.
static BROKER_WITH_ZOOKEEPER: LazyLock<Table> = LazyLock::new(|| {
    let keys = broker_keys().chain(zookeeper::KEYS).chain(zookeeper::CHANGED);
    keys.map(|key| (key.name, key)).collect()
});

static TOPIC: LazyLock<Vec<&'static ConfigDef>> = LazyLock::new(|| topic::KEYS.iter().collect());

/// The topic keys of ZooKeeper mode. Apache Kafka 3.9 has no internal ones, and no newer ones.
static TOPIC_WITH_ZOOKEEPER: LazyLock<Vec<&'static ConfigDef>> = LazyLock::new(|| {
    let is_same =
        |key: &&ConfigDef| !key.internal && !key.newer && find(zookeeper::TOPIC, key.name).is_none();
    let mut keys: Vec<_> = topic::KEYS.iter().filter(is_same).chain(zookeeper::TOPIC).collect();
    keys.sort_by_key(|key| key.name);
    keys
});

/// All static broker keys with the internal ones, ordered by area.
pub fn broker_keys() -> impl Iterator<Item = &'static ConfigDef> {
    BROKER_TABLES.iter().flat_map(|table| table.iter())
}

/// The broker keys that can only be set dynamically (replication quotas).
pub fn dynamic_only_keys() -> impl Iterator<Item = &'static ConfigDef> {
    replication::DYNAMIC_ONLY.iter()
}

/// The broker keys that Apache Kafka 4 has no longer, sorted by name. They count only in ZooKeeper mode.
pub fn zookeeper_keys() -> impl Iterator<Item = &'static ConfigDef> {
    zookeeper::KEYS.iter()
}

/// The broker keys that have other rules in ZooKeeper mode, sorted by name.
pub fn changed_zookeeper_keys() -> impl Iterator<Item = &'static ConfigDef> {
    zookeeper::CHANGED.iter()
}

/// The topic keys that count only in ZooKeeper mode, or have other rules there, sorted by name.
pub fn zookeeper_topic_keys() -> impl Iterator<Item = &'static ConfigDef> {
    zookeeper::TOPIC.iter()
}

/// The broker key with exactly this name in one of the two modes.
pub(super) fn broker_key_of(is_zookeeper_mode: bool, name: &str) -> Option<&'static ConfigDef> {
    let table = if is_zookeeper_mode { &BROKER_WITH_ZOOKEEPER } else { &BROKER };
    table.get(name).copied()
}

/// The topic keys of one of the two modes, sorted by name.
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

/// The broker key with exactly this name. Keys that can only be set dynamically are not found.
pub fn broker_key(name: &str) -> Option<&'static ConfigDef> {
    BROKER.get(name).copied()
}

/// The broker key with exactly this name, among those that can only be set dynamically (replication quotas).
pub fn dynamic_only_key(name: &str) -> Option<&'static ConfigDef> {
    find(replication::DYNAMIC_ONLY, name)
}

/// The broker key with exactly this name, among those that count only in ZooKeeper mode.
pub(super) fn zookeeper_key(name: &str) -> Option<&'static ConfigDef> {
    find(zookeeper::KEYS, name)
}

/// The topic key of KRaft mode with exactly this name.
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
