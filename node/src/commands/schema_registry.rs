//! `minikafka schema-registry`: runs the Schema Registry as a client of any Kafka cluster.

use std::error::Error;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use metadata::config::StaticConfig;
use net::tls::TlsClient;
use registry::{Config, Listener, bitnami, https_settings};
use settings::{properties, providers};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::cli::SchemaRegistryOptions;
use crate::config::certificate_watcher::CertificateWatcher;
use crate::config::listening;
use crate::config::renewal::{Https, KafkaClient, Properties, Renewable};
use crate::declared;
use crate::process::signals::{Signals, Stop};
use crate::process::{limits, logging};

const VARIABLE_PREFIX: &str = "SCHEMA_REGISTRY_";
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Runs the command.
pub(crate) fn run(options: &SchemaRegistryOptions) -> ExitCode {
    crate::process::heap::manage();
    logging::init(&options.log);
    logging::log_release();
    net::tls::java_options::adopt_variable("SCHEMA_REGISTRY_OPTS");

    match read(options)
        .and_then(|(properties, watcher)| net::tasks::block_on(until_signal(properties, watcher))?)
    {
        Ok(stop) => ExitCode::from(stop.exit_code()),
        Err(error) => {
            tracing::error!(target: "minikafka", "{error}");
            ExitCode::FAILURE
        }
    }
}

fn read(options: &SchemaRegistryOptions) -> Outcome<(Properties, CertificateWatcher)> {
    let file = options.file.clone().or_else(container::mounted_registry_file);

    // Replace the prefix with `KAFKA_`, so that the variables map to properties by the same rules as a
    // broker's.
    let variables = properties::process_environment()
        .filter_map(|(name, value)| Some((format!("KAFKA_{}", name.strip_prefix(VARIABLE_PREFIX)?), value)));
    let mut properties = properties::load(file.as_deref(), variables, &options.overrides)?;
    let unresolved = properties.clone();
    providers::resolve(&mut properties)?;
    bitnami::translate(&mut properties)?;

    let watcher = CertificateWatcher::of(&properties, unresolved)?;
    listening::default_for_registry(&mut properties);
    Ok((properties, watcher))
}

async fn until_signal(properties: Properties, watcher: CertificateWatcher) -> Outcome<Stop> {
    let mut signals = Signals::new()?;
    tokio::select! {
        stop = signals.next() => {
            tracing::info!(target: "minikafka", "Shutting down after {}", stop.name());
            Ok(stop)
        }
        failure = Box::pin(serve(properties, watcher)) => Err(failure.err().unwrap_or_else(|| "A listener has failed".into())),
    }
}

async fn serve(mut properties: Properties, watcher: CertificateWatcher) -> Outcome<()> {
    let declaration = declared::from_environment()?;
    find_brokers(&mut properties).await?;

    let java_options =
        ["KAFKA_OPTS", "SCHEMA_REGISTRY_OPTS"].map(|name| std::env::var(name).unwrap_or_default());
    let limit = StaticConfig::new(properties.remove_entry("memory.limit.bytes").into_iter().collect());
    let memory = limits::memory(limits::configured_memory(&limit.map_err(|error| error.to_string())?));
    let Config { server, client, client_tls, listeners, warnings } =
        Config::new(&properties, &java_options.join(" "), memory)?;
    for warning in warnings.into_iter().chain(net::tls::java_options::warnings()) {
        tracing::warn!(target: "minikafka", "{warning}");
    }

    watcher.start(renewables(&listeners, client_tls));

    // Health checks treat an open port as readiness, so load the schemas before binding.
    wait_for_kafka(async || server.registry.load().await).await?;

    let server = Arc::new(server);
    if let Some(file) = declaration {
        declared::apply(
            &file,
            &client::Client::new(client)?,
            Some(server.clone()),
            declared::CONTAINER_TIMEOUT,
        )
        .await?;
        declared::finish()?;
    }

    let mut servers = JoinSet::new();
    for Listener { host, port, tls, .. } in listeners {
        let listener =
            net::Listener::bind(&host, port).await.map_err(|error| format!("listeners: {error}"))?;
        let scheme = if tls.is_some() { "https" } else { "http" };
        tracing::info!(target: "minikafka", "Schema Registry: {scheme}://{}", listener.address());
        servers.spawn(registry::http::serve(server.clone(), listener, tls));
    }

    // Testcontainers and scripts wait for this line, which Confluent's server logs.
    tracing::info!(target: "minikafka", "Server started, listening for requests...");
    tokio::spawn(async move { server.registry.replicate().await });
    servers.join_next().await;
    Ok(())
}

/// The HTTPS listeners, and the connections to Kafka if they use TLS.
fn renewables(listeners: &[Listener], client_tls: Option<TlsClient>) -> Vec<Box<dyn Renewable>> {
    let mut found: Vec<Box<dyn Renewable>> = Vec::new();
    for Listener { name, tls, reloads, .. } in listeners {
        let Some(tls) = tls.clone() else { continue };
        let listener = name.clone();
        let settings = move |properties: &Properties| https_settings(&listener, properties);
        found.push(Box::new(Https { name: format!("Listener {name}"), tls, settings, reloads: *reloads }));
    }

    if let Some(tls) = client_tls {
        found.push(Box::new(KafkaClient { tls, prefix: "kafkastore." }));
    }
    found
}

/// Looks up the brokers in ZooKeeper if only `kafkastore.connection.url` is set, as Confluent's server did
/// before version 7.
async fn find_brokers(properties: &mut Properties) -> Outcome<()> {
    let key = "kafkastore.bootstrap.servers";
    if let Some(zookeeper) =
        properties.remove("kafkastore.connection.url").filter(|_| !properties.contains_key(key))
    {
        let protocol = properties.get("kafkastore.security.protocol").cloned();
        let look_up = async || {
            tools::brokers_in_zookeeper(&zookeeper, protocol.as_deref())
                .await
                .map_err(|why| (why.replace("--bootstrap-server", key), true))
        };
        properties.insert(key.to_owned(), wait_for_kafka(look_up).await?);
    }
    Ok(())
}

/// Retries `attempt` until Kafka is available, because a Compose file starts Kafka and the registry at the
/// same time. `attempt` fails with a message, and a flag that is true if the error is retriable.
async fn wait_for_kafka<T>(attempt: impl AsyncFn() -> Result<T, (String, bool)>) -> Outcome<T> {
    let mut next_warning = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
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
