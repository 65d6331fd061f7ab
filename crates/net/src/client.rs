//! An outgoing connection to another node. Requests are pipelined, and responses come in the same order.
//!
//! Callers put requests in a queue. A writer sends them to the socket, and a reader returns each response to
//! its caller through a oneshot channel. Both run in one task, which ends when the connection is closed or
//! breaks, or when the last handle is dropped.
//!
//! [`Connection::open`] resolves the host, connects, and asks for the peer's API versions. The caller can
//! then choose the best version that both sides know for each request.
//!
//! Invariants: a response larger than [`ClientLimits::response_bytes`] closes the connection before memory is
//! allocated for it. The buffer is sized by the bytes that have arrived, in this response or the previous
//! one. A request timeout closes the connection, because every later response would be late too. When a
//! connection breaks, every waiting call fails.
//!
//! A connection that this node abandons with requests in flight is closed with a TCP reset, so that the
//! kernel discards the unsent bytes. Otherwise the kernel would retransmit them for minutes, and a stale
//! request could undo a newer one that was sent on another connection.

#[cfg(feature = "oauth")]
mod assertion;
mod backoff;
mod connector;
#[cfg(not(feature = "server"))]
mod direct;
#[cfg(feature = "oauth")]
mod endpoint;
mod issued;
mod login;
pub(crate) mod nonce;
mod outage;
mod outgoing;
mod progress;
mod setup;
mod token_settings;
mod traffic;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use protocol::guard::{self, GuardError};
use protocol::memory::{Claim, SMALL_BYTES};
use protocol::messages::ApiVersionsRequest;
use protocol::request::parse_response_header;
use protocol::versions::ApiKey;
use protocol::{Encodable, ErrorCode, Request, StrBytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::tcp::ReadHalf as SocketReadHalf;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::backoff::Backoff;
pub use self::connector::Connector;
#[cfg(not(feature = "server"))]
use self::direct::Link;
pub use self::issued::{SuppliedToken, TokenCallback};
use self::login::SessionEnd;
pub use self::login::{ClientSecurity, Login, Supplied};
use self::outgoing::Frame;
pub use self::outgoing::Outgoing;
use self::progress::Progress;
#[cfg(feature = "server")]
pub(crate) use self::setup::open_transport;
pub use self::traffic::{MessageCounts, Traffic};
#[cfg(feature = "server")]
use crate::dev::links::Link;
#[cfg(feature = "tls")]
use crate::transport::TlsStream;
use crate::transport::Transport;

/// The capacity of the send queue. Further calls wait until it has room.
pub const MAX_QUEUED_REQUESTS: usize = 64;
/// The read buffer grows by at least this many bytes. This is enough to read several batches of a follower's
/// fetch at once.
const READ_BUFFER_BYTES: usize = 64 * 1024;
/// This much of a large response is read before its memory is checked. It covers the fields of 25,000
/// partitions.
const BEGINNING_BYTES: usize = 1024 * 1024;
/// The maximum initial size of a read buffer. A new buffer is twice as large as the previous response,
/// because growing it later requires a copy.
const EXPECTED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The highest version of ApiVersions that is used.
const API_VERSIONS_MAX: i16 = 4;

/// Limits of an outgoing connection.
#[derive(Clone, Debug)]
pub struct ClientLimits {
    /// The client id in the request headers of this node.
    pub client_id: String,
    /// Timeout for each step of the connection setup: TCP connect, TLS, each SASL request and ApiVersions
    /// (`socket.connection.setup.timeout.ms`). As in Apache Kafka, only the resolver limits the DNS lookup.
    pub connect_timeout: Duration,
    /// [`Connection::open_to_peer`] doubles `connect_timeout` after each timeout, up to this limit
    /// (`socket.connection.setup.timeout.max.ms`).
    pub connect_timeout_max: Duration,
    /// Timeout for a response (`request.timeout.ms`).
    pub request_timeout: Duration,
    /// Whether `request_timeout` starts again whenever bytes arrive.
    pub waits_while_receiving: bool,
    /// Whether to send nothing during the throttle time of a response, and to extend the timeouts by it
    /// (KIP-219).
    pub honors_throttle: bool,
    /// The size of the largest response that is accepted.
    pub response_bytes: usize,
    /// Whether a large response must fit in the [budget](protocol::memory) for replication.
    pub claims_memory: bool,
    /// The TLS and SASL configuration.
    pub security: ClientSecurity,
}

impl Default for ClientLimits {
    fn default() -> Self {
        Self {
            client_id: "minikafka".to_owned(),
            connect_timeout: Duration::from_secs(10),
            connect_timeout_max: Duration::from_secs(30),
            request_timeout: Duration::from_secs(30),
            waits_while_receiving: false,
            honors_throttle: false,
            response_bytes: 100 * 1024 * 1024,
            claims_memory: false,
            security: ClientSecurity::default(),
        }
    }
}

impl ClientLimits {
    /// The defaults, with these values of `socket.connection.setup.timeout.ms` and its maximum. No connection
    /// could meet a value that is not positive, so it is ignored.
    pub fn with_setup_timeouts(initial_ms: i64, max_ms: i64) -> Self {
        let defaults = Self::default();
        let positive = |ms: i64| (ms > 0).then(|| Duration::from_millis(ms.unsigned_abs()));
        Self {
            connect_timeout: positive(initial_ms).unwrap_or(defaults.connect_timeout),
            connect_timeout_max: positive(max_ms).unwrap_or(defaults.connect_timeout_max),
            ..defaults
        }
    }
}

/// An error from opening a connection or sending a request.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The host has no address, or the connection is refused.
    #[error("{host}:{port}: {source}")]
    Connect {
        /// The host that the caller gave.
        host: String,
        /// The port that the caller gave.
        port: u16,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The TLS handshake failed, or only one side uses TLS.
    #[error("SSL handshake failed: {0}")]
    Tls(String),
    /// SASL authentication failed.
    #[error("{0}")]
    Authentication(String),
    /// The connection setup or the request timed out. The connection is closed.
    #[error("the request timed out")]
    TimedOut,
    /// The connection ended before the response.
    #[error("the connection was closed")]
    Disconnected,
    /// The peer and this node have no common version of the API.
    #[error("this node and the peer have no common version of API {key}")]
    UnsupportedVersion {
        /// Key of the API.
        key: i16,
    },
    /// The request cannot be encoded in the peer's version of the API, or the response cannot be decoded. A
    /// bad response closes the connection.
    #[error("invalid request or response for API {key}: {reason}")]
    Malformed {
        /// Key of the API.
        key: i16,
        /// What is wrong.
        reason: String,
    },
}

impl ClientError {
    /// Whether the peer's host has answered that nothing listens on the port.
    pub fn is_refused(&self) -> bool {
        matches!(self, Self::Connect { source, .. } if source.kind() == io::ErrorKind::ConnectionRefused)
    }
}

/// The API versions and feature levels that a peer reported when the connection was opened.
#[derive(Clone, Debug, Default)]
pub struct PeerVersions {
    apis: BTreeMap<i16, (i16, i16)>,
    features: BTreeMap<String, (i16, i16)>,
    finalized: BTreeMap<String, i16>,
}

impl PeerVersions {
    /// Returns the highest version of an API that both sides know.
    pub fn best(&self, key: i16, own: RangeInclusive<i16>) -> Option<i16> {
        let (min, max) = self.apis.get(&key)?;
        let best = *own.end().min(max);
        (best >= *own.start() && best >= *min).then_some(best)
    }

    /// Returns the key of each API that the peer supports, with the lowest and the highest version.
    pub fn apis(&self) -> impl Iterator<Item = (i16, (i16, i16))> {
        self.apis.iter().map(|(key, versions)| (*key, *versions))
    }

    /// Returns the levels of a feature that the peer supports.
    pub fn feature(&self, name: &str) -> Option<(i16, i16)> {
        self.features.get(name).copied()
    }

    /// Returns the finalized level of a feature when the connection was opened, or 0 if it had none.
    pub fn finalized(&self, name: &str) -> i16 {
        self.finalized.get(name).copied().unwrap_or(0)
    }
}

/// An open connection. Its clones share it, and it closes when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Connection {
    queue: mpsc::Sender<Queued>,
    closed: Closed,
    progress: Progress,
    limits: Arc<ClientLimits>,
    versions: Arc<PeerVersions>,
    traffic: Option<Arc<Traffic>>,
}

