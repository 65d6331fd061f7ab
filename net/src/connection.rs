//! One incoming connection: requests come in pipelined, answers go out in request order, all in one task.
//!
//!   socket → read buffer → frames → Service::call ─┬─ answered → outbox ────────┐
//!                                                  └─ pending  → parked (FIFO) ─┴→ one write
//!
//! All whole frames that were read are handled before any answer is written. So a client with several requests
//! in flight costs one read and one write for all of them. A request whose answer is not ready is parked. If it
//! is [`RequestOutcome::Pending`], requests that may overtake it are handled too, up to [`ConnectionLimits::parked`],
//! and their answers wait for their turn. If it is [`RequestOutcome::Exclusive`], the requests after it wait,
//! so that they see its effect.
//!
//! [`patience`] has the rules about slow peers.
//!
//! Invariants: answers leave in the order of their requests. A connection that waits for its next request holds no
//! buffer. Nothing is read while the socket takes no answers, or while an exclusive request waits.

mod patience;

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};
use tokio_util::sync::CancellationToken;

use self::patience::{Patience, Shortage, SlowReader, Watched};
use crate::budget::holders::{Delay, HolderPlace, Holding, Pace};
use crate::budget::{Charge, Kept, Lack, MemoryBudget, MemoryWait, Purpose};
use crate::cancellation::Cancellation;
use crate::login::{Entrance, Expiring, ExpiringState, Protection, Refused};
use crate::outbox::{Outbox, Sent};
use crate::quotas::{Admission, ConnectionQuotas};
use crate::read_buffer::{Front, ReadBuffer, STASH_BYTES};
use crate::service::{ConnectionInfo, PendingAnswer, Reception, RequestOutcome, Service};
use crate::site::{Site, Visit, is_http};
use crate::transport::Transport;

/// Requests that are handled before the task yields to others.
const TURN_REQUESTS: usize = 64;
/// Once this many bytes of answers are waiting, they are written.
const FLUSH_BYTES: usize = 64 * 1024;
/// How long a connection waits for its remaining answers after the peer has closed its sending side.
const HALF_CLOSED: Duration = Duration::from_secs(1);
/// While a request is parked, the answers after it take memory. No more requests are
/// handled once they are this large.
const PARKED_BYTES: usize = 256 * 1024;
/// Used instead of an idle time that is too long for an `Instant`.
const FAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Why a connection ends whose service has no answer.
const UNANSWERED: &str = "the request could not be answered";

/// The limits for the connections of a role's listeners.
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
    /// Number of parked requests at which the connection stops reading.
    pub parked: usize,
    /// Time limit for the rest of a request, and for the memory that it needs. Clients give up a request after 30 s.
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
pub(crate) struct Hall<S> {
    pub(crate) service: Arc<S>,
    pub(crate) bounds: Arc<Bounds>,
    pub(crate) protection: Protection,
    /// Serves browsers. `None`: their connections are closed.
    pub(crate) site: Option<Arc<dyn Site>>,
    pub(crate) cancel: CancellationToken,
}

/// Serves one connection until it ends. Errors are logged here, once.
pub(crate) async fn run<S: Reception>(
    socket: TcpStream,
    info: ConnectionInfo,
    admission: Admission,
    hall: Arc<Hall<S>>,
) {
    let ended = match &hall.protection {
        Protection { tls: None, sasl: None } => {
            let state = hall.service.open(&info);
            serve(Transport::Plain(socket), state, hall.service.clone(), admission, &hall).await
        }
        // Boxed, because it is larger than a plain connection.
        _ => Box::pin(serve_protected(socket, info.clone(), admission, &hall)).await,
    };
    match ended {
        Ok(()) => {}
        Err(End::Refused(reason)) => {
            tracing::info!(peer = %info.peer, listener = %info.listener, "connection closed: {reason}");
        }
        Err(End::Io(e)) => tracing::debug!(peer = %info.peer, "connection lost: {e}"),
        Err(End::Http(client)) => {
            let HttpClient { stream, received, admission } = *client;
            let Some(site) = hall.site.clone() else { return };
            tokio::select! {
                () = site.welcome(Visit::new(stream, received, info.local, admission)) => {}
                () = hall.cancel.cancelled() => {}
            }
        }
    }
}

