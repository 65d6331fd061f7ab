//! The request log: a ring buffer with the latest requests of all brokers in a cluster.
//!
//! Every request of `dev` passes here, and costs one short lock. The requests that a connection handles in one turn share
//! their clock readings, and are completed under one more lock. Readers hold the lock only to copy a few entries at a time.
//!
//! Invariants: an entry is created when its request arrives, and is complete before the response is sent. A frame that is
//! dispatched again keeps its entry. An entry stores only the names and offsets of a request.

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
use super::refusals::{Subject, observe};
use super::selector::{Asked, Selector};
use crate::api::produce::request::ProduceRequest;
use crate::connection_state::ConnectionState;
use crate::server::BrokerService;

/// The number of entries that are kept.
const MAX_ENTRIES: usize = 10_000;
/// How many entries a reader copies before it lets requests have the lock.
const COPY_STEP: usize = 128;

/// A rule that has fired for a request.
#[derive(Clone, Copy, Debug)]
pub struct Fired {
    /// The number of the rule.
    pub rule: u64,
    /// The error that it injects. Such a rule affects only the parts of the request that get this error.
    pub error: Option<ErrorCode>,
}

/// How a request has ended.
#[derive(Clone, Copy, Debug)]
pub struct Ending {
    /// The time since its arrival.
    pub took: Duration,
    /// The first error in its response, even if that was never sent.
    pub error: ErrorCode,
    /// The bytes of its response: 0 if it needs none, and `None` if the connection has ended first.
    pub response_bytes: Option<usize>,
}

/// One request.
#[derive(Clone)]
pub struct Entry {
    /// Grows by one with each entry.
    pub seq: u64,
    /// When it has arrived.
    pub arrived: Instant,
    /// The node that has received it.
    pub node: i32,
    /// The node that has sent it, or `None` for a client.
    pub from: Option<i32>,
    /// Identifies its connection, and can be upgraded while that is open.
    pub connection: Weak<()>,
    /// The key of its API.
    pub api: i16,
    /// The version of its API.
    pub version: i16,
    /// See [`weak_acks`].
    pub weak_acks: Option<i16>,
    /// Whether it is a Fetch request with `isolation.level=read_uncommitted`.
    pub reads_uncommitted: bool,
    /// Its bytes, without the size field.
    pub request_bytes: usize,
    /// The number of the rule that is expected to fire for it.
    reserved_by: Option<u64>,
    fired: Option<Fired>,
    /// `None` while it waits.
    pub ending: Option<Ending>,
    contents: Arc<Contents>,
    /// The way to end the wait of a parked fetch.
    wait: Option<Arc<dyn EarlyResponse>>,
}

impl Entry {
    /// The client id.
    pub fn client(&self) -> &str {
        self.contents.client()
    }

    /// Passes all that the request was about to `found`. A topic comes before its partitions.
    pub fn subjects(&self, found: &mut dyn FnMut(Subject<'_>)) {
        self.contents.subjects().for_each(found);
    }

    /// Each group, transactional id, topic and partition of the request, with its result so far.
    pub fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        self.contents.parts()
    }

    /// The first error in the selected parts of the response.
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

    /// The number of the rule that has affected the selected parts of the request.
    pub fn rule(&self, selector: &Selector) -> Option<u64> {
        let Fired { rule, error } = self.fired?;
        let is_unaffected = selector.names_partitions()
            && error.is_some()
            && !self.errors(selector).any(|found| Some(found) == error);
        (!is_unaffected).then_some(rule)
    }

    /// Whether it is a fetch that waits for records.
    pub fn is_parked(&self) -> bool {
        self.wait.is_some()
    }

    /// Whether some names did not fit into the entry.
    pub fn is_cut(&self) -> bool {
        self.contents.is_cut
    }

