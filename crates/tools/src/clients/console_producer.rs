//! `kafka-console-producer`: sends the lines of standard input as records.
//!
//! Apache Kafka's tool ends with 0 even if lines were not written. This one ends with 1 then, so that a
//! script notices.

mod input;
mod lines;
mod missing_topic;
mod serializers;

use std::collections::VecDeque;

use client::{Client, Delivery, ErrorCode, Producer, Record};
use futures_util::FutureExt;
use registry::Format;

use self::input::Piece;
use self::lines::{Line, LineFormat};
use self::serializers::Serializers;
use crate::args::jopt::{Exit, Options, Usage, exit_with, owned_pair};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};
use crate::output::{advice, screen};
use crate::signals;

pub(crate) const USAGE: Usage = Usage {
    about: "Sends each line of standard input as one record. It exits with 1 if a line could not be \
            written. An option that sets a producer property overrides the same property from \
            --command-config and --command-property.",
    options: &[
        Opt::text("topic", "NAME", "The topic to write to.").required().values(Values::Topics),
        Opt::text(
            "reader-property",
            "KEY=VALUE",
            "Set how lines are split. parse.key=true expects a key and then key.separator (a tab). \
             parse.headers=true expects headers such as a:1,b:2 first, and then headers.delimiter (a \
             tab). There are also headers.separator, headers.key.separator, null.marker and \
             ignore.error.",
        )
        .newer_name_of("property"),
        Opt::text("reader-config", "FILE", "Like --reader-property, but read from a file."),
        Opt::text(
            "line-reader",
            "CLASS",
            "The default, or one of Confluent's readers for Avro, Protobuf and JSON Schema.",
        )
        .default("org.apache.kafka.tools.LineMessageReader"),
        Opt::flag("sync", "Wait for each record to be acknowledged before sending the next."),
        Opt::text(
            "compression-codec",
            "CODEC",
            "Compress batches, with gzip if no codec is named. Without this option, nothing is compressed, \
             even if compression.type is set.",
        )
        .arity(Arity::ZeroOrOne)
        .values(Values::Choices(&["none", "gzip", "snappy", "lz4", "zstd"])),
        Opt::text("request-required-acks", "ACKS", "Sets acks: 0, 1, or -1 for all in-sync replicas.")
            .default("-1"),
        Opt::long("timeout", "MS", "Sets linger.ms, the time to wait for a batch to fill.").default("1000"),
        Opt::int("batch-size", "BYTES", "Sets batch.size.").default("16384"),
        Opt::int("max-partition-memory-bytes", "BYTES", "Also sets batch.size, and overrides --batch-size.")
            .default("16384"),
        Opt::long("max-memory-bytes", "BYTES", "Sets buffer.memory.").default("33554432"),
        Opt::long("max-block-ms", "MS", "Sets max.block.ms.").default("60000"),
        Opt::int("request-timeout-ms", "MS", "Sets request.timeout.ms.").default("1500"),
        Opt::int("message-send-max-retries", "N", "Sets retries."),
        Opt::long("retry-backoff-ms", "MS", "Sets retry.backoff.ms.").default("100"),
        Opt::long("metadata-expiry-ms", "MS", "Sets metadata.max.age.ms.").default("300000"),
        Opt::int("socket-buffer-size", "BYTES", "Sets send.buffer.bytes."),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.newer_name_of("producer.config"),
        Opt::COMMAND_PROPERTY.newer_name_of("producer-property"),
        Opt::text("producer.config", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::text("producer-property", "KEY=VALUE", "The name of --command-property before Kafka 4.2."),
        Opt::text("property", "KEY=VALUE", "The name of --reader-property before Kafka 4.2."),
        Opt::HELP,
        Opt::VERSION,
        Opt::rewritten("broker-list", Arity::One, Rewrite::Option("bootstrap-server")),
    ],
    examples: &[
        "kafka-console-producer --bootstrap-server localhost:9092 --topic orders",
        "kafka-console-producer --bootstrap-server localhost:9092 --topic orders --reader-property \
         parse.key=true --reader-property key.separator=:",
    ],
};

const LOGGER: &str = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback";
const LINE_READER: &str = "org.apache.kafka.tools.LineMessageReader";
/// The same class before Kafka 4.
const OLD_LINE_READER: &str = "kafka.tools.ConsoleProducer$LineMessageReader";
/// Records whose results nobody has looked at yet.
const MAX_PENDING_RECORDS: usize = 50_000;

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    run_as(USAGE, None, arguments).await
}

