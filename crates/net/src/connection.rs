//! One incoming connection: requests come in pipelined, responses go out in request order, all in one task.
//!
//! Each frame (a size-prefixed request) goes from the read buffer to [`Service::call`]. Responses collect in
//! the [`Outbox`] until they are written to the socket.
//!
//! The buffered frames are handled together, up to [`TURN_REQUESTS`] requests or [`FLUSH_BYTES`] of
//! responses, before anything is written. So several pipelined requests cost only one read and one write.
//!
//! A request whose response is not ready is *parked* in a FIFO queue of up to [`ConnectionLimits::parked`]
//! entries, or more if they are writes ([`totals`]). After a [`RequestOutcome::Pending`] request, later requests are still handled if
//! [`Service::may_overtake`] allows it, and their responses join the queue. After a
//! [`RequestOutcome::Exclusive`] request, later requests wait, so that they see its effect.
//!
//! See [`crate::budget`] for the memory limits, and [`timeouts`] for the handling of slow peers.
//!
//! Invariants: responses are sent in request order. A connection that waits for its next request holds no
//! read buffer. Nothing is read while the socket's send buffer is full, or while an exclusive request is
//! pending. If the peer disconnects, a parked request is notified before it is polled again.

mod large_request;
mod link;
mod recall;
mod receive;
mod timeouts;
mod totals;

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use protocol::memory::{self, Claim, Retry, SMALL_BYTES};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};
use tokio_util::sync::CancellationToken;

use self::large_request::{Unclaimed, within_memory};
use self::timeouts::{Held, Missing, Timeouts};
use self::totals::Totals;
use crate::budget::in_use::CountedSocket;
use crate::budget::{Account, MemoryBudget, Pressure};
use crate::cancellation::Cancellation;
use crate::dev::backlog::Backlog;
use crate::http::site::{HttpConnection, HttpHandler, is_http};
use crate::login::{Expiring, ExpiringState, PendingLogin, Protection, Rejected};
use crate::outbox::{Outbox, Sent};
use crate::quotas::{Admission, ConnectionQuotas};
use crate::read_buffer::{Front, ReadBuffer};
use crate::service::{
    ConnectionInfo, ConnectionSetup, PendingResponse, RequestOutcome, RetainedMemory, Service,
};
use crate::transport::Transport;

/// The maximum number of requests handled in one *turn*, after which the task yields to other tasks.
const TURN_REQUESTS: usize = 64;
/// How long a connection may run without waiting before it yields to other tasks. Tokio would force a yield
/// only after 128 reads, which take a quarter of a second if each contains compressed batches.
const TURN_TIME: Duration = Duration::from_micros(500);
/// Once this many bytes of responses are waiting, they are written.
const FLUSH_BYTES: usize = 64 * 1024;
/// An idle connection keeps an outbox of up to this size, so that a small response needs no allocation.
const IDLE_OUTBOX_BYTES: usize = 256;
/// How long a connection waits for its remaining responses after the peer has closed its sending side.
const HALF_CLOSED_TIMEOUT: Duration = Duration::from_secs(1);
/// The memory limit for responses that are queued behind a parked request. At this limit, the connection
/// stops handling requests.
const PARKED_BYTES: usize = 256 * 1024;
/// The idle timeout to use if the configured one would overflow an `Instant`.
const MAX_IDLE_TIME: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The reason for closing a connection when the service produces no response.
const CANNOT_RESPOND: &str = "cannot respond to the request";
/// The reason for closing a connection whose peer has left a large request behind.
const LEFT_WHILE_WAITING: &str = "the peer disconnected while its request was waiting for memory";

/// The connection limits that all listeners of a broker or controller share.
pub struct Bounds {
    /// The limits of each connection.
    pub limits: ConnectionLimits,
    /// The limits for the number of connections.
    pub quotas: Arc<ConnectionQuotas>,
    /// The memory that all requests in flight share.
    pub memory: Arc<MemoryBudget>,
}

