//! Decides whether a decoded record matches the filters of the dashboard.
//!
//! Invariant: any text that the dashboard shows for a key, a value or a header finds that record.

use std::borrow::Cow;

use super::datum::{Datum, Form, SHOWN_BYTES_MAX};

/// A record with its parts decoded.
pub(super) struct DecodedRecord<'a> {
    pub(super) key: Option<Datum<'a>>,
    pub(super) value: Option<Datum<'a>>,
    pub(super) headers: Vec<(Cow<'a, str>, Option<Datum<'a>>)>,
}

/// The conditions that a record must all meet. An empty text is no condition.
#[derive(Default)]
pub(super) struct Filter {
    /// Occurs in the key, the value or a header. It is normalized.
    search: String,
    /// Is the whole key.
    key: String,
    /// A path into a JSON value, and the whole text of that field.
    field: (String, String),
    only_tombstones: bool,
    ignores_case: bool,
    /// Whether `search` has a space where indenting JSON can put one.
    may_span_indentation: bool,
}

impl Filter {
    /// `ignores_case` applies only to `search`.
    pub(super) fn new(search: &str, ignores_case: bool) -> Self {
        let mut filter = Self { search: search.to_owned(), ignores_case, ..Self::default() };
        filter.search = filter.normalized(search).into_owned();

        let is_indentation = |(at, _)| {
            let (before, after): (&str, &str) = (&filter.search[..at], &filter.search[at + 1..]);
            before.is_empty()
                || before.ends_with(['{', '[', ',', ':'])
                || after.is_empty()
                || after.starts_with(['}', ']'])
        };
        filter.may_span_indentation = filter.search.match_indices(' ').any(is_indentation);
        filter
    }

    pub(super) fn with_key(self, key: String) -> Self {
        Self { key, ..self }
    }

    pub(super) fn with_field(self, path: String, expected: String) -> Self {
        Self { field: (path, expected), ..self }
    }

    pub(super) fn with_only_tombstones(self, only_tombstones: bool) -> Self {
        Self { only_tombstones, ..self }
    }

    /// Whether the record cannot match, whatever its undecoded parts contain.
    pub(super) fn rules_out(&self, record: &DecodedRecord<'_>) -> bool {
        let is_other = |key: &Datum<'_>| key.error.is_none() && !is_exactly(key, &self.key);
        self.only_tombstones && record.value.is_some()
            || !self.key.is_empty() && record.key.as_ref().is_none_or(is_other)
    }

    /// Returns `None` if the record may match, but its value cannot be parsed.
    pub(super) fn matches(&self, record: &DecodedRecord<'_>) -> Option<bool> {
        let matches_others = (!self.only_tombstones || record.value.is_none())
            && (self.key.is_empty() || record.key.as_ref().is_some_and(|key| is_exactly(key, &self.key)))
            && (self.search.is_empty() || self.is_found_in(record));

        let (path, expected) = &self.field;
        match &record.value {
            _ if !matches_others || path.is_empty() => Some(matches_others),
            Some(value) => registry::has_field(&value.text, path, expected),
            None => Some(false),
        }
    }

    fn is_found_in(&self, record: &DecodedRecord<'_>) -> bool {
        let header_values = record.headers.iter().filter_map(|(_, value)| value.as_ref());
        record.key.iter().chain(&record.value).chain(header_values).any(|datum| self.is_found_in_datum(datum))
            || record.headers.iter().any(|(name, _)| self.is_found_in_text(name))
    }

    fn is_found_in_datum(&self, datum: &Datum<'_>) -> bool {
        // A label alone finds nothing, or `64` would find every record with a long.
        let after_label = without_label(datum.form, &self.search);
        // Most searches cannot match what expanding adds, so it is skipped for them.
        let may_differ_expanded = match datum.form {
            Form::Json => self.may_span_indentation,
            _ => self.search.contains([' ', '·']),
        };
        let is_shown_as_stored = datum.text.as_bytes() == datum.bytes;

        self.is_found_in_text(&datum.text)
            || after_label.is_some_and(|start| self.normalized(&datum.text).starts_with(start))
            || !is_shown_as_stored
                && datum.bytes.utf8_chunks().any(|chunk| self.is_found_in_text(chunk.valid()))
            || may_differ_expanded
                && datum.expanded(SHOWN_BYTES_MAX).is_some_and(|text| self.is_found_in_text(&text))
    }

