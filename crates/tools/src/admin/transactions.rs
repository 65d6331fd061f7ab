//! `kafka-transactions`: lists and describes transactions and producers, and finds and aborts hanging
//! transactions.
//!
//! A transaction hangs if it is open in a partition, and its coordinator will not write a marker there. Then
//! read_committed consumers do not get past it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use client::messages::describe_producers_request::TopicRequest;
use client::messages::describe_producers_response::ProducerState;
use client::messages::describe_transactions_response::TransactionState;
use client::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use client::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, InitProducerIdRequest, ListTransactionsRequest,
    ProducerId, TopicName, TransactionalId, WriteTxnMarkersRequest,
};
use client::{Admin, ErrorCode, Target, TopicPartition, TransactionListing};
use jiff::Timestamp;
use protocol::StrBytes;
use serde_json::Value;

use crate::args::argparse::{Command, Commands, ParsedArgs};
use crate::args::jopt::Exit;
use crate::args::option::{Opt, Values};
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::advice;
use crate::output::listing::{JSON_OPTION, Listing};
use crate::output::table::{Shown, Table};

pub(crate) const COMMANDS: Commands = Commands {
    program: "kafka-transactions.sh",
    about: "Inspects transactions and producers. It can also find and abort a hanging transaction: one \
            that is open in a partition although its coordinator will never end it, which blocks \
            read_committed consumers.",
    options: &[
        Opt::HELP.short("-h"),
        Opt::VERSION.short("-v"),
        Opt::COMMAND_CONFIG,
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::JSON,
    ],
    commands: &[
        Command {
            name: "list",
            about: "Print every transactional ID with its state.",
            options: &[
                Opt::text(
                    "duration-filter",
                    "MS",
                    "Only transactions that have been running for longer than this.",
                ),
                Opt::text("transactional-id-pattern", "REGEX", "Only the IDs that match."),
            ],
        },
        Command {
            name: "describe",
            about: "Print what the coordinator knows about one transactional ID.",
            options: &[Opt::text("transactional-id", "ID", "The transactional ID.").required()],
        },
        Command {
            name: "describe-producers",
            about: "Print the idempotent and transactional producers that a partition knows.",
            options: &[
                Opt::text("broker-id", "ID", "Ask this replica instead of the leader."),
                Opt::text("topic", "NAME", "The topic.").required().values(Values::Topics),
                Opt::text("partition", "N", "The partition.").required(),
            ],
        },
        Command {
            name: "abort",
            about: "Write an abort marker to one partition. Identify the transaction by --start-offset, or by \
                    the producer ID and both epochs.",
            options: &[
                Opt::text("topic", "NAME", "The topic.").required().values(Values::Topics),
                Opt::text("partition", "N", "The partition.").required(),
                Opt::text(
                    "start-offset",
                    "OFFSET",
                    "The first offset of the transaction, which find-hanging prints.",
                ),
                Opt::text(
                    "producer-id",
                    "ID",
                    "The producer, for brokers before Kafka 3.0, which cannot look up --start-offset.",
                ),
                Opt::text("producer-epoch", "EPOCH", "With --producer-id: the epoch of the producer."),
                Opt::text("coordinator-epoch", "EPOCH", "With --producer-id: the epoch of its coordinator."),
            ],
        },
        Command {
            name: "find-hanging",
            about: "Search for hanging transactions. Needs --topic or --broker-id.",
            options: &[
                Opt::text("broker-id", "ID", "Search the replicas on this broker."),
                Opt::text(
                    "max-transaction-timeout",
                    "MINUTES",
                    "Ignore producers that have written within this time. The default is 15.",
                ),
                Opt::text("topic", "NAME", "Search this topic.").values(Values::Topics),
                Opt::text("partition", "N", "Search only this partition of --topic."),
            ],
        },
        Command {
            name: "forceTerminateTransaction",
            about: "Fence the producer of a transactional ID, which aborts its open transaction.",
            options: &[Opt::text("transactionalId", "ID", "The transactional ID.").required()],
        },
    ],
    positional: None,
    examples: &[
        "kafka-transactions --bootstrap-server localhost:9092 list",
        "kafka-transactions --bootstrap-server localhost:9092 find-hanging --topic orders",
    ],
};

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let parsed = match COMMANDS.read(arguments) {
        Err(_) if arguments.iter().any(|word| word == "-v" || word == "--version") => {
            return Err(Exit::Output(crate::KAFKA_VERSION.to_owned()));
        }
        parsed => parsed?,
    };
    let servers = parsed.required("--bootstrap-server")?;
    let properties = connect::properties(parsed.value("--command-config"))?;
    let admin = connect::with_addresses(properties, Some(servers), None)?;
    match parsed.command {
        "list" => list(&parsed, &admin).await,
        "describe" => describe(&parsed, &admin).await,
        "describe-producers" => describe_producers(&parsed, &admin).await,
        "abort" => abort(&parsed, &admin).await,
        "find-hanging" => find_hanging(&parsed, &admin).await,
        _ => terminate(parsed.required("--transactionalId")?, &admin).await,
    }
}

