//! `minikafka zookeeper`: runs the built-in ZooKeeper server.

mod admin;
pub(crate) mod image;

use std::collections::BTreeMap;
use std::process::ExitCode;

use settings::properties::{self, SourceError};
use tokio::runtime::Builder;
use zookeeper::{Config, ConfigError, DataError, Service, StartError};

use crate::cli::ZooKeeperOptions;
use crate::config::listening;
use crate::process::logging;
use crate::process::signals::{Signals, Stop};

/// Why the server ended.
#[derive(Debug, thiserror::Error)]
enum ServerError {
    /// The file cannot be read.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The file is not valid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The server does not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The data cannot be written.
    #[error("Shutting down because the transaction log cannot be written: {0}")]
    Data(#[from] DataError),
    /// The container is not set up correctly.
    #[error(transparent)]
    Container(#[from] container::ContainerError),
    /// The container's AdminServer port is invalid.
    #[error("{0}")]
    Rejected(String),
    /// The runtime or a signal handler cannot be created.
    #[error(transparent)]
    System(#[from] std::io::Error),
}

/// Runs the command.
pub(crate) fn run(options: &ZooKeeperOptions) -> ExitCode {
    crate::process::heap::manage();
    logging::init(&options.log);
    logging::log_release();
    let properties = properties::load(options.file.as_deref(), std::iter::empty(), &options.overrides);
    end(properties.map_err(ServerError::from).and_then(|properties| serve(with_logins(properties), None)))
}

/// Adds the JVM options that ask for authentication, so that the server refuses to start without it.
fn with_logins(mut properties: BTreeMap<String, String>) -> BTreeMap<String, String> {
    for options in container::zookeeper::JVM_OPTIONS.iter().filter_map(|name| std::env::var(name).ok()) {
        let system = security::java_options::system_properties(&options).into_iter();
        let logins = system.filter(|(key, _)| Config::asks_for_logins(key));
        properties.extend(logins.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    properties
}

fn end(served: Result<Stop, ServerError>) -> ExitCode {
    match served {
        Ok(stop) => ExitCode::from(stop.exit_code()),
        Err(e) => {
            tracing::error!("Unexpected exception, exiting abnormally: {e}");
            ExitCode::FAILURE
        }
    }
}

fn serve(mut properties: BTreeMap<String, String>, admin_port: Option<u16>) -> Result<Stop, ServerError> {
    listening::default_for_zookeeper(&mut properties);
    let config = Config::new(properties)?;
    if !config.unused.is_empty() {
        tracing::warn!("Configuration properties that have no effect here: {}", config.unused.join(", "));
    }
    if config.is_in_memory() {
        tracing::warn!("dataDir is not set. Data is kept in memory and will be lost on exit");
    }
    Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut signals = Signals::new()?;
        let mut service = Service::start(config).await?;
        tokio::select! {
            stop = signals.next() => {
                tracing::info!("Shutting down after {}", stop.name());
                service.stop().await;
                Ok(stop)
            }
            error = service.failure() => Err(error.into()),
            never = admin::serve(admin_port) => match never {},
        }
    })
}
