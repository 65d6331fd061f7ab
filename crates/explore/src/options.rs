//! The command line of `minikafka explore`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use dev::When;
use dev::exchange::{Request, WHOLE_COMMAND};

use crate::baseline::matches_any;
use crate::fault::{Fault, Kind};

/// The options of `minikafka explore`.
#[derive(Clone, Debug, Parser)]
pub struct Options {
    /// Stop after this time, and report what was found and what was not tried
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = humantime::parse_duration)]
    pub(crate) budget: Duration,
    /// Treat the command as hung if no test begins or ends for this long; default: twice the longest such time without faults, plus 90s
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// Comma-separated faults to try; default: all except bootstrap-down, transaction-timeout, producer-fenced, broker-freeze, fetch-rejected, registry-outage and, if no kit names the tests, rejected-after-commit
    #[arg(long, value_name = "LIST", value_enum, value_delimiter = ',')]
    pub(crate) faults: Vec<Kind>,
    /// Inject no faults for this client.id, such as a producer that seeds test data; a trailing * matches a prefix
    #[arg(long, value_name = "ID")]
    pub(crate) ignore_client: Vec<String>,
    /// Inject no faults into writes to this topic, because the tests make them; a trailing * matches a prefix
    #[arg(long, value_name = "TOPIC")]
    pub(crate) input_topic: Vec<String>,
    /// Inject no faults into fetches from this topic, because the tests make them; a trailing * matches a prefix
    #[arg(long, value_name = "TOPIC")]
    pub(crate) output_topic: Vec<String>,
    /// Inject no faults into the commits and heartbeats of this group; a trailing * matches a prefix
    #[arg(long, value_name = "GROUP")]
    pub(crate) ignore_group: Vec<String>,
    /// Treat the tests that share a cluster as one test, which also covers their setup
    #[arg(long)]
    pub(crate) whole_command: bool,
    /// Try only the fault with this id from an earlier report, and show the command's output
    #[arg(long, value_name = "ID", conflicts_with = "faults")]
    pub(crate) replay: Option<String>,
    /// Also fail if a test is not explored, unless the accepted file lists it
    #[arg(long)]
    pub(crate) strict: bool,
    /// Report a failure as a note if its only visible effect is a redelivery or a duplicate
    #[arg(long)]
    pub(crate) at_least_once: bool,
    /// List the findings in this file as accepted, so that they do not change the exit code
    #[arg(long, value_name = "FILE")]
    pub(crate) accepted: Option<PathBuf>,
    /// Like --accepted, but add all new findings to the file, and create it if needed
    #[arg(long, value_name = "FILE", conflicts_with = "accepted")]
    pub(crate) write_accepted: Option<PathBuf>,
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
    pub(crate) fn excuses_failures(&self) -> bool {
        self.at_least_once || self.accepted_file().is_some()
    }

    pub(crate) fn accepted_file(&self) -> Option<&PathBuf> {
        self.accepted.as_ref().or(self.write_accepted.as_ref())
    }

    pub(crate) fn wants(&self, test: &str, fault: &Fault) -> bool {
        if let Some(replay_id) = &self.replay {
            return *replay_id == fault.id || fault.former_id.as_ref() == Some(replay_id);
        }

        // In a whole suite, the commit and the record that follows it may belong to different tests.
        let is_unrelated = (test, fault.kind) == (WHOLE_COMMAND, Kind::RejectedAfterCommit);
        self.selects(fault.kind)
            && !(is_unrelated && self.faults.is_empty())
            && !self.excludes(&fault.rule.when)
    }

    pub(crate) fn selects(&self, kind: Kind) -> bool {
        self.faults.contains(&kind) || self.faults.is_empty() && kind.is_default()
    }

    fn excludes(&self, When { api, topic, group, .. }: &When) -> bool {
        let topics = if api.as_deref() == Some("Produce") { &self.input_topic } else { &self.output_topic };
        topic.as_ref().is_some_and(|topic| matches_any(topics, topic))
            || group.as_ref().is_some_and(|group| matches_any(&self.ignore_group, group))
    }

    /// Whether a request comes from a test, as far as the options tell.
    pub(crate) fn ignores(&self, request: &Request) -> bool {
        let excludes = |topic: &String| {
            let topic = request.group.is_none().then_some(topic.clone());
            self.excludes(&When { api: Some(request.api.clone()), topic, ..When::default() })
        };
        matches_any(&self.ignore_client, &request.client)
            || request.group.as_ref().is_some_and(|group| matches_any(&self.ignore_group, group))
            || !request.topics.is_empty() && request.topics.keys().all(excludes)
    }

    /// The options that exclude clients, topics and groups, quoted for a shell.
    pub(crate) fn exclusions(&self) -> Vec<String> {
        let options = [
            ("--ignore-client", &self.ignore_client),
            ("--input-topic", &self.input_topic),
            ("--output-topic", &self.output_topic),
            ("--ignore-group", &self.ignore_group),
        ];
        options
            .iter()
            .flat_map(|(name, values)| values.iter().map(move |value| option(name, value)))
            .collect()
    }

    /// The shell command that tries one fault again.
    pub(crate) fn replay_command(&self, id: &str) -> String {
        let mut args = vec![format!("minikafka explore --replay {id}")];
        args.extend(self.at_least_once.then(|| "--at-least-once".to_owned()));
        args.extend(self.whole_command.then(|| "--whole-command".to_owned()));
        args.extend(
            self.timeout
                .map(|time| format!("--timeout {}", quoted(&humantime::format_duration(time).to_string()))),
        );
        args.extend(self.exclusions());
        args.extend(self.cluster.iter().map(|options| format!("--cluster {}", quoted(options))));
        args.push("--".to_owned());
        args.extend(self.command.iter().map(|word| quoted(&word.to_string_lossy())));
        args.join(" ")
    }
}

/// An option with its value, for a shell. A separate value that begins with a hyphen would be taken for an option.
pub(crate) fn option(name: &str, value: &str) -> String {
    format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value))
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