/// Whether a connection is closed, and why.
#[derive(Clone, Debug, Default)]
struct Closed {
    is_closed: CancellationToken,
    /// The TLS error, if the peer rejected this client after the handshake, or expected TLS and got
    /// plaintext.
    tls_error: Arc<OnceLock<String>>,
    /// See [`Connection::oversized_response`].
    oversized: Arc<OnceLock<Bytes>>,
}

impl Closed {
    /// Returns the error for a caller that gets no response.
    fn error(&self) -> ClientError {
        self.tls_error.get().map_or(ClientError::Disconnected, |reason| ClientError::Tls(reason.clone()))
    }
}

/// A request that is waiting to be written to the socket.
#[derive(Debug)]
struct Queued {
    frame: Frame,
    awaited: Awaited,
}

/// What the caller of a request waits for.
#[derive(Debug)]
enum Awaited {
    Response(Waiting),
    /// The request has no response. The caller is notified once all bytes are written to the socket.
    Sent(oneshot::Sender<Result<Bytes, ClientError>>),
}

/// A caller that waits for a response, and the API and version of that response.
#[derive(Debug)]
struct Waiting {
    key: i16,
    version: i16,
    /// When the request times out, even if its caller has stopped waiting.
    deadline: Option<Instant>,
    reply: oneshot::Sender<Result<Bytes, ClientError>>,
}

