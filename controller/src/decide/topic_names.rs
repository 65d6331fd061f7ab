//! Detects topic names that would collide in metrics or on the file system.

use metadata::image::TopicsImage;

/// A topic that exists and differs from `name` only in `.` and `_`, which metric names do not tell apart.
pub(super) fn collision(topics: &TopicsImage, name: &str) -> Option<String> {
    spelled(topics, name, |letter| if matches!(letter, '.' | '_') { ['.', '_'] } else { [letter; 2] })
}

/// A topic that has this name if letter case is ignored.
pub(super) fn in_any_case(topics: &TopicsImage, name: &str) -> Option<String> {
    spelled(topics, name, |letter| [letter.to_ascii_lowercase(), letter.to_ascii_uppercase()])
}

/// A topic that has one of the `forms` of each letter of `name`. The search follows only those spellings with which some topic begins.
fn spelled(topics: &TopicsImage, name: &str, forms: impl Fn(char) -> [char; 2]) -> Option<String> {
    let is_used =
        |start: &String| topics.iter_from(start).next().is_some_and(|topic| topic.name.starts_with(start));
    let mut starts = vec![String::new()];
    for [one, other] in name.chars().map(forms) {
        if one == other {
            starts.iter_mut().for_each(|start| start.push(one));
        } else {
            let longer = starts.iter().flat_map(|start| [one, other].map(|form| format!("{start}{form}")));
            starts = longer.filter(is_used).collect();
        }
    }
    starts.into_iter().find(|spelling| topics.by_name(spelling).is_some())
}

#[cfg(test)]
mod tests {
    use metadata::{MetadataDelta, MetadataImage};
    use protocol::records::{Record, TopicRecord};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_name_is_found_in_any_spelling() {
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