fn terse<T>(message: impl std::fmt::Display) -> Result<T, Exit> {
    Err(Exit::Terse(message.to_string()))
}

/// The end of the tool after a call has failed.
fn failed(what: impl std::fmt::Display) -> impl FnOnce(Exception) -> Exit {
    move |error| {
        advice::on(&error);
        let message = error.message();
        Exit::Terse(format!("{what}: {message}. Enable debug logging for additional detail."))
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// The state as Apache Kafka's tools print it.
fn state(name: &str) -> &str {
    if name == "Dead" { "Unknown" } else { name }
}

/// Prints a table. Each column has a tab at its end.
fn print(parsed: &ParsedArgs, columns: Vec<(&str, Vec<Value>)>) {
    let mut table = Table::default();
    for (name, cells) in columns {
        table.column(name, 0, cells.into_iter().map(|value| Shown(shown(&value), value)));
    }
    let mut listing = Listing::new(parsed.has(JSON_OPTION));
    listing.table("", &table, "\t");
    listing.end();
}

/// A value in a table of this tool.
fn shown(value: &Value) -> String {
    match value {
        Value::Null => "None".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(names) => names.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

async fn listed(admin: &Admin, request: &ListTransactionsRequest) -> Thrown<Vec<TransactionListing>> {
    let mut all = Vec::new();
    for node in admin.describe_cluster().await?.nodes {
        let response = admin.call(Target::Node(node.id), request).await?;
        Exception::check(response.error_code, None)?;
        all.extend(response.transaction_states.into_iter().map(|listed| {
            let mut listing = TransactionListing::default();
            listing.coordinator = node.id;
            listing.id = listed.transactional_id.to_string();
            listing.producer_id = listed.producer_id.0;
            listing.state = listed.transaction_state.to_string();
            listing
        }));
    }
    Ok(all)
}

async fn list(parsed: &ParsedArgs, admin: &Admin) -> Result<(), Exit> {
    let duration = parsed.number("--duration-filter")?.unwrap_or(-1);
    let request = ListTransactionsRequest::default()
        .with_duration_filter(duration)
        .with_transactional_id_pattern(parsed.value("--transactional-id-pattern").map(text));
    let all = listed(admin, &request).await.map_err(failed("Failed to list transactions"))?;
    let column = |cell: fn(&TransactionListing) -> Value| all.iter().map(cell).collect();
    let columns = vec![
        ("TransactionalId", column(|listed| listed.id.clone().into())),
        ("Coordinator", column(|listed| listed.coordinator.into())),
        ("ProducerId", column(|listed| listed.producer_id.into())),
        ("TransactionState", column(|listed| state(&listed.state).into())),
    ];
    print(parsed, columns);
    Ok(())
}

/// The state of a transactional id, with the id of its coordinator.
async fn described(id: &str, admin: &Admin) -> Thrown<(i32, TransactionState)> {
    let request =
        DescribeTransactionsRequest::default().with_transactional_ids(vec![TransactionalId(text(id))]);
    let response = admin.client().call_as(Target::Transaction(id), |_| request.clone()).await?;
    let unknown = || Exception::of_code(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND, None);
    let found = response.body.transaction_states.into_iter().next().ok_or_else(unknown)?;
    let message = (found.error_code == ErrorCode::TRANSACTIONAL_ID_NOT_FOUND.code()).then(|| {
        format!(
            "DescribeTransactions request for transactionalId `{id}` failed because the ID could not be found"
        )
    });
    Exception::check(found.error_code, message.as_deref())?;
    Ok((response.node.id, found))
}

fn partitions(transaction: &TransactionState) -> impl Iterator<Item = TopicPartition> + '_ {
    transaction.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| TopicPartition::new(topic.topic.as_str(), *partition))
    })
}

