//! `minikafka start`: runs one node with its properties.
//!
//! The exit codes are those of Apache Kafka: 1 if the node does not start or fails. After an orderly stop they are 143
//! for SIGTERM, 130 for SIGINT and 129 for SIGHUP.

use std::collections::BTreeMap;
use std::process::ExitCode;

use broker::RACK_AWARE_SELECTOR;
use broker::group::Assignor;
use container::HEALTH_ADDRESS;
use metadata::config::describe::may_be_shown;
use metadata::config::node::{Mode, NodeConfig};
use metadata::config::{ConfigError, Kind, Layers, StaticConfig};
use settings::properties::{self, SourceError, Sources};
use settings::{own_keys, providers};

use crate::cli::StartOptions;
use crate::commands::format::FormatError;
use crate::config::certificate_watcher::CertificateWatcher;
use crate::config::own_keys::{OwnKeys, take_auto_create_wait, take_memory_limit, take_reserved_space};
use crate::config::typos;
use crate::listener_security::{classes, ignored_keys};
use crate::log_dirs::{self, OpenDirs, OpenError};
use crate::node::zookeeper_mode::{self, ClusterError};
use crate::node::{self, Cluster, NodeError};
use crate::observe::ObserveError;
use crate::process::logging;

/// Why a node did not start, or why it failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    /// The properties cannot be read.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The properties are invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The properties ask for a feature that does not exist yet.
    #[error("{0}")]
    Unsupported(String),
    /// The metrics listener does not start.
    #[error(transparent)]
    Observe(#[from] ObserveError),
    /// The directories cannot be formatted.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The directories cannot be used.
    #[error(transparent)]
    Dirs(#[from] OpenError),
    /// The node cannot join the cluster in ZooKeeper.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The node failed.
    #[error(transparent)]
    Node(#[from] NodeError),
}

/// Runs the command.
pub(crate) fn run(options: &StartOptions) -> ExitCode {
    crate::process::heap::manage();
    logging::init(&options.log);
    logging::log_release();
    match start(options) {
        Ok(code) => ExitCode::from(code),
        Err(e) => fail(&e),
    }
}

/// Reports a fatal error with Kafka's words.
pub(crate) fn fail(error: &StartError) -> ExitCode {
    tracing::error!(target: "kafka.Kafka$", "Exiting Kafka due to fatal exception: {error}");
    ExitCode::FAILURE
}

fn start(options: &StartOptions) -> Result<u8, StartError> {
    let environment = properties::environment_for(options.sources);
    let mut properties = properties::load(Some(&options.file), environment, &options.overrides)?;
    if matches!(options.sources, Sources::Container) {
        // The file may be the user's own.
        own_keys::set_for_container(&mut properties, HEALTH_ADDRESS);
    }
    let own = prepare(&mut properties, options.metrics.as_deref())?;
    let config = match options.sources {
        Sources::All | Sources::File => configure(properties)?,
        Sources::Container => check(properties)?,
    };
    serve(config, &own)
}

/// Runs a node of a container with properties that `container` has made. Their warnings are in the log already.
pub(crate) fn run_translated(mut properties: BTreeMap<String, String>) -> ExitCode {
    let serving = || {
        let own = prepare(&mut properties, None)?;
        serve(check(properties)?, &own)
    };
    serving().map_or_else(|e| fail(&e), ExitCode::from)
}

fn serve(mut config: NodeConfig, own: &OwnKeys) -> Result<u8, StartError> {
    config.accepts_4_1_upgrades = own.accepts_4_1_upgrades.unwrap_or(false);
    let (dirs, cluster) = join(&mut config)?;
    Ok(node::run(config, dirs, cluster, own, None, None)?.exit_code())
}

/// Opens the directories. In ZooKeeper mode, the node first hears there which cluster it belongs to.
///
/// # Errors
///
/// The directories cannot be used, or ZooKeeper does not answer.
pub(crate) fn join(config: &mut NodeConfig) -> Result<(OpenDirs, Cluster), StartError> {
    match config.mode.clone() {
        Mode::KRaft => Ok((log_dirs::open(config, node::random_id)?, Cluster::KRaft)),
        Mode::ZooKeeper(zookeeper) => {
            let (session, dirs) = zookeeper_mode::join(config, &zookeeper, node::random_id)?;
            Ok((dirs, Cluster::ZooKeeper(Box::new(session))))
        }
    }
}

/// Leaves only Kafka's keys in the properties, with their real values: replaces the placeholders, and takes our own keys out.
///
/// # Errors
///
/// A placeholder has no value, or one of our keys is invalid.
pub(crate) fn prepare(
    properties: &mut BTreeMap<String, String>,
    metrics: Option<&str>,
) -> Result<OwnKeys, StartError> {
    let watcher = CertificateWatcher::take(properties).map_err(ConfigError::Invalid)?;
    providers::resolve(properties).map_err(|e| ConfigError::Invalid(e.to_string()))?;
    let reserved_space = take_reserved_space(properties).map_err(ConfigError::Invalid)?;
    let memory_limit = take_memory_limit(properties).map_err(ConfigError::Invalid)?;
    let auto_create_wait = take_auto_create_wait(properties).map_err(ConfigError::Invalid)?;
    Ok(OwnKeys::take(properties, metrics, watcher, reserved_space, memory_limit, auto_create_wait)?)
}

/// Checks the properties.
///
/// # Errors
///
/// The properties are invalid, or ask for a feature that does not exist yet. No file was written.
pub(crate) fn check(properties: BTreeMap<String, String>) -> Result<NodeConfig, StartError> {
    let config = NodeConfig::new(StaticConfig::new(properties)?)?;
    reject_unsupported(&config)?;
    let ignored_warnings = ignored_keys::check(&config).map_err(ConfigError::Invalid)?;
    for warning in config.warnings.iter().chain(&ignored_warnings).chain(&typos::warnings(&config.properties)) {
        tracing::warn!("{warning}");
    }
    if std::env::var_os("MINIKAFKA_KERNEL_TLS").is_some() {
        tracing::warn!("MINIKAFKA_KERNEL_TLS has no effect: responses are always encrypted in the process");
    }
    Ok(config)
}

/// Like [`check`], and logs the keys that have no effect.
///
/// # Errors
///
/// Those of [`check`].
pub(crate) fn configure(properties: BTreeMap<String, String>) -> Result<NodeConfig, StartError> {
    let config = check(properties)?;
    if let Some(warning) = without_effect(&config.properties) {
        tracing::warn!("{warning}");
    }
    Ok(config)
}

/// The keys for addresses before Kafka 3.0.
const OLD_ADDRESSES: [&str; 4] = ["advertised.host.name", "advertised.port", "host.name", "port"];

/// A line about the keys that have no effect: first the keys that Kafka knows, then the others.
fn without_effect(properties: &StaticConfig) -> Option<String> {
    let unused: Vec<&str> = properties.unused().collect();
    let (mut unknown, stray): (Vec<&str>, Vec<&str>) = properties
        .unknown()
        .partition(|name| may_be_shown(name, properties.original(name).unwrap_or_default()));
    let counted = format!("{} lines that may belong to a multi-line value", stray.len());
    if !stray.is_empty() {
        unknown.push(&counted);
    }
    let unused = (!unused.is_empty()).then(|| unused.join(", "));
    let unknown = (!unknown.is_empty()).then(|| format!("unknown to Kafka: {}", unknown.join(", ")));
    let named: Vec<String> = unused.into_iter().chain(unknown).collect();
    let old: Vec<&str> = OLD_ADDRESSES.into_iter().filter(|key| properties.original(key).is_some()).collect();
    let remedy = match old.as_slice() {
        [] => String::new(),
        old => format!(". Use listeners and advertised.listeners in place of {}", old.join(", ")),
    };
    (!named.is_empty())
        .then(|| format!("Configuration properties that have no effect here: {}{remedy}", named.join("; ")))
}

/// Refuses properties that ask for more safety or more functions than this node has.
fn reject_unsupported(config: &NodeConfig) -> Result<(), StartError> {
    let reject = |what: String| Err(StartError::Unsupported(format!("{what} not supported yet")));
    if let Some((name, class)) =
        config.properties.originals().find(|(name, class)| is_foreign_class(&config.properties, name, class))
    {
        let why = format!(
            "Invalid value {class} for configuration {name}: Class {class} could not be found. minikafka is \
             not a JVM and loads no classes. Remove the property to start without this class."
        );
        return Err(ConfigError::Invalid(why).into());
    }
    let value = |key| config.properties.value(key).map(|value| value.to_string()).unwrap_or_default();
    let selector = value("replica.selector.class");
    if !selector.is_empty() && selector != RACK_AWARE_SELECTOR {
        let what = format!(
            "replica.selector.class: {selector} is unknown; a selector other than {RACK_AWARE_SELECTOR} is"
        );
        return reject(what);
    }
    let assignors = value("group.consumer.assignors");
    if let Some(name) = assignors.split(',').map(str::trim).find(|name| Assignor::by_name(name).is_none()) {
        return reject(format!(
            "group.consumer.assignors: {name} is unknown; an assignor other than uniform and range is"
        ));
    }
    if value("remote.log.storage.system.enable") == "true" {
        return reject("remote.log.storage.system.enable: tiered storage is".to_owned());
    }
    Ok(())
}

/// Whether a key names a class that is not Kafka's own default.
fn is_foreign_class(properties: &StaticConfig, name: &str, class: &str) -> bool {
    let key = Layers::of(properties).definition(name).filter(|key| key.kind == Kind::Class);
    key.is_some_and(|key| {
        !class.trim().is_empty()
            && key.default != Some(class.trim())
            && !classes::is_built_in(key.name, class)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(change: &[(&str, &str)], without: &[&str]) -> String {
        let good = [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("listeners", "PLAINTEXT://127.0.0.1:29800,CONTROLLER://127.0.0.1:29801"),
            ("controller.quorum.voters", "1@127.0.0.1:29801"),
            ("log.dirs", "good"),
        ];
        let mut properties: BTreeMap<String, String> = good
            .iter()
            .chain(change)
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        properties.retain(|name, _| !without.contains(&name.as_str()));
        configure(properties).map_or_else(|e| e.to_string(), |_| "good".to_owned())
    }

    #[test]
    fn warning_for_removed_properties_names_their_replacements() {
        let keys = ["port", "host.name", "x"].map(|key| (key.to_owned(), "1".to_owned()));
        let warning = without_effect(&StaticConfig::new(BTreeMap::from(keys)).unwrap()).unwrap();
        assert!(
            warning.ends_with("x. Use listeners and advertised.listeners in place of host.name, port"),
            "{warning}"
        );
        let other = BTreeMap::from([("x".to_owned(), "1".to_owned())]);
        assert!(without_effect(&StaticConfig::new(other).unwrap()).unwrap().ends_with("unknown to Kafka: x"));
    }

    #[test]
    fn unsupported_plugin_classes_and_missing_roles_are_rejected() {
        assert_eq!(message(&[("some.key", "x")], &[]), "good");
        let zookeeper = [("zookeeper.connect", "z:1"), ("listeners", "PLAINTEXT://:1")];
        assert_eq!(message(&zookeeper, &["process.roles", "controller.listener.names"]), "good");
        assert_eq!(message(&[("zookeeper.connect", "z:1")], &[]), "good");
        assert!(message(&[], &["process.roles"]).contains("\"process.roles\""));
        let handler = "listener.name.x.plain.sasl.server.callback.handler.class";
        assert!(message(&[(handler, "org.example.Users")], &[]).contains(handler));
        assert!(message(&[("authorizer.class.name", "a.B")], &[]).starts_with("authorizer.class.name"));
        for key in
            ["create.topic.policy.class.name", "alter.config.policy.class.name", "principal.builder.class"]
        {
            let refused = message(&[(key, "org.example.Policy")], &[]);
            let kafkas = format!(
                "Invalid value org.example.Policy for configuration {key}: Class org.example.Policy could not be found."
            );
            assert!(refused.starts_with(&kafkas), "{refused}");
        }
        let default = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
        assert_eq!(message(&[("principal.builder.class", default)], &[]), "good");
        let refused = message(&[("replica.selector.class", "org.example.Near")], &[]);
        assert!(refused.starts_with("replica.selector.class: org.example.Near is unknown"), "{refused}");
        assert_eq!(message(&[("replica.selector.class", RACK_AWARE_SELECTOR)], &[]), "good");
        let assignors = |list| message(&[("group.consumer.assignors", list)], &[]);
        assert!(assignors("range,org.example.Near").contains("org.example.Near is unknown"));
        assert_eq!(assignors("uniform, org.apache.kafka.coordinator.group.assignor.RangeAssignor"), "good");
        let voters = "1@127.0.0.1:29801,2@127.0.0.1:29802";
        assert_eq!(message(&[("controller.quorum.voters", voters)], &[]), "good");
    }

    #[test]
    fn warning_for_unknown_properties_hides_lines_of_a_private_key() {
        let keys = ["MIIEvQIBADANBgkqhkiG9w0B", "qzx", "some.key"].map(|key| (key.to_owned(), String::new()));
        let warning = without_effect(&StaticConfig::new(BTreeMap::from(keys)).unwrap()).unwrap();
        assert!(
            warning.contains("some.key") && !warning.contains("MIIE") && !warning.contains("qzx"),
            "{warning}"
        );
    }
}
