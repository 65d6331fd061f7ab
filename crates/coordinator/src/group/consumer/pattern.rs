//! The topics that match the regular expression of a member (KIP-848, `SubscriptionPattern`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata::image::MetadataImage;
use protocol::internal_topics::offsets::ConsumerGroupRegularExpressionValue;

use crate::pattern::Pattern;

/// The topics that match a pattern, and when it was resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Matches {
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// The metadata offset at which the pattern was resolved.
    pub(crate) metadata_offset: i64,
    /// The time of the resolution, in ms since 1970.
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

/// Resolves each pattern to the topics that match it and that `may_describe` allows. An invalid pattern
/// matches nothing. The log can contain one if an older broker accepted it.
pub(crate) fn look_up(
    patterns: &BTreeSet<Arc<str>>,
    metadata: &MetadataImage,
    may_describe: impl Fn(&str) -> bool,
) -> BTreeMap<Arc<str>, Matches> {
    let resolve = |pattern: &Arc<str>| {
        let found = Pattern::compile(pattern).map(|compiled| {
            let names = metadata.topics.iter().map(|topic| topic.name.as_str());
            names
                .filter(|name| compiled.matches(name) == Ok(true) && may_describe(name))
                .map(Arc::from)
                .collect()
        });
        let metadata_offset = metadata.provenance.last_offset;
        (pattern.clone(), Matches { topics: found.unwrap_or_default(), metadata_offset, at_ms: 0 })
    };
    patterns.iter().map(resolve).collect()
}
