//! The configuration of a node: roles, id, addresses, directories and quorum. This module also runs the
//! startup checks that involve several keys (`KafkaConfig.validateValues`).
//!
//! A node writes nothing to disk until these checks have passed.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::authorizer::AuthorizerSettings;
use super::listeners::{Endpoint, ProtocolMap, parse_listeners, protocol_map, protocol_named};
use super::quorum::{Voter, parse_bootstrap_servers, parse_voters};
use super::text::split_csv;
use super::zookeeper::ZooKeeperConfig;
use super::{ConfigError, StaticConfig, require};

/// Where the cluster metadata is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mode {
    /// In the metadata log of the controller quorum.
    KRaft,
    /// In ZooKeeper. Every node is a broker, and can become the controller.
    ZooKeeper(ZooKeeperConfig),
}

/// A valid configuration of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeConfig {
    /// KRaft mode if `process.roles` is set; ZooKeeper mode if only `zookeeper.connect` is set.
    pub mode: Mode,
    /// Whether `process.roles` contains `broker`. True in ZooKeeper mode.
    pub is_broker: bool,
    /// Whether `process.roles` contains `controller`. False in ZooKeeper mode.
    pub is_controller: bool,
    /// The node's id. In KRaft mode it is `node.id`, which is never negative. In ZooKeeper mode it is
    /// `broker.id`; if that is not configured, it is -1 until [`NodeConfig::set_broker_id`] is called.
    pub node_id: i32,
    /// All `listeners`, in the configured order.
    pub listeners: Vec<Endpoint>,
    /// The addresses advertised to clients and other brokers. An empty host stands for this machine's host
    /// name.
    pub advertised_listeners: Vec<Endpoint>,
    /// The addresses that this controller advertises to other nodes, in the order of
    /// `controller.listener.names`.
    pub advertised_controller_listeners: Vec<Endpoint>,
    /// `controller.listener.names`, in upper case.
    pub controller_listener_names: Vec<String>,
    /// The name of the listener for connections between brokers.
    pub inter_broker_listener_name: String,
    /// The security protocol of every listener name.
    pub protocols: ProtocolMap,
    /// The log directories (at least one), in the configured order: `log.dirs` if set, otherwise `log.dir`.
    pub log_dirs: Vec<String>,
    /// `metadata.log.dir` if set, otherwise the first log directory.
    pub metadata_log_dir: String,
    /// `controller.quorum.voters`; empty in a dynamic quorum.
    pub voters: Vec<Voter>,
    /// `controller.quorum.bootstrap.servers`.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// The authorizer's settings. `None` if no authorizer is configured, so every operation is allowed.
    pub authorizer: Option<AuthorizerSettings>,
    /// Warnings for the operator, one sentence each.
    pub warnings: Vec<String>,
    /// All properties.
    pub properties: StaticConfig,
}

impl NodeConfig {
    /// Builds and validates a configuration from the properties in `fixed`, overridden by `values`.
    ///
    /// # Errors
    ///
    /// The first failed check, with Kafka's error message.
    pub fn overridden<'a>(
        fixed: &'a StaticConfig,
        values: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, ConfigError> {
        let properties =
            fixed.originals().chain(values).map(|(name, value)| (name.to_owned(), value.to_owned()));
        Self::new(StaticConfig::new(properties.collect())?)
    }

