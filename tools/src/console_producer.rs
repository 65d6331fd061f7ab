//! `kafka-console-producer`: sends the lines of standard input as records.
//!
//! A thread of its own reads the input, because reading may block for ever.

mod lines;

use std::collections::VecDeque;
use std::io::{BufRead, IsTerminal, stdin, stdout};

use client::{Client, Delivery, ErrorCode, Producer, Record};
use tokio::sync::mpsc;

use self::lines::{Line, LineFormat};
use crate::advice;
use crate::connect::{self, Properties};
use crate::exception::{Exception, Thrown};
use crate::options::{Options, Refusal, owned_pair};
use crate::screen;
use crate::signals;
use crate::usage::Usage;

pub(crate) const USAGE: Usage = Usage::new(include_str!("../usage/kafka-console-producer.txt"));
const LOGGER: &str = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback";
const LINE_READER: &str = "org.apache.kafka.tools.LineMessageReader";
/// Lines that wait for the producer, and records whose results nobody has looked at yet.
const AHEAD: usize = 10_000;

/// Runs the tool. Returns its exit code.
pub(crate) async fn run(arguments: Vec<String>) -> u8 {
    let done = async {
        let task = Task::new(&arguments)?;
        Result::<u8, Refusal>::Ok(task.run().await?)
    };
    match done.await {
        Ok(code) => code,
        Err(Refusal::Thrown(exception)) => {
            advice::on(&exception);
            screen::err(exception.trace());
            1
        }
        Err(refusal) => refusal.print(USAGE),
    }
}

/// What the options ask for.
struct Task {
    client: Client,
    producer: Producer,
    topic: String,
    format: LineFormat,
    /// Whether each record waits for the result of the one before.
    in_step: bool,
}

impl Task {
    fn new(arguments: &[String]) -> Result<Self, Refusal> {
        let options = Options::read(USAGE, arguments).map_err(Refusal::with_usage)?;
        options.require(&["topic"])?;
        connect::check_servers(options.value("bootstrap-server")?.unwrap_or_default())?;
        if options.value("line-reader")? != Some(LINE_READER) {
            let message = format!("--line-reader: minikafka has no Java classes, only {LINE_READER}");
            return Err(Exception::new("java.lang.ClassNotFoundException", message).into());
        }
        let mut format =
            options.value("reader-config")?.map(connect::properties).transpose()?.unwrap_or_default();
        format.extend(options.values("property").into_iter().map(owned_pair));
        let client = connect::connect(&producer_properties(&options)?)?;
        Ok(Self {
            format: LineFormat::new(&format)?,
            producer: client.producer().map_err(Exception::from)?,
            topic: options.value("topic")?.unwrap_or_default().to_owned(),
            in_step: options.has("sync"),
            client,
        })
    }

    /// Returns the exit code. People end the tool with Ctrl-C, while their last lines still wait in a batch.
    async fn run(&self) -> Thrown<u8> {
        let mut open = VecDeque::new();
        let ended = tokio::select! {
            ended = self.send_lines(&mut open) => ended.map(|()| 0),
            code = signals::end() => Ok(code),
        };
        // Without a broker this takes minutes, so a further signal ends it.
        tokio::select! {
            () = self.finish(open) => ended,
            code = signals::end() => Ok(code),
        }
    }

    async fn send_lines(&self, open: &mut VecDeque<Sent>) -> Thrown<()> {
        let mut lines = read_lines();
        let mut number = 0;
        loop {
            let text = tokio::select! {
                text = lines.recv(), if open.len() < AHEAD => text,
                result = first_result(open) => {
                    if let Some(sent) = open.pop_front() {
                        self.report(&sent, result);
                    }
                    continue;
                }
            };
            let Some(text) = text else { break Ok(()) };
            number += 1;
            let line = self.format.read(&text, number)?;
            let mut sent = self.send(&line).await;
            if self.in_step {
                // Nothing follows that the batch could wait for.
                self.producer.flush().await;
                sent.result().await?;
            } else {
                open.push_back(sent);
            }
        }
    }

    async fn finish(&self, open: VecDeque<Sent>) {
        self.producer.flush().await;
        for mut sent in open {
            let result = sent.result().await;
            self.report(&sent, result);
        }
    }

    async fn send(&self, line: &Line<'_>) -> Sent {
        let headers: Vec<(&[u8], Option<&[u8]>)> =
            line.headers.iter().map(|(key, value)| (key.as_bytes(), value.map(str::as_bytes))).collect();
        let mut record = Record::to(&self.topic).headers(&headers);
        if let Some(key) = line.key {
            record = record.key(key);
        }
        if let Some(value) = line.value {
            record = record.value(value);
        }
        Sent {
            delivery: self.producer.send(record).await,
            key: line.key.map(str::len),
            value: line.value.map(str::len),
        }
    }

    /// Logs why a record was not written.
    fn report(&self, sent: &Sent, result: client::Result<()>) {
        let Err(error) = result else { return };
        let size =
            |size: Option<usize>| size.map_or_else(|| "null".to_owned(), |size| format!("{size} bytes"));
        let (topic, key, value) = (&self.topic, size(sent.key), size(sent.value));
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

/// Waits for the result of the first record.
async fn first_result(open: &mut VecDeque<Sent>) -> client::Result<()> {
    match open.front_mut() {
        Some(first) => first.result().await,
        None => std::future::pending().await,
    }
}

/// Reads the lines of standard input. With a terminal, a prompt says that the tool waits.
fn read_lines() -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(AHEAD);
    std::thread::spawn(move || {
        let mut input = stdin().lock();
        let has_prompt = input.is_terminal() && stdout().is_terminal();
        loop {
            if has_prompt {
                screen::out_text(">");
            }
            let mut line = Vec::new();
            match input.read_until(b'\n', &mut line) {
                Ok(0) | Err(_) => return,
                Ok(_) => {}
            }
            if line.ends_with(b"\n") {
                line.pop();
            }
            if line.ends_with(b"\r") {
                line.pop();
            }
            let line = String::from_utf8(line)
                .unwrap_or_else(|e| String::from_utf8_lossy(e.as_bytes()).into_owned());
            // For Java, a carriage return alone ends a line too.
            if line.split('\r').any(|line| sender.blocking_send(line.to_owned()).is_err()) {
                return;
            }
        }
    });
    receiver
}

/// Options that set a key of the producer. A key that was set by its name keeps its value, unless the option is given.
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

fn producer_properties(options: &Options) -> Thrown<Properties> {
    let mut properties =
        options.value("producer.config")?.map(connect::properties).transpose()?.unwrap_or_default();
    properties.extend(options.values("producer-property").into_iter().map(owned_pair));
    let servers = options.value("bootstrap-server")?.unwrap_or_default();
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
    Ok(properties)
}
