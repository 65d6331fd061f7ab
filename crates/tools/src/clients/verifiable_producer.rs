//! `kafka-verifiable-producer`: produces 0, 1, 2 and so on, and prints the result of each record as JSON.

use std::time::{Duration, Instant};

use client::{Delivery, Producer, Record};
use futures_util::FutureExt;
use jiff::Timestamp;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::args::argparse::Commands;
use crate::args::jopt::{Exit, exit_with};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::java::exception::Exception;
use crate::java::numbers::double;
use crate::output::events::{self, text_or_null};
use crate::output::json::text;
use crate::output::screen;
use crate::{connect, signals};

pub(crate) const COMMANDS: Commands = Commands {
    program: "verifiable-producer",
    about: "Sends the values 0, 1, 2 and so on, for system tests. It prints one line of JSON for each \
            record that is acknowledged or fails. It does not retry, unless --command-config sets \
            retries.",
    options: &[
        Opt::HELP.short("-h"),
        Opt::text("topic", "NAME", "The topic to write to.").required().values(Values::Topics),
        Opt::text("max-messages", "N", "Exit after this many records. By default, run until interrupted."),
        Opt::text("throughput", "N", "Records per second. By default there is no limit."),
        Opt::text("acks", "ACKS", "Sets acks. The default is -1, which waits for all in-sync replicas.")
            .values(Values::Choices(&["-1", "0", "1"])),
        Opt::text(
            "message-create-time",
            "MS",
            "Let the timestamps of the records start at this Unix time, instead of now.",
        ),
        Opt::text("value-prefix", "N", "Put this integer and a dot before each value."),
        Opt::text(
            "repeating-keys",
            "N",
            "Cycle through the keys from 0 to N - 1, instead of sending null keys.",
        ),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.newer_name_of("producer.config"),
        Opt::text("producer.config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::rewritten("broker-list", Arity::One, Rewrite::Option("bootstrap-server")),
    ],
    commands: &[],
    positional: None,
    examples: &[
        "kafka-verifiable-producer --bootstrap-server localhost:9092 --topic orders --max-messages 10",
    ],
};

/// Records whose results are not printed yet. Sending is faster than printing, and the tool only ends after
/// the last one.
const MAX_PENDING_RECORDS: usize = 10_000;

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    if arguments.is_empty() {
        return Err(Exit::Output(COMMANDS.help()));
    }

    let task = Task::new(arguments).map_err(Exit::failing_help)?;
    let start = Instant::now();
    let (results, sent) = mpsc::channel(MAX_PENDING_RECORDS);
    // Printing blocks while the reader is slow, which must not hold up the producer's requests.
    let telling = tokio::task::spawn_blocking(|| Handle::current().block_on(print_results(sent)));

    let mut count = 0;
    let code = tokio::select! {
        () = task.send(&results, &mut count) => 0,
        code = signals::end() => code,
    };

    drop(results);
    // The results are printed one by one.
    let _ = task.producer.flush().await;
    // Only a panic has no number.
    let acked = telling.await.unwrap_or_default();

    events::print("shutdown_complete", &[]);
    let speed = acked as f64 / start.elapsed().as_secs_f64();
    events::print(
        "tool_data",
        &[
            ("sent", count.to_string()),
            ("acked", acked.to_string()),
            ("target_throughput", task.throughput.to_string()),
            ("avg_throughput", double(speed)),
        ],
    );
    exit_with(code)
}

/// What the arguments ask for.
struct Task {
    producer: Producer,
    topic: String,
    /// `None`: until the tool is ended.
    limit: Option<u64>,
    /// Records a second; negative: as many as possible.
    throughput: i32,
    prefix: Option<i32>,
    /// The number of different keys.
    keys: Option<u64>,
    /// The timestamp of the first record.
    created_at: Option<i64>,
}

/// A record on its way.
struct Sent {
    key: Option<String>,
    value: String,
    topic: String,
    delivery: client::Result<Delivery>,
}

