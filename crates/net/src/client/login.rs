//! TLS and SASL authentication of outgoing connections.
//!
//! If the server limits the session lifetime, the connection re-authenticates between two requests, before
//! the session expires (KIP-368).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use protocol::request::parse_response_header;
use protocol::{Encodable, ErrorCode, Request, StrBytes, guard};
use security::jaas::{self, JaasEntry};
use security::sasl::Mechanism;
use security::sasl::client::ClientLogin;
use text::secrets::shown_value;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::issued::{TokenCallback, TokenIssuer};
use super::nonce::nonce;
use super::outgoing::Frame;
use super::{Awaited, ClientError, ClientLimits, Outgoing, Queued, RequestWriter, Waiting};
use crate::logging::pause::LogPause;
#[cfg(feature = "tls")]
use crate::tls::{TlsClient, TlsSettings, cause::OutOfDate};
use crate::transport::Transport;
use crate::{Lookup, wall_ms};

/// SaslHandshake v1 selects SaslAuthenticate requests, and SaslAuthenticate v1 returns the session lifetime.
const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 1;
/// The maximum size of a response during authentication.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;
/// The first bytes of a TLS alert record: its content type and the major protocol version.
const TLS_ALERT: [u8; 2] = [21, 3];
/// The fraction of the session lifetime after which the connection re-authenticates. Java clients choose
/// between 85 and 95 %.
const RENEWAL: f64 = 0.85;

/// Takes the place of the real type in a build without TLS. No value of it can exist.
#[cfg(not(feature = "tls"))]
#[derive(Debug)]
pub enum TlsClient {}

/// The security settings that an application supplies in code, because no property can hold them.
#[derive(Clone, Default)]
pub struct Supplied {
    /// The source of OAUTHBEARER tokens.
    pub token: Option<TokenCallback>,
    /// The crypto provider for connections to brokers.
    #[cfg(feature = "tls")]
    pub crypto_provider: Option<Arc<rustls::crypto::CryptoProvider>>,
    /// Stores that are already loaded, and take the place of those in the properties.
    #[cfg(feature = "tls")]
    pub tls: Option<TlsClient>,
}

/// The TLS and SASL configuration of outgoing connections. `Debug` shows no secret.
#[derive(Clone, Debug, Default)]
pub struct ClientSecurity {
    tls: Option<Arc<TlsClient>>,
    /// The SASL credentials, or the reason why they are unusable.
    sasl: Option<Arc<Result<Login, String>>>,
    /// Rate-limits the warnings about failed authentication.
    warned: Arc<LogPause>,
}

impl ClientSecurity {
    /// Combines TLS and SASL, each optional. If `sasl` is an error, every connection fails with that error.
    pub fn new(tls: Option<TlsClient>, sasl: Option<Result<Login, String>>) -> Self {
        Self { tls: tls.map(Arc::new), sasl: sasl.map(Arc::new), warned: Arc::default() }
    }

    /// Returns the TLS configuration, if TLS is enabled.
    pub fn tls(&self) -> Option<&TlsClient> {
        self.tls.as_deref()
    }

    /// Returns whether SASL is enabled.
    pub fn has_sasl(&self) -> bool {
        self.sasl.is_some()
    }

    /// Returns the principal that this side authenticates as, or `None` if the peer derives it from a
    /// certificate or a token.
    pub fn principal(&self) -> Option<String> {
        match self.sasl.as_deref() {
            Some(Ok(Login::Known(login))) => login.user().map(|user| format!("User:{user}")),
            Some(_) => None,
            None => self.tls.is_none().then(|| protocol::Principal::anonymous().to_string()),
        }
    }

    /// Reads `security.protocol`, `sasl.mechanism`, `sasl.jaas.config` and the `ssl.*` properties. The
    /// default protocol is `PLAINTEXT`.
    ///
    /// # Errors
    ///
    /// A property is missing or invalid, or a keystore or truststore is unusable. The message names the
    /// property and contains no secret.
    pub fn read(get: Lookup<'_>) -> Result<Self, String> {
        Self::read_with(get, &Supplied::default())
    }

    /// Like [`ClientSecurity::read`], with settings from the application's code.
    ///
    /// # Errors
    ///
    /// The same as for [`ClientSecurity::read`].
    pub fn read_with(get: Lookup<'_>, supplied: &Supplied) -> Result<Self, String> {
        let protocol = get("security.protocol").unwrap_or_default().trim().to_uppercase();
        let (has_tls, has_sasl) = match protocol.as_str() {
            "" | "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            other => return Err(format!("security.protocol: {} is unknown", shown_value("", other))),
        };
        let tls = has_tls.then(|| read_tls(get, supplied)).transpose()?;
        let sasl = has_sasl.then(|| read_login(get, supplied)).transpose()?;
        Ok(Self::new(tls, sasl.map(Ok)))
    }
}

