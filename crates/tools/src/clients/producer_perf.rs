//! `kafka-producer-perf-test`: sends records as fast as possible, or at a fixed rate, and prints how long
//! they took.
//!
//! A task of its own waits for the results, in the order in which the records were sent.

use std::path::Path;
use std::time::{Duration, Instant};

use client::{Delivery, Producer, Record};
use tokio::sync::mpsc;

use crate::args::argparse::{Commands, ParsedArgs};
use crate::args::jopt::{Exit, owned_pair};
use crate::args::option::{Arity, Opt, Values};
use crate::clients::config_file::{ConfigFile, State};
use crate::connect::Properties;
use crate::files;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;
use operations::Progress;

pub(crate) const COMMANDS: Commands = Commands {
    program: "producer-performance",
    about: "Sends records as fast as possible or at a fixed rate, and prints the throughput and the \
            latency. It uses transactions if it is given a transactional ID or a transaction duration.",
    options: &[
        Opt::HELP.short("-h"),
        Opt::text("topic", "NAME", "The topic to write to.").required().values(Values::Topics),
        Opt::text("num-records", "N", "How many records to send.").required(),
        Opt::text("throughput", "N", "Records per second, or -1 for no limit.").required(),
        Opt::text("record-size", "BYTES", "Send values of this many random letters.").alternative(),
        Opt::text(
            "payload-delimiter",
            "TEXT",
            "What separates the values in --payload-file, instead of a line break.",
        ),
        Opt::text(
            "payload-file",
            "FILE",
            "Send values that are picked at random from the lines of this file.",
        )
        .alternative(),
        Opt::flag("payload-monotonic", "Send the values 0, 1, 2 and so on.").alternative(),
        Opt::text("key-distribution", "KIND", "Send no keys (the default), sequential keys or random keys.")
            .values(Values::Choices(&["none", "range", "random"]))
            .newer(),
        Opt::text("record-key-range", "N", "Use the numbers from 0 to N - 1 as keys.").newer(),
        Opt::text("random-seed", "N", "The seed for random keys and values. The default is 0.").newer(),
        Opt::text("reporting-interval", "MS", "The time between progress reports. The default is 5000.")
            .newer(),
        Opt::text("warmup-records", "N", "Print a second summary that excludes this many initial records.")
            .newer(),
        Opt::BOOTSTRAP_SERVER.newer(),
        Opt::COMMAND_CONFIG.newer_name_of("producer.config"),
        Opt::COMMAND_PROPERTY.arity(Arity::OneOrMore).newer_name_of("producer-props"),
        Opt::text("producer-props", "KEY=VALUE", "The name of --command-property before Kafka 4.2.")
            .arity(Arity::OneOrMore),
        Opt::text("producer.config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::flag("print-metrics", "Not supported: the tool fails after the measurement."),
        Opt::text(
            "transactional-id",
            "ID",
            "Sets transactional.id. If only a duration is given, the ID is random.",
        ),
        Opt::text("transaction-duration-ms", "MS", "How often to commit. The default is 3000."),
    ],
    commands: &[],
    positional: None,
    examples: &["kafka-producer-perf-test --bootstrap-server localhost:9092 --topic orders --num-records \
                 100000 --record-size 100 --throughput -1 --command-property acks=1 linger.ms=5"],
};

/// The time between two reports if the arguments do not say it.
const INTERVAL_MS: u64 = 5_000;
/// The configuration key of a producer that writes transactions.
const TRANSACTIONAL_ID: &str = "transactional.id";
/// How long a transaction takes if the arguments do not say it.
const TRANSACTION_MS: u64 = 3_000;

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let help = ["--help".to_owned()];
    let parsed = COMMANDS.read(if arguments.is_empty() { &help } else { arguments })?;

    let topic = parsed.required("--topic")?;
    let count: u64 = parsed.required_number("--num-records")?;
    let throughput: f64 = parsed.required_number("--throughput")?;
    parsed.one_of(&["--record-size", "--payload-file", "--payload-monotonic"])?;
    if count == 0 {
        return Err(parsed.usage_failure("--num-records should be greater than zero"));
    }

    let warmup = warmup(&parsed, count)?;
    let interval = Duration::from_millis(positive(&parsed, "--reporting-interval")?.unwrap_or(INTERVAL_MS));
    let seed = parsed.number("--random-seed")?.unwrap_or_default();
    let mut keys = Keys::new(&parsed, seed)?;
    let mut payloads = Payloads::new(&parsed, first_random(seed))?;

    let file = ConfigFile::read(parsed.value("--producer.config"))?;
    let mut properties = properties(&parsed, file.properties.clone())?;
    let mut transactions = Transactions::new(&parsed, &mut properties)?;
    let producer = file.connect(&properties, State::Transaction).await?.producer()?;
    if transactions.is_some() {
        producer.init_transactions().await?;
    }

    if warmup > 0 {
        screen::out(format!(
            "Warmup first {warmup} records. Steady state results will print after the complete test summary."
        ));
    }

    let (sender, results) = mpsc::unbounded_channel();
    let counting = net::tasks::spawn(count_results(results, Progress::new(count), warmup, interval));
    let start = Instant::now();

    for number in 0..count {
        let key = keys.next(number);
        let payload = payloads.next(number);
        let sent_at = Instant::now();
        if let Some(transactions) = &mut transactions {
            transactions.roll_if_due(&producer, sent_at).await?;
        }

        let mut record = Record::to(topic).value(payload);
        if let Some(key) = &key {
            record = record.key(key);
        }

        let delivery = producer.send(record).await;
        // The task ends after the sender, so it takes every result.
        let _ = sender.send(Sent { delivery, at: sent_at, bytes: payload.len() });

        if throughput > 0.0 {
            let due = start + Duration::from_secs_f64((number + 1) as f64 / throughput);
            tokio::time::sleep_until(due.into()).await;
        }
    }

    drop(sender);
    // The results are counted one by one.
    let _ = producer.flush().await;
    if transactions.is_some() {
        producer.commit().await?;
    }

    let (all, steady_state) = counting.await.map_err(|error| Exception::runtime(error.to_string()))?;
    screen::out(all.total(start.elapsed()));
    if let Some((steady_state, since)) = steady_state {
        screen::out(steady_state.total(since.elapsed()).replacen(" records", " steady state records", 1));
    }

    if parsed.has("--print-metrics") {
        let message = "minikafka's kafka-producer-perf-test does not support --print-metrics, because its client \
             collects no metrics.";
        return Err(Exit::Terse(message.to_owned()));
    }
    Ok(())
}

