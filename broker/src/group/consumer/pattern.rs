//! Regular expressions for topics, in the syntax of RE2 (KIP-848, `SubscriptionPattern`).
//!
//! The crate `regex` matches in linear time too. A pattern is compiled while its shard is locked, so that must be fast as
//! well: its length has a limit, and it needs no Unicode ([`super::re2`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata::image::MetadataImage;
use protocol::offsets::ConsumerGroupRegularExpressionValue;
use regex::bytes::{Regex, RegexBuilder};

use super::re2;

/// The largest size of a compiled expression, in bytes.
const MAX_COMPILED: usize = 1 << 20;
/// The largest length of a pattern, in bytes. Apache Kafka cannot read a longer string.
const MAX_LENGTH: usize = 32_767;

/// The topics that match a pattern, and when they were looked up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Matches {
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// The offset of the metadata in which the topics were looked up.
    pub(crate) metadata_offset: i64,
    /// The time of the look-up, in ms since 1970.
    pub(crate) at_ms: i64,
}

impl Matches {
    pub(super) fn from_record(value: ConsumerGroupRegularExpressionValue) -> Self {
        Self {
            topics: value.topics.into_iter().map(Arc::from).collect(),
            metadata_offset: value.version,
            at_ms: value.timestamp,
        }
    }

    pub(super) fn to_record(&self) -> ConsumerGroupRegularExpressionValue {
        ConsumerGroupRegularExpressionValue {
            topics: self.topics.iter().map(|topic| topic.to_string()).collect(),
            version: self.metadata_offset,
            timestamp: self.at_ms,
        }
    }
}

/// Compiles a pattern. It must match the whole name of a topic.
pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > MAX_LENGTH {
        return Err("it is too long".to_owned());
    }
    let build = |pattern: &str| {
        let built = RegexBuilder::new(pattern).unicode(false).size_limit(MAX_COMPILED).build();
        // The lines before the last one show the translation, which the client does not know.
        built.map_err(|error| error.to_string().lines().last().unwrap_or_default().to_owned())
    };
    let pattern = re2::translate(pattern).map_err(str::to_owned)?;
    // The pattern alone must be valid: `a)(b` is only valid between brackets.
    build(&pattern)?;
    build(&format!("^(?:{pattern})$"))
}

/// The topics that match each pattern, and that `sees` allows. An invalid pattern, which an older broker may have accepted, matches nothing.
pub(crate) fn look_up(
    patterns: &BTreeSet<Arc<str>>,
    metadata: &MetadataImage,
    sees: impl Fn(&str) -> bool,
) -> BTreeMap<Arc<str>, Matches> {
    let one = |pattern: &Arc<str>| {
        let found = compile(pattern).map(|regex| {
            let names = metadata.topics.iter().map(|topic| topic.name.as_str());
            names.filter(|name| regex.is_match(name.as_bytes()) && sees(name)).map(Arc::from).collect()
        });
        let metadata_offset = metadata.provenance.last_offset;
        (pattern.clone(), Matches { topics: found.unwrap_or_default(), metadata_offset, at_ms: 0 })
    };
    patterns.iter().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, name: &str) -> bool {
        compile(pattern).unwrap().is_match(name.as_bytes())
    }

    #[test]
    fn the_whole_name_must_match() {
        assert!(matches("foo|bar", "bar") && !matches("foo|bar", "bars") && !matches("o+", "foo"));
        assert!(matches("(?i)FOO.*", "foo-1"));
        assert!(matches("", ""));
    }

    #[test]
    fn quoted_text() {
        assert!(matches(r"\Qa.b\E.", "a.bc") && !matches(r"\Qa.b\E.", "axbc"));
        assert!(matches(r"\d\Q+", "1+"));
        assert!(matches(r"\\Q", r"\Q"));
    }

    /// Apache Kafka 4.1.2 accepts all of these, and matches the same.
    #[test]
    fn the_syntax_is_that_of_re2() {
        let classes = [r"[\w-.]+", r"[\w-_]+", "[t~~]", "[]t]", "[a-c-t]", "[[:alpha:]]", r"\p{^Greek}"];
        let others = [r"\w{1,64}", r"\S{1,249}", r"\164", r"\x{74}", r"\At", "(?P<n>t)", "(?)t", "(?U)t+"];
        for pattern in classes.into_iter().chain(others) {
            assert!(matches(pattern, "t"), "{pattern}");
        }
        for pattern in ["t{", "${env}.t", "t{,3}", "t{ 1}", "[[]t", "[^]t]", r"\<t", r"\pL{30}", r"[\d-z]+"] {
            assert!(!matches(pattern, "t"), "{pattern}");
        }
    }

    #[test]
    fn compiling_has_limits() {
        assert!(matches(&r"\w".repeat(249), &"a".repeat(249)));
        assert!(compile(&r"\p{Any}".repeat(33)).is_err());
        assert!(compile(&"()".repeat(MAX_LENGTH)).is_err());
    }

    #[test]
    fn invalid_patterns() {
        for pattern in ["[", "a)(b", "*", "(?<=a)b", r"(a)\1", "(?x)a # b", "a{100000}{100000}"] {
            assert!(compile(pattern).is_err(), "{pattern}");
        }
    }
}
