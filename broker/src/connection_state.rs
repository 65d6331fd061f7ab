//! The state that the broker keeps for a connection.

use std::net::SocketAddr;
use std::sync::Arc;

use net::{ConnectionInfo, Kept};
use protocol::Principal;

use crate::client_quotas::Muting;
use crate::metrics::OpenConnection;
use crate::permits::Permits;
use crate::reached::Reached;
use crate::replica::partition::Partition;
use crate::share::SessionGuard;
use crate::unpacking::Unpacking;

/// The state of one connection to a client.
pub struct ConnectionState {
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
    /// Counts as an open connection until it is dropped.
    _open: Option<OpenConnection>,
}

/// The effects of the Produce requests in one turn of a connection. They are processed at the end of the turn.
#[derive(Default)]
pub(crate) struct Produced {
    /// Partitions with new records, for which followers or consumers may wait.
    pub(crate) grown: Vec<Arc<Partition>>,
    pub(crate) unpacking: Unpacking,
    /// Whether the next request may append the batches of its transaction.
    pub(crate) permits: Option<Permits>,
}

impl ConnectionState {
    pub(crate) fn new(info: &ConnectionInfo, reached: Option<Reached>, open: OpenConnection) -> Self {
        Self {
            listener: info.listener.clone(),
            peer: info.peer,
            principal: info.principal.clone(),
            reached: reached.map(Arc::new),
            produced: Produced::default(),
            kept: Kept::default(),
            muting: Arc::default(),
            share_session: None,
            _open: Some(open),
        }
    }

    /// A copy for the request log. It does not count as a connection.
    pub(crate) fn without_connection(&self) -> Self {
        Self {
            listener: self.listener.clone(),
            peer: self.peer,
            principal: self.principal.clone(),
            reached: self.reached.clone(),
            produced: Produced::default(),
            kept: Kept::default(),
            muting: Arc::default(),
            share_session: None,
            _open: None,
        }
    }
}