/// How many of the `count` records do not belong to the steady state.
fn warmup(parsed: &ParsedArgs, count: u64) -> Result<u64, Exit> {
    let warmup = parsed.number::<i64>("--warmup-records")?.unwrap_or_default().max(0).unsigned_abs();
    if warmup >= count {
        return Err(parsed.usage_failure(
            "The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.",
        ));
    }
    Ok(warmup)
}

/// The number of an option that can be left out, but not be 0 or less.
fn positive(parsed: &ParsedArgs, option: &str) -> Result<Option<u64>, Exit> {
    match parsed.number::<i64>(option)? {
        Some(..=0) => Err(parsed.usage_failure(&format!("{option} should be greater than zero."))),
        number => Ok(number.map(i64::unsigned_abs)),
    }
}

fn properties(parsed: &ParsedArgs, mut properties: Properties) -> Result<Properties, Exit> {
    let file = parsed.value("--producer.config");
    let pairs = parsed.values("--producer-props");
    let servers = parsed.value("--bootstrap-server");
    if file.is_none() && pairs.is_empty() && servers.is_none() {
        return Err(parsed.usage_failure("Either --producer-props or --producer.config must be specified."));
    }
    for pair in pairs {
        let (key, value) = owned_pair(pair);
        if value.is_empty() || value.contains('=') {
            return Err(Exception::illegal_argument(format!("Invalid property: {pair}")).into());
        }
        properties.insert(key, value);
    }
    properties.extend(servers.map(|servers| ("bootstrap.servers".to_owned(), servers.to_owned())));
    properties.entry("client.id".to_owned()).or_insert_with(|| "perf-producer-client".to_owned());
    Ok(properties)
}

