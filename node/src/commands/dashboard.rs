//! `minikafka dashboard`: serves the dashboard as a client of any Kafka cluster.

use std::error::Error;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use container::Pairs;
use container::dashboard::Settings;
use dashboard::{Remote, Standalone};
use net::tls::{TlsListener, TlsSettings};
use registry::Transport;
use registry::http::Users;
use settings::{properties, providers};

use crate::cli::DashboardOptions;
use crate::config::certificate_watcher::{CertificateWatcher, INTERVAL_KEY};
use crate::config::listening;
use crate::config::renewal::{Https, KafkaClient, RegistryClient, Renewable};
use crate::process::logging;
use crate::process::signals::{Signals, Stop};

const SERVERS: &str = "bootstrap.servers";
pub(super) const REGISTRY_URL: &str = "schema.registry.url";
pub(super) const REGISTRY_PREFIXES: [&str; 3] = ["schema.registry.", "basic.auth.", "bearer.auth."];
const NEEDS_PASSWORD: &str = "The dashboard has a login and other machines can connect, so every visitor would \
    have the rights of that login. Set --password-file, or in the image AUTH_TYPE=LOGIN_FORM and \
    SPRING_SECURITY_USER_PASSWORD. If something else keeps visitors out, set --no-password or AUTH_TYPE=DISABLED";

type Outcome<T> = Result<T, Box<dyn Error>>;

/// The properties of the two files before their placeholders were resolved, which each reload does again.
struct Unresolved {
    client: Pairs,
    https: Pairs,
}

/// Runs the command.
pub(crate) fn run(options: DashboardOptions) -> ExitCode {
    crate::process::heap::manage();
    logging::init(&options.log);
    logging::log_release();

    let hosts = options.allow_host.clone();
    match read(options)
        .and_then(|(settings, unresolved)| net::tasks::block_on(serve(settings, unresolved, hosts))?)
    {
        Ok(stop) => ExitCode::from(stop.exit_code()),
        Err(error) => {
            tracing::error!(target: "minikafka", "{error}");
            ExitCode::FAILURE
        }
    }
}

/// Reads the settings from the image's environment variables, and overrides them with the options.
fn read(options: DashboardOptions) -> Outcome<(Settings, Unresolved)> {
    let mut settings = Settings::of_image()?;
    settings.warnings.iter().for_each(|warning| tracing::warn!(target: "minikafka", "{warning}"));

    let client = options.command_config.map(read_properties).transpose()?.unwrap_or_default();
    let https = options.https_config.map(read_properties).transpose()?;

    settings.client.extend(resolved(client.clone())?);
    settings.client.extend(options.bootstrap_server.map(|servers| (SERVERS.to_owned(), servers)));
    settings.client.extend(options.schema_registry.map(|url| (REGISTRY_URL.to_owned(), url)));
    for (key, value) in dashboard::CLIENT_DEFAULTS.into_iter().chain([(SERVERS, "localhost:9092")]) {
        settings.client.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }

    let password = options
        .password_file
        .map(|path| read_password(&path).map_err(|why| format!("{}: {why}", path.display())));
    let settings = Settings {
        host: options.host.or(settings.host),
        port: options.port.or(settings.port),
        needs_no_password: options.no_password || settings.needs_no_password,
        is_read_only: options.read_only || settings.is_read_only,
        login: password.transpose()?.map(|password| (options.user, password)).or(settings.login),
        https: https.clone().map(resolved).transpose()?.or(settings.https),
        ..settings
    };
    Ok((settings, Unresolved { client, https: https.unwrap_or_default() }))
}

fn read_properties(path: impl AsRef<Path>) -> Outcome<Pairs> {
    Ok(properties::load(Some(path.as_ref()), std::iter::empty(), &[])?)
}

fn resolved(mut pairs: Pairs) -> Outcome<Pairs> {
    providers::resolve(&mut pairs)?;
    Ok(pairs)
}

fn read_password(path: &Path) -> Outcome<String> {
    match text::read(path)?.trim_end_matches(['\r', '\n']) {
        password if password.is_empty() || password.contains(char::is_control) => {
            Err("the password must be one line that is not empty".into())
        }
        password => Ok(password.to_owned()),
    }
}

