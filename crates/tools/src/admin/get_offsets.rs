//! `kafka-get-offsets`: the offsets of partitions at a time.

use client::{OffsetAt, TopicPartition};
use serde_json::json;

use crate::args::jopt::{Exit, Options, Usage, parts};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::args::topic_filter::{TopicFilter, is_internal};
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::{advice, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Prints TOPIC:PARTITION:OFFSET for each selected partition. By default, that is the end \
            offset of every partition.",
    options: &[
        Opt::text("topic", "REGEX", "Only the topics whose names match.").values(Values::Topics),
        Opt::text("partitions", "N,...", "Only these partitions."),
        Opt::text(
            "topic-partitions",
            "REGEX[:RANGE],...",
            "Instead of --topic and --partitions: a list of topic patterns, each with an optional \
             partition, such as 3, or a range that excludes its end, such as 0-3, 2- or -3.",
        ),
        Opt::flag("exclude-internal-topics", "Skip Kafka's own topics, such as __consumer_offsets."),
        Opt::text(
            "time",
            "TIME",
            "Which offset to print: latest (-1), earliest (-2), max-timestamp (-3), earliest-local \
             (-4), latest-tiered (-5), or the first at or after a Unix time in milliseconds. Partitions \
             without such an offset are omitted.",
        )
        .default("latest")
        .values(Values::Suggestions(&[
            "earliest",
            "latest",
            "max-timestamp",
            "earliest-local",
            "latest-tiered",
        ])),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
        Opt::rewritten("broker-list", Arity::One, Rewrite::Option("bootstrap-server")),
        Opt::rewritten("max-wait-ms", Arity::One, Rewrite::Nothing),
        Opt::rewritten("offsets", Arity::One, Rewrite::Nothing),
    ],
    examples: &[
        "kafka-get-offsets --bootstrap-server localhost:9092 --topic orders --time earliest",
        "kafka-get-offsets --bootstrap-server localhost:9092 --topic-partitions orders:0-2,payments",
    ],
};

const NO_TIME: &str = "Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or \
                       latest-tiered, or a specified long format timestamp";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let report = |exception: Exception| {
        screen::err(format!("Error occurred: {}", exception.message()));
        if !exception.is("TerseException") {
            advice::on(&exception);
            screen::err(exception.trace());
        }
    };
    act(arguments).await.map_err(|exit| exit.reported(report))
}

async fn act(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments).map_err(|exit| match exit {
        Exit::Thrown(exception) => Exception::terse(exception.message()).into(),
        other => other,
    })?;
    options.require(&["bootstrap-server"])?;
    let servers = options.text("bootstrap-server")?;
    connect::check_servers(servers)?;
    if options.has("topic-partitions") && (options.has("topic") || options.has("partitions")) {
        return Err(Exception::terse("--topic-partitions cannot be used with --topic or --partitions").into());
    }
    let at = offset_at(options.text("time")?)?;
    let rules: Vec<Rule> = match options.value("topic-partitions")? {
        Some(list) => parts(list).map(Rule::new).collect::<Thrown<_>>()?,
        None => {
            let pattern = options.value("topic")?.unwrap_or(".*");
            vec![Rule::of(pattern, Partitions::Some(partitions(options.text("partitions")?)?))?]
        }
    };
    Ok(print_offsets(&options, &rules, at).await?)
}

/// Reads `--time`.
fn offset_at(text: &str) -> Thrown<OffsetAt> {
    Ok(match text {
        "latest" | "-1" => OffsetAt::Latest,
        "earliest" | "-2" => OffsetAt::Earliest,
        "max-timestamp" | "-3" => OffsetAt::MaxTimestamp,
        "earliest-local" | "-4" => OffsetAt::EarliestLocal,
        "latest-tiered" | "-5" => OffsetAt::LatestTiered,
        _ => {
            let time = text
                .parse()
                .map_err(|_| Exception::terse(format!("Malformed time argument {text}. {NO_TIME}")));
            OffsetAt::Time(time?)
        }
    })
}

/// Reads `--partitions`.
fn partitions(text: &str) -> Thrown<Vec<i32>> {
    let numbers = parts(text).filter(|_| !text.is_empty()).map(str::parse);
    numbers.collect::<Result<_, _>>().map_err(|_| {
        Exception::terse(format!(
            "--partitions expects a comma separated list of numeric partition ids, but received: {text}"
        ))
    })
}

/// Partitions of some topics, such as `orders:0-3`.
#[derive(Debug)]
struct Rule {
    /// The topics as they were written.
    pattern: String,
    topics: TopicFilter,
    partitions: Partitions,
}

#[derive(Debug)]
enum Partitions {
    /// These, or all if there is none.
    Some(Vec<i32>),
    /// From the first on, and before the second.
    Range(i32, i32),
}

impl Partitions {
    /// The partitions that must exist. Those between the ends of a range then exist too.
    fn named(&self) -> Vec<i32> {
        match *self {
            Self::Some(ref all) => all.clone(),
            Self::Range(first, end) if end == i32::MAX || end <= first => vec![first],
            Self::Range(_, end) => vec![end - 1],
        }
    }
}

