//! Fetch (key 1), versions 0-18.
//!
//! The response is written field by field into the outbox. Small parts of a segment are copied
//! between the fields. Larger parts are sent by `sendfile`. If a fetch finds too little data, it
//! registers with its partitions. An append or a new high watermark wakes it, and it reads again.
//! It does not visit the partitions that are idle in its session ([`idle`]).
//!
//! - The first partition with records returns at least one whole batch, even if the
//!   batch is larger than the limits. The other partitions stay within the limits.
//! - Versions before 4 get their records in the old formats ([`old_versions`]).
//! - v7 incremental sessions; v9 leader epochs; v11 rack; v12 diverging epochs; v13 topic ids;
//!   v15 replica state; v16 node endpoints; v17 directory id; v18 the replica's high watermark.
//! - A broker that is not a replica of the partition is refused.
//!   The fetch offset of a follower shows which records it has.

mod authorize;
pub(crate) mod idle;
mod injected_errors;
mod old_versions;
pub(crate) mod read;
pub(crate) mod response;

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metadata::authorizer::Access;
use net::{Kept, Outbox, RequestOutcome};
use protocol::messages::FetchRequest;
use protocol::old_versions::Translation;
use protocol::{Decodable, ErrorCode, Principal, StrBytes, guard};
use tokio::time::{Instant, Sleep, sleep_until};

use self::injected_errors::Refused;
use self::old_versions::{BATCHES, Conversion};
use self::read::{FollowerId, Limits, ReadPass, ReadResult, read_all, read_loaded};
use self::response::{FetchAnswer, encode};
use crate::api::Request;
use crate::api::old_versions::malformed;
use crate::connection_state::Refusal;
use crate::context::Context;
use crate::fetch_session::{
    FetchContext, FoundInPartition, NO_SESSION, PartitionRequest, SessionReader, SessionRequest,
};
use crate::hooks::results::note_partition;
use crate::limits::client_quotas::{Consumer, Limited};
use crate::metrics::{Flow, error_codes};
use crate::replica::partition::ReadBound;
use crate::replica::stall_wait;
use crate::replica::waiters::{Wait, WaitsFor};
use crate::wire::{PartitionKey, TopicKey};

/// The largest size of the records in one response, whatever the request allows. The size field of a frame has 31 bits.
pub(super) const MAX_ANSWER_BYTES: usize = 1 << 30;

/// About the size of a partition's fields in a response, for the quota of its consumer.
const PARTITION_BYTES: usize = 60;

/// The first version with a limit for the whole response. Its clients change the order of their partitions.
const TAKES_TURNS: i16 = 3;

/// Requests with up to this many partitions are not checked for duplicates.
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
    /// The partitions that a test refuses.
    refused: Option<Box<Refused>>,
    limits: Limits,
    min_bytes: usize,
    /// The consumer, if there are client quotas.
    limited: Option<(Arc<Principal>, String)>,
    /// Whether the reader is a follower from which consumers may read. A new high watermark then ends the wait.
    awaits_commits: bool,
    /// Set for a version before 4.
    conversion: Option<Box<Conversion>>,
}

/// Handles a Fetch request. The response comes at once, or when there is enough data.
pub(crate) fn answer(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let header = request.header;
    let mut body = Bytes::copy_from_slice(&request.frame[header.body_start..]);
    match FetchRequest::decode(&mut body, header.api_version) {
        Ok(decoded) => serve(request, &decoded, out),
        Err(e) => RequestOutcome::Close(format!("undecodable Fetch v{} request: {e}", header.api_version)),
    }
}

/// Handles a Fetch request of a version before 4. The guard has not checked it yet.
pub(crate) fn answer_old(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let header = request.header;
    let decoded = Translation::of_request(request.frame, &|_| None).and_then(|(_, frame)| {
        let body = frame.freeze().slice(header.body_start..);
        let checked = guard::check(header.api_key, BATCHES, &body)?;
        request.connection.kept = Kept::bytes(body.len() + checked.decoded_bytes);
        guard::decode(BATCHES, body)
    });
    match decoded {
        Ok(decoded) => serve(request, &decoded, out),
        Err(e) => malformed(header, e),
    }
}

