//! The request log: a ring buffer with the latest requests of all brokers in a cluster.
//!
//! Every request under `dev` passes through here, and briefly locks the ring buffer to add its entry. A
//! connection handles its buffered requests in a run, called a *turn*, before it sends their responses. The
//! requests of a turn share their timestamps, and their entries are completed under a single lock. Readers
//! hold the lock only to copy a few entries at a time.
//!
//! Invariants:
//! - An entry is created when its request arrives, and is complete before the response is sent.
//! - A request that has to wait and is dispatched a second time keeps its first entry.
//! - From the body of a request, an entry stores only names and offsets, and never records.

mod contents;

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use metadata::MetadataImage;
use net::{EarlyResponse, Outbox, PendingResponse, RequestOutcome, Service};
use parking_lot::{Mutex, MutexGuard};
use protocol::ErrorCode;
use protocol::request::HeaderView;
use protocol::response_parts::Part;
use protocol::versions::ApiKey;
use tokio::sync::Notify;

use self::contents::Contents;
use super::injection::{Subject, observe};
use super::selector::{RequestInfo, Selector};
use crate::api::produce::request::ProduceRequest;
use crate::connection_state::ConnectionState;
use crate::server::BrokerService;

/// The capacity of the request log.
const MAX_ENTRIES: usize = 10_000;
/// How many failed requests are kept after their eviction.
const MAX_EARLIER_FAILURES: usize = 1000;
/// How many entries a reader copies before it releases the lock for waiting requests.
const COPY_STEP: usize = 128;

/// A fault injection rule that has fired for a request.
#[derive(Clone, Copy, Debug)]
pub struct Fired {
    /// The id of the rule.
    pub rule: u64,
    /// The error that the rule injects, if any. If there is one, only the parts of the request that get this
    /// error count as affected by the rule.
    pub error: Option<ErrorCode>,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug)]
pub struct Ending {
    /// The time from the request's arrival to its completion.
    pub took: Duration,
    /// The first error in the response, even if the response was never sent.
    pub error: ErrorCode,
    /// The size of the response in bytes. 0 if the request needs no response, and `None` if the connection
    /// closed before the response was ready.
    pub response_bytes: Option<usize>,
}

/// The request log's entry for one request.
#[derive(Clone)]
pub struct Entry {
    /// The sequence number, which increases by one with each entry.
    pub seq: u64,
    /// When the request arrived.
    pub arrived: Instant,
    /// The node that received the request.
    pub node: i32,
    /// The node that sent the request, or `None` for a client.
    pub from: Option<i32>,
    /// Identifies the request's connection. The reference can be upgraded as long as the connection is open.
    pub connection: Weak<()>,
    /// The API key.
    pub api: i16,
    /// The API version.
    pub version: i16,
    /// The `acks` of a Produce request, unless it is `acks=all`. See [`weak_acks`].
    pub weak_acks: Option<i16>,
    /// Whether this is a Fetch request with `isolation.level=read_uncommitted`.
    pub reads_uncommitted: bool,
    /// The size of the request, without its size field.
    pub request_bytes: usize,
    /// The id of the rule that is expected to fire for the request.
    reserved_by: Option<u64>,
    fired: Option<Fired>,
    /// The outcome. `None` while the request is in progress.
    pub ending: Option<Ending>,
    contents: Arc<Contents>,
    /// If the request is a parked fetch, a handle that makes it respond immediately.
    wait: Option<Arc<dyn EarlyResponse>>,
}

impl Entry {
    /// The client id.
    pub fn client(&self) -> &str {
        self.contents.client()
    }

    /// Calls `found` with each resource that the request names. A topic comes before its partitions.
    pub fn subjects(&self, found: &mut dyn FnMut(Subject<'_>)) {
        self.contents.subjects().for_each(found);
    }

    /// Each group, transactional id, topic and partition of the request, with its result so far.
    pub fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        self.contents.parts()
    }

    /// The first error in the parts of the response that `selector` selects.
    pub fn error(&self, selector: &Selector) -> Option<ErrorCode> {
        self.errors(selector).next()
    }