impl ClientSecurity {
    /// See [`ClientLogin::with_java_password`].
    pub(super) fn with_java_password(&self) -> Option<Self> {
        let Ok(Login::Known(login)) = self.sasl.as_deref()? else { return None };
        Some(Self { sasl: Some(Arc::new(Ok(Login::Known(login.with_java_password()?)))), ..self.clone() })
    }

    /// Logs an authentication failure. This is rate-limited, because callers often reconnect immediately.
    pub(super) fn warn(&self, host: &str, port: u16, error: &ClientError) {
        if matches!(error, ClientError::Authentication(_) | ClientError::Tls(_))
            && self.warned.is_over(Instant::now())
        {
            tracing::warn!("Connection to {host}:{port} failed authentication due to: {error}");
        }
    }
}

/// The SASL credentials of this side.
#[derive(Debug)]
pub enum Login {
    /// Credentials that are given in the configuration.
    Known(ClientLogin),
    /// OAUTHBEARER tokens from a file or a token endpoint.
    Issued(Box<TokenIssuer>),
}

impl Login {
    /// Reads the options of a login module, and the `sasl.oauthbearer.*` and `sasl.login.*` properties.
    ///
    /// # Errors
    ///
    /// A property or an option is missing or invalid. The message contains no secret.
    pub fn read(mechanism: Mechanism, entry: &JaasEntry, get: Lookup<'_>) -> Result<Self, String> {
        let issuer = match mechanism {
            Mechanism::OauthBearer => TokenIssuer::read(entry, get)?,
            _ => None,
        };
        issuer.map_or_else(
            || ClientLogin::of(mechanism, entry).map(Self::Known).map_err(|error| error.to_string()),
            |one| Ok(Self::Issued(Box::new(one))),
        )
    }
}

#[cfg(feature = "tls")]
fn read_tls(get: Lookup<'_>, supplied: &Supplied) -> Result<TlsClient, String> {
    if let Some(loaded) = &supplied.tls {
        return Ok(loaded.clone());
    }
    TlsClient::new(&TlsSettings::read(get)?.allowing_pipes().with_provider(supplied.crypto_provider.clone()))
}

#[cfg(not(feature = "tls"))]
fn read_tls(_: Lookup<'_>, _: &Supplied) -> Result<TlsClient, String> {
    Err("security.protocol: SSL and SASL_SSL need the cargo feature `tls` of minikafka-client".to_owned())
}

fn read_login(get: Lookup<'_>, supplied: &Supplied) -> Result<Login, String> {
    if let Some(callback) = &supplied.token {
        return match get("sasl.mechanism").filter(|name| name.trim() != Mechanism::OauthBearer.name()) {
            Some(name) => Err(format!("sasl.mechanism: a token callback needs OAUTHBEARER, not {name}")),
            None => Ok(Login::Issued(Box::new(TokenIssuer::with_callback(callback.clone(), get)?))),
        };
    }

    let name = get("sasl.mechanism").unwrap_or_else(|| "GSSAPI".to_owned());
    let mechanism = Mechanism::from_name(name.trim()).ok_or_else(|| {
        let name = shown_value("", &name);
        format!(
            "sasl.mechanism: {name} is not supported. The supported mechanisms are PLAIN, SCRAM-SHA-256, \
             SCRAM-SHA-512 and OAUTHBEARER"
        )
    })?;

    let Some(text) = get("sasl.jaas.config") else { return login_without_jaas(mechanism, get) };
    if get("sasl.username").is_some() {
        return Err("sasl.jaas.config and sasl.username are both set".to_owned());
    }
    let entry = jaas::parse_entry(&text).map_err(|error| format!("sasl.jaas.config: {error}"))?;
    Login::read(mechanism, &entry, get).map_err(|error| format!("sasl.jaas.config: {error}"))
}

