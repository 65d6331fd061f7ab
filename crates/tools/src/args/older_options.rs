//! Turns the options of Apache Kafka 2 and 3 that Kafka 4 has renamed or dropped into those of today.
//!
//! The usage texts do not show them. Options that have no equal today, such as `--zookeeper`, are not here: their tools name them
//! with [`Usage::with_older`](crate::args::usage::Usage::with_older).

use super::Syntax;
use crate::args::usage::Value;

/// What becomes of an option.
#[derive(Clone, Copy)]
enum Fate {
    /// It has a value, and this name today. Where both are given, the new one counts.
    Renamed(&'static str),
    /// It is this command today.
    Command(&'static str),
    /// It had no effect, and neither had its value.
    IgnoredWithValue,
    /// It had no effect.
    Ignored,
}

const SERVERS: Fate = Fate::Renamed("bootstrap-server");

/// The tool, its old option, and what becomes of that.
const OPTIONS: &[(&str, &str, Fate)] = &[
    ("kafka-configs", "force", Fate::Ignored),
    ("kafka-console-consumer", "whitelist", Fate::Renamed("include")),
    ("kafka-console-producer", "broker-list", SERVERS),
    ("kafka-consumer-perf-test", "broker-list", SERVERS),
    ("kafka-consumer-perf-test", "num-fetch-threads", Fate::IgnoredWithValue),
    ("kafka-consumer-perf-test", "threads", Fate::IgnoredWithValue),
    ("kafka-features", "describe", Fate::Command("describe")),
    ("kafka-get-offsets", "broker-list", SERVERS),
    ("kafka-get-offsets", "max-wait-ms", Fate::IgnoredWithValue),
    ("kafka-get-offsets", "offsets", Fate::IgnoredWithValue),
    ("kafka-replica-verification", "topic-white-list", Fate::Renamed("topics-include")),
    ("kafka-streams-application-reset", "bootstrap-servers", SERVERS),
    ("kafka-streams-application-reset", "execute", Fate::Ignored),
    ("kafka-streams-application-reset", "zookeeper", Fate::Ignored),
    ("kafka-topics", "force", Fate::Ignored),
    ("kafka-verifiable-consumer", "broker-list", SERVERS),
    ("kafka-verifiable-producer", "broker-list", SERVERS),
];

/// An option with its value, or another word.
struct Given<'a> {
    name: Option<&'a str>,
    fate: Option<Fate>,
    words: &'a [String],
}

/// The arguments of a tool, as they are written today.
pub(crate) fn rewrite(tool: &str, syntax: Syntax, arguments: &[String]) -> Vec<String> {
    let all = divide(tool, syntax, arguments);
    let mut rewritten = Vec::new();
    for Given { fate, words, .. } in &all {
        match *fate {
            None => rewritten.extend_from_slice(words),
            Some(Fate::Renamed(new)) if all.iter().all(|given| given.name != Some(new)) => {
                let value = words[0].find('=').map_or("", |at| &words[0][at..]);
                rewritten.push(format!("--{new}{value}"));
                rewritten.extend_from_slice(&words[1..]);
            }
            Some(Fate::Command(command)) => rewritten.push(command.to_owned()),
            Some(Fate::Renamed(_) | Fate::IgnoredWithValue | Fate::Ignored) => {}
        }
    }
    rewritten
}

/// Keeps each value with its option, since a value may look like an old option.
fn divide<'a>(tool: &str, syntax: Syntax, mut rest: &'a [String]) -> Vec<Given<'a>> {
    let known = match syntax {
        Syntax::Options(usage) => usage.accepted(),
        // There, a word that looks like an option is never a value.
        Syntax::Commands(_) | Syntax::Words => Vec::new(),
    };
    let mut all = Vec::new();
    while let Some(word) = rest.first() {
        let option = word.strip_prefix("--").or(word.strip_prefix('-'));
        let name = option.and_then(|option| option.split('=').next());
        let fate =
            OPTIONS.iter().find(|(of, old, _)| *of == tool && Some(*old) == name).map(|(.., fate)| *fate);
        let has_value = matches!(fate, Some(Fate::Renamed(_) | Fate::IgnoredWithValue))
            || known.iter().any(|known| Some(&*known.name) == name && known.value == Value::Required);
        let count = if word == "--" { rest.len() } else { 1 + usize::from(has_value && !word.contains('=')) };
        let (words, after) = rest.split_at(count.min(rest.len()));
        all.push(Given { name, fate, words });
        rest = after;
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(tool: &str, line: &str) -> String {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        rewrite(tool, crate::syntax(tool).unwrap(), &words).join(" ")
    }

    #[test]
    fn an_old_name_gives_way_to_the_new_one() {
        let producer = |line| rewritten("kafka-console-producer", line);
        assert_eq!(producer("--broker-list a:1 --sync"), "--bootstrap-server a:1 --sync");
        assert_eq!(producer("-broker-list=a:1 --sync"), "--bootstrap-server=a:1 --sync");
        assert_eq!(producer("--broker-list a:1 --bootstrap-server b:2"), "--bootstrap-server b:2");
        assert_eq!(producer("--broker-list"), "--bootstrap-server");
        assert_eq!(rewritten("kafka-get-offsets", "--offsets 1 --max-wait-ms=5 --time -1"), "--time -1");
        assert_eq!(
            rewritten("kafka-features", "--bootstrap-server a:1 --describe"),
            "--bootstrap-server a:1 describe"
        );
    }

    #[test]
    fn values_and_the_options_of_other_tools_stay() {
        assert_eq!(rewritten("kafka-topics", "--topic --force --force"), "--topic --force");
        assert_eq!(rewritten("kafka-log-dirs", "--broker-list 1"), "--broker-list 1");
    }

    #[test]
    fn each_new_name_is_in_the_usage_of_its_tool_and_no_old_one() {
        for (tool, old, fate) in OPTIONS {
            let has = |name: &str| match crate::syntax(tool).unwrap() {
                Syntax::Options(usage) => usage.accepted().iter().any(|known| known.name == name),
                Syntax::Commands(commands) => commands.usage().contains(&format!("--{name} ")),
                Syntax::Words => false,
            };
            assert!(!has(old), "{tool} {old}");
            assert!(!matches!(fate, Fate::Renamed(new) if !has(new)), "{tool} {old}");
        }
    }
}
