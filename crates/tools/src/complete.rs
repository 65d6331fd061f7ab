//! Shell completion for the tools.
//!
//! Options come from the usage texts. Topic and group names come from the cluster, if it responds quickly.

use std::time::Duration;

use client::Client;

use crate::args::Syntax;
use crate::args::usage::Value;
use crate::connect;
use crate::java::exception::Thrown;

/// A word that can stand next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The word.
    pub word: String,
    /// What it means; empty if there is nothing to say.
    pub about: String,
}

/// Nobody waits longer for a key.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(300);
const SERVER: &str = "bootstrap-server";
const LOCAL: &str = "localhost:9092";

/// What the value of an option can be.
enum Values {
    /// One of these.
    Fixed(&'static [&'static str]),
    /// A topic of the cluster.
    Topics,
    /// A group of the cluster.
    Groups,
}

const OFFSETS: &[&str] = &["earliest", "latest", "max-timestamp", "earliest-local", "latest-tiered"];
const OPERATIONS: &[&str] = &[
    "All",
    "Alter",
    "AlterConfigs",
    "ClusterAction",
    "Create",
    "CreateTokens",
    "Delete",
    "Describe",
    "DescribeConfigs",
    "DescribeTokens",
    "IdempotentWrite",
    "Read",
    "TwoPhaseCommit",
    "Write",
];
const ENTITIES: &[&str] =
    &["topics", "clients", "users", "brokers", "broker-loggers", "ips", "client-metrics", "groups"];

/// Options with their values. The others take numbers, names or files.
const VALUES: &[(&str, Values)] = &[
    ("acks", Values::Fixed(&["all", "1", "0"])),
    (SERVER, Values::Fixed(&[LOCAL])),
    ("compression-codec", Values::Fixed(&["none", "gzip", "snappy", "lz4", "zstd"])),
    ("election-type", Values::Fixed(&["PREFERRED", "UNCLEAN"])),
    ("entity-type", Values::Fixed(ENTITIES)),
    ("group", Values::Groups),
    ("group-type", Values::Fixed(&["classic", "consumer", "share", "streams"])),
    ("input-topic", Values::Topics),
    ("input-topics", Values::Topics),
    ("isolation-level", Values::Fixed(&["read_committed", "read_uncommitted"])),
    ("key-distribution", Values::Fixed(&["none", "range", "random"])),
    ("offset", Values::Fixed(&["earliest", "latest"])),
    ("operation", Values::Fixed(OPERATIONS)),
    ("producer-acks", Values::Fixed(&["all", "1"])),
    ("reset-policy", Values::Fixed(&["earliest", "latest", "none"])),
    ("resource-pattern-type", Values::Fixed(&["literal", "prefixed", "any", "match"])),
    ("time", Values::Fixed(OFFSETS)),
    ("topic", Values::Topics),
];

/// Finds the words that can stand at the end of these arguments.
pub(crate) fn complete(syntax: Syntax, arguments: &[String]) -> Vec<Candidate> {
    let Some((last, before)) = arguments.split_last() else { return Vec::new() };
    let known = options(syntax, before);
    let expects_value = before.last().and_then(|word| known.iter().find(|option| option.form == *word));
    let mut all = match expects_value.filter(|option| option.has_value) {
        Some(option) => values(option.form.trim_start_matches('-'), before),
        None => {
            let given = |option: &Form| before.contains(&option.form);
            let options = known.iter().filter(|option| option.form.starts_with("--") && !given(option));
            let options = options.map(|option| candidate(&option.form, &option.about));
            commands(syntax, before).into_iter().chain(options).collect()
        }
    };
    all.retain(|candidate| candidate.word.starts_with(last));
    all
}

fn candidate(word: &str, about: &str) -> Candidate {
    // A row of a table has the first sentence, and perhaps a part of the next one.
    let about = about.split_once(". ").map_or(about, |(first, _)| first);
    Candidate { word: word.to_owned(), about: about.to_owned() }
}