/// The limits of one connection.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    /// `socket.request.max.bytes`.
    pub request_bytes: usize,
    /// `connections.max.idle.ms`; `Duration::MAX` for no limit.
    pub idle: Duration,
    /// Number of parked requests at which the connection stops reading. Writes that only wait for their
    /// commit are not counted, because they have a higher limit.
    pub parked: usize,
    /// Timeout for receiving the rest of a request, and for getting the memory that it needs. The default
    /// matches the clients' request timeout of 30 s.
    pub frame: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            request_bytes: 104_857_600,
            idle: Duration::from_secs(600),
            parked: 16,
            frame: Duration::from_secs(30),
        }
    }
}

/// What the connections of one listener share.
pub(crate) struct ListenerContext<S> {
    pub(crate) service: Arc<S>,
    pub(crate) bounds: Arc<Bounds>,
    pub(crate) protection: Protection,
    /// Serves HTTP clients. If it is `None`, their connections are closed.
    pub(crate) http_handler: Option<Arc<dyn HttpHandler>>,
    pub(crate) cancel: CancellationToken,
    /// Holds connections during a cluster reset, until the restarted node takes them over.
    pub(crate) backlog: Option<Arc<Backlog>>,
}

/// Serves one connection until it ends. Errors are logged here, once.
pub(crate) async fn run<S: ConnectionSetup>(
    socket: TcpStream,
    unread: Vec<u8>,
    info: ConnectionInfo,
    admission: Admission,
    context: Arc<ListenerContext<S>>,
) {
    let ended = match &context.protection {
        Protection { tls: None, sasl: None } => {
            let state = context.service.open(&info);
            serve(
                (Transport::Plain(socket), unread),
                &info,
                state,
                context.service.clone(),
                admission,
                &context,
            )
            .await
        }
        // Boxed, because this future is larger than that of a plaintext connection.
        _ => Box::pin(serve_protected(socket, info.clone(), admission, &context)).await,
    };

    match ended {
        Ok(()) => {}
        Err(End::Rejected(reason)) => {
            tracing::info!(peer = %info.peer, listener = %info.listener, "connection closed: {reason}");
        }
        Err(End::Io(e)) => tracing::debug!(peer = %info.peer, "connection lost: {e}"),
        Err(End::Http(connection)) => {
            if let Some(http_handler) = &context.http_handler {
                http_handler.serve(*connection);
            }
        }
    }
}

/// Runs the TLS handshake and SASL authentication, as configured, and then serves the connection.
async fn serve_protected<S: ConnectionSetup>(
    socket: TcpStream,
    mut info: ConnectionInfo,
    admission: Admission,
    context: &ListenerContext<S>,
) -> Result<(), End> {
    let failed = |rejection, info: &ConnectionInfo| match rejection {
        Rejected::Lost(error) => Err(End::Io(error)),
        rejection => {
            rejection.log(info);
            Ok(())
        }
    };

    let service = &context.service;
    let login = PendingLogin::new(&context.protection);
    let secured = tokio::select! {
        secured = login.secure(socket, &mut info) => secured,
        () = context.cancel.cancelled() => return Ok(()),
    };
    let mut transport = match secured {
        Ok(transport) => transport,
        Err(rejection) => return failed(rejection, &info),
    };

    let mut state = service.open(&info);
    let session = tokio::select! {
        session = login.log_in(&mut transport, &**service, &mut state) => session,
        () = context.cancel.cancelled() => return Ok(()),
    };
    let session = match session {
        Ok(session) => session,
        Err(rejection) => return failed(rejection, &info),
    };
    if let Some(session) = &session {
        service.logged_in(&mut state, &session.principal);
        info.principal = session.principal.clone();
    }

    // A session that expires needs a wrapper around the service, which handles re-authentication.
    match (session, &context.protection.sasl) {
        (Some(session), Some(sasl)) if session.ends_ms.is_some() => {
            let expiring = Arc::new(Expiring { service: service.clone(), sasl: sasl.clone() });
            let state = ExpiringState { state, session, login: None };
            serve((transport, Vec::new()), &info, state, expiring, admission, context).await
        }
        _ => serve((transport, Vec::new()), &info, state, service.clone(), admission, context).await,
    }
}

