//! `kafka-replica-verification`: reads all replicas of topics again and again, and compares them.
//!
//! Only what is committed is compared. A replica that lags behind is reported, a replica that differs too.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::{Admin, OffsetAt, TopicPartition};
use futures_util::future::join_all;
use jiff::Timestamp;
use protocol::batch;

use crate::args::jopt::{Exit, Options, Usage, exit_with};
use crate::args::option::{Arity, Opt, Rewrite};
use crate::args::topic_filter::TopicFilter;
use crate::java::exception::Thrown;
use crate::java::time::log_time;
use crate::output::screen;
use crate::{connect, signals};

pub(crate) const USAGE: Usage = Usage {
    about: "Fetches partitions from all their replicas until it is interrupted. It reports records \
            that differ, and the largest lag.",
    options: &[
        Opt::text("broker-list", "HOST:PORT", "Brokers to contact first, separated by commas.").required(),
        Opt::text("topics-include", "REGEX", "Only the topics whose names match.").default(".*"),
        Opt::long(
            "time",
            "TIME",
            "Where to start: -1 for the end, -2 for the beginning, or a Unix time in milliseconds.",
        )
        .default("-1"),
        Opt::long("report-interval-ms", "MS", "How often to print the lag.").default("30000"),
        Opt::int("fetch-size", "BYTES", "How much to fetch from a partition at once.").default("1048576"),
        Opt::int("max-wait-ms", "MS", "How long to wait for new records in each round.").default("1000"),
        Opt::HELP,
        Opt::VERSION,
        Opt::rewritten("topic-white-list", Arity::One, Rewrite::Option("topics-include")),
    ],
    examples: &["kafka-replica-verification --broker-list localhost:9092 --topics-include orders --time -2"],
};

const CLASS: &str = "org.apache.kafka.tools.ReplicaVerificationTool";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    screen::log("WARN", "This tool is deprecated and may be removed in a future major release.", CLASS);
    tokio::select! {
        failed = verify(arguments) => failed,
        code = signals::end() => exit_with(code),
    }
}

/// Compares the replicas until something makes that impossible.
async fn verify(arguments: &[String]) -> Result<(), Exit> {
    let mut verification = Verification::prepare(arguments).await?;
    screen::out(format!("{}: verification process is started", now()));
    loop {
        verification.round().await?;
    }
}

fn now() -> String {
    log_time(Timestamp::now())
}

/// What the options ask for, and how far it is.
struct Verification {
    admin: Admin,
    /// The brokers with a replica of each partition.
    replicas: BTreeMap<TopicPartition, Vec<i32>>,
    /// Where the next round begins.
    offsets: BTreeMap<TopicPartition, i64>,
    fetch_size: i32,
    max_wait: Duration,
    report_interval: Duration,
    reported_at: Instant,
}

impl Verification {
    async fn prepare(arguments: &[String]) -> Result<Self, Exit> {
        let options = Options::read(USAGE, arguments)?;
        options.require(&["broker-list"])?;
        let servers = options.text("broker-list")?;
        connect::check_servers(servers)?;

        let filter = TopicFilter::new(options.value("topics-include")?.unwrap_or(".*"))?;
        let ms = |option| Thrown::Ok(Duration::from_millis(options.number(option)?.unwrap_or_default()));

        let admin = connect::with_addresses(connect::Properties::new(), Some(servers), None)?;
        let topics = admin.list_topics().await?;
        let chosen = topics.iter().filter(|topic| filter.fits(&topic.name));
        let replicas: BTreeMap<TopicPartition, Vec<i32>> = chosen
            .flat_map(|topic| {
                topic.partitions.iter().map(|partition| {
                    (TopicPartition::new(&topic.name, partition.index), partition.replicas.clone())
                })
            })
            .collect();
        if replicas.is_empty() {
            let why = "if specified, is either filtering out all topics or there is no topic.";
            screen::log_error(format!("No topics found. [topics-include] {why}"), CLASS);
            return Err(Exit::Failed);
        }

        let at = match options.number::<i64>("time")? {
            None | Some(-1) => OffsetAt::Latest,
            Some(-2) => OffsetAt::Earliest,
            Some(time) => OffsetAt::Time(time),
        };
        let queries = replicas.keys().map(|partition| (partition.clone(), at));
        let found = admin.list_offsets(queries.collect::<Vec<_>>()).await.all()?;
        let offsets = found.into_iter().filter_map(|(partition, found)| Some((partition, found.offset?)));

        Ok(Self {
            offsets: offsets.collect(),
            fetch_size: options.number("fetch-size")?.unwrap_or_default(),
            max_wait: ms("max-wait-ms")?,
            report_interval: ms("report-interval-ms")?,
            reported_at: Instant::now(),
            admin,
            replicas,
        })
    }

