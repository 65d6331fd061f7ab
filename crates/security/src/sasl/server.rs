//! The server side of SASL authentication: which requests an unauthenticated client may send, and their
//! responses.
//!
//! ```text
//!   First ──ApiVersions──▶ Versions          (after an error response, the state stays First)
//!     │                       │
//!     └────SaslHandshake──────┴──▶ Exchange ──SaslAuthenticate, or bare tokens after version 0──▶ logged in
//! ```
//!
//! Re-authentication on an open connection uses the same states ([`Login::again`], KIP-368).
//!
//! Invariants:
//! - Only ApiVersions, SaslHandshake and SaslAuthenticate are served before the exchange is complete.
//! - An unknown user gets the same error message as a wrong password. With SCRAM, however, the error comes
//!   one round trip earlier.
//! - After a step has rejected the client, the caller closes the connection and runs no further step.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use protocol::api_versions::put_api_versions_error;
use protocol::messages::{
    BrokerId, MetadataResponse, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use protocol::records::UserScramCredentialRecord;
use protocol::request::{HeaderView, put_response_header};
use protocol::scram::{ScramMechanism, TokenLogin};
use protocol::versions::ApiKey;
use protocol::{Encodable, ErrorCode, Principal, StrBytes, guard};

use super::bearer::{self, BadToken};
use super::{AuthFailure, BearerRules, Mechanism, PlainUsers, Proof, Reply, plain, scram};

/// The minimum time between the starts of two re-authentications on one connection.
const MIN_REAUTHENTICATION_INTERVAL_MS: i64 = 1_000;

/// The SASL configuration of a listener.
#[derive(Clone, Debug)]
pub struct SaslRules {
    /// The mechanisms of `sasl.enabled.mechanisms`, in the configured order.
    pub offers: Vec<Offer>,
}

/// A mechanism that a listener has enabled.
#[derive(Clone, Debug)]
pub struct Offer {
    /// The mechanism and its configuration.
    pub mechanism: ServerMechanism,
    /// `connections.max.reauth.ms`: the time after which a client must re-authenticate.
    pub max_session_ms: Option<i64>,
}

/// A mechanism, with the configuration that the server needs for it.
#[derive(Clone, Debug)]
pub enum ServerMechanism {
    /// PLAIN.
    Plain(PlainUsers),
    /// SCRAM. The credentials are in the metadata of the cluster.
    Scram(ScramMechanism),
    /// OAUTHBEARER.
    OauthBearer(BearerRules),
}

impl ServerMechanism {
    /// The mechanism.
    pub fn mechanism(&self) -> Mechanism {
        match self {
            Self::Plain(_) => Mechanism::Plain,
            Self::Scram(mechanism) => Mechanism::Scram(*mechanism),
            Self::OauthBearer(_) => Mechanism::OauthBearer,
        }
    }
}

/// The credentials in the metadata of the cluster.
pub trait Credentials: Send + Sync {
    /// The SCRAM credential of a user.
    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<Arc<UserScramCredentialRecord>>;

    /// The delegation token with this id, and the SCRAM credential for logging in with it. The default
    /// implementation has no tokens.
    fn token(&self, _mechanism: ScramMechanism, _id: &str) -> Option<TokenLogin> {
        None
    }
}

/// The inputs of [`Login::step`], apart from the client's frame.
pub struct LoginContext<'a> {
    /// Milliseconds since 1970.
    pub now_ms: i64,
    /// The server's nonce. It must be unpredictable, printable, and free of commas.
    pub nonce: &'a str,
    /// The credentials.
    pub credentials: &'a dyn Credentials,
}

/// The action that the caller must take after a frame from the client. The responses do not include the
/// frame's size prefix.
#[derive(Debug)]
pub enum Step {
    /// Let the service respond to this ApiVersions request, and then call [`Login::api_versions_served`].
    ServeApiVersions,
    /// Send this response.
    Respond(Bytes),
    /// Send this response. The client is now authenticated.
    LoggedIn(Bytes, Session),
    /// Wait for `connection.failed.authentication.delay.ms`, send the response if there is one, and close the
    /// connection. The string is the reason for the log.
    Rejected(Option<Bytes>, String),
    /// Close the connection at once. The string is the reason for the log.
    Closed(String),
}

