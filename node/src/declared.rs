//! Applies a declaration when a server starts: the file of `dev --apply`, or the one in `MINIKAFKA_APPLY`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use client::{Client, Config};
use container::health::{self, APPLY_VARIABLE};
use net::client::ClientSecurity;
use registry::{Schemas, Transport};
use transfer::apply::{Declaration, Mode};
use transfer::{Cluster, RegistryAccess};

/// How long a container waits for the other brokers, which includes pulling their images.
pub(crate) const CONTAINER_TIMEOUT: Duration = Duration::from_secs(600);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Set while the node of this process is not ready because of its file.
static IS_PENDING: AtomicBool = AtomicBool::new(false);

pub(crate) fn is_pending() -> bool {
    IS_PENDING.load(Ordering::Relaxed)
}

/// Reads the file in `MINIKAFKA_APPLY`. The node is not ready until [`finish`] is called.
pub(crate) fn from_environment() -> Result<Option<Declaration>, String> {
    let Some(path) = health::file_to_apply() else { return Ok(None) };
    IS_PENDING.store(true, Ordering::Relaxed);
    Declaration::read(Path::new(&path)).map(Some).map_err(|error| format!("{APPLY_VARIABLE}: {error}"))
}

/// Lets the health checks pass.
pub(crate) fn finish() -> Result<(), String> {
    IS_PENDING.store(false, Ordering::Relaxed);
    health::mark_applied().map_err(|error| format!("{APPLY_VARIABLE}: cannot tell the health check: {error}"))
}

/// A client with a broker's own credentials. `local` has the inter-broker listener of each broker in this
/// process, and `advertised` the address of one of them.
pub(crate) fn broker_client(
    security: ClientSecurity,
    mut local: BTreeMap<i32, (String, u16)>,
    advertised: Option<(String, u16)>,
) -> Result<Client, String> {
    for (host, _) in local.values_mut().filter(|(host, _)| matches!(&**host, "" | "0.0.0.0" | "::")) {
        "localhost".clone_into(host);
    }

    // A certificate is valid for the advertised name.
    let first = local.values().next().cloned();
    let bootstrap = if security.tls().is_some() { advertised.or(first) } else { first };
    local.retain(|_, _| security.tls().is_none());

    let (host, port) = bootstrap.ok_or("the broker has no inter-broker listener")?;
    let mut config = Config::default();
    config.client_id = "minikafka-apply".to_owned();
    config.bootstrap_servers =
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    Client::inside_node(config, security, local).map_err(|error| error.to_string())
}

/// Applies the file, and tries again for `timeout` while brokers are missing.
pub(crate) async fn apply(
    file: &Declaration,
    client: &Client,
    registry: Option<Arc<dyn Transport>>,
    timeout: Duration,
) -> Result<(), String> {
    let registry =
        registry.map_or(RegistryAccess::Elsewhere, |registry| RegistryAccess::Named(Schemas::new(registry)));
    let cluster = Cluster::new(client, registry).map_err(|error| error.to_string())?;
    let deadline = Instant::now() + timeout;
    let mut waits_for = None;
    tracing::info!(target: "minikafka", "Applying {}", file.path().display());

    loop {
        let report = &mut |line: &str| tracing::info!(target: "minikafka", "{}", printable(line));
        match Box::pin(transfer::apply::run(&cluster, file, Mode::Start, report)).await {
            Ok(warnings) => {
                warnings.iter().for_each(
                    |warning| tracing::warn!(target: "minikafka", "Not applied: {}", printable(warning)),
                );
                return Ok(());
            }
            Err(error) if !error.is_transient() || Instant::now() >= deadline => {
                return Err(printable(&error.to_string()));
            }
            Err(error) if waits_for.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::warn!(target: "minikafka", "Waiting for the cluster. {}", waits_for.insert(error))
            }
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Keeps the names in a file from acting on a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(|c: char| c.is_control() && c != '\n', "\u{fffd}")
}
