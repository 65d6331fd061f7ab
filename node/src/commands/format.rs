//! Formats the directories of a node, with the checks and messages of Kafka's `Formatter`.
//! `controller::kraft::format` writes the files.

pub(crate) mod scram;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use controller::kraft::format::{FormatArgs, bootstrap_records, format_with_metadata};
use controller::zookeeper::migration::Departure;
use metadata::config::node::NodeConfig;
use metadata::zookeeper::migration;
use protocol::features::{
    FEATURES, KRAFT_VERSION, METADATA_VERSION, MetadataVersion, SHARE_VERSION, feature,
};
use protocol::records::Record;
use raft::{Endpoint, ReplicaKey, Voter, VoterSet};
use storage::StorageError;
use storage::dirs::MetaProperties;
use uuid::Uuid;

use crate::cli::{FormatOptions, QuorumOptions};
use crate::node::random_id;

/// Why directories cannot be formatted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FormatError {
    /// The options are invalid, or the directories belong to another node.
    #[error("{0}")]
    Rejected(String),
    /// A file cannot be read or written.
    #[error(transparent)]
    Io(#[from] StorageError),
}

fn reject<T>(why: impl Into<String>) -> Result<T, FormatError> {
    Err(FormatError::Rejected(why.into()))
}

/// Every directory of a node, sorted by name.
pub(crate) fn directories(config: &NodeConfig) -> BTreeSet<&str> {
    config.log_dirs.iter().chain([&config.metadata_log_dir]).map(String::as_str).collect()
}

/// Runs `storage format`, and passes each line of its output to `print_line`.
///
/// # Errors
///
/// The options or directories are invalid, in which case nothing was written, or a write fails.
pub(crate) fn by_options(
    config: &NodeConfig,
    options: &FormatOptions,
    print_line: impl Fn(&str),
) -> Result<(), FormatError> {
    // Validate all options and directories before writing, so that a rejected command changes nothing.
    let voters = initial_voters(config, &options.quorum)?;
    let mut levels = parse_levels(&options.feature)?;
    let version = release(options.release_version.as_deref(), &levels)?;
    if options.release_version.is_none() && !levels.contains_key(METADATA_VERSION) {
        levels = newest_levels().into_iter().chain(levels).collect();
    }
    check_levels(version, &levels, voters.is_some())?;

    let mut credentials = Vec::new();
    for text in &options.add_scram {
        credentials.push(scram::parse(text, random_id().as_bytes()).map_err(FormatError::Rejected)?);
    }
    if !credentials.is_empty() && !version.is_scram_supported() {
        return reject("SCRAM is only supported in metadata.version 3.5-IV2 or later.");
    }

    let empty = check_directories(config, &options.cluster_id, options.ignore_formatted)?;
    if empty.is_empty() {
        print_line("All of the log directories are already formatted.");
        return Ok(());
    }

    // Report each directory with the same wording as Kafka's tool.
    let own_voter = voters.as_ref().and_then(|voters| voters.get(config.node_id));
    for directory in &empty {
        let kind = match (&voters, own_voter) {
            _ if **directory != config.metadata_log_dir => "data",
            (None, _) => "metadata",
            (Some(_), Some(_)) => "dynamic metadata voter",
            (Some(_), None) => "dynamic metadata",
        };
        let release = version.name().unwrap_or("unknown");
        print_line(&format!("Formatting {kind} directory {directory} with metadata.version {release}."));
    }

    // A voter is identified by its node id and directory id. If this node is an initial voter, its metadata
    // directory must therefore get the directory id that the voter set lists for it.
    let metadata_id = own_voter.and_then(|voter| voter.key.directory_id);
    let bootstrap = bootstrap_records(version, &levels, credentials);
    let (cluster_id, voters) = (&*options.cluster_id, voters.as_ref());
    write(config, &empty, &Plan { cluster_id, metadata_id, bootstrap, voters, metadata: None, sync: true })
}

/// Returns the cluster id of the first formatted directory, or a new id if none is formatted.
///
/// # Errors
///
/// A file cannot be read, or was not written by Kafka.
pub(crate) fn cluster_id(directories: &[PathBuf]) -> Result<String, FormatError> {
    Ok(id_on_disk(directories)?.unwrap_or_else(|| protocol::base64_id(random_id())))
}