fn serve(received: Request<'_>, request: &FetchRequest, out: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = received;
    let version = header.api_version;
    let follower = follower(request, version);
    let bytes = |n: i32| usize::try_from(n).unwrap_or(0);
    let max_bytes = bytes(request.max_bytes).min(bytes(ctx.settings().fetch_max_bytes)).min(MAX_ANSWER_BYTES);
    let is_new_follower = follower.is_some() && !connection.muting.is_follower();
    if is_new_follower && authorize::may_follow(&ctx.access(connection, header.api_key)) {
        connection.muting.follower();
    }
    let limited = (ctx.client_quotas.is_on() && follower.is_none())
        .then(|| (connection.principal.clone(), header.client_id(frame).unwrap_or_default().into_owned()));
    let max_bytes = match &limited {
        Some(client) => {
            max_bytes.min(ctx.client_quotas.most_fetched(&ctx.metadata.image(), consumer(client)))
        }
        None => max_bytes,
    };
    let bound = match request.isolation_level {
        _ if follower.is_some() => ReadBound::LogEnd,
        1 => ReadBound::LastStableOffset,
        _ => ReadBound::HighWatermark,
    };
    let limits = Limits { max_bytes, bound, version, follower, rack: rack(ctx, request) };
    let min_bytes = bytes(request.min_bytes).min(max_bytes);
    // The errors of a refusal do not wait.
    let max_wait_ms = if connection.refusal.is_some() { 0 } else { request.max_wait_ms };
    let max_wait = Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0));
    let access = ctx.authorizer.is_some().then(|| ctx.access(connection, header.api_key));
    let asked = session_request(request, &limits, access.as_ref());
    let resolved = resolve(ctx, access.as_ref(), connection.refusal.as_deref(), &limits, asked);
    let (session, forbidden, refused) = match resolved {
        Ok(resolved) => resolved,
        Err(error) => {
            error_codes::note(error);
            let leaders = ctx.metadata.leaders(&connection.listener);
            encode(&leaders, version, header.correlation_id, &FetchAnswer::error(error), out);
            return RequestOutcome::Answered;
        }
    };
    // Without a session, nobody knows which high watermark the follower has.
    let awaits_commits = follower.is_some() && session.session.is_some() && has_selector(ctx);
    let fetch = Fetch {
        ctx: ctx.clone(),
        listener: connection.listener.clone(),
        version,
        correlation_id: header.correlation_id,
        session,
        forbidden,
        refused,
        limits,
        min_bytes,
        limited,
        awaits_commits,
        conversion: (version < BATCHES).then(|| Box::new(Conversion::new(ctx, connection))),
    };
    let results = read_all(&fetch.ctx, &fetch.session.partitions, &fetch.limits, ReadPass::First);
    let is_cold = results.iter().any(|result| result.cold.is_some());
    let may_wait = !max_wait.is_zero() && (fetch.session.has_idle || !fetch.session.partitions.is_empty());
    let is_due = !may_wait || is_enough(&results, min_bytes);
    // A response without any partition would say that there are no records, although the disk may only be slow.
    let is_unknown = is_due && !fetch.session.has_idle && results.iter().all(|result| result.is_left_out);
    let stalled = results.first().filter(|_| is_unknown).map(|result| result.key.clone());
    if is_due && !is_cold && stalled.is_none() && version >= BATCHES {
        fetch.answer(results, out);
        return RequestOutcome::Answered;
    }
    let wait = Wait::for_bytes(0);
    connection.kept.wait = Some(wait.clone());
    let max_wait = if may_wait { max_wait } else { Duration::ZERO };
    fetch.park(wait, Instant::now() + max_wait, access, stalled)
}

type Resolved = (FetchContext, Vec<PartitionRequest>, Option<Box<Refused>>);

/// Finds the partitions to read, those that the client may not read, and those that a test refuses.
fn resolve(
    ctx: &Context,
    access: Option<&Access>,
    refusal: Option<&Refusal>,
    limits: &Limits,
    asked: SessionRequest,
) -> Result<Resolved, ErrorCode> {
    let (mut session, forbidden) = authorize::session(ctx, access, limits.follower.is_some(), asked)?;
    session.name_topics(|id| ctx.metadata.image().topics.by_id(id).map(|topic| topic.name.clone()));
    let refused = refusal.map(|refusal| Refused::take(refusal, &mut session, limits.version)).transpose();
    // A client does not hear of its session in a response with an error.
    let refused = refused.inspect_err(|_| ctx.sessions.close(session.session_id))?;
    Ok((session, forbidden, refused))
}

/// Whether the response can be sent now: there are enough bytes, or the client must know something at once.
fn is_enough(results: &[ReadResult], min_bytes: usize) -> bool {
    let bytes: usize = results.iter().map(ReadResult::len).sum();
    bytes >= min_bytes || results.iter().any(ReadResult::is_urgent)
}