impl Task {
    fn new(arguments: &[String]) -> Result<Self, Exit> {
        let parsed = COMMANDS.read(arguments)?;
        let topic = parsed.required("--topic")?.to_owned();
        let acks = parsed.number::<i32>("--acks")?.unwrap_or(-1);
        if !(-1..=1).contains(&acks) {
            return Err(parsed.usage_failure(&format!(
                "argument --acks: invalid choice: '{acks}' (choose from {{0,1,-1}})"
            )));
        }

        let servers = parsed.required("--bootstrap-server")?;
        let mut properties = connect::Properties::new();
        properties.insert("acks".to_owned(), acks.to_string());
        // Apache Kafka's tool repeats nothing, so it needs no producer id.
        properties.insert("retries".to_owned(), "0".to_owned());
        properties.extend(connect::properties(parsed.value("--producer.config"))?);
        properties.insert("bootstrap.servers".to_owned(), servers.to_owned());

        let limit = parsed.number::<i32>("--max-messages")?.unwrap_or(-1);
        let created_at: i64 = parsed.number("--message-create-time")?.unwrap_or(-1);
        Ok(Self {
            throughput: parsed.number::<i32>("--throughput")?.unwrap_or(-1),
            prefix: parsed.number("--value-prefix")?,
            keys: parsed.number::<i32>("--repeating-keys")?.and_then(|keys| u64::try_from(keys).ok()),
            limit: u64::try_from(limit).ok(),
            created_at: Some(created_at).filter(|time| *time != -1),
            producer: connect::connect(&properties)?.producer()?,
            topic,
        })
    }

    /// Sends all records. What becomes of them is told elsewhere.
    async fn send(&self, results: &mpsc::Sender<Sent>, count: &mut u64) {
        events::print("startup_complete", &[]);
        let start = Instant::now();
        let began_at = Timestamp::now().as_millisecond();
        while self.limit.is_none_or(|limit| *count < limit) {
            // The receiver ends after the sender.
            let Ok(permit) = self.producer.wait_for_room(results.reserve()).await else { return };

            let key = self.keys.map(|keys| (*count % keys.max(1)).to_string());
            let value = self.prefix.map_or_else(|| count.to_string(), |prefix| format!("{prefix}.{count}"));
            let mut record = Record::to(&self.topic).value(&value);
            if let Some(key) = &key {
                record = record.key(key);
            }
            if let Some(created_at) = self.created_at {
                record = record.timestamp(created_at + Timestamp::now().as_millisecond() - began_at);
            }

            let delivery = self.producer.send(record).await;
            *count += 1;
            permit.send(Sent { key, value, topic: self.topic.clone(), delivery });

            match u32::try_from(self.throughput) {
                Ok(0) => std::future::pending().await,
                Ok(throughput) => {
                    let due = start + Duration::from_secs_f64(*count as f64 / f64::from(throughput));
                    tokio::time::sleep_until(due.into()).await;
                }
                Err(_) => {}
            }
        }
    }
}

/// Tells what became of each record. Returns how many were written.
async fn print_results(mut sent: mpsc::Receiver<Sent>) -> u64 {
    let (mut acked, mut taken, mut output) = (0, Vec::new(), String::new());
    while sent.recv_many(&mut taken, MAX_PENDING_RECORDS / 8).await > 0 {
        acked += print_each(taken.drain(..), &mut output).await;
        screen::out_text(&std::mem::take(&mut output));
    }
    acked
}

/// Collects the events in `output`, which is printed before each wait. Returns how many records were written.
async fn print_each(sent: impl Iterator<Item = Sent>, output: &mut String) -> u64 {
    let mut acked = 0;
    for Sent { key, value, topic, delivery } in sent {
        let key = text_or_null(key.as_deref().map(str::as_bytes));
        let value = text(&value);
        let mut result = std::pin::pin!(async { delivery?.await });
        let result = match result.as_mut().now_or_never() {
            Some(result) => result,
            None => {
                screen::out_text(&std::mem::take(output));
                result.await
            }
        };

        match result {
            Ok(position) => {
                acked += 1;
                let fields = [
                    ("key", key),
                    ("value", value),
                    ("offset", position.offset.unwrap_or(-1).to_string()),
                    ("topic", text(&position.topic)),
                    ("partition", position.partition.to_string()),
                ];
                events::append(output, "producer_send_success", &fields);
            }
            Err(error) => {
                let error = Exception::from(error);
                let fields = [
                    ("topic", text(&topic)),
                    ("key", key),
                    ("value", value),
                    ("exception", text(&format!("class {}", error.class()))),
                    ("message", text(&error.message())),
                ];
                screen::mark_failed();
                events::append(output, "producer_send_error", &fields);
            }
        }
    }

    acked
}