    /// Reads and checks a node's properties.
    ///
    /// # Errors
    ///
    /// The first failed check, with Kafka's error message.
    pub fn new(properties: StaticConfig) -> Result<Self, ConfigError> {
        let is_zookeeper = properties.is_zookeeper_mode();
        let (is_broker, is_controller) = if is_zookeeper { (true, false) } else { roles(&properties)? };

        let controller_listener_names: Vec<String> =
            split_csv(&properties.text("controller.listener.names").unwrap_or_default())
                .iter()
                .map(|name| name.to_uppercase())
                .collect();
        let protocols = protocol_map(&properties, &controller_listener_names)?;
        let listeners = parse_listeners(&properties.text("listeners").unwrap_or_default(), &protocols, true)?;

        let configured = properties.text("advertised.listeners");
        let configured = configured.map(|text| parse_listeners(&text, &protocols, false)).transpose()?;
        let node_id = properties.integer("node.id") as i32;
        let voters = parse_voters(&properties.list("controller.quorum.voters"))?;
        let advertised_controller_listeners = controller_endpoints(
            &controller_listener_names,
            &listeners,
            configured.as_deref().unwrap_or_default(),
            advertisable_voter(&voters, node_id),
        );
        let advertised = configured.unwrap_or_else(|| listeners.clone());
        let advertised_listeners: Vec<Endpoint> =
            advertised.into_iter().filter(|e| !controller_listener_names.contains(&e.name)).collect();

        let inter_broker_listener_name = inter_broker_listener(&properties, &protocols)?;
        let mode = match is_zookeeper {
            true => {
                let (advertised, name) = (&advertised_listeners, &inter_broker_listener_name);
                Mode::ZooKeeper(ZooKeeperConfig::new(&properties, advertised, name)?)
            }
            false => Mode::KRaft,
        };
        let log_dirs = split_csv(
            &properties.text("log.dirs").or_else(|| properties.text("log.dir")).unwrap_or_default(),
        );

        let config = Self {
            mode,
            is_broker,
            is_controller,
            node_id,
            listeners,
            advertised_listeners,
            advertised_controller_listeners,
            inter_broker_listener_name,
            controller_listener_names,
            protocols,
            metadata_log_dir: properties
                .text("metadata.log.dir")
                .filter(|_| !is_zookeeper)
                .or_else(|| log_dirs.first().cloned())
                .unwrap_or_default(),
            log_dirs,
            voters,
            bootstrap_servers: parse_bootstrap_servers(
                &properties.list("controller.quorum.bootstrap.servers"),
            )?,
            authorizer: AuthorizerSettings::of(&properties)?,
            warnings: Vec::new(),
            properties,
        };

        config.check_ids()?;
        config.check_values()?;
        config.check_cordoned()?;
        if !is_zookeeper {
            config.check_quorum()?;
        }
        config.check_listeners()?;
        Ok(config.with_warnings())
    }

