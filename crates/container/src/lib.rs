//! Lets the container image replace the common Kafka and ZooKeeper images, by accepting their variables and
//! files.
//!
//! ```text
//!   configure: environment ─▶ properties      format: new directories, cluster id      then the node itself
//! ```
//!
//! The scripts in `docker/rootfs` call these steps one by one, because test libraries and users edit the
//! scripts between them. `minikafka container run` does all of them in one process, for an image without a
//! shell.

mod bitnami;
pub mod client_auth;
pub mod dashboard;
mod data_dir;
mod family;
pub mod files;
pub mod format;
pub mod health;
mod java_options;
pub mod jobs;
mod other_uis;
mod secrets;
pub mod topics;
pub mod translate;
mod variables;
pub mod wait;
pub mod zookeeper;
pub mod zookeeper_users;

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use metadata::config::ConfigError;
use metadata::config::listeners::SecurityProtocol;
use metadata::config::node::NodeConfig;
use security::jaas;
use settings::properties::process_environment;

use self::family::Family;
use self::files::read;
pub use self::translate::set_for_container;
use self::translate::{ContainerFiles, Translation, translate};
use self::variables::Meaning;
pub use self::variables::Pairs;

/// Whether this container replaces a Schema Registry. Services that share a file of variables also have those
/// of a broker. `become_registry_if_wanted` in the start scripts has the same rule.
pub fn is_for_schema_registry() -> bool {
    // Applications and Kubernetes set others, such as SCHEMA_REGISTRY_URL and SCHEMA_REGISTRY_PORT.
    let is_of_registry = |(name, value): (String, String)| {
        let starts = [
            "KAFKASTORE_",
            "KAFKA_BROKERS",
            "LISTENERS",
            "HOST_NAME",
            "ADVERTISED_HOSTNAME",
            "DEBUG",
            "MOUNTED_CONF_DIR",
        ];
        let rest = name.strip_prefix("SCHEMA_REGISTRY_").unwrap_or_default();
        starts.iter().any(|start| rest.starts_with(start)) && !value.is_empty()
    };

    (settings::properties::process_environment().any(is_of_registry) || mounted_registry_file().is_some())
        && !settings::properties::process_environment().any(|(name, value)| is_of_node(&name, &value))
}

/// Whether a variable shows that the container is meant to be a broker or a controller.
fn is_of_node(name: &str, value: &str) -> bool {
    let ends = ["_LISTENERS", "_PROCESS_ROLES", "_ZOOKEEPER_CONNECT", "_ADVERTISED_HOST_NAME"];
    name.starts_with("KAFKA_")
        && !name.starts_with("KAFKA_REST_")
        && ends.iter().any(|end| name.ends_with(end))
        && !value.is_empty()
}

/// The properties of a Schema Registry, if they are mounted where Bitnami's or Confluent's image has them.
pub fn mounted_registry_file() -> Option<std::path::PathBuf> {
    let chosen = std::env::var("SCHEMA_REGISTRY_MOUNTED_CONF_DIR").ok();
    let usual = ["/bitnami/schema-registry/etc", "/opt/bitnami/schema-registry/etc", "/etc"];
    let mut files = chosen
        .as_deref()
        .into_iter()
        .chain(usual)
        .map(|dir| std::path::Path::new(dir).join("schema-registry/schema-registry.properties"));
    files.find(|file| health::is_here() && file.exists())
}

/// The address at which every node in a container serves health checks.
pub const HEALTH_ADDRESS: &str = "unix:/tmp/minikafka-health";
/// The directory of [`HEALTH_ADDRESS`], which must be writable.
const HEALTH_DIRECTORY: &str = "/tmp";

/// The socket at which wurstmeister's image asks for its port on the host.
const DOCKER_SOCKET: &str = "/var/run/docker.sock";

/// Why a step failed.
#[derive(Debug, thiserror::Error)]
pub enum ContainerError {
    /// The node does not start with these properties.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A system call failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A file cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// What is wrong.
        error: String,
    },
    /// The user has to change something outside of the container.
    #[error("{0}")]
    Rejected(String),
}

impl ContainerError {
    fn file(path: &Path, error: &impl ToString) -> Self {
        Self::File { path: path.to_owned(), error: error.to_string() }
    }
}

/// The variables of the container that count.
pub struct Environment {
    /// With the values that files hold, and with the JAAS file in `KAFKA_OPTS`.
    pub variables: Pairs,
    /// The names of those that the original of this tag does not read.
    of_others: Vec<String>,
    /// A JAAS file that a variable names, and that does not exist.
    missing_jaas: Option<String>,
}

impl Environment {
    /// Reads the environment of this process.
    pub fn of_process() -> Result<Self, ContainerError> {
        let variables = process_environment().map(variables::empty_if_blank).collect();
        let variables = bitnami::in_files(variables, settings::properties::text_of);
        let mut variables = variables.map_err(ContainerError::Rejected)?;
        let of_others = family::remove_foreign(&mut variables).map_err(ContainerError::Rejected)?;
        let missing_jaas = java_options::resolve_jaas_file(&mut variables, files::is_jaas_of_user);
        Ok(Self { variables, of_others, missing_jaas })
    }

