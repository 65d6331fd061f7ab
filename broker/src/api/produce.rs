//! Produce (key 0), versions 0-13.
//!
//! This is the hot path, so the handler works on the request directly in the connection's buffer. It
//! validates each batch and its records, decompressing them if necessary. It then writes the offset and the
//! leader epoch into the batch in place, and appends the batch to the file with one write. If validation has
//! to rewrite a batch, the rewritten copy is appended instead.
//!
//! The replica's [rules](crate::replica::rules) decide when a batch is acknowledged.
//!
//! - Each partition has exactly one batch of magic 2. Before version 3 it may have a message set, which is
//!   converted to one batch.
//! - A request with a transactional id may have to wait for the coordinator ([`transaction`]).
//! - A request with acks=0 gets no response. After an error the connection is closed, so that the client
//!   notices.
//!
//! Changes by version:
//! - v5 adds the log start offset to the response.
//! - v7 allows zstd compression.
//! - v8 adds an error message, and errors for individual records.
//! - v10 adds leader hints.
//! - v13 identifies topics by id (KIP-516).

mod authorize;
mod old_versions;
pub(crate) mod request;
mod stall_wait;
pub(crate) mod transaction;

use std::sync::Arc;

use net::{Outbox, RequestOutcome, RetainedMemory};
use protocol::ErrorCode;
use protocol::batch::{BatchHeader, HEADER_SIZE, batches, message_set};
use protocol::compress::{CLIENT_RATIO, DecompressError, max_decompressed};
use protocol::frame::{DISCARDED_RECORDS, POSTPONED_RECORDS};
use protocol::request::HeaderView;
use protocol::response_parts::{Part, Scope};
use protocol::wire::FieldWriter;
use storage::validate::{self, ValidateError};
use storage::{AppendOrigin, Log, ProducerArgs, VerificationGuard};

use self::request::{PartitionResult, ProduceRequest, ProducedTopic, TopicResult};
use crate::api::Request;
use crate::blocking::run_blocking;
use crate::clock;
use crate::connection_state::Produced;
use crate::context::Context;
use crate::dev_hooks::results;
use crate::limits::shortage::produce_error;
use crate::metrics::{Flow, error_codes};
use crate::replica::acks::PendingAck;
use crate::replica::partition::{Appended, Partition};
use crate::replica::rules::{Acks, Input};
use crate::verification::Protocol;
use crate::verification::permits::{Permit, Permits};
use crate::wire::{Leaders, begin_response, put_node_endpoints};

/// The first version that requires record batches, and the first with a transactional id.
const BATCHES: i16 = 3;
/// The first version with compact fields and tagged fields.
const FLEXIBLE: i16 = 9;
/// The client id of Kafka's own tools. They may write to internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";

/// Batches with more bytes than this are appended with `block_in_place`, because the write may take a while.
const INLINE_BYTES: usize = 256 * 1024;

/// A Produce request in the connection's buffer.
struct Received<'a> {
    header: &'a HeaderView,
    frame: &'a mut [u8],
    request: ProduceRequest,
    listener: &'a Arc<str>,
}

/// The state that is shared by the appends of one request.
struct Appending<'a> {
    ctx: &'a Context,
    header: &'a HeaderView,
    request_bytes: usize,
    produced: &'a mut Produced,
    acks: Acks,
    has_transactional_id: bool,
    /// For each partition, whether its batch may be appended. `None` if all batches may be appended, because
    /// the request has no transactional id and no partition is denied.
    permits: Option<std::vec::IntoIter<Permit>>,
    /// The token that was issued when the current batch's partition was verified to be in the producer's
    /// transaction (KIP-890). The append checks that the token is still valid.
    guard: Option<VerificationGuard>,
    /// Collects the results of the batches that wait for replication or an fsync. `None` until there is such
    /// a batch.
    ack: Option<Arc<PendingAck>>,
}

