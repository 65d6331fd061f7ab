//! `kafka-consumer-perf-test`: reads records as fast as possible, and prints how many.

use std::time::{Duration, Instant};

use client::Consumer;
use jiff::Timestamp;

use super::console_consumer::subscribe_matching;
use crate::args::jopt::{Exit, Options, Usage, owned_pair, usage_error};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::args::topic_filter::TopicFilter;
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::java::time;
use crate::output::screen;
use operations::Progress;

pub(crate) const USAGE: Usage = Usage {
    about: "Reads records as fast as possible, and prints the throughput as CSV. Choose the topics \
            with --topic or --include.",
    options: &[
        Opt::text("topic", "NAME", "The topic to read.").values(Values::Topics),
        Opt::text("include", "REGEX", "Read every topic whose name matches.").newer(),
        Opt::long("num-records", "N", "Stop after this many records. Required, unless --messages is given.")
            .newer_name_of("messages"),
        Opt::text("group", "ID", "The consumer group. By default each run uses a random one.")
            .values(Values::Groups),
        Opt::flag(
            "from-latest",
            "Start at the end instead of the oldest record, unless the group has committed offsets.",
        ),
        Opt::long("timeout", "MS", "Give up when no record has arrived for this long.")
            .arity(Arity::ZeroOrOne)
            .default("10000"),
        Opt::int("fetch-size", "BYTES", "Sets max.partition.fetch.bytes.").default("1048576"),
        Opt::flag("show-detailed-stats", "Print a row for each reporting interval, instead of one summary."),
        Opt::long("reporting-interval", "MS", "The time between two such rows.").default("5000"),
        Opt::flag("hide-header", "Omit the row with the column names."),
        Opt::int("socket-buffer-size", "BYTES", "Accepted and ignored."),
        Opt::text("date-format", "FORMAT", "Not supported: the tool fails."),
        Opt::flag("print-metrics", "Not supported: the tool fails."),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.newer_name_of("consumer.config"),
        Opt::COMMAND_PROPERTY.newer(),
        Opt::text("consumer.config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::long("messages", "N", "The name of --num-records before Kafka 4.2."),
        Opt::HELP,
        Opt::VERSION,
        Opt::rewritten("broker-list", Arity::One, Rewrite::Option("bootstrap-server")),
        Opt::rewritten("num-fetch-threads", Arity::One, Rewrite::Nothing),
        Opt::rewritten("threads", Arity::One, Rewrite::Nothing),
    ],
    examples: &[
        "kafka-consumer-perf-test --bootstrap-server localhost:9092 --topic orders --num-records 100000",
    ],
};

const COLUMNS: &str = "data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, \
                       fetch.MB.sec, fetch.nMsg.sec";
/// The metrics of a Java client, and formats of Java.
const NOT_YET: [&str; 2] = ["print-metrics", "date-format"];

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments).map_err(Exit::with_usage)?;
    if !options.has("include") {
        options.require(&["topic"])?;
    } else if options.has("topic") {
        let message = "Exactly one of the following arguments is required: [topic], [include]";
        return usage_error(message);
    }
    options.require(&["messages"])?;
    if let Some(option) = NOT_YET.into_iter().find(|option| options.has(option)) {
        return Err(Exit::Terse(format!(
            "minikafka's kafka-consumer-perf-test does not support --{option} yet."
        )));
    }

    let milliseconds =
        |option| Thrown::Ok(Duration::from_millis(options.number(option)?.unwrap_or_default()));
    let task = Task {
        count: options.number("messages")?.unwrap_or_default(),
        timeout: milliseconds("timeout")?,
        interval: milliseconds("reporting-interval")?,
        is_detailed: options.has("show-detailed-stats"),
    };
    if task.interval.is_zero() {
        return Err(Exception::illegal_argument("Reporting interval must be greater than 0.").into());
    }

    if !options.has("hide-header") {
        let first = if task.is_detailed { "time, threadId" } else { "start.time, end.time" };
        screen::out(format!("{first}, {COLUMNS}"));
    }

    let mut consumer = consumer(&options).await?;
    let total = task.consume(&mut consumer).await?;
    consumer.close().await?;

    if !task.is_detailed {
        screen::out(total);
    }
    Ok(())
}

/// What the options ask for.
struct Task {
    count: u64,
    /// The longest time between two records.
    timeout: Duration,
    interval: Duration,
    is_detailed: bool,
}

