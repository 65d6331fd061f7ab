//! `minikafka schema-registry`: runs the Schema Registry as a client of any Kafka cluster.

use std::error::Error;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use registry::{Config, Registry};
use settings::{properties, providers};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::cli::SchemaRegistryOptions;
use crate::observe;
use crate::process::logging;
use crate::process::signals::{Signals, Stop};

const VARIABLE_PREFIX: &str = "SCHEMA_REGISTRY_";
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Runs the command.
pub(crate) fn run(options: &SchemaRegistryOptions) -> ExitCode {
    crate::process::heap::manage();
    logging::init(&options.log);

    match read(options).and_then(|config| net::tasks::block_on(until_signal(config))?) {
        Ok(stop) => ExitCode::from(stop.exit_code()),
        Err(error) => {
            tracing::error!(target: "minikafka", "{error}");
            ExitCode::FAILURE
        }
    }
}

fn read(options: &SchemaRegistryOptions) -> Outcome<Config> {
    // A JAAS file or a trust store in there would not be used.
    if std::env::var_os("SCHEMA_REGISTRY_OPTS").is_some_and(|options| !options.is_empty()) {
        tracing::warn!(target: "minikafka", "SCHEMA_REGISTRY_OPTS has no effect. Use the properties kafkastore.sasl.* and kafkastore.ssl.*");
    }

    // These variables become properties by the same rules as a broker's.
    let variables = properties::process_environment()
        .filter_map(|(name, value)| Some((format!("KAFKA_{}", name.strip_prefix(VARIABLE_PREFIX)?), value)));
    let mut properties = properties::load(options.file.as_deref(), variables, &options.overrides)?;
    providers::resolve(&mut properties)?;

    let config = Config::new(&properties)?;
    config.warnings().iter().for_each(|warning| tracing::warn!(target: "minikafka", "{warning}"));
    Ok(config)
}

async fn until_signal(config: Config) -> Outcome<Stop> {
    let mut signals = Signals::new()?;
    tokio::select! {
        stop = signals.next() => {
            tracing::info!(target: "minikafka", "Shutting down after {}", stop.name());
            Ok(stop)
        }
        failure = Box::pin(serve(config)) => Err(failure.err().unwrap_or_else(|| "A listener has failed".into())),
    }
}

async fn serve(config: Config) -> Outcome<()> {
    // An open port tells health checks that the registry is ready, so it opens last.
    let registry = Arc::new(config.registry()?);
    load(&registry).await?;

    let mut servers = JoinSet::new();
    for (host, port) in config.listeners() {
        let listener: TcpListener = observe::bind(host, *port)
            .map_err(|error| format!("listeners: failed to bind to {host}:{port}: {error}"))?;
        tracing::info!(target: "minikafka", "Schema Registry: http://{}", listener.local_addr()?);
        servers.spawn(registry::serve(registry.clone(), listener));
    }

    // Testcontainers and scripts wait for this line of Confluent's server.
    tracing::info!(target: "minikafka", "Server started, listening for requests...");
    servers.join_next().await;
    Ok(())
}

/// Waits for Kafka, which a compose file starts at the same time.
async fn load(registry: &Registry) -> Outcome<()> {
    let mut next_warning = Instant::now();
    loop {
        match registry.load().await {
            Ok(()) => return Ok(()),
            Err((why, false)) => return Err(why.into()),
            Err((why, true)) if Instant::now() >= next_warning => {
                tracing::warn!(target: "minikafka", "Waiting for Kafka. {why}");
                next_warning = Instant::now() + WARNING_INTERVAL;
            }
            Err(_) => {}
        }
        sleep(RETRY_BACKOFF).await;
    }
}
