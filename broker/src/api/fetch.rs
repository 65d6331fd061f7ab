//! Fetch (key 1), versions 0-18.
//!
//! The response is written field by field into the outbox. Small ranges of a segment are copied between the
//! fields, and larger ones are sent with `sendfile`. A fetch that finds too little data registers with its
//! partitions, and reads again when an append or a new high watermark wakes it. It skips the partitions that
//! are idle in its session ([`idle`]).
//!
//! - The first partition with records returns at least one whole batch, even if the
//!   batch is larger than the limits. The other partitions stay within the limits.
//! - Versions before 4 get their records in the old formats ([`old_versions`]).
//! - A follower's fetch offset acknowledges the records before it. A broker that is not a replica of the
//!   partition is rejected.
//! - A follower that needs only the leader's high watermark can send a fetch for 0 bytes without a session.
//!   Such a fetch completes when a partition's high watermark reaches its fetch offset. Its fetch offsets do
//!   not acknowledge any records (see `tasks/replica_fetcher/high_watermarks.rs`).
//!
//! Changes by version:
//! - v7 adds incremental fetch sessions.
//! - v9 adds leader epochs.
//! - v11 adds the consumer's rack.
//! - v12 adds the diverging epoch.
//! - v13 identifies topics by id.
//! - v15 adds the replica state (the follower's id and broker epoch).
//! - v16 adds node endpoints to the response.
//! - v17 adds the follower's directory id.
//! - v18 adds the follower's high watermark.

mod authorize;
pub(crate) mod idle;
mod injected_errors;
mod old_versions;
pub(crate) mod read;
pub(crate) mod recipient;
pub(crate) mod response;

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metadata::authorizer::Access;
use net::{Outbox, RequestOutcome, RetainedMemory};
use protocol::messages::FetchRequest;
use protocol::old_versions::Translation;
use protocol::{Decodable, ErrorCode, Principal, StrBytes, guard};
use tokio::time::{Instant, Sleep, sleep_until};

use self::injected_errors::InjectedPartitionErrors;
use self::old_versions::{BATCHES, Conversion};
use self::read::{FollowerId, Limits, ReadPass, ReadResult, read_all, read_loaded};
use self::recipient::FetchRecipient;
use self::response::{FetchResponseData, encode};
use crate::api::Request;
use crate::api::old_versions::malformed;
use crate::connection_state::InjectedError;
use crate::context::Context;
use crate::dev_hooks::results::report_partition;
use crate::fetch_session::{
    FINAL_EPOCH, FetchContext, FoundInPartition, NO_SESSION, PartitionRequest, SessionReader, SessionRequest,
};
use crate::limits::client_quotas::{QuotaClient, QuotaKind};
use crate::metrics::{Flow, error_codes};
use crate::replica::partition::ReadBound;
use crate::replica::stall_wait;
use crate::replica::waiters::{Wait, WaitsFor};
use crate::wire::{PartitionKey, TopicKey};

/// The maximum bytes of records in one response (1 GiB), even if the request allows more. It ensures that the
/// size of the response fits in the frame's size field, which is an `i32`.
pub(super) const MAX_RESPONSE_RECORD_BYTES: usize = 1 << 30;

/// The approximate number of bytes that each partition adds to a response, apart from its records. These
/// bytes are charged to the consumer's quota too.
const PARTITION_BYTES: usize = 60;

/// The first version with a size limit for the whole response (KIP-74). From this version on, clients change
/// the order of the partitions between requests, so that no partition is starved.
const ROTATES_PARTITIONS: i16 = 3;

/// Duplicate partitions are removed only from requests with more partitions than this. Before version 4, they
/// are removed from every request.
const FEW_PARTITIONS: usize = 64;