async fn serve<S: Service, R>(
    (stream, unread): (Transport, Vec<u8>),
    info: &ConnectionInfo,
    session: S::ConnectionState,
    service: Arc<S>,
    admission: Admission,
    context: &ListenerContext<R>,
) -> Result<(), End> {
    let bounds = context.bounds.clone();
    let (frames, retained) = bounds.memory.open(info);
    let connection = Connection {
        stream,
        service,
        session,
        read: ReadBuffer::of(unread),
        out: Outbox::new(),
        parked: VecDeque::new(),
        parked_bytes: 0,
        totals: Totals::default(),
        is_held: false,
        holds: 0,
        is_half_closed: false,
        last_active: Instant::now(),
        busy_since: None,
        admission,
        frames,
        granted: 0,
        short_since: None,
        retry: None,
        _socket: CountedSocket::new(),
        retained,
        is_admitted: false,
        link: link::AcceptedLink::default(),
        timeouts: Timeouts::new(bounds.limits.frame),
        period: None,
        takes_http: context.http_handler.is_some(),
        backlog: context.backlog.clone(),
        bounds,
    };
    connection.serve(Cancellation::of(context.cancel.clone())).await
}

enum Parked {
    Responded(Outbox),
    Pending(PendingResponse, RetainedMemory),
    /// Closes the connection for this reason, once the responses ahead of this entry have been sent.
    End(String),
}

enum End {
    Rejected(String),
    Io(io::Error),
    /// The client sent HTTP instead of the Kafka protocol.
    Http(Box<HttpConnection>),
}

impl From<io::Error> for End {
    fn from(e: io::Error) -> Self {
        Self::Io(e)
    }
}

struct Connection<S: Service> {
    stream: Transport,
    service: Arc<S>,
    session: S::ConnectionState,
    read: ReadBuffer,
    out: Outbox,
    parked: VecDeque<Parked>,
    /// Whether request handling is suspended until `parked` is empty, because of an exclusive request, a
    /// pause or a deferred close.
    is_held: bool,
    /// How many entries at the back of `parked` are pauses added by [`Self::hold`] rather than requests.
    holds: usize,
    /// The peer has closed its sending side.
    is_half_closed: bool,
    last_active: Instant,
    /// When the connection last resumed after a wait or a yield.
    busy_since: Option<Instant>,
    admission: Admission,
    /// The memory of the responses that are queued behind a parked request.
    parked_bytes: usize,
    /// The sums over the parked requests.
    totals: Totals,
    /// The memory of the read buffer.
    frames: Account,
    /// The bytes reserved in `frames` for the first frame. The buffer may not have grown to this size yet.
    granted: usize,
    /// Since when the process has had too little free memory for the first frame.
    short_since: Option<Instant>,
    /// The failed attempts to claim the memory for handling the first frame.
    retry: Option<Box<Retry>>,
    _socket: CountedSocket,
    /// The memory of parked requests and unsent responses.
    retained: Account,
    /// Whether the first buffered frame has been granted the memory in `retained` that it was waiting for.
    is_admitted: bool,
    link: link::AcceptedLink,
    timeouts: Timeouts,
    /// The interval between timeout checks, or `None` if only the idle timeout applies.
    period: Option<Duration>,
    /// Whether the listener also serves HTTP.
    takes_http: bool,
    backlog: Option<Arc<Backlog>>,
    bounds: Arc<Bounds>,
}

/// Why the connection woke up.
enum Wake {
    /// Bytes were read.
    Read,
    /// The peer has closed its sending side.
    EndOfStream,
    /// The response of the first parked request is ready, or the injected conditions of the link have changed.
    Ready,
    /// There is memory now to handle the first frame in the buffer.
    Memory,
    /// The timer has fired.
    Timer,
}