/// The time that each transaction takes.
struct Transactions {
    duration: Duration,
    began: Option<Instant>,
}

impl Transactions {
    /// `None` if no argument and no property asks for transactions.
    fn new(parsed: &ParsedArgs, properties: &mut Properties) -> Result<Option<Self>, Exit> {
        let option = "--transaction-duration-ms";
        let duration: Option<i64> = parsed.number(option)?;
        let duration = duration.map(u64::try_from).transpose().ok().filter(|duration| *duration != Some(0));
        let Some(duration) = duration else {
            return Err(parsed.usage_failure("--transaction-duration-ms should be greater than zero"));
        };
        if let Some(id) = parsed.value("--transactional-id") {
            properties.insert(TRANSACTIONAL_ID.to_owned(), id.to_owned());
        }
        if duration.is_none() && !properties.contains_key(TRANSACTIONAL_ID) {
            return Ok(None);
        }
        let random = || format!("performance-producer-{:x}", getrandom::u64().unwrap_or(0));
        properties.entry(TRANSACTIONAL_ID.to_owned()).or_insert_with(random);
        let duration = Duration::from_millis(duration.unwrap_or(TRANSACTION_MS));
        Ok(Some(Self { duration, began: None }))
    }

    /// Begins the next transaction if the time of the last one is over.
    async fn roll_if_due(&mut self, producer: &Producer, now: Instant) -> client::Result<()> {
        if self.began.is_some_and(|began| now - began < self.duration) {
            return Ok(());
        }
        if self.began.is_some() {
            producer.commit().await?;
        }
        self.began = Some(now);
        producer.begin()
    }
}

/// The keys of the records: numbers below `range`, as text.
enum Keys {
    None,
    RoundRobin { range: u64 },
    Random { range: u64, random: u64 },
}

impl Keys {
    fn new(parsed: &ParsedArgs, seed: i64) -> Result<Self, Exit> {
        let reject = |message: &str| Err(parsed.usage_failure(message));
        match (parsed.value("--key-distribution").unwrap_or("none"), positive(parsed, "--record-key-range")?)
        {
            ("none", None) => Ok(Keys::None),
            ("range", Some(range)) => Ok(Keys::RoundRobin { range }),
            // With the numbers of the values, a key would always get the same line of a file.
            ("random", Some(range)) => Ok(Keys::Random { range, random: first_random(!seed) }),
            ("none", Some(_)) => {
                reject("--key-distribution must be 'range' or 'random' when --record-key-range is specified.")
            }
            ("range" | "random", None) => {
                reject("--record-key-range is required when --key-distribution is 'range' or 'random'.")
            }
            (other, _) => reject(&format!(
                "argument --key-distribution: invalid choice: '{other}' (choose from {{none,range,random}})"
            )),
        }
    }

    fn next(&mut self, number: u64) -> Option<String> {
        match self {
            Keys::None => None,
            Keys::RoundRobin { range } => Some((number % *range).to_string()),
            Keys::Random { range, random } => Some((next(random) % *range).to_string()),
        }
    }
}

/// The values of the records.
enum Payloads {
    /// Random letters.
    Random { bytes: Vec<u8>, random: u64 },
    /// One of these by chance.
    Listed { all: Vec<String>, random: u64 },
    /// 0, 1, 2 and so on.
    Numbers(String),
}