/// The only supported `replica.selector.class`, as in Apache Kafka.
pub const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// A fetch in progress.
struct Fetch {
    ctx: Arc<Context>,
    listener: Arc<str>,
    version: i16,
    correlation_id: i32,
    session: FetchContext,
    /// The partitions that the client may not read.
    forbidden: Vec<PartitionRequest>,
    /// The partitions with an injected error.
    injected: Option<Box<InjectedPartitionErrors>>,
    limits: Limits,
    min_bytes: usize,
    recipient: FetchRecipient,
    /// The consumer's principal and client id, if client quotas are enabled.
    quota_client: Option<(Arc<Principal>, String)>,
    /// The state of the down-conversion to an old message format. Set only for Fetch versions before 4.
    conversion: Option<Box<Conversion>>,
}

/// Handles a Fetch request. Responds immediately if there is enough data, and otherwise parks the request.
pub(crate) fn handle_request(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let header = request.header;
    let mut body = Bytes::copy_from_slice(&request.frame[header.body_start..]);
    match FetchRequest::decode(&mut body, header.api_version) {
        Ok(decoded) => serve(request, &decoded, out),
        Err(e) => RequestOutcome::Close(format!("undecodable Fetch v{} request: {e}", header.api_version)),
    }
}

/// Handles a Fetch request of a version before 4. The caller has not checked that the request is well-formed,
/// so this function translates it to version 4 and runs the request guard on that.
pub(crate) fn handle_old_request(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let header = request.header;
    let decoded = Translation::of_request(request.frame, &|_| None).and_then(|(_, frame)| {
        let body = frame.freeze().slice(header.body_start..);
        let checked = guard::check(header.api_key, BATCHES, &body)?;
        request.connection.retained = RetainedMemory::bytes(body.len() + checked.decoded_bytes);
        guard::decode(BATCHES, body)
    });
    match decoded {
        Ok(decoded) => serve(request, &decoded, out),
        Err(e) => malformed(header, e),
    }
}

/// Reads the partitions once, and responds or parks the fetch.
fn serve(received: Request<'_>, request: &FetchRequest, out: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = received;
    let version = header.api_version;
    let follower = follower(request, version);

    // An authorized follower's connection is exempt from client quotas.
    let is_new_follower = follower.is_some() && !connection.muting.is_follower();
    if is_new_follower && authorize::may_follow(&ctx.access(connection, header.api_key)) {
        connection.muting.follower();
    }

    let quota_client = (ctx.client_quotas.is_on() && follower.is_none())
        .then(|| (connection.principal.clone(), header.client_id(frame).unwrap_or_default().into_owned()));
    let limits = read_limits(ctx, request, version, follower, quota_client.as_ref());
    let min_bytes = if limits.wants_records { to_size(request.min_bytes).min(limits.max_bytes) } else { 1 };
    // Do not wait for records if fault injection adds an error to this fetch.
    let max_wait_ms = if connection.injected_error.is_some() { 0 } else { request.max_wait_ms };
    let max_wait = Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0));

    // Merge the request into its fetch session, and remove the partitions that must not be read.
    let access = ctx.authorizer.is_some().then(|| ctx.access(connection, header.api_key));
    let requested = session_request(ctx, request, &limits, access.as_ref());
    let resolved = resolve(ctx, access.as_ref(), connection.injected_error.as_deref(), &limits, requested);
    let (session, forbidden, injected) = match resolved {
        Ok(resolved) => resolved,
        Err(error) => {
            error_codes::record(error);
            let leaders = ctx.metadata.leaders(&connection.listener);
            encode(&leaders, version, header.correlation_id, &FetchResponseData::error(error), out);
            return RequestOutcome::Responded;
        }
    };

    let fetch = Fetch {
        ctx: ctx.clone(),
        listener: connection.listener.clone(),
        version,
        correlation_id: header.correlation_id,
        session,
        forbidden,
        injected,
        limits,
        min_bytes,
        recipient: FetchRecipient::new(connection, follower, request.rack_id.clone()),
        quota_client,
        conversion: (version < BATCHES).then(|| Box::new(Conversion::new(ctx, connection))),
    };

    let results = read_all(&fetch.ctx, &fetch.session.partitions, &fetch.limits, ReadPass::First);
    connection.produced.has_met_cut_off_leader |= results.iter().any(|result| result.is_cut_off);
    let is_cold = results.iter().any(|result| result.cold.is_some());
    let may_wait = !max_wait.is_zero() && (fetch.session.has_idle || !fetch.session.partitions.is_empty());
    let is_due = !may_wait || is_enough(&results, min_bytes);

    // If the response is due but every partition is in a stalled (currently unresponsive) log directory, wait
    // briefly for the directory first. The disk may only be slow, and an empty response would wrongly suggest
    // that there are no records.
    let all_stalled = is_due && !fetch.session.has_idle && results.iter().all(|result| result.is_stalled);
    let stalled = results.first().filter(|_| all_stalled).map(|result| result.key.clone());

    // Respond from this thread, unless records must be loaded from disk or converted first.
    if is_due && !is_cold && stalled.is_none() && version >= BATCHES {
        fetch.respond(results, out);
        return RequestOutcome::Responded;
    }

    // Park the fetch. The connection keeps a clone of `wait`, with which it can complete the fetch early.
    let wait = Wait::for_bytes(0);
    connection.retained.wait = Some(wait.clone());
    let max_wait = if may_wait { max_wait } else { Duration::ZERO };
    fetch.park(wait, Instant::now() + max_wait, access, stalled)
}

