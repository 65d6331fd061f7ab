//! `kafka-e2e-latency`: how long a record takes from the producer to the consumer. There is one record at a
//! time.

use std::time::{Duration, Instant};

use client::{Admin, Client, Consumer, Each, NewTopic, OffsetAt, Producer, Record, TopicPartition};
use jiff::Timestamp;

use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::{Opt, Values};
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};
use crate::java::numbers::double;
use crate::output::screen;
use operations::Progress;

pub(crate) const USAGE: Usage = Usage {
    about: "Sends one record at a time, and measures how long it takes to reach a consumer. Positional \
            arguments are also accepted: SERVERS TOPIC COUNT ACKS BYTES [FILE]",
    options: &[
        Opt::text("topic", "NAME", "The topic, which is created if it is missing.")
            .required()
            .values(Values::Topics),
        Opt::int("num-records", "N", "How many records to send.").required(),
        Opt::text("producer-acks", "ACKS", "Which replicas must acknowledge a record.")
            .required()
            .values(Values::Choices(&["all", "1"])),
        Opt::int("record-size", "BYTES", "The size of each value.").required(),
        Opt::int("record-key-size", "BYTES", "The size of each key, or 0 for null.").default("0"),
        Opt::int("num-headers", "N", "How many headers each record has.").default("0"),
        Opt::int("record-header-key-size", "BYTES", "The size of each header key.").default("0"),
        Opt::int("record-header-size", "BYTES", "The size of each header value, or -1 for null.")
            .default("0"),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &["kafka-e2e-latency --bootstrap-server localhost:9092 --topic latency --num-records 1000 \
                 --producer-acks all --record-size 100"],
};

/// The answer to too few or too many words.
const POSITIONAL_USAGE: &str = "USAGE: java org.apache.kafka.tools.EndToEndLatency broker_list topic num_messages producer_acks \
                     message_size_bytes [optional] properties_file";
/// With these, the producer learns that a record is written.
const ACKS: [&str; 2] = ["1", "all"];
/// The longest wait for a record.
const RECORD_TIMEOUT: Duration = Duration::from_mins(1);

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let has_options = arguments.first().is_some_and(|word| word.starts_with('-'));
    let task = if has_options { Task::of_options(arguments) } else { Task::from_positional(arguments) }?;
    let Task { servers, topic, count, acks, file, sizes } = &task;
    let mut properties = connect::properties(file.as_deref())?;
    properties.insert("bootstrap.servers".to_owned(), servers.clone());
    let client = client(properties, acks)?;
    let mut consumer = client.consumer()?;
    let producer = client.producer()?;
    let partitions = partitions(&client.admin(), topic).await?;
    consumer.assign(partitions.iter().map(|(partition, _)| partition));
    for (partition, offset) in partitions {
        consumer.seek(partition, offset)?;
    }
    let mut path = Path { consumer, producer, topic };
    let latencies = path.measure(*count, sizes).await?;
    screen::out_text(&report(latencies));
    path.consumer.commit().await?;
    Ok(())
}

/// What the arguments ask for.
struct Task {
    servers: String,
    topic: String,
    count: usize,
    acks: String,
    file: Option<String>,
    sizes: Sizes,
}

/// The sizes of the parts of a record.
#[derive(Debug, Default, PartialEq, Eq)]
struct Sizes {
    value: usize,
    /// 0: there is no key.
    key: usize,
    /// How many headers there are.
    headers: usize,
    header_key: usize,
    /// `None`: the value is null.
    header_value: Option<usize>,
}

