//! The request conditions shared by rules and request log queries.

use std::collections::BTreeSet;

use broker::injection::{self, subject_kinds};
use broker::selector::{NamePattern, Selector};
use protocol::ErrorCode;
use protocol::versions::ApiKey;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::problem::{Problem, unknown};

/// The maximum length in bytes of a topic, group, client id or transactional id in a condition. The request log does not store longer names.
const NAME_BYTES: usize = 255;
/// The maximum length in bytes of a record key in a rule.
const KEY_BYTES: usize = 4096;

/// Selects requests. Every field that is set must match, and a trailing `*` matches a prefix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct When {
    /// Matches requests of this Kafka API, such as `Produce`, or of any API in a comma-separated list. A rule can
    /// also name the Schema Registry's `RegistryGetSchema`, `RegistryRegister` and `RegistryOther`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<String>,
    /// Matches requests that include this topic. A Fetch also matches the topics in its fetch session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Matches requests that include this partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    pub partition: Option<i32>,
    /// Matches requests that include this group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Matches requests that include this `transactional.id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// Matches Produce requests that include a record with this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Matches requests with this `client.id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Matches requests sent to this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
}

impl When {
    /// Validates the conditions and converts them to a selector. A selector cannot match record keys, so `key` only restricts it to Produce requests. An error names the field without a prefix such as `when.`.
    pub(in crate::cluster) fn selector(&self) -> Result<Selector, Problem> {
        if self.partition.is_some_and(|partition| partition < 0) {
            return Err(Problem::invalid("partition", "a partition number must not be negative"));
        }
        if self.key.as_ref().is_some_and(|key| key.len() > KEY_BYTES) {
            return Err(Problem::invalid(
                "key",
                format!("a key must not exceed {KEY_BYTES} bytes; match a prefix with *"),
            ));
        }

        let pattern = |field, name: &Option<String>| match name {
            Some(name) if name.len() > NAME_BYTES => {
                Err(Problem::invalid(field, format!("a name must not exceed {NAME_BYTES} bytes")))
            }
            Some(name) if name.strip_suffix('*').unwrap_or(name).contains('*') => {
                Err(Problem::invalid(field, "the * wildcard is allowed only at the end of a name"))
            }
            _ => Ok(name.clone().map(NamePattern)),
        };
        let mut selector = Selector {
            apis: self
                .api
                .as_deref()
                .map(api_keys)
                .transpose()
                .map_err(|why| Problem::invalid("api", why))?,
            node: self.node,
            client: pattern("client", &self.client)?,
            group: pattern("group", &self.group)?,
            transaction: pattern("transactionalId", &self.transactional_id)?,
            topic: pattern("topic", &self.topic)?,
            partition: self.partition,
        };

        // For each condition that is set, keep only the APIs whose requests contain that field. If no API is
        // left, reject the condition, because no request could ever match.
        let mut require = |field, is_set: bool, has: fn(i16) -> bool| {
            if !is_set || narrow_apis(&mut selector, has) {
                return Ok(());
            }
            Err(Problem::invalid(
                field,
                format!("the selected requests contain no {field}; match on client instead"),
            ))
        };
        require("key", self.key.is_some(), |api| api == ApiKey::PRODUCE)?;
        require("group", self.group.is_some(), |api| subject_kinds(api).groups)?;
        require("transactionalId", self.transactional_id.is_some(), |api| subject_kinds(api).transactions)?;
        require("topic", self.topic.is_some(), |api| subject_kinds(api).topics)?;
        require("partition", self.partition.is_some(), |api| subject_kinds(api).partitions)?;
        Ok(selector)
    }
}

/// Narrows the selector to the APIs for which `can_match` is true. Returns `false` if no API is left, which means that no request could ever match.
pub(in crate::cluster) fn narrow_apis(selector: &mut Selector, can_match: impl Fn(i16) -> bool) -> bool {
    let apis = selector.apis.get_or_insert_with(|| injection::apis().map(|(key, _)| key).collect());
    apis.retain(|api| can_match(*api));
    !apis.is_empty()
}

/// Returns the API keys that match a comma-separated list of names or prefixes.
pub(super) fn api_keys(names: &str) -> Result<Vec<i16>, String> {
    let mut keys = BTreeSet::new();
    for name in names.split(',') {
        let pattern = NamePattern(name.to_owned());
        let mut matching = injection::apis().filter(|(_, api)| pattern.matches(api)).peekable();
        if matching.peek().is_none() {
            return Err(unknown(name, "not a broker API", injection::apis().map(|(_, api)| api)));
        }
        keys.extend(matching.map(|(key, _)| key));
    }
    Ok(keys.into_iter().collect())
}

/// Returns the error code with this name.
pub(in crate::cluster) fn error_code(name: &str) -> Result<ErrorCode, String> {
    let names = injection::errors().map(ErrorCode::name);
    injection::error_code(name).ok_or_else(|| unknown(name, "not a Kafka error", names))
}

#[cfg(test)]
mod tests {
    use broker::injection::Subject;
    use broker::selector::RequestInfo;
    use serde_json::json;

    use super::*;

    #[test]
    fn request_matches_a_rule_only_if_all_conditions_hold() {
        let subjects = [
            Subject::Group("billing"),
            Subject::Partition("orders", 0),
            Subject::Partition("bills", 1),
            Subject::Topic("whole"),
        ];
        let subjects = |found: &mut dyn FnMut(Subject<'_>)| subjects.into_iter().for_each(found);
        let request =
            RequestInfo { api: ApiKey::OFFSET_COMMIT, node: 2, client: "app-1", subjects: &subjects };
        for (when, is_match) in [
            (json!({}), true),
            (json!({"api": "OffsetCommit", "node": 2, "client": "app-1", "group": "billing"}), true),
            (json!({"api": "Offset*", "client": "app*", "group": "*", "topic": "ord*"}), true),
            (json!({"topic": "bills", "partition": 1}), true),
            (json!({"topic": "whole"}), true),
            (json!({"partition": 1}), true),
            (json!({"api": "TxnOffsetCommit,OffsetCommit"}), true),
            (json!({"topic": "orders", "partition": 1}), false),
            (json!({"topic": "whole", "partition": 0}), false),
            (json!({"topic": "orders", "group": "bill"}), false),
            (json!({"topic": "billing"}), false),
            (json!({"api": "Fetch"}), false),
            (json!({"client": "app"}), false),
            (json!({"node": 1}), false),
        ] {
            let selector = serde_json::from_value::<When>(when.clone()).unwrap().selector().unwrap();
            assert_eq!(selector.matches(request), is_match, "{when}");
        }
    }
}
