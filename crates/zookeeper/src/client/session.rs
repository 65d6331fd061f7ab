//! The task behind a client: it sends requests and pings, delivers responses and events, and reconnects.
//!
//! Invariant: the state changes before any request or watch fails, so a caller that sees the failure also
//! sees the new state.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::error::Error;
use super::handshake::{Connection, Stream};
use super::servers::{RECONNECT_BACKOFF_MIN, Servers};
use super::watches::{Watch, Watches};
use crate::jute::{Reader, Writer, take_frame};
use crate::request::{self, EVENT_XID, PING_XID};
use crate::tree::EventKind;

const SET_WATCHES_XID: i32 = -8;
const PING_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The free space in the buffer before each read.
const READ_SIZE: usize = 8 << 10;

/// The state of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// It is connected to a server.
    Connected,
    /// It has lost its connection, and is looking for a server.
    Connecting,
    /// All requests fail with this error. A client also assumes [`Error::SessionExpired`] when it has not
    /// heard from a server for 1.4 session timeouts. If the whole ensemble was down, another client can still
    /// resume that session.
    Ended(Error),
}

impl State {
    /// Whether this is the final state.
    pub fn has_ended(&self) -> bool {
        matches!(self, Self::Ended(_))
    }
}

/// A request, with the watch that it sets.
pub(super) struct Call {
    pub(super) opcode: i32,
    pub(super) record: Writer,
    pub(super) watch: Option<(String, Watch)>,
    pub(super) respond: oneshot::Sender<Result<Reader, Error>>,
}

pub(super) struct SessionTask {
    servers: Arc<Servers>,
    calls: mpsc::UnboundedReceiver<Call>,
    state: watch::Sender<State>,
    shares_zxids: Arc<AtomicBool>,
    watches: Watches,
    /// The requests without a response, with their xids. A server responds in order.
    in_flight: VecDeque<(i32, Call)>,
    last_xid: i32,
    /// The watches have reported all changes up to this transaction.
    last_zxid: i64,
    last_received: Instant,
}

impl SessionTask {
    pub(super) fn new(
        servers: Arc<Servers>,
        calls: mpsc::UnboundedReceiver<Call>,
        state: watch::Sender<State>,
        shares_zxids: Arc<AtomicBool>,
    ) -> Self {
        Self {
            servers,
            calls,
            state,
            shares_zxids,
            watches: Watches::default(),
            in_flight: VecDeque::new(),
            last_xid: 0,
            last_zxid: 0,
            last_received: Instant::now(),
        }
    }

    pub(super) async fn run(mut self, connection: Connection) {
        let Err(reason) = self.stay_connected(connection).await;
        self.state.send_replace(State::Ended(reason));
    }

    async fn stay_connected(&mut self, mut connection: Connection) -> Result<Infallible, Error> {
        loop {
            let Connection { stream, session } = connection;
            let connected_at = Instant::now();
            let Err(error) = self.serve(stream, session.timeout).await;
            tracing::debug!(target: "zookeeper_client", %error, "Session 0x{:x} is disconnected", session.id);
            if self.shares_zxids.load(Ordering::Relaxed) {
                self.servers.require_zxid(self.last_zxid);
            }
            if !matches!(error, Error::ConnectionLoss | Error::Malformed) {
                return Err(error);
            }
            self.state.send_replace(State::Connecting);
            for (_, call) in self.in_flight.drain(..) {
                let _ = call.respond.send(Err(Error::ConnectionLoss));
            }
            // A server that drops every connection after the handshake must not cause a busy loop.
            sleep_until(connected_at + RECONNECT_BACKOFF_MIN).await;
            let expiry = self.last_received + session.timeout * 7 / 5;
            let reconnected = timeout_at(expiry, self.servers.connect(Some(&session), self.last_zxid)).await;
            connection = reconnected.map_err(|_| Error::SessionExpired)??;
            self.state.send_replace(State::Connected);
        }
    }

