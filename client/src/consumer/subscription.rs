//! What a consumer subscribes to: topics by their names, or all topics whose names match a pattern.

use std::collections::BTreeSet;

#[cfg(feature = "patterns")]
use regex::Regex;

use crate::config::ConfigError;

/// A list of topics, or a pattern for their names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subscription {
    Topics(BTreeSet<String>),
    Pattern(Pattern),
}

impl Subscription {
    /// The subscription of a consumer that reads nothing.
    pub(super) fn none() -> Self {
        Self::Topics(BTreeSet::new())
    }

    pub(super) fn includes(&self, topic: &str) -> bool {
        match self {
            Self::Topics(topics) => topics.contains(topic),
            Self::Pattern(pattern) => pattern.matches(topic),
        }
    }

    /// Whether this is an empty list. A pattern is never empty, because it may match future topics.
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Topics(topics) if topics.is_empty())
    }
}

/// A regular expression that must match a whole topic name.
#[derive(Debug, Clone)]
pub(super) struct Pattern {
    text: String,
    whole: Regex,
}

impl Pattern {
    /// Compiles a regular expression in RE2 syntax, which brokers also use.
    pub(super) fn new(text: &str) -> Result<Self, ConfigError> {
        // Validate the pattern on its own first, because `a)|(b` would become valid once wrapped in
        // `^(?:…)$`.
        let whole = Regex::new(text).and_then(|_| Regex::new(&format!("^(?:{text})$")));
        let whole = whole
            .map_err(|error| ConfigError::Pattern { text: text.to_owned(), reason: error.to_string() })?;
        Ok(Self { text: text.to_owned(), whole })
    }

    /// The original pattern, as sent to the coordinator.
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Whether a topic belongs to the subscription.
    pub(super) fn matches(&self, topic: &str) -> bool {
        self.whole.is_match(topic)
    }
}

/// Takes the place of the `regex` crate's type. No value of it can exist.
#[cfg(not(feature = "patterns"))]
#[derive(Debug, Clone)]
enum Regex {}

#[cfg(not(feature = "patterns"))]
impl Regex {
    fn new(_: &str) -> Result<Self, &'static str> {
        Err("patterns need the cargo feature `patterns` of minikafka-client")
    }

    fn is_match(&self, _: &str) -> bool {
        match *self {}
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Pattern {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_must_match_the_whole_topic_name() {
        let pattern = Pattern::new("orders|payments-.*").unwrap();
        assert!(pattern.matches("orders") && pattern.matches("payments-eu"));
        assert!(!pattern.matches("orders-old") && !pattern.matches("my-payments-eu"));
        let error = Pattern::new("orders(").unwrap_err().to_string();
        assert!(error.starts_with("the pattern orders( is not valid"), "{error}");
    }

    #[test]
    fn pattern_with_unbalanced_parentheses_is_rejected() {
        assert!(Pattern::new("a)|(b").is_err());
    }
}
