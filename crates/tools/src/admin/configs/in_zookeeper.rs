//! `kafka-configs --zookeeper`, as in Apache Kafka 2 and 3. It needs no broker, so it can make the first
//! users of a cluster.

use metadata::config::{ConfigDef, broker_key, dynamic_only_key, parse_dynamic};
use metadata::image::{ConfigResource, QuotaEntity, resource_type};
use metadata::zookeeper::znode::{ConfigEntity, TopicZnode, parse_quota};
use serde_json::{Map, Value, json};
use zookeeper::client::Security;

use super::entities::{Entities, Kind};
use super::{Changes, quotas, scram};
use crate::args::jopt::Options;
use crate::connect::Properties;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::screen;
use crate::znodes::{self, Znodes, check_topic_config, invalid_config};

/// The kinds that ZooKeeper has, in the order of a path. Each has its type in the protocol, and its name in
/// the output.
const KINDS: [(Kind, &str, &str); 5] = [
    (Kind::Topic, "", "topic"),
    (Kind::Broker, "", "brokers"),
    (Kind::Ip, "ip", "ips"),
    (Kind::User, "user", "user-principal"),
    (Kind::Client, "client-id", "client-id"),
];

/// Does what the options ask for.
pub(super) async fn act(options: &Options, entities: &Entities, address: &str) -> Thrown<()> {
    let tls_file = options.value("zk-tls-config-file")?;
    if options.has("all") || !KINDS.iter().any(|(kind, ..)| *kind == entities.kinds[0]) {
        let what = if options.has("all") { "--all" } else { entities.kinds[0].plural() };
        return Err(Exception::illegal_argument(format!("--bootstrap-server must be specified for {what}")));
    }

    if options.has("describe") {
        return describe(
            &Znodes::connect(address, tls_file).await?,
            entities,
            Listing::new(options.has(JSON)),
        )
        .await;
    }

    if entities.kinds.len() != entities.names.len() {
        return Err(Exception::illegal_argument("An entity name must be specified for every entity type"));
    }
    let Changes { mut added, deleted } = Changes::read(options)?;
    for (key, value) in &mut added {
        *value = stored(entities, key, value)?;
    }
    if entities.kinds[0] == Kind::Broker {
        znodes::check_broker_config(&added, !entities.names[0].is_empty())?;
    }

    let znodes = Znodes::connect(address, tls_file).await?;
    let entity = entity(entities);
    let is_topic = entities.kinds[0] == Kind::Topic;
    if is_topic && znodes.read(&TopicZnode::path(&entities.names[0]), TopicZnode::decode).await?.is_none() {
        return Err(Exception::operation(format!("Topic '{}' does not exist.", entities.names[0])));
    }

    let check = |keys: &Properties| if is_topic { check_topic_config(keys) } else { Ok(()) };
    znodes.change_config(&entity.entity_path().unwrap_or_default(), (&added, &deleted), check).await?;
    screen::out(format!("Completed updating config for entity: {}.", title(&entity)));
    Ok(())
}

/// Sets SCRAM passwords in ZooKeeper. Each entry of `credentials` has the user, the mechanism and the
/// password.
///
/// # Errors
///
/// ZooKeeper does not respond, or rejects a change.
pub fn set_scram_passwords(
    address: &str,
    security: Security,
    credentials: &[[&str; 3]],
) -> Result<(), String> {
    let write = async {
        let znodes = Znodes::connect_with(address, security).await?;
        for [user, mechanism, password] in credentials {
            let entity =
                QuotaEntity::new([("user".to_owned(), Some((*user).to_owned()))].into_iter().collect());
            let path = ConfigEntity::Client(entity).entity_path().unwrap_or_default();
            let credential = scram::text(user, mechanism, &format!("password={password}"))?;
            let added = Properties::from([((*mechanism).to_owned(), credential)]);
            znodes.change_config(&path, (&added, &[]), |_| Ok(())).await?;
        }
        Ok(())
    };

    let written: Thrown<()> = net::tasks::block_on(write).map_err(|error| error.to_string())?;
    written.map_err(|error| error.message())
}

/// The entity, if each kind has a name.
fn entity(entities: &Entities) -> ConfigEntity {
    let resource = |kind| ConfigEntity::Resource(ConfigResource { kind, name: entities.names[0].clone() });
    let part = |(kind, name): (&Kind, &String)| {
        let (_, type_name, _) = KINDS.iter().find(|(known, ..)| known == kind)?;
        Some(((*type_name).to_owned(), Some(name.clone()).filter(|name| !name.is_empty())))
    };
    match entities.kinds[0] {
        Kind::Topic => resource(resource_type::TOPIC),
        Kind::Broker => {
            // Broker 1 does not watch the znode of `01` or `+1`.
            let name = entities.names[0]
                .parse()
                .map_or_else(|_| entities.names[0].clone(), |id: i32| id.to_string());
            ConfigEntity::Resource(ConfigResource { kind: resource_type::BROKER, name })
        }
        _ => ConfigEntity::Client(QuotaEntity::new(
            entities.kinds.iter().zip(&entities.names).filter_map(part).collect(),
        )),
    }
}