/// Serves a connection after its client has proved who it is.
async fn serve_protected<S: Reception>(
    socket: TcpStream,
    mut info: ConnectionInfo,
    admission: Admission,
    hall: &Hall<S>,
) -> Result<(), End> {
    let failed = |refused, info: &ConnectionInfo| match refused {
        Refused::Lost(error) => Err(End::Io(error)),
        refused => {
            refused.log(info);
            Ok(())
        }
    };
    let (service, entrance) = (&hall.service, Entrance::new(&hall.protection));
    let entered = tokio::select! {
        entered = entrance.secure(socket, &mut info) => entered,
        () = hall.cancel.cancelled() => return Ok(()),
    };
    let mut transport = match entered {
        Ok(transport) => transport,
        Err(refused) => return failed(refused, &info),
    };
    let mut state = service.open(&info);
    let session = tokio::select! {
        session = entrance.log_in(&mut transport, &**service, &mut state) => session,
        () = hall.cancel.cancelled() => return Ok(()),
    };
    let session = match session {
        Ok(session) => session,
        Err(refused) => return failed(refused, &info),
    };
    if let Some(session) = &session {
        service.logged_in(&mut state, &session.principal);
    }
    match (session, &hall.protection.sasl) {
        (Some(session), Some(sasl)) if session.ends_ms.is_some() => {
            let expiring = Arc::new(Expiring { service: service.clone(), sasl: sasl.clone() });
            let state = ExpiringState { state, session, login: None };
            serve(transport, state, expiring, admission, hall).await
        }
        _ => serve(transport, state, service.clone(), admission, hall).await,
    }
}

async fn serve<S: Service, R>(
    stream: Transport,
    session: S::ConnectionState,
    service: Arc<S>,
    admission: Admission,
    hall: &Hall<R>,
) -> Result<(), End> {
    let bounds = hall.bounds.clone();
    let connection = Connection {
        stream,
        service,
        session,
        read: ReadBuffer::new(&bounds.memory),
        out: Outbox::new(),
        parked: VecDeque::new(),
        parked_bytes: 0,
        is_held: false,
        is_half_closed: false,
        last_active: Instant::now(),
        admission,
        memory: MemoryWait::new(&bounds.memory),
        is_starved: false,
        frame_lacks: None,
        patience: Patience::new(bounds.limits.frame, Instant::now()),
        pace: Pace::new(),
        slow: None,
        burdened: None,
        takes_http: hall.site.is_some(),
        bounds,
    };
    connection.serve(Cancellation::of(hall.cancel.clone())).await
}

