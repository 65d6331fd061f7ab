//! The second pass of an import, which sends the records with an idempotent producer.

use std::collections::VecDeque;

use client::{Acks, Codec, Delivery, Producer, Record};
use futures_util::FutureExt;
use operations::Progress;
use tokio_util::sync::CancellationToken;

use super::ledger::{Ledger, Outcome};
use crate::lines::{Line, Lines};
use crate::record::{Content, Encoder, Partitioner, Partitioning, REJECTIONS};
use crate::topics::Outline;
use crate::{Cluster, Error, Result};

/// The most records without a result.
const PENDING_RECORDS: usize = 50_000;
/// The results are collected after this many records.
const RECORDS_PER_CHECK: u64 = 64;

pub(super) struct Job<'a> {
    pub(super) topic: &'a str,
    pub(super) partitioner: Partitioner,
    pub(super) outline: &'a Outline,
    /// The compression that the largest record needs, and its size without any.
    pub(super) codec: Codec,
    pub(super) largest: usize,
    pub(super) stop: CancellationToken,
}

/// A record on its way.
struct Sent {
    delivery: Delivery,
    line: u64,
    partition: i32,
    source_offset: Option<i64>,
}

struct Sender<'a> {
    producer: Producer,
    pending: VecDeque<Sent>,
    ledger: &'a mut Ledger,
    /// The first record that has failed, by its line.
    failure: Option<(u64, Error)>,
}

/// Sends records until the first one fails. The ledger then has the outcome of all that were sent.
pub(super) async fn run(
    cluster: &Cluster,
    job: Job<'_>,
    lines: &mut Lines,
    encoder: &mut Encoder<'_>,
    ledger: &mut Ledger,
) -> Result<()> {
    let partitions = match job.outline.partitions {
        Some(partitions) => partitions,
        None => cluster.client.topic(job.topic).await?.partitions.len() as i32,
    };
    let mut partitioning = Partitioning::with(job.partitioner, partitions);
    let mut sender =
        Sender { producer: producer(cluster, &job)?, pending: VecDeque::new(), ledger, failure: None };
    let mut progress = Progress::new(lines.size);

    let send_all = async {
        lines.rewind()?;
        while let Some(line) = lines.next()?.filter(|_| sender.failure.is_none()) {
            let Line::Record(record) = line else { continue };
            let content = encoder.content(&record).await.map_err(|why| lines.error(why))?;
            let partition = partitioning.of(&content);
            let delivery = send(&sender.producer, job.topic, partition, &content)
                .await
                .map_err(|why| lines.error(why))?;
            sender.pending.push_back(Sent {
                delivery,
                line: lines.number,
                partition,
                source_offset: record.offset,
            });

            if lines.number.is_multiple_of(RECORDS_PER_CHECK) || content.size() > job.outline.batch_bytes() {
                sender.collect(PENDING_RECORDS).await;
                progress.at(lines.position);
                if job.stop.is_cancelled() {
                    return Err(Error::from("interrupted"));
                }
            }
        }
        Ok(())
    };
    let sent = send_all.await;

    sender.collect(0).await;
    sender.failure.map_or(sent, |(line, error)| Err(error.at(lines.place(line))))
}

fn producer(cluster: &Cluster, job: &Job<'_>) -> Result<Producer> {
    let client = cluster.client_with(|config| {
        config.acks = Acks::All;
        config.enable_idempotence = true;
        config.retries = config.retries.max(1);
        config.transactional_id.clear();
        config.batch_size = job.outline.batch_bytes();
        config.max_request_size = config.max_request_size.max(2 * job.largest);
        config.buffer_memory = config.buffer_memory.max(config.max_request_size);
        if job.codec != Codec::None {
            config.compression_type = job.codec;
        }
    })?;
    Ok(client.producer()?)
}

async fn send(
    producer: &Producer,
    topic: &str,
    partition: i32,
    content: &Content,
) -> client::Result<Delivery> {
    let headers = content.header_refs();
    let mut record = Record::to(topic).partition(partition).headers(&headers);
    if let Some(key) = &content.key {
        record = record.key(key);
    }
    if let Some(value) = &content.value {
        record = record.value(value);
    }
    if let Some(timestamp) = content.timestamp {
        record = record.timestamp(timestamp);
    }
    producer.send(record).await
}

impl Sender<'_> {
    /// Notes the results that have arrived, and waits for more until at most `most` records are pending.
    async fn collect(&mut self, most: usize) {
        loop {
            let must_wait = self.pending.len() > most;
            let Some(Sent { delivery, line, partition, source_offset }) = self.pending.front_mut() else {
                return;
            };
            let result = match (&mut *delivery).now_or_never() {
                Some(result) => result,
                None if must_wait => self.producer.wait_for_room(delivery).await,
                None => return,
            };

            let outcome = match &result {
                Ok(position) => position.offset.map_or(Outcome::Unknown, Outcome::Written),
                Err(error) if error.code().is_some_and(|code| REJECTIONS.contains(&code)) => {
                    Outcome::Rejected
                }
                Err(_) => Outcome::Unknown,
            };
            self.ledger.note(*line, *partition, *source_offset, outcome);
            if let Err(error) = result {
                self.failure.get_or_insert((*line, error.into()));
            }
            self.pending.pop_front();
        }
    }
}