/// The first state of the generator. Seeds that are near each other get states that are not, and none gets 0,
/// where the generator would stay.
fn first_random(seed: i64) -> u64 {
    (seed.cast_unsigned().wrapping_mul(0xbf58_476d_1ce4_e5b9) ^ 0x9e37_79b9_7f4a_7c15).max(1)
}

/// The next number of a xorshift generator.
fn next(random: &mut u64) -> u64 {
    *random ^= *random << 13;
    *random ^= *random >> 7;
    *random ^= *random << 17;
    *random
}

impl Payloads {
    fn new(parsed: &ParsedArgs, random: u64) -> Result<Self, Exit> {
        if parsed.has("--payload-monotonic") {
            return Ok(Payloads::Numbers(String::new()));
        }
        let Some(path) = parsed.value("--payload-file") else {
            let size: u32 = parsed.required_number("--record-size")?;
            if size == 0 {
                return Err(parsed.usage_failure("--record-size should be greater than zero"));
            }
            return Ok(Payloads::Random { bytes: vec![0; size as usize], random });
        };
        Ok(Payloads::Listed { all: listed(path, parsed.value("--payload-delimiter"))?, random })
    }

    fn next(&mut self, number: u64) -> &[u8] {
        match self {
            Payloads::Random { bytes, random } => {
                for letters in bytes.chunks_mut(8) {
                    for (letter, chance) in letters.iter_mut().zip(next(random).to_le_bytes()) {
                        *letter = b'A' + chance % 26;
                    }
                }
                bytes
            }
            Payloads::Listed { all, random } => all[(next(random) % all.len() as u64) as usize].as_bytes(),
            Payloads::Numbers(text) => {
                *text = number.to_string();
                text.as_bytes()
            }
        }
    }
}

/// Reads the values of records from a file.
fn listed(path: &str, delimiter: Option<&str>) -> Thrown<Vec<String>> {
    let full = std::path::absolute(Path::new(path)).unwrap_or_else(|_| path.into());
    screen::out(format!("Reading payloads from: {}", full.display()));
    let text = if full.exists() { files::payloads(path)? } else { String::new() };
    if text.is_empty() {
        return Err(Exception::illegal_argument("File does not exist or empty file provided."));
    }
    let all: Vec<String> = match delimiter.filter(|delimiter| !["\\n", "\n"].contains(delimiter)) {
        Some(delimiter) => text.split_terminator(delimiter).map(str::to_owned).collect(),
        None => text.lines().map(str::to_owned).collect(),
    };
    screen::out(format!("Number of messages read: {}", all.len()));
    Ok(all)
}

/// A record on its way.
struct Sent {
    delivery: client::Result<Delivery>,
    at: Instant,
    bytes: usize,
}

/// Returns the latencies of all records. After a warm-up, also those of the others, and when the first of
/// them was sent.
async fn count_results(
    mut results: mpsc::UnboundedReceiver<Sent>,
    mut progress: Progress,
    warmup: u64,
    interval: Duration,
) -> (Latencies, Option<(Latencies, Instant)>) {
    let mut all = Latencies::default();
    let mut window = Latencies::default();
    let mut since = Instant::now();
    let mut count = 0;
    let mut steady_state = None;

    while let Some(Sent { delivery, at, bytes }) = results.recv().await {
        let result = match delivery {
            Ok(delivery) => delivery.await,
            Err(error) => Err(error),
        };

        if warmup > 0 && count == warmup {
            steady_state = Some((Latencies::default(), at));
            (window, since) = (Latencies::default(), at);
        }

        count += 1;
        progress.at(count);
        if let Err(error) = result {
            progress.clear();
            screen::mark_failed();
            screen::err(Exception::from(error).unwrapped().trace());
            continue;
        }

        let latency = u32::try_from(at.elapsed().as_millis()).unwrap_or(u32::MAX);
        all.add(latency, bytes);
        window.add(latency, bytes);
        if let Some((steady_state, _)) = &mut steady_state {
            steady_state.add(latency, bytes);
        }

        if since.elapsed() >= interval {
            progress.clear();
            if steady_state.as_ref().is_some_and(|(_, began)| *began == since) {
                screen::out("In steady state.");
            }
            screen::out(window.window(since.elapsed()));
            (window, since) = (Latencies::default(), Instant::now());
        }
    }

    (all, steady_state)
}