enum Parked {
    Answered(Outbox, #[expect(dead_code, reason = "given back on drop")] Charge),
    /// With the memory that the request keeps.
    Pending(PendingAnswer, Kept),
    /// The connection ends for this reason, once the answers before it are sent.
    End(String),
}

enum End {
    Refused(String),
    Io(io::Error),
    /// The client does not speak Kafka's protocol.
    Http(Box<HttpClient>),
}

struct HttpClient {
    stream: Transport,
    received: Vec<u8>,
    admission: Admission,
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
    /// The last parked request is an exclusive one, so no other request may be handled.
    is_held: bool,
    /// The peer has closed its sending side.
    is_half_closed: bool,
    last_active: Instant,
    admission: Admission,
    /// Bytes of the parked answers.
    parked_bytes: usize,
    memory: MemoryWait,
    /// There was no memory for a read.
    is_starved: bool,
    /// Why the first frame in the buffer could not be handled.
    frame_lacks: Option<Lack>,
    patience: Patience,
    /// The pace of the first frame in the buffer, and the connection's place in the list of slow ones.
    pace: Pace,
    slow: Option<HolderPlace>,
    /// Since when the connection has had a [burden](Self::burden) without a break, and its place in that list for it.
    burdened: Option<(Instant, Option<HolderPlace>)>,
    /// Whether there is a page for browsers.
    takes_http: bool,
    bounds: Arc<Bounds>,
}

/// Why the connection woke up.
enum Wake {
    /// Bytes were read.
    Read,
    /// The peer has closed its sending side.
    EndOfStream,
    /// The answer of the first parked request is ready.
    Ready,
    /// There may be memory or a place now for the first frame in the buffer, or there is none for a read.
    Memory,
    /// The timer has fired.
    Timer,
}

impl<S: Service> Connection<S> {
    async fn serve(mut self, mut cancelled: Cancellation) -> Result<(), End> {
        let mut idle = Box::pin(tokio::time::sleep_until(self.deadline()));
        loop {
            let handled = self.handle_frames();
            self.service.turn_ended(&mut self.session);
            let more = match handled {
                Ok(more) => more,
                Err(_) if self.takes_http && self.is_http() => {
                    let Self { stream, read, admission, .. } = self;
                    return Err(End::Http(Box::new(HttpClient {
                        stream,
                        received: read.unread(),
                        admission,
                    })));
                }
                Err(end) => {
                    // The answers to the requests before the bad one are still sent.
                    self.take_ready();
                    self.out.try_send(&mut self.stream)?;
                    return Err(end);
                }
            };
            self.take_ready();
            if !self.out.is_empty() {
                let began = (!self.out.labels().is_empty()).then(Instant::now);
                self.flush(&mut cancelled).await?;
                if let Some(began) = began {
                    self.service.sent(self.out.labels(), began.elapsed());
                    self.out.labels().clear();
                }
            }
            if more {
                tokio::task::yield_now().await;
                continue;
            }
            if self.is_half_closed && self.parked.is_empty() {
                return Ok(());
            }
            self.rest_if_muted();
            if !self.has_room() {
                self.settle();
            }
            if let Some(check) = self.watch()
                && check < idle.deadline()
            {
                idle.as_mut().reset(check);
            }
            let wake = tokio::select! {
                biased;
                wake = self.wait(idle.as_mut()) => wake?,
                () = &mut cancelled => return Ok(()),
            };
            match wake {
                Wake::Read => self.is_active(),
                Wake::Ready | Wake::Memory => {}
                Wake::EndOfStream => {
                    self.is_half_closed = true;
                    idle.as_mut().reset(Instant::now() + HALF_CLOSED);
                }
                Wake::Timer if self.is_half_closed => return Ok(()),
                Wake::Timer => {
                    let Some(next) = self.check(Instant::now())? else { return Ok(()) };
                    idle.as_mut().reset(next);
                }
            }
        }
    }

    /// Applies the rules about time. Returns the time of the next check, or `None` if nobody needs the connection any more.
    fn check(&mut self, now: Instant) -> Result<Option<Instant>, End> {
        self.check_patience(now)?;
        self.offer_burden(now);
        match self.patience.watched() {
            // The connection has no memory to read into, so the peer may not be the slow one.
            Watched::Frame if self.is_starved => {}
            Watched::Frame => self.look_at_pace(now),
            Watched::Memory => self.ask_for_room(),
            // Only after the idle time: a producer with `acks=0` may leave while its records wait for their turn.
            Watched::Answers | Watched::Turn if now >= self.deadline() && self.is_abandoned() => {
                return Err(End::Refused("the peer has left, and its requests still wait".to_owned()));
            }
            Watched::Answers | Watched::Turn | Watched::Nothing => {}
        }
        let deadline = self.deadline();
        let next = match self.patience.watched() {
            Watched::Nothing => deadline.max(now + Duration::from_secs(1)),
            _ => self.patience.next_check(now),
        };
        Ok((now < deadline || !self.parked.is_empty()).then_some(next))
    }

