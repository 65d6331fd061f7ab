//! The commands that `tests/sim` runs on its machines. They take properties instead of a file, and a token
//! instead of SIGTERM, because all simulated machines share the signals of one real process.

use std::collections::BTreeMap;
use std::error::Error;

use metadata::config::StaticConfig;
use metadata::config::node::NodeConfig;
use tokio_util::sync::CancellationToken;

use crate::cli::{FormatOptions, QuorumOptions};
use crate::commands::{format, start};
use crate::node;

/// The reason for a failed command.
pub type Failure = Box<dyn Error>;

/// Like `minikafka start`. The node shuts down cleanly when `stop` is cancelled.
///
/// # Errors
///
/// The node does not start, or fails while it runs.
pub fn start(mut properties: BTreeMap<String, String>, stop: CancellationToken) -> Result<(), Failure> {
    let watcher = start::prepare(&mut properties, None)?;
    let mut config = start::configure(properties)?;

    let (dirs, cluster) = start::join(&mut config, &start::java_options())?;
    node::run(config, dirs, cluster, watcher, None, Some(stop), None)?;
    Ok(())
}

/// Like `minikafka storage format --ignore-formatted`, with `--initial-controllers` if there are any, and a
/// `--feature` for each of `features`.
///
/// # Errors
///
/// The directories belong to another node, or cannot be written.
pub fn format(
    mut properties: BTreeMap<String, String>,
    cluster_id: &str,
    initial_controllers: Option<String>,
    features: Vec<String>,
) -> Result<(), Failure> {
    start::prepare(&mut properties, None)?;
    let config = NodeConfig::new(StaticConfig::new(properties)?)?;

    let no_initial_controllers = initial_controllers.is_none() && config.voters.is_empty();
    let options = FormatOptions {
        config: Default::default(),
        cluster_id: cluster_id.to_owned(),
        add_scram: Vec::new(),
        ignore_formatted: true,
        release_version: None,
        feature: features,
        quorum: QuorumOptions { standalone: false, no_initial_controllers, initial_controllers },
    };
    Ok(format::by_options(&config, &options, |line| tracing::info!("{line}"))?)
}