/// Handles a Produce request.
pub(crate) fn handle_request(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = request;
    let Some(request) = ProduceRequest::read(header, frame) else { return undecodable(header) };

    // Decide which partitions may be written. A transactional request may have to wait for the coordinator.
    let access = ctx.authorizer.is_some().then(|| ctx.access(connection, header.api_key));
    let produced = &mut connection.produced;
    let injected_error = connection.injected_error.as_deref();
    let received = Received { header, frame, request, listener: &connection.listener };
    let decide = || authorize::decide(ctx, access.as_ref(), injected_error, &received);
    if received.request.has_transactional_id() {
        if let Some(wait) = transaction::check(ctx, &received, produced, decide) {
            return wait;
        }
    } else if access.is_some() || injected_error.is_some() {
        produced.permits = authorize::permits(decide());
    }

    // If a log directory is stalled, park the request instead of blocking this thread on it.
    if let Some(wait) = stall_wait::wait(ctx, &received, produced) {
        connection.retained =
            RetainedMemory { has_records: true, ..RetainedMemory::bytes(received.frame.len()) };
        return wait;
    }

    if header.api_version < BATCHES {
        return old_versions::run_in_slot(ctx, received, produced, |received, produced| {
            handle(ctx, received, produced, out)
        });
    }

    let written_bytes = received.frame.len();
    // A producer with acks=0 may disconnect while its later requests are still unread.
    let has_records = received.request.acks == 0;
    connection.retained =
        RetainedMemory { written_bytes, has_records, ..RetainedMemory::bytes(received.request.memory()) };
    handle(ctx, received, produced, out)
}

/// Appends the batches of a request and responds. This function does not wake waiting fetches. It adds their
/// partitions to `produced`, and the caller wakes them afterwards.
fn handle(
    ctx: &Arc<Context>,
    received: Received<'_>,
    produced: &mut Produced,
    out: &mut Outbox,
) -> RequestOutcome {
    let Received { header, frame, mut request, listener } = received;
    let version = header.api_version;
    let correlation_id = header.correlation_id;

    let permits = produced.permits.take().map(Permits::take);
    let Some(acks) = Acks::of(request.acks) else {
        let results = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        results.for_each(|result| result.error = ErrorCode::INVALID_REQUIRED_ACKS);
        encode(&ctx.metadata.leaders(listener), version, correlation_id, &request.topics, out);
        return RequestOutcome::Responded;
    };

    // Append each partition's batch. The partitions succeed or fail independently.
    let has_transactional_id = request.has_transactional_id();
    let mut appending = Appending {
        ctx,
        header,
        request_bytes: frame.len(),
        produced,
        acks,
        has_transactional_id,
        permits,
        guard: None,
        ack: None,
    };
    for TopicResult { topic, partitions } in &mut request.topics {
        partitions.iter_mut().for_each(|result| appending.produce(topic, result, frame));
    }
    let ack = appending.ack;

    if acks == Acks::None {
        return without_response(header, frame, request, ack);
    }

    // Respond at once if no batch is waiting for replication or an fsync.
    let Some(ack) = ack else {
        encode(&ctx.metadata.leaders(listener), version, correlation_id, &request.topics, out);
        return RequestOutcome::Responded;
    };

    // The response must wait for replication or an fsync. Start the timeout now, even if earlier responses on
    // this connection are still pending.
    let ctx = ctx.clone();
    let listener = listener.clone();
    let deadline = tokio::time::Instant::now() + request.timeout;
    RequestOutcome::Pending(Box::pin(async move {
        // Batches that are still waiting at the deadline get REQUEST_TIMED_OUT.
        ack.completed_or_late(deadline).await;

        let mut topics = request.topics;
        topics.iter_mut().flat_map(|topic| &mut topic.partitions).for_each(PartitionResult::complete);
        let mut out = Outbox::new();
        encode(&ctx.metadata.leaders(&listener), version, correlation_id, &topics, &mut out);
        Some(out)
    }))
}

/// Completes a request with acks=0.
fn without_response(
    header: &HeaderView,
    frame: &[u8],
    request: ProduceRequest,
    ack: Option<Arc<PendingAck>>,
) -> RequestOutcome {
    // Closing the connection is the only way to report an error.
    report_results(&request.topics);
    let failed = request.topics.iter().flat_map(|t| &t.partitions).find(|p| p.error != ErrorCode::NONE);
    if let Some(failed) = failed {
        let client_id = header.client_id(frame).unwrap_or_default();
        let error = failed.error.name();
        return RequestOutcome::Close(format!(
            "a produce with acks=0 from client {client_id:?} failed with {error}"
        ));
    }

    // Not reading the connection is the only way to slow the producer down.
    let Some(ack) = ack else { return RequestOutcome::NoResponse };
    RequestOutcome::Exclusive(Box::pin(async move {
        ack.completed().await;
        drop(request);
        Some(Outbox::new())
    }))
}