impl Connection {
    fn on(stream: Transport, link: Option<Link>, session: SessionEnd, limits: Arc<ClientLimits>) -> Self {
        let (queue, requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let closed = Closed::default();
        let progress = Progress::new(limits.waits_while_receiving);
        let work = Work { session, requests, progress: progress.clone(), limits: limits.clone() };

        // The handles can outlive the runtime, which drops the task without running it to its end.
        let (guard, driven) =
            (closed.is_closed.clone().drop_guard(), drive(stream, link, work, closed.clone()));
        tokio::spawn(async move {
            driven.await;
            drop(guard);
        });
        Self { queue, closed, progress, limits, versions: Arc::default(), traffic: None }
    }

    /// Returns the versions that the peer supports.
    pub fn versions(&self) -> &PeerVersions {
        &self.versions
    }

    /// Returns a handle to the same connection that uses a different request timeout.
    #[must_use]
    pub fn with_timeout(&self, request_timeout: Duration) -> Self {
        let limits = Arc::new(ClientLimits { request_timeout, ..(*self.limits).clone() });
        Self { limits, ..self.clone() }
    }

    /// Returns a handle that records the messages of [`Connection::call`] and [`Connection::request`] in
    /// `traffic`.
    #[must_use]
    pub fn counting(self, traffic: Arc<Traffic>) -> Self {
        Self { traffic: Some(traffic), ..self }
    }

    /// If the connection was closed because a response did not fit in memory, the beginning
    /// of that response, with its header.
    pub fn oversized_response(&self) -> Option<&Bytes> {
        self.closed.oversized.get()
    }

    /// Returns false if the connection is known to be closed. A result of true does not guarantee that the
    /// next request succeeds.
    pub fn is_open(&self) -> bool {
        !self.closed.is_closed.is_cancelled()
    }

    /// Closes the connection at once. Waiting calls fail.
    pub fn close(&self) {
        self.closed.is_closed.cancel();
    }

    /// Completes when the connection is closed, by either side.
    pub async fn closed(&self) {
        self.closed.is_closed.cancelled().await;
    }

    /// Completes when the next bytes arrive. Never completes without [`ClientLimits::waits_while_receiving`].
    pub async fn receiving(&self) {
        self.progress.next().await;
    }

    /// Sends a request with this body, and waits for the body of its response.
    ///
    /// # Errors
    ///
    /// The connection broke, or no response came in time. The connection is closed then.
    pub async fn call(&self, key: i16, version: i16, body: &[u8]) -> Result<Bytes, ClientError> {
        self.send(key, version, |out| {
            out.put_slice(body);
            Ok(())
        })
        .await
    }

    /// Sends a request in the highest version that is in `own` and that the peer supports. Decodes the
    /// response.
    ///
    /// # Errors
    ///
    /// The errors of [`Connection::call`]. Also if there is no such version, or if the response cannot be
    /// decoded.
    pub async fn request<Q>(
        &self,
        own: RangeInclusive<i16>,
        request: impl FnOnce(i16) -> Q,
    ) -> Result<(i16, Q::Response), ClientError>
    where
        Q: Request + Encodable,
    {
        let unsupported = ClientError::UnsupportedVersion { key: Q::KEY };
        let version = self.versions.best(Q::KEY, own).ok_or(unsupported)?;
        Ok((version, self.request_in(version, &request(version)).await?))
    }

    /// Sends a request in the given version, and decodes the response.
    ///
    /// # Errors
    ///
    /// The errors of [`Connection::call`]. Also if the response cannot be decoded.
    pub async fn request_in<Q>(&self, version: i16, request: &Q) -> Result<Q::Response, ClientError>
    where
        Q: Request + Encodable,
    {
        let response =
            self.send(Q::KEY, version, |out| request.encode(out, version).map_err(|error| error.to_string()));
        let response = response.await?;
        guard::decode_response::<Q>(version, response).map_err(|e| self.malformed(Q::KEY, &e))
    }

    async fn send(
        &self,
        key: i16,
        version: i16,
        put_body: impl FnOnce(&mut BytesMut) -> Result<(), String>,
    ) -> Result<Bytes, ClientError> {
        let mut request = self.outgoing(key, version);
        let header_bytes = request.out().len();
        put_body(request.out()).map_err(|reason| ClientError::Malformed { key, reason })?;
        if let Some(traffic) = &self.traffic {
            traffic.requests.add(request.out().len() - header_bytes);
        }

        // The timeout includes the wait for room in the send queue.
        let round_trip = async {
            let outcome = self.send_request(request).await?;
            let response = outcome.await.unwrap_or_else(|_| Err(self.closed.error()))?;
            if let Some(traffic) = &self.traffic {
                traffic.responses.add(response.len());
            }
            Ok(response)
        };
        self.progress.within(self.limits.request_timeout, round_trip).await.unwrap_or_else(|| {
            self.close();
            Err(ClientError::TimedOut)
        })
    }

    /// Begins a request whose body the caller writes.
    pub fn outgoing(&self, key: i16, version: i16) -> Outgoing {
        Outgoing::new(key, version, &self.limits.client_id)
    }

    /// Queues a request, and returns a future for its response. Requests are sent in the order in which the
    /// calls to this function complete.
    ///
    /// # Errors
    ///
    /// The connection is closed, or the request is too large.
    pub async fn begin(
        &self,
        request: Outgoing,
    ) -> Result<impl Future<Output = Result<Bytes, ClientError>> + Send + use<>, ClientError> {
        let response = self.send_request(request).await?;
        Ok(self.clone().in_time(response))
    }

    async fn send_request(
        &self,
        request: Outgoing,
    ) -> Result<oneshot::Receiver<Result<Bytes, ClientError>>, ClientError> {
        let (reply, response) = oneshot::channel();
        let deadline = Instant::now().checked_add(self.limits.request_timeout);
        let waiting = Waiting { key: request.key, version: request.version, deadline, reply };
        self.enqueue(request, Awaited::Response(waiting)).await?;
        Ok(response)
    }

    /// Like [`Connection::begin`], for a request that has no response, such as a Produce with `acks=0`. The
    /// returned future completes when the request is written to the socket.
    ///
    /// # Errors
    ///
    /// The connection is closed, or the request is too large.
    pub async fn send_one_way(
        &self,
        request: Outgoing,
    ) -> Result<impl Future<Output = Result<(), ClientError>> + Send + use<>, ClientError> {
        let (reply, sent) = oneshot::channel();
        self.enqueue(request, Awaited::Sent(reply)).await?;
        let sent = self.clone().in_time(sent);
        Ok(async move { sent.await.map(drop) })
    }

    /// Waits for the result from the connection's task. Closes the connection on a timeout.
    async fn in_time(
        self,
        result: oneshot::Receiver<Result<Bytes, ClientError>>,
    ) -> Result<Bytes, ClientError> {
        match self.progress.within(self.limits.request_timeout, result).await {
            Some(result) => result.unwrap_or_else(|_| Err(self.closed.error())),
            None => {
                self.close();
                Err(ClientError::TimedOut)
            }
        }
    }

    async fn enqueue(&self, request: Outgoing, awaited: Awaited) -> Result<(), ClientError> {
        let too_large =
            ClientError::Malformed { key: request.key, reason: "the request is too large".to_owned() };
        let frame = request.finish().ok_or(too_large)?;
        self.queue.send(Queued { frame, awaited }).await.map_err(|_| self.closed.error())
    }

    /// Sends ApiVersions in the highest version that this client knows. If the peer rejects that version,
    /// retries with one that the peer's response lists, as Kafka's clients do.
    async fn request_versions(&self) -> Result<PeerVersions, ClientError> {
        let key = ApiKey::API_VERSIONS;
        let mut version = API_VERSIONS_MAX;
        loop {
            let request = ApiVersionsRequest::default()
                .with_client_software_name(StrBytes::from_static_str("minikafka"))
                .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
            let put = |out: &mut BytesMut| request.encode(out, version).map_err(|error| error.to_string());
            let response = self.send(key, version, put).await?;

            // A peer that does not know the requested version answers in version 0.
            let error = response.first_chunk::<2>().map_or(0, |code| i16::from_be_bytes(*code));
            let is_unsupported = error == ErrorCode::UNSUPPORTED_VERSION.code() && version > 0;
            let read_as = if is_unsupported { 0 } else { version };
            let response = guard::decode_response::<ApiVersionsRequest>(read_as, response)
                .map_err(|e| self.malformed(key, &e))?;
            let apis: BTreeMap<i16, (i16, i16)> = response
                .api_keys
                .iter()
                .map(|api| (api.api_key, (api.min_version, api.max_version)))
                .collect();

            if is_unsupported {
                let known = apis.get(&key).map_or(0, |(_, max)| *max);
                version = known.clamp(0, version - 1);
                continue;
            }
            if error != 0 {
                let reason = ErrorCode(error).name().to_owned();
                self.close();
                return Err(ClientError::Malformed { key, reason });
            }

            let features = response.supported_features.iter();
            let features = features.map(|f| (f.name.to_string(), (f.min_version, f.max_version))).collect();
            let finalized = response.finalized_features.iter();
            let finalized = finalized.map(|f| (f.name.to_string(), f.max_version_level)).collect();
            return Ok(PeerVersions { apis, features, finalized });
        }
    }

    fn malformed(&self, key: i16, error: &GuardError) -> ClientError {
        self.close();
        ClientError::Malformed { key, reason: error.to_string() }
    }
}

/// Requests that were written and have no response yet, oldest first. `None` after the connection has ended.
type InFlight = Mutex<Option<VecDeque<(i32, Waiting)>>>;

/// The state that a connection's task needs for sending requests.
struct Work {
    session: SessionEnd,
    requests: mpsc::Receiver<Queued>,
    progress: Progress,
    limits: Arc<ClientLimits>,
}

/// Runs one connection until it is closed or breaks, or until the last handle is dropped.
async fn drive(mut stream: Transport, link: Option<Link>, mut work: Work, closed: Closed) {
    let in_flight: InFlight = Mutex::new(Some(VecDeque::new()));
    let exchanged = async {
        match &mut stream {
            Transport::Plain(socket) => {
                let (reader, writer) = socket.split();
                exchange(reader, writer, link.as_ref(), &mut work, &in_flight).await
            }
            #[cfg(feature = "tls")]
            Transport::Tls(stream) => {
                let (reader, writer) = tokio::io::split(stream);
                exchange(reader, writer, link.as_ref(), &mut work, &in_flight).await
            }
        }
    };
    let ended = tokio::select! {
        () = closed.is_closed.cancelled() => Ok(()),
        ended = exchanged => ended,
    };

    if let Err(error) = &ended {
        tracing::debug!("outgoing connection ended: {error}");
        if let ClientError::Tls(reason) = login::lost(error) {
            // This cannot fail, because only this task sets `tls_error`.
            let _ = closed.tls_error.set(reason);
        }
        if let Some(Oversized(beginning)) = error.get_ref().and_then(|cause| cause.downcast_ref()) {
            closed.oversized.get_or_init(|| beginning.clone());
        }
    }

    // This wakes the callers whose requests are still queued, so `tls_error` must be set first.
    drop(work);

    let is_given_up =
        closed.is_closed.is_cancelled() || ended.is_err_and(|error| error.kind() == io::ErrorKind::TimedOut);
    closed.is_closed.cancel();
    let unanswered = in_flight.lock().take().unwrap_or_default();
    if is_given_up && !unanswered.is_empty() {
        // Reset the connection to discard unsent requests. If this fails, it closes normally.
        let _ = socket2::SockRef::from(stream.socket()).set_linger(Some(Duration::ZERO));
    }
    drop(stream);

    for (_, waiting) in unanswered {
        let is_overdue = waiting.deadline.is_some_and(|deadline| deadline <= Instant::now());
        let error = if is_overdue { ClientError::TimedOut } else { closed.error() };
        // The caller may have stopped waiting.
        let _ = waiting.reply.send(Err(error));
    }
}

/// The read half of a connection.
trait Incoming: AsyncRead + Unpin {
    /// Waits until the socket is readable, so that the caller needs no buffer while it waits.
    async fn readable(&self) -> io::Result<()>;
}

impl Incoming for SocketReadHalf<'_> {
    async fn readable(&self) -> io::Result<()> {
        SocketReadHalf::readable(self).await
    }
}