/// The cluster id of the first formatted directory.
///
/// # Errors
///
/// A file cannot be read, or was not written by Kafka.
pub(crate) fn id_on_disk(directories: &[PathBuf]) -> Result<Option<String>, FormatError> {
    for directory in directories {
        let file = directory.join("meta.properties");
        match std::fs::read(&file) {
            Ok(text) => {
                let properties = MetaProperties::parse(&text)
                    .map_err(|reason| FormatError::Rejected(format!("{}: {reason}", file.display())))?;
                if properties.cluster_id.is_some() {
                    return Ok(properties.cluster_id);
                }
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) => return Err(StorageError::of("read", file)(e).into()),
        }
    }
    Ok(None)
}

/// Formats a node that has no formatted directory, or whose formatting was interrupted.
///
/// `sync` is false for a temporary directory, whose files need not be durable. Such a directory also gets the
/// newest level of every feature, because no older release will ever open it.
///
/// # Errors
///
/// A file cannot be written.
pub(crate) fn if_new(config: &NodeConfig, cluster_id: &str, sync: bool) -> Result<(), FormatError> {
    let all = directories(config);
    let count = |file: &str| all.iter().filter(|directory| Path::new(directory).join(file).exists()).count();
    let formatted = count("meta.properties");
    // Formatting writes the bootstrap file into all directories before any `meta.properties`. So it was
    // interrupted if all have the bootstrap file, some lack `meta.properties`, and the node has never run,
    // which would have created a metadata log.
    let was_interrupted = formatted < all.len()
        && count(controller::kraft::format::BOOTSTRAP_FILE) == all.len()
        && count(storage::dirs::CLUSTER_METADATA_DIR) == 0;
    if formatted > 0 && !was_interrupted {
        return Ok(());
    }

    let bootstrap = match sync {
        true => bootstrap_records(MetadataVersion::DEFAULT, &newest_levels(), []),
        false => bootstrap_records(MetadataVersion::LATEST_PRODUCTION, &BTreeMap::new(), []),
    };
    let plan = Plan { cluster_id, metadata_id: None, bootstrap, voters: None, metadata: None, sync };
    write(config, &all.into_iter().collect::<Vec<_>>(), &plan)
}

/// The feature levels to enable in addition to the metadata version's defaults, unless the user chooses a
/// release. Share groups are enabled because clients expect them since Apache Kafka 4.2, and even 4.1 brokers
/// can serve them.
fn newest_levels() -> BTreeMap<String, i16> {
    BTreeMap::from([(SHARE_VERSION.to_owned(), 1)])
}

/// The content of the new files.
pub(crate) struct Plan<'a> {
    pub(crate) cluster_id: &'a str,
    /// The directory id for the metadata directory, if this node is an initial voter. Otherwise the id is
    /// random.
    pub(crate) metadata_id: Option<Uuid>,
    pub(crate) bootstrap: Vec<Record>,
    pub(crate) voters: Option<&'a VoterSet>,
    /// The metadata migrated from ZooKeeper, which becomes the log's initial snapshot.
    pub(crate) metadata: Option<&'a Departure>,
    pub(crate) sync: bool,
}

/// Formats the directories in `empty`.
///
/// # Errors
///
/// A file cannot be written.
pub(crate) fn write(config: &NodeConfig, empty: &[&str], plan: &Plan<'_>) -> Result<(), FormatError> {
    let log_dirs: Vec<(PathBuf, Uuid)> = empty
        .iter()
        .map(|directory| {
            let chosen_id = plan.metadata_id.filter(|_| **directory == config.metadata_log_dir);
            (PathBuf::from(directory), chosen_id.unwrap_or_else(random_id))
        })
        .collect();

    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // If the metadata directory is already formatted, omit the voters so that its snapshot is not replaced.
    let has_metadata_dir = empty.contains(&config.metadata_log_dir.as_str());
    let args = FormatArgs {
        cluster_id: plan.cluster_id,
        node_id: config.node_id,
        log_dirs: &log_dirs,
        metadata_log_dir: Path::new(&config.metadata_log_dir),
        bootstrap: &plan.bootstrap,
        voters: plan.voters.filter(|_| has_metadata_dir),
        now_ms: plan
            .metadata
            .map_or(i64::try_from(now.as_millis()).unwrap_or(0), |departure| departure.since_ms),
        sync: plan.sync,
    };

    match plan.metadata {
        Some(departure) => format_with_metadata(&args, &departure.migrated.records(), migration::LEVEL)?,
        None => controller::kraft::format::format(&args)?,
    }
    Ok(())
}