    fn errors(&self, selector: &Selector) -> impl Iterator<Item = ErrorCode> {
        self.ending.into_iter().filter(|ending| ending.error.is_error()).flat_map(move |ending| {
            let selected =
                self.parts().filter(move |part| part.error.is_error() && selector.contains(&part.scope));
            (!selector.names_subjects())
                .then_some(ending.error)
                .into_iter()
                .chain(selected.map(|part| part.error))
        })
    }

    /// The id of the rule that affected the selected parts of the request, if any.
    pub fn rule(&self, selector: &Selector) -> Option<u64> {
        let Fired { rule, error } = self.fired?;
        // A rule that injects an error may have failed only some partitions of the request. If none of the
        // selected partitions got that error, the rule does not count.
        let is_unaffected = selector.names_partitions()
            && error.is_some()
            && !self.errors(selector).any(|found| Some(found) == error);
        (!is_unaffected).then_some(rule)
    }

    /// The first error message in the response to a Produce request.
    pub fn error_message(&self) -> Option<&str> {
        self.contents.message.get().map(|message| &**message)
    }

    /// Whether the request got an error or lost its connection. A consumer that stops leaves a fetch behind,
    /// which does not count.
    pub fn has_failed(&self) -> bool {
        let is_fetch = matches!(self.api, ApiKey::FETCH | ApiKey::SHARE_FETCH);
        self.ending
            .is_some_and(|ending| ending.error.is_error() || (ending.response_bytes.is_none() && !is_fetch))
    }

    /// Whether the request is a fetch that is waiting for records.
    pub fn is_parked(&self) -> bool {
        self.wait.is_some()
    }

    /// Whether the entry is truncated, because not all names of the request fit into it.
    pub fn is_cut(&self) -> bool {
        self.contents.is_cut
    }

    /// Whether the entry meets all conditions of a query.
    pub fn matches(&self, query: &Query) -> bool {
        let Query { selector, since, error, rule } = query;
        self.seq >= *since
            && self.check(|request| selector.matches(request))
            && rule.is_none_or(|rule| self.rule(selector) == Some(rule))
            && error.is_none_or(|error| self.errors(selector).any(|found| found == error))
    }

    /// Whether the entry is truncated, and the omitted names might have matched the query.
    fn may_hide_match(&self, query: &Query) -> bool {
        self.is_cut()
            && self.check(|request| query.selector.matches_header(request))
            && query.rule.is_none_or(|rule| self.fired.is_some_and(|fired| fired.rule == rule))
            && (query.error.is_none() || self.ending.is_some_and(|ending| ending.error.is_error()))
    }

    fn check(&self, condition: impl FnOnce(RequestInfo<'_>) -> bool) -> bool {
        let (api, node, client) = (self.api, self.node, self.client());
        condition(RequestInfo { api, node, client, subjects: &|found| self.subjects(found) })
    }
}

/// The conditions that an entry must all meet to be selected.
#[derive(Debug, Default)]
pub struct Query {
    /// The conditions on the request.
    pub selector: Selector,
    /// The lowest [`Entry::seq`] to select.
    pub since: u64,
    /// An error that must occur in the selected parts of the response.
    pub error: Option<ErrorCode>,
    /// The rule that must have affected the request. See [`Entry::rule`].
    pub rule: Option<u64>,
}

/// Why the request log may be missing requests that match a [`Query`].
#[derive(Clone, Copy, Debug)]
pub enum Gap {
    /// The entries below this sequence number were evicted to make room for newer ones.
    Dropped(u64),
    /// The entry with this sequence number is truncated, and lacks some of its topics and partitions.
    Cut(u64),
}

#[derive(Default)]
struct Ring {
    entries: VecDeque<Entry>,
    /// The latest evicted entries that have failed. Idle consumers alone fill `entries` within minutes.
    earlier_failures: VecDeque<Entry>,
    /// The entries below this sequence number were evicted. Entries removed by [`RequestLog::clear`] do not
    /// count as evicted.
    dropped: u64,
    /// The sequence number of the next entry.
    next: u64,
}

impl Ring {
    /// The index of the first entry whose sequence number is at least `seq`.
    fn position(&self, seq: u64) -> usize {
        let first = self.next - self.entries.len() as u64;
        (seq.clamp(first, self.next) - first) as usize
    }

