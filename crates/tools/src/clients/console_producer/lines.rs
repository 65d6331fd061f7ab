//! Makes a record of each line of input: headers, key and value with separators between them.
//!
//! A line is bytes, so that its parts reach the topic as they are, in whatever encoding.

use regex::bytes::Regex;

use crate::connect::Properties;
use crate::java::exception::{Exception, Thrown};

/// How a line is read (`--property`).
#[derive(Debug, Clone)]
pub(super) struct LineFormat {
    has_key: bool,
    has_headers: bool,
    ignores_errors: bool,
    key_separator: String,
    headers_delimiter: String,
    /// Only this separator is a regular expression.
    headers_separator: Regex,
    header_key_separator: String,
    /// The text that stands for null.
    null: Option<String>,
}

/// The parts of a line.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line<'a> {
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) headers: Vec<Header<'a>>,
}

/// A key and its value.
type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// What stands before and after the first separator.
fn split_once<'a>(text: &'a [u8], separator: &str) -> Option<(&'a [u8], &'a [u8])> {
    let at = memchr::memmem::find(text, separator.as_bytes())?;
    Some((&text[..at], &text[at + separator.len()..]))
}

/// The text for a message.
fn shown(text: &[u8]) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(text)
}

fn failed(message: impl Into<String>) -> Exception {
    Exception::new("org.apache.kafka.common.KafkaException", message)
}

impl LineFormat {
    /// Reads the format from its properties.
    pub(super) fn new(properties: &Properties) -> Thrown<Self> {
        let is_set = |key: &str| properties.get(key).is_some_and(|v| v.trim().eq_ignore_ascii_case("true"));
        let text =
            |key: &str, default: &str| properties.get(key).map_or_else(|| default.to_owned(), String::clone);
        let format = Self {
            has_key: is_set("parse.key"),
            has_headers: is_set("parse.headers"),
            ignores_errors: is_set("ignore.error"),
            key_separator: text("key.separator", "\t"),
            headers_delimiter: text("headers.delimiter", "\t"),
            headers_separator: Regex::new(&text("headers.separator", ",")).map_err(|error| {
                Exception::new("java.util.regex.PatternSyntaxException", error.to_string())
            })?,
            header_key_separator: text("headers.key.separator", ":"),
            null: properties.get("null.marker").cloned(),
        };
        format.check()?;
        Ok(format)
    }

    /// Equal separators would make lines ambiguous.
    fn check(&self) -> Thrown<()> {
        let delimiter = ("headers.delimiter", Some(self.headers_delimiter.as_str()));
        let separator = ("headers.separator", Some(self.headers_separator.as_str()));
        let of_header = ("headers.key.separator", Some(self.header_key_separator.as_str()));
        let of_key = ("key.separator", Some(self.key_separator.as_str()));
        let null = ("null.marker", self.null.as_deref());
        let pairs = [
            (delimiter, separator),
            (delimiter, of_header),
            (separator, of_header),
            (null, of_key),
            (null, separator),
            (null, delimiter),
            (null, of_header),
        ];
        match pairs.into_iter().find(|((_, one), (_, other))| one == other) {
            Some(((one, _), (other, _))) => Err(failed(format!("{one} and {other} may not be equal"))),
            None => Ok(()),
        }
    }

    /// Takes a line apart. `number` counts from 1.
    pub(super) fn read<'a>(&self, line: &'a [u8], number: usize) -> Thrown<Line<'a>> {
        let part = |rest: &'a [u8], separator: &str, name: &str| match split_once(rest, separator) {
            Some((part, rest)) => Ok((Some(part), rest)),
            None if self.ignores_errors => Ok((None, rest)),
            None => Err(failed(format!("No {name} found on line number {number}: '{}'", shown(line)))),
        };
        let mut headers = None;
        let mut key = None;
        let mut rest = line;
        if self.has_headers {
            (headers, rest) = part(rest, &self.headers_delimiter, "headers delimiter")?;
        }
        if self.has_key {
            (key, rest) = part(rest, &self.key_separator, "key separator")?;
        }
        let mut pairs: Vec<&[u8]> = self
            .unless_null(headers)
            .map(|headers| self.headers_separator.split(headers).collect())
            .unwrap_or_default();
        while pairs.last().is_some_and(|pair| pair.is_empty()) {
            pairs.pop();
        }
        let headers = pairs.into_iter().map(|pair| self.header(pair, number)).collect::<Thrown<_>>()?;
        Ok(Line { key: self.unless_null(key), value: self.unless_null(Some(rest)), headers })
    }

    fn header<'a>(&self, pair: &'a [u8], number: usize) -> Thrown<Header<'a>> {
        match split_once(pair, &self.header_key_separator) {
            Some((key, _)) if self.unless_null(Some(key)).is_none() => Err(failed(format!(
                "Header keys should not be equal to the null marker '{}' as they can't be null",
                shown(key)
            ))),
            Some((key, value)) => Ok((key, self.unless_null(Some(value)))),
            None if self.ignores_errors => Ok((pair, None)),
            None => Err(failed(format!(
                "No header key separator found in pair '{}' on line number {number}",
                shown(pair)
            ))),
        }
    }

    fn unless_null<'a>(&self, text: Option<&'a [u8]>) -> Option<&'a [u8]> {
        text.filter(|text| Some(*text) != self.null.as_deref().map(str::as_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format(pairs: &[(&str, &str)]) -> Thrown<LineFormat> {
        LineFormat::new(&pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
    }

    #[test]
    fn line_is_split_into_headers_key_and_value() {
        let format =
            format(&[("parse.key", "true"), ("parse.headers", "true"), ("null.marker", "NULL")]).unwrap();
        let line = format.read(b"h1:v1,h2:NULL\tkey\ta\tb", 1).unwrap();
        let headers = vec![(&b"h1"[..], Some(&b"v1"[..])), (b"h2", None)];
        assert_eq!(line, Line { key: Some(b"key"), value: Some(b"a\tb"), headers });
        let error = format.read(b"h1:v1\tx", 7).unwrap_err().message();
        assert_eq!(error, "No key separator found on line number 7: 'h1:v1\tx'");
    }

    #[test]
    fn ambiguous_separators_are_refused() {
        let error = format(&[("headers.separator", "\t")]).unwrap_err().message();
        assert_eq!(error, "headers.delimiter and headers.separator may not be equal");
        assert!(format(&[("null.marker", ":")]).is_err());
    }

    #[test]
    fn header_separator_is_a_regex() {
        let format = format(&[("parse.headers", "true"), ("headers.separator", r"\|")]).unwrap();
        assert_eq!(
            format.read(b"a:1|b:2|\tv", 1).unwrap().headers,
            [(&b"a"[..], Some(&b"1"[..])), (b"b", Some(b"2"))]
        );
    }
}
