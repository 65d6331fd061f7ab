//! The error for a configuration that cannot be used.

/// Why a configuration cannot be used.
///
/// ```
/// let error = minikafka_client::Client::builder().set("linger.ms", "soon").unwrap_err();
/// assert_eq!(error.to_string(), "linger.ms=soon: a number of milliseconds is expected");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The property is unknown or unsupported.
    #[error("unknown configuration key {0}")]
    UnknownKey(String),
    /// The value is invalid for this property.
    #[error("{key}={value}: {reason}")]
    Value {
        /// The key.
        key: &'static str,
        /// The value that was given, with `[hidden]` in the place of any password.
        value: String,
        /// Why the value is invalid.
        reason: String,
    },
    /// A properties file cannot be read.
    #[error("{}: {reason}", path.display())]
    File {
        /// The path of the file.
        path: std::path::PathBuf,
        /// Why it cannot be read.
        reason: String,
    },
    /// A subscription pattern is not a valid regular expression.
    #[error("the pattern {text} is not valid: {reason}")]
    Pattern {
        /// The pattern.
        text: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The security properties are inconsistent, or a file that they name cannot be loaded.
    #[error("{0}")]
    Security(String),
}

impl ConfigError {
    /// The error for an invalid value. It does not keep a password, which `Debug` would show too.
    pub(crate) fn value(key: &'static str, value: &str, reason: impl Into<String>) -> Self {
        Self::Value { key, value: text::secrets::shown_value(key, value), reason: reason.into() }
    }
}