    fn evict_oldest(&mut self) {
        let Some(oldest) = self.entries.pop_front() else { return };
        self.dropped = oldest.seq + 1;

        if oldest.has_failed() {
            if self.earlier_failures.len() == MAX_EARLIER_FAILURES {
                self.earlier_failures.pop_front();
            }
            self.earlier_failures.push_back(oldest);
        }
    }

    fn entry(&mut self, seq: u64) -> Option<&mut Entry> {
        let position = self.position(seq);
        self.entries.get_mut(position).filter(|entry| entry.seq == seq)
    }
}

/// The request log: the latest requests, oldest first.
pub struct RequestLog {
    ring: Mutex<Ring>,
    changed: Arc<Notify>,
    /// One instant, read from both the monotonic clock and the wall clock (in ms since 1970). A request reads
    /// only the monotonic clock, and this pair converts its arrival time to wall-clock time.
    origin: (Instant, i64),
}

impl RequestLog {
    /// Creates an empty request log. It notifies `changed` whenever requests have been handled, or a parked
    /// request has completed.
    pub fn new(changed: Arc<Notify>) -> Arc<Self> {
        Arc::new(Self { ring: Mutex::default(), changed, origin: (Instant::now(), net::wall_ms()) })
    }

    /// Returns the sequence number that the next entry will get.
    pub fn next_seq(&self) -> u64 {
        self.ring.lock().next
    }

    /// Converts [`Entry::arrived`] to milliseconds since 1970.
    pub fn wall_ms(&self, arrived: Instant) -> i64 {
        self.origin.1 + (arrived - self.origin.0).as_millis() as i64
    }

    /// Copies the entries whose sequence number is at least `since`. Also returns the sequence number of the
    /// next entry.
    fn copy(&self, mut since: u64) -> (Vec<Entry>, u64) {
        let (mut entries, next) = (Vec::new(), self.ring.lock().next);

        // Copy `COPY_STEP` entries at a time, and release the lock in between so that requests can add their
        // entries. Allocate the memory for each step before taking the lock.
        while since < next {
            entries.reserve(COPY_STEP);
            let ring = self.ring.lock();
            let step = ring.entries.range(ring.position(since)..ring.position(next)).take(COPY_STEP);
            since = step.clone().next_back().map_or(next, |last| last.seq + 1);
            entries.extend(step.cloned());
            MutexGuard::unlock_fair(ring);
        }
        (entries, next)
    }

    /// Returns the matching entries, and the sequence number of the next entry.
    pub fn find(&self, query: &Query) -> (Vec<Entry>, u64) {
        let (mut entries, next) = self.copy(query.since);
        entries.retain(|entry| entry.matches(query));
        (entries, next)
    }

    /// Returns the matching requests that have failed, and are too old for [`Self::find`].
    pub fn earlier_failures(&self, query: &Query) -> Vec<Entry> {
        let ring = self.ring.lock();
        let mut entries =
            Vec::from_iter(ring.earlier_failures.iter().filter(|entry| entry.seq >= query.since).cloned());
        drop(ring);

        entries.retain(|entry| entry.matches(query));
        entries
    }

    /// Counts the matching entries. Also returns a [`Gap`] if the count may be too low.
    pub fn count(&self, query: &Query) -> (usize, Option<Gap>) {
        let (mut count, mut gap) = (0, None);
        let (entries, _) = self.copy(query.since);
        let dropped = self.ring.lock().dropped;
        if query.since < dropped {
            gap = Some(Gap::Dropped(dropped));
        }

        for entry in entries {
            if entry.matches(query) {
                count += 1;
            } else if entry.may_hide_match(query) {
                gap.get_or_insert(Gap::Cut(entry.seq));
            }
        }
        (count, gap)
    }

    /// Removes all entries. The sequence numbers do not restart.
    pub fn clear(&self) {
        let mut ring = self.ring.lock();
        ring.entries.clear();
        ring.earlier_failures.clear();
        ring.dropped = 0;
    }

