//! Dead-letter queues (KIP-1191): a topic receives the records that a share group rejects, or that reach the
//! delivery limit.
//!
//! A dead-letter record is written at least once. While the dead-letter topic is unavailable, the original
//! record stays in the archiving state and the caller retries, whereas Apache Kafka gives up after a few
//! attempts. If the topic is not configured as a dead-letter queue, the records are skipped and the reason is
//! logged.

use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::BytesMut;
use coordinator::share::ShareKey;
use metadata::config::ShareGroupConfig;
use protocol::ErrorCode;
use protocol::batch::OpenRecordsError;
use protocol::batch::{self, BatchBuilder, RecordData, record_size};
use protocol::compress::DecompressError;
use protocol::compress::{LOG_RATIO, max_decompressed};
use protocol::memory::{self, Claim, Shortage};
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{ProduceRequest, TopicName};
use storage::AppendOrigin;
use storage::is_memory_shortage;
use storage::validate::validate;

use super::in_flight::DeadLetters;
use crate::clock;
use crate::cluster::auto_topics::{AutoTopics, is_valid_name};
use crate::cluster::peers::Peers;
use crate::config::{BrokerSettings, SettingsSource};
use crate::limits::shortage;
use crate::metadata_cache::MetadataCache;
use crate::replica::manager::ReplicaManager;
use crate::replica::own_append::append_for_all;
use crate::replica::partition::ReadBound;
use crate::replica::rules::Input;

/// The approximate maximum number of bytes that one call of [`DeadLetterQueues::write`] reads or writes.
const ROUND_BYTES: usize = 1 << 20;

/// Writes to the dead-letter queues of all groups.
pub(crate) struct DeadLetterQueues {
    settings: Arc<ArcSwap<BrokerSettings>>,
    source: Arc<SettingsSource>,
    metadata: Arc<MetadataCache>,
    auto_topics: Arc<AutoTopics>,
    replicas: Arc<ReplicaManager>,
    peers: Peers,
}

/// Why dead-letter records are not written.
enum Failure {
    /// A retry may succeed.
    Retriable(ErrorCode),
    /// A retry would fail too, for example because of the configuration.
    Permanent(String),
}

impl From<ErrorCode> for Failure {
    fn from(error: ErrorCode) -> Self {
        if error.is_retriable() { Self::Retriable(error) } else { Self::Permanent(error.name().to_owned()) }
    }
}

/// The key and the value of a header.
type Header = (Vec<u8>, Option<Vec<u8>>);

/// The parts of a record that are copied.
struct Original {
    offset: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<Header>,
}

impl DeadLetterQueues {
    pub(crate) fn new(
        peers: Peers,
        (settings, source): (Arc<ArcSwap<BrokerSettings>>, Arc<SettingsSource>),
        metadata: Arc<MetadataCache>,
        auto_topics: Arc<AutoTopics>,
        replicas: Arc<ReplicaManager>,
    ) -> Self {
        Self { settings, source, metadata, auto_topics, replicas, peers }
    }

    /// Writes some or all of these dead-letter records, starting with the first. Returns the last offset that
    /// was written or permanently skipped, or a retriable error.
    pub(super) async fn write(
        &self,
        key: &ShareKey,
        config: &ShareGroupConfig,
        mut letters: DeadLetters,
    ) -> Result<i64, ErrorCode> {
        let queue = config.dead_letter_queue.as_deref().unwrap_or_default();
        match self.try_write(key, queue, config.copies_dead_letters, &mut letters).await {
            Ok(last) => Ok(last),
            Err(Failure::Retriable(error)) => Err(error),
            Err(Failure::Permanent(reason)) => {
                let (group, DeadLetters { first, last, .. }) = (&*key.group, letters);
                let image = self.metadata.image();
                let topic = image.topics.by_id(key.topic).map_or("", |topic| &topic.name);
                tracing::warn!(
                    "The share group {group} is skipping the offsets {first} to {last} of {topic}-{} \
                     without writing them to its dead-letter queue '{queue}': {reason}",
                    key.partition
                );
                Ok(last)
            }
        }
    }