/// The session of an authenticated client.
#[derive(Clone, Debug, PartialEq)]
pub struct Session {
    /// The client's principal.
    pub principal: Arc<Principal>,
    /// The time by which the client must re-authenticate, in milliseconds since 1970.
    pub ends_ms: Option<i64>,
    mechanism: Mechanism,
    /// When the latest re-authentication began.
    again_ms: Option<i64>,
}

impl Session {
    /// Whether the session has expired.
    pub fn is_over(&self, now_ms: i64) -> bool {
        self.ends_ms.is_some_and(|ends| now_ms >= ends)
    }
}

/// An authentication in progress.
#[derive(Debug)]
pub struct Login {
    rules: Arc<SaslRules>,
    state: State,
    /// The previous session, if this is a re-authentication.
    before: Option<Session>,
}

#[derive(Debug)]
enum State {
    First,
    Versions,
    Exchange(Exchange),
    /// The client has chosen a different mechanism for its re-authentication. Its next request is rejected.
    OtherMechanism,
}

/// The SASL exchange that follows the handshake.
#[derive(Debug)]
struct Exchange {
    /// The index of the chosen mechanism in [`SaslRules::offers`].
    offer: usize,
    /// Whether the client sends raw SASL messages without a Kafka header, as it does after SaslHandshake
    /// version 0.
    is_bare: bool,
    progress: Progress,
}

#[derive(Debug)]
enum Progress {
    Begun,
    Scram(scram::ServerExchange),
    /// The server has sent a challenge that says why the token was rejected. The client's next message gets
    /// the same text as an error.
    BadToken(BadToken),
}

impl Login {
    /// Begins the authentication of a new connection.
    pub fn new(rules: Arc<SaslRules>) -> Self {
        Self { rules, state: State::First, before: None }
    }

    /// Begins a re-authentication, after a SaslHandshake on an authenticated connection. Returns `None` if
    /// the session never expires, or if the previous re-authentication was too recent. In that case, the
    /// caller must treat the SaslHandshake as illegal.
    pub fn again(rules: &Arc<SaslRules>, session: &mut Session, now_ms: i64) -> Option<Self> {
        let is_too_early =
            session.again_ms.is_some_and(|before| now_ms - before < MIN_REAUTHENTICATION_INTERVAL_MS);
        if session.ends_ms.is_none() || is_too_early {
            return None;
        }
        session.again_ms = Some(now_ms);
        Some(Self { rules: rules.clone(), state: State::First, before: Some(session.clone()) })
    }

    /// Records the outcome of an ApiVersions request. After an error, the client may send another one.
    pub fn api_versions_served(&mut self, succeeded: bool) {
        if succeeded {
            self.state = State::Versions;
        }
    }

    /// Whether the client has chosen a mechanism.
    pub fn has_mechanism(&self) -> bool {
        !matches!(self.state, State::First | State::Versions)
    }

    /// Why the client's OAUTHBEARER token was rejected, for the log. Available from the moment of the
    /// rejection, which is one round trip before the exchange fails.
    pub fn rejection_reason(&self) -> Option<String> {
        match &self.state {
            State::Exchange(Exchange { progress: Progress::BadToken(token), .. }) => {
                Some(format!("The token is refused: {}", token.reason))
            }
            _ => None,
        }
    }

