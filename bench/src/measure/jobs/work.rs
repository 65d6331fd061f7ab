//! Prepares and runs each kind of job on one server.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use minikafka_tests::cluster::partition_view;
use minikafka_tests::wire::name;
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::compress::Codec;
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};
use rustix::fs::{Advice, fadvise};

use super::Job;
use crate::cell::{Kind, LARGEST, RECOMPRESSING, now_ms};
use crate::floor::jobs;
use crate::frames::Frames;
use crate::load::{Limit, Load, Walk};
use crate::measure::requests::warm_pages;
use crate::orders::Orders;
use crate::server::{Server, Side};
use crate::topic::Topics;

/// The batches of a backlog, which has about 1 GB.
const BACKLOG_BATCHES: usize = 1000;
/// The records in each batch of a compacted log.
const BATCH_RECORDS: usize = 500;
const VALUE_BYTES: usize = 100;
const HOUR_MS: i64 = 3_600_000;
/// The producers of [`Job::Producers`], and the most that they write.
const PRODUCERS: usize = 4;
const PRODUCING_TIME: Duration = Duration::from_secs(3);
const PRODUCED_BYTES: u64 = 2 << 30;
const JOB_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Kafka's numbers for the kinds of resources that have configurations.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// A job and the log that it works on. Every server and every round gets the same one.
pub(super) struct Work {
    job: Job,
    batches: Vec<Bytes>,
    /// The number of records in the log.
    pub(super) records: u64,
}

impl Work {
    pub(super) fn new(job: Job) -> Work {
        let (batches, records) = match job {
            Job::Compaction { keys } => (keyed_batches(keys), 2 * keys),
            Job::Backlog | Job::NewReplica => {
                let (batch, records) = LARGEST.batch(now_ms());
                (vec![batch; BACKLOG_BATCHES], BACKLOG_BATCHES as u64 * u64::from(records))
            }
            Job::Producers(..) => (Vec::new(), 0),
        };
        Work { job, batches, records }
    }

    /// Creates and fills a topic, and returns its name.
    pub(super) fn prepare(&self, server: &Server) -> io::Result<String> {
        let configs: &[(&str, &str)] = match self.job {
            Job::Compaction { .. } => &[("segment.ms", "3600000"), ("min.cleanable.dirty.ratio", "0")],
            Job::Producers(Kind::Recompress, _) => RECOMPRESSING,
            Job::Backlog | Job::NewReplica | Job::Producers(..) => &[],
        };
        let topic = Topics::of(server)?.create_on_first_node(1, configs)?;

        let mut wire = server.wire()?;
        for batch in &self.batches {
            succeeded("Produce", wire.produce(&topic, 0, batch.clone())?.0)?;
        }
        if matches!(self.job, Job::Compaction { .. }) && server.side != Side::Floor {
            // This record is newer than the others by more than `segment.ms`, so it rolls the segment.
            let mut last = BatchBuilder::new(0);
            last.push_pair(now_ms(), Some(b"last"), Some(b""));
            succeeded("Produce", wire.produce(&topic, 0, last.build().freeze())?.0)?;
            succeeded("AlterConfigs", wire.set_config((BROKER, ""), "log.cleaner.backoff.ms", Some("50")))?;
        }

        rustix::fs::sync();
        let bytes: u64 = self.batches.iter().map(|batch| batch.len() as u64).sum();
        warm_pages(&server.data()[0], bytes)?;
        if matches!(self.job, Job::Backlog | Job::NewReplica) {
            evict(&log_of(server, &topic))?;
        }
        Ok(topic)
    }

    /// Whether the job runs in this process instead of the server.
    pub(super) fn is_local(&self, server: &Server) -> bool {
        server.side == Side::Floor && matches!(self.job, Job::Compaction { .. } | Job::NewReplica)
    }