    /// The effective `KAFKA_OPTS`.
    pub fn java_options(&self) -> &str {
        self.variables.get("KAFKA_OPTS").map_or("", String::as_str)
    }
}

/// Restarts this process with the effective `KAFKA_OPTS`, unless it already has them.
pub fn export_java_options(environment: &Environment) -> Result<(), ContainerError> {
    let options = environment.java_options();
    if std::env::var("KAFKA_OPTS").unwrap_or_default() != options {
        // The node reads its options from the environment, as after the script of the image with a shell.
        let again = |program| {
            let mut command = Command::new(program);
            command
                .args(std::env::args_os().skip(1))
                .env("KAFKA_OPTS", options)
                .env_remove("KAFKA_OPTS_FILE");
            if let Some(missing) = &environment.missing_jaas {
                // The new process must know of it too: it gives nobody the default password then.
                command.env("EXTRA_ARGS", format!("{}{missing}", java_options::JAAS_OPTION));
            }
            command.exec()
        };
        let error = crate::program().map_or_else(|error| error, again);
        return Err(ContainerError::file(Path::new("minikafka"), &error));
    }
    Ok(())
}

/// Writes the properties. A file that the user has mounted at this place stays as it is.
pub fn configure(file: &Path, environment: &Environment) -> Result<(), ContainerError> {
    if files::of_user()?.is_some_and(|path| path == file) {
        tracing::info!(target: "minikafka", "Using the mounted file {} as it is. Environment variables are ignored", file.display());
        return Ok(());
    }
    let container_files = read_files(environment)?;
    let translation = translated(environment, &container_files)?;
    if !translation.client_properties.is_empty() {
        files::write_for_clients(&translation.client_properties);
    }
    files::write(file, &translation.properties, &container_files.edits)
}

/// What this container has besides its variables.
pub fn read_files(environment: &Environment) -> Result<ContainerFiles, ContainerError> {
    const UNNAMED: &str = "/unnamed";
    let health = HEALTH_ADDRESS.to_owned();
    let at_build = ContainerFiles {
        data_dir: data_dir::DEFAULT.to_owned(),
        health: health.clone(),
        ..ContainerFiles::default()
    };
    let packaged = translate(&Pairs::new(), &at_build)?.properties;
    let mut files = ContainerFiles {
        // The start reads the file again, and says what is wrong with it. A script may also write it after
        // this step.
        jaas: jaas::named_file(environment.java_options(), settings::properties::text_of).unwrap_or_default(),
        lacks_jaas_file: environment.missing_jaas.is_some(),
        file: files::of_user()?.map(|path| read(&path)).transpose()?,
        edits: files::edits(&packaged)?,
        data_dir: UNNAMED.to_owned(),
        health,
    };

    // Directories of earlier containers matter only if the user names none. Errors are reported later.
    let named = translate(&environment.variables, &files)
        .map(|translation| translation.properties)
        .unwrap_or_default();
    let left_behind = || match named.get("log.dirs").is_some_and(|dirs| dirs == UNNAMED) {
        true => {
            let id = ["node.id", "broker.id"].iter().find_map(|key| named.get(*key)?.trim().parse().ok());
            data_dir::left_behind(Path::new("/kafka"), id.filter(|id| *id >= 0))
        }
        false => Vec::new(),
    };
    let chosen =
        data_dir::choose(&data_dir::mounts(), &environment.variables, data_dir::has_data, left_behind);
    files.data_dir = chosen.map_err(ContainerError::Rejected)?;
    Ok(files)
}