#[cfg(feature = "tls")]
impl Incoming for tokio::io::ReadHalf<&mut Box<TlsStream>> {
    /// Returns at once, because a TLS read half cannot wait without a buffer. The OS does not commit the
    /// buffer's pages until bytes arrive.
    async fn readable(&self) -> io::Result<()> {
        Ok(())
    }
}

async fn exchange(
    reader: impl Incoming,
    writer: impl AsyncWrite + Unpin + Send,
    link: Option<&Link>,
    work: &mut Work,
    in_flight: &InFlight,
) -> io::Result<()> {
    let limits = work.limits.clone();
    let responses = pin!(read_responses(reader, in_flight, work.progress.clone(), &limits));
    let requests = async {
        match write_requests(writer, work, in_flight).await {
            // The peer may have sent a reason before closing. Let the reader find it and end the connection.
            Err(e) if matches!(e.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) => {
                std::future::pending().await
            }
            ended => ended,
        }
    };
    Link::carry(link, pin!(requests), responses).await
}

/// Writes requests in order, and assigns their correlation ids.
struct RequestWriter<'a, W> {
    writer: W,
    next_id: i32,
    in_flight: &'a InFlight,
}

impl<W: AsyncWrite + Unpin> RequestWriter<'_, W> {
    async fn send(&mut self, Queued { frame, awaited }: Queued) -> io::Result<()> {
        let sent = match awaited {
            Awaited::Sent(reply) => Some(reply),
            Awaited::Response(waiting) => {
                if let Some(queue) = &mut *self.in_flight.lock() {
                    queue.push_back((self.next_id, waiting));
                }
                None
            }
        };

        self.writer.write_all_buf(&mut frame.numbered(self.next_id)).await?;
        self.next_id = self.next_id.checked_add(1).unwrap_or(0);
        self.writer.flush().await?;
        if let Some(reply) = sent {
            // The caller may have stopped waiting.
            let _ = reply.send(Ok(Bytes::new()));
        }
        Ok(())
    }
}