/// Returns the initial voters of a dynamic quorum, or `None` if the options specify none.
///
/// # Errors
///
/// The options are invalid, or contradict the configuration.
pub(crate) fn initial_voters(
    config: &NodeConfig,
    options: &QuorumOptions,
) -> Result<Option<VoterSet>, FormatError> {
    let begins_quorum = options.standalone || options.initial_controllers.is_some();
    if begins_quorum && !config.voters.is_empty() {
        return reject(
            "You cannot specify controller.quorum.voters and format the node with --initial-controllers or \
             --standalone. If you want to use dynamic quorum, please remove controller.quorum.voters and specify \
             controller.quorum.bootstrap.servers instead.",
        );
    }

    // The voters' endpoints are named after the first controller listener.
    let Some(name) = config.controller_listener_names.first() else {
        return reject("You must specify the name of the initial controller listener.");
    };
    if let Some(text) = &options.initial_controllers {
        return parse_voters(text, name).map(Some);
    }
    if options.standalone {
        if !config.is_controller {
            return reject("You can only use --standalone on a controller.");
        }
        let Some(endpoint) = config.advertised_controller_listeners.first() else {
            return reject("No controller listeners found.");
        };
        let host = if endpoint.host.is_empty() { "localhost" } else { &endpoint.host };
        return Ok(Some(VoterSet::new([voter(config.node_id, host, endpoint.port, random_id(), name)])));
    }

    // A controller without any voters cannot form a quorum, so the user must confirm that it joins an
    // existing one.
    if config.is_controller && config.voters.is_empty() && !options.no_initial_controllers {
        return reject(
            "Because controller.quorum.voters is not set on this controller, you must specify one of the following: \
             --standalone, --initial-controllers, or --no-initial-controllers.",
        );
    }
    Ok(None)
}

fn voter(id: i32, host: &str, port: u16, directory_id: Uuid, listener: &str) -> Voter {
    Voter {
        key: ReplicaKey { id, directory_id: Some(directory_id) },
        endpoints: vec![Endpoint { name: listener.to_owned(), host: host.to_owned(), port }],
        min_kraft_version: 0,
        max_kraft_version: 1,
    }
}

/// Parses `id@host:port:directory,...`.
fn parse_voters(text: &str, listener: &str) -> Result<VoterSet, FormatError> {
    let mut voters: Vec<Voter> = Vec::new();
    for entry in text.trim().split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let parsed = parse_voter(entry, listener).map_err(|why| FormatError::Rejected(why.to_owned()))?;
        if voters.iter().any(|other| other.key.id == parsed.key.id) {
            return reject(format!("Node id {} was specified more than once.", parsed.key.id));
        }
        voters.push(parsed);
    }
    if voters.is_empty() {
        return reject("No voters given.");
    }
    Ok(VoterSet::new(voters))
}

fn parse_voter(entry: &str, listener: &str) -> Result<Voter, &'static str> {
    let (id, rest) = entry.split_once('@').ok_or("No @ found in dynamic voter string.")?;
    let id: i32 = id.parse().map_err(|_| "Failed to parse node id in dynamic voter string.")?;
    if id < 0 {
        return Err("Invalid negative node id in dynamic voter string.");
    }

    // An IPv6 host is in brackets, because it contains colons.
    let (host, rest) = match rest.strip_prefix('[') {
        Some(rest) => {
            let (host, rest) = rest
                .split_once(']')
                .ok_or("Hostname began with left bracket, but no right bracket was found.")?;
            (host, rest.strip_prefix(':').ok_or("Port section must start with a colon.")?)
        }
        None => rest.split_once(':').ok_or("No colon following hostname could be found.")?,
    };
    if host.is_empty() {
        return Err("No hostname found after node id.");
    }

    let (port, directory) = rest.split_once(':').ok_or("No colon following port could be found.")?;
    let port: u16 = port.parse().map_err(|_| "Failed to parse port in dynamic voter string.")?;
    let directory = protocol::parse_base64_id(directory)
        .ok_or("Failed to parse directory ID in dynamic voter string.")?;
    Ok(voter(id, host, port, directory, listener))
}

/// Parses the `feature=level` of every `--feature`.
fn parse_levels(options: &[String]) -> Result<BTreeMap<String, i16>, FormatError> {
    let mut levels = BTreeMap::new();
    for text in options {
        let parsed = text.split_once('=').and_then(|(name, level)| Some((name, level.trim().parse().ok()?)));
        let Some((name, level)) = parsed else {
            return reject(format!("Can't parse feature=level string {text}: expected feature=level."));
        };
        if levels.insert(name.trim().to_owned(), level).is_some() {
            return reject(format!("Feature {name} was specified more than once."));
        }
    }
    Ok(levels)
}

