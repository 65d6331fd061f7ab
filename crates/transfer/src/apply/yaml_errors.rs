//! The messages for a YAML file that cannot be parsed. They have the line and the column, but no text of the file.
//!
//! A password without quotes can be taken for a tag, a field or any other token.

use std::borrow::Cow;

use serde_saphyr::{Error, MessageFormatter, UserMessageFormatter};

const ADVICE: &str = "Put quotes around a value with special characters";

pub(super) struct WithoutContent;

impl MessageFormatter for WithoutContent {
    fn format_message<'a>(&self, error: &'a Error) -> Cow<'a, str> {
        match error.original_error() {
            // These quote at most a sign of YAML's syntax, or a key of a topic's configuration.
            error @ (Error::ExternalMessage { .. }
            | Error::Eof { .. }
            | Error::MultipleDocuments { .. }
            | Error::Unexpected { .. }
            | Error::InvalidScalar { .. }
            | Error::NullIntoString { .. }
            | Error::SerdeMissingField { .. }
            | Error::DuplicateMappingKey { .. }
            | Error::Budget { .. }) => UserMessageFormatter.format_message(error),
            Error::SerdeUnknownField { expected, .. } => {
                format!("unknown field (the fields are {})", expected.join(", ")).into()
            }
            Error::SerdeInvalidType { expected, .. } | Error::SerdeInvalidValue { expected, .. } => {
                format!("expected {expected}").into()
            }
            Error::UnsupportedTag { .. }
            | Error::TagNotAllowed { .. }
            | Error::RoboticsTagDisabled { .. } => {
                "tags are not supported. Put quotes around the value that starts with !".into()
            }
            Error::UnknownAnchor { .. } => {
                "unknown anchor. Put quotes around the value that starts with *".into()
            }
            _ => format!("invalid value. {ADVICE}").into(),
        }
    }
}