    /// Handles a frame from the client.
    pub fn step(&mut self, frame: &[u8], context: &LoginContext<'_>) -> Step {
        if matches!(&self.state, State::Exchange(exchange) if exchange.is_bare) {
            return self.bare_token(frame, context);
        }

        let Ok(header) = HeaderView::parse(frame) else {
            return Step::Closed("undecodable request header before authentication".to_owned());
        };
        let body = &frame[header.body_start..];

        // Before the handshake, an unexpected request suggests a client that is not configured for SASL, so
        // the connection is closed. After the handshake, such a request counts as a failed authentication.
        match (&self.state, header.api_key) {
            (State::First, ApiKey::API_VERSIONS) if self.before.is_none() => Step::ServeApiVersions,
            (State::First | State::Versions, ApiKey::SASL_HANDSHAKE) => self.handshake(&header, body),
            (State::First | State::Versions, key) => Step::Closed(format!(
                "Unexpected Kafka request with API key {key} during SASL handshake. The client sent an \
                 unauthenticated request to a SASL listener. Check its security.protocol"
            )),
            (State::Exchange(_), ApiKey::SASL_AUTHENTICATE) => self.authenticate(&header, body, context),
            (State::Exchange(_), key) => {
                let reason = format!("unexpected request during authentication: API key {key}");
                Step::Rejected(illegal_state(&header), reason)
            }
            (State::OtherMechanism, _) => {
                Step::Rejected(None, "the SASL mechanism changed during re-authentication".to_owned())
            }
        }
    }

    /// Handles a SaslHandshake, in which the client chooses its mechanism.
    fn handshake(&mut self, header: &HeaderView, body: &[u8]) -> Step {
        let request: SaslHandshakeRequest = match guard::decode(header.api_version, body) {
            Ok(request) => request,
            Err(error) => return Step::Closed(format!("malformed SaslHandshake: {error}")),
        };

        // The response lists the enabled mechanisms even after an error, so that the client can report them.
        let requested = &*request.mechanism;
        let names = self.rules.offers.iter().map(|offer| offer.mechanism.mechanism().name());
        let found = names.clone().position(|name| name == requested);
        let code = if found.is_some() { ErrorCode::NONE } else { ErrorCode::UNSUPPORTED_SASL_MECHANISM };
        let response = SaslHandshakeResponse::default()
            .with_error_code(code.code())
            .with_mechanisms(names.map(StrBytes::from_static_str).collect());
        let response = encoded(header, &response);
        let Some(offer) = found else {
            // Truncate the name for the log, because it comes from an unauthenticated client. Valid names
            // have at most 20 characters (RFC 4422).
            return Step::Rejected(response, format!("Unsupported SASL mechanism {requested:.20}"));
        };

        // A re-authentication must keep the mechanism. If it does not, the handshake succeeds and the next
        // request fails.
        let is_other = self.before.as_ref().is_some_and(|before| before.mechanism.name() != requested);
        self.state = match is_other {
            true => State::OtherMechanism,
            false => {
                let is_bare = header.api_version == 0;
                State::Exchange(Exchange { offer, is_bare, progress: Progress::Begun })
            }
        };
        response.map_or_else(close_unencodable, Step::Respond)
    }

    /// Handles a SaslAuthenticate, which wraps one message of the exchange.
    fn authenticate(&mut self, header: &HeaderView, body: &[u8], context: &LoginContext<'_>) -> Step {
        let request: SaslAuthenticateRequest = match guard::decode(header.api_version, body) {
            Ok(request) => request,
            Err(error) => return Step::Closed(format!("malformed SaslAuthenticate: {error}")),
        };

        let response = SaslAuthenticateResponse::default().with_error_message(Some(StrBytes::default()));
        match self.message(&request.auth_bytes, context) {
            Ok(Outcome::More(bytes)) => encoded(header, &response.with_auth_bytes(bytes.into()))
                .map_or_else(close_unencodable, Step::Respond),
            Ok(Outcome::LoggedIn(bytes, session)) => {
                // From version 1, the response says when to re-authenticate. A lifetime of 0 means that the
                // session never expires.
                let lifetime = session.ends_ms.map_or(0, |ends| (ends - context.now_ms).max(0));
                let response = response.with_auth_bytes(bytes.into());
                let response = match header.api_version {
                    0 => response,
                    _ => response.with_session_lifetime_ms(lifetime),
                };
                encoded(header, &response)
                    .map_or_else(close_unencodable, |response| Step::LoggedIn(response, session))
            }
            Err(rejection) => {
                let client_message = StrBytes::from_string(rejection.client_message);
                let response = SaslAuthenticateResponse::default()
                    .with_error_code(ErrorCode::SASL_AUTHENTICATION_FAILED.code())
                    .with_error_message(Some(client_message));
                Step::Rejected(encoded(header, &response), rejection.log_message)
            }
        }
    }