/// Runs the tool under any of its names. With `schemas`, each line is JSON for a schema of that format.
pub(super) async fn run_as(usage: Usage, schemas: Option<Format>, arguments: &[String]) -> Result<(), Exit> {
    let report = |exception: Exception| {
        advice::on(&exception);
        screen::err(exception.trace());
    };
    let done = async { exit_with(Task::new(usage, schemas, arguments).await?.run().await?) };
    done.await.map_err(|exit| exit.reported(report))
}

/// What the options ask for.
struct Task {
    client: Client,
    producer: Producer,
    topic: String,
    format: LineFormat,
    serializers: Option<Serializers>,
    /// Whether each record waits for the result of the one before.
    in_step: bool,
}

impl Task {
    async fn new(usage: Usage, schemas: Option<Format>, arguments: &[String]) -> Result<Self, Exit> {
        let options = Options::read(usage, arguments).map_err(Exit::with_usage)?;
        options.require(&["topic"])?;
        connect::check_servers(options.text("bootstrap-server")?)?;
        let schemas = match options.text("line-reader")? {
            LINE_READER | OLD_LINE_READER => schemas,
            "io.confluent.kafka.formatter.AvroMessageReader" => Some(Format::Avro),
            "io.confluent.kafka.formatter.json.JsonSchemaMessageReader" => Some(Format::Json),
            "io.confluent.kafka.formatter.protobuf.ProtobufMessageReader" => Some(Format::Protobuf),
            _ => {
                let message = format!(
                    "--line-reader: minikafka loads no Java classes and supports only {LINE_READER} and Confluent's readers"
                );
                return Err(Exception::new("java.lang.ClassNotFoundException", message).into());
            }
        };

        let mut format = connect::properties(options.value("reader-config")?)?;
        format.extend(options.values("property").into_iter().map(owned_pair));
        let serializers = match schemas {
            Some(schemas) => Some(Serializers::new(schemas, options.text("topic")?, &format).await?),
            None => None,
        };

        let properties = user_properties(&options)?;
        let client = connect::connect(&producer_properties(&options, properties)?)?;
        Ok(Self {
            format: LineFormat::new(&format)?,
            producer: client.producer()?,
            topic: options.text("topic")?.to_owned(),
            in_step: options.has("sync"),
            serializers,
            client,
        })
    }

    /// Returns the exit code. People end the tool with Ctrl-C, while their last lines still wait in a batch.
    async fn run(&self) -> Thrown<u8> {
        let mut progress = Progress::default();
        let ended = self.send_input(&mut progress).await;
        // Each record's result is reported below.
        let _ = self.producer.flush().await;
        while let Some(mut sent) = progress.open.pop_front() {
            let result = sent.result().await;
            self.report(&sent, result, &mut progress);
        }
        let Progress { lines, failed, .. } = progress;
        if failed > 0 {
            screen::err(format!("{failed} of {lines} lines were not written."));
        }
        Ok(ended?.max(u8::from(failed > 0)))
    }

    /// Returns the exit code for the signal that has ended the input, or 0.
    async fn send_input(&self, progress: &mut Progress) -> Thrown<u8> {
        let mut input = input::read(self.client.config().buffer_memory);
        let mut signal = std::pin::pin!(signals::end());
        let mut code = 0;

        loop {
            tokio::select! {
                biased;
                signalled = &mut signal, if code == 0 => {
                    // What was read already still comes.
                    input.close();
                    code = signalled;
                }
                result = self.first_result(&mut progress.open) => self.report_finished(result, progress),
                pieces = input.recv(), if progress.open.len() < MAX_PENDING_RECORDS => {
                    let Some(pieces) = pieces else { return Ok(code) };
                    for piece in pieces {
                        self.take(piece, progress).await?;
                    }
                }
            }
        }
    }

