//! `minikafka migrate`: converts a node from ZooKeeper mode to KRaft mode. The conversion can be undone until
//! the node first starts in KRaft mode.
//!
//! ```text
//!   ZooKeeper ──metadata──▶ snapshot that the metadata log begins with     (controllers only)
//!   meta.properties 0 ────▶ meta.properties 1                              (last)
//! ```
//! Partition logs do not change, including those with committed offsets. Only a missing `partition.metadata`
//! file is added.
//!
//! Nodes are converted one at a time, and every initial controller gets an identical snapshot. A controller
//! without the snapshot has a shorter log, so it cannot win an election against the others. Topics created
//! before Kafka 2.8 have no id, so every node derives the same id from the topic's name. If a conversion is
//! interrupted, the node cannot start in either mode until the command is run again to complete or undo it.

mod controllers;
mod dirs;
mod replicas;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use controller::Ensemble;
use controller::kraft::format::bootstrap_records;
use controller::zookeeper::migration::{self, Departure, MigrationError};
use metadata::MetadataImage;
use metadata::config::node::{Mode, NodeConfig};
use metadata::config::zookeeper::parse_connect;
use metadata::config::{ConfigError, StaticConfig};
use metadata::image::ConfigResource;
use metadata::zookeeper::migration::{LEVEL, TIMESTAMP_LIMIT};
use settings::properties::{SourceError, Sources};
use storage::dirs::DirError;
use tokio::runtime::Runtime;
use zookeeper::client::SetAcl;

use self::dirs::Dirs;
use crate::cli::MigrateOptions;
use crate::commands::format::{self, FormatError, Plan, initial_voters};
use crate::config::node_file;
use crate::log_dirs::OpenError;

/// How long ZooKeeper keeps the session of this command if the command is killed.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a node is not converted.
#[derive(Debug, thiserror::Error)]
enum MigrateError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{0}")]
    Rejected(String),
    #[error(transparent)]
    Dirs(#[from] OpenError),
    #[error(transparent)]
    ZooKeeper(#[from] MigrationError),
    /// Preparing the directories for formatting failed. Some files may already have changed.
    #[error("{0}. Run the command again to complete the conversion, or with --undo to roll it back")]
    Prepare(DirError),
    /// Formatting the directories failed. Some files may already have been written.
    #[error("{0}. Run the command again to complete the conversion, or with --undo to roll it back")]
    Write(FormatError),
    #[error("{0}. Run the command again to complete the rollback")]
    WriteBack(DirError),
    #[error("the runtime cannot be started: {0}")]
    Runtime(#[from] std::io::Error),
}

/// Runs the command.
pub(crate) fn run(options: &MigrateOptions) -> ExitCode {
    let result = if options.undo { undo(options) } else { migrate(options) };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("{e}");
            ExitCode::FAILURE
        }
    }
}

fn read_config(file: &Path) -> Result<NodeConfig, MigrateError> {
    let mut properties = node_file::read(file, Sources::All, &[])?;
    settings::providers::resolve(&mut properties).map_err(|e| ConfigError::Invalid(e.to_string()))?;
    Ok(NodeConfig::new(StaticConfig::new(properties)?)?)
}

fn ensemble(options: &MigrateOptions, config: &NodeConfig) -> Result<(Ensemble, Runtime), MigrateError> {
    let java_options = std::env::var("KAFKA_OPTS").unwrap_or_default();
    let lookup = |key: &str| config.properties.original(key).map(str::to_owned);
    let security = tools::zookeeper_security(&lookup, &java_options, SetAcl::IfAuthenticated);

    let ensemble = Ensemble {
        connect: parse_connect(&options.zookeeper)?,
        session_timeout: SESSION_TIMEOUT,
        security: security.map_err(MigrateError::Rejected)?,
    };
    Ok((ensemble, tokio::runtime::Builder::new_current_thread().enable_all().build()?))
}