impl<S: Service> Connection<S> {
    async fn serve(mut self, mut cancelled: Cancellation) -> Result<(), End> {
        let mut idle = Box::pin(tokio::time::sleep_until(self.deadline()));
        loop {
            self.wait_for_link(&mut cancelled).await?;

            // Handle the complete frames in the read buffer.
            let handled = self.handle_frames();
            let was_heavy = self.service.is_turn_over(&self.session);
            self.service.turn_ended(&mut self.session);
            if self.frames.is_counted() && !self.frames.has_free_pass(0) {
                // Shrink now, or a peer that sends continuously would keep its large buffer forever.
                self.read.shrink();
                self.account();
            }
            let mut more = match handled {
                Ok(more) => more,
                Err(_) if self.takes_http && self.is_http() => {
                    return Err(End::Http(Box::new(HttpConnection::after(self.read.unread(), self.stream)?)));
                }
                Err(end) => {
                    // The responses to the requests before the bad one are still sent.
                    self.take_ready();
                    self.out.try_send(&mut self.stream)?;
                    return Err(end);
                }
            };

            // Send the responses that are ready.
            self.take_ready();
            if !self.out.is_empty() {
                let began = (!self.out.labels().is_empty()).then(Instant::now);
                // A slow send removes this connection from the queue for memory, so a frame that was waiting
                // must request its memory again.
                more |= self.retained.is_waiting();
                self.flush(&mut cancelled).await?;
                if let Some(began) = began {
                    self.service.sent(self.out.labels(), began.elapsed());
                    self.out.labels().clear();
                }
            }

            if more || was_heavy {
                self.yield_to_others().await;
                continue;
            }
            if self.is_half_closed && self.parked.is_empty() {
                return Ok(());
            }

            // Release spare memory, and wait for more work.
            self.pause_if_muted();
            if !self.has_room() {
                self.shrink();
            }
            let wake = tokio::select! {
                biased;
                wake = self.wait(idle.as_mut()) => wake?,
                () = &mut cancelled => return Box::pin(self.leave()).await,
            };

            match wake {
                Wake::Read => {
                    self.mark_active();
                    if self.last_active - *self.busy_since.get_or_insert(self.last_active) >= TURN_TIME {
                        self.yield_to_others().await;
                    }
                }
                Wake::Ready | Wake::Memory => {}
                Wake::EndOfStream => {
                    self.is_half_closed = true;
                    self.service.peer_closed(&self.session);
                    self.notify_peer_left();
                    idle.as_mut().reset(Instant::now() + HALF_CLOSED_TIMEOUT);
                }
                Wake::Timer if self.is_half_closed => return Ok(()),
                Wake::Timer => {
                    let Some(next) = self.check(Instant::now())? else { return Ok(()) };
                    idle.as_mut().reset(next);
                }
            }
        }
    }

    async fn yield_to_others(&mut self) {
        self.account();
        tokio::task::yield_now().await;
        self.busy_since = Some(Instant::now());
    }

    /// Checks the timeouts. Returns the time of the next check, or `None` if the connection is idle and
    /// should be closed.
    fn check(&mut self, now: Instant) -> Result<Option<Instant>, End> {
        self.check_memory(now, 1.0, Pressure::None)?;

        // Only records are worth their memory if nobody waits for the response.
        let is_large_wait = self.read.memory() > SMALL_BYTES && self.missing() == Missing::Memory;
        if is_large_wait && !self.read.starts_with_produce() && self.is_abandoned() {
            return Err(End::Rejected(LEFT_WHILE_WAITING.to_owned()));
        }

        let deadline = self.deadline();
        // Close an abandoned connection only after the idle timeout, because a producer with `acks=0` may
        // disconnect while its records are still queued.
        if now >= deadline && !self.parked.is_empty() && self.is_abandoned() {
            return Err(End::Rejected("the peer disconnected while its requests were pending".to_owned()));
        }

        self.period = self.check_period();
        let next = self.period.map_or(deadline.max(now + Duration::from_secs(1)), |period| now + period);
        Ok((now < deadline || !self.parked.is_empty()).then_some(next))
    }

    /// Checks the timeouts for slow peers, and releases memory that other connections need. An error closes
    /// the connection. `sent` is the fraction of the outbox that has been sent, or 1 if no send is in
    /// progress. `on_outbox` is the pressure from claimants of the process's memory.
    fn check_memory(&mut self, now: Instant, sent: f64, on_outbox: Pressure) -> Result<(), End> {
        let held = |account: &Account, done| {
            account.is_counted().then(|| Held { pressure: account.pressure(), done })
        };
        let received =
            self.read.len() as f64 / self.read.first_frame_bytes().max(self.read.len()).max(1) as f64;
        let (frame, retained) = (held(&self.frames, received), held(&self.retained, sent));
        let retained = retained.map(|held| Held { pressure: held.pressure.max(on_outbox), ..held });

        // If this node is delaying the frame, the peer is not at fault, and closing could lose records. The
        // timeout still applies to the one connection that may exceed the memory limit, because other
        // connections need their turn to exceed it.
        let frame = frame.filter(|_| self.has_room() || self.frames.is_beyond());
        let frame = self.timeouts.check_frame(now, self.missing(), frame);
        frame
            .and(self.timeouts.check_retained(now, retained))
            .map_err(|reason| End::Rejected(reason.to_owned()))?;

        self.complete_early_if_memory_is_low();
        Ok(())
    }

