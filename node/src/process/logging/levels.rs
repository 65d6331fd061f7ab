//! Log levels. They are parsed at startup from a filter such as `warn,kafka.request.logger=debug`, and can be
//! changed at runtime like the levels of Kafka's loggers.
//!
//! Invariant: no filter turns off errors, because only they explain why a node has exited.

use std::collections::BTreeSet;

use net::logging::levels::{LogLevels, ROOT};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::{Registry, reload};

/// The target for warnings about the log levels themselves, which no filter disables.
pub(super) const TARGET: &str = "minikafka.log";
/// The target of the ZooKeeper client's debug messages.
const ZOOKEEPER_CLIENT: &str = "zookeeper_client";

/// The loggers that are listed even if they have no level of their own, because Kafka's tools change only
/// listed loggers. These are minikafka's loggers, and the Apache Kafka loggers that scripts often name.
const WELL_KNOWN: &str = "minikafka minikafka.changes minikafka_broker minikafka_controller minikafka_metadata minikafka_net minikafka_raft \
    minikafka_dev minikafka_storage minikafka_zookeeper kafka kafka.authorizer.logger kafka.cluster.Partition \
    kafka.controller kafka.coordinator.group.GroupCoordinator kafka.coordinator.transaction.TransactionCoordinator \
    kafka.log.LogManager kafka.network.Processor kafka.network.RequestChannel$ kafka.network.SocketServer kafka.request.logger \
    kafka.server.BrokerLifecycleManager kafka.server.BrokerServer kafka.server.ControllerApis kafka.server.ControllerServer \
    kafka.server.KafkaApis kafka.server.KafkaRaftServer kafka.server.KafkaServer kafka.server.ReplicaFetcherThread \
    kafka.server.ReplicaManager kafka.zookeeper.ZooKeeperClient org.apache.kafka org.apache.kafka.clients.NetworkClient \
    org.apache.kafka.common.network.Selector org.apache.kafka.controller org.apache.kafka.controller.QuorumController \
    org.apache.kafka.coordinator.group.GroupMetadataManager org.apache.kafka.raft.KafkaNetworkChannel \
    org.apache.kafka.raft.KafkaRaftClient org.apache.kafka.storage.internals.log.LogCleaner org.apache.zookeeper \
    state.change.logger";
/// The limit on the number of loggers, and also on the length of a logger's name in bytes. A limit is needed
/// because each event is compared with every logger.
const MAX_LOGGERS: usize = 256;

/// The filter of the running process.
pub(super) struct Running(pub(super) reload::Handle<Targets, Registry>);

impl LogLevels for Running {
    fn list(&self) -> Vec<(String, LevelFilter)> {
        let levels = self.0.clone_current().unwrap_or_default();
        let names: BTreeSet<&str> =
            levels.iter().map(|(name, _)| name).chain(WELL_KNOWN.split_whitespace()).chain([ROOT]).collect();
        let level_of = |name: &str| {
            let parents = levels.iter().filter(|(parent, _)| name.starts_with(parent));
            let nearest = parents.max_by_key(|(parent, _)| parent.len()).map(|(_, level)| level);
            nearest.or(levels.default_level()).unwrap_or(LevelFilter::OFF)
        };
        names
            .into_iter()
            .filter(|name| *name != TARGET)
            .map(|name| (name.to_owned(), level_of(name)))
            .collect()
    }

    fn check<'a>(&self, loggers: &[&'a str]) -> Result<(), &'a str> {
        let mut known: BTreeSet<String> = self.list().into_iter().map(|(name, _)| name).collect();
        for logger in loggers {
            let may_be_new =
                is_target(logger) && *logger != TARGET && logger.len().max(known.len()) < MAX_LOGGERS;
            if known.insert((*logger).to_owned()) && !may_be_new {
                return Err(logger);
            }
        }
        Ok(())
    }

    fn set(&self, logger: &str, level: Option<LevelFilter>) {
        // This fails only without a subscriber.
        let _ = self.0.modify(|levels| {
            let root = level.filter(|_| logger == ROOT).or(levels.default_level());
            let others = levels.iter().filter(|(name, _)| *name != logger);
            let own = level.filter(|_| logger != ROOT).map(|level| (logger, level));
            *levels = Targets::new()
                .with_default(root.unwrap_or(LevelFilter::INFO))
                .with_targets(others.chain(own));
        });
        let level = level
            .map_or_else(|| "inherited from its parent".to_owned(), |level| level.to_string().to_uppercase());
        tracing::warn!(target: TARGET, "The level of the logger {logger} is now {level}");
    }
}

/// Parses a filter, and returns its levels and its invalid entries. An entry without a target sets the
/// default level, which is INFO otherwise.
pub(super) fn parse(text: &str) -> (Targets, Vec<&str>) {
    let (mut default, mut own, mut ignored) = (LevelFilter::INFO, Vec::new(), Vec::new());
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let (target, name) = entry.split_once('=').unwrap_or(("", entry));
        match (target.trim(), level(name)) {
            ("", Some(level)) => default = level,
            (target, Some(level)) => own.push((target, level)),
            ("", None) if is_target(entry) => own.push((entry, LevelFilter::TRACE)),
            (_, None) => ignored.push(entry),
        }
    }

    let levels = Targets::new().with_default(default);
    (levels.with_targets(own).with_target(TARGET, LevelFilter::WARN), ignored)
}

/// Parses a level name, including Log4j's names. `off` becomes ERROR, so that errors are always logged.
fn level(name: &str) -> Option<LevelFilter> {
    let level = match name.trim().to_lowercase().as_str() {
        "" => return None,
        "warning" => LevelFilter::WARN,
        "fatal" => LevelFilter::ERROR,
        "all" => LevelFilter::TRACE,
        name => name.parse().ok()?,
    };
    Some(level.max(LevelFilter::ERROR))
}

/// Whether an entry without a level is a target, rather than a misspelled level.
fn is_target(word: &str) -> bool {
    ["minikafka", "kafka", "org.apache", "state.change.logger", ZOOKEEPER_CLIENT]
        .iter()
        .any(|start| word.starts_with(start))
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn errors_are_logged_at_every_configured_log_level() {
        for (text, expected, ignored) in [
            ("", Level::INFO, ""),
            (" Warning ", Level::WARN, ""),
            ("inof", Level::INFO, "inof"),
            ("error,kafka=loud", Level::ERROR, "kafka=loud"),
            ("off", Level::ERROR, ""),
            ("debug,kafka=off", Level::ERROR, ""),
            ("kafka.request.logger=debug", Level::INFO, ""),
            ("warn, kafka.Kafka$", Level::TRACE, ""),
        ] {
            let (levels, found) = parse(text);
            let all = [Level::TRACE, Level::DEBUG, Level::INFO, Level::WARN, Level::ERROR];
            let finest = all.into_iter().find(|level| levels.would_enable("kafka.Kafka$", level));
            assert_eq!((finest, found.concat().as_str()), (Some(expected), ignored), "{text}");
            assert!(levels.would_enable(TARGET, &Level::WARN));
        }
    }
}
