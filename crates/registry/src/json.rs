//! JSON that keeps the order of its keys and the digits of its numbers, because both are part of a schema's
//! identity.
//!
//! `serde_json` has features for that, but they would change it for the whole workspace and for users of the
//! test kit.

use std::fmt::{self, Write};
use std::vec;

use indexmap::IndexMap;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::limits::NESTING;

pub(crate) type Object = IndexMap<String, Json>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    /// The literal, as it was written.
    Number(String),
    String(String),
    Array(Vec<Json>),
    Object(Box<Object>),
}

/// The leniencies of Confluent's parser for each format.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    WithComments,
    WithTrailingText,
}

impl Json {
    pub(crate) fn parse(text: &str, dialect: Dialect) -> Result<Self, String> {
        let (cleaned, numbers) = scan(text, dialect)?;

        let mut parser = serde_json::Deserializer::from_slice(&cleaned);
        let parsed = Builder(&mut numbers.into_iter()).deserialize(&mut parser);
        let ended = if dialect == Dialect::WithTrailingText { Ok(()) } else { parser.end() };
        parsed.and_then(|json| ended.map(|()| json)).map_err(|error| format!("invalid JSON: {error}"))
    }

    pub(crate) fn object(entries: Object) -> Self {
        Self::Object(Box::new(entries))
    }

    /// The value of a key, if this is an object that has it.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        self.as_object()?.get(key)
    }

    pub(crate) fn as_object(&self) -> Option<&Object> {
        if let Self::Object(entries) = self { Some(entries) } else { None }
    }

    pub(crate) fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    pub(crate) fn as_number<T: std::str::FromStr>(&self) -> Option<T> {
        if let Self::Number(literal) = self { literal.parse().ok() } else { None }
    }

    /// What kind of value this is, for a message.
    pub(crate) fn description(&self) -> String {
        match self {
            Self::Array(_) => "an array".to_owned(),
            Self::Object(_) => "an object".to_owned(),
            _ => self.compact(str::to_owned).chars().take(60).collect(),
        }
    }

    /// A copy with the keys of all objects sorted.
    pub(crate) fn sorted(&self) -> Self {
        match self {
            Self::Array(items) => Self::Array(items.iter().map(Self::sorted).collect()),
            Self::Object(entries) => {
                let mut sorted: Object =
                    entries.iter().map(|(key, value)| (key.clone(), value.sorted())).collect();
                sorted.sort_keys();
                Self::object(sorted)
            }
            other => other.clone(),
        }
    }

    /// The text without whitespace. `fraction` formats the numbers that are not written as integers.
    pub(crate) fn compact(&self, fraction: fn(&str) -> String) -> String {
        let mut text = String::new();
        self.write(&mut text, fraction);
        text
    }

    fn write(&self, out: &mut String, fraction: fn(&str) -> String) {
        match self {
            Self::Null => out.push_str("null"),
            Self::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Self::Number(literal) if literal.contains(['.', 'e', 'E']) => out.push_str(&fraction(literal)),
            Self::Number(literal) => out.push_str(literal),
            Self::String(text) => write_string(out, text),
            Self::Array(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    out.extend((index > 0).then_some(','));
                    item.write(out, fraction);
                }
                out.push(']');
            }
            Self::Object(entries) => {
                out.push('{');
                for (index, (key, value)) in entries.iter().enumerate() {
                    out.extend((index > 0).then_some(','));
                    write_string(out, key);
                    out.push(':');
                    value.write(out, fraction);
                }
                out.push('}');
            }
        }
    }
}

impl From<&str> for Json {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

/// Appends a string literal, with the escapes that Confluent's server chooses.
pub(crate) fn write_string(out: &mut String, text: &str) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\0'..' ' => drop(write!(out, "\\u{:04X}", u32::from(character))),
            _ => out.push(character),
        }
    }
    out.push('"');
}

/// Formats a number like Java's `Double`.
pub(crate) fn as_double(literal: &str) -> String {
    let number: f64 = literal.parse().unwrap_or_default();
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}");
    }

    let scientific = format!("{number:E}");
    if scientific.contains('.') { scientific } else { scientific.replace('E', ".0E") }
}

/// Formats a number like Java's `BigDecimal`, which keeps trailing zeros.
pub(crate) fn as_decimal(literal: &str) -> String {
    let (sign, unsigned) = literal.strip_prefix('-').map_or(("", literal), |rest| ("-", rest));
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let Ok(exponent) = exponent.parse::<i32>() else { return literal.to_owned() };

    let all_digits = format!("{whole}{fraction}");
    let digits = Some(all_digits.trim_start_matches('0')).filter(|digits| !digits.is_empty()).unwrap_or("0");
    let scale = fraction.len() as i64 - i64::from(exponent);
    let magnitude = digits.len() as i64 - 1 - scale;

    let (padded, point, suffix) = match usize::try_from(scale) {
        Ok(scale) if magnitude >= -6 => {
            let padded = "0".repeat((scale + 1).saturating_sub(digits.len())) + digits;
            let point = padded.len() - scale;
            (padded, point, String::new())
        }
        _ => (digits.to_owned(), 1, format!("E{magnitude:+}")),
    };
    let (before, after) = padded.split_at(point);
    format!("{sign}{before}{}{after}{suffix}", if after.is_empty() { "" } else { "." })
}

