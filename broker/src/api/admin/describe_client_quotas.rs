//! DescribeClientQuotas (key 48), versions 0-1. Version 1 only switches to the flexible encoding.
//!
//! A filter has at most one component per entity type (user, client id or IP). A strict filter matches only
//! entities that have no other types. For example, a strict filter for a user does not match an entity that
//! consists of that user and a client id.

use std::collections::BTreeMap;

use metadata::image::{MetadataImage, QuotaEntity};
use protocol::memory::Shortage;
use protocol::messages::describe_client_quotas_request::ComponentData;
use protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use protocol::{ErrorCode, StrBytes, long_response};

/// The names that a component of the filter matches.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Match {
    /// Matches only this name. `None` stands for the default entity.
    Exact(Option<String>),
    /// Matches every name, and also the default entity.
    Specified,
}

/// Returns the quotas that match the request's filter, from this broker's metadata image.
pub(crate) fn handle(
    image: &MetadataImage,
    request: &DescribeClientQuotasRequest,
) -> Result<DescribeClientQuotasResponse, Shortage> {
    let filter = match filter(&request.components) {
        Ok(filter) => filter,
        Err((code, message)) => {
            return Ok(DescribeClientQuotasResponse::default()
                .with_error_code(code.code())
                .with_error_message(Some(StrBytes::from_string(message)))
                .with_entries(None));
        }
    };

    // Each matching entity becomes one entry, with all of its quotas.
    let found = image.quotas.iter().filter(|(entity, _)| matches(entity, &filter, request.strict));
    let entries = found.map(|(entity, values)| {
        let value = |(key, value): (&String, &f64)| {
            ValueData::default().with_key(StrBytes::from_string(key.clone())).with_value(*value)
        };
        EntryData::default().with_entity(parts(entity)).with_values(values.iter().map(value).collect())
    });
    Ok(DescribeClientQuotasResponse::default().with_entries(Some(long_response::collect(entries)?)))
}

/// Validates the components of a filter, and indexes them by entity type.
fn filter(components: &[ComponentData]) -> Result<BTreeMap<String, Match>, (ErrorCode, String)> {
    let invalid = |message: String| Err((ErrorCode::INVALID_REQUEST, message));
    let mut filter = BTreeMap::new();
    for component in components {
        // Each component must name a different, known entity type.
        let kind = component.entity_type.as_str();
        if kind.is_empty() {
            return invalid("Invalid empty entity type.".to_owned());
        }
        if filter.contains_key(kind) {
            return invalid(format!("Entity type {kind} cannot appear more than once in the filter."));
        }
        if !["ip", "user", "client-id"].contains(&kind) {
            return Err((ErrorCode::UNSUPPORTED_VERSION, format!("Unsupported entity type {kind}")));
        }

        // The match types are 0 (an exact name), 1 (the default entity) and 2 (any name). Only type 0 takes a
        // name.
        let name_match = match (component.match_type, &component._match) {
            (0, Some(name)) => Match::Exact(Some(name.to_string())),
            (0, None) => {
                return invalid(
                    "Request specified MATCH_TYPE_EXACT, but set match string to null.".to_owned(),
                );
            }
            (1, None) => Match::Exact(None),
            (2, None) => Match::Specified,
            (kind @ (1 | 2), Some(_)) => {
                let name = if kind == 1 { "DEFAULT" } else { "SPECIFIED" };
                return invalid(format!(
                    "Request specified MATCH_TYPE_{name}, but also specified a match string."
                ));
            }
            (other, _) => return invalid(format!("Unknown match type {other}")),
        };
        filter.insert(kind.to_owned(), name_match);
    }

    // An IP quota has no user or client id, so such a combination could never match.
    if filter.contains_key("ip") && filter.len() > 1 {
        return invalid(
            "Invalid entity filter component combination. IP filter component should not be used with user or \
             clientId filter component."
                .to_owned(),
        );
    }
    Ok(filter)
}

fn matches(entity: &QuotaEntity, filter: &BTreeMap<String, Match>, strict: bool) -> bool {
    let parts = entity.parts();
    let has = |(kind, name_match): (&String, &Match)| {
        let part = parts.iter().find(|(other, _)| other == kind);
        part.is_some_and(|(_, name)| match name_match {
            Match::Exact(expected) => expected == name,
            Match::Specified => true,
        })
    };
    (!strict || parts.len() == filter.len()) && filter.iter().all(has)
}

fn parts(entity: &QuotaEntity) -> Vec<EntityData> {
    let part = |(kind, name): &(String, Option<String>)| {
        EntityData::default()
            .with_entity_type(StrBytes::from_string(kind.clone()))
            .with_entity_name(name.clone().map(StrBytes::from_string))
    };
    entity.parts().iter().map(part).collect()
}
