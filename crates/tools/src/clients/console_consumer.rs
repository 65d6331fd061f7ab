//! `kafka-console-consumer`: prints the records of topics.

pub(crate) mod format;
mod schemas;

use std::sync::Arc;
use std::time::Duration;

use client::{Client, Consumer, OffsetAt, Received, TopicPartition};
use futures_util::FutureExt;

use self::format::Formatter;
use crate::args::jopt::{Exit, Options, Usage, exit_with, owned_pair, usage_error};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::args::topic_filter::TopicFilter;
use crate::clients::config_file::{ConfigFile, State};
use crate::clients::format_options;
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;
use crate::signals;

pub(crate) const USAGE: Usage = Usage {
    about: "Prints records until it is interrupted. Choose the topics with --topic or --include.",
    options: &[
        Opt::text("topic", "NAME", "The topic to read.").values(Values::Topics),
        Opt::text("include", "REGEX", "Read every topic whose name matches."),
        Opt::text(
            "group",
            "ID",
            "Join this group and commit its offsets. By default the tool uses a random group and \
             commits nothing.",
        )
        .values(Values::Groups),
        Opt::flag(
            "from-beginning",
            "Start at the oldest record instead of the end, unless the group has committed offsets.",
        ),
        Opt::int("partition", "N", "Read only this partition of --topic, without joining a group."),
        Opt::text("offset", "OFFSET", "With --partition: where to start, as a number, earliest or latest.")
            .default("latest")
            .values(Values::Suggestions(&["earliest", "latest"])),
        Opt::int("max-messages", "N", "Exit after this many records."),
        Opt::long("timeout-ms", "MS", "Exit when no record has arrived for this long."),
        Opt::text(
            "isolation-level",
            "LEVEL",
            "Whether to hide the records of open and aborted transactions.",
        )
        .default("read_uncommitted")
        .values(Values::Choices(&["read_committed", "read_uncommitted"])),
        format_options::FORMATTER.default("org.apache.kafka.tools.consumer.DefaultMessageFormatter"),
        format_options::FORMATTER_PROPERTY.newer_name_of("property"),
        format_options::FORMATTER_CONFIG,
        format_options::KEY_DESERIALIZER,
        format_options::VALUE_DESERIALIZER,
        Opt::flag(
            "skip-message-on-error",
            "Log a record that cannot be formatted and continue, instead of exiting.",
        ),
        Opt::flag("enable-systest-events", "Accepted and ignored."),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.newer_name_of("consumer.config"),
        Opt::COMMAND_PROPERTY.newer_name_of("consumer-property"),
        Opt::text("consumer.config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::text("consumer-property", "KEY=VALUE", "The name of --command-property before Kafka 4.2."),
        Opt::text("property", "KEY=VALUE", "The name of --formatter-property before Kafka 4.2."),
        Opt::HELP,
        Opt::VERSION,
        Opt::rewritten("whitelist", Arity::One, Rewrite::Option("include")),
    ],
    examples: &[
        "kafka-console-consumer --bootstrap-server localhost:9092 --topic orders --from-beginning \
         --formatter-property print.key=true",
        "kafka-console-consumer --bootstrap-server localhost:9092 --topic orders --partition 0 \
         --offset 0 --max-messages 1",
    ],
};

const CLASS: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";
/// The output is written when it has so many bytes, or when no record is there.
const OUTPUT_SIZE: usize = 64 * 1024;
/// How long [`is_at_end`] waits for a broker.
const LAST_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    run_as(USAGE, None, arguments).await
}

/// Runs the tool under any of its names. `formatter` replaces the default of `--formatter`.
pub(super) async fn run_as(usage: Usage, formatter: Option<&str>, arguments: &[String]) -> Result<(), Exit> {
    let task = Task::new(usage, formatter, arguments).await?;
    let mut consumer = task.consumer().await.map_err(|exception| {
        screen::log_error("Unknown error when running consumer: ", CLASS);
        screen::err(exception);
        Exit::Failed
    })?;

    let mut output = Output::default();
    let mut count = 0;
    let code = tokio::select! {
        code = task.print(&mut consumer, &mut output, &mut count) => code,
        code = signals::end() => code,
    };

    // A signal can arrive while a schema is fetched.
    output.give_back(&mut consumer);
    if let Err(error) = consumer.close().await {
        screen::mark_failed();
        screen::log_error("The last offsets could not be committed", CLASS);
        screen::err(Exception::from(error));
    }
    screen::err(format!("Processed a total of {count} messages"));
    exit_with(code)
}

