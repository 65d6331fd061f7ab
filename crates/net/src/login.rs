//! Authenticates a client with TLS and then SASL, before its connection is served.
//!
//! The SASL state machine is in [`security::sasl::server`]. This module does its I/O and timing.
//!
//! Invariants: authentication must finish within [`LOGIN_TIMEOUT`], with messages of at most
//! [`MAX_MESSAGE_BYTES`]. A failure is reported only after the configured delay, and nothing more is read
//! from that client.
//!
//! If sessions expire (`connections.max.reauth.ms`), the connection's service is wrapped in `Expiring`, which
//! requires the client to re-authenticate. Other connections do not pay for that check.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use protocol::Principal;
use protocol::frame::frame_size;
use protocol::versions::ApiKey;
use rustls::InvalidMessage;
use security::sasl::server::{Login, LoginContext, SaslRules, Session, Step};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use crate::client::nonce::nonce;
use crate::logging::pause::LogPause;
use crate::outbox::Outbox;
use crate::service::{ConnectionInfo, ConnectionSetup, RequestOutcome, RetainedMemory, Service};
use crate::tls::TlsListener;
use crate::transport::{Transport, wait_for_close};

/// The timeout for the TLS handshake and SASL authentication together.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest message before authentication, even if `sasl.server.max.receive.size` allows more. It keeps an
/// unauthenticated connection below 64 KiB in total.
const MAX_MESSAGE_BYTES: usize = 40 * 1024;

/// The TLS and SASL configuration of a listener. The default has neither.
#[derive(Clone, Debug, Default)]
pub struct Protection {
    /// TLS, with or without client certificates.
    pub tls: Option<Arc<TlsListener>>,
    /// The SASL configuration, if SASL is enabled.
    pub sasl: Option<SaslListener>,
}

/// The SASL configuration of a listener.
#[derive(Clone, Debug)]
pub struct SaslListener {
    /// The enabled mechanisms and their settings.
    pub rules: Arc<SaslRules>,
    /// `connection.failed.authentication.delay.ms`.
    pub failure_delay: Duration,
    /// `sasl.server.max.receive.size`.
    pub max_message_bytes: usize,
}

impl SaslListener {
    /// Returns the maximum frame size during authentication and re-authentication.
    fn frame_limit(&self) -> usize {
        self.max_message_bytes.min(MAX_MESSAGE_BYTES)
    }
}

/// Why a client was refused.
pub(crate) enum Rejected {
    /// Authentication failed or timed out.
    Unproven(String),
    /// The client does not use the listener's security protocol. Usually `security.protocol` is not set, and
    /// the client receives no error that explains the problem.
    OtherProtocol(String),
    /// The connection ended.
    Lost(io::Error),
}

impl Rejected {
    /// Logs a failed authentication in Apache Kafka's format. A client with the wrong protocol reconnects
    /// immediately, so those warnings are rate-limited for each listener.
    pub(crate) fn log(&self, info: &ConnectionInfo) {
        const LOG: &str = "org.apache.kafka.common.network.Selector";
        /// The rate limiter of each listener, keyed by port.
        static PAUSES: Mutex<BTreeMap<u16, LogPause>> = Mutex::new(BTreeMap::new());

        let line = |reason: &str| {
            format!("Failed authentication with /{} (listener={}) ({reason})", info.peer.ip(), info.listener)
        };
        match self {
            Self::Unproven(reason) => tracing::info!(target: LOG, "{}", line(reason)),
            Self::OtherProtocol(reason) => {
                let is_due = PAUSES
                    .lock()
                    .entry(info.local.port())
                    .or_insert(const { LogPause::new() })
                    .is_over(Instant::now());
                if is_due {
                    tracing::warn!(target: LOG, "{}", line(reason));
                }
            }
            Self::Lost(_) => {}
        }
    }
}

/// Returns whether a handshake failed because the client sent something other than TLS.
fn is_plain_text(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|error| error.downcast_ref()),
        Some(rustls::Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion
        ))
    )
}

impl From<io::Error> for Rejected {
    fn from(error: io::Error) -> Self {
        Self::Lost(error)
    }
}

/// A client that has not authenticated yet. One deadline covers both TLS and SASL.
pub(crate) struct PendingLogin<'a> {
    protection: &'a Protection,
    deadline: Instant,
}

impl<'a> PendingLogin<'a> {
    pub(crate) fn new(protection: &'a Protection) -> Self {
        Self { protection, deadline: Instant::now() + LOGIN_TIMEOUT }
    }