async fn write_requests(
    writer: impl AsyncWrite + Unpin + Send,
    work: &mut Work,
    in_flight: &InFlight,
) -> io::Result<()> {
    let mut writer = RequestWriter { writer, next_id: 0, in_flight };
    while let Some(queued) = work.requests.recv().await {
        // A caller that is cancelled before its timeout does not close the connection. Check the deadline
        // here too, or a dead connection could be used forever.
        let oldest = in_flight.lock().as_ref().and_then(|queue| queue.front()?.1.deadline);
        let is_overdue = oldest.is_some_and(|deadline| deadline <= Instant::now());
        if is_overdue && work.progress.time_left(work.limits.request_timeout).is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }

        while let Some(until) = work.progress.throttled_until().filter(|until| *until > Instant::now()) {
            tokio::time::sleep_until(until).await;
        }

        // Apply the deadline to sending too, because a dead connection can block re-authentication, or a
        // write once the socket's buffer is full.
        let deadline = if let Awaited::Response(waiting) = &queued.awaited { waiting.deadline } else { None };
        let resumed =
            work.progress.throttled_until().and_then(|until| until.checked_add(work.limits.request_timeout));
        let deadline = deadline.map(|deadline| resumed.map_or(deadline, |resumed| resumed.max(deadline)));
        let written = async {
            if work.session.is_near() {
                work.session = login::reauthenticate(&mut writer, &work.limits).await?;
            }
            writer.send(queued).await
        };
        match deadline {
            Some(deadline) => tokio::time::timeout_at(deadline, written).await??,
            None => written.await?,
        }
    }
    Ok(())
}