fn migrate(options: &MigrateOptions) -> Result<(), MigrateError> {
    let config = read_config(&options.config)?;
    if config.mode != Mode::KRaft {
        return Err(MigrateError::Rejected(needs_kraft(&config)));
    }
    let voters =
        initial_voters(&config, &options.quorum).map_err(|e| MigrateError::Rejected(e.to_string()))?;
    let dirs = Dirs::open(&config)?;

    let (ensemble, runtime) = ensemble(options, &config)?;
    // Verify the cluster id before changing anything, because the chroot may belong to another cluster.
    dirs.verify(&runtime.block_on(migration::cluster_id(&ensemble))?, Some(config.node_id))?;

    // Freeze the metadata, which keeps brokers from starting in ZooKeeper mode, and read it. If this node
    // cannot be converted, unfreeze the metadata again, unless another node has already been converted.
    let departure = runtime.block_on(migration::begin(&ensemble, config.node_id))?;
    if let Err(e) = check(&config, &dirs, &departure) {
        if departure.is_first {
            runtime.block_on(migration::undo(&ensemble, config.node_id))?;
        }
        return Err(e);
    }

    // Record this node in ZooKeeper. This fails if another node was converted with different voters.
    let mut ids: Vec<i32> = match &voters {
        Some(voters) => voters.ids().collect(),
        None => config.voters.iter().map(|voter| voter.id).collect(),
    };
    ids.sort_unstable();
    runtime.block_on(migration::enrol(&ensemble, config.node_id, &ids))?;

    print_summary(&ensemble, &departure);

    // Only the initial controllers get the metadata snapshot. Other nodes fetch the metadata from the quorum.
    let has_metadata = config.is_controller && (voters.is_some() || !config.voters.is_empty());
    for path in dirs.paths() {
        let kind = if has_metadata && *path == config.metadata_log_dir { "metadata" } else { "log" };
        let release = LEVEL.name().unwrap_or("unknown");
        println!(
            "Converting {kind} directory {path} of node {} to metadata.version {release}.",
            config.node_id
        );
    }

    let own_voter = voters.as_ref().and_then(|voters| voters.get(config.node_id));
    let plan = Plan {
        cluster_id: &departure.cluster_id,
        metadata_id: own_voter.and_then(|voter| voter.key.directory_id),
        bootstrap: bootstrap_records(LEVEL, &BTreeMap::new(), []),
        voters: voters.as_ref(),
        metadata: has_metadata.then_some(&departure),
        sync: true,
    };

    // Format last, because rewriting `meta.properties` switches the directories to KRaft mode.
    let prepared = replicas::write_missing_ids(&departure.migrated.image, dirs.logs(&config));
    let prepared = prepared.and_then(|()| Ok(dirs.remove_metadata()?));
    prepared.map_err(MigrateError::Prepare)?;
    format::write(&config, &dirs.paths(), &plan).map_err(MigrateError::Write)?;
    println!(
        "Node {} is ready for KRaft mode. Convert all other nodes before you start any of them. Until then, \
         you can roll back with --undo.",
        config.node_id
    );
    Ok(())
}

/// Rejects a configuration that would lose data.
fn check(config: &NodeConfig, dirs: &Dirs<'_>, departure: &Departure) -> Result<(), MigrateError> {
    check_timestamp_limits(config, &departure.migrated.image).map_err(MigrateError::Rejected)?;

    let mut partitions = departure.migrated.image.topics.iter().flat_map(|topic| topic.partitions.values());
    if !partitions.any(|partition| partition.replicas.contains(&config.node_id)) {
        return Ok(());
    }

    // Replicas are assigned to this node id, so the node must be a broker that still has their logs.
    let id = config.node_id;
    if !config.is_broker {
        let why = format!(
            "node.id={id} belongs to a broker with data. A controller-only node needs a different id."
        );
        return Err(MigrateError::Rejected(why));
    }
    if let Some(path) = config.log_dirs.iter().find(|path| !dirs.is_known(path)) {
        return Err(MigrateError::Rejected(format!(
            "Broker {id} has data, but not in {path}. Check log.dirs. If the directory's disk is not \
             mounted, mount it. If the directory is new, add it after the migration."
        )));
    }

    let missing =
        replicas::missing(&departure.migrated.image, id, dirs.logs(config)).map_err(OpenError::from)?;
    if missing.is_empty() {
        return Ok(());
    }
    Err(MigrateError::Rejected(format!(
        "Broker {id} has partitions that are in none of its directories: {}. log.dirs must list every \
         directory that the broker used in ZooKeeper mode. If one is permanently lost, start the broker \
         without it in ZooKeeper mode before the migration.",
        replicas::summarize(&missing)
    )))
}

