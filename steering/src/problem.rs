//! Why a wish is refused, in the form of RFC 9457.

use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;

/// A name that is longer than this is cut in a message, and has no nearest name.
const NAME_CHARS: usize = 256;

/// Why a request was refused.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Problem {
    /// The status of HTTP.
    pub status: u16,
    /// The part of the request that is wrong, such as `then.error`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// What is wrong, and what would help.
    pub detail: String,
    /// What was found in place of what was expected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub context: Option<Box<serde_json::Value>>,
}

impl Problem {
    pub(crate) fn new(status: u16, detail: impl Into<String>) -> Self {
        Self { status, field: None, detail: detail.into(), context: None }
    }

    /// 400: no cluster could do that.
    pub(crate) fn invalid(field: &str, detail: impl Into<String>) -> Self {
        Self { field: Some(field.to_owned()), ..Self::new(400, detail) }
    }

    /// 404: the request names something that the cluster does not have.
    pub(crate) fn not_found(field: &str, detail: impl Into<String>) -> Self {
        Self { status: 404, ..Self::invalid(field, detail) }
    }

    /// 409: the wish is well-formed, but cannot be had now.
    pub(crate) fn conflict(detail: impl Into<String>) -> Self {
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

/// Says that `name` is not what it should be, such as "no error of Kafka", and names the nearest of the known ones.
pub(crate) fn unknown<S: AsRef<str>>(name: &str, is: &str, known: impl IntoIterator<Item = S>) -> String {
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
