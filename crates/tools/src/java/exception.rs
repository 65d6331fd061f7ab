//! What Apache Kafka's tools say when something fails: the name of a Java class and a message.
//!
//! Scripts search for these texts. `exception/errors.tsv` has Kafka's class and message for each error code.
//! The lines that begin with `at` are missing, because there is no Java code that they could name.

use std::{fmt, io};

use client::{Error, ErrorCode};

use crate::remedy;

/// The result of a step that can fail as in Apache Kafka's tools.
pub(crate) type Thrown<T> = Result<T, Exception>;

/// A failure with the class and the message that Apache Kafka's tools print.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Exception {
    class: String,
    message: Option<String>,
    /// The class of the exception that Java wraps around it.
    wrapper: Option<&'static str>,
    remedy: Option<&'static str>,
}

/// Wraps what a node sent, and that a node did not answer.
const OF_NODES: &str = "java.util.concurrent.ExecutionException";
/// Wraps what a tool did not expect.
const UNEXPECTED: &str = "java.lang.RuntimeException";

/// The package of the exceptions for error codes.
const ERRORS: &str = "org.apache.kafka.common.errors";

impl Exception {
    /// A failure in the tool itself.
    pub(crate) fn new(class: impl Into<String>, message: impl Into<String>) -> Self {
        Self { class: class.into(), message: Some(message.into()), wrapper: None, remedy: None }
    }

    /// An argument that is not valid.
    pub(crate) fn illegal_argument(message: impl Into<String>) -> Self {
        Self::new("java.lang.IllegalArgumentException", message)
    }

    /// A failure without a more specific class.
    pub(crate) fn runtime(message: impl Into<String>) -> Self {
        Self::new(UNEXPECTED, message)
    }

    /// A failure whose message is printed without a stack trace.
    pub(crate) fn terse(message: impl Into<String>) -> Self {
        Self::new("org.apache.kafka.tools.TerseException", message)
    }

    /// A text that is not a number.
    pub(crate) fn number_format(text: &str) -> Self {
        Self::new("java.lang.NumberFormatException", format!("For input string: \"{text}\""))
    }

    /// A value that does not have the type of its option.
    pub(crate) fn conversion(option: &str, value: &str) -> Self {
        let message = format!("Cannot parse argument '{value}' of option {option}");
        Self::new("joptsimple.OptionArgumentConversionException", message)
    }

    /// The work of an administrator that cannot be done.
    pub(crate) fn command_failed(message: impl Into<String>) -> Self {
        Self::new("org.apache.kafka.tools.AdminCommandFailedException", message)
    }

    /// An input of an administrator that cannot be used.
    pub(crate) fn operation(message: impl Into<String>) -> Self {
        Self::new("org.apache.kafka.tools.AdminOperationException", message)
    }