    /// Returns whether the peer has disconnected. A muted connection is never abandoned, because its throttle
    /// time is finite.
    fn is_abandoned(&self) -> bool {
        self.stream.has_peer_closed() && self.service.muted_until(&self.session).is_none()
    }

    /// Returns whether the unread bytes are an HTTP request.
    fn is_http(&self) -> bool {
        matches!(self.read.front(self.bounds.limits.request_bytes), Front::BadSize(size) if is_http(size.to_be_bytes()))
    }

    /// Restarts the idle timeout after the peer has sent or read something.
    fn mark_active(&mut self) {
        self.last_active = Instant::now();
        self.admission.touch(self.last_active, false);
    }

    /// Returns the time at which the idle timeout expires.
    fn deadline(&self) -> Instant {
        self.last_active
            .checked_add(self.bounds.limits.idle)
            .unwrap_or_else(|| Instant::now() + MAX_IDLE_TIME)
    }

    /// Returns whether another request may be handled.
    fn has_room(&self) -> bool {
        !self.is_held
            && self.parked.len() - self.totals.writes() < self.bounds.limits.parked
            && self.totals.has_room_for_writes()
            && self.parked_bytes < PARKED_BYTES
    }

    fn missing(&self) -> Missing {
        if self.frames.is_waiting() || self.retained.is_waiting() || self.short_since.is_some() {
            Missing::Memory
        } else if !self.read.is_empty() && self.has_room() && self.out.is_empty() && !self.is_half_closed {
            Missing::Bytes
        } else {
            Missing::Nothing
        }
    }

    /// Returns how often the timeouts must be checked in the current state.
    fn check_period(&self) -> Option<Duration> {
        match self.missing() {
            _ if self.frames.is_counted() || self.retained.is_counted() => Some(self.timeouts.short_period()),
            Missing::Memory | Missing::Bytes => Some(self.timeouts.long_period()),
            Missing::Nothing => None,
        }
    }

    fn pending(&self) -> impl Iterator<Item = &RetainedMemory> {
        self.parked.iter().filter_map(|parked| match parked {
            Parked::Pending(_, resources) => Some(resources),
            Parked::Responded(_) | Parked::End(_) => None,
        })
    }

    /// Returns the memory of the parked requests, and of the responses behind them.
    fn parked_memory(&self) -> usize {
        self.parked_bytes + self.totals.memory()
    }

    /// Reports the connection's memory usage to the budget. Called before the task waits or yields.
    fn account(&mut self) {
        self.frames.set(self.read.memory().max(self.granted));
        let unsent = if self.out.is_empty() { 0 } else { self.out.memory() };
        self.retained.set(self.parked_memory() + unsent + self.stream.unsent_memory());
    }

    /// Completes parked fetches early if other connections need their memory.
    fn complete_early_if_memory_is_low(&mut self) {
        if self.parked.len() > self.totals.writes()
            && self.retained.pressure() != Pressure::None
            && self.pending().any(RetainedMemory::can_complete_early)
        {
            self.pending()
                .filter_map(|resources| resources.wait.as_ref())
                .for_each(|wait| wait.respond_now());
            // Without a pause the client would send the same request again and again, as fast as it can.
            self.hold(tokio::time::sleep(self.timeouts.short_period()));
        }
    }

    fn notify_peer_left(&self) {
        self.pending().filter_map(|resources| resources.wait.as_ref()).for_each(|wait| wait.peer_left());
    }

    /// Frees the spare memory of the read buffer and the transport, and the outbox's buffer if it is empty
    /// and larger than [`FLUSH_BYTES`]. Called under backpressure: when no further request may be handled, or
    /// when the socket's send buffer is full.
    fn shrink(&mut self) {
        self.read.shrink();
        self.stream.shrink();
        if self.out.is_empty() && self.out.memory() > FLUSH_BYTES {
            self.out.release();
        }
    }

