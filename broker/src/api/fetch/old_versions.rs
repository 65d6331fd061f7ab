//! Down-conversion for old Fetch versions, to message format 0 (versions 0 and 1) or 1 (versions 2 and 3),
//! and to error codes that old clients know.
//!
//! Records are converted in memory, one partition at a time, on threads that do not serve other requests. A
//! response is limited to roughly [`MAX_BYTES`], which is charged to the client's share of the request memory
//! budget.
//!
//! As in Apache Kafka 3.9, a consumer of these versions receives no record headers and no transaction
//! markers. It does receive the records of aborted transactions.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use metadata::config::Value;
use metadata::image::ConfigResource;
use net::{Outbox, Reservation};
use protocol::ErrorCode;
use protocol::batch::message_set::{self, MessageSet};
use protocol::batch::{PREFIX_SIZE, batch_size};
use protocol::memory::Claim;
use protocol::wire::FieldWriter;
use storage::{LogSlice, is_shortage};

use crate::api::fetch::read::{Limits, ReadResult, read_loaded};
use crate::api::fetch::response::FetchResponseData;
use crate::blocking::run_blocking;
use crate::connection_state::ConnectionState;
use crate::context::Context;
use crate::fetch_session::PartitionRequest;
use crate::limits::client_quotas::{Muting, QuotaClient, QuotaKind};
use crate::limits::conversion::{LIGHT_BYTES, light_part};
use crate::limits::shortage::MemoryWait;
use crate::wire::{PartitionKey, TopicKey, begin_response};

/// The first version that gets record batches without conversion.
pub(super) const BATCHES: i16 = 4;
/// The first version whose clients know KAFKA_STORAGE_ERROR.
pub(super) const STORAGE_ERROR: i16 = 6;

/// Once a response has this many bytes of converted messages, its remaining partitions return no records.
const MAX_BYTES: usize = 8 * 1024 * 1024;
/// Replaces [`MAX_BYTES`] as the limit on a response's converted bytes while memory is short.
const LOW_MEMORY_MAX_BYTES: usize = 1024 * 1024;
/// Once this many bytes have been decompressed for a response, its remaining partitions return no records.
const MAX_DECOMPRESSED_BYTES: usize = 8 * MAX_BYTES;
/// How many times a fetch tries to reserve memory for the conversion, and the pause between attempts. If all
/// attempts fail, the response has no records.
const MEMORY_TRIES: usize = 20;
const MEMORY_PAUSE: Duration = Duration::from_millis(50);