    /// Makes the selected parked fetches on `nodes` respond immediately with the available data, and returns
    /// their sequence numbers. A fetch keeps waiting if one of the `exempt_rules` is expected to fire for it.
    pub fn complete_parked_fetches(
        &self,
        selector: &Selector,
        nodes: &[i32],
        exempt_rules: &[u64],
    ) -> Vec<u64> {
        let query = Query { selector: selector.clone(), ..Query::default() };
        let (entries, _) = self.copy(0);
        let parked = entries.iter().filter_map(|entry| Some((entry, entry.wait.as_ref()?)));
        let selected = parked.filter(|(entry, _)| {
            nodes.contains(&entry.node)
                && entry.reserved_by.is_none_or(|rule| !exempt_rules.contains(&rule))
                && (entry.matches(&query) || entry.may_hide_match(&query))
        });
        selected.inspect(|(_, wait)| wait.respond_now()).map(|(entry, _)| entry.seq).collect()
    }

    /// Whether any of the requests with these sequence numbers is still in progress.
    pub fn has_waiting(&self, seqs: &[u64]) -> bool {
        let mut ring = self.ring.lock();
        seqs.iter().any(|seq| ring.entry(*seq).is_some_and(|entry| entry.ending.is_none()))
    }

    /// Records that a rule has fired for the request with the sequence number `seq`.
    pub fn set_fired(&self, seq: u64, fired: Fired) {
        if let Some(entry) = self.ring.lock().entry(seq) {
            entry.fired = Some(fired);
        }
    }

    /// Stores the outcomes of requests in their entries, and notifies the tasks that wait on `changed`.
    ///
    /// The tasks are notified even if `ends` is empty. Some requests get no entry, such as a follower's
    /// fetch, but can still cause the change that a task is waiting for.
    fn end(&self, ends: &[Completion]) {
        if !ends.is_empty() {
            let (now, mut ring) = (Instant::now(), self.ring.lock());
            for &(seq, error, response_bytes) in ends {
                if let Some(entry) = ring.entry(seq) {
                    entry.ending = Some(Ending { took: now - entry.arrived, error, response_bytes });
                    entry.wait = None;
                }
            }
        }
        self.changed.notify_waiters();
    }
}

/// An entry's sequence number, with the values for [`Ending::error`] and [`Ending::response_bytes`].
type Completion = (u64, ErrorCode, Option<usize>);

/// Handles a request in place of the broker, because fault injection rules match it.
pub trait Interceptor {
    /// The id of the rule that is expected to fire for the request.
    fn reserved_by(&self) -> Option<u64>;

    /// Like [`Service::call`]. `seq` is the sequence number of the request's entry.
    fn serve(
        self: Arc<Self>,
        seq: u64,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
    ) -> RequestOutcome;
}

/// The entry of a request that is still in progress.
struct OpenEntry {
    seq: u64,
    contents: Arc<Contents>,
    /// The metadata at the time the request arrived.
    image: Arc<MetadataImage>,
}

impl OpenEntry {
    /// Runs `write`, and stores the errors and offsets that the handler reports. Also returns the first
    /// error.
    fn observe<T>(&self, write: impl FnOnce() -> T) -> (T, ErrorCode) {
        observe(self.contents.clone(), self.image.clone(), write)
    }
}

/// Records the requests of one connection in the request log.
pub struct Recorder {
    request_log: Arc<RequestLog>,
    broker: Arc<BrokerService>,
    node: i32,
    /// The node that opened the connection, or `None` for a client. A node's request gets an entry only if a
    /// rule matches it.
    from: Option<i32>,
    /// See [`Entry::connection`].
    connection: Arc<()>,
    /// Whether any request was handled in this turn, in which case `RequestLog::changed` must be notified. This
    /// includes requests that get no entry in the request log, such as a follower's fetch, because that fetch
    /// can commit records that a task is waiting for.
    has_served: bool,
    /// The arrival time that all requests of this turn share.
    arrived: Option<Instant>,
    /// The requests that have completed in this turn.
    ends: Vec<Completion>,
    /// The request that got [`RequestOutcome::Early`] and will be dispatched again: its first bytes (API key,
    /// version and correlation id), and its entry.
    early: Option<([u8; 8], Option<OpenEntry>)>,
}

impl Recorder {
    /// Creates a recorder for a connection to the broker `node`. `from` is the node that opened the
    /// connection, or `None` for a client.
    pub fn new(
        request_log: Arc<RequestLog>,
        broker: Arc<BrokerService>,
        node: i32,
        from: Option<i32>,
    ) -> Self {
        Self {
            request_log,
            broker,
            node,
            from,
            connection: Arc::new(()),
            has_served: false,
            arrived: None,
            ends: Vec::new(),
            early: None,
        }
    }