    /// Waits for the result of the oldest record.
    async fn first_result(&self, open: &mut VecDeque<Sent>) -> client::Result<()> {
        let is_full = open.len() >= MAX_PENDING_RECORDS;
        match open.front_mut() {
            Some(first) if is_full => self.producer.wait_for_room(first.result()).await,
            Some(first) => first.result().await,
            None => std::future::pending().await,
        }
    }

    /// Reports the oldest record, which has this result, and the finished ones behind it.
    fn report_finished(&self, first_result: client::Result<()>, progress: &mut Progress) {
        let mut next = Some(first_result);
        while let Some(result) = next
            && let Some(sent) = progress.open.pop_front()
        {
            self.report(&sent, result, progress);
            next = progress.open.front_mut().and_then(|sent| sent.result().now_or_never());
        }
    }

    async fn take(&self, piece: Piece, progress: &mut Progress) -> Thrown<()> {
        match piece {
            Piece::Line(text) => {
                progress.lines += 1;
                let Some(mut sent) = self.send_next(&text, progress).await? else { return Ok(()) };
                if self.in_step {
                    // Nothing follows that the batch could wait for. Its result has any error.
                    let _ = self.producer.flush().await;
                    sent.result().await?;
                } else if let Err(error) = &sent.delivery {
                    // This may have taken `max.block.ms`, and so may each line after it.
                    self.report(&sent, Err(error.clone()), progress);
                } else {
                    progress.open.push_back(sent);
                }
            }
            Piece::TooLong(size) => {
                progress.lines += 1;
                progress.failed += 1;
                let number = progress.lines;
                screen::log_error(
                    format!("Line {number} has {size} bytes, which is more than buffer.memory"),
                    LOGGER,
                );
            }
            Piece::Warning(message) => screen::log("WARN", message, LINE_READER),
            Piece::Unreadable(message) => return Err(Exception::new("java.io.IOException", message)),
        }

        Ok(())
    }

    /// Like [`Task::send_line`], but the first record does not wait in silence for a topic that is missing.
    async fn send_next(&self, text: &[u8], progress: &mut Progress) -> Thrown<Option<Sent>> {
        if progress.has_sent {
            return self.send_line(text, progress).await;
        }

        let hopeless = Box::pin(missing_topic::watch(&self.client, &self.topic));
        let sent = tokio::select! {
            biased;
            sent = self.send_line(text, progress) => sent?,
            exception = hopeless => return Err(exception),
        };
        progress.has_sent = sent.is_some();
        Ok(sent)
    }

    /// Returns `None` for a line that does not become a record.
    async fn send_line(&self, text: &[u8], progress: &mut Progress) -> Thrown<Option<Sent>> {
        if self.serializers.is_some() && text.trim_ascii().is_empty() {
            return Ok(None);
        }
        let line = self.format.read(text, progress.lines)?;
        let Some(serializers) = &self.serializers else { return Ok(Some(self.send(&line).await)) };

        match serializers.serialize(&line).await? {
            Ok([key, value]) => {
                let mut headers = line.headers;
                for (name, id) in [&key.header, &value.header].into_iter().flatten() {
                    let header = (name.as_bytes(), Some(&id[..]));
                    if headers.iter().rfind(|(other, _)| *other == header.0) != Some(&header) {
                        headers.push(header);
                    }
                }
                Ok(Some(
                    self.send(&Line { key: key.data.as_deref(), value: value.data.as_deref(), headers })
                        .await,
                ))
            }
            Err(why) => {
                progress.failed += 1;
                screen::err(format!(
                    "Line {} was not written, because {}",
                    progress.lines,
                    why.replace(char::is_control, " ")
                ));
                Ok(None)
            }
        }
    }

