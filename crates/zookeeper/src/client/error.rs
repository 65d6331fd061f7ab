//! The errors of the client.

use crate::jute::Malformed;

/// Why a request has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("no available hosts")]
    NoHosts,
    /// The outcome of the request is unknown.
    #[error("the connection to the server was lost")]
    ConnectionLoss,
    #[error("session expired")]
    SessionExpired,
    #[error("authentication failed")]
    AuthFailed,
    #[error("client has been closed")]
    ClientClosed,
    #[error("the server's response is malformed")]
    Malformed,
    #[error("bad arguments: {0}")]
    BadArguments(&'static str),
    #[error("node does not exist")]
    NoNode,
    #[error("not authorized")]
    NoAuth,
    #[error("version does not match")]
    BadVersion,
    #[error("ephemeral nodes cannot have children")]
    NoChildrenForEphemerals,
    #[error("node already exists")]
    NodeExists,
    #[error("node has children")]
    NotEmpty,
    #[error("{1} (error code {0})")]
    Other(i32, &'static str),
}

const UNIMPLEMENTED: i32 = -6;
const QUOTA_EXCEEDED: i32 = -125;

impl Error {
    /// Whether the request itself is rejected, so that neither a retry nor a new session helps.
    pub fn is_permanent(self) -> bool {
        matches!(
            self,
            Self::BadArguments(_)
                | Self::NoAuth
                | Self::NoChildrenForEphemerals
                | Self::Other(UNIMPLEMENTED | QUOTA_EXCEEDED, _)
        )
    }

    /// Converts the error code of a response.
    pub(super) fn check(code: i32) -> Result<(), Self> {
        Err(match code {
            0 => return Ok(()),
            -4 => Self::ConnectionLoss,
            UNIMPLEMENTED => Self::Other(code, "unimplemented operation"),
            -8 => Self::BadArguments("the server rejected the path"),
            -101 => Self::NoNode,
            -102 => Self::NoAuth,
            -103 => Self::BadVersion,
            -108 => Self::NoChildrenForEphemerals,
            -110 => Self::NodeExists,
            -111 => Self::NotEmpty,
            -112 => Self::SessionExpired,
            -115 | -124 => Self::AuthFailed,
            -118 => Self::Other(code, "session moved"),
            QUOTA_EXCEEDED => Self::Other(code, "quota exceeded"),
            -127 => Self::Other(code, "request throttled"),
            _ => Self::Other(code, "request failed"),
        })
    }
}

impl From<Malformed> for Error {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

/// Why a multi has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MultiError {
    /// The operation that was rejected, or `None` if the request as a whole has failed.
    pub index: Option<usize>,
    /// The reason.
    pub error: Error,
}

impl<E: Into<Error>> From<E> for MultiError {
    fn from(error: E) -> Self {
        Self { index: None, error: error.into() }
    }
}
