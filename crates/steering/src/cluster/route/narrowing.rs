//! Recognizes a request body that tries to restrict a destructive route to a part of its target.
//!
//! A route that takes no body ignores any body that it gets, and released clients rely on that. But a caller
//! who sends `{"id":"r1"}` to `DELETE /v1/rules` means to delete one rule, and ignoring the body would delete
//! them all.

use serde_json::Value;

use crate::cluster::Cluster;
use crate::problem::Problem;

/// The ways in which a body could select only a part of what a route deletes.
pub(crate) struct Narrowing {
    /// The names of the fields that select a part, in lower case and in the singular.
    pub(crate) fields: &'static [&'static str],
    /// Returns the names of the existing parts, such as rule ids. A body selects a part if any key or string
    /// in it equals one of these names.
    pub(crate) names: fn(&Cluster) -> Vec<String>,
    /// The end of the error message, which says what the route deletes and what to call instead.
    pub(crate) remedy: &'static str,
}

/// Field names that count as selecting a part on every route, in addition to [`Narrowing::fields`].
const SELECTORS: [&str; 11] = [
    "only",
    "except",
    "keep",
    "filter",
    "prefix",
    "pattern",
    "before",
    "after",
    "upto",
    "until",
    "olderthan",
];

impl Narrowing {
    /// Creates a narrowing that checks only field names, for a route whose target has no named parts.
    pub(crate) const fn by_fields(fields: &'static [&'static str], remedy: &'static str) -> Self {
        Self { fields, names: |_| Vec::new(), remedy }
    }

    pub(crate) fn check(&self, cluster: &Cluster, body: &[u8]) -> Result<(), Problem> {
        if body.is_empty() || !self.is_narrowed(&parse(body), &(self.names)(cluster)) {
            return Ok(());
        }
        Err(Problem::new(400, format!("this route takes no body, and {}", self.remedy)))
    }

    /// Whether the body selects a part. A non-empty array always does, even if its items name nothing that
    /// exists.
    fn is_narrowed(&self, body: &Value, names: &[String]) -> bool {
        body.as_array().is_some_and(|items| !items.is_empty()) || self.names_part(body, names)
    }

    fn names_part(&self, body: &Value, names: &[String]) -> bool {
        match body {
            Value::String(text) => names.contains(text),
            Value::Array(items) => items.iter().any(|item| self.names_part(item, names)),
            Value::Object(fields) => fields.iter().any(|(key, value)| {
                names.contains(key) || self.selects(key) && !value.is_null() || self.names_part(value, names)
            }),
            Value::Null | Value::Bool(_) | Value::Number(_) => false,
        }
    }

    fn selects(&self, key: &str) -> bool {
        let key = key.to_lowercase().replace(['_', '-'], "");
        let key = key.strip_suffix('s').unwrap_or(&key);
        self.fields.contains(&key) || SELECTORS.contains(&key)
    }
}

/// Reads JSON, or else a form, which is what `curl -d` sends.
fn parse(body: &[u8]) -> Value {
    let form = || form_urlencoded::parse(body.trim_ascii()).collect();
    serde_json::from_slice(body).unwrap_or_else(|_| form())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_body_that_selects_a_part_is_narrowing() {
        let narrowing = Narrowing::by_fields(&["id", "ruleid"], "");
        let is_narrowed = |body: &str| narrowing.is_narrowed(&parse(body.as_bytes()), &["r1".to_owned()]);
        for body in
            [r#"{"id":"r9"}"#, r#"{"rule_ids":[9]}"#, r#"{"x":["r1"]}"#, r#""r1""#, "[9]", "id=9", "r1"]
        {
            assert!(is_narrowed(body), "{body}");
        }
        for body in ["{}", "null", "[]", r#"{"id":null}"#, r#"{"reason":"r1 is done","requestId":7}"#, "x"] {
            assert!(!is_narrowed(body), "{body}");
        }
    }

    #[test]
    fn every_route_that_changes_the_cluster_reads_or_checks_its_body() {
        for route in crate::cluster::routes().iter().filter(|route| !route.method.is_safe()) {
            assert!(route.body.is_some() || route.narrowing.is_some(), "{} {}", route.method, route.path);
        }
    }
}