impl Fetch {
    /// With `stalled`, the fetch first waits a little for the directory of that partition.
    fn park(
        mut self,
        wait: Arc<Wait>,
        deadline: Instant,
        access: Option<Access>,
        stalled: Option<PartitionKey>,
    ) -> RequestOutcome {
        let timer = self.session.session.as_ref().and_then(|session| session.lock().park(&wait));
        let mut timer = timer.unwrap_or_else(|| Box::pin(sleep_until(deadline)));
        timer.as_mut().reset(deadline);
        RequestOutcome::Pending(Box::pin(async move {
            if let Some(partition) = stalled.and_then(|key| self.ctx.replicas.find(&key.0, key.1).ok()) {
                Box::pin(stall_wait::wait_briefly_for_dir(&self.ctx.replicas, partition.log_dir())).await;
            }
            let mut results = match self.conversion.take() {
                None => self.wait(&wait, timer.as_mut()).await,
                Some(conversion) => Box::pin(self.wait_for_messages(conversion, &wait, timer.as_mut())).await,
            };
            if let Some(session) = &self.session.session {
                session.lock().timer = Some(timer);
            }
            if let Some(access) = access.and_then(|access| self.ctx.changed_access(&access)) {
                self.check_again(&access, &mut results);
            }
            let mut out = Outbox::new();
            self.answer(results, &mut out);
            Some(out)
        }))
    }

    /// Reads again whenever the partitions change. Ends when there
    /// is enough data, at the deadline, or when the wait is ended.
    async fn wait(&mut self, wait: &Arc<Wait>, mut timer: Pin<&mut Sleep>) -> Vec<ReadResult> {
        let events: &[WaitsFor] = match self.limits.follower {
            Some(_) if self.awaits_commits => &[WaitsFor::Appends, WaitsFor::Commits],
            Some(_) => &[WaitsFor::Appends],
            None => &[WaitsFor::Commits],
        };
        let _turn = self.limits.follower.map(|_| wait.turn());
        let (mut places, mut registered) = (Vec::new(), 0);
        loop {
            // From here on, every new byte wakes this fetch. So nothing is missed between the read and the sleep.
            wait.expect(0);
            self.session.add_changed(wait);
            let new = self.session.partitions[registered..].iter();
            for partition in new.filter_map(|p| self.ctx.replicas.find(&p.key.0, p.key.1).ok()) {
                places.extend(events.iter().map(|event| partition.waiters.add(wait, *event)));
            }
            registered = self.session.partitions.len();
            let mut results = read_loaded(&self.ctx, &self.session.partitions, &self.limits).await;
            if wait.is_abandoned() {
                // Records would count for the client's quota, and in the metrics.
                results.iter_mut().for_each(|result| result.slice = None);
            }
            if is_enough(&results, self.min_bytes) || wait.is_ended() {
                return results;
            }
            match self.commit_linger(&results) {
                Some(Duration::ZERO) => return results,
                Some(linger) => {
                    let deadline = timer.deadline().min(Instant::now() + linger);
                    timer.as_mut().reset(deadline);
                }
                None => {}
            }
            if self.limits.bound != ReadBound::LastStableOffset {
                let have: usize = results.iter().map(ReadResult::len).sum();
                wait.expect((self.min_bytes - have) as i64);
            }
            tokio::select! {
                biased;
                () = wait.woken() => {}
                () = &mut timer => wait.end(),
            }
        }
    }

    /// Waits like [`Fetch::wait`], and converts the records. Batches without a message for the client do not end the wait.
    async fn wait_for_messages(
        &mut self,
        mut conversion: Box<Conversion>,
        wait: &Arc<Wait>,
        mut timer: Pin<&mut Sleep>,
    ) -> Vec<ReadResult> {
        let offsets =
            |requests: &[PartitionRequest]| requests.iter().map(|p| p.fetch_offset).collect::<Vec<_>>();
        // Only the first partition with records is sure to get some, and older clients do not take turns with theirs.
        let first = match self.version {
            TAKES_TURNS.. => 0,
            _ => RandomState::new().hash_one(()) as usize % self.session.partitions.len().max(1),
        };
        self.session.partitions.rotate_left(first);
        let mut results = loop {
            let mut results = self.wait(wait, timer.as_mut()).await;
            let before = offsets(&self.session.partitions);
            let requests = &mut self.session.partitions;
            conversion.convert(&self.ctx, requests, &mut results, &self.limits).await;
            let has_news = results.iter().any(|result| result.len() > 0 || result.error != ErrorCode::NONE);
            if has_news || wait.is_ended() || offsets(requests) == before {
                break results;
            }
        };
        self.session.partitions.rotate_right(first);
        results.rotate_right(first);
        if let Some(client) = &self.limited {
            conversion.count_time(&self.ctx, consumer(client));
        }
        self.conversion = Some(conversion);
        results
    }

