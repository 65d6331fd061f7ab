//! `kafka-verifiable-consumer`: consumes a topic in a group, and prints each event as JSON.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{Consumer, Received, TopicPartition};

use crate::args::argparse::{Commands, ParsedArgs};
use crate::args::jopt::{Exit, exit_with};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::java::exception::{Exception, Thrown};
use crate::output::events::{self, text_or_null};
use crate::output::json::{array, text};
use crate::output::screen;
use crate::{connect, signals};

pub(crate) const COMMANDS: Commands = Commands {
    program: "verifiable-consumer",
    about: "Reads a topic in a consumer group, for system tests. It prints one line of JSON for each \
            assignment, batch of records and commit.",
    options: &[
        Opt::HELP.short("-h"),
        Opt::text("topic", "NAME", "The topic to read.").required().values(Values::Topics),
        Opt::text("group-protocol", "NAME", "The rebalance protocol, which is classic by default.")
            .values(Values::Choices(&["classic", "consumer"])),
        Opt::text(
            "group-remote-assignor",
            "NAME",
            "With the consumer protocol: the assignor that the broker should use.",
        ),
        Opt::text("group-id", "ID", "The group to join.").required().values(Values::Groups),
        Opt::text("group-instance-id", "ID", "Join as a static member with this ID."),
        Opt::text("max-messages", "N", "Exit after this many records. By default, run until interrupted."),
        Opt::text("session-timeout", "MS", "With the classic protocol: sets session.timeout.ms."),
        Opt::flag("verbose", "Also print each record."),
        Opt::flag("enable-autocommit", "Commit in the background, instead of after each poll."),
        Opt::text("reset-policy", "POLICY", "Sets auto.offset.reset, which is earliest by default.")
            .values(Values::Choices(&["earliest", "latest", "none"])),
        Opt::text(
            "assignment-strategy",
            "CLASS",
            "With the classic protocol: one of Kafka's built-in assignors. The default is \
             org.apache.kafka.clients.consumer.RangeAssignor.",
        ),
        Opt::text(
            "close-timeout",
            "MS",
            "How long to try to commit and leave the group on exit. The default is 30000.",
        )
        .newer(),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.newer_name_of("consumer.config"),
        Opt::text("consumer.config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::rewritten("broker-list", Arity::One, Rewrite::Option("bootstrap-server")),
    ],
    commands: &[],
    positional: None,
    examples: &["kafka-verifiable-consumer --bootstrap-server localhost:9092 --topic orders --group-id \
                 checker --max-messages 10 --verbose"],
};

const CLASS: &str = "org.apache.kafka.tools.VerifiableConsumer";
/// A change of the assignment is seen so soon, even without a record.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// How long the consumer may take to close, if the arguments do not say it.
const CLOSE_MS: u32 = 30_000;

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    if arguments.is_empty() {
        return Err(Exit::Output(COMMANDS.help()));
    }

    let mut task = Task::new(arguments).map_err(Exit::failing_help)?;
    events::print("startup_complete", &[]);

    let code = tokio::select! {
            ended = task.consume() => {
                if let Err(exception) = ended {
                    screen::mark_failed();
    screen::log_error("Error during processing, terminating consumer process: ", CLASS);
                    screen::err(exception);
                }
                0
            }
            code = signals::end() => code,
        };

    let owned = std::mem::take(&mut task.owned);
    // Like Apache Kafka's consumer, it gives up without an error when the time is over.
    if let Ok(Err(error)) = tokio::time::timeout(task.close_timeout, task.consumer.close()).await {
        screen::mark_failed();
        screen::log_error("The last offsets could not be committed", CLASS);
        screen::err(Exception::from(error));
    }

    if !owned.is_empty() {
        events::print("partitions_revoked", &[("partitions", partitions(&owned))]);
    }
    events::print("shutdown_complete", &[]);
    exit_with(code)
}

/// What the arguments ask for, and how far it is.
struct Task {
    consumer: Consumer,
    /// `None`: until the tool is ended.
    limit: Option<usize>,
    commits_itself: bool,
    is_verbose: bool,
    close_timeout: Duration,
    count: usize,
    owned: BTreeSet<TopicPartition>,
}

impl Task {
    fn new(arguments: &[String]) -> Result<Self, Exit> {
        let parsed = COMMANDS.read(arguments)?;
        parsed.required("--topic")?;
        parsed.required("--group-id")?;
        let limit = parsed.value("--max-messages").map(|_| parsed.required_number::<i32>("--max-messages"));
        parsed.required("--bootstrap-server")?;
        let close_ms = parsed.number("--close-timeout")?.unwrap_or(CLOSE_MS);
        let client = connect::connect(&properties(&parsed)?)?;
        let mut consumer = client.consumer()?;
        consumer.subscribe([parsed.required("--topic")?])?;
        Ok(Self {
            consumer,
            limit: limit.transpose()?.and_then(|limit| usize::try_from(limit).ok()),
            commits_itself: parsed.has("--enable-autocommit"),
            is_verbose: parsed.has("--verbose"),
            close_timeout: Duration::from_millis(close_ms.into()),
            count: 0,
            owned: BTreeSet::new(),
        })
    }