    /// Whether the peer has left. A muted connection stays all the same, because its wait has an end.
    fn is_abandoned(&self) -> bool {
        self.stream.has_peer_closed() && self.service.muted_until(&self.session).is_none()
    }

    /// Whether the unread bytes are an HTTP request.
    fn is_http(&self) -> bool {
        matches!(self.read.front(self.bounds.limits.request_bytes), Front::BadSize(size) if is_http(size))
    }

    /// Notes that the peer sent or took something.
    fn is_active(&mut self) {
        self.last_active = Instant::now();
        self.admission.touch(self.last_active);
    }

    /// The time at which the connection has been idle for too long.
    fn deadline(&self) -> Instant {
        self.last_active.checked_add(self.bounds.limits.idle).unwrap_or_else(|| Instant::now() + FAR)
    }

    /// Whether another request may be handled.
    fn has_room(&self) -> bool {
        !self.is_held && self.parked.len() < self.bounds.limits.parked && self.parked_bytes < PARKED_BYTES
    }

    /// Notes what the connection now waits for. If that is new, returns the time of the first check.
    fn watch(&mut self) -> Option<Instant> {
        let is_burdened = self.burden() > 0;
        if is_burdened != self.burdened.is_some() {
            self.burdened = is_burdened.then(|| (Instant::now(), None));
        }
        let watched = if self.is_starved || self.frame_lacks.is_some() {
            Watched::Memory
        } else if self.parked_bytes >= FLUSH_BYTES {
            Watched::Answers
        } else if !self.read.is_empty() && self.has_room() && !self.is_half_closed {
            Watched::Frame
        } else if !self.has_room() || is_burdened {
            Watched::Turn
        } else {
            Watched::Nothing
        };
        let before = self.patience.watched();
        if watched == Watched::Nothing {
            self.patience.end();
            return None;
        }
        (watched != before).then(|| {
            let now = Instant::now();
            if watched == Watched::Frame {
                self.pace.begin(now, before != Watched::Memory);
            }
            self.patience.begin(watched, now)
        })
    }

    /// Adds the connection to the list of slow ones, or updates its pace there.
    fn look_at_pace(&mut self, now: Instant) {
        let (bytes, missing) = self.read.held_and_missing();
        let Some(left) = self.pace.look(now, self.patience.period(), missing) else { return };
        HolderPlace::set(&mut self.slow, &self.bounds.memory, Holding { bytes, left, delay: Delay::Sending });
    }

    /// The memory that the parked requests keep.
    fn kept(&self) -> Kept {
        self.parked.iter().fold(Kept::default(), |all, parked| match parked {
            Parked::Pending(_, kept) => all.and(*kept),
            _ => all,
        })
    }

    /// The memory that others could have if this connection ended.
    fn burden(&self) -> usize {
        let is_stuck = self.read.len() > STASH_BYTES && (!self.has_room() || !self.out.is_empty());
        patience::burden(self.kept(), is_stuck.then(|| self.read.held_and_missing().0))
    }

    /// Lists the connection among those that can be closed for memory. The age of the burden is the guess for its remaining time.
    fn offer_burden(&mut self, now: Instant) {
        match self.burden() {
            0 => self.burdened = None,
            bytes => {
                let delay = if self.kept().is_overdraft { Delay::Overdrawn } else { Delay::Waiting };
                let (since, place) = self.burdened.get_or_insert((now, None));
                HolderPlace::set(place, &self.bounds.memory, Holding { bytes, left: now - *since, delay });
            }
        }
    }

