//! `kafka-delete-records`: deletes the records before given offsets.

use std::collections::BTreeMap;

use client::{Admin, TopicPartition};
use serde::Deserialize;

use crate::args::jopt::{Exit, Options, Usage};
use crate::args::option::Opt;
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::output::{json, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Advances the log start offset of partitions, which deletes the records before it.",
    options: &[
        Opt::text(
            "offset-json-file",
            "FILE",
            "The first offset to keep in each partition, or -1 to keep nothing: {\"partitions\": \
             [{\"topic\": \"orders\", \"partition\": 0, \"offset\": 42}]}",
        )
        .required(),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &["kafka-delete-records --bootstrap-server localhost:9092 --offset-json-file offsets.json"],
};

const HANDLER: &str = "org.apache.kafka.clients.admin.internals.DeleteRecordsHandler";

/// The file that `--offset-json-file` names.
#[derive(Deserialize)]
struct Before {
    partitions: Vec<BeforeOffset>,
}

#[derive(Deserialize)]
struct BeforeOffset {
    topic: String,
    partition: i32,
    /// The first offset that stays; -1 stands for the end.
    offset: i64,
}

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    options.require(&["bootstrap-server", "offset-json-file"])?;
    let admin = connect::to_brokers(&options)?;
    let before = json::file(options.text("offset-json-file")?)?;
    delete(&admin, offsets(before)?).await;
    Ok(())
}

/// Refuses a partition that occurs twice.
fn offsets(before: Before) -> Thrown<BTreeMap<TopicPartition, i64>> {
    let mut offsets = BTreeMap::new();
    let mut repeated = Vec::new();
    for BeforeOffset { topic, partition, offset } in before.partitions {
        let partition = TopicPartition::new(topic, partition);
        if offsets.insert(partition.clone(), offset).is_some() {
            repeated.push(partition.to_string());
        }
    }
    repeated.dedup();
    if repeated.is_empty() {
        return Ok(offsets);
    }
    let message = format!("Offset json file contains duplicate topic partitions: {}", repeated.join(","));
    Err(Exception::command_failed(message))
}

async fn delete(admin: &Admin, offsets: BTreeMap<TopicPartition, i64>) {
    screen::out("Executing records delete operation");
    let mut results: Vec<_> = admin.delete_records(offsets).await.into_iter().collect();
    hash_order::sort(&mut results, hash_order::DEFAULT, |(partition, _)| partition.clone());
    screen::out("Records delete operation completed:");
    for (partition, result) in results {
        match result {
            Ok(first) => screen::out(format!("partition: {partition}\tlow_watermark: {first}")),
            Err(error) => {
                screen::mark_failed();
                if let Some(code) = error.code() {
                    let message = format!(
                        "[AdminClient clientId=adminclient-1] DeleteRecords request for topic partition {partition} \
                         failed due to an unexpected error {}",
                        code.name()
                    );
                    screen::log_error(message, HANDLER);
                }
                screen::out(format!("partition: {partition}\terror: {}", Exception::from(error)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_partitions_and_invalid_json_are_rejected() {
        let read = |text: &str| json::parse(text).and_then(offsets).map_err(|error| error.message());
        let one = r#"{"topic":"orders","partition":0,"offset":5}"#;
        let expected = BTreeMap::from([(("orders", 0).into(), 5)]);
        assert_eq!(read(&format!(r#"{{"partitions":[{one}]}}"#)).unwrap(), expected);
        let twice = read(&format!(r#"{{"partitions":[{one},{one}]}}"#)).unwrap_err();
        assert_eq!(twice, "Offset json file contains duplicate topic partitions: orders-0");
        assert_eq!(read("nonsense").unwrap_err(), "The input string is not a valid JSON");
        assert_eq!(read(r#"{"version":2}"#).unwrap_err(), "Not supported version field value 2");
    }
}
