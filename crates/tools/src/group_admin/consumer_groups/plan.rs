//! New offsets in a file, with one partition in each line: `--export` writes it, and `--from-file` reads it.

use client::TopicPartition;

use crate::files::offsets;
pub(super) use crate::files::offsets::Plan;
use crate::java::exception::{Exception, Thrown};

/// Reads `topic,partition,offset` for the only group that was named, or `group,topic,partition,offset`.
pub(super) fn read(text: &str, path: &str, only: Option<&str>) -> Thrown<Plan> {
    offsets::read(text, path, only).map_err(|why| Exception::new("java.io.IOException", why).unexpected())
}

/// A line for each partition. The group is left out if only one was named.
pub(super) fn write(groups: &[(String, Vec<(TopicPartition, i64)>)], only: Option<&str>) -> String {
    let mut text = String::new();
    for (group, offsets) in groups {
        for (partition, offset) in offsets {
            if only.is_none() {
                text.push_str(&format!("{},", field(group)));
            }
            text.push_str(&format!("{},{},{offset}\n", field(&partition.topic), partition.partition));
        }
    }
    text
}

/// A field with quotes if Apache Kafka's tool writes them.
fn field(text: &str) -> String {
    const LONGEST_PLAIN: usize = 24;
    if text.len() > LONGEST_PLAIN || text.contains(|c| c <= ',') {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_round_trips_through_csv() {
        let one = (TopicPartition::new("orders", 1), 7);
        let groups = [("a \"b\", c".to_owned(), vec![one.clone()]), ("d".to_owned(), vec![one])];
        let text = write(&groups, None);
        assert_eq!(text, "\"a \"\"b\"\", c\",orders,1,7\nd,orders,1,7\n");
        let plan = read(&text, "f", None).unwrap();
        assert_eq!(plan, groups.map(|(group, offsets)| (group, offsets.into_iter().collect())).into());
    }

    #[test]
    fn error_names_the_invalid_line() {
        let error = read("orders,0,1\norders,0\n", "f", Some("readers")).unwrap_err();
        assert_eq!(error.message(), "f: Line 2 is not topic,partition,offset: orders,0");
    }

    #[test]
    fn group_column_is_omitted_only_for_a_single_named_group() {
        let groups = [("d".to_owned(), vec![(TopicPartition::new("orders", 1), 7)])];
        assert_eq!(write(&groups, Some("d")), "orders,1,7\n");
        assert_eq!(write(&groups, None), "d,orders,1,7\n");
        assert!(read("orders,1,7\n", "f", None).is_err());
    }

    #[test]
    fn trailing_empty_lines_are_ignored() {
        assert_eq!(read("orders,1,7\n\n", "f", Some("d")).unwrap()["d"].len(), 1);
    }
}