    /// Returns an error, which ends the connection, if others need its memory.
    fn check_place(&self, cx: &Context<'_>) -> Result<(), End> {
        let mut places = self.slow.iter().chain(self.burdened.iter().flat_map(|(_, place)| place));
        match places.any(|place| place.must_close(cx)) {
            true => {
                Err(End::Refused("other requests need the memory that this slow request holds".to_owned()))
            }
            false => Ok(()),
        }
    }

    /// Frees the memory that the unread bytes do not need. Called when the connection reads nothing for some time.
    fn settle(&mut self) {
        self.read.settle();
        self.stream.settle();
    }

    /// Closes slower connections if this one waits because of a lack of memory.
    fn ask_for_room(&self) {
        if self.is_starved || matches!(self.frame_lacks, Some(Lack::Memory(_))) {
            self.bounds.memory.make_room(self.slow.as_ref().map_or(Duration::ZERO, HolderPlace::left));
        }
    }

    /// Returns an error, which ends the connection, if it has waited too long.
    fn check_patience(&mut self, now: Instant) -> Result<(), End> {
        let memory = &self.bounds.memory;
        let shortage = Shortage { is_exhausted: memory.is_exhausted(), is_clogged: memory.is_clogged() };
        self.patience.check(now, shortage).map_err(|reason| End::Refused(reason.to_owned()))
    }

    /// Handles the whole frames in the buffer. Returns true if frames are left when the turn ends. After the last
    /// frame it returns false: a yield with nothing left to do would only make the runtime wake another thread.
    fn handle_frames(&mut self) -> Result<bool, End> {
        for _ in 0..TURN_REQUESTS {
            if !self.has_room() {
                return Ok(false);
            }
            if self.out.len() >= FLUSH_BYTES {
                return Ok(true);
            }
            let size = match self.read.front(self.bounds.limits.request_bytes) {
                Front::Frame(size) => size,
                Front::Partial => return Ok(false),
                Front::BadSize(size) => {
                    let most = self.bounds.limits.request_bytes;
                    return self
                        .refuse(format!("invalid receive size {size} (socket.request.max.bytes is {most})"));
                }
            };
            let frame = self.read.take_frame(size);
            let outcome = if self.parked.is_empty() {
                self.service.call(&mut self.session, frame, &mut self.out)
            } else if !self.service.may_overtake(frame) {
                // It is parked behind the others, so it completes when they are answered.
                RequestOutcome::Early(Box::pin(std::future::ready(())))
            } else {
                let mut out = Outbox::new();
                let outcome = self.service.call(&mut self.session, frame, &mut out);
                if matches!(outcome, RequestOutcome::Answered) {
                    let charge = self.bounds.memory.charge_answer(out.memory());
                    self.parked_bytes += out.memory();
                    self.parked.push_back(Parked::Answered(out, charge));
                }
                outcome
            };
            self.frame_lacks = match outcome {
                RequestOutcome::Starved => Some(Lack::Memory(Purpose::Decoding)),
                RequestOutcome::Busy => Some(Lack::Place),
                _ => None,
            };
            if self.frame_lacks.is_none() {
                self.patience.end();
                self.slow = None;
                self.memory.leave();
            }
            match outcome {
                RequestOutcome::Answered | RequestOutcome::Unanswered => {}
                RequestOutcome::Starved | RequestOutcome::Busy => {
                    self.read.put_back(size);
                    return Ok(false);
                }
                RequestOutcome::Early(wait) => {
                    self.read.put_back(size);
                    self.hold(wait);
                    return Ok(false);
                }
                RequestOutcome::Pending(answer) => self.park(answer),
                RequestOutcome::Exclusive(answer) => {
                    self.park(answer);
                    self.is_held = true;
                }
                RequestOutcome::Last(answer) => {
                    self.park(answer);
                    return self.refuse(UNANSWERED.to_owned());
                }
                RequestOutcome::Close(reason) => return self.refuse(reason),
            }
            if self.service.is_turn_over(&self.session) {
                return Ok(!matches!(self.read.front(self.bounds.limits.request_bytes), Front::Partial));
            }
        }
        Ok(!matches!(self.read.front(self.bounds.limits.request_bytes), Front::Partial))
    }

