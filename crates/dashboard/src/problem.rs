//! The error responses of the dashboard and the control API, in the format of RFC 9457.

use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;

/// A name that is longer than this is cut in a message, and has no nearest name.
const NAME_CHARS: usize = 256;

/// An error response, in the format of RFC 9457.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Problem {
    /// The HTTP status code.
    pub status: u16,
    /// The invalid request field, such as `then.error`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// A description of the error, with a suggested fix where possible.
    pub detail: String,
    /// Additional details, such as the actual values of a failed assertion.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub context: Option<Box<serde_json::Value>>,
}

impl Problem {
    /// An error that concerns no particular field.
    pub fn new(status: u16, detail: impl Into<String>) -> Self {
        Self { status, field: None, detail: detail.into(), context: None }
    }

    /// 400: the request is invalid regardless of the cluster's state.
    pub fn invalid(field: &str, detail: impl Into<String>) -> Self {
        Self { field: Some(field.to_owned()), ..Self::new(400, detail) }
    }

    /// 404: the request names something that the cluster does not have.
    pub fn not_found(field: &str, detail: impl Into<String>) -> Self {
        Self { status: 404, ..Self::invalid(field, detail) }
    }

    /// 409: the request is valid, but the cluster's current state does not allow it.
    pub fn conflict(detail: impl Into<String>) -> Self {
        Self::new(409, detail)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.field {
            Some(field) => write!(f, "{field}: {}", self.detail),
            None => f.write_str(&self.detail),
        }
    }
}

impl std::error::Error for Problem {}

impl From<client::Error> for Problem {
    fn from(error: client::Error) -> Self {
        let is_denied = error.code().is_some_and(|code| code.name().ends_with("AUTHORIZATION_FAILED"));
        let detail = match error {
            // Which request went to which node is of no use to somebody who looks at a page.
            client::Error::Refused { code, message, .. } => {
                message.filter(|text| !text.is_empty()).unwrap_or_else(|| code.message().to_owned())
            }
            error => error.to_string(),
        };
        Self::new(if is_denied { 403 } else { 502 }, detail)
    }
}

/// Says that `name` is not what it should be, such as "not a Kafka error", and names the nearest of the known ones.
pub fn unknown<S: AsRef<str>>(name: &str, is: &str, known: impl IntoIterator<Item = S>) -> String {
    if name.chars().nth(NAME_CHARS).is_some() {
        return format!("{}... is {is}", name.chars().take(NAME_CHARS).collect::<String>());
    }
    let lower = name.to_lowercase();
    let scored =
        known.into_iter().map(|known| (strsim::jaro_winkler(&lower, &known.as_ref().to_lowercase()), known));
    match scored.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((_, nearest)) => format!("{name} is {is}; nearest: {}", nearest.as_ref()),
        None => format!("{name} is {is}"),
    }
}