/// An option as it is typed.
struct Form {
    form: String,
    has_value: bool,
    about: String,
}

fn options(syntax: Syntax, before: &[String]) -> Vec<Form> {
    match syntax {
        Syntax::Options(usage) => {
            let options = usage.options().into_iter().map(|known| Form {
                form: format!("--{}", known.name),
                has_value: known.value != Value::None,
                about: known.about,
            });
            options.collect()
        }
        Syntax::Commands(texts) => {
            let command = texts.names().find(|name| before.iter().any(|word| word == name));
            let known = texts.known(command.unwrap_or_default());
            let forms =
                known.iter().flat_map(|known| known.forms().map(move |form| (known, form.to_owned())));
            let forms = forms.map(|(known, form)| Form {
                form,
                has_value: known.has_value,
                about: known.about.to_owned(),
            });
            forms.collect()
        }
        Syntax::Words => Vec::new(),
    }
}

/// The commands of a tool, if none was chosen yet.
fn commands(syntax: Syntax, before: &[String]) -> Vec<Candidate> {
    let Syntax::Commands(texts) = syntax else { return Vec::new() };
    let is_chosen = texts.names().any(|name| before.iter().any(|word| word == name));
    texts.names().filter(|_| !is_chosen).map(|name| candidate(name, texts.about(name))).collect()
}

fn values(option: &str, before: &[String]) -> Vec<Candidate> {
    let names = match VALUES.iter().find(|(name, _)| *name == option) {
        Some((_, Values::Fixed(all))) => all.iter().map(|value| (*value).to_owned()).collect(),
        Some((_, Values::Topics)) => ask(before, async |client| {
            Ok(client.admin().list_topics().await?.into_iter().map(|topic| topic.name).collect())
        }),
        Some((_, Values::Groups)) => ask(before, async |client| {
            Ok(client.admin().list_groups().await?.into_iter().map(|group| group.id).collect())
        }),
        None => Vec::new(),
    };
    names.iter().map(|name| candidate(name, "")).collect()
}

/// Asks the cluster that the command line names. Without an answer in time there are no names.
fn ask(before: &[String], question: impl AsyncFnOnce(Client) -> Thrown<Vec<String>>) -> Vec<String> {
    let after = |option: &str| {
        let at = before.iter().position(|word| word.strip_prefix("--") == Some(option))?;
        before.get(at + 1)
    };
    let asked = async {
        let file = ["command-config", "consumer.config", "producer.config"].into_iter().find_map(after);
        let mut properties = connect::properties(file.map(String::as_str))?;
        let server = after(SERVER).map_or(LOCAL, String::as_str);
        properties.insert("bootstrap.servers".to_owned(), server.to_owned());
        // A warning would stand in the middle of the line that is being typed.
        question(connect::connect_telling(&properties, |_| {})?).await
    };
    let names =
        net::tasks::block_on(async { tokio::time::timeout(COMPLETION_TIMEOUT, asked).await.ok()?.ok() });
    names.ok().flatten().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    fn words(line: &str) -> Vec<String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        crate::complete(&words).into_iter().map(|candidate| candidate.word).collect()
    }

    #[test]
    fn options_and_values_come_from_the_tables() {
        assert_eq!(words("kafka-topics.sh --bootstrap-s"), ["--bootstrap-server"]);
        assert_eq!(words("kafka-configs --describe --entity-type client"), ["clients", "client-metrics"]);
        assert!(!words("kafka-topics --list ").contains(&"--list".to_owned()));
        assert!(words("kafka-topics --command-config ").is_empty());
        assert_eq!(words("kafka-cluster cl"), ["cluster-id"]);
        assert_eq!(words("kafka-cluster unregister --i"), ["--id"]);
        assert_eq!(words("kafka-console-producer --reader-p"), ["--reader-property"]);
        assert_eq!(words("kafka-features describe --n"), ["--node-id"]);
        assert_eq!(words("kafka-cluster api-versions --com"), ["--command-config"]);
        assert!(words("kafka-nothing ").is_empty());
    }
}