impl Task {
    /// Reads the words of Apache Kafka 4.1, which have a fixed order.
    fn from_positional(arguments: &[String]) -> Result<Self, Exit> {
        let (servers, topic, count, acks, size, file) = match arguments {
            [servers, topic, count, acks, size] => (servers, topic, count, acks, size, None),
            [servers, topic, count, acks, size, file] => (servers, topic, count, acks, size, Some(file)),
            _ => return Err(Exit::Terse(POSITIONAL_USAGE.to_owned())),
        };
        let count = number(count)?;
        let sizes = Sizes { value: number(size)?, ..Sizes::default() };
        if !ACKS.contains(&acks.as_str()) {
            let message = "Latency testing requires synchronous acknowledgement. Please use 1 or all";
            return Err(Exception::illegal_argument(message).into());
        }
        let file = file.filter(|file| !file.trim().is_empty()).cloned();
        Ok(Self { servers: servers.clone(), topic: topic.clone(), count, acks: acks.clone(), file, sizes })
    }

    /// Reads the options of Apache Kafka 4.2.
    fn of_options(arguments: &[String]) -> Result<Self, Exit> {
        let options = Options::read(USAGE, arguments).map_err(Exit::with_usage)?;
        options.require(&["bootstrap-server", "topic", "num-records", "producer-acks", "record-size"])?;

        let text = |name| Thrown::Ok(options.text(name)?.to_owned());
        let acks = text("producer-acks")?;
        if !ACKS.contains(&acks.as_str()) {
            let why = "Latency testing requires synchronous acknowledgement. Please use '1' or 'all'.";
            return usage_error(format!("Invalid value for --producer-acks. {why}"));
        }

        let at_least = |name, least, what| match options.number::<i32>(name)?.unwrap_or_default() {
            number if number >= least => Ok(usize::try_from(number).ok()),
            _ => usage_error(format!("Value for --{name} must be a {what}.")),
        };
        let size = |name| at_least(name, 0, "non-negative integer").map(Option::unwrap_or_default);
        let count = at_least("num-records", 1, "positive integer")?.unwrap_or_default();
        let sizes = Sizes {
            value: size("record-size")?,
            key: size("record-key-size")?,
            header_key: size("record-header-key-size")?,
            header_value: at_least(
                "record-header-size",
                -1,
                "non-negative integer or -1 for null header value",
            )?,
            headers: size("num-headers")?,
        };

        let file = options.value("command-config")?.map(str::to_owned);
        Ok(Self { servers: text("bootstrap-server")?, topic: text("topic")?, count, acks, file, sizes })
    }
}

fn number(text: &str) -> Thrown<usize> {
    let number = text.parse::<i32>().ok().and_then(|number| usize::try_from(number).ok());
    number.ok_or_else(|| Exception::number_format(text))
}

fn client(mut properties: Properties, acks: &str) -> Thrown<Client> {
    let mut set = |key: &str, value: &str| properties.insert(key.to_owned(), value.to_owned());
    set("group.id", &format!("test-group-{}", Timestamp::now().as_millisecond()));
    set("enable.auto.commit", "false");
    set("auto.offset.reset", "latest");
    set("linger.ms", "0");
    set("acks", acks);
    connect::connect(&properties)
}

/// The partitions of the topic with their ends. Creates the topic if there is none.
async fn partitions(admin: &Admin, topic: &str) -> Thrown<Vec<(TopicPartition, i64)>> {
    if !admin.list_topics().await?.iter().any(|known| known.name == topic) {
        screen::out(format!(
            "Topic \"{topic}\" does not exist. Will create topic with 1 partition(s) and replication factor = 1"
        ));
        if let Err(error) = admin.create_topics(&[NewTopic::new(topic, 1, 1)]).await.and_then(Each::all) {
            screen::out(format!("Creation of topic {topic} failed"));
            return Err(Exception::from(error).unexpected());
        }
    }
    let described = admin.describe_topics(&[topic]).await?.all()?;
    let all = described.iter().flat_map(|(_, described)| &described.partitions);
    let all = all.map(|partition| (TopicPartition::new(topic, partition.index), OffsetAt::Latest));
    let ends = admin.list_offsets(all.collect::<Vec<_>>()).await.all()?;
    Ok(ends.into_iter().map(|(partition, end)| (partition, end.offset.unwrap_or_default())).collect())
}

/// The way of the records.
struct Path<'a> {
    consumer: Consumer,
    producer: Producer,
    topic: &'a str,
}

