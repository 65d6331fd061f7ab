//! Quotas of users, clients and addresses.

use client::messages::DescribeClientQuotasRequest;
use client::messages::describe_client_quotas_request::ComponentData;
use client::messages::describe_client_quotas_response::{EntityData, EntryData as Found};
use client::{Admin, Target};
use protocol::StrBytes;
use serde_json::{Map, Value, json};

use super::Changes;
use super::entities::{Entities, Kind};
use crate::java::exception::{Exception, Thrown};
use crate::java::numbers::double;
use crate::output::listing::Listing;

/// The quotas of users and clients.
const OF_CLIENTS: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
/// The quota of addresses.
const OF_IPS: &str = "connection_creation_rate";

/// Whether a key is a quota of this kind.
pub(super) fn is_quota(kind: Kind, key: &str) -> bool {
    if kind == Kind::Ip { key == OF_IPS } else { OF_CLIENTS.contains(&key) }
}

/// Refuses keys that this kind does not have.
pub(super) fn unexpected(kinds: &[Kind], done: &str, keys: &[&str]) -> Exception {
    let (what, kind) = match kinds {
        [Kind::Ip] => ("connection quota configs", "ips"),
        [Kind::User] => ("quota and SCRAM credential configs", "users"),
        _ => ("quota configs", "clients"),
    };
    let keys = keys.join(",");
    let message = format!(
        "Only {what} can be {done} for '{kind}' using --bootstrap-server. Unexpected config names: {keys}"
    );
    Exception::illegal_argument(message)
}

/// The type of an entity in the protocol, and its name in the output.
fn of_kind(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::User => ("user", "user-principal"),
        Kind::Ip => ("ip", "ip"),
        _ => ("client-id", "client-id"),
    }
}

async fn quotas(admin: &Admin, entities: &Entities) -> Thrown<Vec<Found>> {
    const EXACT: i8 = 0;
    const DEFAULT: i8 = 1;
    const ANY: i8 = 2;
    let components = entities.kinds.iter().enumerate().map(|(at, kind)| {
        let component = ComponentData::default()
            .with_match(None)
            .with_entity_type(StrBytes::from_static_str(of_kind(*kind).0));
        match entities.names.get(at).map(String::as_str) {
            Some("") => component.with_match_type(DEFAULT),
            Some(name) => {
                component.with_match_type(EXACT).with_match(Some(StrBytes::from_string(name.to_owned())))
            }
            None => component.with_match_type(ANY),
        }
    });
    let request =
        DescribeClientQuotasRequest::default().with_components(components.collect()).with_strict(true);
    let response = admin.call(Target::Any, &request).await?;
    Exception::check(response.error_code, response.error_message.as_deref())?;
    Ok(response.entries.unwrap_or_default())
}

/// Prints the quotas of these entities.
pub(super) async fn describe(admin: &Admin, entities: &Entities, listing: &mut Listing) -> Thrown<()> {
    for entry in quotas(admin, entities).await? {
        listing.add(line(&entry), || value(&entry));
    }
    Ok(())
}

/// Quotas as an object.
fn value(entry: &Found) -> Value {
    let parts = entry.entity.iter().map(|part| {
        let name = part.entity_name.as_ref().map(|name| Value::from(&**name));
        (part.entity_type.to_string(), name.unwrap_or_default())
    });
    let quotas = entry.values.iter().map(|value| (value.key.to_string(), Value::from(value.value)));
    json!({"entity": parts.collect::<Map<_, _>>(), "quotas": quotas.collect::<Map<_, _>>()})
}

fn line(entry: &Found) -> String {
    let part = |kind: Kind| {
        let (type_name, name) = of_kind(kind);
        let entity = entry.entity.iter().find(|entity: &&EntityData| &*entity.entity_type == type_name)?;
        Some(match &entity.entity_name {
            Some(id) => format!("{name} '{}'", &**id),
            None => format!("the default {name}"),
        })
    };
    let entity: Vec<String> = [Kind::User, Kind::Client, Kind::Ip].into_iter().filter_map(part).collect();
    let values = entry.values.iter().map(|value| format!("{}={}", &*value.key, double(value.value)));
    format!("Quota configs for {} are {}", entity.join(", "), values.collect::<Vec<_>>().join(", "))
}

/// Changes the quotas of one entity.
pub(super) async fn alter(admin: &Admin, entities: &Entities, changes: &Changes) -> Thrown<()> {
    let old = quotas(admin, entities).await?;
    let is_old = |key: &&String| old.iter().flat_map(|entry| &entry.values).any(|value| *value.key == ***key);
    let invalid: Vec<&str> = changes.deleted.iter().filter(|key| !is_old(key)).map(String::as_str).collect();
    if !invalid.is_empty() {
        let class = "org.apache.kafka.common.errors.InvalidConfigurationException";
        return Err(Exception::new(class, format!("Invalid config(s): {}", invalid.join(","))));
    }
    let entity = entities.kinds.iter().zip(&entities.names).map(|(kind, name)| {
        (of_kind(*kind).0.to_owned(), Some(name.clone()).filter(|name| !name.is_empty()))
    });
    let added = changes.added.iter().map(|(key, value)| {
        let invalid = || {
            format!(
                "Cannot parse quota configuration value for {key}: {}",
                text::secrets::shown_value(key, value)
            )
        };
        Ok((key.as_str(), Some(value.parse().map_err(|_| Exception::illegal_argument(invalid()))?)))
    });
    let deleted = changes.deleted.iter().map(|key| Ok((key.as_str(), None)));
    let quotas: Vec<_> = added.chain(deleted).collect::<Thrown<_>>()?;
    Ok(admin.alter_quotas(&entity.collect(), &quotas).await?)
}