/// Reports each partition's result to the request log and the fault injection rules of `dev`.
fn report_results(topics: &[TopicResult]) {
    if !results::is_observed() {
        return;
    }

    for TopicResult { topic, partitions } in topics {
        let (topic, topic_id) = match topic {
            ProducedTopic::Name(name) => (Some(name.as_str()), None),
            ProducedTopic::Id(id) => (None, Some(*id)),
        };
        for result in partitions {
            let scope = Scope { topic, partition: Some(result.index), ..Scope::default() };
            results::report_part(Part {
                scope,
                topic_id,
                error: result.error,
                offset: Some(result.base_offset),
            });

            // The message for the whole batch only says that some of its records are invalid.
            let of_record = result.record_errors.first().map(|(_, message)| message);
            if let Some(message) = of_record.or(result.message.as_ref()) {
                results::report_message(message);
            }
        }
    }
}

fn undecodable(header: &HeaderView) -> RequestOutcome {
    RequestOutcome::Close(format!("undecodable Produce v{} request", header.api_version))
}

impl Appending<'_> {
    /// Appends the batch of one partition, or remembers that its producer will send it again.
    fn produce(&mut self, topic: &ProducedTopic, result: &mut PartitionResult, frame: &mut [u8]) {
        let records = result.records.clone();
        self.try_produce(topic, result, frame);

        // A producer splits a batch that is too large, and the parts keep their sequence numbers.
        let comes_again = |error: ErrorCode| error.is_retriable() || error == ErrorCode::MESSAGE_TOO_LARGE;
        if result.error.is_error()
            && comes_again(result.error)
            && let Some(Ok(batch)) =
                records.and_then(|range| frame.get(range)).map(BatchHeader::parse_current)
            && batch.has_producer_id()
        {
            self.ctx.replicas.rejected_batches.record((topic, result.index), &batch);
        }
    }

    fn try_produce(&mut self, topic: &ProducedTopic, result: &mut PartitionResult, frame: &mut [u8]) {
        let ctx = self.ctx;
        let header = self.header;
        let permit = self.permits.as_mut().and_then(Iterator::next);

        // Authorization comes before the lookup, so that the error does not reveal whether the topic exists.
        if let Some(Permit::Forbidden(error)) = permit {
            result.error = error;
            // `Forbidden(NONE)` is not an authorization failure. It comes from an injected fault that
            // simulates data loss: the records are dropped, but the response reports success, with the offset
            // that they would have had.
            if !error.is_error()
                && let Ok(partition) = find(ctx, topic, result.index)
            {
                result.base_offset =
                    partition.lock_unless_offline().map_or(-1, |state| state.log.log_end_offset());
            }
            return;
        }

        let partition = match find(ctx, topic, result.index) {
            Ok(partition) => partition,
            Err(error) => {
                ctx.replicas.elsewhere.add(Flow::ProduceRequests, 1);
                result.error = error;
                return;
            }
        };
        partition.traffic.add(Flow::ProduceRequests, 1);

        // Only Kafka's own tools may write to internal topics.
        if crate::metadata_cache::is_internal(&partition.name.topic)
            && header.client_id(frame).as_deref() != Some(ADMIN_CLIENT_ID)
        {
            result.error = ErrorCode::INVALID_TOPIC_EXCEPTION;
            return;
        }

        let Some(records) = result.records.take().and_then(|range| frame.get_mut(range)) else {
            result.error = ErrorCode::INVALID_RECORD;
            return;
        };

        // If the request did not fit in memory, the connection has cut some of its batches down to a marked
        // header:
        //
        // - `POSTPONED_RECORDS`: earlier batches of this request, or other work, used up the memory. This batch would fit on
        //   its own, so it gets an error that the client retries.
        // - `DISCARDED_RECORDS`: the batch is too large even on its own.
        let has_mark = |mark: &[u8]| records.len() == HEADER_SIZE && records.starts_with(mark);
        let fits_alone = has_mark(POSTPONED_RECORDS);
        if fits_alone || has_mark(DISCARDED_RECORDS) {
            result.error =
                if fits_alone { ErrorCode::REQUEST_TIMED_OUT } else { ErrorCode::MESSAGE_TOO_LARGE };
            return;
        }

        // Apply the result of the transaction verification.
        self.guard = match permit {
            Some(Permit::Rejected(error, message)) => {
                result.error = error;
                result.message = message;
                return;
            }
            Some(Permit::Append(guard)) => guard,
            Some(Permit::Forbidden(_)) | None => None,
        };

        // Conversions and large writes are slow. Run them as blocking work, so that another thread takes over
        // this worker's other connections meanwhile.
        let bytes = records.len();
        if header.api_version < BATCHES {
            run_blocking(|| self.append_messages(topic, &partition, records, result));
        } else if bytes <= INLINE_BYTES {
            self.append(topic, &partition, records, result);
        } else {
            tokio::task::block_in_place(|| self.append(topic, &partition, records, result));
        }
        if result.error != ErrorCode::NONE {
            count_failure(&partition, result.error, bytes);
        }
    }

    /// Appends the message set of an old producer.
    #[cold]
    fn append_messages(
        &mut self,
        topic: &ProducedTopic,
        partition: &Arc<Partition>,
        set: &mut [u8],
        result: &mut PartitionResult,
    ) {
        if set.is_empty() {
            // Versions before 3 allow an empty message set. Nothing is appended, and the response has no
            // offset.
            return;
        }

        // Reject oversized messages before spending time on decompressing them.
        let max_bytes = partition.settings().log.max_message_bytes as usize;
        if batches(set).map_while(Result::ok).any(|message| message.bytes.len() > max_bytes) {
            result.error = ErrorCode::MESSAGE_TOO_LARGE;
            return;
        }

        match message_set::to_batch(set, max_decompressed(set.len().min(max_bytes), CLIENT_RATIO)) {
            Ok(Some(mut batch)) => self.append(topic, partition, &mut batch, result),
            Ok(None) => self.append(topic, partition, set, result),
            Err(error) if error.is_shortage() => {
                result.error = produce_error(self.request_bytes, &partition.name)
            }
            Err(error) => result.error = error.code(),
        }
    }

    /// Validates a batch without holding the partition's lock, and then appends it.
    fn append(
        &mut self,
        topic: &ProducedTopic,
        partition: &Arc<Partition>,
        records: &mut [u8],
        result: &mut PartitionResult,
    ) {
        let now_ms = clock::now_ms();
        let settings = partition.settings();
        let args = settings.validate_args(&partition.name, now_ms);
        if let Err(error) = validate::check_request(self.header.api_version, records) {
            result.error = error.code();
            return;
        }

        let validated = match self.produced.decompression.validate(records, &args, &self.ctx.decompressions) {
            Ok(validated) => validated,
            Err(ValidateError::Decompress(DecompressError::NoMemory(_))) => {
                result.error = produce_error(self.request_bytes, &partition.name);
                return;
            }
            Err(error) => {
                result.reject(&error, partition);
                return;
            }
        };

        // Reject a transactional batch if the request has no transactional id. Such a request skipped both
        // the authorization of the transactional id and the verification with the coordinator.
        if !self.has_transactional_id && validated.first.is_transactional() {
            result.error = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
            return;
        }

        // Append from the connection's buffer, unless validation had to rewrite the batch.
        let mut rewritten = validated.rewritten;
        let records = match &mut rewritten {
            Some(batch) => &mut batch[..],
            None => &mut records[..validated.len],
        };
        self.append_validated(topic, partition, (&validated.first, records), now_ms, result);
    }

    /// Whether appending this batch could leave an earlier batch of its producer behind for good.
    fn is_overtaking(&self, partition: (&ProducedTopic, i32), batch: &BatchHeader, log: &Log) -> bool {
        // With transactions v2, the log itself requires sequence 0 of an unknown producer.
        let is_v2 = || {
            batch.is_transactional() && Protocol::of_produce(self.header.api_version) == Protocol::Implicit
        };
        batch.has_producer_id()
            && batch.base_sequence != 0
            && !is_v2()
            && log.producers().get(batch.producer_id).is_none()
            && self.ctx.replicas.rejected_batches.is_overtaking(partition, batch, log.log_end_offset() == 0)
    }

    fn append_validated(
        &mut self,
        topic: &ProducedTopic,
        partition: &Arc<Partition>,
        (batch, records): (&BatchHeader, &mut [u8]),
        now_ms: i64,
        result: &mut PartitionResult,
    ) {
        let ctx = self.ctx;
        let mut state = match partition.lock_unless_offline() {
            Ok(state) => state,
            Err(error) => {
                result.error = error;
                return;
            }
        };

        // Reject the batch if this leader is low on disk space, and try to move the leadership to a follower.
        // With acks=all, also reject it if a follower that is needed for the commit has no space.
        let reserve = ctx.replicas.reserve_of(partition);
        if reserve.blocks(&partition.name.topic) && state.is_leader() {
            partition.step(&mut state, Input::OutOfSpace);
            return result.reject_for_space(ctx.config.node_id);
        }
        if self.acks == Acks::All
            && let Some(follower) = state.needed_follower_without_space(&state.settings)
        {
            return result.reject_for_space(follower);
        }
        let acks = match partition.admit(&state, self.acks) {
            Ok(acks) => acks,
            Err(error) => {
                self.produced.has_met_cut_off_leader |= state.is_cut_off(&**partition, net::monotonic_ms());
                result.error = error;
                return;
            }
        };
        if self.is_overtaking((topic, result.index), batch, &state.log) {
            return result.reject_for_order();
        }

        let producer_args = ProducerArgs { origin: AppendOrigin::Client, guard: self.guard };
        let appended = partition.append_as_leader(&mut state, records, producer_args, acks, now_ms);
        let Appended { info, wakes_followers } = match appended {
            Ok(appended) => appended,
            Err(error) => {
                drop(state);
                result.error = ctx.replicas.append_failed(partition, &error);
                result.log_start_offset = log_start_for_error(result.error, partition);
                return;
            }
        };

        reserve.record_write(info.bytes);
        result.ack = partition.await_write(&state, acks, info.last_offset + 1, &mut self.ack);
        drop(state);

        // Remember that this partition has waiting fetches. The connection wakes them later, so that
        // consecutive appends to the same partition cause only one wake-up.
        let has_waiters = wakes_followers || partition.waiters.has_deferred_wakeup();
        if has_waiters
            && !self.produced.appended_partitions.last().is_some_and(|last| Arc::ptr_eq(last, partition))
        {
            self.produced.appended_partitions.push(partition.clone());
        }

        result.base_offset = info.first_offset;
        result.log_append_time = info.log_append_time;
        result.log_start_offset = info.log_start_offset;
    }
}