    /// How long the response may still wait. `None` unless a follower needs a new high watermark for its consumers.
    fn commit_linger(&self, results: &[ReadResult]) -> Option<Duration> {
        let session = self.session.session.as_ref().filter(|_| self.awaits_commits)?.lock();
        // Records alone do not count: `replica.fetch.min.bytes` says how long they wait.
        let offsets = |result| FoundInPartition { is_noteworthy: false, ..found(result) };
        let mut known = results.iter().filter(|result| !result.is_left_out);
        known
            .any(|result| session.is_news(&result.key, offsets(result)))
            .then(|| session.high_watermark_delay.linger())
    }

    /// Drops the results of partitions whose permission was taken away during the wait.
    fn check_again(&mut self, access: &Access, results: &mut Vec<ReadResult>) {
        let (image, is_follower) = (self.ctx.metadata.image(), self.limits.follower.is_some());
        let lost = authorize::forbidden(&image, access, is_follower, &mut self.session.partitions);
        let keys: HashSet<_> = lost.iter().map(|partition| &partition.key).collect();
        results.retain(|result| !keys.contains(&result.key));
        self.forbidden.extend(lost);
    }

    /// As in Kafka, a topic that was deleted during the session gets the error for its name, and INCONSISTENT_TOPIC_ID
    /// if this broker hosts its successor. Clients treat these differently from an id that the broker does not know.
    fn explain_deleted_topics(&self, results: &mut [ReadResult]) {
        for result in results.iter_mut().filter(|result| result.error == ErrorCode::UNKNOWN_TOPIC_ID) {
            if let Some(name) = self.session.topic_name(&result.key) {
                let successor = self.ctx.replicas.by_name(&name, result.key.1);
                result.error = successor.err().unwrap_or(ErrorCode::INCONSISTENT_TOPIC_ID);
            }
        }
    }

    fn answer(&self, mut results: Vec<ReadResult>, out: &mut Outbox) {
        self.explain_deleted_topics(&mut results);
        if let Some(refused) = &self.refused {
            refused.add_to(&mut results);
        }
        if self.version < old_versions::STORAGE_ERROR {
            old_versions::hide_storage_errors(&mut results);
        }
        let forbidden = self.forbidden.iter().map(|partition| partition.key.clone());
        results.extend(forbidden.map(|key| ReadResult::failed(key, ErrorCode::TOPIC_AUTHORIZATION_FAILED)));
        if let Some(throttle_ms) = self.throttle_ms(&results) {
            if let Some(conversion) = &self.conversion {
                conversion.mute(&self.ctx, throttle_ms.unsigned_abs().into());
            }
            let mut session_id = self.session.session_id;
            if !self.session.incremental {
                // A client does not take a new session from an empty response. It would stay until it is evicted.
                self.ctx.sessions.close(session_id);
                session_id = NO_SESSION;
            }
            let answer = FetchAnswer { error: ErrorCode::NONE, session_id, throttle_ms, results: Vec::new() };
            return self.encode(&answer, out);
        }
        self.keep_news(&mut results);
        let (error, session_id) = (ErrorCode::NONE, self.session.session_id);
        let answer = FetchAnswer { error, session_id, throttle_ms: 0, results };
        answer.results.iter().for_each(|result| count(&self.ctx, result));
        self.encode(&answer, out);
    }

    fn encode(&self, answer: &FetchAnswer, out: &mut Outbox) {
        match &self.conversion {
            None => encode(
                &self.ctx.metadata.leaders(&self.listener),
                self.version,
                self.correlation_id,
                answer,
                out,
            ),
            Some(conversion) => conversion.encode(self.version, self.correlation_id, answer, out),
        }
    }
}

impl Fetch {
    /// Notes in the session what the response tells. An incremental response leaves out the rest.
    fn keep_news(&self, results: &mut Vec<ReadResult>) {
        let Some(mut session) = self.session.session.as_ref().map(|session| session.lock()) else { return };
        let mut quiet = Vec::new();
        results.retain(|result| {
            let is_news = !result.is_left_out && session.keep(&result.key, found(result), &mut quiet);
            is_news || !self.session.incremental
        });
        if self.awaits_commits && !results.is_empty() {
            session
                .high_watermark_delay
                .answered(results.iter().any(|result| result.len() > 0), Instant::now());
        }
        drop(session);
        if !quiet.is_empty() {
            idle::set_aside(&self.ctx, &self.session, &self.limits, &quiet);
        }
    }