/// What the options ask for.
struct Task {
    client: Client,
    reads: Reads,
    formatter: Formatter,
    /// The number of records after which the tool ends.
    limit: Option<u64>,
    /// The tool ends when no record comes for so long.
    timeout: Duration,
    skips_errors: bool,
    /// Whether an expression can choose the topics that Kafka itself uses.
    with_internal: bool,
}

/// The records that are read.
enum Reads {
    Topic(String),
    /// The text of the expression, too.
    Matching(String, TopicFilter),
    From(TopicPartition, StartOffset),
}

enum StartOffset {
    At(OffsetAt),
    Offset(i64),
}

impl Task {
    async fn new(usage: Usage, formatter: Option<&str>, arguments: &[String]) -> Result<Self, Exit> {
        let options = Options::read(usage, arguments).map_err(Exit::with_usage)?;
        check(&options)?;
        let file = ConfigFile::read(options.value("consumer.config")?)?;
        let properties = consumer_properties(&options, file.properties.clone())?;
        let reads = Reads::new(&options)?;
        let client = file.connect(&properties, State::Offsets(&|topic| reads.includes(topic))).await?;

        let class = formatter.filter(|_| !options.has("formatter")).unwrap_or(options.text("formatter")?);
        let formatter = Formatter::new(class, &formatter_properties(&options)?);
        let limit = options.number::<i32>("max-messages")?;
        let timeout = options.number::<i64>("timeout-ms")?.and_then(|ms| u64::try_from(ms).ok());
        Ok(Self {
            client,
            reads,
            formatter: formatter.map_err(|exception| Exit::Usage(exception.message()))?,
            limit: limit.and_then(|limit| u64::try_from(limit).ok()),
            timeout: timeout.map_or(Duration::MAX, Duration::from_millis),
            skips_errors: options.has("skip-message-on-error"),
            with_internal: properties
                .get("exclude.internal.topics")
                .is_some_and(|text| text.trim().eq_ignore_ascii_case("false")),
        })
    }

    async fn consumer(&self) -> Thrown<Consumer> {
        let mut consumer = self.client.consumer()?;
        match &self.reads {
            Reads::Topic(topic) => consumer.subscribe([topic.as_str()])?,
            Reads::Matching(text, filter) => {
                subscribe_matching(&self.client, &mut consumer, text, filter, self.with_internal).await?
            }
            Reads::From(partition, start) => {
                net::tasks::spawn(warn_if_unavailable(self.client.clone(), partition.clone()));
                consumer.assign([partition.clone()]);
                match start {
                    StartOffset::At(at) => consumer.seek_to(partition.clone(), *at)?,
                    StartOffset::Offset(offset) => consumer.seek(partition.clone(), *offset)?,
                }
            }
        }
        Ok(consumer)
    }

    /// Prints records until there are enough, none comes any more, or nobody reads the output.
    async fn print(&self, consumer: &mut Consumer, output: &mut Output, count: &mut u64) -> u8 {
        while self.limit.is_none_or(|limit| *count < limit) {
            let record = match self.next(consumer, output).await {
                Ok(Some(record)) => record,
                Ok(None) => return 0,
                Err(exception) => {
                    let partition = match &self.reads {
                        Reads::From(partition, _) => Some(partition),
                        Reads::Topic(_) | Reads::Matching(..) => None,
                    };
                    let code = u8::from(!is_at_end(&exception, *count, &self.client, partition).await);
                    screen::log_error("Error processing message, terminating consumer process: ", CLASS);
                    screen::err(exception);
                    return code;
                }
            };

            *count += 1;
            output.record_start(&record);
            let formatted = self.formatter.write(&record, None, &mut output.bytes).await;
            if (formatted.is_err() || output.bytes.len() >= OUTPUT_SIZE) && !output.write(consumer) {
                return 0;
            }

            if let Err(exception) = formatted {
                let what = if self.skips_errors {
                    "Error processing message, skipping this message: "
                } else {
                    "Unknown error when running consumer: "
                };
                screen::log_error(what, CLASS);
                screen::err(exception);
                if !self.skips_errors {
                    return 1;
                }
            }
        }

        output.write(consumer);
        0
    }

    /// The next record. Writes the output before it waits or fails. `None`: nobody reads the output.
    async fn next(&self, consumer: &mut Consumer, output: &mut Output) -> Thrown<Option<Received>> {
        let failure = match consumer.recv().now_or_never() {
            Some(Ok(record)) => return Ok(Some(record)),
            Some(Err(error)) => Some(error),
            None => None,
        };
        if !output.write(consumer) {
            return Ok(None);
        }
        if let Some(error) = failure {
            return Err(error.into());
        }
        match tokio::time::timeout(self.timeout, consumer.recv()).await {
            Ok(record) => Ok(Some(record?)),
            Err(_) => Err(Exception::new("org.apache.kafka.common.errors.TimeoutException", "null")),
        }
    }
}

