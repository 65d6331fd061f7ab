//! AlterClientQuotas: quotas for users, client ids and IP addresses (KIP-546, KIP-612).
//!
//! - The changes to one entity succeed or fail together. If the request lists an entity twice, the response
//!   has one result for it, with the last error that occurred.
//! - No record is written for an unchanged value.
//! - KRaft mode and ZooKeeper mode accept different quotas ([`AcceptedQuotas`]).

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use metadata::image::QuotaEntity;
use protocol::messages::alter_client_quotas_request::EntryData;
use protocol::messages::alter_client_quotas_response::{EntityData, EntryData as EntryResult};
use protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use protocol::records::{ClientQuotaRecord, QuotaEntity as RecordEntity, Record};
use protocol::{ErrorCode, StrBytes};

use super::View;
use crate::api_error::{ApiError, code_and_message};
use crate::event::Decision;

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

/// The valid values of a quota.
#[derive(Clone, Copy)]
enum Range {
    Any,
    /// Only whole numbers. The fields are the maximum value, and the name of the Java type for the error
    /// message.
    Whole(f64, &'static str),
}

const LONG: Range = Range::Whole(i64::MAX as f64, "a LONG");
const INT: Range = Range::Whole(i32::MAX as f64, "an INT");
const USER_AND_CLIENT_KEYS: &[(&str, Range)] = &[
    ("producer_byte_rate", LONG),
    ("consumer_byte_rate", LONG),
    ("request_percentage", Range::Any),
    ("controller_mutation_rate", Range::Any),
];
const IP_KEYS: &[(&str, Range)] = &[("connection_creation_rate", INT)];

/// The rules for valid quotas, which differ between KRaft mode and ZooKeeper mode.
#[derive(Debug)]
pub struct AcceptedQuotas {
    /// Validates the name of an `ip` entity.
    is_address: fn(&str) -> bool,
    /// The error message for an invalid `ip` entity name. It is appended to the name.
    not_an_address: &'static str,
    /// Whether a quota of 0 is accepted.
    zero: bool,
    /// Whether a quota that must be a whole number is converted like a Java cast to an integer, which turns
    /// NaN into 0. If this is false, NaN and infinite values are rejected.
    converted: bool,
}

/// The quotas that Apache Kafka accepts in KRaft mode.
pub(super) const OF_ANY_HOST: AcceptedQuotas = AcceptedQuotas {
    is_address: is_host,
    not_an_address: "is not a valid IP or resolvable host.",
    zero: false,
    converted: false,
};

/// What ZooKeeper mode accepts. An `ip` entity must be an IPv4 address.
///
/// An Apache Kafka 3.9 broker resolves the name of each `ip` znode, and fails to start if it cannot. It
/// cannot resolve an IPv6 address, because the colons are escaped in the znode name. A host name might not
/// resolve on the broker's machine.
pub(super) const OF_IPV4_ADDRESSES: AcceptedQuotas = AcceptedQuotas {
    is_address: |name| name.parse::<Ipv4Addr>().is_ok(),
    not_an_address: "is not an IPv4 address. Only IPv4 addresses can have quotas here.",
    zero: true,
    converted: true,
};

pub(super) fn alter(view: View<'_>, request: &AlterClientQuotasRequest) -> Decision {
    // Validate each entry and build its records. Merge the results of entries for the same entity.
    let mut results: Vec<(QuotaEntity, Result<Vec<Record>, ApiError>)> = Vec::new();
    for entry in &request.entries {
        let entity = entity_of(entry);
        let known = results.iter_mut().find(|(other, _)| *other == entity);
        match known {
            Some((_, result)) if result.is_err() => {
                *result = Err(duplicate(&entity));
            }
            // As in Kafka, a second valid entry for an entity is applied after the first.
            Some((_, result)) => {
                let more = alter_entity(view, &entity, entry);
                match (result, more) {
                    (Ok(records), Ok(more)) => records.extend(more),
                    (result, Err(error)) => *result = Err(error),
                    (Err(_), Ok(_)) => {}
                }
            }
            None => results.push((entity.clone(), alter_entity(view, &entity, entry))),
        }
    }

    // Only the entities without an error get records.
    let mut records = Vec::new();
    let mut response = AlterClientQuotasResponse::default();
    for (entity, result) in results {
        let (code, message) = code_and_message(&result);
        records.extend(result.unwrap_or_default());
        let parts = entity.parts().iter().map(|(kind, name)| {
            EntityData::default()
                .with_entity_type(StrBytes::from_string(kind.clone()))
                .with_entity_name(name.clone().map(StrBytes::from_string))
        });
        response.entries.push(
            EntryResult::default()
                .with_error_code(code)
                .with_error_message(message)
                .with_entity(parts.collect()),
        );
    }

    if request.validate_only {
        return Decision::response(response);
    }
    Decision::atomic(records, response)
}

/// The entity that an entry names.
pub(crate) fn entity_of(entry: &EntryData) -> QuotaEntity {
    let part = |part: &protocol::messages::alter_client_quotas_request::EntityData| {
        (part.entity_type.to_string(), part.entity_name.as_ref().map(|name| name.to_string()))
    };
    // Kafka reads the parts into a map, so the last name wins if a type is repeated.
    let parts: BTreeMap<String, Option<String>> = entry.entity.iter().map(part).collect();
    QuotaEntity::new(parts.into_iter().collect())
}

fn alter_entity(view: View<'_>, entity: &QuotaEntity, entry: &EntryData) -> Result<Vec<Record>, ApiError> {
    let accepted = view.rules.accepted_quotas;
    let keys = keys_of(entity, accepted)?;
    let current = view.image.quotas.get(entity);

    let mut changes: BTreeMap<&str, Option<f64>> = BTreeMap::new();
    for op in &entry.ops {
        let value = (!op.remove).then_some(op.value);
        if changes.insert(op.key.as_str(), value).is_some() {
            return Err(duplicate(entity));
        }
    }

    let mut records = Vec::new();
    for (key, value) in changes {
        let old_value = current.and_then(|values| values.get(key)).copied();
        let value = value.map(|value| check(keys, key, value, accepted)).transpose()?;
        if old_value == value {
            continue;
        }

        let part = |(kind, name): &(String, Option<String>)| RecordEntity {
            entity_type: kind.clone(),
            entity_name: name.clone(),
        };
        records.push(Record::ClientQuota(ClientQuotaRecord {
            entity: entity.parts().iter().map(part).collect(),
            key: key.to_owned(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
        }));
    }
    Ok(records)
}

/// Kafka's "duplicate entity" error. It is returned in two cases:
///
/// - The request lists an entity again after an earlier entry for it has failed.
/// - One entry changes the same quota key twice.
fn duplicate(entity: &QuotaEntity) -> ApiError {
    let part =
        |(kind, name): &(String, Option<String>)| format!("{kind}={}", name.as_deref().unwrap_or("null"));
    let parts: Vec<String> = entity.parts().iter().map(part).collect();
    invalid(format!("Ignoring duplicate entity ClientQuotaEntity(entries={{{}}})", parts.join(", ")))
}

/// The quota keys that this kind of entity can have.
fn keys_of(
    entity: &QuotaEntity,
    accepted: &AcceptedQuotas,
) -> Result<&'static [(&'static str, Range)], ApiError> {
    let parts = entity.parts();
    if parts.is_empty() {
        return Err(invalid("Invalid empty client quota entity".to_owned()));
    }
    for (kind, name) in parts {
        if ![USER, CLIENT_ID, IP].contains(&kind.as_str()) {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if name.as_ref().is_some_and(String::is_empty) {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
    }

    match parts.iter().find(|(kind, _)| kind == IP) {
        None => Ok(USER_AND_CLIENT_KEYS),
        Some(_) if parts.len() > 1 => Err(invalid(
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"
                .to_owned(),
        )),
        Some((_, Some(name))) if !(accepted.is_address)(name) => {
            Err(invalid(format!("{name} {}", accepted.not_an_address)))
        }
        Some(_) => Ok(IP_KEYS),
    }
}

/// Whether `name` is an IP address or a plausible host name. Kafka resolves the name, but a decision cannot
/// wait for DNS, so this checks only the syntax. Names ending in `.invalid` never resolve (RFC 6761).
fn is_host(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    let is_name = || {
        let is_possible = name.len() <= 253 && !name.to_ascii_lowercase().ends_with(".invalid");
        is_possible && name.split('.').all(is_label) && name.bytes().any(|b| b.is_ascii_alphabetic())
    };
    name.parse::<IpAddr>().is_ok() || is_name()
}

/// Validates a quota, and returns the value to store.
fn check(keys: &[(&str, Range)], key: &str, value: f64, accepted: &AcceptedQuotas) -> Result<f64, ApiError> {
    let Some((_, range)) = keys.iter().find(|(known, _)| *known == key) else {
        return Err(invalid(format!("Invalid configuration key {key}")));
    };

    if !value.is_finite() && !accepted.converted {
        return Err(invalid(format!("Quota {key} must be a finite number")));
    }
    if value < 0.0 || (value == 0.0 && !accepted.zero) {
        let least = if accepted.zero { "at least" } else { "greater than" };
        return Err(invalid(format!("Quota {key} must be {least} 0")));
    }

    match *range {
        Range::Whole(limit, kind) if value > limit => {
            Err(invalid(format!("Proposed value for {key} is too large for {kind}.")))
        }
        Range::Whole(..) if (value % 1.0).abs() > 1e-6 => {
            Err(invalid(format!("{key} cannot be a fractional value.")))
        }
        Range::Whole(..) if accepted.converted => Ok((value + 1e-6) as i64 as f64),
        _ => Ok(value),
    }
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, message)
}
