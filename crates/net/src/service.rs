//! What a listener needs to know about its requests: the two traits that a broker and a controller implement.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use protocol::Principal;
use security::sasl::server::Credentials;
use tokio::time::Instant;

use crate::outbox::Outbox;

/// A response that is not ready yet. It becomes one whole frame, or `None` to close the connection.
pub type PendingResponse = Pin<Box<dyn Future<Output = Option<Outbox>> + Send>>;

/// The result of [`Service::call`]: what happens with a request and its response.
pub enum RequestOutcome {
    /// The whole response is in the outbox, with its size field.
    Answered,
    /// The request gets no response (Produce with acks=0).
    Unanswered,
    /// The request must wait until this completes, and nothing was changed. The connection then passes the same
    /// frame again.
    Early(Pin<Box<dyn Future<Output = ()> + Send>>),
    /// The response comes later. The requests after this one may be handled before that ([`Service::may_overtake`]).
    Pending(PendingResponse),
    /// The response comes later. The requests after this one are handled only then.
    Exclusive(PendingResponse),
    /// The response comes later, or none. Then the connection is closed.
    Last(PendingResponse),
    /// The connection must be closed. The text is the reason.
    Close(String),
}

/// The wait of a request that can end at any time, such as that of a fetch.
pub trait EarlyResponse: Send + Sync {
    /// The request must be answered with what is there.
    fn answer_now(&self);

    /// Nobody will read the response. The request must end, and take or count nothing more.
    fn peer_left(&self);

    /// Whether the wait was ended.
    fn is_ended(&self) -> bool;
}

/// What a request keeps while it is parked.
#[derive(Default)]
pub struct Kept {
    /// Its memory. If others need that, the request is answered early, or its connection is closed.
    pub bytes: usize,
    /// The way to end its wait, if there is one.
    pub wait: Option<Arc<dyn EarlyResponse>>,
    /// Whether it has records that are not in the log yet. It then goes on after its peer has left.
    pub has_records: bool,
}

impl Kept {
    /// A request that keeps only memory.
    pub fn bytes(bytes: usize) -> Self {
        Self { bytes, ..Self::default() }
    }

    pub(crate) fn can_be_answered_early(&self) -> bool {
        self.wait.as_ref().is_some_and(|wait| !wait.is_ended())
    }
}

/// Handles the requests of one kind of listener.
pub trait Service: Send + Sync + 'static {
    /// The data that the service keeps for each connection.
    type ConnectionState: Send;

    /// Handles one frame (without its size field). It may change the bytes of the frame. It must not block, except
    /// for a short write to a file.
    fn call(&self, session: &mut Self::ConnectionState, frame: &mut [u8], out: &mut Outbox)
    -> RequestOutcome;

    /// Whether this frame may be handled while a request before it is pending. Its response is still sent later than that of
    /// the pending request, although it tells of an earlier time.
    fn may_overtake(&self, _frame: &[u8]) -> bool {
        true
    }

    /// What the last request keeps. Called once for each request that is parked.
    fn kept(&self, _session: &mut Self::ConnectionState) -> Kept {
        Kept::default()
    }

    /// Whether [`RequestOutcome::Close`] for the last request sends a TCP reset, as a port without a server does.
    fn closes_with_reset(&self, _session: &Self::ConnectionState) -> bool {
        false
    }

    /// Whether the last request was so much work that its response should be sent before the next request is handled.
    fn is_turn_over(&self, _session: &Self::ConnectionState) -> bool {
        false
    }

    /// Until when no request of this connection is served. The connection does not read the rest of the next one
    /// meanwhile, so it takes none of the memory that all connections share.
    fn muted_until(&self, _session: &Self::ConnectionState) -> Option<Instant> {
        None
    }

    /// Called after all requests that were read are handled, or enough of them for one turn. The service can now
    /// notify others about the changes.
    fn turn_ended(&self, _session: &mut Self::ConnectionState) {}

    /// Called after responses with these labels ([`Outbox::label`]) were sent. `took` is the time of the sending.
    fn sent(&self, _labels: &[i16], _took: Duration) {}
}

/// Lets connections in, and then serves them.
pub trait Reception: Service {
    /// Called when a connection is opened.
    fn open(&self, info: &ConnectionInfo) -> Self::ConnectionState;

    /// Called when the client has logged in with SASL. Before that, it can only ask for API versions.
    fn logged_in(&self, session: &mut Self::ConnectionState, principal: &Arc<Principal>);

    /// The credentials of users who log in with SCRAM.
    fn credentials(&self) -> &dyn Credentials;
}

/// The listener, the address and the client of a connection.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// Name of the listener that accepted the connection, such as `PLAINTEXT`.
    pub listener: Arc<str>,
    /// Address of the client.
    pub peer: SocketAddr,
    /// The address of this machine that the client has connected to.
    pub local: SocketAddr,
    /// Who the client is. Anonymous without a certificate, and before a login with SASL.
    pub principal: Arc<Principal>,
}