async fn describe(parsed: &ParsedArgs, admin: &Admin) -> Result<(), Exit> {
    let id = parsed.required("--transactional-id")?;
    let what = format!("Failed to describe transaction state of transactional-id `{id}`");
    let (coordinator, found) = described(id, admin).await.map_err(failed(what))?;
    let start = Some(found.transaction_start_time_ms).filter(|start| *start >= 0);
    let now = Timestamp::now().as_millisecond();
    let names: Vec<String> = partitions(&found).map(|partition| partition.to_string()).collect();
    let fields: [(&str, Value); 9] = [
        ("CoordinatorId", coordinator.into()),
        ("TransactionalId", id.into()),
        ("ProducerId", found.producer_id.0.into()),
        ("ProducerEpoch", found.producer_epoch.into()),
        ("TransactionState", state(&found.transaction_state).into()),
        ("TransactionTimeoutMs", found.transaction_timeout_ms.into()),
        ("CurrentTransactionStartTimeMs", start.into()),
        ("TransactionDurationMs", start.map(|start| now - start).into()),
        ("TopicPartitions", names.into()),
    ];
    print(parsed, fields.into_iter().map(|(name, value)| (name, vec![value])).collect());
    Ok(())
}

/// The producers of a partition, as its leader or another broker knows them.
async fn producers(
    partition: &TopicPartition,
    broker: Option<i32>,
    admin: &Admin,
) -> Thrown<Vec<ProducerState>> {
    let topic = TopicRequest::default()
        .with_name(TopicName(text(&partition.topic)))
        .with_partition_indexes(vec![partition.partition]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    let target = broker.map_or(Target::Leader(&partition.topic, partition.partition), Target::Node);
    let response = admin.call(target, &request).await?;
    let found = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let found = found.ok_or_else(|| Exception::of_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None))?;
    Exception::check(found.error_code, found.error_message.as_deref())?;
    Ok(found.active_producers)
}

fn partition(parsed: &ParsedArgs) -> Result<TopicPartition, Exit> {
    Ok(TopicPartition::new(parsed.required("--topic")?, parsed.required_number("--partition")?))
}

async fn describe_producers(parsed: &ParsedArgs, admin: &Admin) -> Result<(), Exit> {
    let broker = parsed.number("--broker-id")?;
    let partition = partition(parsed)?;
    let whom = broker.map_or_else(|| "leader".to_owned(), |id| format!("broker {id}"));
    let what = format!("Failed to describe producers for partition {partition} on {whom}");
    let found = producers(&partition, broker, admin).await.map_err(failed(what))?;
    let column = |cell: fn(&ProducerState) -> Value| found.iter().map(cell).collect();
    let start =
        |producer: &ProducerState| Some(producer.current_txn_start_offset).filter(|start| *start >= 0).into();
    let columns = vec![
        ("ProducerId", column(|producer| producer.producer_id.0.into())),
        ("ProducerEpoch", column(|producer| producer.producer_epoch.into())),
        ("LatestCoordinatorEpoch", column(|producer| producer.coordinator_epoch.into())),
        ("LastSequence", column(|producer| producer.last_sequence.into())),
        ("LastTimestamp", column(|producer| producer.last_timestamp.into())),
        ("CurrentTransactionStartOffset", column(start)),
    ];
    print(parsed, columns);
    Ok(())
}

/// The producer whose open transaction begins at this offset. Those without one have -1 there.
fn began_at(producers: Vec<ProducerState>, start: i64) -> Option<ProducerState> {
    producers.into_iter().find(|producer| start >= 0 && producer.current_txn_start_offset == start)
}

