//! The state that the broker keeps for a connection.

pub(crate) mod address;
mod release;

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use coordinator::dev::Connected;
use net::{ConnectionInfo, Kept};
use protocol::{ErrorCode, Principal};

use self::address::Reached;
pub use self::release::Release;
use crate::limits::client_quotas::Muting;
use crate::limits::decompression::DecompressionBudget;
use crate::metrics::OpenConnection;
use crate::replica::partition::Partition;
use crate::share::SessionGuard;
use crate::verification::permits::Permits;
use crate::wire::TopicKey;

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// The state of one connection to a client.
pub struct ConnectionState {
    /// A later connection has a higher number.
    pub(crate) number: u64,
    pub(crate) listener: Arc<str>,
    pub(crate) peer: SocketAddr,
    /// Who sends the requests.
    pub(crate) principal: Arc<Principal>,
    /// The address of this broker for this client, if it is not the advertised one.
    pub(crate) reached: Option<Arc<Reached>>,
    pub(crate) produced: Produced,
    /// What the last request keeps if it waits. Most Produce requests keep nothing: their records are in the log.
    pub(crate) kept: Kept,
    /// Whether requests wait because of a client quota.
    pub(crate) muting: Arc<Muting>,
    /// The share session that the client has opened. It ends with the connection.
    pub(crate) share_session: Option<SessionGuard>,
    /// Set only during a request that a test makes fail.
    pub(crate) refusal: Option<Arc<Refusal>>,
    /// The release whose versions ApiVersions offers, if it is an older one.
    pub(crate) release: Option<Release>,
    /// Under `dev`, shows that the group members on this connection are running.
    pub(crate) connected: Option<Arc<Connected>>,
    /// Counts as an open connection until it is dropped.
    _open: Option<OpenConnection>,
}

/// Takes the place of a partition in a [`Refusal`] if the request names only topics.
pub(crate) const WHOLE_TOPIC: i32 = -1;

/// The error that a test has chosen for a request.
pub(crate) struct Refusal {
    pub(crate) code: ErrorCode,
    /// The partitions that fail, by the name and by the id of their topic. `None` if the whole request fails.
    pub(crate) only: Option<HashMap<TopicKey, HashSet<i32>>>,
}

impl Refusal {
    /// Whether this partition fails.
    pub(crate) fn hits(&self, topic: &TopicKey, index: i32) -> bool {
        self.only.as_ref().is_none_or(|only| only.get(topic).is_some_and(|indexes| indexes.contains(&index)))
    }
}

/// The effects of the Produce requests in one turn of a connection. They are processed at the end of the turn.
#[derive(Default)]
pub(crate) struct Produced {
    /// Partitions with new records, for which followers or consumers may wait.
    pub(crate) grown: Vec<Arc<Partition>>,
    pub(crate) unpacking: DecompressionBudget,
    /// Whether the next request may append the batches of its transaction.
    pub(crate) permits: Option<Permits>,
}

impl ConnectionState {
    pub(crate) fn new(info: &ConnectionInfo, reached: Option<Reached>, open: OpenConnection) -> Self {
        Self {
            number: NEXT_NUMBER.fetch_add(1, Ordering::Relaxed),
            listener: info.listener.clone(),
            peer: info.peer,
            principal: info.principal.clone(),
            reached: reached.map(Arc::new),
            produced: Produced::default(),
            kept: Kept::default(),
            muting: Arc::default(),
            share_session: None,
            refusal: None,
            release: None,
            connected: None,
            _open: Some(open),
        }
    }

    /// Makes ApiVersions offer only what an older release has. The broker still serves all versions.
    pub fn offer_apis_of(&mut self, release: Option<Release>) {
        self.release = release;
    }

    /// A copy for the request log. It does not count as a connection.
    pub(crate) fn without_connection(&self) -> Self {
        Self {
            number: self.number,
            listener: self.listener.clone(),
            peer: self.peer,
            principal: self.principal.clone(),
            reached: self.reached.clone(),
            produced: Produced::default(),
            kept: Kept::default(),
            muting: Arc::default(),
            share_session: None,
            refusal: None,
            release: None,
            connected: None,
            _open: None,
        }
    }
}
