//! `kafka-console-share-consumer`: prints records that a share group gives to this tool.

use std::time::Duration;

use client::{Acknowledge, ShareConsumer, SharedRecord};

use crate::args::jopt::{Exit, Options, Usage, exit_with, owned_pair, usage_error};
use crate::args::option::{Opt, Values};
use crate::clients::config_file::{ConfigFile, State};
use crate::clients::console_consumer::format::Formatter;
use crate::clients::console_consumer::is_at_end;
use crate::clients::console_consumer::{formatter_properties, group, written};
use crate::clients::format_options;
use crate::connect::Properties;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;
use crate::signals;

pub(crate) const USAGE: Usage = Usage {
    about: "Joins a share group, prints the records that it is given, and accepts them. A new share \
            group starts at the end of the topic.",
    options: &[
        Opt::text("topic", "NAME", "The topic to read.").required().values(Values::Topics),
        Opt::text("group", "ID", "The share group, which is console-share-consumer if none is named.")
            .values(Values::Groups),
        Opt::flag("release", "Release each record for another delivery, instead of accepting it."),
        Opt::flag("reject", "Reject each record, so that it is not delivered again."),
        Opt::flag(
            "reject-message-on-error",
            "Reject a record that cannot be formatted and continue, instead of exiting.",
        ),
        Opt::int("max-messages", "N", "Exit after this many records."),
        Opt::int("timeout-ms", "MS", "Exit when no record has arrived for this long."),
        format_options::FORMATTER.default("org.apache.kafka.tools.consumer.DefaultMessageFormatter"),
        format_options::FORMATTER_PROPERTY.newer_name_of("property"),
        format_options::FORMATTER_CONFIG,
        format_options::KEY_DESERIALIZER,
        format_options::VALUE_DESERIALIZER,
        Opt::flag("enable-systest-events", "Accepted and ignored."),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.newer_name_of("consumer-config"),
        Opt::COMMAND_PROPERTY.newer_name_of("consumer-property"),
        Opt::text("consumer-config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::text("consumer-property", "KEY=VALUE", "The name of --command-property before Kafka 4.2."),
        Opt::text("property", "KEY=VALUE", "The name of --formatter-property before Kafka 4.2."),
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-console-share-consumer --bootstrap-server localhost:9092 --topic orders --group workers",
        "kafka-console-share-consumer --bootstrap-server localhost:9092 --topic orders --release \
         --formatter-property print.delivery=true",
    ],
};

/// The output is written once this much is waiting.
const OUTPUT_BYTES: usize = 64 * 1024;
const CLASS: &str = "org.apache.kafka.tools.consumer.ConsoleShareConsumer";
const GROUP: &str = "console-share-consumer";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let mut task = Task::new(arguments).await?;
    let mut count = 0;
    let code = tokio::select! {
        code = task.print(&mut count) => code,
        code = signals::end() => code,
    };
    if let Err(error) = task.consumer.close().await {
        screen::mark_failed();
        screen::log_error("The last acknowledgements could not be sent", CLASS);
        screen::err(Exception::from(error));
    }
    screen::err(format!("Processed a total of {count} messages"));
    exit_with(code)
}

/// Records that have been formatted, but neither printed nor acknowledged.
#[derive(Default)]
struct Printing {
    output: Vec<u8>,
    records: Vec<SharedRecord>,
}

/// What the options ask for.
struct Task {
    client: client::Client,
    consumer: ShareConsumer,
    formatter: Formatter,
    /// What becomes of the records.
    how: Acknowledge,
    /// The number of records after which the tool ends.
    limit: Option<u64>,
    /// The tool ends when no record comes for so long.
    timeout: Duration,
    rejects_errors: bool,
}

