//! Configurations of topics, brokers, their loggers, client metrics and groups.

use client::messages::ListConfigResourcesRequest;
use client::{Admin, Alteration, ConfigEntry, Resource, Target};
use metadata::image::resource_type;
use serde_json::{Value, json};

use super::Changes;
use super::entities::{Entities, Kind};
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::Listing;
use crate::output::{advice, screen};

/// Where a value can come from, with the number in the protocol.
const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
];

/// The resource with this name; an empty one stands for the default of all brokers.
fn resource(kind: Kind, name: &str) -> Resource {
    match kind {
        Kind::Broker => Resource::Broker(name.parse().ok()),
        Kind::BrokerLogger => Resource::BrokerLogger(name.parse().unwrap_or_default()),
        Kind::ClientMetrics => Resource::ClientMetrics(name.to_owned()),
        Kind::Group => Resource::Group(name.to_owned()),
        Kind::Topic | Kind::User | Kind::Client | Kind::Ip => Resource::Topic(name.to_owned()),
    }
}

/// The source of the values that were set for this resource itself. `None`: all values count.
fn own_source(kind: Kind, name: &str) -> Option<i8> {
    match kind {
        Kind::Topic => Some(1),
        Kind::Broker if name.is_empty() => Some(3),
        Kind::Broker => Some(2),
        Kind::ClientMetrics => Some(7),
        Kind::Group => Some(8),
        _ => None,
    }
}

/// Describes one resource, or all of this kind.
pub(super) async fn describe(
    admin: &Admin,
    entities: &Entities,
    with_all: bool,
    listing: &mut Listing,
) -> Thrown<()> {
    let kind = entities.kinds[0];
    let names = match entities.names.first() {
        Some(name) if with_all || name.is_empty() => vec![name.to_owned()],
        Some(name) => {
            let known = all(admin, kind).await?;
            if !known.contains(name) {
                // A group or a subscription can be configured before it exists, so having nothing is a result.
                if !matches!(kind, Kind::Group | Kind::ClientMetrics) {
                    screen::mark_failed();
                }

                let kind = kind.singular();
                listing.remark(format!("The {kind} '{name}' doesn't exist and doesn't have dynamic config."));
                advice::did_you_mean(name, known.iter().map(String::as_str));
                return Ok(());
            }
            vec![name.to_owned()]
        }
        None => all(admin, kind).await?,
    };

    for name in names {
        let title = if name.is_empty() {
            format!("Default configs for {} in the cluster are:", kind.plural())
        } else {
            let what = if with_all { "All" } else { "Dynamic" };
            format!("{what} configs for {} {name} are:", kind.singular())
        };

        let source = own_source(kind, &name).filter(|_| !with_all);
        let entries = entries(admin, kind, &name, source).await?;
        listing.all(
            || title + "\n" + &entries.iter().map(line).collect::<String>(),
            || entries.iter().map(|entry| value(kind, &name, entry)).collect(),
        );
    }

    Ok(())
}

fn source_name(source: i8) -> &'static str {
    usize::try_from(source).ok().and_then(|source| SOURCES.get(source)).unwrap_or(&SOURCES[0])
}

/// A key with its value as an object.
fn value(kind: Kind, name: &str, entry: &ConfigEntry) -> Value {
    json!({
        "entityType": kind.plural(),
        "entityName": Some(name).filter(|name| !name.is_empty()),
        "key": entry.name,
        "value": entry.value,
        "source": source_name(entry.source),
        "isSensitive": entry.is_sensitive,
    })
}

fn line(entry: &ConfigEntry) -> String {
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
    let synonyms = entry
        .synonyms
        .iter()
        .map(|(key, of_key, source)| format!("{}:{key}={}", source_name(*source), value(of_key)));
    format!(
        "  {}={} sensitive={} synonyms={{{}}}\n",
        entry.name,
        value(&entry.value),
        entry.is_sensitive,
        synonyms.collect::<Vec<_>>().join(", ")
    )
}

async fn entries(admin: &Admin, kind: Kind, name: &str, source: Option<i8>) -> Thrown<Vec<ConfigEntry>> {
    let described = admin.describe_configs(&[resource(kind, name)]).await?.all()?;
    let entries = described.into_iter().flat_map(|(_, entries)| entries);
    let mut entries: Vec<_> =
        entries.filter(|entry| source.is_none_or(|source| entry.source == source)).collect();
    entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    Ok(entries)
}

/// The names of all resources of this kind.
async fn all(admin: &Admin, kind: Kind) -> Thrown<Vec<String>> {
    let mut names: Vec<String> = match kind {
        Kind::Topic => {
            if !admin.client().config().bootstrap_controllers.is_empty() {
                let code = client::ErrorCode::UNSUPPORTED_ENDPOINT_TYPE;
                let message = "This Admin API is not yet supported when communicating directly with the controller quorum.";
                return Err(Exception::of_code(code, Some(message)));
            }
            admin.list_topics().await?.into_iter().map(|topic| topic.name).collect()
        }
        Kind::Broker | Kind::BrokerLogger => {
            let ids = admin.describe_cluster().await?.nodes.into_iter().map(|node| node.id.to_string());
            return Ok(ids.chain([String::new()]).collect());
        }
        Kind::ClientMetrics => resource_names(admin, resource_type::CLIENT_METRICS).await?,
        _ => {
            let groups = admin.list_groups().await?.into_iter().map(|group| group.id);
            // Older brokers do not list groups that only have a configuration.
            match resource_names(admin, resource_type::GROUP).await {
                Ok(configured) => groups.chain(configured).collect(),
                Err(_) => groups.collect(),
            }
        }
    };

    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// Changes the configuration of one resource.
pub(super) async fn alter(admin: &Admin, kind: Kind, name: &str, changes: &Changes) -> Thrown<()> {
    // Only a broker itself can describe its configuration, but the controller can change it while the broker
    // is down.
    let old = if kind == Kind::Broker {
        Vec::new()
    } else {
        entries(admin, kind, name, own_source(kind, name)).await?
    };
    // Only a logger must exist. A script that deletes a key can run twice.
    let keys = changes.deleted.iter().chain(changes.added.keys());
    let unknown = keys.filter(|key| old.iter().all(|entry| entry.name != **key));
    let unknown: Vec<&str> = unknown.map(String::as_str).collect();
    if kind == Kind::BrokerLogger && !unknown.is_empty() {
        let class = "org.apache.kafka.common.errors.InvalidConfigurationException";
        return Err(Exception::new(class, format!("Invalid broker logger(s): {}", unknown.join(","))));
    }
    let deleted = changes.deleted.iter().map(|key| (key.clone(), Alteration::Delete));
    let added = changes.added.iter().map(|(key, value)| (key.clone(), Alteration::Set(value.clone())));
    admin.alter_configs(&[(resource(kind, name), deleted.chain(added).collect())]).await?.all()?;
    Ok(())
}

/// The names of the resources of this type that have a configuration.
pub(crate) async fn resource_names(admin: &Admin, kind: i8) -> Thrown<Vec<String>> {
    let request = ListConfigResourcesRequest::default().with_resource_types(vec![kind]);
    let response = admin.call(Target::Any, &request).await?;
    Exception::check(response.error_code, None)?;
    Ok(response.config_resources.into_iter().map(|resource| resource.resource_name.to_string()).collect())
}