    /// Reads all replicas from the same offsets on, and compares them.
    async fn round(&mut self) -> Result<(), Exit> {
        let mut read: BTreeMap<TopicPartition, Vec<Replica>> = BTreeMap::new();
        let mut brokers: BTreeMap<i32, BTreeMap<TopicPartition, i64>> = BTreeMap::new();
        for (partition, replicas) in &self.replicas {
            for broker in replicas {
                if let Some(offset) = self.offsets.get(partition) {
                    brokers.entry(*broker).or_default().insert(partition.clone(), *offset);
                }
            }
        }

        let requests = brokers.iter().map(async |(broker, from)| {
            (*broker, self.admin.read_replicas(*broker, from, self.fetch_size, self.max_wait).await)
        });
        for (broker, response) in join_all(requests).await {
            // While a broker is away, its replicas are not compared.
            for (partition, records) in response.into_iter().flatten() {
                if let Ok(records) = records {
                    read.entry(partition).or_default().push(Replica::new(broker, &records));
                }
            }
        }

        let mut lag = (-1, None);
        for (partition, replicas) in read {
            let end = replicas.iter().map(|replica| replica.high_watermark).max().unwrap_or(-1);
            if replicas.len() == self.replicas[&partition].len() {
                match compare(&replicas) {
                    Ok((next, damaged)) => {
                        damaged.iter().for_each(|what| {
                            screen::out(format!("{}: partition {partition} {what}", now()));
                        });
                        if let Some(next) = next {
                            self.offsets.insert(partition.clone(), next);
                        }
                    }
                    Err(what) => {
                        screen::out(format!("{}: partition {partition}: {what}", now()));
                        return Err(Exit::Failed);
                    }
                }
            }
            let offset = self.offsets[&partition];
            if end - offset > lag.0 {
                lag = (end - offset, Some((partition, offset)));
            }
        }

        if self.reported_at.elapsed() > self.report_interval {
            self.reported_at = Instant::now();
            let (max, position) = lag;
            let (partition, offset) = position.map_or_else(
                || ("null".to_owned(), -1),
                |(partition, offset)| (partition.to_string(), offset),
            );
            let count = self.replicas.len();
            screen::out(format!(
                "{}: max lag is {max} for partition {partition} at offset {offset} among {count} partitions",
                now()
            ));
        }
        Ok(())
    }
}

/// What one broker has of a partition.
#[derive(Debug)]
struct Replica {
    broker: i32,
    high_watermark: i64,
    /// The last offset and the checksum of each batch.
    batches: Vec<(i64, u32)>,
}

impl Replica {
    fn new(broker: i32, records: &client::ReplicaRecords) -> Self {
        let headers = batch::batches(&records.batches).map_while(|batch| batch.ok()?.header().ok());
        let batches = headers.map(|header| (header.last_offset(), header.crc)).collect();
        Self { broker, high_watermark: records.high_watermark, batches }
    }
}

/// Compares the batches that all replicas have below their high watermark. Returns where to go on, and what
/// is damaged. Replicas with other offsets have another history: that is an error.
fn compare(replicas: &[Replica]) -> Result<(Option<i64>, Vec<String>), String> {
    let [first, others @ ..] = replicas else { return Ok((None, Vec::new())) };
    let mut next = None;
    let mut damaged = Vec::new();
    for (at, (offset, crc)) in first.batches.iter().enumerate() {
        let committed = |replica: &Replica| {
            replica.batches.get(at).copied().filter(|(offset, _)| *offset < replica.high_watermark)
        };

        if replicas.iter().any(|replica| committed(replica).is_none()) {
            break;
        }

        for other in others {
            let (other_offset, other_crc) = committed(other).unwrap_or_default();
            let one = first.broker;
            let another = other.broker;
            if other_offset != *offset {
                return Err(format!(
                    "replica {one}'s offset {offset} doesn't match replica {another}'s offset {other_offset}"
                ));
            }
            if other_crc != *crc {
                damaged.push(format!(
                    "has unmatched checksum at offset {offset}; replica {one}'s checksum {crc}; replica {another}'s checksum \
                     {other_crc}"
                ));
            }
        }

        next = Some(offset + 1);
    }

    Ok((next, damaged))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(broker: i32, high_watermark: i64, batches: &[(i64, u32)]) -> Replica {
        Replica { broker, high_watermark, batches: batches.to_vec() }
    }

    #[test]
    fn replicas_are_compared_up_to_the_lowest_high_watermark() {
        let leader = replica(1, 20, &[(4, 7), (9, 8), (19, 9)]);
        let follower = replica(2, 10, &[(4, 7), (9, 8), (19, 9)]);
        assert_eq!(compare(&[leader, follower]), Ok((Some(10), Vec::new())));
        let (_, damaged) = compare(&[replica(1, 5, &[(4, 7)]), replica(2, 5, &[(4, 6)])]).unwrap();
        let expected = "has unmatched checksum at offset 4; replica 1's checksum 7; replica 2's checksum 6";
        assert_eq!(damaged, [expected]);
        assert!(compare(&[replica(1, 9, &[(4, 7)]), replica(2, 9, &[(5, 7)])]).is_err());
    }
}