    /// Writes one batch of dead-letter records, and returns the source offset of the last one. On failure,
    /// `letters` is narrowed to the records that this call tried to write.
    async fn try_write(
        &self,
        key: &ShareKey,
        queue: &str,
        copies: bool,
        letters: &mut DeadLetters,
    ) -> Result<i64, Failure> {
        // A group's configuration can name any topic, so write only to one that has opted in as a dead-letter
        // queue.
        self.prepare(queue).await?;
        let image = self.metadata.image();
        let target = image.topics.by_name(queue).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        let settings = self.source.topic(&image, queue);
        if !settings.topic.is_dead_letter_queue {
            return Err(Failure::Permanent(
                "that topic needs errors.deadletterqueue.group.enable=true".to_owned(),
            ));
        }

        // All records from one source partition go to the same partition of the dead-letter topic.
        let topic = image.topics.by_id(key.topic).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
        let max_bytes = settings.log.max_message_bytes.min(settings.log.segment_bytes) as usize;
        let originals = if copies { self.read(key, letters, max_bytes).await? } else { Vec::new() };
        let index = key.partition % i32::try_from(target.partitions.len()).unwrap_or(i32::MAX).max(1);
        let leader = target.partitions.get(&index).map_or(-1, |partition| partition.leader);
        let limit = clock::millis(self.settings.load().request_timeout_ms.into());

        loop {
            let (batch, last) = batch_of(key, &topic.name, *letters, &originals, max_bytes);
            let produced = if leader == self.source.node_id {
                tokio::time::timeout(limit, self.append(queue, index, batch)).await
            } else {
                tokio::time::timeout(limit, self.send(leader, queue, index, batch)).await
            };

            match produced.unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT)) {
                Ok(()) => return Ok(last),
                // Retry with the first half of the range, so that one invalid record does not fail the
                // others. For example, a compacted topic rejects a record that has no key.
                Err(ErrorCode::INVALID_RECORD) if last > letters.first => {
                    letters.last = letters.first + (last - letters.first) / 2
                }
                Err(error) => {
                    letters.last = last;
                    return Err(error.into());
                }
            }
        }
    }

    /// Validates the name of the dead-letter topic, and creates the topic if it is missing and auto-creation
    /// is enabled.
    async fn prepare(&self, queue: &str) -> Result<(), Failure> {
        let settings = self.settings.load_full();
        let prefix = &settings.dead_letter_queue_prefix;
        let problem = if !is_valid_name(queue) || queue.starts_with("__") {
            "that is not a valid name for a dead-letter topic".to_owned()
        } else if !queue.starts_with(prefix) {
            format!("its name must begin with '{prefix}' (errors.deadletterqueue.topic.name.prefix)")
        } else if self.metadata.image().topics.by_name(queue).is_some() {
            return Ok(());
        } else if !settings.creates_dead_letter_queues {
            "that topic does not exist, and errors.deadletterqueue.auto.create.topics.enable is false"
                .to_owned()
        } else {
            let configs =
                [("errors.deadletterqueue.group.enable", "true"), ("message.timestamp.type", "CreateTime")];
            let configs = configs.map(|(name, value)| {
                CreatableTopicConfig::default().with_name(name.into()).with_value(Some(value.into()))
            });
            let topic = CreatableTopic::default()
                .with_name(TopicName(queue.to_owned().into()))
                .with_num_partitions(-1)
                .with_replication_factor(-1)
                .with_configs(configs.into());
            match self.auto_topics.create_these(None, vec![topic]).await {
                Some(error) if !error.is_retriable() => {
                    format!("that topic cannot be created: {}", error.name())
                }
                _ => return Ok(()),
            }
        };
        Err(Failure::Permanent(problem))
    }

    /// Reads the original records from the source partition, up to about [`ROUND_BYTES`]. Narrows `letters`
    /// to the offsets that were read.
    async fn read(
        &self,
        key: &ShareKey,
        letters: &mut DeadLetters,
        max_bytes: usize,
    ) -> Result<Vec<Original>, ErrorCode> {
        let partition = self.replicas.by_id(key.topic, key.partition)?;
        let (log_dir, DeadLetters { first, last, .. }) = (partition.log_dir(), *letters);
        let read = move || {
            let mut state = partition.lock_unless_stalled()?;
            let from = first.max(state.log.log_start_offset());
            let slice = partition.read(&mut state, from, ROUND_BYTES, ReadBound::HighWatermark, true).ok()?;
            drop(state);

            match slice.read().and_then(|bytes| Ok(originals(&bytes, first, last, max_bytes)?)) {
                // The record's headers say where it is, so one that can never be copied need not block the others.
                Err(error) if is_memory_shortage(&error) && memory::claims() == 0 => {
                    shortage::warn("copy a dead letter's record from", &partition.name);
                    Some((Vec::new(), first))
                }
                read => read.ok(),
            }
        };
        let read = self.replicas.read_blocking(log_dir, read).await.flatten();
        let (originals, read_up_to) = read.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        letters.last = read_up_to;
        Ok(originals)
    }

    /// Appends a batch to a dead-letter partition that this broker leads, and waits until it is committed.
    async fn append(&self, queue: &str, index: i32, mut batch: BytesMut) -> Result<(), ErrorCode> {
        let partition = self.replicas.by_name(queue, index)?;
        // Dead-letter records must not use the disk's reserved space. The error makes the caller retry.
        if self.replicas.reserve_of(&partition).blocks(queue) {
            if let Some(mut state) = partition.lock_unless_stalled() {
                partition.step(&mut state, Input::OutOfSpace);
            }
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }

        let (now_ms, settings) = (clock::now_ms(), partition.settings());
        let validated = validate(&mut batch, &settings.validate_args(&partition.name, now_ms));
        let mut batch = validated.map_err(|error| error.code())?.rewritten.unwrap_or(batch);

        let mut ack = None;
        let pending =
            append_for_all(&self.replicas, &partition, &mut batch, AppendOrigin::Client, now_ms, &mut ack)?;
        let (Some(pending), Some(ack)) = (pending, ack) else { return Ok(()) };
        ack.completed().await;
        succeeded(pending.result().unwrap_or(ErrorCode::REQUEST_TIMED_OUT))
    }

    /// Produces a batch to a dead-letter partition on another broker, with acks=all.
    async fn send(&self, leader: i32, queue: &str, index: i32, batch: BytesMut) -> Result<(), ErrorCode> {
        let partition = PartitionProduceData::default().with_index(index).with_records(Some(batch.freeze()));
        let topic = TopicProduceData::default()
            .with_name(TopicName(queue.to_owned().into()))
            .with_partition_data(vec![partition]);
        let timeout_ms = self.settings.load().request_timeout_ms;
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(timeout_ms).with_topic_data(vec![topic]);

        let peer = self.peers.acquire(leader).await.map_err(|_| ErrorCode::NETWORK_EXCEPTION)?;
        let (_, response) =
            peer.connection.request(9..=12, |_| request).await.map_err(|_| ErrorCode::NETWORK_EXCEPTION)?;
        peer.release();

        let result = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
        succeeded(result.map_or(ErrorCode::NETWORK_EXCEPTION, |result| ErrorCode(result.error_code)))
    }
}