impl Path<'_> {
    /// Sends so many records of these sizes. Returns how long each of them took.
    async fn measure(&mut self, count: usize, sizes: &Sizes) -> Thrown<Vec<Duration>> {
        let mut progress = Progress::new(count as u64);
        let mut latencies = Vec::with_capacity(count);
        for at in 0..count {
            let chance = getrandom::u32().unwrap_or_default() % 26;
            let latency = self.send(b'A' + chance.to_le_bytes()[0], sizes).await?;
            latencies.push(latency);
            progress.at(at as u64);
            if at % 1000 == 0 {
                progress.clear();
                screen::out(format!("{at}\t{}", double(latency.as_nanos() as f64 / 1000.0 / 1000.0)));
            }
        }
        Ok(latencies)
    }

    /// Sends a record whose parts are all filled with this letter, and waits for it.
    async fn send(&mut self, letter: u8, sizes: &Sizes) -> Thrown<Duration> {
        let failed = |message: String| Exception::runtime(message);
        let filled = |size| vec![letter; size];
        let message = &filled(sizes.value)[..];
        let key = Some(filled(sizes.key)).filter(|key| !key.is_empty());
        let header = (filled(sizes.header_key), sizes.header_value.map(filled));
        let headers = vec![(&header.0[..], header.1.as_deref()); sizes.headers];

        let mut record = Record::to(self.topic).value(message).headers(&headers);
        if let Some(key) = &key {
            record = record.key(key);
        }

        let begin = Instant::now();
        self.producer.send(record).await?.await?;
        let records = self.consumer.poll(RECORD_TIMEOUT).await?;
        let latency = begin.elapsed();

        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match &records[..] {
            [] => {
                let limit = RECORD_TIMEOUT.as_millis();
                Err(failed(format!("poll() timed out before finding a result (timeout:[{limit}])")))
            }
            [record, ..] if record.value.as_deref() != Some(message) => Err(failed(format!(
                "The message read [{}] did not match the message sent [{}]",
                text(record.value.as_deref().unwrap_or_default()),
                text(message)
            ))),
            [record, ..]
                if record.key.as_deref() != key.as_deref()
                    || !record
                        .headers()
                        .map(|header| (header.key, header.value))
                        .eq(headers.iter().copied()) =>
            {
                Err(failed("The key or the headers read did not match those sent".to_owned()))
            }
            [_] => Ok(latency),
            all => Err(failed(format!(
                "Only one result was expected during this test. We found [{}]",
                all.len()
            ))),
        }
    }
}

/// The average, and what most of the records did not exceed.
fn report(mut latencies: Vec<Duration>) -> String {
    latencies.sort_unstable();
    let sum: Duration = latencies.iter().sum();
    let average = sum.as_nanos() as f64 / latencies.len() as f64 / 1000.0 / 1000.0;
    let part = |part: f64| {
        let at = (latencies.len() as f64 * part) as usize;
        latencies.get(at).map_or(0, Duration::as_millis)
    };
    format!(
        "Avg latency: {average:.4} ms\nPercentiles: 50th = {}, 99th = {}, 99.9th = {}\n",
        part(0.5),
        part(0.99),
        part(0.999)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_size_options_are_parsed_and_validated() {
        let sizes = |more: &str| {
            let line = format!(
                "--bootstrap-server a:1 --topic t --num-records 1 --producer-acks 1 --record-size 5 {more}"
            );
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            Task::of_options(&args).ok().map(|task| task.sizes)
        };
        let expected = Sizes { value: 5, headers: 2, ..Sizes::default() };
        assert_eq!(sizes("--num-headers 2 --record-header-size -1"), Some(expected));
        assert_eq!(sizes("--record-key-size -1"), None);
    }

    #[test]
    fn report_shows_the_average_latency_and_percentiles() {
        let latencies = (1..=1000).rev().map(Duration::from_millis).collect();
        let expected = "Avg latency: 500.5000 ms\nPercentiles: 50th = 501, 99th = 991, 99.9th = 1000\n";
        assert_eq!(report(latencies), expected);
    }
}