    /// Whether this frame is being dispatched again after [`RequestOutcome::Early`].
    pub fn is_redispatch(&self, frame: &[u8]) -> bool {
        self.early.as_ref().is_some_and(|(start, _)| frame.starts_with(start))
    }

    /// Passes a frame to the interceptor if there is one, or else to the broker, and records the outcome.
    pub fn call(
        &mut self,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
        interceptor: Option<Arc<dyn Interceptor>>,
    ) -> RequestOutcome {
        self.has_served = true;

        // A frame that is dispatched again keeps its entry, so that the request is logged only once.
        let open = if self.is_redispatch(frame) {
            self.early.take().and_then(|(_, open)| open)
        } else {
            self.abandon_early_request();
            self.begin(frame, interceptor.as_deref())
        };

        // Handle the request. If it has an entry, collect the result of each partition there.
        let len_before = out.len();
        let (outcome, error) = match (&open, interceptor) {
            (Some(open), Some(rules)) => open.observe(|| rules.serve(open.seq, connection, frame, out)),
            (Some(open), None) => open.observe(|| self.broker.call(connection, frame, out)),
            (None, _) => (self.broker.call(connection, frame, out), ErrorCode::NONE),
        };

        // Queue the outcome of a finished request for `turn_ended`, which completes all entries of the turn
        // under one lock. If the request is parked or will be dispatched again, its entry stays open.
        let response_bytes = match outcome {
            RequestOutcome::Responded | RequestOutcome::NoResponse => {
                Some(out.len().saturating_sub(len_before))
            }
            RequestOutcome::Close(_) => None,
            RequestOutcome::Early(_) => {
                self.early = frame.first_chunk().map(|start| (*start, open));
                return outcome;
            }
            pending => return self.park(open, error, pending, connection.retained.wait.as_ref()),
        };
        self.ends.extend(open.map(|open| (open.seq, error, response_bytes)));
        outcome
    }

    /// Completes the entries of this turn. Must be called before the turn's responses are sent.
    pub fn turn_ended(&mut self) {
        if std::mem::take(&mut self.has_served) {
            self.request_log.end(&self.ends);
            self.ends.clear();
            self.arrived = None;
        }
    }

    /// Creates the entry for a request. Returns `None` if the header is malformed, or if another node sent
    /// the request and no rule matches it.
    fn begin(&mut self, frame: &[u8], interceptor: Option<&dyn Interceptor>) -> Option<OpenEntry> {
        if self.from.is_some() && interceptor.is_none() {
            return None;
        }

        // Parse the request before taking the lock, which all connections of the cluster share.
        let header = HeaderView::parse(frame).ok()?;
        let image = self.broker.image();
        let mut contents = Contents::new(&header.client_id(frame).unwrap_or_default());
        self.broker.subjects_with_header(&header, frame, &mut |subject| contents.add(subject));
        let (contents, reserved_by) = (Arc::new(contents), interceptor.and_then(Interceptor::reserved_by));
        let arrived = *self.arrived.get_or_insert_with(Instant::now);

        // Add the entry, and evict the oldest one if the log is full.
        let mut ring = self.request_log.ring.lock();
        if ring.entries.len() == MAX_ENTRIES {
            ring.evict_oldest();
        }
        let seq = ring.next;
        ring.entries.push_back(Entry {
            seq,
            arrived,
            node: self.node,
            from: self.from,
            connection: Arc::downgrade(&self.connection),
            api: header.api_key,
            version: header.api_version,
            weak_acks: weak_acks(&header, frame),
            reads_uncommitted: reads_uncommitted(&header, frame),
            request_bytes: frame.len(),
            reserved_by,
            fired: None,
            ending: None,
            contents: contents.clone(),
            wait: None,
        });
        ring.next += 1;
        Some(OpenEntry { seq, contents, image })
    }