    /// A file that cannot be read.
    pub(crate) fn file(path: &str, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::new("java.nio.file.NoSuchFileException", path),
            io::ErrorKind::PermissionDenied => Self::new("java.nio.file.AccessDeniedException", path),
            _ => Self::new("java.io.IOException", format!("{path}: {error}")),
        }
    }

    /// The failure that an error code stands for.
    pub(crate) fn of_code(code: ErrorCode, message: Option<&str>) -> Self {
        let lines = include_str!("exception/errors.tsv").lines();
        let mut fields = lines.map(|line| line.splitn(3, '\t').collect::<Vec<_>>());
        let found = fields.find(|fields| fields[0].parse() == Ok(code.0));
        let (class, known) = match found.as_deref() {
            Some([_, class, message]) => (*class, *message),
            _ => ("UnknownServerException", code.message()),
        };
        let message = Some(message.unwrap_or(known).to_owned());
        Self {
            class: format!("{ERRORS}.{class}"),
            message,
            wrapper: Some(OF_NODES),
            remedy: remedy::of_code(code),
        }
    }

    /// A failure, if the code in an answer stands for one.
    pub(crate) fn check(code: i16, message: Option<&str>) -> Thrown<()> {
        if code == 0 { Ok(()) } else { Err(Self::of_code(ErrorCode(code), message)) }
    }

    /// Whether a node sent it, or did not answer.
    pub(crate) fn is_remote(&self) -> bool {
        self.wrapper == Some(OF_NODES)
    }

    /// Marks it as a failure of the tool itself, which Java does not wrap.
    #[must_use]
    pub(crate) fn unwrapped(self) -> Self {
        Self { wrapper: None, ..self }
    }

    /// Marks it as something that the tool did not expect.
    #[must_use]
    pub(crate) fn unexpected(self) -> Self {
        Self { wrapper: Some(UNEXPECTED), ..self }
    }

    /// Marks it as the failure of a part of the tool that works for itself.
    #[must_use]
    pub(crate) fn asynchronous(self) -> Self {
        Self { wrapper: Some(OF_NODES), ..self }
    }

    /// Whether this is the exception of an error code.
    pub(crate) fn is(&self, class: &str) -> bool {
        self.short_class() == class
    }

    /// The name of the Java class without its package.
    pub(crate) fn short_class(&self) -> &str {
        self.class.rsplit('.').next().unwrap_or_default()
    }

    /// Whether the arguments of the tool are wrong.
    pub(crate) fn is_about_arguments(&self) -> bool {
        self.class.starts_with("joptsimple.") || self.is("IllegalArgumentException")
    }

    /// The name of the Java class.
    pub(crate) fn class(&self) -> &str {
        &self.class
    }

    /// What the user can check or do next.
    pub(crate) fn remedy(&self) -> Option<&'static str> {
        self.remedy
    }

    /// The message alone; `null` if there is none.
    pub(crate) fn message(&self) -> String {
        self.message.clone().unwrap_or_else(|| "null".to_owned())
    }

    /// The message of the outermost exception.
    pub(crate) fn outer_message(&self) -> String {
        if self.wrapper.is_some() { self.to_string() } else { self.message() }
    }

    /// What Java prints for the whole failure.
    pub(crate) fn trace(&self) -> String {
        match self.wrapper {
            Some(wrapper) => format!("{wrapper}: {self}\nCaused by: {self}"),
            None => format!("{self}\n"),
        }
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.message {
            Some(message) => write!(f, "{}: {message}", self.class),
            None => write!(f, "{}", self.class),
        }
    }
}

impl From<Error> for Exception {
    fn from(error: Error) -> Self {
        let remote = |class: &str| Self {
            class: format!("{ERRORS}.{class}"),
            message: Some(error.to_string()),
            wrapper: Some(OF_NODES),
            remedy: None,
        };

        let exception = match &error {
            Error::Config(error) => {
                Self::new("org.apache.kafka.common.config.ConfigException", error.to_string())
            }
            Error::Refused { code, message, .. } => Self::of_code(*code, message.as_deref()),
            Error::Missing { code, what } => Self::of_code(*code, Some(what)),
            Error::Connection { .. } if error.is_retriable() => remote("DisconnectException"),
            Error::Connection { .. } => remote("UnsupportedVersionException"),
            Error::Authentication { reason, .. } => {
                Self { message: Some(reason.clone()), ..remote("SaslAuthenticationException") }
            }
            Error::Tls { .. } => remote("SslAuthenticationException"),
            Error::TimedOut { .. } | Error::Full(_) => remote("TimeoutException"),
            Error::TooLarge { .. } => remote("RecordTooLargeException"),
            Error::Unreadable { .. } => remote("CorruptRecordException"),
            Error::NotAssigned(_) | Error::Closed | Error::Transaction(_) => {
                Self::new("java.lang.IllegalStateException", error.to_string())
            }
            _ => Self::new("org.apache.kafka.common.KafkaException", error.to_string()),
        };

        Self { remedy: remedy::of(&error), ..exception }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_code_has_a_class() {
        for code in ErrorCode::ALL.iter().filter(|code| **code != ErrorCode::NONE) {
            let exception = Exception::of_code(*code, None);
            let is_known =
                !exception.is("UnknownServerException") || *code == ErrorCode::UNKNOWN_SERVER_ERROR;
            assert!(is_known, "{} has no line in errors.tsv", code.name());
        }
    }

    #[test]
    fn broker_error_is_wrapped_in_an_execution_exception() {
        let absent = Exception::of_code(ErrorCode::GROUP_ID_NOT_FOUND, None);
        let text = "org.apache.kafka.common.errors.GroupIdNotFoundException: The group id does not exist.";
        assert_eq!(
            absent.trace(),
            format!("java.util.concurrent.ExecutionException: {text}\nCaused by: {text}")
        );
        assert_eq!(absent.unwrapped().trace(), format!("{text}\n"));
    }
}
