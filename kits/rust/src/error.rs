//! Why a call has failed.

use std::fmt;
use std::sync::Arc;

use serde_json::Value;

/// The result type of the kit's methods. Tests can return it too.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What a builder becomes when it is awaited.
pub(crate) type Pending<'a, T> = std::pin::Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// The kinds of [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The cluster failed to start, or its version does not match the kit's.
    Start,
    /// The cluster rejected the call with this HTTP status code.
    Refused(u16),
    /// An expectation was not met.
    Unmet,
    /// No node responded, the response was incomplete, or a file could not be written.
    Io,
}

/// An error from the kit. If it outlives its cluster, for example because the test returns it, the cluster prints its
/// failure report.
pub struct Error {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
    pub(crate) context: Option<Box<Value>>,
    /// The cluster counts the owners of this.
    pub(crate) _witness: Arc<()>,
}

impl Error {
    pub(crate) fn start(message: impl fmt::Display) -> Self {
        Self { kind: ErrorKind::Start, message: message.to_string(), context: None, _witness: Arc::default() }
    }

    /// What kind of failure it is.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The details that came with the cluster's error response, such as the `outcomes` of the records of a failed
    /// `produce`.
    pub fn details(&self) -> Option<&Value> {
        self.context.as_deref()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable(&self.message))
    }
}

/// Uses the readable `Display` form, because the test harness and `unwrap` print errors with `Debug`.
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
