//! `kafka-leader-election`: triggers a preferred or an unclean leader election.

use client::{Admin, Election, ErrorCode, TopicPartition};
use serde::Deserialize;

use crate::args::jopt::{Exit, Options, Usage};
use crate::args::option::{Opt, Values};
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::output::{json, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Asks the controller to elect partition leaders. Select the partitions with one of --topic, \
            --all-topic-partitions and --path-to-json-file.",
    options: &[
        Opt::text(
            "election-type",
            "TYPE",
            "A preferred election makes the first replica the leader if it is in sync. An unclean one \
             gives a leaderless partition any live replica, and can lose records.",
        )
        .required()
        .values(Values::Choices(&["PREFERRED", "UNCLEAN"])),
        Opt::text("topic", "NAME", "The topic of --partition.").values(Values::Topics),
        Opt::int("partition", "N", "One partition of --topic."),
        Opt::flag("all-topic-partitions", "Every partition that needs this election."),
        Opt::text(
            "path-to-json-file",
            "FILE",
            "The partitions in a file: {\"partitions\": [{\"topic\": \"orders\", \"partition\": 0}]}",
        ),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.newer_name_of("admin.config"),
        Opt::text("admin.config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-leader-election --bootstrap-server localhost:9092 --election-type preferred \
         --all-topic-partitions",
        "kafka-leader-election --bootstrap-server localhost:9092 --election-type unclean --topic \
         orders --partition 0",
    ],
};

/// How long the tool waits, unless a properties file says otherwise.
const ELECTION_TIMEOUT_MS: &str = "30000";

/// The file that `--path-to-json-file` names.
#[derive(Deserialize)]
struct Chosen {
    partitions: Vec<ChosenPartition>,
}

#[derive(Deserialize)]
struct ChosenPartition {
    topic: String,
    partition: i32,
}

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    check(&options)?;
    let election = election(options.text("election-type")?)?;
    let partitions = partitions(&options)?;
    let mut properties = connect::properties(options.value("admin.config")?)?;
    properties.entry("default.api.timeout.ms".to_owned()).or_insert_with(|| ELECTION_TIMEOUT_MS.to_owned());
    let admin = connect::with_addresses(properties, Some(options.text("bootstrap-server")?), None)?;
    elect(&admin, election, partitions.as_deref()).await
}

/// Checks that the options fit together.
fn check(options: &Options) -> Thrown<()> {
    let reject = |message: String| Err(Exception::command_failed(message));
    let missing = ["bootstrap-server", "election-type"].into_iter().filter(|name| !options.has(name));
    let missing: Vec<&str> = missing.collect();
    if !missing.is_empty() {
        return reject(format!("Missing required option(s): {}", missing.join(", ")));
    }
    let selectors = ["topic", "all-topic-partitions", "path-to-json-file"];
    if options.count(&selectors) != 1 {
        let selectors = selectors.join(", ");
        return reject(format!("One and only one of the following options is required: {selectors}"));
    }
    match (options.has("topic"), options.has("partition")) {
        (true, false) => reject("Missing required option(s): partition".to_owned()),
        (false, true) => reject("Option partition is only allowed if topic is used".to_owned()),
        _ => Ok(()),
    }
}

fn election(name: &str) -> Thrown<Election> {
    match name.to_lowercase().as_str() {
        "preferred" => Ok(Election::Preferred),
        "unclean" => Ok(Election::Unclean),
        _ => Err(Exception::conversion("election-type", name)),
    }
}

/// The partitions that are chosen; `None`: all that need an election.
fn partitions(options: &Options) -> Thrown<Option<Vec<TopicPartition>>> {
    if let (Some(topic), Some(partition)) = (options.value("topic")?, options.number("partition")?) {
        return Ok(Some(vec![TopicPartition::new(topic, partition)]));
    }
    let Some(path) = options.value("path-to-json-file")? else { return Ok(None) };
    let chosen: Chosen = json::file(path)?;
    let partitions = chosen.partitions.into_iter().map(|p| TopicPartition::new(p.topic, p.partition));
    let mut partitions: Vec<TopicPartition> = partitions.collect();
    partitions.sort_unstable();
    if let Some(repeated) = partitions.windows(2).find(|pair| pair[0] == pair[1]) {
        let message = format!("Replica election data contains duplicate partitions: [{}]", repeated[0]);
        return Err(Exception::operation(message));
    }
    Ok(Some(partitions))
}

async fn elect(admin: &Admin, election: Election, partitions: Option<&[TopicPartition]>) -> Result<(), Exit> {
    let results = admin.elect_leaders(election, partitions).await?;
    let mut results: Vec<_> = results.into_iter().collect();
    hash_order::sort(&mut results, hash_order::DEFAULT, |(partition, _)| partition.clone());

    let name = if election == Election::Preferred { "PREFERRED" } else { "UNCLEAN" };
    let mut elected = Vec::new();
    let mut unchanged = Vec::new();
    let mut failed = Vec::new();
    for (partition, result) in results {
        match result {
            Ok(()) => elected.push(partition.to_string()),
            Err(error) if error.code() == Some(ErrorCode::ELECTION_NOT_NEEDED) => {
                unchanged.push(partition.to_string());
            }
            Err(error) => failed.push((partition, Exception::from(error))),
        }
    }

    if !elected.is_empty() {
        let partitions = elected.join(", ");
        screen::out(format!("Successfully completed leader election ({name}) for partitions {partitions}"));
    }
    if !unchanged.is_empty() {
        screen::out(format!("Valid replica already elected for partitions {}", unchanged.join(", ")));
    }

    if failed.is_empty() {
        return Ok(());
    }

    for (partition, error) in &failed {
        screen::out(format!("Error completing leader election ({name}) for partition: {partition}: {error}"));
    }

    let failure = Exception::command_failed(format!("{} replica(s) could not be elected", failed.len()));
    screen::err(failure.message());
    screen::err(&failure);
    for (_, error) in &failed {
        screen::err(format!("\tSuppressed: {error}"));
    }
    Err(Exit::Failed)
}
