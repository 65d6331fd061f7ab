//! A test that keeps the tables of `docs/configuration.md` up to date with the code.
//!
//! The prose is edited in the page itself. Each `<!-- generated: NAME -->` line there is followed by a table
//! from here.

use std::collections::{BTreeMap, BTreeSet};

use metadata::config::{
    ConfigDef, Effect, Scope, broker_keys, changed_zookeeper_keys, dynamic_only_keys, group_keys, topic_keys,
    zookeeper_keys, zookeeper_topic_keys,
};

use crate::cli::help::honoured;
use crate::commands::dev;

/// A broker property belongs to the first area that lists a substring of its name.
const AREAS: [(&str, &[&str]); 14] = [
    ("quotas", &["quota.", "throttled.", "alter.log.dirs."]),
    ("oauth", &["sasl.oauthbearer.", "sasl.login."]),
    ("tls", &["ssl."]),
    ("sasl", &["sasl.", "auth", "delegation."]),
    ("share-groups", &["share.", "deadletterqueue."]),
    ("streams-groups", &["streams."]),
    ("consumer-groups", &["group.", "offsets.", "offset.metadata."]),
    ("transactions", &["transaction", "txn.", "producer.id."]),
    ("kraft", &["quorum.", "metadata.", "broker.heartbeat.", "broker.session.", "registration."]),
    ("replication", &["replica.", "leader."]),
    ("topic-defaults", &["topic", "num.partitions", "default."]),
    ("storage", &["log."]),
    ("network", &["listener", "connection", "socket.", "request.", "fetch.", "security."]),
    ("node", &["node.", "broker.", "process.", "config.", "shutdown."]),
];

/// Properties that `dev` sets to identify and connect its nodes. The page mentions them in its prose.
const WIRING: [&str; 10] = [
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.voters",
    "listener.security.protocol.map",
    "listeners",
    "log.dirs",
    "node.id",
    "process.roles",
    "zookeeper.connect",
];

fn area_of(name: &str) -> &'static str {
    if topic_keys().flat_map(|key| key.fallbacks).any(|fallback| fallback.name == name) {
        return "topic-defaults";
    }
    let area = AREAS.iter().find(|(_, parts)| parts.iter().any(|part| name.contains(part)));
    area.unwrap_or_else(|| panic!("add {name} to AREAS")).0
}

/// The content of a table cell, formatted as code unless it is empty.
fn code(value: Option<&str>) -> String {
    value.filter(|value| !value.is_empty()).map(|value| format!("`{value}` ")).unwrap_or_default()
}

fn table<'a>(rows: impl IntoIterator<Item = (&'a str, &'a str, &'a str)>) -> String {
    let mut table = String::from("| Property | Default | Description |\n|---|---|---|\n");
    for (name, default, description) in rows {
        table += &format!("| `{name}` | {}| {description} |\n", code(Some(default)));
    }
    table
}

fn resource_table(keys: impl Iterator<Item = &'static ConfigDef>) -> String {
    table(honoured(keys).iter().map(|key| (key.name, key.default.unwrap_or_default(), key.documentation())))
}

fn broker_table(keys: impl IntoIterator<Item = &'static ConfigDef>) -> String {
    let mut table = String::from("| Property | Default | Dynamic | Description |\n|---|---|---|---|\n");
    for key in keys {
        let scope = match (key.effect, key.scope) {
            (Effect::Acts(_), Scope::ClusterWide) => "cluster ",
            (Effect::Acts(_), Scope::PerBroker | Scope::PerListener) => "broker ",
            _ => "",
        };
        table += &format!("| `{}` | {}| {scope}| {} |\n", key.name, code(key.default), key.documentation());
    }
    table
}

fn dev_table() -> String {
    let mut table = String::from(
        "| Property | Default | `dev` | `dev --brokers 3` | `dev --brokers 3 --zookeeper` |\n|---|---|---|---|---|\n",
    );
    let clusters = [dev::defaults_of(1, false), dev::defaults_of(3, false), dev::defaults_of(3, true)];
    let names: BTreeSet<&str> = clusters.iter().flat_map(BTreeMap::keys).map(String::as_str).collect();
    for name in names.into_iter().filter(|name| !WIRING.contains(name)) {
        let key = broker_keys().chain(zookeeper_keys()).find(|key| key.name == name);
        let default = key.and_then(|key| key.default);
        table += &format!("| `{name}` | {}", code(default));
        for cluster in &clusters {
            let changed = cluster.get(name).map(String::as_str).filter(|value| Some(*value) != default);
            table += &format!("| {}", code(changed));
        }
        table += "|\n";
    }
    table
}

fn tables() -> BTreeMap<&'static str, String> {
    let mut tables = BTreeMap::from([
        ("dev", dev_table()),
        ("own", resource_table(broker_keys().filter(|key| key.is_own))),
        ("zookeeper", broker_table(honoured(zookeeper_keys().chain(changed_zookeeper_keys())))),
        ("topics", resource_table(topic_keys())),
        ("zookeeper-topics", resource_table(zookeeper_topic_keys())),
        ("groups", resource_table(group_keys())),
    ]);
    let keys = honoured(broker_keys().filter(|key| !key.is_own).chain(dynamic_only_keys()));
    for (area, _) in AREAS {
        tables.insert(area, broker_table(keys.iter().copied().filter(|key| area_of(key.name) == area)));
    }
    tables
}

#[test]
fn generated_tables_match_the_property_definitions() {
    let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/configuration.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let (mut page, mut tables) = (String::new(), tables());
    let mut lines = written.lines().peekable();
    while let Some(line) = lines.next() {
        page += &format!("{line}\n");
        if let Some(name) = line.strip_prefix("<!-- generated: ").and_then(|rest| rest.strip_suffix(" -->")) {
            page += &tables.remove(name).unwrap_or_else(|| panic!("unknown or repeated table {name}"));
            while lines.next_if(|line| line.starts_with('|')).is_some() {}
        }
    }
    assert!(tables.is_empty(), "the page has no marker for {:?}", tables.keys());
    if written != page {
        std::fs::write(&file, page).unwrap();
        panic!("docs/configuration.md was out of date and has been regenerated");
    }
}
