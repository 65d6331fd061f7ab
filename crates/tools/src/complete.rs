//! Shell completion for the tools.
//!
//! Options and their fixed values come from the tools' option tables. Topic and group names come from the
//! cluster, if it responds quickly.

use std::time::Duration;

use client::Client;

use crate::args::Syntax;
use crate::args::argparse::Command;
use crate::args::option::{Arity, LOCAL_BROKER, Opt, Values};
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

/// How long completion waits for the cluster. A longer wait would make the shell seem stuck.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(300);

/// Finds the words that can complete the last of these arguments.
pub(crate) fn complete(syntax: Syntax, arguments: &[String]) -> Vec<Candidate> {
    let Some((last, before)) = arguments.split_last() else { return Vec::new() };

    let commands: &[Command] = match syntax {
        Syntax::Commands(tool) => tool.commands,
        Syntax::Options(_) | Syntax::Positional => &[],
    };
    let chosen = commands.iter().find(|command| before.iter().any(|word| word == command.name));
    let command_options = chosen.map_or(&[][..], |command| command.options);
    let options = syntax.options().iter().chain(command_options).filter(|option| option.is_shown());

    let previous = before.last().and_then(|word| options.clone().find(|option| option.is(word)));
    let mut all = Vec::new();
    if let Some(option) = previous.filter(|option| takes_as_value(option, last)) {
        all = values(option, before);
    } else {
        if chosen.is_none() {
            all.extend(commands.iter().map(|command| candidate(command.name, command.about)));
        }

        // Many options with a value can be repeated, such as `--config`, so only flags are offered just once.
        let usable =
            options.filter(|option| option.arity != Arity::Zero || !before.contains(&option.long_form()));
        all.extend(usable.map(|option| candidate(&option.long_form(), option.about)));
    }

    all.retain(|candidate| candidate.word.starts_with(last));
    all
}

/// Whether the word after an option is its value. An optional value is omitted if another option follows.
fn takes_as_value(option: &Opt, word: &str) -> bool {
    match option.arity {
        Arity::Zero => false,
        Arity::ZeroOrOne => !word.starts_with('-'),
        Arity::One | Arity::OneOrMore => true,
    }
}

/// A candidate with the first sentence of its description.
fn candidate(word: &str, about: &str) -> Candidate {
    let about = about.split_once(". ").map_or(about, |(first, _)| first);
    Candidate { word: word.to_owned(), about: about.trim_end_matches('.').to_owned() }
}

fn values(option: &Opt, before: &[String]) -> Vec<Candidate> {
    let names = match option.values {
        Values::Choices(all) | Values::Suggestions(all) => {
            all.iter().map(|value| (*value).to_owned()).collect()
        }
        Values::Topics => query_cluster(before, async |client| {
            Ok(client.admin().list_topics().await?.into_iter().map(|topic| topic.name).collect())
        }),
        Values::Groups => query_cluster(before, async |client| {
            Ok(client.admin().list_groups().await?.into_iter().map(|group| group.id).collect())
        }),
        Values::Unknown => Vec::new(),
    };
    names.iter().map(|name| candidate(name, "")).collect()
}

/// Asks the cluster that the command line names. Returns no names if it does not respond in time.
fn query_cluster(
    before: &[String],
    question: impl AsyncFnOnce(Client) -> Thrown<Vec<String>>,
) -> Vec<String> {
    let after = |option: &str| {
        let at = before.iter().position(|word| word.strip_prefix("--") == Some(option))?;
        before.get(at + 1)
    };
    let query = async {
        let file = ["command-config", "consumer.config", "producer.config"].into_iter().find_map(after);
        let mut properties = connect::properties(file.map(String::as_str))?;
        let server = after(Opt::BOOTSTRAP_SERVER.name).map_or(LOCAL_BROKER, String::as_str);
        properties.insert("bootstrap.servers".to_owned(), server.to_owned());
        // A warning would stand in the middle of the line that is being typed.
        question(connect::connect_telling(&properties, |_| {})?).await
    };
    let names =
        net::tasks::block_on(async { tokio::time::timeout(COMPLETION_TIMEOUT, query).await.ok()?.ok() });
    names.ok().flatten().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    fn words(line: &str) -> Vec<String> {
        let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
        crate::complete(&args).into_iter().map(|candidate| candidate.word).collect()
    }

    #[test]
    fn options_subcommands_and_fixed_values_are_completed() {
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

    #[test]
    fn option_with_a_value_is_offered_again() {
        assert_eq!(words("kafka-topics --config a=b --con"), ["--config"]);
        assert_eq!(words("kafka-configs --entity-type users --entity-t"), ["--entity-type"]);
    }

    #[test]
    fn another_option_can_follow_instead_of_an_optional_value() {
        assert_eq!(words("kafka-consumer-groups --describe --state --gr"), ["--group"]);
        assert_eq!(words("kafka-console-producer --compression-codec z"), ["zstd"]);
        assert!(words("kafka-topics --topic-id --li").is_empty());
    }
}