async fn read_responses(
    mut reader: impl Incoming,
    in_flight: &InFlight,
    progress: Progress,
    limits @ &ClientLimits { response_bytes, honors_throttle, .. }: &ClientLimits,
) -> io::Result<()> {
    let invalid = |why: &str| io::Error::new(io::ErrorKind::InvalidData, why.to_owned());
    let (mut buffer, mut expected) = (BytesMut::new(), READ_BUFFER_BYTES);
    let (mut is_first, mut claim) = (true, Claim::new());

    loop {
        if is_first && buffer.len() >= 2 {
            login::expect_no_tls(&buffer)?;
            is_first = false;
        }

        // Match each complete response with the oldest request in flight.
        while let Some(frame) = take_frame(&mut buffer, response_bytes)? {
            drop(std::mem::take(&mut claim));
            expected = frame.len().saturating_mul(2).clamp(READ_BUFFER_BYTES, EXPECTED_BYTES_MAX);
            let oldest = in_flight.lock().as_mut().and_then(VecDeque::pop_front);
            let (id, waiting) = oldest.ok_or_else(|| invalid("a response without a request"))?;
            let header = parse_response_header(waiting.key, waiting.version, &frame);
            let (correlation_id, start) = header.map_err(|_| invalid("an unreadable response header"))?;
            if correlation_id != id {
                return Err(invalid("a response out of order"));
            }
            if honors_throttle
                && let Some(time) = protocol::throttle::time(waiting.key, waiting.version, &frame[start..])
            {
                progress.throttle(time);
            }
            // The caller may have stopped waiting.
            let _ = waiting.reply.send(Ok(frame.slice(start..)));
        }

        if buffer.is_empty() {
            // An idle connection holds no buffer.
            buffer = BytesMut::new();
            reader.readable().await?;
        }
        if buffer.capacity() == buffer.len() {
            match protocol::frame::frame_size(&buffer, limits.response_bytes) {
                Ok(Some(size))
                    if limits.claims_memory && size > SMALL_BYTES && buffer.len() >= BEGINNING_BYTES =>
                {
                    claim = grow_large(&mut buffer, 4 + size).await?;
                }
                _ => buffer.reserve(buffer.len().max(expected)),
            }
        }
        if reader.read_buf(&mut buffer).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        progress.record();
    }
}