/// Converts a size from a request or a property. A negative size means 0.
fn to_size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

/// Computes how many bytes a request may read, and up to which offset. `quota_client` is the consumer's
/// principal and client id if client quotas apply to it.
fn read_limits(
    ctx: &Context,
    request: &FetchRequest,
    version: i16,
    follower: Option<FollowerId>,
    quota_client: Option<&(Arc<Principal>, String)>,
) -> Limits {
    let mut max_bytes = to_size(request.max_bytes)
        .min(to_size(ctx.settings().fetch_max_bytes))
        .min(MAX_RESPONSE_RECORD_BYTES);
    if let Some(client) = quota_client {
        max_bytes = max_bytes.min(ctx.client_quotas.max_fetch_bytes(&ctx.metadata.image(), consumer(client)));
    }

    let bound = match request.isolation_level {
        _ if follower.is_some() => ReadBound::LogEnd,
        1 => ReadBound::LastStableOffset,
        _ => ReadBound::HighWatermark,
    };
    let wants_records = follower.is_none() || request.max_bytes != 0 || request.session_epoch != FINAL_EPOCH;
    Limits { max_bytes, bound, version, follower, rack: rack(ctx, request), wants_records }
}

type Resolved = (FetchContext, Vec<PartitionRequest>, Option<Box<InjectedPartitionErrors>>);

/// Returns the partitions to read, those that the client may not read, and those with an injected error.
fn resolve(
    ctx: &Context,
    access: Option<&Access>,
    injected_error: Option<&InjectedError>,
    limits: &Limits,
    requested: SessionRequest,
) -> Result<Resolved, ErrorCode> {
    let (mut session, forbidden) = authorize::session(ctx, access, limits.follower.is_some(), requested)?;
    session.name_topics(|id| ctx.metadata.image().topics.by_id(id).map(|topic| topic.name.clone()));
    let Some(injected_error) = injected_error else { return Ok((session, forbidden, None)) };

    match InjectedPartitionErrors::take(injected_error, &mut session, limits.version) {
        Ok(injected) => Ok((session, forbidden, Some(injected))),
        Err(error) => {
            // Close the session. A response with a top-level error carries no session id, so the client would
            // never use this session again.
            ctx.sessions.close(session.session_id);
            Err(error)
        }
    }
}

/// Whether the response can be sent now: there are at least `min_bytes` of records, or a partition has a
/// result that must not be delayed, such as an error.
fn is_enough(results: &[ReadResult], min_bytes: usize) -> bool {
    let bytes: usize = results.iter().map(ReadResult::ready_bytes).sum();
    bytes >= min_bytes || results.iter().any(ReadResult::is_urgent)
}

