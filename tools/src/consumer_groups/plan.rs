//! New offsets in a file, with one partition in each line: `--export` writes it, and `--from-file` reads it.

use std::collections::BTreeMap;

use client::TopicPartition;

use crate::exception::{Exception, Thrown};

/// The new offsets of each group.
pub(super) type Plan = BTreeMap<String, BTreeMap<TopicPartition, i64>>;

/// Reads `topic,partition,offset` for the only group that was named, or `group,topic,partition,offset`.
pub(super) fn read(text: &str, only: Option<&str>) -> Thrown<Plan> {
    let mut plan = Plan::new();
    // What `--export` prints ends with an empty line.
    for (number, line) in (1..).zip(text.trim_end().lines()) {
        let invalid = || {
            let form = if only.is_some() { "topic,partition,offset" } else { "group,topic,partition,offset" };
            Exception::new("java.io.IOException", format!("Line {number} is not {form}: {line}")).unexpected()
        };
        let mut fields = fields(line);
        let group = match (only, fields.len()) {
            (Some(only), 3) => only.to_owned(),
            (_, 4) => fields.remove(0),
            _ => return Err(invalid()),
        };
        let partition = fields[1].trim().parse().map_err(|_| invalid())?;
        let offset = fields[2].trim().parse().map_err(|_| invalid())?;
        plan.entry(group).or_default().insert(TopicPartition::new(&*fields[0], partition), offset);
    }
    Ok(plan)
}

/// The fields of a line. A field can have quotes around it, and two quotes inside them stand for one.
fn fields(line: &str) -> Vec<String> {
    let (mut fields, mut is_quoted) = (vec![String::new()], false);
    let mut characters = line.chars().peekable();
    while let Some(character) = characters.next() {
        let last = fields.len() - 1;
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => fields[last].push('"'),
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => fields.push(String::new()),
            other => fields[last].push(other),
        }
    }
    fields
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
    fn what_is_written_can_be_read() {
        let one = (TopicPartition::new("orders", 1), 7);
        let groups = [("a \"b\", c".to_owned(), vec![one.clone()]), ("d".to_owned(), vec![one])];
        let text = write(&groups, None);
        assert_eq!(text, "\"a \"\"b\"\", c\",orders,1,7\nd,orders,1,7\n");
        let plan = read(&text, None).unwrap();
        assert_eq!(plan, groups.map(|(group, offsets)| (group, offsets.into_iter().collect())).into());
    }

    #[test]
    fn a_wrong_line_is_named() {
        let error = read("orders,0,1\norders,0\n", Some("readers")).unwrap_err();
        assert_eq!(error.message(), "Line 2 is not topic,partition,offset: orders,0");
    }

    #[test]
    fn the_group_is_left_out_only_if_it_was_named() {
        let groups = [("d".to_owned(), vec![(TopicPartition::new("orders", 1), 7)])];
        assert_eq!(write(&groups, Some("d")), "orders,1,7\n");
        assert_eq!(write(&groups, None), "d,orders,1,7\n");
        assert!(read("orders,1,7\n", None).is_err());
    }

    #[test]
    fn empty_lines_at_the_end_do_not_count() {
        assert_eq!(read("orders,1,7\n\n", Some("d")).unwrap()["d"].len(), 1);
    }
}