    /// Handles a SASL message without a Kafka header. This format cannot carry an error, so a rejected client
    /// gets no response.
    fn bare_token(&mut self, token: &[u8], context: &LoginContext<'_>) -> Step {
        match self.message(token, context) {
            Ok(Outcome::More(bytes)) => Step::Respond(bytes.into()),
            Ok(Outcome::LoggedIn(bytes, session)) => Step::LoggedIn(bytes.into(), session),
            Err(rejection) => Step::Rejected(None, rejection.log_message),
        }
    }

    /// Passes a message to the mechanism, and converts its result into a session or a rejection.
    fn message(&mut self, message: &[u8], context: &LoginContext<'_>) -> Result<Outcome, Rejection> {
        let State::Exchange(exchange) = &mut self.state else { return Err(Rejection::same("no exchange")) };
        let offer = &self.rules.offers[exchange.offer];
        let mechanism = offer.mechanism.mechanism();

        match exchange.message(&offer.mechanism, message, context) {
            Ok(Reply::More(bytes)) => Ok(Outcome::More(bytes)),
            Ok(Reply::Proven(bytes, proof)) => {
                let session = self.session(mechanism, offer.max_session_ms, proof, context.now_ms)?;
                Ok(Outcome::LoggedIn(bytes, session))
            }
            Err(AuthFailure::Public(client_message)) => {
                // For a rejected token, the log gets the detailed reason instead of the status that the
                // client sees.
                Err(Rejection {
                    log_message: self.rejection_reason().unwrap_or_else(|| client_message.clone()),
                    client_message,
                })
            }
            Err(AuthFailure::LogOnly(reason)) => {
                // Send a generic message, which does not reveal whether the user name or the password was
                // wrong.
                let when = if self.before.is_some() { "re-authentication" } else { "authentication" };
                let client_message = format!(
                    "Authentication failed during {when} due to invalid credentials with SASL mechanism {mechanism}"
                );
                Err(Rejection { log_message: format!("{client_message}: {reason}"), client_message })
            }
        }
    }

    /// Creates the session of a client that has authenticated.
    fn session(
        &self,
        mechanism: Mechanism,
        max_session_ms: Option<i64>,
        proof: Proof,
        now_ms: i64,
    ) -> Result<Session, Rejection> {
        // The session ends after `connections.max.reauth.ms` or when the token expires, whichever is earlier.
        let limit = max_session_ms.map(|limit| now_ms.saturating_add(limit));
        let ends_ms = limit.into_iter().chain(proof.expires_ms).min();
        let again_ms = self.before.as_ref().and_then(|before| before.again_ms);

        if let Some(before) = self.before.as_ref().filter(|before| before.principal.name != proof.user) {
            let (old, new) = (&before.principal, &proof.user);
            return Err(Rejection::same(format!(
                "Cannot change principals during re-authentication from {}.{}: User.{new}",
                old.kind, old.name
            )));
        }

        // A re-authentication cannot change the user name, but it can change whether the client counts as
        // authenticated by a delegation token.
        let principal =
            Arc::new(Principal { token_authenticated: proof.is_token, ..Principal::user(proof.user) });
        Ok(Session { principal, ends_ms, mechanism, again_ms })
    }
}

enum Outcome {
    More(Vec<u8>),
    LoggedIn(Vec<u8>, Session),
}

/// The reason for a failed authentication, as it is sent to the client and as it is logged.
struct Rejection {
    client_message: String,
    log_message: String,
}

