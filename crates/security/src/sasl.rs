//! The SASL mechanisms, for both clients and servers.
//!
//! Every exchange is a state machine. It receives the peer's message and the current time, and returns the
//! message to send. The caller does the IO.

#[cfg(feature = "oauth")]
pub mod assertion;
mod bearer;
pub mod client;
#[cfg(feature = "server")]
pub mod digest_md5;
#[cfg(feature = "server")]
mod plain;
mod scram;
#[cfg(feature = "server")]
pub mod server;

use std::fmt;

#[cfg(feature = "server")]
pub use bearer::{BearerRules, KeySet, KeySetError, KeySource, SignedTokens};
#[cfg(feature = "server")]
pub use plain::PlainUsers;
use protocol::scram::ScramMechanism;

/// A supported SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// PLAIN: the user name and password are sent in clear text.
    Plain,
    /// SCRAM-SHA-256 or SCRAM-SHA-512: the password is never sent.
    Scram(ScramMechanism),
    /// OAUTHBEARER: the client presents a token from an identity provider.
    OauthBearer,
}

impl Mechanism {
    /// The mechanism with this name. Names are case-sensitive.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "PLAIN" => Some(Self::Plain),
            "OAUTHBEARER" => Some(Self::OauthBearer),
            name => ScramMechanism::from_name(name).map(Self::Scram),
        }
    }

    /// The mechanism's name in the configuration and in requests.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(mechanism) => mechanism.name(),
            Self::OauthBearer => "OAUTHBEARER",
        }
    }

    /// The class name of the mechanism's JAAS login module.
    pub fn login_module(self) -> &'static str {
        match self {
            Self::Plain => "org.apache.kafka.common.security.plain.PlainLoginModule",
            Self::Scram(_) => "org.apache.kafka.common.security.scram.ScramLoginModule",
            Self::OauthBearer => "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
        }
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The server's response to one message of a client.
#[derive(Debug)]
#[cfg(feature = "server")]
enum Reply {
    /// The exchange continues after this response.
    More(Vec<u8>),
    /// The client is authenticated, and this is the final response.
    Proven(Vec<u8>, Proof),
}

/// The identity of an authenticated client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg(feature = "server")]
struct Proof {
    user: String,
    /// Whether the client authenticated with a delegation token.
    is_token: bool,
    /// When the client's token expires, in milliseconds since 1970.
    expires_ms: Option<i64>,
}

#[cfg(feature = "server")]
impl Proof {
    fn of(user: impl Into<String>) -> Self {
        Self { user: user.into(), is_token: false, expires_ms: None }
    }
}

/// Why authentication failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg(feature = "server")]
enum AuthFailure {
    /// The reason is sent to the client.
    Public(String),
    /// The reason is only logged. The client gets a generic message.
    LogOnly(&'static str),
}

/// The error for an authorization id that differs from the user name.
#[cfg(feature = "server")]
fn other_authorization_id() -> AuthFailure {
    let reason =
        "Authentication failed: Client requested an authorization id that is different from username";
    AuthFailure::Public(reason.to_owned())
}
