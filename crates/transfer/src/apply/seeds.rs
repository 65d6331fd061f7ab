//! Writes the seed records of a topic exactly once, without a transaction and without any state but the topic.
//!
//! A file always gives each partition the same records. So a partition's end offset says how many of them it has,
//! and a run continues from there. All runs use one producer id, and a record's offset as its sequence number. The
//! leader therefore drops what another run has just written, such as that of a second container.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use client::{Codec, ErrorCode, OffsetAt, Target};
use futures_util::{StreamExt, TryStreamExt, stream};
use operations::words::count;
use protocol::batch::BatchBuilder;
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{ProduceRequest, TopicName};

use super::placement::{Comparison, Placement, Records};
use crate::contents::Contents;
use crate::export::scan::{Ranges, Scan};
use crate::lines::{Line, Lines};
use crate::record::{Content, Encoder, PARTS, Partitioning, Texts};
use crate::schemas::Registration;
use crate::topics::{Outline, Plan};
use crate::{Cluster, Error, Result};

/// Controllers issue ids from 0 upward, and never get this far.
const PRODUCER_ID: i64 = 1 << 62;
/// The largest file. Its records are held in memory.
const FILE_BYTES: u64 = 256 << 20;
/// The most partitions of a topic that are written at the same time.
const CONCURRENT_PARTITIONS: usize = 16;

/// The seed records of one topic.
pub(super) struct Seeds<'a> {
    topic: &'a str,
    path: &'a Path,
    outline: Outline,
    codec: Codec,
    /// The schemas that the file itself carries, if it is an export.
    pub(super) schemas: Registration,
    /// The end offsets of the partitions that exist.
    ends: BTreeMap<i32, i64>,
    total: usize,
    missing: usize,
    /// A topic with other records where seeds belong gets no more, because they would follow newer ones.
    placement: Placement,
    is_encoded: bool,
}

impl<'a> Seeds<'a> {
    pub(super) async fn plan(
        cluster: &Cluster,
        topic: &'a str,
        path: &'a Path,
        plan: &Plan,
        declared: &Registration,
    ) -> Result<Self> {
        let mut lines = Lines::open(path)?;
        if lines.size > FILE_BYTES {
            let why = format!("it is larger than {} MiB. Use `minikafka import`", FILE_BYTES >> 20);
            return Err(Error::from(why).at(lines.name()));
        }

        let mut encoder = encoder(cluster, topic, declared).await?;
        let mut contents = Contents::read(&mut lines, &mut encoder).await?;
        let mut seeds = Self {
            topic,
            path,
            outline: plan.outline.clone(),
            codec: Codec::None,
            schemas: crate::import::plan_schemas(cluster, &mut contents, topic, &lines).await?,
            ends: BTreeMap::new(),
            total: contents.records as usize,
            missing: contents.records as usize,
            placement: Placement::Seeds,
            is_encoded: encoder.has_encoded.contains(&true),
        };

        if plan.existing_partitions > 0 {
            seeds.ends = cluster.offsets(topic, 0..plan.existing_partitions, OffsetAt::Latest).await?;
            let records = seeds.read(cluster, declared).await?;
            seeds.missing =
                records.iter().map(|(index, all)| all.len().saturating_sub(seeds.written(*index))).sum();
            seeds.placement = seeds.compare(cluster, &records).await?;
        }

        // Records that were written long ago may have expired since.
        if seeds.step().is_some() {
            seeds.codec = contents.check(&mut lines, &mut encoder, &seeds.outline).await?;
        }
        Ok(seeds)
    }

    fn written(&self, partition: i32) -> usize {
        self.ends.get(&partition).map_or(0, |end| *end as usize)
    }

    pub(super) fn step(&self) -> Option<String> {
        let how = if self.is_encoded { ", encoded with its schemas" } else { "" };
        let step = || format!("Write {} to topic {}{how}", count(self.missing, "record"), self.topic);
        (self.missing > 0 && self.placement == Placement::Seeds).then(step)
    }

    /// Says why the topic gets none of its seeds.
    pub(super) fn warning(&self) -> Option<String> {
        let (topic, path) = (self.topic, self.path.display());
        (self.placement == Placement::Others)
            .then(|| format!("topic {topic} has other records where those of {path} belong, so it gets none"))
    }

    /// Says why the topic can never have all of its seeds.
    pub(super) fn conflict(&self) -> Option<Error> {
        let Placement::Interrupted(found) = self.placement else { return None };
        Some(Error::from(format!(
            "topic {}: it has {found} of the {} in {}, and other records where the rest belong. \
             Delete the topic, or write the rest with `minikafka import --append` and remove `records`",
            self.topic,
            count(self.total, "record"),
            self.path.display()
        )))
    }

    /// Reads the records with the schema ids that the target has by now.
    async fn read(&self, cluster: &Cluster, declared: &Registration) -> Result<Records> {
        let partitions = match self.outline.partitions {
            Some(partitions) => partitions,
            None => cluster.client.topic(self.topic).await?.partitions.len() as i32,
        };
        let mut partitioning = Partitioning::new(partitions);
        let mut encoder = encoder(cluster, self.topic, declared).await?;
        encoder.ids = encoder.ids.and(Some(self.schemas.ids()));

        let mut lines = Lines::open(self.path)?;
        let mut records = Records::new();
        while let Some(line) = lines.next()? {
            let Line::Record(record) = line else { continue };
            let content = encoder.content(&record).await.map_err(|why| lines.error(why))?;
            records.entry(partitioning.of(&content)).or_default().push(content);
        }
        Ok(records)
    }

