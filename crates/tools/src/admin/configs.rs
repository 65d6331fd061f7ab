//! `kafka-configs`: describes and changes the configurations of topics, brokers, groups and client metrics,
//! the quotas of users, clients and addresses, and the SCRAM credentials of users.

mod entities;
pub(crate) mod in_zookeeper;
mod quotas;
pub(super) mod resources;
mod scram;

use client::Admin;
use text::secrets::shown_key;

use self::entities::{Entities, Kind};
use crate::args::jopt::{Exit, Options, Usage};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::{advice, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Shows and changes dynamic configuration, quotas and SCRAM credentials. Choose --describe \
            or --alter. Name the entity either with --entity-type and --entity-name, or with a \
            shortcut such as --topic. Only a user and a client can be combined.",
    options: &[
        Opt::flag("describe", "Print what is set for the entity, or for every entity of the type."),
        Opt::flag("all", "With --describe: include static and default values."),
        Opt::flag("alter", "Apply --add-config, --add-config-file and --delete-config."),
        Opt::text(
            "add-config",
            "KEY=VALUE,...",
            "Properties to set. Put brackets around a value with commas. Users and clients take quotas, \
             such as producer_byte_rate; users also SCRAM-SHA-256=[password=...] and SCRAM-SHA-512; IPs \
             connection_creation_rate; and loggers a level.",
        ),
        Opt::text("add-config-file", "FILE", "Like --add-config, but read from a properties file."),
        Opt::text("delete-config", "KEY,...", "Properties to unset."),
        Opt::text("entity-type", "TYPE", "The type of the entity.").values(Values::Choices(ENTITY_TYPES)),
        Opt::text(
            "entity-name",
            "NAME",
            "The name or ID of the entity. Give one for each --entity-type, in the same order.",
        ),
        Opt::flag(
            "entity-default",
            "Instead of --entity-name: the default for all brokers, users, clients or IPs.",
        ),
        Opt::text("topic", "NAME", "Shortcut for a topic.").values(Values::Topics),
        Opt::text("group", "ID", "Shortcut for a group.").values(Values::Groups),
        Opt::text("broker", "ID", "Shortcut for a broker."),
        Opt::flag("broker-defaults", "Shortcut for the default of all brokers."),
        Opt::text("broker-logger", "ID", "Shortcut for the log levels of a broker."),
        Opt::text("user", "NAME", "Shortcut for a user."),
        Opt::flag("user-defaults", "Shortcut for the default of all users."),
        Opt::text("client", "ID", "Shortcut for a client ID."),
        Opt::flag("client-defaults", "Shortcut for the default of all client IDs."),
        Opt::text("ip", "ADDRESS", "Shortcut for an IP address."),
        Opt::flag("ip-defaults", "Shortcut for the default of all IP addresses."),
        Opt::text("client-metrics", "NAME", "Shortcut for a client metrics subscription."),
        Opt::BOOTSTRAP_SERVER,
        Opt::BOOTSTRAP_CONTROLLER,
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
        Opt::text("zookeeper", "HOST:PORT", "Read and write the znodes directly, without a broker.").older(),
        Opt::text("zk-tls-config-file", "FILE", "The zookeeper.ssl.* properties for TLS to ZooKeeper.")
            .older(),
        Opt::rewritten("force", Arity::Zero, Rewrite::Nothing),
    ],
    examples: &[
        "kafka-configs --bootstrap-server localhost:9092 --alter --topic orders --add-config \
         retention.ms=3600000,segment.ms=600000",
        "kafka-configs --bootstrap-server localhost:9092 --describe --entity-type brokers \
         --entity-name 1 --all",
    ],
};

const ENTITY_TYPES: &[&str] =
    &["topics", "clients", "users", "brokers", "broker-loggers", "ips", "client-metrics", "groups"];

const NO_PAIRS: &str = "requirement failed: Invalid entity config: all configs to be added must be in the format \
                        \"key=val\" or  \"key=[val1,val2]\" to group values which contain commas.";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let report = |exception: Exception| {
        if is_plain(&exception) {
            return screen::err(exception.message());
        }
        screen::err(format!("Error while executing config command with args '{}'", arguments.join(" ")));
        advice::on(&exception);
        screen::err(exception.trace());
    };
    act(arguments).await.map_err(|exit| exit.reported(report))
}

async fn act(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    let entities = Entities::check(&options)?;
    if let Some(address) = options.value("zookeeper")? {
        return Ok(Box::pin(in_zookeeper::act(&options, &entities, address)).await?);
    }
    let admin = connect::to_either(&options)?;
    if options.has("describe") {
        let mut listing = Listing::new(options.has(JSON));
        describe(&admin, &entities, options.has("all"), &mut listing).await?;
        listing.end();
        Ok(())
    } else {
        Ok(alter(&admin, &entities, &Changes::read(&options)?).await?)
    }
}