    fn is_found_in_text(&self, text: &str) -> bool {
        self.normalized(text).contains(&self.search)
    }

    /// Folds the letter case if requested. If the search has white space, also turns each run of it into one
    /// space, because copying from a page and pasting into a field changes line breaks and indentation.
    fn normalized<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
        if self.ignores_case && text.is_ascii() {
            text = text.to_ascii_lowercase().into();
        } else if self.ignores_case {
            // Going through upper case gives ß and ss, or the two forms of sigma, the same letters.
            let lower = text.chars().flat_map(char::to_lowercase);
            text = lower.flat_map(char::to_uppercase).flat_map(char::to_lowercase).collect();
        }

        if self.search.contains(char::is_whitespace) {
            let mut was_space = false;
            let spaced =
                text.chars().map(|character| if character.is_whitespace() { ' ' } else { character });
            let is_kept =
                |character: &char| !(std::mem::replace(&mut was_space, *character == ' ') && was_space);
            text = spaced.filter(is_kept).collect();
        }
        text
    }
}

/// Whether a key is this text as it is shown or stored. A JSON string may be given without its quotes.
fn is_exactly(key: &Datum<'_>, text: &str) -> bool {
    let as_string = || serde_json::from_str::<String>(&key.text).ok().filter(|_| key.form == Form::Json);
    key.text == text
        || key.bytes == text.as_bytes()
        || without_label(key.form, text) == Some(&key.text)
        || as_string().is_some_and(|string| string == text)
}

/// Returns what follows the label of `form`, if `text` begins with that label.
fn without_label(form: Form, text: &str) -> Option<&str> {
    text.strip_prefix(form.label()?)?.strip_prefix(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record<'a>(key: &'a [u8], value: Option<&'a [u8]>) -> DecodedRecord<'a> {
        DecodedRecord { key: Some(Datum::plain(key)), value: value.map(Datum::plain), headers: Vec::new() }
    }

    #[test]
    fn search_finds_shown_and_stored_text_but_nothing_else() {
        let key = 4711_i64.to_be_bytes();
        let record = record(&key, Some(br#"{"city":"M\u00fcnchen","street":"Stra\u00dfe 1"}"#));
        let finds = |search, ignores_case| Filter::new(search, ignores_case).matches(&record).unwrap();

        for search in ["4711", "int64 4711", "München", r"M\u00fc", r#""city": "München", "street""#] {
            assert!(finds(search, false), "{search}");
        }
        for search in ["64", "int64 711", "4712", "münchen", "Mün chen"] {
            assert!(!finds(search, false), "{search}");
        }
        assert!(finds("MÜNCHEN", true) && finds("strasse 1", true));
    }

    #[test]
    fn key_filter_compares_the_whole_key() {
        let has_key = |key: &[u8], text: &str| {
            Filter::default().with_key(text.to_owned()).matches(&record(key, None)).unwrap()
        };
        assert!(has_key(b"user-1", "user-1") && has_key(br#""user-1""#, "user-1"));
        assert!(has_key(&7_i64.to_be_bytes(), "7") && has_key(&7_i64.to_be_bytes(), "int64 7"));
        assert!(!has_key(b"user-12", "user-1") && !has_key(&77_i64.to_be_bytes(), "7"));
    }

    #[test]
    fn empty_value_is_no_tombstone() {
        let filter = Filter::default().with_only_tombstones(true);
        assert_eq!(
            [None, Some(&b""[..])].map(|value| filter.matches(&record(b"key", value))),
            [Some(true), Some(false)]
        );
    }

    #[test]
    fn field_filter_does_not_rule_out_json_that_it_cannot_parse() {
        let filter = Filter::default().with_field("id".to_owned(), "7".to_owned());
        for (value, expected) in [
            ("\u{feff}{\"id\":7}", Some(true)),
            (r#"{"id":77}"#, Some(false)),
            ("id 7", Some(false)),
            (r#"{"id":7,"share":NaN}"#, None),
        ] {
            assert_eq!(filter.matches(&record(b"key", Some(value.as_bytes()))), expected, "{value}");
        }
    }
}
