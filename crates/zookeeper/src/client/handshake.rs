//! The steps on a new connection, before it carries the requests of a session: TLS, the session, and the SASL
//! login.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use net::dev::links::Link;
use security::sasl::digest_md5::Credentials;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::error::Error;
use super::security::Tls;
use crate::jute::{Malformed, Reader, Writer};
use crate::request::{self, Connect};

/// How long a connection may take. The system repeats a lost attempt with growing pauses, so a new one is
/// faster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A longer response to the request for a session does not come from ZooKeeper.
const SESSION_MAX_BYTES: u32 = 256;
/// The other responses here have a SASL token, a path or a `Stat`.
const RESPONSE_MAX_BYTES: u32 = 64 * 1024;
/// The service and the host name that all ZooKeeper servers have in DIGEST-MD5.
const DIGEST_URI: &str = "zookeeper/zk-sasl-md5";

/// A socket, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A session that a server has granted.
#[derive(Clone)]
pub struct Session {
    /// The id, which is also the `ephemeral_owner` of its znodes.
    pub id: i64,
    /// The negotiated timeout.
    pub timeout: Duration,
    pub(super) password: Bytes,
}

/// A connection with a session.
pub(super) struct Connection {
    pub(super) stream: Box<dyn Stream>,
    pub(super) session: Session,
}

/// The outcome of a SASL login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    Accepted,
    /// The server has not checked the password. The connection stays open, and is anonymous.
    Ignored,
    /// The server closes the connection.
    Rejected,
}

impl Connection {
    /// Connects, and opens or resumes a session. A session timeout of zero means that the session has
    /// expired. An error of the kind `InvalidData` means that TLS has failed.
    pub(super) async fn open(
        (host, address): (&str, SocketAddr),
        tls: Option<&Tls>,
        request: &Connect,
    ) -> io::Result<Self> {
        let socket = within(CONNECT_TIMEOUT, net::tcp::connect_to(address)).await?;
        // The server that is built into `dev` asks at the first request which node has connected.
        let _link = Link::of(&socket);

        let mut stream: Box<dyn Stream> = match tls {
            Some(tls) => {
                let closed = |error| explain_close(error, "Is this its secureClientPort?");
                Box::new(tls.reloaded().connect(host, socket).await.map_err(closed)?)
            }
            None => Box::new(socket),
        };

        let session = request_session(&mut *stream, request).await.map_err(|error| {
            let mismatch = if tls.is_some() { "rejects the client's certificate" } else { "expects TLS" };
            let causes = format!(
                "A server does that if it has no quorum, has too many clients, {mismatch}, or has lost its data and \
                 is behind zxid 0x{:x}, which this node has seen",
                request.last_zxid
            );
            explain_close(error, &causes)
        })?;
        Ok(Self { stream, session })
    }

    /// Logs in with DIGEST-MD5.
    pub(super) async fn log_in(&mut self, credentials: &Credentials) -> io::Result<Login> {
        let challenge = match self.send_token(b"").await? {
            Ok(challenge) => challenge,
            Err(outcome) => return Ok(outcome),
        };

        let mut nonce = [0; 16];
        getrandom::fill(&mut nonce).map_err(io::Error::other)?;
        let Some(response) = credentials.respond(&challenge, DIGEST_URI, &nonce) else {
            return Ok(Login::Ignored);
        };

        match self.send_token(response.message.as_bytes()).await? {
            Ok(proof) if response.is_confirmed_by(&proof) => Ok(Login::Accepted),
            Ok(_) => Err(io::Error::other("it has accepted the login without knowing the password")),
            Err(outcome) => Ok(outcome),
        }
    }

    /// Returns the server's next token, or the outcome of the login if there is none.
    async fn send_token(&mut self, token: &[u8]) -> io::Result<Result<Bytes, Login>> {
        let response = self.call(request::SASL, Writer::new().buffer(Some(token))).await?;
        match response.and_then(|mut response| Ok(response.buffer()?)) {
            Ok(token) => Ok(token.ok_or(Login::Ignored)),
            Err(Error::AuthFailed | Error::LoginRequired) => Ok(Err(Login::Rejected)),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Sends one request, and waits for its response. No watch may be set on the connection.
    pub(super) async fn call(&mut self, opcode: i32, record: &Writer) -> io::Result<Result<Reader, Error>> {
        let mut frame = Writer::new();
        frame.count(8 + record.bytes().len()).int(1).int(opcode).raw(record.bytes());
        let mut response = exchange(&mut *self.stream, frame.bytes(), RESPONSE_MAX_BYTES).await?;

        let mut read_header = || {
            let _xid = response.int()?;
            let _zxid = response.long()?;
            Error::check(response.int()?)
        };
        Ok(read_header().map(|()| response))
    }
}

async fn request_session(stream: &mut dyn Stream, request: &Connect) -> io::Result<Session> {
    let mut response = exchange(stream, &request.encode(), SESSION_MAX_BYTES).await?;
    let mut decode = || -> Result<Session, Malformed> {
        let _protocol_version = response.int()?;
        let timeout = Duration::from_millis(response.int()?.try_into().unwrap_or(0));
        Ok(Session { timeout, id: response.long()?, password: response.buffer()?.unwrap_or_default() })
    };
    decode().map_err(|_| not_zookeeper())
}

async fn exchange(stream: &mut dyn Stream, frame: &[u8], max_bytes: u32) -> io::Result<Reader> {
    stream.write_all(frame).await?;
    stream.flush().await?;

    let length = stream.read_u32().await?;
    if length > max_bytes {
        return Err(not_zookeeper());
    }
    let mut response = vec![0; length as usize];
    stream.read_exact(&mut response).await?;
    Ok(Reader::new(response.into()))
}

fn not_zookeeper() -> io::Error {
    io::Error::other("it does not speak the protocol of ZooKeeper, or expects TLS")
}

/// A server gives no reason when it closes a connection, so this adds the likely ones.
fn explain_close(error: io::Error, causes: &str) -> io::Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
            io::Error::other(format!("it closed the connection. {causes}"))
        }
        _ => error,
    }
}

pub(super) async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no response within {limit:?}"));
    timeout(limit, work).await.map_err(late)?
}
