//! The options that Apache Kafka 4.2 to 4.4 have added to the tools.
//!
//! They are not in the texts of `usage/`, because a tool prints its text after a mistake too, and scripts read that. `--help`
//! lists them below the text. A tool asks for a renamed option by its old name, and gets the values of both.

/// An option that the usage text of its tool lacks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Newer {
    /// The only command that has it. Empty: the whole tool has it.
    pub(crate) command: &'static str,
    /// The option with its value, as the usage text of the tool would write it.
    pub(crate) form: &'static str,
    /// The option of the usage text that it is another name for.
    pub(crate) old: Option<&'static str>,
    /// What it does.
    pub(crate) about: &'static str,
}

const fn added(form: &'static str, about: &'static str) -> Newer {
    Newer { command: "", form, old: None, about }
}

const fn renamed(old: &'static str, form: &'static str, about: &'static str) -> Newer {
    Newer { command: "", form, old: Some(old), about }
}

const CONFIG: &str = "Client properties file.";
const PROPERTY: &str = "A client property. Overrides the properties file.";

/// The file of the client, in a tool with a table of options.
const fn config(old: &'static str) -> Newer {
    renamed(old, "--command-config <String: file>", CONFIG)
}

/// The same in a tool that is read as [`Commands`](crate::args::argparse::Commands).
const fn command_config(old: &'static str) -> Newer {
    renamed(old, "--command-config FILE", CONFIG)
}

const COMMAND_PROPERTY: &str = "--command-property <String: key=value>";
const CONSUMER_PROPERTY: Newer = renamed("--consumer-property", COMMAND_PROPERTY, PROPERTY);
const FORMATTER_PROPERTY: Newer = renamed(
    "--property",
    "--formatter-property <String: key=value>",
    "A property for the message formatter.",
);

pub(crate) const CLUSTER: &[Newer] = &[command_config("--config")];
pub(crate) const CONSOLE_CONSUMER: &[Newer] =
    &[config("--consumer.config"), CONSUMER_PROPERTY, FORMATTER_PROPERTY];
pub(crate) const CONSOLE_PRODUCER: &[Newer] = &[
    config("--producer.config"),
    renamed("--producer-property", COMMAND_PROPERTY, PROPERTY),
    renamed("--property", "--reader-property <String: key=value>", "A property for the line reader."),
];
pub(crate) const CONSOLE_SHARE_CONSUMER: &[Newer] =
    &[config("--consumer-config"), CONSUMER_PROPERTY, FORMATTER_PROPERTY];
pub(crate) const CONSUMER_PERF: &[Newer] = &[
    config("--consumer.config"),
    added(COMMAND_PROPERTY, PROPERTY),
    added("--include <String: regex>", "Consume all topics that match this pattern, instead of --topic."),
    renamed("--messages", "--num-records <Long: count>", "How many records to read."),
];
pub(crate) const FEATURES: &[Newer] = &[Newer {
    command: "describe",
    ..added("--node-id ID", "Send the request to this node instead of an arbitrary one.")
}];
pub(crate) const LEADER_ELECTION: &[Newer] = &[config("--admin.config")];
pub(crate) const PRODUCER_PERF: &[Newer] = &[
    added("--bootstrap-server HOST:PORT", "The brokers to connect to. Overrides bootstrap.servers."),
    command_config("--producer.config"),
    renamed(
        "--producer-props",
        "--command-property KEY=VALUE [KEY=VALUE ...]",
        "Client properties. They override the properties file.",
    ),
    added(
        "--key-distribution {none,range,random}",
        "No keys (the default), sequential keys, or random keys.",
    ),
    added("--random-seed SEED", "Seed for random keys and values. The default is 0."),
    added("--record-key-range COUNT", "The keys are the numbers from 0 to COUNT - 1."),
    added("--reporting-interval MS", "Interval between progress reports. The default is 5000."),
    added("--warmup-records COUNT", "Print a second summary that excludes this many initial records."),
];
pub(crate) const QUORUM: &[Newer] = &[Newer {
    command: "remove-controller",
    ..added("--unregister", "Also unregister the controller after removing it.")
}];
pub(crate) const SHARE_GROUPS: &[Newer] = &[
    added("--export", "Print the new offsets as CSV, which --from-file reads."),
    added("--from-file <String: file>", "Reset to the offsets in a CSV file: topic,partition,offset."),
    added("--to-current", "Reset to the group's current offsets."),
    added("--to-offset <Long: offset>", "Reset to this offset, or to the nearest one that exists."),
];
pub(crate) const STREAMS_GROUPS: &[Newer] =
    &[added("--topology", "With --describe: print the application's topology, if the broker stores it.")];
pub(crate) const STREAMS_RESET: &[Newer] = &[config("--config-file")];
pub(crate) const VERIFIABLE_CONSUMER: &[Newer] = &[
    added(
        "--close-timeout MS",
        "Timeout for committing and leaving the group on exit. The default is 30000.",
    ),
    command_config("--consumer.config"),
];
pub(crate) const VERIFIABLE_PRODUCER: &[Newer] = &[command_config("--producer.config")];

/// What `--help` prints after a usage text that ends without a line break. Empty if there are no such options.
pub(crate) fn help<'a>(options: impl IntoIterator<Item = &'a Newer>) -> String {
    let rows = options.into_iter().map(|Newer { form, old, about, .. }| {
        let old = old.map(|old| format!(" The same as {old}.")).unwrap_or_default();
        format!("\n  {form}\n      {about}{old}")
    });
    let rows: String = rows.collect();
    if rows.is_empty() { rows } else { format!("\n\nOptions of Apache Kafka 4.2 and later:{rows}") }
}

#[cfg(test)]
mod tests {
    use crate::args::Syntax;

    #[test]
    fn each_old_name_is_in_the_usage_of_its_tool_and_no_new_one() {
        for tool in crate::NAMES {
            let (text, newer) = match crate::syntax(tool).unwrap() {
                Syntax::Options(usage) => (usage.table(), usage.newer),
                Syntax::Commands(commands) => (commands.texts.to_owned(), commands.newer),
                Syntax::Words => continue,
            };
            let rows = || text.lines().filter(|row| !row.starts_with("   "));
            let has = |name| rows().any(|row| row.split_whitespace().next() == Some(name));
            for option in newer {
                assert!(!has(option.form.split(' ').next().unwrap()), "{tool} {option:?}");
                assert!(option.old.is_none_or(has), "{tool} {option:?}");
            }
        }
    }
}