impl Rule {
    fn new(text: &str) -> Thrown<Self> {
        let invalid = || {
            let rule = Exception::terse(format!("Invalid rule specification: {text}"));
            Exception::runtime(rule.to_string())
        };
        let number = |text: &str, otherwise: i32| {
            if text.is_empty() { Ok(otherwise) } else { text.parse().map_err(|_| invalid()) }
        };
        let (topics, partitions) = text.split_once(':').unwrap_or((text, ""));
        let partitions = match partitions.split_once('-') {
            Some((first, end)) => Partitions::Range(number(first, 0)?, number(end, i32::MAX)?),
            None if partitions.is_empty() => Partitions::Some(Vec::new()),
            None => Partitions::Some(vec![number(partitions, 0)?]),
        };
        Self::of(if topics.is_empty() { ".*" } else { topics }, partitions)
    }

    fn of(pattern: &str, partitions: Partitions) -> Thrown<Self> {
        Ok(Self { pattern: pattern.to_owned(), topics: TopicFilter::new(pattern)?, partitions })
    }

    /// What the rule asks for that is not among the `existing` partitions, as `TOPIC` or `TOPIC:PARTITION`.
    ///
    /// Each topic of a plain list must have all the partitions. For an expression, any topic that matches may.
    fn missing(&self, existing: &[TopicPartition]) -> Vec<String> {
        let is_plain = self.pattern.chars().all(|c| c.is_ascii_alphanumeric() || "._-,| ".contains(c));
        let names = self.pattern.split(|c| is_plain && ",|".contains(c)).map(str::trim);

        let mut missing = Vec::new();
        for name in names.filter(|name| !name.is_empty()) {
            let Ok(topics) = TopicFilter::new(name) else { continue };
            let of_topics = existing.iter().filter(|partition| topics.fits(&partition.topic));
            let Some(last) = of_topics.map(|partition| partition.partition).max() else {
                missing.push(name.to_owned());
                continue;
            };

            let absent = self.partitions.named().into_iter().filter(|index| !(0..=last).contains(index));
            missing.extend(absent.map(|index| format!("{name}:{index}")));
        }
        missing
    }

    fn fits(&self, topic: &str, partition: i32) -> bool {
        let fits = match &self.partitions {
            Partitions::Some(all) => all.is_empty() || all.contains(&partition),
            Partitions::Range(first, end) => (*first..*end).contains(&partition),
        };
        fits && self.topics.fits(topic)
    }
}

async fn print_offsets(options: &Options, rules: &[Rule], at: OffsetAt) -> Thrown<()> {
    let admin = connect::to_brokers(options)?;

    let with_internal = !options.has("exclude-internal-topics");
    let topics = admin.list_topics().await?;
    let existing = topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| (&*topic.name, p.index)));
    let existing: Vec<TopicPartition> = existing.map(TopicPartition::from).collect();
    let allowed = existing.iter().filter(|p| with_internal || !is_internal(&p.topic));
    let selected = allowed.filter(|p| rules.iter().any(|rule| rule.fits(&p.topic, p.partition)));
    let selected: Vec<TopicPartition> = selected.cloned().collect();
    if selected.is_empty() {
        return Err(Exception::terse("Could not match any topic-partitions with the specified filters"));
    }

    for missing in rules.iter().flat_map(|rule| rule.missing(&existing)) {
        screen::mark_failed();
        screen::err(format!("Error occurred: Could not match any topic-partitions with {missing}"));
    }

    let mut all: Vec<(String, TopicPartition, i64)> = Vec::new();
    for (partition, found) in admin.list_offsets(selected.into_iter().map(|p| (p, at))).await {
        match found {
            Ok(found) => {
                if let Some(offset) = found.offset {
                    all.push((partition.to_string(), partition, offset));
                }
            }
            Err(error) => {
                screen::mark_failed();
                screen::err(format!(
                    "Skip getting offsets for topic-partition {partition} due to error: {}",
                    Exception::from(error)
                ));
            }
        }
    }
    all.sort_unstable();

    let mut listing = Listing::new(options.has(JSON));
    for (_, TopicPartition { topic, partition }, offset) in all {
        listing.add(
            format!("{topic}:{partition}:{offset}"),
            || json!({"topic": topic, "partition": partition, "offset": offset}),
        );
    }
    listing.end();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_partitions_rule_selects_an_index_or_a_half_open_range() {
        let fits = |rule: &str| {
            let rule = Rule::new(rule).unwrap();
            (0..6).filter(|partition| rule.fits("one", *partition)).collect::<Vec<_>>()
        };
        assert_eq!(fits("one:2"), [2]);
        assert_eq!(fits("o.*:1-3"), [1, 2]);
        assert_eq!(fits(":4-"), [4, 5]);
        assert_eq!(fits("one:-2"), [0, 1]);
        assert_eq!(fits("two"), [0; 0]);
        assert!(Rule::new("one:x").is_err());
    }

    #[test]
    fn each_topic_and_partition_that_a_rule_names_must_exist() {
        let existing = [("one", 0), ("two", 0), ("two", 1)].map(TopicPartition::from);
        let missing = |rule: &str| Rule::new(rule).unwrap().missing(&existing).join(" ");
        for complete in ["one", "two:1", "two:0-2", "two:1-", ":1", "one|two", "(one|six)"] {
            assert_eq!(missing(complete), "", "{complete}");
        }

        let incomplete = ["one:1", "two:0-3", "two:2-", ":2", "one|six", "one|two:1", "s.*"];
        assert_eq!(incomplete.map(missing), ["one:1", "two:2", "two:2", ".*:2", "six", "one:1", "s.*"]);
    }
}
