//! The keys that decide which records retention and compaction delete. An invalid value must never fall back
//! to the default, which could delete records that the stored value was meant to keep.

use super::keys::{broker_key_of, topic_keys_of};
use super::{ConfigError, Overrides, StaticConfig, parse, topic_key};
use crate::image::resource_type;

const FOREVER: &str = "9223372036854775807";

/// The topic keys that affect retention or compaction, each with the value that keeps all records. The
/// corresponding broker keys are found through each topic key's `fallbacks`.
const KEYS: [(&str, &str); 5] = [
    ("cleanup.policy", ""),
    ("delete.retention.ms", FOREVER),
    ("min.compaction.lag.ms", FOREVER),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
];

/// Returns the value that prevents this topic or broker key from causing any records to be deleted. Returns
/// `None` if the key is not one of the retention and compaction keys that this module covers.
pub fn value_that_keeps_records(name: &str) -> Option<&'static str> {
    let falls_back =
        |key: &str| topic_key(key).is_some_and(|key| key.fallbacks.iter().any(|other| other.name == name));
    KEYS.iter().find(|(key, _)| *key == name || falls_back(key)).map(|(_, value)| *value)
}

/// Validates the retention and compaction settings among `values`. `kind` is the resource type.
///
/// # Errors
/// Reports one of the invalid values.
pub fn validate(kind: i8, values: &dyn Overrides, is_zookeeper_mode: bool) -> Result<(), ConfigError> {
    let definition = |name: &str| match kind {
        resource_type::TOPIC => topic_keys_of(is_zookeeper_mode).iter().copied().find(|key| key.name == name),
        resource_type::BROKER => broker_key_of(is_zookeeper_mode, name),
        _ => None,
    };

    let mut result = Ok(());
    values.each(&mut |name, text| {
        if value_that_keeps_records(name).is_some()
            && let Some(Err(error)) = definition(name).map(|key| parse(key, text))
        {
            result = Err(error);
        }
    });
    result
}

impl StaticConfig {
    /// Calls [`validate`] with the key definitions for this node's mode (KRaft or ZooKeeper).
    ///
    /// # Errors
    /// Reports one of the invalid values.
    pub fn validate_cleanup(&self, kind: i8, values: &dyn Overrides) -> Result<(), ConfigError> {
        validate(kind, values, self.is_zookeeper_mode())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::image::resource_type::{BROKER, TOPIC};

    #[test]
    fn only_invalid_values_about_retention_and_compaction_are_errors() {
        for (kind, name, value, is_valid) in [
            (TOPIC, "retention.ms", "forever", false),
            (TOPIC, "cleanup.policy", "compacted", false),
            (BROKER, "log.retention.ms", "1y", false),
            (TOPIC, "retention.ms", "5", true),
            (TOPIC, "segment.bytes", "1", true),
        ] {
            for is_zookeeper_mode in [false, true] {
                let result = validate(kind, &BTreeMap::from([(name, value)]), is_zookeeper_mode);
                assert_eq!(result.is_ok(), is_valid, "{name}={value}");
            }
        }
    }

    #[test]
    fn values_that_keep_records_are_valid() {
        assert_eq!(validate(TOPIC, &BTreeMap::from(KEYS), false), Ok(()));
    }
}