    async fn send(&self, line: &Line<'_>) -> Sent {
        let mut record = Record::to(&self.topic).headers(&line.headers);
        if let Some(key) = line.key {
            record = record.key(key);
        }
        if let Some(value) = line.value {
            record = record.value(value);
        }
        Sent {
            delivery: self.producer.send(record).await,
            key: line.key.map(<[u8]>::len),
            value: line.value.map(<[u8]>::len),
        }
    }

    /// Logs why a record was not written.
    fn report(&self, sent: &Sent, result: client::Result<()>, progress: &mut Progress) {
        let Err(error) = result else { return };
        progress.failed += 1;
        let size =
            |size: Option<usize>| size.map_or_else(|| "null".to_owned(), |size| format!("{size} bytes"));
        let topic = &self.topic;
        let key = size(sent.key);
        let value = size(sent.value);
        let message = format!(
            "Error when sending message to topic {topic} with key: {key}, value: {value} with error:"
        );
        let mut exception = Exception::from(error);
        if exception.is("InvalidTopicException") {
            let id = &self.client.config().client_id;
            let reported =
                format!("[Producer clientId={id}] Metadata response reported invalid topics [{topic}]");
            screen::log_error(reported, "org.apache.kafka.clients.Metadata");
            let message = format!("Invalid topics: [{topic}]");
            exception = Exception::of_code(ErrorCode::INVALID_TOPIC_EXCEPTION, Some(&message));
        }
        screen::log_error(message, LOGGER);
        screen::err(exception);
    }
}

/// What has become of the lines so far.
#[derive(Default)]
struct Progress {
    lines: usize,
    failed: usize,
    has_sent: bool,
    open: VecDeque<Sent>,
}

/// A record on its way.
struct Sent {
    delivery: client::Result<Delivery>,
    /// The sizes of key and value, for the message about a failure.
    key: Option<usize>,
    value: Option<usize>,
}

impl Sent {
    async fn result(&mut self) -> client::Result<()> {
        match &mut self.delivery {
            Ok(delivery) => delivery.await.map(drop),
            Err(error) => Err(error.clone()),
        }
    }
}

/// Options that set a key of the producer. A key that was set by its name keeps its value, unless the option
/// is given.
const MERGED: [(&str, &str); 8] = [
    ("timeout", "linger.ms"),
    ("request-required-acks", "acks"),
    ("request-timeout-ms", "request.timeout.ms"),
    ("retry-backoff-ms", "retry.backoff.ms"),
    ("max-memory-bytes", "buffer.memory"),
    ("batch-size", "batch.size"),
    ("max-partition-memory-bytes", "batch.size"),
    ("metadata-expiry-ms", "metadata.max.age.ms"),
];

/// The properties that the user has set by their names.
fn user_properties(options: &Options) -> Thrown<Properties> {
    let mut properties = connect::properties(options.value("producer.config")?)?;
    properties.extend(options.values("producer-property").into_iter().map(owned_pair));
    Ok(properties)
}

fn producer_properties(options: &Options, mut properties: Properties) -> Thrown<Properties> {
    let servers = options.text("bootstrap-server")?;
    let codec = match options.value("compression-codec")?.filter(|codec| !codec.is_empty()) {
        Some(codec) => codec,
        None if options.has("compression-codec") => "gzip",
        None => "none",
    };
    properties.insert("bootstrap.servers".to_owned(), servers.to_owned());
    properties.insert("compression.type".to_owned(), codec.to_owned());
    properties.entry("client.id".to_owned()).or_insert_with(|| "console-producer".to_owned());

    for (option, key) in MERGED.into_iter().chain([("max-block-ms", "max.block.ms")]) {
        if let Some(value) = options.value(option)?
            && (options.has(option) || !properties.contains_key(key))
        {
            properties.insert(key.to_owned(), value.to_owned());
        }
    }

    // These options have no default. Apache Kafka's tool retries three times, which does not outlast an
    // election.
    for (option, key) in
        [("message-send-max-retries", "retries"), ("socket-buffer-size", "send.buffer.bytes")]
    {
        if let Some(value) = options.value(option)? {
            properties.insert(key.to_owned(), value.to_owned());
        }
    }
    Ok(properties)
}
