//! The two traits that a broker or controller implements to handle a listener's connections and requests.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use protocol::Principal;
use security::sasl::server::Credentials;
use tokio::time::Instant;

use crate::outbox::Outbox;
use crate::transport::tcp::Handshake;

/// A response that is not ready yet. It resolves to one complete frame, or to `None` to close the connection.
pub type PendingResponse = Pin<Box<dyn Future<Output = Option<Outbox>> + Send>>;

/// The result of [`Service::call`]: what happens with a request and its response.
pub enum RequestOutcome {
    /// The whole response is in the outbox, with its size field.
    Responded,
    /// The request gets no response (Produce with acks=0, or the claim of a lifeline).
    NoResponse,
    /// The request cannot be handled yet, and has had no effect. Once this future completes, the connection
    /// passes the same frame to the service again.
    Early(Pin<Box<dyn Future<Output = ()> + Send>>),
    /// The response is not ready yet. Later requests may be handled in the meantime
    /// ([`Service::may_overtake`]).
    Pending(PendingResponse),
    /// The response is not ready yet. Later requests are not handled until it is.
    Exclusive(PendingResponse),
    /// The response, if any, comes later. Then the connection is closed.
    Last(PendingResponse),
    /// The connection must be closed. The text is the reason.
    Close(String),
}

/// A handle to a delayed request that can be completed at any time, such as a fetch.
pub trait EarlyResponse: Send + Sync {
    /// Completes the request with the data that is available now.
    fn respond_now(&self);

    /// Reports that the peer has disconnected. The request must end without acquiring or recording anything
    /// more.
    fn peer_left(&self);

    /// Returns whether the request has already been told to stop waiting.
    fn is_ended(&self) -> bool;
}

/// The resources that a request holds while it is parked.
#[derive(Default)]
pub struct RetainedMemory {
    /// The memory that the request holds. If other requests need the memory, this request completes early or
    /// its connection is closed.
    pub bytes: usize,
    /// The handle for completing the request early, if it supports that.
    pub wait: Option<Arc<dyn EarlyResponse>>,
    /// Whether the request has records that are not in the log yet. If so, it continues after the peer
    /// disconnects.
    pub has_records: bool,
    /// The size of a write that has been appended, and only waits for its commit. 0 for other requests.
    pub written_bytes: usize,
}

impl RetainedMemory {
    /// Describes a request that holds only memory.
    pub fn bytes(bytes: usize) -> Self {
        Self { bytes, ..Self::default() }
    }

    pub(crate) fn can_complete_early(&self) -> bool {
        self.wait.as_ref().is_some_and(|wait| !wait.is_ended())
    }
}

/// Handles the requests of one kind of listener.
pub trait Service: Send + Sync + 'static {
    /// The data that the service keeps for each connection.
    type ConnectionState: Send;

    /// Handles one frame (without its size field). The implementation may modify the frame, and must not
    /// block except for a short write to a file.
    fn call(&self, session: &mut Self::ConnectionState, frame: &mut [u8], out: &mut Outbox)
    -> RequestOutcome;

    /// Returns whether this frame may be handled while an earlier request is pending. Responses are still
    /// sent in request order, so this frame's response may reflect an older state than the preceding response
    /// does.
    fn may_overtake(&self, _frame: &[u8]) -> bool {
        true
    }

    /// Returns the resources held by the request last passed to [`Service::call`]. Called each time a request
    /// is parked, or is postponed with [`RequestOutcome::Early`].
    fn retained(&self, _session: &mut Self::ConnectionState) -> RetainedMemory {
        RetainedMemory::default()
    }

    /// Returns whether [`RequestOutcome::Close`] for the last request sends a TCP reset, as a port without a
    /// server does.
    fn closes_with_reset(&self, _session: &Self::ConnectionState) -> bool {
        false
    }

    /// Returns whether the last request was so much work that its response should be sent before the next
    /// request is handled.
    fn is_turn_over(&self, _session: &Self::ConnectionState) -> bool {
        false
    }

    /// Returns the time until which the connection is muted. A muted connection does not read the rest of its
    /// next request, so it uses none of the shared memory budget.
    fn muted_until(&self, _session: &Self::ConnectionState) -> Option<Instant> {
        None
    }

    /// Tells the service that the connection has handled all buffered requests, or as many as one turn
    /// allows. The service can now notify other tasks of the changes that the requests made.
    fn turn_ended(&self, _session: &mut Self::ConnectionState) {}

    /// Reports that the peer has closed its sending side in order. A reset is not reported.
    fn peer_closed(&self, _session: &Self::ConnectionState) {}

    /// Reports that the responses with these labels ([`Outbox::label`]) have been sent, and how long sending
    /// took.
    fn sent(&self, _labels: &[i16], _took: Duration) {}
}

/// A [`Service`] that also sets up the state of new connections and supports their authentication.
pub trait ConnectionSetup: Service {
    /// Creates the state for a new connection.
    fn open(&self, info: &ConnectionInfo) -> Self::ConnectionState;

    /// Reports that the client has authenticated with SASL. Until then, only ApiVersions requests reach the
    /// service.
    fn logged_in(&self, session: &mut Self::ConnectionState, principal: &Arc<Principal>);

    /// Returns the credentials for SCRAM authentication.
    fn credentials(&self) -> &dyn Credentials;
}

/// The listener, addresses and principal of a connection.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// Name of the listener that accepted the connection, such as `PLAINTEXT`.
    pub listener: Arc<str>,
    /// Address of the client.
    pub peer: SocketAddr,
    /// The address of this machine that the client has connected to.
    pub local: SocketAddr,
    /// Whether the TCP handshake had the mark of a lifeline.
    pub handshake: Handshake,
    /// The client's principal. It is anonymous until a certificate or SASL authenticates the client.
    pub principal: Arc<Principal>,
}
