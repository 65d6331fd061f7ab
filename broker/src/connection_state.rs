//! The state that the broker keeps for a connection.

pub(crate) mod address;
mod release;

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use coordinator::dev::Connected;
use net::lifeline::Lifeline;
use net::{ConnectionInfo, RetainedMemory};
use protocol::{ErrorCode, Principal};

use self::address::Reached;
pub use self::release::Release;
use crate::dev_hooks::reads::FetchObserver;
use crate::limits::client_quotas::Muting;
use crate::limits::decompression::DecompressionBudget;
use crate::metrics::{ClientCounters, ClientTraffic, OpenConnection};
use crate::replica::partition::Partition;
use crate::share::SessionGuard;
use crate::verification::permits::Permits;
use crate::wire::TopicKey;

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// How long a new connection to a leader that is cut off stays open, so that the last broker can still be read.
const CUT_OFF_CONNECTION_MS: i64 = 5_000;

/// The state of one connection to a client.
pub struct ConnectionState {
    /// A sequence number. Connections that were opened later have higher numbers.
    pub(crate) number: u64,
    /// When the connection was accepted, on the monotonic clock.
    pub(crate) opened_ms: i64,
    pub(crate) listener: Arc<str>,
    pub(crate) peer: SocketAddr,
    /// The address of this machine that the peer has connected to.
    pub(crate) local: SocketAddr,
    /// The authenticated user.
    pub(crate) principal: Arc<Principal>,
    /// The address to report to this client for this broker, if it replaces the advertised address.
    pub(crate) reached: Option<Arc<Reached>>,
    pub(crate) produced: Produced,
    /// The part of the request memory budget that the latest request keeps reserved while it is parked. Most
    /// Produce requests keep nothing reserved, because their records are already in the log.
    pub(crate) retained: RetainedMemory,
    /// Whether the connection is muted because the client has exceeded a quota.
    pub(crate) muting: Arc<Muting>,
    /// The share session that the client has opened. It ends with the connection.
    pub(crate) share_session: Option<SessionGuard>,
    /// The error that fault injection has chosen for the current request, if any.
    pub(crate) injected_error: Option<Arc<InjectedError>>,
    /// The older Kafka release whose API versions are advertised to this client, if any (`dev --apis`).
    pub(crate) release: Option<Release>,
    /// Under `dev`, signals to the group coordinator that the members on this connection are still running.
    pub(crate) connected: Option<Arc<Connected>>,
    /// Under `dev` with racks, learns what the fetches of this connection are served.
    pub(crate) fetch_observer: Option<Arc<dyn FetchObserver>>,
    /// Whether the connection can be a lifeline.
    pub(crate) handshake: net::tcp::Handshake,
    /// In ZooKeeper mode, set if the end of this connection shows the end of another broker's process.
    pub(crate) lifeline: Option<Box<Lifeline>>,
    /// The client id of the latest request that was counted, and its counters.
    pub(crate) counted: Option<(String, Arc<ClientCounters>)>,
    /// Keeps this connection in the count of open connections until it is dropped.
    _open: Option<OpenConnection>,
}

/// The partition index that an [`InjectedError`] uses for requests that name topics but no partitions.
pub(crate) const WHOLE_TOPIC: i32 = -1;

/// An error that fault injection has chosen for a request.
pub(crate) struct InjectedError {
    pub(crate) code: ErrorCode,
    /// Maps each topic to the indexes of its partitions that get the error. A topic is listed under both its
    /// name and its id. `None` if the whole request fails.
    pub(crate) only: Option<HashMap<TopicKey, HashSet<i32>>>,
}

impl InjectedError {
    /// Whether this partition fails.
    pub(crate) fn affects(&self, topic: &TopicKey, index: i32) -> bool {
        self.only.as_ref().is_none_or(|only| only.get(topic).is_some_and(|indexes| indexes.contains(&index)))
    }
}

/// The state that a connection's Produce requests share during one turn. A turn is a run of buffered requests
/// that the connection handles without yielding. Waiting fetches are woken only when the turn ends.
#[derive(Default)]
pub(crate) struct Produced {
    /// The partitions that have new records and whose waiting fetches must be woken.
    pub(crate) appended_partitions: Vec<Arc<Partition>>,
    pub(crate) decompression: DecompressionBudget,
    /// For each partition of the Produce request that is being handled, whether its batch may be appended.
    pub(crate) permits: Option<Permits>,
    /// Whether a write or a fetch has found a leader cut off. See [`ConnectionState::is_sent_away`].
    pub(crate) has_met_cut_off_leader: bool,
}

impl ConnectionState {
    pub(crate) fn new(info: &ConnectionInfo, reached: Option<Reached>, open: OpenConnection) -> Self {
        Self {
            number: NEXT_NUMBER.fetch_add(1, Ordering::Relaxed),
            opened_ms: net::monotonic_ms(),
            listener: info.listener.clone(),
            peer: info.peer,
            local: info.local,
            principal: info.principal.clone(),
            reached: reached.map(Arc::new),
            produced: Produced::default(),
            retained: RetainedMemory::default(),
            muting: Arc::default(),
            share_session: None,
            injected_error: None,
            release: None,
            connected: None,
            fetch_observer: None,
            handshake: info.handshake,
            lifeline: None,
            counted: None,
            _open: Some(open),
        }
    }

    /// Whether to close the connection, because its last request has found a leader cut off. An error is not
    /// enough: librdkafka would ask the same broker for the metadata, and be told that it still leads.
    pub(crate) fn is_sent_away(&mut self) -> bool {
        std::mem::take(&mut self.produced.has_met_cut_off_leader)
            && net::monotonic_ms() - self.opened_ms > CUT_OFF_CONNECTION_MS
    }

    /// The counters of this connection's user with `client_id`, which rarely changes between requests.
    pub(crate) fn counters(&mut self, traffic: &ClientTraffic, client_id: &str) -> &Arc<ClientCounters> {
        self.counted.take_if(|(known, _)| known != client_id);
        let look_up =
            || (client_id.to_owned(), traffic.counters(&self.principal.name, client_id, net::monotonic_ms()));
        &self.counted.get_or_insert_with(look_up).1
    }

    /// Makes ApiVersions advertise only the versions of an older release. The broker still serves all
    /// versions.
    pub fn offer_apis_of(&mut self, release: Option<Release>) {
        self.release = release;
    }

    /// Reports the responses to this connection's Fetch and ShareFetch requests to `observer`.
    pub fn observe_fetches(&mut self, observer: Arc<dyn FetchObserver>) {
        self.fetch_observer = Some(observer);
    }

    /// Copies the client's identity, for use after the request's handler has returned, as in the request log.
    /// The copy does not count as an open connection.
    pub(crate) fn without_connection(&self) -> Self {
        Self {
            number: self.number,
            opened_ms: self.opened_ms,
            listener: self.listener.clone(),
            peer: self.peer,
            local: self.local,
            principal: self.principal.clone(),
            reached: self.reached.clone(),
            produced: Produced::default(),
            retained: RetainedMemory::default(),
            muting: Arc::default(),
            share_session: None,
            injected_error: None,
            release: None,
            connected: None,
            fetch_observer: None,
            handshake: self.handshake,
            lifeline: None,
            counted: None,
            _open: None,
        }
    }
}
