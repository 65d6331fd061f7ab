//! Lets the image's `server.properties` work with the quick starts of both Kafka 3 and Kafka 4.
//!
//! Kafka 3 ships that file for ZooKeeper mode, and Kafka 4 for a dynamic quorum. The image's file has a
//! static quorum with one placeholder voter, so that `storage format` needs no quorum option. This module
//! drops the placeholder if the user's commands call for a dynamic quorum or for ZooKeeper mode. It does so
//! for the image's file and for copies of it. A file that the user has mounted, or that lists other voters,
//! is used unchanged.

use std::path::Path;

use container::Pairs;
use container::files;
use container::translate::PRIVATE_CONTROLLER;
use controller::kraft::format::BOOTSTRAP_FILE;
use metadata::config::node::NodeConfig;
use settings::properties::{self, Sources};
use storage::dirs::CLUSTER_METADATA_DIR;

use crate::cli::{FormatOptions, StartOptions};

const VOTERS: &str = "controller.quorum.voters";

fn is_placeholder(voters: &str) -> bool {
    voters.split_once('@').is_some_and(|(_, address)| address == PRIVATE_CONTROLLER)
}

/// Drops the placeholder voter if the options of `storage format` request a dynamic quorum. The file still
/// lists the placeholder, but at startup the voters that formatting has stored take precedence.
pub(crate) fn allow_dynamic_quorum(config: &mut NodeConfig, options: &FormatOptions) {
    if (options.quorum.standalone || options.quorum.initial_controllers.is_some())
        && config.properties.original(VOTERS).is_some_and(is_placeholder)
        && files::is_of_image(&options.config)
    {
        config.voters.clear();
    }
}

/// Switches `kafka-server-start` to ZooKeeper mode if the file still has the placeholder voter, and no
/// directory is formatted for KRaft.
pub(crate) fn allow_zookeeper_mode(mut options: StartOptions) -> StartOptions {
    let is_packaged = options.sources == Sources::File && files::is_of_image(&options.file);
    // If the file cannot be read, change nothing. `start` reads it again and reports the error.
    if is_packaged
        && let Ok(configured) = properties::load(Some(&options.file), std::iter::empty(), &options.overrides)
        && configured.get(VOTERS).is_some_and(|voters| is_placeholder(voters))
        && !may_have_kraft_data(&configured)
    {
        eprintln!(
            "WARN The log directories are not formatted for KRaft, so this broker starts in ZooKeeper mode, as with Kafka 3's \
             server.properties. For KRaft, run kafka-storage.sh format first"
        );
        options.overrides.extend(zookeeper_overrides(&configured));
    }
    options
}

/// Whether a log directory may be formatted for KRaft. Also true if a path cannot be checked, for example
/// because it contains a `${...}` placeholder.
fn may_have_kraft_data(configured: &Pairs) -> bool {
    let lists = ["log.dirs", "log.dir", "metadata.log.dir"].into_iter().filter_map(|key| configured.get(key));
    lists.flat_map(|list| list.split(',')).chain(["/tmp/kafka-logs"]).any(|directory| {
        let has = |name: &str| Path::new(directory.trim()).join(name).try_exists().unwrap_or(true);
        directory.contains("${") || has(BOOTSTRAP_FILE) || has(CLUSTER_METADATA_DIR)
    })
}

fn zookeeper_overrides(configured: &Pairs) -> [String; 6] {
    let get = |key: &str, default: &'static str| configured.get(key).map_or(default, String::as_str);
    let controller = format!(",CONTROLLER://{PRIVATE_CONTROLLER}");
    [
        "process.roles=".to_owned(),
        "controller.listener.names=".to_owned(),
        format!("{VOTERS}="),
        format!("node.id={}", get("broker.id", "0")),
        format!("listeners={}", get("listeners", "PLAINTEXT://:9092").replace(&controller, "")),
        format!("zookeeper.connect={}", get("zookeeper.connect", "localhost:2181")),
    ]
}