/// Prints what is migrated, and what is dropped or changed.
fn print_summary(ensemble: &Ensemble, departure: &Departure) {
    let Departure { cluster_id, migrated, .. } = departure;
    let image = &migrated.image;
    let partitions: usize = image.topics.iter().map(|topic| topic.partitions.len()).sum();
    println!(
        "Cluster {cluster_id} in ZooKeeper at {}: topics: {}, partitions: {partitions}, SCRAM credentials: {}, client quotas: \
         {}, ACLs: {}",
        ensemble.connect,
        image.topics.iter().count(),
        image.scram.len(),
        image.quotas.len(),
        image.acls.len(),
    );

    for topic in &migrated.deleted {
        println!("Topic {topic} is not migrated, because it is marked for deletion.");
    }
    for (key, count) in &migrated.retired {
        println!("{key} is dropped from {count} configuration(s), because it does not exist in KRaft mode.");
    }
    migrated.adapted.iter().for_each(|sentence| println!("{sentence}"));
    for key in &migrated.encrypted {
        println!(
            "{key} is not migrated, because it is encrypted for ZooKeeper. Set it again after the cluster \
             has started."
        );
    }
}

/// Rejects a limit on timestamps in the properties file that would stop to apply.
fn check_timestamp_limits(config: &NodeConfig, image: &MetadataImage) -> Result<(), String> {
    const RETIRED: &str = "log.message.timestamp.difference.max.ms";
    let unlimited = i64::MAX.to_string();
    let limit = |key| config.properties.original(key).map(str::trim).filter(|value| **value != unlimited);

    // The migration stores "unlimited" for all brokers unless ZooKeeper has a value, and that beats the file.
    let dynamic = [ConfigResource::broker(config.node_id), ConfigResource::cluster_default()];
    let stored = dynamic.iter().find_map(|resource| image.configs.value(resource, TIMESTAMP_LIMIT));
    let overruled = [TIMESTAMP_LIMIT, RETIRED].into_iter().find_map(|key| Some((key, limit(key)?)));
    match overruled.filter(|_| config.is_broker && stored == Some(&unlimited)) {
        None => Ok(()),
        Some((key, value)) => Err(format!(
            "The limit on timestamps {key}={value} in the properties file would have no effect after the \
             migration. Remove it, or store it in ZooKeeper and then repeat `migrate` on all \
             nodes, also on those that are already converted: kafka-configs \
             --zookeeper HOST:PORT --alter --entity-type brokers --entity-default --add-config {key}={value}"
        )),
    }
}

/// Returns an error message that explains how to adapt a `server.properties` from ZooKeeper mode to KRaft
/// mode.
fn needs_kraft(config: &NodeConfig) -> String {
    let id =
        if config.node_id < 0 { "(broker.id of this broker)".to_owned() } else { config.node_id.to_string() };
    format!(
        "The properties file is for ZooKeeper mode. Remove zookeeper.connect and broker.id, and add:\n  \
         process.roles=broker,controller\n  node.id={id}\n  controller.listener.names=CONTROLLER\n  \
         controller.quorum.voters={id}@localhost:9093 (all controllers, separated by commas)\n  \
         listeners=… and CONTROLLER://:9093"
    )
}

fn undo(options: &MigrateOptions) -> Result<(), MigrateError> {
    let config = read_config(&options.config)?;
    if config.mode != Mode::KRaft {
        let why = "The properties file is for ZooKeeper mode. Use the one for KRaft mode, which names the \
             controllers: a rollback is possible only if none of them is running.";
        return Err(MigrateError::Rejected(why.to_owned()));
    }

    // Before changing anything, check that this is the right cluster and that it has not started in KRaft
    // mode.
    let dirs = Dirs::open(&config)?;
    let (ensemble, runtime) = ensemble(options, &config)?;
    dirs.verify(&runtime.block_on(migration::cluster_id(&ensemble))?, None)?;
    if let Some(address) = runtime.block_on(controllers::running(&config)) {
        return Err(MigrateError::Rejected(format!(
            "The controller at {address} is running, so the cluster has already started in KRaft mode. \
             Rolling this node back would create a second cluster with the same topics. Start it in KRaft \
             mode too."
        )));
    }

    // Convert the directories first, so that ZooKeeper is not unfrozen while this node is still in KRaft
    // mode.
    replicas::remove_derived_ids(dirs.logs(&config)).map_err(MigrateError::WriteBack)?;
    for path in dirs.convert_back().map_err(MigrateError::WriteBack)? {
        println!("{path} is in ZooKeeper mode again.");
    }
    match &runtime.block_on(migration::undo(&ensemble, config.node_id))?[..] {
        [] => println!("Brokers in ZooKeeper mode can start again."),
        others => println!(
            "Run this for the other converted nodes before you start a broker: {}.",
            others.join(", ")
        ),
    }
    Ok(())
}