/// Counts a failure in the metrics. As in Kafka, errors that redirect the client to another broker and errors
/// for corrupt data are not counted.
fn count_failure(partition: &Partition, error: ErrorCode, bytes: usize) {
    match error {
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
            partition.traffic.add(Flow::BytesRejected, bytes as u64);
        }
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::UNKNOWN_TOPIC_ID
        | ErrorCode::NOT_LEADER_OR_FOLLOWER
        | ErrorCode::CORRUPT_MESSAGE
        | ErrorCode::KAFKA_STORAGE_ERROR => {}
        _ => partition.traffic.add(Flow::ProduceFailures, 1),
    }
}

fn find(ctx: &Context, topic: &ProducedTopic, index: i32) -> Result<Arc<Partition>, ErrorCode> {
    match topic {
        ProducedTopic::Name(name) => ctx.replicas.by_name(name, index),
        ProducedTopic::Id(id) => ctx.replicas.by_id(*id, index),
    }
}

/// The log start offset to put in an error response. As in Kafka, it is -1 for the errors listed here.
fn log_start_for_error(error: ErrorCode, partition: &Partition) -> i64 {
    match error {
        ErrorCode::CORRUPT_MESSAGE
        | ErrorCode::MESSAGE_TOO_LARGE
        | ErrorCode::RECORD_LIST_TOO_LARGE
        | ErrorCode::NOT_LEADER_OR_FOLLOWER
        | ErrorCode::KAFKA_STORAGE_ERROR => -1,
        _ => partition.lock_unless_offline().map_or(-1, |state| state.log.log_start_offset()),
    }
}