    /// Uses one connection until it fails, or the session ends.
    async fn serve(
        &mut self,
        stream: Box<dyn Stream>,
        session_timeout: Duration,
    ) -> Result<Infallible, Error> {
        // This leaves most of the session timeout for finding another server.
        let read_timeout = session_timeout * 2 / 5;
        let ping_interval = PING_INTERVAL_MAX.min(read_timeout * 3 / 8);

        let (mut reader, mut writer) = tokio::io::split(stream);
        let mut received = BytesMut::new();
        let mut unsent = BytesMut::new();
        for (opcode, record) in self.watches.restore_requests(self.last_zxid) {
            append_request(&mut unsent, SET_WATCHES_XID, opcode, &record);
        }

        self.last_received = Instant::now();
        let mut next_ping = self.last_received + ping_interval;
        let mut is_closing = false;
        let mut is_flushed = true;

        loop {
            received.reserve(READ_SIZE);
            tokio::select! {
                biased;
                () = sleep_until(next_ping), if !is_closing => {
                    append_request(&mut unsent, PING_XID, request::PING, &Writer::new());
                    next_ping = Instant::now() + ping_interval;
                }
                read = reader.read_buf(&mut received) => {
                    read.ok().filter(|count| *count > 0).ok_or(Error::ConnectionLoss)?;
                    self.last_received = Instant::now();
                    while let Some(frame) = take_frame(&mut received, usize::MAX)? {
                        self.receive(Reader::new(frame))?;
                    }
                }
                () = sleep_until(self.last_received + read_timeout) => return Err(Error::ConnectionLoss),
                call = self.calls.recv(), if !is_closing => {
                    is_closing = call.is_none();
                    let call = call.unwrap_or_else(close_session);
                    // Negative xids are reserved.
                    self.last_xid = self.last_xid.checked_add(1).unwrap_or(1);
                    append_request(&mut unsent, self.last_xid, call.opcode, &call.record);
                    self.in_flight.push_back((self.last_xid, call));
                }
                flushed = write_or_flush(&mut writer, &mut unsent), if !unsent.is_empty() || !is_flushed => {
                    is_flushed = flushed.map_err(|_| Error::ConnectionLoss)?;
                }
            }
        }
    }

    fn receive(&mut self, mut frame: Reader) -> Result<(), Error> {
        let xid = frame.int()?;
        let zxid = frame.long()?;
        let result = Error::check(frame.int()?);
        if matches!(result, Err(Error::SessionExpired | Error::AuthFailed | Error::LoginRequired)) {
            return result;
        }

        match xid {
            PING_XID => {}
            // Without its watches, the client would miss changes unnoticed.
            SET_WATCHES_XID => result?,
            EVENT_XID => {
                let kind = frame.int()?;
                let _state = frame.int()?;
                let path = frame.string()?;
                if let (Some(kind), Some(path)) = (EventKind::from_code(kind), path) {
                    self.watches.fire(kind, &path, self.servers.chroot());
                }
            }
            _ => {
                let (_, call) =
                    self.in_flight.pop_front_if(|(sent, _)| *sent == xid).ok_or(Error::Malformed)?;
                if call.opcode == request::CLOSE_SESSION {
                    return Err(Error::ClientClosed);
                }

                self.last_zxid = self.last_zxid.max(zxid);
                if let Some((path, watch)) = call.watch {
                    self.watches.add(path, watch, result.clone());
                }
                // The caller may have stopped waiting.
                let _ = call.respond.send(result.map(|()| frame));
            }
        }

        Ok(())
    }
}

/// Writes some bytes. If there are none, sends what TLS has buffered, and returns true.
async fn write_or_flush(writer: &mut (impl AsyncWrite + Unpin), unsent: &mut BytesMut) -> io::Result<bool> {
    if unsent.is_empty() {
        writer.flush().await.map(|()| true)
    } else {
        writer.write_buf(unsent).await.map(|_| false)
    }
}

fn close_session() -> Call {
    Call { opcode: request::CLOSE_SESSION, record: Writer::new(), watch: None, respond: oneshot::channel().0 }
}

fn append_request(unsent: &mut BytesMut, xid: i32, opcode: i32, record: &Writer) {
    let mut header = Writer::new();
    header.count(8 + record.bytes().len()).int(xid).int(opcode);
    unsent.extend_from_slice(header.bytes());
    unsent.extend_from_slice(record.bytes());
}