impl Fetch {
    /// Delays the fetch until there is enough data or `deadline` has passed. If `stalled` names a partition,
    /// the fetch first waits briefly for that partition's log directory to respond again.
    fn park(
        mut self,
        wait: Arc<Wait>,
        deadline: Instant,
        access: Option<Access>,
        stalled: Option<PartitionKey>,
    ) -> RequestOutcome {
        // A session reuses one timer for all its requests.
        let timer = self.session.session.as_ref().and_then(|session| session.lock().park(&wait));
        let mut timer = timer.unwrap_or_else(|| Box::pin(sleep_until(deadline)));
        timer.as_mut().reset(deadline);

        RequestOutcome::Pending(Box::pin(async move {
            if let Some(partition) = stalled.and_then(|key| self.ctx.replicas.find(&key.0, key.1).ok()) {
                Box::pin(stall_wait::wait_briefly_for(&self.ctx.replicas, &partition)).await;
            }

            let mut results = match self.conversion.take() {
                None => self.wait(&wait, timer.as_mut()).await,
                Some(conversion) => Box::pin(self.wait_for_messages(conversion, &wait, timer.as_mut())).await,
            };
            if let Some(session) = &self.session.session {
                session.lock().timer = Some(timer);
            }

            // The ACLs may have changed during the wait.
            if let Some(access) = access.and_then(|access| self.ctx.changed_access(&access)) {
                self.reauthorize(&access, &mut results);
            }

            let mut out = Outbox::new();
            self.respond(results, &mut out);
            Some(out)
        }))
    }

    /// Reads the partitions again after each change. Returns the results when there is enough data, when the
    /// timer fires, or when something else has called [`Wait::end`].
    async fn wait(&mut self, wait: &Arc<Wait>, mut timer: Pin<&mut Sleep>) -> Vec<ReadResult> {
        let is_replicating = self.limits.follower.is_some() && self.limits.wants_records;
        let event = if is_replicating { WaitsFor::Appends } else { WaitsFor::Commits };
        let _wakeup_guard = is_replicating.then(|| wait.chain_guard());

        let mut registrations = Vec::new();
        let mut registered = 0;
        loop {
            // Request a wake-up for any new data. Do this before the read, so that records which arrive
            // between the read and the sleep are not missed.
            wait.expect(0);

            // Register as a waiter on each partition that has no registration yet. In the first iteration,
            // that is every partition of the fetch. Later, `add_changed` may add partitions of the session
            // that were idle but have changed.
            self.session.add_changed(wait);
            let new = self.session.partitions[registered..].iter();
            for partition in new.filter_map(|p| self.ctx.replicas.find(&p.key.0, p.key.1).ok()) {
                registrations.push(partition.waiters.add(wait, event));
            }
            registered = self.session.partitions.len();

            let mut results = read_loaded(&self.ctx, &self.session.partitions, &self.limits).await;
            if wait.is_abandoned() {
                // The client has disconnected. Drop the records, so that they are not charged to its quota or
                // the metrics.
                results.iter_mut().for_each(|result| result.slice = None);
            }
            if is_enough(&results, self.min_bytes) || wait.is_ended() {
                return results;
            }

            // Sleep until the missing bytes have arrived. With read_committed, the end of a transaction can
            // make any number of bytes readable, so every change must wake the fetch.
            if self.limits.bound != ReadBound::LastStableOffset {
                let available: usize = results.iter().map(ReadResult::ready_bytes).sum();
                wait.expect((self.min_bytes - available) as i64);
            }
            tokio::select! {
                biased;
                () = wait.woken() => {}
                () = &mut timer => wait.end(),
            }
        }
    }