impl PartitionResult {
    /// Called when the batch has finished waiting for replication or an fsync. If the wait failed or timed
    /// out, stores the error in this result.
    fn complete(&mut self) {
        let Some(ack) = self.ack.take() else { return };
        let error = ack.result().unwrap_or(ErrorCode::REQUEST_TIMED_OUT);
        if error != ErrorCode::NONE {
            self.error = error;
            self.base_offset = -1;
        }
    }

    #[cold]
    fn reject_for_space(&mut self, node_id: i32) {
        self.error = ErrorCode::KAFKA_STORAGE_ERROR;
        self.message = Some(format!(
            "The disk of broker {node_id} is nearly full: its free space is below log.dir.reserved.space. \
             Writes resume when space is freed."
        ));
    }

    /// All clients retry this error without changing their epoch. OUT_OF_ORDER_SEQUENCE_NUMBER can make them
    /// abort a transaction, or give up.
    #[cold]
    fn reject_for_order(&mut self) {
        self.error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        self.message =
            Some("The producer's previous batch is not in the log. Send the batches again, in order.".into());
    }

    /// Records a validation error in this result. As in Kafka, the response has an error message only if
    /// individual records were rejected.
    fn reject(&mut self, error: &ValidateError, partition: &Partition) {
        self.error = error.code();
        self.log_start_offset = log_start_for_error(self.error, partition);
        let errors = error.record_errors();
        self.message = (!errors.is_empty()).then(|| error.to_string());
        self.record_errors = errors.iter().map(|e| (e.batch_index, e.message(&partition.name))).collect();
    }
}

