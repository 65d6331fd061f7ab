//! The configuration of a broker in ZooKeeper mode, with the rules of Apache Kafka 3.9.

use protocol::features::MetadataVersion;

use super::listeners::Endpoint;
use super::text::split_csv;
use super::{ConfigError, StaticConfig, require};

const CONNECT: &str = "zookeeper.connect";
const PROTOCOL_VERSION: &str = "inter.broker.protocol.version";
const CONTROL_PLANE: &str = "control.plane.listener.name";

/// The last inter-broker protocol version of Apache Kafka that supports ZooKeeper mode.
const NEWEST_PROTOCOL: MetadataVersion = MetadataVersion(21);

/// The additional configuration of a broker in ZooKeeper mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZooKeeperConfig {
    /// `zookeeper.connect` as `host:port,host:port/path`, without whitespace. The chroot path is optional.
    pub connect: String,
    /// `zookeeper.session.timeout.ms`, above 0.
    pub session_timeout_ms: u32,
    /// `zookeeper.connection.timeout.ms`, above 0: how long to wait for ZooKeeper at startup.
    pub connection_timeout_ms: u32,
    /// `broker.id`, if it is configured.
    pub broker_id: Option<i32>,
    /// `broker.id.generation.enable`: whether ZooKeeper may give the broker an id.
    pub generates_broker_id: bool,
    /// `reserved.broker.max.id`: generated broker ids start just above this value.
    pub reserved_broker_max_id: i32,
    /// `inter.broker.protocol.version`, from 3.0 to 3.9: decides the versions of requests between brokers.
    pub inter_broker_protocol_version: MetadataVersion,
    /// The listener for requests between the controller and the brokers: `control.plane.listener.name` if it
    /// is set, otherwise the inter-broker listener.
    pub control_listener_name: String,
    /// `controller.socket.timeout.ms`: the timeout of requests between the controller and the brokers.
    pub controller_socket_timeout_ms: u32,
    /// The settings for controlled shutdown; `None` if it is disabled.
    pub controlled_shutdown: Option<ControlledShutdown>,
}

/// The retry settings for ControlledShutdown requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ControlledShutdown {
    /// `controlled.shutdown.max.retries`: the maximum number of attempts.
    pub max_retries: u32,
    /// `controlled.shutdown.retry.backoff.ms`: the backoff between attempts.
    pub retry_backoff_ms: u64,
}

impl ZooKeeperConfig {
    /// Reads and validates the keys that apply only in ZooKeeper mode.
    pub(super) fn new(
        properties: &StaticConfig,
        advertised: &[Endpoint],
        inter_broker_listener: &str,
    ) -> Result<Self, ConfigError> {
        reject_unsupported(properties)?;

        let millis = |key| u32::try_from(properties.integer(key)).unwrap_or(0).max(1);
        let session_timeout_ms = millis("zookeeper.session.timeout.ms");
        let connection_timeout = "zookeeper.connection.timeout.ms";
        let has_controlled_shutdown = properties.is_true("controlled.shutdown.enable");
        Ok(Self {
            connect: parse_connect(&properties.text(CONNECT).unwrap_or_default())?,
            session_timeout_ms,
            connection_timeout_ms: match properties.original(connection_timeout) {
                Some(_) => millis(connection_timeout),
                None => session_timeout_ms,
            },
            broker_id: broker_id(properties)?,
            generates_broker_id: properties.is_true("broker.id.generation.enable"),
            reserved_broker_max_id: properties.integer("reserved.broker.max.id") as i32,
            inter_broker_protocol_version: protocol_version(properties)?,
            control_listener_name: match properties.text(CONTROL_PLANE) {
                Some(name) => control_listener(&name, advertised, inter_broker_listener)?,
                None => inter_broker_listener.to_owned(),
            },
            controller_socket_timeout_ms: millis("controller.socket.timeout.ms"),
            controlled_shutdown: has_controlled_shutdown.then(|| ControlledShutdown {
                max_retries: u32::try_from(properties.integer("controlled.shutdown.max.retries"))
                    .unwrap_or(0),
                retry_backoff_ms: u64::try_from(properties.integer("controlled.shutdown.retry.backoff.ms"))
                    .unwrap_or(0),
            }),
        })
    }
}

