//! The request conditions shared by rules and request log queries.

use broker::refusals::{self, SubjectKinds};
use broker::selector::{NamePattern, Selector};
use protocol::ErrorCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::problem::{Problem, unknown};

/// The most bytes of a name. The journal keeps no longer ones.
const NAME_BYTES: usize = 255;

/// Selects requests. Every field that is set must match, and a trailing `*` matches a prefix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct When {
    /// Matches requests of this Kafka API, such as `Produce`.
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
    /// Matches requests with this `client.id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Matches requests sent to this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
}

impl When {
    /// A problem names its field without a path.
    pub(in crate::cluster) fn selector(&self) -> Result<Selector, Problem> {
        if self.partition.is_some_and(|partition| partition < 0) {
            return Err(Problem::invalid("partition", "a partition number must not be negative"));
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
        let selector = Selector {
            apis: self
                .api
                .as_deref()
                .map(api_keys)
                .transpose()
                .map_err(|why| Problem::invalid("api", why))?,
            node: self.node,
            client: pattern("client", &self.client)?,
            group: pattern("group", &self.group)?,
            topic: pattern("topic", &self.topic)?,
            partition: self.partition,
        };
        check_subjects(&selector)?;
        Ok(selector)
    }
}

/// Refuses conditions on what the requests of the API do not name. Nothing would match, so a test would pass for nothing.
fn check_subjects(selector: &Selector) -> Result<(), Problem> {
    let Some(apis) = &selector.apis else { return Ok(()) };
    let lack = |has: fn(SubjectKinds) -> bool| !apis.iter().copied().map(refusals::subject_kinds).any(has);
    let field = if selector.group.is_some() && lack(|kinds| kinds.groups) {
        "group"
    } else if selector.topic.is_some() && lack(|kinds| kinds.topics) {
        "topic"
    } else if selector.partition.is_some() && lack(|kinds| kinds.partitions) {
        "partition"
    } else {
        return Ok(());
    };
    Err(Problem::invalid(field, format!("requests of this API contain no {field}; match on client instead")))
}

/// The keys of the APIs that a name stands for.
pub(super) fn api_keys(name: &str) -> Result<Vec<i16>, String> {
    let pattern = NamePattern(name.to_owned());
    let keys: Vec<i16> =
        refusals::apis().filter(|(_, api)| pattern.matches(api)).map(|(key, _)| key).collect();
    if keys.is_empty() {
        return Err(unknown(name, "not a broker API", refusals::apis().map(|(_, api)| api)));
    }
    Ok(keys)
}

/// The error with this name.
pub(in crate::cluster) fn error_code(name: &str) -> Result<ErrorCode, String> {
    let names = refusals::errors().map(ErrorCode::name);
    refusals::error_code(name).ok_or_else(|| unknown(name, "not a Kafka error", names))
}

#[cfg(test)]
mod tests {
    use broker::refusals::Subject;
    use broker::selector::Asked;
    use protocol::versions::ApiKey;
    use serde_json::json;

    use super::*;

    #[test]
    fn all_conditions_must_hold() {
        let subjects = [
            Subject::Group("billing"),
            Subject::Partition("orders", 0),
            Subject::Partition("bills", 1),
            Subject::Topic("whole"),
        ];
        let subjects = |found: &mut dyn FnMut(Subject<'_>)| subjects.into_iter().for_each(found);
        let asked = Asked { api: ApiKey::OFFSET_COMMIT, node: 2, client: "app-1", subjects: &subjects };
        for (when, is_match) in [
            (json!({}), true),
            (json!({"api": "OffsetCommit", "node": 2, "client": "app-1", "group": "billing"}), true),
            (json!({"api": "Offset*", "client": "app*", "group": "*", "topic": "ord*"}), true),
            (json!({"topic": "bills", "partition": 1}), true),
            (json!({"topic": "whole"}), true),
            (json!({"partition": 1}), true),
            (json!({"topic": "orders", "partition": 1}), false),
            (json!({"topic": "whole", "partition": 0}), false),
            (json!({"topic": "orders", "group": "bill"}), false),
            (json!({"topic": "billing"}), false),
            (json!({"api": "Fetch"}), false),
            (json!({"client": "app"}), false),
            (json!({"node": 1}), false),
        ] {
            let selector = serde_json::from_value::<When>(when.clone()).unwrap().selector().unwrap();
            assert_eq!(selector.matches(asked), is_match, "{when}");
        }
    }
}