    /// The time that the consumer must wait, if it has fetched too much. It then gets no records now.
    fn throttle_ms(&self, results: &[ReadResult]) -> Option<i32> {
        let client = self.limited.as_ref()?;
        // Only what is sent counts. An incremental response leaves out the partitions without news.
        let session =
            self.session.session.as_ref().filter(|_| self.session.incremental).map(|known| known.lock());
        let is_sent = |result: &&ReadResult| {
            session
                .as_ref()
                .is_none_or(|known| !result.is_left_out && known.is_news(&result.key, found(result)))
        };
        let bytes: usize = results.iter().filter(is_sent).map(|result| result.len() + PARTITION_BYTES).sum();
        drop(session);
        let image = self.ctx.metadata.image();
        let quotas = &self.ctx.client_quotas;
        match quotas.record(&image, Limited::FetchedBytes, consumer(client), bytes as f64) {
            0 => None,
            throttle_ms => Some(i32::try_from(throttle_ms).unwrap_or(i32::MAX)),
        }
    }
}

/// What a session must know of a result.
fn found(result: &ReadResult) -> FoundInPartition {
    FoundInPartition {
        high_watermark: result.high_watermark,
        log_start: result.log_start,
        has_records: result.len() > 0,
        is_noteworthy: result.is_noteworthy(),
        is_void: result.error != ErrorCode::NONE || result.diverging.is_some(),
    }
}

fn consumer((principal, client_id): &(Arc<Principal>, String)) -> Consumer<'_> {
    Consumer { user: &principal.name, client_id }
}

/// Counts the data that is sent for one partition.
pub(super) fn count(ctx: &Context, result: &ReadResult) {
    if result.is_throttled && result.len() > 0 {
        ctx.throttles.leader.record(result.len(), net::steady_ms());
    }
    if result.error.is_error() {
        note_partition(&result.key, result.error, None);
    }
    if !ctx.metrics.is_watched() {
        return;
    }
    error_codes::note(result.error);
    if result.len() > 0
        && let Ok(partition) = ctx.replicas.find(&result.key.0, result.key.1)
    {
        let flow = if result.to_follower { Flow::ReplicationBytesOut } else { Flow::BytesOut };
        partition.traffic.add(flow, result.len() as u64);
    }
}

/// The rack of a consumer that wants to read from a replica nearby. `None` if this broker has no replica selector.
fn rack(ctx: &Context, request: &FetchRequest) -> Option<StrBytes> {
    (!request.rack_id.is_empty() && has_selector(ctx)).then(|| request.rack_id.clone())
}

/// Whether consumers are sent to followers.
fn has_selector(ctx: &Context) -> bool {
    ctx.settings().replica_selector_class.as_deref() == Some(RACK_AWARE_SELECTOR)
}

/// The follower that sent the request. `None` for a consumer.
pub(crate) fn follower(request: &FetchRequest, version: i16) -> Option<FollowerId> {
    let (id, broker_epoch) = match version {
        15.. => (request.replica_state.replica_id.0, request.replica_state.replica_epoch),
        _ => (request.replica_id.0, -1),
    };
    (id >= 0).then_some(FollowerId { id, broker_epoch })
}

/// If a request names a partition twice, the last entry counts, as in Kafka. A small
/// request is not checked: a few duplicates are harmless, and each gets a result.
fn keep_last_of_each(partitions: &mut Vec<PartitionRequest>) {
    let mut places = HashMap::with_capacity(partitions.len());
    let mut kept: Vec<PartitionRequest> = Vec::with_capacity(partitions.len());
    for partition in partitions.drain(..) {
        match places.entry(partition.key.clone()) {
            Entry::Occupied(place) => kept[*place.get()] = partition,
            Entry::Vacant(place) => {
                place.insert(kept.len());
                kept.push(partition);
            }
        }
    }
    *partitions = kept;
}

pub(crate) fn session_request(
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
    let reader = SessionReader {
        follower: limits.follower.map(|follower| (follower.id, follower.broker_epoch)),
        version: limits.version,
        isolation_level: request.isolation_level,
        // The session must not keep the bytes of the whole request.
        rack: limits.rack.as_ref().map(|rack| StrBytes::from_string(rack.to_string())),
        access: access.and_then(Access::id),
    };
    // Versions before 7 have no sessions. Their fields then have the defaults 0 and -1.
    let (id, epoch) = (request.session_id, request.session_epoch);
    SessionRequest { id, epoch, uses_ids, reader, partitions, forgotten }
}