    /// Like [`Fetch::wait`], but also converts the records. Batches that convert to no messages, such as
    /// transaction markers, do not end the wait.
    async fn wait_for_messages(
        &mut self,
        mut conversion: Box<Conversion>,
        wait: &Arc<Wait>,
        mut timer: Pin<&mut Sleep>,
    ) -> Vec<ReadResult> {
        let offsets =
            |requests: &[PartitionRequest]| requests.iter().map(|p| p.fetch_offset).collect::<Vec<_>>();

        // Before version 3, start the conversion at a random partition. Only the first partition that has
        // records is guaranteed to return any, and these clients always list their partitions in the same
        // order. With a fixed start, the later partitions could starve.
        let first = match self.version {
            ROTATES_PARTITIONS.. => 0,
            _ => RandomState::new().hash_one(()) as usize % self.session.partitions.len().max(1),
        };
        self.session.partitions.rotate_left(first);

        // If all batches converted to no messages, `convert` has advanced the fetch offsets past them. Wait
        // again from the new offsets.
        let mut results = loop {
            let mut results = self.wait(wait, timer.as_mut()).await;
            let before = offsets(&self.session.partitions);
            let requests = &mut self.session.partitions;
            conversion.convert(&self.ctx, requests, &mut results, &self.limits).await;
            let has_result = results.iter().any(|result| result.len() > 0 || result.error != ErrorCode::NONE);
            if has_result || wait.is_ended() || offsets(requests) == before {
                break results;
            }
        };

        // Restore the order of the request for the response.
        self.session.partitions.rotate_right(first);
        results.rotate_right(first);
        if let Some(client) = &self.quota_client {
            conversion.count_time(&self.ctx, consumer(client));
        }
        self.conversion = Some(conversion);
        results
    }

    /// Authorizes the partitions again after the ACLs have changed during the wait, and drops the results of
    /// those that are now denied.
    fn reauthorize(&mut self, access: &Access, results: &mut Vec<ReadResult>) {
        let image = self.ctx.metadata.image();
        let is_follower = self.limits.follower.is_some();
        let denied = authorize::forbidden(&image, access, is_follower, &mut self.session.partitions);
        let keys: HashSet<_> = denied.iter().map(|partition| &partition.key).collect();
        results.retain(|result| !keys.contains(&result.key));
        self.forbidden.extend(denied);
    }

    /// Replaces UNKNOWN_TOPIC_ID with a more specific error if the topic was deleted during the session, as
    /// Kafka does. Clients handle these errors differently.
    ///
    /// The partition is looked up by the name that its topic had. If that lookup fails, its error is
    /// returned. If it succeeds, the topic was recreated, and the error is INCONSISTENT_TOPIC_ID.
    fn explain_deleted_topics(&self, results: &mut [ReadResult]) {
        for result in results.iter_mut().filter(|result| result.error == ErrorCode::UNKNOWN_TOPIC_ID) {
            if let Some(name) = self.session.topic_name(&result.key) {
                let successor = self.ctx.replicas.by_name(&name, result.key.1);
                result.error = successor.err().unwrap_or(ErrorCode::INCONSISTENT_TOPIC_ID);
            }
        }
    }

    /// Completes the fetch. Adds results for the partitions that are unauthorized or have an injected error,
    /// charges the quota, updates the fetch session, and writes the response.
    fn respond(&self, mut results: Vec<ReadResult>, out: &mut Outbox) {
        self.explain_deleted_topics(&mut results);
        if let Some(injected) = &self.injected {
            injected.add_to(&mut results);
        }
        if self.version < old_versions::STORAGE_ERROR {
            old_versions::hide_storage_errors(&mut results);
        }
        let forbidden = self.forbidden.iter().map(|partition| partition.key.clone());
        results.extend(forbidden.map(|key| ReadResult::failed(key, ErrorCode::TOPIC_AUTHORIZATION_FAILED)));

        // A consumer that is over its quota gets an empty response with the throttle time.
        if let Some(throttle_ms) = self.throttle_ms(&results) {
            if let Some(conversion) = &self.conversion {
                conversion.mute(&self.ctx, throttle_ms.unsigned_abs().into());
            }
            let mut session_id = self.session.session_id;
            if !self.session.incremental {
                // Close the session that this request has just opened. A client ignores the session id in an
                // empty response, so the session would occupy the cache until it is evicted.
                self.ctx.sessions.close(session_id);
                session_id = NO_SESSION;
            }
            let response =
                FetchResponseData { error: ErrorCode::NONE, session_id, throttle_ms, results: Vec::new() };
            return self.encode(&response, out);
        }

        self.recipient.count(&self.ctx, results.iter());
        self.update_session(&mut results);
        let session_id = self.session.session_id;
        let response = FetchResponseData { error: ErrorCode::NONE, session_id, throttle_ms: 0, results };
        response.results.iter().for_each(|result| count(&self.ctx, result));
        self.encode(&response, out);
    }