    /// Handles the complete frames in the read buffer. Returns true if the turn ended with frames left, in
    /// which case the caller yields and calls again. Returns false after the last frame, because yielding
    /// with no work left would needlessly wake another thread.
    fn handle_frames(&mut self) -> Result<bool, End> {
        for _ in 0..TURN_REQUESTS {
            if !self.has_room() {
                return Ok(false);
            }

            let size = match self.read.front(self.bounds.limits.request_bytes) {
                Front::Partial => return Ok(false),
                _ if self.out.len() >= FLUSH_BYTES => return Ok(true),
                Front::Frame(size) => size,
                Front::BadSize(size) => {
                    let most = self.bounds.limits.request_bytes;
                    return self
                        .reject(format!("invalid receive size {size} (socket.request.max.bytes is {most})"));
                }
            };

            // Check that there is memory for parking the request or holding its response.
            let is_admitted = std::mem::take(&mut self.is_admitted) || self.retained.has_free_pass(size);
            if !is_admitted && !self.retained.reserve(size, Waker::noop()) {
                return Ok(false);
            }

            let frame = self.read.take_frame(size);
            if self.link.reveals_distance(frame) {
                self.read.put_back(size);
                self.is_admitted = true;
                return Ok(true);
            }

            if !self.admission.allows(frame) {
                return Err(End::Io(io::Error::other("this client has its share of the connections")));
            }

            let outcome = if self.parked.is_empty() {
                within_memory(frame, |frame| self.service.call(&mut self.session, frame, &mut self.out))
            } else if !self.service.may_overtake(frame) {
                // This wait is parked behind the pending requests, so the frame is retried after they
                // complete.
                Ok(RequestOutcome::Early(Box::pin(std::future::ready(()))))
            } else {
                // Use a separate outbox, because the responses of the parked requests must be sent first.
                let mut out = Outbox::new();
                let outcome =
                    within_memory(frame, |frame| self.service.call(&mut self.session, frame, &mut out));
                if matches!(outcome, Ok(RequestOutcome::Responded)) {
                    self.parked_bytes += out.memory();
                    self.parked.push_back(Parked::Responded(out));
                }
                outcome
            };
            self.granted = 0;
            self.timeouts.frame_moved_on();

            self.read.set_waiting(outcome.is_err());
            let outcome = match outcome {
                Ok(outcome) => outcome,
                Err(unclaimed) => return self.wait_for_memory(size, &unclaimed),
            };
            self.retry = None;

            match outcome {
                RequestOutcome::Responded | RequestOutcome::NoResponse => {}
                RequestOutcome::Early(wait) => {
                    self.postpone(size, wait);
                    return Ok(false);
                }
                RequestOutcome::Pending(response) => self.park(response),
                RequestOutcome::Exclusive(response) => {
                    self.park(response);
                    self.is_held = true;
                }
                RequestOutcome::Last(response) => {
                    self.park(response);
                    return self.reject(CANNOT_RESPOND.to_owned());
                }
                RequestOutcome::Close(reason) => return self.reject(reason),
            }

            self.retained.set(self.parked_memory());
            self.complete_early_if_memory_is_low();
            if self.service.is_turn_over(&self.session) {
                return Ok(!matches!(self.read.front(self.bounds.limits.request_bytes), Front::Partial));
            }
        }

        Ok(!matches!(self.read.front(self.bounds.limits.request_bytes), Front::Partial))
    }

    /// Puts back the frame that was just taken, until the service's `wait` completes.
    fn postpone(&mut self, size: usize, wait: impl Future<Output = ()> + Send + 'static) {
        self.read.put_back(size);
        self.hold(wait);
        if let Some(Parked::Pending(_, resources)) = self.parked.back_mut() {
            // Keep the service's wait handle, so that a disconnect can be reported through it.
            resources.wait = self.service.retained(&mut self.session).wait;
        }
    }

