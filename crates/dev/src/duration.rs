//! A duration as text, such as `250ms` or `7d`.

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

/// The longest duration: a hundred years. This keeps the sum of a timestamp and a duration from overflowing.
const LONGEST: Duration = Duration::from_secs(100 * 366 * 24 * 60 * 60);

/// A duration with its unit, such as `250ms`, `10s` or `7d`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, ToSchema)]
#[schema(value_type = String, example = "250ms")]
pub struct Span(pub Duration);

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&humantime::format_duration(self.0))
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let no_text =
            |_| D::Error::custom("a duration must be a string with a unit, such as \"250ms\" or \"7d\"");
        match humantime::parse_duration(&String::deserialize(deserializer).map_err(no_text)?) {
            Ok(duration) if duration <= LONGEST => Ok(Self(duration)),
            Ok(_) => Err(D::Error::custom("a duration must not exceed 100 years")),
            Err(error) => Err(D::Error::custom(format!("expected a duration such as 250ms or 7d: {error}"))),
        }
    }
}
