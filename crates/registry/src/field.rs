//! Compares a field of a JSON value with what a person has typed.

use crate::json::{Dialect, Json, count_values};
use crate::limits::JSON_VALUES;

/// The value that a field should have.
struct Expected<'a> {
    typed: &'a str,
    /// The string, if it was typed with quotes.
    unquoted: Option<String>,
    number: Option<Number>,
}

/// A number in a form that is the same for `20`, `20.0` and `2e1`, and that loses no digit.
#[derive(PartialEq, Default)]
struct Number {
    is_negative: bool,
    /// Without zeros at either end.
    digits: String,
    exponent: i64,
}

impl Number {
    fn parse(literal: &str) -> Option<Self> {
        let unsigned = literal.strip_prefix('-').unwrap_or(literal);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all_digits = format!("{whole}{fraction}");
        if whole.is_empty() || !all_digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }

        let exponent = i64::from(exponent.parse::<i32>().ok()?);
        let trimmed = all_digits.trim_end_matches('0');
        if trimmed.is_empty() {
            return Some(Self::default());
        }
        Some(Self {
            is_negative: literal.starts_with('-'),
            digits: trimmed.trim_start_matches('0').to_owned(),
            exponent: exponent + whole.len() as i64 - trimmed.len() as i64,
        })
    }
}

impl Expected<'_> {
    /// Rules out most records without parsing them.
    fn may_be_in(&self, text: &str) -> bool {
        text.contains(self.typed)
            || text.contains('\\')
            || self.unquoted.as_ref().is_some_and(|string| text.contains(string))
            || self.number.as_ref().is_some_and(|number| text.replace('.', "").contains(&number.digits))
    }

    fn is(&self, json: &Json) -> bool {
        match json {
            Json::Array(items) => items.iter().any(|item| self.is(item)),
            Json::String(text) => text == self.typed || Some(text) == self.unquoted.as_ref(),
            Json::Number(literal) => self.number.is_some() && Number::parse(literal) == self.number,
            other => other.compact(str::to_owned) == self.typed,
        }
    }

    fn is_at(&self, json: &Json, path: &str) -> bool {
        match json {
            Json::Array(items) => match split_index(path) {
                Some((index, rest)) => items.get(index).is_some_and(|item| self.is_after(item, rest)),
                None => items.iter().any(|item| self.is_at(item, path)),
            },
            // A key may have dots itself.
            Json::Object(entries) => entries
                .iter()
                .any(|(key, inner)| path.strip_prefix(key).is_some_and(|rest| self.is_after(inner, rest))),
            _ => false,
        }
    }

    /// `rest` is what follows the step of the path that has led to `json`.
    fn is_after(&self, json: &Json, rest: &str) -> bool {
        match rest.strip_prefix('.') {
            Some(path) => self.is_at(json, path),
            None if rest.is_empty() => self.is(json),
            None => rest.starts_with('[') && self.is_at(json, rest),
        }
    }
}

/// Splits `[0].sku` into 0 and `.sku`.
fn split_index(path: &str) -> Option<(usize, &str)> {
    let (index, rest) = path.strip_prefix('[')?.split_once(']')?;
    Some((index.parse().ok()?, rest))
}

/// Whether `text` is JSON with this value at a path such as `customer.id` or `items[0].sku`. Without an index,
/// any item of an array may have it. A string may be in quotes, and numbers are compared by their values.
///
/// Returns `None` if the text begins like JSON and may have the value, but is invalid or too large to parse.
pub fn has_field(text: &str, path: &str, expected: &str) -> Option<bool> {
    let expected = Expected {
        typed: expected,
        unquoted: expected.starts_with('"').then(|| serde_json::from_str(expected).ok()).flatten(),
        number: Number::parse(expected),
    };

    let text = text.trim_start_matches('\u{feff}');
    if !text.trim_start().starts_with(['{', '[']) || !expected.may_be_in(text) {
        return Some(false);
    }
    if count_values(text.as_bytes()) > JSON_VALUES {
        return None;
    }
    Some(expected.is_at(&Json::parse(text, Dialect::WithTrailingText).ok()?, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_matches_as_a_whole_and_with_all_its_digits() {
        let has = |(path, expected)| {
            has_field(r#"{"a": [{"id": 12345678901234567891}], "b.c": "t\u0065a"}"#, path, expected).unwrap()
        };
        assert_eq!([("a.id", "12345678901234567891"), ("b.c", "tea")].map(has), [true; 2]);
        assert_eq!([("a.id", "12345678901234567890"), ("b.c", "te"), ("b", "tea")].map(has), [false; 3]);
    }

    #[test]
    fn field_is_compared_by_its_value_and_not_by_its_spelling() {
        let order =
            r#"{"name": "Cust 137", "total": 20.0, "tax": 1.5E3, "items": [{"sku": "a"}, {"sku": "b"}]}"#;
        for (path, expected, is_found) in [
            ("name", r#""Cust 137""#, true),
            ("name", "Cust 137", true),
            ("total", "20", true),
            ("total", "2", false),
            ("total", "-20", false),
            ("total", r#""20.0""#, false),
            ("tax", "1500", true),
            ("items[0].sku", "a", true),
            ("items[0].sku", "b", false),
            ("items[2].sku", "b", false),
            ("items.sku", "b", true),
        ] {
            assert_eq!(has_field(order, path, expected), Some(is_found), "{path}={expected}");
        }
    }
}
