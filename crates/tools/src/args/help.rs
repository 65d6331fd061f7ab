//! Lays out the parts of a tool's help for a terminal with 80 columns.

use crate::args::option::{Arity, Opt, Presence, Values};

const WIDTH: usize = 80;
/// The column at which descriptions start.
const DESCRIPTION_COLUMN: usize = 34;

/// Wraps a paragraph.
pub(super) fn paragraph(text: &str) -> String {
    wrap(text.split(' '), WIDTH).join("\n")
}

/// The table of options, without the hidden ones. Its heading is the same as in Apache Kafka's tools.
pub(super) fn options<'a>(options: impl IntoIterator<Item = &'a Opt>) -> String {
    let mut rows = vec![row("Option", "Description"), row("------", "-----------")];
    for option in options.into_iter().filter(|option| option.is_shown()) {
        let short = option.short.map(|short| format!("{short}, ")).unwrap_or_default();
        rows.push(row(&format!("{short}{}", with_value(option)), &description(option)));
    }
    rows.join("\n")
}

/// One row of a table. If the name is too long for its column, the description starts on the next line.
pub(super) fn row(name: &str, description: &str) -> String {
    let mut lines = Vec::new();
    let mut left = name;
    if name.len() + 2 > DESCRIPTION_COLUMN {
        lines.push(name.to_owned());
        left = "";
    }

    for line in wrap(description.split(' '), WIDTH - DESCRIPTION_COLUMN) {
        // A word that is wider than the column, such as a class name, starts further left.
        let column = DESCRIPTION_COLUMN.min(WIDTH.saturating_sub(line.len()));
        lines.push(format!("{left:column$}{line}"));
        left = "";
    }
    lines.join("\n")
}

/// An option with the placeholder for its value, such as `--topic NAME`.
pub(super) fn with_value(option: &Opt) -> String {
    let Opt { name, placeholder, .. } = option;
    match option.arity {
        Arity::Zero => format!("--{name}"),
        Arity::ZeroOrOne => format!("--{name} [{placeholder}]"),
        Arity::One => format!("--{name} {placeholder}"),
        Arity::OneOrMore => format!("--{name} {placeholder}..."),
    }
}

fn description(option: &Opt) -> String {
    let mut text = option.about.to_owned();
    if let Values::Choices(choices) = option.values {
        text += &format!(" One of: {}.", choices.join(", "));
    }
    if let Some(default) = option.default {
        text += &format!(" (default: {default})");
    }
    if matches!(option.presence, Presence::Required | Presence::RequiredByParser) {
        // In capitals, because scripts search the help for this word.
        text += " (REQUIRED)";
    }
    text
}

/// The `usage:` line. It is broken only between the parts.
pub(super) fn synopsis(parts: &[String]) -> String {
    const START: &str = "usage: ";
    const NEW_LINE: &str = "\n       ";
    let lines = wrap(parts.iter().map(String::as_str), WIDTH - START.len());
    format!("{START}{}", lines.join(NEW_LINE))
}

/// The list of examples. Long ones are continued with a backslash, so that they can be pasted into a shell.
pub(super) fn examples(examples: &[&str]) -> String {
    const INDENT: &str = "        ";
    const CONTINUATION: &str = " \\";

    let mut text = "Examples:".to_owned();
    for example in examples {
        // Break only before an option, so that it stays on one line with its value.
        let parts = example.replace(" --", "\n--");
        let lines = wrap(parts.lines(), WIDTH - INDENT.len() - CONTINUATION.len());
        text += &format!("\n  {}", lines.join(&format!("{CONTINUATION}\n{INDENT}")));
    }
    text
}

/// Joins words into lines of at most `width` characters. A longer word gets a line of its own.
fn wrap<'a>(words: impl Iterator<Item = &'a str>, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.len() + 1 + word.len() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Options that exist only in older Kafka releases are hidden.
    #[test]
    fn help_table_shows_choices_and_defaults() {
        let table = options(&[
            Opt::int("count", "N", "How many.").short("-n").required(),
            Opt::text("zookeeper", "HOST:PORT", "Hidden.").older(),
            Opt::text("a-very-long-name-for-an-option", "CODEC", "How to compress the batches.")
                .arity(Arity::ZeroOrOne)
                .values(Values::Choices(&["gzip", "zstd"]))
                .default("gzip"),
        ]);
        let expected = [
            "Option                            Description",
            "------                            -----------",
            "-n, --count N                     How many. (REQUIRED)",
            "--a-very-long-name-for-an-option [CODEC]",
            "                                  How to compress the batches. One of: gzip,",
            "                                  zstd. (default: gzip)",
        ];
        assert_eq!(table.lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn long_help_example_wraps_before_an_option() {
        let text =
            examples(&["kafka-topics --bootstrap-server localhost:9092 --create --topic orders-of-today"]);
        let expected = [
            "Examples:",
            "  kafka-topics --bootstrap-server localhost:9092 --create \\",
            "        --topic orders-of-today",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }
}