/// How long records took, in milliseconds.
#[derive(Debug, Default)]
struct Latencies {
    /// The number of records for each latency.
    counts: std::collections::BTreeMap<u32, u64>,
    bytes: u64,
}

impl Latencies {
    fn add(&mut self, latency: u32, bytes: usize) {
        *self.counts.entry(latency).or_default() += 1;
        self.bytes += bytes as u64;
    }

    fn count(&self) -> u64 {
        self.counts.values().sum()
    }

    fn average(&self) -> f64 {
        let sum: u64 = self.counts.iter().map(|(latency, count)| u64::from(*latency) * count).sum();
        sum as f64 / self.count() as f64
    }

    fn max(&self) -> f64 {
        self.counts.last_key_value().map_or(0.0, |(latency, _)| f64::from(*latency))
    }

    /// The latency that this part of the records does not exceed.
    fn percentile(&self, part: f64) -> u32 {
        let rank = (part * self.count() as f64) as u64;
        let mut before = 0;
        let found = self.counts.iter().find(|(_, count)| {
            before += **count;
            before > rank
        });
        found.map_or(0, |(latency, _)| *latency)
    }

    /// `100 records sent, 50.0 records/sec (0.01 MB/sec)`.
    fn speed(&self, elapsed: Duration) -> String {
        let count = self.count();
        let seconds = elapsed.as_secs_f64();
        let megabytes = self.bytes as f64 / seconds / (1024.0 * 1024.0);
        format!("{count} records sent, {:.1} records/sec ({megabytes:.2} MB/sec)", count as f64 / seconds)
    }

    fn window(&self, elapsed: Duration) -> String {
        let speed = self.speed(elapsed);
        let average = self.average();
        let max = self.max();
        format!("{speed}, {average:.1} ms avg latency, {max:.1} ms max latency.")
    }

    fn total(&self, elapsed: Duration) -> String {
        let parts = [(0.5, "50th"), (0.95, "95th"), (0.99, "99th"), (0.999, "99.9th")];
        let parts = parts.map(|(part, name)| format!("{} ms {name}", self.percentile(part))).join(", ");
        let speed = self.speed(elapsed);
        let average = self.average();
        let max = self.max();
        format!("{speed}, {average:.2} ms avg latency, {max:.2} ms max latency, {parts}.")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stay_in_their_range_and_follow_the_seed() {
        let keys = |distribution: &str, seed| {
            let args = ["--key-distribution", distribution, "--record-key-range", "3"].map(str::to_owned);
            let mut keys = Keys::new(&COMMANDS.read(&args).unwrap(), seed).ok()?;
            (0..20).map(|number| keys.next(number)).collect::<Option<String>>()
        };
        assert_eq!(keys("range", 0).unwrap(), "01201201201201201201");
        assert!(keys("random", 0).unwrap().chars().all(|key| ('0'..'3').contains(&key)));
        assert_eq!(keys("random", 1), keys("random", 1));
        assert_ne!(keys("random", 0), keys("random", 1));
        assert_eq!((keys("none", 0), keys("other", 0)), (None, None));
    }

    #[test]
    fn summary_shows_throughput_and_latency_percentiles() {
        let mut latencies = Latencies::default();
        (1..=100).for_each(|latency| latencies.add(latency, 1024));
        assert_eq!(
            latencies.total(Duration::from_secs(2)),
            "100 records sent, 50.0 records/sec (0.05 MB/sec), 50.50 ms avg latency, 100.00 ms max latency, 51 ms 50th, \
             96 ms 95th, 100 ms 99th, 100 ms 99.9th."
        );
    }
}