async fn abort(parsed: &ParsedArgs, admin: &Admin) -> Result<(), Exit> {
    let partition = partition(parsed)?;
    let start: Option<i64> = parsed.number("--start-offset")?;
    let producer_id: Option<i64> = parsed.number("--producer-id")?;

    let (producer_id, producer_epoch, coordinator_epoch): (i64, i16, i32) = match (start, producer_id) {
        (Some(start), _) => {
            let what = format!("Failed to validate producer state for partition {partition}");
            let found = producers(&partition, None, admin).await.map_err(failed(what))?;
            let Some(producer) = began_at(found, start) else {
                return terse(format!(
                    "Could not find any open transactions starting at offset {start} on partition {partition}"
                ));
            };
            let epoch = i16::try_from(producer.producer_epoch).unwrap_or(i16::MAX);
            (producer.producer_id.0, epoch, producer.coordinator_epoch)
        }
        (None, Some(producer_id)) => {
            let Some(epoch) = parsed.number("--producer-epoch")? else {
                return terse("Missing required argument --producer-epoch");
            };
            let Some(coordinator_epoch) = parsed.number("--coordinator-epoch")? else {
                return terse("Missing required argument --coordinator-epoch");
            };
            (producer_id, epoch, coordinator_epoch)
        }
        (None, None) => {
            return terse(
                "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or \
                 with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)",
            );
        }
    };

    let name = partition.topic.to_string();
    let partition_indexes = vec![partition.partition];
    let marker = WritableTxnMarker {
        producer_id,
        producer_epoch,
        // No coordinator has written a marker of this producer yet. Every coordinator has this epoch or a
        // later one.
        coordinator_epoch: coordinator_epoch.max(0),
        topics: vec![WritableTxnMarkerTopic { name, partition_indexes }],
        ..WritableTxnMarker::default()
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };

    let written = async {
        let response = admin.call(Target::Leader(&partition.topic, partition.partition), &request).await?;
        let topics = response.markers.iter().flat_map(|marker| &marker.topics);
        let codes = topics.flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
        codes.into_iter().try_for_each(|code| Exception::check(code, None))
    };

    let spec = format!(
        "AbortTransactionSpec(topicPartition={partition}, producerId={producer_id}, producerEpoch={producer_epoch}, \
         coordinatorEpoch={})",
        coordinator_epoch.max(0)
    );
    written.await.map_err(failed(format!("Failed to abort transaction {spec}")))
}

/// A transaction that is open in a partition for longer than transactions can be.
struct Open {
    partition: TopicPartition,
    producer: ProducerState,
}

async fn find_hanging(parsed: &ParsedArgs, admin: &Admin) -> Result<(), Exit> {
    let broker = parsed.number::<i32>("--broker-id")?;
    let topic = parsed.value("--topic");
    if topic.is_none() && broker.is_none() {
        return terse(
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search",
        );
    }
    let partition: Option<i32> = parsed.number("--partition")?;
    if partition.is_some() && topic.is_none() {
        return terse("The --partition argument requires --topic to be provided");
    }

    let limit_ms = i64::from(parsed.number::<i32>("--max-transaction-timeout")?.unwrap_or(15)) * 60_000;
    let partitions = match (topic, partition) {
        (Some(topic), Some(partition)) => vec![TopicPartition::new(topic, partition)],
        _ => searched(topic, broker, admin).await?,
    };

    let now = Timestamp::now().as_millisecond();
    let mut open = Vec::new();
    for partition in partitions {
        let what = format!("Failed to describe producers for partition {partition}");
        for producer in producers(&partition, broker, admin).await.map_err(failed(what))? {
            if producer.current_txn_start_offset >= 0 && now - producer.last_timestamp > limit_ms {
                open.push(Open { partition: partition.clone(), producer });
            }
        }
    }

    let hanging = hanging(open, admin).await?;
    let column = |cell: &dyn Fn(&Open) -> Value| hanging.iter().map(cell).collect();
    let columns = vec![
        ("Topic", column(&|open| open.partition.topic.clone().into())),
        ("Partition", column(&|open| open.partition.partition.into())),
        ("ProducerId", column(&|open| open.producer.producer_id.0.into())),
        ("ProducerEpoch", column(&|open| open.producer.producer_epoch.into())),
        ("CoordinatorEpoch", column(&|open| open.producer.coordinator_epoch.into())),
        ("StartOffset", column(&|open| open.producer.current_txn_start_offset.into())),
        ("LastTimestamp", column(&|open| open.producer.last_timestamp.into())),
        ("Duration(min)", column(&|open| ((now - open.producer.last_timestamp) / 60_000).into())),
    ];
    print(parsed, columns);
    Ok(())
}