    async fn consume(&mut self) -> Thrown<()> {
        while self.limit.is_none_or(|limit| self.count < limit) {
            let records = self.consumer.poll(POLL_TIMEOUT).await?;
            self.follow_assignment();
            if records.is_empty() {
                continue;
            }
            let offsets = self.received(records);
            if !self.commits_itself {
                let done = self.consumer.commit_offsets(offsets.clone()).await;
                committed(&offsets, done.map_err(Exception::from));
            }
        }
        Ok(())
    }

    /// Tells which partitions have come and gone.
    fn follow_assignment(&mut self) {
        let new: BTreeSet<TopicPartition> = self.consumer.assignment().cloned().collect();
        if new == self.owned {
            return;
        }
        let old = std::mem::replace(&mut self.owned, new);
        if !old.is_empty() {
            events::print("partitions_revoked", &[("partitions", partitions(&old))]);
        }
        events::print("partitions_assigned", &[("partitions", partitions(&self.owned))]);
    }

    /// Tells of records. Returns the offsets to commit.
    fn received(&mut self, records: Vec<Received>) -> Vec<(TopicPartition, i64)> {
        let total = records.len();
        let mut parts = Vec::new();
        let mut offsets = Vec::new();
        let by_partition = records.chunk_by(|a, b| (&a.topic, a.partition) == (&b.topic, b.partition));

        for records in by_partition {
            let left = self.limit.map_or(usize::MAX, |limit| limit - self.count);
            let records = &records[..records.len().min(left)];
            let [first, ..] = records else { break };
            let last = &records[records.len() - 1];
            if self.is_verbose {
                records.iter().for_each(print_record);
            }

            parts.push(format!(
                "{{\"topic\":{},\"partition\":{},\"count\":{},\"minOffset\":{},\"maxOffset\":{}}}",
                text(&first.topic),
                first.partition,
                records.len(),
                first.offset,
                last.offset
            ));
            offsets.push((TopicPartition::new(&*first.topic, first.partition), last.offset + 1));
            self.count += records.len();
        }

        events::print("records_consumed", &[("count", total.to_string()), ("partitions", array(parts))]);
        offsets
    }
}

fn properties(parsed: &ParsedArgs) -> Result<connect::Properties, Exit> {
    let mut properties = connect::properties(parsed.value("--consumer.config"))?;
    let mut set = |key: &str, value: &str| properties.insert(key.to_owned(), value.to_owned());
    let protocol = parsed.value("--group-protocol").unwrap_or("classic").to_lowercase();
    if protocol == "consumer" {
        set("group.protocol", &protocol);
        set("group.remote.assignor", parsed.value("--group-remote-assignor").unwrap_or_default());
    } else {
        let range = "org.apache.kafka.clients.consumer.RangeAssignor";
        set("partition.assignment.strategy", parsed.value("--assignment-strategy").unwrap_or(range));
    }
    if let Some(id) = parsed.value("--group-instance-id") {
        set("group.instance.id", id);
    }
    set("bootstrap.servers", parsed.required("--bootstrap-server")?);
    set("group.id", parsed.required("--group-id")?);
    set("enable.auto.commit", if parsed.has("--enable-autocommit") { "true" } else { "false" });
    set("auto.offset.reset", parsed.value("--reset-policy").unwrap_or("earliest"));
    if parsed.has("--session-timeout") {
        set("session.timeout.ms", &parsed.required_number::<i32>("--session-timeout")?.to_string());
    }
    Ok(properties)
}

fn print_record(record: &Received) {
    let fields = [
        ("key", text_or_null(record.key.as_deref())),
        ("value", text_or_null(record.value.as_deref())),
        ("topic", text(&record.topic)),
        ("partition", record.partition.to_string()),
        ("offset", record.offset.to_string()),
    ];
    events::print("record_data", &fields);
}

fn committed(offsets: &[(TopicPartition, i64)], done: Thrown<()>) {
    let list = offsets.iter().map(|(TopicPartition { topic, partition }, offset)| {
        format!("{{\"topic\":{},\"partition\":{partition},\"offset\":{offset}}}", text(topic))
    });
    let mut fields = vec![("offsets", array(list)), ("success", done.is_ok().to_string())];
    if let Err(exception) = done {
        fields.insert(1, ("error", text(&exception.message())));
    }
    events::print("offsets_committed", &fields);
}

fn partitions(partitions: &BTreeSet<TopicPartition>) -> String {
    let all = partitions.iter().map(|TopicPartition { topic, partition }| {
        format!("{{\"topic\":{},\"partition\":{partition}}}", text(topic))
    });
    array(all)
}