/// Checks the nesting. Returns the text with its comments blanked out, and its number literals in order.
fn scan(text: &str, dialect: Dialect) -> Result<(Vec<u8>, Vec<&str>), String> {
    let (bytes, mut cleaned) = (text.as_bytes(), text.as_bytes().to_vec());
    let (mut at, mut depth, mut numbers) = (0, 0usize, Vec::new());

    while let Some(rest @ [first, ..]) = bytes.get(at..) {
        let length = match first {
            b'"' => string_length(rest),
            b'-' | b'0'..=b'9' => {
                let length = rest.iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
                numbers.push(&text[at..at + length]);
                length
            }
            b'/' if dialect == Dialect::WithComments => {
                let length = comment_length(rest);
                cleaned[at..at + length]
                    .iter_mut()
                    .filter(|byte| **byte != b'\n')
                    .for_each(|byte| *byte = b' ');
                length.max(1)
            }
            b'[' | b'{' if depth == NESTING => {
                return Err(format!("the nesting is deeper than {NESTING} levels"));
            }
            b'[' | b'{' => {
                depth += 1;
                1
            }
            b']' | b'}' => {
                depth = depth.saturating_sub(1);
                1
            }
            _ => 1,
        };
        at += length;
    }
    Ok((cleaned, numbers))
}

/// The bytes outside of strings and comments.
fn structure(mut text: &[u8]) -> impl Iterator<Item = u8> {
    std::iter::from_fn(move || {
        let first = *text.first()?;
        let length = if first == b'"' { string_length(text) } else { comment_length(text) };
        text = &text[length.max(1)..];
        Some(first)
    })
}

/// Counts the values without parsing them. An object takes the memory of three.
pub(crate) fn count_values(text: &[u8]) -> usize {
    let weight = |byte| match byte {
        b'{' => 3,
        b'[' | b',' => 1,
        _ => 0,
    };
    structure(text).map(weight).sum()
}

/// The length of the string literal at the start of `text`, whose first byte is its quote.
pub(crate) fn string_length(text: &[u8]) -> usize {
    let mut at = 1;
    while at < text.len() && text[at] != text[0] {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    text.len().min(at + 1)
}

/// The length of the comment at the start of `text`, or 0 if there is none.
pub(crate) fn comment_length(text: &[u8]) -> usize {
    match text {
        [b'/', b'/', ..] => text.iter().position(|byte| *byte == b'\n').unwrap_or(text.len()),
        [b'/', b'*', rest @ ..] => {
            rest.windows(2).position(|pair| pair == b"*/").map_or(text.len(), |end| end + 4)
        }
        _ => 0,
    }
}

/// Builds a value from the parser's events, and takes each number from the literals that [`scan`] has found.
struct Builder<'a, 'text>(&'a mut vec::IntoIter<&'text str>);

impl Builder<'_, '_> {
    fn number<E>(self) -> Result<Json, E> {
        Ok(Json::Number(self.0.next().unwrap_or("0").to_owned()))
    }
}

impl<'de> DeserializeSeed<'de> for Builder<'_, '_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Json, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Builder<'_, '_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Json, E> {
        self.number()
    }

    fn visit_u64<E>(self, _: u64) -> Result<Json, E> {
        self.number()
    }

    fn visit_f64<E>(self, _: f64) -> Result<Json, E> {
        self.number()
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut source: A) -> Result<Json, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = source.next_element_seed(Builder(self.0))? {
            items.push(item);
        }
        Ok(Json::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut source: A) -> Result<Json, A::Error> {
        let mut entries = Object::new();
        while let Some(key) = source.next_key()? {
            entries.insert(key, source.next_value_seed(Builder(self.0))?);
        }
        Ok(Json::object(entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_as_in_java() {
        for (literal, double, decimal) in [
            ("1.50", "1.5", "1.50"),
            ("1e3", "1000.0", "1E+3"),
            ("-0.00001", "-1.0E-5", "-0.00001"),
            ("12.5e-8", "1.25E-7", "1.25E-7"),
            ("12.5e1", "125.0", "125"),
            ("0.0", "0.0", "0.0"),
        ] {
            assert_eq!([as_double(literal), as_decimal(literal)], [double, decimal]);
        }
    }

    #[test]
    fn numbers_in_strings_and_comments_do_not_shift_the_literals() {
        let text = "{\"a\\\"1\": /* 2 */ [3.0, \"// 4\"], // 5\n \"b\": 6.00}";
        let json = Json::parse(text, Dialect::WithComments).unwrap();
        assert_eq!(json.compact(as_decimal), r#"{"a\"1":[3.0,"// 4"],"b":6.00}"#);
    }
}