    /// Runs the TLS handshake if the listener uses TLS, and sets the principal from the client's certificate.
    pub(crate) async fn secure(
        &self,
        socket: TcpStream,
        info: &mut ConnectionInfo,
    ) -> Result<Transport, Rejected> {
        let Some(tls) = &self.protection.tls else { return Ok(Transport::Plain(socket)) };
        let accepted = timeout_at(self.deadline, tls.accept(socket)).await;
        let accepted = accepted.map_err(|_| Rejected::Unproven("SSL handshake timed out".to_owned()))?;

        let (stream, name) = accepted.map_err(|error| match error.kind() {
            _ if is_plain_text(&error) => Rejected::OtherProtocol(
                "SSL handshake failed: the client sent plaintext to a TLS listener. Check its security.protocol"
                    .to_owned(),
            ),
            io::ErrorKind::InvalidData | io::ErrorKind::Other => {
                Rejected::Unproven(format!("SSL handshake failed: {error}"))
            }
            _ => Rejected::Lost(error),
        })?;

        if let Some(name) = name {
            info.principal = Arc::new(Principal::user(name));
        }
        Ok(Transport::Tls(Box::new(stream)))
    }

    /// Authenticates the client if the listener uses SASL. ApiVersions requests are passed to the service.
    pub(crate) async fn log_in<S: ConnectionSetup>(
        &self,
        transport: &mut Transport,
        service: &S,
        state: &mut S::ConnectionState,
    ) -> Result<Option<Session>, Rejected> {
        let Some(sasl) = &self.protection.sasl else { return Ok(None) };
        let mut login = Login::new(sasl.rules.clone());
        let exchange =
            timeout_at(self.deadline, exchange(transport, (sasl, &mut login), service, state)).await;

        let (response, rejection) = match (exchange, login.rejection_reason()) {
            (Ok(Ok(Exchanged::LoggedIn(session))), _) => return Ok(Some(session)),
            (Ok(Ok(Exchanged::Rejected(response, rejection))), _) => (response, rejection),
            (Ok(Ok(Exchanged::Closed(reason))), _) => return Err(Rejected::OtherProtocol(reason)),
            // Some clients disconnect as soon as they learn that their token is invalid.
            (_, Some(reason)) => return Err(Rejected::Unproven(reason)),
            (Ok(Err(error)), None) => return Err(error.into()),
            (Err(_), None) => {
                return Err(Rejected::Unproven("the client did not authenticate in time".to_owned()));
            }
        };

        // Report the failure only after `connection.failed.authentication.delay.ms`.
        tokio::time::sleep(sasl.failure_delay).await;
        if let Some(response) = response {
            // Ignore a failed or timed-out send: a client that is not reading does not need the response.
            let _ = tokio::time::timeout(LOGIN_TIMEOUT, send(transport, &response)).await;
            wait_for_close(transport.socket()).await;
        }
        Err(rejection)
    }
}

enum Exchanged {
    LoggedIn(Session),
    Rejected(Option<Bytes>, Rejected),
    /// The client violated the SASL protocol. It is disconnected without a response or a delay.
    Closed(String),
}

async fn exchange<S: ConnectionSetup>(
    transport: &mut Transport,
    (sasl, login): (&SaslListener, &mut Login),
    service: &S,
    state: &mut S::ConnectionState,
) -> io::Result<Exchanged> {
    loop {
        let Some(mut frame) = receive(transport, sasl.frame_limit()).await? else {
            let reason = "invalid receive size before authentication";
            let rejection = match login.has_mechanism() {
                true => Rejected::Unproven(reason.to_owned()),
                false => Rejected::OtherProtocol(format!(
                    "{reason}: the client did not start a SASL handshake. Check its security.protocol"
                )),
            };
            return Ok(Exchanged::Rejected(None, rejection));
        };

        match step(login, service, &frame)? {
            Step::ServeApiVersions => {
                let Some(response) = call_service(service, state, &mut frame).await else {
                    return Err(io::Error::other("cannot respond to the ApiVersions request"));
                };
                // The error code follows the size and the correlation id.
                let error = response.get(8..10);
                login.api_versions_served(error == Some(&[0, 0]));
                transport.write_all(&response).await?;
                transport.flush().await?;
            }
            Step::Respond(response) => send(transport, &response).await?,
            Step::LoggedIn(response, session) => {
                send(transport, &response).await?;
                return Ok(Exchanged::LoggedIn(session));
            }
            Step::Rejected(response, reason) => {
                return Ok(Exchanged::Rejected(response, Rejected::Unproven(reason)));
            }
            Step::Closed(reason) => return Ok(Exchanged::Closed(reason)),
        }
    }
}

fn step<S: ConnectionSetup>(login: &mut Login, service: &S, frame: &[u8]) -> io::Result<Step> {
    let at = LoginContext { now_ms: crate::wall_ms(), nonce: &nonce()?, credentials: service.credentials() };
    Ok(login.step(frame, &at))
}

/// Passes a request to the service, and returns the response, including its size field.
async fn call_service<S: Service>(
    service: &S,
    state: &mut S::ConnectionState,
    frame: &mut [u8],
) -> Option<Vec<u8>> {
    loop {
        let mut out = Outbox::new();
        match service.call(state, frame, &mut out) {
            RequestOutcome::Responded => {}
            RequestOutcome::Pending(response) | RequestOutcome::Exclusive(response) => out = response.await?,
            RequestOutcome::Early(wait) => {
                wait.await;
                continue;
            }
            RequestOutcome::NoResponse | RequestOutcome::Last(_) | RequestOutcome::Close(_) => return None,
        }
        return Some(std::mem::take(out.buffer()));
    }
}

