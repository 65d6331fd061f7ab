//! Why a call has failed.

use std::fmt;
use std::sync::Arc;

/// The result of a call, and of a test.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What a builder becomes when it is awaited.
pub(crate) type Pending<'a, T> = std::pin::Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// The kinds of [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The cluster did not start, or is of another version.
    Start,
    /// The cluster has refused the call with this status of HTTP.
    Refused(u16),
    /// An expectation does not hold.
    Unmet,
    /// No node has answered, the answer is incomplete, or a file cannot be written.
    Io,
}

/// Why a call has failed. If it outlives its cluster, as the error that a test returns does, the cluster prints its report.
pub struct Error {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
    /// The cluster counts the owners of this.
    pub(crate) _witness: Arc<()>,
}

impl Error {
    pub(crate) fn start(message: impl fmt::Display) -> Self {
        Self { kind: ErrorKind::Start, message: message.to_string(), _witness: Arc::default() }
    }

    /// What kind of failure it is.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable(&self.message))
    }
}

/// The test harness and `unwrap` show this form, so it is the one for people.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}

/// Clients choose their own names, which must not steer a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { c.escape_default().to_string() } else { c.to_string() })
        .collect()
}