    /// Whether it meets all conditions of a query.
    pub fn matches(&self, query: &Query) -> bool {
        let Query { selector, since, error, rule } = query;
        self.seq >= *since
            && self.check(|request| selector.matches(request))
            && rule.is_none_or(|rule| self.rule(selector) == Some(rule))
            && error.is_none_or(|error| self.errors(selector).any(|found| found == error))
    }

    /// Whether the parts that did not fit might meet the conditions of a query.
    fn may_hide_match(&self, query: &Query) -> bool {
        self.is_cut()
            && self.check(|request| query.selector.matches_header(request))
            && query.rule.is_none_or(|rule| self.fired.is_some_and(|fired| fired.rule == rule))
            && (query.error.is_none() || self.ending.is_some_and(|ending| ending.error.is_error()))
    }

    fn check(&self, condition: impl FnOnce(Asked<'_>) -> bool) -> bool {
        let (api, node, client) = (self.api, self.node, self.client());
        condition(Asked { api, node, client, subjects: &|found| self.subjects(found) })
    }
}

/// Conditions on entries. All must hold.
#[derive(Debug, Default)]
pub struct Query {
    /// The conditions on the request.
    pub selector: Selector,
    /// The lowest [`Entry::seq`].
    pub since: u64,
    /// An error in the selected parts of the response.
    pub error: Option<ErrorCode>,
    /// [`Entry::rule`].
    pub rule: Option<u64>,
}

/// Why the journal may lack requests that match a [`Query`].
#[derive(Clone, Copy, Debug)]
pub enum Gap {
    /// The entries below this number have made room for newer ones.
    Dropped(u64),
    /// The entry with this number lacks some of its topics and partitions.
    Cut(u64),
}

#[derive(Default)]
struct Ring {
    entries: VecDeque<Entry>,
    /// The entries below this number have made room for newer ones. Those that were cleared are not missed.
    dropped: u64,
    next: u64,
}

impl Ring {
    /// The place of the first entry with this number or a higher one.
    fn position(&self, seq: u64) -> usize {
        let first = self.next - self.entries.len() as u64;
        (seq.clamp(first, self.next) - first) as usize
    }

    fn entry(&mut self, seq: u64) -> Option<&mut Entry> {
        let position = self.position(seq);
        self.entries.get_mut(position).filter(|entry| entry.seq == seq)
    }
}

/// The newest requests, oldest first.
pub struct Journal {
    ring: Mutex<Ring>,
    changed: Arc<Notify>,
    /// One moment by both clocks, so that a request needs only the steady one.
    origin: (Instant, i64),
}

impl Journal {
    /// An empty journal. It notifies `changed` when a request was handled, and when a parked one has ended.
    pub fn new(changed: Arc<Notify>) -> Arc<Self> {
        Arc::new(Self { ring: Mutex::default(), changed, origin: (Instant::now(), net::wall_ms()) })
    }

    /// [`Entry::arrived`] in milliseconds since 1970.
    pub fn wall_ms(&self, arrived: Instant) -> i64 {
        self.origin.1 + (arrived - self.origin.0).as_millis() as i64
    }