/// Writes the whole response frame.
pub(crate) fn encode(
    leaders: &impl Leaders,
    version: i16,
    correlation_id: i32,
    topics: &[TopicResult],
    out: &mut Outbox,
) {
    report_results(topics);

    let flexible = version >= FLEXIBLE;
    let mark = begin_response(out, correlation_id, flexible);
    let mut w = FieldWriter::new(out.buffer(), flexible);

    let nonempty_topics = || topics.iter().filter(|topic| !topic.partitions.is_empty());
    w.array(nonempty_topics().count());
    let mut hinted_leaders = Vec::new();
    for topic in nonempty_topics() {
        let (name, id) = match &topic.topic {
            ProducedTopic::Name(name) => (Some(name.as_str()), None),
            ProducedTopic::Id(id) => (None, Some(*id)),
        };
        match id {
            Some(id) => w.uuid(id),
            None => w.string(name.unwrap_or_default()),
        }

        w.array(topic.partitions.len());
        for result in &topic.partitions {
            error_codes::record(result.error);
            encode_partition(&mut w, version, result);

            // KIP-951: name the current leader, to save the client a Metadata request.
            let needs_hint = version >= 10 && result.error == ErrorCode::NOT_LEADER_OR_FOLLOWER;
            let leader = if needs_hint { leaders.leader_of(name, id, result.index) } else { None };
            match leader {
                Some(leader) => {
                    w.tags(1);
                    w.tag(0, |w| {
                        w.i32(leader.id);
                        w.i32(leader.epoch);
                        w.no_tags();
                    });
                    hinted_leaders.push(leader.id);
                }
                None => w.no_tags(),
            }
        }
        w.no_tags();
    }

    if version >= 1 {
        w.i32(0); // The throttle time.
    }
    let endpoints = if version >= 10 { leaders.node_endpoints(&hinted_leaders) } else { Vec::new() };
    put_node_endpoints(&mut w, &endpoints);
    out.end_frame(mark);
}

fn encode_partition(w: &mut FieldWriter<'_>, version: i16, result: &PartitionResult) {
    w.i32(result.index);
    // Clients before version 4 do not know KAFKA_STORAGE_ERROR, and would not retry.
    let is_unknown = version < 4 && result.error == ErrorCode::KAFKA_STORAGE_ERROR;
    w.i16(if is_unknown { ErrorCode::NOT_LEADER_OR_FOLLOWER } else { result.error }.code());
    w.i64(result.base_offset);
    if version >= 2 {
        w.i64(result.log_append_time);
    }
    if version >= 5 {
        w.i64(result.log_start_offset);
    }
    if version >= 8 {
        w.array(result.record_errors.len());
        for (index, message) in &result.record_errors {
            w.i32(*index);
            w.nullable_string(Some(message));
            w.no_tags();
        }
        w.nullable_string(result.message.as_deref());
    }
}