/// Whether the message says everything.
fn is_plain(exception: &Exception) -> bool {
    !exception.is_remote()
        && (exception.is_about_arguments() || exception.is("InvalidConfigurationException"))
}

/// The changes that are asked for.
#[derive(Debug, Default)]
struct Changes {
    added: Properties,
    deleted: Vec<String>,
}

impl Changes {
    fn read(options: &Options) -> Thrown<Self> {
        let mut added = connect::properties(options.value("add-config-file")?)?;
        if let Some(list) = options.value("add-config")? {
            added.extend(pairs(list)?);
        }
        let is_valid = |key: &str| key.chars().all(|c| c.is_ascii_alphanumeric() || "$._-".contains(c));
        if let Some((key, value)) = added.iter().find(|(key, _)| !is_valid(key)) {
            let key = shown_key(key, value);
            return Err(Exception::illegal_argument(format!(
                "Invalid character found for config key: {key}"
            )));
        }
        let deleted = options.listed("delete-config").into_iter();
        Ok(Self { added, deleted: deleted.map(|key| key.trim().to_owned()).collect() })
    }
}

/// Reads `a=1,b=[2,3]`: brackets hold values with commas together.
fn pairs(list: &str) -> Thrown<Vec<(String, String)>> {
    let mut is_inside = false;
    let outside = |c: char| {
        match c {
            '[' => is_inside = true,
            ']' => is_inside = false,
            _ => {}
        }
        c == ',' && !is_inside
    };
    let pair = |pair: &str| {
        let (key, value) = pair.split_once('=').ok_or_else(|| Exception::illegal_argument(NO_PAIRS))?;
        Ok((key.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned()))
    };
    list.trim_end_matches(',').split(outside).map(pair).collect()
}

async fn describe(admin: &Admin, entities: &Entities, with_all: bool, listing: &mut Listing) -> Thrown<()> {
    match entities.kinds[0] {
        Kind::User | Kind::Client | Kind::Ip => {
            quotas::describe(admin, entities, listing).await?;
            // The credentials of users do not depend on clients, and there are none for the default.
            if entities.kinds == [Kind::User] && !entities.names.iter().any(String::is_empty) {
                scram::describe(admin, &entities.names, listing).await?;
            }
            Ok(())
        }
        _ => resources::describe(admin, entities, with_all, listing).await,
    }
}

async fn alter(admin: &Admin, entities: &Entities, changes: &Changes) -> Thrown<()> {
    if entities.kinds.len() != entities.names.len() {
        return Err(Exception::illegal_argument("An entity name must be specified for every entity type"));
    }

    let kind = entities.kinds[0];
    let name = &entities.names[0];
    match kind {
        Kind::User | Kind::Client | Kind::Ip => {
            let is_scram = |key: &String| scram::mechanism(key).is_some();
            let is_quota = |key: &String| quotas::is_quota(kind, key);
            let with_scram = entities.kinds == [Kind::User];

            let is_unexpected = |key: &String| !(is_quota(key) || with_scram && is_scram(key));
            let added = changes.added.iter().filter(|(key, _)| is_unexpected(key));
            let added: Vec<&str> = added.map(|(key, value)| shown_key(key, value)).collect();
            let deleted = changes.deleted.iter().filter(|key| is_unexpected(key));
            for (done, keys) in [("added", added), ("deleted", deleted.map(String::as_str).collect())] {
                if !keys.is_empty() {
                    return Err(quotas::unexpected(&entities.kinds, done, &keys));
                }
            }

            let credentials =
                changes.added.keys().chain(&changes.deleted).filter(|key| is_scram(key)).count();
            if credentials == 0 {
                quotas::alter(admin, entities, changes).await?;
            } else if name.is_empty() {
                return Err(Exception::illegal_argument(
                    "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using \
                     --bootstrap-server.",
                ));
            } else if credentials < changes.added.len() + changes.deleted.len() {
                return Err(Exception::illegal_argument(
                    "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using \
                     --bootstrap-server.",
                ));
            } else {
                scram::alter(admin, name, changes).await?;
            }
        }
        _ => resources::alter(admin, kind, name, changes).await?,
    }

    screen::out(if name.is_empty() {
        format!("Completed updating default config for {} in the cluster.", kind.plural())
    } else {
        format!("Completed updating config for {} {name}.", kind.singular())
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bracketed_value_can_contain_commas() {
        let owned = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
        };
        assert_eq!(pairs("a=1, b=[2,3],c=").unwrap(), owned(&[("a", "1"), ("b", "2,3"), ("c", "")]));
        assert!(pairs("a=1,b").is_err());
    }
}