pub(super) fn registry_of(properties: &Pairs) -> Outcome<Option<registry::Remote>> {
    // Hide the unprefixed `ssl.*` properties from the registry client, because they are meant for Kafka.
    let of_registry = |key: &str| properties.get(key).filter(|_| !key.starts_with("ssl.")).cloned();
    Ok(properties.contains_key(REGISTRY_URL).then(|| registry::Remote::new(&of_registry)).transpose()?)
}

/// Loads the certificate for HTTPS, and starts watching it.
fn https(properties: &Pairs, unresolved: Pairs) -> Result<Arc<TlsListener>, String> {
    let watcher = CertificateWatcher::of(properties, unresolved)?;
    let settings = |properties: &Pairs| TlsSettings::read(&|key| properties.get(key).cloned());
    let tls = registry::http::tls(&settings(properties)?)?;

    watcher.start(vec![Box::new(Https {
        name: "HTTPS".to_owned(),
        tls: tls.clone(),
        settings,
        reloads: true,
    })]);
    Ok(tls)
}

/// Creates the clients, and starts watching their certificates.
fn connect(
    mut properties: Pairs,
    registry: Option<registry::Remote>,
    watcher: CertificateWatcher,
) -> Outcome<Remote> {
    let mut watched: Vec<Box<dyn Renewable>> = Vec::new();
    let registry = registry.map(Arc::new);
    if let Some(client) = registry.clone().and_then(|remote| RegistryClient::new(remote, &properties)) {
        watched.push(Box::new(client));
    }

    properties.retain(|key, _| !REGISTRY_PREFIXES.iter().any(|prefix| key.starts_with(prefix)));
    properties.remove(INTERVAL_KEY);
    let mut config = tools::client_with(&properties)?.config().clone();
    if let Some(tls) = config.security.share_tls()? {
        watched.push(Box::new(KafkaClient { tls, prefix: "" }));
    }

    watcher.start(watched);
    Ok(Remote::new(config, registry.map(|registry| registry as Arc<dyn Transport>))?)
}

/// Whether the dashboard authenticates to Kafka or to the Schema Registry.
fn has_login(client: &Pairs, registry: Option<&registry::Remote>) -> bool {
    let protocol = client.get("security.protocol").map(|name| name.trim().to_uppercase()).unwrap_or_default();
    let has = |start: &str| client.keys().any(|key| key.starts_with(start));
    protocol.starts_with("SASL_")
        || (protocol == "SSL" && has("ssl.keystore."))
        || registry.is_some_and(|registry| registry.has_login() || has("schema.registry.ssl.keystore."))
}

async fn serve(settings: Settings, unresolved: Unresolved, mut hosts: Vec<String>) -> Outcome<Stop> {
    let mut signals = Signals::new()?;
    let tls = settings.https.map(|pairs| https(&pairs, unresolved.https)).transpose();
    let tls = tls.map_err(|why| format!("HTTPS: {why}"))?;

    let host = settings.host.unwrap_or_else(|| listening::default_host().to_owned());
    let listener = net::Listener::bind(&host, settings.port.unwrap_or(8080)).await?;
    let address = listener.address();
    let is_open = settings.login.is_none() && !address.ip().is_loopback();
    let watcher = CertificateWatcher::of(&settings.client, unresolved.client)?;
    let registry = registry_of(&settings.client)?;
    if is_open && has_login(&settings.client, registry.as_ref()) && !settings.needs_no_password {
        return Err(NEEDS_PASSWORD.into());
    }

    // A listed name is also trusted as the origin of changes, at any port. So list only one that needs it.
    hosts.extend((host.contains('.') && host.parse::<std::net::IpAddr>().is_err()).then_some(host));
    let http_handler = Standalone {
        name: settings.name.unwrap_or_else(|| settings.client[SERVERS].clone()),
        remote: Arc::new(connect(settings.client, registry, watcher)?),
        is_read_only: settings.is_read_only,
        users: settings.login.map(|(user, password)| Users::one(&user, &password)),
        hosts,
        base_path: settings.base_path,
    };

    let scheme = if tls.is_some() { "https" } else { "http" };
    tracing::info!(target: "minikafka", "Dashboard: {scheme}://{address}{}/", http_handler.base_path);

    tokio::select! {
        stop = signals.next() => Ok(stop),
        never = registry::http::serve(Arc::new(http_handler), listener, tls) => match never {},
    }
}
