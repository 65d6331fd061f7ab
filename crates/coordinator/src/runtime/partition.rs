//! Maps a group id or a transactional id to a partition of the coordinator's topic.

use protocol::java;

/// The partition of `id` among `partitions` (at least 1), as in Kafka: `Utils.abs(hashCode) % partitions`.
///
/// `Utils.abs` maps `i32::MIN` to 0, and any other hash to its absolute value.
pub fn partition_for(id: &str, partitions: i32) -> i32 {
    java::string_hash(id).checked_abs().unwrap_or(0) % partitions.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn string_hash_matches_java() {
        assert_eq!(java::string_hash(""), 0);
        assert_eq!(java::string_hash("hello"), 99_162_322);
        assert_eq!(java::string_hash("polygenelubricants"), i32::MIN);
        assert_eq!(java::string_hash("\u{1F600}"), 0xd83d * 31 + 0xde00);
    }

    #[test]
    fn minimum_hash_maps_to_partition_zero() {
        assert_eq!(partition_for("polygenelubricants", 50), 0);
    }

    /// The expected partitions come from the test data of Kafka 4.1.2, whose offsets topic has four.
    #[test]
    fn groups_map_to_the_same_partitions_as_in_kafka() {
        assert_eq!(partition_for("g-classic", 4), 0);
        assert_eq!(partition_for("g-848-regex", 4), 0);
        assert_eq!(partition_for("console-consumer-90353", 4), 1);
        assert_eq!(partition_for("g-tx", 4), 2);
        assert_eq!(partition_for("g-848", 4), 2);
        assert_eq!(partition_for("g-assign", 4), 3);
    }
}
