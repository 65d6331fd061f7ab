//! Suggests the intended name for a mistyped property.

use metadata::config::describe::may_be_shown;
use metadata::config::{StaticConfig, broker_keys, zookeeper_keys};

/// The maximum edit distance of a suggestion. More distant names usually belong to plugins or other Kafka
/// versions.
const MAX_EDITS: usize = 2;

/// A warning for each unknown property that resembles a known one.
pub(crate) fn warnings(properties: &StaticConfig) -> Vec<String> {
    properties
        .unknown()
        .filter(|name| may_be_shown(name, properties.original(name).unwrap_or_default()))
        .filter_map(|name| Some(format!("The property {name} is unknown. Did you mean {}?", nearest(name)?)))
        .collect()
}

/// The known property that `name` differs from by a typo.
pub(crate) fn nearest(name: &str) -> Option<&'static str> {
    let known = || broker_keys().chain(zookeeper_keys()).map(|key| key.name);
    if known().any(|known| known == name) {
        return None;
    }

    let normalized = name.to_lowercase().replace(['_', '-'], ".");
    let normalized = normalized.strip_prefix("kafka.").unwrap_or(&normalized);
    let candidates = known().filter_map(|known| Some((edits(normalized, known)?, known)));
    candidates.min().map(|(_, nearest)| nearest)
}

/// The edit distance, if it is at most [`MAX_EDITS`].
fn edits(name: &str, known: &str) -> Option<usize> {
    // Count a missing `log.` prefix as one edit. Users often write a topic property such as `retention.ms`
    // where the broker needs `log.retention.ms`.
    if known.strip_prefix("log.") == Some(name) {
        return Some(1);
    }

    // Comparing the lengths first keeps hundreds of distances per property out of every startup.
    let may_be_near = name.chars().count().abs_diff(known.len()) <= MAX_EDITS;
    may_be_near.then(|| strsim::osa_distance(name, known)).filter(|edits| *edits <= MAX_EDITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn correction_is_suggested_only_if_a_known_property_has_a_similar_name() {
        for (name, expected) in [
            ("num.partitons", Some("num.partitions")),
            ("KAFKA_LOG_DIRS", Some("log.dirs")),
            ("retention.ms", Some("log.retention.ms")),
            ("metrics.listeners", Some("metrics.listener")),
            ("zookeeper.connect", None),
            ("confluent.support.metrics.enable", None),
        ] {
            assert_eq!(nearest(name), expected, "{name}");
        }
    }
}