/// The name that an entity has for this kind, if it is of the kind. An empty one is the default.
fn name_of(entity: &ConfigEntity, (kind, type_name, _): (Kind, &str, &str)) -> Option<String> {
    match entity {
        ConfigEntity::Resource(resource) => {
            let own = if resource.kind == resource_type::TOPIC { Kind::Topic } else { Kind::Broker };
            (own == kind).then(|| resource.name.clone())
        }
        ConfigEntity::Client(entity) => entity
            .parts()
            .iter()
            .find(|(own, _)| own == type_name)
            .map(|(_, name)| name.clone().unwrap_or_default()),
    }
}

fn title(entity: &ConfigEntity) -> String {
    let parts = KINDS.into_iter().filter_map(|kind| {
        let name = name_of(entity, kind)?;
        let word = kind.2;
        Some(if name.is_empty() { format!("default {word}") } else { format!("{word} '{name}'") })
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// Checks a value, and returns the form in which ZooKeeper keeps it.
fn stored(entities: &Entities, key: &str, value: &str) -> Thrown<String> {
    match entities.kinds[0] {
        Kind::Topic => {}
        Kind::Broker => match key_of_broker(key) {
            Some(known) if known.is_sensitive() => {
                return Err(Exception::illegal_argument(format!(
                    "{key} is a secret, and minikafka does not encrypt secrets for ZooKeeper. Set it in the \
                     broker's properties file"
                )));
            }
            Some(known) => drop(parse_dynamic(known, value).map_err(invalid_config)?),
            None => {}
        },
        Kind::User
            if entities.kinds.len() == 1
                && !entities.names[0].is_empty()
                && scram::mechanism(key).is_some() =>
        {
            return scram::text(&entities.names[0], key, value);
        }
        kind if !quotas::is_quota(kind, key) => {
            return Err(Exception::illegal_argument(format!("Unknown Dynamic Configuration: {key}.")));
        }
        _ if !parse_quota(value).is_some_and(|quota| quota.is_finite() && quota >= 0.0) => {
            let value = text::secrets::shown_value(key, value);
            return Err(invalid_config(format!("Invalid value {value} for configuration {key}")));
        }
        _ => {}
    }

    Ok(value.to_owned())
}

/// The definition of a key, which can have the prefixes of a listener and of a mechanism.
fn key_of_broker(key: &str) -> Option<&'static ConfigDef> {
    let after_prefixes =
        key.match_indices('.').map(|(at, _)| &key[at + 1..]).filter(|_| key.starts_with("listener.name."));
    [key].into_iter().chain(after_prefixes).find_map(|key| broker_key(key).or_else(|| dynamic_only_key(key)))
}

async fn describe(znodes: &Znodes, entities: &Entities, mut listing: Listing) -> Thrown<()> {
    let is_named = entities.kinds.len() == entities.names.len();
    let found = if is_named { vec![entity(entities)] } else { all(znodes, entities).await? };
    for entity in found {
        let keys = znodes.config(&entity.entity_path().unwrap_or_default()).await?;
        // Such a user is only the folder of its clients.
        if keys.is_empty() && !is_named && entities.kinds == [Kind::User] {
            continue;
        }
        let pairs: Vec<String> = keys.iter().map(|(key, value)| format!("{key}={value}")).collect();
        listing.add(format!("Configs for {} are {}", title(&entity), pairs.join(",")), || {
            let keys: Map<String, Value> = keys.into_iter().map(|(key, value)| (key, value.into())).collect();
            json!({"entityPath": entity.entity_path(), "configs": keys})
        });
    }
    listing.end();
    Ok(())
}

/// The entities of these kinds that have the names which are given.
async fn all(znodes: &Znodes, entities: &Entities) -> Thrown<Vec<ConfigEntity>> {
    let mut paths = vec![String::new()];
    for (kind, ..) in KINDS.iter().filter(|(kind, ..)| entities.kinds.contains(kind)) {
        for parent in std::mem::take(&mut paths) {
            let kind_path = format!("{parent}/{}", kind.plural());
            paths.extend(
                znodes
                    .children(&format!("/config{kind_path}"))
                    .await?
                    .iter()
                    .map(|name| format!("{kind_path}/{name}")),
            );
        }
    }
    let has_names = |entity: &ConfigEntity| {
        entities.kinds.iter().zip(&entities.names).all(|(kind, name)| {
            KINDS.into_iter().any(|known| known.0 == *kind && name_of(entity, known).as_ref() == Some(name))
        })
    };
    Ok(paths.iter().filter_map(|path| ConfigEntity::parse(&path[1..])).filter(has_names).collect())
}