/// Returns the metadata version selected by `--release-version` or `--feature`, or else the default.
fn release(named: Option<&str>, levels: &BTreeMap<String, i16>) -> Result<MetadataVersion, FormatError> {
    let supported = |version: MetadataVersion| match version.name() {
        Some(_) if version.is_supported() => Ok(version),
        Some(name) if version > MetadataVersion::LATEST_PRODUCTION => {
            reject(format!("metadata.version {name} is not yet stable."))
        }
        name => reject(format!("metadata.version {} is too old to be supported.", name.unwrap_or("unknown"))),
    };
    match (named, levels.get(METADATA_VERSION)) {
        (Some(_), Some(_)) => {
            reject("Use --release-version instead of --feature metadata.version=X to avoid ambiguity.")
        }
        (Some(name), None) => match MetadataVersion::parse(name) {
            Some(version) => supported(version),
            None => reject(format!(
                "Unknown release version '{name}'. Supported versions are: 3.3-IV3 to 4.4-IV2"
            )),
        },
        (None, Some(level)) => supported(MetadataVersion(*level)),
        (None, None) => Ok(MetadataVersion::DEFAULT),
    }
}

/// Checks that each feature level exists, and is compatible with the metadata version and the kind of quorum.
fn check_levels(
    version: MetadataVersion,
    levels: &BTreeMap<String, i16>,
    dynamic_quorum: bool,
) -> Result<(), FormatError> {
    for (name, &level) in levels {
        if name == METADATA_VERSION {
            continue;
        }
        let Some(known) = feature(name) else {
            let mut names: Vec<&str> = FEATURES.iter().map(|feature| feature.name).collect();
            names.retain(|name| *name != METADATA_VERSION);
            names.sort_unstable();
            return reject(format!(
                "Unsupported feature: {name}. Supported features are: {}",
                names.join(", ")
            ));
        };

        if level < known.min || level > known.max {
            return reject(format!("No feature:{name} with feature level {level}"));
        }
        let needed = MetadataVersion(known.needs_metadata_version(level));
        if version < needed {
            return reject(format!(
                "{name} could not be set to {level} because it depends on metadata.version level {}",
                needed.0
            ));
        }

        // A dynamic quorum requires `kraft.version` 1, and a static quorum requires 0.
        if name == KRAFT_VERSION && (level > 0) != dynamic_quorum {
            let condition = if dynamic_quorum { "if" } else { "unless" };
            return reject(format!(
                "Cannot set kraft.version to {level} {condition} KIP-853 configuration is present. Try removing the \
                 --feature flag for kraft.version."
            ));
        }
    }
    Ok(())
}

/// Returns the unformatted directories. Fails if a formatted directory belongs to another node or cluster, or
/// if any directory is formatted and `ignore` is false.
fn check_directories<'a>(
    config: &'a NodeConfig,
    cluster_id: &str,
    ignore: bool,
) -> Result<Vec<&'a str>, FormatError> {
    let (mut empty, mut formatted) = (Vec::new(), None);
    for directory in directories(config) {
        let file = Path::new(directory).join("meta.properties");
        let text = match std::fs::read(&file) {
            Ok(text) => text,
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                empty.push(directory);
                continue;
            }
            Err(e) => return reject(format!("{}: {e}", file.display())),
        };

        // Check the ids even with `ignore`, so that one node's directories never belong to different
        // clusters.
        let properties = MetaProperties::parse(&text)
            .map_err(|reason| FormatError::Rejected(format!("{}: {reason}", file.display())))?;
        if let Some(read) = properties.cluster_id.filter(|read| read != cluster_id) {
            return reject(format!(
                "Invalid cluster.id in: {}. Expected {cluster_id}, but read {read}",
                file.display()
            ));
        }
        if let Some(stored) = properties.node_id.filter(|stored| *stored != config.node_id) {
            return reject(format!(
                "Stored node id {stored} doesn't match previous node id {} in {}. If you moved your data, make sure \
                 your configured node id matches. If you intend to create a new node, you should remove all data in \
                 your data directories.",
                config.node_id,
                file.display()
            ));
        }
        formatted = formatted.or(Some(directory));
    }

    match formatted {
        Some(directory) if !ignore => reject(format!(
            "Log directory {directory} is already formatted. Use --ignore-formatted to ignore this directory and \
             format the others."
        )),
        _ => Ok(empty),
    }
}