    /// Puts back the frame that was just taken for another attempt, or closes the connection if waiting is useless.
    #[cold]
    fn wait_for_memory(&mut self, size: usize, unclaimed: &Unclaimed) -> Result<bool, End> {
        let pause = match self.is_abandoned() {
            true => Err(LEFT_WHILE_WAITING.to_owned()),
            false => unclaimed.next_pause(self.retry.get_or_insert_default(), size),
        };

        match pause {
            Ok(pause) => {
                self.read.put_back(size);
                self.hold(tokio::time::sleep(pause));
                Ok(false)
            }
            Err(reason) => {
                // The buffer is about to be freed, so others should wait for it.
                self.read.set_waiting(false);
                self.reject(reason)
            }
        }
    }

    /// Parks the request that was just handled.
    fn park(&mut self, response: PendingResponse) {
        let retained = self.service.retained(&mut self.session);
        self.totals.add(&retained);
        self.parked.push_back(Parked::Pending(response, retained));
    }

    /// Closes the connection by returning an error. If requests are parked, it defers the close and returns
    /// `Ok(false)` to end the turn, because those requests have already taken effect and their responses must
    /// be sent first.
    fn reject(&mut self, reason: String) -> Result<bool, End> {
        if self.service.closes_with_reset(&self.session) {
            socket2::SockRef::from(self.stream.socket()).set_linger(Some(Duration::ZERO))?;
        }
        if self.parked.is_empty() {
            return Err(End::Rejected(reason));
        }
        self.parked.push_back(Parked::End(reason));
        self.is_held = true;
        Ok(false)
    }

    /// Pauses reading and request handling until `wait` completes.
    fn hold(&mut self, wait: impl Future<Output = ()> + Send + 'static) {
        let nothing = Box::pin(async move {
            wait.await;
            Some(Outbox::new())
        });
        self.parked.push_back(Parked::Pending(nothing, RetainedMemory::default()));
        self.is_held = true;
        self.holds += 1;
    }

    /// If the connection is muted, shrinks its read buffer. Once part of the next request has arrived, also
    /// pauses the connection until the mute ends, leaving the rest in the socket. Before that part arrives,
    /// reading continues so that a disconnect is noticed.
    fn pause_if_muted(&mut self) {
        let Some(until) = self.service.muted_until(&self.session) else { return };
        self.read.shrink();
        if self.missing() == Missing::Bytes {
            self.timeouts.frame_moved_on();
            self.hold(tokio::time::sleep_until(until));
        }
    }

    /// Moves ready responses from the front of the parked requests to the outbox.
    fn take_ready(&mut self) {
        while matches!(self.parked.front(), Some(Parked::Responded(_))) {
            if let Some(Parked::Responded(out)) = self.parked.pop_front() {
                self.parked_bytes -= out.memory();
                self.out.append(out);
            }
        }
    }

    /// Sends the outbox as fast as the peer reads it. A peer that reads nothing counts as idle.
    async fn flush(&mut self, cancelled: &mut Cancellation) -> Result<(), End> {
        match self.out.try_send(&mut self.stream)? {
            Sent::All => Ok(()),
            // Boxed, because most connections never need this future.
            sent => Box::pin(self.flush_slowly(sent, cancelled)).await,
        }
    }

    /// Sends the rest of the outbox, which counts against the memory budget until it has been sent. A large
    /// outbox also has a claim, so that other work waits for it. While work does, the peer must read steadily.
    async fn flush_slowly(&mut self, mut sent: Sent, cancelled: &mut Cancellation) -> Result<(), End> {
        let (all, mut next_check) = (self.out.unsent(), Instant::now() + self.timeouts.short_period());
        let mut claim = Claim::new();
        claim.record(self.out.buffer().len());
        let is_large = self.out.buffer().len() > SMALL_BYTES;
        let mut shortages = memory::shortages();

        while !matches!(sent, Sent::All) {
            let unsent = self.out.unsent();
            if matches!(sent, Sent::Blocked) {
                self.shrink();
                self.frames.stop_waiting();
                self.retained.stop_waiting();
                self.account();
                tokio::select! {
                    biased;
                    ready = self.stream.writable() => ready?,
                    () = &mut *cancelled => return Err(End::Rejected("the node is stopping".to_owned())),
                    () = tokio::time::sleep_until(next_check) => {}
                }
            } else {
                self.account();
                tokio::task::yield_now().await;
            }

            let now = Instant::now();
            if now >= next_check {
                next_check = now + self.timeouts.short_period();
                let is_needed = std::mem::replace(&mut shortages, memory::shortages()) != shortages;
                let pressure = if is_large && is_needed { Pressure::Much } else { Pressure::None };
                self.check_memory(now, all.saturating_sub(unsent) as f64 / all.max(1) as f64, pressure)?;
                if now >= self.deadline() {
                    return Err(End::Rejected("the peer is not reading its responses".to_owned()));
                }
            }

            self.wait_for_link(cancelled).await?;
            sent = self.out.try_send(&mut self.stream)?;
            if self.out.unsent() < unsent {
                self.mark_active();
            }
        }

        self.timeouts.responded();
        Ok(())
    }

