//! The command line of `minikafka explore`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use steering::exchange::WHOLE_COMMAND;

use crate::fault::{Fault, Kind, matches};

/// The options of `minikafka explore`.
#[derive(Debug, Parser)]
pub struct Options {
    /// Stop after this time, and report what was found and what was not tried
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = humantime::parse_duration)]
    pub(crate) budget: Duration,
    /// Treat the command as hung if no test begins or ends for this long; default: both baseline runs plus 90s
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// Comma-separated faults to try; default: all except bootstrap-down, transaction-timeout, producer-fenced and broker-freeze
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',')]
    pub(crate) faults: Vec<Kind>,
    /// Inject no faults for this client.id, such as a producer that seeds test data; a trailing * matches a prefix
    #[arg(long, value_name = "ID")]
    pub(crate) ignore_client: Vec<String>,
    /// Inject no faults into writes to this topic, because the tests make them; a trailing * matches a prefix
    #[arg(long, value_name = "TOPIC")]
    pub(crate) input_topic: Vec<String>,
    /// Try only the fault with this id from an earlier report, and show the command's output
    #[arg(long, value_name = "ID", conflicts_with = "faults")]
    pub(crate) replay: Option<String>,
    /// Treat warnings as findings
    #[arg(long)]
    pub(crate) strict: bool,
    /// Print the report as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Also write the report to this file as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Without a test kit: start a cluster with these dev options for each run, and set KAFKA_BOOTSTRAP_SERVERS
    #[arg(long, value_name = "DEV OPTIONS", allow_hyphen_values = true)]
    pub(crate) cluster: Option<String>,
    /// The command that runs the tests
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
}

impl Options {
    pub(crate) fn wants(&self, test: &str, Fault { id, kind, rule, .. }: &Fault) -> bool {
        if let Some(wanted) = &self.replay {
            return wanted == id;
        }
        let written = rule.when.topic.as_ref().filter(|_| rule.when.api.as_deref() == Some("Produce"));
        let is_input =
            written.is_some_and(|topic| self.input_topic.iter().any(|input| matches(input, topic)));
        // In a whole suite, the commit and the record that follows it may belong to different tests.
        let is_default = kind.is_default() && (test, *kind) != (WHOLE_COMMAND, Kind::RejectedAfterCommit);
        !is_input && (self.faults.contains(kind) || self.faults.is_empty() && is_default)
    }

    /// The shell command that tries one fault again.
    pub(crate) fn replay_command(&self, id: &str) -> String {
        let mut words = vec![format!("minikafka explore --replay {id}")];
        words.extend(self.strict.then(|| "--strict".to_owned()));
        words.extend(
            self.timeout
                .map(|time| format!("--timeout {}", quoted(&humantime::format_duration(time).to_string()))),
        );
        words.extend(self.ignore_client.iter().map(|id| format!("--ignore-client {}", quoted(id))));
        words.extend(self.cluster.iter().map(|options| format!("--cluster {}", quoted(options))));
        words.push("--".to_owned());
        words.extend(self.command.iter().map(|word| quoted(&word.to_string_lossy())));
        words.join(" ")
    }
}

/// Quotes a word for a shell. Control characters are written as escapes, so that the command is one printable line.
fn quoted(word: &str) -> String {
    if !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:=,@+".contains(c)) {
        word.to_owned()
    } else if word.contains(char::is_control) {
        format!("$'{}'", word.as_bytes().escape_ascii())
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_replay_command_is_quoted_for_a_shell() {
        let options =
            Options::parse_from(["explore", "--cluster", "--brokers 3", "--", "sh", "it's $x", "a\nb", ""]);
        let expected = r"minikafka explore --replay 1f --cluster '--brokers 3' -- sh 'it'\''s $x' $'a\nb' ''";
        assert_eq!(options.replay_command("1f"), expected);
    }
}