    /// Copies the entries from `since` on. Also returns the number of the next entry.
    fn copy(&self, mut since: u64) -> (Vec<Entry>, u64) {
        let (mut entries, next) = (Vec::new(), self.ring.lock().next);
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

    /// The entries that match, and the number of the next entry.
    pub fn find(&self, query: &Query) -> (Vec<Entry>, u64) {
        let (mut entries, next) = self.copy(query.since);
        entries.retain(|entry| entry.matches(query));
        (entries, next)
    }

    /// The number of entries that match, and why more requests may have.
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

    /// Forgets all entries. The numbers go on.
    pub fn clear(&self) {
        let mut ring = self.ring.lock();
        ring.entries.clear();
        ring.dropped = 0;
    }

    /// Makes the parked fetches at these nodes answer with what is there, if they are selected. Returns their numbers.
    /// Those that one of the rules in `exempt_rules` has reserved go on waiting.
    pub fn hurry(&self, selector: &Selector, nodes: &[i32], exempt_rules: &[u64]) -> Vec<u64> {
        let query = Query { selector: selector.clone(), ..Query::default() };
        let (entries, _) = self.copy(0);
        let parked = entries.iter().filter_map(|entry| Some((entry, entry.wait.as_ref()?)));
        let selected = parked.filter(|(entry, _)| {
            nodes.contains(&entry.node)
                && entry.reserved_by.is_none_or(|rule| !exempt_rules.contains(&rule))
                && (entry.matches(&query) || entry.may_hide_match(&query))
        });
        selected.inspect(|(_, wait)| wait.answer_now()).map(|(entry, _)| entry.seq).collect()
    }

    /// Whether one of these requests still waits.
    pub fn has_waiting(&self, seqs: &[u64]) -> bool {
        let mut ring = self.ring.lock();
        seqs.iter().any(|seq| ring.entry(*seq).is_some_and(|entry| entry.ending.is_none()))
    }

    /// Records that a rule has fired for the request with this number.
    pub fn set_fired(&self, seq: u64, fired: Fired) {
        if let Some(entry) = self.ring.lock().entry(seq) {
            entry.fired = Some(fired);
        }
    }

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

/// The number of an entry, [`Ending::error`] and [`Ending::response_bytes`].
type Completion = (u64, ErrorCode, Option<usize>);

/// Serves a request that rules have matched, in place of the broker.
pub trait Interceptor {
    /// The number of the rule that is expected to fire for the request.
    fn reserved_by(&self) -> Option<u64>;

    /// Like [`Service::call`]. `seq` is the number of the request's entry.
    fn serve(
        self: Arc<Self>,
        seq: u64,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
    ) -> RequestOutcome;
}

/// The entry of a request that has not ended.
struct OpenEntry {
    seq: u64,
    contents: Arc<Contents>,
    /// The metadata at the arrival.
    image: Arc<MetadataImage>,
}

impl OpenEntry {
    fn observe<T>(&self, write: impl FnOnce() -> T) -> (T, ErrorCode) {
        observe(self.contents.clone(), self.image.clone(), write)
    }
}

/// Writes the requests of one connection into the journal.
pub struct Recorder {
    journal: Arc<Journal>,
    broker: Arc<BrokerService>,
    node: i32,
    /// The node that has opened the connection. Its requests get an entry only if a rule matches them.
    from: Option<i32>,
    /// See [`Entry::connection`].
    connection: Arc<()>,
    /// Whether this turn has had a request, even one without an entry: the fetch of a follower may have committed records.
    has_served: bool,
    /// The arrival of the requests of this turn.
    arrived: Option<Instant>,
    /// The requests that have ended in this turn.
    ends: Vec<Completion>,
    /// The key, version and correlation id of the frame that will be passed again, and its entry.
    early: Option<([u8; 8], Option<OpenEntry>)>,
}

impl Recorder {
    /// For a connection to the broker of `node`, which the node `from` or a client has opened.
    pub fn new(journal: Arc<Journal>, broker: Arc<BrokerService>, node: i32, from: Option<i32>) -> Self {
        Self {
            journal,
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

    /// Whether this frame was here before, and has got [`RequestOutcome::Early`].
    pub fn is_again(&self, frame: &[u8]) -> bool {
        self.early.as_ref().is_some_and(|(start, _)| frame.starts_with(start))
    }

    /// Lets the broker or the interceptor serve a frame.
    pub fn call(
        &mut self,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
        interceptor: Option<Arc<dyn Interceptor>>,
    ) -> RequestOutcome {
        self.has_served = true;
        let open = if self.is_again(frame) {
            self.early.take().and_then(|(_, open)| open)
        } else {
            self.abandon_early_request();
            self.begin(frame, interceptor.as_deref())
        };
        let len_before = out.len();
        let (outcome, error) = match (&open, interceptor) {
            (Some(open), Some(rules)) => open.observe(|| rules.serve(open.seq, connection, frame, out)),
            (Some(open), None) => open.observe(|| self.broker.call(connection, frame, out)),
            (None, _) => (self.broker.call(connection, frame, out), ErrorCode::NONE),
        };
        let response_bytes = match outcome {
            RequestOutcome::Answered | RequestOutcome::Unanswered => Some(out.len().saturating_sub(len_before)),
            RequestOutcome::Close(_) => None,
            RequestOutcome::Early(_) => {
                self.early = frame.first_chunk().map(|start| (*start, open));
                return outcome;
            }
            pending => return self.park(open, error, pending, connection.kept.wait.as_ref()),
        };
        self.ends.extend(open.map(|open| (open.seq, error, response_bytes)));
        outcome
    }

    /// Completes the entries of this turn. Its responses are sent next.
    pub fn turn_ended(&mut self) {
        if std::mem::take(&mut self.has_served) {
            self.journal.end(&self.ends);
            self.ends.clear();
            self.arrived = None;
        }
    }

    /// Makes the entry of a request, if it gets one.
    fn begin(&mut self, frame: &[u8], interceptor: Option<&dyn Interceptor>) -> Option<OpenEntry> {
        if self.from.is_some() && interceptor.is_none() {
            return None;
        }
        let header = HeaderView::parse(frame).ok()?;
        let image = self.broker.image();
        let mut contents = Contents::new(&header.client_id(frame).unwrap_or_default());
        self.broker.subjects_behind(&header, frame, &mut |subject| contents.add(subject));
        let (contents, reserved_by) = (Arc::new(contents), interceptor.and_then(Interceptor::reserved_by));
        let arrived = *self.arrived.get_or_insert_with(Instant::now);
        let mut ring = self.journal.ring.lock();
        if ring.entries.len() == MAX_ENTRIES {
            ring.entries.pop_front();
            ring.dropped = ring.next + 1 - MAX_ENTRIES as u64;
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

    fn park(
        &self,
        open: Option<OpenEntry>,
        error: ErrorCode,
        outcome: RequestOutcome,
        wait: Option<&Arc<dyn EarlyResponse>>,
    ) -> RequestOutcome {
        let Some(open) = open else { return outcome };
        if wait.is_some()
            && let Some(entry) = self.journal.ring.lock().entry(open.seq)
        {
            entry.wait = wait.cloned();
        }
        let parked = |response| Box::pin(Parked { journal: Some(self.journal.clone()), open, error, response });
        match outcome {
            RequestOutcome::Pending(response) => RequestOutcome::Pending(parked(response)),
            RequestOutcome::Exclusive(response) => RequestOutcome::Exclusive(parked(response)),
            RequestOutcome::Last(response) => RequestOutcome::Last(parked(response)),
            early => early,
        }
    }

    /// Ends the entry of a frame that is not passed again after all.
    fn abandon_early_request(&mut self) {
        if let Some((_, Some(open))) = self.early.take() {
            self.ends.push((open.seq, ErrorCode::NONE, None));
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.abandon_early_request();
        self.journal.end(&self.ends);
    }
}

/// A pending answer that ends its entry.
struct Parked {
    /// `None` once the entry has ended.
    journal: Option<Arc<Journal>>,
    open: OpenEntry,
    /// A rule may keep a response back, so the error can be known before the last poll.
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
            && let Some(journal) = self.journal.take()
        {
            journal.end(&[(self.open.seq, self.error, out.as_ref().map(Outbox::len))]);
        }
        polled
    }
}

impl Drop for Parked {
    fn drop(&mut self) {
        if let Some(journal) = &self.journal {
            journal.end(&[(self.open.seq, self.error, None)]);
        }
    }
}

/// The `acks` of a Produce request, unless it is `all`, as for every transactional one.
pub fn weak_acks(header: &HeaderView, frame: &[u8]) -> Option<i16> {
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
    // The isolation level follows the wait and the two size limits, and before version 15 also the replica id.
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