    /// Parks the request that was just handled.
    fn park(&mut self, answer: PendingAnswer) {
        self.parked.push_back(Parked::Pending(answer, self.service.kept(&self.session)));
    }

    /// Ends the connection after the answers of the parked requests: they have had their effect. No frame is left for this turn.
    fn refuse(&mut self, reason: String) -> Result<bool, End> {
        if self.parked.is_empty() {
            return Err(End::Refused(reason));
        }
        self.parked.push_back(Parked::End(reason));
        self.is_held = true;
        Ok(false)
    }

    /// Reads and handles nothing until `wait` completes.
    fn hold(&mut self, wait: impl Future<Output = ()> + Send + 'static) {
        let nothing = Box::pin(async move {
            wait.await;
            Some(Outbox::new())
        });
        self.parked.push_back(Parked::Pending(nothing, Kept::default()));
        self.is_held = true;
    }

    /// A muted connection gives its spare memory back, and leaves the rest of its next request in the socket. Until
    /// that request begins it goes on reading, so that it notices the end of the connection.
    fn rest_if_muted(&mut self) {
        let Some(until) = self.service.muted_until(&self.session) else { return };
        self.read.settle();
        let is_waiting = self.is_held || self.is_half_closed || self.is_starved || self.frame_lacks.is_some();
        if !is_waiting && !self.read.is_empty() {
            // It is not the peer that is slow.
            self.patience.end();
            self.slow = None;
            self.hold(tokio::time::sleep_until(until));
        }
    }

    /// Moves ready answers from the front of the parked requests to the outbox.
    fn take_ready(&mut self) {
        while matches!(self.parked.front(), Some(Parked::Answered(..))) {
            if let Some(Parked::Answered(out, _)) = self.parked.pop_front() {
                self.parked_bytes -= out.memory();
                self.out.append(out);
            }
        }
    }

    /// Sends the outbox as fast as the peer reads it. A peer that reads nothing counts as idle.
    async fn flush(&mut self, cancelled: &mut Cancellation) -> Result<(), End> {
        loop {
            match self.out.try_send(&mut self.stream)? {
                Sent::All => return Ok(()),
                Sent::Step => tokio::task::yield_now().await,
                Sent::Blocked => break,
            }
        }
        // Boxed, because most connections never need this future.
        Box::pin(self.flush_slowly(cancelled)).await
    }

    /// Sends the outbox to a peer that reads more slowly than the node sends. The rest of the answers
    /// counts in the memory budget.
    async fn flush_slowly(&mut self, cancelled: &mut Cancellation) -> Result<(), End> {
        let _held = self.bounds.memory.charge_answer(self.out.memory());
        self.settle();
        let mut reader = SlowReader::new(self.bounds.limits.frame, Instant::now(), self.out.unsent());
        loop {
            let mut stalled = false;
            tokio::select! {
                biased;
                ready = self.stream.writable() => ready?,
                () = &mut *cancelled => return Err(End::Refused("the node is stopping".to_owned())),
                () = tokio::time::sleep_until(reader.next_check().min(self.deadline())) => {
                    stalled = reader.has_stalled(Instant::now(), self.out.unsent());
                    self.offer_burden(Instant::now());
                    self.check_place(&Context::from_waker(Waker::noop()))?;
                }
            }
            let is_idle = Instant::now() >= self.deadline();
            if is_idle || stalled && self.out.memory() >= FLUSH_BYTES && self.bounds.memory.is_clogged() {
                return Err(End::Refused("the peer does not read its answers".to_owned()));
            }
            let unsent = self.out.unsent();
            loop {
                match self.out.try_send(&mut self.stream)? {
                    Sent::All => return Ok(()),
                    Sent::Step => tokio::task::yield_now().await,
                    Sent::Blocked => break,
                }
            }
            if self.out.unsent() < unsent {
                self.is_active();
            }
        }
    }

