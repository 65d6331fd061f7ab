//! How values are written in JSON, for all formats.

use std::fmt::Debug;

use num_bigint::BigInt;

use crate::json::as_double;

/// Longer decimals are shown as bytes, because converting them takes quadratic time.
const DECIMAL_BYTES: usize = 256;
const DECIMAL_DIGITS: u32 = 1000;

/// The JSON form of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// The values as they are stored: a union is its value alone, Avro's bytes are hexadecimal, and Protobuf's defaults are
    /// left out.
    Compact,
    /// For people: like `Compact`, with decimals, dates, times and Protobuf's defaults.
    Readable,
    /// For scripts: the JSON encodings in the specifications of Avro and Protobuf.
    Console,
    /// Like `Console`, with the names that Protobuf fields have in the schema.
    ConsoleWithFieldNames,
}

/// How JSON becomes a record.
#[derive(Clone, Debug)]
pub struct EncodeOptions {
    /// The form of the JSON.
    pub style: Style,
    /// The full name of a Protobuf message. The default is the first one.
    pub message: Option<String>,
    /// Whether a value is checked against its JSON Schema.
    pub validates: bool,
}

impl EncodeOptions {
    /// The defaults for a style.
    pub fn new(style: Style) -> Self {
        Self { style, message: None, validates: true }
    }
}

impl Style {
    pub(crate) fn is_console(self) -> bool {
        matches!(self, Self::Console | Self::ConsoleWithFieldNames)
    }

    /// The largest JSON for a record of this size. A few bytes can stand for any number of empty records or long names.
    pub(super) fn output_limit(self, record_bytes: usize) -> usize {
        match self {
            Self::Compact => ((4 << 10) + 64 * record_bytes).min(8 << 20),
            Self::Readable => ((64 << 10) + 256 * record_bytes).min(8 << 20),
            Self::Console | Self::ConsoleWithFieldNames => (8 << 20) + 64 * record_bytes,
        }
    }

    /// NaN and the infinities become strings.
    pub(super) fn number(self, value: impl Into<f64> + Debug + Copy) -> String {
        let text = format!("{value:?}");
        match (self, value.into().is_finite()) {
            (Self::Console | Self::ConsoleWithFieldNames, true) => as_double(&text),
            (_, true) => text,
            (Self::Compact, false) => format!("\"{text}\""),
            (_, false) => format!("\"{}\"", text.replace("inf", "Infinity")),
        }
    }
}

pub(super) fn hexadecimal(bytes: &[u8]) -> String {
    format!("0x{}", hex::encode(bytes))
}

pub(super) fn parse_hexadecimal(text: &str) -> Option<Vec<u8>> {
    let (pairs, []) = text.strip_prefix("0x")?.as_bytes().as_chunks() else { return None };
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    pairs.iter().map(|[high, low]| Some((16 * digit(high)? + digit(low)?) as u8)).collect()
}

/// The number for a big-endian integer in two's complement, with `scale` digits after the point.
pub(super) fn decimal(unscaled: &[u8], scale: i32) -> Option<String> {
    if unscaled.len() > DECIMAL_BYTES || scale.unsigned_abs() > DECIMAL_DIGITS {
        return None;
    }

    let integer = BigInt::from_signed_bytes_be(unscaled);
    Some(match usize::try_from(scale) {
        Ok(0) => integer.to_string(),
        Ok(scale) => {
            let digits = format!("{:0>1$}", integer.magnitude().to_string(), scale + 1);
            let (whole, fraction) = digits.split_at(digits.len() - scale);
            format!("{}{whole}.{fraction}", if integer < BigInt::ZERO { "-" } else { "" })
        }
        Err(_) => format!("{integer}e{}", -scale),
    })
}

/// The unscaled value and the scale of a JSON number.
pub(super) fn parse_decimal(literal: &str) -> Option<(BigInt, i32)> {
    let (mantissa, exponent) = literal.split_once(['e', 'E']).unwrap_or((literal, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent.parse().ok()?)?;
    if whole.len().max(fraction.len()) > DECIMAL_DIGITS as usize || scale.unsigned_abs() > DECIMAL_DIGITS {
        return None;
    }
    Some((format!("{whole}{fraction}").parse().ok()?, scale))
}

/// The unscaled value for another scale, unless digits would be lost.
pub(super) fn rescaled((unscaled, from): (BigInt, i32), to: i32) -> Option<BigInt> {
    let factor = BigInt::from(10).pow(Some(from.abs_diff(to)).filter(|digits| *digits <= DECIMAL_DIGITS)?);
    if to >= from {
        return Some(unscaled * factor);
    }
    (&unscaled % &factor == BigInt::ZERO).then(|| unscaled / factor)
}
