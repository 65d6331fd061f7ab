//! Why a command has failed.

use std::{fmt, io};

use client::ErrorCode;

/// The result of the functions of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A message for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    message: String,
    is_transient: bool,
}

impl Error {
    /// An error that a cluster which is still starting can cause.
    pub(crate) fn transient(message: impl ToString) -> Self {
        Self { message: message.to_string(), is_transient: true }
    }

    /// Whether the same call may succeed once all brokers are running.
    pub fn is_transient(&self) -> bool {
        self.is_transient
    }

    /// Puts the file, the line or the subject of the error before it.
    #[must_use]
    pub fn at(self, place: impl fmt::Display) -> Self {
        Self { message: format!("{place}: {}", self.message), ..self }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self { message, is_transient: false }
    }
}

impl From<&str> for Error {
    fn from(message: &str) -> Self {
        message.to_owned().into()
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        error.to_string().into()
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        let needs_brokers = error.code() == Some(ErrorCode::INVALID_REPLICATION_FACTOR);
        Self { message: error.to_string(), is_transient: needs_brokers || error.is_retriable() }
    }
}