/// The properties for this container. Logs what has no effect.
pub fn translated(
    environment: &Environment,
    container_files: &ContainerFiles,
) -> Result<Translation, ContainerError> {
    if let Some(path) = files::of_user()? {
        tracing::info!(target: "minikafka", "Reading properties from {} and the environment", path.display());
    }
    // Services that share a file of variables have those of a UI too.
    let pairs = || environment.variables.iter().map(|(name, value)| (&**name, &**value));
    if !pairs().any(|(name, value)| is_of_node(name, value))
        && let Some(warning) = other_uis::warning_for_broker(pairs())
    {
        tracing::warn!(target: "minikafka", "{warning}");
    }

    let set_wins = Family::of_tag(&environment.variables) == Some(Family::Wurstmeister);
    let evaluated = variables::evaluate(&environment.variables, set_wins, shell);
    let evaluated = secrets::mounted(evaluated, settings::properties::text_of);
    let evaluated = evaluated.map_err(ContainerError::Rejected)?;
    let translation = translate_with_mounts(&evaluated, container_files, settings::properties::text_of)?;
    let has_effect = |value: &str| {
        let known =
            [java_options::JAAS_OPTION, "-Djava.net.preferIPv4Stack=", "-Djava.net.preferIPv6Addresses="];
        security::java_options::split(value)
            .iter()
            .all(|option| known.iter().any(|name| option.contains(name)))
    };
    let named = |expected: Meaning| {
        let has_it = |(name, value): &(&String, &String)| {
            variables::meaning(name, value).as_ref() == Some(&expected) && !has_effect(value)
        };
        evaluated.iter().filter(has_it).map(|(name, _)| name.clone()).collect::<Vec<_>>()
    };
    for (what, names) in [
        ("Variables that have no effect here", &translation.without_effect),
        ("Variables that have no effect here or in the image that this tag replaces", &environment.of_others),
        ("Variables for Java and its tools, which have no effect here", &named(Meaning::Java)),
        (
            "Java logging configuration files, which have no effect here",
            &data_dir::mounted_log_settings(&data_dir::mounts()),
        ),
    ] {
        if !names.is_empty() {
            tracing::warn!(target: "minikafka", "{what}: {}", names.join(", "));
        }
    }
    let of_services = named(Meaning::Foreign);
    if !of_services.is_empty() {
        tracing::info!(target: "minikafka", "Ignoring service discovery variables, which are not Kafka properties: {}", of_services.join(", "));
    }
    if let Some(path) = &environment.missing_jaas {
        tracing::warn!(target: "minikafka", "The JAAS file {path} does not exist. Only credentials from environment variables and \
             properties are used");
    }
    if environment.java_options().contains("-javaagent") {
        tracing::warn!(target: "minikafka", "KAFKA_OPTS: -javaagent has no effect. Set KAFKA_METRICS_LISTENER to export Prometheus metrics");
    }
    let has_port =
        ["ADVERTISED_PORT", "LISTENERS", "ADVERTISED_LISTENERS"].map(|name| format!("KAFKA_{name}"));
    if !has_port.iter().any(|name| evaluated.contains_key(name)) && Path::new(DOCKER_SOCKET).exists() {
        tracing::warn!(target: "minikafka", "{DOCKER_SOCKET} has no effect. If the host port differs from the container port, set \
             KAFKA_ADVERTISED_PORT");
    }
    for warning in translation.warnings.iter().chain(&translation.advice) {
        tracing::warn!(target: "minikafka", "{warning}");
    }
    Ok(translation)
}

/// Translates the variables with the files in the places of Bitnami's image. As there, the keystores count
/// only for a node that uses TLS. They go together with their default for `ssl.client.auth`, so a listener
/// that is added later cannot have TLS without it.
pub fn translate_with_mounts(
    own: &Pairs,
    container_files: &ContainerFiles,
    read: impl Fn(&str) -> io::Result<String>,
) -> Result<Translation, ContainerError> {
    let mut variables = bitnami::mounted(own.clone(), read).map_err(ContainerError::Rejected)?;
    let mut with_stores = translate(&variables, container_files)?;

    let is_of_stores = |name: &String| name.starts_with("KAFKA_SSL_") && !own.contains_key(name);
    let is_idle = || {
        translate::kafka_config(&with_stores.properties)
            .and_then(NodeConfig::new)
            .is_ok_and(|config| !uses_tls(&config))
    };

    if !variables.keys().any(is_of_stores) || !is_idle() {
        if variables.keys().any(|name| name == "KAFKA_SSL_CLIENT_AUTH" && is_of_stores(name)) {
            let warning = "Because keystores are mounted, SSL listeners require client certificates by default. Set \
                           KAFKA_TLS_CLIENT_AUTH to none, requested or required";
            with_stores.warnings.push(warning.to_owned());
            bitnami::exempt_sasl_listeners(&mut with_stores.properties);
        }
        return Ok(with_stores);
    }

    variables.retain(|name, _| !is_of_stores(name));
    Ok(translate(&variables, container_files)?)
}

/// Whether a listener of the node has TLS, or the one at which it reaches the controllers or other brokers.
fn uses_tls(config: &NodeConfig) -> bool {
    let of_peers = config.controller_listener_names.iter().chain([&config.inter_broker_listener_name]);
    let of_peers = of_peers.filter_map(|name| config.protocols.get(name).copied());
    let mut all = config.listeners.iter().map(|listener| listener.protocol).chain(of_peers);
    all.any(|protocol| matches!(protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl))
}

/// The output of a command that a variable holds. The log has its complaints, such as a program that the
/// image lacks.
fn shell(name: &str, command: &str) -> io::Result<String> {
    let output = Command::new("bash").args(["-c", command]).output()?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() || !complaint.is_empty() {
        tracing::warn!(target: "minikafka", "{name}: {}: {}", output.status, complaint.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The path of this program. macOS reports the path by which it was started, which can be relative or a link.
fn program() -> io::Result<PathBuf> {
    std::env::current_exe()?.canonicalize()
}