/// Rejects settings that enable unsupported features.
fn reject_unsupported(properties: &StaticConfig) -> Result<(), ConfigError> {
    require(!properties.is_true("zookeeper.metadata.migration.enable"), || {
        "zookeeper.metadata.migration.enable=true is not supported: only Apache Kafka 3.9 can take part in a live \
         migration as a broker in ZooKeeper mode. For an offline migration, run `minikafka migrate --help`."
            .to_owned()
    })
}

fn broker_id(properties: &StaticConfig) -> Result<Option<i32>, ConfigError> {
    let id = properties.integer("broker.id");
    if properties.is_true("broker.id.generation.enable") {
        require((-1..=properties.integer("reserved.broker.max.id")).contains(&id), || {
            "broker.id must be greater than or equal to -1 and not greater than reserved.broker.max.id"
                .to_owned()
        })?;
    } else {
        require(id >= 0, || "broker.id must be greater than or equal to 0".to_owned())?;
    }
    Ok(i32::try_from(id).ok().filter(|id| *id >= 0))
}

fn protocol_version(properties: &StaticConfig) -> Result<MetadataVersion, ConfigError> {
    let text = properties.text(PROTOCOL_VERSION).unwrap_or_default();
    MetadataVersion::parse(&text).filter(|version| *version <= NEWEST_PROTOCOL).ok_or_else(|| {
        let why = "Version must be one of 3.0 to 3.9 in ZooKeeper mode. Remove the property if no broker is older \
             than 3.0";
        ConfigError::invalid_value(PROTOCOL_VERSION, &text, why)
    })
}

fn control_listener(
    name: &str,
    advertised: &[Endpoint],
    inter_broker_listener: &str,
) -> Result<String, ConfigError> {
    let name = name.to_uppercase();
    require(advertised.iter().any(|endpoint| endpoint.name == name), || {
        let names = advertised.iter().map(|endpoint| endpoint.name.as_str()).collect::<Vec<_>>().join(",");
        format!(
            "{CONTROL_PLANE} must be a listener name defined in advertised.listeners. The valid options based on \
             currently configured listeners are {names}"
        )
    })?;

    require(name != inter_broker_listener, || {
        format!(
            "{CONTROL_PLANE}, when defined, should have a different value from the inter broker listener name. \
             Currently they both have the value {name}"
        )
    })?;
    Ok(name)
}

/// Parses `host:port,host:port/path` like Apache ZooKeeper's client: whitespace and empty entries are
/// ignored, and the port is optional.
///
/// # Errors
/// The error names the part that is wrong.
pub fn parse_connect(text: &str) -> Result<String, ConfigError> {
    let reject = |why: &str| Err(ConfigError::invalid_value(CONNECT, text, why));
    let (servers, path) = text.find('/').map_or((text, ""), |at| text.split_at(at));
    let servers = split_csv(servers);
    if servers.is_empty() {
        return reject("The value must start with a list of host:port");
    }

    for server in &servers {
        // An IPv6 address is in brackets, and may have no port.
        let (host, port) = match server.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port),
            _ => (server.as_str(), "2181"),
        };
        let is_host = |c: char| c.is_ascii_alphanumeric() || "-%._:[]".contains(c);
        if host.is_empty() || !host.chars().all(is_host) || !port.parse::<u16>().is_ok_and(|port| port > 0) {
            return reject(&format!("{server} is not in the form host:port"));
        }
    }

    let path = path.trim_end_matches('/');
    if path.split('/').skip(1).any(|part| part.is_empty() || part == "." || part == "..") {
        return reject("The chroot after the servers is not a valid ZooKeeper path");
    }
    Ok(servers.join(",") + path)
}