/// Replaces KAFKA_STORAGE_ERROR with an error that old clients retry.
pub(super) fn hide_storage_errors(results: &mut [ReadResult]) {
    let failed = results.iter_mut().filter(|result| result.error == ErrorCode::KAFKA_STORAGE_ERROR);
    failed.for_each(|result| result.error = ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

/// The state of the down-conversion for one response: the converted message set of each partition, and the
/// memory and time used.
pub(super) struct Conversion {
    sets: HashMap<PartitionKey, MessageSet>,
    memory: Reservation,
    /// The time spent converting, excluding waits.
    took: Duration,
    muting: Arc<Muting>,
}

/// Why a partition's records were not converted.
enum Failure {
    /// The memory is not free now.
    Shortage,
    Code(ErrorCode),
}

impl Conversion {
    pub(super) fn new(ctx: &Context, connection: &ConnectionState) -> Self {
        let ConnectionState { listener, peer, principal, muting, .. } = connection;
        let memory = ctx.bounds.memory.reservation(listener, peer.ip(), principal);
        Self { sets: HashMap::new(), memory, took: Duration::ZERO, muting: muting.clone() }
    }

    /// Converts the records in `results`, which has one entry for each of `requests`. It also sets the length
    /// of each result's `slice` to the size of the converted messages, so that quotas and metrics count the
    /// bytes that are sent.
    ///
    /// Some batches, such as transaction markers, convert to no messages. This function advances the
    /// request's fetch offset past them and reads again. Otherwise the consumer would receive nothing, and
    /// would fetch the same offset forever.
    pub(super) async fn convert(
        &mut self,
        ctx: &Context,
        requests: &mut [PartitionRequest],
        results: &mut [ReadResult],
        limits: &Limits,
    ) {
        let granted = self.reserve(results.iter().map(ReadResult::len).sum()).await;
        if granted.is_none() {
            results.iter_mut().for_each(|result| result.slice = None);
        }

        // Divide the response evenly among the partitions that have records.
        let mut left = limits.max_bytes.min(granted.unwrap_or(0));
        let (mut decompressed_bytes, mut wait) = (0, MemoryWait::default());
        let share = left / results.iter().filter(|result| result.len() > 0).count().max(1);

        for (request, result) in requests.iter_mut().zip(results) {
            // Reject a consumer if the topic has down-conversion disabled.
            if result.error == ErrorCode::NONE
                && limits.follower.is_none()
                && !is_enabled(ctx, &request.key.0)
            {
                *result = ReadResult::failed(request.key.clone(), ErrorCode::UNSUPPORTED_VERSION);
            }

            // Convert until the size limits are reached. The limits are ignored until one partition has
            // yielded messages, so that the consumer always makes progress.
            let room = usize::try_from(request.max_bytes).unwrap_or(0).min(share);
            while result.len() > 0
                && (self.sets.is_empty() || (left > 0 && decompressed_bytes < MAX_DECOMPRESSED_BYTES))
            {
                match self.convert_partition(ctx, result, request.fetch_offset, limits.version, room).await {
                    Err(Failure::Code(error)) => *result = ReadResult::failed(request.key.clone(), error),
                    // The consumer gets this partition's records with a later fetch.
                    Err(Failure::Shortage) if !self.sets.is_empty() => break,
                    Err(Failure::Shortage) => {
                        let partition = format!("{}-{}", topic_name(&request.key.0), request.key.1);
                        if !wait.pause("convert a batch for an old consumer of", &partition).await {
                            *result = ReadResult::failed(request.key.clone(), ErrorCode::MESSAGE_TOO_LARGE);
                        }
                    }
                    Ok(set) if !set.bytes.is_empty() => {
                        left = left.saturating_sub(set.bytes.len());
                        decompressed_bytes += set.opened_bytes;
                        self.sets.insert(request.key.clone(), set);
                        break;
                    }
                    Ok(set) if set.next_offset > request.fetch_offset => {
                        // These batches converted to no messages, so read again from the offset after them.
                        request.fetch_offset = set.next_offset;
                        tokio::task::yield_now().await;
                        let again = read_loaded(ctx, std::slice::from_ref(request), limits).await.pop();
                        *result =
                            again.unwrap_or_else(|| ReadResult::failed(request.key.clone(), ErrorCode::NONE));
                    }
                    Ok(_) => break,
                }
            }

            if let Some(slice) = &mut result.slice {
                slice.len = self.sets.get(&request.key).map_or(0, |set| set.bytes.len());
            }
        }

        if self.sets.is_empty() {
            self.memory.release();
        }
    }

    /// Reserves memory for converting `stored` bytes of batches. Returns the size limit for the response, or
    /// `None` if no memory became available.
    async fn reserve(&mut self, stored: usize) -> Option<usize> {
        if stored == 0 {
            return Some(0);
        }

        for _ in 0..MEMORY_TRIES {
            let granted = [MAX_BYTES, LOW_MEMORY_MAX_BYTES]
                .into_iter()
                .find(|limit| self.memory.try_hold(stored.min(*limit)));
            if granted.is_some() {
                return granted;
            }
            tokio::time::sleep(MEMORY_PAUSE).await;
        }
        None
    }

    /// Converts the records of one partition.
    async fn convert_partition(
        &mut self,
        ctx: &Context,
        result: &ReadResult,
        offset: i64,
        version: i16,
        room: usize,
    ) -> Result<MessageSet, Failure> {
        let convert = |log: &[u8]| {
            message_set::to_messages(log, i8::from(version >= 2), offset, room).map_err(|error| {
                match error.is_shortage() {
                    true => Failure::Shortage,
                    false => Failure::Code(error.code()),
                }
            })
        };
        let whole = || convert(&read_batches(result, room)?);
        let light = || {
            let log = read_batches(result, room.min(LIGHT_BYTES))?;
            Some(light_part(&log)).filter(|part| !part.is_empty()).map(convert).transpose()
        };

        // A decompression slot is a permit to run expensive work, and there are only a few. If one is free,
        // convert all batches. Otherwise convert only the leading batches that are cheap to convert. If even
        // the first batch is expensive, wait for a slot.
        if let Ok(_slot) = ctx.decompressors.take() {
            return run_blocking(|| self.timed(whole));
        }
        match ctx.converters.run_with_permit(|| self.timed(light)).await? {
            Some(set) => Ok(set),
            None => ctx.decompressors.run_with_permit(|| self.timed(whole)).await,
        }
    }

    fn timed<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let done = work();
        self.took += began.elapsed();
        done
    }

    /// Charges the conversion time to the client's `request_percentage` quota. The usual accounting misses
    /// this time, because the conversion runs after the fetch has been parked.
    pub(super) fn count_time(&self, ctx: &Context, client: QuotaClient<'_>) {
        let percent = self.took.as_secs_f64() * 100.0;
        self.mute(
            ctx,
            ctx.client_quotas.record(&ctx.metadata.image(), QuotaKind::RequestTime, client, percent),
        );
    }

    /// Mutes the connection for the throttle time. For most requests, the broker takes that time from the
    /// response's throttle time field. Fetch version 0 has no such field, so this explicit call is needed.
    pub(super) fn mute(&self, ctx: &Context, throttle_ms: u64) {
        if throttle_ms > 0 {
            ctx.client_quotas.mute(&self.muting, throttle_ms);
        }
    }

    /// Writes the whole response frame.
    pub(super) fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        response: &FetchResponseData,
        out: &mut Outbox,
    ) {
        // The messages are copied once more. Without the memory for that, the consumer has to fetch them again.
        let (bytes, mut claim) = (response.results.iter().map(ReadResult::len).sum(), Claim::new());
        let has_memory = claim.cover(bytes).is_ok();

        let mark = begin_response(out, correlation_id, false);
        out.buffer()
            .reserve(response.results.len() * super::PARTITION_BYTES + if has_memory { bytes } else { 0 });
        let mut w = FieldWriter::new(out.buffer(), false);
        if version >= 1 {
            w.i32(response.throttle_ms);
        }

        let topics = response.results.chunk_by(|a, b| a.key.0 == b.key.0);
        w.array(topics.clone().count());
        for topic in topics {
            let mut w = FieldWriter::new(out.buffer(), false);
            w.string(topic_name(&topic[0].key.0));
            w.array(topic.len());
            for result in topic {
                let set = self.sets.get(&result.key).filter(|_| has_memory && result.len() > 0);
                let messages = set.map_or(&[][..], |set| &set.bytes);
                let mut w = FieldWriter::new(out.buffer(), false);
                w.i32(result.key.1);
                w.i16(result.error.code());
                w.i64(result.high_watermark);
                w.bytes_length(messages.len());
                out.buffer().extend_from_slice(messages);
            }
        }
        out.end_frame(mark);
    }
}