    /// Wraps a pending response, so that its entry is completed when the response is ready.
    fn park(
        &self,
        open: Option<OpenEntry>,
        error: ErrorCode,
        outcome: RequestOutcome,
        wait: Option<&Arc<dyn EarlyResponse>>,
    ) -> RequestOutcome {
        let Some(open) = open else { return outcome };

        // Store the handle with which `RequestLog::complete_parked_fetches` completes a parked fetch early.
        if wait.is_some()
            && let Some(entry) = self.request_log.ring.lock().entry(open.seq)
        {
            entry.wait = wait.cloned();
        }

        let parked = |response| {
            Box::pin(Parked { request_log: Some(self.request_log.clone()), open, error, response })
        };
        match outcome {
            RequestOutcome::Pending(response) => RequestOutcome::Pending(parked(response)),
            RequestOutcome::Exclusive(response) => RequestOutcome::Exclusive(parked(response)),
            RequestOutcome::Last(response) => RequestOutcome::Last(parked(response)),
            early => early,
        }
    }

    /// Completes the entry of a request that got [`RequestOutcome::Early`], but was never dispatched again.
    fn abandon_early_request(&mut self) {
        if let Some((_, Some(open))) = self.early.take() {
            self.ends.push((open.seq, ErrorCode::NONE, None));
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.abandon_early_request();
        self.request_log.end(&self.ends);
    }
}

/// A pending response that completes its entry when it is ready, or when it is dropped.
struct Parked {
    /// `None` once the entry is complete.
    request_log: Option<Arc<RequestLog>>,
    open: OpenEntry,
    /// The first error in the response so far. It is kept between polls, because a fault injection rule may
    /// delay a response that is already built. The error is then reported by an earlier poll than the last
    /// one.
    error: ErrorCode,
    response: PendingResponse,
}

impl Future for Parked {
    type Output = Option<Outbox>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { open, response, .. } = &mut *self;
        let (polled, error) = open.observe(|| response.as_mut().poll(cx));
        if !self.error.is_error() {
            self.error = error;
        }

        if let Poll::Ready(out) = &polled
            && let Some(request_log) = self.request_log.take()
        {
            request_log.end(&[(self.open.seq, self.error, out.as_ref().map(Outbox::len))]);
        }
        polled
    }
}

impl Drop for Parked {
    fn drop(&mut self) {
        if let Some(request_log) = &self.request_log {
            request_log.end(&[(self.open.seq, self.error, None)]);
        }
    }
}

/// The `acks` of a Produce request. `None` for `acks=all`, for other APIs, and for transactional requests,
/// which always use `acks=all`.
pub fn weak_acks(header: &HeaderView, frame: &[u8]) -> Option<i16> {
    // From version 3, `acks` follows the transactional id. A transactional request returns `None` anyway, so
    // do not parse the id. Only check for the bytes that encode a null id in this version.
    let no_transactional_id: &[u8] = match (header.api_key, header.api_version) {
        (ApiKey::PRODUCE, ..3) => &[],
        (ApiKey::PRODUCE, 3..9) => &[0xff, 0xff],
        (ApiKey::PRODUCE, _) => &[0],
        _ => return None,
    };
    let acks = frame.get(header.body_start..)?.strip_prefix(no_transactional_id)?.first_chunk()?;
    Some(i16::from_be_bytes(*acks)).filter(|acks| *acks != -1)
}

fn reads_uncommitted(header: &HeaderView, frame: &[u8]) -> bool {
    // The isolation level follows `max_wait_ms`, `min_bytes` and `max_bytes`. Before version 15, the replica
    // id precedes them.
    let position = match (header.api_key, header.api_version) {
        (ApiKey::FETCH, ..4) => return true,
        (ApiKey::FETCH, 4..15) => 16,
        (ApiKey::FETCH, _) => 12,
        _ => return false,
    };
    frame.get(header.body_start + position) == Some(&0)
}

/// Whether the sender of a request waits for a response. A producer with acks=0 does not.
pub fn awaits_response(header: &HeaderView, frame: &[u8]) -> bool {
    header.api_key != ApiKey::PRODUCE || ProduceRequest::read(header, frame).is_none_or(|read| read.acks != 0)
}