    fn check_cordoned(&self) -> Result<(), ConfigError> {
        const KEY: &str = "cordoned.log.dirs";
        let cordoned = self.properties.list(KEY);
        match cordoned.iter().find(|dir| !self.log_dirs.contains(dir)) {
            Some(dir) if cordoned != ["*"] => Err(ConfigError::invalid_value(
                KEY,
                &format!("[{}]", cordoned.join(", ")),
                &format!(
                    "Invalid entry in {KEY}: {dir}. All cordoned log dirs must be entries of log.dirs or log.dir."
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Sets the broker id. ZooKeeper mode uses this when `broker.id` is not configured.
    pub fn set_broker_id(&mut self, id: i32) {
        self.node_id = id;
    }

    /// Returns the broker's listeners, in the configured order.
    pub fn broker_listeners(&self) -> impl Iterator<Item = &Endpoint> {
        self.listeners.iter().filter(|e| !self.controller_listener_names.contains(&e.name))
    }

    /// Returns the controller's listeners, in the configured order.
    pub fn controller_listeners(&self) -> impl Iterator<Item = &Endpoint> {
        self.listeners.iter().filter(|e| self.controller_listener_names.contains(&e.name))
    }

    fn check_ids(&self) -> Result<(), ConfigError> {
        let ids = [self.properties.integer("broker.id"), self.properties.integer("node.id")];
        require(ids[0] == ids[1], || "You must set `node.id` to the same value as `broker.id`.".to_owned())
    }

    fn check_values(&self) -> Result<(), ConfigError> {
        let value = |key| self.properties.integer(key);
        let set = |key: &str| self.properties.original(key).map(|_| self.properties.integer(key));
        let retention_ms = set("log.retention.ms")
            .or_else(|| set("log.retention.minutes").map(|minutes| minutes.saturating_mul(60_000)))
            .unwrap_or_else(|| value("log.retention.hours").saturating_mul(3_600_000));
        require(set("log.roll.ms").is_none_or(|ms| ms >= 1), || {
            "log.roll.ms must be greater than or equal to 1".to_owned()
        })?;
        require(set("log.roll.jitter.ms").is_none_or(|ms| ms >= 0), || {
            "log.roll.jitter.ms must be greater than or equal to 0".to_owned()
        })?;
        require(retention_ms != 0, || {
            "log.retention.ms must be unlimited (-1) or, greater than or equal to 1".to_owned()
        })?;

        require(!self.log_dirs.is_empty(), || {
            "At least one log directory must be defined via log.dirs or log.dir.".to_owned()
        })?;
        let cleaner_memory = value("log.cleaner.dedupe.buffer.size") / value("log.cleaner.threads").max(1);
        require(cleaner_memory > 1024 * 1024, || {
            "log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.".to_owned()
        })?;

        require(value("replica.fetch.wait.max.ms") <= value("replica.socket.timeout.ms"), || {
            "replica.socket.timeout.ms should always be at least replica.fetch.wait.max.ms to prevent \
             unnecessary socket timeouts"
                .to_owned()
        })?;
        require(value("replica.fetch.wait.max.ms") <= value("replica.lag.time.max.ms"), || {
            "replica.fetch.wait.max.ms should always be less than or equal to replica.lag.time.max.ms to \
             prevent frequent changes in ISR"
                .to_owned()
        })?;

        let queued = value("queued.max.request.bytes");
        require(queued <= 0 || queued >= value("socket.request.max.bytes"), || {
            "queued.max.request.bytes must be larger or equal to socket.request.max.bytes".to_owned()
        })?;
        let overrides = self.properties.text("max.connections.per.ip.overrides").unwrap_or_default();
        require(value("max.connections.per.ip") != 0 || !overrides.trim().is_empty(), || {
            "max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set."
                .to_owned()
        })?;
        let (idle, delay) =
            (value("connections.max.idle.ms"), value("connection.failed.authentication.delay.ms"));
        require(idle < 0 || delay < idle, || {
            format!(
                "connection.failed.authentication.delay.ms={delay} should always be less than \
                 connections.max.idle.ms={idle} to prevent failed authentication responses from timing out"
            )
        })?;

        let protocols = self.properties.list("group.coordinator.rebalance.protocols");
        require(protocols.iter().any(|protocol| protocol == "classic"), || {
            "Disabling the 'classic' protocol is not supported.".to_owned()
        })
    }

    fn check_quorum(&self) -> Result<(), ConfigError> {
        let ids: Vec<i32> = self.voters.iter().map(|voter| voter.id).collect();
        let shown = || format!("Set({})", ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", "));
        require(!self.voters.is_empty() || !self.bootstrap_servers.is_empty(), || {
            "If using process.roles, either controller.quorum.bootstrap.servers must contain the set of \
             bootstrap controllers or controller.quorum.voters must contain a parseable set of controllers."
                .to_owned()
        })?;

        if self.is_controller {
            require(ids.is_empty() || ids.contains(&self.node_id), || {
                format!(
                    "If process.roles contains the 'controller' role, the node id {} must be included in the \
                     set of voters controller.quorum.voters={}",
                    self.node_id,
                    shown()
                )
            })
        } else {
            const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";
            require(self.properties.value(AUTO_JOIN) != Some(super::value::Value::Boolean(true)), || {
                format!("{AUTO_JOIN} is only supported when process.roles contains the 'controller' role.")
            })?;
            require(!ids.contains(&self.node_id), || {
                format!(
                    "If process.roles contains just the 'broker' role, the node id {} must not be included \
                     in the set of voters controller.quorum.voters={}",
                    self.node_id,
                    shown()
                )
            })
        }
    }

    fn check_listeners(&self) -> Result<(), ConfigError> {
        match self.mode {
            Mode::ZooKeeper(_) => require(self.controller_listener_names.is_empty(), || {
                let names = self.controller_listener_names.join(", ");
                format!("controller.listener.names must be empty when not running in KRaft mode: [{names}]")
            })?,
            Mode::KRaft if self.is_controller => self.check_controller_listeners()?,
            Mode::KRaft => self.check_broker_only_listeners()?,
        }
        if self.is_broker {
            self.check_advertised_listeners()?;
        }

        let mut advertised = self.advertised_listeners.iter().chain(&self.advertised_controller_listeners);
        require(advertised.all(|endpoint| endpoint.host != "0.0.0.0"), || {
            "advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable IP address."
                .to_owned()
        })
    }

    fn check_controller_listeners(&self) -> Result<(), ConfigError> {
        require(
            self.is_broker || self.advertised_controller_listeners.len() == self.listeners.len(),
            || {
                "The listeners config must only contain KRaft controller listeners from controller.listener.names \
             when process.roles=controller"
                .to_owned()
            },
        )?;
        require(!self.advertised_controller_listeners.is_empty(), || {
            "controller.listener.names must contain at least one value appearing in the 'listeners' \
             configuration when running the KRaft controller role"
                .to_owned()
        })?;

        let listens = |name: &String| self.listeners.iter().any(|endpoint| endpoint.name == *name);
        require(self.controller_listener_names.iter().all(listens), || {
            "controller.listener.names must only contain values appearing in the 'listeners' configuration \
             when running the KRaft controller role"
                .to_owned()
        })
    }

    fn check_broker_only_listeners(&self) -> Result<(), ConfigError> {
        require(!self.controller_listener_names.is_empty(), || {
            "controller.listener.names must contain at least one value when running KRaft with just the \
             broker role"
                .to_owned()
        })?;
        require(self.controller_listeners().next().is_none(), || {
            "controller.listener.names must not contain a value appearing in the 'listeners' configuration \
             when running KRaft with just the broker role"
                .to_owned()
        })?;

        for name in &self.controller_listener_names {
            require(self.protocols.contains_key(name), || {
                format!(
                    "Controller listener with name {name} defined in controller.listener.names not found in \
                     listener.security.protocol.map  (an explicit security mapping for each controller \
                     listener is required if listener.security.protocol.map is non-empty, or if there are \
                     security protocols other than PLAINTEXT in use)"
                )
            })?;
        }
        Ok(())
    }

    fn check_advertised_listeners(&self) -> Result<(), ConfigError> {
        let names = |endpoints: &[Endpoint]| {
            endpoints.iter().map(|endpoint| endpoint.name.clone()).collect::<Vec<_>>().join(",")
        };
        require(!self.advertised_listeners.is_empty(), || {
            "There must be at least one broker advertised listener. Perhaps all listeners appear in \
             controller.listener.names?"
                .to_owned()
        })?;

        let inter_broker = &self.inter_broker_listener_name;
        require(self.advertised_listeners.iter().any(|e| e.name == *inter_broker), || {
            format!(
                "inter.broker.listener.name must be a listener name defined in advertised.listeners. The \
                 valid options based on currently configured listeners are {}",
                names(&self.advertised_listeners)
            )
        })?;

        let listens = |e: &Endpoint| self.listeners.iter().any(|listener| listener.name == e.name);
        require(self.advertised_listeners.iter().all(listens), || {
            format!(
                "advertised.listeners listener names must be equal to or a subset of the ones defined in \
                 listeners. Found {}. The valid options based on the current configuration are {}",
                names(&self.advertised_listeners),
                names(&self.listeners)
            )
        })
    }

    fn with_warnings(mut self) -> Self {
        if !self.is_controller && self.controller_listener_names.len() > 1 {
            self.warnings.push(
                "controller.listener.names has multiple entries; only the first will be used since \
                 process.roles=broker"
                    .to_owned(),
            );
        }
        if self.mode == Mode::KRaft && self.properties.original("zookeeper.connect").is_some() {
            self.warnings.push(
                "Both process.roles and zookeeper.connect are set; this node runs in KRaft mode and does not \
                 use ZooKeeper"
                    .to_owned(),
            );
        }
        self
    }
}

/// The advertised address of each controller listener. If the first one has no host and is not in
/// `advertised.listeners`, it gets the address by which `controller.quorum.voters` knows this node
/// (KAFKA-20380).
fn controller_endpoints(
    names: &[String],
    listeners: &[Endpoint],
    advertised: &[Endpoint],
    voter: Option<&Voter>,
) -> Vec<Endpoint> {
    let find = |all: &[Endpoint], name: &String| all.iter().find(|endpoint| endpoint.name == *name).cloned();
    let inherit = |name: &String| {
        let listener = find(listeners, name)?.reached_by_name();
        Some(match voter.filter(|_| listener.host.is_empty() && names.first() == Some(name)) {
            Some(voter) => Endpoint { host: voter.host.clone(), port: voter.port, ..listener },
            None => listener,
        })
    };
    names.iter().filter_map(|name| find(advertised, name).or_else(|| inherit(name))).collect()
}

/// This node's entry among the static voters, unless it tells other nodes nothing. A voter never connects to
/// itself, so its own file may call it `localhost`. That counts only if there are other voters, and they are
/// on this machine too. Any other loopback address, such as 127.0.0.2, was chosen for this node, and counts.
fn advertisable_voter(voters: &[Voter], node_id: i32) -> Option<&Voter> {
    let voter = voters.iter().find(|voter| voter.id == node_id)?;
    let ip = |voter: &Voter| voter.host.parse::<IpAddr>().ok();
    let is_loopback = |voter: &Voter| ip(voter).map_or(voter.host == "localhost", |ip| ip.is_loopback());

    let is_wildcard = ip(voter).is_some_and(|ip| ip.is_unspecified()) || voter.port == 0;
    let is_localhost = voter.host == "localhost"
        || ip(voter).is_some_and(|ip| ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST);
    let is_one_machine = voters.len() > 1 && voters.iter().all(is_loopback);
    (!is_wildcard && (!is_localhost || is_one_machine)).then_some(voter)
}

/// Validates `process.roles` and returns `(is_broker, is_controller)`.
fn roles(properties: &StaticConfig) -> Result<(bool, bool), ConfigError> {
    let missing = |key: &str| format!("Missing required configuration \"{key}\" which has no default value.");
    let names = properties.list("process.roles");
    require(!names.is_empty(), || {
        let remedy = "Set it for KRaft mode, or zookeeper.connect for ZooKeeper mode.";
        format!("{} {remedy}", missing("process.roles"))
    })?;
    require(properties.original("node.id").is_some(), || missing("node.id"))?;
    let count = |role: &str| names.iter().filter(|name| *name == role).count();
    require(count("broker") <= 1 && count("controller") <= 1, || {
        format!("Duplicate role names found in `process.roles`: {}", names.join(", "))
    })?;
    Ok((count("broker") == 1, count("controller") == 1))
}

fn inter_broker_listener(properties: &StaticConfig, map: &ProtocolMap) -> Result<String, ConfigError> {
    const NAME: &str = "inter.broker.listener.name";
    const PROTOCOL: &str = "security.inter.broker.protocol";
    match properties.text(NAME) {
        Some(_) if properties.original(PROTOCOL).is_some() => {
            invalid(format!("Only one of {NAME} and {PROTOCOL} should be set."))
        }
        Some(name) => {
            let name = name.to_uppercase();
            require(map.contains_key(&name), || {
                format!(
                    "Listener with name {name} defined in {NAME} not found in listener.security.protocol.map."
                )
            })?;
            Ok(name)
        }
        None => {
            let protocol = protocol_named(&properties.text(PROTOCOL).unwrap_or_default(), PROTOCOL)?;
            Ok(protocol.name().to_owned())
        }
    }
}

fn invalid<T>(message: String) -> Result<T, ConfigError> {
    Err(ConfigError::Invalid(message))
}