/// The partitions of a topic or of all topics, with a replica on this broker.
async fn searched(
    topic: Option<&str>,
    broker: Option<i32>,
    admin: &Admin,
) -> Result<Vec<TopicPartition>, Exit> {
    let topics = admin.list_topics().await.map_err(Exception::from);
    let topics = topics.map_err(failed("Failed to list topics"))?;
    if topic.is_some_and(|topic| topics.iter().all(|known| known.name != topic)) {
        // An empty table would say that nothing hangs.
        let unknown = Exception::of_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None);
        return Err(failed("Failed to describe 1 topics")(unknown));
    }
    let selected = topics.iter().filter(|known| topic.is_none_or(|topic| topic == known.name));
    let all = selected.flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
    let here = all.filter(|(_, partition)| broker.is_none_or(|id| partition.replicas.contains(&id)));
    Ok(here.map(|(topic, partition)| TopicPartition::new(&topic.name, partition.index)).collect())
}

/// Those of these transactions that no coordinator will end.
async fn hanging(open: Vec<Open>, admin: &Admin) -> Result<Vec<Open>, Exit> {
    if open.is_empty() {
        return Ok(open);
    }
    let producers: BTreeSet<i64> = open.iter().map(|open| open.producer.producer_id.0).collect();
    let request = ListTransactionsRequest::default()
        .with_duration_filter(-1)
        .with_producer_id_filters(producers.iter().copied().map(ProducerId).collect());
    let what = format!("Failed to list transactions for {} producers", producers.len());
    let mut expected: BTreeMap<i64, BTreeSet<TopicPartition>> = BTreeMap::new();
    for listed in listed(admin, &request).await.map_err(failed(what))? {
        match described(&listed.id, admin).await {
            Ok((_, found)) => drop(expected.insert(listed.producer_id, partitions(&found).collect())),
            Err(error) if error.is("TransactionalIdNotFoundException") => {}
            Err(error) => return Err(failed("Failed to describe 1 transactions")(error)),
        }
    }
    let is_expected = |open: &Open| {
        expected
            .get(&open.producer.producer_id.0)
            .is_some_and(|partitions| partitions.contains(&open.partition))
    };
    Ok(open.into_iter().filter(|open| !is_expected(open)).collect())
}

/// Ends the open transaction of an id by taking the id over, as a new producer would.
async fn terminate(id: &str, admin: &Admin) -> Result<(), Exit> {
    let config = admin.client().config();
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text(id))))
        .with_transaction_timeout_ms(i32::try_from(config.request_timeout.as_millis()).unwrap_or(i32::MAX))
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let fenced = async {
        let start = Instant::now();
        loop {
            let code = admin.call(Target::Transaction(id), &request).await?.error_code;
            // This code says that the markers are on their way. The transaction is over when it no longer
            // comes.
            if ErrorCode(code) != ErrorCode::CONCURRENT_TRANSACTIONS
                || start.elapsed() >= config.default_api_timeout
            {
                return Exception::check(code, None);
            }
            tokio::time::sleep(config.retry_backoff).await;
        }
    };
    fenced.await.map_err(failed(format!("Failed to force terminate transactionalId `{id}`")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_producer_without_a_transaction_is_never_aborted() {
        let producers =
            || [-1, 7].map(|start| ProducerState::default().with_current_txn_start_offset(start)).to_vec();
        assert!(began_at(producers(), 7).is_some());
        assert!(began_at(producers(), -1).is_none());
    }
}
