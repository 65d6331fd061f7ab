//! Parses the entity options: `--entity-type topics --entity-name orders`, or the short form `--topic
//! orders`.

use std::net::ToSocketAddrs;

use crate::args::jopt::{Exit, Options, usage_error};
use crate::java::exception::{Exception, Thrown};

/// What has a configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Topic,
    Client,
    User,
    Broker,
    Ip,
    ClientMetrics,
    Group,
    BrokerLogger,
}

/// Each kind with its name, and with the options that name one or the default.
const KINDS: [(Kind, &str, &str, Option<&str>); 8] = [
    (Kind::Topic, "topics", "topic", None),
    (Kind::Client, "clients", "client", Some("client-defaults")),
    (Kind::User, "users", "user", Some("user-defaults")),
    (Kind::Broker, "brokers", "broker", Some("broker-defaults")),
    (Kind::Ip, "ips", "ip", Some("ip-defaults")),
    (Kind::ClientMetrics, "client-metrics", "client-metrics", None),
    (Kind::Group, "groups", "group", None),
    (Kind::BrokerLogger, "broker-loggers", "broker-logger", None),
];

impl Kind {
    /// The name as in `--entity-type`.
    pub(super) fn plural(self) -> &'static str {
        KINDS.iter().find(|(kind, ..)| *kind == self).map_or("", |(_, plural, ..)| plural)
    }

    /// The name of one of them.
    pub(super) fn singular(self) -> &'static str {
        let plural = self.plural();
        &plural[..plural.len() - 1]
    }
}

/// What the options name.
#[derive(Debug)]
pub(super) struct Entities {
    /// One kind, or users and clients. Never empty.
    pub(super) kinds: Vec<Kind>,
    /// A name for each kind, or fewer. An empty one stands for the default.
    pub(super) names: Vec<String>,
}

fn reject<T>(message: impl Into<String>) -> Result<T, Exit> {
    Err(Exception::illegal_argument(message).into())
}

impl Entities {
    /// Checks that the options fit together.
    pub(super) fn check(options: &Options) -> Result<Self, Exit> {
        if options.has("alter") == options.has("describe") {
            let message = "Command must include exactly one action: --describe, --alter";
            return usage_error(message);
        }
        options.exclude("describe", &["alter", "add-config", "delete-config"])?;

        let entities = Self::read(options)?;

        options.exclude("zookeeper", &["bootstrap-server", "bootstrap-controller"])?;
        match (options.has("bootstrap-server"), options.has("bootstrap-controller")) {
            (false, false) if !options.has("zookeeper") => {
                return reject("Either --bootstrap-server or --bootstrap-controller must be specified.");
            }
            (true, true) => {
                return reject("Only one of --bootstrap-server or --bootstrap-controller can be specified");
            }
            _ => {}
        }

        entities.check_names()?;
        if options.has("describe") {
            entities.check_describe(options)?
        } else {
            entities.check_alter(options)?
        }
        Ok(entities)
    }

    fn read(options: &Options) -> Result<Self, Exit> {
        let mut kinds: Vec<Kind> = Vec::new();
        for name in options.values("entity-type") {
            let Some((kind, ..)) = KINDS.iter().find(|(_, plural, ..)| *plural == name) else {
                let all: Vec<&str> = KINDS.iter().map(|(_, plural, ..)| *plural).collect();
                return reject(format!(
                    "Invalid entity type {name}, the entity type must be one of {} with a --bootstrap-server or \
                     --bootstrap-controller argument",
                    all.join(", ")
                ));
            };
            kinds.push(*kind);
        }

        let mut names: Vec<String> = Vec::new();
        let mut entity_names = options.values("entity-name").into_iter();
        for option in options.order(&["entity-name", "entity-default"]) {
            let name = if option == "entity-name" { entity_names.next() } else { None };
            names.push(name.unwrap_or_default().to_owned());
        }

        let is_general = !kinds.is_empty() || !names.is_empty();
        for (kind, _, one, default) in KINDS {
            if options.has(one) {
                kinds.push(kind);
                names.push(options.text(one)?.to_owned());
            }
            if default.is_some_and(|default| options.has(default)) {
                kinds.push(kind);
                names.push(String::new());
            }
        }

        let is_short = KINDS.iter().any(|(_, _, one, default)| {
            options.has(one) || default.is_some_and(|default| options.has(default))
        });
        if is_general && is_short {
            return reject(
                "--entity-{type,name,default} should not be used in conjunction with specific entity flags",
            );
        }

        match kinds[..] {
            [] => reject("At least one entity type must be specified"),
            [first, second] if first == second => {
                reject(format!("Duplicate entity type(s) specified: {}", first.plural()))
            }
            [_] | [Kind::User, Kind::Client] | [Kind::Client, Kind::User] => Ok(Self { kinds, names }),
            _ => reject("Only 'users' and 'clients' entity types may be specified together"),
        }
    }

    fn check_names(&self) -> Thrown<()> {
        let kind = self.kinds[0];
        let reject_name = |what: &str, name: &str| {
            let message =
                format!("The entity name for {} must be a valid {what}, but it is: {name}", kind.plural());
            Err(Exception::illegal_argument(message))
        };
        for name in self.names.iter().filter(|name| !name.is_empty()) {
            match kind {
                Kind::Broker | Kind::BrokerLogger if name.parse::<i32>().is_err() => {
                    return reject_name("integer broker id", name);
                }
                Kind::Ip if (name.as_str(), 0).to_socket_addrs().is_err() => {
                    return reject_name("IP or resolvable host", name);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Whether a default can be changed for this kind.
    fn has_default(&self) -> bool {
        matches!(self.kinds[0], Kind::User | Kind::Client | Kind::Broker | Kind::Ip)
    }

    fn check_describe(&self, options: &Options) -> Result<(), Exit> {
        let kind = self.kinds[0].plural();
        if options.has("entity-default") && !self.has_default() {
            return reject(format!("--entity-default must not be specified with --describe of {kind}"));
        }
        if self.kinds[0] == Kind::BrokerLogger && self.names.iter().all(String::is_empty) {
            return reject(format!("An entity name must be specified with --describe of {kind}"));
        }
        Ok(())
    }

    fn check_alter(&self, options: &Options) -> Result<(), Exit> {
        if self.names.is_empty() && self.has_default() {
            return reject(
                "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips",
            );
        }
        if self.names.iter().all(String::is_empty) && !self.has_default() {
            let kind = self.kinds[0].plural();
            return reject(format!("An entity name must be specified with --alter of {kind}"));
        }
        if options.has("add-config") && options.has("add-config-file") {
            return reject("Only one of --add-config or --add-config-file must be specified");
        }
        if !["add-config", "add-config-file", "delete-config"].iter().any(|change| options.has(change)) {
            return reject(
                "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter",
            );
        }
        Ok(())
    }
}