    /// Does the whole job, and returns the number of records that it has handled.
    pub(super) fn run(&self, server: &Server, topic: &str) -> io::Result<u64> {
        // The floor deletes this file with its directory, unless the next round replaces it.
        let (log, output) = (log_of(server, topic), server.data()[0].join("output"));
        let done = match (self.job, server.side) {
            (Job::Compaction { keys }, Side::Floor) => jobs::compact(&log, &output, keys as usize).map(drop),
            (Job::Compaction { .. }, _) => self.compact(server, topic),
            (Job::NewReplica, Side::Floor) => jobs::copy(&log, &output),
            (Job::NewReplica, _) => add_replica(server, topic),
            (Job::Backlog, _) => self.consume(server, topic),
            (Job::Producers(_, shape), _) => {
                let (batch, records) = shape.batch(now_ms());
                let limit = Limit { requests: PRODUCED_BYTES / batch.len() as u64, time: PRODUCING_TIME };
                let frames = Frames::produce(topic, 1, &batch, -1);
                let mut load = Load::connect(&[server.address()], PRODUCERS, 5, frames, Walk::NONE)?;
                return Ok(load.burst(limit)?.requests * u64::from(records));
            }
        };
        done.map(|()| self.records)
    }

    fn compact(&self, server: &Server, topic: &str) -> io::Result<()> {
        let changed = server.wire()?.set_config((TOPIC, topic), "cleanup.policy", Some("compact"));
        succeeded("AlterConfigs", changed)?;

        let checkpoint = server.data()[0].join("cleaner-offset-checkpoint");
        let done = format!("{topic} 0 {}", self.records);
        wait_until(|| fs::read_to_string(&checkpoint).is_ok_and(|text| text.lines().any(|line| line == done)))
    }

    fn consume(&self, server: &Server, topic: &str) -> io::Result<()> {
        let (bytes, requests) = (self.batches[0].len(), self.batches.len() as u64);
        let walk = Walk { step: (self.records / requests) as i64, end: self.records as i64 };

        let mut load = Load::connect(&[server.address()], 1, 1, Frames::fetch(topic, 1, bytes, bytes), walk)?;
        load.burst(Limit { requests, time: Duration::MAX }).map(drop)
    }
}

/// A record for each key, and then as many with random keys. So compaction must rewrite nearly every batch.
fn keyed_batches(keys: u64) -> Vec<Bytes> {
    let (mut orders, timestamp) = (Orders::default(), now_ms() - 2 * HOUR_MS);
    let batch = |first: u64| {
        let mut batch = BatchBuilder::new(0).codec(Codec::Lz4, None);
        for offset in (first..2 * keys).take(BATCH_RECORDS) {
            let key = if offset < keys { offset } else { orders.below(keys) }.to_string();
            batch.push_pair(timestamp, Some(key.as_bytes()), Some(orders.value(VALUE_BYTES)));
        }
        Bytes::copy_from_slice(&batch.build())
    };
    (0..2 * keys).step_by(BATCH_RECORDS).map(batch).collect()
}

fn add_replica(server: &Server, topic: &str) -> io::Result<()> {
    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1), BrokerId(2)]));
    let reassigned = ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![reassigned]);

    let mut wire = server.wire()?;
    let response = wire.call(0, &request)?;
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    for code in partitions.map(|partition| partition.error_code).chain([response.error_code]) {
        succeeded("AlterPartitionReassignments", ErrorCode(code))?;
    }

    wait_until(|| partition_view(&mut wire, topic, 0).is_some_and(|view| view.isr.len() == 2))
}

/// A broker's directory for the topic, or the floor's file.
fn log_of(server: &Server, topic: &str) -> PathBuf {
    server.data()[0].join(format!("{topic}-0"))
}

/// Removes a file, or the files of a directory, from the page cache. They must have been synced.
fn evict(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| evict(&entry?.path()));
    }
    Ok(fadvise(File::open(path)?, 0, None, Advice::DontNeed)?)
}

fn succeeded(request: &str, code: ErrorCode) -> io::Result<()> {
    if code == ErrorCode::NONE { Ok(()) } else { Err(io::Error::other(format!("{request}: {code:?}"))) }
}

fn wait_until(mut is_done: impl FnMut() -> bool) -> io::Result<()> {
    let deadline = Instant::now() + JOB_TIMEOUT;
    while !is_done() {
        if Instant::now() > deadline {
            return Err(io::Error::other(format!("the job took more than {JOB_TIMEOUT:?}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