/// Whether a consumer has stopped because nothing is left to read. `--timeout-ms` is how scripts read to the
/// end, but an unreachable cluster or a missing partition must not pass for an empty topic.
pub(super) async fn is_at_end(
    exception: &Exception,
    count: u64,
    client: &Client,
    expected: Option<&TopicPartition>,
) -> bool {
    let is_timeout = exception.is("TimeoutException");
    if !is_timeout || count > 0 {
        return is_timeout;
    }

    let topics = Vec::from_iter(expected.map(|partition| &*partition.topic));
    let admin = client.admin();
    let exists = async {
        admin.describe_cluster().await.ok()?;
        let Some(expected) = expected else { return Some(()) };
        let found = admin.describe_topics(&topics).await.ok()?.all().ok()?;
        let mut partitions = found.iter().flat_map(|(_, topic)| &topic.partitions);
        partitions.any(|partition| partition.index == expected.partition).then_some(())
    };
    let exists = tokio::time::timeout(LAST_CHECK_TIMEOUT, exists).await.ok().flatten().is_some();
    if !exists {
        screen::err("No broker has responded, or the partition does not exist.");
    }
    exists
}

/// Subscribes to a regular expression, given as `text` and as `filter`.
pub(super) async fn subscribe_matching(
    client: &Client,
    consumer: &mut Consumer,
    text: &str,
    filter: &TopicFilter,
    with_internal: bool,
) -> Thrown<()> {
    // The client follows new topics. But it never reads internal ones, and its expressions cannot look ahead.
    if with_internal || consumer.subscribe_pattern(text).is_err() {
        let topics = client.admin().list_topics().await?.into_iter();
        let topics = topics.filter(|topic| with_internal || !topic.is_internal);
        consumer.subscribe(topics.map(|topic| topic.name).filter(|topic| filter.fits(topic)))?;
    }
    Ok(())
}

/// Says why no records arrive. The consumer keeps waiting, because the partition may still appear.
async fn warn_if_unavailable(client: Client, expected: TopicPartition) {
    // A topic that is being created is unavailable for a moment.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let Ok(topics) = client.admin().describe_topics(&[&*expected.topic]).await else { return };
    for (_, topic) in topics {
        let mut partitions = topic.iter().flat_map(|topic| &topic.partitions);
        let problem = match partitions.find(|partition| partition.index == expected.partition) {
            None => "does not exist",
            Some(partition) if partition.leader.is_none() => "has no leader",
            Some(_) => continue,
        };
        screen::warn(format!("Partition {expected} {problem}. Waiting for it."));
    }
}

/// Records that the consumer counts as done, and that are not printed yet.
#[derive(Default)]
struct Output {
    bytes: Vec<u8>,
    /// Where each run of records from one partition begins: topic, partition and offset.
    starts: Vec<(Arc<str>, i32, i64)>,
}

impl Output {
    fn record_start(&mut self, record: &Received) {
        let last = self.starts.last();
        if !last.is_some_and(|(topic, index, _)| *index == record.partition && *topic == record.topic) {
            self.starts.push((record.topic.clone(), record.partition, record.offset));
        }
    }

    /// Prints the records. If that is not possible, the consumer goes back, so that its group does not lose
    /// them.
    fn write(&mut self, consumer: &mut Consumer) -> bool {
        let is_written = written(&mut self.bytes);
        if !is_written {
            self.give_back(consumer);
        }
        self.starts.clear();
        is_written
    }

    fn give_back(&mut self, consumer: &mut Consumer) {
        for (topic, index, offset) in self.starts.drain(..).rev() {
            // Another member can have the partition by now.
            let _ = consumer.seek(TopicPartition::new(&*topic, index), offset);
        }
    }
}

/// Writes the output, and says whether that was possible.
pub(crate) fn written(output: &mut Vec<u8>) -> bool {
    let is_written = output.is_empty() || screen::write(output).is_ok();
    output.clear();
    if !is_written {
        screen::err("Unable to write to standard out, closing consumer.");
    }
    is_written
}

fn check(options: &Options) -> Result<(), Exit> {
    if options.has("topic") == options.has("include") {
        return usage_error("Exactly one of --include/--topic is required. ");
    }
    if options.has("partition") {
        if !options.has("topic") {
            return usage_error("The topic is required when partition is specified.");
        }
        if options.has("from-beginning") && options.has("offset") {
            return usage_error("Options from-beginning and offset cannot be specified together.");
        }
    } else if options.has("offset") {
        return usage_error("The partition is required when offset is specified.");
    }
    options.require(&["bootstrap-server"])
}