    /// Waits for bytes from the peer, for the answer of the first parked request, for memory, or for the timer.
    async fn wait(&mut self, mut idle: Pin<&mut Sleep>) -> Result<Wake, End> {
        poll_fn(|cx| {
            self.check_place(cx)?;
            if let Poll::Ready(wake) = self.poll_parked(cx) {
                return Poll::Ready(wake);
            }
            if let Some(lack) = self.frame_lacks {
                // The timer comes first, because a busy queue can wake this task again and again.
                if idle.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Ok(Wake::Timer));
                }
                // True if the connection was not in the queue, or was woken. It must try again, since
                // memory may have become free.
                if self.memory.stand(lack, cx) {
                    return Poll::Ready(Ok(Wake::Memory));
                }
            } else if self.has_room()
                && !self.is_half_closed
                && let Poll::Ready(read) = self.poll_read(cx)
            {
                return Poll::Ready(read.map_err(End::Io));
            }
            idle.as_mut().poll(cx).map(|()| Ok(Wake::Timer))
        })
        .await
    }

    /// Moves all ready answers from the front of the parked requests to the outbox. Answers that become ready
    /// together are sent with one write.
    fn poll_parked(&mut self, cx: &mut Context<'_>) -> Poll<Result<Wake, End>> {
        let mut wake = Poll::Pending;
        while self.out.len() < FLUSH_BYTES
            && let Some(Parked::Pending(answer, _)) = self.parked.front_mut()
        {
            match answer.as_mut().poll(cx) {
                Poll::Ready(Some(out)) => {
                    self.parked.pop_front();
                    self.is_held &= !self.parked.is_empty();
                    self.out.append(out);
                    self.take_ready();
                    wake = Poll::Ready(Ok(Wake::Ready));
                }
                Poll::Ready(None) => self.parked[0] = Parked::End(UNANSWERED.to_owned()),
                Poll::Pending => break,
            }
        }
        if wake.is_ready() {
            self.last_active = Instant::now();
        } else if let Some(Parked::End(reason)) = self.parked.front_mut() {
            return Poll::Ready(Err(End::Refused(std::mem::take(reason))));
        }
        wake
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Wake>> {
        // The buffer is taken only when there are bytes to read. So a connection that waits for
        // its next request holds none.
        if self.stream.poll_read_ready(cx)?.is_pending() {
            self.read.settle();
            if self.out.is_empty() {
                self.out.release();
            }
            return Poll::Pending;
        }
        if self.read.room().is_none() {
            self.memory.stand(Lack::Memory(self.read.wants()), cx);
            if !std::mem::replace(&mut self.is_starved, true) {
                // The wait begins now, and needs its timer.
                return Poll::Ready(Ok(Wake::Memory));
            }
        }
        // Try again: memory may have become free before the connection was in the queue.
        let Some(room) = self.read.room() else { return Poll::Pending };
        self.is_starved = false;
        self.memory.leave();
        // A buffer from the pool can be large. A muted connection reads so little that it gives the buffer back.
        let is_muted = self.service.muted_until(&self.session).is_some();
        let most = if is_muted { room.len().min(STASH_BYTES) } else { room.len() };
        let mut room = ReadBuf::new(&mut room[..most]);
        match Pin::new(&mut self.stream).poll_read(cx, &mut room) {
            Poll::Ready(Ok(())) => {
                let bytes = room.filled().len();
                self.read.filled(bytes);
                self.patience.received(bytes);
                self.pace.received(bytes);
                Poll::Ready(Ok(if bytes == 0 { Wake::EndOfStream } else { Wake::Read }))
            }
            Poll::Ready(Err(e)) => Poll::Ready(Err(e)),
            Poll::Pending => {
                self.read.settle();
                Poll::Pending
            }
        }
    }
}