/// A consumer that has subscribed.
async fn consumer(options: &Options) -> Thrown<Consumer> {
    let mut properties = connect::properties(options.value("consumer.config")?)?;
    properties.extend(options.values("command-property").into_iter().map(owned_pair));
    let group = options.value("group")?.map(str::to_owned);
    let group = group.unwrap_or_else(|| format!("perf-consumer-{}", getrandom::u32().unwrap_or(0) % 100_000));
    let begin = if options.has("from-latest") { "latest" } else { "earliest" };
    let pairs = [
        ("bootstrap.servers", options.text("bootstrap-server")?),
        ("group.id", &group),
        ("max.partition.fetch.bytes", options.text("fetch-size")?),
        ("auto.offset.reset", begin),
        ("check.crcs", "false"),
    ];
    properties.extend(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
    properties.entry("client.id".to_owned()).or_insert_with(|| "perf-consumer-client".to_owned());
    let client = connect::connect(&properties)?;
    let mut consumer = client.consumer()?;
    let Some(pattern) = options.value("include")? else {
        consumer.subscribe(options.value("topic")?)?;
        return Ok(consumer);
    };
    subscribe_matching(&client, &mut consumer, pattern, &TopicFilter::single(pattern)?, false).await?;
    Ok(consumer)
}

impl Task {
    /// Reads the records. Returns the line about all of them.
    async fn consume(&self, consumer: &mut Consumer) -> Thrown<String> {
        let began = Timestamp::now();
        let start = Instant::now();
        let mut read = Read::default();
        let mut progress = Progress::new(self.count);
        let mut joined = None;
        let mut last_record = start;
        let mut last_report = start;
        let mut reported = Read::default();

        while read.records < self.count && last_record.elapsed() <= self.timeout {
            // Short waits at the beginning show when the partitions came.
            let poll_timeout =
                if joined.is_none() { Duration::from_millis(1) } else { Duration::from_millis(100) };
            let records = consumer.poll(poll_timeout).await?;
            if joined.is_none() && consumer.assignment().next().is_some() {
                joined = Some(start.elapsed());
            }

            if records.is_empty() {
                continue;
            }

            last_record = Instant::now();
            for record in records {
                let parts = [record.key, record.value].into_iter().flatten();
                read.records += 1;
                read.bytes += parts.map(|part| part.len() as u64).sum::<u64>();
            }

            progress.at(read.records);
            if last_report.elapsed() >= self.interval {
                if self.is_detailed {
                    progress.clear();
                    let joining =
                        if reported.records == 0 { joined.unwrap_or_default() } else { Duration::ZERO };
                    let begin = format!("{}, 0", time::perf_time(Timestamp::now()));
                    screen::out(line(&begin, read, reported, last_report.elapsed(), joining));
                }
                (last_report, reported) = (Instant::now(), read);
            }
        }

        progress.clear();
        if read.records < self.count {
            screen::mark_failed();
            screen::out(format!(
                "WARNING: Exiting before consuming the expected number of messages: timeout ({} ms) exceeded. You can use \
                 the --timeout option to increase the timeout.",
                self.timeout.as_millis()
            ));
        }

        let times = format!("{}, {}", time::perf_time(began), time::perf_time(Timestamp::now()));
        Ok(line(&times, read, Read::default(), start.elapsed(), joined.unwrap_or_default()))
    }
}

/// What was read.
#[derive(Debug, Clone, Copy, Default)]
struct Read {
    records: u64,
    bytes: u64,
}

/// A line about everything so far, and about the speed since `before`.
fn line(begin: &str, read: Read, before: Read, elapsed: Duration, joining: Duration) -> String {
    let megabytes = |bytes: u64| bytes as f64 / (1024.0 * 1024.0);
    let new_megabytes = megabytes(read.bytes - before.bytes);
    let new_records = (read.records - before.records) as f64;
    let seconds = elapsed.as_secs_f64();
    let fetching = elapsed.saturating_sub(joining);
    let of_fetching = fetching.as_secs_f64();
    format!(
        "{begin}, {:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
        megabytes(read.bytes),
        new_megabytes / seconds,
        read.records,
        new_records / seconds,
        joining.as_millis(),
        fetching.as_millis(),
        new_megabytes / of_fetching,
        new_records / of_fetching,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_shows_throughput_with_and_without_rebalance_time() {
        let read = Read { records: 1000, bytes: 2 * 1024 * 1024 };
        let line = line("now", read, Read::default(), Duration::from_secs(4), Duration::from_secs(2));
        assert_eq!(line, "now, 2.0000, 0.5000, 1000, 250.0000, 2000, 2000, 1.0000, 500.0000");
    }
}