/// These versions have no topic ids.
fn topic_name(topic: &TopicKey) -> &str {
    if let TopicKey::Name(name) = topic { name } else { "" }
}

/// The topic's `message.downconversion.enable`, which exists only in ZooKeeper mode.
fn is_enabled(ctx: &Context, topic: &TopicKey) -> bool {
    let key = ctx.settings_source.properties.topic_key("message.downconversion.enable");
    let (Some(key), TopicKey::Name(name)) = (key, topic) else { return true };

    let image = ctx.metadata.image();
    let overrides = image.configs.of(&ConfigResource::topic(&**name));
    let value = ctx.settings_source.with_layers(&image, |layers| layers.resource_value(&overrides, key));
    !matches!(value, Some(Value::Boolean(false)))
}

/// Reads enough batches of a result to yield about `room` bytes of messages.
fn read_batches(result: &ReadResult, room: usize) -> Result<Bytes, Failure> {
    let failed = |error| match &result.owner {
        _ if is_shortage(&error) => Failure::Shortage,
        Some(owner) => Failure::Code(owner.failed(error)),
        None => Failure::Code(ErrorCode::KAFKA_STORAGE_ERROR),
    };
    result.slice.as_ref().map_or(Ok(Bytes::new()), |slice| read(slice, room)).map_err(failed)
}

/// Reads the first `room` bytes of a slice, or its whole first batch if that is larger. That is usually
/// enough for `room` bytes of messages, because messages are rarely smaller than the batches they come from.
fn read(slice: &LogSlice, room: usize) -> io::Result<Bytes> {
    let start =
        |len: usize| LogSlice { segment: slice.segment.clone(), len: len.min(slice.len), ..*slice }.read();
    let first = batch_size(&start(PREFIX_SIZE)?).ok().flatten().unwrap_or(PREFIX_SIZE);
    start(first.max(room))
}
