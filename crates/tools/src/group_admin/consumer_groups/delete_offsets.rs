//! `kafka-consumer-groups --delete-offsets`: deletes committed offsets.

use client::{Admin, ErrorCode, TopicPartition};

use super::{error, partitions_of};
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;
use crate::output::table::Table;

/// What happened to a partition, or to a topic that was not found.
struct Outcome {
    topic: String,
    partition: Option<i32>,
    result: client::Result<()>,
}

/// Deletes the offsets of a group for these topics, and prints a line for each partition.
pub(crate) async fn delete_offsets(admin: &Admin, group: &str, topics: &[&str]) -> Thrown<()> {
    let mut partitions = Vec::new();
    let mut whole = Vec::new();
    for topic in topics {
        match partitions_of(topic)? {
            Some(named) => partitions.extend(named),
            None => whole.push(*topic),
        }
    }

    let mut outcomes = Vec::new();
    if !whole.is_empty() {
        for (topic, described) in admin.describe_topics(&whole).await? {
            match described {
                Ok(described) => {
                    partitions
                        .extend(described.partitions.iter().map(|p| TopicPartition::new(&*topic, p.index)));
                }
                Err(error) => outcomes.push(Outcome { topic, partition: None, result: Err(error) }),
            }
        }
    }

    let outcome =
        |TopicPartition { topic, partition }, result| Outcome { topic, partition: Some(partition), result };
    let deleted: Vec<Outcome> = match admin.delete_offsets(group, &partitions).await {
        Ok(each) => each.into_iter().map(|(partition, result)| outcome(partition, result)).collect(),
        Err(error) => {
            partitions.into_iter().map(|partition| outcome(partition, Err(error.clone()))).collect()
        }
    };

    report(group, deleted.iter().find_map(|outcome| outcome.result.as_ref().err()));
    outcomes.extend(deleted);
    if outcomes.iter().any(|outcome| outcome.result.is_err()) {
        screen::mark_failed();
    }

    outcomes.sort_by_key(|outcome| format!("{}{}", outcome.topic, outcome.partition.unwrap_or(-1)));
    let mut table = Table::default();
    table.column("TOPIC", 15, outcomes.iter().map(|outcome| &outcome.topic));
    table.column("PARTITION", 10, outcomes.iter().map(|outcome| outcome.partition));
    table.column("STATUS", 15, outcomes.iter().map(|outcome| status(&outcome.result)));
    screen::out_text(&format!("\n{}", table.lines(" ")));
    Ok(())
}

fn status(result: &client::Result<()>) -> String {
    match result {
        Ok(()) => "Successful".to_owned(),
        Err(error) => format!("Error: {}", Exception::from(error.clone())),
    }
}

/// Says how it went as a whole.
fn report(group: &str, first: Option<&client::Error>) {
    let Some(failed) = first else {
        screen::out(format!("Request succeeded for deleting offsets from group {group}."));
        return;
    };
    match failed.code() {
        Some(
            ErrorCode::INVALID_GROUP_ID
            | ErrorCode::GROUP_ID_NOT_FOUND
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::NON_EMPTY_GROUP,
        ) => error(Exception::from(failed.clone()).message()),
        Some(
            ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ) => error("Encountered some partition-level error, see the follow-up details."),
        _ => error(format!("Encountered some unknown error: {failed}")),
    }
}