fn succeeded(code: ErrorCode) -> Result<(), ErrorCode> {
    if code.is_error() { Err(code) } else { Ok(()) }
}

/// Extracts the records at offsets `first..=last` from the batches in `bytes`, stopping early once the
/// extracted records total [`ROUND_BYTES`]. Also returns the offset up to which the result is complete. A key,
/// value or list of headers above `max_bytes` is left out, because the dead-letter topic would not take it.
fn originals(
    bytes: &[u8],
    first: i64,
    last: i64,
    max_bytes: usize,
) -> Result<(Vec<Original>, i64), Shortage> {
    let mut claim = Claim::new();
    let (mut found, mut size, mut scratch, mut end) = (Vec::new(), 0, Vec::new(), last);
    for raw in batch::batches(bytes).map_while(Result::ok) {
        let Ok(header) = raw.header() else { break };
        let records = raw.open_records(max_decompressed(raw.bytes.len(), LOG_RATIO), &mut scratch);
        if let Err(OpenRecordsError::Decompress(DecompressError::NoMemory(shortage))) = records {
            return Err(shortage);
        }

        for record in records.into_iter().flatten().map_while(Result::ok) {
            let offset = header.base_offset + i64::from(record.offset_delta);
            if (first..=last).contains(&offset) {
                let [key, value] =
                    [record.key, record.value].map(|part| part.filter(|part| part.len() <= max_bytes));
                let header_bytes = record.headers.map(|header| {
                    size_of::<Header>() + header.key.len() + header.value.map_or(0, <[u8]>::len)
                });
                let header_bytes = Some(header_bytes.sum::<usize>()).filter(|bytes| *bytes <= max_bytes);
                let headers = header_bytes.map(|_| record.headers).into_iter().flatten();

                size += record.size + header_bytes.unwrap_or(0);
                let copy = || Original {
                    offset,
                    key: key.map(<[u8]>::to_vec),
                    value: value.map(<[u8]>::to_vec),
                    headers: headers
                        .map(|header| (header.key.to_vec(), header.value.map(<[u8]>::to_vec)))
                        .collect(),
                };
                found.push(claim.allocate(size.min(ROUND_BYTES + 3 * max_bytes), copy)?);
                if size >= ROUND_BYTES {
                    return Ok((found, offset));
                }
            }
        }

        // Use the batch's last offset, because compaction may have removed its last records.
        end = header.last_offset().clamp(first, last);
        if end == last {
            break;
        }
    }
    Ok((found, end))
}