impl Rejection {
    fn same(reason: impl Into<String>) -> Self {
        let client_message = reason.into();
        Self { log_message: client_message.clone(), client_message }
    }
}

impl Exchange {
    /// Advances the exchange with a message from the client.
    fn message(
        &mut self,
        server_mechanism: &ServerMechanism,
        message: &[u8],
        context: &LoginContext<'_>,
    ) -> Result<Reply, AuthFailure> {
        match (server_mechanism, &self.progress) {
            // The client's second message ends the exchange.
            (_, Progress::Scram(exchange)) => exchange.finish(message),
            (_, Progress::BadToken(token)) => Err(AuthFailure::Public(token.status.clone())),

            // Otherwise this is the client's first message.
            (ServerMechanism::Plain(users), _) => plain::check(users, message),
            (ServerMechanism::Scram(mechanism), _) => {
                // A client with a delegation token authenticates as the token's owner, until the token
                // expires.
                let find = |name: &str, is_token| match is_token {
                    false => Some((context.credentials.scram(*mechanism, name)?, Proof::of(name))),
                    true => {
                        let (token, credential) = context.credentials.token(*mechanism, name)?;
                        let expires_ms = Some(token.expiration_timestamp);
                        let owner = Proof::of(Principal::parse(&token.owner)?.name);
                        Some((credential, Proof { is_token: true, expires_ms, ..owner }))
                    }
                };
                let (exchange, response) =
                    scram::ServerExchange::begin(*mechanism, message, context.nonce, find)?;
                self.progress = Progress::Scram(exchange);
                Ok(Reply::More(response))
            }
            (ServerMechanism::OauthBearer(rules), _) => {
                match bearer::check(rules, message, context.now_ms)? {
                    Ok(reply) => Ok(reply),
                    Err(token) => {
                        let response = token.status.clone().into_bytes();
                        self.progress = Progress::BadToken(token);
                        Ok(Reply::More(response))
                    }
                }
            }
        }
    }
}

/// Builds the ILLEGAL_SASL_STATE response to a request that is invalid in the current state. Only the
/// requests that clients are known to send in this situation get a response.
fn illegal_state(header: &HeaderView) -> Option<Bytes> {
    let error = ErrorCode::ILLEGAL_SASL_STATE;
    match header.api_key {
        ApiKey::API_VERSIONS if (0..=4).contains(&header.api_version) => {
            let mut out = BytesMut::new();
            put_api_versions_error(header.api_version, header.correlation_id, error, &mut out);
            Some(out.freeze())
        }
        ApiKey::SASL_HANDSHAKE => {
            encoded(header, &SaslHandshakeResponse::default().with_error_code(error.code()))
        }
        // Early versions of this response have no field for the error, so send an empty one.
        ApiKey::METADATA => encoded(header, &MetadataResponse::default().with_controller_id(BrokerId(-1))),
        _ => None,
    }
}

/// Builds the ILLEGAL_SASL_STATE response to an unexpected SaslHandshake or SaslAuthenticate on a connection
/// that is already in use. `None` if the response cannot be encoded.
pub fn illegal_state_response(header: &HeaderView) -> Option<Bytes> {
    if header.api_key != ApiKey::SASL_AUTHENTICATE {
        return illegal_state(header);
    }
    let reason = "SaslAuthenticate request received after successful authentication";
    let response = SaslAuthenticateResponse::default()
        .with_error_code(ErrorCode::ILLEGAL_SASL_STATE.code())
        .with_error_message(Some(StrBytes::from_static_str(reason)));
    encoded(header, &response)
}

fn encoded(header: &HeaderView, response: &impl Encodable) -> Option<Bytes> {
    let mut out = BytesMut::new();
    put_response_header(header.api_key, header.api_version, header.correlation_id, &mut out);
    response.encode(&mut out, header.api_version).ok()?;
    Some(out.freeze())
}

fn close_unencodable() -> Step {
    Step::Closed("the response cannot be encoded".to_owned())
}

#[cfg(test)]
mod tests;
