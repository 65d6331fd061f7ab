//! JSON as Apache Kafka's tools print it: without spaces, and with the fields in the order of a `HashMap`.
//! And files with JSON that the tools read.

use std::collections::BTreeMap;

use client::TopicPartition;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::files;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;

/// Reads a file that an option names.
pub(crate) fn file<T: DeserializeOwned>(path: &str) -> Thrown<T> {
    read(&files::text(path)?, path)
}

#[cfg(test)]
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Thrown<T> {
    read(text, "file")
}

/// Reads JSON of version 1, the only one that there is.
fn read<T: DeserializeOwned>(text: &str, path: &str) -> Thrown<T> {
    const INVALID: &str = "The input string is not a valid JSON";
    let json: Value = serde_json::from_str(text).map_err(|error| match text.contains(['{', '}']) {
        true => Exception::operation(format!("{INVALID}: {path}: {error}{}", habit(text, &error))),
        // No line of it is to blame.
        false => Exception::operation(INVALID),
    })?;
    if let Some(version) = json.get("version").filter(|version| **version != 1) {
        return Err(Exception::operation(format!("Not supported version field value {version}")));
    }
    // Only the text knows its lines. Only the value takes a field that stands twice, of which the last
    // counts, as in Java.
    serde_json::from_str(text).or_else(|error| {
        let read =
            serde_json::from_value(json).map_err(|_| Exception::operation(format!("{path}: {error}")))?;
        files::warn(format!("{path}: {error}. The last one is used"));
        Ok(read)
    })
}

/// Names what other languages allow at the place of an error.
fn habit(text: &str, error: &serde_json::Error) -> &'static str {
    let line = text.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
    match line.as_bytes().get(error.column().saturating_sub(1)) {
        Some(b'/' | b'#') => ". JSON does not allow comments",
        Some(b'\'') => ". JSON does not allow single quotes",
        Some(0x80..) => {
            ". The file contains a character that is invalid in JSON, such as curly quotes or a no-break space"
        }
        _ => "",
    }
}

/// The partitions of each topic, as an object.
pub(crate) fn by_topic(partitions: &[TopicPartition]) -> Value {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(&partition.topic).or_default().push(partition.partition);
    }
    topics.into_iter().map(|(topic, partitions)| (topic.to_owned(), Value::from(partitions))).collect()
}

/// A text with quotes.
pub(crate) fn text(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// An array of values that are JSON already.
pub(crate) fn array(values: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", values.into_iter().collect::<Vec<_>>().join(","))
}

/// An object whose values are JSON already.
pub(crate) fn object<const N: usize>(mut fields: [(&str, String); N]) -> String {
    hash_order::sort(&mut fields, hash_order::DEFAULT, |(name, _)| *name);
    let fields = fields.iter().map(|(name, value)| format!("{}:{value}", text(name)));
    format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_error_gives_the_line_and_the_cause() {
        for (line, cause) in [
            ("\"a\": 1, }", "trailing comma"),
            ("// why", "comments"),
            ("'a': 1", "single quotes"),
            ("“a”: 1", "curly quotes"),
            ("\"a\": \"1\"", "expected i32"),
        ] {
            let error = parse::<BTreeMap<String, i32>>(&format!("{{\r\n{line}\r\n}}")).unwrap_err().message();
            assert!(error.contains("file: ") && error.contains("line 2") && error.contains(cause), "{error}");
        }
    }
}
