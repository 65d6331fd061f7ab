//! The types of groups.

/// The types whose members are consumers.
pub(crate) const OF_CONSUMERS: [&str; 2] = ["Consumer", "Classic"];
/// All types.
pub(crate) const ALL: [&str; 4] = ["Consumer", "Classic", "Share", "Streams"];

/// The name of a type as Apache Kafka's tools print it. Older brokers do not tell the type.
pub(crate) fn name(kind: &str) -> &'static str {
    ALL.into_iter().find(|name| name.eq_ignore_ascii_case(kind)).unwrap_or("Unknown")
}