impl Reads {
    fn includes(&self, topic: &str) -> bool {
        match self {
            Self::Topic(name) => name == topic,
            Self::Matching(_, filter) => filter.fits(topic),
            Self::From(partition, _) => partition.topic == topic,
        }
    }

    fn new(options: &Options) -> Result<Self, Exit> {
        let Some(topic) = options.value("topic")? else {
            let text = options.text("include")?;
            return Ok(Reads::Matching(text.to_owned(), TopicFilter::single(text)?));
        };
        let Some(partition) = options.number::<i32>("partition")? else {
            return Ok(Reads::Topic(topic.to_owned()));
        };
        let start = match options.value("offset")?.filter(|_| options.has("offset")) {
            None if options.has("from-beginning") => StartOffset::At(OffsetAt::Earliest),
            None => StartOffset::At(OffsetAt::Latest),
            Some(offset) => match offset.to_lowercase().as_str() {
                "earliest" => StartOffset::At(OffsetAt::Earliest),
                "latest" => StartOffset::At(OffsetAt::Latest),
                _ => StartOffset::Offset(offset.parse().ok().filter(|offset| *offset >= 0).ok_or_else(|| {
                    Exit::Usage(format!(
                        "The provided offset value '{offset}' is incorrect. Valid values are 'earliest', 'latest', or a \
                         non-negative long."
                    ))
                })?),
            },
        };
        Ok(Reads::From(TopicPartition::new(topic, partition), start))
    }
}

fn consumer_properties(options: &Options, file: Properties) -> Result<Properties, Exit> {
    let extra: Properties = options.values("consumer-property").into_iter().map(owned_pair).collect();
    let group = group(options, [&file, &extra], "consumer.config")?;
    if group.is_some() && options.has("partition") {
        return usage_error("Options group and partition cannot be specified together.");
    }

    let mut properties = file;
    properties.extend(extra);
    let reset = if options.has("from-beginning") { "earliest" } else { "latest" };
    if let Some(configured) =
        properties.get("auto.offset.reset").filter(|configured| reset == "earliest" && *configured != reset)
    {
        screen::err(format!(
            "Can't simultaneously specify --from-beginning and 'auto.offset.reset={configured}', please remove one option"
        ));
        return Err(Exit::Failed);
    }

    let mut set = |key: &str, value: &str| properties.insert(key.to_owned(), value.to_owned());
    set("bootstrap.servers", options.text("bootstrap-server")?);
    if options.has("isolation-level") {
        set("isolation.level", options.text("isolation-level")?);
    }

    let mut default = |key: &str, value: &str| {
        properties.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    };
    default("auto.offset.reset", reset);
    default("client.id", "console-consumer");
    if group.is_none() {
        // Nobody needs the offsets of a group that nobody knows.
        default("enable.auto.commit", "false");
    }

    let group =
        group.unwrap_or_else(|| format!("console-consumer-{}", getrandom::u32().unwrap_or(0) % 100_000));
    properties.insert("group.id".to_owned(), group);
    Ok(properties)
}

/// The group that was chosen. It can be named in several places, but must be the same everywhere.
pub(super) fn group(
    options: &Options,
    properties: [&Properties; 2],
    file_option: &str,
) -> Result<Option<String>, Exit> {
    let mut groups: Vec<&str> = options.value("group")?.into_iter().collect();
    groups.extend(properties.iter().filter_map(|properties| properties.get("group.id")).map(String::as_str));
    groups.sort_unstable();
    groups.dedup();
    if groups.len() > 1 {
        let list: Vec<String> = groups.iter().map(|group| format!("'{group}'")).collect();
        return usage_error(format!(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via \
             '--{file_option}') do not match. Detected group ids: {}",
            list.join(", ")
        ));
    }
    Ok(groups.first().map(|group| (*group).to_owned()))
}

/// What the options say about the formatter.
pub(crate) fn formatter_properties(options: &Options) -> Thrown<Properties> {
    let mut properties = connect::properties(options.value("formatter-config")?)?;
    for (option, key) in
        [("key-deserializer", "key.deserializer"), ("value-deserializer", "value.deserializer")]
    {
        if let Some(class) = options.value(option)?.filter(|class| !class.is_empty()) {
            properties.insert(key.to_owned(), class.to_owned());
        }
    }
    properties.extend(options.values("property").into_iter().map(owned_pair));
    Ok(properties)
}