    fn encode(&self, response: &FetchResponseData, out: &mut Outbox) {
        match &self.conversion {
            None => encode(
                &self.ctx.metadata.leaders(&self.listener),
                self.version,
                self.correlation_id,
                response,
                out,
            ),
            Some(conversion) => conversion.encode(self.version, self.correlation_id, response, out),
        }
    }
}

impl Fetch {
    /// Records the response's offsets in the session, and removes unchanged partitions from an incremental
    /// response.
    fn update_session(&self, results: &mut Vec<ReadResult>) {
        let Some(mut session) = self.session.session.as_ref().map(|session| session.lock()) else { return };

        let mut quiet = Vec::new();
        results.retain(|result| {
            let is_included = !result.is_stalled && session.keep(&result.key, found(result), &mut quiet);
            is_included || !self.session.incremental
        });

        // Release the session's lock first. `mark_idle` locks partitions, and no partition may be locked
        // while a session is locked.
        drop(session);
        if !quiet.is_empty() && !self.recipient.needs_idle_partitions() {
            idle::mark_idle(&self.ctx, &self.session, &self.limits, &quiet);
        }
    }

    /// Charges the response to the consumer's quota. Returns the throttle time if the quota is exceeded.
    fn throttle_ms(&self, results: &[ReadResult]) -> Option<i32> {
        let client = self.quota_client.as_ref()?;

        // Charge only what is sent: an incremental response omits unchanged partitions.
        let session =
            self.session.session.as_ref().filter(|_| self.session.incremental).map(|state| state.lock());
        let is_sent = |result: &&ReadResult| {
            session
                .as_ref()
                .is_none_or(|state| !result.is_stalled && state.has_changed(&result.key, found(result)))
        };
        let bytes: usize = results.iter().filter(is_sent).map(|result| result.len() + PARTITION_BYTES).sum();
        drop(session);

        let image = self.ctx.metadata.image();
        let quotas = &self.ctx.client_quotas;
        match quotas.record(&image, QuotaKind::FetchedBytes, consumer(client), bytes as f64) {
            0 => None,
            throttle_ms => Some(i32::try_from(throttle_ms).unwrap_or(i32::MAX)),
        }
    }
}

/// The parts of a result that the fetch session tracks.
fn found(result: &ReadResult) -> FoundInPartition {
    FoundInPartition {
        high_watermark: result.high_watermark,
        log_start: result.log_start,
        has_records: result.len() > 0,
        is_noteworthy: result.is_noteworthy(),
        invalidates_offsets: result.error != ErrorCode::NONE || result.diverging.is_some(),
    }
}

fn consumer((principal, client_id): &(Arc<Principal>, String)) -> QuotaClient<'_> {
    QuotaClient { user: &principal.name, client_id }
}

/// Records a partition's result in the replication throttle, the request log and the metrics.
pub(super) fn count(ctx: &Context, result: &ReadResult) {
    if result.is_throttled && result.len() > 0 {
        ctx.throttles.leader.record(result.len(), net::monotonic_ms());
    }
    if result.error.is_error() {
        report_partition(&result.key, result.error, None);
    }
    if !ctx.metrics.is_watched() {
        return;
    }

    error_codes::record(result.error);
    if result.len() > 0
        && let Ok(partition) = ctx.replicas.find(&result.key.0, result.key.1)
    {
        let flow = if result.to_follower { Flow::ReplicationBytesOut } else { Flow::BytesOut };
        partition.traffic.add(flow, result.len() as u64);
    }
}

