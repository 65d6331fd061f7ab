//! The usage text of a tool, from which its options are read.
//!
//! The files in `usage/` are what Apache Kafka's tools print with `--help`: a sentence about the tool, then a table with
//! one row for each option. So the text and the options that are accepted cannot differ.

use crate::args::newer_options::Newer;

/// The usage text of a tool.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Usage {
    text: &'static str,
    /// Whether there is `--json`, which Apache Kafka's tool does not have.
    has_json: bool,
    /// Options of Apache Kafka 2 and 3, in the form of a row. The text does not show them.
    older: &'static [&'static str],
    /// Options that only `--help` shows, below the text.
    pub(crate) newer: &'static [Newer],
}

/// What `--json` does.
pub(crate) const JSON: &str = "Print JSON (only in minikafka).";

/// An option that a tool knows.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Known {
    /// The name without dashes.
    pub(crate) name: String,
    /// Whether a value follows.
    pub(crate) value: Value,
    /// The type of the value.
    pub(crate) kind: Kind,
    /// The value without this option.
    pub(crate) default: Option<String>,
    /// Whether the tool does nothing without it.
    pub(crate) is_required: bool,
    /// What it does.
    pub(crate) about: String,
    /// The option that it is another name for, without dashes.
    pub(crate) old: Option<&'static str>,
}

/// Whether a value follows an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Value {
    None,
    Optional,
    Required,
}

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    /// A number that fits 32 bits.
    Integer,
    /// A number that fits 64 bits.
    Long,
    /// A number with a fraction.
    Double,
}

impl Usage {
    /// The text of a tool with exactly the options of Apache Kafka's.
    pub(crate) const fn new(text: &'static str) -> Self {
        Self { text, has_json: false, older: &[], newer: &[] }
    }

    /// The text of a tool that has `--json` too.
    pub(crate) const fn with_json(text: &'static str) -> Self {
        Self { text, has_json: true, older: &[], newer: &[] }
    }

    /// Adds options of Apache Kafka 2 and 3, such as `--zookeeper <String>`.
    pub(crate) const fn with_older(self, older: &'static [&'static str]) -> Self {
        Self { older, ..self }
    }

    /// Adds options of Apache Kafka 4.2 and later.
    pub(crate) const fn with_newer(self, newer: &'static [Newer]) -> Self {
        Self { newer, ..self }
    }

    /// The options that `--help` shows, and the older ones.
    pub(crate) fn accepted(self) -> Vec<Known> {
        self.options().into_iter().chain(self.older.iter().map(|option| known(option, ""))).collect()
    }

    /// The sentence about the tool, or a longer text.
    pub(crate) fn about(self) -> &'static str {
        self.parts().0
    }

    /// The table begins where a line begins with `Option`.
    fn parts(self) -> (&'static str, &'static str) {
        self.text.find("\nOption").map_or((self.text, ""), |at| (&self.text[..at], &self.text[at + 1..]))
    }

    /// The table of options.
    pub(crate) fn table(self) -> String {
        let table = self.parts().1.trim_end_matches('\n');
        let column = table.find("Description").unwrap_or_default();
        let json = if self.has_json { format!("\n{:column$}{JSON}", "--json") } else { String::new() };
        format!("{table}{json}")
    }

    /// The options in the order of the table, and then the newer ones.
    pub(crate) fn options(self) -> Vec<Known> {
        let table = self.table();
        let mut lines = table.lines();
        let column = lines.next().and_then(|header| header.find("Description")).unwrap_or_default();
        let mut rows: Vec<(String, String)> = Vec::new();
        for line in lines.skip(1) {
            let (left, right) = line.split_at_checked(column).unwrap_or((line, ""));
            if left.starts_with(['-', '*']) {
                rows.push((String::new(), String::new()));
            }
            let Some((option, about)) = rows.last_mut() else { continue };
            for (text, piece) in [(option, left), (about, right)] {
                text.push_str(piece.trim());
                text.push(' ');
            }
        }
        let newer = self.newer.iter().map(|option| Known {
            old: option.old.map(|old| old.trim_start_matches('-')),
            ..known(option.form, option.about)
        });
        rows.iter().map(|(option, about)| known(option.trim(), about)).chain(newer).collect()
    }
}

/// Reads one row, such as `--partitions <Integer: # of partitions>`.
fn known(option: &str, about: &str) -> Known {
    let (is_required, option) = option.strip_prefix("* ").map_or((false, option), |option| (true, option));
    let (name, value) = option.split_once(' ').unwrap_or((option, ""));
    let kind = value.trim_start_matches(['<', '[']);
    // A long default is broken over several lines, and none has a space of its own.
    let default = about.split_once("(default:").and_then(|(_, rest)| rest.rsplit_once(')'));
    Known {
        name: name.trim_start_matches('-').to_owned(),
        value: match value.chars().next() {
            None => Value::None,
            Some('[') => Value::Optional,
            Some(_) => Value::Required,
        },
        kind: match kind.split([':', '>', ']']).next().unwrap_or_default() {
            "Integer" => Kind::Integer,
            "Long" => Kind::Long,
            "Double" => Kind::Double,
            _ => Kind::Text,
        },
        default: default.map(|(default, _)| default.split_whitespace().collect()),
        is_required,
        about: about.trim().to_owned(),
        old: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_becomes_options() {
        let usage = Usage::with_json(concat!(
            "Prints numbers.\n",
            "Option (* = required)             Description                  \n",
            "---------------------             -----------                  \n",
            "* --count <Integer: how           How many numbers, in one long\n",
            "  many of them>                     line. (default: 1638       \n",
            "                                    4)                         \n",
            "--quietly                         Print nothing.               \n",
            "--words [String]                  Words.                       \n",
        ));
        assert_eq!(usage.about(), "Prints numbers.");
        let known = usage.options();
        let seen: Vec<_> = known.iter().map(|k| (&*k.name, k.value, k.kind, k.is_required)).collect();
        let expected = [
            ("count", Value::Required, Kind::Integer, true),
            ("quietly", Value::None, Kind::Text, false),
            ("words", Value::Optional, Kind::Text, false),
            ("json", Value::None, Kind::Text, false),
        ];
        assert_eq!(seen, expected);
        assert_eq!(known[0].default.as_deref(), Some("16384"));
    }
}