/// Builds a batch of dead-letter records, and returns it with the last source offset that it covers. Stops
/// early if the batch has reached [`ROUND_BYTES`], or if the next record would take it over `max_bytes`
/// bytes. A record that is too large on its own is written without its value and headers, and if necessary
/// without its key.
fn batch_of(
    key: &ShareKey,
    topic: &str,
    letters: DeadLetters,
    originals: &[Original],
    max_bytes: usize,
) -> (BytesMut, i64) {
    let (partition, deliveries) = (key.partition.to_string(), letters.deliveries.to_string());
    let cause = if letters.is_rejected {
        "Offset rejected by client."
    } else {
        "Offset delivery count exceeded the threshold."
    };

    let (mut builder, now_ms, mut last) = (BatchBuilder::new(0), clock::now_ms(), letters.first);
    for offset in letters.first..=letters.last {
        let number = offset.to_string();
        let headers = [
            ("__dlq.errors.topic", topic),
            ("__dlq.errors.partition", &partition),
            ("__dlq.errors.offset", &number),
            ("__dlq.errors.group", &key.group),
            ("__dlq.errors.delivery.count", &deliveries),
            ("__dlq.errors.message", cause),
        ];
        let headers = headers.map(|(key, value)| (key.as_bytes(), Some(value.as_bytes())));
        let bare = RecordData { key: None, value: None, headers: &headers };

        // Look up the original record, to copy its key, value and headers. If copying is disabled or the
        // record is no longer in the log, the dead-letter record has only the headers above.
        let at = originals.binary_search_by_key(&offset, |original| original.offset);
        let original = at.ok().map(|at| &originals[at]);
        let copied = original.into_iter().flat_map(|original| &original.headers);
        let copied = copied.map(|(key, value)| (&key[..], value.as_deref()));
        let all: Vec<_> =
            copied.filter(|(key, _)| headers.iter().all(|(own, _)| own != key)).chain(headers).collect();
        let whole = original.map_or(bare, |Original { key, value, .. }| RecordData {
            key: key.as_deref(),
            value: value.as_deref(),
            headers: &all,
        });

        let fits = builder.size() + record_size(builder.count(), 0, &whole) <= max_bytes;
        if (!fits || builder.size() >= ROUND_BYTES) && !builder.is_empty() {
            break;
        }

        // A record that does not fit gets here only as the first of the batch. Write it anyway, so that every
        // call makes progress, but drop its value, its headers and, if necessary, its key.
        let keyed = RecordData { key: whole.key, ..bare };
        let is_key_small = builder.size() + record_size(builder.count(), 0, &keyed) <= max_bytes;
        builder.push(
            now_ms,
            if fits {
                &whole
            } else if is_key_small {
                &keyed
            } else {
                &bare
            },
        );
        last = offset;
    }
    (builder.build(), last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_keeps_the_headers_that_do_not_clash_with_those_of_the_queue() {
        let headers = [(&b"trace"[..], Some(&b"7"[..])), (&b"__dlq.errors.group"[..], Some(&b"old"[..]))];
        let mut source = BatchBuilder::new(0);
        source.push(0, &RecordData { key: None, value: Some(b"v"), headers: &headers });
        let (originals, _) = originals(&source.build(), 0, 0, 1_000).unwrap();

        let key = ShareKey { group: "g".into(), topic: uuid::Uuid::nil(), partition: 0 };
        let letters = DeadLetters { first: 0, last: 0, deliveries: 1, is_rejected: true };
        let (letter, _) = batch_of(&key, "t", letters, &originals, 1_000);

        let batch = batch::batches(&letter).next().unwrap().unwrap();
        let record = batch.records().unwrap().next().unwrap().unwrap();
        let values = record.headers.map(|header| String::from_utf8_lossy(header.value.unwrap()));
        assert_eq!(values.collect::<Vec<_>>().join("|"), "7|t|0|0|g|1|Offset rejected by client.");
    }
}
