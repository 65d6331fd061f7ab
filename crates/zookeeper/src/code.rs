//! The error codes that the server returns.

/// Why a request was refused. Clients know these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub(crate) enum Code {
    /// An operation of a multi that comes after the one that failed.
    RuntimeInconsistency = -2,
    /// The request cannot be decoded.
    Marshalling = -5,
    /// The server does not know the operation, or its settings do not allow it.
    Unimplemented = -6,
    /// The path or a flag is not valid.
    BadArguments = -8,
    /// The node is missing.
    NoNode = -101,
    /// The node's ACL does not allow it.
    NoAuth = -102,
    /// The node has another version.
    BadVersion = -103,
    /// An ephemeral node cannot have children.
    NoChildrenForEphemerals = -108,
    /// The node is there already.
    NodeExists = -110,
    /// The node has children.
    NotEmpty = -111,
    /// The ACL is empty, or one of its entries is not valid.
    InvalidAcl = -114,
    /// The credentials are not accepted.
    AuthFailed = -115,
    /// There is no such watch.
    NoWatcher = -121,
    /// The ensemble cannot be changed by a request.
    ReconfigDisabled = -123,
}

impl From<crate::jute::Malformed> for Code {
    fn from(_: crate::jute::Malformed) -> Self {
        Self::Marshalling
    }
}