/// Reads the credentials as librdkafka takes them: a user name and a password, or a token endpoint.
fn login_without_jaas(mechanism: Mechanism, get: Lookup<'_>) -> Result<Login, String> {
    let mut entry = JaasEntry {
        module: mechanism.login_module().to_owned(),
        flag: "required",
        options: Default::default(),
    };
    let missing = || "sasl.jaas.config is needed for SASL".to_owned();
    if mechanism == Mechanism::OauthBearer {
        return Ok(Login::Issued(Box::new(TokenIssuer::read(&entry, get)?.ok_or_else(missing)?)));
    }

    let set = |key| get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
    let (user, password) = match (set("sasl.username"), set("sasl.password")) {
        (Some(user), Some(password)) => (user, password),
        (None, None) => return Err(missing()),
        _ => return Err("sasl.username and sasl.password must be set together".to_owned()),
    };
    entry.options.extend([("username".to_owned(), user), ("password".to_owned(), password)]);
    Login::read(mechanism, &entry, get)
}

/// When to re-authenticate, or `None` if the session does not expire.
pub(super) struct SessionEnd(pub(super) Option<Instant>);

impl SessionEnd {
    fn after(lifetime_ms: i64) -> Self {
        let lifetime = u64::try_from(lifetime_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        Self(lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime.mul_f64(RENEWAL))))
    }

    /// Returns whether it is time to re-authenticate.
    pub(super) fn is_near(&self) -> bool {
        self.0.is_some_and(|renewal| Instant::now() >= renewal)
    }
}

/// Runs the TLS handshake and SASL authentication on a new connection, as configured.
pub(super) async fn secure(
    socket: TcpStream,
    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "only TLS checks the name"))]
    host: &str,
    limits: &ClientLimits,
) -> Result<(Transport, SessionEnd), ClientError> {
    let ClientSecurity { tls, sasl, .. } = &limits.security;
    let mut transport = match tls {
        None => Transport::Plain(socket),
        #[cfg(not(feature = "tls"))]
        Some(tls) => match **tls {},
        #[cfg(feature = "tls")]
        Some(tls) => {
            let handshake = async { tls.handshake(host, socket).await.map_err(|error| lost(&error)) };
            Transport::Tls(Box::new(within(limits.connect_timeout, handshake).await?))
        }
    };

    let end = match sasl {
        None => SessionEnd(None),
        Some(sasl) => log_in(sasl, &limits.client_id, &mut transport, limits.connect_timeout).await?,
    };
    Ok((transport, end))
}

/// Limits one step of a connection's setup.
pub(super) async fn within<T>(
    timeout: Duration,
    step: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    tokio::time::timeout(timeout, step).await.unwrap_or(Err(ClientError::TimedOut))
}

