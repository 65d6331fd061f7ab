//! `kafka-leader-election`: triggers a preferred or an unclean leader election.

use client::{Admin, Election, ErrorCode, TopicPartition};
use serde::Deserialize;

use crate::args::jopt::{Exit, Options};
use crate::args::newer_options;
use crate::args::usage::Usage;
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::output::{json, screen};

pub(crate) const USAGE: Usage = Usage::new(include_str!("../../usage/kafka-leader-election.txt"))
    .with_newer(newer_options::LEADER_ELECTION);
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
    let refuse = |message: String| Err(Exception::command_failed(message));
    let missing = ["bootstrap-server", "election-type"].into_iter().filter(|name| !options.has(name));
    let missing: Vec<&str> = missing.collect();
    if !missing.is_empty() {
        return refuse(format!("Missing required option(s): {}", missing.join(", ")));
    }
    let places = ["topic", "all-topic-partitions", "path-to-json-file"];
    if options.count(&places) != 1 {
        let places = places.join(", ");
        return refuse(format!("One and only one of the following options is required: {places}"));
    }
    match (options.has("topic"), options.has("partition")) {
        (true, false) => refuse("Missing required option(s): partition".to_owned()),
        (false, true) => refuse("Option partition is only allowed if topic is used".to_owned()),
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
    let (mut elected, mut unchanged, mut failed) = (Vec::new(), Vec::new(), Vec::new());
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