impl Task {
    async fn new(arguments: &[String]) -> Result<Self, Exit> {
        let options = Options::read(USAGE, arguments).map_err(Exit::with_usage)?;
        if !options.has("topic") {
            return usage_error("--topic is a required argument");
        }
        options.require(&["bootstrap-server"])?;

        let how = match (options.has("reject"), options.has("release")) {
            (true, true) => {
                let message = "At most one of --reject and --release may be specified.";
                return usage_error(message);
            }
            (true, false) => Acknowledge::Reject,
            (false, true) => Acknowledge::Release,
            (false, false) => Acknowledge::Accept,
        };

        let file = ConfigFile::read(options.value("consumer-config")?)?;
        let properties = properties(&options, file.properties.clone())?;
        let formatter = Formatter::new(options.text("formatter")?, &formatter_properties(&options)?);
        let limit = options.number::<i32>("max-messages")?;
        let timeout = options.number::<i32>("timeout-ms")?.and_then(|ms| u64::try_from(ms).ok());

        let topic = options.text("topic")?;
        let client = file.connect(&properties, State::ShareOffsets(topic)).await?;
        Ok(Self {
            formatter: formatter.map_err(|exception| Exit::Usage(exception.message()))?,
            consumer: client.share_consumer([topic])?,
            client,
            how,
            limit: limit.and_then(|limit| u64::try_from(limit).ok()),
            timeout: timeout.map_or(Duration::MAX, Duration::from_millis),
            rejects_errors: options.has("reject-message-on-error"),
        })
    }

    /// Prints records until there are enough, none comes any more, or nobody reads the output.
    async fn print(&mut self, count: &mut u64) -> u8 {
        let mut printing = Printing::default();
        while self.limit.is_none_or(|limit| *count < limit) {
            // Records that are there already are printed together.
            let ready = self.consumer.try_recv();
            if (ready.is_none() || printing.output.len() >= OUTPUT_BYTES) && !self.flush(&mut printing) {
                return 0;
            }
            let next = match ready {
                Some(ready) => Ok(ready),
                None => self.next().await,
            };

            let shared = match next {
                Ok(shared) => shared,
                Err(exception) => {
                    self.flush(&mut printing);
                    let code = u8::from(!is_at_end(&exception, *count, &self.client, None).await);
                    screen::log_error("Error processing message, terminating consumer process: ", CLASS);
                    screen::err(exception);
                    return code;
                }
            };

            *count += 1;
            let formatted =
                self.formatter.write(&shared.record, Some(shared.delivery_count), &mut printing.output).await;
            match formatted {
                Ok(()) => printing.records.push(shared),
                Err(_) if !self.flush(&mut printing) => return 0,
                Err(exception) if self.rejects_errors => {
                    screen::log_error("Error processing message, rejecting this message: ", CLASS);
                    screen::err(exception);
                    self.consumer.acknowledge(&shared, Acknowledge::Reject);
                }
                Err(exception) => {
                    screen::log_error("Unknown error when running consumer: ", CLASS);
                    screen::err(exception);
                    return 1;
                }
            }
        }

        self.flush(&mut printing);
        0
    }

    /// An acknowledgement cannot be taken back, so the records are printed first. Returns false if nobody reads them.
    fn flush(&mut self, printing: &mut Printing) -> bool {
        let is_written = written(&mut printing.output);
        for shared in printing.records.drain(..).filter(|_| is_written) {
            self.consumer.acknowledge(&shared, self.how);
        }
        is_written
    }

    async fn next(&mut self) -> Thrown<SharedRecord> {
        match tokio::time::timeout(self.timeout, self.consumer.recv()).await {
            Ok(record) => Ok(record?),
            Err(_) => Err(Exception::new("org.apache.kafka.common.errors.TimeoutException", "null")),
        }
    }
}

fn properties(options: &Options, file: Properties) -> Result<Properties, Exit> {
    let extra: Properties = options.values("consumer-property").into_iter().map(owned_pair).collect();
    let group = group(options, [&file, &extra], "consumer-config")?.unwrap_or_else(|| GROUP.to_owned());
    let mut properties = file;
    properties.extend(extra);
    let servers = options.text("bootstrap-server")?;
    properties.insert("bootstrap.servers".to_owned(), servers.to_owned());
    properties.insert("group.id".to_owned(), group);
    properties.entry("client.id".to_owned()).or_insert_with(|| GROUP.to_owned());
    Ok(properties)
}