/// The consumer's rack, for choosing a nearby replica. `None` if the request has no rack, or if this broker
/// has no replica selector.
fn rack(ctx: &Context, request: &FetchRequest) -> Option<StrBytes> {
    (!request.rack_id.is_empty() && has_selector(ctx)).then(|| request.rack_id.clone())
}

/// Whether `replica.selector.class` redirects consumers to followers.
fn has_selector(ctx: &Context) -> bool {
    ctx.settings().replica_selector_class.as_deref() == Some(RACK_AWARE_SELECTOR)
}

/// The follower that sent the request. `None` for a consumer.
fn follower(request: &FetchRequest, version: i16) -> Option<FollowerId> {
    let (id, broker_epoch) = match version {
        15.. => (request.replica_state.replica_id.0, request.replica_state.replica_epoch),
        _ => (request.replica_id.0, -1),
    };
    (id >= 0).then_some(FollowerId { id, broker_epoch })
}

/// Removes duplicate partitions. As in Kafka, the last entry wins.
fn keep_last_of_each(partitions: &mut Vec<PartitionRequest>) {
    let mut indexes = HashMap::with_capacity(partitions.len());
    let mut unique: Vec<PartitionRequest> = Vec::with_capacity(partitions.len());
    for partition in partitions.drain(..) {
        match indexes.entry(partition.key.clone()) {
            Entry::Occupied(entry) => unique[*entry.get()] = partition,
            Entry::Vacant(entry) => {
                entry.insert(unique.len());
                unique.push(partition);
            }
        }
    }
    *partitions = unique;
}

/// Extracts the parts of a request that its fetch session needs.
fn session_request(
    ctx: &Context,
    request: &FetchRequest,
    limits: &Limits,
    access: Option<&Access>,
) -> SessionRequest {
    let uses_ids = limits.version >= 13;
    let key = |name: &str, id| if uses_ids { TopicKey::Id(id) } else { TopicKey::Name(Arc::from(name)) };

    let mut partitions = Vec::new();
    for topic in &request.topics {
        let topic_key = key(&topic.topic.0, topic.topic_id);
        partitions.extend(topic.partitions.iter().map(|p| PartitionRequest {
            key: (topic_key.clone(), p.partition),
            current_leader_epoch: p.current_leader_epoch,
            fetch_offset: p.fetch_offset,
            last_fetched_epoch: p.last_fetched_epoch,
            log_start_offset: p.log_start_offset,
            max_bytes: p.partition_max_bytes,
        }));
    }

    // Remove duplicate partitions if the request is large or needs down-conversion. In other requests,
    // duplicates are harmless, and each gets its own result.
    if partitions.len() > FEW_PARTITIONS || limits.version < BATCHES {
        keep_last_of_each(&mut partitions);
    }

    let forgotten = request
        .forgotten_topics_data
        .iter()
        .flat_map(|t| {
            let topic_key = key(&t.topic.0, t.topic_id);
            t.partitions.iter().map(move |p| (topic_key.clone(), *p))
        })
        .collect();

    let lost_leaders = match limits.follower.is_none() && has_selector(ctx) {
        true => {
            ctx.replicas.leader_contacts.lost(ctx.settings().replica_lag_time_max_ms, net::monotonic_ms())
        }
        false => BTreeSet::new(),
    };
    let reader = SessionReader {
        lost_leaders,
        has_lost_controller: limits.follower.is_none() && ctx.replicas.has_lost_contact(),
        follower: limits.follower.map(|follower| (follower.id, follower.broker_epoch)),
        version: limits.version,
        isolation_level: request.isolation_level,
        // Copy the rack, because a slice would keep the whole request in memory for the life of the session.
        rack: limits.rack.as_ref().map(|rack| StrBytes::from_string(rack.to_string())),
        access: access.and_then(Access::id),
    };

    // Versions before 7 have no sessions. Their id and epoch have the defaults 0 and -1.
    SessionRequest {
        id: request.session_id,
        epoch: request.session_epoch,
        uses_ids,
        reader,
        partitions,
        forgotten,
    }
}