    /// Waits for bytes from the peer, for the response of the first parked request, for memory, or for the
    /// timer.
    async fn wait(&mut self, mut idle: Pin<&mut Sleep>) -> Result<Wake, End> {
        poll_fn(|cx| {
            if self.link.has_changed(cx) {
                return Poll::Ready(Ok(Wake::Ready));
            }

            let is_reading = self.has_room() && !self.retained.is_waiting();
            let has_left = self.is_half_closed || !is_reading && self.stream.poll_peer_closed(cx);
            if !is_reading {
                self.frames.stop_waiting();
            }
            if has_left {
                self.notify_peer_left();
            }

            if let Poll::Ready(wake) = self.poll_parked(cx) {
                return Poll::Ready(wake);
            }

            // If the peer has disconnected and no bytes or records are pending, read on to reach the end of
            // the stream.
            let looks_for_end =
                has_left && self.read.is_empty() && !self.pending().any(|resources| resources.has_records);
            if self.retained.is_waiting() {
                self.account();
                self.is_admitted =
                    self.retained.reserve(self.read.first_frame_bytes().saturating_sub(4), cx.waker());
                if self.is_admitted {
                    return Poll::Ready(Ok(Wake::Memory));
                }
            } else if (is_reading || looks_for_end)
                && !self.is_half_closed
                && let Poll::Ready(read) = self.poll_read(cx)
            {
                return Poll::Ready(read.map_err(End::Io));
            }

            // Nothing is ready. Bring the timer forward if this state needs more frequent checks.
            self.account();
            self.busy_since = None;
            self.admission.touch(self.last_active, self.parked.is_empty() && self.read.is_empty());
            if let Some(period) = self.check_period().filter(|_| !self.is_half_closed)
                && self.period.is_none_or(|running| period < running)
            {
                self.period = Some(period);
                let check = idle.deadline().min(Instant::now() + period);
                idle.as_mut().reset(check);
            }
            idle.as_mut().poll(cx).map(|()| Ok(Wake::Timer))
        })
        .await
    }

    /// Moves ready responses from the front of the parked requests to the outbox, until one is not ready or
    /// the outbox holds [`FLUSH_BYTES`]. Responses that become ready together are sent with one write.
    fn poll_parked(&mut self, cx: &mut Context<'_>) -> Poll<Result<Wake, End>> {
        let mut wake = Poll::Pending;
        while self.out.len() < FLUSH_BYTES
            && let Some(Parked::Pending(response, retained)) = self.parked.front_mut()
        {
            let Poll::Ready(response) = response.as_mut().poll(cx) else { break };
            self.totals.remove(retained);

            match response {
                Some(out) => {
                    self.parked.pop_front();
                    self.is_held &= !self.parked.is_empty();
                    self.out.append(out);
                    self.take_ready();
                    self.holds = self.holds.min(self.parked.len());
                    wake = Poll::Ready(Ok(Wake::Ready));
                }
                None => self.parked[0] = Parked::End(CANNOT_RESPOND.to_owned()),
            }
        }

        if wake.is_ready() {
            // An idle connection must not keep the space of a long pipeline.
            if self.parked.is_empty() {
                self.parked.shrink_to(self.bounds.limits.parked);
            }
            self.timeouts.responded();
            self.last_active = Instant::now();
        } else if let Some(Parked::End(reason)) = self.parked.front_mut() {
            return Poll::Ready(Err(End::Rejected(std::mem::take(reason))));
        }
        wake
    }
}
