//! The partition of an internal topic for the id of a group or of a transactional producer.

use protocol::java;

/// The partition of `id` among `partitions` (at least 1), as in Kafka: `Utils.abs(hashCode) % partitions`.
///
/// `Utils.abs` maps the smallest integer to 0, which a mask of the
/// sign bit does not do.
pub fn partition_for(id: &str, partitions: i32) -> i32 {
    java::string_hash(id).checked_abs().unwrap_or(0) % partitions.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_as_java() {
        assert_eq!(java::string_hash(""), 0);
        assert_eq!(java::string_hash("hello"), 99_162_322);
        assert_eq!(java::string_hash("polygenelubricants"), i32::MIN);
        assert_eq!(java::string_hash("\u{1F600}"), 0xd83d * 31 + 0xde00);
    }

    #[test]
    fn least_integer_is_partition_zero() {
        assert_eq!(partition_for("polygenelubricants", 50), 0);
    }

    /// The golden 4.1.2 node has four offsets partitions.
    #[test]
    fn golden_groups() {
        assert_eq!(partition_for("g-classic", 4), 0);
        assert_eq!(partition_for("g-848-regex", 4), 0);
        assert_eq!(partition_for("console-consumer-90353", 4), 1);
        assert_eq!(partition_for("g-tx", 4), 2);
        assert_eq!(partition_for("g-848", 4), 2);
        assert_eq!(partition_for("g-assign", 4), 3);
    }
}
