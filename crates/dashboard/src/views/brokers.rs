//! The log directories, the clients and the configuration of one broker.
//!
//! Invariant: no value of a sensitive property is in a view, whatever the broker has sent.

use std::collections::BTreeSet;

use client::{ConfigEntry, LogDir};
use metadata::config::ConfigSource;
use serde::Serialize;

use super::replicas::{self, ReplicaView};
use crate::problem::Problem;
use crate::source::{ClientTraffic, Source};

/// The disks and the configuration need different permissions, so each can fail alone.
#[derive(Serialize)]
pub(crate) struct BrokerView {
    id: i32,
    disks: Part<DiskView>,
    /// The replicas on the disks, of the topics that this login may see.
    replicas: Vec<ReplicaView>,
    configs: Part<ConfigView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    clients: Option<Vec<ClientTraffic>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Part<T> {
    Rows(Vec<T>),
    Error(String),
}

/// The numbers are null if the directory is offline.
#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct DiskView {
    path: String,
    error: Option<String>,
    replicas: Option<usize>,
    bytes: Option<i64>,
    total_bytes: Option<i64>,
    usable_bytes: Option<i64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConfigView {
    name: String,
    value: Option<String>,
    source: &'static str,
    is_sensitive: bool,
    is_read_only: bool,
    /// The values that this one takes precedence over, the next in line first.
    overrides: Vec<Layer>,
}

#[derive(Serialize)]
struct Layer {
    name: String,
    value: Option<String>,
    source: &'static str,
}

pub(crate) async fn describe(source: &dyn Source, id: &str) -> Result<BrokerView, Problem> {
    let Some(id) = id.parse().ok().filter(|id| *id >= 0) else {
        return Err(Problem::invalid("id", "a broker id is a number from 0"));
    };

    let (dirs, configs, topics) =
        tokio::join!(source.log_dirs(id), source.broker_configs(id), source.list_topics(None));
    let visible = BTreeSet::from_iter(topics.iter().flatten().map(|topic| &topic.name));
    let replicas = dirs.iter().flat_map(|dirs| replicas::in_dirs(id, dirs));
    let replicas = replicas.filter(|replica| visible.contains(&replica.topic)).collect();

    let disks = dirs.map(|dirs| dirs.into_iter().map(|(path, dir)| disk(path, dir)).collect());
    let configs = configs.map(|mut entries| {
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        entries.into_iter().map(config).collect()
    });
    Ok(BrokerView { id, disks: part(disks), replicas, configs: part(configs), clients: source.clients(id) })
}

fn part<T>(rows: Result<Vec<T>, Problem>) -> Part<T> {
    rows.map_or_else(|problem| Part::Error(problem.detail), Part::Rows)
}

fn disk(path: String, dir: Result<LogDir, String>) -> DiskView {
    match dir {
        Err(error) => DiskView { path, error: Some(error), ..DiskView::default() },
        Ok(dir) => DiskView {
            path,
            error: None,
            replicas: Some(dir.replicas.len()),
            bytes: Some(dir.replicas.iter().map(|replica| replica.size).fold(0, i64::saturating_add)),
            total_bytes: dir.total_bytes,
            usable_bytes: dir.usable_bytes,
        },
    }
}

fn config(entry: ConfigEntry) -> ConfigView {
    let ConfigEntry { name, value, source, is_read_only, is_sensitive, synonyms, .. } = entry;
    let layers = synonyms.into_iter().map(|(name, value, source)| Layer {
        name,
        value: value.filter(|_| !is_sensitive),
        source: source_name(source),
    });

    // The source is that of the first synonym, so take the value from there too. Once `log.retention.ms` is
    // set dynamically, Apache Kafka reports the default as the value of a static `log.retention.hours`.
    let mut layers = layers.peekable();
    let own = layers.next_if(|first| first.name == name);
    ConfigView {
        name,
        value: own.and_then(|own| own.value).or(value).filter(|_| !is_sensitive),
        source: source_name(source),
        is_sensitive,
        is_read_only,
        overrides: layers.collect(),
    }
}

fn source_name(code: i8) -> &'static str {
    let names = [
        (ConfigSource::DynamicBroker, "broker"),
        (ConfigSource::DynamicDefault, "cluster"),
        (ConfigSource::Static, "static"),
        (ConfigSource::Default, "default"),
    ];
    names.iter().find(|(source, _)| source.code() == code).map_or("unknown", |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sensitive_value_is_dropped_even_if_the_broker_sends_it() {
        let secret = || Some("hunter2".to_owned());
        let view = config({
            let mut entry = ConfigEntry::default();
            entry.name = "ssl.key.password".to_owned();
            entry.value = secret();
            entry.source = 2;
            entry.is_sensitive = true;
            entry.synonyms = [2, 4].map(|source| ("ssl.key.password".to_owned(), secret(), source)).into();
            entry
        });
        assert_eq!(view.overrides.len(), 1);
        assert!(!serde_json::to_string(&view).unwrap().contains("hunter2"));
    }

    #[test]
    fn value_is_the_one_that_its_source_has_set() {
        let layer = |value: &str, source| ("log.retention.hours".to_owned(), Some(value.to_owned()), source);
        let view = config({
            let mut entry = ConfigEntry::default();
            entry.name = "log.retention.hours".to_owned();
            entry.value = Some("168".to_owned());
            entry.source = 4;
            entry.is_read_only = true;
            entry.synonyms = vec![layer("24", 4), layer("168", 5)];
            entry
        });
        assert_eq!((view.value.as_deref(), view.source), (Some("24"), "static"));
    }

    #[test]
    fn offline_directory_has_unknown_sizes() {
        let view = disk("/data".to_owned(), Err("KAFKA_STORAGE_ERROR".to_owned()));
        assert_eq!((view.replicas, view.bytes, view.usable_bytes), (None, None, None));
    }
}
