//! Avro's logical types as text. A value that is out of range keeps the form of its underlying type.

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use jiff::tz::Offset;
use num_bigint::BigInt;
use uuid::Uuid;

use crate::json::{Json, Object};
use crate::schema::notation::{decimal, parse_decimal, rescaled};

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const MICROSECOND: i64 = 1_000;
const MILLISECOND: i64 = 1_000_000;
const DAY: i64 = 86_400_000 * MILLISECOND;

/// A logical type of `int` or `long`, with its unit in nanoseconds.
#[derive(Clone, Copy)]
pub(super) struct Temporal(Kind, i64);

#[derive(Clone, Copy)]
enum Kind {
    Date,
    Time,
    Instant,
    Local,
}

/// A logical type of `bytes` or `fixed`.
#[derive(Clone, Copy)]
pub(super) enum Binary {
    Decimal { precision: Option<usize>, scale: i32 },
    Uuid,
}

pub(super) fn name(properties: &Object) -> Option<&str> {
    properties.get("logicalType")?.as_str()
}

/// Whether the specification defines the logical type. Readers ignore all others.
pub(super) fn is_known(properties: &Object) -> bool {
    Temporal::of(properties).is_some()
        || matches!(name(properties), Some("decimal" | "big-decimal" | "uuid" | "duration"))
}

/// Whether a string is valid for its logical type. Java reads a UUID only with its hyphens.
pub(super) fn allows(properties: &Object, text: &str) -> bool {
    name(properties) != Some("uuid") || text.parse::<uuid::fmt::Hyphenated>().is_ok()
}

fn fits(unscaled: &BigInt, precision: Option<usize>) -> bool {
    precision.is_none_or(|digits| unscaled.magnitude().to_string().len() <= digits)
}

impl Temporal {
    pub(super) fn of(properties: &Object) -> Option<Self> {
        Some(match name(properties)? {
            "date" => Self(Kind::Date, DAY),
            "time-millis" => Self(Kind::Time, MILLISECOND),
            "time-micros" => Self(Kind::Time, MICROSECOND),
            "timestamp-millis" => Self(Kind::Instant, MILLISECOND),
            "timestamp-micros" => Self(Kind::Instant, MICROSECOND),
            "timestamp-nanos" => Self(Kind::Instant, 1),
            "local-timestamp-millis" => Self(Kind::Local, MILLISECOND),
            "local-timestamp-micros" => Self(Kind::Local, MICROSECOND),
            "local-timestamp-nanos" => Self(Kind::Local, 1),
            _ => return None,
        })
    }

    pub(super) fn format(self, number: i64) -> Option<String> {
        let Self(kind, unit) = self;
        let since_epoch = SignedDuration::try_from_nanos_i128(i128::from(number) * i128::from(unit))?;
        let local = EPOCH.checked_add(since_epoch).ok()?;

        match kind {
            Kind::Date => Some(local.date().to_string()),
            Kind::Time => (local.date() == EPOCH.date()).then(|| local.time().to_string()),
            Kind::Instant => Some(format!("{local}Z")),
            Kind::Local => Some(local.to_string()),
        }
    }

    /// Fails if the text is more precise than the unit.
    pub(super) fn parse(self, text: &str) -> Option<i64> {
        let Self(kind, unit) = self;
        let local = match kind {
            Kind::Date | Kind::Local => text.parse().ok()?,
            Kind::Time => EPOCH.date().to_datetime(text.parse::<Time>().ok()?),
            // The library's timestamps end before 9999-12-31, which databases use for "never".
            Kind::Instant => text
                .strip_suffix('Z')
                .map_or_else(|| text.parse().map(|at| Offset::UTC.to_datetime(at)), str::parse)
                .ok()?,
        };

        let (nanoseconds, unit) = (local.duration_since(EPOCH).as_nanos(), i128::from(unit));
        (nanoseconds / unit).try_into().ok().filter(|_| nanoseconds % unit == 0)
    }
}

impl Binary {
    pub(super) fn of(properties: &Object) -> Option<Self> {
        match name(properties)? {
            "decimal" => Some(Self::Decimal {
                precision: properties.get("precision").and_then(Json::as_number),
                scale: properties.get("scale").map_or(Some(0), Json::as_number)?,
            }),
            "uuid" => Some(Self::Uuid),
            _ => None,
        }
    }

    pub(super) fn format(self, bytes: &[u8]) -> Option<Json> {
        match self {
            Self::Decimal { precision, scale } => {
                let number = decimal(bytes, scale)?;
                fits(&BigInt::from_signed_bytes_be(bytes), precision).then_some(Json::Number(number))
            }
            Self::Uuid => Some(Json::String(Uuid::from_slice(bytes).ok()?.to_string())),
        }
    }

    /// A decimal is extended to `size` bytes.
    pub(super) fn parse(self, value: &Json, size: usize) -> Option<Vec<u8>> {
        match (self, value) {
            (Self::Decimal { precision, scale }, Json::Number(literal)) => {
                let unscaled =
                    rescaled(parse_decimal(literal)?, scale).filter(|unscaled| fits(unscaled, precision))?;

                let (bytes, sign) =
                    (unscaled.to_signed_bytes_be(), if unscaled < BigInt::ZERO { 0xff } else { 0 });
                Some([vec![sign; size.saturating_sub(bytes.len())], bytes].concat())
            }
            (Self::Uuid, Json::String(text)) => Some(Uuid::try_parse(text).ok()?.as_bytes().to_vec()),
            _ => None,
        }
    }
}
