//! Detects topic names that would collide in metrics or on the file system.

use metadata::image::TopicsImage;

/// An existing topic whose name differs from `name` only in `.` and `_`, which metric names do not
/// distinguish.
pub(super) fn collision(topics: &TopicsImage, name: &str) -> Option<String> {
    find_spelling(topics, name, |letter| if matches!(letter, '.' | '_') { ['.', '_'] } else { [letter; 2] })
}

/// An existing topic whose name equals `name` if case is ignored.
pub(super) fn in_any_case(topics: &TopicsImage, name: &str) -> Option<String> {
    find_spelling(topics, name, |letter| [letter.to_ascii_lowercase(), letter.to_ascii_uppercase()])
}

/// Whether the last of `count` partitions has a directory name that file systems accept.
pub(super) fn fits_directory(name: &str, count: usize) -> bool {
    const MAX_FILE_NAME: usize = 255;
    format!("{name}-{}", count.saturating_sub(1)).len() <= MAX_FILE_NAME
}

/// Finds an existing topic whose name is a variant of `name`. `forms` returns the two characters that may
/// appear in a variant in place of each character of `name`.
fn find_spelling(topics: &TopicsImage, name: &str, forms: impl Fn(char) -> [char; 2]) -> Option<String> {
    let is_used =
        |prefix: &String| topics.iter_from(prefix).next().is_some_and(|topic| topic.name.starts_with(prefix));

    // Build the variants one character at a time. Drop a prefix as soon as no topic name starts with it,
    // because trying every combination would take exponential time.
    let mut prefixes = vec![String::new()];
    for [one, other] in name.chars().map(forms) {
        if one == other {
            prefixes.iter_mut().for_each(|prefix| prefix.push(one));
        } else {
            let longer =
                prefixes.iter().flat_map(|prefix| [one, other].map(|form| format!("{prefix}{form}")));
            prefixes = longer.filter(is_used).collect();
        }
    }
    prefixes.into_iter().find(|spelling| topics.by_name(spelling).is_some())
}

#[cfg(test)]
mod tests {
    use metadata::{MetadataDelta, MetadataImage};
    use protocol::records::{Record, TopicRecord};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn longest_topic_name_leaves_room_for_five_digits() {
        let name = "t".repeat(249);
        assert!(fits_directory(&name, 100_000) && !fits_directory(&name, 100_001));
    }

    #[test]
    fn topic_names_that_differ_only_in_case_or_in_dots_and_underscores_collide() {
        let topic = |(name, id): (&str, u128)| {
            Record::Topic(TopicRecord { name: name.into(), topic_id: Uuid::from_u128(id) })
        };
        let records: Vec<_> =
            ["ORDERS-10", "Orders-1", "order", "a.b_c", "a_b.d"].into_iter().zip(1..).map(topic).collect();
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        delta.replay_all(&records).unwrap();
        let find = |name| in_any_case(&delta.after().topics, name);
        assert_eq!(find("oRDERS-1").as_deref(), Some("Orders-1"));
        assert_eq!(find("ORDER").as_deref(), Some("order"));
        assert_eq!([find("orders"), find("orders-100"), find("x")], [None, None, None]);
        let collides = |name| collision(&delta.after().topics, name);
        assert_eq!(collides("a_b.c").as_deref(), Some("a.b_c"));
        assert_eq!([collides("a_b"), collides("a.b.cd"), collides("A_b_c")], [None, None, None]);
    }
}