/// Classifies the error that ended a connection. With TLS 1.3, a client learns only after the handshake that
/// the server has rejected it.
pub(super) fn lost(error: &io::Error) -> ClientError {
    match error.get_ref() {
        #[cfg(feature = "tls")]
        Some(inner) if inner.is::<rustls::Error>() || inner.is::<OutOfDate>() => {
            ClientError::Tls(inner.to_string())
        }
        Some(inner) if inner.is::<ListenerHasTls>() => ClientError::Tls(inner.to_string()),
        _ => ClientError::Disconnected,
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the listener uses TLS, but this client sends plaintext. Set security.protocol=SSL or SASL_SSL")]
struct ListenerHasTls;

/// Fails if the peer's first bytes are a TLS alert, which is how a TLS listener responds to plaintext. A real
/// first response cannot start with these bytes, because they would give a frame size of 352 MB.
pub(super) fn expect_no_tls(first: &[u8]) -> io::Result<()> {
    if first.starts_with(&TLS_ALERT) { Err(io::Error::other(ListenerHasTls)) } else { Ok(()) }
}

/// Sends a SASL request, and waits for the response.
trait Caller {
    /// Sends `request`, and returns the body of its response.
    fn call(&mut self, request: Outgoing) -> impl Future<Output = Result<Bytes, ClientError>> + Send;
}

/// Initial authentication, while no other request uses the connection.
impl Caller for Transport {
    async fn call(&mut self, request: Outgoing) -> Result<Bytes, ClientError> {
        let (key, version) = (request.key, request.version);
        let frame = request.finish().ok_or(ClientError::Disconnected)?;
        let response = round_trip(self, frame).await.map_err(|error| lost(&error))?;
        let header = parse_response_header(key, version, &response);
        let (_, start) = header.map_err(|error| ClientError::Malformed { key, reason: error.to_string() })?;
        Ok(response.slice(start..))
    }
}

async fn round_trip(transport: &mut Transport, frame: Frame) -> io::Result<Bytes> {
    transport.write_all_buf(&mut frame.numbered(0)).await?;
    transport.flush().await?;

    let size = transport.read_i32().await?;
    expect_no_tls(&size.to_be_bytes())?;
    let size = usize::try_from(size).ok().filter(|size| *size <= MAX_RESPONSE_BYTES);
    let size = size.ok_or_else(|| io::Error::other("invalid answer"))?;
    let mut response = Vec::new();
    transport.take(size as u64).read_to_end(&mut response).await?;
    if response.len() < size { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(response.into()) }
}

/// Re-authentication on a connection in use. The responses to earlier requests arrive first.
impl<W: AsyncWrite + Unpin + Send> Caller for RequestWriter<'_, W> {
    async fn call(&mut self, request: Outgoing) -> Result<Bytes, ClientError> {
        let (key, version) = (request.key, request.version);
        let (reply, response) = oneshot::channel();
        let frame = request.finish().ok_or(ClientError::Disconnected)?;
        let queued =
            Queued { frame, awaited: Awaited::Response(Waiting { key, version, deadline: None, reply }) };
        self.send(queued).await.map_err(|_| ClientError::Disconnected)?;
        response.await.unwrap_or(Err(ClientError::Disconnected))
    }
}

/// `timeout` limits each request, including that for a token.
async fn log_in(
    login: &Result<Login, String>,
    client_id: &str,
    caller: &mut impl Caller,
    timeout: Duration,
) -> Result<SessionEnd, ClientError> {
    let issued;
    let login = match login {
        Ok(Login::Known(login)) => login,
        Ok(Login::Issued(issuer)) => {
            issued =
                within(timeout, async { issuer.login().await.map_err(ClientError::Authentication) }).await?;
            &issued
        }
        Err(reason) => return Err(ClientError::Authentication(reason.clone())),
    };

    // Agree on the mechanism.
    let mechanism = login.mechanism();
    let handshake =
        SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(mechanism.name()));
    let response = within(timeout, request(caller, client_id, HANDSHAKE_VERSION, &handshake)).await?;
    if response.error_code == ErrorCode::ILLEGAL_SASL_STATE.code() {
        let reason = "the listener has no SASL. Set security.protocol=PLAINTEXT or SSL";
        return Err(ClientError::Authentication(reason.to_owned()));
    }
    if response.error_code != 0 {
        let there: Vec<&str> = response.mechanisms.iter().map(|name| &**name).collect();
        let reason = format!(
            "the server does not enable the SASL mechanism {mechanism}. Enabled mechanisms: {}",
            there.join(", ")
        );
        return Err(ClientError::Authentication(reason));
    }

    // Exchange SaslAuthenticate messages until the mechanism has nothing more to send.
    let nonce = nonce().map_err(|error| ClientError::Authentication(error.to_string()))?;
    let (mut exchange, first) = login.begin(&nonce, wall_ms());
    let mut message = Some(first);
    let mut lifetime_ms = 0;
    while let Some(bytes) = message {
        let authenticate = SaslAuthenticateRequest::default().with_auth_bytes(bytes.into());
        let response =
            within(timeout, request(caller, client_id, AUTHENTICATE_VERSION, &authenticate)).await?;
        if response.error_code != 0 {
            let reason = response.error_message.as_deref().unwrap_or(ErrorCode(response.error_code).name());
            return Err(ClientError::Authentication(reason.to_owned()));
        }
        lifetime_ms = response.session_lifetime_ms;
        message = exchange.respond(&response.auth_bytes).map_err(ClientError::Authentication)?;
    }
    Ok(SessionEnd::after(lifetime_ms))
}

async fn request<Q: Request + Encodable>(
    caller: &mut impl Caller,
    client_id: &str,
    version: i16,
    request: &Q,
) -> Result<Q::Response, ClientError> {
    let malformed = |reason: String| ClientError::Malformed { key: Q::KEY, reason };
    let mut outgoing = Outgoing::new(Q::KEY, version, client_id);
    request.encode(outgoing.out(), version).map_err(|error| malformed(error.to_string()))?;
    let response = caller.call(outgoing).await?;
    guard::decode_response::<Q>(version, response).map_err(|error| malformed(error.to_string()))
}

/// Re-authenticates an open connection.
pub(super) async fn reauthenticate<W: AsyncWrite + Unpin + Send>(
    writer: &mut RequestWriter<'_, W>,
    limits: &ClientLimits,
) -> io::Result<SessionEnd> {
    let Some(sasl) = &limits.security.sasl else { return Ok(SessionEnd(None)) };
    // The request that is waiting to be sent has the timeout.
    log_in(sasl, &limits.client_id, writer, Duration::MAX)
        .await
        .map_err(|error| io::Error::other(error.to_string()))
}