/// Reads one frame, or returns `None` if its size is out of range. Memory is allocated only as bytes arrive.
async fn receive(transport: &mut Transport, limit: usize) -> io::Result<Option<Vec<u8>>> {
    let mut size = [0; 4];
    transport.read_exact(&mut size).await?;
    let Ok(Some(size)) = frame_size(&size, limit) else { return Ok(None) };
    let mut frame = Vec::new();
    transport.take(size as u64).read_to_end(&mut frame).await?;
    if frame.len() < size { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(Some(frame)) }
}

/// Writes one frame.
async fn send(transport: &mut Transport, response: &[u8]) -> io::Result<()> {
    let size = i32::try_from(response.len()).map_err(io::Error::other)?;
    transport.write_all(&[&size.to_be_bytes(), response].concat()).await?;
    transport.flush().await
}

/// Wraps a service for clients whose sessions expire, and which must re-authenticate on the open connection
/// (KIP-368).
pub(crate) struct Expiring<S> {
    pub(crate) service: Arc<S>,
    pub(crate) sasl: SaslListener,
}

/// The state of a connection whose session expires.
pub(crate) struct ExpiringState<T> {
    pub(crate) state: T,
    pub(crate) session: Session,
    /// The re-authentication in progress, if any.
    pub(crate) login: Option<Login>,
}

impl<S: ConnectionSetup> Service for Expiring<S> {
    type ConnectionState = ExpiringState<S::ConnectionState>;

    fn call(&self, own: &mut Self::ConnectionState, frame: &mut [u8], out: &mut Outbox) -> RequestOutcome {
        if own.login.is_none() {
            // Wait out the throttle time first. A session that began now could expire while the connection is
            // muted.
            if let Some(until) = self.service.muted_until(&own.state) {
                return RequestOutcome::Early(Box::pin(tokio::time::sleep_until(until)));
            }

            let now_ms = crate::wall_ms();
            if frame.starts_with(&ApiKey::SASL_HANDSHAKE.to_be_bytes()) {
                own.login = Login::again(&self.sasl.rules, &mut own.session, now_ms);
            }
            if own.login.is_none() {
                return match own.session.is_over(now_ms) {
                    true => RequestOutcome::Close("the SASL session has expired".to_owned()),
                    false => self.service.call(&mut own.state, frame, out),
                };
            }
        }

        // The frame is part of a re-authentication.
        let Some(login) = &mut own.login else { return RequestOutcome::Close("no login".to_owned()) };
        let next = match frame.len() > self.sasl.frame_limit() {
            true => Ok(Step::Rejected(None, "invalid receive size during re-authentication".to_owned())),
            false => step(login, &*self.service, frame),
        };
        match next {
            Ok(Step::Respond(response)) => {
                put(&response, out);
                RequestOutcome::Responded
            }
            Ok(Step::LoggedIn(response, session)) => {
                self.service.logged_in(&mut own.state, &session.principal);
                (own.session, own.login) = (session, None);
                put(&response, out);
                RequestOutcome::Responded
            }
            Ok(Step::Rejected(response, reason)) => {
                let delay = self.sasl.failure_delay;
                RequestOutcome::Last(Box::pin(async move {
                    tokio::time::sleep(delay).await;
                    tracing::info!("Failed re-authentication ({reason})");
                    let mut out = Outbox::new();
                    put(&response?, &mut out);
                    Some(out)
                }))
            }
            Ok(Step::ServeApiVersions) => RequestOutcome::Close("unexpected ApiVersions".to_owned()),
            Ok(Step::Closed(reason)) => RequestOutcome::Close(reason),
            Err(error) => RequestOutcome::Close(error.to_string()),
        }
    }

    fn may_overtake(&self, frame: &[u8]) -> bool {
        self.service.may_overtake(frame)
    }

    fn retained(&self, own: &mut Self::ConnectionState) -> RetainedMemory {
        self.service.retained(&mut own.state)
    }

    fn closes_with_reset(&self, own: &Self::ConnectionState) -> bool {
        self.service.closes_with_reset(&own.state)
    }

    fn is_turn_over(&self, own: &Self::ConnectionState) -> bool {
        self.service.is_turn_over(&own.state)
    }

    fn muted_until(&self, own: &Self::ConnectionState) -> Option<tokio::time::Instant> {
        self.service.muted_until(&own.state)
    }

    fn turn_ended(&self, own: &mut Self::ConnectionState) {
        self.service.turn_ended(&mut own.state);
    }

    fn peer_closed(&self, own: &Self::ConnectionState) {
        self.service.peer_closed(&own.state);
    }

    fn sent(&self, labels: &[i16], took: Duration) {
        self.service.sent(labels, took);
    }
}

fn put(response: &[u8], out: &mut Outbox) {
    let mark = out.begin_frame();
    out.buffer().extend_from_slice(response);
    out.end_frame(mark);
}