    /// Compares the first records of each partition with its seeds.
    async fn compare(&self, cluster: &Cluster, records: &Records) -> Result<Placement> {
        // Once retention or compaction has removed records, only the end offsets are left to go by.
        let by_ends = if self.missing == 0 { Placement::Seeds } else { Placement::Others };
        let starts = cluster.offsets(self.topic, self.ends.keys().copied(), OffsetAt::Earliest).await?;
        if starts.values().any(|start| *start > 0) {
            return Ok(by_ends);
        }

        // An open transaction can only be another producer's, and would hold up the scan.
        let ends = cluster.stable_ends(self.topic, self.ends.keys().copied()).await?;
        let seeds_of = |partition: &i32| records.get(partition).map_or(0, Vec::len) as i64;
        let ranges = self.ends.iter().map(|(index, end)| (*index, 0..(*end).min(seeds_of(index) + 1)));
        let ranges = Ranges::from_iter(ranges);
        let offsets: i64 = ranges.values().map(|range| range.end).sum();
        let stable = ranges
            .into_iter()
            .map(|(index, range)| (index, 0..range.end.min(ends.get(&index).copied().unwrap_or(0))));

        let mut scan = Scan::new(cluster, self.topic, stable.collect())?;
        let mut comparison = Comparison::new(records, self.is_encoded);
        let mut seen = 0;
        while let Some(found) = scan.next().await? {
            found.iter().for_each(|record| comparison.add(record));
            seen += found.len() as i64;
        }
        Ok(if seen == offsets { comparison.placement() } else { by_ends })
    }

    pub(super) async fn write(&self, cluster: &Cluster, declared: &Registration) -> Result<()> {
        if self.step().is_none() {
            return Ok(());
        }

        let records = self.read(cluster, declared).await?;
        let written = stream::iter(&records).map(|(index, records)| async move {
            let written = self.write_partition(cluster, *index, records).await;
            written.map_err(|error| error.at(format_args!("topic {}, partition {index}", self.topic)))
        });
        written.buffer_unordered(CONCURRENT_PARTITIONS).try_collect().await
    }

    async fn write_partition(&self, cluster: &Cluster, partition: i32, records: &[Content]) -> Result<()> {
        let mut next = self.written(partition);
        let mut progressed = Instant::now();
        while next < records.len() {
            let batch = self.batch(&records[next..], next);
            let sent = batch.count() as usize;
            let reached = match self.append(cluster, partition, batch).await? {
                (ErrorCode::NONE, _) => next + sent,
                // Another run is ahead.
                (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::DUPLICATE_SEQUENCE_NUMBER, _) => {
                    let ends = cluster.offsets(self.topic, [partition], OffsetAt::Latest).await?;
                    ends.get(&partition).map_or(next, |end| next.max(*end as usize))
                }
                (code, _) if code.is_retriable() => next,
                (_, why) => return Err(why.into()),
            };

            if reached > next {
                next = reached;
                progressed = Instant::now();
            } else if progressed.elapsed() > cluster.client.config().default_api_timeout {
                return Err(Error::transient(
                    "its leader does not accept the records. Check that enough replicas are in sync",
                ));
            } else {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        Ok(())
    }

    /// The first of these records that fit into a batch.
    fn batch(&self, records: &[Content], sequence: usize) -> BatchBuilder {
        let now_ms = net::wall_ms();
        let mut batch =
            BatchBuilder::new(0).codec(self.codec, None).producer(PRODUCER_ID, 0, sequence as i32);
        for record in records {
            if !batch.is_empty() && batch.size() + record.size() > self.outline.batch_bytes() {
                break;
            }
            record.with_data(|data| _ = batch.push(record.timestamp.unwrap_or(now_ms), data));
        }
        batch
    }

    /// Returns the leader's verdict, and its reason.
    async fn append(
        &self,
        cluster: &Cluster,
        partition: i32,
        batch: BatchBuilder,
    ) -> Result<(ErrorCode, String)> {
        let data =
            PartitionProduceData::default().with_index(partition).with_records(Some(batch.build().freeze()));
        let name = TopicName(self.topic.to_owned().into());
        let data = TopicProduceData::default().with_name(name).with_partition_data(vec![data]);
        let timeout_ms = cluster.client.config().request_timeout.as_millis().try_into().unwrap_or(i32::MAX);
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(timeout_ms).with_topic_data(vec![data]);

        let response = cluster.client.call(Target::Leader(self.topic, partition), &request).await?;
        let result = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
        let result = result.ok_or("it is missing from the Produce response")?;
        let code = ErrorCode(result.error_code);
        Ok((code, result.error_message.as_deref().unwrap_or(code.message()).to_owned()))
    }
}

/// An encoder that prefers the file's schemas to the registry's latest.
async fn encoder<'a>(cluster: &'a Cluster, topic: &'a str, declared: &Registration) -> Result<Encoder<'a>> {
    let mut encoder = Encoder::new(topic, cluster.known_schemas().await?, Texts::Encoded);
    encoder.ids = encoder.ids.filter(|_| !cluster.ignores_schemas());
    for (writer, part) in encoder.writers.iter_mut().zip(PARTS) {
        *writer = declared.writer(&format!("{topic}-{part}")).await?.map(Some);
    }
    Ok(encoder)
}