/// The beginning of a response that does not fit in memory, without its size field.
#[derive(Debug, thiserror::Error)]
#[error("a response does not fit in memory")]
struct Oversized(Bytes);

/// Grows the buffer to the size of a large frame. Waits only briefly for the memory, because later responses
/// wait too.
async fn grow_large(buffer: &mut BytesMut, frame: usize) -> io::Result<Claim> {
    const RETRY_BACKOFF: Duration = Duration::from_millis(20);
    const MEMORY_WAIT: Duration = Duration::from_millis(500);

    let (began, mut claim) = (Instant::now(), Claim::for_replication());
    while claim.cover(frame).is_err() {
        if began.elapsed() >= MEMORY_WAIT || frame > protocol::memory::limit_bytes() {
            return Err(io::Error::other(Oversized(Bytes::copy_from_slice(&buffer[4..]))));
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }

    let mut grown = BytesMut::with_capacity(frame);
    grown.extend_from_slice(buffer);
    *buffer = grown;
    Ok(claim)
}

/// Takes the next whole frame from the buffer, without its size field.
fn take_frame(buffer: &mut BytesMut, limit: usize) -> io::Result<Option<Bytes>> {
    let size = protocol::frame::frame_size(buffer, limit).map_err(io::Error::other)?;
    match size {
        Some(size) if buffer.len() - 4 >= size => {
            buffer.advance(4);
            Ok(Some(buffer.split_to(size).freeze()))
        }
        _ => Ok(None),
    }
}
