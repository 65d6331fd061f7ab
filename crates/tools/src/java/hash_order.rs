//! The order in which Java's `HashMap` and `HashSet` return their elements.
//!
//! Several tools print what is in such a map. People and scripts compare this output, so the order is the
//! same here.

use protocol::java;

/// A value that Java can hash.
pub(crate) trait JavaHash {
    /// `hashCode()`.
    fn java_hash(&self) -> i32;
}

impl JavaHash for str {
    fn java_hash(&self) -> i32 {
        java::string_hash(self)
    }
}

impl JavaHash for String {
    fn java_hash(&self) -> i32 {
        self.as_str().java_hash()
    }
}

impl JavaHash for i32 {
    fn java_hash(&self) -> i32 {
        *self
    }
}

impl JavaHash for client::TopicPartition {
    fn java_hash(&self) -> i32 {
        31_i32.wrapping_mul(31_i32.wrapping_add(self.partition)).wrapping_add(self.topic.java_hash())
    }
}

impl<T: JavaHash + ?Sized> JavaHash for &T {
    fn java_hash(&self) -> i32 {
        (**self).java_hash()
    }
}

/// Sorts elements as a map returns them that had place for `capacity` elements, and got these in their order.
pub(crate) fn sort<T, K: JavaHash>(elements: &mut [T], capacity: usize, key: impl Fn(&T) -> K) {
    java::sort(elements, java::made_for(capacity, elements.len()), |element| key(element).java_hash());
}

/// The capacity of a map that was made without one.
pub(crate) const DEFAULT: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_sorted_in_java_hash_map_order() {
        let mut topics = ["assigned", "defaults", "one", "single", "two", "under_score.dot"];
        let count = topics.len();
        sort(&mut topics, count, |topic| *topic);
        assert_eq!(topics, ["single", "assigned", "under_score.dot", "defaults", "two", "one"]);
    }

    #[test]
    fn partitions_are_hashed_with_their_topic() {
        let mut partitions: Vec<client::TopicPartition> = (0..4).map(|index| ("two", index).into()).collect();
        sort(&mut partitions, DEFAULT, |partition| partition.clone());
        let order: Vec<i32> = partitions.iter().map(|partition| partition.partition).collect();
        assert_eq!(order, [2, 3, 0, 1]);
    }
}
